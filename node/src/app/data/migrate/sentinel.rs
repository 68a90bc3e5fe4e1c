//! The questions of a Sentinel client. The nodes of the target answer them too.

use std::io;

use driftless::reply::value::elements;

use super::{PROBE, Server};
use crate::app::connect::info::Info;
use crate::app::connect::resp::{Connection, Reply, unexpected};

/// The Sentinels that monitor one primary.
#[derive(Clone, Debug)]
pub(super) struct Sentinels {
    name: String,
    servers: Vec<Server>,
}

impl Sentinels {
    /// Asks one Sentinel for the others. It needs no name if it monitors only one primary.
    pub(super) fn discover(first: Server, name: Option<&str>) -> io::Result<Self> {
        let mut connection = connect(&first)?;
        let names = names(&mut connection)?;
        let name = match (name, &names[..]) {
            (Some(name), _) if names.iter().any(|it| it == name) => name.to_owned(),
            (None, [only]) => only.clone(),
            (_, []) => return Err(io::Error::other("this Sentinel monitors no primary")),
            _ => {
                let names = names.join(", ");
                return Err(io::Error::other(format!("--source-master must be one of {names}")));
            }
        };
        let others = peers(&mut connection, &name, &first)?.into_iter().map(|it| it.0);
        Ok(Self { name, servers: [first].into_iter().chain(others).collect() })
    }

    /// The host and port of the primary, from the first Sentinel that answers.
    pub(super) fn primary(&self) -> io::Result<(String, u16)> {
        let ask = |server: &Server| {
            let reply =
                connect(server)?.ask(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", &self.name])?;
            let [host, port] = <[_; 2]>::try_from(texts(reply)).map_err(|_| unexpected())?;
            Ok((host, port.parse().map_err(|_| unexpected())?))
        };
        let others = || self.servers[1..].iter().find_map(|it| ask(it).ok());
        ask(&self.servers[0]).or_else(|error: io::Error| others().ok_or(error))
    }
}

/// Whether a server says that it is a Sentinel.
pub(super) fn is_sentinel(server: &Server) -> bool {
    let info = connect(server).and_then(|mut it| it.info("server")).unwrap_or_default();
    ["redis_mode", "server_mode"]
        .iter()
        .any(|name| info.get(*name).is_some_and(|it| it == "sentinel"))
}

/// Sentinels often need no login, although the servers that they monitor do.
fn connect(server: &Server) -> io::Result<Connection> {
    let mut connection = server.open(PROBE)?;
    match server.login.greet(&mut connection) {
        Err(error) if connection.ask(&["PING"]).is_err() => Err(error),
        _ => Ok(connection),
    }
}

/// The names of the primaries that a Sentinel monitors.
pub(super) fn names(connection: &mut Connection) -> io::Result<Vec<String>> {
    let masters = described(connection.ask(&["SENTINEL", "MASTERS"])?);
    Ok(masters.into_iter().filter_map(|mut it| it.remove("name")).collect())
}

/// The other Sentinels, each with its ID. `asked` is the one at the end of the connection.
pub(super) fn peers(
    connection: &mut Connection,
    name: &str,
    asked: &Server,
) -> io::Result<Vec<(Server, String)>> {
    let peer = |mut it: Info| {
        Some((asked.at(it.get("ip")?, it.get("port")?.parse().ok()?), it.remove("runid")?))
    };
    let peers = described(connection.ask(&["SENTINEL", "SENTINELS", name])?);
    Ok(peers.into_iter().filter_map(peer).collect())
}

fn described(reply: Reply) -> Vec<Info> {
    let Reply::Array(servers) = reply else { return Vec::new() };
    servers.into_iter().map(fields).collect()
}

/// The names and values in a flat list, as far as they are strings or numbers.
pub(super) fn fields(reply: Reply) -> Info {
    let Reply::Array(items) = reply else { return Info::new() };
    let text = |item: &Reply| match item {
        Reply::Bulk(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        Reply::Integer(number) => Some(number.to_string()),
        _ => None,
    };
    items.as_chunks::<2>().0.iter().filter_map(|pair| text(&pair[0]).zip(text(&pair[1]))).collect()
}

fn texts(reply: Reply) -> Vec<String> {
    let items = elements(reply).unwrap_or_default();
    items.iter().map(|it| String::from_utf8_lossy(it).into_owned()).collect()
}

//! `driftless cluster status`: a table of all nodes of a local cluster.

use std::io;
use std::path::Path;
use std::time::Duration;

use driftless::reply::is_for_now;

pub(crate) use crate::app::connect::info::{Info, committed, parse};
use crate::app::connect::local_cluster::{LocalCluster, LocalNode};
use crate::app::connect::login::Login;
use crate::app::connect::resp::{Connection, Reply};
use crate::app::connect::secure::Secure;
use crate::app::process::Failure;
pub(crate) use crate::app::process::table::table;

/// Time limit for a reply.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Prints the table. Fails unless every node answers.
pub(crate) fn print(dir: &Path, login: &Login) -> Result<(), Failure> {
    let mut cluster = LocalCluster::expect(dir)?;
    super::removed::refresh(&mut cluster, login);
    let secure = cluster.tls.secure();
    let said: Vec<_> = cluster.members().map(|node| (node, ask(&secure, node, login))).collect();
    // The numbers of committed entries are comparable only if every node holds all partitions.
    let all = partitions(&cluster, &secure, login).to_string();
    let mut infos = said.iter().filter_map(|(_, said)| said.info());
    let everywhere = infos.all(|info| info.get("driftless_partitions") == Some(&all));
    let furthest = said.iter().filter_map(|(_, said)| committed(said.info()?)).max();
    let furthest = furthest.filter(|_| everywhere);
    let rows: Vec<_> = said.iter().map(|(node, said)| row(node, said, furthest)).collect();
    say!("{}", table(&HEADINGS, &rows).trim_end());
    let down = said.iter().filter(|(_, said)| *said == Said::Down);
    match down.count() {
        0 => {}
        count if count == said.len() => return Err("no node runs".into()),
        1 => return Err("1 node does not run".into()),
        count => return Err(format!("{count} nodes do not run").into()),
    }
    for (node, said) in said {
        match said {
            Said::Refused(why) => {
                return Err(format!("node {}: {why}: see --user and --password", node.node).into());
            }
            Said::Nothing => return Err(format!("node {} does not answer", node.node).into()),
            Said::Unavailable(why) => return Err(format!("node {}: {why}", node.node).into()),
            Said::Down | Said::Info(_) => {}
        }
    }
    Ok(())
}

/// The reply of a node.
#[derive(Debug, PartialEq, Eq)]
enum Said {
    /// No process runs it.
    Down,
    /// It does not answer.
    Nothing,
    /// It refused, for this reason.
    Refused(String),
    /// Its engines do not run, or it can check no login.
    Unavailable(String),
    Info(Info),
}

impl Said {
    fn info(&self) -> Option<&Info> {
        match self {
            Self::Info(info) => Some(info),
            _ => None,
        }
    }
}

fn ask(secure: &Secure, node: &LocalNode, login: &Login) -> Said {
    if !node.is_running() {
        return Said::Down;
    }
    let Ok(mut connection) =
        Connection::open_secure(secure, "127.0.0.1", node.port, TIMEOUT).map(Connection::uncounted)
    else {
        return Said::Nothing;
    };
    match login.greet(&mut connection).and_then(|()| connection.call(&["INFO"])) {
        Ok(Reply::Bulk(text)) => {
            let mut info = parse(&String::from_utf8_lossy(&text));
            info.remove("driftless_unavailable").map_or(Said::Info(info), Said::Unavailable)
        }
        Err(error) if is_for_now(&error.to_string()) => Said::Unavailable(error.to_string()),
        Ok(Reply::Error(why)) => Said::Refused(why),
        Err(error) if error.kind() == io::ErrorKind::Other => Said::Refused(error.to_string()),
        _ => Said::Nothing,
    }
}

/// The present number of partitions, or else that of the founding.
pub(crate) fn partitions(cluster: &LocalCluster, secure: &Secure, login: &Login) -> u32 {
    let ask = |node: &LocalNode| {
        let mut connection =
            Connection::open_secure(secure, "127.0.0.1", node.port, TIMEOUT).ok()?.uncounted();
        login.greet(&mut connection).ok()?;
        crate::app::inspect::ring::ask(&mut connection, &["status"]).ok()?["partitions"].as_u64()
    };
    cluster.nodes.iter().find_map(ask).map_or(cluster.partitions, |count| count as u32)
}

/// The number of partitions that a node leads, if it says so.
pub(crate) fn led(secure: &Secure, node: &LocalNode) -> Option<u32> {
    ask(secure, node, &Login::inherited()).info()?.get("driftless_partitions_led")?.parse().ok()
}

/// Whether a running node rejects the password that another would inherit.
pub(crate) fn rejects_password(secure: &Secure, node: &LocalNode) -> bool {
    matches!(ask(secure, node, &Login::inherited()), Said::Refused(why) if why.starts_with("WRONGPASS"))
}

const HEADINGS: [&str; 9] =
    ["node", "port", "process", "state", "partitions", "leads", "term", "commit lag", "memory"];

fn row(node: &LocalNode, said: &Said, furthest: Option<u64>) -> [String; 9] {
    let state = match said {
        Said::Down => "down",
        Said::Nothing => "silent",
        Said::Unavailable(_) => "starting",
        Said::Refused(_) | Said::Info(_) => "up",
    };
    let info = said.info();
    let field = |name: &str| {
        info.and_then(|info| info.get(name)).cloned().unwrap_or_else(|| "-".to_owned())
    };
    let lag = info.and_then(committed).zip(furthest).map(|(own, furthest)| furthest - own);
    [
        node.node.to_string(),
        node.port.to_string(),
        if *said == Said::Down { "-".to_owned() } else { node.pid.to_string() },
        state.to_owned(),
        field("driftless_partitions"),
        field("driftless_partitions_led"),
        field("driftless_term"),
        lag.map_or_else(|| "-".to_owned(), |lag| lag.to_string()),
        field("used_memory_human"),
    ]
}

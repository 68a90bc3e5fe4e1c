//! The node of this machine, by the variables of this process or by those of its service.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::Path;
use std::{env, io};

use driftless::settings::{Flags, PortLayout};
use driftless::{NodeError, disk, unicode};

use super::candidates::LOOK;
use super::login::Login;
use super::naming::Named;
use super::secure::Secure;
use super::server::Server;
use super::uri::Address;
use crate::app::process::arguments::{prefixed, variable_in_use};
use crate::app::process::secret_files;

/// The variables of the service.
const INSTALLED: &str = "/etc/driftless/driftless.env";
/// The data directory that the unit gives to the service.
const INSTALLED_DATA: &str = "/var/lib/driftless";

/// The settings that tell one node from another.
const PLACING: [&str; 13] = [
    "config",
    "bind",
    "advertise",
    "port",
    "first-port",
    "http-port",
    "gossip-port",
    "node-num",
    "node-id",
    "gateway-id",
    "gateway",
    "peers",
    "tls-doors",
];

/// Settings as they were given.
#[derive(Debug)]
pub(crate) struct Given {
    pub(crate) flags: Flags,
    /// Whether those of the service have completed them.
    is_installed: bool,
}

/// A node, with all settings that tell how to reach it.
#[derive(Debug)]
pub(crate) struct OwnNode {
    pub(crate) flags: Flags,
    is_installed: bool,
}

impl Given {
    pub(crate) fn new(flags: Flags) -> Self {
        Self { flags, is_installed: false }
    }

    /// Adds the settings of the service, unless these name a node. If those cannot be read, it
    /// says so and goes on without them.
    pub(crate) fn or_installed(self) -> Self {
        match self.installed_in(Path::new(INSTALLED)) {
            Ok(Some(all)) => {
                eprintln!("driftless: uses the settings in {INSTALLED}");
                all
            }
            Ok(None) => self,
            Err(problem) => {
                eprintln!("driftless: cannot look for the node of this machine: {problem}");
                self
            }
        }
    }

    fn names_a_node(&self) -> bool {
        let is_given = |name: &&str| self.flags.given(name).is_some();
        PLACING.iter().any(is_given)
    }

    fn installed_in(&self, path: &Path) -> Result<Option<Self>, String> {
        if self.names_a_node() {
            return Ok(None);
        }
        let file = path.display();
        let mut variables = match unicode::read_file(path) {
            Ok(text) => parse_variables(&text),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                return Err(format!("{file}: {error}; use sudo, or name the node"));
            }
            Err(error) => return Err(format!("{file}: {error}")),
        };
        let secrets = secret_files::read(|name| variables.get(name).map(OsString::from));
        variables.extend(secrets.map_err(|problem| format!("{file}: {problem}"))?);
        let value = |name: &str| variables.get(&prefixed(name)).or(variables.get(name)).cloned();
        let mut flags =
            Flags::from_variables(value).map_err(|problem| format!("{file}: {problem}"))?;
        flags.data_dir.get_or_insert_with(|| INSTALLED_DATA.into());
        Ok(Some(Self { flags: self.flags.clone().or(flags), is_installed: true }))
    }
}

impl OwnNode {
    /// The node of the variables, or else that of the service.
    pub(crate) fn find() -> Result<Option<Self>, String> {
        let flags = Flags::from_variables(|name| env::var(variable_in_use(name)?).ok())?;
        let given = Given::new(flags);
        let given = match given.installed_in(Path::new(INSTALLED))? {
            Some(all) => all,
            None if given.names_a_node() => given,
            None => return Ok(None),
        };
        Self::of(given).map(Some).map_err(|error| error.to_string())
    }

    pub(crate) fn of(Given { flags, is_installed }: Given) -> Result<Self, NodeError> {
        let mut flags = flags.with_file()?.with_recipe()?.with_first_port()?;
        // A node that has joined keeps its number, and so its ports, in its directory.
        if flags.asks_for_number()
            && flags.data_dir.is_some()
            && let Ok(Some((kept, _))) = disk::recall(&flags)
        {
            flags.node_num = kept.node_num;
        }
        Ok(Self { flags, is_installed })
    }

    /// The ports that it has unless its settings name others.
    pub(crate) fn usual_ports(&self) -> PortLayout {
        PortLayout::starting_at(self.flags.node_num.unwrap_or(1).wrapping_add(6_378) as u16)
    }

    pub(crate) fn named(&self) -> Named {
        let bind = self.flags.bind.filter(|it| !it.is_unspecified());
        let host = bind.unwrap_or(Ipv4Addr::LOCALHOST.into()).to_string();
        let port = self.flags.port.unwrap_or(self.usual_ports().redis);
        let password = self.flags.password.clone().filter(|it| !it.is_empty());
        Named {
            secure: Secure::of_own_node(&self.flags, &host),
            addresses: vec![Address { host, port }],
            login: Login { user: None, password }.with_owner(),
            keyspace: None,
        }
    }

    /// Where its settings come from.
    pub(crate) fn origin(&self) -> String {
        match &self.flags.config {
            _ if self.is_installed => format!("the settings in {INSTALLED}"),
            Some(file) => format!("the settings in {}", file.display()),
            None => "the variables of this machine's node".to_owned(),
        }
    }
}

/// Whether the usual address refuses a tool that the node of this machine may serve. `own` is that
/// node, if its settings are known.
///
/// If another server listens there, it is the one that the user means, even if it wants a login.
pub(crate) fn is_refused(usual: &Server, own: Option<&Server>) -> bool {
    let is_closed = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    match own {
        Some(own) if own.address() != usual.address() => {
            return usual.open(LOOK).is_err_and(is_closed);
        }
        // Plain text would be refused, with a warning in the log of the node.
        Some(own) if own.secure.tls && !usual.secure.tls && own.open(LOOK).is_ok() => return true,
        _ => (),
    }
    let asked = usual.open(LOOK).and_then(|connection| connection.uncounted().info("server"));
    asked.is_err_and(|error| {
        let text = error.to_string();
        let lacks_login = text.starts_with("NOAUTH") && usual.login == Login::default();
        lacks_login || text.contains("requires TLS") || own.is_none() && is_closed(error)
    })
}

/// Reads an `EnvironmentFile` of systemd.
pub(crate) fn parse_variables(text: &str) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    let mut rest = text;
    while !rest.trim_start().is_empty() {
        rest = rest.trim_start();
        let line = rest.lines().next().unwrap_or_default();
        match line.split_once('=').filter(|_| !line.starts_with(['#', ';'])) {
            Some((name, _)) => {
                let mut letters = rest[name.len() + 1..].chars();
                variables.insert(name.trim_end().to_owned(), take_value(&mut letters));
                rest = letters.as_str();
            }
            None => rest = &rest[line.len()..],
        }
    }
    variables
}

/// Takes a value, up to the end of its last line. Quotes count only before any unquoted text.
fn take_value(letters: &mut impl Iterator<Item = char>) -> String {
    let mut value = String::new();
    let mut bare = String::new();
    let mut quote = None;
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (Some(open), _) if letter == open => quote = None,
            (Some('"'), '\\') => match letters.next() {
                Some('\n') | None => (),
                Some(next @ ('"' | '\\' | '`' | '$')) => value.push(next),
                Some(next) => value.extend(['\\', next]),
            },
            (Some(_), _) => value.push(letter),
            (None, '\n') => break,
            (None, '\\') => bare.extend(letters.next().filter(|it| *it != '\n')),
            (None, '"' | '\'') if bare.is_empty() => quote = Some(letter),
            (None, ' ' | '\t') if bare.is_empty() => (),
            (None, _) => bare.push(letter),
        }
    }
    value + bare.trim_end()
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;
    use std::{fs, thread};

    use super::*;

    /// A server with one reply for everything, or else a closed port.
    fn server(reply: Option<&'static str>) -> Server {
        let port = driftless::system::ports::free_port().unwrap();
        if let Some(reply) = reply {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
            thread::spawn(move || {
                for mut stream in listener.incoming().flatten() {
                    while stream.read(&mut [0; 256]).is_ok_and(|count| count > 0) {
                        _ = stream.write_all(reply.as_bytes());
                    }
                }
            });
        }
        Server { host: Ipv4Addr::LOCALHOST.to_string(), port, ..Server::default() }
    }

    #[test]
    fn the_own_node_stands_in_only_for_a_closed_port_or_for_itself() {
        let elsewhere = server(None);
        // The verdicts for a node that is elsewhere, at the usual address, or unknown.
        for (reply, verdicts) in [
            (None, [true, false, true]),
            (Some("$0\r\n\r\n"), [false, false, false]),
            (Some("-NOAUTH Authentication required.\r\n"), [false, true, true]),
            (Some("-ERR this port requires TLS\r\n"), [false, true, true]),
        ] {
            let usual = server(reply);
            let found = [Some(&elsewhere), Some(&usual), None].map(|own| is_refused(&usual, own));
            assert_eq!(found, verdicts, "{reply:?}");
        }
    }

    #[test]
    fn variables_are_read_as_systemd_reads_them() {
        for (text, value) in [
            ("A=1\nA=2", "2"),
            ("# A=1\n\n ; it's B\nnonsense\n A = b c \r\n", "b c"),
            ("A=it's #1=\\\\", "it's #1=\\"),
            ("A='b \\ \"'\r\nB=1", "b \\ \""),
            ("A=\"b\\\"\\n\n\" 'c'", "b\"\\n\nc"),
            ("A=b,\\\nc", "b,c"),
            ("A=", ""),
        ] {
            assert_eq!(parse_variables(text)["A"], value, "{text}");
        }
    }

    #[test]
    fn the_variables_of_the_service_count_unless_a_node_is_named() {
        let folder = env::temp_dir().join(format!("driftless-installed-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let variables = folder.join("variables");
        let settings = folder.join("settings");
        let found = |flags: Flags| {
            let given = Given::new(flags).installed_in(&variables).unwrap()?;
            let Named { addresses, login, .. } = OwnNode::of(given).unwrap().named();
            Some(format!("{} {}", addresses[0], login.password.unwrap_or_default()))
        };
        assert_eq!(found(Flags::default()), None);
        fs::write(&settings, "bind = \"0.0.0.0\"\npassword = \"a\"").unwrap();
        let config = format!("DRIFTLESS_CONFIG={}\n", settings.display());
        fs::write(&variables, &config).unwrap();
        assert_eq!(found(Flags::default()).unwrap(), "127.0.0.1:6379 a");
        fs::write(&variables, config + "NODE_NUM=2\nDRIFTLESS_BIND=192.0.2.1").unwrap();
        assert_eq!(found(Flags::default()).unwrap(), "192.0.2.1:6380 a");
        let with_password = Flags { password: Some("b".to_owned()), ..Flags::default() };
        assert_eq!(found(with_password).unwrap(), "192.0.2.1:6380 b");
        assert_eq!(found(Flags { port: Some(6_400), ..Flags::default() }), None);
        fs::remove_dir_all(folder).unwrap();
    }
}

//! The model of a connection, and of the commands without keys whose replies follow from it.

use super::database::{Bytes, Expected, Order, Shape};

const ERROR: Expected = Expected::Error("ERR");

/// The number of a client that no run has.
pub(crate) const NOBODY: &str = "99999";

/// What a connection remembers.
#[derive(Debug, Default)]
pub struct Connection {
    /// The selected keyspace.
    pub keyspace: u8,
    /// Whether HELLO has chosen RESP3.
    pub speaks_resp3: bool,
    name: String,
    /// The name and the version of the client's library.
    library: [String; 2],
}

impl Connection {
    /// Carries out a command without keys. A reply that depends on the node is not specified.
    pub fn run(&mut self, name: &str, args: &[Bytes]) -> Expected {
        let words: Vec<_> = args.iter().map(|word| String::from_utf8_lossy(word)).collect();
        let words: Vec<_> = words.iter().map(AsRef::<str>::as_ref).collect();
        match (name, &words[..]) {
            ("ping", []) => Expected::Status("PONG"),
            ("ping" | "echo", [_]) => Expected::bulk(&args[0]),
            ("select", [number]) => number.parse().ok().filter(|it| *it < 16).map_or(ERROR, |it| {
                self.keyspace = it;
                Expected::OK
            }),
            ("hello", _) => self.greet(&words),
            ("reset", _) => {
                // As in Redis, the same library is still behind the connection.
                *self = Self { library: std::mem::take(&mut self.library), ..Self::default() };
                Expected::Status("RESET")
            }
            ("quit" | "asking" | "readonly" | "readwrite" | "monitor", _) => Expected::OK,
            ("cluster|keyslot", _) => {
                Expected::OneOf(vec![slot(&args[0]), Expected::Error("ERR This instance")])
            }
            (_, []) if name.ends_with("|help") => Expected::Help,
            _ => match name.split_once('|') {
                Some(("client", subcommand)) => self.client(subcommand, &words),
                Some(("config", subcommand)) => config(subcommand, &words),
                _ => of_server(name, &words),
            },
        }
    }

    fn greet(&mut self, words: &[&str]) -> Expected {
        match *words {
            [] | ["2" | "3"] => {}
            ["2" | "3", "SETNAME", name] if !name.contains(' ') => self.name = name.into(),
            ["2" | "3", "AUTH", ..] => return Expected::Any,
            ["2" | "3", ..] => return ERROR,
            _ => return Expected::Error("NOPROTO"),
        }
        self.speaks_resp3 = words.first().map_or(self.speaks_resp3, |version| *version == "3");
        Expected::map([
            ("server", Expected::bulk("redis")),
            ("version", Expected::Text(vec![".".into()])),
            ("proto", Expected::Integer(2 + i64::from(self.speaks_resp3))),
            ("id", Expected::Between(0, i64::MAX)),
            ("mode", Expected::any_of(["standalone", "cluster"])),
            ("role", Expected::any_of(["master", "replica"])),
            ("modules", Expected::array([])),
        ])
    }

    fn client(&mut self, subcommand: &str, words: &[&str]) -> Expected {
        let (field, value) = match (subcommand, words) {
            ("setname" | "setinfo", [.., value]) if value.contains(' ') => return ERROR,
            ("setname", [value]) => (&mut self.name, value),
            ("setinfo", ["LIB-NAME", value]) => (&mut self.library[0], value),
            ("setinfo", ["LIB-VER", value]) => (&mut self.library[1], value),
            ("getname", _) => return Expected::maybe(Some(&self.name).filter(|it| !it.is_empty())),
            ("info", _) | ("list", [] | ["TYPE", "NORMAL"]) => return self.line(),
            _ => return of_clients(subcommand, words),
        };
        *field = (*value).into();
        Expected::OK
    }

    /// A text with the line that describes this connection.
    fn line(&self) -> Expected {
        let Self { keyspace, name, library: [library, version], .. } = self;
        Expected::Text(vec![
            format!(" name={name} "),
            format!(" db={keyspace} sub=0 psub=0 "),
            format!(" resp={} ", 2 + u8::from(self.speaks_resp3)),
            format!(" lib-name={library} lib-ver={version}"),
        ])
    }
}

/// The subcommands of CLIENT whose replies are the same for each connection.
fn of_clients(subcommand: &str, words: &[&str]) -> Expected {
    let has = |option| words.contains(&option);
    match (subcommand, words) {
        ("kill", ["nowhere:1"]) => Expected::Error("ERR No such client"),
        ("kill", _) if words.len() % 2 == 1 && words.len() > 1 || has("none") || has("0") => ERROR,
        ("kill", _) if has(NOBODY) || has("nowhere:1") => Expected::Integer(0),
        (_, [.., "none"]) | ("pause", ["-1", ..]) | ("list", [_]) => ERROR,
        ("list", ["ID", NOBODY] | ["TYPE", "MASTER"]) => Expected::Verbatim(""),
        ("unblock", [NOBODY, ..]) => Expected::Integer(0),
        ("tracking", ["ON", ..]) if has("PREFIX") && !has("BCAST") => ERROR,
        ("tracking", ["ON", ..])
            if ["BCAST", "OPTIN", "OPTOUT"].into_iter().filter(|it| has(it)).count() > 1 =>
        {
            ERROR
        }
        (
            "no-evict" | "no-touch" | "maint_notifications" | "reply" | "tracking",
            ["ON" | "OFF"],
        )
        | ("pause", ["0", ..])
        | ("unpause" | "capa", _) => Expected::OK,
        ("id", _) => Expected::Between(0, i64::MAX),
        _ => Expected::Any,
    }
}

fn config(subcommand: &str, words: &[&str]) -> Expected {
    let is_valid = |pair: &[&str]| match *pair {
        ["slowlog-max-len" | "tcp-keepalive", number] => {
            Some(number.parse().is_ok_and(|it: i32| it >= 0))
        }
        ["loglevel", level] => Some(["debug", "notice", "warning"].contains(&level)),
        ["client-output-bytes", bytes] => Some(["256mb", "1g", "1048576"].contains(&bytes)),
        ["databases", number] => Some(number == "16"),
        ["activedefrag", switch] => Some(switch == "no"),
        ["none", _] | [_] => Some(false),
        _ => None,
    };
    match (subcommand, words) {
        ("get", ["databases" | "DATAB*"] | ["none", "databases"]) => {
            Expected::map([("databases", Expected::bulk("16"))])
        }
        ("get", ["none"]) => Expected::map([]),
        ("set", _) => match words.chunks(2).map(is_valid).collect::<Option<Vec<_>>>() {
            Some(valid) if valid.contains(&false) => ERROR,
            Some(valid) if valid.len() == 1 || words[0] != words[2] => Expected::OK,
            _ => Expected::Any,
        },
        ("resetstat", _) => Expected::OK,
        _ => Expected::Any,
    }
}

fn of_server(name: &str, words: &[&str]) -> Expected {
    let names = |names: &[&str]| Expected::unordered(Expected::singles(names), Shape::Array);
    let zeros = || words.iter().flat_map(|name| [Expected::bulk(name), Expected::Integer(0)]);
    match (name, words) {
        ("acl|cat", ["hyperloglog"]) | ("command|list", [_, "ACLCAT", "hyperloglog"]) => {
            names(&["pfadd", "pfcount", "pfmerge"])
        }
        ("command|list", [_, "PATTERN", "XRE*"]) => names(&["xread", "xreadgroup", "xrevrange"]),
        ("command|list", [_, "MODULE", _]) | ("latency|history", ["none"]) => names(&[]),
        ("module|list", _) => Expected::array([("ReJSON", 20_803), ("search", 21_005)].map(module)),
        ("acl|cat", ["none"]) | ("acl|genpass", ["0" | "5000"]) | ("slowlog|get", ["-2"]) => ERROR,
        ("command|getkeys", _) => keys_of(words),
        ("pubsub|numsub" | "pubsub|shardnumsub", ["none"] | []) => Expected::OneOf(vec![
            Expected::array(zeros()),
            Expected::Rows(vec![zeros().collect()], Order::Fixed, Shape::Map),
        ]),
        ("slowlog|reset" | "memory|purge", _) => Expected::OK,
        ("info", ["none"]) => Expected::Verbatim(""),
        ("info", [section @ ("Server" | "Clients" | "Stats" | "Replication" | "Keyspace")]) => {
            Expected::Text(vec![format!("# {section}\r\n")])
        }
        ("sentinel|master" | "sentinel|replicas" | "sentinel|sentinels", ["none"]) => {
            Expected::Error("ERR No such master")
        }
        ("acl|getuser" | "sentinel|get-master-addr-by-name", ["none"]) => Expected::Null,
        _ => Expected::Any,
    }
}

/// COMMAND GETKEYS. The generator calls the keys of these commands `k`, `l` and `m`.
fn keys_of(words: &[&str]) -> Expected {
    let keys: Vec<_> = words.iter().filter(|word| ["k", "l", "m"].contains(word)).collect();
    if keys.is_empty() { Expected::Error("ERR") } else { Expected::strings(keys) }
}

/// The CRC-16 of the hash tag of a key, or else of the whole key.
fn slot(key: &[u8]) -> Expected {
    let tag = key.splitn(2, |byte| *byte == b'{').nth(1).and_then(|rest| {
        rest.iter().position(|byte| *byte == b'}').filter(|end| *end > 0).map(|end| &rest[..end])
    });
    let shift = |sum: u16, _| (sum << 1) ^ ((sum >> 15) * 0x1021);
    let sum = tag
        .unwrap_or(key)
        .iter()
        .fold(0, |sum, byte| (0..8).fold(sum ^ u16::from(*byte) << 8, shift));
    Expected::Integer((sum % 16_384).into())
}

/// A module of Redis whose commands are built in.
fn module((name, version): (&str, i64)) -> Expected {
    Expected::map([
        ("name", Expected::bulk(name)),
        ("ver", Expected::Integer(version)),
        ("path", Expected::bulk("")),
        ("args", Expected::array([])),
    ])
}

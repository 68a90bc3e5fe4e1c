//! CONFIG: a table of the settings that client software reads.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::command::connection::{Caller, Effect, OPERATOR, container, help};
use crate::command::glob;
use crate::command::run::Run;
use crate::command::spec::{Argument, Spec};
use crate::config::{ClientSettings, MAXMEMORY_OF_ALL_NODES, STANDALONE};
use crate::headroom::{Policy, parse_bytes};
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::EVENTS;

/// The largest whole number that a setting may be.
const MAX_NUMBER: i64 = i32::MAX as i64;

/// A setting as CONFIG shows it.
#[derive(Debug)]
struct Parameter {
    name: &'static str,
    value: &'static str,
    kind: Kind,
}

/// The values that a setting takes.
#[derive(Clone, Copy, Debug)]
enum Kind {
    /// No other value while the node runs.
    Fixed,
    /// No other value at all: the node lacks the feature.
    Without,
    /// A whole number, not below this one.
    Number(i64),
    /// Bytes: a number, possibly with a unit, and not below this one.
    Memory(u64),
    /// One of these words.
    Choice(&'static [&'static str]),
    /// The partitions keep it (see `command::shared_settings`).
    Shared,
    /// A number that tunes a part of Redis which a node does not have. Setup scripts set it, and
    /// read it back.
    Ignored,
    /// The rules of `save`: pairs of seconds and changes.
    SaveRules,
}

const fn row(name: &'static str, value: &'static str, kind: Kind) -> Parameter {
    Parameter { name, value, kind }
}

/// All settings, by name.
static PARAMETERS: &[Parameter] = &[
    row("activedefrag", "no", Kind::Without),
    row("aof-use-rdb-preamble", "no", Kind::Without),
    row("appendfsync", "always", Kind::Fixed),
    row("appendonly", "yes", Kind::Fixed),
    row("busy-reply-threshold", "5000", Kind::Ignored),
    row("client-output-bytes", "", Kind::Memory(1 << 20)),
    row("cluster-enabled", "no", Kind::Fixed),
    row("databases", "16", Kind::Fixed),
    row("hash-max-listpack-entries", "512", Kind::Ignored),
    row("hash-max-listpack-value", "64", Kind::Ignored),
    row("hll-sparse-max-bytes", "3000", Kind::Ignored),
    row("hz", "10", Kind::Ignored),
    row("io-threads", "1", Kind::Fixed),
    row("latency-monitor-threshold", "0", Kind::Number(0)),
    row("list-compress-depth", "0", Kind::Ignored),
    row("list-max-listpack-size", "-2", Kind::Ignored),
    row("loglevel", "notice", Kind::Choice(&["debug", "verbose", "notice", "warning", "nothing"])),
    row("maxclients", "", Kind::Number(1)),
    row("maxmemory", "0", Kind::Memory(0)),
    row("maxmemory-clients", "0", Kind::Memory(0)),
    row("maxmemory-policy", "noeviction", Kind::Choice(&Policy::NAMES)),
    row("min-replicas-max-lag", "0", Kind::Without),
    row("min-replicas-to-write", "0", Kind::Without),
    row(EVENTS, "", Kind::Shared),
    row("ordered-pipelines", "yes", YES_OR_NO),
    row("port", "", Kind::Fixed),
    row("protected-mode", "no", Kind::Without),
    row("proto-max-bulk-len", "536870912", Kind::Fixed),
    row("save", "", Kind::Without),
    row("sentinel-master-name", "mymaster", Kind::Fixed),
    row("set-max-intset-entries", "512", Kind::Ignored),
    row("set-max-listpack-entries", "128", Kind::Ignored),
    row("set-max-listpack-value", "64", Kind::Ignored),
    row("slowlog-log-slower-than", "10000", Kind::Number(-1)),
    row("slowlog-max-len", "128", Kind::Number(0)),
    row("stop-writes-on-bgsave-error", "no", Kind::Without),
    row("tcp-keepalive", "300", Kind::Number(0)),
    row("timeout", "0", Kind::Number(0)),
    row("zset-max-listpack-entries", "128", Kind::Ignored),
    row("zset-max-listpack-value", "64", Kind::Ignored),
];

/// The settings that take other values in a node that runs in the place of `redis-server`. Its
/// driver acts on them.
const IN_PLACE_OF_REDIS: &[(&str, Kind)] = &[
    ("appendonly", YES_OR_NO),
    ("protected-mode", YES_OR_NO),
    ("save", Kind::SaveRules),
    ("stop-writes-on-bgsave-error", YES_OR_NO),
];
const YES_OR_NO: Kind = Kind::Choice(&["yes", "no"]);

/// Older names of settings, each with the present one.
const ALIASES: &[(&str, &str)] = &[
    ("hash-max-ziplist-entries", "hash-max-listpack-entries"),
    ("hash-max-ziplist-value", "hash-max-listpack-value"),
    ("list-max-ziplist-size", "list-max-listpack-size"),
    ("lua-time-limit", "busy-reply-threshold"),
    ("set-max-ziplist-entries", "set-max-listpack-entries"),
    ("set-max-ziplist-value", "set-max-listpack-value"),
    ("zset-max-ziplist-entries", "zset-max-listpack-entries"),
    ("zset-max-ziplist-value", "zset-max-listpack-value"),
];

/// The changed values of settings.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    changed: Vec<(usize, String)>,
    /// Settings that only the server has, by name. They are fixed.
    further: Vec<(&'static str, String)>,
    clients: ClientSettings,
}

/// New values of settings, checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changes(Vec<(usize, String)>);

impl Settings {
    /// The settings that the engine acts on.
    pub(crate) fn clients(&self) -> &ClientSettings {
        &self.clients
    }

    /// Replaces these settings, and the texts that show them.
    pub(crate) fn set_clients(&mut self, clients: &ClientSettings) {
        for (name, text) in clients.texts() {
            self.further.retain(|(other, _)| *other != name);
            self.define(name, &text);
        }
        assert_eq!(self.clients, *clients, "CONFIG GET shows what the engine acts on");
    }

    /// The value of a setting, if there is one of that name.
    pub fn value(&self, name: &str) -> Option<&str> {
        find(name.as_bytes()).map(|at| self.at(at))
    }

    /// The value of a setting that only the server has.
    pub(super) fn further(&self, name: &str) -> Option<&str> {
        self.further.iter().find(|(own, _)| *own == name).map(|(_, value)| value.as_str())
    }

    /// Whether the node runs in the place of `redis-server`.
    pub(crate) fn is_standalone(&self) -> bool {
        self.further(STANDALONE).is_some()
    }

    /// The value of a setting that is a number; 0 if it is none.
    pub fn number(&self, name: &str) -> u64 {
        self.value(name).and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    /// The settings that CONFIG GET asks for, by name, with their values.
    pub fn find<'s>(&'s self, args: &Args<'_>) -> Vec<(&'s str, &'s str)> {
        let wanted = |name: &str| {
            args.iter().skip(2).any(|pattern| glob::matches(pattern, name.as_bytes(), true))
        };
        let rows = PARAMETERS.iter().enumerate().map(|(at, row)| (row.name, self.at(at)));
        let further = self.further.iter().map(|(name, value)| (*name, value.as_str()));
        let aliases = ALIASES.iter().filter_map(|(old, name)| Some((*old, self.value(name)?)));
        let mut found: Vec<_> =
            rows.chain(aliases).chain(further).filter(|(name, _)| wanted(name)).collect();
        found.sort_unstable();
        found
    }

    /// The change to a value that another node has set, if this node can take it.
    pub(crate) fn check(&self, name: &str, value: &str) -> Option<Changes> {
        let at = find(name.as_bytes())?;
        Some(Changes(Vec::from([(at, check_value(self.kind(at), value.as_bytes()).ok()?)])))
    }

    /// Takes new values.
    pub fn apply(&mut self, changes: &Changes) {
        for (at, value) in &changes.0 {
            self.put(*at, value.clone());
        }
    }

    /// Sets the value that the server starts with, whether or not CONFIG SET may change it.
    pub(crate) fn define(&mut self, name: &'static str, value: &str) {
        if let Some(at) = find(name.as_bytes()) {
            self.put(at, value.to_string());
        } else {
            self.clients.parse(name, value);
            self.further.push((name, value.to_string()));
        }
    }

    fn put(&mut self, at: usize, value: String) {
        self.clients.parse(PARAMETERS[at].name, &value);
        match self.changed.iter_mut().find(|(there, _)| *there == at) {
            Some((_, old)) => *old = value,
            None => self.changed.push((at, value)),
        }
    }

    /// The values that a setting takes at this node.
    fn kind(&self, at: usize) -> Kind {
        let Parameter { name, kind, .. } = PARAMETERS[at];
        let other = IN_PLACE_OF_REDIS.iter().find(|row| row.0 == name);
        other.filter(|_| self.is_standalone()).map_or(kind, |row| row.1)
    }

    fn at(&self, at: usize) -> &str {
        let changed = self.changed.iter().find(|(there, _)| *there == at);
        changed.map_or(PARAMETERS[at].value, |(_, value)| value)
    }
}

impl Changes {
    /// The names and new values of the settings that have an effect.
    pub fn named(&self) -> impl Iterator<Item = (&'static str, String)> {
        let used = self.0.iter().filter(|(at, _)| !matches!(PARAMETERS[*at].kind, Kind::Ignored));
        used.map(|(at, value)| (PARAMETERS[*at].name, value.clone()))
    }

    /// The same if they are meant for all nodes, whose memory may differ.
    pub(crate) fn named_for_all_nodes(&self) -> impl Iterator<Item = (&'static str, String)> {
        let rename = |name| if name == "maxmemory" { MAXMEMORY_OF_ALL_NODES } else { name };
        self.named().map(move |(name, value)| (rename(name), value))
    }

    /// The names and new values of all of them.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.0.iter().map(|(at, value)| (PARAMETERS[*at].name, value.as_str()))
    }
}

fn find(name: &[u8]) -> Option<usize> {
    let alias = ALIASES.iter().find(|(old, _)| old.as_bytes().eq_ignore_ascii_case(name));
    let name = alias.map_or(name, |(_, present)| present.as_bytes());
    PARAMETERS.iter().position(|row| row.name.as_bytes().eq_ignore_ascii_case(name))
}

/// A subcommand of CONFIG.
const fn command(name: &'static str, arity: i8, run: Run) -> Spec {
    Spec::new(name, arity, run, OPERATOR)
}

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    container("config").docs(
        "server",
        "2.0.0",
        "A container for commands on settings.",
        "Depends on subcommand.",
    ),
    command("config|get", -3, Run::Reply(get))
        .docs("server", "2.0.0", "Returns settings.", "O(N) where N is the number of settings.")
        .arguments(&[Argument::string("parameter").multiple()]),
    help("config|help", "server", "5.0.0"),
    command("config|resetstat", 2, Run::Session(reset_counters)).docs(
        "server",
        "2.0.0",
        "Resets the counters of INFO.",
        "O(1)",
    ),
    command("config|rewrite", 2, Run::Reply(rewrite)).docs(
        "server",
        "2.8.0",
        "Not supported: nodes never change their configuration file.",
        "O(1)",
    ),
    command("config|set", -4, Run::Session(set))
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"])
        .docs("server", "2.0.0", "Changes settings.", "O(N) where N is the number of settings.")
        .arguments(PAIRS),
    command("config|setlocal", -4, Run::Session(set))
        .level(Level::RELEASE_0_8)
        .docs(
            "server",
            "0.8.0",
            "Changes settings on this node only.",
            "O(N) where N is the number of settings.",
        )
        .arguments(PAIRS),
];

const PAIRS: &[Argument] =
    &[Argument::block("data", &[Argument::string("parameter"), Argument::string("value")])
        .multiple()];

/// CONFIG REWRITE.
fn rewrite(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    reply.error(if caller.facts.settings.is_standalone() {
        "ERR CONFIG REWRITE is not supported: edit the config file or the command line"
    } else {
        "ERR The server is running without a config file"
    });
}

/// CONFIG RESETSTAT.
fn reset_counters(_: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    reply.ok();
    Effect::ResetCounters
}

/// CONFIG GET pattern [pattern ...].
fn get(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let found = caller.facts.settings.find(args);
    reply.map(found.len());
    for (name, value) in found {
        let is_cluster = name == "cluster-enabled" && caller.facts.in_cluster_mode;
        let value = if is_cluster { "yes" } else { value };
        reply.bulk(name.as_bytes());
        reply.bulk(value.as_bytes());
    }
}

/// CONFIG SET parameter value [parameter value ...]: all of them or none.
fn set(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    let settings = caller.facts.settings;
    if args.len() % 2 == 1 {
        reply.error("ERR syntax error");
        return Effect::None;
    }
    let mut changes: Vec<(usize, String)> = Vec::new();
    for pair in 1..args.len() / 2 {
        let name = args.at(2 * pair);
        let value = args.at(2 * pair + 1);
        let Some(at) = find(name) else {
            let is_fixed = |(fixed, _): &(&str, _)| fixed.as_bytes().eq_ignore_ascii_case(name);
            if settings.is_standalone() && name.eq_ignore_ascii_case(b"client-output-buffer-limit")
            {
                refuse(reply, name, "all clients have one limit: set client-output-bytes");
            } else if settings.further.iter().any(is_fixed) {
                refuse(reply, name, IMMUTABLE);
            } else {
                let why = b"ERR Unknown option or number of arguments for CONFIG SET - '";
                reply.error_bytes(&[why, name, b"'"]);
            }
            return Effect::None;
        };
        let is_repeated = changes.iter().any(|(there, _)| *there == at);
        let checked = if is_repeated && !matches!(PARAMETERS[at].kind, Kind::Ignored) {
            Err("duplicate parameter".to_string())
        } else if matches!(settings.kind(at), Kind::Without | Kind::Fixed)
            && settings.at(at).as_bytes().eq_ignore_ascii_case(value)
        {
            // The value stays the same: that is no error.
            continue;
        } else {
            check_value(settings.kind(at), value)
        };
        match checked {
            Ok(value) => changes.push((at, value)),
            Err(why) => {
                refuse(reply, name, &why);
                return Effect::None;
            }
        }
    }
    reply.ok();
    Effect::SetConfig(Changes(changes))
}

/// Why a fixed setting is not changed.
const IMMUTABLE: &str = "can't set immutable config";

fn refuse(reply: &mut Reply<'_>, name: &[u8], why: &str) {
    let text = b"ERR CONFIG SET failed (possibly related to argument '";
    reply.error_bytes(&[text, name, b"') - ", why.as_bytes()]);
}

fn check_value(kind: Kind, value: &[u8]) -> Result<String, String> {
    let text = core::str::from_utf8(value).map_err(|_| "argument must be text")?;
    let found = match kind {
        Kind::Fixed => return Err(IMMUTABLE.to_string()),
        Kind::Shared => return Err("it concerns all nodes: set it by itself".to_string()),
        Kind::Ignored => return check_value(Kind::Number(-MAX_NUMBER), value),
        Kind::Without => {
            return Err("the server does not support it: it stays as it is".to_string());
        }
        Kind::Number(min) => match text.parse::<i64>() {
            Ok(number) if (min..=MAX_NUMBER).contains(&number) => number.to_string(),
            Ok(_) => {
                return Err(alloc::format!(
                    "argument must be between {min} and {MAX_NUMBER} inclusive"
                ));
            }
            Err(_) => return Err("argument couldn't be parsed into an integer".to_string()),
        },
        Kind::Memory(min) => match parse_bytes(text).ok_or("argument must be a memory value")? {
            bytes if bytes < min => {
                return Err(alloc::format!("argument must be at least {min} bytes"));
            }
            bytes => bytes.to_string(),
        },
        Kind::SaveRules => {
            let words: Vec<&str> = text.split_ascii_whitespace().collect();
            let is_number = |word: &&str| word.parse::<u64>().is_ok();
            if words.len() % 2 == 1 || !words.iter().all(is_number) {
                return Err("Invalid save parameters".to_string());
            }
            words.join(" ")
        }
        Kind::Choice(words) => {
            let Some(&word) = words.iter().find(|word| word.eq_ignore_ascii_case(text)) else {
                let words = words.join(", ");
                return Err(alloc::format!("argument(s) must be one of the following: {words}"));
            };
            word.to_string()
        }
    };
    Ok(found)
}

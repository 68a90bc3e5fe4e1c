//! The parts of a row of the command table.

mod keys;

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::command::cost::Growth;
use crate::command::edition::{Edition, Revision};
use crate::command::eventual::Merging;
use crate::command::run::Run;
use crate::command::scope::Scope;
use crate::command::table::CommandId;
use crate::ring::Level;
pub use keys::{KeySpec, KeysIn, Places};

/// One row of the command table: a command, or a subcommand of a container.
#[derive(Clone, Copy, Debug)]
pub struct Spec {
    /// Lower case, as `COMMAND` shows it; `container|name` for a subcommand.
    pub name: &'static str,
    /// The number of arguments, as in Redis: exact if positive, the least if negative. The name, or
    /// the names of container and subcommand, count.
    pub arity: i8,
    /// The function that carries it out.
    pub run: Run,
    /// Which partitions it asks.
    pub scope: Scope,
    /// How it merges in an eventual keyspace.
    pub merging: Merging,
    /// The level that the cluster needs for it.
    pub level: Level,
    /// The rules by which it runs, and its other row if it has two.
    pub(super) edition: Edition,
    pub(super) revision: Option<Revision>,
    /// How far it can grow keys, and whether it is a write that returns their values.
    pub(crate) growth: Growth,
    pub(super) returns_values: bool,
    /// Whether it is a write that may visit much of a value and leave it there. So it can cost far
    /// more than its arguments, each time that it is repeated.
    pub(crate) rereads: bool,
    /// Whether it is a read that chooses at random, and so needs [`super::Reading::seed`].
    pub is_random: bool,
    /// Bits of [`flag`].
    pub flags: u32,
    /// Bits of [`category`], besides those that the flags imply.
    pub categories: u32,
    /// Where its keys are, in order.
    pub keys: &'static [KeySpec],
    /// The name of the event that it causes, unless its function says otherwise.
    pub event: &'static str,
    /// Hints for clients and proxies.
    pub tips: &'static [&'static str],
    /// The reply of `COMMAND DOCS`.
    pub docs: Docs,
    /// Its position in the table. The table sets this and the fields below.
    pub id: CommandId,
    /// Stands for its name in the log.
    pub(super) code: u32,
    /// The number of its subcommands: the rows behind it.
    pub(super) subcommands: u8,
    /// Whether it reads or writes the key in its first argument, at once, and uses no other key.
    /// Most commands do, and skip the checks that only the others need.
    pub(crate) is_plain: bool,
}

impl Spec {
    /// A row without keys, tips and documentation.
    pub(super) const fn new(name: &'static str, arity: i8, run: Run, flags: u32) -> Self {
        let scope = match run {
            Run::Read(_) => Scope::Read,
            Run::Write(_) => Scope::Write,
            Run::Container | Run::Engine | Run::Reply(_) | Run::Session(_) => Scope::Connection,
        };
        let docs = Docs {
            group: "",
            since: "",
            summary: "",
            complexity: "",
            arguments: &[],
            replaced: None,
        };
        Self {
            name,
            arity,
            run,
            scope,
            merging: Merging::Nothing,
            level: Level::FIRST,
            edition: Edition::Current,
            revision: None,
            growth: if flags & flag::DENYOOM == 0 { Growth::None } else { Growth::Arguments },
            returns_values: false,
            rereads: false,
            is_random: false,
            flags,
            categories: 0,
            keys: &[],
            event: name,
            tips: &[],
            docs,
            id: CommandId::FIRST,
            code: 0,
            subcommands: 0,
            is_plain: false,
        }
    }

    /// Asks other partitions than one.
    pub(super) const fn scope(self, scope: Scope) -> Self {
        Self { scope, ..self }
    }

    pub(super) const fn merges(self, merging: Merging) -> Self {
        Self { merging, ..self }
    }

    pub(super) const fn level(self, level: Level) -> Self {
        Self { level, ..self }
    }

    pub(super) const fn amplifying(self) -> Self {
        self.growing(Growth::Amplified)
    }

    pub(super) const fn random(self) -> Self {
        Self { is_random: true, ..self }
    }

    pub(super) const fn categories(self, categories: u32) -> Self {
        Self { categories: self.categories | categories, ..self }
    }

    pub(super) const fn keys(self, keys: &'static [KeySpec]) -> Self {
        Self { keys, ..self }
    }

    /// Causes an event that is not named for the command.
    pub(super) const fn event(self, event: &'static str) -> Self {
        Self { event, ..self }
    }

    pub(super) const fn tips(self, tips: &'static [&'static str]) -> Self {
        Self { tips, ..self }
    }

    pub(super) const fn docs(
        self,
        group: &'static str,
        since: &'static str,
        summary: &'static str,
        complexity: &'static str,
    ) -> Self {
        Self { docs: Docs { group, since, summary, complexity, ..self.docs }, ..self }
    }

    pub(super) const fn arguments(self, arguments: &'static [Argument]) -> Self {
        Self { docs: Docs { arguments, ..self.docs }, ..self }
    }

    pub(super) const fn replaced(self, since: &'static str, by: &'static str) -> Self {
        Self { docs: Docs { replaced: Some((since, by)), ..self.docs }, ..self }
    }

    /// Whether the command takes `count` arguments, names included.
    #[inline]
    pub fn accepts(&self, count: usize) -> bool {
        let arity = usize::from(self.arity.unsigned_abs());
        // The session adds arguments to EXEC, and refuses those of clients.
        if self.arity >= 0 && self.scope != Scope::Exec { count == arity } else { count >= arity }
    }

    /// The position of the key, if the command has exactly one, always in the same place.
    #[inline]
    pub const fn only_key(&self) -> Option<usize> {
        match self.keys {
            [KeySpec { places: Places::Range { first, last: 0, .. }, access, .. }]
                if *access & (access::NOT_KEY | access::TWO_KEYSPACES) == 0 =>
            {
                Some(*first as usize)
            }
            _ => None,
        }
    }

    /// Finds [`Spec::is_plain`] from the other fields.
    pub(super) const fn looks_plain(&self) -> bool {
        let uses_key = matches!(self.only_key(), Some(1))
            && match self.scope {
                Scope::Read => true,
                Scope::Write => self.keys[0].access & access::RO == 0,
                _ => false,
            };
        uses_key && !self.has(flag::BLOCKING) && !self.has(flag::PUBSUB) && !self.runs_script()
    }

    /// Whether the command does nothing but answer.
    pub(crate) fn only_replies(&self) -> bool {
        matches!(self.run, Run::Read(_) | Run::Reply(_)) && !self.has(flag::PUBSUB)
    }

    /// Whether all bits of `flag` are set.
    #[inline]
    pub const fn has(&self, flag: u32) -> bool {
        self.flags & flag == flag
    }

    /// The categories, with those that the flags imply.
    pub const fn all_categories(&self) -> u32 {
        let mut all = self.categories;
        if self.has(flag::WRITE) {
            all |= category::WRITE;
        }
        if self.has(flag::READONLY) && all & category::SCRIPTING == 0 {
            all |= category::READ;
        }
        if self.has(flag::ADMIN) {
            all |= category::ADMIN | category::DANGEROUS;
        }
        if self.has(flag::PUBSUB) {
            all |= category::PUBSUB;
        }
        if self.has(flag::BLOCKING) {
            all |= category::BLOCKING;
        }
        all | if self.has(flag::FAST) { category::FAST } else { category::SLOW }
    }
}

/// One key, whose value is returned.
pub(super) const TAKE: &[KeySpec] = &[KeySpec::one(1, access::RO | access::ACCESS)];
/// One key, whose value is returned and changed.
pub(super) const CHANGE: &[KeySpec] =
    &[KeySpec::one(1, access::RW | access::ACCESS | access::UPDATE)];
/// One key, whose value or deadline is changed.
pub(super) const EDIT: &[KeySpec] = &[KeySpec::one(1, access::RW | access::UPDATE)];
/// One key, whose value is replaced.
pub(super) const REPLACE: &[KeySpec] = &[KeySpec::one(1, access::OW | access::UPDATE)];
/// One key, which must be missing.
pub(super) const ADD: &[KeySpec] = &[KeySpec::one(1, access::OW | access::INSERT)];

/// The key that most commands take.
pub(super) const KEY: Argument = Argument::key("key", 0);
/// The arguments of a command that takes only a key.
pub(super) const ONLY_KEY: &[Argument] = &[KEY];

/// The reply of `COMMAND DOCS` for a command.
#[derive(Clone, Copy, Debug)]
pub struct Docs {
    /// The group of commands it belongs to.
    pub group: &'static str,
    /// The first version of Redis that has it; the version of Driftless if Redis lacks it.
    pub since: &'static str,
    /// Its effect, in one sentence.
    pub summary: &'static str,
    /// Its time complexity.
    pub complexity: &'static str,
    /// Its arguments, in order.
    pub arguments: &'static [Argument],
    /// The version that deprecated it, and its replacement.
    pub replaced: Option<(&'static str, &'static str)>,
}

/// One argument of a command, as `COMMAND DOCS` shows it.
#[derive(Clone, Copy, Debug)]
pub struct Argument {
    /// Its name.
    pub name: &'static str,
    /// Its type: `key`, `string`, `integer`, `double`, `pattern`, `unix-time`, `pure-token`,
    /// `oneof`, `block`.
    pub kind: &'static str,
    /// The word before it; the argument itself for a `pure-token`.
    pub token: Option<&'static str>,
    /// The number of its key spec in the row.
    pub key: Option<u8>,
    /// Whether it may be left out.
    pub optional: bool,
    /// Whether it may be repeated.
    pub multiple: bool,
    /// The arguments within.
    pub arguments: &'static [Self],
}

impl Argument {
    /// The form that help and hints show.
    pub fn usage(&self) -> String {
        let mut text = match self.kind {
            "pure-token" => self.token.unwrap_or(self.name).to_owned(),
            "oneof" => Self::joined(self.arguments, "|"),
            "block" => Self::joined(self.arguments, " "),
            _ => self.name.to_owned(),
        };
        if self.multiple {
            text = format!("{text} [{text} ...]");
        }
        if let Some(token) = self.token.filter(|_| self.kind != "pure-token") {
            text = format!("{token} {text}");
        }
        if self.optional { format!("[{text}]") } else { text }
    }

    fn joined(arguments: &[Self], between: &str) -> String {
        arguments.iter().map(Self::usage).collect::<Vec<_>>().join(between)
    }

    const fn new(name: &'static str, kind: &'static str) -> Self {
        let token = None;
        let key = None;
        let arguments = &[];
        Self { name, kind, token, key, optional: false, multiple: false, arguments }
    }

    pub(super) const fn key(name: &'static str, spec: u8) -> Self {
        Self { key: Some(spec), ..Self::new(name, "key") }
    }

    pub(super) const fn string(name: &'static str) -> Self {
        Self::new(name, "string")
    }

    pub(super) const fn integer(name: &'static str) -> Self {
        Self::new(name, "integer")
    }

    pub(super) const fn double(name: &'static str) -> Self {
        Self::new(name, "double")
    }

    pub(super) const fn pattern(name: &'static str) -> Self {
        Self::new(name, "pattern")
    }

    pub(super) const fn unix_time(name: &'static str) -> Self {
        Self::new(name, "unix-time")
    }

    pub(super) const fn word(name: &'static str, token: &'static str) -> Self {
        Self { token: Some(token), ..Self::new(name, "pure-token") }
    }

    pub(super) const fn one_of(name: &'static str, arguments: &'static [Self]) -> Self {
        Self { arguments, ..Self::new(name, "oneof") }
    }

    pub(super) const fn block(name: &'static str, arguments: &'static [Self]) -> Self {
        Self { arguments, ..Self::new(name, "block") }
    }

    pub(super) const fn after(self, token: &'static str) -> Self {
        Self { token: Some(token), ..self }
    }

    pub(super) const fn optional(self) -> Self {
        Self { optional: true, ..self }
    }

    pub(super) const fn multiple(self) -> Self {
        Self { multiple: true, ..self }
    }
}

/// Names of bits that are set, in the order of the bits.
pub(super) fn names(
    bits: u32,
    all: &'static [&'static str],
) -> impl Iterator<Item = &'static str> + Clone {
    debug_assert_eq!(bits >> all.len(), 0, "every bit has a name");
    all.iter().enumerate().filter(move |&(bit, _)| bits >> bit & 1 == 1).map(|(_, &name)| name)
}

/// Flags of commands, as in Redis.
pub mod flag {
    /// Names of the flags, in the order of the bits.
    pub const NAMES: &[&str] = &[
        "write",
        "readonly",
        "denyoom",
        "admin",
        "pubsub",
        "noscript",
        "blocking",
        "loading",
        "stale",
        "skip_monitor",
        "skip_slowlog",
        "asking",
        "fast",
        "no_auth",
        "may_replicate",
        "no_mandatory_keys",
        "no_async_loading",
        "no_multi",
        "movablekeys",
        "allow_busy",
    ];
    /// Changes keys.
    pub const WRITE: u32 = 1;
    /// Reads keys.
    pub const READONLY: u32 = 1 << 1;
    /// May need more memory.
    pub const DENYOOM: u32 = 1 << 2;
    /// For operators.
    pub const ADMIN: u32 = 1 << 3;
    /// Concerns channels.
    pub const PUBSUB: u32 = 1 << 4;
    /// Not from scripts.
    pub const NOSCRIPT: u32 = 1 << 5;
    /// May keep the client waiting.
    pub const BLOCKING: u32 = 1 << 6;
    /// Even while loading.
    pub(crate) const LOADING: u32 = 1 << 7;
    /// Even where data are stale.
    pub const STALE: u32 = 1 << 8;
    /// Not shown by MONITOR.
    pub(crate) const SKIP_MONITOR: u32 = 1 << 9;
    /// Not in the slow log.
    pub(crate) const SKIP_SLOWLOG: u32 = 1 << 10;
    /// Takes constant or logarithmic time.
    pub(crate) const FAST: u32 = 1 << 12;
    /// Before authentication as well.
    pub(crate) const NO_AUTH: u32 = 1 << 13;
    /// May be replicated although it is no write.
    pub(crate) const MAY_REPLICATE: u32 = 1 << 14;
    /// May have no keys, although it can have some.
    pub(crate) const NO_MANDATORY_KEYS: u32 = 1 << 15;
    /// Not while loading in the background.
    pub(crate) const NO_ASYNC_LOADING: u32 = 1 << 16;
    /// Not within a transaction.
    pub const NO_MULTI: u32 = 1 << 17;
    /// The arguments decide where its keys are. The table sets this.
    pub(crate) const MOVABLEKEYS: u32 = 1 << 18;
    /// Even while a script runs.
    pub(crate) const ALLOW_BUSY: u32 = 1 << 19;
}

/// Categories of access control lists.
pub mod category {
    /// Names of the categories, in the order of the bits.
    pub const NAMES: &[&str] = &[
        "@keyspace",
        "@read",
        "@write",
        "@set",
        "@sortedset",
        "@list",
        "@hash",
        "@string",
        "@bitmap",
        "@hyperloglog",
        "@geo",
        "@stream",
        "@pubsub",
        "@admin",
        "@fast",
        "@slow",
        "@blocking",
        "@dangerous",
        "@connection",
        "@transaction",
        "@scripting",
        "@json",
        "@search",
    ];
    /// Keys of any kind.
    pub const KEYSPACE: u32 = 1;
    /// Reads keys.
    pub const READ: u32 = 1 << 1;
    /// Changes keys.
    pub const WRITE: u32 = 1 << 2;
    /// Sets.
    pub(crate) const SET: u32 = 1 << 3;
    /// Sorted sets.
    pub(crate) const SORTEDSET: u32 = 1 << 4;
    /// Lists.
    pub(crate) const LIST: u32 = 1 << 5;
    /// Hashes.
    pub(crate) const HASH: u32 = 1 << 6;
    /// Strings.
    pub(crate) const STRING: u32 = 1 << 7;
    /// Bits of strings.
    pub(crate) const BITMAP: u32 = 1 << 8;
    /// Estimates of how many members a set has.
    pub(crate) const HYPERLOGLOG: u32 = 1 << 9;
    /// Places on the globe.
    pub(crate) const GEO: u32 = 1 << 10;
    /// Streams.
    pub const STREAM: u32 = 1 << 11;
    /// Channels.
    pub const PUBSUB: u32 = 1 << 12;
    /// For operators.
    pub const ADMIN: u32 = 1 << 13;
    /// Takes constant or logarithmic time.
    pub(crate) const FAST: u32 = 1 << 14;
    /// All that is not fast.
    pub(crate) const SLOW: u32 = 1 << 15;
    /// May keep the client waiting.
    pub const BLOCKING: u32 = 1 << 16;
    /// To be used with care.
    pub(crate) const DANGEROUS: u32 = 1 << 17;
    /// Connections.
    pub const CONNECTION: u32 = 1 << 18;
    /// Transactions.
    pub(crate) const TRANSACTION: u32 = 1 << 19;
    /// Scripts.
    pub const SCRIPTING: u32 = 1 << 20;
    /// JSON documents.
    pub(crate) const JSON: u32 = 1 << 21;
    /// Search indexes.
    pub const SEARCH: u32 = 1 << 22;
}

/// The use of a key by a command.
pub mod access {
    /// Names of the ways, in the order of the bits.
    pub const NAMES: &[&str] = &[
        "RO",
        "RW",
        "OW",
        "RM",
        "access",
        "update",
        "insert",
        "delete",
        "variable_flags",
        "not_key",
    ];
    /// Reads the value.
    pub const RO: u32 = 1;
    /// Reads and changes the value.
    pub(crate) const RW: u32 = 1 << 1;
    /// Overwrites the value.
    pub(crate) const OW: u32 = 1 << 2;
    /// Removes the key.
    pub(crate) const RM: u32 = 1 << 3;
    /// Returns, copies or compares the value.
    pub const ACCESS: u32 = 1 << 4;
    /// Changes the value, and may use the old one.
    pub const UPDATE: u32 = 1 << 5;
    /// Adds to the value, or creates it.
    pub const INSERT: u32 = 1 << 6;
    /// Takes from the value, or deletes it.
    pub const DELETE: u32 = 1 << 7;
    /// The flags depend on the arguments.
    pub const VARIABLE: u32 = 1 << 8;
    /// Is no key, but decides about the slot like one.
    pub const NOT_KEY: u32 = 1 << 9;
    /// Names a key in the keyspace of the client, and one in that of the next argument. Redis has
    /// no name for this bit.
    pub(crate) const TWO_KEYSPACES: u32 = 1 << 10;
}

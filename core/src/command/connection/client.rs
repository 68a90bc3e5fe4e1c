//! CLIENT: the name and the options of a connection, and the list of all connections.

use alloc::string::String;
use alloc::vec::Vec;

use crate::command::connection::described::line;
use crate::command::connection::{
    Caller, Connection, Effect, Facts, container, hello, help, integer, tracking, unknown_or_arity,
};
use crate::command::run::Run;
use crate::command::spec::category::CONNECTION;
use crate::command::spec::flag::{ADMIN, LOADING, NO_MULTI, NOSCRIPT, STALE};
use crate::command::spec::{Argument, Spec};
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::time::{Now, Span};

/// A type of clients, in the words of Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientType {
    Normal,
    Subscriber,
    /// Nodes are no clients of each other.
    Node,
}

impl ClientType {
    /// The type of this name, if Redis knows it.
    fn named(word: &[u8]) -> Option<Self> {
        match word.to_ascii_lowercase().as_slice() {
            b"normal" => Some(Self::Normal),
            b"pubsub" => Some(Self::Subscriber),
            b"master" | b"slave" | b"replica" => Some(Self::Node),
            _ => None,
        }
    }

    fn has(self, connection: &Connection) -> bool {
        self == if connection.is_subscriber() { Self::Subscriber } else { Self::Normal }
    }
}

/// Which connections CLIENT LIST shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListFilter {
    /// Connections with these numbers; all connections if it is empty.
    ids: Vec<u64>,
    kind: Option<ClientType>,
}

/// Which connections CLIENT KILL closes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KillFilter {
    own: u64,
    skip_own: bool,
    id: Option<u64>,
    address: Option<Vec<u8>>,
    local: Option<Vec<u8>>,
    oldest_seconds: Option<u64>,
    user: Option<Vec<u8>>,
    kind: Option<ClientType>,
    /// Whether the reply is OK instead of a count.
    by_address: bool,
}

/// The reply of CLIENT KILL if no client has the address.
pub(crate) const NO_SUCH_CLIENT: &str = "ERR No such client";
const SYNTAX: &str = "ERR syntax error";

/// A subcommand of CLIENT.
const fn row(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    Spec::new(name, arity, run, NOSCRIPT | LOADING | STALE | flags).categories(CONNECTION)
}

const ON: Argument = Argument::word("on", "ON");
const OFF: Argument = Argument::word("off", "OFF");

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    container("client").categories(CONNECTION).docs(
        "connection",
        "2.4.0",
        "A container for commands on connections.",
        "Depends on subcommand.",
    ),
    row("client|caching", 3, Run::Reply(tracking::caching), NO_MULTI)
        .docs("connection", "6.0.0", "Decides whether the next command is tracked.", "O(1)")
        .arguments(&[Argument::one_of(
            "mode",
            &[Argument::word("yes", "YES"), Argument::word("no", "NO")],
        )]),
    row("client|capa", -3, Run::Reply(|_, _, reply| reply.ok()), 0)
        .docs(
            "connection",
            "8.0.0",
            "Declares capabilities of the client. Unknown ones are ignored.",
            "O(1)",
        )
        .arguments(&[Argument::string("capability").multiple()]),
    row("client|getname", 2, Run::Reply(getname), 0).docs(
        "connection",
        "2.6.9",
        "Returns the name of the connection.",
        "O(1)",
    ),
    row("client|getredir", 2, Run::Reply(tracking::redirection), 0).docs(
        "connection",
        "6.0.0",
        "Returns where invalidations for this connection are sent.",
        "O(1)",
    ),
    help("client|help", "connection", "5.0.0").categories(CONNECTION),
    row("client|id", 2, Run::Reply(|_, caller, reply| reply.count(caller.connection.id)), 0).docs(
        "connection",
        "5.0.0",
        "Returns the number of the connection.",
        "O(1)",
    ),
    row("client|info", 2, Run::Reply(info), 0).tips(&["nondeterministic_output"]).docs(
        "connection",
        "6.2.0",
        "Describes the connection.",
        "O(1)",
    ),
    row("client|kill", -3, Run::Session(kill), ADMIN)
        .docs(
            "connection",
            "2.4.0",
            "Closes connections.",
            "O(N) where N is the number of connections.",
        )
        .arguments(&[Argument::one_of(
            "filter",
            &[
                Argument::string("old-format"),
                Argument::one_of(
                    "new-format",
                    &[
                        Argument::integer("client-id").after("ID"),
                        Argument::string("username").after("USER"),
                        Argument::string("addr").after("ADDR"),
                        Argument::string("laddr").after("LADDR"),
                        Argument::string("type").after("TYPE"),
                        Argument::string("skipme").after("SKIPME"),
                        Argument::integer("maxage").after("MAXAGE"),
                    ],
                )
                .multiple(),
            ],
        )]),
    row("client|list", -2, Run::Session(list), ADMIN)
        .tips(&["nondeterministic_output"])
        .docs(
            "connection",
            "2.4.0",
            "Describes the connections.",
            "O(N) where N is the number of connections.",
        )
        .arguments(&[
            Argument::string("client-type").after("TYPE").optional(),
            Argument::integer("client-id").after("ID").optional().multiple(),
        ]),
    row("client|maint_notifications", -3, Run::Reply(maintenance), 0)
        .docs("connection", "8.4.0", "Turns notices of maintenance on or off.", "O(1)")
        .arguments(&[
            Argument::one_of("status", &[ON, OFF]),
            Argument::string("type").after("MOVING-ENDPOINT-TYPE").optional(),
        ]),
    row(
        "client|no-evict",
        3,
        Run::Reply(|args, caller, reply| switch(args, &mut caller.connection.no_evict, reply)),
        ADMIN,
    )
    .docs(
        "connection",
        "7.0.0",
        "Protects the connection from being closed for lack of memory.",
        "O(1)",
    )
    .arguments(&[Argument::one_of("enabled", &[ON, OFF])]),
    row(
        "client|no-touch",
        3,
        Run::Reply(|args, caller, reply| switch(args, &mut caller.connection.no_touch, reply)),
        0,
    )
    .docs(
        "connection",
        "7.2.0",
        "Lets commands of the connection keep the idle time of keys as it is.",
        "O(1)",
    )
    .arguments(&[Argument::one_of("enabled", &[ON, OFF])]),
    row("client|pause", -3, Run::Session(pause), ADMIN)
        .docs("connection", "3.0.0", "Holds the commands of all clients for a while.", "O(1)")
        .arguments(&[
            Argument::integer("timeout"),
            Argument::one_of(
                "mode",
                &[Argument::word("write", "WRITE"), Argument::word("all", "ALL")],
            )
            .optional(),
        ]),
    row("client|reply", 3, Run::Reply(reply_mode), 0)
        .docs("connection", "3.2.0", "Turns replies to the connection on or off.", "O(1)")
        .arguments(&[Argument::one_of("action", &[ON, OFF, Argument::word("skip", "SKIP")])]),
    row("client|setinfo", 4, Run::Reply(hello::set_info), 0)
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"])
        .docs("connection", "7.2.0", "Sets the name or version of the client's library.", "O(1)")
        .arguments(&[Argument::one_of(
            "attr",
            &[
                Argument::string("libname").after("LIB-NAME"),
                Argument::string("libver").after("LIB-VER"),
            ],
        )]),
    row("client|setname", 3, Run::Reply(hello::set_name), 0)
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"])
        .docs("connection", "2.6.9", "Names the connection.", "O(1)")
        .arguments(&[Argument::string("connection-name")]),
    row("client|tracking", -3, Run::Session(tracking::tracking), NO_MULTI)
        .level(Level::TRACKING)
        .docs("connection", "6.0.0", "Turns notices of changed keys on or off.", "O(1)")
        .arguments(&[
            Argument::one_of("status", &[ON, OFF]),
            Argument::integer("client-id").after("REDIRECT").optional(),
            Argument::string("prefix").after("PREFIX").optional().multiple(),
            Argument::word("bcast", "BCAST").optional(),
            Argument::word("optin", "OPTIN").optional(),
            Argument::word("optout", "OPTOUT").optional(),
            Argument::word("noloop", "NOLOOP").optional(),
        ]),
    row("client|trackinginfo", 2, Run::Reply(tracking::info), 0).docs(
        "connection",
        "6.2.0",
        "Describes the notices of changed keys that the client gets.",
        "O(1)",
    ),
    row("client|unblock", -3, Run::Session(unblock), ADMIN)
        .docs("connection", "5.0.0", "Unblocks a client that waits.", "O(1)")
        .arguments(&[
            Argument::integer("client-id"),
            Argument::one_of(
                "unblock-type",
                &[Argument::word("timeout", "TIMEOUT"), Argument::word("error", "ERROR")],
            )
            .optional(),
        ]),
    row("client|unpause", 2, Run::Session(unpause), ADMIN).docs(
        "connection",
        "6.2.0",
        "Ends a pause.",
        "O(1)",
    ),
];

/// CLIENT GETNAME.
fn getname(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    match caller.connection.name.as_slice() {
        b"" => reply.null(),
        name => reply.bulk(name),
    }
}

/// CLIENT INFO.
fn info(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    reply.verbatim(&line(caller.connection, caller.now));
}

/// CLIENT REPLY ON|OFF|SKIP. [`Connection::begin`] has set the mode. No reply leaves after OFF and
/// SKIP.
fn reply_mode(args: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    match args.at(2).to_ascii_lowercase().as_slice() {
        b"on" | b"off" | b"skip" => reply.ok(),
        _ => reply.error(SYNTAX),
    }
}

/// CLIENT UNBLOCK client-id [TIMEOUT|ERROR].
fn unblock(args: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    let error = match args.get(3) {
        None => false,
        Some(word) if args.len() == 4 && word.eq_ignore_ascii_case(b"timeout") => false,
        Some(word) if args.len() == 4 && word.eq_ignore_ascii_case(b"error") => true,
        Some(_) => {
            reply.error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
            return Effect::None;
        }
    };
    match integer(args.at(2)) {
        None => reply.error("ERR value is not an integer or out of range"),
        Some(id) => return Effect::Unblock { id: id.cast_unsigned(), error },
    }
    Effect::None
}

/// CLIENT UNPAUSE.
fn unpause(_: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    reply.ok();
    Effect::Unpause
}

/// ON or OFF.
fn on_or_off(word: &[u8]) -> Option<bool> {
    if word.eq_ignore_ascii_case(b"on") {
        return Some(true);
    }
    word.eq_ignore_ascii_case(b"off").then_some(false)
}

fn switch(args: &Args<'_>, value: &mut bool, reply: &mut Reply<'_>) {
    match on_or_off(args.at(2)) {
        Some(on) => {
            *value = on;
            reply.ok();
        }
        None => reply.error(SYNTAX),
    }
}

/// CLIENT `MAINT_NOTIFICATIONS` ON|OFF [MOVING-ENDPOINT-TYPE type].
fn maintenance(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let well_formed = match (args.len(), args.get(3)) {
        (3, _) => true,
        (5, Some(option)) => option.eq_ignore_ascii_case(b"moving-endpoint-type"),
        _ => false,
    };
    if well_formed {
        switch(args, &mut caller.connection.notices, reply);
    } else {
        reply.error(SYNTAX);
    }
}

/// CLIENT PAUSE milliseconds [WRITE|ALL].
fn pause(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    if args.len() > 4 {
        unknown_or_arity(args, reply);
        return Effect::None;
    }
    let reads = match args.get(3) {
        None => true,
        Some(mode) if mode.eq_ignore_ascii_case(b"all") => true,
        Some(mode) if mode.eq_ignore_ascii_case(b"write") => false,
        Some(_) => {
            reply.error("ERR CLIENT PAUSE mode must be WRITE or ALL");
            return Effect::None;
        }
    };
    match integer(args.at(2)) {
        None => reply.error("ERR timeout is not an integer or out of range"),
        Some(timeout) => match u64::try_from(timeout) {
            Err(_) => reply.error("ERR timeout is negative"),
            Ok(timeout) if timeout.saturating_add(caller.now.wall.0) > i64::MAX.unsigned_abs() => {
                reply.error("ERR timeout is out of range");
            }
            Ok(timeout) => {
                reply.ok();
                let span = Span(timeout.saturating_mul(1_000_000));
                return Effect::Pause { span, reads };
            }
        },
    }
    Effect::None
}

/// A whole number above zero.
fn above_zero(text: &[u8]) -> Option<u64> {
    integer(text).and_then(|number| u64::try_from(number).ok()).filter(|&number| number > 0)
}

fn unknown_kind(word: &[u8], reply: &mut Reply<'_>) {
    reply.error_bytes(&[b"ERR Unknown client type '", word, b"'"]);
}

/// CLIENT LIST [TYPE kind] [ID id ...].
fn list(args: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    let mut filter = ListFilter { ids: Vec::new(), kind: None };
    let option = args.get(2).unwrap_or_default();
    if args.len() == 4 && option.eq_ignore_ascii_case(b"type") {
        filter.kind = ClientType::named(args.at(3));
        if filter.kind.is_none() {
            unknown_kind(args.at(3), reply);
            return Effect::None;
        }
    } else if args.len() > 3 && option.eq_ignore_ascii_case(b"id") {
        for id in args.iter().skip(3) {
            let Some(id) = above_zero(id) else {
                reply.error("ERR Invalid client ID");
                return Effect::None;
            };
            filter.ids.push(id);
        }
    } else if args.len() != 2 {
        reply.error(SYNTAX);
        return Effect::None;
    }
    Effect::List(filter)
}

/// CLIENT KILL address | CLIENT KILL filter value [filter value ...].
fn kill(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    let mut filter = KillFilter {
        own: caller.connection.id,
        skip_own: args.len() > 3,
        id: None,
        address: None,
        local: None,
        oldest_seconds: None,
        user: None,
        kind: None,
        by_address: args.len() == 3,
    };
    if args.len() == 3 {
        filter.address = Some(args.at(2).to_vec());
        return Effect::Kill(filter);
    }
    if args.len() % 2 == 1 {
        reply.error(SYNTAX);
        return Effect::None;
    }
    for pair in 1..args.len() / 2 {
        if !filter.narrow(args.at(2 * pair), args.at(2 * pair + 1), caller.facts, reply) {
            return Effect::None;
        }
    }
    Effect::Kill(filter)
}

impl KillFilter {
    /// Takes one more filter and its value. Replies with an error and returns `false` if either is
    /// wrong.
    fn narrow(
        &mut self,
        option: &[u8],
        value: &[u8],
        facts: &Facts<'_>,
        reply: &mut Reply<'_>,
    ) -> bool {
        match option.to_ascii_lowercase().as_slice() {
            b"id" => {
                let Some(id) = above_zero(value) else {
                    reply.error("ERR client-id should be greater than 0");
                    return false;
                };
                self.id = Some(id);
            }
            b"maxage" => {
                let Some(age) = above_zero(value) else {
                    reply.error("ERR maxage is not an integer or out of range");
                    return false;
                };
                self.oldest_seconds = Some(age);
            }
            b"type" => {
                self.kind = ClientType::named(value);
                if self.kind.is_none() {
                    unknown_kind(value, reply);
                    return false;
                }
            }
            // The engine of the client has checked the name, and may know of newer users.
            b"user" if self.own == 0 || facts.users.find(value).is_some() => {
                self.user = Some(value.to_vec());
            }
            b"user" => {
                reply.error_bytes(&[b"ERR No such user '", value, b"'"]);
                return false;
            }
            b"addr" => self.address = Some(value.to_vec()),
            b"laddr" => self.local = Some(value.to_vec()),
            b"skipme" if value.eq_ignore_ascii_case(b"yes") => self.skip_own = true,
            b"skipme" if value.eq_ignore_ascii_case(b"no") => self.skip_own = false,
            _ => {
                reply.error(SYNTAX);
                return false;
            }
        }
        true
    }

    /// Whether a connection is to be closed.
    pub fn matches(&self, connection: &Connection, now: Now) -> bool {
        let age = now.mono.since(connection.created).as_millis() / 1_000;
        let is = |wanted: &Option<Vec<u8>>, found: &str| {
            wanted.as_ref().is_none_or(|wanted| wanted == found.as_bytes())
        };
        self.kind.is_none_or(|kind| kind.has(connection))
            && !(self.skip_own && connection.id == self.own)
            && self.id.is_none_or(|id| id == connection.id)
            && self.user.as_ref().is_none_or(|user| user == connection.user())
            && is(&self.address, &connection.address)
            && is(&self.local, &connection.local)
            && self.oldest_seconds.is_none_or(|min| age >= min)
    }

    /// Whether the reply is OK instead of a count.
    pub(crate) fn by_address(&self) -> bool {
        self.by_address
    }

    /// Replies once `count` connections are closed.
    pub fn put(&self, count: usize, reply: &mut Reply<'_>) {
        match (self.by_address, count) {
            (false, _) => reply.count(count as u64),
            (true, 0) => reply.error(NO_SUCH_CLIENT),
            (true, _) => reply.ok(),
        }
    }
}

impl Effect {
    /// The numbers of the connections that it may concern, or an empty list for any. `None` if it
    /// concerns none.
    pub(crate) fn connections(&self) -> Option<&[u64]> {
        let (kind, ids) = match self {
            Self::List(filter) => (filter.kind, filter.ids.as_slice()),
            Self::Kill(filter) => (filter.kind, filter.id.as_slice()),
            Self::Unblock { id, .. } => (None, core::slice::from_ref(id)),
            _ => return None,
        };
        (kind != Some(ClientType::Node)).then_some(ids)
    }
}

/// Answers CLIENT LIST, given all connections in the order of their numbers.
pub fn put_list<'a>(
    filter: &ListFilter,
    connections: impl Iterator<Item = &'a Connection>,
    now: Now,
    reply: &mut Reply<'_>,
) {
    let mut text = String::new();
    for connection in connections {
        let asked = filter.ids.is_empty() || filter.ids.contains(&connection.id);
        if asked && filter.kind.is_none_or(|kind| kind.has(connection)) {
            text.push_str(&line(connection, now));
        }
    }
    reply.verbatim(&text);
}

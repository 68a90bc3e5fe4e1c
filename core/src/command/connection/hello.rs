//! The commands that open and close a connection: HELLO, AUTH, SELECT, PING, QUIT.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use crate::command::access::{Account, DEFAULT, MAX_PASSWORD, Passwords};
use crate::command::connection::withheld::reads_notices;
use crate::command::connection::{Caller, Connection, Effect, Facts, VERSION, integer};
use crate::command::run::Run;
use crate::command::spec::category::CONNECTION;
use crate::command::spec::flag::{ALLOW_BUSY, FAST, LOADING, NO_AUTH, NOSCRIPT, STALE};
use crate::command::spec::{Argument, Spec};
use crate::command::table::Unresolved;
use crate::ids::{KEYSPACES, Keyspace};
use crate::outputs::Given;
use crate::resp::{Args, Proto, Reply};

pub(crate) const WRONG_LOGIN: &str =
    "WRONGPASS invalid username-password pair or user is disabled.";

const UNREADABLE: &str = "ERR Client names cannot contain spaces, newlines or special characters.";

const USUAL: u32 = NOSCRIPT | LOADING | STALE;

/// A command on the connection.
const fn row(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    Spec::new(name, arity, run, flags).categories(CONNECTION)
}

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row("auth", -2, Run::Session(auth), USUAL | FAST | NO_AUTH | ALLOW_BUSY)
        .docs("connection", "1.0.0", "Authenticates the connection.", "O(1)")
        .arguments(&[Argument::string("username").optional(), Argument::string("password")]),
    row("echo", 2, Run::Reply(|args, _, reply| reply.bulk(args.at(1))), LOADING | STALE | FAST)
        .docs("connection", "1.0.0", "Returns its argument.", "O(1)")
        .arguments(&[Argument::string("message")]),
    row("hello", -1, Run::Session(hello), USUAL | FAST | NO_AUTH | ALLOW_BUSY)
        .docs(
            "connection",
            "6.0.0",
            "Agrees on a version of the protocol and describes the server.",
            "O(1)",
        )
        .arguments(&[Argument::block(
            "arguments",
            &[
                Argument::integer("protover"),
                Argument::block(
                    "auth",
                    &[Argument::string("username"), Argument::string("password")],
                )
                .after("AUTH")
                .optional(),
                Argument::string("clientname").after("SETNAME").optional(),
            ],
        )
        .optional()]),
    row("ping", -1, Run::Reply(ping), FAST)
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"])
        .docs("connection", "1.0.0", "Returns PONG, or its argument.", "O(1)")
        .arguments(&[Argument::string("message").optional()]),
    row("quit", -1, Run::Session(quit), USUAL | FAST | NO_AUTH | ALLOW_BUSY)
        .docs("connection", "1.0.0", "Closes the connection.", "O(1)")
        .replaced("7.2.0", "just closing the connection"),
    row("reset", 1, Run::Reply(reset), USUAL | FAST | NO_AUTH | ALLOW_BUSY).docs(
        "connection",
        "6.2.0",
        "Returns the connection to its first state.",
        "O(1)",
    ),
    row("select", 2, Run::Reply(select), LOADING | STALE | FAST)
        .docs("connection", "1.0.0", "Changes the keyspace.", "O(1)")
        .arguments(&[Argument::integer("index")]),
];

/// PING [message].
fn ping(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let connection = &caller.connection;
    match args.len() {
        1 | 2 if connection.proto == Proto::Resp2 && connection.is_subscriber() => {
            reply.array(2);
            reply.bulk(b"pong");
            reply.bulk(args.get(1).unwrap_or_default());
        }
        1 => reply.simple("PONG"),
        2 => reply.bulk(args.at(1)),
        _ => Unresolved::Arity(caller.spec).put(args, reply),
    }
}

/// QUIT.
fn quit(_: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    reply.ok();
    Effect::Close
}

/// RESET.
fn reset(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    caller.connection.reset();
    reply.set_proto(Proto::Resp2);
    reply.simple("RESET");
}

/// SELECT index.
fn select(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    match selected(args) {
        Ok(keyspace) => {
            caller.connection.keyspace = keyspace;
            reply.ok();
        }
        Err(text) => reply.error(text),
    }
}

/// The keyspace that SELECT names. `Err` is the error to reply with.
pub fn selected(args: &Args<'_>) -> Result<Keyspace, &'static str> {
    let index = integer(args.at(1)).ok_or("ERR value is not an integer or out of range")?;
    if i32::try_from(index).is_err() {
        return Err("ERR value is out of range, value must between -2147483648 and 2147483647");
    }
    let known = u8::try_from(index).ok().filter(|index| *index < KEYSPACES);
    known.map(Keyspace).ok_or("ERR DB index is out of range")
}

/// AUTH [username] password.
fn auth(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    let Caller { connection, facts, .. } = caller;
    let (user, password) = match args.len() {
        2 if facts.users.open(facts.password) => {
            reply.error(
                "ERR AUTH <password> called without any password configured for the default user. \
                 Are you sure your configuration is correct?",
            );
            return Effect::None;
        }
        2 => (DEFAULT, args.at(1)),
        3 => (args.at(1), args.at(2)),
        _ => {
            reply.error("ERR syntax error");
            return Effect::None;
        }
    };
    match admit(user, password, facts) {
        Verdict::Right(account) => enter(connection, account, password),
        verdict => return turn_away(verdict, user, reply),
    }
    reply.ok();
    Effect::None
}

/// The connection belongs to this user from now on.
fn enter(connection: &mut Connection, account: &Arc<Account>, password: &[u8]) {
    connection.password = connection.within.then(|| Given::Password(password.to_vec()));
    connection.authenticated = true;
    // The rights of `default` may change, so each command looks them up.
    connection.account = (account.name != DEFAULT).then(|| account.clone());
}

fn turn_away(verdict: Verdict<'_>, user: &[u8], reply: &mut Reply<'_>) -> Effect {
    if let Verdict::Unknown(login) = verdict {
        return Effect::CheckLogin(login);
    }
    reply.error(WRONG_LOGIN);
    Effect::LoginFailed(user.to_vec())
}

/// HELLO [version [AUTH username password] [SETNAME name]].
fn hello(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    let Caller { connection, facts, .. } = caller;
    let Some(greeting) = Greeting::parse(args, connection.proto, reply) else {
        return Effect::None;
    };
    let Greeting { proto, login, name } = greeting;
    if let Some((user, password)) = login {
        match admit(user, password, facts) {
            Verdict::Right(account) => enter(connection, account, password),
            verdict => return turn_away(verdict, user, reply),
        }
    }
    if !connection.admitted(facts.users, facts.password) {
        reply.error(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the \
             HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and \
             select the RESP protocol version at the same time",
        );
        return Effect::None;
    }
    if let Some(name) = name {
        connection.name = name.to_vec();
    }
    connection.proto = proto;
    reply.set_proto(proto);
    describe(caller, reply);
    Effect::None
}

/// The arguments of HELLO.
struct Greeting<'a> {
    proto: Proto,
    login: Option<(&'a [u8], &'a [u8])>,
    name: Option<&'a [u8]>,
}

impl<'a> Greeting<'a> {
    /// Reads the arguments. Replies with an error and returns `None` if they are wrong.
    fn parse(args: &Args<'a>, proto: Proto, reply: &mut Reply<'_>) -> Option<Self> {
        let mut greeting = Self { proto, login: None, name: None };
        if let Some(version) = args.get(1) {
            let understood = match integer(version) {
                Some(2) => Ok(Proto::Resp2),
                Some(3) => Ok(Proto::Resp3),
                Some(_) => Err("NOPROTO unsupported protocol version"),
                None => Err("ERR Protocol version is not an integer or out of range"),
            };
            greeting.proto = understood.map_err(|text| reply.error(text)).ok()?;
        }
        let mut at = 2;
        while let Some(option) = args.get(at) {
            if option.eq_ignore_ascii_case(b"auth") && at + 2 < args.len() {
                greeting.login = Some((args.at(at + 1), args.at(at + 2)));
                at += 3;
            } else if option.eq_ignore_ascii_case(b"setname") && at + 1 < args.len() {
                greeting.name = Some(args.at(at + 1));
                at += 2;
            } else {
                reply.error_bytes(&[b"ERR Syntax error in HELLO option '", option, b"'"]);
                return None;
            }
        }
        if greeting.name.is_some_and(|name| !readable(name)) {
            reply.error(UNREADABLE);
            return None;
        }
        Some(greeting)
    }
}

fn describe(caller: &Caller<'_, '_>, reply: &mut Reply<'_>) {
    let connection = &*caller.connection;
    reply.map(7);
    for (key, value) in [("server", "redis"), ("version", VERSION)] {
        reply.bulk(key.as_bytes());
        reply.bulk(value.as_bytes());
    }
    reply.bulk(b"proto");
    reply.integer(if connection.proto == Proto::Resp3 { 3 } else { 2 });
    reply.bulk(b"id");
    reply.count(connection.id);
    for (key, value) in [("mode", caller.mode()), ("role", caller.facts.role.name())] {
        reply.bulk(key.as_bytes());
        reply.bulk(value.as_bytes());
    }
    reply.bulk(b"modules");
    reply.array(0);
}

/// CLIENT SETNAME name.
pub(super) fn set_name(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let name = args.at(2);
    if !readable(name) {
        return reply.error(UNREADABLE);
    }
    caller.connection.name = name.to_vec();
    reply.ok();
}

/// CLIENT SETINFO LIB-NAME|LIB-VER value.
pub(super) fn set_info(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let what = args.at(2);
    let value = args.at(3);
    let connection = &mut *caller.connection;
    let (field, shown) = if what.eq_ignore_ascii_case(b"lib-name") {
        (&mut connection.library_name, "lib-name")
    } else if what.eq_ignore_ascii_case(b"lib-ver") {
        (&mut connection.library_version, "lib-ver")
    } else {
        return reply.error_bytes(&[b"ERR Unrecognized option '", what, b"'"]);
    };
    if !readable(value) {
        return reply.error_format(format_args!(
            "ERR {shown} cannot contain spaces, newlines or special characters."
        ));
    }
    *field = value.to_vec();
    connection.reads_notices = reads_notices(&connection.library_name, &connection.library_version);
    reply.ok();
}

/// Whether CLIENT LIST can show every byte.
fn readable(name: &[u8]) -> bool {
    name.iter().all(u8::is_ascii_graphic)
}

/// A login whose password must be hashed.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    /// The password of the client.
    pub password: Vec<u8>,
    /// The slow hashes of the right passwords. An empty list: there is no such user, or it may not
    /// log in.
    pub hashes: Vec<String>,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("hashes", &self.hashes.len()).finish_non_exhaustive()
    }
}

/// The state of a login.
enum Verdict<'a> {
    Right(&'a Arc<Account>),
    Wrong,
    Unknown(Login),
}

fn admit<'a>(user: &[u8], password: &[u8], facts: &Facts<'a>) -> Verdict<'a> {
    if password.len() > MAX_PASSWORD {
        return Verdict::Wrong;
    }
    let account = facts.users.find(user).filter(|account| account.user.enabled());
    let of_settings = || facts.password.is_none_or(|secret| is_password(password, secret));
    let right = match account.map(|account| account.user.passwords()) {
        Some(Passwords::NotNeeded) => true,
        Some(Passwords::OfSettings) if of_settings() => true,
        hashed => {
            let hashes = match hashed {
                Some(Passwords::Hashes(hashes)) => hashes.as_slice(),
                _ => &[],
            };
            let Some(found) = facts.login else {
                let password = password.to_vec();
                let hashes = hashes.to_vec();
                return Verdict::Unknown(Login { password, hashes });
            };
            // The hash may have been removed meanwhile.
            found.is_some_and(|found| hashes.iter().any(|hash| hash == found))
        }
    };
    account.filter(|_| right).map_or(Verdict::Wrong, Verdict::Right)
}

/// Whether a client has given the password of the settings. Either may come from a file with CRLF,
/// and have kept its CR.
pub fn is_password(given: &[u8], of_settings: &[u8]) -> bool {
    same(without_return(given), without_return(of_settings))
}

fn without_return(password: &[u8]) -> &[u8] {
    password.strip_suffix(b"\r").filter(|rest| !rest.is_empty()).unwrap_or(password)
}

/// Compares a password with the secret. The time depends on the length of the password alone.
fn same(given: &[u8], secret: &[u8]) -> bool {
    let mut difference = u8::from(given.len() != secret.len());
    for (at, byte) in given.iter().enumerate() {
        let wanted = secret.get(at % secret.len().max(1)).copied().unwrap_or_default();
        difference = core::hint::black_box(difference | (byte ^ wanted));
    }
    difference == 0
}

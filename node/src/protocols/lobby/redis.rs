//! Redis clients in the lobby.
//!
//! Libraries greet a server before they send INFO, so the lobby answers their greetings. The
//! engine repeats those later, and has the last word: see [`Prelude`]. The users are on the disk,
//! so the lobby knows only the password of the settings. Any other login waits like a command.

use std::fmt::Write as _;

use driftless_core::command::connection::{VERSION, is_password, selected};
use driftless_core::command::spec::flag::{ADMIN, BLOCKING, READONLY};
use driftless_core::command::{Counting, Scope, resolve};
use driftless_core::resp::{Args, ArgsBuffer, Parsed, Proto, Reply, STRANGER_BULK, parse};

use super::{Cause, Conversation, Dialect, Guest, ListenerKind, Lobby, Replied, Urgency};
use crate::net::Prelude;
use crate::status::Reading;

/// The most greetings that an engine repeats. Further ones wait like commands.
const MAX_GREETINGS: usize = 16;

/// Serves a guest until an engine takes it.
pub(super) async fn serve_guest(lobby: &Lobby, kind: ListenerKind, guest: Guest) {
    let is_closed = lobby.runtime_settings.host.get().is_some_and(|host| host.has_password());
    let is_admitted = lobby.settings.own.password.is_none() && !is_closed;
    let mut client =
        Client { lobby, kind, proto: Proto::Resp2, is_admitted, prelude: Prelude::default() };
    let Some((inside, connection)) = guest.converse(&mut client).await else { return };
    let engines =
        if kind == ListenerKind::Cluster { &inside.in_cluster_mode } else { &inside.standalone };
    engines.take_with(connection, client.prelude);
}

struct Client<'a> {
    lobby: &'a Lobby,
    kind: ListenerKind,
    proto: Proto,
    /// Whether it has given the password, or needs none.
    is_admitted: bool,
    prelude: Prelude,
}

/// What the lobby does with a command.
#[derive(Clone, Copy, Debug)]
enum Action {
    /// It needs an engine.
    Wait,
    /// The same for `driftless health` and `status`, which want the reason at once.
    Refuse,
    DemandLogin,
    /// The same for `driftless health`, which then needs the HTTP port.
    ReferToProbes(u16),
    Pong,
    Login,
    Hello(Proto),
    Select,
    /// It gives the client a name.
    Label,
    Info,
    Quit,
}

impl Dialect for Client<'_> {
    fn urgency(&self, bytes: &[u8]) -> Option<Urgency> {
        let mut buffer = ArgsBuffer::default();
        Some(match parse(bytes, &mut buffer, usize::MAX) {
            Ok(Parsed::Incomplete { .. }) => return None,
            Ok(Parsed::Command { used }) => match self.action(&buffer.args(bytes), used) {
                Action::Wait => Urgency::Patient,
                _ => Urgency::AtOnce,
            },
            Err(_) => Urgency::AtOnce,
        })
    }

    fn is_harmless(&self, mut bytes: &[u8]) -> bool {
        let mut buffer = ArgsBuffer::default();
        while let Ok(Parsed::Command { used }) = parse(bytes, &mut buffer, usize::MAX) {
            let (_, args) = without_prefix(&buffer.args(bytes));
            let is_harmless = args.is_empty()
                || resolve(&args).is_ok_and(|spec| {
                    let is_own = spec.scope == Scope::Connection && !spec.has(ADMIN);
                    is_own || (spec.has(READONLY) && !spec.has(BLOCKING))
                });
            if !is_harmless {
                return false;
            }
            bytes = &bytes[used..];
        }
        bytes.is_empty()
    }
}

impl Conversation for Client<'_> {
    fn reply(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Replied {
        let mut buffer = ArgsBuffer::default();
        let reply = &mut Reply::new(out, self.proto);
        let used = match parse(bytes, &mut buffer, usize::MAX) {
            Ok(Parsed::Command { used }) => used,
            Ok(Parsed::Incomplete { .. }) => return Replied::Incomplete,
            Err(error) => {
                reply.error(&error.to_string());
                return Replied::Last;
            }
        };
        let args = buffer.args(bytes);
        if args.is_empty() {
            return Replied::Accepted(used);
        }
        let action = self.action(&args, used);
        match action {
            Action::Wait | Action::Refuse => {
                reply.error(&self.lobby.refusal());
                return Replied::Refused(used);
            }
            Action::DemandLogin => reply.error("NOAUTH Authentication required."),
            Action::ReferToProbes(port) => reply.error_format(format_args!(
                "NOAUTH Authentication required. See the probes at HTTP port {port}"
            )),
            Action::Pong => reply.simple("PONG"),
            Action::Login | Action::Select | Action::Label | Action::Quit => reply.ok(),
            Action::Hello(proto) => self.hello(proto, reply),
            Action::Info => reply.verbatim(&self.info(&without_prefix(&args).1)),
        }
        match action {
            Action::Login | Action::Hello(_) | Action::Select => {
                self.is_admitted = true;
                self.prelude.add(&bytes[..used], true);
            }
            Action::Label => self.prelude.add(&bytes[..used], false),
            Action::Quit => return Replied::Last,
            Action::Wait
            | Action::Refuse
            | Action::DemandLogin
            | Action::Info
            | Action::ReferToProbes(_)
            | Action::Pong => (),
        }
        Replied::Accepted(used)
    }

    fn refuse(&self, _: &[u8], out: &mut Vec<u8>) {
        Reply::new(out, self.proto).error(&self.lobby.refusal());
    }
}

impl Client<'_> {
    /// Decides about a command of `length` bytes.
    fn action(&self, args: &Args<'_>, length: usize) -> Action {
        let (is_probe, args) = without_prefix(args);
        if args.is_empty() {
            return Action::Refuse;
        }
        let may_greet = self.prelude.len() < MAX_GREETINGS && length <= STRANGER_BULK;
        let host = self.lobby.runtime_settings.host.get();
        let is_restricted = host.is_some_and(|host| host.restricts_default());
        let action = match resolve(&args).map_or("", |spec| spec.name) {
            "quit" => Some(Action::Quit),
            // Only the engine knows what that user may see.
            "hello" | "info" if is_restricted && self.is_admitted => None,
            "auth" => self.login(&args).filter(|_| may_greet),
            "hello" => self.greeting(&args).filter(|_| may_greet),
            "info" | "select" | "client|setinfo" | "client|setname" if !self.is_admitted => {
                Some(Action::DemandLogin)
            }
            "info" => Some(Action::Info),
            "ping" if args.len() == 1 && self.lobby.awaits_peers() => Some(self.ping(is_probe)),
            "select" if may_greet && selected(&args).is_ok() => Some(Action::Select),
            "client|setinfo" | "client|setname" if may_greet => Some(Action::Label),
            _ => None,
        };
        action.unwrap_or(if is_probe { Action::Refuse } else { Action::Wait })
    }

    /// `PING` before a first founding. A script may start the next founder only after its reply.
    fn ping(&self, is_probe: bool) -> Action {
        match self.lobby.settings.http_port() {
            _ if self.is_admitted => Action::Pong,
            port @ 1.. if is_probe => Action::ReferToProbes(port),
            _ => Action::DemandLogin,
        }
    }

    /// `AUTH [user] password`.
    fn login(&self, args: &Args<'_>) -> Option<Action> {
        let is_right = match args.len() {
            2 => self.knows(b"default", args.at(1)),
            3 => self.knows(args.at(1), args.at(2)),
            _ => false,
        };
        is_right.then_some(Action::Login)
    }

    /// `HELLO [version [AUTH user password] [SETNAME name]]`.
    fn greeting(&self, args: &Args<'_>) -> Option<Action> {
        let proto = match args.get(1) {
            None => self.proto,
            Some(b"2") => Proto::Resp2,
            Some(b"3") => Proto::Resp3,
            Some(_) => return None,
        };
        let mut at = 2;
        let mut is_admitted = self.is_admitted;
        while let Some(option) = args.get(at) {
            if option.eq_ignore_ascii_case(b"auth")
                && self.knows(args.get(at + 1)?, args.get(at + 2)?)
            {
                is_admitted = true;
                at += 3;
            } else if option.eq_ignore_ascii_case(b"setname") && at + 1 < args.len() {
                at += 2;
            } else {
                return None;
            }
        }
        Some(if is_admitted { Action::Hello(proto) } else { Action::DemandLogin })
    }

    /// Whether that is the login of the settings.
    fn knows(&self, user: &[u8], password: &[u8]) -> bool {
        let Some(own) = &self.lobby.settings.own.password else { return false };
        user == b"default" && is_password(password, own.as_bytes())
    }

    fn hello(&mut self, proto: Proto, reply: &mut Reply<'_>) {
        self.proto = proto;
        reply.set_proto(proto);
        reply.map(7);
        for word in ["server", "redis", "version", VERSION, "proto"] {
            reply.bulk(word.as_bytes());
        }
        reply.integer(if proto == Proto::Resp3 { 3 } else { 2 });
        reply.bulk(b"id");
        reply.integer(0);
        for word in ["mode", self.mode(), "role", "replica", "modules"] {
            reply.bulk(word.as_bytes());
        }
        reply.array(0);
    }

    fn mode(&self) -> &'static str {
        match self.kind {
            ListenerKind::Cluster => "cluster",
            ListenerKind::Sentinel => "sentinel",
            _ => "standalone",
        }
    }

    /// The few sections of INFO that need no engine.
    fn info(&self, args: &Args<'_>) -> String {
        let settings = &self.lobby.settings;
        let server = vec![
            ("redis_version", VERSION.to_owned()),
            ("driftless_version", driftless_core::VERSION.to_owned()),
            ("redis_mode", self.mode().to_owned()),
            ("tcp_port", settings.clients_at.port().to_string()),
            ("http_port", settings.http_port().to_string()),
            ("node_id", settings.node.0.to_string()),
            ("driftless_unavailable", self.lobby.reason()),
        ];
        let replication = vec![
            ("role", "slave".to_owned()),
            ("master_link_status", "down".to_owned()),
            ("connected_slaves", "0".to_owned()),
        ];
        let cluster =
            vec![("cluster_enabled", u8::from(self.kind == ListenerKind::Cluster).to_string())];
        let is_asked = |word: &str| args.iter().any(|it| it.eq_ignore_ascii_case(word.as_bytes()));
        let shows_all =
            args.len() == 1 || ["default", "all", "everything"].into_iter().any(is_asked);
        let mut text = String::new();
        for (title, fields) in [
            ("Server", server),
            ("Persistence", self.persistence()),
            ("Replication", replication),
            ("Cluster", cluster),
        ] {
            if shows_all || is_asked(title) {
                let gap = if text.is_empty() { "" } else { "\r\n" };
                let _ = write!(text, "{gap}# {title}\r\n");
                for (name, value) in fields {
                    let _ = write!(text, "{name}:{value}\r\n");
                }
            }
        }
        text
    }

    fn persistence(&self) -> Vec<(&'static str, String)> {
        let Cause::Loading(status) = &self.lobby.cause else {
            return vec![("loading", "0".to_owned())];
        };
        let reading = status.loading.reading();
        let number = |of: fn(&Reading) -> u64| reading.as_ref().map_or(0, of).to_string();
        let left = reading.and_then(|it| it.time_left()).unwrap_or_default();
        vec![
            ("loading", "1".to_owned()),
            ("loading_total_bytes", number(|it| it.all_bytes)),
            ("loading_loaded_bytes", number(|it| it.read_bytes)),
            ("loading_loaded_perc", number(Reading::percent)),
            // Some libraries wait this long before they ask again.
            ("loading_eta_seconds", left.as_secs().max(1).to_string()),
        ]
    }
}

/// Whether a command has the prefix of the node's own tools, and the command behind that.
fn without_prefix<'a>(args: &Args<'a>) -> (bool, Args<'a>) {
    let command = args.get(0).and_then(Counting::of_prefix).and_then(|_| args.part(1, args.len()));
    (command.is_some(), command.unwrap_or(*args))
}

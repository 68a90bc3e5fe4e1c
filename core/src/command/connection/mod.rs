//! The commands that a session answers, without any partition: about the connection, and about the
//! node.

pub(super) mod about;
mod absent;
pub(super) mod acl;
pub(super) mod backup;
pub(super) mod client;
pub(super) mod cluster;
pub(super) mod config;
mod described;
mod eventual;
mod facts;
mod figures;
pub(super) mod hello;
pub(super) mod info;
pub(super) mod introspect;
pub(super) mod multi;
mod role;
pub(super) mod sentinel;
pub(super) mod server;
mod shown;
pub(super) mod slowlog;
pub(super) mod spikes;
pub(crate) mod sync;
#[cfg(test)]
mod tests;
pub(super) mod tracking;
mod withheld;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

pub(crate) use acl::Denial;
pub use acl::Refusals;
pub(crate) use acl::put_denied;
pub use backup::{BackupCommand, Saves};
pub(crate) use client::NO_SUCH_CLIENT;
pub use client::{KillFilter, ListFilter, put_list};
pub use cluster::{ClusterFacts, NodeAddress, NodeFacts};
pub use config::{Changes, Settings};
pub use described::Buffered;
pub use eventual::{EventualCounts, EventualFacts, EventualState};
pub use facts::{
    ClientCounts, Facts, KeyspaceFacts, Measured, Process, ReplicaFacts, TrackingCounts,
};
pub(crate) use figures::merge_info;
pub(crate) use hello::WRONG_LOGIN;
pub use hello::{Login, is_password, selected};
pub(crate) use info::shows_keyspace;
pub(crate) use multi::TOO_LONG;
pub use multi::{MAX_BYTES, Other, Transaction};
pub(crate) use role::{Role, merge_roles};
pub use sentinel::SentinelFacts;
pub(crate) use sentinel::is_of_sentinel;
pub(crate) use shown::{monitor_line, monitor_line_of, put_shortened};
pub use slowlog::SlowLog;
pub use spikes::{LatencyEvent, Spikes};
pub use tracking::{TrackingMode, TrackingOptions};
pub(crate) use withheld::Withheld;

use crate::command::access::{self, Account, Users};
use crate::command::channels::{ByChannel, ChannelKind};
use crate::command::run::Run;
use crate::command::scope::Scope;
use crate::command::spec::Spec;
use crate::command::spec::flag::{ADMIN, LOADING, NOSCRIPT, STALE};
use crate::command::table::CommandId;
use crate::ids::{Keyspace, PartitionId};
use crate::outputs::Given;
use crate::resp::{Args, Proto, Reply};
use crate::ring::Ack;
use crate::time::{Instant, Now, Span};

/// The version of Redis that the commands follow.
pub const VERSION: &str = "7.4.2";

/// CLIENT REPLY decides which commands get a reply.
pub(crate) const CLIENT_REPLY: CommandId = CommandId::named("client|reply");

/// The state of a client's connection.
#[derive(Clone, Debug)]
pub struct Connection {
    /// Its number. Later connections have larger ones.
    pub id: u64,
    /// The address of the client, `address:port`; may be empty.
    pub address: String,
    /// The address of the node, `address:port`; may be empty.
    pub local: String,
    /// The version of the protocol that it speaks.
    pub proto: Proto,
    /// The keyspace it has selected.
    pub keyspace: Keyspace,
    /// The name it gave itself.
    pub name: Vec<u8>,
    /// The name of its library.
    pub library_name: Vec<u8>,
    /// The version of its library.
    pub library_version: Vec<u8>,
    /// Whether it has logged in. Without passwords this means nothing.
    pub authenticated: bool,
    /// Its user after a login. `None` stands for `default`.
    pub account: Option<Arc<Account>>,
    /// Whether it asked not to be closed for lack of memory.
    pub no_evict: bool,
    /// Whether it asked to leave the idle time of keys alone.
    pub no_touch: bool,
    /// Whether it asked for reads from replicas (READONLY).
    pub read_only: bool,
    /// Whether it has asked for notices of planned changes.
    pub notices: bool,
    /// The partition of the last `SMIGRATED` that only this connection got, and when.
    pub notified: Option<(PartitionId, Instant)>,
    /// The acknowledgement level of its writes; `None`: that of the keyspace.
    pub ack: Option<Ack>,
    /// Whether it waits for an element (BLPOP), or for replicas (WAIT).
    pub blocked: bool,
    /// Until when CLIENT PAUSE holds back its next command.
    pub paused_until: Instant,
    /// The buffers of its driver.
    pub buffered: Buffered,
    /// Whether it sends commands to leaders, and follows `MOVED`.
    pub in_cluster_mode: bool,
    pub(crate) withheld: Withheld,
    /// Whether its library can tell a notice from a reply.
    reads_notices: bool,
    /// Whether the node itself uses it, for clients of other protocols.
    pub within: bool,
    /// Whether the node uses it for its own work. Then it has all permissions.
    pub is_of_node: bool,
    /// The channels and patterns that it listens to, each with the number of the command that
    /// subscribed.
    pub subscriptions: ByChannel<u64>,
    /// When it connected.
    pub created: Instant,
    /// When its last command began.
    pub last_used: Instant,
    /// Its last command.
    pub last_command: &'static str,
    /// Its transaction, from WATCH or MULTI to EXEC.
    pub transaction: Option<Box<Transaction>>,
    /// Whether it has sent MONITOR.
    pub is_monitor: bool,
    /// Its options, while CLIENT TRACKING is on.
    pub tracking: Option<Box<TrackingOptions>>,
    /// The password of its login, if it is [`Self::within`].
    pub(crate) password: Option<Given>,
    pub(crate) rdb: sync::RdbRequest,
    /// Whether it copies keys from another server, and so may write during a migration.
    pub(crate) is_importer: bool,
    replies: Replies,
}

/// The commands that get a reply: the mode of CLIENT REPLY.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Replies {
    On,
    Off,
    SkipNext,
}

/// The work of the session after a command that it answers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Effect {
    /// None: the command is answered.
    None,
    /// Close the connection once the reply has left.
    Close,
    /// There is no reply yet. Check a password, then run the command again.
    CheckLogin(Login),
    /// A login as this user has failed.
    LoginFailed(Vec<u8>),
    /// Answer with random hexadecimal digits.
    GeneratePassword {
        /// The number of digits.
        digits: usize,
    },
    /// The reply holds the refusals of this engine. Add those of the others.
    ShowRefusals,
    /// Clear [`Refusals`].
    ForgetRefusals,
    /// Stop the node. There is no reply if that succeeds.
    Shutdown {
        /// Do not transfer leaderships first.
        now: bool,
    },
    /// Answer with [`put_list`] over all connections.
    List(ListFilter),
    /// Close all connections that the filter matches, then answer with [`KillFilter::put`].
    Kill(KillFilter),
    /// End the waiting of a client, then answer with the number of clients that waited.
    Unblock {
        /// The number of its connection.
        id: u64,
        /// Whether it gets an error instead of the reply after a timeout.
        error: bool,
    },
    /// Pause the commands of all clients.
    Pause {
        /// The length of the pause.
        span: Span,
        /// Whether reads pause as well.
        reads: bool,
    },
    /// End a pause.
    Unpause,
    /// Give the changes to [`Settings::apply`].
    SetConfig(Changes),
    /// Reset the counters of [`Facts`].
    ResetCounters,
    /// Empty the [`SlowLog`].
    ResetSlowLog,
    /// Forget the [`Spikes`] of these events.
    ForgetSpikes(Vec<LatencyEvent>),
    /// Show the client all commands from now on.
    Monitor,
    /// There is no reply yet. Turn tracking on with these options, then answer.
    Track(Box<TrackingOptions>),
    /// There is no reply yet. Take this step of a backup, then answer.
    Backup(BackupCommand),
    /// Ask the driver for a backup.
    Save {
        /// Whether the reply is missing, and follows once the backup has ended.
        waits: bool,
    },
}

impl Connection {
    /// Whether it gets notices of planned changes. They are push messages of RESP3.
    pub(crate) fn wants_notices(&self) -> bool {
        self.notices
            && self.proto == Proto::Resp3
            && (self.reads_notices || !self.withheld.risky_notices)
    }

    /// A client that has just connected.
    pub fn new(id: u64, now: Now) -> Self {
        Self {
            id,
            address: String::new(),
            local: String::new(),
            proto: Proto::Resp2,
            keyspace: Keyspace(0),
            name: Vec::new(),
            library_name: Vec::new(),
            library_version: Vec::new(),
            authenticated: false,
            password: None,
            account: None,
            no_evict: false,
            no_touch: false,
            read_only: false,
            notices: false,
            notified: None,
            ack: None,
            blocked: false,
            paused_until: Instant::default(),
            buffered: Buffered::default(),
            in_cluster_mode: false,
            withheld: Withheld::default(),
            reads_notices: false,
            within: false,
            is_of_node: false,
            subscriptions: ByChannel::default(),
            created: now.mono,
            last_used: now.mono,
            last_command: "NULL",
            transaction: None,
            is_monitor: false,
            tracking: None,
            rdb: sync::RdbRequest::None,
            is_importer: false,
            replies: Replies::On,
        }
    }

    /// Whether the client may run more than the commands of a login.
    #[inline]
    pub(crate) fn admitted(&self, users: &Users, password: Option<&[u8]>) -> bool {
        self.authenticated || users.open(password)
    }

    /// Whether CLIENT PAUSE holds back its next command.
    pub(crate) fn is_paused(&self, now: Instant) -> bool {
        now < self.paused_until
    }

    /// Whether it waits for an element, for replicas or for the end of a pause.
    pub fn is_blocked(&self, now: Instant) -> bool {
        self.blocked || self.is_paused(now)
    }

    /// Its address, as commands show it.
    pub(crate) fn address_or_unknown(&self) -> &str {
        if self.address.is_empty() { "0.0.0.0:0" } else { &self.address }
    }

    /// The connection that gets its invalidations: 0 for its own, and -1 without tracking.
    fn redirection(&self) -> i64 {
        self.tracking.as_ref().map_or(-1, |options| options.redirect.unwrap_or(0).cast_signed())
    }

    /// CLIENT CACHING ends with the next command, or with the transaction of that command.
    pub(crate) fn end_caching(&mut self) {
        if let Some(options) = &mut self.tracking {
            options.is_caching &= self.transaction.as_ref().is_some_and(|it| it.open);
        }
    }

    /// Whether it may get messages at any time, and so is never silent.
    pub(crate) fn is_listening(&self) -> bool {
        self.is_monitor || self.is_subscriber()
    }

    /// The name of its user.
    pub fn user(&self) -> &[u8] {
        self.account.as_ref().map_or(access::DEFAULT, |account| &account.name)
    }

    /// Notes that a command begins. Returns whether the client gets the reply. Call it once a
    /// command, before the command runs.
    #[inline(always)]
    pub fn begin(&mut self, spec: &'static Spec, args: &Args<'_>, now: Now) -> bool {
        self.last_used = now.mono;
        self.last_command = spec.name;
        if self.replies == Replies::On && spec.id != CLIENT_REPLY {
            return true;
        }
        self.begin_quietly(spec, args)
    }

    /// Notes an unknown command. Returns whether the client gets the error.
    pub(crate) fn begin_unknown(&mut self, now: Now) -> bool {
        self.last_used = now.mono;
        self.end_caching();
        let replies = self.replies == Replies::On;
        if self.replies == Replies::SkipNext {
            self.replies = Replies::On;
        }
        replies
    }

    /// Notes a command that may not run. Returns whether the client gets the error.
    pub(crate) fn begin_refused(&mut self, spec: &'static Spec, now: Now) -> bool {
        self.last_command = spec.name;
        self.begin_unknown(now)
    }

    fn begin_quietly(&mut self, spec: &Spec, args: &Args<'_>) -> bool {
        let sets = spec.id == CLIENT_REPLY && !self.queues(spec);
        let mode = if sets { args.get(2) } else { None };
        let asks = |word: &[u8]| mode.is_some_and(|mode| mode.eq_ignore_ascii_case(word));
        let before = self.replies;
        if before == Replies::SkipNext {
            self.replies = Replies::On;
        }
        if asks(b"on") {
            self.replies = Replies::On;
            return true;
        }
        if asks(b"off") {
            self.replies = Replies::Off;
            return false;
        }
        if asks(b"skip") {
            if before != Replies::Off {
                self.replies = Replies::SkipNext;
            }
            return false;
        }
        before == Replies::On || (before == Replies::Off && spec.name == "reset")
    }

    /// The number of its subscriptions of one kind.
    pub(crate) fn subscribed(&self, kind: ChannelKind) -> usize {
        self.subscriptions.of(kind).len()
    }

    /// Whether it has subscribed to anything.
    pub(crate) fn is_subscriber(&self) -> bool {
        ChannelKind::ALL.iter().any(|kind| self.subscribed(*kind) > 0)
    }

    /// Whether a subscriber may not use a command: in RESP2, answers and messages look the same.
    #[inline(always)]
    pub(crate) fn bars_subscriber(&self, spec: &Spec) -> bool {
        self.proto == Proto::Resp2
            && self.is_subscriber()
            && !matches!(spec.scope, Scope::Subscribe(_) | Scope::Unsubscribe(_))
            && !matches!(spec.name, "ping" | "quit" | "reset")
    }

    /// Returns to the first state (RESET).
    fn reset(&mut self) {
        self.proto = Proto::Resp2;
        self.keyspace = Keyspace(0);
        self.name.clear();
        self.authenticated = false;
        self.account = None;
        self.password = None;
        self.no_evict = false;
        self.no_touch = false;
        self.read_only = false;
        self.is_importer = false;
        self.notices = false;
        self.ack = None;
        self.is_monitor = false;
        self.tracking = None;
        self.transaction = None;
        self.replies = Replies::On;
    }
}

/// The client that has sent a command, and the facts that the reply may need.
#[derive(Debug)]
pub struct Caller<'c, 'f> {
    pub(super) spec: &'static Spec,
    pub(super) connection: &'c mut Connection,
    pub(super) facts: &'c Facts<'f>,
    pub(super) now: Now,
}

/// Carries out a command whose scope is [`Connection`](crate::command::Scope::Connection). The
/// number of arguments has been checked. The login and [`Connection::begin`] come first.
pub(crate) fn execute(
    spec: &'static Spec,
    args: &Args<'_>,
    connection: &mut Connection,
    facts: &Facts<'_>,
    now: Now,
    reply: &mut Reply<'_>,
) -> Effect {
    let caller = &mut Caller { spec, connection, facts, now };
    match spec.run {
        Run::Reply(run) => reply.bounded(|reply| run(args, caller, reply)),
        Run::Session(run) => return run(args, caller, reply),
        Run::Container | Run::Engine | Run::Read(_) | Run::Write(_) => {
            reply.error_format(format_args!("ERR '{}' is not a command of its own", spec.name));
        }
    }
    Effect::None
}

/// The flags of most commands for operators.
pub(super) const OPERATOR: u32 = ADMIN | NOSCRIPT | LOADING | STALE;

/// The row of a container. Its subcommands have rows of their own.
pub(super) const fn container(name: &'static str) -> Spec {
    Spec::new(name, -2, Run::Container, 0)
}

/// The row of HELP in a container.
pub(super) const fn help(name: &'static str, group: &'static str, since: &'static str) -> Spec {
    Spec::new(name, 2, Run::Reply(subcommands_help), LOADING | STALE).docs(
        group,
        since,
        "Lists the subcommands.",
        "O(1)",
    )
}

/// HELP, of any container.
fn subcommands_help(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let (container, _) = caller.spec.name.split_once('|').expect("HELP is a subcommand");
    let container = crate::command::lookup(container.as_bytes()).expect("it is in the table");
    let upper = container.name.to_ascii_uppercase();
    reply.array(1 + 2 * container.subcommands().len());
    reply.simple(&alloc::format!(
        "{upper} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"
    ));
    for spec in container.subcommands() {
        let (_, name) = spec.name.split_once('|').expect("a subcommand names its container");
        reply.simple(&name.to_ascii_uppercase());
        reply.simple(&alloc::format!("    {}", spec.docs.summary));
    }
}

/// The error for a subcommand with too many arguments.
fn unknown_or_arity(args: &Args<'_>, reply: &mut Reply<'_>) {
    let container = args.at(0).to_ascii_uppercase();
    reply.error_bytes(&[
        b"ERR unknown subcommand or wrong number of arguments for '",
        args.at(1),
        b"'. Try ",
        &container,
        b" HELP.",
    ]);
}

/// A whole number, as strictly as Redis reads it: no sign but `-`, no leading zeros, no spaces.
fn integer(text: &[u8]) -> Option<i64> {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    let canonical = match digits {
        [] => false,
        [b'0'] => text.len() == 1,
        [first, ..] => *first != b'0' && digits.iter().all(u8::is_ascii_digit),
    };
    if !canonical {
        return None;
    }
    core::str::from_utf8(text).ok()?.parse().ok()
}

//! The state of a connection, as its replies show it: keyspace, protocol, user and transaction.

use std::collections::{BTreeSet, VecDeque};

use driftless_core::command::{Scope, may_join};
use driftless_core::placement::Partitioning;
use driftless_core::resp::{Proto, Value, decode};

use super::aborts::Abort;
use super::fits::Way;
use super::judge::{Floors, array_of};
use super::logins;
use super::request::{Limits, Request, Work};
use super::scripts::TOO_MANY_STEPS;
use super::texts::Texts;
use super::users::{Rights, Users};
use super::{DOUBTS, REFUSALS, Sent, is_error};
use crate::check::model::connection::Connection;
use crate::check::model::database::{Bytes, Expected};
use crate::check::model::permissions::Denial;
use crate::check::observe::Moment;
use crate::coverage::excuse::Excuse;
use crate::coverage::rows::RowCounts;
use crate::generate::body::Ending;
use crate::generate::{Command, KEYSPACES, script};

/// What is left to check of a reply.
#[derive(Debug)]
pub(super) enum Due {
    Nothing,
    /// It is wrong, and this would be right.
    Wrong(Expected),
    /// It denies a command that the user may run.
    Permitted,
    /// This command must have waited in vain, for this many milliseconds.
    Timeout(Request, u64),
    /// These commands must never take effect.
    Refused(Vec<Request>),
    /// A log must explain this reply to these commands.
    Expected(Work, Bytes),
}

/// The commands since MULTI.
#[derive(Debug, Default)]
struct Transaction {
    queued: Vec<Request>,
    has_failed: bool,
    /// [`Session::joins_texts`] for each of the commands that it concerns.
    joins_texts: BTreeSet<Option<bool>>,
}

#[derive(Debug)]
pub(super) struct Session {
    pub(super) proto: Proto,
    pub(super) floors: Floors,
    /// The keys of its open commands that may wait for an element.
    pub(super) waits: VecDeque<Vec<Bytes>>,
    /// When it got its last reply.
    pub(super) replied_at: Moment,
    /// The number of earlier partitionings that its engine has left behind.
    pub(super) outdated: usize,
    pub(super) user: Bytes,
    /// Whether nodes have memory limits. A script may hide the errors that it gets from them.
    pub(super) may_be_full: bool,
    /// Whether it may use keys of several partitions at once, at any node.
    pub(super) must_cross: bool,
    /// Whether some keyspace is eventual, so that FLUSHALL joins no transaction.
    pub(super) has_eventual: bool,
    /// Whether commands on scripts and libraries are part of its transactions, if that is known.
    pub(super) joins_texts: Option<bool>,
    pub(super) connection: Connection,
    pub(super) watched: Vec<Request>,
    /// When it sent the first of these.
    watches_since: Moment,
    /// When it got the reply to the last of them.
    pub(super) watches_all_since: Moment,
    transaction: Option<Transaction>,
}

impl Default for Session {
    fn default() -> Self {
        let floors = Floors::default();
        let connection = Connection::default();
        Self {
            proto: Proto::Resp2,
            floors,
            waits: VecDeque::new(),
            replied_at: Moment(0),
            outdated: 0,
            may_be_full: false,
            must_cross: false,
            has_eventual: false,
            joins_texts: None,
            user: "default".into(),
            connection,
            watched: Vec::new(),
            watches_since: Moment(0),
            watches_all_since: Moment(0),
            transaction: None,
        }
    }
}

impl Session {
    /// Whether it has neither a transaction nor watched keys.
    pub(super) fn is_idle(&self) -> bool {
        self.transaction.is_none() && self.watched.is_empty()
    }

    /// The transaction that a reply aborts, unless a resharding may have done that. It needs each
    /// reply before [`Self::replied`].
    pub(super) fn abort(
        &mut self,
        (at, client): (Moment, u32),
        sent: &Sent,
        reply: &[u8],
        partitionings: &[Partitioning],
    ) -> Option<Abort> {
        if self.watched.is_empty() {
            self.watches_since = sent.at;
        }
        if sent.spec?.name == "watch" {
            // One that fails adds its keys all the same, though the node does not watch them.
            let has_failed = reply.starts_with(b"-")
                || !self.watched.is_empty() && self.watches_all_since == Moment(u64::MAX);
            self.watches_all_since = if has_failed { Moment(u64::MAX) } else { at };
        }
        let is_aborted = sent.spec?.name == "exec" && matches!(reply, b"*-1\r\n" | b"_\r\n");
        (is_aborted && partitionings.len() == 1).then(|| {
            let work = Work { requests: self.watched.clone(), is_transaction: false };
            let complaint =
                format!("client {client} got `nil` for `EXEC`, but no key of `{work}` has changed");
            Abort { watched: work.places(), span: [self.watches_since, at], complaint }
        })
    }

    /// `partitionings` are all that its engine may go by.
    pub(super) fn replied(
        &mut self,
        words: &Command,
        reply: &[u8],
        (partitionings, users): (&[Partitioning], &Users),
        rows: &mut RowCounts,
    ) -> Due {
        let request = Request::new(self.connection.keyspace, words.clone());
        if let Some(transaction) = &mut self.transaction {
            transaction.has_failed |=
                reply.starts_with(b"-") && request.as_ref().is_none_or(|it| !ends_or_nests(it));
        }
        let Some(mut request) = request else { return self.expect(Expected::Error("ERR"), reply) };
        let is_denied = request.spec.name == "exec" && is_error(&reason_of(reply), &["NOPERM"]);
        if let Some(ended) =
            self.transaction.take_if(|it| is_denied && logins::deny(&it.queued, users))
        {
            self.watched.clear();
            return Due::Refused(ended.queued);
        }
        if let Some(due) = self.authorize(&mut request, users, reply) {
            return due;
        }
        if request.spec.name == "watch" && self.transaction.is_none() {
            // A WATCH that fails may still end its transaction, if a resharding meets it.
            self.watched.push(request.clone());
        }
        let is_queued = self.transaction.is_some() && !ends_or_nests(&request);
        match request.spec.name {
            "exec" if self.transaction.is_some() => {
                self.executed(reply, (partitionings, users), rows)
            }
            // A script may find that out in the log.
            _ if request.spec.runs_script() && is_error(reply, &["OOM"]) => {
                excused(Excuse::ScriptNearLimit)
            }
            _ if is_error(reply, &REFUSALS)
                || self.is_misplaced(&request, reply, partitionings) =>
            {
                Due::Refused(vec![request])
            }
            _ if is_error(reply, &DOUBTS) => excused(Excuse::OutcomeUnknown),
            _ if is_queued => {
                let may_be_queued = may_join(request.spec) || request.spec.name == "echo";
                let transaction = self.transaction.get_or_insert_default();
                transaction
                    .joins_texts
                    .extend(request.spec.uses_texts().then_some(self.joins_texts));
                transaction.queued.push(request);
                self.expect(
                    if may_be_queued { Expected::Status("QUEUED") } else { Expected::Any },
                    reply,
                )
            }
            "multi" | "watch" if self.transaction.is_some() => {
                self.expect(Expected::Error("ERR"), reply)
            }
            "exec" if is_error(reply, &["EXECABORT"]) => Due::Nothing,
            "exec" | "discard" if self.transaction.is_none() => {
                self.expect(Expected::Error("ERR"), reply)
            }
            name @ ("multi" | "watch" | "unwatch" | "discard") => {
                match name {
                    "multi" => self.transaction = Some(Transaction::default()),
                    "watch" => {}
                    _ => {
                        self.transaction = None;
                        self.watched = Vec::new();
                    }
                }
                self.expect(Expected::OK, reply)
            }
            "reset" if reply == b"+RESET\r\n" => {
                self.user = "default".into();
                self.watched.clear();
                self.outside_of_transaction(request, reply);
                Due::Refused(self.transaction.take().map_or_default(|it| it.queued))
            }
            "acl|dryrun" => self.expect(users.dry_run(&words[2], &words[3..]), reply),
            _ => self.outside_of_transaction(request, reply),
        }
    }

    /// Gives a command its user. Returns the verdict, if the permissions decide it.
    fn authorize(&mut self, request: &mut Request, users: &Users, reply: &[u8]) -> Option<Due> {
        let error = reason_of(reply);
        let is_denied = is_error(&error, &["NOPERM"]);
        let right = match users.rights(&self.user) {
            Rights::Changed if Excuse::UserChanged.count_if(is_denied) => Some("NOPERM"),
            Rights::Changed if request.spec.runs_script() && self.transaction.is_none() => {
                return Some(excused(Excuse::UserChanged));
            }
            Rights::All | Rights::Changed => None,
            Rights::Of(user) => {
                request.user = Some(user);
                request.denial().map(Denial::error)
            }
        };
        let right = match (right, request.spec.name) {
            (None, _) => return is_denied.then_some(Due::Permitted),
            (_, "client|maint_notifications") => "ERR unknown subcommand",
            (Some(right), _) => right,
        };
        // A node that may lack a change of the users does not look at the rights.
        let is_behind = "CLUSTERDOWN This node hears too few replicas";
        if !is_error(&error, &[right, "LOADING", "NORETRY", is_behind]) {
            return Some(Due::Wrong(Expected::Error(right)));
        }
        if let Some(ended) = self.transaction.take_if(|_| request.spec.name == "exec") {
            self.watched.clear();
            return Some(Due::Refused(ended.queued));
        }
        if let Some(transaction) = &mut self.transaction {
            transaction.has_failed = true;
        }
        Some(Due::Refused(vec![request.clone()]))
    }

    fn outside_of_transaction(&mut self, mut request: Request, reply: &[u8]) -> Due {
        let Request { spec, keyspace, .. } = request;
        if let Some(user) = logins::user_of(&request).filter(|_| !reply.starts_with(b"-")) {
            self.user = user.into();
        }
        if !may_join(spec) && !Texts::concern(&request) || spec.name == "config|setshared" {
            let right = match spec.name {
                "acl|whoami" => Expected::bulk(&self.user),
                name => self.connection.run(name, request.args()),
            };
            self.proto = if self.connection.speaks_resp3 { Proto::Resp3 } else { Proto::Resp2 };
            return self.expect(right, reply);
        }
        if let (Some(millis), Ok(Some((Value::Null, _)))) = (request.timeout(), decode(reply)) {
            return Due::Timeout(request, millis);
        }
        if !KEYSPACES.contains(&keyspace) {
            return Due::Nothing;
        }
        if is_too_large(&request, reply) {
            return Due::Refused(vec![request]);
        }
        if spec.runs_script() {
            // The log does not show the limits of a script that ran as a read, but an error may.
            let text = String::from_utf8_lossy(reply);
            let steps = text.split_once(TOO_MANY_STEPS).and_then(|it| it.1.split(' ').next());
            let steps = steps.and_then(|it| it.parse().ok()).unwrap_or(u64::MAX);
            let aborts_astray =
                text.contains("; nothing was changed") && !text.contains("ERR the script ");
            request.limits = Some(Limits {
                steps,
                is_full: self.may_be_full,
                aborts_astray,
                ..Limits::default()
            });
        }
        Due::Expected(Work::of(request), reply.to_vec())
    }

    /// Whether the reply rightly says that the keys lie in several partitions.
    fn is_misplaced(
        &self,
        request: &Request,
        reply: &[u8],
        partitionings: &[Partitioning],
    ) -> bool {
        let is_joined = self.transaction.is_some() || request.spec.name == "watch";
        if is_joined && self.has_eventual && request.spec.name == "flushall" {
            return is_error(reply, &["CROSSSLOT"]);
        }
        let queued =
            self.transaction.iter().flat_map(|it| &it.queued).filter(|it| may_join(it.spec));
        let earlier: Vec<_> = queued.chain(&self.watched).filter(|_| is_joined).collect();
        let is_atomic = is_joined
            || matches!(request.spec.scope, Scope::Read | Scope::Write)
            || request.spec.name == "swapdb";
        let may_cross =
            request.names_its_keys() && !request.keys().is_empty() || request.spec.name != "swapdb";
        reply.starts_with(b"-")
            && !(self.must_cross && may_cross)
            && partitionings.iter().any(|partitioning| {
                let homes = earlier.iter().chain([&request]).flat_map(|it| it.homes(partitioning));
                let homes: BTreeSet<_> = homes.collect();
                let names_none = is_joined
                    && request.homes(partitioning).is_empty()
                    && partitioning.partitions() > 1;
                is_error(reply, &["CROSSSLOT"]) && is_atomic && (homes.len() > 1 || names_none)
                    || is_error(reply, &["ERR BY option", "ERR GET option"])
                        && homes.iter().any(|home| request.strays(*home, partitioning))
            })
    }

    /// Whether the coordinator may give this reply to a transaction, and run nothing of it.
    fn is_refused_across(&self, work: &Work, reply: &[u8]) -> bool {
        let is_unnamed = |it: &Request| may_join(it.spec) && !it.names_its_keys();
        work.requests.iter().any(|request| match script::parse(request.args()) {
            Some((body, _)) if is_error(reply, &[TOO_MANY_STEPS]) => {
                Excuse::ScriptNearLimit.count_if(!matches!(body.ending(), Ending::Never));
                true
            }
            _ if is_too_large(request, reply) => true,
            _ if self.must_cross || !is_error(reply, &["CROSSSLOT"]) => false,
            Some((_, calls)) => {
                calls.iter().filter_map(|it| request.call(it)).any(|it| is_unnamed(&it))
            }
            None => is_unnamed(request),
        })
    }

    fn executed(
        &mut self,
        reply: &[u8],
        (partitionings, users): (&[Partitioning], &Users),
        rows: &mut RowCounts,
    ) -> Due {
        let Transaction { mut queued, has_failed, joins_texts } =
            self.transaction.take().unwrap_or_default();
        logins::follow(&mut queued, reply, users);
        let has_texts = joins_texts.contains(&Some(true));
        let joins = |it: &Request| may_join(it.spec) || has_texts && it.spec.uses_texts();
        let of_keys = queued.iter().filter(|it| joins(it));
        let may_roam = of_keys.clone().any(Request::may_roam)
            && partitionings.iter().any(|it| it.partitions() > 1);
        let is_across = spans(of_keys.chain(&self.watched), partitionings);
        // A resharding changes watched keys, and ends a transaction that cannot span partitions.
        let has_resharded = partitionings.len() > 1;
        let watches = !std::mem::take(&mut self.watched).is_empty();
        let may_cross =
            |it: &Request| !may_join(it.spec) || it.names_its_keys() && !it.keys().is_empty();
        let is_torn =
            has_resharded && (is_across && !self.must_cross || !queued.iter().all(may_cross));
        let is_aborted = is_error(reply, &["EXECABORT"]) && (has_failed || is_torn);
        if is_error(&reason_of(reply), &REFUSALS) {
            return Due::Refused(queued);
        }
        if is_aborted {
            Excuse::TransactionResharded.count_if(!has_failed);
            return Due::Refused(queued);
        }
        let requests: Vec<_> = queued.iter().filter(|it| joins(it)).cloned().collect();
        let is_modelled = requests.iter().any(|it| KEYSPACES.contains(&it.keyspace));
        let mut work = Work { requests, is_transaction: true };
        // No log has the limits of a script that the coordinator runs.
        if (is_across || may_roam) && self.may_be_full {
            let limits = Some(Limits::default());
            work.requests.iter_mut().for_each(|request| request.limits = limits);
        }
        if !has_failed && (is_across || may_roam) && self.is_refused_across(&work, reply) {
            return Due::Refused(queued);
        }
        let mut replies = match decode(reply) {
            _ if has_failed => return Due::Wrong(Expected::Error("EXECABORT")),
            Ok(Some((Value::Array(replies), _))) if replies.len() == queued.len() => replies,
            Ok(Some((Value::Null, _))) if watches && (has_resharded || !is_modelled) => {
                Excuse::TransactionResharded.count_if(is_modelled);
                return Due::Nothing;
            }
            Ok(Some((Value::Null, _))) if watches && is_across => return Due::Refused(queued),
            // Nil does not show whether the login has counted for the scripts in the log.
            Ok(Some((Value::Null, _))) if watches && logins::precede_script(&queued) => {
                return Due::Nothing;
            }
            // No log may have such a transaction, so only its [`Abort`] is judged.
            Ok(Some((Value::Null, _)))
                if watches && (may_roam || work.is_reading_transaction()) =>
            {
                return Due::Nothing;
            }
            _ if !is_modelled => {
                return Due::Wrong(Expected::array(queued.iter().map(|_| Expected::Any)));
            }
            _ => return Due::Expected(work, reply.to_vec()),
        };
        let replies = std::iter::from_fn(|| replies.next_encoded());
        let is_unknown = joins_texts.contains(&None) || joins_texts.len() > 1;
        match self.run_keyless(queued.into_iter().zip(replies), &joins, users, rows) {
            Err(right) => Due::Wrong(right),
            Ok(_) if is_unknown => excused(Excuse::ScriptUnknown),
            Ok(of_keys) if is_modelled => Due::Expected(work, array_of(&of_keys)),
            Ok(_) => Due::Nothing,
        }
    }

    /// Judges the commands of a transaction that use no keys, in their order. Returns the replies
    /// to the others, or else the right reply to the first wrong one.
    fn run_keyless<'a>(
        &mut self,
        replied: impl Iterator<Item = (Request, &'a [u8])>,
        joins: &dyn Fn(&Request) -> bool,
        users: &Users,
        rows: &mut RowCounts,
    ) -> Result<Vec<Bytes>, Expected> {
        let mut of_keys = Vec::new();
        let mut created = None;
        for (mut request, reply) in replied {
            rows.replied(request.spec, reply);
            if joins(&request) {
                if request.denial().is_some() {
                    return Err(Expected::Error("EXECABORT"));
                }
                of_keys.push(reply.to_vec());
                continue;
            }
            // An earlier command may have changed the user.
            match self.authorize(&mut request, users, reply) {
                Some(Due::Wrong(right)) => return Err(right),
                Some(Due::Permitted) => return Err(Expected::Status("no NOPERM by its rules")),
                Some(_) => continue,
                None => {}
            }
            let user = request.args().first();
            match (request.spec.name, reply) {
                ("acl|setuser", b"+OK\r\n") => created = user.cloned(),
                ("acl|deluser", b":0\r\n") if created.as_ref() == user => {
                    return Err(Expected::Integer(1));
                }
                _ => {}
            }
            if let Due::Wrong(right) = self.outside_of_transaction(request, reply) {
                return Err(right);
            }
        }
        Ok(of_keys)
    }

    fn expect(&self, right: Expected, reply: &[u8]) -> Due {
        Excuse::ReplyOfNode.count_if(right.is_open());
        let fits = decode(reply)
            .ok()
            .flatten()
            .is_some_and(|(got, _)| Way::Direct(self.proto).fits(&right, &got));
        if fits { Due::Nothing } else { Due::Wrong(right) }
    }
}

/// Whether the keys of some commands may lie in several partitions.
pub(super) fn spans<'a>(
    requests: impl Iterator<Item = &'a Request>,
    partitionings: &[Partitioning],
) -> bool {
    let requests: Vec<_> = requests.collect();
    let homes = |all| requests.iter().flat_map(|it| it.homes(all)).collect::<BTreeSet<_>>();
    partitionings.iter().any(|all| homes(all).len() > 1)
}

fn excused(reason: Excuse) -> Due {
    reason.count();
    Due::Nothing
}

/// The error that has aborted an EXEC, or else the reply itself.
fn reason_of(reply: &[u8]) -> Bytes {
    let reason = reply.strip_prefix(b"-EXECABORT Transaction discarded because of: ");
    reason.map_or_else(|| reply.to_vec(), |reason| [b"-", reason].concat())
}

/// Whether a command runs at once within a transaction.
fn ends_or_nests(request: &Request) -> bool {
    ["exec", "discard", "multi", "watch", "reset", "quit"].contains(&request.spec.name)
}

/// Whether a coordinator has refused to copy the only key of the grammar that can be too large.
fn is_too_large(request: &Request, reply: &[u8]) -> bool {
    let is_huge = |key: &Vec<u8>| key == b"{a}huge";
    is_error(reply, &["ERR the transaction is too large"]) && request.keys().iter().any(is_huge)
}

//! Answers the queries of engines, as linearizable reads. The leader first confirms its leadership,
//! and applies all entries that it had when the query arrived.

use alloc::vec::Vec;
use core::hint::cold_path;
use core::mem::discriminant;

use crate::bytes::put_bytes;
use crate::command::kept_users;
use crate::config::Reads;
use crate::context::Context;
use crate::entry::{self, Kind};
use crate::ids::{Index, Keyspace, NodeId, Term};
use crate::message::{Finding, Query, Question, UserList};
use crate::replica::base::Base;
use crate::replica::read::changes::index_of;
use crate::replica::read::tracking::list_changes;
use crate::replica::transactions::participant::{self, Asker, Participant};
use crate::replica::{CHANGES_HOLD, Replica};
use crate::time::{Instant, Span};

/// The longest time that a query may wait here. Its sender repeats it anyway.
const MAX_HOLD: Span = Span::millis(1_000);

/// The queries that wait at a leader.
#[derive(Debug, Default)]
pub(in crate::replica) struct Queries {
    waiting: Vec<WaitingQuery>,
}

/// A query that cannot be answered yet.
#[derive(Clone, Copy, Debug)]
struct WaitingQuery {
    from: NodeId,
    query: Query<'static>,
    /// The last entry when the query arrived.
    index: Index,
    /// The round that confirms the leadership; 0 if the lease held.
    round: u64,
    until: Instant,
    /// WAIT and PING need a write set too, since the reply to its transaction may be out already.
    write_set: Option<AwaitedWriteSet>,
    /// It is of WAITAOF, and `index` is no entry yet that all replicas sync.
    lacks_sync: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AwaitedWriteSet {
    Missing,
    /// It is in the batch.
    Taken,
}

impl WaitingQuery {
    /// Whether it asks for changes, and a newer `query` leaves it without use: its feed has left
    /// that place, or is urgent now.
    fn is_behind(&self, from: NodeId, query: &Query<'_>) -> bool {
        let rank = |question: &Question<'_>| match *question {
            Question::Changes { after, is_urgent, .. } => Some((after, is_urgent)),
            _ => None,
        };
        (self.from, self.query.engine, self.query.boot) == (from, query.engine, query.boot)
            && rank(&self.query.question).is_some_and(|own| Some(own) < rank(&query.question))
    }
}

impl Base {
    /// How far the entries of a term are known to be committed. `None` while the one at `index` may
    /// still become so.
    pub(crate) fn kept(&self, term: Term, index: Index) -> Option<Index> {
        let log = &self.raft.log;
        let commit = self.raft.commit();
        // Terms never fall along a log, so no entry of `term` follows one of a later term.
        let is_decided = commit >= index || log.term(commit) > Some(term);
        is_decided.then(|| log.last_of(term).unwrap_or_default().min(commit))
    }
}

impl Queries {
    /// Whether a write of the ack level `all` waits for its voters.
    pub(in crate::replica) fn awaits_all_voters(&self) -> bool {
        self.waiting.iter().any(|waiting| {
            matches!(
                waiting.query.question,
                Question::Replicas { wanted: Question::ALL_VOTERS, .. }
            )
        })
    }

    /// Whether one more query may wait. Each kind counts apart, so that clients in WAIT cannot keep
    /// a starting node from its users. The queries that engines repeat by themselves also count for
    /// each engine apart. Otherwise some engines could keep another one out for ever.
    fn has_headroom_for(&self, from: NodeId, query: &Query<'_>, max: usize) -> bool {
        let is_repeated =
            matches!(query.question, Question::Changes { .. } | Question::Users { .. });
        let is_alike = |other: &&WaitingQuery| {
            let is_same_kind = discriminant(&other.query.question) == discriminant(&query.question);
            let is_same_engine = (other.from, other.query.engine) == (from, query.engine);
            let counts_together = !is_repeated || is_same_engine;
            is_same_kind && counts_together
        };
        self.waiting.len() < max || self.waiting.iter().filter(is_alike).count() < max
    }

    /// Lets the queries of WAITAOF wait for an entry that replicas sync, whatever their settings
    /// are. That sync covers all earlier entries.
    #[inline]
    pub(in crate::replica) fn sync_log(&mut self, base: &mut Base, context: &mut Context<'_>) {
        for waiting in self.waiting.iter_mut().filter(|it| it.lacks_sync && it.write_set.is_none())
        {
            if !base.accepts() || !base.batch.is_empty() {
                return;
            }
            if !base.raft.log.last_entry().is_some_and(entry::needs_sync) {
                base.propose_entry(Kind::Open, |bytes| entry::demand_sync(bytes), context);
            }
            waiting.index = base.raft.log.last();
            waiting.lacks_sync = false;
        }
    }

    /// Answers the queries that are ready, and drops those that have waited too long.
    pub(in crate::replica) fn serve(
        &mut self,
        base: &mut Base,
        participant: &Participant,
        is_within_entry: bool,
        context: &mut Context<'_>,
    ) {
        if self.waiting.is_empty() {
            return;
        }
        cold_path();

        let leads = base.raft.leads() && !base.is_corrupt() && !base.store.is_sealed();
        self.waiting.retain_mut(|waiting| {
            let is_taken =
                |write_set| write_set == AwaitedWriteSet::Taken || participant.locks().is_none();
            if waiting.write_set.is_some_and(is_taken) && !base.is_proposing() {
                waiting.write_set = None;
                waiting.index = base.raft.log.last();
            }
            let is_unsynced = waiting.lacks_sync || base.raft.durable() < waiting.index;
            if is_unsynced && waiting.query.question.needs_sync() {
                // Each repetition would wait for a later entry, so a slow disk could answer none.
                let soon = context.now.mono.plus(context.config.timing.retry_pause());
                waiting.until = waiting.until.max(soon);
                return leads;
            }
            let over = waiting.until <= context.now.mono;
            let confirmed = leads && waiting.round <= base.raft.confirmed_round();
            let replied = confirmed
                && waiting.write_set.is_none()
                && serve_query(base, waiting, over, is_within_entry, context);
            leads && !over && !replied
        });
    }

    /// When the first query has waited long enough.
    pub(in crate::replica) fn deadline(&self) -> Option<Instant> {
        self.waiting.iter().map(|waiting| waiting.until).min()
    }

    /// The write set of a transaction has joined the batch.
    pub(in crate::replica) fn note_unlock(&mut self) {
        for waiting in &mut self.waiting {
            waiting.write_set = waiting.write_set.and(Some(AwaitedWriteSet::Taken));
        }
    }
}

impl Replica {
    /// Takes a query from a node, perhaps this one.
    pub(crate) fn on_query(&mut self, from: NodeId, query: &Query<'_>, context: &mut Context<'_>) {
        let question = query.question;
        if let Question::Transaction(order) = question
            && participant::takes(&order, &self.base)
        {
            let Self { participant, base, holds, submissions, .. } = self;
            let asker = Asker::new(from, query);
            return participant.take(base, holds, submissions, asker, order, context);
        }
        // Within an entry, the users would have a wrong place in the log.
        let is_within = self.is_within_entry();
        if self.replies_as_follower(&question) && !self.base.is_corrupt() && !is_within {
            return list_users(&self.base, from, query, context);
        }
        if let Question::Changes { .. } = question {
            self.queries.waiting.retain(|waiting| !waiting.is_behind(from, query));
        }
        let waits = !matches!(question, Question::Elements { .. } | Question::Received { .. });
        let full = waits
            && !self.queries.has_headroom_for(from, query, context.config.limits.waiting_reads);
        if !self.base.serves() || full {
            let term = self.base.raft.term();
            let leader = self.base.raft.leader();
            let finding = Finding::NotLeader { question, term, leader };
            return context.reply_to_query(from, &query.reply(finding));
        }
        let (question, hold) = match question {
            Question::Elements { .. } => {
                return self.blocked.await_elements(&self.base, from, query, context);
            }
            Question::Received { series, sent } => {
                let finding = self.blocked.received(&self.base, from, query, series, sent);
                return context.reply_to_query(from, &query.reply(finding));
            }
            Question::Replicas { ticket, wanted, hold } => {
                (Question::Replicas { ticket, wanted, hold }, hold.min(MAX_HOLD))
            }
            Question::LastChange { asked } => {
                let max_staleness = context.config.timing.max_staleness;
                self.base.raft.note_readers(from, context.now.mono, max_staleness);
                (Question::LastChange { asked }, MAX_HOLD)
            }
            Question::Kept { term, index } => (Question::Kept { term, index }, MAX_HOLD),
            Question::Users { known } => (Question::Users { known }, MAX_HOLD),
            // Only eventual replicas have dots.
            Question::Holds(_) => return,
            Question::Backup(_) | Question::Transaction(_) => unreachable!("others answer it"),
            Question::Changes { asked, after, wants_authors, is_urgent } => {
                if wants_authors {
                    self.authors.want(from, context.now.mono);
                }
                (Question::Changes { asked, after, wants_authors, is_urgent }, CHANGES_HOLD)
            }
        };
        self.keep_query(from, Query { question, ..*query }, hold, context);
    }

    /// Lets a query wait, for `hold` at most, until the leadership is confirmed and the present log
    /// is applied.
    fn keep_query(
        &mut self,
        from: NodeId,
        query: Query<'static>,
        hold: Span,
        context: &Context<'_>,
    ) {
        let has_lease = context.config.reads == Reads::Lease
            && self.base.raft.lease_holds(context.now.mono, context.config);
        let round = if has_lease { 0 } else { self.reads.round_of_turn(&mut self.base) };
        let index = self.base.raft.log.last();
        let until = context.now.mono.plus(hold);
        let may_be_in_batch = self.base.batch.synced && self.base.store.has_locks();
        let may_lack_write_set = self.participant.locks().is_some() || may_be_in_batch;
        let needs_write_set = matches!(
            query.question,
            Question::Replicas { .. } | Question::Changes { is_urgent: true, .. }
        );
        let write_set = (may_lack_write_set && needs_write_set).then_some(AwaitedWriteSet::Missing);
        let lacks_sync = query.question.needs_sync() && !context.all_sync();
        let waiting = WaitingQuery { from, query, index, round, until, write_set, lacks_sync };
        self.queries.waiting.push(waiting);
    }

    /// Whether this replica may answer a question without leading.
    pub(crate) fn replies_as_follower(&self, question: &Question<'_>) -> bool {
        !question.needs_leader() && !self.sparing.is_behind()
    }
}

/// Writes names and rules as [`UserList::users`] has them.
pub(crate) fn put_users(users: &[(Vec<u8>, Vec<u8>)], bytes: &mut Vec<u8>) {
    for (name, rules) in users {
        put_bytes(bytes, name);
        put_bytes(bytes, rules);
    }
}

/// Answers a query of which leadership is confirmed. Returns whether it was ready.
fn serve_query(
    base: &mut Base,
    waiting: &WaitingQuery,
    over: bool,
    is_within_entry: bool,
    context: &mut Context<'_>,
) -> bool {
    let question = waiting.query.question;
    let applied = base.applied >= waiting.index;
    let finding = match question {
        Question::Replicas { ticket, wanted, .. } => {
            let all = wanted == Question::ALL_VOTERS && base.raft.all_have(waiting.index);
            let reached = if all { wanted } else { replicas_with(base, waiting.index, context) };
            if reached < wanted && !over {
                return false;
            }
            Finding::Replicas { ticket, reached }
        }
        _ if !applied => return false,
        Question::Kept { term, index } => {
            let kept = base.kept(term, index).unwrap_or_default();
            Finding::Kept { term, index, kept }
        }
        // Its place in the log would be wrong.
        Question::Users { .. } | Question::Changes { .. } if is_within_entry => {
            return false;
        }
        Question::Changes { asked, after, is_urgent, .. } => {
            let over = over || is_urgent;
            return list_changes(base, waiting.from, &waiting.query, asked, after, over, context);
        }
        Question::Users { .. } => {
            list_users(base, waiting.from, &waiting.query, context);
            return true;
        }
        Question::LastChange { asked } => {
            let changes = base.store.changes();
            if !changes.kept() {
                return true;
            }
            // A transaction may be acknowledged while its keys are only locked.
            let locked = base.store.locks().map_or_default(|locks| locks.version);
            Finding::LastChange { asked, index: index_of(changes.last().max(locked)) }
        }
        Question::Elements { .. }
        | Question::Received { .. }
        | Question::Holds(_)
        | Question::Backup(_)
        | Question::Transaction(_) => {
            unreachable!("others answer it")
        }
    };
    context.reply_to_query(waiting.from, &waiting.query.reply(finding));
    true
}

/// The number of other voters that run, and have the log up to `index` on disk.
fn replicas_with(base: &Base, index: Index, context: &Context<'_>) -> i64 {
    let Some(leading) = base.raft.leading() else { return 0 };
    let has = |&&(node, matched): &&_| {
        base.raft.config().is_voter(node) && matched >= index && context.counts_for_wait(node)
    };
    leading.matched.iter().filter(has).fold(0, |count, _| count + 1)
}

/// Sends the users that this replica has applied.
fn list_users(base: &Base, to: NodeId, query: &Query<'_>, context: &mut Context<'_>) {
    let question = query.question;
    let digest = base.store.digest_of(Keyspace::USERS);
    let mut bytes = Vec::new();
    let known = question == Question::Users { known: Some(digest) };
    if !known {
        put_users(&kept_users(&base.store), &mut bytes);
    }
    let users = (!known).then_some(bytes.as_slice());
    let term = Some(base.applied_term());
    let list = UserList { as_of: base.applied, term, digest, confirmed: true, users };
    let finding = Finding::Users(list);
    context.reply_to_query(to, &query.reply(finding));
}

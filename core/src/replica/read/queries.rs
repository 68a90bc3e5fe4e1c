//! Answers the queries of engines, as linearizable reads. The leader first confirms its leadership,
//! and applies all entries that it had when the query arrived.

use alloc::vec::Vec;
use core::hint::cold_path;
use core::mem::discriminant;

use crate::bytes::put_bytes;
use crate::command::kept_users;
use crate::config::{Flaw, Reads, planted};
use crate::context::Context;
use crate::ids::{Index, Keyspace, NodeId, Term};
use crate::message::{Finding, Query, Question, UserList};
use crate::replica::base::Base;
use crate::replica::read::changes::index_of;
use crate::replica::transactions::participant;
use crate::replica::{CHANGES_HOLD, Replica};
use crate::ring::Level;
use crate::time::{Instant, Span};

/// The longest time that a query may wait here. Its sender repeats it anyway.
const MOST_HOLD: Span = Span::millis(1_000);

/// A query that cannot be answered yet.
#[derive(Clone, Copy, Debug)]
pub(in crate::replica) struct WaitingQuery {
    from: NodeId,
    query: Query<'static>,
    /// The last entry when the query arrived.
    index: Index,
    /// The round that confirms the leadership; 0 if the lease held.
    round: u64,
    until: Instant,
    /// WAIT must count a piece too, since the reply to its transaction may be out already.
    piece: Option<AwaitedPiece>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AwaitedPiece {
    Missing,
    /// It is in the batch.
    Taken,
}

impl WaitingQuery {
    /// Whether it asks for changes from a place that its feed has left, so no answer would count.
    fn is_behind(&self, (from, query): (NodeId, &Query<'_>), place: Option<u64>) -> bool {
        (self.from, self.query.engine, self.query.life) == (from, query.engine, query.life)
            && matches!(self.query.question, Question::Changes { after, .. } if after < place)
    }

    pub(in crate::replica) fn note_unlock(&mut self) {
        self.piece = self.piece.and(Some(AwaitedPiece::Taken));
    }
}

impl Base {
    /// How far the entries of a term are known to be committed. `None` while the one at `index` may
    /// still become so.
    pub(crate) fn kept(&self, term: Term, index: Index) -> Option<Index> {
        let log = &self.raft.log;
        let commit = self.raft.commit();
        let is_decided = commit >= index || log.term(commit) > Some(term);
        is_decided.then(|| log.last_of(term).unwrap_or_default().min(commit))
    }
}

impl Replica {
    /// Takes a query from a node, perhaps this one.
    pub(crate) fn on_query(&mut self, from: NodeId, query: &Query<'_>, context: &mut Context<'_>) {
        let question = query.question;
        if let Question::Transaction(order) = question
            && self.base.accepts()
        {
            return participant::take(self, (from, query), order, context);
        }
        let within =
            planted!(self.is_within_entry(), context.config.bug, UsersReadWithinEntry => false);
        if self.answers_as_follower(&question) && !self.base.is_corrupt() && !within {
            return self.list_users(from, query, context);
        }
        if let Question::Changes { after, .. } = question
            && !Flaw::OutdatedQuestionStays.active(context.flaw)
        {
            self.queries.retain(|waiting| !waiting.is_behind((from, query), after));
        }
        let waits = !matches!(question, Question::Elements { .. } | Question::Received { .. });
        let full = waits && !self.has_room_for(from, query, context.config.limits.waiting_reads);
        if !self.base.serves() || full {
            let term = self.base.raft.term();
            let leader = self.base.raft.leader();
            let finding = Finding::NotLeader { question, term, leader };
            return context.answer_query(from, &query.reply(finding));
        }
        let (question, hold) = match question {
            Question::Elements { .. } => return self.await_elements(from, query, context),
            Question::Received { series, sent } => {
                let finding = self.received(from, query, series, sent);
                return context.answer_query(from, &query.reply(finding));
            }
            Question::Replicas { ticket, wanted, hold } => {
                (Question::Replicas { ticket, wanted, hold }, hold.min(MOST_HOLD))
            }
            Question::LastChange { asked } => (Question::LastChange { asked }, MOST_HOLD),
            Question::Kept { term, index } => (Question::Kept { term, index }, MOST_HOLD),
            Question::Users { known } => (Question::Users { known }, MOST_HOLD),
            // Only eventual replicas have dots.
            Question::Holds(_) => return,
            Question::Backup(_) | Question::Transaction(_) => unreachable!("others answer it"),
            Question::Changes { asked, after, wants_authors } => {
                if wants_authors {
                    self.authors.want(from, context.now.mono);
                }
                (Question::Changes { asked, after, wants_authors }, CHANGES_HOLD)
            }
        };
        let query = Query { question, ..*query };
        let lease = context.config.reads == Reads::Lease
            && self.base.raft.lease_holds(context.now.mono, context.config, context.flaw);
        let round = if lease { 0 } else { self.round_of_turn() };
        let index = self.base.raft.log.last();
        let until = context.now.mono.plus(hold);
        let may_lack_piece = self.participant.locks().is_some()
            || self.base.batch.synced && self.base.store.has_locks();
        let piece = (may_lack_piece && matches!(question, Question::Replicas { .. }))
            .then_some(AwaitedPiece::Missing);
        self.queries.push(WaitingQuery { from, query, index, round, until, piece });
    }

    /// Whether this replica may answer a question without leading.
    pub(crate) fn answers_as_follower(&self, question: &Question<'_>) -> bool {
        !question.needs_leader() && !self.sparing.is_behind()
    }

    /// Whether a write of the ack level `all` waits for its voters.
    pub(in crate::replica) fn awaits_all_voters(&self) -> bool {
        self.queries.iter().any(|waiting| {
            matches!(
                waiting.query.question,
                Question::Replicas { wanted: Question::ALL_VOTERS, .. }
            )
        })
    }

    /// Whether one more query may wait. Each kind counts apart, so that clients in WAIT cannot keep
    /// a starting node from its users. The queries that engines repeat by themselves also count for
    /// each engine apart. Otherwise some engines could keep another one out for ever.
    fn has_room_for(&self, from: NodeId, query: &Query<'_>, most: usize) -> bool {
        let is_repeated =
            matches!(query.question, Question::Changes { .. } | Question::Users { .. });
        let is_alike = |other: &&WaitingQuery| {
            discriminant(&other.query.question) == discriminant(&query.question)
                && (!is_repeated || (other.from, other.query.engine) == (from, query.engine))
        };
        self.queries.len() < most || self.queries.iter().filter(is_alike).count() < most
    }

    /// Answers the queries that are ready, and drops those that have waited too long.
    pub(in crate::replica) fn serve_queries(&mut self, context: &mut Context<'_>) {
        if self.queries.is_empty() {
            return;
        }
        cold_path();
        let mut queries = core::mem::take(&mut self.queries);
        let leads =
            self.base.raft.leads() && !self.base.is_corrupt() && !self.base.store.is_sealed();
        queries.retain_mut(|waiting| {
            let is_taken =
                |piece| piece == AwaitedPiece::Taken || self.participant.locks().is_none();
            if waiting.piece.is_some_and(is_taken) && !self.base.is_proposing() {
                waiting.piece = None;
                waiting.index = self.base.raft.log.last();
            }
            let over = waiting.until <= context.now.mono;
            let confirmed = leads && waiting.round <= self.base.raft.confirmed_round();
            let answered =
                confirmed && waiting.piece.is_none() && self.serve_query(waiting, over, context);
            leads && !over && !answered
        });
        self.queries = queries;
    }

    /// Answers a query of which leadership is confirmed. Returns whether it was ready.
    fn serve_query(
        &mut self,
        waiting: &WaitingQuery,
        over: bool,
        context: &mut Context<'_>,
    ) -> bool {
        let question = waiting.query.question;
        let applied = self.base.applied >= waiting.index;
        let finding = match question {
            Question::Replicas { ticket, wanted, .. } => {
                let bug = context.config.bug;
                let all = wanted == Question::ALL_VOTERS
                    && planted!(self.base.raft.all_have(waiting.index), bug, AllIsMajority => true);
                let reached = if all { wanted } else { self.replicas_with(waiting.index, context) };
                if reached < wanted && !over {
                    return false;
                }
                Finding::Replicas { ticket, reached }
            }
            _ if !applied => return false,
            Question::Kept { term, index } => {
                let doubts = Flaw::KeptLocalWriteDoubted.active(context.flaw)
                    && term < self.base.raft.term();
                let kept = self.base.kept(term, index).filter(|_| !doubts).unwrap_or_default();
                Finding::Kept { term, index, kept }
            }
            // Its place in the log would be wrong.
            Question::Users { .. } | Question::Changes { .. } if self.is_within_entry() => {
                return false;
            }
            Question::Changes { asked, after, .. } => {
                let sender = (waiting.from, &waiting.query);
                return self.list_changes(sender, (asked, after), over, context);
            }
            Question::Users { .. } => {
                self.list_users(waiting.from, &waiting.query, context);
                return true;
            }
            Question::LastChange { asked } => {
                let changes = self.base.store.changes();
                if !changes.kept() {
                    return true;
                }
                // A transaction may be acknowledged while its keys are only locked.
                let locked = self.base.store.locks().map(|locks| locks.version).unwrap_or_default();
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
        context.answer_query(waiting.from, &waiting.query.reply(finding));
        true
    }

    /// The number of other voters that have the log up to `index` on disk.
    fn replicas_with(&self, index: Index, context: &Context<'_>) -> i64 {
        let Some(leading) = self.base.raft.leading() else { return 0 };
        let has = |&&(node, matched): &&_| {
            let has = matched >= index;
            let bug = context.config.bug;
            self.base.raft.config().is_voter(node)
                && planted!(has, bug, WaitCountsConnected => has || context.peers.connected(node))
        };
        leading.matched.iter().filter(has).fold(0, |count, _| count + 1)
    }

    /// Sends the users that this replica has applied.
    fn list_users(&self, to: NodeId, query: &Query<'_>, context: &mut Context<'_>) {
        let question = query.question;
        let digest = self.base.store.digest_of(Keyspace::USERS);
        let mut bytes = Vec::new();
        let known = question == Question::Users { known: Some(digest) };
        if !known {
            put_users(&kept_users(&self.base.store), &mut bytes);
        }
        let users = (!known).then_some(bytes.as_slice());
        let reads_term = to == context.config.node || context.ring.level() >= Level::RELEASE_0_3;
        let term = reads_term.then(|| self.base.applied_term());
        let list = UserList { as_of: self.base.applied, term, digest, confirmed: true, users };
        let finding = Finding::Users(list);
        context.answer_query(to, &query.reply(finding));
    }

    /// When the first query has waited long enough.
    pub(in crate::replica) fn queries_until(&self) -> Option<Instant> {
        self.queries.iter().map(|waiting| waiting.until).min()
    }
}

/// Writes names and rules as [`UserList::users`] has them.
pub(crate) fn put_users(users: &[(Vec<u8>, Vec<u8>)], bytes: &mut Vec<u8>) {
    for (name, rules) in users {
        put_bytes(bytes, name);
        put_bytes(bytes, rules);
    }
}

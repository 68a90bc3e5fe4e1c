//! A leader: appends entries, sends them to its followers, and takes their replies (Raft, section
//! 5.3). The rule by which it commits them is in [`commit`](super::commit).

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::config::EngineConfig;
use crate::event::{Event, StepDown};
use crate::ids::{Index, NodeId, Term};
use crate::message::{self, AppendEntries, AppendRefused, AppendReply, Message};
use crate::peers::Peers;
use crate::raft::notice::Notices;
use crate::raft::progress::{Disk, Progress, State};
use crate::raft::transfer::Transfer;
use crate::raft::{Context, Journal, Raft, Role};
use crate::time::{Instant, Span, Stamp};

/// The state of a leader.
#[derive(Debug)]
pub(crate) struct Leading {
    pub(crate) progress: Vec<Progress>,
    /// The `matchIndex` of each follower as far as it counts, for readers outside of this module.
    pub(crate) matched: Vec<(NodeId, Index)>,
    /// The first entry of this term has not been proposed yet.
    pub(crate) opening: bool,
    pub(crate) elected_at: Instant,
    /// The last entry of earlier terms. An earlier leader may have committed entries up to it.
    pub(crate) inherited: Index,
    /// The own entries that are not committed yet, and when they were made.
    pub(super) created: VecDeque<(Index, Instant)>,
    /// When the newest committed own entry was made: the lease begins there.
    pub(super) lease_from: Option<Instant>,
    /// See [`Raft::take_commit_time`].
    pub(super) commit_time: Option<Span>,
    /// The leases of earlier leaders are over by then: this leader commits nothing before.
    pub(super) hold_until: Instant,
    /// The newest round that followers should confirm.
    pub(super) round: u64,
    pub(super) notices: Notices,
    pub(super) transfer: Option<Transfer>,
}

impl Leading {
    pub(super) fn new(raft: &Raft, hold_until: Instant, now: Instant) -> Self {
        let last = raft.log.last();
        let follower = |node| Progress::new(node, last.next(), now);
        let others = raft.config().members().into_iter().filter(|node| *node != raft.me);
        let progress: Vec<Progress> = others.map(follower).collect();
        Self {
            matched: progress.iter().map(|follower| (follower.node, Index(0))).collect(),
            progress,
            opening: true,
            elected_at: now,
            inherited: last,
            created: VecDeque::new(),
            lease_from: None,
            commit_time: None,
            hold_until,
            round: 0,
            notices: Notices::default(),
            transfer: None,
        }
    }

    /// When the leader next has work to do without a message.
    pub(super) fn deadline(
        &self,
        raft: &Raft,
        now: Instant,
        config: &EngineConfig,
        peers: &Peers,
    ) -> Option<Instant> {
        let mut at = self.notices.deadline();
        let mut sooner = |other: Instant| at = Some(at.map_or(other, |at| at.min(other)));
        let last = raft.log.last();
        for follower in &self.progress {
            // A follower that does not hear this node gets nothing until it does.
            let waits = follower.state == State::Snapshot || !peers.connected(follower.node);
            if follower.owes(last, raft.commit) && !waits {
                sooner(raft.resend_at(follower, config, peers));
            }
            // A follower gets one append in a turn, so the rest needs the next turn at once.
            if raft.may_send(follower, config) {
                sooner(Instant(now.0 + 1));
            }
        }
        // Entries may be waiting only for the end of the earlier leases.
        if self.hold_until > now {
            sooner(self.hold_until);
        }
        if let Some(transfer) = &self.transfer {
            sooner(transfer.until);
        }
        at
    }

    /// Whether this leader has committed an entry of its term. From then on it knows that all
    /// inherited entries are committed, and the leases of earlier leaders are over.
    #[inline(always)]
    pub(super) fn has_committed(&self) -> bool {
        self.lease_from.is_some()
    }

    /// Whether a leadership transfer is under way. The leader takes no writes meanwhile.
    pub(crate) fn transferring(&self) -> bool {
        self.transfer.is_some()
    }

    /// Whether another replica has been sent `TimeoutNow`.
    pub(crate) fn has_ordered(&self) -> bool {
        self.transfer.is_some_and(|transfer| transfer.ordered)
    }

    pub(super) fn of(&mut self, node: NodeId) -> Option<&mut Progress> {
        self.progress.iter_mut().find(|follower| follower.node == node)
    }
}

impl Raft {
    /// Appends an entry to the log of this term; returns its index.
    pub(crate) fn propose<J: Journal>(
        &mut self,
        bytes: &[u8],
        context: &mut Context<'_, J>,
    ) -> Index {
        let index = self.append(self.term, bytes, context);
        // A configuration is in force once it is appended (Raft, section 6).
        if self.note_config(index, bytes) {
            self.update_followers(context);
        }
        self.note_proposed(index, context)
    }

    /// The same for an entry that is no configuration. The log may take the memory of a long one.
    pub(crate) fn propose_buffer<J: Journal>(
        &mut self,
        buffer: &mut Vec<u8>,
        context: &mut Context<'_, J>,
    ) -> Index {
        let index = self.append_buffer(self.term, buffer, context);
        self.note_proposed(index, context)
    }

    fn note_proposed<J>(&mut self, index: Index, context: &Context<'_, J>) -> Index {
        assert_eq!(self.role, Role::Leader, "only a leader proposes");
        let leading = self.leading.as_mut().expect("a leader knows its followers");
        leading.opening = false;
        leading.created.push_back((index, context.now));
        self.proposed_at = context.now;
        index
    }

    /// A follower acknowledges entries, which are on its disk.
    pub(crate) fn on_append_reply<J: Journal>(
        &mut self,
        from: NodeId,
        reply: &AppendReply,
        context: &mut Context<'_, J>,
    ) {
        // The term of this leader is over (Raft, section 5.1).
        if reply.term > self.term {
            self.follow(reply.term, StepDown::HigherTerm, context);
            return;
        }
        // A reply of an earlier term is about entries that may have been replaced since.
        if reply.term < self.term {
            return;
        }
        let last = self.log.last();
        let Some(leading) = self.leading.as_mut() else { return };
        let Some(at) = leading.progress.iter().position(|follower| follower.node == from) else {
            return;
        };
        let follower = &mut leading.progress[at];

        let damaged = reply.damaged || follower.awaits_repair(reply.matched);
        if !follower.hears(reply.boot, damaged, last) {
            return;
        }
        follower.acknowledge(reply, damaged, context.now);

        // The logs agree, so probing is over. But a follower goes on waiting for its snapshot until
        // the log in memory continues its own.
        if follower.state != State::Snapshot || self.log.term(follower.matched).is_some() {
            // A snapshot does not tell the time of the log, so an append has to follow it.
            if follower.state == State::Snapshot {
                follower.commit_sent = Index(0);
            }
            let is_in_memory = follower.next > self.log.before();
            follower.state = if is_in_memory { State::Pipeline } else { State::Files };
        }
        leading.matched[at].1 = follower.counted();
    }

    /// A follower refuses an append, because it lacks the entry before those sent. The leader goes
    /// back in its log until it finds an entry that both have (Raft, section 5.3).
    pub(crate) fn on_append_refused<J: Journal>(
        &mut self,
        from: NodeId,
        refusal: &AppendRefused,
        context: &mut Context<'_, J>,
    ) {
        // The term of this leader is over (Raft, section 5.1).
        if refusal.term > self.term {
            self.follow(refusal.term, StepDown::HigherTerm, context);
            return;
        }
        // A refusal of an earlier term says nothing about the present logs.
        if refusal.term < self.term {
            return;
        }
        let last = self.log.last();
        let Some(leading) = self.leading.as_mut() else { return };
        let Some(at) = leading.progress.iter().position(|follower| follower.node == from) else {
            return;
        };
        let follower = &mut leading.progress[at];

        // A refusal acknowledges no entry, so it cannot show that a repair is done.
        let damaged = refusal.damaged || follower.awaits_repair(Index(0));
        if !follower.hears(refusal.boot, damaged, last) {
            return;
        }

        if refusal.overruled {
            // The follower has committed entries that this leader lacks. No append replaces those.
            follower.state = State::Snapshot;
            follower.matched = Index(0);
        } else if follower.is_current_refusal(refusal.refused) {
            follower.back_up(refusal, context.now);
            if is_contradiction(refusal) {
                // The follower would refuse the next probe too, so that one waits for the timeout.
                follower.waiting = true;
                if !follower.contradicts {
                    follower.contradicts = true;
                    let partition = self.partition;
                    let index = refusal.refused;
                    context.events.push(Event::Contradicted { partition, node: from, index });
                }
            }
        }
        leading.matched[at].1 = follower.counted();
    }

    /// Steps down without a later term, and tells the others.
    pub(crate) fn resign<J: Journal>(&mut self, why: StepDown, context: &mut Context<'_, J>) {
        assert_eq!(self.role, Role::Leader, "only a leader can resign");
        let partition = self.partition;
        let term = self.term;
        for node in self.config().members() {
            if node != self.me {
                message::send(context.sends, node.0, &Message::Resigned { partition, term });
            }
        }
        self.follow(term, why, context);
    }

    /// Steps down if this leader does not hear a majority. It can commit nothing then, and another
    /// one may lead by now (`CheckQuorum`: Ongaro's thesis, section 6.2).
    pub(crate) fn check_quorum<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let is_connected = |node| node == self.me || context.peers.connected(node);
        if self.role == Role::Leader && !self.config().quorum(is_connected) {
            // Others may still hear this node, and wait for it in vain.
            self.resign(StepDown::NoQuorum, context);
        }
    }

    /// Sends each follower the entries that it lacks, at the end of a turn.
    pub(crate) fn send_appends<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        self.judge_repairs();
        let Some(mut leading) = self.leading.take() else {
            return;
        };
        let round = leading.round;
        // Learners wait for the first commit: see the invariants of `membership`.
        let to_all = leading.has_committed();
        let notices_are_due = leading.notices.are_due(context.now);
        let mut owes_notices = false;
        for follower in &mut leading.progress {
            if to_all || self.config().is_voter(follower.node) {
                self.send_to(follower, round, context);
                owes_notices |= self.send_notice(follower, round, notices_are_due, context);
            }
        }
        leading.notices.plan(owes_notices, context.now);
        self.transfer_if_ready(&mut leading, context);
        self.leading = Some(leading);
    }

    /// Sends a follower what its [`State`] allows: a probe, entries, or an append without entries.
    fn send_to<J: Journal>(
        &self,
        follower: &mut Progress,
        round: u64,
        context: &mut Context<'_, J>,
    ) {
        if follower.next <= self.log.before() {
            self.fall_behind(follower, context.journal);
        }
        match follower.state {
            State::Probe if !follower.waiting && context.peers.alive(follower.node) => {
                follower.waiting = true;
                follower.moved_at = context.now;
                self.send_append(follower, round, true, context);
            }
            State::Pipeline => {
                // A follower that lacks more gets one message in each turn.
                if self.may_send(follower, context.config) {
                    // Nothing was on its way, so the wait for a reply begins now.
                    if follower.matched.next() == follower.next {
                        follower.moved_at = context.now;
                    }
                    self.send_append(follower, round, false, context);
                } else if follower.round_sent < round {
                    self.send_empty(follower, round, context);
                }
            }
            State::Probe | State::Files | State::Snapshot => {
                // A copy may be long in coming. The follower must not think that it lacks nothing.
                let awaits_copy =
                    follower.state == State::Snapshot && follower.commit_sent == Index(0);
                let gets_no_entries = awaits_copy || follower.is_spared();
                let is_unaware = gets_no_entries
                    && follower.commit_sent < self.commit
                    && context.peers.connected(follower.node);
                if follower.round_sent < round || is_unaware {
                    self.send_empty(follower, round, context);
                }
            }
        }
    }

    /// Sends a [notice](super::notice) to a follower that needs one, unless that should wait.
    /// Returns whether it waits.
    #[inline]
    fn send_notice<J: Journal>(
        &self,
        follower: &mut Progress,
        round: u64,
        is_due: bool,
        context: &mut Context<'_, J>,
    ) -> bool {
        if follower.state != State::Pipeline || follower.commit_sent >= self.commit {
            return false;
        }
        let has_company = context.sends.len(follower.node.0) > 0;
        let has_readers = context.now < follower.has_readers_until;
        let waits = !is_due && !has_company && !has_readers;
        if !waits {
            self.send_empty(follower, round, context);
        }
        waits
    }

    /// Whether a follower can get more entries now. A pipeline does not wait for replies (Ongaro's
    /// thesis, section 10.2.2), so a window of bytes limits it.
    fn may_send(&self, follower: &Progress, config: &EngineConfig) -> bool {
        follower.state == State::Pipeline
            && !follower.is_spared()
            && follower.next <= self.log.last()
            && self.in_flight(follower) < config.limits.in_flight_bytes as u64
    }

    /// The bytes of entries in memory that a follower has been sent, and has not acknowledged.
    pub(super) fn in_flight(&self, follower: &Progress) -> u64 {
        let sent = self.log.position(follower.next.previous());
        sent - self.log.position(follower.matched.max(self.log.before())).min(sent)
    }

    /// An append without entries that follows `previous`. The follower counts as having been sent
    /// its commit index and its round.
    pub(super) fn header<J>(
        &self,
        follower: &mut Progress,
        previous: Index,
        round: u64,
        context: &Context<'_, J>,
    ) -> AppendEntries<'static> {
        // A follower replies by itself only when new entries reach its disk.
        let is_new_round = round > follower.round_sent;
        follower.round_sent = round;
        follower.commit_sent = self.commit;
        AppendEntries {
            partition: self.partition,
            term: self.term,
            previous,
            previous_term: self.log.term(previous).unwrap_or_default(),
            origin: self.origin_for(follower, previous, context),
            commit: self.commit,
            round,
            reply: is_new_round,
            heal: Index(0),
            age: context.now.since(self.proposed_at),
            entries: &[],
        }
    }

    /// The stamp that names the term of `previous`, unless the follower is known to have that term.
    #[inline]
    pub(super) fn origin_for<J>(
        &self,
        follower: &Progress,
        previous: Index,
        context: &Context<'_, J>,
    ) -> Option<Stamp> {
        let origin = self.log.lineage().at(previous).filter(|_| context.keeps_lineage)?;
        origin.stamp.filter(|_| follower.state == State::Probe || follower.matched < origin.index)
    }

    /// Sends the entries from `nextIndex` on that fit into one message. With `reply`, the follower
    /// replies even if none of them is new to it.
    fn send_append<J: Journal>(
        &self,
        follower: &mut Progress,
        round: u64,
        reply: bool,
        context: &mut Context<'_, J>,
    ) {
        let previous = follower.next.previous();
        let mut append = self.header(follower, previous, round, context);
        append.reply |= reply;
        // Memory has dropped that entry, so the header lacks its term.
        if previous < self.log.before() {
            let term = context.journal.stored_term(self.partition, previous);
            append.previous_term = term.expect("otherwise the follower gets a snapshot");
        }
        let buffer = context.sends.buffer(follower.node.0);
        let start = message::begin_append(buffer, &append);
        let max = if follower.is_spared() { 0 } else { context.config.limits.append_bytes.max(1) };
        let mut bytes = 0;
        let mut next = follower.next;
        while let Some((term, entry)) = self.log.entry(next).filter(|_| bytes < max) {
            message::push_entry(buffer, term, entry);
            bytes += entry.len();
            next = next.next();
        }
        message::finish(buffer, start);
        self.send_repair(follower, append, context);
        // A probe may be refused, so only a pipeline moves on before the reply.
        if follower.state == State::Pipeline {
            follower.next = next;
        }
    }

    /// Sends the commit index and the round, without entries.
    fn send_empty<J: Journal>(
        &self,
        follower: &mut Progress,
        round: u64,
        context: &mut Context<'_, J>,
    ) {
        let previous = match follower.state {
            State::Pipeline => follower.next.previous(),
            State::Probe | State::Files | State::Snapshot => follower.matched,
        };
        // If memory has dropped that entry, index 0 stands in for it, which all logs share.
        let held = self.log.term(previous).is_some();
        let previous = if held { previous } else { Index(0) };
        let append = self.header(follower, previous, round, context);
        message::send(context.sends, follower.node.0, &Message::AppendEntries(append));
        self.send_repair(follower, append, context);
    }

    /// Notes whether another replica should not lead.
    pub(crate) fn bar(&mut self, node: NodeId, barred: bool) {
        if let Some(follower) = self.leading.as_mut().and_then(|leading| leading.of(node)) {
            follower.barred = barred;
        }
    }

    /// Notes the state of a follower's disk. A transfer to a follower ends only with its entries.
    pub(crate) fn note_disk(&mut self, node: NodeId, disk: Disk) {
        let leading = self.leading.as_mut().expect("only a leader spares followers");
        let is_successor = leading.transfer.is_some_and(|transfer| transfer.to == node);
        let disk = if is_successor && disk == Disk::Spared { Disk::Full } else { disk };
        leading.of(node).expect("it is a follower").disk = disk;
    }

    /// Whether a follower has reported that it should not lead.
    pub(crate) fn is_barred(&self, node: NodeId) -> bool {
        let leading = self.leading.as_ref();
        leading
            .is_some_and(|leading| leading.progress.iter().any(|it| it.node == node && it.barred))
    }

    /// Whether a majority is heard, but none of the other replicas should lead.
    pub(crate) fn has_no_successor(&self, peers: &Peers) -> bool {
        let Some(leading) = self.leading.as_ref() else { return false };
        let heard = |node: NodeId| node == self.me || peers.alive(node);
        let may_succeed = |other: &Progress| {
            heard(other.node) && !other.barred && self.config().is_voter(other.node)
        };
        self.config().quorum(heard) && !leading.progress.iter().any(may_succeed)
    }

    /// The lowest `matchIndex` of the followers that get entries. None needs those before it.
    pub(crate) fn needed_from(&self) -> Index {
        let Some(leading) = self.leading.as_ref() else {
            return self.commit;
        };
        let served = leading.progress.iter().filter(|follower| !follower.is_spared());
        served.map(|follower| follower.matched).min().unwrap_or(self.commit)
    }

    /// Whether the leader commits entries, as far as this replica knows. It has committed one of
    /// its term, and none of those made here has waited for longer than `timeout`.
    pub(crate) fn commits(&self, now: Instant, timeout: Span) -> bool {
        let late = |(_, at): &(Index, Instant)| at.plus(timeout) <= now;
        let waits = self.leading.as_ref().and_then(|leading| leading.created.front());
        self.leader.is_some()
            && self.log.term(self.commit) == Some(self.term)
            && !waits.is_some_and(late)
    }

    /// The current term, if this replica leads.
    pub(crate) fn leading_term(&self) -> Option<Term> {
        (self.role == Role::Leader).then_some(self.term)
    }
}

/// Whether a follower has committed another entry than the leader has at the refused index. It then
/// names no earlier entry to try, because it never names one below its commit index.
fn is_contradiction(refusal: &AppendRefused) -> bool {
    refusal.refused > Index(0) && refusal.last >= refusal.refused
}

//! One replica of an eventual partition. It joins the records with the log, the peers, and the
//! commands that wait for them.

mod memory;
mod merge;
mod wait;
mod write;

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::bytes::{Malformed, Reader};
use crate::command::LongCommand;
use crate::command::connection::{EventualFacts, EventualState};
use crate::config::EngineConfig;
use crate::context::{Context, Origin, Request, writes};
use crate::crdt::{Crdt, Verified};
use crate::dots::{Actor, Seen};
use crate::event::Event;
use crate::eventual::backlog::Backlog;
use crate::eventual::choice::is_too_slow;
use crate::eventual::eviction::{ACCESSES, Eviction};
use crate::eventual::home::{self, Failover};
use crate::eventual::lag::{Hold, lags};
use crate::eventual::log::Log;
use crate::eventual::peers::{Merged, RowPeers};
use crate::eventual::reads::{self, Loan};
use crate::eventual::recover::{Recovered, new_actor};
use crate::eventual::rounds::{Outcome, Rounds};
use crate::eventual::snapshot::{self, Snapshots};
use crate::eventual::standing::Standing;
use crate::eventual::sweep::Sweeper;
use crate::eventual::waiters::Waiters;
use crate::ids::{Key, NodeId, PartitionId};
use crate::message::{Eventual, Receipt, Summary, SummaryHead};
use crate::peers::Peers;
use crate::ring::{Ack, Row};
use crate::time::{Instant, Span};
use crate::wal::{Durable, Rewrite};

/// A batch of this size takes no more forwarded commands, so that heartbeats stay on time.
const FORWARDED_BATCH_BYTES: usize = 8 << 20;

/// One replica.
#[derive(Debug)]
pub(crate) struct EventualReplica {
    id: PartitionId,
    crdt: Crdt,
    log: Log,
    pub(super) snapshots: Snapshots,
    pub(super) peers: RowPeers,
    pub(super) rounds: Rounds,
    /// When all peers get a summary again.
    round_at: Instant,
    backlog: Backlog,
    /// Its part of the share of logs, for the backlog and for entries that wait for the disk.
    open_log: usize,
    waiters: Waiters,
    /// Cells that the writes of this turn have changed.
    visited: Cell<usize>,
    sweeper: Sweeper,
    eviction: Eviction,
    hold: Hold,
    failover: Failover,
    pub(super) loan: Loan,
    standing: Standing,
}

/// Its state.
impl EventualReplica {
    pub(super) fn new(
        id: PartitionId,
        Recovered { crdt, last, is_filled, snapshots, .. }: Recovered,
    ) -> Self {
        Self {
            id,
            crdt,
            log: Log::new(id, last),
            snapshots,
            peers: RowPeers::default(),
            rounds: Rounds::default(),
            round_at: Instant(0),
            backlog: Backlog::default(),
            open_log: usize::MAX,
            waiters: Waiters::default(),
            visited: Cell::new(0),
            sweeper: Sweeper::default(),
            eviction: Eviction::default(),
            hold: Hold::default(),
            failover: Failover::default(),
            loan: Loan::default(),
            standing: Standing::new(id, is_filled),
        }
    }

    pub(crate) fn crdt(&self) -> &Crdt {
        &self.crdt
    }

    pub(crate) fn standing(&self) -> &Standing {
        &self.standing
    }

    pub(crate) fn facts(&self) -> EventualFacts {
        let state = match (self.standing.is_leaving(), self.standing.is_filled()) {
            (true, _) => EventualState::Leaving,
            (false, true) => EventualState::Filled,
            (false, false) => EventualState::Filling,
        };
        let digest = self.crdt.digest();
        let records = self.crdt.len();
        let tombstones = self.crdt.tombstones();
        EventualFacts { partition: self.id, state, digest, records, tombstones }
    }

    pub(crate) fn log(&self) -> &Log {
        &self.log
    }

    /// The source of its comparison.
    pub(crate) fn comparing(&self) -> Option<NodeId> {
        self.rounds.compared().map(|offer| offer.from)
    }

    /// Whether it answers for all keys of the partition.
    pub(super) fn serves(&self) -> bool {
        self.standing.serves()
    }

    /// The first node of its row that does so and is heard. Those of the target come first.
    pub(crate) fn first_serving(
        &self,
        row: Row<'_>,
        config: &EngineConfig,
        peers: &Peers,
        now: Instant,
    ) -> Option<NodeId> {
        row.target.iter().copied().chain(row.leavers()).find(|&node| {
            if node == config.node {
                return self.serves();
            }
            peers.seems_fit(node, now)
                && self.peers.iter().any(|peer| peer.node() == node && peer.seems_to_serve(row))
        })
    }

    /// Its records, unless they are corrupt.
    pub(super) fn trusted(&self) -> Option<&Crdt> {
        (!self.standing.is_corrupt()).then_some(&self.crdt)
    }

    /// Whether its records are all here, and are those after a whole entry.
    pub(crate) fn is_at_rest(&self) -> bool {
        !self.crdt.is_busy() && !self.crdt.has_open_batch() && !self.loan.is_out()
    }

    /// Writes its records into a new log, unless they are wrong or half changed.
    pub(crate) fn rewrite<E>(
        &mut self,
        config: &EngineConfig,
        new: &mut Rewrite<'_, E>,
    ) -> Result<(), E> {
        if !self.is_at_rest() || self.standing.is_corrupt() {
            return Ok(());
        }
        snapshot::rewrite(self.id, &mut self.crdt, self.log.last(), config.limits.chunk_bytes, new)
    }

    /// Whether it takes a command or a batch now. Otherwise long work or the disk is behind.
    pub(super) fn has_headroom(&self, config: &EngineConfig) -> bool {
        !self.crdt.is_busy()
            && !self.loan.is_out()
            && !self.snapshots.is_salvage()
            && self.log.has_headroom(self.max_unsynced(config))
    }

    /// Whether this turn may also run a command of another node. Even a short one can fill a batch.
    pub(super) fn takes_forwarded(&self, config: &EngineConfig) -> bool {
        let max = self.max_unsynced(config).max(config.limits.forwarded_bytes);
        self.has_headroom(config) && self.crdt.open_bytes() < max.min(FORWARDED_BATCH_BYTES)
    }

    fn max_unsynced(&self, config: &EngineConfig) -> usize {
        config.limits.uncommitted_bytes.min(self.open_log)
    }

    /// Whether this turn may also run a command of this node's clients.
    pub(super) fn has_time(&self, config: &EngineConfig) -> bool {
        self.has_headroom(config) && self.visited.get() < super::steps_of(config)
    }

    /// Whether the whole target is filled, as far as this replica has heard.
    pub(super) fn is_target_filled(&self, context: &Context<'_>) -> bool {
        self.serves() && self.peers.is_target_filled(context.ring.row(self.id))
    }

    /// The receivers of the replies that it holds back.
    pub(super) fn waiting(&self) -> impl Iterator<Item = Origin> {
        self.waiters.origins()
    }
}

/// Commands.
impl EventualReplica {
    /// Whether a command has to wait until this replica has caught up with its peers, or for room.
    #[inline]
    pub(super) fn holds(
        &mut self,
        request: &Request<'_>,
        needs_home: bool,
        context: &Context<'_>,
    ) -> bool {
        let holds = lags(&self.peers, &self.rounds, context)
            && self.hold.applies(request, self.crdt.view(), context);
        let holds = holds || (needs_home && self.is_failing_over(context));
        if holds {
            self.rounds.hurry(context.now.mono);
        }
        holds || self.awaits_headroom(request, context) || self.loan.holds(request, context)
    }

    /// Whether another replica may still run the commands that need a home, or has just done so.
    fn is_failing_over(&mut self, context: &Context<'_>) -> bool {
        self.follow_failover(context);
        self.peers.len() > 0 && self.failover.holds(context)
    }

    pub(super) fn follow_failover(&mut self, context: &Context<'_>) {
        let lags =
            lags(&self.peers, &self.rounds, context) || home::was_paused(&self.peers, context);
        let serves = self.serves();
        self.failover.follow(context.ring.row(self.id), serves, lags, context);
        if self.gives_way(context) {
            self.failover.begin(context);
        }
    }

    /// Whether it leaves those commands to the next replica, because it needs long to catch up or
    /// to sync.
    pub(super) fn steps_aside(&self, context: &Context<'_>) -> bool {
        let is_behind = self.failover.is_behind(context);
        (is_behind && self.next_homes(context).next().is_some()) || self.gives_way(context)
    }

    /// Whether nodes prefer a later home for its disk.
    fn gives_way(&self, context: &Context<'_>) -> bool {
        let is_slow = |node| is_too_slow(node, self.id, context);
        is_slow(context.config.node) && !self.next_homes(context).all(is_slow)
    }

    /// The replicas that would become the home after this one.
    fn next_homes(&self, context: &Context<'_>) -> impl Iterator<Item = NodeId> {
        let row = context.ring.row(self.id);
        let serves = move |node: &NodeId| {
            context.peers.connected(*node)
                && self.peers.iter().any(|peer| peer.node() == *node && peer.seems_to_serve(row))
        };
        home::candidates(row).skip_while(move |node| *node != context.config.node).filter(serves)
    }

    /// Runs a command whose arguments are checked. Returns a read that is too long for a turn.
    pub(super) fn run(
        &mut self,
        request: &Request<'_>,
        level: Ack,
        context: &mut Context<'_>,
    ) -> Option<Box<LongCommand>> {
        assert!(self.has_headroom(context.config), "commands wait behind a large change");
        let sort = reads::long_sort(request, self.crdt.view(), context);
        let request = sort.as_ref().unwrap_or(request);
        if !writes(request.spec) {
            self.eviction.note(request, &self.crdt, context);
            self.crdt.prepare_read(&request.command());
            let long = reads::read(self.id, self.crdt.view(), request, context)?;
            if long.borrows() {
                self.loan = Loan::Since(context.now.mono);
            }
            return Some(long);
        }
        if matches!(level, Ack::Local | Ack::Reachable)
            || self.peers.reaches(self.id, level, self.is_copy(), request, context)
        {
            self.write(request, level, context);
        }
        None
    }

    /// Whether the levels `majority` and `all` count this replica.
    fn is_copy(&self) -> bool {
        !self.standing.is_leaving()
    }

    /// The last dot of its last batch.
    fn sequence(&self) -> u64 {
        self.crdt.seen().without_gap(self.crdt.actor())
    }
}

/// Messages of other replicas.
impl EventualReplica {
    pub(crate) fn on_batch(
        &mut self,
        from: NodeId,
        batch: Cow<'_, [u8]>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        if self.standing.is_leaving() {
            return Ok(());
        }
        if let [ACCESSES, hashes @ ..] = &*batch {
            return self.eviction.on_accesses(hashes, context);
        }
        if self.backlog.is_empty() && self.has_headroom(context.config) {
            return self.take_batch(from, batch, context);
        }
        self.backlog.push(from, batch, self.max_unsynced(context.config));
        Ok(())
    }

    pub(super) fn on_batch_reply(
        &mut self,
        from: NodeId,
        actor: Actor,
        through: u64,
        now: Instant,
    ) {
        if actor == self.crdt.actor() {
            self.peers.note_report(from, through, self.sequence(), now);
        }
    }

    pub(super) fn on_summary(
        &mut self,
        from: NodeId,
        summary: &Summary<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let mut reader = Reader::new(summary.seen);
        let seen = Seen::take(&mut reader)?;
        reader.end()?;
        let is_thorough = self.peers.note_summary(from, summary.head, self.serves());
        if !self.standing.is_leaving() {
            self.rounds.offer(
                from,
                summary.head,
                seen,
                is_thorough,
                !self.standing.is_filled(),
                context,
            );
        }
        Ok(())
    }

    /// Its records, as a chunk for another replica has to list them: without an open batch.
    pub(super) fn as_source(&mut self, context: &mut Context<'_>) -> &Crdt {
        self.close_batch(context);
        &self.crdt
    }

    pub(super) fn on_no_chunk(
        &mut self,
        from: NodeId,
        number: u64,
        ever: bool,
        context: &Context<'_>,
    ) {
        self.rounds.on_no_chunk(from, number, ever, context);
    }

    pub(super) fn on_receipt(&mut self, from: NodeId, receipt: Receipt) {
        self.standing.take_receipt(from, receipt);
    }

    /// A summary is merged: tells its sender, and perhaps is filled by it.
    fn on_merged(&mut self, outcome: Outcome, context: &mut Context<'_>) {
        let Outcome { offer, is_whole, has_changed } = outcome;
        let from = offer.from;
        let SummaryHead { actor, last, wall, filled, leaving, .. } = offer.head;
        let row = context.ring.row(self.id);
        let event = Event::Merged { partition: self.id, node: from, actor, last, whole: is_whole };
        context.out.events.push(event);
        self.peers.note_merged(from, Merged { wall, seen: offer.seen }, self.log.bytes());
        self.backlog.report(from, actor);
        self.sweeper.make_due();
        if has_changed {
            // Other peers may lack the same records.
            self.peers.hasten_all();
        }
        if leaving && row.target.contains(&context.config.node) {
            assert!(is_whole, "a leaving replica is compared");
            let receipt = Eventual::Receipt(Receipt { epoch: row.epoch, actor, last });
            self.log.sync(context);
            self.log.promise(from, receipt);
        }
        // A node outside the row may have been away for any time.
        if filled && is_whole && row.has(from) && self.standing.fill(context) {
            self.peers.hasten_all();
        }
    }

    fn send_summary(&self, to: NodeId, context: &mut Context<'_>) {
        assert!(!self.crdt.has_open_batch(), "the digest and `seen` are of one moment");
        let head = SummaryHead {
            actor: self.crdt.actor(),
            last: self.log.last(),
            digest: self.crdt.digest(),
            wall: context.now.wall,
            filled: self.standing.is_filled(),
            leaving: self.standing.is_leaving(),
        };
        let mut seen = Vec::new();
        self.crdt.seen().put(&mut seen);
        context.send_eventual(to, self.id, Eventual::Summary(Summary { head, seen: &seen }));
    }
}

/// Events of the engine.
impl EventualReplica {
    /// Follows the row in the ring.
    pub(super) fn follow_row(&mut self, context: &mut Context<'_>) {
        self.peers.follow(context.ring.row(self.id), context.config.node, self.log.bytes());
        self.sweeper.follow_ring(&self.rounds, self.log.bytes(), context);
        if self.standing.keeps_corrupt(&self.peers, context) {
            self.crdt.accept_records();
        }
        if self.standing.follow(&self.peers, context) {
            self.rounds.clear();
            self.backlog = Backlog::default();
            self.peers.hasten_all();
        }
    }

    /// The receipt that covers all its records.
    fn receipt(&self, context: &Context<'_>) -> Receipt {
        let epoch = context.ring.row(self.id).epoch;
        Receipt { epoch, actor: self.crdt.actor(), last: self.log.last() }
    }

    /// Whether the target has all its records, and no reply waits here.
    pub(super) fn is_handed_over(&self, context: &Context<'_>) -> bool {
        self.standing.is_leaving()
            && self.waiting().next().is_none()
            && !self.loan.is_out()
            && self.standing.is_released(&self.peers, self.receipt(context), context)
    }

    /// Messages to or from a node may be lost. Returns whether that concerns this replica.
    pub(super) fn doubt(&mut self, node: NodeId) -> bool {
        self.peers.doubt(node)
    }

    pub(super) fn allow_tombstones(&mut self, max: u64) {
        self.sweeper.allow_tombstones(max);
    }

    /// The boot of this node has risen. Another copy of this process may have used its dots (R1).
    pub(super) fn change_actor(&mut self, context: &mut Context<'_>) {
        self.crdt.finish_work();
        self.close_batch(context);
        self.waiters.lose_reports(self.id, context);
        self.crdt.set_actor(new_actor(context.boot, context.rng));
        self.peers.forget_reports();
    }

    pub(super) fn note_durable(&mut self, news: &Durable, context: &mut Context<'_>) {
        match *news {
            Durable::Entry { index, .. } => self.log.note_durable(index),
            Durable::Snapshot { index, .. } => self.snapshots.note_durable(self.id, index, context),
            Durable::Begun
            | Durable::HardState { .. }
            | Durable::Chunks { .. }
            | Durable::Repaired { .. } => {}
        }
    }

    /// Asks for a snapshot, so that the log gets shorter. Returns whether that is news.
    pub(super) fn want_snapshot(&mut self) -> bool {
        !self.standing.is_corrupt() && self.snapshots.want(self.log.last())
    }

    /// Verifies a part of its memory. Returns whether that was the last part.
    pub(super) fn verify(&mut self, budget: &mut usize, context: &mut Context<'_>) -> bool {
        if self.standing.is_corrupt() {
            return true;
        }
        let verified = self.crdt.verify(budget);
        if verified == Verified::CorruptRecords {
            self.standing.note_corrupt(context);
            self.snapshots.abort(self.id, &mut self.crdt, context);
        }
        verified != Verified::Going
    }

    /// See [`Crdt::spoil`].
    pub(super) fn spoil(&mut self, key: Key<'_>, in_view: bool) -> bool {
        self.crdt.spoil(key, in_view)
    }

    /// Whether it has something to do at the end of this turn, after [`Self::verify`].
    pub(super) fn has_work(&self) -> bool {
        self.crdt.has_work() || (self.standing.is_corrupt() && !self.standing.is_leaving())
    }
}

/// The end of a turn. Waiting commands run between its two steps.
impl EventualReplica {
    /// Takes in what other replicas have sent.
    pub(super) fn catch_up(&mut self, context: &mut Context<'_>) {
        self.follow_row(context);
        if self.round_at <= context.now.mono {
            // The first round comes early, so that the rounds of many partitions spread out.
            let every = context.config.timing.scrub_every.0;
            let is_first = self.round_at == Instant(0);
            let wait = if is_first { context.rng.between(every / 2, every) } else { every };
            self.round_at = context.now.mono.plus(Span(wait));
            self.peers.hasten_all();
            self.sweeper.make_due();
        }
        while self.has_headroom(context.config)
            && let Some((from, batch)) = self.backlog.pop()
        {
            if self.take_batch(from, batch.into(), context).is_err() {
                context.counts.malformed += 1;
                context.out.events.push(Event::PeerMalformed { from });
            }
        }
        if self.standing.is_leaving() || self.snapshots.is_salvage() {
            return;
        }
        if !self.rounds.is_empty() {
            self.close_batch(context);
            while let Some(outcome) =
                self.rounds.next_merged(self.id, &mut self.crdt, &mut self.log, context)
            {
                self.on_merged(outcome, context);
            }
        }
        if !self.standing.is_filled() && self.peers.are_all_filling(context) {
            self.standing.fill(context);
            self.peers.hasten_all();
        }
    }

    /// Sweeps, logs, sends and answers, each once.
    pub(super) fn finish(&mut self, context: &mut Context<'_>) {
        let id = self.id;
        let config = context.config;
        let written = self.visited.take();
        if !lags(&self.peers, &self.rounds, context) {
            self.hold = Hold::default();
        }
        self.follow_failover(context);
        self.work(context);
        self.resume_merge(context);
        if !self.snapshots.is_salvage() && !self.loan.is_out() {
            self.crdt.restore_floors(context.now.wall);
        }
        self.close_batch(context);
        if !self.serves() {
            self.sweeper.cancel();
        } else if self.has_headroom(config) {
            self.sweeper.sweep(
                id,
                &mut self.crdt,
                (&self.peers, self.log.bytes()),
                written,
                context,
            );
            self.close_batch(context);
        }
        self.report_batches();
        self.log.keep_promises(context);
        self.reply(context);
        self.send_summaries(context);
        self.snapshots.advance(id, &mut self.crdt, self.log.last(), context);
    }

    fn reply(&mut self, context: &mut Context<'_>) {
        let Self { id, waiters, peers, standing, .. } = self;
        let row = context.ring.row(*id);
        let is_copied = |level, sequence| {
            let (counted, needed) = peers.quorum(level, row, !standing.is_leaving());
            counted.filter(|peer| peer.has(sequence)).count() >= needed
        };
        waiters.reply_to_synced(*id, self.log.durable(), context);
        waiters.reply_to_copied(*id, is_copied, context);
        waiters.reply_to_spread(*id, peers, context);
        waiters.reply_to_waits(peers, self.log.durable(), context);
    }

    fn send_summaries(&mut self, context: &mut Context<'_>) {
        if self.standing.is_leaving() {
            // In a large cluster, the target may not be among the neighbours.
            context.ring.row(self.id).target.iter().for_each(|node| context.need(*node));
        }
        if !context.begun || self.crdt.is_busy() {
            return;
        }
        let is_unsettled = !self.standing.is_filled() || context.ring.row(self.id).is_moving();
        let sequence = self.sequence();
        let is_long = self.crdt.seen().encoded_len() > context.config.limits.chunk_bytes;
        for at in 0..self.peers.len() {
            let peer = self.peers.at(at);
            let awaits = if self.standing.is_leaving() {
                self.standing.awaits(peer, self.receipt(context), context)
            } else {
                is_unsettled || !(peer.has(sequence) || peer.is_leaving())
            };
            if let Some(node) = self.peers.take_due(at, awaits, is_long, context) {
                self.send_summary(node, context);
            }
        }
    }

    /// When it needs a turn even if nothing arrives.
    pub(super) fn deadline(&self, context: &Context<'_>) -> Instant {
        let now = context.now.mono;
        let config = context.config;
        if self.crdt.is_apart() {
            // Snapshots and rounds may be due, but wait for the write.
            return now.plus(config.timing.retry_pause());
        }
        let has_headroom = self.has_headroom(config);
        let goes_on = self.crdt.has_work()
            || self.snapshots.has_work(self.id, context)
            || has_headroom && (self.sweeper.is_due() || !self.backlog.is_empty());
        if goes_on {
            return Instant(now.0 + 1);
        }
        // The log may still have records on their way, and contacts end by themselves.
        let leaving = self.standing.is_leaving().then(|| now.plus(config.timing.resend_every));
        let rounds = self.rounds.deadline().filter(|_| !self.snapshots.is_salvage());
        let others = [leaving, rounds, self.peers.deadline(), self.waiters.deadline()];
        others.into_iter().flatten().fold(self.round_at, Instant::min)
    }
}

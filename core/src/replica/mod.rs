//! One replica of one partition. It combines consensus and the store, and keeps the commands that
//! wait for them.
//!
//! * `base`: consensus, the store and the batch of a turn, which all parts borrow.
//! * `clock`: the log clock, and its offset to wall clocks.
//! * `reactions`: what a replica does when its engine reports an event.
//! * `write`: proposes writes, holds them back, and returns them after a leadership.
//! * `apply`: applies committed entries, also long commands and scripts.
//! * `read`: linearizable reads, leases, queries and the history of changes.
//! * `forwarding`: the way of a command to the leader, and of its reply back.
//! * `blocking`: clients that wait for elements. `pubsub`: channels and keyspace notifications.
//! * `transactions`: a leader's part in transactions across partitions.
//! * `indexing`: keeps search indexes and ordered names up to date.
//! * `memory`: quotas, eviction and expiry. `sparing`: followers whose disks are full.
//! * `snapshot`: snapshots on the disk here, and backups. `feed`: followers that are far behind.
//! * `ring`: moves, reshardings and changes of a keyspace's kind.
//! * `repair`: finds wrong keys, and holds unclean elections.
//! * `recover`: makes a replica from the data on disk.
//!
//! A part is a struct whose methods borrow the [`Base`] and name each further part that they need.
//! Writes, applying, reads and held commands are one mechanism, so they take the whole [`Replica`].
//! [`Replica::finish`] shows the phases of a turn.

mod apply;
mod base;
mod blocking;
mod clock;
pub(crate) mod feed;
pub(crate) mod forwarding;
mod indexing;
mod memory;
mod pubsub;
mod reactions;
mod read;
pub(crate) mod recover;
mod repair;
mod ring;
mod snapshot;
pub(crate) mod sparing;
pub(crate) mod transactions;
mod write;

use alloc::collections::{BTreeMap, VecDeque};

use crate::bytes::{Malformed, Reader};
use crate::context::{Context, Origin, Receiver, Request};
use crate::entry;
use crate::ids::{Epoch, Index, NodeId, PartitionId, Term};
use crate::message::{AppendEntries, Message, take_entry};
use crate::quorum::Config;
use crate::raft::Raft;
use crate::replica::apply::scripts;
use crate::replica::feed::lag;
use crate::replica::memory::{eviction, expiry, usage};
use crate::replica::pubsub::channels;
use crate::replica::read::{lease_length, reads, tracking};
use crate::replica::repair::scrub;
use crate::replica::ring::demand;
use crate::replica::snapshot::backup::Holds;
use crate::replica::snapshot::format;
use crate::replica::transactions::{participant, submissions};
use crate::replica::write::{backlog, held, step_down};
use crate::resp::Proto;
use crate::time::Instant;

pub(crate) use base::Base;
pub(crate) use forwarding::Outbox;
pub(crate) use pubsub::notifications::lose_events;
pub(crate) use read::changes::{anyone_tells, partition_of_changes};
pub(crate) use read::queries::put_users;
pub(crate) use read::tracking::CHANGES_HOLD;
pub(crate) use recover::Restore;
pub(crate) use repair::scrub::VERIFIED_A_TURN;
pub(crate) use snapshot::has_headroom_on_disk;

use apply::Applying;
use apply::long_commands::LongCommands;
use feed::brake;
use forwarding::Replies;
use read::changes::History;
use read::freshness::Freshness;
use read::queries::Queries;
use read::reads::Reads;
pub use read::reads::Rounds;
use read::touched::Touched;
use read::unapplied::Unapplied;
use ring::closing::Closing;

/// A leader keeps this many entries that no follower needs, if it has the memory.
const SPARE_ENTRIES: u64 = 64;

/// One replica.
#[derive(Debug)]
pub(crate) struct Replica {
    pub(crate) base: Base,
    pub(crate) history: History,
    memory: memory::Memory,
    pub(crate) eviction: eviction::Eviction,
    pub(crate) replies: Replies,
    /// By node that forwards commands here.
    pub(crate) receivers: BTreeMap<NodeId, Receiver>,
    applying: Applying,
    indexing: indexing::Indexing,
    long_commands: LongCommands,
    scripts: scripts::Scripts,
    catch_up: usage::CatchUp,
    pub(crate) lag: lag::Lag,
    pub(crate) noting: clock::Noting,
    /// The term whose leadership ends as soon as its events are published.
    retires_in: Option<Term>,
    backlog: backlog::Backlog,
    lease: lease_length::Lease,
    /// The commands to answer when their entries are applied, in log order.
    waiters: VecDeque<Waiter>,
    /// Whether some of them wait only for the disk here.
    has_local_writes: bool,
    pub(crate) reads: Reads,
    recalled: step_down::Recalled,
    queries: Queries,
    authors: tracking::Authors,
    pub(crate) freshness: Freshness,
    unapplied: Unapplied,
    pub(crate) channels: channels::Channels,
    pub(crate) blocked: blocking::Blocked,
    held: held::Held,
    pub(crate) participant: participant::Participant,
    /// Only in partition 0.
    pub(crate) submissions: submissions::Submissions,
    pub(crate) holds: Holds,
    touched: Touched,
    expiry: expiry::Expiry,
    /// The term and epoch of the last seal, or end of a seal, that was proposed here.
    seal_proposed: (Term, Epoch),
    closing: Closing,
    /// The reads and writes that it has taken as a leader.
    pub(crate) commands: u64,
    pub(crate) demand: demand::Demand,
    pub(crate) snapshot: snapshot::Snapshots,
    pub(crate) feeds: feed::Feeds,
    pub(crate) sparing: sparing::Sparing,
    pub(crate) scrub: scrub::Scrub,
    /// The data lost to damage, until a snapshot of the rest is on disk.
    loss: Option<recover::Loss>,
}

/// A command that waits for its entry to be applied.
#[derive(Clone, Copy, Debug)]
struct Waiter {
    index: Index,
    term: Term,
    origin: Origin,
    proto: Proto,
    /// See [`crate::context::Request::local`].
    local: bool,
}

impl Replica {
    fn with(
        id: PartitionId,
        raft: Raft,
        snapshot: format::Snapshot,
        history: History,
        now: Instant,
    ) -> Self {
        Self {
            base: Base::new(id, raft, snapshot.store, snapshot.stamp, now),
            history,
            memory: memory::Memory::default(),
            eviction: eviction::Eviction::default(),
            replies: snapshot.replies,
            receivers: BTreeMap::new(),
            catch_up: usage::CatchUp::default(),
            lag: lag::Lag::default(),
            retires_in: None,
            noting: clock::Noting::default(),
            backlog: backlog::Backlog::default(),
            lease: lease_length::Lease::default(),
            applying: Applying::default(),
            indexing: indexing::Indexing::default(),
            long_commands: LongCommands::default(),
            scripts: scripts::Scripts::default(),
            waiters: VecDeque::new(),
            has_local_writes: false,
            reads: Reads::default(),
            recalled: step_down::Recalled::default(),
            queries: Queries::default(),
            authors: tracking::Authors::default(),
            freshness: Freshness::default(),
            unapplied: Unapplied::default(),
            channels: channels::Channels::default(),
            blocked: blocking::Blocked::default(),
            held: held::Held::default(),
            participant: participant::Participant::default(),
            submissions: submissions::Submissions::default(),
            holds: Holds::default(),
            touched: Touched::default(),
            expiry: expiry::Expiry::default(),
            seal_proposed: (Term(0), Epoch(0)),
            closing: Closing::default(),
            commands: 0,
            demand: demand::Demand::default(),
            snapshot: snapshot::Snapshots::default(),
            feeds: feed::Feeds::default(),
            sparing: sparing::Sparing::default(),
            scrub: scrub::Scrub::default(),
            loss: None,
        }
    }

    /// Whether the applied state may lack a write that WAIT has confirmed, and that concerns a
    /// read. WAIT counts no learner, and an outgoing voter is not told when it stops counting.
    pub(crate) fn may_miss_write(&mut self, read: &Request<'_>, context: &Context<'_>) -> bool {
        if !self.base.raft.config().voters.contains(&context.config.node) {
            return true;
        }
        self.unapplied.concerns(read.spec, &read.args, &self.base.raft.log, self.base.applied)
    }

    /// Whether its limits keep a command of a node out. It takes no writes while it proposes a
    /// large batch.
    #[inline(always)]
    pub(crate) fn busy(&self, from: NodeId, writes: bool, context: &Context<'_>) -> bool {
        let config = context.config;
        let mut queued = self.held.bytes();
        // A read adds nothing to the log, but it may be held.
        if writes {
            let open = self.base.raft.log.bytes_after(self.base.raft.commit());
            queued += open as usize + self.base.batch.bytes() + self.submissions.bytes();
        }
        if writes && !self.memory.write_order.admits(from, self.has_log_headroom(), context) {
            return true;
        }
        queued > config.limits.uncommitted_bytes
            || self.recalled.bytes() > config.limits.outbox_bytes
            || self.reads.len() + self.channels.len() + self.held.len()
                >= config.limits.waiting_reads
            || !self.reads.fits(config.limits.waiting_bytes)
    }

    /// Takes a message from another node that concerns this partition.
    pub(crate) fn receive(
        &mut self,
        from: NodeId,
        message: &Message<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let raft = &mut self.base.raft;
        if !raft.screen(message) {
            return Ok(());
        }
        match message {
            Message::AppendEntries(append) => self.on_append(from, append, context)?,
            Message::AppendReply(reply) => raft.on_append_reply(from, reply, &mut context.raft()),
            Message::AppendRefused(refused) => {
                raft.on_append_refused(from, refused, &mut context.raft());
            }
            Message::RequestVote(vote) => raft.on_request_vote(from, vote, &mut context.raft()),
            Message::RequestVoteReply(vote) => {
                raft.on_request_vote_reply(from, vote, &mut context.raft());
            }
            Message::InstallSnapshot(chunk) => self.on_chunk(from, chunk, context)?,
            Message::InstallSnapshotReply(taken) => {
                self.feeds.on_reply(from, taken, context.now.mono);
            }
            Message::TimeoutNow { term, last, .. } => {
                raft.on_timeout_now(from, *term, *last, &mut context.raft());
            }
            Message::Resigned { term, .. } => raft.on_resigned(from, *term, &mut context.raft()),
            Message::Digest { index, digest, corrupt, .. } => {
                let report =
                    scrub::DigestReport { index: *index, digest: *digest, corrupt: *corrupt };
                self.scrub.on_digest(&mut self.base, &self.feeds, from, report, context);
            }
            Message::DiskShare(share) => self.sparing.on_share(from, *share, context.now.mono),
            Message::Blank { ask, .. } => raft.on_blank(from, *ask, &mut context.raft()),
            Message::AskRepairs(question) => {
                raft.on_ask_repairs(from, *question, &mut context.raft());
            }
            Message::Repairs(reply) => raft.on_repairs(from, *reply, &mut context.raft()),
            Message::History(report) => raft.on_history(from, report, &mut context.raft())?,
            other => unreachable!("the engine takes {other:?} itself"),
        }
        Ok(())
    }

    /// Entries from a leader.
    fn on_append(
        &mut self,
        from: NodeId,
        append: &AppendEntries<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        if self.snapshot.installing()
            || !self.has_turn_for(append, context)
            || !sparing::takes(append, &self.base.raft, context)
        {
            return Ok(());
        }
        // Applying relies on this check, and cannot refuse an entry any more.
        let mut reader = Reader::new(append.entries);
        while let Some((_, bytes)) = take_entry(&mut reader)? {
            verify(bytes)?;
        }
        let last = self.base.raft.log.last();
        // The append may replace the entries of writes that this replica has taken as a leader.
        if !self.waiters.is_empty() && self.base.raft.term() <= append.term {
            step_down::copy_writes(self, context);
        }
        self.base.raft.on_append(from, append, &mut context.raft())?;
        if append.term == self.base.raft.term() {
            self.lag.hear(append.term, append.commit, context.now.mono, &context.config.timing);
        }
        if append.term == self.base.raft.term() && self.base.raft.is_led_by(from) {
            self.base.follow_leader_clock(append, context);
            self.catch_up.hear(append.commit, last, context);
        }
        Ok(())
    }

    /// The engine's timer for this partition has run out.
    pub(crate) fn tick(&mut self, context: &mut Context<'_>) {
        self.base.raft.await_news(context.ring, &mut context.raft());
        self.base.raft.tick(&mut context.raft());
        if self.base.raft.unclean_due(context.config).is_some_and(|at| at <= context.now.mono) {
            self.base.campaign_unclean(context);
        }
        self.expire_if_due(context);
        self.scrub.compare_if_due(&mut self.base, context);
        self.scrub.repair_if_due(&mut self.base, &mut self.feeds, &self.snapshot, context);
    }

    /// Ends a turn of this partition: proposes, commits, applies, answers and sends.
    ///
    /// The phases run in that order, but each is named only for its main work. Later phases may
    /// append entries too, and a write is answered as it is applied.
    pub(crate) fn finish(&mut self, outbox: &mut Outbox, context: &mut Context<'_>) {
        self.propose_phase(outbox, context);
        self.commit_phase(context);
        self.apply_phase(outbox, context);
        self.reply_phase(outbox, context);
        self.send_phase(outbox, context);
        if self.retires_in.is_some() {
            self.resume_retiring(outbox, context);
        }
    }

    /// Puts the writes of this turn into the log, behind the commands that have waited.
    #[inline]
    fn propose_phase(&mut self, outbox: &mut Outbox, context: &mut Context<'_>) {
        self.open_term(context);
        self.pass_on_recalled(outbox, context);
        if self.participant.is_active {
            participant::unlock(self, context);
        }
        self.release_held(outbox, context);
        outbox.flush_into(self, context);
        if self.participant.is_active {
            participant::lock(self, outbox, context);
        }
        self.lease.renew(&mut self.base, context);
        self.propose_batch(context);
        self.base.mark_damage(context);
        self.queries.sync_log(&mut self.base, context);
    }

    /// Commits the entries that a majority has on disk.
    #[inline]
    fn commit_phase(&mut self, context: &mut Context<'_>) {
        self.base.raft.advance_commit(&mut context.raft());
    }

    /// Applies committed entries, and proposes the commands that have waited for that.
    #[inline]
    fn apply_phase(&mut self, outbox: &mut Outbox, context: &mut Context<'_>) {
        self.apply(outbox, context);
        if self.base.store.has_indexes(context.config.ordered_keyspaces) {
            self.keep_indexes(context);
        }
        apply::report_flush(&mut self.base, context);
        self.backlog.reach(reads::Position::after(self.base.applied), context);
        if self.long_commands.has_write() || self.scripts.has_write() {
            self.backlog.note_long(context.now.mono);
        }
        if outbox.awaits_own_log() {
            // With all entries applied, the log clock may have jumped.
            self.note_offset(context);
            outbox.flush_into(self, context);
            self.propose_batch(context);
        }
    }

    /// Serves the transactions, reads, subscribers and queries that are ready.
    #[inline]
    fn reply_phase(&mut self, outbox: &mut Outbox, context: &mut Context<'_>) {
        if self.participant.is_active {
            participant::serve(self, context);
        } else if self.base.id == PartitionId::RING {
            self.submissions.return_if_deposed(&self.base, context);
        }
        self.return_quota(context);
        self.resume_script_read(context);
        self.reply_to_local_writes(context);
        if self.sparing.has_full_follower() {
            self.give_up_waiting(context);
        }
        self.serve_reads(outbox, context);
        let Self { channels, base, reads, long_commands, .. } = self;
        if let Some(returned) = channels.serve(base, reads, long_commands, context) {
            self.give_back(returned, outbox, context);
        }
        self.blocked.serve(&self.base, context);
        self.report_running(context);
        let is_within_entry = self.is_within_entry();
        self.queries.serve(&mut self.base, &self.participant, is_within_entry, context);
    }

    /// Adds the entries that a leader owes on its own account, and sends acknowledgements, entries
    /// and snapshots. Then frees what is no longer needed.
    #[inline]
    fn send_phase(&mut self, outbox: &mut Outbox, context: &mut Context<'_>) {
        let now = context.now.mono;
        let timing = &context.config.timing;
        if self.base.raft.leads() {
            self.lag.hear(self.base.raft.term(), self.base.raft.commit(), now, timing);
            self.base.follow_ring(context);
            self.lease.fit(&mut self.base, context);
            self.follow_reshard(context);
            self.follow_closing(context);
            self.note_offset(context);
        }
        brake::acknowledge(&mut self.base, &self.memory, &self.scrub, context);
        self.base.raft.has_duties = self.reads.needs_leader()
            || self.channels.owes_events(&self.base, context)
            || self.base.owes_parts(context);
        self.base.raft.send_appends(&mut context.raft());
        self.continue_snapshot(context);
        self.catch_up.follow(&self.base, &self.snapshot);
        self.lag.reach(self.base.applied.min(self.base.raft.durable()), now, timing);
        self.release_log(context);
        self.base.store.free(context.config.limits.freed_pages);
        self.reads.end_turn();
        step_down::all(self, outbox, context);
    }

    /// Gives the outbox those commands of a former leadership that can go to the next leader.
    #[inline]
    fn pass_on_recalled(&mut self, outbox: &mut Outbox, context: &mut Context<'_>) {
        step_down::all(self, outbox, context);
        if self.recalled.is_due() {
            self.recalled.pass_on(self.base.id, outbox, context);
        }
    }

    /// When this replica needs a turn even if nothing arrives.
    pub(crate) fn deadline(&self, context: &Context<'_>) -> Option<Instant> {
        let Context { now, config, .. } = *context;
        // The monotonic clock rises from turn to turn, so this is as soon as possible.
        let next_turn = Instant(now.mono.0 + 1);
        let mut at = self.base.raft.deadline(now.mono, config, context.peers);
        let mut sooner = |other: Instant| at = Some(at.map_or(other, |at| at.min(other)));
        if self.base.accepts() {
            if let Some(expiry) = self.expiry_deadline(context) {
                sooner(expiry);
            }
            // Nothing comes between the parts of a large batch.
            let scrub = self.scrub.deadline(now.mono, config);
            if let Some(scrub) = scrub.filter(|_| !self.base.batch.is_cut()) {
                sooner(scrub);
            }
        }
        if let Some(look) = self.base.raft.unclean_due(config) {
            sooner(look.max(next_turn));
        }
        if let Some(repair) = self.scrub.repair_deadline(&self.base, now.mono, config) {
            sooner(repair);
        }
        let runs_script = self.scripts.has_reads() && !self.long_commands.holds_scripts();
        let has_work = runs_script || self.recalled.is_due() || self.is_behind();
        if has_work || self.base.has_part_due(config) || self.base.store.has_waste() {
            sooner(next_turn);
        }
        if self.base.store.has_indexes(context.config.ordered_keyspaces)
            && let Some(indexing) = self.indexing_deadline(context)
        {
            sooner(indexing);
        }
        if let Some(report) = self.long_commands.deadline() {
            sooner(report);
        }
        if let Some(until) = self.queries.deadline() {
            sooner(until);
        }
        if let Some(channels) = self.channels.deadline() {
            sooner(channels);
        }
        if self.participant.is_active
            && let Some(due) = self.participant.deadline(&self.base, now.mono)
        {
            sooner(due);
        }
        if let Some(blocked) = self.blocked.deadline() {
            sooner(blocked);
        }
        if let Some(held) = self.held_deadline(context) {
            sooner(held.max(next_turn));
        }
        if let Some(snapshot) = self.snapshot.deadline(context) {
            sooner(snapshot);
        }
        let feed = self.feeds.deadline(context);
        let brake = brake::deadline(&self.base, &self.memory, &self.scrub, context);
        if let Some(feed) = Instant::earlier(feed, brake) {
            sooner(feed);
        }
        at
    }

    /// Frees entries that are on disk and applied, once all reachable followers have them. If the
    /// log is too long, it does not wait for followers.
    fn release_log(&mut self, context: &Context<'_>) {
        let config = context.config;
        let done = self.settled().0.min(self.base.raft.durable()).min(self.snapshot.hold());
        let max = config.limits.log_bytes.min(self.memory.portion.kept_log) as u64;
        if !self.base.raft.leads() {
            // If this replica leads next, other replicas may need these entries.
            let max = max.min(self.history.spare_bytes() as u64);
            if self.base.raft.log.bytes() > max / 2 {
                self.base.raft.log.shrink(max / 4, done);
            }
            return;
        }
        let max = self.feeds.log_to_hold(max, &self.base.store, context);
        if self.base.raft.log.bytes() > max {
            self.base.raft.log.shrink(max / 2, done);
        }
        let needed = self.base.raft.needed_from().min(done);
        // A few entries more than needed spare a follower that was just replaced a snapshot.
        // A follower with a full disk may need a copy instead, which memory must not hold up.
        let keeps_more = self.memory.portion.keeps_spare_log && !self.base.raft.spares_any();
        let spare = if keeps_more { SPARE_ENTRIES } else { 0 };
        self.base.raft.log.release(Index(needed.0.saturating_sub(spare)));
    }
}

/// Checks that an entry from another node can be decoded.
fn verify(bytes: &[u8]) -> Result<(), Malformed> {
    let entry = entry::decode(bytes)?;
    let mut reader = Reader::new(entry.body);
    match entry.kind {
        entry::Kind::Open | entry::Kind::Check => reader.end()?,
        entry::Kind::Config => drop(Config::take(&mut reader)?),
        entry::Kind::Batch => verify_batch(reader.rest())?,
        // The batch is checked once all its parts are here.
        entry::Kind::Part | entry::Kind::Rest => {}
    }
    Ok(())
}

/// Checks that the operations of a batch can be decoded.
fn verify_batch(body: &[u8]) -> Result<(), Malformed> {
    let mut reader = Reader::new(body);
    while let Some(operation) = entry::take_operation(&mut reader)? {
        crate::command::verify(operation.bytes)?;
    }
    Ok(())
}

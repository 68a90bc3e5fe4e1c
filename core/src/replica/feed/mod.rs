#![doc = include_str!("README.md")]

pub(super) mod brake;
mod copy;
mod flow;
pub(super) mod lag;
mod log;
mod source;

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::budget::Holder;
use crate::config::EngineConfig;
use crate::context::Context;
use crate::event::Event;
use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::message::InstallSnapshotReply;
use crate::outputs::FileId;
use crate::peers::Peers;
use crate::raft::{Disk, Progress, Raft, State};
use crate::replica::snapshot::{Contents, has_headroom_on_disk};
use crate::store::Store;
use crate::time::{Instant, Span};
use crate::wal::{Block, Follower, Needs, Spot, StoredSnapshot, Unreadable, Wal};

use copy::{Copy, End};
use flow::Flow;
use log::LogFeed;
use source::Source;

/// A silent follower keeps its feed for this many [`resend_every`](crate::config::Timing): a
/// minute.
const TIMEOUT_HEARTBEATS: u64 = 240;
/// A log of this many [`log_bytes`](crate::config::Limits) is cheap, however few the keys are.
const CHEAP_LOGS: u64 = 4;
/// A replica of at most this part of [`log_bytes`](crate::config::Limits) is copied from memory.
const SMALL_PART: u64 = 8;
/// A snapshot is too old for a copy if the log behind it exceeds this part of the keys.
const STALE_PART: u64 = 4;

/// The feeds of a leader.
#[derive(Debug, Default)]
pub(crate) struct Feeds {
    list: Vec<Feed>,
    /// The term in which they began.
    term: Term,
    /// The number of copies begun so far.
    runs: u32,
}

/// What a leader does for one follower, until its memory has all that the follower lacks.
#[derive(Debug)]
struct Feed {
    to: Follower,
    log: LogFeed,
    copy: Option<Box<Copy>>,
    flow: Flow,
    /// Whether the follower's keys are wrong, so that it needs a copy whatever its log has.
    needs_repair: bool,
    uses_files: bool,
    /// The first read that has failed. After a second one, the feed uses no files.
    bad: Option<BadFile>,
    /// When the follower was last in reach, with a disk that answers.
    present_at: Instant,
    /// Whether it has finished a copy, so that the log behind that is worth more.
    has_copied: bool,
    /// See [`Event::FeedLacksDisk`].
    lacks_disk_bytes: u64,
    /// [`Wal::displaced_files`] when it began.
    displaced_before: u64,
}

/// A file that cannot be read.
#[derive(Clone, Copy, Debug)]
struct BadFile {
    file: FileId,
    /// The last entry that had to come from files then.
    last: Index,
}

/// The parts of a replica that its feeds use.
pub(super) struct Leader<'a> {
    pub(super) raft: &'a mut Raft,
    pub(super) contents: Contents<'a>,
    /// The replicas that share the memory of the node.
    pub(super) replicas: u64,
    /// Set by a feed that needs a new snapshot on disk.
    pub(super) wants_snapshot: bool,
}

/// How far a follower has come.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Standing {
    pub(crate) taken_bytes: u64,
    /// The rest of its copy, and the entry at which that ends.
    pub(crate) copy: Option<(u64, Index)>,
    pub(crate) lacks_disk_bytes: u64,
}

impl Feeds {
    /// Whether [`Feeds::advance`] has anything to do.
    #[inline]
    pub(super) fn are_due(&self, raft: &Raft, peers: &Peers) -> bool {
        !self.list.is_empty() || raft.stragglers(peers).next().is_some()
    }

    /// Begins, continues and ends feeds. Each turn does a small part.
    pub(super) fn advance(&mut self, leader: &mut Leader<'_>, context: &mut Context<'_>) {
        self.begin_term(leader.raft, leader.contents.store, context);
        let nodes: Vec<_> = leader.raft.stragglers(context.peers).map(|it| it.node).collect();
        for node in nodes {
            let to = Follower { partition: leader.contents.partition, node };
            self.open(to, leader.raft, context);
        }
        self.list.retain_mut(|feed| {
            let goes_on = feed.advance(leader, &mut self.runs, context);
            if !goes_on {
                feed.end(leader.contents.store, context);
            }
            goes_on
        });
    }

    /// A follower's keys are wrong, so it gets a copy even if its log is complete.
    pub(super) fn repair(
        &mut self,
        to: Follower,
        raft: &Raft,
        store: &mut Store,
        context: &mut Context<'_>,
    ) {
        self.begin_term(raft, store, context);
        let feed = self.open(to, raft, context);
        feed.needs_repair |= !feed.sends_repair();
    }

    /// Whether a follower gets a copy because its keys are wrong, now or soon.
    pub(super) fn repairs(&self, node: NodeId) -> bool {
        self.of(node).is_some_and(|feed| feed.needs_repair || feed.sends_repair())
    }

    /// Takes the number of the chunk that a follower waits for.
    pub(super) fn on_reply(&mut self, from: NodeId, reply: &InstallSnapshotReply, now: Instant) {
        let feed = self.list.iter_mut().find(|feed| feed.to.node == from);
        if let Some(Feed { copy: Some(copy), flow, .. }) = feed {
            copy.on_reply(reply, flow, now);
        }
    }

    /// Takes the bytes that were read for a follower. Returns false if they show a bad file.
    pub(super) fn on_read(
        &mut self,
        node: NodeId,
        block: &Block<'_>,
        raft: &mut Raft,
        context: &mut Context<'_>,
    ) -> bool {
        let is_served = raft.follower(node).is_none_or(|follower| !follower.is_spared());
        let is_current = raft.leading_term() == Some(self.term) && is_served;
        let feed = self.list.iter_mut().find(|feed| feed.to.node == node && is_current);
        let Some(feed) = feed else { return true };
        let read = match feed.copy.as_mut().filter(|copy| !copy.is_repair()) {
            Some(copy) => copy.on_read(block, context),
            None => feed.log.on_read(feed.to, block, &mut feed.flow, raft, context),
        };
        if read == Err(Unreadable) {
            let Spot { file, offset } = block.spot;
            context.out.events.push(Event::ReadFailed { file, offset });
            let earlier = feed.bad.replace(BadFile { file, last: raft.log.before() });
            // A new snapshot gets around one bad file. After a second one, only memory is trusted.
            feed.uses_files &= earlier.is_none();
        }
        read.is_ok()
    }

    /// Adds the files that the followers of this replica need, if it leads.
    pub(crate) fn add_needs(
        &self,
        id: PartitionId,
        (raft, store): (&Raft, &Store),
        needs: &mut Needs,
        context: &Context<'_>,
    ) {
        let Some(leading) = raft.leading() else { return };
        for follower in &leading.progress {
            let feed = self.of(follower.node).filter(|_| self.term == raft.term());
            let is_active =
                feed.is_some_and(|it| it.flow.has_moved(feed_timeout(context.config), context));
            let copy = feed.and_then(|feed| feed.copy.as_deref()).filter(|it| !it.is_repair());
            if let Some(copy) = copy {
                copy.file().inspect(|file| needs.add_snapshot(*file));
                needs.add_log(context.wal, id, copy.index(), is_active);
            } else if follower.state != State::Snapshot {
                // A follower that has not replied may lack more, but hardly less.
                let min = lacks(id, raft, follower.next.previous(), context.wal);
                if is_active || min <= cheap_log(store, context.config) {
                    needs.add_log(context.wal, id, follower.matched, is_active);
                }
            }
        }
    }

    /// The bytes of log to hold in memory, instead of `max`: without files, a follower needs the
    /// entries behind its copy from there.
    #[inline]
    pub(super) fn log_to_hold(&self, max: u64, store: &Store, context: &Context<'_>) -> u64 {
        let waits = |feed: &Feed| {
            let is_copying = feed.copy.is_some() && feed.flow.taken_bytes() > 0;
            let needs_log = feed.has_copied || is_copying;
            !feed.uses_files && needs_log && feed.is_present(context.peers)
        };
        if self.list.iter().any(waits) {
            max.saturating_mul(CHEAP_LOGS).max(store.live_memory() as u64)
        } else {
            max
        }
    }

    /// Bytes of the old values that copies from memory keep until they are sent.
    pub(super) fn memory(&self, store: &Store) -> usize {
        self.list.iter().filter_map(|feed| feed.copy.as_ref()).map(|it| it.memory(store)).sum()
    }

    /// A follower that a copy is on its way to.
    pub(crate) fn receiver(&self) -> Option<NodeId> {
        self.list.iter().find(|feed| feed.copy.is_some()).map(|feed| feed.to.node)
    }

    /// How far a follower has come, if it has a feed.
    pub(crate) fn standing(&self, node: NodeId) -> Option<Standing> {
        self.of(node).map(|feed| Standing {
            taken_bytes: feed.flow.taken_bytes(),
            copy: feed.copy.as_ref().map(|copy| (copy.left_bytes(), copy.index())),
            lacks_disk_bytes: feed.lacks_disk_bytes,
        })
    }

    #[inline]
    pub(super) fn deadline(&self, context: &Context<'_>) -> Option<Instant> {
        self.list.iter().map(|feed| feed.flow.wake(context)).min()
    }

    /// Ends the feeds of an earlier term.
    fn begin_term(&mut self, raft: &Raft, store: &mut Store, context: &mut Context<'_>) {
        if raft.leading_term() != Some(self.term) {
            self.list.drain(..).for_each(|mut feed| feed.end(store, context));
            self.term = raft.term();
        }
    }

    /// The feed of a follower. It begins now if there is none.
    fn open(&mut self, to: Follower, raft: &Raft, context: &Context<'_>) -> &mut Feed {
        let place = self.list.iter().position(|feed| feed.to == to).unwrap_or_else(|| {
            self.list.push(Feed {
                to,
                log: LogFeed::default(),
                copy: None,
                flow: Flow::new(raft, context),
                needs_repair: false,
                uses_files: true,
                bad: None,
                present_at: context.now.mono,
                has_copied: false,
                lacks_disk_bytes: 0,
                displaced_before: context.wal.displaced_files(),
            });
            self.list.len() - 1
        });
        &mut self.list[place]
    }

    fn of(&self, node: NodeId) -> Option<&Feed> {
        self.list.iter().find(|feed| feed.to.node == node)
    }
}

impl Feed {
    /// Returns whether the follower still needs it.
    fn advance(
        &mut self,
        leader: &mut Leader<'_>,
        runs: &mut u32,
        context: &mut Context<'_>,
    ) -> bool {
        let node = self.to.node;
        if self.is_present(context.peers) {
            self.present_at = context.now.mono;
        }
        let is_gone = context.now.mono.since(self.present_at) >= feed_timeout(context.config);
        let Some(follower) = leader.raft.follower(node).filter(|_| !is_gone) else { return false };
        self.flow.begin_turn(context);
        if follower.is_spared() {
            // A repair stays due. Otherwise each request for it would verify all keys here again.
            self.needs_repair |= self.sends_repair();
            self.log = LogFeed::default();
            self.end(leader.contents.store, context);
            return self.needs_repair;
        }
        self.review_copy(leader, context);
        self.review_log(leader, context);
        if self.copy.is_none() && context.peers.connected(node) {
            self.begin_copy(leader, runs, context);
        }
        let follower = *leader.raft.follower(node).expect("it was a follower a moment ago");
        self.send(&follower, leader, context);
        !has_caught_up(&follower, leader.raft, context.config)
            || self.copy.is_some()
            || self.needs_repair
    }

    /// Sends what the window allows, and asks for the next block of a file.
    fn send(&mut self, follower: &Progress, leader: &mut Leader<'_>, context: &mut Context<'_>) {
        let for_log = self.log.advance(self.to.partition, follower, &mut self.flow, context);
        let copy = self.copy.as_mut();
        let for_copy = copy.and_then(|copy| copy.advance(leader, &mut self.flow, context));
        context.wal.reads.want(self.to, for_copy.or(for_log));
        if self.copy.as_ref().is_some_and(|copy| copy.file().is_some()) {
            // Its place among the few copies lapses unless it is renewed.
            self.take_turn(context);
        }
    }

    /// Ends the copy if the follower has it, or if it is of no use any more.
    fn review_copy(&mut self, leader: &mut Leader<'_>, context: &mut Context<'_>) {
        let Some(copy) = &self.copy else { return };
        let node = self.to.node;
        let is_of_use = self.is_of_use(copy, leader, context);
        let raft = &mut *leader.raft;
        let store = &mut *leader.contents.store;
        let follower = raft.follower(node).expect("a feed has a follower");
        let end = copy.end(follower, raft, context).or((!is_of_use).then_some(End::GivenUp));
        let Some(end) = end else { return };
        // A probe tells whether the follower has the copy. Without the log behind it, that is no
        // help.
        if follower.state == State::Snapshot && !copy.is_repair() && end != End::Removed {
            raft.snapshot_over(node, context.now.mono);
            self.flow.wake_at(context.now.mono);
        }
        self.has_copied = end == End::Taken;
        if end == End::Removed {
            self.note_removal(store, context);
        }
        self.end(store, context);
    }

    /// Whether it is better to go on with a copy than to begin a new one later.
    fn is_of_use(&self, copy: &Copy, leader: &Leader<'_>, context: &Context<'_>) -> bool {
        let raft = &*leader.raft;
        let store = &*leader.contents.store;

        // A copy from memory keeps old values, so it waits for an absent follower only while these
        // fit into its share.
        if !self.is_present(context.peers) {
            let may_wait = copy.memory(store) as u64 <= part_of_share(leader.replicas, context);
            if !may_wait {
                return false;
            }
        }
        if copy.file().is_some_and(|file| !self.trusts(file)) {
            return false;
        }

        // A copy is too old once a new one is much cheaper than the log behind it. No newer copy
        // could spare the follower the entries that are not committed.
        let after = |index| lacks(self.to.partition, raft, index, context.wal);
        let behind = after(copy.index()).saturating_sub(after(raft.commit()));
        copy.is_repair() || behind <= 2 * cheap_log(store, context.config)
    }

    /// Gives up the log if a copy is cheaper.
    fn review_log(&mut self, leader: &mut Leader<'_>, context: &mut Context<'_>) {
        let Follower { partition, node } = self.to;
        let store = &*leader.contents.store;
        let follower = *leader.raft.follower(node).expect("a feed has a follower");
        if follower.state == State::Files {
            // A feed that has begun gets more room, so that a burst of writes does not undo it.
            let times = if self.has_copied || self.log.has_begun() { 2 } else { 1 };
            let bytes = lacks(partition, leader.raft, follower.next.previous(), context.wal);
            let is_cheap = bytes <= times * cheap_log(store, context.config);
            // Wrong keys need a copy anyway.
            if !is_cheap || !self.trusts_log(follower.next.previous()) || follower.barred {
                self.log = LogFeed::default();
                leader.raft.demand_snapshot(node);
            } else if self.log.begin() {
                context.out.events.push(Event::LogSending { partition, to: node, bytes });
            }
        } else if follower.state == State::Snapshot && core::mem::take(&mut self.log).has_begun() {
            let has_moved = self.flow.has_moved(feed_timeout(context.config), context);
            if has_moved && follower.matched > Index(0) {
                self.note_removal(store, context);
            }
        }
    }

    /// The files that the follower was reading have given way.
    fn note_removal(&mut self, store: &Store, context: &mut Context<'_>) {
        if context.wal.displaced_files() == self.displaced_before {
            // They went before this feed had asked for them, so more disk would not have helped.
            return;
        }
        // Writes that are slower than the follower add less log during a copy than it has bytes.
        let bytes = (store.live_memory() as u64).max(context.config.limits.segment_bytes);
        let Follower { partition, node } = self.to;
        self.lacks_disk_bytes = bytes;
        context.out.events.push(Event::FeedLacksDisk { partition, to: node, bytes });
    }

    /// Begins a copy if the follower needs one, and a source is ready.
    fn begin_copy(&mut self, leader: &mut Leader<'_>, runs: &mut u32, context: &mut Context<'_>) {
        let follower = *leader.raft.follower(self.to.node).expect("a feed has a follower");
        let source = match follower.state {
            State::Snapshot if leader.raft.may_send_snapshots() => {
                self.choose_source(&follower, leader, context)
            }
            State::Pipeline if self.needs_repair => {
                // A new leader may have applied fewer entries than the follower's own snapshot
                // holds. To replace that snapshot would leave a gap on the follower's disk.
                let inherited = leader.raft.leading().map(|leading| leading.inherited);
                let has_applied = leader.contents.settled.map(|(index, _)| index) >= inherited;
                has_applied.then(|| Source::of_memory(self.to.node, leader)).flatten()
            }
            State::Probe | State::Pipeline | State::Files | State::Snapshot => None,
        };
        let Some(source) = source else { return };
        let term = leader.raft.term();
        let is_repair = follower.state == State::Pipeline;
        *runs = runs.wrapping_add(1);
        self.copy = Some(Box::new(Copy::begin(self.to, term, *runs, source, is_repair, context)));
        self.needs_repair = false;
        self.has_copied = false;
        self.flow = Flow::new(leader.raft, context);
    }

    /// The source of a copy, unless that has to wait.
    fn choose_source(
        &self,
        follower: &Progress,
        leader: &mut Leader<'_>,
        context: &mut Context<'_>,
    ) -> Option<Source> {
        let id = self.to.partition;
        let limits = &context.config.limits;
        let data = leader.contents.store.live_memory() as u64;
        let small =
            part_of_share(leader.replicas, context).min(limits.log_bytes as u64 / SMALL_PART);
        // A file may have keys that are deleted since, for which a full disk has no room.
        if !self.uses_files || data <= small || follower.disk != Disk::Free {
            return Source::of_memory(self.to.node, leader);
        }
        if !self.take_turn(context) {
            return None;
        }
        let wal = &*context.wal;
        let newest = wal.stored_snapshots(id).next().filter(|it| self.trusts(it.file_id()));
        let usable = newest.filter(|it| self.may_send(it, follower, leader, context));
        if let Some(snapshot) = usable {
            return Some(Source::of_file(&snapshot, data));
        }
        // A new snapshot helps only if it would contain more entries than the newest one.
        let (settled, _) = leader.contents.settled?;
        let helps = newest.map_or(Index(0), |snapshot| snapshot.last().0) < settled;
        if helps && has_headroom_on_disk(leader.contents.partition, data, context) {
            leader.wants_snapshot = true;
            return None;
        }
        Source::of_memory(self.to.node, leader)
    }

    /// Whether a snapshot on disk, and the log behind it, bring the follower up to date.
    fn may_send(
        &self,
        snapshot: &StoredSnapshot,
        follower: &Progress,
        leader: &Leader<'_>,
        context: &Context<'_>,
    ) -> bool {
        let id = self.to.partition;
        let raft = &*leader.raft;
        let wal = &*context.wal;
        let (index, term) = snapshot.last();
        let data = leader.contents.store.live_memory() as u64;
        let max_behind = (data / STALE_PART).max(context.config.limits.log_bytes as u64);
        // No snapshot is newer than one that is still being written.
        let is_fresh = !snapshot.is_complete || lacks(id, raft, index, wal) <= max_behind;
        // The follower goes on with the next entry, so the leader's log must continue the snapshot.
        let has_log = self.trusts_log(index) && term_at(id, raft, index, wal) == Some(term);
        let is_news = index >= follower.next;
        is_fresh && has_log && is_news
    }

    /// Whether it is among the few feeds of this engine that may copy a file to this follower.
    fn take_turn(&self, context: &mut Context<'_>) -> bool {
        // A feed has a turn in each `resend_every`, unless its replica is deleted.
        let until = context.now.mono.plus(Span(4 * context.config.timing.resend_every.0));
        context.wal.reads.admit_copy(self.to, context.now.mono..until)
    }

    /// Whether a copy is on its way that replaces the follower's wrong keys.
    fn sends_repair(&self) -> bool {
        self.copy.as_ref().is_some_and(|copy| copy.is_repair())
    }

    /// Whether it may read this snapshot file.
    fn trusts(&self, snapshot: FileId) -> bool {
        self.uses_files && self.bad.is_none_or(|bad| bad.file != snapshot)
    }

    /// Whether it may read the entries after `index` from the segments.
    fn trusts_log(&self, index: Index) -> bool {
        let is_later = |bad: BadFile| !matches!(bad.file, FileId::Segment(_)) || index >= bad.last;
        self.uses_files && self.bad.is_none_or(is_later)
    }

    /// Drops the copy, if any, and the read that the feed waits for.
    fn end(&mut self, store: &mut Store, context: &mut Context<'_>) {
        self.copy.take().inspect(|copy| copy.release(store));
        context.wal.reads.forget(self.to);
    }

    /// Whether the follower is in reach, and its disk answers.
    fn is_present(&self, peers: &Peers) -> bool {
        peers.connected(self.to.node) && peers.fit(self.to.node)
    }
}

/// Whether the leader's memory has all that a follower lacks, with room to spare for new entries.
fn has_caught_up(follower: &Progress, raft: &Raft, config: &EngineConfig) -> bool {
    let is_near = |bytes| bytes <= config.limits.log_bytes as u64 / 2;
    follower.state == State::Pipeline && raft.lacks(follower.node).is_some_and(is_near)
}

/// The approximate bytes of the entries after `index`, as far as memory or files have them.
pub(crate) fn lacks(id: PartitionId, raft: &Raft, index: Index, wal: &Wal) -> u64 {
    let in_memory = raft.log.bytes_after(index.max(raft.log.before()));
    if index < raft.log.before() { wal.stored_bytes(id, index).max(in_memory) } else { in_memory }
}

/// Whether a follower is catching up, or may soon return to do so. Only this leader keeps the files
/// for that, so a successor would have to begin a copy.
pub(crate) fn needs_leader(raft: &Raft, context: &Context<'_>) -> bool {
    raft.followers().any(|node| {
        if context.peers.connected(node) {
            raft.lacks(node).is_none()
        } else {
            !context.peers.steady(node, context.now.mono, feed_timeout(context.config))
        }
    })
}

/// The term of an entry, if the leader can send all later ones.
pub(super) fn term_at(id: PartitionId, raft: &Raft, index: Index, wal: &Wal) -> Option<Term> {
    raft.log.term(index).or_else(|| wal.stored_term(id, index))
}

/// The most bytes of log that are cheaper to send than a copy.
fn cheap_log(store: &Store, config: &EngineConfig) -> u64 {
    (config.limits.log_bytes as u64).saturating_mul(CHEAP_LOGS).max(store.live_memory() as u64)
}

/// The bytes of old values that a copy from memory may keep without borrowing from the keys.
fn part_of_share(replicas: u64, context: &Context<'_>) -> u64 {
    context.accounts.budget().share(Holder::Snapshots) as u64 / replicas
}

/// How long a silent follower keeps its feed.
fn feed_timeout(config: &EngineConfig) -> Span {
    Span(config.timing.resend_every.0 * TIMEOUT_HEARTBEATS)
}

//! Snapshots of a partition. A replica makes them from memory while it goes on. They are for its
//! own disk, or for a follower that needs freed entries. It takes them in from a leader.

mod make;
mod take;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use crate::config::EngineConfig;
use crate::ids::{Index, NodeId, Term};
use crate::peers::Peers;
use crate::replica::state::Snapshot;
use crate::store::Store;
use crate::time::{Instant, Span};

/// The snapshots of a replica: one that it makes, and one that it takes in.
#[derive(Debug, Default)]
pub(crate) struct Snapshots {
    making: Option<Box<Making>>,
    taking: Option<Taking>,
    /// Followers whose keys are wrong.
    repair: VecDeque<NodeId>,
    /// Whether the disk should get a snapshot.
    wanted: bool,
    /// The last entry in the disk's newest snapshot. Another one of the same index would free no
    /// log.
    newest: Index,
    /// The items that writes have visited since then, beyond what their bytes in the log suggest.
    pub(crate) replay_items: u64,
    /// The number of snapshots begun so far.
    runs: u32,
    /// The follower that the last one was begun for.
    last_to: Option<NodeId>,
    /// A follower that has installed one and still lacks the log behind it, and the size of that
    /// snapshot.
    catching_up: Option<(NodeId, u64)>,
    /// The store that a snapshot has just replaced, if backups still read it.
    pub(crate) replaced: Option<Box<Store>>,
}

/// A snapshot that this replica makes.
#[derive(Debug)]
struct Making {
    /// `None` for this node's own disk.
    to: Option<NodeId>,
    term: Term,
    /// Distinguishes snapshots of the same term and index.
    run: u32,
    index: Index,
    /// The term of the entry at `index`.
    index_term: Term,
    force: bool,
    /// The next chunk to make.
    next: u32,
    /// Whether the last chunk was made.
    done: bool,
    /// Bytes of all chunks made.
    made: u64,
    /// Bytes sent beyond the speed of moves, to outrun the writes.
    unpaced: u64,
    /// Chunks sent and not acknowledged. `acked` is the number of the first.
    window: VecDeque<Vec<u8>>,
    /// Bytes of these chunks.
    window_bytes: usize,
    acked: u32,
    /// The next chunk has to wait, because the window is full or the disk is busy.
    waits: bool,
    /// The next chunk for a learner waits until then.
    paced_until: Instant,
    moved_at: Instant,
    /// When the follower last took a chunk.
    taken_at: Instant,
}

/// A snapshot that this replica takes in.
#[derive(Debug)]
struct Taking {
    from: NodeId,
    term: Term,
    run: u32,
    index: Index,
    index_term: Term,
    force: bool,
    next: u32,
    /// The answer to the last chunk is due, but the disk is busy.
    owes: bool,
    snapshot: Snapshot,
    /// All chunks are here, and on their way to the disk.
    complete: bool,
    /// When the last chunk came.
    heard_at: Instant,
    /// Chunks after a gap, by number, and whether each is the last. Without them, every chunk that
    /// overtakes another would be lost and sent again.
    ahead: BTreeMap<u32, (Vec<u8>, bool)>,
}

impl Snapshots {
    /// Requests a snapshot for the disk, if entries up to `applied` make it worth while.
    pub(crate) fn want(&mut self, applied: Index) {
        self.wanted |= self.making.is_none() && self.taking.is_none() && applied > self.newest;
    }

    /// Requests a snapshot that replaces the damaged one up to `index`.
    pub(crate) fn replace(&mut self, index: Index) {
        (self.wanted, self.newest) = (true, index);
    }

    /// A follower's keys are wrong, so it gets a snapshot even if its log is complete.
    pub(crate) fn repair(&mut self, node: NodeId) {
        if !self.repairs(node) {
            self.repair.push_back(node);
        }
    }

    /// Whether a follower gets a snapshot because its keys are wrong, now or soon.
    pub(crate) fn repairs(&self, node: NodeId) -> bool {
        let making = self.making.as_ref();
        self.repair.contains(&node)
            || making.is_some_and(|making| making.force && making.to == Some(node))
    }

    /// Bytes of the keys of the snapshot on its way in, if there is one.
    pub(crate) fn received(&self) -> Option<usize> {
        Some(self.taking.as_ref()?.snapshot.store.live_memory())
    }

    /// The follower that a snapshot is on its way to.
    pub(crate) fn receiver(&self) -> Option<NodeId> {
        self.making.as_ref()?.to
    }

    /// The bytes of log to hold, instead of `most`. A follower that gets a snapshot will also need
    /// the entries after it. While they are smaller than the snapshot, they are cheaper than a new
    /// one. A follower that takes no chunk may never do so.
    pub(crate) fn log_to_hold(&mut self, most: u64, lags: impl Fn(NodeId) -> bool) -> u64 {
        self.catching_up.take_if(|(node, _)| !lags(*node));
        let sending = self.making.as_ref().filter(|making| making.to.is_some() && making.acked > 0);
        let sent = self.catching_up.map(|(_, bytes)| bytes);
        sent.max(sending.map(|making| making.made)).map_or(most, |bytes| bytes.max(most * 4))
    }

    /// Whether a complete snapshot is on its way to the disk. Meanwhile the old log takes no
    /// entries.
    pub(crate) fn installing(&self) -> bool {
        self.taking.as_ref().is_some_and(|taking| taking.complete && !taking.force)
    }

    /// Whether the right keys have arrived and are on their way to the disk.
    pub(crate) fn has_repair(&self) -> bool {
        self.taking.as_ref().is_some_and(|taking| taking.complete && taking.force)
    }

    /// Entries after this one must stay in memory.
    pub(crate) fn hold(&self) -> Index {
        let forced = self.taking.as_ref().filter(|taking| taking.force);
        forced.map_or(Index(u64::MAX), |taking| taking.index)
    }

    pub(crate) fn deadline(
        &self,
        now: Instant,
        config: &EngineConfig,
        peers: &Peers,
    ) -> Option<Instant> {
        let taking = self.taking.as_ref().filter(|taking| !taking.complete);
        let taking = taking.map(|taking| taking.until(config));
        Instant::earlier(taking, self.making_deadline(now, config, peers))
    }

    fn making_deadline(
        &self,
        now: Instant,
        config: &EngineConfig,
        peers: &Peers,
    ) -> Option<Instant> {
        let making = self.making.as_ref()?;
        let soonest = Instant(now.0 + 1);
        if !making.waits && !making.done {
            return Some(soonest.max(making.paced_until));
        }
        let to = making.to?;
        // With no chunk left to send again, only the silence of the follower ends the wait.
        let resend = making.resend_after(to, config, peers);
        let wait = if making.window.is_empty() { unheard_after(resend) } else { resend };
        let stuck = making.taken_at.plus(stuck_after(resend));
        Some(making.moved_at.plus(wait).min(stuck).max(soonest))
    }
}

impl Taking {
    /// When it is given up, if no chunk comes. Its leader may have given it up long before.
    fn until(&self, config: &EngineConfig) -> Instant {
        let way = config.way_of(config.limits.snapshot_bytes as u64);
        self.heard_at.plus(stuck_after(Span(config.timing.resend_every.0 + way.0)))
    }
}

impl Making {
    fn new(
        to: Option<NodeId>,
        (term, run): (Term, u32),
        (index, index_term): (Index, Term),
        force: bool,
        now: Instant,
    ) -> Self {
        Self {
            to,
            term,
            run,
            index,
            index_term,
            force,
            next: 0,
            done: false,
            made: 0,
            unpaced: 0,
            window: VecDeque::new(),
            window_bytes: 0,
            acked: 0,
            waits: false,
            paced_until: now,
            moved_at: now,
            taken_at: now,
        }
    }

    /// How long the follower may be silent before its chunks are sent again. More bytes on their
    /// way take longer.
    fn resend_after(&self, to: NodeId, config: &EngineConfig, peers: &Peers) -> Span {
        let unsent = peers.peer(to).map_or(0, |peer| peer.unsent);
        let way = config.way_of((self.window_bytes + unsent) as u64);
        Span(config.timing.resend_every.0 + way.0)
    }
}

/// How long a follower may take to acknowledge a complete snapshot.
fn unheard_after(resend_every: Span) -> Span {
    Span(resend_every.0 * 4)
}

/// How long a follower may accept no chunk before its snapshot is given up.
fn stuck_after(resend_every: Span) -> Span {
    Span(resend_every.0 * 16)
}

//! How slow the disks of this node and the others are, by the reports in heartbeats.
//!
//! A disk is *stalled* while a sync takes longer than [`Timing::disk_stall`]. That alone is no
//! reason to turn to another node, whose disk may be just as slow.
//!
//! **Invariant: a node gives way only to nodes whose disks are at least twice as fast.** The
//! reports decide who leads and how long others wait, but never what is committed.

use crate::config::Timing;
use crate::ids::NodeId;
use crate::peers::{Peer, Peers};
use crate::time::{Instant, Span};

/// A disk outpaces a stalled one if it is faster by this factor. Equal disks differ by less.
const CLEARLY_FASTER: u64 = 2;
/// Stands for the sync of a stalled node that reports no times.
const FOR_EVER: Span = Span::millis(u32::MAX as u64);

/// What an engine tells others about its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskReport {
    /// How long its last sync took; 0 if that was long ago.
    pub(crate) last_sync: Span,
    /// How long it has waited for the sync on its way.
    pub(crate) waiting: Span,
    pub(crate) snapshot: SnapshotStage,
}

/// How far an engine is with the snapshots that it writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SnapshotStage {
    #[default]
    Idle,
    /// It waits for its turn.
    Due,
    Writing,
}

impl DiskReport {
    /// How long a sync takes, at least.
    pub(crate) fn sync_time(self) -> Span {
        self.last_sync.max(self.waiting)
    }
}

/// The disk of another node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PeerDisk {
    pub(crate) report: DiskReport,
    reported_at: Instant,
    /// A node without reports counts as hung until then.
    hangs_until: Instant,
}

impl PeerDisk {
    /// Takes a heartbeat. Before the founding, release 0.7.0 says only whether the disk is stalled,
    /// and a slow disk is so only for the end of each sync.
    pub(crate) fn note(
        &mut self,
        report: Option<DiskReport>,
        is_stalled: bool,
        now: Instant,
        timing: &Timing,
    ) {
        if is_stalled {
            self.hangs_until = now.plus(Span(2 * timing.disk_stall.0));
        }
        let waiting = if now < self.hangs_until { FOR_EVER } else { Span(0) };
        self.report = report.unwrap_or(DiskReport { waiting, ..DiskReport::default() });
        self.reported_at = now;
    }
}

impl Peers {
    /// Whether a node is alive, and its disk keeps up with the one here.
    pub(crate) fn fit(&self, node: NodeId) -> bool {
        let lags = |peer: &Peer| {
            peer.stalled && is_clearly_faster(self.disk.sync_time(), peer.disk.report.sync_time())
        };
        self.peer(node).is_some_and(|peer| peer.alive && !lags(peer))
    }

    /// The disks of all nodes, as the node `me` knows them at `now`.
    pub(crate) fn disks(&self, me: NodeId, now: Instant) -> Disks<'_> {
        Disks { peers: self, me, now }
    }
}

/// Compares the disks of nodes, among them this one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Disks<'p> {
    peers: &'p Peers,
    me: NodeId,
    now: Instant,
}

impl Disks<'_> {
    /// The latest report of a node that is alive.
    pub(crate) fn of(self, node: NodeId) -> Option<DiskReport> {
        if node == self.me {
            return Some(self.peers.disk);
        }
        self.peers.peer(node).filter(|peer| peer.alive).map(|peer| peer.disk.report)
    }

    /// Whether the disk of a node says that it is stalled.
    pub(crate) fn is_stalled(self, node: NodeId) -> bool {
        let own = || node == self.me && self.peers.stalled;
        self.peers.peer(node).map_or_else(own, |peer| peer.stalled)
    }

    /// Whether the disk of `slow` is stalled, and that of `fast` is clearly faster.
    pub(crate) fn outpaces(self, fast: NodeId, slow: NodeId) -> bool {
        let Some((quick, slowly)) = self.of(fast).zip(self.of(slow)) else { return false };
        // A sync may have begun just after the report, and may not have returned since.
        let age = self.peers.peer(fast).map_or(Span(0), |it| self.now.since(it.disk.reported_at));
        let at_most = Span(quick.sync_time().0 + age.0);
        self.is_stalled(slow) && is_clearly_faster(at_most, slowly.sync_time())
    }
}

fn is_clearly_faster(quick: Span, slow: Span) -> bool {
    quick.0 * CLEARLY_FASTER < slow.0
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId(1);
    const OTHER: NodeId = NodeId(2);

    /// Whether the other node outpaces this one, which has waited for `own` ms. Its report is `age`
    /// ms old, and has the last sync and the one on its way.
    fn is_outpaced(own: u64, report: Option<[u64; 2]>, is_stalled: bool, age: u64) -> bool {
        let timing = Timing::default();
        let at = Instant(0);
        let mut peers = Peers::new([OTHER].into_iter(), at);
        peers.hear(OTHER, None, at);
        peers.disk.waiting = Span::millis(own);
        peers.stalled = peers.disk.waiting >= timing.disk_stall;
        let report = report.map(|times| {
            let [last_sync, waiting] = times.map(Span::millis);
            DiskReport { last_sync, waiting, snapshot: SnapshotStage::Idle }
        });
        peers.peer_mut(OTHER).expect("it was added").disk.note(report, is_stalled, at, &timing);
        peers.disks(ME, at.plus(Span::millis(age))).outpaces(OTHER, ME)
    }

    #[test]
    fn only_a_clearly_faster_disk_outpaces_a_stalled_one() {
        assert!(is_outpaced(1_000, Some([2, 0]), false, 150), "this disk alone hangs");
        assert!(!is_outpaced(900, Some([2, 0]), false, 0), "it is not stalled yet");
        assert!(!is_outpaced(1_000, Some([2, 780]), false, 0), "all have just become slow");
        assert!(!is_outpaced(1_000, Some([2, 0]), false, 600), "the report is too old to tell");
        assert!(!is_outpaced(2_900, Some([3_000, 10]), false, 0), "all are slow");
        assert!(is_outpaced(6_100, Some([3_000, 1_500]), true, 0), "and this one hangs");
    }

    #[test]
    fn a_node_without_reports_is_fast_unless_it_is_stalled() {
        assert!(is_outpaced(1_000, None, false, 0));
        assert!(!is_outpaced(60_000, None, true, 0));
    }
}

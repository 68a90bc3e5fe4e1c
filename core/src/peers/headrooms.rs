//! The headroom of this node, and of the nodes that it hears.

use alloc::collections::BTreeMap;

use crate::budget::permits::Permits;
use crate::config::Timing;
use crate::headroom::{Drafted, Lack, Occupancy, Resource};
use crate::ids::{NodeId, PartitionId};
use crate::peers::DiskAllowance;
use crate::peers::drafts::LongDrafts;
use crate::peers::large_calls::LargeCalls;
use crate::peers::under_way::UnderWay;
use crate::time::{Instant, Span};

/// The last report of each node.
#[derive(Debug)]
pub(crate) struct Headrooms {
    reports: BTreeMap<NodeId, Report>,
    /// Commands of fewer bytes fit at all these nodes. 0 if one of them lacks room.
    surely_fits: u64,
    /// What this node has run out of.
    pub(crate) full: Option<Resource>,
    /// Bytes that this engine may still store below the hard limit. Without a budget it has none.
    pub(crate) storable: Option<u64>,
    /// The partition whose quota has room for a result of the largest size, and until when.
    pub(crate) favoured: Option<(PartitionId, Instant)>,
    /// The partitions that need the full disks among their replicas, and until when that counts.
    needing_disks: BTreeMap<PartitionId, Instant>,
    pub(crate) disk_allowance: DiskAllowance,
    /// Bytes of this engine's snapshots that all engines count in the headroom of their node.
    pub(crate) counted_snapshots: u64,
    pub(crate) drafted: Drafted,
    pub(crate) long_drafts: LongDrafts,
    pub(crate) permits: Permits,
    pub(crate) large_calls: LargeCalls,
    pub(crate) under_way: UnderWay,
}

#[derive(Clone, Copy, Debug)]
struct Report {
    headroom: Occupancy,
    /// These two follow from `headroom`. They are kept because each script asks for them.
    lack: Option<Lack>,
    is_out_of_disk: bool,
    at: Instant,
    /// When the node last had room, or made some.
    progress_at: Instant,
    /// The fewest pending bytes since it last had room.
    min_pending: u64,
}

impl Report {
    fn lack_at(&self, now: Instant, timeout: Span) -> Option<Lack> {
        self.lack.map(|lack| match lack {
            Lack::ForNow(resource) if now.since(self.progress_at) >= timeout => {
                Lack::Full(resource)
            }
            Lack::ForNow(_) | Lack::Full(_) => lack,
        })
    }
}

impl Default for Headrooms {
    fn default() -> Self {
        Self {
            reports: BTreeMap::new(),
            surely_fits: u64::MAX,
            full: None,
            storable: None,
            favoured: None,
            needing_disks: BTreeMap::new(),
            disk_allowance: DiskAllowance::UNLIMITED,
            counted_snapshots: 0,
            drafted: Drafted::default(),
            long_drafts: LongDrafts::default(),
            large_calls: LargeCalls::default(),
            permits: Permits::default(),
            under_way: UnderWay::default(),
        }
    }
}

impl Headrooms {
    /// Whether a command of this size needs no closer look.
    #[inline]
    pub(crate) fn surely_fits(&self, bytes: usize) -> bool {
        (bytes as u64) < self.surely_fits
    }

    /// Whether any node lacks room.
    #[inline]
    pub(crate) fn is_tight(&self) -> bool {
        self.surely_fits == 0
    }

    /// Whether this node has reached its hard limit.
    #[inline]
    pub(crate) fn is_overfull(&self) -> bool {
        self.storable == Some(0)
    }

    /// Counts bytes that this engine has stored since its last measurement.
    pub(crate) fn note_stored(&mut self, bytes: usize) {
        self.storable = self.storable.map(|rest| rest.saturating_sub(bytes as u64));
    }

    pub(crate) fn of(&self, node: NodeId) -> Option<&Occupancy> {
        self.reports.get(&node).map(|report| &report.headroom)
    }

    /// Whether the report of a node is recent enough to evict by. The one that ends a shortage may
    /// get lost, so a node repeats its demand with each heartbeat.
    pub(crate) fn is_fresh(&self, node: NodeId, now: Instant, timing: &Timing) -> bool {
        self.reports.get(&node).is_some_and(|it| now.since(it.at).0 < 2 * timing.heartbeat_every.0)
    }

    /// What a node lacks. A lack that has not eased for `timeout` will not end by itself.
    pub(crate) fn lack(&self, node: NodeId, now: Instant, timeout: Span) -> Option<Lack> {
        self.reports.get(&node)?.lack_at(now, timeout)
    }

    /// Whether a node lacks disk, and its own snapshots will not change that.
    pub(crate) fn is_out_of_disk(&self, node: NodeId, now: Instant, timeout: Span) -> bool {
        let Some(report) = self.reports.get(&node) else { return false };
        report.is_out_of_disk || report.lack_at(now, timeout) == Some(Lack::Full(Resource::Disk))
    }

    /// Whether the leader of a partition has said lately that it needs a full disk to commit.
    pub(crate) fn needs_disks(&self, id: PartitionId, now: Instant) -> bool {
        self.needing_disks.get(&id).is_some_and(|until| now < *until)
    }

    /// Takes that word. The leader repeats it in each `resend_every`.
    pub(crate) fn note_need_of_disks(&mut self, id: PartitionId, now: Instant, timing: &Timing) {
        self.needing_disks.insert(id, now.plus(Span(3 * timing.resend_every.0)));
    }

    /// Takes the report of a node, which may be this one.
    pub(crate) fn note(&mut self, node: NodeId, headroom: Occupancy, now: Instant) {
        let lack = headroom.lack();
        let is_stuck = |before: &&Report| {
            let old = before.headroom.used;
            let new = headroom.used;
            match lack.filter(|_| before.lack == lack) {
                Some(Lack::ForNow(Resource::Memory)) => {
                    new.memory >= old.memory && new.pending >= before.min_pending
                }
                Some(Lack::ForNow(Resource::Disk)) => new.files() >= old.files(),
                Some(Lack::Full(_)) | None => false,
            }
        };
        let stuck = self.reports.get(&node).filter(is_stuck);
        let progress_at = stuck.map_or(now, |before| before.progress_at);
        let lacked = self.reports.get(&node).filter(|before| before.lack.is_some());
        let min_pending = lacked.map_or(u64::MAX, |it| it.min_pending).min(headroom.used.pending);
        let is_out_of_disk = headroom.is_out_of_disk();
        let report = Report { headroom, lack, is_out_of_disk, at: now, progress_at, min_pending };
        self.reports.insert(node, report);
        self.surely_fits = self.surely_fits.min(fitting(&headroom));
    }

    /// Forgets the reports from before `oldest`.
    pub(crate) fn forget_before(&mut self, oldest: Instant) {
        self.reports.retain(|_, report| report.at >= oldest);
        self.needing_disks.retain(|_, until| *until >= oldest);
        let each = self.reports.values().map(|report| fitting(&report.headroom));
        self.surely_fits = each.min().unwrap_or(u64::MAX);
    }

    /// Forgets the report of a silent node. Writes do not need that node, so it holds up none.
    pub(super) fn forget(&mut self, node: NodeId) {
        self.reports.remove(&node);
    }
}

fn fitting(headroom: &Occupancy) -> u64 {
    if headroom.lack().is_some() { 0 } else { headroom.tolerance() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::headroom::{Policy, Usage};

    #[test]
    fn writes_wait_while_a_node_works_off_its_entries() {
        let mut headrooms = Headrooms::default();
        let node = NodeId(2);
        let waits = [(0, 900), (20, 800), (25, 850), (30, 800)].map(|(at, pending)| {
            let used = Usage { memory: 50, pending, ..Usage::default() };
            let headroom =
                Occupancy { memory: 100, policy: Policy::NoEviction, disk: u64::MAX, used };
            headrooms.note(node, headroom, Instant(at));
            headrooms.lack(node, Instant(at), Span(10)) == Some(Lack::ForNow(Resource::Memory))
        });
        assert_eq!(waits, [true, true, true, false]);
    }

    #[test]
    fn writes_wait_for_eviction_only_while_it_makes_room() {
        let mut headrooms = Headrooms::default();
        let node = NodeId(2);
        let timeout = Span(10);
        let mut lack = |at, memory| {
            let used = Usage { memory, evictable: 50, ..Usage::default() };
            let headroom =
                Occupancy { memory: 100, policy: Policy::AllKeysLru, disk: u64::MAX, used };
            headrooms.note(node, headroom, Instant(at));
            headrooms.lack(node, Instant(at), timeout)
        };
        let waits = Lack::ForNow(Resource::Memory);
        let refuses = Lack::Full(Resource::Memory);
        assert_eq!([lack(0, 90), lack(20, 130), lack(29, 120)], [None, Some(waits), Some(waits)]);
        assert_eq!([lack(38, 120), lack(39, 120)], [Some(waits), Some(refuses)]);
        assert_eq!([lack(40, 110), lack(41, 99)], [Some(waits), None]);
    }
}

//! What a node that catches up may write between two measurements of its headroom.
//!
//! Leaders stop at its next report, but their windows may hold more than its disk.

use crate::headroom::Occupancy;

/// The committed entries that the followers of one engine may still take.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiskAllowance {
    bytes: u64,
    /// Whether the next message passes whatever its size. A tiny disk would take none otherwise.
    takes_any: bool,
}

impl DiskAllowance {
    pub(crate) const UNLIMITED: Self = Self { bytes: u64::MAX, takes_any: true };

    /// The allowance of one of `engines`. It leaves the room for a snapshot, until the node is out
    /// of disk. From then on, leaders send only what fits.
    pub(crate) fn new(headroom: &Occupancy, is_out_of_disk: bool, engines: u8) -> Self {
        let kept = if is_out_of_disk { 0 } else { headroom.min_free_disk() };
        Self {
            bytes: headroom.free_disk().saturating_sub(kept) / u64::from(engines),
            takes_any: is_out_of_disk || !headroom.needs_compaction(),
        }
    }

    /// Counts the entries of a message. Returns false if they do not fit.
    pub(crate) fn take(&mut self, bytes: usize) -> bool {
        let fits = core::mem::take(&mut self.takes_any) || bytes as u64 <= self.bytes;
        if fits {
            self.bytes = self.bytes.saturating_sub(bytes as u64);
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::headroom::{Policy, Usage};

    #[test]
    fn entries_leave_the_room_for_a_snapshot() {
        let taken = |log, messages: [usize; 3]| {
            let used = Usage { data: 200, largest: 200, log, ..Usage::default() };
            let headroom =
                Occupancy { memory: u64::MAX, policy: Policy::NoEviction, disk: 1_200, used };
            let mut allowance = DiskAllowance::new(&headroom, headroom.is_out_of_disk(), 2);
            messages.map(|bytes| allowance.take(bytes))
        };
        assert_eq!(taken(400, [200, 101, 100]), [true, false, true]);
        assert_eq!(
            taken(400, [301, 1, 1]),
            [true, false, false],
            "any one fits beside the reserve"
        );
        assert_eq!(taken(900, [51, 50, 1]), [false, true, false], "but none within it");
        assert_eq!(taken(1_200, [9, 9, 9]), [true, false, false], "its leader has judged this one");
    }
}

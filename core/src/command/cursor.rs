//! The cursor of SCAN names a partition, and a place in the order of its keys' hashes. So it is
//! valid at every replica.
//!
//! | form | number | meaning |
//! |---|---|---|
//! | bare | `place`, below 2^40 | All keys before the place are done, in all partitions |
//! | short | `2^40 + (partition << 30 \| place >> 10)` | The earlier partitions are done too |
//! | long | `partition << 48 \| place` | The same |
//!
//! Clients keep cursors in doubles, and Lua prints only 14 digits of a number. So they get no
//! long cursor. Nodes still take those, and send them to each other.

use core::ops::Range;

use crate::command::scan::{PLACE_BITS, scan_cursor};
use crate::ids::{Keyspace, PartitionId};
use crate::placement::Partitioning;
use crate::store::Grain;

const SHORT_PLACE_BITS: u32 = Grain::Coarse.bits();
const DROPPED_BITS: u32 = Grain::Fine.bits() - SHORT_PLACE_BITS;
const FIRST_SHORT: u64 = 1 << Grain::Fine.bits();
const SHORT: Range<u64> =
    FIRST_SHORT..FIRST_SHORT + ((PartitionId::MAX.0 as u64 + 1) << SHORT_PLACE_BITS);

const _: () = assert!(SHORT.end <= 10_u64.pow(14), "a short cursor has at most 14 digits");
const _: () = assert!(SHORT.end <= 1 << PLACE_BITS, "no long cursor looks like a short one");

/// Where a scan goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cursor {
    /// `None` in a bare cursor, which goes on in the first partition of its keyspace.
    pub(crate) partition: Option<PartitionId>,
    /// A cursor of [`Store::scan`](crate::store::Store::scan).
    pub(crate) place: u64,
}

impl Cursor {
    /// The cursor 0, which begins a scan and ends it.
    pub(crate) const ZERO: Self = Self { partition: None, place: 0 };

    /// The beginning of a partition.
    pub(crate) fn start_of(partition: PartitionId) -> Self {
        Self { partition: Some(partition), place: 0 }
    }

    /// Reads any form. `Err` is the error to reply with.
    pub(crate) fn parse(text: &[u8]) -> Result<Self, &'static str> {
        let number = scan_cursor(text)?;
        if !is_short(number) {
            return Ok(Self::of_long(number));
        }
        let number = number - FIRST_SHORT;
        let place = (number % (1 << SHORT_PLACE_BITS)) << DROPPED_BITS;
        Ok(Self::new(number >> SHORT_PLACE_BITS, place))
    }

    /// Reads a number as a long or bare cursor, as releases before 0.7 do.
    pub(super) fn of_long(number: u64) -> Self {
        Self::new(number >> PLACE_BITS, number % (1 << PLACE_BITS))
    }

    fn new(partition: u64, place: u64) -> Self {
        Self { partition: (partition > 0).then_some(PartitionId(partition as u32)), place }
    }

    /// The long or bare form, which all releases read.
    pub(crate) fn long(self) -> u64 {
        self.partition.map_or(0, |id| u64::from(id.0) << PLACE_BITS) | self.place
    }

    /// The short or bare form.
    fn short(self) -> u64 {
        let Some(id) = self.partition else { return self.place };
        debug_assert!(self.place.is_multiple_of(1 << DROPPED_BITS), "the step has a coarse grain");
        FIRST_SHORT + (u64::from(id.0) << SHORT_PLACE_BITS | self.place >> DROPPED_BITS)
    }
}

/// Whether a number is a short cursor.
pub(super) fn is_short(number: u64) -> bool {
    SHORT.contains(&number)
}

/// One step of a scan, as far as the next cursor depends on it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ScanStep<'a> {
    pub(crate) partition: PartitionId,
    pub(crate) partitioning: &'a Partitioning,
    pub(crate) keyspace: Keyspace,
}

impl ScanStep<'_> {
    /// The cursor for the client. The step has a [`Grain::Coarse`], and ends before the `next`
    /// place, or else with its partition.
    pub(crate) fn cursor(self, next: Option<u64>) -> u64 {
        // Scripts in such a partition take bare cursors at every level.
        if self.partitioning.whole(self.keyspace) == Some(self.partition) {
            return next.unwrap_or(0);
        }
        self.behind(next).short()
    }

    /// The `next` place of its partition, or else the next partition.
    pub(crate) fn behind(self, next: Option<u64>) -> Cursor {
        let successor = PartitionId(self.partition.0 + 1);
        match next {
            Some(place) => Cursor { partition: Some(self.partition), place },
            None if successor < self.partitioning.end() => Cursor::start_of(successor),
            None => Cursor::ZERO,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;
    use crate::placement::KeyspaceSet;

    const LAST_PLACE: u64 = (1 << 40) - (1 << 10);

    #[test]
    fn each_cursor_leads_to_its_place_in_both_forms() {
        for id in [1, 31, 32, PartitionId::MAX.0].map(PartitionId) {
            for place in [0, 1 << 10, LAST_PLACE] {
                let cursor = Cursor { partition: Some(id), place };
                assert!(cursor.short() < 100_000_000_000_000, "{cursor:?}");
                for number in [cursor.short(), cursor.long()] {
                    assert_eq!(Cursor::parse(number.to_string().as_bytes()), Ok(cursor));
                }
            }
        }
        let bare = Cursor { partition: None, place: (1 << 40) - 1 };
        assert_eq!(Cursor::parse(b"1099511627775"), Ok(bare));
    }

    #[test]
    fn the_form_follows_the_keyspace() {
        let partitioning = &Partitioning::new(PartitionId(1), 4, KeyspaceSet(2)).expect("it fits");
        for (keyspace, partition, next, cursor) in [
            (0, 2, Some(1_024), (1 << 40) + (2 << 30) + 1),
            (0, 2, None, (1 << 40) + (3 << 30)),
            (0, 4, None, 0),
            (1, 2, Some(1_024), 1_024),
            (1, 2, None, 0),
        ] {
            let partition = PartitionId(partition);
            let step = ScanStep { partition, partitioning, keyspace: Keyspace(keyspace) };
            assert_eq!(step.cursor(next), cursor, "{step:?} {next:?}");
        }
    }
}

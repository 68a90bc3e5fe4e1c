//! Bounds the Lua heaps of an engine, each partition of which may have a paused script.
//!
//! **Invariant: at most one paused script exceeds its part of the share.** Until it ends, the
//! scripts of other partitions wait. That changes when they run, never their results.

use crate::ids::PartitionId;
use crate::time::{Instant, Span};

/// A paused script goes on in each turn. After this time, it was killed or has lost its replica.
const GONE_AFTER: Span = Span::millis(1_000);

/// The last script with a large heap.
#[derive(Debug, Default)]
pub(crate) struct Heaps {
    /// Its partition and its last turn, while it is paused.
    paused: Option<(PartitionId, Instant)>,
    /// The same once it has ended. Other partitions come first in that turn.
    ended: Option<(PartitionId, Instant)>,
}

impl Heaps {
    /// Whether a partition may begin a script, or go on with one that `is_paused`.
    pub(crate) fn admits(&mut self, id: PartitionId, is_paused: bool, now: Instant) -> bool {
        match self.paused {
            Some((owner, _)) if owner == id && is_paused => true,
            Some((_, at)) if now.since(at) < GONE_AFTER => false,
            Some((owner, _)) if self.ended != self.paused => {
                // The last turn itself may have taken that long, so the owner gets another chance.
                (self.paused, self.ended) = (Some((owner, now)), Some((owner, now)));
                false
            }
            _ => {
                self.paused = None;
                self.ended != Some((id, now))
            }
        }
    }

    /// An admitted script has had its steps. `is_large`: it is paused with a large heap.
    pub(crate) fn note(&mut self, id: PartitionId, is_large: bool, now: Instant) {
        if is_large {
            self.paused = Some((id, now));
        } else if self.paused.take_if(|(owner, _)| *owner == id).is_some() {
            self.ended = Some((id, now));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_heap_holds_other_scripts_back_until_it_ends_or_is_gone() {
        let (mut heaps, ids) = (Heaps::default(), [1, 2].map(PartitionId));
        let admitted = |heaps: &mut Heaps, at| ids.map(|id| heaps.admits(id, true, Instant(at)));
        heaps.note(ids[0], true, Instant(0));
        assert_eq!(admitted(&mut heaps, 1), [true, false]);
        heaps.note(ids[0], false, Instant(1));
        assert_eq!([1, 2].map(|at| admitted(&mut heaps, at)), [[false, true], [true, true]]);
        heaps.note(ids[0], true, Instant(2));
        assert_eq!([2, 4].map(|n| admitted(&mut heaps, n * GONE_AFTER.0)[1]), [false, true]);
    }
}

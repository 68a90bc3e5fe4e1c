//! Bounds the Lua heaps of an engine, each partition of which may have a paused script.
//!
//! **Invariant: at most one paused script exceeds its part of the share.** Until it ends, the
//! scripts of other partitions wait. That changes when they run, never their results. Only a script
//! with a [permit](crate::peers::LargeCall) goes on, because the paused one may wait for that.

use crate::command::scripts::script::MAX_MEMORY;
use crate::ids::PartitionId;
use crate::time::{Instant, Span};

/// A paused script goes on in each turn. After this time, it was killed or has lost its replica.
const GONE_AFTER: Span = Span::millis(1_000);

/// A script may have this heap on any node.
const MIN_HEAP: usize = 32 << 20;

/// The largest heap of a script on a node with this result limit.
pub(super) fn heap_limit(result_bytes: usize) -> usize {
    result_bytes.saturating_mul(2).clamp(MIN_HEAP, MAX_MEMORY)
}

/// The last script with a large heap.
#[derive(Debug, Default)]
pub(crate) struct Heaps {
    /// Its partition and its last turn, while it is paused.
    paused: Option<(PartitionId, Instant)>,
    /// The same once it has ended. Other partitions come first in that turn.
    ended: Option<(PartitionId, Instant)>,
    bytes: u64,
}

impl Heaps {
    /// Whether a partition may begin a script, or go on with one that `is_paused`.
    pub(crate) fn admits(&mut self, id: PartitionId, is_paused: bool, now: Instant) -> bool {
        match self.paused {
            Some((owner, _)) if owner == id && is_paused => true,
            Some((_, at)) if now.since(at) < GONE_AFTER => false,
            Some((owner, _)) if self.ended != self.paused => {
                // The last turn itself may have taken that long, so the owner gets another chance.
                self.paused = Some((owner, now));
                self.ended = Some((owner, now));
                false
            }
            _ => {
                self.paused = None;
                self.ended != Some((id, now))
            }
        }
    }

    /// The script of a partition takes no steps, but is still there.
    pub(crate) fn keep(&mut self, id: PartitionId, now: Instant) {
        self.paused = self.paused.map(|(owner, at)| (owner, if owner == id { now } else { at }));
    }

    /// Bytes of the large heap.
    pub(crate) fn bytes(&self, now: Instant) -> usize {
        self.paused.filter(|(_, at)| now.since(*at) < GONE_AFTER).map_or(0, |_| self.bytes as usize)
    }

    /// An admitted script has had its steps. `large`: the bytes of its heap, if it is paused with a
    /// large one.
    pub(crate) fn note(&mut self, id: PartitionId, large: Option<u64>, now: Instant) {
        if let Some(bytes) = large {
            self.paused = Some((id, now));
            self.bytes = bytes;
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
        let mut heaps = Heaps::default();
        let ids = [1, 2].map(PartitionId);
        let admitted = |heaps: &mut Heaps, at| ids.map(|id| heaps.admits(id, true, Instant(at)));
        heaps.note(ids[0], Some(1), Instant(0));
        assert_eq!(admitted(&mut heaps, 1), [true, false]);
        heaps.note(ids[0], None, Instant(1));
        assert_eq!([1, 2].map(|at| admitted(&mut heaps, at)), [[false, true], [true, true]]);
        heaps.note(ids[0], Some(1), Instant(2));
        assert_eq!([2, 4].map(|n| admitted(&mut heaps, n * GONE_AFTER.0)[1]), [false, true]);
    }
}

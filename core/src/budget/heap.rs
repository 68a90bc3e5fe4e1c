//! What the allocator of a node really holds: the last line of defence, for memory that the
//! accounts miss.
//!
//! **Invariant: the heap decides what a node admits, never what an entry does.**

use super::{BASE_BYTES, Held, Holder};

/// The reserve is an eighth of the process. A small one needs this much for its largest items.
const MIN_RESERVE: usize = 64 << 20;
/// Clients keep this part of their share until the heap is critical.
const MIN_PART: usize = 8;

/// A measurement of the whole process. The last part of its limit is a *reserve*.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Heap {
    /// The bytes that the process may use.
    pub limit: usize,
    /// The bytes that count towards that limit.
    pub held: usize,
    /// What the accounts of the node know of them.
    pub accounted: Held,
}

impl Default for Heap {
    /// A process without a limit.
    fn default() -> Self {
        Self::new(usize::MAX, 0, Held::default())
    }
}

impl Heap {
    /// A measurement.
    pub fn new(limit: usize, held: usize, accounted: Held) -> Self {
        Self { limit, held, accounted }
    }

    /// The bytes by which the accounts are off. They include the program and its stacks.
    pub fn unaccounted(&self) -> usize {
        self.held.saturating_sub(Holder::all().map(|holder| self.accounted.by(holder)).sum())
    }

    /// The bytes until the reserve begins.
    pub fn headroom(&self) -> usize {
        (self.limit - self.reserve()).saturating_sub(self.held)
    }

    /// Whether half of the reserve is used. Then only modest clients are served, and growing writes
    /// wait at every node.
    pub fn is_critical(&self) -> bool {
        self.overdraft() > self.reserve() / 2
    }

    /// Whether defragmentation is worth trying: the heap is short, or far larger than the accounts.
    pub fn may_be_fragmented(&self) -> bool {
        self.headroom() == 0
            || self.unaccounted() > BASE_BYTES + self.accounted.by(Holder::Keys) / 2
    }

    /// The bytes by which a short heap has to change before that means anything.
    pub fn margin(&self) -> usize {
        self.reserve() / 8
    }

    /// The size of the reserve.
    pub fn reserve(&self) -> usize {
        (self.limit / 8).max(MIN_RESERVE).min(self.limit / 4)
    }

    /// The bytes that are taken from the reserve.
    pub(crate) fn overdraft(&self) -> usize {
        self.held.saturating_sub(self.limit - self.reserve())
    }

    /// What is left of a share. It shrinks while the first half of the reserve is used up.
    pub(crate) fn shrink(&self, share: usize) -> usize {
        if self.overdraft() == 0 {
            return share;
        }
        let half = (self.reserve() / 2).max(1);
        let left = share as u128 * half.saturating_sub(self.overdraft()) as u128 / half as u128;
        (left as usize).max(share / MIN_PART)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_shrinks_before_the_heap_is_critical() {
        for (limit, held, share, is_critical) in [
            (256, 192, 32, false),
            (256, 208, 16, false),
            (256, 224, 4, false),
            (256, 225, 4, true),
            (256, 300, 4, true),
            (2_048, 1_792, 32, false),
            (2_048, 1_921, 4, true),
        ] {
            let heap = Heap::new(limit << 20, held << 20, Held::default());
            assert_eq!((heap.shrink(32 << 20) >> 20, heap.is_critical()), (share, is_critical));
        }
    }
}

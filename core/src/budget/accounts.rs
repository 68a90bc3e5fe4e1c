//! What each holder uses of its share.

use core::cell::Cell;

use super::{Budget, HOLDERS, Heap, Holder};

/// Bytes by holder, at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Held([usize; HOLDERS]);

impl Held {
    /// The bytes of one holder.
    pub fn by(&self, holder: Holder) -> usize {
        self.0[holder as usize]
    }

    /// The same with other bytes for one holder.
    #[must_use]
    pub fn with(mut self, holder: Holder, bytes: usize) -> Self {
        self.0[holder as usize] = bytes;
        self
    }

    /// What both hold together.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self(core::array::from_fn(|place| self.0[place] + other.0[place]))
    }
}

/// The last count of each holder. Holders count their own bytes, and note them with
/// [`Accounts::set`].
#[derive(Debug, Default)]
pub struct Accounts {
    budget: Budget,
    held: [Cell<usize>; HOLDERS],
    heap: Heap,
    is_defragmenting: bool,
    max: [Cell<usize>; HOLDERS],
}

impl Accounts {
    /// Accounts in which no holder has anything.
    pub fn new(budget: Budget) -> Self {
        Self { budget, ..Self::default() }
    }

    /// What the process really held at the driver's last measurement.
    pub fn heap(&self) -> Heap {
        self.heap
    }

    pub(crate) fn set_heap(&mut self, heap: Heap) {
        self.heap = heap;
    }

    /// Whether the engine is moving its values, so that the heap may soon shrink.
    pub fn is_defragmenting(&self) -> bool {
        self.is_defragmenting
    }

    pub(crate) fn set_defragmenting(&mut self, is_defragmenting: bool) {
        self.is_defragmenting = is_defragmenting;
    }

    /// The shares.
    #[inline]
    pub fn budget(&self) -> &Budget {
        &self.budget
    }

    /// The bytes that a holder has.
    #[inline]
    pub fn held(&self, holder: Holder) -> usize {
        self.held[holder as usize].get()
    }

    /// The bytes that each holder has.
    pub fn all_held(&self) -> Held {
        Held(self.held.each_ref().map(Cell::get))
    }

    /// The highest count of a holder so far, even if it was lowered within the same turn.
    pub fn max_held(&self, holder: Holder) -> usize {
        self.max[holder as usize].get()
    }

    /// The rest of a holder's share.
    #[inline]
    pub fn headroom(&self, holder: Holder) -> usize {
        self.budget.share(holder).saturating_sub(self.held(holder))
    }

    /// Replaces the count of a holder.
    #[inline]
    pub fn set(&self, holder: Holder, bytes: usize) {
        self.held[holder as usize].set(bytes);
        self.max[holder as usize].update(|max| max.max(bytes));
    }
}

//! What each holder has reserved of its share.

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

/// The reservations within a budget. A holder either reserves and releases its bytes here, or
/// counts them itself and reports the sum with [`Books::set`].
#[derive(Debug, Default)]
pub struct Books {
    budget: Budget,
    held: [Cell<usize>; HOLDERS],
    heap: Heap,
}

impl Books {
    /// Books without a reservation.
    pub fn new(budget: Budget) -> Self {
        Self { budget, held: <_>::default(), heap: Heap::default() }
    }

    /// What the process really held at the driver's last measurement.
    pub fn heap(&self) -> Heap {
        self.heap
    }

    pub(crate) fn set_heap(&mut self, heap: Heap) {
        self.heap = heap;
    }

    /// The shares.
    #[inline]
    pub fn budget(&self) -> &Budget {
        &self.budget
    }

    /// The bytes that a holder has reserved.
    #[inline]
    pub fn held(&self, holder: Holder) -> usize {
        self.held[holder as usize].get()
    }

    /// The bytes that each holder has reserved.
    pub fn all_held(&self) -> Held {
        Held(self.held.each_ref().map(Cell::get))
    }

    /// The rest of a holder's share.
    #[inline]
    pub fn room(&self, holder: Holder) -> usize {
        self.budget.share(holder).saturating_sub(self.held(holder))
    }

    /// Reserves an item unless the share is used up. The last item may exceed the share, so one of
    /// any size gets its turn.
    #[must_use]
    #[inline]
    pub fn reserve(&self, holder: Holder, bytes: usize) -> bool {
        let has_room = self.room(holder) > 0;
        if has_room {
            self.add(holder, bytes);
        }
        has_room
    }

    /// Counts bytes that the holder cannot refuse.
    #[inline]
    pub fn add(&self, holder: Holder, bytes: usize) {
        self.set(holder, self.held(holder) + bytes);
    }

    /// Returns bytes to a holder's share.
    #[inline]
    pub fn release(&self, holder: Holder, bytes: usize) {
        let rest = self.held(holder).checked_sub(bytes);
        self.set(holder, rest.expect("a holder releases only what it has reserved"));
    }

    /// Replaces the count of a holder.
    #[inline]
    pub fn set(&self, holder: Holder, bytes: usize) {
        self.held[holder as usize].set(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_item_exceeds_a_share() {
        let books = Books::new(Budget::default().with_share(Holder::Log, 10));
        assert_eq!([9, 50, 1].map(|bytes| books.reserve(Holder::Log, bytes)), [true, true, false]);
        books.release(Holder::Log, 50);
        assert_eq!((books.room(Holder::Log), books.held(Holder::Replies)), (1, 0));
    }
}

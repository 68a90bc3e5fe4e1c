//! The bound on what one write builds.
//!
//! A short write can name a large value many times. So a write claims the bytes that it
//! takes from other keys, to store them or to return them, before it changes anything. Its own
//! arguments are free. The commands of a transaction share one budget.
//!
//! **Invariant: a claim depends on the keys and the arguments alone.** It depends neither on pages
//! nor on whether the reply is kept. The size of the budget is in the log. So a write fails on all
//! replicas or on none.

use core::cell::Cell;

use crate::command::cost::Ceiling;
use crate::command::quota::{Built, Grant, OOM};
use crate::command::run::{Keys, Stop};
use crate::command::spec::Spec;
use crate::store::{Collection, Store, Type, Version};
use crate::time::WallTime;

/// Bytes that an element claims besides its own, for its place in a page or a reply.
pub(super) const ELEMENT_BYTES: usize = 16;

/// The bytes that a write may still build.
#[derive(Clone, Debug)]
pub(crate) struct Budget {
    max: usize,
    claimed: Cell<usize>,
    /// What its quota has left for it at the start, and the bytes that it may still store.
    granted: Grant,
    headroom: Cell<usize>,
    /// Whether the present claims are for bytes that are stored, not only returned.
    stores: Cell<bool>,
    /// Whether the quota has refused a claim.
    has_refused: Cell<bool>,
}

/// A [`Budget`] between two commands. It has no cells, so whatever keeps it is `Sync`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SavedBudget {
    max: usize,
    claimed: usize,
    granted: Grant,
    headroom: usize,
    stores: bool,
    has_refused: bool,
}

impl SavedBudget {
    pub(crate) fn resume(self) -> Budget {
        Budget {
            max: self.max,
            claimed: Cell::new(self.claimed),
            granted: self.granted,
            headroom: Cell::new(self.headroom),
            stores: Cell::new(self.stores),
            has_refused: Cell::new(self.has_refused),
        }
    }
}

impl Budget {
    /// The size of a budget without a bound, which the writes of earlier levels have.
    pub(super) const UNBOUNDED: usize = usize::MAX;

    /// Lets a write store or return `max` bytes, and store as many as `headroom` has.
    #[inline]
    pub(crate) fn new(max: usize, headroom: Grant) -> Self {
        Self {
            max,
            claimed: Cell::new(0),
            granted: headroom,
            headroom: Cell::new(headroom.bytes),
            stores: Cell::new(true),
            has_refused: Cell::new(false),
        }
    }

    /// The same for one command.
    #[inline]
    pub(super) fn of_write(spec: &Spec, max: usize, headroom: Grant) -> Self {
        let stores = headroom.bytes < usize::MAX && spec.stores_its_claims();
        Self { stores: Cell::new(stores), ..Self::new(max, headroom) }
    }

    pub(crate) fn save(&self) -> SavedBudget {
        SavedBudget {
            max: self.max,
            claimed: self.claimed.get(),
            granted: self.granted,
            headroom: self.headroom.get(),
            stores: self.stores.get(),
            has_refused: self.has_refused.get(),
        }
    }

    /// Forgets the claims, but not the headroom that they have taken.
    pub(super) fn renew(&self) {
        self.claimed.set(0);
    }

    /// Takes over the claims of a clone.
    pub(super) fn follow(&self, clone: &Self) {
        self.claimed.set(clone.claimed.get());
        self.headroom.set(clone.headroom.get());
        self.has_refused.set(clone.has_refused.get());
    }

    pub(super) fn has_quota(&self) -> bool {
        self.granted.bytes < usize::MAX
    }

    /// Whether the arguments of a script's call need room. No client has sent them.
    pub(super) fn counts_arguments_of(&self, spec: &Spec) -> bool {
        spec.ceiling().is_some_and(|it| it == Ceiling::Full || self.granted.covers_all)
    }

    /// The bytes that have taken room.
    pub(super) fn stored(&self) -> usize {
        self.granted.bytes - self.headroom.get()
    }

    pub(super) fn has_refused(&self) -> bool {
        self.has_refused.get()
    }

    /// Says whether the next claims need room.
    pub(super) fn set_stores(&self, stores: bool) {
        self.stores.set(stores);
    }

    /// Adds what the write has stored to the count of its partition.
    #[inline]
    pub(super) fn settle(&self, now: WallTime, version: Version, store: &mut Store) {
        if self.headroom.get() < self.granted.counted {
            Built::add((self.granted.counted - self.headroom.get()) as u64, now, version, store);
        }
    }

    /// The bytes that are claimed.
    pub(crate) fn claimed(&self) -> usize {
        self.claimed.get()
    }

    /// The bytes that are left to claim.
    pub(super) fn unclaimed(&self) -> usize {
        self.max - self.claimed.get()
    }

    /// Claims bytes. A claim that fails uses up the budget, so that a transaction cannot try it
    /// again thousands of times.
    pub(super) fn claim(&self, bytes: usize) -> Result<(), Stop<'static>> {
        let claimed = self.claimed.get().saturating_add(bytes);
        self.claimed.set(claimed.min(self.max));
        if claimed > self.max {
            return Err(Stop::OverBudget(self.max));
        }
        if self.stores.get() { self.take_headroom(bytes) } else { Ok(()) }
    }

    /// Fails as a claim of these bytes would. Otherwise it claims nothing.
    pub(super) fn foresee(&self, bytes: usize) -> Result<(), Stop<'static>> {
        let fits =
            bytes <= self.unclaimed() && (!self.stores.get() || bytes <= self.headroom.get());
        if fits { Ok(()) } else { self.claim(bytes) }
    }

    /// Claims room for bytes that a write stores beside those that it returns.
    pub(super) fn claim_headroom(&self, bytes: usize) -> Result<(), Stop<'static>> {
        if self.granted.covers_all { self.take_headroom(bytes) } else { Ok(()) }
    }

    fn take_headroom(&self, bytes: usize) -> Result<(), Stop<'static>> {
        let rest = self.headroom.get().checked_sub(bytes);
        self.has_refused.update(|before| before || rest.is_none());
        self.headroom.set(rest.ok_or(OOM)?);
        Ok(())
    }

    /// Claims the bytes of elements. `elements` is called only if the budget has a bound.
    pub(super) fn claim_each<'e, E: Iterator<Item = &'e [u8]>>(
        &self,
        elements: impl FnOnce() -> E,
    ) -> Result<(), Stop<'static>> {
        if self.max == Self::UNBOUNDED {
            return Ok(());
        }
        elements().try_for_each(|element| self.claim(element.len() + ELEMENT_BYTES))
    }
}

impl Keys<'_> {
    /// A new set or sorted set, in no key yet. It takes items until the budget is used up.
    pub(super) fn collect(
        &self,
        kind: Type,
        mut items: impl Iterator<Item: AsRef<[u8]>>,
    ) -> Result<Collection, Stop<'static>> {
        let mut done = Ok(());
        let mut claimed = 0;
        let collection = self.store.collect(kind, |new| {
            done = items.try_for_each(|item| {
                new.put(item.as_ref());
                let size = new.items().bytes() + new.items().len() * ELEMENT_BYTES;
                self.budget.claim(size - core::mem::replace(&mut claimed, size))
            });
        });
        done.map(|()| collection)
    }
}

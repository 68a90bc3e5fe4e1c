//! A replica's part in a backup: the hold, during which a leader takes no writes, and the shadow.

use alloc::vec::Vec;

use crate::context::Context;
use crate::ids::KEYSPACES;
use crate::replica::Replica;
use crate::replica::base::Base;
use crate::replica::read::changes::version_of;
use crate::store::Store;
use crate::time::WallTime;

/// The backups that hold the writes of a leader back.
#[derive(Debug, Default)]
pub(crate) struct Holds {
    /// The shadow of each.
    shadows: Vec<u64>,
}

impl Base {
    /// Takes out the store, if backups read it and its keys are right.
    pub(crate) fn take_shadowed(&mut self) -> Option<Store> {
        let is_read = self.store.has_shadows() && !self.is_corrupt();
        is_read.then(|| core::mem::replace(&mut self.store, Store::new(0)))
    }
}

impl Holds {
    /// Whether a backup holds writes back. They wait in the outboxes of their nodes.
    #[inline]
    pub(crate) fn is_active(&self) -> bool {
        !self.shadows.is_empty()
    }

    /// Takes no writes until [`Holds::end`].
    pub(crate) fn begin(&mut self, base: &Base, shadow: u64) {
        assert!(base.serves(), "only a leader holds writes back");
        self.shadows.push(shadow);
    }

    /// Returns whether the hold has lasted until now.
    pub(crate) fn end(&mut self, shadow: u64) -> bool {
        self.shadows.extract_if(.., |other| *other == shadow).count() > 0
    }
}

impl Replica {
    /// Makes a shadow of the keys. Returns the log clock, and how far that is ahead of Unix
    /// time. Only the first partition adds the users, scripts and settings.
    pub(crate) fn begin_shadow(&mut self, shadow: u64, context: &Context<'_>) -> (WallTime, i64) {
        assert!(!self.is_within_entry(), "a shadow has whole entries only");
        let is_first = self.base.id == context.ring.partitioning_of(self.base.id).first();
        let end = if is_first { u8::MAX } else { KEYSPACES };
        self.base.store.begin_shadow(shadow, version_of(self.base.applied, u16::MAX.into()), end);
        (self.base.clock(context), self.noting.skew(&self.base, context))
    }

    /// Asks a majority whether this replica still leads now. Returns the number of the round.
    pub(crate) fn confirm_leadership(&mut self) -> u64 {
        self.reads.round_of_turn(&mut self.base)
    }
}

//! Lets a simulation pretend that something is scarce, so that seeds take the branches that a
//! real shortage would: `BUGGIFY` in `FoundationDB`.
//!
//! A site may only delay work that is tried again in any case. So no checker needs an excuse for
//! it. Without the feature `simulation`, all of this compiles to nothing.

/// What a site may pretend for one turn.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shortage {
    /// The disk has no room for a new snapshot.
    Disk,
    /// The turn has no time to copy a chunk.
    Copying,
    /// A command gets no permit, as a large one may not.
    Permit,
    /// The link to a lagging follower is crowded.
    Link,
    /// The memory is too tight to take a write without a closer look.
    Memory,
    /// A client has no room for the reply to a further read.
    Replies,
    /// A leader has no room for a command, which has to pass through the outbox.
    Log,
}

/// The shortages of a turn, one for each bit.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Shortages {
    #[cfg(feature = "simulation")]
    bits: u64,
}

#[cfg(feature = "simulation")]
impl Shortages {
    pub(crate) fn new(bits: u64) -> Self {
        Self { bits }
    }

    #[inline(always)]
    pub(crate) fn has(self, shortage: Shortage) -> bool {
        self.bits >> shortage as u8 & 1 == 1
    }
}

#[cfg(not(feature = "simulation"))]
impl Shortages {
    #[inline(always)]
    #[allow(clippy::unused_self, reason = "it has no bits")]
    pub(crate) fn has(self, _: Shortage) -> bool {
        false
    }
}

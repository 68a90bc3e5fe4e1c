//! Fixed sizes that scale down, so that a simulated cluster with a few keys reaches them too.

use super::Limits;

/// An engine whose largest command has at most this many bytes takes the small sizes. Those of a
/// node have at least 1 MB.
const SMALL_COMMAND: usize = 64 << 10;

/// The size of a batch, a table or the work of a turn. No result of an entry may depend on it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Size {
    usual: usize,
    small: usize,
}

impl Size {
    pub(crate) const fn new(usual: usize, small: usize) -> Self {
        assert!(small < usual, "a size scales down");
        Self { usual, small }
    }

    pub(crate) const fn usual(self) -> usize {
        self.usual
    }

    /// The size for an engine. Without the feature `simulation`, it is always the usual one.
    #[inline]
    pub(crate) fn within(self, limits: &Limits) -> usize {
        let is_small = cfg!(feature = "simulation") && limits.command_bytes <= SMALL_COMMAND;
        if is_small { self.small } else { self.usual }
    }
}

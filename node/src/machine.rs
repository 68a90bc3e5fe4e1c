//! The most memory that the system lets this process use.

use crate::system;

/// The stack of a thread that runs no commands. `ulimit -d` counts all of it.
pub(crate) const SMALL_STACK: usize = 256 << 10;

/// A limit of the system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bound {
    pub(crate) bytes: u64,
    pub(crate) origin: &'static str,
    pub(crate) counts: Counted,
}

/// The memory that counts towards a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(target_os = "macos", expect(dead_code, reason = "macOS limits no mappings"))]
pub(crate) enum Counted {
    Resident,
    /// Private mappings that can be written to.
    Data,
    Mapped,
}

/// The least of the limits of the system. A simulated node has none.
pub(crate) fn memory() -> Option<Bound> {
    if cfg!(madsim) {
        return None;
    }
    system::memory_limits().min_by_key(|bound| bound.bytes)
}

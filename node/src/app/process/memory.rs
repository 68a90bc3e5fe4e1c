//! Keeps the system's work on memory out of the turns of engines.

use driftless::{NodeError, system};

/// Lets a thread of its own return freed memory to the system. To take memory back costs the kernel
/// a millisecond for about 10 MB. Call this before any other thread starts.
pub(crate) fn set_up() -> Result<(), NodeError> {
    super::allocator::serve().map_err(NodeError::system("starting"))
}

/// See [`system::avoid_huge_pages`].
pub(crate) fn avoid_huge_pages() {
    if let Err(error) = system::avoid_huge_pages() {
        tracing::debug!(%error, "the system may use huge pages");
    }
}

//! The bounds on what a partition keeps although no client has asked for it to stay: cached
//! scripts, and the entries that `~` spares in a stream.
//!
//! An operation of the log turns them on, so earlier entries replay as they were first applied.

use crate::ids::Key;
use crate::store::removals::hidden;
use crate::store::{Store, Version};

pub(super) const RETENTION: Key<'_> = hidden(b"retention");

impl Store {
    /// The bytes of each script cache, once the bounds are on.
    pub(crate) fn retention(&self) -> Option<u32> {
        Some(u32::from_le_bytes(*self.get(RETENTION)?.text().ok()?.whole()?.first_chunk()?))
    }

    /// Turns the bounds on, or resizes the script caches. They shrink with the next new script.
    pub(crate) fn set_retention(&mut self, cache_bytes: u32, version: Version) {
        self.set_unlisted(RETENTION, &cache_bytes.to_le_bytes(), version);
    }
}

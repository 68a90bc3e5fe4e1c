//! The scan that fills a new index with the keys that were there before it.
//!
//! A key that changes meanwhile is reported by its table anyway. So the scan needs no snapshot.

use alloc::vec::Vec;

use crate::ids::Keyspace;
use crate::store::Store;
use crate::store::index::IndexState;
use crate::store::slots::from_prefix_number;

/// The keys that a scan visits at a time.
const KEYS_AT_ONCE: usize = 32;
/// The work of visiting a key, in the steps of `driftless_search`.
const VISIT_STEPS: u64 = 64;

/// How far an index is.
#[derive(Clone, Debug)]
pub(super) enum Progress {
    Scanning(Scan),
    Ready,
    /// It did not fit, and is empty. It took this much memory for each key of its keyspace.
    Starved {
        bytes_a_key: u64,
    },
}

#[derive(Clone, Debug)]
pub(super) struct Scan {
    /// `None` once all keys are visited.
    cursor: Option<u64>,
    visited: u64,
    /// The visited keys that have yet to be added.
    found: Vec<Vec<u8>>,
    /// Whether the index is older than its store, so that clients rely on it.
    is_load: bool,
}

impl Progress {
    pub(super) fn begin() -> Self {
        Self::begin_as(false)
    }

    pub(super) fn begin_as(is_load: bool) -> Self {
        Self::Scanning(Scan { cursor: Some(0), visited: 0, found: Vec::new(), is_load })
    }

    pub(super) fn is_loading(&self) -> bool {
        matches!(self, Self::Scanning(scan) if scan.is_load)
    }

    pub(super) fn state(&self) -> IndexState {
        match self {
            Self::Scanning(_) => IndexState::Building,
            Self::Ready => IndexState::Ready,
            Self::Starved { .. } => IndexState::OutOfMemory,
        }
    }

    /// Hashes are spread evenly, so the cursor tells.
    pub(super) fn percent(&self) -> u8 {
        let of_cursor = |cursor| (from_prefix_number(cursor) / (u64::MAX / 100)).min(99) as u8;
        match self {
            Self::Scanning(scan) => scan.cursor.map_or(99, of_cursor),
            Self::Ready => 100,
            Self::Starved { .. } => 0,
        }
    }

    /// The next `wanted` key to add. `None` if the scan is over, or the steps are used up.
    pub(super) fn next_key(
        &mut self,
        store: &Store,
        keyspace: Keyspace,
        wanted: impl Fn(&[u8]) -> bool,
        steps: &mut u64,
    ) -> Option<Vec<u8>> {
        let Self::Scanning(scan) = self else { return None };
        while *steps > 0 {
            if let Some(name) = scan.found.pop() {
                return Some(name);
            }
            let Some(cursor) = scan.cursor else {
                *self = Self::Ready;
                break;
            };
            scan.cursor = store.walk(keyspace, cursor, KEYS_AT_ONCE, |name, _| {
                scan.visited += 1;
                *steps = steps.saturating_sub(VISIT_STEPS);
                scan.found.extend(wanted(name).then(|| name.to_vec()));
            });
        }
        None
    }

    /// Gives up an index of `bytes`, in a keyspace with `keys` keys.
    pub(super) fn starve(&mut self, bytes: usize, keys: u64) {
        let seen = if let Self::Scanning(scan) = self { scan.visited } else { keys };
        *self = Self::Starved { bytes_a_key: (bytes as u64).div_ceil(seen.max(1)) };
    }

    /// Whether it has starved, and is likely to fit into `headroom` bytes now.
    pub(super) fn may_resume(&self, headroom: u64, keys: u64) -> bool {
        matches!(self, Self::Starved { bytes_a_key } if bytes_a_key.saturating_mul(keys) < headroom)
    }
}

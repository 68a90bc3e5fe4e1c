//! Keeps a recovery within the memory of its process.
//!
//! **Invariant: it loads all keys that a running node with the same memory has accepted.** That
//! node stops at half of its reserve, and a recovery at a quarter.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};

use driftless_core::Recovery;
use driftless_core::budget::{Heap, Held, Holder};

use super::HeapWatch;
use crate::system::{self, Bound};

/// Whatever the heap shows, keys may take all of a process but this much, and three eighths of a
/// small one.
const BESIDE_KEYS: usize = 88 << 20;

/// The room for the keys of one engine.
#[derive(Debug)]
pub(crate) struct KeyHeadroom<'a> {
    /// The bytes that the keys of the node may take in any case.
    granted: usize,
    engines: usize,
    /// The keys of all engines, and of this one.
    all: &'a AtomicUsize,
    own: usize,
    bound: Option<Bound>,
    watch: HeapWatch,
    /// More unaccounted bytes than these call for a defragmentation.
    tolerated: usize,
}

impl<'a> KeyHeadroom<'a> {
    /// A recorded recovery must not defragment, because its replay would not.
    pub(crate) fn new(
        process: usize,
        engines: usize,
        all: &'a AtomicUsize,
        defragments: bool,
    ) -> Self {
        Self {
            granted: process - BESIDE_KEYS.min(process / 8 * 5),
            engines,
            all,
            own: 0,
            bound: system::memory_limit(),
            watch: HeapWatch::default(),
            tolerated: if defragments { 0 } else { usize::MAX },
        }
    }

    /// The keys of the other engines.
    pub(crate) fn others(&self) -> usize {
        self.all.load(Relaxed) - self.own
    }

    /// Sets the limit for the next chunk of a file.
    pub(crate) fn review(&mut self, recovery: &mut Recovery) {
        let before = std::mem::replace(&mut self.own, recovery.key_bytes());
        self.all.fetch_add(self.own.wrapping_sub(before), Relaxed);
        let mut heap = self.measure();
        if heap.is_some_and(|it| it.headroom() == 0 && it.unaccounted() > self.tolerated) {
            recovery.defragment();
            heap = self.measure();
            self.tolerated = heap.map_or(0, |it| it.unaccounted() + it.margin());
        }
        let free = heap.map_or(0, |it| it.limit.saturating_sub(it.held + it.reserve() / 4));
        let granted = self.granted.saturating_sub(self.others());
        recovery.limit_keys(granted.max(self.own + free / self.engines));
    }

    fn measure(&mut self) -> Option<Heap> {
        let accounted = Held::default().with(Holder::Keys, self.all.load(Relaxed));
        self.watch.measure_now(self.bound?, accounted)
    }
}

/// Lets the engines of a process replay their large writes one after the other, as they took them.
#[derive(Debug, Default)]
pub(crate) struct LargeReplay(Option<MutexGuard<'static, ()>>);

impl LargeReplay {
    /// Waits for the turn of this engine if it `has_large_write`, and gives the turn up otherwise.
    pub(crate) fn review(&mut self, has_large_write: bool) {
        static TURN: Mutex<()> = Mutex::new(());
        if has_large_write {
            self.0.get_or_insert_with(|| TURN.lock().unwrap_or_else(PoisonError::into_inner));
        } else {
            self.0 = None;
        }
    }
}

//! What the engines of a node send to other nodes.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use driftless_core::ring::Ring;

#[derive(Debug, Default)]
pub(crate) struct Traffic {
    may_compress: AtomicBool,
    sent: AtomicU64,
}

impl Traffic {
    pub(crate) fn allow_compression(&self, allowed: bool) {
        self.may_compress.store(allowed, Ordering::Relaxed);
    }

    /// Whether to compress: the setting asks for it, and the cluster is founded.
    #[inline]
    pub(crate) fn compresses(&self, ring: &Ring) -> bool {
        self.may_compress.load(Ordering::Relaxed) && ring.epoch().0 > 0
    }

    #[inline]
    pub(crate) fn count(&self, bytes: usize) {
        self.sent.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// The bytes so far, after compression.
    pub(crate) fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }
}

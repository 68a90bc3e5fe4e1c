//! The allocator of the program.

use libmimalloc_sys::{mi_option_set, mi_option_t};

/// A run allocates many small buffers: the system's allocator would take a tenth of the time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How long the allocator waits before it returns freed memory; -1 is for ever.
const PURGE_DELAY: mi_option_t = 15;

/// Never returns freed memory to the system, because the next seed needs it again.
#[expect(unsafe_code, reason = "the allocator has no safe functions for its settings")]
pub(super) fn keep_freed() {
    // SAFETY: any number is valid, and no other thread runs yet.
    unsafe { mi_option_set(PURGE_DELAY, -1) };
}

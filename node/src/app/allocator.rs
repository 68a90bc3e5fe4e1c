//! The allocator of the program: mimalloc, or that of the system under `ulimit -d` or `ulimit -v`.
//!
//! These limits count mapped memory. mimalloc never unmaps the pages that it frees, and keeps them
//! apart by size class. So a node would reach such a limit with half of it unused.
#![expect(unsafe_code, reason = "an allocator works with raw pointers")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::ffi::c_long;
use std::sync::LazyLock;
use std::time::Duration;
use std::{io, thread};

use libmimalloc_sys::{mi_collect, mi_malloc, mi_option_set, mi_option_t, mi_realloc};
use mimalloc::MiMalloc;
use rustix::process::{Resource, getrlimit};

/// How long mimalloc waits before it returns freed memory, in milliseconds.
const PURGE_DELAY: mi_option_t = 15;
/// Longer than the thread of [`return_freed`] ever pauses.
const HOUR: c_long = 3_600_000;
/// The pause of that thread. Meanwhile, freed memory can be reused without page faults.
const PAUSE: Duration = Duration::from_millis(200);
/// Each block of mimalloc has this alignment, and asking for it takes a slower path.
const WORD: usize = size_of::<usize>();

/// The first allocation decides this, without allocating.
static USES_SYSTEM: LazyLock<bool> = LazyLock::new(|| {
    [Resource::Data, Resource::As].into_iter().any(|limit| getrlimit(limit).current.is_some())
});

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

struct Allocator;

// SAFETY: all calls of a process go to the same allocator, with the promises of their callers.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: see above.
        unsafe {
            match layout.align() {
                _ if *USES_SYSTEM => System.alloc(layout),
                ..=WORD => mi_malloc(layout.size()).cast(),
                _ => MiMalloc.alloc(layout),
            }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: see above.
        unsafe {
            if *USES_SYSTEM { System.alloc_zeroed(layout) } else { MiMalloc.alloc_zeroed(layout) }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: see above.
        unsafe {
            match layout.align() {
                _ if *USES_SYSTEM => System.realloc(block, layout, size),
                ..=WORD => mi_realloc(block.cast(), size).cast(),
                _ => MiMalloc.realloc(block, layout, size),
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: see above.
        unsafe {
            if *USES_SYSTEM {
                System.dealloc(block, layout);
            } else {
                MiMalloc.dealloc(block, layout);
            }
        }
    }
}

/// Arranges that freed memory returns to the system. No other thread may run yet.
pub(super) fn return_freed() -> io::Result<()> {
    if *USES_SYSTEM {
        // All threads and sizes share one heap, which reuses its pages without faults.
        #[cfg(all(target_os = "linux", target_env = "gnu"))]
        for (option, value) in [
            (libc::M_ARENA_MAX, 1),
            (libc::M_MMAP_THRESHOLD, 32 << 20),
            (libc::M_TRIM_THRESHOLD, 64 << 20),
        ] {
            // SAFETY: the values are valid, and no other thread runs.
            unsafe { libc::mallopt(option, value) };
        }
        return Ok(());
    }
    // SAFETY: any number is valid, and no other thread runs.
    unsafe { mi_option_set(PURGE_DELAY, HOUR) };
    let collect = || {
        loop {
            thread::sleep(PAUSE);
            // SAFETY: all threads may call it at any time.
            unsafe { mi_collect(true) };
        }
    };
    thread::Builder::new().name("memory".into()).stack_size(256 << 10).spawn(collect).map(drop)
}

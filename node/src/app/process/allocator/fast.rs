//! mimalloc, and when it returns freed memory to the system.
//!
//! Freed memory stays for a moment, so that it can be reused without page faults. But mimalloc
//! reuses it only for blocks of a similar size. The copies of a large item differ in size, and
//! would add up within that moment. So it is returned at once when a large block comes or goes.

use std::alloc::{GlobalAlloc as _, Layout};
use std::ffi::c_long;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use std::{io, thread};

use driftless::system::usage;
use libmimalloc_sys::{
    mi_collect, mi_malloc, mi_option_arena_purge_min_size, mi_option_page_max_reclaim,
    mi_option_purge_delay, mi_option_set, mi_realloc,
};
use mimalloc::MiMalloc;

/// How many partly used pages of one size a thread keeps. It fills these in turn, so values
/// that move would never leave one empty. All other pages are filled in a fixed order.
const KEPT_PAGES: c_long = 8;
/// How long mimalloc keeps freed memory, in milliseconds: longer than the thread of
/// [`return_freed`] ever pauses.
const HOUR: c_long = 3_600_000;
/// The smallest gap that returns to the system, in KiB. With transparent huge pages, mimalloc would
/// keep all gaps below 2 MiB, and eviction leaves few larger ones.
const SMALLEST_GAP: c_long = 64;
/// The pause of the thread of [`return_freed`].
const PAUSE: Duration = Duration::from_millis(200);
/// Each block of mimalloc has this alignment, and asking for it takes a slower path.
const WORD: usize = size_of::<usize>();
/// A block is large if it has more than this part of the memory of the process.
const LARGE_PART: u64 = 64;

/// That size in bytes.
static LARGE: AtomicUsize = AtomicUsize::new(usize::MAX);

#[inline]
pub(super) unsafe fn alloc(layout: Layout) -> *mut u8 {
    collect_if_large(layout.size());
    // SAFETY: the caller makes the promises of `GlobalAlloc`.
    unsafe {
        match layout.align() {
            ..=WORD => mi_malloc(layout.size()).cast(),
            _ => MiMalloc.alloc(layout),
        }
    }
}

#[inline]
pub(super) unsafe fn alloc_zeroed(layout: Layout) -> *mut u8 {
    collect_if_large(layout.size());
    // SAFETY: the caller makes the promises of `GlobalAlloc`.
    unsafe { MiMalloc.alloc_zeroed(layout) }
}

#[inline]
pub(super) unsafe fn realloc(block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
    collect_if_large(size);
    // SAFETY: the caller makes the promises of `GlobalAlloc`.
    let moved = unsafe {
        match layout.align() {
            ..=WORD => mi_realloc(block.cast(), size).cast(),
            _ => MiMalloc.realloc(block, layout, size),
        }
    };
    collect_if_large(layout.size());
    moved
}

#[inline]
pub(super) unsafe fn dealloc(block: *mut u8, layout: Layout) {
    // SAFETY: the caller makes the promises of `GlobalAlloc`.
    unsafe { MiMalloc.dealloc(block, layout) };
    collect_if_large(layout.size());
}

/// Arranges that freed memory returns to the system. No other thread may run yet.
pub(super) fn return_freed() -> io::Result<()> {
    set_options();
    if let Some(limit) = usage::memory_limit() {
        LARGE.store(usize::try_from(limit / LARGE_PART).unwrap_or(usize::MAX), Relaxed);
    }
    usage::describe_allocator(|| {
        collect();
        None
    });
    let repeat = || {
        loop {
            thread::sleep(PAUSE);
            collect();
        }
    };
    thread::Builder::new().name("memory".into()).stack_size(256 << 10).spawn(repeat).map(drop)
}

fn set_options() {
    // SAFETY: each option is one word, for which any number is valid.
    unsafe {
        mi_option_set(mi_option_purge_delay, HOUR);
        mi_option_set(mi_option_page_max_reclaim, KEPT_PAGES);
        mi_option_set(mi_option_arena_purge_min_size, SMALLEST_GAP);
    }
}

#[inline]
fn collect_if_large(size: usize) {
    if size > LARGE.load(Relaxed) {
        collect();
    }
}

/// Returns the free pages of this thread, and all that belong to no thread.
#[cold]
fn collect() {
    // SAFETY: all threads may call it at any time. It does not call the global allocator.
    unsafe { mi_collect(true) }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// The bytes of a block that are resident. It need not be mapped.
    fn resident(block: *mut u8, layout: Layout) -> usize {
        let page = layout.align();
        let mut pages = vec![0_u8; layout.size() / page];
        // SAFETY: it does not read the block. If that is not mapped, it fails and leaves the zeros.
        unsafe { libc::mincore(block.cast(), layout.size(), pages.as_mut_ptr()) };
        pages.iter().filter(|state| **state & 1 == 1).count() * page
    }

    /// Fills blocks and frees every second one. Returns the bytes of those that are still resident
    /// after `then`.
    fn resident_after_free(count: usize, bytes: usize, then: fn()) -> usize {
        let layout =
            Layout::from_size_align(bytes, rustix::param::page_size()).expect("it is valid");
        // SAFETY: each block is used only within its layout, and is freed once.
        unsafe {
            let blocks: Vec<_> = (0..count).map(|_| std::hint::black_box(alloc(layout))).collect();
            for block in &blocks {
                block.write_bytes(1, bytes);
            }
            let freed = || blocks.iter().step_by(2).copied();
            freed().for_each(|block| dealloc(std::hint::black_box(block), layout));
            then();
            let left = freed().map(|block| resident(block, layout)).sum();
            blocks.iter().skip(1).step_by(2).for_each(|block| dealloc(*block, layout));
            left
        }
    }

    /// The least of some tries, because other tests may reuse the memory meanwhile.
    fn min_resident(count: usize, bytes: usize, then: fn()) -> usize {
        set_options();
        (0..5).map(|_| resident_after_free(count, bytes, then)).min().expect("there are tries")
    }

    #[test]
    fn a_large_block_returns_to_the_system_at_once() {
        const BYTES: usize = 40 << 20;
        LARGE.store(BYTES - 1, Relaxed);
        let left = min_resident(1, BYTES, || ());
        assert!(left < BYTES / 2, "{left} bytes");
    }

    #[test]
    fn gaps_within_a_huge_page_return_to_the_system() {
        let left = min_resident(32, 1 << 20, collect);
        assert!(left < 8 << 20, "{left} bytes");
    }
}

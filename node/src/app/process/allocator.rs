//! The allocator of the program: mimalloc, or that of the system under `ulimit -d` or `ulimit -v`.
//!
//! These limits count mapped memory. mimalloc never unmaps the pages that it frees, and keeps them
//! apart by size class. So a node would reach such a limit with half of it unused.
//!
//! **Invariant: a node never aborts for lack of memory.** It says what it lacks, and exits.
#![expect(unsafe_code, reason = "an allocator works with raw pointers")]

// A program of the tests includes this file by its path, so the path of the module is explicit.
#[cfg(feature = "mimalloc")]
#[path = "allocator/fast.rs"]
mod fast;

use std::alloc::{GlobalAlloc, Layout, System};
use std::io::{self, Write as _};
use std::sync::LazyLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread;
use std::time::Duration;

use rustix::process::{Resource, getrlimit};

/// The limits under which the system's allocator is used.
const LIMITS: [Resource; 2] = [Resource::Data, Resource::As];
/// What that allocator adds to a block.
const OVERHEAD: usize = 16;
/// How long a thread waits for memory under those limits, and how often it tries again.
const TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_EVERY: Duration = Duration::from_millis(5);

/// The first allocation decides this, without allocating.
static USES_SYSTEM: LazyLock<bool> =
    LazyLock::new(|| !cfg!(feature = "mimalloc") || limit().is_some());
/// The bytes in the blocks of the system's allocator.
static IN_USE: AtomicUsize = AtomicUsize::new(0);
/// Whether the process is a node. The tools handle some failed allocations by themselves.
static SERVES: AtomicBool = AtomicBool::new(false);

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

struct Allocator;

// SAFETY: all calls of a process go to the same allocator, with the promises of their callers.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: see above.
        let block = unsafe {
            if *USES_SYSTEM {
                counted(patiently(|| System.alloc(layout)), layout)
            } else {
                fast::alloc(layout)
            }
        };
        checked(block, layout.size())
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: see above.
        let block = unsafe {
            if *USES_SYSTEM {
                counted(patiently(|| System.alloc_zeroed(layout)), layout)
            } else {
                fast::alloc_zeroed(layout)
            }
        };
        checked(block, layout.size())
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if !*USES_SYSTEM {
            // SAFETY: see above.
            return checked(unsafe { fast::realloc(block, layout, size) }, size);
        }
        // SAFETY: see above.
        let block = patiently(|| unsafe { System.realloc(block, layout, size) });
        if !block.is_null() {
            IN_USE.fetch_add(size.wrapping_sub(layout.size()), Relaxed);
        }
        checked(block, size)
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: see above.
        unsafe {
            if *USES_SYSTEM {
                IN_USE.fetch_sub(layout.size() + OVERHEAD, Relaxed);
                System.dealloc(block, layout);
            } else {
                fast::dealloc(block, layout);
            }
        }
    }
}

/// Prepares the allocator for a node. No other thread may run yet.
pub(crate) fn serve() -> io::Result<()> {
    SERVES.store(true, Relaxed);
    if !*USES_SYSTEM {
        return fast::return_freed();
    }
    driftless::system::usage::describe_allocator(|| Some(IN_USE.load(Relaxed)));
    // All threads share one heap, which reuses its pages without faults. But its gaps count towards
    // the limit. So large buffers are mapped apart, and in a small process log entries too.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if let Some(limit) = limit() {
        let apart = if limit < 2 << 30 { 128 << 10 } else { 4 << 20 };
        for (option, value) in [
            (libc::M_ARENA_MAX, 1),
            (libc::M_MMAP_THRESHOLD, apart),
            (libc::M_TRIM_THRESHOLD, 16 * apart),
        ] {
            // SAFETY: the values are valid, and no other thread runs.
            unsafe { libc::mallopt(option, value) };
        }
    }
    Ok(())
}

fn limit() -> Option<u64> {
    LIMITS.into_iter().filter_map(|limit| getrlimit(limit).current).min()
}

/// Repeats an allocation that fails at the limit of a node. The copies of a large item are
/// short-lived, so another thread is likely to free one soon.
#[inline(never)]
fn patiently(mut allocate: impl FnMut() -> *mut u8) -> *mut u8 {
    let mut block = allocate();
    let mut waited = Duration::ZERO;
    while block.is_null() && waited < TIMEOUT && SERVES.load(Relaxed) {
        thread::sleep(RETRY_EVERY);
        waited += RETRY_EVERY;
        block = allocate();
    }
    block
}

#[inline]
fn counted(block: *mut u8, layout: Layout) -> *mut u8 {
    if !block.is_null() {
        IN_USE.fetch_add(layout.size() + OVERHEAD, Relaxed);
    }
    block
}

#[inline]
fn checked(block: *mut u8, size: usize) -> *mut u8 {
    if block.is_null() {
        give_up(size);
    }
    block
}

/// Ends a node without allocating. Its log on disk needs no orderly stop.
#[cold]
fn give_up(size: usize) {
    if !SERVES.load(Relaxed) {
        return;
    }
    let mut line = io::Cursor::new([0; 256]);
    _ = write!(line, "driftless: out of memory: cannot allocate {size} bytes");
    _ = match limit().map(|bytes| bytes.div_ceil(1 << 20)) {
        Some(had) => {
            let needed = had + had / 2 + size.div_ceil(1 << 20) as u64;
            writeln!(
                line,
                " in a process with {had} MB of memory: start it with at least {needed} MB"
            )
        }
        None => writeln!(line, ": the system has no more"),
    };
    _ = rustix::io::write(io::stderr(), &line.get_ref()[..line.position() as usize]);
    // SAFETY: it may be called at any time. Unlike `exit`, it runs no code that could allocate.
    unsafe { libc::_exit(1) }
}

/// Stands in for mimalloc in a program without it.
#[cfg(not(feature = "mimalloc"))]
mod fast {
    pub(super) use std::alloc::{alloc, alloc_zeroed, dealloc, realloc};

    pub(super) fn return_freed() -> std::io::Result<()> {
        unreachable!("such a program uses the system's allocator")
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::ptr::{dangling_mut, null_mut};

    use super::*;

    #[test]
    fn a_node_waits_for_memory_but_not_for_ever() {
        SERVES.store(true, Relaxed);
        let mut blocks = [null_mut(), null_mut(), dangling_mut()].into_iter();
        assert!(!patiently(|| blocks.next().expect("it stops at a block")).is_null());
        assert!(patiently(null_mut).is_null());
    }
}

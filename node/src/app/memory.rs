//! Keeps the system's work on memory out of the turns of engines.

use driftless::NodeError;

/// Lets a thread of its own return freed memory to the system. To take memory back costs the kernel
/// a millisecond for about 10 MB. Call this before any other thread starts.
pub(super) fn set_up() -> Result<(), NodeError> {
    #[cfg(feature = "mimalloc")]
    allocator::return_freed().map_err(NodeError::system("starting"))?;
    Ok(())
}

/// Logs if the allocator was compiled without the flag in `.cargo/config.toml`. Cargo does not read
/// that file when it installs the program from a package or a git URL.
pub(super) fn check_build() {
    const FLAG: &str = "-DMI_ENABLE_LARGE_PAGES=0";
    if cfg!(feature = "mimalloc") && !option_env!("CFLAGS").is_some_and(|all| all.contains(FLAG)) {
        tracing::info!("this program needs less memory if it is built with CFLAGS={FLAG}");
    }
}

/// Keeps memory in small pages. The kernel clears a huge page at its first use, which may take
/// milliseconds of a turn.
pub(super) fn avoid_huge_pages() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::debug!(%error, "the system may use huge pages");
    }
}

#[cfg(feature = "mimalloc")]
#[expect(unsafe_code, reason = "the allocator has no safe functions for its settings")]
mod allocator {
    use std::ffi::c_long;
    use std::time::Duration;
    use std::{io, thread};

    use libmimalloc_sys::{mi_collect, mi_option_set, mi_option_t};
    use rustix::process::{Resource, getrlimit};

    /// Whether the allocator makes all of a new arena writable at once.
    const ARENA_EAGER_COMMIT: mi_option_t = 4;
    /// How long the allocator waits before it returns freed memory, in milliseconds.
    const PURGE_DELAY: mi_option_t = 15;
    /// Longer than the thread below ever pauses.
    const HOUR: c_long = 3_600_000;
    /// The pause of that thread. Meanwhile, freed memory can be reused without page faults.
    const PAUSE: Duration = Duration::from_millis(200);

    /// Starts the thread that returns freed memory.
    pub(super) fn return_freed() -> io::Result<()> {
        // SAFETY: any number is valid, and no other thread runs yet.
        unsafe { mi_option_set(PURGE_DELAY, HOUR) };
        if getrlimit(Resource::Data).current.is_some() {
            // `ulimit -d` would refuse such an arena, and pages outside of arenas are reused badly.
            // SAFETY: as above.
            unsafe { mi_option_set(ARENA_EAGER_COMMIT, 0) };
        }
        let collect = || {
            loop {
                thread::sleep(PAUSE);
                // SAFETY: all threads may call it at any time.
                unsafe { mi_collect(true) };
            }
        };
        thread::Builder::new().name("memory".into()).stack_size(256 << 10).spawn(collect).map(drop)
    }
}

//! Keeps the system's work on memory out of the turns of engines.

use driftless::NodeError;

/// Lets a thread of its own return freed memory to the system. To take memory back costs the kernel
/// a millisecond for about 10 MB. Call this before any other thread starts.
pub(super) fn set_up() -> Result<(), NodeError> {
    super::allocator::serve().map_err(NodeError::system("starting"))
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

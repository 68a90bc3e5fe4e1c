//! Keeps the system's work on memory out of the turns of engines.

use driftless::{NodeError, system};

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

/// See [`system::avoid_huge_pages`].
pub(super) fn avoid_huge_pages() {
    if let Err(error) = system::avoid_huge_pages() {
        tracing::debug!(%error, "the system may use huge pages");
    }
}

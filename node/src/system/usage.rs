//! Measurements of the operating system for this process.

use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use driftless_core::command::connection::Process;

#[doc(inline)]
pub(crate) use crate::system::Volume;
use crate::system::{self, Counted, Held};

static ALLOCATOR: OnceLock<Box<dyn Fn() -> Option<usize> + Send + Sync>> = OnceLock::new();

/// Tells the nodes of this process about its allocator, once. Near their limit of memory they call
/// `settle`. It gives freed memory back to the system and returns `None`, or else returns the bytes
/// that are in use. Without it, freed memory counts as held.
pub fn describe_allocator(settle: impl Fn() -> Option<usize> + Send + Sync + 'static) {
    _ = ALLOCATOR.set(Box::new(settle));
}

/// The bytes that this process may use, if known: the least of its limits.
pub fn memory_limit() -> Option<u64> {
    system::memory_limit().map(|bound| bound.bytes)
}

/// The bytes of this process that count towards a limit, if known. With `settles`, it takes the
/// time to leave out freed memory.
pub(crate) fn held_bytes(counted: Counted, settles: bool) -> Option<usize> {
    let in_use = ALLOCATOR.get().filter(|_| settles).and_then(|settle| settle());
    Some(without_freed(system::held(counted)?, in_use))
}

/// Freed memory lies in gaps, of which a large block can use only some. So half of it still counts.
fn without_freed(held: Held, in_use: Option<usize>) -> usize {
    let freed = in_use.map_or(0, |in_use| held.heap.saturating_sub(in_use));
    held.total.saturating_sub(freed / 2)
}

/// Memory and processor time of this process, if known. A simulated node knows neither.
pub fn usage() -> Option<Process> {
    if cfg!(madsim) { None } else { system::usage() }
}

/// Processor time of this thread. A simulated node uses none.
pub(crate) fn thread_time() -> Duration {
    if cfg!(madsim) {
        return Duration::ZERO;
    }
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::try_from(time).unwrap_or_default()
}

/// Files and connections of this process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenFiles {
    /// Number of open files.
    pub open: usize,
    /// Limit of open files.
    pub max: u64,
}

/// Open files of this process, if known.
pub(crate) fn open_files() -> Option<OpenFiles> {
    let open = std::fs::read_dir(system::OPEN_FILES).ok()?.count();
    let max = rustix::process::getrlimit(rustix::process::Resource::Nofile).current?;
    Some(OpenFiles { open, max })
}

/// The file system of a directory, if its size is known. Some report none, such as ramfs.
pub fn volume(directory: &Path) -> Option<Volume> {
    system::volume(directory).filter(|volume| volume.size > 0)
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use crate::system::usage::*;

    #[test]
    fn half_of_the_freed_memory_counts_as_held() {
        let held = Held { total: 100, heap: 80 };
        let counted = [None, Some(60), Some(90)].map(|in_use| without_freed(held, in_use));
        assert_eq!(counted, [100, 90, 100]);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_volume_without_a_size_is_not_full() {
        assert!(volume("/proc".as_ref()).is_none());
    }

    #[test]
    fn used_memory_is_measured() {
        let before = usage().expect("the system measures it");
        // Other tests free memory meanwhile, at most all that there is now.
        let used = std::hint::black_box(vec![1_u8; before.resident as usize + (64 << 20)]);
        let after = usage().expect("the system measures it");
        assert!(after.resident >= before.resident + (32 << 20), "{before:?} {after:?}");
        assert!(after.user >= before.user);
        drop(used);
    }
}

//! Measurements of the operating system for this process.

use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use driftless_core::command::connection::Process;

use crate::machine::Counted;

/// The stack of a thread. All of it is mapped.
const STACK_BYTES: usize = 2 << 20;

static ALLOCATOR: OnceLock<Box<dyn Fn() -> Option<usize> + Send + Sync>> = OnceLock::new();

/// Tells the nodes of this process about its allocator, once. Near their limit of memory they call
/// `settle`. It gives freed memory back to the system and returns `None`, or else returns the bytes
/// that are in use. Without it, freed memory counts as held.
pub fn describe_allocator(settle: impl Fn() -> Option<usize> + Send + Sync + 'static) {
    _ = ALLOCATOR.set(Box::new(settle));
}

/// The bytes of this process that count towards a limit, if known. With `settles`, it takes the
/// time to leave out freed memory.
pub(crate) fn held_bytes(counted: Counted, settles: bool) -> Option<usize> {
    let in_use = ALLOCATOR.get().filter(|_| settles).and_then(|settle| settle());
    held_by_status(&std::fs::read_to_string("/proc/self/status").ok()?, counted, in_use)
}

fn held_by_status(status: &str, counted: Counted, in_use: Option<usize>) -> Option<usize> {
    let number = |name| status.split_once(name)?.1.split_whitespace().next()?.parse::<usize>().ok();
    let (total, heap) = match counted {
        Counted::Resident => ("VmRSS:", "RssAnon:"),
        Counted::Data => ("VmData:", "VmData:"),
        Counted::Mapped => ("VmSize:", "VmData:"),
    };
    let total = number(total)? << 10;
    let Some(in_use) = in_use else { return Some(total) };
    let stacks = if counted == Counted::Resident { 0 } else { number("Threads:")? * STACK_BYTES };
    // Freed memory lies in gaps, of which a large block can use only some.
    Some(total.saturating_sub((number(heap)? << 10).saturating_sub(stacks + in_use) / 2))
}

/// Memory and processor time of this process, if known.
#[cfg(all(target_os = "linux", not(madsim)))]
pub fn usage() -> Option<Process> {
    use driftless_core::Span;
    use rustix::param::{clock_ticks_per_second, page_size};

    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The second field is the name of the program in brackets, which may contain spaces.
    let (_, fields) = stat.rsplit_once(')')?;
    let number = |field: usize| fields.split_ascii_whitespace().nth(field - 3)?.parse::<u64>().ok();
    let span = |ticks: u64| Span(ticks * 1_000_000_000 / clock_ticks_per_second().max(1));
    Some(Process {
        resident: number(24)? * page_size() as u64,
        user: span(number(14)?),
        system: span(number(15)?),
        system_memory: crate::machine::total_memory().unwrap_or(0),
    })
}

/// Known on Linux only.
#[cfg(not(all(target_os = "linux", not(madsim))))]
pub fn usage() -> Option<Process> {
    None
}

/// Processor time of this thread.
#[cfg(all(target_os = "linux", not(madsim)))]
pub fn thread_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::try_from(time).unwrap_or_default()
}

/// Known on Linux only.
#[cfg(not(all(target_os = "linux", not(madsim))))]
pub fn thread_time() -> Duration {
    Duration::ZERO
}

/// Files and connections of this process.
#[derive(Clone, Copy, Debug)]
pub struct OpenFiles {
    /// Number of open files.
    pub open: usize,
    /// Limit of open files.
    pub most: u64,
}

/// Open files of this process, if known.
pub fn open_files() -> Option<OpenFiles> {
    let open = std::fs::read_dir("/proc/self/fd").ok()?.count();
    let most = rustix::process::getrlimit(rustix::process::Resource::Nofile).current?;
    Some(OpenFiles { open, most })
}

/// Size of a file system, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Volume {
    /// Space left for this process.
    pub free: u64,
    /// Total space.
    pub size: u64,
}

/// The file system of a directory, if its size is known. Some report none, such as ramfs.
pub fn volume(directory: &Path) -> Option<Volume> {
    let found = rustix::fs::statvfs(directory).ok().filter(|it| it.f_blocks > 0)?;
    let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
    Some(Volume { free: bytes(found.f_bavail), size: bytes(found.f_blocks) })
}

#[cfg(all(test, target_os = "linux", not(madsim)))]
mod tests {
    use crate::machine::Counted;
    use crate::usage::{held_by_status, usage, volume};

    #[test]
    fn half_of_the_freed_memory_counts_as_held() {
        let status = "VmSize:\t 307200 kB\nVmRSS:\t 102400 kB\nRssAnon:\t 81920 kB\n\
                      VmData:\t 204800 kB\nThreads:\t10\n";
        for (counted, all, settled) in
            [(Counted::Resident, 100, 90), (Counted::Data, 200, 140), (Counted::Mapped, 300, 240)]
        {
            let held = [None, Some(60 << 20)].map(|it| held_by_status(status, counted, it));
            assert_eq!(held, [Some(all << 20), Some(settled << 20)], "{counted:?}");
        }
    }

    #[test]
    fn a_volume_without_a_size_is_not_full() {
        assert!(volume("/proc".as_ref()).is_none());
    }

    #[test]
    fn used_memory_is_measured() {
        let before = usage().expect("Linux measures it");
        // Other tests free memory meanwhile, at most all that there is now.
        let used = std::hint::black_box(vec![1_u8; before.resident as usize + (64 << 20)]);
        let after = usage().expect("Linux measures it");
        assert!(after.resident >= before.resident + (32 << 20), "{before:?} {after:?}");
        assert!(after.user >= before.user);
        drop(used);
    }
}

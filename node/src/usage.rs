//! Measurements of the operating system for this process.

use std::path::Path;
use std::time::Duration;

use driftless_core::command::connection::Process;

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
    use crate::usage::{usage, volume};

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

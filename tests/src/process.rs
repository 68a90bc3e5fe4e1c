//! Processor time and memory of a process. Only the memory is known on macOS.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use driftless::system::memory_of;

/// Processor time that the present threads of a process have used, in user and system mode. The
/// sum for the whole process has steps of 10 ms, too coarse for short measurements.
pub fn processor_time(process: u32) -> Duration {
    thread_times(process).into_values().sum()
}

/// The same for each thread, by its folder.
pub fn thread_times(process: u32) -> BTreeMap<PathBuf, Duration> {
    let path = format!("/proc/{process}/task");
    let threads = fs::read_dir(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
    let time_of = |thread: PathBuf| {
        let text = fs::read_to_string(thread.join("schedstat")).ok()?;
        let nanos = text.split(' ').next().and_then(|first| first.parse().ok());
        Some((thread, Duration::from_nanos(nanos.expect("it begins with the time"))))
    };
    threads.flatten().filter_map(|thread| time_of(thread.path())).collect()
}

/// How often the present threads of a process have slept, and so were woken. That includes their
/// waits for a disk.
pub fn wake_ups(process: u32) -> u64 {
    let count = |thread: PathBuf| {
        let status = fs::read_to_string(thread.join("status")).ok()?;
        let line = status.lines().find_map(|it| it.strip_prefix("voluntary_ctxt_switches:"))?;
        line.trim().parse::<u64>().ok()
    };
    thread_times(process).into_keys().filter_map(count).sum()
}

/// Processor time of the children of a process that have ended.
pub fn time_of_children(process: u32) -> Duration {
    let path = format!("/proc/{process}/stat");
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
    // `cutime` and `cstime` come 13 fields after the name, and count hundredths of a second.
    let fields = text.rsplit(')').next().unwrap_or_default().split_whitespace().skip(13).take(2);
    Duration::from_millis(10 * fields.filter_map(|it| it.parse::<u64>().ok()).sum::<u64>())
}

/// Bytes that a process has caused to be written to disks.
pub fn written_bytes(process: u32) -> u64 {
    let path = format!("/proc/{process}/io");
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
    let count = text.lines().find_map(|line| line.strip_prefix("write_bytes: "));
    count.and_then(|count| count.parse().ok()).expect("Linux counts them")
}

/// Resident memory of a process, in bytes.
pub fn resident_bytes(process: u32) -> u64 {
    memory_of(process).expect("the process runs").resident
}

/// Peak resident memory of a process, in bytes.
pub fn peak_bytes(process: u32) -> u64 {
    memory_of(process).expect("the process runs").peak
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_process_that_works_uses_time_and_memory() {
        let own = std::process::id();
        let begun = processor_time(own);
        let mut sum = 0_u64;
        while processor_time(own) < begun + Duration::from_millis(20) {
            sum = (0..100_000).fold(sum, |sum, next: u64| std::hint::black_box(sum ^ next));
        }
        assert!(resident_bytes(own) > 1 << 16, "{sum}");
        assert!(peak_bytes(own) > 1 << 16, "{sum}");
    }
}

//! Processor time and memory of a process.

use std::fs;
use std::time::Duration;

/// Processor time that the present threads of a process have used, in user and system mode. The
/// sum for the whole process has steps of 10 ms, too coarse for short measurements.
pub fn processor_time(process: u32) -> Duration {
    let path = format!("/proc/{process}/task");
    let threads = fs::read_dir(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
    let texts = threads.flatten().flat_map(|it| fs::read_to_string(it.path().join("schedstat")));
    let first = |text: String| text.split(' ').next()?.parse::<u64>().ok();
    Duration::from_nanos(texts.map(|text| first(text).expect("it begins with the time")).sum())
}

/// Resident memory of a process, in bytes.
pub fn resident_bytes(process: u32) -> u64 {
    status(process, "VmRSS:")
}

/// Peak resident memory of a process, in bytes.
pub fn peak_bytes(process: u32) -> u64 {
    status(process, "VmHWM:")
}

/// A field of a process's status that is an amount of memory, in bytes.
fn status(process: u32, field: &str) -> u64 {
    let path = format!("/proc/{process}/status");
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
    let line = text.lines().find_map(|line| line.strip_prefix(field));
    let kilobytes = line.and_then(|line| line.split_whitespace().next());
    kilobytes.and_then(|text| text.parse::<u64>().ok()).expect("a process has memory") << 10
}

#[cfg(test)]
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

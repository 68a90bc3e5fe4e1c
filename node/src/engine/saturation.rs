//! Notices when an engine uses up its core on sockets while others are idle.

use std::thread::available_parallelism;
use std::time::Duration;

use driftless_core::command::connection::Process;
use driftless_core::{Instant, Span};

use crate::system;
use crate::system::usage::thread_time;

/// An engine is saturated if it uses this part of a core, in two spans in a row.
const SATURATED_PERCENT: u64 = 85;
/// Sockets are the cause only if the process spends this part of a core in the kernel. I/O threads
/// do not help with costly commands or deep pipelines.
const KERNEL_PERCENT: u64 = 25;
const SPAN: Span = Span::millis(2_000);

/// The CPU times at the end of the last span.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Saturation {
    at: Instant,
    engine: Duration,
    process: Duration,
    /// The part of `process` in the kernel.
    kernel: Duration,
    /// Measured only while the engine is saturated.
    machine: Option<Machine>,
}

#[derive(Clone, Copy, Debug)]
struct Machine {
    /// The cores that this process may use.
    cores: u64,
    /// The time for which all cores together have been idle, if the system tells.
    idle: Option<Duration>,
}

impl Saturation {
    /// At the end of a span, returns the idle cores beside a saturated engine, or else 0.
    pub(super) fn measure(&mut self, now: Instant, process: Process) -> Option<u64> {
        (now.since(self.at) >= SPAN).then(|| {
            let kernel = Duration::from_nanos(process.system.0);
            let process = Duration::from_nanos(process.user.0) + kernel;
            let next = Self { at: now, engine: thread_time(), process, kernel, machine: None };
            self.advance(next, || {
                let cores = available_parallelism().map_or(1, |cores| cores.get() as u64);
                Machine { cores, idle: system::idle_time() }
            })
        })
    }

    fn advance(&mut self, next: Self, machine: impl FnOnce() -> Machine) -> u64 {
        let last = std::mem::replace(self, next);
        let percent = |before: Duration, after: Duration| {
            after.saturating_sub(before).as_nanos() as u64 / (next.at.since(last.at).0 / 100)
        };
        let is_saturated = percent(last.engine, next.engine) >= SATURATED_PERCENT
            && percent(last.kernel, next.kernel) >= KERNEL_PERCENT;
        self.machine = is_saturated.then(machine);
        let Some((before, after)) = last.machine.zip(self.machine) else { return 0 };
        let allowed = (100 * after.cores).saturating_sub(percent(last.process, next.process));
        let idle = before.idle.zip(after.idle).map_or(allowed, |(from, to)| percent(from, to));
        // A core that is idle for three quarters of the time counts.
        (allowed.min(idle) + 25) / 100
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cores_are_spare_if_they_are_idle_and_allowed_while_the_engine_stays_saturated() {
        // Milliseconds of CPU time in each second.
        for (engine, process, kernel, cores, idle, spare) in [
            (990, 1_100, 600, 8, Some(6_900), 7),
            (990, 1_100, 100, 8, Some(6_900), 0),
            (600, 700, 400, 8, Some(7_300), 0),
            (990, 1_100, 600, 8, Some(300), 0),
            (990, 1_100, 600, 2, Some(60_000), 1),
            (990, 1_000, 600, 1, Some(60_000), 0),
            (990, 2_000, 600, 4, None, 2),
        ] {
            let mut saturation = Saturation::default();
            let found = [1, 2].map(|seconds| {
                let time = |millis: u64| Duration::from_millis(millis * seconds);
                let at = Instant(0).plus(Span::millis(1_000 * seconds));
                let [engine, process, kernel] = [engine, process, kernel].map(time);
                let next = Saturation { at, engine, process, kernel, machine: None };
                saturation.advance(next, || Machine { cores, idle: idle.map(time) })
            });
            assert_eq!(found, [0, spare], "{engine} {process} {kernel} {cores} {idle:?}");
        }
    }
}

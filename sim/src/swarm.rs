//! Plays many seeds on several threads. The result does not depend on the number of threads.

mod causes;
mod verdict;

use std::fs;
use std::ops::{ControlFlow, Range};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use cpu_time::ProcessTime;

use crate::check::Searched;
use crate::check::names::ASSERTION;
use crate::coverage::Coverage;
use crate::coverage::rows::RowCounts;
use crate::options::Options;
use crate::run::{Finding, Outcome, catch, run};
pub use causes::{Cause, causes};
pub use verdict::Reports;

/// Totals over many seeds.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// Seeds played.
    pub seeds: u64,
    /// Virtual nanoseconds played.
    pub took: u64,
    /// Simulation events.
    pub events: u64,
    /// Turns taken.
    pub turns: u64,
    /// Commands of clients, and answers that were no errors.
    pub commands: (u64, u64),
    /// Faults injected.
    pub faults: u64,
    /// Elections won, snapshots made, snapshots received, torn tails, damage found, repairs, and
    /// keys corrupted in memory.
    pub protocol: [u64; 7],
    /// How much the search for a linearization has looked at.
    pub searched: Searched,
    /// Coverage of rare situations.
    pub coverage: Coverage,
    /// How often each row of the command table was applied.
    pub rows: RowCounts,
    /// Hashes of all runs, folded in the order of the seeds.
    pub hash: u64,
    /// The lowest seed that failed, and its violation.
    pub failed: Option<(u64, Finding)>,
}

impl Summary {
    fn add(&mut self, outcome: &Outcome) {
        let counts = &outcome.counts;
        self.seeds += 1;
        self.took += outcome.took;
        self.events += counts.events;
        self.turns += counts.turns;
        self.commands.0 += counts.commands;
        self.commands.1 += counts.replies;
        self.faults += counts.faults;
        let protocol = [
            counts.elections,
            counts.snapshots,
            counts.installs,
            counts.torn,
            counts.damage,
            counts.repairs,
            counts.corrupted,
        ];
        for (sum, count) in self.protocol.iter_mut().zip(protocol) {
            *sum += count;
        }
        self.searched.add(counts.searched);
        self.coverage.add(&counts.coverage);
        self.rows.add(&counts.rows);
    }
}

/// Plays a range of seeds, and calls `on_done` after each. Stops soon after a seed fails, and
/// reports the lowest one that did.
pub fn swarm(
    seeds: Range<u64>,
    jobs: usize,
    world: &(dyn Fn(u64) -> Options + Sync),
    on_done: &(dyn Fn(u64) + Sync),
) -> Summary {
    swarm_some(seeds, jobs, &|seed| Some(world(seed)), on_done)
}

/// The same, but it skips the seeds for which `world` returns nothing.
pub(crate) fn swarm_some(
    seeds: Range<u64>,
    jobs: usize,
    world: &(dyn Fn(u64) -> Option<Options> + Sync),
    on_done: &(dyn Fn(u64) + Sync),
) -> Summary {
    swarm_until(seeds, jobs, world, on_done, &|_, _| ControlFlow::Break(()))
}

/// The same, but `on_failure` decides whether it goes on after a seed has failed.
pub fn swarm_until(
    seeds: Range<u64>,
    jobs: usize,
    world: &(dyn Fn(u64) -> Option<Options> + Sync),
    on_done: &(dyn Fn(u64) + Sync),
    on_failure: &(dyn Fn(u64, &Finding) -> ControlFlow<()> + Sync),
) -> Summary {
    let next = AtomicU64::new(seeds.start);
    let end = AtomicU64::new(seeds.end);
    let sum = Mutex::new(Summary::default());
    std::thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            scope.spawn(|| {
                let mut own = Summary::default();
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end.load(Ordering::Relaxed) {
                        break;
                    }
                    let Some(outcome) = play(seed, world) else {
                        on_done(seed);
                        continue;
                    };
                    own.add(&outcome);
                    // The sum of scrambled hashes does not depend on the order.
                    own.hash = own.hash.wrapping_add(scramble(seed, outcome.hash));
                    if let Some(finding) = outcome.failed {
                        if on_failure(seed, &finding).is_break() {
                            end.fetch_min(seed, Ordering::Relaxed);
                        }
                        if own.failed.as_ref().is_none_or(|(first, _)| seed < *first) {
                            own.failed = Some((seed, finding));
                        }
                    }
                    on_done(seed);
                }
                merge(&mut sum.lock().expect("no thread panics while it adds"), own);
            });
        }
    });
    sum.into_inner().expect("no thread panics while it adds")
}

/// A panic fails only its seed, even if it comes while the seed is drawn or its result is gathered.
fn play(seed: u64, world: &dyn Fn(u64) -> Option<Options>) -> Option<Outcome> {
    catch(|| world(seed).map(run)).unwrap_or_else(|what| {
        let failed = Some(Finding { checker: ASSERTION.into(), what });
        Some(Outcome { failed, ..Outcome::default() })
    })
}

fn merge(sum: &mut Summary, own: Summary) {
    sum.seeds += own.seeds;
    sum.took += own.took;
    sum.events += own.events;
    sum.turns += own.turns;
    sum.commands.0 += own.commands.0;
    sum.commands.1 += own.commands.1;
    sum.faults += own.faults;
    sum.hash = sum.hash.wrapping_add(own.hash);
    for (sum, own) in sum.protocol.iter_mut().zip(own.protocol) {
        *sum += own;
    }
    sum.searched.add(own.searched);
    sum.coverage.add(&own.coverage);
    sum.rows.add(&own.rows);
    if let Some((seed, finding)) = own.failed
        && sum.failed.as_ref().is_none_or(|(first, _)| seed < *first)
    {
        sum.failed = Some((seed, finding));
    }
}

fn scramble(seed: u64, hash: u64) -> u64 {
    (hash ^ seed.rotate_left(32)).wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(29) ^ hash
}

/// CPU seconds of this process, and its peak memory in MiB. The memory is 0 except on Linux.
pub fn usage() -> (f64, f64) {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status.lines().find_map(|line| {
        line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse::<u64>().ok()
    });
    (ProcessTime::now().as_duration().as_secs_f64(), peak.unwrap_or(0) as f64 / 1024.0)
}

#![doc = include_str!("README.md")]
#![allow(clippy::unnecessary_wraps, reason = "all actions have one type")]

mod adversary;
mod engines;
mod expiry;
mod gossip;
mod network;
mod raft;
mod repair;
mod trace;

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::planted;
use crate::run::Finding;
use adversary::{Step, World};

/// One state machine with an adversary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum SmallWorld {
    /// Elections, replication, leases, moves and repairs.
    Raft,
    /// Membership and failure detection.
    Gossip,
    /// The clock of a log, TTLs, and the reads that depend on it.
    Expiry,
    /// The repair of eventual replicas.
    Repair,
}

/// A seed that has broken a promise.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The seed.
    pub seed: u64,
    /// The promise, and what has happened instead.
    pub finding: Finding,
}

/// The functions of a world, without its type.
struct Game {
    draw: fn(u64) -> Vec<Step>,
    play: fn(u64, &[Step]) -> Result<(), Finding>,
}

impl SmallWorld {
    /// All worlds.
    pub const ALL: [Self; 4] = [Self::Raft, Self::Gossip, Self::Expiry, Self::Repair];

    /// Plays seeds on some threads. Returns the failure with the lowest seed.
    pub fn search(self, seeds: Range<u64>, jobs: usize) -> Option<Failure> {
        let Game { draw, play } = self.game();
        let next = AtomicU64::new(seeds.start);
        let end = AtomicU64::new(seeds.end);
        let search = || loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= end.load(Ordering::Relaxed) {
                return None;
            }
            if let Err(finding) = play(seed, &draw(seed)) {
                end.fetch_min(seed, Ordering::Relaxed);
                return Some(Failure { seed, finding });
            }
        };
        std::thread::scope(|scope| {
            let threads: Vec<_> = (0..jobs).map(|_| scope.spawn(search)).collect();
            let failures = threads.into_iter().filter_map(|it| it.join().expect("it catches"));
            failures.min_by_key(|failure| failure.seed)
        })
    }

    /// Tells the steps of a seed. Of a failure, it keeps only those that break the same promise.
    pub fn story(self, seed: u64) -> String {
        let Game { draw, play } = self.game();
        let mut steps = draw(seed);
        if let Err(first) = play(seed, &steps) {
            let fails_alike =
                |steps: &[Step]| play(seed, steps).is_err_and(|it| it.checker == first.checker);
            shrink(&mut steps, fails_alike);
        }
        trace::record(|| {
            let Finding { checker, what } = play(seed, &steps).err()?;
            Some(format!("VIOLATION {checker}: {what}"))
        })
    }

    /// The command that plays one seed.
    pub fn reproduce(self, seed: u64) -> String {
        let name = format!("{self:?}").to_lowercase();
        planted::command(&format!("small {name} --seeds {seed}..{}", seed + 1))
    }

    fn game(self) -> Game {
        fn of<W: World>() -> Game {
            Game { draw: adversary::draw::<W>, play: adversary::play::<W> }
        }
        match self {
            Self::Raft => of::<raft::RaftWorld>(),
            Self::Gossip => of::<gossip::GossipWorld>(),
            Self::Expiry => of::<expiry::ExpiryWorld>(),
            Self::Repair => of::<repair::RepairWorld>(),
        }
    }
}

/// Removes ever shorter runs of steps, until each step that is left is needed.
fn shrink(steps: &mut Vec<Step>, fails: impl Fn(&[Step]) -> bool) {
    loop {
        let before = steps.len();
        for length in (0..=before.max(1).ilog2()).rev().map(|power| 1 << power) {
            for start in (0..steps.len()).step_by(length).rev() {
                let mut fewer = steps.clone();
                fewer.drain(start..steps.len().min(start + length));
                if fails(&fewer) {
                    *steps = fewer;
                }
            }
        }
        if steps.len() == before {
            return;
        }
    }
}

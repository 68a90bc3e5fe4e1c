//! A world for the machines of [`driftless_core::start`]: hosts that start, crash and lose their
//! disks, an operator that orders foundings, and another cluster that calls a reused address.
//!
//! The machines are the real ones. Engines and gossip are a model: a cluster is founded when the
//! voters of its ring are connected and none has a past, and a ring spreads along connections.

mod faults;
mod host;
mod loading;
mod network;
mod plan;
mod world;

use std::ops::Range;

use crate::check::names::ASSERTION;
use crate::planted;
use crate::run::{Finding, catch};
use world::World;

/// What a seed has shown.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The first violation.
    pub failed: Option<Finding>,
    /// What has happened, one line each.
    pub trace: Vec<String>,
}

/// Plays one seed. A panic counts as a violation.
pub fn play(seed: u64) -> Outcome {
    let mut world = World::new(seed);
    let panicked = |what| Err(Finding { checker: ASSERTION.into(), what });
    let failed = catch(|| world.run()).unwrap_or_else(panicked).err();
    Outcome { failed, trace: world.trace }
}

/// The first of some seeds that fails, and its finding.
pub fn first_failure(mut seeds: Range<u64>) -> Option<(u64, Finding)> {
    seeds.find_map(|seed| Some((seed, play(seed).failed?)))
}

/// The command that plays a seed again, and prints its trace.
pub fn reproduce(seed: u64) -> String {
    planted::command(&format!("starts --seeds {seed}..{} --trace", seed + 1))
}

//! The harness for real nodes: any workload, under any event, in any configuration.
//!
//! A run passes events over one cluster, each in a round of its own. In a round, the clients of all
//! workloads start at every node, the event happens, the clients stop, and each workload gives its
//! verdict. Keys outlive their round, so a run also finds faults that need two events.
//!
//! Invariant: workloads know nodes only by their addresses, and events know no workload.

pub(crate) mod catch_up;
mod client;
mod clocks;
mod conditions;
mod configuration;
mod disk;
mod events;
mod excuses;
pub(crate) mod gateway;
pub(crate) mod greedy;
mod link;
mod moves;
mod network;
mod nodes;
pub(crate) mod presets;
pub(crate) mod regions;
pub(crate) mod rotation;
mod round;
pub(crate) mod routine;
mod run;
mod second_cluster;
mod tally;
pub(crate) mod versus;
pub(crate) mod workloads;

pub(crate) use events::Event;
pub(crate) use nodes::{Launch, Nodes, Program};
pub(crate) use run::{Pace, Run};

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A run reports a panic by itself, so other threads go on.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

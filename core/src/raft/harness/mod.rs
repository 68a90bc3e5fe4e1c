//! Consensus alone: one replica with a disk in memory, and neither keys nor heartbeats. The caller
//! decides about each message, sync, crash and timeout.
//!
//! The stories of `raft::tests` and the small world of the simulator drive it. It is no interface
//! for other programs.

mod disk;
mod inputs;
mod node;
pub(super) mod show;
mod view;

pub use node::{Node, Sent};
pub use show::message as describe;

use crate::ids::PartitionId;

const PARTITION: PartitionId = PartitionId(1);

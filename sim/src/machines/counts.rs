//! The statistics of a run.

use crate::check::Searched;
use crate::coverage::Coverage;

/// Statistics of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// Turns of engines and membership machines.
    pub turns: u64,
    /// Messages and datagrams sent.
    pub messages: u64,
    /// Commands sent by clients.
    pub commands: u64,
    /// Bytes of the longest of them.
    pub longest_command: usize,
    /// Answers that were no errors.
    pub replies: u64,
    /// Faults injected.
    pub faults: u64,
    /// Simulation events.
    pub events: u64,
    /// Elections won.
    pub elections: u64,
    /// Snapshots made.
    pub snapshots: u64,
    /// Snapshots received from a leader.
    pub installs: u64,
    /// Torn tails found by recovery.
    pub torn: u64,
    /// Damage found by recovery.
    pub damage: u64,
    /// Replicas repaired.
    pub repairs: u64,
    /// Keys corrupted in memory.
    pub corrupted: u64,
    /// How much the search for a linearization has looked at.
    pub searched: Searched,
    /// Coverage of rare situations.
    pub coverage: Coverage,
    /// How often each row of the command table was applied.
    pub rows: crate::coverage::rows::RowCounts,
}

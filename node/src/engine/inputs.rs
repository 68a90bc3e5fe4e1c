//! Input for the next turn that does not come from a connection.

use std::sync::Arc;

use driftless_core::command::connection::{NodeAddress, Saves};
use driftless_core::ring::Level;
use driftless_core::{
    EngineId, Liveness, NodeId, ReadToken, SecretOutcome, Span, SyncToken, WorkDone,
};
use driftless_recording::{Input, RecordedTurn};

use crate::status::NodeStatus;

#[derive(Debug, Default)]
pub(super) struct Inputs {
    pub(super) synced: Vec<SyncToken>,
    pub(super) read: Option<(ReadToken, Vec<u8>)>,
    pub(super) liveness: Vec<(NodeId, Liveness)>,
    pub(super) handoffs: Vec<(EngineId, Vec<u8>)>,
    pub(super) secrets: Vec<(u64, Option<Vec<SecretOutcome>>)>,
    pub(super) worked: Vec<WorkDone>,
    /// New addresses of the nodes.
    pub(super) addresses: Option<Arc<[NodeAddress]>>,
    pub(super) levels: Option<Arc<[(NodeId, Level)]>>,
    pub(super) saves: Option<Box<Saves>>,
    /// The node is about to stop. The engine may transfer leaderships for this long.
    pub(super) retire: Option<Span>,
}

impl Inputs {
    /// Passes on the input that follows the messages of other nodes.
    #[inline]
    pub(super) fn submit_from_threads(&mut self, turn: &mut RecordedTurn<'_>, status: &NodeStatus) {
        for (from, bytes) in self.handoffs.drain(..) {
            turn.give(&Input::Handoff(from, &bytes));
        }
        if let Some(addresses) = self.addresses.take() {
            turn.give(&Input::Addresses(addresses.to_vec()));
            turn.give(&Input::SentinelPorts(status.sentinel_ports()));
            if let Some(zone) = status.machine_zone.wanted() {
                turn.give(&Input::Zone(zone));
            }
        }
        if let Some(levels) = self.levels.take() {
            turn.give(&Input::Levels(levels.to_vec()));
        }
        if let Some(saves) = self.saves.take() {
            turn.give(&Input::Saves(saves));
        }
        for (number, outcomes) in self.secrets.drain(..) {
            turn.give(&Input::SecretsDone(number, outcomes));
        }
        for done in self.worked.drain(..) {
            turn.work_done(done);
        }
        if let Some((token, bytes)) = self.read.take() {
            turn.give(&Input::DiskRead(token, &bytes));
        }
    }

    /// Whether any of them needs a turn now.
    #[inline]
    pub(super) fn are_due(&self) -> bool {
        self.retire.is_some()
            || self.addresses.is_some()
            || self.saves.is_some()
            || self.read.is_some()
            || !(self.synced.is_empty()
                && self.liveness.is_empty()
                && self.handoffs.is_empty()
                && self.secrets.is_empty()
                && self.worked.is_empty())
    }
}

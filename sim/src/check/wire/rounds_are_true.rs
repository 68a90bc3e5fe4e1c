//! **`RoundsAreTrue`**: anti-entropy compares records only if they differ, and reports only true
//! mismatches (R10).
//!
//! * A summary has the digest of its sender.
//! * A comparison begins only after a summary whose digest is not that of the receiver.
//! * A replica that is still being filled reports no mismatch.
//!
//! `MergeIsComplete` checks what a comparison leaves.
//!
//! Finds: `EqualDigestsCompared`.

use std::collections::BTreeMap;

use driftless_core::engine::EventualView;
use driftless_core::{Event, Index, NodeId, PartitionId};

use super::frames::Body;
use super::{Traffic, Wire, require};
use crate::check::cluster_view::Violations;

/// The name in violations.
pub(crate) const NAME: &str = "RoundsAreTrue";

/// The eventual replicas after their last turns.
#[derive(Debug, Default)]
pub(super) struct RoundsAreTrue(BTreeMap<(NodeId, PartitionId), Replica>);

#[derive(Debug, Default)]
struct Replica {
    state: Option<State>,
    /// By peer: the digest of its last summary, if that is known.
    offers: BTreeMap<NodeId, u64>,
    /// The peer that it compares with.
    source: Option<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct State {
    digest: u64,
    last: Index,
    is_filled: bool,
}

impl RoundsAreTrue {
    pub(super) fn started(&mut self, node: NodeId) {
        self.0.retain(|(other, _), _| *other != node);
    }
}

impl Wire {
    /// Checks an eventual replica of the engine that has finished its turn.
    pub(in crate::check) fn check_rounds(
        &mut self,
        node: NodeId,
        view: &EventualView<'_>,
        events: &[Event],
        found: &mut Violations,
    ) {
        let id = view.partition;
        let replica = self.rounds.0.entry((node, id)).or_default();
        let is_mismatch =
            |it: &Event| matches!(it, Event::Mismatch { partition, .. } if *partition == id);
        let has_mismatch = events.iter().any(is_mismatch);
        if let Err(what) = replica.check(view, has_mismatch, &self.turn) {
            found.report(NAME, || format!("partition {}, node {}: {what}", id.0, node.0));
        }
    }
}

impl Replica {
    fn check(
        &mut self,
        view: &EventualView<'_>,
        has_mismatch: bool,
        turn: &Traffic,
    ) -> Result<(), String> {
        let id = view.partition;
        let state = State { digest: view.crdt.digest(), last: view.last, is_filled: view.filled };
        let before = self.state.replace(state);
        for frame in &turn.received {
            match frame.body {
                Body::Summary { digest } if frame.partition == id && !frame.is_relayed => {
                    self.offers.insert(frame.peer, digest);
                }
                Body::Summary { .. } if frame.partition != id => {}
                Body::Summary { .. } | Body::Fragment => _ = self.offers.remove(&frame.peer),
                _ => {}
            }
        }
        let was_filling = before.is_some_and(|it| !it.is_filled);
        require!(!(has_mismatch && was_filling), "reports a mismatch before it is filled");
        // Only then is its digest known throughout the turn.
        let is_steady = before == Some(state) && !turn.is_disturbed;
        for frame in turn.sent.iter().filter(|it| it.partition == id && is_steady) {
            let Body::Summary { digest } = frame.body else { continue };
            require!(digest == state.digest, "sends another digest than its own");
        }
        let earlier = std::mem::replace(&mut self.source, view.comparing);
        if let Some(source) = view.comparing.filter(|_| is_steady && earlier != view.comparing) {
            let is_equal = self.offers.get(&source) == Some(&state.digest);
            require!(!is_equal, "compares with node {}, whose digest is its own", source.0);
        }
        Ok(())
    }
}

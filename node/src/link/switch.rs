//! The switch of a running cluster to proofs, after it has got a secret.
//!
//! A node asks all members to prove the secret. Once they have, it demands proofs. Nodes that were
//! away follow as soon as they meet one that demands them.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use driftless_core::{EngineId, NodeId};
use tokio::time::sleep;

use super::Links;
use super::discovery::lock;
use super::guard::{Greeting, Trust};
use crate::inbox::Note;

/// Time between two looks at the members.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Looks after which the log names a member that delays the switch.
const LOOKS_UNTIL_NOTICE: u32 = 20;

/// The progress of the switch.
#[derive(Debug, Default)]
pub(super) struct Switch {
    /// The nodes that have proven the secret in their last handshake.
    proven: Mutex<BTreeSet<NodeId>>,
    /// Whether a member has switched.
    begun: AtomicBool,
    /// The connections that engines have got without a proof.
    pub(super) unproven: Mutex<BTreeSet<(NodeId, EngineId)>>,
}

impl Switch {
    /// Notes a handshake with a node of this cluster.
    pub(super) fn note(&self, theirs: &Greeting) {
        if matches!(theirs.trust, Trust::Unproven | Trust::Admitted) {
            lock(&self.proven).remove(&theirs.hello.node);
        } else {
            lock(&self.proven).insert(theirs.hello.node);
        }
        self.begun.fetch_or(theirs.trust == Trust::Demanding, Ordering::Relaxed);
    }
}

impl Links {
    /// Returns once this node should demand proofs. Never returns if it does so already, or has no
    /// secret.
    pub(crate) async fn await_switch(&self) {
        if self.guard.demands() || !self.guard.has_secret() {
            return std::future::pending().await;
        }
        let mut looks = 0_u32;
        loop {
            sleep(LOOK_EVERY).await;
            looks = looks.saturating_add(1);
            let ring = self.status.ring();
            if self.switch.begun.load(Ordering::Relaxed) {
                return;
            }
            let is_notice_due = looks == LOOKS_UNTIL_NOTICE && !self.screen().is_closed();
            match self.first_unproven(ring.nodes().collect()).await {
                None if ring.epoch().0 > 0 => return,
                Some(NodeId(node)) if is_notice_due => tracing::warn!(
                    node,
                    "any process can still join, because a member does not prove the secret of the \
                     cluster: give it the secret, or remove it"
                ),
                _ => (),
            }
        }
    }

    /// From now on, refuses nodes without a proof, and closes the connections that had none.
    pub(crate) fn demand_proofs(&self) {
        let mut unproven = lock(&self.switch.unproven);
        self.guard.demand();
        for (node, engine) in std::mem::take(&mut *unproven) {
            self.engines[usize::from(engine.0)].push(Note::Disconnect(node));
        }
        tracing::info!("from now on, nodes must prove the secret of the cluster");
    }

    /// Contacts the members that have not proven the secret yet, up to the first that does not.
    async fn first_unproven(&self, members: Vec<NodeId>) -> Option<NodeId> {
        let is_proven = |node| node == self.node || lock(&self.switch.proven).contains(&node);
        for node in members {
            if let Some(address) = self.heard_at(node).filter(|_| !is_proven(node)) {
                // The handshake notes its own outcome.
                let _ = self.probe(address).await;
            }
            if !is_proven(node) {
                return Some(node);
            }
        }
        None
    }
}

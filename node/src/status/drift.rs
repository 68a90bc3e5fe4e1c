//! What a node knows of settings that have drifted: those in which it differs from others, and
//! whether the cluster has lost its scheduled backups.
//!
//! The ring has no place for the memory of backups before `ring upgrade`. So each node that sees a
//! schedule stores that, and tells the nodes that come later.

use std::collections::BTreeMap;
use std::sync::Mutex;

use driftless_core::NodeId;
use driftless_core::ring::State;
use tokio::sync::watch;

use super::announced::{Announced, Schedule};
use super::{NodeStatus, lock};

/// The part of the status about settings.
#[derive(Debug, Default)]
pub(crate) struct Drift {
    announced: Mutex<BTreeMap<NodeId, Announced>>,
    had_backups: watch::Sender<bool>,
    /// The settings that differed in the last regular comparison.
    differing: Mutex<Vec<&'static str>>,
}

impl Drift {
    /// Takes the words of a member in gossip.
    pub(super) fn hear(&self, node: NodeId, about: &[u8]) {
        let announced = Announced::parse(about);
        if announced.backups == Some(Schedule::On) {
            self.note_backups();
        }
        lock(&self.announced).insert(node, announced);
    }

    pub(crate) fn announced(&self, node: NodeId) -> Announced {
        lock(&self.announced).get(&node).copied().unwrap_or_default()
    }

    /// Notes that a member has, or once had, scheduled backups.
    pub(crate) fn note_backups(&self) {
        self.had_backups.send_if_modified(|had| !std::mem::replace(had, true));
    }

    pub(crate) fn had_backups(&self) -> bool {
        *self.had_backups.borrow()
    }

    /// Is ready once [`Drift::had_backups`] holds.
    pub(crate) async fn await_backups(&self) {
        let mut had_backups = self.had_backups.subscribe();
        had_backups.wait_for(|had| *had).await.expect("this is the sender");
    }

    pub(crate) fn differing(&self) -> Vec<&'static str> {
        lock(&self.differing).clone()
    }

    pub(crate) fn set_differing(&self, settings: Vec<&'static str>) {
        *lock(&self.differing) = settings;
    }
}

impl NodeStatus {
    /// Whether the cluster had scheduled backups, and is known to have none now. A node that is
    /// down keeps its schedule for as long as the ring waits for it.
    pub(crate) fn backups_have_ended(&self) -> bool {
        let ring = self.ring();
        if !self.drift.had_backups() || ring.epoch().0 == 0 {
            return false;
        }
        let outlook = self.outlook(&ring);
        let awaited = ring.members().iter().filter(|(_, state)| *state == State::In);
        let running = self.members().into_keys().filter(|node| outlook.is_up(*node));
        let mut nodes = awaited.map(|(member, _)| member.node).chain(running);
        nodes.all(|node| self.drift.announced(node).backups == Some(Schedule::Off))
    }
}

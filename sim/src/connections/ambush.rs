//! Steers the clients of all workloads to a node, at the moment when it is in trouble.
//!
//! A client in an ambush connects to the node and sends nothing more. Once the node is deposed,
//! recovering or stale, the client acts a few times in quick succession. The other clients go on
//! elsewhere, so the keys change and a stale reply shows.

use std::collections::BTreeMap;

use crate::connections::Clients;
use crate::queue::{MS, Time};

/// How often a client acts in an ambush. The first act usually connects.
const ACTS: u8 = 5;
/// The longest pause of a client in an ambush.
const PAUSE: Time = 10 * MS;

/// The current ambush.
#[derive(Debug, Default)]
pub(crate) struct Ambush {
    node: usize,
    until: Time,
    /// The remaining acts of each client that takes part.
    acts: BTreeMap<usize, u8>,
    /// Whether one of these clients is acting.
    steers: bool,
}

impl Ambush {
    /// The node to connect to, in place of the workload's choice.
    pub(super) fn node(&self, chosen: usize) -> usize {
        if self.steers { self.node } else { chosen }
    }

    /// The pause until the next act, in place of the workload's choice.
    pub(super) fn pause(&self, chosen: Time) -> Time {
        if self.steers { chosen.min(PAUSE) } else { chosen }
    }
}

impl Clients<'_> {
    /// About half of the generated clients lie in wait at a node.
    pub(crate) fn begin_ambush(&mut self, node: usize, span: Time) {
        // Keys choose the clients, so that the removal of one changes the choice of no other.
        let dice = self.machines.chances.plan.bits() | 1;
        let key = |client| u64::from(self.connections.client_key(client)) + 1;
        let all = 0..self.connections.clients.len();
        let chosen = all.filter(|client| dice.wrapping_mul(key(*client)) >> 63 == 0);
        let acts = chosen.map(|client| (client, ACTS)).collect();
        self.connections.ambush =
            Ambush { node, until: self.machines.now + span, acts, steers: false };
    }

    /// Lets a client act, unless it lies in wait. Returns whether it has acted.
    pub(crate) fn steer(&mut self, client: usize, act: impl FnOnce(&mut Self)) -> bool {
        let Ambush { node, until, ref acts, .. } = self.connections.ambush;
        let machines = &*self.machines;
        let lasts = (machines.quiet_until..until).contains(&machines.now) && !machines.settling;
        let left = acts.get(&client).copied().unwrap_or(0);
        if lasts && left > 0 && !self.connections.waits(client) && !machines.nodes[node].abandoned {
            let is_there = self.connections.connection(client) == Some(node);
            if !machines.nodes[node].takes_clients() || is_there && machines.trouble(node).is_none()
            {
                self.act_after(client, PAUSE);
                return false;
            }
            if !is_there {
                self.disconnect_client(client);
            }
            self.connections.ambush.acts.insert(client, left - 1);
            self.connections.ambush.steers = true;
        }
        act(self);
        self.connections.ambush.steers = false;
        true
    }
}

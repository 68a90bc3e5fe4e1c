//! Steers the clients of all workloads to a node, at the moment when it matters.
//!
//! A client in an *ambush* connects to the node and sends nothing more. Once the node is deposed,
//! recovering or stale, the client acts a few times in quick succession. The other clients go on
//! elsewhere, so the keys change and a stale reply shows.
//!
//! In a *rush*, all clients act at once, and some move to the node for that. Afterwards they make
//! up for the pauses that they have skipped. So a rush moves requests in time, and adds few.

use std::collections::BTreeMap;

use crate::connections::Clients;
use crate::hardware::queue::{MS, Time};
use crate::machines::event::SimEvent;

/// How often a client acts in an ambush. The first act usually connects.
const AMBUSH_ACTS: u8 = 5;
/// The longest pause of a client in an ambush.
const AMBUSH_PAUSE: Time = 10 * MS;
/// The same for a rush.
const RUSH_ACTS: u8 = 2;
const RUSH_PAUSE: Time = MS / 2;
/// A client that still waits for a reply after this time misses the rush.
const RUSH_SPAN: Time = 10 * MS;
/// The longest rest after a rush.
const LONGEST_REST: Time = 200 * MS;

/// The clients that are steered.
#[derive(Debug, Default)]
pub(crate) struct Ambush {
    orders: BTreeMap<usize, Order>,
    /// The order of the client that is acting.
    current: Option<Order>,
    /// By client: the pauses that it has skipped in a rush.
    skipped: BTreeMap<usize, Time>,
}

#[derive(Clone, Copy, Debug)]
struct Order {
    node: usize,
    until: Time,
    /// The remaining acts.
    acts: u8,
    is_rush: bool,
}

impl Ambush {
    /// The node to connect to, in place of the workload's choice.
    pub(super) fn node(&self, chosen: usize) -> usize {
        self.current.map_or(chosen, |order| order.node)
    }

    /// The pause until the next act, in place of the workload's choice.
    pub(super) fn pause(&mut self, client: usize, chosen: Time) -> Time {
        match self.current {
            Some(Order { is_rush: false, .. }) => chosen.min(AMBUSH_PAUSE),
            Some(Order { acts: 1.., .. }) => {
                *self.skipped.entry(client).or_default() += chosen;
                RUSH_PAUSE
            }
            _ => chosen + self.skipped.remove(&client).unwrap_or(0).min(LONGEST_REST),
        }
    }

    fn order(&self, client: usize, now: Time) -> Option<Order> {
        self.orders.get(&client).copied().filter(|order| order.acts > 0 && now < order.until)
    }
}

impl Clients<'_> {
    /// About half of the generated clients lie in wait at a node.
    pub(crate) fn begin_ambush(&mut self, node: usize, span: Time) {
        let dice = self.machines.rngs.plan.bits();
        let until = self.machines.now + span;
        let order = Order { node, until, acts: AMBUSH_ACTS, is_rush: false };
        let chosen = (0..self.connections.clients.len()).filter(|it| self.lot(*it, dice) < 128);
        self.connections.ambush.orders = chosen.map(|client| (client, order)).collect();
    }

    /// The generated clients that are free act at once, about a quarter of them at this node.
    pub(crate) fn begin_rush(&mut self, node: usize) {
        let dice = self.machines.rngs.plan.bits();
        self.rush(node, dice);
    }

    /// The same with the dice of a workload.
    pub(crate) fn rush(&mut self, node: usize, dice: u64) {
        let now = self.machines.now;
        for client in 0..self.connections.clients.len() {
            if self.connections.waits(client)
                || self.connections.ambush.order(client, now).is_some()
            {
                continue;
            }
            let lot = self.lot(client, dice);
            let is_act =
                |it: &_| matches!(*it, SimEvent::Client { client: own } if own as usize == client);
            let at = now + 1 + lot % 16 * RUSH_PAUSE / 16;
            let Some(gain) = self.machines.queue.hasten(at, is_act) else { continue };
            let node = self.connections.connection(client).filter(|_| lot >= 64).unwrap_or(node);
            let order = Order { node, until: now + RUSH_SPAN, acts: RUSH_ACTS, is_rush: true };
            self.connections.ambush.orders.insert(client, order);
            self.connections.ambush.skipped.insert(client, gain);
        }
    }

    /// Whether the acting client takes part in a rush.
    pub(crate) fn is_in_rush(&self) -> bool {
        self.connections.ambush.current.is_some_and(|order| order.is_rush)
    }

    /// Lets a client act, unless it lies in wait. Returns whether it has acted.
    pub(crate) fn steer(&mut self, client: usize, act: impl FnOnce(&mut Self)) -> bool {
        let machines = &*self.machines;
        let may_steer = machines.quiet_until <= machines.now && !machines.settling;
        if let Some(order) = self.connections.ambush.order(client, machines.now)
            && may_steer
            && !self.connections.waits(client)
            && !machines.nodes[order.node].abandoned
        {
            let is_there = self.connections.connection(client) == Some(order.node);
            let lurks = is_there && !order.is_rush && machines.trouble(order.node).is_none();
            if lurks || !machines.nodes[order.node].takes_clients() {
                self.act_after(client, AMBUSH_PAUSE);
                return false;
            }
            if !is_there {
                self.disconnect_client(client);
            }
            let order = Order { acts: order.acts - 1, ..order };
            self.connections.ambush.orders.insert(client, order);
            self.connections.ambush.current = Some(order);
        }
        act(self);
        self.connections.ambush.current = None;
        true
    }

    /// A number below 256 for a client. It follows from its key, so that the removal of one client
    /// changes the lot of no other.
    fn lot(&self, client: usize, dice: u64) -> u64 {
        (dice | 1).wrapping_mul(u64::from(self.connections.client_key(client)) + 1) >> 56
    }
}

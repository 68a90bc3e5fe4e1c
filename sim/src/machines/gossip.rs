//! Turns of the membership machines, and their datagrams.

use core::net::SocketAddr;
use std::mem;

use driftless_core::cluster::{Cluster, ClusterConfig, ClusterOutputs};
use driftless_core::rng::Seed;
use driftless_core::{ClusterId, NodeId};

use crate::check::Moment;
use crate::check::gossip::{Datagram, Turn};
use crate::hardware::queue::Time;
use crate::machines::addresses::Address;
use crate::machines::event::SimEvent;
use crate::machines::links::Message;
use crate::machines::node::{Input, NEVER};
use crate::machines::rngs::Concern;
use crate::machines::tracing::id_of;
use crate::machines::wake_ups::CHECK_EVERY;
use crate::machines::{Context, Machines};

/// The cluster of all simulated nodes.
pub(crate) const CLUSTER: ClusterId = ClusterId(0x5EED);
/// The other cluster, whose datagrams arrive here by mistake.
const ELSEWHERE: ClusterId = ClusterId(0xE15E);
/// Hash of the settings that all nodes share.
const FINGERPRINT: u64 = 0xD1F7;
/// The shortest delay of a wake-up.
const SOONEST: Time = 20_000;

/// Tags in the hash of the run.
mod tag {
    pub(crate) const TURN: u8 = 33;
    pub(crate) const IN: u8 = 34;
    pub(crate) const OUT: u8 = 35;
    pub(crate) const LIVENESS: u8 = 36;
    pub(crate) const WAKE: u8 = 37;
}

impl Context<'_> {
    /// Starts a membership machine.
    pub(crate) fn start_gossip(&mut self, node: usize) {
        let machine = &mut self.machines.nodes[node];
        // Like the driver, it uses the clock, but always a larger number than last time.
        let wall = machine.clock.read(self.machines.now).wall.0;
        let incarnation = wall.max(machine.gossip.incarnation + 1);
        let seeds = self.machines.address_book.look_up(node, self.machines.now);
        let config = self.cluster_config(node, incarnation, seeds);
        let machine = &mut self.machines.nodes[node];
        let number = self.options.seed ^ (node as u64 + 1) << 56 ^ u64::from(machine.boot) << 40;
        let gossip = &mut machine.gossip;
        gossip.machine = Some(Cluster::new(config, Seed::from_number(number)));
        gossip.incarnation = incarnation;
        gossip.wake = None;
        gossip.armed = NEVER;
        gossip.leaving = false;
        self.checkers.gossip_started(NodeId(node as u32 + 1));
        self.machines.wake_gossip(node);
    }

    /// A datagram arrives.
    pub(crate) fn deliver_datagram(&mut self, slot: u32) {
        let Message { from, to, boot, bytes, source, .. } = self.machines.arrived(slot);
        let machine = &mut self.machines.nodes[to as usize];
        if machine.up && machine.boot == boot {
            self.trace.datagram_arrived(
                self.machines.now,
                id_of(from.into()),
                id_of(to.into()),
                &bytes,
            );
            machine.gossip.inbox.push((source, bytes));
            self.machines.wake_gossip(to as usize);
        } else {
            self.machines.pool.give(bytes);
        }
    }

    /// A node of another cluster sends a datagram to one of ours, as after a mistake in an address.
    /// No node here has its id.
    pub(crate) fn receive_foreign_datagram(&mut self, node: usize) {
        let stranger = self.machines.nodes.len();
        let seeds = vec![self.machines.address_book.of(node).socket()];
        let config =
            ClusterConfig { cluster: ELSEWHERE, ..self.cluster_config(stranger, 1, seeds) };
        let mut machine = Cluster::new(config, Seed::from_number(self.options.seed));
        let mut out = ClusterOutputs::default();
        machine.turn(self.machines.nodes[node].clock.read(self.machines.now), &mut out).finish();
        for (_, range) in &out.datagrams {
            self.send_datagram(
                stranger,
                node,
                &out.bytes[range.start as usize..range.end as usize],
            );
        }
    }

    fn cluster_config(
        &self,
        node: usize,
        incarnation: u64,
        seeds: Vec<SocketAddr>,
    ) -> ClusterConfig {
        ClusterConfig {
            cluster: CLUSTER,
            node: NodeId(node as u32 + 1),
            address: self.machines.address_book.of(node).socket(),
            fingerprint: FINGERPRINT,
            about: Vec::new(),
            seeds,
            incarnation,
            timing: self.options.gossip.clone(),
        }
    }

    /// One turn of a membership machine.
    pub(crate) fn gossip_turn(&mut self, node: usize) {
        let now = self.machines.now;
        let machine = &mut self.machines.nodes[node];
        machine.gossip.ready = false;
        if !machine.runs() {
            return;
        }
        let time = machine.turn_time(now);
        let gossip = &mut machine.gossip;
        let Some(cluster) = &mut gossip.machine else { return };
        self.counts.turns += 1;
        self.hash.number(tag::TURN, node as u64);
        let mut out = self.machines.gossip_out.take().unwrap_or_default();
        out.clear();
        let mut turn = cluster.turn(time, &mut out);
        let new_address = self.machines.address_book.notice_change(node, now);
        if let Some(address) = new_address {
            turn.move_to(address);
        }
        let mut received = Vec::new();
        for (from, bytes) in gossip.inbox.drain(..) {
            received.extend(Datagram::read(CLUSTER, from.socket(), &bytes));
            self.hash.bytes(tag::IN, (node as u32, from.0.into()), &bytes);
            turn.receive(from.socket(), &bytes);
            self.machines.pool.give(bytes);
        }
        for address in self.machines.address_book.look_up(node, now) {
            turn.seed(address);
        }
        let leaves = mem::take(&mut gossip.leaving);
        if leaves {
            turn.leave();
        }
        turn.finish();
        self.machines.address_book.learn(node, cluster);
        if self.counts.turns.is_multiple_of(CHECK_EVERY) {
            cluster.check();
        }
        self.checkers.after_gossip(Moment(now), NodeId(node as u32 + 1), &out);
        let sent = out.datagrams.iter().filter_map(|(to, range)| {
            Datagram::read(CLUSTER, *to, &out.bytes[range.start as usize..range.end as usize])
        });
        self.checkers.check_gossip(&Turn {
            node: id_of(node),
            address: self.machines.address_book.announced(node),
            now: time.mono,
            timing: &self.options.gossip,
            received,
            sent: sent.collect(),
            leaves,
            machine: cluster,
            wake_at: out.wake_at.map(|(at, _)| at),
        });
        let is_known = |other| cluster.members().any(|member| member.node == other);
        self.checkers.membership.note_forgotten(id_of(node), is_known);
        self.carry_out_gossip(node, &out);
        self.machines.gossip_out = Some(out);
    }

    fn carry_out_gossip(&mut self, node: usize, out: &ClusterOutputs) {
        for event in &out.events {
            self.trace.event(self.machines.now, id_of(node), event);
        }
        for &(id, liveness) in &out.liveness {
            self.hash.number(tag::LIVENESS, u64::from(id.0) << 8 | liveness as u64);
            for thread in 0..self.options.engines as usize {
                self.machines.input(node, thread, Input::Liveness(id, liveness));
            }
        }
        for (to, range) in &out.datagrams {
            let bytes = &out.bytes[range.start as usize..range.end as usize];
            let to = Address::of(*to);
            self.hash.bytes(tag::OUT, (node as u32, to.0.into()), bytes);
            if let Some(to) = self.machines.address_book.node_at(to) {
                self.send_datagram(node, to, bytes);
            }
        }
        let wake = out.wake_at.map(|(at, _)| at);
        self.hash.number(tag::WAKE, wake.map_or(0, |at| at.0));
        self.machines.nodes[node].gossip.wake = wake;
        self.machines.arm_gossip(node);
    }

    fn send_datagram(&mut self, from: usize, to: usize, bytes: &[u8]) {
        self.counts.messages += 1;
        self.trace.datagram_sent(self.machines.now, id_of(from), id_of(to), bytes);
        if to >= self.machines.nodes.len() || !self.machines.nodes[to].up {
            return;
        }
        self.check_older((to, 0), |older, _| older.gets_datagram(bytes));
        let boot = self.machines.nodes[to].boot;
        let bytes = self.machines.pool.copy(bytes);
        match self.machines.network.datagram(
            (from, to),
            self.machines.now,
            self.machines.streams.of(Concern::Datagrams(to)),
        ) {
            Some(at) => {
                let source = self.machines.address_book.of(from);
                let datagram = Message::datagram((from as u8, source), to as u8, boot, bytes);
                let slot = self.machines.on_its_way(datagram);
                self.machines.queue.push(at, SimEvent::Datagram { slot });
            }
            None => self.machines.pool.give(bytes),
        }
    }
}

impl Machines {
    pub(crate) fn wake_gossip(&mut self, node: usize) {
        let machine = &mut self.nodes[node];
        if machine.runs() && machine.gossip.machine.is_some() && !machine.gossip.ready {
            machine.gossip.ready = true;
            self.gossip_ready.push_back(node as u8);
        }
    }

    /// A scheduled wake-up of a membership machine.
    pub(crate) fn gossip_woken(&mut self, node: usize, boot: u32) {
        let machine = &mut self.nodes[node];
        if machine.boot != boot || machine.gossip.armed != self.now {
            return;
        }
        machine.gossip.armed = NEVER;
        match machine.gossip.wake {
            Some(wake) if machine.clock.read(self.now).mono >= wake => self.wake_gossip(node),
            _ => self.arm_gossip(node),
        }
    }

    pub(crate) fn arm_gossip(&mut self, node: usize) {
        let machine = &mut self.nodes[node];
        let Some(wake) = machine.gossip.wake else { return };
        let at = machine.clock.when(wake, self.now).max(self.now + SOONEST);
        if at < machine.gossip.armed {
            machine.gossip.armed = at;
            self.queue.push(at, SimEvent::GossipWake { node: node as u8, boot: machine.boot });
        }
    }
}

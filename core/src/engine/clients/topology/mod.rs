//! The cluster as Redis clients see it. CLUSTER, SENTINEL, ROLE, HELLO and INFO all show this one
//! picture.
//!
//! Here a node may lead some partitions and follow in others, but clients know only masters and
//! replicas:
//!
//! | client | master | replica |
//! |---|---|---|
//! | in cluster mode | each node that leads a partition | each other node, of one of these |
//! | of Sentinel | the leader of the first partition | each other node |
//! | with one address | its node, which forwards commands | its node, while that is cut off |
//!
//! A node stands in for a leader that it does not know, because its commands wait for that leader.
//!
//! **Invariant: once leaders have settled, all nodes that hear them show the same masters.**
//!
//! * `sentinel`: tells Sentinel clients of failovers.
//! * `maintenance`: maintenance notifications.

pub(in crate::engine) mod maintenance;
pub(super) mod sentinel;

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use crate::command::connection::{
    ClusterFacts, Connection, NodeAddress, NodeFacts, Role, SentinelFacts,
};
use crate::config::EngineConfig;
use crate::context::Context;
use crate::engine::Engine;
use crate::engine::clients::route::router::Router;
use crate::ids::{Keyspace, NodeId, PartitionId};
use crate::peers::Peers;
use crate::ring::{Ring, State};
use crate::time::Instant;

/// What one engine knows of the nodes and the leaders, at one moment.
#[derive(Clone, Copy, Debug)]
pub(in crate::engine) struct Topology<'a> {
    router: &'a Router,
    ring: &'a Ring,
    peers: &'a Peers,
    config: &'a EngineConfig,
    now: Instant,
}

/// Nodes and leaders.
impl<'a> Topology<'a> {
    pub(super) fn new(router: &'a Router, context: &'a Context<'_>) -> Self {
        let ring = context.ring;
        let peers = &*context.peers;
        let config = context.config;
        Self { router, ring, peers, config, now: context.now.mono }
    }

    /// The same between two turns.
    pub(in crate::engine) fn of(Engine { shared, clients, .. }: &'a Engine) -> Self {
        let ring = &shared.ring;
        let peers = &shared.peers;
        let config = &shared.config;
        Self { router: &clients.router, ring, peers, config, now: shared.now.mono }
    }

    /// Whether clients can be sent to a node.
    pub(super) fn runs(self, node: NodeId) -> bool {
        let peer = self.peers.peer(node).filter(|peer| peer.contact.is_open());
        let is_doubted = peer.is_some_and(|it| it.doubted && !it.is_being_contacted(self.now));
        node == self.config.node || self.peers.seems(node, self.now, Peers::alive) && !is_doubted
    }

    /// The leader of a partition, if it runs. Nodes without a contact do not announce themselves.
    /// So such a node is presumed to lead where it is preferred.
    pub(in crate::engine) fn leader(self, id: PartitionId) -> Option<NodeId> {
        let row = self.ring.row(id);
        let known = self.router.leader(id).filter(|it| self.runs(*it));
        if row.has(self.config.node) && known.is_some() || row.voters().contains(&self.config.node)
        {
            return known;
        }
        let may_lead = |node: &NodeId| {
            self.peers.large
                && row.voters().contains(node)
                && self.runs(*node)
                && self.has_majority(id, |node| self.runs(node))
        };
        known.or(Some(row.target[0]).filter(may_lead))
    }

    fn has_majority(self, id: PartitionId, counts: impl Fn(NodeId) -> bool) -> bool {
        let voters = self.ring.row(id).voters();
        2 * voters.iter().filter(|node| counts(**node)).count() > voters.len()
    }

    /// This node first, and then the other members that `is_shown` accepts.
    fn nodes(
        self,
        connection: &Connection,
        is_shown: impl Fn(&NodeAddress) -> bool,
    ) -> Vec<NodeFacts> {
        let is_other = |node| node != self.config.node && self.ring.member(node).is_some();
        let others = self.router.addresses.iter().filter(|it| is_other(it.node) && is_shown(it));
        let all = core::iter::once(self.own_address(connection)).chain(others.cloned());
        all.map(|address| NodeFacts { alive: self.runs(address.node), address }).collect()
    }

    /// The address that this node advertises. The one that the client has reached fills its gaps.
    fn own_address(self, connection: &Connection) -> NodeAddress {
        let node = self.config.node;
        let clients = self.config.server.port;
        let unknown = || NodeAddress { node, host: String::new(), port: 0, clients, node_port: 0 };
        let mut address = self.router.anywhere(node).cloned().unwrap_or_else(unknown);
        let (host, port) = connection.local.rsplit_once(':').unwrap_or_default();
        // A single node that listens at all its addresses advertises the loopback address.
        let is_default = matches!(address.host.as_str(), "127.0.0.1" | "::1")
            && port.parse() == Ok(address.port)
            && !self
                .config
                .server
                .settings
                .iter()
                .any(|it| it.0 == "advertise-name" && it.1 == address.host);
        if is_default || matches!(address.host.as_str(), "" | "0.0.0.0" | "::") {
            address.host = host.trim_matches(['[', ']']).into();
        }
        if address.port == 0 {
            address.port = port.parse().unwrap_or(clients);
        }
        address
    }
}

/// Clients in cluster mode.
impl Topology<'_> {
    /// The facts that CLUSTER shows.
    pub(super) fn cluster(self, connection: &Connection) -> ClusterFacts {
        let partitioning = self.ring.partitioning();
        let mut slots: Vec<(u16, u16, NodeId)> = Vec::new();
        for id in partitioning.each_partition() {
            let master = self.master(id);
            let (first, last) = partitioning.slots_of(id);
            match slots.last_mut() {
                Some((_, end, before)) if *before == master => *end = last,
                _ => slots.push((first, last, master)),
            }
        }
        // Clients should forget a drained node before it stops.
        let masters: BTreeSet<NodeId> = slots.iter().map(|(.., master)| *master).collect();
        let stays =
            |node| !matches!(self.ring.member(node), Some((_, State::Draining | State::Out)));
        let is_shown =
            |it: &NodeAddress| masters.contains(&it.node) || it.port > 0 && stays(it.node);
        let whole = self.failed_slots() == 0;
        let cluster = self.config.cluster;
        let own = self.config.node;
        let nodes = self.nodes(connection, is_shown);
        ClusterFacts { cluster, own, epoch: self.ring.epoch().0, whole, nodes, slots }
    }

    /// The number of slots that nobody serves, as far as this node knows.
    pub(super) fn failed_slots(self) -> u64 {
        // Clients in cluster mode use the first keyspace.
        if self.ring.eventual_keyspaces().has(Keyspace(0)) {
            return 0;
        }
        let partitioning = self.ring.partitioning();
        let failed = partitioning.each_partition().filter(|id| !self.is_served(*id));
        failed
            .map(|id| partitioning.slots_of(id))
            .map(|(first, last)| u64::from(last - first) + 1)
            .sum()
    }

    /// The master of this node's shard, whatever slots the node stands in for.
    pub(super) fn shard(self) -> NodeId {
        self.own_master(|id| self.leader(id)).unwrap_or(self.config.node)
    }

    /// The master that this node is a replica of, unless it has slots itself.
    fn own_master(self, master_of: impl Fn(PartitionId) -> Option<NodeId>) -> Option<NodeId> {
        let ids = self.ring.partitioning().each_partition();
        let masters: BTreeSet<NodeId> = ids.filter_map(master_of).collect();
        ClusterFacts::master_among(&Vec::from_iter(masters), self.config.node)
    }

    /// The node that has the slots of a partition. A leader behind a relay may be out of reach.
    fn master(self, id: PartitionId) -> NodeId {
        let is_reachable = |node: &NodeId| {
            self.router.address(*node).is_some()
                && self.ring.member(*node).is_some()
                && self.peers.way_to(*node) == *node
        };
        self.leader(id).filter(is_reachable).unwrap_or(self.config.node)
    }

    /// Whether a partition has a leader, or will soon have one. Commands wait for it.
    fn is_served(self, id: PartitionId) -> bool {
        if !self.ring.row(id).voters().contains(&self.config.node) {
            return self.has_majority(id, |node| self.runs(node));
        }
        let is_recent = |at: &Instant| self.now.since(*at) < self.config.timing.election_timeout;
        self.router.leader(id).is_some() || self.router.vacant_since.get(&id).is_some_and(is_recent)
    }
}

/// Clients of Sentinel.
impl Topology<'_> {
    /// The facts that SENTINEL shows.
    pub(super) fn sentinel(self, connection: &Connection) -> SentinelFacts {
        // Eventual keyspaces need no majority.
        let is_cut_off = self.ring.eventual_keyspaces().is_empty()
            && !self.has_majority(self.ring.partitioning().first(), |node| self.runs(node));
        let master = self.sentinel_master().unwrap_or(self.config.node);
        SentinelFacts { nodes: self.nodes(connection, |_| true), master, is_cut_off }
    }

    /// The leader of the first partition, if it runs at a known address.
    pub(super) fn sentinel_master(self) -> Option<NodeId> {
        let leader = self.leader(self.ring.partitioning().first());
        leader.filter(|node| self.router.anywhere(*node).is_some())
    }
}

/// The role of this node.
impl Topology<'_> {
    pub(super) fn role(self, in_cluster_mode: bool) -> Role {
        if in_cluster_mode {
            let master = self.own_master(|id| Some(self.master(id)));
            let master = master.and_then(|node| self.router.address(node));
            let Some(NodeAddress { host, port, .. }) = master else { return Role::Master };
            return Role::Replica { host: host.clone(), port: *port, is_linked: true };
        }
        if !self.is_cut_off() {
            return Role::Master;
        }
        let voters = self.ring.row(self.ring.partitioning().first()).voters();
        let mut others = voters.iter().filter(|node| **node != self.config.node);
        let master = others.find_map(|node| self.router.anywhere(*node));
        let (host, port) = master.map_or(("?", 0), |it| (it.host.as_str(), it.clients));
        Role::Replica { host: host.into(), port, is_linked: false }
    }

    /// Whether this node can serve no key. A failover leaves it a majority, and a start or a reset
    /// of its connections is over within an election timeout.
    pub(in crate::engine) fn is_cut_off(self) -> bool {
        let peers = self.peers;
        let timeout = self.config.timing.election_timeout;
        let is_reached = |node| {
            node == self.config.node
                || peers.seems(node, self.now, Peers::connected)
                || peers.peer(node).is_some() && !peers.steady(node, self.now, timeout)
        };
        let serves = |id| {
            // Only a replica is sure to learn that its leader has stepped down.
            let leader = self.router.leader(id).filter(|_| self.ring.keeps(self.config.node, id));
            leader.is_some_and(is_reached) || self.has_majority(id, is_reached)
        };
        self.ring.eventual_keyspaces().is_empty()
            && !self.ring.partitioning().each_partition().any(serves)
    }

    /// The replicas of this node as a master. Clients pass their number to WAIT, so there are only
    /// as many as any write of such a client reaches.
    pub(super) fn replicas(self, in_cluster_mode: bool, keyspace: Keyspace) -> Vec<NodeId> {
        let own = self.config.node;
        let is_written = |id: &PartitionId| {
            !in_cluster_mode || self.ring.is_eventual(*id) || self.master(*id) == own
        };
        let mut nodes = Vec::new();
        let mut fewest = usize::MAX;
        for id in self.ring.partitioning_for(keyspace).each_partition().filter(is_written) {
            let voters = self.ring.row(id).voters().iter().copied();
            let fit = voters.filter(|node| *node == own || self.peers.seems_fit(*node, self.now));
            let followers = fit.clone().count().saturating_sub(1);
            if followers < fewest {
                nodes = fit.filter(|node| *node != own).take(followers).collect();
                fewest = followers;
            }
        }
        nodes.sort_unstable();
        nodes
    }
}

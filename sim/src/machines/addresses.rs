//! The addresses at which nodes reach each other, and what each process knows of them.
//!
//! As in a real node, gossip begins with the DNS names of the peers, and engines connect only to
//! addresses from gossip. Two nodes that have never changed theirs connect at once. Clients use
//! names, which stay the same.

use core::net::{Ipv4Addr, SocketAddr};
use std::collections::BTreeMap;
use std::mem;

use driftless_core::Liveness;
use driftless_core::cluster::{Cluster, GossipTiming, Member};

use crate::coverage::rare::Rare;
use crate::hardware::network::{Links, MAX_NODES};
use crate::hardware::queue::{SECOND, Time};
use crate::machines::Machines;
use crate::machines::tracing::id_of;
use crate::options::Options;

/// The port of the first address.
const PORT: u16 = 16_379;
/// Time between two lookups of a peer's name, as in the node.
const LOOKUP_EVERY: Time = 5 * SECOND;

/// An address. Each node begins at the one with its own number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Address(pub(super) u16);

/// The addresses of all nodes.
#[derive(Debug)]
pub(crate) struct AddressBook {
    hosts: Vec<Host>,
    /// The addresses that are free again, each with its last node. The latest comes last.
    released: Vec<(Address, usize)>,
    last_issued: Address,
    /// The links whose processes have yet to find each other.
    unconnected: Links,
}

#[derive(Debug, Default)]
struct Host {
    address: Address,
    /// The address that its gossip has.
    announced: Address,
    /// Whether its next process gets another address, and whether an earlier one did.
    will_change: bool,
    has_changed: bool,
    /// The nodes that its settings name.
    peers: Vec<usize>,
    /// Whether their names do not resolve for its present process.
    is_orphan: bool,
    /// The results of its last lookup of their names.
    resolved: BTreeMap<usize, Address>,
    lookup_at: Time,
    /// The last address of each node in its gossip.
    learned: [Option<Address>; MAX_NODES],
}

impl AddressBook {
    pub(super) fn new(options: &Options) -> Self {
        let host = |node: usize| {
            // With few peers, the nodes form a chain.
            let previous = node.checked_sub(1).unwrap_or(1);
            let is_peer = |&other: &_| other != node && (!options.few_peers || other == previous);
            let peers = (0..options.nodes).filter(is_peer).collect();
            let address = Address(node as u16);
            Host { address, announced: address, peers, ..Host::default() }
        };
        Self {
            hosts: (0..options.nodes).map(host).collect(),
            released: Vec::new(),
            last_issued: Address(options.nodes as u16),
            unconnected: Links::NONE,
        }
    }

    /// The address of a node. The number after the last node is one of another cluster.
    pub(super) fn of(&self, node: usize) -> Address {
        self.hosts.get(node).map_or(Address(node as u16), |host| host.address)
    }

    /// The node that has an address now.
    pub(super) fn node_at(&self, address: Address) -> Option<usize> {
        (0..=self.hosts.len()).find(|node| self.of(*node) == address)
    }

    /// Gives a node another address from its next start on.
    pub(crate) fn change_at_start(&mut self, node: usize) {
        self.hosts[node].will_change = true;
    }

    /// A process starts, and knows no address. Returns its own, if that is new.
    pub(crate) fn start(&mut self, node: usize, is_orphan: bool) -> Option<SocketAddr> {
        let host = &mut self.hosts[node];
        host.is_orphan = is_orphan;
        (host.resolved, host.lookup_at, host.learned) = Default::default();
        let changed = mem::take(&mut host.will_change).then(|| self.change(node));
        self.hosts[node].announced = self.of(node);
        self.disconnect(node);
        changed.map(Address::socket)
    }

    /// An operator gives each node the names of all others.
    pub(crate) fn name_all_peers(&mut self) {
        let nodes = self.hosts.len();
        for (node, host) in self.hosts.iter_mut().enumerate() {
            host.peers = (0..nodes).filter(|other| *other != node).collect();
            host.is_orphan = false;
        }
    }

    /// Gives a node another address at once, and returns that. Its process notices it later.
    pub(crate) fn change_now(&mut self, node: usize) -> SocketAddr {
        let address = self.change(node);
        self.disconnect(node);
        address.socket()
    }

    /// The address that a node's gossip has.
    pub(super) fn announced(&self, node: usize) -> SocketAddr {
        self.hosts[node].announced.socket()
    }

    /// Whether each node has noticed its last move.
    pub(crate) fn are_announced(&self) -> bool {
        self.hosts.iter().all(|host| host.announced == host.address)
    }

    /// The node's own address, if a lookup is due and finds a new one.
    pub(super) fn notice_change(&mut self, node: usize, now: Time) -> Option<SocketAddr> {
        let host = &mut self.hosts[node];
        let is_new = now >= host.lookup_at && host.announced != host.address;
        is_new.then(|| {
            host.announced = host.address;
            host.address.socket()
        })
    }

    /// The new addresses of a node's peers, if a lookup is due.
    pub(super) fn look_up(&mut self, node: usize, now: Time) -> Vec<SocketAddr> {
        if now < self.hosts[node].lookup_at {
            return Vec::new();
        }
        let mut found: Vec<_> = self.hosts[node].named().map(|it| (it, self.of(it))).collect();
        let host = &mut self.hosts[node];
        host.lookup_at = now + LOOKUP_EVERY;
        found.retain(|&(peer, address)| host.resolved.insert(peer, address) != Some(address));
        found.into_iter().map(|(_, address)| address.socket()).collect()
    }

    /// Takes the addresses that a node's gossip has now.
    pub(super) fn learn(&mut self, node: usize, gossip: &Cluster) {
        for member in gossip.members() {
            if let Some(known) = self.hosts[node].learned.get_mut(member.node.0 as usize - 1) {
                *known = Some(Address::of(member.address));
            }
        }
    }

    /// Whether a node has a connection to another, or gets one now. The node with the higher number
    /// makes it, and the other one can only ask for that.
    #[inline]
    pub(super) fn connects(&mut self, from: usize, to: usize) -> bool {
        if !self.unconnected.has(from, to) {
            return true;
        }
        let knows =
            |one: usize, other: usize| self.hosts[one].learned[other] == Some(self.of(other));
        let connects = knows(from, to) && knows(from.max(to), from.min(to));
        if connects {
            self.unconnected.remove(Links::both(from, to));
            Rare::FoundAtNewAddress.count();
        }
        connects
    }

    /// Nodes have to find each other again, unless both still have their first address.
    fn disconnect(&mut self, node: usize) {
        for other in (0..self.hosts.len()).filter(|other| *other != node) {
            if self.hosts[node].has_changed || self.hosts[other].has_changed {
                self.unconnected.add(Links::both(node, other));
            }
        }
    }

    /// Prefers an address that another node has just left, since others still send there.
    fn change(&mut self, node: usize) -> Address {
        let address = if let Some(at) = self.released.iter().rposition(|(_, last)| *last != node) {
            Rare::AddressReused.count();
            self.released.remove(at).0
        } else {
            self.last_issued.0 += 1;
            self.last_issued
        };
        assert_eq!(self.node_at(address), None, "no two nodes share an address");
        let host = &mut self.hosts[node];
        self.released.push((mem::replace(&mut host.address, address), node));
        host.has_changed = true;
        address
    }
}

impl Host {
    /// The peers whose names resolve.
    fn named(&self) -> impl Iterator<Item = usize> {
        self.peers.iter().copied().filter(|_| !self.is_orphan)
    }
}

impl Machines {
    /// Gossip has to merge the healed core wherever one node has the address of another, be it that
    /// of a dead member. Only if that leaves islands does an operator help.
    pub(crate) fn join_islands(&mut self, options: &Options) {
        let account_for = &self.address_book;
        // A dead member may be forgotten at any moment.
        let remembers = options.gossip.forget_after == GossipTiming::default().forget_after;
        let knows = |node: usize, other: usize| {
            let is_other = |it: &Member| {
                (it.node, it.address) == (id_of(other), account_for.of(other).socket())
                    && it.liveness != Liveness::Left
            };
            let gossip = self.nodes[node].gossip.machine.as_ref();
            let has_address = remembers
                && !account_for.hosts[other].will_change
                && gossip.is_some_and(|it| it.members().any(is_other));
            let is_cut = self.network.cut.has(node, other) || self.network.cut.has(other, node);
            !is_cut && (has_address || account_for.hosts[node].named().any(|it| it == other))
        };
        let mut island: Vec<_> = self.core().take(1).collect();
        while let Some(next) = self.core().find(|node| {
            !island.contains(node) && island.iter().any(|it| knows(*it, *node) || knows(*node, *it))
        }) {
            island.push(next);
        }
        if island.len() < self.core().count() {
            self.address_book.name_all_peers();
        }
    }
}

impl Address {
    pub(super) fn of(socket: SocketAddr) -> Self {
        Self(socket.port() - PORT)
    }

    pub(super) fn socket(self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, PORT + self.0).into()
    }
}

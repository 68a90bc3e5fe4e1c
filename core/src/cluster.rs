//! Cluster membership and failure detection, by SWIM with Lifeguard. Its results are hints for
//! elections.
//!
//! This module is the public interface; `swim` has the implementation.

use core::net::SocketAddr;

use crate::rng::Seed;
use crate::swim::Swim;
use crate::time::Now;

pub use crate::swim::{ClusterConfig, ClusterOutputs, GossipTiming, Member};

/// The membership state machine of one node.
#[derive(Debug)]
pub struct Cluster {
    swim: Swim,
}

impl Cluster {
    /// A node that knows only itself and its seeds. The first turn starts its timers.
    pub fn new(config: ClusterConfig, seed: Seed) -> Self {
        Self { swim: Swim::new(config, seed) }
    }

    /// Starts a turn. The driver must clear `out` first.
    pub fn turn<'t>(&'t mut self, now: Now, out: &'t mut ClusterOutputs) -> ClusterTurn<'t> {
        self.swim.begin(now.mono);
        ClusterTurn { cluster: self, out }
    }

    /// All known members, including this node, ordered by id.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.swim.members()
    }

    /// The local health multiplier, which scales this node's timeouts; 0 is healthy.
    pub fn health(&self) -> u32 {
        self.swim.health()
    }

    /// Panics if an invariant is violated.
    pub fn check(&self) {
        self.swim.check();
    }
}

/// A turn of the membership state machine.
#[must_use = "a turn does nothing until it is finished"]
#[derive(Debug)]
pub struct ClusterTurn<'t> {
    cluster: &'t mut Cluster,
    out: &'t mut ClusterOutputs,
}

impl ClusterTurn<'_> {
    /// Handles a datagram. Malformed ones and those of other clusters are dropped and reported in
    /// `events`.
    pub fn receive(&mut self, from: SocketAddr, bytes: &[u8]) {
        self.cluster.swim.receive(from, bytes, self.out);
    }

    /// Adds an address at which a member of the cluster may be.
    pub fn seed(&mut self, address: SocketAddr) {
        self.cluster.swim.seed(address);
    }

    /// Tells other members that they reach this node at another address from now on.
    pub fn move_to(&mut self, address: SocketAddr) {
        self.cluster.swim.move_to(address, self.out);
    }

    /// Tells other members that this node leaves the cluster. Afterwards it only answers.
    pub fn leave(&mut self) {
        self.cluster.swim.leave(self.out);
    }

    /// Ends the turn: handles due timers and completes the outputs.
    pub fn finish(self) {
        self.cluster.swim.finish(self.out);
    }
}

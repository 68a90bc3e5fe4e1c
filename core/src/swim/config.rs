//! The settings of the membership protocol, and its outputs.

use alloc::vec::Vec;
use core::net::SocketAddr;
use core::ops::Range;

use crate::event::{Event, Liveness};
use crate::ids::{ClusterId, NodeId};
use crate::time::{Instant, Span};

/// The settings of the membership protocol.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ClusterConfig {
    /// The cluster. Datagrams of other clusters are dropped.
    pub cluster: ClusterId,
    /// This node.
    pub node: NodeId,
    /// Where other nodes reach this node: a concrete address and port, not a wildcard.
    pub address: SocketAddr,
    /// Hash of the settings that must be equal in the whole cluster. It is sent along and compared.
    pub fingerprint: u64,
    /// Metadata for other nodes (zone, ports, version): at most 256 bytes, opaque here.
    pub about: Vec<u8>,
    /// Addresses of nodes through which to join. This node's own address is ignored.
    pub seeds: Vec<SocketAddr>,
    /// The first incarnation: larger than in any earlier boot, and below 2^62. The driver uses its
    /// clock.
    pub incarnation: u64,
    /// Timeouts and counts.
    pub timing: GossipTiming,
}

/// Timeouts and counts of the membership protocol.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct GossipTiming {
    /// The protocol period: how often this node probes a member.
    pub probe_every: Span,
    /// How long to wait for an ack before sending ping-reqs. Less than `probe_every`.
    pub probe_timeout: Span,
    /// The number of members that get a ping-req.
    pub indirect: u32,
    /// The shortest suspicion timeout, in protocol periods times log10(members).
    pub suspicion_min: u32,
    /// The longest suspicion timeout, as a multiple of the shortest.
    pub suspicion_max: u32,
    /// The number of independent confirmations after which the suspicion timeout is the shortest.
    pub confirmations: u32,
    /// How often each update is transmitted, times log2(members).
    pub retransmit_factor: u32,
    /// The highest local health multiplier. Timeouts are at most `health_max` + 1 times as long as
    /// set.
    pub health_max: u32,
    /// How often to compare the whole view with the next live member and a random dead one.
    pub digest_every: Span,
    /// How often a node without other members contacts its seeds. With other members, it contacts
    /// missing seeds four times less often.
    pub join_every: Span,
    /// How long a dead member stays in the view.
    pub forget_after: Span,
    /// The most members in the view, including dead ones. No others are admitted.
    pub members_max: u32,
}

impl Default for GossipTiming {
    fn default() -> Self {
        Self {
            probe_every: Span::millis(1_000),
            probe_timeout: Span::millis(400),
            indirect: 3,
            suspicion_min: 3,
            suspicion_max: 2,
            confirmations: 3,
            retransmit_factor: 3,
            health_max: 8,
            digest_every: Span::millis(10_000),
            join_every: Span::millis(1_000),
            forget_after: Span::millis(3_600_000),
            members_max: NodeId::MAX.0,
        }
    }
}

/// The outputs of a membership turn.
#[derive(Debug, Default)]
pub struct ClusterOutputs {
    /// Datagrams to send: destination and range in `bytes`. Each has at most 1,400 bytes.
    pub datagrams: Vec<(SocketAddr, Range<u32>)>,
    /// The content of the datagrams.
    pub bytes: Vec<u8>,
    /// Changes of the liveness of other nodes, to be passed to every engine.
    pub liveness: Vec<(NodeId, Liveness)>,
    /// Events for the trace.
    pub events: Vec<Event>,
    /// When the next turn is due even if nothing arrives, and why.
    pub wake_at: Option<(Instant, &'static str)>,
}

impl ClusterOutputs {
    /// Clears the outputs and keeps the allocated memory.
    pub fn clear(&mut self) {
        self.datagrams.clear();
        self.bytes.clear();
        self.liveness.clear();
        self.events.clear();
        self.wake_at = None;
    }
}

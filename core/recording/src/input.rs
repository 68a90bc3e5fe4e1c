//! The inputs of a turn, as data.

use std::net::SocketAddr;

use driftless_core::budget::{Heap, Report};
use driftless_core::cluster::ClusterTurn;
use driftless_core::command::connection::{Buffered, Measured, NodeAddress, Saves};
use driftless_core::headroom::Capacity;
use driftless_core::resp::{Args, ArgsBuffer, Parsed, parse};
use driftless_core::ring::Level;
use driftless_core::{
    ClientId, EngineId, Liveness, NodeId, ReadToken, SecretOutcome, SyncToken, Turn,
};
use serde::{Deserialize, Serialize};

/// An input of an engine. Most variants stand for the method of [`Turn`] with their name.
///
/// Borrowed bytes do not pass through serde: see [`crate::Entry::put`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the methods of `Turn` describe them")]
pub enum Input<'a> {
    Measured(Measured),
    Capacity(Capacity),
    MemoryReport(Box<Report>),
    Heap(Box<Heap>),
    DiskSynced(SyncToken),
    DiskRead(ReadToken, #[serde(skip)] &'a [u8]),
    DiskFailed,
    Liveness(NodeId, Liveness),
    Levels(Vec<(NodeId, Level)>),
    PeerUnsent(NodeId, usize),
    PeerReset(NodeId),
    PeerRefused(NodeId),
    Receive(NodeId, #[serde(skip)] &'a [u8]),
    Handoff(EngineId, #[serde(skip)] &'a [u8]),
    Addresses(Vec<NodeAddress>),
    SentinelPorts(Vec<(NodeId, u16)>),
    Zone(String),
    Saves(Box<Saves>),
    SecretsDone(u64, Option<Vec<SecretOutcome>>),
    ClientOpened(ClientId),
    ClientAddress(ClientId, String, String),
    ClientInClusterMode(ClientId),
    ClientWithin(ClientId),
    ClientOfNode(ClientId),
    ClientBuffered(ClientId, Buffered),
    /// [`Turn::request`] for each command in the first `offered` bytes. Then [`Turn::client_sent`]
    /// with the first `sent` bytes.
    Commands {
        client: ClientId,
        offered: usize,
        sent: usize,
        #[serde(skip)]
        bytes: &'a [u8],
    },
    ClientEnded(ClientId, Option<String>),
    ClientWaitsNoLonger(ClientId),
    ClientGone(ClientId),
    ClientUnreachable(ClientId),
    SharedSent(ClientId, usize),
    Retire,
}

impl Input<'_> {
    /// Gives the input to a turn.
    #[inline(always)]
    pub fn give(&self, turn: &mut Turn<'_>) {
        match *self {
            Self::Measured(ref measured) => turn.measured(measured),
            Self::Capacity(capacity) => turn.capacity(capacity),
            Self::DiskSynced(token) => turn.disk_synced(token),
            Self::DiskFailed => turn.disk_failed(),
            Self::Liveness(node, liveness) => turn.liveness(node, liveness),
            Self::Levels(ref levels) => turn.levels(levels),
            Self::PeerUnsent(node, bytes) => turn.peer_unsent(node, bytes),
            Self::PeerReset(node) => turn.peer_reset(node),
            Self::Receive(from, bytes) => _ = turn.receive(from, bytes),
            Self::Handoff(from, bytes) => turn.handoff(from, bytes),
            Self::Addresses(ref addresses) => turn.addresses(addresses),
            Self::Saves(ref saves) => turn.saves(saves),
            Self::SecretsDone(number, ref outcomes) => {
                turn.secrets_done(number, outcomes.as_deref());
            }
            Self::ClientOpened(client) => turn.client_opened(client),
            Self::ClientAddress(client, ref peer, ref local) => {
                turn.client_address(client, peer, local);
            }
            Self::ClientInClusterMode(client) => turn.client_in_cluster_mode(client),
            Self::ClientWithin(client) => turn.client_within(client),
            Self::ClientOfNode(client) => turn.client_of_node(client),
            Self::ClientBuffered(client, buffered) => turn.client_buffered(client, buffered),
            Self::Commands { client, offered, sent, bytes } => {
                commands(&bytes[..offered], |args| _ = turn.request(client, args));
                turn.client_sent(client, &bytes[..sent]);
            }
            Self::ClientEnded(client, ref complaint) => {
                turn.client_ended(client, complaint.as_deref());
            }
            Self::ClientWaitsNoLonger(client) => turn.client_waits_no_longer(client),
            Self::ClientGone(client) => turn.client_gone(client),
            Self::MemoryReport(ref report) => turn.memory_report(report),
            Self::SharedSent(client, count) => turn.shared_sent(client, count),
            Self::Heap(ref heap) => turn.heap(**heap),
            Self::PeerRefused(node) => turn.peer_refused(node),
            Self::ClientUnreachable(client) => turn.client_unreachable(client),
            Self::DiskRead(token, bytes) => turn.disk_read(token, bytes),
            Self::SentinelPorts(ref ports) => turn.sentinel_ports(ports),
            Self::Zone(ref zone) => turn.zone(zone),
            Self::Retire => turn.retire(),
        }
    }
}

/// Visits the whole commands at the start of `bytes`.
pub fn commands(mut bytes: &[u8], mut visit: impl FnMut(&Args<'_>)) {
    let mut buffer = ArgsBuffer::default();
    while let Ok(Parsed::Command { used }) = parse(bytes, &mut buffer, usize::MAX) {
        let args = buffer.args(bytes);
        if !args.is_empty() {
            visit(&args);
        }
        bytes = &bytes[used..];
    }
}

/// An input of the membership machine: the method of [`ClusterTurn`] with its name.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the methods of `ClusterTurn` describe them")]
pub enum MembershipInput<'a> {
    Receive(SocketAddr, #[serde(skip)] &'a [u8]),
    Seed(SocketAddr),
    Leave,
    MoveTo(SocketAddr),
}

impl MembershipInput<'_> {
    /// Gives the input to a turn.
    pub fn give(&self, turn: &mut ClusterTurn<'_>) {
        match *self {
            Self::Receive(from, bytes) => turn.receive(from, bytes),
            Self::Seed(address) => turn.seed(address),
            Self::Leave => turn.leave(),
            Self::MoveTo(address) => turn.move_to(address),
        }
    }
}

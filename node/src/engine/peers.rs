//! Connections of one engine to the same engine of other nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use driftless_core::NodeId;
use driftless_core::bytes::Malformed;
use driftless_core::engine::END_OF_FRAMES;
use driftless_recording::{Input, RecordedTurn};
use tokio::sync::oneshot;

use super::arena::Arena;
use super::compression::{Deflater, Inflater};
use super::connection::{Connection, READ_BYTES, ReadOutcome, Reading};
use super::stream::Stream;
use crate::inbox::{ReadyQueue, Token};
use crate::net;

/// A connection that is this far behind is useless, however much memory there is.
const UNSENT_BYTES: usize = 128 << 20;
/// A turn may add this many bytes to the share, or the largest result if that is more.
const BURST_BYTES: usize = 16 << 20;
/// A larger buffer is freed after use.
const KEEP_BYTES: usize = 1 << 20;

/// Connections to other nodes, by node.
#[derive(Debug)]
pub(super) struct Peers {
    /// Unsent bytes of all connections at which the one with the most is closed. The protocol
    /// repeats lost messages.
    max_unsent: usize,
    by_node: BTreeMap<u32, Peer>,
    arrived: Vec<(u32, Source)>,
    resets: Vec<NodeId>,
    refusals: Vec<NodeId>,
}

#[derive(Debug)]
struct Peer {
    connection: Connection,
    deflater: Option<Deflater>,
    inflater: Option<Inflater>,
    /// Whether bytes have arrived since the last call of [`Peers::give_up_silent`].
    heard: bool,
    /// Dropped with the connection, which notifies the dialing task.
    _held: oneshot::Sender<()>,
}

#[derive(Clone, Copy, Debug)]
enum Source {
    Arena(usize, usize),
    Unused,
}

impl Peers {
    /// Connections whose buffers have `share` bytes.
    pub(super) fn new(share: usize, result_bytes: usize) -> Self {
        Self {
            max_unsent: share.saturating_add(result_bytes.max(BURST_BYTES)),
            by_node: BTreeMap::new(),
            arrived: Vec::new(),
            resets: Vec::new(),
            refusals: Vec::new(),
        }
    }

    /// The memory of all buffers.
    pub(super) fn bytes(&self) -> usize {
        let bytes = |peer: &Peer| {
            peer.connection.input_capacity()
                + peer.connection.unsent_len()
                + peer.deflater.as_ref().map_or(0, |_| Deflater::BYTES)
                + peer.inflater.as_ref().map_or(0, Inflater::bytes)
        };
        self.by_node.values().map(bytes).sum()
    }

    /// Whether the next turn has input from other nodes.
    pub(super) fn has_input(&self) -> bool {
        !(self.arrived.is_empty() && self.resets.is_empty() && self.refusals.is_empty())
    }

    /// Adds a connection to a node, and replaces an earlier one.
    pub(super) fn connected(
        &mut self,
        node: NodeId,
        stream: net::Stream,
        held: oneshot::Sender<()>,
        ready_queue: &Arc<ReadyQueue>,
    ) {
        let waker = ready_queue.waker(Token::Peer(node.0));
        let mut connection = Connection::new(Stream::Socket(stream), waker.clone());
        connection.keeps = KEEP_BYTES;
        connection.has_large_commands = true;
        self.by_node.insert(
            node.0,
            Peer { connection, deflater: None, inflater: None, heard: true, _held: held },
        );
        self.arrived.retain(|&(from, _)| from != node.0);
        self.resets.push(node);
        waker.notify();
    }

    /// Takes the nodes whose ports have refused a connection.
    pub(super) fn refused(&mut self, nodes: BTreeSet<NodeId>) {
        self.refusals.extend(nodes);
    }

    /// Sends waiting bytes to a node and reads its messages. Returns whether to call this again
    /// without waiting for readiness.
    pub(super) fn gather(&mut self, node: u32, arena: &mut Arena) -> bool {
        let Some(peer) = self.by_node.get_mut(&node) else { return false };
        peer.connection.ready().reset();
        if peer.connection.unsent_len() > 0 && peer.connection.flush().is_err() {
            self.lose(NodeId(node));
            return false;
        }
        if !arena.has_headroom(READ_BYTES) {
            return true;
        }
        let Reading { outcome: arrived, may_have_more: more } =
            peer.connection.read(arena, usize::MAX);
        peer.heard |= arrived != ReadOutcome::Nothing;
        match arrived {
            ReadOutcome::Nothing | ReadOutcome::Ahead(_) => (),
            ReadOutcome::InArena(start) => {
                self.arrived.push((node, Source::Arena(start, arena.len())));
            }
            ReadOutcome::InUnused => self.arrived.push((node, Source::Unused)),
            ReadOutcome::Ended | ReadOutcome::Lost => self.lose(NodeId(node)),
        }
        more
    }

    /// Passes everything that was read to the engine.
    pub(super) fn submit(&mut self, turn: &mut RecordedTurn<'_>, arena: &Arena) {
        for node in self.resets.drain(..) {
            turn.give(&Input::PeerReset(node));
        }
        // A node that has connected since has started again.
        for node in self.refusals.drain(..).filter(|node| !self.by_node.contains_key(&node.0)) {
            turn.give(&Input::PeerRefused(node));
        }
        for (&node, peer) in &self.by_node {
            turn.give(&Input::PeerUnsent(NodeId(node), peer.connection.unsent_len()));
        }
        for (node, source) in self.arrived.drain(..) {
            let Some(peer) = self.by_node.get_mut(&node) else { continue };
            let fresh = match source {
                Source::Arena(start, end) => &arena.bytes()[start..end],
                Source::Unused => &[],
            };
            if peer.deliver(fresh, |frames| turn.receive(NodeId(node), frames)).is_err() {
                tracing::warn!(node, "closed a connection whose bytes cannot be decompressed");
                self.by_node.remove(&node);
                self.resets.push(NodeId(node));
            }
        }
    }

    /// Sends frames, and returns the bytes that this takes. Without a connection it drops them, as
    /// a network may do, and calls `connect`.
    pub(super) fn send(
        &mut self,
        node: u32,
        bytes: &mut Vec<u8>,
        compresses: bool,
        connect: impl FnOnce(NodeId),
    ) -> usize {
        let Some(peer) = self.by_node.get_mut(&node) else {
            connect(NodeId(node));
            return 0;
        };
        if compresses {
            peer.deflater.get_or_insert_with(Deflater::new);
        }
        let packed = peer.deflater.as_mut().map(|deflater| deflater.pack(bytes));
        let wire = packed.as_ref().unwrap_or(bytes);
        let sent = peer.connection.send(wire);
        let count = wire.len();
        if bytes.capacity() > KEEP_BYTES {
            *bytes = Vec::new();
        }
        if sent.is_err() {
            self.lose(NodeId(node));
        } else if peer.connection.unsent_len() > KEEP_BYTES {
            self.close_slowest();
        }
        count
    }

    /// Closes the connection with the most unsent bytes, if there are too many.
    fn close_slowest(&mut self) {
        let unsent = self.by_node.iter().map(|(node, peer)| (peer.connection.unsent_len(), *node));
        let all: usize = unsent.clone().map(|(bytes, _)| bytes).sum();
        if let Some((bytes, node)) = unsent.max()
            && (all > self.max_unsent || bytes > UNSENT_BYTES)
        {
            tracing::warn!(node, "closed a connection that does not keep up");
            self.lose(NodeId(node));
        }
    }

    /// Closes all connections that were silent since the last call. Either nobody needs them, or
    /// the network has failed. Then TCP repeats lost segments very late, and a new connection works
    /// at once.
    pub(super) fn give_up_silent(&mut self) {
        for (node, _) in self.by_node.extract_if(.., |_, peer| !std::mem::take(&mut peer.heard)) {
            self.resets.push(NodeId(node));
        }
    }

    /// Closes the connection to a node.
    pub(super) fn lose(&mut self, node: NodeId) {
        if self.by_node.remove(&node.0).is_some() {
            self.arrived.retain(|&(from, _)| from != node.0);
            self.resets.push(node);
        }
    }
}

impl Peer {
    /// Passes on the frames in its unused bytes and in `fresh`, which follow them. `receive`
    /// returns the bytes that it has used.
    fn deliver(
        &mut self,
        fresh: &[u8],
        mut receive: impl FnMut(&[u8]) -> usize,
    ) -> Result<(), Malformed> {
        let Self { connection, inflater, .. } = self;
        if inflater.is_some() {
            connection.unused.extend_from_slice(fresh);
        } else if connection.unused.is_empty() {
            connection.unused.extend_from_slice(&fresh[receive(fresh)..]);
        } else {
            connection.unused.extend_from_slice(fresh);
            connection.used(receive(&connection.unused));
        }
        if inflater.is_none() && connection.unused.starts_with(&END_OF_FRAMES) {
            connection.used(END_OF_FRAMES.len());
            *inflater = Some(Inflater::new());
        }
        if let Some(inflater) = inflater {
            inflater.unpack(&connection.unused, receive)?;
            connection.used(connection.unused.len());
        }
        Ok(())
    }
}

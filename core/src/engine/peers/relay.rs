//! Two nodes with a broken link talk through a third node that both reach. The relay forwards whole
//! frames without reading them, so each message behaves as on a slower link.
//!
//! One relay is enough to always allow a leader. If a node reaches a majority, its neighbours hear
//! each other through it. The neighbour with the newest log can then win an election.

use crate::bytes::Malformed;
use crate::context::Context;
use crate::engine::partitions::Partitions;
use crate::engine::peers::heartbeats::Heartbeats;
use crate::ids::{Boot, NodeId};
use crate::message::{self, Message, Relay};

impl Heartbeats {
    /// Chooses relays if links have changed. Messages on the old way to a node may be lost.
    pub(super) fn find_relays(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        if !context.peers.links_changed() {
            return;
        }
        for node in context.peers.choose_relays() {
            partitions.lose_sent(node, context);
            self.greet(node, partitions, context);
        }
    }
}

/// Moves what this turn sends to nodes without a working link to their relays. Heartbeats also try
/// the link itself, so both ends learn when it works again.
pub(in crate::engine) fn send_to_relays(context: &mut Context<'_>) {
    let from = context.config.node;
    let sends = &mut context.out.sends;
    for (to, relay) in context.peers.relays() {
        let boot = context.peers.peer(to).map_or(Boot(0), |peer| peer.boot);
        let frames = sends.take(to.0);
        let mut rest = frames.as_slice();
        while let Ok(Some((message, length))) = message::decode(rest) {
            let frame = &rest[..length];
            rest = &rest[length..];
            match message {
                // It names a boot already.
                Message::Relay(own) if (own.from, own.to) == (from, to) => {
                    sends.buffer(relay.0).extend_from_slice(frame);
                    continue;
                }
                // This node is a relay itself, and its link broke in this turn.
                Message::Relay(_) => continue,
                Message::Heartbeat(_) => sends.buffer(to.0).extend_from_slice(frame),
                _ => {}
            }
            message::send(sends, relay.0, &Message::Relay(Relay { from, to, boot, frame }));
        }
    }
}

/// Forwards a relayed frame, or returns its sender and message if they are for this node.
pub(in crate::engine) fn open<'m>(
    by: NodeId,
    relay: Relay<'m>,
    context: &mut Context<'_>,
) -> Result<Option<(NodeId, Message<'m>)>, Malformed> {
    let Relay { from, to, boot, frame } = relay;
    if to != context.config.node {
        context.need(to);
        if from == by && context.peers.linked(to) {
            message::send(&mut context.out.sends, to.0, &Message::Relay(relay));
        }
        return Ok(None);
    }
    let Some((message, _)) = message::decode(frame)? else { return Err(Malformed) };
    let Some(peer) = context.peers.peer(from) else { return Ok(None) };
    let taken = match message {
        Message::Relay(_) => return Err(Malformed),
        // A heartbeat by the link itself has arrived as well.
        Message::Heartbeat(_) => !peer.near,
        // Messages to an earlier run of this process are void. Heartbeats tell their sender about
        // this run.
        _ => boot == context.boot,
    };
    Ok(taken.then_some((from, message)))
}

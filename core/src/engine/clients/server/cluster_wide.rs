//! CLIENT LIST, KILL and UNBLOCK on all nodes, for `cluster-wide-clients`.
//!
//! Each engine of the client's node has a part in such a command anyway. Before it gives that
//! part, it asks the same engine of the other nodes, and adds their parts to its own.
//!
//! **Invariant: a node runs a kill or unblock at most once, and one without an error has run on all
//! members that it concerns.** Only a list is sent again: the others could hit later connections.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::connection::{Connection, Effect};
use crate::command::{Merge, merge};
use crate::config::ClientSettings;
use crate::context::read_queue::is_swamped;
use crate::context::{Context, Origin};
use crate::engine::clients::Asked;
use crate::engine::clients::server::client_ids::home_of;
use crate::engine::clients::server::node_wide::NO_PARTITION;
use crate::ids::NodeId;
use crate::message::{AboutClients, Exchange, Message};
use crate::resp::{Proto, Value, decode};
use crate::time::{Instant, Span};

/// The longest wait for a node that seems to run.
const TIMEOUT: Span = Span::millis(2_000);
/// A node drops its part of a list while its link is swamped, so it is asked again this often.
const REPEAT_EVERY: Span = Span::millis(500);

/// The commands that one engine shares with the same engine of other nodes.
#[derive(Debug, Default)]
pub(in crate::engine) struct ClusterWide {
    /// Those that wait for other nodes, oldest first.
    open: BTreeMap<Exchange, OpenCommand>,
    last_serial: u64,
    /// The last command that was taken from each node.
    taken: BTreeMap<NodeId, Exchange>,
}

#[derive(Debug)]
struct OpenCommand {
    /// Gets the part of this engine.
    origin: Origin,
    proto: Proto,
    args: Vec<u8>,
    is_list: bool,
    /// The parts so far, with that of this engine.
    parts: Vec<Vec<u8>>,
    /// The nodes without a contact so far. They would drop the command.
    unasked: BTreeSet<NodeId>,
    awaited: BTreeSet<NodeId>,
    missed: BTreeSet<NodeId>,
    until: Instant,
    /// When a list asks the awaited nodes again.
    repeat_at: Option<Instant>,
}

/// Whether the commands of a connection cover all nodes. Clients in cluster mode ask each node
/// themselves, and so does the node for its own statistics.
pub(in crate::engine::clients) fn covers_all_nodes(
    connection: &Connection,
    settings: &ClientSettings,
) -> bool {
    settings.cluster_wide_clients && !connection.in_cluster_mode && !connection.is_of_node
}

/// How to merge the parts that [`ClusterWide`] gives for a command with this effect.
pub(super) fn merge_of(effect: &Effect) -> Merge {
    if matches!(effect, Effect::List(_)) {
        return Merge::Lines;
    }
    let by_address = matches!(effect, Effect::Kill(filter) if filter.by_address());
    Merge::Reached { by_address }
}

impl ClusterWide {
    /// Adds the parts of other nodes to the `own` one of this engine, and gives all to `origin`.
    pub(super) fn begin(
        &mut self,
        origin: Origin,
        asked: &Asked<'_>,
        effect: &Effect,
        own: &[u8],
        context: &mut Context<'_>,
    ) {
        let ids = effect.connections().expect("only commands on connections cover all nodes");
        let config = context.config;
        let may_have = |node, id| home_of(id, config.engines) == Some((node, config.engine));
        let others = context.ring.nodes().filter(|node| *node != config.node);
        let unasked = others
            .filter(|node| ids.is_empty() || ids.iter().any(|id| may_have(*node, *id)))
            .collect();
        let is_list = matches!(effect, Effect::List(_));
        let command = OpenCommand {
            origin,
            proto: asked.proto,
            args: asked.args.encoded(),
            is_list,
            parts: Vec::from([own.to_vec()]),
            unasked,
            awaited: BTreeSet::new(),
            missed: BTreeSet::new(),
            until: context.now.mono.plus(TIMEOUT),
            repeat_at: is_list.then(|| context.now.mono.plus(REPEAT_EVERY)),
        };
        context.sessions.headroom.take(command.memory());
        self.last_serial += 1;
        self.open.insert(Exchange { boot: context.boot, serial: self.last_serial }, command);
    }

    /// Whether another node's kill or unblock should run: it is no copy, and was not overtaken.
    pub(super) fn admits(&mut self, from: NodeId, exchange: Exchange) -> bool {
        let last = self.taken.entry(from).or_default();
        let is_new = exchange > *last;
        *last = exchange.max(*last);
        is_new
    }

    /// Takes the part of another node.
    pub(super) fn take_part(
        &mut self,
        from: NodeId,
        exchange: Exchange,
        bytes: &[u8],
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let Some(command) = self.open.get_mut(&exchange) else { return Ok(()) };
        let (value, _) =
            decode(bytes)?.filter(|(_, used)| *used == bytes.len()).ok_or(Malformed)?;
        let is_usable = match value {
            Value::Bulk(text) => command.is_list && str::from_utf8(text).is_ok(),
            Value::Integer(_) => !command.is_list,
            _ => false,
        };
        if !command.awaited.remove(&from) {
            return Ok(());
        }
        command.unasked.remove(&from);
        if is_usable {
            context.sessions.headroom.take(bytes.len());
            command.parts.push(bytes.to_vec());
        } else {
            command.missed.insert(from);
        }
        Ok(())
    }

    /// Asks the nodes that are in contact, and ends the commands that wait for none.
    #[inline]
    pub(in crate::engine) fn end_turn(&mut self, context: &mut Context<'_>) {
        if self.open.is_empty() {
            return;
        }
        self.open.retain(|exchange, command| {
            command.ask(*exchange, context);
            let waits = command.waits(context);
            if !waits {
                command.reply(context);
            }
            waits
        });
    }

    /// When a command next gives up, or asks again.
    pub(in crate::engine) fn wake(&self) -> Option<Instant> {
        self.open.values().flat_map(|it| it.repeat_at.into_iter().chain([it.until])).min()
    }

    /// The bytes of the open commands and their parts.
    pub(in crate::engine::clients) fn memory(&self) -> usize {
        self.open.values().map(OpenCommand::memory).sum()
    }
}

impl OpenCommand {
    fn ask(&mut self, exchange: Exchange, context: &mut Context<'_>) {
        let now = context.now.mono;
        if let Some(at) = self.repeat_at.as_mut().filter(|at| **at <= now) {
            *at = now.plus(REPEAT_EVERY);
            self.unasked.extend(&self.awaited);
        }
        self.unasked.retain(|&node| {
            context.need(node);
            if !context.begun || !context.peers.connected(node) || is_swamped(node, context) {
                return true;
            }
            let message = Message::Clients(AboutClients::Command { exchange, args: &self.args });
            context.send_in_order(node, &message, self.args.len());
            self.awaited.insert(node);
            false
        });
    }

    /// Gives up on the nodes that are gone or late. Returns whether any other is left.
    fn waits(&mut self, context: &Context<'_>) -> bool {
        let is_lost = |node: &NodeId| self.until <= context.now.mono || !context.seems_alive(*node);
        self.missed.extend(self.unasked.extract_if(.., is_lost));
        self.missed.extend(self.awaited.extract_if(.., is_lost));
        !self.unasked.is_empty() || !self.awaited.is_empty()
    }

    /// A list leaves out the missed nodes. Otherwise see [`Merge::Reached`].
    fn reply(&mut self, context: &mut Context<'_>) {
        assert!(self.unasked.is_empty() && self.awaited.is_empty(), "a node may still answer");
        let parts: Vec<&[u8]> = self.parts.iter().map(Vec::as_slice).collect();
        context.reply_to(NO_PARTITION, self.origin, self.proto, |reply| {
            if self.is_list {
                let merged = merge(Merge::Lines, &parts, 0..0, reply);
                return merged.expect("each part was checked");
            }
            reply.array(1 + self.missed.len());
            reply.integer(parts.iter().map(|part| count_in(part)).fold(0, i64::saturating_add));
            self.missed.iter().for_each(|node| reply.count(node.0.into()));
        });
    }

    fn memory(&self) -> usize {
        size_of::<Self>() + self.args.len() + self.parts.iter().map(Vec::len).sum::<usize>()
    }
}

fn count_in(part: &[u8]) -> i64 {
    match decode(part) {
        Ok(Some((Value::Integer(count), _))) => count,
        _ => unreachable!("each part was checked"),
    }
}

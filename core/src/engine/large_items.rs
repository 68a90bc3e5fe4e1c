//! Lets large items take turns: connects the permits of an engine with the allowances of all nodes.
//!
//! The first engine keeps the allowance of its node. Links join equal engines, so the others pass
//! requests on to it, and its responses back.
//!
//! **Invariant: a permit lasts as long as its item, and no longer.** What an item leaves behind in
//! logs, links and clients is reported, so the next one waits for that too.

use alloc::collections::BTreeMap;

use crate::budget::allowance::{Allowance, Asker, Class, Outgoing, Response, Terms};
use crate::budget::permits::{Letter, Purpose, Step};
use crate::context::Context;
use crate::engine::partitions::{Partition, Partitions};
use crate::eventual::EventualReplica;
use crate::ids::{EngineId, NodeId, PartitionId};
use crate::message::{self, Memo, Message, Permit};
use crate::time::{Instant, Span};

/// The engine that keeps the allowance.
const KEEPER: EngineId = EngineId(0);
/// The time between two searches for large items while there are none. A link of 10 Gbit/s carries
/// a few megabytes in it.
const LOOK_EVERY: Span = Span::millis(5);

/// The part of an engine in the turns of large items.
#[derive(Debug, Default)]
pub(super) struct LargeItems {
    /// Empty in all engines but the [`KEEPER`].
    allowance: Allowance,
    look_at: Instant,
    repeat_at: Instant,
}

impl LargeItems {
    /// Takes a message from the same engine of a node, which may be this one.
    pub(super) fn on_message(&mut self, from: NodeId, permit: Permit, context: &mut Context<'_>) {
        match permit {
            Permit::Request { .. } if context.config.engine != KEEPER => {
                context.send_memo(KEEPER, Memo::Permit(from, permit));
                // The sender may return a reply that has just arrived. Then this turn reports it.
                self.look_at = context.now.mono;
            }
            Permit::Request { .. } => self.on_memo(KEEPER, from, permit, context),
            // Closing clients here would make no room there.
            Permit::Response { response: Response::Hurry, .. } if from != context.config.node => {}
            Permit::Response { id, response } => {
                context.peers.headrooms.permits.hear(from, id, response, context.now.mono);
            }
        }
    }

    /// Takes a request that an engine has passed on for a node, or the response to pass back.
    pub(super) fn on_memo(
        &mut self,
        engine: EngineId,
        node: NodeId,
        permit: Permit,
        context: &mut Context<'_>,
    ) {
        let Permit::Request { id, request, bytes } = permit else {
            return self.send(node, permit, context);
        };
        assert_eq!(context.config.engine, KEEPER, "a node has one allowance");
        self.allowance.take(Asker { node, engine }, id, request, bytes, context.now.mono);
        self.look_at = context.now.mono;
    }

    /// Ends a turn. `resting`: the bytes that stay with the clients here, beyond their share.
    #[inline]
    pub(super) fn end_turn(
        &mut self,
        resting: usize,
        partitions: &Partitions,
        context: &mut Context<'_>,
    ) {
        let is_due = context.now.mono >= self.look_at || resting > 0;
        if is_due || context.peers.headrooms.permits.is_active() {
            self.review(resting, partitions, context);
        }
    }

    #[cold]
    fn review(&mut self, resting: usize, partitions: &Partitions, context: &mut Context<'_>) {
        let now = context.now.mono;
        // Reports leave before the permits that they take over from.
        report(resting, partitions, context);
        let mut permits = core::mem::take(&mut context.peers.headrooms.permits);
        let config = context.config;
        let timing = &config.timing;
        let way = config.way_of(config.limits.in_flight_bytes as u64);
        let resend_pause = Span(timing.resend_every.0 + way.0);
        permits.end(timing, resend_pause, now, |purpose| is_over(purpose, partitions, context));
        if now >= self.repeat_at {
            self.repeat_at = now.plus(Span(timing.heartbeat_every.0 / 2));
            permits.repeat();
        }
        context.peers.headrooms.permits = permits;
        while self.exchange(context) {}
        let headrooms = &mut context.peers.headrooms;
        context.out.work.extend(headrooms.large_calls.take_ready(&headrooms.permits));
        for partition in headrooms.large_calls.partitions() {
            context.interpreter.heaps.keep(partition, now);
        }
        context.sessions.urgent |= context.peers.headrooms.permits.take_news();
        self.look_at = now.plus(LOOK_EVERY);
    }

    /// Sends the requests of this engine, and the responses of its allowance. Returns whether these
    /// have led to further requests.
    fn exchange(&mut self, context: &mut Context<'_>) -> bool {
        let config = context.config;
        let mut permits = core::mem::take(&mut context.peers.headrooms.permits);
        let now = context.now.mono;
        permits.skip_silent(config.node, &config.timing, now, |node| replies(node, context));
        let letters = permits.take_letters();
        context.peers.headrooms.permits = permits;
        for Letter { to, id, request, bytes } in letters {
            context.need(to);
            self.send(to, Permit::Request { id, request, bytes }, context);
        }
        let terms = Terms {
            bytes: context.accounts.budget().allowance(config.engines),
            is_heap_short: context.accounts.heap().headroom() == 0,
            timing: &config.timing,
            now,
        };
        self.allowance.expire(terms, |node| node == config.node || context.seems_alive(node));
        let mut has_own = false;
        for Outgoing { to, id, response } in self.allowance.serve(terms) {
            let permit = Permit::Response { id, response };
            if to.engine == KEEPER {
                has_own |= to.node == config.node;
                self.send(to.node, permit, context);
            } else {
                context.send_memo(to.engine, Memo::Permit(to.node, permit));
            }
        }
        has_own
    }

    fn send(&mut self, to: NodeId, permit: Permit, context: &mut Context<'_>) {
        if to == context.config.node {
            self.on_message(to, permit, context);
        } else if replies(to, context) {
            message::send(&mut context.out.sends, to.0, &Message::Permit(permit));
        }
    }
}

/// Whether another node runs.
fn replies(node: NodeId, context: &Context<'_>) -> bool {
    context.begun && context.seems_alive(node)
}

/// Reports the large items that this engine holds, whether or not any permit covers them.
///
/// A reply counts at the node of its client from its permit on. The sender reports it up to its
/// last chunk. Then the receiver does, while it decodes it, passes it on, or exceeds its share.
fn report(resting: usize, partitions: &Partitions, context: &mut Context<'_>) {
    let large = context.large_item();
    let now = context.now.mono;
    let config = context.config;
    let since = Instant(now.0.saturating_sub(config.timing.usual_silence().0));
    let mut held = BTreeMap::new();
    let mut add = |class, node, bytes| *held.entry(Step { class, node }).or_default() += bytes;
    if resting > 0 {
        add(Class::Rest, config.node, resting);
    }
    let mut add_large = |class, node, bytes| {
        if bytes > large {
            add(class, node, bytes);
        }
    };
    for (receiver, bytes) in context.lines.longest_replies() {
        add_large(Class::Rest, receiver, bytes);
    }
    for bytes in context.lines.opening().chain(context.read_queue.passed()) {
        add_large(Class::Rest, config.node, bytes);
    }
    add_large(Class::Reply, config.node, context.lines.large_frames(large, since));
    for partition in partitions.iter() {
        // Items pass a slow command, which may wait for a script. No script runs in partition 0.
        let class = if partition.id == PartitionId::RING { Class::Reply } else { Class::Command };
        add_large(class, config.node, unapplied(partition, context));
    }
    if let Some(replica) = partitions.replica(PartitionId::RING) {
        add_large(Class::Command, config.node, replica.transaction_bytes(context));
    }
    context.peers.headrooms.permits.report(&held, now);
}

/// The bytes of the large write that a partition is working on.
fn unapplied(partition: &Partition, context: &Context<'_>) -> usize {
    match (&partition.replica, &partition.eventual) {
        (Some(replica), _) => replica.large_write_bytes(context),
        (None, Some(eventual)) => eventual.replica().map_or(0, EventualReplica::excess_bytes),
        (None, None) => 0,
    }
}

/// Whether the item of a permit has ended.
fn is_over(purpose: Purpose, partitions: &Partitions, context: &Context<'_>) -> bool {
    match purpose {
        Purpose::NextCommand(client) => context.sessions.client(client).is_none(),
        Purpose::Command(client, number) => {
            // A blocked client may wait for ever. The share of clients counts its command.
            let client = context.sessions.client(client);
            client.is_none_or(|it| !it.is_running(number) || it.connection.blocked)
        }
        Purpose::Reply(partition, number) => !context.read_queue.is_running((partition, number)),
        Purpose::CatchUp(partition, before) => {
            partitions.replica(partition).is_none_or(|it| it.open_batch() != Some(before))
        }
        Purpose::Batch => {
            partitions.replica(PartitionId::RING).is_none_or(|it| !it.submissions.has_large_batch)
        }
        Purpose::Script(partition, number) => {
            partitions.replica(partition).is_none_or(|it| !it.runs_script(number))
        }
        Purpose::NextReply(_) | Purpose::NextResult(_) | Purpose::Report(_) => false,
    }
}

//! Holds writes back while a search index loads after a start, and no replica answers for it.
//! Otherwise a program would write by what it could not look up.
//!
//! A query needs every partition, so one leader that loads stops all writes. It tells the other
//! nodes in its heartbeats, and each engine tells the others of its node. The wait is short if
//! another voter has the index, because that one gets the leadership.
//!
//! **Invariant: a follower that loads stops no write.** So a rolling restart goes unnoticed.

use alloc::vec::Vec;

use crate::context::Context;
use crate::engine::clients::admit::migration::changes_data;
use crate::engine::clients::admit::{Bar, Offered, Stop, Verdict};
use crate::engine::partitions::Partitions;
use crate::ids::{EngineId, NodeId};
use crate::message::Memo;
use crate::replica::Replica;
use crate::ring::Level;
use crate::time::{Instant, Span};

/// How often an engine that holds writes back looks for the end of the load.
const LOOK_EVERY: Span = Span::millis(5);

/// What an engine knows of the indexes that load.
#[derive(Debug, Default)]
pub(in crate::engine) struct IndexLoads {
    /// By engine of this node: whether a partition of it waits for a load. Empty until one has.
    reports: Vec<Option<bool>>,
    /// Since when writes are held back.
    since: Option<Instant>,
    review_at: Instant,
}

impl IndexLoads {
    /// A write waits, and is refused once the load has lasted for the request timeout.
    #[inline(always)]
    pub(super) fn check(
        &mut self,
        command: &Offered<'_>,
        partitions: &Partitions,
        context: &Context<'_>,
    ) -> Verdict {
        self.since.as_mut().map_or(Ok(()), |since| judge(since, command, partitions, context))
    }

    /// Whether writes wait for a load.
    pub(in crate::engine) fn holds_writes(&self) -> bool {
        self.since.is_some()
    }

    /// Comes before the heartbeats of a turn. So a new leader reports its load ahead of its first
    /// entry.
    #[inline]
    pub(in crate::engine) fn review(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if core::mem::take(&mut context.peers.has_new_load) || context.now.mono >= self.review_at {
            self.review_now(partitions, context);
        }
    }

    /// Takes the report of another engine.
    pub(in crate::engine) fn hear(
        &mut self,
        from: EngineId,
        waits: bool,
        context: &mut Context<'_>,
    ) {
        self.note(from, waits, context);
        self.review_at = context.now.mono;
    }

    /// When a turn is needed even if nothing arrives.
    pub(in crate::engine) fn wake(&self, now: Instant) -> Option<Instant> {
        self.since.map(|_| now.plus(LOOK_EVERY))
    }

    #[cold]
    fn review_now(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let mut may_load = false;
        let mut leads = false;
        let mut waits = context.peers.peers().iter().any(|peer| peer.alive && peer.loads_index);
        partitions.each(context, |partition, context| {
            let Some(replica) = &mut partition.replica else { return false };
            replica.review_load(context);
            if !context.partitioning.has(partition.id) {
                return false;
            }
            may_load |= replica.loads_index() || replica.awaits_replay();
            if !replica.loads_index() {
                return false;
            }
            leads |= replica.base.raft().leads();
            waits |= has_nobody_to_reply_to(replica, context);
            replica.hand_over_load(context)
        });
        let pause = if may_load || waits { Span(0) } else { context.config.timing.heartbeat_every };
        self.review_at = context.now.mono.plus(pause);
        tell_nodes(leads, context);
        self.tell_engines(waits, context);
    }

    fn tell_engines(&mut self, waits: bool, context: &mut Context<'_>) {
        let config = context.config;
        let told = self.reports.get(usize::from(config.engine.0));
        if told.map_or(!waits, |told| *told == Some(waits)) {
            return;
        }
        self.note(config.engine, waits, context);
        for engine in (0..config.engines).map(EngineId).filter(|other| *other != config.engine) {
            context.send_memo(engine, Memo::AwaitsIndex(waits));
        }
    }

    /// All partitions have the same indexes. So once an engine has reported a load, each other one
    /// counts as loading until it has reported too.
    fn note(&mut self, engine: EngineId, waits: bool, context: &mut Context<'_>) {
        self.reports.resize(context.config.engines.max(1).into(), None);
        self.reports[usize::from(engine.0)] = Some(waits);
        if self.reports.iter().any(|report| *report != Some(false)) {
            self.since.get_or_insert(context.now.mono);
        } else {
            // The next turn takes the writes that have waited.
            context.sessions.urgent |= self.since.take().is_some();
        }
    }
}

#[cold]
fn judge(
    since: &mut Instant,
    &Offered { client, spec, args, eventual, queues, .. }: &Offered<'_>,
    partitions: &Partitions,
    context: &Context<'_>,
) -> Verdict {
    let now = context.now.mono;
    if spec.drops_index() {
        // That may end the load, so the next writes wait again.
        *since = now;
        return Ok(());
    }
    // An eventual keyspace waits for no leader, and a queued command is judged with its EXEC.
    if eventual.is_some() || queues {
        return Ok(());
    }
    let connection = &context.sessions.client(client).expect("it has just asked").connection;
    if !changes_data((spec, args), connection, partitions, context) {
        return Ok(());
    }
    let waits = now.since(*since) < context.config.timing.request_timeout;
    Err(if waits { Stop::Wait } else { Stop::Refuse(Bar::IndexLoad) })
}

/// Whether the partition of a replica that loads has no other leader, or one that may load too.
fn has_nobody_to_reply_to(replica: &Replica, context: &Context<'_>) -> bool {
    let raft = replica.base.raft();
    let me = context.config.node;
    match raft.leader() {
        None => raft.config().is_voter(me),
        Some(leader) if leader == me => true,
        Some(_) if are_loads_reported(context) => false,
        Some(leader) => context.peers.peer(leader).is_some_and(|peer| peer.builds_index),
    }
}

/// Sends heartbeats at once, if the leaders here have begun or ended to load.
fn tell_nodes(loads: bool, context: &mut Context<'_>) {
    let loads = loads && are_loads_reported(context);
    if core::mem::replace(&mut context.peers.loads_index, loads) != loads {
        let nodes: Vec<NodeId> = context.peers.peers().iter().map(|peer| peer.node).collect();
        for node in nodes {
            context.peers.heartbeat_now(node);
        }
    }
}

/// Release 0.7 cannot read such a heartbeat.
fn are_loads_reported(context: &Context<'_>) -> bool {
    context.ring.level() >= Level::RELEASE_0_8
}

//! Keeps the work that waits in a log short.
//!
//! A log is applied in order, so a small write waits for all writes before it. Bytes limit the work
//! of most of them. But a short command that [rereads](Spec::rereads) large values can cost
//! milliseconds, again and again, and a script even seconds. That shows only when it runs. So the
//! leader measures each such write, and makes a [`Forecast`] for the next ones. Writes without room
//! wait in the outbox of their node, where clients take turns.
//!
//! **Invariant: the unapplied writes of a node are expected to take at most [`BUDGET`], plus the
//! time of one write.**

mod forecast;

use alloc::collections::{BTreeMap, VecDeque};

use crate::command::{Likeness, Spec, items_for};
use crate::context::{Context, Request};
use crate::ids::{Index, NodeId};
use crate::replica::read::reads::Position;
use crate::store::Store;
use crate::time::{Instant, Span};
use forecast::Forecast;

/// The work that one node may queue in a log.
const BUDGET: Span = Span::millis(64);
/// Time stands still within a turn. There, [`crate::config::Limits::steps`] items count as this.
const TIME_OF_STEPS: Span = Span::millis(4);
/// A large reply takes this many times as long as a copy, because of its page faults.
const REPLY_WEIGHT: usize = 16;
/// An empty backlog keeps room for this many writes.
const KEPT_WRITES: usize = 256;

/// The writes that reread values, from when a leader takes them until it has applied them.
#[derive(Debug, Default)]
pub(in crate::replica) struct Backlog {
    /// In the order of the log.
    writes: VecDeque<Write>,
    /// Their expected time, by the node of their clients.
    expected: BTreeMap<NodeId, Span>,
    running: Running,
    forecast: Forecast,
}

#[derive(Debug)]
struct Write {
    position: Position,
    node: NodeId,
    likeness: Likeness,
    expected: Span,
}

/// The operation that is being applied.
#[derive(Debug, Default)]
struct Running {
    position: Option<Position>,
    visited: usize,
    /// When it began, if it takes more than a turn.
    since: Option<Instant>,
}

impl Backlog {
    /// Whether a command of a node may join the log now.
    #[inline]
    pub(in crate::replica) fn has_headroom(&self, node: NodeId, spec: &Spec) -> bool {
        !spec.rereads || self.has_headroom_for_one(node)
    }

    #[inline(never)]
    fn has_headroom_for_one(&self, node: NodeId) -> bool {
        self.expected.get(&node).is_none_or(|expected| *expected < BUDGET)
    }

    /// A write has joined the log.
    #[inline(never)]
    pub(in crate::replica) fn add(
        &mut self,
        write: &Request<'_>,
        position: Position,
        store: &Store,
        context: &Context<'_>,
    ) {
        let node = write.forwarded.map_or(context.config.node, |forwarded| forwarded.node);
        let likeness = Likeness::of(&write.command(), store);
        let expected = self.forecast.begin(likeness, context.now.mono);
        self.expected.entry(node).or_default().0 += expected.0;
        self.writes.push_back(Write { position, node, likeness, expected });
    }

    /// The batch that was to become the entry `from` becomes several, the last at `to`.
    pub(in crate::replica) fn move_writes(&mut self, from: Index, to: Index) {
        for write in self.writes.iter_mut().rev().take_while(|it| it.position.index == from) {
            write.position.index = to;
        }
    }

    /// The running operation has visited more items.
    #[inline]
    pub(in crate::replica) fn note_visited(&mut self, items: usize) {
        self.running.visited = self.running.visited.saturating_add(items);
    }

    /// It has built a reply of this many bytes, even if an error has replaced that.
    pub(in crate::replica) fn note_reply(&mut self, bytes: usize) {
        self.note_visited(items_for(bytes).saturating_mul(REPLY_WEIGHT));
    }

    /// It goes on after this turn, so the clock can measure it.
    pub(in crate::replica) fn note_long(&mut self, now: Instant) {
        self.running.since.get_or_insert(now);
    }

    /// All operations before a position are applied.
    #[inline]
    pub(in crate::replica) fn reach(&mut self, position: Position, context: &Context<'_>) {
        if !self.writes.is_empty() && self.running.position < Some(position) {
            self.measure(position, context);
        }
    }

    #[inline(never)]
    fn measure(&mut self, reached: Position, context: &Context<'_>) {
        let Running { position, visited, since } = core::mem::take(&mut self.running);
        let now = context.now.mono;
        self.running.position = Some(reached);
        while let Some(write) = self.writes.pop_front_if(|write| write.position < reached) {
            let steps = context.config.limits.steps.max(1) as u64;
            let counted = Span(TIME_OF_STEPS.0.saturating_mul(visited as u64) / steps);
            let took = counted.max(now.since(since.unwrap_or(now)));
            // Another entry may have taken its place.
            let took = if position == Some(write.position) { took } else { write.expected };
            self.forecast.end(write.likeness, took, now);
            self.expected.get_mut(&write.node).expect("it was counted").0 -= write.expected.0;
        }
        if self.writes.is_empty() {
            self.writes.shrink_to(KEPT_WRITES);
        }
    }
}

//! Keeps the work that waits in a log short.
//!
//! A log is applied in order, so a small write waits for all writes before it. Bytes limit the work
//! of most of them. But a short command that [rereads](Spec::rereads) large values can cost
//! milliseconds, again and again. Its cost shows only when it runs. So the leader expects the mean
//! cost of the latest ones, and starts slowly, as TCP does. Writes without room wait in the outbox
//! of their node, where clients take turns.
//!
//! **Invariant: the unapplied writes of a node are expected to visit at most [`budget`] items, plus
//! those of one write.**

use alloc::collections::{BTreeMap, VecDeque};

use crate::command::Spec;
use crate::config::Flaw;
use crate::context::Context;
use crate::ids::{Index, NodeId};
use crate::time::{Instant, Span};

/// The writes that a node may have in the log before their cost is known.
const FIRST_WRITES: usize = 32;
/// The mean is that of about this many writes.
const MEAN_OF: usize = 16;
/// How long cheap writes predict that the next ones are cheap.
const PREDICTS: Span = Span::millis(1_000);

/// The writes that reread values, from when a leader takes them until it has applied them.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// Their entries, by the node of their clients.
    open: BTreeMap<NodeId, VecDeque<Index>>,
    /// The items that the log has visited since one of them was last applied.
    visited: usize,
    /// The items that the latest ones have visited on average, and until when that counts.
    mean: usize,
    known_until: Instant,
}

impl Backlog {
    /// Whether a command of a node may join the log now.
    #[inline]
    pub(super) fn has_room(&self, node: NodeId, spec: &Spec, context: &Context<'_>) -> bool {
        !spec.rereads || self.has_room_for_one(node, context)
    }

    #[inline(never)]
    fn has_room_for_one(&self, node: NodeId, context: &Context<'_>) -> bool {
        let open = self.open.get(&node).map_or(0, VecDeque::len);
        open.saturating_mul(self.expected(context)) < budget(context)
            || Flaw::CostlyWritesFillTheLog.active(context.flaw)
    }

    /// The items that the next write will probably visit.
    fn expected(&self, context: &Context<'_>) -> usize {
        let is_known = context.now.mono < self.known_until;
        if is_known { self.mean } else { self.mean.max(budget(context) / FIRST_WRITES) }
    }

    /// A write of a node will be applied with the entry at `index`.
    pub(super) fn add(&mut self, node: NodeId, index: Index) {
        if self.open.is_empty() {
            self.visited = 0;
        }
        self.open.entry(node).or_default().push_back(index);
    }

    #[inline]
    pub(super) fn note_visited(&mut self, items: usize) {
        self.visited = self.visited.saturating_add(items);
    }

    /// The log is applied up to an index.
    #[inline]
    pub(super) fn settle(&mut self, applied: Index, context: &Context<'_>) {
        if !self.open.is_empty() {
            self.measure(applied, context);
        }
    }

    fn measure(&mut self, applied: Index, context: &Context<'_>) {
        let mut done = 0;
        self.open.retain(|_, entries| {
            done += entries.drain(..entries.partition_point(|index| *index <= applied)).len();
            !entries.is_empty()
        });
        if done == 0 {
            return;
        }
        // One very costly write among cheap ones must not slow those down for long.
        let each = (core::mem::take(&mut self.visited) / done).min(budget(context));
        let weight = done.min(MEAN_OF);
        let sum = self.expected(context) * (MEAN_OF - weight) + each * weight;
        (self.mean, self.known_until) = (sum / MEAN_OF, context.now.mono.plus(PREDICTS));
    }
}

/// The work that one node may queue in a log: some tens of milliseconds.
fn budget(context: &Context<'_>) -> usize {
    context.config.limits.steps.saturating_mul(16).min(usize::MAX / MEAN_OF)
}

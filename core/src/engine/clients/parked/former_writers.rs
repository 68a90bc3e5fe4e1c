//! The replicas that ran eventual writes of this engine's clients, and have restarted, moved or
//! become unreachable since. WAIT counts the copies of their writes by their last dots.
//!
//! **Invariant: a former writer with clients is forgotten only for a later one that vouches for
//! it.** That one has the same actor, or the whole target has had the dots of both. Then new
//! replicas get both from one comparison.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::context::Context;
use crate::dots::Dot;
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, NodeId, PartitionId};
use crate::message::{Query, Question};
use crate::time::{Instant, Span};

/// Former writers of one engine, at most: hundreds of restarts while no client sends WAIT.
const MAX: usize = 4_096;
/// The replies of replicas count for this long. Then they are asked again.
const ROUND: Span = Span::millis(200);

/// The former writers that concern some client.
#[derive(Debug, Default)]
pub(super) struct FormerWriters {
    list: Vec<Former>,
    /// The number of the latest one.
    last: u64,
}

#[derive(Debug)]
struct Former {
    number: u64,
    partition: PartitionId,
    last: Dot,
    /// The nodes that have confirmed its dots in the present round, and the end of that round.
    holders: BTreeSet<NodeId>,
    until: Instant,
    /// Whether the whole target has confirmed them in some round.
    is_settled: bool,
}

impl FormerWriters {
    /// A writer has left. Returns false if there is no room for it.
    pub(super) fn add(&mut self, id: PartitionId, last: Dot, context: &mut Context<'_>) -> bool {
        self.last += 1;
        let number = self.last;
        let mut oldest = self.last;
        for (_, client) in context.sessions.iter_mut() {
            if client.written.has(id) {
                client.written.first_former.get_or_insert(number);
            }
            oldest = oldest.min(client.written.first_former.unwrap_or(number));
        }
        let is_covered =
            |it: &Former| it.partition == id && it.last.actor == last.actor && it.last <= last;
        self.list.retain(|it| it.number >= oldest && !is_covered(it));
        let has_headroom = self.list.len() < MAX;
        if has_headroom {
            let holders = BTreeSet::new();
            let until = Instant(0);
            self.list.push(Former {
                number,
                partition: id,
                last,
                holders,
                until,
                is_settled: false,
            });
        }
        has_headroom
    }

    /// The fewest copies that the former writers of a client have, less the first one.
    pub(super) fn reached(&self, client: ClientId, context: &Context<'_>) -> i64 {
        let of = |it: &Former| if context.now.mono < it.until { it.holders.len() } else { 0 };
        let min = self.list.iter().filter(|it| it.concerns(client, context)).map(of).min();
        min.map_or(i64::MAX, |holders| i64::from(holders as u32) - 1)
    }

    /// Asks for the copies of a client's writes, if it is time. Returns when to ask again.
    pub(super) fn ask(
        &mut self,
        client: ClientId,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Option<Instant> {
        let now = context.now.mono;
        let engine = context.config.engine;
        let boot = context.boot;
        for former in &mut self.list {
            if former.until <= now && former.concerns(client, context) {
                former.holders = BTreeSet::new();
                former.until = now.plus(ROUND);
                let partition = former.partition;
                let question = Question::Holds(former.last);
                partitions.ask(&Query { partition, engine, boot, question }, context);
            }
        }
        self.list.iter().filter(|it| it.concerns(client, context)).map(|it| it.until).min()
    }

    /// A node has the dots of a former writer on disk.
    pub(super) fn note_holder(
        &mut self,
        id: PartitionId,
        last: Dot,
        node: NodeId,
        context: &Context<'_>,
    ) {
        let Some(at) = self.list.iter().position(|it| (it.partition, it.last) == (id, last)) else {
            return;
        };
        let holders = &mut self.list[at].holders;
        holders.insert(node);
        if context.ring.row(id).target.iter().all(|node| holders.contains(node)) {
            self.list[at].is_settled = true;
            let is_settled = |it: &Former| it.partition == id && it.is_settled;
            let latest = self.list.iter().rfind(|it| is_settled(it)).map(|it| it.number);
            self.list.retain(|it| !is_settled(it) || Some(it.number) == latest);
        }
    }
}

impl Former {
    /// Whether it may have run writes of a client.
    fn concerns(&self, client: ClientId, context: &Context<'_>) -> bool {
        context.sessions.client(client).is_some_and(|it| {
            it.written.first_former.is_some_and(|first| first <= self.number)
                && it.written.has(self.partition)
        })
    }
}

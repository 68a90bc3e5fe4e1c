//! One backup of one client: takes the moment, then hands out the pages.
//!
//! **Invariant: no partition is released before all are held, and no page leaves before all are
//! released.** So all shadows were the state of their partitions at one moment.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::string::String;

use super::incoming::Page;
use super::is_all_eventual;
use super::part::{Part, Stage};
use crate::config::{EngineConfig, Size};
use crate::context::Context;
use crate::context::window::{self, Window};
use crate::engine::partitions::Partitions;
use crate::ids::{NodeId, PartitionId};
use crate::message::{BackupFailure, BackupReply, BackupStep};
use crate::placement::Partitioning;
use crate::resp::Reply;
use crate::time::Instant;

/// Partitions that have a page on its way or waiting, whatever the windows allow.
const MIN_READ: Size = Size::new(8, 2);

/// The partitions that a backup reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extent {
    All,
    /// One replica of each is enough.
    Eventual,
}

/// A backup.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) id: u64,
    pub(super) extent: Extent,
    /// The partitions with pages left. They take turns, so that each shadow soon gets rid of the
    /// old values that it keeps.
    parts: VecDeque<Part>,
    /// For the pages from each node.
    windows: BTreeMap<NodeId, Window>,
    /// Whether the last page that has left ends within a large value.
    is_within_value: bool,
    has_moment: bool,
    /// The first failure that a partition has reported.
    failure: Option<String>,
    /// Whether a leader has changed, or a replica has gone.
    is_disturbed: bool,
    /// Whether a hold has ended by itself.
    has_lapsed: bool,
    /// Until then, it may begin anew.
    tries_until: Instant,
}

impl Run {
    pub(super) fn begin(extent: Extent, context: &mut Context<'_>) -> Self {
        Self::attempt(extent, context.now.mono.plus(context.config.timing.request_timeout), context)
    }

    fn attempt(extent: Extent, tries_until: Instant, context: &mut Context<'_>) -> Self {
        let eventual = context.ring.eventual_partitioning();
        let ids = (extent == Extent::All)
            .then_some(context.partitioning)
            .into_iter()
            .chain(eventual)
            .flat_map(Partitioning::each_partition);
        let parts = ids.map(|id| Part::new(id, context)).collect();
        let id = context.rng.bits();
        Self {
            id,
            extent,
            parts,
            windows: BTreeMap::new(),
            is_within_value: false,
            has_moment: false,
            failure: None,
            is_disturbed: false,
            has_lapsed: false,
            tries_until,
        }
    }

    /// Begins anew without the consensus partitions, if one is silent and they can have no keys.
    pub(super) fn narrow_if_leaderless(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let is_silent = |part: &Part| {
            !context.ring.is_eventual(part.partition)
                && part.stage() == Stage::Probing
                && part.is_overdue(context)
        };
        if is_all_eventual(context.ring) && self.parts.iter().any(is_silent) {
            assert!(!self.has_moment, "the client has no part of the backup yet");
            let next = Self::begin(Extent::Eventual, context);
            core::mem::replace(self, next).end(partitions, context);
        }
    }

    /// Begins anew if a handover, a move, a resharding or a long write has spoilt the moment. The
    /// client has no part of it yet.
    pub(super) fn retry_if_disturbed(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if self.has_moment || context.now.mono >= self.tries_until {
            return;
        }
        let is_slow = |part: &Part| part.stage() == Stage::Holding && part.is_overdue(context);
        let has_lapsed = self.has_lapsed || self.parts.iter().any(is_slow);
        let is_replaced = self.parts.iter().any(|part| !context.ring.has(part.partition));
        if has_lapsed || is_replaced || self.is_disturbed {
            let mut next = Self::attempt(self.extent, self.tries_until, context);
            if has_lapsed {
                // The writes that have waited get as much time as the hold had.
                let start = context.now.mono.plus(context.config.longest_hold());
                next.parts.iter_mut().for_each(|part| part.postpone(start));
            }
            core::mem::replace(self, next).end(partitions, context);
        }
    }

    /// The number of keys, once the moment is taken.
    pub(super) fn keys(&self) -> Option<u64> {
        self.has_moment.then(|| self.parts.iter().map(|part| part.keys).sum())
    }

    /// Takes the reply of a partition.
    pub(super) fn take(
        &mut self,
        partition: PartitionId,
        reply: &BackupReply<'_>,
        context: &Context<'_>,
    ) {
        let window = self.windows.entry(reply.node).or_default();
        let part = self.parts.iter_mut().find(|part| part.partition == partition);
        if let Some(Err(failure)) = part.map(|part| part.take(reply, window, context)) {
            self.is_disturbed |= matches!(failure, BackupFailure::Deposed | BackupFailure::Gone);
            self.has_lapsed |= failure == BackupFailure::Lapsed;
            self.failure
                .get_or_insert_with(|| explain(failure, partition, reply.node, context.config));
        }
    }

    /// Begins the next stage where that is possible. `Err` says why the backup has failed.
    pub(super) fn advance(&mut self, context: &Context<'_>) -> Result<(), String> {
        self.failure.take().map_or(Ok(()), Err)?;
        let now = context.now.mono;
        let min = self.parts.iter().map(Part::stage).min();
        self.has_moment |= min >= Some(Stage::Readable);
        for part in &mut self.parts {
            if min == Some(Stage::Ready) {
                part.go(Stage::Ready, Stage::Holding, now);
            }
            if min == Some(Stage::Held) {
                part.go(Stage::Held, Stage::Releasing, now);
            }
        }
        if self.has_moment {
            self.read(context);
        }
        Ok(())
    }

    /// Splits the window of each node between its partitions, in the order in which the client
    /// needs their pages.
    fn read(&mut self, context: &Context<'_>) {
        let limits = &context.config.limits;
        let held: usize = self.parts.iter().map(|part| part.pages.len()).sum();
        let mut headroom = (window::max_bytes(context) / limits.chunk_bytes).saturating_sub(held);
        for (node, window) in &self.windows {
            let is_there = |part: &Part| part.node() == Some(*node);
            let mut left = window.chunks(limits.chunk_bytes, context);
            let each = left.div_ceil(self.parts.iter().filter(|it| is_there(it)).count().max(1));
            for (place, part) in self.parts.iter_mut().enumerate().filter(|(_, it)| is_there(it)) {
                let share = if place == 0 && self.is_within_value { left } else { each.min(left) };
                let before = part.pages.len();
                let ahead =
                    if part.reads_ahead(context) { share.min(before + headroom) } else { 0 };
                part.read(ahead.max((place < MIN_READ.within(limits)).into()), window, context);
                left -= share;
                headroom = headroom.saturating_sub(part.pages.len() - before);
            }
        }
    }

    /// Asks the partitions. Returns when to go on, or why the backup has failed.
    pub(super) fn ask(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Result<Option<Instant>, String> {
        let mut due = None;
        for part in &mut self.parts {
            let PartitionId(number) = part.partition;
            let gives_up_at = part.gives_up_at(context);
            if !self.has_moment && !context.ring.has(part.partition) {
                return Err(format!("other partitions have replaced partition {number}"));
            }
            if part.is_overdue(context) && part.stage() == Stage::Holding {
                return Err(explain_lapse(part.partition, context.config));
            }
            if part.is_overdue(context) {
                return Err(format!("partition {number} does not answer in time"));
            }
            let again = part.ask(self.id, partitions, context);
            due = [due, again, gives_up_at].into_iter().flatten().min();
        }
        Ok(due)
    }

    /// Whether all pages have left.
    pub(super) fn is_complete(&self) -> bool {
        self.parts.is_empty()
    }

    /// Whether the next page is here.
    pub(super) fn has_page(&self) -> bool {
        self.parts.front().is_some_and(|part| part.pages.front().is_some())
    }

    /// Writes the next page: the time of its log, the skew of that time, and the chunk.
    pub(super) fn put_page(&self, reply: &mut Reply<'_>) {
        assert!(self.has_moment, "only pages of the moment leave");
        let Page { head, chunk } = self.parts[0].pages.front().expect("the page is here");
        reply.array(3);
        reply.count(head.now.0);
        reply.integer(head.skew);
        reply.bulk(chunk);
    }

    /// Goes on to the next page. The pages of a large value follow each other.
    pub(super) fn turn_page(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let mut part = self.parts.pop_front().expect("its page has just left");
        let head = part.pages.pop();
        self.is_within_value = head.is_cut;
        if head.is_last {
            part.send(self.id, BackupStep::End, partitions, context);
        } else if head.is_cut {
            self.parts.push_front(part);
        } else {
            self.parts.push_back(part);
        }
    }

    /// Frees the partitions. If that message is lost, they free themselves a little later.
    pub(super) fn end(self, partitions: &mut Partitions, context: &mut Context<'_>) {
        for part in &self.parts {
            part.send(self.id, BackupStep::End, partitions, context);
        }
    }
}

fn explain(
    failure: BackupFailure,
    PartitionId(partition): PartitionId,
    NodeId(node): NodeId,
    config: &EngineConfig,
) -> String {
    match failure {
        BackupFailure::Deposed => format!("partition {partition} has changed its leader"),
        BackupFailure::Lapsed => explain_lapse(PartitionId(partition), config),
        BackupFailure::Gone => format!("node {node} has lost its copy of partition {partition}"),
        BackupFailure::Memory => {
            format!("node {node} has no memory for the values that changed meanwhile")
        }
        BackupFailure::Busy => format!("partition {partition} serves too many backups"),
    }
}

/// Over slow links no attempt can succeed, so this names the setting that limits the hold.
fn explain_lapse(PartitionId(partition): PartitionId, config: &EngineConfig) -> String {
    let hold = config.longest_hold();
    let flag =
        if hold.0 < config.timing.request_timeout.0 / 2 { "election-timeout" } else { "patience" };
    format!(
        "partition {partition} could not hold its writes back for longer than {} ms. \
         If links or disks are that slow, raise --{flag}-ms",
        hold.as_millis()
    )
}

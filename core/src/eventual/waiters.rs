//! Writes whose replies wait for the disk here, then for the reports of peers; and WAIT.
//!
//! **Invariant: a write is answered only once its batch is on the disk here, and on as many others
//! as its level asks for.** The level `reachable` asks for all that keep up.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

use crate::context::{Context, Origin};
use crate::dots::Dot;
use crate::eventual::peers::{COPY_WAIT, RowPeers};
use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::message::{Eventual, Fate, Finding, Query, QueryReply, Synced, Ticket};
use crate::ring::Ack;
use crate::time::Instant;

/// The buffer for the replies of a turn is kept up to this capacity.
const KEPT_BYTES: usize = 16 << 10;

/// The commands that wait at one replica.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    /// The writes of the open batch.
    open: BatchWrites,
    /// Those of closed batches, oldest first.
    syncing: VecDeque<BatchWrites>,
    /// Those of the level `reachable` that are on the disk here, and when their wait ends.
    spreading: VecDeque<(BatchWrites, Instant)>,
    spare: BatchWrites,
    /// Writes of the levels `majority` and `all` that are on the disk here, oldest first.
    copying: [VecDeque<Copying>; 2],
    waits: Vec<Wait>,
    confirmations: VecDeque<Confirmation>,
    /// The last dots of synced batches with writes of this node, until its writer knows them.
    pub(super) own_batches: Vec<Dot>,
}

/// The writes of one batch.
#[derive(Debug, Default)]
struct BatchWrites {
    /// The last entry of the batch.
    index: Index,
    /// Its last dot, and whether the replica still has that actor.
    last: Dot,
    is_reported: bool,
    /// Each write with its level, and the place of its reply.
    writes: Vec<(Origin, Ack, Range<usize>)>,
    replies: Vec<u8>,
}

/// A write that waits for peers.
#[derive(Debug)]
struct Copying {
    origin: Origin,
    sequence: u64,
    reply: Vec<u8>,
    until: Instant,
}

/// A query for WAIT.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wait {
    pub(super) from: NodeId,
    pub(super) query: Query<'static>,
    pub(super) ticket: Ticket,
    /// It is answered once this many peers have the dots up to `sequence`, or else at `until`.
    pub(super) wanted: i64,
    pub(super) sequence: u64,
    pub(super) until: Instant,
    /// For WAITAOF: no reply leaves before this entry is synced.
    pub(super) synced: Option<Index>,
}

/// A reply that is true once the log is on disk up to `index`.
#[derive(Debug)]
pub(super) struct Confirmation {
    pub(super) index: Index,
    pub(super) to: NodeId,
    pub(super) reply: QueryReply<'static>,
}

impl Waiters {
    /// Whether the open batch has writes.
    pub(super) fn has_open(&self) -> bool {
        !self.open.writes.is_empty()
    }

    /// The buffer for the reply to the next write.
    pub(super) fn replies(&mut self) -> &mut Vec<u8> {
        &mut self.open.replies
    }

    /// Adds a write to the open batch. Its reply is in [`Self::replies`]. Returns its size.
    pub(super) fn add(&mut self, origin: Origin, level: Ack) -> usize {
        let start = self.open.writes.last().map_or(0, |(.., reply)| reply.end);
        self.open.writes.push((origin, level, start..self.open.replies.len()));
        self.open.replies.len() - start
    }

    /// Appends to the reply of the last write.
    pub(super) fn extend_last(&mut self, rest: &[u8]) {
        self.open.replies.extend_from_slice(rest);
        self.open.writes.last_mut().expect("its batch is open").2.end = self.open.replies.len();
    }

    /// Bytes of all replies.
    pub(super) fn bytes(&self) -> usize {
        let batches = self.batches().map(|batch| batch.replies.len());
        batches.chain(self.copying.iter().flatten().map(|write| write.reply.len())).sum()
    }

    fn batches(&self) -> impl Iterator<Item = &BatchWrites> {
        let spreading = self.spreading.iter().map(|(batch, _)| batch);
        spreading.chain(&self.syncing).chain([&self.open])
    }

    /// The open batch has ended with this entry and dot.
    pub(super) fn close(&mut self, index: Index, last: Dot) {
        let batch = core::mem::replace(&mut self.open, core::mem::take(&mut self.spare));
        self.syncing.push_back(BatchWrites { index, last, is_reported: true, ..batch });
    }

    /// Answers the writes of level `local` up to the entry `durable`. The others wait for peers.
    pub(super) fn reply_to_synced(
        &mut self,
        id: PartitionId,
        durable: Index,
        context: &mut Context<'_>,
    ) {
        while let Some(mut batch) = self.syncing.pop_front_if(|batch| batch.index <= durable) {
            self.tell_last_dot(id, &batch, context);
            let goes_on = |it: &mut (_, Ack, _)| it.1 != Ack::Reachable || !batch.is_reported;
            for (origin, level, response) in batch.writes.extract_if(.., goes_on) {
                let response = &batch.replies[response];
                match (level, batch.is_reported.then_some(batch.last.sequence)) {
                    (Ack::Local | Ack::Reachable, _) => {
                        context.reply_bytes_to(id, origin, response);
                    }
                    (_, None) => lose(id, origin, context),
                    (_, Some(sequence)) => {
                        let until = context.now.mono.plus(context.config.timing.request_timeout);
                        let copying = Copying { origin, sequence, reply: response.to_vec(), until };
                        self.copying[usize::from(level == Ack::All)].push_back(copying);
                    }
                }
            }
            if batch.writes.is_empty() {
                self.end_batch(id, batch, context);
            } else {
                self.spreading.push_back((batch, context.now.mono.plus(COPY_WAIT)));
            }
        }
        while context.begun
            && let Some(Confirmation { to, reply, .. }) =
                self.confirmations.pop_front_if(|it| it.index <= durable)
        {
            context.reply_to_query(to, &reply);
        }
    }

    /// Answers the writes of level `reachable` that wait for no peer any more.
    pub(super) fn reply_to_spread(
        &mut self,
        id: PartitionId,
        peers: &mut RowPeers,
        context: &mut Context<'_>,
    ) {
        while let Some((batch, until)) = self.spreading.front() {
            let sequence = batch.last.sequence;
            if context.now.mono < *until && peers.awaits(id, sequence, context) {
                return;
            }
            peers.skip_those_without(id, sequence, context);
            let (batch, _) = self.spreading.pop_front().expect("it was just looked at");
            self.end_batch(id, batch, context);
        }
    }

    /// Answers the remaining writes of a batch, and keeps its buffers.
    fn end_batch(&mut self, id: PartitionId, mut batch: BatchWrites, context: &mut Context<'_>) {
        for (origin, _, reply) in batch.writes.drain(..) {
            context.reply_bytes_to(id, origin, &batch.replies[reply]);
        }
        batch.replies.clear();
        batch.replies.shrink_to(KEPT_BYTES);
        self.spare = batch;
    }

    /// Tells each node with writes in a batch how it ends, so that WAIT outlasts this replica.
    fn tell_last_dot(
        &mut self,
        partition: PartitionId,
        batch: &BatchWrites,
        context: &mut Context<'_>,
    ) {
        let last = batch.last;
        let mut told = Vec::new();
        let mut has_own = false;
        for (origin, ..) in batch.writes.iter().rev() {
            let Origin::Peer { node, boot, attempt, id } = *origin else {
                has_own = true;
                continue;
            };
            if !told.contains(&node) {
                told.push(node);
                let synced = Synced { boot, attempt, id, last };
                context.send_eventual(node, partition, Eventual::Synced(synced));
            }
        }
        self.own_batches.extend(has_own.then_some(last));
    }

    /// Keeps a reply until it is true, unless too many are here. Its receiver asks again.
    pub(super) fn confirm(&mut self, confirmation: Confirmation, max: usize) {
        if self.confirmations.len() < max {
            self.confirmations.push_back(confirmation);
        }
    }

    /// Answers the writes that enough peers have. A write that has waited too long is applied, so
    /// neither its reply nor an error would be true.
    pub(super) fn reply_to_copied(
        &mut self,
        id: PartitionId,
        is_copied: impl Fn(Ack, u64) -> bool,
        context: &mut Context<'_>,
    ) {
        for (level, queue) in [Ack::Majority, Ack::All].into_iter().zip(&mut self.copying) {
            while let Some(write) = queue.front() {
                if is_copied(level, write.sequence) {
                    context.reply_bytes_to(id, write.origin, &write.reply);
                } else if write.until <= context.now.mono {
                    lose(id, write.origin, context);
                } else {
                    break;
                }
                queue.pop_front();
            }
        }
    }

    /// Keeps a query for WAIT, unless too many are here. Its sender repeats it.
    pub(super) fn add_wait(&mut self, wait: Wait, max: usize) {
        if self.waits.len() < max {
            self.waits.push(wait);
        }
    }

    /// Answers the queries that have counted enough peers, or have waited long enough.
    pub(super) fn reply_to_waits(
        &mut self,
        peers: &RowPeers,
        durable: Index,
        context: &mut Context<'_>,
    ) {
        self.waits.retain_mut(|wait| {
            let Wait { from, query, ticket, wanted, sequence, until, synced } = *wait;
            if synced > Some(durable) {
                wait.until = until.max(context.now.mono.plus(context.config.timing.retry_pause()));
                return true;
            }
            let reached = i64::from(peers.copies(sequence, synced.is_some(), context) as u32);
            let waits = reached < wanted && context.now.mono < until;
            if !waits {
                context.reply_to_query(from, &query.reply(Finding::Replicas { ticket, reached }));
            }
            waits
        });
    }

    /// The replica has another actor, so no peer will report the dots of waiting writes.
    pub(super) fn lose_reports(&mut self, id: PartitionId, context: &mut Context<'_>) {
        assert!(!self.has_open(), "a batch has one actor");
        self.syncing.iter_mut().for_each(|batch| batch.is_reported = false);
        self.waits.clear();
        while let Some((batch, _)) = self.spreading.pop_front() {
            self.end_batch(id, batch, context);
        }
        for write in self.copying.iter_mut().flat_map(core::mem::take) {
            lose(id, write.origin, context);
        }
    }

    /// The receivers of all replies that are held back.
    pub(super) fn origins(&self) -> impl Iterator<Item = Origin> {
        let syncing = self.batches().flat_map(|batch| &batch.writes).map(|write| write.0);
        syncing.chain(self.copying.iter().flatten().map(|write| write.origin))
    }

    /// When the first command has waited long enough.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let writes = self.copying.iter().filter_map(|queue| Some(queue.front()?.until));
        let writes = writes.chain(self.spreading.front().map(|(_, until)| *until));
        writes.chain(self.waits.iter().map(|wait| wait.until)).min()
    }
}

/// Gives up the reply to a write that was applied. Its client gets `UNKNOWN`.
fn lose(id: PartitionId, origin: Origin, context: &mut Context<'_>) {
    match origin {
        Origin::Peer { .. } => context.not_taken(id, origin, Fate::Overwritten, Term(0), None),
        Origin::None | Origin::Client(_) | Origin::Engine(..) => context.lose(id, origin),
    }
}

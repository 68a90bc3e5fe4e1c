//! Keeps the replies of transactions across partitions within the memory of clients.
//!
//! Their size shows only when a batch runs. So a batch of several transactions has a low bound, its
//! length follows that of the last one, and after large replies it waits until receivers have room.
//! A transaction that outgrows that bound by itself takes its turn among the large items.

use alloc::vec::Vec;

use crate::budget::allowance::Class;
use crate::budget::permits::{Purpose, Step};
use crate::command::{Batch, BatchLimits};
use crate::context::read_queue::lacks_headroom;
use crate::context::{Context, Origin};
use crate::ids::PartitionId;
use crate::replica::Replica;
use crate::replica::transactions::submissions::Submissions;
use crate::ring::Row;
use crate::time::{Instant, Span};

/// All transactions wait with a batch. So it waits only until the clients that do not read are
/// closed, and looks again this often.
const LONGEST_WAIT: Span = Span::millis(1_200);
const POLL_EVERY: Span = Span::millis(5);

/// What the last batch tells about the next one.
#[derive(Debug)]
pub(super) struct Pace {
    len: usize,
    has_large_replies: bool,
    waits_since: Option<Instant>,
    /// Whether the last scripts have used undeclared keys.
    scripts_roam: bool,
}

impl Default for Pace {
    fn default() -> Self {
        Self { len: usize::MAX, has_large_replies: false, waits_since: None, scripts_roam: false }
    }
}

impl Pace {
    /// The most transactions of the next batch.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Whether the next scripts are likely to need whole partitions. That saves them an attempt.
    pub(super) fn locks_whole(&self) -> bool {
        self.scripts_roam
    }

    /// A batch is decided.
    pub(super) fn note(&mut self, batch: &Batch, replies: &[Vec<u8>], context: &Context<'_>) {
        self.scripts_roam = batch.has_roaming_script().unwrap_or(self.scripts_roam);
        self.len = batch.next_len(self.len);
        self.has_large_replies =
            replies.iter().any(|it| it.len() > context.sessions.headroom.small());
    }

    /// Whether the next batch has to wait.
    pub(super) fn waits(&mut self, replica: &Replica, context: &Context<'_>) -> bool {
        let now = context.now.mono;
        let submissions = &replica.submissions;
        let since = self.waits_since.take().unwrap_or(now);
        let is_crowded = self.has_large_replies
            && submissions
                .origins()
                .take(self.len)
                .any(|origin| lacks_headroom(origin, 0, context));
        let waits = is_crowded && now.since(since) < LONGEST_WAIT;
        self.waits_since = waits.then_some(since);
        waits
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.waits_since.is_some()
    }

    /// When a batch that waits should look again.
    pub(super) fn wake(&self, now: Instant) -> Option<Instant> {
        self.is_waiting().then(|| now.plus(POLL_EVERY))
    }
}

/// The bounds of a batch that begins now.
pub(super) fn limits(context: &Context<'_>) -> BatchLimits {
    let serial = context.config.limits.result_bytes;
    let allowance = context.accounts.budget().allowance(context.config.engines);
    let headroom = context.sessions.headroom.portion().min(allowance);
    BatchLimits { usual: serial.min(headroom), serial }
}

/// When a large batch should look again, unless it has its turn at each node that will hold it.
/// It must have no locks meanwhile, because the command that has the turn may wait for them.
pub(super) fn await_permit(
    batch: &Batch,
    submissions: &mut Submissions,
    context: &mut Context<'_>,
) -> Option<Instant> {
    let now = context.now.mono;
    let large = context.large_item();
    if batch.max() <= large {
        return None;
    }
    let steps = || {
        let partitions = batch.sites().keys().copied().chain([PartitionId::RING]);
        let rows = partitions.filter(|id| context.ring.has(*id)).map(|id| context.ring.row(id));
        let receiver = match submissions.origins().next() {
            Some(Origin::Peer { node, .. }) => node,
            _ => context.config.node,
        };
        let nodes = rows.flat_map(Row::nodes).chain([receiver]);
        nodes.map(|node| Step { class: Class::Batch, node }).collect()
    };
    let is_granted = context.peers.headrooms.permits.want(Purpose::Batch, batch.max(), steps, now);
    submissions.has_large_batch = true;
    // A large command in the queue has the turn, and cannot end before this batch.
    let is_lent = submissions.has_larger(large);
    (!is_granted && !is_lent).then(|| now.plus(POLL_EVERY))
}

//! Replicas take turns with their snapshots. Their logs grow alike, so all would begin at the same
//! moment, and each write would wait for a busy disk.
//!
//! An engine announces in its heartbeats that a snapshot is due, and listens for a moment. It
//! begins once no other replica writes one, and none with a lower node number waits for its turn.
//!
//! **Invariant: an urgent snapshot never waits.** So the log stays within its headroom.

use crate::config::Size;
use crate::context::Context;
use crate::ids::{NodeId, PartitionId};
use crate::peers::SnapshotStage;
use crate::time::{Instant, Span};

/// The heartbeats for which an engine listens: one to the others, one back, and their way.
const LISTENS_FOR: u64 = 3;
/// A snapshot is no longer due if nothing has asked for it for this long.
const DUE_FOR: Span = Span::millis(2_000);

/// An engine with fewer bytes of keys writes its snapshots in a moment.
const MIN_KEYS: Size = Size::new(4 << 20, 4 << 10);

/// The wait of one engine for its turn.
#[derive(Debug, Default)]
pub(super) struct Stagger {
    is_on: bool,
    due: Option<Due>,
}

/// When a snapshot was first asked for, and when last.
#[derive(Clone, Copy, Debug)]
struct Due {
    since: Instant,
    asked_at: Instant,
}

impl Stagger {
    /// Turns need other nodes, and enough bytes of `keys`.
    pub(super) fn review(&mut self, keys: u64, context: &Context<'_>) {
        self.is_on = !context.peers.peers().is_empty()
            && keys >= MIN_KEYS.within(&context.config.limits) as u64;
    }

    /// The length of log at which a snapshot is due. The end of the `headroom` is kept for the
    /// wait.
    pub(super) fn due_at(&self, usual: u64, headroom: u64) -> u64 {
        usual.min(if self.is_on { headroom / 4 * 3 } else { headroom })
    }

    /// Asks for a turn, and returns whether a snapshot of the partition may begin now.
    pub(super) fn ask(&mut self, id: PartitionId, context: &Context<'_>) -> bool {
        let me = context.config.node;
        let now = context.now.mono;
        if context.wal.has_snapshot_under_way() || !self.is_on {
            return true;
        }
        let since = self.due.map_or(now, |due| due.since);
        self.due = Some(Due { since, asked_at: now });
        let goes_first = |node: NodeId| match context.peers.disks(me, now).of(node) {
            Some(disk) if disk.snapshot == SnapshotStage::Due => node < me,
            Some(disk) => disk.snapshot == SnapshotStage::Writing,
            None => false,
        };
        // A disk that hangs would never end its turn.
        let mut others = context.ring.row(id).nodes().filter(|node| context.peers.fit(*node));
        let listens_for = Span(LISTENS_FOR * context.config.timing.heartbeat_every.0);
        others.clone().next().is_none()
            || now.since(since) >= listens_for && !others.any(goes_first)
    }

    /// At the end of a turn: decides what the next heartbeats say.
    pub(super) fn report(&mut self, context: &mut Context<'_>) {
        // A copy that comes in may take hours, and no commit waits for its receiver.
        let is_writing = context.wal.has_snapshot_under_way() && !context.wal.receives_snapshot();
        self.due.take_if(|due| is_writing || context.now.mono.since(due.asked_at) >= DUE_FOR);
        context.peers.disk.snapshot = match self.due {
            _ if is_writing => SnapshotStage::Writing,
            Some(_) => SnapshotStage::Due,
            None => SnapshotStage::Idle,
        };
    }
}

/// A snapshot that is due at `usual` becomes urgent beyond this.
pub(super) fn urgent_at(usual: u64) -> u64 {
    usual.saturating_add(usual / 2)
}

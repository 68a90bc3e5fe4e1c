//! Sends a follower the entries that only the segments still have.
//!
//! Consensus decides what comes next, and repeats what is lost. This follows its `nextIndex`.

use alloc::collections::VecDeque;

use super::flow::Flow;
use crate::context::Context;
use crate::ids::{Index, PartitionId};
use crate::raft::{Progress, Raft, State};
use crate::wal::{Block, Cursor, Follower, Spot, Unreadable};

/// The reader of the log for one follower.
#[derive(Debug, Default)]
pub(super) struct LogFeed {
    has_begun: bool,
    cursor: Cursor,
    /// The blocks that the follower has not acknowledged, oldest first.
    in_flight: VecDeque<Sent>,
}

/// The entries of one block.
#[derive(Clone, Copy, Debug)]
struct Sent {
    /// Where to read them again.
    from: Cursor,
    last: Index,
    bytes: u64,
}

impl LogFeed {
    /// Returns false if it has begun before.
    pub(super) fn begin(&mut self) -> bool {
        !core::mem::replace(&mut self.has_begun, true)
    }

    pub(super) fn has_begun(&self) -> bool {
        self.has_begun
    }

    /// Takes note of the follower's replies. Returns what to read next, if it has room for more.
    pub(super) fn advance(
        &mut self,
        id: PartitionId,
        follower: &Progress,
        flow: &mut Flow,
        context: &Context<'_>,
    ) -> Option<Spot> {
        while let Some(taken) = self.in_flight.pop_front_if(|it| it.last <= follower.matched) {
            flow.note_taken(taken.bytes, context.now.mono);
        }
        // If `nextIndex` has gone back, these blocks have to be read again.
        while let Some(lost) = self.in_flight.pop_back_if(|it| it.last >= follower.next) {
            self.cursor = lost.from;
        }
        self.cursor = self.cursor.moved_to(follower.next);
        let in_flight = self.in_flight.iter().map(|sent| sent.bytes).sum();
        let is_due =
            follower.state == State::Files && flow.admits(follower.node, in_flight, context);
        is_due.then(|| context.wal.spot_of(id, self.cursor)).flatten()
    }

    /// Sends the entries of a block, if the follower still waits for them.
    pub(super) fn on_read(
        &mut self,
        Follower { partition, node }: Follower,
        block: &Block<'_>,
        flow: &mut Flow,
        raft: &mut Raft,
        context: &mut Context<'_>,
    ) -> Result<(), Unreadable> {
        let from = self.cursor;
        let waits =
            raft.follower(node).is_some_and(|it| (it.state, it.next) == (State::Files, from.next));
        if !waits || !context.wal.spot_of(partition, from).is_some_and(|spot| block.has(spot)) {
            return Ok(());
        }
        // Later entries are in memory, and consensus sends them itself.
        let last = raft.log.before();
        let entries = context.wal.take_entries(block, partition, &mut self.cursor, last)?;
        if !entries.is_empty() {
            let bytes: usize = entries.iter().map(|(_, entry)| entry.len()).sum();
            let last = self.cursor.next.previous();
            self.in_flight.push_back(Sent { from, last, bytes: bytes as u64 });
            raft.send_stored(node, &entries, &mut context.raft());
            flow.spend(node, bytes, raft, context);
        }
        Ok(())
    }
}

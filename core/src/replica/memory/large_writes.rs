//! The memory of a write in parts, which stay in the log until the last one is committed.
//!
//! Its permit ends with its reply, which needs only a majority. A follower that is behind would
//! then get such a write in each of its partitions at once. So it takes them in turn, and treats
//! the appends of the others as lost. Their leaders repeat them.
//!
//! **Invariant: a follower that lacks no committed entry takes every append.**

use crate::budget::allowance::Class;
use crate::budget::permits::{Purpose, Step};
use crate::command::WriteSet;
use crate::context::Context;
use crate::ids::Index;
use crate::message::AppendEntries;
use crate::replica::Replica;

impl Replica {
    /// Whether a batch in parts is under way. Applying it takes more memory, and then frees some.
    pub(crate) fn has_large_batch(&self) -> bool {
        self.base.is_proposing() || self.open_batch().is_some()
    }

    /// The entry before the batch in parts that is not applied yet, if there is one.
    pub(crate) fn open_batch(&self) -> Option<Index> {
        self.applying.open_batch()
    }

    /// The bytes of that batch in the log.
    pub(crate) fn logged_parts(&self) -> usize {
        self.open_batch().map_or(0, |before| self.base.raft.log.bytes_after(before) as usize)
    }

    /// The bytes of the large write under way. Without a leader it may never end, and counts as 0.
    pub(crate) fn large_write_bytes(&self, context: &Context<'_>) -> usize {
        let timeout = context.config.timing.request_timeout;
        let advances = self.has_large_batch() && self.base.raft.commits(context.now.mono, timeout);
        if advances { self.base.batch.bytes().max(self.logged_parts()) } else { 0 }
    }

    /// The bytes that partition 0 holds for transactions across partitions. These go on after their
    /// clients have left, and after their replies.
    pub(crate) fn transaction_bytes(&self, context: &Context<'_>) -> usize {
        let may_be_large = self.base.store.live_memory() > context.large_item();
        self.submissions.bytes()
            + if may_be_large { WriteSet::kept_bytes(&self.base.store) } else { 0 }
    }

    /// Whether the entries of an append may join the log, as far as memory goes.
    #[inline]
    pub(in crate::replica) fn has_turn_for(
        &self,
        append: &AppendEntries<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        let Some(before) = self.open_batch() else { return true };
        let trails = append.commit > self.base.raft.log.last();
        // A probe needs no turn, but asks for one: the entries follow its reply.
        !trails || self.catches_up_in_turn(before, append, context) || append.entries.is_empty()
    }

    #[cold]
    fn catches_up_in_turn(
        &self,
        before: Index,
        append: &AppendEntries<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        let bytes = self.logged_parts();
        // A batch shows only with its first part, so the second one cannot have a permit yet.
        let large = context.large_item().max(append.entries.len());
        // It asks early, so that the permit is usually there before an append has to go.
        if bytes <= large / 2 {
            return true;
        }
        let config = context.config;
        // No part tells the size of the whole.
        let max = context.accounts.budget().allowance(config.engines);
        let steps = || [Step { class: Class::CatchUp, node: config.node }].into();
        let purpose = Purpose::CatchUp(self.base.id, before);
        context.peers.headrooms.permits.want(purpose, max, steps, context.now.mono)
            || bytes <= large
    }
}

//! Merges the batches and chunks of other replicas, and logs them.

use alloc::borrow::Cow;

use super::EventualReplica;
use crate::bytes::Malformed;
use crate::context::Context;
use crate::crdt::{actor_of_batch, batch_stores};
use crate::eventual::lag::receiving;
use crate::eventual::log::BatchBytes;
use crate::ids::NodeId;
use crate::message::Eventual;

impl EventualReplica {
    pub(in crate::eventual) fn on_chunk(
        &mut self,
        comparison: (NodeId, u64),
        chunk: &[u8],
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        if self.loan.is_out() {
            // The comparison asks again.
            return Ok(());
        }
        self.close_batch(context);
        let (from, number) = comparison;
        let receiving = receiving(&self.peers, &self.rounds, context);
        let entry =
            self.rounds.on_chunk(from, number, chunk, &mut self.crdt, receiving, context)?;
        self.log_merge(&BatchBytes::new(entry.into(), context), context);
        Ok(())
    }

    pub(super) fn take_batch(
        &mut self,
        from: NodeId,
        bytes: Cow<'_, [u8]>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let bytes = BatchBytes::new(bytes, context);
        let batch = bytes.as_ref();
        if context.peers.headrooms.is_overfull() && batch_stores(batch)? {
            // R19: anti-entropy brings its removals, and its data once there is memory.
            return Ok(());
        }
        // The log has the changes in the order in which the records got them.
        self.close_batch(context);
        let compared = self.rounds.compared().map(|offer| &offer.seen);
        if self.crdt.receive_batch(
            batch,
            compared,
            receiving(&self.peers, &self.rounds, context),
        )? {
            self.log_merge(&bytes, context);
            context.peers.headrooms.note_stored(batch.len());
        }
        self.backlog.report(from, actor_of_batch(batch)?);
        Ok(())
    }

    /// Goes on with a batch or chunk that waits for the removal of its orphans.
    pub(super) fn resume_merge(&mut self, context: &mut Context<'_>) {
        if let Some(entry) = self.crdt.resume_merge() {
            context.peers.headrooms.note_stored(entry.len());
            self.log_merge(&BatchBytes::new(entry.into(), context), context);
        }
    }

    /// Tells the senders of batches how far this replica has their writes, once all are merged.
    pub(super) fn report_batches(&mut self) {
        if self.crdt.is_merging() {
            return;
        }
        for (to, actor) in self.backlog.reports() {
            let through = self.crdt.seen().without_gap(actor);
            self.log.promise(to, Eventual::BatchReply { actor, through });
        }
    }

    /// Logs the entry of a batch or chunk, if any, between the writes that it has caused.
    fn log_merge(&mut self, entry: &BatchBytes<'_>, context: &mut Context<'_>) {
        self.close_batch(context);
        if !entry.as_ref().is_empty() {
            self.log.append_batch(entry, context);
        }
        self.crdt.restore_floors(context.now.wall);
    }
}

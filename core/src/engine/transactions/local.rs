//! Drafts at the coordinator's own replicas. Locked keys are frozen, so any replica that has
//! applied the locks gives the results of its leader. A script then needs no message for a call.
//!
//! **Invariant: these drafts decide nothing.** Whatever fails here or takes long goes to the
//! leader.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::command::{Batch, Draft, DraftLimits, Ran, Site, items_for};
use crate::context::Context;
use crate::engine::partitions::Partitions;
use crate::ids::{BatchId, PartitionId};
use crate::room::Drafted;
use crate::rope::{Bytes, Rope};
use crate::store::Store;

/// The drafts of one attempt.
#[derive(Debug, Default)]
pub(super) struct LocalDrafts {
    /// Each with the bytes of the writes that it has run. `None` once it has given up.
    drafts: BTreeMap<PartitionId, Option<(Draft, usize)>>,
    bytes: Drafted,
}

impl LocalDrafts {
    /// Answers the present round for all sites that can be answered here.
    pub(super) fn serve(
        &mut self,
        (id, batch): (BatchId, &mut Batch),
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let locked = batch.sites().iter().filter(|(_, site)| site.is_awaited() && site.round > 0);
        for partition in locked.map(|(partition, _)| *partition).collect::<Vec<_>>() {
            let Some(replica) = partitions.replica_mut(partition).filter(|it| it.may_draft(id))
            else {
                continue;
            };
            let own = self.drafts.entry(partition).or_insert_with(|| {
                let limits =
                    DraftLimits { most: batch.most(), shared: 0, ..replica.draft_limits(context) };
                Some((Draft::new(&replica.store, limits, context.config.bug), 0))
            });
            let (site, steps) = (&batch.sites()[&partition], context.config.limits.write_steps);
            let results =
                own.as_mut().and_then(|it| run(it, site, (&replica.store, steps), &mut self.bytes));
            if results.is_some() && replica.tracks_accesses() {
                replica.note_calls(&site.calls.to_vec(), context);
            }
            if results.is_none_or(|results| batch.take((partition, None), &results).is_err()) {
                *own = None;
            }
        }
    }
}

/// Runs the writes that a draft has missed, and then the round.
fn run(
    (draft, written): &mut (Draft, usize),
    site: &Site,
    (store, steps): (&Store, usize),
    bytes: &mut Drafted,
) -> Option<Bytes> {
    let visited = &Cell::new(0);
    let mut run = |calls: &Rope| {
        if items_for(calls.len()) > steps {
            return None;
        }
        draft.begin(calls.to_vec());
        let Ran::Done(results) = draft.run(store, bytes, (steps, visited)) else { return None };
        Some(results.into())
    };
    let missed = &site.earlier_writes(core::mem::replace(written, site.writes.len()));
    if !missed.is_empty() {
        run(missed)?;
    }
    run(&site.calls)
}

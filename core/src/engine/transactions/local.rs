//! Drafts at the coordinator. Locked keys are frozen, so any replica that has applied the locks
//! gives the results of its leader, and so does an excerpt. A script then needs no message for a
//! call, and neither do the commands behind WATCH.
//!
//! **Invariant: these drafts decide nothing.** Whatever fails here or takes long goes to the
//! leader.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::command::{Batch, Draft, DraftLimits, Excerpt, Ran, Site, items_for};
use crate::context::Context;
use crate::engine::partitions::Partitions;
use crate::headroom::Drafted;
use crate::ids::{BatchId, PartitionId};
use crate::replica::Replica;
use crate::rope::{Bytes, Rope};
use crate::store::Store;

/// The drafts of one attempt.
#[derive(Debug, Default)]
pub(super) struct LocalDrafts {
    /// Each with the bytes of the writes that it has run. `None` once it has given up.
    drafts: BTreeMap<PartitionId, Option<(Draft, usize)>>,
    /// `None` if the participant has sent none.
    excerpts: BTreeMap<PartitionId, Option<Excerpt>>,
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
            let load = || batch.take_excerpt(partition, context.config);
            let excerpt = self.excerpts.entry(partition).or_insert_with(load).as_ref();
            let replica = partitions
                .replica_mut(partition)
                .filter(|it| it.may_draft(id) && !it.builds_index());
            let source = match (excerpt, &replica) {
                (Some(excerpt), _) => Source::Excerpt(excerpt),
                (None, Some(replica)) => Source::Replica(replica),
                (None, None) => continue,
            };
            let site = &batch.sites()[&partition];
            let steps = context.config.limits.write_steps;
            if !source.can_run(&site.calls, steps) {
                continue;
            }
            let own = self.drafts.entry(partition).or_insert_with(|| {
                let limits =
                    DraftLimits { max: batch.max(), own: source.quota(context), shared: 0 };
                Some((Draft::new(source.store(), limits), 0))
            });
            let results =
                own.as_mut().and_then(|it| run(it, site, (source, steps), &mut self.bytes));
            if results.is_some() {
                context.sessions.tally.across.excerpt_rounds += u64::from(excerpt.is_some());
                if let Some(replica) = replica.filter(|it| it.eviction.tracks_accesses()) {
                    replica.eviction.note_calls(&replica.base, &site.calls.to_vec(), context);
                }
            }
            if results.is_none_or(|results| batch.take((partition, None), &results).is_err()) {
                *own = None;
            }
        }
    }
}

/// Where a draft finds the frozen keys.
#[derive(Clone, Copy)]
enum Source<'a> {
    Replica(&'a Replica),
    Excerpt(&'a Excerpt),
}

impl<'a> Source<'a> {
    fn store(self) -> &'a Store {
        match self {
            Self::Replica(replica) => &replica.base.store,
            Self::Excerpt(excerpt) => &excerpt.store,
        }
    }

    fn quota(self, context: &Context<'_>) -> usize {
        match self {
            Self::Replica(replica) => replica.draft_limits(context).own,
            Self::Excerpt(excerpt) => excerpt.quota,
        }
    }

    /// Whether some calls are short enough for a turn, and find their keys here.
    fn can_run(self, calls: &Rope, steps: usize) -> bool {
        match self {
            _ if items_for(calls.len()) > steps => false,
            Self::Replica(_) => true,
            Self::Excerpt(excerpt) => excerpt.covers(&calls.to_vec()),
        }
    }
}

/// Runs the writes that a draft has missed, and then the round.
fn run(
    (draft, written): &mut (Draft, usize),
    site: &Site,
    (source, steps): (Source<'_>, usize),
    bytes: &mut Drafted,
) -> Option<Bytes> {
    let store = source.store();
    let visited = &Cell::new(0);
    let mut run = |calls: &Rope| {
        draft.begin(calls.to_vec());
        let Ran::Done(results) = draft.run(store, bytes, (steps, visited)) else { return None };
        Some(results.into())
    };
    let missed = &site.earlier_writes(core::mem::replace(written, site.writes.len()));
    if !source.can_run(missed, steps) {
        return None;
    } else if !missed.is_empty() {
        run(missed)?;
    }
    run(&site.calls)
}

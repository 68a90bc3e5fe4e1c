//! Changes the number of partitions while clients work. [`crate::ring::Reshard`] has the phases.
//!
//! * `copier`: the leader of each old partition sends its keys to the new ones.
//! * `stream`: its imports for one new partition.
//! * `exporter`: the records of these keys.
//! * `shift`: the difference between the clocks of an old and a new log.
//! * `pause`: each engine holds commands back for a moment, and moves its clients over.
//! * `reroute`: an engine that has missed the pause sends its commands to the new partitions.
//! * `ring::coordinator`: the leader of partition 0 begins the next phase once all of these are
//!   ready.
//!
//! Safety rests on the seals in the logs alone. The pause only spares clients an error.

mod copier;
mod exporter;
mod pause;
mod reroute;
mod shift;
mod stream;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::hint::cold_path;

use crate::context::Context;
use crate::engine::clients::Clients;
use crate::engine::partitions::Partitions;
use crate::ids::PartitionId;
use crate::message::Ticket;
use crate::ring::{Change, Participant};
use crate::time::Instant;

use copier::Copier;
use pause::Pause;
use stream::Allowance;

/// The part of one engine.
#[derive(Debug, Default)]
pub(super) struct Resharding {
    /// By old partition that is led here.
    copiers: BTreeMap<PartitionId, Copier>,
    pause: Option<Pause>,
    pub(super) rerouting: reroute::Rerouting,
    /// Numbers the attempts of all copiers.
    attempts: u64,
    /// Whether the last turn may have left imports unsent for lack of time.
    is_cut_short: bool,
    /// When a copier has more to do.
    pub(super) due: Option<Instant>,
}

impl Resharding {
    /// Takes the reply of a new partition that has counted subscribers.
    pub(super) fn take_count(&mut self, ticket: Ticket, reply: &[u8]) {
        if let Some(pause) = &mut self.pause {
            pause.take_reply(ticket, reply);
        }
    }

    /// Takes the reply to an import from an old partition.
    pub(super) fn take_import(
        &mut self,
        source: PartitionId,
        ticket: Ticket,
        reply: &[u8],
        now: Instant,
    ) {
        if let Some(copier) = self.copiers.get_mut(&source) {
            copier.take_reply(ticket, reply, now);
        }
    }

    /// Makes all participants here report again, since reports may be lost.
    pub(super) fn repeat_reports(&mut self) {
        self.copiers.values_mut().for_each(|copier| copier.reported = None);
        self.pause.iter_mut().for_each(|pause| pause.reported = false);
    }

    /// Gives each old partition that is led here a copier, and drops the other copiers.
    fn update_copiers(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let ended = self.copiers.extract_if(.., |id, copier| {
            partitions.replica(*id).is_none_or(|replica| !copier.goes_on(&replica.base, context))
        });
        for (id, copier) in ended.collect::<Vec<_>>() {
            if let Some(replica) = partitions.replica_mut(id) {
                replica.base.store.track_keys(false);
            }
            context.drop_apart(copier);
        }
        partitions.each(context, |partition, context| {
            let old = context.partitioning.has(partition.id);
            if let Some(replica) = partition.replica.as_mut().filter(|it| old && it.base.accepts())
                && !self.copiers.contains_key(&partition.id)
            {
                self.attempts += 1;
                let copier = Copier::begin(self.attempts, &mut replica.base, context);
                self.copiers.extend(copier.map(|copier| (partition.id, copier)));
            }
            false
        });
    }
}

impl Clients {
    /// Goes on with the commands whose partitions are gone.
    #[inline]
    pub(super) fn reroute(&self, partitions: &mut Partitions, context: &mut Context<'_>) {
        if partitions.stranded.due().is_some_and(|due| due <= context.now.mono) {
            reroute::go_on(&self.router, partitions, context);
        }
    }

    /// Copies some keys. Partitions finish after this, and send them.
    #[inline]
    pub(super) fn copy_keys(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        if context.ring.reshard().is_some() || !self.resharding.copiers.is_empty() {
            self.run_copiers(partitions, context);
        }
    }

    #[cold]
    fn run_copiers(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let Self { resharding, router, .. } = self;
        resharding.update_copiers(partitions, context);
        // The turn has one budget for all, so no copier may always come first.
        let first = context.rng.up_to(resharding.copiers.len() as u64) as usize;
        let mut allowance = Allowance::new(context);
        resharding.copiers.values().for_each(|copier| copier.count(&mut allowance));
        let mut copiers: Vec<_> = resharding.copiers.iter_mut().collect();
        copiers.rotate_left(first);
        for (id, copier) in copiers {
            let replica = partitions.replica_mut(*id).expect("its replica leads");
            let clock = replica.base.clock(context);
            copier.compare_clocks(clock, context.config.timing.drift_ppm);
            copier.fill(replica, context);
            copier.send(&mut allowance, clock, router, partitions, context);
        }
        resharding.is_cut_short = allowance.is_turn_over();
    }

    /// At the end of a turn: reports the participants that are ready for the next phase.
    #[inline]
    pub(super) fn report_ready(
        &mut self,
        reports: &mut Vec<Change>,
        partitions: &Partitions,
        context: &Context<'_>,
    ) {
        self.resharding.due = None;
        let Some(reshard) = context.ring.reshard() else { return };
        cold_path();
        if self.has_newly_paused(context) {
            let engine = Participant::Engine(context.config.node, context.config.engine);
            reports.push(Change::Ready(reshard.since, engine));
        }
        let Resharding { copiers, due, is_cut_short, .. } = &mut self.resharding;
        *due = is_cut_short.then_some(context.now.mono);
        for (id, copier) in copiers {
            if copier.is_ready(reshard)
                && copier.reported.replace(reshard.since) != Some(reshard.since)
            {
                reports.push(Change::Ready(reshard.since, Participant::Source(*id)));
            }
            let next = partitions.replica(*id).and_then(|replica| copier.due(replica, context));
            *due = due.iter().copied().chain(next).min();
        }
    }
}

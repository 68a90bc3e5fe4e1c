//! A replica's part in a change of the number of partitions: the seal, and the end.

use core::hint::cold_path;

use crate::bytes::Reader;
use crate::command::{self, Import};
use crate::context::Context;
use crate::entry;
use crate::event::StepDown;
use crate::ids::{Epoch, Index};
use crate::replica::base::Base;
use crate::replica::read::touched::Touched;
use crate::replica::write::step_down;
use crate::replica::{Outbox, Replica};
use crate::resp::Args;
use crate::ring::{Phase, Ring};
use crate::time::Stamp;

impl Base {
    /// Looks for a seal among the entries that this leader has yet to apply.
    pub(in crate::replica) fn find_last_seal(&mut self) {
        let log = &self.raft.log;
        let has_seal = |index: &Index| {
            let bytes = log.entry(*index).filter(|(_, bytes)| entry::needs_sync(bytes));
            let entry = bytes.and_then(|(_, bytes)| entry::decode(bytes).ok());
            // It has an entry of its own.
            entry.filter(|entry| entry.kind == entry::Kind::Batch).is_some_and(|entry| {
                let first = entry::take_operation(&mut Reader::new(entry.body));
                first.ok().flatten().is_some_and(|first| command::is_seal(first.bytes))
            })
        };
        let last = (self.applied.0 + 1..=log.last().0).map(Index).rfind(has_seal);
        self.last_seal = last.unwrap_or_default();
    }

    /// The epoch of the seal that the ring asks of this partition, if any.
    pub(in crate::replica) fn due_seal(&self, ring: &Ring) -> Option<Epoch> {
        let reshard = ring.reshard().filter(|it| it.phase == Phase::Sealing)?;
        ring.partitioning().has(self.id).then_some(reshard.since)
    }

    /// Prepares for the last import of a source. The source may be deleted after it, so all imports
    /// must be synced. And no key that has ended there may return here.
    #[cold]
    pub(in crate::replica) fn expect_import(&mut self, args: &Args<'_>, context: &Context<'_>) {
        if let Some(stamp) = Import::decode(args.at(2)).ok().and_then(|import| import.sealed_at) {
            self.batch.synced = true;
            self.log_clock.catch_up(stamp, context.now.mono);
        }
    }
}

impl Replica {
    /// Proposes a seal or its end, if the ring asks for that. Held commands go first: this
    /// leader has taken them already, and behind the seal they would fail.
    pub(in crate::replica) fn follow_reshard(&mut self, context: &mut Context<'_>) {
        let ring = context.ring;
        let (epoch, sealed) = match self.base.due_seal(ring) {
            Some(since) => (since, true),
            None if self.base.store.is_sealed() => (ring.epoch(), false),
            None => return,
        };
        cold_path();
        let proposal = (self.base.raft.term(), epoch);
        let is_known = self.seal_proposed == proposal || epoch <= self.base.store.seal().0;
        if is_known || !self.base.accepts() || self.base.batch.is_cut() {
            return;
        }
        if sealed && self.has_held_commands() {
            return;
        }
        // A transaction across partitions that has locked keys here ends first.
        if self.participant.locks().is_some() {
            return;
        }
        self.propose_barrier(|entry| command::encode_seal(epoch, sealed, entry), context);
        self.seal_proposed = proposal;
        self.base.find_last_seal();
    }

    /// The log clock, once the seal of this epoch is applied and all events are published.
    pub(crate) fn sealed_at(&self, since: Epoch, context: &Context<'_>) -> Option<Stamp> {
        let sealed = self.base.store.seal() == (since, true);
        (sealed && !self.channels.has_events()).then(|| self.base.log_time(context))
    }

    /// A resharding has replaced the partition. If this replica has missed the end of it, old
    /// copies of disks may have run it, and have left no log to compare with. So the committed
    /// entries here must outlast the deletion.
    pub(crate) fn prepare_drop(&mut self, context: &mut Context<'_>) {
        let has_taken_part = context.ring.reshard().is_some() && self.base.raft.has_agreed();
        if !has_taken_part && !self.base.store.is_sealed() {
            self.base.raft.set_commits_aside(&mut context.raft());
        }
    }

    /// The ring has dropped the partition: gives up all commands. Reads go to the outbox.
    pub(crate) fn abandon(&mut self, outbox: &mut Outbox, context: &mut Context<'_>) {
        if self.base.raft.leads() {
            self.base.raft.resign(StepDown::Transferred, &mut context.raft());
        }
        self.propose_batch(context);
        let mut reads = self.reads.take_waiting();
        reads.append(&mut self.channels.take_waiting());
        self.give_back(reads, outbox, context);
        step_down::all(self, outbox, context);
    }
}

/// Whether this leader has applied every entry that may hold a seal. Such a seal would refuse a
/// write of level `local` after its OK.
pub(in crate::replica) fn is_surely_unsealed(base: &Base, touched: &Touched) -> bool {
    let inherited = base.raft.leading().map_or(base.applied, |leading| leading.inherited);
    touched.last_write_of_all().max(inherited) <= base.applied
}

//! The draft of a locked leader: it runs each round once, and only after all earlier ones.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::command::{Draft, Ran};
use crate::context::{Context, Done};
use crate::headroom::Drafted;
use crate::ids::PartitionId;
use crate::message::Report;
use crate::outputs::Work;
use crate::replica::apply::long_commands::LongCommands;
use crate::rope::{Bytes, Payload, Rope};
use crate::store::Store;
use crate::time::Instant;

/// A draft and its last round.
#[derive(Debug)]
pub(super) struct Drafting {
    draft: Place,
    /// The number of rounds that have begun, and how far the last one has come.
    rounds: u32,
    last: Ran,
    /// Its results, which are moved out of `last`, and how often they were sent.
    results: Rope,
    times_sent: u32,
    /// Until then, they may still be on their way.
    travel_until: Instant,
}

/// Where a draft is.
#[derive(Debug)]
enum Place {
    Here(Box<Draft>),
    /// On another thread, under this number.
    Apart(u64),
}

impl Drafting {
    pub(in crate::replica) fn new(draft: Draft) -> Self {
        let draft = Place::Here(draft.into());
        let last = Ran::Done(Vec::new());
        Self {
            draft,
            rounds: 0,
            last,
            results: Rope::default(),
            times_sent: 0,
            travel_until: Instant(0),
        }
    }

    /// Whether it has got all rounds before the one with this number.
    pub(super) fn may_run(&self, number: u32) -> bool {
        let has_begun = number < self.rounds;
        let is_next = number == self.rounds && !self.is_running();
        has_begun || is_next
    }

    pub(in crate::replica) fn is_running(&self) -> bool {
        matches!(self.last, Ran::Long)
    }

    /// Bytes of the results that it keeps for the coordinator.
    pub(in crate::replica) fn result_bytes(&self) -> usize {
        self.results.len()
    }

    /// Begins a round, unless it is an old one.
    pub(in crate::replica) fn begin(&mut self, number: u32, calls: &Bytes) {
        if let (Place::Here(draft), Ran::Done(_)) = (&mut self.draft, &self.last)
            && number == self.rounds
        {
            draft.begin(calls.clone());
            self.results = Rope::default();
            self.times_sent = 0;
            self.rounds = number + 1;
            self.last = Ran::Long;
            self.travel_until = Instant(0);
        }
    }

    /// Goes on with its round. What takes longer than a turn may goes to another thread.
    pub(in crate::replica) fn run(
        &mut self,
        partition: PartitionId,
        store: &Store,
        long: &mut LongCommands,
        context: &mut Context<'_>,
    ) {
        let (Place::Here(draft), Ran::Long) = (&mut self.draft, &self.last) else { return };
        let steps = (context.config.limits.write_steps, &0.into());
        self.last = draft.run(store, &mut context.peers.headrooms.drafted, steps);
        if let Ran::Done(results) = &mut self.last {
            self.results = Bytes::from(core::mem::take(results)).into();
        }
        let others = &mut context.peers.headrooms.long_drafts;
        let headroom = context.sessions.headroom.share();
        if matches!(self.last, Ran::Long) && others.admit(partition, draft.max(), headroom / 2) {
            self.move_apart(partition, store, long, context);
        }
    }

    /// Lets another thread go on with the draft. [`Self::take_back`] gets it from there.
    fn move_apart(
        &mut self,
        partition: PartitionId,
        store: &Store,
        long: &mut LongCommands,
        context: &mut Context<'_>,
    ) {
        let Place::Here(draft) = &mut self.draft else { return };
        draft.prepare(store);
        let number = long.begin(context);
        // Beside another borrower, the draft comes back without progress, and tries again.
        if !long.holds_store() && draft.borrow_table(store) {
            long.begin_loan(number);
        }
        if let Place::Here(mut draft) = core::mem::replace(&mut self.draft, Place::Apart(number)) {
            context.out.work.push(Work::new(move || {
                draft.run_apart();
                Done::Draft { partition, number, draft }
            }));
        }
    }

    /// Takes the draft back from another thread, unless it is of other locks.
    pub(in crate::replica) fn take_back(
        &mut self,
        number: u64,
        mut draft: Box<Draft>,
        all: &mut Drafted,
    ) {
        if matches!(self.draft, Place::Apart(own) if own == number) {
            draft.account_for(all);
            self.draft = Place::Here(draft);
        }
    }

    /// What the coordinator is to hear of a round.
    pub(in crate::replica) fn report(
        &mut self,
        number: u32,
        store: &Store,
        context: &Context<'_>,
    ) -> Report<'_> {
        let locks = store.locks().expect("they are applied");
        let now = context.now.mono;
        let batch = locks.batch;
        match &self.last {
            Ran::Failed(error) => Report::Failed { batch, error },
            // A repeated order gets the results again, unless they may still be on their way.
            Ran::Done(_) if number + 1 == self.rounds && self.travel_until <= now => {
                let results = Payload::Shared(&self.results);
                self.times_sent += 1;
                self.travel_until = now.plus(context.config.way_of(results.len() as u64));
                Report::Results {
                    batch,
                    number,
                    locked_at: locks.at.shifted(-store.leader_skew()),
                    results,
                }
            }
            // The coordinator cannot know that results are long. It waits for their first journey.
            Ran::Done(_) => Report::Working { batch, runs: self.times_sent == 1 },
            Ran::Long => Report::Working { batch, runs: true },
        }
    }
}

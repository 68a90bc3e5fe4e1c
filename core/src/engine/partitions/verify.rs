//! Verifies keys in the background, even if no client uses them: some at each heartbeat, one
//! partition after the other. Two rounds begin at least
//! [`Timing::scrub_every`](crate::config::Timing::scrub_every) apart. So a small store costs almost
//! nothing, and a large one at most a thousandth of a core.

use crate::context::Context;
use crate::engine::partitions::{Partition, Partitions};
use crate::replica::{Replica, VERIFIED_A_TURN};
use crate::time::Instant;

/// The cost of a partition besides its keys, in bytes of the budget.
const PARTITION_COST: usize = 1024;

/// The progress of the current round.
#[derive(Debug, Default)]
pub(in crate::engine) struct Verifying {
    /// Place of the partition that is being verified; `None` between two rounds.
    place: Option<usize>,
    next_round: Instant,
}

impl Verifying {
    /// Verifies the next keys.
    pub(in crate::engine) fn go_on(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let now = context.now.mono;
        let pause = context.config.timing.scrub_every;
        if self.place.is_none() && now >= self.next_round {
            *self = Self { place: Some(0), next_round: now.plus(pause) };
        }
        let mut budget = VERIFIED_A_TURN.within(&context.config.limits);
        while let Some(place) = self.place.filter(|_| budget > 0) {
            let Some(id) = partitions.nth(place) else {
                self.place = None;
                return;
            };
            // Verified values leave references, which the partition drops when it finishes.
            let (complete, has_work) = match partitions.get_mut(id) {
                Some(Partition { replica: Some(replica), .. }) => {
                    let Replica { base, scrub, feeds, .. } = replica;
                    let complete = scrub.verify_keys(base, feeds, &mut budget, context);
                    (complete, base.is_corrupt() || base.store.has_waste())
                }
                Some(Partition { eventual: Some(eventual), .. }) => {
                    eventual.verify(&mut budget, context)
                }
                Some(_) | None => (true, false),
            };
            if has_work {
                partitions.touch(id);
            }
            if !complete {
                return;
            }
            budget = budget.saturating_sub(PARTITION_COST);
            self.place = Some(place + 1);
        }
    }
}

//! Draws whether a seed has eventual keyspaces, and what happens there.

use driftless_core::placement::KeyspaceSet;
use driftless_core::rng::Rng;
use driftless_core::time::Span;

use super::{pick, sometimes};
use crate::fault::Fault;
use crate::hardware::queue::MS;
use crate::options::{EventualWorkload, Options};
use crate::world::EVENTUAL_KEYSPACES;

/// About two seeds of five get eventual keyspaces, beside all that they have.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    if super::clears_all(&options.workload) || !rng.chance(7, 15) {
        return;
    }
    if options.elastic.gap == 0 {
        // Tombstones go after the grace period.
        options.elastic.grace_s = pick(rng, &[1, 1, 3, 300]);
    }
    let changes_kind = rng.chance(1, 5) && !options.is_calm() && !options.may_lose_writes();
    if !changes_kind || rng.chance(1, 2) {
        options.eventual = EVENTUAL_KEYSPACES.into_iter().fold(<_>::default(), KeyspaceSet::with);
    }
    options.workload.eventual = Some(EventualWorkload {
        clients: pick(rng, &[2, 3, 4]),
        think: pick(rng, &[60, 200, 200, 600]) * MS,
        keys: pick(rng, &[1, 2, 2, 6]),
        wrong_type: sometimes(rng, &[5, 30]),
        flushes: sometimes(rng, &[10, 50]),
        deadlines: sometimes(rng, &[10, 30]),
        long_values: pick(rng, &[0, 0, 0, 5]),
        levels: sometimes(rng, &[30]),
        changes_kind,
    });
    // The other clients make room, so that these seeds take little longer than the rest.
    options.workload.think *= 2;
    options.limits.tombstones = pick(rng, &[0, 4, 1_000_000, 1_000_000]);
    options.limits.unsettled_bytes = pick(rng, &[200, 64 << 20, 64 << 20]);
    let round = Span::millis(pick(rng, &[300, 1_000, 1_000, 5_000]));
    options.timing.scrub_every = options.timing.scrub_every.min(round);
    if !options.is_calm() {
        options.phases.long_split = rng.chance(1, 4);
        options.phases.restores_disk = rng.chance(1, 4);
        // The fragments of large values need connections that keep their order.
        let is_late = rng.chance(1, 2) && options.workload.large_bytes == 0;
        options.faults.weights[Fault::LateMessages as usize] = is_late.into();
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn more_than_a_third_of_the_seeds_begin_with_eventual_keyspaces() {
        let seeds = (0..3_000).map(crate::draw::draw);
        assert!(seeds.filter(|options| !options.eventual.is_empty()).count() > 1_000);
    }
}

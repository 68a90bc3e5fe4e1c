//! Draws whether a seed has eventual keyspaces, and what happens there.

use driftless_core::placement::KeyspaceSet;
use driftless_core::rng::Chance;
use driftless_core::time::Span;

use super::{pick, sometimes};
use crate::fault::Fault;
use crate::options::{EventualWorkload, Options};
use crate::queue::MS;
use crate::world::EVENTUAL_KEYSPACES;

/// About two seeds of five get eventual keyspaces, beside all that they have.
pub(super) fn draw(chance: &mut Chance, options: &mut Options) {
    if super::clears_all(&options.workload) || !chance.chance(7, 15) {
        return;
    }
    if options.elastic.gap == 0 {
        // Tombstones go after the grace period.
        options.elastic.grace_s = pick(chance, &[1, 1, 3, 300]);
    }
    let changes_kind = chance.chance(1, 5) && !options.is_calm() && !options.may_lose_writes();
    if !changes_kind || chance.chance(1, 2) {
        options.eventual = EVENTUAL_KEYSPACES.into_iter().fold(<_>::default(), KeyspaceSet::with);
    }
    options.workload.eventual = Some(EventualWorkload {
        clients: pick(chance, &[2, 3, 4]),
        think: pick(chance, &[60, 200, 200, 600]) * MS,
        keys: pick(chance, &[1, 2, 2, 6]),
        wrong_type: sometimes(chance, &[5, 30]),
        flushes: sometimes(chance, &[10, 50]),
        deadlines: sometimes(chance, &[10, 30]),
        long_values: pick(chance, &[0, 0, 0, 5]),
        levels: sometimes(chance, &[30]),
        changes_kind,
    });
    // The other clients make room, so that these seeds take little longer than the rest.
    options.workload.think *= 2;
    options.limits.tombstones = pick(chance, &[0, 4, 1_000_000, 1_000_000]);
    options.limits.unsettled_bytes = pick(chance, &[200, 64 << 20, 64 << 20]);
    let round = Span::millis(pick(chance, &[300, 1_000, 1_000, 5_000]));
    options.timing.scrub_every = options.timing.scrub_every.min(round);
    if !options.is_calm() {
        options.phases.long_split = chance.chance(1, 4);
        options.phases.restores_disk = chance.chance(1, 4);
        // The pieces of large values need connections that keep their order.
        let is_late = chance.chance(1, 2) && options.workload.large_bytes == 0;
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

//! Draws legal settings that no operator would choose. They make rare paths common.

use driftless_core::rng::Rng;
use driftless_core::time::Span;

use super::CHECKPOINTS;
use crate::hardware::queue::MS;
use crate::options::Options;

const EXTREMES: &[fn(&mut Options)] = &[
    // Each further command finds a full queue.
    |it| {
        it.limits.client_pending = 1;
        it.limits.client_reads = 1;
    },
    |it| it.limits.client_reads = 1,
    |it| it.limits.outbox = 1,
    |it| it.limits.waiting_reads = 1,
    |it| it.limits.uncommitted_bytes = 256,
    // A follower that misses a few entries needs a snapshot.
    |it| it.limits.log_bytes = 1 << 10,
    // The volume limits the log.
    |it| it.limits.volume_bytes = 9 * (it.limits.segment_bytes + CHECKPOINTS),
    // Watchers, tracking and reshardings lose their place in the history of changes.
    |it| it.limits.changes_bytes = 2 << 10,
    // Nearly each command on a collection is a long one.
    |it| {
        it.limits.steps = 2;
        it.limits.write_steps = 2;
    },
    // Long commands end at once, or last while other things happen.
    |it| it.work_takes = 0,
    |it| it.work_takes = 40 * MS,
    // Most reads find no lease.
    |it| it.timing.lease = Span::millis(10),
    // Leaders serve READONLY clients.
    |it| it.timing.max_staleness = Span(0),
    // Messages are sent again while their replies are on the way.
    |it| it.timing.resend_every = Span::millis(30),
    // Commands give up within an election.
    |it| it.timing.request_timeout = Span::millis(250),
    // A node gets its leaderships back as soon as it returns.
    |it| it.timing.rebalance_after = Span::millis(20),
    |it| it.timing.sync_every = Span::millis(50),
    // Some engines have clients, but no partition.
    |it| it.engines = if it.nodes <= 3 { 3 } else { it.engines },
];

/// Half of the seeds get about three extremes. Large values need limits of their own to meet the
/// bounds, and a calm cluster must give no errors.
pub(super) fn draw(rng: &mut Rng, options: &mut Options) {
    let may = options.workload.large_bytes == 0 || options.unfair;
    if rng.chance(1, 2) && may && !options.is_calm() {
        for set in EXTREMES.iter().filter(|_| rng.chance(1, 6)) {
            set(options);
        }
    }
}

//! **`TtlBounds`**, for eventual keys: a TTL counts from the wall clock of the replica that runs
//! its `SET`, also if that is forwarded or part of a transaction.

use super::copies::Set;
use super::ledger::Written;
use super::partition::Partition;
use crate::check::cluster_view::Violations;
use crate::check::ttl_bounds::NAME;
use crate::check::wall_clocks::Clocks;

/// A `SET` with a TTL in milliseconds is answered.
pub(super) fn check(
    partition: &Partition,
    set: &Set,
    ttl: i64,
    clocks: &Clocks,
    found: &mut Violations,
) {
    let is_right = |written: &Written| {
        let clock = clocks.shown_by(written.writer, (set.sent, written.at));
        written.deadline().zip(clock).is_some_and(|(at, clock)| clock.contains(&at.shifted(-ttl)))
    };
    if let Some(wrong) = set.records(partition).next().filter(|it| !is_right(it)) {
        found
            .report(NAME, || format!("{wrong} ends at {:?}, not after {ttl} ms", wrong.deadline()));
    }
}

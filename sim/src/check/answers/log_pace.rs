//! The part of [`TtlBounds`](super::ttl_bounds) that needs no read.
//!
//! * While a key has a deadline, the time of its log runs with the leader's monotonic clock.
//! * It does not jump forward to the wall clock while its leader has yet to apply an entry, which
//!   may set a TTL.

use std::collections::BTreeMap;

use driftless_core::engine::stamp_of;
use driftless_core::{Index, Instant, NodeId, Now, PartitionId, ReplicaView, Role, Term, WallTime};

use super::ttl_bounds::{NAME, ROUNDING_MS, SLEW_PPM};
use crate::check::cluster_view::Violations;

/// The last entry of each leader.
#[derive(Debug, Default)]
pub(crate) struct LogPace {
    /// The clocks of the present turn.
    now: Option<Now>,
    last: BTreeMap<(NodeId, PartitionId), Proposal>,
}

#[derive(Clone, Copy, Debug)]
struct Proposal {
    term: Term,
    index: Index,
    stamp: WallTime,
    at: Instant,
    /// The earliest deadline of the leader's keys.
    deadline: Option<WallTime>,
}

impl LogPace {
    /// The process of a node has started.
    pub(crate) fn started(&mut self, node: NodeId) {
        self.last.retain(|(other, _), _| *other != node);
    }

    /// An engine begins a turn.
    pub(crate) fn begins_turn(&mut self, now: Now) {
        self.now = Some(now);
    }

    /// A replica has finished that turn. `imports`: whether a resharding may set its time.
    pub(crate) fn observe(
        &mut self,
        node: NodeId,
        view: &ReplicaView<'_>,
        imports: bool,
        found: &mut Violations,
    ) {
        let Some(now) = self.now.filter(|_| view.role == Role::Leader) else { return };
        let (place, term, index) = ((node, view.partition), view.term, view.last);
        let previous = self.last.get(&place).copied().filter(|it| it.term == term);
        if previous.is_some_and(|it| it.index == index) {
            return;
        }
        let entry = view.entry(index).filter(|it| it.0 == term);
        let Some(stamp) = entry.and_then(|it| stamp_of(it.1)) else { return };
        let stamp = stamp.wall();
        let deadline = view.store().next_deadline();
        self.last.insert(place, Proposal { term, index, stamp, at: now.mono, deadline });
        let Some(previous) = previous.filter(|_| !imports) else { return };
        let passed = now.mono.0.saturating_sub(previous.at.0) / 1_000_000;
        let gain = stamp.ahead_of(previous.stamp) - passed.cast_signed();
        if gain.unsigned_abs() <= passed * SLEW_PPM / 1_000_000 + ROUNDING_MS {
            return;
        }
        let id = view.partition.0;
        if deadline.is_some() && deadline == previous.deadline {
            found.report(NAME, || {
                format!("the time of partition {id} gains {gain} ms in {passed} ms, beside a TTL")
            });
        } else if gain > 0 && stamp == now.wall && view.applied < previous.index {
            let unapplied = previous.index.0;
            found.report(NAME, || {
                format!("partition {id} skips {gain} ms before entry {unapplied} is applied")
            });
        }
    }
}

//! The clocks of all logs, as the stamps of new entries show them, and the jumps that have a cause.
//!
//! A leader is *cold* if it has got no entry since its process started. Only a wall clock can tell
//! it how much time has passed.

use std::collections::BTreeMap;

use driftless_core::engine::stamp_of;
use driftless_core::{Index, NodeId, PartitionId, ReplicaView, Role, Term};

use crate::check::observe::Moment;

/// The clocks of a run.
#[derive(Debug, Default)]
pub(crate) struct LogClocks {
    /// The last entry of each replica, and whether it knows the time of its log.
    replicas: BTreeMap<(NodeId, PartitionId), (Index, bool)>,
    logs: BTreeMap<PartitionId, LogClock>,
    /// When keys may have lost how many milliseconds: those of one partition, or all.
    jumps: Vec<(Moment, Option<PartitionId>, u64)>,
}

/// The clock of one log.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LogClock {
    /// Its newest entry.
    entry: (Term, Index),
    /// Milliseconds by which that stamp was ahead of virtual time.
    pub(crate) ahead: i64,
    /// The sum of the milliseconds that it has gained or lost by new leaders.
    pub(crate) slipped: u64,
}

impl LogClocks {
    /// The process of a node has started.
    pub(crate) fn started(&mut self, node: NodeId) {
        self.replicas.retain(|(other, _), _| *other != node);
    }

    /// A replica has finished a turn.
    pub(crate) fn observe(&mut self, at: Moment, node: NodeId, view: &ReplicaView<'_>) {
        let (last, is_warm) =
            self.replicas.entry((node, view.partition)).or_insert((view.last, false));
        let has_grown = std::mem::replace(last, view.last) < view.last;
        if view.role != Role::Leader {
            *is_warm |= has_grown && view.before < view.last;
            return;
        }
        let log = self.logs.entry(view.partition).or_default();
        let stamp = match view.entry(view.last) {
            _ if (view.term, view.last) <= log.entry => None,
            Some((term, bytes)) if term == view.term => stamp_of(bytes).map(|it| it.wall().0),
            _ => view.has_caught_up().then_some(view.stamp_ms),
        };
        let Some(stamp) = stamp else { return };
        let ahead = stamp.cast_signed() - (at.0 / 1_000_000).cast_signed();
        if (Term(1)..view.term).contains(&log.entry.0) {
            log.slipped += ahead.abs_diff(log.ahead);
            if !*is_warm && ahead > log.ahead {
                self.jumps.push((at, Some(view.partition), ahead.abs_diff(log.ahead)));
            }
        }
        log.entry = (view.term, view.last);
        log.ahead = ahead;
        *is_warm = true;
    }

    pub(crate) fn of(&self, partition: PartitionId) -> LogClock {
        self.logs.get(&partition).copied().unwrap_or_default()
    }

    /// New partitions take over, and keys may lose this many milliseconds by that.
    pub(crate) fn resharded(&mut self, at: Moment, millis: u64) {
        self.jumps.iter_mut().for_each(|jump| jump.1 = None);
        self.jumps.push((at, None, millis));
    }

    /// When the keys that a partition has now may have lost time, and how many milliseconds.
    pub(crate) fn jumps(&self, id: PartitionId) -> impl Iterator<Item = (Moment, u64)> {
        self.jumps.iter().filter(move |it| it.1.is_none_or(|of| of == id)).map(|it| (it.0, it.2))
    }
}

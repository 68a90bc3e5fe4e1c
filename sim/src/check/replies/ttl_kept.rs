//! **`TtlKept`**: a resharding changes neither the TTL of a key or field, nor an idle time of a
//! stream, however the clocks of the logs differ.
//!
//! Two logs can compare their clocks only as exactly as a round trip takes. So a time may be off by
//! the length of the seal and 100 ms. But nothing has more time left than at the seal, since a key
//! that has expired could then return.
//!
//! Finds: `ReshardingKeepsDeadlines`, `NewLogTimeBehind`.

use std::collections::BTreeMap;

use driftless_core::ids::KEYSPACES;
use driftless_core::ring::{Phase, Reshard, Ring};
use driftless_core::{Index, Keyspace, NodeId, PartitionId, ReplicaView, Term};

use crate::check::as_modelled::item_of;
use crate::check::cluster_view::Violations;
use crate::check::model::database::{LATEST, Place};
use crate::check::model::log_clocks::{LogClock, LogClocks};
use crate::check::observe::Moment;

/// The name in violations.
pub(crate) const NAME: &str = "TtlKept";

const TOLERANCE_MS: u64 = 100;
/// While keys are copied, two logs may drift apart by this many times the slew and the error of a
/// clock, in parts per million.
const DRIFTS: u64 = 4;
const SLEW_PPM: u64 = 1_000;

/// The clocks of all logs, and the times in the partitions of a resharding.
#[derive(Debug, Default)]
pub(crate) struct TtlKept {
    pub(crate) clocks: LogClocks,
    /// When the present resharding began.
    began: Option<Moment>,
    seal: Option<Seal>,
}

#[derive(Debug)]
struct Seal {
    reshard: Reshard,
    at: Moment,
    /// The old partitions as they were sealed, and the new ones as they are.
    sides: BTreeMap<PartitionId, Side>,
}

#[derive(Debug)]
struct Side {
    applied: (Term, Index),
    now: i64,
    clock: LogClock,
    /// [`LogClock::slipped`] when it was first seen.
    slipped: u64,
    /// By key, and the name of the time within it.
    times: BTreeMap<(Place, String), i64>,
}

impl TtlKept {
    /// The cluster has a new ring.
    pub(crate) fn follow(&mut self, at: Moment, ring: &Ring) {
        self.began = ring.reshard().map(|_| self.began.unwrap_or(at));
        let sealing = ring.reshard().filter(|it| it.phase == Phase::Sealing);
        if self.seal.as_ref().map(|it| &it.reshard) != sealing {
            let sides = BTreeMap::new();
            self.seal = sealing.map(|&reshard| Seal { reshard, at, sides });
        }
    }

    /// A replica has finished a turn.
    pub(crate) fn observe(&mut self, at: Moment, node: NodeId, view: &ReplicaView<'_>) {
        self.clocks.observe(at, node, view);
        let Some(Seal { reshard, sides, .. }) = &mut self.seal else { return };
        let known = sides.get(&view.partition);
        let applied = (view.term, view.applied);
        let is_news = if reshard.to.has(view.partition) {
            view.has_caught_up() && known.is_none_or(|it| it.applied < applied)
        } else {
            known.is_none() && view.store().seal() == (reshard.since, true)
        };
        if is_news {
            let now = view.stamp_ms.cast_signed();
            let clock = self.clocks.of(view.partition);
            let slipped = known.map_or(clock.slipped, |it| it.slipped);
            sides.insert(
                view.partition,
                Side { applied, now, clock, slipped, times: times_in(view) },
            );
        }
    }

    /// The new partitions take over. `ppm` is the largest error of a clock.
    pub(crate) fn switches(&mut self, ppm: u64, found: &mut Violations) {
        let Some(Seal { reshard, at, sides }) = self.seal.take() else { return };
        let now = found.at;
        let since = |earlier: Moment| (now.0 - earlier.0) / 1_000_000;
        let drift = since(self.began.unwrap_or(at)) * DRIFTS * (SLEW_PPM + ppm) / 1_000_000;
        let slipped: u64 =
            sides.iter().map(|(id, it)| self.clocks.of(*id).slipped - it.slipped).sum();
        let allowed = TOLERANCE_MS + since(at) + drift + slipped;
        let (new, old): (Vec<_>, Vec<_>) = sides.iter().partition(|(id, _)| reshard.to.has(**id));
        let mut max_lost = 0;
        for (_, from) in old {
            for (name, before) in &from.times {
                let moved = new.iter().find_map(|(_, to)| Some((to, to.times.get(name)?)));
                let Some((to, after)) = moved else { continue };
                let gain = (after - to.clock.ahead) - (before - from.clock.ahead);
                let has_more_left = after - to.now > before - from.now + drift.cast_signed();
                let is_off = gain.unsigned_abs() > allowed;
                max_lost = max_lost.max(-gain);
                if is_off || has_more_left {
                    let key = name.0.1.escape_ascii();
                    let time = &name.1;
                    found.report(NAME, || {
                        format!("a resharding moves {time} of `{key}` by {gain} ms")
                    });
                }
            }
        }
        self.clocks.resharded(now, max_lost.cast_unsigned());
    }
}

/// All times in the keys of a replica, except those that a shift could push out of their range.
fn times_in(view: &ReplicaView<'_>) -> BTreeMap<(Place, String), i64> {
    let mut times = BTreeMap::new();
    let range = view.stamp_ms.cast_signed() / 2..LATEST / 2;
    for keyspace in 0..KEYSPACES {
        view.store().scan(Keyspace(keyspace), 0, usize::MAX, &mut |key, value| {
            item_of(value).each_time(|name, time| {
                if range.contains(time) {
                    times.insert(((keyspace, key.to_vec()), name.to_string()), *time);
                }
            });
        });
    }
    times
}

//! The part of [`TtlBounds`](super::ttl_bounds) that needs no read.
//!
//! * While a key has a deadline, the time of its log runs with the leader's monotonic clock. The
//!   log then notes its offset to the leader's wall clock, which a restart needs.
//! * It does not jump forward to the wall clock while its leader has yet to apply an entry, which
//!   may set a TTL.
//! * Once nothing depends on its pace, it does not stay behind the wall clock.
//!
//! Finds: `FreeLogStaysBehind`, `OffsetNeverNoted`.

use std::collections::BTreeMap;

use driftless_core::engine::{part_of_batch, stamp_of};
use driftless_core::{Engine, Index, NodeId, Now, PartitionId, ReplicaView, Role, Term, WallTime};

use super::ttl_bounds::{NAME, ROUNDING_MS, SLEW_PPM};
use crate::check::cluster_view::Violations;
use crate::check::wire::require;

/// A log notes its offset once the last one is wrong by this much.
const UNNOTED_MS: u64 = 1_000;
/// A lock that is not logged yet holds an offset back, and a wall clock may be set again.
const MAX_WRONG_OFFSETS: u32 = 4;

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
    at: Now,
    /// The earliest deadline of the leader's keys.
    deadline: Option<WallTime>,
    /// Whether the leader has applied it since, and nothing depends on the pace of the log.
    is_free: bool,
    /// How many turns in a row have left a wrong offset in the log, although it was applied.
    wrong_offsets: u32,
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

    /// A replica of an engine has finished that turn.
    pub(crate) fn observe(
        &mut self,
        node: NodeId,
        view: &ReplicaView<'_>,
        engine: &Engine,
        found: &mut Violations,
    ) {
        let Some(now) = self.now.filter(|_| view.role == Role::Leader) else { return };
        // A node whose clock is far off goes by those of the others.
        let now = Now { wall: engine.wall(), ..now };
        let place = (node, view.partition);
        let term = view.term;
        let index = view.last;
        let previous = self.last.get(&place).copied().filter(|it| it.term == term);
        let ring = engine.ring();
        let store = view.store();
        let deadline = store.next_deadline();
        let is_calm = !store.has_locks() && ring.reshard().is_none();
        let is_free = is_calm && view.applied == index && deadline.is_none() && !view.keeps_pace();
        // Nothing comes between the parts of a large batch.
        let part = view.entry(index).and_then(|it| part_of_batch(it.1));
        let may_append = view.serves && part.is_none();
        let notes = is_calm && may_append;
        let offset = match previous.filter(|it| it.index <= view.applied) {
            Some(applied) if notes && deadline.is_some() => applied.check_offset(view, now),
            Some(_) | None => Ok(()),
        };
        let verdict = match previous {
            Some(previous) if previous.index == index => {
                let has_looked = engine.finished().contains(&view.partition);
                let earlier = previous.wrong_offsets;
                let wrong_offsets =
                    if offset.is_err() { earlier + u32::from(has_looked) } else { 0 };
                self.last.insert(place, Proposal { is_free, wrong_offsets, ..previous });
                if wrong_offsets > MAX_WRONG_OFFSETS { offset } else { Ok(()) }
            }
            _ => {
                let Some(stamp) = stamp_at(view, index) else { return };
                let earlier = previous.map_or(0, |it| it.wrong_offsets);
                let wrong_offsets = if offset.is_err() { earlier + 1 } else { 0 };
                let next =
                    Proposal { term, index, stamp, at: now, deadline, is_free, wrong_offsets };
                self.last.insert(place, next);
                // A resharding sets the time of its new partitions.
                let previous = previous.filter(|_| ring.partitioning().has(view.partition));
                let may_jump = ring.reshard().is_none();
                let pace = previous.map_or(Ok(()), |it| it.check_next(&next, view, may_jump));
                if wrong_offsets > MAX_WRONG_OFFSETS { offset } else { pace }
            }
        };
        if let Err(what) = verdict {
            found.report(NAME, || format!("partition {} {what}", view.partition.0));
        }
    }
}

impl Proposal {
    fn check_next(
        &self,
        next: &Self,
        view: &ReplicaView<'_>,
        may_jump: bool,
    ) -> Result<(), String> {
        if let Some(first) = stamp_at(view, self.index.next()).filter(|_| self.is_free && may_jump)
        {
            let lag = next.at.wall.ahead_of(first);
            require!(lag <= ROUNDING_MS.cast_signed(), "stays {lag} ms behind, without a TTL");
        }
        let passed = self.passed_until(next.at);
        let gain = next.stamp.ahead_of(self.stamp) - passed.cast_signed();
        if gain.unsigned_abs() <= slack(passed) {
            return Ok(());
        }
        let has_ttl = next.deadline.is_some() && next.deadline == self.deadline;
        require!(!has_ttl, "gains {gain} ms in {passed} ms, beside a TTL");
        let is_early = gain > 0 && next.stamp == next.at.wall && view.applied < self.index;
        require!(!is_early, "skips {gain} ms before entry {} is applied", self.index.0);
        Ok(())
    }

    fn check_offset(&self, view: &ReplicaView<'_>, now: Now) -> Result<(), String> {
        let passed = self.passed_until(now);
        let offset = self.stamp.shifted(passed.cast_signed()).ahead_of(now.wall);
        let noted = view.noted_offset();
        require!(
            offset.abs_diff(noted) <= UNNOTED_MS + slack(passed),
            "lacks its offset to the leader's wall clock; it has {noted} ms, and needs {offset}"
        );
        Ok(())
    }

    /// Milliseconds by the monotonic clock.
    fn passed_until(&self, now: Now) -> u64 {
        now.mono.since(self.at.mono).as_millis()
    }
}

/// How far a log's clock may drift in `passed` milliseconds.
fn slack(passed: u64) -> u64 {
    passed * SLEW_PPM / 1_000_000 + ROUNDING_MS
}

/// The time of an entry of the present term.
fn stamp_at(view: &ReplicaView<'_>, index: Index) -> Option<WallTime> {
    let (_, bytes) = view.entry(index).filter(|it| it.0 == view.term)?;
    Some(stamp_of(bytes)?.wall())
}

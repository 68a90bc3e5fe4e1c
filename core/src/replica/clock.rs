//! The time of a partition, and how it relates to wall clocks.
//!
//! A replica knows two times, and [`expiry`](super::memory::expiry) says how keys expire by them:
//!
//! * The *log clock* ([`Base::clock`]) runs on between entries. Deadlines count by it, and the
//!   leader stamps each entry with its time.
//! * The *applied stamp* ([`Base::applied_at`]) is the stamp of the last applied entry. It stands
//!   still between entries, and is the same on all replicas at the same index.
//!
//! This file uses three more words:
//!
//! * The *offset* is how far the log clock is ahead of the wall clock of its leader.
//! * The *skew* is how far the log clock is ahead of Unix time, which is the median of all wall
//!   clocks.
//! * A *slew* is a span in which the clock of scripts runs at half speed instead of going back.
//!
//! **Invariant: while anything has a deadline, the log clock runs with monotonic clocks.** So
//! setting a wall clock moves no deadline. Instead the two times drift apart, with three effects:
//!
//! * The leader translates the Unix times in commands and answers, by the median of all clocks.
//!   Scripts and transactions do so on every replica, so the leader logs that skew before them.
//! * It notes the offset to its own wall clock in the log. After a restart, only a wall clock can
//!   tell how much time has passed, and the offset keeps that from undoing the protection.
//! * Once nothing has a deadline, the log clock jumps forward to the wall clock, or waits for it.
//!   It never does in a partition that has had streams or scripts.

use alloc::vec::Vec;
use core::hint::cold_path;

use crate::bytes::Reader;
use crate::command;
use crate::context::{Context, Request};
use crate::entry;
use crate::ids::{Index, NodeId, PartitionId};
use crate::message::AppendEntries;
use crate::replica::Replica;
use crate::replica::base::Base;
use crate::replica::transactions::participant::Participant;
use crate::replica::write::propose::encode_write;
use crate::resp::ArgsBuffer;
use crate::store::{Median, Offset};
use crate::time::{Instant, Now, Stamp, WallTime};

/// The log gets a new offset if the last one is wrong by this much.
const OFFSET_STEP_MS: u64 = 1_000;

/// For this long after a new skew is proposed, scripts that came before it may still read TIME.
const SLEW_DELAY_MS: i64 = 20;

/// The clock of scripts runs at half speed during a slew. So a slew lasts this many times as long
/// as the step that it replaces.
const SLEW_FACTOR: i64 = 2;

/// A slew is shorter than this, so it replaces a step of less than a second.
const LONGEST_SLEW_MS: i64 = SLEW_FACTOR * OFFSET_STEP_MS.cast_signed();

/// What a leader has done to note its offset.
#[derive(Debug, Default)]
pub(crate) struct Noting {
    /// The entry with the last offset that was proposed here.
    proposed: Index,
    /// The last offset in the log, applied or not, while this replica leads.
    last: Option<Offset>,
    /// The last turn that has found the skew in the log right.
    checked_at: Instant,
}

impl Base {
    /// The log clock: the present time for the keys of this partition. It moves on between entries,
    /// while [`Self::applied_at`] stands still.
    pub(crate) fn clock(&self, context: &Context<'_>) -> WallTime {
        self.log_time(context).wall()
    }

    /// The same, with its fraction of a millisecond.
    pub(super) fn log_time(&self, context: &Context<'_>) -> Stamp {
        let now = context.now;
        let time = self.log_clock.read(now);
        let has_left_wall_clock = time.wall().0.abs_diff(now.wall.0) > 1;
        if has_left_wall_clock || !self.log_clock.is_running() {
            return self.time_apart(context);
        }
        time
    }

    /// Sets the clock of a follower by an `append` of its leader, which tells the age of the
    /// leader's last entry. So the log clock goes on from there if this replica leads next.
    #[inline]
    pub(super) fn follow_leader_clock(
        &mut self,
        append: &AppendEntries<'_>,
        context: &Context<'_>,
    ) {
        let stamp = self.last_stamp();
        let end = self.raft.log.last();
        let has_committed_entries = append.commit <= end;
        // The append has brought no new stamp, and may be older than the end of the log here.
        let is_overtaken =
            stamp == self.log_clock.last() && end > append.previous.max(append.commit);
        if has_committed_entries && !is_overtaken {
            self.log_clock.follow(stamp, append.age, context.now.mono);
        } else {
            // The age may be that of another entry than the last one here.
            self.log_clock.replace(stamp, context.now.mono);
        }
    }

    /// The log clock, if it may differ from the wall clock.
    fn time_apart(&self, context: &Context<'_>) -> Stamp {
        let now = context.now;
        if self.may_follow_wall_clock(context) {
            return self.log_clock.nearest(now.wall);
        }
        if self.log_clock.is_running() {
            return self.log_clock.read(now);
        }
        // This process does not know how old the last entry is, so it has to ask the wall clock.
        let millis = self.trusted_offset_ms(context.config.node);
        self.log_clock.read(Now { wall: now.wall.shifted(millis), ..now })
    }

    /// Whether the log may jump forward to the wall clock, or wait for it. That is harmless only
    /// while nothing measures a span by the log clock.
    fn may_follow_wall_clock(&self, context: &Context<'_>) -> bool {
        // An entry that is not applied here may set a deadline.
        let has_applied_all = self.raft.leads() && self.applied == self.raft.log.last();
        // A write set of a transaction may bring deadlines that count from the time of its locks.
        let is_free = self.store.next_deadline().is_none() && !self.store.has_locks();
        has_applied_all && is_free && !self.keeps_pace(context)
    }

    /// The part of the logged offset that node `me` may add to its wall clock.
    fn trusted_offset_ms(&self, me: NodeId) -> i64 {
        let Some(offset) = self.last_offset() else { return 0 };
        if offset.node == me {
            return offset.millis;
        }
        // The wall clock of another node may be the wrong one. So its offset may delay the expiry
        // of keys, but never hasten it.
        offset.millis.min(0)
    }

    /// A resharding relies on the differences between its logs, so none of them may jump.
    fn is_resharded(&self, context: &Context<'_>) -> bool {
        context.ring.reshard().is_some() && self.id != PartitionId::RING
    }

    /// Whether spans of its time matter even without deadlines. Idle times of streams and the clock
    /// of scripts do, and the first such write sets the retention.
    fn keeps_pace(&self, context: &Context<'_>) -> bool {
        self.store.retention().is_some() || self.is_resharded(context)
    }

    /// The last offset in the log, applied or not. Each is the first operation of its entry.
    fn last_offset(&self) -> Option<Offset> {
        let offset_at = |index| {
            let entry = entry::decode(self.raft.log.entry(Index(index))?.1).ok()?;
            let body = (entry.kind == entry::Kind::Batch).then_some(entry.body)?;
            command::offset_in(entry::take_operation(&mut Reader::new(body)).ok()??.bytes)
        };
        let unapplied = self.applied.0 + 1..=self.raft.log.last().0;
        unapplied.rev().find_map(offset_at).or_else(|| self.store.offset())
    }
}

impl Noting {
    /// Milliseconds by which the log clock is ahead of Unix time.
    pub(super) fn skew(&self, base: &Base, context: &Context<'_>) -> i64 {
        let last = self.last.and_then(|offset| offset.median).map(|median| median.skew);
        context.peers.skew(base.clock(context), context.now, last)
    }

    /// A write as the log holds it, if it names Unix times that the log counts differently.
    pub(super) fn translate(
        &self,
        base: &Base,
        request: &Request<'_>,
        context: &Context<'_>,
    ) -> Option<Vec<u8>> {
        let skew = Some(self.skew(base, context)).filter(|skew| *skew != 0)?;
        cold_path();
        let words = command::shift_moments(request.spec, &request.args, skew)?;
        let words: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let mut operation = Vec::new();
        let args = buffer.compose(&mut bytes, &words);
        let Ok(spec) = command::resolve(&args) else { unreachable!("it has the same arguments") };
        encode_write(spec, request.keyspace, &args, &mut operation, context);
        Some(operation)
    }

    /// The skew, if this log takes it.
    fn skew_to_log(&self, base: &Base, context: &Context<'_>) -> Option<i64> {
        (base.id != PartitionId::RING).then(|| self.skew(base, context))
    }

    /// Whether the log needs a new offset, and can take it now.
    ///
    /// `matters`: whether the log needs it even without deadlines.
    #[inline]
    fn needs_offset(
        &self,
        base: &Base,
        participant: &Participant,
        matters: bool,
        context: &Context<'_>,
    ) -> bool {
        let noted = base.store.offset();
        let logged_skew = noted.map_or(0, Offset::skew);
        let is_good_enough = corrected_offset_ms(base, noted, context).is_none()
            && self.skew_to_log(base, context).is_none_or(|skew| is_near(skew, logged_skew));
        if is_good_enough {
            return false;
        }
        cold_path();
        let matters = matters || base.store.next_deadline().is_some();
        if !matters || !may_log_offset(base, participant) {
            return false;
        }
        // The store shows the old offset until the new one is applied.
        self.proposed <= base.applied
    }
}

impl Replica {
    /// Precedes an operation that converts Unix times by the skew in the log, and corrects that.
    #[inline(never)]
    pub(super) fn note_skew(&mut self, context: &mut Context<'_>) {
        // Time stands still during a turn, so one check serves all its operations.
        if self.noting.checked_at == context.now.mono {
            return;
        }
        match self.noting.skew_to_log(&self.base, context) {
            Some(skew) if skew == self.noting.last.map_or(0, Offset::skew) => {
                self.noting.checked_at = context.now.mono;
            }
            Some(_) if may_log_offset(&self.base, &self.participant) => {
                return self.log_offset(context);
            }
            _ => {}
        }
        self.note_offset(context);
    }

    /// Proposes the offsets to the wall clocks, if those in the log are far off.
    #[inline]
    pub(super) fn note_offset(&mut self, context: &mut Context<'_>) {
        let matters = self.base.store.offset().is_some() || self.base.keeps_pace(context);
        let may_matter = matters || self.base.store.may_expire();
        if may_matter && self.noting.needs_offset(&self.base, &self.participant, matters, context) {
            self.log_offset(context);
        }
    }

    /// A new leader has set its log clock by a message, which may have been delayed. Without an
    /// offset before them, its first writes would pass for older ones in a point-in-time recovery.
    pub(super) fn note_lost_time(&mut self, context: &mut Context<'_>) {
        self.noting.last = self.base.last_offset();
        let lags = self.base.clock(context).0 + OFFSET_STEP_MS <= context.now.wall.0;
        if lags
            && self.base.id != PartitionId::RING
            && self.noting.needs_offset(&self.base, &self.participant, true, context)
        {
            self.log_offset(context);
        }
    }

    #[cold]
    fn log_offset(&mut self, context: &mut Context<'_>) {
        assert!(
            may_log_offset(&self.base, &self.participant),
            "no offset changes under locks or a seal"
        );
        let last = self.noting.last;
        let now = self.base.clock(context);
        let millis = corrected_offset_ms(&self.base, last, context);
        let millis = millis.or(last.map(|last| last.millis)).unwrap_or(0);
        let skew = self.noting.skew_to_log(&self.base, context);
        let median = skew.map(|skew| median_after(last, skew, now));
        let offset = Offset { node: context.config.node, millis, median };

        // The offset gets an entry of its own: `last_offset` reads only first operations.
        self.propose_whole(context);
        self.base.push_operation(|entry| command::encode_offset(offset, entry));
        self.propose_whole(context);
        self.noting.proposed = self.base.raft.log.last();
        self.noting.last = Some(offset);
    }
}

/// What to log for a `skew` that follows the `last` offset at `now`.
///
/// Scripts read Unix time as the log clock less the skew. So a skew that rises would set
/// their clock back. Late heartbeats and failovers raise the skew a little, and a slew hides such a
/// rise. With a second or more to make up, the clock of scripts does step back.
fn median_after(last: Option<Offset>, skew: i64, now: WallTime) -> Median {
    let rise = skew - last.map_or(0, Offset::skew);

    // Scripts that came before this offset still read their clock by the old skew.
    let delay = if rise > 0 { SLEW_DELAY_MS } else { 0 };
    let earliest = now.shifted(delay);
    // A slew that is under way goes on. A rise makes it longer, and a fall makes it shorter.
    let start = last.map_or(earliest, |last| last.slews_until().max(earliest));
    let end = start.shifted(SLEW_FACTOR * rise);

    let slews = (1..LONGEST_SLEW_MS).contains(&end.ahead_of(now));
    let slews_until = if slews { end } else { WallTime(0) };
    Median { skew, slews_until }
}

/// Whether the `logged` skew may stand for the present `skew`.
#[inline]
fn is_near(skew: i64, logged: i64) -> bool {
    // Once the clocks agree again, nothing of a passing skew may stay.
    if skew == 0 {
        return logged == 0;
    }
    skew.abs_diff(logged) < OFFSET_STEP_MS
}

/// The offset to the wall clock here, unless the `noted` one is good enough.
#[inline]
fn corrected_offset_ms(base: &Base, noted: Option<Offset>, context: &Context<'_>) -> Option<i64> {
    let millis = base.clock(context).ahead_of(context.now.wall);
    // The offset of an earlier leader says nothing about the wall clock of this node.
    let is_foreign = noted.is_some_and(|it| it.millis != 0 && it.node != context.config.node);
    let is_wrong = millis.abs_diff(noted.map_or(0, |it| it.millis)) >= OFFSET_STEP_MS;
    // A small offset is logged as none, which the next leader need not replace.
    let millis = if millis.unsigned_abs() < OFFSET_STEP_MS { 0 } else { millis };
    (is_foreign || is_wrong).then_some(millis)
}

/// Whether this replica may propose an offset now. Locks freeze the offset, because a write set of
/// a transaction must translate Unix times as its draft did.
fn may_log_offset(base: &Base, participant: &Participant) -> bool {
    base.serves() && participant.locks().is_none() && !base.is_proposing()
}

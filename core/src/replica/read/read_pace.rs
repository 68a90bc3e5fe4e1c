//! Tells dense reads, which are worth a lease, from sparse ones.
//!
//! A renewal costs a synced entry on each replica, and a round costs only messages. So a lease pays
//! only if several reads come before it ends. A wrong guess costs an entry or a round, and never
//! makes a read stale: only [`crate::raft::Raft::lease_holds`] lets a read skip its round.

use crate::ids::Term;
use crate::time::{Instant, Span};

/// Reads are dense once this many turns in a row have them at short gaps. Two often do by chance.
const DENSE_TURNS: u32 = 3;
/// So many reads in one turn are dense at once. They may be the first window of a long pipeline.
const BURST_READS: usize = 16;
/// A client that waits for each reply loses this many round trips between its reads: the round, and
/// the way from its own node. They do not count as a gap.
const TRIPS_OF_READ: u64 = 2;

/// How closely the reads of a partition follow each other. A few in one turn count once, because
/// they share a round.
#[derive(Debug, Default)]
pub(in crate::replica) struct ReadPace {
    turn_reads: usize,
    /// The last turn with reads, and how many such turns in a row had short gaps.
    read_at: Instant,
    streak: u32,
    timed: Option<TimedRound>,
    /// How long the last timed round took.
    round_trip: Span,
}

#[derive(Debug)]
struct TimedRound {
    term: Term,
    round: u64,
    begun: Instant,
}

impl ReadPace {
    /// This turn has a read.
    #[inline]
    pub(in crate::replica) fn note_read(&mut self) {
        self.turn_reads += 1;
    }

    /// Times a round that begins now, unless an earlier one is being timed.
    pub(super) fn time_round(&mut self, term: Term, round: u64, now: Instant) {
        assert!(round > 0, "round 0 needs no confirmation");
        self.timed.get_or_insert(TimedRound { term, round, begun: now });
    }

    /// Stops timing a round if it is confirmed, or its term is over.
    #[inline]
    pub(super) fn end_round(&mut self, term: Term, confirmed: impl FnOnce() -> u64, now: Instant) {
        if let Some(ended) = self.timed.take_if(|it| it.term != term || it.round <= confirmed())
            && ended.term == term
        {
            self.round_trip = now.since(ended.begun);
        }
    }

    /// Returns whether this turn had reads, and they are dense for a lease of this length.
    #[inline]
    pub(in crate::replica) fn end_turn(&mut self, now: Instant, lease: Span) -> bool {
        let reads = core::mem::take(&mut self.turn_reads);
        if reads == 0 {
            return false;
        }
        let gap = now.since(core::mem::replace(&mut self.read_at, now));
        // At longer gaps, each read would find half of the lease over, and renew it.
        let is_short = gap.0 <= lease.0 / 2 + TRIPS_OF_READ * self.round_trip.0;
        self.streak = if is_short { (self.streak + 1).min(DENSE_TURNS) } else { 1 };
        self.streak == DENSE_TURNS || reads >= BURST_READS
    }
}

//! The imports from one old partition to one new one.
//!
//! Several are on their way at once. The receiver takes them only in the order of their numbers, so
//! after a failure the stream awaits all replies, and goes back to the first import that is not
//! done.
//!
//! **Invariant: a refusal ends the attempt only if all earlier imports were done before the refused
//! one was sent.** Any other may just have come too early.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::command::{Import, Imported};
use crate::context::Context;
use crate::context::window::{self, Departure, Window};
use crate::engine::reshard::shift::Shift;
use crate::ids::{Epoch, Key, Keyspace};
use crate::store::Store;
use crate::time::{Instant, Span, Stamp, WallTime};

/// Bytes of scripts in one import. They are copied under the seal, so few imports are better.
const SCRIPTS_AT_ONCE: usize = 1 << 20;
/// The least time between two passes, and between two tries of an import.
pub(super) const PAUSE: Span = Span::millis(10);
/// An import that removes keys visits a fixed number of them, and asks to be sent again. Each try
/// sends twice as many copies of it, up to this number.
const MAX_COPIES: usize = 64;
/// The imports that an engine sends in a turn, and those that it may have on their way beside the
/// windows, in chunks of a snapshot.
const CHUNKS_AT_ONCE: usize = 4;

/// The imports for one new partition.
#[derive(Debug, Default)]
pub(super) struct Stream {
    /// Those that are not done.
    batches: VecDeque<Batch>,
    /// The number of the first one.
    number: u64,
    /// How many of them were ever sent, and so take no more records.
    closed: usize,
    /// Those of the present try.
    flying: VecDeque<Flight>,
    /// The replies that have not come yet.
    awaited: usize,
    /// Set from a failure until the first import is done.
    retry: Option<Retry>,
    window: Window,
    has_sent_records: bool,
    shift: Shift,
    /// The time of the old log at a sending, and that of the new one in its unused answer.
    clocks: Option<(WallTime, WallTime)>,
}

/// The content of one import.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) records: Vec<u8>,
    pub(super) cost: usize,
    /// Only in the last one under a seal.
    pub(super) seal: Option<(Epoch, Stamp)>,
}

/// An import on its way.
#[derive(Clone, Copy, Debug)]
struct Flight {
    departure: Departure,
    /// When it was sent, also by the time of the old log.
    at: Instant,
    clock: WallTime,
    /// Whether all earlier imports were done by then.
    was_first: bool,
    is_in_window: bool,
}

/// The next try of the first import.
#[derive(Clone, Copy, Debug)]
struct Retry {
    at: Instant,
    copies: usize,
    /// Whether the receiver was removing keys in the last one.
    is_sweeping: bool,
}

/// An import that is to be sent now.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sending<'a> {
    pub(super) batch: &'a Batch,
    pub(super) number: u64,
    pub(super) shift: i64,
    pub(super) copies: usize,
}

/// The cost that an engine may still send.
#[derive(Debug)]
pub(super) struct Allowance {
    in_windows: usize,
    /// For streams whose windows are too small for one import.
    beside_windows: usize,
    in_turn: usize,
}

impl Allowance {
    /// That of a turn, before the imports on their way are [counted](Stream::count).
    pub(super) fn new(context: &Context<'_>) -> Self {
        let at_once = CHUNKS_AT_ONCE * context.config.limits.chunk_bytes;
        let beside_windows = if context.ring.pause().is_some() { usize::MAX } else { at_once };
        Self { in_windows: window::max_bytes(context), beside_windows, in_turn: at_once }
    }

    /// Whether the turn has no time for more.
    pub(super) fn is_turn_over(&self) -> bool {
        self.in_turn == 0
    }

    fn spend(&mut self, cost: usize, is_in_window: bool) {
        let left = if is_in_window { &mut self.in_windows } else { &mut self.beside_windows };
        *left = left.saturating_sub(cost);
    }
}

/// The receiver has ended the attempt.
#[derive(Debug)]
pub(super) struct Refused;

impl Stream {
    /// Even a partition that gets no key has to remove those of earlier attempts. So the first
    /// import has no records. Its reply also tells the shift.
    pub(super) fn new() -> Self {
        Self { batches: [Batch::default()].into(), closed: 1, ..Self::default() }
    }

    /// Whether all its imports are done.
    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Takes the imports on their way from an allowance.
    pub(super) fn count(&self, allowance: &mut Allowance) {
        for (batch, flight) in self.batches.iter().zip(&self.flying) {
            allowance.spend(batch.cost, flight.is_in_window);
        }
    }

    /// The cost of the imports on their way.
    fn in_flight(&self) -> usize {
        self.batches.iter().take(self.flying.len()).map(|batch| batch.cost).sum()
    }

    /// When it sends an import again.
    pub(super) fn retry_at(&self) -> Option<Instant> {
        self.retry.filter(|_| self.awaited == 0).map(|retry| retry.at)
    }

    pub(super) fn push(&mut self, batch: Batch) {
        self.batches.push_back(batch);
    }

    /// A batch that was never sent, and costs less than `max`.
    pub(super) fn open_batch(&mut self, max: usize) -> &mut Batch {
        let is_full = |batch: &Batch| batch.cost >= max;
        if self.batches.len() == self.closed || self.batches.back().is_some_and(is_full) {
            self.push(Batch::default());
        }
        self.batches.back_mut().expect("there is one now")
    }

    /// Adds imports that replace all scripts and functions with those of a store.
    pub(super) fn add_scripts(&mut self, store: &Store) {
        let keyspace = Keyspace::SCRIPTS;
        self.push(Batch { records: Import::clear(keyspace), ..Batch::default() });
        let mut batch = Batch::default();
        store.scan(keyspace, 0, usize::MAX, &mut |name, _| {
            store.export(Key { keyspace, name }, 0, usize::MAX, &mut batch.records);
            if batch.records.len() >= SCRIPTS_AT_ONCE {
                self.push(core::mem::take(&mut batch));
            }
        });
        self.batches.extend(Some(batch).filter(|batch| !batch.records.is_empty()));
    }

    /// Corrects the shift by the last reply. The old log shows `clock`. Returns whether records
    /// were sent with a wrong one.
    pub(super) fn compare_clocks(&mut self, clock: WallTime, drift_ppm: u64) -> bool {
        let measure = |(sent, there)| self.shift.measure([sent, clock], there, drift_ppm);
        self.clocks.take().is_some_and(measure) && self.has_sent_records
    }

    /// Takes the next import that may be sent now. The old log shows `clock`. `has_more`: the pass
    /// has more records.
    pub(super) fn next(
        &mut self,
        allowance: &mut Allowance,
        clock: WallTime,
        has_more: bool,
        context: &Context<'_>,
    ) -> Option<Sending<'_>> {
        let now = context.now.mono;
        let place = self.flying.len();
        let batch = self.batches.get(place).filter(|_| allowance.in_turn > 0)?;
        let is_growing = has_more
            && place + 1 == self.batches.len()
            && batch.cost < context.config.limits.chunk_bytes;
        // During a pause, clients wait for all imports anyway.
        let fits = self.in_flight().max(batch.cost) < self.window.bytes(context)
            || context.ring.pause().is_some();
        let is_in_window = fits && allowance.in_windows > 0;
        let may_send = match self.retry {
            Some(_) => self.retry_at().is_some_and(|at| at <= now),
            None if place == 0 => is_in_window || allowance.beside_windows > 0,
            None => is_in_window && !is_growing && self.number > 0,
        };
        if !may_send {
            return None;
        }
        let copies = self.retry.as_mut().map_or(1, Retry::begin);
        allowance.spend(batch.cost, is_in_window);
        allowance.in_turn = allowance.in_turn.saturating_sub(batch.cost);
        let departure = self.window.depart(now);
        self.flying.push_back(Flight {
            departure,
            at: now,
            clock,
            was_first: place == 0,
            is_in_window,
        });
        self.closed = self.closed.max(place + 1);
        self.awaited += copies;
        self.has_sent_records |= !batch.records.is_empty();
        let number = self.number + place as u64;
        let shift = self.shift.millis();
        Some(Sending { batch, number, shift, copies })
    }

    /// Takes the reply to the import whose number ends in these bits. Returns the cost of the
    /// imports that are done now.
    pub(super) fn take_reply(
        &mut self,
        number: u32,
        reply: &[u8],
        now: Instant,
    ) -> Result<usize, Refused> {
        self.awaited = self.awaited.checked_sub(1).expect("each import has one answer");
        let place = number.wrapping_sub(self.number as u32) as usize;
        let mut done = 0;
        // An import that is not on its way was done by another copy, or before a later one.
        if let Some(&flight) = self.flying.get(place) {
            match Imported::of(reply) {
                Imported::Done => {
                    done = self.batches.drain(..=place).map(|batch| batch.cost).sum();
                    self.flying.drain(..=place);
                    self.number += place as u64 + 1;
                    self.closed -= place + 1;
                    self.retry.take_if(|_| self.flying.is_empty());
                    self.window.arrive(flight.departure, done, now);
                    self.clocks = Imported::time_in(reply).map(|there| (flight.clock, there));
                }
                Imported::Refused if flight.was_first => return Err(Refused),
                Imported::Refused | Imported::Again => {
                    let first = Retry { at: now, copies: 1, is_sweeping: false };
                    let retry = self.retry.get_or_insert(first);
                    retry.at = flight.at.plus(PAUSE);
                    retry.is_sweeping |= Imported::is_sweeping(reply);
                }
            }
        }
        if self.awaited == 0 {
            assert!(self.flying.is_empty() || self.retry.is_some(), "what is not done has failed");
            self.flying.clear();
        }
        Ok(done)
    }
}

impl Retry {
    /// Returns the number of copies in this try.
    fn begin(&mut self) -> usize {
        let is_sweeping = core::mem::take(&mut self.is_sweeping);
        self.copies = if is_sweeping { MAX_COPIES.min(2 * self.copies) } else { 1 };
        self.copies
    }
}

//! When and how often keys were used, as far as this replica has seen. Only the choice of keys to
//! evict and the replies of OBJECT depend on it, so it is neither replicated nor stored.
//!
//! The table is a set-associative cache with about a cell for each key. A new key replaces the
//! coldest cell of its bucket. So a key without a cell is colder than all keys in its bucket.

use alloc::vec;
use alloc::vec::Vec;

use crate::command::access_hash;
use crate::ids::Key;
use crate::rng::Rng;
use crate::time::{Instant, Span};

/// Cells of a bucket: one cache line.
const WAYS: usize = 8;
/// The least number of buckets is 2 to this power. A cell keeps the next 24 bits of its hash.
const MIN_BITS: u32 = 4;
const TAG_BITS: u32 = 24;
/// Enough bits of the tag must be left to tell the keys of a bucket apart.
const MAX_BUCKETS: usize = 1 << (MIN_BITS + TAG_BITS - 6);
/// The resolution of times. They wrap around after 497 days.
const TICK: Span = Span::millis(10);

// The logarithmic counter has the defaults of Redis: `lfu-log-factor` 10, `lfu-decay-time` 1.
const FIRST_COUNT: u8 = 5;
const LOG_FACTOR: u64 = 10;
const DECAY_EVERY: Span = Span::millis(60_000);

/// The accesses to the keys of one partition.
#[derive(Debug)]
pub(crate) struct Accesses {
    buckets: Vec<[Cell; WAYS]>,
    /// For each bucket: the tick of the last use of any key that has lost its cell there.
    dropped: Vec<u32>,
    secret: u64,
    began: Instant,
    /// When a key last lost its cell to another one, or else when the table began.
    pub(crate) complete_since: Instant,
    /// Whether rare use makes a key cold, rather than old use.
    pub(crate) by_frequency: bool,
}

/// One key. An empty cell has the count 0.
#[derive(Clone, Copy, Debug, Default)]
struct Cell {
    /// The tag, and in the lowest byte the count.
    word: u32,
    tick: u32,
}

/// What is known of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Heat {
    /// The time since its last use.
    pub(crate) idle: Span,
    /// The logarithm of its uses, less the minutes without one.
    pub(crate) frequency: u8,
}

impl Accesses {
    pub(crate) fn new(secret: u64, now: Instant) -> Self {
        let buckets = vec![[Cell::default(); WAYS]; 1 << MIN_BITS];
        let dropped = vec![0; buckets.len()];
        Self { buckets, dropped, secret, began: now, complete_since: now, by_frequency: false }
    }

    pub(crate) fn memory(&self) -> usize {
        size_of_val(self.buckets.as_slice()) + size_of_val(self.dropped.as_slice())
    }

    /// How long it has noted accesses.
    pub(crate) fn age(&self, now: Instant) -> Span {
        now.since(self.began)
    }

    /// Grows until it has a cell for each of these keys.
    pub(crate) fn reserve(&mut self, keys: u64) {
        while ((self.buckets.len() * WAYS) as u64) < keys && self.buckets.len() < MAX_BUCKETS {
            let half = self.buckets.len();
            self.buckets.reserve_exact(half);
            self.buckets.extend_from_within(..);
            self.dropped.reserve_exact(half);
            self.dropped.extend_from_within(..);
            let bit = (half >> MIN_BITS) as u32;
            for (at, bucket) in self.buckets.iter_mut().enumerate() {
                let is_foreign = |cell: &&mut Cell| (cell.tag() & bit != 0) != (at >= half);
                bucket.iter_mut().filter(is_foreign).for_each(|cell| *cell = Cell::default());
            }
        }
    }

    /// The key with this [`access_hash`] is used now.
    pub(crate) fn note(&mut self, hash: u32, now: Instant, rng: &mut Rng) {
        let (at, tag) = self.place_of(hash);
        let tick = self.tick(now);
        let bucket = &mut self.buckets[at];
        let by_frequency = self.by_frequency;
        let (cell, count) = if let Some(cell) = bucket.iter_mut().find(|cell| cell.holds(tag)) {
            let count = cell.heat(tick).frequency;
            let odds = u64::from(count.saturating_sub(FIRST_COUNT)) * LOG_FACTOR + 1;
            let rises = count == 0 || (by_frequency && rng.chance(1, odds));
            (cell, count.saturating_add(rises.into()))
        } else {
            let rank = |cell: &&mut Cell| (!cell.is_empty(), cell.heat(tick).rank(by_frequency));
            let coldest = bucket.iter_mut().min_by_key(rank).expect("a bucket has cells");
            if !coldest.is_empty() {
                self.complete_since = now;
                self.dropped[at] = later(self.dropped[at], coldest.tick, tick);
            }
            (coldest, FIRST_COUNT)
        };
        *cell = Cell { word: tag << 8 | u32::from(count), tick };
    }

    /// A key without a cell counts as unused since the table began.
    pub(crate) fn heat(&self, key: Key<'_>, now: Instant) -> Heat {
        let (at, tag) = self.place_of(self.hash_of(key));
        let cell = self.buckets[at].iter().find(|cell| cell.holds(tag));
        cell.copied().unwrap_or_default().heat(self.tick(now))
    }

    /// The time for which a key has surely not been used. Clients delete keys by it, so a key
    /// without a cell counts as the last one that has lost its cell in that bucket.
    pub(crate) fn min_idle(&self, key: Key<'_>, now: Instant) -> Span {
        let (at, tag) = self.place_of(self.hash_of(key));
        let cell = self.buckets[at].iter().find(|cell| cell.holds(tag));
        let used = cell.map_or(self.dropped[at], |cell| cell.tick);
        Span(u64::from(self.tick(now).wrapping_sub(used)) * TICK.0)
    }

    /// Frees the cell of a key that is evicted.
    pub(crate) fn forget(&mut self, key: Key<'_>, now: Instant) {
        let (at, tag) = self.place_of(self.hash_of(key));
        let tick = self.tick(now);
        if let Some(cell) = self.buckets[at].iter_mut().find(|cell| cell.holds(tag)) {
            // The key stays if it is written before its eviction is applied.
            self.dropped[at] = later(self.dropped[at], cell.tick, tick);
            *cell = Cell::default();
        }
    }

    pub(crate) fn hash_of(&self, key: Key<'_>) -> u32 {
        access_hash(key, self.secret)
    }

    /// The bucket and the tag of a key.
    fn place_of(&self, hash: u32) -> (usize, u32) {
        let tag = (hash >> MIN_BITS) & ((1 << TAG_BITS) - 1);
        (hash as usize & (self.buckets.len() - 1), tag)
    }

    fn tick(&self, now: Instant) -> u32 {
        (now.since(self.began).0 / TICK.0) as u32
    }
}

/// The later of two ticks before `now`.
fn later(one: u32, other: u32, now: u32) -> u32 {
    if now.wrapping_sub(one) < now.wrapping_sub(other) { one } else { other }
}

impl Cell {
    fn tag(self) -> u32 {
        self.word >> 8
    }

    fn is_empty(self) -> bool {
        self.word as u8 == 0
    }

    fn holds(self, tag: u32) -> bool {
        self.tag() == tag && !self.is_empty()
    }

    fn heat(self, tick: u32) -> Heat {
        let idle = Span(u64::from(tick.wrapping_sub(self.tick)) * TICK.0);
        let decay = u8::try_from(idle.0 / DECAY_EVERY.0).unwrap_or(u8::MAX);
        Heat { idle, frequency: (self.word as u8).saturating_sub(decay) }
    }
}

impl Heat {
    /// Colder keys have lower ranks.
    pub(crate) fn rank(self, by_frequency: bool) -> u64 {
        let frequency = if by_frequency { self.frequency } else { 0 };
        u64::from(frequency) << 32 | u64::from(u32::MAX - (self.idle.0 / TICK.0) as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Keyspace;
    use crate::rng::Seed;

    fn key(name: &[u8]) -> Key<'_> {
        Key { keyspace: Keyspace(0), name }
    }

    fn second(number: u64) -> Instant {
        Instant(number * 1_000_000_000)
    }

    #[test]
    fn a_table_that_grows_keeps_its_keys() {
        let mut accesses = Accesses::new(7, second(0));
        let rng = &mut Rng::new(Seed::from_number(1), 0);
        for number in 1..=1_000_u64 {
            accesses.reserve(8 * number);
            accesses.note(access_hash(key(&number.to_le_bytes()), 7), second(number), rng);
        }
        for number in 1..=1_000_u64 {
            let idle = accesses.heat(key(&number.to_le_bytes()), second(1_000)).idle;
            assert_eq!(idle, second(1_000).since(second(number)), "key {number}");
        }
        assert_eq!(accesses.heat(key(b"never"), second(1_000)).idle, Span::millis(1_000_000));
    }

    #[test]
    fn a_key_that_has_lost_its_cell_is_never_idle_for_too_long() {
        let mut accesses = Accesses::new(7, second(0));
        let rng = &mut Rng::new(Seed::from_number(1), 0);
        for number in 1..=1_000_u64 {
            accesses.note(access_hash(key(&number.to_le_bytes()), 7), second(number), rng);
        }
        accesses.forget(key(&999_u64.to_le_bytes()), second(1_000));
        accesses.reserve(1_000);
        for number in 1..=1_000_u64 {
            let idle = accesses.min_idle(key(&number.to_le_bytes()), second(2_000));
            assert!(idle <= second(2_000).since(second(number)), "key {number}: {idle:?}");
            assert!(idle >= Span::millis(1_000_000), "key {number}: {idle:?}");
        }
    }

    #[test]
    fn the_counter_rises_by_the_logarithm_and_falls_by_the_minute() {
        let mut accesses = Accesses { by_frequency: true, ..Accesses::new(7, second(0)) };
        let rng = &mut Rng::new(Seed::from_number(1), 0);
        accesses.note(access_hash(key(b"rare"), 7), second(0), rng);
        (0..1_000).for_each(|_| accesses.note(access_hash(key(b"hot"), 7), second(0), rng));
        let frequency = |name, at| accesses.heat(key(name), second(at)).frequency;
        assert!((14..=24).contains(&frequency(b"hot", 0)), "Redis has about 18");
        assert_eq!([0, 120, 600].map(|at| frequency(b"rare", at)), [5, 3, 0]);
    }
}

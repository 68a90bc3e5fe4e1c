//! Bounds the rate at which one key is copied, because each change costs its whole value.
//!
//! Each copy earns a key a rest in proportion to its size. A key that has fallen quiet may take one
//! copy in advance, so that the target catches up soon after the writers stop.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::app::connect::resp::Words;

/// The rest for each byte, which makes 1 MB/s, and the shortest one.
const REST_PER_BYTE: Duration = Duration::from_micros(1);
const MIN_REST: Duration = Duration::from_millis(50);
/// A key without a change for this long is quiet.
const QUIET: Duration = Duration::from_millis(300);

/// The keys that rest or wait, by keyspace and name.
#[derive(Debug, Default)]
pub(super) struct Pacer(BTreeMap<(u64, Vec<u8>), Pace>);

#[derive(Debug)]
struct Pace {
    /// The rest for its latest copy. It begins when the one before has ended.
    rest: Range<Instant>,
    /// Its latest change, unless that is copied.
    changed_at: Option<Instant>,
}

impl Pacer {
    pub(super) fn note_change(&mut self, keyspace: u64, key: Vec<u8>, now: Instant) {
        self.pace(keyspace, key, now).changed_at = Some(now);
    }

    pub(super) fn note_copy(&mut self, keyspace: u64, key: Vec<u8>, bytes: usize, now: Instant) {
        let pace = self.pace(keyspace, key, now);
        let length = MIN_REST.max(REST_PER_BYTE * bytes.try_into().unwrap_or(u32::MAX));
        let start = pace.rest.end.max(now);
        *pace = Pace { rest: start..start + length, changed_at: None };
    }

    /// The changed keys whose turn has come, by keyspace. They stay due until they are copied.
    pub(super) fn due(&mut self, now: Instant) -> BTreeMap<u64, Words> {
        self.0.retain(|_, pace| pace.changed_at.is_some() || now < pace.rest.end);
        let mut due = BTreeMap::<u64, Words>::new();
        for ((keyspace, key), Pace { rest, changed_at }) in &self.0 {
            if changed_at.is_some_and(|at| (at + QUIET).clamp(rest.start, rest.end) <= now) {
                due.entry(*keyspace).or_default().push(key.clone());
            }
        }
        due
    }

    pub(super) fn waiting(&self) -> usize {
        self.0.values().filter(|pace| pace.changed_at.is_some()).count()
    }

    fn pace(&mut self, keyspace: u64, key: Vec<u8>, now: Instant) -> &mut Pace {
        self.0.entry((keyspace, key)).or_insert(Pace { rest: now..now, changed_at: None })
    }
}

//! A key that is written once, with a TTL. Its replies are compared with the true time.

use crate::hardware::queue::MS;
use crate::small::adversary::{Verdict, demand};

/// All times are true ones, in nanoseconds.
#[derive(Debug)]
pub(super) struct Lifetime {
    ttl: u64,
    sent_at: u64,
    acknowledged_at: Option<u64>,
    /// A read has missed it after it was acknowledged.
    is_gone: bool,
}

/// What was known when a read was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Read {
    sent_at: u64,
    was_acknowledged: bool,
    was_gone: bool,
}

/// The reply to a read.
#[derive(Clone, Copy, Debug)]
pub(super) enum Seen {
    Missing,
    Present,
    /// It is there for this many milliseconds more.
    Remaining(u64),
}

/// By how much the faults so far allow a key to end at the wrong time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Allowance {
    pub(super) early: u64,
    pub(super) late: u64,
}

impl Lifetime {
    pub(super) fn new(ttl: u64, sent_at: u64) -> Self {
        Self { ttl, sent_at, acknowledged_at: None, is_gone: false }
    }

    pub(super) fn note_acknowledged(&mut self, now: u64) {
        self.acknowledged_at = Some(now);
    }

    pub(super) fn read(&self, now: u64) -> Read {
        let was_acknowledged = self.acknowledged_at.is_some();
        Read { sent_at: now, was_acknowledged, was_gone: self.is_gone }
    }

    pub(super) fn check(&mut self, read: Read, seen: Seen, now: u64, by: Allowance) -> Verdict {
        let Some(acknowledged_at) = self.acknowledged_at.filter(|_| read.was_acknowledged) else {
            return Ok(());
        };
        // The clock of a log may gain or lose one part in a thousand, and counts milliseconds.
        let error = (now - self.sent_at) / 1_000 + 3 * MS;
        let earliest = (self.sent_at + self.ttl).saturating_sub(by.early + error);
        let latest = acknowledged_at + self.ttl + by.late + error;
        // The span in which the key ends, according to the reply.
        let ends = match seen {
            Seen::Missing => 0..=now,
            Seen::Present => read.sent_at..=u64::MAX,
            Seen::Remaining(millis) => read.sent_at + millis * MS..=now + millis * MS,
        };
        demand(*ends.end() >= earliest, "NotEarly", || {
            format!("a key ends by {} ms, but lives until {} ms", ends.end() / MS, earliest / MS)
        })?;
        demand(*ends.start() <= latest, "NotLate", || {
            format!("a key lives until {} ms, but ends by {} ms", ends.start() / MS, latest / MS)
        })?;
        let is_missing = matches!(seen, Seen::Missing);
        self.is_gone |= is_missing;
        demand(is_missing || !read.was_gone, "NoReturn", || "an expired key is back".into())
    }
}

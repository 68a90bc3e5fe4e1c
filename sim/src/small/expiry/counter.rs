//! A counter that only grows. So each reply tells which writes it has seen.

use crate::small::adversary::{Verdict, demand};

#[derive(Debug, Default)]
pub(super) struct Counter {
    increments: i64,
    /// Each value that a client has seen before any higher one, and the true time of that.
    seen: Vec<(i64, u64)>,
}

/// A command on the counter.
#[derive(Clone, Copy, Debug)]
pub(super) struct Use {
    is_increment: bool,
    /// It has to see this value, or a later one.
    min: i64,
}

impl Counter {
    /// A command is sent. It has to see what any client has seen until the time `fresh_at`.
    pub(super) fn note_sent(&mut self, is_increment: bool, fresh_at: u64) -> Use {
        self.increments += i64::from(is_increment);
        let seen = self.seen.iter().rfind(|(_, at)| *at <= fresh_at);
        Use { is_increment, min: seen.map_or(0, |(value, _)| *value) }
    }

    /// Judges a reply. `before` is the reply to an earlier command of the same pipeline.
    pub(super) fn check(&mut self, command: Use, before: i64, value: i64, now: u64) -> Verdict {
        let min = command.min.max(before) + i64::from(command.is_increment);
        demand(value >= min, "NoStaleRead", || format!("the counter is {value}, not {min}"))?;
        demand(value <= self.increments, "AtMostOnce", || {
            format!("the counter is {value} after {} increments", self.increments)
        })?;
        if self.seen.last().is_none_or(|(last, _)| value > *last) {
            self.seen.push((value, now));
        }
        Ok(())
    }
}

//! What the driver measures for its engine: the process, and the capacity of the node.

use std::time::Duration;

use driftless_core::budget::{Holder, Report};
use driftless_core::command::connection::Measured;
use driftless_core::room::Capacity;
use driftless_core::{Instant, Span};

use super::Driver;
use crate::usage::{thread_time, usage};

/// Greatest age of the measurements of this process.
const MEASURE_EVERY: Span = Span::millis(1_000);
/// Greatest age of what a busy engine knows of the limits, and of the other engines.
const FRESH_FOR: Span = Span::millis(5);

/// A turn with more processor time than this is logged, at the level `debug`.
const LONG_TURN: Duration = Duration::from_millis(1);

impl Driver {
    /// Reads the processor time of this thread, and logs a long turn since `before`. Does so only
    /// if the log has such messages.
    pub(super) fn measure_turn(&self, before: Option<Duration>) -> Option<Duration> {
        let now = tracing::enabled!(tracing::Level::DEBUG).then(thread_time)?;
        let took = now.saturating_sub(before.unwrap_or(now));
        if took >= LONG_TURN {
            tracing::debug!(engine = self.id.0, "a turn took {} us", took.as_micros());
        }
        Some(now)
    }

    pub(super) fn measure(&mut self, now: Instant) -> Measured {
        if self.process_due <= now {
            self.process = usage();
            self.process_due = now.plus(MEASURE_EVERY);
        }
        Measured {
            busy: self.busy,
            input_bytes: self.clients.received,
            output_bytes: self.clients.sent,
            refused_clients: self.clients.refused,
            datagrams: self.inbox.datagrams(),
            process: self.process,
        }
    }

    /// Publishes what this engine holds. Returns what the node holds, if that has changed.
    pub(super) fn memory_report(&mut self, max_memory: u64) -> Option<Box<Report>> {
        let (memory, engine) = (&self.runtime_settings.memory, &self.engine);
        let held = engine.books().all_held().with(Holder::Keys, engine.usage().memory as usize);
        let held = held.with(Holder::Links, self.peers.bytes() + engine.unsent_bytes());
        memory.note_engine(self.id, held, engine.evicted_clients());
        let report = memory.report(max_memory);
        (std::mem::replace(&mut self.memory, report) != report).then(|| Box::new(report))
    }

    /// The capacity for the next turn, if a new one is due.
    #[inline]
    pub(super) fn capacity(&mut self, now: Instant) -> Option<Capacity> {
        (now >= self.capacity_due).then(|| {
            self.capacity_due = now.plus(FRESH_FOR);
            let capacities = &self.runtime_settings.capacities;
            capacities.exchange(self.id, self.engine.usage(), self.disk.room())
        })
    }
}

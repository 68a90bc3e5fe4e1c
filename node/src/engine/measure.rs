//! What the driver measures for its engine: the process, and the capacity of the node.

use std::io::{self, ErrorKind};
use std::sync::atomic::Ordering;
use std::time::Duration;

use driftless_core::budget::{Heap, Holder, Report};
use driftless_core::command::connection::Measured;
use driftless_core::headroom::Capacity;
use driftless_core::{Instant, Span};

use super::Driver;
use super::recover::too_large;
use crate::error::NodeError;
use crate::system::usage::{thread_time, usage};

/// Greatest age of the measurements of this process.
const MEASURE_EVERY: Span = Span::millis(1_000);
/// Greatest age of what a busy engine knows of the limits, and of the other engines.
const FRESH_FOR: Span = Span::millis(5);

/// A turn with more processor time than this is logged, at the level `debug`.
const LONG_TURN: Duration = Duration::from_millis(1);

/// The memory that the logs demand. A node that has had room for it need not stop, even if a lower
/// `maxmemory` makes it too much: closing clients brings that room back.
#[derive(Debug, Default)]
pub(super) struct Demand {
    /// Its bytes when the heap last had room.
    fitted: usize,
    /// Whether it is larger now, and the heap is short.
    has_grown: bool,
}

impl Demand {
    fn note(&mut self, bytes: usize, is_short: bool) {
        if !is_short {
            self.fitted = bytes;
        }
        self.has_grown = bytes > self.fitted + self.fitted / 64;
    }
}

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
            if self.clients.threads.is_empty()
                && let Some(cores) = self.process.and_then(|it| self.saturation.measure(now, it))
            {
                self.status.spare_cores[usize::from(self.id.0)].store(cores, Ordering::Relaxed);
            }
        }
        Measured {
            busy: self.busy,
            input_bytes: self.clients.received,
            output_bytes: self.clients.sent,
            // The node counts them, and readers add up all engines.
            refused_clients: if self.id.0 == 0 {
                self.runtime_settings.admission.refused()
            } else {
                0
            },
            datagrams: self.inbox.datagrams(),
            process: self.process,
        }
    }

    /// The news about the memory of the node.
    pub(super) fn memory_inputs(
        &mut self,
        max_memory: u64,
        now: Instant,
    ) -> (Option<Box<Report>>, Option<Box<Heap>>) {
        let report = self.memory_report(max_memory);
        let settings = &self.runtime_settings;
        let held = self.memory.held;
        // Keys that do not count towards `maxmemory` are known all the same.
        let data = self.engine.headroom().map_or(0, |headroom| headroom.used.data as usize);
        let accounted = held.with(Holder::Keys, held.by(Holder::Keys).max(data));
        let heap = settings.capacities.bound().and_then(|it| self.heap.measure(now, it, accounted));
        let demanded = accounted.by(Holder::Keys) + accounted.by(Holder::Snapshots);
        self.demand.note(demanded, self.heap.is_short());
        let accounts = self.engine.accounts();
        heap.inspect(|heap| {
            settings.capacities.note_heap(self.id, heap, accounts.is_defragmenting(), now);
        });
        self.clients.measure_sockets(accounts.budget().share(Holder::Input), now);
        let news =
            heap.filter(|heap| heap.may_be_fragmented() || accounts.heap().may_be_fragmented());
        (report, news.map(Box::new))
    }

    /// Fails if the node cannot hold the keys that its logs demand.
    #[inline]
    pub(super) fn check_memory(&self) -> Result<(), NodeError> {
        let outgrown = self.demand.has_grown.then(|| self.engine.outgrown_by()).flatten();
        let Some(keys) = outgrown else { return Ok(()) };
        let problem = too_large(keys, self.engine.accounts().heap().limit);
        Err(NodeError::system("out of memory")(io::Error::new(ErrorKind::OutOfMemory, problem)))
    }

    /// Publishes what this engine holds. Returns what the node holds, if that has changed.
    fn memory_report(&mut self, max_memory: u64) -> Option<Box<Report>> {
        let memory = &self.runtime_settings.memory;
        let engine = &self.engine;
        let held = engine.accounts().all_held().with(Holder::Keys, engine.usage().memory as usize);
        let links = self.peers.bytes() + engine.unsent_bytes() + engine.arriving_bytes();
        let held = held.with(Holder::Links, links);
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
            capacities.exchange(self.id, self.engine.usage(), self.disk.headroom())
        })
    }
}

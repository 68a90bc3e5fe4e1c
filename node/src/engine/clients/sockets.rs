//! Measures what the system buffers for the sockets of clients. A container pays for that too.
//!
//! Unsent replies count as output of their client. Received commands do not, because the node
//! itself lets them wait. Once they exceed the share of input, the fullest buffers shrink instead.

use driftless_core::{Instant, Span};

use super::Clients;
use crate::net;

/// The time that passes for each socket that is measured, a hundred times what that takes.
const EACH: Span = Span(100_000);
/// The least time between two sweeps over all sockets, and the most that one step makes up for.
const SWEEP_EVERY: Span = Span::millis(100);
/// The receive buffer of a socket that has held too much.
const NARROW_BYTES: usize = 64 << 10;

/// A sweep over the sockets of an engine.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    /// The next client, and when its turn has come.
    next: usize,
    due: Instant,
    /// The traffic of the engine when the sweep began.
    traffic: u64,
    /// Bytes in the buffers so far.
    found: net::Buffered,
    /// Whether an I/O thread was using a socket.
    has_skipped: bool,
}

impl Clients {
    /// Measures the next sockets. An idle engine with empty ones measures none.
    pub(in crate::engine) fn measure_sockets(&mut self, input_share: usize, now: Instant) {
        let Sweep { next, due, found, has_skipped, .. } = self.sweep;
        let places = self.open.capacity();
        let traffic = self.received + self.sent;
        if next >= places {
            if traffic != self.sweep.traffic || found != net::Buffered::default() || has_skipped {
                self.sweep = Sweep { due: due.plus(SWEEP_EVERY), traffic, ..Sweep::default() };
            }
        } else if now > due {
            let end = places.min(next + (now.since(due).min(SWEEP_EVERY).0 / EACH.0) as usize);
            self.sweep.next = end;
            self.sweep.due = now;
            (next..end).for_each(|id| self.measure_socket(id, input_share));
        }
    }

    fn measure_socket(&mut self, id: usize, input_share: usize) {
        let connection = self.open.get_mut(id).and_then(|client| client.connection.as_mut());
        let Some(connection) = connection else { return };
        let found = &mut self.sweep.found;
        let unsent = connection.with_socket(|socket| {
            let own = net::buffered(socket);
            found.received += own.received;
            found.unsent += own.unsent;
            if found.received > input_share && own.received > 2 * NARROW_BYTES {
                net::limit_received(socket, NARROW_BYTES);
            }
            own.unsent
        });
        self.sweep.has_skipped |= unsent.is_none() && !connection.is_local();
        if unsent.is_some_and(|bytes| connection.note_in_socket(bytes)) {
            self.note_buffers(id as u32);
        }
    }
}

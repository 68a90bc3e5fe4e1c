//! Links with a round trip and a bandwidth. Their threads sleep until bytes are due, so a delay
//! costs no CPU time.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::Scope;
use std::time::{Duration, Instant};

use super::lock;
use crate::table::pause;

/// The bytes in flight on one connection: the largest TCP send buffer of Linux by default.
const WINDOW: usize = 4 << 20;
/// The backlog of a wire at which senders wait, so that one connection does not block the others.
const BACKLOG: Duration = Duration::from_millis(10);

/// The speed of the link between two nodes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Link {
    pub(super) round_trip: Duration,
    /// In each direction.
    pub(super) bytes_per_s: u64,
}

/// One direction of a link. Its connections share the bandwidth.
pub(super) struct Wire {
    link: Link,
    busy_until: Mutex<Instant>,
    bytes: AtomicU64,
}

impl Wire {
    pub(super) fn new(link: Link) -> Arc<Self> {
        Arc::new(Self { link, busy_until: Mutex::new(Instant::now()), bytes: AtomicU64::new(0) })
    }

    /// The bytes that it has carried.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Puts bytes behind all others. Returns when the last of them leaves.
    fn enqueue(&self, bytes: u64) -> Instant {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        let length = Duration::from_nanos(bytes * 1_000_000_000 / self.link.bytes_per_s);
        let mut busy_until = lock(&self.busy_until);
        *busy_until = Instant::now().max(*busy_until) + length;
        *busy_until
    }
}

/// The bytes of one sender on a wire. Those in flight still arrive after it is dropped.
pub(super) struct Flow {
    wire: Arc<Wire>,
    packets: Sender<Timed<Vec<u8>>>,
    /// The lengths of delivered packets.
    acknowledgements: Receiver<Timed<usize>>,
    in_flight: usize,
}

/// Something on its way.
struct Timed<T> {
    arrival: Instant,
    content: T,
}

impl<T> Timed<T> {
    fn wait(self) -> T {
        pause(self.arrival.saturating_duration_since(Instant::now()));
        self.content
    }
}

impl Flow {
    /// `deliver` gets each packet when it arrives, until it returns false.
    pub(super) fn new<'s>(
        scope: &'s Scope<'s, '_>,
        wire: Arc<Wire>,
        mut deliver: impl FnMut(&[u8]) -> bool + Send + 's,
    ) -> Self {
        let (packets, on_the_way) = channel::<Timed<Vec<u8>>>();
        let (acknowledge, acknowledgements) = channel();
        let one_way = wire.link.round_trip / 2;
        scope.spawn(move || {
            for packet in on_the_way.into_iter().map(Timed::wait).take_while(|it| deliver(it)) {
                let arrival = Instant::now() + one_way;
                _ = acknowledge.send(Timed { arrival, content: packet.len() });
            }
        });
        Self { wire, packets, acknowledgements, in_flight: 0 }
    }

    /// Sends a packet, once the window has room. Returns false if the receiver has gone.
    pub(super) fn send(&mut self, packet: &[u8]) -> bool {
        while self.in_flight >= WINDOW {
            let Ok(acknowledgement) = self.acknowledgements.recv() else { return false };
            self.in_flight -= acknowledgement.wait();
        }
        self.in_flight += packet.len();
        let departure = self.wire.enqueue(packet.len() as u64);
        let arrival = departure + self.wire.link.round_trip / 2;
        let is_open = self.packets.send(Timed { arrival, content: packet.to_vec() }).is_ok();
        pause(departure.saturating_duration_since(Instant::now() + BACKLOG));
        is_open
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends packets of 1 MiB. Returns the milliseconds until all have arrived, in their order.
    fn transfer(packets: u8, round_trip_ms: u64, bytes_per_s: u64) -> u128 {
        let round_trip = Duration::from_millis(round_trip_ms);
        let begun = Instant::now();
        let mut arrived = Vec::new();
        std::thread::scope(|scope| {
            let mut flow = Flow::new(scope, Wire::new(Link { round_trip, bytes_per_s }), |it| {
                arrived.push(it[0]);
                true
            });
            assert!((0..packets).all(|number| flow.send(&vec![number; 1 << 20])));
        });
        assert_eq!(arrived, (0..packets).collect::<Vec<_>>());
        begun.elapsed().as_millis()
    }

    #[test]
    fn delay_bandwidth_and_window_each_limit_a_flow() {
        assert!(transfer(1, 100, u64::MAX) >= 50);
        assert!(transfer(4, 0, 40 << 20) >= 100);
        assert!(transfer(9, 40, u64::MAX) >= 100, "two windows wait for a round trip each");
    }
}

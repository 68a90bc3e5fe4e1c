//! Questions and their replies on the way.

use std::net::SocketAddr;

use driftless_core::rng::Rng;
use driftless_core::start::{Greeting, Question};
use driftless_core::{Instant, Span};

use super::plan::{host_at, resolve};

/// The time after which a driver gives a handshake up.
const TIMEOUT_MS: u64 = 1_000;

/// The process that has asked a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Asker {
    Host {
        host: usize,
        boot: u32,
    },
    /// The order that began at this time.
    Operator(Instant),
}

#[derive(Debug)]
pub(super) struct Flight {
    pub(super) asker: Asker,
    pub(super) question: Question,
    pub(super) leg: Leg,
    due: Instant,
}

#[derive(Debug)]
pub(super) enum Leg {
    Out,
    Back { reply: Option<Box<Greeting>>, made_at: Instant },
}

impl Flight {
    pub(super) fn address(&self) -> SocketAddr {
        resolve(&self.question.to)
    }

    pub(super) fn receiver(&self) -> usize {
        host_at(self.address())
    }
}

#[derive(Debug)]
pub(super) struct Network {
    rng: Rng,
    flights: Vec<Flight>,
}

impl Network {
    pub(super) fn new(rng: Rng) -> Self {
        Self { rng, flights: Vec::new() }
    }

    pub(super) fn ask(&mut self, asker: Asker, question: Question, now: Instant) {
        let due = now.plus(Span::millis(self.rng.up_to(100)));
        self.flights.push(Flight { asker, question, leg: Leg::Out, due });
    }

    /// Sends a reply back. Without one, the port refuses at once, or the asker times out.
    pub(super) fn reply(&mut self, flight: Flight, reply: Option<Greeting>, now: Instant) {
        let times_out = reply.is_none() && self.rng.chance(1, 3);
        let delay = if times_out { TIMEOUT_MS } else { self.rng.up_to(100) };
        let leg = Leg::Back { reply: reply.map(Box::new), made_at: now };
        self.flights.push(Flight { leg, due: now.plus(Span::millis(delay)), ..flight });
    }

    pub(super) fn take_due(&mut self, now: Instant) -> Vec<Flight> {
        self.flights.extract_if(.., |it| it.due <= now).collect()
    }
}

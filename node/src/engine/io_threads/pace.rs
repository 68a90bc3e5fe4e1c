//! Lets the commands of many clients gather, as a network card moderates its interrupts.
//!
//! An engine that waits for its I/O threads would take a turn for every few commands, and spend
//! most of its time on waking and being woken. So turns keep a distance that grows with the number
//! of active clients. It is far shorter than the time to serve them all, and so bounds no rate.

use std::time::Duration;

use driftless_core::{Instant, Span};

use crate::inbox::Token;

/// Clients count as active if they were ready in the last window of this length.
const WINDOW: Span = Span::millis(20);
/// The distance between two turns, for each active client.
const EACH: Span = Span(1_000);
/// No system sleeps for less, so fewer clients are never delayed.
const SHORTEST: Span = Span(50_000);
const LONGEST: Span = Span(250_000);

/// Decides when an engine with I/O threads takes its next turn.
#[derive(Debug, Default)]
pub(in crate::engine) struct Pace {
    /// The number of the present window, and by client that of the last one in which it was ready.
    window: u64,
    ready_in: Vec<u64>,
    /// The clients of this window so far, and the distance by those of the one before.
    clients: u64,
    distance: Span,
    next_turn: Instant,
}

impl Pace {
    /// A turn begins with these sources.
    pub(in crate::engine) fn note(&mut self, tokens: &[Token], now: Instant) {
        let window = 1 + now.0 / WINDOW.0;
        if window != self.window {
            let active = if window == self.window + 1 { self.clients } else { 0 };
            self.distance = Span(active * EACH.0).min(LONGEST);
            self.window = window;
            self.clients = 0;
        }
        for token in tokens {
            let Token::Client(id) = *token else { continue };
            self.ready_in.resize(self.ready_in.len().max(id as usize + 1), 0);
            let before = std::mem::replace(&mut self.ready_in[id as usize], window);
            self.clients += u64::from(before != window);
            self.next_turn = now.plus(self.distance);
        }
    }

    /// How long an engine without further work should now sleep.
    pub(in crate::engine) fn pause(&self, now: Instant) -> Option<Duration> {
        let left = self.next_turn.0.saturating_sub(now.0);
        (left >= SHORTEST.0).then(|| Duration::from_nanos(left))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_short_turns_of_many_recent_clients_are_followed_by_a_pause() {
        for (clients, windows_later, turn_us, pause_us) in [
            (1, 1, 0, None),
            (40, 1, 0, None),
            (200, 1, 30, Some(170)),
            (200, 1, 190, None),
            (200, 2, 0, None),
            (900, 1, 0, Some(250)),
        ] {
            let mut pace = Pace::default();
            let now = Instant(windows_later * WINDOW.0);
            let tokens: Vec<_> = (0..clients).cycle().take(1_000).map(Token::Client).collect();
            pace.note(&tokens, Instant(0));
            pace.note(&tokens[..1], now);
            let pause = pace.pause(now.plus(Span(turn_us * 1_000)));
            assert_eq!(pause, pause_us.map(Duration::from_micros), "{clients} clients");
        }
    }
}

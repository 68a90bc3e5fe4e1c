//! **`ExactlyOnce`**: a write that was sent once takes effect at most once, however often it was
//! forwarded.
//!
//! Ongaro's thesis, section 6.3 (sessions and serial numbers). Here a forwarded write carries its
//! node, boot and sequence number. Two checks need no search. A value built by APPEND shows each
//! token once, in the order of the log. A counter that is only incremented never exceeds the sum of
//! all increments sent.
//!
//! Finds: `RetryNotDeduplicated`. It also finds `LifeReused`, the opposite mistake: a new write
//! mistaken for an old one shows in `Linearizable`.

use crate::check::cluster_view::Violations;
use crate::check::history::{self, History, KeyId, Kind, OperationId, Reply};
use crate::check::reply_matches_commit::{LogPosition, ReplyMatchesCommit};

/// The name in violations.
pub(crate) const NAME: &str = "ExactlyOnce";

#[derive(Clone, Copy, Debug, Default)]
struct Counter {
    /// The sum of all increments that were sent and not refused.
    sent: i64,
    /// Whether another command has ever written the key, which is then no counter.
    other: bool,
}

/// The sum of increments of each key.
#[derive(Debug, Default)]
pub(crate) struct ExactlyOnce {
    counters: Vec<Counter>,
}

impl ExactlyOnce {
    /// A client sends an operation.
    pub(crate) fn invoked(&mut self, id: OperationId, history: &History) {
        let operation = history.operation(id);
        let counter = self.counter_mut(operation.key);
        match operation.kind {
            Kind::Increment if operation.number >= 0 => {
                counter.sent = counter.sent.saturating_add(operation.number);
            }
            Kind::Get | Kind::GetStale | Kind::Delete | Kind::Expire => (),
            _ => counter.other = true,
        }
    }

    /// An operation has been answered, and the history has the reply.
    pub(crate) fn completed(
        &mut self,
        id: OperationId,
        history: &History,
        log: &ReplyMatchesCommit,
        found: &mut Violations,
    ) {
        let operation = history.operation(id);
        let counter = self.counter_mut(operation.key);
        let shown = match (&operation.reply, operation.kind) {
            (Reply::Refused, Kind::Increment) => {
                counter.sent = counter.sent.saturating_sub(operation.number.max(0));
                return;
            }
            (Reply::Integer(sum), Kind::Increment) => Some(*sum),
            (Reply::Value(value), Kind::Get | Kind::GetStale) if !counter.other => {
                std::str::from_utf8(value).ok().and_then(|text| text.parse().ok())
            }
            (Reply::Value(value), Kind::Get | Kind::GetStale | Kind::GetSet) => {
                in_order(value, operation.key, history, log, found);
                return;
            }
            _ => return,
        };
        let sent = counter.sent;
        if shown.is_some_and(|sum| sum > sent && !counter.other) {
            found.report(NAME, || {
                format!("{}, but all increments add up to {sent}", history.show_replied(operation))
            });
        }
    }

    fn counter_mut(&mut self, key: KeyId) -> &mut Counter {
        let at = key.0 as usize;
        if at >= self.counters.len() {
            self.counters.resize(at + 1, Counter::default());
        }
        &mut self.counters[at]
    }
}

/// Checks the tokens of a value that was built by APPEND.
fn in_order(
    value: &[u8],
    key: KeyId,
    history: &History,
    log: &ReplyMatchesCommit,
    found: &mut Violations,
) {
    let mut before: Option<(LogPosition, u32)> = None;
    history::tokens(value, |token, _| {
        let Some(copies) = log.copies(token) else { return };
        let twice =
            |(order, earlier): &(LogPosition, u32)| *earlier == token || *order > copies.last;
        if let Some((_, earlier)) = before.filter(twice) {
            found.report(NAME, || {
                let key = history.name(key);
                let [later, earlier] = [token, earlier].map(|it| history.show_writer(it));
                format!("{key:?} shows {later} after {earlier}: twice, or out of order")
            });
        }
        before = Some((copies.first, token));
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::Fixture;
    use crate::check::history::token;

    fn appended() -> Fixture {
        let mut fixture = Fixture::new(1);
        for number in 1..=2 {
            let write = fixture.asks(Kind::Append, "k", &token(number));
            fixture.commit_alone(&token(number));
            fixture.replied(write, Reply::Integer(12 * i64::from(number)));
        }
        fixture
    }

    fn shows(fixture: &mut Fixture, key: &str, value: &[u8]) {
        let read = fixture.asks(Kind::Get, key, b"");
        fixture.replied(read, Reply::Value(value.to_vec()));
    }

    #[test]
    fn appended_values_in_the_order_of_the_log_are_fine() {
        let mut fixture = appended();
        shows(&mut fixture, "k", &[token(1), token(2)].concat());
        fixture.clean();
    }

    #[test]
    fn a_value_appended_twice_is_found() {
        let mut fixture = appended();
        shows(&mut fixture, "k", &[token(1), token(2), token(2)].concat());
        fixture.violates(NAME);
    }

    #[test]
    fn a_counter_never_exceeds_what_was_added() {
        let mut fixture = Fixture::new(1);
        let first = fixture.asks_with(Kind::Increment, "c", b"", 2);
        fixture.replied(first, Reply::Integer(2));
        let second = fixture.asks_with(Kind::Increment, "c", b"", 3);
        fixture.replied(second, Reply::Refused);
        shows(&mut fixture, "c", b"2");
        fixture.clean();
        shows(&mut fixture, "c", b"4");
        fixture.violates(NAME);
    }
}

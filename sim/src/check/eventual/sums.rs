//! **`Sums`**: a counter never exceeds its increments, and ends at their sum.
//!
//! Each increment of a counter is another power of 4. So its value tells how often each one was
//! applied, even though the outcome of some is unknown.
//!
//! Finds: `SlotsOfOneActorAddUp`, `TakenWriteRepeated`.

use super::shown::{Shown, integer};
use crate::check::cluster_view::Violations;

/// The name in violations.
pub const NAME: &str = "Sums";

/// The increments of one counter. Their sum fits into a score.
const DIGITS: usize = 24;
/// The names of counters begin with this.
const PREFIX: &str = "sum";

/// What its client knows about an increment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Unknown,
    Refused,
    Done,
}

/// The increments of all counters, in the order in which they were sent.
#[derive(Debug, Default)]
pub(super) struct Sums {
    increments: Vec<Outcome>,
}

impl Sums {
    /// The next increment: its number and its command. Counters are strings, fields and scores in
    /// turn.
    pub(super) fn next(&mut self) -> (usize, String) {
        let number = self.increments.len();
        self.increments.push(Outcome::Unknown);
        let (counter, amount) = (number / DIGITS, 1_u64 << (2 * (number % DIGITS)));
        let command = match counter % 3 {
            0 => format!("INCRBY {PREFIX}{counter} {amount}"),
            1 => format!("HINCRBY {PREFIX}{counter} field {amount}"),
            _ => format!("ZINCRBY {PREFIX}{counter} {amount} member"),
        };
        (number, command)
    }

    pub(super) fn answered(&mut self, number: usize, outcome: Outcome) {
        self.increments[number] = outcome;
    }

    /// The names of all counters.
    pub(super) fn counters(&self) -> impl Iterator<Item = String> + use<> {
        (0..self.increments.len().div_ceil(DIGITS)).map(|counter| format!("{PREFIX}{counter}"))
    }

    /// Checks a key, if it is a counter. `is_whole`: it must have all increments that were done.
    pub(super) fn check(
        &self,
        (name, shown): (&[u8], Option<&Shown>),
        is_whole: bool,
        found: &mut Violations,
    ) {
        let counter = name.strip_prefix(PREFIX.as_bytes()).and_then(integer);
        let Some(own) = counter.and_then(|it| self.increments.chunks(DIGITS).nth(it as usize))
        else {
            return;
        };
        let element = shown.and_then(|shown| shown.elements.values().next());
        let value = element.map_or(Some(0), |element| integer(&element.value)).unwrap_or(-1);
        for digit in 0..32 {
            let (times, outcome) = (value >> (2 * digit) & 3, own.get(digit));
            let is_right = match outcome {
                None | Some(Outcome::Refused) => times == 0,
                Some(Outcome::Done) if is_whole => times == 1,
                Some(_) => times <= 1,
            };
            if !is_right {
                let name = name.escape_ascii();
                return found.report(NAME, || {
                    format!("{name} is {value}: it has 4^{digit} {times} times, {outcome:?}")
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::store::Kind;

    use super::*;
    use crate::check::eventual::shown::Element;

    fn is_right(value: i64, is_whole: bool) -> bool {
        let (mut sums, mut found) = (Sums::default(), Violations::default());
        for outcome in [Outcome::Done, Outcome::Unknown, Outcome::Refused] {
            let (number, _) = sums.next();
            sums.answered(number, outcome);
        }
        let mut shown = Shown::new(Kind::String);
        shown.elements.insert(Vec::new(), Element::lasting(value.to_string().into_bytes()));
        sums.check((b"sum0", Some(&shown)), is_whole, &mut found);
        found.list().is_empty()
    }

    #[test]
    fn each_increment_counts_at_most_once_and_in_the_end_an_answered_one_does() {
        let right = |is_whole| (0..100).filter(|it| is_right(*it, is_whole)).collect::<Vec<_>>();
        assert_eq!(right(false), [0, 1, 4, 5]);
        assert_eq!(right(true), [1, 5]);
    }
}

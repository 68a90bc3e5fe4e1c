//! **`Sums`**: a counter never exceeds its increments, and ends at their sum.
//!
//! Each increment of a counter is another power of 4. So its value tells how often each one was
//! applied, even though the outcome of some is unknown.
//!
//! Finds: `SlotsOfOneActorAddUp`, `TakenWriteRepeated`.

use driftless_core::crdt::RecordContent;
use driftless_core::store::Type;

use super::ledger::{Kept, Place, Written};
use super::partition::Partition;
use super::shown::{Shown, integer};
use crate::check::cluster_view::Violations;
use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const NAME: &str = "Sums";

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
        (number, command(number / DIGITS, number % DIGITS))
    }

    pub(super) fn replied(&mut self, number: usize, outcome: Outcome) {
        self.increments[number] = outcome;
    }

    /// The names of all counters.
    pub(super) fn counters(&self) -> impl Iterator<Item = String> + use<> {
        (0..self.increments.len().div_ceil(DIGITS)).map(|counter| format!("{PREFIX}{counter}"))
    }

    /// Checks a key, if it is a counter. `may_lack`: whether a digit's increment may be missing.
    pub(super) fn check(
        &self,
        (name, shown): (&[u8], Option<&Shown>),
        may_lack: impl Fn(usize) -> bool,
        found: &mut Violations,
    ) {
        let Some(counter) = name.strip_prefix(PREFIX.as_bytes()).and_then(integer) else { return };
        let Some(own) = self.increments.chunks(DIGITS).nth(counter as usize) else { return };
        let element = shown.and_then(|shown| shown.elements.values().next());
        let value = element.map_or(Some(0), |element| integer(&element.value)).unwrap_or(-1);
        for digit in 0..32 {
            let times = value >> (2 * digit) & 3;
            let outcome = own.get(digit);
            let expected = match outcome {
                None if times > 0 => "was never sent",
                Some(Outcome::Refused) if times > 0 => "was refused",
                Some(_) if times > 1 => "was sent once",
                Some(Outcome::Done) if times == 0 && !may_lack(digit) => "was acknowledged",
                _ => continue,
            };
            let name = name.escape_ascii();
            let command = command(counter as usize, digit);
            return found.report(NAME, || {
                format!("`{command}` {expected}, but {name} is {value}, which has it {times} times")
            });
        }
    }
}

/// Why a counter may lack the increment of a digit: a slot with it was lost or evicted.
pub(super) fn excuse(partition: &Partition, counter: &Place, digit: usize) -> Option<Excuse> {
    let has_it = |it: &&Written| {
        let RecordContent::Slot { kind, amount } = it.record.content else { return false };
        let sum =
            if kind == Type::SortedSet { f64::from_bits(amount as u64) as i128 } else { amount };
        sum >> (2 * digit) & 3 != 0
    };
    let slots: Vec<_> = partition.ledger.at(counter).filter(has_it).collect();
    if slots.iter().any(|it| it.itself == Kept::Excused) {
        return Some(Excuse::ReplicaGone);
    }
    let is_buried = |slot: &&Written| partition.ledger.at(counter).any(|it| it.buries(slot));
    (partition.evicted.contains(counter) && slots.iter().all(is_buried)).then_some(Excuse::Evicted)
}

fn command(counter: usize, digit: usize) -> String {
    let amount = 1_u64 << (2 * digit);
    match counter % 3 {
        0 => format!("INCRBY {PREFIX}{counter} {amount}"),
        1 => format!("HINCRBY {PREFIX}{counter} field {amount}"),
        _ => format!("ZINCRBY {PREFIX}{counter} {amount} member"),
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::check::eventual::shown::Element;

    fn is_right(value: i64, is_whole: bool) -> bool {
        let mut sums = Sums::default();
        let mut found = Violations::default();
        for outcome in [Outcome::Done, Outcome::Unknown, Outcome::Refused] {
            let (number, _) = sums.next();
            sums.replied(number, outcome);
        }
        let mut shown = Shown::new(Type::String);
        shown.elements.insert(Vec::new(), Element::lasting(value.to_string().into_bytes()));
        sums.check((b"sum0", Some(&shown)), |_| !is_whole, &mut found);
        found.list().is_empty()
    }

    #[test]
    fn each_increment_counts_at_most_once_and_in_the_end_an_answered_one_does() {
        let right = |is_whole| (0..100).filter(|it| is_right(*it, is_whole)).collect::<Vec<_>>();
        assert_eq!(right(false), [0, 1, 4, 5]);
        assert_eq!(right(true), [1, 5]);
    }
}

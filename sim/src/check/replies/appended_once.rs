//! **`AppendedOnce`**: a list shows each acknowledged write once and whole, and no refused one. The
//! writes of a connection appear in their order, and no read contradicts another.
//!
//! Each write appends its own number to a *journal*, once or several times. It may be a plain
//! command, a transaction or a script. Kingsbury and Alvaro, *Elle* (VLDB 2020), use such lists
//! because one read shows the whole history of its key.
//!
//! An eviction excuses the writes that were sent before it, and a power cut those that it took.
//!
//! Finds: `TransactionRepeated`.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::Span;
use driftless_core::resp::{Value, decode};

use crate::check::Moment;
use crate::check::losses::Losses;
use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const NAME: &str = "AppendedOnce";

/// The keys of the journals.
pub(crate) const JOURNALS: [&str; 2] = ["journal:a", "journal:b"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Unknown,
    /// It was acknowledged or read at this moment.
    Applied(Moment),
    Refused,
}

/// A command. Its number is its place among all commands.
#[derive(Clone, Copy, Debug)]
struct Command {
    journal: usize,
    /// The client, and the number of its earlier connections.
    connection: (usize, u32),
    sent: Moment,
    /// How old the reply to a read may be.
    stale: Option<Span>,
    /// The number of elements that it appends; 0 for a read.
    elements: usize,
    outcome: Outcome,
}

/// All commands on journals.
#[derive(Debug, Default)]
pub(crate) struct AppendedOnce {
    commands: Vec<Command>,
    connections: BTreeMap<usize, u32>,
    /// The longest list that was read, by its first write.
    longest: BTreeMap<usize, Vec<usize>>,
}

impl AppendedOnce {
    /// The number of the next command.
    pub(crate) fn next_number(&self) -> usize {
        self.commands.len()
    }

    /// A client sends a write that appends its number `elements` times.
    pub(crate) fn appends(&mut self, at: Moment, client: usize, journal: usize, elements: usize) {
        let connection = (client, self.connections.get(&client).copied().unwrap_or(0));
        let outcome = Outcome::Unknown;
        let command = Command { journal, connection, sent: at, stale: None, elements, outcome };
        self.commands.push(command);
    }

    /// A client sends a read of a whole journal.
    pub(crate) fn reads(&mut self, at: Moment, client: usize, journal: usize, stale: Option<Span>) {
        self.appends(at, client, journal, 0);
        self.commands.last_mut().expect("it was just added").stale = stale;
    }

    /// A connection has ended.
    pub(crate) fn gone(&mut self, client: usize) {
        *self.connections.entry(client).or_default() += 1;
    }

    /// A reply leaves a node. `Err` says what is wrong.
    pub(crate) fn replied(
        &mut self,
        at: Moment,
        number: usize,
        reply: &[u8],
        losses: &Losses,
    ) -> Result<(), String> {
        let Ok(Some((value, _))) = decode(reply) else { return Ok(()) };
        let Command { journal, elements, outcome, .. } = self.commands[number];
        let verdict = match value {
            Value::Array(list) if elements == 0 => {
                self.read(at, number, &list.map(|it| number_in(&it)).collect::<Vec<_>>(), losses)
            }
            Value::Error(_) if matches!(outcome, Outcome::Applied(_)) => {
                Err(format!("`RPUSH` of {number} was read, and then refused"))
            }
            Value::Error(_) => {
                self.commands[number].outcome = Outcome::Refused;
                Ok(())
            }
            _ => {
                self.applied(at, number);
                Ok(())
            }
        };
        verdict.map_err(|what| format!("{}: {what}", JOURNALS[journal]))
    }

    fn applied(&mut self, at: Moment, number: usize) {
        let outcome = &mut self.commands[number].outcome;
        if *outcome == Outcome::Unknown {
            *outcome = Outcome::Applied(at);
        }
    }

    fn read(
        &mut self,
        at: Moment,
        number: usize,
        list: &[usize],
        losses: &Losses,
    ) -> Result<(), String> {
        let read = self.commands[number];
        let shown = self.writes_in(list)?;
        let key = JOURNALS[read.journal];
        let earliest = Moment(read.sent.0.saturating_sub(read.stale.map_or(0, |span| span.0)));
        for (other, write) in self.commands.iter().enumerate() {
            let is_own = write.connection == read.connection && read.stale.is_none();
            if is_own && other > number && shown.contains(&other) {
                return Err(format!("`LRANGE` shows {other}, which its client appends later"));
            }
            let Outcome::Applied(known) = write.outcome else { continue };
            let is_due = write.journal == read.journal
                && write.elements > 0
                && (known < earliest || is_own && other < number);
            let is_excused = || {
                Excuse::Evicted.count_if(losses.is_evicted_since(key, write.sent))
                    || losses.excuses(key, (write.sent, known))
            };
            if is_due && !shown.contains(&other) && !is_excused() {
                return Err(format!("`LRANGE` lacks the acknowledged element {other}"));
            }
        }
        for write in shown {
            self.applied(at, write);
        }
        let Some(first) = list.first() else { return Ok(()) };
        let longest = self.longest.entry(*first).or_default();
        let fork = list.iter().zip(&*longest).position(|(one, other)| one != other);
        if let Some(index) = fork {
            let is_lost = |number: usize| {
                let Command { sent, outcome, .. } = self.commands[number];
                matches!(outcome, Outcome::Applied(known) if losses.excuses(key, (sent, known)))
            };
            let one = longest[index];
            let other = list[index];
            if !is_lost(one) && !is_lost(other) {
                return Err(format!(
                    "one `LRANGE` shows {one} at index {index}, and another {other}"
                ));
            }
        }
        if fork.is_some() || list.len() > longest.len() {
            list.clone_into(longest);
        }
        Ok(())
    }

    /// The writes in a list, if each is there once, whole and in the order of its connection.
    fn writes_in(&self, list: &[usize]) -> Result<BTreeSet<usize>, String> {
        let mut shown = BTreeSet::new();
        let mut last_of = BTreeMap::new();
        for run in list.chunk_by(PartialEq::eq) {
            let number = run[0];
            let write = self.commands.get(number).ok_or("it has an element of no write")?;
            if !shown.insert(number) || run.len() != write.elements {
                let count = list.iter().filter(|it| **it == number);
                let wanted = write.elements;
                let count = count.count();
                return Err(format!(
                    "element {number} is there {count} times, not {wanted} in a row"
                ));
            }
            if write.outcome == Outcome::Refused {
                return Err(format!("`RPUSH` of {number} was refused, and then read"));
            }
            if let Some(later) = last_of.insert(write.connection, number).filter(|it| *it > number)
            {
                return Err(format!(
                    "element {later} has overtaken element {number} of its client"
                ));
            }
        }
        Ok(shown)
    }
}

fn number_in(element: &Value<'_>) -> usize {
    let Value::Bulk(text) = element else { return usize::MAX };
    str::from_utf8(text).ok().and_then(|text| text.parse().ok()).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Write 0 has two elements, write 1 has one, and write 2 is refused. Then clients read.
    fn check(lists: &[&str]) -> Result<(), String> {
        let mut checker = AppendedOnce::default();
        let losses = &Losses::default();
        for (elements, reply) in [(2, "*0\r\n"), (1, ":3\r\n"), (1, "-TRYAGAIN\r\n")] {
            let number = checker.next_number();
            checker.appends(Moment(1), 0, 0, elements);
            checker.replied(Moment(2), number, reply.as_bytes(), losses)?;
        }
        (1..=2).for_each(|client| checker.appends(Moment(2), client, 0, 1));
        lists.iter().try_for_each(|list| {
            let number = checker.next_number();
            checker.reads(Moment(3), 9, 0, None);
            let elements: Vec<_> = list.chars().map(|it| format!("$1\r\n{it}\r\n")).collect();
            let reply = format!("*{}\r\n{}", list.len(), elements.concat());
            checker.replied(Moment(4), number, reply.as_bytes(), losses)
        })
    }

    #[test]
    fn each_write_is_there_once_whole_and_in_order() {
        assert_eq!(check(&["001", "00134"]), Ok(()));
        for (lists, wrong) in [
            (&["00001"][..], "element 0 is there 4 times"),
            (&["01"], "element 0 is there 1 times"),
            (&["00"], "lacks the acknowledged element 1"),
            (&["0012"], "of 2 was refused"),
            (&["100"], "has overtaken"),
            (&["0013", "0014"], "and another"),
        ] {
            assert!(check(lists).is_err_and(|what| what.contains(wrong)), "{lists:?}");
        }
    }
}

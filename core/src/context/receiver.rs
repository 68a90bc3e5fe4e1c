//! Decides which forwarded commands a replica takes: a prefix of each attempt.

use crate::ids::Boot;
use crate::message::Sequence;

/// The progress of the latest attempt of one node.
#[derive(Debug, Default)]
pub(crate) struct Receiver {
    boot: Boot,
    attempt: u64,
    /// The place of the next command in the attempt.
    next: u64,
    /// All commands of the attempt with smaller ids were taken.
    taken: u64,
    refused: bool,
    /// The last write, if all unsettled ones before it came in this attempt.
    unbroken: Option<u64>,
    /// The highest number of a write that was taken from this boot, in any attempt.
    highest: u64,
}

/// How a command fits into its attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// It is the next one: [`Receiver::take`] or [`Receiver::refuse`] it.
    Next,
    /// It has arrived before, or its attempt is over.
    Late,
    /// An earlier command was lost, so the attempt ends at this id.
    Gap(u64),
}

impl Receiver {
    /// A command has arrived, at this place of an attempt.
    pub(crate) fn arrive(&mut self, attempt: (Boot, u64), place: u64) -> Arrival {
        if attempt < (self.boot, self.attempt) {
            return Arrival::Late;
        }
        if attempt > (self.boot, self.attempt) {
            let highest = if attempt.0 == self.boot { self.highest } else { 0 };
            *self = Self { boot: attempt.0, attempt: attempt.1, highest, ..Self::default() };
        }
        if self.refused || place < self.next {
            return Arrival::Late;
        }
        if place > self.next {
            self.refused = true;
            return Arrival::Gap(self.taken);
        }
        Arrival::Next
    }

    /// Whether a command at this place of an attempt may have been taken before.
    pub(crate) fn has_passed(&self, attempt: (Boot, u64), place: u64) -> bool {
        (attempt, place) < ((self.boot, self.attempt), self.next)
    }

    /// Whether this is the latest attempt, and has not ended.
    pub(crate) fn is_taking(&self, attempt: (Boot, u64)) -> bool {
        attempt == (self.boot, self.attempt) && !self.refused
    }

    pub(crate) fn take(&mut self, id: u64) {
        self.next += 1;
        self.taken = id + 1;
    }

    /// Whether this write, or a later one, was taken before.
    pub(crate) fn has_taken(&self, write: Sequence) -> bool {
        write.boot == self.boot && write.number <= self.highest
    }

    /// Takes a write. Returns whether it will be applied if its entry is committed.
    pub(crate) fn is_unbroken(&mut self, write: Sequence) -> bool {
        self.highest = self.highest.max(write.number);
        let before = write.number.saturating_sub(1);
        let follows = before == write.settled || Some(before) == self.unbroken;
        self.unbroken = follows.then_some(write.number);
        follows
    }

    pub(crate) fn refuse(&mut self) {
        self.refused = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrive(receiver: &mut Receiver, (boot, attempt, place): (u64, u64, u64)) -> Arrival {
        let arrival = receiver.arrive((Boot(boot), attempt), place);
        if arrival == Arrival::Next && place != 3 {
            receiver.take(10 + place);
        } else if arrival == Arrival::Next {
            receiver.refuse();
        }
        arrival
    }

    #[test]
    fn a_prefix_of_an_attempt_is_taken_and_nothing_else() {
        let mut receiver = Receiver::default();
        // The fourth of every attempt is refused.
        for (sent, expected) in [
            ((1, 1, 0), Arrival::Next),
            ((1, 1, 1), Arrival::Next),
            ((1, 1, 1), Arrival::Late),
            ((1, 1, 2), Arrival::Next),
            ((1, 1, 3), Arrival::Next),
            ((1, 1, 3), Arrival::Late),
            ((1, 1, 4), Arrival::Late),
            ((1, 2, 1), Arrival::Gap(0)),
            ((1, 2, 0), Arrival::Late),
            ((1, 3, 0), Arrival::Next),
            ((1, 3, 2), Arrival::Gap(11)),
            ((1, 3, 1), Arrival::Late),
            ((1, 2, 1), Arrival::Late),
            ((2, 1, 0), Arrival::Next),
            ((1, 4, 0), Arrival::Late),
        ] {
            assert_eq!(arrive(&mut receiver, sent), expected, "{sent:?}");
        }
    }
}

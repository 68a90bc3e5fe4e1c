//! **`Popped`**: an element of a list is taken once. After its push is acknowledged, it is lost
//! only if the node through which a client takes it stops, or reports that the outcome is lost.
//! Only a resharding or a lost disk explains such a report.
//!
//! So clients may disconnect while they wait for an element.
//!
//! Finds: `TimeOverWhileTaking`, `TakenForNobody`.

use std::collections::BTreeSet;

use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const NAME: &str = "Popped";

/// An element. Its value is its number.
#[derive(Clone, Copy, Debug, Default)]
struct Element {
    pushed: bool,
    taken_by: Option<usize>,
}

/// All elements of a run.
#[derive(Debug, Default)]
pub(crate) struct Popped {
    elements: Vec<Element>,
    /// The runs of nodes from which a client requested an element, but got no reply.
    unanswered: Vec<(usize, u32)>,
    /// Elements that may be lost.
    in_doubt: usize,
    /// Whether the stored replies of some node may be gone.
    may_lack_replies: bool,
}

impl Popped {
    /// A client sends a new element.
    pub(crate) fn sent(&mut self) -> usize {
        self.elements.push(Element::default());
        self.elements.len() - 1
    }

    /// Its push was answered.
    pub(crate) fn pushed(&mut self, number: usize) {
        self.elements[number].pushed = true;
    }

    /// A client gets an element. `Err` says what is wrong.
    pub(crate) fn taken(&mut self, client: usize, number: usize) -> Result<(), String> {
        let element = self.elements.get_mut(number).ok_or("an element that was never pushed")?;
        match element.taken_by.replace(client) {
            None => Ok(()),
            Some(other) => Err(format!("clients {other} and {client} both got element {number}")),
        }
    }

    /// A power cut may have undone what clients know of an element.
    pub(crate) fn forget(&mut self, number: usize) {
        self.elements[number] = Element::default();
    }

    /// Counts the excuses for the elements that are gone, once [`Self::missing`] has accepted that.
    pub(crate) fn count_excuses(&self, left: &BTreeSet<usize>) {
        for (number, it) in self.elements.iter().enumerate() {
            Excuse::PopUnanswered
                .count_if(it.pushed && it.taken_by.is_none() && !left.contains(&number));
        }
    }

    /// A client has disconnected while it waited for an element at a run of a node.
    pub(crate) fn hung_up(&mut self, node: usize, run: u32) {
        self.unanswered.push((node, run));
    }

    /// A node does not know whether it has taken an element for a client, and says so.
    pub(crate) fn outcome_lost(&mut self) {
        self.in_doubt += 1;
    }

    /// A partition has ended, or a node has begun a new boot because its disk was behind.
    pub(crate) fn replies_dropped(&mut self) {
        self.may_lack_replies = true;
    }

    /// What is wrong at the end. `left` are the elements in the lists, and `runs` tells whether a
    /// run of a node still goes on.
    pub(crate) fn missing(
        &self,
        left: &BTreeSet<usize>,
        runs: impl Fn(usize, u32) -> bool,
    ) -> Option<String> {
        if let Some(number) = left.iter().find(|&&number| self.elements[number].taken_by.is_some())
        {
            return Some(format!("element {number} was taken and is still there"));
        }
        let stopped = self.unanswered.iter().filter(|(node, run)| !runs(*node, *run)).count();
        let lost = |(number, element): &(usize, &Element)| {
            element.pushed && element.taken_by.is_none() && !left.contains(number)
        };
        let lost: Vec<usize> =
            self.elements.iter().enumerate().filter(lost).map(|(number, _)| number).collect();
        let max = stopped + if self.may_lack_replies { self.in_doubt } else { 0 };
        (lost.len() > max).then(|| {
            format!("{lost:?} are lost after an acknowledged `RPUSH`; at most {max} may be")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_and_doubled_elements_are_found() {
        let mut popped = Popped::default();
        for _ in 0..4 {
            let number = popped.sent();
            popped.pushed(number);
        }
        popped.sent();
        assert_eq!(popped.taken(7, 0), Ok(()));
        assert!(popped.taken(8, 0).is_err(), "it was taken before");
        assert!(popped.taken(8, 9).is_err(), "it was never pushed");
        let left = BTreeSet::from([1, 2, 3]);
        assert_eq!(popped.missing(&left, |_, _| true), None);
        assert!(popped.missing(&BTreeSet::from([0, 1, 2, 3]), |_, _| true).is_some());
        let left = BTreeSet::from([1, 2]);
        assert!(popped.missing(&left, |_, _| true).is_some(), "3 is lost");
        popped.hung_up(1, 5);
        assert!(popped.missing(&left, |_, _| true).is_some(), "the node puts elements back");
        assert_eq!(popped.missing(&left, |_, _| false), None, "the node has stopped");
    }
}

//! What the clients of one workload have met in one round.

use std::collections::BTreeMap;
use std::time::Duration;

use super::excuses::Excuse;

#[derive(Default)]
pub(super) struct Tally {
    /// Operations that have succeeded.
    pub(super) operations: u64,
    /// The longest wait for a reply.
    pub(super) longest: Duration,
    pub(super) excused: BTreeMap<Excuse, u64>,
    /// By its text without digits: the first harm of a kind, and their number.
    harms: BTreeMap<String, (String, u64)>,
}

impl Tally {
    pub(super) fn add_wait(&mut self, wait: Duration) {
        self.longest = self.longest.max(wait);
    }

    pub(super) fn add_harm(&mut self, text: String) {
        let kind = text.replace(|letter: char| letter.is_ascii_digit(), "");
        self.harms.entry(kind).or_insert((text, 0)).1 += 1;
    }

    pub(super) fn is_harmed(&self) -> bool {
        !self.harms.is_empty()
    }

    pub(super) fn harm_count(&self) -> u64 {
        self.harms.values().map(|(_, count)| count).sum()
    }

    /// One line for each kind of harm.
    pub(super) fn harms(&self) -> impl Iterator<Item = String> {
        self.harms.values().map(|(text, count)| match count {
            1 => text.clone(),
            _ => format!("{text} (and {} like it)", count - 1),
        })
    }
}

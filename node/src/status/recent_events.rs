//! The recent events of this node, which the status page shows.

use std::collections::VecDeque;
use std::sync::Mutex;

use super::{RecentEvent, lock};
use crate::system::clock;

/// Events that are kept.
const MAX: usize = 200;
/// Once that many are kept, a kind with this many makes room at its own cost. So a client that
/// keeps failing to log in does not displace the other events.
const MAX_OF_A_KIND: usize = 20;

/// The events, oldest first.
#[derive(Debug, Default)]
pub(super) struct RecentEvents(Mutex<VecDeque<Kept>>);

#[derive(Debug)]
struct Kept {
    event: RecentEvent,
    /// A hash of its text without numbers.
    kind: u64,
}

impl RecentEvents {
    pub(super) fn record(&self, what: String) {
        let words: Vec<_> = what.bytes().filter(|byte| !byte.is_ascii_hexdigit()).collect();
        let kind = xxhash_rust::xxh3::xxh3_64(&words);
        let mut all = lock(&self.0);
        let number = all.back().map_or(1, |last| last.event.number + 1);
        if all.len() == MAX {
            let is_frequent = all.iter().filter(|it| it.kind == kind).count() >= MAX_OF_A_KIND;
            let oldest = all.iter().position(|it| it.kind == kind).filter(|_| is_frequent);
            all.remove(oldest.unwrap_or(0));
        }
        all.push_back(Kept { event: RecentEvent { number, at: clock::wall().0, what }, kind });
    }

    pub(super) fn after(&self, number: u64) -> Vec<RecentEvent> {
        let all = lock(&self.0);
        all.iter().map(|it| &it.event).filter(|it| it.number > number).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_displaces_only_its_own_kind() {
        let recent = RecentEvents::default();
        recent.record("a node is considered dead: node 2".to_owned());
        for port in 0..1_000 {
            recent.record(format!("a login from 10.0.0.1:{port} failed"));
        }
        let all = recent.after(0);
        assert_eq!((all.len(), all[0].number, all[MAX - 1].number), (MAX, 1, 1_001));
    }
}

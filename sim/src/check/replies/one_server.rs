//! **`OneServer`**: the number of a connection names it alone, at every node and for ever.
//!
//! No invalidation or unblock reaches a stranger, and [`super::stays_connected`] says the same of a
//! kill. A kill without an error closes its victim. After an accepted `REDIRECT`, the target gets
//! each invalidation or is closed.
//!
//! Finds: `MissedNodeUnreported`, `RedirectGapIgnored`, `LateRedirectTrusted`.

use std::collections::{BTreeMap, BTreeSet};

use crate::hardware::queue::{MS, Time};

/// The name in violations.
pub(crate) const NAME: &str = "OneServer";

/// The second that a stream of invalidations may be late, and time for slow clocks and turns.
const DUE_WITHIN: Time = 1_500 * MS;

type Verdict = Result<(), String>;

/// The connections of the clients that take part, by their numbers.
#[derive(Debug, Default)]
pub(crate) struct OneServer {
    /// All numbers so far.
    given: BTreeSet<u64>,
    /// The tracked keys. Each is read and written once, by one connection.
    keys: BTreeMap<String, TrackedKey>,
    /// The victims of acknowledged kills, each with the time since which its node runs.
    doomed: BTreeMap<u64, Time>,
    /// How often each connection may still be unblocked.
    unblocks: BTreeMap<u64, u32>,
}

#[derive(Debug)]
struct TrackedKey {
    reader: u64,
    target: u64,
    is_invalidated: bool,
    /// Since when its write is acknowledged, and the node of its target runs.
    owed_since: Option<Time>,
}

/// The state of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    Closed,
    /// Its node takes no turns, or only slow ones.
    Stalled,
    Open,
}

impl OneServer {
    /// A new connection has got its number.
    pub(crate) fn named(&mut self, id: u64) -> Verdict {
        if id >= 1 << f64::MANTISSA_DIGITS {
            return Err(format!("the client id {id} does not fit a double"));
        }
        if self.given.insert(id) { Ok(()) } else { Err(format!("the client id {id} is repeated")) }
    }

    /// A connection that redirects to `target` reads a new key.
    pub(crate) fn reads(&mut self, key: &str, reader: u64, target: u64) {
        let tracked = TrackedKey { reader, target, is_invalidated: false, owed_since: None };
        assert!(self.keys.insert(key.into(), tracked).is_none(), "each key is read once");
    }

    /// Its write of that key is acknowledged.
    pub(crate) fn written(&mut self, key: &str, now: Time) {
        self.keys.get_mut(key).expect("it was read").owed_since = Some(now);
    }

    /// A connection gets an invalidation of a key. Returns the connection that has read it.
    pub(crate) fn invalidated(&mut self, id: u64, key: &str) -> Result<u64, String> {
        let tracked = self.keys.get_mut(key).filter(|it| it.target == id);
        let tracked = tracked.ok_or(format!("a stranger, {id}, gets the invalidation of {key}"))?;
        tracked.is_invalidated = true;
        Ok(tracked.reader)
    }

    /// A connection gets an invalidation of all keys.
    pub(crate) fn flushed(&mut self, id: u64) {
        self.keys.values_mut().filter(|it| it.target == id).for_each(|it| it.is_invalidated = true);
    }

    /// A kill of a connection at a member has succeeded.
    pub(crate) fn killed(&mut self, id: u64, now: Time) {
        self.doomed.entry(id).or_insert(now);
    }

    /// A client asks to unblock a connection.
    pub(crate) fn unblocks(&mut self, id: u64) {
        *self.unblocks.entry(id).or_default() += 1;
    }

    /// A connection is unblocked.
    pub(crate) fn unblocked(&mut self, id: u64) -> Verdict {
        let left = self.unblocks.entry(id).or_default();
        *left = left.checked_sub(1).ok_or(format!("{id} is unblocked more often than named"))?;
        Ok(())
    }

    /// Looks for overdue closes and invalidations. Returns whether a target was closed instead of
    /// getting one.
    pub(crate) fn review(
        &mut self,
        now: Time,
        presence: impl Fn(u64) -> Presence,
    ) -> Result<bool, String> {
        let is_overdue = |id, since: &mut Time| {
            if presence(id) == Presence::Stalled {
                *since = now;
            }
            *since + DUE_WITHIN < now
        };
        self.doomed.retain(|id, _| presence(*id) != Presence::Closed);
        for (id, since) in &mut self.doomed {
            if is_overdue(*id, since) {
                return Err(format!("a kill has succeeded, but its victim {id} stays open"));
            }
        }
        let mut has_closed = false;
        for (key, tracked) in self.keys.iter_mut().filter(|(_, it)| !it.is_invalidated) {
            let Some(since) = &mut tracked.owed_since else { continue };
            let target = tracked.target;
            if presence(target) == Presence::Closed || presence(tracked.reader) == Presence::Closed
            {
                // A client that loses one of its connections empties its cache.
                has_closed |= presence(target) == Presence::Closed;
                tracked.owed_since = None;
            } else if is_overdue(target, since) {
                return Err(format!("{target} stays open without the invalidation of {key}"));
            }
        }
        Ok(has_closed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalidation_is_owed_to_its_target_alone_while_that_is_open() {
        let review = |presence, is_heard| {
            let mut checker = OneServer::default();
            checker.reads("k", 1, 2);
            checker.written("k", 0);
            assert!(checker.invalidated(3, "k").is_err());
            if is_heard {
                assert_eq!(checker.invalidated(2, "k"), Ok(1));
            }
            checker
                .review(DUE_WITHIN + 1, |id| if id == 2 { presence } else { Presence::Open })
                .ok()
        };
        assert_eq!(review(Presence::Open, false), None);
        assert_eq!(review(Presence::Open, true), Some(false));
        assert_eq!(review(Presence::Stalled, false), Some(false));
        assert_eq!(review(Presence::Closed, false), Some(true));
    }

    #[test]
    fn a_number_is_given_once_and_an_unblock_counts_once() {
        let mut checker = OneServer::default();
        assert!(checker.named(7).is_ok() && checker.named(7).is_err());
        assert!(checker.named(1 << 53).is_err());
        checker.unblocks(7);
        assert!(checker.unblocked(8).is_err());
        assert!(checker.unblocked(7).is_ok() && checker.unblocked(7).is_err());
    }
}

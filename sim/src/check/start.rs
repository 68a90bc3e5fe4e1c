//! The checkers of [`crate::starts`]. They use what the world knows about directories and orders,
//! never what a node has concluded.
//!
//! **`NoSecondFounding`**: no node decides to found while the directory of one of its peers shows a
//! past that it could have known. A node that founds by itself could have known it if that peer has
//! replied since. Any other node has to find out, and the operator names all peers. Nor do wiped
//! voters found a ring right after a survivor has called one of them, or decide to while it names
//! one of them as alive. Finds: `PastForgotten`, `SilentPeerCountsAsEmpty`, `SurvivorHoldsNothing`,
//! `SurvivorCountsAsStranger`.
//!
//! **`FoundsByOrder`**: with `--founding explicit`, a node decides to found only after an order has
//! reached its process, and that order has heard every founder. Finds: `FoundsWithoutOrder`.
//!
//! **`NotCaptured`**: no node takes the secret of a cluster that its peers do not lead to, while
//! that cluster has a founder. Finds: `SilentPeerCountsAsRemoved`.
//!
//! **`StartEnds`**: once all faults are over, empty nodes found a cluster, and wiped ones return to
//! theirs, even if another cluster keeps calling. Finds: `StrangerHoldsFounding`.
//!
//! **`HealthyInFirstStart`**: a founder that waits by default is healthy until a cluster is
//! founded, so a script can start the next one. No node is once a peer has shown it a past.
//!
//! **`KnowsItsCluster`**: after a handshake, a node takes no member of its cluster for a stranger,
//! and no node with another secret for a member. Finds: `ForeignNodeUnnoticed`.
//!
//! **`OneNumberEach`**: a member gives no new node the number of a member, nor one that it has
//! given away in the last 10 s. Finds: `ReservationForgotten`.
//!
//! **`BeginsWhenFit`**: a removed node begins only with `--rejoin`, and one that lacks a file only
//! while a member serves that can replace it. Finds: `RepairersNotAwaited`.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::start::{Founding, Greeting};
use driftless_core::{Instant, Span};

const NO_SECOND_FOUNDING: &str = "NoSecondFounding";
const FOUNDS_BY_ORDER: &str = "FoundsByOrder";
const NOT_CAPTURED: &str = "NotCaptured";
const START_ENDS: &str = "StartEnds";
const HEALTHY_IN_FIRST_START: &str = "HealthyInFirstStart";
const KNOWS_ITS_CLUSTER: &str = "KnowsItsCluster";
const ONE_NUMBER_EACH: &str = "OneNumberEach";
const BEGINS_WHEN_FIT: &str = "BeginsWhenFit";

/// What a checker has found at one host.
#[derive(Debug)]
pub(crate) struct Violation {
    pub(crate) checker: &'static str,
    pub(crate) what: String,
}

/// What the world has seen of one process with an empty directory.
#[derive(Debug)]
pub(crate) struct Witnessed {
    /// The start of the process, or of the earliest order that has reached it.
    since: Instant,
    /// When each host has last replied to it.
    replies: BTreeMap<usize, Instant>,
    /// The hosts that had replied to the last order that has reached it.
    order: Option<BTreeSet<usize>>,
    /// Whether a survivor has replied in this round that it takes a peer for its live founder.
    is_missed: bool,
}

/// A peer whose directory shows a past.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Past {
    pub(crate) host: usize,
    pub(crate) since: Instant,
}

impl Witnessed {
    pub(crate) fn new(now: Instant) -> Self {
        Self { since: now, replies: BTreeMap::new(), order: None, is_missed: false }
    }

    /// The process has received a reply that a host made at this time.
    pub(crate) fn replied(&mut self, host: usize, at: Instant) {
        self.replies.insert(host, at);
    }

    /// A survivor that has called the process takes one of its peers for a live founder.
    pub(crate) fn missed_by_survivor(&mut self) {
        self.is_missed = true;
    }

    /// Judges the health of the process after a round that ends in a wait. `is_first_start`: it is
    /// a founder with the default setting, and no cluster was ever founded.
    pub(crate) fn waits(
        &mut self,
        is_healthy: bool,
        is_first_start: bool,
        mut pasts: impl Iterator<Item = Past>,
    ) -> Result<(), Violation> {
        self.is_missed = false;
        if is_healthy && pasts.any(|past| self.was_shown(&past)) {
            return Err(violation(HEALTHY_IN_FIRST_START, "is healthy, but a peer shows a past"));
        }
        if !is_healthy && is_first_start {
            return Err(violation(HEALTHY_IN_FIRST_START, "only awaits peers, but is not healthy"));
        }
        Ok(())
    }

    /// An order has reached the process. `heard`: the hosts that had replied to that order.
    pub(crate) fn ordered(&mut self, begun: Instant, heard: &BTreeSet<usize>) {
        self.since = self.since.min(begun);
        self.order = Some(heard.clone());
    }

    /// Judges the decision of the process to found. The founders are the first hosts.
    pub(crate) fn founds(
        &self,
        founding: Founding,
        founders: usize,
        mut pasts: impl Iterator<Item = Past>,
    ) -> Result<(), Violation> {
        let has_heard_all = |heard: &BTreeSet<_>| (0..founders).all(|it| heard.contains(&it));
        if founding == Founding::Explicit && !self.order.as_ref().is_some_and(has_heard_all) {
            return Err(violation(
                FOUNDS_BY_ORDER,
                "founds without an order that all founders answered",
            ));
        }
        if self.is_missed {
            return Err(violation(NO_SECOND_FOUNDING, "founds, although a survivor has replied"));
        }
        let was_knowable = |past: &Past| {
            self.was_shown(past) || (founding != Founding::Auto && past.since < self.since)
        };
        match pasts.find(was_knowable) {
            Some(past) => {
                let what = format!("founds, but the directory of n{} shows a past", past.host + 1);
                Err(violation(NO_SECOND_FOUNDING, &what))
            }
            None => Ok(()),
        }
    }

    fn was_shown(&self, past: &Past) -> bool {
        self.replies.get(&past.host).is_some_and(|at| past.since < *at)
    }
}

/// Whether a member that has outlived all voters has called one of their new processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SurvivorCall {
    None,
    /// The time of the first call.
    At(Instant),
    /// A voter has had a ring during this process, so the caller may have been a stranger.
    Void,
}

impl SurvivorCall {
    /// Judges a founding in which the process takes part. The manual promises a hold of 30 s.
    pub(crate) fn founds(self, now: Instant) -> Result<(), Violation> {
        match self {
            Self::At(called) if now.since(called) < Span::millis(30_000) => {
                Err(violation(NO_SECOND_FOUNDING, "founds a ring, although a survivor has called"))
            }
            Self::None | Self::At(_) | Self::Void => Ok(()),
        }
    }
}

/// What a node concludes about another one from a handshake.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Opinion {
    pub(crate) shares_identity: bool,
    pub(crate) is_foreign: bool,
    pub(crate) is_stranger: bool,
}

impl Opinion {
    pub(crate) fn judge(self, ours: &Greeting, theirs: &Greeting) -> Result<(), Violation> {
        let identity = |it: &Greeting| (it.secret, it.origin, it.ring.id);
        let is_right = if identity(ours) == identity(theirs) {
            self.shares_identity && !self.is_foreign && !self.is_stranger
        } else {
            ours.secret == theirs.secret || (self.is_foreign && !self.shares_identity)
        };
        let wrong = || format!("is wrong about n{}: {self:?}", theirs.node.0);
        if is_right { Ok(()) } else { Err(violation(KNOWS_ITS_CLUSTER, &wrong())) }
    }
}

/// The numbers that a process has given to new nodes, and when it has last done so.
#[derive(Debug, Default)]
pub(crate) struct GivenNumbers(BTreeMap<u32, Instant>);

impl GivenNumbers {
    /// Judges one more. `last_node`: the highest number in the ring of the process.
    pub(crate) fn add(
        &mut self,
        number: u32,
        last_node: u32,
        now: Instant,
    ) -> Result<(), Violation> {
        let before = self.0.insert(number, now);
        if number <= last_node || before.is_some_and(|at| now.since(at) < Span::millis(10_000)) {
            return Err(violation(ONE_NUMBER_EACH, &format!("gives the number {number} again")));
        }
        Ok(())
    }
}

/// Judges a node that begins. `obstacle`: the reason why it must not, if it is not fit.
pub(crate) fn begins(is_fit: bool, obstacle: &str) -> Result<(), Violation> {
    if is_fit {
        Ok(())
    } else {
        Err(violation(BEGINS_WHEN_FIT, &format!("begins, but {obstacle}")))
    }
}

/// Judges the secret that a node has adopted.
pub(crate) fn adopts(secret: u64, of_strangers: u64) -> Result<(), Violation> {
    if secret == of_strangers {
        return Err(violation(NOT_CAPTURED, "follows a cluster that only calls its address"));
    }
    Ok(())
}

/// The violation of a node that should have a ring by now.
pub(crate) fn never_ends(state: &str) -> Violation {
    violation(START_ENDS, &format!("has no ring long after the last fault, and {state}"))
}

fn violation(checker: &'static str, what: &str) -> Violation {
    Violation { checker, what: what.to_owned() }
}

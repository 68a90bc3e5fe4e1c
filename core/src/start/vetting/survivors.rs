//! Keeps wiped founders from founding a second cluster beside the survivors of their first.
//!
//! Their peers may name only each other. Then the one sign of the old cluster is the call of a
//! later member, which looks like that of a stranger. The difference is that a stranger's cluster
//! still has a founder. Its gossip needs time to tell, so the founding waits for the verdict: the
//! engines have no connections meanwhile.

use alloc::collections::BTreeMap;

use super::Action;
use super::base::{Base, MAX_NODES};
use crate::start::config::RING_VOTERS;
use crate::start::greeting::Greeting;
use crate::start::reasons::Notice;
use crate::time::{Instant, Span};

/// Gossip periods for which a caller can hold the founding. A lone survivor has to probe each
/// voter, and its local health multiplier can stretch a probe to nine periods.
const HOLD_PERIODS: u64 = 10 * RING_VOTERS as u64;

/// What a caller's cluster is to this founder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It runs without the founders that this node would found a cluster with.
    Survivor,
    /// It has such a founder.
    Stranger,
    /// The caller is silent, or its gossip names a member that does not answer as one.
    Undecided,
}

/// The callers that may be survivors, by [`Greeting::instance`].
#[derive(Debug, Default)]
pub(super) struct Survivors(BTreeMap<u64, Caller>);

#[derive(Debug)]
struct Caller {
    greeting: Greeting,
    verdict: Verdict,
    /// Counts from the first call, so further calls do not extend the hold.
    deadline: Instant,
}

impl Caller {
    fn holds(&self, base: &Base) -> bool {
        self.verdict != Verdict::Stranger && base.facts.now < self.deadline && !base.is_founded()
    }
}

impl Survivors {
    pub(super) fn all(&self) -> impl Iterator<Item = &Greeting> {
        self.0.values().map(|it| &it.greeting)
    }

    /// Holds the founding if the caller may be a survivor. A sole founder needs no connections.
    pub(super) fn hold_founding_for(&mut self, caller: &Greeting, base: &mut Base) {
        let is_new = self.0.len() < MAX_NODES && !self.0.contains_key(&caller.instance);
        if !(is_new && base.config.settings.founders() > 1 && base.config.may_survive(caller)) {
            return;
        }
        let deadline = base.facts.now.plus(Span(base.claim.probe_period.0 * HOLD_PERIODS));
        let held = Caller { greeting: caller.clone(), verdict: Verdict::Undecided, deadline };
        self.0.insert(caller.instance, held);
        base.report(Notice::Holds(caller.address));
        base.actions.push(Action::Disconnect);
    }

    /// Whether any caller holds the founding.
    pub(super) fn holds(&self, base: &Base) -> bool {
        self.0.values().any(|it| it.holds(base))
    }

    /// Whether this caller holds the founding.
    pub(super) fn holds_for(&self, caller: &Greeting, base: &Base) -> bool {
        self.0.get(&caller.instance).is_some_and(|it| it.holds(base))
    }

    /// Records the verdict on a caller. `lowest` is the live member with the lowest number in its
    /// cluster, if that has answered.
    pub(super) fn judge(
        &mut self,
        caller: &Greeting,
        lowest: Option<&Greeting>,
        base: &Base,
    ) -> Verdict {
        assert!(base.config.may_survive(caller), "any other caller needs no verdict");
        let verdict = match lowest {
            Some(lowest) if base.config.is_later(lowest) => Verdict::Survivor,
            // A founder without a ring may be a wiped one that has just followed.
            Some(lowest) if lowest.ring.is_founded() => Verdict::Stranger,
            // No further founder can run behind the one that gossip still calls alive.
            None if base.config.settings.founders() == 1 => Verdict::Survivor,
            Some(_) | None => Verdict::Undecided,
        };
        if let Some(known) = self.0.get_mut(&caller.instance) {
            known.verdict = verdict;
        }
        verdict
    }
}

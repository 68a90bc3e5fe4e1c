//! **`BeliefIsGrounded`**: each change of a view has a cause, and a suspicion ends on time.
//!
//! * A node believes only what it has heard, or has found itself.
//! * It suspects a member only after a ping that stayed unanswered for a whole period.
//! * It declares a suspect dead after the timeout that its accusers leave: no sooner, and no later.
//! * It forgets only a member that has been dead for long.
//! * It raises its own incarnation only to refute an update, or for a new address.
//!
//! Finds: `SuspectsAtTimeout`, `SuspicionForever`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use driftless_core::cluster::GossipTiming;
use driftless_core::{Instant, Liveness, NodeId, Span};

use super::datagram::Belief;
use super::{Step, View};
use crate::check::wire::require;

/// The name in violations.
pub(crate) const NAME: &str = "BeliefIsGrounded";

/// The shortest time for which a node remembers a death.
pub(super) const REMEMBERED: Span = Span::millis(30_000);
/// The core computes logarithms with whole numbers.
const ROUNDING: f64 = 0.02;

/// What a node knows about its belief in each member.
#[derive(Debug, Default)]
pub(super) struct Grounds(BTreeMap<NodeId, Ground>);

#[derive(Debug)]
struct Ground {
    belief: Belief,
    since: Instant,
    /// How many members were live then. The turn may have changed that.
    live: RangeInclusive<usize>,
    accusers: BTreeSet<NodeId>,
    /// How many of those it knew before the present turn.
    earlier_accusers: usize,
}

impl Grounds {
    /// `failed` is the member whose probe ends unanswered in this turn, with its incarnation.
    pub(super) fn check(
        &mut self,
        step: &Step<'_>,
        failed: Option<(NodeId, u64)>,
    ) -> Result<(), String> {
        self.check_forgotten(step)?;
        for (&node, entry) in step.after {
            let belief = entry.belief;
            let suspicion = Belief { liveness: Liveness::Suspect, ..belief };
            // Two processes of a node may reach the same incarnation. Each has its own accusers.
            let heard = step.heard_of(node);
            let heard = heard.filter(|it| it.belief == suspicion && it.address == entry.address);
            if belief == suspicion
                && step.before.get(&node).is_some_and(|it| it.address != entry.address)
            {
                self.0.remove(&node);
            }
            let mut accusers: BTreeSet<_> = heard.flat_map(|it| it.accusers.clone()).collect();
            let has_failed = failed == Some((node, belief.incarnation));
            accusers.extend(has_failed.then_some(step.turn.node));
            if let Some(ground) = self.0.get_mut(&node) {
                ground.earlier_accusers = ground.accusers.len();
                if ground.belief == suspicion {
                    ground.accusers.extend(&accusers);
                }
            }
            match self.0.get(&node) {
                Some(ground) if ground.belief == belief => ground.check_timeout(node, step)?,
                earlier => {
                    check_change(step, node, earlier, has_failed)?;
                    self.0.insert(node, Ground::new(step, belief, accusers));
                }
            }
        }
        Ok(())
    }

    /// The members that are known to suspect a node, and how many of them it has to name.
    pub(super) fn accusers_of(
        &self,
        node: NodeId,
        belief: Belief,
        timing: &GossipTiming,
    ) -> Option<(&BTreeSet<NodeId>, usize)> {
        let ground = self.0.get(&node).filter(|it| it.belief == belief)?;
        let useful = 1 + confirmations(*ground.live.start(), timing);
        Some((&ground.accusers, ground.earlier_accusers.min(useful)))
    }

    fn check_forgotten(&mut self, step: &Step<'_>) -> Result<(), String> {
        for (node, ground) in self.0.extract_if(.., |node, _| !step.after.contains_key(node)) {
            let is_old = !ground.belief.is_live() && step.awake.since(ground.since) >= REMEMBERED;
            require!(is_old, "forgets node {} too soon", node.0);
        }
        Ok(())
    }
}

fn check_change(
    step: &Step<'_>,
    node: NodeId,
    earlier: Option<&Ground>,
    has_failed: bool,
) -> Result<(), String> {
    let belief = step.after[&node].belief;
    let id = node.0;
    if step.heard_of(node).any(|it| it.belief == belief) {
        return Ok(());
    }
    if node == step.turn.node {
        let Some(earlier) = earlier else { return Ok(()) };
        let was_superseded = step.before[&node].address != step.turn.address;
        let is_accused = step.heard_of(node).any(|it| it.belief >= earlier.belief);
        let has_news = step.turn.leaves || step.moves_from.is_some();
        require!(has_news || was_superseded || is_accused, "refutes what nobody has said");
        return Ok(());
    }
    match belief.liveness {
        Liveness::Alive | Liveness::Left => Err(format!("has not heard {belief:?} of node {id}")),
        Liveness::Suspect if has_failed => Ok(()),
        Liveness::Suspect => Err(format!("suspects node {id} without a failed probe")),
        Liveness::Dead => {
            let suspicion = Belief { liveness: Liveness::Suspect, ..belief };
            let ground = earlier.filter(|it| it.belief == suspicion);
            let is_over = |it: &Ground| it.age(step) >= *it.timeout(step.turn.timing).start();
            require!(ground.is_some_and(is_over), "declares node {id} dead too soon");
            Ok(())
        }
    }
}

impl Ground {
    fn new(step: &Step<'_>, belief: Belief, accusers: BTreeSet<NodeId>) -> Self {
        let is_live = |view: &View, node| view.get(node).is_some_and(|it| it.belief.is_live());
        let known = || step.after.keys();
        let heard_live = |node: &NodeId| step.heard_of(*node).any(|it| it.belief.is_live());
        // A node that has left still follows suspicions, but is no live member itself.
        let own = usize::from(is_live(step.after, &step.turn.node));
        let min = own + step.steadily_live().count();
        let max = known().filter(|it| is_live(step.before, *it) || heard_live(it)).count();
        Self { belief, since: step.awake, live: min..=max.max(min), accusers, earlier_accusers: 0 }
    }

    fn check_timeout(&self, node: NodeId, step: &Step<'_>) -> Result<(), String> {
        if self.belief.liveness == Liveness::Suspect {
            let is_overdue = self.age(step) > *self.timeout(step.turn.timing).end();
            require!(!is_overdue, "suspects node {} for longer than its timeout", node.0);
        }
        Ok(())
    }

    fn age(&self, step: &Step<'_>) -> f64 {
        step.awake.since(self.since).0 as f64
    }

    /// The timeout of a suspicion in nanoseconds (Lifeguard, section 4.2).
    fn timeout(&self, timing: &GossipTiming) -> RangeInclusive<f64> {
        let shortest = timing.probe_every.0 as f64 * f64::from(timing.suspicion_min);
        let longest = shortest * f64::from(timing.suspicion_max);
        let with_members = |live| {
            let enough = confirmations(live, timing);
            let confirmed = self.accusers.len().saturating_sub(1).min(enough);
            let progress = (confirmed as f64).ln_1p() / (enough as f64).ln_1p();
            if enough == 0 { shortest } else { longest - (longest - shortest) * progress }
        };
        with_members(*self.live.start()) * (1.0 - ROUNDING)
            ..=with_members(*self.live.end()) * (1.0 + ROUNDING)
    }
}

/// How many confirmations shorten a timeout. The suspect and its first accuser give none.
fn confirmations(live: usize, timing: &GossipTiming) -> usize {
    live.saturating_sub(2).min(timing.confirmations as usize)
}

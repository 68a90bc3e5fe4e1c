//! **`NewsSpreads`**: a node takes each update that is new to it, and passes it on.
//!
//! * After a turn, its view is at least as new as each update that has arrived. It only leaves out
//!   an unknown member that is about to be forgotten.
//! * It refutes each accusation of itself.
//! * Its next pings carry a change, but not for ever. They name the accusers of a suspect.
//! * A node that leaves, or gets a new address, tells all live members.
//!
//! Finds: `RefuteWithoutIncarnation`, `OldAddressForever`.

use std::collections::BTreeMap;

use driftless_core::{Liveness, NodeId, Span};

use super::Step;
use super::belief_is_grounded::{Grounds, REMEMBERED};
use super::datagram::{Message, Update};
use crate::check::wire::require;

/// The name in violations.
pub(crate) const NAME: &str = "NewsSpreads";

/// By member: the datagrams that have carried its update since that last changed.
#[derive(Debug, Default)]
pub(super) struct News(BTreeMap<NodeId, u32>);

impl News {
    pub(super) fn check(&mut self, step: &Step<'_>, grounds: &Grounds) -> Result<(), String> {
        let mut updates = step.received().flat_map(|it| &it.updates);
        updates.try_for_each(|update| is_taken(step, update))?;
        let mut updates = step.turn.sent.iter().flat_map(|it| &it.updates);
        updates.try_for_each(|update| names_accusers(step, update, grounds))?;
        says_goodbye(step)?;
        tells_new_address(step)?;
        self.check_gossip(step)
    }

    fn check_gossip(&mut self, step: &Step<'_>) -> Result<(), String> {
        self.0.retain(|node, _| step.after.contains_key(node));
        let bits = step.after.len().bit_width();
        let max = step.turn.timing.retransmit_factor * bits;
        for (&node, entry) in step.after {
            // Another accuser is news too.
            if step.before.get(&node) != Some(entry) || entry.belief.liveness == Liveness::Suspect {
                let is_sent = step.turn.sent.iter().any(|it| it.tells_of(node));
                let is_known = step.before.get(&node) == Some(entry);
                self.0.insert(node, u32::from(is_sent || is_known));
                continue;
            }
            let count = self.0.entry(node).or_default();
            for datagram in &step.turn.sent {
                let Message::Ping(probe) = datagram.message else {
                    *count = (*count).max(datagram.tells_of(node).into());
                    continue;
                };
                let is_told = datagram.tells_of(node);
                require!(is_told || *count > 0, "keeps the news about node {} to itself", node.0);
                *count += u32::from(is_told && (probe.target != node || *count == 0));
                require!(*count <= max + 1, "repeats the news about node {} too often", node.0);
            }
        }
        Ok(())
    }
}

fn is_taken(step: &Step<'_>, update: &Update) -> Result<(), String> {
    let node = update.node;
    let timing = step.turn.timing;
    let held = step.after.get(&node).map(|it| it.belief);
    if node == step.turn.node {
        let is_open = step.is_member() && held <= Some(update.belief);
        let is_accusation = update.belief.liveness != Liveness::Alive;
        require!(!(is_open && is_accusation), "does not refute {:?}", update.belief);
        return Ok(());
    }
    let is_recent =
        |it: &Update| it.belief.is_live() || Span(it.gone.0 + REMEMBERED.0) < timing.forget_after;
    let was_known = step.before.contains_key(&node);
    if !was_known && !step.heard_of(node).any(is_recent) {
        require!(held.is_none(), "learns of node {}, which is about to be forgotten", node.0);
    } else if is_recent(update) || was_known {
        // The same turn may forget a dead member.
        let is_new = held.map_or(
            !was_known || update.belief.is_live() && step.before[&node].belief < update.belief,
            |it| it < update.belief,
        );
        require!(!is_new, "ignores {:?} of node {}", update.belief, node.0);
    }
    Ok(())
}

fn names_accusers(step: &Step<'_>, update: &Update, grounds: &Grounds) -> Result<(), String> {
    let node = update.node;
    let named = &update.accusers;
    if update.belief.liveness != Liveness::Suspect {
        return Ok(());
    }
    require!(!named.is_empty(), "names no accuser of node {}", node.0);
    let Some((known, min)) = grounds.accusers_of(node, update.belief, step.turn.timing) else {
        return Ok(());
    };
    require!(named.iter().all(|it| known.contains(it)), "makes up an accuser of node {}", node.0);
    require!(named.len() >= min, "leaves out an accuser of node {}", node.0);
    Ok(())
}

fn tells_new_address(step: &Step<'_>) -> Result<(), String> {
    let own = step.turn.node;
    let held = step.before.get(&own).filter(|it| Some(it.address) == step.moves_from);
    let Some(held) = held.filter(|_| !step.has_left) else { return Ok(()) };
    let is_news =
        |it: &Update| it.node == own && it.address == step.turn.address && it.belief > held.belief;
    for (node, entry) in step.steadily_live() {
        let is_told = step.sent_to(entry.address).flat_map(|it| &it.updates).any(is_news);
        require!(is_told, "does not tell node {} of its new address", node.0);
    }
    Ok(())
}

fn says_goodbye(step: &Step<'_>) -> Result<(), String> {
    let own = step.turn.node;
    let was_member = step.before.get(&own).is_some_and(|it| it.belief.liveness == Liveness::Alive);
    if !step.turn.leaves || !was_member || step.after[&own].address != step.turn.address {
        return Ok(());
    }
    for (node, entry) in step.steadily_live() {
        let mut updates = step.sent_to(entry.address).flat_map(|it| &it.updates);
        let is_told = updates.any(|it| it.node == own && it.belief.liveness == Liveness::Left);
        require!(is_told, "leaves without a word to node {}", node.0);
    }
    Ok(())
}

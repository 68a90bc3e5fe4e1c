//! **`ViewsAreCompared`**: a node compares its view with each live member in turn, and the two
//! exchange all that differs.
//!
//! * A digest gets a summary exactly if the two views differ, and the summary has the whole view.
//! * A summary gets a request for each newer line, and the updates that it lacks.
//! * A request gets its updates.
//!
//! Finds: `ViewsComparedAtRandom`.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::{Instant, Liveness, NodeId};

use super::datagram::{Belief, Datagram, Message};
use super::{Step, View};
use crate::check::wire::require;

/// The name in violations.
pub(crate) const NAME: &str = "ViewsAreCompared";

/// The view that each digest stood for when it was sent.
#[derive(Debug, Default)]
pub(super) struct Digests(BTreeMap<u64, View>);

/// When a node has last sent its digest to each live member.
#[derive(Debug, Default)]
pub(super) struct Comparisons {
    sent_at: BTreeMap<NodeId, Instant>,
}

impl Comparisons {
    pub(super) fn check(&mut self, step: &Step<'_>, digests: &mut Digests) -> Result<(), String> {
        self.check_turns(step, digests)?;
        // With one datagram and no timeout, the view after the turn is the one that has answered.
        let [datagram] = &step.turn.received[..] else { return Ok(()) };
        if datagram.sender == step.turn.node || !has_only_listened(step) {
            return Ok(());
        }
        match &datagram.message {
            Message::Digest(digest) => replies_digest(step, datagram, &digests.0[digest]),
            Message::Summary { is_whole: true, lines } => replies_summary(step, datagram, lines),
            Message::Request(nodes) => sends_updates(step, datagram, nodes.iter().copied()),
            _ => Ok(()),
        }
    }

    fn check_turns(&mut self, step: &Step<'_>, digests: &mut Digests) -> Result<(), String> {
        let live: BTreeSet<_> = step.steadily_live().map(|it| it.0).collect();
        // Each change of the members changes whose turn it is.
        if !live.iter().eq(self.sent_at.keys()) || step.before.len() != step.after.len() {
            self.sent_at = live.iter().map(|node| (*node, step.awake)).collect();
        }
        for datagram in &step.turn.sent {
            let Message::Digest(digest) = datagram.message else { continue };
            digests.0.entry(digest).or_insert_with(|| step.after.clone());
            let there = step.after.iter().filter(|it| it.1.address == datagram.peer);
            let is_told = |node: &NodeId| datagram.tells_of(*node);
            let subjects = there.clone().filter(|it| it.1.belief.liveness != Liveness::Alive);
            let has_subject = subjects.map(|it| it.0).chain([&step.turn.node]).any(is_told);
            require!(has_subject, "sends a digest without its own update or an accusation");
            for (node, _) in there {
                self.sent_at.entry(*node).and_modify(|at| *at = step.awake);
            }
        }
        let timing = step.turn.timing;
        let round = live.len() as u64 * (timing.digest_every.0 + timing.probe_timeout.0);
        for (node, at) in self.sent_at.iter().filter(|_| !step.has_left) {
            require!(
                step.awake.since(*at).0 <= round,
                "leaves out node {} when it compares",
                node.0
            );
        }
        Ok(())
    }
}

/// Whether no timer of the turn has changed the view.
fn has_only_listened(step: &Step<'_>) -> bool {
    let is_heard = |node: NodeId, belief| step.heard_of(node).any(|it| it.belief == belief);
    let mut changed = step.after.iter().filter(|(node, it)| step.before.get(node) != Some(it));
    changed.all(|(node, it)| is_heard(*node, it.belief))
        && step.before.keys().all(|node| step.after.contains_key(node))
}

fn replies_digest(step: &Step<'_>, digest: &Datagram, theirs: &View) -> Result<(), String> {
    let is_summary = |it: &&Datagram| matches!(it.message, Message::Summary { .. });
    let sent: Vec<_> = step.sent_to(digest.peer).filter(is_summary).map(|it| &it.message).collect();
    if theirs == step.after {
        require!(sent.is_empty(), "sends a summary to a node with the same view");
        return Ok(());
    }
    let lines = step.after.iter().map(|(node, it)| (*node, it.belief)).collect();
    let is_whole = sent == [&Message::Summary { is_whole: true, lines }];
    require!(is_whole, "does not send its view to node {}, which has another", digest.sender.0);
    Ok(())
}

fn replies_summary(
    step: &Step<'_>,
    summary: &Datagram,
    lines: &[(NodeId, Belief)],
) -> Result<(), String> {
    let own = |node: &NodeId| step.after.get(node).map(|it| it.belief);
    let theirs: BTreeMap<_, _> = lines.iter().copied().collect();
    let requests = step.sent_to(summary.peer).filter_map(|it| match &it.message {
        Message::Request(nodes) => Some(nodes),
        _ => None,
    });
    let asked: Vec<_> = requests.collect();
    require!(asked.iter().all(|it| !it.is_empty()), "sends an empty request");
    for (node, belief) in &theirs {
        let is_asked = asked.iter().any(|it| it.contains(node));
        require!(is_asked || own(node) >= Some(*belief), "does not ask for node {}", node.0);
        require!(!is_asked || own(node) <= Some(*belief), "asks for old news of node {}", node.0);
    }
    let newer = step.after.keys().filter(|node| own(node) > theirs.get(node).copied());
    sends_updates(step, summary, newer.copied())
}

fn sends_updates(
    step: &Step<'_>,
    asker: &Datagram,
    nodes: impl Iterator<Item = NodeId>,
) -> Result<(), String> {
    for node in nodes.filter(|it| step.after.contains_key(it)) {
        let is_sent = step.sent_to(asker.peer).any(|it| it.tells_of(node));
        require!(is_sent, "does not tell node {} of node {}", asker.sender.0, node.0);
    }
    Ok(())
}

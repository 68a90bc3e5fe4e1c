//! Decides when a resharding enters its next phase. Participants repeat their reports, so the next
//! leader of partition 0 can take over.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::context::Context;
use crate::ids::{EngineId, Epoch, NodeId};
use crate::ring::{Participant, Phase, Ring, Step};
use crate::time::Instant;

/// The reports of the present phase.
#[derive(Debug, Default)]
pub(super) struct Coordinator {
    since: Epoch,
    ready: BTreeSet<Participant>,
    /// When the present pause began.
    paused_at: Option<Instant>,
    /// After a pause that took too long, clients work until then.
    not_before: Instant,
}

impl Coordinator {
    /// A participant is ready for the end of the phase that began at an epoch.
    pub(super) fn take(&mut self, ring: &Ring, since: Epoch, participant: Participant) {
        let exists = match participant {
            Participant::Source(id) => ring.has(id),
            Participant::Engine(node, _) => ring.member(node).is_some(),
        };
        if exists && ring.reshard().is_some_and(|reshard| reshard.since == since) {
            if core::mem::replace(&mut self.since, since) != since {
                self.ready.clear();
            }
            self.ready.insert(participant);
        }
    }

    /// The step that is due.
    pub(super) fn next_step(&mut self, ring: &Ring, context: &Context<'_>) -> Option<Step> {
        let now = context.now.mono;
        let config = context.config;
        self.paused_at = ring.pause().map(|_| self.paused_at.unwrap_or(now));
        let reshard = ring.reshard()?;
        let late = self.paused_at.is_some_and(|at| now.since(at) >= reshard.longest_pause());
        let is_ready =
            |participant| self.since == reshard.since && self.ready.contains(&participant);
        let mut sources = ring.partitioning().each_partition().map(Participant::Source);
        let copied = sources.all(is_ready);
        match reshard.phase {
            Phase::Copying => {
                let awaits = ring.nodes().any(|node| may_return(node, context));
                return (copied && now >= self.not_before && !awaits).then_some(Step::Pause);
            }
            Phase::Pausing => {
                let has_paused = |node: &NodeId| {
                    (0..config.engines).all(|it| is_ready(Participant::Engine(*node, EngineId(it))))
                };
                let (paused, others): (Vec<_>, Vec<_>) = ring.nodes().partition(has_paused);
                if !reshard.is_overdue() && others.iter().any(|node| may_return(*node, context)) {
                    return Some(Step::Resume);
                }
                let awaited = |node: &NodeId| *node == config.node || context.seems_fit(*node);
                if !others.iter().any(awaited) || (late && reshard.is_overdue()) {
                    self.paused_at.take_if(|_| late);
                    return Some(Step::Seal(paused));
                }
            }
            Phase::Sealing if copied => return Some(Step::Switch),
            Phase::Sealing if late && reshard.is_overdue() => {
                let mut sources = ring.partitioning().each_partition();
                return sources.find(|id| !is_ready(Participant::Source(*id))).map(Step::GiveUp);
            }
            Phase::Sealing => {}
        }
        late.then(|| {
            self.not_before = now.plus(reshard.longest_pause());
            Step::Resume
        })
    }
}

/// Whether a node has fallen silent so recently that its clients still wait for the old partitions.
fn may_return(node: NodeId, context: &Context<'_>) -> bool {
    let peer = context.peers.peer(node).filter(|_| !context.seems_fit(node));
    peer.is_some_and(|it| {
        context.now.mono.since(it.changed_at) < context.config.timing.request_timeout
    })
}

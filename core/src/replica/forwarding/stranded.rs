//! The commands of a node that has missed the pause of a resharding, after their partition is gone.
//!
//! A leader may have applied some of their writes before its seal. So the former replicas keep
//! their [`Replies`], and this node asks them. All other commands go back to the engines of their
//! clients, which send them to the new partitions.
//!
//! **Invariant: only a replica that has applied the last seal says that a write was not applied.**

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::context::{Context, Origin, Request, StoredRequest};
use crate::entry::Forwarded;
use crate::ids::{NodeId, PartitionId, Term};
use crate::message::{Fate, Forward, ForwardReply, Manner};
use crate::replica::Replica;
use crate::replica::forwarding::{Outbox, Replies};
use crate::resp::ArgsBuffer;
use crate::ring::{Phase, Ring};
use crate::time::Instant;

/// The attempt that only asks for outcomes. No leader takes its commands, since it names no term.
const INQUIRY: u64 = u64::MAX;
/// The changes of the ring from a seal to a switch under a later one: resume, pause, seal, switch.
const EPOCHS_OF_RETRY: u64 = 4;

/// What one engine keeps of the partitions that a resharding has replaced.
#[derive(Debug, Default)]
pub(crate) struct Stranded {
    waiting: BTreeMap<PartitionId, Waiting>,
    /// The replies of its replicas before the last resharding.
    replies: BTreeMap<PartitionId, FormerReplies>,
    due: Option<Instant>,
}

/// The replies of a replica whose partition is gone.
#[derive(Debug)]
struct FormerReplies {
    replies: Replies,
    /// Whether the replica has applied the last seal, and so every write of its partition.
    is_complete: bool,
}

/// The commands of one partition, in order. Those in doubt have their names.
#[derive(Debug, Default)]
struct Waiting {
    commands: Vec<Option<StoredRequest>>,
    /// The former replicas. The first one is asked next, at `ask_at`.
    nodes: Vec<NodeId>,
    ask_at: Instant,
}

/// What has become of a write in doubt.
enum Outcome {
    /// It was applied, with this reply.
    Applied(Vec<u8>),
    NotApplied,
}

impl Stranded {
    /// When [`Self::go_on`] has work.
    #[inline]
    pub(crate) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Keeps the replies of a replica whose partition has served keys in the ring `before`.
    pub(crate) fn keep_replies(
        &mut self,
        replica: &mut Replica,
        before: &Ring,
        context: &Context<'_>,
    ) {
        let ring = context.ring;
        let seal = before.reshard().filter(|it| it.phase == Phase::Sealing).map(|it| it.since);
        let has_applied_seal = seal.is_some_and(|since| replica.base.store.seal() == (since, true));
        // After more changes of the ring, the partition may have taken writes between two seals.
        let is_complete = has_applied_seal && ring.epoch().0 < before.epoch().0 + EPOCHS_OF_RETRY;
        let mut replies = core::mem::take(&mut replica.replies);
        // Only a node that has missed the pause will ask, so large replies are of no use otherwise.
        let is_missed = ring.nodes().any(|node| !ring.had_paused(node));
        replies.shed(if is_missed { context.config.limits.forwarded_bytes } else { 0 });
        self.replies.retain(|id, _| before.has(*id));
        if !replica.base.is_corrupt() {
            self.replies.insert(replica.base.id, FormerReplies { replies, is_complete });
        }
    }

    /// Takes the commands of a partition that these nodes have held.
    pub(crate) fn add_all(
        &mut self,
        (id, nodes): (PartitionId, Vec<NodeId>),
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        assert!(!context.ring.has(id), "no leader takes these commands any more");
        let commands: Vec<_> = outbox.drain(id, context).into_iter().map(Some).collect();
        if !commands.is_empty() {
            self.waiting.insert(id, Waiting { commands, nodes, ask_at: Instant(0) });
            self.due = Some(context.now.mono);
        }
    }

    /// Takes a command that no leader has seen, for a partition that some engine here has dropped.
    #[cold]
    pub(crate) fn add(&mut self, id: PartitionId, request: &Request<'_>, now: Instant) {
        self.waiting.entry(id).or_default().commands.push(Some(StoredRequest::new(request, now)));
        self.due = Some(now);
    }

    /// Tells another node the outcome of a write. Returns false if the message asks for none.
    #[inline]
    pub(crate) fn on_forward(
        &self,
        node: NodeId,
        forward: &Forward<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        let &Forward {
            partition, boot, attempt: INQUIRY, id, write: Some(sequence), proto, ..
        } = forward
        else {
            return false;
        };
        let origin = Origin::Peer { node, boot, attempt: INQUIRY, id };
        match outcome(self.replies.get(&partition), Forwarded { node, sequence, proto }) {
            Some(Outcome::Applied(reply)) => context.reply_bytes_to(partition, origin, &reply),
            Some(Outcome::NotApplied) => {
                context.not_taken(partition, origin, Fate::Overwritten, Term(0), None);
            }
            // The node asks the next former replica after a pause.
            None => {}
        }
        true
    }

    /// Takes the reply of a former replica.
    #[cold]
    pub(crate) fn on_reply(
        &mut self,
        reply: &ForwardReply<'_>,
        bytes: &[u8],
        context: &mut Context<'_>,
    ) {
        let waiting = self.waiting.get_mut(&reply.partition);
        if let Some(write) = waiting.and_then(|it| it.commands.get_mut(reply.id as usize))
            && reply.attempt == INQUIRY
            && matches!(reply.fate, Fate::Done | Fate::Overwritten)
            && name_of(write.as_ref()).is_some_and(|name| name.sequence.boot == reply.boot)
        {
            let outcome = if reply.fate == Fate::Done {
                Outcome::Applied(bytes.to_vec())
            } else {
                Outcome::NotApplied
            };
            settle(reply.partition, write, outcome, context);
            self.due = Some(context.now.mono);
        }
    }

    /// Asks for outcomes. Returns the commands of the partitions with no write in doubt, in order.
    #[cold]
    pub(crate) fn go_on(&mut self, context: &mut Context<'_>) -> Vec<(PartitionId, StoredRequest)> {
        let now = context.now.mono;
        let mut ready = Vec::new();
        let again = now.plus(context.config.timing.retry_pause());
        self.waiting.retain(|id, waiting| {
            if waiting.ask_at <= now {
                waiting.ask_at = again;
                waiting.ask(*id, self.replies.get(id), context);
            }
            // One write in doubt holds all commands back, so that they keep their order.
            let stays = context.ring.has(*id)
                || waiting.commands.iter().any(|it| name_of(it.as_ref()).is_some());
            if !stays {
                ready.extend(waiting.commands.drain(..).flatten().map(|it| (*id, it)));
            }
            stays
        });
        self.due = self.waiting.values().map(|waiting| waiting.ask_at).min();
        ready
    }
}

impl Waiting {
    /// Asks the next former replica about all writes in doubt, as long as their request timeout
    /// lasts.
    fn ask(
        &mut self,
        partition: PartitionId,
        own: Option<&FormerReplies>,
        context: &mut Context<'_>,
    ) {
        self.nodes.iter().for_each(|node| context.need(*node));
        let next = self.nodes.iter().position(|node| context.peers.connected(*node));
        let to = next.map(|at| self.nodes[at]);
        let mut buffer = ArgsBuffer::default();
        self.nodes.rotate_left(next.map_or(0, |at| at + 1));
        for (id, place) in (0..).zip(&mut self.commands) {
            let Some((write, name)) = place.as_ref().zip(name_of(place.as_ref())) else { continue };
            if let Some(outcome) = outcome(own, name) {
                settle(partition, place, outcome, context);
            } else if context.now.mono.since(write.since) >= context.config.timing.request_timeout {
                context.lose(partition, write.origin);
                *place = None;
            } else if let Some(to) = to.filter(|to| !context.clogged(*to))
                && context.lines.unsent(to) == 0
            {
                let Request { keyspace, proto, .. } = write.request(&mut buffer);
                let forward = Forward {
                    partition,
                    term: Term(0),
                    boot: name.sequence.boot,
                    attempt: INQUIRY,
                    place: 0,
                    id,
                    write: Some(name.sequence),
                    manner: Manner::Usual,
                    proto,
                    keyspace,
                    args: &write.args,
                };
                context.forward(to, forward, true);
            }
        }
    }
}

/// The name of a write in doubt. Other commands have none.
fn name_of(command: Option<&StoredRequest>) -> Option<Forwarded> {
    command?.forwarded
}

/// `None` if these replies do not tell.
fn outcome(kept: Option<&FormerReplies>, write: Forwarded) -> Option<Outcome> {
    let FormerReplies { replies, is_complete } = kept?;
    if let Some(reply) = replies.reply(write.node, write.sequence) {
        return Some(Outcome::Applied(reply));
    }
    // A replica without the last seal may lack the write only because it lags.
    let is_surely_missing = *is_complete && !replies.has_applied(write);
    is_surely_missing.then_some(Outcome::NotApplied)
}

/// Answers a write in doubt, or frees it for a new partition.
fn settle(
    id: PartitionId,
    place: &mut Option<StoredRequest>,
    outcome: Outcome,
    context: &mut Context<'_>,
) {
    let mut write = place.take().expect("it was in doubt");
    match outcome {
        Outcome::Applied(reply) => context.reply_bytes_to(id, write.origin, &reply),
        Outcome::NotApplied => {
            write.forwarded = None;
            *place = Some(write);
        }
    }
}

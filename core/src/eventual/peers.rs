//! What a replica knows of the other nodes of its row, and when it sends them its summary.
//!
//! Each peer gets a summary once a round. It gets one at once if messages to it may have been lost,
//! and again and again while the replica waits for something from it.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::context::{Context, Request};
use crate::dots::Seen;
use crate::eventual::log::BatchBytes;
use crate::ids::{Epoch, NodeId, PartitionId};
use crate::message::{Eventual, Message, SummaryHead};
use crate::ring::{Ack, Row, State};
use crate::time::{Instant, Span, WallTime};

/// How long a write of the level `reachable` waits for a peer. That outlasts a short stall, and
/// stays below the timeouts of clients.
pub(super) const COPY_WAIT: Span = Span::millis(1_000);
/// How long a replica waits for a peer before it repeats its summary. Each repetition doubles it.
const FIRST_REPEAT: Span = Span::millis(1_000);
const MAX_DOUBLINGS: u32 = 3;
/// How soon a long summary tries a busy line again. At its next round, the summary of another
/// partition may be first once more.
const RETRY_LINE: Span = Span::millis(50);
/// One in this number of summaries is compared, even if `seen` shows no reason (R10).
const THOROUGH_EVERY: u32 = 20;

const NO_MAJORITY: &str = "CLUSTERDOWN No majority of the replicas is reachable; nothing was done";

/// The other nodes of the row.
#[derive(Debug, Default)]
pub(super) struct RowPeers {
    list: Vec<RowPeer>,
    /// The epoch of the row.
    epoch: Epoch,
}

/// Another node of the row.
#[derive(Debug)]
pub(super) struct RowPeer {
    node: NodeId,
    /// Its latest summary, unless the node or the row has changed since.
    said: Option<SummaryHead>,
    summaries: u32,
    merged: Option<Merged>,
    /// [`super::log::Log::bytes`] when that summary was merged, or else when it joined the row.
    settled_bytes: u64,
    /// A summary of it was merged since its messages were last in doubt.
    is_current: bool,
    /// It has all dots of the actor here on disk, up to this one.
    has: u64,
    /// It has said that it has synced those up to this one, whatever its settings are.
    synced: u64,
    /// Writes of the level `reachable` do not wait for it, because it lacks an acknowledged one.
    skipped: Option<Goal>,
    /// It gets a summary as soon as it is reached.
    is_owed: bool,
    /// When to repeat the summary, and how often that was done in vain.
    repeat_at: Option<Instant>,
    repeats: u32,
    /// When to look for an empty line again.
    retry_at: Option<Instant>,
}

/// A skipped peer has caught up if it reports this dot in time. Otherwise it gets a later goal.
#[derive(Clone, Copy, Debug)]
struct Goal {
    sequence: u64,
    until: Instant,
}

/// The last summary of a peer that is merged here.
#[derive(Debug)]
pub(super) struct Merged {
    pub(super) wall: WallTime,
    pub(super) seen: Seen,
}

impl RowPeer {
    fn new(node: NodeId, log_bytes: u64) -> Self {
        let said = None;
        let merged = None;
        let repeat_at = None;
        Self {
            node,
            said,
            summaries: 0,
            merged,
            settled_bytes: log_bytes,
            is_current: false,
            has: 0,
            synced: 0,
            skipped: None,
            is_owed: true,
            repeat_at,
            repeats: 0,
            retry_at: None,
        }
    }

    pub(super) fn node(&self) -> NodeId {
        self.node
    }

    pub(super) fn merged(&self) -> Option<&Merged> {
        self.merged.as_ref()
    }

    pub(super) fn settled_bytes(&self) -> u64 {
        self.settled_bytes
    }

    pub(super) fn is_current(&self) -> bool {
        self.is_current
    }

    pub(super) fn is_filled(&self) -> bool {
        self.said.is_some_and(|said| said.filled)
    }

    fn is_filling(&self) -> bool {
        self.said.is_some_and(|said| !said.filled)
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.said.is_some_and(|said| said.leaving)
    }

    /// Whether it answers for all keys. A voter is presumed to, until it says otherwise.
    pub(super) fn seems_to_serve(&self, row: Row<'_>) -> bool {
        self.said.map_or(row.voters().contains(&self.node), |said| said.filled && !said.leaving)
    }

    /// Whether it has reported the dots of the actor here, up to this one.
    pub(super) fn has(&self, sequence: u64) -> bool {
        self.has >= sequence
    }

    /// Whether it has confirmed a sync of the same.
    pub(super) fn has_synced(&self, sequence: u64) -> bool {
        self.synced >= sequence
    }

    fn hasten(&mut self) {
        self.is_owed = true;
        self.repeat_at = None;
        self.repeats = 0;
    }

    /// Whether the levels `majority` and `all` count it. A newcomer counts once it is filled.
    fn counts(&self, row: Row<'_>) -> bool {
        let in_target = row.target.contains(&self.node);
        match (row.voters().contains(&self.node), in_target) {
            (true, true) => true,
            (true, false) => !self.is_leaving(),
            (false, _) => in_target && self.is_filled(),
        }
    }

    /// The same for the level `all` while a voter returns. That voter is a newcomer, and the nodes
    /// that have taken its records count in its place.
    fn counts_after_reversal(&self, row: Row<'_>) -> bool {
        let is_heir = !row.target.contains(&self.node) && self.is_filled() && !self.is_leaving();
        is_heir || self.counts(row) && !self.is_filling()
    }
}

impl RowPeers {
    pub(super) fn iter(&self) -> impl Iterator<Item = &RowPeer> + Clone {
        self.list.iter()
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.list.iter().map(RowPeer::node)
    }

    /// Sends a batch to all peers that can take it. Anti-entropy brings its records to the others.
    pub(super) fn send_batch(
        &self,
        id: PartitionId,
        batch: &BatchBytes<'_>,
        context: &mut Context<'_>,
    ) {
        for node in self.nodes() {
            if context.begun && context.peers.connected(node) && !context.clogged(node) {
                match batch {
                    BatchBytes::Plain(bytes) => {
                        context.send_eventual(node, id, Eventual::Batch(bytes));
                    }
                    BatchBytes::Shared(bytes) => {
                        let message = Message::Eventual(id, Eventual::Batch(&[]));
                        context.lines.push_sharing(node, &message, Arc::clone(bytes).into());
                    }
                }
            }
        }
    }

    pub(super) fn len(&self) -> usize {
        self.list.len()
    }

    pub(super) fn at(&self, place: usize) -> &RowPeer {
        &self.list[place]
    }

    fn get_mut(&mut self, node: NodeId) -> Option<&mut RowPeer> {
        self.list.iter_mut().find(|peer| peer.node == node)
    }

    /// Takes the nodes of a row. After a new target, all have to say again how far they are.
    pub(super) fn follow(&mut self, row: Row<'_>, me: NodeId, log_bytes: u64) {
        self.list.retain(|peer| row.has(peer.node));
        for node in row.nodes().filter(|node| *node != me) {
            if self.get_mut(node).is_none() {
                self.list.push(RowPeer::new(node, log_bytes));
            }
        }
        if core::mem::replace(&mut self.epoch, row.epoch) != row.epoch {
            self.list.iter_mut().for_each(|peer| peer.said = None);
            self.hasten_all();
        }
    }

    /// Messages to or from a node may be lost. Returns whether the node is in the row.
    pub(super) fn doubt(&mut self, node: NodeId) -> bool {
        let Some(peer) = self.get_mut(node) else { return false };
        peer.said = None;
        peer.is_current = false;
        peer.hasten();
        true
    }

    /// Makes a summary due for all peers.
    pub(super) fn hasten_all(&mut self) {
        self.list.iter_mut().for_each(RowPeer::hasten);
    }

    /// The replica here writes as another actor from now on.
    pub(super) fn forget_reports(&mut self) {
        for peer in &mut self.list {
            peer.has = 0;
            peer.synced = 0;
            peer.skipped = None;
        }
        self.hasten_all();
    }

    /// Takes a summary. Returns whether it is one of those that are compared in any case.
    pub(super) fn note_summary(&mut self, from: NodeId, head: SummaryHead, filled: bool) -> bool {
        let Some(peer) = self.get_mut(from) else { return false };
        let before = peer.said.replace(head);
        // The peer may have dropped earlier summaries, or it needs one to be filled.
        peer.is_owed |= before.is_none_or(|it| it.actor != head.actor) || (filled && !head.filled);
        if !head.filled {
            peer.has = 0;
            peer.synced = 0;
        }
        peer.summaries += 1;
        peer.summaries % THOROUGH_EVERY == 0
    }

    pub(super) fn note_merged(&mut self, from: NodeId, merged: Merged, log_bytes: u64) {
        if let Some(peer) = self.get_mut(from) {
            peer.merged = Some(merged);
            peer.settled_bytes = log_bytes;
            peer.is_current = peer.said.is_some();
        }
    }

    /// A peer has the dots of the actor here on disk, up to `through`. They end with `last`.
    pub(super) fn note_report(&mut self, from: NodeId, through: u64, last: u64, now: Instant) {
        if let Some(peer) = self.get_mut(from).filter(|peer| peer.has < through) {
            peer.has = through;
            peer.repeat_at = None;
            peer.repeats = 0;
            if let Some(goal) = peer.skipped.filter(|goal| goal.sequence <= through) {
                let keeps_up = through >= last || now < goal.until;
                let next = Goal { sequence: last, until: now.plus(COPY_WAIT) };
                peer.skipped = (!keeps_up).then_some(next);
            }
        }
    }

    /// A peer has synced the dots of the actor here, up to `through`.
    pub(super) fn note_synced(&mut self, from: NodeId, through: u64) {
        if let Some(peer) = self.get_mut(from) {
            peer.synced = peer.synced.max(through);
        }
    }

    /// The number of running peers that have the dots up to `sequence`, for WAIT or WAITAOF.
    pub(super) fn copies(&self, sequence: u64, is_aof: bool, context: &Context<'_>) -> usize {
        let needs_sync = is_aof && !context.all_sync();
        let has =
            |it: &&RowPeer| if needs_sync { it.has_synced(sequence) } else { it.has(sequence) };
        self.list.iter().filter(has).filter(|peer| context.counts_for_wait(peer.node)).count()
    }

    /// Whether a write of the level `reachable` still waits for the report of some peer. One that
    /// has crashed, or has been unfit for a whole wait, is not worth another one.
    pub(super) fn awaits(&self, id: PartitionId, sequence: u64, context: &Context<'_>) -> bool {
        let peers = &*context.peers;
        let is_lost = |node| {
            let is_fit = peers.connected(node) && peers.fit(node);
            let is_recent =
                peers.peer(node).is_some() && !peers.steady(node, context.now.mono, COPY_WAIT);
            peers.has_crashed(node) || !(is_fit || is_recent)
        };
        let row = context.ring.row(id);
        let mut lacking = self.list.iter().filter(|peer| !peer.has(sequence) && peer.counts(row));
        lacking.any(|peer| peer.skipped.is_none() && !is_lost(peer.node))
    }

    /// Such a write is acknowledged. Later ones wait for no peer that lacks it.
    pub(super) fn skip_those_without(
        &mut self,
        id: PartitionId,
        sequence: u64,
        context: &Context<'_>,
    ) {
        let row = context.ring.row(id);
        for peer in self.list.iter_mut().filter(|peer| !peer.has(sequence) && peer.counts(row)) {
            peer.skipped.get_or_insert(Goal { sequence, until: context.now.mono });
        }
    }

    /// The peer at a place of the list, if it gets a summary now. `awaits` says whether the replica
    /// waits for something from it. A summary that `is_long` travels in chunks. It waits for an
    /// empty line, or else summaries could fill the line and keep the peer from comparing them.
    pub(super) fn take_due(
        &mut self,
        at: usize,
        awaits: bool,
        is_long: bool,
        context: &Context<'_>,
    ) -> Option<NodeId> {
        let peer = &mut self.list[at];
        let now = context.now.mono;
        if !context.peers.connected(peer.node) {
            peer.repeat_at = None;
            peer.retry_at = None;
            return None;
        }
        if peer.repeat_at.take_if(|at| *at <= now).is_some() && awaits {
            peer.is_owed = true;
            peer.repeats = (peer.repeats + 1).min(MAX_DOUBLINGS);
        }
        let queues = is_long && context.lines.unsent_replies(peer.node) > 0;
        let is_due = peer.is_owed && !context.clogged(peer.node) && !queues;
        peer.is_owed &= !is_due;
        peer.retry_at = (peer.is_owed && queues).then(|| now.plus(RETRY_LINE));
        if awaits || peer.is_owed {
            peer.repeat_at.get_or_insert(now.plus(Span(FIRST_REPEAT.0 << peer.repeats)));
        } else {
            peer.repeat_at = None;
            peer.repeats = 0;
        }
        is_due.then_some(peer.node)
    }

    /// When the next summary has to be repeated.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.list.iter().flat_map(|peer| [peer.repeat_at, peer.retry_at]).flatten().min()
    }

    /// Whether all other nodes of the target have said that they are filled.
    pub(super) fn is_target_filled(&self, row: Row<'_>) -> bool {
        self.list.iter().all(|peer| peer.is_filled() || !row.target.contains(&peer.node))
    }

    /// Whether no other node can fill a replica: each is filling itself, away or out (R15).
    pub(super) fn are_all_filling(&self, context: &Context<'_>) -> bool {
        self.list.iter().all(|peer| match peer.said {
            Some(said) => !said.filled,
            None => matches!(context.ring.member(peer.node), Some((_, State::Away | State::Out))),
        })
    }

    /// Whether enough peers are heard for the level of a write. If not, it refuses the write.
    #[cold]
    pub(super) fn reaches(
        &self,
        id: PartitionId,
        level: Ack,
        is_copy: bool,
        request: &Request<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        let (counted, needed) = self.quorum(level, context.ring.row(id), is_copy);
        let (heard, silent): (Vec<_>, Vec<_>) =
            counted.map(RowPeer::node).partition(|node| context.peers.connected(*node));
        if heard.len() < needed {
            context.reply_to(id, request.origin, request.proto, |reply| match silent.first() {
                Some(NodeId(node)) if level == Ack::All => reply.error_format(format_args!(
                    "NOREPLICAS node {node} is not heard; nothing was done"
                )),
                Some(_) | None => reply.error(NO_MAJORITY),
            });
        }
        heard.len() >= needed
    }

    /// Whether a minority of the voters of a moving row is filling. A reversed move lists a node as
    /// a voter although it has deleted its replica.
    fn has_returning_voter(&self, row: Row<'_>) -> bool {
        let returning = self.list.iter().filter(|peer| peer.counts(row) && peer.is_filling());
        row.is_moving() && (1..row.voters().len().div_ceil(2)).contains(&returning.count())
    }

    /// The peers that a level counts, and how many of them it needs. `is_copy` says whether the
    /// replica here counts too.
    pub(super) fn quorum(
        &self,
        level: Ack,
        row: Row<'_>,
        is_copy: bool,
    ) -> (impl Iterator<Item = &RowPeer> + Clone, usize) {
        let replaces = level == Ack::All && self.has_returning_voter(row);
        let counted = self.list.iter().filter(move |peer| {
            if replaces { peer.counts_after_reversal(row) } else { peer.counts(row) }
        });
        let others = counted.clone().count();
        let own = usize::from(is_copy);
        let needed = match level {
            Ack::Local | Ack::Reachable => 0,
            Ack::Majority => usize::midpoint(others, own) + 1 - own,
            Ack::All => others,
        };
        (counted, needed)
    }
}

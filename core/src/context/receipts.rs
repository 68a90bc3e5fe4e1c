//! Holds the reply to PUBLISH until its message has reached the engines of all subscribers.
//!
//! **Invariant: a subscriber that the reply counts has the message, or is being closed.** So the
//! crash of a leader loses no such message, and no later one of its publisher can pass it.
//!
//! * Behind the messages of a turn, the leader asks each of their nodes for a *receipt*. A node
//!   gives it once its other engines have given theirs. The leader's own engines do the same.
//! * The leader *skips* a node that is silent or late: replies neither count nor await its
//!   subscribers, until it answers again.
//! * A skipped node closes its subscribers, because it finds a gap in the numbers of its messages.
//!   The leader may crash before that. So it asks all other nodes to leave a gap too.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use crate::context::{Context, Origin};
use crate::ids::{Boot, EngineId, NodeId, PartitionId, Term};
use crate::message::{self, Delivery, Fate, Memo, Message};
use crate::resp::Proto;
use crate::ring::Level;

/// The receipts that an engine waits for, and those that it owes.
#[derive(Debug, Default)]
pub(crate) struct Receipts {
    /// Replies leave in order, so each one also covers the earlier messages of its publisher.
    held: VecDeque<HeldReply>,
    nodes: BTreeMap<NodeId, Progress>,
    /// The nodes that were skipped since the last heartbeat.
    skipped: BTreeSet<NodeId>,
    /// Heartbeats measure the time, so a pause of this process makes no other node late.
    heartbeats: u64,
    engines: EngineRounds,
    /// The receipts for other nodes, each behind a round of the engines here.
    owed: VecDeque<(u64, NodeId, Delivery)>,
}

#[derive(Debug)]
struct HeldReply {
    partition: PartitionId,
    origin: Origin,
    shares: Vec<Share>,
}

/// The subscribers of one node to one message.
#[derive(Debug)]
struct Share {
    node: NodeId,
    subscribers: u64,
    /// The number of the message. For this node, it is the round of its engines.
    number: u64,
    /// The heartbeat at which its receipt is late.
    due: u64,
}

/// The numbers of the last messages to another node.
#[derive(Debug, Default)]
struct Progress {
    awaited: u64,
    asked: u64,
    confirmed: u64,
    is_late: bool,
}

/// The rounds in which an engine asks the others of its node for receipts.
#[derive(Debug, Default)]
struct EngineRounds {
    last: u64,
    /// The engines that have got messages since the last round.
    unasked: BTreeSet<EngineId>,
    unanswered: BTreeSet<(u64, EngineId)>,
}

impl EngineRounds {
    /// The round that covers all messages so far.
    fn covering(&self) -> u64 {
        self.last + u64::from(!self.unasked.is_empty())
    }

    fn is_complete(&self, round: u64) -> bool {
        round <= self.last && self.unanswered.first().is_none_or(|(open, _)| round < *open)
    }
}

impl Receipts {
    /// Whether a reply or a receipt waits.
    #[inline]
    pub(crate) fn is_busy(&self) -> bool {
        !self.held.is_empty() || !self.owed.is_empty()
    }

    /// Another engine of this node gets a message.
    pub(super) fn note_handoff(&mut self, engine: EngineId) {
        self.engines.unasked.insert(engine);
    }

    /// That engine has delivered the messages from before a round.
    pub(crate) fn take_from_engine(&mut self, engine: EngineId, round: u64) {
        let was_asked = self.engines.unanswered.remove(&(round, engine));
        assert!(was_asked, "an engine answers each round once");
    }

    /// A node has listed its subscribers anew, so it is no longer late.
    pub(crate) fn note_list(&mut self, node: NodeId) {
        self.nodes.entry(node).and_modify(|progress| progress.is_late = false);
    }

    fn is_confirmed(&self, share: &Share) -> bool {
        match self.nodes.get(&share.node) {
            Some(progress) => share.number <= progress.confirmed,
            None => self.engines.is_complete(share.number),
        }
    }
}

/// The leader.
impl Context<'_> {
    /// Answers the PUBLISH whose message has just left for these subscribers of each node.
    pub(crate) fn reply_to_publish(
        &mut self,
        partition: PartitionId,
        origin: Origin,
        subscribers: &BTreeMap<NodeId, u64>,
    ) {
        if self.ring.level() < Level::RELEASE_0_8 {
            let all = subscribers.values().sum();
            return self.reply_to(partition, origin, Proto::Resp2, |reply| reply.count(all));
        }
        let shares = subscribers.iter().filter_map(|(node, count)| self.share_of(*node, *count));
        let shares = shares.collect();
        self.receipts.held.push_back(HeldReply { partition, origin, shares });
        self.release_replies();
    }

    /// Begins to wait for the receipt of a node, unless that is late already.
    fn share_of(&mut self, node: NodeId, subscribers: u64) -> Option<Share> {
        if node == self.config.node {
            let number = self.receipts.engines.covering();
            return Some(Share { node, subscribers, number, due: u64::MAX });
        }
        let number = self.peers.peer(node)?.published;
        let progress = self.receipts.nodes.entry(node).or_default();
        if progress.is_late {
            self.skip_subscribers(node);
            return None;
        }
        progress.awaited = number;
        let timing = &self.config.timing;
        let unsent = self.peers.unsent(node) + self.lines.unsent(node) + self.out.sends.len(node.0);
        let allowed = timing.usual_silence().0 + self.config.way_of(unsent as u64).0;
        let due = self.receipts.heartbeats + 1 + allowed.div_ceil(timing.heartbeat_every.0);
        Some(Share { node, subscribers, number, due })
    }

    /// A node may have subscribers that a message does not reach. It will close them.
    pub(crate) fn skip_subscribers(&mut self, node: NodeId) {
        let Some(peer) = self.peers.peer_mut(node) else { return };
        peer.published += 1;
        let is_told = self.ring.level() >= Level::RELEASE_0_8 && self.ring.member(node).is_some();
        if is_told && self.receipts.skipped.insert(node) {
            let notice = Message::Delivery(Delivery::Skipped(node));
            for witness in self.peers.peers().iter().filter(|it| it.alive && it.node != node) {
                message::send(&mut self.out.sends, witness.node.0, &notice);
            }
        }
    }

    /// Sends the replies that have their receipts, or that wait for them no longer.
    fn release_replies(&mut self) {
        while let Some(HeldReply { shares, .. }) = self.receipts.held.front() {
            let receipts = &*self.receipts;
            let is_late = |share: &Share| {
                let Some(progress) = receipts.nodes.get(&share.node) else { return false };
                let is_due = share.due <= receipts.heartbeats;
                progress.is_late || is_due || !self.peers.alive(share.node)
            };
            if !shares.iter().all(|share| receipts.is_confirmed(share) || is_late(share)) {
                return;
            }
            let held = self.receipts.held.pop_front().expect("it was just seen");
            let mut reached = 0;
            for share in held.shares {
                if self.receipts.is_confirmed(&share) {
                    reached += share.subscribers;
                } else {
                    self.receipts.nodes.entry(share.node).or_default().is_late = true;
                    self.skip_subscribers(share.node);
                }
            }
            self.reply_to(held.partition, held.origin, Proto::Resp2, |reply| reply.count(reached));
        }
    }

    /// Asks the nodes that have got further messages. `repeats`: also those that owe a receipt.
    fn ask_for_receipts(&mut self, repeats: bool) {
        let mut asks = Vec::new();
        for (&node, progress) in &mut self.receipts.nodes {
            let known = if repeats { progress.confirmed } else { progress.asked };
            if let Some(peer) = self.peers.peer(node).filter(|it| it.alive)
                && known < progress.awaited
            {
                progress.asked = peer.published;
                asks.push((node, Delivery::AskReceipt { boot: self.boot, number: peer.published }));
            }
        }
        for (node, ask) in asks {
            self.send_in_order(node, &Message::Delivery(ask), 0);
        }
    }

    /// At each heartbeat: repeats questions, and keeps the nodes of publishers patient.
    pub(crate) fn tick_receipts(&mut self) {
        self.receipts.heartbeats += 1;
        self.receipts.skipped.clear();
        self.ask_for_receipts(true);
        let forwarded = self.receipts.held.iter().filter(|it| it.origin.ticket().is_none());
        for (id, origin) in forwarded.map(|it| (it.partition, it.origin)).collect::<Vec<_>>() {
            self.not_taken(id, origin, Fate::Running, Term(0), None);
        }
    }

    /// Ends a turn in which a reply or a receipt waits.
    #[cold]
    pub(crate) fn exchange_receipts(&mut self) {
        let round = self.receipts.engines.covering();
        self.receipts.engines.last = round;
        while let Some(engine) = self.receipts.engines.unasked.pop_first() {
            self.receipts.engines.unanswered.insert((round, engine));
            self.send_memo(engine, Memo::AskReceipt(round));
        }
        let Receipts { owed, engines, .. } = &mut *self.receipts;
        while let Some((_, to, receipt)) = owed.pop_front_if(|it| engines.is_complete(it.0)) {
            message::send(&mut self.out.sends, to.0, &Message::Delivery(receipt));
        }
        self.ask_for_receipts(false);
        self.release_replies();
    }
}

/// Other nodes.
impl Context<'_> {
    /// Takes a message about the delivery of those in channels.
    pub(crate) fn on_delivery(&mut self, from: NodeId, delivery: Delivery) {
        match delivery {
            Delivery::AskReceipt { boot, number } => self.on_ask_receipt(from, boot, number),
            Delivery::Delivered { boot, number } => self.on_receipt(from, boot, number),
            Delivery::Skipped(node) => self.on_skipped(node),
        }
    }

    fn on_ask_receipt(&mut self, from: NodeId, boot: Boot, number: u64) {
        let Some(peer) = self.peers.peer_mut(from).filter(|it| it.boot == boot) else { return };
        if peer.note_published(boot, number) {
            self.on_lost_messages(from);
        }
        let round = self.receipts.engines.covering();
        self.receipts.owed.push_back((round, from, Delivery::Delivered { boot, number }));
    }

    fn on_receipt(&mut self, from: NodeId, boot: Boot, number: u64) {
        if let Some(progress) = self.receipts.nodes.get_mut(&from).filter(|_| boot == self.boot) {
            progress.confirmed = progress.confirmed.max(number);
            progress.is_late &= progress.confirmed < progress.awaited;
        }
    }

    fn on_skipped(&mut self, node: NodeId) {
        self.need(node);
        if let Some(peer) = self.peers.peer_mut(node) {
            peer.published += 1;
            self.peers.heartbeat_now(node);
        }
    }
}

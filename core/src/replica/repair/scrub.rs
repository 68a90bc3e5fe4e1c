//! Finds replicas whose keys are wrong, and repairs them.
//!
//! There are two checks. Each replica walks over its keys, some at each heartbeat. It compares
//! their digest with the one updated at each write. A difference shows that memory has changed. And
//! after changes, all replicas of a partition compare their digests at the same entry. The digest
//! of a majority is right. Without a majority, the leader's digest counts if its own walk finds no
//! fault.
//!
//! Invariant: a replica that knows that it is corrupt answers no command and transfers leadership.
//! A leader repairs other replicas with a snapshot. Before that it verifies all its own keys again.

use alloc::vec::Vec;

use crate::config::{Bug, EngineConfig, Size, planted};
use crate::context::Context;
use crate::entry::Kind;
use crate::event::Event;
use crate::ids::{Index, NodeId};
use crate::message::{self, Message};
use crate::replica::Replica;
use crate::replica::base::Base;
use crate::time::Instant;
use crate::wal::Follower;

/// Bytes of keys and values that one turn verifies, at most: a tenth of a millisecond.
pub(crate) const VERIFIED_A_TURN: Size = Size::new(256 << 10, 4 << 10);

/// The state of the checks of one replica.
#[derive(Debug, Default)]
pub(crate) struct Scrub {
    /// The last entry that may have changed keys.
    changed: Index,
    /// The last entry at which digests were compared, and the digest here.
    index: Index,
    digest: u128,
    /// Leader: the digests of other replicas at the same entry.
    others: Vec<(NodeId, u128)>,
    /// When this leader last asked for a comparison, and the entry that asked for it.
    asked_at: Instant,
    asked: Index,
    /// A replica was wrong, so another comparison is due.
    again: bool,
    /// Leader: replicas to repair once its own keys are verified.
    wrong: Vec<NodeId>,
    /// The keys are verified now, some in each turn.
    urgent: bool,
    /// Since when the keys are missing, because a snapshot needed their memory. The disk still has
    /// them. Until a snapshot is installed, the replica applies nothing and passes no keys on.
    dropped_at: Option<Instant>,
    /// When this replica last sought repair.
    sought_at: Option<Instant>,
}

impl Scrub {
    /// Notes an applied entry that may have changed keys.
    pub(crate) fn note_change(&mut self, index: Index) {
        self.changed = index;
    }

    pub(in crate::replica) fn has_dropped_keys(&self) -> bool {
        self.dropped_at.is_some()
    }

    /// Whether keys may have changed since the last comparison, by this or another leader.
    fn is_due(&self) -> bool {
        self.again || self.changed > self.index.max(self.asked)
    }

    /// When a leader has to ask for the next comparison. A partition without changes needs none.
    pub(crate) fn deadline(&self, now: Instant, config: &EngineConfig) -> Option<Instant> {
        let due = self.asked_at.plus(config.timing.scrub_every);
        self.is_due().then_some(due.max(Instant(now.0 + 1)))
    }

    /// When the next step against wrong keys is due.
    pub(crate) fn repair_deadline(
        &self,
        base: &Base,
        now: Instant,
        config: &EngineConfig,
    ) -> Option<Instant> {
        let soonest = Instant(now.0 + 1);
        if self.urgent {
            return Some(soonest);
        }
        let sought_at = self.sought_at.map(|at| at.plus(config.timing.resend_every));
        base.is_corrupt().then_some(sought_at.unwrap_or(soonest).max(soonest))
    }
}

impl Replica {
    /// Asks all replicas to compare, if keys have changed since the last time.
    pub(in crate::replica) fn scrub_if_due(&mut self, context: &mut Context<'_>) {
        let due = self.scrub.asked_at.plus(context.config.timing.scrub_every) <= context.now.mono;
        if due && self.scrub.is_due() && self.base.accepts() && self.base.batch.is_empty() {
            self.scrub.again = false;
            self.scrub.asked_at = context.now.mono;
            self.scrub.asked = self.base.propose_plain(Kind::Check, context);
        }
    }

    /// Takes the digest at the entry where all replicas compare.
    pub(in crate::replica) fn note_digest(&mut self, index: Index, context: &mut Context<'_>) {
        self.scrub.index = index;
        self.scrub.digest = self.base.store.digest();
        self.scrub.others.clear();
        self.tell_digest(context);
    }

    /// Takes the digest of another replica, and whether its keys are wrong. A leader also reports
    /// that the keys here are.
    pub(crate) fn on_digest(
        &mut self,
        from: NodeId,
        index: Index,
        digest: u128,
        corrupt: bool,
        context: &mut Context<'_>,
    ) {
        let same_entry = index == self.scrub.index;
        if !self.base.raft.leads() {
            let differs = same_entry && digest != self.scrub.digest;
            if corrupt && differs && self.base.raft.leader() == Some(from) {
                self.found_corrupt();
            }
            return;
        }
        self.base.raft.bar(from, corrupt);
        if corrupt && !self.feeds.repairs(from) {
            self.found_wrong(from);
        }
        if same_entry {
            self.scrub.others.retain(|(node, _)| *node != from);
            // The digest of a corrupt replica is no reason to doubt others.
            if !corrupt {
                self.scrub.others.push((from, digest));
            }
            self.compare(context);
        }
    }

    /// Continues the walk over the keys. Returns whether it has reached the end.
    pub(crate) fn verify_keys(&mut self, budget: &mut usize, context: &mut Context<'_>) -> bool {
        let Some(right) = self.base.store.verify(budget) else { return false };
        self.scrub.urgent = false;
        if !right {
            self.found_corrupt();
        }
        let wrong = core::mem::take(&mut self.scrub.wrong);
        if self.base.is_corrupt() || !self.base.raft.leads() {
            return true;
        }
        if planted!(RepairNeedsMajority, context.config.bug) {
            let heard = |node| node == context.config.node || context.peers.alive(node);
            let right = |node| heard(node) && !wrong.contains(&node);
            if !self.base.raft.config().quorum(Bug::None, right) {
                return true;
            }
        }
        for node in wrong {
            let to = Follower { partition: self.base.id, node };
            self.feeds.repair(to, &self.base.raft, &mut self.base.store, context);
            let differs = |(other, digest): &(_, _)| *other == node && *digest != self.scrub.digest;
            if self.scrub.others.iter().any(differs) {
                let index = self.scrub.index;
                context.out.events.push(Event::Diverged { partition: self.base.id, node, index });
                context.counts.diverged += 1;
                self.send_digest(node, true, context);
            }
        }
        true
    }

    /// Takes the next step against wrong keys.
    pub(in crate::replica) fn repair_if_due(&mut self, context: &mut Context<'_>) {
        if self.scrub.urgent {
            let mut budget = VERIFIED_A_TURN.within(&context.config.limits);
            self.verify_keys(&mut budget, context);
        }
        let sought_at = self.scrub.sought_at;
        let pause = context.config.timing.resend_every;
        if !self.base.is_corrupt() || sought_at.is_some_and(|at| at.plus(pause) > context.now.mono)
        {
            return;
        }
        if sought_at.is_none() {
            context.out.events.push(Event::Corrupt { partition: self.base.id });
            context.counts.diverged += 1;
        }
        self.scrub.sought_at = Some(context.now.mono);
        let has_keys = !self.scrub.has_dropped_keys();
        if !has_keys && self.snapshot.received().is_some() {
            return;
        }
        if has_keys && self.base.raft.has_no_successor(context.peers) {
            // No replica within reach has better keys.
            context.out.events.push(Event::CorruptionKept { partition: self.base.id });
            self.accept_keys();
        } else if planted!(CorruptionForgotten, context.config.bug) && !self.base.raft.leads() {
            self.accept_keys();
        } else if self.base.raft.leads() {
            self.base.raft.transfer(&mut context.raft());
        } else {
            // Repeated even during a repair, since the leader may have given up.
            self.tell_digest(context);
        }
    }

    /// A leader's snapshot has replaced the keys. `right`: they match their digest.
    pub(in crate::replica) fn keys_replaced(
        &mut self,
        index: Index,
        right: bool,
        context: &mut Context<'_>,
    ) {
        self.scrub = Scrub { changed: index, asked_at: self.scrub.asked_at, ..Scrub::default() };
        self.set_corrupt(!right);
        self.tell_digest(context);
    }

    /// Notes whether this replica's keys are wrong.
    pub(in crate::replica) fn set_corrupt(&mut self, corrupt: bool) {
        self.base.set_corrupt(corrupt);
        self.scrub.sought_at = None;
    }

    /// The keys have made room for a snapshot. If that fails, the replica asks for a repair.
    pub(in crate::replica) fn note_keys_dropped(&mut self, now: Instant) {
        self.set_corrupt(true);
        self.scrub.dropped_at = Some(now);
        self.scrub.sought_at = Some(now);
    }

    pub(in crate::replica) fn accept_keys(&mut self) {
        assert!(!self.scrub.has_dropped_keys(), "missing keys never count as the right ones");
        self.base.store.accept_keys();
        self.set_corrupt(false);
        self.scrub.again = true;
    }

    fn found_corrupt(&mut self) {
        if !self.base.is_corrupt() {
            self.set_corrupt(true);
        }
    }

    /// The keys of another replica are wrong, or those of this leader: verifies the keys here.
    fn found_wrong(&mut self, node: NodeId) {
        if !self.scrub.wrong.contains(&node) {
            self.scrub.wrong.push(node);
            self.scrub.again = true;
            self.scrub.urgent = true;
            self.base.store.restart_verifying();
        }
    }

    /// Finds the replicas with wrong keys, from the digests that have arrived.
    fn compare(&mut self, context: &Context<'_>) {
        let own = self.scrub.digest;
        let me = context.config.node;
        let config = self.base.raft.config();
        let others = &self.scrub.others;
        let majority = |digest: u128| {
            let says = |node| (node == me && own == digest) || others.contains(&(node, digest));
            config.quorum(context.config.bug, says)
        };
        if others.iter().any(|(_, digest)| *digest != own && majority(*digest)) {
            return self.found_corrupt();
        }
        let silent = |node: &NodeId| {
            let told = others.iter().any(|(other, _)| other == node);
            *node != me && !told && context.peers.alive(*node) && !self.base.raft.is_barred(*node)
        };
        if !majority(own) && config.members().iter().any(silent) {
            return;
        }
        let odd: Vec<_> = others.iter().filter(|(_, digest)| *digest != own).copied().collect();
        for (node, _) in odd {
            self.found_wrong(node);
        }
    }

    fn tell_digest(&self, context: &mut Context<'_>) {
        // The leader would send another repair.
        let repaired = self.snapshot.has_repair();
        if planted!(repaired, context.config.bug, RepairedTwice => false) {
            return;
        }
        if let Some(leader) =
            self.base.raft.leader().filter(|leader| *leader != context.config.node)
        {
            self.send_digest(leader, self.base.is_corrupt(), context);
        }
    }

    fn send_digest(&self, to: NodeId, corrupt: bool, context: &mut Context<'_>) {
        let Scrub { index, digest, .. } = self.scrub;
        let message = Message::Digest { partition: self.base.id, index, digest, corrupt };
        message::send(&mut context.out.sends, to.0, &message);
    }
}

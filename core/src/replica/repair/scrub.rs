//! Finds replicas whose keys are wrong, and repairs them.
//!
//! There are two checks. Each replica walks over its keys, some at each heartbeat. It compares
//! their digest with the one updated at each write. A difference shows that memory has changed. And
//! after changes, all replicas of a partition compare their digests at the same entry. The digest
//! of a majority is right. Without a majority, the leader's digest counts if its own walk finds no
//! fault.
//!
//! **Invariant: a replica that knows that it is corrupt answers no command and transfers
//! leadership.** A leader repairs other replicas with a snapshot. Before that it verifies all its
//! own keys again.

use alloc::vec::Vec;

use crate::config::{EngineConfig, Size};
use crate::context::Context;
use crate::entry::Kind;
use crate::event::Event;
use crate::ids::{Index, NodeId};
use crate::message::{self, Message};
use crate::replica::base::Base;
use crate::replica::feed::Feeds;
use crate::replica::snapshot::Snapshots;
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

/// The digest of another replica at an entry.
#[derive(Clone, Copy, Debug)]
pub(in crate::replica) struct DigestReport {
    pub(in crate::replica) index: Index,
    pub(in crate::replica) digest: u128,
    /// From a follower: its keys are wrong. From a leader: the keys here are.
    pub(in crate::replica) corrupt: bool,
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

    /// Asks all replicas to compare, if keys have changed since the last time.
    pub(in crate::replica) fn compare_if_due(
        &mut self,
        base: &mut Base,
        context: &mut Context<'_>,
    ) {
        let due = self.asked_at.plus(context.config.timing.scrub_every) <= context.now.mono;
        if due && self.is_due() && base.accepts() && base.batch.is_empty() {
            self.again = false;
            self.asked_at = context.now.mono;
            self.asked = base.propose_plain(Kind::Check, context);
        }
    }

    /// Takes the digest at the entry where all replicas compare.
    pub(in crate::replica) fn note_digest(
        &mut self,
        base: &Base,
        snapshot: &Snapshots,
        index: Index,
        context: &mut Context<'_>,
    ) {
        self.index = index;
        self.digest = base.store.digest();
        self.others.clear();
        self.tell_digest(base, snapshot, context);
    }

    /// Takes the digest of another replica, and whether its keys are wrong. A leader also reports
    /// that the keys here are.
    pub(in crate::replica) fn on_digest(
        &mut self,
        base: &mut Base,
        feeds: &Feeds,
        from: NodeId,
        report: DigestReport,
        context: &Context<'_>,
    ) {
        let DigestReport { index, digest, corrupt } = report;
        let same_entry = index == self.index;
        if !base.raft.leads() {
            let differs = same_entry && digest != self.digest;
            if corrupt && differs && base.raft.leader() == Some(from) {
                self.found_corrupt(base);
            }
            return;
        }
        base.raft.bar(from, corrupt);
        if corrupt && !feeds.repairs(from) {
            self.found_wrong(base, from);
        }
        if same_entry {
            self.others.retain(|(node, _)| *node != from);
            // The digest of a corrupt replica is no reason to doubt others.
            if !corrupt {
                self.others.push((from, digest));
            }
            self.compare(base, context);
        }
    }

    /// Continues the walk over the keys. Returns whether it has reached the end.
    pub(crate) fn verify_keys(
        &mut self,
        base: &mut Base,
        feeds: &mut Feeds,
        budget: &mut usize,
        context: &mut Context<'_>,
    ) -> bool {
        let Some(right) = base.store.verify(budget) else { return false };
        self.urgent = false;
        if !right {
            self.found_corrupt(base);
        }
        let wrong = core::mem::take(&mut self.wrong);
        // A repair copies the keys here, so only a leader with right keys may send one.
        if base.is_corrupt() || !base.raft.leads() {
            return true;
        }
        for node in wrong {
            self.repair_follower(base, feeds, node, context);
        }
        true
    }

    /// Sends a follower the keys here. If its digest differs, it also hears that it is corrupt.
    fn repair_follower(
        &self,
        base: &mut Base,
        feeds: &mut Feeds,
        node: NodeId,
        context: &mut Context<'_>,
    ) {
        let to = Follower { partition: base.id, node };
        feeds.repair(to, &base.raft, &mut base.store, context);
        let differs = |(other, digest): &(_, _)| *other == node && *digest != self.digest;
        if self.others.iter().any(differs) {
            let index = self.index;
            context.out.events.push(Event::Diverged { partition: base.id, node, index });
            context.counts.diverged += 1;
            self.send_digest(base, node, true, context);
        }
    }

    /// Takes the next step against wrong keys.
    pub(in crate::replica) fn repair_if_due(
        &mut self,
        base: &mut Base,
        feeds: &mut Feeds,
        snapshot: &Snapshots,
        context: &mut Context<'_>,
    ) {
        if self.urgent {
            let mut budget = VERIFIED_A_TURN.within(&context.config.limits);
            self.verify_keys(base, feeds, &mut budget, context);
        }
        let pause = context.config.timing.resend_every;
        let is_paused = || self.sought_at.is_some_and(|at| at.plus(pause) > context.now.mono);
        if base.is_corrupt() && !is_paused() {
            self.seek_repair(base, snapshot, context);
        }
    }

    /// The keys here are wrong. A leader hands over, and a follower asks its leader for a repair.
    fn seek_repair(&mut self, base: &mut Base, snapshot: &Snapshots, context: &mut Context<'_>) {
        if self.sought_at.is_none() {
            context.out.events.push(Event::Corrupt { partition: base.id });
            context.counts.diverged += 1;
        }
        self.sought_at = Some(context.now.mono);
        let has_keys = !self.has_dropped_keys();
        // The snapshot for which the keys have made room is still on its way.
        if !has_keys && snapshot.received().is_some() {
            return;
        }
        if has_keys && base.raft.has_no_successor(context.peers) {
            // No replica within reach has better keys.
            context.out.events.push(Event::CorruptionKept { partition: base.id });
            self.accept_keys(base);
        } else if base.raft.leads() {
            base.raft.transfer(&mut context.raft());
        } else {
            // Repeated even during a repair, since the leader may have given up.
            self.tell_digest(base, snapshot, context);
        }
    }

    /// A leader's snapshot has replaced the keys. `right`: they match their digest.
    pub(in crate::replica) fn keys_replaced(
        &mut self,
        base: &mut Base,
        snapshot: &Snapshots,
        index: Index,
        right: bool,
        context: &mut Context<'_>,
    ) {
        *self = Self { changed: index, asked_at: self.asked_at, ..Self::default() };
        self.set_corrupt(base, !right);
        self.tell_digest(base, snapshot, context);
    }

    /// Notes whether this replica's keys are wrong.
    pub(in crate::replica) fn set_corrupt(&mut self, base: &mut Base, corrupt: bool) {
        base.set_corrupt(corrupt);
        self.sought_at = None;
    }

    /// The keys have made room for a snapshot. If that fails, the replica asks for a repair.
    pub(in crate::replica) fn note_keys_dropped(&mut self, base: &mut Base, now: Instant) {
        self.set_corrupt(base, true);
        self.dropped_at = Some(now);
        self.sought_at = Some(now);
    }

    /// The keys here count as right from now on. The next comparison checks the others by them.
    pub(in crate::replica) fn accept_keys(&mut self, base: &mut Base) {
        assert!(!self.has_dropped_keys(), "missing keys never count as the right ones");
        base.store.accept_keys();
        self.set_corrupt(base, false);
        self.again = true;
    }

    fn found_corrupt(&mut self, base: &mut Base) {
        if !base.is_corrupt() {
            self.set_corrupt(base, true);
        }
    }

    /// The keys of another replica are wrong, or those of this leader: verifies the keys here.
    fn found_wrong(&mut self, base: &mut Base, node: NodeId) {
        if !self.wrong.contains(&node) {
            self.wrong.push(node);
            self.again = true;
            self.urgent = true;
            base.store.restart_verifying();
        }
    }

    /// Finds the replicas with wrong keys, from the digests that have arrived.
    fn compare(&mut self, base: &mut Base, context: &Context<'_>) {
        let own = self.digest;
        let me = context.config.node;
        let config = base.raft.config();
        let others = &self.others;
        let majority = |digest: u128| {
            let says_here = |node| node == me && own == digest;
            let says = |node| says_here(node) || others.contains(&(node, digest));
            config.quorum(says)
        };
        // A majority outweighs even the leader.
        if others.iter().any(|(_, digest)| *digest != own && majority(*digest)) {
            return self.found_corrupt(base);
        }
        let silent = |node: &NodeId| {
            let told = others.iter().any(|(other, _)| other == node);
            *node != me && !told && context.peers.alive(*node) && !base.raft.is_barred(*node)
        };
        // The missing digests may yet form a majority against this one.
        if !majority(own) && config.members().iter().any(silent) {
            return;
        }
        let odd: Vec<_> = others.iter().filter(|(_, digest)| *digest != own).copied().collect();
        for (node, _) in odd {
            self.found_wrong(base, node);
        }
    }

    fn tell_digest(&self, base: &Base, snapshot: &Snapshots, context: &mut Context<'_>) {
        // The leader would send another repair.
        if snapshot.has_repair() {
            return;
        }
        if let Some(leader) = base.raft.leader().filter(|leader| *leader != context.config.node) {
            self.send_digest(base, leader, base.is_corrupt(), context);
        }
    }

    fn send_digest(&self, base: &Base, to: NodeId, corrupt: bool, context: &mut Context<'_>) {
        let Self { index, digest, .. } = *self;
        let message = Message::Digest { partition: base.id, index, digest, corrupt };
        message::send(&mut context.out.sends, to.0, &message);
    }
}

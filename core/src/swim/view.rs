//! The membership view of a node. Entries only move up in [`Precedence`]: by incarnation, then
//! alive, suspect, dead, left.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::config::GossipTiming;
use super::member::{Member, Precedence, Update};
use super::message::Line;
use super::suspicion::Suspicion;
use crate::event::Liveness;
use crate::ids::NodeId;
use crate::rng::Rng;
use crate::time::{Instant, Span};

/// A dead member this close to its removal is not added to views that do not know it. Nodes remove
/// it at slightly different times, so they would otherwise keep informing each other forever.
const FORGET_MARGIN: Span = Span::millis(30_000);

/// All known members, including this node.
#[derive(Debug)]
pub(crate) struct View {
    own: NodeId,
    timing: GossipTiming,
    entries: BTreeMap<NodeId, Entry>,
    /// When suspects are declared dead, and dead members removed.
    deadlines: BTreeSet<(Instant, NodeId)>,
    digest: u64,
    live: u32,
}

#[derive(Debug)]
struct Entry {
    member: Member,
    precedence: Precedence,
    suspicion: Option<Suspicion>,
    deadline: Option<Instant>,
}

/// The effect of an update on the view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// No effect: the view already has this update or a later one.
    Nothing,
    /// Another member confirmed a suspicion.
    Confirmed,
    /// The entry is new or has moved up.
    Changed,
}

/// The effect of a deadline on the view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expired {
    /// A suspect was declared dead.
    Died(NodeId),
    /// A member that was dead or had left was removed.
    Forgotten(NodeId),
}

impl View {
    pub(crate) fn new(own: Member, timing: GossipTiming) -> Self {
        let mut view = Self {
            own: own.node,
            timing,
            entries: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            digest: 0,
            live: 0,
        };
        view.insert(own, None, None);
        view
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = &Member> {
        self.entries.values().map(|entry| &entry.member)
    }

    pub(crate) fn member(&self, node: NodeId) -> Option<&Member> {
        self.entries.get(&node).map(|entry| &entry.member)
    }

    pub(crate) fn precedence(&self, node: NodeId) -> Option<Precedence> {
        self.entries.get(&node).map(|entry| entry.precedence)
    }

    /// The number of alive and suspect members, including this node.
    pub(crate) fn live(&self) -> u32 {
        self.live
    }

    /// The sum of the hashes of all entries. Each change updates it.
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// Applies an update from another node. The higher precedence wins (SWIM, section 4.2), so a
    /// late update does not undo a newer one.
    pub(crate) fn apply(&mut self, update: &Update<'_>, now: Instant) -> Outcome {
        let precedence = update.precedence();
        match self.precedence(update.node) {
            Some(held) if precedence == held => self.confirm_again(update),
            Some(held) if !precedence.overrides(held) => Outcome::Nothing,
            Some(_) => self.replace(update, now),
            None if self.is_recent(update) && self.has_headroom() => self.replace(update, now),
            None => Outcome::Nothing,
        }
    }

    /// Marks this incarnation of `node` as suspected by `by`.
    pub(crate) fn suspect(
        &mut self,
        node: NodeId,
        incarnation: u64,
        by: NodeId,
        now: Instant,
    ) -> Outcome {
        assert!(node != by, "a node does not suspect itself");
        let Some(entry) = self.entries.get(&node) else { return Outcome::Nothing };
        // The probe says nothing about an incarnation that has begun since.
        if entry.member.incarnation != incarnation || !entry.member.is_live() {
            return Outcome::Nothing;
        }
        let mut member = entry.member.clone();
        if member.liveness == Liveness::Suspect {
            return self.confirm(node, &[by]);
        }
        let mut suspicion = Suspicion::new(now, self.live, &self.timing);
        suspicion.confirm(by);
        member.liveness = Liveness::Suspect;
        member.since = now;
        let deadline = Some(suspicion.deadline());
        self.insert(member, Some(suspicion), deadline);
        Outcome::Changed
    }

    /// Replaces this node's own entry.
    pub(crate) fn set_own(&mut self, own: Member) {
        assert_eq!(own.node, self.own, "the entry is this node's own");
        self.insert(own, None, None);
    }

    /// Handles one deadline that has passed, if any.
    pub(crate) fn expire(&mut self, now: Instant) -> Option<Expired> {
        let &(at, node) = self.deadlines.first()?;
        if at > now {
            return None;
        }
        let entry = self.entries.get(&node).expect("only known members have deadlines");
        // The only live members with a deadline are suspects.
        if entry.member.is_live() {
            let mut member = entry.member.clone();
            member.liveness = Liveness::Dead;
            member.since = now;
            let forget_at = self.forget_at(node, now, 0);
            self.insert(member, None, forget_at);
            return Some(Expired::Died(node));
        }
        self.remove(node);
        Some(Expired::Forgotten(node))
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|&(at, _)| at)
    }

    /// Extends all deadlines by the time that this node was suspended.
    pub(crate) fn postpone(&mut self, by: Span) {
        self.deadlines.clear();
        for (&node, entry) in &mut self.entries {
            if let Some(suspicion) = &mut entry.suspicion {
                suspicion.postpone(by);
            }
            entry.deadline = entry.deadline.map(|at| at.plus(by));
            self.deadlines.extend(entry.deadline.map(|at| (at, node)));
        }
    }

    /// The update about `node` for other nodes.
    pub(crate) fn update(&self, node: NodeId, now: Instant) -> Option<Update<'_>> {
        let entry = self.entries.get(&node)?;
        let member = &entry.member;
        let left = entry.deadline.map_or(self.timing.forget_after, |at| at.since(now));
        let gone = self.timing.forget_after.0.saturating_sub(left.0) / 1_000_000_000;
        let suspected_by =
            entry.suspicion.as_ref().map_or(Vec::new(), |held| held.suspected_by().to_vec());
        Some(Update {
            node,
            incarnation: member.incarnation,
            liveness: member.liveness,
            address: member.address,
            fingerprint: member.fingerprint,
            about: &member.about,
            suspected_by,
            gone_seconds: if member.is_live() {
                0
            } else {
                u32::try_from(gone).unwrap_or(u32::MAX)
            },
        })
    }

    /// The lines of a summary: at most `max` entries from `first` on.
    pub(crate) fn lines(&self, first: NodeId, max: usize) -> Vec<Line> {
        let entries = self.entries.range(first..).take(max);
        entries
            .map(|(&node, entry)| Line {
                node,
                incarnation: entry.precedence.incarnation,
                liveness: entry.precedence.liveness,
                tag: entry.precedence.tag,
            })
            .collect()
    }

    /// The known members from `first` to `last`.
    pub(crate) fn between(
        &self,
        first: NodeId,
        last: NodeId,
    ) -> impl Iterator<Item = (NodeId, Precedence)> {
        let entries = self.entries.range(first..);
        entries
            .take_while(move |&(&node, _)| node <= last)
            .map(|(&node, entry)| (node, entry.precedence))
    }

    /// The suspects that this node could still confirm.
    pub(crate) fn unconfirmed(&self) -> impl Iterator<Item = NodeId> {
        // Deadlines include all suspects and dead members. Those of suspects are nearly always
        // first.
        self.deadlines.iter().map(|&(_, node)| node).take(16).filter(|&node| {
            let suspicion = self.entries.get(&node).and_then(|entry| entry.suspicion.as_ref());
            node != self.own
                && suspicion.is_some_and(|held| {
                    !held.is_confirmed() && !held.suspected_by().contains(&self.own)
                })
        })
    }

    /// At most `count` other members for which `fits` holds, in random order.
    pub(crate) fn pick(
        &self,
        rng: &mut Rng,
        count: usize,
        fits: impl Fn(&Member) -> bool,
    ) -> Vec<NodeId> {
        let others = self.members().filter(|member| member.node != self.own && fits(member));
        let mut picked: Vec<NodeId> = others.map(|member| member.node).collect();
        let max = count.min(picked.len());
        for at in 0..max {
            let other = rng.between(at as u64, picked.len() as u64 - 1);
            picked.swap(at, other as usize);
        }
        picked.truncate(max);
        picked
    }

    pub(crate) fn check(&self) {
        let hash = |(&node, entry): (&NodeId, &Entry)| entry.precedence.hash(node);
        let digest = self.entries.iter().map(hash).fold(0, u64::wrapping_add);
        assert_eq!(digest, self.digest, "the digest matches the entries");
        let live = self.members().filter(|member| member.is_live()).count();
        assert_eq!(live, self.live as usize, "the number of live members is right");
        assert!(self.entries.contains_key(&self.own), "a node knows itself");
        let max = self.timing.members_max.max(1) as usize;
        assert!(self.entries.len() <= max, "the number of members is limited");
        for (&node, entry) in &self.entries {
            assert_eq!(node, entry.member.node, "entries are indexed by node");
            assert_eq!(
                entry.precedence,
                entry.member.precedence(),
                "precedences match the entries"
            );
            let suspect = entry.member.liveness == Liveness::Suspect;
            assert_eq!(entry.suspicion.is_some(), suspect, "only suspects have a suspicion");
            let listed = entry.deadline.is_some_and(|at| self.deadlines.contains(&(at, node)));
            assert_eq!(entry.deadline.is_some(), listed, "deadlines are listed");
            let quiet = entry.member.liveness == Liveness::Alive || node == self.own;
            assert!(quiet || listed, "{node:?} has no deadline");
        }
        let deadlines = self.entries.values().filter(|entry| entry.deadline.is_some()).count();
        assert_eq!(self.deadlines.len(), deadlines, "each deadline belongs to an entry");
    }

    /// Handles a known suspicion, which may have new confirmations.
    fn confirm_again(&mut self, update: &Update<'_>) -> Outcome {
        if update.liveness != Liveness::Suspect {
            return Outcome::Nothing;
        }
        self.confirm(update.node, &update.suspected_by)
    }

    /// Adds members that suspect `node`. Each new one may bring its deadline forward.
    fn confirm(&mut self, node: NodeId, suspected_by: &[NodeId]) -> Outcome {
        let entry = self.entries.get_mut(&node).expect("the member is known");
        let suspicion = entry.suspicion.as_mut().expect("suspects have a suspicion");
        let mut news = false;
        for &by in suspected_by {
            news |= by != node && suspicion.confirm(by);
        }
        if !news {
            return Outcome::Nothing;
        }
        let suspicion = suspicion.clone();
        let deadline = Some(suspicion.deadline());
        let member = self.entries[&node].member.clone();
        self.insert(member, Some(suspicion), deadline);
        Outcome::Confirmed
    }

    /// Makes the update the entry of its member, with the deadline of its liveness.
    fn replace(&mut self, update: &Update<'_>, now: Instant) -> Outcome {
        let mut suspicion = None;
        let deadline = match update.liveness {
            Liveness::Alive => None,
            Liveness::Suspect => {
                let mut begun = Suspicion::new(now, self.live, &self.timing);
                for &by in update.suspected_by.iter().filter(|&&by| by != update.node) {
                    begun.confirm(by);
                }
                let deadline = Some(begun.deadline());
                suspicion = Some(begun);
                deadline
            }
            Liveness::Dead | Liveness::Left => {
                self.forget_at(update.node, now, update.gone_seconds)
            }
        };
        let member = Member {
            node: update.node,
            address: update.address,
            liveness: update.liveness,
            incarnation: update.incarnation,
            fingerprint: update.fingerprint,
            about: update.about.to_vec(),
            since: now,
        };
        self.insert(member, suspicion, deadline);
        Outcome::Changed
    }

    /// Whether an update about an unknown member is worth an entry: see [`FORGET_MARGIN`].
    fn is_recent(&self, update: &Update<'_>) -> bool {
        let gone = Span::millis(u64::from(update.gone_seconds) * 1_000 + FORGET_MARGIN.as_millis());
        update.liveness <= Liveness::Suspect || gone < self.timing.forget_after
    }

    /// Makes room for another member, by removing a dead one if necessary. Returns whether there is
    /// room.
    fn has_headroom(&mut self) -> bool {
        if self.entries.len() < self.timing.members_max.max(1) as usize {
            return true;
        }
        let mut gone = self.deadlines.iter().map(|&(_, node)| node);
        let Some(gone) = gone.find(|node| !self.entries[node].member.is_live()) else {
            return false;
        };
        self.remove(gone);
        true
    }

    /// When to remove a dead member. This node's own entry is never removed.
    fn forget_at(&self, node: NodeId, now: Instant, gone_seconds: u32) -> Option<Instant> {
        let gone = Span::millis(u64::from(gone_seconds) * 1_000);
        let left = Span(self.timing.forget_after.0.saturating_sub(gone.0));
        // An old death that is new to this node is remembered for a while too.
        let left = left.max(FORGET_MARGIN);
        (node != self.own).then(|| now.plus(left))
    }

    fn insert(&mut self, member: Member, suspicion: Option<Suspicion>, deadline: Option<Instant>) {
        let node = member.node;
        self.remove(node);
        let precedence = member.precedence();
        self.digest = self.digest.wrapping_add(precedence.hash(node));
        self.live += u32::from(member.is_live());
        self.deadlines.extend(deadline.map(|at| (at, node)));
        self.entries.insert(node, Entry { member, precedence, suspicion, deadline });
    }

    fn remove(&mut self, node: NodeId) {
        let Some(entry) = self.entries.remove(&node) else { return };
        self.digest = self.digest.wrapping_sub(entry.precedence.hash(node));
        self.live -= u32::from(entry.member.is_live());
        if let Some(at) = entry.deadline {
            self.deadlines.remove(&(at, node));
        }
    }
}

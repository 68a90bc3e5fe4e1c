//! How a replica resumes without a repair, when its disk returns after an empty substitute.
//!
//! A node that starts before its volume is mounted runs on an empty disk, and takes the next boot.
//! So the real disk looks like an old copy, and counts as damaged. If that happens to most voters,
//! no leader is left to repair them, although nothing was lost.
//!
//! A substitute promises nothing before its repair, and a [repair](super::repair) needs a new entry
//! at a majority of the other voters. So the replica asks them for their last entries. It resumes
//! once it forms a quorum with intact voters that have no such entry. A voter has none in two
//! cases:
//!
//! * **Its log is not newer** than the one on the returning disk. The entry of a repair is made
//!   after that disk has left, so it is newer than all entries there.
//! * **It is newer only within one term, whose leader has made no repair since,** and has changed
//!   no voter. That leader says so, or it was the returning node itself. This covers the writes
//!   that were on their way.
//!
//! Only a voter that has heard the substitutes and the asking boot replies. Any other one may be an
//! old copy itself, or may miss a boot on the real disk.
//!
//! Invariant: each quorum includes a voter that has held the entry of any repair, and an intact log
//! never gets older. An unclean election repairs without such an entry, but it needs all votes, so
//! the voters are in a later generation. In a pair, a substitute votes, but the other voter can
//! also repair the real disk. Without enough replies, the replica stays damaged.

use alloc::vec::Vec;

use crate::config::{EngineConfig, Fsync};
use crate::ids::{Boot, Index, NodeId, Term};
use crate::message::{self, AskRepairs, EntryId, Message, Repairs};
use crate::quorum::Config;
use crate::raft::{Context, Journal, Raft};
use crate::time::Instant;

/// A replica that was intact, until it learnt of the substitutes of its disk.
#[derive(Debug)]
pub(super) struct Returning {
    generation: u64,
    /// The configuration at its commit index, and its newest.
    configs: [Config; 2],
    /// The entry that has brought the newest voters.
    last_change: Index,
    replies: Vec<(NodeId, Repairs)>,
    asked_at: Option<Instant>,
}

/// The last leader that a replica has known.
#[derive(Clone, Copy, Debug)]
pub(super) struct LastLeader {
    node: NodeId,
    boot: Boot,
    term: Term,
    /// If this replica is that leader: the last entry by which it has repaired a follower.
    last_repair: Option<Index>,
}

impl Returning {
    /// The configurations that a repair may have used. A start knows only the commit index of its
    /// snapshot, so the voters of that time count until a reply shows that they have ended. `own`
    /// is the last entry on the disk that has returned.
    fn possible_configs(&self, own: EntryId) -> &[Config] {
        // Both logs are then part of one leader's, and that leader has committed the change.
        let shows_commit = |(_, reply): &(NodeId, Repairs)| {
            reply.term == own.term
                && reply.last.term == own.term
                && reply.commit >= self.last_change
        };
        if self.replies.iter().any(shows_commit) { &self.configs[1..] } else { &self.configs }
    }

    /// Whether a node has shown that it holds no entry that has repaired a substitute. `own` is the
    /// last entry on the disk that has returned.
    fn is_cleared_by(&self, node: NodeId, own: EntryId) -> bool {
        let Some((_, reply)) = self.replies.iter().find(|(from, _)| *from == node) else {
            return false;
        };
        let clears_term = |(_, other): &(NodeId, Repairs)| {
            let covers_log = other.last.term == reply.last.term && other.last >= reply.last;
            covers_log && other.none_after.is_some_and(|it| it <= own)
        };
        reply.last <= own || self.replies.iter().any(clears_term)
    }
}

/// The replica whose disk has returned.
impl Raft {
    /// What this replica has to find out once it counts as damaged. `None` if it needs a repair in
    /// any case.
    pub(super) fn prepare_return(&mut self) -> Option<Returning> {
        if self.damaged {
            let earlier = self.returning.take()?;
            return Some(Returning { replies: Vec::new(), asked_at: None, ..*earlier });
        }
        let configs = [self.config_at(self.commit).clone(), self.config().clone()];
        let last_change = self.configs.last_change();
        let has_same_voters = last_change <= self.started_with.index;
        (has_same_voters && self.may_resume_in(self.config())).then(|| Returning {
            generation: self.term.generation(),
            configs,
            last_change,
            replies: Vec::new(),
            asked_at: None,
        })
    }

    /// Whether a substitute can have promised nothing without an entry at other voters.
    fn may_resume_in(&self, config: &Config) -> bool {
        config.is_voter(self.me) && config.smallest_set() >= 3
    }

    /// Whether this replica still asks the other voters for repairs of its substitutes.
    pub(crate) fn is_returning(&self) -> bool {
        self.returning.is_some()
    }

    /// When to ask again.
    pub(super) fn return_due(&self, config: &EngineConfig) -> Option<Instant> {
        let asked_at = self.returning.as_ref()?.asked_at?;
        Some(asked_at.plus(config.timing.resend_every))
    }

    /// Asks the other voters, or `only` one of them.
    pub(crate) fn ask_for_repairs<J: Journal>(
        &mut self,
        only: Option<NodeId>,
        context: &mut Context<'_, J>,
    ) {
        let Some(returning) = &mut self.returning else { return };
        assert!(self.damaged, "a replica that has resumed asks no more");
        returning.asked_at = Some(context.now);
        let mut nodes: Vec<NodeId> = returning.configs.iter().flat_map(Config::members).collect();
        nodes.sort_unstable();
        nodes.dedup();
        let previous = context.peers.own_boots.previous();
        let question = AskRepairs { partition: self.partition, boot: context.boot, previous };
        for node in nodes {
            if node != self.me && only.is_none_or(|only| only == node) {
                message::send(context.sends, node.0, &Message::AskRepairs(question));
            }
        }
    }

    /// An intact voter replies.
    pub(crate) fn on_repairs<J: Journal>(
        &mut self,
        from: NodeId,
        reply: Repairs,
        context: &mut Context<'_, J>,
    ) {
        let Some(returning) = &mut self.returning else { return };
        // A reply to an earlier boot may be older than the last substitute.
        if reply.question.boot != context.boot || reply.term.generation() > returning.generation {
            return;
        }
        returning.replies.retain(|(node, _)| *node != from);
        returning.replies.push((from, reply));
        self.resume_if_cleared(context);
    }

    fn resume_if_cleared<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let Some(returning) = &self.returning else { return };
        let clears = |node| node == self.me || returning.is_cleared_by(node, self.started_with);
        let is_cleared = returning
            .possible_configs(self.started_with)
            .iter()
            .all(|config| self.may_resume_in(config) && config.quorum(clears));
        // An unclean election has given up this disk.
        let is_passed_over = self.term.generation() > returning.generation;
        if is_cleared && !is_passed_over && !self.following.repair_asked {
            self.following.repair_asked = true;
            context.journal.repaired(self.partition);
        }
    }
}

/// The other voters.
impl Raft {
    /// This replica or another one leads in the current term.
    pub(super) fn note_leader(&mut self, node: NodeId, boot: Boot) {
        self.last_leader = Some(LastLeader { node, boot, term: self.term, last_repair: None });
    }

    /// Whether another process has led in the current term. Only old copies of disks cause that.
    pub(super) fn has_followed_other_than(&self, node: NodeId, boot: Boot) -> bool {
        self.last_leader
            .is_some_and(|it| it.term == self.term && (it.node, it.boot) != (node, boot))
    }

    /// This leader may repair a follower by the entry at `index`.
    pub(super) fn note_repair(&mut self, index: Index) {
        let leader = self.last_leader.as_mut().expect("it has noted its own election");
        assert_eq!((leader.node, leader.term), (self.me, self.term), "only a leader repairs");
        leader.last_repair = leader.last_repair.max(Some(index));
    }

    /// A node asks whether a substitute of its disk may have been repaired.
    pub(crate) fn on_ask_repairs<J: Journal>(
        &self,
        from: NodeId,
        question: AskRepairs,
        context: &mut Context<'_, J>,
    ) {
        // Such a replica may have lost or dropped the entry of a repair.
        if self.damaged || self.log.last_term() < self.vote_floor || self.is_blank() {
            return;
        }
        // So may one that skips syncs, in a power cut.
        let needs_whole_run = context.config.fsync != Fsync::Always;
        let Some(peer) = context.peers.peer(from) else { return };
        if !peer.boots.had_substitutes_after(question.previous, needs_whole_run) {
            return;
        }
        // The asking boot is about to make promises. If it went unheard, a copy of its disk could
        // resume in the same way.
        if peer.boot != question.boot {
            return;
        }
        let last = self.log.last_id();
        let knows_repairs = |leader: &LastLeader| {
            leader.term == last.term && (leader.node == self.me || leader.node == from)
        };
        let none_after = self.last_leader.filter(knows_repairs).map(|leader| {
            let repair = leader.last_repair.unwrap_or_default();
            self.bound_in_last_term(repair.max(self.configs.last_change()))
        });
        let reply = Repairs { question, term: self.term, commit: self.commit, last, none_after };
        message::send(context.sends, from.0, &Message::Repairs(reply));
    }

    /// The entry at `index`, or the one before the last term if that is later. If memory has
    /// dropped it, the result is not earlier.
    fn bound_in_last_term(&self, index: Index) -> EntryId {
        let term = self.log.last_term();
        match self.log.last_before(term) {
            Some(before) if before.index >= index => before,
            _ => EntryId { term, index },
        }
    }
}

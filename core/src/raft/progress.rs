//! A leader's view of one follower.

use crate::ids::{Boot, Index, NodeId};
use crate::message::{AppendRefused, AppendReply};
use crate::time::Instant;

/// How a leader sends to one follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The leader looks for the last entry that both logs share: one append at a time.
    Probe,
    /// The logs agree: appends do not wait for replies.
    Pipeline,
    /// The same, but only the files have its next entry: the partition reads it from there.
    Files,
    /// It needs entries that are gone, or too many: the partition sends it a snapshot.
    Snapshot,
}

/// What the disk of a follower means for its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disk {
    Free,
    /// It gets entries, but should not lead.
    Full,
    /// It is full, and gets neither entries nor snapshots. Appends without entries go on.
    Spared,
}

/// A leader's view of one follower.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    pub(crate) node: NodeId,
    pub(crate) state: State,
    /// `matchIndex`: the last entry that it has acknowledged.
    pub(crate) matched: Index,
    /// `nextIndex`: the next entry to send.
    pub(crate) next: Index,
    /// Its commit index, as it has reported, and the newest one sent to it.
    pub(super) commit: Index,
    pub(super) commit_sent: Index,
    /// Until then, clients may read at it, so no [notice](super::notice) for it waits.
    pub(super) has_readers_until: Instant,
    /// The newest round that it has confirmed, and the newest one sent to it.
    pub(super) round: u64,
    pub(super) round_sent: u64,
    /// A probe is on its way.
    pub(super) waiting: bool,
    /// When it last advanced, or was sent something again.
    pub(super) moved_at: Instant,
    /// The latest run of its process that has replied.
    pub(super) boot: Boot,
    /// Its disk may have lost promises: it does not count until it holds the entry at `heal`.
    pub(crate) damaged: bool,
    /// The first entry made after the leader knew of the damage; 0 without damage.
    pub(super) heal: Index,
    /// Whether a majority of the other voters holds that entry, so that it can repair the follower.
    pub(super) heals: bool,
    /// It has committed another entry than this leader has at the same index.
    pub(super) contradicts: bool,
    /// It should not lead: see [`Raft::barred`].
    pub(crate) barred: bool,
    pub(crate) disk: Disk,
}

impl Progress {
    /// A follower of which nothing is known. The first probe sends the entry at `next`.
    pub(super) fn new(node: NodeId, next: Index, now: Instant) -> Self {
        Self {
            node,
            state: State::Probe,
            matched: Index(0),
            next,
            commit: Index(0),
            commit_sent: Index(0),
            has_readers_until: Instant(0),
            round: 0,
            round_sent: 0,
            waiting: false,
            moved_at: now,
            boot: Boot(0),
            damaged: false,
            heal: Index(0),
            heals: false,
            contradicts: false,
            barred: false,
            disk: Disk::Free,
        }
    }

    /// Whether it gets no entries, because its disk is full.
    #[inline]
    pub(crate) fn is_spared(&self) -> bool {
        self.disk == Disk::Spared
    }

    /// Whether it is still damaged if it has the entries up to `matched`. A reply that says
    /// otherwise is late: it may come from a replica that the node has deleted since.
    pub(super) fn awaits_repair(&self, matched: Index) -> bool {
        self.damaged && matched < self.heal
    }

    /// Whether the leader waits for a reply of this follower.
    pub(super) fn owes(&self, last: Index, commit: Index) -> bool {
        // A lost probe is repeated even if the follower has the whole log. Without a reply, it
        // cannot become the next leader.
        let owes_reply = self.waiting || self.round < self.round_sent;
        self.matched < last || self.commit < commit || owes_reply || self.damaged
    }

    /// Its `matchIndex`, as far as it counts for a majority. A damaged follower may have forgotten
    /// a later term in which it has voted, so its acknowledgements count for nothing.
    pub(super) fn counted(&self) -> Index {
        if self.damaged { Index(0) } else { self.matched }
    }

    /// Notes the boot and the damage that a reply reports. `last` is the end of the leader's log.
    /// Returns false if the reply comes from an earlier run of the process, and must be ignored.
    pub(super) fn hears(&mut self, boot: Boot, damaged: bool, last: Index) -> bool {
        if boot < self.boot {
            return false;
        }
        // A repair counts for one boot, since the follower may have lost its disk again.
        let knows_damage = self.damaged && boot == self.boot;
        self.boot = boot;
        if damaged && !knows_damage {
            // Only an entry that is made after the loss can repair it: see `repair`.
            self.heal = last.next();
            self.damaged = true;
            self.heals = false;
            self.matched = Index(0);
            self.state = State::Probe;
            self.waiting = false;
        } else if !damaged && self.damaged {
            // The follower is repaired, and counts again with the entries that it has acknowledged.
            self.damaged = false;
            self.heal = Index(0);
            self.heals = false;
        }
        true
    }

    /// Takes the numbers of an acknowledgement. None of them falls, so a late reply does no harm.
    #[inline]
    pub(super) fn acknowledge(&mut self, reply: &AppendReply, damaged: bool, now: Instant) {
        let has_advanced = reply.matched > self.matched || reply.commit > self.commit;
        self.matched = self.matched.max(reply.matched);
        self.commit = self.commit.max(reply.commit);
        self.next = self.next.max(self.matched.next());

        // A damaged follower may have forgotten a later term, so it cannot confirm this leader.
        let confirms_round = !damaged && reply.round > self.round;
        if confirms_round {
            self.round = reply.round;
        }

        // A round does not name the entries sent from files, so only the timeout finds their loss.
        let owes_stored = self.state == State::Files && self.matched.next() < self.next;
        let round_shows_progress = confirms_round && !owes_stored;
        if has_advanced || round_shows_progress {
            self.moved_at = now;
        }
        self.waiting = false;
    }

    /// Whether a refusal of the append after `refused` still says something about the follower.
    pub(super) fn is_current_refusal(&self, refused: Index) -> bool {
        match self.state {
            // Only the reply to the latest probe counts.
            State::Probe => refused == self.next.previous(),
            // A late refusal is about entries that both logs share by now.
            State::Pipeline | State::Files => refused > self.matched,
            // The snapshot will replace its log anyway.
            State::Snapshot => false,
        }
    }

    /// Lowers `nextIndex` after a refusal, and probes from there.
    pub(super) fn back_up(&mut self, refusal: &AppendRefused, now: Instant) {
        if refusal.refused <= self.matched {
            // It had acknowledged this very entry: its disk has lost it unnoticed.
            self.matched = Index(0);
        }
        // The follower names the last entry that both logs might share, which saves a round trip
        // for each entry in between. They are known to share those up to `matchIndex`.
        let hinted = refusal.last.next().min(self.next);
        self.next = hinted.max(self.matched.next());
        self.state = State::Probe;
        self.waiting = false;
        self.moved_at = now;
    }

    /// Probes again, since messages to the follower may be lost. Within a probe, or without a
    /// `matchIndex`, `nextIndex` stays as it is: the reply will name the end of the follower's log.
    /// A probe from the front would send entries that the follower has, or need a snapshot.
    pub(super) fn start_over(&mut self, now: Instant) {
        if self.matched > Index(0) && self.state != State::Probe {
            self.next = self.matched.next();
        }
        self.state = State::Probe;
        self.waiting = false;
        self.moved_at = now;
    }
}

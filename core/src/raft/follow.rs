//! A follower: takes entries, and acknowledges those on its disk.

use crate::bytes::{Malformed, Reader};
use crate::config::{Bug, Fsync, planted};
use crate::event::{Event, StepDown};
use crate::ids::{Index, NodeId, Term};
use crate::message::{self, AppendEntries, AppendRefused, AppendReply, Message, take_entry};
use crate::quorum::{Config, Configs};
use crate::raft::{Context, Journal, Log, Raft, Role};
use crate::time::{Instant, Span};

/// A follower's view of this term's leader.
#[derive(Debug, Default)]
pub(crate) struct Following {
    /// The last entry known to be the same in the leader's log.
    pub(super) agreed: Index,
    pub(crate) reply_due: bool,
    /// The newest round that the leader wants confirmed.
    round: u64,
    /// Damaged: with this entry on disk, the replica is repaired; 0 if none is known yet.
    pub(super) heal: Index,
    /// The record that ends the damage is on its way to the disk.
    pub(super) repair_asked: bool,
    /// Damaged: when the replica last reported it to the leader.
    pub(super) told_at: Instant,
    /// The highest commit index that the leader has named, and since when.
    leader_commit: Index,
    leader_commit_at: Instant,
}

impl Following {
    /// Reports the damage to the leader at the end of the turn.
    pub(super) fn say_damaged(&mut self, now: Instant) {
        self.told_at = now;
        self.reply_due = true;
    }

    /// Forgets the state that depends on the leader.
    pub(crate) fn restart(&mut self) {
        let repair_asked = self.repair_asked;
        let told_at = self.told_at;
        *self = Self { repair_asked, told_at, ..Self::default() };
    }
}

impl Raft {
    /// `AppendEntries` from a leader, perhaps without entries.
    pub(crate) fn on_append<J: Journal>(
        &mut self,
        from: NodeId,
        append: &AppendEntries<'_>,
        context: &mut Context<'_, J>,
    ) -> Result<(), Malformed> {
        if !self.follows(from, append.term, context) {
            // A late append of an earlier term does not show that the logs agree.
            self.tell_term(from, context);
            return Ok(());
        }
        if self.is_overruled(append, context)? {
            self.say_overruled(from, append, context);
            return Ok(());
        }
        let bug = context.config.bug;
        let held = self.log.term(append.previous);
        // Entries before the log held are committed, so the leader has the same.
        let known = append.previous < self.log.before();
        let same = held == Some(append.previous_term);
        if !known && !planted!(same, bug, PreviousTermIgnored => held.is_some()) {
            self.refuse(from, append, context);
            return Ok(());
        }
        let Some(agreed) = self.take_entries(append, context)? else {
            self.refuse(from, append, context);
            return Ok(());
        };
        self.following.agreed = self.following.agreed.max(agreed);
        let bound = planted!(self.following.agreed, bug, CommitUnbounded => self.log.last());
        self.commit = self.commit.max(append.commit.min(bound));
        if append.commit > self.following.leader_commit {
            self.following.leader_commit = append.commit;
            self.following.leader_commit_at = context.now;
        }
        self.following.round = self.following.round.max(append.round);
        self.following.reply_due |= append.reply;
        if append.heal > Index(0) && self.damaged {
            self.following.heal = append.heal;
        }
        self.heal_if_whole(context);
        Ok(())
    }

    /// Whether its leader has committed entries that are not here yet. Then no commit waits for the
    /// next acknowledgement.
    #[inline]
    pub(crate) fn trails(&self) -> bool {
        self.following.leader_commit > self.following.agreed
    }

    /// For how long its leader has named no higher commit index.
    pub(crate) fn commit_age(&self, now: Instant) -> Span {
        now.since(self.following.leader_commit_at)
    }

    /// Whether this replica follows a node, and has the end of its log from there.
    pub(crate) fn is_led_by(&self, node: NodeId) -> bool {
        self.leader == Some(node)
            && self.role == Role::Follower
            && self.following.agreed == self.log.last()
    }

    /// Whether the leader lacks entries that are committed here. A loss of power may have taken
    /// them from a majority, if they were acknowledged before they were synced. Or an unclean
    /// election has given them up, and this disk has turned up again.
    fn is_overruled<J: Journal>(
        &self,
        append: &AppendEntries<'_>,
        context: &Context<'_, J>,
    ) -> Result<bool, Malformed> {
        let bug = context.config.bug;
        let lossy = context.config.fsync != Fsync::Always || context.peers.some_skip_syncs;
        let lossy = planted!(lossy, bug, OverruledStays => false);
        if !(lossy || self.has_missed_a_generation()) || append.previous > self.commit {
            return Ok(false);
        }
        let differs = |index, term| match self.log.term(index) {
            Some(held) => held != term,
            // Terms never fall along a log: an entry of a later term than all here is another one.
            None => term > self.log.term(self.log.before()).unwrap_or_default(),
        };
        let mut index = append.previous;
        let mut differ = differs(index, append.previous_term);
        let mut reader = Reader::new(append.entries);
        while !differ
            && index < self.commit
            && let Some((term, _)) = take_entry(&mut reader)?
        {
            index = index.next();
            differ = differs(index, term);
        }
        Ok(differ)
    }

    /// Whether an unclean election has come after all entries that are committed here.
    fn has_missed_a_generation(&self) -> bool {
        let now = self.term.generation();
        let committed = || self.log.term(self.commit);
        now > 0 && committed().is_some_and(|term| term.generation() < now)
    }

    /// Asks the leader for a snapshot of its state.
    fn say_overruled<J: Journal>(
        &mut self,
        to: NodeId,
        append: &AppendEntries<'_>,
        context: &mut Context<'_, J>,
    ) {
        if self.overruled_in.replace(self.term) != Some(self.term) {
            let partition = self.partition;
            let commit = self.commit;
            context.events.push(Event::Overruled { partition, leader: to, commit });
        }
        self.send_refusal(to, (append.previous, Index(0)), true, context);
    }

    /// Whether this replica takes over the leader's state because the leader lacks entries that are
    /// committed here.
    pub(crate) fn overruled(&self) -> bool {
        self.overruled_in.is_some_and(|term| term == self.term || self.installing)
    }

    /// The term that candidates need for a vote once a snapshot from a leader has replaced the log:
    /// that of the last entry committed here, or that of the leader that has overruled it.
    ///
    /// An overruled replica drops all entries behind the snapshot, even those that a majority has
    /// synced long ago. Its leader has these, and so has every log with an entry of that leader.
    pub(crate) fn next_vote_floor(&self, bug: Bug) -> Term {
        let committed = self.log.term(self.commit).unwrap_or_default();
        let committed = self.overruled_in.unwrap_or_default().max(committed);
        planted!(self.vote_floor.max(committed), bug, OverruledVotes => Term(0))
    }

    /// Whether entries are missing here that this replica once had.
    pub(super) fn lacks_entries(&self) -> bool {
        self.log.last_term() < self.vote_floor
    }

    /// Takes note of the leader of `term`, which has sent a message; false if the term is over.
    pub(crate) fn follows<J: Journal>(
        &mut self,
        from: NodeId,
        term: Term,
        context: &mut Context<'_, J>,
    ) -> bool {
        if term < self.term {
            return false;
        }
        assert!(
            term > self.term || self.role != Role::Leader,
            "two leaders in one term: {from:?} and this one"
        );
        if term > self.term || self.role != Role::Follower {
            self.follow(term, StepDown::HigherTerm, context);
        }
        if self.leader != Some(from) {
            self.leader = Some(from);
            context.events.push(Event::Following { partition: self.partition, term, leader: from });
        }
        self.campaign_at = None;
        self.electing.end();
        true
    }

    /// Appends the new ones of the entries. Returns the last entry that both logs are now known to
    /// share. Returns `None` if an entry that is committed here differs from the leader's.
    fn take_entries<J: Journal>(
        &mut self,
        append: &AppendEntries<'_>,
        context: &mut Context<'_, J>,
    ) -> Result<Option<Index>, Malformed> {
        let mut reader = Reader::new(append.entries);
        let mut index = append.previous;
        while let Some((term, bytes)) = take_entry(&mut reader)? {
            index = index.next();
            if index <= self.log.before() {
                continue;
            }
            match self.log.term(index) {
                Some(held) if held == term => continue,
                Some(_) if index <= self.commit => return Ok(None),
                Some(_) => self.cut(index, context),
                None => {}
            }
            let appended = self.append(term, bytes, context);
            debug_assert_eq!(appended, index, "entries are taken in order");
            self.note_config(index, bytes);
            self.foreign_at = context.now;
        }
        // Entries behind these stay: the append may be a late one.
        let bug = context.config.bug;
        let overlaps = !append.entries.is_empty();
        if planted!(false, bug, TruncateOnOverlap => overlaps && index < self.log.last()) {
            self.log.truncate(index);
            self.durable = self.durable.min(index);
        }
        Ok(Some(planted!(index, bug, AckOwnLast => self.log.last())))
    }

    /// Drops the entry at `index` and all behind it: the leader has another one there.
    fn cut<J: Journal>(&mut self, index: Index, context: &mut Context<'_, J>) {
        assert!(index > self.commit, "a committed entry may not be replaced");
        self.log.truncate(index.previous());
        self.configs.truncate(index.previous());
        self.durable = self.durable.min(index.previous());
        context.events.push(Event::Truncated { partition: self.partition, from: index });
    }

    /// Refuses an append, and names the last entry that both logs might share.
    fn refuse<J: Journal>(
        &mut self,
        to: NodeId,
        append: &AppendEntries<'_>,
        context: &mut Context<'_, J>,
    ) {
        let mut last = self.log.last().min(append.previous.previous());
        // Skips whole terms: both logs share no entry of a later term than the leader has there.
        while last > self.commit
            && self.log.term(last).is_some_and(|term| term > append.previous_term)
        {
            last = last.previous();
        }
        let last = last.max(self.commit.min(append.previous));
        self.send_refusal(to, (append.previous, last), false, context);
    }

    /// Tells a leader of an earlier term that there is a later one.
    pub(crate) fn tell_term<J: Journal>(&self, to: NodeId, context: &mut Context<'_, J>) {
        self.send_refusal(to, (Index(0), Index(0)), false, context);
    }

    fn send_refusal<J: Journal>(
        &self,
        to: NodeId,
        (refused, last): (Index, Index),
        overruled: bool,
        context: &mut Context<'_, J>,
    ) {
        let refusal = AppendRefused {
            partition: self.partition,
            term: self.term,
            life: context.life,
            refused,
            last,
            damaged: self.damaged,
            overruled,
        };
        message::send(context.sends, to.0, &Message::AppendRefused(refusal));
    }

    /// Acknowledges the leader's entries that are on this disk, at the end of a turn.
    pub(crate) fn acknowledge<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let Some(leader) = self.leader.filter(|_| self.role == Role::Follower) else {
            return;
        };
        if !self.following.reply_due || !self.hard_state_is_durable() || self.overruled() {
            return;
        }
        self.following.reply_due = false;
        let bug = context.config.bug;
        let durable = planted!(self.durable, bug, AckBeforeDurable => self.log.last());
        let reply = AppendReply {
            partition: self.partition,
            term: self.term,
            life: context.life,
            matched: self.following.agreed.min(durable),
            commit: self.commit,
            round: self.following.round,
            damaged: planted!(self.damaged, bug, DamagedVotes => false),
        };
        message::send(context.sends, leader.0, &Message::AppendReply(reply));
    }

    /// A snapshot up to `index` is on disk and has replaced the state of this replica.
    pub(crate) fn installed<J: Journal>(
        &mut self,
        index: Index,
        term: Term,
        config: Config,
        context: &Context<'_, J>,
    ) {
        let bug = context.config.bug;
        self.vote_floor = self.next_vote_floor(bug);
        let overruled = self.overruled_in.take().is_some();
        let may_lose = planted!(overruled, bug, SnapshotDropsNewer => true);
        assert!(index > self.commit || may_lose, "a snapshot may not take committed entries back");
        assert!(self.role != Role::Leader, "no snapshot replaces a leader's log");
        self.log = Log::after(index, term);
        self.configs = Configs::new(index, config);
        self.durable = index;
        self.commit = index;
        // The lease of a leader may rest on the newest entry in the snapshot.
        self.foreign_at = context.now;
        self.following.agreed = index;
        self.following.reply_due = true;
    }

    /// Whether a snapshot of this term's leader should replace the log. That is needless if its
    /// last entry is committed here. If the log holds that entry, it is committed from now on.
    pub(crate) fn snapshot_is_news(&mut self, index: Index, term: Term, bug: Bug) -> bool {
        let overruled = self.overruled();
        let held = self.log.term(index);
        if planted!(overruled, bug, SnapshotDropsNewer => overruled || held.is_some()) {
            return true;
        }
        if index <= self.commit {
            // The leader has the same committed entries.
            self.following.agreed = self.following.agreed.max(index);
            self.following.reply_due = true;
            return false;
        }
        if held == Some(term) {
            self.commit = index;
            self.following.agreed = self.following.agreed.max(index);
            self.following.reply_due = true;
            return false;
        }
        true
    }
}

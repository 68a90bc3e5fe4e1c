//! A follower: takes entries, and acknowledges those on its disk (Raft, section 5.3).
//!
//! "On disk" does not always mean synced: see [`commit`](super::commit).

use crate::bytes::{Malformed, Reader};
use crate::event::{Event, StepDown};
use crate::ids::{Boot, Index, NodeId, Term};
use crate::lineage::Lineage;
use crate::message::{
    self, AppendEntries, AppendRefused, AppendReply, EntryId, Message, take_entry,
};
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
    /// `AppendEntries` from a leader, perhaps without entries (Raft, figure 2). A refusal leaves at
    /// once. An acknowledgement waits for the disk, and leaves in [`Self::acknowledge`].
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
        if self.is_contradicted_by(append)? {
            self.contradict(from, append, context);
            return Ok(());
        }
        if !self.has_previous_entry(append) {
            self.refuse(from, append, context);
            return Ok(());
        }
        let Some(agreed) = self.take_entries(append, context)? else {
            self.contradict(from, append, context);
            return Ok(());
        };
        self.following.agreed = self.following.agreed.max(agreed);
        if agreed >= self.commit {
            self.refused_in = None;
        }
        self.take_commit(append.commit, context.now);

        // The next acknowledgement returns the round, which confirms the leader for its reads.
        self.following.round = self.following.round.max(append.round);
        self.following.reply_due |= append.reply;
        if append.heal > Index(0) && self.damaged {
            self.following.heal = append.heal;
        }
        self.heal_if_whole(context);
        Ok(())
    }

    /// The consistency check (Raft, section 5.3): whether this log has the entry that the append
    /// follows. Two logs with the same term at an index are the same up to that index.
    #[inline]
    fn has_previous_entry(&self, append: &AppendEntries<'_>) -> bool {
        // Memory drops only committed entries, so the leader has the same.
        if append.previous < self.log.before() {
            return true;
        }
        let is_same = self.log.term(append.previous) == Some(append.previous_term);
        // Old copies of disks may have used the same term again.
        let is_other_term =
            |_| self.has_other_entry(append.previous, append.previous_term, append.origin);
        is_same && !append.origin.is_some_and(is_other_term)
    }

    /// Takes the leader's commit index, as far as this log is known to be the leader's. Entries
    /// after that may be left from another leader, and so differ from the committed ones.
    #[inline]
    fn take_commit(&mut self, leader_commit: Index, now: Instant) {
        self.commit = self.commit.max(leader_commit.min(self.following.agreed));
        if leader_commit > self.following.leader_commit {
            self.following.leader_commit = leader_commit;
            self.following.leader_commit_at = now;
        }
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

    /// The leader lacks entries that are committed here: see [`witness`](super::witness). An
    /// overruled replica asks for a snapshot. Any other names no earlier entry to try.
    #[cold]
    fn contradict<J: Journal>(
        &mut self,
        leader: NodeId,
        append: &AppendEntries<'_>,
        context: &mut Context<'_, J>,
    ) {
        let overruled = self.gives_way(leader, context);
        let refused = append.previous;
        // The leader would take this refusal for an ordinary one, and probe again at once.
        if !overruled && refused == Index(0) {
            return;
        }
        let last = if overruled { Index(0) } else { refused };
        let refusal = AppendRefused { refused, last, overruled, ..self.refusal(context.boot) };
        send_refusal(leader, refusal, context);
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
    pub(crate) fn next_vote_floor(&self) -> Term {
        let committed = self.log.term(self.commit).unwrap_or_default();
        let committed = self.overruled_in.unwrap_or_default().max(committed);
        self.vote_floor.max(committed)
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
        // A candidate of this term has lost its election (Raft, section 5.2). A leader of this term
        // has a rival that old copies of disks have elected.
        if term > self.term || self.role != Role::Follower {
            self.follow(term, StepDown::HigherTerm, context);
        }
        if self.leader != Some(from) {
            let boot = super::histories::boot_of(from, context.peers);
            if self.has_followed_other_than(from, boot) {
                self.following.restart();
            }
            self.leader = Some(from);
            self.note_leader(from, boot);
            context.events.push(Event::Following { partition: self.partition, term, leader: from });
        }
        // No election timeout runs while a leader is heard. `leader_lost` begins the next one.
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
            // Memory has dropped this entry, so it is committed, and the leader's is the same.
            if index <= self.log.before() {
                continue;
            }
            match self.log.entry(index) {
                // The term would be enough (Raft, section 5.3), but old copies may use it again.
                Some(held) if held == (term, bytes) => continue,
                Some(_) if index <= self.commit => return Ok(None),
                Some(_) => self.cut(index, context),
                None => {}
            }
            let appended = self.append(term, bytes, context);
            debug_assert_eq!(appended, index, "entries are taken in order");
            self.note_config(index, bytes);
            // The leader's lease may come to rest on this entry.
            self.foreign_at = context.now;
        }
        // Entries after these stay: the append may be a late one. They may also be left from
        // another leader, so they do not count as shared.
        Ok(Some(index))
    }

    /// Drops the entry at `index` and all behind it: the leader has another one there.
    pub(super) fn cut<J: Journal>(&mut self, index: Index, context: &mut Context<'_, J>) {
        assert!(index > self.commit, "a committed entry may not be replaced");
        self.set_aside_if_given_up(context);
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
        // The leader has the entries that are committed here, so it need not go back further.
        let last = last.max(self.commit.min(append.previous));
        let refusal = self.refusal(context.boot);
        send_refusal(to, AppendRefused { refused: append.previous, last, ..refusal }, context);
    }

    /// Tells a leader of an earlier term that there is a later one.
    pub(crate) fn tell_term<J: Journal>(&self, to: NodeId, context: &mut Context<'_, J>) {
        send_refusal(to, self.refusal(context.boot), context);
    }

    /// A refusal that tells the term and the damage of this replica, and names no entry.
    fn refusal(&self, boot: Boot) -> AppendRefused {
        AppendRefused {
            partition: self.partition,
            term: self.term,
            boot,
            refused: Index(0),
            last: Index(0),
            damaged: self.damaged,
            overruled: false,
        }
    }

    /// Acknowledges the leader's entries that are on this disk, at the end of a turn.
    pub(crate) fn acknowledge<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let Some(leader) = self.leader.filter(|_| self.role == Role::Follower) else {
            return;
        };
        if !self.following.reply_due {
            return;
        }
        // The reply promises to refuse leaders of earlier terms, so this term must survive a crash.
        if !self.hard_state_is_durable() {
            return;
        }
        // A snapshot is going to replace this log.
        if self.overruled() {
            return;
        }
        self.following.reply_due = false;
        if self.refuses_leader() {
            return;
        }
        // The leader may commit on the strength of this reply, so only entries on disk count.
        let reply = AppendReply {
            partition: self.partition,
            term: self.term,
            boot: context.boot,
            matched: self.following.agreed.min(self.durable),
            commit: self.commit,
            round: self.following.round,
            damaged: self.damaged,
        };
        message::send(context.sends, leader.0, &Message::AppendReply(reply));
    }

    /// A snapshot up to `index` is on disk and has replaced the state of this replica (Raft,
    /// section 7).
    pub(crate) fn installed<J: Journal>(
        &mut self,
        last: EntryId,
        lineage: Lineage,
        config: Config,
        context: &Context<'_, J>,
    ) {
        let index = last.index;
        self.vote_floor = self.next_vote_floor();
        let overruled = self.overruled_in.take().is_some();
        assert!(index > self.commit || overruled, "a snapshot may not take committed entries back");
        assert!(self.role != Role::Leader, "no snapshot replaces a leader's log");
        self.refused_in = None;
        self.log = Log::after_snapshot(last, lineage);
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
    pub(crate) fn snapshot_is_news(&mut self, index: Index, term: Term) -> bool {
        if self.overruled() {
            return true;
        }
        if index <= self.commit {
            // The leader has the same committed entries.
            self.following.agreed = self.following.agreed.max(index);
            self.following.reply_due = true;
            return false;
        }
        // The log holds all that the snapshot does. It stays, because the entries after the
        // snapshot may be acknowledged already (Raft, figure 13).
        if self.log.term(index) == Some(term) {
            self.commit = index;
            self.following.agreed = self.following.agreed.max(index);
            self.following.reply_due = true;
            return false;
        }
        true
    }
}

fn send_refusal<J>(to: NodeId, refusal: AppendRefused, context: &mut Context<'_, J>) {
    message::send(context.sends, to.0, &Message::AppendRefused(refusal));
}

//! One replica's part in the consensus of one partition. This is Raft with pre-vote and
//! check-quorum (Ongaro's thesis), and the log is the leader's lease (`LeaseGuard`).
//!
//! Invariant: nothing here knows what a key is, reads a clock or touches a disk. Entries are bytes.
//! Writes go to a [`Journal`]. [`Raft::entries_durable`] and [`Raft::hard_state_durable`] report
//! that they are on disk. Only then do the votes and acknowledgements leave that rest on them.
//!
//! "Raft" in a citation is the extended version of Ongaro and Ousterhout, *In Search of an
//! Understandable Consensus Algorithm* (2014). The thesis is *Consensus: Bridging Theory and
//! Practice* (2014). `LeaseGuard` is Davis, Demirbas and Deng, *`LeaseGuard`: Raft Leases Done
//! Right* (SIGMOD 2026, arXiv:2512.15659).
//!
//! Begin with the first five rows of this table, which are the main protocol.
//!
//! | question | files |
//! |---|---|
//! | When does a replica campaign, and when has it won? | [`election`] |
//! | When is a vote refused? | [`vote`] |
//! | How do entries reach the followers? | [`lead`], [`progress`], [`resend`], [`follow`] |
//! | When is an entry committed, and when do followers learn of it? | [`commit`], [`notice`] |
//! | When may a leader answer a read? | [`lease`], and [the four conditions of a read][reads] |
//! | Where are the entries? | [`log`], [`append`] |
//! | How do the voters or the leader change by plan? | [`membership`], [`transfer`] |
//! | Why is a change of leader no outage for health checks? | [`handover_grace`] |
//! | What if a follower is far behind? | [`stragglers`], [`term_starts`] |
//! | What if a disk is slow? | [`slow_disks`] |
//! | What if a disk is damaged, empty or an old copy? | [`repair`], [`bootstrap`], [`sole`] |
//! | What if a volume was mounted late? | [`returning`] |
//! | What if old copies of disks have elected a leader? | [`witness`], [`histories`] |
//! | What if most disks are lost? | [`unclean`], [`salvage`] |
//!
//! # Differences from the paper
//!
//! * A leader sends no periodic empty appends. Heartbeats between nodes decide which nodes are
//!   alive, for all their partitions. No election timer runs while a leader is heard.
//! * A new leader commits nothing until the leases of earlier leaders are over: see [`commit`].
//! * The paper assumes that a disk keeps what it was given. Here a disk may be damaged, or may lose
//!   entries that were not synced: see [`repair`] and [`commit`].
//! * A damaged replica does not vote, except in a pair of voters or in an unclean election.
//! * If the operator accepts a loss, an [`unclean`] election may give up committed entries.
//!
//! [reads]: crate::replica::read::reads

mod append;
mod bootstrap;
mod commit;
mod election;
mod follow;
mod handover_grace;
#[cfg(any(test, feature = "simulation"))]
pub mod harness;
mod histories;
mod lead;
mod lease;
mod log;
mod membership;
mod notice;
mod progress;
mod repair;
mod resend;
mod returning;
mod salvage;
mod slow_disks;
mod sole;
mod stragglers;
mod term_starts;
#[cfg(test)]
mod tests;
mod transfer;
mod unclean;
mod vote;
mod witness;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::config::EngineConfig;
use crate::event::{Event, StepDown};
use crate::ids::{Boot, Epoch, Index, NodeId, PartitionId, Term};
use crate::message::EntryId;
use crate::outputs::Buffers;
use crate::peers::Peers;
use crate::rng::Rng;
use crate::time::Instant;

use crate::quorum::{Config, Configs};
pub(crate) use histories::History;
pub use histories::Side;
pub(crate) use lead::Leading;
pub(crate) use log::{Log, ending_with, origin_stamp};
pub(crate) use progress::{Disk, Progress, State};

/// The role of a replica in its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Takes entries from the leader, if one is known.
    Follower,
    /// Asks for pre-votes: could it win an election?
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Leads.
    Leader,
}

/// The write-ahead log, as a replica sees it.
pub(crate) trait Journal {
    /// Writes an entry; it replaces those at its index and beyond. Returns the number of the
    /// record. `commit` is the commit index, which a restart may rely on.
    fn entry(
        &mut self,
        partition: PartitionId,
        term: Term,
        index: Index,
        commit: Index,
        bytes: &[u8],
    ) -> u64;
    /// The same for bytes that it may keep instead of a copy.
    fn shared_entry(
        &mut self,
        partition: PartitionId,
        term: Term,
        index: Index,
        commit: Index,
        bytes: &Arc<Vec<u8>>,
    ) -> u64 {
        self.entry(partition, term, index, commit, bytes)
    }
    /// Writes `currentTerm` and `votedFor`.
    fn hard_state(&mut self, partition: PartitionId, term: Term, vote: Option<NodeId>);
    /// Writes that the replica has been repaired after damage.
    fn repaired(&mut self, partition: PartitionId);
    /// Whether the files have to be set aside now, to keep the entry with this record number.
    fn set_aside(&mut self, _record: u64) -> bool {
        false
    }
    /// The term of an entry that memory has dropped, if all later entries can be read again.
    fn stored_term(&self, _partition: PartitionId, _index: Index) -> Option<Term> {
        None
    }
}

/// The surroundings of a replica during a turn.
pub(crate) struct Context<'a, J> {
    pub(crate) now: Instant,
    pub(crate) boot: Boot,
    pub(crate) config: &'a EngineConfig,
    /// Whether the cluster has the level of release 0.8, at which all nodes read lineages.
    pub(crate) keeps_lineage: bool,
    pub(crate) peers: &'a Peers,
    pub(crate) rng: &'a mut Rng,
    pub(crate) journal: &'a mut J,
    pub(crate) sends: &'a mut Buffers,
    pub(crate) events: &'a mut Vec<Event>,
}

/// One replica.
#[derive(Debug)]
pub(crate) struct Raft {
    partition: PartitionId,
    me: NodeId,
    /// Raft's `currentTerm`.
    term: Term,
    /// Raft's `votedFor`.
    vote: Option<NodeId>,
    /// The term and vote that are on disk.
    hard_state_on_disk: (Term, Option<NodeId>),
    role: Role,
    leader: Option<NodeId>,
    pub(crate) log: Log,
    /// The last entry that is on this node's disk.
    durable: Index,
    /// Raft's `commitIndex`.
    commit: Index,
    configs: Configs,
    /// The disk may have lost votes and acknowledgements. Until a leader has repaired the replica,
    /// it is not counted, and it votes only in a pair of voters or in an unclean election.
    damaged: bool,
    /// Whether a leader has repaired it since this process began.
    healed: bool,
    /// Whether recovery has found damage in files that may have held its data.
    pub(crate) has_damaged_files: bool,
    salvage: Option<salvage::Salvage>,
    /// Whether the partition may never have had a leader. Otherwise blank replicas wait for one.
    pub(crate) may_be_new: bool,
    /// The epoch at which this process has deleted an earlier replica of the partition.
    pub(crate) deleted_at: Option<Epoch>,
    /// The term whose leader lacks entries that are committed here.
    overruled_in: Option<Term>,
    /// The same, if this replica keeps its entries and refuses that leader.
    refused_in: Option<Term>,
    histories: histories::Histories,
    /// This replica has dropped its log, which may have held the last copy of a committed entry.
    /// So it votes only for candidates that have an entry of this term, and so all earlier ones.
    vote_floor: Term,
    /// A snapshot is about to replace the log. Nothing may be appended to the old log, so this
    /// replica cannot lead.
    pub(crate) installing: bool,
    /// The keys of this replica are wrong: it should not lead while another one can.
    pub(crate) barred: bool,
    /// This leader owes replies to reads, or the events of entries. A transfer waits for that.
    pub(crate) has_duties: bool,
    /// When the election timeout ends; `None` while a leader is heard.
    campaign_at: Option<Instant>,
    /// When the newest entry of another leader arrived here, or this process began.
    foreign_at: Instant,
    /// When it last appended an entry as a leader.
    proposed_at: Instant,
    handover: Option<handover_grace::Handover>,
    following: follow::Following,
    bootstrap: bootstrap::Bootstrap,
    /// The last entry that recovery has found.
    started_with: EntryId,
    returning: Option<Box<returning::Returning>>,
    last_leader: Option<returning::LastLeader>,
    electing: election::Electing,
    unclean: unclean::Unclean,
    leading: Option<Box<Leading>>,
}

/// The state that recovery has read from the disk.
pub(crate) struct Start {
    pub(crate) partition: PartitionId,
    pub(crate) me: NodeId,
    pub(crate) hard_state: (Term, Option<NodeId>),
    pub(crate) vote_floor: Term,
    /// The log behind the snapshot. All its entries are on disk.
    pub(crate) log: Log,
    pub(crate) configs: Configs,
    pub(crate) damaged: bool,
    pub(crate) now: Instant,
}

impl Raft {
    pub(crate) fn new(start: Start) -> Self {
        let Start { partition, me, hard_state, vote_floor, log, configs, damaged, now } = start;
        // The log may hold a later term than the record of term and vote: no vote was given in it.
        let (recorded_term, recorded_vote) = hard_state;
        let term = recorded_term.max(log.last_term());
        let vote = if term == recorded_term { recorded_vote } else { None };
        let is_passed_over = unclean::was_passed_over(term, vote, log.last_term());
        Self {
            partition,
            me,
            term,
            vote,
            hard_state_on_disk: (term, vote),
            role: Role::Follower,
            leader: None,
            durable: log.last(),
            started_with: log.last_id(),
            // The snapshot holds only committed entries.
            commit: log.before(),
            log,
            configs,
            damaged: damaged || is_passed_over,
            healed: false,
            has_damaged_files: false,
            salvage: None,
            may_be_new: true,
            deleted_at: None,
            overruled_in: None,
            refused_in: None,
            histories: histories::Histories::default(),
            vote_floor,
            installing: false,
            barred: false,
            has_duties: false,
            campaign_at: None,
            foreign_at: now,
            proposed_at: now,
            handover: None,
            following: follow::Following::default(),
            bootstrap: bootstrap::Bootstrap::default(),
            returning: None,
            last_leader: None,
            electing: election::Electing::default(),
            unclean: unclean::Unclean::default(),
            leading: None,
        }
    }

    pub(crate) fn term(&self) -> Term {
        self.term
    }

    pub(crate) fn vote(&self) -> Option<NodeId> {
        self.vote
    }

    pub(crate) fn role(&self) -> Role {
        self.role
    }

    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    pub(crate) fn leads(&self) -> bool {
        self.role == Role::Leader
    }

    pub(crate) fn commit(&self) -> Index {
        self.commit
    }

    pub(crate) fn durable(&self) -> Index {
        self.durable
    }

    pub(crate) fn damaged(&self) -> bool {
        self.damaged
    }

    pub(crate) fn config(&self) -> &Config {
        self.configs.current()
    }

    pub(crate) fn config_at(&self, index: Index) -> &Config {
        self.configs.at(index)
    }

    pub(crate) fn leading(&self) -> Option<&Leading> {
        self.leading.as_deref()
    }

    /// A record of the write-ahead log is on disk. It held the entry at `index`; those before are
    /// on disk as well.
    pub(crate) fn entries_durable<J: Journal>(
        &mut self,
        index: Index,
        record: u64,
        context: &mut Context<'_, J>,
    ) {
        // Another entry may have taken its place since, in a later record (an ABA race).
        let is_same = self.log.record(index) == Some(record);
        if is_same && index > self.durable {
            self.durable = index;
            // A follower may acknowledge the entry now. A leader counts it in `advance_commit`.
            self.following.reply_due |= self.role != Role::Leader && self.leader.is_some();
        }
        self.heal_if_whole(context);
    }

    /// A term and vote are on disk.
    pub(crate) fn hard_state_durable<J: Journal>(
        &mut self,
        term: Term,
        vote: Option<NodeId>,
        context: &mut Context<'_, J>,
    ) {
        assert!(term >= self.hard_state_on_disk.0, "votes reach the disk in order");
        self.hard_state_on_disk = (term, vote);
        self.release_promises(context);
    }

    /// Whether the present term and vote are on disk.
    fn hard_state_is_durable(&self) -> bool {
        self.hard_state_on_disk == (self.term, self.vote)
    }

    /// Sends the votes, or requests for them, that waited for the disk.
    fn release_promises<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        // The term or the vote has changed again during the sync, so another one follows.
        if !self.hard_state_is_durable() {
            return;
        }
        match self.role {
            Role::Candidate => self.ask_for_votes(context),
            Role::Follower | Role::PreCandidate => {
                self.grant_vote_due(context);
                self.ask_for_unclean_votes(context);
            }
            Role::Leader => {}
        }
    }

    /// Steps down, so that the next leader has a later term than this one.
    pub(crate) fn skip_term<J: Journal>(&mut self, term: Term, context: &mut Context<'_, J>) {
        self.resign(StepDown::HigherTerm, context);
        self.follow(term.max(self.term), StepDown::HigherTerm, context);
    }

    /// Becomes a follower, in a later term or in the current one.
    fn follow<J: Journal>(&mut self, term: Term, why: StepDown, context: &mut Context<'_, J>) {
        self.follow_with_vote(term, None, why, context);
    }

    /// The same, with a vote in a later term. One record holds both, so no power cut parts them.
    fn follow_with_vote<J: Journal>(
        &mut self,
        term: Term,
        vote: Option<NodeId>,
        why: StepDown,
        context: &mut Context<'_, J>,
    ) {
        assert!(term >= self.term, "terms never go back");
        if self.role == Role::Leader {
            let partition = self.partition;
            let term = self.term;
            context.events.push(Event::SteppedDown { partition, term, why });
        }
        self.doubt_if_passed_over(term);
        // Within a term the vote stays, or this replica could vote twice in it (Raft, section 5.2).
        if term > self.term {
            self.note_handover(context);
            self.term = term;
            self.vote = vote;
            self.write_hard_state(context);
        }
        self.role = Role::Follower;
        self.leader = None;
        self.leading = None;
        self.electing.votes.clear();
        self.following.restart();
        self.plan_campaign(context.config.timing.election_timeout, context);
    }

    fn write_hard_state<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        context.journal.hard_state(self.partition, self.term, self.vote);
    }

    /// When the next timeout of this replica ends.
    pub(crate) fn deadline(
        &self,
        now: Instant,
        config: &EngineConfig,
        peers: &Peers,
    ) -> Option<Instant> {
        let leading = self.leading.as_ref();
        let lead = leading.and_then(|leading| leading.deadline(self, now, config, peers));
        let repair = Instant::earlier(self.damage_due(config), self.bootstrap_due(config));
        let repair = Instant::earlier(repair, self.return_due(config));
        Instant::earlier(Instant::earlier(self.campaign_at, lead), repair)
    }

    /// Handles the timeouts that have ended.
    pub(crate) fn tick<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        if self.campaign_at.is_some_and(|at| at <= context.now) {
            self.campaign(context);
        }
        if self.damage_due(context.config).is_some_and(|at| at <= context.now) {
            self.following.say_damaged(context.now);
        }
        if self.bootstrap_due(context.config).is_some_and(|at| at <= context.now) {
            self.ask_if_blank(None, context);
        }
        if self.return_due(context.config).is_some_and(|at| at <= context.now) {
            self.ask_for_repairs(None, context);
        }
        self.resend(context);
    }

    /// Panics if an invariant is broken.
    pub(crate) fn check(&self) {
        assert!(self.commit <= self.log.last(), "only entries of the log are committed");
        assert!(self.durable <= self.log.last(), "only entries of the log are on disk");
        assert!(self.log.last_term() <= self.term, "no entry comes from a later term");
        assert_eq!(
            self.leading.is_some(),
            self.role == Role::Leader,
            "a leader knows its followers"
        );
        assert!(
            self.role != Role::Leader || self.leader == Some(self.me),
            "a leader follows itself"
        );
        assert!(!(self.installing && self.role == Role::Leader), "a leader's log is its own");
        assert!(!(self.damaged && self.role != Role::Follower), "a damaged replica only follows");
    }
}

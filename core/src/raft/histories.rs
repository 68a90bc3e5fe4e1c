//! Two histories of one partition: how replicas find them, stop, and choose one.
//!
//! Old copies of disks that meet no witness cannot know better. They elect a leader, and commit
//! other entries than the real disks have. So replicas that stay without a leader compare their
//! [lineages](crate::lineage), and a [witness](super::witness) begins that at once.
//!
//! **Invariant: a replica that hears of a second history takes no part in ordinary elections.** A
//! leader resigns. Nothing of this is stored: the partition goes on once the nodes of one history
//! have stopped, or have started on other disks.
//!
//! An [unclean](super::unclean) election keeps one history, and only a log that has it may win:
//!
//! 1. The later generation stays, since an operator has given up the other one before.
//! 2. Otherwise the history with the later boots stays: some disk of it is no old copy.
//! 3. Otherwise the one that began first stays, since old copies have begun the other.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::{Ordering, Reverse};

use crate::bytes::{Malformed, Reader};
use crate::event::{Event, StepDown};
use crate::ids::{Boot, Index, NodeId};
use crate::lineage::Lineage;
use crate::message::{self, EntryId, HistoryReport, Message};
use crate::peers::Peers;
use crate::raft::witness::skips_syncs;
use crate::raft::{Context, Journal, Raft};
use crate::ring::Row;
use crate::time::{Instant, Span, Stamp};

/// Election timeouts without a leader, after which a replica compares. Most elections end sooner.
const TIMEOUTS_BEFORE_COMPARING: u64 = 3;
/// Election timeouts for which a report counts. It is repeated after each one.
const TIMEOUTS_OF_REPORT: u64 = 4;

/// The place of a replica among two histories.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// It has the history that an unclean election would keep.
    Kept,
    /// It has another one.
    Other,
    /// An unclean election has kept another history, and only this replica is stopped.
    GivenUp,
}

/// What a replica knows of the logs of the others.
#[derive(Debug, Default)]
pub(super) struct Histories {
    reports: BTreeMap<NodeId, Report>,
    /// The nodes that the ring names for the partition. Only their histories can be kept.
    row: Vec<NodeId>,
    /// The leader that this replica has refused as a witness, and its boot.
    refused: Option<(NodeId, Boot)>,
    /// Since when it has had no leader, and when it has last asked the others since then.
    leaderless_since: Option<Instant>,
    asked_at: Option<Instant>,
    is_stopped: bool,
}

#[derive(Debug)]
struct Report {
    history: History,
    boot: Boot,
    heard_at: Instant,
}

/// The log of one replica.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    pub(crate) commit: Index,
    pub(crate) last: EntryId,
    pub(crate) lineage: Lineage,
    pub(crate) is_witness: bool,
    pub(crate) is_old_copy: bool,
}

impl History {
    /// The history to keep.
    pub(crate) fn best_of<'a>(all: &[&'a Self]) -> Option<&'a Self> {
        let better = |best, next| if Self::outranks(next, best, all) { next } else { best };
        all.iter().copied().reduce(better)
    }

    fn generation(&self) -> u64 {
        self.last.term.generation()
    }

    /// Whether the two have committed different entries.
    fn conflicts_with(&self, other: &Self) -> bool {
        self.lineage.differs_at(&other.lineage, self.commit.min(other.commit))
    }

    /// Whether this log has all that the other has committed.
    pub(crate) fn holds(&self, other: &Self) -> bool {
        self.last.index >= other.commit && !self.lineage.differs_at(&other.lineage, other.commit)
    }

    /// Whether this history should rather be kept than the other. `all` has both.
    fn outranks(&self, other: &Self, all: &[&Self]) -> bool {
        if self.generation() != other.generation() {
            return self.generation() > other.generation();
        }
        if !self.conflicts_with(other) {
            return self.commit > other.commit;
        }
        match self.has_latest_boots(other, all).cmp(&other.has_latest_boots(self, all)) {
            Ordering::Greater => true,
            Ordering::Less => false,
            Ordering::Equal => self.seniority(other) > other.seniority(self),
        }
    }

    /// Greater for the history that began first: it has more of the last shared term, or else its
    /// first own term has the earlier stamp.
    fn seniority(&self, other: &Self) -> (Index, Reverse<Option<Stamp>>) {
        let own = self.lineage.first_own(&other.lineage);
        own.map_or((Index(u64::MAX), Reverse(None)), |origin| (origin.index, Reverse(origin.stamp)))
    }

    /// Whether a disk that has missed no boot is on this side, and against the other.
    fn has_latest_boots(&self, other: &Self, all: &[&Self]) -> bool {
        let is_ally = |it: &&&Self| !it.conflicts_with(self) && it.conflicts_with(other);
        all.iter().filter(is_ally).any(|it| !it.is_old_copy)
    }
}

/// Finding a second history.
impl Raft {
    /// Whether the partition has two histories, so that no ordinary leader may serve it.
    pub(super) fn is_stopped(&self) -> bool {
        self.histories.is_stopped
    }

    /// The ring leaves this replica out. Returns whether it may be deleted now: old copies of disks
    /// may have moved the partition without its entries. Sets the files aside if they have.
    pub(crate) fn clear_for_deletion<J: Journal>(&mut self, context: &mut Context<'_, J>) -> bool {
        let is_checked = compares(context) && self.commit > Index(0) && !self.has_agreed();
        if !is_checked {
            return true;
        }
        let own = self.history(context.peers);
        let Histories { reports, row, .. } = &self.histories;
        let of_row = || reports.iter().filter(|(node, _)| row.contains(node));
        if self.is_stopped() {
            return false;
        }
        let may_differ =
            |other: &History| other.conflicts_with(&own) || other.lineage.has_forgotten(own.commit);
        if of_row().any(|(_, it)| may_differ(&it.history)) {
            self.set_aside(context);
            return true;
        }
        of_row().any(|(_, it)| it.history.commit >= own.commit)
    }

    /// Whether a leader that is still followed has all entries that are committed here.
    pub(crate) fn has_agreed(&self) -> bool {
        self.leads() || self.leader.is_some() && self.following.agreed >= self.commit
    }

    /// Sets the files aside, if this replica could be a witness.
    pub(crate) fn set_commits_aside<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        if compares(context) && self.commit > Index(0) {
            self.set_aside(context);
        }
    }

    /// This follower has refused a leader that lacks a committed entry.
    pub(super) fn bear_witness<J: Journal>(
        &mut self,
        leader: NodeId,
        context: &mut Context<'_, J>,
    ) {
        if !compares(context) {
            return;
        }
        let boot = boot_of(leader, context.peers);
        if self.histories.refused.replace((leader, boot)) != Some((leader, boot)) {
            self.send_history(leader, true, context);
        }
        self.review_histories(context);
    }

    /// At each heartbeat: forgets old reports, and asks for new ones if there is no leader.
    pub(crate) fn compare_histories<J: Journal>(
        &mut self,
        row: Row<'_>,
        context: &mut Context<'_, J>,
    ) {
        self.review_histories(context);
        let is_left_out = !row.has(self.me);
        let is_led = self.leader.is_some() && !self.is_stopped() && !is_left_out;
        if is_led || !compares(context) || (self.may_be_new && self.is_blank()) {
            self.histories.leaderless_since = None;
            self.histories.asked_at = None;
            return;
        }
        let timeout = context.config.timing.election_timeout;
        let is_urgent = self.is_stopped() || is_left_out || context.config.accept_loss;
        let since = *self.histories.leaderless_since.get_or_insert(context.now);
        let has_waited = context.now.since(since).0 >= TIMEOUTS_BEFORE_COMPARING * timeout.0;
        let has_just_asked =
            self.histories.asked_at.is_some_and(|at| context.now.since(at) < timeout);
        if has_just_asked || !(is_urgent || has_waited) {
            return;
        }
        self.histories.asked_at = Some(context.now);
        self.histories.row = row.nodes().collect();
        let mut nodes = self.config().members();
        nodes.extend(&self.histories.row);
        nodes.extend(self.histories.refused.map(|(leader, _)| leader));
        nodes.sort_unstable();
        nodes.dedup();
        nodes.retain(|node| context.peers.alive(*node));
        for node in nodes {
            self.send_history(node, true, context);
        }
    }

    /// Asks a node that is heard for the first time, if a loss is accepted. Otherwise an ordinary
    /// election might come first, and serve the history that is about to be given up.
    pub(crate) fn ask_for_history<J>(&self, node: NodeId, context: &mut Context<'_, J>) {
        let is_member = self.config().members().contains(&node);
        if context.config.accept_loss && self.leader.is_none() && is_member && compares(context) {
            self.send_history(node, true, context);
        }
    }

    /// Another replica describes its log.
    pub(crate) fn on_history<J: Journal>(
        &mut self,
        from: NodeId,
        report: &HistoryReport<'_>,
        context: &mut Context<'_, J>,
    ) -> Result<(), Malformed> {
        let HistoryReport { commit, last, is_witness, is_old_copy, .. } = *report;
        let lineage = Lineage::take(&mut Reader::new(report.lineage))?;
        let history = History { commit, last, lineage, is_witness, is_old_copy };
        let boot = boot_of(from, context.peers);
        self.histories.reports.insert(from, Report { history, boot, heard_at: context.now });
        self.review_histories(context);
        if report.asks {
            self.send_history(from, false, context);
        }
        Ok(())
    }

    /// Stops the partition here, or lets it go on.
    fn review_histories<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let Histories { reports, refused, is_stopped, .. } = &mut self.histories;
        if reports.is_empty() && refused.is_none() && !*is_stopped {
            return;
        }
        let peers = context.peers;
        let runs = |node, boot| peers.alive(node) && boot_of(node, peers) == boot;
        let max_age = Span(TIMEOUTS_OF_REPORT * context.config.timing.election_timeout.0);
        reports.retain(|node, it| runs(*node, it.boot) && context.now.since(it.heard_at) < max_age);
        // The dispute with a leader ends with its process, or with an unclean election.
        let is_settled = self.refused_in.is_none_or(|it| it.generation() < self.term.generation());
        refused.take_if(|(leader, boot)| is_settled || !runs(*leader, *boot));

        let rival = self.rival(peers).filter(|_| !skips_syncs(context));
        let was_stopped = core::mem::replace(&mut self.histories.is_stopped, rival.is_some());
        let Some(node) = rival else { return };
        if !was_stopped {
            self.histories.asked_at = None;
            context.events.push(Event::TwoHistories { partition: self.partition, node });
        }
        if self.leads() {
            self.resign(StepDown::TwoHistories, context);
        }
    }

    /// A node with another history that no unclean election has given up.
    fn rival(&self, peers: &Peers) -> Option<NodeId> {
        let own = self.history(peers);
        let is_rival = |other: &History| {
            other.generation() == own.generation()
                && (other.is_witness || own.conflicts_with(other))
        };
        let reported = self.histories.reports.iter().find(|(_, it)| is_rival(&it.history));
        self.histories.refused.map(|(leader, _)| leader).or(reported.map(|(node, _)| *node))
    }

    fn history(&self, peers: &Peers) -> History {
        History {
            // A salvaged log has holes, so it vouches for no entry.
            commit: if self.is_salvaged() { Index(0) } else { self.commit },
            last: self.log.last_id(),
            lineage: self.log.lineage().clone(),
            is_witness: self.histories.refused.is_some(),
            is_old_copy: self.damaged && peers.own_boots.is_old_copy(),
        }
    }

    fn send_history<J>(&self, to: NodeId, asks: bool, context: &mut Context<'_, J>) {
        let History { commit, last, lineage, is_witness, is_old_copy } =
            self.history(context.peers);
        let mut bytes = Vec::new();
        lineage.put(last.index, &mut bytes);
        let partition = self.partition;
        let lineage = &bytes;
        let report =
            HistoryReport { partition, commit, last, asks, is_witness, is_old_copy, lineage };
        message::send(context.sends, to.0, &Message::History(report));
    }
}

/// Choosing one.
impl Raft {
    /// Whether this replica may stand in an unclean election: it knows the logs of all others, and
    /// has the history to keep.
    pub(super) fn may_stand_for_history<J>(&self, context: &Context<'_, J>) -> bool {
        let Histories { reports, row, .. } = &self.histories;
        let is_known = |node: &NodeId| *node == self.me || reports.contains_key(node);
        let knows_all = row.contains(&self.me) && row.iter().all(is_known);
        !compares(context) || (knows_all && !self.lacks_kept_history(context))
    }

    /// Whether this log lacks a committed entry of the history that an unclean election keeps.
    pub(super) fn lacks_kept_history<J>(&self, context: &Context<'_, J>) -> bool {
        let own = self.history(context.peers);
        compares(context) && !self.is_salvaged() && !own.holds(self.kept(&own))
    }

    /// The place of this replica, if its partition has two histories and it has one of them.
    pub(crate) fn side(&self, peers: &Peers) -> Option<Side> {
        if self.is_given_up() {
            return Some(Side::GivenUp);
        }
        if !self.is_stopped() {
            return None;
        }
        let own = self.history(peers);
        let kept = self.kept(&own);
        if own.holds(kept) {
            return Some(Side::Kept);
        }
        // A replica that only lags has no history of its own.
        kept.lineage.differs_at(&own.lineage, own.last.index).then_some(Side::Other)
    }

    /// The history to keep. All replicas go through the same reports in the same order.
    fn kept<'a>(&'a self, own: &'a History) -> &'a History {
        let Histories { reports, row, .. } = &self.histories;
        let of_row = reports.iter().filter(|(node, _)| row.contains(node));
        let mut all: BTreeMap<_, _> = of_row.map(|(node, it)| (*node, &it.history)).collect();
        if all.is_empty() || row.contains(&self.me) {
            all.insert(self.me, own);
        }
        let all: Vec<_> = all.into_values().collect();
        History::best_of(&all).expect("there is at least one history")
    }
}

/// Whether replicas compare their histories. Without syncs, these may differ after a loss of power.
fn compares<J>(context: &Context<'_, J>) -> bool {
    context.keeps_lineage && !skips_syncs(context)
}

pub(super) fn boot_of(node: NodeId, peers: &Peers) -> Boot {
    peers.peer(node).map_or(Boot(0), |peer| peer.boot)
}

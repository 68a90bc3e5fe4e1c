//! Checkers: invariants that must hold after every turn, whatever happens.
//!
//! The simulation calls the hooks of [`Checkers`]. The checkers keep the last state of every
//! replica in a [`cluster_view`], and compare only what has changed.

pub mod bounds;
pub mod cluster_view;
pub mod eventual;
pub(crate) mod export_fits;
pub(crate) mod gossip;
pub mod history;
pub(crate) mod incidents;
pub mod losses;
pub mod lost_writes;
pub mod names;
pub mod observe;
pub mod terms;
pub(crate) mod wire;

mod after_turn;
mod client_hooks;
mod cluster;
mod consensus;
#[cfg(test)]
mod fixture;
pub mod hash;
pub mod model;
mod replica_events;
mod replies;
pub(crate) mod resp;
pub(crate) mod start;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use driftless_core::cluster::ClusterOutputs;
use driftless_core::config::Fsync;
use driftless_core::headroom::Policy;
use driftless_core::ring::Ring;
use driftless_core::{
    DiskOp, Engine, EngineId, Event, FileId, Index, Keyspace, NodeId, Now, Outline, Outputs,
    PartitionId, Span, Term, WallTime,
};

use crate::coverage::excuse::Excuse;
use acl_enforced::{AclEnforced, CarriedOut};
use boot_grows::BootGrows;
use cluster_view::{ClusterView, Violations};
use election_safety::ElectionSafety;
use exactly_once::ExactlyOnce;
use false_suspicion::FalseSuspicion;
use linearizable::Linearizable;
use liveness::Heal;
use log_matching::LogMatching;
use membership_lattice::MembershipLattice;
use promise_is_durable::PromiseIsDurable;
use reply_matches_commit::ReplyMatchesCommit;
use ttl_bounds::TtlBounds;
use users_known::UsersKnown;
use wait_is_true::WaitIsTrue;
use watch_guarantees::WatchedChanges;

pub(crate) use cluster::{
    arrivals_fit, catches_up, index_is_derived, majority_goes_on, older_node, short_turns,
    within_budget,
};
pub(crate) use cluster::{
    boot_grows, false_suspicion, members_converged, membership_lattice, message_loop, one_owner,
    restraint,
};
pub use cluster::{liveness, rings};
pub use consensus::{
    applied_monotonic, best_copy_leads, commit_is_final, config_overlap, damage_remembered,
    durable_quorum, leader_completeness, learner_not_ahead, match_index, repair_is_new,
    state_equal, state_machine_safety, term_monotonic, term_start_kept,
};
pub(crate) use consensus::{
    committed_immutable, election_safety, history_kept, log_matching, promise_is_durable,
};
pub(crate) use history::token;
pub use history::{Call, History, Kind, Operation, OperationId, Reply};
pub(crate) use model::wall_clocks;
pub use model::{batch, register_model};
pub use observe::{Moment, Observed, ReplicaState};
pub(crate) use promise_is_durable::DiskProbe;
pub(crate) use replies::{
    acl_enforced, appended_once, as_documented, bounded, cache_is_fresh, error_fits, exactly_once,
    heard, holds_everywhere, linearizable, one_holder, one_moment, popped, unix_time_kept,
    users_known, wait_is_true, waiter_first, whole_reply, whole_transaction,
};
pub use replies::{
    as_modelled, delivered, evicts_by_policy, reply_matches_commit, search, ttl_bounds,
    watch_guarantees,
};
pub(crate) use replies::{
    full_refuses, guarded, hard_limit, load_holds_writes, one_server, read_after_wait,
    retry_is_safe, short_cursors, sizes, stays_connected, strictly_serializable, timers, ttl_kept,
    victims,
};

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Name of the checker.
    pub checker: &'static str,
    /// When it was found.
    pub at: Moment,
    /// A description of what happened.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} at {} us: {}", self.checker, self.at.0 / 1_000, self.what)
    }
}

/// Configuration of the checkers.
#[derive(Clone, Debug)]
pub struct Setup {
    /// Number of nodes; their ids are `1..=nodes`.
    pub nodes: u32,
    /// Whether partitions may move to other nodes.
    pub moves: bool,
    /// The replicas of each partition, from partition 1 on.
    pub replicas: Vec<Vec<NodeId>>,
    /// The largest errors of clocks.
    pub clock_errors: ttl_bounds::ClockErrors,
    /// The shortest time without heartbeats before a follower campaigns.
    pub election_timeout: Span,
    /// The longest time after the heal that an operation may wait for its reply.
    pub request_timeout: Span,
    /// After this number of turns that sent something, the sender's disk is recovered and compared;
    /// 0 for never. Elections cause such checks in any case.
    pub recover_every: u32,
    /// When logs are synced, which decides what must survive a power cut.
    pub fsync: Fsync,
    /// Whether power cuts may lose acknowledged writes.
    pub may_lose_writes: bool,
    /// The most steps of the search for a linearization, for each key.
    pub search_steps: u64,
}

/// How much the search for a linearization has looked at.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Searched {
    /// Number of operations.
    pub operations: u64,
    /// Number of operations on keys for which the search ran out of steps.
    pub given_up: u64,
}

impl Searched {
    /// Adds the numbers of another search.
    pub fn add(&mut self, other: Self) {
        self.operations += other.operations;
        self.given_up += other.given_up;
    }

    /// Percentage of operations without a verdict.
    pub fn percent_given_up(self) -> f64 {
        self.given_up as f64 * 100.0 / self.operations.max(1) as f64
    }
}

/// All checkers. Each hook says when to call it.
#[derive(Debug)]
pub struct Checkers {
    setup: Setup,
    found: Violations,
    cluster: ClusterView,
    history: History,
    /// Unanswered operations of each client.
    waiting: BTreeMap<u32, Vec<OperationId>>,
    /// By operation: whether its reply was checked when it left the node.
    replied: Vec<bool>,
    /// The end of the faults, if the replicas have to converge after it.
    pub(crate) heal: Option<Heal>,
    searched: Searched,
    election_safety: ElectionSafety,
    log_matching: LogMatching,
    votes: consensus::vote_is_earned::VoteIsEarned,
    rounds: consensus::round_is_fresh::RoundIsFresh,
    pub(crate) wire: wire::Wire,
    promises: PromiseIsDurable,
    replies: ReplyMatchesCommit,
    linearizable: Linearizable,
    exactly_once: ExactlyOnce,
    ttl_bounds: TtlBounds,
    log_pace: replies::log_pace::LogPace,
    pub(crate) ttl_kept: ttl_kept::TtlKept,
    pub(crate) membership: MembershipLattice,
    pub(crate) false_suspicion: FalseSuspicion,
    gossip: gossip::Gossip,
    boots: BootGrows,
    /// The newest ring.
    ring: Option<Arc<Ring>>,
    has_lost_rings: bool,
    owners: one_owner::OneOwner,
    users: UsersKnown,
    permissions: AclEnforced,
    waits: WaitIsTrue,
    /// The changes that watching clients should see; `None` if no client watches.
    watched_changes: Option<WatchedChanges>,
    losses: losses::Losses,
    exports: export_fits::ExportFits,
    /// What the nodes may evict.
    policy: Policy,
    /// The nodes whose last process has ended without a loss of written bytes.
    killed: Vec<NodeId>,
    /// The nodes whose latest damage has emptied their disks.
    pub(crate) wiped: Vec<NodeId>,
}

impl Checkers {
    /// Checkers for a run that has not begun.
    pub fn new(setup: Setup) -> Self {
        Self {
            found: Violations::new(setup.may_lose_writes),
            cluster: ClusterView::new(&setup),
            history: History::default(),
            waiting: BTreeMap::new(),
            replied: Vec::new(),
            heal: None,
            searched: Searched::default(),
            election_safety: ElectionSafety::default(),
            log_matching: LogMatching::default(),
            votes: <_>::default(),
            rounds: <_>::default(),
            wire: wire::Wire::default(),
            promises: PromiseIsDurable::default(),
            replies: ReplyMatchesCommit::default(),
            linearizable: Linearizable::default(),
            exactly_once: ExactlyOnce::default(),
            ttl_bounds: TtlBounds::new(setup.clock_errors),
            log_pace: replies::log_pace::LogPace::default(),
            ttl_kept: ttl_kept::TtlKept::default(),
            membership: MembershipLattice::default(),
            false_suspicion: FalseSuspicion::default(),
            gossip: gossip::Gossip::default(),
            boots: BootGrows::default(),
            ring: None,
            has_lost_rings: false,
            owners: one_owner::OneOwner::default(),
            users: UsersKnown::default(),
            permissions: AclEnforced::default(),
            waits: WaitIsTrue::default(),
            watched_changes: None,
            losses: losses::Losses::default(),
            exports: <_>::default(),
            policy: Policy::NoEviction,
            killed: Vec::new(),
            wiped: Vec::new(),
            setup,
        }
    }

    /// An engine begins a turn, and has read both of its clocks.
    pub(crate) fn begins_turn(&mut self, at: Moment, node: NodeId, now: Now) {
        self.log_pace.begins_turn(now);
        self.wire.begins_turn(now.mono);
        self.clock_shows(at, node, now.wall);
    }

    /// An engine begins a turn, and has read its wall clock.
    pub(crate) fn clock_shows(&mut self, at: Moment, node: NodeId, wall: WallTime) {
        self.ttl_bounds.clock_shows(at, node, wall);
        self.exports.past.clock_shows(at, wall);
    }

    /// New partitions have taken over.
    pub(crate) fn resharded(&mut self, at: Moment) {
        self.ttl_bounds.resharded(at);
    }

    /// An engine has finished a turn, and its outputs have not been carried out yet. `partitions`
    /// must include all that have changed. Afterwards call [`Checkers::next_disk_probe`].
    pub(crate) fn after_turn(
        &mut self,
        at: Moment,
        (node, id): (NodeId, EngineId),
        engine: &Engine,
        partitions: impl Iterator<Item = PartitionId>,
        out: &Outputs,
    ) {
        self.found.at = at;
        for event in &out.events {
            std::hint::cold_path();
            self.on_event(event, (node, id), engine);
        }
        let has_sent = out.sends.filled().next().is_some();
        self.wire.ends_turn(node, out);
        for view in engine.eventual_views() {
            self.wire.check_rounds(node, &view, &out.events, &mut self.found);
        }
        for partition in partitions {
            if let Some(view) = &engine.view(partition) {
                let new = &Observed::of(view);
                if let Some(all) = self.cluster.partition(partition)
                    && engine.finished().contains(&partition)
                {
                    let details = wire::Details::of(view);
                    self.wire.check(node, all, new, details, &mut self.found);
                }
                self.look(node, id, new, false);
                consensus::lease_is_alone::ask_ahead(node, view, self.wire.now(), &mut self.found);
                self.rounds.observe(node, &new.state, view.rounds(), has_sent, &mut self.found);
                let is_astray = self.setup.may_lose_writes && self.note_astray(node, new);
                if !is_astray && !self.keeps_wrong_keys(partition) {
                    self.exports.past.applied(view);
                }
                self.owners.observe(view, &mut self.found);
                self.ttl_kept.observe(at, node, view);
                self.log_pace.observe(node, view, engine, &mut self.found);
                self.check_evictions(view.store());
                if let Some(changes) = &mut self.watched_changes
                    && !is_astray
                {
                    let whole = (!view.within_entry).then_some(view.applied);
                    changes.applied(partition, whole, view.store());
                }
                if partition == self.users_partition() && !view.within_entry {
                    let digest = view.store().digest_of(Keyspace::USERS);
                    self.users.applied(node, (partition, view.applied), digest, &mut self.found);
                    self.permissions.observed(digest, view.store());
                }
            }
        }
        if !self.has_lost_rings {
            self.owners.check_reports(out, &mut self.found);
        }
        if let Some((place, digest)) = engine.users_known() {
            self.users.goes_by(node, id, place, digest, &mut self.found);
        }
        for op in &out.disk.ops {
            let is_of_this_boot = match *op {
                // The number of a boot is that of its first segment. Earlier segments are only
                // being read again.
                DiskOp::Sync { file: FileId::Segment(number), .. } => {
                    number >= engine.boot().number()
                }
                DiskOp::Report { .. } => true,
                _ => false,
            };
            if is_of_this_boot && self.boots.syncs(node, id) {
                for partition in engine.partitions() {
                    self.trust(partition, node);
                }
            }
        }
        if has_sent {
            self.promises.sent(node, id, self.setup.recover_every);
        }
    }

    /// The next disk that the checkers want to see as of this moment, nodes that are down included.
    /// Recover what a power cut would certainly leave there, and pass it to
    /// [`Checkers::probed_replicas`] or [`Checkers::probed_hard_state`]. Repeat until this returns
    /// `None`. Recover from a copy, so that the run is not disturbed.
    pub(crate) fn next_disk_probe(&mut self) -> Option<DiskProbe> {
        self.promises.next_probe()
    }

    /// The replicas recovered from the requested disk. `None`: a fault has damaged it, so there is
    /// nothing to check.
    pub(crate) fn probed_replicas(
        &mut self,
        at: Moment,
        node: NodeId,
        recovered: Option<&BTreeMap<PartitionId, Outline>>,
    ) {
        assert!(self.promises.requested(node), "only the requested disk is passed in");
        if self.setup.fsync != Fsync::Always {
            return recovered.into_iter().for_each(|there| self.power_would_leave(at, node, there));
        }
        self.found.at = at;
        for (&id, outline) in recovered.into_iter().flatten() {
            let Some(partition) = self.cluster.partition_mut(id) else { continue };
            if let Some(place) = partition.place(node) {
                PromiseIsDurable::check_replica(partition, place, outline, &mut self.found);
            }
        }
    }

    /// The replicas that a node would recover after a power cut, where entries are acknowledged
    /// before they are synced.
    pub(crate) fn power_would_leave(
        &mut self,
        at: Moment,
        node: NodeId,
        recovered: &BTreeMap<PartitionId, Outline>,
    ) {
        self.found.at = at;
        for (&id, outline) in recovered {
            let Some(partition) = self.cluster.partition(id) else { continue };
            if let Some(place) = partition.place(node) {
                promise_is_durable::power_would_leave(partition, place, outline, &mut self.found);
            }
        }
    }

    /// The term and vote on the requested disk. `None`: as for [`Checkers::probed_replicas`].
    pub(crate) fn probed_hard_state(
        &mut self,
        at: Moment,
        node: NodeId,
        hard_state: Option<(Term, Option<NodeId>)>,
    ) {
        assert!(self.promises.requested(node), "only the requested disk is passed in");
        self.found.at = at;
        let partition = self.promises.electing().and_then(|id| self.cluster.partition_mut(id));
        let partition = partition.expect("votes are counted in a known partition");
        let place = partition.place(node).expect("only replicas vote");
        self.promises.voter(partition, place, hard_state, &mut self.found);
    }

    /// A node's process has ended, for any reason.
    pub(crate) fn crashed(&mut self, node: NodeId) {
        for replica in self.cluster.on_node(node) {
            replica.up = false;
            self.losses.strays(self.found.at, (replica.state.partition, node), false);
        }
        self.membership.started(node);
        self.killed.retain(|other| *other != node);
    }

    /// An engine has been recovered, or created, and has not taken a turn yet.
    pub(crate) fn recovered(&mut self, at: Moment, node: NodeId, id: EngineId, engine: &Engine) {
        self.found.at = at;
        self.ttl_bounds.starts(at);
        self.ttl_kept.clocks.started(node);
        self.log_pace.started(node);
        self.rounds.started(node);
        self.wire.started(node);
        let boot = engine.boot();
        let disk_damaged = self.cluster.on_node(node).any(|replica| replica.disk_damaged);
        self.boots.started(node, id, boot, disk_damaged, &mut self.found);
        self.follow_ring(engine.ring());
        let keeper = self.users_partition();
        let commit =
            self.cluster.partition(keeper).map_or(Index(0), cluster_view::Partition::commit);
        self.users.started(node, id, (keeper, commit));
        for partition in engine.partitions() {
            if let Some(view) = engine.view(partition) {
                self.started(node, id, boot, &Observed::of(&view));
            }
        }
    }

    /// A fault has damaged durable bytes of a node. From now on its lost promises are no violation,
    /// until the replica has repaired itself.
    pub(crate) fn disk_damaged(&mut self, node: NodeId) {
        for partition in self.cluster.partitions_mut() {
            let commit = partition.commit();
            if let Some(place) = partition.place(node) {
                let replica = &mut partition.replicas[place];
                replica.disk_damaged = true;
                replica.damaged_at = commit;
                repair_is_new::note_damage(partition, place, self.found.at);
            }
        }
        self.wiped.retain(|it| *it != node);
        self.boots.disk_damaged(node);
    }

    /// Number of entries committed since a fault damaged the disk of a replica.
    pub(crate) fn committed_since_damage(&self, node: usize, partition: PartitionId) -> u64 {
        let Some(partition) = self.cluster.partition(partition) else { return 0 };
        let place = partition.place(NodeId(node as u32 + 1));
        place.map_or(0, |place| partition.commit().0 - partition.replicas[place].damaged_at.0)
    }

    /// A node's disk was restored from an old copy. All bytes on it are valid, so only other nodes
    /// can tell.
    pub(crate) fn put_back(&mut self, node: NodeId) {
        self.disk_damaged(node);
        for replica in self.cluster.on_node(node) {
            replica.put_back = true;
            replica.log_times.has_returned = true;
            replica.log_times.is_earlier_disk = true;
        }
    }

    /// A membership machine has restarted, and its view starts empty.
    pub(crate) fn gossip_started(&mut self, node: NodeId) {
        self.membership.started(node);
        self.gossip.started(node);
    }

    /// Judges the datagrams of a membership turn. Call [`Checkers::after_gossip`] first.
    pub(crate) fn check_gossip(&mut self, turn: &gossip::Turn<'_>) {
        self.gossip.check(turn, &mut self.found);
    }

    /// A membership machine has finished a turn.
    pub(crate) fn after_gossip(&mut self, at: Moment, node: NodeId, out: &ClusterOutputs) {
        self.found.at = at;
        for event in &out.events {
            if let Event::Member { node: subject, liveness, incarnation } = *event {
                let belief = (incarnation, liveness);
                self.membership.believes(node, subject, belief, self.setup.nodes, &mut self.found);
                self.false_suspicion.believes(node, subject, liveness, &mut self.found);
            }
        }
    }

    /// From now on no fault touches these nodes and their links, and they all run. They are all
    /// nodes, or a core with a majority. `silent`: the others do not run.
    pub(crate) fn healed(&mut self, at: Moment, core: &[NodeId], silent: bool) {
        self.heal = Some(Heal::new(at, core, silent, &self.cluster));
    }

    /// A node of the core with a wrong view of another one. By the end of a run there must be none.
    pub(crate) fn members_apart(&self) -> Option<String> {
        let core = self.heal.as_ref()?.core.as_slice();
        members_converged::mistake(&self.membership, core, self.setup.nodes)
    }

    /// The run is over. Call [`Checkers::gone`] for clients of nodes outside the core first, and
    /// let the clients be silent for a while. Checks convergence and liveness, if
    /// [`Checkers::healed`] was called, and searches for a linearization.
    pub(crate) fn at_end(&mut self, at: Moment) {
        self.found.at = at;
        liveness::terms_bounded(&self.cluster, self.setup.election_timeout, &mut self.found);
        if let Some(heal) = &self.heal {
            liveness::check(heal, &self.cluster, &mut self.found);
            let request_timeout = self.setup.request_timeout;
            liveness::replied(&self.history, &self.cluster, heal, request_timeout, &mut self.found);
        }
        if let Some(what) = self.members_apart() {
            self.found.report(members_converged::NAME, || what);
        }
        self.replies.at_end(&self.history, &mut self.found);
        self.search();
        self.judge_exports();
    }

    /// Faults are unfair, so only safety has to hold.
    pub(crate) fn skip_bounds(&mut self) {
        self.found.skips_bounds = true;
    }

    /// All violations so far, in order. Look after every hook: the first violation is the most
    /// useful.
    pub fn violations(&self) -> &[Violation] {
        self.found.list()
    }

    /// How much the search at the end has looked at.
    pub(crate) fn searched(&self) -> Searched {
        self.searched
    }

    /// The history of operations.
    pub(crate) fn history(&self) -> &History {
        &self.history
    }

    /// Starts to record changes in the watched keyspace.
    pub(crate) fn watch_changes(&mut self) {
        self.watched_changes.get_or_insert_default();
    }

    /// A command of a logged-in client was carried out.
    pub(crate) fn carried_out(&mut self, at: Moment, command: &CarriedOut<'_>) {
        self.found.at = at;
        self.permissions.carried_out(command, &mut self.found);
    }

    /// Whether a user is in the set with this digest; `None` if the set is unknown.
    pub(crate) fn has_user(&self, digest: u128, user: &str) -> Option<bool> {
        self.permissions.has(digest, user)
    }

    /// The changes in the watched keyspace.
    pub(crate) fn watched_changes(&self) -> &WatchedChanges {
        self.watched_changes.as_ref().expect("a client watches")
    }

    /// The checkers' view of the whole cluster.
    pub fn cluster(&self) -> &ClusterView {
        &self.cluster
    }

    /// Memory corruption has changed a key of a replica.
    pub(crate) fn corrupted(&mut self, partition: PartitionId) {
        if let Some(partition) = self.cluster.partition_mut(partition) {
            partition.corrupted = true;
        }
    }

    /// Whether a partition keeps corrupted keys, because no replica had the right ones.
    pub(crate) fn keeps_wrong_keys(&self, partition: PartitionId) -> bool {
        self.cluster.partition(partition).is_some_and(|partition| partition.keeps_wrong_keys)
    }

    /// The configuration.
    pub(crate) fn setup(&self) -> &Setup {
        &self.setup
    }

    /// Searches the history of every key for an order that explains it.
    fn search(&mut self) {
        for (place, ids) in self.history.by_key().iter().enumerate() {
            let key = history::KeyId(place as u32);
            if self.linearizable.expiring(key) {
                continue;
            }
            let operations: Vec<_> = ids.iter().map(|id| self.history.operation(*id)).collect();
            self.searched.operations += ids.len() as u64;
            let place = |operation: &&Operation| {
                let token = reply_matches_commit::write_token(operation)?;
                self.replies.copies(token).map(|copies| copies.done)
            };
            let places: Vec<_> = operations.iter().map(place).collect();
            match search::search(&operations, &places, self.setup.search_steps) {
                search::Verdict::Explained(_) => (),
                search::Verdict::OutOfSteps => {
                    self.searched.given_up += ids.len() as u64;
                    for _ in ids {
                        Excuse::SearchTooLong.count();
                    }
                }
                search::Verdict::Contradiction(stuck) => {
                    let what = || self.history.show_contradiction(operations[stuck]);
                    self.found.report(linearizable::NAME, what);
                }
            }
        }
    }
}

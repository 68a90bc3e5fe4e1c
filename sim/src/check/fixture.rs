//! A fixture for hand-made histories: replicas made of plain values, without an engine.

use std::collections::BTreeMap;

use driftless_core::cluster::ClusterOutputs;
use driftless_core::config::Fsync;
use driftless_core::{
    Boot, EngineId, Event, Index, Liveness, NodeId, Outline, PartitionId, Role, Span, Term,
    WallTime,
};

use super::history::{Call, Kind, OperationId, Reply};
use super::observe::{Entries, Moment, Observed, ReplicaState};
use super::ttl_bounds::ClockErrors;
use super::{Checkers, DiskProbe, Setup};

/// The error of wall clocks that the fixture allows.
pub(crate) const TTL_BOUND_MS: u64 = 500;

const PARTITION: PartitionId = PartitionId(1);
const ENGINE: EngineId = EngineId(0);

/// A replica made by hand.
pub(crate) struct FakeReplica {
    pub(crate) state: ReplicaState,
    pub(crate) entries: Vec<(Term, Vec<u8>)>,
    pub(crate) matched: Vec<(NodeId, Index)>,
    /// The term and vote on its disk, and its durable entries.
    hard_state: (Term, Option<NodeId>),
    disk: Vec<(Term, Vec<u8>)>,
    boot: Boot,
}

struct List<'a>(&'a [(Term, Vec<u8>)]);

impl Entries for List<'_> {
    fn entry(&self, index: Index) -> Option<(Term, &[u8])> {
        let (term, bytes) = self.0.get(index.0.checked_sub(1)? as usize)?;
        Some((*term, bytes))
    }
}

impl FakeReplica {
    /// Loses the entries from an index on, in memory and on disk.
    pub(crate) fn lose_from(&mut self, index: u64) {
        self.entries.truncate(index as usize - 1);
        self.disk.truncate(index as usize - 1);
        self.state.last = Index(self.entries.len() as u64);
        self.state.durable = self.state.durable.min(self.state.last);
    }
}

/// One partition with its replicas and checkers, a clock, and a client.
pub(crate) struct Fixture {
    pub(crate) checkers: Checkers,
    replicas: Vec<FakeReplica>,
    now: Moment,
}

impl Fixture {
    pub(crate) fn new(nodes: u32) -> Self {
        Self::with(nodes, false)
    }

    /// Nodes 1 and 2 of three have the entry `a`. Node 1 has committed it with digest 7.
    pub(crate) fn with_commit(leader: Option<u32>) -> Self {
        let mut fixture = Self::new(3);
        if let Some(node) = leader {
            fixture.leads(node, 1);
        }
        fixture.store(&[1, 2], 1, b"a");
        fixture.commit(1, 1, 7);
        fixture
    }

    /// A cluster whose power cuts may lose acknowledged writes.
    pub(crate) fn that_may_lose_writes(nodes: u32) -> Self {
        Self::with(nodes, true)
    }

    fn with(nodes: u32, may_lose_writes: bool) -> Self {
        let setup = Setup {
            nodes,
            moves: false,
            replicas: vec![(1..=nodes).map(NodeId).collect()],
            clock_errors: ClockErrors { wall_ms: TTL_BOUND_MS, ppm: 0 },
            election_timeout: Span::millis(450),
            request_timeout: Span::millis(5_000),
            recover_every: 1,
            fsync: Fsync::Always,
            may_lose_writes,
            search_steps: 1_000_000,
        };
        let fake = || FakeReplica {
            state: ReplicaState::empty(PARTITION),
            entries: Vec::new(),
            matched: Vec::new(),
            hard_state: (Term(0), None),
            disk: Vec::new(),
            boot: Boot(1),
        };
        let replicas = (0..nodes).map(|_| fake()).collect();
        let mut fixture = Self { checkers: Checkers::new(setup), replicas, now: Moment(0) };
        (1..=nodes).for_each(|node| fixture.recover(node));
        fixture
    }

    pub(crate) fn clean(&self) {
        assert_eq!(self.checkers.violations(), [], "nothing is wrong");
    }

    pub(crate) fn violates(&self, checker: &str) {
        let all = self.checkers.violations();
        assert!(all.iter().any(|one| one.checker == checker), "{checker} found nothing: {all:?}");
    }

    pub(crate) fn replica(&mut self, node: u32) -> &mut FakeReplica {
        &mut self.replicas[node as usize - 1]
    }

    pub(crate) fn change(&mut self, node: u32, change: impl FnOnce(&mut ReplicaState)) {
        change(&mut self.replica(node).state);
        self.show(node);
    }

    /// A turn of a node has ended.
    pub(crate) fn show(&mut self, node: u32) {
        let fake = &self.replicas[node as usize - 1];
        let log = List(&fake.entries);
        let seen = Observed { state: fake.state, matched: &fake.matched, log: &log };
        self.checkers.found.at = self.now;
        self.checkers.look(NodeId(node), ENGINE, &seen, false);
    }

    /// A process starts. This only concerns the checker of keys with a time to live.
    pub(crate) fn starts(&mut self) {
        self.checkers.ttl_bounds.starts(self.now);
    }

    /// A replica begins to lead. This only concerns the checker of keys with a time to live.
    pub(crate) fn begins_to_lead(&mut self) {
        self.checkers.ttl_bounds.leads(self.now);
    }

    /// The engine of node 1 reads its wall clock.
    pub(crate) fn clock_shows(&mut self, wall_ms: u64) {
        self.checkers.clock_shows(self.now, NodeId(1), WallTime(wall_ms));
    }

    pub(crate) fn crash(&mut self, node: u32) {
        self.checkers.crashed(NodeId(node));
        self.replica(node).boot.0 += 1;
    }

    pub(crate) fn recover(&mut self, node: u32) {
        let fake = &self.replicas[node as usize - 1];
        let log = List(&fake.entries);
        let seen = Observed { state: fake.state, matched: &[], log: &log };
        self.checkers.found.at = self.now;
        self.checkers.started(NodeId(node), ENGINE, fake.boot, &seen);
    }

    pub(crate) fn damage_disk(&mut self, node: u32) {
        self.checkers.disk_damaged(NodeId(node));
    }

    /// A replica leads. The disks of its voters are not checked.
    pub(crate) fn leads(&mut self, node: u32, term: u64) {
        self.change(node, |state| {
            let own = Some(NodeId(node));
            state.role = Role::Leader;
            state.term = Term(term);
            state.vote = own;
            state.leader = own;
        });
        while let Some(probe) = self.checkers.next_disk_probe() {
            let DiskProbe::HardState(node, ..) = probe else { panic!("only its election") };
            self.checkers.probed_hard_state(self.now, node, None);
        }
    }

    /// Votes, and writes the vote to disk.
    pub(crate) fn vote(&mut self, node: u32, term: u64, candidate: u32) {
        let hard_state = (Term(term), Some(NodeId(candidate)));
        self.replica(node).hard_state = hard_state;
        self.change(node, |state| (state.term, state.vote) = hard_state);
    }

    /// A replica leads, and the disks of its voters are checked.
    pub(crate) fn wins(&mut self, node: u32, term: u64) {
        self.change(node, |state| {
            state.role = Role::Leader;
            state.term = Term(term);
        });
        self.reply_to_probes();
    }

    /// A node sends something, and its disk is checked.
    pub(crate) fn sample(&mut self, node: u32) {
        self.checkers.promises.sent(NodeId(node), ENGINE, 1);
        self.reply_to_probes();
    }

    fn reply_to_probes(&mut self) {
        while let Some(probe) = self.checkers.next_disk_probe() {
            let (DiskProbe::Replicas(node, _) | DiskProbe::HardState(node, ..)) = probe;
            let fake = &self.replicas[node.0 as usize - 1];
            if matches!(probe, DiskProbe::HardState(..)) {
                self.checkers.probed_hard_state(self.now, node, Some(fake.hard_state));
                continue;
            }
            let terms = fake.disk.iter().map(|(term, _)| *term).collect();
            let outline = Outline { hard_state: fake.hard_state, terms, ..Outline::default() };
            self.checkers.probed_replicas(
                self.now,
                node,
                Some(&BTreeMap::from([(PARTITION, outline)])),
            );
        }
    }

    pub(crate) fn append(&mut self, node: u32, term: u64, bytes: &[u8]) {
        let fake = self.replica(node);
        fake.entries.push((Term(term), bytes.to_vec()));
        fake.state.last = Index(fake.entries.len() as u64);
        self.show(node);
    }

    pub(crate) fn sync(&mut self, node: u32) {
        let fake = self.replica(node);
        fake.disk = fake.entries.clone();
        fake.state.durable = fake.state.last;
        self.show(node);
    }

    /// These nodes append an entry, and sync it.
    pub(crate) fn store(&mut self, nodes: &[u32], term: u64, bytes: &[u8]) {
        for &node in nodes {
            self.append(node, term, bytes);
            self.sync(node);
        }
    }

    /// The only node commits the next entry.
    pub(crate) fn commit_alone(&mut self, bytes: &[u8]) {
        self.store(&[1], 1, bytes);
        let index = self.replica(1).state.last.0;
        self.commit(1, index, index.into());
    }

    /// Commits and applies up to an index.
    pub(crate) fn commit(&mut self, node: u32, index: u64, digest: u128) {
        self.change(node, |state| {
            state.commit = Index(index);
            state.applied = Index(index);
            state.digest = digest;
        });
    }

    /// Drops the entries from an index on, but not from disk.
    pub(crate) fn cut(&mut self, node: u32, from: u64) {
        let fake = self.replica(node);
        fake.entries.truncate(from as usize - 1);
        fake.state.last = Index(fake.entries.len() as u64);
        fake.state.durable = fake.state.durable.min(fake.state.last);
        self.show(node);
    }

    /// Replaces the entries from an index on by one entry, in one turn.
    pub(crate) fn replace(&mut self, node: u32, index: u64, term: u64, bytes: &[u8]) {
        let fake = self.replica(node);
        fake.entries.truncate(index as usize - 1);
        fake.state.durable = fake.state.durable.min(Index(index - 1));
        self.append(node, term, bytes);
    }

    pub(crate) fn matches(&mut self, node: u32, matched: &[(u32, u64)]) {
        let matched = matched.iter().map(|&(node, index)| (NodeId(node), Index(index)));
        self.replica(node).matched = matched.collect();
        self.show(node);
    }

    pub(crate) fn asks(&mut self, kind: Kind, key: &str, argument: &[u8]) -> OperationId {
        self.asks_with(kind, key, argument, 0)
    }

    pub(crate) fn asks_with(
        &mut self,
        kind: Kind,
        key: &str,
        argument: &[u8],
        number: i64,
    ) -> OperationId {
        self.now.0 += 1_000;
        let call = Call { kind, key: key.as_bytes(), argument, number };
        self.checkers.invoked(self.now, 0, &call)
    }

    pub(crate) fn replied(&mut self, id: OperationId, reply: Reply) {
        self.now.0 += 1_000;
        self.checkers.completed(self.now, id, reply);
    }

    /// The client reads the key `k`, and gets this reply.
    pub(crate) fn gets(&mut self, reply: Reply) {
        let read = self.asks(Kind::Get, "k", b"");
        self.replied(read, reply);
    }

    /// The client gets the reply to a WAIT.
    pub(crate) fn waited(&mut self, count: i64) -> bool {
        let since = self.now;
        self.now.0 += 1_000;
        self.checkers.waited(self.now, 0, since, count)
    }

    pub(crate) fn gone(&mut self) {
        self.checkers.gone(0);
    }

    pub(crate) fn pass_ms(&mut self, ms: u64) {
        self.now = self.now.plus_ms(ms);
    }

    pub(crate) fn pass_until_ms(&mut self, ms: u64) {
        self.now = self.now.max(Moment(0).plus_ms(ms));
    }

    pub(crate) fn heal(&mut self) {
        let everyone: Vec<_> = (1..=self.replicas.len() as u32).map(NodeId).collect();
        self.checkers.healed(self.now, &everyone, true);
        for &observer in &everyone {
            for &subject in everyone.iter().filter(|node| **node != observer) {
                let mut out = ClusterOutputs::default();
                let liveness = Liveness::Alive;
                out.events.push(Event::Member { node: subject, liveness, incarnation: 1 });
                self.checkers.after_gossip(self.now, observer, &out);
            }
        }
    }

    pub(crate) fn end(&mut self) {
        self.checkers.at_end(self.now);
    }
}

//! All checkers on random runs of a small fake cluster. A correct cluster causes no violation, and
//! each mistake causes one.
//!
//! The cluster runs no protocol: it jumps from one allowed state to another. Leaders are chosen
//! among the replicas that a majority would vote for. Followers copy the leader's log, and a crash
//! loses unsynced entries.

use driftless_core::rng::{Chance, Seed};
use driftless_core::{Index, NodeId, Role, Term};

use super::fixture::{FakeReplica, Fixture};

/// The mistake of the cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mistake {
    None,
    /// Entries are committed before a majority has synced them.
    CommitsUnsynced,
    /// Any replica may lead.
    AnyoneLeads,
    /// Two nodes lead in one term.
    TermUsedTwice,
    /// A follower keeps its own entries after those of a shorter leader's log.
    KeepsItsTail,
    /// Synced entries are lost.
    LosesSynced,
    /// The applied state differs between replicas.
    StateDiffers,
}

const NODES: u32 = 5;

struct Cluster {
    fixture: Fixture,
    chance: Chance,
    mistake: Mistake,
    term: u64,
    leader: Option<u32>,
    down: Vec<u32>,
    entries: u64,
}

fn run(seed: u64, mistake: Mistake, steps: u32) -> Fixture {
    let mut cluster = Cluster {
        fixture: Fixture::new(NODES),
        chance: Chance::new(Seed::from_number(seed), 2),
        mistake,
        term: 0,
        leader: None,
        down: Vec::new(),
        entries: 0,
    };
    for _ in 0..steps {
        cluster.step();
    }
    cluster.fixture
}

impl Cluster {
    fn step(&mut self) {
        let node = self.chance.between(1, u64::from(NODES)) as u32;
        let up = !self.down.contains(&node);
        match (self.chance.up_to(99), self.leader) {
            (0..4, _) => self.elect(node),
            (4..7, _) if up && self.down.len() < 2 => self.crash(node),
            (7..17, _) if !up => self.recover(node),
            (17..40, Some(leader)) => self.propose(leader),
            (40..65, Some(leader)) if up && leader != node => self.copy(leader, node),
            (65..80, _) if up => self.fixture.sync(node),
            (80..90, Some(leader)) => self.commit(leader),
            (90..100, Some(leader)) if up && leader != node => self.follow_commit(leader, node),
            _ => (),
        }
    }

    /// Term and index of the last entry, as votes compare them.
    fn recent(fake: &FakeReplica, upto: usize) -> (Term, usize) {
        (fake.entries[..upto].last().map_or(Term(0), |(term, _)| *term), upto)
    }

    fn elect(&mut self, node: u32) {
        let own = self.fixture.replica(node);
        let own = Self::recent(own, own.entries.len());
        let voters: Vec<u32> = (1..=NODES)
            .filter(|voter| {
                let voter = self.fixture.replica(*voter);
                Self::recent(voter, voter.entries.len()) <= own
            })
            .filter(|voter| !self.down.contains(voter))
            .collect();
        let honest = self.mistake != Mistake::AnyoneLeads;
        if self.down.contains(&node) || (honest && voters.len() <= NODES as usize / 2) {
            return;
        }
        let reused = self.mistake == Mistake::TermUsedTwice && self.chance.chance(1, 3);
        self.term += u64::from(!reused || self.term == 0);
        for voter in voters {
            let term = Term(self.term);
            let candidate = Some(NodeId(node));
            self.fixture.change(voter, |state| {
                state.role = Role::Follower;
                state.term = term;
                state.vote = candidate;
            });
        }
        if let Some(leader) = self.leader.filter(|leader| *leader != node) {
            self.fixture.change(leader, |state| state.role = Role::Follower);
        }
        self.fixture.leads(node, self.term);
        self.leader = Some(node);
        self.propose(node);
    }

    fn propose(&mut self, leader: u32) {
        self.entries += 1;
        let bytes = self.entries.to_le_bytes();
        self.fixture.append(leader, self.term, &bytes);
    }

    /// A follower copies the leader's log, up to a random index.
    fn copy(&mut self, leader: u32, node: u32) {
        let source = self.fixture.replica(leader).entries.clone();
        let term = Term(self.term);
        let own = self.fixture.replica(node);
        let common =
            own.entries.iter().zip(&source).take_while(|(one, other)| one == other).count();
        let upto = self.chance.between(common as u64, source.len() as u64) as usize;
        let own = self.fixture.replica(node);
        let conflict = common < own.entries.len() && common < upto;
        if conflict {
            let keeps = self.mistake == Mistake::KeepsItsTail;
            let tail =
                if keeps { own.entries.split_off(upto.min(own.entries.len())) } else { vec![] };
            own.entries.truncate(common);
            own.state.durable = own.state.durable.min(Index(common as u64));
            own.entries.extend_from_slice(&source[common..upto]);
            own.entries.extend(tail);
        } else if upto > own.entries.len() {
            let from = own.entries.len();
            own.entries.extend_from_slice(&source[from..upto]);
        }
        let last = Index(own.entries.len() as u64);
        self.fixture.change(node, |state| {
            if state.term < term {
                state.term = term;
                state.vote = None;
                state.role = Role::Follower;
            }
            state.last = last;
        });
    }

    /// The leader commits what a majority has synced, if the last entry is of its term.
    fn commit(&mut self, leader: u32) {
        let log = self.fixture.replica(leader).entries.clone();
        let unsynced = self.mistake == Mistake::CommitsUnsynced;
        let mut synced: Vec<usize> = (1..=NODES)
            .map(|node| {
                let fake = self.fixture.replica(node);
                let durable = fake.state.durable.0 as usize;
                let upto = if unsynced { fake.entries.len() } else { durable };
                let same = fake.entries.iter().zip(&log).take_while(|(one, other)| one == other);
                same.count().min(upto)
            })
            .collect();
        synced.sort_unstable();
        let upto = synced[NODES as usize / 2];
        let own_term = log[..upto].last().is_some_and(|(term, _)| term.0 == self.term);
        if own_term && Index(upto as u64) > self.fixture.replica(leader).state.commit {
            self.apply(leader, upto);
        }
    }

    /// A follower learns the commit index, as far as its log equals the leader's.
    fn follow_commit(&mut self, leader: u32, node: u32) {
        let known = self.fixture.replica(leader).state.commit.0 as usize;
        let log = self.fixture.replica(leader).entries.clone();
        let own = self.fixture.replica(node);
        let same = own.entries.iter().zip(&log).take_while(|(one, other)| one == other).count();
        let upto = same.min(known);
        if Index(upto as u64) > own.state.commit {
            self.apply(node, upto);
        }
    }

    fn apply(&mut self, node: u32, upto: usize) {
        let differs = self.mistake == Mistake::StateDiffers && self.chance.chance(1, 20);
        let digest = upto as u128 * 31 + u128::from(differs);
        self.fixture.commit(node, upto as u64, digest);
    }

    fn crash(&mut self, node: u32) {
        self.fixture.crash(node);
        self.down.push(node);
        self.leader = self.leader.filter(|leader| *leader != node);
    }

    /// Restarts with its synced entries. It has to learn again which are committed.
    fn recover(&mut self, node: u32) {
        self.down.retain(|down| *down != node);
        let lost = u64::from(self.mistake == Mistake::LosesSynced);
        let fake = self.fixture.replica(node);
        let durable = fake.state.durable.0.saturating_sub(lost);
        fake.lose_from(durable + 1);
        let state = &mut fake.state;
        state.role = Role::Follower;
        state.commit = Index(0);
        state.applied = Index(0);
        state.digest = 0;
        self.fixture.recover(node);
    }
}

#[test]
fn a_correct_cluster_causes_no_violation() {
    let mut committed = 0;
    for seed in 0..100 {
        let fixture = run(seed, Mistake::None, 1_000);
        let all = fixture.checkers.violations();
        assert!(all.is_empty(), "seed {seed}: {:?}", all[0]);
        let partition = fixture.checkers.cluster().partitions().next().expect("there is one");
        committed += partition.commit().0;
    }
    assert!(committed > 5_000, "only {committed} entries were committed");
}

/// The number of seeds, out of 50, that find the mistake, and the checkers that find it first.
fn finders(mistake: Mistake) -> (u32, Vec<&'static str>) {
    let mut names = Vec::new();
    let mut seeds = 0;
    for seed in 0..50 {
        let fixture = run(seed, mistake, 1_000);
        if let Some(first) = fixture.checkers.violations().first() {
            seeds += 1;
            names.push(first.checker);
        }
    }
    names.sort_unstable();
    names.dedup();
    (seeds, names)
}

#[test]
fn each_mistake_is_found_by_its_checker() {
    let cases = [
        (Mistake::CommitsUnsynced, "DurableQuorum"),
        (Mistake::AnyoneLeads, "LeaderCompleteness"),
        (Mistake::TermUsedTwice, "ElectionSafety"),
        (Mistake::KeepsItsTail, "LogMatching"),
        (Mistake::LosesSynced, "PromiseIsDurable"),
        (Mistake::StateDiffers, "StateEqual"),
    ];
    for (mistake, checker) in cases {
        let (seeds, names) = finders(mistake);
        assert!(names.contains(&checker), "{checker} is not among {names:?}");
        assert!(seeds >= 10, "{checker}: found in {seeds} of 50 seeds");
    }
}

#[test]
fn looking_at_a_turn_costs_little() {
    let mut fixture = run(3, Mistake::None, 1_000);
    let rounds = 20_000;
    let begin = std::time::Instant::now();
    for _ in 0..rounds {
        fixture.show(1);
    }
    let idle = begin.elapsed() / rounds;
    fixture.leads(1, 1_000);
    let begin = std::time::Instant::now();
    for _ in 0..rounds {
        fixture.append(1, 1_000, &[7; 100]);
    }
    println!(
        "a turn that changed nothing: {idle:?}; one entry more: {:?}",
        begin.elapsed() / rounds
    );
    assert_eq!(fixture.checkers.violations(), []);
}

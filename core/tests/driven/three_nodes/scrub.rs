//! Replicas with corrupted keys. They are found and repaired with any number of replicas, and do
//! not lead before.

use driftless_core::config::Limits;
use driftless_core::engine::describe_frames;
use driftless_core::outputs::FileId;
use driftless_core::{Event, Index, Key, Keyspace, NodeId, PartitionId, Role};

use crate::three_nodes::three::{MS, Three};

const SECOND: u64 = 1_000 * MS;
const PARTITION: PartitionId = PartitionId(1);
const KEY: Key<'static> = Key { keyspace: Keyspace(0), name: b"a" };

/// The time until corruption is found. A round of verification begins every 30 s.
const FOUND_AFTER: u64 = 35 * SECOND;

struct Cluster {
    three: Three,
    /// The nodes with a replica, the leader first.
    replicas: Vec<usize>,
}

impl Cluster {
    fn new(factor: usize) -> Self {
        Self::with(factor, Limits::default())
    }

    fn with(factor: usize, limits: Limits) -> Self {
        let mut three = Three::with_factor(1, limits, factor);
        three.run(15 * SECOND);
        assert_eq!(three.ask(0, &["SET", "a", "1"]), "+OK\r\n");
        three.run(SECOND);
        let mut cluster = Self { three, replicas: Vec::new() };
        let leader = cluster.leader().expect("there is a leader");
        let holds = |at: &usize| cluster.three.nodes[*at].engine.view(PARTITION).is_some();
        let others = (0..cluster.three.nodes.len()).filter(|at| *at != leader).filter(holds);
        cluster.replicas = [leader].into_iter().chain(others).collect();
        cluster
    }

    fn leader(&self) -> Option<usize> {
        self.three.nodes.iter().position(|node| {
            let role = node.engine.view(PARTITION).map(|view| view.role);
            !node.down && role == Some(Role::Leader)
        })
    }

    fn value(&self, replica: usize) -> Vec<u8> {
        let view = self.three.nodes[self.replicas[replica]]
            .engine
            .view(PARTITION)
            .expect("the node has the partition");
        let value = view.store().get(KEY).expect("the key exists");
        value.text().expect("it is a string").to_vec()
    }

    fn spoil(&mut self, replicas: &[usize], follows: bool) {
        for replica in replicas {
            let node = &mut self.three.nodes[self.replicas[*replica]];
            assert!(node.engine.spoil(PARTITION, KEY, follows));
            assert_eq!(self.value(*replica), b"0");
        }
    }

    fn stop(&mut self, replicas: &[usize]) {
        for replica in replicas {
            self.three.stop(self.replicas[*replica]);
        }
        self.three.run(2 * SECOND);
    }

    /// The parts of snapshots that the leader has sent to a replica.
    fn repair_of(&self, replica: usize) -> Vec<Vec<u8>> {
        let to = NodeId(self.replicas[replica] as u32 + 1);
        let is_chunk = |frame: &String| frame.starts_with("InstallSnapshot(");
        let sent = self.three.nodes[self.replicas[0]].sent.iter();
        let chunks =
            sent.filter(|(node, bytes)| *node == to && describe_frames(bytes).iter().any(is_chunk));
        chunks.map(|(_, bytes)| bytes.clone()).collect()
    }

    /// Delivers a repair to a replica once more.
    fn repeat(&mut self, repair: Vec<Vec<u8>>, replica: usize) {
        let from = NodeId(self.replicas[0] as u32 + 1);
        for bytes in repair {
            self.three.deliver(from, self.replicas[replica], bytes);
        }
        self.three.run(SECOND);
    }

    fn found(&self) -> u64 {
        self.three.nodes.iter().map(|node| node.engine.counts().diverged).sum()
    }

    /// Runs and reads for some time. After `FOUND_AFTER`, no corrupted value may be returned.
    fn run_and_read(&mut self, span: u64, writes: bool) {
        let begun = self.three.now;
        let up: Vec<usize> =
            (0..self.three.nodes.len()).filter(|at| !self.three.nodes[*at].down).collect();
        for step in 0.. {
            if self.three.now >= begun + span {
                return;
            }
            self.three.run(100 * MS);
            let at = up[step % up.len()];
            if writes {
                assert_eq!(self.three.ask(at, &["INCR", "n"]), format!(":{}\r\n", step + 1));
            }
            let found = self.three.ask(at, &["GET", "a"]);
            assert!(found == "$1\r\n1\r\n" || self.three.now < begun + FOUND_AFTER, "{found:?}");
        }
    }
}

/// Corrupts the replicas `wrong` while `down` are stopped, and checks that all others are repaired.
/// Replica 0 leads.
fn check_repair(factor: usize, wrong: &[usize], down: &[usize], writes: bool) {
    let what = format!("{factor} replicas, wrong {wrong:?}, down {down:?}, writes {writes}");
    let mut cluster = Cluster::new(factor);
    cluster.stop(down);
    cluster.spoil(wrong, false);
    cluster.run_and_read(60 * SECOND, writes);
    for replica in (0..factor).filter(|replica| !down.contains(replica)) {
        assert_eq!(cluster.value(replica), b"1", "{what}: replica {replica}");
    }
    assert_eq!(cluster.found(), wrong.len() as u64, "{what}");
}

#[test]
fn any_other_replica_repairs_corrupted_keys() {
    for writes in [false, true] {
        for wrong in 0..2 {
            check_repair(2, &[wrong], &[], writes);
            check_repair(3, &[wrong], &[], writes);
            check_repair(3, &[wrong], &[2], writes);
            check_repair(4, &[wrong, 2], &[], writes);
            check_repair(5, &[wrong, 2], &[], writes);
            check_repair(5, &[wrong, 2], &[3, 4], writes);
        }
    }
}

/// Corrupts replicas including their digests, so that only a comparison finds it. All replicas must
/// end with `value`.
fn check_convergence(factor: usize, wrong: &[usize], down: &[usize], value: &[u8]) {
    let what = format!("{factor} replicas, wrong {wrong:?}, down {down:?}");
    let mut cluster = Cluster::new(factor);
    cluster.stop(down);
    cluster.three.run(FOUND_AFTER);
    cluster.spoil(wrong, true);
    let at = cluster.replicas[0];
    assert_eq!(cluster.three.ask(at, &["SET", "b", "1"]), "+OK\r\n");
    cluster.three.run(2 * FOUND_AFTER);
    for replica in (0..factor).filter(|replica| !down.contains(replica)) {
        assert_eq!(cluster.value(replica), value, "{what}: replica {replica}");
    }
    assert!(cluster.found() > 0, "{what}");
}

#[test]
fn different_replicas_converge() {
    for leads_or_not in 0..2 {
        check_convergence(3, &[leads_or_not], &[], b"1");
        check_convergence(5, &[leads_or_not, 2], &[], b"1");
    }
    // Without a majority, the leader decides.
    check_convergence(2, &[1], &[], b"1");
    check_convergence(2, &[0], &[], b"0");
    check_convergence(3, &[1], &[2], b"1");
    check_convergence(4, &[1, 2], &[], b"1");
}

#[test]
fn corrupted_keys_without_an_intact_replica_are_reported_and_kept() {
    for factor in 1..=2 {
        let mut cluster = Cluster::new(factor);
        let all: Vec<usize> = (0..factor).collect();
        cluster.spoil(&all, false);
        cluster.three.run(2 * FOUND_AFTER);
        assert_eq!(cluster.three.ask(0, &["GET", "a"]), "$1\r\n0\r\n");
        assert!(cluster.found() >= factor as u64);
        let found = cluster.found();
        cluster.three.run(2 * FOUND_AFTER);
        assert_eq!(cluster.found(), found, "the corruption is reported once");
    }
}

#[test]
fn a_repeated_repair_does_not_undo_later_writes() {
    let limits = Limits { segment_bytes: 16 << 10, wal_bytes: 64 << 10, ..Limits::default() };
    let mut cluster = Cluster::with(3, limits);
    let leader = cluster.replicas[0];
    let wrong = cluster.replicas[1];
    cluster.spoil(&[1], false);
    cluster.three.nodes[leader].sent.clear();
    cluster.three.run(FOUND_AFTER);
    assert_eq!(cluster.value(1), b"1", "the replica was repaired");
    let repair = cluster.repair_of(1);
    assert!(!repair.is_empty(), "the repair was a snapshot");

    cluster.three.nodes[wrong].events.clear();
    for number in 0..200 {
        let key = format!("key{}", number % 5);
        assert_eq!(cluster.three.ask(leader, &["SET", &key, &"x".repeat(1_000)]), "+OK\r\n");
    }
    let made = |event: &Event| matches!(event, Event::SnapshotMade { .. });
    assert!(
        cluster.three.nodes[wrong].events.iter().any(made),
        "the replica made a newer snapshot"
    );
    cluster.repeat(repair, 1);
    let last = |cluster: &Cluster| {
        let view = cluster.three.nodes[wrong].engine.view(PARTITION);
        view.map_or(Index(0), |view| view.last)
    };
    let before = last(&cluster);
    cluster.three.stop(wrong);
    cluster.three.start(wrong);
    assert_eq!(last(&cluster), before, "all acknowledged entries are on disk");
}

#[test]
fn a_snapshot_that_never_ends_holds_no_log() {
    let limits =
        Limits { log_bytes: 4 << 10, chunk_bytes: 100, snapshot_bytes: 100, ..Limits::default() };
    let mut cluster = Cluster::with(3, limits);
    let leader = cluster.replicas[0];
    let follower = cluster.replicas[1];
    assert_eq!(cluster.three.ask(leader, &["SET", "large", &"x".repeat(1_000)]), "+OK\r\n");
    cluster.spoil(&[1], false);
    cluster.run_and_read(60 * SECOND, false);
    let name = NodeId(leader as u32 + 1);
    let first = cluster.three.nodes[leader].sent.iter().find(|(to, bytes)| {
        let is = |frame: &String| frame.starts_with("InstallSnapshot(");
        *to == NodeId(follower as u32 + 1) && describe_frames(bytes).iter().any(is)
    });
    // The first part of the snapshot comes once more, and no other part follows.
    let first = first.expect("the follower was repaired").1.clone();
    cluster.three.deliver(name, follower, first);
    for number in 0..100 {
        let name = format!("key{number}");
        assert_eq!(cluster.three.ask(leader, &["SET", &name, &"x".repeat(100)]), "+OK\r\n");
    }
    let view = cluster.three.nodes[follower].engine.view(PARTITION).expect("it has a replica");
    assert!(view.log_bytes <= 4 << 10, "it keeps {} bytes of log", view.log_bytes);
}

#[test]
fn a_repair_is_written_beside_a_snapshot_of_the_same_index() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.replicas[0];
    let wrong = cluster.replicas[1];
    cluster.spoil(&[1], false);
    cluster.three.nodes[leader].sent.clear();
    cluster.three.run(FOUND_AFTER);
    assert_eq!(cluster.value(1), b"1", "the replica was repaired");
    let snapshots = |cluster: &Cluster| {
        let files = cluster.three.files(wrong).into_keys();
        let snapshot = |file| match file {
            FileId::Snapshot { partition: PARTITION, index, second } => Some((index, second)),
            _ => None,
        };
        files.filter_map(snapshot).collect::<Vec<_>>()
    };
    let [(index, false)] = snapshots(&cluster)[..] else { panic!("{:?}", snapshots(&cluster)) };

    // The snapshot on disk may hold the wrong keys, so the next repair replaces it.
    cluster.spoil(&[1], false);
    let repair = cluster.repair_of(1);
    cluster.repeat(repair, 1);
    assert_eq!(cluster.value(1), b"1", "the replica was repaired again");
    assert_eq!(snapshots(&cluster), [(index, true)]);
}

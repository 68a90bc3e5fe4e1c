//! When replicas write their own snapshots.

use driftless_core::config::Limits;
use driftless_core::headroom::{Capacity, Policy};
use driftless_core::{Event, PartitionId};

use crate::three_nodes::three::{MS, Three};

#[test]
fn replicas_take_turns_with_their_snapshots() {
    let limits = Limits { wal_bytes: 8 << 20, segment_bytes: 1 << 20, ..Limits::default() };
    let mut three = Three::with(1, limits);
    let policy = Policy::NoEviction;
    let elsewhere = <_>::default();
    let capacity = Capacity { memory: 1 << 30, policy, disk: 1 << 40, elsewhere };
    (0..3).for_each(|at| three.turn(at, |turn| turn.capacity(capacity)));
    three.run(3_000 * MS);
    three.sync_takes = 20 * MS;
    let value = "x".repeat(64 << 10);
    let mut is_writing = [false; 3];
    let mut made = [0; 3];
    for number in 0..720 {
        three.command(0, &["SET", &format!("key{}", number % 80), &value]);
        three.run(40 * MS);
        for (at, node) in three.nodes.iter_mut().enumerate() {
            // A snapshot of the ring is smaller than any chunk of keys.
            is_writing[at] |= std::mem::take(&mut node.max_snapshots) > 16 << 10;
            if node
                .events
                .drain(..)
                .any(|event| matches!(event, Event::SnapshotMade { partition: PartitionId(1), .. }))
            {
                is_writing[at] = false;
                made[at] += 1;
            }
            node.sent.clear();
        }
        let writers = is_writing.iter().filter(|it| **it).count();
        assert!(writers <= 1, "{writers} nodes write a snapshot at write {number}");
    }
    assert!(made.iter().all(|count| *count >= 2), "{made:?} snapshots were made");
}

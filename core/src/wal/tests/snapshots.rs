//! Large snapshots, and snapshots that replace damaged ones.

use super::{Bench, Disk};
use crate::config::Fsync;
use crate::ids::{Index, PartitionId, Term};
use crate::outputs::FileId;
use crate::wal::{Durable, KeptHeadroom, Needs};

const PARTITION: PartitionId = PartitionId(1);

fn snapshots(bench: &Bench) -> usize {
    let files = bench.disk.listing();
    files.iter().filter(|(file, _)| matches!(file, FileId::Snapshot { .. })).count()
}

#[test]
fn a_repairing_snapshot_replaces_the_one_of_the_same_index() {
    let mut bench = Bench::start(Disk::default(), 4_096);
    bench.entry(1, 1, 1, b"a");
    bench.snapshot(1, 1, 1, b"wrong", false);
    bench.settle();
    for chunk in [b"right", b"newer"] {
        bench.wal.begin_snapshot(PARTITION, Index(1), Term(1), true);
        bench.wal.snapshot_chunk(PARTITION, chunk, &mut bench.batch);
        bench.flush();
        assert_eq!(snapshots(&bench), 2, "the old snapshot stays until the new one is in the log");
        bench.wal.end_snapshot(PARTITION, false, &mut bench.batch);
        bench.settle();
        bench.release();
        assert_eq!(snapshots(&bench), 1);
        bench.restart();
        bench.settle();
        let found = bench.recovered.partitions[&PARTITION]
            .snapshot
            .as_ref()
            .expect("the snapshot is in the log");
        assert_eq!((found.0, &found.2[0][..]), (Index(1), &chunk[..]));
    }
}

#[test]
fn a_large_snapshot_waits_for_the_disk_but_entries_do_not() {
    let mut bench = Bench::start(Disk::default(), 4_096);
    bench.settle();
    bench.wal.begin_snapshot(PARTITION, Index(1), Term(1), false);
    let mut waits = 0;
    for number in 1..=200 {
        if bench.wal.snapshot_has_headroom(PARTITION) {
            bench.wal.snapshot_chunk(PARTITION, &[number as u8; 2_000], &mut bench.batch);
        } else {
            waits += 1;
        }
        bench.entry(2, 1, number, b"b");
        bench.flush();
        assert!(
            bench.wal.in_flight().is_some_and(|bytes| bytes < 150_000),
            "unsynced bytes are limited"
        );
        if number % 60 == 0 {
            bench.sync();
        }
    }
    assert!(waits > 0, "the snapshot never waited");
    bench.wal.end_snapshot(PARTITION, false, &mut bench.batch);
    let reported = bench.settle();
    assert!(reported.contains(&Durable::Snapshot {
        partition: PARTITION,
        index: Index(1),
        term: Term(1)
    }));
}

#[test]
fn a_log_without_syncs_is_trimmed_too() {
    let mut bench = Bench::start_with(Disk::default(), 256, Fsync::Never);
    bench.wal.hard_state(PARTITION, Term(1), None);
    bench.settle();
    // The first segment is full before the first entry, so no partition needs it.
    let mut max = 0;
    for index in 1..=200 {
        bench.entry(1, 1, index, &[7; 1_000]);
        if bench.wal.wants_snapshot(20_000).is_some() {
            bench.snapshot(1, index, 1, b"state", false);
        }
        bench.settle();
        max = max.max(bench.wal.bytes());
    }
    assert!(max < 40_000, "the log grew to {max} bytes");
}

#[test]
fn a_cleared_partition_begins_again_and_counts_as_damaged() {
    let mut bench = Bench::start(Disk::default(), 4_096);
    for index in 1..=3 {
        bench.entry(1, 5, index, b"old");
    }
    bench.snapshot(1, 1, 5, b"keys", false);
    assert!(!bench.wal.is_idle(PARTITION));
    bench.settle();
    bench.wal.clear(PARTITION, &mut bench.batch);
    bench.entry(1, 1, 1, b"new");
    bench.flush();
    assert_eq!(snapshots(&bench), 1, "a crash may still bring the old replica back");
    bench.settle();
    assert_eq!(snapshots(&bench), 0);
    bench.restart();
    assert_eq!((bench.indexes(1), bench.is_damaged(1)), (alloc::vec![1], true));
}

#[test]
fn a_snapshot_that_was_logged_twice_outlasts_the_deletion_of_its_replica() {
    let mut bench = Bench::start(Disk::default(), 4_096);
    bench.entry(1, 1, 1, b"a");
    for _ in 0..2 {
        bench.snapshot(1, 1, 1, b"keys", false);
        bench.settle();
    }
    assert!(bench.wal.keeps_files(), "the second record has retired the file of the first");

    bench.wal.clear(PARTITION, &mut bench.batch);
    let headroom = KeptHeadroom { files: u64::MAX, absent: 0 };
    bench.wal.release(&Needs::default(), headroom, &mut bench.batch);
    bench.flush();
    assert!(!bench.wal.keeps_files());
    assert_eq!(snapshots(&bench), 1, "after a power cut, the log would still name it");
    bench.settle();
    assert_eq!(snapshots(&bench), 0);
}

//! Single cases of writing, crashes, damage and repair.

use alloc::vec;
use alloc::vec::Vec;

use super::{Bench, Disk, IDENTITY};
use crate::event::Event;
use crate::ids::{Boot, Index, NodeId, PartitionId, Term};
use crate::outputs::{DiskBatch, FileId};
use crate::rng::{Rng, Seed};
use crate::wal::record::{ALIGN, HEAD, Position, VERSION, seal};
use crate::wal::{Durable, Identity, WalError, WalRecovery};

const LARGE: u64 = 1 << 20;

fn bench() -> Bench {
    Bench::start(Disk::default(), LARGE)
}

#[test]
fn durable_records_survive_a_power_cut() {
    let mut bench = bench();
    bench.entry(1, 1, 1, b"one");
    bench.wal.hard_state(PartitionId(2), Term(7), Some(NodeId(3)));
    bench.entry(1, 1, 2, b"two");
    let reported = bench.settle();
    let expected = vec![
        Durable::Begun,
        Durable::Entry { partition: PartitionId(1), term: Term(1), index: Index(1), record: 1 },
        Durable::Entry { partition: PartitionId(1), term: Term(1), index: Index(2), record: 2 },
        Durable::HardState { partition: PartitionId(2), term: Term(7), vote: Some(NodeId(3)) },
    ];
    let merged: Vec<_> =
        expected.iter().filter(|reported| **reported != expected[1]).copied().collect();
    assert!(reported == expected || reported == merged, "{reported:?}");
    bench.disk.lose_unsynced();
    bench.restart();
    let first = &bench.recovered.partitions[&PartitionId(1)];
    assert_eq!(
        first.entries.iter().collect::<Vec<_>>(),
        [(Term(1), Index(1), &b"one"[..]), (Term(1), Index(2), b"two")]
    );
    assert_eq!(bench.recovered.partitions[&PartitionId(2)].hard_state, (Term(7), Some(NodeId(3))));
    assert!(!bench.recovered.damaged);
}

#[test]
fn contiguous_entries_of_one_turn_are_reported_together() {
    let mut bench = bench();
    bench.settle();
    for index in 1..=5 {
        bench.entry(1, 1, index, b"x");
    }
    let reported = bench.settle();
    assert_eq!(
        reported,
        [Durable::Entry { partition: PartitionId(1), term: Term(1), index: Index(5), record: 5 }]
    );
}

#[test]
fn an_entry_replaces_those_from_its_index_on() {
    let mut bench = bench();
    for index in 1..=5 {
        bench.entry(1, 1, index, b"old");
    }
    bench.settle();
    bench.entry(1, 2, 3, b"new");
    bench.settle();
    for _ in 0..3 {
        bench.disk.lose_unsynced();
        bench.restart();
        bench.settle();
        assert_eq!(bench.indexes(1), [1, 2, 3]);
        let entries = &bench.recovered.partitions[&PartitionId(1)].entries;
        assert_eq!(entries.iter().nth(2).map(|entry| entry.2), Some(&b"new"[..]));
    }
}

#[test]
fn each_boot_has_a_higher_number() {
    let mut bench = bench();
    let mut boots = vec![bench.wal.boot()];
    for _ in 0..4 {
        bench.settle();
        bench.disk.lose_unsynced();
        bench.restart();
        boots.push(bench.wal.boot());
    }
    assert_eq!(boots[0], Boot::new(1, 0));
    assert!(boots.is_sorted_by(|a, b| a < b), "{boots:?}");
}

#[test]
fn a_raised_boot_is_durable_and_marks_partitions_as_damaged() {
    let mut bench = bench();
    bench.entry(1, 1, 1, b"kept");
    bench.settle();
    let before = bench.wal.boot();
    bench.wal.raise_boot(Boot::new(7, 3), 5, true);
    bench.wal.mark_damaged(PartitionId(1));
    let reported = bench.settle();
    assert!(reported.contains(&Durable::Begun), "{reported:?}");
    assert_eq!((before, bench.wal.boot()), (Boot::new(1, 0), Boot::new(8, 5)));
    bench.disk.lose_unsynced();
    bench.restart();
    assert_eq!(bench.wal.boot().number(), 9);
    assert_eq!(bench.indexes(1), [1]);
    assert!(bench.is_damaged(1) && bench.is_damaged(2));
}

#[test]
fn a_snapshot_allows_old_segments_to_be_removed() {
    let mut bench = Bench::start(Disk::default(), 256);
    for index in 1..=40 {
        bench.entry(1, 1, index, &[7; 100]);
        bench.settle();
    }
    assert!(bench.disk.listing().len() > 3);
    assert_eq!(bench.wal.wants_snapshot(1000), Some(PartitionId(1)));
    bench.snapshot(1, 40, 1, b"state", false);
    let reported = bench.settle();
    assert_eq!(
        reported,
        [Durable::Snapshot { partition: PartitionId(1), index: Index(40), term: Term(1) }]
    );
    assert_eq!(bench.wal.wants_snapshot(1000), None);
    bench.entry(1, 1, 41, b"more");
    bench.settle();
    bench.release();
    assert!(bench.disk.listing().len() <= 3, "{:?}", bench.disk.listing());
    bench.disk.lose_unsynced();
    bench.restart();
    let found = &bench.recovered.partitions[&PartitionId(1)];
    assert_eq!(found.snapshot, Some((Index(40), Term(1), vec![b"state".to_vec()])));
    assert_eq!(bench.indexes(1), [41]);
    assert!(!bench.recovered.damaged);
}

#[test]
fn entries_after_an_installed_snapshot_are_reported_after_it() {
    let mut bench = bench();
    bench.entry(1, 1, 1, b"old");
    bench.settle();
    bench.snapshot(1, 100, 3, b"state", true);
    bench.entry(1, 3, 101, b"new");
    let reported = bench.settle();
    let partition = PartitionId(1);
    assert_eq!(
        reported,
        [
            Durable::Snapshot { partition, index: Index(100), term: Term(3) },
            Durable::Entry { partition, term: Term(3), index: Index(101), record: 2 },
        ]
    );
    bench.disk.lose_unsynced();
    bench.restart();
    assert_eq!(bench.indexes(1), [101]);
}

#[test]
fn a_snapshot_replaces_the_previous_one() {
    let mut bench = bench();
    bench.snapshot(1, 10, 1, b"ten", true);
    bench.settle();
    bench.snapshot(1, 20, 1, b"twenty", true);
    bench.settle();
    bench.release();
    let is_snapshot = |(file, _): &(FileId, u64)| matches!(file, FileId::Snapshot { .. });
    assert_eq!(bench.disk.listing().iter().filter(|file| is_snapshot(file)).count(), 1);
    bench.wal.begin_snapshot(PartitionId(1), Index(30), Term(1), false);
    bench.wal.snapshot_chunk(PartitionId(1), b"half", &mut bench.batch);
    bench.flush();
    bench.wal.abort_snapshot(PartitionId(1), &mut bench.batch);
    bench.flush();
    assert_eq!(bench.disk.listing().iter().filter(|file| is_snapshot(file)).count(), 1);
    bench.restart();
    let found = &bench.recovered.partitions[&PartitionId(1)];
    assert_eq!(found.snapshot, Some((Index(20), Term(1), vec![b"twenty".to_vec()])));
}

#[test]
fn a_snapshot_without_a_record_is_removed() {
    let mut bench = bench();
    bench.settle();
    bench.wal.begin_snapshot(PartitionId(1), Index(30), Term(1), false);
    bench.wal.snapshot_chunk(PartitionId(1), b"half", &mut bench.batch);
    bench.settle();
    bench.disk.crash();
    bench.restart();
    bench.settle();
    assert!(!bench.recovered.partitions.contains_key(&PartitionId(1)));
    assert!(bench.disk.listing().iter().all(|file| matches!(file.0, FileId::Segment(_))));
}

#[test]
fn an_unreadable_snapshot_damages_its_partition_only_until_repaired() {
    let mut bench = bench();
    bench.entry(2, 1, 1, b"other");
    bench.snapshot(1, 10, 1, b"ten", true);
    bench.entry(1, 1, 11, b"eleven");
    bench.settle();
    bench.disk.rot(
        FileId::Snapshot { partition: PartitionId(1), index: Index(10), second: false },
        9,
        b"?",
    );
    for _ in 0..2 {
        bench.restart();
        bench.settle();
        assert!(bench.is_damaged(1) && !bench.is_damaged(2));
        assert_eq!(bench.recovered.partitions[&PartitionId(1)].snapshot, None);
        assert_eq!(bench.indexes(1), [] as [u64; 0]);
    }
    bench.snapshot(1, 10, 1, b"TEN", true);
    bench.wal.repaired(PartitionId(1));
    let reported = bench.settle();
    assert!(reported.contains(&Durable::Repaired { partition: PartitionId(1) }));
    bench.restart();
    assert!(!bench.is_damaged(1));
    let snapshot = bench.recovered.partitions[&PartitionId(1)].snapshot.clone();
    assert_eq!(snapshot, Some((Index(10), Term(1), vec![b"TEN".to_vec()])));
}

/// Three synced turns with a mark after them.
pub(super) fn three_turns() -> (Bench, [u64; 3]) {
    let mut bench = bench();
    bench.settle();
    let mut starts = [0; 3];
    for index in 1..=3 {
        starts[index - 1] = bench.wal.written;
        bench.entry(1, 1, index as u64, &[index as u8; 600]);
        bench.settle();
    }
    (bench, starts)
}

#[test]
fn a_bad_synced_record_is_damage_until_repaired() {
    let (mut bench, starts) = three_turns();
    bench.disk.rot(FileId::Segment(1), starts[1] + 100, b"rot");
    bench.restart();
    assert!(bench.is_damaged(1) && bench.is_damaged(77));
    assert!(bench.recovered.events.iter().any(|event| matches!(event, Event::Damaged { .. })));
    assert_eq!(bench.indexes(1), [1]);
    bench.settle();
    // The hole is known now, but the replica is not repaired.
    bench.restart();
    assert!(bench.is_damaged(1));
    assert_eq!(bench.recovered.events, []);
    bench.entry(1, 2, 2, b"from the leader");
    bench.wal.repaired(PartitionId(1));
    bench.settle();
    bench.restart();
    assert!(!bench.is_damaged(1) && bench.is_damaged(77));
    assert_eq!(bench.indexes(1), [1, 2]);
    // A second hole damages the replica again, even before the repair record.
    bench.settle();
    bench.disk.rot(FileId::Segment(1), starts[0] + 100, b"rot");
    bench.restart();
    assert!(bench.is_damaged(1));
}

#[test]
fn a_bad_record_above_the_last_mark_is_a_torn_tail() {
    let (mut bench, _) = three_turns();
    let start = bench.wal.written;
    bench.entry(1, 1, 4, &[4; 600]);
    bench.flush();
    bench.disk.rot(FileId::Segment(1), start + 100, b"torn");
    bench.disk.crash();
    bench.restart();
    assert!(!bench.recovered.damaged);
    assert_eq!(bench.indexes(1), [1, 2, 3]);
    let is_torn = |event: &Event| matches!(event, Event::TornTail { .. });
    assert!(bench.recovered.events.iter().any(is_torn), "{:?}", bench.recovered.events);
    // The next recovery ignores the torn tail.
    bench.settle();
    bench.restart();
    assert_eq!(bench.recovered.events, []);
}

#[test]
fn each_sync_covers_a_mark_of_the_sync_before_it() {
    let (mut bench, starts) = three_turns();
    bench.entry(1, 1, 4, &[4; 600]);
    bench.flush();
    // Written during the sync of the fourth entry, and covered by the next sync.
    bench.entry(1, 1, 5, &[5; 600]);
    bench.flush();
    bench.sync();
    bench.sync();
    bench.disk.rot(FileId::Segment(1), starts[2] + 1_000, b"rot");
    bench.disk.lose_unsynced();
    bench.restart();
    assert!(bench.is_damaged(1), "{:?}", bench.recovered.events);
}

#[test]
fn a_segment_that_was_kept_for_a_follower_is_removed_unread() {
    let mut bench = Bench::start(Disk::default(), 256);
    for index in 1..=40 {
        bench.entry(1, 1, index, &[7; 100]);
        bench.settle();
    }
    let kept = FileId::Segment(1);
    let bytes = bench.disk.read(kept).bytes.into_owned();
    bench.snapshot(1, 40, 1, b"state", false);
    for index in 41..=50 {
        bench.settle();
        bench.entry(1, 1, index, &[7; 100]);
    }
    bench.settle();
    bench.disk.plant(kept, bytes);
    let mut recovery = WalRecovery::new(IDENTITY, 256, &bench.disk.listing());
    while let Some(file) = recovery.wants() {
        assert_ne!(file, kept);
        recovery.feed(bench.disk.read(file)).unwrap();
    }
    bench.restart();
    bench.settle();
    assert!(bench.disk.listing().iter().all(|(file, _)| *file != kept));
}

/// Records a repair, syncs it and restarts.
fn repair_and_restart(bench: &mut Bench) {
    bench.wal.repaired(PartitionId(1));
    bench.settle();
    bench.disk.lose_unsynced();
    bench.restart();
    bench.settle();
}

#[test]
fn damage_is_not_new_after_the_header_that_lists_it_was_unreadable() {
    let (mut bench, starts) = three_turns();
    bench.restart();
    bench.settle();
    // Only the header of segment 2 records the length of segment 1.
    bench.disk.shorten(FileId::Segment(1), starts[1] + 100);
    bench.restart();
    assert!(bench.is_damaged(1));
    repair_and_restart(&mut bench);
    assert!(!bench.is_damaged(1));
    bench.disk.break_file(FileId::Segment(2));
    bench.restart();
    assert!(bench.is_damaged(1));
    repair_and_restart(&mut bench);
    assert!(!bench.is_damaged(1), "{:?}", bench.recovered.events);
    bench.disk.mend();
    for _ in 0..2 {
        repair_and_restart(&mut bench);
        assert!(!bench.is_damaged(1), "{:?}", bench.recovered.events);
        assert_eq!(bench.recovered.events, []);
    }
    // The last header may be lost as well: the one before has the same list.
    let newest = bench.wal.number;
    bench.disk.break_file(FileId::Segment(newest - 1));
    bench.restart();
    let lost = Event::Damaged { file: FileId::Segment(newest - 1), offset: 0 };
    assert!(bench.recovered.events.contains(&lost));
    let is_old =
        |event: &Event| matches!(event, Event::Damaged { file, .. } if *file < FileId::Segment(3));
    assert!(!bench.recovered.events.iter().any(is_old), "{:?}", bench.recovered.events);
}

#[test]
fn the_end_of_a_segment_is_known_after_the_next_header_is_lost() {
    let mut bench = bench();
    for index in 1..=3 {
        bench.entry(1, 1, index, &[1; 600]);
        bench.settle();
    }
    for _ in 0..2 {
        bench.restart();
        bench.settle();
    }
    bench.disk.shorten(FileId::Segment(2), 50);
    bench.restart();
    assert!(bench.is_damaged(1));
    bench.wal.repaired(PartitionId(1));
    bench.settle();
    bench.disk.shorten(FileId::Segment(1), 800);
    bench.restart();
    assert!(bench.is_damaged(1), "{:?}", bench.recovered.events);
}

#[test]
fn a_hole_stays_out_of_the_log_after_it_becomes_readable() {
    let mut bench = bench();
    for index in 1..=3 {
        bench.entry(1, 1, index, b"first life");
    }
    bench.settle();
    bench.restart();
    bench.entry(1, 2, 3, b"second life");
    bench.entry(1, 2, 4, b"second life");
    bench.settle();
    // The next header records the end of this segment.
    bench.restart();
    bench.settle();
    bench.disk.break_file(FileId::Segment(2));
    bench.restart();
    assert_eq!(bench.indexes(1), [1, 2, 3]);
    bench.entry(1, 3, 4, b"fourth life");
    repair_and_restart(&mut bench);
    bench.disk.mend();
    bench.restart();
    let entries = &bench.recovered.partitions[&PartitionId(1)].entries;
    assert_eq!(entries.iter().map(|entry| entry.0.0).collect::<Vec<_>>(), [1, 1, 1, 3]);
    assert!(!bench.is_damaged(1));
}

#[test]
fn damage_in_a_removed_segment_that_reappears_is_ignored() {
    let (mut bench, starts) = three_turns();
    bench.disk.rot(FileId::Segment(1), starts[1] + 100, b"rot");
    bench.restart();
    assert!(bench.is_damaged(1));
    let damaged = bench.disk.read(FileId::Segment(1)).bytes.into_owned();
    bench.snapshot(1, 10, 1, b"ten", true);
    repair_and_restart(&mut bench);
    repair_and_restart(&mut bench);
    for _ in 0..3 {
        let durable = bench.disk.listing().iter().any(|file| file.0 == FileId::Segment(1));
        assert!(!durable, "the segment was removed");
        bench.disk.plant(FileId::Segment(1), damaged.clone());
        bench.restart();
        assert!(!bench.is_damaged(1), "{:?}", bench.recovered.events);
        assert_eq!(bench.recovered.events, []);
        bench.settle();
    }
}

#[test]
fn repaired_damage_is_not_new_after_a_header_becomes_readable() {
    let (mut bench, _) = three_turns();
    let start = bench.wal.written;
    // Written, but the process ends before the sync completes.
    bench.entry(1, 1, 4, &[4; 600]);
    bench.flush();
    bench.disk.crash();
    bench.restart();
    bench.settle();
    // Only the second header shows that the hole in the first segment is not a torn tail.
    let first = FileId::Segment(1);
    let second = FileId::Segment(2);
    bench.disk.rot(first, start + 100, b"rot");
    for unreadable in [false, true] {
        if unreadable {
            bench.disk.break_file(second);
        }
        bench.restart();
        assert!(bench.is_damaged(1), "unreadable: {unreadable}");
        bench.wal.repaired(PartitionId(1));
        bench.settle();
    }
    bench.disk.mend();
    bench.restart();
    assert!(!bench.is_damaged(1), "{:?}", bench.recovered.events);
    // New damage is still found.
    bench.settle();
    bench.disk.rot(first, 40, b"rot");
    bench.restart();
    assert!(bench.is_damaged(1));
}

#[test]
fn snapshots_without_a_log_are_damage() {
    let mut bench = bench();
    bench.snapshot(1, 10, 1, b"ten", true);
    bench.settle();
    bench.disk.lose_file(FileId::Segment(1));
    bench.restart();
    assert!(bench.is_damaged(1));
}

#[test]
fn entries_do_not_join_across_a_lost_truncation() {
    let mut bench = bench();
    for index in 1..=5 {
        bench.entry(1, 1, index, b"old");
    }
    bench.settle();
    let start = bench.wal.written;
    bench.entry(1, 2, 4, &[2; 600]);
    bench.entry(1, 2, 5, &[2; 600]);
    bench.settle();
    bench.entry(1, 2, 6, b"new");
    bench.settle();
    for at in [100, 600] {
        bench.disk.rot(FileId::Segment(1), start + at, &[1; 100]);
    }
    bench.restart();
    assert!(bench.is_damaged(1));
    assert_eq!(bench.indexes(1), [1, 2, 3, 4, 5]);
}

#[test]
fn a_log_of_another_node_is_rejected() {
    let mut bench = bench();
    bench.settle();
    let other = Identity { node: NodeId(2), ..IDENTITY };
    let mut recovery = WalRecovery::new(other, LARGE, &bench.disk.listing());
    let file = recovery.wants().expect("there is a segment");
    assert_eq!(recovery.feed(bench.disk.read(file)), Err(WalError::Foreign(IDENTITY)));
}

#[test]
fn a_log_of_another_version_is_rejected() {
    let mut bench = bench();
    bench.settle();
    let mut header = bench.disk.read(FileId::Segment(1)).bytes[..96].to_vec();
    let body = u32::from_le_bytes(header[..4].try_into().expect("four bytes")) as usize;
    header.truncate((HEAD + body).next_multiple_of(ALIGN));
    let other = VERSION + 1;
    header[HEAD..HEAD + 2].copy_from_slice(&other.to_le_bytes());
    seal(&mut header, body, Position { segment: 1, offset: 0 });
    let mut recovery = WalRecovery::new(IDENTITY, LARGE, &[(FileId::Segment(1), 96)]);
    assert_eq!(recovery.feed(header.into()), Err(WalError::Version(other)));
}

#[test]
fn random_bytes_are_ignored_without_a_panic() {
    let mut rng = Rng::new(Seed::from_number(3), 0);
    for _ in 0..60 {
        let mut disk = Disk::default();
        for number in 1..=rng.between(1, 3) {
            let length = rng.up_to(3000);
            let bytes = (0..length).map(|_| rng.bits() as u8).collect();
            disk.plant(FileId::Segment(number), bytes);
        }
        let partition = PartitionId(1);
        disk.plant(FileId::Snapshot { partition, index: Index(1), second: false }, vec![3; 30]);
        let mut bench = Bench::start(disk, LARGE);
        bench.entry(1, 1, 1, b"goes on");
        bench.settle();
        bench.restart();
        assert_eq!(bench.indexes(1), [1]);
    }
}

#[test]
fn random_corruption_never_panics() {
    for seed in 0..60 {
        let mut rng = Rng::new(Seed::from_number(seed), 1);
        let (mut bench, _) = three_turns();
        bench.snapshot(2, 10, 1, b"ten", true);
        bench.settle();
        bench.restart();
        bench.settle();
        for (file, size) in bench.disk.listing() {
            for _ in 0..rng.up_to(3) {
                let at = rng.up_to(size - 1);
                bench.disk.rot(file, at, &[rng.bits() as u8]);
            }
        }
        bench.restart();
        bench.settle();
        bench.restart();
    }
}

#[test]
fn buffers_stop_growing() {
    let mut bench = bench();
    let mut batch = DiskBatch::default();
    let mut turn = |bench: &mut Bench, first: u64| {
        for index in first..first + 10 {
            bench.entry(1, 1, index, &[1; 50]);
        }
        let sizes = (bench.wal.buffer.capacity(), bench.wal.pending.capacity());
        bench.wal.flush(bench.now, &mut batch);
        bench.disk.carry_out(&mut batch);
        bench.sync();
        sizes
    };
    let mut index = 1;
    for _ in 0..4 {
        turn(&mut bench, index);
        index += 10;
    }
    let warm = turn(&mut bench, index);
    for _ in 0..100 {
        index += 10;
        assert_eq!(turn(&mut bench, index), warm);
    }
}

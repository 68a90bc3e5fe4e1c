//! Files that cannot be read, as a whole or in part.

use super::stories::three_turns;
use super::{Bench, Disk};
use crate::ids::{PartitionId, Term};
use crate::outputs::FileId;

#[test]
fn a_lost_or_unreadable_segment_is_damage() {
    for lose in [false, true] {
        for victim in [0, 1, 2] {
            let mut bench = Bench::start(Disk::default(), 256);
            bench.wal.hard_state(PartitionId(1), Term(5), None);
            for index in 1..=12 {
                bench.entry(1, 1, index, &[7; 100]);
                bench.settle();
            }
            let file = bench.disk.listing()[victim].0;
            if lose {
                bench.disk.lose_file(file);
            } else {
                bench.disk.break_file(file);
            }
            for _ in 0..2 {
                bench.restart();
                bench.settle();
                assert!(bench.is_damaged(1), "{file:?}");
                assert_eq!(bench.recovered.partitions[&PartitionId(1)].hard_state.0, Term(5));
            }
            bench.wal.repaired(PartitionId(1));
            bench.settle();
            bench.restart();
            assert!(!bench.is_damaged(1), "{file:?}");
        }
    }
}

#[test]
fn an_unreadable_end_is_damage_and_everything_before_it_stays() {
    let (mut bench, _) = three_turns();
    let start = bench.wal.written;
    bench.entry(1, 1, 4, &[4; 600]);
    bench.settle();
    bench.disk.break_end(FileId::Segment(1), start + 100);
    bench.restart();
    assert!(bench.is_damaged(1));
    assert_eq!(bench.indexes(1), [1, 2, 3]);
    // This boot continues without the end, so it stays out although it is readable again.
    bench.settle();
    bench.wal.repaired(PartitionId(1));
    bench.settle();
    bench.disk.mend();
    bench.restart();
    assert!(!bench.is_damaged(1));
    assert_eq!(bench.indexes(1), [1, 2, 3]);
}

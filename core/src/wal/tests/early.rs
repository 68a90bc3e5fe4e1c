//! Segments that are written while their predecessor is synced.

use super::{Bench, Disk};
use crate::config::Fsync;
use crate::ids::Index;
use crate::outputs::FileId;
use crate::wal::Durable;

/// Entry 1 is synced, entry 2 fills the first segment, and entry 3 is in an early one. Also returns
/// the offset of entry 2.
fn with_an_early_segment() -> (Bench, u64) {
    let disk = Disk::default();
    let mut bench = Bench::start_with(disk, 1_000, Fsync::Never);
    bench.entry(1, 1, 1, b"first");
    bench.settle();
    let offset = bench.wal.end().offset;
    bench.entry(1, 1, 2, &[2; 2_000]);
    bench.settle();
    bench.entry(1, 1, 3, b"third");
    bench.flush();
    bench.disk.in_flight.reverse();
    assert!(matches!(bench.sync()[..], [Durable::Entry { index: Index(3), .. }]));
    assert!(matches!(bench.disk.in_flight[..], [(_, Some((FileId::Segment(1), _)))]));
    (bench, offset)
}

#[test]
fn a_restart_syncs_both_segments() {
    let (mut bench, _) = with_an_early_segment();
    bench.disk.crash();
    bench.restart();
    bench.settle();
    bench.disk.lose_unsynced();
    bench.restart();
    assert_eq!((bench.indexes(1), bench.is_damaged(1)), ([1, 2, 3].into(), false));
}

#[test]
fn a_short_predecessor_is_damage_only_after_a_sync() {
    for is_synced in [false, true] {
        let (mut bench, offset) = with_an_early_segment();
        if is_synced {
            bench.settle();
        }
        bench.disk.shorten(FileId::Segment(1), offset);
        bench.disk.crash();
        bench.restart();
        assert_eq!((bench.indexes(1), bench.is_damaged(1)), ([1].into(), is_synced));
    }
}

//! Tests of the simulated disk.

use driftless_core::rng::Seed;

use super::*;

const LOG: FileId = FileId::Segment(1);

fn rng(seed: u64) -> Rng {
    Rng::new(Seed::from_number(seed), 0)
}

#[test]
fn synced_bytes_survive_a_power_cut_and_unsynced_ones_may_not() {
    let mut kept = 0;
    for seed in 0..100 {
        let mut disk = Disk::default();
        let mut pool = Pool::default();
        disk.write(LOG, 0, b"first".to_vec(), 0);
        disk.synced(&mut pool, LOG);
        disk.write(LOG, 5, b"second".to_vec(), 0);
        disk.power_cut(&mut pool, Cut::Torn, &mut rng(seed));
        let bytes = disk.read(LOG).bytes;
        assert_eq!(&bytes[..5], b"first");
        kept += u32::from(*bytes == *b"firstsecond");
    }
    assert!((20..80).contains(&kept), "{kept} of 100 unsynced writes survived");
}

#[test]
fn a_new_file_that_was_never_synced_may_vanish() {
    let gone = |seed| {
        let mut disk = Disk::default();
        let mut pool = Pool::default();
        disk.write(LOG, 0, b"first".to_vec(), 0);
        disk.power_cut(&mut pool, Cut::Torn, &mut rng(seed));
        disk.listing().is_empty()
    };
    let count = (0..100).filter(|&seed| gone(seed)).count();
    assert!((20..80).contains(&count), "{count} of 100 new files vanished");
}

#[test]
fn a_start_syncs_only_the_files_that_it_reads() {
    let mut disk = Disk::default();
    let mut pool = Pool::default();
    let unread = FileId::Segment(2);
    disk.write(LOG, 0, b"first".to_vec(), 0);
    disk.write(unread, 0, b"second".to_vec(), 0);
    disk.open();
    assert_eq!(disk.written_listing(), [(LOG, 5), (unread, 6)]);
    assert_eq!(*disk.sync_and_read(&mut pool, LOG).bytes, *b"first");
    disk.power_cut(&mut pool, Cut::Clean, &mut rng(1));
    assert_eq!(disk.written_listing(), [(LOG, 5), (unread, 0)]);
}

#[test]
fn a_clean_stop_loses_nothing() {
    let mut disk = Disk::default();
    let mut pool = Pool::default();
    disk.write(LOG, 0, b"first".to_vec(), 0);
    disk.process_gone(&mut pool);
    disk.power_cut(&mut pool, Cut::Torn, &mut rng(1));
    assert_eq!(*disk.read(LOG).bytes, *b"first");
}

#[test]
fn the_page_cache_shows_the_bytes_of_a_failed_sync_until_it_is_dropped() {
    let mut disk = Disk::default();
    let mut pool = Pool::default();
    disk.write(LOG, 0, b"first".to_vec(), 0);
    disk.synced(&mut pool, LOG);
    disk.write(LOG, 5, vec![7; 100 * SECTOR], 0);
    disk.failed(&mut pool, &mut rng(1));
    let seen = [b"first".to_vec(), vec![7; 100 * SECTOR]].concat();
    assert_eq!(*disk.read(LOG).bytes, *seen);
    disk.synced(&mut pool, LOG);
    assert_ne!(disk.durable(LOG), Some(seen.as_slice()), "the cache marks the bytes as written");
    disk.open();
    assert_eq!(Some(&*disk.read(LOG).bytes), disk.durable(LOG));
}

#[test]
fn damage_stays_below_the_synced_length_that_a_later_write_recorded() {
    for seed in 0..100 {
        for how in Damage::ALL {
            let mut disk = Disk::default();
            let mut pool = Pool::default();
            for number in [1, 2] {
                let file = FileId::Segment(number);
                for part in 0..3 {
                    let known_synced = disk.known_synced(file);
                    disk.write(file, part * 700, vec![7; 700], known_synced);
                    disk.synced(&mut pool, file);
                }
            }
            let (file, at) =
                disk.damage_one_of(how, &mut rng(seed), |_| true).expect("there is data");
            let whole = matches!(how, Damage::Unreadable | Damage::OldCopy);
            assert!(!whole || file == FileId::Segment(1), "{how:?} of the newest segment");
            if how == Damage::UnreadablePart {
                let content = disk.read(file);
                let end = content.unreadable.expect("it says so") as usize;
                assert_eq!(content.bytes[end - 1], 0, "{how:?} until {end}");
                disk.readable_again();
                assert_eq!(*disk.read(file).bytes, [7; 2_100]);
                continue;
            }
            assert!(at < 1_400, "{how:?} at {at}");
            if !whole {
                assert_eq!(&disk.read(file).bytes[1_400..], [7; 700]);
            }
        }
    }
}

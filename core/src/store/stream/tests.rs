//! Records keep their order, and a stream holds the same in any layout.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

use super::record::Record;
use super::*;
use crate::ids::{Key, Keyspace};
use crate::rng::{Rng, Seed};
use crate::store::{Store, Type, Version};

const KEY: Key<'_> = Key { keyspace: Keyspace(0), name: b"s" };

fn edit(store: &mut Store, mut change: impl FnMut(&mut StreamEdit<'_, '_>)) {
    store.edit(KEY, Type::Stream, None, Version(0), &mut |it| change(&mut StreamEdit::new(it)));
}

fn stream(store: &Store) -> Stream<'_> {
    Stream::of(store.get(KEY).and_then(|it| it.items(Type::Stream).ok()).expect("a stream"))
}

#[test]
fn numbers_and_names_sort_as_their_bytes() {
    let edges = (8..64).flat_map(|bit| [(1 << bit) - 1, 1 << bit]);
    let mut numbers: Vec<u64> =
        (0..13_000).chain(edges).chain([(5 << 40) - 1, 5 << 40, u64::MAX]).collect();
    numbers.sort_unstable();
    numbers.dedup();
    let entry = |number| Record::new().id(StreamId::new(number, number)).number(0).to_vec();
    assert!(numbers.iter().copied().map(entry).is_sorted_by(|one, next| one < next));
    for number in numbers {
        let id = record::entry(&entry(number)).map(|(id, ..)| id);
        assert_eq!(id, Some(StreamId::new(number, number)));
    }
    let names: [&[u8]; 7] = [b"", b"\0", b"\0\0", b"\0\xff", b"a", b"a\0", b"\xff"];
    let group = ConsumerGroup { number: 1, last_id: StreamId::MAX, entries_read: Some(0) };
    let records = names.map(|name| Record::of_group(name, group).to_vec());
    assert!(records.is_sorted());
    assert_eq!(records.each_ref().map(|it| record::group(it)), names.map(|it| Some((it, group))));
}

#[test]
fn words_read_back_as_they_were_written() {
    for word in ["", "0", "00", "-1", "7", "1a", "999999999999999999", "18446744073709551616"] {
        let record = Record::new().word(word.as_bytes());
        let read: Vec<_> = record::Parts(&record).map(Word::to_vec).collect();
        assert_eq!(read, [word.as_bytes()]);
    }
}

#[test]
fn any_bytes_are_a_record_or_none() {
    let mut rng = Rng::new(Seed::from_number(1), 0);
    let bytes = [0, 0, 1, 2, 3, 4, 5, 6, 192, 240, 242, 249, 255];
    let mut sound = 0;
    for _ in 0..50_000 {
        let len = rng.up_to(12);
        let record: Vec<u8> = (0..len).map(|_| bytes[rng.up_to(12) as usize]).collect();
        if is_record(&record) {
            assert!(name_of(&record).is_some_and(|name| record.starts_with(name)));
            sound += 1;
        }
    }
    assert!(sound > 100, "only {sound} records were sound");
}

/// More shapes come and go than a stream can hold, and a copy follows by patches.
#[test]
fn entries_keep_their_fields_in_any_layout() {
    for (packed, page) in [(0, 96), (1024, 4096)] {
        let [mut store, mut copy] = [page, 2 * page].map(|it| Store::with_layout(1, packed, it));
        let mut rng = Rng::new(Seed::from_number(2), 0);
        let mut model = BTreeMap::new();
        for round in 1..600 {
            let baseline = store.baseline(KEY);
            let id = StreamId::new(round * 700, round % 300);
            let pair = [
                format!("f{}", round / 9 + rng.up_to(40)),
                format!("{round}{}", ["", "x"][round as usize % 2]),
            ];
            let pair = pair.map(alloc::string::String::into_bytes);
            let trimmed = if rng.chance(1, 30) { model.len() / 2 } else { 0 };
            edit(&mut store, |stream| {
                stream.add(id, core::iter::once(pair.each_ref().map(Vec::as_slice)));
                stream.trim(trimmed);
            });
            model.insert(id, pair);
            (0..trimmed).for_each(|_| drop(model.pop_first()));
            let entries = stream(&store).entries(0..usize::MAX);
            let found = entries.flat_map(|it| it.pairs().map(move |pair| (it.id, pair)));
            assert!(found.map(|(id, pair)| (id, pair.map(Word::to_vec))).eq(model.clone()));
            let mut records = Vec::new();
            match baseline.and_then(|old| store.patch_since(KEY, old).ok()) {
                Some(mut patch) => while !patch.export(KEY, 200, &mut records).1 {},
                None => _ = store.export(KEY, 0, usize::MAX, &mut records),
            }
            copy.import(&records, Version(0)).expect("the records are well formed");
            assert!(copy.get(KEY) == store.get(KEY), "the copy differs");
        }
        store.check();
        copy.check();
    }
}

#[test]
fn a_group_takes_all_its_records_along() {
    let mut store = Store::with_layout(1, 0, 96);
    edit(&mut store, |stream| {
        let group = stream.add_group(b"g", StreamId::MIN, None);
        let [one, other] = [b"a", b"b"].map(|name| stream.add_consumer(group, name, WallTime(1)));
        for (consumer, ids) in [(one, 1..200), (other, 150..300)] {
            ids.for_each(|id| stream.assign(consumer, StreamId::new(id, 0), WallTime(2), 1));
        }
        assert_eq!(stream.stream().pending_of(one, StreamId::MIN, StreamId::MAX).len(), 149);
        stream.remove_consumer(b"a", one);
        assert_eq!(stream.stream().pending(group, StreamId::MIN, StreamId::MAX).len(), 150);
        stream.remove_group(b"g", group);
    });
    assert_eq!(store.get(KEY).and_then(|it| Some(it.items(Type::Stream).ok()?.len())), Some(1));
    store.check();
}

#[test]
fn a_journal_undoes_the_changes_of_all_records() {
    let mut store = Store::with_layout(1, 0, 512);
    let mut rng = Rng::new(Seed::from_number(3), 0);
    let records = |store: &Store| {
        let items = store.get(KEY).and_then(|it| it.items(Type::Stream).ok()).expect("a stream");
        items.iter().map(<[u8]>::to_vec).collect::<Vec<_>>()
    };
    let mut change = |it: &mut StreamEdit<'_, '_>| {
        let last = it.stream().head().last_id.millis;
        let name = [rng.up_to(2) as u8];
        let id = StreamId::new(last.saturating_sub(rng.up_to(5)), 0);
        let now = WallTime(last);
        let group = it.stream().group(&name);
        let consumer = group.and_then(|group| it.stream().consumer(group, b"c"));
        match (rng.up_to(19), group, consumer) {
            (0, ..) => it.trim(it.stream().len().min(rng.up_to(12) as usize)),
            (1, ..) => _ = it.remove(id),
            (2, None, _) => _ = it.add_group(&name, id, None),
            (2, Some(group), _) => it.remove_group(&name, group),
            (3..=6, Some(group), None) => _ = it.add_consumer(group, b"c", now),
            (3, _, Some(consumer)) => it.remove_consumer(b"c", consumer),
            (4..=8, _, Some(consumer)) => it.assign(consumer, id, now, 1),
            (9, Some(group), _) => _ = it.acknowledge(group, id),
            _ => it.add(StreamId::new(last + 1, 0), [[&name[..], b"value"]].into_iter()),
        }
    };
    for round in 0..400 {
        (0..3).for_each(|_| edit(&mut store, &mut change));
        let before = records(&store);
        let digest = store.digest();
        store.open_journal(Version(0));
        store.save(KEY);
        (0..=round % 12).for_each(|_| edit(&mut store, &mut change));
        store.undo_journal(crate::store::Rollback::Exact);
        drop(store.close_journal());
        store.check();
        assert_eq!((records(&store), store.digest()), (before, digest));
    }
}

//! Compares collections in a store with simple models, under random edits.

mod integers;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use alloc::{format, vec};

use crate::ids::{Key, Keyspace};
use crate::rng::{Rng, Seed};
use crate::store::collection::Form;
use crate::store::collection::large::Large;
use crate::store::{Edit, Field, Items, Layout, Rollback, Score, Store, Type, Version, score_of};
use crate::time::WallTime;

const KINDS: [Type; 4] = [Type::List, Type::Set, Type::Hash, Type::SortedSet];
/// The bounds of packed collections and pages: both small, so that trees split and join.
const PACKED: usize = 60;
const PAGE: usize = 96;

/// Items in the order that clients see, except that sets and hashes are sorted by name.
type Model = BTreeMap<u8, Vec<Vec<u8>>>;

fn key(name: &u8) -> Key<'_> {
    Key { keyspace: Keyspace(0), name: core::slice::from_ref(name) }
}

/// The kind of the collection that a key may hold.
fn kind_of(name: u8) -> Type {
    KINDS[usize::from(name) % KINDS.len()]
}

/// A store whose hashes of keys use only the bits of `mask`.
fn masked_store(page: usize, mask: u64) -> Store {
    let mut store = store(page);
    for table in &mut store.tables {
        table.hasher.mask = mask;
    }
    store
}

fn store(page: usize) -> Store {
    let mut store = Store::sized(3, Layout { seed: 42, packed: PACKED, page });
    store.remember_changes(40_000, Version(0));
    store
}

fn contents(store: &Store) -> Model {
    let mut found = Model::new();
    store.scan(Keyspace(0), 0, usize::MAX, &mut |name, value| {
        let kind = kind_of(name[0]);
        let items = value.items(kind).expect("each key has its kind");
        let mut copies: Vec<_> = items.iter().map(<[u8]>::to_vec).collect();
        let mut back: Vec<_> = items.iter().rev().map(<[u8]>::to_vec).collect();
        back.reverse();
        assert_eq!(copies, back, "a walk from the end finds the same items");
        assert_eq!(copies.len(), items.len());
        if matches!(kind, Type::Set | Type::Hash) {
            copies.sort();
        }
        found.insert(name[0], copies);
    });
    found
}

fn random_item(kind: Type, rng: &mut Rng) -> Vec<u8> {
    let name = vec![rng.up_to(40) as u8; rng.up_to(3) as usize];
    let long = rng.chance(1, 40);
    let value = vec![rng.bits() as u8; rng.up_to(if long { 3000 } else { 9 }) as usize];
    let mut item = Vec::new();
    match kind {
        Type::Hash => {
            let expires_at = rng.chance(1, 3).then(|| WallTime(rng.between(1, 9)));
            Field { name: &name, value: &value, expires_at }.put(&mut item);
        }
        Type::SortedSet => {
            let score = Score::new(f64::from(rng.up_to(7) as u32) - 3.5);
            item.extend_from_slice(&score.0.to_be_bytes());
            item.extend_from_slice(&name);
        }
        _ => item.extend_from_slice(if kind == Type::List { &value } else { &name }),
    }
    item
}

fn name_of(kind: Type, item: &[u8]) -> Vec<u8> {
    match kind {
        Type::Hash => Field::of(item).name.to_vec(),
        Type::SortedSet => score_of(item).1.to_vec(),
        _ => item.to_vec(),
    }
}

/// Applies one random edit to all stores and to the model.
fn change(rng: &mut Rng, version: u64, stores: &mut [Store], model: &mut Model) {
    let name = rng.up_to(11) as u8;
    let kind = kind_of(name);
    let items = model.entry(name).or_default();
    let item = random_item(kind, rng);
    let from = rng.up_to(items.len() as u64) as usize;
    let what = rng.up_to(11);
    let to = from + rng.up_to((items.len() - from) as u64).min(4) as usize;
    let mut run = |edit: &mut dyn FnMut(&mut Edit<'_>)| {
        for store in stores.iter_mut() {
            store.edit(key(&name), kind, None, Version(version), edit);
        }
    };
    let same = |other: &Vec<u8>| name_of(kind, other) == name_of(kind, &item);
    match (kind, what) {
        (Type::List, 0..=2) | (Type::SortedSet, 0) => {
            run(&mut |edit| edit.remove_at(from..to));
            items.drain(from..to);
        }
        (Type::List, 3) => {
            let ranks: Vec<_> = (from..items.len()).filter(|_| rng.chance(1, 4)).collect();
            run(&mut |edit| edit.remove_each(&ranks));
            ranks.iter().rev().for_each(|&rank| drop(items.remove(rank)));
        }
        (Type::List, 4..=5) if from < items.len() => {
            run(&mut |edit| edit.replace_at(from, &item));
            items[from] = item;
        }
        (Type::List, 6..=7) => {
            run(&mut |edit| edit.push(&item));
            items.push(item);
        }
        (Type::List, _) => {
            let at = [0, from, items.len()][rng.up_to(2) as usize];
            run(&mut |edit| edit.insert_at(at, &item));
            items.insert(at, item);
        }
        (Type::Set | Type::Hash | Type::SortedSet | Type::String, 0..=3) => {
            let exists = items.iter().any(same);
            run(&mut |edit| assert_eq!(edit.remove(&name_of(kind, &item)), exists));
            items.retain(|other| !same(other));
        }
        _ => {
            run(&mut |edit| edit.put(&item));
            items.retain(|other| !same(other));
            items.push(item);
            items.sort();
        }
    }
    if items.is_empty() {
        model.remove(&name);
    }
}

/// Removes fields that have ended from all stores, and from the model those that are gone.
fn expire(rng: &mut Rng, version: u64, stores: &mut [Store], model: &mut Model) {
    let now = WallTime(rng.up_to(9));
    let max = rng.between(1, 9) as u32;
    for store in stores.iter_mut() {
        assert_eq!(store.expire(now, max, Version(version)), 0, "no key has a deadline");
    }
    let left = contents(&stores[0]);
    let mut ended = 0;
    let mut removed = 0;
    model.retain(|name, items| {
        items.retain(|item| {
            let has_ended = kind_of(*name) == Type::Hash && Field::of(item).has_ended(now);
            let stays = left.get(name).is_some_and(|items| items.contains(item));
            assert!(stays || has_ended, "a field was removed before its deadline");
            ended += u32::from(has_ended);
            removed += u32::from(!stays);
            stays
        });
        !items.is_empty()
    });
    assert_eq!(removed, ended.min(max));
    let hashes = model.iter().filter(|(name, _)| kind_of(**name) == Type::Hash);
    let deadlines = hashes.flat_map(|(_, items)| items).filter_map(|it| Field::of(it).expires_at);
    assert_eq!(stores[0].next_deadline(), deadlines.min());
}

#[test]
fn collections_behave_like_their_models() {
    for (seed, mask) in [(1, u64::MAX), (2, u64::MAX), (3, 1 << 63), (4, 0)] {
        let mut rng = Rng::new(Seed::from_number(seed), 0);
        let mut stores = vec![masked_store(PAGE, mask), masked_store(1000, mask)];
        let mut model = Model::new();
        for step in 1..=4000 {
            change(&mut rng, 2 * step, &mut stores, &mut model);
            if rng.chance(1, 10) {
                expire(&mut rng, 2 * step + 1, &mut stores, &mut model);
            }
            let intact = stores[0].verify(&mut rng.up_to(900).try_into().expect("it fits"));
            assert!(intact != Some(false), "unspoilt collections are intact");
            if step % 20 == 0 {
                stores.iter().for_each(Store::check);
                assert_eq!(contents(&stores[0]), model);
                assert_eq!(stores[0].digest(), stores[1].digest(), "pages do not matter");
                while stores[0].has_waste() {
                    stores[0].free(1);
                }
            }
        }
    }
}

#[test]
fn a_snapshot_holds_collections_as_they_were() {
    for seed in 1..=4 {
        let mut rng = Rng::new(Seed::from_number(seed), 0);
        let mut stores = [store(PAGE)];
        let mut model = Model::new();
        for round in 0..12_u64 {
            let begun = round * 10_000;
            for step in 1..=200 {
                change(&mut rng, begun + step, &mut stores, &mut model);
            }
            let digest = stores[0].digest();
            let moment = model.clone();
            stores[0].begin_snapshot(Version(begun + 200));
            let mut copy = store(1000);
            let mut step = 200;
            loop {
                let mut chunk = Vec::new();
                let done = stores[0].snapshot_chunk(&mut chunk, 100);
                copy.load_chunk(&chunk).expect("the chunk is well formed");
                if done {
                    break;
                }
                for _ in 0..rng.up_to(6) {
                    step += 1;
                    change(&mut rng, begun + step, &mut stores, &mut model);
                }
            }
            assert_eq!(contents(&copy), moment);
            assert_eq!(copy.digest(), digest);
            copy.remember_changes(1000, Version(begun + 200));
            copy.check();
        }
    }
}

/// Changes keys in ways that the journal does not notice.
fn change_key(rng: &mut Rng, version: u64, stores: &mut [Store], model: &mut Model) {
    let name = rng.up_to(11) as u8;
    let version = Version(version);
    let twin = (name + KINDS.len() as u8) % 12;
    let ends = rng.chance(1, 2).then(|| WallTime(rng.between(1, 9)));
    match (rng.up_to(2), model.get(&name).cloned()) {
        (0, _) => {
            for store in &mut *stores {
                _ = store.remove(key(&name), version);
            }
            model.remove(&name);
        }
        (1, Some(items)) => {
            for store in &mut *stores {
                store.duplicate(key(&name), key(&twin), ends, version);
            }
            model.insert(twin, items);
        }
        _ => stores.iter_mut().for_each(|it| _ = it.set_expiry(key(&name), ends, version)),
    }
}

/// Makes a write with some savepoints, and keeps it, undoes its last part, or undoes all of it.
/// Only the first store notes patches.
fn write_with_journal(rng: &mut Rng, version: u64, stores: &mut [Store], model: &mut Model) {
    for store in &mut *stores {
        store.open_journal(Version(version));
    }
    stores[1].forbid_patches();
    let rollback = if rng.chance(1, 3) { Rollback::Rewrite } else { Rollback::Exact };
    let digest = stores[0].digest();
    let at_start = model.clone();
    let mut at_savepoint = Model::new();
    for _ in 0..rng.between(1, 2) {
        at_savepoint.clone_from(model);
        for store in stores.iter_mut() {
            store.set_savepoint();
            (0..12).for_each(|name| assert!(store.save(key(&name))));
        }
        for _ in 0..rng.up_to(25) {
            let write = if rng.chance(1, 15) { change_key } else { change };
            write(rng, version, stores, model);
        }
    }
    match rng.up_to(2) {
        0 => {}
        1 => {
            for store in stores.iter_mut() {
                store.undo_journal(rollback);
            }
            *model = at_savepoint;
        }
        _ => {
            for store in stores.iter_mut() {
                store.withdraw_journal(rollback);
            }
            assert!(rollback == Rollback::Rewrite || stores[0].digest() == digest);
            *model = at_start;
        }
    }
    for store in &mut *stores {
        drop(store.close_journal());
    }
}

#[test]
fn patches_undo_a_write_as_copied_pages_do() {
    for (seed, page) in [(1, PAGE), (2, 300), (3, 1000)] {
        let mut rng = Rng::new(Seed::from_number(seed), 0);
        let mut stores = [store(page), store(page)];
        let mut model = Model::new();
        for store in &mut stores {
            store.begin_tracing_removals(Version(0));
        }
        for round in 0..120 {
            let moment = 100 * round + 20;
            for version in moment - 19..=moment {
                change(&mut rng, version, &mut stores, &mut model);
            }
            let digest = stores[0].digest();
            let has_snapshot = rng.chance(1, 3);
            if has_snapshot {
                stores[0].begin_snapshot(Version(moment));
            }
            for version in [moment + 1, moment + 2] {
                write_with_journal(&mut rng, version, &mut stores, &mut model);
            }
            stores.iter().for_each(Store::check);
            assert_eq!(contents(&stores[0]), model);
            assert_eq!(stores[0].digest(), stores[1].digest());
            let history = |at: usize| stores[at].changes().since(Version(moment));
            assert_eq!(history(0).map(Vec::from_iter), history(1).map(Vec::from_iter));
            if has_snapshot {
                let mut copy = store(page);
                let mut chunk = Vec::new();
                assert!(stores[0].snapshot_chunk(&mut chunk, 1 << 20), "it takes one chunk");
                copy.load_chunk(&chunk).expect("the chunk is well formed");
                assert_eq!(copy.digest(), digest);
            }
        }
    }
}

#[test]
fn only_the_first_small_edits_of_a_journal_copy_no_page() {
    let mut store = store(1000);
    let first = |store: &Store| {
        let list = store.get(key(&0)).expect("it exists").items(Type::List).expect("it is a list");
        list.at(0).expect("it has elements").as_ptr()
    };
    store.edit(key(&0), Type::List, None, Version(1), &mut |list| {
        (0..2000_u32).for_each(|number| list.push(&number.to_le_bytes()));
    });
    let address = first(&store);
    let before = contents(&store);
    store.open_journal(Version(2));
    store.save(key(&0));
    let replace = |number: u32| {
        let element = number.to_be_bytes();
        store.edit(key(&0), Type::List, None, Version(2), &mut |it| it.replace_at(0, &element));
        first(&store) == address
    };
    let is_in_place: Vec<_> = (0..100).map(replace).collect();
    assert!(is_in_place[..20].iter().all(|it| *it) && !is_in_place[99], "{is_in_place:?}");
    store.undo_journal(Rollback::Exact);
    assert_eq!(contents(&store), before);
}

#[test]
fn spoilt_collections_are_found() {
    for (name, elements) in [(0, 3), (0, 300), (1, 3), (1, 300), (2, 3), (2, 300)] {
        for rehash in [false, true] {
            let mut store = store(PAGE);
            let mut rng = Rng::new(Seed::from_number(1), 0);
            let kind = kind_of(name);
            store.edit(key(&name), kind, None, Version(1), &mut |edit| {
                for number in 0..elements {
                    let mut item = Vec::new();
                    let name = u32::to_le_bytes(number);
                    let value = [7];
                    match kind {
                        Type::Hash => {
                            Field { name: &name, value: &value, expires_at: None }.put(&mut item);
                            edit.put(&item);
                        }
                        Type::List => edit.insert_at(0, &name),
                        _ => edit.put(&name),
                    }
                }
            });
            assert!(store.spoil(key(&name), rehash));
            let intact = loop {
                let mut budget = rng.between(1, 500) as usize;
                if let Some(intact) = store.verify(&mut budget) {
                    break intact;
                }
            };
            assert_eq!(intact, rehash, "{kind:?} {elements}");
        }
    }
}

/// A removed set may remain in a snapshot and in the copy that is verified.
#[test]
fn a_replaced_store_is_freed_in_steps() {
    let mut store = store(PAGE);
    store.edit(key(&1), Type::Set, None, Version(1), &mut |set| {
        (0..2000_u32).for_each(|name| set.put(&name.to_le_bytes()));
    });
    store.begin_snapshot(Version(1));
    store.snapshot_chunk(&mut Vec::new(), 100);
    assert_eq!(store.verify(&mut 100), None, "the set is verified in pieces");
    store.remove(key(&1), Version(2));
    store.free(usize::MAX);
    store.replace(self::store(PAGE));
    let mut steps = 0;
    while store.has_waste() {
        store.free(1);
        steps += 1;
    }
    assert!(steps > 100, "{steps}");
}

#[test]
fn a_scan_finds_each_item_that_stays() {
    let mut store = store(PAGE);
    let names = |from: u32, to: u32| (from..to).map(u32::to_le_bytes);
    let edit = |store: &mut Store, edit: &mut dyn FnMut(&mut Edit<'_>)| {
        store.edit(key(&1), Type::Set, None, Version(1), edit);
    };
    edit(&mut store, &mut |set| names(0, 300).for_each(|name| set.put(&name)));
    let items = |store: &Store, visit: &mut dyn FnMut(Items<'_>)| {
        visit(store.get(key(&1)).expect("the set exists").items(Type::Set).expect("it is a set"));
    };
    let mut found = Vec::new();
    let mut cursor = Some(0);
    let mut next = 300;
    while let Some(from) = cursor {
        items(&store, &mut |set| {
            cursor = set.scan(from, 10, &mut |item| found.push(item.to_vec()));
        });
        edit(&mut store, &mut |set| names(next, next + 20).for_each(|name| set.put(&name)));
        edit(&mut store, &mut |set| {
            names(next - 10, next).for_each(|name| assert!(set.remove(&name) || next == 300));
        });
        next += 20;
    }
    found.sort();
    let whole = found.len();
    found.dedup();
    assert_eq!(found.len(), whole, "no item is found twice");
    for name in names(0, 290) {
        assert!(found.binary_search(&name.to_vec()).is_ok(), "an item that stays is found");
    }
}

/// An item with this name. The number is its score or its value, if it has one.
fn item_with(kind: Type, name: &str, number: u32) -> Vec<u8> {
    let name = name.as_bytes();
    let mut item = Vec::new();
    match kind {
        Type::Hash => {
            Field { name, value: format!("{number}").as_bytes(), expires_at: None }.put(&mut item);
        }
        Type::SortedSet => item = [&Score::new(number.into()).0.to_be_bytes(), name].concat(),
        _ => item = name.to_vec(),
    }
    item
}

fn items_of(store: &Store, kind: Type) -> Items<'_> {
    store.get(key(&0)).expect("the key exists").items(kind).expect("it has this kind")
}

/// The cursor and the items of each step of a scan.
fn scan_steps(items: Items<'_>) -> Vec<(u64, Vec<&[u8]>)> {
    let mut steps = Vec::new();
    let mut next = Some(0);
    while let Some(cursor) = next {
        let mut found = Vec::new();
        next = items.scan(cursor, 7, &mut |item| found.push(item));
        steps.push((cursor, found));
    }
    steps
}

/// A store with other pages, from a snapshot.
fn reloaded(source: &mut Store, page: usize, version: Version) -> Store {
    let mut copy = store(page);
    let mut chunk = Vec::new();
    source.begin_snapshot(version);
    assert!(source.snapshot_chunk(&mut chunk, 1 << 20), "it takes one chunk");
    copy.load_chunk(&chunk).expect("the chunk is well formed");
    copy.remember_changes(1000, version);
    copy
}

/// The pages of the first store are too small for medium collections. The second store has one
/// until it grows, and again once it has shrunk and passed through a snapshot.
#[test]
fn medium_collections_give_the_results_of_large_ones() {
    for (kind, page) in [(Type::Set, 320), (Type::Hash, 320), (Type::SortedSet, 1280)] {
        let mut rng = Rng::new(Seed::from_number(1), 0);
        let mut stores = [store(16), store(page)];
        let mut model = BTreeMap::new();
        let mut forms = Vec::new();
        for step in 1..=1000 {
            let name = format!("m{}", 100_000 + rng.up_to(70) - step / 500 * 5);
            let item = item_with(kind, &name, rng.up_to(12) as u32);
            let is_put = model.len() < 15 || step / 250 % 2 == 0;
            for store in &mut stores {
                store.edit(key(&0), kind, None, Version(step), &mut |edit| {
                    let old = model.get(&name).map(Vec::as_slice);
                    assert_eq!(edit.items().get(name.as_bytes()), old);
                    if is_put {
                        edit.put(&item);
                    } else {
                        assert_eq!(edit.remove(name.as_bytes()), old.is_some());
                    }
                });
            }
            _ = if is_put { model.insert(name, item) } else { model.remove(&name) };
            if step % 20 > 0 {
                continue;
            }
            stores.iter().for_each(Store::check);
            assert_eq!(stores[0].digest(), stores[1].digest());
            let [large, other] = stores.each_ref().map(|store| items_of(store, kind));
            assert_eq!((other, other.len()), (large, model.len()));
            assert_eq!(scan_steps(other), scan_steps(large));
            for from in [0, rng.bits() >> 32, 1 << 32] {
                assert!(other.by_hash(42, from).eq(large.by_hash(42, from)));
            }
            let five = Score::new(5.0).0;
            assert_eq!(other.rank_of(five, b"m100030"), large.rank_of(five, b"m100030"));
            if let Form::Large(form) = other.to_collection().form {
                forms.push(matches!(*form, Large::Medium(_)));
            }
            stores[1] = reloaded(&mut stores[1], page, Version(step));
        }
        forms.dedup();
        assert_eq!(forms, [true, false, true, false, true], "when a {kind:?} is medium");
    }
}

#[test]
fn medium_collections_take_little_more_than_their_items() {
    let shapes = [(Type::SortedSet, 100), (Type::Set, 500), (Type::List, 200), (Type::Hash, 200)];
    for (kind, count) in shapes {
        // Only ids of different lengths need slots.
        for (first, slot) in [(100_000_000, 0), (99_999_950, 2)] {
            let mut store = Store::new(1);
            store.edit(key(&0), kind, None, Version(1), &mut |edit| {
                let add = if kind == Type::List { Edit::push } else { Edit::put };
                (first..first + count)
                    .for_each(|id| add(edit, &item_with(kind, &format!("m{id}"), 7)));
            });
            let items = items_of(&store, kind);
            let added = items.to_collection().memory() - items.bytes();
            assert!(added <= 300 + slot * items.len(), "a {kind:?} adds {added} bytes");
        }
    }
}

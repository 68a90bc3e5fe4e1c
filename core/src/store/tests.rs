//! Compares the store with a simple model, a `BTreeMap`, under random writes.

use alloc::collections::BTreeMap;
use alloc::string::ToString;
use alloc::vec;
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::rng::{Rng, Seed};
use crate::store::record::MAX_INLINE;
use crate::store::slots::{Slots, prefix};
use crate::store::{Store, Type, Value, Version};
use crate::time::WallTime;

type Model = BTreeMap<(Keyspace, Vec<u8>), (Vec<u8>, Option<WallTime>, Version)>;

const SECRET: u64 = 42;

fn rng(seed: u64) -> Rng {
    Rng::new(Seed::from_number(seed), 0)
}

fn key(keyspace: Keyspace, name: &[u8]) -> Key<'_> {
    Key { keyspace, name }
}

/// Bytes for the remembered changes: enough for a few hundred.
const REMEMBERED: usize = 40_000;

/// A store with small segments, whose hashes use only the bits of `mask`.
fn masked_store(max: usize, mask: u64) -> Store {
    let mut store = Store::with_segments_of(SECRET, max);
    for table in &mut store.tables {
        table.hasher.mask = mask;
    }
    store.remember_changes(REMEMBERED, Version(0));
    store
}

fn contents(store: &Store) -> Model {
    let mut found = Model::new();
    for keyspace in (0..KEYSPACES).map(Keyspace) {
        let mut cursor = Some(0);
        while let Some(at) = cursor {
            cursor = store.scan(keyspace, at, 3, &mut |name, value| {
                let entry = (text(value), value.expires_at, value.version);
                let twice = found.insert((keyspace, name.to_vec()), entry);
                assert!(twice.is_none(), "a scan returned a key twice");
            });
        }
    }
    found
}

fn text(value: Value<'_>) -> Vec<u8> {
    value.text().expect("the value is a string").to_vec()
}

fn snapshot(store: &mut Store, budget: usize) -> Vec<Vec<u8>> {
    let mut chunks = Vec::new();
    loop {
        let mut chunk = Vec::new();
        let done = store.snapshot_chunk(&mut chunk, budget);
        chunks.push(chunk);
        if done {
            return chunks;
        }
    }
}

/// Loads a snapshot that was taken after the write `version`.
fn loaded(mut store: Store, chunks: &[Vec<u8>], version: u64) -> Store {
    for chunk in chunks {
        store.load_chunk(chunk).expect("the chunks are well formed");
    }
    store.remember_changes(REMEMBERED, Version(version));
    store
}

/// Applies one random change to all stores and to the model.
fn change(rng: &mut Rng, version: u64, stores: &mut [Store], model: &mut Model) {
    let keyspace = Keyspace(rng.up_to(2) as u8);
    let name = rng.up_to(60).to_string().into_bytes();
    let size = match rng.up_to(30) {
        0 => rng.between(4000, 9000),
        6 if rng.chance(1, 3) => rng.between(9000, 60_000),
        1..=5 => rng.between(100, 400),
        _ => rng.up_to(20),
    };
    let bytes = vec![rng.bits() as u8; size as usize];
    let expires = (rng.chance(1, 2)).then(|| WallTime(rng.between(1, 20)));
    let version = Version(version);
    let place = (keyspace, name.clone());
    match rng.up_to(20) {
        0..=8 => {
            for store in stores.iter_mut() {
                store.set(key(keyspace, &name), &bytes, expires, version);
            }
            model.insert(place, (bytes, expires, version));
        }
        9..=12 => {
            let exists = model.remove(&place).is_some();
            for store in stores.iter_mut() {
                assert_eq!(store.remove(key(keyspace, &name), version), exists);
            }
        }
        13..=15 => {
            let entry = model.get_mut(&place);
            let exists = entry.is_some();
            if let Some(entry) = entry {
                entry.1 = expires;
                entry.2 = version;
            }
            for store in stores.iter_mut() {
                assert_eq!(store.set_expiry(key(keyspace, &name), expires, version), exists);
            }
        }
        16..=19 => {
            let at = rng.up_to(50) as usize;
            let entry = model.get_mut(&place);
            let exists = entry.is_some();
            if let Some(entry) = entry {
                entry.0.resize(entry.0.len().max(at + bytes.len()), 0);
                entry.0[at..at + bytes.len()].copy_from_slice(&bytes);
                entry.1 = expires;
                entry.2 = version;
            }
            for store in stores.iter_mut() {
                let found = store.splice(key(keyspace, &name), at, &bytes, expires, version);
                assert_eq!(found, exists);
            }
        }
        _ if rng.chance(1, 20) => {
            let all = rng.chance(1, 3);
            model.retain(|place, _| !all && place.0 != keyspace);
            for store in stores.iter_mut() {
                store.clear((!all).then_some(keyspace), version);
            }
        }
        _ => {}
    }
}

#[test]
fn store_behaves_like_a_map() {
    for (seed, mask) in [(1, u64::MAX), (2, u64::MAX), (3, 0x7 << 61), (4, 0), (5, 0x3F << 58)] {
        let mut rng = rng(seed);
        let mut stores = [masked_store(3, mask)];
        let mut model = Model::new();
        for step in 1..=1500 {
            change(&mut rng, step, &mut stores, &mut model);
            if step % 16 == 0 {
                stores[0].check();
                assert_eq!(contents(&stores[0]), model);
            }
            for ((keyspace, name), (bytes, expires_at, version)) in model.iter().take(3) {
                let value = stores[0].get(key(*keyspace, name)).expect("the model has the key");
                assert_eq!(text(value), *bytes);
                assert_eq!((value.expires_at, value.version), (*expires_at, *version));
            }
        }
    }
}

#[test]
fn a_snapshot_contains_the_state_at_its_beginning() {
    for (seed, mask) in [(1, u64::MAX), (2, 0x7 << 61), (3, 0), (4, u64::MAX), (5, u64::MAX)] {
        let mut rng = rng(seed);
        let mut stores = [masked_store(3, mask)];
        let mut model = Model::new();
        for round in 0..12u64 {
            for step in 1..=120 {
                change(&mut rng, round * 100_000 + step, &mut stores, &mut model);
            }
            let digest = stores[0].digest();
            let moment = model.clone();
            stores[0].begin_snapshot(Version(round * 100_000 + 120));
            let mut chunks = vec![Vec::new()];
            let mut step = 500;
            while !stores[0].snapshot_chunk(chunks.last_mut().expect("there is a first chunk"), 200)
            {
                chunks.push(Vec::new());
                for _ in 0..rng.up_to(6) {
                    step += 1;
                    change(&mut rng, round * 100_000 + step, &mut stores, &mut model);
                }
            }
            assert!(!stores[0].snapshot_in_progress());
            let copy = loaded(masked_store(5, mask), &chunks, round * 100_000 + 120);
            copy.check();
            assert_eq!(contents(&copy), moment);
            assert_eq!(copy.digest(), digest);
            stores[0].check();
            assert_eq!(contents(&stores[0]), model);
        }
    }
}

#[test]
fn replicas_with_different_segments_expire_the_same_keys() {
    for (seed, mask) in [(1, u64::MAX), (2, u64::MAX), (3, 0x7 << 61), (4, 0), (5, 0x3F << 40)] {
        let mut rng = rng(seed);
        let mut stores =
            vec![masked_store(2, mask), masked_store(1000, mask), masked_store(7, mask)];
        let mut model = Model::new();
        for step in 1..=1500 {
            change(&mut rng, 2 * step, &mut stores, &mut model);
            if step % 100 == 50 {
                stores[0].begin_snapshot(Version(2 * step));
                let chunks = snapshot(&mut stores[0], 1000);
                stores[1] = loaded(masked_store(4, mask), &chunks, 2 * step);
            }
            if step % 20 == 10 {
                let now = WallTime(rng.up_to(20));
                let max = rng.between(1, 4) as u32;
                let expire = |store: &mut Store| store.expire(now, max, Version(2 * step + 1));
                let removed: Vec<u32> = stores.iter_mut().map(expire).collect();
                assert_eq!(removed, [removed[0]; 3]);
                let left = contents(&stores[0]);
                model.retain(|place, (_, expires_at, _)| {
                    let stays = left.contains_key(place);
                    assert!(
                        stays || expires_at.is_some_and(|at| at <= now),
                        "a key was removed before its deadline"
                    );
                    stays
                });
            }
            let digest = stores[0].digest();
            assert!(stores.iter().all(|store| store.digest() == digest), "replicas differ");
            let from = stores.iter().map(|store| store.changes().before()).max();
            let changes = stores.iter().map(|store| {
                let changes = store.changes().since(from.expect("there are three stores"));
                changes.expect("all stores remember these changes").collect::<Vec<_>>()
            });
            let changes: Vec<_> = changes.collect();
            assert!(
                changes.iter().all(|one| *one == changes[0]),
                "replicas remember different changes"
            );
            let next = stores[0].next_deadline();
            assert!(stores.iter().all(|store| store.next_deadline() == next));
            assert_eq!(next, model.values().filter_map(|entry| entry.1).min());
        }
    }
}

#[test]
fn keys_expire_by_deadline_up_to_a_limit() {
    let mut store = Store::with_segments_of(SECRET, 4);
    for number in 0..100u64 {
        let name = number.to_string();
        let at = WallTime(1 + number % 10);
        store.set(key(Keyspace(0), name.as_bytes()), b"v", Some(at), Version(1));
    }
    assert_eq!(store.expire(WallTime(5), 10, Version(2)), 10);
    assert_eq!(store.next_deadline(), Some(WallTime(2)));
    assert_eq!(store.expire(WallTime(5), 1000, Version(2)), 40);
    assert_eq!(store.expire(WallTime(5), 1000, Version(2)), 0);
    assert_eq!((store.len(Keyspace(0)), store.len_expiring(Keyspace(0))), (50, 50));
}

#[test]
fn refreshing_a_ttl_uses_no_more_memory() {
    let mut store = Store::new(SECRET);
    let name = key(Keyspace(0), b"session");
    store.set(name, b"value", Some(WallTime(1)), Version(1));
    let memory = store.memory();
    for step in 2..20_000 {
        store.set_expiry(name, Some(WallTime(step)), Version(step));
    }
    assert_eq!(store.memory(), memory);
    store.check();
}

#[test]
fn deadlines_that_do_not_fit_become_the_latest_possible() {
    let mut store = Store::new(SECRET);
    let name = key(Keyspace(0), b"k");
    store.set(name, b"v", Some(WallTime(u64::MAX)), Version(1));
    let latest = Some(WallTime((1 << 48) - 2));
    assert_eq!(store.get(name).and_then(|value| value.expires_at), latest);
}

#[test]
fn a_scan_returns_every_key_that_exists_throughout() {
    let mut rng = rng(9);
    let mut store = Store::with_segments_of(SECRET, 4);
    let space = Keyspace(3);
    for number in 0..200 {
        store.set(key(space, number.to_string().as_bytes()), b"stays", None, Version(1));
    }
    let mut seen = BTreeMap::new();
    let mut cursor = Some(0);
    let mut calls = 0;
    while let Some(at) = cursor {
        assert!(at < 1 << 48, "a cursor fits 48 bits");
        calls += 1;
        cursor = store.scan(space, at, 5, &mut |name, value| {
            *seen.entry(name.to_vec()).or_insert(0) += usize::from(text(value) == b"stays");
        });
        for _ in 0..20 {
            let name = (1000 + rng.up_to(500)).to_string();
            if rng.chance(1, 2) {
                store.set(key(space, name.as_bytes()), b"comes and goes", None, Version(2));
            } else {
                store.remove(key(space, name.as_bytes()), Version(2));
            }
        }
    }
    assert!(calls >= 200 / 6, "a page has about as many keys as requested");
    for number in 0..200 {
        assert_eq!(seen.get(number.to_string().as_bytes()), Some(&1), "{number}");
    }
    assert_eq!(store.scan(space, u64::MAX, 1, &mut |_, _| panic!("beyond the end")), None);
}

#[test]
fn random_returns_any_unexpired_key() {
    let mut store = Store::with_segments_of(SECRET, 3);
    let space = Keyspace(0);
    assert_eq!(store.random(space, 7, WallTime(0)), None);
    for number in 0..40 {
        let ends = (number % 2 == 0).then_some(WallTime(10));
        store.set(key(space, number.to_string().as_bytes()), b"v", ends, Version(1));
    }
    let mut rng = rng(1);
    let mut seen = BTreeMap::new();
    for _ in 0..2000 {
        let name = store.random(space, rng.bits(), WallTime(10)).expect("half are alive");
        *seen.entry(name).or_insert(0) += 1;
    }
    assert_eq!(seen.len(), 20);
    for number in (0..40).step_by(2) {
        assert!(!seen.contains_key(number.to_string().as_bytes()));
    }
    assert_eq!(store.random(Keyspace(1), 7, WallTime(0)), None);
}

/// Runs one round of verification with writes between its steps. Returns whether all keys were
/// intact.
fn verified(store: &mut Store, mut meanwhile: impl FnMut(&mut Store)) -> bool {
    loop {
        if let Some(right) = store.verify(&mut 300) {
            return right;
        }
        meanwhile(store);
    }
}

#[test]
fn verification_finds_corrupted_keys() {
    for (seed, mask) in [(1, u64::MAX), (2, 0x7 << 61), (3, 0)] {
        let mut rng = rng(seed);
        let mut stores = [masked_store(8, mask)];
        let mut model = Model::new();
        for version in 0..4_000 {
            change(&mut rng, version, &mut stores, &mut model);
            assert_ne!(stores[0].verify(&mut 300), Some(false), "no key was corrupted");
        }
        let [mut store] = stores;
        let filled = model.iter().filter(|(_, (value, ..))| !value.is_empty());
        for (version, ((keyspace, name), (value, ..))) in (4_000..).zip(filled) {
            let keyspace = *keyspace;
            let is_long = name.len() + value.len() > MAX_INLINE;
            assert!(store.spoil(key(keyspace, name), false));
            store.restart_verifying();
            assert!(!verified(&mut store, |_| ()), "a key was corrupted");
            let write = |store: &mut Store| {
                store.set(key(keyspace, name), b"written again", None, Version(version));
            };
            // The digest was updated with the hash of a corrupted value, so it stays wrong after
            // another write. Only the stored hashes of a large value may be still right.
            verified(&mut store, write);
            let right = verified(&mut store, |_| ());
            assert!(!right || is_long);
            store.accept_keys();
            assert_eq!(store.digest(), store.recompute_digest());
            assert!(verified(&mut store, write));
        }
    }
}

#[test]
fn damaged_snapshot_chunks_are_rejected() {
    let mut rng = rng(11);
    let mut store = Store::with_segments_of(SECRET, 4);
    for number in 0..20u64 {
        let ends = (number % 3 == 0).then_some(WallTime(number + 1));
        store.set(key(Keyspace(1), number.to_string().as_bytes()), b"value", ends, Version(number));
    }
    store.begin_snapshot(Version(20));
    let chunks = snapshot(&mut store, usize::MAX / 2);
    assert_eq!(chunks.len(), 1);
    for cut in 1..chunks[0].len() {
        let mut copy = Store::new(SECRET);
        if copy.load_chunk(&chunks[0][..cut]).is_ok() {
            copy.check();
            assert_ne!(copy.digest(), store.digest());
        }
    }
    for _ in 0..2000 {
        let mut bytes = chunks[0].clone();
        let at = rng.up_to(bytes.len() as u64 - 1) as usize;
        bytes[at] = rng.bits() as u8;
        let mut copy = Store::new(SECRET);
        if copy.load_chunk(&bytes).is_ok() {
            copy.check();
        }
    }
    assert_eq!(Store::new(SECRET).load_chunk(&[]), Err(Malformed));
    assert_eq!(Store::new(SECRET).load_chunk(&[1]), Err(Malformed));
    let twice = [&chunks[0][..], &chunks[0][9..]].concat();
    assert_eq!(Store::new(SECRET).load_chunk(&twice), Err(Malformed));
}

#[test]
fn snapshot_chunks_are_full_and_limited_despite_large_values() {
    const CHUNK: usize = 20_000;
    let mut store = Store::new(SECRET);
    let whole: Vec<u8> = (0..3_000_000_u32).map(|at| (at / 7) as u8).collect();
    for number in 0..50_u64 {
        let name = number.to_string();
        let value = &whole[number as usize..][..if number % 10 == 0 { 500_000 } else { 3_000 }];
        store.set(key(Keyspace(0), name.as_bytes()), value, None, Version(number));
    }
    store.set(key(Keyspace(0), &whole[..50_000]), &whole, None, Version(50));
    store.begin_snapshot(Version(50));
    let mut chunks = Vec::new();
    let mut version = 50;
    while chunks.last().is_none_or(|(_, done)| !done) {
        let mut chunk = Vec::new();
        let done = store.snapshot_chunk(&mut chunk, CHUNK);
        chunks.push((chunk, done));
        // A write during the snapshot copies the block, and the snapshot keeps the old one.
        version += 1;
        let name = (version % 50).to_string();
        store.splice(key(Keyspace(0), name.as_bytes()), 100, b"later", None, Version(version));
    }
    assert!(chunks.iter().all(|(chunk, _)| chunk.len() <= CHUNK), "a chunk exceeds its limit");
    let full = chunks.iter().filter(|(chunk, _)| chunk.len() > CHUNK - 4_096).count();
    assert!(full + 2 > chunks.len(), "{full} of {} chunks are full", chunks.len());
    let chunks: Vec<_> = chunks.into_iter().map(|(chunk, _)| chunk).collect();
    for lost in (0..chunks.len()).step_by(9) {
        // Only the entries in a lost chunk are missing.
        let mut copy = Store::new(SECRET);
        for (number, chunk) in chunks.iter().enumerate() {
            if number == lost {
                copy.lose_chunk();
            } else {
                copy.load_chunk(chunk).expect("the chunks are well formed");
            }
        }
        assert!(copy.is_loaded() && copy.len(Keyspace(0)) >= 50 - CHUNK as u64 / 3_000);
    }
    let copy = loaded(Store::new(SECRET), &chunks, 50);
    assert!(copy.is_loaded());
    copy.check();
    let value = copy.get(key(Keyspace(0), b"20")).expect("the key exists");
    assert_eq!(text(value), whole[20..500_020]);
    let value = copy.get(key(Keyspace(0), &whole[..50_000])).expect("the key exists");
    assert_eq!(text(value), whole);
}

#[test]
fn a_snapshot_can_be_aborted() {
    let mut store = Store::new(SECRET);
    store.set(key(Keyspace(0), b"k"), b"v", None, Version(1));
    store.begin_snapshot(Version(1));
    store.set(key(Keyspace(0), b"k"), b"w", None, Version(2));
    store.abort_snapshot();
    assert!(!store.snapshot_in_progress());
    store.begin_snapshot(Version(2));
    let copy = loaded(Store::new(SECRET), &snapshot(&mut store, 100), 2);
    assert_eq!(copy.digest(), store.digest());
}

#[test]
fn memory_overhead_of_an_entry_is_at_most_36_bytes() {
    let mut store = Store::new(SECRET);
    let count = 100_000u64;
    for number in 0..count {
        let name = alloc::format!("key:{number:012}");
        store.set(key(Keyspace(0), name.as_bytes()), &[b'v'; 64], None, Version(number));
    }
    store.begin_snapshot(Version(count));
    let mut copy = Store::new(SECRET);
    for chunk in snapshot(&mut store, 64 << 10) {
        copy.load_chunk(&chunk).expect("the chunks are well formed");
    }
    assert_eq!(copy.digest(), store.digest());
    // The copy has sized its segments in advance.
    let overhead = store.memory().max(copy.memory()) as u64 / count - 80;
    assert!(overhead <= 36, "{overhead} bytes besides key and value");
    let memory = store.memory();
    for number in 0..count {
        let name = alloc::format!("key:{number:012}");
        store.set(key(Keyspace(0), name.as_bytes()), &[b'w'; 64], None, Version(count + number));
    }
    assert_eq!(store.memory(), memory, "values of the same size are overwritten in place");
}

#[test]
fn removing_keys_frees_memory() {
    let mut store = Store::new(SECRET);
    for number in 0..5000u64 {
        store.set(key(Keyspace(0), &number.to_le_bytes()), &[1; 500], None, Version(1));
    }
    let large = key(Keyspace(0), b"large");
    store.set(large, &vec![2; 100_000], None, Version(1));
    assert!(store.memory_of(large).is_some_and(|bytes| bytes > 100_000));
    let full = store.memory();
    for number in 0..5000u64 {
        assert!(store.remove(key(Keyspace(0), &number.to_le_bytes()), Version(2)));
    }
    store.set(large, b"small", None, Version(2));
    assert!(store.memory_of(large).is_some_and(|bytes| bytes < 200));
    assert!(store.memory() < full / 20, "{} of {full}", store.memory());
    store.check();
}

#[test]
fn the_hash_of_an_entry_does_not_depend_on_its_storage() {
    let store = Store::new(SECRET);
    let table = &store.tables[0];
    let whole: Vec<u8> = (0..3000u32).map(|at| at as u8).collect();
    for len in [16, 17, 100, 250, 3000] {
        let (header, body) = whole[..len].split_at(16);
        let (key, value) = body.split_at(body.len().min(9));
        let parts = table.hasher.hash_parts(Type::String, header, key, value);
        assert_eq!(parts, table.hasher.hash_entry(Type::String, key.len(), &whole[..len]));
    }
}

#[test]
fn a_segment_with_a_full_arena_stores_entries_separately() {
    let mut one = Store::with_segments_of(SECRET, 1 << 20);
    let mut many = Store::with_segments_of(SECRET, 100);
    for round in 0..2u64 {
        for number in 0..2600u64 {
            let name = number.to_le_bytes();
            let value = vec![round as u8; 3900 + (number % 100) as usize + round as usize];
            for store in [&mut one, &mut many] {
                store.set(key(Keyspace(0), &name), &value, None, Version(round << 20 | number));
            }
        }
        one.check();
        many.check();
        assert_eq!(one.digest(), many.digest());
    }
    for number in 0..2600u64 {
        let name = number.to_le_bytes();
        for store in [&mut one, &mut many] {
            assert!(store.splice(key(Keyspace(0), &name), 2, b"part", None, Version(2 << 20)));
        }
    }
    one.check();
    assert_eq!(one.digest(), many.digest());
}

#[test]
fn slots_stay_sorted_after_inserts_and_removals() {
    let mut rng = rng(21);
    for depth in [0, 3] {
        let mut slots = Slots::new(depth);
        let mut model: Vec<(u64, usize)> = Vec::new();
        for step in 0..3000 {
            if rng.chance(3, 5) {
                // Few different hashes, all near the end, so that runs extend beyond the last
                // bucket.
                let hash = prefix(u64::MAX >> depth) - (rng.up_to(40) << 24);
                slots.insert(hash, step);
                model.push((prefix(hash), step));
            } else if !model.is_empty() {
                let at = rng.up_to(model.len() as u64 - 1) as usize;
                let (hash, record) = model.swap_remove(at);
                let slot =
                    slots.find(hash, |offset| offset == record).expect("the model has the entry");
                slots.remove(slot.index);
            }
            if step % 50 == 0 {
                slots.check();
                let mut found: Vec<_> = slots.iter().map(|slot| (slot.hash, slot.offset)).collect();
                found.sort_unstable();
                model.sort_unstable();
                assert_eq!(found, model);
            }
        }
    }
}

//! Indexes through random changes of their store, and through a lack of memory.

use alloc::format;
use alloc::vec::Vec;

use crate::ids::{Key, Keyspace};
use crate::placement::KeyspaceSet;
use crate::rng::{Rng, Seed};
use crate::store::index::{Catalog, IndexState, StoredDefinition, Upkeep};
use crate::store::{Content, DocumentText, Field, Hashing, Rollback, Store, Type, Version};
use crate::time::WallTime;

const DEFINITIONS: [&str; 2] = [
    "hashes PREFIX 1 a SCHEMA t TAG n NUMERIC w TEXT SORTABLE",
    "documents ON JSON SCHEMA $.n AS n NUMERIC",
];

/// One key a call, so that changes fall between the parts of a drain and of a scan.
const SLOWLY: Upkeep = Upkeep { drain_steps: 0, scan_steps: 1, ordered: KeyspaceSet(1) };
const AT_ONCE: Upkeep = Upkeep { drain_steps: u64::MAX, scan_steps: u64::MAX, ..SLOWLY };

fn key(name: &str) -> Key<'_> {
    Key { keyspace: Keyspace(0), name: name.as_bytes() }
}

fn define(definitions: &[&str], store: &mut Store, version: Version) {
    let stored = |line: &&str| StoredDefinition::new(line.split(' ').map(str::as_bytes));
    let mut catalog = Catalog::default();
    for definition in definitions {
        catalog.add(stored(definition));
    }
    catalog.save(store, version);
}

fn set_field(name: &str, field: Field<'_>, store: &mut Store, version: Version) {
    let mut item = Vec::new();
    field.put(&mut item);
    store.edit(key(name), Type::Hash, None, version, &mut |hash| hash.put(&item));
}

/// Changes a key in any of the ways that a store has.
fn change(name: &str, rng: &mut Rng, store: &mut Store, version: Version) {
    let deadline = rng.chance(1, 3).then(|| WallTime(version.0 + rng.up_to(50)));
    let value = ["1", "-2.5", "red, green", "a long walk in the rain"][rng.up_to(3) as usize];
    match rng.up_to(7) {
        0 => _ = store.remove(key(name), version),
        1 => store.set(key(name), b"text", deadline, version),
        2 => _ = store.set_expiry(key(name), deadline, version),
        3 => {
            let text = format!("{{\"n\":{}}}", rng.up_to(9));
            let text = (DocumentText::Small(text.as_bytes()), Hashing::Chunks);
            store.set_document(key(name), text, deadline, version);
        }
        _ => {
            let field = [b"t", b"n", b"w"][rng.up_to(2) as usize];
            let field = Field { name: field, value: value.as_bytes(), expires_at: deadline };
            set_field(name, field, store, version);
        }
    }
}

#[test]
fn a_drained_index_equals_a_fresh_one() {
    for seed in 0..20 {
        let rng = &mut Rng::new(Seed::from_number(seed), 0);
        // Some hashes are packed, and some share their pages with the index.
        let store = &mut Store::with_layout(seed, 24, 64);
        let mut audited = 0;
        for version in (1..600).map(Version) {
            let name = &format!("{}{}", ["a", "b"][rng.up_to(1) as usize], rng.up_to(40));
            match rng.up_to(99) {
                0 => store.flush(None, WallTime(version.0), version),
                1 => store.clear(None, version),
                2 => store.swap(Keyspace(0), Keyspace(1), version),
                3..=6 => define(&DEFINITIONS[..=rng.up_to(1) as usize], store, version),
                7..=11 => _ = store.expire(WallTime(version.0), 3, version),
                12..=19 => {
                    store.open_journal(version);
                    store.save(key(name));
                    change(name, rng, store, version);
                    store.undo_journal(Rollback::Exact);
                    store.close_journal().for_each(drop);
                }
                _ => change(name, rng, store, version),
            }
            for _ in 0..rng.up_to(3) {
                store.keep_indexes(SLOWLY);
            }
            audited += store.audit_indexes().unwrap_or_else(|why| panic!("seed {seed}: {why}"));
        }
        assert!(audited > 600, "seed {seed} has compared only {audited} indexes");
    }
}

fn store_of_hashes(count: u64) -> Store {
    let mut store = Store::new(7);
    for number in 0..count {
        let field = Field { name: b"t", value: b"red", expires_at: None };
        set_field(&format!("a{number}"), field, &mut store, Version(number));
    }
    define(&DEFINITIONS[..1], &mut store, Version(count));
    store
}

#[test]
fn an_index_changes_neither_the_digest_nor_the_size_of_the_keys() {
    let mut store = store_of_hashes(100);
    let digest = store.digest();
    let keys = store.live_memory();
    store.keep_indexes(AT_ONCE);
    assert!(store.index_memory() > 0);
    assert_eq!(store.digest(), digest);
    assert_eq!(store.live_memory(), keys);
}

#[test]
fn a_starved_index_is_built_again_once_it_fits() {
    let mut store = store_of_hashes(100);
    store.keep_indexes(AT_ONCE);
    let needed = store.index_memory() as u64;
    store.starve_indexes(IndexState::Ready);
    assert!((store.index_memory() as u64) < needed / 10);
    assert!(store.ordered_names(Keyspace(0)).is_none());

    store.remove(key("a7"), Version(101));
    store.resume_indexes(needed / 2);
    store.keep_indexes(AT_ONCE);
    assert!(store.has_search_index_in(IndexState::OutOfMemory));

    store.resume_indexes(2 * needed);
    store.keep_indexes(AT_ONCE);
    assert_eq!(store.audit_indexes(), Ok(2));
    assert_eq!(store.indexes().map(|index| index.documents).sum::<u64>(), 99);
}

#[test]
fn a_rescue_brings_the_definitions_back() {
    let mut store = store_of_hashes(3);
    let before = Catalog::of(&store).0;
    store.begin_rescue();
    store.flush(Some(Keyspace(1)), WallTime(0), Version(4));
    assert_eq!(Catalog::of(&store).0, before, "other keyspaces have no indexes");
    store.flush(None, WallTime(0), Version(5));
    assert_eq!(Catalog::of(&store).0, []);
    assert!(store.end_rescue(KeyspaceSet::ALL));
    assert_eq!(Catalog::of(&store).0, before);
    assert!(matches!(store.get(key("a1")).map(|it| it.content), Some(Content::Items(_))));
}

#[test]
fn a_drain_ends_after_its_steps() {
    let mut store = store_of_hashes(0);
    store.keep_indexes(AT_ONCE);
    let words: Vec<_> = (0..1_000).map(|number| format!("w{number}")).collect();
    let text = words.join(" ");
    let field = Field { name: b"w", value: text.as_bytes(), expires_at: None };
    set_field("a", field, &mut store, Version(1));

    // Each word takes about a thousand steps.
    let mut turns = 0;
    while !store.are_indexes_current() {
        store.keep_indexes(Upkeep { drain_steps: 100_000, ..AT_ONCE });
        turns += 1;
    }
    assert!((10..20).contains(&turns), "{turns} turns");
    assert_eq!(store.audit_indexes(), Ok(2));
}

#[test]
fn the_weight_is_what_indexes_add_to_each_byte() {
    let tag = "x".repeat(10_000);
    let weight = |definitions: &[&str], keys: u64| {
        let mut store = Store::new(7);
        for number in 0..keys {
            let field = Field { name: b"t", value: tag.as_bytes(), expires_at: None };
            set_field(&format!("a{number}"), field, &mut store, Version(number));
        }
        define(definitions, &mut store, Version(keys));
        store.keep_indexes(AT_ONCE);
        store.index_weight()
    };
    let [a, b, c] = ["a SCHEMA t TAG", "b SCHEMA t TAG", "c SCHEMA t TAG"];
    assert_eq!(weight(&[], 100), 0);
    let thrice = "d SCHEMA t TAG t AS u TAG t AS v TAG";
    for (definitions, keys, copies) in
        [(&[a][..], 0, 8), (&[a], 100, 1), (&[a, b, c], 100, 3), (&[thrice], 100, 3)]
    {
        // It is rounded up.
        let weight = weight(definitions, keys);
        assert!((copies..=copies + 1).contains(&weight), "{definitions:?}: {weight}");
    }
}

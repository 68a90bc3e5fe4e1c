//! JSON documents in trees, compared with the same documents in one piece.

use super::*;
use crate::ids::Key;
use crate::placement::KeyspaceSet;
use crate::rng::{Rng, Seed};
use crate::store::{Catalog, DocumentText, Hashing, StoredDefinition, Upkeep};

const KEY: Key<'_> = Key { keyspace: Keyspace(0), name: b"d" };
const PACKED: usize = 16;
const AT_ONCE: Upkeep =
    Upkeep { drain_steps: u64::MAX, scan_steps: u64::MAX, ordered: KeyspaceSet(0) };

const INDEX: &str = "documents ON JSON SCHEMA $.n AS n NUMERIC $.s AS s TEXT SORTABLE \
    $.list[*] AS list NUMERIC $.map.k1 AS k1 NUMERIC INDEXMISSING $.map.k2.x AS x TAG SORTABLE \
    $.v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2";

fn leader_with(packed: usize, page: usize) -> Leader {
    Leader { store: Store::with_layout(7, packed, page), ..Leader::new() }
}

fn document(members: u64) -> String {
    let list = (0..members).map(|number| format!("{number},")).collect::<Vec<_>>().concat();
    let map: Vec<_> = (0..members).map(|number| format!(r#""k{number}":{number},"#)).collect();
    let map = map.concat();
    format!(r#"{{"n":0,"s":"words","v":[1,2],"list":[{list}0],"map":{{{map}"z":{{}}}}}}"#)
}

fn command(rng: &mut Rng) -> String {
    let index = rng.up_to(60).cast_signed() - 30;
    let max = [3, 500][rng.up_to(1) as usize];
    let name = format!("k{}", rng.up_to(max));
    match rng.up_to(24) {
        0 => format!("JSON.SET d $ {}", document([2, 30, 400][rng.up_to(2) as usize])),
        1 | 2 => format!("JSON.SET d $.map.{name} {index}"),
        3 => format!(r#"JSON.SET d $.map.{name} {{"x":"tag{index}"}}"#),
        4 => format!("JSON.DEL d $.map.{name}"),
        5 => format!(r#"JSON.MERGE d $ {{"map":{{"{name}":null,"new{index}":[]}},"n":{index}}}"#),
        6 => format!("JSON.ARRAPPEND d $.list {index} 7"),
        7 => format!("JSON.ARRINSERT d $.list {index} 8"),
        8 => format!("JSON.ARRPOP d $.list {index}"),
        9 => format!("JSON.ARRTRIM d $.list 1 {}", -1 - index.abs()),
        10 => format!("JSON.NUMINCRBY d $.list[{index}:] 1000"),
        11 => format!("JSON.NUMINCRBY d $..{name} 1"),
        12 => r#"JSON.STRAPPEND d $.s "_more""#.into(),
        13 => format!("JSON.MSET d $.v[0] {index} d $.other {} d $.other.n 5", document(9)),
        14 => format!("JSON.DEL d $.list[?(@<{index})]"),
        15 => "JSON.CLEAR d $.other.*".into(),
        16 => format!("JSON.SET d $.n {}", [r#""wrong""#, "1", "2"][rng.up_to(2) as usize]),
        17 => format!("JSON.GET d INDENT _ $.map.{name} $.list[{index}] $.other"),
        18 => format!("JSON.ARRINDEX d $.list 7 {index}"),
        19 => "JSON.OBJKEYS d $.map".into(),
        20 => "JSON.ARRLEN d $.*".into(),
        21 => "JSON.RESP d $.other".into(),
        22 => "COPY d e REPLACE".into(),
        23 => "JSON.MGET d e .".into(),
        _ => "DUMP d".into(),
    }
}

fn reloaded(store: &mut Store, page: usize) -> Store {
    let mut copy = Store::with_layout(7, PACKED, page);
    store.begin_snapshot(Version(u64::MAX));
    let mut is_last = false;
    while !is_last {
        let mut chunk = Vec::new();
        is_last = store.snapshot_chunk(&mut chunk, 300);
        copy.load_chunk(&chunk).expect("it is well formed");
    }
    copy
}

fn is_tree(store: &Store) -> bool {
    store.get(KEY).is_some_and(|value| matches!(value.document(), Ok(DocumentText::Large(_))))
}

#[test]
fn the_chunks_decide_no_reply_and_no_digest() {
    let mut trees = 0;
    for seed in 0..12 {
        let rng = &mut Rng::new(Seed::from_number(seed), 0);
        let mut plain = leader_with(1 << 20, 4096);
        let mut cut = [16, 200, 4096].map(|page| leader_with(PACKED, page));
        for round in 0..150 {
            let line =
                if round == 0 { format!("JSON.SET d $ {}", document(400)) } else { command(rng) };
            let level = if rng.chance(1, 5) { Level::RELEASE_0_7 } else { Level::RELEASE_0_8 };
            plain.level = level;
            let wanted = plain.line(&line);
            for leader in &mut cut {
                leader.level = level;
                assert!(leader.line(&line) == wanted, "seed {seed}: {line}");
                assert!(leader.store.get(KEY) == plain.store.get(KEY), "seed {seed}: {line}");
            }
            if rng.chance(1, 10) {
                cut[1].store = reloaded(&mut cut[0].store, 200);
                cut[1].store.check();
            }
            let digests = cut.each_ref().map(|leader| leader.store.digest());
            assert_eq!(digests, [digests[0]; 3], "seed {seed}: {line}");
            trees += u32::from(is_tree(&cut[0].store));
        }
    }
    assert!(trees > 1_000, "only {trees} rounds had a tree");
}

#[test]
fn an_index_that_skips_unchanged_fields_equals_a_fresh_one() {
    for seed in 0..12 {
        let rng = &mut Rng::new(Seed::from_number(seed), 0);
        let mut leader = leader_with(PACKED, [16, 200][seed as usize % 2]);
        let mut catalog = Catalog::default();
        catalog.add(StoredDefinition::new(INDEX.split_whitespace().map(str::as_bytes)));
        catalog.save(&mut leader.store, Version(0));
        leader.line(&format!("JSON.SET d $ {}", document(30)));
        for _ in 0..150 {
            let line = command(rng);
            leader.line(&line);
            leader.store.keep_indexes(AT_ONCE);
            assert_eq!(leader.store.audit_indexes(), Ok(1), "seed {seed}: {line}");
        }
    }
}

/// Release 0.7 keeps each large document as a list of one element.
#[test]
fn an_earlier_write_gives_a_document_the_hash_of_such_a_list() {
    let mut leader = Leader { level: Level::RELEASE_0_7, ..Leader::new() };
    leader.line(&format!("JSON.SET d $ {}", document(1_000)));
    for (level, hashing) in [
        (Level::RELEASE_0_7, Hashing::Whole),
        (Level::RELEASE_0_8, Hashing::Chunks),
        (Level::RELEASE_0_7, Hashing::Whole),
    ] {
        leader.level = level;
        leader.line("JSON.NUMINCRBY d $.map.k500 1");
        let value = leader.store.get(KEY).expect("it was set");
        let text = value.document().expect("it is a document").root().text();
        // No document is large for this store.
        let mut list = Store::with_layout(7, text.len() / 2, 4096);
        list.set_document(KEY, (DocumentText::Small(&text), hashing), None, value.version);
        assert!(is_tree(&leader.store) && !is_tree(&list));
        assert_eq!(leader.store.digest() == list.digest(), hashing == Hashing::Whole);
    }
}

/// A leader of release 0.7 sends a changed document as a patch of that list.
#[test]
fn records_and_patches_carry_a_large_document() {
    let mut source = leader_with(1 << 10, 4096);
    let mut copy = Store::with_layout(7, PACKED, 64);
    source.line(&format!("JSON.SET d $ {}", document(100)));
    let mut records = Vec::new();
    source.store.export_whole(KEY, &mut records);
    let baseline = source.store.baseline(KEY).expect("it was set");
    source.line("JSON.ARRPOP d $.list");
    let mut patch = source.store.patch_since(KEY, baseline).expect("both are lists");
    while !patch.export(KEY, 100, &mut records).1 {}
    copy.import(&records, Version(source.version)).expect("they are well formed");
    assert!(is_tree(&copy) && copy.get(KEY) == source.store.get(KEY));
    assert_eq!(copy.digest(), source.store.digest());

    let [whole, of_tree] = [&source.store, &copy].map(|store| {
        let mut records = Vec::new();
        store.export_whole(KEY, &mut records);
        records
    });
    assert!(whole == of_tree);
}

#[test]
fn verification_finds_a_changed_byte() {
    for level in [Level::RELEASE_0_7, Level::RELEASE_0_8] {
        let mut leader = Leader { level, ..Leader::new() };
        leader.line(&format!("JSON.SET d $ {}", document(1_000)));
        let verify =
            |store: &mut Store| core::iter::repeat_with(|| store.verify(&mut 999)).flatten().next();
        assert_eq!(verify(&mut leader.store), Some(true));
        assert!(leader.store.spoil(KEY, false));
        assert_eq!(verify(&mut leader.store), Some(false));
    }
}

#[test]
fn a_removed_document_is_freed_in_steps_and_a_replaced_one_at_once() {
    let mut leader = Leader::new();
    leader.line(&format!("JSON.SET d $ {}", document(10_000)));
    for (line, waits) in [("JSON.NUMINCRBY d $.*.* 1", false), ("JSON.DEL d", true)] {
        leader.line(line);
        leader.store.free(1);
        assert_eq!(leader.store.has_waste(), waits, "{line}");
    }
}

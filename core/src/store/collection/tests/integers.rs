//! Compares sets of integers with sets of text.

use alloc::string::ToString as _;

use super::*;
use crate::store::collection::integers::LENDING_SEED;
use crate::store::collection::large::{Named, key_of};

fn edit(store: &mut Store, version: u64, mut edit: impl FnMut(&mut Edit<'_>)) {
    store.edit(key(&0), Type::Set, None, Version(version), &mut edit);
}

fn has_numbers(store: &Store) -> bool {
    let form = items_of(store, Type::Set).to_collection().form;
    matches!(form, Form::Large(large) if matches!(*large, Large::Integers(_)))
}

/// The chunks of a snapshot, and the records of an export.
fn written(store: &mut Store, version: u64) -> Vec<u8> {
    let mut out = Vec::new();
    let mut rest = Some(0);
    store.begin_snapshot(Version(version));
    let mut is_done = false;
    while !is_done {
        let mut chunk = Vec::new();
        is_done = store.snapshot_chunk(&mut chunk, 100);
        out.append(&mut chunk);
    }
    while let Some(from) = rest {
        rest = store.export(key(&0), from, 500, &mut out).rest;
    }
    out
}

/// The pages of the first store are too small for numbers. The second store has them until its set
/// grows or gets a word, and again after a snapshot.
#[test]
fn integers_give_the_results_of_text() {
    let mut rng = Rng::new(Seed::from_number(1), 0);
    let mut stores = [store(16), store(320)];
    let mut forms = Vec::new();
    for step in 1..=2000 {
        let mut member = (rng.bits() >> rng.between(step / 40, 63)).to_string().into_bytes();
        if rng.chance(1, 100) {
            member.push(b'x');
        }
        let len = if step == 1 { 0 } else { items_of(&stores[0], Type::Set).len() };
        let is_put = len < 15 || step / 40 % 3 == 0;
        if !is_put && rng.chance(3, 4) {
            let rank = rng.up_to(len as u64 - 1) as usize;
            member = items_of(&stores[1], Type::Set).read_at(rank).expect("it exists").to_vec();
        }
        let is_undone = step > 1 && rng.chance(1, 8);
        let cursor = rng.bits() >> 31;
        let [of_text, of_numbers] = stores.each_mut().map(|store| {
            store.open_journal(Version(step));
            store.save(key(&0));
            edit(
                store,
                step,
                |set| if is_put { set.put(&member) } else { _ = set.remove(&member) },
            );
            if is_undone {
                store.undo_journal(Rollback::Exact);
            }
            drop(store.close_journal());
            store.check();
            assert_ne!(store.verify(&mut 300), Some(false));
            let set = items_of(store, Type::Set);
            let mut found = Vec::new();
            let next = set.read_step(cursor, 3, &mut |item| found.push(item.to_vec()));
            (set.find(&member).is_some(), next, found, store.digest(), written(store, step))
        });
        assert_eq!(of_text, of_numbers);
        forms.push(has_numbers(&stores[1]));
        if step % 30 == 0 {
            stores[1] = reloaded(&mut stores[1], 320, Version(step));
        }
    }
    forms.dedup();
    assert!(forms.len() > 10, "the set had {} forms", forms.len());
}

#[test]
fn only_the_shortest_text_of_a_number_is_stored_as_one() {
    let numbers = ["0", "255", "256", "4294967296", "18446744073709551615"];
    let others = ["", "00", "07", "+7", "-7", "7 ", "7.0", "7a", "18446744073709551616"];
    for member in numbers.into_iter().chain(others) {
        let mut store = Store::with_layout(1, 0, 4096);
        edit(&mut store, 1, |set| set.put(b"7"));
        edit(&mut store, 2, |set| assert!(!set.remove(member.as_bytes())));
        edit(&mut store, 3, |set| set.put(member.as_bytes()));
        assert_eq!(has_numbers(&store), numbers.contains(&member), "{member}");
        assert!(items_of(&store, Type::Set).read().any(|item| *item == *member.as_bytes()));
        store.check();
    }
}

#[test]
fn integers_with_uneven_hashes_are_found() {
    let all = (0..30_000).map(|number: u32| number.to_string().into_bytes());
    let members: Vec<_> = all.filter(|it| key_of(it, 1) >> 25 == 100).collect();
    let mut store = Store::with_layout(1, 0, 4096);
    edit(&mut store, 1, |set| members.iter().for_each(|member| set.put(member)));
    assert!(has_numbers(&store));
    store.check();
    edit(&mut store, 2, |set| assert!(members.iter().all(|member| set.remove(member))));
}

#[test]
fn lent_members_follow_each_change() {
    let mut store = Store::with_layout(LENDING_SEED, 0, 4096);
    for step in 1..60 {
        let member = (step % 40).to_string().into_bytes();
        edit(&mut store, step, |set| {
            if !set.remove(&member) {
                set.put(&member);
            }
        });
        let set = items_of(&store, Type::Set);
        assert!(set.iter().eq(set.read().collect::<Vec<_>>().iter().map(AsRef::as_ref)));
        assert!(set.iter().eq(scan_steps(set).into_iter().flat_map(|(_, items)| items)));
        assert_eq!(set.get(&member), set.find(&member));
        assert_eq!(set.at(3), set.read_at(3).as_deref());
    }
    assert!(has_numbers(&store));
}

#[test]
fn ids_of_nine_digits_take_four_bytes() {
    let mut store = Store::new(1);
    let mut rng = Rng::new(Seed::from_number(1), 0);
    for step in 1..=500 {
        let id = rng.between(100_000_000, 999_999_999).to_string();
        edit(&mut store, step, |set| set.put(id.as_bytes()));
    }
    let memory = items_of(&store, Type::Set).to_collection().memory();
    assert!(memory <= 500 * 4 + 220, "the set takes {memory} bytes");
    assert_eq!(size_of::<Large>(), size_of::<Named>(), "other collections pay nothing for it");
}

#[test]
fn spoilt_integers_are_found() {
    let mut store = Store::with_layout(1, 0, 4096);
    edit(&mut store, 1, |set| set.put(b"1234"));
    assert!(store.spoil(key(&0), false));
    assert_eq!((0..100).find_map(|_| store.verify(&mut 1000)), Some(false));
}

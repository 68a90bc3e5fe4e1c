//! Compares trees with a sorted vector under random changes.

use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Ordering;

use crate::rng::{Rng, Seed};
use crate::store::tree::{Bin, ByHash, Hashed, Keyed, Ordered, Sequence, Sorted, Tree};

/// Bytes of a page, as a node has them.
const PAGE: usize = 4096;

/// Small pages give high trees; the last size is the real one.
const HEADROOMS: [usize; 4] = [40, 128, 300, PAGE];

fn rng(seed: u64) -> Rng {
    Rng::new(Seed::from_number(seed), 0)
}

/// A number below `len`, often near an end.
fn place(rng: &mut Rng, len: usize) -> usize {
    match rng.up_to(9) {
        0 => 0,
        1 => len,
        _ => rng.up_to(len as u64) as usize,
    }
}

/// An item: mostly short, sometimes longer than a page.
fn item(rng: &mut Rng, headroom: usize) -> Vec<u8> {
    let max = match rng.up_to(300) {
        0 => 100_000,
        1..=9 => 2 * headroom as u64,
        10..=40 => headroom as u64 / 2,
        _ => 20,
    };
    vec![rng.bits() as u8; rng.up_to(max) as usize]
}

fn check_sequence(tree: &Sequence, model: &[Vec<u8>]) {
    tree.check();
    assert_eq!(tree.len(), model.len());
    assert_eq!(tree.bytes(), model.iter().map(Vec::len).sum());
    assert!(tree.items().eq(model.iter().map(|item| &item[..])), "the items differ");
    assert!(tree.items().rev().eq(model.iter().rev().map(|item| &item[..])), "backwards");
}

#[test]
fn a_sequence_behaves_like_a_vector() {
    check_against_vector(item);
}

#[test]
fn a_sequence_of_mostly_one_length_behaves_like_a_vector() {
    check_against_vector(|rng, _| {
        let len = if rng.chance(1, 100) { rng.up_to(8) as usize } else { 6 };
        rng.bits().to_le_bytes()[..len].to_vec()
    });
}

fn check_against_vector(item: fn(&mut Rng, usize) -> Vec<u8>) {
    for (seed, headroom) in HEADROOMS.into_iter().enumerate() {
        let rng = &mut rng(seed as u64);
        let mut tree = Sequence::new(headroom);
        let mut model = Vec::new();
        let mut held: Vec<(Sequence, Vec<Vec<u8>>)> = Vec::new();
        let mut bin = Bin::default();
        let mut longest = 0;
        for step in 0..6000 {
            // Growth and shrinkage take turns.
            let growing = step / 1000 % 2 == 0;
            let at = place(rng, model.len());
            let new = item(rng, headroom);
            match rng.up_to(99) {
                0 => held.push((tree.clone(), model.clone())),
                1 => {
                    let end = at + place(rng, (model.len() - at).min(40));
                    let part = tree.cut(at..end);
                    check_sequence(&part, &model.drain(at..end).collect::<Vec<_>>());
                    bin.add(part);
                }
                2..=20 if at < model.len() => {
                    tree.replace(&tree.place(at), &new);
                    model[at] = new;
                }
                21..=40 => {
                    tree.insert_at(tree.len(), &new);
                    model.push(new);
                }
                number if at == model.len() || growing || number < 50 => {
                    tree.insert_at(at, &new);
                    model.insert(at, new);
                }
                _ => {
                    tree.remove(&tree.place(at));
                    model.remove(at);
                }
            }
            assert_eq!(tree.get(at), model.get(at).map(|item| &item[..]));
            if step % 50 == 0 {
                check_sequence(&tree, &model);
            }
            bin.free(1);
            longest = longest.max(model.len());
        }
        assert!(longest > 500, "the tree was never large");
        for (tree, model) in &held {
            check_sequence(tree, model);
        }
    }
}

/// Compares an item with the wanted one.
fn to(wanted: &[u8]) -> impl Fn(&[u8]) -> Ordering {
    move |item| item.cmp(wanted)
}

#[test]
fn a_sorted_tree_behaves_like_a_sorted_vector() {
    check_sorted::<Keyed>();
    check_sorted::<Hashed>();
}

fn check_sorted<S: Sorted>() {
    for (seed, headroom) in HEADROOMS.into_iter().enumerate() {
        // With few keys, the order depends on the items.
        for max in [0, 30, (1 << S::KEY_BITS) - 1] {
            let rng = &mut rng(seed as u64);
            let mut tree = Tree::<S>::new(headroom);
            let mut model: Vec<(u64, Vec<u8>)> = Vec::new();
            let mut held = Vec::new();
            for step in 0..4000 {
                let new = (rng.up_to(max), item(rng, headroom));
                let found = tree.find(new.0, to(&new.1));
                let rank = tree.rank(&found.place);
                let place = found.place;
                match model.binary_search(&new) {
                    Ok(at) => assert_eq!((rank, found.item), (at, Some(&new.1[..]))),
                    Err(at) => {
                        assert_eq!((rank, found.item), (at, None));
                        tree.insert(place, new.0, &new.1);
                        model.insert(at, new);
                    }
                }
                if step / 1000 % 2 == 1 {
                    for _ in 0..model.len().min(2) {
                        let at = rng.up_to(model.len() as u64 - 1) as usize;
                        let old = model.remove(at);
                        assert_eq!(tree.rank(&tree.find(old.0, to(&old.1)).place), at);
                        tree.remove(&tree.place(at));
                    }
                }
                let key = rng.up_to(max);
                assert_eq!(tree.rank_of(key), model.partition_point(|item| item.0 < key));
                if step % 100 == 0 {
                    held.push((tree.clone(), model.clone()));
                    tree.check();
                }
            }
            for (tree, model) in held {
                tree.check();
                assert!(tree.walk(0..tree.len()).eq(model.iter().map(|it| (it.0, &it.1[..]))));
            }
        }
    }
}

#[test]
fn neighbours_do_not_copy_a_long_item() {
    let mut tree = Sequence::new(PAGE);
    for item in [&b"a"[..], &vec![7; 100_000], b"b"] {
        tree.insert_at(tree.len(), item);
    }
    let held = tree.clone();
    tree.replace(&tree.place(0), b"c");
    tree.insert_at(1, b"d");
    tree.insert_at(3, b"e");
    tree.remove(&tree.place(4));
    let part = tree.cut(1..3);
    let long = |tree: &Sequence| tree.get(1).map(<[u8]>::as_ptr);
    assert_eq!(long(&part), long(&held), "both trees have the same page");
    assert_eq!(tree.items().collect::<Vec<_>>(), [b"c", b"e"]);
    assert_eq!(held.items().map(<[u8]>::len).collect::<Vec<_>>(), [1, 100_000, 1]);
}

#[test]
fn a_bin_frees_trees_in_steps() {
    let mut list = Sequence::new(40);
    let mut set = Ordered::new(40);
    for number in 0..3000 {
        list.insert_at(list.len(), b"0123456789");
        set.insert(set.gap(set.len()), number, b"01");
    }
    let held = list.clone();
    let mut bin = Bin::default();
    bin.add(list);
    bin.free(1);
    assert!(bin.is_empty(), "all pages are still shared");
    held.check();
    bin.add(held);
    bin.add(set);
    let mut steps = 0;
    while !bin.is_empty() {
        bin.free(10);
        steps += 1;
    }
    assert!((200..1000).contains(&steps), "{steps} steps");
}

/// Bytes of memory for each of 100,000 items that arrive in random order.
fn memory_of_items(len: usize) -> usize {
    let mut tree = ByHash::new(PAGE);
    let mut rng = rng(1);
    for _ in 0..100_000 {
        let key = rng.up_to((1 << Hashed::KEY_BITS) - 1);
        tree.insert(tree.find(key, |_| Ordering::Greater).place, key, &vec![0; len]);
    }
    tree.check();
    tree.memory() / tree.len()
}

#[test]
fn little_memory_is_wasted() {
    let mut list = Sequence::new(PAGE);
    for _ in 0..100_000 {
        list.insert_at(list.len(), &[0; 16]);
    }
    assert!(list.memory() / list.len() < 16 + 1);
    assert!(memory_of_items(18) < 18 + 6 + 2);
    assert!(memory_of_items(35) < 35 + 6 + 4);
}

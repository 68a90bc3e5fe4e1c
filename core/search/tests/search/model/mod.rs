//! Random updates and queries, compared with a scan of all documents.

mod filter;
mod item;
mod question;

use std::collections::BTreeMap;

use driftless_json::Steps;
use driftless_search::{Error, Moment};

use crate::store::{Index, NOW, empty, index_of};
use crate::{Dice, each_seed};
use item::Item;
use question::Question;

type Items = BTreeMap<Vec<u8>, Item>;

/// The same documents in a map, in one index, and divided among five.
#[derive(Clone)]
struct World {
    is_on_json: bool,
    keys: usize,
    items: Items,
    whole: Index,
    parts: [Index; 5],
}

/// Keys that begin with one another, and have the bytes that records treat apart.
fn key(mut number: usize) -> Vec<u8> {
    let mut key = Vec::new();
    while number > 0 {
        key.push([0, 1, b'k', 255][(number - 1) % 4]);
        number = (number - 1) / 4;
    }
    key
}

fn unlimited() -> Steps {
    Steps::new(u64::MAX)
}

impl World {
    fn new(dice: &mut Dice) -> Self {
        let is_on_json = dice.one_in(2);
        let whole = empty(&item::definition(is_on_json));
        let parts = [(); 5].map(|()| whole.clone());
        let keys = dice.pick(&[3, 30, 450]);
        let mut world = Self { is_on_json, keys, items: Items::new(), whole, parts };
        world.change(dice, 2 * keys);
        world
    }

    fn change(&mut self, dice: &mut Dice, count: usize) {
        for _ in 0..count {
            let number = dice.below(self.keys);
            let item = (!dice.one_in(4)).then(|| Item::new(dice, self.is_on_json));
            let key = key(number);
            self.whole.update(&key, item.as_ref().map(Item::value));
            self.parts[number % 5].update(&key, item.as_ref().map(Item::value));
            self.items.remove(&key);
            self.items.extend(item.map(|item| (key, item)));
        }
    }

    fn check(&self, question: &Question) {
        let wanted = Ok(question.scan(&self.items));
        assert_eq!(question.ask(&[&self.whole], &mut unlimited()), wanted, "{question:?}");
        assert_eq!(question.ask(&self.parts.each_ref(), &mut unlimited()), wanted, "{question:?}");
    }

    fn fresh(&self) -> Index {
        let documents = self.items.iter().map(|(key, item)| (key, item.value()));
        index_of(&item::definition(self.is_on_json), documents)
    }
}

#[test]
fn one_index_and_five_answer_as_a_scan_does() {
    each_seed(30, |dice| {
        let mut world = World::new(dice);
        for _ in 0..80 {
            world.change(dice, 2);
            world.check(&Question::new(dice));
        }
    });
}

#[test]
fn an_updated_index_equals_a_fresh_one() {
    each_seed(20, |dice| {
        let mut world = World::new(dice);
        assert_eq!(world.whole.describe(), world.fresh().describe());
        world.change(dice, world.keys);
        assert_eq!(world.whole.describe(), world.fresh().describe());
    });
}

#[test]
fn a_reader_lists_keys_and_failures_in_order() {
    each_seed(20, |dice| {
        let World { keys, items, whole, .. } = World::new(dice);
        let steps = &mut unlimited();
        let mut reader = whole.reader(Moment::new(NOW, 0), steps).unwrap();
        for key in (0..keys).map(key) {
            let later = items.range(key.clone()..).filter(|(_, item)| item.is_visible());
            let wanted: Vec<&[u8]> = later.take(3).map(|(key, _)| &key[..]).collect();
            assert_eq!(reader.keys_from(&key, 3).unwrap(), wanted);
            let version = items.get(&key).filter(|item| item.is_visible()).map(|it| it.version);
            assert_eq!(reader.version_of(&key).unwrap(), version);
        }
        let mut failed = items.iter().filter(|(_, item)| item.is_broken && !item.has_expired());
        assert_eq!(reader.counts().failures, failed.clone().count() as u64);
        let first = reader.first_failure().unwrap().map(|it| it.key);
        assert_eq!(first, failed.next().map(|(key, _)| &key[..]));
    });
}

#[test]
fn a_clone_ignores_later_updates() {
    each_seed(10, |dice| {
        let mut world = World::new(dice);
        let clone = world.clone();
        let before = clone.whole.describe();
        world.change(dice, world.keys);
        assert_eq!(clone.whole.describe(), before);
        for _ in 0..10 {
            let question = Question::new(dice);
            clone.check(&question);
            world.check(&question);
        }
    });
}

#[test]
fn memory_returns_after_removals() {
    /// What stays for the number of a document: its record, its entry, the place of its vector, its
    /// length, and its cells for `title` and `n`.
    const NUMBER_BYTES: usize = 5 + 8 + 8 + 4 + 2 * 16;
    each_seed(10, |dice| {
        let world = World::new(dice);
        let mut index = world.fresh();
        let full = index.memory();
        for key in world.items.keys() {
            let before = index.memory();
            index.update(key, None);
            assert!(index.memory() < before);
        }
        assert!(index.memory() <= world.items.len() * NUMBER_BYTES);
        for (key, item) in &world.items {
            index.update(key, Some(item.value()));
        }
        assert_eq!(index.memory(), full, "numbers are reused");
    });
}

#[test]
fn a_pause_gives_a_pause_or_the_same_result() {
    each_seed(10, |dice| {
        let world = World::new(dice);
        for _ in 0..20 {
            let question = Question::new(dice);
            let ask = |steps: &mut Steps| question.ask(&[&world.whole], steps);
            let all = &mut unlimited();
            let page = ask(all).unwrap();
            assert_eq!(ask(&mut Steps::new(all.taken())), Ok(page), "{question:?}");
            for _ in 0..5 {
                let pause = dice.below(all.taken() as usize) as u64;
                assert_eq!(ask(&mut Steps::new(pause)), Err(Error::Pause), "{pause} {question:?}");
            }
        }
    });
}

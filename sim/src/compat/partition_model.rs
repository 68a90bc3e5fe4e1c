//! A model of a whole partition: its keys in a map, and the effect of each command. It follows the
//! command reference, not the code of the core. It remembers all earlier steps.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::check::collection_model::{self, Held};
use crate::check::history::Reply;

/// A version of the partition: each entry and each write creates one.
pub type Step = usize;

/// The value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredValue {
    /// The string or the collection.
    pub held: Rc<Held>,
    /// When it expires, in milliseconds since the Unix epoch.
    pub ends: Option<u64>,
}

/// A keyspace and the name of a key.
pub type Place = (u8, Vec<u8>);

/// The keys of all keyspaces.
#[derive(Debug, Default)]
pub struct PartitionModel {
    /// By key, its value from each step on.
    keys: BTreeMap<Place, Vec<(Step, Option<StoredValue>)>>,
    /// Log time at each step.
    times: Vec<u64>,
    /// The version of the next write: the index of its entry, and its place there.
    pub version: u64,
    /// By key, the version of the last write that has changed it.
    versions: BTreeMap<Place, u64>,
}

impl PartitionModel {
    /// Adds a step that only moves the time, in milliseconds since the Unix epoch.
    pub fn pass(&mut self, time: u64) {
        self.times.push(time);
    }

    /// The last step. There must be one.
    pub fn now(&self) -> Step {
        self.times.len() - 1
    }

    /// The value of a key at a step.
    pub fn get(&self, step: Step, place: &Place) -> Option<&StoredValue> {
        let versions = self.keys.get(place)?;
        let last = versions.partition_point(|(since, _)| *since <= step).checked_sub(1)?;
        let held = versions[last].1.as_ref()?;
        held.ends.is_none_or(|ends| ends > self.times[step]).then_some(held)
    }

    /// The keys that exist at a step.
    pub fn keys(&self, step: Step) -> impl Iterator<Item = &Place> {
        self.keys.keys().filter(move |place| self.get(step, place).is_some())
    }

    /// The names of the keys in a keyspace at a step.
    pub fn names(&self, step: Step, keyspace: u8) -> BTreeSet<&[u8]> {
        let own = self.keys(step).filter(|(other, _)| *other == keyspace);
        own.map(|(_, name)| name.as_slice()).collect()
    }

    /// The answer to a read at a step, as elements. Commands that list keys are not supported.
    pub fn read(&self, step: Step, keyspace: u8, words: &[Vec<u8>]) -> Vec<Reply> {
        let held = |word: &Vec<u8>| self.get(step, &(keyspace, word.clone()));
        let value = |word: &Vec<u8>| held(word).map_or(Reply::Nil, StoredValue::value);
        let bytes = || held(&words[1]).map_or(&[][..], StoredValue::bytes);
        vec![match words[0].as_slice() {
            b"GET" => value(&words[1]),
            b"MGET" => return words[1..].iter().map(value).collect(),
            b"STRLEN" => count(bytes().len()),
            b"GETRANGE" => {
                // The workload only sends `GETRANGE key start -1`.
                let start = (number(&words[2]) as usize).min(bytes().len());
                Reply::Value(bytes()[start..].to_vec())
            }
            b"EXISTS" => count(words[1..].iter().filter(|word| held(word).is_some()).count()),
            b"PEXPIRETIME" => match held(&words[1]) {
                None => Reply::Integer(-2),
                Some(held) => Reply::Integer(held.ends.map_or(-1, |ends| ends as i64)),
            },
            b"DBSIZE" => count(self.names(step, keyspace).len()),
            _ => return collection_model::read(held(&words[1]).map(|held| &*held.held), words),
        }]
    }

    /// Carries out a write as one step. Returns its answer.
    pub fn write(&mut self, keyspace: u8, words: &[Vec<u8>]) -> Reply {
        self.pass(*self.times.last().expect("an entry has a time"));
        let at = |word: usize| (keyspace, words.get(word).cloned().unwrap_or_default());
        let key = at(1);
        let old = self.last(&key);
        match words[0].as_slice() {
            b"SET" => self.set(key, &words[2], &words[3..]),
            b"GETSET" => self.set(key, &words[2], &[b"GET".to_vec()]),
            b"SETNX" => {
                let set = self.set(key, &words[2], &[b"NX".to_vec()]);
                Reply::Integer((set == Reply::Ok).into())
            }
            b"GETDEL" => {
                self.put(key, None);
                old.map_or(Reply::Nil, |held| held.value())
            }
            b"INCRBY" => {
                let text = old.as_ref().map_or(&b"0"[..], StoredValue::bytes);
                let text = std::str::from_utf8(text).expect("the workload writes text");
                let Ok(sum) = text.parse::<i64>() else { return Reply::Error };
                let sum = sum + number(&words[2]) as i64;
                self.change(key, sum.to_string().as_bytes());
                Reply::Integer(sum)
            }
            b"APPEND" => {
                let start = old.as_ref().map_or(&[][..], StoredValue::bytes);
                self.change(key, &[start, &words[2]].concat())
            }
            b"SETRANGE" => {
                let mut value = old.map_or(Vec::new(), |held| held.bytes().to_vec());
                let start = number(&words[2]) as usize;
                let end = start + words[3].len();
                value.resize(value.len().max(end), 0);
                value[start..end].copy_from_slice(&words[3]);
                self.change(key, &value)
            }
            b"DEL" => {
                let gone = (1..words.len()).filter(|word| self.put(at(*word), None)).count();
                count(gone)
            }
            name @ (b"MSET" | b"MSETNX") => {
                let names = || (1..words.len()).step_by(2);
                let only_new = name == b"MSETNX";
                if only_new && names().any(|name| self.last(&at(name)).is_some()) {
                    return Reply::Integer(0);
                }
                for name in names() {
                    self.put(at(name), Some(StoredValue::forever(&words[name + 1])));
                }
                if only_new { Reply::Integer(1) } else { Reply::Ok }
            }
            name if collection_model::is_write(name) => {
                let (held, reply) =
                    collection_model::write(old.as_ref().map(|old| &*old.held), words);
                let ends = old.and_then(|old| old.ends);
                self.put_if_other(key, held.map(|held| StoredValue { held: held.into(), ends }));
                reply
            }
            b"SETBIT" | b"DELEX" | b"MSETEX" => self.write_strings(keyspace, words, old),
            b"FLUSHDB" => self.clear(Some(keyspace)),
            b"FLUSHALL" => self.clear(None),
            _ => self.write_keys(keyspace, words, old),
        }
    }

    /// Removes the keys that no write has changed since these versions, as one step.
    pub fn evict(&mut self, keys: Vec<(Place, u64)>) {
        self.pass(*self.times.last().expect("an entry has a time"));
        for (place, version) in keys {
            if self.versions.get(&place) == Some(&version) {
                self.put(place, None);
            }
        }
    }

    /// SETBIT, `DELEX key IFNE value`, and MSETEX of two keys.
    fn write_strings(
        &mut self,
        keyspace: u8,
        words: &[Vec<u8>],
        old: Option<StoredValue>,
    ) -> Reply {
        let key = |at: usize| (keyspace, words[at].clone());
        match words[0].as_slice() {
            b"SETBIT" => {
                let mut value = old.as_ref().map_or(Vec::new(), |held| held.bytes().to_vec());
                let byte = number(&words[2]) as usize / 8;
                let bit = 128 >> (number(&words[2]) % 8);
                value.resize(value.len().max(byte + 1), 0);
                let was_set = value[byte] & bit != 0;
                value[byte] = if words[3] == b"1" { value[byte] | bit } else { value[byte] & !bit };
                let ends = old.and_then(|old| old.ends);
                self.put_if_other(
                    key(1),
                    Some(StoredValue { ends, ..StoredValue::forever(&value) }),
                );
                Reply::Integer(was_set.into())
            }
            b"DELEX" => {
                let differs = old.is_some_and(|old| old.bytes() != words[3]);
                Reply::Integer((differs && self.put(key(1), None)).into())
            }
            _ => {
                let sets =
                    words[6] != b"XX" || [2, 4].iter().all(|at| self.last(&key(*at)).is_some());
                for at in [2, 4].into_iter().filter(|_| sets) {
                    self.set(key(at), &words[at + 1], &words[6..]);
                }
                Reply::Integer(sets.into())
            }
        }
    }

    /// Commands that do not change values.
    fn write_keys(&mut self, keyspace: u8, words: &[Vec<u8>], old: Option<StoredValue>) -> Reply {
        let key = (keyspace, words[1].clone());
        let word = |at: usize| words.get(at).map_or(&b""[..], |word| word);
        let there = Reply::Integer(old.is_some().into());
        match word(0) {
            name @ (b"RENAME" | b"RENAMENX") => {
                let to = (keyspace, words[2].clone());
                let only_new = name == b"RENAMENX";
                if old.is_none() {
                    return Reply::Error;
                }
                if only_new && self.last(&to).is_some() {
                    return Reply::Integer(0);
                }
                if to != key {
                    self.put(key, None);
                    self.put(to, old);
                }
                if only_new { Reply::Integer(1) } else { Reply::Ok }
            }
            b"COPY" => {
                // The workload sends `COPY from to DB keyspace`, with or without REPLACE.
                let to = (number(word(4)) as u8, words[2].clone());
                let copies = old.is_some() && (word(5) == b"REPLACE" || self.last(&to).is_none());
                if copies {
                    self.put(to, old);
                }
                Reply::Integer(copies.into())
            }
            b"PERSIST" => {
                let ended = old.as_ref().is_some_and(|held| held.ends.is_some());
                self.put_if_other(key, old.map(|held| StoredValue { ends: None, ..held }));
                Reply::Integer(ended.into())
            }
            b"PEXPIRE" | b"PEXPIREAT" => {
                let ends = self.end(&word(0)[1..], word(2));
                self.put(key, old.map(|held| StoredValue { ends, ..held }));
                there
            }
            b"GETEX" => {
                let answer = old.as_ref().map_or(Reply::Nil, StoredValue::value);
                let ends = self.end(word(2), word(3));
                let new = old.map(|held| StoredValue { ends, ..held });
                match word(2) {
                    b"" => {}
                    b"PERSIST" => self.put_if_other(key, new),
                    _ => _ = self.put(key, new),
                }
                answer
            }
            name => panic!("the model does not know {}", String::from_utf8_lossy(name)),
        }
    }

    /// SET with its options.
    fn set(&mut self, key: Place, value: &[u8], options: &[Vec<u8>]) -> Reply {
        let old = self.last(&key);
        let has = |option: &[u8]| options.iter().any(|word| word == option);
        let is_old = |given: &[u8]| old.as_ref().is_some_and(|old| old.bytes() == given);
        let refused = match options {
            [test, given, ..] if test == b"IFEQ" => !is_old(given),
            [test, given, ..] if test == b"IFNE" => is_old(given),
            _ => has(b"NX") && old.is_some() || has(b"XX") && old.is_none(),
        };
        let answer = match &old {
            Some(old) if has(b"GET") => old.value(),
            None if has(b"GET") => Reply::Nil,
            _ if refused => Reply::Nil,
            _ => Reply::Ok,
        };
        if !refused {
            let mut ends = old.filter(|_| has(b"KEEPTTL")).and_then(|old| old.ends);
            for pair in options.windows(2) {
                ends = self.end(&pair[0], &pair[1]).or(ends);
            }
            self.put(key, Some(StoredValue { ends, ..StoredValue::forever(value) }));
        }
        answer
    }

    /// The expiry time that an option and its number give, if they do.
    fn end(&self, option: &[u8], word: &[u8]) -> Option<u64> {
        match option {
            b"PX" | b"EXPIRE" => Some(self.times[self.now()] + number(word)),
            b"PXAT" | b"EXPIREAT" => Some(number(word)),
            _ => None,
        }
    }

    /// The current value of a key.
    fn last(&self, place: &Place) -> Option<StoredValue> {
        self.get(self.now(), place).cloned()
    }

    /// Sets or removes the value of a key. Returns whether the key existed.
    fn put(&mut self, place: Place, held: Option<StoredValue>) -> bool {
        let there = self.last(&place).is_some();
        let now = self.now();
        self.versions.insert(place.clone(), self.version);
        self.keys.entry(place).or_default().push((now, held));
        there
    }

    /// For commands that leave a key and its version alone if they have nothing to change.
    fn put_if_other(&mut self, place: Place, held: Option<StoredValue>) {
        if self.last(&place) != held {
            self.put(place, held);
        }
    }

    /// Changes the value of a key and keeps its expiry time. Returns the new length.
    fn change(&mut self, key: Place, value: &[u8]) -> Reply {
        let ends = self.last(&key).and_then(|old| old.ends);
        self.put(key, Some(StoredValue { ends, ..StoredValue::forever(value) }));
        count(value.len())
    }

    fn clear(&mut self, keyspace: Option<u8>) -> Reply {
        let now = self.now();
        for ((other, _), versions) in &mut self.keys {
            if keyspace.is_none_or(|keyspace| keyspace == *other) {
                versions.push((now, None));
            }
        }
        Reply::Ok
    }
}

impl StoredValue {
    fn forever(value: &[u8]) -> Self {
        Self { held: Held::Text(value.into()).into(), ends: None }
    }

    fn bytes(&self) -> &[u8] {
        match &*self.held {
            Held::Text(bytes) => bytes,
            _ => panic!("the workload does not mix types"),
        }
    }

    fn value(&self) -> Reply {
        Reply::Value(self.bytes().to_vec())
    }
}

fn count(number: usize) -> Reply {
    Reply::Integer(number as i64)
}

fn number(word: &[u8]) -> u64 {
    let text = std::str::from_utf8(word).ok();
    text.and_then(|text| text.parse().ok()).expect("the workload writes numbers")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs lines of `time keyspace command = answer`.
    fn play(lines: &[(u64, u8, &str, Reply)]) {
        let mut model = PartitionModel::default();
        for (time, keyspace, line, answer) in lines {
            model.pass(*time);
            let words: Vec<_> = line.split(' ').map(|word| word.as_bytes().to_vec()).collect();
            let reads = ["GET", "EXISTS", "DBSIZE", "PEXPIRETIME"];
            let said = if reads.contains(&line.split(' ').next().unwrap_or_default()) {
                model.read(model.now(), *keyspace, &words).remove(0)
            } else {
                model.write(*keyspace, &words)
            };
            assert_eq!(said, *answer, "{line}");
        }
    }

    #[test]
    fn keys_end_with_the_time_of_the_log() {
        play(&[
            (10, 0, "SET a 1 PX 5", Reply::Ok),
            (11, 0, "COPY a b DB 1", Reply::Integer(1)),
            (11, 1, "PEXPIRETIME b", Reply::Integer(15)),
            (12, 0, "SET a 2 KEEPTTL", Reply::Ok),
            (14, 0, "INCRBY a 3", Reply::Integer(5)),
            (15, 0, "GET a", Reply::Nil),
            (15, 1, "RENAME b c", Reply::Error),
        ]);
    }

    #[test]
    fn several_keys_are_one_step() {
        play(&[
            (1, 0, "MSETNX a 1 b 2", Reply::Integer(1)),
            (1, 0, "MSETNX b 3 c 4", Reply::Integer(0)),
            (1, 0, "EXISTS a b c", Reply::Integer(2)),
            (1, 1, "SETRANGE a 2 x", Reply::Integer(3)),
            (1, 0, "FLUSHDB", Reply::Ok),
            (1, 1, "DBSIZE", Reply::Integer(1)),
            (1, 0, "FLUSHALL", Reply::Ok),
            (1, 1, "DBSIZE", Reply::Integer(0)),
        ]);
    }

    #[test]
    fn an_eviction_spares_a_key_that_was_written_since() {
        let mut model = PartitionModel::default();
        model.pass(1);
        for (version, line) in (1..).zip(["SET a 1", "SET b 1", "SET a 1", "PERSIST b"]) {
            model.version = version;
            model.write(0, &line.split(' ').map(Vec::from).collect::<Vec<_>>());
        }
        model.evict(vec![((0, b"a".to_vec()), 1), ((0, b"b".to_vec()), 2)]);
        assert_eq!(model.names(model.now(), 0), [&b"a"[..]].into());
    }

    #[test]
    fn earlier_steps_are_remembered() {
        let mut model = PartitionModel::default();
        model.pass(1);
        model.write(0, &[b"SET".to_vec(), b"a".to_vec(), b"1".to_vec()]);
        let before = model.now();
        model.write(0, &[b"DEL".to_vec(), b"a".to_vec()]);
        assert_eq!(model.names(before, 0).len(), 1);
        assert_eq!(model.names(model.now(), 0).len(), 0);
    }
}

//! A model of values: strings and collections, and the effect of commands on a collection. It
//! follows the command reference, not the code of the core.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::store::{Content, Field, Items, Score, score_of};

use crate::check::history::Reply;

/// What a key holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Held {
    /// A string.
    Text(Vec<u8>),
    /// A list.
    List(Vec<Vec<u8>>),
    /// A set.
    Set(BTreeSet<Vec<u8>>),
    /// A hash: the value of each field.
    Hash(BTreeMap<Vec<u8>, Vec<u8>>),
    /// A sorted set: the score of each member.
    Sorted(BTreeMap<Vec<u8>, i64>),
}

impl Held {
    /// Whether a store holds the same.
    pub fn is(&self, content: Content<'_>) -> bool {
        let copies = |items: Items<'_>| items.iter().map(<[u8]>::to_vec).collect::<Vec<_>>();
        match (self, content) {
            (Self::Text(text), Content::Text(other)) => other == text[..].into(),
            (Self::List(list), Content::Items(items)) => copies(items) == *list,
            (Self::Set(set), Content::Items(items)) => {
                let mut members = copies(items);
                members.sort();
                members.iter().eq(set)
            }
            (Self::Hash(hash), Content::Items(items)) => {
                let is_held = |item| {
                    let Field { name, value, .. } = Field::of(item);
                    hash.get(name).is_some_and(|held| held == value)
                };
                items.len() == hash.len() && items.iter().all(is_held)
            }
            (Self::Sorted(_), Content::Items(items)) => {
                let ranked = self.ranked().into_iter();
                items
                    .iter()
                    .map(score_of)
                    .eq(ranked.map(|(score, name)| (Score::new(score as f64), name)))
            }
            _ => false,
        }
    }

    /// Whether there is nothing in it. Then the key does not exist.
    fn is_empty(&self) -> bool {
        match self {
            Self::Text(_) => false,
            Self::List(list) => list.is_empty(),
            Self::Set(set) => set.is_empty(),
            Self::Hash(hash) => hash.is_empty(),
            Self::Sorted(members) => members.is_empty(),
        }
    }

    /// The members of a sorted set by score, then by name.
    fn ranked(&self) -> Vec<(i64, &[u8])> {
        let Self::Sorted(members) = self else { return Vec::new() };
        let mut ranked: Vec<_> = members.iter().map(|(name, score)| (*score, &name[..])).collect();
        ranked.sort_unstable();
        ranked
    }
}

/// Whether the model knows a command on one collection.
pub fn is_write(name: &[u8]) -> bool {
    let known: [&[u8]; 14] = [
        b"LPUSH", b"RPUSH", b"LPOP", b"RPOP", b"LREM", b"LTRIM", b"SADD", b"SREM", b"HSET",
        b"HDEL", b"HINCRBY", b"ZADD", b"ZINCRBY", b"ZREM",
    ];
    known.contains(&name)
}

/// Carries out a write on one collection. Returns the new value, if the key still exists, and the
/// answer.
pub fn write(held: Option<&Held>, words: &[Vec<u8>]) -> (Option<Held>, Reply) {
    let mut held = held.cloned().unwrap_or_else(|| new(&words[0]));
    let argument = &words[2..];
    let reply = match &mut held {
        Held::Text(_) => panic!("the workload does not mix types"),
        Held::List(list) => write_list(list, &words[0], argument),
        Held::Set(set) => {
            let change = |member: &&Vec<u8>| match &words[0][..] {
                b"SADD" => set.insert((*member).clone()),
                _ => set.remove(*member),
            };
            count(argument.iter().filter(change).count())
        }
        Held::Hash(hash) => match &words[0][..] {
            b"HSET" => {
                count(hash.insert(argument[0].clone(), argument[1].clone()).is_none().into())
            }
            b"HDEL" => count(hash.remove(&argument[0]).is_some().into()),
            _ => {
                let sum =
                    hash.get(&argument[0]).map_or(0, |old| number(old)) + number(&argument[1]);
                hash.insert(argument[0].clone(), sum.to_string().into_bytes());
                Reply::Integer(sum)
            }
        },
        Held::Sorted(members) => match &words[0][..] {
            b"ZADD" => {
                count(members.insert(argument[1].clone(), number(&argument[0])).is_none().into())
            }
            b"ZREM" => count(members.remove(&argument[0]).is_some().into()),
            _ => {
                let score = members.entry(argument[1].clone()).or_default();
                *score += number(&argument[0]);
                Reply::Value(score.to_string().into_bytes())
            }
        },
    };
    (Some(held).filter(|held| !held.is_empty()), reply)
}

/// The answer to a read of one collection, as elements.
pub fn read(held: Option<&Held>, words: &[Vec<u8>]) -> Vec<Reply> {
    let value = |bytes: &Vec<u8>| Reply::Value(bytes.clone());
    let argument = words.get(2).map_or(&b""[..], |word| word);
    match (&words[0][..], held) {
        (b"LLEN" | b"SCARD" | b"HLEN" | b"ZCARD", None) => vec![count(0)],
        (b"HGET" | b"ZSCORE", None) => vec![Reply::Nil],
        (_, None) => Vec::new(),
        (b"LLEN", Some(Held::List(list))) => vec![count(list.len())],
        (_, Some(Held::List(list))) => list.iter().map(value).collect(),
        (b"SCARD", Some(Held::Set(set))) => vec![count(set.len())],
        (_, Some(Held::Set(set))) => set.iter().map(value).collect(),
        (b"HLEN", Some(Held::Hash(hash))) => vec![count(hash.len())],
        (b"HGET", Some(Held::Hash(hash))) => vec![hash.get(argument).map_or(Reply::Nil, value)],
        (_, Some(Held::Hash(hash))) => {
            hash.iter().flat_map(|(name, held)| [value(name), value(held)]).collect()
        }
        (b"ZCARD", Some(Held::Sorted(members))) => vec![count(members.len())],
        (b"ZSCORE", Some(Held::Sorted(members))) => {
            let text = |score: &i64| Reply::Value(score.to_string().into_bytes());
            vec![members.get(argument).map_or(Reply::Nil, text)]
        }
        (_, Some(held @ Held::Sorted(_))) => {
            held.ranked().into_iter().map(|(_, name)| Reply::Value(name.to_vec())).collect()
        }
        (_, Some(Held::Text(_))) => panic!("the workload does not mix types"),
    }
}

/// Whether the elements of an answer have no order of their own.
pub fn is_unordered(name: &[u8]) -> bool {
    matches!(name, b"SMEMBERS" | b"HGETALL")
}

/// The collection that a command creates.
fn new(name: &[u8]) -> Held {
    match name[0] {
        b'S' => Held::Set(BTreeSet::new()),
        b'H' => Held::Hash(BTreeMap::new()),
        b'Z' => Held::Sorted(BTreeMap::new()),
        _ => Held::List(Vec::new()),
    }
}

fn write_list(list: &mut Vec<Vec<u8>>, name: &[u8], argument: &[Vec<u8>]) -> Reply {
    match name {
        b"LPUSH" => argument.iter().for_each(|element| list.insert(0, element.clone())),
        b"RPUSH" => list.extend_from_slice(argument),
        b"LPOP" if !list.is_empty() => return Reply::Value(list.remove(0)),
        b"LPOP" | b"RPOP" => return list.pop().map_or(Reply::Nil, Reply::Value),
        b"LREM" => {
            // The workload sends `LREM key 1 element`.
            let found = list.iter().position(|element| *element == argument[1]);
            found.map(|at| list.remove(at));
            return count(found.is_some().into());
        }
        _ => {
            // The workload sends `LTRIM key start -1`.
            list.drain(..list.len().min(number(&argument[0]) as usize));
            return Reply::Ok;
        }
    }
    count(list.len())
}

fn count(number: usize) -> Reply {
    Reply::Integer(number as i64)
}

fn number(word: &[u8]) -> i64 {
    let text = std::str::from_utf8(word).ok();
    text.and_then(|text| text.parse().ok()).expect("the workload writes numbers")
}

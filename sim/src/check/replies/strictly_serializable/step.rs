//! The commands that transactions consist of, and their effect on a family of keys.

use std::ops::Range;

/// The keys of a family, by their type.
pub(crate) const STRINGS: Range<usize> = 0..3;
pub(crate) const LISTS: Range<usize> = 3..6;
pub(crate) const SETS: Range<usize> = 6..9;
pub(crate) const KEYS: usize = SETS.end;

/// The numbers in a key or in a reply. A missing key has none, and so have nil and OK.
pub(crate) type Numbers = Vec<i64>;
/// Stands for an error in a reply.
pub(super) const ERROR: i64 = -1;

/// A command. Keys are places in their family, and all values are numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// GET, LRANGE or SMEMBERS.
    Read(usize),
    /// SET, RPUSH or SADD.
    Write(usize, i64),
    Lpop(usize),
    /// An LSET that fails when it runs.
    Fail(usize),
    Del(usize, usize),
    Mget(usize, usize),
    Mset(usize, usize, i64),
    Msetnx(usize, usize, i64),
    Rename(usize, usize),
    Lmove(usize, usize),
    Smove(usize, usize, i64),
    /// Stores the union of both sets in the first.
    Sunionstore(usize, usize),
    Blpop(usize, usize),
    Blmove(usize, usize),
    /// Lists the keys of the family.
    Keys,
}

impl Step {
    /// Its keys. A single one is there twice, and the first one stands for all.
    pub(crate) fn keys(self) -> [usize; 2] {
        match self {
            Self::Read(key) | Self::Write(key, _) | Self::Lpop(key) | Self::Fail(key) => [key; 2],
            Self::Keys => [0; 2],
            Self::Del(one, other)
            | Self::Mget(one, other)
            | Self::Mset(one, other, _)
            | Self::Msetnx(one, other, _)
            | Self::Rename(one, other)
            | Self::Lmove(one, other)
            | Self::Smove(one, other, _)
            | Self::Sunionstore(one, other)
            | Self::Blpop(one, other)
            | Self::Blmove(one, other) => [one, other],
        }
    }

    pub(super) fn is_read(self) -> bool {
        matches!(self, Self::Read(_) | Self::Mget(..) | Self::Keys)
    }

    pub(super) fn blocks(self) -> bool {
        matches!(self, Self::Blpop(..) | Self::Blmove(..))
    }

    /// Its words, with spaces between them.
    pub(crate) fn text(self, family: usize) -> String {
        let [one, other] = self.keys().map(|key| name(family, key));
        match self {
            Self::Read(key) if STRINGS.contains(&key) => format!("GET {one}"),
            Self::Read(key) if LISTS.contains(&key) => format!("LRANGE {one} 0 -1"),
            Self::Read(_) => format!("SMEMBERS {one}"),
            Self::Write(key, value) if STRINGS.contains(&key) => format!("SET {one} {value}"),
            Self::Write(key, value) if LISTS.contains(&key) => format!("RPUSH {one} {value}"),
            Self::Write(_, value) => format!("SADD {one} {value}"),
            Self::Lpop(_) => format!("LPOP {one}"),
            Self::Fail(_) => format!("LSET {one} 99999 0"),
            Self::Del(..) => format!("DEL {one} {other}"),
            Self::Mget(..) => format!("MGET {one} {other}"),
            Self::Mset(.., value) => format!("MSET {one} {value} {other} {value}"),
            Self::Msetnx(.., value) => format!("MSETNX {one} {value} {other} {value}"),
            Self::Rename(..) => format!("RENAME {one} {other}"),
            Self::Lmove(..) => format!("LMOVE {one} {other} LEFT RIGHT"),
            Self::Smove(.., value) => format!("SMOVE {one} {other} {value}"),
            Self::Sunionstore(..) => format!("SUNIONSTORE {one} {one} {other}"),
            Self::Blpop(..) => format!("BLPOP {one} {other} 0.3"),
            Self::Blmove(..) => format!("BLMOVE {one} {other} LEFT RIGHT 0.3"),
            Self::Keys => format!("KEYS {}*", prefix(family)),
        }
    }

    /// Runs it as Redis does, and returns the reply. Within an array, nil is 0.
    pub(super) fn run(self, keys: &mut [Numbers; KEYS]) -> Numbers {
        let length = |numbers: &Numbers| vec![numbers.len() as i64];
        match self {
            Self::Read(key) => keys[key].clone(),
            Self::Keys => (0..).zip(keys).filter(|it| !it.1.is_empty()).map(|it| it.0).collect(),
            Self::Write(key, value) if STRINGS.contains(&key) => {
                Self::Mset(key, key, value).run(keys)
            }
            Self::Write(key, value) if LISTS.contains(&key) => {
                keys[key].push(value);
                length(&keys[key])
            }
            Self::Write(key, value) => vec![add(&mut keys[key], value).into()],
            Self::Lpop(key) if keys[key].is_empty() => Vec::new(),
            Self::Lpop(key) => vec![keys[key].remove(0)],
            Self::Fail(_) => vec![ERROR],
            Self::Del(..) => {
                let old = self.keys().map(|key| std::mem::take(&mut keys[key]));
                vec![old.iter().map(|it| i64::from(!it.is_empty())).sum()]
            }
            Self::Mget(..) => self.keys().map(|key| *keys[key].first().unwrap_or(&0)).to_vec(),
            Self::Mset(one, other, value) => {
                keys[one] = vec![value];
                keys[other] = vec![value];
                Vec::new()
            }
            Self::Msetnx(one, other, value) if keys[one].is_empty() && keys[other].is_empty() => {
                Self::Mset(one, other, value).run(keys);
                vec![1]
            }
            Self::Rename(from, _) if keys[from].is_empty() => vec![ERROR],
            Self::Rename(from, to) => {
                keys[to] = std::mem::take(&mut keys[from]);
                Vec::new()
            }
            Self::Lmove(from, to) | Self::Blmove(from, to) => {
                let element = Self::Lpop(from).run(keys);
                keys[to].extend(&element);
                element
            }
            Self::Smove(from, to, value) if keys[from].contains(&value) => {
                keys[from].retain(|member| *member != value);
                add(&mut keys[to], value);
                vec![1]
            }
            Self::Msetnx(..) | Self::Smove(..) => vec![0],
            Self::Sunionstore(to, from) => {
                for member in keys[from].clone() {
                    add(&mut keys[to], member);
                }
                length(&keys[to])
            }
            Self::Blpop(..) => {
                let filled = self.keys().into_iter().find(|key| !keys[*key].is_empty());
                filled.map_or(Vec::new(), |key| vec![key as i64, keys[key].remove(0)])
            }
        }
    }
}

/// The start of the names of a family's keys.
pub(super) fn prefix(family: usize) -> String {
    format!("cross{family}:")
}

/// The name of a key. It has no hash tag.
pub(crate) fn name(family: usize, key: usize) -> String {
    format!("{}{key}", prefix(family))
}

/// The family of a key and its place there, if it is one of these keys.
pub(crate) fn place_of(name: &[u8]) -> Option<(usize, usize)> {
    let (family, key) = str::from_utf8(name.strip_prefix(b"cross")?).ok()?.split_once(':')?;
    family.parse().ok().zip(key.parse().ok())
}

/// Adds a member to a set, which is sorted. Returns whether it is new.
fn add(set: &mut Numbers, member: i64) -> bool {
    set.binary_search(&member).map_err(|at| set.insert(at, member)).is_err()
}

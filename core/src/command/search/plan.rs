//! What the engine of a client wants from a partition in one round.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use driftless_search::{Ranking, Statistics};

use crate::bytes::{Malformed, Reader, put_bytes, put_short, put_u8, put_u32, put_u64};
use crate::command::search::rows::Form;

const LIST: u8 = 0;
const DESCRIBE: u8 = 1;
const PAGE: u8 = 2;
const RANK: u8 = 3;
const FETCH: u8 = 4;
const KEYS: u8 = 5;
const IDENTIFY: u8 = 6;
const AGGREGATE: u8 = 7;
const MERGE: u8 = 8;

/// The first argument of a step.
#[derive(Debug)]
pub(super) enum Plan<'a> {
    /// The names of all indexes.
    List,
    /// Only the identity of one.
    Identify,
    /// Its definition and its size.
    Describe,
    /// The whole reply to a search, because there is no other partition.
    Page,
    /// Its best hits. If those need statistics that the plan lacks, it sends its own instead.
    Rank { statistics: Option<Statistics>, shown: Shown },
    /// The contents of hits, unless any of them has changed.
    Fetch(Vec<Wanted<'a>>),
    /// The first indexed keys from a name on.
    Keys { from: &'a [u8], count: u32 },
    /// Its part of an aggregation, or the whole reply if it `is_alone`. Statistics are as for hits.
    Aggregate { form: Form, is_alone: bool, statistics: Option<Statistics> },
    /// The reply from the parts of all partitions, which takes too long for a turn.
    Merge { form: Form, parts: Vec<&'a [u8]> },
}

/// The hits whose contents come with their ranking.
#[derive(Clone, Debug)]
pub(super) enum Shown {
    None,
    Keys(BTreeSet<Vec<u8>>),
    All,
}

/// A hit as it was ranked.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wanted<'a> {
    pub(super) key: &'a [u8],
    pub(super) version: u64,
}

impl<'a> Plan<'a> {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let out = &mut bytes;
        match self {
            Self::List => put_u8(out, LIST),
            Self::Identify => put_u8(out, IDENTIFY),
            Self::Describe => put_u8(out, DESCRIBE),
            Self::Page => put_u8(out, PAGE),
            Self::Rank { statistics, shown } => {
                put_u8(out, RANK);
                shown.put(out);
                if let Some(statistics) = statistics {
                    put_statistics(statistics, out);
                }
            }
            Self::Fetch(hits) => {
                put_u8(out, FETCH);
                for hit in hits {
                    put_short(out, hit.key);
                    put_u64(out, hit.version);
                }
            }
            Self::Keys { from, count } => {
                put_u8(out, KEYS);
                put_u32(out, *count);
                out.extend_from_slice(from);
            }
            Self::Aggregate { form, is_alone, statistics } => {
                out.extend([AGGREGATE, (*form == Form::Tags).into(), (*is_alone).into()]);
                if let Some(statistics) = statistics {
                    put_statistics(statistics, out);
                }
            }
            Self::Merge { form, parts } => {
                out.extend([MERGE, (*form == Form::Tags).into()]);
                for part in parts {
                    put_bytes(out, part);
                }
            }
        }
        bytes
    }

    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        Ok(match reader.u8()? {
            LIST => Self::List,
            IDENTIFY => Self::Identify,
            DESCRIBE => Self::Describe,
            PAGE => Self::Page,
            RANK => {
                let shown = Shown::take(&mut reader)?;
                let statistics =
                    (!reader.is_empty()).then(|| take_statistics(reader)).transpose()?;
                Self::Rank { statistics, shown }
            }
            FETCH => {
                let mut hits = Vec::new();
                while !reader.is_empty() {
                    hits.push(Wanted { key: reader.short()?, version: reader.u64()? });
                }
                Self::Fetch(hits)
            }
            KEYS => Self::Keys { count: reader.u32()?, from: reader.rest() },
            AGGREGATE => Self::Aggregate {
                form: take_form(&mut reader)?,
                is_alone: reader.u8()? != 0,
                statistics: (!reader.is_empty()).then(|| take_statistics(reader)).transpose()?,
            },
            MERGE => {
                let form = take_form(&mut reader)?;
                let mut parts = Vec::new();
                while !reader.is_empty() {
                    parts.push(reader.bytes()?);
                }
                Self::Merge { form, parts }
            }
            _ => return Err(Malformed),
        })
    }
}

impl Shown {
    /// The keys of those hits, in the order of a ranking.
    pub(super) fn among<'k>(&self, ranking: &Ranking<'k>) -> impl Iterator<Item = &'k [u8]> {
        ranking.hits.iter().map(|hit| hit.key).filter(|key| match self {
            Self::None => false,
            Self::Keys(keys) => keys.contains(*key),
            Self::All => true,
        })
    }

    /// The same without the keys that a partition does not have.
    pub(super) fn part(&self, has: impl Fn(&[u8]) -> bool) -> Self {
        match self {
            Self::Keys(keys) => Self::Keys(keys.iter().filter(|key| has(key)).cloned().collect()),
            Self::None | Self::All => self.clone(),
        }
    }

    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Self::None => put_u32(out, 0),
            Self::Keys(keys) => {
                put_u32(out, keys.len() as u32);
                for key in keys {
                    put_short(out, key);
                }
            }
            Self::All => put_u32(out, u32::MAX),
        }
    }

    fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(match reader.u32()? {
            0 => Self::None,
            u32::MAX => Self::All,
            count => {
                let keys = (0..count).map(|_| reader.short().map(<[u8]>::to_vec));
                Self::Keys(keys.collect::<Result<_, _>>()?)
            }
        })
    }
}

fn take_form(reader: &mut Reader<'_>) -> Result<Form, Malformed> {
    Ok(if reader.u8()? == 0 { Form::Rows } else { Form::Tags })
}

pub(super) fn put_statistics(statistics: &Statistics, out: &mut Vec<u8>) {
    put_u64(out, statistics.documents);
    put_u64(out, statistics.words);
    for count in &statistics.matches {
        put_u64(out, *count);
    }
}

/// They last to the end.
pub(super) fn take_statistics(mut reader: Reader<'_>) -> Result<Statistics, Malformed> {
    let mut statistics =
        Statistics { documents: reader.u64()?, words: reader.u64()?, ..Statistics::default() };
    while !reader.is_empty() {
        statistics.matches.push(reader.u64()?);
    }
    Ok(statistics)
}

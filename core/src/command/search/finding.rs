//! What a partition has found in one round.
//!
//! A partition without the index replies with null. Otherwise its reply is an array of the index's
//! [`Identity`], a [`Finding`], and the parts of the client's reply that the finding announces.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use driftless_search::{Hit, Ranking, Statistics};

use crate::bytes::{Malformed, Reader, put_bytes, put_short, put_u8, put_u64};
use crate::command::search::info::Description;
use crate::command::search::plan::{put_statistics, take_statistics};
use crate::command::search::subject::Outline;
use crate::resp::{Items, Reply, Value, decode};
use crate::store::SearchIndex;

const BUILDING: u8 = 0;
const DESCRIPTION: u8 = 1;
const PAGE: u8 = 2;
const STATISTICS: u8 = 3;
const HITS: u8 = 4;
const CONTENTS: u8 = 5;
const CHANGED: u8 = 6;
const KEYS: u8 = 7;
const EXISTS: u8 = 8;
const PARTIAL: u8 = 9;

#[derive(Debug)]
pub(super) enum Finding<'a> {
    Exists(Option<Outline<'a>>),
    Building(Building),
    /// Its details follow.
    Description(Description),
    /// The reply to the client follows.
    Page,
    Statistics(Statistics),
    /// The contents of each hit follow, if the plan has asked for them.
    Hits(Ranking<'a>),
    /// The contents of each hit of the plan follow.
    Contents,
    /// A hit of the plan has another version by now.
    Changed,
    Keys(Vec<&'a [u8]>),
    /// An encoded [`driftless_search::Partial`].
    Partial(&'a [u8]),
}

/// An index that answers no query yet. The one that is furthest behind is the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Building {
    pub(super) percent: u8,
    /// Whether it is being built again. Release 0.7 neither sends nor reads this.
    pub(super) is_load: bool,
}

impl Building {
    /// Replies with the error of a command that has waited in vain.
    pub(crate) fn put(self, reply: &mut Reply<'_>) {
        let why = if self.is_load {
            "LOADING The search index is being built again"
        } else {
            "TRYAGAIN The index is being built"
        };
        reply.error_format(format_args!("{why}: {}% done", self.percent));
    }
}

/// The fingerprint of a definition in 8 bytes, and then its prefixes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Identity<'a> {
    pub(super) fingerprint: u64,
    prefixes: &'a [u8],
}

/// The reply of a partition that has the index.
#[derive(Debug)]
pub(super) struct Report<'a> {
    pub(super) identity: Identity<'a>,
    pub(super) finding: Finding<'a>,
    /// The parts that follow.
    pub(super) parts: Items<'a>,
}

impl<'a> Identity<'a> {
    pub(super) fn prefixes(self) -> Vec<&'a [u8]> {
        each_short(Reader::new(self.prefixes))
    }
}

impl<'a> Report<'a> {
    /// `None` if the partition lacks the index.
    pub(super) fn decode(reply: &'a [u8]) -> Result<Option<Self>, Malformed> {
        let mut parts = match decode(reply)? {
            Some((Value::Null, _)) => return Ok(None),
            Some((Value::Array(parts), _)) => parts,
            _ => return Err(Malformed),
        };
        let Some(Value::Bulk(identity)) = parts.next() else { return Err(Malformed) };
        let Some(Value::Bulk(finding)) = parts.next() else { return Err(Malformed) };
        let mut reader = Reader::new(identity);
        let identity = Identity { fingerprint: reader.u64()?, prefixes: reader.rest() };
        Ok(Some(Self { identity, finding: Finding::decode(finding)?, parts }))
    }
}

impl<'a> Finding<'a> {
    /// Begins the reply of a partition. The caller adds the `parts`.
    pub(super) fn put(&self, index: &SearchIndex, parts: usize, reply: &mut Reply<'_>) {
        reply.array(2 + parts);
        reply.bulk_with(|out| {
            put_u64(out, index.stored.fingerprint());
            index.contents.definition().prefixes.iter().for_each(|prefix| put_short(out, prefix));
        });
        reply.bulk_with(|out| self.encode(out));
    }

    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Building(it) => out.extend([BUILDING, it.percent, it.is_load.into()]),
            Self::Description(description) => {
                put_u8(out, DESCRIPTION);
                description.encode(out);
            }
            Self::Exists(outline) => {
                put_u8(out, EXISTS);
                outline.inspect(|outline| outline.encode(out));
            }
            Self::Page => put_u8(out, PAGE),
            Self::Statistics(statistics) => {
                put_u8(out, STATISTICS);
                put_statistics(statistics, out);
            }
            Self::Hits(ranking) => {
                put_u8(out, HITS);
                put_ranking(ranking, out);
            }
            Self::Partial(bytes) => {
                put_u8(out, PARTIAL);
                out.extend_from_slice(bytes);
            }
            Self::Contents => put_u8(out, CONTENTS),
            Self::Changed => put_u8(out, CHANGED),
            Self::Keys(keys) => {
                put_u8(out, KEYS);
                for key in keys {
                    put_short(out, key);
                }
            }
        }
    }

    fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        Ok(match reader.u8()? {
            BUILDING => {
                Self::Building(Building { percent: reader.u8()?, is_load: reader.u8() == Ok(1) })
            }
            DESCRIPTION => Self::Description(Description::decode(reader)?),
            EXISTS => Self::Exists(Outline::decode(reader)),
            PAGE => Self::Page,
            STATISTICS => Self::Statistics(take_statistics(reader)?),
            HITS => Self::Hits(take_ranking(reader)?),
            PARTIAL => Self::Partial(reader.rest()),
            CONTENTS => Self::Contents,
            CHANGED => Self::Changed,
            KEYS => Self::Keys(each_short(reader)),
            _ => return Err(Malformed),
        })
    }
}

fn put_ranking(ranking: &Ranking<'_>, out: &mut Vec<u8>) {
    put_u64(out, ranking.total);
    put_u8(out, ranking.neighbours.is_some().into());
    put_u64(out, ranking.neighbours.unwrap_or(0) as u64);
    for hit in &ranking.hits {
        put_short(out, hit.key);
        put_u64(out, hit.version);
        put_u64(out, hit.score.to_bits());
        put_u64(out, hit.distance.to_bits());
        put_u8(out, hit.sort_value.is_some().into());
        hit.sort_value.iter().for_each(|value| put_bytes(out, value));
    }
}

fn take_ranking(mut reader: Reader<'_>) -> Result<Ranking<'_>, Malformed> {
    let mut ranking = Ranking { total: reader.u64()?, ..Ranking::default() };
    let is_knn = reader.u8()? != 0;
    ranking.neighbours = is_knn.then_some(reader.u64()? as usize);
    while !reader.is_empty() {
        let mut hit = Hit {
            key: reader.short()?,
            version: reader.u64()?,
            score: f64::from_bits(reader.u64()?),
            distance: f64::from_bits(reader.u64()?),
            ..Hit::default()
        };
        if reader.u8()? != 0 {
            hit.sort_value = Some(Cow::Borrowed(reader.bytes()?));
        }
        ranking.hits.push(hit);
    }
    Ok(ranking)
}

fn each_short(mut reader: Reader<'_>) -> Vec<&[u8]> {
    core::iter::from_fn(|| reader.short().ok()).collect()
}

//! Counts of subscribers as messages, the log and hidden keys hold them.
//!
//! A record is `topic u64 | count u32`, and for a pattern also its text. An update is `is whole u8`
//! and records in the order of their topics.

use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::bytes::{Malformed, Reader, put_short, put_u32, put_u64};
use crate::command::channels::ChannelKind;
use crate::command::connection::is_of_sentinel;
use crate::command::glob;

/// Bytes of a pattern and a channel whose comparison counts as the visit of one item.
const ITEM_BYTES: usize = 128;

/// A channel, a shard channel or a pattern: 63 bits of the hash of its name, below a bit that marks
/// patterns. So a long name costs no more than a short one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Topic(pub(super) u64);

impl Topic {
    pub(super) fn of(kind: ChannelKind, name: &[u8]) -> Self {
        let hash = xxh3_64_with_seed(name, kind as u64);
        Self(u64::from(kind == ChannelKind::Pattern) << 63 | hash >> 1)
    }

    pub(super) fn is_pattern(self) -> bool {
        self.0 >> 63 == 1
    }
}

/// The number of subscribers of a topic.
#[derive(Clone, Copy, Debug)]
pub(super) struct Record<'a> {
    pub(super) topic: Topic,
    pub(super) count: u32,
    /// It has a meaning only for a pattern with subscribers.
    pub(super) pattern: &'a [u8],
}

impl<'a> Record<'a> {
    pub(super) fn put(self, bytes: &mut Vec<u8>) {
        put_u64(bytes, self.topic.0);
        put_u32(bytes, self.count);
        if self.topic.is_pattern() {
            put_short(bytes, self.pattern);
        }
    }

    /// The records in bytes that are known to be well formed.
    pub(super) fn each(bytes: &'a [u8]) -> impl Iterator<Item = Self> {
        let mut reader = Reader::new(bytes);
        core::iter::from_fn(move || Self::take(&mut reader).ok())
    }

    fn take(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        let topic = Topic(reader.u64()?);
        let count = reader.u32()?;
        Ok(Self { topic, count, pattern: if topic.is_pattern() { reader.short()? } else { &[] } })
    }
}

/// New counts of some topics.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Update<'a> {
    /// Whether all other topics have no subscribers.
    pub(crate) is_whole: bool,
    records: &'a [u8],
}

impl<'a> Update<'a> {
    /// An encoded update that changes nothing.
    pub(crate) const NOTHING: &'static [u8] = &[0];

    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let [is_whole @ (0 | 1), records @ ..] = bytes else { return Err(Malformed) };
        let mut reader = Reader::new(records);
        let mut last = None;
        while !reader.is_empty() {
            let topic = Record::take(&mut reader)?.topic;
            if last.replace(topic) >= Some(topic) {
                return Err(Malformed);
            }
        }
        Ok(Self { is_whole: *is_whole == 1, records })
    }

    pub(super) fn records(self) -> impl Iterator<Item = Record<'a>> {
        Record::each(self.records)
    }
}

/// The channel of a message.
#[derive(Clone, Copy, Debug)]
pub(in crate::command) struct Channel<'a> {
    pub(in crate::command) name: &'a [u8],
    pub(in crate::command) is_shard: bool,
}

/// How many subscribers get a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::command) struct Reach {
    pub(in crate::command) receivers: u64,
    /// The work of matching patterns, which counts as steps of the script.
    pub(in crate::command) items: usize,
}

impl Channel<'_> {
    pub(super) fn topic(self) -> Topic {
        Topic::of(if self.is_shard { ChannelKind::Shard } else { ChannelKind::Channel }, self.name)
    }

    /// Adds the subscribers of matching patterns to its `own`.
    pub(super) fn reach<'p>(self, own: u32, patterns: impl Iterator<Item = Record<'p>>) -> Reach {
        let mut receivers = u64::from(own);
        let mut bytes = 0_usize;
        if !self.is_shard && !is_of_sentinel(self.name) {
            for Record { count, pattern, .. } in patterns {
                receivers += u64::from(count) * u64::from(glob::matches(pattern, self.name, false));
                bytes = bytes.saturating_add(pattern.len() + self.name.len());
            }
        }
        Reach { receivers, items: bytes / ITEM_BYTES }
    }
}

//! A digest of a key that does not depend on how a server encodes its value.

use driftless_core::bytes::Malformed;
use driftless_core::command::types::ModuleType;
use driftless_core::rdb::{Chunk, HashField, ModuleId, Payload, Sink, Source, StreamId};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::floats::Floats;
use super::{Value, now};
use crate::app::data::replay::{HORIZON, true_time};

pub(crate) const ONLY_TARGET: &str = "only the target has it";
const NO_SUCH_TYPE: &str = "Driftless has no such type";
/// Expiry times may differ by this many milliseconds: each failover can add a message delay.
const TOLERANCE_MS: u64 = 1_000;

/// A key on one side: `None` if it is missing or has expired, and an error if it cannot be read.
pub(crate) type Found = Result<Option<Digest>, String>;

#[derive(Debug, Default)]
pub(crate) struct Digest {
    /// The sum of the hashes of all chunks, and their number.
    value: (u64, u64),
    /// The numbers of a document.
    floats: Floats,
    /// The expiry time of the key (0) and of each field (the hash of its name), in order.
    expiries: Vec<(u64, i64)>,
}

impl Digest {
    fn has_value_of(&self, other: &Self) -> bool {
        self.value == other.value && self.floats.is_near(&other.floats)
    }
}

/// How a key differs, if it does.
pub(crate) fn difference(source: &Found, target: &Found) -> Option<String> {
    let is_near =
        |(a, b): (&(u64, i64), &(u64, i64))| a.0 == b.0 && a.1.abs_diff(b.1) <= TOLERANCE_MS;
    let what = match (source, target) {
        (Err(why), _) => return Some(format!("cannot be read on the source: {why}")),
        (_, Err(why)) => return Some(format!("cannot be read on the target: {why}")),
        (Ok(Some(_)), Ok(None)) => "only the source has it",
        (Ok(None), Ok(Some(_))) => ONLY_TARGET,
        (Ok(Some(one)), Ok(Some(other))) if !one.has_value_of(other) => "the values differ",
        (Ok(Some(Digest { expiries: one, .. })), Ok(Some(Digest { expiries: other, .. })))
            if one.len() != other.len() || !one.iter().zip(other).all(is_near) =>
        {
            "the TTLs differ by more than 1 s"
        }
        _ => return None,
    };
    Some(what.to_owned())
}

/// Whether a key or one of its fields is so close to its expiry that the other side may lack it.
pub(crate) fn is_expiring(found: &Found) -> bool {
    let soon = now() + TOLERANCE_MS.cast_signed();
    matches!(found, Ok(Some(digest)) if digest.expiries.iter().any(|(_, at)| *at <= soon))
}

impl Value {
    pub(crate) fn digest(&self, is_postponed: bool) -> Found {
        match self {
            Self::Missing => Ok(None),
            Self::Present(dump) => {
                let hasher = Hasher { now: now(), is_postponed, ..Hasher::default() };
                hasher.finish(&dump.payload, dump.expires_at)
            }
            Self::Changed => Err("it changes faster than its pieces can be read".to_owned()),
            Self::Unreadable(why) => Err(why.clone()),
        }
    }
}

#[derive(Default)]
struct Hasher {
    digest: Digest,
    now: i64,
    is_postponed: bool,
    /// The hashes of the latest consumer group, and of the latest consumer in it.
    group: u64,
    consumer: u64,
}

impl Hasher {
    fn finish(mut self, payload: &[u8], expires_at: Option<i64>) -> Found {
        let payload = Payload::open(payload).map_err(|_| NO_SUCH_TYPE)?;
        match payload.module() {
            Some((id, fields)) => self.take_module(id, fields)?,
            None => payload.read(&mut self).map_err(|_| NO_SUCH_TYPE)?,
        }
        let exists = self.lives(0, expires_at) && self.digest.value.1 > 0;
        self.digest.expiries.sort_unstable();
        Ok(exists.then_some(self.digest))
    }

    fn take_module(&mut self, id: ModuleId, mut fields: Source<'_>) -> Result<(), String> {
        let row = ModuleType::of_id(id).ok_or(NO_SUCH_TYPE)?;
        let mut text = Vec::new();
        let string = fields.module_string(self);
        let mut add = |float| self.digest.floats.add(float);
        let read = string.and_then(|string| (row.comparable)(&string, &mut text, &mut add));
        read.map_err(|_| format!("Driftless cannot store this value of type {}", id.name()))?;
        self.digest.value = (hash(id.number(), &[&text]), 1);
        Ok(())
    }

    /// Notes an expiry time, unless it has passed.
    fn lives(&mut self, owner: u64, expires_at: Option<i64>) -> bool {
        let Some(at) = expires_at else { return true };
        let at = true_time(at).filter(|_| self.is_postponed).unwrap_or(at).min(HORIZON);
        self.digest.expiries.extend((at > self.now).then_some((owner, at)));
        at > self.now
    }
}

impl Sink for Hasher {
    type Error = Malformed;

    /// Leaves out what Redis does not replicate exactly: the times and counts of deliveries, idle
    /// consumers, and the cached count in the header of a `HyperLogLog`.
    fn take(&mut self, chunk: Chunk<'_>) -> Result<(), Malformed> {
        let (sum, count) = self.digest.value;
        let hash = match chunk {
            Chunk::String(it) if it.starts_with(b"HYLL") && it.len() >= 16 => {
                hash(1, &[&it[..8], &it[16..]])
            }
            Chunk::String(string) => hash(1, &[string]),
            Chunk::Element(element) => hash(2, &[&count.to_le_bytes(), element]),
            Chunk::Member(member) => hash(3, &[member]),
            // The addition turns -0 into 0.
            Chunk::Scored(member, score) => hash(4, &[member, &(score + 0.0).to_le_bytes()]),
            Chunk::Field(HashField { name, value, expires_at }) => {
                if !self.lives(hash(5, &[name]), expires_at.map(u64::cast_signed)) {
                    return Ok(());
                }
                hash(5, &[name, value])
            }
            Chunk::Entry(id, fields) => fields
                .pairs()
                .fold(of_id(6, id), |seed, [name, value]| hash(seed, &[&name, &value])),
            Chunk::Stream(state) => of_id(7, state.last_id),
            Chunk::ConsumerGroup(it) => {
                self.group = hash(8, &[it.name]);
                of_id(self.group, it.last_id)
            }
            Chunk::Consumer(it) => {
                self.consumer = hash(self.group, &[it.name]);
                return Ok(());
            }
            Chunk::Pending(it) => of_id(self.consumer, it.id),
            Chunk::Released(it) => of_id(hash(self.group, &[b""]), it.id),
        };
        self.digest.value = (sum.wrapping_add(hash), count + 1);
        Ok(())
    }
}

fn hash(seed: u64, parts: &[&[u8]]) -> u64 {
    let start = xxh3_64_with_seed(&seed.to_le_bytes(), 0);
    parts.iter().fold(start, |seed, part| xxh3_64_with_seed(part, seed))
}

fn of_id(seed: u64, id: StreamId) -> u64 {
    hash(seed, &[&id.millis.to_le_bytes(), &id.sequence.to_le_bytes()])
}

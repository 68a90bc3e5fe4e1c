//! A digest of a key that does not depend on how a server encodes its value.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use driftless::answer::is_for_now;
use driftless_core::bytes::Malformed;
use driftless_core::rdb::{HashField, Payload, Piece, Sink, StreamId};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::app::replay::{HORIZON, true_time};
use crate::app::resp::{Answer, Connection, unexpected};

pub(super) const ONLY_TARGET: &str = "only the target has it";
/// Expiry times may differ by this many milliseconds: each failover can add a message delay.
const TOLERANCE_MS: u64 = 1_000;

/// A key on one side: `None` if it is missing or has expired, and an error if it cannot be read.
pub(super) type Found = Result<Option<Digest>, String>;

#[derive(Debug, Default)]
pub(super) struct Digest {
    /// The sum of the hashes of all pieces, and their number.
    value: (u64, u64),
    /// The expiry time of the key (0) and of each field (the hash of its name), in order.
    expiries: Vec<(u64, i64)>,
}

/// How a key differs, if it does.
pub(super) fn difference(source: &Found, target: &Found) -> Option<String> {
    let is_near =
        |(a, b): (&(u64, i64), &(u64, i64))| a.0 == b.0 && a.1.abs_diff(b.1) <= TOLERANCE_MS;
    let what = match (source, target) {
        (Err(why), _) => return Some(format!("cannot be read on the source: {why}")),
        (_, Err(why)) => return Some(format!("cannot be read on the target: {why}")),
        (Ok(Some(_)), Ok(None)) => "only the source has it",
        (Ok(None), Ok(Some(_))) => ONLY_TARGET,
        (Ok(Some(one)), Ok(Some(other))) if one.value != other.value => "the values differ",
        (Ok(Some(Digest { expiries: one, .. })), Ok(Some(Digest { expiries: other, .. })))
            if one.len() != other.len() || !one.iter().zip(other).all(is_near) =>
        {
            "the TTLs differ by more than 1 s"
        }
        _ => return None,
    };
    Some(what.to_owned())
}

/// A server whose keys are read.
#[derive(Debug)]
pub(super) struct Side {
    pub(super) connection: Connection,
    is_postponed: bool,
    /// Redis 6 has only PTTL.
    has_expire_time: bool,
}

impl Side {
    pub(super) fn new(mut connection: Connection, is_postponed: bool) -> io::Result<Self> {
        // Reads should not keep keys from being evicted. Older servers lack the command.
        connection.call(&["CLIENT", "NO-TOUCH", "ON"])?;
        let probe = connection.call(&["PEXPIRETIME", ""])?;
        let is_unknown = matches!(probe, Answer::Error(text) if text.starts_with("ERR unknown"));
        Ok(Self { connection, is_postponed, has_expire_time: !is_unknown })
    }

    /// Selects a keyspace, if the server has it.
    pub(super) fn has_keyspace(&mut self, keyspace: u64) -> io::Result<bool> {
        let answer = self.connection.call(&["SELECT", &keyspace.to_string()])?;
        Ok(!matches!(answer, Answer::Error(_)))
    }

    /// It holds one value at a time.
    pub(super) fn digests(&mut self, keyspace: u64, keys: &[Vec<u8>]) -> io::Result<Vec<Found>> {
        let Self { connection, is_postponed, has_expire_time } = self;
        read(connection, *has_expire_time, (keyspace, keys), |it| digest_of(it, *is_postponed))
    }

    pub(super) fn dumps(&mut self, keyspace: u64, keys: &[Vec<u8>]) -> io::Result<Vec<Dumped>> {
        read(&mut self.connection, self.has_expire_time, (keyspace, keys), |it| it)
    }
}

/// The digests of a node whose keys have their true TTLs.
pub(super) fn of_node(
    connection: &mut Connection,
    keyspace: u64,
    keys: &[Vec<u8>],
) -> io::Result<Vec<Found>> {
    read(connection, true, (keyspace, keys), |it| digest_of(it, false))
}

/// The number of keys in each database that has some.
pub(super) fn databases(connection: &mut Connection) -> io::Result<BTreeMap<u64, u64>> {
    let parse = |(name, figures): (String, String)| {
        let keys = figures.split(',').find_map(|it| it.strip_prefix("keys="))?;
        name.strip_prefix("db")?.parse().ok().zip(keys.parse().ok())
    };
    Ok(connection.info("keyspace")?.into_iter().filter_map(parse).collect())
}

/// The code of each function library. Redis 6 has none.
pub(super) fn libraries(connection: &mut Connection) -> io::Result<BTreeSet<Vec<u8>>> {
    let code = |library| match library {
        Answer::Array(mut fields) => match fields.pop() {
            Some(Answer::Bulk(code)) => Some(code),
            _ => None,
        },
        _ => None,
    };
    match connection.call(&["FUNCTION", "LIST", "WITHCODE"])? {
        Answer::Array(libraries) => Ok(libraries.into_iter().filter_map(code).collect()),
        Answer::Error(text) if !text.starts_with("ERR unknown") => Err(io::Error::other(text)),
        _ => Ok(BTreeSet::new()),
    }
}

/// The reply to DUMP, and the expiry time of its key.
#[derive(Debug)]
pub(super) struct Dump {
    pub(super) payload: Vec<u8>,
    pub(super) expires_at: Option<i64>,
}

/// `None` if the key is missing, and an error if it cannot be read.
pub(super) type Dumped = Result<Option<Dump>, String>;

impl Dump {
    pub(super) fn digest(&self, is_postponed: bool) -> Found {
        let hasher = Hasher { now: now(), is_postponed, ..Hasher::default() };
        hasher.finish(&self.payload, self.expires_at)
    }
}

fn digest_of(dumped: Dumped, is_postponed: bool) -> Found {
    dumped?.map_or(Ok(None), |dump| dump.digest(is_postponed))
}

fn read<T>(
    connection: &mut Connection,
    has_expire_time: bool,
    (keyspace, keys): (u64, &[Vec<u8>]),
    keep: impl Fn(Dumped) -> T,
) -> io::Result<Vec<T>> {
    connection.ask(&["SELECT", &keyspace.to_string()])?;
    let ttl: &[u8] = if has_expire_time { b"PEXPIRETIME" } else { b"PTTL" };
    let commands = keys.iter().flat_map(|key| [[ttl, key], [b"DUMP", key]]);
    let (mut found, mut expiry) = (Vec::new(), None);
    connection.call_each(commands, |answer| {
        let Some(expiry) = expiry.take() else {
            expiry = Some(answer);
            return Ok(());
        };
        found.push(keep(match (expiry, answer) {
            (Answer::Error(why), _) | (_, Answer::Error(why))
                if is_for_now(&why) || why.starts_with("MOVED ") =>
            {
                return Err(io::Error::other(why));
            }
            (Answer::Error(why), _) | (_, Answer::Error(why)) => Err(why),
            (_, Answer::Null) => Ok(None),
            (Answer::Integer(time), Answer::Bulk(payload)) => {
                let at = if has_expire_time { time } else { time.saturating_add(now()) };
                Ok(Some(Dump { payload, expires_at: (time >= 0).then_some(at) }))
            }
            _ => return Err(unexpected()),
        }));
        Ok(())
    })?;
    Ok(found)
}

fn now() -> i64 {
    driftless::clock::wall().0.cast_signed()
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
        let read = Payload::open(payload).and_then(|it| it.read(&mut self));
        read.map_err(|_| "Driftless has no such type")?;
        let exists = self.lives(0, expires_at) && self.digest.value.1 > 0;
        self.digest.expiries.sort_unstable();
        Ok(exists.then_some(self.digest))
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
    fn take(&mut self, piece: Piece<'_>) -> Result<(), Malformed> {
        let (sum, count) = self.digest.value;
        let hash = match piece {
            Piece::String(it) if it.starts_with(b"HYLL") && it.len() >= 16 => {
                hash(1, &[&it[..8], &it[16..]])
            }
            Piece::String(string) => hash(1, &[string]),
            Piece::Element(element) => hash(2, &[&count.to_le_bytes(), element]),
            Piece::Member(member) => hash(3, &[member]),
            // The addition turns -0 into 0.
            Piece::Scored(member, score) => hash(4, &[member, &(score + 0.0).to_le_bytes()]),
            Piece::Field(HashField { name, value, expires_at }) => {
                if !self.lives(hash(5, &[name]), expires_at.map(u64::cast_signed)) {
                    return Ok(());
                }
                hash(5, &[name, value])
            }
            Piece::Entry(id, fields) => fields
                .pairs()
                .fold(of_id(6, id), |seed, [name, value]| hash(seed, &[&name, &value])),
            Piece::Stream(state) => of_id(7, state.last_id),
            Piece::ConsumerGroup(it) => {
                self.group = hash(8, &[it.name]);
                of_id(self.group, it.last_id)
            }
            Piece::Consumer(it) => {
                self.consumer = hash(self.group, &[it.name]);
                return Ok(());
            }
            Piece::Pending(it) => of_id(self.consumer, it.id),
            Piece::Released(it) => of_id(hash(self.group, &[b""]), it.id),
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

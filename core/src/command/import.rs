//! RING IMPORT: a new partition takes keys of an old one, its *source*.
//!
//! Each leader of the source copies all keys in an *attempt* of its own, and numbers its imports.
//! The new partition stores how far it is with each source.
//!
//! **Invariant: a partition has exactly the imports of one attempt, up to some number.** So a new
//! attempt first removes the keys of the earlier ones.
//!
//! **Invariant: after the last import under a seal, only imports of a later ring have an effect.**
//! The partition may serve clients by then, and a new leader of the source may not know that yet.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u8, put_u32, put_u64};
use crate::command::run::{Apply, Done, Keys, Stop};
use crate::command::scripts::clear_scripts;
use crate::command::table::CommandId;
use crate::command::types::numbers::parse_integer;
use crate::ids::{Epoch, KEYSPACES, Key, Keyspace, PartitionId, Term};
use crate::placement::Partitioning;
use crate::resp::{Args, Reply};
use crate::store::retime;
use crate::time::{Stamp, WallTime};

/// The command. Only nodes may send it.
pub(crate) const RING_IMPORT: CommandId = CommandId::named("ring|import");

/// Keys that one import visits while it removes those of earlier attempts.
const SWEPT: usize = 1_024;
const MALFORMED: &str = "ERR malformed import";

/// Begins a second argument that empties a keyspace. No record begins with it.
const CLEAR: u8 = u8::MAX;
/// Begins a second argument of [`Import::shifted`].
const SHIFTED: u8 = CLEAR - 1;
/// Such an import is done if its reply is this number plus the time of the log.
const FIRST_TIME: u64 = 16;
/// The place of a sweep that has ended.
const SWEPT_ALL: (Keyspace, u64) = (Keyspace::SETTINGS, 0);

/// The first argument of the command. The second one has records, or is [`Import::clear`].
#[derive(Clone, Copy, Debug)]
pub struct Import {
    /// The old partitions.
    pub from: Partitioning,
    /// The sender among them.
    pub source: PartitionId,
    /// [`crate::ring::Reshard::since`], as the sender knows it.
    pub since: Epoch,
    /// The term of the sender, and a number that grows within it.
    pub attempt: (Term, u64),
    /// The number of earlier imports of the attempt.
    pub number: u64,
    /// Only in the last import under a seal: the time of the source's log.
    pub sealed_at: Option<Stamp>,
}

/// The replies to the command, as integers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Imported {
    /// Send the next import.
    Done,
    /// Send this one again.
    Again,
    /// Begin another attempt.
    Refused,
}

/// How far a partition is with one source.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    attempt: (Term, u64),
    /// The number of the next import.
    next: u64,
    /// [`Import::since`] of the last import under a seal.
    complete: Epoch,
    /// Where the removal of earlier keys goes on, unless the keyspace is beyond the users.
    sweep: (Keyspace, u64),
}

/// RING IMPORT import records.
pub(super) fn import<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let import = Import::decode(args.at(2)).map_err(|_| MALFORMED)?;
    let mut keys = apply.keys()?;
    if keys.applying.visited.get() > keys.applying.steps {
        return Err(Stop::Long);
    }
    let key = Key { keyspace: Keyspace::IMPORTS, name: &import.source.0.to_le_bytes() };
    let stored = keys.store.get(key).and_then(|it| Progress::decode(it.text().ok()?.whole()?).ok());
    let first = Progress { attempt: import.attempt, sweep: SWEPT_ALL, ..Progress::default() };
    let mut progress = stored.unwrap_or(first);
    let (shift, records) = match args.at(3).split_first_chunk::<9>() {
        Some(([SHIFTED, shift @ ..], records)) => (Some(i64::from_le_bytes(*shift)), records),
        _ => (None, args.at(3)),
    };
    let response = progress.take(&import, (shift.unwrap_or(0), records), &mut keys);
    let response = response.map_err(|_| MALFORMED)?;
    keys.store.set(key, &progress.encode(), None, keys.applying.version);
    match shift {
        Some(_) if response == Imported::Done => reply.count(FIRST_TIME + keys.applying.now.0),
        _ => reply.count(response as u64),
    }
    Ok(())
}

impl Progress {
    fn take(
        &mut self,
        import: &Import,
        (shift, records): (i64, &[u8]),
        keys: &mut Keys<'_>,
    ) -> Result<Imported, Malformed> {
        if import.since <= self.complete {
            return Ok(Imported::Done);
        }
        if import.attempt > self.attempt && import.number == 0 {
            *self = Self { attempt: import.attempt, next: 0, sweep: (Keyspace(0), 0), ..*self };
        }
        if import.attempt != self.attempt || import.number > self.next {
            return Ok(Imported::Refused);
        }
        if import.number < self.next {
            return Ok(Imported::Done);
        }
        let (last, records) = match *records {
            [CLEAR, keyspace] if keyspace < KEYSPACES && import.number > 0 => {
                if self.sweep == SWEPT_ALL {
                    self.sweep = (Keyspace(keyspace), 0);
                }
                (Keyspace(keyspace), &[][..])
            }
            [CLEAR, keyspace] if Keyspace(keyspace) == Keyspace::SCRIPTS => {
                clear_scripts(keys.store, keys.applying.version);
                (Keyspace::USERS, &[][..])
            }
            _ => (Keyspace::USERS, records),
        };
        if !self.sweep(last, import, keys) {
            return Ok(Imported::Again);
        }
        let moved = (shift != 0).then(|| retime(records, shift, |at| at.shifted(shift)));
        let items = keys
            .store
            .import(moved.transpose()?.as_deref().unwrap_or(records), keys.applying.version)?;
        keys.applying.visited.update(|visited| visited + items);
        self.next += 1;
        self.sweep = SWEPT_ALL;
        if import.sealed_at.is_some() {
            self.complete = import.since;
        }
        Ok(Imported::Done)
    }

    /// Removes some keys of the source, up to the `last` keyspace. Returns whether none is left.
    fn sweep(&mut self, last: Keyspace, import: &Import, keys: &mut Keys<'_>) -> bool {
        let mut seen = 0;
        while self.sweep.0 <= last && seen < SWEPT {
            let (keyspace, cursor) = self.sweep;
            let mut names = Vec::new();
            let next = keys.store.scan(keyspace, cursor, SWEPT, &mut |name, _| {
                seen += 1;
                if import.from.keeper_of(Key { keyspace, name }) == import.source {
                    names.push(name.to_vec());
                }
            });
            for name in &names {
                keys.store.remove(Key { keyspace, name }, keys.applying.version);
            }
            self.sweep = next.map_or((Keyspace(keyspace.0 + 1), 0), |cursor| (keyspace, cursor));
        }
        keys.applying.visited.update(|visited| visited + seen);
        self.sweep.0 > last
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for number in [self.attempt.0.0, self.attempt.1, self.next, self.complete.0] {
            put_u64(&mut bytes, number);
        }
        put_u8(&mut bytes, self.sweep.0.0);
        put_u64(&mut bytes, self.sweep.1);
        bytes
    }

    fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        Ok(Self {
            attempt: (Term(reader.u64()?), reader.u64()?),
            next: reader.u64()?,
            complete: Epoch(reader.u64()?),
            sweep: (Keyspace(reader.u8()?), reader.u64()?),
        })
    }
}

impl Import {
    /// The second argument of an import that removes the keys of its source from a keyspace.
    pub fn clear(keyspace: Keyspace) -> Vec<u8> {
        [CLEAR, keyspace.0].into()
    }

    /// A second argument whose times the receiver puts off by `shift` ms. The reply then has the
    /// time of its log.
    pub(crate) fn shifted(shift: i64, argument: &[u8]) -> Vec<u8> {
        [&[SHIFTED][..], &shift.to_le_bytes(), argument].concat()
    }

    /// Writes the fields in their order. The stamp is left out if there is none.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.from.put(&mut bytes);
        put_u32(&mut bytes, self.source.0);
        let numbers = [self.since.0, self.attempt.0.0, self.attempt.1, self.number];
        for number in numbers.into_iter().chain(self.sealed_at.map(|stamp| stamp.0)) {
            put_u64(&mut bytes, number);
        }
        bytes
    }

    /// The inverse of [`Import::encode`].
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let import = Self {
            from: Partitioning::take(&mut reader)?,
            source: PartitionId(reader.u32()?),
            since: Epoch(reader.u64()?),
            attempt: (Term(reader.u64()?), reader.u64()?),
            number: reader.u64()?,
            sealed_at: reader.u64().ok().map(Stamp),
        };
        let possible = import.sealed_at.is_none_or(|stamp| stamp.0 < u64::MAX / 2);
        if possible { reader.end().map(|()| import) } else { Err(Malformed) }
    }
}

impl Imported {
    /// Reads a reply. After an error or a lost reply, the import is sent again.
    pub(crate) fn of(reply: &[u8]) -> Self {
        match reply {
            b":0\r\n" => Self::Done,
            b":2\r\n" => Self::Refused,
            _ if Self::time_in(reply).is_some() => Self::Done,
            _ => Self::Again,
        }
    }

    /// Whether a reply says that the import has removed keys, and may find more.
    pub(crate) fn is_sweeping(reply: &[u8]) -> bool {
        reply == b":1\r\n"
    }

    /// The time of the log at which an import with a shift was done.
    pub(crate) fn time_in(reply: &[u8]) -> Option<WallTime> {
        let number = parse_integer(reply.strip_prefix(b":")?.strip_suffix(b"\r\n")?)?;
        u64::try_from(number).ok()?.checked_sub(FIRST_TIME).map(WallTime)
    }
}

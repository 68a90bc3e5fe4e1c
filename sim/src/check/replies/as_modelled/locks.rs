//! What transactions across partitions leave in the log of a participant: locks, and then a write
//! set with the writes. The model runs those at the time of the locks.

use std::rc::Rc;

use driftless_core::bytes::{Malformed, Reader};
use driftless_core::command::may_join;
use driftless_core::store::{Store, Version};

use super::lock_set::LockSet;
use super::request::{RESTORE_MODULE, Request, Watched, Work};
use super::state::{Site, State};
use super::stored;
use crate::check::model::database::indexes::is_definition;
use crate::check::model::database::{Database, Expected, Item, LATEST, Place, Value};
use crate::check::observe::Moment;

/// Logs that are at most this far apart agree on the time.
const SAME_TIME_MS: u64 = 100;

/// The term of a coordinator, and its count of batches.
pub(super) type BatchId = (u64, u64);

/// The time of a log, and how far that is ahead of Unix time.
pub(super) type LogTime = (i64, i64);

/// The locks of one batch.
#[derive(Debug)]
pub(super) struct Locks {
    pub(super) batch: BatchId,
    pub(super) keys: LockSet,
    /// When they were committed: the moment, and the time of the log.
    pub(super) since: Moment,
    pub(super) now: i64,
}

impl Locks {
    pub(super) fn cover(&self, name: &[u8]) -> bool {
        self.keys.covers(name)
    }

    /// Whether the replicas have to refuse a write.
    pub(super) fn refuse(&self, work: &Work, watched: &[Watched]) -> bool {
        let meets = |it: &Request| {
            let guard = it.limits.and_then(|limits| limits.guard);
            let begins = guard.is_some_and(|guard| !guard.awaits_locks) && !self.keys.covers_all();
            !it.names_its_keys() && !begins || it.keys().iter().any(|it| self.cover(it))
        };
        watched.iter().any(|it| self.cover(&it.key.0.1))
            || work.requests.iter().filter(|it| may_join(it.spec)).any(meets)
    }
}

/// A batch that has ended in one partition.
#[derive(Debug)]
pub(super) struct Finished {
    pub(super) locks: Rc<Locks>,
    pub(super) until: Moment,
    /// The states before its write set, and after each write of that.
    pub(super) states: Vec<State>,
    /// That of its calls.
    pub(super) gap: Option<u64>,
}

/// A command in one partition.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) request: Request,
    /// The keys that exist in other partitions.
    pub(super) copies: Vec<(Place, Rc<Item>, LogTime)>,
    /// The milliseconds that it took to lock all partitions. Older releases do not log them.
    pub(super) gap: Option<u64>,
}

impl Call {
    /// The calls of a write set.
    pub(super) fn decode_all(write_set: &[u8]) -> Result<Vec<Self>, Malformed> {
        let mut reader = Reader::new(write_set.get(size_of::<u64>()..).unwrap_or_default());
        std::iter::from_fn(|| (!reader.is_empty()).then(|| Self::decode(&mut reader))).collect()
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let _action = reader.u8()?;
        let keyspace = reader.u8()?;
        let _protocol = reader.u8()?;
        let mut words = Reader::new(reader.bytes()?);
        let foreign = reader.bytes()?;
        let behind_mark = foreign.strip_prefix(&[u8::MAX]);
        let mut foreign = Reader::new(behind_mark.unwrap_or(foreign));
        let gap = behind_mark.map(|_| foreign.u64()).transpose()?;
        let words = (0..words.u32()?).map(|_| words.bytes().map(Vec::from));
        let mut words: Vec<_> = words.collect::<Result<_, _>>()?;
        if let Some(name) = words.first_mut().filter(|it| *it == RESTORE_MODULE.as_bytes()) {
            *name = "restore".into();
        }
        let request = Request::new(keyspace, words).ok_or(Malformed)?;
        let mut copies = Vec::new();
        while !foreign.is_empty() {
            let place = (foreign.u8()?, foreign.short()?.to_vec());
            let mut copy = Reader::new(foreign.bytes()?);
            if !copy.is_empty() {
                let time = (copy.u64()?.cast_signed(), copy.u64()?.cast_signed());
                let mut store = Store::new(0);
                store.import(copy.take(copy.len())?, Version(1))?;
                let item = stored::database(&store, time.0).get(&place).cloned();
                copies.extend(item.map(|item| (place, item, time)));
            }
        }
        Ok(Self { request, copies, gap })
    }

    /// Runs it beside its copies, and keeps only the keys of the partition.
    pub(super) fn run(&self, state: &mut State, site: Site<'_>) -> Expected {
        for (place, item, time) in &self.copies {
            let item = translate(item, *time, (state.now, state.skew), self.gap);
            state.database.put(place.clone(), Some(Rc::new(item)));
        }
        let reply = state.run_one(&self.request, site, state.skew);
        let is_own = |place: &Place| is_definition(place) || site.home_of(place) == site.partition;
        state.database = part(&state.database, is_own);
        reply
    }
}

/// The keys of a database that are `wanted`.
pub(super) fn part(database: &Database, wanted: impl Fn(&Place) -> bool) -> Database {
    let mut part = database.clone();
    database.iter().filter(|it| !wanted(it.0)).for_each(|it| part.put(it.0.clone(), None));
    part
}

/// A key in the time of another log. It keeps its Unix times if the logs agree, or else its TTLs.
fn translate(item: &Item, from: LogTime, to: LogTime, gap: Option<u64>) -> Item {
    let by_ttl = to.0 - from.0;
    let by_unix_time = to.1 - from.1;
    let shift = if by_ttl.abs_diff(by_unix_time) <= SAME_TIME_MS + gap.unwrap_or(0) {
        by_unix_time
    } else {
        by_ttl
    };
    let moved = |deadline: Option<i64>| deadline.map(|at| (at + shift).clamp(to.0 + 1, LATEST));
    let mut shifted = item.clone();
    if gap.is_some() && matches!(item.value, Value::Stream(_)) {
        shifted.each_time(|_, time| *time = time.saturating_add(shift).max(0));
    }
    let mut value = shifted.value;
    if let Value::Hash(fields) = &mut value {
        for field in fields.values_mut() {
            field.deadline = moved(field.deadline);
        }
    }
    Item { value, deadline: moved(item.deadline) }
}

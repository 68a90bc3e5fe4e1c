//! A draft: the locked keys of a partition, as the calls of a batch have left them so far. Only the
//! leader has it, and it shares large values with the store.
//!
//! **Invariant: a draft meets all bounds and quotas, so its piece needs none.**

use alloc::vec::Vec;
use core::cell::Cell;

use crate::bytes::{Malformed, Reader, patch_u32, put_u32};
use crate::command::across::call::{Action, Call, Runner};
use crate::command::across::{MOST_BYTES, TOO_LARGE, copies};
use crate::command::budget::Budget;
use crate::command::closed::CLOSED;
use crate::command::long::keys_of;
use crate::command::quota::{Grant, OOM};
use crate::command::run::Applying;
use crate::command::scripts::export_texts;
use crate::command::transaction::Watched;
use crate::config::Bug;
use crate::ids::Key;
use crate::resp::{ArgsBuffer, Reply};
use crate::room::Drafted;
use crate::store::{KeySet, Locks, Store};

const MALFORMED: &str = "ERR malformed call of a transaction";

/// The error for the transaction whose call has ended a draft.
struct Failure(&'static str);

impl From<Malformed> for Failure {
    fn from(_: Malformed) -> Self {
        Self(MALFORMED)
    }
}

/// The bytes that a draft may use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DraftLimits {
    /// See [`crate::config::Limits::result_bytes`].
    pub(crate) result_bytes: usize,
    /// It may store its `own` part of the free memory. Beyond that, the drafts of its engine may
    /// together store one result, as far as the `shared` memory lasts.
    pub(crate) own: usize,
    pub(crate) shared: usize,
}

/// The draft of one batch.
#[derive(Debug)]
pub(crate) struct Draft {
    /// The keys that calls have named. Locked keys are frozen, so each is fetched on first use.
    keys: Store,
    fetched: KeySet,
    runner: Runner,
    /// The bytes that the calls of the batch may return, and those that further calls here may
    /// return or build.
    most: usize,
    room: usize,
    limits: DraftLimits,
    bug: Bug,
}

impl Draft {
    /// The draft of a locked store.
    pub(crate) fn new(store: &Store, limits: DraftLimits, bug: Bug) -> Self {
        let runner = Runner::new(locks_of(store).version);
        let (keys, most) = (store.scratch(), limits.result_bytes.min(MOST_BYTES));
        let limits = DraftLimits { shared: limits.shared.min(limits.result_bytes), ..limits };
        Self { keys, fetched: KeySet::new(), runner, most, room: most, limits, bug }
    }

    /// Runs a round of calls. Returns their results, each with its length. After an error, the
    /// draft is of no more use.
    pub(crate) fn run(
        &mut self,
        calls: &[u8],
        store: &Store,
        all: &mut Drafted,
    ) -> Result<Vec<u8>, &'static str> {
        let batch = locks_of(store).batch;
        if all.batch != batch {
            *all = Drafted { batch, ..Drafted::default() };
        }
        let (mut results, mut buffer) = (Vec::new(), ArgsBuffer::default());
        for call in Call::list(calls).map_err(|_| MALFORMED)? {
            // The coordinator would refuse the results of the other drafts and these together.
            self.room = self.room.min(self.most.saturating_sub(all.returned));
            let start = results.len();
            put_u32(&mut results, 0);
            let built = self.call(&call, (store, all), &mut buffer, &mut results);
            let (built, length) = (built.map_err(|it| it.0)?, results.len() - start - 4);
            // A call that runs out of room uses all of it. It would not fail in the piece.
            self.room = self.room.saturating_sub(built.max(length));
            if self.room == 0 {
                return Err(TOO_LARGE);
            }
            all.returned += length;
            patch_u32(&mut results, start, length as u32);
        }
        self.keys.take_events();
        results.shrink_to_fit();
        Ok(results)
    }

    /// Appends the result of a call. Returns the bytes that it has built.
    fn call(
        &mut self,
        call: &Call<'_>,
        (store, all): (&Store, &mut Drafted),
        buffer: &mut ArgsBuffer,
        result: &mut Vec<u8>,
    ) -> Result<usize, Failure> {
        let Locks { at: now, version, .. } = locks_of(store);
        if matches!(call.action, Action::Run | Action::Try) {
            let command = call.command(buffer)?;
            for key in keys_of(command.spec, &command.args, command.keyspace) {
                self.fetch(key, store)?;
            }
            let DraftLimits { own, shared, .. } = self.limits;
            let room = Grant::of_node(own.max(shared.saturating_sub(all.stored)));
            let (budget, visited) = (Budget::new(self.room, room), &Cell::new(0));
            // A script may have made the arguments, which no node has admitted then.
            if command.spec.ceiling().is_some() {
                budget.claim_room(call.words.len()).map_err(|_| Failure(OOM))?;
            }
            let applying = Applying { now, version, steps: usize::MAX, visited, bug: self.bug };
            let reply = &mut Reply::new(result, call.proto).within(self.room);
            self.runner.run((call, &command), &mut self.keys, (applying, &budget), reply)?;
            if budget.has_refused() {
                return Err(Failure(OOM));
            }
            self.limits.own = own.saturating_sub(budget.stored());
            all.stored += budget.stored();
            return Ok(if reply.is_spent() { self.room } else { budget.claimed() });
        }
        if call.action == Action::Limit {
            self.most = self.most.min(Reader::new(call.words).u32()? as usize);
            return Ok(0);
        }
        let words = buffer.decode(call.words)?;
        let (name, detail) = words.get(0).zip(words.get(1)).ok_or(Malformed)?;
        if call.action == Action::Texts {
            export_texts(name, detail, store, result);
            return Ok(0);
        }
        let key = Key { keyspace: call.keyspace, name };
        self.fetch(key, store)?;
        if call.action == Action::Watch {
            let is_current = Watched::take(&mut Reader::new(detail))?.holds(key, &self.keys, now);
            result.extend((!is_current).then_some(1));
            return Ok(0);
        }
        let fits = copies::make((call.action, key, detail), (&self.keys, now), self.room, result);
        Ok(if fits { 0 } else { self.room })
    }

    fn fetch(&mut self, key: Key<'_>, store: &Store) -> Result<(), Failure> {
        if !self.fetched.insert((key.keyspace, key.name.to_vec())) {
            return Ok(());
        }
        if store.closed().1.has(key.keyspace) {
            return Err(Failure(CLOSED));
        }
        // A key without a lock belongs to another partition.
        if locks_of(store).keys.covers(key.name) {
            self.keys.borrow_key(key, store);
        } else if store.get(key).is_some() {
            return Err(Malformed.into());
        }
        Ok(())
    }
}

fn locks_of(store: &Store) -> Locks<'_> {
    store.locks().expect("a draft lasts as long as its locks")
}

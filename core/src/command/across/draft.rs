//! A draft: the locked keys of a partition, as the calls of a batch have left them so far. Only the
//! leader has it, and it shares large values with the store.

use alloc::vec::Vec;
use core::cell::Cell;

use crate::bytes::{Malformed, Reader, put_bytes};
use crate::command::across::call::{Action, Call, Runner};
use crate::command::across::{MOST_BYTES, TOO_LARGE, copies};
use crate::command::budget::Budget;
use crate::command::closed::CLOSED;
use crate::command::long::keys_of;
use crate::command::run::Applying;
use crate::command::scripts::export_texts;
use crate::command::transaction::Watched;
use crate::config::Bug;
use crate::ids::Key;
use crate::resp::{ArgsBuffer, Reply};
use crate::store::{KeySet, Locks, Store};

const MALFORMED: &str = "ERR malformed call of a transaction";

/// The error for the transaction whose call has ended a draft.
struct Failure(&'static str);

impl From<Malformed> for Failure {
    fn from(_: Malformed) -> Self {
        Self(MALFORMED)
    }
}

/// The draft of one batch.
#[derive(Debug)]
pub(crate) struct Draft {
    /// The keys that calls have named. Locked keys are frozen, so each is fetched on first use.
    keys: Store,
    fetched: KeySet,
    runner: Runner,
    /// The bytes that further calls may return or build.
    room: usize,
    bug: Bug,
}

impl Draft {
    /// The draft of a locked store, whose calls may return or build `room` bytes.
    pub(crate) fn new(store: &Store, room: usize, bug: Bug) -> Self {
        let runner = Runner::new(locks_of(store).version);
        let (keys, room) = (store.scratch(), room.min(MOST_BYTES));
        Self { keys, fetched: KeySet::new(), runner, room, bug }
    }

    /// Runs a round of calls. Returns their results, each with its length. After an error, the
    /// draft is of no more use.
    pub(crate) fn run(&mut self, calls: &[u8], store: &Store) -> Result<Vec<u8>, &'static str> {
        let (mut results, mut result) = (Vec::new(), Vec::new());
        let mut buffer = ArgsBuffer::default();
        for call in Call::list(calls).map_err(|_| MALFORMED)? {
            result.clear();
            let built = self.call(&call, store, &mut buffer, &mut result).map_err(|it| it.0)?;
            // A call that runs out of room uses all of it. It would not fail in the piece.
            self.room = self.room.saturating_sub(built.max(result.len()));
            if self.room == 0 {
                return Err(TOO_LARGE);
            }
            put_bytes(&mut results, &result);
        }
        self.keys.take_events();
        Ok(results)
    }

    /// Returns the bytes that the call has built.
    fn call(
        &mut self,
        call: &Call<'_>,
        store: &Store,
        buffer: &mut ArgsBuffer,
        result: &mut Vec<u8>,
    ) -> Result<usize, Failure> {
        let Locks { at: now, version, .. } = locks_of(store);
        if matches!(call.action, Action::Run | Action::Try) {
            let command = call.command(buffer)?;
            for key in keys_of(command.spec, &command.args, command.keyspace) {
                self.fetch(key, store)?;
            }
            let (budget, visited) = (Budget::new(self.room), &Cell::new(0));
            let applying = Applying { now, version, steps: usize::MAX, visited, bug: self.bug };
            let reply = &mut Reply::new(result, call.proto).within(self.room);
            self.runner.run((call, &command), &mut self.keys, (applying, &budget), reply)?;
            return Ok(if reply.is_spent() { self.room } else { budget.claimed() });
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

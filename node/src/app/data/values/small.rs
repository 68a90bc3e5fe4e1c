//! Writes values that fit into one transaction each.
//!
//! Several values may share a transaction, and thus a commit. Otherwise a node would commit them
//! one by one if they lie in different partitions, or if they are RESTOREs and memory is short.

use std::io;

use super::session::may_pass;
use super::{Refusal, Session, bytes_of, first_error, protocol_error, results_of};
use crate::app::connect::resp::{Connection, Reply, Words};
use crate::app::data::replay::owned;

/// The bytes of a shared transaction: half of the smallest request that a node may be limited to.
pub(in crate::app) const SHARED_BYTES: usize = 512 << 10;
/// The largest number of values in a shared transaction.
const SHARED_VALUES: usize = 1_000;

/// A key, and the commands that give it a value and its TTL.
#[derive(Debug)]
pub(in crate::app) struct Small {
    pub(in crate::app) name: Vec<u8>,
    pub(in crate::app) commands: Vec<Words>,
}

pub(in crate::app) type Settled<'a> = dyn FnMut(usize, &Result<(), Refusal>) + 'a;

/// Writes some values of one keyspace, and returns an outcome for each. `shares` says whether they
/// may share transactions. `settled` gets each outcome at once, with the place of its value.
pub(in crate::app) fn write(
    session: &mut Session<'_>,
    keyspace: u64,
    values: &[Small],
    shares: bool,
    settled: &mut Settled<'_>,
) -> io::Result<Vec<Result<(), Refusal>>> {
    if values.is_empty() {
        return Ok(Vec::new());
    }
    let state = State { shares, may_be_partial: false, outcome: None };
    let mut batch = Batch { values, states: vec![state; values.len()], settled };
    session.persist(keyspace, |connection| {
        while batch.states.iter().any(|state| state.outcome.is_none()) {
            batch.send(connection)?;
        }
        let partial = values.iter().zip(&batch.states).filter(|(_, state)| state.may_be_partial);
        connection.call_many(partial.map(|(value, _)| [b"DEL", &value.name[..]]))
    })?;
    Ok(batch.states.into_iter().filter_map(|state| state.outcome).collect())
}

/// Whether RESTORE has found its key.
pub(in crate::app) fn is_busy(error: &str) -> bool {
    error.starts_with("BUSYKEY")
}

struct Batch<'a> {
    values: &'a [Small],
    /// One for each value.
    states: Vec<State>,
    settled: &'a mut Settled<'a>,
}

#[derive(Clone)]
struct State {
    /// Whether its next attempt may share a transaction.
    shares: bool,
    /// Whether one of its commands has failed while others have run. Nothing takes those back.
    may_be_partial: bool,
    outcome: Option<Result<(), Refusal>>,
}

/// The values of a transaction, or of a single command, which needs none.
#[derive(Default)]
struct Unit {
    places: Vec<usize>,
    commands: usize,
    bytes: usize,
}

impl Batch<'_> {
    /// Sends the values without an outcome in one pipeline. Fails if a later attempt may help.
    fn send(&mut self, connection: &mut Connection) -> io::Result<()> {
        let values = self.values;
        let units = self.units();
        let multi = owned(&[b"MULTI"]);
        let exec = owned(&[b"EXEC"]);
        let commands = units.iter().flat_map(|unit| {
            let writes = unit.places.iter().flat_map(|at| &values[*at].commands);
            let first = unit.is_transaction().then_some(&multi);
            first.into_iter().chain(writes).chain(unit.is_transaction().then_some(&exec))
        });
        let mut open = units.iter().peekable();
        let mut replies = Vec::new();
        let mut outcome = Ok(());
        connection.call_each(commands, |reply| {
            let unit = *open.peek().expect("each command has one reply");
            if let Some(text) = protocol_error(&reply) {
                self.settle(unit, &Err(text))?;
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
            replies.push(reply);
            if replies.len() < unit.replies() {
                return Ok(());
            }
            open.next();
            let replies = std::mem::take(&mut replies);
            let results = if unit.is_transaction() { results_of(replies) } else { Ok(replies) };
            if let Err(error) = self.settle(unit, &results) {
                outcome = Err(error);
            }
            Ok(())
        })?;
        outcome
    }

    /// The values without an outcome, in transactions that every node accepts.
    fn units(&self) -> Vec<Unit> {
        let mut units: Vec<Unit> = Vec::new();
        for (at, (value, state)) in self.values.iter().zip(&self.states).enumerate() {
            if state.outcome.is_some() {
                continue;
            }
            let bytes: usize = value.commands.iter().map(|words| bytes_of(words)).sum();
            let has_room = |last: &Unit| {
                let is_shared = state.shares && self.states[last.places[0]].shares;
                is_shared && last.places.len() < SHARED_VALUES && last.bytes + bytes <= SHARED_BYTES
            };
            let mut unit = units.pop_if(|last| has_room(last)).unwrap_or_default();
            unit.places.push(at);
            unit.commands += value.commands.len();
            unit.bytes += bytes;
            units.push(unit);
        }
        units
    }

    /// Takes the result of each command of a unit, or the error of its transaction.
    fn settle(&mut self, unit: &Unit, results: &Result<Vec<Reply>, String>) -> io::Result<()> {
        let mut outcome = Ok(());
        let mut start = 0;
        for &at in &unit.places {
            let count = self.values[at].commands.len();
            let state = &mut self.states[at];
            let error = match results {
                Ok(results) => {
                    let own = &results[start..start + count];
                    let has_run = own.iter().any(|it| !matches!(it, Reply::Error(_)));
                    let error = first_error(own);
                    state.may_be_partial = error.is_some() && (has_run || state.may_be_partial);
                    error
                }
                Err(error) => Some(error.clone()),
            };
            start += count;
            match error {
                Some(error) if may_pass(&error) => outcome = Err(io::Error::other(error)),
                // One value can fail a whole transaction, as for a missing right.
                Some(error) if unit.places.len() > 1 && !is_busy(&error) => state.shares = false,
                error => {
                    let own = state.outcome.insert(error.map_or(Ok(()), Err));
                    (self.settled)(at, own);
                }
            }
        }
        outcome
    }
}

impl Unit {
    fn is_transaction(&self) -> bool {
        self.commands > 1
    }

    fn replies(&self) -> usize {
        if self.is_transaction() { self.commands + 2 } else { 1 }
    }
}

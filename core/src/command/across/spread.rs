//! Turns one command into calls, and their results into its reply. No command has a second
//! implementation here: participants run its usual function.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::across::call::{Action, Call, Command};
use crate::command::across::rounds::{Calls, Rounds, encode};
use crate::command::across::{MOST_BYTES, copies};
use crate::command::long::keys_of;
use crate::command::merge::merge;
use crate::command::operation::check;
use crate::command::scope::{Merge, Scope};
use crate::command::spec::KeySpec;
use crate::command::spec::access::{ACCESS, DELETE, RO};
use crate::command::streams::read::places_of_streams;
use crate::ids::{Key, PartitionId};
use crate::resp::{Args, ArgsBuffer, Proto, Reply, Value, decode};

/// The reply to a command that needs no further calls.
#[derive(Debug)]
pub(super) enum Pending {
    Ready(Vec<u8>),
    /// Each of these calls gives it.
    Agreed(Calls),
    /// The parts of a split command, and the part of each key.
    Split(Calls, Merge, Vec<usize>),
    /// One call for each stream.
    Streams(Calls),
}

impl Pending {
    /// Writes the reply. `None`: its calls have no results yet.
    pub(super) fn put(
        &self,
        rounds: &Rounds,
        reply: &mut Reply<'_>,
    ) -> Option<Result<(), Malformed>> {
        let calls = match self {
            Self::Ready(bytes) => {
                reply.raw(bytes);
                return Some(Ok(()));
            }
            Self::Agreed(calls) | Self::Split(calls, ..) | Self::Streams(calls) => calls,
        };
        let parts: Vec<&[u8]> = rounds.results(calls)?.iter().map(Vec::as_slice).collect();
        Some(match self {
            Self::Split(_, how, order) => merge(*how, &parts, order.iter().copied(), reply),
            Self::Streams(_) => merge_streams(&parts, reply),
            _ if parts.iter().any(|part| *part != parts[0]) => Err(Malformed),
            _ => merge(Merge::First, &parts[..1], core::iter::empty(), reply),
        })
    }
}

/// A key of a command.
#[derive(Clone, Copy, Debug)]
struct Named<'a> {
    key: Key<'a>,
    home: PartitionId,
    /// Its position among the arguments.
    at: usize,
    spec: &'static KeySpec,
}

/// A command whose keys lie in several partitions.
struct Spread<'a> {
    command: &'a Command,
    args: Args<'a>,
    keys: Vec<Named<'a>>,
}

/// Adds the calls of a command. `None`: it has added a `probe`, and needs its results to go on.
pub(super) fn spread(
    command: &Command,
    probe: &mut Option<Calls>,
    rounds: &mut Rounds,
) -> Option<Pending> {
    let (spec, mut buffer) = (command.spec, ArgsBuffer::default());
    let args = command.args(&mut buffer);
    if command.writes()
        && let Err(refusal) = check(spec, &args)
    {
        let mut bytes = Vec::new();
        refusal.put(&mut Reply::new(&mut bytes, command.proto));
        return Some(Pending::Ready(bytes));
    }
    // The one argument of MOVE names two keys.
    let keys = keys_of(spec, &args, command.keyspace).zip(spec.keys_in(&args).cycle());
    let named = |(key, (at, spec))| Named { key, home: rounds.partitioning.home_of(key), at, spec };
    let spread = Spread { command, args, keys: keys.map(named).collect() };

    // A read with a wrong count of keys gets its error from any participant.
    let any = *rounds.sites.keys().next().expect("a transaction has a participant");
    let first = spread.keys.first().map_or(any, |named| named.home);
    let pending = match (spec.scope, spec.keys) {
        _ if spread.keys.iter().all(|named| named.home == first) => spread.run_at(first, rounds),
        (Scope::SplitRead(how) | Scope::SplitWrite(how), _) => spread.split(how, rounds),
        _ if spec.may_wait_for_entries() => spread.read_streams(probe, rounds)?,
        (_, [keys]) if keys.access & DELETE != 0 => spread.pop_from_first(probe, rounds)?,
        _ => spread.run_with_copies(probe, rounds)?,
    };
    *probe = None;
    Some(pending)
}

impl<'a> Spread<'a> {
    fn run_at(&self, home: PartitionId, rounds: &mut Rounds) -> Pending {
        let (call, writes) = (self.command.call(), self.command.writes());
        Pending::Agreed(rounds.collect(|rounds| rounds.add(home, &call, writes)))
    }

    /// MGET, DEL and their like: each partition gets its own keys.
    fn split(&self, how: Merge, rounds: &mut Rounds) -> Pending {
        let mut parts: BTreeMap<PartitionId, Vec<&[u8]>> = BTreeMap::new();
        for Named { home, at, spec, .. } in &self.keys {
            let words = parts.entry(*home).or_insert_with(|| [self.args.at(0)].into());
            words.extend((*at..at + spec.step()).map(|at| self.args.at(at)));
        }
        let homes: Vec<PartitionId> = parts.keys().copied().collect();
        let order = self.keys.iter().map(|it| homes.partition_point(|home| *home < it.home));
        let calls = rounds.collect(|rounds| {
            for (home, words) in &parts {
                let call = Call { words: &encode(words), ..self.command.call() };
                rounds.add(*home, &call, self.command.writes());
            }
        });
        Pending::Split(calls, how, order.collect())
    }

    /// XREAD and XREADGROUP: one call for each stream. No stream may deliver if another one fails,
    /// so the write is tried first.
    fn read_streams(&self, probe: &mut Option<Calls>, rounds: &mut Rounds) -> Option<Pending> {
        let writes = self.command.writes();
        let Some(places) = places_of_streams(&self.args, writes) else {
            return Some(self.run_at(self.keys[0].home, rounds));
        };
        let add_all = |action, rounds: &mut Rounds| {
            for Named { key, home, at, .. } in &self.keys {
                let stream = [key.name, self.args.at(at + places.len())];
                let words: Vec<_> = self.args.iter().take(places.start).chain(stream).collect();
                let call = Call { action, words: &encode(&words), ..self.command.call() };
                if rounds.bytes <= MOST_BYTES {
                    rounds.add(*home, &call, writes && action == Action::Run);
                }
            }
        };
        if writes {
            let tries = probe.get_or_insert_with(|| rounds.collect(|it| add_all(Action::Try, it)));
            if let Some(error) = rounds.results(tries)?.iter().find(|it| it.starts_with(b"-")) {
                return Some(Pending::Ready(error.clone()));
            }
        }
        Some(Pending::Streams(rounds.collect(|rounds| add_all(Action::Run, rounds))))
    }

    /// BLPOP and its like stop at the first key that exists. So its partition needs no other.
    fn pop_from_first(&self, probe: &mut Option<Calls>, rounds: &mut Rounds) -> Option<Pending> {
        let look = |rounds: &mut Rounds| {
            self.keys.iter().for_each(|named| rounds.look(Action::CopyType, named.key, b""));
        };
        let types = probe.get_or_insert_with(|| rounds.collect(look));
        let first = rounds.results(types)?.iter().position(|copy| !copy.is_empty());
        Some(self.run_at(self.keys[first.unwrap_or(0)].home, rounds))
    }

    /// Each partition that the command writes runs it, with copies of the other keys. For a read,
    /// the partition of the first key does.
    fn run_with_copies(&self, probe: &mut Option<Calls>, rounds: &mut Rounds) -> Option<Pending> {
        let written = self.keys.iter().filter(|named| named.spec.access & RO == 0);
        let mut runners: BTreeSet<PartitionId> = written.map(|named| named.home).collect();
        runners.extend(runners.is_empty().then_some(self.keys[0].home));
        let is_needed = |named: &&Named<'_>| runners.iter().any(|runner| *runner != named.home);
        let needed: BTreeMap<_, _> =
            self.keys.iter().filter(is_needed).map(|it| (it.key, it)).collect();
        let look = |rounds: &mut Rounds| {
            for named in needed.values() {
                let (action, member) = self.copy_of(named);
                rounds.look(action, named.key, member);
            }
        };
        let looks = probe.get_or_insert_with(|| rounds.collect(look));
        let found = rounds.results(looks)?.to_vec();

        Some(Pending::Agreed(rounds.collect(|rounds| {
            for runner in &runners {
                let (mut words, mut foreign) = (self.args.iter().collect::<Vec<_>>(), Vec::new());
                if let Some(gap) = rounds.lock_gap {
                    copies::put_gap(gap.as_millis(), &mut foreign);
                }
                for (named, copy) in needed.values().zip(&found).filter(|it| it.0.home != *runner) {
                    copies::put(named.key, copy, &mut foreign);
                    // MSETNX needs the values of its own keys only.
                    words[named.at + 1..named.at + named.spec.step()].fill(b"");
                }
                let call = Call { words: &encode(&words), copies: &foreign, ..self.command.call() };
                rounds.add(*runner, &call, self.command.writes());
                if rounds.bytes > MOST_BYTES {
                    break;
                }
            }
        })))
    }

    /// How much of a key the command can notice, and the member if that is all.
    fn copy_of(&self, named: &Named<'_>) -> (Action, &'a [u8]) {
        let is_source =
            named.spec.access & ACCESS != 0 && named.key.keyspace == self.command.keyspace;
        let action = match self.command.spec.name {
            _ if !is_source => Action::CopyType,
            "smove" => return (Action::CopyMember, self.args.at(3)),
            "lmove" | "blmove" if self.args.at(3).eq_ignore_ascii_case(b"LEFT") => Action::CopyLeft,
            "lmove" | "blmove" | "rpoplpush" | "brpoplpush" => Action::CopyRight,
            _ => Action::CopyValue,
        };
        (action, b"")
    }
}

/// Joins the replies of XREAD or XREADGROUP for single streams.
fn merge_streams(parts: &[&[u8]], reply: &mut Reply<'_>) -> Result<(), Malformed> {
    let (mut served, mut last_ids) = (Vec::new(), Vec::new());
    for part in parts {
        match decode(part)?.ok_or(Malformed)?.0 {
            Value::Array(stream) | Value::Map(stream) => served.push(stream.encoded()),
            Value::Simple(id) => last_ids.push(core::str::from_utf8(id).map_err(|_| Malformed)?),
            Value::Null => {}
            _ => {
                reply.raw(part);
                return Ok(());
            }
        }
    }
    match (served.len(), reply.proto()) {
        (0, _) if last_ids.is_empty() => reply.null_array(),
        (0, _) => reply.simple(&last_ids.join(" ")),
        (count, Proto::Resp2) => reply.array(count),
        (count, _) => reply.map(count),
    }
    reply.raw(&served.concat());
    Ok(())
}

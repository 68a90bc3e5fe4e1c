//! Turns one command into calls. No command has a second implementation here: participants run its
//! usual function.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString as _;
use alloc::vec::Vec;

use crate::bytes::Reader;
use crate::command::across::call::{Action, Call, Command};
use crate::command::across::pending::Pending;
use crate::command::across::rounds::{Calls, Rounds, encode};
use crate::command::across::{copies, derived, query};
use crate::command::cursor::Cursor;
use crate::command::long::keys_of;
use crate::command::operation::check;
use crate::command::scope::{Merge, Scope};
use crate::command::search::Inquiry;
use crate::command::sort::patterns;
use crate::command::spec::KeySpec;
use crate::command::spec::access::{ACCESS, DELETE, RO};
use crate::command::transaction::Queued;
use crate::command::types::json::{self, FirstError};
use crate::command::types::streams::read::split_by_stream;
use crate::ids::{Key, PartitionId};
use crate::resp::{Args, ArgsBuffer, Reply};
use crate::rope::{Bytes, Rope};

type Copies<'k> = BTreeMap<Key<'k>, Bytes>;

/// What a command has to know before it can make its last calls.
#[derive(Debug, Default)]
pub(super) struct Probe {
    /// The calls whose results it awaits.
    calls: Option<Calls>,
    /// The partition with most bytes of the sources.
    heaviest: Option<PartitionId>,
    /// Whether that has got the call that derives the result.
    is_deriving: bool,
    /// The names that the patterns of SORT form.
    formed: Option<Bytes>,
    /// The progress of a JSON.MSET that fails.
    first_error: Option<FirstError>,
    /// The progress of a query.
    pub(super) inquiry: Option<Box<Inquiry>>,
}

impl Probe {
    /// Lets `add` add calls. When it is asked again after their round, it gives their results.
    pub(super) fn ask(
        &mut self,
        rounds: &mut Rounds,
        add: impl FnOnce(&mut Rounds),
    ) -> Option<Vec<Bytes>> {
        let calls = self.calls.get_or_insert_with(|| rounds.collect(add));
        let results =
            if calls.start == calls.end { Vec::new() } else { rounds.take_results(calls)? };
        self.calls = None;
        Some(results)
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

/// Adds the calls of a command. `None`: it needs the results of its `probe` to go on.
pub(super) fn spread(command: &Command, probe: &mut Probe, rounds: &mut Rounds) -> Option<Pending> {
    let spec = command.spec;
    if spec.is_query() {
        return query::spread(command, probe, rounds);
    }
    let mut buffer = ArgsBuffer::default();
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
    let partitioning = &rounds.terms.partitioning;
    let named = |(key, (at, spec))| Named { key, home: partitioning.home_of(key), at, spec };
    let spread = Spread { command, args, keys: keys.map(named).collect() };

    // A read with a wrong count of keys gets its error from any participant.
    let first = spread.keys.first().map_or_else(|| rounds.any_site(), |named| named.home);
    Some(match (spec.scope, spec.keys) {
        (Scope::Scan, _) => spread.scan(rounds),
        (Scope::EveryRead(how) | Scope::EveryWrite(how), _) => spread.run_everywhere(how, rounds),
        (Scope::RandomKey, _) => spread.draw(rounds),
        _ if !patterns(spec, &args).is_empty() => spread.sort(probe, rounds)?,
        _ if spread.keys.iter().all(|named| named.home == first) => spread.run_at(first, rounds),
        (Scope::SplitRead(how) | Scope::SplitWrite(how), _) => spread.split(how, rounds),
        _ if spec.id == json::MGET => spread.split(Merge::ByKey, rounds),
        _ if spec.id == json::MSET => spread.set_documents(probe, rounds)?,
        _ if spec.may_wait_for_entries() => spread.read_streams(probe, rounds)?,
        (_, [keys]) if keys.access & DELETE != 0 => spread.pop_from_first(probe, rounds)?,
        _ => spread.run_with_copies(probe, rounds)?,
    })
}

impl<'a> Spread<'a> {
    fn run_at(&self, home: PartitionId, rounds: &mut Rounds) -> Pending {
        let call = self.command.call();
        let writes = self.command.writes();
        Pending::Agreed(rounds.collect(|rounds| rounds.add(home, &call, writes)))
    }

    /// KEYS, FLUSHDB and their like: each partition of the keyspace runs it.
    fn run_everywhere(&self, how: Merge, rounds: &mut Rounds) -> Pending {
        let command = self.command;
        let homes = command.reach(&rounds.terms.partitioning);
        let add = |rounds: &mut Rounds| {
            for id in homes {
                rounds.add(id, &command.call(), command.writes());
            }
        };
        let calls = rounds.collect(add);
        Pending::Split(calls, how, Vec::new())
    }

    /// RANDOMKEY: each partition of the keyspace counts its keys, and draws one.
    fn draw(&self, rounds: &mut Rounds) -> Pending {
        let draw = self.command.call();
        let count = Call { words: &encode(&[b"DBSIZE"]), ..draw };
        let homes = self.command.reach(&rounds.terms.partitioning);
        let rule = Merge::Drawn(rounds.seed());
        let add = |rounds: &mut Rounds| {
            for id in homes {
                rounds.add(id, &count, false);
                rounds.add(id, &draw, false);
            }
        };
        Pending::Split(rounds.collect(add), rule, Vec::new())
    }

    /// SCAN goes on in the partition of its cursor. After a resharding, it begins again.
    fn scan(&self, rounds: &mut Rounds) -> Pending {
        let partitioning = rounds.terms.partitioning;
        let keyspace = self.command.keyspace;
        let is_current = |cursor: &Cursor| cursor.partition.is_none_or(|id| partitioning.has(id));
        let parsed = Cursor::parse(self.args.at(1)).ok();
        let cursor = parsed.filter(is_current).unwrap_or(Cursor::ZERO);
        let id = cursor.partition.or(partitioning.whole(keyspace)).unwrap_or(partitioning.first());
        let place = cursor.place.to_string();
        let mut words = self.args.iter().collect::<Vec<_>>();
        // The participant refuses a malformed cursor.
        if parsed.is_some() {
            words[1] = place.as_bytes();
        }
        let call = Call { words: &encode(&words), ..self.command.call() };
        Pending::Step(rounds.collect(|rounds| rounds.add(id, &call, false)), id, keyspace)
    }

    /// MGET, DEL and their like: each partition gets its own keys.
    fn split(&self, how: Merge, rounds: &mut Rounds) -> Pending {
        let parts = self.parts_of(&self.keys);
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

    /// The command for each partition, with only those of some keys that lie there.
    fn parts_of(&self, keys: &[Named<'a>]) -> BTreeMap<PartitionId, Vec<&'a [u8]>> {
        let mut parts: BTreeMap<PartitionId, Vec<&[u8]>> = BTreeMap::new();
        for Named { home, at, spec, .. } in keys {
            let words = parts.entry(*home).or_insert_with(|| [self.args.at(0)].into());
            words.extend((*at..at + spec.step()).map(|at| self.args.at(at)));
        }
        // The path of JSON.MGET stands behind all keys.
        let end = self.keys.last().map_or(0, |last| last.at + last.spec.step());
        for words in parts.values_mut() {
            words.extend(self.args.iter().skip(end));
        }
        parts
    }

    /// JSON.MSET: no document may change if another one fails, so each partition tries its part
    /// first. Its keys share one limit of steps, so a try of each key alone would prove nothing.
    fn set_documents(&self, probe: &mut Probe, rounds: &mut Rounds) -> Option<Pending> {
        loop {
            let tried = probe.first_error.as_ref().map_or(self.keys.len(), FirstError::middle);
            let try_each = |rounds: &mut Rounds| {
                for (home, words) in self.parts_of(&self.keys[..tried]) {
                    let words = &encode(&words);
                    rounds.add(
                        home,
                        &Call { action: Action::Try, words, ..self.command.call() },
                        false,
                    );
                }
            };
            let mut errors = probe.ask(rounds, try_each)?;
            errors.retain(|it| it.starts_with(b"-"));
            if errors.is_empty() && probe.first_error.is_none() {
                return Some(self.split(Merge::AllOk, rounds));
            }
            if let Some(error) = probe.first_error.get_or_insert_default().narrow(tried, errors) {
                return Some(Pending::Ready(error.into()));
            }
        }
    }

    /// XREAD and XREADGROUP: one call for each stream. No stream may deliver if another one fails,
    /// so the write is tried first.
    fn read_streams(&self, probe: &mut Probe, rounds: &mut Rounds) -> Option<Pending> {
        let writes = self.command.writes();
        let split = || split_by_stream(&self.args, writes);
        if split().is_none() {
            return Some(self.run_at(self.keys[0].home, rounds));
        }
        let add_all = |action, rounds: &mut Rounds| {
            for (Named { home, .. }, words) in self.keys.iter().zip(split().into_iter().flatten()) {
                let call = Call { action, words: &encode(&words), ..self.command.call() };
                rounds.add(*home, &call, writes && action == Action::Run);
                if rounds.is_too_large() {
                    break;
                }
            }
        };
        if writes {
            let tries = probe.ask(rounds, |rounds| add_all(Action::Try, rounds))?;
            if let Some(error) = tries.into_iter().find(|it| it.starts_with(b"-")) {
                return Some(Pending::Ready(error.into()));
            }
        }
        Some(Pending::Streams(rounds.collect(|rounds| add_all(Action::Run, rounds))))
    }

    /// BLPOP and its like stop at the first key that exists. So its partition needs no other.
    fn pop_from_first(&self, probe: &mut Probe, rounds: &mut Rounds) -> Option<Pending> {
        let look = |rounds: &mut Rounds| {
            self.keys.iter().for_each(|named| rounds.look(Action::CopyType, named.key, b""));
        };
        let first = probe.ask(rounds, look)?.iter().position(|copy| !copy.is_empty());
        Some(self.run_at(self.keys[first.unwrap_or(0)].home, rounds))
    }

    /// Each partition that the command writes runs it, with copies of the other keys. A read runs
    /// where most of its bytes are.
    fn run_with_copies(&self, probe: &mut Probe, rounds: &mut Rounds) -> Option<Pending> {
        let mut runners = self.written_homes();
        let Command { spec, keyspace, .. } = *self.command;
        let destination = derived::destination(&Queued { spec, keyspace, args: self.args });
        if let Some(destination) = destination {
            return self.select(destination, probe, rounds);
        }
        if runners.is_empty() && probe.heaviest.is_none() {
            let (runner, sources) = self.weigh(probe, rounds)?;
            if let Some(pending) = self.run_if_small(runner, &sources, rounds) {
                return Some(pending);
            }
        }
        runners.extend(runners.is_empty().then(|| probe.heaviest.unwrap_or(self.keys[0].home)));
        let copies = self.copy(&runners, &[], probe, rounds)?;
        Some(self.run_beside(&copies, &runners, rounds))
    }

    /// A selection from large sources is [`derived`] where most of their bytes are.
    fn select(&self, key: Key<'_>, probe: &mut Probe, rounds: &mut Rounds) -> Option<Pending> {
        let home = rounds.terms.partitioning.home_of(key);
        if probe.heaviest.is_none() {
            let (_, sources) = self.weigh(probe, rounds)?;
            if let Some(pending) = self.run_if_small(home, &sources, rounds) {
                return Some(pending);
            }
        }
        let runner = probe.heaviest.expect("they are weighed");
        let mut copies = Copies::new();
        if !probe.is_deriving {
            copies = self.copy(&[runner].into(), &[], probe, rounds)?;
        }
        if runner == home {
            return Some(self.run_beside(&copies, &[home].into(), rounds));
        }
        probe.is_deriving = true;
        let add = |action, partition, copies: &Copies<'_>, rounds: &mut Rounds| {
            let call = Call { action, ..self.command.call() };
            let copies = join(copies, rounds);
            rounds.add_with_copies(partition, &call, &copies, action == Action::Replace);
        };
        let results = probe.ask(rounds, |rounds| add(Action::Derive, runner, &copies, rounds))?;
        Some(derived::copy_in(&results[0]).map_or_else(Pending::Ready, |copy| {
            let result = [(key, copy)].into();
            Pending::Agreed(rounds.collect(|rounds| add(Action::Replace, home, &result, rounds)))
        }))
    }

    /// The partition with most bytes of the sources, and their copies. Large ones have only a size.
    fn weigh(&self, probe: &mut Probe, rounds: &mut Rounds) -> Option<(PartitionId, Copies<'a>)> {
        let sources = self.keys.iter().filter(|it| it.spec.access & RO != 0);
        let homes: BTreeMap<_, _> = sources.map(|it| (it.key, it.home)).collect();
        let look = |rounds: &mut Rounds| {
            for key in homes.keys() {
                rounds.look(Action::CopySmall, *key, b"");
            }
        };
        let found = probe.ask(rounds, look)?;
        let mut bytes = BTreeMap::new();
        for (home, copy) in homes.values().zip(&found) {
            *bytes.entry(*home).or_insert(0) += copies::size_in(copy).unwrap_or(copy.len() as u64);
        }
        let heaviest = bytes.into_iter().max_by_key(|it| it.1).expect("it has sources").0;
        Some((*probe.heaviest.insert(heaviest), homes.into_keys().zip(found).collect()))
    }

    /// Lets a partition run the command, if the `sources` of [`Self::weigh`] have what it lacks.
    fn run_if_small(
        &self,
        runner: PartitionId,
        sources: &Copies<'a>,
        rounds: &mut Rounds,
    ) -> Option<Pending> {
        let mut foreign = self.keys.iter().filter(|it| it.home != runner);
        let are_small = foreign.all(|it| copies::size_in(&sources[&it.key]).is_none());
        are_small.then(|| self.run_beside(sources, &[runner].into(), rounds))
    }

    /// SORT with patterns gets copies of all keys that they form, wherever those lie.
    fn sort(&self, probe: &mut Probe, rounds: &mut Rounds) -> Option<Pending> {
        let source = self.keys[0];
        let call = Call { action: Action::Formed, ..self.command.call() };
        let formed = match probe.formed.take() {
            Some(formed) => formed,
            None => probe.ask(rounds, |rounds| rounds.add(source.home, &call, false))?.remove(0),
        };
        let mut reader = Reader::new(&formed);
        let names = core::iter::from_fn(|| reader.short().ok());
        let keys: Vec<_> = names.map(|name| Key { name, ..source.key }).collect();
        let runners = [self.written_homes().first().copied().unwrap_or(source.home)].into();
        let copies = self.copy(&runners, &keys, probe, rounds);
        let pending = copies.map(|copies| self.run_beside(&copies, &runners, rounds));
        probe.formed = Some(formed);
        pending
    }

    fn written_homes(&self) -> BTreeSet<PartitionId> {
        self.keys.iter().filter(|it| it.spec.access & RO == 0).map(|it| it.home).collect()
    }

    /// Copies of the named keys that some runner lacks, and of the `formed` ones.
    fn copy<'k>(
        &self,
        runners: &BTreeSet<PartitionId>,
        formed: &[Key<'k>],
        probe: &mut Probe,
        rounds: &mut Rounds,
    ) -> Option<Copies<'k>>
    where
        'a: 'k,
    {
        let mut needed: BTreeMap<Key<'k>, (Action, &[u8])> = BTreeMap::new();
        for named in self.keys.iter().filter(|it| runners.iter().any(|runner| *runner != it.home)) {
            // A key may be both the source and the destination.
            let new = self.copy_of(named);
            let known = needed.get(&named.key);
            needed.insert(
                named.key,
                known.copied().filter(|_| new.0 == Action::CopyType).unwrap_or(new),
            );
        }
        let unnamed = formed.iter().filter(|key| self.keys.iter().all(|it| it.key != **key));
        needed.extend(unnamed.map(|key| (*key, (Action::CopyValue, &b""[..]))));
        let look = |rounds: &mut Rounds| {
            for (key, (action, member)) in &needed {
                rounds.look(*action, *key, member);
            }
        };
        let found = probe.ask(rounds, look)?;
        Some(needed.into_keys().zip(found).collect())
    }

    /// Lets each runner run the command, with the copies of all keys but its own named ones.
    fn run_beside(
        &self,
        copies: &Copies<'_>,
        runners: &BTreeSet<PartitionId>,
        rounds: &mut Rounds,
    ) -> Pending {
        Pending::Agreed(rounds.collect(|rounds| {
            for runner in runners {
                let mut words = self.args.iter().collect::<Vec<_>>();
                let mut own = BTreeSet::new();
                for named in &self.keys {
                    if named.home == *runner {
                        own.insert(named.key);
                    } else {
                        // MSETNX needs the values of its own keys only.
                        words[named.at + 1..named.at + named.spec.step()].fill(b"");
                    }
                }
                let foreign = join(copies.iter().filter(|(key, _)| !own.contains(key)), rounds);
                let call = Call { words: &encode(&words), ..self.command.call() };
                rounds.add_with_copies(*runner, &call, &foreign, self.command.writes());
                if rounds.is_too_large() {
                    break;
                }
            }
        }))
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

/// The copies of a call.
fn join<'c, 'k: 'c>(
    all: impl IntoIterator<Item = (&'c Key<'k>, &'c Bytes)>,
    rounds: &Rounds,
) -> Rope {
    let mut joined = Rope::default();
    if let Some(gap) = rounds.lock_gap {
        copies::put_gap(gap.as_millis(), joined.tail());
    }
    for (key, copy) in all {
        copies::put(*key, copy, &mut joined);
    }
    joined
}

//! A [read across partitions](super::read) whose commands need copies of foreign keys, or that
//! watches keys. The client's engine makes the calls of the coordinator itself, a round in each
//! pass.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::bytes::Reader;
use crate::command::across::draft::{Draft, DraftLimits, Ran};
use crate::command::across::execution::Execution;
use crate::command::across::horizons::{Horizon, Horizons};
use crate::command::across::read::{Parts, Pass};
use crate::command::across::rounds::{Rounds, Terms};
use crate::command::run::{Done, Run, Stop, View};
use crate::command::spec::Spec;
use crate::command::table::CommandId;
use crate::command::transaction::{MALFORMED, Transaction};
use crate::headroom::Drafted;
use crate::ids::{Keyspace, PartitionId};
use crate::resp::{Args, Proto, Reply, Value, decode};
use crate::ring::{Level, Ring};
use crate::store::Version;
use crate::time::Span;

/// The read of one partition: `calls_ro numkeys key [key ...] most calls`. Its row is not in the
/// table, so only an engine can send it.
pub(in crate::command) static CALLS_RO: Spec = Spec {
    name: "calls_ro",
    arity: -5,
    run: Run::Read(calls_ro),
    level: Level::RELEASE_0_4,
    is_random: true,
    ..*CommandId::named("sintercard").spec()
};

/// One attempt at such a read.
#[derive(Debug)]
pub(super) struct Dependent {
    keyspace: Keyspace,
    execution: Execution,
    rounds: Rounds,
    /// The names of each partition's keys, and its horizon in all rounds.
    sites: BTreeMap<PartitionId, (Vec<Vec<u8>>, Horizon)>,
}

impl Dependent {
    /// `None` unless it reads only keys that it names, in one keyspace.
    pub(super) fn new(
        (args, proto): (&Args<'_>, Proto),
        transaction: &Transaction<'_>,
        (ring, horizons): (&Ring, &Horizons),
        max: usize,
    ) -> Option<Self> {
        let partitioning = *ring.partitioning();
        let keys = transaction.keys()?;
        let keyspaces = transaction.commands.iter().map(|command| command.keyspace);
        let mut keyspaces: BTreeSet<_> =
            keys.iter().map(|it| it.keyspace).chain(keyspaces).collect();
        let keyspace =
            keyspaces.pop_first().filter(|_| keyspaces.is_empty() && !keys.is_empty())?;
        let terms = Terms { partitioning, is_whole: false, max, tells_most: false, seed: 0 };
        let mut rounds = Rounds::new(terms);
        let mut sites = BTreeMap::new();
        for key in keys {
            let home = partitioning.home_of(key);
            let (names, _) = sites.entry(home).or_insert((Vec::new(), horizons.of(home)));
            names.push(key.name.to_vec());
        }
        for id in sites.keys() {
            rounds.join(*id, Vec::new());
        }
        let execution = Execution::new(args, proto, ring, 0);
        let mut read = Self { keyspace, execution, rounds, sites };
        (read.execution.runs() && matches!(read.advance(), Pass::Next)).then_some(read)
    }

    pub(super) fn memory(&self) -> usize {
        self.rounds.bytes
    }

    /// The reads of the present round.
    pub(super) fn parts(&self) -> Parts {
        let mut parts = Parts::default();
        let max = (self.rounds.terms.max as u64).to_le_bytes();
        for id in self.awaited() {
            let (names, horizon) = &self.sites[&id];
            let count = names.len().to_string();
            let calls = self.rounds.sites[&id].calls.to_vec();
            let head = [CALLS_RO.name.as_bytes(), count.as_bytes()];
            let names = names.iter().map(Vec::as_slice);
            let words = head.into_iter().chain(names).chain([&max[..], &calls]);
            parts.add((id, *horizon), (&CALLS_RO, self.keyspace, Proto::Resp2), words);
        }
        parts
    }

    fn awaited(&self) -> Vec<PartitionId> {
        self.rounds.sites.iter().filter(|(_, site)| site.is_awaited()).map(|(id, _)| *id).collect()
    }

    /// Takes their replies. The read began this long `ago`.
    pub(super) fn take(&mut self, replies: &[&[u8]], ago: Span) -> Pass {
        for (id, reply) in self.awaited().into_iter().zip(replies) {
            let Ok(Some((Value::Array(mut items), _))) = decode(reply) else { return Pass::Unfit };
            let Some(Value::Bulk(results)) = items.next() else { return Pass::Unfit };
            let round = Some(self.rounds.sites[&id].round);
            if self.rounds.take((id, round), &results.to_vec().into()).is_err() {
                return Pass::Unfit;
            }
        }
        self.rounds.lock_gap = Some(ago);
        self.advance()
    }

    fn advance(&mut self) -> Pass {
        let Self { execution, rounds, .. } = self;
        if rounds.is_too_large()
            || execution.advance(rounds, None).is_err()
            || rounds.is_too_large()
        {
            return Pass::Unfit;
        }
        if rounds.is_waiting() {
            return Pass::Next;
        }
        execution.conclude(rounds, &mut Vec::new()).map_or(Pass::Unfit, Pass::Reply)
    }
}

/// Replies with the results of the calls, as the only string of an array. An engine of release 0.7
/// expects a string, and so submits its read.
fn calls_ro<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let View { store, reading, .. } = *view;
    reading.settle((2..args.len() - 2).map(|at| view.key(args.at(at))), store)?;
    view.afford(args.len())?;
    let max = Reader::new(args.at(args.len() - 2)).u64().map_err(|_| MALFORMED)?;
    let limits = DraftLimits { max: max as usize, own: usize::MAX, shared: 0 };
    let mut draft = Draft::at((reading.clock, Version(reading.seed)), store, limits);
    draft.begin(args.at(args.len() - 1).to_vec());
    match draft.run(store, &mut Drafted::default(), (reading.steps, &Cell::new(0))) {
        Ran::Done(results) => {
            reply.array(1);
            reply.bulk(&results);
            Ok(())
        }
        Ran::Long => Err(Stop::Long),
        Ran::Failed(error) => Err(error.into()),
    }
}

//! A read across partitions, without coordinator, locks or log.
//!
//! The client's engine makes the calls of the transaction in *passes*. In each pass, every
//! partition answers one linearizable read with the results and a *stamp* of the keys.
//!
//! **Invariant: the reply leaves only after two or more passes with equal stamps.** Then no key has
//! changed between the end of the first pass and the start of the last, and none was locked at
//! either. So all results held at once.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;
use core::cell::Cell;

use xxhash_rust::xxh3::xxh3_128;

use crate::bytes::{Reader, put_u64};
use crate::command::across::draft::{Draft, DraftLimits, Ran};
use crate::command::across::execution::Execution;
use crate::command::across::rounds::{Rounds, Terms, encode};
use crate::command::run::{Done, Run, Stop, View};
use crate::command::spec::Spec;
use crate::command::table::CommandId;
use crate::command::transaction::{MALFORMED, Transaction};
use crate::ids::{Key, Keyspace, PartitionId};
use crate::resp::{Args, Proto, Reply, Value, decode};
use crate::ring::{Level, Ring};
use crate::room::Drafted;
use crate::store::{Type, Version};
use crate::time::Span;

/// The stamp of the keys that exist, and that of the missing ones.
type Stamp = [u8; 32];

/// The read of one pass: `calls_ro numkeys key [key ...] most calls`. Its row is not in the table,
/// so only an engine can send it.
pub(in crate::command) static CALLS_RO: Spec = Spec {
    name: "calls_ro",
    arity: -5,
    run: Run::Read(calls_ro),
    level: Level::RELEASE_0_4,
    is_random: true,
    ..*CommandId::named("sintercard").spec()
};

/// What a read needs next.
#[derive(Debug)]
pub(crate) enum Pass {
    /// The replies to the reads of [`ReadAcross::pass`].
    Next,
    /// Nothing: this is its reply.
    Reply(Vec<u8>),
    /// Another attempt, because a key has changed.
    Conflict,
    /// The coordinator, because a partition has replied with an error, or the values are too large.
    Unfit,
}

/// One attempt at a read.
#[derive(Debug)]
pub(crate) struct ReadAcross {
    pub(crate) keyspace: Keyspace,
    execution: Execution,
    rounds: Rounds,
    /// The names of each partition's keys, and their stamp in the first pass.
    sites: BTreeMap<PartitionId, (Vec<Vec<u8>>, Option<Stamp>)>,
}

impl ReadAcross {
    /// The row of the reads of a pass.
    pub(crate) const ROW: &Spec = &CALLS_RO;

    /// The transaction in the arguments of EXEC, if it only reads keys of one keyspace that it
    /// names. Its calls and results may have `most` bytes.
    pub(crate) fn new((args, proto): (&Args<'_>, Proto), ring: &Ring, most: usize) -> Option<Self> {
        let partitioning = *ring.partitioning();
        let transaction = Transaction::parse(args).ok()?;
        let keys = transaction.only_reads().then(|| transaction.keys()).flatten()?;
        let keyspaces = transaction.commands.iter().map(|command| command.keyspace);
        let mut keyspaces: BTreeSet<_> =
            keys.iter().map(|it| it.keyspace).chain(keyspaces).collect();
        let keyspace =
            keyspaces.pop_first().filter(|_| keyspaces.is_empty() && !keys.is_empty())?;
        let terms = Terms { partitioning, is_whole: false, most, tells_most: false, seed: 0 };
        let mut rounds = Rounds::new(terms);
        let mut sites = BTreeMap::new();
        for key in keys {
            let (names, _) = sites.entry(partitioning.home_of(key)).or_insert((Vec::new(), None));
            names.push(key.name.to_vec());
        }
        for id in sites.keys() {
            rounds.join(*id, Vec::new());
        }
        let execution = Execution::new(args, proto, ring, 0);
        let mut read = Self { keyspace, execution, rounds, sites };
        (read.execution.runs() && matches!(read.advance(false), Pass::Next)).then_some(read)
    }

    /// The first of the partitions by which it has placed its keys.
    pub(crate) fn placed_under(&self) -> PartitionId {
        self.rounds.terms.partitioning.first()
    }

    /// The bytes of its calls and results.
    pub(crate) fn memory(&self) -> usize {
        self.rounds.bytes
    }

    /// The read for each partition, as [`Args::put`] writes it.
    pub(crate) fn pass(&self) -> impl ExactSizeIterator<Item = (PartitionId, Vec<u8>)> {
        self.sites.iter().map(|(id, (names, _))| {
            let count = names.len().to_string();
            let mut words = Vec::from([CALLS_RO.name.as_bytes(), count.as_bytes()]);
            words.extend(names.iter().map(Vec::as_slice));
            let most = (self.rounds.terms.most as u64).to_le_bytes();
            let calls = self.rounds.sites[id].calls.to_vec();
            words.extend([&most[..], &calls]);
            (*id, encode(&words))
        })
    }

    /// Takes the replies to a pass, back to back. The read began this long `ago`.
    pub(crate) fn take(&mut self, mut replies: &[u8], ago: Span) -> Pass {
        let mut is_validated = true;
        for (id, (_, first)) in &mut self.sites {
            let Ok(Some((Value::Bulk(bytes), length))) = decode(replies) else {
                return Pass::Unfit;
            };
            let Some((stamp, results)) = bytes.split_first_chunk() else { return Pass::Unfit };
            is_validated &= first.is_some();
            if first.get_or_insert(*stamp) != stamp {
                return Pass::Conflict;
            }
            let results = &results.to_vec().into();
            if self.rounds.take((*id, Some(self.rounds.sites[id].round)), results).is_err() {
                return Pass::Unfit;
            }
            replies = &replies[length..];
        }
        self.rounds.lock_gap = Some(ago);
        self.advance(is_validated)
    }

    fn advance(&mut self, is_validated: bool) -> Pass {
        let Self { execution, rounds, .. } = self;
        if rounds.is_too_large()
            || execution.advance(rounds, None).is_err()
            || rounds.is_too_large()
        {
            return Pass::Unfit;
        }
        if rounds.is_waiting() || !is_validated {
            return Pass::Next;
        }
        execution.conclude(rounds, &mut Vec::new()).map_or(Pass::Unfit, Pass::Reply)
    }
}

/// Replies with the stamp of the keys and the results of the calls, in one string.
fn calls_ro<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let View { store, reading, .. } = *view;
    let keys = || (2..args.len() - 2).map(|at| view.key(args.at(at)));
    reading.settle(keys(), store)?;
    view.afford(args.len())?;
    let calls = args.at(args.len() - 1);
    let mut results = Vec::new();
    if !calls.is_empty() {
        let most = Reader::new(args.at(args.len() - 2)).u64().map_err(|_| MALFORMED)?;
        let limits = DraftLimits { most: most as usize, own: usize::MAX, shared: 0 };
        let start = (reading.clock, Version(reading.chance));
        let mut draft = Draft::at(start, store, limits);
        draft.begin(calls.to_vec());
        results = match draft.run(store, &mut Drafted::default(), (reading.steps, &Cell::new(0))) {
            Ran::Done(results) => results,
            Ran::Long => return Err(Stop::Long),
            Ran::Failed(error) => return Err(error.into()),
        };
    }
    let stamp = stamp_of(keys(), view);
    reply.bulk_pieces(stamp.len() + results.len(), [&stamp[..], &results].into_iter());
    Ok(())
}

/// Differs whenever one of the keys is written, even if it is gone again, or has ended in part.
fn stamp_of<'a>(keys: impl Iterator<Item = Key<'a>>, view: &View<'_>) -> Stamp {
    let mut present = Vec::new();
    let mut missing = Vec::new();
    let now = view.reading.clock;
    for key in keys {
        let Some(value) = view.store.get(key) else {
            present.push(0);
            put_u64(&mut missing, view.store.version_of_missing(key).0);
            continue;
        };
        present.push(1 + u8::from(value.ends_at().is_some_and(|at| at <= now)));
        put_u64(&mut present, value.version.0);
        put_u64(&mut present, value.items(Type::Hash).map_or(0, |it| it.len_ended(now)) as u64);
    }
    let halves = [present, missing].map(|bytes| xxh3_128(&bytes).to_le_bytes());
    halves.as_flattened().try_into().expect("each half has 16 bytes")
}

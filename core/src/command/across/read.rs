//! A read across partitions, without coordinator, locks or log.
//!
//! The client's engine asks the partitions itself, in a *pass* of linearizable reads. Their
//! [dates](crate::command::dates) and its [horizons](super::horizons) show whether all replies held
//! at once. Most often they do, so one pass is enough.
//!
//! If only one reply is newer than its horizon, the others are read again against the same
//! horizons. If they pass again, they also held when that one was read.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::Range;

use crate::bytes::{put_bytes, put_u32};
use crate::command::across::dependent::Dependent;
use crate::command::across::horizons::{Horizon, Horizons, dated_replies};
use crate::command::across::pipeline_as_transaction::is_pipeline;
use crate::command::long::keys_of;
use crate::command::merge::merge;
use crate::command::operation::names_its_keys;
use crate::command::scope::{Merge, Scope};
use crate::command::spec::Spec;
use crate::command::tables::DBSIZE;
use crate::command::transaction::{Queued, Transaction, may_join};
use crate::ids::{Keyspace, PartitionId};
use crate::placement::Partitioning;
use crate::resp::{Args, Proto, Reply};
use crate::ring::Ring;
use crate::time::Span;

/// With more reads than this in a pass, each partition gets all its calls in one read.
const MAX_PARTS: usize = 1 << 14;
/// The bytes of a command that is copied for each partition without a look at the result limit.
const MAX_COPIED: usize = 1 << 10;

/// What a read needs next.
#[derive(Debug)]
pub(crate) enum Pass {
    /// The replies to [`ReadAcross::pass`].
    Next,
    /// Nothing: this is its reply.
    Reply(Vec<u8>),
    /// Another attempt, because keys have changed.
    Conflict,
    /// The coordinator, because a partition has replied with an error, or the values are too large.
    Unfit,
}

/// One attempt at a read.
#[derive(Debug)]
pub(crate) struct ReadAcross {
    placed_under: PartitionId,
    parts: Parts,
    plan: Plan,
    /// Whether a command may fail by itself.
    is_pipeline: bool,
    /// The only part that was newer than its horizon, and its reply.
    kept: Option<(usize, Vec<u8>)>,
}

#[derive(Debug)]
enum Plan {
    /// Each command needs only its own parts.
    Plain(Proto, Vec<Merged>),
    Dependent(Box<Dependent>),
}

/// A command whose reply is merged from those of some parts.
#[derive(Debug)]
struct Merged {
    parts: Range<usize>,
    proto: Proto,
    /// How, and the part of each key. `None` if one partition has all its keys.
    rule: Option<(Merge, Vec<usize>)>,
}

/// The reads of a pass.
#[derive(Debug, Default)]
pub(super) struct Parts {
    all: Vec<Part>,
    words: Vec<u8>,
}

/// One read of one partition.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) partition: PartitionId,
    pub(crate) spec: &'static Spec,
    pub(crate) keyspace: Keyspace,
    pub(crate) proto: Proto,
    words: Range<usize>,
    horizon: Horizon,
}

impl Parts {
    pub(super) fn add<'w>(
        &mut self,
        (partition, horizon): (PartitionId, Horizon),
        (spec, keyspace, proto): (&'static Spec, Keyspace, Proto),
        words: impl Iterator<Item = &'w [u8]> + Clone,
    ) {
        let start = self.words.len();
        put_u32(&mut self.words, words.clone().count() as u32);
        words.for_each(|word| put_bytes(&mut self.words, word));
        let words = start..self.words.len();
        self.all.push(Part { partition, spec, keyspace, proto, words, horizon });
    }

    /// Adds the parts of a command, unless one of them needs the result of another.
    fn split(
        &mut self,
        (command, proto): (&Queued<'_>, Proto),
        (partitioning, horizons): (&Partitioning, &Horizons),
        seed: u64,
    ) -> Option<Merged> {
        let Queued { spec, keyspace, ref args } = *command;
        let row = (spec, keyspace, proto);
        let place = |id| (id, horizons.of(id));
        let whole = || (0..args.len()).map(|at| args.at(at));
        let only = partitioning.whole(keyspace);
        let every = partitioning.each_partition().filter(|id| only.is_none_or(|only| only == *id));
        let mut homes = keys_of(spec, args, keyspace).map(|key| partitioning.home_of(key));
        let start = self.all.len();
        let rule = match spec.scope {
            Scope::EveryRead(how) if may_join(spec) && args.encoded_len() <= MAX_COPIED => {
                every.for_each(|id| self.add(place(id), row, whole()));
                Some((how, Vec::new()))
            }
            Scope::RandomKey => {
                let count = (DBSIZE.spec(), keyspace, proto);
                for id in every {
                    self.add(place(id), count, [&b"DBSIZE"[..]].into_iter());
                    self.add(place(id), row, whole());
                }
                Some((Merge::Drawn(seed), Vec::new()))
            }
            Scope::SplitRead(how) => {
                let mut keys: Vec<_> = homes.zip(1..).collect();
                let mut order = alloc::vec![0; keys.len()];
                keys.sort_unstable();
                for (part, same) in keys.chunk_by(|one, next| one.0 == next.0).enumerate() {
                    let places = [0].into_iter().chain(same.iter().map(|key| key.1));
                    self.add(place(same[0].0), row, places.map(|at| args.at(at)));
                    for key in same {
                        order[key.1 - 1] = part;
                    }
                }
                Some((how, order))
            }
            Scope::Read if names_its_keys(spec, args) => {
                let home = homes.next().filter(|first| homes.all(|home| home == *first))?;
                self.add(place(home), row, whole());
                None
            }
            _ => return None,
        };
        let parts = start..self.all.len();
        (parts.end <= MAX_PARTS).then_some(Merged { parts, proto, rule })
    }
}

impl ReadAcross {
    /// The transaction in the arguments of EXEC, if it only reads, and passes can do that. Its
    /// calls and results may have `max` bytes.
    pub(crate) fn new(
        (args, proto): (&Args<'_>, Proto),
        (ring, horizons): (&Ring, &Horizons),
        (max, seed): (usize, u64),
    ) -> Option<Self> {
        let partitioning = ring.partitioning();
        let transaction = Transaction::parse(args).ok().filter(Transaction::only_reads)?;
        let mut parts = Parts::default();
        let split = |(place, command): (usize, &Queued<'_>)| {
            let proto = transaction.protos.at(place, proto);
            let is_open = !ring.eventual_keyspaces().has(command.keyspace);
            let seed = seed.rotate_left(place as u32);
            parts.split((command, proto), (partitioning, horizons), seed).filter(|_| is_open)
        };
        let commands = transaction.commands.iter().enumerate();
        let merged = transaction.watched.is_empty().then(|| commands.map(split).collect());
        let plan = if let Some(merged) = merged.flatten() {
            Plan::Plain(proto, merged)
        } else {
            let dependent = Dependent::new((args, proto), &transaction, (ring, horizons), max)?;
            parts = dependent.parts();
            Plan::Dependent(Box::new(dependent))
        };
        let placed_under = partitioning.first();
        let is_pipeline = is_pipeline(args) && matches!(plan, Plan::Plain(..));
        let read = Self { placed_under, parts, plan, is_pipeline, kept: None };
        (read.len() > 0).then_some(read)
    }

    /// The first of the partitions by which it has placed its keys.
    pub(crate) fn placed_under(&self) -> PartitionId {
        self.placed_under
    }

    /// Whether its partitions run the commands as they are, without drafts.
    pub(crate) fn is_plain(&self) -> bool {
        matches!(self.plan, Plan::Plain(..))
    }

    /// Whether it replies with the errors of single partitions.
    pub(crate) fn takes_errors(&self) -> bool {
        self.is_pipeline
    }

    /// The bytes of its calls and results.
    pub(crate) fn memory(&self) -> usize {
        let of_plan = if let Plan::Dependent(it) = &self.plan { it.memory() } else { 0 };
        let of_parts = self.parts.words.len() + self.parts.all.len() * size_of::<Part>();
        of_plan + of_parts + self.kept.as_ref().map_or(0, |kept| kept.1.len())
    }

    /// The number of reads in the next pass.
    pub(crate) fn len(&self) -> usize {
        self.parts.all.len() - usize::from(self.kept.is_some())
    }

    /// Those reads, each with its words as [`Args::put`] writes them.
    pub(crate) fn pass(&self) -> impl Iterator<Item = (&Part, &[u8])> {
        self.asked().map(|(_, part)| (part, &self.parts.words[part.words.clone()]))
    }

    fn asked(&self) -> impl Iterator<Item = (usize, &Part)> {
        let kept = self.kept.as_ref().map(|kept| kept.0);
        self.parts.all.iter().enumerate().filter(move |(at, _)| Some(*at) != kept)
    }

    /// Takes the replies to a pass, back to back. The read began this long `ago`.
    pub(crate) fn take(&mut self, replies: &[u8], horizons: &mut Horizons, ago: Span) -> Pass {
        let dated = dated_replies(replies);
        if dated.len() != self.len() {
            return Pass::Unfit;
        }
        let mut newer = Vec::new();
        for ((at, part), (reply, date)) in self.asked().zip(&dated) {
            match date {
                Some(date) => {
                    horizons.note(part.partition, *date);
                    newer.extend((!part.horizon.covers(*date)).then_some(at));
                }
                None if self.is_pipeline && reply.starts_with(b"-") => {}
                None => return Pass::Unfit,
            }
        }
        let mut replies: Vec<&[u8]> = dated.iter().map(|(reply, _)| *reply).collect();
        let kept = self.kept.take();
        let (proto, commands) = match &mut self.plan {
            Plan::Plain(proto, commands) => (*proto, commands),
            Plan::Dependent(_) if !newer.is_empty() => return Pass::Conflict,
            Plan::Dependent(dependent) => {
                let pass = dependent.take(&replies, ago);
                self.parts = dependent.parts();
                return pass;
            }
        };
        match (&newer[..], &kept) {
            ([], Some((at, reply))) => replies.insert(*at, reply),
            ([], None) => {}
            _ if is_true_by_itself(commands, &replies) && kept.is_none() => {}
            (&[at], None) => {
                self.kept = Some((at, replies[at].to_vec()));
                return Pass::Next;
            }
            _ => return Pass::Conflict,
        }
        reply_of(commands, &replies, proto).map_or(Pass::Unfit, Pass::Reply)
    }
}

/// Whether the reply rests on a single part: the only one, or the key that RANDOMKEY has drawn.
fn is_true_by_itself(commands: &[Merged], replies: &[&[u8]]) -> bool {
    let [command] = commands else { return false };
    let is_key = |reply: &&[u8]| reply.starts_with(b"$") && !reply.starts_with(b"$-");
    replies.len() == 1
        || matches!(command.rule, Some((Merge::Drawn(_), _))) && replies.iter().any(is_key)
}

/// The reply to the EXEC of some commands.
fn reply_of(commands: &[Merged], replies: &[&[u8]], proto: Proto) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(replies.iter().map(|it| it.len()).sum::<usize>() + 16);
    let reply = &mut Reply::new(&mut bytes, proto);
    reply.array(commands.len());
    for Merged { parts, proto, rule } in commands {
        let own = &replies[parts.clone()];
        reply.set_proto(*proto);
        match rule {
            Some((how, order)) => merge(*how, own, order.iter().copied(), reply).ok()?,
            None => reply.raw(own[0]),
        }
    }
    Some(bytes)
}

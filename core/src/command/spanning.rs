//! Commands whose keys lie in several eventual partitions. Nothing can lock those, so such a
//! command becomes *stages* of ordinary commands, each of which stays within one partition.
//!
//! A read fetches copies of its keys, and then runs its usual function on them.
//!
//! **Invariant: a write that stops between two stages has lost nothing.** SMOVE adds its member
//! before it removes it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cell::Cell;

use crate::command::budget::Budget;
use crate::command::operation::check;
use crate::command::quota::Grant;
use crate::command::run::{Applying, Found, Outcome, Reading, read};
use crate::command::scope::Scope;
use crate::command::sort::{formed_keys, patterns};
use crate::command::spec::Spec;
use crate::command::table::CommandId;
use crate::command::transaction::Queued;
use crate::command::types::numbers::decimal;
use crate::config::EngineConfig;
use crate::ids::{Key, Keyspace};
use crate::placement::Partitioning;
use crate::resp::{Args, ArgsBuffer, Proto, Reply, Value, decode};
use crate::store::{Store, Version};
use crate::time::WallTime;

const MSETEX: CommandId = CommandId::named("msetex");
const RESTORE: CommandId = CommandId::named("restore");
const SMOVE: CommandId = CommandId::named("smove");
const SORT: CommandId = CommandId::named("sort");
const SORT_RO: CommandId = CommandId::named("sort_ro");

const TOO_LARGE: &str =
    "ERR the values are too large to be read across partitions: give their keys one {hash tag}";
const NO: &[u8] = b":0\r\n";
const YES: &[u8] = b":1\r\n";
/// Each replica has judged the deadlines of its own keys, so no copy ends.
const NEVER_LATE: WallTime = WallTime(0);

/// Whether a command that an eventual keyspace accepts can run in stages.
pub(crate) fn may_span(spec: &Spec) -> bool {
    spec.scope == Scope::Read || matches!(spec.id, MSETEX | SMOVE | SORT)
}

/// What a command needs next.
#[derive(Debug)]
pub(crate) enum Stage {
    /// The replies to these commands, each encoded by [`Args::put`].
    Ask(Vec<Vec<u8>>),
    /// [`Spanning::read`], which may take long.
    Read,
    /// Nothing: this is its reply.
    Reply(Vec<u8>),
}

/// A command between its stages.
#[derive(Debug)]
pub(crate) struct Spanning {
    spec: &'static Spec,
    keyspace: Keyspace,
    proto: Proto,
    /// [`Args::put`].
    args: Vec<u8>,
    /// The number of stages so far.
    stages: usize,
    /// The keys whose copies it has asked for, and the replies of DUMP that are not loaded yet.
    wanted: BTreeSet<Vec<u8>>,
    dumps: Vec<u8>,
    copies: Store,
    /// The bound of its copies, and of its reply.
    max: usize,
}

impl Spanning {
    pub(crate) fn new(command: &Queued<'_>, proto: Proto, config: &EngineConfig) -> Self {
        assert!(may_span(command.spec), "other commands need all keys in one partition");
        let limits = &config.limits;
        let args = command.args.encoded();
        Self {
            spec: if command.spec.id == SORT { SORT_RO.spec() } else { command.spec },
            keyspace: command.keyspace,
            proto,
            args,
            stages: 0,
            wanted: BTreeSet::new(),
            dumps: Vec::new(),
            copies: Store::with_layout(config.secret, limits.packed_bytes, limits.page_bytes),
            max: limits.result_bytes,
        }
    }

    /// The reply to a command whose copies outgrow their bound.
    pub(crate) fn too_large() -> Vec<u8> {
        let mut bytes = Vec::new();
        Reply::new(&mut bytes, Proto::Resp2).error(TOO_LARGE);
        bytes
    }

    /// Goes on with the replies to its last stage, back to back. None of them is an error.
    pub(crate) fn advance(&mut self, replies: Vec<u8>, partitioning: &Partitioning) -> Stage {
        let encoded = core::mem::take(&mut self.args);
        let mut buffer = ArgsBuffer::default();
        let args = buffer.decode(&encoded).expect("it was encoded here");
        let next = match self.spec.id {
            MSETEX => self.set_all(&args, &replies, partitioning),
            SMOVE => self.move_member(&args, &replies),
            _ => self.fetch(&args, replies),
        };
        self.args = encoded;
        self.stages += 1;
        next
    }

    /// Runs the read on its copies. `None`: it takes more than `steps`.
    pub(crate) fn read(&mut self, steps: usize) -> Option<Vec<u8>> {
        if let Err(error) = self.load() {
            return Some(error);
        }
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.decode(&self.args).expect("it was encoded here");
        let found = &Cell::new(Found::default());
        let reading = Reading { log: NEVER_LATE, clock: NEVER_LATE, seed: 0, found, steps };
        let reply = &mut Reply::new(&mut bytes, self.proto).within(self.max);
        let outcome = read(self.spec, self.keyspace, &args, reading, &self.copies, reply);
        (outcome == Outcome::Done).then_some(bytes)
    }

    /// Asks for the keys that a read names, and then for those that its patterns form.
    fn fetch(&mut self, args: &Args<'_>, replies: Vec<u8>) -> Stage {
        self.dumps = replies;
        if self.stages == 0 {
            self.wanted = self.spec.keys_in(args).map(|(at, _)| args.at(at).to_vec()).collect();
        } else if self.stages == 1 && !patterns(self.spec, args).is_empty() {
            if let Err(error) = self.load() {
                return Stage::Reply(error);
            }
            let source = self.copies.get(Key { keyspace: self.keyspace, name: args.at(1) });
            let Some(formed) = formed_keys((self.spec, args), source, self.max) else {
                return Stage::Reply(Self::too_large());
            };
            self.wanted = formed;
        } else {
            return Stage::Read;
        }
        Stage::Ask(self.wanted.iter().map(|name| encode(&[b"DUMP", name])).collect())
    }

    /// Makes copies of the dumps. `Err` is the error to reply with.
    fn load(&mut self) -> Result<(), Vec<u8>> {
        let dumps = core::mem::take(&mut self.dumps);
        let budget = Budget::new(self.max, Grant::of_node(self.max));
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        for (name, dump) in core::mem::take(&mut self.wanted).iter().zip(each_reply(&dumps)) {
            let Ok(Some((Value::Bulk(payload), _))) = decode(dump) else { continue };
            let args = buffer.compose(&mut bytes, &[b"RESTORE", name, b"0", payload]);
            let restore = Queued { spec: RESTORE.spec(), keyspace: self.keyspace, args };
            let version = Version(1);
            let steps = usize::MAX;
            let visited = &Cell::new(0);
            let applying = Applying { now: NEVER_LATE, version, steps, visited };
            let mut response = Vec::new();
            let reply = &mut Reply::new(&mut response, self.proto);
            let done = restore.run(0, &mut self.copies, applying, &budget, None, reply);
            assert!(done.is_ok(), "it has no limit of steps");
            if response.starts_with(b"-") {
                return Err(response);
            }
        }
        Ok(())
    }

    /// MSETEX: with XX it looks for all keys first. Then each partition sets its own.
    fn set_all(&self, args: &Args<'_>, replies: &[u8], partitioning: &Partitioning) -> Stage {
        if let Err(refusal) = check(self.spec, args) {
            let mut bytes = Vec::new();
            refusal.put(&mut Reply::new(&mut bytes, self.proto));
            return Stage::Reply(bytes);
        }
        let places = || self.spec.keys_in(args).map(|(at, _)| at);
        let options = args.iter().skip(2 + 2 * places().count());
        let (conditions, options): (Vec<_>, Vec<_>) =
            options.partition(|word| word.eq_ignore_ascii_case(b"XX"));
        match self.stages + usize::from(conditions.is_empty()) {
            0 => Stage::Ask(places().map(|at| encode(&[b"EXISTS", args.at(at)])).collect()),
            1 if each_reply(replies).any(|exists| exists == NO) => Stage::Reply(NO.to_vec()),
            1 => {
                let mut parts = BTreeMap::<_, Vec<_>>::new();
                for at in places() {
                    let key = Key { keyspace: self.keyspace, name: args.at(at) };
                    let pairs = parts.entry(partitioning.home_of(key)).or_default();
                    pairs.extend([key.name, args.at(at + 1)]);
                }
                let part = |pairs: Vec<&[u8]>| {
                    let mut digits = [0; _];
                    let count = decimal(i64::from(pairs.len() as u32 / 2), &mut digits);
                    encode(&[&[args.at(0), count][..], &pairs, &options].concat())
                };
                Stage::Ask(parts.into_values().map(part).collect())
            }
            _ => Stage::Reply(YES.to_vec()),
        }
    }

    /// SMOVE. It adds the member once more at the end, because a concurrent move in the opposite
    /// direction may have removed the first copy.
    fn move_member(&self, args: &Args<'_>, replies: &[u8]) -> Stage {
        let from = args.at(1);
        let to = args.at(2);
        let member = args.at(3);
        let ask = |all: &[&[&[u8]]]| Stage::Ask(all.iter().map(|words| encode(words)).collect());
        match self.stages {
            // The type of the destination matters only if the source exists.
            0 => ask(&[&[b"SCARD", from]]),
            1 | 2 | 4 if replies.starts_with(NO) => Stage::Reply(NO.to_vec()),
            1 => ask(&[&[b"SISMEMBER", from, member], &[b"SCARD", to]]),
            2 | 4 => ask(&[&[b"SADD", to, member]]),
            3 => ask(&[&[b"SREM", from, member]]),
            _ => Stage::Reply(YES.to_vec()),
        }
    }
}

/// The replies that follow one another in some bytes.
pub(crate) fn each_reply(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    core::iter::from_fn(move || {
        let (_, length) = decode(bytes).ok()??;
        bytes.split_off(..length)
    })
}

fn encode(words: &[&[u8]]) -> Vec<u8> {
    let mut encoded = Vec::new();
    ArgsBuffer::default().compose(&mut Vec::new(), words).put(&mut encoded);
    encoded
}

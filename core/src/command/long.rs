//! Commands that take longer than a turn may, such as SMEMBERS of a million members.
//!
//! A function says how many items it will visit before it does so: `view.afford(count)?` or
//! `keys.afford(count)?`. If they are too many for a turn, it stops, and the command becomes a
//! [`LongCommand`]: its arguments, and a store with only its keys. Large values are shared, not
//! copied, so this takes little time. Any thread can run it, with the same result as within a turn.
//! KEYS and the patterns of SORT do not name their keys, so they borrow the whole keyspace.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cell::Cell;
use core::ops::Range;

use crate::command::budget::Budget;
use crate::command::dates::Date;
use crate::command::keys::target_keyspace;
use crate::command::keyspaces::{MOVE, keyspace_in};
use crate::command::operation::{Command, command_of, names_its_keys};
use crate::command::quota::Grant;
use crate::command::run::{Applying, Found, Outcome, Reading, Refusal};
use crate::command::scope::Scope;
use crate::command::scripts::Rerun;
use crate::command::search::{FT_SEARCH, index_of_step, is_slow_step};
use crate::command::spec::Spec;
use crate::command::transaction::{Queued, Transaction};
use crate::ids::{Key, Keyspace};
use crate::outputs::Pool;
use crate::resp::{Args, ArgsBuffer, Proto, Reply};
use crate::store::{Content, Store, Text, Value, Version};
use crate::time::WallTime;

/// A command with everything that it needs.
#[derive(Debug)]
pub struct LongCommand {
    spec: &'static Spec,
    keyspace: Keyspace,
    proto: Proto,
    args: OwnedArgs,
    /// Its keys alone.
    store: Store,
    state: State,
    /// The bound of its reply.
    max: usize,
    /// Milliseconds by which the time of the log is ahead of Unix time.
    skew: i64,
    /// Only in the twin of an operation with scripts.
    rerun: Option<Box<Rerun>>,
    /// Follows the reply to a dated read.
    date: Option<Date>,
}

/// The arguments of a command.
#[derive(Debug)]
enum OwnedArgs {
    /// [`Args::put`].
    Read(Vec<u8>),
    /// A write may be too large to copy within a turn, so it takes its whole batch along.
    Write { batch: Vec<u8>, operation: Range<usize> },
}

impl OwnedArgs {
    fn decode<'a>(&'a self, buffer: &'a mut ArgsBuffer) -> Args<'a> {
        match self {
            Self::Read(bytes) => buffer.decode(bytes).expect("it was encoded here"),
            Self::Write { batch, operation } => {
                let command = command_of(&batch[operation.clone()]).expect(STOPPED);
                command.args(buffer).expect(STOPPED)
            }
        }
    }
}

/// The reads whose replies hold each named value at most once, and that need no other memory.
const COPYING: [&str; 12] = [
    "get",
    "getrange",
    "hget",
    "hgetall",
    "hkeys",
    "hvals",
    "lindex",
    "lrange",
    "mget",
    "smembers",
    "zrange",
    "zrevrange",
];
/// Bytes of such a reply for each element, besides its content.
const FRAMING_BYTES: usize = 32;
/// Bytes of a store with few keys, and of the places of its command in queues.
const PART_BYTES: usize = 2 << 10;

const STOPPED: &str = "the write was read before it stopped";

/// The state of the partition that the command sees, besides its keys.
#[derive(Clone, Copy, Debug)]
enum State {
    Read { log: WallTime, clock: WallTime, seed: u64 },
    Write { now: WallTime, version: Version, budget: usize, headroom: Grant },
}

/// The result of a [`LongCommand`].
#[derive(Debug)]
pub struct LongResult {
    spec: &'static Spec,
    keyspace: Keyspace,
    args: OwnedArgs,
    /// The keys after a write, and its version.
    written: Option<(Store, Version)>,
    /// The reply. A read has none if it met a key that has ended by the clock, but not yet by the
    /// log.
    pub reply: Option<Vec<u8>>,
    /// The keys that a read has looked up.
    pub found: Found,
    /// The items that a write has visited.
    pub(crate) visited: usize,
}

impl LongResult {
    /// Visits the keys that the command has named.
    pub(crate) fn each_key(&self, visit: impl FnMut(Key<'_>)) {
        let mut buffer = ArgsBuffer::default();
        let args = self.args.decode(&mut buffer);
        needed_by(self.spec, &args, self.keyspace).into_iter().for_each(visit);
    }

    /// Takes the keys after a write over into the store of the partition. Returns the reply, and
    /// the batch of the write.
    pub fn rejoin(self, store: &mut Store) -> (Vec<u8>, Vec<u8>) {
        let (mut part, version) = self.written.expect("only a write rejoins");
        let mut buffer = ArgsBuffer::default();
        let args = self.args.decode(&mut buffer);
        store.rejoin(&mut part, version, needed_by(self.spec, &args, self.keyspace).into_iter());
        let OwnedArgs::Write { batch, .. } = self.args else { unreachable!("it is a write") };
        (self.reply.expect("a write always has a reply"), batch)
    }
}

impl LongCommand {
    /// A read that has stopped.
    pub fn read(
        spec: &'static Spec,
        keyspace: Keyspace,
        proto: Proto,
        args: &Args<'_>,
        reading: Reading<'_>,
        store: &Store,
    ) -> Self {
        let Reading { log, clock, seed, .. } = reading;
        let state = State::Read { log, clock, seed };
        let bytes = args.encoded();
        Self::new(spec, keyspace, proto, OwnedArgs::Read(bytes), state, store)
    }

    /// The same with the bound of its reply, and the skew of its log.
    pub(crate) fn read_within(
        &Queued { spec, keyspace, ref args }: &Queued<'_>,
        (proto, max): (Proto, usize),
        (reading, skew): (Reading<'_>, i64),
        store: &Store,
    ) -> Self {
        Self { max, skew, ..Self::read(spec, keyspace, proto, args, reading, store) }
    }

    /// A copy of a write that is about to be applied. When it runs, it gives the same reply. `None`
    /// if the write needs keys that it does not name.
    pub(crate) fn twin(
        (op, write): (&[u8], &Queued<'_>),
        (proto, max): (Proto, usize),
        applying: Applying<'_>,
        store: &Store,
    ) -> Option<Self> {
        if !needs_only_its_keys(write.spec, &write.args) {
            return None;
        }
        let mut twin = Self::write(op.to_vec(), 0..op.len(), proto, applying, store).within(max);
        // Nobody reads its history of changes, whose first chunk is large.
        twin.store.remember_changes(0, store.changes().last());
        Some(twin)
    }

    /// The same for an operation with scripts. `store` has the keys that they have used.
    pub(super) fn script_twin(
        op: &[u8],
        proto: Proto,
        Applying { now, version, .. }: Applying<'_>,
        store: Store,
        rerun: Rerun,
    ) -> Self {
        let command @ Command { spec, keyspace, budget, .. } = command_of(op).expect(STOPPED);
        let state = State::Write { now, version, budget, headroom: command.headroom(&store) };
        let args = OwnedArgs::Write { batch: op.to_vec(), operation: 0..op.len() };
        let max = usize::MAX;
        let rerun = Some(rerun.into());
        Self { spec, keyspace, proto, args, store, state, max, skew: 0, rerun, date: None }
    }

    /// A write that has stopped: an operation in a batch.
    pub fn write(
        batch: Vec<u8>,
        operation: Range<usize>,
        proto: Proto,
        Applying { now, version, .. }: Applying<'_>,
        store: &Store,
    ) -> Self {
        let command @ Command { spec, keyspace, budget, .. } =
            command_of(&batch[operation.clone()]).expect(STOPPED);
        let state = State::Write { now, version, budget, headroom: command.headroom(store) };
        Self::new(spec, keyspace, proto, OwnedArgs::Write { batch, operation }, state, store)
    }

    fn new(
        spec: &'static Spec,
        keyspace: Keyspace,
        proto: Proto,
        args: OwnedArgs,
        state: State,
        store: &Store,
    ) -> Self {
        let mut buffer = ArgsBuffer::default();
        let words = args.decode(&mut buffer);
        let mut part = store.part(needed_by(spec, &words, keyspace).into_iter());
        let (State::Read { clock: now, .. } | State::Write { now, .. }) = state;
        Queued { spec, keyspace, args: words }.borrow_tables(store, now, &mut part);
        if let Some(name) = index_of_step(spec, &words) {
            store.share_index(name, &mut part);
        }
        Self {
            spec,
            keyspace,
            proto,
            args,
            store: part,
            state,
            max: usize::MAX,
            skew: 0,
            rerun: None,
            date: None,
        }
    }

    /// Whether it borrows a keyspace, which should not change until it ends.
    pub(crate) fn borrows(&self) -> bool {
        self.store.has_loan()
    }

    /// The threads that should run it.
    pub(crate) fn pool(&self) -> Pool {
        if self.spec.id != FT_SEARCH {
            Pool::Commands
        } else if is_slow_step(self.spec, &self.args.decode(&mut ArgsBuffer::default())) {
            Pool::SlowQueries
        } else {
            Pool::Queries
        }
    }

    /// Bounds its reply, as [`Reply::within`] does.
    #[must_use]
    pub fn within(self, max: usize) -> Self {
        Self { max, ..self }
    }

    /// Its memory, without the values that it shares with its partition.
    pub(crate) fn own_memory(&self) -> usize {
        let (OwnedArgs::Read(args) | OwnedArgs::Write { batch: args, .. }) = &self.args;
        let mut bytes =
            PART_BYTES + 3 * args.len() + self.rerun.as_deref().map_or(0, Rerun::memory);
        self.each_value(|_, value| {
            bytes += if is_shared(value) { 0 } else { value.content.bytes() }
        });
        bytes
    }

    /// The size of a reply with all its values, and whether its own reply is at most that large.
    pub(crate) fn reply_size(&self) -> (usize, bool) {
        let mut buffer = ArgsBuffer::default();
        let mut bytes = 0;
        let mut is_bound = true;
        let spec = self.spec;
        let keyspace = self.keyspace;
        Queued { spec, keyspace, args: self.args.decode(&mut buffer) }.each_within(|it| {
            let values =
                keys_of(it.spec, &it.args, it.keyspace).filter_map(|key| self.store.get(key));
            bytes += values.map(|value| reply_size(value.content)).sum::<usize>();
            is_bound &= COPYING.contains(&it.spec.name);
        });
        (bytes.min(self.max), is_bound)
    }

    /// Visits each shared value that its partition has no longer, with its size. Returns the number
    /// of values that it has compared.
    pub(crate) fn each_outdated(
        &self,
        now: Option<&Store>,
        mut visit: impl FnMut(Identity, usize),
    ) -> usize {
        let mut compared = 0;
        self.each_value(|key, value| {
            compared += 1;
            let present = now.and_then(|store| store.get(key));
            let may_differ =
                is_shared(value) && present.is_none_or(|it| it.version != value.version);
            let own = may_differ.then(|| Identity::of(value));
            if let Some(own) = own.filter(|own| present.map(Identity::of) != Some(*own)) {
                visit(own, value.content.bytes());
            }
        });
        compared
    }

    fn each_value(&self, mut visit: impl FnMut(Key<'_>, Value<'_>)) {
        let mut buffer = ArgsBuffer::default();
        for key in self.keys(&mut buffer) {
            self.store.get(key).into_iter().for_each(|value| visit(key, value));
        }
    }

    fn keys<'a>(&'a self, buffer: &'a mut ArgsBuffer) -> Vec<Key<'a>> {
        match &self.rerun {
            Some(rerun) => rerun.keys().collect(),
            None => needed_by(self.spec, &self.args.decode(buffer), self.keyspace),
        }
    }

    /// Runs a twin, and drops its keys. `None` if its scripts have not repeated their reply.
    pub(crate) fn into_reply(self) -> Option<Vec<u8>> {
        let (Some(rerun), OwnedArgs::Write { batch, .. }, State::Write { now, version, .. }) =
            (&self.rerun, &self.args, self.state)
        else {
            return self.run().reply;
        };
        let applying = Applying { now, version, steps: usize::MAX, visited: &Cell::new(0) };
        rerun.run(batch, applying, self.store, (self.proto, self.max))
    }

    /// Ends a read with an error.
    pub(crate) fn refuse(self, error: &str) -> LongResult {
        assert!(matches!(self.state, State::Read { .. }), "a write of the log has to run");
        let Self { spec, keyspace, proto, args, .. } = self;
        let mut bytes = Vec::new();
        Reply::new(&mut bytes, proto).error(error);
        LongResult {
            visited: 0,
            spec,
            keyspace,
            args,
            written: None,
            reply: Some(bytes),
            found: <_>::default(),
        }
    }

    /// Another store with its keys, which shares their pages.
    pub(crate) fn shared_keys(&self) -> Store {
        let mut buffer = ArgsBuffer::default();
        let mut part = self.store.part(self.keys(&mut buffer).into_iter());
        if let Some(name) = index_of_step(self.spec, &self.args.decode(&mut buffer)) {
            self.store.share_index(name, &mut part);
        }
        part
    }

    pub(crate) fn dated(self, date: Option<Date>) -> Self {
        Self { date, ..self }
    }

    /// Runs the command.
    pub fn run(self) -> LongResult {
        let Self { spec, keyspace, proto, args, mut store, state, max, skew, date, .. } = self;
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let command = Queued { spec, keyspace, args: args.decode(&mut buffer) };
        let found = Cell::new(Found::default());
        let visited = &Cell::new(0);
        let reply = &mut Reply::new(&mut bytes, proto).within(max);
        let outcome = match state {
            State::Read { log, clock, seed } => {
                let steps = usize::MAX;
                let reading = Reading { log, clock, seed, found: &found, steps };
                command.read(command.source(&store), (reading, skew), reply)
            }
            State::Write { now, version, budget, headroom } => {
                let steps = usize::MAX;
                let applying = Applying { now, version, steps, visited };
                let store = &mut store;
                let budget = &Budget::of_write(spec, budget, headroom);
                match command.write(store, (applying, budget), None, reply) {
                    Ok(()) => budget.settle(now, version, store),
                    Err(stop) => Refusal { spec, stop }.put(reply),
                }
                Outcome::Done
            }
        };
        assert_ne!(outcome, Outcome::Long, "it has no limit of steps");
        store.end_loan();
        date.inspect(|date| date.put(&mut bytes));
        bytes.shrink_to(bytes.len() + bytes.len() / 8);
        let reply = (outcome == Outcome::Done).then_some(bytes);
        // The keys of a read are dropped here. That may free many pages.
        let written = match state {
            State::Read { .. } => None,
            State::Write { version, .. } => Some((store, version)),
        };
        LongResult {
            spec,
            keyspace,
            args,
            written,
            reply,
            found: found.get(),
            visited: visited.get(),
        }
    }
}

/// Tells values apart that take memory of their own. It is only compared, so no address decides
/// anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Identity {
    /// A string keeps its blocks when it gets another deadline. This mixes their addresses.
    Blocks(u64),
    Version(Version),
}

impl Identity {
    fn of(value: Value<'_>) -> Self {
        let mix = |sum: u64, chunk: &[u8]| {
            (sum ^ chunk.as_ptr().addr() as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(32)
        };
        match value.content {
            Content::Text(text) => Self::Blocks(text.chunks().fold(text.len() as u64, mix)),
            Content::Items(_) => Self::Version(value.version),
        }
    }
}

/// The bytes of a reply with a whole value.
pub(super) fn reply_size(content: Content<'_>) -> usize {
    let elements = if let Content::Items(items) = content { items.len() } else { 1 };
    content.bytes() + elements * FRAMING_BYTES
}

/// The most bytes of the reply to a read of one key, if its value shows that.
pub(crate) fn reply_bound(spec: &Spec, key: Key<'_>, store: &Store) -> Option<usize> {
    (spec.is_plain && COPYING.contains(&spec.name))
        .then(|| store.get(key).map_or(FRAMING_BYTES, |value| reply_size(value.content)))
}

/// Whether a read needs only the keys or the index that it names, so that it can become a
/// [`LongCommand`].
pub(crate) fn can_run_later(spec: &Spec, args: &Args<'_>) -> bool {
    let reads_keys = matches!(spec.scope, Scope::Read | Scope::SplitRead(_) | Scope::Exec);
    reads_keys && spec.name != "watch" && needs_only_its_keys(spec, args)
        || index_of_step(spec, args).is_some()
}

pub(super) fn needs_only_its_keys(spec: &Spec, args: &Args<'_>) -> bool {
    if spec.scope == Scope::Exec {
        Transaction::parse(args).is_ok_and(|it| it.names_its_keys())
    } else {
        names_its_keys(spec, args)
    }
}

/// Whether a part of a store shares a value. It may copy shorter ones.
fn is_shared(value: Value<'_>) -> bool {
    value.content.bytes() > Text::MAX_WHOLE / 4
}

/// The keys that a command needs.
fn needed_by<'a>(spec: &Spec, args: &Args<'a>, keyspace: Keyspace) -> Vec<Key<'a>> {
    if spec.scope != Scope::Exec {
        return keys_of(spec, args, keyspace).collect();
    }
    Transaction::parse(args).expect("it has begun to run").named_keys()
}

/// The keys that a command names. The second one of COPY and MOVE may be in another keyspace.
pub fn keys_of<'a, 'b>(
    spec: &Spec,
    args: &'b Args<'a>,
    keyspace: Keyspace,
) -> impl Iterator<Item = Key<'a>> + use<'a, 'b> {
    let target = target_keyspace(spec, args).unwrap_or(keyspace);
    let keyspaces = core::iter::once(keyspace).chain(core::iter::repeat(target));
    let names = spec.keys_in(args).map(|(at, _)| args.at(at));
    let moved = if spec.id == MOVE { keyspace_in(args.at(2)).zip(args.get(1)) } else { None };
    keyspaces.zip(names).chain(moved).map(|(keyspace, name)| Key { keyspace, name })
}

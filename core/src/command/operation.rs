//! Writes as the log holds them.
//!
//! | bytes | operation |
//! |---|---|
//! | `1`, keyspace u8, code u32, then each argument as [`put_short`] writes it | a command |
//! | `2`, most u32 | remove at most `max` keys and fields that have ended |
//! | `3`, epoch u64, sealed u8 | [`Store::set_seal`] |
//! | `4`, epoch u64, keyspaces u16 | [`Store::close`], from level 1 on |
//! | `5`, then keys with their versions | evict them: see [`evict`] |
//! | `32`, node u32, milliseconds i64 | the offset of the log's clock, from its level on |
//! | `33` | let removed keys leave traces for WATCH, from the level of 0.3 on |
//! | `34`, quota u64, then as below | a command with a [`Quota`], from the level of 0.3 on |
//! | `35`, bytes u32 | bound script caches and loosely trimmed streams, from the level of 0.3 on |
//! | `36` to `39` | a [`Step`] of transactions across partitions, from the level of 0.3 on |
//! | `40`, then as after `34` | the same with a quota for all growth, from the level of 0.4 on |
//! | `41`, then an [`Update`] | the subscribers that scripts count, from the level of 0.5 on |
//! | `42`, then an [`Offset`] | as `32`, and to the median clock too, from the level of 0.5 on |
//! | `64 + n`, then as after `1` | a command with a [`Budget`] of 2^n bytes; needs its level |
//!
//! The log holds the arguments as the client sent them, without the name: the code stands for it
//! (see [`table`]). The function of a command depends on the store, the arguments, the stamp of the
//! entry and the version alone, so all replicas do the same. `EX 10` counts from the stamp.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_short, put_u8, put_u16, put_u32, put_u64};
use crate::command::RING_IMPORT;
use crate::command::across::{LOCKED, Step, each_command, refuses_locked};
use crate::command::audience::{self, Update};
use crate::command::budget::Budget;
use crate::command::closed::{CLOSED, meets_closed};
use crate::command::evict;
use crate::command::guard::broken_guard;
use crate::command::long_call::runs_in_place;
use crate::command::quota::{Grant, Quota};
use crate::command::run::{Apply, Applying, Refusal, Run, Stop};
use crate::command::scope::Scope;
use crate::command::sort::patterns;
use crate::command::spec::access::RO;
use crate::command::spec::{Spec, flag};
use crate::command::table;
use crate::command::transaction::{Queued, Transaction};
use crate::ids::{Epoch, KEYSPACES, Key, Keyspace};
use crate::placement::KeyspaceSet;
use crate::resp::{Args, ArgsBuffer, Bounded, Reply};
use crate::store::{Offset, Store};

/// Arguments of a short command: its name, a key, a field and a value.
const SHORT: usize = 4;

const COMMAND: u8 = 1;
const EXPIRE: u8 = 2;
const SEAL: u8 = 3;
const CLOSE: u8 = 4;
pub(super) const EVICT: u8 = 5;
const OFFSET: u8 = 32;
const TRACE_REMOVALS: u8 = 33;
const QUOTA: u8 = 34;
const RETENTION: u8 = 35;
const QUOTA_FOR_ALL: u8 = 40;
const AUDIENCE: u8 = 41;
const MEDIAN_OFFSET: u8 = 42;
const BOUNDED: u8 = 64;
const BOUNDED_LAST: u8 = BOUNDED + 31;

/// The reply to a command whose partition is sealed or gone.
pub(crate) const SEALED: &str = "TRYAGAIN The keys move to other partitions; nothing was done";

/// A buffer for the places of more arguments is freed after use.
const PLACES_KEPT: usize = 4096;

/// An operation, borrowed from the log.
enum Operation<'a> {
    Command(Command<'a>),
    Offset(Offset),
    TraceRemovals,
    Retention(u32),
    Audience(Update<'a>),
    Expire { max: u32 },
    Seal { epoch: Epoch, sealed: bool },
    Close { epoch: Epoch, keyspaces: KeyspaceSet },
    Evict(&'a [u8]),
    Across(&'a [u8]),
}

/// A command of a client, borrowed from the log.
pub(super) struct Command<'a> {
    pub(super) spec: &'static Spec,
    pub(super) keyspace: Keyspace,
    /// The size of its [`Budget`].
    pub(super) budget: usize,
    quota: Option<Quota>,
    /// The whole operation, and the place of the first argument in it.
    bytes: &'a [u8],
    start: usize,
}

/// Whether a command names all keys that it needs. Commands on all keys, patterns and scripts
/// do not.
#[inline]
pub(crate) fn names_its_keys(spec: &Spec, args: &Args<'_>) -> bool {
    !spec.keys.is_empty() && !spec.runs_script() && patterns(spec, args).is_empty()
}

/// Checks the arguments of a write, with the function that will carry it out.
#[inline]
pub fn check<'a>(spec: &'static Spec, args: &Args<'a>) -> Result<(), Refusal<'a>> {
    let Run::Write(run) = spec.run else { panic!("{} is no write", spec.name) };
    match run(args, Apply::check(), &mut Reply::nowhere()) {
        Ok(()) | Err(Stop::Checked) => Ok(()),
        Err(stop) => Err(Refusal { spec, stop }),
    }
}

/// Appends a write to `op`, as the log holds it.
#[inline(always)]
pub fn encode(spec: &Spec, keyspace: Keyspace, args: &Args<'_>, op: &mut Vec<u8>) {
    let users = spec.scope == Scope::WriteUsers;
    op.extend_from_slice(&[COMMAND, if users { Keyspace::USERS.0 } else { keyspace.0 }]);
    put_u32(op, spec.code);
    for at in 1..args.len() {
        put_short(op, args.at(at));
    }
}

/// Like [`encode`], for a write that may build `max` bytes, rounded down to a power of two.
#[inline(always)]
pub fn encode_bounded(
    spec: &Spec,
    keyspace: Keyspace,
    args: &Args<'_>,
    max: usize,
    op: &mut Vec<u8>,
) {
    let start = op.len();
    encode(spec, keyspace, args, op);
    op[start] = BOUNDED_LAST.min(BOUNDED + max.ilog2() as u8);
}

/// Appends a quota to `op`. The write that it holds for follows, from [`encode_bounded`].
pub(crate) fn encode_quota(quota: Quota, op: &mut Vec<u8>) {
    put_u8(op, if quota.covers_all { QUOTA_FOR_ALL } else { QUOTA });
    put_u64(op, quota.count);
}

/// Appends the operation of background expiry to `op`. It removes at most `max` keys that end at
/// or before the stamp of the entry.
pub fn encode_expire(max: u32, op: &mut Vec<u8>) {
    put_u8(op, EXPIRE);
    put_u32(op, max);
}

/// Appends the operation that seals a store, or ends the seal, to `op`.
pub fn encode_seal(epoch: Epoch, sealed: bool, op: &mut Vec<u8>) {
    put_u8(op, SEAL);
    put_u64(op, epoch.0);
    put_u8(op, sealed.into());
}

/// Appends the operation that closes some keyspaces, and opens the others, to `op`.
pub fn encode_close(epoch: Epoch, keyspaces: KeyspaceSet, op: &mut Vec<u8>) {
    put_u8(op, CLOSE);
    put_u64(op, epoch.0);
    put_u16(op, keyspaces.0);
}

/// Appends the operation that notes the offset of the log's clock to `op`.
pub(crate) fn encode_offset(offset: Offset, op: &mut Vec<u8>) {
    put_u8(op, if offset.median.is_some() { MEDIAN_OFFSET } else { OFFSET });
    offset.put(op);
}

/// Appends the operation after which removed keys leave traces to `op`.
pub(crate) fn encode_trace_removals(op: &mut Vec<u8>) {
    put_u8(op, TRACE_REMOVALS);
}

/// Appends the operation of [`Store::set_retention`] to `op`.
pub(crate) fn encode_retention(cache_bytes: u32, op: &mut Vec<u8>) {
    put_u8(op, RETENTION);
    put_u32(op, cache_bytes);
}

/// Appends the operation for an encoded [`Update`] of the audience to `op`.
pub(crate) fn encode_audience(update: &[u8], op: &mut Vec<u8>) {
    put_u8(op, AUDIENCE);
    op.extend_from_slice(update);
}

/// The offset that an operation notes, if it is of that kind.
pub(crate) fn offset_in(op: &[u8]) -> Option<Offset> {
    if let Ok(Operation::Offset(offset)) = Operation::take(op) { Some(offset) } else { None }
}

/// Visits the names of the keys that a write may change. `None` stands for every key.
#[inline]
pub(crate) fn written(spec: &Spec, args: &Args<'_>, mut visit: impl FnMut(Option<&[u8]>)) {
    if spec.is_plain {
        return visit(Some(args.at(1)));
    }
    if spec.scope != Scope::Exec {
        return written_by_one(spec, args, visit);
    }
    let transaction = Transaction::parse(args).ok();
    let commands = transaction.into_iter().flat_map(|transaction| transaction.commands);
    for command in commands.filter(|command| matches!(command.spec.run, Run::Write(_))) {
        written_by_one(command.spec, &command.args, &mut visit);
    }
}

/// The same for an operation of the log. Only the writes of clients count.
pub(crate) fn written_in(op: &[u8], buffer: &mut ArgsBuffer, mut visit: impl FnMut(Option<&[u8]>)) {
    match Operation::take(op) {
        Ok(Operation::Command(command)) => match command.args(buffer) {
            Ok(args) => written(command.spec, &args, visit),
            Err(Malformed) => visit(None),
        },
        Ok(Operation::Across(_)) | Err(Malformed) => visit(None),
        Ok(
            Operation::Offset(_)
            | Operation::TraceRemovals
            | Operation::Retention(_)
            | Operation::Audience(_)
            | Operation::Expire { .. }
            | Operation::Seal { .. }
            | Operation::Close { .. }
            | Operation::Evict(_),
        ) => {}
    }
}

#[inline]
fn written_by_one(spec: &Spec, args: &Args<'_>, mut visit: impl FnMut(Option<&[u8]>)) {
    if spec.keys.is_empty() || spec.runs_script() {
        return visit(None);
    }
    for (at, _) in spec.keys_in(args).filter(|(_, keys)| keys.access & RO == 0) {
        visit(Some(args.at(at)));
    }
}

/// Visits the names of the keys that a write only reads. `None` stands for every key.
pub(crate) fn consulted(spec: &Spec, args: &Args<'_>, visit: &mut impl FnMut(Option<&[u8]>)) {
    if spec.scope == Scope::Exec {
        let Ok(Transaction { watched, commands, .. }) = Transaction::parse(args) else { return };
        for (key, _) in watched {
            visit(Some(key.name));
        }
        for command in commands {
            consulted(command.spec, &command.args, visit);
        }
        return;
    }
    let names_no_key = spec.keys.is_empty() && spec.has(flag::READONLY);
    if names_no_key || spec.runs_script() || !patterns(spec, args).is_empty() {
        return visit(None);
    }
    for (at, _) in spec.keys_in(args).filter(|(_, keys)| keys.access & RO != 0) {
        visit(Some(args.at(at)));
    }
}

/// Whether a read names a key for which `has` holds. `None` stands for every key, and comes only
/// from a transaction.
pub(crate) fn reads_any(
    spec: &Spec,
    args: &Args<'_>,
    mut has: impl FnMut(Option<&[u8]>) -> bool,
) -> bool {
    if spec.scope != Scope::Exec {
        return spec.keys_in(args).any(|(at, _)| has(Some(args.at(at))));
    }
    match Transaction::parse(args).ok().and_then(|it| it.keys()) {
        Some(keys) => keys.iter().any(|key| has(Some(key.name))),
        None => has(None),
    }
}

/// Whether an operation can be applied.
pub fn verify(op: &[u8]) -> Result<(), Malformed> {
    match Operation::take(op)? {
        Operation::Command(command) if command.spec.scope == Scope::Exec => {
            let mut places = ArgsBuffer::default();
            Transaction::parse(&command.args(&mut places)?).map(drop)
        }
        Operation::Command(command) => command.walk(|_, _| ()),
        Operation::Evict(keys) => evict::each_key(keys, |_, _| ()),
        Operation::Across(op) => Step::take(op).map(drop),
        Operation::Offset(_)
        | Operation::TraceRemovals
        | Operation::Retention(_)
        | Operation::Audience(_)
        | Operation::Expire { .. }
        | Operation::Seal { .. }
        | Operation::Close { .. } => Ok(()),
    }
}

/// Whether an operation may change the users of the cluster.
pub(crate) fn writes_users(op: &[u8]) -> bool {
    is_import(op) || command_of(op).is_some_and(|command| command.keyspace == Keyspace::USERS)
}

/// Whether an operation has a command that changes an index or an alias.
pub(crate) fn changes_indexes(op: &[u8]) -> bool {
    let mut changes = command_of(op).is_some_and(|command| command.spec.changes_indexes());
    if let Ok(Step::Finish(_, write_set)) = Step::take(op) {
        each_command(write_set.calls(), |command| changes |= command.spec.changes_indexes());
    }
    changes
}

/// Whether an operation copies keys from another partition.
pub fn is_import(op: &[u8]) -> bool {
    command_of(op).is_some_and(|command| command.spec.id == RING_IMPORT)
}

/// The argument that is the first key of nearly all commands and scripts.
#[inline(always)]
pub(crate) fn first_key(op: &[u8]) -> Option<Key<'_>> {
    let Command { spec, keyspace, bytes, start, .. } = Command::of(op).ok()??;
    let mut arguments = Reader::new(&bytes[start..]);
    if spec.runs_script() {
        let _script = arguments.short().ok()?;
        let _key_count = arguments.short().ok()?;
    }
    Some(Key { keyspace, name: arguments.short().ok()? })
}

/// Whether an operation seals a store.
pub(crate) fn is_seal(op: &[u8]) -> bool {
    matches!(Operation::take(op), Ok(Operation::Seal { sealed: true, .. }))
}

/// The result of applying an operation.
#[derive(Debug)]
#[must_use]
pub enum Applied {
    /// All of it. Background expiry has removed this many keys.
    Whole(u32),
    /// All of an eviction, which has removed this many keys.
    Evicted(u32),
    /// Nothing yet: the rest of this turn is too short for the command.
    Later,
    /// Nothing yet: the command takes longer than a turn may: see [`super::LongCommand`].
    Long,
    /// Nothing yet: the command runs a script, which may take several turns.
    Script,
}

/// The items that take as long as it takes to copy this many bytes.
#[inline]
pub(crate) fn items_for(bytes: usize) -> usize {
    bytes / 2048
}

/// The items that a write visits at least: its arguments, and some for its bytes. A short write
/// visits one item.
#[inline]
fn items_in(args: &Args<'_>, op: &[u8]) -> usize {
    args.len().saturating_sub(SHORT).max(1) + items_for(op.len())
}

/// Applies one operation. `buffer` is memory for the places of the arguments.
pub fn apply(
    op: &[u8],
    applying: Applying<'_>,
    store: &mut Store,
    buffer: &mut ArgsBuffer,
    reply: &mut Reply<'_>,
) -> Result<Applied, Malformed> {
    let mut apply = |applying| apply_to(op, applying, (store, buffer), reply, &mut |_, _| ());
    match apply(applying)? {
        // Only an engine can pause an operation, and only scripts insist on that.
        Applied::Script => apply(Applying { steps: usize::MAX, ..applying }),
        applied => Ok(applied),
    }
}

/// Sees a write whose reply may hold values of its keys, and the store just before that write.
pub(crate) type BeforeReturn<'f> = &'f mut dyn FnMut(&Queued<'_>, &Store);

/// The same for the engine, which has to bound the reply.
#[inline(always)]
pub(crate) fn apply_within(
    op: &[u8],
    applying: Applying<'_>,
    state: (&mut Store, &mut ArgsBuffer),
    reply: &mut Bounded<'_>,
    before_return: BeforeReturn<'_>,
) -> Result<Applied, Malformed> {
    apply_to(op, applying, state, reply, before_return)
}

fn apply_to(
    op: &[u8],
    applying: Applying<'_>,
    (store, buffer): (&mut Store, &mut ArgsBuffer),
    reply: &mut Reply<'_>,
    before_return: BeforeReturn<'_>,
) -> Result<Applied, Malformed> {
    let Some(command) = Command::of(op)? else {
        return Operation::take_other(op)?.apply(applying, store, reply);
    };
    if store.is_sealed() {
        reply.error(SEALED);
        return Ok(Applied::Whole(0));
    }
    let Command { spec, keyspace, .. } = command;
    let write = Queued { spec, keyspace, args: command.args(buffer)? };
    let args = &write.args;
    if meets_closed(spec, keyspace, args, store) {
        reply.error(CLOSED);
        return Ok(Applied::Whole(0));
    }
    if let Some(retry) = broken_guard(spec, args, store) {
        retry.put(reply);
        return Ok(Applied::Whole(0));
    }
    if refuses_locked(spec, args, store) {
        reply.error(LOCKED);
        return Ok(Applied::Whole(0));
    }
    if spec.may_return_values(args) {
        before_return(&write, store);
    }
    let budget = &Budget::of_write(spec, command.budget, command.headroom(store));
    let before = applying.visited.get();
    let affords = applying.afford(items_in(args, op));
    let long = affords.is_err() && names_its_keys(spec, args);
    match if long { affords } else { write.write(store, (applying, budget), None, reply) } {
        Ok(()) => budget.settle(applying.now, applying.version, store),
        Err(Stop::Long) if runs_in_place(spec, args) => {
            applying.visited.set(before);
            return Ok(Applied::Script);
        }
        Err(Stop::Long) => {
            applying.visited.set(before);
            return Ok(if before > 0 { Applied::Later } else { Applied::Long });
        }
        Err(stop) => Refusal { spec, stop }.put(reply),
    }
    if affords.is_err() {
        // It has run although the turn was too short, so it ends the turn.
        applying.visited.update(|visited| visited.saturating_add(items_in(args, op)));
    }
    if args.len() > PLACES_KEPT {
        *buffer = ArgsBuffer::default();
    }
    Ok(Applied::Whole(0))
}

/// Removes at most `max` keys and fields that have ended. An entry may have many such operations,
/// so each one that finds work waits for a turn with time left.
fn expire(max: u32, applying: Applying<'_>, store: &mut Store, reply: &mut Reply<'_>) -> Applied {
    let Applying { now, version, steps, visited, .. } = applying;
    // A write set runs at the time of its locks, and may need keys that have expired since.
    let has_work =
        |store: &Store| !store.has_locks() && store.next_deadline().is_some_and(|at| at <= now);
    let mut removed = 0;
    if has_work(store) {
        if visited.get() >= steps.max(1) {
            return Applied::Later;
        }
        removed = store.expire(now, max, version);
        // The count leaves out fields.
        let items = if has_work(store) { max } else { removed };
        visited.update(|before| before + items as usize);
    }
    reply.integer(removed.into());
    Applied::Whole(removed)
}

impl<'a> Operation<'a> {
    /// Applies an operation that a leader has added by itself.
    fn apply(
        self,
        applying: Applying<'_>,
        store: &mut Store,
        reply: &mut Reply<'_>,
    ) -> Result<Applied, Malformed> {
        let version = applying.version;
        match self {
            Self::Command(_) => unreachable!("it is of a client"),
            Self::Evict(keys) => return evict::apply(keys, applying, store).map(Applied::Evicted),
            Self::Expire { max } => return Ok(expire(max, applying, store, reply)),
            Self::Across(op) => return Ok(Step::take(op)?.apply(applying, store, reply)),
            Self::Offset(offset) => store.set_offset(offset, version),
            Self::TraceRemovals => store.begin_tracing_removals(version),
            Self::Retention(cache_bytes) => store.set_retention(cache_bytes, version),
            Self::Audience(update) => audience::stored::apply(update, store, version),
            Self::Seal { epoch, sealed } => store.set_seal(epoch, sealed, version),
            Self::Close { epoch, keyspaces } => store.close(epoch, keyspaces, version),
        }
        Ok(Applied::Whole(0))
    }

    #[inline(always)]
    fn take(bytes: &'a [u8]) -> Result<Self, Malformed> {
        match Command::of(bytes)? {
            Some(command) => Ok(Self::Command(command)),
            None => Self::take_other(bytes),
        }
    }

    /// Reads an operation that is no command.
    fn take_other(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        match reader.u8()? {
            EXPIRE => {
                let max = reader.u32()?;
                reader.end()?;
                Ok(Self::Expire { max })
            }
            kind @ (OFFSET | MEDIAN_OFFSET) => {
                let offset = Offset::take(Reader::new(reader.rest()))?;
                let fits = offset.median.is_some() == (kind == MEDIAN_OFFSET);
                fits.then_some(Self::Offset(offset)).ok_or(Malformed)
            }
            TRACE_REMOVALS => reader.end().map(|()| Self::TraceRemovals),
            RETENTION => {
                let cache_bytes = reader.u32()?;
                reader.end().map(|()| Self::Retention(cache_bytes))
            }
            SEAL => {
                let epoch = Epoch(reader.u64()?);
                let sealed = reader.u8()? != 0;
                reader.end()?;
                Ok(Self::Seal { epoch, sealed })
            }
            CLOSE => {
                let epoch = Epoch(reader.u64()?);
                let keyspaces = KeyspaceSet(reader.u16()?);
                reader.end()?;
                Ok(Self::Close { epoch, keyspaces })
            }
            AUDIENCE => Update::decode(reader.rest()).map(Self::Audience),
            EVICT => Ok(Self::Evict(reader.rest())),
            Step::FIRST..=Step::LAST => Ok(Self::Across(bytes)),
            _ => Err(Malformed),
        }
    }
}

impl<'a> Command<'a> {
    /// Reads a command that [`encode`] wrote, all but its arguments. `None` for other operations.
    #[inline(always)]
    fn of(bytes: &'a [u8]) -> Result<Option<Self>, Malformed> {
        let mut reader = Reader::new(bytes);
        let (budget, quota) = match reader.u8()? {
            kind @ BOUNDED..=BOUNDED_LAST => (1 << (kind - BOUNDED), None),
            COMMAND => (Budget::UNBOUNDED, None),
            kind @ (QUOTA | QUOTA_FOR_ALL) => {
                let quota = Quota { count: reader.u64()?, covers_all: kind != QUOTA };
                let kind @ BOUNDED..=BOUNDED_LAST = reader.u8()? else { return Err(Malformed) };
                (1 << (kind - BOUNDED), Some(quota))
            }
            _ => return Ok(None),
        };
        let keyspace = Keyspace(reader.u8()?);
        let spec = table::write_of(reader.u32()?).ok_or(Malformed)?;
        let known = match spec.scope {
            Scope::WriteUsers => keyspace == Keyspace::USERS,
            _ => keyspace.0 < KEYSPACES,
        };
        let start = bytes.len() - reader.len();
        if known {
            Ok(Some(Self { spec, keyspace, budget, quota, bytes, start }))
        } else {
            Err(Malformed)
        }
    }

    /// See [`Quota::headroom`].
    #[inline(always)]
    pub(super) fn headroom(&self, store: &Store) -> Grant {
        let Some(quota) = self.quota else { return Grant::ADMITTED };
        quota.headroom(self.bytes.len(), store)
    }

    /// The arguments, the first of them empty.
    #[inline(always)]
    pub(super) fn args<'b>(&self, buffer: &'b mut ArgsBuffer) -> Result<Args<'b>, Malformed>
    where
        'a: 'b,
    {
        buffer.clear();
        buffer.push(0, 0);
        self.walk(|start, end| buffer.push(start, end))?;
        Ok(buffer.args(self.bytes))
    }

    /// Visits where each argument begins and ends. Their number must fit the command.
    #[inline]
    fn walk(&self, mut visit: impl FnMut(usize, usize)) -> Result<(), Malformed> {
        let mut reader = Reader::new(&self.bytes[self.start..]);
        let mut count = 1;
        while !reader.is_empty() {
            let length = reader.short()?.len();
            let end = self.bytes.len() - reader.len();
            visit(end - length, end);
            count += 1;
        }
        if self.spec.accepts(count) { Ok(()) } else { Err(Malformed) }
    }
}

/// Reads a command out of the log.
pub(super) fn command_of(op: &[u8]) -> Option<Command<'_>> {
    Command::of(op).ok()?
}

/// The keyspace and the words of the command in an operation, as a client would send them.
pub(crate) fn words_of(op: &[u8]) -> Option<(Keyspace, Vec<&[u8]>)> {
    let command = command_of(op)?;
    let mut words = Vec::from([command.spec.name.split('|').next()?.as_bytes()]);
    command.walk(|start, end| words.push(&op[start..end])).ok()?;
    Some((if command.keyspace == Keyspace::USERS { Keyspace(0) } else { command.keyspace }, words))
}

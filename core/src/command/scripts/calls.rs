//! `redis.call`: the commands of a script.
//!
//! A call runs the same function as the command of a client, and counts steps for its work. These
//! counts decide where a script passes its limit. So they are part of the format of the log.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::Cell;

use driftless_lua::{Run, Value};

use crate::bytes::put_raw;
use crate::command::access::User;
use crate::command::audience::Audience;
use crate::command::budget::Budget;
use crate::command::closed::{CLOSED, meets_closed};
use crate::command::connection::{put_denied, selected};
use crate::command::inspect::by_contents;
use crate::command::long::keys_of;
use crate::command::long_call::Detour;
use crate::command::moments::{may_name_moment, shift_moments};
use crate::command::quota::OOM;
use crate::command::run::{self, Applying, Found, Reading, Stop};
use crate::command::scope::Scope;
use crate::command::scripts::across::Exchange;
use crate::command::scripts::call_log::CallLog;
use crate::command::scripts::clock::Clock;
use crate::command::scripts::constant;
use crate::command::scripts::envelope::{Envelope, Retry};
use crate::command::scripts::publish::{Publication, publish};
use crate::command::scripts::redis_table::raise;
use crate::command::scripts::report::{Reported, ScriptReport};
use crate::command::scripts::script::MAX_MEMORY;
use crate::command::scripts::shebang::Flags;
use crate::command::scripts::twin::Originals;
use crate::command::scripts::values::{Allowance, TooLarge, VALUE_BYTES, to_lua};
use crate::command::sort::strays;
use crate::command::spec::Spec;
use crate::command::spec::flag::{ADMIN, BLOCKING, DENYOOM, NOSCRIPT};
use crate::command::table::{Unresolved, resolve};
use crate::command::transaction::{Queued, may_join};
use crate::command::types::sorted_sets::ScoreText;
use crate::command::{exceeds_level, keyspaces_of, refuses_locked};
use crate::ids::{Key, Keyspace};
use crate::resp::{self, Args, ArgsBuffer, Proto, Reply};
use crate::ring::Level;
use crate::store::{KeySet, Store};
use crate::time::WallTime;

/// The largest buffer of a call that the next call reuses.
const REUSED_BYTES: usize = 64 << 10;
/// Steps that a call counts by itself, and for each item that it visits or key that it saves.
const CALL_STEPS: u64 = 100;
pub(super) const ITEM_STEPS: u64 = 20;
/// Bytes of its arguments and its reply that count as a step.
const STEP_BYTES: usize = 8;
/// Most commands and answers fit into buffers of this size.
const USUAL_BYTES: usize = 256;
const USUAL_WORDS: usize = 32;

const NO_ARGUMENT: &str = "ERR Please specify at least one argument for this redis lib call";
const NO_STRING: &str = "ERR Lua redis lib command arguments must be strings or integers";
const UNKNOWN: &str = "ERR Unknown Redis command called from script";
const ARITY: &str = "ERR Wrong number of args calling Redis command from script";
const NOT_ALLOWED: &str = "ERR This Redis command is not allowed from script";
const READ_ONLY: &str = "ERR Write commands are not allowed from read-only scripts.";
const EVENTUAL: &str = "ERR a script cannot use an eventual keyspace";
const CROSS_SLOT: &str = "CROSSSLOT The script uses keys of another partition: give all its keys \
                          one {hash tag}, or use a keyspace of --whole-keyspaces, such as SELECT 1";

/// Their replies differ from replica to replica.
const OF_ONE_REPLICA: [&str; 2] = ["object|freq", "object|idletime"];

/// The keys that a script works on.
#[derive(Debug)]
pub(super) enum Access<'a> {
    Read {
        store: &'a Store,
        reading: Reading<'a>,
    },
    /// The journal of the store is open.
    Write {
        store: &'a mut Store,
        applying: Applying<'a>,
        budget: &'a Budget,
        published: &'a mut Vec<Publication>,
        originals: Option<&'a mut Originals>,
    },
    /// The keys are in other partitions, and the store has only the text of the script.
    Across {
        store: &'a Store,
        budget: &'a Budget,
        exchange: &'a mut Exchange,
        audience: &'a Audience,
        published: &'a mut Vec<Publication>,
    },
}

/// Why a script ends in a way that it cannot catch.
#[derive(Clone, Debug)]
pub(super) enum Halt {
    Steps,
    Memory,
    /// The write would build more than this many bytes.
    Budget(usize),
    /// It would store more than its quota allows.
    Quota,
    /// It needs keys of another partition, as this error says.
    Stray(String),
    Overdue,
    Retry(Retry),
    /// It does not end, but waits for the result of a call at other partitions or another thread.
    Awaits,
}

impl From<TooLarge> for Halt {
    fn from(_: TooLarge) -> Self {
        Self::Memory
    }
}

impl From<Stop<'_>> for Halt {
    fn from(stop: Stop<'_>) -> Self {
        match stop {
            Stop::Long => Self::Awaits,
            Stop::Overdue => Self::Overdue,
            Stop::OverBudget(max) => Self::Budget(max),
            Stop::Error(OOM) => Self::Quota,
            _ => unreachable!("the script gets other errors as replies"),
        }
    }
}

impl From<Retry> for Halt {
    fn from(retry: Retry) -> Self {
        Self::Retry(retry)
    }
}

/// Why a call has no reply of its command.
enum Failed {
    Refused(&'static str),
    Halted(Halt),
}

impl From<&'static str> for Failed {
    fn from(text: &'static str) -> Self {
        Self::Refused(text)
    }
}

impl From<Halt> for Failed {
    fn from(halt: Halt) -> Self {
        Self::Halted(halt)
    }
}

/// A script as the sender of commands.
#[derive(Debug)]
pub(super) struct Caller {
    envelope: Envelope<'static>,
    /// The name and the rights of the client's user, unless it may do all.
    user: Option<(Vec<u8>, Arc<User>)>,
    keyspace: Keyspace,
    /// The version of the protocol in which it gets answers.
    pub(super) proto: Proto,
    may_write: bool,
    /// Whether growing writes are refused. After its first write, a script may go on.
    lacks_headroom: bool,
    /// The first key that it has declared or used, if there are several partitions.
    first_key: Option<Vec<u8>>,
    /// Changes with each call.
    seed: u64,
    pub(super) clock: Clock,
    pub(super) log: CallLog,
    pub(super) detour: Detour,
    /// For a tracking client: the keys that it has read, and their memory.
    reads: KeySet,
    read_bytes: usize,
    /// The keys that the present call has added to the journal.
    saved: usize,
    /// The bound of the reply to one call.
    max_replied: usize,
    /// Reused memory for a command, and for its reply.
    places: ArgsBuffer,
    words: Vec<u8>,
    reply: Vec<u8>,
}

impl Caller {
    /// `flags` are those of a shebang or a function. `only_reads`: the command forbids writes.
    pub(super) fn new(
        envelope: Envelope<'_>,
        user: Option<Arc<User>>,
        keyspace: Keyspace,
        (flags, only_reads): (Option<Flags>, bool),
        (seed, clock): (u64, Clock),
    ) -> Self {
        Self {
            envelope: envelope.without_strings(),
            user: user.map(|user| (envelope.user.to_vec(), user)),
            keyspace,
            proto: Proto::Resp2,
            may_write: !only_reads && !flags.is_some_and(Flags::forbid_writes),
            lacks_headroom: envelope.is_full && flags.is_none(),
            first_key: None,
            seed,
            clock,
            log: CallLog::default(),
            detour: Detour::default(),
            reads: KeySet::new(),
            read_bytes: 0,
            saved: 0,
            max_replied: MAX_MEMORY,
            places: ArgsBuffer::with_capacity(USUAL_WORDS),
            words: Vec::with_capacity(USUAL_BYTES),
            reply: Vec::with_capacity(USUAL_BYTES),
        }
    }

    /// Notes a key of its partition, for the advice in an error.
    pub(super) fn note_key(&mut self, name: &[u8]) {
        if self.first_key.is_none() && self.envelope.partitioning.partitions() > 1 {
            self.first_key = Some(name.to_vec());
        }
    }

    /// Builds no reply that the heap of the script could not take.
    pub(super) fn fit_heap(&mut self, max_heap: usize) {
        if self.envelope.level >= Level::RELEASE_0_6 {
            self.max_replied = max_heap;
        }
    }

    /// The script has ended. Reports its reads, and takes the messages that go the same way.
    pub(super) fn report(&self, report: &mut ScriptReport, published: &mut Vec<Publication>) {
        for (keyspace, name) in &self.reads {
            report.add(Reported::Read(Key { keyspace: *keyspace, name }));
        }
        if self.envelope.level >= Level::RELEASE_0_8 && !self.envelope.returns_messages {
            published.drain(..).for_each(|it| report.add(Reported::Message(&it.command)));
        }
    }

    /// Notes the keys of a read. They have the same limit as the heap.
    fn note_reads(&mut self, spec: &Spec, args: &Args<'_>) -> Result<(), Halt> {
        for key in keys_of(spec, args, self.keyspace) {
            if self.reads.insert((key.keyspace, key.name.to_vec())) {
                self.read_bytes += key.name.len() + 4 * VALUE_BYTES;
            }
        }
        if self.read_bytes > self.max_replied { Err(Halt::Memory) } else { Ok(()) }
    }

    pub(super) fn max_steps(&self) -> u64 {
        self.envelope.steps
    }

    /// `redis.call`, or `redis.pcall` if it is `protected`.
    pub(super) fn call(
        &mut self,
        run: &mut Run,
        protected: bool,
        access: &mut Access<'_>,
    ) -> Result<(), Halt> {
        let mut places = core::mem::take(&mut self.places);
        let mut words = core::mem::take(&mut self.words);
        let mut response = core::mem::take(&mut self.reply);
        response.clear();
        let reply = &mut Reply::new(&mut response, self.proto).within(self.max_replied);
        let done = compose(run, &mut places, &mut words)
            .and_then(|()| self.carry_out(&places.args(&words), access, reply));
        let items = match done {
            Ok(items) => items as u64,
            Err(Failed::Halted(halt)) => return Err(halt),
            Err(Failed::Refused(text)) => {
                reply.error(text);
                0
            }
        };
        // A reply that has outgrown its bound was built up to there.
        let built = if reply.is_spent() { self.max_replied } else { response.len() };
        let bytes = words.len() + built + run.arguments().len() * VALUE_BYTES;
        run.charge(CALL_STEPS + items.saturating_mul(ITEM_STEPS) + (bytes / STEP_BYTES) as u64);
        self.log.end(&response);
        let (value, _) = resp::decode(&response).ok().flatten().expect("a command has one answer");
        match value {
            resp::Value::Error(text) if !protected => raise(run, text),
            value => {
                let value = to_lua(run, value, self.proto, &mut Allowance(MAX_MEMORY))?;
                run.reply(&[value]);
            }
        }
        self.places = places;
        // The heap has its own copy of each, so large ones would stay twice until the script ends.
        let reused =
            |bytes: Vec<u8>| if bytes.capacity() > REUSED_BYTES { Vec::new() } else { bytes };
        self.words = reused(words);
        self.reply = reused(response);
        Ok(())
    }

    /// `redis.acl_check_cmd`.
    pub(super) fn check_rights(&mut self, run: &mut Run) -> Result<(), Halt> {
        let mut places = ArgsBuffer::default();
        let mut words = Vec::new();
        let allowed = compose(run, &mut places, &mut words).and_then(|()| {
            let args = places.args(&words);
            let spec = self.resolve(&args).map_err(|text| match text {
                ARITY => "ERR Wrong number of args for redis.acl_check_cmd()",
                _ => "ERR Invalid command passed to redis.acl_check_cmd()",
            })?;
            Ok(self
                .user
                .as_ref()
                .is_none_or(|(_, user)| user.check_call(spec, &args, self.envelope.level).is_ok()))
        });
        run.charge(CALL_STEPS + (words.len() / STEP_BYTES) as u64);
        match allowed {
            Ok(allowed) => run.reply(&[Value::from(allowed)]),
            Err(Failed::Refused(text)) => raise(run, text.as_bytes()),
            Err(Failed::Halted(halt)) => return Err(halt),
        }
        Ok(())
    }

    /// The row of a command. One of a later level is unknown, as it is to replicas of this level.
    fn resolve(&self, args: &Args<'_>) -> Result<&'static Spec, &'static str> {
        let is_known = |spec: &Spec| !exceeds_level(spec, args, self.envelope.level);
        let level = self.envelope.level;
        match resolve(args) {
            Ok(spec) if is_known(spec) => Ok(spec.running(args, level)),
            Err(Unresolved::Arity(spec)) if is_known(spec) => Err(ARITY),
            Ok(_) | Err(_) => Err(UNKNOWN),
        }
    }

    /// Checks a command and runs it. Returns the items that it has visited.
    fn carry_out(
        &mut self,
        args: &Args<'_>,
        access: &mut Access<'_>,
        reply: &mut Reply<'_>,
    ) -> Result<usize, Failed> {
        let spec = self.resolve(args)?;
        self.log.begin(spec);
        // A command that waits does not do so here, as in a transaction.
        let is_barred = spec.has(NOSCRIPT) && !spec.has(BLOCKING) || spec.has(ADMIN);
        let measures = spec.name == "memory|usage";
        let is_too_new = measures && self.envelope.level < Level::RELEASE_0_5;
        if is_barred || is_too_new || OF_ONE_REPLICA.contains(&spec.name) {
            return Err(NOT_ALLOWED.into());
        }
        if let Some((name, user)) = &self.user
            && let Err(denied) = user.check_call(spec, args, self.envelope.level)
        {
            self.log.deny(spec, args, denied, name);
            let mut text = Vec::new();
            put_denied(spec, denied, name, &mut Reply::new(&mut text, Proto::Resp2));
            let reason = text.trim_ascii_end().splitn(2, |byte| *byte == b' ').last();
            reply.error_bytes(&[b"ERR ACL failure in script: ", reason.unwrap_or_default()]);
            return Ok(0);
        }
        if spec.replicates() && !self.may_write {
            return Err(READ_ONLY.into());
        }
        self.log.admit(args, self.keyspace, || self.clock.unix_time(access));
        match spec.scope {
            Scope::Publish => Ok(publish(spec, args, access, reply)?),
            _ if measures => by_contents(args, |args| self.run_on_keys(spec, args, access, reply)),
            _ if may_join(spec) => self.run_on_keys(spec, args, access, reply),
            _ => self.run_without_keys(spec, args, access, reply).map(|()| 0),
        }
    }

    fn run_on_keys(
        &mut self,
        spec: &'static Spec,
        args: &Args<'_>,
        access: &mut Access<'_>,
        reply: &mut Reply<'_>,
    ) -> Result<usize, Failed> {
        if self.envelope.reports_reads && matches!(spec.run, run::Run::Read(_)) {
            self.note_reads(spec, args)?;
        }
        if let Access::Across { exchange, .. } = access {
            return self.call_across(spec, args, exchange, reply).map(|()| 0);
        }
        self.check_keys(spec, args, access.store())?;
        if refuses_locked(spec, args, access.store()) {
            // Without a guard, only a read begins while keys are locked.
            return Err(self.envelope.guard.map_or(Halt::Overdue, |_| Retry::Locked.into()).into());
        }
        if !self.detour.is_within_call() {
            let call = &Queued { spec, keyspace: self.keyspace, args: *args };
            self.log.access(call, access.store());
            if let Access::Write { store, originals: Some(originals), .. } = access {
                originals.add(call, store);
            }
            self.seed = xxhash_rust::xxh3::xxh3_64(&self.seed.to_le_bytes());
        }
        match spec.run {
            run::Run::Read(_) => Ok(self.read(spec, args, access, reply)?),
            _ if self.lacks_headroom && spec.has(DENYOOM) => Err(OOM.into()),
            _ => {
                self.lacks_headroom = false;
                Ok(self.write(spec, args, access, reply)?)
            }
        }
    }

    /// Passes a command on keys to the coordinator.
    fn call_across(
        &mut self,
        spec: &'static Spec,
        args: &Args<'_>,
        exchange: &mut Exchange,
        reply: &mut Reply<'_>,
    ) -> Result<(), Failed> {
        let keyspace = self.keyspace;
        let eventual = self.envelope.eventual;
        if spec.keys.is_empty() && matches!(spec.run, run::Run::Write(_)) {
            return Err(NOT_ALLOWED.into());
        }
        if keyspaces_of(spec, args, keyspace).any(|keyspace| eventual.has(keyspace)) {
            return Err(EVENTUAL.into());
        }
        if self.lacks_headroom && spec.has(DENYOOM) {
            return Err(OOM.into());
        }
        self.lacks_headroom &= !spec.replicates();
        Ok(exchange.call(&Queued { spec, keyspace, args: *args }, reply)?)
    }

    /// Refuses a command that needs keys which the partition does not have.
    fn check_keys(&mut self, spec: &Spec, args: &Args<'_>, store: &Store) -> Result<(), Failed> {
        let Envelope { partitioning, partition, eventual, .. } = self.envelope;
        let may_move = core::mem::take(&mut self.envelope.may_move);
        if spec.keys.is_empty() && matches!(spec.run, run::Run::Write(_)) {
            // The journal would have to hold all keys.
            return Err(NOT_ALLOWED.into());
        }
        if eventual.has(self.keyspace) {
            return Err(EVENTUAL.into());
        }
        let is_whole = partitioning.whole(self.keyspace) == Some(partition);
        if spec.keys.is_empty() && !is_whole {
            return Err(self.stray(CROSS_SLOT, None));
        }
        let has_all_keys = partitioning.partitions() == 1 && is_whole && eventual.is_empty();
        if !has_all_keys {
            self.check_homes(spec, args, may_move)?;
        }
        if let Some(text) = strays(spec, args, partition, &partitioning).filter(|_| !is_whole) {
            return Err(self.stray(text, None));
        }
        if meets_closed(spec, self.keyspace, args, store) { Err(CLOSED.into()) } else { Ok(()) }
    }

    fn check_homes(
        &mut self,
        spec: &Spec,
        args: &Args<'_>,
        mut may_move: bool,
    ) -> Result<(), Failed> {
        let Envelope { partitioning, partition, eventual, .. } = self.envelope;
        for key in keys_of(spec, args, self.keyspace) {
            match partitioning.home_of(key) {
                _ if eventual.has(key.keyspace) => return Err(EVENTUAL.into()),
                home if home == partition => {
                    may_move = false;
                    self.note_key(key.name);
                }
                home if may_move => return Err(Halt::Retry(Retry::At(home)).into()),
                _ => {
                    let is_spread = partitioning.whole(key.keyspace).is_none();
                    return Err(self.stray(CROSS_SLOT, is_spread.then_some(key.name)));
                }
            }
        }
        Ok(())
    }

    /// The failure of a call that needs another partition, for the key `name` if that is known. In
    /// entries of earlier levels, the script goes on and keeps its writes.
    #[cold]
    fn stray(&self, error: &'static str, name: Option<&[u8]>) -> Failed {
        if self.envelope.level < Level::RELEASE_0_3 {
            return error.into();
        } else if self.envelope.may_leave {
            return Halt::Retry(Retry::Across).into();
        }
        let list = self.envelope.partitioning.colocation();
        let keys = self.first_key.as_ref().zip(name);
        Failed::Halted(Halt::Stray(match keys.and_then(|(own, other)| list.joining(own, other)) {
            Some(list) => format!("{error}, or run `driftless ring set colocate {list}`"),
            None => error.into(),
        }))
    }

    fn run_without_keys(
        &mut self,
        spec: &'static Spec,
        args: &Args<'_>,
        access: &mut Access<'_>,
        reply: &mut Reply<'_>,
    ) -> Result<(), Failed> {
        let is_current = self.envelope.level >= Level::RELEASE_0_3;
        match (spec.name, args.len()) {
            ("ping", 1) => reply.simple("PONG"),
            ("ping" | "echo", 2) => reply.bulk(args.at(1)),
            ("ping", _) => Unresolved::Arity(spec).put(args, reply),
            ("select", _) => {
                self.keyspace = selected(args)?;
                reply.ok();
            }
            ("wait" | "waitaof", _) if is_current => constant::wait(spec, args, reply)?,
            ("info", _) if is_current => constant::info(args, reply)?,
            ("time", _) => {
                let micros = self.clock.read(self.envelope.level, access);
                reply.array(2);
                for part in [micros / 1_000_000, micros % 1_000_000] {
                    reply.bulk(part.to_string().as_bytes());
                }
            }
            _ => return Err(NOT_ALLOWED.into()),
        }
        Ok(())
    }

    fn read(
        &mut self,
        spec: &'static Spec,
        args: &Args<'_>,
        access: &Access<'_>,
        reply: &mut Reply<'_>,
    ) -> Result<usize, Halt> {
        let store = access.store();
        let unused = Cell::new(Found::default());
        let reading = match *access {
            Access::Read { reading, .. } => reading,
            Access::Across { .. } => unreachable!("the participants read"),
            Access::Write { applying: Applying { now, .. }, .. } => {
                Reading { log: now, clock: now, seed: 0, found: &unused, steps: 0 }
            }
        };
        let command = &Queued { spec, keyspace: self.keyspace, args: *args };
        Ok(self.detour.read(command, store, Reading { seed: self.seed, ..reading }, reply)?)
    }

    fn write(
        &mut self,
        spec: &'static Spec,
        args: &Args<'_>,
        access: &mut Access<'_>,
        reply: &mut Reply<'_>,
    ) -> Result<usize, Halt> {
        if !self.detour.is_within_call() {
            access.claim_for(args.bytes_len() + args.len() * VALUE_BYTES, Some(spec))?;
        }
        let Access::Write { store, applying, budget, .. } = access else {
            return Err(Halt::Retry(Retry::AsWrite));
        };
        let keyspace = self.keyspace;
        self.saved += keys_of(spec, args, keyspace).filter(|key| store.save(*key)).count();
        let mut places = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let skew = if may_name_moment(spec, args) { store.skew() } else { 0 };
        let shifted = if skew == 0 { None } else { shift_moments(spec, args, skew) };
        let args = &shifted.map_or(*args, |words| {
            places.compose(&mut bytes, &words.iter().map(AsRef::as_ref).collect::<Vec<_>>())
        });
        let spec = if skew == 0 { spec } else { self.resolve(args).unwrap_or(spec) };
        // All claims of such a call need room, even those for its reply.
        budget.set_stores(spec.has(DENYOOM));
        let write = Queued { spec, keyspace, args: *args };
        let visited = self.detour.write(&write, store, (*applying, budget), reply)?;
        Ok(spec.items_in_script(visited).saturating_add(core::mem::take(&mut self.saved)))
    }
}

impl Access<'_> {
    pub(super) fn store(&self) -> &Store {
        match self {
            Self::Read { store, .. } | Self::Across { store, .. } => store,
            Self::Write { store, .. } => store,
        }
    }

    /// The time of the log, which stands still during a script.
    pub(super) fn now(&self) -> WallTime {
        match self {
            Self::Read { reading, .. } => reading.clock,
            Self::Write { applying, .. } => applying.now,
            // It has no log, so its clock alone decides.
            Self::Across { .. } => WallTime(0),
        }
    }

    /// The bytes that the script may still claim.
    pub(super) fn unclaimed(&self) -> usize {
        match self {
            Self::Read { .. } => usize::MAX,
            Self::Write { budget, .. } | Self::Across { budget, .. } => budget.unclaimed(),
        }
    }

    /// Claims bytes that the script has made, if it is a write.
    pub(super) fn claim(&self, bytes: usize) -> Result<(), Halt> {
        self.claim_for(bytes, None)
    }

    /// The same for the arguments of a call, which may need room.
    fn claim_for(&self, bytes: usize, call: Option<&Spec>) -> Result<(), Halt> {
        let (Self::Write { budget, .. } | Self::Across { budget, .. }) = self else {
            return Ok(());
        };
        budget.set_stores(call.is_some_and(|spec| budget.counts_arguments_of(spec)));
        Ok(budget.claim(bytes)?)
    }
}

/// Turns the arguments of a call into a command.
fn compose(run: &Run, places: &mut ArgsBuffer, words: &mut Vec<u8>) -> Result<(), Failed> {
    places.clear();
    words.clear();
    for value in run.arguments() {
        let start = words.len();
        match (value.as_string(), value.as_number()) {
            (Some(string), _) => put_raw(words, run.bytes(string)),
            (_, Some(number))
                if let Ok(whole) = u32::try_from(number as i64)
                    && f64::from(whole).to_bits() == number.to_bits() =>
            {
                resp::put_decimal(words, whole.into());
            }
            (_, Some(number)) => words.extend_from_slice(ScoreText::of(number).as_str().as_bytes()),
            (None, None) => return Err(NO_STRING.into()),
        }
        if words.len() > MAX_MEMORY {
            return Err(Halt::Memory.into());
        }
        places.push(start, words.len());
    }
    if run.arguments().is_empty() { Err(NO_ARGUMENT.into()) } else { Ok(()) }
}

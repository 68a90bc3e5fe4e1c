//! The commands of a transaction, which are one write.
//!
//! A session collects them and sends EXEC with all of them as its arguments. So a transaction
//! travels, is sent again and is answered like any other write. Clients send EXEC without
//! arguments.
//!
//! | arguments | content |
//! |---|---|
//! | 1 | the count of watched keys u32; then any [`Guard`], first partition u32, or pipeline mark |
//! | 2 for each of them | its state: keyspace u8, then [`Watched`]; its name |
//! | 1 for each command | keyspace u8, the number of its arguments u32; its [`mark`], if any |
//! | ... | these arguments, the name first |

use alloc::vec::Vec;
use core::cell::Cell;

use crate::bytes::{Malformed, Reader, patch_u32, put_bytes, put_u32};
use crate::command::budget::Budget;
use crate::command::cost::Growth;
use crate::command::eventual::{Merging, Reason};
use crate::command::guard::Guard;
use crate::command::long::keys_of;
use crate::command::notes::Notes;
use crate::command::operation::names_its_keys;
use crate::command::quota::EXEC_OOM;
use crate::command::reading_transaction;
use crate::command::restore::{RESTORE, RESTORE_0_8, RESTORE_MODULE, is_of_module};
use crate::command::run::{Apply, Applying, Done, Found, Keys, Refusal, Run, Stop};
use crate::command::scope::Scope;
use crate::command::spec::access::RO;
use crate::command::spec::category::TRANSACTION;
use crate::command::spec::flag::{
    ALLOW_BUSY, FAST, LOADING, NOSCRIPT, PUBSUB, SKIP_SLOWLOG, STALE,
};
use crate::command::spec::{KEY, KeySpec, Spec};
use crate::command::table::{CommandId, resolve};
use crate::command::types::comparisons::{SET_WITHOUT_COMPARISONS, is_comparing_set};
use crate::command::types::streams::read::claims_idle;
use crate::command::watch::{Watched, watch};
use crate::ids::{KEYSPACES, Key, Keyspace, PartitionId};
use crate::resp::{Args, ArgsBuffer, Proto, Reply, Size};
use crate::ring::Level;
use crate::store::{Content, Store};
use crate::time::WallTime;

/// Bytes of the replies after which a transaction reads nothing more. Each replica keeps them until
/// the client has them.
const MAX_REPLIED: usize = 64 << 20;

pub(crate) const EXEC: CommandId = CommandId::named("exec");

pub(super) const MALFORMED: &str = "ERR malformed transaction";

/// The rows, by name. The session carries out the other commands on transactions.
pub(super) const ROWS: &[Spec] = &[
    Spec::new("exec", 1, Run::Write(exec), NOSCRIPT | LOADING | STALE | SKIP_SLOWLOG)
        .scope(Scope::Exec)
        .growing(Growth::OfCommands)
        .returning()
        .categories(TRANSACTION)
        .docs(
            "transactions",
            "1.2.0",
            "Runs all commands of a transaction.",
            "Depends on the commands of the transaction.",
        ),
    Spec::new("watch", -2, Run::Read(watch), NOSCRIPT | LOADING | STALE | FAST | ALLOW_BUSY)
        .merges(Merging::Refused(Reason::Watches))
        .categories(TRANSACTION)
        .keys(&[KeySpec::rest(1, 1, RO)])
        .docs(
            "transactions",
            "2.2.0",
            "Lets the next transaction fail if one of these keys changes before it.",
            "O(1) for every key.",
        )
        .arguments(&[KEY.multiple()]),
];

/// Ends the word before a SET with a comparison. Without it, that SET fails as in earlier releases.
const COMPARES: u8 = 1;
/// The same for XREADGROUP with CLAIM.
const CLAIMS: u8 = 2;
/// The same for RESTORE with the value of a module.
const RESTORES_MODULE: u8 = 3;
/// The same for RESTORE by the rules of release 0.8.
const RESTORES_0_8: u8 = 4;
/// Set in the keyspace of a revised command that runs in its current edition.
const CURRENT: u8 = 128;
/// Set there if the command replies in the other protocol than EXEC, because it follows a HELLO.
const SWITCHED: u8 = 64;

/// Where the number of watched keys is in the encoded arguments: behind the name.
const WATCHED_AT: usize = 4 + 4 + b"exec".len() + 4;

/// The arguments of EXEC while a session collects them, as [`Args::put`] writes them.
#[derive(Clone, Debug)]
pub struct Collected {
    bytes: Vec<u8>,
    arguments: u32,
    watched: u32,
    commands: u32,
    /// Whether the next commands are [`SWITCHED`].
    pub(crate) is_switched: bool,
}

impl Default for Collected {
    fn default() -> Self {
        let mut collected =
            Self { bytes: Vec::new(), arguments: 0, watched: 0, commands: 0, is_switched: false };
        put_u32(&mut collected.bytes, 0);
        collected.push(b"exec");
        collected.push(&[0; 4]);
        collected.write_counts();
        collected
    }
}

impl Collected {
    /// The memory that it takes.
    pub(crate) fn memory(&self) -> usize {
        self.bytes.capacity()
    }

    /// Makes room for a command. Doubling would waste half of a large transaction's memory.
    pub(crate) fn reserve(&mut self, command: usize) {
        /// Enough for the head of a command, and for a few short ones.
        const SPARE: usize = 128;
        if self.bytes.capacity() < self.bytes.len() + command + SPARE / 2 {
            self.bytes.reserve_exact(command + SPARE + self.bytes.len() / 4);
        }
    }

    /// Its length as it travels.
    pub fn bytes_len(&self) -> usize {
        self.bytes.len()
    }

    /// The number of watched keys.
    pub fn watched(&self) -> usize {
        self.watched as usize
    }

    /// The number of commands.
    pub fn commands(&self) -> usize {
        self.commands as usize
    }

    /// Adds a watched key. Both arguments come from the reply of WATCH.
    pub fn watch(&mut self, state: &[u8], name: &[u8]) {
        assert_eq!(self.commands, 0, "WATCH comes before MULTI");
        self.watched += 1;
        self.push(state);
        self.push(name);
        self.write_counts();
    }

    /// Adds a command.
    pub fn add(&mut self, keyspace: Keyspace, args: &Args<'_>) {
        self.add_as(resolve(args).ok(), keyspace, args);
    }

    /// Adds a command in the edition of this row.
    pub(crate) fn add_as(&mut self, spec: Option<&Spec>, keyspace: Keyspace, args: &Args<'_>) {
        let edition = if spec.is_some_and(|spec| spec.revision.is_some()) { CURRENT } else { 0 };
        self.commands += 1;
        let [a, b, c, d] = (args.len() as u32).to_le_bytes();
        let mark = match spec {
            Some(spec) if is_of_module(spec) => Some(RESTORES_MODULE),
            Some(spec) if spec.code == RESTORE_0_8.code => Some(RESTORES_0_8),
            _ => mark(args),
        };
        let switched = if self.is_switched { SWITCHED } else { 0 };
        let head = [keyspace.0 | edition | switched, a, b, c, d, mark.unwrap_or(0)];
        self.push(&head[..5 + usize::from(mark.is_some())]);
        args.iter().for_each(|argument| self.push(argument));
        self.write_counts();
    }

    /// Visits the commands.
    pub fn each(&self, mut visit: impl FnMut(&'static Spec, Keyspace, &Args<'_>)) {
        let mut buffer = ArgsBuffer::default();
        let parsed = buffer.decode(&self.bytes).and_then(|args| Transaction::parse(&args));
        for Queued { spec, keyspace, args } in parsed.expect("it was encoded here").commands {
            visit(spec, keyspace, &args);
        }
    }

    /// Whether it can be rolled back and run again. The journal cannot undo a write of all keys,
    /// and below the level of release 0.5, a rollback gives watched keys new versions.
    pub(crate) fn may_be_undone(&self) -> bool {
        let mut may = self.watched == 0;
        self.each(|spec, _, _| may &= spec.only_replies() || !spec.keys.is_empty());
        may
    }

    /// Gives each script and query one more argument: its envelope, which may depend on its place.
    pub(crate) fn add_envelopes(&mut self, envelope: impl Fn(usize, &Spec, &Args<'_>) -> Vec<u8>) {
        let bytes = core::mem::take(self).finish();
        let mut buffer = ArgsBuffer::default();
        let args = buffer.decode(&bytes).expect("it was encoded here");
        let Transaction { watched, commands, protos, .. } =
            Transaction::parse(&args).expect("it is whole");
        for at in 1..=watched.len() {
            self.watch(args.at(2 * at), args.at(2 * at + 1));
        }
        let mut places = ArgsBuffer::default();
        let mut words = Vec::new();
        for (place, Queued { spec, keyspace, args }) in commands.into_iter().enumerate() {
            self.is_switched = protos.is_switched(place);
            let last = spec.has_envelope().then(|| envelope(place, spec, &args));
            let all: Vec<&[u8]> = args.iter().chain(last.as_deref()).collect();
            self.add_as(Some(spec), keyspace, &places.compose(&mut words, &all));
        }
    }

    /// The transaction in the arguments of EXEC, without its guard and its envelopes.
    pub(crate) fn reopen(args: &Args<'_>) -> Self {
        let Transaction { watched, commands, protos, .. } =
            Transaction::parse(args).expect("it is whole");
        let mut collected = Self::default();
        for at in 1..=watched.len() {
            collected.watch(args.at(2 * at), args.at(2 * at + 1));
        }
        for (place, Queued { spec, keyspace, args }) in commands.into_iter().enumerate() {
            collected.is_switched = protos.is_switched(place);
            let own = args.part(0, args.len() - usize::from(spec.has_envelope()));
            collected.add_as(Some(spec), keyspace, &own.expect("a script has an envelope"));
        }
        collected
    }

    fn push(&mut self, argument: &[u8]) {
        put_bytes(&mut self.bytes, argument);
        self.arguments += 1;
    }

    /// Keeps its bytes readable as they are, so that a look at the commands needs no copy.
    fn write_counts(&mut self) {
        patch_u32(&mut self.bytes, 0, self.arguments);
        patch_u32(&mut self.bytes, WATCHED_AT, self.watched);
    }

    /// The complete arguments.
    pub fn finish(self) -> Vec<u8> {
        self.bytes
    }

    /// The complete arguments under the name of its row, which may be that of a read.
    pub(crate) fn finish_as(self, spec: &Spec, guard: Option<Guard>) -> Vec<u8> {
        let mut detail = Vec::new();
        guard.inspect(|guard| guard.put(&mut detail));
        let mut bytes = self.finish_with(&detail);
        if spec.only_replies() {
            let mut name = Vec::new();
            put_bytes(&mut name, reading_transaction::NAME);
            bytes.splice(4..WATCHED_AT - 4, name);
        }
        bytes
    }

    /// A transaction of one command, for a cluster of this level.
    pub(crate) fn of(keyspace: Keyspace, args: &Args<'_>, level: Level) -> Self {
        let mut alone = Self::default();
        alone.add_as(resolve(args).ok().map(|spec| spec.running(args, level)), keyspace, args);
        alone
    }

    /// The complete arguments for the coordinator, by the partitions from `first` on.
    pub(crate) fn submit_under(self, first: PartitionId) -> Vec<u8> {
        self.finish_with(&first.0.to_le_bytes())
    }

    /// The complete arguments, with some bytes behind the number of watched keys.
    pub(super) fn finish_with(self, detail: &[u8]) -> Vec<u8> {
        let mut bytes = self.finish();
        patch_u32(&mut bytes, WATCHED_AT - 4, 4 + detail.len() as u32);
        bytes.splice(WATCHED_AT + 4..WATCHED_AT + 4, detail.iter().copied());
        bytes
    }
}

/// The byte that allows a command an option which earlier releases have refused.
fn mark(args: &Args<'_>) -> Option<u8> {
    if is_comparing_set(args) { Some(COMPARES) } else { claims_idle(args).then_some(CLAIMS) }
}

/// A transaction, read from the arguments of EXEC.
#[derive(Debug)]
pub(super) struct Transaction<'a> {
    /// Keys that must not have changed.
    pub(super) watched: Vec<(Key<'a>, Watched)>,
    pub(super) commands: Vec<Queued<'a>>,
    pub(super) protos: Protos,
    /// See [`Guard::is_single`].
    pub(super) is_single: bool,
}

/// The places of the commands that are [`SWITCHED`], in order.
#[derive(Debug, Default)]
pub(super) struct Protos(Vec<usize>);

impl Protos {
    /// The protocol of the reply at a place.
    pub(super) fn at(&self, place: usize, of_exec: Proto) -> Proto {
        if self.is_switched(place) { of_exec.other() } else { of_exec }
    }

    fn is_switched(&self, place: usize) -> bool {
        self.0.binary_search(&place).is_ok()
    }
}

/// A command of a transaction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Queued<'a> {
    pub(crate) spec: &'static Spec,
    pub(crate) keyspace: Keyspace,
    pub(crate) args: Args<'a>,
}

impl<'a> Transaction<'a> {
    pub(super) fn parse(args: &Args<'a>) -> Result<Self, Malformed> {
        let count = Reader::new(args.get(1).ok_or(Malformed)?).u32()?;
        let mut at = 2;
        let mut watched = Vec::new();
        let mut commands = Vec::new();
        for _ in 0..count {
            let mut state = Reader::new(args.get(at).ok_or(Malformed)?);
            let keyspace = Keyspace(state.u8()?);
            let name = args.get(at + 1).ok_or(Malformed)?;
            watched.push((Key { keyspace, name }, Watched::take(&mut state)?));
            state.end()?;
            at += 2;
        }
        let mut protos = Protos::default();
        while let Some(head) = args.get(at) {
            let mut head = Reader::new(head);
            let first = head.u8()?;
            let count = head.u32()? as usize;
            let end = (at + 1).checked_add(count).ok_or(Malformed)?;
            let args = args.part(at + 1, end).ok_or(Malformed)?;
            let spec = resolve(&args).map_err(|_| Malformed)?;
            let spec = match (head.rest(), mark(&args)) {
                ([], Some(COMPARES)) => &SET_WITHOUT_COMPARISONS,
                ([], Some(CLAIMS)) => spec.at(Level::RELEASE_0_4),
                ([RESTORES_MODULE], _) if spec.id == RESTORE => &RESTORE_MODULE,
                ([RESTORES_0_8], _) if spec.id == RESTORE => &RESTORE_0_8,
                (found, mark) if found == mark.as_slice() => spec,
                _ => return Err(Malformed),
            };
            if !may_join(spec) && !may_join_from_0_8(spec) {
                return Err(Malformed);
            }
            let is_earlier = first & CURRENT == 0 && spec.revision.is_some();
            let spec = if is_earlier { spec.at(Level::FIRST) } else { spec };
            protos.0.extend((first & SWITCHED != 0).then_some(commands.len()));
            commands.push(Queued { spec, keyspace: Keyspace(first & !(CURRENT | SWITCHED)), args });
            at = end;
        }
        let watches = watched.iter().map(|(key, _)| key.keyspace);
        let mut keyspaces = watches.chain(commands.iter().map(|command| command.keyspace));
        if keyspaces.any(|keyspace| keyspace.0 >= KEYSPACES) {
            return Err(Malformed);
        }
        let is_single = guard_bytes(args).and_then(Guard::decode).is_some_and(|it| it.is_single);
        Ok(Self { watched, commands, protos, is_single })
    }

    /// Whether one of its commands runs a script.
    pub(super) fn has_script(&self) -> bool {
        self.commands.iter().any(|command| command.spec.runs_script())
    }

    /// Whether all its commands are reads that end within one look at the store.
    pub(super) fn only_reads(&self) -> bool {
        self.commands.iter().all(|it| it.spec.only_replies() && !it.spec.runs_script())
    }

    /// Whether its commands name all keys that they need.
    pub(super) fn names_its_keys(&self) -> bool {
        self.commands.iter().all(|it| names_its_keys(it.spec, &it.args))
    }

    /// Whether no watched key has changed.
    pub(super) fn is_current(&self, store: &Store, now: WallTime) -> bool {
        self.watched.iter().all(|&(key, watched)| watched.holds(key, store, now))
    }

    /// All keys that it needs. `None` if one of its commands needs others than it names.
    pub(super) fn keys(&self) -> Option<Vec<Key<'a>>> {
        self.names_its_keys().then(|| self.named_keys())
    }

    pub(super) fn named_keys(&self) -> Vec<Key<'a>> {
        let mut keys: Vec<Key<'a>> = self.watched.iter().map(|(key, _)| *key).collect();
        keys.extend(self.commands.iter().flat_map(|it| keys_of(it.spec, &it.args, it.keyspace)));
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    /// The number of items in the collections of its commands.
    fn items(&self, store: &Store) -> usize {
        let len = |key: Key<'_>| match store.get(key).map(|value| value.content) {
            Some(Content::Items(items)) => items.len(),
            _ => 0,
        };
        let of = |queued: &Queued<'_>| -> usize {
            keys_of(queued.spec, &queued.args, queued.keyspace).map(len).sum()
        };
        self.commands.iter().map(of).sum()
    }

    /// Carries out the commands. Stops if one takes longer than a turn may.
    fn run(
        &self,
        store: &mut Store,
        applying: Applying<'_>,
        budget: &Budget,
        reply: &mut Reply<'_>,
    ) -> Done<'static> {
        self.each(reply, |command, place, reply| {
            command.run(place, store, applying, budget, None, reply)
        })
    }

    /// Lets `run` carry out each command, with its place among them.
    pub(super) fn each(
        &self,
        reply: &mut Reply<'_>,
        mut run: impl FnMut(&Queued<'_>, usize, &mut Reply<'_>) -> Done<'static>,
    ) -> Done<'static> {
        if !self.is_single {
            reply.array(self.commands.len());
        }
        let start = reply.bytes_len();
        for (place, command) in self.commands.iter().enumerate() {
            if command.runs_after(reply.bytes_len().saturating_sub(start), reply) {
                let proto = reply.proto();
                reply.set_proto(self.protos.at(place, proto));
                let done = run(command, place, reply);
                reply.set_proto(proto);
                done?;
            }
        }
        Ok(())
    }
}

/// Bytes of the replies of a transaction, where one reply may have `result_bytes`.
pub(crate) fn max_replies(result_bytes: usize) -> usize {
    MAX_REPLIED.min(result_bytes)
}

/// Replies to a command of a transaction whose replies have more than `max` bytes.
pub(crate) fn replies_too_long(max: usize, reply: &mut Reply<'_>) {
    reply.error_format(format_args!(
        "ERR the answers of a transaction have at most {}: read less at once",
        Size(max)
    ));
}

/// The partition that [`Collected::submit_under`] has named.
pub(super) fn submitted_under(args: &Args<'_>) -> Option<PartitionId> {
    Reader::new(args.get(1)?.get(4..)?).u32().ok().map(PartitionId)
}

/// The guard that [`Collected::finish_as`] has added.
pub(super) fn guard_bytes<'a>(args: &Args<'a>) -> Option<&'a [u8]> {
    args.get(1)?.get(4..).filter(|bytes| bytes.len() == Guard::BYTES)
}

/// The commands in the arguments of EXEC.
pub(crate) fn queued_in<'a>(args: &Args<'a>) -> Result<Vec<Queued<'a>>, Malformed> {
    Transaction::parse(args).map(|transaction| transaction.commands)
}

/// Whether a command can be part of the write: it reads or changes keys of one partition.
pub fn may_join(spec: &Spec) -> bool {
    match spec.scope {
        _ if spec.has(PUBSUB) || spec.manages_scripts() || spec.queries_indexes() => false,
        Scope::Read
        | Scope::Write
        | Scope::SplitRead(_)
        | Scope::SplitWrite(_)
        | Scope::EveryRead(_)
        | Scope::EveryWrite(_)
        | Scope::Scan
        | Scope::RandomKey => true,
        Scope::Connection
        | Scope::Changes
        | Scope::Subscribe(_)
        | Scope::Unsubscribe(_)
        | Scope::Publish
        | Scope::Wait
        | Scope::Exec
        | Scope::ReadUsers
        | Scope::WriteUsers
        | Scope::WriteRing => false,
    }
}

/// The same for commands that are part of a transaction only from the level of release 0.8 on. A
/// query takes it to the coordinator.
pub fn may_join_from_0_8(spec: &Spec) -> bool {
    spec.uses_texts() || spec.is_query()
}

/// EXEC: all commands, or none if a watched key has changed. Nothing comes between them.
fn exec<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let transaction = Transaction::parse(args).map_err(|_| MALFORMED)?;
    let Keys { store, applying, budget, .. } = apply.keys()?;
    if transaction.has_script() || (applying.steps < usize::MAX && !transaction.names_its_keys()) {
        return Err(Stop::Long);
    }
    if !transaction.is_current(store, applying.now) {
        reply.null_array();
        return Ok(());
    }
    // The cost of a path does not show before it is followed.
    let may_take_long = args.len() + transaction.items(store) > applying.steps
        || transaction.commands.iter().any(|it| it.spec.is_of_documents());
    let may_lack_headroom =
        budget.has_quota() && transaction.commands.iter().any(|it| it.spec.builds());
    let keys = if may_take_long || may_lack_headroom { transaction.keys() } else { None };
    let Some(keys) = keys else {
        return transaction.run(store, Applying { steps: usize::MAX, ..applying }, budget, reply);
    };
    // A command may turn out to be too long or too large when others have changed their keys. So
    // the transaction works on copies, which share large values.
    let mut part = store.part(keys.iter().copied());
    let start = reply.bytes_len();
    let steps = if may_take_long { applying.steps } else { usize::MAX };
    let done = transaction.run(&mut part, Applying { steps, ..applying }, budget, reply);
    let done = if budget.has_refused() { Err(EXEC_OOM.into()) } else { done };
    match done {
        Ok(()) => store.rejoin(&mut part, applying.version, keys.into_iter()),
        Err(_) => reply.truncate(start),
    }
    done
}

impl Queued<'_> {
    /// Visits the command, or each command within it if it is EXEC.
    pub(crate) fn each_within(&self, mut visit: impl FnMut(&Queued<'_>)) {
        if self.spec.scope == Scope::Exec {
            queued_in(&self.args).iter().flatten().for_each(visit);
        } else {
            visit(self);
        }
    }

    /// Lets `run` carry out the command, or each command within it if it is EXEC.
    #[inline]
    pub(crate) fn unfold(
        &self,
        reply: &mut Reply<'_>,
        mut run: impl FnMut(&Queued<'_>, usize, &mut Reply<'_>) -> Done<'static>,
    ) -> Done<'static> {
        match (self.spec.scope == Scope::Exec).then(|| Transaction::parse(&self.args)) {
            None => run(self, 0, reply),
            Some(Ok(transaction)) => transaction.each(reply, run),
            Some(Err(Malformed)) => {
                reply.error(MALFORMED);
                Ok(())
            }
        }
    }

    /// Carries out the command. An error takes the place of its reply.
    pub(crate) fn run(
        &self,
        place: usize,
        store: &mut Store,
        applying: Applying<'_>,
        budget: &Budget,
        notes: Option<&mut Notes>,
        reply: &mut Reply<'_>,
    ) -> Done<'static> {
        let spec = self.spec;
        if matches!(spec.run, Run::Write(_)) {
            budget.set_stores(spec.stores_its_claims());
            match self.write(store, (applying, budget), notes, reply) {
                Ok(()) => {}
                Err(Stop::Long) => return Err(Stop::Long),
                Err(stop) => Refusal { spec, stop }.put(reply),
            }
            return Ok(());
        }
        let found = &Cell::new(Found::default());
        // All replicas must give the same reply, so no clock can tell the skew.
        self.read(store, (applying.reading(place, found), store.skew()), reply).into_done()
    }
}

/// The random number of the read at a place of its transaction.
pub(super) fn seed_at(seed: u64, place: usize) -> u64 {
    xxhash_rust::xxh3::xxh3_64([seed, place as u64].map(u64::to_le_bytes).as_flattened())
}

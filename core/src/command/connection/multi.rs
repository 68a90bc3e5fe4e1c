//! MULTI, DISCARD and UNWATCH, and the transaction that a session collects.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::command::connection::{Caller, Connection, selected};
use crate::command::run::Run;
use crate::command::scope::Scope;
use crate::command::spec::Spec;
use crate::command::spec::category::TRANSACTION;
use crate::command::spec::flag::{ALLOW_BUSY, FAST, LOADING, NOSCRIPT, STALE, WRITE};
use crate::command::transaction::Collected;
use crate::ids::{Keyspace, PartitionId};
use crate::resp::{Args, ArgsBuffer, Reply};

/// Commands of a transaction, at most.
const MAX_COMMANDS: usize = 65_535;
const TOO_MANY: &str = "ERR a transaction has at most 65535 commands";

/// An index follows a transaction only after its commit.
const QUERY_BESIDE_WRITE: &str =
    "ERR A query of an index is not allowed in a transaction that writes";

/// Bytes of a transaction, at most.
pub const MAX_BYTES: usize = 64 << 20;
/// The error for a transaction that is longer.
pub(crate) const TOO_LONG: &str = "ERR a transaction has at most 64 MB";

/// The keys that a client watches, and the commands that it has sent after MULTI.
#[derive(Clone, Debug, Default)]
pub struct Transaction {
    /// Whether the client has sent MULTI.
    pub open: bool,
    /// Whether a command was refused, so that EXEC does nothing.
    pub failed: bool,
    /// Whether its watched keys count as changed, because they have moved to another partition.
    pub outdated: bool,
    /// Whether the users have changed since it began, so that EXEC checks the rights again.
    pub has_new_rights: bool,
    /// Whether one of its commands replicates.
    pub replicates: bool,
    /// Whether one of its commands changes keys, users or the ring.
    needs_entry: bool,
    /// Whether one of its commands runs a script, or needs a partition without naming a key.
    pub has_script: bool,
    /// Whether one of its commands is a query.
    pub(crate) has_query: bool,
    /// The keyspace of the next command: SELECT counts for what follows it.
    pub keyspace: Keyspace,
    /// Whether its keys lie in several consensus partitions.
    pub(crate) is_across: bool,
    /// The partition of its first key, once it has one.
    pub partition: Option<PartitionId>,
    /// The keyspace of its first key, if that is eventual.
    pub eventual: Option<Keyspace>,
    /// Whether its keys lie in several eventual partitions. Then its commands run one by one.
    pub spread: bool,
    /// The watched keys, and the commands on keys.
    pub collected: Collected,
    /// The other commands, which run behind the write.
    pub others: Vec<Other>,
    /// Their bytes.
    others_bytes: usize,
    /// Whether one of them publishes.
    pub(crate) publishes: bool,
    /// The outcomes of the AUTH and HELLO among them, in order.
    logins: Vec<QueuedLogin>,
}

/// What a queued AUTH or HELLO leaves to the commands behind it.
#[derive(Clone, Debug)]
struct QueuedLogin {
    /// Its place among all commands, and the number of commands on keys before it.
    place: usize,
    collected: usize,
    user: Vec<u8>,
    is_refused: bool,
    /// Whether its password may no longer admit it as that user.
    is_revoked: bool,
}

/// A command of a transaction that reads and changes no keys.
#[derive(Clone, Debug)]
pub struct Other {
    /// Its place among all commands of the transaction.
    pub place: usize,
    /// Its row.
    pub spec: &'static Spec,
    /// [`Args::put`].
    pub args: Vec<u8>,
}

impl Transaction {
    /// The number of commands after MULTI.
    pub fn commands(&self) -> usize {
        self.collected.commands() + self.others.len()
    }

    /// Bytes of all commands and watched keys.
    pub fn bytes(&self) -> usize {
        self.collected.bytes_len() + self.others_bytes
    }

    /// The memory that it takes.
    pub(crate) fn memory(&self) -> usize {
        self.collected.memory()
            + self.others_bytes
            + self.others.capacity() * size_of::<Other>()
            + self.logins.capacity() * size_of::<QueuedLogin>()
    }

    /// Adds a command, to the collected ones if it `has_home`. `Err` is the error to reply with.
    pub(crate) fn add(
        &mut self,
        spec: &'static Spec,
        args: &Args<'_>,
        has_home: bool,
    ) -> Result<(), &'static str> {
        if self.failed {
            return Ok(());
        }
        if self.commands() == MAX_COMMANDS {
            return Err(TOO_MANY);
        }
        if self.bytes() + args.bytes_len() > MAX_BYTES {
            return Err(TOO_LONG);
        }
        let has_script = self.has_script || spec.runs_script();
        let writes = self.needs_entry || has_script || matches!(spec.run, Run::Write(_));
        self.has_query |= spec.is_query();
        if self.has_query && writes {
            return Err(QUERY_BESIDE_WRITE);
        }
        self.replicates |= spec.replicates();
        self.needs_entry |= matches!(spec.run, Run::Write(_));
        self.has_script |= spec.runs_script();
        if has_home {
            self.collected.reserve(args.encoded_len());
            self.collected.add_as(Some(spec), self.keyspace, args);
            return Ok(());
        }
        if spec.name == "select" {
            self.keyspace = selected(args).unwrap_or(self.keyspace);
        }
        self.publishes |= spec.scope == Scope::Publish;
        let bytes = args.encoded();
        self.others_bytes += bytes.len();
        self.others.push(Other { place: self.commands(), spec: spec.id.spec(), args: bytes });
        Ok(())
    }

    /// The last command is an AUTH or HELLO, after which the connection will have this user.
    pub(crate) fn note_login(&mut self, user: &[u8], is_refused: bool) {
        let place = self.commands() - 1;
        let collected = self.collected.commands();
        self.others_bytes += user.len();
        let user = user.to_vec();
        self.logins.push(QueuedLogin { place, collected, user, is_refused, is_revoked: false });
    }

    /// Revokes the logins as users whose credentials have changed.
    pub(crate) fn revoke_logins(&mut self, has_changed: impl Fn(&[u8]) -> bool) {
        for login in &mut self.logins {
            login.is_revoked |= has_changed(&login.user);
        }
    }

    /// Whether a command on keys follows a revoked login.
    pub(crate) fn relies_on_revoked_login(&self) -> bool {
        self.logins.iter().any(|it| it.is_revoked && it.collected < self.collected.commands())
    }

    pub(crate) fn has_logins(&self) -> bool {
        !self.logins.is_empty()
    }

    /// The user for a place among the commands on keys, if a login comes before it.
    pub(crate) fn user_at(&self, place: usize) -> Option<&[u8]> {
        let earlier = self.logins.partition_point(|login| login.collected <= place);
        self.logins[..earlier].last().map(|login| login.user.as_slice())
    }

    /// Whether a command is a login whose password was wrong when it was queued.
    pub(crate) fn is_refused_login(&self, other: &Other) -> bool {
        let found = self.logins.binary_search_by_key(&other.place, |login| login.place);
        found.is_ok_and(|at| self.logins[at].is_refused)
    }

    /// Whether it can run as a read.
    pub(crate) fn is_read(&self) -> bool {
        self.open
            && self.partition.is_some()
            && !self.spread
            && !self.needs_entry
            && !self.has_script
    }

    /// Whether its EXEC is on its way, and has left commands without keys.
    pub(crate) fn awaits_reply(&self) -> bool {
        !self.open && !self.others.is_empty()
    }

    /// Visits all its commands, those on keys first.
    pub fn each(&self, mut visit: impl FnMut(&'static Spec, &Args<'_>)) {
        self.collected.each(|spec, _, args| visit(spec, args));
        let mut buffer = ArgsBuffer::default();
        for other in &self.others {
            visit(other.spec, &buffer.decode(&other.args).expect("it was encoded here"));
        }
    }

    /// Makes all its commands [`Transaction::others`], in their order.
    pub(crate) fn spread_out(&mut self) {
        let mut others = core::mem::take(&mut self.others).into_iter().peekable();
        core::mem::take(&mut self.collected).each(|spec, _, args| {
            while let Some(other) = others.next_if(|other| other.place == self.others.len()) {
                self.others.push(other);
            }
            let bytes = args.encoded();
            self.others.push(Other { place: self.others.len(), spec, args: bytes });
        });
        self.others.extend(others);
        self.partition = None;
    }
}

impl Spec {
    /// Whether the command changes keys or the ring, or publishes. A pause of writes holds it.
    pub(crate) fn replicates(&self) -> bool {
        self.has(WRITE)
            || matches!(
                self.scope,
                Scope::Write | Scope::EveryWrite(_) | Scope::Publish | Scope::WriteRing
            )
    }
}

impl Connection {
    /// Whether a command waits for EXEC.
    #[inline(always)]
    pub fn queues(&self, spec: &Spec) -> bool {
        self.transaction.as_ref().is_some_and(|transaction| transaction.open)
            && !matches!(spec.name, "multi" | "exec" | "discard" | "watch" | "reset" | "quit")
    }

    /// A command was refused: if it is part of a transaction, EXEC will do nothing.
    pub(crate) fn fail_transaction(&mut self) {
        if let Some(transaction) = &mut self.transaction {
            transaction.failed |= transaction.open;
        }
    }
}

const fn row(name: &'static str, run: Run, since: &'static str, summary: &'static str) -> Spec {
    Spec::new(name, 1, run, NOSCRIPT | LOADING | STALE | FAST | ALLOW_BUSY)
        .categories(TRANSACTION)
        .docs("transactions", since, summary, "O(1)")
}

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row("discard", Run::Reply(discard), "2.0.0", "Discards the commands of a transaction."),
    row("multi", Run::Reply(multi), "1.2.0", "Begins a transaction."),
    row("unwatch", Run::Reply(unwatch), "2.2.0", "Forgets the watched keys."),
];

/// DISCARD.
fn discard(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    match caller.connection.transaction.take_if(|transaction| transaction.open) {
        Some(_) => reply.ok(),
        None => reply.error("ERR DISCARD without MULTI"),
    }
}

/// MULTI.
fn multi(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let Connection { transaction, keyspace, .. } = &mut *caller.connection;
    let transaction = transaction.get_or_insert_with(Box::default);
    if core::mem::replace(&mut transaction.open, true) {
        return reply.error("ERR MULTI calls can not be nested");
    }
    transaction.keyspace = *keyspace;
    reply.ok();
}

/// UNWATCH.
fn unwatch(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    caller.connection.transaction = None;
    reply.ok();
}

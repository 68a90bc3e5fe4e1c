//! The operations of the logs.
//!
//! | bytes | operation | log |
//! |---|---|---|
//! | `36`, batch, [`LockSet`] | lock these keys | a participant |
//! | `37`, batch, [`Piece`] | run the piece, and unlock | a participant |
//! | `38`, batch, partition u32, [`Piece`] | keep the piece; an empty one drops it | partition 0 |
//! | `39`, a reply | change nothing, and give this reply | partition 0 |

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u8, put_u32};
use crate::command::across::MOST_BYTES;
use crate::command::across::call::{Call, Runner};
use crate::command::budget::Budget;
use crate::command::operation::{items_for, names_its_keys};
use crate::command::quota::Grant;
use crate::command::run::Applying;
use crate::command::scope::Scope;
use crate::command::spec::Spec;
use crate::command::transaction::{Transaction, may_join};
use crate::ids::{BatchId, Key, Keyspace, PartitionId};
use crate::resp::{Args, ArgsBuffer, Reply};
use crate::store::{LockSet, Locks, Store, Text};

const LOCK: u8 = 36;
const FINISH: u8 = 37;
const KEEP: u8 = 38;
const REPLY: u8 = 39;

/// Begins the name of the hidden key with a participant's piece. Its id follows.
const PIECE: &[u8] = b"piece";

/// The reply to a command whose key stays locked.
pub(crate) const LOCKED: &str =
    "TRYAGAIN A transaction across partitions has locked the key; nothing was done";

/// The writes of a batch in one partition: nothing, or `Unix time u64 | calls`. The time is the
/// same in all pieces of the batch, and no lock is younger. So an export can cut between batches.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Piece<'a>(pub(crate) &'a [u8]);

impl<'a> Piece<'a> {
    pub(crate) fn calls(self) -> &'a [u8] {
        self.0.get(size_of::<u64>()..).unwrap_or_default()
    }

    /// The piece that partition 0 keeps for a participant, if it is of this batch. A participant
    /// finishes one batch before it locks the next, so the newest piece is enough.
    pub(crate) fn kept(store: &Store, partition: PartitionId, batch: BatchId) -> Vec<u8> {
        let text = with_key(partition, |key| store.get(key)).and_then(|it| it.text().ok());
        let text = text.filter(|text| batch_of(*text) == Some(batch));
        let parts = text.into_iter().flat_map(|text| text.range(BatchId::BYTES, text.len()));
        parts.collect::<Vec<_>>().concat()
    }

    /// The participants for which partition 0 keeps a piece, each with the batch.
    pub(crate) fn all_kept(store: &Store) -> Vec<(PartitionId, BatchId)> {
        let mut all = Vec::new();
        store.scan(Keyspace::IMPORTS, 0, usize::MAX, &mut |name, value| {
            let id = name.strip_prefix(PIECE).and_then(|id| Reader::new(id).u32().ok());
            all.extend(id.map(PartitionId).zip(value.text().ok().and_then(batch_of)));
        });
        all.sort_unstable();
        all
    }
}

fn with_key<R>(partition: PartitionId, run: impl FnOnce(Key<'_>) -> R) -> R {
    run(Key { keyspace: Keyspace::IMPORTS, name: &[PIECE, &partition.0.to_le_bytes()].concat() })
}

fn batch_of(kept: Text<'_>) -> Option<BatchId> {
    BatchId::take(&mut Reader::new(kept.pieces().next()?)).ok()
}

/// An operation of the table above.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step<'a> {
    Lock(BatchId, LockSet<'a>),
    Finish(BatchId, Piece<'a>),
    Keep(BatchId, PartitionId, Piece<'a>),
    Reply(&'a [u8]),
}

impl<'a> Step<'a> {
    /// The first bytes of these operations.
    pub(in crate::command) const FIRST: u8 = LOCK;
    pub(in crate::command) const LAST: u8 = REPLY;

    pub(crate) fn put(self, op: &mut Vec<u8>) {
        let (kind, batch, rest) = match self {
            Self::Lock(batch, keys) => (LOCK, Some(batch), keys.0),
            Self::Finish(batch, piece) => (FINISH, Some(batch), piece.0),
            Self::Keep(batch, _, piece) => (KEEP, Some(batch), piece.0),
            Self::Reply(reply) => (REPLY, None, reply),
        };
        put_u8(op, kind);
        batch.inspect(|batch| batch.put(op));
        if let Self::Keep(_, partition, _) = self {
            put_u32(op, partition.0);
        }
        op.extend_from_slice(rest);
    }

    pub(crate) fn take(op: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(op);
        Ok(match reader.u8()? {
            LOCK => Self::Lock(BatchId::take(&mut reader)?, LockSet(reader.rest())),
            FINISH => Self::Finish(BatchId::take(&mut reader)?, Piece(reader.rest())),
            KEEP => {
                let (batch, partition) = (BatchId::take(&mut reader)?, PartitionId(reader.u32()?));
                Self::Keep(batch, partition, Piece(reader.rest()))
            }
            REPLY => Self::Reply(reader.rest()),
            _ => return Err(Malformed),
        })
    }

    #[inline(never)]
    pub(crate) fn apply(self, applying: Applying<'_>, store: &mut Store, reply: &mut Reply<'_>) {
        let Applying { now, version, .. } = applying;
        match self {
            Self::Lock(batch, keys) if keys.is_valid() => {
                store.lock(Locks { batch, at: now, version, keys });
            }
            Self::Lock(..) => {}
            Self::Finish(batch, piece) => finish(batch, piece, applying, store),
            Self::Keep(_, id, Piece([])) => _ = with_key(id, |key| store.remove(key, version)),
            Self::Keep(batch, id, Piece(piece)) => {
                let mut value = Vec::with_capacity(BatchId::BYTES + piece.len());
                batch.put(&mut value);
                value.extend_from_slice(piece);
                with_key(id, |key| store.set(key, &value, None, version));
            }
            Self::Reply(bytes) => reply.raw(bytes),
        }
    }
}

/// Runs a piece at the time of its locks, and ends them. It does nothing under other locks.
fn finish(batch: BatchId, piece: Piece<'_>, applying: Applying<'_>, store: &mut Store) {
    let Some(locks) = store.locks().filter(|locks| locks.batch == batch) else { return };
    let (mut runner, applying) =
        (Runner::new(locks.version), Applying { now: locks.at, ..applying });
    let (calls, mut buffer) =
        (Call::list(piece.calls()).unwrap_or_default(), ArgsBuffer::default());
    // A draft has run these calls. If one is malformed all the same, all replicas stop there.
    _ = calls.iter().try_for_each(|call| {
        let (command, budget) =
            (call.command(&mut buffer)?, Budget::new(MOST_BYTES, Grant::ADMITTED));
        runner.run((call, &command), store, (applying, &budget), &mut Reply::nowhere())
    });
    applying.visited.update(|visited| visited + calls.len() + items_for(piece.0.len()));
    store.unlock();
}

/// Whether a command may use one of these keys. Scripts and patterns may use any.
#[inline(never)]
pub(crate) fn meets_locks(spec: &Spec, args: &Args<'_>, keys: LockSet<'_>) -> bool {
    if spec.scope == Scope::Exec {
        return Transaction::parse(args).is_ok_and(|Transaction { watched, commands }| {
            watched.iter().any(|(key, _)| keys.covers(key.name))
                || commands.iter().any(|it| meets_locks(it.spec, &it.args, keys))
        });
    }
    let mut names = spec.keys_in(args).map(|(at, _)| args.at(at));
    may_join(spec) && (!names_its_keys(spec, args) || names.any(|name| keys.covers(name)))
}

/// Whether a command may use a key that a store has locked.
#[inline(always)]
pub(crate) fn refuses_locked(spec: &Spec, args: &Args<'_>, store: &Store) -> bool {
    store.locks().is_some_and(|locks| meets_locks(spec, args, locks.keys))
}

//! The operations of the logs.
//!
//! | bytes | operation | log |
//! |---|---|---|
//! | `36`, batch, [`LockSet`] | lock these keys | a participant |
//! | `37`, batch, [`WriteSet`] | run the write set, and unlock | a participant |
//! | `38`, batch, partition u32, [`WriteSet`] | keep the write set; an empty one drops it | partition 0 |
//! | `39`, a reply | change nothing, and give this reply | partition 0 |

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u8, put_u32};
use crate::command::across::write_set::WriteSet;
use crate::command::guard::Guard;
use crate::command::operation::{Applied, items_for, names_its_keys};
use crate::command::run::Applying;
use crate::command::scope::Scope;
use crate::command::spec::Spec;
use crate::command::transaction::{Transaction, may_join};
use crate::ids::{BatchId, PartitionId};
use crate::resp::{Args, Reply};
use crate::rope::Rope;
use crate::store::{LockSet, Locks, Store};

const LOCK: u8 = 36;
const FINISH: u8 = 37;
const KEEP: u8 = 38;
const REPLY: u8 = 39;

/// The reply to a command whose key stays locked.
pub(crate) const LOCKED: &str =
    "TRYAGAIN A transaction across partitions has locked the key; nothing was done";

/// An operation of the table above.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step<'a> {
    Lock(BatchId, LockSet<'a>),
    Finish(BatchId, WriteSet<'a>),
    Keep(BatchId, PartitionId, WriteSet<'a>),
    Reply(&'a [u8]),
}

impl<'a> Step<'a> {
    /// The first bytes of these operations.
    pub(in crate::command) const FIRST: u8 = LOCK;
    pub(in crate::command) const LAST: u8 = REPLY;

    pub(crate) fn put(self, op: &mut Vec<u8>) {
        let (kind, batch, rest) = match self {
            Self::Lock(batch, keys) => (LOCK, Some(batch), keys.0),
            Self::Finish(batch, write_set) => (FINISH, Some(batch), write_set.0),
            Self::Keep(batch, _, write_set) => (KEEP, Some(batch), write_set.0),
            Self::Reply(reply) => (REPLY, None, reply),
        };
        put_u8(op, kind);
        batch.inspect(|batch| batch.put(op));
        if let Self::Keep(_, partition, _) = self {
            put_u32(op, partition.0);
        }
        op.extend_from_slice(rest);
    }

    /// The operation, with the `rest` of its last field.
    pub(crate) fn followed_by(self, rest: &Rope) -> Rope {
        let mut op = Rope::default();
        self.put(op.tail());
        op.append(rest);
        op
    }

    pub(crate) fn take(op: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(op);
        Ok(match reader.u8()? {
            LOCK => Self::Lock(BatchId::take(&mut reader)?, LockSet(reader.rest())),
            FINISH => Self::Finish(BatchId::take(&mut reader)?, WriteSet(reader.rest())),
            KEEP => {
                let batch = BatchId::take(&mut reader)?;
                let partition = PartitionId(reader.u32()?);
                Self::Keep(batch, partition, WriteSet(reader.rest()))
            }
            REPLY => Self::Reply(reader.rest()),
            _ => return Err(Malformed),
        })
    }

    #[inline(never)]
    pub(crate) fn apply(
        self,
        applying: Applying<'_>,
        store: &mut Store,
        reply: &mut Reply<'_>,
    ) -> Applied {
        let Applying { now, version, .. } = applying;
        match self {
            Self::Lock(batch, keys) if keys.is_valid() => {
                store.lock(Locks { batch, at: now, version, keys });
            }
            Self::Lock(..) => {}
            Self::Finish(batch, write_set) => return write_set.finish(batch, applying, store),
            Self::Keep(.., write_set) if items_for(write_set.0.len()) > applying.steps => {
                return Applied::Long;
            }
            Self::Keep(batch, id, write_set) => write_set.keep(batch, id, version, store),
            Self::Reply(bytes) => reply.raw(bytes),
        }
        Applied::Whole(0)
    }
}

/// Whether a command may use one of these keys. Patterns may use any. So may a script, unless it
/// can be handed back at a key that it has not declared.
#[inline(never)]
pub(crate) fn meets_locks(spec: &Spec, args: &Args<'_>, keys: LockSet<'_>) -> bool {
    if spec.scope == Scope::Exec {
        return Transaction::parse(args).is_ok_and(|Transaction { watched, commands, .. }| {
            watched.iter().any(|(key, _)| keys.covers(key.name))
                || commands.iter().any(|it| meets_locks(it.spec, &it.args, keys))
        });
    }
    if spec.manages_scripts() {
        // Old logs have such writes under locks, so only reads may wait.
        return spec.uses_texts() && spec.only_replies() && keys.covers_all();
    }
    let mut names = spec.keys_in(args).map(|(at, _)| args.at(at));
    let stops_in_time = || !keys.covers_all() && Guard::of(spec, args).is_some_and(Guard::is_eager);
    may_join(spec)
        && (names.any(|name| keys.covers(name)) || !names_its_keys(spec, args) && !stops_in_time())
}

/// Whether a command may use a key that a store has locked.
#[inline(always)]
pub(crate) fn refuses_locked(spec: &Spec, args: &Args<'_>, store: &Store) -> bool {
    store.locks().is_some_and(|locks| meets_locks(spec, args, locks.keys))
}

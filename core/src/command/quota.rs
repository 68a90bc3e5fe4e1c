//! The bound on what all writes in flight store beyond their arguments.
//!
//! A leader cannot know what a script or a STORE command will build. So each partition counts the
//! bytes that such writes have ever stored, and the leader gives each of them a [`Quota`]: the
//! count that it must not pass. Any number of writes in flight can have the same quota.
//!
//! **Invariant: the count follows from the log alone.** It is a sum of claims, in a hidden key. So
//! a write gets `OOM` on all replicas or on none.

use crate::bytes::Reader;
use crate::command::scope::Scope;
use crate::command::spec::Spec;
use crate::command::spec::flag::DENYOOM;
use crate::command::table::CommandId;
use crate::command::transaction::Transaction;
use crate::resp::Args;
use crate::store::{BUILT, Store, Version};
use crate::time::WallTime;

/// The reply to a write for which a node has no memory.
pub(crate) const OOM: &str = "OOM command not allowed when used memory > 'maxmemory'.";

/// A write may store this many bytes more than it has, without being counted. So a small script
/// changes no count, and does not fail behind a large one.
const UNCOUNTED: usize = 256;

const SETBIT: CommandId = CommandId::named("setbit");
const BITFIELD: CommandId = CommandId::named("bitfield");
const PFMERGE: CommandId = CommandId::named("pfmerge");

/// Whether a write may store far more than its arguments.
#[inline]
pub(crate) fn builds(spec: &Spec) -> bool {
    spec.amplifies
        || spec.scope == Scope::Exec
        || spec.runs_script()
        || matches!(spec.id, SETBIT | BITFIELD | PFMERGE)
}

/// Whether a full node refuses a command, or a command of its transaction.
pub(crate) fn needs_memory(spec: &Spec, args: &Args<'_>) -> bool {
    let any = |it: Transaction<'_>| it.commands.iter().any(|queued| queued.spec.has(DENYOOM));
    spec.has(DENYOOM) || spec.scope == Scope::Exec && Transaction::parse(args).is_ok_and(any)
}

/// The value of [`Built::total`] that a write must not pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quota(pub(super) u64);

impl Quota {
    /// Not even the arguments of a script may be stored.
    const NOTHING: Self = Self(0);

    /// Lets all writes that a store has not applied yet store `bytes` together.
    pub(crate) fn new(store: &Store, bytes: u64) -> Self {
        if bytes == 0 { Self::NOTHING } else { Self(Built::of(store).total.saturating_add(bytes)) }
    }

    /// The bytes that an operation of this length may store, and those of them that are counted.
    pub(super) fn room(self, length: usize, store: &Store) -> (usize, usize) {
        let counted = self.0.saturating_sub(Built::of(store).total).min(1 << 30) as usize;
        (if self == Self::NOTHING { 0 } else { counted + length + UNCOUNTED }, counted)
    }
}

/// What the writes with a quota have stored in a partition.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Built {
    total: u64,
    /// The bytes of the last write that was counted, its time and its version.
    pub(crate) last: u64,
    pub(crate) at: WallTime,
    pub(crate) version: Version,
}

impl Built {
    pub(crate) fn of(store: &Store) -> Self {
        let read = store.get(BUILT).and_then(|value| {
            let mut reader = Reader::new(value.text().ok()?.whole()?);
            let (total, last, at) = (reader.u64().ok()?, reader.u64().ok()?, reader.u64().ok()?);
            Some(Self { total, last, at: WallTime(at), version: value.version })
        });
        read.unwrap_or_default()
    }

    /// Counts the bytes of a write.
    #[cold]
    pub(super) fn add(bytes: u64, now: WallTime, version: Version, store: &mut Store) {
        let value = [Self::of(store).total.saturating_add(bytes), bytes, now.0];
        store.set_unlisted(BUILT, value.map(u64::to_le_bytes).as_flattened(), version);
    }
}

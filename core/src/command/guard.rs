//! Lets a partition hand a script back.
//!
//! A script may turn out to need another partition, or a locked key. If it carries a *guard*, it is
//! then rolled back, and its engine sends it again.
//!
//! Engines of release 0.7 send later commands of that connection meanwhile, under the same guard.
//! The rollback *breaks* it, and old logs rely on this rule:
//!
//! A guard is `node u32 | engine u8 | group u8 | generation u64 | flags u8`. It ends the envelope
//! of a script, or the first argument of EXEC.

use alloc::vec::Vec;

use crate::bytes::{Reader, put_u64};
use crate::command::scope::Scope;
use crate::command::scripts::{Envelope, Retry};
use crate::command::spec::Spec;
use crate::command::transaction::guard_bytes;
use crate::ids::{Key, Keyspace};
use crate::resp::Args;
use crate::store::{Store, Version};

/// The guard of some commands of one connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Guard {
    group: [u8; 6],
    generation: u64,
    /// Whether an earlier command under it may be open in the partition.
    follows: bool,
    /// Whether its transaction stands for one command, and gives the reply of that.
    pub(super) is_single: bool,
    /// Whether its scripts have reached a locked key, and now wait for the end of all locks.
    awaits_locks: bool,
    /// Whether its transaction stands for separate commands, each with a budget of its own.
    pub(super) is_pipeline: bool,
}

impl Guard {
    pub(super) const BYTES: usize = 15;

    /// The guard of a command that no other one follows.
    pub(crate) fn new(awaits_locks: bool) -> Self {
        Self { awaits_locks, ..Self::default() }
    }

    /// The guard of commands of a pipeline that travel as one EXEC.
    pub(crate) fn of_pipeline(awaits_locks: bool) -> Self {
        Self { is_pipeline: true, ..Self::new(awaits_locks) }
    }

    /// Whether its scripts begin while keys are locked that they have not declared.
    pub(super) fn is_eager(self) -> bool {
        !self.awaits_locks
    }

    /// The guard of an operation, if it has one.
    pub(super) fn of(spec: &Spec, args: &Args<'_>) -> Option<Self> {
        match spec.scope {
            Scope::Exec => Self::decode(guard_bytes(args)?),
            _ if spec.runs_script() => Self::decode(Envelope::guard_bytes(args)?),
            _ => None,
        }
    }

    pub(super) fn put(self, bytes: &mut Vec<u8>) {
        bytes.extend(self.group);
        put_u64(bytes, self.generation);
        let flags = [self.is_pipeline, self.awaits_locks, self.is_single, self.follows];
        bytes.push(flags.into_iter().fold(0, |all, it| all << 1 | u8::from(it)));
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (group, rest) = bytes.split_first_chunk()?;
        let (generation, &[flags]) = rest.split_first_chunk()? else { return None };
        let [follows, is_single, awaits_locks, is_pipeline] =
            [1, 2, 4, 8].map(|bit| flags & bit != 0);
        let group = *group;
        let generation = u64::from_le_bytes(*generation);
        Some(Self { group, generation, follows, is_single, awaits_locks, is_pipeline })
    }

    /// Its operation is handed back.
    pub(super) fn breach(self, store: &mut Store, version: Version) {
        let broken = self.broken(store).unwrap_or(0).max(self.generation);
        self.with_key(|key| store.set(key, &broken.to_le_bytes(), None, version));
    }

    /// The highest generation that is broken in its group.
    fn broken(self, store: &Store) -> Option<u64> {
        Reader::new(self.with_key(|key| store.get(key))?.text().ok()?.whole()?).u64().ok()
    }

    fn with_key<R>(self, run: impl FnOnce(Key<'_>) -> R) -> R {
        let mut name = *b"guard......";
        name[5..].copy_from_slice(&self.group);
        run(Key { keyspace: Keyspace::IMPORTS, name: &name })
    }
}

/// The reply to a command that must not run, because it follows one that was handed back.
#[inline(always)]
pub(crate) fn broken_guard(spec: &Spec, args: &Args<'_>, store: &Store) -> Option<Retry> {
    if spec.is_plain { None } else { broken_guard_of(spec, args, store) }
}

#[inline(never)]
fn broken_guard_of(spec: &Spec, args: &Args<'_>, store: &Store) -> Option<Retry> {
    let guard = Guard::of(spec, args).filter(|guard| guard.follows)?;
    guard.broken(store).filter(|broken| guard.generation <= *broken).map(Retry::Behind)
}

//! Turns the keys of a pass into records. A large value takes several: all of it the first time,
//! and from then on a patch with its changes.
//!
//! **Invariant: a baseline is the value that the new partition has after all records so far.**

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::context::Context;
use crate::ids::{Key, Keyspace};
use crate::store::{Baseline, Patch, Store};

/// A key that owns its name.
pub(super) type OwnedKey = (Keyspace, Vec<u8>);

/// The large values of one attempt.
#[derive(Debug, Default)]
pub(super) struct Exporter {
    baselines: BTreeMap<OwnedKey, Baseline>,
    unfinished: Option<(OwnedKey, Rest)>,
}

/// The records of a value that are still to be made.
#[derive(Debug)]
enum Rest {
    /// The value as it was when its first record was made, and where the next one begins.
    Whole(Box<Store>, usize),
    Patch(Patch),
}

impl Exporter {
    /// The key whose value needs more records. No other may begin before it ends.
    pub(super) fn unfinished(&self) -> Option<&OwnedKey> {
        self.unfinished.as_ref().map(|(key, _)| key)
    }

    /// Appends the next record of a key. Returns its cost.
    pub(super) fn export(
        &mut self,
        owned: OwnedKey,
        store: &Store,
        out: &mut Vec<u8>,
        context: &mut Context<'_>,
    ) -> usize {
        let key = Key { keyspace: owned.0, name: &owned.1 };
        let max = context.config.limits.chunk_bytes;
        let unfinished = self.unfinished.take().map(|(_, rest)| rest);
        let (cost, rest) = match unfinished.or_else(|| self.begin_patch(&owned, store, context)) {
            Some(Rest::Patch(mut patch)) => {
                let (cost, is_last) = patch.export(key, max, out);
                (cost, Some((Rest::Patch(patch), is_last)))
            }
            Some(Rest::Whole(part, from)) => {
                let record = part.export(key, from, max, out);
                let rest = Rest::Whole(part, record.rest.unwrap_or(from));
                (record.cost, Some((rest, record.rest.is_none())))
            }
            None => {
                let record = store.export(key, 0, max, out);
                let rest = record.rest.map(|from| {
                    self.note_baseline(&owned, store);
                    (Rest::Whole(store.part([key].into_iter()).into(), from), false)
                });
                (record.cost, rest)
            }
        };
        match rest {
            Some((rest, true)) => context.drop_apart(rest),
            Some((rest, false)) => self.unfinished = Some((owned, rest)),
            None => {}
        }
        cost
    }

    /// The new partitions remove all keys of a keyspace.
    pub(super) fn forget(&mut self, keyspace: Keyspace, context: &mut Context<'_>) {
        let gone = self.baselines.extract_if(.., |key, _| key.0 == keyspace);
        context.drop_apart(gone.collect::<Vec<_>>());
    }

    /// Uses up the baseline of a key, if it has one.
    fn begin_patch(
        &mut self,
        owned: &OwnedKey,
        store: &Store,
        context: &mut Context<'_>,
    ) -> Option<Rest> {
        let old = self.baselines.remove(owned)?;
        let key = Key { keyspace: owned.0, name: &owned.1 };
        let patch = store.patch_since(key, old);
        let patch = patch.map_err(|old| context.drop_apart(old)).ok()?;
        self.note_baseline(owned, store);
        Some(Rest::Patch(patch))
    }

    fn note_baseline(&mut self, owned: &OwnedKey, store: &Store) {
        let baseline = store.baseline(Key { keyspace: owned.0, name: &owned.1 });
        self.baselines.insert(owned.clone(), baseline.expect("the key has a value"));
    }
}

//! The date of a reply: since when the keys of a read have been as it found them.
//!
//! **Invariant: every change of a key raises its version, or that of its absence, to the version of
//! that operation.** That includes expiry, eviction, flushes and imports.

use alloc::vec::Vec;

use crate::command::long::keys_of;
use crate::command::operation::names_its_keys;
use crate::command::scope::Scope;
use crate::command::search::index_of_step;
use crate::command::transaction::{Queued, Transaction};
use crate::ids::{Index, Key, Term};
use crate::resp::put_decimal;
use crate::store::{ChangeKind, Store, Type, Version};
use crate::time::WallTime;

/// Begins a date. No reply to a read is a simple string that begins like this.
const MARK: &[u8] = b"+@";
/// Stands for the version of a key or field that has ended, and is not removed yet.
pub(crate) const LATEST: Version = Version(u64::MAX);
/// The most changes that are searched for a missing key.
const MAX_CHANGES: usize = 4_096;

/// Follows the reply to a dated read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Date {
    /// The term of the leader, and the entry that its store has reached.
    pub(crate) term: Term,
    pub(crate) applied: Index,
    /// No later entry has changed the keys of the read.
    pub(crate) newest: Index,
}

impl Date {
    pub(crate) fn put(self, out: &mut Vec<u8>) {
        out.extend_from_slice(MARK);
        for (number, end) in [(self.term.0, " "), (self.applied.0, " "), (self.newest.0, "\r\n")] {
            put_decimal(out, number);
            out.extend_from_slice(end.as_bytes());
        }
    }

    /// `None` if these bytes are a reply.
    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        let text = str::from_utf8(bytes.strip_prefix(MARK)?).ok()?;
        let mut numbers = text.split_ascii_whitespace().map(|word| word.parse().ok());
        let term = Term(numbers.next()??);
        let applied = Index(numbers.next()??);
        let newest = Index(numbers.next()??);
        Some(Self { term, applied, newest })
    }
}

impl<'a> Queued<'a> {
    /// No later operation has changed what this read finds at the time `now`.
    pub(crate) fn newest_version(&self, store: &Store, now: WallTime) -> Version {
        let of_key = |key| version_of(key, store, now);
        if names_its_keys(self.spec, &self.args) {
            let keys = keys_of(self.spec, &self.args, self.keyspace);
            return keys.map(of_key).max().unwrap_or_default();
        }
        if let Some(keys) = self.keys_to_read() {
            return keys.into_iter().map(of_key).max().unwrap_or_default();
        }
        if store.next_deadline().is_some_and(|at| at <= now) {
            return LATEST;
        }
        let index = index_of_step(self.spec, &self.args).and_then(|name| store.index(name));
        index.map_or_else(|| store.changes().last(), |index| index.changed)
    }

    /// Whether this read finds what it would have found just before the operation of a `version`.
    #[cold]
    pub(crate) fn is_unchanged_since(
        &self,
        version: Version,
        store: &Store,
        now: WallTime,
    ) -> bool {
        let is_unchanged = |key| {
            version_of(key, store, now) < version
                || store.get(key).is_none() && is_absent_from_history(key, version, store)
        };
        match self.keys_to_read() {
            Some(keys) => keys.into_iter().all(is_unchanged),
            None => self.newest_version(store, now) < version,
        }
    }

    /// `None` if it reads others than it names.
    fn keys_to_read(&self) -> Option<Vec<Key<'a>>> {
        let Self { spec, keyspace, ref args } = *self;
        if spec.scope == Scope::Exec {
            return Transaction::parse(args).ok()?.keys();
        }
        names_its_keys(spec, args).then(|| keys_of(spec, args, keyspace).collect())
    }
}

fn version_of(key: Key<'_>, store: &Store, now: WallTime) -> Version {
    let Some(value) = store.get(key) else { return store.version_of_missing(key) };
    let has_ended = value.ends_at().is_some_and(|at| at <= now)
        || value.items(Type::Hash).is_ok_and(|hash| hash.len_ended(now) > 0);
    if has_ended { LATEST } else { value.version }
}

/// Whether the history of changes shows that no operation from a `version` on has removed a key.
fn is_absent_from_history(key: Key<'_>, version: Version, store: &Store) -> bool {
    let history = store.changes();
    let before = version.0.checked_sub(1).filter(|_| history.kept());
    before.and_then(|before| history.since(Version(before))).is_some_and(|mut changes| {
        let mut first = changes.by_ref().take(MAX_CHANGES);
        first.all(|it| it.key != key && it.kind != ChangeKind::Cleared) && changes.next().is_none()
    })
}

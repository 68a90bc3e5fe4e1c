//! Traces of removed keys, so that WATCH notices a key that was created and removed again.
//!
//! A trace is a fingerprint of the name and the last version of the key. Traces lie in a fixed
//! number of buckets, each of which keeps the highest versions. Buckets are hidden keys, so
//! snapshots and digests cover them. A store keeps none until an operation of its log asks for it.
//!
//! **Invariant: a removed key counts as written after each version below its last one.** Another
//! key does so only if its whole bucket, or a large flush of its keyspace, is newer.

use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::store::{Store, Version};

/// The key that exists once the store keeps traces.
pub(super) const TRACING: Key<'_> = hidden(b"removals");
/// Like all numbers here, these are part of the format of the log. Full buckets take about 250 KB.
const BUCKETS: u16 = 1_024;
const BUCKET_TRACES: usize = 16;
/// A flush of more keys leaves one mark for its keyspace, because a scan would hold up the turn.
const MAX_FLUSHED: u64 = 1_024;

/// `version u64 | fingerprint u32`. It is big-endian, so traces sort by version.
type Trace = [u8; 12];

/// The name of a bucket, or of the mark of a flush.
pub(super) type Name = [u8; 3];

/// The name of the bucket of a key, and its fingerprint there.
#[derive(Clone, Copy)]
struct Address {
    bucket: Name,
    fingerprint: [u8; 4],
}

impl Address {
    fn of(key: Key<'_>) -> Self {
        let [low, high, _, _, fingerprint @ ..] =
            xxh3_64_with_seed(key.name, key.keyspace.0.into()).to_le_bytes();
        let [low, high] = (u16::from_le_bytes([low, high]) % BUCKETS).to_le_bytes();
        Self { bucket: [b'r', low, high], fingerprint }
    }
}

pub(super) const fn hidden(name: &[u8]) -> Key<'_> {
    Key { keyspace: Keyspace::IMPORTS, name }
}

/// The name of the key whose version is that of the last large flush of a keyspace.
fn flush_mark(keyspace: Keyspace) -> Name {
    [b'f', keyspace.0, 0]
}

/// The names of the hidden keys that may know of the removal of a key.
pub(super) fn witnesses(key: Key<'_>) -> [Name; 2] {
    [Address::of(key).bucket, flush_mark(key.keyspace)]
}

impl Store {
    /// Whether removed keys leave traces.
    #[inline]
    pub(crate) fn traces_removals(&self) -> bool {
        self.len(TRACING.keyspace) > 0 && self.get(TRACING).is_some()
    }

    /// Lets removed keys leave traces from now on.
    pub(crate) fn begin_tracing_removals(&mut self, version: Version) {
        self.set_unlisted(TRACING, b"", version);
    }

    /// Whether a key may have been written after `since`, even if it is gone again. The store must
    /// have traced removals since then.
    pub(crate) fn is_written_after(&self, key: Key<'_>, since: Version) -> bool {
        let has_newer = |key: Key<'_>| self.get(key).is_some_and(|value| value.version > since);
        let address = Address::of(key);
        let since = since.0.to_be_bytes();
        let newer = self.traces(address).iter().filter(|trace| trace[..8] > since[..]);
        has_newer(key)
            || has_newer(hidden(&flush_mark(key.keyspace)))
            || newer.clone().any(|trace| trace.ends_with(&address.fingerprint))
            || newer.count() == BUCKET_TRACES
    }

    /// A version that rises whenever a missing key is written, even if it is gone again.
    pub(crate) fn version_of_missing(&self, key: Key<'_>) -> Version {
        if !self.traces_removals() {
            return self.changes.last();
        }
        let version = |key: Key<'_>| self.get(key).map_or_default(|value| value.version);
        witnesses(key).iter().map(|name| version(hidden(name))).fold(version(TRACING), Version::max)
    }

    /// The write of this version is about to remove a key, if that exists.
    #[inline]
    pub(super) fn trace_removal(&mut self, key: Key<'_>, version: Version) {
        if self.traces_removals()
            && key.keyspace.0 < KEYSPACES
            && let Some(last) = self.get(key).map(|value| value.version)
        {
            self.add_trace(Address::of(key), last, version);
        }
    }

    /// The write of this version has removed the last item of a key.
    pub(super) fn trace_emptied(&mut self, key: Key<'_>, version: Version) {
        if self.traces_removals() {
            self.add_trace(Address::of(key), version, version);
        }
    }

    /// The write of this version is about to remove all keys of a keyspace.
    pub(super) fn trace_flush(&mut self, keyspace: Keyspace, version: Version) {
        if !self.traces_removals() {
            return;
        }
        if self.len(keyspace) > MAX_FLUSHED {
            return self.set_unlisted(hidden(&flush_mark(keyspace)), b"", version);
        }
        let mut keys = Vec::new();
        self.scan(keyspace, 0, usize::MAX, &mut |name, value| {
            keys.push((Address::of(Key { keyspace, name }), value.version));
        });
        for (address, last) in keys {
            self.add_trace(address, last, version);
        }
    }

    /// The traces of a bucket, oldest first.
    fn traces(&self, address: Address) -> &[Trace] {
        let bytes = self.get(hidden(&address.bucket)).and_then(|it| it.text().ok()?.whole());
        bytes.unwrap_or_default().as_chunks().0
    }

    /// The result does not depend on the order in which one write adds its traces.
    fn add_trace(&mut self, address: Address, last: Version, version: Version) {
        let mut new = Trace::default();
        new[..8].copy_from_slice(&last.0.to_be_bytes());
        new[8..].copy_from_slice(&address.fingerprint);
        let mut traces = [Trace::default(); BUCKET_TRACES + 1];
        let mut others = 0_usize;
        for trace in self.traces(address).iter().take(BUCKET_TRACES) {
            if trace.ends_with(&address.fingerprint) {
                new = new.max(*trace);
            } else {
                traces[others] = *trace;
                others += 1;
            }
        }
        let place = traces[..others].partition_point(|trace| *trace < new);
        traces.copy_within(place..others, place + 1);
        traces[place] = new;
        let kept = &traces[usize::from(others == BUCKET_TRACES)..=others];
        if self.has_open_journal() {
            self.save(hidden(&address.bucket));
        }
        self.set_unlisted(hidden(&address.bucket), kept.as_flattened(), version);
    }
}

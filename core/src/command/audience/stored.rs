//! The audience as a log has it. It lies in hidden keys, so snapshots and digests cover it.
//!
//! Channels lie in buckets, by the first bits of their topics. One more bucket has all patterns,
//! and exists as soon as any other does.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use crate::command::audience::record::{Channel, Reach, Record, Topic, Update};
use crate::ids::{Key, Keyspace};
use crate::store::{AUDIENCE, Store, Version};

/// This number is part of the format of the log.
const BUCKET_BITS: u32 = 10;

/// Whether the log has ever had subscribers.
pub(crate) fn has_audience(store: &Store) -> bool {
    Bucket::PATTERNS.with_key(|key| store.get(key).is_some())
}

/// The receivers of a message.
pub(in crate::command) fn reach(channel: Channel<'_>, store: &Store) -> Reach {
    let Some(patterns) = Bucket::PATTERNS.read(store) else { return Reach::default() };
    let topic = channel.topic();
    let bucket = Bucket::of(topic).read(store).unwrap_or_default();
    let own = Record::each(&bucket).find(|record| record.topic == topic);
    channel.reach(own.map_or(0, |record| record.count), Record::each(&patterns))
}

/// Visits the keys that [`reach`] reads.
pub(in crate::command) fn each_key(channel: Channel<'_>, mut visit: impl FnMut(Key<'_>)) {
    Bucket::PATTERNS.with_key(&mut visit);
    Bucket::of(channel.topic()).with_key(visit);
}

/// Applies an update of the log.
pub(in crate::command) fn apply(update: Update<'_>, store: &mut Store, version: Version) {
    if !has_audience(store) {
        Bucket::PATTERNS.write(&[], store, version);
    } else if update.is_whole {
        for bucket in (0..=Bucket::PATTERNS.0).map(Bucket) {
            if bucket.read(store).is_some_and(|records| !records.is_empty()) {
                bucket.write(&[], store, version);
            }
        }
    }
    let records: Vec<_> = update.records().collect();
    for changed in records.chunk_by(|one, next| Bucket::of(one.topic) == Bucket::of(next.topic)) {
        let bucket = Bucket::of(changed[0].topic);
        let mut bytes = Vec::new();
        let before = bucket.read(store).unwrap_or_default();
        let kept = Record::each(&before)
            .filter(|old| changed.binary_search_by_key(&old.topic, |new| new.topic).is_err());
        for record in kept.chain(changed.iter().copied().filter(|new| new.count > 0)) {
            record.put(&mut bytes);
        }
        bucket.write(&bytes, store, version);
    }
}

/// A hidden key with records.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Bucket(u16);

impl Bucket {
    const PATTERNS: Self = Self(1 << BUCKET_BITS);

    fn of(topic: Topic) -> Self {
        if topic.is_pattern() {
            Self::PATTERNS
        } else {
            Self((topic.0 >> (63 - BUCKET_BITS)) as u16)
        }
    }

    fn read(self, store: &Store) -> Option<Cow<'_, [u8]>> {
        let text = self.with_key(|key| store.get(key))?.text().ok()?;
        Some(text.whole().map_or_else(|| text.to_vec().into(), Cow::Borrowed))
    }

    fn write(self, records: &[u8], store: &mut Store, version: Version) {
        self.with_key(|key| store.set_unlisted(key, records, version));
    }

    fn with_key<R>(self, run: impl FnOnce(Key<'_>) -> R) -> R {
        let mut name = [0; AUDIENCE.len() + 2];
        name[..AUDIENCE.len()].copy_from_slice(AUDIENCE);
        name[AUDIENCE.len()..].copy_from_slice(&self.0.to_le_bytes());
        run(Key { keyspace: Keyspace::IMPORTS, name: &name })
    }
}

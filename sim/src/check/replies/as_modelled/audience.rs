//! The subscribers that a log has told its scripts about.

use std::collections::BTreeMap;
use std::rc::Rc;

use driftless_core::bytes::{Malformed, Reader};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::check::model::database::{Bytes, is_match};

/// The subscribers by the hashes of their names.
#[derive(Clone, Debug, Default)]
pub(super) struct Audience(Rc<BTreeMap<u64, Subscribers>>);

#[derive(Clone, Debug)]
struct Subscribers {
    count: u32,
    pattern: Option<Bytes>,
}

impl Audience {
    pub(super) fn decode(mut reader: Reader<'_>) -> Result<Self, Malformed> {
        let mut all = BTreeMap::new();
        while !reader.is_empty() {
            let hash = reader.u64()?;
            let count = reader.u32()?;
            let pattern = if hash >> 63 == 1 { Some(reader.short()?.to_vec()) } else { None };
            all.insert(hash, Subscribers { count, pattern });
        }
        Ok(Self(all.into()))
    }

    pub(super) fn change(&mut self, changes: Self) {
        Rc::make_mut(&mut self.0).extend(Rc::unwrap_or_clone(changes.0));
    }

    /// The reply to PUBLISH or SPUBLISH.
    pub(super) fn receivers(&self, channel: &[u8], is_shard: bool) -> i64 {
        let own = xxh3_64_with_seed(channel, if is_shard { 2 } else { 0 }) >> 1;
        let reached = self.0.iter().filter(|(hash, it)| match &it.pattern {
            Some(pattern) => !is_shard && is_match(pattern, channel),
            None => **hash == own,
        });
        reached.map(|(_, it)| i64::from(it.count)).sum()
    }
}

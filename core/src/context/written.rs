//! The keys that clients have written. A command must not be sent again behind such a write.

use alloc::collections::BTreeSet;

use crate::command::{Spec, written};
use crate::ids::{ClientId, EngineId};
use crate::resp::Args;

type Client = (Option<EngineId>, ClientId, u32);

/// Clients and the hashes of the keys that they have written.
#[derive(Debug, Default)]
pub(crate) struct Written(BTreeSet<(Client, u64)>);

impl Written {
    /// Adds the keys that a command of a client writes.
    pub(crate) fn add(&mut self, client: Client, spec: &Spec, args: &Args<'_>) {
        written(spec, args, |name| {
            self.0.extend(name.map(|name| (client, xxhash_rust::xxh3::xxh3_64(name))));
        });
    }

    /// Whether a client has written a key that a command names.
    pub(crate) fn by(&self, client: Client, spec: &Spec, args: &Args<'_>) -> bool {
        !self.0.is_empty() && keys_of(spec, args).any(|key| self.0.contains(&(client, key)))
    }
}

/// Hashes of the keys that a command names.
fn keys_of<'a>(spec: &Spec, args: &'a Args<'_>) -> impl Iterator<Item = u64> + use<'a> {
    spec.keys_in(args).map(|(at, _)| xxhash_rust::xxh3::xxh3_64(args.at(at)))
}

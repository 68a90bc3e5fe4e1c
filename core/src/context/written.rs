//! The keys that clients have written. A command must not be sent again behind such a write.

use alloc::collections::BTreeSet;

use crate::command::{CommandId, Scope, Spec, reads_any, written};
use crate::ids::{ClientId, EngineId};
use crate::resp::Args;

const SCRIPT_LOAD: CommandId = CommandId::named("script|load");
const SET_SHARED: CommandId = CommandId::named("config|setshared");

type Client = (Option<EngineId>, ClientId, u32);

/// Clients and the hashes of the keys that they have written. `None` stands for all keys.
#[derive(Debug, Default)]
pub(crate) struct Written(BTreeSet<(Client, Option<u64>)>);

impl Written {
    /// Adds the keys that a command of a client writes.
    pub(crate) fn add(&mut self, client: Client, spec: &Spec, args: &Args<'_>) {
        // Users, settings and the cache of scripts are no keys, and no read of keys shows them.
        if spec.scope == Scope::WriteUsers || matches!(spec.id, SCRIPT_LOAD | SET_SHARED) {
            return;
        }
        written(spec, args, |name| {
            self.0.insert((client, name.map(xxhash_rust::xxh3::xxh3_64)));
        });
    }

    /// Whether a client has written a key that a command names.
    pub(crate) fn by(&self, client: Client, spec: &Spec, args: &Args<'_>) -> bool {
        let has = |key| self.0.contains(&(client, key));
        let is_written = |name: Option<&[u8]>| match name {
            Some(name) => has(Some(xxhash_rust::xxh3::xxh3_64(name))) || has(None),
            None => self.0.range((client, None)..=(client, Some(u64::MAX))).next().is_some(),
        };
        !self.0.is_empty() && reads_any(spec, args, is_written)
    }
}

//! Looks ahead in a pipeline of reads, so that they wait for memory together.

use crate::command::{self, Scope};
use crate::engine::{Engine, Turn};
use crate::ids::{ClientId, Key};
use crate::resp::{Parsed, parse};
use crate::store::Prefetch;

/// The most bytes that are parsed ahead.
const AHEAD: usize = 2 << 10;

impl Turn<'_> {
    /// A hint that changes no output: these bytes of a client are offered next. Returns how many of
    /// them it has covered.
    pub fn prefetch(&mut self, client: ClientId, bytes: &[u8]) -> usize {
        let Engine { shared, partitions, ahead, .. } = &mut *self.engine;
        let Some(client) = shared.sessions.client(client) else { return bytes.len() };
        let keyspace = client.connection.keyspace;
        let partitioning = shared.ring.partitioning();
        let near = &bytes[..bytes.len().min(AHEAD)];
        let mut covered = 0;
        Prefetch::records(|| {
            let rest = &near[covered..];
            let Ok(Parsed::Command { used }) = parse(rest, ahead, AHEAD) else { return None };
            let args = ahead.args(rest);
            let key = Key { keyspace, name: args.get(1)? };
            // The first command stands for all. Writes are loaded when they are applied.
            if covered == 0 && command::lookup(args.at(0))?.scope != Scope::Read {
                return None;
            }
            let begun = partitions.replica(partitioning.home_of(key))?.base.store.prefetch(key)?;
            covered += used;
            Some(begun)
        });
        if covered == 0 { bytes.len() } else { covered }
    }
}

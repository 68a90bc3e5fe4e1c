//! The keys of an eventual replica, for a backup. They have no common moment, so a scan reads them.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::config::{Limits, Size};
use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::store::{ChunkEnd, Store, Version};

/// Keys that one step takes from the replica.
const STEP_KEYS: Size = Size::new(256, 2);
/// The only shadow of a step.
const SHADOW: u64 = 0;

/// A scan of all keyspaces. It finds each key that exists all the time, once.
#[derive(Debug, Default)]
pub(super) struct Scan {
    keyspace: Keyspace,
    cursor: u64,
    /// The keys of the present step, until their chunks are made. Large values are shared.
    step: Option<Box<Store>>,
}

impl Scan {
    /// Appends the next chunk, as [`Store::shadow_chunk`] does.
    pub(super) fn chunk(&mut self, view: &Store, out: &mut Vec<u8>, limits: &Limits) -> ChunkEnd {
        let mut step = self.step.take().unwrap_or_else(|| self.next_step(view, limits));
        match step.shadow_chunk(SHADOW, out, limits.chunk_bytes) {
            ChunkEnd::Last if self.keyspace.0 == KEYSPACES => ChunkEnd::Last,
            ChunkEnd::Last => ChunkEnd::Whole,
            end @ (ChunkEnd::Cut | ChunkEnd::Whole) => {
                self.step = Some(step);
                end
            }
        }
    }

    fn next_step(&mut self, view: &Store, limits: &Limits) -> Box<Store> {
        let mut keys = Vec::new();
        while keys.is_empty() && self.keyspace.0 < KEYSPACES {
            let keyspace = self.keyspace;
            let next =
                view.scan(keyspace, self.cursor, STEP_KEYS.within(limits), &mut |name, _| {
                    keys.push((keyspace, name.to_vec()));
                });
            (self.keyspace, self.cursor) =
                next.map_or((Keyspace(keyspace.0 + 1), 0), |cursor| (keyspace, cursor));
        }
        let mut step =
            view.part(keys.iter().map(|(keyspace, name)| Key { keyspace: *keyspace, name }));
        step.begin_shadow(SHADOW, Version(u64::MAX), KEYSPACES);
        Box::new(step)
    }
}

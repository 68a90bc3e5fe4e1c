//! Snapshots: all entries of the store at one moment, encoded as chunks.
//!
//! A chunk begins with its format, [`FORMAT`] (1 byte). Then comes the number of bytes that remain
//! of an unfinished large entry (8 bytes). Entries fill the rest. An entry is
//!
//! | bytes | content |
//! |---|---|
//! | 1 | keyspace, below 17 |
//! | 1 | bit 0: a deadline follows the version; bit 1: the entry is large; bit 2: its value is in trees, or is a sparse string; bits 3 to 5: the kind of the value; bit 6: the digest covers the document by its chunks |
//! | 8 | version |
//! | 6 | deadline in milliseconds since the Unix epoch, if bit 0 is set |
//! | 4 + n | length of the key, key |
//! | 4 + n | length of the value, value |
//!
//! A large entry has the length of the key (4 bytes) and that of key and value (8 bytes) first.
//! Then both follow in chunks, each after its length (4 bytes). The next chunks continue with the
//! remaining chunks before they hold other entries. So a large value does not make a chunk too
//! large.
//!
//! Numbers are little-endian. The order of entries has no meaning. Chunks have no checksum;
//! snapshot files and messages between nodes add one.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u8, put_u64};
use crate::ids::{Key, Keyspace};
use crate::store::deadline::Deadline;
use crate::store::keyspace_snapshot::{
    Chunk, KeyspaceSnapshot, Owner, PartialEntry, SnapshotItem, take_entry,
};
use crate::store::segment::Entry;
use crate::store::{Content, Store, Text, Version};
use crate::time::WallTime;

/// The format of chunks.
pub(super) const FORMAT: u8 = 2;
/// Bytes before the first entry of a chunk.
const HEADER: usize = 9;

impl Store {
    /// Begins a snapshot of the current state, which is that after the write `moment`. The snapshot
    /// does not see later writes. Only one snapshot can be in progress.
    pub fn begin_snapshot(&mut self, moment: Version) {
        self.begin_snapshot_of(Owner::Replica, moment);
    }

    /// The same for any owner, beside the snapshots of others.
    pub(crate) fn begin_snapshot_of(&mut self, owner: Owner, moment: Version) {
        assert!(self.snapshots_of(owner).next().is_none(), "only one snapshot can be in progress");
        for (keyspace, table) in (0..).map(Keyspace).zip(&mut self.tables) {
            table.snapshots.push(KeyspaceSnapshot::new(owner, keyspace, moment));
        }
    }

    /// Bytes of the old values that the snapshot keeps until they are written.
    pub(crate) fn snapshot_memory(&self) -> usize {
        self.old_values_of(Owner::Replica)
    }

    /// The same for any owner.
    pub(crate) fn old_values_of(&self, owner: Owner) -> usize {
        self.snapshots_of(owner).map(|it| it.memory() + it.large_bytes()).sum()
    }

    /// Whether a snapshot is in progress.
    pub(crate) fn snapshot_in_progress(&self) -> bool {
        self.snapshots_of(Owner::Replica).next().is_some()
    }

    /// Appends the next chunk of the snapshot, of at most `budget` bytes, to `out`. Returns true
    /// after the last chunk. A small entry that exceeds `budget` is the only entry of a larger
    /// chunk.
    pub fn snapshot_chunk(&mut self, out: &mut Vec<u8>, budget: usize) -> bool {
        assert!(self.snapshot_in_progress(), "a snapshot is in progress");
        self.next_chunk(Owner::Replica, out, budget)
    }

    /// The snapshots of an owner in the keyspaces that it has not read to their end.
    pub(super) fn snapshots_of(&self, owner: Owner) -> impl Iterator<Item = &KeyspaceSnapshot> {
        self.tables.iter().flat_map(|table| &table.snapshots).filter(move |it| it.owner == owner)
    }

    pub(crate) fn next_chunk(&mut self, owner: Owner, out: &mut Vec<u8>, budget: usize) -> bool {
        self.changed = self.all_tables();
        put_u8(out, FORMAT);
        let first = self.snapshots_of(owner).next();
        put_u64(out, first.map_or(0, KeyspaceSnapshot::remaining) as u64);
        let mut chunk = Chunk::new(out, budget.saturating_sub(HEADER));
        for table in &mut self.tables {
            let Some(snapshot) = table.snapshots.iter_mut().find(|it| it.owner == owner) else {
                continue;
            };
            if !snapshot.write_chunk(&table.directory, &mut chunk, &mut table.waste) {
                return false;
            }
            table.end_snapshots(|other| other == owner);
        }
        true
    }

    /// Cancels the snapshot.
    pub(crate) fn abort_snapshot(&mut self) {
        self.end_snapshots(Owner::Replica);
    }

    pub(crate) fn end_snapshots(&mut self, owner: Owner) {
        self.changed = self.all_tables();
        self.tables.iter_mut().for_each(|table| table.end_snapshots(|other| other == owner));
    }

    /// Loads the next chunk of a snapshot into a store that was empty at first. After an error, the
    /// store may hold a part of the chunk and must be discarded.
    pub fn load_chunk(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        assert!(!self.snapshot_in_progress(), "no snapshot is in progress while one is loaded");
        let mut reader = Reader::new(bytes);
        if reader.u8()? != FORMAT {
            return Err(Malformed);
        }
        let remaining = reader.u64()?;
        let layout = self.tables[0].layout;
        let Loading { mut partial, lost } = core::mem::take(&mut self.loading);
        if partial.as_ref().map_or(0, |entry| entry.remaining() as u64) != remaining {
            if !lost {
                return Err(Malformed);
            }
            partial = None;
            if skip(&mut reader, remaining)? {
                self.loading.lost = true;
                return Ok(());
            }
        }
        while !reader.is_empty() {
            if let Some(entry) = &mut partial {
                entry.take(&mut reader, layout)?;
            } else {
                match take_entry(&mut reader)? {
                    SnapshotItem::Entry(keyspace, entry) => self.load(keyspace, entry)?,
                    SnapshotItem::LargeEntry(entry) => partial = Some(Box::new(entry)),
                }
            }
            if let Some(entry) = partial.take_if(|entry| entry.remaining() == 0) {
                let keyspace = entry.keyspace;
                entry.finish(|entry| self.load(keyspace, entry))?;
            }
        }
        self.loading.partial = partial;
        Ok(())
    }

    /// Loads a string from a snapshot of another format. Versions may come in any order.
    pub(crate) fn load_text(
        &mut self,
        key: Key<'_>,
        text: &[u8],
        ends: Option<WallTime>,
        version: Version,
    ) {
        let content = Content::Text(Text::Whole(text));
        let deadline = Deadline::new(ends);
        self.table_mut(key.keyspace).set(Entry { key: key.name, content, deadline, version });
    }

    /// Skips a chunk that cannot be read. Loses all entries of which it holds a part.
    pub(crate) fn lose_chunk(&mut self) {
        self.loading = Loading { partial: None, lost: true };
    }

    /// Whether the last chunk loaded ended with a complete entry.
    pub fn is_loaded(&self) -> bool {
        self.loading.partial.is_none()
    }

    pub(super) fn load(&mut self, keyspace: Keyspace, entry: Entry<'_>) -> Result<(), Malformed> {
        self.table_mut(keyspace).load(entry).then_some(()).ok_or(Malformed)
    }
}

/// The state of loading between two chunks.
#[derive(Debug, Default)]
pub(super) struct Loading {
    /// A large entry that the next chunk continues.
    partial: Option<Box<PartialEntry>>,
    /// The previous chunk could not be read.
    lost: bool,
}

/// Skips the chunks of an entry whose beginning was lost. Returns whether the next chunk has more
/// of them.
fn skip(reader: &mut Reader<'_>, remaining: u64) -> Result<bool, Malformed> {
    let mut remaining = remaining;
    while remaining > 0 && !reader.is_empty() {
        remaining = remaining.checked_sub(reader.bytes()?.len() as u64).ok_or(Malformed)?;
    }
    Ok(remaining > 0)
}

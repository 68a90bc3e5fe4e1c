//! Entries too large for an arena. Each has its own allocations.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::store::Pass;
use crate::store::content::Body;
use crate::store::text::Blocks;

/// A key and its value.
#[derive(Clone, Debug, Default)]
pub(super) struct LargeEntry {
    pub(super) key: Box<[u8]>,
    pub(super) value: Body,
}

impl LargeEntry {
    #[inline(always)]
    pub(super) fn memory(&self) -> usize {
        self.key.len() + self.value.memory()
    }
}

/// The large entries of one segment.
#[derive(Clone, Debug, Default)]
pub(super) struct Large {
    entries: Vec<LargeEntry>,
    free: Vec<u32>,
    bytes: usize,
}

impl Large {
    pub(super) fn get(&self, index: u32) -> &LargeEntry {
        &self.entries[index as usize]
    }

    pub(super) fn put(&mut self, entry: LargeEntry) -> u32 {
        self.bytes += entry.memory();
        if let Some(index) = self.free.pop() {
            self.entries[index as usize] = entry;
            return index;
        }
        self.entries.push(entry);
        (self.entries.len() - 1) as u32
    }

    pub(super) fn take(&mut self, index: u32) -> LargeEntry {
        let entry = core::mem::take(&mut self.entries[index as usize]);
        self.bytes -= entry.memory();
        self.free.push(index);
        if self.free.len() == self.entries.len() {
            *self = Self::default();
        }
        entry
    }

    /// All entries; those that are gone are empty strings.
    pub(super) fn into_entries(self) -> impl Iterator<Item = LargeEntry> {
        self.entries.into_iter()
    }

    /// The entries that are in use.
    pub(super) fn iter(&self) -> impl Iterator<Item = &LargeEntry> {
        self.entries.iter().filter(|entry| !entry.key.is_empty() || entry.memory() > 0)
    }

    /// The number of entries, with those that are gone.
    pub(super) fn places(&self) -> usize {
        self.entries.len()
    }

    /// Changes a value in place.
    pub(super) fn edit(&mut self, index: u32, edit: impl FnOnce(&mut Body)) {
        let entry = &mut self.entries[index as usize];
        self.bytes -= entry.memory();
        edit(&mut entry.value);
        self.bytes += entry.memory();
    }

    /// Moves the entries, and lets `visit` move the parts of their values.
    pub(super) fn defragment(
        &mut self,
        pass: &mut Pass,
        mut visit: impl FnMut(&[u8], &mut Body, &mut Pass),
    ) {
        pass.each(self.entries.len(), |at, pass| {
            let LargeEntry { key, value } = &mut self.entries[at];
            visit(key, value, pass);
            let bytes = key.len();
            pass.move_box(key, bytes);
        });
        pass.move_vec(&mut self.entries);
        pass.move_vec(&mut self.free);
    }

    /// The blocks of a string, for moving them.
    pub(super) fn blocks_mut(&mut self, index: u32) -> Option<&mut Blocks> {
        if let Body::Text(blocks) = &mut self.entries[index as usize].value {
            Some(blocks)
        } else {
            None
        }
    }

    /// Bytes of memory of one entry.
    pub(super) fn memory_of(&self, index: u32) -> usize {
        size_of::<LargeEntry>() + self.get(index).memory()
    }

    /// The number of entries.
    pub(super) fn len(&self) -> usize {
        self.entries.len() - self.free.len()
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes
            + self.entries.capacity() * size_of::<LargeEntry>()
            + self.free.capacity() * size_of::<u32>()
    }

    /// Panics if the memory count is wrong.
    pub(super) fn check(&self) {
        let bytes: usize = self.entries.iter().map(LargeEntry::memory).sum();
        assert_eq!(bytes, self.bytes, "the memory count of large values is wrong");
        self.entries.iter().for_each(|entry| entry.value.check());
    }
}

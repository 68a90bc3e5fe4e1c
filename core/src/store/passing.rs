//! Lets the keys of a backup pass by, from the chunks of shadows or from a store.
//!
//! **Invariant: no large value of a client is put together.** Memory holds one of its items.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader};
use crate::ids::{Key, Keyspace};
use crate::store::chunks::LENGTH;
use crate::store::collection::is_item;
use crate::store::keyspace_snapshot::{PartialEntry, SnapshotItem, take_entry};
use crate::store::segment::Entry;
use crate::store::snapshot::FORMAT;
use crate::store::text::expand_block;
use crate::store::{Content, Store, Type, Value};
use crate::time::WallTime;

/// What passes next.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Passing<'a> {
    /// A key with a small value.
    Whole(Key<'a>, Value<'a>),
    /// The next item of a large collection. A long string, or the text of a module, passes as
    /// chunks of any length instead.
    Item(Head<'a>, &'a [u8]),
    /// The large value has passed.
    End,
}

/// A key with a large value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Head<'a> {
    pub(crate) key: Key<'a>,
    pub(crate) value_type: Type,
    pub(crate) expires_at: Option<WallTime>,
}

type Visit<'v, E> = dyn FnMut(Passing<'_>) -> Result<(), E> + 'v;

impl Value<'_> {
    /// Lets a value of a store pass.
    pub(crate) fn pass<E>(self, key: Key<'_>, visit: &mut Visit<'_, E>) -> Result<(), E> {
        if self.content.contiguous().is_some() {
            return visit(Passing::Whole(key, self));
        }
        let head = Head { key, value_type: self.content.value_type(), expires_at: self.expires_at };
        match self.content {
            Content::Text(text) => text.chunks().try_for_each(|it| visit(Passing::Item(head, it))),
            Content::Items(items) if let Some(tree) = items.tree() => {
                visit(Passing::Item(head, &tree.root().text()))
            }
            Content::Items(items) => {
                items.read().try_for_each(|it| visit(Passing::Item(head, &it)))
            }
        }?;
        visit(Passing::End)
    }
}

/// Reads the chunks of shadows. Those of one large entry must follow each other.
#[derive(Debug)]
pub(crate) struct ChunkReader {
    /// The large entry that the next chunk continues.
    open: Option<(PartialEntry, Cutter)>,
    /// The entries of the hidden keyspaces.
    hidden: Store,
    has_hidden: bool,
}

impl Default for ChunkReader {
    fn default() -> Self {
        Self { open: None, hidden: Store::new(0), has_hidden: false }
    }
}

impl ChunkReader {
    /// Lets the keys of clients in the next chunk pass. It is of no use after an error.
    pub(crate) fn read<E: From<Malformed>>(
        &mut self,
        chunk: &[u8],
        visit: &mut Visit<'_, E>,
    ) -> Result<(), E> {
        let mut reader = Reader::new(chunk);
        let remaining = self.open.as_ref().map_or(0, |(entry, _)| entry.remaining());
        if reader.u8()? != FORMAT || reader.u64()? != remaining as u64 {
            return Err(Malformed.into());
        }
        while !reader.is_empty() {
            match self.open.take() {
                Some((entry, cutter)) if is_cut_up(&entry) => {
                    self.cut(entry, cutter, &mut reader, visit)?;
                }
                Some((entry, _)) => self.collect(entry, &mut reader, visit)?,
                None => match take_entry(&mut reader)? {
                    SnapshotItem::Entry(keyspace, entry) => self.whole(keyspace, entry, visit)?,
                    SnapshotItem::LargeEntry(entry) => self.open = Some((entry, Cutter::default())),
                },
            }
        }
        Ok(())
    }

    /// Whether the last chunk has ended between two entries.
    pub(crate) fn is_between_entries(&self) -> bool {
        self.open.is_none()
    }

    /// The entries of the hidden keyspaces since the last call, unless a large entry is passing.
    pub(crate) fn take_hidden(&mut self) -> Option<Store> {
        let is_due = self.has_hidden && self.is_between_entries();
        is_due.then(|| core::mem::take(self).hidden)
    }

    /// Takes the next chunk of an entry that passes in parts.
    fn cut<E: From<Malformed>>(
        &mut self,
        mut entry: PartialEntry,
        mut cutter: Cutter,
        reader: &mut Reader<'_>,
        visit: &mut Visit<'_, E>,
    ) -> Result<(), E> {
        let chunk = entry.next_chunk(reader)?;
        if let Some(head) = entry.head() {
            cutter.take(head, entry.form().1, chunk, visit)?;
        }
        if entry.remaining() > 0 {
            self.open = Some((entry, cutter));
            return Ok(());
        }
        if cutter.item.is_empty() { visit(Passing::End) } else { Err(Malformed.into()) }
    }

    /// Takes the next chunk of an entry that is put together.
    fn collect<E: From<Malformed>>(
        &mut self,
        mut entry: PartialEntry,
        reader: &mut Reader<'_>,
        visit: &mut Visit<'_, E>,
    ) -> Result<(), E> {
        entry.take(reader, self.hidden.tables[0].layout)?;
        if entry.remaining() > 0 {
            self.open = Some((entry, Cutter::default()));
            return Ok(());
        }
        let keyspace = entry.keyspace;
        entry.finish(|entry| self.whole(keyspace, entry, visit))
    }

    fn whole<E: From<Malformed>>(
        &mut self,
        keyspace: Keyspace,
        entry: Entry<'_>,
        visit: &mut Visit<'_, E>,
    ) -> Result<(), E> {
        if keyspace >= Keyspace::USERS {
            self.has_hidden = true;
            return Ok(self.hidden.load(keyspace, entry)?);
        }
        let Entry { key: name, content, deadline, version } = entry;
        let value = Value { content, expires_at: deadline.time(), version };
        visit(Passing::Whole(Key { keyspace, name }, value))
    }
}

/// Whether an entry passes in parts. A packed collection is small, whatever its entry is called.
fn is_cut_up(entry: &PartialEntry) -> bool {
    let (value_type, has_trees) = entry.form();
    entry.keyspace < Keyspace::USERS && (has_trees || value_type == Type::String)
}

/// Cuts the [bytes of a large value](super::pieces) into its items.
#[derive(Debug, Default)]
struct Cutter {
    /// The unfinished item or block, behind its length.
    item: Vec<u8>,
    /// Bytes of a sparse string so far, or of the length before the text of a module.
    passed: usize,
}

impl Cutter {
    fn take<E: From<Malformed>>(
        &mut self,
        head: Head<'_>,
        has_trees: bool,
        mut chunk: &[u8],
        visit: &mut Visit<'_, E>,
    ) -> Result<(), E> {
        if !has_trees {
            return visit(Passing::Item(head, chunk));
        }
        if head.value_type.is_of_module() {
            let length = chunk.len().min(LENGTH - self.passed);
            self.passed += length;
            return visit(Passing::Item(head, &chunk[length..]));
        }
        while !chunk.is_empty() {
            let missing = self.missing();
            let (part, rest) = chunk.split_at(chunk.len().min(missing));
            self.item.try_reserve_exact(missing).map_err(|_| Malformed)?;
            self.item.extend_from_slice(part);
            chunk = rest;
            if self.missing() == 0 {
                self.pass_item(head, visit)?;
            }
        }
        Ok(())
    }

    /// Bytes until the item is complete, or its length is.
    fn missing(&self) -> usize {
        let length = self.item.first_chunk().map_or(0, |length| u32::from_le_bytes(*length));
        LENGTH + length as usize - self.item.len()
    }

    fn pass_item<E: From<Malformed>>(
        &mut self,
        head: Head<'_>,
        visit: &mut Visit<'_, E>,
    ) -> Result<(), E> {
        let item = &self.item[LENGTH..];
        if head.value_type == Type::String {
            expand_block(item, &mut self.passed, |bytes| visit(Passing::Item(head, bytes)))?;
        } else if is_item(head.value_type, item) {
            visit(Passing::Item(head, item))?;
        } else {
            return Err(Malformed.into());
        }
        self.item.clear();
        Ok(())
    }
}

//! Snapshots: the records and `seen` of one moment (R17).
//!
//! | the header | content |
//! |---|---|
//! | 1 | the version |
//! | 8 + 8 | the number of records, and their digest |
//! | n | `seen` |
//! | rest | a delta for each tombstone of a keyspace |
//!
//! Each other chunk has the number of a store of the shelf (1 byte), then a chunk of that store.
//! Loading takes each record anew, by the rules. That checks it, and rebuilds the sums and the
//! view. It also makes a sound state of any part of a snapshot.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u8, put_u64};
use crate::config::EngineConfig;
use crate::crdt::delta::{Delta, Deltas, Dots};
use crate::crdt::entry::VERSION;
use crate::crdt::record::{Cell, Content, Record, Records};
use crate::crdt::rules::{Source, State};
use crate::crdt::shelf::{Shelf, head_in, new_store};
use crate::crdt::working_copy::Head;
use crate::dots::Seen;
use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::store::{Field, Store, Type, Version};

/// Appends the header, and begins the snapshot.
pub(super) fn begin(shelf: &mut Shelf, seen: &Seen, header: &mut Vec<u8>) {
    put_u8(header, VERSION);
    put_u64(header, shelf.tally().records);
    put_u64(header, shelf.tally().sum);
    seen.put(header);
    for cell in (0..KEYSPACES).map(|number| Cell::Keyspace(Keyspace(number))) {
        let added = shelf.cell(cell);
        if !added.0.is_empty() {
            Delta { cell, removed: Dots::default(), added }.put(header);
        }
    }
    shelf.begin_snapshot();
}

/// Appends the next chunk, of about `budget` bytes. Returns true after the last one.
pub(super) fn next_chunk(shelf: &mut Shelf, out: &mut Vec<u8>, budget: usize) -> bool {
    let next = (0..).zip(shelf.stores_mut()).find(|(_, store)| store.snapshot_in_progress());
    let (number, store) = next.expect("a snapshot is in progress");
    put_u8(out, number);
    store.snapshot_chunk(out, budget.saturating_sub(1));
    !shelf.stores().into_iter().any(Store::snapshot_in_progress)
}

#[derive(Default)]
struct Header<'a> {
    records: u64,
    digest: u64,
    seen: Seen,
    flushes: &'a [u8],
}

impl<'a> Header<'a> {
    fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        if reader.u8()? != VERSION {
            return Err(Malformed);
        }
        let records = reader.u64()?;
        let digest = reader.u64()?;
        let seen = Seen::take(&mut reader)?;
        Ok(Self { records, digest, seen, flushes: reader.rest() })
    }
}

/// A snapshot that is being loaded.
#[derive(Debug)]
pub(crate) struct Loading {
    state: State,
    /// What is read and not taken yet, as in [`Shelf::stores`]. A long string waits for its head.
    stores: [Store; 3],
    is_whole: bool,
    /// The number of records and their digest, as the header has them.
    tally: (u64, u64),
}

impl Loading {
    /// Bytes of the records so far, and of their view.
    pub(crate) fn memory(&self) -> usize {
        let stores = self.stores.iter().chain([&self.state.view.store]);
        self.state.shelf.live_memory() + stores.map(Store::live_memory).sum::<usize>()
    }

    /// Begins with the header. Unless the snapshot `is_whole`, some chunks are empty. Then the
    /// state has the other records, and has seen nothing.
    pub(crate) fn begin(
        config: &EngineConfig,
        header: &[u8],
        is_whole: bool,
    ) -> Result<Self, Malformed> {
        let header = if header.is_empty() { Header::default() } else { Header::decode(header)? };
        let mut state = State::new(config, if is_whole { header.seen } else { Seen::default() });
        state.apply(Deltas::checked(header.flushes, |_| true)?, Source::Snapshot);
        let stores = [(); 3].map(|()| new_store(config));
        Ok(Self { state, stores, is_whole, tally: (header.records, header.digest) })
    }

    /// The state, after the last chunk.
    pub(super) fn end(self) -> Result<State, Malformed> {
        let tally = self.state.shelf.tally();
        let is_sound = !self.is_whole || (tally.records, tally.sum) == self.tally;
        if is_sound { Ok(self.state) } else { Err(Malformed) }
    }

    /// Takes the next chunk.
    pub(crate) fn take_chunk(&mut self, chunk: &[u8]) -> Result<(), Malformed> {
        let Some((&number, chunk)) = chunk.split_first() else {
            self.stores.iter_mut().for_each(Store::lose_chunk);
            return Ok(());
        };
        self.stores.get_mut(usize::from(number)).ok_or(Malformed)?.load_chunk(chunk)?;
        let Self { state, stores: [long, elements, heads], is_whole, .. } = self;
        for keyspace in (0..KEYSPACES).map(Keyspace) {
            for (_, name, value) in elements.keys_from(keyspace, 0) {
                for field in value.items(Type::Hash).map_err(|_| Malformed)?.iter().map(Field::of) {
                    take(state, Cell::Element(Key { keyspace, name }, field.name), field.value)?;
                }
            }
            for (_, name, value) in heads.keys_from(keyspace, 0) {
                let head = head_in(value).and_then(Head::decode).ok_or(Malformed)?;
                take_head(state, Key { keyspace, name }, head, long, *is_whole)?;
            }
        }
        elements.clear(None, Version(0));
        heads.clear(None, Version(0));
        self.stores.iter_mut().for_each(|store| store.free(usize::MAX));
        Ok(())
    }
}

/// Takes the records of a head, with their bytes from `long`, and its top.
fn take_head(
    state: &mut State,
    key: Key<'_>,
    head: Head<'_>,
    long: &mut Store,
    is_whole: bool,
) -> Result<(), Malformed> {
    head.own.check(|_| true)?;
    for record in head.own {
        if !record.is_apart() {
            take(state, Cell::Key(key), record.bytes())?;
        } else if let Some(text) = long.get(key).and_then(|value| value.text().ok()) {
            let mut whole = Vec::new();
            Content::Value(Type::String, text, record.deadline()).put(record.rank(), &mut whole);
            long.remove(key, Version(0));
            long.free(usize::MAX);
            take(state, Cell::Key(key), &whole)?;
        } else if is_whole {
            return Err(Malformed);
        }
    }
    state.shelf.open(key, None, &mut state.working);
    state.working.raise_top(head.top());
    state.close(key, None, Source::Snapshot);
    Ok(())
}

fn take(state: &mut State, cell: Cell<'_>, records: &[u8]) -> Result<(), Malformed> {
    let added = Records(records);
    added.check(|record: Record<'_>| record.fits(cell))?;
    state.apply([Delta { cell, removed: Dots::default(), added }].into_iter(), Source::Snapshot);
    state.finish_purges();
    Ok(())
}

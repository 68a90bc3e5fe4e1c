//! Sparse strings, which take only what their set bits need: in memory, in snapshots, and in the
//! records of a resharding. Their hashes are those of the same bytes in dense blocks.
//!
//! **Invariant: only commands on bitmaps make a string sparse.** Nodes of earlier releases cannot
//! read such a string, and these commands have raised the level of the cluster.
//!
//! A sparse string travels as its blocks. Blocks of zeros are left out, unless they are the last.
//!
//! | bytes | content |
//! |---|---|
//! | 4 | the length of the rest |
//! | 2 | the number of the block |
//! | 1 | 1 if the block is sparse |
//! | n | its bytes, or each of its words (8 bytes) after its place (2 bytes) |

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader};
use crate::ids::{Key, Keyspace};
use crate::store::content::Content;
use crate::store::deadline::Deadline;
use crate::store::text::block::{BLOCK, Block, ZEROS};
use crate::store::text::{Blocks, Text};
use crate::store::transfer::{Part, Record};
use crate::store::{Exported, ITEM_COST, Store, Type, Version};
use crate::time::WallTime;

/// Bytes before the content of an encoded block.
const HEAD: usize = 7;
/// The blocks of the longest string.
const MAX_BLOCKS: usize = (512 << 20) / BLOCK;

impl Store {
    /// Overwrites parts of a string that exists, each from its place on, as one change. A long
    /// string is sparse afterwards.
    pub(crate) fn splice_sparse(
        &mut self,
        key: Key<'_>,
        parts: &[(usize, Vec<u8>)],
        version: Version,
    ) {
        let value = self.get(key).expect("the key exists");
        let text = value.text().expect("it has a string");
        let expires_at = value.expires_at;
        let len = parts.iter().map(|(at, part)| at + part.len()).fold(text.len(), usize::max);
        let Some(((last_at, last), earlier)) = parts.split_last() else { return };
        if len > BLOCK && text.sparse().is_none() {
            let mut blocks = Blocks { is_sparse: true, ..text.to_blocks() };
            for (at, part) in parts {
                blocks.splice(*at, part);
            }
            return self.set_text(key, blocks.text(), expires_at, version);
        }
        let table = self.table_mut(key.keyspace);
        let deadline = Deadline::new(expires_at);
        for (at, part) in earlier {
            table.splice(key.name, *at, part, deadline, version);
        }
        self.splice(key, *last_at, last, expires_at, version);
    }

    /// Like [`Store::set`]. Blocks are shared, not copied.
    pub(crate) fn set_text(
        &mut self,
        key: Key<'_>,
        text: Text<'_>,
        expires_at: Option<WallTime>,
        version: Version,
    ) {
        self.set_content(key, Content::Text(text), expires_at, version);
    }

    /// Applies the body of a record of [`Blocks::export`].
    pub(in crate::store) fn import_blocks(
        &mut self,
        key: Key<'_>,
        body: &[u8],
        expires_at: Option<WallTime>,
        version: Version,
    ) -> Result<(), Malformed> {
        let value = self.get(key).filter(|_| key.keyspace < Keyspace::USERS);
        let mut blocks = value.and_then(|value| value.text().ok()).ok_or(Malformed)?.to_blocks();
        if blocks.load(body)? < body.len() {
            return Err(Malformed);
        }
        self.set_text(key, blocks.text(), expires_at, version);
        Ok(())
    }
}

impl<'a> Text<'a> {
    /// The blocks of a sparse string.
    pub(crate) fn sparse(self) -> Option<&'a Blocks> {
        if let Self::Blocks(blocks) = self { blocks.is_sparse.then_some(blocks) } else { None }
    }
}

impl Blocks {
    /// An empty string that stays sparse as it grows.
    pub(crate) fn sparse() -> Self {
        Self { is_sparse: true, ..Self::default() }
    }

    /// Gives a block of a sparse string its smallest form.
    pub(super) fn compact(&mut self, number: usize) {
        if self.is_sparse
            && self.list.len() > 1
            && let Some(block) = self.list[number].as_deref().and_then(Block::to_sparse)
        {
            self.set(number, unless_zeros(block));
        }
    }

    /// Bytes of all encoded blocks.
    pub(in crate::store) fn encoded_len(&self) -> usize {
        self.encoded(None, 0).map(|(_, _, content)| HEAD + content.len()).sum()
    }

    /// Appends at most `max` bytes of the encoded blocks, from an offset within a block on.
    pub(in crate::store) fn read(
        &self,
        number: &mut usize,
        offset: &mut usize,
        max: usize,
        out: &mut Vec<u8>,
    ) {
        let end = out.len() + max;
        for (current, head, content) in self.encoded(None, *number) {
            let start = out.len();
            out.extend_from_slice(&head[HEAD.min(*offset)..]);
            out.extend_from_slice(&content[offset.saturating_sub(HEAD)..]);
            if out.len() > end {
                out.truncate(end);
                *number = current;
                *offset = *offset + end - start;
                return;
            }
            *number = current + 1;
            *offset = 0;
        }
    }

    /// Appends a record of about the cost `max`. It has the blocks from the byte `from` on that a
    /// store with the string `old` lacks.
    pub(in crate::store) fn export(
        &self,
        old: Option<&Self>,
        (key, expires_at): (Key<'_>, Option<WallTime>),
        from: usize,
        max: usize,
        out: &mut Vec<u8>,
    ) -> Exported {
        let record = Record::begin(key, Part::Blocks, Type::String, out);
        let mut next = from;
        let mut cost = 0;
        for (number, head, content) in self.encoded(old, from / BLOCK) {
            out.extend_from_slice(&head);
            out.extend_from_slice(content);
            // The receiver hashes the whole block, however short it is here.
            next = (number + 1) * BLOCK;
            cost += content.len().max(BLOCK / 8);
            if cost >= max {
                break;
            }
        }
        let rest = (next < self.len).then_some(next);
        let bytes = record.end(expires_at.filter(|_| old.is_some() || rest.is_none()), out);
        Exported { cost: bytes.max(cost) + ITEM_COST, rest }
    }

    /// Takes the complete blocks at the start of `encoded`. Returns their length. The string is
    /// sparse afterwards, and never shorter.
    pub(in crate::store) fn load(&mut self, encoded: &[u8]) -> Result<usize, Malformed> {
        self.is_sparse = true;
        let mut all = Reader::new(encoded);
        let mut loaded = 0;
        while let Ok(bytes) = all.bytes() {
            let mut reader = Reader::new(bytes);
            let number = usize::from(reader.u16()?);
            let is_sparse = reader.u8()? != 0;
            let mut block = Block::load(is_sparse, reader.rest())?;
            let end = number * BLOCK + block.len();
            if number >= MAX_BLOCKS || block.len() < BLOCK && end < self.len {
                return Err(Malformed);
            }
            if end.max(self.len) <= BLOCK {
                block.expand();
            }
            let former_last = self.list.len().checked_sub(1);
            self.grow(number * BLOCK);
            self.set(number, unless_zeros(block));
            self.len = self.len.max(end);
            if let Some(number) = former_last {
                self.compact(number);
            }
            loaded = encoded.len() - all.len();
        }
        Ok(loaded)
    }

    /// The number, head and content of each block from `first` on that a copy needs. The copy has
    /// the string `old`, and zeros beyond it. The last block gives it its length.
    fn encoded<'a>(
        &'a self,
        old: Option<&'a Self>,
        first: usize,
    ) -> impl Iterator<Item = (usize, [u8; HEAD], &'a [u8])> {
        let is_needed = move |number: &usize| match old.filter(|old| *number < old.list.len()) {
            _ if number + 1 == self.list.len() => true,
            Some(old) => !self.shares(old, *number),
            None => self.list[*number].is_some(),
        };
        (first..self.list.len()).filter(is_needed).map(|number| {
            let block = self.list[number].as_deref();
            let (is_sparse, content) = block.map_or((true, &[][..]), Block::stored);
            let mut head = [is_sparse.into(); HEAD];
            head[..4].copy_from_slice(&((HEAD - 4 + content.len()) as u32).to_le_bytes());
            head[4..6].copy_from_slice(&(number as u16).to_le_bytes());
            (number, head, content)
        })
    }
}

/// Passes on the bytes that the next encoded block adds to a string of `len` bytes, with the zeros
/// before it. `encoded` begins behind its length.
pub(in crate::store) fn expand_block<E: From<Malformed>>(
    encoded: &[u8],
    len: &mut usize,
    mut visit: impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let mut reader = Reader::new(encoded);
    let start = usize::from(reader.u16()?) * BLOCK;
    let is_sparse = reader.u8()? != 0;
    let mut block = Block::load(is_sparse, reader.rest())?;
    if start < *len || !len.is_multiple_of(BLOCK) {
        return Err(Malformed.into());
    }
    (*len..start).step_by(BLOCK).try_for_each(|_| visit(&ZEROS))?;
    *len = start + block.len();
    block.expand();
    visit(block.stored().1)
}

/// A sparse block without words needs no memory.
fn unless_zeros(block: Block) -> Option<Block> {
    (!block.stored().1.is_empty()).then_some(block)
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::rng::{Rng, Seed};

    const KEY: Key<'_> = Key { keyspace: Keyspace(0), name: b"k" };
    const DEADLINE: Option<WallTime> = Some(WallTime(9));
    const VERSION: Version = Version(1);

    fn with_empty_string() -> Store {
        let mut store = Store::new(1);
        store.set(KEY, b"", DEADLINE, VERSION);
        store
    }

    /// The store after a snapshot, and the bytes of that.
    fn reloaded(store: &mut Store, budget: usize) -> (Store, usize) {
        let mut loaded = Store::new(1);
        let mut bytes = 0;
        let mut is_last = false;
        store.begin_snapshot(VERSION);
        while !is_last {
            let mut chunk = Vec::new();
            is_last = store.snapshot_chunk(&mut chunk, budget);
            loaded.load_chunk(&chunk).expect("the chunk is well formed");
            bytes += chunk.len();
        }
        (loaded, bytes)
    }

    /// The store after a resharding, and the bytes of its records.
    fn resharded(store: &Store, max: usize) -> (Store, usize) {
        let mut copy = Store::new(1);
        let mut records = Vec::new();
        let mut next = Some(0);
        while let Some(from) = next {
            next = store.export(KEY, from, max, &mut records).rest;
        }
        copy.import(&records, VERSION).expect("the records are well formed");
        (copy, records.len())
    }

    #[test]
    fn a_sparse_string_has_the_bytes_and_the_digest_of_a_dense_one() {
        let mut rng = Rng::new(Seed::from_number(1), 0);
        let [mut sparse, mut dense, mut patched] = [(); 3].map(|()| with_empty_string());
        for round in 0..300 {
            let old = sparse.baseline(KEY).expect("it exists");
            let before = dense.part([KEY].into_iter());
            let at = rng.up_to(round * 1_000) as usize / [1, BLOCK][round as usize % 2];
            let at = at * [1, BLOCK][round as usize % 2];
            let len = [1, 1, 9, 3_000, BLOCK][rng.up_to(4) as usize];
            let part = vec![[0, round as u8][rng.up_to(1) as usize]; len];
            dense.splice(KEY, at, &part, DEADLINE, VERSION);
            sparse.splice_sparse(KEY, &[(at, part)], VERSION);
            let max = [100, 5_000, 1 << 20][round as usize % 3];
            if let Ok(mut patch) = sparse.patch_since(KEY, old) {
                let mut records = Vec::new();
                while !patch.export(KEY, max, &mut records).1 {}
                patched.import(&records, VERSION).expect("the records are well formed");
            } else {
                patched = resharded(&sparse, max).0;
            }
            let copies = [reloaded(&mut sparse, max).0, resharded(&sparse, max).0];
            for store in copies.iter().chain([&sparse, &patched]) {
                store.check();
                assert!(store.get(KEY) == dense.get(KEY), "the bytes differ in round {round}");
                assert_eq!(store.digest(), dense.digest());
            }
            let [sparse, dense, before] = [&sparse, &dense, &before]
                .map(|store| store.get(KEY).and_then(|it| it.text().ok()).expect("a string"));
            assert_eq!(sparse.cmp(&before), dense.to_vec().cmp(&before.to_vec()));
        }
    }

    #[test]
    fn a_thousand_bits_in_512_mb_take_little_memory_wherever_they_go() {
        let mut store = with_empty_string();
        let empty = store.baseline(KEY).expect("it exists");
        for number in 1..=1_000 {
            store.splice_sparse(KEY, &[(number * (512 << 20) / 1_000 - 1, vec![1])], VERSION);
        }
        let mut patch = store.patch_since(KEY, empty).expect("it grew");
        let mut records = vec![];
        while !patch.export(KEY, 64 << 10, &mut records).1 {}
        let mut patched = with_empty_string();
        patched.import(&records, VERSION).expect("the records are well formed");
        let copies =
            [reloaded(&mut store, 4_096), resharded(&store, 64 << 10), (patched, records.len())];
        for (copy, bytes) in copies {
            assert!(bytes < 40_000, "it travels in {bytes} bytes");
            assert!(copy.memory_of(KEY) < Some(600_000), "it takes {:?}", copy.memory_of(KEY));
            assert_eq!(copy.digest(), store.digest());
        }
    }

    #[test]
    fn damaged_blocks_are_malformed() {
        let word = |place: u16| [&place.to_le_bytes()[..], &[1; 8]].concat();
        for (number, is_sparse, content) in [
            (0_u16, 0, vec![]),
            (0, 0, vec![1]),
            (3, 0, vec![1; BLOCK + 1]),
            (3, 1, vec![1; 9]),
            (3, 1, word(3)),
            (3, 1, word(BLOCK as u16)),
            (3, 1, [word(8), word(8)].concat()),
            (MAX_BLOCKS as u16, 1, word(8)),
        ] {
            let length = (3 + content.len() as u32).to_le_bytes();
            let encoded = [&length[..], &number.to_le_bytes(), &[is_sparse], &content].concat();
            let mut blocks = Text::Whole(&vec![1; 2 * BLOCK]).to_blocks();
            assert_eq!(blocks.load(&encoded), Err(Malformed), "{number} {is_sparse}");
            blocks.check();
        }
    }
}

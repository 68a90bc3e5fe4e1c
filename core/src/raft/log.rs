//! The in-memory part of one partition's log: encoded entries in chunks that are reused. A long
//! entry has a buffer of its own, which it may share with the disk.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::entry;
use crate::ids::{Index, Term};
use crate::lineage::{Lineage, Origin};
use crate::message::EntryId;
use crate::raft::term_starts::TermStarts;
use crate::time::Stamp;

/// Entries share chunks of about this many bytes, so that dropping old ones moves nothing.
const CHUNK: usize = 64 << 10;

/// Unused chunks that are kept for new entries, at most.
const SPARE: usize = 2;

#[derive(Debug, Default)]
pub(crate) struct Log {
    /// The entry before the first one held.
    before: Index,
    before_term: Term,
    entries: VecDeque<Entry>,
    chunks: VecDeque<Vec<u8>>,
    /// Number of the first chunk; the next ones follow it.
    first_chunk: u64,
    spare: Vec<Vec<u8>>,
    /// Bytes of all entries up to `before`.
    dropped: u64,
    pub(super) starts: TermStarts,
    /// Also of the entries that it has dropped.
    lineage: Lineage,
}

#[derive(Clone, Debug)]
struct Entry {
    term: Term,
    /// The record of the write-ahead log that holds it. An earlier entry at this index had another.
    record: u64,
    chunk: u64,
    start: u32,
    length: u32,
    /// Its own buffer. Then it takes no bytes of its chunk.
    shared: Option<Arc<Vec<u8>>>,
    /// Bytes of all entries up to and including this one.
    end: u64,
}

/// The stamp that names a term, if these bytes are its first entry.
pub(crate) fn origin_stamp(bytes: &[u8]) -> Option<Stamp> {
    entry::decode(bytes).ok().map(|entry| entry.stamp).filter(|stamp| stamp.0 > 0)
}

/// The lineage of a snapshot that ends with `last`. Below the level of release 0.8, its header has
/// none, and only the last term is known.
pub(crate) fn ending_with(mut lineage: Lineage, last: EntryId) -> Lineage {
    lineage.truncate(last.index);
    if last.index > Index(0) && lineage.at(last.index).is_none_or(|it| it.term != last.term) {
        lineage = Lineage::default();
        lineage.push(Origin { index: last.index, term: last.term, stamp: None });
    }
    lineage
}

impl Log {
    /// An empty log whose first entry will follow `before`.
    pub(crate) fn after(before: Index, before_term: Term) -> Self {
        Self::after_snapshot(EntryId { term: before_term, index: before }, Lineage::default())
    }

    /// The same for a snapshot whose header has this lineage.
    pub(crate) fn after_snapshot(last: EntryId, lineage: Lineage) -> Self {
        let lineage = ending_with(lineage, last);
        Self { before: last.index, before_term: last.term, lineage, ..Self::default() }
    }

    pub(crate) fn lineage(&self) -> &Lineage {
        &self.lineage
    }

    /// Notes the next entry, if it begins a term.
    #[inline]
    fn note_origin(&mut self, term: Term, bytes: &[u8]) {
        assert!(term >= self.last_term(), "terms never go back along a log");
        if term > self.last_term() {
            let index = self.last().next();
            self.lineage.push(Origin { index, term, stamp: origin_stamp(bytes) });
        }
    }

    /// The entry before the first one held.
    pub(crate) fn before(&self) -> Index {
        self.before
    }

    pub(crate) fn last(&self) -> Index {
        Index(self.before.0 + self.entries.len() as u64)
    }

    pub(crate) fn last_term(&self) -> Term {
        self.entries.back().map_or(self.before_term, |entry| entry.term)
    }

    /// Bytes of the entries held.
    pub(crate) fn bytes(&self) -> u64 {
        self.position(self.last()) - self.dropped
    }

    /// Bytes of all entries up to `index`, those no longer held included.
    pub(crate) fn position(&self, index: Index) -> u64 {
        self.slot(index).map_or(self.dropped, |entry| entry.end)
    }

    /// Bytes of the entries after `index`.
    pub(crate) fn bytes_after(&self, index: Index) -> u64 {
        if index == self.last() { 0 } else { self.position(self.last()) - self.position(index) }
    }

    /// The term of the entry at `index`; `None` if the log does not contain that index.
    pub(crate) fn term(&self, index: Index) -> Option<Term> {
        if index == self.before {
            return Some(self.before_term);
        }
        self.slot(index).map(|entry| entry.term)
    }

    /// The last entry of a term, held or dropped. `None` if the log has none, or has forgotten it.
    pub(crate) fn last_of(&self, term: Term) -> Option<Index> {
        let held = self.entries.partition_point(|entry| entry.term <= term);
        let last = Index(self.before.0 + held as u64);
        if self.term(last) == Some(term) {
            return Some(last);
        }
        self.starts.last_of(term)
    }

    pub(crate) fn last_id(&self) -> EntryId {
        EntryId { term: self.last_term(), index: self.last() }
    }

    /// The last entry of the terms before `term`. `None` if memory has dropped it.
    pub(crate) fn last_before(&self, term: Term) -> Option<EntryId> {
        let held = self.entries.partition_point(|entry| entry.term < term);
        let index = Index(self.before.0 + held as u64);
        self.term(index).filter(|found| *found < term).map(|term| EntryId { term, index })
    }

    /// The record of the entry at `index`, if it is held.
    pub(crate) fn record(&self, index: Index) -> Option<u64> {
        self.slot(index).map(|entry| entry.record)
    }

    /// The last entry, if it is held.
    pub(crate) fn last_entry(&self) -> Option<&[u8]> {
        self.entries.back().map(|entry| self.bytes_of(entry))
    }

    /// Bytes of the entry at `index`; 0 if it is not held.
    pub(crate) fn length(&self, index: Index) -> u64 {
        self.slot(index).map_or(0, |entry| entry.length.into())
    }

    /// The entry at `index`, if it is held.
    pub(crate) fn entry(&self, index: Index) -> Option<(Term, &[u8])> {
        self.slot(index).map(|entry| (entry.term, self.bytes_of(entry)))
    }

    /// The buffer of the entry at `index`, if it has one of its own.
    pub(crate) fn shared(&self, index: Index) -> Option<&Arc<Vec<u8>>> {
        self.slot(index)?.shared.as_ref()
    }

    fn bytes_of<'a>(&'a self, entry: &'a Entry) -> &'a [u8] {
        if let Some(bytes) = &entry.shared {
            return bytes;
        }
        // The last chunk may be empty, after a truncation.
        let chunk = &self.chunks[(entry.chunk - self.first_chunk) as usize];
        let start = entry.start as usize;
        &chunk[start..start + entry.length as usize]
    }

    pub(crate) fn append(&mut self, term: Term, record: u64, bytes: &[u8]) -> Index {
        self.note_origin(term, bytes);
        self.push(term, record, bytes)
    }

    fn push(&mut self, term: Term, record: u64, bytes: &[u8]) -> Index {
        let full = |chunk: &Vec<u8>| !chunk.is_empty() && chunk.len() + bytes.len() > CHUNK;
        if self.chunks.back().is_none_or(full) {
            // The only chunk of a short log grows with it. Later chunks are likely to be filled.
            let max = if self.chunks.is_empty() { 0 } else { CHUNK };
            let chunk = self.spare.pop().unwrap_or_else(|| Vec::with_capacity(max));
            self.chunks.push_back(chunk);
        }
        let number = self.first_chunk + self.chunks.len() as u64 - 1;
        let chunk = self.chunks.back_mut().expect("a chunk was just made sure of");
        let start = chunk.len() as u32;
        chunk.extend_from_slice(bytes);
        let end = self.entries.back().map_or(self.dropped, |entry| entry.end) + bytes.len() as u64;
        let length = bytes.len() as u32;
        self.entries.push_back(Entry {
            term,
            record,
            chunk: number,
            start,
            length,
            shared: None,
            end,
        });
        self.last()
    }

    /// Appends an entry that keeps its buffer.
    pub(crate) fn append_shared(&mut self, term: Term, record: u64, bytes: Arc<Vec<u8>>) -> Index {
        self.note_origin(term, &bytes);
        let index = self.push(term, record, &[]);
        let entry = self.entries.back_mut().expect("it was just added");
        entry.end += bytes.len() as u64;
        entry.length = bytes.len() as u32;
        entry.shared = Some(bytes);
        index
    }

    /// Drops every entry after `index`.
    pub(crate) fn truncate(&mut self, index: Index) {
        assert!(index >= self.before, "cannot truncate into the part that is no longer held");
        self.lineage.truncate(index);
        while self.last() > index {
            let entry = self.entries.pop_back().expect("the log is longer than that");
            while self.first_chunk + self.chunks.len() as u64 > entry.chunk + 1 {
                self.retire_back();
            }
            let chunk = self.chunks.back_mut().expect("an entry has its chunk");
            chunk.truncate(entry.start as usize);
        }
    }

    /// Drops every entry up to and including `index`.
    pub(crate) fn release(&mut self, index: Index) {
        while self.before < index {
            let Some(entry) = self.entries.pop_front() else {
                return;
            };
            // A deposed leader may still need the first entry of a term: see `term_starts`.
            if entry.term > self.before_term && self.before > Index(0) {
                let bytes = self.bytes_of(&entry).to_vec();
                self.starts.keep(self.before, self.before_term, entry.term, bytes);
            }
            self.before = self.before.next();
            self.before_term = entry.term;
            self.dropped = entry.end;
            let keep = self.entries.front().map_or(entry.chunk + 1, |next| next.chunk);
            while self.first_chunk < keep && !self.chunks.is_empty() {
                let chunk = self.chunks.pop_front().expect("there is one");
                self.first_chunk += 1;
                self.retire(chunk);
            }
        }
    }

    /// Drops the oldest entries until the others take no more than `bytes`, but none after `index`.
    pub(crate) fn shrink(&mut self, bytes: u64, index: Index) {
        while self.bytes() > bytes && self.before < index {
            self.release(self.before.next());
        }
    }

    fn retire_back(&mut self) {
        if let Some(chunk) = self.chunks.pop_back() {
            self.retire(chunk);
        }
    }

    fn retire(&mut self, mut chunk: Vec<u8>) {
        if self.spare.len() < SPARE && chunk.capacity() <= 2 * CHUNK {
            chunk.clear();
            self.spare.push(chunk);
        }
    }

    fn slot(&self, index: Index) -> Option<&Entry> {
        let at = index.0.checked_sub(self.before.0 + 1)?;
        self.entries.get(at as usize)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn entries_survive_truncation_and_release_around_them() {
        let mut log = Log::default();
        for number in 1..=500_u64 {
            let bytes = vec![number as u8; (number * 7 % 3000) as usize];
            assert_eq!(log.append(Term(number / 100), number, &bytes), Index(number));
        }
        log.truncate(Index(400));
        log.release(Index(123));
        assert_eq!((log.before(), log.last()), (Index(123), Index(400)));
        assert_eq!(log.term(Index(123)), Some(Term(1)));
        assert_eq!(log.term(Index(122)), None);
        for number in 124..=400_u64 {
            let (term, bytes) = log.entry(Index(number)).expect("it is held");
            assert_eq!(term, Term(number / 100));
            assert_eq!(bytes, vec![number as u8; (number * 7 % 3000) as usize]);
        }
        let held: u64 = (124..=400).map(|number| number * 7 % 3000).sum();
        assert_eq!(log.bytes(), held);
        log.release(Index(400));
        assert_eq!((log.bytes(), log.last_term()), (0, Term(4)));
        log.append(Term(9), 1, b"x");
        assert_eq!(log.entry(Index(401)), Some((Term(9), &b"x"[..])));
    }

    #[test]
    fn the_end_of_a_term_outlasts_its_entries() {
        let mut log = Log::after(Index(4), Term(2));
        for term in [3, 3, 5] {
            log.append(Term(term), 0, b"entry");
        }
        for released in 4..=7 {
            log.release(Index(released));
            let ends = [1, 2, 3, 4, 5, 6].map(|term| log.last_of(Term(term)).map(|it| it.0));
            assert_eq!(ends, [None, Some(4), Some(6), None, Some(7), None]);
        }
    }

    #[test]
    fn the_last_entry_is_found_after_each_truncation() {
        let mut log = Log::after(Index(0), Term(0));
        for number in 1..=100_u8 {
            log.append(Term(1), 0, &vec![number; 5_000]);
        }
        for last in (1..=100_u8).rev() {
            assert_eq!(log.last_entry(), Some(&vec![last; 5_000][..]));
            log.truncate(Index(last.into()).previous());
        }
        assert_eq!(log.last_entry(), None);
    }
}

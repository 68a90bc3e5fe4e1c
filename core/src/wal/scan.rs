//! Finds the valid records in a segment, however damaged it is.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::WalError;
use super::record::{ALIGN, Framed, Header, Hole, OtherVersion, Record, Tail, take};
use crate::ids::{Index, PartitionId, Term};

/// After this many holes, the rest of the segment is treated as one hole.
const MAX_HOLES: usize = 64;

/// Bytes of a typical record, to allocate memory for the items once.
const USUAL: usize = 96;

/// The records and holes of a segment.
#[derive(Debug)]
pub(super) struct Scanned {
    pub(super) number: u64,
    pub(super) items: Vec<Item>,
    /// The records that are neither entries nor only needed for the scan.
    pub(super) others: Vec<Record<'static>>,
    /// The highest mark: the segment was synced up to here.
    synced: u64,
    /// The segment was at least this long, by a [`crate::config::SyncedEnd`].
    min: u64,
    /// Bytes scanned: the end of the last item.
    length: u64,
    /// The size of the file, without and with the zeros at its end.
    sizes: (u64, u64),
    /// Whether there are no holes.
    intact: bool,
    /// Whether known holes were skipped.
    skipped: bool,
}

/// A record or a hole.
#[derive(Clone, Copy, Debug)]
pub(super) enum Item {
    Record { from: u64, end: u64, crc: u32, content: Content },
    Hole { from: u64, to: u64 },
}

impl Item {
    fn end(&self) -> u64 {
        match *self {
            Self::Record { end, .. } | Self::Hole { to: end, .. } => end,
        }
    }
}

/// The content of a record.
#[derive(Clone, Copy, Debug)]
pub(super) enum Content {
    /// A mark or a gap, which only the scan needs.
    Nothing,
    Entry(EntryHead),
    /// The index of the record in [`Scanned::others`].
    Other(u32),
}

/// An entry without its bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct EntryHead {
    pub(super) partition: PartitionId,
    pub(super) term: Term,
    pub(super) index: Index,
    pub(super) previous: Term,
}

/// The scanned segments of a log, to read the same log again faster after it has grown. If it may
/// have changed in any other way, drop them.
#[derive(Debug, Default)]
pub struct Scans(BTreeMap<u64, Scanned>);

impl Scans {
    /// The earlier scan of a segment, if it can be continued. A scan with holes is only valid for
    /// an unchanged segment. In a longer one, a new record may begin within a hole.
    pub(super) fn take(&mut self, number: u64, file: &[u8]) -> Option<Scanned> {
        let scanned = self.0.remove(&number)?;
        let length = file.len() as u64;
        debug_assert!(length >= scanned.length || scanned.length == u64::MAX, "a log only grows");
        let is_as_it_was = || sizes(file) == scanned.sizes && !scanned.skipped;
        (scanned.intact || is_as_it_was()).then_some(scanned)
    }

    pub(super) fn insert(&mut self, scanned: Scanned) {
        self.0.insert(scanned.number, scanned);
    }

    /// Keeps only these segments.
    pub(super) fn retain(&mut self, segments: &[u64]) {
        self.0.retain(|number, _| segments.contains(number));
    }
}

impl Scanned {
    /// Scans `file` but skips `known` holes. An earlier boot continued without their content, so it
    /// must stay out even if it is readable now.
    pub(super) fn new(number: u64, file: &[u8], known: &[Hole]) -> Result<Self, WalError> {
        if known.iter().any(|hole| hole.contains(number, 0) && hole.to == u64::MAX) {
            return Ok(Self::unreadable(number));
        }
        let items = Vec::with_capacity(file.len() / USUAL);
        let others = Vec::new();
        let synced = 0;
        let length = 0;
        let sizes = (0, 0);
        let intact = true;
        let skipped = false;
        let empty = Self { number, items, others, synced, min: 0, length, sizes, intact, skipped };
        empty.read_on(file, known)
    }

    /// Continues the scan with the part of `file` that is new.
    pub(super) fn read_on(mut self, file: &[u8], known: &[Hole]) -> Result<Self, WalError> {
        let number = self.number;
        let known_at = |at| known.iter().find(|hole| hole.contains(number, at));
        self.sizes = sizes(file);
        let (filled, length) = self.sizes;
        let mut at = self.length;
        let mut chain = None;
        let mut holes = 0;
        if let Some(&Item::Record { crc, .. }) = self.items.last() {
            chain = Some(crc);
        }
        self.length = length;
        while at < length {
            if let Some(hole) = known_at(at) {
                let to = hole.to.min(length);
                self.push_hole(at, to);
                self.skipped = true;
                at = to.next_multiple_of(ALIGN as u64);
                chain = None;
                continue;
            }
            if at >= filled {
                // Only zeros follow. Without a later mark, they cannot be told from padding.
                self.length = at;
                break;
            }
            let found = read(file, number, at)?;
            let fits = |framed: &Framed<'_>| chain.is_none_or(|chain| framed.chain == chain);
            if let Some(framed) = found.filter(fits) {
                let from = at;
                at = framed.end;
                chain = Some(framed.crc);
                self.push(framed, from);
                continue;
            }
            let from = at;
            at += ALIGN as u64;
            holes += 1;
            while at < length && (holes > MAX_HOLES || read(file, number, at)?.is_none()) {
                at += ALIGN as u64;
            }
            chain = None;
            self.push_hole(from, at.min(length));
        }
        Ok(self)
    }

    /// The header, from its first readable copy.
    pub(super) fn header(&self) -> Option<&Header> {
        self.others.iter().find_map(|record| match record {
            Record::Header(header) => Some(header),
            _ => None,
        })
    }

    /// Notes that a part before `end` cannot be read. It may hold acknowledged writes, so no torn
    /// tail begins before `end`.
    pub(super) fn is_unreadable_until(&mut self, end: u64) {
        let (_, size) = self.sizes;
        if self.length < end.min(size) {
            // These zeros are no padding.
            self.push_hole(self.length, size);
            self.length = size;
        }
        self.synced = self.synced.max(end);
        self.skipped = true;
    }

    /// Notes that the segment was synced up to `end`, whatever is left of it.
    pub(super) fn was_synced_until(&mut self, end: u64) {
        self.synced = self.synced.max(end);
        self.min = end;
    }

    /// A segment whose file cannot be read though it is not empty.
    pub(super) fn unreadable(number: u64) -> Self {
        let items = [Item::Hole { from: 0, to: u64::MAX }].into();
        let synced = 1;
        let length = u64::MAX;
        let sizes = (0, 0);
        let intact = false;
        let skipped = true;
        Self { number, items, others: Vec::new(), synced, min: 0, length, sizes, intact, skipped }
    }

    /// The end of the valid part, as far as this segment alone shows, and whether a torn tail
    /// follows.
    pub(super) fn end(&self) -> (u64, bool) {
        if self.length == u64::MAX {
            return (0, false);
        }
        let some = if self.intact { &[] } else { self.items.as_slice() };
        for item in some {
            if let Item::Hole { from, .. } = *item
                && from >= self.synced
            {
                return (from, true);
            }
        }
        (self.length.max(self.min), false)
    }

    /// Whether this segment was written early and never synced, and a power cut has taken the end
    /// of the one `before` it.
    pub(super) fn follows_torn_tail(&self, before: &Self) -> bool {
        let previous = self.header().filter(|header| header.is_early).map(|header| header.previous);
        let is_short = |tail: Tail| tail.segment == before.number && before.end().0 < tail.end;
        self.synced == 0 && before.length < u64::MAX && previous.is_some_and(is_short)
    }

    /// Whether a part of the segment may be valid.
    pub(super) fn may_be_valid(&self) -> bool {
        self.length == u64::MAX || self.end().0 > 0
    }

    /// The holes before `end`.
    pub(super) fn holes(&self, end: u64) -> Vec<Hole> {
        let segment = self.number;
        let mut holes = Vec::new();
        if self.length == u64::MAX {
            holes.push(Hole { segment, from: 0, to: u64::MAX });
            return holes;
        }
        let some = if self.intact { &[] } else { self.items.as_slice() };
        for item in some {
            if let Item::Hole { from, to } = *item
                && from < end
            {
                holes.push(Hole { segment, from, to: to.min(end) });
            }
        }
        if self.length < end {
            holes.push(Hole { segment, from: self.length, to: end });
        }
        holes
    }

    /// The tail that the header of the next segment records.
    pub(super) fn tail(&self, end: u64) -> Tail {
        let there = self.items.binary_search_by_key(&end, Item::end);
        let chain = match there.map(|at| self.items[at]) {
            Ok(Item::Record { crc, .. }) => crc,
            Ok(Item::Hole { .. }) | Err(_) => 0,
        };
        Tail { segment: self.number, end, chain }
    }

    fn push(&mut self, framed: Framed<'_>, from: u64) {
        let Framed { end, crc, record, .. } = framed;
        let content = match record {
            Record::Mark(synced) => {
                self.synced = self.synced.max(synced);
                Content::Nothing
            }
            Record::Gap(_) => Content::Nothing,
            Record::Entry { partition, term, index, previous, .. } => {
                Content::Entry(EntryHead { partition, term, index, previous })
            }
            Record::Header(header) => self.push_other(Record::Header(header)),
            Record::Partition(state) => self.push_other(Record::Partition(state)),
            Record::HardState { partition, term, vote } => {
                self.push_other(Record::HardState { partition, term, vote })
            }
            Record::Snapshot { partition, valid_from, snapshot } => {
                self.push_other(Record::Snapshot { partition, valid_from, snapshot })
            }
            Record::Repaired(partition) => self.push_other(Record::Repaired(partition)),
            Record::Boots(boots) => self.push_other(Record::Boots(boots)),
            Record::Commit(partition, entry) => self.push_other(Record::Commit(partition, entry)),
            Record::Trim(oldest) => self.push_other(Record::Trim(oldest)),
        };
        self.items.push(Item::Record { from, end, crc, content });
    }

    fn push_hole(&mut self, from: u64, to: u64) {
        self.intact = false;
        self.items.push(Item::Hole { from, to });
    }

    fn push_other(&mut self, record: Record<'static>) -> Content {
        self.others.push(record);
        Content::Other(self.others.len() as u32 - 1)
    }
}

/// The first copy of the header, if it is readable.
pub(super) fn first_header(number: u64, file: &[u8]) -> Result<Option<Header>, WalError> {
    match read(file, number, 0)?.map(|framed| framed.record) {
        Some(Record::Header(header)) => Ok(Some(header)),
        Some(_) | None => Ok(None),
    }
}

/// The size of a file, without and with the zeros at its end.
fn sizes(file: &[u8]) -> (u64, u64) {
    let filled = file.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    (filled as u64, file.len() as u64)
}

fn read(file: &[u8], number: u64, at: u64) -> Result<Option<Framed<'_>>, WalError> {
    take(file, number, at).map_err(|OtherVersion(version)| WalError::Version(version))
}

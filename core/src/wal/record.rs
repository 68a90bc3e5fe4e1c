//! Encoding of log records. `FORMAT.md` describes the bytes.

use alloc::vec::Vec;

use super::{Identity, WalError};
use crate::bytes::{
    Malformed, Reader, checksum, patch_u32, put_bytes, put_u8, put_u16, put_u32, put_u64,
};
use crate::ids::{Boot, ClusterId, EngineId, Index, NodeId, PartitionId, Term};
use crate::message::EntryId;
use crate::outputs::FileId;

/// The version of the format. No other version can be read.
pub const VERSION: u16 = 6;

/// The version in directories of format 1, which only [`crate::offline`] reads.
pub(super) const FIRST_VERSION: u16 = 3;
/// Bytes of the description of a snapshot file in that version.
const FIRST_SNAPSHOT_BYTES: usize = 32;

/// Bytes before the body of a record.
pub(super) const HEAD: usize = 16;

/// The place in the head for the lag of an entry, or the flag of an early header.
const LAG: usize = 13;

/// Records begin at multiples of this.
pub(super) const ALIGN: usize = 8;

/// The distance between the two copies of critical records: more than any sector.
pub(super) const COPY_DISTANCE: u64 = 4096;

const KIND_HEADER: u8 = 1;
const KIND_PARTITION: u8 = 2;
const KIND_MARK: u8 = 3;
const KIND_ENTRY: u8 = 4;
const KIND_HARD_STATE: u8 = 5;
const KIND_SNAPSHOT: u8 = 6;
const KIND_REPAIRED: u8 = 7;
const KIND_TRIM: u8 = 8;
const KIND_GAP: u8 = 9;
const KIND_BOOTS: u8 = 10;
const KIND_COMMIT: u8 = 11;

/// The position of a record in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) segment: u64,
    pub(super) offset: u64,
}

/// An unreadable range of a segment that was part of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Hole {
    pub(super) segment: u64,
    pub(super) from: u64,
    pub(super) to: u64,
}

impl Hole {
    /// Whether the holes in `known` together cover this one.
    pub(super) fn is_within(&self, known: &[Self]) -> bool {
        let mut at = self.from;
        while at < self.to {
            let Some(hole) = known.iter().find(|hole| hole.contains(self.segment, at)) else {
                return false;
            };
            at = hole.to;
        }
        true
    }

    /// Whether the hole contains this byte.
    pub(super) fn contains(&self, segment: u64, offset: u64) -> bool {
        self.segment == segment && self.from <= offset && offset < self.to
    }
}

/// The end of the log before a new segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Tail {
    /// 0 if the new segment is the first one.
    pub(super) segment: u64,
    /// The end of the valid part.
    pub(super) end: u64,
    /// Checksum of the last record before that end.
    pub(super) chain: u32,
}

/// The header of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) version: u16,
    pub(super) identity: Identity,
    pub(super) boot: Boot,
    /// The oldest segment that is still needed.
    pub(super) oldest: u64,
    pub(super) previous: Tail,
    /// Whether the segment may have been written before the previous one was synced to its end.
    pub(super) is_early: bool,
    /// Whether partitions without a record are damaged.
    pub(super) damaged: bool,
    /// The known holes when the segment was begun.
    pub(super) holes: Vec<Hole>,
    /// The other segments that were needed, and their ends. The headers that recorded these ends
    /// first may be unreadable.
    pub(super) ends: Vec<(u64, u64)>,
}

impl Header {
    /// Refuses the header of another version or owner.
    pub(super) fn check(&self, version: u16, identity: Identity) -> Result<(), WalError> {
        if self.version != version {
            return Err(WalError::Version(self.version));
        }
        if self.identity == identity { Ok(()) } else { Err(WalError::Foreign(self.identity)) }
    }
}

/// A snapshot file, as its record in the log describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SnapshotFile {
    pub(super) index: Index,
    /// Whether it is the second file for that index: see [`FileId::Snapshot`].
    pub(super) second: bool,
    pub(super) term: Term,
    /// Bytes of the file.
    pub(super) bytes: u64,
    pub(super) chunks: u32,
    /// The CRC-32C of the checksums of all chunks.
    pub(super) check: u32,
    /// The replica votes only for candidates that have an entry of this term or a later one.
    pub(super) vote_floor: Term,
}

impl SnapshotFile {
    /// The id of the file.
    pub(super) fn file_id(&self, partition: PartitionId) -> FileId {
        FileId::Snapshot { partition, index: self.index, second: self.second }
    }
}

/// The state of a partition without its entries. The checkpoint of a segment has one for each
/// partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PartitionState {
    pub(super) partition: PartitionId,
    pub(super) damaged: bool,
    pub(super) term: Term,
    pub(super) vote: Option<NodeId>,
    /// The partition's entries are valid from this position on; earlier ones are void.
    pub(super) valid_from: Position,
    pub(super) snapshot: Option<SnapshotFile>,
}

/// What an engine knows of boots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Boots {
    /// The latest boots of this log, oldest first. It has had each boot of its node since the first
    /// of them, or has missed it without knowing.
    pub(super) own: Vec<Boot>,
    /// The engine's own bytes. Without them, the log has no such record.
    pub(super) note: Vec<u8>,
}

/// The content of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Record<'a> {
    Header(Header),
    Partition(PartitionState),
    /// The segment was synced up to this offset when the record was written.
    Mark(u64),
    /// `previous` is the term of the entry before. It reveals a truncation whose record was lost.
    Entry {
        partition: PartitionId,
        term: Term,
        index: Index,
        previous: Term,
        /// The entries up to here are committed. The record may hold a lower index.
        committed: Index,
        bytes: &'a [u8],
    },
    HardState {
        partition: PartitionId,
        term: Term,
        vote: Option<NodeId>,
    },
    Snapshot {
        partition: PartitionId,
        valid_from: Position,
        snapshot: SnapshotFile,
    },
    Repaired(PartitionId),
    /// The oldest segment that is still needed.
    Trim(u64),
    /// This many bytes that are neither read nor written.
    Gap(u32),
    Boots(Boots),
    /// The partition has committed this entry.
    Commit(PartitionId, EntryId),
}

/// Appends `record`, which will be written at `position`, to `buffer`. Returns its checksum, which
/// is the chain of the next record. Of a gap, only the head is appended.
pub(super) fn put(
    buffer: &mut Vec<u8>,
    position: Position,
    chain: u32,
    record: &Record<'_>,
) -> u32 {
    assert!(position.offset.is_multiple_of(ALIGN as u64), "records are aligned");
    let start = buffer.len();
    put_unsealed(buffer, chain, record);
    let written = buffer.len() - start;
    buffer.resize(start + padded(written), 0);
    let body = match *record {
        Record::Gap(length) => length as usize,
        _ => written - HEAD,
    };
    seal(&mut buffer[start..], body, position)
}

/// Like [`put`], for an entry whose bytes stay in `shared`; those of `record` are empty. Also
/// returns the place in the buffer where they belong.
pub(super) fn put_around(
    buffer: &mut Vec<u8>,
    (position, chain): (Position, u32),
    record: &Record<'_>,
    shared: &[u8],
) -> (u32, usize) {
    let start = buffer.len();
    put_unsealed(buffer, chain, record);
    let place = buffer.len();
    let length = place - start + shared.len();
    patch_u32(buffer, place - 4, shared.len() as u32);
    buffer.resize(place + padded(length) - length, 0);
    let (before, padding) = buffer[start..].split_at_mut(place - start);
    let crc = seal(before, length - HEAD, position);
    let crc = checksum(checksum(crc, shared), padding);
    patch_u32(before, 4, crc);
    (crc, place)
}

#[inline(always)]
fn put_unsealed(buffer: &mut Vec<u8>, chain: u32, record: &Record<'_>) {
    put_u32(buffer, 0);
    put_u32(buffer, 0);
    put_u32(buffer, chain);
    put_u8(buffer, kind_of(record));
    put_u8(buffer, lag_of(record));
    put_u16(buffer, 0);
    put_body(buffer, record);
}

/// Fills in length and checksums of a record with a body of `body` bytes. Returns its checksum.
pub(super) fn seal(bytes: &mut [u8], body: usize, position: Position) -> u32 {
    let length = u32::try_from(body).expect("records are shorter than 4 GiB");
    let seed = seed(position, length);
    patch_u32(bytes, 0, length);
    let head = head_checksum(seed, bytes);
    bytes[14..16].copy_from_slice(&head.to_le_bytes());
    let crc = checksum(seed, &bytes[8..]);
    patch_u32(bytes, 4, crc);
    crc
}

/// A record with a valid checksum. Its chain is not checked yet.
#[derive(Clone, Debug)]
pub(super) struct Framed<'a> {
    /// Its checksum.
    pub(super) crc: u32,
    /// The checksum of the record before.
    pub(super) chain: u32,
    /// The offset of the next record.
    pub(super) end: u64,
    pub(super) record: Record<'a>,
}

/// Reads the record at `offset` of `file`, the content of segment `segment`. Returns `None` if
/// there is no valid record. The error is a header of another version of the format.
pub(super) fn take(
    file: &[u8],
    segment: u64,
    offset: u64,
) -> Result<Option<Framed<'_>>, OtherVersion> {
    let Some(bytes) = usize::try_from(offset).ok().and_then(|at| file.get(at..)) else {
        return Ok(None);
    };
    take_at(bytes, Position { segment, offset })
}

/// The same for bytes that begin at a position.
pub(super) fn take_at(
    bytes: &[u8],
    position: Position,
) -> Result<Option<Framed<'_>>, OtherVersion> {
    let Ok(Some((crc, chain, kind, length))) = take_head(bytes, position) else {
        return Ok(None);
    };
    let body = &bytes[HEAD..HEAD + length];
    let end = position.offset + padded(HEAD + length) as u64;
    if kind == KIND_HEADER {
        let version = Reader::new(body).u16();
        if let Ok(version) = version
            && ![VERSION, FIRST_VERSION].contains(&version)
        {
            return Err(OtherVersion(version));
        }
    }
    Ok(take_body(kind, bytes[LAG], body).ok().map(|record| Framed { crc, chain, end, record }))
}

/// The version of a header that cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OtherVersion(pub(super) u16);

/// Checksum, chain, kind and length of the body, if the bytes begin with a valid record.
fn take_head(bytes: &[u8], position: Position) -> Result<Option<(u32, u32, u8, usize)>, Malformed> {
    let mut reader = Reader::new(bytes);
    let length = reader.u32()?;
    let crc = reader.u32()?;
    let chain = reader.u32()?;
    let kind = reader.u8()?;
    reader.u8()?;
    let head = reader.u16()?;
    let whole = padded(HEAD + length as usize);
    // Most holes consist of zeros, which are no kind.
    if kind == 0 || whole > bytes.len() {
        return Ok(None);
    }
    // The checksum of the head is cheap, so that a scan for records does not hash megabytes at each
    // step.
    let seed = seed(position, length);
    if head != head_checksum(seed, bytes) {
        return Ok(None);
    }
    let covered = if kind == KIND_GAP { HEAD } else { whole };
    let good = checksum(seed, &bytes[8..covered]) == crc;
    Ok(good.then_some((crc, chain, kind, length as usize)))
}

/// The seed of a record's checksum. It depends on position and length; two of them collide with a
/// probability of 2^-32.
fn seed(Position { segment, offset }: Position, length: u32) -> u32 {
    mix(segment ^ mix(offset ^ mix(u64::from(length)))) as u32
}

/// A 16-bit checksum of bytes 8 to 14.
fn head_checksum(seed: u32, bytes: &[u8]) -> u16 {
    let mut head = [0; 8];
    head[..6].copy_from_slice(&bytes[8..14]);
    mix(u64::from(seed) ^ mix(u64::from_le_bytes(head))) as u16
}

/// Mixes the bits of a number: one step of `SplitMix64` (Steele and others, Fast Splittable
/// Pseudorandom Number Generators, OOPSLA 2014).
fn mix(value: u64) -> u64 {
    let mut mixed = value.wrapping_add(0x9E37_79B9_7F4A_7C15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    mixed ^ (mixed >> 31)
}

/// `length`, rounded up to the next possible start of a record.
fn padded(length: usize) -> usize {
    length.next_multiple_of(ALIGN)
}

fn kind_of(record: &Record<'_>) -> u8 {
    match record {
        Record::Header(_) => KIND_HEADER,
        Record::Partition(_) => KIND_PARTITION,
        Record::Mark(_) => KIND_MARK,
        Record::Entry { .. } => KIND_ENTRY,
        Record::HardState { .. } => KIND_HARD_STATE,
        Record::Snapshot { .. } => KIND_SNAPSHOT,
        Record::Repaired(_) => KIND_REPAIRED,
        Record::Trim(_) => KIND_TRIM,
        Record::Gap(_) => KIND_GAP,
        Record::Boots(_) => KIND_BOOTS,
        Record::Commit(..) => KIND_COMMIT,
    }
}

/// For an entry, the least n for which the entry 2^(n-1) places before it is committed. 0: none.
/// For a header, whether it is early.
fn lag_of(record: &Record<'_>) -> u8 {
    match *record {
        Record::Entry { index, committed, .. } if Index(0) < committed && committed < index => {
            1 + (index.0 - committed.0).next_power_of_two().ilog2() as u8
        }
        Record::Header(Header { is_early, .. }) => is_early.into(),
        _ => 0,
    }
}

fn put_body(buffer: &mut Vec<u8>, record: &Record<'_>) {
    match record {
        Record::Header(header) => put_header(buffer, header),
        Record::Partition(state) => put_partition(buffer, state),
        Record::Mark(number) | Record::Trim(number) => put_u64(buffer, *number),
        Record::Entry { partition, term, index, previous, bytes, .. } => {
            put_u32(buffer, partition.0);
            put_u64(buffer, term.0);
            put_u64(buffer, index.0);
            put_u64(buffer, previous.0);
            put_bytes(buffer, bytes);
        }
        Record::HardState { partition, term, vote } => {
            put_u32(buffer, partition.0);
            put_u64(buffer, term.0);
            put_vote(buffer, *vote);
        }
        Record::Snapshot { partition, valid_from, snapshot } => {
            put_u32(buffer, partition.0);
            put_position(buffer, *valid_from);
            put_snapshot(buffer, snapshot);
        }
        Record::Repaired(partition) => put_u32(buffer, partition.0),
        Record::Gap(_) => {}
        Record::Boots(boots) => {
            put_u8(buffer, boots.own.len() as u8);
            boots.own.iter().for_each(|boot| put_u64(buffer, boot.0));
            put_bytes(buffer, &boots.note);
        }
        Record::Commit(partition, entry) => {
            put_u32(buffer, partition.0);
            entry.put(buffer);
        }
    }
}

fn take_body(kind: u8, lag: u8, body: &[u8]) -> Result<Record<'_>, Malformed> {
    let mut reader = Reader::new(body);
    let record = match kind {
        KIND_HEADER => Record::Header(take_header(lag != 0, &mut reader)?),
        KIND_PARTITION => Record::Partition(take_partition(&mut reader)?),
        KIND_MARK => Record::Mark(reader.u64()?),
        KIND_ENTRY => {
            let partition = PartitionId(reader.u32()?);
            let term = Term(reader.u64()?);
            let index = Index(reader.u64()?);
            let previous = Term(reader.u64()?);
            let back = lag.checked_sub(1).and_then(|power| 1_u64.checked_shl(power.into()));
            let committed = Index(index.0.saturating_sub(back.unwrap_or(u64::MAX)));
            Record::Entry { partition, term, index, previous, committed, bytes: reader.bytes()? }
        }
        KIND_HARD_STATE => Record::HardState {
            partition: PartitionId(reader.u32()?),
            term: Term(reader.u64()?),
            vote: take_vote(&mut reader)?,
        },
        KIND_SNAPSHOT => Record::Snapshot {
            partition: PartitionId(reader.u32()?),
            valid_from: take_position(&mut reader)?,
            snapshot: take_snapshot(&mut reader)?,
        },
        KIND_REPAIRED => Record::Repaired(PartitionId(reader.u32()?)),
        KIND_TRIM => Record::Trim(reader.u64()?),
        KIND_BOOTS => {
            let count = reader.u8()?;
            let own = (0..count).map(|_| reader.u64().map(Boot)).collect::<Result<_, _>>()?;
            Record::Boots(Boots { own, note: reader.bytes()?.to_vec() })
        }
        KIND_COMMIT => Record::Commit(PartitionId(reader.u32()?), EntryId::take(&mut reader)?),
        KIND_GAP => return Ok(Record::Gap(body.len() as u32)),
        _ => return Err(Malformed),
    };
    reader.end()?;
    Ok(record)
}

fn put_header(buffer: &mut Vec<u8>, header: &Header) {
    put_u16(buffer, header.version);
    put_u64(buffer, header.identity.cluster.0);
    put_u32(buffer, header.identity.node.0);
    put_u8(buffer, header.identity.engine.0);
    put_u8(buffer, header.identity.engines);
    put_u64(buffer, header.boot.0);
    put_u64(buffer, header.oldest);
    put_u64(buffer, header.previous.segment);
    put_u64(buffer, header.previous.end);
    put_u32(buffer, header.previous.chain);
    put_u8(buffer, u8::from(header.damaged));
    put_u32(buffer, header.holes.len() as u32);
    for hole in &header.holes {
        put_u64(buffer, hole.segment);
        put_u64(buffer, hole.from);
        put_u64(buffer, hole.to);
    }
    put_u32(buffer, header.ends.len() as u32);
    for (segment, end) in &header.ends {
        put_u64(buffer, *segment);
        put_u64(buffer, *end);
    }
}

fn take_header(is_early: bool, reader: &mut Reader<'_>) -> Result<Header, Malformed> {
    let version = reader.u16()?;
    let identity = Identity {
        cluster: ClusterId(reader.u64()?),
        node: NodeId(reader.u32()?),
        engine: EngineId(reader.u8()?),
        engines: reader.u8()?,
    };
    let boot = Boot(reader.u64()?);
    let oldest = reader.u64()?;
    let previous = Tail { segment: reader.u64()?, end: reader.u64()?, chain: reader.u32()? };
    let damaged = reader.u8()? != 0;
    let mut holes = Vec::new();
    for _ in 0..reader.u32()? {
        holes.push(Hole { segment: reader.u64()?, from: reader.u64()?, to: reader.u64()? });
    }
    let mut ends = Vec::new();
    for _ in 0..reader.u32()? {
        ends.push((reader.u64()?, reader.u64()?));
    }
    Ok(Header { version, identity, boot, oldest, previous, is_early, damaged, holes, ends })
}

fn put_partition(buffer: &mut Vec<u8>, state: &PartitionState) {
    put_u32(buffer, state.partition.0);
    put_u8(buffer, u8::from(state.damaged));
    put_u64(buffer, state.term.0);
    put_vote(buffer, state.vote);
    put_position(buffer, state.valid_from);
    put_u8(buffer, u8::from(state.snapshot.is_some()));
    if let Some(snapshot) = &state.snapshot {
        put_snapshot(buffer, snapshot);
    }
}

fn take_partition(reader: &mut Reader<'_>) -> Result<PartitionState, Malformed> {
    Ok(PartitionState {
        partition: PartitionId(reader.u32()?),
        damaged: reader.u8()? != 0,
        term: Term(reader.u64()?),
        vote: take_vote(reader)?,
        valid_from: take_position(reader)?,
        snapshot: if reader.u8()? == 0 { None } else { Some(take_snapshot(reader)?) },
    })
}

fn put_vote(buffer: &mut Vec<u8>, vote: Option<NodeId>) {
    put_u8(buffer, u8::from(vote.is_some()));
    put_u32(buffer, vote.map_or(0, |node| node.0));
}

fn take_vote(reader: &mut Reader<'_>) -> Result<Option<NodeId>, Malformed> {
    let voted = reader.u8()? != 0;
    let node = NodeId(reader.u32()?);
    Ok(voted.then_some(node))
}

fn put_position(buffer: &mut Vec<u8>, position: Position) {
    put_u64(buffer, position.segment);
    put_u64(buffer, position.offset);
}

fn take_position(reader: &mut Reader<'_>) -> Result<Position, Malformed> {
    Ok(Position { segment: reader.u64()?, offset: reader.u64()? })
}

fn put_snapshot(buffer: &mut Vec<u8>, snapshot: &SnapshotFile) {
    put_u64(buffer, snapshot.index.0);
    put_u8(buffer, u8::from(snapshot.second));
    put_u64(buffer, snapshot.term.0);
    put_u64(buffer, snapshot.bytes);
    put_u32(buffer, snapshot.chunks);
    put_u32(buffer, snapshot.check);
    put_u64(buffer, snapshot.vote_floor.0);
}

fn take_snapshot(reader: &mut Reader<'_>) -> Result<SnapshotFile, Malformed> {
    // It is the last field of its record.
    let is_current = reader.len() != FIRST_SNAPSHOT_BYTES;
    Ok(SnapshotFile {
        index: Index(reader.u64()?),
        second: is_current && reader.u8()? != 0,
        term: Term(reader.u64()?),
        bytes: reader.u64()?,
        chunks: reader.u32()?,
        check: reader.u32()?,
        vote_floor: Term(if is_current { reader.u64()? } else { 0 }),
    })
}

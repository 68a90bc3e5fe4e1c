//! Records, and their encoding. It is the same in memory, in the log and between nodes.
//!
//! | bytes | content |
//! |---|---|
//! | 1 | bits 0 and 1: the [`Form`]; bits 2 to 4: the type; bit 5: a deadline follows; bit 6: the value is apart |
//! | 24 | time, actor and sequence number |
//! | 8 | the deadline, if bit 5 is set |
//! | 1 or 5, and n | of a value: its length and its bytes. A score has the 8 bytes of [`Score`] |
//! | 16 | of a slot: its amount. That of a score has the bits of a double |
//!
//! Bit 6 exists only in memory and in snapshots. It marks a long string, whose bytes are elsewhere.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u8, put_u32, put_u64};
use crate::dots::{Actor, Dot};
use crate::ids::{Key, Keyspace};
use crate::store::{Score, Text, Type};
use crate::time::{Stamp, WallTime};

/// The place of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cell<'a> {
    /// Holds the tombstone of FLUSHDB.
    Keyspace(Keyspace),
    /// Holds a string, or the deadline and the tombstone of a key of any type.
    Key(Key<'a>),
    /// Holds a member or a field.
    Element(Key<'a>, &'a [u8]),
}

impl<'a> Cell<'a> {
    /// The key that it belongs to.
    pub(super) fn key(self) -> Option<Key<'a>> {
        match self {
            Self::Keyspace(_) => None,
            Self::Key(key) | Self::Element(key, _) => Some(key),
        }
    }

    /// The cell of a key, or of one of its elements.
    pub(super) fn of(key: Key<'a>, element: Option<&'a [u8]>) -> Self {
        element.map_or(Self::Key(key), |element| Self::Element(key, element))
    }

    /// Whether records of this form and type belong into the cell.
    fn admits(self, form: Form, kind: Type) -> bool {
        match (self, form) {
            (Self::Keyspace(_) | Self::Key(_), Form::Tombstone)
            | (Self::Key(_), _)
            | (Self::Element(..), Form::Deadline) => kind == Type::String,
            (Self::Element(..), Form::Value) => !matches!(kind, Type::String | Type::List),
            (Self::Element(..), Form::Slot) => matches!(kind, Type::Hash | Type::SortedSet),
            (Self::Keyspace(_) | Self::Element(..), _) => false,
        }
    }
}

/// The order of all records: by time, then by dot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    pub(super) time: Stamp,
    pub(super) dot: Dot,
}

impl Rank {
    pub(super) const BYTES: usize = 24;

    pub(super) fn put(self, out: &mut Vec<u8>) {
        put_u64(out, self.time.0);
        self.dot.put(out);
    }

    #[inline]
    pub(super) fn from_bytes(bytes: &[u8; Self::BYTES]) -> Self {
        let (numbers, _) = bytes.as_chunks();
        let number = |at: usize| u64::from_le_bytes(numbers[at]);
        Self { time: Stamp(number(0)), dot: Dot { actor: Actor(number(1)), sequence: number(2) } }
    }
}

/// What a record says about its cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// A value, with its deadline.
    Value,
    /// The sum of the increments of one actor.
    Slot,
    /// A deadline, or none.
    Deadline,
    /// The key or the keyspace was deleted.
    Tombstone,
}

/// A deadline record with this deadline is a *renewal*: a write has begun its key or field anew
/// (R21). It gives no deadline. No command stores this one, because it is in the past.
pub const RENEWAL: WallTime = WallTime(0);

const KIND_SHIFT: u32 = 2;
const HAS_DEADLINE: u8 = 1 << 5;
const IS_APART: u8 = 1 << 6;
/// Bytes that every record has.
const FIXED: usize = 1 + Rank::BYTES;
const DEADLINE: usize = 8;
const AMOUNT: usize = 16;
/// A longer string is stored apart. A store copies shorter ones anyway.
pub(super) const MAX_SHORT: usize = 4096;

/// The content of a record that is about to be written.
#[derive(Clone, Copy, Debug)]
pub(super) enum Content<'a> {
    Value(Type, Text<'a>, Option<WallTime>),
    Slot(Type, i128),
    Deadline(Option<WallTime>),
    Tombstone,
}

impl Content<'_> {
    /// Bytes of its record.
    pub(super) fn encoded_len(self) -> usize {
        let deadline = |at: Option<WallTime>| at.map_or(0, |_| DEADLINE);
        FIXED
            + match self {
                Self::Value(_, text, at) => deadline(at) + length_len(text.len()) + text.len(),
                Self::Slot(..) => AMOUNT,
                Self::Deadline(at) => deadline(at),
                Self::Tombstone => 0,
            }
    }

    /// Appends its record.
    #[inline]
    pub(super) fn put(self, rank: Rank, out: &mut Vec<u8>) {
        let (form, kind, deadline) = match self {
            Self::Value(kind, _, deadline) => (Form::Value, kind, deadline),
            Self::Slot(kind, _) => (Form::Slot, kind, None),
            Self::Deadline(deadline) => (Form::Deadline, Type::String, deadline),
            Self::Tombstone => (Form::Tombstone, Type::String, None),
        };
        put_u8(out, form as u8 | (kind as u8) << KIND_SHIFT | deadline.map_or(0, |_| HAS_DEADLINE));
        rank.put(out);
        if let Some(deadline) = deadline {
            put_u64(out, deadline.0);
        }
        match self {
            Self::Value(_, text, _) => {
                put_length(out, text.len());
                text.chunks().for_each(|chunk| out.extend_from_slice(chunk));
            }
            Self::Slot(_, amount) => out.extend_from_slice(&amount.to_le_bytes()),
            Self::Deadline(_) | Self::Tombstone => {}
        }
    }
}

/// Appends a length as [`crate::bytes::put_short`] does, for bytes that follow in parts.
#[inline]
pub(super) fn put_length(out: &mut Vec<u8>, len: usize) {
    if length_len(len) == 1 {
        put_u8(out, len as u8);
    } else {
        put_u8(out, u8::MAX);
        put_u32(out, u32::try_from(len).expect("strings are shorter than 4 GiB"));
    }
}

fn length_len(len: usize) -> usize {
    if len < u8::MAX.into() { 1 } else { 5 }
}

/// One encoded record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Record<'a>(&'a [u8]);

impl<'a> Record<'a> {
    /// The record at the beginning of `bytes`, if it is complete.
    #[inline]
    fn first_of(bytes: &'a [u8]) -> Option<Self> {
        let partial = Self(bytes.get(..FIXED)?);
        let mut rest = Reader::new(bytes.get(partial.body_at()..)?);
        match partial.form() {
            Form::Value => rest.short().ok()?,
            Form::Slot => rest.take(AMOUNT).ok()?,
            Form::Deadline | Form::Tombstone => &[],
        };
        Some(Self(&bytes[..bytes.len() - rest.len()]))
    }

    pub(super) fn bytes(self) -> &'a [u8] {
        self.0
    }

    #[inline]
    pub(super) fn form(self) -> Form {
        [Form::Value, Form::Slot, Form::Deadline, Form::Tombstone][usize::from(self.0[0] & 3)]
    }

    /// The type of a value or slot.
    #[inline]
    pub(super) fn kind(self) -> Option<Type> {
        self.named_kind().filter(|_| matches!(self.form(), Form::Value | Form::Slot))
    }

    #[inline]
    pub(super) fn rank(self) -> Rank {
        Rank::from_bytes(self.0[1..].first_chunk().expect("every record has a rank"))
    }

    #[inline]
    pub(super) fn dot(self) -> Dot {
        self.rank().dot
    }

    /// The deadline of a value or a deadline record.
    #[inline]
    pub(super) fn deadline(self) -> Option<WallTime> {
        Reader::new(&self.0[FIXED..self.body_at()]).u64().ok().map(WallTime)
    }

    /// The bytes of a value; none if they are apart.
    #[inline]
    pub(super) fn value(self) -> &'a [u8] {
        Reader::new(&self.0[self.body_at()..]).short().expect("a value has bytes")
    }

    /// The amount of a slot.
    pub(super) fn amount(self) -> i128 {
        i128::from_le_bytes(*self.0.last_chunk().expect("a slot has an amount"))
    }

    /// The value or amount of a member of a sorted set.
    pub(super) fn score(self) -> f64 {
        match self.form() {
            Form::Slot => f64::from_bits(self.amount().cast_unsigned() as u64),
            _ => Score(u64::from_be_bytes(*self.0.last_chunk().expect("it has 8 bytes"))).number(),
        }
    }

    /// Whether it is a string whose bytes should be stored elsewhere.
    #[inline]
    pub(super) fn is_long(self) -> bool {
        self.0.len() > MAX_SHORT && self.is_string()
    }

    /// Whether it is a string whose bytes are stored elsewhere.
    #[inline]
    pub(super) fn is_apart(self) -> bool {
        self.0[0] & IS_APART != 0
    }

    /// Appends this value without its bytes.
    pub(super) fn put_apart(self, out: &mut Vec<u8>) {
        let start = out.len();
        Content::Value(Type::String, Text::Whole(&[]), self.deadline()).put(self.rank(), out);
        out[start] |= IS_APART;
    }

    /// The reverse: appends a value that is apart, up to its `len` bytes.
    pub(super) fn put_before(self, len: usize, out: &mut Vec<u8>) {
        put_u8(out, self.0[0] & !IS_APART);
        out.extend_from_slice(&self.0[1..self.body_at()]);
        put_length(out, len);
    }

    /// Whether it removes all lower records of its key or keyspace (R5).
    #[inline]
    pub(super) fn is_floor(self) -> bool {
        self.form() == Form::Tombstone || self.is_string()
    }

    /// Whether it is the value of a string.
    #[inline]
    pub(super) fn is_string(self) -> bool {
        self.form() == Form::Value && self.kind() == Some(Type::String)
    }

    /// Whether it is a [`RENEWAL`].
    #[inline]
    pub(super) fn is_renewal(self) -> bool {
        self.form() == Form::Deadline && self.deadline() == Some(RENEWAL)
    }

    /// Whether it overrides the deadlines of the lower records in its cell (R8).
    pub(super) fn decides_deadline(self) -> bool {
        matches!(self.form(), Form::Value | Form::Deadline) && !self.is_renewal()
    }

    /// Whether both are slots of one actor, and this one is the later (R6).
    #[inline]
    pub(super) fn continues(self, other: Self) -> bool {
        self.form() == Form::Slot
            && other.form() == Form::Slot
            && self.dot().actor == other.dot().actor
            && self.dot() > other.dot()
    }

    /// Whether a record of unknown origin may be in a cell.
    #[inline]
    pub(super) fn fits(self, cell: Cell<'_>) -> bool {
        let Some(kind) = self.named_kind() else { return false };
        let lasts = self.deadline().is_none();
        let is_sound = || match (self.form(), kind) {
            (Form::Value, Type::Set) => lasts && self.value().is_empty(),
            (Form::Value, Type::SortedSet) => {
                lasts && self.value().len() == 8 && !self.score().is_nan()
            }
            (Form::Slot, Type::SortedSet) => lasts && self.score().is_finite(),
            (Form::Slot | Form::Tombstone, _) => lasts,
            (Form::Value | Form::Deadline, _) => true,
        };
        self.0[0] < IS_APART
            && (1..=Dot::MAX).contains(&self.dot().sequence)
            && cell.admits(self.form(), kind)
            && is_sound()
    }

    #[inline]
    fn named_kind(self) -> Option<Type> {
        Type::numbered(self.0[0] >> KIND_SHIFT & 7).filter(|it| *it < Type::Stream)
    }

    #[inline]
    fn body_at(self) -> usize {
        if self.0[0] & HAS_DEADLINE == 0 { FIXED } else { FIXED + DEADLINE }
    }
}

/// Records that follow one another. The iterator ends before an incomplete one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Records<'a>(pub(super) &'a [u8]);

impl Records<'_> {
    /// Checks records of unknown origin: all are complete, and `is_valid`.
    #[inline]
    pub(super) fn check(mut self, is_valid: impl Fn(Record<'_>) -> bool) -> Result<(), Malformed> {
        if self.all(is_valid) && self.0.is_empty() { Ok(()) } else { Err(Malformed) }
    }
}

#[expect(clippy::copy_iterator, reason = "it is a slice, which is read again and again")]
impl<'a> Iterator for Records<'a> {
    type Item = Record<'a>;

    #[inline]
    fn next(&mut self) -> Option<Record<'a>> {
        let record = Record::first_of(self.0)?;
        self.0 = &self.0[record.0.len()..];
        Some(record)
    }
}

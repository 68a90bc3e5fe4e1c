//! The bytes of the records of a stream. Numbers, ids and names sort as their bytes do.
//!
//! | part | bytes |
//! |---|---|
//! | number | 1 byte below 188, 2 bytes below 12,476; else a byte for its length, then its bytes |
//! | id | two numbers |
//! | name | its bytes, with 255 behind each zero; then two zeros |
//! | word | twice its length and its bytes; or twice its value plus 1, if it is a decimal number |
//!
//! Two exceptions save a byte of each entry. The first byte of a present Unix time holds its length
//! and its highest bits. And the last value of an entry with a shape needs no length.

use alloc::vec::Vec;

use crate::store::stream::{Consumer, ConsumerGroup, Pending, StreamHead, StreamId};
use crate::time::WallTime;

/// The first byte of a record.
pub(super) const HEAD: u8 = 0;
pub(super) const SHAPE: u8 = 1;
pub(super) const GROUP: u8 = 2;
pub(super) const WITHIN_GROUP: u8 = 3;
/// No number begins with a lower byte. So an entry needs no byte before its id.
const ENTRIES: u8 = 4;

/// The byte behind the number of a group.
pub(super) const CONSUMER: u8 = 0;
pub(super) const CONSUMER_NAME: u8 = 1;
pub(super) const PENDING: u8 = 2;
pub(super) const OWNED: u8 = 3;
/// No number begins with this byte, so it ends a range of names.
pub(super) const END: u8 = u8::MAX;

/// The first bytes of numbers with two bytes, and of longer ones.
const TWO_BYTES: u8 = 192;
const LONG: u8 = 240;
/// The first bytes of the Unix times from 2004 to 2144, which have five more bytes. Those of longer
/// numbers are higher by as many.
const TIME: u8 = LONG + 6;
const TIMES: u8 = 4;
const TIME_BITS: u32 = 40;
/// The least numbers with two bytes, and with more.
const MIN_OF_TWO: u64 = (TWO_BYTES - ENTRIES) as u64;
const MIN_LONG: u64 = MIN_OF_TWO + (LONG - TWO_BYTES) as u64 * 256;

/// Most digits of a word that is stored as a number.
const DIGITS: usize = 18;

/// Most records fit into a buffer of this size.
const USUAL_BYTES: usize = 256;

/// A field or a value of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Word<'a> {
    /// These bytes.
    Bytes(&'a [u8]),
    /// The decimal digits of this number.
    Number(u64),
}

impl<'a> Word<'a> {
    /// The shortest form of some bytes.
    pub(super) fn of(bytes: &'a [u8]) -> Self {
        let is_plain = matches!(bytes, [b'0'] | [b'1'..=b'9', ..]) && bytes.len() <= DIGITS;
        if !is_plain || !bytes.iter().all(u8::is_ascii_digit) {
            return Self::Bytes(bytes);
        }
        Self::Number(bytes.iter().fold(0, |sum, digit| 10 * sum + u64::from(digit - b'0')))
    }

    /// The number of its bytes.
    pub fn size(self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::Number(number) => number.checked_ilog10().map_or(1, |log| log as usize + 1),
        }
    }

    /// Its bytes. Those of a number are written to `digits`.
    pub fn bytes<'b>(self, digits: &'b mut [u8; 20]) -> &'b [u8]
    where
        'a: 'b,
    {
        match self {
            Self::Bytes(bytes) => bytes,
            Self::Number(mut rest) => {
                let digits = &mut digits[..self.size()];
                for digit in digits.iter_mut().rev() {
                    *digit = b'0' + (rest % 10) as u8;
                    rest /= 10;
                }
                digits
            }
        }
    }

    /// A copy of its bytes.
    pub fn to_vec(self) -> Vec<u8> {
        self.bytes(&mut [0; 20]).to_vec()
    }
}

/// How the words of an entry are stored.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    /// The shape that has its fields; 0 if they stand between the values.
    pub(super) number: u64,
    /// Whether the last value is the rest of the record, without a length.
    pub(super) ends_bare: bool,
}

/// A record that is being written, or the first bytes of some names.
#[derive(Debug)]
pub(super) struct Record(Vec<u8>);

impl Record {
    pub(super) fn new() -> Self {
        Self(Vec::with_capacity(USUAL_BYTES))
    }

    /// The first bytes of some records of a group.
    pub(super) fn within(group: u64, part: u8) -> Self {
        Self::new().byte(WITHIN_GROUP).number(group).byte(part)
    }

    pub(super) fn of_head(head: StreamHead) -> Self {
        let ids = Self::new().byte(HEAD).id(head.last_id).id(head.max_deleted_id);
        ids.number(head.entries_added).number(head.numbered)
    }

    pub(super) fn of_group(name: &[u8], group: ConsumerGroup) -> Self {
        let record = Self::new().byte(GROUP).name(name).number(group.number);
        record.id(group.last_id).optional(group.entries_read).rest(name)
    }

    pub(super) fn of_consumer(name: &[u8], consumer: Consumer) -> Self {
        let record = Self::within(consumer.group, CONSUMER).name(name).number(consumer.number);
        record.number(consumer.seen_at.0).optional(consumer.active_at.map(|at| at.0)).rest(name)
    }

    pub(super) fn of_pending(group: u64, pending: Pending) -> Self {
        let record = Self::within(group, PENDING).id(pending.id).number(pending.owner);
        record.number(pending.delivered_at.0).number(pending.deliveries)
    }

    pub(super) fn of_entry<'w>(
        id: StreamId,
        shape: Option<u64>,
        pairs: impl Iterator<Item = [&'w [u8]; 2]> + Clone,
    ) -> Self {
        let Some(shape) = shape else {
            return pairs.flatten().fold(Self::new().id(id).number(0), Self::word);
        };
        let values = pairs.clone().map(|[_, value]| value);
        let count = pairs.count();
        let bare = values.clone().last().filter(|last| matches!(Word::of(last), Word::Bytes(_)));
        let start = Self::new().id(id).number(2 * shape + u64::from(bare.is_some()));
        let words = values.take(count - usize::from(bare.is_some()));
        words.fold(start, Self::word).rest(bare.unwrap_or_default())
    }

    pub(super) fn byte(mut self, byte: u8) -> Self {
        self.0.push(byte);
        self
    }

    pub(super) fn number(self, number: u64) -> Self {
        if number < MIN_OF_TWO {
            self.byte(ENTRIES + number as u8)
        } else if number < MIN_LONG {
            let above = number - MIN_OF_TWO;
            self.rest(&[TWO_BYTES + (above >> 8) as u8, above as u8])
        } else if (1..=TIMES.into()).contains(&(number >> TIME_BITS)) {
            self.byte(TIME - 1 + (number >> TIME_BITS) as u8).rest(&number.to_be_bytes()[3..])
        } else {
            let bytes = &number.to_be_bytes()[number.leading_zeros() as usize / 8..];
            let first = LONG + bytes.len() as u8;
            self.byte(if first < TIME { first } else { first + TIMES }).rest(bytes)
        }
    }

    fn optional(self, number: Option<u64>) -> Self {
        self.number(number.map_or(0, |number| number.wrapping_add(1)))
    }

    pub(super) fn id(self, id: StreamId) -> Self {
        self.number(id.millis).number(id.sequence)
    }

    pub(super) fn name(mut self, name: &[u8]) -> Self {
        for part in name.split_inclusive(|byte| *byte == 0) {
            self.0.extend_from_slice(part);
            self.0.extend(part.ends_with(&[0]).then_some(u8::MAX));
        }
        self.rest(&[0, 0])
    }

    pub(super) fn word(self, bytes: &[u8]) -> Self {
        match Word::of(bytes) {
            Word::Bytes(bytes) => self.number(2 * bytes.len() as u64).rest(bytes),
            Word::Number(number) => self.number(2 * number + 1),
        }
    }

    pub(super) fn rest(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }
}

impl core::ops::Deref for Record {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

/// The parts of a record that are not read yet. As an iterator, it reads words.
#[derive(Clone, Debug)]
pub(super) struct Parts<'a>(pub(super) &'a [u8]);

impl Parts<'_> {
    fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    fn number(&mut self) -> Option<u64> {
        match self.byte()? {
            ..ENTRIES => None,
            first @ ENTRIES..TWO_BYTES => Some((first - ENTRIES).into()),
            first @ TWO_BYTES..LONG => {
                Some(MIN_OF_TWO + (u64::from(first - TWO_BYTES) << 8 | u64::from(self.byte()?)))
            }
            first => {
                let (highest, len) = match first.checked_sub(TIME) {
                    None => (0, first - LONG),
                    Some(above @ ..TIMES) => (above + 1, 5),
                    Some(_) => (0, first - TIMES - LONG),
                };
                let bytes = self.0.split_off(..usize::from(len)).filter(|_| len <= 8)?;
                Some(bytes.iter().fold(highest.into(), |sum, byte| sum << 8 | u64::from(*byte)))
            }
        }
    }

    fn id(&mut self) -> Option<StreamId> {
        Some(StreamId::new(self.number()?, self.number()?))
    }

    /// Passes the end of the next name.
    fn skip_name(&mut self) -> Option<()> {
        let end = self.0.windows(2).position(|pair| pair == [0, 0])?;
        self.0 = &self.0[end + 2..];
        Some(())
    }

    /// Passes the first bytes of a record within a group. Returns the group, and the next byte.
    fn within(&mut self) -> Option<(u64, u8)> {
        self.byte()?;
        Some((self.number()?, self.byte()?))
    }

    /// Whether the rest consists of these words.
    pub(super) fn are<'w>(&self, mut words: impl Iterator<Item = &'w [u8]>) -> bool {
        let mut own = self.clone();
        words.all(|word| own.next() == Some(Word::of(word))) && own.0.is_empty()
    }

    fn are_words(mut self) -> bool {
        while !self.0.is_empty() {
            if self.next().is_none() {
                return false;
            }
        }
        true
    }
}

impl<'a> Iterator for Parts<'a> {
    type Item = Word<'a>;

    fn next(&mut self) -> Option<Word<'a>> {
        let number = self.number()?;
        if number & 1 == 1 {
            return Some(Word::Number(number >> 1));
        }
        self.0.split_off(..usize::try_from(number >> 1).ok()?).map(Word::Bytes)
    }
}

pub(super) fn head(record: &[u8]) -> Option<StreamHead> {
    let mut parts = Parts(record.strip_prefix(&[HEAD])?);
    let last_id = parts.id()?;
    let max_deleted_id = parts.id()?;
    let entries_added = parts.number()?;
    let numbered = parts.number()?;
    Some(StreamHead { last_id, max_deleted_id, entries_added, numbered })
}

/// The number of a shape, the last millisecond of its entries, and the names of its fields.
pub(super) fn shape(record: &[u8]) -> Option<(u64, u64, Parts<'_>)> {
    let mut parts = Parts(record.strip_prefix(&[SHAPE])?);
    Some((parts.number()?, parts.number()?, parts))
}

pub(super) fn group(record: &[u8]) -> Option<(&[u8], ConsumerGroup)> {
    let mut parts = Parts(record);
    parts.skip_name()?;
    let number = parts.number()?;
    let last_id = parts.id()?;
    let entries_read = parts.number()?.checked_sub(1);
    Some((parts.0, ConsumerGroup { number, last_id, entries_read }))
}

pub(super) fn consumer(record: &[u8]) -> Option<(&[u8], Consumer)> {
    let mut parts = Parts(record);
    let (group, _) = parts.within()?;
    parts.skip_name()?;
    let number = parts.number()?;
    let seen_at = WallTime(parts.number()?);
    let active_at = parts.number()?.checked_sub(1).map(WallTime);
    Some((parts.0, Consumer { group, number, seen_at, active_at }))
}

pub(super) fn pending(record: &[u8]) -> Option<Pending> {
    let mut parts = Parts(record);
    parts.within()?;
    let id = parts.id()?;
    let owner = parts.number()?;
    Some(Pending {
        id,
        owner,
        delivered_at: WallTime(parts.number()?),
        deliveries: parts.number()?,
    })
}

/// Appends a record with its times `shift` ms later. A released entry has no time.
pub(in crate::store) fn put_shifted(record: &[u8], shift: i64, out: &mut Vec<u8>) {
    let shifted = match Parts(record).within().filter(|_| record[0] == WITHIN_GROUP) {
        Some((_, CONSUMER)) => consumer(record).map(|(name, old)| {
            let active_at = old.active_at.map(|at| at.shifted(shift));
            Record::of_consumer(
                name,
                Consumer { seen_at: old.seen_at.shifted(shift), active_at, ..old },
            )
        }),
        Some((group, PENDING)) => pending(record).filter(|old| !old.is_released()).map(|old| {
            Record::of_pending(
                group,
                Pending { delivered_at: old.delivered_at.shifted(shift), ..old },
            )
        }),
        _ => None,
    };
    out.extend_from_slice(shifted.as_deref().unwrap_or(record));
}

/// The id in the index of a consumer.
pub(super) fn owned(record: &[u8]) -> Option<StreamId> {
    owner_and_id(record).map(|(_, id)| id)
}

/// The same, behind the number of that consumer.
pub(super) fn owner_and_id(record: &[u8]) -> Option<(u64, StreamId)> {
    let mut parts = Parts(record);
    parts.within()?;
    Some((parts.number()?, parts.id()?))
}

/// The number of the group that a record is within, and the byte behind it.
pub(super) fn place_in_group(record: &[u8]) -> Option<(u64, u8)> {
    Parts(record).within()
}

/// The id of an entry, its shape, and its words.
pub(super) fn entry(record: &[u8]) -> Option<(StreamId, Shape, Parts<'_>)> {
    let mut parts = Parts(record);
    let id = parts.id()?;
    let shape = parts.number()?;
    Some((id, Shape { number: shape >> 1, ends_bare: shape & 1 == 1 }, parts))
}

/// Whether a record is an entry.
pub(in crate::store) fn is_entry(record: &[u8]) -> bool {
    record[0] >= ENTRIES
}

/// The name of a record; `None` if it is malformed.
pub(in crate::store) fn name_of(record: &[u8]) -> Option<&[u8]> {
    let mut parts = Parts(record);
    match *record.first()? {
        HEAD => _ = parts.byte()?,
        SHAPE => _ = (parts.byte()?, parts.number()?),
        GROUP => parts.skip_name()?,
        WITHIN_GROUP => match parts.within()?.1 {
            CONSUMER => parts.skip_name()?,
            CONSUMER_NAME => _ = parts.number()?,
            PENDING => _ = parts.id()?,
            OWNED => _ = (parts.number()?, parts.id()?),
            _ => return None,
        },
        _ => _ = parts.id()?,
    }
    Some(&record[..record.len() - parts.0.len()])
}

/// Whether bytes of unknown origin are a record.
pub(in crate::store) fn is_record(record: &[u8]) -> bool {
    name_of(record).is_some()
        && match record[0] {
            HEAD => head(record).is_some(),
            SHAPE => shape(record).is_some_and(|(.., names)| names.are_words()),
            GROUP => group(record).is_some(),
            WITHIN_GROUP => match Parts(record).within() {
                Some((_, CONSUMER)) => consumer(record).is_some(),
                Some((_, PENDING)) => pending(record).is_some(),
                _ => true,
            },
            _ => entry(record).is_some(),
        }
}

/// Whether the last byte of a record belongs to a value, so that any other byte could stand there.
pub(in crate::store) fn ends_with_value(record: &[u8]) -> bool {
    entry(record).is_some_and(|(.., words)| !words.0.is_empty())
}

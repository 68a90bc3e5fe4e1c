//! The forms in which Redis packs a small collection into one string.
//!
//! Each is checked as a whole when it is opened: its header must agree with its entries.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, patch_u32};
use crate::rdb::{Word, ensure};

/// The byte behind the last entry.
const END: u8 = 0xFF;
/// The count in a header if the entries are too many for it.
const MANY: u16 = u16::MAX;

/// The remaining entries of a packed string.
#[derive(Clone, Copy, Debug)]
pub(super) struct Packed<'a> {
    reader: Reader<'a>,
    encoding: Encoding,
}

#[derive(Clone, Copy, Debug)]
enum Encoding {
    Listpack,
    /// With the size of the previous entry, which the next one repeats.
    Ziplist {
        previous: usize,
    },
    /// With the size of its integers.
    Intset {
        width: usize,
    },
    /// Names and values alternate.
    Zipmap {
        is_value: bool,
    },
}

impl<'a> Packed<'a> {
    /// `bytes u32 | count u16 | entries | END`.
    pub(super) fn listpack(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = without_end(bytes)?;
        ensure(reader.u32()? as usize == bytes.len())?;
        let count = Some(reader.u16()?).filter(|count| *count != MANY);
        Self { reader, encoding: Encoding::Listpack }.checked(count.map(usize::from))
    }

    /// `bytes u32 | offset of the last entry u32 | count u16 | entries | END`.
    pub(super) fn ziplist(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = without_end(bytes)?;
        ensure(reader.u32()? as usize == bytes.len() && (reader.u32()? as usize) < bytes.len())?;
        let count = Some(reader.u16()?).filter(|count| *count != MANY);
        Self { reader, encoding: Encoding::Ziplist { previous: 0 } }.checked(count.map(usize::from))
    }

    /// `width u32 | count u32 | integers`.
    pub(super) fn intset(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let width = reader.u32()? as usize;
        let count = reader.u32()? as usize;
        ensure(matches!(width, 2 | 4 | 8))?;
        Self { reader, encoding: Encoding::Intset { width } }.checked(Some(count))
    }

    /// `pairs u8 | entries | END`.
    pub(super) fn zipmap(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = without_end(bytes)?;
        let count = Some(reader.u8()?).filter(|pairs| *pairs < 254).map(|it| 2 * usize::from(it));
        Self { reader, encoding: Encoding::Zipmap { is_value: false } }.checked(count)
    }

    fn checked(self, count: Option<usize>) -> Result<Self, Malformed> {
        let mut rest = self;
        let mut found = 0;
        while !rest.is_empty() {
            rest.entry()?;
            found += 1;
        }
        ensure(count.is_none_or(|count| count == found)).map(|()| self)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.reader.is_empty()
    }

    /// The next entry as a string.
    #[inline(always)]
    pub(super) fn word(&mut self) -> Result<Word<'a>, Malformed> {
        Ok(match self.entry()? {
            Entry::Bytes(bytes) => Word::of_bytes(bytes),
            Entry::Integer(number) => Word::of_integer(number),
        })
    }

    /// The next entry, which must be an integer.
    pub(super) fn integer(&mut self) -> Result<i64, Malformed> {
        match self.entry()? {
            Entry::Bytes(bytes) => Word::of_bytes(bytes).parse(),
            Entry::Integer(number) => Ok(number),
        }
    }

    /// The next entry, which must be an integer that is not negative.
    pub(super) fn natural(&mut self) -> Result<u64, Malformed> {
        u64::try_from(self.integer()?).map_err(|_| Malformed)
    }

    /// Skips entries.
    pub(super) fn skip(&mut self, count: u64) -> Result<(), Malformed> {
        (0..count).try_for_each(|_| self.entry().map(drop))
    }

    /// Most entries of a file are short strings in listpacks, so these take no call.
    #[inline(always)]
    fn entry(&mut self) -> Result<Entry<'a>, Malformed> {
        match self.encoding {
            Encoding::Listpack => {
                Entry::short_string(&mut self.reader).map_or_else(|| self.any_entry(), Ok)
            }
            _ => self.any_entry(),
        }
    }

    fn any_entry(&mut self) -> Result<Entry<'a>, Malformed> {
        let reader = &mut self.reader;
        match &mut self.encoding {
            Encoding::Listpack => Entry::of_listpack(reader),
            Encoding::Ziplist { previous } => {
                let before = reader.len();
                ensure(long_length(reader)? == *previous)?;
                let entry = Entry::of_ziplist(reader)?;
                *previous = before - reader.len();
                Ok(entry)
            }
            Encoding::Intset { width } => Entry::integer(reader, *width),
            Encoding::Zipmap { is_value } => {
                let len = long_length(reader)?;
                let unused = if *is_value { reader.u8()? } else { 0 };
                *is_value = !*is_value;
                let bytes = reader.take(len)?;
                reader.take(unused.into())?;
                Ok(Entry::Bytes(bytes))
            }
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Entry<'a> {
    Bytes(&'a [u8]),
    Integer(i64),
}

impl<'a> Entry<'a> {
    /// Takes the next entry of a listpack, if it is an intact string of up to 63 bytes.
    #[inline(always)]
    fn short_string(reader: &mut Reader<'a>) -> Option<Self> {
        let [first @ 0x80..0xC0, rest @ ..] = reader.rest() else { return None };
        let len = first & 0x3F;
        let (string, [size, rest @ ..]) = rest.split_at_checked(len.into())? else { return None };
        if *size != len + 1 {
            return None;
        }
        *reader = Reader::new(rest);
        Some(Self::Bytes(string))
    }

    fn of_listpack(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        let before = reader.len();
        let entry = match reader.u8()? {
            first @ 0..0x80 => Self::Integer(first.into()),
            first @ 0x80..0xC0 => Self::Bytes(reader.take(usize::from(first & 0x3F))?),
            // The shifts extend the sign of 13 bits.
            first @ 0xC0..0xE0 => {
                Self::Integer((i16::from_be_bytes([first, reader.u8()?]) << 3 >> 3).into())
            }
            first @ 0xE0..0xF0 => {
                let len = u16::from_be_bytes([first & 0x0F, reader.u8()?]);
                Self::Bytes(reader.take(len.into())?)
            }
            0xF0 => Self::Bytes(reader.bytes()?),
            first @ 0xF1..=0xF3 => Self::integer(reader, usize::from(first & 3) + 1)?,
            0xF4 => Self::integer(reader, 8)?,
            _ => return Err(Malformed),
        };
        // Releases of Redis disagree about the bytes that a size of 2^14 - 1, 2^21 - 1 or 2^28 - 1
        // takes. The longer spelling begins with a zero.
        let size = before - reader.len();
        if reader.rest().first() == Some(&0) {
            reader.u8()?;
        }
        size_backwards(size).try_for_each(|byte| ensure(reader.u8()? == byte))?;
        Ok(entry)
    }

    fn of_ziplist(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        let len = match reader.u8()? {
            first @ 0..0x40 => first.into(),
            first @ 0x40..0x80 => u16::from_be_bytes([first & 0x3F, reader.u8()?]).into(),
            0x80 => reader.u32()?.swap_bytes() as usize,
            0xC0 => return Self::integer(reader, 2),
            0xD0 => return Self::integer(reader, 4),
            0xE0 => return Self::integer(reader, 8),
            0xF0 => return Self::integer(reader, 3),
            0xFE => return Self::integer(reader, 1),
            first @ 0xF1..0xFE => return Ok(Self::Integer((first - 0xF1).into())),
            _ => return Err(Malformed),
        };
        reader.take(len).map(Self::Bytes)
    }

    fn integer(reader: &mut Reader<'_>, width: usize) -> Result<Self, Malformed> {
        reader.take(width).map(signed).map(Self::Integer)
    }
}

/// A listpack that is being written.
#[derive(Debug)]
pub(super) struct Listpack {
    bytes: Vec<u8>,
    count: usize,
}

impl Listpack {
    const HEADER: usize = 6;

    pub(super) fn new() -> Self {
        Self { bytes: alloc::vec![0; Self::HEADER], count: 0 }
    }

    pub(super) fn bytes_len(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn push(&mut self, word: &[u8]) {
        match word.len() {
            len @ 0..64 => self.add(&[0x80 | len as u8], word),
            len @ 64..4096 => self.add(&(0xE000 | len as u16).to_be_bytes(), word),
            len => {
                let [a, b, c, d] = u32::try_from(len).expect("a word is below 4 GiB").to_le_bytes();
                self.add(&[0xF0, a, b, c, d], word);
            }
        }
    }

    pub(super) fn push_integer(&mut self, number: i64) {
        let bytes = number.to_le_bytes();
        match number {
            0..128 => self.add(&bytes[..1], &[]),
            -0x8000..0x8000 => self.add(&[0xF1], &bytes[..2]),
            _ => self.add(&[0xF4], &bytes),
        }
    }

    /// Appends the entries of another listpack.
    pub(super) fn append(&mut self, other: &Self) {
        self.bytes.extend_from_slice(&other.bytes[Self::HEADER..]);
        self.count += other.count;
    }

    fn add(&mut self, head: &[u8], body: &[u8]) {
        let size = head.len() + body.len();
        self.bytes.extend_from_slice(head);
        self.bytes.extend_from_slice(body);
        self.bytes.extend(size_backwards(size));
        self.count += 1;
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        self.bytes.push(END);
        let len = u32::try_from(self.bytes.len()).expect("a listpack is below 4 GiB");
        patch_u32(&mut self.bytes, 0, len);
        let count = u16::try_from(self.count).unwrap_or(MANY);
        self.bytes[4..Self::HEADER].copy_from_slice(&count.to_le_bytes());
        self.bytes
    }
}

/// The size of an entry of a listpack, as it follows the entry: 7 bits a byte, the highest first.
/// All bytes but the first have their top bit set.
fn size_backwards(size: usize) -> impl Iterator<Item = u8> {
    let last = size.ilog2() / 7;
    (0..=last).rev().map(move |at| (size >> (7 * at)) as u8 & 0x7F | u8::from(at < last) << 7)
}

/// An integer of 1 to 8 bytes, the lowest first.
pub(super) fn signed(bytes: &[u8]) -> i64 {
    let mut wide = [0; 8];
    wide[8 - bytes.len()..].copy_from_slice(bytes);
    i64::from_le_bytes(wide) >> (64 - 8 * bytes.len())
}

/// A length of a ziplist or a zipmap: one byte, or 254 and four more.
fn long_length(reader: &mut Reader<'_>) -> Result<usize, Malformed> {
    match reader.u8()? {
        END => Err(Malformed),
        254 => Ok(reader.u32()? as usize),
        short => Ok(short.into()),
    }
}

fn without_end(bytes: &[u8]) -> Result<Reader<'_>, Malformed> {
    bytes.strip_suffix(&[END]).map(Reader::new).ok_or(Malformed)
}

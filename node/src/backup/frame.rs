//! Finds where the parts of an RDB file end, and collects their bytes for the decoder of values.
//!
//! **Invariant: a length allocates nothing.** Only bytes that have arrived take memory.

use std::io::{self, Read};

use driftless_core::rdb::{Chunk, Form, Source, checksum};

use crate::backup::script::{Fault, STRING_BYTES, Survey};
use crate::backup::spool::Spool;

/// Bytes of one read.
const READ_BYTES: usize = 64 << 10;

/// The first bytes of strings that are integers, and of those that are compressed.
const INTEGERS: std::ops::RangeInclusive<u8> = 0xC0..=0xC2;
const COMPRESSED: u8 = 0xC3;
/// The first bytes of lengths from 16 KB on.
const LONG: std::ops::RangeInclusive<u8> = 0x80..=0x81;
/// From here on, the length of a score stands for the score itself.
const SPECIAL_SCORES: u8 = 253;

/// A file that is read piece by piece. The end of the file is the error `UnexpectedEof`.
pub(super) struct Framer<'f> {
    file: &'f mut dyn Read,
    buffer: Vec<u8>,
    /// The number of bytes in the buffer that were taken.
    taken: usize,
    /// The number and the checksum of the bytes before the buffer.
    before: (u64, u64),
    /// The bytes since [`Framer::begin`], as long as they fit.
    kept: Vec<u8>,
    headroom: Option<usize>,
    /// Gets all bytes during [`Framer::spool`].
    copy: Option<Spool>,
}

impl<'f> Framer<'f> {
    pub(super) fn new(file: &'f mut dyn Read) -> Self {
        let (buffer, kept) = <_>::default();
        Self { file, buffer, taken: 0, before: (0, 0), kept, headroom: None, copy: None }
    }

    /// The offset of the next byte.
    pub(super) fn offset(&self) -> u64 {
        self.before.0 + self.taken as u64
    }

    /// The checksum of all bytes before the next one.
    pub(super) fn sum(&self) -> u64 {
        checksum(self.before.1, &self.buffer[..self.taken])
    }

    /// The rest of the file.
    pub(super) fn rest(&mut self) -> impl Read {
        Read::chain(&self.buffer[self.taken..], &mut *self.file)
    }

    /// Keeps the next bytes behind `start`, unless they are more than `max`.
    pub(super) fn begin(&mut self, start: &[u8], max: usize) {
        self.kept.clear();
        self.kept.extend_from_slice(start);
        self.headroom = Some(max);
    }

    /// The bytes since [`Framer::begin`]; `None` if they were too many.
    pub(super) fn end(&mut self) -> Option<&[u8]> {
        self.headroom.take().map(|_| &self.kept[..])
    }

    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        let mut array = [0; N];
        let mut filled = 0;
        while filled < N {
            let chunk = self.chunk(N - filled)?;
            array[filled..filled + chunk.len()].copy_from_slice(chunk);
            filled += chunk.len();
        }
        Ok(array)
    }

    pub(super) fn byte(&mut self) -> Result<u8, Fault> {
        self.array().map(|[byte]| byte)
    }

    pub(super) fn length(&mut self) -> Result<u64, Fault> {
        let first = self.byte()?;
        self.length_from(first)
    }

    /// Passes `count` numbers in the encoding of lengths.
    pub(super) fn lengths(&mut self, count: u8) -> Result<(), Fault> {
        (0..count).try_for_each(|_| self.length().map(drop))
    }

    /// Passes a string in any encoding.
    pub(super) fn string(&mut self) -> Result<(), Fault> {
        let stored = match self.byte()? {
            first if INTEGERS.contains(&first) => 1 << (first & 3),
            COMPRESSED => (self.length()?, self.length()?).0,
            first => self.length_from(first)?,
        };
        if stored > STRING_BYTES as u64 {
            return Err(Fault::Malformed);
        }
        self.pass(stored as usize)
    }

    /// Reads a string. One of more than `max` stored bytes is empty.
    pub(super) fn owned_string(&mut self, max: usize) -> Result<Vec<u8>, Fault> {
        self.begin(&[], max);
        self.string()?;
        let Some(bytes) = self.end() else { return Ok(Vec::new()) };
        Ok(Source::new(bytes).string(&mut Survey(|_: Chunk<'_>| ()))?.into_owned())
    }

    /// Reads the length of the next string, if that is long and stored as it is.
    pub(super) fn long_plain_length(&mut self) -> Result<Option<u64>, Fault> {
        self.fill()?;
        if !LONG.contains(&self.buffer[self.taken]) {
            return Ok(None);
        }
        let length = self.length()?;
        if length > STRING_BYTES as u64 { Err(Fault::Malformed) } else { Ok(Some(length)) }
    }

    /// Shows the next `count` bytes to a function.
    pub(super) fn each_chunk<E: From<io::Error>>(
        &mut self,
        mut count: u64,
        mut take: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        while count > 0 {
            let chunk = self.chunk(count.min(READ_BYTES as u64) as usize)?;
            count -= chunk.len() as u64;
            take(chunk)?;
        }
        Ok(())
    }

    /// Copies what [`Framer::element`] passes.
    pub(super) fn spool(&mut self, form: Form) -> Result<Spool, Fault> {
        self.copy = Some(Spool::default());
        let outcome = self.element(form);
        let copy = self.copy.take().unwrap_or_default();
        outcome.map(|()| copy)
    }

    /// Passes a node of a stream: its first id, and its entries.
    pub(super) fn node(&mut self) -> Result<(), Fault> {
        self.string().and_then(|()| self.string())
    }

    /// Passes one element of a form that begins with their count, or the whole body of another.
    pub(super) fn element(&mut self, form: Form) -> Result<(), Fault> {
        match form {
            Form::Stream | Form::Stream2 | Form::Stream3 | Form::Stream4 | Form::Stream5 => {
                return self.stream(form);
            }
            Form::HashMetadata | Form::HashMetadataPreGa | Form::ListQuicklist2 => {
                self.lengths(1)?;
            }
            Form::HashListpackEx => self.pass(8)?,
            _ => (),
        }
        self.string()?;
        match form {
            Form::Hash | Form::HashMetadata | Form::HashMetadataPreGa => self.string(),
            Form::Hash2 => self.string().and_then(|()| self.pass(8)),
            Form::Zset2 => self.pass(8),
            Form::Zset => match self.byte()? {
                SPECIAL_SCORES.. => Ok(()),
                len => self.pass(len.into()),
            },
            _ => Ok(()),
        }
    }

    /// Passes what a module has written: values that each begin with their type, and then 0.
    pub(super) fn module_data(&mut self) -> Result<(), Fault> {
        loop {
            match self.length()? {
                0 => return Ok(()),
                1 | 2 => self.lengths(1)?,
                3 => self.pass(4)?,
                4 => self.pass(8)?,
                5 => self.string()?,
                _ => return Err(Fault::Malformed),
            }
        }
    }

    /// Passes an array of Redis 8.8: a count, a cursor if it has one, and the elements. Each has an
    /// index and a type.
    pub(super) fn sparse_array(&mut self) -> Result<(), Fault> {
        let count = self.length()?;
        let has_cursor = self.length()? != 0;
        self.lengths(has_cursor.into())?;
        (0..count).try_for_each(|_| match (self.length()?, self.length()?).1 {
            0 | 3 => self.string(),
            1 | 2 => self.pass(8),
            _ => Err(Fault::Malformed),
        })
    }

    /// Reads a count, and passes as many things.
    pub(super) fn each(
        &mut self,
        one: impl Fn(&mut Self) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        (0..self.length()?).try_for_each(|_| one(self))
    }

    /// The decoder of streams explains these parts.
    fn stream(&mut self, form: Form) -> Result<(), Fault> {
        const ID: usize = 16;
        self.each(Self::node)?;
        self.lengths(if form >= Form::Stream2 { 8 } else { 3 })?;
        self.each(|readers| {
            readers.string()?;
            readers.lengths(if form >= Form::Stream2 { 3 } else { 2 })?;
            readers.each(|pending| pending.pass(ID + 8).and_then(|()| pending.lengths(1)))?;
            readers.each(|consumer| {
                consumer.string()?;
                consumer.pass(if form >= Form::Stream3 { 16 } else { 8 })?;
                consumer.each(|pending| pending.pass(ID))
            })?;
            if form >= Form::Stream5 { readers.each(|released| released.pass(ID)) } else { Ok(()) }
        })?;
        if form < Form::Stream4 {
            return Ok(());
        }
        self.lengths(2)?;
        self.each(|producer| {
            producer.string()?;
            producer.each(|entry| entry.string().and_then(|()| entry.lengths(2)))
        })?;
        self.lengths(2)
    }

    fn length_from(&mut self, first: u8) -> Result<u64, Fault> {
        Ok(match first {
            0..0x40 => first.into(),
            0x40..0x80 => u16::from_be_bytes([first & 0x3F, self.byte()?]).into(),
            0x80 => u32::from_be_bytes(self.array()?).into(),
            0x81 => u64::from_be_bytes(self.array()?),
            _ => return Err(Fault::Malformed),
        })
    }

    fn pass(&mut self, count: usize) -> Result<(), Fault> {
        self.headroom = self.headroom.filter(|headroom| count <= *headroom);
        self.each_chunk(count as u64, |_| Ok(()))
    }

    /// Sees that the buffer has a byte to take.
    fn fill(&mut self) -> io::Result<()> {
        if self.taken < self.buffer.len() {
            return Ok(());
        }
        self.before = (self.offset(), self.sum());
        self.taken = 0;
        if self.buffer.len() < READ_BYTES {
            self.buffer = vec![0; READ_BYTES];
        }
        let count = self.file.read(&mut self.buffer);
        self.buffer.truncate(*count.as_ref().unwrap_or(&0));
        if count? == 0 { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(()) }
    }

    /// Takes between one and `max` bytes.
    fn chunk(&mut self, max: usize) -> io::Result<&[u8]> {
        self.fill()?;
        let chunk = &self.buffer[self.taken..self.buffer.len().min(self.taken + max)];
        self.taken += chunk.len();
        self.headroom = self.headroom.and_then(|headroom| headroom.checked_sub(chunk.len()));
        if self.headroom.is_some() {
            self.kept.try_reserve(chunk.len())?;
            self.kept.extend_from_slice(chunk);
        }
        self.copy.as_mut().map_or(Ok(()), |copy| copy.push(chunk))?;
        Ok(chunk)
    }
}

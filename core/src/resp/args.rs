//! The arguments of a command, borrowed from the received bytes.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_bytes, put_u32};

/// The arguments of one command, its name first.
#[derive(Clone, Copy, Debug)]
pub struct Args<'a> {
    bytes: &'a [u8],
    ranges: &'a [(u32, u32)],
}

/// A reusable buffer for the positions of a command's arguments.
#[derive(Debug, Default)]
pub struct ArgsBuffer {
    ranges: Vec<(u32, u32)>,
    /// The bytes of the arguments, if they had to be unescaped (quoted inline commands).
    own: Vec<u8>,
    /// The state of the parser within an incomplete command.
    pub(super) progress: Progress,
}

/// The state of the parser within an incomplete command.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress {
    /// The number of bytes that are parsed.
    pub(super) at: usize,
    /// The number of missing arguments.
    pub(super) remaining: usize,
}

impl<'a> Args<'a> {
    /// The number of arguments, including the command's name.
    #[inline]
    pub fn len(&self) -> usize {
        self.ranges.len()
    }

    /// Whether there are no arguments, not even a name.
    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// Argument `at`; 0 is the command's name. Panics if it does not exist, so check the arity
    /// first.
    #[inline]
    pub fn at(&self, at: usize) -> &'a [u8] {
        let (start, end) = self.ranges[at];
        &self.bytes[start as usize..end as usize]
    }

    /// Argument `at`, if it exists.
    #[inline(always)]
    pub fn get(&self, at: usize) -> Option<&'a [u8]> {
        let &(start, end) = self.ranges.get(at)?;
        Some(&self.bytes[start as usize..end as usize])
    }

    /// All arguments, the name first.
    pub fn iter(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let bytes = self.bytes;
        self.ranges.iter().map(move |&(start, end)| &bytes[start as usize..end as usize])
    }

    /// The arguments from `start` up to `end`, if they exist.
    pub fn part(&self, start: usize, end: usize) -> Option<Self> {
        Some(Self { bytes: self.bytes, ranges: self.ranges.get(start..end)? })
    }

    /// The total number of bytes of all arguments.
    pub fn bytes_len(&self) -> usize {
        self.ranges.iter().map(|&(start, end)| (end - start) as usize).sum()
    }

    /// The bytes from the first argument to the end of the last. It takes no loop to count them.
    #[inline]
    pub(crate) fn extent(&self) -> usize {
        let ends = self.ranges.first().zip(self.ranges.last());
        ends.map_or(0, |(first, last)| last.1.saturating_sub(first.0) as usize)
    }

    /// The number of bytes that [`Args::put`] writes.
    pub fn encoded_len(&self) -> usize {
        size_of::<u32>() * (1 + self.len()) + self.bytes_len()
    }

    /// Those bytes, in a buffer without spare room: growing would double it behind a large value.
    pub(crate) fn encoded(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.encoded_len());
        self.put(&mut bytes);
        bytes
    }

    /// Encodes the arguments for forwarding to another node: their number, then each with its
    /// length.
    pub fn put(&self, buffer: &mut Vec<u8>) {
        put_u32(buffer, self.ranges.len() as u32);
        for argument in self.iter() {
            put_bytes(buffer, argument);
        }
    }
}

impl ArgsBuffer {
    /// A buffer with room for this many arguments.
    pub(crate) fn with_capacity(count: usize) -> Self {
        Self { ranges: Vec::with_capacity(count), ..Self::default() }
    }

    /// Removes the arguments and keeps the memory.
    #[inline]
    pub fn clear(&mut self) {
        self.ranges.clear();
        self.own.clear();
        self.progress = Progress::default();
    }

    /// Adds an argument: the bytes `start..end` of the slice that is later given to
    /// [`ArgsBuffer::args`].
    #[inline]
    pub fn push(&mut self, start: usize, end: usize) {
        self.ranges.push((start as u32, end as u32));
    }

    /// The arguments, which are ranges of `bytes`.
    #[inline]
    pub fn args<'a>(&'a self, bytes: &'a [u8]) -> Args<'a> {
        let bytes = if self.own.is_empty() { bytes } else { self.own.as_slice() };
        Args { bytes, ranges: &self.ranges }
    }

    /// Appends to the buffer's own bytes. Returns their new length.
    pub(super) fn own(&mut self, bytes: &[u8]) -> usize {
        self.own.extend_from_slice(bytes);
        self.own.len()
    }

    /// Decodes the output of [`Args::put`]. No other bytes may follow.
    pub fn decode<'a>(&'a mut self, bytes: &'a [u8]) -> Result<Args<'a>, Malformed> {
        self.clear();
        let mut reader = Reader::new(bytes);
        let count = reader.u32()?;
        for _ in 0..count {
            let argument = reader.bytes()?;
            let end = bytes.len() - reader.len();
            self.push(end - argument.len(), end);
        }
        reader.end()?;
        Ok(self.args(bytes))
    }

    /// Composes a command from `parts`, which are copied to `bytes`.
    pub fn compose<'a>(&'a mut self, bytes: &'a mut Vec<u8>, parts: &[&[u8]]) -> Args<'a> {
        self.clear();
        bytes.clear();
        bytes.reserve(parts.iter().map(|part| part.len()).sum());
        self.ranges.reserve(parts.len());
        for part in parts {
            let start = bytes.len();
            bytes.extend_from_slice(part);
            self.push(start, bytes.len());
        }
        self.args(bytes)
    }
}

//! Compression that `gunzip` reads, with a checksum of all its bytes.
//!
//! The checksum of gzip covers only the expanded bytes, and so misses a change of the header or of
//! the padding. So a compressed backup ends with a *seal*: an empty member of gzip, whose comment
//! has the CRC-64 of all bytes before it.

use std::io::ErrorKind::{InvalidData, InvalidInput, UnexpectedEof};
use std::io::{self, BufRead, BufReader, Read, Write};

use driftless_core::rdb::checksum;
use flate2::bufread::{GzDecoder, MultiGzDecoder};
use flate2::write::GzEncoder;
use flate2::{Compression, GzBuilder};

use crate::backup::marks::end_text;
use crate::backup::{invalid, resembles};

/// The first bytes of any gzip file.
pub(super) const MAGIC: &[u8] = b"\x1f\x8b";
/// The header of a file that has a seal.
pub(super) const HEADER: &[u8] = b"\x1f\x8b\x08\x10\0\0\0\0\x04\xffdriftless backup\0";

/// Compresses into `W`.
#[derive(Debug)]
pub(super) struct Compressor<W: Write>(GzEncoder<Summed<W>>);

impl<W: Write> Compressor<W> {
    pub(super) fn new(out: W) -> Self {
        let builder = GzBuilder::new().comment("driftless backup");
        Self(builder.write(Summed::new(out), Compression::fast()))
    }

    pub(super) fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes)
    }

    /// Writes the rest, and the seal.
    pub(super) fn finish(self) -> io::Result<W> {
        let Summed { mut inner, sum, .. } = self.0.finish()?;
        inner.write_all(&seal(sum))?;
        Ok(inner)
    }
}

/// Expands a gzip file that begins with `head`. The last read fails if the file is damaged.
pub(super) fn expand<'a>(head: &[u8], file: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let file = Summed::new(BufReader::new(file));
    if head.starts_with(HEADER) {
        Ok(Box::new(Expander::Sealed(GzDecoder::new(file))))
    } else if resembles(head, HEADER) {
        Err(invalid("the header of the compressed backup is cut or damaged"))
    } else {
        Ok(Box::new(Expander::Foreign(MultiGzDecoder::new(file))))
    }
}

fn seal(sum: u64) -> Vec<u8> {
    // An empty block, and the checksum and the length of nothing.
    const NOTHING: &[u8] = b"\x03\0\0\0\0\0\0\0\0\0";
    [&HEADER[..10], end_text(sum).as_bytes(), b"\0", NOTHING].concat()
}

enum Expander<R> {
    Sealed(GzDecoder<Summed<BufReader<R>>>),
    /// Another program has compressed the file.
    Foreign(MultiGzDecoder<Summed<BufReader<R>>>),
    Ended,
}

impl<R: Read> Read for Expander<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (outcome, file, has_seal) = match self {
            Self::Sealed(decoder) => (decoder.read(buffer), decoder.get_mut(), true),
            Self::Foreign(decoder) => (decoder.read(buffer), decoder.get_mut(), false),
            Self::Ended => return Ok(0),
        };
        let at = file.bytes;
        let damaged =
            |why: &str| invalid(format!("byte {at}: the compressed file is cut or damaged: {why}"));
        let count = outcome.map_err(|error| match error.kind() {
            InvalidData | InvalidInput | UnexpectedEof => damaged(&error.to_string()),
            // The disk or the network has failed, which says nothing about the file.
            _ => error,
        })?;
        if count == 0 && !buffer.is_empty() && has_seal {
            let wanted = seal(file.sum);
            let mut found = Vec::new();
            file.inner.by_ref().take(wanted.len() as u64 + 1).read_to_end(&mut found)?;
            if found != wanted {
                return Err(damaged("its checksum is missing or wrong"));
            }
            *self = Self::Ended;
        }
        Ok(count)
    }
}

/// Counts and sums the bytes that pass.
#[derive(Debug)]
struct Summed<T> {
    inner: T,
    sum: u64,
    bytes: u64,
}

impl<T> Summed<T> {
    fn new(inner: T) -> Self {
        Self { inner, sum: 0, bytes: 0 }
    }
}

impl<W: Write> Write for Summed<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.inner.write(bytes)?;
        self.sum = checksum(self.sum, &bytes[..count]);
        self.bytes += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl<R: Read> Read for Summed<BufReader<R>> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

impl<R: Read> BufRead for Summed<BufReader<R>> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.inner.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        self.sum = checksum(self.sum, &self.inner.buffer()[..count]);
        self.bytes += count as u64;
        self.inner.consume(count);
    }
}

//! The file of a recording: its first line, and blocks with checksums.

use std::fmt;
use std::io::{self, BufRead, Read as _};

use driftless_core::VERSION;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The number of the format.
pub(crate) const FORMAT: u32 = 4;
/// The extension of the files.
pub const EXTENSION: &str = "recording";

const MAGIC: &str = "driftless recording ";
const LINE_BYTES: u64 = 100;
const FRAME_BYTES: usize = 24;

/// The first line of a file.
pub fn first_line() -> String {
    format!("{MAGIC}{FORMAT} {VERSION}\n")
}

/// The bytes in front of a block. The blocks of a file count from 0.
pub fn frame(number: u64, block: &[u8]) -> [u8; FRAME_BYTES] {
    frame_with(number, block.len() as u64, xxh3_64_with_seed(block, number))
}

/// The length has a checksum of its own. Else a damaged length would look like a torn tail.
fn frame_with(number: u64, length: u64, sum: u64) -> [u8; FRAME_BYTES] {
    let mut frame = [0; FRAME_BYTES];
    frame[..8].copy_from_slice(&length.to_le_bytes());
    frame[8..16].copy_from_slice(&sum.to_le_bytes());
    let check = xxh3_64_with_seed(&frame[..16], number);
    frame[16..].copy_from_slice(&check.to_le_bytes());
    frame
}

/// Why a recording cannot be read.
#[derive(Debug)]
pub enum ReadError {
    /// The operating system cannot read it.
    Io(io::Error),
    /// The file is something else.
    Foreign,
    /// Another program has written it. These are its format and release.
    Version(String, String),
    /// The block at this offset has a wrong checksum.
    Damaged(u64),
    /// The block at this offset has the right checksum, but no node writes such entries.
    Malformed(u64),
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => write!(f, "cannot read it: {error}"),
            Self::Foreign => write!(f, "it is no recording of Driftless"),
            Self::Version(format, release) => write!(
                f,
                "release {release} has recorded it in format {format}, but this is release \
                 {VERSION} with format {FORMAT}: replay it with the simulator of that release"
            ),
            Self::Damaged(at) => {
                write!(f, "it is damaged: the block at byte {at} has a wrong checksum")
            }
            Self::Malformed(at) => write!(f, "the block at byte {at} has a malformed entry"),
        }
    }
}

impl std::error::Error for ReadError {}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// Reads the blocks of a file.
#[derive(Debug)]
pub struct Blocks<R> {
    file: R,
    number: u64,
    /// Where the latest block begins, and where it ends.
    start: u64,
    end: u64,
    torn: u64,
}

impl<R: BufRead> Blocks<R> {
    /// Checks the first line. A file that ends within that line has no blocks.
    pub fn open(mut file: R) -> Result<Self, ReadError> {
        let mut line = Vec::new();
        file.by_ref().take(LINE_BYTES).read_until(b'\n', &mut line)?;
        if !first_line().as_bytes().starts_with(&line) {
            let line = String::from_utf8_lossy(&line);
            let words = line.strip_prefix(MAGIC).and_then(|it| it.trim_end().split_once(' '));
            let (format, release) = words.ok_or(ReadError::Foreign)?;
            let shown = |word: &str| word.escape_debug().to_string();
            return Err(if (format, release) == (&FORMAT.to_string(), VERSION) {
                ReadError::Damaged(0)
            } else {
                ReadError::Version(shown(format), shown(release))
            });
        }
        Ok(Self { file, number: 0, start: 0, end: line.len() as u64, torn: 0 })
    }

    /// Replaces `block` by the next one. Returns false at the end, also at a torn tail.
    pub fn read(&mut self, block: &mut Vec<u8>) -> Result<bool, ReadError> {
        self.start = self.end;
        if !self.fill(block, FRAME_BYTES as u64, 0)? {
            return Ok(false);
        }
        let word = |at: usize| u64::from_le_bytes(block[at..at + 8].try_into().expect("8 bytes"));
        let length = word(0);
        let sum = word(8);
        if **block != frame_with(self.number, length, sum) {
            return Err(ReadError::Damaged(self.start));
        }
        if !self.fill(block, length, FRAME_BYTES as u64)? {
            return Ok(false);
        }
        if xxh3_64_with_seed(block, self.number) != sum {
            return Err(ReadError::Damaged(self.start));
        }
        self.number += 1;
        self.end += FRAME_BYTES as u64 + length;
        Ok(true)
    }

    /// Reads `count` bytes, which follow `before` bytes of their block. The buffer grows only with
    /// bytes that are there.
    fn fill(&mut self, buffer: &mut Vec<u8>, count: u64, before: u64) -> io::Result<bool> {
        buffer.clear();
        let read = self.file.by_ref().take(count).read_to_end(buffer)? as u64;
        if read < count {
            self.torn += before + read;
            buffer.clear();
        }
        Ok(read == count)
    }

    /// Where the latest block begins.
    pub fn offset(&self) -> u64 {
        self.start
    }

    /// The bytes of the torn tail, once it is reached.
    pub fn torn(&self) -> u64 {
        self.torn
    }
}

//! Bytes that wait for their turn: in memory while they are few, and then in a file without a name.
//!
//! The file vanishes with the process, so a crash leaves nothing behind.

use std::fs::{self, File};
use std::io::ErrorKind::{NotFound, PermissionDenied, ReadOnlyFilesystem, StorageFull};
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::disk::private_file;
use crate::system::usage;

/// Bytes that stay in memory.
const MEMORY_BYTES: usize = 2 << 20;
/// A spool leaves this much of its volume to others, such as the log of a node.
const SPARE_BYTES: u64 = 8 << 20;

static USUAL_FOLDER: OnceLock<PathBuf> = OnceLock::new();

/// Lets the spools of this process use a folder in place of that for temporary files. In a
/// container, the latter is often read-only, or takes memory.
pub(crate) fn spool_in(folder: &Path) {
    USUAL_FOLDER.get_or_init(|| folder.to_owned());
}

/// A sequence of bytes that grows at its end.
#[derive(Debug, Default)]
pub struct Spool {
    /// The folder for the file, unless it is the usual one.
    folder: Option<PathBuf>,
    place: Place,
    /// Bytes in the file.
    stored: u64,
    /// The bytes behind those.
    tail: Vec<u8>,
}

#[derive(Debug, Default)]
enum Place {
    #[default]
    Undecided,
    File(File),
    /// The folder takes no files.
    Memory,
}

impl Spool {
    pub(super) fn new(folder: Option<PathBuf>) -> Self {
        Self { folder, ..Self::default() }
    }

    pub(super) fn len(&self) -> u64 {
        self.stored + self.tail.len() as u64
    }

    /// All bytes, if they are in memory.
    pub(super) fn in_memory(&self) -> Option<&[u8]> {
        (self.stored == 0).then_some(&self.tail)
    }

    /// Adds bytes at the end.
    pub fn push(&mut self, bytes: &[u8]) -> io::Result<()> {
        for chunk in bytes.chunks(MEMORY_BYTES) {
            if self.tail.len() + chunk.len() > MEMORY_BYTES {
                self.store().map_err(|error| {
                    let folder = self.folder();
                    let text = format!("cannot spool a large key in {}: {error}", folder.display());
                    io::Error::new(error.kind(), text)
                })?;
            }
            self.tail.try_reserve(chunk.len())?;
            self.tail.extend_from_slice(chunk);
        }
        Ok(())
    }

    /// Reads all bytes.
    pub fn all(&self) -> impl Read {
        self.reader(0..self.len())
    }

    /// Reads some of the bytes.
    pub(super) fn reader(&self, range: Range<u64>) -> impl Read {
        assert!(range.start <= range.end && range.end <= self.len(), "it has these bytes");
        Reader { spool: self, at: range.start }.take(range.end - range.start)
    }

    fn store(&mut self) -> io::Result<()> {
        let folder = self.folder();
        if matches!(self.place, Place::Undecided) {
            self.place = match unnamed_file(&folder) {
                Err(it)
                    if matches!(it.kind(), NotFound | PermissionDenied | ReadOnlyFilesystem) =>
                {
                    Place::Memory
                }
                file => Place::File(file?),
            };
        }
        let Place::File(file) = &self.place else { return Ok(()) };
        if usage::volume(&folder).is_some_and(|volume| volume.free < SPARE_BYTES) {
            return Err(StorageFull.into());
        }
        file.write_all_at(&self.tail, self.stored)?;
        self.stored = self.len();
        self.tail.clear();
        Ok(())
    }

    fn folder(&self) -> PathBuf {
        self.folder.as_ref().or(USUAL_FOLDER.get()).cloned().unwrap_or_else(std::env::temp_dir)
    }
}

fn unnamed_file(folder: &Path) -> io::Result<File> {
    let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
    let path = folder.join(format!(".driftless-spool-{random:x}"));
    let file = private_file().read(true).create_new(true).open(&path)?;
    fs::remove_file(&path).map(|()| file)
}

struct Reader<'a> {
    spool: &'a Spool,
    at: u64,
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Spool { place, stored, tail, .. } = self.spool;
        let count = match place {
            Place::File(file) if self.at < *stored => file.read_at(buffer, self.at)?,
            _ => (&tail[(self.at - stored) as usize..]).read(buffer)?,
        };
        self.at += count as u64;
        Ok(count)
    }
}

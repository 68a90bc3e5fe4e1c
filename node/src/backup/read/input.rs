//! The files behind a path: one file, the standard input, an object in S3, or the parts of an AOF.

use std::fs::{self, File};
use std::io::{self, Read, Seek as _, SeekFrom};
use std::ops::Range;
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};

use super::{Contents, Reading, Target, split};
use crate::backup::invalid;
use crate::s3::{Address, Bucket, Download};
use crate::unicode;

/// The folder in which Redis keeps an AOF by default.
const AOF_FOLDER: &str = "appendonlydir";

/// Open files that are read one after the other.
#[derive(Debug)]
pub struct Input {
    parts: Vec<Part>,
    is_aof: bool,
}

#[derive(Debug)]
struct Part {
    source: Source,
    /// Its name in a manifest.
    name: Option<String>,
}

#[derive(Debug)]
enum Source {
    /// A file, and its bytes when it was opened. So a load takes only what was checked.
    File(File, Range<u64>),
    Pipe(File),
    Object(Box<Download>),
}

impl Input {
    /// Opens a file, the standard input (`-`), `s3://BUCKET/KEY`, or the folder or the manifest of
    /// an AOF.
    pub fn open(path: &Path) -> io::Result<Self> {
        Self::open_via(None, path)
    }

    /// The same, with an endpoint of S3 instead of that in the variables.
    pub fn open_via(s3_endpoint: Option<&str>, path: &Path) -> io::Result<Self> {
        if Address::is_one(path) {
            return Ok(Self {
                parts: vec![Part::of_object(s3_endpoint, path)?],
                is_aof: is_aof(path),
            });
        }
        if path.as_os_str() == "-" {
            let file = io::stdin().as_fd().try_clone_to_owned()?.into();
            return Self::of_file(file);
        }
        if path.is_dir() {
            return Self::of_manifest(&manifest_in(path)?);
        }
        if is_manifest(path) {
            return Self::of_manifest(path);
        }
        let file = Self { parts: vec![Part::new(File::open(path)?, None)?], is_aof: is_aof(path) };
        if file.bytes() == Some(0) && path.extension().is_some_and(|it| it == "rdb") {
            return Err(invalid("the file is empty, and no RDB file is"));
        }
        Ok(file)
    }

    /// Takes an open file, from its current position on.
    pub fn of_file(file: File) -> io::Result<Self> {
        Ok(Self { parts: vec![Part::new(file, None)?], is_aof: false })
    }

    /// The same input as an AOF, whatever its name is.
    #[must_use]
    pub fn into_aof(self) -> Self {
        Self { is_aof: true, ..self }
    }

    /// The number of bytes; `None` for an input that can be read only once.
    pub fn bytes(&self) -> Option<u64> {
        self.parts.iter().map(|part| part.source.bytes()).sum()
    }

    /// Reads everything, only to find damage. `progress` gets the number of bytes of each read.
    pub fn check(&mut self, progress: &dyn Fn(u64)) -> io::Result<Contents> {
        assert!(self.bytes().is_some(), "the input can be read again");
        self.pass(Reading::new(None), progress)
    }

    /// The same, and shows a target all commands but those for the values of an RDB file.
    pub fn inspect(
        &mut self,
        target: &mut dyn Target,
        progress: &dyn Fn(u64),
    ) -> io::Result<Contents> {
        assert!(self.bytes().is_some(), "the input can be read again");
        self.pass(Reading { is_check: true, ..Reading::new(Some(target)) }, progress)
    }

    /// Reads everything, and passes the commands to a target.
    pub fn load(
        &mut self,
        target: &mut dyn Target,
        progress: &dyn Fn(u64),
    ) -> io::Result<Contents> {
        self.pass(Reading::new(Some(target)), progress)
    }

    fn pass(&mut self, mut reading: Reading<'_>, progress: &dyn Fn(u64)) -> io::Result<Contents> {
        let count = self.parts.len();
        for (at, Part { source, name }) in self.parts.iter_mut().enumerate() {
            if self.is_aof {
                reading.begin_aof(name.as_deref())?;
            }
            let file = source.rewound()?;
            reading.is_last = at + 1 == count;
            reading
                .file(Counted { file, progress })
                .map_err(|error| within(name.as_deref(), error))?;
        }
        reading.pass_indexes()?;
        // The commands of an AOF add and delete keys of its base.
        reading.contents.keys.take_if(|_| reading.is_aof);
        Ok(reading.contents)
    }

    /// A manifest has a line for each file: `file NAME seq 1 type b`. The types are the base, an
    /// increment, and history that is about to be removed.
    fn of_manifest(path: &Path) -> io::Result<Self> {
        let mut base = Vec::new();
        let mut increments = Vec::new();
        for (line, text) in (1..).zip(unicode::read_file(path)?.lines()) {
            if text.trim().is_empty() || text.trim().starts_with('#') {
                continue;
            }
            let words = split(text.as_bytes()).unwrap_or_default();
            let value = |name: &[u8]| {
                let pair = words.as_chunks::<2>().0.iter().find(|pair| pair[0] == name)?;
                str::from_utf8(&pair[1]).ok()
            };
            let name = value(b"file").filter(|name| !name.contains('/'));
            let (parts, name) = match (value(b"type"), name) {
                (Some("b"), Some(name)) if base.is_empty() => (&mut base, name),
                (Some("i"), Some(name)) => (&mut increments, name),
                (Some("h"), Some(_)) => continue,
                _ => return Err(invalid(format!("line {line} of the manifest is damaged"))),
            };
            let file =
                File::open(path.with_file_name(name)).map_err(|it| within(Some(name), it))?;
            parts.push(Part::new(file, Some(name.to_owned()))?);
        }
        base.append(&mut increments);
        if base.is_empty() {
            return Err(invalid("the manifest names no file"));
        }
        Ok(Self { parts: base, is_aof: true })
    }
}

impl Part {
    fn new(mut file: File, name: Option<String>) -> io::Result<Self> {
        let facts = file.metadata()?;
        let source = if facts.is_file() {
            let start = file.stream_position()?;
            Source::File(file, start..facts.len().max(start))
        } else {
            Source::Pipe(file)
        };
        Ok(Self { source, name })
    }

    fn of_object(s3_endpoint: Option<&str>, path: &Path) -> io::Result<Self> {
        if is_manifest(path) {
            return Err(invalid("an AOF of several files cannot be read from S3: download it"));
        }
        let address = Address::of_object(path, s3_endpoint).map_err(io::Error::other)?;
        let download = Download::open(Bucket::open(&address)?, address.key)?;
        Ok(Self { source: Source::Object(Box::new(download)), name: None })
    }
}

impl Source {
    fn bytes(&self) -> Option<u64> {
        match self {
            Self::File(_, extent) => Some(extent.end - extent.start),
            Self::Pipe(_) => None,
            Self::Object(download) => Some(download.length()),
        }
    }

    /// All bytes from the first on. A pipe gives those that are left.
    fn rewound(&mut self) -> io::Result<Box<dyn Read + '_>> {
        Ok(match self {
            Self::File(file, extent) => {
                file.seek(SeekFrom::Start(extent.start))?;
                Box::new(file.take(extent.end - extent.start))
            }
            Self::Pipe(file) => Box::new(file),
            Self::Object(download) => {
                download.rewind();
                Box::new(download)
            }
        })
    }
}

fn is_aof(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.split('.').skip(1).any(|end| end.eq_ignore_ascii_case("aof"))
}

fn is_manifest(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "manifest")
}

/// The manifest in the folder of an AOF, or in the folder of a server.
fn manifest_in(folder: &Path) -> io::Result<PathBuf> {
    let paths = fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    let mut found = paths.collect::<io::Result<Vec<_>>>()?;
    found.retain(|path| is_manifest(path));
    match found.len() {
        0 if folder.join(AOF_FOLDER).is_dir() => manifest_in(&folder.join(AOF_FOLDER)),
        0 => Err(invalid("this is a folder without the manifest of an AOF: name a file")),
        1 => Ok(found.remove(0)),
        _ => Err(invalid("the folder has several manifests: name one of them")),
    }
}

fn within(file: Option<&str>, error: io::Error) -> io::Error {
    match file {
        Some(name) => io::Error::new(error.kind(), format!("{name}: {error}")),
        None => error,
    }
}

struct Counted<'a, R> {
    file: R,
    progress: &'a dyn Fn(u64),
}

impl<R: Read> Read for Counted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer).inspect(|count| (self.progress)(*count as u64))
    }
}

//! Writing a backup.

mod large;

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use driftless_core::rdb::{self, Version, checksum, put_length, put_string};
use tokio::sync::mpsc;

use crate::backup::gzip::Compressor;
use crate::backup::marks::{
    ALIASES, DOCUMENTS, HEADER, INDEXES, Note, OWNER, end_text, opcode, put_mark,
};
use crate::backup::script::{Body, Script};
use crate::backup::sink::Sink;
use crate::backup::{invalid, older, version};
use crate::indexes::Index;
use crate::reply::put_command;

/// Bytes that are collected for one write.
const BUFFER_BYTES: usize = 64 << 10;

/// How a backup holds its keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Form {
    /// As commands, which a running server takes.
    #[default]
    Commands,
    /// As an RDB file, which Redis reads at its start.
    Rdb,
}

/// The kind of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Format {
    /// How it holds its keys.
    pub form: Form,
    /// Whether gzip compresses it.
    pub compressed: bool,
}

impl Format {
    /// The format that a name asks for by ending in `.rdb`, `.gz` or `.rdb.gz`.
    pub fn of_name(path: &Path) -> Self {
        let ends_in =
            |path: &Path, end| path.extension().is_some_and(|it| it.eq_ignore_ascii_case(end));
        let compressed = ends_in(path, "gz");
        let plain = if compressed { path.with_extension("") } else { path.to_owned() };
        Self { form: if ends_in(&plain, "rdb") { Form::Rdb } else { Form::Commands }, compressed }
    }
}

/// A backup that is being written. Its parts may come in any order. The file has mode 0600, and
/// gets its name in [`Writer::finish`]. A writer that is dropped before leaves no file.
#[derive(Debug)]
pub struct Writer {
    form: Form,
    out: Output,
    /// The version of RDB that the contents so far need.
    needs: Version,
    keeps_active_times: bool,
    has_documents: bool,
    has_indexes: bool,
    has_aliases: bool,
    keyspace: Option<u8>,
    keys: u64,
    /// The large key whose parts are coming.
    open: Option<Box<large::OpenKey>>,
    spool_folder: Option<PathBuf>,
}

impl Writer {
    /// Begins a backup of the Unix time `taken_at_ms`. The path `-` is the standard output, and
    /// `s3://BUCKET/KEY` is an object.
    pub fn create(path: &Path, format: Format, taken_at_ms: u64) -> io::Result<Self> {
        Self::create_via(None, path, format, taken_at_ms)
    }

    /// The same, with an endpoint of S3 instead of that in the variables.
    pub fn create_via(
        s3_endpoint: Option<&str>,
        path: &Path,
        format: Format,
        taken_at_ms: u64,
    ) -> io::Result<Self> {
        Self::begin(format, Sink::create(path, s3_endpoint)?, taken_at_ms)
    }

    /// Begins an RDB file whose bytes go to a channel. It needs a thread that may block.
    pub(crate) fn for_channel(
        channel: mpsc::Sender<Vec<u8>>,
        taken_at_ms: u64,
    ) -> io::Result<Self> {
        let format = Format { form: Form::Rdb, compressed: false };
        Self::begin(format, Sink::Channel(channel), taken_at_ms)
    }

    fn begin(
        Format { form, compressed }: Format,
        sink: Sink,
        taken_at_ms: u64,
    ) -> io::Result<Self> {
        let spool_folder = sink.folder();
        let file = if compressed {
            Destination::Compressed(Box::new(Compressor::new(sink)))
        } else {
            Destination::Plain(sink)
        };
        let buffer = match form {
            Form::Commands => HEADER.to_vec(),
            Form::Rdb if file.temporary().is_some() => version::header(version::LOWEST),
            Form::Rdb => version::header(version::STREAMED),
        };
        let out = Output { buffer, sum: 0, file };
        let mut writer = Self {
            form,
            out,
            needs: version::LOWEST,
            keeps_active_times: true,
            has_documents: false,
            has_indexes: false,
            has_aliases: false,
            keyspace: None,
            keys: 0,
            open: None,
            spool_folder,
        };
        writer.note(Note::Time(taken_at_ms))?;
        Ok(writer)
    }

    /// Leaves out when each consumer of a stream last got an entry, if only that would need Redis
    /// 7.2. A load then takes the time at which the consumer last asked.
    pub fn omit_active_times(&mut self) {
        self.keeps_active_times = false;
    }

    /// The version of RDB that a reader of the contents so far must know.
    pub fn needs(&self) -> Version {
        self.needs
    }

    /// Adds a key, with its value as DUMP gives it. All times are Unix times.
    pub fn key(
        &mut self,
        keyspace: u8,
        name: &[u8],
        payload: &[u8],
        expires_at_ms: Option<u64>,
    ) -> io::Result<()> {
        let unreadable = || format!("the value of \"{}\" has an unknown form", name.escape_ascii());
        let mut body = open(payload).ok_or_else(|| invalid(unreadable()))?;
        let older;
        if let Body::Plain(rdb::Form::Stream3, stream) = body
            && !self.keeps_active_times
        {
            older = older::without_active_times(stream).map_err(|_| invalid(unreadable()))?;
            body = Body::Plain(rdb::Form::Stream2, &older);
        }
        self.begin_key(keyspace, matches!(body, Body::Module(..)), expires_at_ms)?;
        self.needs = self.needs.max(version_of(body));
        let out = &mut self.out;
        match (self.form, body) {
            (Form::Commands, _) => {
                Script::new(name, expires_at_ms, &mut |words| out.command(words))
                    .finish_with(body)
                    .map_err(|fault| fault.or(unreadable()))
            }
            (Form::Rdb, Body::Plain(form, rest)) => {
                out.begin_record(form.byte(), name)?;
                out.write_all(rest)
            }
            (Form::Rdb, Body::Module(row, fields)) => {
                out.begin_record(rdb::MODULE, name)?;
                put_length(&mut out.buffer, row.id.number());
                out.write_all(fields)
            }
        }
    }

    /// Adds a library of functions.
    pub fn library(&mut self, code: &[u8]) -> io::Result<()> {
        self.needs = self.needs.max(version::FUNCTIONS);
        let buffer = &mut self.out.buffer;
        match self.form {
            Form::Commands => {
                put_command(buffer, &[b"FUNCTION".as_slice(), b"LOAD", b"REPLACE", code]);
            }
            Form::Rdb => {
                buffer.push(opcode::FUNCTION);
                put_string(buffer, code);
            }
        }
        self.out.spill()
    }

    /// Adds a script, as SCRIPT LOAD takes it.
    pub fn script(&mut self, text: &[u8]) -> io::Result<()> {
        let buffer = &mut self.out.buffer;
        match self.form {
            Form::Commands => put_command(buffer, &[b"SCRIPT".as_slice(), b"LOAD", text]),
            Form::Rdb => {
                buffer.push(opcode::AUX);
                put_string(buffer, b"lua");
                put_string(buffer, text);
            }
        }
        self.out.spill()
    }

    /// Adds a search index with its aliases, unless it is left out.
    pub fn index(&mut self, index: &Index) -> io::Result<()> {
        let Some(create) = index.command() else { return Ok(()) };
        if self.form == Form::Rdb && !std::mem::replace(&mut self.has_indexes, true) {
            self.note(INDEXES)?;
        }
        self.define(&create, |array| Note::Index(array))?;
        for alias in index.known_aliases() {
            if self.form == Form::Rdb && !std::mem::replace(&mut self.has_aliases, true) {
                self.note(ALIASES)?;
            }
            self.define(&[b"FT.ALIASADD", alias, &index.name], |array| Note::Alias(array))?;
        }
        Ok(())
    }

    /// Adds a command on an index. An RDB file gets a note with its arguments instead.
    fn define(&mut self, command: &[&[u8]], note: fn(&[u8]) -> Note<'_>) -> io::Result<()> {
        if self.form == Form::Commands {
            self.select(0);
            put_command(&mut self.out.buffer, command);
            return self.out.spill();
        }
        let mut array = Vec::new();
        put_command(&mut array, &command[1..]);
        self.note(note(&array))
    }

    /// Adds a setting of the ring, as RING SET takes it. The kind of a keyspace must come before
    /// its keys.
    pub fn ring_setting(&mut self, name: &str, value: &str) -> io::Result<()> {
        self.note(Note::Ring(name.as_bytes(), value.as_bytes()))
    }

    /// Adds a user, with its rules as ACL LIST shows them behind the name.
    pub fn user(&mut self, name: &[u8], rules: &[u8]) -> io::Result<()> {
        self.note(Note::User(name, rules))
    }

    /// Adds a setting of the cluster, as CONFIG SET takes it.
    pub fn setting(&mut self, name: &str, value: &[u8]) -> io::Result<()> {
        self.note(Note::Setting(name.as_bytes(), value))
    }

    /// Adds a sentence that a load shows, such as what the backup lacks.
    pub fn remark(&mut self, text: &str) -> io::Result<()> {
        self.note(Note::Remark(text.as_bytes()))
    }

    /// The number of keys so far.
    pub fn keys(&self) -> u64 {
        self.keys
    }

    /// Ends the file, syncs it and gives it its name. Returns the number of keys.
    pub fn finish(mut self) -> io::Result<u64> {
        self.put_end()?;
        match self.out.file {
            Destination::Plain(sink) => sink.publish()?,
            Destination::Compressed(compressor) => compressor.finish()?.publish()?,
        }
        Ok(self.keys)
    }

    /// Adds the number of keys and the checksum.
    fn put_end(&mut self) -> io::Result<()> {
        assert!(self.open.is_none(), "no backup ends within a key");
        self.note(Note::Keys(self.keys))?;
        let out = &mut self.out;
        if self.form == Form::Rdb {
            out.buffer.push(opcode::EOF);
            out.flush()?;
            if let Some(file) = out.file.temporary() {
                out.sum ^= version::raise(file, file.metadata()?.len(), self.needs)?;
            }
        }
        let sum = checksum(out.sum, &out.buffer);
        match self.form {
            Form::Commands => put_mark(&mut out.buffer, end_text(sum).as_bytes()),
            Form::Rdb => out.buffer.extend(sum.to_le_bytes()),
        }
        out.flush()
    }

    /// Counts a key, and writes all that precedes its record or its commands.
    fn begin_key(
        &mut self,
        keyspace: u8,
        is_module: bool,
        expires_at: Option<u64>,
    ) -> io::Result<()> {
        assert!(self.open.is_none(), "the parts of a key follow each other");
        if is_module && !std::mem::replace(&mut self.has_documents, true) {
            self.note(DOCUMENTS)?;
        }
        self.select(keyspace);
        self.keys += 1;
        if let Some(at) = expires_at.filter(|_| self.form == Form::Rdb) {
            self.out.buffer.push(opcode::EXPIRE_MS);
            self.out.buffer.extend(at.to_le_bytes());
        }
        Ok(())
    }

    fn select(&mut self, keyspace: u8) {
        if self.keyspace.replace(keyspace) == Some(keyspace) {
            return;
        }
        let buffer = &mut self.out.buffer;
        match self.form {
            Form::Commands => put_command(buffer, &["SELECT", &keyspace.to_string()]),
            Form::Rdb => {
                buffer.push(opcode::SELECT_DB);
                put_length(buffer, keyspace.into());
            }
        }
    }

    fn note(&mut self, note: Note<'_>) -> io::Result<()> {
        let buffer = &mut self.out.buffer;
        match self.form {
            Form::Commands => put_mark(buffer, &note.text()),
            Form::Rdb => {
                buffer.push(opcode::AUX);
                put_string(buffer, OWNER);
                put_string(buffer, &note.text());
            }
        }
        self.out.spill()
    }
}

/// The value in a payload, unless only Valkey could read it.
fn open(payload: &[u8]) -> Option<Body<'_>> {
    Body::of(payload).ok().filter(|body| version_of(*body) != Version::VALKEY)
}

fn version_of(body: Body<'_>) -> Version {
    match body {
        Body::Plain(form, _) => form.version(),
        Body::Module(..) => version::MODULES,
    }
}

/// The bytes of a backup on their way to the file.
#[derive(Debug)]
struct Output {
    buffer: Vec<u8>,
    /// The checksum of the bytes that have left the buffer.
    sum: u64,
    file: Destination,
}

#[derive(Debug)]
enum Destination {
    Plain(Sink),
    Compressed(Box<Compressor<Sink>>),
}

impl Destination {
    /// The file, if its bytes can still be changed.
    fn temporary(&self) -> Option<&File> {
        if let Self::Plain(sink) = self { sink.temporary() } else { None }
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let chunk = &bytes[..bytes.len().min(BUFFER_BYTES)];
        self.buffer.extend_from_slice(chunk);
        self.spill().map(|()| chunk.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.file {
            Destination::Plain(file) => file.write_all(&self.buffer)?,
            Destination::Compressed(compressor) => compressor.write_all(&self.buffer)?,
        }
        self.sum = checksum(self.sum, &self.buffer);
        self.buffer.clear();
        Ok(())
    }
}

impl Output {
    /// Writes the start of a key's record in an RDB file.
    fn begin_record(&mut self, type_byte: u8, name: &[u8]) -> io::Result<()> {
        self.buffer.push(type_byte);
        put_length(&mut self.buffer, name.len() as u64);
        self.write_all(name)
    }

    /// Writes a command, without a copy of its long words.
    fn command(&mut self, words: &[&[u8]]) -> io::Result<()> {
        write!(self.buffer, "*{}\r\n", words.len())?;
        words.iter().try_for_each(|word| self.word(word))
    }

    fn word(&mut self, word: &[u8]) -> io::Result<()> {
        write!(self.buffer, "${}\r\n", word.len())?;
        self.write_all(word)?;
        self.write_all(b"\r\n")
    }

    /// Writes the buffer if it is full.
    fn spill(&mut self) -> io::Result<()> {
        if self.buffer.len() >= BUFFER_BYTES { self.flush() } else { Ok(()) }
    }
}

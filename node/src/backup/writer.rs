//! Writing a backup.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

use driftless_core::rdb::{self, Version, checksum, put_length, put_string};

use crate::answer::put_command;
use crate::backup::gzip::Compressor;
use crate::backup::marks::{DOCUMENTS, HEADER, INDEXES, Note, OWNER, end_text, opcode, put_mark};
use crate::backup::script::{Body, Fault, Script};
use crate::backup::sink::Sink;
use crate::backup::{invalid, older, version};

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
    keyspace: Option<u8>,
    keys: u64,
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
        let sink = Sink::create(path, s3_endpoint)?;
        let file = if format.compressed {
            Destination::Compressed(Box::new(Compressor::new(sink)))
        } else {
            Destination::Plain(sink)
        };
        Self::begin(format.form, file, taken_at_ms)
    }

    /// Begins an RDB file that is fetched piece by piece, with [`Writer::take_bytes`].
    pub(crate) fn in_memory(taken_at_ms: u64) -> io::Result<Self> {
        Self::begin(Form::Rdb, Destination::Memory, taken_at_ms)
    }

    /// The bytes since the last call.
    pub(crate) fn take_bytes(&mut self) -> Vec<u8> {
        self.out.sum = checksum(self.out.sum, &self.out.buffer);
        std::mem::take(&mut self.out.buffer)
    }

    fn begin(form: Form, file: Destination, taken_at_ms: u64) -> io::Result<Self> {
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
            keyspace: None,
            keys: 0,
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
        let unreadable =
            || invalid(format!("the value of \"{}\" has an unknown form", name.escape_ascii()));
        let mut body = open(payload).ok_or_else(unreadable)?;
        let older;
        if let Body::Plain(rdb::Form::Stream3, stream) = body
            && !self.keeps_active_times
        {
            older = older::without_active_times(stream).map_err(|_| unreadable())?;
            body = Body::Plain(rdb::Form::Stream2, &older);
        }
        if matches!(body, Body::Module(..)) && !std::mem::replace(&mut self.has_documents, true) {
            self.note(DOCUMENTS)?;
        }
        self.select(keyspace);
        self.keys += 1;
        self.needs = self.needs.max(version_of(body));
        let out = &mut self.out;
        if self.form == Form::Rdb {
            if let Some(at) = expires_at_ms {
                out.buffer.push(opcode::EXPIRE_MS);
                out.buffer.extend(at.to_le_bytes());
            }
            return put_head(&mut out.buffer, name, body).chunks(BUFFER_BYTES).try_for_each(
                |part| {
                    out.buffer.extend_from_slice(part);
                    out.spill()
                },
            );
        }
        let mut emit = |words: &[&[u8]]| {
            put_command(&mut out.buffer, words);
            out.spill()
        };
        Script::new(name, expires_at_ms, &mut emit).finish_with(body).map_err(|fault| match fault {
            Fault::Malformed => unreadable(),
            Fault::Io(error) => error,
        })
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

    /// Adds a search index, by the arguments of its FT.CREATE from the name on.
    pub fn index(&mut self, arguments: &[&[u8]]) -> io::Result<()> {
        if self.form == Form::Commands {
            self.select(0);
            put_command(&mut self.out.buffer, &[&[b"FT.CREATE".as_slice()], arguments].concat());
            return self.out.spill();
        }
        if !std::mem::replace(&mut self.has_indexes, true) {
            self.note(INDEXES)?;
        }
        let mut array = Vec::new();
        put_command(&mut array, arguments);
        self.note(Note::Index(&array))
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
            Destination::Memory => (),
        }
        Ok(self.keys)
    }

    /// Adds the number of keys and the checksum.
    pub(crate) fn put_end(&mut self) -> io::Result<()> {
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

/// Appends the start of a key's record in an RDB file. Returns the bytes that complete it.
fn put_head<'b>(out: &mut Vec<u8>, name: &[u8], body: Body<'b>) -> &'b [u8] {
    match body {
        Body::Plain(form, rest) => {
            out.push(form.byte());
            put_string(out, name);
            rest
        }
        Body::Module(row, fields) => {
            out.push(rdb::MODULE);
            put_string(out, name);
            put_length(out, row.id.number());
            fields
        }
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
    /// The bytes stay in the buffer.
    Memory,
}

impl Destination {
    /// The file, if its bytes can still be changed.
    fn temporary(&self) -> Option<&File> {
        if let Self::Plain(sink) = self { sink.temporary() } else { None }
    }
}

impl Output {
    /// Writes the buffer if it is full.
    fn spill(&mut self) -> io::Result<()> {
        if self.buffer.len() >= BUFFER_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.file {
            Destination::Plain(file) => file.write_all(&self.buffer)?,
            Destination::Compressed(compressor) => compressor.write_all(&self.buffer)?,
            Destination::Memory => return Ok(()),
        }
        self.sum = checksum(self.sum, &self.buffer);
        self.buffer.clear();
        Ok(())
    }
}

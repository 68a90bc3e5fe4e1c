//! The commands that create one key, from its value in the format of Redis.
//!
//! They replace an older key, so a load can be repeated. Unlike RESTORE, they take values of any
//! size, and work in eventual keyspaces and in old servers. Only the value of a module, such as a
//! JSON document, is one RESTORE: it cannot be split, and a refusal then leaves the older key.

mod stream;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{self, Read};

use driftless_core::bytes::Malformed;
use driftless_core::command::types::ModuleType;
use driftless_core::rdb::{Chunk, Form, HashField, Payload, Sink, Source, put_module_payload};

use crate::backup::{invalid, stream_parts};

/// Bytes of values in one command: half of the smallest request that a node may be limited to. Only
/// a single element exceeds them.
pub(super) const PART_BYTES: usize = 512 << 10;
/// Largest number of elements in one command.
const ELEMENTS: usize = 1_000;
/// The longest string, as in Redis.
pub(super) const STRING_BYTES: usize = 512 << 20;

/// Takes the words of a command.
pub(super) type Emit<'a> = dyn FnMut(&[&[u8]]) -> io::Result<()> + 'a;

/// Why a value did not become commands.
#[derive(Debug)]
pub(super) enum Fault {
    Malformed,
    Io(io::Error),
}

impl Fault {
    /// The error, with this text for malformed bytes.
    pub(super) fn or(self, malformed: impl Into<String>) -> io::Error {
        match self {
            Self::Malformed => invalid(malformed),
            Self::Io(error) => error,
        }
    }
}

impl From<Malformed> for Fault {
    fn from(_: Malformed) -> Self {
        Self::Malformed
    }
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// The value in a payload of DUMP.
#[derive(Clone, Copy)]
pub(super) enum Body<'a> {
    Plain(Form, &'a [u8]),
    /// The fields behind the id of a module.
    Module(&'static ModuleType, &'a [u8]),
}

impl<'a> Body<'a> {
    pub(super) fn of(payload: &'a [u8]) -> Result<Self, Malformed> {
        let payload = Payload::open(payload)?;
        if let Some((id, fields)) = payload.module() {
            return Ok(Self::Module(ModuleType::of_id(id).ok_or(Malformed)?, fields.rest()));
        }
        payload.body().map(|(form, body)| Self::Plain(form, body))
    }
}

/// The commands for one key.
pub(super) struct Script<'a, 'e> {
    key: &'a [u8],
    emit: &'a mut Emit<'e>,
    progress: Progress,
}

/// How far the commands for a key are.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The deadline, until a command has carried it.
    expires_at: Option<u64>,
    has_begun: bool,
    /// The bytes of a string that wait for their command.
    text: Option<Vec<u8>>,
    batch: Batch,
    stream: Option<stream::Progress>,
}

impl Progress {
    pub(super) fn new(expires_at: Option<u64>) -> Self {
        Self { expires_at: expires_at.map(deadline), ..Self::default() }
    }
}

/// Elements that wait for their command.
#[derive(Debug, Default)]
struct Batch {
    command: &'static str,
    words: Vec<Vec<u8>>,
    elements: usize,
    bytes: usize,
    /// The names of fields, by their deadlines.
    deadlines: BTreeMap<u64, Vec<Vec<u8>>>,
}

impl<'a, 'e> Script<'a, 'e> {
    pub(super) fn new(key: &'a [u8], expires_at: Option<u64>, emit: &'a mut Emit<'e>) -> Self {
        Self::resume(key, Progress::new(expires_at), emit)
    }

    /// Goes on after [`Script::suspend`].
    pub(super) fn resume(key: &'a [u8], progress: Progress, emit: &'a mut Emit<'e>) -> Self {
        Self { key, emit, progress }
    }

    pub(super) fn suspend(self) -> Progress {
        self.progress
    }

    /// Adds the body of the value. A list, set, sorted set or hash may come as several bodies.
    pub(super) fn add(&mut self, form: Form, body: &[u8]) -> Result<(), Fault> {
        if is_stream(form) { self.add_stream(form, || body) } else { decode(form, body, self) }
    }

    /// Adds the body of a stream, which `open` gives from its first byte on.
    pub(super) fn add_stream<R: Read>(
        &mut self,
        form: Form,
        open: impl Fn() -> R,
    ) -> Result<(), Fault> {
        stream_parts::each(form, open, &mut |part| self.stream_part(part))
    }

    /// Adds the whole value, and emits the last commands.
    pub(super) fn finish_with(mut self, body: Body<'_>) -> Result<(), Fault> {
        match body {
            Body::Plain(form, body) => self.add(form, body).and_then(|()| self.finish()),
            Body::Module(row, fields) => {
                let mut payload = Vec::new();
                put_module_payload(&mut payload, row.id, &module_text(fields)?);
                self.restore(&payload)
            }
        }
    }

    /// Emits the whole value as one command.
    pub(super) fn restore(mut self, payload: &[u8]) -> Result<(), Fault> {
        let time = self.progress.expires_at.unwrap_or(0).to_string();
        self.command("RESTORE", &[time.as_bytes(), payload, b"REPLACE", b"ABSTTL"])
    }

    /// Emits the last commands.
    pub(super) fn finish(mut self) -> Result<(), Fault> {
        self.flush_text(true)?;
        self.flush()?;
        self.finish_stream()?;
        match self.progress.expires_at {
            Some(at) if self.progress.has_begun => self.command("PEXPIREAT", &[at.to_string()]),
            _ => Ok(()),
        }
    }

    /// Emits a command. The key stands between the words of `name` and the rest.
    fn command<A: AsRef<[u8]>>(&mut self, name: &str, rest: &[A]) -> Result<(), Fault> {
        let start = name.split(' ').map(str::as_bytes).chain([self.key]);
        let words: Vec<&[u8]> = start.chain(rest.iter().map(AsRef::as_ref)).collect();
        Ok((self.emit)(&words)?)
    }

    fn begin(&mut self) -> Result<(), Fault> {
        if std::mem::replace(&mut self.progress.has_begun, true) {
            return Ok(());
        }
        self.command::<&str>("DEL", &[])
    }

    /// Adds the next bytes of a string.
    fn string(&mut self, mut bytes: &[u8]) -> Result<(), Fault> {
        loop {
            let text = self.progress.text.get_or_insert_default();
            let (part, rest) = bytes.split_at(bytes.len().min(PART_BYTES - text.len()));
            text.extend_from_slice(part);
            if rest.is_empty() {
                return Ok(());
            }
            self.flush_text(false)?;
            bytes = rest;
        }
    }

    fn flush_text(&mut self, is_last: bool) -> Result<(), Fault> {
        let Some(text) = self.progress.text.take() else { return Ok(()) };
        if std::mem::replace(&mut self.progress.has_begun, true) {
            return self.command("APPEND", &[text]);
        }
        match self.progress.expires_at.take_if(|_| is_last) {
            Some(at) => self.command("SET", &[&text[..], b"PXAT", at.to_string().as_bytes()]),
            None => self.command("SET", &[text]),
        }
    }

    fn element(&mut self, command: &'static str, words: &[&[u8]]) -> Result<(), Fault> {
        let bytes = words.iter().map(|word| word.len()).sum::<usize>();
        let batch = &self.progress.batch;
        if batch.elements == ELEMENTS || batch.bytes + bytes > PART_BYTES {
            self.flush()?;
        }
        let batch = &mut self.progress.batch;
        batch.words.extend(words.iter().map(|word| word.to_vec()));
        batch.command = command;
        batch.elements += 1;
        batch.bytes += bytes;
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Fault> {
        let Batch { command, words, deadlines, .. } = std::mem::take(&mut self.progress.batch);
        if words.is_empty() {
            return Ok(());
        }
        self.begin()?;
        self.command(command, &words)?;
        deadlines.into_iter().try_for_each(|(at, names)| {
            let start = [at.to_string(), "FIELDS".to_owned(), names.len().to_string()];
            self.command("HPEXPIREAT", &[start.map(String::into_bytes).to_vec(), names].concat())
        })
    }
}

impl Sink for Script<'_, '_> {
    type Error = Fault;

    fn take(&mut self, chunk: Chunk<'_>) -> Result<(), Fault> {
        match chunk {
            Chunk::String(string) => self.string(string),
            Chunk::Element(element) => self.element("RPUSH", &[element]),
            Chunk::Member(member) => self.element("SADD", &[member]),
            Chunk::Scored(member, score) => {
                self.element("ZADD", &[format!("{score:?}").as_bytes(), member])
            }
            Chunk::Field(HashField { name, value, expires_at }) => {
                self.element("HSET", &[name, value])?;
                if let Some(at) = expires_at {
                    self.progress.batch.deadlines.entry(at).or_default().push(name.to_vec());
                }
                Ok(())
            }
            _ => unreachable!("a stream comes in parts"),
        }
    }

    fn allow(&mut self, bytes: usize) -> Result<(), Fault> {
        allow(bytes)
    }
}

/// Shows each chunk to a function.
pub(super) struct Survey<F>(pub(super) F);

impl<F: FnMut(Chunk<'_>)> Sink for Survey<F> {
    type Error = Fault;

    fn take(&mut self, chunk: Chunk<'_>) -> Result<(), Fault> {
        self.0(chunk);
        Ok(())
    }

    fn allow(&mut self, bytes: usize) -> Result<(), Fault> {
        allow(bytes)
    }
}

/// Passes a body to a sink. No byte may follow the value.
pub(super) fn decode(
    form: Form,
    body: &[u8],
    sink: &mut impl Sink<Error = Fault>,
) -> Result<(), Fault> {
    let mut source = Source::new(body);
    source.value(form, sink)?;
    if source.rest().is_empty() { Ok(()) } else { Err(Fault::Malformed) }
}

/// The text in the fields of a module's value. No byte may follow them.
pub(super) fn module_text(fields: &[u8]) -> Result<Cow<'_, [u8]>, Fault> {
    let mut source = Source::new(fields);
    let text = source.module_string(&mut Survey(|_: Chunk<'_>| ()))?;
    if source.rest().is_empty() { Ok(text) } else { Err(Fault::Malformed) }
}

/// Whether it is any form of a stream.
#[doc(hidden)]
pub fn is_stream(form: Form) -> bool {
    matches!(form, Form::Stream | Form::Stream2 | Form::Stream3 | Form::Stream4 | Form::Stream5)
}

/// A deadline that a server takes. It refuses 0, and numbers that are negative as an `i64`.
pub(super) fn deadline(at: u64) -> u64 {
    at.cast_signed().max(1).cast_unsigned()
}

pub(super) fn allow(bytes: usize) -> Result<(), Fault> {
    if bytes <= STRING_BYTES { Ok(()) } else { Err(Fault::Malformed) }
}

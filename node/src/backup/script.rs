//! The commands that create one key, from its value in the format of Redis.
//!
//! They replace an older key, so a load can be repeated. Unlike RESTORE, they take values of any
//! size, and work in eventual keyspaces and in old servers. Only the value of a module, such as a
//! JSON document, is one RESTORE: it cannot be split, and a refusal then leaves the older key.

mod stream;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;

use driftless_core::bytes::Malformed;
use driftless_core::command::types::ModuleType;
use driftless_core::rdb::{Form, HashField, Payload, Piece, Sink, Source, put_module_payload};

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
    /// The deadline, until a command has carried it.
    expires_at: Option<u64>,
    emit: &'a mut Emit<'e>,
    has_begun: bool,
    batch: Batch,
}

/// Elements that wait for their command.
#[derive(Default)]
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
        // A server refuses 0, and numbers that are negative as an `i64`.
        let expires_at = expires_at.map(|at| at.cast_signed().max(1).cast_unsigned());
        Self { key, expires_at, emit, has_begun: false, batch: Batch::default() }
    }

    /// Adds the body of the value. A list, set, sorted set or hash may come as several bodies.
    pub(super) fn add(&mut self, form: Form, body: &[u8]) -> Result<(), Fault> {
        if is_stream(form) {
            self.begin()?;
            return stream::add(self, form, body);
        }
        decode(form, body, self)
    }

    /// Adds the whole value, and emits the last commands.
    pub(super) fn finish_with(mut self, body: Body<'_>) -> Result<(), Fault> {
        match body {
            Body::Plain(form, body) => self.add(form, body)?,
            Body::Module(row, fields) => {
                let mut payload = Vec::new();
                put_module_payload(&mut payload, row.id, &module_text(fields)?);
                let time = self.expires_at.take().unwrap_or(0).to_string();
                self.command("RESTORE", &[time.as_bytes(), &payload, b"REPLACE", b"ABSTTL"])?;
            }
        }
        self.finish()
    }

    /// Emits the last commands.
    pub(super) fn finish(mut self) -> Result<(), Fault> {
        self.flush()?;
        match self.expires_at {
            Some(at) if self.has_begun => self.command("PEXPIREAT", &[at.to_string()]),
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
        if std::mem::replace(&mut self.has_begun, true) {
            return Ok(());
        }
        self.command::<&str>("DEL", &[])
    }

    fn string(&mut self, string: &[u8]) -> Result<(), Fault> {
        self.has_begun = true;
        let (first, rest) = string.split_at(string.len().min(PART_BYTES));
        match self.expires_at.take_if(|_| rest.is_empty()) {
            Some(at) => self.command("SET", &[first, b"PXAT", at.to_string().as_bytes()])?,
            None => self.command("SET", &[first])?,
        }
        rest.chunks(PART_BYTES).try_for_each(|part| self.command("APPEND", &[part]))
    }

    fn element(&mut self, command: &'static str, words: &[&[u8]]) -> Result<(), Fault> {
        let bytes = words.iter().map(|word| word.len()).sum::<usize>();
        if self.batch.elements == ELEMENTS || self.batch.bytes + bytes > PART_BYTES {
            self.flush()?;
        }
        let batch = &mut self.batch;
        batch.words.extend(words.iter().map(|word| word.to_vec()));
        batch.command = command;
        batch.elements += 1;
        batch.bytes += bytes;
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Fault> {
        let Batch { command, words, deadlines, .. } = std::mem::take(&mut self.batch);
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

    fn take(&mut self, piece: Piece<'_>) -> Result<(), Fault> {
        match piece {
            Piece::String(string) => self.string(string),
            Piece::Element(element) => self.element("RPUSH", &[element]),
            Piece::Member(member) => self.element("SADD", &[member]),
            Piece::Scored(member, score) => {
                self.element("ZADD", &[format!("{score:?}").as_bytes(), member])
            }
            Piece::Field(HashField { name, value, expires_at }) => {
                self.element("HSET", &[name, value])?;
                if let Some(at) = expires_at {
                    self.batch.deadlines.entry(at).or_default().push(name.to_vec());
                }
                Ok(())
            }
            _ => unreachable!("streams have a sink of their own"),
        }
    }

    fn allow(&mut self, bytes: usize) -> Result<(), Fault> {
        allow(bytes)
    }
}

/// Shows each piece to a function.
pub(super) struct Survey<F>(pub(super) F);

impl<F: FnMut(Piece<'_>)> Sink for Survey<F> {
    type Error = Fault;

    fn take(&mut self, piece: Piece<'_>) -> Result<(), Fault> {
        self.0(piece);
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
    let text = source.module_string(&mut Survey(|_: Piece<'_>| ()))?;
    if source.rest().is_empty() { Ok(text) } else { Err(Fault::Malformed) }
}

pub(super) fn is_stream(form: Form) -> bool {
    matches!(form, Form::Stream | Form::Stream2 | Form::Stream3 | Form::Stream4 | Form::Stream5)
}

fn allow(bytes: usize) -> Result<(), Fault> {
    if bytes <= STRING_BYTES { Ok(()) } else { Err(Fault::Malformed) }
}

//! Writes the keys whose values come in parts.
//!
//! Commands leave as the parts come. But an RDB file has the size of a value before its elements,
//! and so has the RESTORE of a document. Those values pass through a [`Spool`].

use std::io::{self, Write as _};

use driftless_core::command::contents::{Dumped, LargeKey, Part};
use driftless_core::command::types::ModuleType;
use driftless_core::rdb::{
    self, Chunk, Sink as _, StreamAssembly, checksum, module_frame, put_length, put_score,
};
use driftless_core::store::Type;

use super::{Form, Output, Writer};
use crate::backup::frame::Framer;
use crate::backup::script::{self, Fault, Script};
use crate::backup::spool::Spool;
use crate::backup::version;

/// A key of which some parts have come.
#[derive(Debug)]
pub(super) struct OpenKey {
    name: Vec<u8>,
    value_type: Type,
    expires_at: Option<u64>,
    value: OpenValue,
}

#[derive(Debug)]
enum OpenValue {
    Commands(script::Progress),
    Spooled(Spooled),
}

/// The elements of a value as an RDB file has them, except that each field of a hash begins with
/// its deadline, or with 0.
#[derive(Debug, Default)]
struct Spooled {
    spool: Spool,
    count: u64,
    /// The earliest deadline of a field.
    earliest: Option<u64>,
    stream: StreamAssembly,
    scratch: Vec<u8>,
}

impl Writer {
    /// Adds the next part of the keys. Nothing else may be added within a large key.
    pub(in crate::backup) fn part(&mut self, part: Part<'_>) -> Result<(), Fault> {
        let key = match part {
            Part::Whole(Dumped { key, payload, expires_at }) => {
                return Ok(self.key(key.keyspace.0, key.name, payload, expires_at)?);
            }
            Part::End => return self.open.take().map_or(Ok(()), |key| self.close(*key)),
            Part::Chunk(key, _) | Part::Stream(key, _) => key,
        };
        if self.open.is_none() {
            self.open = Some(Box::new(self.open(key)?));
        }
        let OpenKey { name, value, .. } = &mut **self.open.as_mut().expect("it was just opened");
        match value {
            OpenValue::Spooled(spooled) => spooled.add(part),
            OpenValue::Commands(progress) => {
                let mut emit = |words: &[&[u8]]| self.out.command(words);
                let mut script = Script::resume(name, std::mem::take(progress), &mut emit);
                match part {
                    Part::Chunk(_, chunk) => script.take(chunk)?,
                    Part::Stream(_, part) => script.stream_part(part)?,
                    Part::Whole(_) | Part::End => unreachable!("they are written already"),
                }
                *progress = script.suspend();
                Ok(())
            }
        }
    }

    fn open(
        &mut self,
        LargeKey { key, value_type, expires_at }: LargeKey<'_>,
    ) -> io::Result<OpenKey> {
        let is_module = ModuleType::of(value_type).is_some();
        self.begin_key(key.keyspace.0, is_module, expires_at)?;
        let value = if self.form == Form::Commands && !is_module {
            OpenValue::Commands(script::Progress::new(expires_at))
        } else {
            let spool = Spool::new(self.spool_folder.clone());
            OpenValue::Spooled(Spooled { spool, ..Spooled::default() })
        };
        Ok(OpenKey { name: key.name.to_vec(), value_type, expires_at, value })
    }

    fn close(
        &mut self,
        OpenKey { name, value_type, expires_at, value }: OpenKey,
    ) -> Result<(), Fault> {
        match (value, ModuleType::of(value_type)) {
            (OpenValue::Commands(progress), _) => {
                Script::resume(&name, progress, &mut |words| self.out.command(words)).finish()
            }
            (OpenValue::Spooled(Spooled { spool, .. }), Some(row)) => {
                self.needs = self.needs.max(version::MODULES);
                Ok(match self.form {
                    Form::Commands => restore_module(&mut self.out, &name, expires_at, row, &spool),
                    Form::Rdb => put_module(&mut self.out, &name, row, &spool),
                }?)
            }
            (OpenValue::Spooled(spooled), None) => {
                let form =
                    spooled.write(&mut self.out, &name, value_type, self.keeps_active_times)?;
                self.needs = self.needs.max(form.version());
                Ok(())
            }
        }
    }
}

impl Spooled {
    fn add(&mut self, part: Part<'_>) -> Result<(), Fault> {
        self.count += 1;
        match part {
            Part::Chunk(_, Chunk::String(bytes)) => self.spool.push(bytes)?,
            Part::Chunk(_, Chunk::Element(string) | Chunk::Member(string)) => {
                self.string(string)?;
            }
            Part::Chunk(_, Chunk::Scored(member, score)) => {
                self.string(member)?;
                put_score(&mut self.scratch, score);
            }
            Part::Chunk(_, Chunk::Field(field)) => {
                self.earliest = self.earliest.into_iter().chain(field.expires_at).min();
                put_length(&mut self.scratch, field.expires_at.unwrap_or(0));
                self.string(field.name)?;
                self.string(field.value)?;
            }
            Part::Stream(_, part) => self.stream.take(part, &mut self.scratch)?,
            _ => unreachable!("a large value has no other parts"),
        }
        Ok(self.push_scratch()?)
    }

    fn string(&mut self, string: &[u8]) -> io::Result<()> {
        put_length(&mut self.scratch, string.len() as u64);
        self.push_scratch()?;
        self.spool.push(string)
    }

    fn push_scratch(&mut self) -> io::Result<()> {
        self.spool.push(&self.scratch).map(|()| self.scratch.clear())
    }

    /// Writes the record of the key, and returns the form of its value.
    fn write(
        self,
        out: &mut Output,
        name: &[u8],
        value_type: Type,
        keeps_active_times: bool,
    ) -> Result<rdb::Form, Fault> {
        let Self { spool, count, earliest, stream, .. } = self;
        let behind = |length| {
            let mut start = Vec::new();
            put_length(&mut start, length);
            vec![(start, 0..spool.len())]
        };
        let (form, sections) = match value_type {
            Type::String => (rdb::Form::String, behind(spool.len())),
            Type::List => (rdb::Form::List, behind(count)),
            Type::Set => (rdb::Form::Set, behind(count)),
            Type::SortedSet => (rdb::Form::Zset, behind(count)),
            Type::Stream => stream.finish(keeps_active_times),
            Type::Hash => return put_hash(out, name, count, earliest, &spool),
            Type::Json => unreachable!("the value of a module has no form"),
        };
        out.begin_record(form.byte(), name)?;
        for (bytes, range) in sections {
            out.write_all(&bytes)?;
            io::copy(&mut spool.reader(range), out)?;
        }
        Ok(form)
    }
}

/// Each deadline becomes its distance from the earliest one, plus 1.
fn put_hash(
    out: &mut Output,
    name: &[u8],
    count: u64,
    earliest: Option<u64>,
    spool: &Spool,
) -> Result<rdb::Form, Fault> {
    let form = if earliest.is_some() { rdb::Form::HashMetadata } else { rdb::Form::Hash };
    out.begin_record(form.byte(), name)?;
    out.buffer.extend(earliest.into_iter().flat_map(u64::to_le_bytes));
    put_length(&mut out.buffer, count);
    let mut reader = spool.reader(0..spool.len());
    let mut fields = Framer::new(&mut reader);
    for _ in 0..count {
        let deadline = fields.length()?;
        if let Some(earliest) = earliest {
            put_length(&mut out.buffer, deadline.checked_sub(earliest).map_or(0, |it| it + 1));
        }
        for _name_and_value in 0..2 {
            let len = fields.length()?;
            put_length(&mut out.buffer, len);
            fields.each_chunk(len, |chunk| out.write_all(chunk))?;
        }
    }
    Ok(form)
}

fn put_module(out: &mut Output, name: &[u8], row: &ModuleType, text: &Spool) -> io::Result<()> {
    let [before, behind] = module_frame(row.id, text.len());
    out.begin_record(rdb::MODULE, name)?;
    out.write_all(&before)?;
    io::copy(&mut text.reader(0..text.len()), out)?;
    out.write_all(&behind)
}

/// Writes the RESTORE that [`Script`] emits for a small value.
fn restore_module(
    out: &mut Output,
    name: &[u8],
    expires_at: Option<u64>,
    row: &ModuleType,
    text: &Spool,
) -> io::Result<()> {
    const SUM_BYTES: usize = 8;
    let [mut before, mut behind] = module_frame(row.id, text.len());
    before.insert(0, rdb::MODULE);
    behind.extend(version::MODULES.0.to_le_bytes());
    let time = expires_at.map_or(0, script::deadline).to_string();
    out.write_all(b"*6\r\n")?;
    [b"RESTORE", name, time.as_bytes()].into_iter().try_for_each(|word| out.word(word))?;
    write!(out, "${}\r\n", text.len() + (before.len() + behind.len() + SUM_BYTES) as u64)?;
    let mut sum = 0;
    let mut put = |bytes: &[u8]| {
        sum = checksum(sum, bytes);
        out.write_all(bytes)
    };
    put(&before)?;
    Framer::new(&mut text.reader(0..text.len())).each_chunk(text.len(), &mut put)?;
    put(&behind)?;
    out.write_all(&sum.to_le_bytes())?;
    out.write_all(b"\r\n")?;
    out.word(b"REPLACE")?;
    out.word(b"ABSTTL")
}

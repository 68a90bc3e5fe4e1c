//! `driftless cli --save FILE`: writes a backup of a running server.
//!
//! A cluster gives one [`moment`] of all keys. For other servers, a scan saves each key as it was
//! at some moment of the save. A key that existed all the time is in the file. Fields with
//! deadlines are the exception: see [`fields`].

mod fields;
mod interruption;
mod moment;
mod shared;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::process::ExitCode;
use std::thread::sleep;
use std::time::Duration;

use driftless::backup::{Form, Format, Writer};
use driftless::reply;
use driftless::reply::value::{Shape, elements, is_wrong_type};
use driftless_core::ids::KEYSPACES;
use driftless_core::rdb::{self, HashField};
use driftless_core::store::Type;
use serde_json::json;

use super::progress::{Progress, Unit};
use super::reader::{Batch, Reader, Value};
use crate::app::connect::resp::{Connection, Reply};
use crate::app::data::export::INCOMPLETE;
use crate::app::shell::cli::Cli;
use interruption::Interruption;

/// Bytes of commands that are sent before their replies are read. Sockets have room for them.
const SENT_BYTES: usize = 16 << 10;
/// Attempts to read a key that changes meanwhile, or whose leader is unknown.
const TRIES: u32 = 100;
/// The same for a large key, whose attempts cost more.
const LARGE_TRIES: u32 = 5;
/// Pause before the next attempt.
const PAUSE: Duration = Duration::from_millis(200);

/// Largest number of elements that one command asks for.
const ELEMENTS: usize = 1_000;

/// A key with its value and its deadline, if it has one.
struct Entry {
    key: Vec<u8>,
    shape: Shape,
    /// See [`elements`]. A stream has one: its payload of DUMP.
    elements: Vec<Vec<u8>>,
    ends_at: Option<u64>,
    /// The deadlines of the fields of a hash, as far as they have any.
    fields_end: BTreeMap<Vec<u8>, u64>,
}

/// Saves all keyspaces to a file; `-` is the standard output.
pub(crate) fn run(cli: &Cli, mut connection: Connection, path: &Path) -> ExitCode {
    let to_stdout = path.as_os_str() == "-";
    let as_json = cli.json;
    let mut failure = ExitCode::FAILURE;
    let outcome = Interruption::watch().and_then(|interruption| {
        let outcome = save(cli, &mut connection, path, &interruption);
        if interruption.has_come() {
            failure = interruption::EXIT_CODE.into();
        }
        outcome
    });
    match outcome {
        Ok((keys, is_complete)) => {
            if as_json && !to_stdout {
                say!("{}", json!({"keys": keys}));
            } else if !to_stdout {
                say!("{keys} keys are saved in {}", path.display());
            }
            if is_complete {
                return ExitCode::SUCCESS;
            }
            eprintln!("Error: the backup is incomplete: a warning above says what it lacks");
            INCOMPLETE.into()
        }
        Err(error) => {
            eprintln!("Error: {}: {error}", path.display());
            failure
        }
    }
}

/// The format that the flags ask for, or else the name.
fn format(cli: &Cli, path: &Path) -> Format {
    let named = Format::of_name(path);
    let form = match cli.format.as_deref() {
        Some("rdb") => Form::Rdb,
        Some(_) => Form::Commands,
        None => named.form,
    };
    Format { form, compressed: named.compressed || cli.compress }
}

/// Returns the number of keys, and whether the backup has all functions, indexes and users.
fn save(
    cli: &Cli,
    connection: &mut Connection,
    path: &Path,
    interruption: &Interruption,
) -> io::Result<(u64, bool)> {
    let progress = Progress::new("saving", Unit::Keys, "the file");
    let endpoint = cli.s3_endpoint.as_deref();
    let now = driftless::system::clock::wall();
    let mut writer = Writer::create_via(endpoint, path, format(cli, path), now.0)?;
    progress.wait_for("the server or the file");
    let mut is_complete = true;
    if !moment::save(connection, cli.eventual_only, &mut writer, &progress, interruption)? {
        scan(connection, &mut writer, &progress, interruption)?;
        is_complete &= shared::save_functions(connection, &mut writer, &progress)?;
        is_complete &= shared::save_indexes(connection, &mut writer, &progress)?;
        is_complete &= shared::save_users(connection, &mut writer, &progress)?;
        shared::save_settings(connection, &mut writer, &progress)?;
    }
    progress.wait_for("the file");
    interruption.check()?;
    Ok((writer.finish()?, is_complete))
}

/// Saves the keys of all keyspaces with commands that any server has.
fn scan(
    connection: &mut Connection,
    writer: &mut Writer,
    progress: &Progress,
    interruption: &Interruption,
) -> io::Result<()> {
    let mut reader = Reader::new("the server");
    reader.insist();
    reader.greet(connection)?;
    let mut scan = Scan { connection, reader, writer, progress, interruption };
    (0..KEYSPACES).try_for_each(|keyspace| scan.keyspace(keyspace))?;
    let evicted = scan.reader.evicted(scan.connection)?;
    if evicted > 0 {
        progress.say(&format!("Warning: keys that the server evicted meanwhile: {evicted}"));
    }
    Ok(())
}

struct Scan<'a> {
    connection: &'a mut Connection,
    reader: Reader,
    writer: &'a mut Writer,
    progress: &'a Progress,
    interruption: &'a Interruption,
}

impl Scan<'_> {
    fn keyspace(&mut self, keyspace: u8) -> io::Result<()> {
        let mut cursor = Some("0".to_owned());
        while let Some(from) = cursor {
            let keys;
            (cursor, keys) =
                patiently(|| self.reader.scan(self.connection, keyspace.into(), &from))?;
            self.page(keyspace, keys)?;
        }
        Ok(())
    }

    fn page(&mut self, keyspace: u8, mut keys: Vec<Vec<u8>>) -> io::Result<()> {
        for _ in 0..TRIES {
            let mut queue =
                patiently(|| self.reader.queue(self.connection, keyspace.into(), &keys))?;
            keys.clear();
            while let Some(batch) = self.reader.next_batch(self.connection, &mut queue)? {
                self.interruption.check()?;
                if batch.is_large {
                    self.large(keyspace, &batch)?;
                    continue;
                }
                for entry in look(self.connection, batch.keys, &mut keys)? {
                    self.writer.key(keyspace, &entry.key, &entry.payload()?, entry.ends_at)?;
                    self.progress.advance(1);
                }
            }
            if keys.is_empty() {
                return Ok(());
            }
            sleep(PAUSE);
        }
        let why =
            "some keys have no leader, or their deadlines change faster than they can be read";
        Err(io::Error::other(why))
    }

    fn large(&mut self, keyspace: u8, batch: &Batch) -> io::Result<()> {
        let key = &batch.keys[0];
        let failure =
            |why: &str| io::Error::other(format!("key \"{}\": {why}", key.escape_ascii()));
        match self.large_value(batch)? {
            Value::Missing => Ok(()),
            Value::Present(dump) => {
                self.progress.advance(1);
                let ends_at = dump.expires_at.map(i64::cast_unsigned);
                self.writer.key(keyspace, key, &dump.payload, ends_at)
            }
            Value::Unreadable(why) => Err(failure(&why)),
            Value::Changed => Err(failure("it changes faster than it can be read")),
        }
    }

    /// Reads a large key in chunks. If it keeps changing, the last try reads it whole: a backup
    /// without it would be worse than the evictions.
    fn large_value(&mut self, batch: &Batch) -> io::Result<Value> {
        for _ in 1..LARGE_TRIES {
            match patiently(|| self.reader.read(self.connection, batch))?.remove(0) {
                Value::Changed => sleep(PAUSE),
                value => return Ok(value),
            }
            self.interruption.check()?;
        }
        self.progress.say(&format!(
            "Warning: key \"{}\" changes faster than its pieces can be read, so it is read whole. \
             The server lacks the memory for that, and may evict keys or refuse writes meanwhile",
            batch.keys[0].escape_ascii()
        ));
        Ok(patiently(|| self.reader.read_whole(self.connection, batch))?.remove(0))
    }
}

/// Repeats an attempt after errors that pass, such as a missing leader.
fn patiently<T>(mut attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for _ in 0..TRIES {
        match attempt() {
            Err(error) if reply::is_for_now(&error.to_string()) => sleep(PAUSE),
            outcome => return outcome,
        }
    }
    attempt()
}

/// Reads keys; those that are gone are left out. The value is read between two reads of the
/// deadline. If both deadlines are equal, the value had that deadline.
fn look(
    connection: &mut Connection,
    keys: Vec<Vec<u8>>,
    again: &mut Vec<Vec<u8>>,
) -> io::Result<Vec<Entry>> {
    let keys = with_types(connection, keys, again)?;
    let mut found = Vec::with_capacity(keys.len());
    let commands = keys.iter().flat_map(|(key, shape)| {
        let deadline = || vec![b"PEXPIRETIME", &key[..]];
        let is_stream = matches!(shape, Shape::Plain(Type::Stream));
        let read = if is_stream { vec![b"DUMP", &key[..]] } else { shape.read_command(key) };
        [deadline(), read, deadline()]
    });
    let mut replies = connection.call_many(commands)?.into_iter();
    let mut next = || replies.next().ok_or_else(unexpected);
    for (key, shape) in keys {
        let all = (next()?, next()?, next()?);
        let has_new_type = matches!(&all.1, Reply::Error(text) if is_wrong_type(text));
        if has_new_type || [&all.0, &all.1, &all.2].into_iter().any(is_for_now) {
            again.push(key);
            continue;
        }
        let elements = elements(refused(all.1)?).ok_or_else(unexpected)?;
        match (refused(all.0)?, refused(all.2)?) {
            // The key was gone when its value was read.
            _ if elements.is_empty() => (),
            (Reply::Integer(before), Reply::Integer(after)) if before == after && after >= -1 => {
                let ends_at = u64::try_from(after).ok();
                let fields_end = BTreeMap::new();
                found.push(Entry { key, shape, elements, ends_at, fields_end });
            }
            (Reply::Integer(_), Reply::Integer(_)) => again.push(key),
            _ => return Err(unexpected()),
        }
    }
    fields::add_deadlines(connection, found, again)
}

/// The keys that exist, with their types.
fn with_types(
    connection: &mut Connection,
    keys: Vec<Vec<u8>>,
    again: &mut Vec<Vec<u8>>,
) -> io::Result<Vec<(Vec<u8>, Shape)>> {
    let types = connection.call_many(keys.iter().map(|key| [b"TYPE", &key[..]]))?;
    let mut found = Vec::with_capacity(keys.len());
    for (key, reply) in keys.into_iter().zip(types) {
        if is_for_now(&reply) {
            again.push(key);
            continue;
        }
        let Reply::Simple(name) = refused(reply)? else { return Err(unexpected()) };
        match Shape::named(&name) {
            Some(shape) => found.push((key, shape)),
            None if name == "none" => (),
            None => return Err(io::Error::other(format!("keys of type {name} cannot be saved"))),
        }
    }
    Ok(found)
}

impl Entry {
    /// The value as DUMP gives it.
    fn payload(&self) -> io::Result<Vec<u8>> {
        let count = self.elements.len();
        let all = self.elements.iter().map(Vec::as_slice);
        let pairs =
            || self.elements.as_chunks::<2>().0.iter().map(|pair| (&pair[0][..], &pair[1][..]));
        let mut payload = Vec::new();
        let out = &mut payload;
        let kind = match self.shape {
            Shape::Plain(kind) => kind,
            Shape::Module(row) => {
                rdb::put_module_payload(out, row.id, &self.elements.concat());
                return Ok(payload);
            }
        };
        match kind {
            Type::Stream => return Ok(self.elements.concat()),
            Type::Json => unreachable!("a document has the shape of a module"),
            Type::String => {
                rdb::put_payload(out, |out| {
                    rdb::put_text(out, all.clone().map(<[u8]>::len).sum(), all)
                });
            }
            Type::List => rdb::put_payload(out, |out| rdb::put_list(out, count, all)),
            Type::Set => rdb::put_payload(out, |out| rdb::put_set(out, count, all)),
            Type::Hash => {
                let field = |(name, value)| HashField {
                    name,
                    value,
                    expires_at: self.fields_end.get::<[u8]>(name).copied(),
                };
                rdb::put_payload(out, |out| rdb::put_hash(out, || pairs().map(field)));
            }
            Type::SortedSet => {
                let score =
                    |text| str::from_utf8(text).ok()?.parse().ok().filter(|it: &f64| !it.is_nan());
                let scored = pairs().map(|(member, text)| Some((member, score(text)?)));
                let scored = scored.collect::<Option<Vec<_>>>().ok_or_else(unexpected)?;
                rdb::put_payload(out, |out| {
                    rdb::put_sorted_set(out, scored.len(), scored.into_iter())
                });
            }
        }
        Ok(payload)
    }
}

/// Cuts elements into parts, each for one command. A part gets no more elements after `max` bytes.
/// `width`: the number of arguments that belong together.
fn parts(elements: &[Vec<u8>], width: usize, max: usize) -> impl Iterator<Item = &[Vec<u8>]> {
    let mut rest = elements;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fits = rest.chunks(width).take(ELEMENTS).take_while(|element| {
            let fits = bytes < max;
            bytes += element.iter().map(Vec::len).sum::<usize>();
            fits
        });
        let (part, later) = rest.split_at((fits.count() * width).min(rest.len()));
        rest = later;
        (!part.is_empty()).then_some(part)
    })
}

/// Whether a reply is an error that passes, such as a missing leader.
fn is_for_now(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if reply::is_for_now(text))
}

/// Turns an error of the server into an error of this program.
fn refused(reply: Reply) -> io::Result<Reply> {
    match reply {
        Reply::Error(text) => Err(io::Error::other(text)),
        reply => Ok(reply),
    }
}

fn unexpected() -> io::Error {
    io::Error::other("unexpected answer of the server")
}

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

use driftless::answer;
use driftless::backup::{Form, Format, Writer};
use driftless::value::{elements, kind_named, read_command};
use driftless_core::ids::KEYSPACES;
use driftless_core::rdb::{self, HashField};
use driftless_core::store::Kind;
use serde_json::json;

use super::super::resp::{Answer, Connection};
use super::Cli;
use super::progress::{Progress, Unit};
use interruption::Interruption;

/// Approximate number of keys in one SCAN.
const PAGE: &str = "1000";
/// Bytes of commands that are sent before their answers are read. Sockets have room for them.
const SENT_BYTES: usize = 16 << 10;
/// Approximate bytes of values in one batch, estimated by the largest value of the last batch.
const ANSWER_BYTES: usize = 16 << 20;
/// Attempts to read a key that changes meanwhile, or whose leader is unknown.
const TRIES: u32 = 100;
/// Pause before the next attempt.
const PAUSE: Duration = Duration::from_millis(200);

/// Largest number of elements that one command asks for.
const ELEMENTS: usize = 1_000;

/// A key with its value and its deadline, if it has one.
struct Entry {
    key: Vec<u8>,
    kind: Kind,
    /// See [`elements`]. A stream has one: its payload of DUMP.
    elements: Vec<Vec<u8>>,
    ends_at: Option<u64>,
    /// The deadlines of the fields of a hash, as far as they have any.
    fields_end: BTreeMap<Vec<u8>, u64>,
}

/// Saves all keyspaces to a file; `-` is the standard output.
pub(super) fn run(cli: &Cli, mut connection: Connection, path: &Path) -> ExitCode {
    let (to_stdout, as_json) = (path.as_os_str() == "-", cli.json);
    let mut failure = ExitCode::FAILURE;
    let outcome = Interruption::watch().and_then(|interruption| {
        let outcome = save(cli, &mut connection, path, &interruption);
        if interruption.has_come() {
            failure = interruption::EXIT_CODE.into();
        }
        outcome
    });
    match outcome {
        Ok(keys) => {
            if as_json && !to_stdout {
                say!("{}", json!({"keys": keys}));
            } else if !to_stdout {
                say!("{keys} keys are saved in {}", path.display());
            }
            ExitCode::SUCCESS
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

/// Returns the number of keys.
fn save(
    cli: &Cli,
    connection: &mut Connection,
    path: &Path,
    interruption: &Interruption,
) -> io::Result<u64> {
    let progress = Progress::new("saving", Unit::Keys, "the file");
    let (endpoint, now) = (cli.s3_endpoint.as_deref(), driftless::clock::wall());
    let mut writer = Writer::create_via(endpoint, path, format(cli, path), now.0)?;
    progress.wait_for("the server or the file");
    if !moment::save(connection, cli.eventual_only, &mut writer, &progress, interruption)? {
        scan(connection, &mut writer, &progress, interruption)?;
        shared::save_functions(connection, &mut writer, &progress)?;
        shared::save_users_and_settings(connection, &mut writer, &progress)?;
    }
    progress.wait_for("the file");
    interruption.check()?;
    writer.finish()
}

/// Saves the keys of all keyspaces with commands that any server has.
fn scan(
    connection: &mut Connection,
    writer: &mut Writer,
    progress: &Progress,
    interruption: &Interruption,
) -> io::Result<()> {
    let mut largest = 0;
    for keyspace in 0..KEYSPACES {
        refused(connection.call(&["SELECT", &keyspace.to_string()])?)?;
        let mut cursor = b"0".to_vec();
        loop {
            let (next, keys) = page(connection, &cursor)?;
            let mut left = Left { keys, again: Vec::new(), tries: 0 };
            while let Some(keys) = left.next(largest)? {
                interruption.check()?;
                largest = 0;
                for entry in look(connection, keys, &mut left.again)? {
                    writer.key(keyspace, &entry.key, &entry.payload()?, entry.ends_at)?;
                    largest = largest.max(entry.elements.iter().map(Vec::len).sum());
                    progress.advance(1);
                }
            }
            cursor = next;
            if cursor == b"0" {
                break;
            }
        }
    }
    Ok(())
}

/// The next cursor and keys.
fn page(connection: &mut Connection, cursor: &[u8]) -> io::Result<(Vec<u8>, Vec<Vec<u8>>)> {
    let mut tries = 0;
    let answer = loop {
        let answer = connection.call(&[b"SCAN", cursor, b"COUNT", PAGE.as_bytes()])?;
        if !is_for_now(&answer) || tries == TRIES {
            break refused(answer)?;
        }
        tries += 1;
        sleep(PAUSE);
    };
    let Answer::Array(parts) = answer else { return Err(unexpected()) };
    let Ok([Answer::Bulk(next), Answer::Array(keys)]) = <[Answer; 2]>::try_from(parts) else {
        return Err(unexpected());
    };
    let key = |answer| match answer {
        Answer::Bulk(key) => Ok(key),
        _ => Err(unexpected()),
    };
    Ok((next, keys.into_iter().map(key).collect::<io::Result<_>>()?))
}

/// Keys that are not saved yet.
struct Left {
    keys: Vec<Vec<u8>>,
    /// Keys that need another attempt.
    again: Vec<Vec<u8>>,
    tries: u32,
}

impl Left {
    /// The next batch, if the last values had at most `largest` bytes.
    fn next(&mut self, largest: usize) -> io::Result<Option<Vec<Vec<u8>>>> {
        if self.keys.is_empty() {
            std::mem::swap(&mut self.keys, &mut self.again);
            self.tries += 1;
            if !self.keys.is_empty() {
                sleep(PAUSE);
            }
        }
        if self.keys.is_empty() {
            return Ok(None);
        }
        if self.tries > TRIES {
            let why =
                "some keys have no leader, or their deadlines change faster than they can be read";
            return Err(io::Error::other(why));
        }
        let mut bytes = 0;
        let fits = self.keys.iter().take(ANSWER_BYTES / (largest + 1)).take_while(|key| {
            bytes += 3 * key.len() + 150;
            bytes <= SENT_BYTES
        });
        let rest = self.keys.split_off(fits.count().max(1));
        Ok(Some(std::mem::replace(&mut self.keys, rest)))
    }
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
    let commands = keys.iter().flat_map(|(key, kind)| {
        let deadline = || vec![b"PEXPIRETIME", &key[..]];
        let is_stream = *kind == Kind::Stream;
        let read = if is_stream { vec![b"DUMP", &key[..]] } else { read_command(*kind, key) };
        [deadline(), read, deadline()]
    });
    let mut answers = connection.call_all(commands)?.into_iter();
    let mut next = || answers.next().ok_or_else(unexpected);
    for (key, kind) in keys {
        let all = (next()?, next()?, next()?);
        let has_new_type = matches!(&all.1, Answer::Error(text) if text.starts_with("WRONGTYPE"));
        if has_new_type || [&all.0, &all.1, &all.2].into_iter().any(is_for_now) {
            again.push(key);
            continue;
        }
        let elements = elements(refused(all.1)?).ok_or_else(unexpected)?;
        match (refused(all.0)?, refused(all.2)?) {
            // The key was gone when its value was read.
            _ if elements.is_empty() => (),
            (Answer::Integer(before), Answer::Integer(after)) if before == after && after >= -1 => {
                let ends_at = u64::try_from(after).ok();
                let fields_end = BTreeMap::new();
                found.push(Entry { key, kind, elements, ends_at, fields_end });
            }
            (Answer::Integer(_), Answer::Integer(_)) => again.push(key),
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
) -> io::Result<Vec<(Vec<u8>, Kind)>> {
    let types = connection.call_all(keys.iter().map(|key| [b"TYPE", &key[..]]))?;
    let mut found = Vec::with_capacity(keys.len());
    for (key, answer) in keys.into_iter().zip(types) {
        if is_for_now(&answer) {
            again.push(key);
            continue;
        }
        let Answer::Simple(name) = refused(answer)? else { return Err(unexpected()) };
        match kind_named(&name) {
            Some(kind) => found.push((key, kind)),
            None if name == "none" => (),
            None => return Err(io::Error::other(format!("keys of type {name} cannot be saved"))),
        }
    }
    Ok(found)
}

impl Entry {
    /// The value as DUMP gives it.
    fn payload(&self) -> io::Result<Vec<u8>> {
        let (count, all) = (self.elements.len(), self.elements.iter().map(Vec::as_slice));
        let pairs = || self.elements.chunks_exact(2).map(|pair| (&pair[0][..], &pair[1][..]));
        let mut payload = Vec::new();
        let out = &mut payload;
        match self.kind {
            Kind::Stream => return Ok(self.elements.concat()),
            Kind::String => {
                rdb::put_payload(out, |out| {
                    rdb::put_text(out, all.clone().map(<[u8]>::len).sum(), all)
                });
            }
            Kind::List => rdb::put_payload(out, |out| rdb::put_list(out, count, all)),
            Kind::Set => rdb::put_payload(out, |out| rdb::put_set(out, count, all)),
            Kind::Hash => {
                let field = |(name, value)| HashField {
                    name,
                    value,
                    expires_at: self.fields_end.get::<[u8]>(name).copied(),
                };
                rdb::put_payload(out, |out| rdb::put_hash(out, || pairs().map(field)));
            }
            Kind::SortedSet => {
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

/// Cuts elements into parts, each for one command. A part gets no more elements after `most` bytes.
/// `width`: the number of arguments that belong together.
fn parts(elements: &[Vec<u8>], width: usize, most: usize) -> impl Iterator<Item = &[Vec<u8>]> {
    let mut rest = elements;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fits = rest.chunks(width).take(ELEMENTS).take_while(|element| {
            let fits = bytes < most;
            bytes += element.iter().map(Vec::len).sum::<usize>();
            fits
        });
        let (part, later) = rest.split_at((fits.count() * width).min(rest.len()));
        rest = later;
        (!part.is_empty()).then_some(part)
    })
}

/// Whether an answer is an error that passes, such as a missing leader.
fn is_for_now(answer: &Answer) -> bool {
    matches!(answer, Answer::Error(text) if answer::is_for_now(text))
}

/// Turns an error of the server into an error of this program.
fn refused(answer: Answer) -> io::Result<Answer> {
    match answer {
        Answer::Error(text) => Err(io::Error::other(text)),
        answer => Ok(answer),
    }
}

fn unexpected() -> io::Error {
    io::Error::other("unexpected answer of the server")
}

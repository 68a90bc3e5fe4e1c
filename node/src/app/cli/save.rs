//! `driftless cli --save FILE`: saves all keys as commands, for `--load` or a real Redis.
//!
//! Invariant: the file gets its name only when it is complete and on the disk. Each key is saved as
//! it was at one moment of the save. A key that existed all the time is in the file. Fields with
//! deadlines are the exception: see [`fields`].

mod fields;
mod functions;
mod streams;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread::sleep;
use std::time::Duration;

use driftless::answer::{self, put_command};
use driftless::value::{elements, kind_named, read_command};
use driftless_core::ids::KEYSPACES;
use driftless_core::store::Kind;
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::json;

use super::super::resp::{Answer, Connection};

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

/// Largest number of elements in a command of the file.
const ELEMENTS: usize = 1_000;
/// A command of the file gets no more elements after this many bytes.
const COMMAND_BYTES: usize = 1 << 20;

/// A key with its value and its deadline, if it has one.
struct Entry {
    key: Vec<u8>,
    kind: Kind,
    /// See [`elements`]. Of a stream, these are whole commands.
    elements: Vec<Vec<u8>>,
    ends_at: Option<i64>,
    /// Fields of a hash by their deadlines, as far as they have any.
    fields_end: BTreeMap<i64, Vec<Vec<u8>>>,
}

/// Saves all keyspaces to a file; `-` is the standard output.
pub(super) fn run(mut connection: Connection, path: &Path, as_json: bool) -> ExitCode {
    let to_stdout = path.as_os_str() == "-";
    let outcome = if to_stdout {
        save(&mut connection, &mut BufWriter::new(io::stdout().lock()))
    } else {
        save_as(&mut connection, path)
    };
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
            ExitCode::FAILURE
        }
    }
}

/// Writes a draft beside the file, and renames it at the end.
fn save_as(connection: &mut Connection, path: &Path) -> io::Result<u64> {
    let mut draft = path.as_os_str().to_owned();
    draft.push(".part");
    let draft = PathBuf::from(draft);
    let written = write_to(connection, &draft).and_then(|keys| {
        fs::rename(&draft, path)?;
        let directory = path.parent().filter(|directory| !directory.as_os_str().is_empty());
        File::open(directory.unwrap_or(Path::new(".")))?.sync_all()?;
        Ok(keys)
    });
    if written.is_err() {
        let _ = fs::remove_file(&draft);
    }
    written
}

fn write_to(connection: &mut Connection, draft: &Path) -> io::Result<u64> {
    let mut out = BufWriter::new(driftless::disk::private_draft(draft)?);
    let keys = save(connection, &mut out)?;
    out.into_inner().map_err(io::IntoInnerError::into_error)?.sync_all()?;
    Ok(keys)
}

fn save(connection: &mut Connection, out: &mut impl io::Write) -> io::Result<u64> {
    let bar = ProgressBar::no_length();
    let style = "{spinner} {human_pos} keys  {per_sec}";
    bar.set_style(ProgressStyle::with_template(style).expect("a fixed template is valid"));
    let mut largest = 0;
    for keyspace in 0..KEYSPACES {
        let select = vec![b"SELECT".to_vec(), keyspace.to_string().into_bytes()];
        refused(connection.call(&select)?)?;
        let (mut begun, mut cursor) = (false, b"0".to_vec());
        loop {
            let (next, keys) = page(connection, &cursor)?;
            let mut left = Left { keys, again: Vec::new(), tries: 0 };
            while let Some(keys) = left.next(largest)? {
                largest = 0;
                for entry in look(connection, keys, &mut left.again)? {
                    if !begun {
                        begun = true;
                        write_command(out, &select)?;
                    }
                    write_entry(out, &entry)?;
                    largest = largest.max(entry.elements.iter().map(Vec::len).sum());
                    bar.inc(1);
                }
            }
            cursor = next;
            if cursor == b"0" {
                break;
            }
        }
    }
    functions::save(connection, out)?;
    out.flush()?;
    let keys = bar.position();
    bar.finish_and_clear();
    Ok(keys)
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
        let read = if is_stream { streams::read_command(key) } else { read_command(*kind, key) };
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
        let elements = match all.1 {
            Answer::Error(text) if text == "ERR no such key" => continue,
            answer if kind == Kind::Stream => streams::commands(&key, refused(answer)?),
            answer => elements(refused(answer)?),
        };
        let elements = elements.ok_or_else(unexpected)?;
        match (refused(all.0)?, refused(all.2)?) {
            // The key was gone when its value was read.
            _ if elements.is_empty() => (),
            (Answer::Integer(before), Answer::Integer(after)) if before == after && after >= -1 => {
                let ends_at = (after >= 0).then_some(after);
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

fn write_entry(out: &mut impl io::Write, entry: &Entry) -> io::Result<()> {
    let Entry { key, kind, elements, ends_at, fields_end } = entry;
    let ends_at = ends_at.map(|at| at.to_string());
    let (name, width) = match kind {
        Kind::String => {
            let mut command = vec![b"SET", &key[..], &elements[0][..]];
            if let Some(at) = &ends_at {
                command.extend([b"PXAT", at.as_bytes()]);
            }
            return write_command(out, &command);
        }
        Kind::List => ("RPUSH", 1),
        Kind::Set => ("SADD", 1),
        Kind::Hash => ("HSET", 2),
        Kind::SortedSet => ("ZADD", 2),
        Kind::Stream => {
            write_command(out, &[b"DEL", &key[..]])?;
            elements.iter().try_for_each(|command| out.write_all(command))?;
            return write_deadline(out, key, ends_at.as_deref());
        }
    };
    // Without this, a repeated load would add the elements of a list again.
    write_command(out, &[b"DEL", &key[..]])?;
    for part in parts(elements, width, COMMAND_BYTES) {
        let mut command = vec![name.as_bytes(), key];
        command.extend(part.iter().map(Vec::as_slice));
        if *kind == Kind::SortedSet {
            // ZADD takes the score before the member.
            command[2..].chunks_mut(2).for_each(<[_]>::reverse);
        }
        write_command(out, &command)?;
    }
    for (at, names) in fields_end {
        for names in parts(names, 1, COMMAND_BYTES) {
            let (at, count) = (at.to_string(), names.len().to_string());
            let mut command = vec![b"HPEXPIREAT", &key[..], at.as_bytes()];
            command.extend([b"FIELDS", count.as_bytes()]);
            command.extend(names.iter().map(Vec::as_slice));
            write_command(out, &command)?;
        }
    }
    write_deadline(out, key, ends_at.as_deref())
}

fn write_deadline(out: &mut impl io::Write, key: &[u8], at: Option<&str>) -> io::Result<()> {
    at.map_or(Ok(()), |at| write_command(out, &[b"PEXPIREAT", key, at.as_bytes()]))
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

fn write_command<A: AsRef<[u8]>>(out: &mut impl io::Write, command: &[A]) -> io::Result<()> {
    let mut bytes = Vec::new();
    put_command(&mut bytes, command);
    out.write_all(&bytes)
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

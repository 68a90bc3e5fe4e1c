//! The deadlines of the fields of hashes.
//!
//! Only the names of fields lead to their deadlines, so these are read after the values. If some
//! fields have deadlines, their values are read again, a part of the hash at a time, between two
//! reads of the deadlines. If both are equal, the values had these deadlines.

use std::io;

use driftless::reply::value::Shape;
use driftless_core::store::Type;

use super::{Connection, Entry, Reply, SENT_BYTES, TRIES, is_for_now, parts, refused, unexpected};

/// Bytes of a part. Some parts are asked for at once.
const PART_BYTES: usize = SENT_BYTES / 4;

/// Some fields of a hash.
struct Part {
    /// The place of the hash among the entries.
    entry: usize,
    names: Vec<Vec<u8>>,
    /// The values; `None` for fields that are gone.
    values: Vec<Option<Vec<u8>>>,
    /// The deadlines in Unix milliseconds; negative for fields without one.
    deadlines: Vec<i64>,
}

/// Adds the deadlines of fields to hashes. Keys that need another attempt go to `again`.
pub(super) fn add_deadlines(
    connection: &mut Connection,
    mut entries: Vec<Entry>,
    again: &mut Vec<Vec<u8>>,
) -> io::Result<Vec<Entry>> {
    let mut open = Vec::new();
    let is_hash = |entry: &Entry| matches!(entry.shape, Shape::Plain(Type::Hash));
    for (at, entry) in entries.iter_mut().enumerate().filter(|(_, it)| is_hash(it)) {
        let elements = std::mem::take(&mut entry.elements);
        open.extend(parts(&elements, 2, PART_BYTES).map(|fields| Part::new(at, fields)));
    }
    let mut failed = vec![false; entries.len()];
    let mut replies = ask(connection, &entries, &open, false)?.into_iter();
    let mut done = Vec::new();
    for tries in 0.. {
        let mut changed = Vec::new();
        for mut part in open {
            let values = if tries == 0 { None } else { replies.next() };
            let deadlines = replies.next().ok_or_else(unexpected)?;
            if values.iter().chain([&deadlines]).any(needs_another_attempt) {
                failed[part.entry] = true;
            } else if part.take(values, deadlines)? {
                done.push(part);
            } else {
                changed.push(part);
            }
        }
        open = changed;
        if open.is_empty() || tries == TRIES {
            break;
        }
        replies = ask(connection, &entries, &open, true)?.into_iter();
    }
    for part in open {
        failed[part.entry] = true;
    }
    for part in done {
        part.add_to(&mut entries);
    }
    let mut found = Vec::with_capacity(entries.len());
    for (entry, failed) in entries.into_iter().zip(failed) {
        if failed {
            again.push(entry.key);
        } else if !entry.elements.is_empty() {
            found.push(entry);
        }
    }
    Ok(found)
}

/// Asks for the deadlines of parts, and for their values before.
fn ask(
    connection: &mut Connection,
    entries: &[Entry],
    mut parts: &[Part],
    with_values: bool,
) -> io::Result<Vec<Reply>> {
    let mut replies = Vec::new();
    while !parts.is_empty() {
        let mut bytes = 0;
        let fits = parts.iter().take_while(|part| {
            let key = entries[part.entry].key.len();
            bytes += 2 * (key + part.names.iter().map(|name| name.len() + 10).sum::<usize>() + 50);
            bytes <= SENT_BYTES
        });
        let (batch, later) = parts.split_at(fits.count().max(1));
        let commands = batch.iter().flat_map(|part| {
            let key = &entries[part.entry].key[..];
            let count = part.names.len().to_string();
            let names = || part.names.iter().cloned();
            let values = [b"HMGET", key].map(<[u8]>::to_vec).into_iter().chain(names());
            let deadlines = [b"HPEXPIRETIME", key, b"FIELDS", count.as_bytes()];
            let deadlines = deadlines.map(<[u8]>::to_vec).into_iter().chain(names());
            let values = with_values.then(|| values.collect::<Vec<_>>());
            values.into_iter().chain([deadlines.collect()])
        });
        replies.extend(connection.call_all(commands)?);
        parts = later;
    }
    Ok(replies)
}

/// Whether the key has no leader, or another type than before.
fn needs_another_attempt(reply: &Reply) -> bool {
    is_for_now(reply) || matches!(reply, Reply::Error(text) if text.starts_with("WRONGTYPE"))
}

impl Part {
    /// `fields`: alternating names and values.
    fn new(entry: usize, fields: &[Vec<u8>]) -> Self {
        let names = fields.iter().step_by(2).cloned().collect();
        let values = fields.iter().skip(1).step_by(2).cloned().map(Some).collect();
        Self { entry, names, values, deadlines: Vec::new() }
    }

    /// Takes answers, the first time without values. Returns whether the part is complete.
    fn take(&mut self, values: Option<Reply>, deadlines: Reply) -> io::Result<bool> {
        if matches!(&deadlines, Reply::Error(text) if text.starts_with("ERR unknown command")) {
            // Before version 7.4 of Redis, fields have no deadlines.
            return Ok(true);
        }
        let deadlines = items(deadlines, |item| match item {
            Reply::Integer(deadline) => Some(deadline),
            _ => None,
        })?;
        let is_first = values.is_none();
        if let Some(values) = values {
            self.values = items(values, |item| match item {
                Reply::Bulk(value) => Some(Some(value)),
                Reply::Null => Some(None),
                _ => None,
            })?;
        }
        if deadlines.len() != self.names.len() || self.values.len() != self.names.len() {
            return Err(unexpected());
        }
        let before = std::mem::replace(&mut self.deadlines, deadlines);
        let have_none = self.deadlines.iter().all(|deadline| *deadline < 0);
        Ok(if is_first { have_none } else { before == self.deadlines })
    }

    /// Adds the fields to their hash.
    fn add_to(self, entries: &mut [Entry]) {
        let entry = &mut entries[self.entry];
        let deadlines = self.deadlines.into_iter().chain(std::iter::repeat(-1));
        for ((name, value), deadline) in self.names.into_iter().zip(self.values).zip(deadlines) {
            let Some(value) = value else { continue };
            if let Ok(deadline) = u64::try_from(deadline) {
                entry.fields_end.insert(name.clone(), deadline);
            }
            entry.elements.extend([name, value]);
        }
    }
}

/// The items of a reply that is an array.
fn items<T>(reply: Reply, item: impl Fn(Reply) -> Option<T>) -> io::Result<Vec<T>> {
    let Reply::Array(items) = refused(reply)? else { return Err(unexpected()) };
    items.into_iter().map(|it| item(it).ok_or_else(unexpected)).collect()
}

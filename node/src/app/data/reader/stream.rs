//! A stream in chunks: its entries, its counters, and the pending entries of each consumer.

use std::collections::BTreeSet;
use std::io;

use driftless::reply::value::entries;
use driftless_core::rdb::{
    Consumer, ConsumerGroup, Form, Payload, Pending, StreamId, StreamState, StreamWriter,
};

use super::chunks::{PagedRead, Stop, payload, unchanged};
use super::sizes::count;
use super::{Value, now};
use crate::app::connect::resp::{Reply, unexpected};

/// The payload of a stream that has `length` entries.
pub(super) fn read(chunks: &mut PagedRead<'_>, length: usize) -> Result<Vec<u8>, Stop> {
    let info = chunks.ask("XINFO STREAM", &[b"FULL", b"COUNT", b"1"])?;
    let info = Fields(&info);
    let mut writer = StreamWriter::default();
    // Redis 6 has only the first of these.
    let state = StreamState {
        last_id: info.id("last-generated-id")?,
        max_deleted_id: info.id("max-deleted-entry-id").unwrap_or_default(),
        entries_added: info.number("entries-added").unwrap_or(length as u64),
    };
    let mut last = None;
    let mut found = 0;
    while found < length {
        let chunk = chunks.chunk("XRANGE", &[&behind(last), b"+", b"COUNT", &chunks.step()])?;
        let chunk = entries(chunk).ok_or_else(unexpected)?;
        unchanged(!chunk.is_empty())?;
        for (id, words) in chunk {
            let id = parse_id(&id).ok_or_else(unexpected)?;
            unchanged(id <= state.last_id)?;
            writer.entry(id, words.as_chunks().0);
            last = Some(id);
            found += 1;
        }
    }
    unchanged(found == length)?;
    for group in info.list("groups")? {
        add_group(chunks, group, &mut writer)?;
    }
    Ok(payload(|out| writer.finish(state, out)))
}

/// Whether a value has one of the forms that [`read`] makes.
pub(super) fn is_stream(value: &Value) -> bool {
    let Value::Present(dump) = value else { return false };
    let body = Payload::open(&dump.payload).and_then(Payload::body);
    matches!(body, Ok((Form::Stream | Form::Stream2 | Form::Stream3, _)))
}

fn add_group<'a>(
    chunks: &mut PagedRead<'_>,
    group: Fields<'a>,
    writer: &mut StreamWriter<'a>,
) -> Result<(), Stop> {
    let name = group.text("name")?;
    let last_id = group.id("last-delivered-id")?;
    writer.group(ConsumerGroup { name, last_id, entries_read: group.number("entries-read").ok() });
    let mut ids = BTreeSet::new();
    for fields in group.list("consumers")? {
        let seen_at = fields.number("seen-time")?;
        let active_at = fields.find("active-time").map_or(Some(seen_at), count);
        let consumer = Consumer { name: fields.text("name")?, seen_at, active_at };
        let pending = pending(chunks, name, consumer.name, fields.number("pel-count")?)?;
        unchanged(pending.iter().all(|entry| ids.insert(entry.id)))?;
        writer.consumer(consumer, pending);
    }
    if group.number("pel-count")? > ids.len() as u64 {
        return Err(Stop::Refused("it has entries that XNACK has released".to_owned()));
    }
    Ok(())
}

fn pending(
    chunks: &mut PagedRead<'_>,
    group: &[u8],
    consumer: &[u8],
    length: u64,
) -> Result<Vec<Pending>, Stop> {
    let parse = |entry: &Reply| {
        let Reply::Array(entry) = entry else { return None };
        let [Reply::Bulk(id), _, idle, deliveries] = &entry[..] else { return None };
        let delivered_at = now().cast_unsigned().saturating_sub(count(idle).unwrap_or(0));
        Some(Pending { id: parse_id(id)?, delivered_at, deliveries: count(deliveries)? })
    };
    let mut all: Vec<Pending> = Vec::new();
    while (all.len() as u64) < length {
        let start = behind(all.last().map(|entry| entry.id));
        let chunk = chunks.chunk("XPENDING", &[group, &start, b"+", &chunks.step(), consumer])?;
        let Reply::Array(chunk) = chunk else { return Err(unexpected().into()) };
        unchanged(!chunk.is_empty())?;
        all.extend(chunk.iter().map(parse).collect::<Option<Vec<_>>>().ok_or_else(unexpected)?);
    }
    Ok(all)
}

/// The start of a range.
fn behind(last: Option<StreamId>) -> Vec<u8> {
    last.map_or_else(|| "-".to_owned(), |id| format!("({}-{}", id.millis, id.sequence)).into_bytes()
}

fn parse_id(text: &[u8]) -> Option<StreamId> {
    let (millis, sequence) = str::from_utf8(text).ok()?.split_once('-')?;
    Some(StreamId { millis: millis.parse().ok()?, sequence: sequence.parse().ok()? })
}

/// Names and values in a reply of XINFO, in either version of the protocol.
#[derive(Clone, Copy)]
struct Fields<'a>(&'a Reply);

impl<'a> Fields<'a> {
    fn find(self, name: &str) -> Option<&'a Reply> {
        let is_name = |it: &Reply| matches!(it, Reply::Bulk(text) if text == name.as_bytes());
        match self.0 {
            Reply::Array(all) => {
                all.as_chunks::<2>().0.iter().find(|it| is_name(&it[0])).map(|it| &it[1])
            }
            Reply::Map(pairs) => pairs.iter().find(|it| is_name(&it.0)).map(|it| &it.1),
            _ => None,
        }
    }

    fn text(self, name: &str) -> io::Result<&'a [u8]> {
        if let Some(Reply::Bulk(text)) = self.find(name) { Ok(text) } else { Err(unexpected()) }
    }

    fn id(self, name: &str) -> io::Result<StreamId> {
        parse_id(self.text(name)?).ok_or_else(unexpected)
    }

    fn number(self, name: &str) -> io::Result<u64> {
        self.find(name).and_then(count).ok_or_else(unexpected)
    }

    fn list(self, name: &str) -> io::Result<Vec<Self>> {
        let Some(Reply::Array(items)) = self.find(name) else { return Err(unexpected()) };
        Ok(items.iter().map(Self).collect())
    }
}

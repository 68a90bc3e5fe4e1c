//! A stream as commands: its entries, its counters, and its groups with their pending entries.
//!
//! One `XINFO STREAM` reads all of that at one moment. Only the times at which consumers were last
//! seen are lost, because no command sets them.

use std::collections::BTreeMap;

use driftless::answer::put_command;
use driftless::value::entries;
use driftless_core::store::StreamId;

use super::Answer;

/// The command that reads a whole stream.
pub(super) fn read_command(key: &[u8]) -> Vec<&[u8]> {
    vec![b"XINFO", b"STREAM", key, b"FULL", b"COUNT", b"0"]
}

/// The encoded commands that create a stream, from the answer to [`read_command`]. `None`: this is
/// not such an answer.
pub(super) fn commands(key: &[u8], answer: Answer) -> Option<Vec<Vec<u8>>> {
    let mut stream = Fields::of(answer)?;
    let groups = stream.list("groups")?.into_iter().map(SavedGroup::of);
    let groups = groups.collect::<Option<Vec<_>>>()?;
    let mut all = BTreeMap::new();
    for (id, words) in entries(stream.take("entries")?)? {
        all.insert(parse_id(&id)?, Some(words));
    }
    // XCLAIM takes only entries that exist. So those that are gone come back for a moment.
    for [id, ..] in groups.iter().flat_map(|group| &group.pending) {
        all.entry(parse_id(id)?).or_insert(None);
    }
    let mut script = Script { key, commands: Vec::new() };
    for (id, words) in &all {
        let words = words.clone().unwrap_or_else(|| vec![Vec::new(); 2]);
        script.add("XADD", &[vec![id.to_string().into_bytes()], words].concat());
    }
    if all.is_empty() && groups.is_empty() {
        script.add("XGROUP CREATE", &["none", "0", "MKSTREAM"]);
        script.add("XGROUP DESTROY", &["none"]);
    }
    for group in &groups {
        group.create(&mut script);
    }
    let trimmed = all.values().take_while(|words| words.is_none()).count();
    if trimmed > 0 {
        script.add("XTRIM", &["MAXLEN", &(all.len() - trimmed).to_string()]);
    }
    for (id, _) in all.iter().skip(trimmed).filter(|(_, words)| words.is_none()) {
        script.add("XDEL", &[id.to_string()]);
    }
    let [last, added, deleted] = ["last-generated-id", "entries-added", "max-deleted-entry-id"]
        .map(|name| stream.text(name));
    script.add("XSETID", &[&last?[..], b"ENTRIESADDED", &added?, b"MAXDELETEDID", &deleted?]);
    // A group cannot have read more entries than were added, so its count comes last.
    for SavedGroup { name, last_id, entries_read, .. } in &groups {
        if let Some(count) = entries_read {
            script.add("XGROUP SETID", &[&name[..], last_id, b"ENTRIESREAD", count]);
        }
    }
    Some(script.commands)
}

/// The commands for one key.
struct Script<'a> {
    key: &'a [u8],
    commands: Vec<Vec<u8>>,
}

impl Script<'_> {
    /// Adds a command. `rest` follows the key.
    fn add<A: AsRef<[u8]>>(&mut self, name: &str, rest: &[A]) {
        let start = name.split(' ').map(str::as_bytes).chain([self.key]);
        let words: Vec<&[u8]> = start.chain(rest.iter().map(AsRef::as_ref)).collect();
        let mut command = Vec::new();
        put_command(&mut command, &words);
        self.commands.push(command);
    }
}

struct SavedGroup {
    name: Vec<u8>,
    last_id: Vec<u8>,
    entries_read: Option<Vec<u8>>,
    consumers: Vec<Vec<u8>>,
    /// Id, consumer, time of delivery and count of deliveries.
    pending: Vec<[Vec<u8>; 4]>,
}

impl SavedGroup {
    fn of(answer: Answer) -> Option<Self> {
        let mut group = Fields::of(answer)?;
        let pending = |answer| {
            let Answer::Array(parts) = answer else { return None };
            parts.into_iter().map(text).collect::<Option<Vec<_>>>()?.try_into().ok()
        };
        let consumer = |answer| Fields::of(answer)?.text("name");
        Some(Self {
            name: group.text("name")?,
            last_id: group.text("last-delivered-id")?,
            entries_read: group.text("entries-read"),
            consumers: group.list("consumers")?.into_iter().map(consumer).collect::<Option<_>>()?,
            pending: group.list("pending")?.into_iter().map(pending).collect::<Option<_>>()?,
        })
    }

    fn create(&self, script: &mut Script<'_>) {
        let name = &self.name[..];
        script.add("XGROUP CREATE", &[name, &self.last_id, b"MKSTREAM"]);
        for consumer in &self.consumers {
            script.add("XGROUP CREATECONSUMER", &[name, consumer]);
        }
        for [id, consumer, time, count] in &self.pending {
            let options: [&[u8]; 6] = [b"TIME", time, b"RETRYCOUNT", count, b"FORCE", b"JUSTID"];
            script.add("XCLAIM", &[&[name, consumer, b"0", id][..], &options].concat());
        }
    }
}

/// A map in an answer, in either version of the protocol.
struct Fields(BTreeMap<Vec<u8>, Answer>);

impl Fields {
    fn of(answer: Answer) -> Option<Self> {
        let pairs = match answer {
            Answer::Map(pairs) => pairs,
            Answer::Array(items) => {
                let mut items = items.into_iter();
                std::iter::from_fn(|| items.next().zip(items.next())).collect()
            }
            _ => return None,
        };
        pairs.into_iter().map(|(name, it)| Some((text(name)?, it))).collect::<Option<_>>().map(Self)
    }

    fn take(&mut self, name: &str) -> Option<Answer> {
        self.0.remove(name.as_bytes())
    }

    fn text(&mut self, name: &str) -> Option<Vec<u8>> {
        text(self.take(name)?)
    }

    fn list(&mut self, name: &str) -> Option<Vec<Answer>> {
        if let Answer::Array(items) = self.take(name)? { Some(items) } else { None }
    }
}

fn text(answer: Answer) -> Option<Vec<u8>> {
    match answer {
        Answer::Bulk(bytes) => Some(bytes),
        Answer::Integer(number) => Some(number.to_string().into_bytes()),
        _ => None,
    }
}

fn parse_id(text: &[u8]) -> Option<StreamId> {
    let (millis, sequence) = str::from_utf8(text).ok()?.split_once('-')?;
    Some(StreamId::new(millis.parse().ok()?, sequence.parse().ok()?))
}

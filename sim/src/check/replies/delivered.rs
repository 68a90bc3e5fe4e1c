//! **`Delivered`**: a group gets each entry of a stream, as a new one only once, and never after
//! its `XACK`. The ids of `XADD *` rise, and `XREAD` skips no entry.
//!
//! It follows the commands on one key, which has one group and loses no entry. Each entry has one
//! field, whose value no other entry has.
//!
//! Finds: `IdFromLeadersClock`.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::resp::{Value, decode};
use driftless_core::store::StreamId;

/// The name in violations.
pub(crate) const NAME: &str = "Delivered";

/// The key of the stream.
pub(crate) const STREAM: &str = "{s}jobs";

/// What a command asks for.
#[derive(Clone, Debug)]
enum Request {
    CreateGroup,
    /// An entry with this value. Its id must be above this one.
    Add(Vec<u8>, StreamId),
    /// Entries that the group has not got yet.
    New,
    /// Pending entries.
    Again,
    Acknowledge(StreamId),
    /// The entries behind an id, without a group.
    After(StreamId),
}

#[derive(Debug, Default)]
struct Entry {
    value: Vec<u8>,
    was_new: bool,
    is_delivered: bool,
    /// The first request that was sent after the reply to its `XACK`.
    acknowledged_before: Option<usize>,
}

/// All requests and entries of a run.
#[derive(Debug, Default)]
pub struct Delivered {
    requests: Vec<Request>,
    /// The entries that any reply has named.
    entries: BTreeMap<StreamId, Entry>,
    ids: BTreeMap<Vec<u8>, StreamId>,
    has_group: bool,
    /// The entries that a void reply has delivered. Their `XACK` may have taken effect.
    in_doubt: BTreeSet<StreamId>,
}

impl Delivered {
    /// A client sends a command. Returns its number, if it concerns the stream.
    pub(crate) fn sent(&mut self, words: &[&str]) -> Option<usize> {
        let request = match *words {
            ["XGROUP", "CREATE", STREAM, ..] => Request::CreateGroup,
            ["XADD", STREAM, _, _, value] => Request::Add(value.into(), self.last_id()),
            ["XREADGROUP", .., STREAM, ">"] => Request::New,
            ["XREADGROUP", .., STREAM, _] | ["XAUTOCLAIM", STREAM, ..] => Request::Again,
            ["XACK", STREAM, _, id] => Request::Acknowledge(parse_id(id.as_bytes())?),
            ["XREAD", .., STREAM, id] => Request::After(parse_id(id.as_bytes())?),
            _ => return None,
        };
        self.requests.push(request);
        Some(self.requests.len() - 1)
    }

    /// The reply to a command leaves a node. `Err` says what is wrong.
    pub(crate) fn replied(&mut self, number: usize, reply: &[u8]) -> Result<(), String> {
        let (reply, _) = decode(reply).ok().flatten().ok_or("an answer is malformed")?;
        match (self.requests[number].clone(), reply) {
            (_, Value::Error(text)) if text.starts_with(b"BUSYGROUP") => self.has_group = true,
            (_, Value::Error(text)) if text.starts_with(b"ERR The ID") => {
                return Err(format!("ids fall back: {}", text.escape_ascii()));
            }
            (_, Value::Error(text)) if text.starts_with(b"NOGROUP") && self.has_group => {
                return Err("the group is lost".into());
            }
            (_, Value::Error(_)) => {}
            (Request::CreateGroup, _) => self.has_group = true,
            (Request::Add(value, before), Value::Bulk(id)) => {
                let id = parse_id(id).filter(|id| *id > before);
                self.entry(id.ok_or(format!("ids fall back: {before} came earlier"))?, &value)?;
            }
            (Request::Acknowledge(id), _) => {
                let entry = self.entries.get_mut(&id).filter(|entry| entry.is_delivered);
                entry.map(|entry| entry.acknowledged_before.get_or_insert(self.requests.len()));
            }
            (request, reply) => {
                let mut entries = Vec::new();
                collect(reply, &mut entries);
                self.read(number, request, &entries)?;
            }
        }
        Ok(())
    }

    /// The same for a reply that promises nothing, because a power cut may have undone its command.
    pub(crate) fn replied_in_vain(&mut self, number: usize, reply: &[u8]) {
        if let (Request::New | Request::Again, Ok(Some((reply, _)))) =
            (&self.requests[number], decode(reply))
        {
            let mut entries = Vec::new();
            collect(reply, &mut entries);
            self.in_doubt.extend(entries.iter().map(|(id, _)| *id));
        }
    }

    fn read(
        &mut self,
        number: usize,
        mut request: Request,
        entries: &[(StreamId, &[u8])],
    ) -> Result<(), String> {
        for &(id, value) in entries {
            let entry = self.entry(id, value)?;
            if let Request::After(last) = &mut request {
                let before = self.entries.range(..id).next_back().map(|(id, _)| *id);
                if id <= *last || before > Some(*last) {
                    return Err(format!("XREAD goes on with {id} behind {last}"));
                }
                *last = id;
            } else if entry.acknowledged_before.is_some_and(|first| number >= first) {
                return Err(format!("entry {id} is delivered after its XACK"));
            } else if matches!(request, Request::New) && std::mem::replace(&mut entry.was_new, true)
            {
                return Err(format!("entry {id} is delivered as a new one twice"));
            } else {
                entry.is_delivered = true;
            }
        }
        Ok(())
    }

    /// A reply names an entry.
    fn entry(&mut self, id: StreamId, value: &[u8]) -> Result<&mut Entry, String> {
        let first = *self.ids.entry(value.to_vec()).or_insert(id);
        let new = || Entry { value: value.to_vec(), ..Entry::default() };
        let entry = self.entries.entry(id).or_insert_with(new);
        match (first == id, entry.value == value) {
            (false, _) => Err(format!("one XADD has added both {first} and {id}")),
            (_, false) => Err(format!("two entries have the id {id}")),
            (true, true) => Ok(entry),
        }
    }

    /// Whether the group is known to exist.
    pub(crate) fn has_group(&self) -> bool {
        self.has_group
    }

    /// The number of commands so far.
    pub fn requests(&self) -> usize {
        self.requests.len()
    }

    /// The greatest id that any reply has named.
    pub(crate) fn last_id(&self) -> StreamId {
        self.entries.last_key_value().map_or(StreamId::MIN, |(id, _)| *id)
    }

    /// The entries that are delivered, and not known to be acknowledged.
    pub fn pending(&self) -> impl DoubleEndedIterator<Item = StreamId> {
        let is_pending = |entry: &Entry| entry.is_delivered && entry.acknowledged_before.is_none();
        self.entries.iter().filter(move |(_, entry)| is_pending(entry)).map(|(id, _)| *id)
    }

    /// An entry that the group has not got yet.
    pub fn missing(&self) -> Option<StreamId> {
        self.entries
            .iter()
            .find(|(id, entry)| !entry.is_delivered && !self.in_doubt.contains(id))
            .map(|(id, _)| *id)
    }
}

/// Finds the entries at any depth of a reply, each with the value of its field.
fn collect<'a>(reply: Value<'a>, entries: &mut Vec<(StreamId, &'a [u8])>) {
    let Value::Array(parts) = reply else { return };
    if let [Value::Bulk(id), Value::Array(words)] = &parts.clone().collect::<Vec<_>>()[..]
        && let (Some(id), Some(Value::Bulk(value))) = (parse_id(id), words.clone().nth(1))
    {
        return entries.push((id, value));
    }
    parts.for_each(|part| collect(part, entries));
}

fn parse_id(text: &[u8]) -> Option<StreamId> {
    let (millis, sequence) = str::from_utf8(text).ok()?.split_once('-')?;
    Some(StreamId::new(millis.parse().ok()?, sequence.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADD: &str = "XADD {s}jobs * n a";
    const NEW: &str = "XREADGROUP GROUP g c STREAMS {s}jobs >";
    const AGAIN: &str = "XREADGROUP GROUP g c STREAMS {s}jobs 0";
    const ACK: &str = "XACK {s}jobs g 5-0";
    const GOT: &str = "*1 *2 $1 s *1 *2 $3 5-0 *2 $1 n $1 a";

    fn check(history: &[(&str, &str)], wrong: Option<&str>) -> Delivered {
        let mut checker = Delivered::default();
        let found = history.iter().try_for_each(|(command, reply)| {
            let number = checker.sent(&command.split(' ').collect::<Vec<_>>()).expect("a request");
            checker.replied(number, format!("{}\r\n", reply.replace(' ', "\r\n")).as_bytes())
        });
        assert_eq!(found.err().as_deref(), wrong);
        checker
    }

    #[test]
    fn a_correct_history_passes() {
        let added = [(ADD, "$3 5-0"), ("XREAD STREAMS {s}jobs 0-0", GOT)];
        assert_eq!(check(&added, None).missing(), Some(StreamId::new(5, 0)));
        let all = [(ADD, "$3 5-0"), (NEW, GOT), (AGAIN, GOT), (ACK, ":1"), (NEW, "*-1")];
        assert_eq!(check(&all, None).missing(), None);
    }

    #[test]
    fn wrong_histories_are_found() {
        check(&[(NEW, GOT), (NEW, GOT)], Some("entry 5-0 is delivered as a new one twice"));
        check(
            &[(NEW, GOT), (ACK, ":1"), (AGAIN, GOT)],
            Some("entry 5-0 is delivered after its XACK"),
        );
        check(&[(ADD, "$3 6-0"), (NEW, GOT)], Some("one XADD has added both 6-0 and 5-0"));
        let other = "XADD {s}jobs * n b";
        check(&[(other, "$3 5-0"), (NEW, GOT)], Some("two entries have the id 5-0"));
        check(&[(ADD, "$3 5-0"), (other, "$3 4-0")], Some("ids fall back: 5-0 came earlier"));
        let skips = [(other, "$3 4-0"), ("XREAD STREAMS {s}jobs 0-0", GOT)];
        check(&skips, Some("XREAD goes on with 5-0 behind 0-0"));
    }
}

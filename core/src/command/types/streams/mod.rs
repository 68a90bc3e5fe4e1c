//! Streams: what their commands share.
//!
//! A stream stores times of the log, so a wall clock that is set changes no idle time. Ids and the
//! times that clients name are Unix times. The log's own note of its offset translates them, since
//! all replicas must find the same.

pub(in crate::command) mod counts;
pub(in crate::command) mod entries;
pub(in crate::command) mod groups;
pub(in crate::command) mod idle;
mod ids;
pub(in crate::command) mod info;
pub(in crate::command) mod pending;
pub(in crate::command) mod read;
pub(in crate::command) mod references;
pub(in crate::command) mod release;
mod trim;
pub(in crate::command) mod waiting;

use crate::command::budget::ELEMENT_BYTES;
use crate::command::edition::Edition;
use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Applying, Done, Keys, Run, Stop, View};
use crate::command::spec::category::STREAM;
use crate::command::spec::{Argument, Spec};
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::{
    Consumer, ConsumerGroup, Edit, Edited, EventClass, Stream, StreamEdit, StreamEntry, StreamId,
    Type, Word, WrongType,
};
use crate::time::WallTime;

const GROUP: Argument = Argument::string("group");
const CONSUMER: Argument = Argument::string("consumer");
const ID: Argument = Argument::string("id");
const IDS: Argument =
    Argument::block("ids", &[Argument::integer("numids"), ID.multiple()]).after("IDS");
const COUNT: Argument = Argument::integer("count").after("COUNT").optional();

/// The tip of commands whose replies depend on the time.
const TIMED: &[&str] = &["nondeterministic_output"];

/// Records that are removed together in about the time of one step.
const REMOVED_IN_A_STEP: usize = 16;

/// The count of deliveries with which XNACK marks an entry that can never be processed.
const FATAL: u64 = i64::MAX.cast_unsigned();

const fn row(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    let row = Spec::new(name, arity, run, flags).categories(STREAM).level(Level::STREAMS);
    if let Run::Write(_) = run { row.merges(Merging::Refused(Reason::Numbers)) } else { row }
}

impl Keys<'_> {
    /// The stream of a key that has not ended.
    fn stream(&self, name: &[u8]) -> Result<Option<Stream<'_>>, WrongType> {
        Ok(self.items(name, Type::Stream)?.map(Stream::of))
    }

    /// The stream of a key, and one of its groups.
    fn group(
        &self,
        name: &[u8],
        group: &[u8],
    ) -> Result<Option<(Stream<'_>, ConsumerGroup)>, WrongType> {
        Ok(self.stream(name)?.and_then(|stream| Some((stream, stream.group(group)?))))
    }

    /// Changes a key that has no other type. A missing stream begins empty. Most changes of a
    /// stream have no event, so the caller notes those that have one.
    fn edit_stream<R>(
        &mut self,
        name: &[u8],
        edit: impl FnOnce(&mut StreamEdit<'_, '_>) -> R,
    ) -> R {
        let key = self.key(name);
        let Applying { now, version, .. } = self.applying;
        let mut edit = Some(edit);
        let mut result = None;
        let mut run = |records: &mut Edit<'_>| {
            result = edit.take().map(|edit| edit(&mut StreamEdit::new(records)));
        };
        let mut edited = self.store.edit(key, Type::Stream, Some(now), version, &mut run);
        if edited == Edited::Ended {
            self.remove(name);
            edited = self.store.edit(key, Type::Stream, None, version, &mut run);
        }
        if let Edited::Changed { new: true, .. } = edited {
            self.note(EventClass::New, "new", key);
        }
        result.expect("the key has no other type")
    }

    /// Lets `act` work for a consumer, which is created if it is missing. Stores its changes.
    fn as_consumer<R>(
        &mut self,
        name: &[u8],
        (group, consumer_name): (ConsumerGroup, &[u8]),
        act: impl FnOnce(&mut StreamEdit<'_, '_>, &mut Consumer) -> R,
    ) -> R {
        let now = self.now();
        let (result, is_new) = self.edit_stream(name, |edit| {
            let known = edit.stream().consumer(group, consumer_name);
            let before = known.unwrap_or_else(|| edit.add_consumer(group, consumer_name, now));
            let mut consumer = before;
            consumer.seen_at = now;
            let result = act(edit, &mut consumer);
            if consumer != before {
                edit.set_consumer(consumer_name, consumer);
            }
            (result, known.is_none())
        });
        if is_new {
            self.note_stream("xgroup-createconsumer", name);
        }
        result
    }

    fn note_stream(&mut self, event: &'static str, name: &[u8]) {
        self.note(EventClass::Stream, event, self.key(name));
    }

    /// Claims the bytes of entries that the write returns.
    fn claim_entries<'e>(
        &self,
        mut entries: impl Iterator<Item = StreamEntry<'e>>,
    ) -> Result<(), Stop<'static>> {
        entries.try_for_each(|entry| {
            let words = entry.pairs().flatten().map(|word| word.size() + ELEMENT_BYTES);
            self.budget.claim(2 * ELEMENT_BYTES + words.sum::<usize>())
        })
    }
}

impl<'s> View<'s> {
    /// The stream of a key. Counts a hit or a miss.
    fn look_stream(&self, name: &[u8]) -> Result<Option<Stream<'s>>, Stop<'static>> {
        Ok(self.look_items(name, Type::Stream)?.map(Stream::of))
    }
}

/// Milliseconds from one time to a later one.
fn idle(since: WallTime, now: WallTime) -> u64 {
    now.0.saturating_sub(since.0)
}

fn one_more_delivery(count: u64, edition: Edition) -> u64 {
    if count == FATAL && edition == Edition::Current { count } else { count.wrapping_add(1) }
}

/// Whether an argument is this word, in any case.
#[inline(always)]
fn is(argument: &[u8], word: &str) -> bool {
    argument == word.as_bytes() || argument.eq_ignore_ascii_case(word.as_bytes())
}

fn put_id(id: StreamId, reply: &mut Reply<'_>) {
    let [mut first, mut second] = [[0; 20]; 2];
    let millis = Word::Number(id.millis).bytes(&mut first);
    let sequence = Word::Number(id.sequence).bytes(&mut second);
    reply.bulk_chunks(millis.len() + 1 + sequence.len(), [millis, b"-", sequence].into_iter());
}

fn put_entry(entry: &StreamEntry<'_>, reply: &mut Reply<'_>) {
    reply.array(2);
    put_id_and_fields(entry, reply);
}

fn put_id_and_fields(entry: &StreamEntry<'_>, reply: &mut Reply<'_>) {
    put_id(entry.id, reply);
    reply.array(2 * entry.pairs().count());
    entry.pairs().flatten().for_each(|word| reply.bulk(word.bytes(&mut [0; 20])));
}

/// Replies with an array, and stops early if the rest is discarded.
fn put_each<T>(
    items: impl ExactSizeIterator<Item = T>,
    reply: &mut Reply<'_>,
    mut put: impl FnMut(T, &mut Reply<'_>),
) {
    reply.array(items.len());
    for item in items {
        if reply.is_nowhere() {
            return;
        }
        put(item, reply);
    }
}

fn put_entries<'e>(entries: impl ExactSizeIterator<Item = StreamEntry<'e>>, reply: &mut Reply<'_>) {
    put_each(entries, reply, |entry, reply| put_entry(&entry, reply));
}

/// Replies with the entries of some ids. One that is gone has no fields.
fn put_entries_at(stream: Stream<'_>, ids: &[StreamId], reply: &mut Reply<'_>) {
    put_each(ids.iter(), reply, |id, reply| {
        if let Some(entry) = stream.entry(*id) {
            return put_entry(&entry, reply);
        }
        reply.array(2);
        put_id(*id, reply);
        reply.null_array();
    });
}

/// An argument as an error shows it. Redis stops at its first zero.
fn shown(argument: &[u8]) -> &[u8] {
    argument.split(|byte| *byte == 0).next().unwrap_or_default()
}

/// Refuses a command whose key or group is missing.
fn no_key_or_group(key: &[u8], group: &[u8], hint: &str, reply: &mut Reply<'_>) -> Done<'static> {
    let (key, group, between) = (shown(key), shown(group), b"' or consumer group '");
    reply.error_bytes(&[b"NOGROUP No such key '", key, between, group, b"'", hint.as_bytes()]);
    Ok(())
}

/// Refuses a subcommand whose key lacks its group.
fn no_group(args: &Args<'_>, reply: &mut Reply<'_>) -> Done<'static> {
    let key = shown(args.at(2));
    let group = shown(args.at(3));
    reply.error_bytes(&[
        b"NOGROUP No such consumer group '",
        group,
        b"' for key name '",
        key,
        b"'",
    ]);
    Ok(())
}

/// Refuses a subcommand whose options are wrong.
fn wrong_options(container: &str, args: &Args<'_>, reply: &mut Reply<'_>) -> Done<'static> {
    let text = b"ERR unknown subcommand or wrong number of arguments for '";
    reply.error_bytes(&[text, args.at(1), b"'. Try ", container.as_bytes(), b" HELP."]);
    Ok(())
}

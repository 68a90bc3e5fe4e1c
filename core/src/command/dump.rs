//! DUMP: a value in the format of Redis. [`super::restore`] reads it.

use alloc::vec::Vec;

use crate::command::keys::generic;
use crate::command::operation::items_for;
use crate::command::run::{Done, Run, Stop, View};
use crate::command::spec::flag::READONLY;
use crate::command::spec::{ONLY_KEY, Spec, TAKE};
use crate::command::types::ModuleType;
use crate::command::types::stream_payload::put_stream;
use crate::rdb::{self, Form, HashField};
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::{Content, Field, Items, Store, Stream, Type, Value, score_of};
use crate::time::WallTime;

/// The rows, by name.
pub(super) const ROWS: &[Spec] = &[generic("dump", 2, Run::Read(dump), READONLY)
    .level(Level::FURTHER_COMMANDS)
    .keys(TAKE)
    .tips(&["nondeterministic_output"])
    .docs(
        "generic",
        "2.6.0",
        "Returns the value of a key in the format of Redis, for RESTORE.",
        "O(N) where N is the size of the value.",
    )
    .arguments(ONLY_KEY)];

/// Translates between the time of the log and the Unix times within payloads. All replicas must
/// restore the same value, so it uses the offset that the log has noted, and no clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Skew(pub(super) i64);

impl Skew {
    pub(super) fn of(store: &Store) -> Self {
        Self(store.skew())
    }

    pub(super) fn unix_time(self, at: WallTime) -> u64 {
        at.shifted(-self.0).0
    }

    pub(super) fn log_time(self, unix_time: u64) -> WallTime {
        WallTime(unix_time).shifted(self.0)
    }
}

/// DUMP key.
fn dump<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let Some(value) = view.look(args.at(1))? else {
        reply.null();
        return Ok(());
    };
    afford(value.content, view)?;
    // The payload is about as long as the value. So one that is too long is never built.
    if reply.takes(value.content.bytes()) {
        let mut payload = Vec::new();
        let time = (view.reading.log, Skew::of(view.store));
        put_payload(value, time, |bytes| reply.takes(bytes), &mut payload);
        reply.bulk(&payload);
    }
    Ok(())
}

/// Stops if the value is too large for a turn, or has fields that have ended only by the clock.
fn afford(content: Content<'_>, view: &View<'_>) -> Result<(), Stop<'static>> {
    let Content::Items(items) = content else { return view.afford(items_for(content.bytes())) };
    let log = view.reading.log;
    let clock = view.reading.clock;
    if items.value_type() == Type::Hash && items.len_ended(clock) > items.len_ended(log) {
        return Err(Stop::Overdue);
    }
    view.afford(items.len() + items_for(items.bytes()))
}

/// Appends the payload of a value. A stream ends early once the receiver no longer `takes` it.
pub(super) fn put_payload(
    value: Value<'_>,
    time: (WallTime, Skew),
    takes: impl FnMut(usize) -> bool,
    out: &mut Vec<u8>,
) {
    match ModuleType::of(value.content.value_type()) {
        Some(row) => {
            let text = value.document().expect("no other module has a type").root().text();
            rdb::put_module_payload(out, row.id, &text);
        }
        None => rdb::put_payload(out, |out| put_body(value.content, time, takes, out)),
    }
}

fn put_body(
    content: Content<'_>,
    (now, skew): (WallTime, Skew),
    takes: impl FnMut(usize) -> bool,
    out: &mut Vec<u8>,
) -> Form {
    let items = match content {
        Content::Text(text) => return rdb::put_text(out, text.len(), text.chunks()),
        Content::Items(items) => items,
    };
    match items.value_type() {
        Type::String => unreachable!("a string has no items"),
        Type::Json => unreachable!("the value of a module has no form"),
        Type::Stream => put_stream(Stream::of(items), skew, takes, out),
        Type::List => rdb::put_list(out, items.len(), items.iter()),
        Type::Set => rdb::put_members(out, items.len(), items.read()),
        Type::Hash => rdb::put_hash(out, || fields(items, now, skew)),
        Type::SortedSet => {
            let members = items.iter().map(score_of).map(|(score, name)| (name, score.number()));
            rdb::put_sorted_set(out, items.len(), members)
        }
    }
}

/// The fields of a hash that have not ended.
fn fields(hash: Items<'_>, now: WallTime, skew: Skew) -> impl Iterator<Item = HashField<'_>> {
    let live = hash.iter().map(Field::of).filter(move |field| !field.has_ended(now));
    live.map(move |Field { name, value, expires_at }| HashField {
        name,
        value,
        expires_at: expires_at.map(|at| skew.unix_time(at)),
    })
}

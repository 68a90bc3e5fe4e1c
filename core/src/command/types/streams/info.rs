//! XINFO: the state of a stream, its groups and their consumers.

use crate::command::connection::{container, help};
use crate::command::run::{Done, Run, View};
use crate::command::spec::access::{ACCESS, RO};
use crate::command::spec::category::STREAM;
use crate::command::spec::flag::READONLY;
use crate::command::spec::{Argument, KEY, KeySpec, ONLY_KEY, Spec};
use crate::command::texts;
use crate::command::types::numbers::{integer, length};
use crate::command::types::streams::counts::Counts;
use crate::command::types::streams::trim::BATCH;
use crate::command::types::streams::{
    COUNT, GROUP, TIMED, idle, is, no_group, put_each, put_entries, put_entry, put_id, row,
    wrong_options,
};
use crate::resp::{Args, Reply};
use crate::store::{Consumer, ConsumerGroup, Pending, Stream, StreamId, Type};
use crate::time::WallTime;

const SECOND: &[KeySpec] = &[KeySpec::one(2, RO | ACCESS)];
const EACH: &str = "O(M*log(N)) where M is the number of returned items.";

/// The entries and pending entries that FULL shows without COUNT.
const SHOWN: usize = 10;

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    container("xinfo").docs(
        "stream",
        "5.0.0",
        "A container for commands that describe streams.",
        "Depends on subcommand.",
    ),
    row("xinfo|consumers", 4, Run::Read(consumers), READONLY)
        .keys(SECOND)
        .tips(TIMED)
        .docs("stream", "5.0.0", "Describes the consumers of a group.", EACH)
        .arguments(&[KEY, GROUP]),
    row("xinfo|groups", 3, Run::Read(groups::<true>), READONLY)
        .keys(SECOND)
        .docs("stream", "5.0.0", "Describes the consumer groups of a stream.", EACH)
        .arguments(ONLY_KEY),
    help("xinfo|help", "stream", "5.0.0").categories(STREAM),
    row("xinfo|stream", -3, Run::Read(stream::<true>), READONLY)
        .keys(SECOND)
        .docs("stream", "5.0.0", "Describes a stream.", EACH)
        .arguments(&[
            KEY,
            Argument::block("full-block", &[Argument::word("full", "FULL"), COUNT]).optional(),
        ]),
];

/// Begins a pair of a map. The caller adds the value.
fn field<'r, 'a>(name: &str, reply: &'r mut Reply<'a>) -> &'r mut Reply<'a> {
    reply.bulk(name.as_bytes());
    reply
}

/// XINFO CONSUMERS key group.
fn consumers<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let stream = view.look_stream(args.at(2))?.ok_or(texts::NO_SUCH_KEY)?;
    let Some(group) = stream.group(args.at(3)) else { return no_group(args, reply) };
    let since = |time| idle(time, view.reading.clock).cast_signed();
    view.afford(stream.consumers(group).len())?;
    put_each(stream.consumers(group), reply, |(name, consumer), reply| {
        reply.map(4);
        field("name", reply).bulk(name);
        let pending = stream.pending_of(consumer, StreamId::MIN, StreamId::MAX);
        field("pending", reply).integer(length(pending.len()));
        field("idle", reply).integer(since(consumer.seen_at));
        field("inactive", reply).integer(consumer.active_at.map_or(-1, since));
    });
    Ok(())
}

/// XINFO GROUPS key.
pub(in crate::command) fn groups<'a, const CLAMPS_LAG: bool>(
    args: &Args<'a>,
    view: &View<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let stream = view.look_stream(args.at(2))?.ok_or(texts::NO_SUCH_KEY)?;
    let counts = Counts::of(stream);
    view.afford(stream.groups().len())?;
    put_each(stream.groups(), reply, |(name, group), reply| {
        reply.map(6);
        field("name", reply).bulk(name);
        field("consumers", reply).integer(length(stream.consumers(group).len()));
        let pending = stream.pending(group, StreamId::MIN, StreamId::MAX);
        field("pending", reply).integer(length(pending.len()));
        put_progress(group, counts.lag(group, CLAMPS_LAG), reply);
    });
    Ok(())
}

/// Three pairs that say how far a group has read.
fn put_progress(group: ConsumerGroup, lag: Option<u64>, reply: &mut Reply<'_>) {
    put_id(group.last_id, field("last-delivered-id", reply));
    for (name, count) in [("entries-read", group.entries_read), ("lag", lag)] {
        match count {
            Some(count) => field(name, reply).integer(count.cast_signed()),
            None => field(name, reply).null(),
        }
    }
}

/// XINFO STREAM key [FULL [COUNT count]].
pub(in crate::command) fn stream<'a, const CLAMPS_LAG: bool>(
    args: &Args<'a>,
    view: &View<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let records = view.look_items(args.at(2), Type::Stream)?.ok_or(texts::NO_SUCH_KEY)?;
    let stream = Stream::of(records);
    let max = match args.len() {
        3 => return put_summary(stream, reply),
        4 if is(args.at(3), "FULL") => SHOWN,
        6 if is(args.at(3), "FULL") && is(args.at(4), "COUNT") => match integer(args.at(5))? {
            0 => usize::MAX,
            count => usize::try_from(count).unwrap_or(SHOWN),
        },
        _ => return wrong_options("XINFO", args, reply),
    };
    view.afford(records.len() - stream.len().saturating_sub(max))?;
    reply.map(9);
    put_head(stream, reply);
    put_entries(stream.entries(0..max), field("entries", reply));
    let full = Full {
        stream,
        counts: Counts::of(stream),
        clamps_lag: CLAMPS_LAG,
        max,
        skew: view.store.skew(),
    };
    put_each(stream.groups(), field("groups", reply), |group, reply| full.put_group(group, reply));
    Ok(())
}

fn put_summary(stream: Stream<'_>, reply: &mut Reply<'_>) -> Done<'static> {
    reply.map(10);
    put_head(stream, reply);
    field("groups", reply).integer(length(stream.groups().len()));
    let all = || stream.entries(0..usize::MAX);
    for (name, entry) in [("first-entry", all().next()), ("last-entry", all().next_back())] {
        match entry {
            Some(entry) => put_entry(&entry, field(name, reply)),
            None => field(name, reply).null(),
        }
    }
    Ok(())
}

/// Seven pairs. Those about the tree of Redis follow from the length, and not from the pages.
fn put_head(stream: Stream<'_>, reply: &mut Reply<'_>) {
    let head = stream.head();
    let len = stream.len();
    field("length", reply).integer(length(len));
    field("radix-tree-keys", reply).integer(length(len.div_ceil(BATCH)));
    field("radix-tree-nodes", reply).integer(length(len.div_ceil(BATCH) + 1));
    put_id(head.last_id, field("last-generated-id", reply));
    put_id(head.max_deleted_id, field("max-deleted-entry-id", reply));
    field("entries-added", reply).integer(head.entries_added.cast_signed());
    put_id(stream.first_id().unwrap_or_default(), field("recorded-first-entry-id", reply));
}

/// What FULL needs to show the groups.
struct Full<'a> {
    stream: Stream<'a>,
    counts: Counts,
    clamps_lag: bool,
    /// The pending entries that it shows of each group and each consumer.
    max: usize,
    skew: i64,
}

impl Full<'_> {
    fn put_group(&self, (name, group): (&[u8], ConsumerGroup), reply: &mut Reply<'_>) {
        reply.map(7);
        field("name", reply).bulk(name);
        put_progress(group, self.counts.lag(group, self.clamps_lag), reply);
        self.put_pending(
            self.stream.pending(group, StreamId::MIN, StreamId::MAX),
            Some(group),
            reply,
        );
        let consumers = self.stream.consumers(group);
        put_each(consumers, field("consumers", reply), |one, reply| self.put_consumer(one, reply));
    }

    fn put_consumer(&self, (name, consumer): (&[u8], Consumer), reply: &mut Reply<'_>) {
        reply.map(5);
        field("name", reply).bulk(name);
        field("seen-time", reply).integer(self.unix_time(consumer.seen_at));
        field("active-time", reply).integer(consumer.active_at.map_or(-1, |at| self.unix_time(at)));
        self.put_pending(
            self.stream.pending_of(consumer, StreamId::MIN, StreamId::MAX),
            None,
            reply,
        );
    }

    /// Two pairs. The entries of a whole group name their consumers.
    fn put_pending(
        &self,
        all: impl ExactSizeIterator<Item = Pending>,
        group: Option<ConsumerGroup>,
        reply: &mut Reply<'_>,
    ) {
        field("pel-count", reply).integer(length(all.len()));
        put_each(all.take(self.max), field("pending", reply), |pending, reply| {
            reply.array(3 + usize::from(group.is_some()));
            put_id(pending.id, reply);
            if let Some(group) = group {
                reply.bulk(self.stream.owner(group, pending));
            }
            reply.integer(if pending.is_released() {
                0
            } else {
                self.unix_time(pending.delivered_at)
            });
            reply.integer(pending.deliveries.cast_signed());
        });
    }

    fn unix_time(&self, time: WallTime) -> i64 {
        time.shifted(-self.skew).0.cast_signed()
    }
}

//! Pending entries: a consumer has got them, and has not acknowledged them yet.

use alloc::vec::Vec;

use crate::command::budget::ELEMENT_BYTES;
use crate::command::cost::Growth;
use crate::command::run::{Apply, Done, Keys, Run, Stop, View};
use crate::command::spec::access::{DELETE, RW};
use crate::command::spec::flag::{FAST, READONLY, WRITE};
use crate::command::spec::{Argument, EDIT, KEY, KeySpec, Spec, TAKE};
use crate::command::texts;
use crate::command::types::numbers::{integer, length, parse_integer};
use crate::command::types::streams::{
    CONSUMER, COUNT, GROUP, ID, TIMED, idle, ids, is, no_key_or_group, one_more_delivery, put_each,
    put_entries_at, put_id, row, shown,
};
use crate::resp::{Args, Reply};
use crate::store::{ConsumerGroup, Pending, Stream, StreamId, Word};
use crate::time::WallTime;

const MIN_IDLE: Argument = Argument::string("min-idle-time");
const START: Argument = Argument::string("start");
const JUST_ID: Argument = Argument::word("justid", "JUSTID").optional();

pub(super) const EACH_ID: &str = "O(log(N)) for each id.";

/// The entries that XAUTOCLAIM takes without COUNT.
const CLAIMED: usize = 100;
/// It looks at this many pending entries for each one that it may take.
const ATTEMPTS: usize = 10;

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row("xack", -4, Run::Write(xack), WRITE | FAST)
        .keys(EDIT)
        .docs(
            "stream",
            "5.0.0",
            "Acknowledges entries, so that they are no longer pending.",
            EACH_ID,
        )
        .arguments(&[KEY, GROUP, ID.multiple()]),
    row("xautoclaim", -6, Run::Write(xautoclaim), WRITE | FAST)
        .growing(Growth::Arguments)
        .returning()
        .rereading()
        .revised()
        .keys(&[KeySpec::one(1, RW | DELETE)])
        .tips(TIMED)
        .docs(
            "stream",
            "6.2.0",
            "Gives a consumer the next pending entries that have been idle for long.",
            "O(M*log(N)) where M is the count.",
        )
        .arguments(&[KEY, GROUP, CONSUMER, MIN_IDLE, START, COUNT, JUST_ID]),
    row("xclaim", -6, Run::Write(xclaim), WRITE | FAST)
        .growing(Growth::Arguments)
        .returning()
        .revised()
        .keys(EDIT)
        .tips(TIMED)
        .docs("stream", "5.0.0", "Gives pending entries to a consumer.", EACH_ID)
        .arguments(&[
            KEY,
            GROUP,
            CONSUMER,
            MIN_IDLE,
            ID.multiple(),
            Argument::integer("ms").after("IDLE").optional(),
            Argument::unix_time("unix-time-milliseconds").after("TIME").optional(),
            Argument::integer("count").after("RETRYCOUNT").optional(),
            Argument::word("force", "FORCE").optional(),
            JUST_ID,
            Argument::string("lastid").after("LASTID").optional(),
        ]),
    row("xpending", -3, Run::Read(xpending), READONLY)
        .keys(TAKE)
        .tips(TIMED)
        .docs(
            "stream",
            "5.0.0",
            "Counts or lists the pending entries of a group.",
            "O(M*log(N)) where M is the number of consumers, or of visited entries.",
        )
        .arguments(&[
            KEY,
            GROUP,
            Argument::block(
                "filters",
                &[
                    Argument::integer("min-idle-time").after("IDLE").optional(),
                    START,
                    Argument::string("end"),
                    Argument::integer("count"),
                    CONSUMER.optional(),
                ],
            )
            .optional(),
        ]),
];

/// XACK key group id [id ...].
fn xack<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    let mut count = 0;
    if let Some((_, group)) = keys.group(args.at(1), args.at(2))? {
        let ids = args.iter().skip(3).map(ids::exact).collect::<Result<Vec<_>, _>>()?;
        count = keys.edit_stream(args.at(1), |stream| {
            ids.into_iter().filter(|id| stream.acknowledge(group, *id)).count()
        });
    }
    reply.integer(length(count));
    Ok(())
}

/// The pending entries that XPENDING lists.
#[derive(Clone, Copy, Debug)]
struct Filter<'a> {
    min_idle: u64,
    count: usize,
    first: StreamId,
    last: StreamId,
    consumer: Option<&'a [u8]>,
}

impl<'a> Filter<'a> {
    fn parse(args: &Args<'a>) -> Result<Self, &'static str> {
        if !(6..=9).contains(&args.len()) {
            return Err(texts::SYNTAX);
        }
        let (min_idle, at) =
            if is(args.at(3), "IDLE") { (integer(args.at(4))?, 5) } else { (0, 3) };
        Ok(Self {
            min_idle: min_idle.try_into().unwrap_or(0),
            count: integer(args.get(at + 2).ok_or(texts::SYNTAX)?)?.try_into().unwrap_or(0),
            first: ids::first(args.at(at))?,
            last: ids::last(args.at(at + 1))?,
            consumer: args.get(at + 3),
        })
    }

    /// Replies with those of `all` that have been idle for long enough.
    fn put(
        &self,
        all: impl ExactSizeIterator<Item = Pending> + Clone,
        (stream, group): (Stream<'_>, ConsumerGroup),
        view: &View<'_>,
        reply: &mut Reply<'_>,
    ) -> Done<'static> {
        view.afford(if self.min_idle > 0 { all.len() } else { all.len().min(self.count) })?;
        let idle = |pending: &Pending| idle(pending.delivered_at, view.reading.clock);
        let listed = all
            .filter(|pending| pending.is_released() || idle(pending) >= self.min_idle)
            .take(self.count);
        reply.array(listed.clone().count());
        for pending in listed {
            reply.array(4);
            put_id(pending.id, reply);
            reply.bulk(stream.owner(group, pending));
            reply.integer(if pending.is_released() { -1 } else { idle(&pending).cast_signed() });
            reply.integer(pending.deliveries.cast_signed());
        }
        Ok(())
    }
}

/// XPENDING key group [[IDLE min-idle-time] start end count [consumer]].
fn xpending<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let filter = (args.len() > 3).then(|| Filter::parse(args)).transpose()?;
    let found = view.look_stream(args.at(1))?.and_then(|it| Some((it, it.group(args.at(2))?)));
    let Some(found @ (stream, group)) = found else {
        return no_key_or_group(args.at(1), args.at(2), "", reply);
    };
    let Some(filter @ Filter { first, last, .. }) = filter else {
        return put_summary(stream, group, view, reply);
    };
    match filter.consumer.map(|name| stream.consumer(group, name)) {
        None => filter.put(stream.pending(group, first, last), found, view, reply),
        Some(Some(one)) => filter.put(stream.pending_of(one, first, last), found, view, reply),
        Some(None) => filter.put(core::iter::empty(), found, view, reply),
    }
}

fn put_summary(
    stream: Stream<'_>,
    group: ConsumerGroup,
    view: &View<'_>,
    reply: &mut Reply<'_>,
) -> Done<'static> {
    let all = stream.pending(group, StreamId::MIN, StreamId::MAX);
    let consumers = stream.consumers(group);
    view.afford(consumers.len())?;
    reply.array(4);
    reply.integer(length(all.len()));
    for end in [all.clone().next(), all.clone().next_back()] {
        match end {
            Some(pending) => put_id(pending.id, reply),
            None => reply.null(),
        }
    }
    if all.len() == 0 {
        reply.null_array();
        return Ok(());
    }
    let mut owners: Vec<_> = stream.owners(group).collect();
    owners.sort_unstable();
    reply.array(owners.len());
    for (name, count) in owners {
        reply.array(2);
        reply.bulk(name);
        reply.bulk(Word::Number(count as u64).bytes(&mut [0; 20]));
    }
    Ok(())
}

/// How XCLAIM or XAUTOCLAIM takes entries.
#[derive(Clone, Copy, Debug, Default)]
struct Claim {
    min_idle: u64,
    /// The time of the delivery, if it is not the present one.
    delivered_at: Option<WallTime>,
    deliveries: Option<u64>,
    /// Whether it also takes entries that are not pending.
    is_forced: bool,
    just_ids: bool,
    /// The group has delivered all entries up to this id.
    last_id: StreamId,
}

impl Claim {
    fn new(min_idle: &[u8], error: &'static str) -> Result<Self, &'static str> {
        let min_idle = parse_integer(min_idle).ok_or(error)?.try_into().unwrap_or(0);
        Ok(Self { min_idle, ..Self::default() })
    }

    /// Reads the options of XCLAIM. Returns the first unknown one.
    fn take_options<'a>(
        &mut self,
        mut words: impl Iterator<Item = &'a [u8]>,
        keys: &Keys<'_>,
    ) -> Result<Option<&'a [u8]>, &'static str> {
        let now = keys.now();
        let skew = keys.store.skew();
        let in_log = |unix: i64| Some(WallTime(unix.try_into().ok()?).shifted(skew).min(now));
        while let Some(option) = words.next() {
            if is(option, "FORCE") || is(option, "JUSTID") {
                *if is(option, "FORCE") { &mut self.is_forced } else { &mut self.just_ids } = true;
                continue;
            }
            let Some(value) = words.next() else { return Ok(Some(option)) };
            let number = |error| parse_integer(value).ok_or(error);
            if is(option, "IDLE") {
                let idle = number("ERR Invalid IDLE option argument for XCLAIM")?;
                self.delivered_at = in_log(now.shifted(-skew).0.cast_signed().saturating_sub(idle));
            } else if is(option, "TIME") {
                self.delivered_at = in_log(number("ERR Invalid TIME option argument for XCLAIM")?);
            } else if is(option, "RETRYCOUNT") {
                let count = number("ERR Invalid RETRYCOUNT option argument for XCLAIM")?;
                self.deliveries = count.try_into().ok();
            } else if is(option, "LASTID") {
                self.last_id = ids::exact(value)?;
            } else {
                return Ok(Some(option));
            }
        }
        Ok(None)
    }

    /// Whether an entry has been idle for long enough.
    fn is_due(&self, pending: Pending, now: WallTime) -> bool {
        pending.is_released() || idle(pending.delivered_at, now) >= self.min_idle
    }

    /// Takes entries for the consumer of a command, and returns the ids that it has got. An id
    /// whose entry is gone stops being pending.
    fn run(
        &self,
        args: &Args<'_>,
        mut group: ConsumerGroup,
        mut ids: Vec<StreamId>,
        keys: &mut Keys<'_>,
    ) -> Result<Vec<StreamId>, Stop<'static>> {
        let name = args.at(1);
        let now = keys.now();
        let edition = keys.spec.edition;
        if let Some(stream) = keys.stream(name)?.filter(|_| !self.just_ids) {
            keys.claim_entries(ids.iter().filter_map(|id| stream.entry(*id)))?;
        }
        keys.as_consumer(name, (group, args.at(3)), |edit, consumer| {
            if self.last_id > group.last_id {
                group.last_id = self.last_id;
                edit.set_group(args.at(2), group);
            }
            ids.retain(|&id| {
                if edit.stream().entry(id).is_none() {
                    edit.acknowledge(group, id);
                    return false;
                }
                let before = match edit.stream().pending_at(group, id) {
                    Some(pending) if self.is_due(pending, now) => pending.deliveries,
                    None if self.is_forced => 1,
                    _ => return false,
                };
                let count = if self.just_ids { before } else { one_more_delivery(before, edition) };
                let count = self.deliveries.unwrap_or(count);
                edit.assign(*consumer, id, self.delivered_at.unwrap_or(now), count);
                consumer.active_at = Some(now);
                true
            });
        });
        Ok(ids)
    }

    fn put(&self, name: &[u8], ids: &[StreamId], keys: &Keys<'_>, reply: &mut Reply<'_>) {
        match keys.stream(name) {
            Ok(Some(stream)) if !self.just_ids => put_entries_at(stream, ids, reply),
            _ => put_each(ids.iter().copied(), reply, put_id),
        }
    }
}

/// XCLAIM key group consumer min-idle-time id [id ...] [IDLE ms] [TIME ms] [RETRYCOUNT count]
/// [FORCE] [JUSTID] [LASTID id].
fn xclaim<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let mut keys = apply.keys()?;
    let Some((_, group)) = keys.group(name, args.at(2))? else {
        return no_key_or_group(name, args.at(2), "", reply);
    };
    let mut claim = Claim::new(args.at(4), "ERR Invalid min-idle-time argument for XCLAIM")?;
    let ids: Vec<_> = args.iter().skip(5).map_while(|id| ids::exact(id).ok()).collect();
    if let Some(unknown) = claim.take_options(args.iter().skip(5 + ids.len()), &keys)? {
        reply.error_bytes(&[b"ERR Unrecognized XCLAIM option '", shown(unknown), b"'"]);
        return Ok(());
    }
    let taken = claim.run(args, group, ids, &mut keys)?;
    claim.put(name, &taken, &keys, reply);
    Ok(())
}

/// XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID].
fn xautoclaim<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut claim = Claim::new(args.at(4), "ERR Invalid min-idle-time argument for XAUTOCLAIM")?;
    let first = ids::first(args.at(5))?;
    let mut count = CLAIMED;
    let mut words = args.iter().skip(6);
    while let Some(option) = words.next() {
        if is(option, "JUSTID") {
            claim.just_ids = true;
            continue;
        }
        let value = words.next().filter(|_| is(option, "COUNT")).ok_or(texts::SYNTAX)?;
        let value = parse_integer(value).filter(|count| (1..=i64::MAX / 16).contains(count));
        count = value.and_then(|it| it.try_into().ok()).ok_or("ERR COUNT must be > 0")?;
    }
    let name = args.at(1);
    let mut keys = apply.keys()?;
    let Some((stream, group)) = keys.group(name, args.at(2))? else {
        return no_key_or_group(name, args.at(2), "", reply);
    };
    let mut rest = stream.pending(group, first, StreamId::MAX);
    let attempts = rest.len().min(count.saturating_mul(ATTEMPTS));
    keys.afford(attempts)?;
    let is_gone = |id: &StreamId| stream.entry(*id).is_none();
    let visited = rest.by_ref().take(attempts);
    let due = visited.filter(|pending| claim.is_due(*pending, keys.now()) || is_gone(&pending.id));
    let ids: Vec<_> = due.take(count).map(|pending| pending.id).collect();
    let gone: Vec<_> = ids.iter().copied().filter(is_gone).collect();
    let cursor = rest.next().map_or(StreamId::MIN, |pending| pending.id);
    drop(rest);
    keys.budget.claim(2 * ELEMENT_BYTES * ids.len())?;
    let taken = claim.run(args, group, ids, &mut keys)?;
    reply.array(3);
    put_id(cursor, reply);
    claim.put(name, &taken, &keys, reply);
    put_each(gone.into_iter(), reply, put_id);
    Ok(())
}

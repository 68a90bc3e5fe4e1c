//! The consumer groups of streams, and XINFO.

use super::args::{Args, NO_KEY, Parsed, SYNTAX, require};
use super::streams::{FIRST, LAST, Reading, bound, bounds, counted, id, served, shown};
use super::{
    Bytes, Clock, Commands, Consumer, ConsumerGroup, Expected, Id, Keys, Outcome, Pending, Stream,
};

pub(super) const COMMANDS: Commands = &[
    ("xack", acknowledge),
    ("xautoclaim", claim_next),
    ("xclaim", claim),
    ("xgroup|create", create),
    ("xgroup|createconsumer", create_consumer),
    ("xgroup|delconsumer", delete_consumer),
    ("xgroup|destroy", destroy),
    ("xgroup|setid", set_id),
    ("xinfo|consumers", describe_consumers),
    ("xinfo|groups", describe_groups),
    ("xinfo|stream", describe_stream),
    ("xnack", release),
    ("xpending", pending),
    ("xreadgroup", read),
];

/// No count of deliveries is higher.
const FATAL: u64 = i64::MAX.cast_unsigned();
const NO_GROUP: &str = "NOGROUP No such";
const NEEDS_KEY: &str = "ERR The XGROUP subcommand requires the key to exist";

/// A group, taken out of its stream.
struct Opened<'a> {
    key: &'a [u8],
    name: &'a [u8],
    stream: Stream,
    group: ConsumerGroup,
}

impl<'a> Opened<'a> {
    /// `no_key` is the error for a missing stream.
    fn new([key, name]: [&'a [u8]; 2], keys: &Keys<'_>, no_key: &'static str) -> Parsed<Self> {
        let mut stream = keys.find::<Stream>(key)?.ok_or(no_key)?;
        let group = stream.groups.remove(name).ok_or(NO_GROUP)?;
        Ok(Self { key, name, stream, group })
    }

    fn close(mut self, keys: &mut Keys<'_>) {
        self.stream.groups.insert(self.name.to_vec(), self.group);
        keys.update(self.key, self.stream);
    }
}

impl ConsumerGroup {
    /// A consumer asks for entries.
    fn see(&mut self, consumer: &[u8], now: i64) -> &mut Consumer {
        let consumer = self.consumers.entry(consumer.to_vec()).or_default();
        consumer.seen = now;
        consumer
    }

    fn pending_of(&self, consumer: Option<&[u8]>) -> impl Iterator<Item = (&Id, &Pending)> {
        self.pending.iter().filter(move |(_, it)| consumer.is_none_or(|name| it.is_of(name)))
    }
}

impl Stream {
    fn first(&self) -> Id {
        self.entries.keys().next().copied().unwrap_or(FIRST)
    }

    /// Whether XDEL has left a gap at or behind an id.
    fn has_gap_from(&self, id: Id) -> bool {
        !self.entries.is_empty() && self.deleted != FIRST && id <= self.deleted
    }

    /// The number of entries that were ever added up to an id, where Redis can tell it.
    fn added_up_to(&self, id: Id) -> Option<u64> {
        let trimmed = self.added.saturating_sub(self.entries.len() as u64);
        match id {
            _ if self.added == 0 || self.entries.is_empty() && id <= self.last => Some(self.added),
            _ if id != FIRST && id < self.deleted || id > self.last => None,
            _ if id == self.last => Some(self.added),
            _ if self.deleted >= self.first() || id > self.first() => None,
            _ => Some(trimmed + u64::from(id == self.first())),
        }
    }

    /// How far a group is, as XINFO shows it.
    fn progress(&self, group: &ConsumerGroup) -> [(&'static str, Expected); 3] {
        let read = group.read.filter(|_| !self.has_gap_from(group.last));
        let lag = if self.added == 0 || self.entries.is_empty() {
            Some(0)
        } else if group.last.max(self.deleted) < self.first() {
            Some(self.entries.len() as u64)
        } else {
            read.or_else(|| self.added_up_to(group.last))
                .map(|read| self.added.saturating_sub(read))
        };
        let known = |count: Option<u64>| count.map_or(Expected::Null, number);
        [
            ("last-delivered-id", shown(group.last)),
            ("entries-read", known(group.read)),
            ("lag", known(lag)),
        ]
    }
}

fn number(count: u64) -> Expected {
    Expected::Integer(count.cast_signed())
}

/// The options of CREATE and SETID: whether to make the stream, and the count of read entries.
fn options(mut args: Args<'_>, creates: bool) -> Parsed<(bool, Option<u64>)> {
    let mut makes = false;
    let mut read = -1;
    while let Some(option) = args.option() {
        match option.as_str() {
            "MKSTREAM" if creates => makes = true,
            "ENTRIESREAD" if !args.is_empty() => read = args.integer()?,
            _ => return Err("ERR unknown subcommand or wrong number of arguments"),
        }
        require(read >= -1, "ERR value for ENTRIESREAD must be positive or -1")?;
    }
    Ok((makes, read.try_into().ok()))
}

fn create(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let key = args.word()?;
    let name = args.word()?;
    let last = args.word()?;
    let (makes, read) = options(args, true)?;
    let mut stream = keys.get::<Stream>(key)?;
    require(makes || keys.has(key), NEEDS_KEY)?;
    require(args.len() <= 3, "ERR unknown subcommand or wrong number of arguments")?;
    let last = if last == b"$" { stream.last } else { id(last)? };
    let group = ConsumerGroup {
        last,
        read: read.map(|read| read.min(stream.added)),
        ..ConsumerGroup::default()
    };
    require(stream.groups.insert(name.to_vec(), group).is_none(), "BUSYGROUP")?;
    keys.update(key, stream);
    Ok(Expected::OK)
}

fn set_id(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let names = [args.word()?, args.word()?];
    let last = args.word()?;
    let (_, read) = options(args, false)?;
    let mut it = Opened::new(names, keys, NEEDS_KEY)?;
    it.group.last = match last {
        b"$" => it.stream.last,
        b"-" | b"+" => bound(last, true)?,
        _ => id(last)?,
    };
    it.group.read = read.map(|read| read.min(it.stream.added));
    it.close(keys);
    Ok(Expected::OK)
}

fn destroy(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let key = args.word()?;
    let mut stream = keys.find::<Stream>(key)?.ok_or(NEEDS_KEY)?;
    let existed = stream.groups.remove(args.word()?).is_some();
    keys.update(key, stream);
    Ok(Expected::flag(existed))
}

fn create_consumer(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let mut it = Opened::new([args.word()?, args.word()?], keys, NEEDS_KEY)?;
    let name = args.word()?;
    let is_new = !it.group.consumers.contains_key(name);
    if is_new {
        it.group.see(name, keys.clock.now);
    }
    it.close(keys);
    Ok(Expected::flag(is_new))
}

fn delete_consumer(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let mut it = Opened::new([args.word()?, args.word()?], keys, NEEDS_KEY)?;
    let name = args.word()?;
    let count = it.group.pending_of(Some(name)).count();
    it.group.consumers.remove(name);
    it.group.pending.retain(|_, pending| !pending.is_of(name));
    it.close(keys);
    Ok(Expected::count(count))
}

fn read(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let reading = Reading::parse(args, true)?;
    let now = keys.clock.now;
    let group = &reading.reader[0];
    let consumer = &reading.reader[1];
    let mut wanted = Vec::new();
    let mut rows = Vec::new();
    for &(key, after) in &reading.streams {
        Opened::new([key, group], keys, NO_GROUP)?;
        wanted.push((key, if after == b">" { LAST } else { id(after).map_err(|_| "ERR")? }));
    }
    let mut min_idle = reading.min_idle;
    for (key, after) in wanted {
        let mut it = Opened::new([key, group], keys, NO_GROUP)?;
        it.group.see(consumer, now);
        min_idle = min_idle.filter(|_| after == LAST);
        if let Some(min_idle) = min_idle {
            let entries = claim_and_deliver(&mut it, &reading, min_idle, now);
            rows.extend(
                (!entries.is_empty()).then(|| vec![Expected::bulk(key), Expected::array(entries)]),
            );
            it.close(keys);
            continue;
        }
        let ids = if after == LAST {
            deliver(&mut it, &reading, reading.count, now)
        } else {
            let own = it.group.pending_of(Some(consumer)).map(|(id, _)| *id);
            own.filter(|id| *id > after).take(reading.count).collect::<Vec<_>>()
        };
        for (id, pending) in it.group.pending.iter_mut().filter(|_| after != LAST) {
            if ids.contains(id) && it.stream.entries.contains_key(id) {
                pending.since = now;
                pending.deliveries = FATAL.min(pending.deliveries + 1);
            }
        }
        if after != LAST || !ids.is_empty() {
            rows.push(vec![Expected::bulk(key), it.stream.listed(ids)]);
        }
        it.close(keys);
    }
    Ok(served(rows))
}

/// Gives a consumer idle entries and then new ones, each with its idle time and earlier deliveries.
fn claim_and_deliver(
    it: &mut Opened<'_>,
    reading: &Reading<'_>,
    min_idle: i64,
    now: i64,
) -> Vec<Expected> {
    let all = it.group.pending.iter().map(|(id, it)| (*id, it.idle(now).min(now), it.deliveries));
    let mut taken: Vec<_> = all
        .filter(|(id, idle, _)| *idle >= min_idle && it.stream.entries.contains_key(id))
        .collect();
    taken.sort_by_key(|(id, idle, _)| (-idle, *id));
    taken.truncate(reading.count);
    for &(id, _, before) in &taken {
        let owner = reading.reader[1].clone();
        let deliveries = FATAL.min(before + 1);
        it.group.see(&owner, now).active = Some(now);
        it.group.pending.insert(id, Pending { owner, since: now, deliveries });
    }
    let new = deliver(it, reading, reading.count - taken.len(), now);
    let row = |(id, idle, deliveries)| {
        let fields = Expected::strings(&it.stream.entries[&id]);
        Expected::array([shown(id), fields, Expected::Integer(idle), number(deliveries)])
    };
    taken.into_iter().chain(new.into_iter().map(|id| (id, 0, 0))).map(row).collect()
}

/// Gives a consumer the entries that its group has not read.
fn deliver(
    Opened { stream, group, .. }: &mut Opened<'_>,
    reading: &Reading<'_>,
    count: usize,
    now: i64,
) -> Vec<Id> {
    let ids = stream.ids_after(group.last, count);
    let owner = &reading.reader[1];
    for &id in &ids {
        let follows = group.last >= stream.first() && !stream.has_gap_from(group.last);
        let read = group.read.filter(|_| follows).map(|read| read + 1);
        group.last = id;
        group.read = read.or_else(|| stream.added_up_to(id));
        if reading.needs_ack {
            group.pending.insert(id, Pending { owner: owner.clone(), since: now, deliveries: 1 });
            group.see(owner, now).active = Some(now);
        }
    }
    ids
}

fn acknowledge(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let mut it = match Opened::new([args.word()?, args.word()?], keys, NO_GROUP) {
        Err(NO_GROUP) => return Ok(Expected::Integer(0)),
        opened => opened?,
    };
    let ids = args.rest().iter().map(|text| id(text)).collect::<Parsed<Vec<_>>>()?;
    let count = ids.iter().filter_map(|id| it.group.pending.remove(id)).count();
    it.close(keys);
    Ok(Expected::count(count))
}

fn release(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let mut it = Opened::new([args.word()?, args.word()?], keys, NO_GROUP)?;
    let mode = ["SILENT", "FAIL", "FATAL"]
        .into_iter()
        .find(|mode| args.take(mode))
        .ok_or("ERR mode must be")?;
    let mut texts = Err(SYNTAX);
    let mut count = None;
    let mut is_forced = false;
    while let Some(option) = args.option() {
        match option.as_str() {
            "FORCE" => is_forced = true,
            "RETRYCOUNT" => count = Some(args.at_least(0, "ERR").map_err(|_| "ERR")? as u64),
            "IDS" => texts = Ok(counted(&mut args)?),
            _ => return Err("ERR Unrecognized XNACK option"),
        }
    }
    let mut ids = texts?.iter().map(|text| id(text)).collect::<Parsed<Vec<_>>>()?;
    ids.retain(|id| {
        it.group.pending.contains_key(id) || is_forced && it.stream.entries.contains_key(id)
    });
    for id in &ids {
        let before = it.group.pending.get(id).map_or(0, |pending| pending.deliveries);
        let deliveries = count.unwrap_or(match mode {
            "SILENT" => before.max(1) - 1,
            "FAIL" => before,
            _ => FATAL,
        });
        it.group
            .pending
            .insert(*id, Pending { owner: Bytes::new(), since: Pending::RELEASED, deliveries });
    }
    it.close(keys);
    Ok(Expected::count(ids.len()))
}

fn pending(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let names = [args.word()?, args.word()?];
    if args.is_empty() {
        return Ok(summary(&Opened::new(names, keys, NO_GROUP)?.group));
    }
    require((3..=6).contains(&args.len()), SYNTAX)?;
    let idle = if args.take("IDLE") { args.integer()? } else { 0 };
    let ends = args.words(2)?;
    let count = args.integer()?.try_into().unwrap_or(0);
    let range = bounds(&ends[0], &ends[1])?;
    let clock = keys.clock;
    let group = Opened::new(names, keys, NO_GROUP)?.group;
    if idle > 0 && !clock.is_exact {
        return Ok(Expected::Any);
    }
    let all = group.pending_of(args.word().ok());
    let listed = all.filter(|(id, it)| range.contains(id) && it.idle(clock.now) >= idle);
    Ok(Expected::array(listed.take(count).map(|(id, it)| {
        Expected::array([
            shown(*id),
            Expected::bulk(&it.owner),
            if it.since == Pending::RELEASED {
                Expected::Integer(-1)
            } else {
                clock.since(it.since)
            },
            number(it.deliveries),
        ])
    })))
}

fn summary(group: &ConsumerGroup) -> Expected {
    let ids = || group.pending.keys().copied().map(shown);
    let Some((first, last)) = ids().next().zip(ids().next_back()) else {
        return Expected::array([
            Expected::Integer(0),
            Expected::Null,
            Expected::Null,
            Expected::Null,
        ]);
    };
    let counts = group.consumers.keys().map(|name| (name, group.pending_of(Some(name)).count()));
    let owners = counts.filter(|(_, count)| *count > 0);
    let owners =
        owners.map(|(name, count)| Expected::strings([name.clone(), count.to_string().into()]));
    Expected::array([Expected::count(group.pending.len()), first, last, Expected::array(owners)])
}

/// How XCLAIM and XAUTOCLAIM take entries.
#[derive(Default)]
struct Claim {
    owner: Bytes,
    idle: i64,
    now: i64,
    since: Option<i64>,
    deliveries: Option<u64>,
    is_forced: bool,
    just_ids: bool,
}

impl Claim {
    fn parse(args: &mut Args<'_>, now: i64) -> Parsed<Self> {
        let owner = args.word()?.to_vec();
        let idle = args.integer().map_err(|_| "ERR Invalid min-idle")?;
        Ok(Self { owner, idle, now, ..Self::default() })
    }

    /// Takes an entry if it is due, and returns it. One that is gone stops being pending.
    fn take(&self, id: Id, Opened { stream, group, .. }: &mut Opened<'_>) -> Option<Expected> {
        if !stream.entries.contains_key(&id) {
            return group.pending.remove(&id).and(None);
        }
        let before = match group.pending.get(&id) {
            Some(pending) => (pending.idle(self.now) >= self.idle).then_some(pending.deliveries)?,
            None => self.is_forced.then_some(1)?,
        };
        let deliveries = self.deliveries.unwrap_or(FATAL.min(before + u64::from(!self.just_ids)));
        let since = self.since.filter(|since| (0..self.now).contains(since)).unwrap_or(self.now);
        group.pending.insert(id, Pending { owner: self.owner.clone(), since, deliveries });
        group.see(&self.owner, self.now).active = Some(self.now);
        Some(if self.just_ids { shown(id) } else { stream.entry(id) })
    }
}

fn claim(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let mut it = Opened::new([args.word()?, args.word()?], keys, NO_GROUP)?;
    let clock = keys.clock;
    let mut claim = Claim::parse(&mut args, clock.now)?;
    let ids: Vec<_> = args.rest().iter().map_while(|text| id(text).ok()).collect();
    args.words(ids.len())?;
    while let Some(option) = args.option() {
        let mut number = || args.integer().map_err(|_| "ERR");
        match option.as_str() {
            "FORCE" => claim.is_forced = true,
            "JUSTID" => claim.just_ids = true,
            "IDLE" => claim.since = clock.now.checked_sub(number()?),
            "TIME" => {
                let time = Some(number()?).filter(|time| *time >= 0);
                claim.since = time.map(|time| time.saturating_add(clock.skew).max(0));
            }
            "RETRYCOUNT" => claim.deliveries = number()?.try_into().ok(),
            "LASTID" => {
                it.group.last = it.group.last.max(args.word().and_then(id).map_err(|_| "ERR")?);
            }
            _ => return Err("ERR Unrecognized XCLAIM option"),
        }
    }
    it.group.see(&claim.owner, clock.now);
    let reply = Expected::array(ids.into_iter().filter_map(|id| claim.take(id, &mut it)));
    it.close(keys);
    Ok(reply)
}

fn claim_next(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    const BAD_COUNT: &str = "ERR COUNT must be > 0";
    let names = [args.word()?, args.word()?];
    let mut claim = Claim::parse(&mut args, keys.clock.now)?;
    let first = bound(args.word()?, true)?;
    let mut count = 100;
    while let Some(option) = args.option() {
        match option.as_str() {
            "JUSTID" => claim.just_ids = true,
            "COUNT" => count = args.at_least(1, BAD_COUNT)?,
            _ => return Err(SYNTAX),
        }
        require(count < 1 << 59, BAD_COUNT)?;
    }
    let mut it = Opened::new(names, keys, NO_GROUP)?;
    it.group.see(&claim.owner, claim.now);
    let mut rest =
        it.group.pending.range(first..).map(|(id, _)| *id).collect::<Vec<_>>().into_iter();
    let mut taken = Vec::new();
    let mut gone = Vec::new();
    for id in rest.by_ref().take(10 * count) {
        gone.extend((!it.stream.entries.contains_key(&id)).then(|| shown(id)));
        taken.extend(claim.take(id, &mut it));
        if taken.len() + gone.len() == count {
            break;
        }
    }
    it.close(keys);
    Ok(Expected::array([
        shown(rest.next().unwrap_or(FIRST)),
        Expected::array(taken),
        Expected::array(gone),
    ]))
}

fn describe_consumers(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let group = Opened::new([args.word()?, args.word()?], keys, NO_KEY)?.group;
    let clock = keys.clock;
    Ok(Expected::array(group.consumers.iter().map(|(name, consumer)| {
        Expected::map([
            ("name", Expected::bulk(name)),
            ("pending", Expected::count(group.pending_of(Some(name)).count())),
            ("idle", clock.since(consumer.seen)),
            ("inactive", consumer.active.map_or(Expected::Integer(-1), |at| clock.since(at))),
        ])
    })))
}

fn describe_groups(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let stream = keys.find::<Stream>(args.word()?)?.ok_or(NO_KEY)?;
    Ok(Expected::array(stream.groups.iter().map(|(name, group)| {
        let counts = [
            ("name", Expected::bulk(name)),
            ("consumers", Expected::count(group.consumers.len())),
            ("pending", Expected::count(group.pending.len())),
        ];
        Expected::map(counts.into_iter().chain(stream.progress(group)))
    })))
}

fn describe_stream(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let stream = keys.find::<Stream>(args.word()?)?.ok_or(NO_KEY)?;
    let is_full = args.take("FULL");
    let count = if is_full && args.len() == 2 && args.take("COUNT") { args.integer()? } else { 10 };
    require(args.is_empty(), "ERR unknown subcommand or wrong number of arguments")?;
    let max = if count == 0 { usize::MAX } else { count.try_into().unwrap_or(10) };
    let len = stream.entries.len();
    let ids = || stream.entries.keys().copied();
    let mut fields = vec![
        ("length", Expected::count(len)),
        ("radix-tree-keys", Expected::count(len.div_ceil(100))),
        ("radix-tree-nodes", Expected::count(len.div_ceil(100) + 1)),
        ("last-generated-id", shown(stream.last)),
        ("max-deleted-entry-id", shown(stream.deleted)),
        ("entries-added", number(stream.added)),
        ("recorded-first-entry-id", shown(stream.first())),
    ];
    if is_full {
        let groups = stream.groups.iter().map(|it| whole_group(&stream, it, max, keys.clock));
        fields.extend([
            ("entries", stream.listed(ids().take(max))),
            ("groups", Expected::array(groups)),
        ]);
    } else {
        let entry = |id: Option<Id>| id.map_or(Expected::Null, |id| stream.entry(id));
        fields.push(("groups", Expected::count(stream.groups.len())));
        fields.extend([
            ("first-entry", entry(ids().next())),
            ("last-entry", entry(ids().next_back())),
        ]);
    }
    Ok(Expected::map(fields))
}

/// A group with its consumers, and at most this many pending entries of each.
fn whole_group(
    stream: &Stream,
    (name, group): (&Bytes, &ConsumerGroup),
    max: usize,
    clock: Clock,
) -> Expected {
    let unix_time = |time: i64| Expected::Integer(time.saturating_sub(clock.skew).max(0));
    let pending = |consumer: Option<&[u8]>| {
        let listed = group.pending_of(consumer).take(max).map(|(id, it)| {
            let owner = consumer.is_none().then(|| Expected::bulk(&it.owner));
            let times = [unix_time(it.since), number(it.deliveries)];
            Expected::array([shown(*id)].into_iter().chain(owner).chain(times))
        });
        let count = Expected::count(group.pending_of(consumer).count());
        [("pel-count", count), ("pending", Expected::array(listed))]
    };
    let consumers = group.consumers.iter().map(|(name, consumer)| {
        let facts = [
            ("name", Expected::bulk(name)),
            ("seen-time", unix_time(consumer.seen)),
            ("active-time", consumer.active.map_or(Expected::Integer(-1), unix_time)),
        ];
        Expected::map(facts.into_iter().chain(pending(Some(name))))
    });
    let start = [("name", Expected::bulk(name))].into_iter().chain(stream.progress(group));
    Expected::map(start.chain(pending(None)).chain([("consumers", Expected::array(consumers))]))
}

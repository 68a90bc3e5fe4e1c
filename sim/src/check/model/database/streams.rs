//! The entries of streams. XREAD never waits, as in a transaction.

use std::ops::RangeInclusive;

use super::args::{ARITY, Args, NO_KEY, Parsed, SYNTAX, require};
use super::{Bytes, Commands, Expected, Id, Keys, Order, Outcome, Shape, Stream};

pub(super) const COMMANDS: Commands = &[
    ("xackdel", |args, keys| delete_by_policy(args, keys, true)),
    ("xadd", add),
    ("xdel", delete),
    ("xdelex", |args, keys| delete_by_policy(args, keys, false)),
    ("xlen", |mut args, keys| Ok(Expected::count(keys.get::<Stream>(args.word()?)?.entries.len()))),
    ("xrange", |args, keys| range(args, keys, true)),
    ("xread", read),
    ("xrevrange", |args, keys| range(args, keys, false)),
    ("xsetid", set_id),
    ("xtrim", trim),
];

pub(super) const FIRST: Id = (0, 0);
pub(super) const LAST: Id = (u64::MAX, u64::MAX);
const BAD_ID: &str = "ERR Invalid stream ID specified as stream command argument";

/// An id whose second part is `missing` if it is left out.
fn id_or(text: &[u8], missing: u64) -> Parsed<Id> {
    let text = str::from_utf8(text).map_err(|_| BAD_ID)?;
    let number = |digits: &str| digits.parse::<u64>().map_err(|_| BAD_ID);
    match text.split_once('-') {
        Some((millis, sequence)) => Ok((number(millis)?, number(sequence)?)),
        None => Ok((number(text)?, missing)),
    }
}

pub(super) fn id(text: &[u8]) -> Parsed<Id> {
    id_or(text, 0)
}

fn step(id: Id, by: i128) -> Option<Id> {
    let number = (u128::from(id.0) << 64 | u128::from(id.1)).checked_add_signed(by)?;
    Some(((number >> 64) as u64, number as u64))
}

/// The first or the last id of a range.
pub(super) fn bound(text: &[u8], is_first: bool) -> Parsed<Id> {
    let (missing, inwards) = if is_first { (0, 1) } else { (u64::MAX, -1) };
    match text {
        b"-" => Ok(FIRST),
        b"+" => Ok(LAST),
        [b'(', text @ ..] => step(id_or(text, missing)?, inwards).ok_or("ERR invalid"),
        _ => id_or(text, missing),
    }
}

pub(super) fn bounds(first: &[u8], last: &[u8]) -> Parsed<RangeInclusive<Id>> {
    Ok(bound(first, true)?..=bound(last, false)?)
}

pub(super) fn shown((millis, sequence): Id) -> Expected {
    Expected::bulk(format!("{millis}-{sequence}"))
}

/// The ids behind IDS, with their number.
pub(super) fn counted<'a>(args: &mut Args<'a>) -> Parsed<&'a [Bytes]> {
    args.at_least(1, "ERR").and_then(|count| args.words(count)).map_err(|_| "ERR")
}

/// Takes the option that says what a removal means for groups, unless there was one.
fn take_policy(policy: &mut Option<&'static str>, args: &mut Args<'_>) -> bool {
    let is_first = policy.is_none();
    *policy =
        policy.or_else(|| ["KEEPREF", "DELREF", "ACKED"].into_iter().find(|it| args.take(it)));
    is_first && policy.is_some()
}

impl Stream {
    /// Removes an entry, and returns whether it existed. `None`: a group still needs it.
    fn remove(&mut self, id: Id, policy: Option<&str>) -> Option<bool> {
        for group in self.groups.values_mut() {
            match policy {
                Some("ACKED") if group.last < id || group.pending.contains_key(&id) => return None,
                Some("DELREF") => _ = group.pending.remove(&id),
                _ => {}
            }
        }
        Some(self.entries.remove(&id).is_some())
    }

    /// An entry in a reply. One that is gone has no fields.
    pub(super) fn entry(&self, id: Id) -> Expected {
        Expected::array([
            shown(id),
            self.entries.get(&id).map_or(Expected::Null, Expected::strings),
        ])
    }

    pub(super) fn listed(&self, ids: impl IntoIterator<Item = Id>) -> Expected {
        Expected::array(ids.into_iter().map(|id| self.entry(id)))
    }

    pub(super) fn ids_after(&self, after: Id, count: usize) -> Vec<Id> {
        self.entries.keys().copied().filter(|id| *id > after).take(count).collect()
    }
}

/// The options of XADD and XTRIM.
#[derive(Default)]
struct Trim {
    max: Option<usize>,
    min: Option<Id>,
    is_rough: bool,
    has_sign: bool,
    policy: Option<&'static str>,
    limit: Option<usize>,
}

impl Trim {
    /// Takes the next option, if it is one of these.
    fn take(&mut self, args: &mut Args<'_>) -> Parsed<bool> {
        if take_policy(&mut self.policy, args) {
            return Ok(true);
        }
        if args.len() < 2 {
            return Ok(false);
        }
        if args.take("LIMIT") {
            self.limit = Some(args.at_least(0, "ERR")?);
            return Ok(true);
        }
        let Ok(by_length) = args.either("MAXLEN", "MINID") else { return Ok(false) };
        require(self.max.is_none() && self.min.is_none(), SYNTAX)?;
        let sign = if args.len() >= 2 { args.either("~", "=").ok() } else { None };
        self.has_sign = sign.is_some();
        self.is_rough = sign == Some(true);
        if by_length {
            self.max = Some(args.at_least(0, "ERR")?);
        } else {
            self.min = Some(id(args.word()?)?);
        }
        Ok(true)
    }

    fn check(&self, is_needed: bool) -> Parsed<()> {
        require(!is_needed || self.max.is_some() || self.min.is_some(), SYNTAX)?;
        require(self.has_sign || self.limit.is_none(), SYNTAX)
    }

    /// With DELREF or ACKED, it goes through hundreds of entries, until one is not all in excess.
    fn run_by_policy(&self, stream: &mut Stream) -> usize {
        let ids: Vec<_> = stream.entries.keys().copied().collect();
        let limit = self.limit.filter(|limit| self.is_rough && *limit > 0).unwrap_or(usize::MAX);
        let is_excess =
            |id: Id, len: usize| Some(id) < self.min || self.max.is_some_and(|max| len > max);
        for node in ids.chunks(100) {
            let len = stream.entries.len();
            if ids.len() - len + node.len() > limit {
                break;
            }
            for id in node {
                if is_excess(*id, stream.entries.len()) {
                    stream.remove(*id, self.policy);
                }
            }
            if !is_excess(node[node.len() - 1], len + 1 - node.len()) {
                break;
            }
        }
        ids.len() - stream.entries.len()
    }

    /// With `~`, it removes whole hundreds of entries, or all. `by_size`: also the rest, from 4 KB
    /// on. Returns their number.
    fn run(&self, stream: &mut Stream, by_size: bool, has_added: bool) -> usize {
        if self.policy.is_some_and(|it| it != "KEEPREF") {
            return self.run_by_policy(stream);
        }
        let len = stream.entries.len();
        let older = stream.entries.keys().filter(|id| Some(**id) < self.min).count();
        let mut count = self.max.map_or(older, |max| len.saturating_sub(max));
        if self.is_rough {
            count = count.min(self.limit.filter(|limit| *limit > 0).unwrap_or(usize::MAX));
            let sizes = stream.entries.values().map(|words| words.iter().map(Vec::len).sum());
            let rest: Vec<usize> = sizes.take(count).skip(count - count % 100).collect();
            let bytes = match rest.last() {
                Some(newest) if has_added && self.max.is_some() => newest * rest.len(),
                _ => rest.iter().sum(),
            };
            count -= if count == len || by_size && bytes >= 4_096 { 0 } else { rest.len() };
        }
        stream.entries = std::mem::take(&mut stream.entries).into_iter().skip(count).collect();
        count
    }
}

fn add(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let mut trim = Trim::default();
    let mut creates = true;
    loop {
        if args.take("NOMKSTREAM") {
            creates = false;
        } else if !trim.take(&mut args)? {
            break;
        }
    }
    let (millis, sequence) = match args.word().map_err(|_| "ERR")? {
        b"*" => (None, None),
        [millis @ .., b'-', b'*'] if !millis.contains(&b'-') => (Some(id(millis)?.0), None),
        text => id(text).map(|id| (Some(id.0), Some(id.1)))?,
    };
    trim.check(false).and_then(|()| args.pairs(ARITY))?;
    require(millis.zip(sequence) != Some(FIRST), "ERR The ID specified in XADD must be greater")?;
    let mut stream: Stream = keys.get(name)?;
    if !creates && !keys.has(name) {
        return Ok(Expected::Null);
    }
    let next = step(stream.last, 1).ok_or("ERR The stream has exhausted the last possible ID")?;
    let id = match (millis, sequence) {
        (None, _) => next.max(((keys.clock.now - keys.clock.skew).unsigned_abs(), 0)),
        (Some(millis), None) if millis == next.0 => next,
        (Some(millis), sequence) => (millis, sequence.unwrap_or(0)),
    };
    require(id >= next, "ERR The ID specified in XADD is equal or smaller")?;
    stream.entries.insert(id, args.rest().to_vec());
    stream.last = id;
    stream.added += 1;
    trim.run(&mut stream, keys.trims_by_size, true);
    keys.update(name, stream);
    Ok(shown(id))
}

fn trim(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let mut trim = Trim::default();
    while trim.take(&mut args)? {}
    args.end().and_then(|()| trim.check(true))?;
    let Some(mut stream) = keys.find(name)? else { return Ok(Expected::Integer(0)) };
    let removed = trim.run(&mut stream, keys.trims_by_size, false);
    keys.update(name, stream);
    Ok(Expected::count(removed))
}

fn delete(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let Some(mut stream) = keys.find::<Stream>(name)? else { return Ok(Expected::Integer(0)) };
    let mut ids = args.rest().iter().map(|text| id(text)).collect::<Parsed<Vec<_>>>()?;
    ids.retain(|id| stream.entries.remove(id).is_some());
    stream.deleted = ids.iter().copied().fold(stream.deleted, Id::max);
    keys.update(name, stream);
    Ok(Expected::count(ids.len()))
}

fn delete_by_policy(mut args: Args<'_>, keys: &mut Keys<'_>, acknowledges: bool) -> Outcome {
    let name = args.word()?;
    let group = args.words(acknowledges.into())?.first();
    let stream = keys.find::<Stream>(name)?;
    let mut policy = None;
    let mut texts = Err(SYNTAX);
    while !args.is_empty() {
        if !take_policy(&mut policy, &mut args) {
            require(args.take("IDS"), SYNTAX)?;
            texts = Ok(counted(&mut args)?);
        }
    }
    let Some(mut stream) =
        stream.filter(|it| group.is_none_or(|name| it.groups.contains_key(name)))
    else {
        return Ok(Expected::array(texts?.iter().map(|_| Expected::Integer(-1))));
    };
    let ids = texts?.iter().map(|text| id(text)).collect::<Parsed<Vec<_>>>()?;
    let codes = ids.into_iter().map(|id| {
        if group
            .and_then(|name| stream.groups.get_mut(name))
            .is_some_and(|it| it.pending.remove(&id).is_none())
        {
            return -1;
        }
        let Some(existed) = stream.remove(id, policy) else { return 2 };
        stream.deleted = stream.deleted.max(if existed { id } else { FIRST });
        if existed || acknowledges { 1 } else { -1 }
    });
    let reply = Expected::array(codes.map(Expected::Integer));
    keys.update(name, stream);
    Ok(reply)
}

fn set_id(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    const SMALLER: &str = "ERR The ID specified in XSETID is smaller than";
    let name = args.word()?;
    let last = id(args.word()?)?;
    let mut added = None;
    let mut deleted = FIRST;
    while let Some(option) = args.option() {
        match option.as_str() {
            "ENTRIESADDED" => added = Some(args.at_least(0, "ERR")?),
            "MAXDELETEDID" => deleted = id(args.word()?)?,
            _ => return Err(SYNTAX),
        }
        require(last >= deleted, SMALLER)?;
    }
    let mut stream = keys.find::<Stream>(name)?.ok_or(NO_KEY)?;
    require(stream.entries.keys().chain([&stream.deleted]).all(|id| last >= *id), SMALLER)?;
    require(added.is_none_or(|it| it >= stream.entries.len()), "ERR The entries_added specified")?;
    stream.last = last;
    stream.added = added.map_or(stream.added, |added| added as u64);
    stream.deleted = if deleted == FIRST { stream.deleted } else { deleted };
    keys.update(name, stream);
    Ok(Expected::OK)
}

fn range(mut args: Args<'_>, keys: &mut Keys<'_>, rises: bool) -> Outcome {
    let name = args.word()?;
    let start = args.word()?;
    let stop = args.word()?;
    let mut count = usize::MAX;
    let range = if rises { bounds(start, stop)? } else { bounds(stop, start)? };
    while args.take("COUNT") {
        count = args.integer()?.try_into().unwrap_or(0);
    }
    args.end()?;
    let Some(stream) = keys.find::<Stream>(name)? else { return Ok(Expected::array([])) };
    let mut ids: Vec<_> = stream.entries.keys().copied().filter(|id| range.contains(id)).collect();
    if !rises {
        ids.reverse();
    }
    Ok(if count == 0 { Expected::Null } else { stream.listed(ids.into_iter().take(count)) })
}

/// The arguments of XREAD and XREADGROUP.
pub(super) struct Reading<'a> {
    pub(super) count: usize,
    /// The group and the consumer.
    pub(super) reader: &'a [Bytes],
    pub(super) needs_ack: bool,
    pub(super) min_idle: Option<i64>,
    /// Each key with its id.
    pub(super) streams: Vec<(&'a Bytes, &'a Bytes)>,
}

impl<'a> Reading<'a> {
    pub(super) fn parse(mut args: Args<'a>, for_group: bool) -> Parsed<Self> {
        let mut count = usize::MAX;
        let mut reader = &[][..];
        let mut needs_ack = true;
        let mut min_idle = None;
        loop {
            match args.option().ok_or(SYNTAX)?.as_str() {
                "COUNT" => count = args.integer()?.try_into().unwrap_or(0),
                "BLOCK" => {
                    require(args.at_least(0, "ERR")? < 1 << 62, "ERR timeout is out of range")?;
                }
                "GROUP" if for_group => reader = args.words(2)?,
                "CLAIM" if for_group => {
                    min_idle = Some(args.integer().ok().filter(|it| *it >= 0).ok_or("ERR")?);
                }
                "NOACK" if for_group => needs_ack = false,
                "STREAMS" if !args.is_empty() => break,
                _ => return Err("ERR"),
            }
        }
        require(args.len().is_multiple_of(2), "ERR Unbalanced")?;
        require(for_group != reader.is_empty(), "ERR Missing GROUP option for XREADGROUP")?;
        let streams = args.words(args.len() / 2)?.iter().zip(args.rest()).collect();
        Ok(Self {
            count: if count == 0 { usize::MAX } else { count },
            reader,
            needs_ack,
            min_idle,
            streams,
        })
    }
}

/// The reply from a row for each stream that has something to show.
pub(super) fn served(rows: Vec<Vec<Expected>>) -> Expected {
    if rows.is_empty() {
        Expected::Null
    } else {
        Expected::Rows(rows, Order::Fixed, Shape::Streams)
    }
}

fn read(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let reading = Reading::parse(args, false)?;
    let mut rows = Vec::new();
    for (name, after) in reading.streams {
        let stream: Stream = keys.get(name)?;
        let ids = match after.as_slice() {
            b">" => return Err("ERR The > ID can be specified only when calling XREADGROUP"),
            b"$" => Vec::new(),
            b"+" => Vec::from_iter(stream.entries.keys().last().copied()),
            after => stream.ids_after(id(after)?, reading.count),
        };
        rows.extend((!ids.is_empty()).then(|| vec![Expected::bulk(name), stream.listed(ids)]));
    }
    Ok(served(rows))
}

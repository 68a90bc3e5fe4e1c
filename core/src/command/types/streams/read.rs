//! XREAD and XREADGROUP: the next entries of some streams.
//!
//! The functions here never wait. With BLOCK, the engine of the client runs them again once the
//! leader has seen an entry (see [`super::waiting`]).

use alloc::collections::BTreeSet;
use alloc::string::ToString as _;
use alloc::vec::Vec;
use core::ops::Range;

use crate::command::budget::ELEMENT_BYTES;
use crate::command::cost::Growth;
use crate::command::edition::Edition;
use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Keys, Run, Stop, View};
use crate::command::spec::access::{ACCESS, RO, RW};
use crate::command::spec::flag::{BLOCKING, READONLY, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, Places, Spec};
use crate::command::texts;
use crate::command::types::numbers::{integer, parse_integer};
use crate::command::types::streams::counts::Counts;
use crate::command::types::streams::idle::{self, COMPARED_IN_A_STEP, History};
use crate::command::types::streams::{
    CONSUMER, COUNT, GROUP, ID, ids, is, no_key_or_group, one_more_delivery, put_entries,
    put_entries_at, row,
};
use crate::resp::{Args, Proto, Reply};
use crate::store::{Consumer, ConsumerGroup, Pending, Stream, StreamId};

/// An option of XREAD that the engine adds. If there is no entry, the reply is one line with the
/// last id of each stream. So the engine learns what `$` stands for, in the same moment.
pub(super) const LAST_IDS: &str = "LASTIDS";

/// A longer timeout would end after the last Unix time.
const MAX_MILLIS: i64 = i64::MAX - (1 << 41);

const BLOCK: Argument = Argument::integer("milliseconds").after("BLOCK").optional();
const STREAMS: Argument =
    Argument::block("streams", &[KEY.multiple(), ID.multiple()]).after("STREAMS");

const EACH: &str = "O(M*log(N)) where M is the number of streams and returned entries.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row("xread", -4, Run::Read(xread::<true>), READONLY | BLOCKING)
        .merges(Merging::Refused(Reason::Numbers))
        .keys(&[KeySpec::new(Places::HalfBehind("STREAMS", 1), RO | ACCESS)])
        .docs(
            "stream",
            "5.0.0",
            "Returns the entries behind an id of each stream. Can wait for one.",
            EACH,
        )
        .arguments(&[COUNT, BLOCK, STREAMS]),
    row("xreadgroup", -7, Run::Write(xreadgroup::<true>), WRITE | BLOCKING)
        .growing(Growth::Claimed)
        .returning()
        .revised()
        .keys(&[KeySpec::new(Places::HalfBehind("STREAMS", 4), RW | ACCESS)])
        .docs(
            "stream",
            "5.0.0",
            "Delivers new or pending entries to a consumer of a group. Can wait for one.",
            EACH,
        )
        .arguments(&[
            Argument::block("group-block", &[GROUP, CONSUMER]).after("GROUP"),
            COUNT,
            BLOCK,
            Argument::integer("min-idle-time").after("CLAIM").optional(),
            Argument::word("noack", "NOACK").optional(),
            STREAMS,
        ]),
];

/// The arguments of both commands.
#[derive(Clone, Debug, Default)]
pub(super) struct Request<'a> {
    pub(super) count: usize,
    /// The milliseconds of BLOCK.
    pub(super) block: Option<u64>,
    /// Those of CLAIM.
    pub(super) min_idle: Option<u64>,
    /// The places of that option and its number.
    claim_places: Vec<usize>,
    pub(super) group: Option<&'a [u8]>,
    consumer: &'a [u8],
    needs_ack: bool,
    wants_last_ids: bool,
    /// The places of the keys. Their ids follow them.
    pub(super) keys: Range<usize>,
}

impl<'a> Request<'a> {
    pub(super) fn parse(args: &Args<'a>, for_group: bool) -> Result<Self, &'static str> {
        Self::parse_as(args, for_group, true)
    }

    fn parse_as(args: &Args<'a>, for_group: bool, knows_claim: bool) -> Result<Self, &'static str> {
        let mut request = Self { count: usize::MAX, needs_ack: true, ..Self::default() };
        let mut at = 1;
        loop {
            let option = args.get(at).ok_or(texts::SYNTAX)?;
            let rest = args.len() - at - 1;
            at += if is(option, "STREAMS") && rest > 0 {
                request.keys = at + 1..at + 1 + rest / 2;
                break;
            } else if is(option, "COUNT") && rest > 0 {
                let count = usize::try_from(integer(args.at(at + 1))?).ok();
                request.count = count.filter(|count| *count > 0).unwrap_or(usize::MAX);
                2
            } else if is(option, "BLOCK") && rest > 0 {
                request.block = Some(timeout(args.at(at + 1))?);
                2
            } else if is(option, "GROUP") && rest > 1 {
                if !for_group {
                    return Err(
                        "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.",
                    );
                }
                request.group = Some(args.at(at + 1));
                request.consumer = args.at(at + 2);
                3
            } else if is(option, "CLAIM") && rest > 0 && knows_claim {
                if !for_group {
                    return Err(
                        "ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.",
                    );
                }
                request.min_idle = Some(idle::min_idle(args.at(at + 1))?);
                request.claim_places.extend([at, at + 1]);
                2
            } else if is(option, "NOACK") {
                if !for_group {
                    return Err(
                        "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.",
                    );
                }
                request.needs_ack = false;
                1
            } else if option == LAST_IDS.as_bytes() && !for_group {
                request.wants_last_ids = true;
                1
            } else {
                return Err(texts::SYNTAX);
            };
        }
        match (request.keys.end + request.keys.len() == args.len(), for_group) {
            (false, true) => Err(
                "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified.",
            ),
            (false, false) => Err(
                "ERR Unbalanced 'xread' list of streams: for each stream key an ID, '+', or '$' must be specified.",
            ),
            (true, true) if request.group.is_none() => {
                Err("ERR Missing GROUP option for XREADGROUP")
            }
            (true, _) => Ok(request),
        }
    }

    /// The keys, each with its id.
    pub(super) fn streams(&self, args: &Args<'a>) -> impl Iterator<Item = [&'a [u8]; 2]> + use<'a> {
        let args = *args;
        let count = self.keys.len();
        self.keys.clone().map(move |at| [args.at(at), args.at(at + count)])
    }

    /// The ranks of the entries that it takes from behind an id.
    fn ranks_after(&self, stream: Stream<'_>, id: StreamId) -> Range<usize> {
        let all = stream.ranks_after(id);
        all.start..all.start + all.len().min(self.count)
    }
}

/// XREAD or XREADGROUP as one command for each stream, unless its options are wrong.
pub(in crate::command) fn split_by_stream<'a>(
    args: &Args<'a>,
    for_group: bool,
) -> Option<impl Iterator<Item = Vec<&'a [u8]>> + use<'a>> {
    let request = Request::parse(args, for_group).ok()?;
    let args = *args;
    let mut claims = true;
    Some(request.streams(&args).map(move |[name, id]| {
        claims &= pending_after(id) == Ok(None);
        let options = (0..request.keys.start)
            .filter(|at| claims || request.claim_places.binary_search(at).is_err());
        options.map(|at| args.at(at)).chain([name, id]).collect()
    }))
}

/// Whether a command is XREADGROUP with CLAIM.
pub(crate) fn claims_idle(args: &Args<'_>) -> bool {
    args.get(0).is_some_and(|name| is(name, "XREADGROUP"))
        && Request::parse(args, true).is_ok_and(|request| request.min_idle.is_some())
}

fn timeout(text: &[u8]) -> Result<u64, &'static str> {
    match parse_integer(text).ok_or("ERR timeout is not an integer or out of range")? {
        ..0 => Err("ERR timeout is negative"),
        millis @ 0..=MAX_MILLIS => Ok(millis.cast_unsigned()),
        _ => Err("ERR timeout is out of range"),
    }
}

/// Replies with the streams that have something to show.
fn put_streams<T>(
    served: Vec<(&[u8], T)>,
    reply: &mut Reply<'_>,
    mut put: impl FnMut(&[u8], T, &mut Reply<'_>),
) {
    let has_maps = reply.proto() != Proto::Resp2;
    match served.len() {
        0 => reply.null_array(),
        count if has_maps => reply.map(count),
        count => reply.array(count),
    }
    for (name, entries) in served {
        if !has_maps {
            reply.array(2);
        }
        reply.bulk(name);
        put(name, entries, reply);
    }
}

/// XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...].
pub(in crate::command) fn xread<'a, const KNOWS_CLAIM: bool>(
    args: &Args<'a>,
    view: &View<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let request = Request::parse_as(args, false, KNOWS_CLAIM)?;
    let mut served = Vec::new();
    let mut last_ids = Vec::new();
    let mut count = 0;
    for [name, id] in request.streams(args) {
        let stream = view.look_stream(name)?;
        let ranks = match id {
            b">" => return Err("ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.".into()),
            b"$" => None,
            b"+" => stream.map(|stream| stream.len().saturating_sub(1)..stream.len()),
            _ => ids::exact(id).map(|id| stream.map(|stream| request.ranks_after(stream, id)))?,
        };
        count += 1 + ranks.as_ref().map_or(0, Range::len);
        view.afford(count)?;
        served.extend(stream.zip(ranks.filter(|it| !it.is_empty())).map(|found| (name, found)));
        if request.wants_last_ids {
            last_ids.push(stream.map_or(StreamId::MIN, |it| it.head().last_id).to_string());
        }
    }
    if served.is_empty() && request.wants_last_ids {
        reply.simple(&last_ids.join(" "));
    } else {
        put_streams(served, reply, |_, (stream, ranks), reply| {
            put_entries(stream.entries(ranks), reply);
        });
    }
    Ok(())
}

/// What a consumer gets of one stream.
#[derive(Clone, Debug)]
enum Delivery {
    /// The entries with these ranks, which no consumer of its group has got before.
    New(Range<usize>),
    /// Its own pending entries.
    Again(Vec<StreamId>),
    /// With CLAIM: the idle entries of its group, and then new ones.
    Claimed { idle: Vec<(StreamId, History)>, new: Range<usize> },
}

/// XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [CLAIM min-idle-time] [NOACK]
/// STREAMS key [key ...] id [id ...].
pub(in crate::command) fn xreadgroup<'a, const KNOWS_CLAIM: bool>(
    args: &Args<'a>,
    apply: Apply<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let mut request =
        Request::parse_as(args, true, KNOWS_CLAIM && apply.edition() == Edition::Current)?;
    let mut keys = apply.keys()?;
    let group_name = request.group.unwrap_or_default();
    let mut wanted = Vec::new();
    let mut named = BTreeSet::new();
    for [name, id] in request.streams(args) {
        let Some((stream, group)) = keys.group(name, group_name)? else {
            return no_key_or_group(name, group_name, " in XREADGROUP with GROUP option", reply);
        };
        let after = pending_after(id)?;
        // As in Redis, the first stream with an id ends the effect of CLAIM.
        request.min_idle = request.min_idle.filter(|_| after.is_none());
        if request.keys.len() > 1 && !named.insert(name) {
            // The earlier read of this stream decides what is left, so this one claims all of it.
            keys.afford(stream.len() + stream.records_of(group))?;
            keys.budget.claim(2 * ELEMENT_BYTES * stream.records_of(group))?;
            keys.claim_entries(stream.entries(0..usize::MAX))?;
            request.claim_pending(request.count.min(stream.len()), &keys)?;
        } else {
            request.claim(stream, group, after, &keys)?;
        }
        wanted.push((name, after, request.min_idle));
    }
    let mut served = Vec::with_capacity(wanted.len());
    for (name, after, min_idle) in wanted {
        let (_, group) = keys.group(name, group_name)?.expect("it was just found");
        let delivery = match after {
            None if let Some(min_idle) = min_idle => {
                request.deliver_idle(name, group, min_idle, &mut keys)
            }
            None => request.deliver_new(name, group, &mut keys).map(Delivery::New),
            Some(after) => {
                Some(Delivery::Again(request.deliver_again(name, group, after, &mut keys)))
            }
        };
        served.extend(delivery.map(|delivery| (name, delivery)));
    }
    if !reply.is_nowhere() {
        put_streams(served, reply, |name, delivery, reply| {
            let stream = keys.stream(name).ok().flatten().expect("it was just read");
            match delivery {
                Delivery::New(ranks) => put_entries(stream.entries(ranks), reply),
                Delivery::Claimed { idle, new } => {
                    reply.array(idle.len() + new.len());
                    for (id, history) in idle {
                        history.put(&stream.entry(id).expect("it was just claimed"), reply);
                    }
                    stream.entries(new).for_each(|entry| History::default().put(&entry, reply));
                }
                Delivery::Again(ids) => put_entries_at(stream, &ids, reply),
            }
        });
    }
    Ok(())
}

/// The id behind which a consumer wants its pending entries; `None` if it wants new entries.
fn pending_after(id: &[u8]) -> Result<Option<StreamId>, &'static str> {
    macro_rules! meaningless {
        ($id:literal) => {
            concat!(
                "ERR The ", $id, " ID is meaningless in the context of XREADGROUP: you want to read \
                 the history of this consumer by specifying a proper ID, or use the > ID to get new \
                 messages. The ", $id, " ID would just return an empty result set."
            )
        };
    }
    match id {
        b">" => Ok(None),
        b"$" => Err(meaningless!("$")),
        b"+" => Err(meaningless!("+")),
        // Redis takes the greatest id for `>`.
        _ => ids::exact(id).map(|id| Some(id).filter(|id| *id != StreamId::MAX)),
    }
}

impl Request<'_> {
    /// Claims the time and the bytes of a delivery.
    fn claim(
        &self,
        stream: Stream<'_>,
        group: ConsumerGroup,
        after: Option<StreamId>,
        keys: &Keys<'_>,
    ) -> Result<(), Stop<'static>> {
        let Some(after) = after else {
            let rest = self.without(self.afford_idle(stream, group, keys)?);
            let ranks = rest.ranks_after(stream, group.last_id);
            keys.afford(ranks.len())?;
            self.claim_pending(ranks.len(), keys)?;
            return keys.claim_entries(stream.entries(ranks));
        };
        let Some(consumer) = stream.consumer(group, self.consumer) else { return Ok(()) };
        let pending = self.pending(stream, consumer, after);
        keys.afford(pending.len())?;
        keys.budget.claim(2 * ELEMENT_BYTES * pending.len())?;
        keys.claim_entries(pending.filter_map(|pending| stream.entry(pending.id)))
    }

    /// The same for the entries of the option CLAIM. Returns their number.
    fn afford_idle(
        &self,
        stream: Stream<'_>,
        group: ConsumerGroup,
        keys: &Keys<'_>,
    ) -> Result<usize, Stop<'static>> {
        let Some(min_idle) = self.min_idle else { return Ok(0) };
        keys.afford(idle::all_pending(stream, group).len() / COMPARED_IN_A_STEP)?;
        let found = idle::claimable(stream, group, min_idle, keys.now()).take(self.count);
        let entries: Vec<_> = found.map(|(entry, _)| entry).collect();
        keys.afford(entries.len())?;
        keys.budget.claim(2 * ELEMENT_BYTES * entries.len())?;
        keys.claim_entries(entries.iter().cloned()).map(|()| entries.len())
    }

    /// What is left of it after some entries.
    fn without(&self, entries: usize) -> Self {
        Self { count: self.count - entries, ..self.clone() }
    }

    /// Claims the room for the pending entries of a delivery.
    fn claim_pending(&self, entries: usize, keys: &Keys<'_>) -> Result<(), Stop<'static>> {
        /// Bytes of the two records of a pending entry.
        const PENDING_BYTES: usize = 96;
        keys.budget.claim_headroom(if self.needs_ack { entries * PENDING_BYTES } else { 0 })
    }

    fn pending<'s>(
        &self,
        stream: Stream<'s>,
        consumer: Consumer,
        after: StreamId,
    ) -> impl ExactSizeIterator<Item = Pending> + use<'s> {
        let first = after.next().unwrap_or(StreamId::MAX);
        stream.pending_of(consumer, first, StreamId::MAX).take(self.count)
    }

    /// Delivers idle entries, which stay pending even with NOACK, and fills up with new ones.
    fn deliver_idle(
        &self,
        name: &[u8],
        group: ConsumerGroup,
        min_idle: u64,
        keys: &mut Keys<'_>,
    ) -> Option<Delivery> {
        let now = keys.now();
        let idle = keys.as_consumer(name, (group, self.consumer), |edit, consumer| {
            let found = idle::claimable(edit.stream(), group, min_idle, now).take(self.count);
            let idle: Vec<_> = found.map(|(entry, history)| (entry.id, history)).collect();
            for &(id, History { deliveries, .. }) in &idle {
                edit.assign(*consumer, id, now, one_more_delivery(deliveries, Edition::Current));
                consumer.active_at = Some(now);
            }
            idle
        });
        let new = self.without(idle.len()).deliver_new(name, group, keys).unwrap_or_default();
        (idle.len() + new.len() > 0).then_some(Delivery::Claimed { idle, new })
    }

    /// Returns the ranks of the delivered entries, if there are any.
    fn deliver_new(
        &self,
        name: &[u8],
        mut group: ConsumerGroup,
        keys: &mut Keys<'_>,
    ) -> Option<Range<usize>> {
        let now = keys.now();
        keys.as_consumer(name, (group, self.consumer), |edit, consumer| {
            let stream = edit.stream();
            let ranks =
                Some(self.ranks_after(stream, group.last_id)).filter(|it| !it.is_empty())?;
            let ids: Vec<_> = stream.entries(ranks.clone()).map(|entry| entry.id).collect();
            let counts = Counts::of(stream);
            for id in ids {
                counts.advance(&mut group, id);
                if self.needs_ack {
                    edit.assign(*consumer, id, now, 1);
                    consumer.active_at = Some(now);
                }
            }
            edit.set_group(self.group.unwrap_or_default(), group);
            Some(ranks)
        })
    }

    /// Returns the ids of the delivered entries, also of those that are gone.
    fn deliver_again(
        &self,
        name: &[u8],
        group: ConsumerGroup,
        after: StreamId,
        keys: &mut Keys<'_>,
    ) -> Vec<StreamId> {
        let now = keys.now();
        let edition = keys.spec.edition;
        keys.as_consumer(name, (group, self.consumer), |edit, consumer| {
            let all: Vec<_> = self.pending(edit.stream(), *consumer, after).collect();
            for pending in &all {
                if edit.stream().entry(pending.id).is_some() {
                    edit.assign(
                        *consumer,
                        pending.id,
                        now,
                        one_more_delivery(pending.deliveries, edition),
                    );
                }
            }
            all.into_iter().map(|pending| pending.id).collect()
        })
    }
}

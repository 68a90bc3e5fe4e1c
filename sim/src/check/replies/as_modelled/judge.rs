//! Whether the model has given a reply at some step while its client waited.
//!
//! Where a command on several partitions need not be atomic, each partition has to explain its own
//! share of the reply.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::command::spec::flag;
use driftless_core::command::{Merge, Scope};
use driftless_core::placement::Partitioning;
use driftless_core::resp::{Items, Value, decode};
use driftless_core::{Key, Keyspace, PartitionId};

use super::fits::{self, Way, page};
use super::log::Log;
use super::request::{Request, Work};
use super::texts::Texts;
use super::waits::with_last_ids;
use crate::check::model::database::{Bytes, Expected, Place};
use crate::check::observe::Moment;
use crate::coverage::excuse::Excuse;

/// The earliest step that explains a client's last command in each partition.
#[derive(Debug, Default)]
pub(super) struct Floors(BTreeMap<PartitionId, usize>);

impl Floors {
    /// The next commands take effect at this step or later.
    pub(super) fn raise(&mut self, (home, step): (PartitionId, usize)) {
        self.0.insert(home, step);
    }

    fn of(&self, home: PartitionId) -> usize {
        self.0.get(&home).copied().unwrap_or(0)
    }
}

/// The partition and the step that explain a reply, unless it is from several partitions.
pub(super) type Explanation = Option<(PartitionId, usize)>;

/// The circumstances of a reply.
#[derive(Clone, Copy, Debug)]
pub(super) struct Judge<'a> {
    pub(super) logs: &'a BTreeMap<PartitionId, Log>,
    pub(super) partitioning: &'a Partitioning,
    /// All partitionings of the run, each with its end.
    pub(super) partitionings: &'a [(Partitioning, Moment)],
    pub(super) floors: &'a Floors,
    /// The earliest moment at which the command may have taken effect.
    pub(super) since: Moment,
    /// The keys that its client watches, and a moment at which it has watched all of them.
    pub(super) watched: (&'a [Place], Moment),
    pub(super) way: Way,
    /// In cluster mode, a node may leave out the partitions that it does not lead.
    pub(super) in_cluster_mode: bool,
    /// Whether changes of scripts and libraries are transactions.
    pub(super) joins_texts: bool,
    /// Whether MGET and its like see one moment.
    pub(super) is_atomic: bool,
}

impl Judge<'_> {
    /// `Err` describes the replies that would be right.
    pub(super) fn explain(&self, work: &Work, got: &Value<'_>) -> Result<Explanation, String> {
        let mut homes: BTreeSet<_> =
            work.requests.iter().flat_map(|it| it.homes(self.partitioning)).collect();
        if homes.is_empty() && work.is_transaction {
            // Its watched keys decide where it runs.
            homes.extend(self.partitioning.each_partition());
        } else if homes.is_empty() {
            // A wrong count of keys names none.
            homes.insert(self.partitioning.first());
        }
        let request = &work.requests[0];
        let is_alone = !work.is_transaction;
        if is_alone && Texts::concern(request) && homes.len() > 1 {
            if self.joins_texts
                && request.spec.name != "script|cache"
                && matches!(request.spec.scope, Scope::EveryWrite(_))
                && !matches!(got, Value::Error(_))
            {
                return Err("a reply from a transaction across partitions".into());
            }
            // Partitions may apply the changes of two clients in different orders.
            Excuse::ScriptUnknown.count();
            return Ok(None);
        }
        if let ("keyrange", Value::Array(page)) = (request.spec.name, got) {
            return self.explain_range(request, page.clone()).map(|()| None);
        }
        let has_choice =
            self.in_cluster_mode && request.spec.keys.is_empty() && !Texts::concern(request);
        let is_whole = matches!(request.spec.scope, Scope::Read | Scope::Write)
            || self.is_atomic && matches!(request.spec.scope, Scope::SplitRead(_));
        if homes.len() > 1
            && is_whole
            && is_alone
            && request.names_its_keys()
            && !matches!(got, Value::Error(_))
        {
            return Err("a reply from a transaction across partitions".into());
        }
        if is_alone && (homes.len() > 1 || has_choice) {
            if self.explain_shares(request, &homes, got) {
                homes.iter().find_map(|home| self.blindness(*home)).inspect(|it| it.count());
                return Ok(None);
            }
            let of_share = |home: &_| self.latest(*home, &Work::of(self.share(request, *home)));
            let shares: Vec<_> = homes.iter().map(of_share).collect();
            return Err(format!(
                "the merged replies of its partitions: `{}`",
                shares.join(" and ")
            ));
        }
        let mut all = Vec::new();
        for &home in &homes {
            for (step, reply) in self.replies(home, work) {
                if self.way.fits(&reply, got) {
                    if reply.is_open() {
                        self.blindness(home).unwrap_or(Excuse::ReplyUnspecified).count();
                    }
                    return Ok(Some((home, step)));
                }
                all.push(reply);
            }
        }
        Err(match homes.first().filter(|_| all.is_empty()) {
            Some(home) => {
                let latest = self.latest(*home, work);
                format!(
                    "no reply until a committed entry has the command with the rights of its user \
                     (then one such as `{latest}`)"
                )
            }
            None => describe(all, got, self.way),
        })
    }

    /// The reply that a partition would give now, for people.
    fn latest(&self, home: PartitionId, work: &Work) -> String {
        let run = |log: &Log| log.state().clone().run(work, log.site(self.partitioning));
        self.logs.get(&home).map_or(Expected::Any, run).to_string()
    }

    /// Why the model has not known the keys of a partition all the while, if it has not.
    fn blindness(&self, home: PartitionId) -> Option<Excuse> {
        let Some(log) = self.logs.get(&home).filter(|log| !log.is_lost) else {
            return Some(Excuse::LogNotFollowed);
        };
        let mut steps = log.steps[log.steps_since(self.since)].iter();
        steps.any(|(_, state)| state.is_unsure).then_some(Excuse::KeysUnsure)
    }

    /// The replies that a partition may have given, each with its step, from the earliest on.
    fn replies(&self, home: PartitionId, work: &Work) -> Vec<(usize, Expected)> {
        let Some(log) = self.logs.get(&home).filter(|log| !log.is_lost) else {
            return vec![(0, Expected::Any)];
        };
        let steps = log.steps_since(self.since);
        let floor = if log.replaced_at >= Some(steps.start) { 0 } else { self.floors.of(home) };
        let first = steps.start.max(floor);
        let mut replies = self.replies_from(log, first, work);
        let is_recent = |fork: &&Log| fork.steps.last().is_some_and(|(at, _)| *at >= self.since);
        for fork in log.forks.values().filter(is_recent) {
            let lost = self.replies_from(fork, fork.steps_since(self.since).start, work);
            replies.extend(lost.into_iter().map(|(_, reply)| (first, reply)));
        }
        replies.sort_by_key(|(step, _)| *step);
        replies
    }

    /// The commands that a blocking XREAD may have become in the partitions that have been replaced
    /// since it was sent, by their words.
    fn begun_before_cutover(&self, request: &Request) -> BTreeMap<Vec<Bytes>, Work> {
        let earlier = self.partitionings.iter().take_while(|(it, _)| it != self.partitioning);
        let homes =
            earlier.filter(|(_, end)| *end >= self.since).flat_map(|it| request.homes(&it.0));
        let logs = homes.filter_map(|home| self.logs.get(&home));
        let steps = logs.flat_map(|log| &log.steps[log.steps_since(self.since)]);
        let begun = steps.filter_map(|(_, state)| with_last_ids(request, state));
        begun.map(|it| (it.words.clone(), Work::of(it))).collect()
    }

    /// The replies that one log explains from a step on.
    fn replies_from(&self, log: &Log, first: usize, work: &Work) -> Vec<(usize, Expected)> {
        let home = log.id;
        let steps = log.steps_since(self.since);
        let logged = log.replies.get(&work.fingerprint()).into_iter().flatten();
        let mut replies: Vec<_> = logged.filter(|(step, _)| *step > first).cloned().collect();
        let shared = log.shared_replies.get(&work.fingerprint()).into_iter().flatten();
        replies.extend(shared.filter(|(step, _)| *step >= first.max(steps.start + 1)).cloned());
        let spec = work.requests[0].spec;
        let mut waiting = self.begun_before_cutover(&work.requests[0]);
        if work.is_reading_transaction() && self.lies_in(home, work) {
            // The turn that has answered WATCH may have applied earlier writes first.
            let watching = Moment(self.watched.1.0.saturating_add(1));
            let end = log.first_change(self.watched.0, watching).unwrap_or(steps.end);
            let run =
                |step: usize| log.steps[step].1.clone().run(work, log.site(self.partitioning));
            replies.extend((first..end).map(|step| (step, run(step))));
        }
        for step in (first..steps.end).filter(|_| !work.is_transaction) {
            let before = &log.steps[step].1;
            let mut state = log.steps[step].1.clone();
            let reply = state.run(work, log.site(self.partitioning));
            let begun = with_last_ids(&work.requests[0], before);
            waiting.extend(begun.map(|it| (it.words.clone(), Work::of(it))));
            let site = log.site(self.partitioning);
            replies.extend(waiting.values().map(|it| (step, state.run(it, site))));
            // A leader refuses wrong arguments without an entry, and a script may run as a read.
            let needs_no_entry = !spec.has(flag::WRITE) || matches!(reply, Expected::Error(_));
            let has_no_effect = state.is_unsure || before.database == state.database;
            if before.is_unsure || needs_no_entry && has_no_effect {
                replies.push((step, reply));
            }
        }
        for before in log.shortened_since(self.since) {
            let mut state = before.clone();
            let reply = state.run(work, log.site(self.partitioning));
            let is_read = if work.is_transaction {
                work.is_reading_transaction() && self.lies_in(home, work)
            } else {
                !spec.has(flag::WRITE) && before.database == state.database
            };
            replies.extend(is_read.then_some((first, reply)));
        }
        replies
    }

    /// Whether a partition has all keys of a transaction, also the watched ones.
    fn lies_in(&self, home: PartitionId, work: &Work) -> bool {
        let mut homes = work.requests.iter().flat_map(|it| it.homes(self.partitioning));
        let home_of = |(keyspace, name): &Place| {
            self.partitioning.home_of(Key { keyspace: Keyspace(*keyspace), name })
        };
        let is_whole = |it: &Request| self.partitioning.whole(Keyspace(it.keyspace)) == Some(home);
        (homes.all(|it| it == home) || work.requests.iter().all(is_whole))
            && self.watched.0.iter().all(|place| home_of(place) == home)
    }

    fn allows(&self, home: PartitionId, request: &Request, encoded: &[u8]) -> bool {
        let Ok(Some((got, _))) = decode(encoded) else { return false };
        let replies = self.replies(home, &Work::of(request.clone()));
        replies.iter().any(|(_, reply)| self.way.fits(reply, &got))
    }

    fn home_of(&self, request: &Request, name: &[u8]) -> PartitionId {
        self.partitioning.home_of(Key { keyspace: Keyspace(request.keyspace), name })
    }

    /// The command with only the keys of a partition.
    fn share(&self, request: &Request, home: PartitionId) -> Request {
        let is_split = matches!(request.spec.scope, Scope::SplitRead(_) | Scope::SplitWrite(_));
        let Some(keys) = request.spec.keys.first().filter(|_| is_split) else {
            return request.clone();
        };
        let own = request.words[1..]
            .chunks(keys.step())
            .filter(|it| self.home_of(request, &it[0]) == home);
        let words = request.words[..1].iter().chain(own.flatten()).cloned().collect();
        Request { words, ..request.clone() }
    }

    fn explain_shares(
        &self,
        request: &Request,
        homes: &BTreeSet<PartitionId>,
        got: &Value<'_>,
    ) -> bool {
        let may_skip = self.in_cluster_mode && request.spec.keys.is_empty();
        let all = |share: &dyn Fn(PartitionId) -> Option<Bytes>| {
            let allows = |home, it: Bytes| self.allows(home, &self.share(request, home), &it);
            homes.iter().all(|home| share(*home).is_none_or(|it| allows(*home, it)))
        };
        let names_in = |home, names: &[Value<'_>]| {
            let own = |it: &&Value<'_>| match it {
                Value::Bulk(name) => self.home_of(request, name) == home,
                _ => true,
            };
            Some(array(names.iter().filter(own))).filter(|own| !(may_skip && own == b"*0\r\n"))
        };
        match (request.spec.scope, got.clone()) {
            (_, Value::Error(_)) => homes.iter().any(|home| {
                let replies = self.replies(*home, &Work::of(request.clone()));
                replies.iter().any(|(_, reply)| self.way.fits(reply, got))
            }),
            (
                Scope::SplitRead(Merge::Sum)
                | Scope::SplitWrite(Merge::Sum)
                | Scope::EveryRead(Merge::Sum),
                Value::Integer(sum),
            ) => self.is_sum(request, homes, may_skip, sum),
            (Scope::SplitWrite(_) | Scope::EveryWrite(_), Value::Simple(b"OK")) => {
                all(&|_| Some(b"+OK\r\n".into()))
            }
            (Scope::SplitRead(Merge::ByKey), Value::Array(values))
                if values.len() == request.args().len() =>
            {
                let values: Vec<_> = values.zip(request.args()).collect();
                all(&|home| {
                    Some(array(
                        values
                            .iter()
                            .filter(|it| self.home_of(request, it.1) == home)
                            .map(|it| &it.0),
                    ))
                })
            }
            (Scope::EveryRead(Merge::Concat), Value::Array(names)) => {
                all(&|home| names_in(home, &names.clone().collect::<Vec<_>>()))
            }
            (Scope::RandomKey, Value::Null) => may_skip || all(&|_| Some(b"_\r\n".into())),
            (Scope::RandomKey, Value::Bulk(name)) => {
                self.allows(self.home_of(request, name), request, &encode(got))
            }
            (Scope::Scan, _) => page(got).is_some_and(|(_, names)| {
                let step = |names: Bytes| [&b"*2\r\n$1\r\n1\r\n"[..], &names].concat();
                all(&|home| names_in(home, &names).map(step))
            }),
            _ => false,
        }
    }

    /// Whether numbers of all partitions add up to a sum.
    fn is_sum(
        &self,
        request: &Request,
        homes: &BTreeSet<PartitionId>,
        may_skip: bool,
        sum: i64,
    ) -> bool {
        let mut sums = BTreeSet::from([0]);
        for home in homes {
            let mut numbers = BTreeSet::from_iter(may_skip.then_some(0));
            for (_, reply) in self.replies(*home, &Work::of(self.share(request, *home))) {
                match reply {
                    Expected::Integer(number) => _ = numbers.insert(number),
                    Expected::Any => numbers.extend(0..=sum),
                    _ => {}
                }
            }
            sums = sums
                .iter()
                .flat_map(|sum| numbers.iter().map(move |number| sum + number))
                .collect();
        }
        sums.contains(&sum)
    }

    /// A page of KEYRANGE is sorted, and each of its names was there at some step. It has each name
    /// that was there at all steps, unless it is full before that name.
    fn explain_range(&self, request: &Request, page: Items<'_>) -> Result<(), String> {
        let replies = self.replies(self.partitioning.first(), &Work::of(request.clone()));
        if let Some((_, error @ Expected::Error(_))) = replies.first() {
            return Err(format!("`{error}`"));
        }
        let limit = request.args().get(3).and_then(|it| str::from_utf8(it).ok()?.parse().ok());
        let limit: usize = limit.unwrap_or(100);
        let names = page.map(|it| if let Value::Bulk(name) = it { Some(name) } else { None });
        let names: Vec<&[u8]> = names.collect::<Option<_>>().ok_or("only names")?;
        if names.len() > limit || !names.is_sorted_by(|one, next| one < next) {
            return Err(format!("at most {limit} different names, in byte order"));
        }
        for name in &names {
            let step = array_of(&[encode(&Value::Bulk(b"1")), array([Value::Bulk(name)].iter())]);
            if !self.allows(self.home_of(request, name), request, &step) {
                return Err(format!("a page without `{}`", name.escape_ascii()));
            }
        }
        self.partitioning
            .each_partition()
            .find_map(|it| self.blindness(it))
            .inspect(|it| it.count());
        let is_due = |name: &[u8]| names.len() < limit || name < names[limit - 1];
        let lasting = self.lasting_names(request);
        let missing = lasting.iter().find(|name| is_due(name) && !names.contains(&&name[..]));
        missing.map_or(Ok(()), |name| Err(format!("a page with `{}`", name.escape_ascii())))
    }

    /// The names that a scan had to return: each step since its start has had them.
    pub(super) fn lasting_names(&self, scan: &Request) -> BTreeSet<Bytes> {
        let names = |(_, reply): (usize, Expected)| {
            let Expected::Page(rows, _) = reply else { return BTreeSet::new() };
            let firsts = rows.into_iter().filter_map(|row| row.into_iter().next());
            firsts
                .filter_map(|it| if let Expected::Bulk(name) = it { Some(name) } else { None })
                .collect()
        };
        let lasting = |home| {
            let steps = self.replies(home, &Work::of(scan.clone())).into_iter().map(names);
            steps.reduce(|one, other| &one & &other).unwrap_or_default()
        };
        scan.homes(self.partitioning).into_iter().flat_map(lasting).collect()
    }
}

/// The last few of the right replies. Of an array, it names the first element that differs.
pub(super) fn describe(mut right: Vec<Expected>, got: &Value<'_>, way: Way) -> String {
    right.dedup();
    if let (Some(Expected::Rows(rows, ..)), Value::Array(got)) = (right.last(), got)
        && let [row] = &rows[..]
        && let Some((at, (right, got))) =
            row.iter().zip(got.clone()).enumerate().find(|(_, (right, got))| !way.fits(right, got))
    {
        return format!("`{right}`; that is element {}, instead of `{}`", at + 1, fits::show(&got));
    }
    let shown: Vec<_> = right.iter().rev().take(3).map(ToString::to_string).collect();
    format!("`{}`", shown.join(" or "))
}

/// A string or null in RESP.
fn encode(value: &Value<'_>) -> Bytes {
    match value {
        Value::Bulk(bytes) => [format!("${}\r\n", bytes.len()).as_bytes(), bytes, b"\r\n"].concat(),
        Value::Null => b"_\r\n".into(),
        _ => b"-neither a string nor null\r\n".into(),
    }
}

fn array<'a>(elements: impl Iterator<Item = &'a Value<'a>>) -> Bytes {
    array_of(&elements.map(encode).collect::<Vec<_>>())
}

/// An array of encoded elements.
pub(super) fn array_of(elements: &[Bytes]) -> Bytes {
    [format!("*{}\r\n", elements.len()).into_bytes(), elements.concat()].concat()
}

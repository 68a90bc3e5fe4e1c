//! The rounds of a command on an index, as the engine of its client sees them.
//!
//! With one partition, a search takes one round. With several, it collects statistics if scores
//! matter, then the best hits of each partition, and then the contents of those on the page. If one
//! of these has changed meanwhile, it ranks again, and gets their contents with the hits. If the
//! page has other keys by then, it ranks a last time, and gets the contents of all hits.
//!
//! An aggregation collects statistics in the same way, and then the groups or rows of each
//! partition. If their merge takes too long for a turn, it becomes a step of the first partition.
//!
//! A user who may not read all keys first asks what the index covers. So no work is done for a
//! query that is denied, and no error tells of its keys.
//!
//! **Invariant: a reply has the findings of all partitions, for one definition.** Otherwise the
//! inquiry begins again, or fails.
//!
//! **Invariant: the contents of a hit are those by which it was ranked.**

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use driftless_json::Steps;
use driftless_search::{Error, Hit, Ranking, Request, Statistics};

use crate::bytes::Malformed;
use crate::command::search::finding::{Building, Finding, Report};
use crate::command::search::info::Description;
use crate::command::search::page::put_page;
use crate::command::search::plan::{Plan, Shown, Wanted};
use crate::command::search::rows::{Form, put_merged};
use crate::command::search::slow::{Deferred, LATER, StepLimit};
use crate::command::search::subject::{Reach, Subject};
use crate::command::search::{ADD_ALIAS, ALTER, DROP_ALIAS, MOVE_ALIAS};
use crate::command::search::{
    AGGREGATE, DROP, INFO, LIST, SEARCH_STEP, TAGVALS, define, put_error,
};
use crate::command::spec::Spec;
use crate::command::table::CommandId;
use crate::command::texts;
use crate::ids::{Key, PartitionId};
use crate::placement::Partitioning;
use crate::resp::{Args, ArgsBuffer, Proto, Reply};
use crate::store::INDEXED_KEYSPACE;

const UNLINK: CommandId = CommandId::named("unlink");
/// The keys that DD deletes in a round, in all partitions together.
const DELETED_AT_ONCE: usize = 1_024;
const TOO_MANY_WORDS: &str = "ERR A query has too many arguments";
/// Once an index is gone, an alias that it has hidden would lead a repeated DD to other keys.
const DELETES_BY_ALIAS: &str = "ERR DD needs the name of the index itself, and not an alias";
/// The steps of a merge in a turn, if the limits are not known: about a millisecond.
const MERGE_STEPS: u64 = 1 << 20;

/// One command on an index.
#[derive(Debug)]
pub(crate) struct Inquiry {
    id: CommandId,
    proto: Proto,
    /// The bound of its reply.
    max: usize,
    partitioning: Partitioning,
    stage: Stage,
    subject: Subject,
    /// That of the definition in the rounds so far.
    fingerprint: Option<u64>,
    deferred: Deferred,
    /// The steps that the merge of an aggregation may take here.
    merge_steps: u64,
}

/// What the next round asks.
#[derive(Debug)]
enum Stage {
    List,
    /// The prefixes, for the check of rights. Without a stage to follow, the catalog is changed.
    Identify(Option<Box<Self>>),
    /// An error is for the index that the rights were checked for, unless its alias has moved.
    Confirm(Vec<u8>),
    Describe,
    Rank {
        statistics: Option<Statistics>,
        shown: Shown,
    },
    Fetch {
        statistics: Option<Statistics>,
        total: u64,
        page: Vec<Ranked>,
    },
    Aggregate(Form, Option<Statistics>),
    /// The parts of all partitions.
    Merge(Form, Vec<Vec<u8>>),
    /// For DD: the next keys of each partition, from a name on.
    Collect(BTreeMap<PartitionId, Vec<u8>>),
    /// For DD: deletes those keys.
    Delete(BTreeMap<PartitionId, Vec<Vec<u8>>>),
}

/// A hit on the page.
#[derive(Debug)]
struct Ranked {
    key: Vec<u8>,
    version: u64,
    score: f64,
}

/// A command for one partition.
#[derive(Debug)]
pub(crate) struct Question {
    pub(crate) partition: PartitionId,
    pub(crate) spec: &'static Spec,
    /// [`Args::put`].
    pub(crate) args: Vec<u8>,
}

/// What follows a round.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Round,
    /// The round goes on, because some partitions need more steps than they had.
    Slow,
    /// The same after a pause, because their engines are all busy with other slow queries.
    Busy,
    /// It begins again after a pause, because the index is not complete.
    Building(Building),
    /// The same, because the index was created or dropped during the inquiry.
    Replaced,
    /// Its user lacks the rights on some keys of the index.
    Denied,
    /// The partitions change their catalogs, and their reply is its own.
    Drop,
    Reply(Vec<u8>),
    /// The same with the error of a partition.
    Failed(Vec<u8>),
}

impl Inquiry {
    /// Checks the arguments. `Err` is the reply.
    pub(crate) fn begin(
        spec: &Spec,
        args: &Args<'_>,
        partitioning: Partitioning,
        proto: Proto,
        max: usize,
    ) -> Result<Self, Vec<u8>> {
        let deletes = args.len() == 3 && args.at(2).eq_ignore_ascii_case(b"DD");
        let stage = match spec.id {
            LIST => Stage::List,
            DROP if deletes => {
                let from = partitioning.each_partition().map(|id| (id, Vec::new())).collect();
                Stage::Identify(Some(Box::new(Stage::Collect(from))))
            }
            // Earlier releases of redis-py send an empty argument in place of DD.
            DROP if args.len() > 3 || args.get(2).is_some_and(|it| !it.is_empty()) => {
                return Err(reply_of(proto, |it| it.error(texts::SYNTAX)));
            }
            _ if spec.changes_indexes() => Stage::Identify(None),
            INFO => Stage::Describe,
            _ if args.len() > Request::WORDS_MAX => {
                return Err(reply_of(proto, |it| it.error(TOO_MANY_WORDS)));
            }
            AGGREGATE | TAGVALS => {
                let form = if spec.id == TAGVALS { Form::Tags } else { Form::Rows };
                let checked = form.parse(args.iter().skip(2));
                checked.map_err(|error| reply_of(proto, |it| put_error(&error, it)))?;
                Stage::Aggregate(form, None)
            }
            _ => match request_in(args) {
                Ok(_) => Stage::Rank { statistics: None, shown: Shown::None },
                Err(error) => return Err(reply_of(proto, |it| put_error(&error, it))),
            },
        };
        Ok(Self {
            id: spec.id,
            proto,
            max,
            partitioning,
            stage,
            subject: Subject::of(spec.id),
            fingerprint: None,
            deferred: Deferred::default(),
            merge_steps: MERGE_STEPS,
        })
    }

    /// Begins with a round that only learns the prefixes of the index.
    pub(crate) fn identify_first(&mut self) {
        if !matches!(self.stage, Stage::List | Stage::Identify(_)) {
            let next = core::mem::replace(&mut self.stage, Stage::List);
            self.stage = Stage::Identify(Some(Box::new(next)));
        }
    }

    /// Sets the steps that the merge of an aggregation may take in a turn.
    pub(crate) fn merge_within(&mut self, steps: u64) {
        self.merge_steps = steps;
    }

    /// The reply to a command if there is no such index.
    pub(crate) fn without_index(id: CommandId, args: &Args<'_>, proto: Proto) -> Vec<u8> {
        reply_of(proto, |reply| match id {
            LIST => reply.array(0),
            DROP | TAGVALS => reply.error(define::NONE_TO_DROP),
            INFO | ALTER => reply.error(define::NO_INDEX),
            ADD_ALIAS | MOVE_ALIAS => reply.error(define::NONE_TO_NAME),
            DROP_ALIAS => reply.error(define::NO_ALIAS),
            _ => reply.error_bytes(&[&args.at(1)[..args.at(1).len().min(128)], b": no such index"]),
        })
    }

    /// The encoded arguments with which a change goes on, if it has named an alias.
    pub(crate) fn pinned(&self, args: &Args<'_>) -> Option<Vec<u8>> {
        self.subject.pinned(args)
    }

    /// The partitions that it asks.
    pub(crate) fn partitioning(&self) -> &Partitioning {
        &self.partitioning
    }

    /// Whether its user needs the right to write the keys of the index, and not only to read them.
    pub(crate) fn writes_keys(&self) -> bool {
        matches!(self.stage, Stage::Collect(_) | Stage::Delete(_))
    }

    /// Whether its next round finds the matches of several partitions, which must show one moment.
    pub(crate) fn is_ranking(&self) -> bool {
        matches!(self.stage, Stage::Rank { .. } | Stage::Aggregate(..))
            && self.partitioning.partitions() > 1
    }

    /// Whether some partitions have answered the present round already.
    pub(crate) fn is_amid_round(&self) -> bool {
        self.deferred.has_begun()
    }

    /// Forgets their replies.
    pub(crate) fn repeat_round(&mut self) {
        self.deferred = Deferred::default();
    }

    /// Whether the reply of a partition is a ranking, or its part of an aggregation.
    pub(crate) fn has_hits(reply: &[u8]) -> bool {
        let finding = Report::decode(reply).ok().flatten().map(|report| report.finding);
        matches!(finding, Some(Finding::Hits(_) | Finding::Partial(_)))
    }

    /// Whether its next round deletes keys.
    pub(crate) fn is_deleting(&self) -> bool {
        matches!(self.stage, Stage::Delete(_))
    }

    pub(crate) fn memory(&self) -> usize {
        let of_key = |key: &Vec<u8>| size_of::<Ranked>() + key.len();
        let of_stage = match &self.stage {
            Stage::Rank { shown: Shown::Keys(keys), .. } => keys.iter().map(of_key).sum(),
            Stage::List
            | Stage::Identify(_)
            | Stage::Describe
            | Stage::Rank { .. }
            | Stage::Aggregate(..) => 0,
            Stage::Confirm(error) => error.len(),
            Stage::Merge(_, parts) => parts.iter().map(Vec::len).sum(),
            Stage::Fetch { page, .. } => page.iter().map(|hit| of_key(&hit.key)).sum(),
            Stage::Collect(from) => from.values().map(of_key).sum(),
            Stage::Delete(keys) => keys.values().flatten().map(of_key).sum(),
        };
        of_stage + self.deferred.bytes()
    }

    /// The commands to send next. There is at least one.
    pub(crate) fn questions(&self, args: &Args<'_>, quick: StepLimit) -> Vec<Question> {
        let limit = if self.deferred.has_begun() { StepLimit::SLOW } else { quick };
        self.deferred.unanswered(self.round(args, limit))
    }

    fn round(&self, args: &Args<'_>, limit: StepLimit) -> Vec<Question> {
        let limit = limit.encode();
        let step = |partition, plan: &Plan<'_>| {
            let plan = plan.encode();
            let index = self.subject.asked(args);
            let head = [SEARCH_STEP.name.as_bytes(), &limit, &plan, index];
            let query = args.iter().skip(2).filter(|_| self.id.spec().is_query());
            Question::new(partition, &SEARCH_STEP, head.into_iter().chain(query))
        };
        let first = self.partitioning.first();
        let each = |plan| self.partitioning.each_partition().map(|id| step(id, &plan)).collect();
        match &self.stage {
            Stage::List => vec![step(first, &Plan::List)],
            Stage::Identify(_) | Stage::Confirm(_) => vec![step(first, &Plan::Identify)],
            Stage::Describe => each(Plan::Describe),
            Stage::Rank { .. } if self.partitioning.partitions() == 1 => each(Plan::Page),
            Stage::Rank { statistics, shown } => {
                let rank = |id| {
                    let shown = shown.part(|key| self.home_of(key) == id);
                    step(id, &Plan::Rank { statistics: statistics.clone(), shown })
                };
                self.partitioning.each_partition().map(rank).collect()
            }
            Stage::Fetch { page, .. } => {
                let homes = self.by_home(page).into_iter();
                homes.map(|(id, hits)| step(id, &Plan::Fetch(hits))).collect()
            }
            Stage::Aggregate(form, statistics) => each(Plan::Aggregate {
                form: *form,
                is_alone: self.partitioning.partitions() == 1,
                statistics: statistics.clone(),
            }),
            Stage::Merge(form, parts) => {
                let parts = parts.iter().map(Vec::as_slice).collect();
                vec![step(first, &Plan::Merge { form: *form, parts })]
            }
            Stage::Collect(from) => {
                let count = DELETED_AT_ONCE.div_ceil(from.len()) as u32;
                from.iter().map(|(id, from)| step(*id, &Plan::Keys { from, count })).collect()
            }
            Stage::Delete(keys) => {
                let unlink = |(id, keys): (&PartitionId, &Vec<Vec<u8>>)| {
                    let words = [&b"UNLINK"[..]].into_iter().chain(keys.iter().map(Vec::as_slice));
                    Question::new(*id, UNLINK.spec(), words)
                };
                keys.iter().map(unlink).collect()
            }
        }
    }

    /// Takes the replies to those. `may_use` tells whether its user has rights on an index.
    pub(crate) fn take(
        &mut self,
        replies: &[&[u8]],
        args: &Args<'_>,
        may_use: impl FnOnce(Reach<'_>) -> bool,
    ) -> Result<Next, Malformed> {
        let is_error = |reply: &&[u8]| reply.starts_with(b"-");
        if let Some(error) = replies.iter().copied().find(is_error) {
            return Ok(self.fail(error));
        }
        let was_slow = self.deferred.has_begun();
        if !was_slow && !replies.contains(&LATER) {
            return self.end_round(replies, args, may_use);
        }
        self.deferred.add(replies)?;
        if self.deferred.bytes() > self.max {
            return self.reply_with(|reply| {
                reply.takes(usize::MAX);
                Ok(())
            });
        }
        if let Some(all) = self.deferred.take_all() {
            let all: Vec<&[u8]> = all.iter().map(Vec::as_slice).collect();
            return self.end_round(&all, args, may_use);
        }
        let is_busy = was_slow && replies.iter().all(|reply| *reply == LATER);
        Ok(if is_busy { Next::Busy } else { Next::Slow })
    }

    /// An error names no index, but it may tell of its keys.
    fn fail(&mut self, error: &[u8]) -> Next {
        if !self.subject.is_alias() || matches!(self.stage, Stage::Identify(_) | Stage::Confirm(_))
        {
            return Next::Failed(error.to_vec());
        }
        self.stage = Stage::Confirm(error.to_vec());
        self.repeat_round();
        Next::Round
    }

    fn end_round(
        &mut self,
        replies: &[&[u8]],
        args: &Args<'_>,
        may_use: impl FnOnce(Reach<'_>) -> bool,
    ) -> Result<Next, Malformed> {
        match &self.stage {
            Stage::List => return Ok(Next::Reply(replies.concat())),
            Stage::Delete(keys) => {
                // The least name after the last deleted one.
                let next =
                    |keys: &[Vec<u8>]| [keys.last().map_or(&[][..], Vec::as_slice), &[0]].concat();
                self.stage =
                    Stage::Collect(keys.iter().map(|(id, keys)| (*id, next(keys))).collect());
                return Ok(Next::Round);
            }
            Stage::Identify(_)
            | Stage::Confirm(_)
            | Stage::Describe
            | Stage::Rank { .. }
            | Stage::Fetch { .. }
            | Stage::Aggregate(..)
            | Stage::Merge(..)
            | Stage::Collect(_) => {}
        }
        let decoded = replies.iter().map(|reply| Report::decode(reply));
        let reports: Vec<Report<'_>> =
            decoded.filter_map(Result::transpose).collect::<Result<_, _>>()?;
        let Some(identity) = reports.first().map(|report| report.identity) else {
            if self.subject.turn_to_next() {
                return Ok(Next::Round);
            }
            return Ok(Next::Reply(Self::without_index(self.id, args, self.proto)));
        };
        let fingerprint = *self.fingerprint.get_or_insert(identity.fingerprint);
        let is_same = |report: &Report<'_>| report.identity.fingerprint == fingerprint;
        if reports.len() < replies.len() || !reports.iter().all(is_same) {
            return Ok(Next::Replaced);
        }
        if let Finding::Exists(Some(outline)) = reports[0].finding {
            self.subject.learn(outline, args);
        }
        if !may_use(self.subject.reach(&identity.prefixes(), args)) {
            return Ok(Next::Denied);
        }
        let built = reports.iter().filter_map(|report| match report.finding {
            Finding::Building(building) => Some(building),
            _ => None,
        });
        match built.min() {
            Some(building) => Ok(Next::Building(building)),
            None => self.advance(reports, args),
        }
    }

    /// Goes on with the reports of all partitions, which agree on a complete index.
    fn advance(&mut self, reports: Vec<Report<'_>>, args: &Args<'_>) -> Result<Next, Malformed> {
        let request = || request_in(args).map_err(|_| Malformed);
        match core::mem::replace(&mut self.stage, Stage::List) {
            Stage::Identify(None) if self.subject.turn_to_next() => {
                self.stage = Stage::Identify(None);
                self.fingerprint = None;
                Ok(Next::Round)
            }
            Stage::Identify(None) if let Some(error) = self.subject.refusal(args) => {
                Ok(Next::Reply(reply_of(self.proto, |reply| put_error(&error, reply))))
            }
            Stage::Identify(None) => Ok(Next::Drop),
            Stage::Identify(Some(_)) if self.id == DROP && self.subject.is_alias() => {
                Ok(Next::Failed(reply_of(self.proto, |reply| reply.error(DELETES_BY_ALIAS))))
            }
            Stage::Confirm(error) => Ok(Next::Failed(error)),
            Stage::Identify(Some(next)) => {
                self.stage = *next;
                Ok(Next::Round)
            }
            Stage::Describe => self.describe(reports),
            Stage::Rank { statistics, shown } => {
                self.rank(reports, statistics, &shown, &request()?)
            }
            Stage::Fetch { statistics, total, page } => {
                if reports.iter().any(|report| matches!(report.finding, Finding::Changed)) {
                    let shown = Shown::Keys(page.into_iter().map(|hit| hit.key).collect());
                    self.stage = Stage::Rank { statistics, shown };
                    return Ok(Next::Round);
                }
                self.end_fetch(reports, total, &page, &request()?)
            }
            Stage::Aggregate(form, _) | Stage::Merge(form, _) => self.merge(reports, form, args),
            Stage::Collect(from) => self.collect(reports, from.into_keys()),
            Stage::List | Stage::Delete(_) => unreachable!("their replies are no reports"),
        }
    }

    fn describe(&self, reports: Vec<Report<'_>>) -> Result<Next, Malformed> {
        let descriptions = reports.into_iter().map(|report| match report.finding {
            Finding::Description(description) => description.with_details(report.parts),
            _ => Err(Malformed),
        });
        let descriptions = descriptions.collect::<Result<Vec<_>, _>>()?;
        let all = descriptions.into_iter().reduce(Description::plus).ok_or(Malformed)?;
        self.reply_with(|reply| all.put(reply))
    }

    fn rank(
        &mut self,
        reports: Vec<Report<'_>>,
        statistics: Option<Statistics>,
        shown: &Shown,
        request: &Request<'_>,
    ) -> Result<Next, Malformed> {
        let mut collected: Option<Statistics> = None;
        let mut ranking = Ranking::default();
        let mut contents = BTreeMap::new();
        for Report { finding, mut parts, .. } in reports {
            match finding {
                Finding::Page => return Ok(Next::Reply(parts.encoded().to_vec())),
                Finding::Statistics(own) => collected.get_or_insert_default().add(&own),
                Finding::Hits(own) => {
                    let keys = shown.among(&own);
                    contents.extend(keys.zip(core::iter::from_fn(|| parts.next_encoded())));
                    ranking.add(own);
                }
                _ => return Err(Malformed),
            }
        }
        if collected.is_some() {
            self.stage = Stage::Rank { statistics: collected, shown: Shown::None };
            return Ok(Next::Round);
        }
        if let Err(error) = ranking.cut_page(request) {
            return Ok(Next::Reply(reply_of(self.proto, |reply| put_error(&error, reply))));
        }
        let has_contents = |hit: &Hit<'_>| contents.contains_key(hit.key);
        if !request.has_contents || ranking.hits.iter().all(has_contents) {
            return self.reply_with_page(&ranking, request, &contents);
        }
        match shown {
            Shown::None => {}
            Shown::Keys(_) => {
                self.stage = Stage::Rank { statistics, shown: Shown::All };
                return Ok(Next::Round);
            }
            Shown::All => return Err(Malformed),
        }
        let ranked = |hit: &Hit<'_>| Ranked {
            key: hit.key.to_vec(),
            version: hit.version,
            score: hit.score,
        };
        let page = ranking.hits.iter().map(ranked).collect();
        self.stage = Stage::Fetch { statistics, total: ranking.total, page };
        Ok(Next::Round)
    }

    fn end_fetch(
        &self,
        reports: Vec<Report<'_>>,
        total: u64,
        page: &[Ranked],
        request: &Request<'_>,
    ) -> Result<Next, Malformed> {
        let mut contents = BTreeMap::new();
        for (hits, Report { mut parts, .. }) in self.by_home(page).into_values().zip(reports) {
            let keys = hits.iter().map(|hit| hit.key);
            contents.extend(keys.zip(core::iter::from_fn(|| parts.next_encoded())));
        }
        let mut ranking = Ranking { total, ..Ranking::default() };
        for ranked in page {
            let hit = Hit { key: &ranked.key, score: ranked.score, ..Hit::default() };
            ranking.hits.push(hit);
        }
        self.reply_with_page(&ranking, request, &contents)
    }

    fn merge(
        &mut self,
        reports: Vec<Report<'_>>,
        form: Form,
        args: &Args<'_>,
    ) -> Result<Next, Malformed> {
        let mut collected: Option<Statistics> = None;
        let mut partials = Vec::new();
        for Report { finding, parts, .. } in reports {
            match finding {
                Finding::Page => return Ok(Next::Reply(parts.encoded().to_vec())),
                Finding::Statistics(own) => collected.get_or_insert_default().add(&own),
                Finding::Partial(own) => partials.push(own),
                _ => return Err(Malformed),
            }
        }
        if collected.is_some() {
            self.stage = Stage::Aggregate(form, collected);
            return Ok(Next::Round);
        }
        let aggregation = form.parse(args.iter().skip(2)).map_err(|_| Malformed)?;
        let steps = &mut Steps::new(self.merge_steps);
        let mut outcome = Ok(());
        let reply = self.reply_with(|reply| {
            outcome = put_merged(&aggregation, &partials, steps, reply);
            Ok(())
        });
        match outcome {
            Ok(()) => reply,
            Err(Error::Pause) => {
                self.stage = Stage::Merge(form, partials.into_iter().map(<[u8]>::to_vec).collect());
                Ok(Next::Round)
            }
            Err(error) => Ok(Next::Reply(reply_of(self.proto, |reply| put_error(&error, reply)))),
        }
    }

    fn collect(
        &mut self,
        reports: Vec<Report<'_>>,
        asked: impl Iterator<Item = PartitionId>,
    ) -> Result<Next, Malformed> {
        let mut doomed = BTreeMap::new();
        for (id, report) in asked.zip(reports) {
            let Finding::Keys(keys) = report.finding else { return Err(Malformed) };
            if !keys.is_empty() {
                doomed.insert(id, keys.into_iter().map(<[u8]>::to_vec).collect());
            }
        }
        if doomed.is_empty() {
            return Ok(Next::Drop);
        }
        self.stage = Stage::Delete(doomed);
        Ok(Next::Round)
    }

    fn by_home<'p>(&self, page: &'p [Ranked]) -> BTreeMap<PartitionId, Vec<Wanted<'p>>> {
        let mut homes: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for Ranked { key, version, .. } in page {
            homes.entry(self.home_of(key)).or_default().push(Wanted { key, version: *version });
        }
        homes
    }

    fn home_of(&self, name: &[u8]) -> PartitionId {
        self.partitioning.home_of(Key { keyspace: INDEXED_KEYSPACE, name })
    }

    fn reply_with_page(
        &self,
        page: &Ranking<'_>,
        request: &Request<'_>,
        contents: &BTreeMap<&[u8], &[u8]>,
    ) -> Result<Next, Malformed> {
        self.reply_with(|reply| {
            put_page(page, request, reply, |key, reply| {
                contents.get(key).map(|fields| reply.raw(fields)).ok_or(Malformed)
            })
        })
    }

    fn reply_with(
        &self,
        put: impl FnOnce(&mut Reply<'_>) -> Result<(), Malformed>,
    ) -> Result<Next, Malformed> {
        let mut bytes = Vec::new();
        let error = Reply::new(&mut bytes, self.proto).within(self.max).bounded(|it| put(it).err());
        error.map_or(Ok(Next::Reply(bytes)), Err)
    }
}

impl Question {
    fn new<'w>(
        partition: PartitionId,
        spec: &'static Spec,
        words: impl Iterator<Item = &'w [u8]>,
    ) -> Self {
        let words: Vec<&[u8]> = words.collect();
        let args = ArgsBuffer::default().compose(&mut Vec::new(), &words).encoded();
        Self { partition, spec, args }
    }
}

fn request_in<'a>(args: &Args<'a>) -> Result<Request<'a>, Error> {
    Request::parse(&args.iter().skip(2).collect::<Vec<_>>())
}

fn reply_of(proto: Proto, put: impl FnOnce(&mut Reply<'_>)) -> Vec<u8> {
    let mut bytes = Vec::new();
    put(&mut Reply::new(&mut bytes, proto));
    bytes
}

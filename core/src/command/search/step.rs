//! What one partition does in a round of an inquiry. It is an ordinary read.
//!
//! The replica runs it only while its indexes have all applied writes. A long one leaves with a
//! clone of its index, and needs nothing else of the store.

use alloc::vec;
use alloc::vec::Vec;

use driftless_json::Steps;
use driftless_search::{Aggregation, Error, Moment, Query, Request, Statistics};

use crate::command::run::{Done, Run, Stop, View};
use crate::command::search::finding::{Building, Finding};
use crate::command::search::info::Description;
use crate::command::search::page::put_page;
use crate::command::search::plan::{Plan, Shown, Wanted};
use crate::command::search::rows::{Form, put_merged, put_result};
use crate::command::search::subject::Outline;
use crate::command::search::{FT_SEARCH, LATER, SEARCH_STEPS_AN_ITEM, StepLimit, put_error};
use crate::command::spec::Spec;
use crate::resp::{Args, Reply};
use crate::store::{Document, IndexState, SearchIndex, Sorted};

/// `search_step limit plan index [argument of the query ...]`. Its row is not in the table, so
/// only an engine can send it.
pub(crate) static SEARCH_STEP: Spec = Spec {
    name: "search_step",
    arity: -4,
    run: Run::Read(step),
    categories: 0,
    ..*FT_SEARCH.spec()
};

const MALFORMED: &str = "ERR malformed step of a search";
const NO_MEMORY: &str = "OOM the index does not fit into the memory of a node; \
                         it is built again once there is room";
/// An engine may run the steps of many partitions in one turn, so each gets this part of it.
const PART_OF_TURN: u64 = 4;
/// The steps for reading a byte of a pipeline.
const BYTE_STEPS: usize = 32;

type Reader<'a> = driftless_search::Reader<'a, Sorted, Document>;

/// The name of the index that a command reads, if it is a step.
pub(crate) fn index_of_step<'a>(spec: &Spec, args: &Args<'a>) -> Option<&'a [u8]> {
    args.get(3).filter(|_| spec.id == FT_SEARCH)
}

/// Whether a command is a step that may take seconds.
pub(crate) fn is_slow_step(spec: &Spec, args: &Args<'_>) -> bool {
    index_of_step(spec, args).is_some() && StepLimit::decode(args.at(1)) == Ok(StepLimit::SLOW)
}

fn step<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let limit = StepLimit::decode(args.at(1)).map_err(|_| MALFORMED)?;
    let plan = Plan::decode(args.at(2)).map_err(|_| MALFORMED)?;
    if matches!(plan, Plan::List) {
        reply.array(view.store.indexes().count());
        view.store.indexes().for_each(|index| reply.bulk(index.name));
        return Ok(());
    }
    let Some(index) = view.store.index(args.at(3)) else {
        reply.null();
        return Ok(());
    };
    match index.state() {
        _ if matches!(plan, Plan::Identify) => {
            Finding::Exists(Some(Outline::of(index))).put(index, 0, reply);
            return Ok(());
        }
        // Programs name their next key by the number of documents.
        _ if matches!(plan, Plan::Describe) && !index.is_being_rebuilt() => {}
        IndexState::Ready if let Err(error) = index.contents.check_complete() => {
            put_error(&error, reply);
            return Ok(());
        }
        IndexState::Ready => {}
        IndexState::OutOfMemory => return Err(NO_MEMORY.into()),
        IndexState::Building => {
            let building = Building { percent: index.percent(), is_load: index.is_loading() };
            Finding::Building(building).put(index, 0, reply);
            return Ok(());
        }
    }
    let whole_turn = (view.reading.steps as u64).saturating_mul(SEARCH_STEPS_AN_ITEM);
    let is_alone = matches!(plan, Plan::Page | Plan::Aggregate { is_alone: true, .. });
    let in_turn = if is_alone { whole_turn } else { whole_turn / PART_OF_TURN };
    let steps = &mut Steps::new(in_turn.min(limit.0));
    let start = reply.bytes_len();
    let Err(error) = carry_out(&plan, index, args, view, steps, reply) else { return Ok(()) };
    reply.truncate(start);
    match error {
        Error::Pause if in_turn < limit.0 => return Err(Stop::Long),
        Error::Pause => reply.raw(LATER),
        Error::Overdue => return Err(Stop::Overdue),
        error => put_error(&error, reply),
    }
    Ok(())
}

fn carry_out(
    plan: &Plan<'_>,
    index: &SearchIndex,
    args: &Args<'_>,
    view: &View<'_>,
    steps: &mut Steps,
    reply: &mut Reply<'_>,
) -> Result<(), Error> {
    let reading = view.reading;
    let moment = Moment::new(reading.log.0, reading.clock.0.saturating_sub(reading.log.0));
    if let Plan::Describe | Plan::Keys { .. } = plan {
        let reader = &mut index.contents.reader(moment, steps)?;
        let Plan::Keys { from, count } = plan else { return describe(index, reader, reply) };
        Finding::Keys(reader.keys_from(from, *count as usize)?).put(index, 0, reply);
        return Ok(());
    }

    if let Plan::Merge { form, parts } = plan {
        let aggregation = &aggregation_in(*form, args, steps)?;
        Finding::Page.put(index, 1, reply);
        return put_merged(aggregation, parts, steps, reply);
    }
    if let Plan::Aggregate { form, is_alone, statistics } = plan {
        let aggregation = &aggregation_in(*form, args, steps)?;
        let share = Share { index, moment, is_alone: *is_alone, statistics: statistics.as_ref() };
        return share.aggregate(aggregation, steps, reply);
    }

    let request = &Request::parse(&args.iter().skip(4).collect::<Vec<_>>())?;
    let query = &Query::parse(request, index.contents.definition(), steps)?;
    let reader = index.contents.reader(moment, steps)?;
    let mut search = Search { index, reader, request, query };
    match plan {
        Plan::Rank { statistics, shown } => search.rank(statistics.as_ref(), shown, reply),
        Plan::Fetch(hits) => search.fetch(hits, reply),
        Plan::Page => search.page(reply),
        Plan::List | Plan::Identify | Plan::Describe | Plan::Keys { .. } => {
            unreachable!("they need no query")
        }
        Plan::Aggregate { .. } | Plan::Merge { .. } => unreachable!("they have a pipeline"),
    }
}

fn aggregation_in<'a>(
    form: Form,
    args: &Args<'a>,
    steps: &mut Steps,
) -> Result<Aggregation<'a>, Error> {
    steps.spend(args.iter().skip(4).map(<[u8]>::len).sum::<usize>() * BYTE_STEPS)?;
    form.parse(args.iter().skip(4))
}

fn describe(
    index: &SearchIndex,
    reader: &mut Reader<'_>,
    reply: &mut Reply<'_>,
) -> Result<(), Error> {
    let description = Description::of(index, reader)?;
    let details = description.encode_details();
    Finding::Description(description).put(index, 1, reply);
    reply.bulk(&details);
    Ok(())
}

/// One query in one partition.
struct Search<'a> {
    index: &'a SearchIndex,
    reader: Reader<'a>,
    request: &'a Request<'a>,
    query: &'a Query<'a>,
}

impl Search<'_> {
    fn page(&mut self, reply: &mut Reply<'_>) -> Result<(), Error> {
        let statistics = self.reader.statistics(self.query)?;
        let mut ranking = self.reader.rank(self.query, &statistics)?;
        ranking.cut_page(self.request)?;
        Finding::Page.put(self.index, 1, reply);
        put_page(&ranking, self.request, reply, |key, reply| self.put_contents(key, reply))
    }

    fn rank(
        &mut self,
        statistics: Option<&Statistics>,
        shown: &Shown,
        reply: &mut Reply<'_>,
    ) -> Result<(), Error> {
        if statistics.is_none() && self.query.needs_statistics() {
            Finding::Statistics(self.reader.statistics(self.query)?).put(self.index, 0, reply);
            return Ok(());
        }
        let ranking = self.reader.rank(self.query, statistics.unwrap_or(&Statistics::default()))?;
        let keys: Vec<&[u8]> = shown.among(&ranking).collect();
        Finding::Hits(ranking).put(self.index, keys.len(), reply);
        keys.into_iter().try_for_each(|key| self.put_contents(key, reply))
    }

    fn fetch(&mut self, hits: &[Wanted<'_>], reply: &mut Reply<'_>) -> Result<(), Error> {
        for hit in hits {
            if self.reader.version_of(hit.key)? != Some(hit.version) {
                Finding::Changed.put(self.index, 0, reply);
                return Ok(());
            }
        }
        Finding::Contents.put(self.index, hits.len(), reply);
        hits.iter().try_for_each(|hit| self.put_contents(hit.key, reply))
    }

    fn put_contents(&mut self, key: &[u8], reply: &mut Reply<'_>) -> Result<(), Error> {
        if reply.is_spent() {
            return Ok(());
        }
        let contents = match self.reader.contents(self.query, key, reply.max()) {
            Err(Error::TooLarge) => {
                reply.takes(usize::MAX);
                return Ok(());
            }
            other => other?,
        };
        reply.map(contents.len());
        for content in contents {
            reply.bulk(content.name);
            reply.bulk(&content.value);
        }
        Ok(())
    }
}

/// The share of one partition in an aggregation.
struct Share<'a> {
    index: &'a SearchIndex,
    moment: Moment,
    is_alone: bool,
    statistics: Option<&'a Statistics>,
}

impl Share<'_> {
    fn aggregate(
        &self,
        aggregation: &Aggregation<'_>,
        steps: &mut Steps,
        reply: &mut Reply<'_>,
    ) -> Result<(), Error> {
        let Self { index, moment, is_alone, statistics } = *self;
        let query = &Query::parse(&aggregation.request, index.contents.definition(), steps)?;
        let mut reader = index.contents.reader(moment, steps)?;
        let all = statistics.cloned().map_or_else(|| reader.statistics(query), Ok)?;
        if statistics.is_none() && query.needs_statistics() && !is_alone {
            Finding::Statistics(all).put(index, 0, reply);
            return Ok(());
        }
        let partial = reader.aggregate(aggregation, query, &all)?;
        if is_alone {
            let table = aggregation.finish(vec![partial], reader.steps())?;
            Finding::Page.put(index, 1, reply);
            put_result(aggregation, &table, reply);
        } else {
            Finding::Partial(&partial.encode()).put(index, 0, reply);
        }
        Ok(())
    }
}

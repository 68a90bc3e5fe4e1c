//! Judges the reply to a transaction across partitions, or to a command of a run, once its
//! participants have logged their write sets.
//!
//! The model runs the commands of the client on the union of the locked keys. It begins at some
//! write of each write set, since a batch has several transactions. It must give the client's
//! reply, and leave each partition as a later write of its write set did. So a write set has to
//! repeat its draft.
//!
//! A read may have no batch. Then the keys of all its partitions must give its reply at one moment.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use driftless_core::PartitionId;
use driftless_core::command::Scope;
use driftless_core::command::spec::flag::WRITE;
use driftless_core::resp::{Value, decode};

use super::fits::{Way, is_too_large};
use super::judge::describe;
use super::locks::{BatchId, Call, Finished, LogTime, part};
use super::log::Log;
use super::request::{Request, Work};
use super::state::{Site, State};
use super::waits::with_last_ids;
use crate::check::model::database::indexes::is_definition;
use crate::check::model::database::{Bytes, Database, Dumps, Expected, Place};
use crate::check::observe::Moment;
use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;
use crate::generate::script;

pub(super) type Logs = BTreeMap<PartitionId, Log>;

/// The participants of a batch, each with the time of its locks and the gap in its calls.
pub(super) type Participants = BTreeMap<PartitionId, (LogTime, Option<u64>)>;

/// A reply that no single partition explains.
#[derive(Debug)]
pub(super) struct Reply {
    pub(super) work: Work,
    pub(super) bytes: Bytes,
    pub(super) way: Way,
    /// From its request until it left the node.
    pub(super) span: [Moment; 2],
    /// Whether its keys lie in several partitions. Otherwise only a batch can have given it.
    pub(super) is_spread: bool,
    /// The start of its violation, and the end of that if no batch has run meanwhile.
    pub(super) complaint: [String; 2],
}

impl Reply {
    /// Whether all batches that may have given it have ended.
    pub(super) fn is_due(&self, logs: &Logs) -> bool {
        have_batches_ended(logs, self.span[1])
    }

    /// `Err` is the violation.
    pub(super) fn judge(&self, logs: &Logs) -> Result<(), String> {
        let [complaint, otherwise] = &self.complaint;
        let Ok(Some((got, _))) = decode(&self.bytes) else {
            return Err(format!("{complaint}RESP"));
        };
        let mut batches: BTreeMap<BatchId, Vec<_>> = BTreeMap::new();
        for (id, log) in logs {
            let recent = log.finished.iter().rev().take_while(|it| it.locks.since >= self.span[0]);
            for finished in recent.filter(|it| it.locks.since <= self.span[1]) {
                batches.entry(finished.locks.batch).or_default().push((*id, finished));
            }
        }
        let forms = vec![self.work.clone()];
        let mut search = Search { reply: self, got: &got, logs, forms, replies: Vec::new() };
        if batches.values().any(|batch| search.is_explained_by(batch))
            || self.is_spread && search.is_read_at_one_moment()
            // A transaction whose reply is too large has no effect.
            || is_too_large(&got) && search.replies.iter().any(|it| self.way.fits(it, &got))
            || Excuse::LogNotFollowed.count_if(logs.values().any(|log| log.is_lost))
        {
            return Ok(());
        }
        Err(match search.replies {
            replies if replies.is_empty() => format!("{complaint}{otherwise}"),
            replies if replies.iter().any(|it| self.way.fits(it, &got)) => {
                format!("{complaint}that only if all partitions apply its writes")
            }
            replies => format!("{complaint}{}", describe(replies, &got, self.way)),
        })
    }
}

/// Whether all batches that had locks at some moment have ended.
pub(super) fn have_batches_ended(logs: &Logs, at: Moment) -> bool {
    let followed = logs.values().filter(|log| !log.is_lost);
    followed.filter_map(|log| log.state().locks.as_ref()).all(|it| it.since > at)
}

/// The search for the place of a transaction.
struct Search<'a> {
    reply: &'a Reply,
    got: &'a Value<'a>,
    logs: &'a Logs,
    /// The commands, and what a blocking XREAD may have become in earlier batches.
    forms: Vec<Work>,
    /// The replies of the model so far.
    replies: Vec<Expected>,
}

impl Search<'_> {
    fn is_explained_by(&mut self, batch: &[(PartitionId, &Finished)]) -> bool {
        let work = &self.reply.work;
        let first = &self.logs[&batch[0].0];
        let Some(partitioning) = &first.partitioning else { return false };
        let time = |it: &Finished| ((it.locks.now, it.states[0].skew), it.gap);
        let participants = batch.iter().map(|(id, it)| (*id, time(it))).collect();
        // A payload may be known to the model of one participant only.
        let across = Some(&participants);
        let dumps = &Dumps::new();
        let site = Site { across, dumps, version: Some(0), ..first.site(partitioning) };
        let is_locked = |place: &_| {
            batch.iter().any(|(id, it)| *id == site.home_of(place) && it.locks.cover(&place.1))
        };
        if !work.places().iter().all(is_locked) {
            return false;
        }
        let histories: Vec<_> = batch.iter().map(|(_, it)| history(it, work)).collect();
        let empty = self.without_keys(batch);
        for mut choice in 0..histories.iter().map(Vec::len).product::<usize>() {
            let mut union = empty.clone();
            let mut rests = Vec::new();
            for history in &histories {
                let rest = &history[choice % history.len()..];
                choice /= history.len();
                union.is_unsure |= rest[0].is_none();
                rest[0].iter().for_each(|keys| add(keys, &mut union.database));
                rests.push(rest);
            }
            let begun = with_last_ids(&work.requests[0], &union).filter(|_| !work.is_transaction);
            self.forms.extend(begun.map(Work::of));
            for form in &self.forms {
                let mut after = union.clone();
                let reply = after.run(form, site);
                let is_applied = batch.iter().zip(&rests).all(|((id, _), rest)| {
                    let own = part(&after.database, |place| site.home_of(place) == *id);
                    rest.contains(&Some(own)) || rest.contains(&None)
                });
                if (is_applied || after.is_unsure) && self.reply.way.fits(&reply, self.got) {
                    Rare::CrossingModelled.count_if(!Excuse::KeysUnsure.count_if(after.is_unsure));
                    return true;
                }
                self.replies.push(reply);
            }
        }
        false
    }

    fn is_read_at_one_moment(&mut self) -> bool {
        let Reply { work, span: [sent, replied], way, .. } = self.reply;
        let has_known_keys = |it: &Request| {
            it.names_its_keys() || matches!(it.spec.scope, Scope::EveryRead(_) | Scope::RandomKey)
        };
        let is_read = work.requests.iter().all(|it| has_known_keys(it) && !it.spec.has(WRITE));
        let logs = self.logs.values().filter(|log| is_read && !log.steps.is_empty());
        let changes = logs.clone().flat_map(|log| &log.steps[log.steps_since(*sent)]);
        let moments: BTreeSet<_> = changes.map(|(at, _)| *at.max(sent)).collect();
        let firsts = logs.filter(|log| log.partitioning.is_some_and(|it| it.first() == log.id));
        for (first, at) in firsts.flat_map(|log| moments.range(..=replied).map(move |at| (log, at)))
        {
            let partitioning = first.partitioning.as_ref().expect("it is the first of them");
            let homes = work.requests.iter().flat_map(|it| it.homes(partitioning));
            let mut union = State::default();
            let mut participants = Participants::new();
            for (id, log) in homes.filter_map(|id| Some((id, self.logs.get(&id)?))) {
                let earlier = &log.steps[..log.steps.partition_point(|step| step.0 <= *at)];
                let Some((_, state)) = earlier.last() else { continue };
                add(&state.database, &mut union.database);
                union.is_unsure |= state.is_unsure;
                participants.insert(id, ((state.now, state.skew), None));
            }
            let site = Site { across: Some(&participants), ..first.site(partitioning) };
            let reply = union.run(work, site);
            if way.fits(&reply, self.got) {
                Rare::CrossingModelled.count_if(!Excuse::KeysUnsure.count_if(union.is_unsure));
                return true;
            }
            self.replies.push(reply);
        }
        false
    }

    /// A state with the scripts on which all participants have agreed since their locks.
    fn without_keys(&self, batch: &[(PartitionId, &Finished)]) -> State {
        let mut state = State { database: Database::default(), ..batch[0].1.states[0].clone() };
        if self.reply.work.requests.iter().any(|it| it.spec.runs_script() || it.spec.uses_texts()) {
            for within in batch.iter().flat_map(|(_, it)| &it.states) {
                state.texts = state.texts.common(&within.texts);
            }
            for (log, since) in batch.iter().map(|(id, it)| (&self.logs[id], it.locks.since)) {
                for (_, step) in &log.steps[log.steps_since(since)] {
                    state.texts = state.texts.common(&step.texts);
                }
            }
        }
        state
    }
}

/// The values that a write set has given to the keys among some words. `None`: the model is unsure.
fn history(finished: &Finished, work: &Work) -> Vec<Option<Database>> {
    let is_on_all = |it: &Request| !it.names_its_keys() && !it.spec.runs_script();
    let calls = |it: &Request| {
        let calls = script::unwrap(it.args()).filter(|_| it.spec.runs_script());
        calls.into_iter().flatten().filter_map(|words| it.call(words)).collect::<Vec<_>>()
    };
    let needs_all = work.requests.iter().any(|it| is_on_all(it) || calls(it).iter().any(is_on_all));
    let is_named =
        |name: &Bytes| needs_all || work.requests.iter().any(|it| it.words.contains(name));
    let is_wanted = |place: &Place| is_named(&place.1) && !is_definition(place);
    let named = |it: &State| (!it.is_unsure).then(|| part(&it.database, is_wanted));
    let mut history: Vec<_> = finished.states.iter().map(named).collect();
    history.dedup();
    history
}

/// The definitions of indexes lie in no single partition, so a union has none.
fn add(keys: &Database, to: &mut Database) {
    for (place, item) in keys.iter().filter(|(place, _)| !is_definition(place)) {
        to.put(place.clone(), Some(Rc::clone(item)));
    }
}

/// Runs a command on the keys of all participants. Each key changes by the clock of its partition.
pub(super) fn run(
    union: &mut State,
    request: &Request,
    participants: &Participants,
    site: Site<'_>,
) -> Expected {
    let mut homes = request.homes(site.partitioning);
    // A step of SCAN needs only the partition of its cursor.
    homes.retain(|home| request.spec.name != "scan" || participants.contains_key(home));
    homes.extend(homes.is_empty().then_some(site.partition));
    let before = union.clone();
    let mut replies = Vec::new();
    for partition in homes {
        let Some(&((now, skew), gap)) = participants.get(&partition) else {
            // Wrong arguments need no key.
            return match State::default().run_one(request, Site { across: None, ..site }, 0) {
                Expected::Error(text)
                    if !text.contains("no such key") && text.starts_with("ERR") =>
                {
                    Expected::Error(text)
                }
                of_operand @ Expected::Error("WRONGTYPE") => of_operand,
                _ => Expected::Error("the partition of a key is not locked"),
            };
        };
        let foreign = before.database.iter().filter(|it| site.home_of(it.0) != partition);
        let copies = foreign.map(|(place, item)| {
            (place.clone(), Rc::clone(item), participants[&site.home_of(place)].0)
        });
        let call = Call { request: request.clone(), copies: copies.collect(), gap };
        let mut own = State { now, skew, ..before.clone() };
        replies.push(call.run(&mut own, Site { partition, across: None, ..site }));
        union.database = part(&union.database, |place| site.home_of(place) != partition);
        add(&own.database, &mut union.database);
        union.is_unsure |= own.is_unsure;
        union.texts = own.texts;
    }
    replies.swap_remove(0)
}

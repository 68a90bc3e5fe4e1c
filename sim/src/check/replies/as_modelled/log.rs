//! Follows the committed entries of one partition, and keeps each state of its model.
//!
//! Where writes may be lost, a later leader replaces committed entries. Then the model goes back to
//! the last common entry, and follows the new ones.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use driftless_core::engine::{part_of_batch, stamp_of};
use driftless_core::placement::Partitioning;
use driftless_core::store::Store;
use driftless_core::{Index, Keyspace, PartitionId, ReplicaView, Role, Term};

use super::locks::{Call, Finished, Locks};
use super::request::{Fingerprint, Operation, Request, Watched, Work};
use super::state::{Effect, Site, State};
use super::stored::{self, Witness};
use super::texts::Texts;
use super::versions::Versions;
use super::{doubts, watchers};
use crate::check::batch::{self, Streams};
use crate::check::incidents::Pace;
use crate::check::model::database::indexes::{INDEXED, is_searched};
use crate::check::model::database::{Bytes, Dumps, Expected, Place, Value};
use crate::check::observe::Moment;
use crate::coverage::excuse::Excuse;
use crate::generate::KEYSPACES;

/// A committed entry, and all that follows from the log up to it.
#[derive(Clone, Debug, Default)]
struct Link {
    /// When it was known to be committed.
    at: Moment,
    term: Term,
    state: State,
    streams: Rc<Streams>,
}

/// A write that the model has carried out.
#[derive(Debug)]
pub(super) struct Applied {
    pub(super) work: Work,
    pub(super) reply: Expected,
    /// The time of the log.
    pub(super) now: i64,
    pub(super) is_unsure: bool,
}

/// What has led to a step, unless it is time.
#[derive(Debug)]
pub(super) enum Cause {
    Writes(Vec<Effect>),
    /// With the keys that it names.
    Eviction(Vec<Place>),
    /// The model has gone back, or taken the keys of a replica or of old partitions.
    Replacement,
}

/// A write in the log, with all that it did.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write<'a> {
    pub(super) index: Index,
    pub(super) work: &'a Work,
    pub(super) effects: &'a [Effect],
    /// The state after it.
    pub(super) state: &'a State,
}

/// The log of one partition.
#[derive(Debug)]
pub(super) struct Log {
    pub(super) id: PartitionId,
    /// The partitions that it serves with. A new partition has none while it is filled.
    pub(super) partitioning: Option<Partitioning>,
    /// By index.
    links: Vec<Link>,
    /// Each state, with the moment at which it was known to be committed.
    pub(super) steps: Vec<(Moment, State)>,
    /// The step and the reply of each time that a write took effect.
    pub(super) replies: BTreeMap<Fingerprint, Vec<(usize, Expected)>>,
    /// The same for each command of an EXEC that may be a stretch of a pipeline.
    pub(super) shared_replies: BTreeMap<Fingerprint, Vec<(usize, Expected)>>,
    /// By step.
    pub(super) causes: BTreeMap<usize, Cause>,
    /// The batches of transactions across partitions that have had locks here.
    pub(super) finished: Vec<Finished>,
    /// The writes that concern the model, each with its index.
    pub(super) writes: Vec<(usize, Work)>,
    /// Those that were lost with their entries, until the checker takes them.
    pub(super) undone: Vec<Work>,
    /// The step at which committed entries were last replaced.
    pub(super) replaced_at: Option<usize>,
    /// By term: the state of a leader that was elected without some committed entries.
    shortened: BTreeMap<Term, State>,
    /// By term: the log of a deposed leader that has committed entries which its successor lacks.
    pub(super) forks: BTreeMap<Term, Self>,
    pub(super) pace: Pace,
    versions: Versions,
    dumps: Rc<Dumps>,
    /// The entries that leaders have not committed yet, by their terms as leaders. A leader may
    /// drop an entry in the turn that commits it.
    proposed: BTreeMap<(Term, u64), (Term, Vec<u8>)>,
    /// The parts of a large batch, so far.
    parts: Vec<u8>,
    /// The version and the step of each write whose changes have yet to be compared.
    unwatched: Vec<(u64, usize)>,
    /// The number of steps when a replica was last compared with the model.
    compared: usize,
    /// Whether it evicted keys while it was filled, or shifted their times.
    differs_from_sources: bool,
    /// Whether committed entries were replaced.
    pub(super) has_lost_writes: bool,
    /// Whether an entry was committed that the checker has not seen. Then it follows no more.
    pub(super) is_lost: bool,
}

impl Log {
    pub(super) fn new(id: PartitionId, partitioning: Option<Partitioning>) -> Self {
        let is_unsure = partitioning.is_none();
        // A resharding copies scripts and functions, which the model does not see.
        let texts = if is_unsure { Texts::default() } else { Texts::empty() };
        let state = State { texts, is_unsure, ..State::default() };
        Self {
            id,
            partitioning,
            links: vec![Link { state: state.clone(), ..Link::default() }],
            steps: Vec::from_iter((!is_unsure).then_some((Moment(0), state))),
            replies: BTreeMap::new(),
            shared_replies: BTreeMap::new(),
            causes: BTreeMap::new(),
            finished: Vec::new(),
            writes: Vec::new(),
            undone: Vec::new(),
            replaced_at: None,
            shortened: BTreeMap::new(),
            forks: BTreeMap::new(),
            pace: Pace::default(),
            versions: Versions::default(),
            dumps: Rc::default(),
            proposed: BTreeMap::new(),
            parts: Vec::new(),
            unwatched: Vec::new(),
            compared: 0,
            differs_from_sources: false,
            has_lost_writes: false,
            is_lost: false,
        }
    }

    pub(super) fn state(&self) -> &State {
        &self.links[self.links.len() - 1].state
    }

    /// The term of the last committed entry.
    pub(super) fn term(&self) -> Term {
        self.links[self.links.len() - 1].term
    }

    /// The term of an entry, if that is committed.
    pub(super) fn term_at(&self, index: Index) -> Option<Term> {
        self.links.get(index.0 as usize).map(|link| link.term)
    }

    /// The writes that concern the model, in their order.
    pub(super) fn each_write(&self) -> impl Iterator<Item = Write<'_>> {
        assert!(!self.has_lost_writes, "the steps of lost writes stay");
        let steps = self.causes.iter().filter_map(|(step, cause)| match cause {
            Cause::Writes(effects) => Some((&self.steps[*step].1, effects)),
            Cause::Eviction(_) | Cause::Replacement => None,
        });
        self.writes.iter().zip(steps).map(|((index, work), (state, effects))| Write {
            index: Index(*index as u64),
            work,
            effects,
            state,
        })
    }

    /// Whether a replica has applied all entries, and removed the keys that have expired by them.
    pub(super) fn is_applied_by(&self, view: &ReplicaView<'_>) -> bool {
        let mut deadlines =
            KEYSPACES.into_iter().filter_map(|it| view.store().next_deadline_in(Keyspace(it)));
        view.term == self.term()
            && view.applied.0 + 1 == self.links.len() as u64
            && deadlines.all(|at| at.0.cast_signed() > self.state().now)
    }

    /// The steps that were the latest one at some moment from `since` on.
    pub(super) fn steps_since(&self, since: Moment) -> Range<usize> {
        self.steps.partition_point(|(at, _)| *at < since).saturating_sub(1)..self.steps.len()
    }

    /// The states that leaders without some committed entries may have read from `since` on, before
    /// their first commit. They are no steps, since another leader may still keep those entries.
    pub(super) fn shortened_since(&self, since: Moment) -> impl Iterator<Item = &State> {
        let last = self.links.partition_point(|link| link.at < since).saturating_sub(1);
        self.shortened.range(Term(self.links[last].term.0 + 1)..).map(|(_, state)| state)
    }

    /// Whether a key may have got a new version since some moment.
    pub(super) fn may_have_changed(&self, place: &Place, since: Moment) -> bool {
        let steps = &self.steps[self.steps_since(since)];
        let now = self.state().database.get(place);
        let first = (self.links.partition_point(|link| link.at < since) as u64) << 16;
        steps.iter().any(|(_, state)| state.database.get(place) != now)
            || self.versions.may_be_written_from(place, first)
            || Excuse::KeysUnsure.count_if(steps.iter().any(|(_, state)| state.is_unsure))
            || Excuse::LogNotFollowed.count_if(self.is_lost)
            || Excuse::LostWrite.count_if(self.replaced_at >= Some(self.steps_since(since).start))
    }

    /// The first step after some moment at which one of these keys has surely got a new version.
    pub(super) fn first_change(&self, places: &[Place], since: Moment) -> Option<usize> {
        let steps = self.steps_since(since);
        let before = &self.steps[steps.start].1;
        // A field that ends changes the version of its hash only later.
        let is_exact = |place: &&Place| {
            !matches!(before.database.get(place).map(|it| &it.value), Some(Value::Hash(fields))
                if fields.values().any(|field| field.deadline.is_some()))
        };
        let differs = |step: &usize| {
            let database = &self.steps[*step].1.database;
            places.iter().filter(is_exact).any(|it| database.get(it) != before.database.get(it))
        };
        let is_followed = self.replaced_at < Some(steps.start);
        steps.take_while(|step| is_followed && !self.steps[*step].1.is_unsure).find(differs)
    }

    /// The site of a command that is not in the log.
    pub(super) fn site<'a>(&'a self, partitioning: &'a Partitioning) -> Site<'a> {
        let partition = self.id;
        let dumps = &self.dumps;
        Site { partition, partitioning, witness: None, dumps, version: None, across: None }
    }

    /// DUMP has returned a payload. If its key has had one value since the command was sent, then
    /// RESTORE must bring that back.
    pub(super) fn dumped(&mut self, since: Moment, place: &Place, payload: Bytes) {
        let item = self.state().database.get(place).cloned().filter(|_| !self.is_lost);
        let is_same = |(_, state): &(Moment, State)| {
            !state.is_unsure && state.skew == 0 && state.database.get(place) == item.as_ref()
        };
        if let Some(item) =
            item.as_ref().filter(|_| self.steps[self.steps_since(since)].iter().all(is_same))
        {
            Rc::make_mut(&mut self.dumps).insert(payload, item.value.clone());
        }
    }

    /// A new partition begins to serve. It must have its share of the keys of the old ones.
    pub(super) fn take_over(&mut self, at: Moment, partitioning: Partitioning, share: State) {
        let State { now, skew, is_sealed, trims_by_size, .. } = *self.state();
        let is_unsure = share.is_unsure || self.differs_from_sources || self.has_lost_writes;
        let texts = if self.has_lost_writes { Texts::default() } else { share.texts.clone() };
        let mut state = State { now, skew, texts, trims_by_size, is_sealed, is_unsure, ..share };
        state.audience = self.state().audience.clone();
        state.database.expire(now);
        self.partitioning = Some(partitioning);
        self.replace_state(at, state);
    }

    fn replace_state(&mut self, at: Moment, state: State) {
        self.causes.insert(self.steps.len(), Cause::Replacement);
        self.versions.forget((self.links.len() as u64) << 16);
        self.steps.push((at, state.clone()));
        self.links.last_mut().expect("index 0 stays").state = state;
    }

    /// Carries out the entries that a replica has newly committed. Returns their writes.
    pub(super) fn follow(&mut self, at: Moment, view: &ReplicaView<'_>) -> Vec<Applied> {
        let commit = view.commit.min(view.last).0;
        let mut applied = Vec::new();
        self.pace.follow(at, view);
        if self.is_lost {
            return applied;
        }
        for index in (commit + 1..=view.last.0).rev().filter(|_| view.role == Role::Leader) {
            let entry = view
                .entry(Index(index))
                .filter(|_| !self.proposed.contains_key(&(view.term, index)));
            let Some((term, bytes)) = entry else { break };
            self.proposed.insert((view.term, index), (term, bytes.to_vec()));
        }
        let latest = self.term();
        if view.role == Role::Leader && view.term > latest && self.missing_in(view) > 0 {
            let common = &self.links[self.links.len() - 1 - self.missing_in(view)];
            self.shortened.entry(view.term).or_insert_with(|| common.state.clone());
        }
        if view.role == Role::Leader && view.term < latest {
            self.follow_fork(at, view);
        }
        match view.entry(Index(commit)) {
            Some((term, _)) if term < latest => return applied,
            Some((term, _)) if term > latest => self.go_back_to(at, view),
            _ => {}
        }
        for index in self.links.len() as u64..=commit {
            let proposed = self.proposed.remove(&(view.term, index));
            let entry =
                view.entry(Index(index)).or(proposed.as_ref().map(|(term, it)| (*term, &it[..])));
            self.is_lost |= entry.is_none();
            let Some((term, bytes)) = entry.filter(|_| !self.is_lost) else { break };
            let has_just_applied = view.applied.0 == index && !view.within_entry && !view.corrupt;
            applied.extend(self.append(at, term, bytes, has_just_applied.then(|| view.store())));
        }
        applied
    }

    /// A deposed leader may still count the ack of an entry that a power cut has taken since.
    fn follow_fork(&mut self, at: Moment, view: &ReplicaView<'_>) {
        let mut common = self.links.len() - 1 - self.missing_in(view);
        let has_forked = view.commit.0 > common as u64 && self.links[common].term <= view.term;
        if has_forked && !self.forks.contains_key(&view.term) {
            let part = |index: usize| part_of_batch(view.entry(Index(index as u64))?.1);
            while let Some((_, false)) = part(common) {
                common -= 1;
            }
            let mut fork = Self::new(self.id, self.partitioning);
            fork.links = self.links[..=common].to_vec();
            fork.steps = Vec::new();
            fork.dumps = Rc::clone(&self.dumps);
            fork.proposed = self.proposed.clone();
            fork.replace_state(at, self.links[common].state.clone());
            self.forks.insert(view.term, fork);
        }
        if let Some(fork) = self.forks.get_mut(&view.term) {
            fork.follow(at, view);
        }
    }

    /// How many of the last committed entries a replica does not have.
    fn missing_in(&self, view: &ReplicaView<'_>) -> usize {
        let differs = |index: &usize| match view.term_at(Index(*index as u64)) {
            Some(term) => term != self.links[*index].term,
            None => *index as u64 > view.last.0,
        };
        (1..self.links.len()).rev().take_while(differs).count()
    }

    /// Forgets the entries that a replica of a later term does not have.
    fn go_back_to(&mut self, at: Moment, view: &ReplicaView<'_>) {
        let lost = self.missing_in(view);
        if lost > 0 {
            self.links.truncate(self.links.len() - lost);
            // Its snapshot may be of entries that were lost earlier.
            self.is_lost |= self.has_lost_writes && self.links.len() as u64 <= view.before.0 + 1;
            self.has_lost_writes = true;
            self.unwatched.clear();
            self.replaced_at = Some(self.steps.len());
            let kept = self.writes.partition_point(|(index, _)| *index < self.links.len());
            self.undone.extend(self.writes.drain(kept..).map(|(_, work)| work));
            self.replace_state(at, self.state().clone());
        }
    }

    fn append(
        &mut self,
        at: Moment,
        term: Term,
        entry: &[u8],
        store: Option<&Store>,
    ) -> Vec<Applied> {
        let mut link = Link { at, term, ..self.links[self.links.len() - 1].clone() };
        link.state.now = stamp_of(entry).expect("an entry has a stamp").wall().0.cast_signed();
        // New partitions go on from the time of the seal, however long this log goes on.
        if !link.state.is_sealed {
            self.expire(at, &mut link.state);
        }
        let part = part_of_batch(entry);
        self.parts.extend_from_slice(part.map_or(&[], |(part, _)| part));
        let parts =
            if let Some((_, false)) = part { Vec::new() } else { std::mem::take(&mut self.parts) };
        let body = if part.is_some() { &parts } else { batch::body_of(entry) };
        let mut operations = Vec::new();
        let mut applied = Vec::new();
        let read = batch::each(body, |forwarded, operation, _| {
            if let [kind @ 64..=95, ..] = operation {
                link.state.budget = Some(1 << (kind - 64));
            }
            let is_fresh = forwarded.is_none() || Rc::make_mut(&mut link.streams).take(forwarded);
            operations.push(if is_fresh {
                Operation::decode(operation)
            } else {
                Ok(Operation::Other)
            });
        });
        let operations = read.and(operations.into_iter().collect::<Result<Vec<_>, _>>());
        let operations = operations.expect("a committed entry can be read");
        let store = store.filter(|_| operations.iter().all(Operation::names_its_keys));
        let witness = store.map(|store| Witness { store, batch: body });
        for (version, operation) in ((self.links.len() as u64) << 16..).zip(operations) {
            let work = self.carry_out(at, (version, witness), operation, &mut link.state);
            let State { now, is_unsure, .. } = link.state;
            applied.extend(work.map(|(work, reply)| Applied { work, reply, now, is_unsure }));
        }
        self.links.push(link);
        applied
    }

    fn expire(&mut self, at: Moment, state: &mut State) {
        let before = state.database.clone();
        state.expire();
        if before != state.database {
            self.versions.expired([&before, &state.database]);
            self.steps.push((at, state.clone()));
        }
    }

    /// Runs a write set at the time of its locks, which have just ended.
    fn finish(
        &mut self,
        at: Moment,
        (version, witness): (u64, Option<Witness<'_>>),
        (locks, mut calls): (Rc<Locks>, Vec<Call>),
        state: &mut State,
    ) {
        let Some(partitioning) = self.partitioning else { return };
        let gap = calls.iter().find_map(|call| call.gap);
        calls.retain(|call| concerns_model(&call.request));
        let now = std::mem::replace(&mut state.now, locks.now);
        // The witness may have removed a set that has expired since.
        let are_alive = state.database.iter().all(|it| it.1.deadline.is_none_or(|at| at > now));
        let witness = witness.filter(|_| are_alive);
        let mut states = vec![state.clone()];
        let site = Site { witness, version: Some(version), ..self.site(&partitioning) };
        for call in &calls {
            call.run(state, site);
            states.push(State { effects: Vec::new(), ..state.clone() });
        }
        state.now = now;
        if !calls.is_empty() {
            let requests = calls.into_iter().map(|call| call.request).collect();
            let work = Work { requests, is_transaction: true };
            self.versions.wrote(version, &work, [&states[0].database, &state.database]);
            self.causes.insert(self.steps.len(), Cause::Writes(std::mem::take(&mut state.effects)));
            self.unwatched.push((version, self.steps.len()));
            self.steps.push((at, state.clone()));
            self.writes.push((self.links.len(), work));
        }
        self.finished.push(Finished { locks, until: at, states, gap });
        self.expire(at, state);
    }

    /// Returns the commands of the operation and their reply, if they took effect.
    fn carry_out(
        &mut self,
        at: Moment,
        (version, witness): (u64, Option<Witness<'_>>),
        operation: Operation,
        state: &mut State,
    ) -> Option<(Work, Expected)> {
        match operation {
            Operation::Seal(true) => state.is_sealed = true,
            Operation::Seal(false) => {
                let before = state.database.clone();
                state.database.expire(state.now);
                self.versions.expired([&before, &state.database]);
                state.is_sealed = false;
            }
            Operation::Skew(skew) => state.skew = skew,
            Operation::Audience { is_whole: true, counts } => state.audience = counts,
            Operation::Audience { counts, .. } => state.audience.change(counts),
            Operation::Retention(cache_bytes) => {
                state.trims_by_size = true;
                state.texts.limit(cache_bytes as usize);
            }
            Operation::Lock(batch, keys) if state.locks.is_none() && batch > state.last_batch => {
                let locks = Locks { batch, keys, since: at, now: state.now };
                state.last_batch = batch;
                state.locks = (!state.is_sealed).then(|| locks.into());
                return None;
            }
            Operation::Finish(batch, calls) => {
                let locks = state.locks.take_if(|locks| locks.batch == batch)?;
                self.finish(at, (version, witness), (locks, calls), state);
                return None;
            }
            Operation::Lock(..) | Operation::Other => return None,
            _ if state.is_sealed => return None,
            Operation::Evict(keys) => {
                for key in &keys {
                    self.evict(key, state);
                }
                let named = keys.into_iter().map(|(place, _)| place).collect();
                self.causes.insert(self.steps.len(), Cause::Eviction(named));
            }
            Operation::Write(work, watched, guard) => {
                if guard.is_some_and(|guard| state.broken.stops(guard))
                    || state.locks.as_ref().is_some_and(|locks| locks.refuse(&work, &watched))
                {
                    return None;
                }
                if let Some(guard) = guard.filter(|_| self.hands_back(&work, version, state)) {
                    state.broken.add(guard);
                    if work
                        .requests
                        .iter()
                        .filter_map(|it| it.limits)
                        .any(|it| it.undoes_by_writing)
                    {
                        self.versions.wrote(version, &work, [&state.database; 2]);
                    }
                    return None;
                }
                let reply = self.record(at, (version, witness), (&work, &watched), state);
                if guard.is_some() && work.is_transaction && watched.is_empty() {
                    self.share_replies(&work, &reply);
                }
                return Some((work, reply));
            }
        }
        self.steps.extend(self.partitioning.map(|_| (at, state.clone())));
        None
    }

    /// The EXEC of the last step may have commands that their client has sent without MULTI.
    fn share_replies(&mut self, work: &Work, reply: &Expected) {
        let step = self.steps.len().saturating_sub(1);
        for (place, request) in work.requests.iter().enumerate() {
            let own = match reply {
                Expected::Rows(rows, ..) => rows[0][place].clone(),
                _ => Expected::Any,
            };
            let alone = Work::of(request.clone()).fingerprint();
            self.shared_replies.entry(alone).or_default().push((step, own));
        }
    }

    /// Whether a script of a write is handed back.
    fn hands_back(&self, work: &Work, version: u64, state: &State) -> bool {
        let has_script = work.requests.iter().any(|it| it.spec.runs_script());
        self.partitioning.filter(|_| has_script).is_some_and(|partitioning| {
            let mut trial = state.clone();
            trial.run(work, Site { version: Some(version), ..self.site(&partitioning) });
            trial.is_handed_back
        })
    }

    /// Makes a step of a write, if that concerns the model.
    fn record(
        &mut self,
        at: Moment,
        (version, witness): (u64, Option<Witness<'_>>),
        (work, watched): (&Work, &[Watched]),
        state: &mut State,
    ) -> Expected {
        self.differs_from_sources |= work.requests.iter().any(shifts_times);
        let is_modelled = work.requests.iter().any(concerns_model);
        let Some(partitioning) = &self.partitioning.filter(|_| is_modelled) else {
            return Expected::Any;
        };
        let partition = self.id;
        let dumps = &Rc::clone(&self.dumps);
        // An earlier release undoes a script by further writes.
        if !work.requests.iter().filter_map(|it| it.limits).any(|it| it.undoes_by_writing) {
            self.unwatched.push((version, self.steps.len()));
        }
        let version = Some(version);
        let site = Site { partition, partitioning, witness, dumps, version, across: None };
        let reply = self.write(work, watched, site, state);
        let step = self.steps.len();
        self.causes.insert(step, Cause::Writes(std::mem::take(&mut state.effects)));
        self.replies.entry(work.fingerprint()).or_default().push((step, reply.clone()));
        self.steps.push((at, state.clone()));
        self.writes.push((self.links.len(), work.clone()));
        reply
    }

    fn evict(&mut self, key: &(Place, u64), state: &mut State) {
        self.differs_from_sources |= self.partitioning.is_none();
        match self.versions.has(&state.database, key) {
            _ if state.locks.as_ref().is_some_and(|locks| locks.cover(&key.0.1)) => {}
            Some(true) => state.database.put(key.0.clone(), None),
            Some(false) => {}
            None => {
                Excuse::VersionUnknown.count();
                state.is_unsure = true;
            }
        }
    }

    /// Runs a write on the model, unless a watched key has changed. Returns the reply that it must
    /// have had.
    fn write(
        &mut self,
        work: &Work,
        watched: &[Watched],
        site: Site<'_>,
        state: &mut State,
    ) -> Expected {
        let before = state.database.clone();
        let is_unchanged = |key| self.versions.is_unchanged(&before, key);
        let has_change = watched.iter().any(|key| is_unchanged(key) == Some(false));
        // A model in doubt may be wrong about the change, so it lets the write run.
        if has_change && !state.is_unsure {
            return Expected::Null;
        }
        let has_unknown_version = watched.iter().any(|key| is_unchanged(key).is_none());
        state.is_unsure |= Excuse::VersionUnknown.count_if(has_unknown_version);

        // The doubt before this write decides its reply.
        let was_unsure = state.is_unsure;
        let reply = state.run(work, site);
        self.versions.wrote(site.version.unwrap_or(0), work, [&before, &state.database]);
        if was_unsure { Expected::Any } else { reply }
    }

    /// Compares a replica with the model, once after each step or else if `insists`. A model that
    /// is unsure takes over the keys in doubt.
    pub(super) fn compare(
        &mut self,
        at: Moment,
        view: &ReplicaView<'_>,
        insists: bool,
    ) -> Result<(), String> {
        let is_latest = view.applied.0 + 1 == self.links.len() as u64;
        let is_due = insists || is_latest && self.compared < self.steps.len();
        let link = self.links.get(view.applied.0 as usize).filter(|_| is_due && !self.is_lost);
        let Some(Link { term, state, .. }) = link else { return Ok(()) };
        let has_same_entry = view.term_at(view.applied) == Some(*term)
            && (view.applied > view.before || !self.has_lost_writes);
        if !has_same_entry || view.corrupt || view.within_entry || self.partitioning.is_none() {
            return Ok(());
        }
        let mut model = state.clone();
        let database = stored::database(view.store(), state.now);
        model.database.expire(model.now);
        let takes_over = model.is_unsure && is_latest && !model.is_sealed;
        let is_wrong = |place: &&Place| {
            database.get(place) != model.database.get(place)
                && stored::is_followed(place)
                && (!model.is_unsure || takes_over && !doubts::may_differ(self, place))
        };
        let mut places = database.iter().chain(model.database.iter()).map(|(place, _)| place);
        if let Some(place) = places.find(is_wrong) {
            let [has, right] =
                [&database, &model.database].map(|it| it.get(place).map(ToString::to_string));
            let [has, right] = [has, right].map(|shown| shown.unwrap_or("nothing".into()));
            let names_key = |it: &Request| it.words.contains(&place.1);
            let last = self.writes.iter().rfind(|(index, work)| {
                *index as u64 <= view.applied.0 && work.requests.iter().any(names_key)
            });
            let last =
                last.map_or("none".into(), |(index, work)| format!("`{work}` at index {index}"));
            return Err(format!(
                "partition {} at index {}: the key `{}` of keyspace {} holds `{has}`, \
                 but should hold `{right}`; the last write that names it is {last}",
                self.id.0,
                view.applied.0,
                place.1.escape_ascii(),
                place.0,
            ));
        }
        drop(places);
        if takes_over {
            let frozen = model.locks.as_ref().map(|it| stored::database(view.store(), it.now));
            let mut taken =
                State { database: frozen.unwrap_or(database), is_unsure: false, ..model };
            taken.expire();
            self.replace_state(at, taken);
        }
        if is_latest {
            self.compared = self.steps.len();
            for (version, step) in std::mem::take(&mut self.unwatched) {
                watchers::check(self, step, version, view.store())?;
            }
        }
        Ok(())
    }
}

/// Whether a command is an import whose records begin with a shift other than 0.
fn shifts_times(request: &Request) -> bool {
    let records = request.words.last().filter(|_| request.spec.name == "ring|import");
    records.is_some_and(|it| it.len() > 9 && it[0] == u8::MAX - 1 && it[1..9] != [0; 8])
}

/// Whether a write may change a key of the model.
fn concerns_model(request: &Request) -> bool {
    let Request { spec, keyspace, .. } = request;
    KEYSPACES.contains(keyspace)
        || spec.keys.is_empty() && (spec.name != "flushdb" || *keyspace == INDEXED)
        || request.words.iter().any(|word| is_searched(*keyspace, word))
}

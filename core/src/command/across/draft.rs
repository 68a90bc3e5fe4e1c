//! A draft: the frozen keys of a partition, as the calls of a batch have left them so far. It
//! shares large values with the store, so any thread can run its calls.
//!
//! **Invariant: a draft meets all bounds and quotas, so its write set needs none.**

use alloc::vec::Vec;
use core::cell::Cell;

use crate::bytes::{Malformed, Reader, patch_u32, put_short, put_u32};
use crate::command::across::all_keys::{self, AllKeys};
use crate::command::across::call::{Action, Call, Runner, Unrun};
use crate::command::across::{TOO_LARGE, UNAVAILABLE, copies, derived, excerpt};
use crate::command::budget::Budget;
use crate::command::closed::{CLOSED, meets_closed};
use crate::command::flush::{FLUSHALL, is_flush};
use crate::command::long::keys_of;
use crate::command::quota::{Grant, OOM};
use crate::command::run::{Applying, Outcome, Run};
use crate::command::scripts::export_texts;
use crate::command::search::{LATER, SEARCH_STEP};
use crate::command::sort::formed_keys;
use crate::command::transaction::Queued;
use crate::command::watch::Watched;
use crate::headroom::Drafted;
use crate::ids::{Key, Keyspace};
use crate::placement::KeyspaceSet;
use crate::resp::{Args, ArgsBuffer, Reply};
use crate::rope::Bytes;
use crate::store::{INDEXED_KEYSPACE, INDEXES, KeySet, Locks, Store, Version};
use crate::time::WallTime;

/// A draft drops the keys that it has only read once they have this many bytes.
const READ_BYTES: usize = 256 << 10;

/// The bytes that a draft may use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DraftLimits {
    /// The most bytes of calls, results and built values that a batch holds at once.
    pub(crate) max: usize,
    /// It may store its `own` part of the free memory. Beyond that, the drafts of its engine may
    /// together store one result, as far as the `shared` memory lasts.
    pub(crate) own: usize,
    pub(crate) shared: usize,
}

/// How far a round has come.
#[derive(Debug)]
pub(crate) enum Ran {
    /// These are its results, each with its length.
    Done(Vec<u8>),
    /// It needs [`Draft::run_apart`].
    Long,
    /// This is the error for the transaction. The draft is of no more use.
    Failed(&'static str),
}

/// The draft of one batch.
#[derive(Debug)]
pub(crate) struct Draft {
    /// The keys that calls have named. They are frozen, so each is fetched on first use.
    keys: Store,
    fetched: KeySet,
    flushed: KeyspaceSet,
    /// Whether `keys` has all scripts and libraries.
    has_texts: bool,
    /// Whether the frozen indexes have followed all changes.
    has_current_indexes: bool,
    /// The latest fetched keys, each with whether it has existed, and their bytes.
    read: (Vec<(Keyspace, Vec<u8>, bool)>, usize),
    /// The time and the version of its writes.
    now: WallTime,
    version: Version,
    runner: Runner,
    /// The calls of the present round, the place of the next one, and the results so far.
    calls: Bytes,
    next: usize,
    results: Vec<u8>,
    error: Option<&'static str>,
    limits: DraftLimits,
    /// The bytes that its calls have built, and those that they have stored.
    built: usize,
    stored: usize,
    /// Its own share in the count of its engine, and that of the other drafts.
    accounted: Drafted,
    others: Drafted,
}

impl Draft {
    /// The draft of a locked store.
    pub(crate) fn new(store: &Store, limits: DraftLimits) -> Self {
        let Locks { batch, at, version, .. } = store.locks().expect("a draft needs its locks");
        let accounted = Drafted { batch, ..Drafted::default() };
        Self { accounted, ..Self::at((at, version), store, limits) }
    }

    /// The draft of a store that does not change while it is in use.
    pub(super) fn at(
        (now, version): (WallTime, Version),
        store: &Store,
        limits: DraftLimits,
    ) -> Self {
        Self {
            keys: store.scratch(),
            fetched: KeySet::new(),
            flushed: KeyspaceSet::default(),
            has_texts: false,
            has_current_indexes: false,
            read: (Vec::new(), 0),
            now,
            version,
            runner: Runner::new(version),
            calls: Bytes::new(),
            next: 0,
            results: Vec::new(),
            error: None,
            limits: DraftLimits { shared: limits.shared.min(limits.max), ..limits },
            built: 0,
            stored: 0,
            accounted: Drafted::default(),
            others: Drafted::default(),
        }
    }

    /// The bytes that all drafts of its batch may return or build.
    pub(crate) fn max(&self) -> usize {
        self.limits.max
    }

    /// Takes the calls of the next round.
    pub(crate) fn begin(&mut self, calls: impl Into<Bytes>) {
        assert!(self.calls.is_empty(), "one round ends before the next begins");
        self.calls = calls.into();
        if self.read.1 > READ_BYTES {
            for (keyspace, name, has_existed) in core::mem::take(&mut self.read).0 {
                let key = Key { keyspace, name: &name };
                match self.keys.get(key) {
                    Some(value) if value.version != self.version => self.keys.give_back(key),
                    None if !has_existed => {}
                    _ => continue,
                }
                self.fetched.remove(&(keyspace, name));
            }
        }
    }

    /// Goes on with the round, until `visited` reaches `steps`.
    pub(crate) fn run(
        &mut self,
        store: &Store,
        all: &mut Drafted,
        (steps, visited): (usize, &Cell<usize>),
    ) -> Ran {
        self.account_for(all);
        let done = self.run_calls(Some(store), steps, visited);
        self.account_for(all);
        match done {
            Ok(()) => {
                self.calls = Bytes::new();
                self.next = 0;
                self.keys.take_events();
                self.results.shrink_to_fit();
                Ran::Done(core::mem::take(&mut self.results))
            }
            Err(Unrun::Long) => Ran::Long,
            Err(Unrun::Failed(error)) => Ran::Failed(error),
        }
    }

    /// Fetches all keys that [`Draft::run_apart`] will need.
    pub(crate) fn prepare(&mut self, store: &Store) {
        let calls = core::mem::take(&mut self.calls);
        let mut buffer = ArgsBuffer::default();
        for call in Call::each(&calls[self.next..]).take_while(|call| !call.needs_store()) {
            if let Err(Unrun::Failed(error)) = self.fetch_for(&call, store, &mut buffer) {
                self.error = Some(error);
            }
        }
        self.calls = calls;
    }

    /// Borrows the table that the next call reads, if any, and says so. The store must then stay as
    /// it is until [`Draft::run_apart`] has ended.
    pub(crate) fn borrow_table(&mut self, store: &Store) -> bool {
        let next = Call::each(&self.calls[self.next..]).next();
        let mut buffer = ArgsBuffer::default();
        if let Some(call) = next.filter(Call::needs_store)
            && let Ok(command) = call.command(&mut buffer)
        {
            command.borrow_tables(store, self.now, &mut self.keys);
        }
        self.keys.has_loan()
    }

    /// Runs calls outside of turns, up to one that needs the store. [`Draft::run`] ends the round.
    pub(crate) fn run_apart(&mut self) {
        if let Err(Unrun::Failed(error)) = self.run_calls(None, usize::MAX, &Cell::new(0)) {
            self.error = Some(error);
        }
        self.keys.end_loan();
        self.results.shrink_to_fit();
    }

    /// Updates its share in the bytes of all drafts of its engine.
    pub(crate) fn account_for(&mut self, all: &mut Drafted) {
        let Drafted { batch, returned, stored } = self.accounted;
        let [returned, stored] = [(all.returned, returned), (all.stored, stored)]
            .map(|(sum, own)| if all.batch == batch { sum.saturating_sub(own) } else { 0 });
        self.others = Drafted { batch, returned, stored };
        self.accounted = Drafted { batch, returned: self.results.len(), stored: self.stored };
        *all = Drafted {
            batch,
            returned: returned + self.accounted.returned,
            stored: stored + self.stored,
        };
    }

    fn run_calls(
        &mut self,
        store: Option<&Store>,
        steps: usize,
        visited: &Cell<usize>,
    ) -> Result<(), Unrun> {
        self.error.map_or(Ok(()), |error| Err(Unrun::Failed(error)))?;
        let Self { now, version, .. } = *self;
        let applying = Applying { now, version, steps, visited };
        let calls = core::mem::take(&mut self.calls);
        let mut results = core::mem::take(&mut self.results);
        let mut reader = Reader::new(&calls[self.next..]);
        let mut buffer = ArgsBuffer::default();
        let mut done = Ok(());
        while done.is_ok() && !reader.is_empty() {
            let call = Call::take(&mut reader)?;
            let start = results.len();
            put_u32(&mut results, 0);
            done = self.call(&call, (store, applying), &mut buffer, &mut results);
            if done.is_ok() {
                let length = results.len() - start - 4;
                patch_u32(&mut results, start, length as u32);
                self.next = calls.len() - reader.len();
            } else {
                results.truncate(start);
            }
            if self.keys.has_loan() {
                // The keys of later calls are not fetched yet.
                break;
            }
        }
        self.calls = calls;
        self.results = results;
        done
    }

    /// Appends the result of a call.
    fn call(
        &mut self,
        call: &Call<'_>,
        (store, applying): (Option<&Store>, Applying<'_>),
        buffer: &mut ArgsBuffer,
        results: &mut Vec<u8>,
    ) -> Result<(), Unrun> {
        match store {
            Some(store) => self.fetch_for(call, store, buffer)?,
            None if call.needs_store() && !self.keys.has_loan() => return Err(Unrun::Long),
            None => {}
        }
        // The coordinator would refuse the results of the other drafts and these together.
        let used = self.built.max(self.others.returned + results.len());
        let headroom = self.limits.max.saturating_sub(used);
        let start = results.len();
        let mut built = 0;
        match call.action {
            Action::Run | Action::Try | Action::Replace => {
                let reply = &mut Reply::new(results, call.proto).within(headroom);
                let command = (call, &call.command(buffer)?);
                built = self.run_command(command, (store, applying), reply)?;
                built = if reply.is_spent() { headroom } else { built };
            }
            Action::Derive => {
                let command = (call, &call.command(buffer)?);
                derived::derive(command, (&self.keys, applying), headroom, results)?;
            }
            Action::Excerpt => {
                excerpt::make(call.words, store.ok_or(Malformed)?, self.limits.own, results)?;
            }
            Action::Search => {
                let reply = &mut Reply::new(results, call.proto).within(headroom);
                self.search(&buffer.decode(call.words)?, applying, reply)?;
            }
            Action::Limit => {
                self.limits.max = self.limits.max.min(Reader::new(call.words).u32()? as usize);
            }
            Action::Formed => {
                let Queued { spec, keyspace, args } = call.command(buffer)?;
                let source = self.keys.get(Key { keyspace, name: args.at(1) });
                applying.afford(copies::items_for(source.map_or(0, |it| it.content.bytes())))?;
                let names = formed_keys((spec, &args), source, headroom);
                let names = names.ok_or(Unrun::Failed(TOO_LARGE))?;
                for name in &names {
                    put_short(results, name);
                }
            }
            _ => self.look(call, (store, applying), headroom, buffer, results)?,
        }
        // A call that runs out of room uses all of it. It would not fail in the write set.
        if built.max(results.len() - start) >= headroom {
            return Err(Unrun::Failed(TOO_LARGE));
        }
        self.built += built;
        Ok(())
    }

    /// Returns the bytes that a write has built.
    fn run_command(
        &mut self,
        (call, command): (&Call<'_>, &Queued<'_>),
        (store, applying): (Option<&Store>, Applying<'_>),
        reply: &mut Reply<'_>,
    ) -> Result<usize, Unrun> {
        let Queued { spec, keyspace, .. } = *command;
        if all_keys::includes(spec) && !is_flush(spec) {
            let stores = store.into_iter().chain([&self.keys]);
            if stores.map(|store| command.undeclared_items(store)).sum::<usize>() > applying.steps {
                return Err(Unrun::Long);
            }
            let seed = self.runner.seed(self.now);
            let Self { now, keys: ref draft, ref fetched, .. } = *self;
            let frozen = (!self.flushed.has(keyspace)).then(|| store.unwrap_or(draft.whole()));
            AllKeys { keyspace, now, seed, draft, frozen, fetched }.read(command, reply);
            return Ok(0);
        }
        // A flush needs the store, so it cannot wait for another thread.
        let steps = if is_flush(spec) || spec.uses_texts() { usize::MAX } else { applying.steps };
        let DraftLimits { own, shared, .. } = self.limits;
        let free = own.max(shared.saturating_sub(self.others.stored)).saturating_sub(self.stored);
        let free = if own == usize::MAX { own } else { free };
        let budget = Budget::new(reply.max(), Grant::of_node(free));
        // A script may have made the arguments, which no node has admitted then.
        if spec.ceiling().is_some() {
            budget.claim_headroom(call.words.len()).map_err(|_| Unrun::Failed(OOM))?;
        }
        let how = (Applying { steps, ..applying }, &budget);
        self.runner.run((call, command), &mut self.keys, how, reply)?;
        if budget.has_refused() {
            return Err(Unrun::Failed(OOM));
        }
        if is_flush(spec) {
            let all = KeyspaceSet::ALL;
            self.flushed = if spec.id == FLUSHALL { all } else { self.flushed.with(keyspace) };
        }
        self.stored += budget.stored();
        // The write set repeats all writes at once, so only their bytes add up.
        Ok(if matches!(spec.run, Run::Write(_)) { budget.claimed() } else { 0 })
    }

    /// Runs the step of a query.
    fn search(
        &self,
        args: &Args<'_>,
        applying: Applying<'_>,
        reply: &mut Reply<'_>,
    ) -> Result<(), Unrun> {
        if !self.has_current_indexes {
            reply.raw(LATER);
            return Ok(());
        }
        let step = Queued { spec: &SEARCH_STEP, keyspace: INDEXED_KEYSPACE, args: *args };
        let found = &Cell::default();
        let steps = applying.steps.saturating_sub(applying.visited.get());
        match step.read(&self.keys, (Applying { steps, ..applying }.reading(0, found), 0), reply) {
            Outcome::Done => Ok(()),
            Outcome::Long => Err(Unrun::Long),
            // Expired fields are removed only between locks.
            Outcome::Overdue => Err(Unrun::Failed(UNAVAILABLE)),
        }
    }

    /// Appends the result of a call that looks at one key, or at the texts of scripts.
    fn look(
        &self,
        call: &Call<'_>,
        (store, applying): (Option<&Store>, Applying<'_>),
        headroom: usize,
        buffer: &mut ArgsBuffer,
        result: &mut Vec<u8>,
    ) -> Result<(), Unrun> {
        let words = buffer.decode(call.words)?;
        let (name, detail) = words.get(0).zip(words.get(1)).ok_or(Malformed)?;
        let key = Key { keyspace: call.keyspace, name };
        match call.action {
            Action::Texts if self.has_texts => export_texts(name, detail, &self.keys, result),
            Action::Texts => export_texts(name, detail, store.ok_or(Malformed)?, result),
            Action::Watch => {
                let watched = Watched::take(&mut Reader::new(detail))?;
                result.extend((!watched.holds(key, &self.keys, self.now)).then_some(1));
            }
            action => {
                copies::make((action, key, detail), (&self.keys, applying), headroom, result)?;
            }
        }
        Ok(())
    }

    fn fetch_for(
        &mut self,
        call: &Call<'_>,
        store: &Store,
        buffer: &mut ArgsBuffer,
    ) -> Result<(), Unrun> {
        match call.action {
            Action::Limit | Action::Texts | Action::Excerpt => Ok(()),
            Action::Search => {
                let args = buffer.decode(call.words)?;
                let name =
                    args.get(3).filter(|_| SEARCH_STEP.accepts(args.len())).ok_or(Malformed)?;
                self.has_current_indexes = store.are_indexes_current();
                if self.has_current_indexes {
                    store.share_index(name, &mut self.keys);
                }
                Ok(())
            }
            action if action.has_command() => {
                let Queued { spec, keyspace, args } = call.command(buffer)?;
                if spec.keys.is_empty() && !store.locks().is_some_and(|it| it.keys.covers_all()) {
                    return Err(Malformed.into());
                }
                // Other commands meet a closed keyspace when their keys are fetched.
                if spec.keys.is_empty() && meets_closed(spec, keyspace, &args, store) {
                    return Err(Unrun::Failed(CLOSED));
                }
                if is_flush(spec) || spec.changes_indexes() {
                    self.fetch_catalog(store);
                }
                if spec.uses_texts() {
                    self.fetch_texts(store);
                }
                keys_of(spec, &args, keyspace).try_for_each(|key| self.fetch(key, store))
            }
            _ => self.fetch(call.key(buffer)?, store),
        }
    }

    fn fetch_texts(&mut self, store: &Store) {
        if !core::mem::replace(&mut self.has_texts, true) {
            self.fetch_catalog(store);
            store.scan(Keyspace::SCRIPTS, 0, usize::MAX, &mut |name, _| {
                if name != INDEXES.name {
                    self.keys.share_key(Key { keyspace: Keyspace::SCRIPTS, name }, store);
                }
            });
        }
    }

    fn fetch_catalog(&mut self, store: &Store) {
        if self.fetched.insert((INDEXES.keyspace, INDEXES.name.to_vec())) {
            self.keys.share_key(INDEXES, store);
        }
    }

    fn fetch(&mut self, key: Key<'_>, store: &Store) -> Result<(), Unrun> {
        if !self.fetched.insert((key.keyspace, key.name.to_vec())) {
            return Ok(());
        }
        if store.closed().1.has(key.keyspace) {
            return Err(Unrun::Failed(CLOSED));
        }
        let value = store.get(key);
        let kept = value.filter(|_| !self.flushed.has(key.keyspace));
        self.read.0.push((key.keyspace, key.name.to_vec(), kept.is_some()));
        self.read.1 += key.name.len() + kept.map_or(0, |value| value.content.bytes());
        let locks = store.locks().filter(|locks| locks.batch == self.accounted.batch);
        if locks.is_some_and(|locks| !locks.keys.covers(key.name)) {
            // It belongs to another partition.
            return value.map_or(Ok(()), |_| Err(Malformed.into()));
        }
        self.keys.borrow_key(key, store);
        if self.flushed.has(key.keyspace) {
            self.keys.remove(key, self.version);
        }
        Ok(())
    }
}

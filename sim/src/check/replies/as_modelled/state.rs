//! The model of a partition at one moment, and what commands and transactions do to it.

use std::rc::Rc;

use driftless_core::command::spec::flag;
use driftless_core::placement::Partitioning;
use driftless_core::{Key, Keyspace, PartitionId};

use super::across::{self, Participants};
use super::audience::Audience;
use super::guards::Broken;
use super::locks::{BatchId, Locks};
use super::request::{Request, Work};
use super::scripts;
use super::stored::Witness;
use super::texts::Texts;
use crate::check::model::database::{self, Clock, Database, Dumps, Expected, Keys, Place, Value};
use crate::coverage::excuse::Excuse;

/// A partition as the model has it.
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    pub(super) database: Database,
    /// The time of the log, and how far that is ahead of Unix time.
    pub(super) now: i64,
    pub(super) skew: i64,
    pub(super) texts: Texts,
    pub(super) audience: Audience,
    /// Whether trimming with `~` spares less than 4 KB.
    pub(super) trims_by_size: bool,
    /// The most bytes that a write may store or return, if an entry has named them.
    pub(super) budget: Option<usize>,
    /// Whether a resharding has stopped its writes.
    pub(super) is_sealed: bool,
    /// The locks of transactions across partitions, and the last batch that has asked for some.
    pub(super) locks: Option<Rc<Locks>>,
    pub(super) last_batch: BatchId,
    /// The broken guards, and whether the operation that is being applied breaks its own.
    pub(super) broken: Broken,
    pub(super) is_handed_back: bool,
    /// Whether the keys may differ from those of the replicas, for a reason that the manual allows.
    pub(super) is_unsure: bool,
    /// The writes of the operation that is being applied. The log takes them when it ends.
    pub(super) effects: Vec<Effect>,
}

/// One command that has written: alone, in a transaction, or in a script.
#[derive(Clone, Debug)]
pub(super) struct Effect {
    pub(super) request: Request,
    pub(super) reply: Expected,
    pub(super) before: Database,
    pub(super) after: Database,
    /// The time at which it ran. In a transaction across partitions, that is the time of the locks.
    pub(super) now: i64,
}

/// Where a command runs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Site<'a> {
    pub(super) partition: PartitionId,
    pub(super) partitioning: &'a Partitioning,
    pub(super) witness: Option<Witness<'a>>,
    pub(super) dumps: &'a Dumps,
    /// Its version, if it is in the log.
    pub(super) version: Option<u64>,
    /// Set if it runs on the keys of several partitions.
    pub(super) across: Option<&'a Participants>,
}

impl Site<'_> {
    pub(super) fn home_of(&self, (keyspace, name): &Place) -> PartitionId {
        self.partitioning.home_of(Key { keyspace: Keyspace(*keyspace), name })
    }
}

impl State {
    /// Removes what has expired. For locked keys, time stands still.
    pub(super) fn expire(&mut self) {
        let before = self.database.clone();
        self.database.expire(self.now);
        if let Some(locks) = &self.locks {
            for (place, item) in before.iter().filter(|(place, _)| locks.cover(&place.1)) {
                self.database.put(place.clone(), Some(Rc::clone(item)));
            }
        }
    }

    /// Carries out commands, and returns their reply.
    pub(super) fn run(&mut self, work: &Work, site: Site<'_>) -> Expected {
        let mut replies = work.requests.iter().map(|request| self.run_one(request, site, 0));
        if work.is_transaction {
            Expected::array(replies)
        } else {
            replies.next().unwrap_or(Expected::Any)
        }
    }

    /// `shift` is what Unix times lack to be times of the log.
    pub(super) fn run_one(&mut self, request: &Request, site: Site<'_>, shift: i64) -> Expected {
        let Request { spec, keyspace, .. } = request;
        let version = site.version;
        if let Some(participants) = site.across.filter(|_| !spec.runs_script()) {
            return across::run(self, request, participants, site);
        }
        let was_unsure = self.is_unsure;
        let writes = version.is_some() && spec.has(flag::WRITE) && !spec.runs_script();
        let before = writes.then(|| self.database.clone());
        let reply = if spec.runs_script() {
            scripts::run(self, request, site)
        } else if database::knows(spec.name) {
            let witness = &|name: &[u8]| site.witness?.members(*keyspace, name);
            let clock =
                Clock { now: self.now, is_exact: version.is_some(), skew: self.skew, shift };
            let unchanged = self.database.clone();
            let database = &mut self.database;
            let keyspace = *keyspace;
            let dumps = site.dumps;
            let trims_by_size = self.trims_by_size;
            let mut keys =
                Keys { database, keyspace, clock, witness, dumps, trims_by_size, is_unsure: false };
            let reply = keys.run(spec.name, request.args());
            if keys.is_unsure {
                self.doubt(Excuse::EffectUnspecified, site);
            }
            if self.budget.is_some_and(|max| claim(request, &reply, &unchanged) > max) {
                self.database = unchanged;
                return Expected::Error("ERR the write would store or return more than");
            }
            reply
        } else {
            self.texts.run(request)
        };
        if let Some(before) = before {
            let request = request.clone();
            let reply = reply.clone();
            let after = self.database.clone();
            self.effects.push(Effect { request, reply, before, after, now: self.now });
        }
        if was_unsure || self.is_unsure && spec.runs_script() { Expected::Any } else { reply }
    }

    /// The effect of one command is not known, for this reason.
    pub(super) fn doubt(&mut self, reason: Excuse, site: Site<'_>) {
        reason.count_if(!self.is_unsure && site.version.is_some());
        self.is_unsure = true;
    }
}

/// The bytes of one string that a write stores or returns beyond its arguments. The collections of
/// a run are too small to reach a budget.
fn claim(request: &Request, reply: &Expected, before: &Database) -> usize {
    let item = || before.get(&(request.keyspace, request.words[1].clone()));
    let bytes = |value: &Value| if let Value::String(bytes) = value { bytes.len() } else { 0 };
    let length = || item().map_or(0, |it| bytes(&it.value));
    match (request.spec.name, reply) {
        ("getdel" | "getex" | "getset" | "set", Expected::Bulk(old)) => old.len(),
        ("copy", Expected::Integer(1)) => length(),
        ("setrange", Expected::Integer(new)) => {
            (new.unsigned_abs() as usize - length()).saturating_sub(request.words[3].len())
        }
        _ => 0,
    }
}

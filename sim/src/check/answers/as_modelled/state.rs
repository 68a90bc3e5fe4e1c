//! The model of a partition at one moment, and what transactions and scripts do to it.

use driftless_core::PartitionId;
use driftless_core::command::spec::flag;
use driftless_core::placement::Partitioning;

use super::request::{Request, Work};
use super::stored::Witness;
use super::texts::Texts;
use crate::check::model::database::{self, Answer, Bytes, Clock, Database, Dumps, Keys, Value};
use crate::generate::script;

/// A partition as the model has it.
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    pub(super) database: Database,
    /// The time of the log, and how far that is ahead of Unix time.
    pub(super) now: i64,
    pub(super) skew: i64,
    pub(super) texts: Texts,
    /// Whether a resharding has stopped its writes.
    pub(super) is_sealed: bool,
    /// Whether the keys may differ from those of the replicas, for a reason that the manual allows.
    pub(super) is_unsure: bool,
    /// The writes of the operation that is being applied. The log takes them when it ends.
    pub(super) effects: Vec<Effect>,
}

/// One command that has written: alone, in a transaction, or in a script.
#[derive(Clone, Debug)]
pub(super) struct Effect {
    pub(super) request: Request,
    pub(super) answer: Answer,
    pub(super) before: Database,
    pub(super) after: Database,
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
}

impl State {
    /// Carries out commands, and returns their answer.
    pub(super) fn run(&mut self, work: &Work, site: Site<'_>) -> Answer {
        let mut answers = work.requests.iter().map(|request| self.run_one(request, site, 0));
        if work.is_transaction {
            Answer::array(answers)
        } else {
            answers.next().unwrap_or(Answer::Any)
        }
    }

    /// `shift` is what Unix times lack to be times of the log.
    fn run_one(&mut self, request: &Request, site: Site<'_>, shift: i64) -> Answer {
        let (Request { spec, keyspace, .. }, version) = (request, site.version);
        let was_unsure = self.is_unsure;
        let writes = version.is_some() && spec.has(flag::WRITE) && !spec.runs_script();
        let before = writes.then(|| self.database.clone());
        let answer = if spec.runs_script() {
            self.run_script(request, site)
        } else if database::knows(spec.name) {
            let witness = &|name: &[u8]| site.witness?.members(*keyspace, name);
            let clock =
                Clock { now: self.now, is_exact: version.is_some(), skew: self.skew, shift };
            let (database, keyspace, dumps) = (&mut self.database, *keyspace, site.dumps);
            let mut keys = Keys { database, keyspace, clock, witness, dumps, is_unsure: false };
            let answer = keys.run(spec.name, request.args());
            self.is_unsure |= keys.is_unsure;
            answer
        } else {
            self.texts.run(request)
        };
        if let Some(before) = before {
            let (request, answer, after) = (request.clone(), answer.clone(), self.database.clone());
            self.effects.push(Effect { request, answer, before, after });
        }
        if was_unsure || self.is_unsure && spec.runs_script() { Answer::Any } else { answer }
    }

    fn run_script(&mut self, request: &Request, site: Site<'_>) -> Answer {
        let (has_text, missing) = match request.spec.name.trim_end_matches("_ro") {
            "evalsha" => (self.texts.script, "NOSCRIPT"),
            "fcall" => (self.texts.library, "ERR Function not found"),
            _ => (Some(true), ""),
        };
        let calls = script::unwrap(request.args());
        self.is_unsure |= has_text.is_none() || calls.is_none();
        if has_text == Some(false) {
            return Answer::Error(missing);
        }
        let (calls, size) = (calls.unwrap_or_default(), self.size(request));
        let only_reads = request.spec.has(flag::READONLY);
        let answers = Answer::array(calls.into_iter().map(|call| {
            let call = Request::new(request.keyspace, call.to_vec());
            match call.ok_or("ERR Wrong number of args").and_then(|it| admit(it, only_reads, site))
            {
                Ok(call) => self.run_one(&call, site, self.skew),
                Err(error) => Answer::Error(error),
            }
        }));
        // The model counts neither steps nor memory. A script may lack either.
        if let Some([flags, _level, steps @ ..]) = request.envelope.as_deref() {
            let steps = steps.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes));
            let is_full = flags & 4 != 0;
            self.is_unsure |= is_full || 100 * size.max(self.size(request)) as u64 > steps;
        }
        Answer::Scripted(Box::new(answers))
    }

    /// A bound of the work of a script: its words, and the sizes of the keys among them.
    fn size(&self, request: &Request) -> usize {
        let size = |word: &Bytes| match self.database.get(&(request.keyspace, word.clone())) {
            // These commands visit all registers.
            _ if word.to_ascii_uppercase().starts_with(b"PF") => 60,
            Some(item) if let Value::String(bytes) = &item.value => 1 + bytes.len(),
            item => 1 + item.map_or(0, |item| item.value.elements()),
        };
        request.words.iter().map(size).sum()
    }
}

/// The call of a script, or the error that it gets instead.
fn admit(call: Request, only_reads: bool, site: Site<'_>) -> Result<Request, &'static str> {
    let Request { spec, .. } = call;
    let is_of_one_replica = ["memory|usage", "object|freq", "object|idletime"].contains(&spec.name);
    if is_of_one_replica || spec.has(flag::ADMIN) {
        Err("ERR This Redis command is not allowed from script")
    } else if only_reads && spec.has(flag::WRITE) {
        Err("ERR Write commands are not allowed from read-only scripts.")
    } else if spec.keys.is_empty() && spec.has(flag::WRITE) {
        Err("ERR This Redis command is not allowed from script")
    } else if call.homes(site.partitioning).iter().any(|home| *home != site.partition) {
        Err("CROSSSLOT")
    } else if call.strays(site.partition, site.partitioning) {
        Err("ERR")
    } else {
        Ok(call)
    }
}

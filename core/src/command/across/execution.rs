//! One transaction: its watched keys, then its commands.
//!
//! **Invariant: a command makes no call while an earlier one that shares a key with it may make
//! more.** Others share their rounds. A script may use any key.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::across::call::{Action, Call, Command};
use crate::command::across::pending::Pending;
use crate::command::across::pipeline_as_transaction::{
    ONE_BY_ONE, first_behind_waiter, is_pipeline,
};
use crate::command::across::rounds::{Rounds, Terms, encode};
use crate::command::across::spread::{Probe, spread};
use crate::command::across::{UNAVAILABLE, may_cross};
use crate::command::audience::Audience;
use crate::command::closed::CLOSED;
use crate::command::long::keys_of;
use crate::command::operation::{SEALED, names_its_keys};
use crate::command::scope::Scope;
use crate::command::scripts::{
    Interpreter, Micros, Publication, ReturnedMessages, ScriptAcross, ScriptReport, Yield,
};
use crate::command::transaction::{MALFORMED, Queued, Transaction, submitted_under};
use crate::ids::{Key, Keyspace, PartitionId};
use crate::placement::Partitioning;
use crate::resp::{Args, ArgsBuffer, Proto, Reply};
use crate::ring::Ring;
use crate::store::{LockSet, Store, Version};
use crate::time::Instant;

/// The most commands that wait for results, or for earlier commands, at once.
const MAX_OPEN: usize = 256;
/// The most scripts that may pass a limit. Each takes another attempt.
const MAX_ABORTED: usize = 4;

const UNNAMED: &str = "CROSSSLOT A transaction across partitions must name its keys, so it can use \
    neither patterns nor commands on all keys; nothing was done";

/// The hash of a key, in its partition.
pub(super) type Lock = (PartitionId, u32);

/// What the scripts of a batch use during a turn.
#[derive(Debug)]
pub(crate) struct Host<'a> {
    pub(crate) interpreter: &'a mut Interpreter,
    pub(crate) audience: &'a Audience,
    /// The steps that they may still take.
    pub(crate) steps: u64,
    /// What the next script gets from TIME.
    pub(crate) time: &'a mut Micros,
    pub(crate) now: Instant,
    /// See [`crate::config::Limits::result_bytes`].
    pub(crate) result_bytes: usize,
    /// The partitions that have failed.
    pub(crate) suspects: &'a mut BTreeSet<PartitionId>,
}

/// The drafts have calls that must not count, so the batch has to begin anew.
#[derive(Debug)]
pub(super) struct Setback;

/// A transaction of a batch.
#[derive(Debug, Default)]
pub(crate) struct Execution {
    proto: Proto,
    pub(super) seed: u64,
    /// The keyspace, name and state of each watched key.
    watched: Vec<(Keyspace, Vec<u8>, Vec<u8>)>,
    commands: Vec<Command>,
    form: Form,
    pub(super) locks: BTreeSet<Lock>,
    /// The partitions in which it is known to use other keys than it names.
    pub(super) reached: BTreeSet<PartitionId>,
    /// Whether it has begun again for a partition that it reached late. The next time, it gets all.
    was_late: bool,
    pub(super) has_script: bool,
    has_write: bool,
    pub(super) has_query: bool,
    /// Whether it needs a result before it can make all its calls.
    pub(crate) is_dependent: bool,
    /// The errors of the scripts that have passed a limit, by place. They do not run again.
    aborted: BTreeMap<usize, Vec<u8>>,
    /// Its reply, if it does not run.
    refusal: Option<Vec<u8>>,
    attempt: Attempt,
}

/// What holds the commands of a transaction together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Form {
    /// All of them run, or none.
    #[default]
    Atomic,
    /// Only their order: see [`super::pipeline`].
    Pipeline,
}

/// The progress of a transaction in the present drafts.
#[derive(Debug, Default)]
struct Attempt {
    has_begun: bool,
    watches: Probe,
    /// Whether a watched key has changed, once that is known.
    is_outdated: Option<bool>,
    /// One for each command that was reached. An open one has none yet.
    replies: Vec<Option<Pending>>,
    /// The commands that may make further calls, in their order.
    open: Vec<(usize, Probe)>,
    script: Option<ScriptAcross>,
    /// Bytes of the replies of the scripts that have ended.
    reply_bytes: usize,
    /// Between two scripts in a row: the place of the first, and the store with its text.
    texts: Option<(usize, Store)>,
    /// The command for which the script waits.
    call: Option<(Command, Option<Pending>)>,
    published: Vec<Publication>,
    returned: ReturnedMessages,
    report: ScriptReport,
}

impl Execution {
    /// The transaction in the arguments of EXEC. `seed` begins the random numbers of its scripts.
    pub(crate) fn new(args: &Args<'_>, proto: Proto, ring: &Ring, seed: u64) -> Self {
        let Ok(Transaction { watched, commands, protos, .. }) = Transaction::parse(args) else {
            return Self::refused(MALFORMED);
        };
        let partitioning = ring.partitioning();
        if !watched.is_empty() && submitted_under(args) != Some(partitioning.first()) {
            return Self::refused(SEALED);
        }
        let mut new = Self { proto, seed, is_dependent: !watched.is_empty(), ..Self::default() };
        new.form = if is_pipeline(args) { Form::Pipeline } else { Form::Atomic };
        let mut keys = Vec::new();
        for (key, seen) in watched {
            let mut state = Vec::new();
            seen.put(&mut state);
            new.watched.push((key.keyspace, key.name.to_vec(), state));
            keys.push(key);
        }
        for command @ Queued { spec, keyspace, args } in &commands {
            if !may_cross(spec, args) {
                return Self::refused(UNNAMED);
            }
            let proto = protos.at(new.commands.len(), proto);
            let before = keys.len();
            let command = Command::new(command, proto);
            keys.extend(keys_of(spec, args, *keyspace));
            let is_split = matches!(spec.scope, Scope::SplitRead(_) | Scope::SplitWrite(_));
            new.is_dependent |= spec.has_envelope() || keys.len() > before + 1 && !is_split;
            new.has_script |= spec.runs_script();
            new.has_write |= command.writes();
            new.has_query |= spec.is_query();
            if !spec.runs_script() && !names_its_keys(spec, args) {
                new.reached.extend(command.reach(partitioning));
            }
            new.commands.push(command);
        }
        if keys.iter().any(|key| ring.eventual_keyspaces().has(key.keyspace)) {
            return Self::refused(CLOSED);
        }
        new.locks = keys.iter().map(|key| lock_of(*key, partitioning)).collect();
        new.reached.extend(new.locks.is_empty().then_some(partitioning.first()));
        new
    }

    /// A transaction that does nothing, and gets this error.
    pub(crate) fn refused(error: &str) -> Self {
        let mut bytes = Vec::new();
        Reply::new(&mut bytes, Proto::Resp2).error(error);
        Self { refusal: Some(bytes), ..Self::default() }
    }

    /// Its participants as far as they are known, some of them several times.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.locks.iter().map(|(partition, _)| *partition).chain(self.reached.iter().copied())
    }

    /// Whether excerpts may save it rounds. A script takes one for each call, and the commands
    /// behind WATCH wait for the comparison.
    pub(super) fn wants_excerpts(&self) -> bool {
        self.has_script || !self.watched.is_empty()
    }

    /// Visits the keys that it names.
    pub(super) fn each_key(&self, mut visit: impl FnMut(Key<'_>)) {
        for (keyspace, name, _) in &self.watched {
            visit(Key { keyspace: *keyspace, name });
        }
        let mut buffer = ArgsBuffer::default();
        for command in &self.commands {
            keys_of(command.spec, &command.args(&mut buffer), command.keyspace)
                .for_each(&mut visit);
        }
    }

    /// The number of requests of its client that it runs.
    pub(super) fn requests(&self) -> usize {
        match self.form {
            Form::Atomic => self.runs().into(),
            Form::Pipeline => self.commands.len(),
        }
    }

    /// Drops the commands of a pipeline that have not begun. Their engine submits them again.
    pub(super) fn cut_short(&mut self) {
        if self.form == Form::Pipeline {
            self.commands.truncate(self.attempt.replies.len().max(1));
        }
    }

    /// The same for those that have to follow a woken client. Returns whether there are any.
    pub(super) fn yield_to_waiters(&mut self, is_awaited: impl Fn(Key<'_>) -> bool) -> bool {
        let is_pipeline = self.form == Form::Pipeline;
        let end = is_pipeline.then(|| first_behind_waiter(&self.commands, is_awaited)).flatten();
        end.inspect(|end| self.commands.truncate(*end)).is_some()
    }

    pub(super) fn may_write(&self) -> bool {
        self.has_write || self.has_script
    }

    pub(super) fn runs(&self) -> bool {
        self.refusal.is_none()
    }

    /// Whether it may make further calls.
    pub(super) fn is_open(&self) -> bool {
        let Attempt { is_outdated, replies, open, .. } = &self.attempt;
        let has_commands = !open.is_empty() || replies.len() < self.commands.len();
        is_outdated.map_or(self.runs(), |is_outdated| !is_outdated && has_commands)
    }

    /// Bytes of the Lua heap of its script.
    pub(super) fn heap(&self) -> usize {
        self.attempt.script.as_ref().map_or(0, ScriptAcross::heap)
    }

    pub(super) fn has_begun(&self) -> bool {
        self.attempt.has_begun
    }

    /// Forgets its calls.
    pub(super) fn restart(&mut self) {
        self.attempt = Attempt::default();
    }

    /// Makes calls until it needs a result, or has made all. Only scripts need the `host`.
    pub(super) fn advance(
        &mut self,
        rounds: &mut Rounds,
        mut host: Option<&mut Host<'_>>,
    ) -> Result<(), Setback> {
        self.attempt.has_begun = true;
        if !self.has_current_keys(rounds) {
            return Ok(());
        }
        let partitioning = rounds.terms.partitioning;
        let is_ordered = self.has_write;
        // The locks of the open commands so far. `None` stands for all keys.
        let mut busy = Some(BTreeSet::new());
        let mut earlier = core::mem::take(&mut self.attempt.open).into_iter();
        while let Some((place, mut probe)) = earlier.next().or_else(|| self.reach(busy.is_some())) {
            let command = &self.commands[place];
            let is_free = self.attempt.open.is_empty()
                || busy
                    .as_ref()
                    .zip(locks_of(command, &partitioning))
                    .is_some_and(|(busy, own)| !is_ordered || busy.is_disjoint(&own));
            self.attempt.replies[place] = match host.as_deref_mut() {
                _ if !is_free => None,
                Some(host) if command.spec.runs_script() => {
                    self.run_script(place, &mut probe, rounds, host)?
                }
                _ => spread(command, &mut probe, rounds),
            };
            // Its engine tries again while an index is being built.
            if let Some(Pending::Ready(reply)) = &self.attempt.replies[place]
                && self.commands[place].spec.is_query()
                && reply.starts_with(b"-TRYAGAIN")
            {
                *self = Self { refusal: Some(reply.clone()), ..Self::default() };
                return Err(Setback);
            }
            if self.attempt.replies[place].is_none() {
                let own = locks_of(&self.commands[place], &partitioning);
                busy = busy.zip(own).map(|(mut busy, own)| {
                    busy.extend(own);
                    busy
                });
                self.attempt.open.push((place, probe));
            }
        }
        Ok(())
    }

    /// The next command that was not reached yet, if it `may_begin` beside the open ones.
    fn reach(&mut self, may_begin: bool) -> Option<(usize, Probe)> {
        let Attempt { replies, open, .. } = &mut self.attempt;
        (may_begin && replies.len() < self.commands.len() && open.len() < MAX_OPEN).then(|| {
            replies.push(None);
            (replies.len() - 1, Probe::default())
        })
    }

    /// Whether it is known that no watched key has changed.
    fn has_current_keys(&mut self, rounds: &mut Rounds) -> bool {
        let Attempt { watches, is_outdated, .. } = &mut self.attempt;
        *is_outdated = is_outdated.or_else(|| {
            let changes = watches.ask(rounds, |rounds| {
                for (keyspace, name, state) in &self.watched {
                    rounds.look(Action::Watch, Key { keyspace: *keyspace, name }, state);
                }
            })?;
            Some(changes.iter().any(|change| !change.is_empty()))
        });
        *is_outdated == Some(false)
    }

    /// Goes on with a script. Returns its reply once it has ended.
    fn run_script(
        &mut self,
        place: usize,
        probe: &mut Probe,
        rounds: &mut Rounds,
        host: &mut Host<'_>,
    ) -> Result<Option<Pending>, Setback> {
        if rounds.is_too_large() {
            return Ok(None);
        } else if self.attempt.script.is_none() {
            match self.begin_script(place, probe, rounds, host) {
                None => return Ok(None),
                Some(Ok(script)) => self.attempt.script = Some(script),
                Some(Err(error)) => return Ok(Some(Pending::Ready(error))),
            }
        }
        loop {
            let Attempt { script, texts, call, published, returned, report, .. } =
                &mut self.attempt;
            let running = script.as_mut().expect("it has begun");
            if let Some((command, pending)) = call {
                *pending = pending.take().or_else(|| spread(command, probe, rounds));
                let mut result = Vec::new();
                let reply = &mut Reply::new(&mut result, command.proto);
                match pending.as_ref().and_then(|pending| pending.put(rounds, reply)) {
                    None => return Ok(None),
                    Some(Ok(())) => running.reply(result, host.now),
                    Some(Err(Malformed)) => return Err(self.fail(MALFORMED)),
                }
                *call = None;
                *probe = Probe::default();
            }
            let proto = self.commands[place].proto;
            match running.resume(&mut host.steps, proto, host.audience, published) {
                Yield::Paused => return Ok(None),
                Yield::Calls(command) => self.admit(command, rounds, host.suspects)?,
                Yield::Ended(reply) => {
                    running.report_calls(host.interpreter);
                    running.report(report, published);
                    let is_followed =
                        self.commands.get(place + 1).is_some_and(|it| it.spec.runs_script());
                    *texts = script
                        .take()
                        .filter(|_| is_followed)
                        .map(|script| (place, script.into_texts()));
                    let mut buffer = ArgsBuffer::default();
                    returned.collect(&self.commands[place].args(&mut buffer), place, published);
                    self.count_reply(reply.len(), rounds);
                    return Ok(Some(Pending::Ready(reply)));
                }
                Yield::Aborted(error) => {
                    running.report_calls(host.interpreter);
                    if self.aborted.len() == MAX_ABORTED && self.form == Form::Atomic {
                        *self = Self { refusal: Some(error), ..Self::default() };
                    } else {
                        self.aborted.insert(place, error);
                        self.cut_short();
                    }
                    return Err(Setback);
                }
            }
        }
    }

    /// A script has ended. What it leaves behind stays in memory until the decision.
    fn count_reply(&mut self, bytes: usize, rounds: &mut Rounds) {
        let Attempt { reply_bytes, published, report, .. } = &mut self.attempt;
        *reply_bytes += bytes;
        let messages =
            || report.memory() + published.iter().map(|it| it.command.len()).sum::<usize>();
        if *reply_bytes > rounds.terms.max {
            rounds.hold(*reply_bytes);
        } else if self.form == Form::Pipeline
            && rounds.bytes + *reply_bytes + messages() > rounds.terms.max / 2
        {
            self.cut_short();
        }
    }

    /// Finds the text of a script, and compiles it. `Err` is its reply.
    fn begin_script(
        &mut self,
        place: usize,
        probe: &mut Probe,
        rounds: &mut Rounds,
        host: &mut Host<'_>,
    ) -> Option<Result<ScriptAcross, Vec<u8>>> {
        if let Some(error) = self.aborted.get(&place) {
            return Some(Err(error.clone()));
        }
        let command @ Command { spec, keyspace, .. } = &self.commands[place];
        let mut buffer = ArgsBuffer::default();
        let args = command.args(&mut buffer);
        let source = self.partitions().next()?;
        let is_same = |last: &Command| {
            last.spec.id == spec.id && last.args(&mut ArgsBuffer::default()).at(1) == args.at(1)
        };
        let known = self.attempt.texts.take().filter(|(last, _)| is_same(&self.commands[*last]));
        let texts = known.map(|(_, texts)| texts);
        let texts = texts.or_else(|| fetch_texts((command, args.at(1)), source, probe, rounds))?;
        let command = Queued { spec, keyspace: *keyspace, args };
        *host.time = host.time.next();
        let inputs = (self.seed ^ place as u64, *host.time, host.now);
        Some(ScriptAcross::begin(&command, texts, inputs, host.result_bytes, host.interpreter))
    }

    /// Takes a call of its script, if the batch can have its keys.
    fn admit(
        &mut self,
        command: Command,
        rounds: &Rounds,
        suspects: &BTreeSet<PartitionId>,
    ) -> Result<(), Setback> {
        let Terms { partitioning, is_whole, .. } = &rounds.terms;
        if !may_cross(command.spec, &command.args(&mut ArgsBuffer::default())) {
            return Err(self.fail(UNNAMED));
        }
        match locks_of(&command, partitioning) {
            Some(locks) => self.reached.extend(locks.difference(&self.locks).map(|it| it.0)),
            None => self.reached.extend(command.reach(partitioning)),
        }
        if !self.reached.is_disjoint(suspects) {
            return Err(self.fail(UNAVAILABLE));
        }
        // A long pipeline is likely to reach all partitions, each of which would take a round.
        let is_wide = self.requests() >= partitioning.partitions() as usize;
        let lacks_locks = || !self.reached.iter().all(|id| rounds.sites.contains_key(id));
        // Keys expire by the time of their locks, and time has to stand still for a script.
        if (rounds.has_old_locks || is_wide) && lacks_locks() {
            if core::mem::replace(&mut self.was_late, true) || is_wide {
                self.reached
                    .extend(partitioning.each_partition().filter(|id| !suspects.contains(id)));
            }
            return Err(Setback);
        }
        self.attempt.call = Some((command, None));
        if *is_whole || self.reached.is_empty() { Ok(()) } else { Err(Setback) }
    }

    /// Refuses it after all.
    pub(super) fn fail(&mut self, error: &str) -> Setback {
        *self = Self::refused(if self.form == Form::Pipeline { ONE_BY_ONE } else { error });
        Setback
    }

    /// The reply to EXEC, once all rounds are answered. Adds the messages of its scripts.
    pub(super) fn conclude(
        &mut self,
        rounds: &mut Rounds,
        published: &mut Vec<Publication>,
    ) -> Result<Vec<u8>, Setback> {
        assert!(!self.is_open(), "it has made all its calls");
        let mut bytes = Vec::new();
        let reply = &mut Reply::new(&mut bytes, self.proto);
        match &self.refusal {
            Some(error) => reply.raw(error),
            None if self.attempt.is_outdated == Some(true) => reply.null_array(),
            None => reply.array(self.commands.len()),
        }
        let mut all = self.attempt.replies.iter().flatten().zip(&self.commands);
        let is_whole = all.all(|(pending, command)| {
            reply.set_proto(command.proto);
            pending.put(rounds, reply) == Some(Ok(()))
        });
        if !is_whole {
            return Err(self.fail(MALFORMED));
        }
        self.attempt.returned.put(reply);
        self.attempt.report.put(reply);
        published.append(&mut self.attempt.published);
        Ok(bytes)
    }
}

/// A store with the text of the script of this name, once a participant has sent that.
fn fetch_texts(
    (command, name): (&Command, &[u8]),
    source: PartitionId,
    probe: &mut Probe,
    rounds: &mut Rounds,
) -> Option<Store> {
    let results = probe.ask(rounds, |rounds| {
        if !matches!(command.spec.name, "eval" | "eval_ro") {
            let words = &encode(&[command.spec.name.as_bytes(), name]);
            rounds.add(source, &Call { action: Action::Texts, words, ..command.call() }, false);
        }
    })?;
    let mut texts = Store::new(0);
    // After malformed records, the text is missing.
    _ = texts.import(results.first().map_or(&[][..], AsRef::as_ref), Version(1));
    Some(texts)
}

fn lock_of(key: Key<'_>, partitioning: &Partitioning) -> Lock {
    (partitioning.home_of(key), LockSet::hash(key.name))
}

/// The locks that a command needs. `None` if it may use other keys than it names.
fn locks_of(command: &Command, partitioning: &Partitioning) -> Option<BTreeSet<Lock>> {
    let mut buffer = ArgsBuffer::default();
    let args = command.args(&mut buffer);
    let keys = keys_of(command.spec, &args, command.keyspace);
    names_its_keys(command.spec, &args).then(|| keys.map(|it| lock_of(it, partitioning)).collect())
}

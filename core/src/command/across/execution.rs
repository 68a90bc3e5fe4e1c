//! One transaction at the coordinator: its watched keys, then its commands one by one.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::across::call::{Action, Call, Command};
use crate::command::across::rounds::{Calls, Rounds, encode};
use crate::command::across::spread::{Pending, spread};
use crate::command::across::{TOO_LARGE, may_cross};
use crate::command::closed::CLOSED;
use crate::command::long::keys_of;
use crate::command::operation::SEALED;
use crate::command::scope::Scope;
use crate::command::scripts::{Interpreter, Micros, Publication, ScriptAcross, Yield};
use crate::command::transaction::{Queued, Transaction, submitted_under};
use crate::config::Flaw;
use crate::ids::{Key, Keyspace, PartitionId};
use crate::placement::Partitioning;
use crate::resp::{Args, ArgsBuffer, Proto, Reply};
use crate::ring::Ring;
use crate::store::LockSet;

/// The calls that the scripts of a transaction may make. Each takes a round.
const MOST_CALLS: usize = 1_000;
/// How often they may reach an unlocked key. Each time takes another attempt.
const MOST_SETBACKS: usize = 16;

const MALFORMED: &str = "ERR malformed transaction";
const UNNAMED: &str = "CROSSSLOT A transaction across partitions must name its keys, so it can use \
    neither patterns nor commands on all keys; nothing was done";

/// The hash of a key, in its partition.
pub(super) type Lock = (PartitionId, u32);

/// What the scripts of a batch use during a turn.
#[derive(Debug)]
pub(crate) struct Host<'a> {
    pub(crate) interpreter: &'a mut Interpreter,
    /// The steps that they may still take.
    pub(crate) steps: u64,
    /// What the next script gets from TIME.
    pub(crate) time: &'a mut Micros,
    pub(crate) flaw: Flaw,
}

/// The drafts have calls that must not count, so the batch has to begin anew.
#[derive(Debug)]
pub(super) struct Setback;

/// A transaction of a batch.
#[derive(Debug, Default)]
pub(crate) struct Execution {
    proto: Proto,
    seed: u64,
    /// The keyspace, name and state of each watched key.
    watched: Vec<(Keyspace, Vec<u8>, Vec<u8>)>,
    commands: Vec<Command>,
    pub(super) locks: BTreeSet<Lock>,
    /// The partitions in which a script has used an undeclared key. They are locked whole.
    pub(super) whole: BTreeSet<PartitionId>,
    setbacks: usize,
    /// Whether it needs a result before it can make all its calls.
    pub(crate) is_dependent: bool,
    /// Its reply, if it does not run.
    refusal: Option<Vec<u8>>,
    attempt: Attempt,
}

/// The progress of a transaction in the present drafts.
#[derive(Debug, Default)]
struct Attempt {
    watches: Option<Calls>,
    /// Whether a watched key has changed.
    is_outdated: bool,
    /// One for each command that has made all its calls.
    replies: Vec<Pending>,
    /// What the next command, or the call of its script, has to know first.
    probe: Option<Calls>,
    script: Option<ScriptAcross>,
    /// The command for which the script waits.
    call: Option<(Command, Option<Pending>)>,
    calls: usize,
    published: Vec<Publication>,
}

impl Execution {
    /// The transaction in the arguments of EXEC. `seed` begins the random numbers of its scripts.
    pub(crate) fn new(args: &Args<'_>, proto: Proto, ring: &Ring, seed: u64) -> Self {
        let Ok(Transaction { watched, commands }) = Transaction::parse(args) else {
            return Self::refused(MALFORMED);
        };
        let partitioning = ring.partitioning();
        if !watched.is_empty() && submitted_under(args) != Some(partitioning.first()) {
            return Self::refused(SEALED);
        }
        let mut new = Self { proto, seed, is_dependent: !watched.is_empty(), ..Self::default() };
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
            let before = keys.len();
            keys.extend(keys_of(spec, args, *keyspace));
            let is_split = matches!(spec.scope, Scope::SplitRead(_) | Scope::SplitWrite(_));
            new.is_dependent |= spec.runs_script() || keys.len() > before + 1 && !is_split;
            new.commands.push(Command::new(command, proto));
        }
        if keys.iter().any(|key| ring.eventual_keyspaces().has(key.keyspace)) {
            return Self::refused(CLOSED);
        }
        new.locks = keys.iter().map(|key| lock_of(*key, partitioning)).collect();
        if new.locks.is_empty() { Self::refused(UNNAMED) } else { new }
    }

    /// A transaction that does nothing, and gets this error.
    pub(crate) fn refused(error: &str) -> Self {
        let mut bytes = Vec::new();
        Reply::new(&mut bytes, Proto::Resp2).error(error);
        Self { refusal: Some(bytes), ..Self::default() }
    }

    /// Its participants, some of them several times.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.locks.iter().map(|(partition, _)| *partition).chain(self.whole.iter().copied())
    }

    pub(super) fn runs(&self) -> bool {
        self.refusal.is_none()
    }

    /// Whether it may make further calls.
    pub(super) fn is_open(&self) -> bool {
        let Attempt { watches, is_outdated, replies, .. } = &self.attempt;
        let is_unchecked = watches.as_ref().map_or(!self.watched.is_empty(), |it| !it.is_empty());
        !is_outdated && (is_unchecked || replies.len() < self.commands.len())
    }

    /// Bytes of the Lua heap of its script.
    pub(super) fn heap(&self) -> usize {
        self.attempt.script.as_ref().map_or(0, ScriptAcross::heap)
    }

    pub(super) fn has_begun(&self) -> bool {
        self.attempt.watches.is_some()
    }

    /// Forgets its calls. Its scripts may use all partitions that the batch locks `whole`.
    pub(super) fn restart(&mut self, whole: &BTreeSet<PartitionId>) {
        if self.commands.iter().any(|command| command.spec.runs_script()) {
            self.whole.clone_from(whole);
        }
        self.attempt = Attempt::default();
    }

    /// Makes calls until it needs a result, or has made all.
    pub(super) fn advance(
        &mut self,
        rounds: &mut Rounds,
        host: &mut Host<'_>,
    ) -> Result<(), Setback> {
        if !self.has_current_keys(rounds) {
            return Ok(());
        }
        while let Some(command) = self.commands.get(self.attempt.replies.len()) {
            let pending = if command.spec.runs_script() {
                self.run_script(rounds, host)?
            } else {
                spread(command, &mut self.attempt.probe, rounds)
            };
            let Some(pending) = pending else { break };
            self.attempt.replies.push(pending);
        }
        Ok(())
    }

    /// Whether it is known that no watched key has changed.
    fn has_current_keys(&mut self, rounds: &mut Rounds) -> bool {
        let watches = self.attempt.watches.get_or_insert_with(|| {
            rounds.collect(|rounds| {
                for (keyspace, name, state) in &self.watched {
                    rounds.look(Action::Watch, Key { keyspace: *keyspace, name }, state);
                }
            })
        });
        if let Some(changes) = rounds.results(watches) {
            self.attempt.is_outdated |= changes.iter().any(|change| !change.is_empty());
            *watches = 0..0;
        }
        watches.start == watches.end && !self.attempt.is_outdated
    }

    /// Goes on with the next command, which is a script. Returns its reply once it has ended.
    fn run_script(
        &mut self,
        rounds: &mut Rounds,
        host: &mut Host<'_>,
    ) -> Result<Option<Pending>, Setback> {
        if self.attempt.script.is_none() {
            match self.begin_script(rounds, host) {
                None => return Ok(None),
                Some(Ok(script)) => self.attempt.script = Some(script),
                Some(Err(error)) => return Ok(Some(Pending::Ready(error))),
            }
        }
        loop {
            let Attempt { script, call, probe, published, .. } = &mut self.attempt;
            let running = script.as_mut().expect("it has begun");
            if let Some((command, pending)) = call {
                *pending = pending.take().or_else(|| spread(command, probe, rounds));
                let mut result = Vec::new();
                let reply = &mut Reply::new(&mut result, command.proto);
                match pending.as_ref().and_then(|pending| pending.put(rounds, reply)) {
                    None => return Ok(None),
                    Some(Ok(())) => running.answer(result),
                    Some(Err(Malformed)) => return Err(self.fail(MALFORMED)),
                }
                *call = None;
            }
            match running.resume(&mut host.steps, self.proto, published) {
                Yield::Paused => return Ok(None),
                Yield::Calls(command) => self.admit(command, &rounds.partitioning)?,
                Yield::Ended(reply) => {
                    running.report_calls(host.interpreter);
                    *script = None;
                    return Ok(Some(Pending::Ready(reply)));
                }
                Yield::Aborted(error) => {
                    running.report_calls(host.interpreter);
                    *self = Self { refusal: Some(error), ..Self::default() };
                    return Err(Setback);
                }
            }
        }
    }

    /// Fetches the text of the next command from a participant, and compiles it. `Err`: its reply.
    fn begin_script(
        &mut self,
        rounds: &mut Rounds,
        host: &mut Host<'_>,
    ) -> Option<Result<ScriptAcross, Vec<u8>>> {
        let (place, mut buffer) = (self.attempt.replies.len(), ArgsBuffer::default());
        let command @ Command { spec, keyspace, .. } = &self.commands[place];
        let (args, source) = (command.args(&mut buffer), self.partitions().next()?);
        let mut texts: &[u8] = &[];
        if !matches!(spec.name, "eval" | "eval_ro") {
            let words = &encode(&[spec.name.as_bytes(), args.at(1)]);
            let call = Call { action: Action::Texts, words, ..command.call() };
            let ask = || rounds.collect(|rounds| rounds.add(source, &call, false));
            let asked = self.attempt.probe.get_or_insert_with(ask);
            texts = &rounds.results(asked)?[0];
            self.attempt.probe = None;
        }
        let (command, seed) =
            (Queued { spec, keyspace: *keyspace, args }, self.seed ^ place as u64);
        *host.time = host.time.next();
        Some(ScriptAcross::begin(&command, texts, (seed, *host.time), host.interpreter))
    }

    /// Takes a call of its script, if the transaction has locked the keys.
    fn admit(&mut self, command: Command, partitioning: &Partitioning) -> Result<(), Setback> {
        let (mut buffer, before) = (ArgsBuffer::default(), self.whole.len());
        let args = command.args(&mut buffer);
        if !may_cross(command.spec, &args) {
            return Err(self.fail(UNNAMED));
        }
        let locks =
            keys_of(command.spec, &args, command.keyspace).map(|it| lock_of(it, partitioning));
        self.whole.extend(locks.filter(|lock| !self.locks.contains(lock)).map(|lock| lock.0));
        self.attempt.calls += 1;
        self.setbacks += usize::from(self.whole.len() > before);
        if self.attempt.calls > MOST_CALLS || self.setbacks > MOST_SETBACKS {
            return Err(self.fail(TOO_LARGE));
        }
        self.attempt.call = Some((command, None));
        if self.whole.len() > before { Err(Setback) } else { Ok(()) }
    }

    fn fail(&mut self, error: &str) -> Setback {
        *self = Self::refused(error);
        Setback
    }

    /// The reply to EXEC, once all rounds are answered. Adds the messages of its scripts.
    pub(super) fn conclude(
        &mut self,
        rounds: &Rounds,
        published: &mut Vec<Publication>,
    ) -> Result<Vec<u8>, Setback> {
        assert!(!self.is_open(), "it has made all its calls");
        let mut bytes = Vec::new();
        let reply = &mut Reply::new(&mut bytes, self.proto);
        match &self.refusal {
            Some(error) => reply.raw(error),
            None if self.attempt.is_outdated => reply.null_array(),
            None => reply.array(self.commands.len()),
        }
        if self.attempt.replies.iter().any(|pending| pending.put(rounds, reply) != Some(Ok(()))) {
            return Err(self.fail(MALFORMED));
        }
        published.append(&mut self.attempt.published);
        Ok(bytes)
    }
}

fn lock_of(key: Key<'_>, partitioning: &Partitioning) -> Lock {
    (partitioning.home_of(key), LockSet::hash(key.name))
}

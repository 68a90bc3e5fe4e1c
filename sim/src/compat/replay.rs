//! **`Replay`**: replays the log of a whole partition against a model. Each answer must be that of
//! the model at some step between command and answer. This includes commands on several keys.
//! Replicas must hold the keys of the model.
//!
//! Schneider, *Implementing fault-tolerant services using the state machine approach* (1990),
//! requires equal replicas. This checker requires right ones as well. It runs with the workload of
//! all kinds of commands.
//!
//! Finds: `CopyForgetsDeadline`, `MSetNxSetsSome`, `FlushMissesKeyspace`, `EvictedByName`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use driftless_core::bytes::Malformed;
use driftless_core::command::{self, Scope};
use driftless_core::engine::{part_of_batch, stamp_of};
use driftless_core::ids::KEYSPACES;
use driftless_core::resp::ArgsBuffer;
use driftless_core::{Index, Keyspace, ReplicaView, Span, Term, WallTime};

use crate::check::batch::{self, Streams};
use crate::check::cluster_view::Violations;
use crate::check::collection_model;
use crate::check::history::Reply;
use crate::check::observe::Moment;
use crate::check::partition_model::{PartitionModel, Step};
use crate::check::unix_time_kept::{self, UnixTimeKept};

/// The name in violations.
pub const NAME: &str = "Replay";

/// The operation without its bound, if it is a command on keys that a client can select.
fn of_client(operation: &[u8]) -> Option<Vec<u8>> {
    const COMMAND: u8 = 1;
    match operation {
        [COMMAND | 64..=95, rest @ ..] if *rest.first()? < KEYSPACES => {
            Some([&[COMMAND], rest].concat())
        }
        _ => None,
    }
}

/// A command as its client sends it.
#[derive(Clone, Copy, Debug)]
pub struct SentCommand<'a> {
    /// The client.
    pub client: u32,
    /// The keyspace it has selected.
    pub keyspace: u8,
    /// The command, with its name in capitals.
    pub words: &'a [&'a [u8]],
    /// The allowed staleness of a read.
    pub stale: Span,
    /// Whether the client uses cluster mode: then a node answers only for the partitions that it
    /// leads.
    pub in_cluster_mode: bool,
}

/// A command on keys that waits for its answer.
#[derive(Debug)]
struct Call {
    keyspace: u8,
    words: Vec<Vec<u8>>,
    /// The operation as it is in the log; `None` for a read.
    operation: Option<Vec<u8>>,
    /// The last step before it was sent.
    since: Step,
    /// Whether a node without a leader may answer that there are no keys.
    in_parts: bool,
}

/// All writes that are equal in the log.
#[derive(Debug, Default)]
struct Write {
    keyspace: u8,
    words: Vec<Vec<u8>>,
    /// How often it may take effect: once for each time it was sent and not refused.
    most: usize,
    /// The step and answer of each time it took effect.
    done: Vec<(Step, Reply)>,
    /// If it names a Unix time: when each of them was sent, and that time.
    times: Vec<(Moment, u64)>,
}

/// The keys that a client's SCAN has returned so far.
#[derive(Debug)]
struct ScanProgress {
    since: Step,
    listed: BTreeSet<Vec<u8>>,
}

/// The log of the only partition, and its model.
#[derive(Debug, Default)]
pub struct Replay {
    /// Entries that are in some log and not committed yet.
    entered: BTreeMap<(Index, Term), Vec<u8>>,
    /// The parts of a large batch, so far.
    parts: Vec<u8>,
    model: PartitionModel,
    /// The last step of each entry.
    steps: Vec<Step>,
    /// When each entry was first known to be committed.
    reached: Vec<(Moment, usize)>,
    streams: Streams,
    /// Checks the Unix times in writes.
    pub unix_times: UnixTimeKept,
    /// By operation as it is in the log.
    writes: BTreeMap<Vec<u8>, Write>,
    /// Pending commands of each client, in order; `None` for commands that are not about keys.
    calls: BTreeMap<u32, VecDeque<Option<Call>>>,
    scans: BTreeMap<u32, ScanProgress>,
    /// Whether an entry was committed that no checker has seen. Then there is nothing more to
    /// check.
    blind: bool,
}

impl Replay {
    /// A replay before the first entry.
    pub fn new() -> Self {
        let mut replay = Self::default();
        replay.model.pass(0);
        replay.steps.push(0);
        replay
    }

    /// A client sends a command.
    pub fn sent(&mut self, at: Moment, sent: &SentCommand<'_>) {
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let mut operation = Vec::new();
        let args = ArgsBuffer::compose(&mut buffer, &mut bytes, sent.words);
        let Ok(spec) = command::resolve(&args) else { panic!("the workload sends known commands") };
        let words: Vec<Vec<u8>> = sent.words.iter().map(|word| word.to_vec()).collect();
        let keyspace = sent.keyspace;
        let mut since = self.model.now();
        let every = matches!(spec.scope, Scope::EveryRead(_) | Scope::Scan | Scope::RandomKey);
        let in_parts = sent.in_cluster_mode && every;
        let writes = match spec.scope {
            Scope::Write | Scope::SplitWrite(_) | Scope::EveryWrite(_) => true,
            Scope::Read | Scope::SplitRead(_) => {
                if sent.stale > Span(0) {
                    since = self.step_at(Moment(at.0.saturating_sub(sent.stale.0)));
                }
                false
            }
            _ if every => false,
            _ => return self.calls.entry(sent.client).or_default().push_back(None),
        };
        if writes {
            assert!(command::check(spec, &args).is_ok(), "the workload sends valid commands");
            command::encode(spec, Keyspace(keyspace), &args, &mut operation);
            let dated =
                unix_time_kept::split(&operation).filter(|_| unix_time_kept::is_dated(&words));
            let time = dated.map(|(time, rest)| {
                operation = rest;
                (at, time)
            });
            let new = || Write { keyspace, words: words.clone(), ..Write::default() };
            let write = self.writes.entry(operation.clone()).or_insert_with(new);
            write.most += 1;
            write.times.extend(time);
        }
        let operation = writes.then_some(operation);
        let call = Call { keyspace, words, operation, since, in_parts };
        self.calls.entry(sent.client).or_default().push_back(Some(call));
    }

    /// An answer leaves a node. `answer`: its elements, including those of nested arrays.
    pub fn answered(&mut self, client: u32, answer: &[Reply], found: &mut Violations) {
        let call = self.calls.get_mut(&client).and_then(VecDeque::pop_front);
        let Some(call) = call.expect("every answer has a command") else { return };
        if self.blind || answer.contains(&Reply::Unknown) {
            return;
        }
        let right = match &call.operation {
            Some(operation) => self.is_right_write(operation, call.since, answer),
            None if answer.contains(&Reply::Refused) => true,
            None => self.is_right_read(client, &call, answer),
        };
        if !right {
            found.report(NAME, || {
                let words = String::from_utf8_lossy(&call.words.join(&b' ')).into_owned();
                let place = self.steps.len() - 1;
                let keyspace = call.keyspace;
                format!("client {client} got {answer:?} for {words} in keyspace {keyspace}, which was wrong at \
                     every step up to index {place}")
            });
        }
    }

    /// A client has disconnected.
    pub fn gone(&mut self, client: u32) {
        self.calls.remove(&client);
    }

    /// An entry has entered a log.
    pub fn entered(&mut self, index: Index, term: Term, bytes: &[u8]) {
        self.entered.entry((index, term)).or_insert_with(|| bytes.to_vec());
    }

    /// The next entry is committed.
    pub fn committed(&mut self, index: Index, term: Term, found: &mut Violations) {
        let entry = self.entered.remove(&(index, term));
        self.entered.retain(|(other, _), _| *other > index);
        self.blind |= entry.is_none();
        let Some(entry) = entry.filter(|_| !self.blind) else { return };
        let stamp = stamp_of(&entry).expect("an entry has a stamp").wall();
        self.model.pass(stamp.0);
        let part = part_of_batch(&entry);
        if let Some((part, _)) = part {
            self.parts.extend_from_slice(part);
        }
        if part.is_none_or(|(_, last)| last) {
            let parts = std::mem::take(&mut self.parts);
            let body = match part {
                Some(_) => &parts[..],
                None => batch::body_of(&entry),
            };
            self.carry_out(index, body, stamp, found).expect("a committed entry can be read");
        }
        self.steps.push(self.model.now());
        self.reached.push((found.at, self.steps.len() - 1));
    }

    /// Compares the keys of a replica with the model, except for the values of keys that begin with
    /// `but`.
    pub fn compare(&self, view: &ReplicaView<'_>, but: char, found: &mut Violations) {
        let comparable = !view.corrupt && !view.within_entry;
        let Some(&step) = self.steps.get(view.applied.0 as usize).filter(|_| comparable) else {
            return;
        };
        let mut count = 0;
        let mut wrong = None;
        for keyspace in 0..KEYSPACES {
            view.store().scan(Keyspace(keyspace), 0, usize::MAX, &mut |name, value| {
                let ends = value.expires_at.map(|at| at.0);
                if ends.is_some_and(|ends| ends <= view.stamp_ms) {
                    return;
                }
                count += 1;
                let place = (keyspace, name.to_vec());
                let alike = self.model.get(step, &place).is_some_and(|held| {
                    let may_differ = name.first() == Some(&(but as u8));
                    held.ends == ends && (may_differ || held.held.is(value.content))
                });
                if !alike {
                    wrong = Some(place);
                }
            });
        }
        let should = self.model.keys(step).count();
        if wrong.is_some() || count != should {
            found.report(NAME, || {
                let name = wrong.map(|(keyspace, name)| (keyspace, String::from_utf8_lossy(&name).into_owned()));
                let index = view.applied.0;
                format!("a replica at index {index} has {count} keys and should have {should}; wrong key: {name:?}")
            });
        }
    }

    /// The last step that was known at a moment.
    fn step_at(&self, at: Moment) -> Step {
        let known = self.reached.partition_point(|(reached, _)| *reached < at);
        known.checked_sub(1).map_or(0, |last| self.steps[self.reached[last].1])
    }

    fn carry_out(
        &mut self,
        index: Index,
        body: &[u8],
        stamp: WallTime,
        found: &mut Violations,
    ) -> Result<(), Malformed> {
        let mut versions = index.0 << 16..;
        batch::each(body, |forwarded, operation, _| {
            self.model.version = versions.next().expect("the range has no end");
            if let Some(keys) = batch::evicted(operation) {
                return self.model.evict(keys);
            }
            let fresh = self.streams.take(forwarded);
            let Some(operation) = of_client(operation).filter(|_| fresh) else { return };
            let is_known = self.writes.contains_key(&operation);
            let dated = unix_time_kept::split(&operation).filter(|_| !is_known);
            let name = dated.as_ref().map_or(&operation, |(_, rest)| rest);
            let Some(write) = self.writes.get_mut(name) else {
                return found
                    .report(NAME, || format!("no client has sent the operation {operation:?}"));
            };
            if let Some((time, _)) = dated {
                let left = WallTime(time).ahead_of(stamp);
                if !write.times.iter().any(|sent| self.unix_times.lasts(*sent, left, found.at)) {
                    found.report(unix_time_kept::NAME, || {
                        format!("a key that should end at {:?} got {left} ms", write.times)
                    });
                }
                *write.words.last_mut().expect("it ends with the time") = time.to_string().into();
            }
            let answer = self.model.write(write.keyspace, &write.words);
            write.done.push((self.model.now(), answer));
            if write.done.len() > write.most {
                let times = write.done.len();
                let most = write.most;
                found.report(NAME, || {
                    format!("{operation:?} took effect {times} times, but was sent and not refused {most} times")
                });
            }
        })
    }

    fn is_right_write(&mut self, operation: &[u8], since: Step, answer: &[Reply]) -> bool {
        let write = self.writes.get_mut(operation).expect("the command was recorded");
        if answer.contains(&Reply::Refused) {
            write.most -= 1;
            return write.done.len() <= write.most;
        }
        write.done.iter().rev().any(|(step, said)| *step > since && answer == [said.clone()])
    }

    fn is_right_read(&mut self, client: u32, call: &Call, answer: &[Reply]) -> bool {
        let Call { keyspace, words, since, .. } = call;
        let nothing = [Reply::Integer(0), Reply::Nil, Reply::Value(b"0".to_vec())];
        if call.in_parts && (answer.is_empty() || answer.len() == 1 && nothing.contains(&answer[0]))
        {
            return true;
        }
        let names = |step| self.model.names(step, *keyspace);
        let mut steps = (*since..=self.model.now()).rev();
        match words[0].as_slice() {
            b"KEYS" => {
                names_of(answer).is_some_and(|listed| steps.any(|step| names(step) == listed))
            }
            b"RANDOMKEY" if answer == [Reply::Nil] => steps.any(|step| names(step).is_empty()),
            b"RANDOMKEY" => names_of(answer)
                .is_some_and(|listed| steps.any(|step| listed.is_subset(&names(step)))),
            b"SCAN" => {
                let Some(listed) = names_of(&answer[1..]) else { return false };
                let right = steps.any(|step| listed.is_subset(&names(step)));
                let listed = listed.into_iter().map(<[u8]>::to_vec).collect();
                right
                    && self.check_scan(
                        client,
                        call,
                        listed,
                        answer[0] == Reply::Value(b"0".to_vec()),
                    )
            }
            b"PEXPIRETIME" => steps.any(|step| {
                // The answer is shifted by whole tenths of a second. `compare` checks the rest.
                match (&self.model.read(step, *keyspace, words)[..], answer) {
                    ([Reply::Integer(ends @ 0..)], [Reply::Integer(said @ 0..)]) => {
                        ends % 100 == said % 100
                    }
                    (right, said) => right == said,
                }
            }),
            name if collection_model::is_unordered(name) => {
                let sorted = |mut elements: Vec<Reply>| {
                    elements.sort_by_key(|element| format!("{element:?}"));
                    elements
                };
                let answer = sorted(answer.to_vec());
                steps.any(|step| sorted(self.model.read(step, *keyspace, words)) == answer)
            }
            _ => steps.any(|step| self.model.read(step, *keyspace, words) == answer),
        }
    }

    /// A SCAN has returned more keys. At its end it must have returned all keys that existed
    /// throughout.
    fn check_scan(
        &mut self,
        client: u32,
        call: &Call,
        listed: BTreeSet<Vec<u8>>,
        ends: bool,
    ) -> bool {
        if call.words[1] == b"0" {
            self.scans.insert(client, ScanProgress { since: call.since, listed: BTreeSet::new() });
        }
        // The client may have sent the same cursor twice, and the first answer was the end.
        let Some(scan) = self.scans.get_mut(&client) else { return true };
        scan.listed.extend(listed);
        if !ends {
            return true;
        }
        let scan = self.scans.remove(&client).expect("it was just there");
        let now = self.model.now();
        let mut names = self.model.keys(now).filter(|(keyspace, _)| *keyspace == call.keyspace);
        names.all(|place| {
            let stayed = || (scan.since..now).all(|step| self.model.get(step, place).is_some());
            scan.listed.contains(&place.1) || !stayed()
        })
    }
}

/// The names in an answer, if all elements are values.
fn names_of(answer: &[Reply]) -> Option<BTreeSet<&[u8]>> {
    let mut names = BTreeSet::new();
    for reply in answer {
        let Reply::Value(name) = reply else { return None };
        names.insert(name.as_slice());
    }
    Some(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A partition without replicas, and its log.
    struct Fixture {
        replay: Replay,
        found: Violations,
        index: Index,
    }

    impl Fixture {
        fn new() -> Self {
            Self { replay: Replay::new(), found: Violations::default(), index: Index(0) }
        }

        fn asks(&mut self, client: u32, line: &str) {
            let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            let stale = Span(0);
            let in_cluster_mode = false;
            let sent = SentCommand { client, keyspace: 0, words: &words, stale, in_cluster_mode };
            self.replay.sent(Moment(self.index.0), &sent);
        }

        /// Commits the pending write of a client, as an entry of its own.
        fn commits(&mut self, client: u32) {
            let calls = &self.replay.calls[&client];
            let call = calls.back().and_then(Option::as_ref).expect("it asked");
            let operation = call.operation.as_ref().expect("it was a write");
            let stamp = (1_000 + self.index.0) << 16;
            let length = operation.len() as u32;
            let entry = [&[2][..], &stamp.to_le_bytes(), &[0], &length.to_le_bytes(), operation];
            self.index = self.index.next();
            self.found.at = Moment(self.index.0);
            self.replay.entered(self.index, Term(1), &entry.concat());
            self.replay.committed(self.index, Term(1), &mut self.found);
        }

        /// Answers a client. Returns whether there is any violation by now.
        fn is_wrong(&mut self, client: u32, answer: &[Reply]) -> bool {
            self.replay.answered(client, answer, &mut self.found);
            !self.found.list().is_empty()
        }
    }

    fn value(text: &str) -> Reply {
        Reply::Value(text.into())
    }

    #[test]
    fn several_keys_are_read_at_one_moment() {
        for (second, wrong) in [("2", false), ("1", true)] {
            let mut fixture = Fixture::new();
            fixture.asks(1, "MSET a 1 b 1");
            fixture.commits(1);
            fixture.asks(2, "MGET a b");
            fixture.asks(1, "MSET a 2 b 2");
            fixture.commits(1);
            assert_eq!(fixture.is_wrong(2, &[value("2"), value(second)]), wrong);
        }
    }

    #[test]
    fn a_read_sees_what_was_committed_before_it() {
        let mut fixture = Fixture::new();
        fixture.asks(1, "SET a 1");
        fixture.commits(1);
        fixture.commits(1);
        assert!(!fixture.found.list().is_empty(), "it was sent once");
        let mut fixture = Fixture::new();
        fixture.asks(1, "SET a 1");
        fixture.commits(1);
        fixture.asks(2, "GET a");
        assert!(fixture.is_wrong(2, &[Reply::Nil]));
    }

    #[test]
    fn refused_writes_never_take_effect() {
        let mut fixture = Fixture::new();
        fixture.asks(1, "SET a 1");
        assert!(!fixture.is_wrong(1, &[Reply::Refused]));
        fixture.asks(1, "SET a 2");
        fixture.commits(1);
        assert!(fixture.is_wrong(1, &[Reply::Refused]));
    }

    #[test]
    fn a_scan_returns_all_keys_that_stay() {
        for (last, wrong) in [("b", false), ("c", true)] {
            let mut fixture = Fixture::new();
            fixture.asks(1, "MSET a 1 b 1 c 1");
            fixture.commits(1);
            fixture.asks(2, "SCAN 0");
            assert!(!fixture.is_wrong(2, &[value("7"), value("a")]));
            fixture.asks(1, "DEL c");
            fixture.commits(1);
            fixture.asks(2, "SCAN 7");
            assert_eq!(fixture.is_wrong(2, &[value("0"), value(last)]), wrong);
        }
    }
}

//! **`AsModelled`**: each reply and the keys of each replica are those of
//! [the model](crate::check::model::database).
//!
//! Schneider, *Implementing fault-tolerant services using the state machine approach* (1990),
//! requires equal replicas. This checker requires right ones as well. The model carries out what
//! each log commits. A write must get the reply that the model gave there, and a read that of some
//! step while its client waited. A client's commands in a partition take effect in order.
//!
//! It judges every client that has selected one of the `KEYSPACES`, in a scenario too. For
//! `searches`, the model also has the definitions of indexes and some keys of keyspace 0.
//!
//! Where the manual allows several effects and the log does not tell which, the model is *unsure*.
//! It then allows any reply, until a replica has applied that entry, and takes over its keys.
//!
//! Finds: `CopyForgetsDeadline`, `MSetNxSetsSome`, `FlushMissesKeyspace`, `EvictedByName`,
//! `ScriptIgnoresKeyPatterns`, `FailedScriptUndone`, `OnlyFirstStreamAwaited`,
//! `WatchAcrossAlwaysFails`, `RangeEndsAtFullPage`, `KeylessReadPassesWrite`,
//! `DroppedIndexResharded`.

mod aborts;
mod across;
mod aggregates;
mod audience;
mod doubts;
mod fits;
mod guards;
mod judge;
mod lock_set;
mod locks;
mod log;
mod logins;
pub(crate) mod observers;
mod request;
mod scans;
mod scripts;
pub(crate) mod searches;
mod session;
mod state;
mod stored;
mod texts;
pub(crate) mod undos;
mod users;
mod versions;
mod waits;
mod watchers;
mod writes;

use std::collections::BTreeMap;

use driftless_core::command::spec::flag;
use driftless_core::command::{Scope, Spec};
use driftless_core::placement::Partitioning;
use driftless_core::resp::{Value, decode};
use driftless_core::ring::Level;
use driftless_core::{Engine, Key, Keyspace, NodeId, PartitionId, Span, WallTime};

use crate::check::model::connection::NOBODY;
use crate::check::model::database::indexes::is_definition;
use crate::check::observe::Moment;
use crate::coverage::excuse::Excuse;
use crate::coverage::rows::RowCounts;
use crate::generate::{Command, KEYSPACES, spec_of};
use crate::options::Options;
pub(crate) use fits::Way;
use judge::{Floors, Judge};
pub(crate) use lock_set::LockSet;
use log::Log;
use request::Work;
pub(crate) use request::{Request, is_flush};
use scans::{Progress, Scans};
use session::{Due, Session};
use state::State;
pub use stored::database as keys_in;
pub(crate) use stored::item_of;
use texts::Texts;
use users::Users;
pub(crate) use waits::Missed;
use waits::Waits;
use writes::Writes;

/// The name in violations.
pub(crate) const NAME: &str = "AsModelled";

/// The name of a checker, and what it has found.
pub type Finding = (&'static str, String);

/// The starts of errors which promise that nothing was done.
const REFUSALS: [&str; 10] = [
    "NORETRY",
    "TRYAGAIN",
    "CLUSTERDOWN",
    "NOREPLICAS",
    "LOADING",
    "MOVED",
    "OOM",
    "READONLY",
    "ERR node ",
    "ERR Script killed",
];
/// The starts of errors that promise nothing.
const DOUBTS: [&str; 2] = ["PARTIAL", "UNKNOWN"];

/// A command that waits for its reply.
#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) spec: Option<&'static Spec>,
    /// Its words, if the checker judges its client, or if it is AUTH or on an index.
    pub(crate) words: Option<Command>,
    pub(crate) at: Moment,
}

/// How a client reads.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reader {
    /// The allowed staleness.
    pub(crate) stale: Span,
    /// Whether it uses cluster mode.
    pub(crate) in_cluster_mode: bool,
}

/// The logs of all partitions with their models, and the clients.
#[derive(Debug, Default)]
pub(crate) struct AsModelled {
    /// The partitions so far, each set with the moment at which the next one took over.
    partitionings: Vec<(Partitioning, Moment)>,
    logs: BTreeMap<PartitionId, Log>,
    sessions: BTreeMap<u32, Session>,
    writes: Writes,
    scans: Scans,
    users: Users,
    /// The users of the clients that have logged in, and have no session.
    logins: BTreeMap<u32, Vec<u8>>,
    waits: Waits,
    /// The replies that wait for the write sets of their transactions.
    undecided: Vec<across::Reply>,
    aborts: Vec<aborts::Abort>,
    index_changes: Vec<searches::Exchange>,
    cursors: aggregates::Cursors,
    /// The last reply, if it is a timeout that only a fault can excuse, with its violation.
    pub(crate) missed: Option<(Missed, String)>,
    /// When CLIENT UNBLOCK last named a client that may exist.
    unblocked_at: Option<Moment>,
    /// The most that a clock runs fast, in parts per million.
    drift_ppm: u64,
    may_be_full: bool,
    has_eventual: bool,
    /// The last turn of an engine below the level of release 0.8, and whether any has had that
    /// level.
    below_level_at: Option<Moment>,
    has_risen: bool,
    /// Whether `atomic-multi-key` has ever been off.
    has_split: bool,
}

impl AsModelled {
    /// A checker for a cluster that has not started.
    pub(crate) fn new(partitioning: Partitioning) -> Self {
        let log = |id| (id, Log::new(id, Some(partitioning)));
        Self {
            partitionings: vec![(partitioning, Moment(u64::MAX))],
            logs: partitioning.each_partition().map(log).collect(),
            drift_ppm: 1_000_000,
            may_be_full: true,
            ..Self::default()
        }
    }

    /// From now on, it allows only for the clocks and limits of this run.
    pub(crate) fn narrow_to(&mut self, options: &Options) {
        self.drift_ppm = options.clocks.ppm.max(options.clocks.fault_ppm);
        self.may_be_full = options.pressure.is_some();
    }

    /// A client has no open command, and its engine goes by these partitions or later ones.
    pub(crate) fn rests(&mut self, client: u32, partitioning: &Partitioning) {
        if let Some(session) = self.sessions.get_mut(&client).filter(|it| it.is_idle()) {
            let known =
                self.partitionings.iter().position(|it| it.0.first() == partitioning.first());
            session.outdated = known.unwrap_or(0);
        }
    }

    /// An engine has read its wall clock.
    pub(crate) fn clock_shows(&mut self, at: Moment, node: NodeId, wall: WallTime) {
        self.writes.unix_times.clock_shows(at, node, wall);
    }

    /// An engine has finished a turn, and its replies have not left yet. If `is_thorough`, all its
    /// replicas are compared with the model.
    pub(crate) fn after_turn(
        &mut self,
        at: Moment,
        engine: &Engine,
        is_thorough: bool,
        rows: &mut RowCounts,
    ) -> Result<(), Finding> {
        self.follow_ring(at, *engine.ring().partitioning());
        self.has_eventual |= !engine.ring().eventual_keyspaces().is_empty();
        self.has_split |= !engine.ring().has_atomic_multi_key();
        if engine.ring().level() >= Level::RELEASE_0_8 {
            self.has_risen = true;
        } else if engine.ring().epoch().0 > 0 {
            self.below_level_at = Some(at);
        }
        let flushes_cross = self.partitionings.iter().all(|it| it.0.partitions() > 1);
        let all = engine.partitions().filter(|_| is_thorough);
        for view in engine.finished().iter().copied().chain(all).filter_map(|id| engine.view(id)) {
            let id = view.partition;
            let log = self.logs.entry(id).or_insert_with(|| Log::new(id, None));
            let applied = log.follow(at, &view);
            for request in log.undone.drain(..).flat_map(|work| work.requests) {
                self.writes.undone(&request);
            }
            for applied in &applied {
                applied.work.requests.iter().for_each(|request| rows.logged(request.spec));
                if applied.work.requests.iter().any(|it| KEYSPACES.contains(&it.keyspace)) {
                    let Work { requests, is_transaction } = &applied.work;
                    if flushes_cross
                        && !is_transaction
                        && requests[0].spec.name.starts_with("flush")
                    {
                        return Err((NAME, format!("a flush runs in p{} without locks", id.0)));
                    }
                    rows.modelled += 1;
                    rows.unsure += u64::from(applied.is_unsure);
                }
                self.writes.applied(at, applied)?;
            }
            log.compare(at, &view, is_thorough).map_err(|what| (NAME, what))?;
        }
        for abort in self.aborts.extract_if(.., |abort| abort.is_due(&self.logs)) {
            abort.judge(&self.logs).map_err(|what| (NAME, what))?;
        }
        self.judge_index_changes()?;
        let mut due = self.undecided.extract_if(.., |reply| reply.is_due(&self.logs));
        due.try_for_each(|reply| reply.judge(&self.logs)).map_err(|what| (NAME, what))
    }

    /// Whether all engines have had the level of release 0.8 since a moment. `None`: some may have.
    fn has_level_since(&self, since: Moment) -> Option<bool> {
        if self.has_risen {
            (self.below_level_at < Some(since)).then_some(true)
        } else {
            Some(false)
        }
    }

    /// New partitions take the keys of the old ones.
    fn follow_ring(&mut self, at: Moment, new: Partitioning) {
        let (old, until) = self.partitionings.last_mut().expect("there is a first one");
        if new.first() <= old.first() {
            return;
        }
        let old = *old;
        *until = at;
        self.partitionings.push((new, Moment(u64::MAX)));
        for id in new.each_partition() {
            let mut share =
                State { texts: self.logs[&old.first()].state().texts.clone(), ..State::default() };
            let giver = old.partition_of_slot(new.slots_of(id).0);
            for source in old.each_partition().map(|id| &self.logs[&id]) {
                let State { database, texts, is_unsure, .. } = source.state();
                share.is_unsure |= *is_unsure || source.is_lost || source.has_lost_writes;
                share.texts = share.texts.common(texts);
                for (place, item) in database.iter() {
                    let home = new.home_of(Key { keyspace: Keyspace(place.0), name: &place.1 });
                    let is_own = if is_definition(place) { source.id == giver } else { home == id };
                    if is_own {
                        share.database.put(place.clone(), Some(item.clone()));
                    }
                }
            }
            self.logs.entry(id).or_insert_with(|| Log::new(id, None)).take_over(at, new, share);
        }
    }

    /// A client sends a command.
    pub(crate) fn sent(&mut self, at: Moment, client: u32, words: &[&[u8]]) -> Sent {
        let spec = spec_of(words);
        let is_modelled =
            |word: &[u8]| KEYSPACES.iter().any(|it| it.to_string().as_bytes() == word);
        match spec.map(|spec| spec.name) {
            Some("select") if is_modelled(words[1]) => {
                self.sessions.entry(client).or_default().may_be_full = self.may_be_full;
            }
            Some("acl|setuser") => self.users.set(words[2], &words[3..]),
            Some("client|unblock") if words[2] != NOBODY.as_bytes() => self.unblocked_at = Some(at),
            _ => {}
        }
        let Some(session) = self.sessions.get_mut(&client) else {
            let is_kept = spec.is_some_and(|it| it.name.starts_with("ft.") || it.name == "auth");
            let words = is_kept.then(|| words.iter().map(|word| word.to_vec()).collect());
            return Sent { spec, words, at };
        };
        let words: Command = words.iter().map(|word| word.to_vec()).collect();
        if let Some(spec) = spec {
            let request = Request::of(spec, 0, words.clone());
            if spec.has(flag::BLOCKING) {
                session.waits.push_back(request.keys());
                self.waits.sent(at, &request);
            }
            self.writes.sent(at, &request);
        }
        Sent { spec, words: Some(words), at }
    }

    /// A client has disconnected.
    pub(crate) fn gone(&mut self, client: u32) {
        self.logins.remove(&client);
        let waits = self.sessions.remove(&client).into_iter().flat_map(|it| it.waits);
        self.writes.abandoned.extend(waits.flatten());
    }

    /// The reply to a command leaves a node.
    pub(crate) fn replied(
        &mut self,
        (at, client): (Moment, u32),
        reader: Reader,
        sent: &Sent,
        reply: &[u8],
        rows: &mut RowCounts,
    ) -> Result<(), Finding> {
        sent.spec.inspect(|spec| rows.replied(spec, reply));
        let has_level = self.has_level_since(sent.at);
        let (Some(words), Some(session)) = (&sent.words, self.sessions.get_mut(&client)) else {
            if let (Some([name, user, _]), b"+OK\r\n") = (sent.words.as_deref(), reply)
                && name.eq_ignore_ascii_case(b"AUTH")
            {
                self.logins.insert(client, user.clone());
            }
            return Ok(());
        };
        session.waits.pop_front_if(|_| sent.spec.is_some_and(|spec| spec.has(flag::BLOCKING)));
        let began = sent.at.max(std::mem::replace(&mut session.replied_at, at));
        let partitionings: Vec<_> =
            self.partitionings[session.outdated..].iter().map(|it| it.0).collect();
        let user = session.user.clone();
        let way = Way::Direct(session.proto);
        let watched = session.watched.clone();
        self.aborts.extend(session.abort((at, client), sent, reply, &partitionings));
        session.must_cross = !reader.in_cluster_mode;
        session.has_eventual = self.has_eventual;
        session.joins_texts = if reader.in_cluster_mode { Some(false) } else { has_level };
        let due = session.replied(words, reply, (&partitionings, &self.users), rows);
        let wrong = |shown: String, right: String| {
            let got = decode(reply).ok().flatten().map_or_default(|(got, _)| fits::show(&got));
            let who = format!("client {client} (user `{}`)", user.escape_ascii());
            (NAME, format!("{who} got `{got}` for {shown}, but should get {right}"))
        };
        let alone = || format!("`{}`", request::show(words));
        match due {
            Due::Nothing => Ok(()),
            Due::Wrong(right) => Err(wrong(alone(), format!("`{right}`"))),
            Due::Permitted => Err(wrong(alone(), "no NOPERM by its rules".into())),
            Due::Refused(requests) => requests.iter().try_for_each(|it| self.writes.refused(it)),
            Due::Expected(work, reply) => {
                let request = work.requests.first().filter(|_| !work.is_transaction);
                let timeout = request.and_then(Request::timeout);
                if let Some((request, millis @ 1..)) = request.zip(timeout) {
                    let over = began.plus_ms(self.shortest(millis)).minus_ms(1);
                    self.check_wait(request, [began, over, at], &partitionings);
                }
                let shown = || format!("`{work}` in keyspace {}", work.requests[0].keyspace);
                let Err(right) = self.judge(client, reader, sent.at, (&work, &watched), &reply)
                else {
                    return Ok(());
                };
                let is_spread = work.requests.iter().any(Request::may_roam)
                    || session::spans(work.requests.iter().chain(&watched), &partitionings);
                // Any other command may have been part of a run.
                if !is_spread && (work.is_transaction || reader.in_cluster_mode)
                    || partitionings.iter().all(|it| it.partitions() == 1)
                {
                    return Err(wrong(shown(), right));
                }
                let span = [sent.at, at];
                let complaint = [wrong(shown(), String::new()).1, right];
                self.undecided.push(across::Reply {
                    work,
                    bytes: reply,
                    way,
                    span,
                    is_spread,
                    complaint,
                });
                Ok(())
            }
            Due::Timeout(request, millis) => {
                let shown = format!("`{request}` after {} ms", (at.0 - sent.at.0) / 1_000_000);
                self.check_timeout((&request, millis), [sent.at, began, at], &partitionings)
                    .map_err(|right| wrong(shown, right))?;
                self.writes.refused(&request)
            }
        }
    }

    /// A blocking command has got nil. `Err` describes the right reply.
    fn check_timeout(
        &mut self,
        (request, millis): (&Request, u64),
        [sent, began, at]: [Moment; 3],
        partitionings: &[Partitioning],
    ) -> Result<(), String> {
        let min = self.shortest(millis);
        let is_unblocked = self.unblocked_at >= Some(sent);
        if (millis == 0 || at.plus_ms(1) < sent.plus_ms(min)) && !is_unblocked {
            return Err("no nil before its timeout".into());
        }
        let over = sent.plus_ms(min).minus_ms(1).max(began);
        let missed = self.look_back(request, [began, at, at], partitionings);
        if let Some(it) = missed.filter(|it| it.ready <= over && !is_unblocked) {
            return Err(format!("`{}`, which is there all the time", it.right));
        }
        self.check_wait(request, [began, over, at], partitionings);
        Ok(())
    }

    /// How many milliseconds a timeout lasts by the fastest clock.
    fn shortest(&self, millis: u64) -> u64 {
        millis.min(u32::MAX.into()) * 1_000_000 / (1_000_000 + self.drift_ppm)
    }

    /// Notes it if nothing but its timeout has woken a client. The moments: when it began to wait,
    /// its timeout, and its reply.
    fn check_wait(&mut self, request: &Request, span: [Moment; 3], partitionings: &[Partitioning]) {
        let missed = (span[1] <= span[2]).then(|| self.look_back(request, span, partitionings));
        self.missed = missed.flatten().map(|it| {
            let right = &it.right;
            let millis = it.until.0.saturating_sub(it.ready.0) / 1_000_000;
            let what = format!(
                "`{request}` waits until its timeout, but `{right}` was there for {millis} ms"
            );
            (it, what)
        });
    }

    /// What a command has missed between the first two moments. The third is the present.
    fn look_back(
        &self,
        request: &Request,
        span: [Moment; 3],
        partitionings: &[Partitioning],
    ) -> Option<Missed> {
        let partitioning = partitionings.last()?;
        let homes = request.homes(partitioning);
        let mut logs = homes.iter().filter_map(|home| self.logs.get(home));
        if Excuse::LogNotFollowed.count_if(logs.clone().any(|log| log.is_lost)) {
            return None;
        }
        let is_locked = |log: &Log| {
            log.state().locks.is_some() || log.finished.last().is_some_and(|it| it.until >= span[0])
        };
        let needs_all = homes.len() > 1 || logs.clone().any(is_locked);
        let mut missed = logs.find_map(|log| self.waits.missed(request, span, (log, partitioning)));
        // A batch of transactions waits for its coordinator and for each participant.
        if let Some(missed) = missed.as_mut().filter(|_| needs_all) {
            missed.stalled = self.logs.values().map(|log| log.pace.stalled(span[2])).max()?;
            missed.needs_majority = true;
        }
        missed.filter(|_| !Excuse::WaitDisturbed.count_if(partitionings.len() > 1))
    }

    /// `Err` describes the right reply.
    fn judge(
        &mut self,
        client: u32,
        reader: Reader,
        sent: Moment,
        (work, watched): (&Work, &[Request]),
        reply: &[u8],
    ) -> Result<(), String> {
        let Ok(Some((got, _))) = decode(reply) else { return Err("RESP".into()) };
        let session = self.sessions.get_mut(&client).expect("it has asked");
        let joins_texts = session.joins_texts == Some(true);
        let no_floors = Floors::default();
        let alone = work.requests.first().filter(|_| !work.is_transaction);
        // As in Redis, DEBUG OBJECT reads a key without having the flag.
        let reads = |it: &Request| {
            it.spec.has(flag::READONLY) || it.spec.name == "debug|object" || Texts::concern(it)
        };
        let is_stale = reader.stale > Span(0) && alone.is_some_and(reads);
        let since = Moment(sent.0.saturating_sub(if is_stale { reader.stale.0 } else { 0 }));
        let logs = &self.logs;
        let way = Way::Direct(session.proto);
        let in_cluster_mode = reader.in_cluster_mode;
        let watched = Work { requests: watched.to_vec(), is_transaction: false }.places();
        let watched = (&watched[..], session.watches_all_since);
        let mut right = String::new();
        let mut explained = None;
        for (partitioning, _) in self.partitionings.iter().filter(|(_, until)| *until >= since) {
            let floors = if is_stale { &no_floors } else { &session.floors };
            let partitionings = &self.partitionings;
            let judge = Judge {
                logs,
                partitioning,
                partitionings,
                floors,
                since,
                watched,
                way,
                in_cluster_mode,
                joins_texts,
                is_atomic: !self.has_split && !in_cluster_mode && !is_stale,
            };
            match judge.explain(work, &got) {
                Ok(explanation) => explained = explained.or(Some(explanation)),
                Err(replies) => right = replies,
            }
        }
        let Some(explanation) = explained else { return Err(right) };
        if let Some(step) = explanation.filter(|_| !is_stale) {
            session.floors.raise(step);
        }
        match (alone, &got) {
            (Some(dump), Value::Bulk(payload)) if dump.spec.name == "dump" => {
                let place = (dump.keyspace, dump.words[1].clone());
                let homes = dump.homes(&self.partitionings[self.partitionings.len() - 1].0);
                let log = homes.first().and_then(|home| self.logs.get_mut(home));
                if let Some(log) = log.filter(|_| {
                    self.partitionings.iter().all(|it| !(since..Moment(u64::MAX)).contains(&it.1))
                }) {
                    log.dumped(since, &place, payload.to_vec());
                }
                Ok(())
            }
            // In cluster mode, SCAN leaves out partitions.
            (Some(scan), _) if scan.spec.scope == Scope::Scan && in_cluster_mode => Ok(()),
            (Some(scan), _) if scan.spec.name.ends_with("scan") => {
                self.follow_scan(scan, since, &got)
            }
            _ => Ok(()),
        }
    }

    /// At its end, a scan must have returned each name that was there all the time.
    fn follow_scan(
        &mut self,
        step: &Request,
        since: Moment,
        got: &Value<'_>,
    ) -> Result<(), String> {
        let Some(Progress { since, names }) = self.scans.step(step, since, got) else {
            return Ok(());
        };
        let logs = &self.logs;
        let floors = &Floors::default();
        let way = Way::Script;
        let partitionings = self.partitionings.iter().filter(|(_, until)| *until >= since);
        let lasting = partitionings.map(|(partitioning, _)| {
            let watched = (&[][..], since);
            Judge {
                logs,
                partitioning,
                partitionings: &self.partitionings,
                floors,
                since,
                watched,
                way,
                in_cluster_mode: false,
                joins_texts: false,
                is_atomic: false,
            }
            .lasting_names(step)
        });
        let lasting = lasting.reduce(|one, other| &one & &other).unwrap_or_default();
        let missing = lasting.difference(&names).next();
        missing
            .map_or(Ok(()), |name| Err(format!("`{}` before its scan ends", name.escape_ascii())))
    }
}

fn is_error(reply: &[u8], starts: &[&str]) -> bool {
    let text = reply.strip_prefix(b"-");
    text.is_some_and(|text| starts.iter().any(|start| text.starts_with(start.as_bytes())))
}

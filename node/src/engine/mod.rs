//! Drives one engine of the core: collects input, reads both clocks, takes a turn and carries out
//! its outputs.

mod acceptor;
mod arena;
mod backlog;
mod batching;
mod byte_queue;
mod clients;
mod compression;
mod connection;
mod input_claim;
mod inputs;
mod io_threads;
mod measure;
mod outgoing;
mod peers;
mod rdb_transfer;
mod recover;
mod reporting;
mod requests;
mod rescue;
mod saturation;
mod stream;
mod timer;

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use driftless_core::budget::{Holder, Report};
use driftless_core::command::connection::Process;
use driftless_core::{
    Engine, EngineId, Event, Instant as Moment, Liveness, NodeId, Now, Outputs, Span,
};
use driftless_recording::{Input, Recorder};
use tokio::sync::{mpsc, oneshot};

pub(crate) use io_threads::IoThreads;
pub(crate) use recover::{RecoveryPlan, explain, lost_file, recover};

use crate::disk::{AcceptedLoss, DiskQueue, FileReader, OwnWork};
use crate::error::NodeError;
use crate::events::PartitionChanges;
use crate::inbox::Token;
use crate::inbox::{Inbox, Note};
use crate::link::Links;
use crate::long_commands::LongCommands;
use crate::memory::HeapWatch;
use crate::net::{self, BlockingCalls, Listener};
use crate::passwords::Passwords;
use crate::runtime_settings::RuntimeSettings;
use crate::status::NodeStatus;
use crate::system::clock::Clock;
use acceptor::Acceptor;
use arena::Arena;
use batching::Batching;
use clients::{Clients, NewClient, Places};
use connection::READ_BYTES;
use inputs::Inputs;
use io_threads::Pace;
use peers::Peers;
use stream::Stream;
use timer::Timer;

/// Longest time for the transfer of leaderships before the node stops.
const RETIRE: Span = Span::millis(3_000);
/// The same for a drained node whose clients still use it. go-redis needs seconds to find the new
/// leaders if it asks stopped nodes first. Docker kills a process after 10 s.
const RETIRE_DRAINED: Span = Span::millis(8_000);
/// Longest time after that for the replies to forwarded commands.
const LAST_REPLIES: Span = Span::millis(500);
/// Turns in a row before the engine looks at its sockets again.
const TURNS_IN_A_ROW: u32 = 4;

/// The parts of an engine's driver.
pub(crate) struct EngineParts {
    /// Id of the engine.
    pub id: EngineId,
    /// The engine, recovered.
    pub engine: Engine,
    /// Outputs of the recovery, to be carried out first.
    pub outputs: Outputs,
    /// The clock that was used for the recovery.
    pub clock: Clock,
    /// The port for Redis clients, if this engine accepts them itself.
    pub listener: Option<Listener>,
    /// Notes from other threads.
    pub inbox: Arc<Inbox>,
    /// The inboxes of all engines of this node, by engine.
    pub engines: Vec<Arc<Inbox>>,
    /// The disk.
    pub disk: Arc<DiskQueue>,
    /// Lets the engine sync on its own thread, if that has a standby.
    pub blocking_calls: Option<BlockingCalls>,
    /// Settings that clients may change.
    pub runtime_settings: Arc<RuntimeSettings>,
    /// Checks passwords.
    pub passwords: Passwords,
    /// Runs long commands.
    pub long_commands: LongCommands,
    /// The status of the node.
    pub status: Arc<NodeStatus>,
    /// Takes a SHUTDOWN command of a client: whether to stop without a transfer of leaderships.
    pub shutdown: mpsc::Sender<bool>,
    /// Connects to other nodes.
    pub links: Arc<Links>,
    /// A connection to a node counts as lost after this time without a byte.
    pub peer_silence: Span,
}

/// Drives an engine until it has to stop or its disk fails.
/// The recorder has seen its recovery.
pub(crate) async fn drive(
    parts: EngineParts,
    recorder: Recorder,
    mut loss: AcceptedLoss,
    threads: IoThreads,
) -> Result<(), NodeError> {
    let mut driver = Driver::new(parts, recorder, threads);
    driver.carry_out();
    driver.log_events(Moment(0));
    driver.soon = true;
    loop {
        driver.wait().await;
        driver.gather();
        if driver.has_lost_files() {
            return driver.end();
        }
        let now = driver.clock.now();
        if driver.has_input() || driver.due.is_some_and(|due| due <= now.mono) {
            let before = driver.measure_turn(None);
            driver.take_turn(now);
            driver.batching.note_turn(&driver.out.disk, &driver.engine.counts(), now.mono);
            if driver.out.events.iter().any(|event| matches!(event, Event::RingChanged { .. })) {
                driver.links.check_member(driver.id, driver.engine.ring())?;
            }
            driver.carry_out();
            driver.measure_turn(before);
            driver.log_events(now.mono);
            let end = driver.clock.now().mono;
            driver.busy.0 += end.since(now.mono).0;
            // The timer is not exact enough for an engine that has more to do.
            driver.soon |= driver.due.is_some_and(|due| due <= end);
            driver.update_status(now);
            driver.check_memory()?;
            loss.remove_if_saved(&driver.engine);
        }
        driver.refresh_status();
        if driver.disk_error.is_some() {
            return driver.fail();
        }
        if driver.has_retired(now) {
            driver.changes.report(driver.id, &driver.status);
            driver.stop_disk().await;
            return driver.end();
        }
        driver.arm(now.mono);
    }
}

struct Driver {
    id: EngineId,
    engine: Engine,
    out: Outputs,
    recorder: Recorder,
    clock: Clock,
    acceptor: Option<Acceptor>,
    inbox: Arc<Inbox>,
    engines: Vec<Arc<Inbox>>,
    disk: Arc<DiskQueue>,
    blocking_calls: Option<BlockingCalls>,
    /// The disk work of the last turn, if the engine may do it during a pause.
    own_work: Option<OwnWork>,
    reader: FileReader,
    disk_error: Option<std::io::Error>,
    disk_stopped: bool,
    batching: Batching,
    pace: Option<Pace>,
    clients: Clients,
    runtime_settings: Arc<RuntimeSettings>,
    peers: Peers,
    links: Arc<Links>,
    peer_silence: Span,
    /// When to look for silent connections next.
    silence_due: Moment,
    arena: Arena,
    notes: Vec<Note>,
    inputs: Inputs,
    /// Sources that are ready, and those to read again in the next turn.
    tokens: Vec<Token>,
    again: Vec<Token>,
    /// Whether clients have used up what the last turn could read.
    is_crowded: bool,
    /// Take a turn even if no source is ready.
    soon: bool,
    turns_in_a_row: u32,
    /// When the engine needs its next turn.
    due: Option<Moment>,
    timer: Timer,
    retire_by: Option<Moment>,
    shutdown: mpsc::Sender<bool>,
    passwords: Passwords,
    long_commands: LongCommands,
    status: Arc<NodeStatus>,
    /// When the status may be updated next, and whether it is out of date.
    status_due: Moment,
    status_stale: bool,
    /// Those who wait for the status as it is now.
    refreshes: Vec<oneshot::Sender<()>>,
    /// Changes of partitions that the log does not have yet.
    changes: PartitionChanges,
    /// Nodes that have left the cluster.
    left: BTreeSet<NodeId>,
    /// Time spent in turns.
    busy: Span,
    /// Measurements of this process, and when to take them again.
    process: Option<Process>,
    process_due: Moment,
    /// When the engine gets its capacity again.
    capacity_due: Moment,
    /// The memory of the node, as the engine knows it.
    memory: Report,
    heap: HeapWatch,
    demand: measure::Demand,
    saturation: saturation::Saturation,
}

impl Driver {
    fn new(parts: EngineParts, recorder: Recorder, threads: IoThreads) -> Self {
        let settings = &parts.runtime_settings;
        let links = parts.engine.accounts().budget().share(Holder::Links);
        let peers = Peers::new(links, settings.bounds().result);
        let places = Places::new(settings.admission.clone(), parts.id);
        Self {
            id: parts.id,
            engine: parts.engine,
            out: parts.outputs,
            recorder,
            clock: parts.clock,
            acceptor: parts.listener.map(|it| Acceptor::new(it, parts.inbox.ready_queue())),
            reader: FileReader::new(parts.disk.clone(), parts.inbox.clone()),
            inbox: parts.inbox,
            engines: parts.engines,
            disk: parts.disk,
            blocking_calls: parts.blocking_calls,
            own_work: None,
            disk_error: None,
            disk_stopped: false,
            batching: Batching::default(),
            // A simulation has one thread, which must not sleep.
            pace: (!threads.is_empty() && !cfg!(madsim)).then(Pace::default),
            clients: Clients::new(
                settings.client_limits(),
                places,
                settings.memory.input.clone(),
                threads,
            ),
            runtime_settings: parts.runtime_settings,
            peers,
            links: parts.links,
            peer_silence: parts.peer_silence,
            silence_due: Moment(0),
            arena: Arena::new(),
            notes: Vec::new(),
            inputs: Inputs::default(),
            tokens: Vec::new(),
            again: Vec::new(),
            is_crowded: false,
            soon: false,
            turns_in_a_row: 0,
            due: None,
            timer: Timer::new(),
            retire_by: None,
            shutdown: parts.shutdown,
            passwords: parts.passwords,
            long_commands: parts.long_commands,
            status: parts.status,
            status_due: Moment(0),
            status_stale: true,
            refreshes: Vec::new(),
            changes: PartitionChanges::default(),
            left: BTreeSet::new(),
            busy: Span(0),
            process: None,
            process_due: Moment(0),
            capacity_due: Moment(0),
            memory: Report::default(),
            heap: HeapWatch::default(),
            demand: measure::Demand::default(),
            saturation: saturation::Saturation::default(),
        }
    }

    /// Waits until a source is ready or the timer fires.
    async fn wait(&mut self) {
        self.tokens.append(&mut self.again);
        let own_work = self.own_work.take();
        if !self.inputs.synced.is_empty() && self.turns_in_a_row < TURNS_IN_A_ROW {
            self.turns_in_a_row += 1;
            let _ = self.inbox.ready_queue().poll(Waker::noop(), &mut self.tokens);
            return;
        }
        if self.soon || !self.tokens.is_empty() || self.turns_in_a_row == TURNS_IN_A_ROW {
            self.turns_in_a_row = 0;
            drop(own_work);
            // Lets the reactor poll the other sockets meanwhile.
            tokio::task::yield_now().await;
            let _ = self.inbox.ready_queue().poll(Waker::noop(), &mut self.tokens);
            return;
        }
        self.pause(own_work).await;
        if let Some(pause) = self.pace.as_ref().and_then(|it| it.pause(self.clock.now().mono)) {
            // The timers of tokio count whole milliseconds.
            std::thread::sleep(pause);
            tokio::task::yield_now().await;
            self.turns_in_a_row = 0;
        }
        // Other threads may always have work for the engine, so that it never sleeps.
        self.turns_in_a_row += 1;
        poll_fn(|context| self.poll_wait(context)).await;
    }

    /// Lets writes gather during a sync, if the last turn calls for that.
    async fn pause(&mut self, own_work: Option<OwnWork>) {
        let Some(max) = self.batching.take_pause() else { return };
        let Some((work, calls)) = own_work.zip(self.blocking_calls.as_ref()) else {
            return self.disk.await_sync(max);
        };
        let inbox = self.inbox.clone();
        calls.make(move || work.carry_out(|token| inbox.push(Note::Synced(token)))).await;
    }

    fn poll_wait(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.inbox.ready_queue().poll(context.waker(), &mut self.tokens).is_ready() {
            return Poll::Ready(());
        }
        if self.timer.poll(context).is_ready() {
            return Poll::Ready(());
        }
        self.turns_in_a_row = 0;
        Poll::Pending
    }

    /// Sets the timer for the engine's next turn.
    fn arm(&mut self, now: Moment) {
        if let Some(due) = self.due.into_iter().chain(self.retire_by).min() {
            self.timer.arm(due, now, &self.clock);
        }
    }

    fn gather(&mut self) {
        self.arena.clear();
        let mut tokens = std::mem::take(&mut self.tokens);
        if let Some(pace) = &mut self.pace {
            pace.note(&tokens, self.clock.now().mono);
        }
        if std::mem::take(&mut self.is_crowded) {
            // A link carries the work of all clients, so it does not wait for its turn among them.
            tokens.sort_by_key(|token| !matches!(token, Token::Peer(_)));
        }
        let mut unread = None;
        let mut has_read_client = false;
        for token in tokens.drain(..) {
            if unread.is_none() && !self.arena.has_headroom(READ_BYTES) {
                unread = Some(self.again.len());
            }
            has_read_client |= unread.is_none() && matches!(token, Token::Client(_));
            let more = match token {
                Token::Client(id) => self.clients.gather(id, &mut self.arena),
                Token::Peer(node) => self.peers.gather(node, &mut self.arena),
                Token::Inbox => self.gather_notes(),
                Token::Listener => self.accept(),
            };
            if more {
                self.again.push(token);
            }
        }
        // Those that were not read come first in the next turn.
        self.again.rotate_left(unread.unwrap_or(0));
        self.is_crowded = unread.is_some() && has_read_client;
        self.tokens = tokens;
        self.clients.threads.wake();
    }

    fn gather_notes(&mut self) -> bool {
        self.inbox.take(&mut self.notes);
        self.peers.refused(self.inbox.take_refusals());
        self.inputs.read = self.inputs.read.take().or_else(|| self.inbox.take_read());
        for note in self.notes.drain(..) {
            match note {
                Note::Synced(token) => self.inputs.synced.push(token),
                Note::DiskFailed(error) => self.disk_error = Some(error),
                Note::DiskStopped => self.disk_stopped = true,
                Note::Connected { node, stream, held } => match net::attach(stream) {
                    Ok(stream) => {
                        self.peers.connected(node, stream, held, self.inbox.ready_queue());
                    }
                    Err(error) => {
                        tracing::warn!(node = node.0, %error, "cannot use a new connection to a node");
                    }
                },
                Note::Client { mut stream, place, in_cluster_mode } => {
                    let prelude = stream.prelude.take();
                    if let Ok(stream) = net::attach(stream) {
                        let client = NewClient {
                            stream: Stream::Socket(stream),
                            place: Some(place),
                            in_cluster_mode,
                            prelude,
                        };
                        self.clients.open(client, &self.inbox);
                    }
                }
                Note::Addresses(addresses) => self.inputs.addresses = Some(addresses),
                Note::Levels(levels) => self.inputs.levels = Some(levels),
                Note::Disconnect(node) => self.peers.lose(node),
                Note::Liveness(node, liveness) => {
                    if liveness == Liveness::Left {
                        self.left.insert(node);
                    } else {
                        self.left.remove(&node);
                    }
                    self.inputs.liveness.push((node, liveness));
                }
                Note::Handoff(from, bytes) => self.inputs.handoffs.push((from, bytes)),
                Note::Worked(done) => self.inputs.worked.push(done),
                Note::Secrets { number, outcomes } => self.inputs.secrets.push((number, outcomes)),
                Note::LocalClient { pipe, addresses } => {
                    let client =
                        NewClient::direct(Stream::Local { pipe, addresses: Some(addresses) });
                    self.clients.open(client, &self.inbox);
                }
                Note::OwnClient(pipe) => {
                    let client = NewClient::direct(Stream::Local { pipe, addresses: None });
                    self.clients.open(client, &self.inbox);
                }
                Note::Saves(saves) => self.inputs.saves = Some(saves),
                Note::RefreshStatus(shown) => self.refreshes.push(shown),
                Note::Retire { now } => {
                    self.inputs.retire = Some(if now { Span(0) } else { RETIRE });
                }
            }
        }
        false
    }

    fn accept(&mut self) -> bool {
        let Some(acceptor) = &mut self.acceptor else { return false };
        acceptor.accept(self.runtime_settings.keepalive(), |socket| {
            self.clients.open(NewClient::direct(Stream::Socket(socket)), &self.inbox);
        })
    }

    fn has_input(&self) -> bool {
        self.soon
            || self.clients.has_input()
            || self.peers.has_input()
            || self.disk_error.is_some()
            || self.inputs.are_due()
            // Only a turn records the latencies of the last one.
            || !self.refreshes.is_empty()
    }

    fn take_turn(&mut self, now: Now) {
        self.soon = false;
        self.out.clear();
        if now.mono >= self.silence_due {
            // After a late turn, bytes may be waiting that were not read yet.
            if now.mono.since(self.silence_due) < Span(self.peer_silence.0 / 4) {
                self.peers.give_up_silent();
            }
            self.silence_due = now.mono.plus(self.peer_silence);
        }
        self.clients.close_stalled(now.mono);
        let measured = self.measure(now.mono);
        let capacity = self.capacity(now.mono);
        let memory = capacity.map(|capacity| self.memory_inputs(capacity.memory, now.mono));
        let (report, heap) = memory.unwrap_or_default();
        self.recorder.turn(&mut self.engine, now, &mut self.out, |turn| {
            turn.give(&Input::Measured(measured));
            if let Some(capacity) = capacity {
                turn.give(&Input::Capacity(capacity));
            }
            if let Some(report) = report {
                turn.give(&Input::MemoryReport(report));
            }
            if let Some(heap) = heap {
                turn.give(&Input::Heap(heap));
            }
            for token in self.inputs.synced.drain(..) {
                turn.give(&Input::DiskSynced(token));
            }
            if self.disk_error.is_some() {
                turn.give(&Input::DiskFailed);
            }
            for (node, liveness) in self.inputs.liveness.drain(..) {
                turn.give(&Input::Liveness(node, liveness));
            }
            self.peers.submit(turn, &self.arena);
            self.inputs.submit_from_threads(turn, &self.status);
            self.clients.submit(turn, &self.arena, &mut self.again);
            if self.inputs.retire.is_some() {
                turn.give(&Input::Retire);
            }
        });
        let Some(timeout) = self.inputs.retire.take() else { return };
        self.acceptor = None;
        let awaited = timeout > Span(0) && self.engine.has_clients_leaving();
        self.retire_by = Some(now.mono.plus(if awaited { RETIRE_DRAINED } else { timeout }));
    }

    fn carry_out(&mut self) {
        // Settings come first, so that they apply before the client reads its reply.
        for (name, value) in self.out.settings.drain(..) {
            self.runtime_settings.set(name, &value);
            self.capacity_due = Moment(0);
            self.clients.set_limits(self.runtime_settings.client_limits());
        }
        if let Some(flush) = self.out.flush {
            self.runtime_settings.retention().note_flush(self.id, flush);
        }
        self.disk.note_synced(self.engine.synced_end());
        let sets_aside = self.out.events.iter().any(|it| matches!(it, Event::SetsAside { .. }));
        let kept = if sets_aside { self.disk.set_aside() } else { Ok(()) };
        let allow = |()| self.disk.allow(self.engine.stored_level());
        if let Err(error) = kept.and_then(allow).and_then(|()| self.submit_to_disk()) {
            self.disk_error = Some(error);
        }
        if let Some(read) = self.out.read {
            self.reader.begin(read);
        }
        self.out.sends.drain(|node, bytes| {
            let traffic = &self.links.traffic;
            let connect = |node| self.links.want(node, self.id);
            let compresses = traffic.compresses(self.engine.ring());
            traffic.count(self.peers.send(node, bytes, compresses, connect));
        });
        self.out.handoffs.drain(|engine, bytes| {
            if let Some(inbox) = self.engines.get(engine as usize) {
                inbox.push(Note::Handoff(self.id, std::mem::take(bytes)));
            }
        });
        let messages = (self.engines.len() > 1).then_some(&self.runtime_settings.messages);
        self.clients.send_replies(&mut self.out.replies, &self.engine, messages);
        for work in self.out.secrets.drain(..) {
            self.passwords.ask(&self.inbox, &self.clients.peer(work.client.0), work);
        }
        for (engine, done) in self.out.passed.drain(..) {
            if let Some(inbox) = self.engines.get(usize::from(engine.0)) {
                inbox.push(Note::Worked(done));
            }
        }
        for work in self.out.work.drain(..) {
            self.long_commands.run(&self.inbox, work);
        }
        for client in &self.out.rdb_files {
            self.clients.send_rdb_file_at_close(client.0, &self.inbox);
        }
        for client in self.out.closes.drain(..) {
            self.clients.close(client.0, self.engine.standing(client));
        }
        self.clients.threads.wake();
        if let Some(now) = self.out.shutdown.take() {
            self.status.backups.wish_at_shutdown(self.out.final_save);
            // One is enough: if the channel is full, it holds one already.
            let _ = self.shutdown.try_send(now);
        }
        if std::mem::take(&mut self.out.save) {
            self.status.backups.wanted.notify_one();
        }
        self.due = self.out.wake_at.map(|(at, _)| at);
        self.soon = self.clients.has_input() || self.peers.has_input();
    }

    /// Passes the disk work of a turn to the worker, unless the engine would only wait for that.
    fn submit_to_disk(&mut self) -> std::io::Result<()> {
        if self.batching.pauses() {
            self.own_work = self.disk.claim(&mut self.out.disk);
        }
        self.disk.submit(&mut self.out.disk, &mut self.inputs.synced)
    }

    /// Without leaderships, the engine takes no more commands and answers those that it has. A
    /// client would send an unanswered write again, and so apply it twice.
    fn has_retired(&mut self, now: Now) -> bool {
        let Some(by) = self.retire_by else { return false };
        let is_busy = self.engine.has_clients_leaving() || self.engine.has_unsaved_loss();
        let awaited = is_busy && now.mono.plus(LAST_REPLIES) < by;
        if !self.clients.stopped && !self.engine.leads() && !awaited {
            self.clients.stopped = true;
            self.retire_by = Some(by.min(now.mono.plus(LAST_REPLIES)));
        }
        // Clients of other engines may wait for this one. Other nodes learn only from a refusal
        // that an eventual replica takes no more commands.
        let is_alone = || self.engines.len() == 1 && self.engine.eventual_views().next().is_none();
        let idle = || is_alone() && !self.engine.owes_replies();
        by <= now.mono || (self.clients.stopped && idle())
    }

    /// Waits until all written data is durable.
    async fn stop_disk(&mut self) {
        self.own_work = None;
        self.disk.stop_at(self.engine.final_synced_end());
        while !self.disk_stopped && self.disk_error.is_none() {
            poll_fn(|context| self.inbox.ready_queue().poll(context.waker(), &mut self.tokens))
                .await;
            self.tokens.clear();
            self.gather_notes();
        }
    }
}

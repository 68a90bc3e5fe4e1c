//! One turn of an engine, as a driver takes it: collect inputs, read the clocks, play the inputs,
//! and carry out the outputs.

use std::hint::cold_path;
use std::mem;

use driftless_core::command::connection::NodeAddress;
use driftless_core::engine::longest_frame;
use driftless_core::event::MoveStep;
use driftless_core::resp::ArgsBuffer;
use driftless_core::ring::Level;
use driftless_core::{Admission, ClientId, Engine, EngineId, Event, NodeId, Outputs, Turn};

use super::node::Input;
use super::{SimEvent, World};
use crate::check::message_loop::{self, Chain};
use crate::check::planted::MESSAGE_SIZE;
use crate::check::{Moment, committed_immutable, state_equal};
use crate::coverage::Situation;
use crate::hash::TraceHash;
use crate::pool::Pool;
use crate::queue::{MS, Time};

/// Tags in the hash of the run.
pub(super) mod tag {
    pub(in crate::world) const TURN: u8 = 1;
    pub(in crate::world) const CLOCKS: u8 = 2;
    pub(in crate::world) const INPUT: u8 = 3;
    pub(in crate::world) const BYTES_IN: u8 = 4;
    pub(in crate::world) const SEND: u8 = 5;
    pub(in crate::world) const HANDOFF: u8 = 6;
    pub(in crate::world) const REPLY: u8 = 7;
    pub(in crate::world) const CLOSE: u8 = 8;
    pub(in crate::world) const WRITE: u8 = 9;
    pub(in crate::world) const SYNC: u8 = 10;
    pub(in crate::world) const REMOVE: u8 = 11;
    pub(in crate::world) const WAKE: u8 = 12;
    pub(in crate::world) const SECRETS: u8 = 13;
    pub(in crate::world) const WORK: u8 = 14;
}

/// After this number of turns, an engine checks itself, and the checkers look at all of its
/// replicas. In other turns they look only at those that have changed.
pub(super) const CHECK_EVERY: u64 = 16;
/// After this number of turns, its keys are compared with the model, and the pages of collections
/// are counted, if there are any.
const COMPARE_EVERY: u64 = 128;
/// Allowance for parts of a message that no limit covers, such as headers and the list of voters.
const MOST_BESIDE: usize = 16 << 10;
/// The shortest delay of a wake-up: a thread needs about as long to wake.
pub(super) const SOONEST: Time = 20_000;
/// The most turns in a row without an input or an output. An engine that takes more is in a busy
/// loop. Repeating a snapshot that is on its disk already takes a few hundred.
const MOST_IDLE: u32 = 1_000;

impl World {
    /// Lets an engine take a turn as soon as its thread is free.
    pub(super) fn wake_up(&mut self, node: usize, thread: usize) {
        let running = self.nodes[node].runs();
        let state = &mut self.nodes[node].threads[thread];
        if !running || state.turn_planned || state.engine.is_none() {
            return;
        }
        state.turn_planned = true;
        if state.busy_until > self.now {
            // Set only if the thread is busy: `Turn` clears the mark.
            let at = state.busy_until;
            self.queue.push(at, SimEvent::Turn { node: node as u8, thread: thread as u8 });
        } else {
            self.ready.push_back((node as u8, thread as u8));
        }
    }

    /// Adds an input for the next turn of an engine.
    pub(super) fn input(&mut self, node: usize, thread: usize, input: Input) {
        if self.nodes[node].up {
            self.nodes[node].threads[thread].inbox.push_back(input);
            self.wake_up(node, thread);
        }
    }

    /// A scheduled wake-up of an engine.
    pub(super) fn woken(&mut self, node: usize, thread: usize, boot: u32) {
        let now = self.now;
        let machine = &mut self.nodes[node];
        let state = &mut machine.threads[thread];
        if machine.boot != boot || state.armed != now {
            return;
        }
        state.disarm();
        match state.wake {
            Some(wake) if machine.clock.read(now).mono >= wake => self.wake_up(node, thread),
            _ => self.arm(node, thread),
        }
    }

    /// Schedules the wake-up that an engine requested, unless an earlier one is scheduled.
    pub(super) fn arm(&mut self, node: usize, thread: usize) {
        let machine = &mut self.nodes[node];
        let state = &mut machine.threads[thread];
        let Some(wake) = state.wake else { return };
        if state.armed_for.replace(wake) == Some(wake) {
            return;
        }
        let at = machine.clock.when(wake, self.now).max(self.now + SOONEST);
        if at < state.armed {
            state.armed = at;
            let boot = machine.boot;
            self.queue.push(at, SimEvent::Wake { node: node as u8, thread: thread as u8, boot });
        }
    }

    /// One turn of an engine.
    pub(super) fn turn(&mut self, node: usize, thread: usize) {
        let now = self.now;
        let machine = &mut self.nodes[node];
        machine.threads[thread].turn_planned = false;
        if !machine.runs() {
            return;
        }
        let (time, cost) = (machine.turn_time(now), machine.turn_cost);
        let (lone, capacity) = (self.lone_write(node, thread), self.capacity(node, thread));
        let state = &mut self.nodes[node].threads[thread];
        let Some(engine) = &mut state.engine else { return };
        (self.counts.turns, state.turns) = (self.counts.turns + 1, state.turns + 1);
        let mut out = self.out.take().unwrap_or_default();
        out.clear();
        self.hash.number(tag::TURN, (node as u64) << 8 | thread as u64);
        self.hash.number(tag::CLOCKS, time.mono.0 ^ time.wall.0.rotate_left(32));
        let is_request = |input: &Input| matches!(input, Input::Request(..));
        self.only_requests = !state.inbox.is_empty() && state.inbox.iter().all(is_request);
        let caused = !state.inbox.is_empty() || !state.stalled.is_empty();
        let (at, name) = (Moment(now), NodeId(node as u32 + 1));
        self.checkers.clock_shows(at, name, time.wall);
        let taken: usize = state.inbox.iter().map(Input::bytes).sum();
        let mut turn = engine.turn(time, &mut out);
        capacity.inspect(|capacity| turn.capacity(*capacity));
        let sends = self.network.is_sending(node, now);
        if mem::replace(&mut state.sends, sends) || sends {
            for to in (0..self.network.nodes()).filter(|other| *other != node) {
                turn.peer_unsent(NodeId(to as u32 + 1), self.network.unsent((node, to), now));
            }
        }
        let mut player = Player {
            turn: &mut turn,
            hash: &mut self.hash,
            pool: &mut self.pool,
            args: &mut self.args,
            stalled: &mut state.stalled,
            partial: &mut state.partial,
            addresses: &self.addresses,
            has_older_node: self.options.older_node,
        };
        if !player.stalled.is_empty() {
            player.play_stalled();
        }
        while let Some(input) = state.inbox.pop_front() {
            player.play(input);
        }
        turn.finish();
        let busy = caused || !out.is_empty() || works_on(engine);
        state.idle_turns = if busy { 0 } else { state.idle_turns + 1 };
        if state.idle_turns > MOST_IDLE {
            let why = out.wake_at.map_or("", |(_, why)| why);
            let what = format!("node {} is in a busy loop: {why}", node + 1);
            self.report_violation("BusyLoop", what);
        }
        let moved = (taken + self.weigh(node, &out)) as Time;
        self.leaves_at = now + moved * MS / self.options.turn_bytes;
        self.nodes[node].threads[thread].busy_until = self.leaves_at + cost;
        self.after_turn(node, thread, &out);
        self.after_eventual_turn((node, thread), lone, &out);
        self.deliver_late_receipts(node, thread, &out);
        self.extend_chain(node, thread, &out);
        self.carry_out(node, thread, &mut out);
        self.nodes[node].threads[thread].chain = Chain::default();
        if let Some(what) = self.serves_corrupted(node, thread) {
            self.report_violation(state_equal::CORRUPT, what);
        }
        self.check_interval(node, thread);
        self.out = Some(out);
        self.leaves_at = 0;
    }

    /// Adds a turn to the chain of messages that has caused it.
    fn extend_chain(&mut self, node: usize, thread: usize, out: &Outputs) {
        let chain = &mut self.nodes[node].threads[thread].chain;
        *chain = chain.after(out);
        if *chain > Chain::MOST {
            *chain = Chain::default();
            // A learner reads a whole log, and refuses many appends if they overtake each other.
            // So does a replica that has lost its disk.
            let moves = self.rings.newest().rows().any(|(_, row)| row.is_moving());
            let is_damaged = |node, id| self.view(node, id).is_some_and(|view| view.damaged);
            let heals = |node| self.partitions().any(|id| is_damaged(node, id));
            let reads_log = moves || (0..self.nodes.len()).any(heals);
            if self.receiver_of_snapshot().is_none()
                && !(reads_log && self.options.network.reordering)
            {
                let what = format!("node {} and others answer each other without end", node + 1);
                self.report_violation(message_loop::NAME, what);
            }
        }
    }

    /// Number of bytes that a turn has written and sent.
    fn weigh(&mut self, node: usize, out: &Outputs) -> usize {
        let mut bytes = out.disk.written();
        bytes += out.replies.filled().map(|(_, bytes)| bytes.len()).sum::<usize>();
        for event in &out.events {
            if let Event::SnapshotSending { partition, .. } = *event {
                let answers = self.view(node, partition).map_or(0, |view| view.answer_bytes());
                self.answers_in_snapshots = self.answers_in_snapshots.max(answers);
            }
        }
        let limits = &self.options.limits;
        let most = limits.chunk_bytes + limits.append_bytes + limits.entry_bytes + MOST_BESIDE;
        let most = most + self.answers_in_snapshots;
        for (_, frames) in out.sends.filled() {
            bytes += frames.len();
            if self.options.workload.large_bytes > 0 && longest_frame(frames) > most {
                let what = format!("node {} sends a message of more than {most} bytes", node + 1);
                self.report_violation(MESSAGE_SIZE, what);
                break;
            }
        }
        bytes
    }

    fn after_turn(&mut self, node: usize, thread: usize, out: &Outputs) {
        let at = Moment(self.now);
        let place = (NodeId(node as u32 + 1), EngineId(thread as u8));
        let state = &self.nodes[node].threads[thread];
        let engine = state.engine.as_ref().expect("it has just taken a turn");
        let turns = state.turns;
        if self.options.pressure.is_some() && engine.counts().evicted > 0 {
            self.counts.coverage.reach_once(Situation::KeysEvicted);
        }
        if turns.is_multiple_of(CHECK_EVERY) {
            engine.check();
            self.checkers.after_turn(at, place, engine, engine.partitions(), out);
        } else {
            let changed = engine.finished().iter().copied();
            self.checkers.after_turn(at, place, engine, changed, out);
        }
        self.follow_logs(node, thread, turns.is_multiple_of(COMPARE_EVERY));
        if self.options.workload.collections > 0 && turns.is_multiple_of(COMPARE_EVERY) {
            self.count_pages(node, thread);
        }
        self.note_losses();
        self.note_handovers();
        self.answer_probes();
    }

    /// Carries out the outputs of an engine.
    pub(super) fn carry_out(&mut self, node: usize, thread: usize, out: &mut Outputs) {
        // Events first, since they may trigger faults. Connections are closed last.
        let malformed = self.note_events(node, thread, &out.events);
        self.carry_out_disk(node, thread, &out.disk);
        let wake = out.wake_at.map(|(at, _)| at);
        self.hash.number(tag::WAKE, wake.map_or(0, |at| at.0));
        self.nodes[node].threads[thread].wake = wake;
        self.arm(node, thread);
        if out.is_empty() {
            return;
        }
        let whose = (node as u32, thread as u32);
        out.sends.drain(|to, bytes| {
            let sum = self.hash.bytes(tag::SEND, (whose.0, to), bytes);
            let mut taken = self.pool.take();
            mem::swap(&mut taken, bytes);
            self.send((node, to as usize - 1), thread, taken, sum);
        });
        out.handoffs.drain(|to, bytes| {
            self.hash.bytes(tag::HANDOFF, (whose.0, to), bytes);
            let mut taken = self.pool.take();
            mem::swap(&mut taken, bytes);
            self.input(node, to as usize, Input::Handoff(EngineId(thread as u8), taken));
        });
        out.replies.drain(|client, bytes| {
            self.hash.bytes(tag::REPLY, (whose.0, client), bytes);
            self.answer(client as usize, bytes);
        });
        if out.has_rare_work() {
            self.carry_out_work(node, thread, out);
        }
        for &client in &out.closes {
            self.hash.number(tag::CLOSE, u64::from(client.0));
            self.connection_closed(client);
        }
        if let Some(peer) = malformed {
            self.reset(node, peer);
        }
    }

    #[cold]
    fn carry_out_work(&mut self, node: usize, thread: usize, out: &mut Outputs) {
        for work in out.secrets.drain(..) {
            self.hash.number(tag::SECRETS, work.number);
            self.hash_passwords(node, thread, &work);
        }
        for (to, done) in out.passed.drain(..) {
            self.hash.number(tag::WORK, 1 + u64::from(to.0));
            self.input(node, to.0.into(), Input::Worked(done));
        }
        for work in out.work.drain(..) {
            self.hash.number(tag::WORK, 0);
            self.begin_work(node, thread, work);
        }
    }

    /// Handles the events of a turn. Returns the node whose bytes did not decode, if there is one.
    fn note_events(&mut self, node: usize, thread: usize, events: &[Event]) -> Option<usize> {
        let mut malformed = None;
        for event in events {
            cold_path();
            self.trace.event(self.now, NodeId(node as u32 + 1), event);
            self.note_leadership(node, event);
            match *event {
                Event::PeerMalformed { from } => malformed = Some(from.0 as usize - 1),
                Event::Leading { .. } => self.counts.elections += 1,
                Event::SnapshotMade { .. } => self.counts.snapshots += 1,
                Event::SnapshotInstalled { .. } => self.counts.installs += 1,
                Event::TornTail { .. } => self.counts.torn += 1,
                Event::Damaged { .. } => self.counts.damage += 1,
                Event::Repaired { partition, .. } => self.repaired(node, partition),
                Event::Contradicted { partition, node: other, index } => {
                    let what = format!(
                        "n{} and n{} at {} of p{}",
                        node + 1,
                        other.0,
                        index.0,
                        partition.0
                    );
                    self.report_violation(committed_immutable::NAME, what);
                }
                Event::Overruled { .. } => self.counts.coverage.reach(Situation::Overruled),
                Event::RingChanged { .. } => {
                    self.ring_changed(node, thread);
                    if self.rings.newest().partitioning() != self.rings.first().partitioning() {
                        self.popped.replies_dropped();
                    }
                }
                Event::Forgot { .. } | Event::Outlived { .. } => self.popped.replies_dropped(),
                Event::Reconfigured { step: MoveStep::Final, .. } => {
                    self.counts.coverage.reach(Situation::PartitionMoved);
                }
                Event::ReplicaDeleted { .. } => {
                    self.counts.coverage.reach(Situation::ReplicaDeleted);
                }
                Event::AnswerLost { client } => {
                    self.check_unnoticed(client.0 as usize, b"-UNKNOWN");
                }
                Event::ElementLost { .. } => self.popped.outcome_lost(),
                Event::DiskFailed => self.disk_failed(node),
                Event::Full { lacks: Some(_) } => self.counts.coverage.reach(Situation::NodeFull),
                Event::Corrupt { partition } => self.corruption_found(node, partition),
                Event::CorruptionKept { partition } => self.corruption_kept(partition),
                _ => self.count_eventual(event),
            }
            self.trigger_fault(node, event);
            self.echo_after(node, event);
        }
        if self.trace.shows_answers() {
            self.trace_commits(node, thread);
        }
        malformed
    }
}

/// Whether entries wait to be applied, or removed values to be freed. Both take many turns if each
/// turn does little.
#[cold]
fn works_on(engine: &Engine) -> bool {
    let mut views = engine.partitions().filter_map(|partition| engine.view(partition));
    views.any(|view| view.applied < view.commit || view.store().has_waste())
        || engine.eventual_views().any(|view| view.crdt.has_work())
}

/// Plays inputs into a turn.
struct Player<'w, 't> {
    turn: &'w mut Turn<'t>,
    hash: &'w mut TraceHash,
    pool: &'w mut Pool,
    args: &'w mut ArgsBuffer,
    stalled: &'w mut std::collections::VecDeque<(ClientId, Vec<u8>)>,
    partial: &'w mut [Vec<u8>],
    addresses: &'w [NodeAddress],
    has_older_node: bool,
}

impl Player<'_, '_> {
    /// Retries commands that a full queue refused, keeping the order of each client.
    #[inline(never)]
    fn play_stalled(&mut self) {
        for left in (0..self.stalled.len()).rev() {
            let (client, bytes) = self.stalled.pop_front().expect("it was counted");
            // Commands that were refused again are behind those still to be tried.
            let refused = self.stalled.iter().skip(left).any(|(other, _)| *other == client);
            self.try_request(client, bytes, refused);
        }
    }

    fn play(&mut self, input: Input) {
        match input {
            Input::Synced(token) => {
                self.hash.number(tag::INPUT, token.0);
                self.turn.disk_synced(token);
            }
            Input::Failed => {
                self.hash.number(tag::INPUT, 1 << 56);
                self.turn.disk_failed();
            }
            Input::Liveness(node, liveness) => {
                self.hash.number(tag::INPUT, 2 << 56 | u64::from(node.0) << 8 | liveness as u64);
                self.turn.liveness(node, liveness);
            }
            Input::Reset(node) => {
                self.hash.number(tag::INPUT, 3 << 56 | u64::from(node.0));
                self.turn.peer_reset(node);
            }
            Input::Bytes(from, bytes, sum) => {
                match sum {
                    Some(sum) => self.hash.again(tag::BYTES_IN, (0, from.0), sum),
                    None => _ = self.hash.bytes(tag::BYTES_IN, (0, from.0), &bytes),
                }
                self.receive(from, bytes);
            }
            Input::Handoff(from, bytes) => {
                self.hash.bytes(tag::BYTES_IN, (1, u32::from(from.0)), &bytes);
                self.turn.handoff(from, &bytes);
                self.pool.give(bytes);
            }
            Input::Secrets(number, outcomes) => {
                self.hash.number(tag::INPUT, 7 << 56 | number);
                self.turn.secrets_done(number, Some(&outcomes));
            }
            Input::Worked(done) => {
                self.hash.number(tag::INPUT, 10 << 56);
                self.turn.work_done(done);
            }
            Input::Opened(client) => {
                self.hash.number(tag::INPUT, 4 << 56 | u64::from(client.0));
                self.turn.client_opened(client);
            }
            Input::InClusterMode(client) => {
                self.hash.number(tag::INPUT, 8 << 56 | u64::from(client.0));
                self.turn.client_in_cluster_mode(client);
            }
            Input::Addresses => {
                self.hash.number(tag::INPUT, 9 << 56);
                self.turn.addresses(self.addresses);
                let levels = self.levels();
                self.turn.levels(&levels);
            }
            Input::Request(client, bytes) => {
                self.hash.bytes(tag::BYTES_IN, (2, client.0), &bytes);
                self.request(client, bytes);
            }
            Input::Gone(client) => {
                self.hash.number(tag::INPUT, 5 << 56 | u64::from(client.0));
                self.stalled.retain(|(other, _)| *other != client);
                self.turn.client_gone(client);
            }
            Input::Retire => {
                self.hash.number(tag::INPUT, 6 << 56);
                self.turn.retire();
            }
            Input::Report(report) => report.play(self.turn),
        }
    }

    /// The highest level that each node announces.
    fn levels(&self) -> Vec<(NodeId, Level)> {
        let mut levels: Vec<_> =
            self.addresses.iter().map(|address| (address.node, Level::SPOKEN)).collect();
        if let Some((_, level)) = levels.last_mut().filter(|_| self.has_older_node) {
            *level = Level::FIRST;
        }
        levels
    }

    fn receive(&mut self, from: NodeId, bytes: Vec<u8>) {
        let partial = &mut self.partial[from.0 as usize - 1];
        if partial.is_empty() {
            let used = self.turn.receive(from, &bytes);
            partial.extend_from_slice(&bytes[used..]);
        } else {
            partial.extend_from_slice(&bytes);
            let used = self.turn.receive(from, partial);
            partial.drain(..used);
        }
        self.pool.give(bytes);
    }

    fn request(&mut self, client: ClientId, bytes: Vec<u8>) {
        let waits = self.stalled.iter().any(|(other, _)| *other == client);
        self.try_request(client, bytes, waits);
    }

    /// Tries a command, unless an earlier one of the same client waits.
    fn try_request(&mut self, client: ClientId, bytes: Vec<u8>, waits: bool) {
        if !waits {
            let args = self.args.decode(&bytes).expect("simulated clients encode correctly");
            if self.turn.request(client, &args) == Admission::Taken {
                self.pool.give(bytes);
                return;
            }
        }
        self.stalled.push_back((client, bytes));
    }
}

//! One turn of an engine, as a driver takes it: collect inputs, read the clocks, play the inputs,
//! and carry out the outputs.

use std::hint::cold_path;
use std::mem;

use driftless_core::engine::{frames, kind_of_frame, longest_frame};
use driftless_core::event::MoveStep;
use driftless_core::resp::ArgsBuffer;
use driftless_core::{Buffers, ClientId, Engine, EngineId, Event, Instant, NodeId, Outputs, Turn};

use crate::check::message_loop::{self, Chain};
use crate::check::names::MESSAGE_SIZE;
use crate::check::older_node::OlderEngine;
use crate::check::{
    Moment, Violation, arrivals_fit, committed_immutable, history_kept, index_is_derived,
    short_turns, state_equal, within_budget,
};
use crate::coverage::Situation;
use crate::coverage::calls::call;
use crate::coverage::rare::Rare;
use crate::hardware::network::Network;
use crate::hardware::queue::{MS, Time};
use crate::hash::ByteHash;
use crate::machines::node::Input;
use crate::machines::rngs::Actor;
use crate::machines::tracing::id_of;
use crate::machines::wake_ups::{CHECK_EVERY, tag};
use crate::nemesis::heap::new_heap;
use crate::nemesis::shortages;
use crate::workload::mixed::collections::count_pages;
use crate::world::World;
use crate::world::player::Player;

/// After this number of turns, its keys are compared with the model, and the pages of collections
/// are counted, if there are any.
const COMPARE_EVERY: u64 = 128;
/// Allowance for parts of a message that no limit covers, such as headers and the list of voters.
const MAX_BESIDE: usize = 16 << 10;
/// The most turns in a row without an input or an output. An engine that takes more is in a busy
/// loop. Repeating a snapshot that is on its disk already takes a few hundred.
const MAX_IDLE: u32 = 1_000;

/// What one turn keeps for the next.
#[derive(Debug, Default)]
pub(super) struct Turns {
    /// Reused by each turn.
    pub(super) out: Option<Box<Outputs>>,
    args: ArgsBuffer,
    /// By partition: the last commit index in the trace.
    pub(super) last_commits: Vec<u64>,
    /// The copies that leaders have begun.
    pub(super) copies: u64,
}

impl World {
    /// One turn of an engine.
    pub(super) fn turn(&mut self, node: usize, thread: usize) {
        let now = self.machines.now;
        let machine = &mut self.machines.nodes[node];
        machine.threads[thread].turn_planned = false;
        if !machine.runs() {
            return;
        }
        let time = machine.turn_time(now);
        let cost = machine.turn_cost;
        let lone = self.lone_write(node, thread);
        let capacity = self.nemesis.capacity(node, thread, &self.options, &self.machines);
        let heap = new_heap((node, thread), &self.options, &self.machines);
        let shortages = shortages::of_turn(node, &self.options, &self.machines);
        let state = &mut self.machines.nodes[node].threads[thread];
        let Some(engine) = &mut state.engine else { return };
        engine.pretend_shortages(shortages);
        self.counts.turns += 1;
        state.turns += 1;
        let mut out = self.turns.out.take().unwrap_or_default();
        out.clear();
        self.hash.number(tag::TURN, (node as u64) << 8 | thread as u64);
        self.hash.number(tag::CLOCKS, time.mono.0 ^ time.wall.0.rotate_left(32));
        let is_request = |input: &Input| matches!(input, Input::Request(..));
        self.machines.only_requests = !state.inbox.is_empty() && state.inbox.iter().all(is_request);
        let caused = !state.inbox.is_empty() || !state.stalled.is_empty();
        self.checkers.begins_turn(Moment(now), id_of(node), time);
        let taken: usize = state.inbox.iter().map(Input::bytes).sum();
        short_turns::begin_turn(&self.options.limits);
        let mut turn = engine.turn(time, &mut out);
        capacity.inspect(|capacity| call!(Turn::capacity(&mut turn, *capacity)));
        state
            .shared_sent
            .drain(..)
            .for_each(|(client, count)| call!(Turn::shared_sent(&mut turn, client, count)));
        heap.inspect(|heap| call!(Turn::heap(&mut turn, *heap)));
        report_unsent((node, now), &self.machines.network, &mut state.sends, &mut turn);
        // If all commands of a client are stalled, so is its oldest.
        for (id, _) in &state.stalled {
            let client = &mut self.connections[id.0 as usize];
            if state.stalled.iter().filter(|it| it.0 == *id).count() == client.pending.len() {
                client.held_at = now;
            }
        }
        let mut player = Player {
            node: id_of(node),
            turn: &mut turn,
            wire: &mut self.checkers.wire,
            hash: &mut self.hash,
            pool: &mut self.machines.pool,
            args: &mut self.turns.args,
            stalled: &mut state.stalled,
            partial: &mut state.partial,
            addresses: &self.machines.addresses,
            releases: &self.machines.releases,
            is_whole_driver: self.options.workload.whole_driver,
        };
        if !player.stalled.is_empty() {
            player.play_stalled();
        }
        while let Some(input) = state.inbox.pop_front() {
            player.play(input);
        }
        call!(Turn::finish(turn));
        let too_long = short_turns::end_turn(node, engine, taken);
        let busy = caused || !out.is_empty() || works_on(engine);
        let busy = busy || has_indexed(engine, &mut state.index_memory);
        self.check_idle(node, thread, time.mono, busy, &out);
        if let Some(what) = too_long {
            self.report_violation(short_turns::NAME, what);
        }
        let moved = (taken + self.weigh(node, &out)) as Time;
        self.machines.leaves_at = now + moved * MS / self.options.turn_bytes;
        self.machines.nodes[node].threads[thread].busy_until = self.machines.leaves_at + cost;
        context!(self).check_older((node, thread), OlderEngine::after_turn);
        self.after_turn(node, thread, &out);
        clients!(self).follow_harm((node, thread), capacity, caused);
        self.after_eventual_turn((node, thread), (lone, capacity), &out);
        self.nemesis.late_messages.deliver_late_receipts(node, thread, &out, &mut context!(self));
        self.extend_chain(node, thread, &out);
        self.carry_out(node, thread, &mut out);
        self.machines.nodes[node].threads[thread].chain = Chain::default();
        if let Some(what) = self.corruption.serves_corrupted(node, thread, &self.machines) {
            self.report_violation(state_equal::CORRUPT, what);
        }
        context!(self).check_interval(node, thread);
        self.turns.out = Some(out);
        self.machines.leaves_at = 0;
    }

    /// Counts the turns in a row in which an engine has done nothing. Sleeping for a whole
    /// heartbeat interval ends the row: that timer also runs in an engine without contacts.
    fn check_idle(&mut self, node: usize, thread: usize, now: Instant, busy: bool, out: &Outputs) {
        let interval = self.options.timing.heartbeat_every;
        let sleeps = out.wake_at.is_some_and(|(at, _)| at.since(now) >= interval);
        let state = &mut self.machines.nodes[node].threads[thread];
        state.idle_turns = if busy || sleeps { 0 } else { state.idle_turns + 1 };
        if state.idle_turns > MAX_IDLE {
            let why = out.wake_at.map_or("", |(_, why)| why);
            let what = format!("node {} is in a busy loop: {why}", node + 1);
            self.report_violation("BusyLoop", what);
        }
    }

    /// Adds a turn to the chain of messages that has caused it.
    fn extend_chain(&mut self, node: usize, thread: usize, out: &Outputs) {
        let chain = &mut self.machines.nodes[node].threads[thread].chain;
        *chain = chain.after(out);
        if *chain > Chain::MAX {
            *chain = Chain::default();
            // A learner reads a whole log, and refuses many appends if they overtake each other.
            // So does a replica that has lost its disk.
            let moves = self.machines.rings.newest().rows().any(|(_, row)| row.is_moving());
            let is_damaged =
                |node, id| self.machines.view(node, id).is_some_and(|view| view.damaged);
            let heals = |node| self.partitions().any(|id| is_damaged(node, id));
            let reads_log = moves || (0..self.machines.nodes.len()).any(heals);
            let mut sent = out.sends.filled().flat_map(|(_, bytes)| frames(bytes));
            if self.machines.receiver_of_snapshot().is_none()
                && !sent.any(|frame| kind_of_frame(frame) == "Fragment")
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
        bytes +=
            out.replies.filled().map(|(client, _)| out.replies.whole(client).len()).sum::<usize>();
        let limits = &self.options.limits;
        let max = limits.chunk_bytes + limits.append_bytes + limits.entry_bytes + MAX_BESIDE;
        for (_, frames) in out.sends.filled() {
            bytes += frames.len();
            if self.options.workload.large_bytes > 0 && longest_frame(frames) > max {
                let what = format!("node {} sends a message of more than {max} bytes", node + 1);
                self.report_violation(MESSAGE_SIZE, what);
                break;
            }
        }
        bytes
    }

    fn after_turn(&mut self, node: usize, thread: usize, out: &Outputs) {
        let at = Moment(self.machines.now);
        let place = (NodeId(node as u32 + 1), EngineId(thread as u8));
        let state = &self.machines.nodes[node].threads[thread];
        let engine = state.engine.as_ref().expect("it has just taken a turn");
        let turns = state.turns;
        if let Some(disks) = &mut self.findings.disks
            && let Err(what) = disks.after_turn(at.0, node, engine, &out.events)
        {
            self.findings.report(Violation { checker: history_kept::NAME, at, what });
        }
        if self.findings.allows_forks {
            return engine.check();
        }
        if self.options.pressure.is_some() && engine.counts().evicted > 0 {
            self.counts.coverage.reach_once(Situation::KeysEvicted);
        }
        Rare::DraftedOnExcerpt.count_once_if(engine.across_counts().excerpt_rounds > 0);
        Rare::CommandsPipelined.count_once_if(engine.across_counts().pipelined > 0);
        if turns.is_multiple_of(CHECK_EVERY) {
            engine.check();
            self.checkers.after_turn(at, place, engine, engine.partitions(), out);
        } else {
            let changed = engine.finished().iter().copied();
            self.checkers.after_turn(at, place, engine, changed, out);
        }
        let wrong_index = index_is_derived::after_turn(node, engine, turns);
        for &id in engine.finished() {
            self.checkers.ask_outdated_leaders(id, |NodeId(number)| {
                let node = number as usize - 1;
                let now = self.machines.nodes[node].clock.read(at.0).mono;
                self.machines.view(node, id).is_some_and(|view| view.reads_by_lease(now))
            });
        }
        if within_budget::applies(&self.options.limits)
            && let Some(what) = within_budget::judge_accounts(node, engine.accounts())
        {
            self.report_violation(within_budget::NAME, what);
        }
        if within_budget::has_process(&self.options.limits) {
            let threads = self.machines.nodes[node].threads.iter();
            let engines = threads.filter_map(|thread| thread.engine.as_ref());
            if let Some(what) = arrivals_fit::judge(node, engines, &self.options) {
                self.report_violation(arrivals_fit::NAME, what);
            }
        }
        if let Some(what) = wrong_index {
            self.report_violation(index_is_derived::NAME, what);
        }
        clients!(self).follow_logs(node, thread, turns.is_multiple_of(COMPARE_EVERY));
        clients!(self).follow_loads(node, thread);
        clients!(self).follow_logins((node, thread), &out.events);
        if self.options.workload.collections > 0 && turns.is_multiple_of(COMPARE_EVERY) {
            count_pages(node, thread, &mut clients!(self));
        }
        self.note_losses();
        self.note_handovers();
        context!(self).reply_to_probes();
    }

    /// Carries out the outputs of an engine.
    pub(super) fn carry_out(&mut self, node: usize, thread: usize, out: &mut Outputs) {
        // Events first, since they may trigger faults. Connections are closed last.
        let malformed = self.note_events(node, thread, &out.events);
        self.nemesis.watch_engine(node, thread, &mut context!(self));
        self.machines.nodes[node].threads[thread].store_synced_end();
        self.machines.nodes[node].threads[thread].forget_saved_loss();
        if !out.disk.ops.is_empty() {
            self.nemesis.watch_append(node, &mut context!(self));
            context!(self).carry_out_disk(node, thread, &out.disk);
        }
        context!(self).carry_out_read(node, thread, out);
        let wake = out.wake_at.map(|(at, _)| at);
        self.hash.number(tag::WAKE, wake.map_or(0, |at| at.0));
        self.machines.nodes[node].threads[thread].wake = wake;
        self.machines.arm(node, thread);
        if out.is_empty() {
            return;
        }
        let whose = (node as u32, thread as u32);
        out.sends.drain(|to, bytes| {
            let sum = self.hash.bytes(tag::SEND, (whose.0, to), bytes);
            let mut taken = self.machines.pool.take();
            mem::swap(&mut taken, bytes);
            self.send((node, to as usize - 1), thread, taken, sum);
        });
        out.handoffs.drain(|to, bytes| {
            self.hash.bytes(tag::HANDOFF, (whose.0, to), bytes);
            let mut taken = self.machines.pool.take();
            mem::swap(&mut taken, bytes);
            self.machines.input(node, to as usize, Input::Handoff(EngineId(thread as u8), taken));
        });
        self.note_shared(node, thread, &out.replies);
        out.replies.drain(|client, bytes| {
            self.hash.bytes(tag::REPLY, (whose.0, client), bytes);
            self.reply(client as usize, bytes);
        });
        if out.has_rare_work() {
            self.carry_out_work(node, thread, out);
        }
        for &client in &out.closes {
            self.hash.number(tag::CLOSE, u64::from(client.0));
            clients!(self).check_close((node, client.0 as usize));
            self.workloads.connection_closed(client, &mut clients!(self));
        }
        if let Some(peer) = malformed {
            self.machines.reset(node, peer);
        }
    }

    /// Notes the shared parts of replies: as sent, or as unread.
    fn note_shared(&mut self, node: usize, thread: usize, replies: &Buffers) {
        for (client, parts) in replies.shared() {
            let bytes = parts.iter().map(|part| part.bytes.len()).sum();
            if !self.workloads.greedy.leaves_unread(client as usize, bytes) {
                let sent = &mut self.machines.nodes[node].threads[thread].shared_sent;
                sent.push((ClientId(client), parts.len()));
            }
        }
    }

    #[cold]
    fn carry_out_work(&mut self, node: usize, thread: usize, out: &mut Outputs) {
        for work in out.secrets.drain(..) {
            self.hash.number(tag::SECRETS, work.number);
            self.machines.hash_passwords(node, thread, &work);
        }
        for (to, done) in out.passed.drain(..) {
            self.hash.number(tag::WORK, 1 + u64::from(to.0));
            self.machines.input(node, to.0.into(), Input::Worked(done));
        }
        for work in out.work.drain(..) {
            self.hash.number(tag::WORK, 0);
            context!(self).begin_work(node, thread, work);
        }
    }

    /// Handles the events of a turn. Returns the node whose bytes did not decode, if there is one.
    fn note_events(&mut self, node: usize, thread: usize, events: &[Event]) -> Option<usize> {
        let mut malformed = None;
        for event in events {
            cold_path();
            self.trace.event(self.machines.now, NodeId(node as u32 + 1), event);
            self.note_leadership(node, event);
            clients!(self).note_event(node, event);
            match *event {
                Event::PeerMalformed { from } => malformed = Some(from.0 as usize - 1),
                Event::Leading { .. } => self.counts.elections += 1,
                Event::SnapshotMade { .. } => self.counts.snapshots += 1,
                Event::SnapshotSending { .. } => self.turns.copies += 1,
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
                Event::TwoHistories { partition, node: other } => {
                    let what = format!("n{} and n{} stop p{}", node + 1, other.0, partition.0);
                    self.report_violation(committed_immutable::NAME, what);
                }
                Event::Overruled { .. } => self.counts.coverage.reach(Situation::Overruled),
                Event::RingChanged { .. } => {
                    self.ring_changed(node, thread);
                    if self.machines.rings.newest().partitioning()
                        != self.machines.rings.first().partitioning()
                    {
                        self.workloads.queues.popped.replies_dropped();
                    }
                }
                Event::Forgot { .. } | Event::Outlived { .. } => {
                    // A disk that has returned passes for repaired until it hears of a later boot.
                    self.machines.nodes[node].damaged |= self.machines.nodes[node].has_lost_disk;
                    self.workloads.queues.popped.replies_dropped();
                }
                Event::Reconfigured { step: MoveStep::Final, .. } => {
                    self.counts.coverage.reach(Situation::PartitionMoved);
                }
                Event::ReplicaDeleted { .. } => {
                    self.counts.coverage.reach(Situation::ReplicaDeleted);
                }
                Event::ReplyLost { client } => {
                    clients!(self).check_unnoticed(client.0 as usize, b"-UNKNOWN");
                }
                Event::ElementLost { .. } => self.workloads.queues.popped.outcome_lost(),
                Event::DiskFailed => self.machines.disk_failed(node),
                Event::Full { lacks: Some(_) } => self.counts.coverage.reach(Situation::NodeFull),
                Event::Corrupt { partition } => self.corruption.corruption_found(node, partition),
                Event::CorruptionKept { partition } => self.corruption.corruption_kept(partition),
                _ => self.count_eventual(event),
            }
            self.nemesis.trigger_fault(node, event, &mut context!(self));
            self.nemesis.echoes.echo_after(node, event, &mut context!(self));
        }
        if self.trace.shows_replies() {
            self.trace_commits(node, thread);
        }
        malformed
    }

    /// Bytes leave a node for a client.
    pub(super) fn reply(&mut self, client: usize, bytes: &[u8]) {
        if let Some(inbox) = &mut self.connections[client].inbox {
            inbox.extend_from_slice(bytes);
            return self.workloads.greedy.note_inbox(client, &mut clients!(self));
        }
        self.act_as(Actor::Reply(self.connections.client_key(client)), |world| {
            world.workloads.receive(client, bytes, &mut clients!(world));
        });
    }

    /// Notes which node leads.
    fn note_leadership(&mut self, node: usize, event: &Event) {
        self.check_leader_stays(node, event);
        let at = Moment(self.machines.now);
        match *event {
            Event::Leading { partition, .. } => self.connections.heard.leads(at, partition, node),
            Event::SteppedDown { partition, .. } => {
                self.connections.heard.stepped_down(at, partition, node);
            }
            _ => {}
        }
    }

    /// Counts the losses that a turn has brought.
    fn note_losses(&mut self) {
        if self.options.pressure.is_some() {
            clients!(self).note_evictions();
        }
        if self.checkers.losses().has_lost_any() {
            self.counts.coverage.reach_once(Situation::WritesLost);
        }
    }

    /// Sends bytes to the same engine of another node.
    pub(super) fn send(
        &mut self,
        (from, to): (usize, usize),
        thread: usize,
        mut bytes: Vec<u8>,
        sum: ByteHash,
    ) {
        self.counts.messages += 1;
        assert!(
            to < self.machines.nodes.len() && to != from,
            "an engine sends to other nodes only"
        );
        context!(self).check_older((to, thread), |older, _| older.gets_frames(id_of(from), &bytes));
        self.nemesis.trigger_on_message(&bytes, &mut context!(self));
        self.trace.sent(self.machines.now, id_of(from), id_of(to), &bytes);
        let changed = self.machines.nodes[to].up && self.machines.drop_by_kind(&mut bytes);
        if changed {
            self.machines.network.note_fault((from, to), self.machines.now);
        }
        if !self.machines.nodes[to].up || bytes.is_empty() {
            self.machines.pool.give(bytes);
            return;
        }
        let mut message =
            self.machines.new_message((from, to), thread, bytes, (!changed).then_some(sum));
        self.nemesis.late_replies.keep_replies(&message, &mut context!(self));
        self.nemesis.echoes.keep_echo(&message, &mut context!(self));
        self.nemesis.late_messages.keep_late(&mut message, &mut context!(self));
        if !message.bytes.is_empty() {
            context!(self).transmit(message);
        }
    }

    /// One of the commands has run, not necessarily the one for which this event was scheduled.
    pub(super) fn worked(&mut self, node: usize, thread: usize, boot: u32, is_slow_query: bool) {
        if self.machines.nodes[node].boot != boot {
            return;
        }
        if let Some(work) = self.machines.nodes[node].threads[thread].work.take(is_slow_query) {
            let done = work.run();
            if clients!(self).note_work(&done) {
                self.counts.coverage.reach(Situation::CommandRanLong);
            }
            self.machines.input(node, thread, Input::Worked(done));
        }
    }
}

/// Tells a turn of the bytes that its node has not sent yet. `sends`: whether there were any.
fn report_unsent(
    (node, now): (usize, Time),
    network: &Network,
    sends: &mut bool,
    turn: &mut Turn<'_>,
) {
    if mem::replace(sends, network.is_sending(node, now)) || *sends {
        for to in (0..network.nodes()).filter(|other| *other != node) {
            call!(Turn::peer_unsent(turn, NodeId(to as u32 + 1), network.unsent((node, to), now)));
        }
    }
}

/// Whether the indexes have grown or shrunk since they had `memory`. A scan has no other effect.
#[cold]
fn has_indexed(engine: &Engine, memory: &mut usize) -> bool {
    let views = engine.partitions().filter_map(|partition| engine.view(partition));
    let now = views.map(|view| view.store().index_memory()).sum();
    mem::replace(memory, now) != now
}

/// Whether entries wait to be applied, or removed values to be freed. Both take many turns if each
/// turn does little.
#[cold]
fn works_on(engine: &Engine) -> bool {
    let mut views = engine.partitions().filter_map(|partition| engine.view(partition));
    views.any(|view| view.applied < view.commit || view.store().has_waste())
        || engine.eventual_views().any(|view| view.crdt.has_work())
}

//! Clients that send commands of the whole command table, in keyspaces of their own. `AsModelled`
//! compares their answers and their keys with a model.

use driftless_core::NodeId;
use driftless_core::command::Spec;
use driftless_core::command::spec::flag;
use driftless_core::placement::Placement;
use driftless_core::rng::{Chance, Seed};

use super::Pending;
use super::other_commands::OnAnswer;
use crate::check::Moment;
use crate::check::as_modelled::{AsModelled, Finding, Reader, Sent};
use crate::draw::stream;
use crate::generate::{Generator, KEYSPACES};
use crate::options::Options;
use crate::queue::MS;
use crate::world::{SimEvent, World};

/// The generator of these clients, and their checker.
#[derive(Debug)]
pub(in crate::world) struct Modelled {
    checker: AsModelled,
    generator: Generator,
    /// Whether the checker follows the logs.
    is_on: bool,
}

/// The state of such a client's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::world) enum Stage {
    /// It has not selected its keyspace.
    New,
    Ready,
    /// It has sent its last command.
    Spent,
}

impl Modelled {
    pub(in crate::world) fn new(options: &Options, placement: &Placement) -> Self {
        let mut chance =
            Chance::new(Seed::from_number(options.seed), stream::MIXED_COMMANDS + 1_000);
        let workload = &options.workload;
        let admits = |spec: &Spec| match spec.name {
            "flushall" => workload.mixed_commands,
            // The leader of a channel stays in contact with all nodes, so they never fall silent.
            _ => !spec.has(flag::PUBSUB) || options.nodes <= options.limits.mesh_nodes,
        };
        Self {
            checker: AsModelled::new(*placement.partitioning()),
            generator: Generator::new(&mut chance, admits),
            // A run without a workload is a scenario, whose clients may select those keyspaces.
            is_on: workload.modelled > 0 || workload.mixed_commands || workload.clients == 0,
        }
    }
}

impl World {
    /// Adds these clients.
    pub(in crate::world) fn add_modelled_clients(&mut self) {
        let workload = &self.options.workload;
        for _ in 0..workload.modelled.max(workload.mixed_commands.into()) {
            let client = self.add_client();
            self.clients[client].modelled = Some(Stage::New);
        }
    }

    /// Such a client acts.
    pub(super) fn modelled_client_acts(&mut self, client: usize) {
        let (now, state) = (self.now, &self.clients[client]);
        let mut pause = self.chances.workload.between(1, 150) * MS;
        if let Some(since) = state.oldest_pending() {
            if now >= since + self.options.workload.patience {
                self.disconnect_client(client);
            }
        } else if self.settling {
            return self.disconnect_client(client);
        } else if now < self.quiet_until {
            // A fault of many steps is under way.
        } else if state.connected && state.modelled == Some(Stage::Ready) {
            self.send_burst(client);
        } else {
            self.connect_modelled(client);
            pause /= 4;
        }
        self.queue.push(now + pause, SimEvent::Client { client: client as u32 });
    }

    /// A client in cluster mode stays with the node that MOVED has named, unless that is gone.
    fn connect_modelled(&mut self, client: usize) {
        let chance = &mut self.chances.workload;
        let (other, keyspace) = (chance.up_to(self.nodes.len() as u64 - 1), chance.chance(1, 6));
        let stays = self.clients[client].in_cluster_mode && chance.chance(3, 4);
        let node = if stays { self.clients[client].node } else { other as usize };
        self.disconnect_client(client);
        self.clients[client].modelled = Some(Stage::New);
        let machine = &self.nodes[node];
        if !machine.retiring && !machine.abandoned && self.connect(client, node) {
            let keyspace = KEYSPACES[usize::from(keyspace)].to_string();
            self.send_unrecorded(client, &[b"SELECT", keyspace.as_bytes()], OnAnswer::Nothing);
        }
    }

    fn send_burst(&mut self, client: usize) {
        let (generator, chance) = (&self.modelled.generator, &mut self.chances.workload);
        let node = self.clients[client].node;
        let burst = generator.burst(chance, self.nodes[node].clock.read(self.now).wall.0);
        for command in &burst.commands {
            let words: Vec<_> = command.iter().map(Vec::as_slice).collect();
            self.send_unrecorded(client, &words, OnAnswer::Nothing);
        }
        if burst.is_last {
            self.clients[client].modelled = Some(Stage::Spent);
        }
    }

    /// Any client sends a command.
    pub(super) fn tell_model(&mut self, client: usize, words: &[&[u8]]) -> Sent {
        self.modelled.checker.sent(Moment(self.now), client as u32, words)
    }

    /// An answer for any client leaves a node.
    pub(super) fn ask_model(&mut self, client: usize, pending: &Pending, answer: &[u8]) {
        let stale = self.staleness(client).unwrap_or_default();
        let (state, rows) = (&mut self.clients[client], &mut self.counts.rows);
        let reader = Reader { stale, in_cluster_mode: state.in_cluster_mode };
        let Modelled { checker, generator, .. } = &mut self.modelled;
        let verdict = checker.answered(
            (Moment(self.now), client as u32),
            reader,
            &pending.sent,
            answer,
            rows,
        );
        if let (Some(stage), Some(words)) = (&mut state.modelled, &pending.sent.words) {
            generator.hear(words, answer);
            if *stage == Stage::New && answer == b"+OK\r\n" {
                *stage = Stage::Ready;
            }
        }
        self.report_finding(verdict);
    }

    /// Whether such a client has got the answer to its last command. More may follow, such as the
    /// lines of MONITOR.
    pub(super) fn is_spent(&self, client: usize) -> bool {
        self.clients[client].modelled == Some(Stage::Spent) && !self.waits(client)
    }

    /// Any client has disconnected.
    pub(super) fn leave_model(&mut self, client: usize) {
        self.modelled.checker.gone(client as u32);
    }

    /// An engine has finished a turn.
    pub(in crate::world) fn follow_logs(&mut self, node: usize, thread: usize, is_thorough: bool) {
        let engine = self.nodes[node].threads[thread].engine.as_ref();
        let Some(engine) = engine.filter(|_| self.modelled.is_on) else { return };
        let (at, checker) = (Moment(self.now), &mut self.modelled.checker);
        checker.clock_shows(at, NodeId(node as u32 + 1), engine.wall());
        let verdict = checker.after_turn(at, engine, is_thorough, &mut self.counts.rows);
        self.report_finding(verdict);
    }

    /// Compares all replicas with the model, at the end of the workload.
    pub(in crate::world) fn check_model(&mut self) {
        let threads =
            self.nodes.iter().flat_map(|node| &node.threads).filter(|_| self.modelled.is_on);
        let (at, rows) = (Moment(self.now), &mut self.counts.rows);
        let mut engines =
            threads.filter_map(|thread| thread.engine.as_ref()).collect::<Vec<_>>().into_iter();
        let verdict =
            engines.try_for_each(|it| self.modelled.checker.after_turn(at, it, true, rows));
        self.report_finding(verdict);
        // Disks are wiped from now on, so terms may be used again.
        self.modelled.is_on = false;
    }

    fn report_finding(&mut self, verdict: Result<(), Finding>) {
        if let Err((checker, what)) = verdict {
            self.report_violation(checker, what);
        }
    }
}

//! The settings of a process, its pauses and its graceful shutdown.

use driftless_core::config::{ClientSettings, EngineConfig, Fsync, Server};
use driftless_core::rng::{Rng, Seed};
use driftless_core::{EngineId, NodeId};

use crate::draw::{clients, stream, vary_settings};
use crate::hardware::queue::Time;
use crate::machines::event::SimEvent;
use crate::machines::gossip::CLUSTER;
use crate::machines::node::Input;
use crate::machines::rngs::Concern;
use crate::machines::{Context, Machines};
use crate::options::Options;
use crate::trace::{Kind, Party, Process, tell};

impl Context<'_> {
    /// Pauses a process.
    pub(crate) fn pause(&mut self, node: usize) {
        if self.machines.nodes[node].runs() {
            tell!(self, Party::node(node), Kind::Process(Process::Paused), "is paused");
            self.machines.nodes[node].paused = true;
        }
    }

    /// Resumes a process.
    pub(crate) fn resume(&mut self, node: usize) {
        if !self.machines.nodes[node].paused {
            return;
        }
        tell!(self, Party::node(node), Kind::Process(Process::Up), "resumes");
        self.machines.nodes[node].paused = false;
        self.machines.network.hinder((node, node), self.machines.now);
        for thread in 0..self.options.engines as usize {
            self.machines.nodes[node].threads[thread].turn_planned = false;
            self.machines.wake_up(node, thread);
        }
        self.machines.nodes[node].gossip.ready = false;
        self.machines.wake_gossip(node);
    }

    /// Begins a graceful shutdown: a node transfers its leaderships and leaves the cluster.
    pub(crate) fn retire(&mut self, node: usize) {
        if !self.machines.nodes[node].runs() {
            return;
        }
        tell!(self, Party::node(node), Kind::Process(Process::Up), "shuts down");
        self.machines.nodes[node].retiring = true;
        self.machines.nodes[node].gossip.leaving = true;
        for thread in 0..self.options.engines as usize {
            self.machines.input(node, thread, Input::Retire);
        }
        self.machines.wake_gossip(node);
    }
}

impl Machines {
    /// The configuration of an engine.
    pub(crate) fn engine_config(
        &self,
        node: usize,
        thread: usize,
        options: &Options,
    ) -> EngineConfig {
        let config = EngineConfig {
            engine: EngineId(thread as u8),
            engines: options.engines,
            secret: 0x0DD5_EC2E,
            limits: options.limits.clone(),
            timing: options.timing.clone(),
            reads: options.reads,
            fsync: options.fsync,
            server: Server { run_id: self.run_id(node), ..Server::default() },
            accept_loss: self.nodes[node].accepts_loss || options.phases.accepts_loss,
            ..EngineConfig::new(CLUSTER, NodeId(node as u32 + 1))
        };
        if !options.settings_differ {
            return config;
        }
        let varied = vary_settings(config, &mut self.rng_of_run(node, stream::SETTINGS, options));
        if !options.may_lose_writes() {
            return varied;
        }
        // One node syncs, so most can still lose a write.
        let syncs = node == 0;
        let fsync = if syncs { Fsync::Always } else { options.fsync };
        EngineConfig { fsync, ..varied }
    }

    /// The settings of a node's present run for its clients, unless they are the defaults.
    pub(crate) fn client_settings(&self, node: usize, options: &Options) -> Option<ClientSettings> {
        let rng = &mut self.rng_of_run(node, stream::CLIENT_SETTINGS, options);
        let mut settings = options.settings_differ.then(|| clients::draw(rng, options));
        if options.sends_moving {
            settings.get_or_insert_default().withhold_moving = false;
        }
        // The model knows only the replies of one node.
        if options.workload.modelled > 0 {
            settings.get_or_insert_default().cluster_wide_clients = false;
        }
        settings
    }

    /// Differs for each run of each node.
    fn run_id(&self, node: usize) -> String {
        format!("{:020x}{:020x}", node + 1, self.nodes[node].boot)
    }

    fn rng_of_run(&self, node: usize, stream: u64, options: &Options) -> Rng {
        let run = u64::from(self.nodes[node].boot) << 8 | node as u64;
        Rng::new(Seed::from_number(options.seed), stream + run)
    }

    /// Gives a process the right settings from its next start on.
    pub(crate) fn restore_settings(&mut self, node: usize) {
        self.nodes[node].accepts_loss = false;
    }

    /// Schedules the start of a process.
    pub(crate) fn start_in(&mut self, node: usize, span: Time) {
        self.queue.push(self.now + span, SimEvent::Start { node: node as u8 });
    }

    /// An engine has stopped after a disk error. Its process ends, and a supervisor starts it
    /// again.
    pub(crate) fn disk_failed(&mut self, node: usize) {
        let pause_ms = self.streams.of(Concern::Process(node)).between(50, 800) as u32;
        self.queue.push(self.now + 1, SimEvent::GiveUp { node: node as u8, pause_ms });
    }
}

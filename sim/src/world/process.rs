//! Processes start, stop, pause and resume.

use std::sync::Arc;

use driftless_core::config::{Bug, EngineConfig, Fsync, Limits, Server};
use driftless_core::ring::Level;
use driftless_core::rng::{Chance, Seed};
use driftless_core::wal::WalError;
use driftless_core::{EngineId, FileContent, Now, Recovery};

use super::chances::Concern;
use super::gossip::CLUSTER;
use super::node::Input;
use super::{SimEvent, World, placement_of};
use crate::check::Moment;
use crate::disk::Cut;
use crate::draw::{stream, vary_settings};
use crate::queue::{SECOND, Time};
use crate::trace::{Kind, Party, Process};

use driftless_core::NodeId;

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// It is killed. The machine runs on, and keeps all written bytes.
    Killed,
    /// Its machine loses power.
    PowerCut,
    /// A write or sync failed, and the process stopped.
    DiskFailed,
}

impl World {
    /// The configuration of an engine.
    pub(super) fn engine_config(&self, node: usize, thread: usize) -> EngineConfig {
        let config = EngineConfig {
            cluster: CLUSTER,
            node: NodeId(node as u32 + 1),
            engine: EngineId(thread as u8),
            engines: self.options.engines,
            secret: 0x0DD5_EC2E,
            limits: Limits { shares_entries: true, ..self.options.limits.clone() },
            timing: self.options.timing.clone(),
            reads: self.options.reads,
            fsync: self.options.fsync,
            server: Server::default(),
            accept_loss: self.nodes[node].accepts_loss || self.options.phases.accepts_loss,
            bug: self.options.bug,
        };
        if !self.options.settings_differ {
            return config;
        }
        let run = u64::from(self.nodes[node].boot) << 8 | node as u64;
        let root = Seed::from_number(self.options.seed);
        let varied = vary_settings(config, &mut Chance::new(root, stream::SETTINGS + run));
        if !self.options.may_lose_writes() {
            return varied;
        }
        // One node syncs, so most can still lose a write. It follows them only from this level on.
        let syncs = node == 0 && self.rings.newest().level() >= Level::RELEASE_0_3;
        let fsync = if syncs { Fsync::Always } else { self.options.fsync };
        EngineConfig { fsync, ..varied }
    }

    /// Starts a process, unless it runs or its node is permanently broken.
    pub fn start(&mut self, node: usize) {
        if self.nodes[node].up || self.nodes[node].abandoned {
            return;
        }
        self.trace.tell(
            self.now,
            Party::node(node),
            Kind::Process(Process::Up),
            format_args!("starts"),
        );
        let machine = &mut self.nodes[node];
        machine.up = true;
        machine.paused = false;
        machine.retiring = false;
        machine.boot += 1;
        for thread in 0..self.options.engines as usize {
            self.recover(node, thread);
        }
        if self.violation().is_some() {
            return;
        }
        self.reset_all(node);
        for thread in 0..self.options.engines as usize {
            self.input(node, thread, Input::Addresses);
        }
        self.start_gossip(node);
        self.server_restarted(node);
    }

    /// Recovers an engine from its disk.
    fn recover(&mut self, node: usize, thread: usize) {
        let config = self.engine_config(node, thread);
        let machine = &mut self.nodes[node];
        let number = self.options.seed.rotate_left(17)
            ^ (node as u64 + 1) << 48
            ^ (thread as u64) << 40
            ^ u64::from(machine.boot) << 8;
        let now: Now = machine.turn_time(self.now);
        let alone = machine.alone.then(|| Arc::new(placement_of(&[config.node], &self.options, 1)));
        let placement = alone.as_ref().unwrap_or(&self.placement);
        let state = &mut machine.threads[thread];
        state.disk.open(Bug::CacheTrusted.active(config.bug));
        let listing = state.disk.listing();
        let seed = Seed::from_number(number);
        let mut recovery = Recovery::new(config, placement, seed, &listing);
        if let Some(elastic) = &self.options.elastic {
            let first = self.rings.first().clone();
            let first = if machine.joined { first.for_newcomer() } else { first };
            recovery = recovery.with_ring(first, elastic.member(NodeId(node as u32 + 1)));
        }
        let (mut refused, mut pieces) = (None, Chance::new(seed, PIECES));
        while let Some(file) = recovery.wants() {
            if let Err(error) = feed_in_pieces(&state.disk.read(file), &mut pieces, &mut recovery) {
                refused = Some(error);
                break;
            }
        }
        let mut out = self.out.take().unwrap_or_default();
        out.clear();
        let recovered = match refused {
            None => recovery.finish(now, &mut out),
            Some(error) => Err(error),
        };
        state.disk.readable_again();
        match recovered {
            Ok(mut engine) => {
                engine.plant(crate::planted::flaws::planted());
                let (at, id) = (Moment(self.now), NodeId(node as u32 + 1));
                self.checkers.recovered(at, id, EngineId(thread as u8), &engine);
                self.eventual.recovered(at, id, &engine);
                // The last process may have written a ring, and ended before it followed it.
                let unseen = engine.ring().epoch() > self.rings.newest().epoch();
                state.engine = Some(engine);
                if unseen {
                    self.ring_changed(node, thread);
                }
                self.carry_out(node, thread, &mut out);
            }
            Err(error) => {
                let what = format!("node {} does not recover: {error:?}", node + 1);
                self.report_violation("Recovery", what);
            }
        }
        self.out = Some(out);
    }

    /// From now on all nodes speak the newest level.
    pub(super) fn upgrade_older_node(&mut self) {
        if std::mem::take(&mut self.options.older_node) {
            for node in 0..self.nodes.len() {
                for thread in 0..self.options.engines as usize {
                    self.input(node, thread, Input::Addresses);
                }
            }
        }
    }

    /// Starts a process whose settings list no other node.
    pub fn start_alone(&mut self, node: usize) {
        self.nodes[node].alone = true;
        self.start(node);
    }

    /// Starts a process with `--accept-loss`.
    pub fn start_accepting_loss(&mut self, node: usize) {
        self.nodes[node].accepts_loss = true;
        self.start(node);
    }

    /// Gives a process the right settings from its next start on.
    pub fn restore_settings(&mut self, node: usize) {
        self.nodes[node].alone = false;
        self.nodes[node].accepts_loss = false;
    }

    /// Ends a process, if it is running.
    pub fn stop(&mut self, node: usize, how: Stop) {
        if !self.nodes[node].up {
            return;
        }
        let word = match how {
            Stop::Killed => "is killed",
            Stop::PowerCut => "loses power",
            Stop::DiskFailed => "stops after a disk error",
        };
        self.trace.tell(
            self.now,
            Party::node(node),
            Kind::Process(Process::Down),
            format_args!("{word}"),
        );
        self.heard.crashed(Moment(self.now), node);
        let keeps_unsynced = self.options.disk.keeps_unsynced && how != Stop::Killed;
        if keeps_unsynced {
            self.check_power_cut(node);
        }
        let chance = self.streams.of(Concern::Damage(node));
        // After a disk error, the node tries to cut off what was not synced.
        let cuts =
            self.options.fsync == Fsync::Always && how == Stop::DiskFailed && chance.chance(1, 2);
        let tearing = if self.options.disk.tearing { Cut::Torn } else { Cut::Clean };
        let machine = &mut self.nodes[node];
        machine.up = false;
        machine.paused = false;
        machine.disk_faults.fail_sync = false;
        machine.disk_faults.fail_write = false;
        machine.gossip.machine = None;
        for thread in &mut machine.threads {
            thread.forget(&mut self.pool);
            match how {
                _ if keeps_unsynced => thread.disk.process_gone(&mut self.pool),
                Stop::Killed => thread.disk.process_gone(&mut self.pool),
                Stop::PowerCut => {
                    thread.disk.power_cut(&mut self.pool, tearing, chance);
                }
                _ if cuts => {
                    thread.disk.cut_unsynced(&mut self.pool, chance);
                }
                Stop::DiskFailed => thread.disk.failed(&mut self.pool, chance),
            }
        }
        for (_, bytes) in machine.gossip.inbox.drain(..) {
            self.pool.give(bytes);
        }
        if how == Stop::PowerCut {
            let mono = SECOND + self.streams.of(Concern::Clock(node)).up_to(SECOND);
            machine.clock.reboot(self.now, mono);
            machine.last_mono = 0;
        } else {
            // The system closes the connections of a process that ends. After a power cut it
            // cannot.
            self.reset_all(node);
        }
        self.checkers.crashed(NodeId(node as u32 + 1));
        if how == Stop::Killed {
            self.checkers.keeps_written(NodeId(node as u32 + 1));
        }
        self.eventual_stopped(node, how);
        self.server_stopped(node, how != Stop::PowerCut);
    }

    /// Schedules the start of a process.
    pub(super) fn start_in(&mut self, node: usize, span: Time) {
        self.queue.push(self.now + span, SimEvent::Start { node: node as u8 });
    }

    /// An engine has stopped after a disk error. Its process ends, and a supervisor starts it
    /// again.
    pub(super) fn disk_failed(&mut self, node: usize) {
        let pause_ms = self.streams.of(Concern::Process(node)).between(50, 800) as u32;
        self.queue.push(self.now + 1, SimEvent::GiveUp { node: node as u8, pause_ms });
    }

    /// Pauses a process.
    pub fn pause(&mut self, node: usize) {
        if self.nodes[node].runs() {
            self.trace.tell(
                self.now,
                Party::node(node),
                Kind::Process(Process::Paused),
                format_args!("is paused"),
            );
            self.nodes[node].paused = true;
        }
    }

    /// Resumes a process.
    pub fn resume(&mut self, node: usize) {
        if !self.nodes[node].paused {
            return;
        }
        self.trace.tell(
            self.now,
            Party::node(node),
            Kind::Process(Process::Up),
            format_args!("resumes"),
        );
        self.nodes[node].paused = false;
        for thread in 0..self.options.engines as usize {
            self.nodes[node].threads[thread].turn_planned = false;
            self.wake_up(node, thread);
        }
        self.nodes[node].gossip.ready = false;
        self.wake_gossip(node);
    }

    /// Begins a graceful shutdown: a node transfers its leaderships and leaves the cluster.
    pub fn retire(&mut self, node: usize) {
        if !self.nodes[node].runs() {
            return;
        }
        self.trace.tell(
            self.now,
            Party::node(node),
            Kind::Process(Process::Up),
            format_args!("shuts down"),
        );
        self.nodes[node].retiring = true;
        self.nodes[node].gossip.leaving = true;
        for thread in 0..self.options.engines as usize {
            self.input(node, thread, Input::Retire);
        }
        self.wake_gossip(node);
    }
}

/// The stream of random numbers for the pieces of files.
const PIECES: u64 = 2;

/// Feeds a file whole, or in pieces from one byte to many sectors.
fn feed_in_pieces(
    file: &FileContent<'_>,
    chance: &mut Chance,
    recovery: &mut Recovery,
) -> Result<(), WalError> {
    let (mut from, least) = (0, chance.up_to(20));
    loop {
        let power = least + chance.up_to(8);
        let end = file.bytes.len().min(from + 1 + chance.up_to(1 << power) as usize);
        let is_last = end == file.bytes.len();
        let ends_here = |until: &u64| *until > from as u64 && (*until <= end as u64 || is_last);
        let unreadable = file.unreadable.filter(ends_here).map(|until| until - from as u64);
        recovery
            .feed_piece(FileContent { bytes: file.bytes[from..end].into(), unreadable }, is_last)?;
        if is_last {
            return Ok(());
        }
        from = end;
    }
}

//! Processes start, recover and stop.

use driftless_core::config::{EngineConfig, Fsync, Timing};
use driftless_core::ids::Keyspace;
use driftless_core::placement::KeyspaceSet;
use driftless_core::rng::{Rng, Seed};
use driftless_core::wal::WalError;
use driftless_core::{EngineId, Event, FileContent, NodeId, Now, Recovery, Span};

use crate::check::Moment;
use crate::check::model::database::indexes::INDEXED;
use crate::check::within_budget;
use crate::coverage::rare::Rare;
use crate::generate::KEYSPACES;
use crate::hardware::disk::Cut;
use crate::hardware::queue::SECOND;
use crate::machines::node::Input;
use crate::machines::rngs::Concern;
use crate::options::Options;
use crate::trace::{Kind, Party, Process, tell};
use crate::world::World;

/// The stream of random numbers for the chunks of files.
const CHUNKS: u64 = 2;

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// It is killed. The machine runs on, and keeps the unsynced bytes in its page cache.
    Killed,
    /// Its machine loses power.
    PowerCut,
    /// A write or sync failed, and the process stopped.
    DiskFailed,
}

/// The first ten messages of the usual workload are copied, and later ones are shared.
const SHARES_FROM: usize = 4;
/// As in a node with the default settings.
const SHORTEST_LEASE: Span = Span::millis(100);

impl World {
    /// Gives a node another address at once, as a container gets when its network is reconnected.
    pub(crate) fn change_address(&mut self, node: usize) {
        let address = self.machines.address_book.change_now(node);
        tell!(self, Party::node(node), Kind::Harm, "has the new address {address}");
        if self.machines.nodes[node].up {
            self.machines.reset_all(node);
        }
    }

    /// Starts a process, unless it runs or its node is permanently broken.
    pub fn start(&mut self, node: usize) {
        if self.machines.nodes[node].up || self.machines.nodes[node].abandoned {
            return;
        }
        tell!(self, Party::node(node), Kind::Process(Process::Up), "starts");
        let Options { few_peers, faults, .. } = &self.options;
        let is_orphan = *few_peers && faults.relentless && self.machines.faulty;
        if let Some(address) = self.machines.address_book.start(node, is_orphan) {
            tell!(self, Party::node(node), Kind::Harm, "has the new address {address}");
        }
        let machine = &mut self.machines.nodes[node];
        machine.up = true;
        machine.paused = false;
        machine.retiring = false;
        machine.boot += 1;
        self.findings.disks.iter_mut().for_each(|disks| disks.started(node));
        for thread in 0..self.options.engines as usize {
            self.recover(node, thread);
        }
        if self.violation().is_some() {
            return;
        }
        self.machines.reset_all(node);
        for thread in 0..self.options.engines as usize {
            self.machines.input(node, thread, Input::Addresses);
        }
        context!(self).start_gossip(node);
        clients!(self).server_restarted(node);
    }

    /// Recovers an engine from its disk.
    fn recover(&mut self, node: usize, thread: usize) {
        let config = self.config_to_run(node, thread);
        let machine = &mut self.machines.nodes[node];
        let number = self.options.seed.rotate_left(17)
            ^ (node as u64 + 1) << 48
            ^ (thread as u64) << 40
            ^ u64::from(machine.boot) << 8;
        let now: Now = machine.turn_time(self.machines.now);
        let state = &mut machine.threads[thread];
        state.disk.open();
        let listing = state.disk.written_listing();
        let seed = Seed::from_number(number);
        state.shared_sent.clear();
        let first = self.machines.rings.first().clone();
        // As in `node::run`, only founders that accept a loss may found their cluster again.
        let has_cofounders = machine.was_founded && self.options.founders() > 1;
        let has_joined = machine.has_grown || (has_cofounders && !config.accept_loss);
        let first = if has_joined { first.for_newcomer() } else { first };
        let me = self.options.elastic.member(config.node);
        let accepts_loss = config.accept_loss;
        let mut recovery = Recovery::new(config, (first, me), seed, &listing);
        let mut refused = None;
        let mut chunks = Rng::new(seed, CHUNKS);
        while let Some(file) = recovery.wants() {
            let content = state.disk.sync_and_read(&mut self.machines.pool, file);
            if let Err(error) = feed_in_chunks(&content, &mut chunks, &mut recovery) {
                refused = Some(error);
                break;
            }
        }
        let mut out = self.turns.out.take().unwrap_or_default();
        out.clear();
        let recovered = match refused {
            None => recovery.finish(now, &mut out),
            Some(error) => Err(error),
        };
        state.disk.readable_again();
        match recovered {
            Ok(engine) => {
                let at = Moment(self.machines.now);
                let id = NodeId(node as u32 + 1);
                if !self.findings.allows_forks {
                    self.checkers.recovered(at, id, EngineId(thread as u8), &engine);
                }
                self.findings.eventual.recovered(at, id, &engine);
                // The last process may have written a ring, and ended before it followed it.
                let unseen = self.machines.rings.lacks(engine.ring().epoch());
                let is_loss =
                    |it: &_| matches!(it, Event::Damaged { .. } | Event::LossAccepted { .. });
                state.disk.has_accepted_loss |= accepts_loss && out.events.iter().any(is_loss);
                state.worker.padding = engine.padding();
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
        self.turns.out = Some(out);
    }

    /// The configuration of an engine that takes turns. A mere reading of its disk needs less.
    pub(super) fn config_to_run(&self, node: usize, thread: usize) -> EngineConfig {
        let limits = &self.options.limits;
        let mut config = self.machines.engine_config(node, thread, &self.options);
        config.budget = within_budget::limit(within_budget::of_process(limits), limits);
        config.clients = self.machines.client_settings(node, &self.options);
        config.shares_from = limits.shares_entries.then_some(SHARES_FROM);
        // Other leases keep their length, so that faults can aim at their end.
        config.shortest_lease =
            (config.timing.lease == Timing::default().lease).then_some(SHORTEST_LEASE);
        config.synced_end = self.machines.nodes[node].threads[thread].disk.synced_end;
        config.salvages = self.machines.nodes[node].threads[thread].disk.has_accepted_loss;
        // Most runs of a node keep their names in order, so a page has steps of both kinds.
        let run = node + self.machines.nodes[node].boot as usize;
        if self.options.workload.ordered_names && !run.is_multiple_of(4) {
            let keyspaces = KEYSPACES.into_iter().chain([INDEXED]).map(Keyspace);
            config.ordered_keyspaces = keyspaces.fold(KeyspaceSet(0), KeyspaceSet::with);
        }
        config
    }

    /// From now on all nodes speak the newest level.
    pub(super) fn upgrade_older_node(&mut self) {
        if std::mem::take(&mut self.options.older_node) {
            context!(self).upgrade_nodes();
        }
    }

    /// Starts a process with `--accept-loss`.
    pub(crate) fn start_accepting_loss(&mut self, node: usize) {
        self.machines.nodes[node].accepts_loss = true;
        self.start(node);
    }

    /// Ends a process, if it is running. A power cut also takes what a killed one has not synced.
    pub fn stop(&mut self, node: usize, how: Stop) {
        if !self.machines.nodes[node].up {
            if how == Stop::PowerCut && self.machines.nodes[node].has_unsynced() {
                tell!(self, Party::node(node), Kind::Harm, "loses power while it is down");
                Rare::PowerCutAfterKill.count();
                self.lose_unsynced(node, how);
                self.checkers.crashed(NodeId(node as u32 + 1));
                self.eventual_stopped(node, how);
            }
            return;
        }
        let word = match how {
            Stop::Killed => "is killed",
            Stop::PowerCut => "loses power",
            Stop::DiskFailed => "stops after a disk error",
        };
        tell!(self, Party::node(node), Kind::Process(Process::Down), "{word}");
        self.connections.heard.crashed(Moment(self.machines.now), node);
        if !self.machines.nodes[node].retiring {
            clients!(self).expect_crash();
        }
        if how != Stop::Killed {
            self.lose_unsynced(node, how);
        }
        let machine = &mut self.machines.nodes[node];
        machine.up = false;
        machine.paused = false;
        machine.disk_faults.fail_sync = false;
        machine.disk_faults.fail_write = false;
        machine.gossip.machine = None;
        for thread in &mut machine.threads {
            thread.forget(&mut self.machines.pool);
        }
        for (_, bytes) in machine.gossip.inbox.drain(..) {
            self.machines.pool.give(bytes);
        }
        if how == Stop::PowerCut {
            let mono = SECOND + self.machines.streams.of(Concern::Clock(node)).up_to(SECOND);
            machine.clock.reboot(self.machines.now, mono);
            machine.last_mono = 0;
        } else {
            // The system closes the connections of a process that ends. After a power cut it
            // cannot.
            self.machines.reset_all(node);
        }
        self.checkers.crashed(NodeId(node as u32 + 1));
        if how == Stop::Killed {
            self.checkers.keeps_written(NodeId(node as u32 + 1));
        }
        self.eventual_stopped(node, how);
        clients!(self).server_stopped(node, how != Stop::PowerCut);
    }

    /// A power cut or a disk error hits the unsynced writes of a node.
    fn lose_unsynced(&mut self, node: usize, how: Stop) {
        let keeps_unsynced = self.options.disk.keeps_unsynced;
        if keeps_unsynced {
            context!(self).check_power_cut(node);
        }
        let rng = self.machines.streams.of(Concern::Damage(node));
        // After a disk error, the node tries to cut off what was not synced.
        let cuts =
            self.options.fsync == Fsync::Always && how == Stop::DiskFailed && rng.chance(1, 2);
        let tearing = if self.options.disk.tearing { Cut::Torn } else { Cut::Clean };
        let machine = &mut self.machines.nodes[node];
        let pool = &mut self.machines.pool;
        machine.has_hidden_loss |= self.options.may_lose_writes() && machine.has_unsynced();
        for disk in machine.threads.iter_mut().map(|thread| &mut thread.disk) {
            match how {
                _ if keeps_unsynced => disk.process_gone(pool),
                Stop::PowerCut => _ = disk.power_cut(pool, tearing, rng),
                _ if cuts => disk.cut_unsynced(pool, rng),
                _ => disk.failed(pool, rng),
            }
        }
    }
}

/// Feeds a file whole, or in chunks from one byte to many sectors.
fn feed_in_chunks(
    file: &FileContent<'_>,
    rng: &mut Rng,
    recovery: &mut Recovery,
) -> Result<(), WalError> {
    let mut from = 0;
    let min = rng.up_to(20);
    loop {
        let power = min + rng.up_to(8);
        let end = file.bytes.len().min(from + 1 + rng.up_to(1 << power) as usize);
        let is_last = end == file.bytes.len();
        let ends_here = |until: &u64| *until > from as u64 && (*until <= end as u64 || is_last);
        let unreadable = file.unreadable.filter(ends_here).map(|until| until - from as u64);
        recovery
            .feed_chunk(FileContent { bytes: file.bytes[from..end].into(), unreadable }, is_last)?;
        if is_last {
            return Ok(());
        }
        from = end;
    }
}

//! The simulated cluster. It runs the loop over the machines, the workloads and the nemesis.

/// Lends the machines to a part. Unlike a method, it leaves the other fields free.
macro_rules! context {
    ($world:expr) => {
        $crate::machines::Context {
            options: &$world.options,
            checkers: &mut $world.checkers,
            hash: &mut $world.hash,
            trace: &mut $world.trace,
            counts: &mut $world.counts,
            findings: &mut $world.findings,
            machines: &mut $world.machines,
        }
    };
}

/// Lends the connections to a workload, in the same way.
macro_rules! clients {
    ($world:expr) => {
        $crate::connections::Clients {
            options: &$world.options,
            checkers: &mut $world.checkers,
            trace: &mut $world.trace,
            counts: &mut $world.counts,
            findings: &mut $world.findings,
            machines: &mut $world.machines,
            connections: &mut $world.connections,
        }
    };
}

mod acknowledgements;
mod catch_up;
mod delegates;
mod eventual;
mod faults;
mod final_checks;
mod full_disk;
mod health;
mod histories;
mod phases;
mod player;
mod process;
mod replica_reads;
mod restraint;
mod ring;
mod scenario_api;
mod slow_disks;
mod state;
mod turn;
mod undos;

use driftless_core::rng::Seed;

use crate::check::restraint::LeaderStays;
use crate::check::{Checkers, Violation};
use crate::connections::Connections;
use crate::coverage::tally::Tally;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::hash::TraceHash;
use crate::machines::Machines;
use crate::machines::event::SimEvent;
use crate::machines::findings::Findings;
use crate::machines::memory_corruption::Corruption;
use crate::machines::rngs::{Actor, Streams};
use crate::machines::setup::checkers;
use crate::nemesis::{Draw, Nemesis};
use crate::options::Options;
use crate::trace::Trace;
use crate::workload::Workloads;
use crate::world::faults::effects::Effects;
use crate::world::health::{Probes, watch_health};
use crate::world::turn::Turns;
use crate::world::undos::Undos;

pub use crate::machines::counts::Counts;
pub(crate) use crate::nemesis::action::{Action, LinkFault, NodeFault};
pub(crate) use crate::workload::eventual::KEYSPACES as EVENTUAL_KEYSPACES;
pub(crate) use catch_up::Absence;
pub use eventual::Stock;
pub(crate) use full_disk::Remedy;
pub use process::Stop;

/// A simulated cluster and everything around it.
#[derive(Debug)]
pub struct World {
    /// Its configuration.
    pub options: Options,
    /// The checkers.
    pub checkers: Checkers,
    /// Hash of all inputs and outputs.
    pub hash: TraceHash,
    /// The trace.
    pub trace: Trace,
    /// Statistics.
    pub counts: Counts,
    pub(crate) findings: Findings,
    pub(crate) machines: Machines,
    pub(crate) connections: Connections,
    workloads: Workloads,
    nemesis: Nemesis,
    effects: Effects,
    corruption: Corruption,
    leader_stays: LeaderStays,
    probes: Probes,
    turns: Turns,
    undos: Undos,
}

impl World {
    /// A cluster in which nothing has started yet.
    pub fn new(options: Options) -> Self {
        Self::with_streams(Streams::keyed, options)
    }

    /// The same for a scenario without a timeline.
    pub(crate) fn with_shared_streams(options: Options) -> Self {
        let mut world = Self::with_streams(Streams::shared, options);
        // Its scripted clients may select the keyspaces of the model, also beside a workload.
        world.connections.follows_logs = true;
        world
    }

    fn with_streams(streams: fn(Seed) -> Streams, options: Options) -> Self {
        Tally::begin_run();
        let root = Seed::from_number(options.seed);
        let machines = Machines::new(&options, root, streams(root));
        let mut world = Self {
            checkers: checkers(&options, &machines.placement),
            hash: TraceHash::default(),
            trace: Trace::new(options.trace),
            counts: Counts::default(),
            findings: Findings { skips_bounds: options.unfair, ..Findings::default() },
            connections: Connections::new(&options, &machines.placement),
            workloads: Workloads::new(&options),
            nemesis: Nemesis::new(&options),
            effects: Effects::default(),
            corruption: Corruption::default(),
            leader_stays: LeaderStays::default(),
            probes: Probes::default(),
            turns: Turns::default(),
            undos: Undos::default(),
            machines,
            options,
        };
        world.workloads.add_clients(&mut clients!(world));
        world
    }

    /// Starts the founders, and the clients.
    pub fn start_all(&mut self) {
        for node in 0..self.options.founders() {
            self.start(node);
        }
        for client in 0..self.connections.clients.len() {
            self.machines
                .queue
                .push(self.machines.now + 1, SimEvent::Client { client: client as u32 });
        }
        self.play_ready();
    }

    /// Virtual time, in nanoseconds since the start.
    pub fn now(&self) -> Time {
        self.machines.now
    }

    /// Plays all events before `until`, or up to the first violation.
    pub fn run_until(&mut self, until: Time) {
        // The caller may have given engines some input.
        self.play_ready();
        while self.machines.queue.next_at().is_some_and(|at| at < until)
            && self.violation().is_none()
        {
            self.step();
        }
        if self.trace.is_detailed() {
            self.dump_before(until);
        }
        self.machines.now = self.machines.now.max(until);
    }

    /// Lets time pass until `done` returns true, at most until `max`. Returns whether it did.
    pub fn run_while(&mut self, max: Time, mut done: impl FnMut(&Self) -> bool) -> bool {
        while !done(self) {
            if self.machines.now >= max || self.violation().is_some() {
                return false;
            }
            let until = (self.machines.now + SECOND / 100).min(max);
            self.run_until(until);
        }
        true
    }

    /// The first violation that the checkers or the simulation itself found.
    pub fn violation(&self) -> Option<&Violation> {
        let found =
            self.checkers.violations().first().or(self.findings.eventual.violations().first());
        found.filter(|_| !self.findings.allows_forks).or(self.findings.own_violation.as_ref())
    }

    /// Plays all events of the next moment, then a turn of each engine they concern. The nemesis
    /// acts before the other events of a moment, as the lines of a timeline do.
    fn step(&mut self) {
        let Some(at) = self.machines.queue.next_at() else { return };
        debug_assert!(at >= self.machines.now, "time does not go back");
        if self.trace.is_detailed() {
            self.dump_before(at);
        }
        self.machines.now = at;
        self.machines.last_event = at;
        let is_of_nemesis = |it: &_| matches!(it, SimEvent::Fault | SimEvent::FaultStep { .. });
        while let Some(event) = self.machines.queue.pop_wanted(at, is_of_nemesis) {
            self.handle(event);
        }
        self.play_ready();
        while self.machines.queue.next_at() == Some(at) {
            let (_, event) = self.machines.queue.pop().expect("it was just seen");
            self.handle(event);
        }
        self.play_ready();
        watch_health(self);
    }

    fn play_ready(&mut self) {
        loop {
            if self.trace.comparison.is_some() {
                self.compare_replicas();
            }
            if let Some(node) = self.machines.gossip_ready.pop_front() {
                context!(self).gossip_turn(node as usize);
            } else if let Some((node, thread)) = self.machines.ready.pop_front() {
                self.turn(node as usize, thread as usize);
            } else {
                break;
            }
        }
        self.workloads.tell_hangups(&mut self.connections);
        if self.trace.is_detailed() {
            context!(self).trace_conditions();
        }
    }

    fn handle(&mut self, event: SimEvent) {
        self.counts.events += 1;
        match event {
            SimEvent::Deliver { slot } => context!(self).deliver(slot),
            SimEvent::Tail { from, to, thread, boot, epoch } => {
                self.machines.deliver_tail(
                    (from as usize, to as usize),
                    thread as usize,
                    boot,
                    epoch,
                );
            }
            SimEvent::Datagram { slot } => context!(self).deliver_datagram(slot),
            SimEvent::Turn { node, thread } => {
                self.machines.nodes[node as usize].threads[thread as usize].turn_planned = false;
                self.machines.wake_up(node as usize, thread as usize);
            }
            SimEvent::Wake { node, thread, boot } => {
                self.machines.woken(node as usize, thread as usize, boot);
            }
            SimEvent::GossipWake { node, boot } => self.machines.gossip_woken(node as usize, boot),
            SimEvent::Synced { node, thread, boot, token } => {
                context!(self).synced((node as usize, thread as usize), boot, token);
            }
            SimEvent::Worker { node, thread, boot } => {
                context!(self).worker_woken(node.into(), thread.into(), boot);
            }
            SimEvent::Read { node, thread, boot } => {
                context!(self).end_read(node.into(), thread.into(), boot);
            }
            SimEvent::Secrets { node, thread, boot } => {
                self.machines.secrets_done(node.into(), thread.into(), boot);
            }
            SimEvent::Worked { node, thread, boot, is_slow_query } => {
                self.worked(node.into(), thread.into(), boot, is_slow_query);
            }
            SimEvent::DiskError { node, thread, boot } => {
                context!(self).disk_error(node as usize, thread as usize, boot);
            }
            SimEvent::Client { client } => {
                let actor = Actor::Client(self.connections.client_key(client as usize));
                self.act_as(actor, |world| {
                    world.workloads.act(client as usize, &mut clients!(world));
                });
            }
            SimEvent::Fault => self.act_as(Actor::Plan, |world| Draw::on(world).next_fault()),
            SimEvent::Effect { id } => self.effect_due(id),
            SimEvent::FaultStep { id } => Draw::on(self).step_due(id),
            SimEvent::GiveUp { node, pause_ms } => {
                self.stop_for(node.into(), Stop::DiskFailed, Time::from(pause_ms) * MS);
            }
            SimEvent::Start { node } => self.start(node as usize),
        }
    }

    /// Runs one act of an actor. Meanwhile, `Machines::rngs` has the numbers of this act.
    fn act_as(&mut self, actor: Actor, act: impl FnOnce(&mut Self)) {
        let outer = self.machines.begin_act(actor);
        act(self);
        self.machines.end_act(outer);
    }
}

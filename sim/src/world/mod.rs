//! The simulated cluster: nodes, links, disks, clocks and clients on one event queue.

mod chances;
mod clients;
mod disks;
mod drills;
mod durable_state;
mod eventual;
mod excuses;
mod faults;
mod features;
mod gossip;
mod links;
mod node;
mod passwords;
mod phases;
mod process;
mod reports;
mod restraint;
mod ring;
mod scenario_api;
mod setup;
mod state;
mod tracing;
mod turn;
mod work;

use std::collections::VecDeque;
use std::sync::Arc;

use driftless_core::cluster::ClusterOutputs;
use driftless_core::command::connection::NodeAddress;
use driftless_core::placement::{Partitioning, Placement};
use driftless_core::resp::ArgsBuffer;
use driftless_core::rng::{Chance, Seed};
use driftless_core::{Outputs, PartitionId, Role, SyncToken};

use crate::check::appended_once::AppendedOnce;
use crate::check::cache_is_fresh::CacheIsFresh;
use crate::check::delivered::Delivered;
use crate::check::eventual::EventualCheckers;
use crate::check::heard::Heard;
use crate::check::one_holder::OneHolder;
use crate::check::one_moment::OneMoment;
use crate::check::popped::Popped;
use crate::check::restraint::LeaderStays;
use crate::check::rings::Rings;
use crate::check::waiter_first::WaiterFirst;
use crate::check::whole_answer::WholeAnswer;
use crate::check::{Checkers, Moment, Searched, Violation};
use crate::clock::Clock;
use crate::coverage::Coverage;
use crate::draw::stream;
use crate::hash::TraceHash;
use crate::network::Network;
use crate::options::{Options, Workload};
use crate::pool::Pool;
use crate::queue::{MS, Queue, SECOND, Time};
use crate::trace::Trace;

use chances::{Actor, Concern, Streams};
use clients::Client;
pub use clients::eventual::KEYSPACES as EVENTUAL_KEYSPACES;
pub use eventual::Stock;
pub(crate) use faults::action::{Action, LinkFault, NodeFault};
use faults::effects::ActiveEffect;
use faults::emit::Nemesis;
use faults::late_messages::LateMessages;
use faults::late_replies::LateReplies;
use links::Message;
use node::Node;
pub use process::Stop;
use setup::{placement, placement_of, setup};

/// An event of the simulation.
#[derive(Clone, Copy, Debug)]
enum SimEvent {
    /// A message arrives.
    Deliver { slot: u32 },
    /// The rest of a split message arrives.
    Tail { from: u8, to: u8, thread: u8, boot: u32, epoch: u32 },
    /// A datagram arrives.
    Datagram { slot: u32 },
    /// An engine's thread is free again.
    Turn { node: u8, thread: u8 },
    /// A wake-up of an engine.
    Wake { node: u8, thread: u8, boot: u32 },
    /// A wake-up of a membership machine.
    GossipWake { node: u8, boot: u32 },
    /// A sync returns.
    Synced { node: u8, thread: u8, boot: u32, token: SyncToken },
    /// The thread of a disk has been woken.
    Worker { node: u8, thread: u8, boot: u32 },
    /// A write or sync returns an error.
    DiskError { node: u8, thread: u8, boot: u32 },
    /// Passwords have been hashed.
    Secrets { node: u8, thread: u8, boot: u32 },
    /// A long command has run.
    Worked { node: u8, thread: u8, boot: u32 },
    /// A client acts.
    Client { client: u32 },
    /// The next planned fault.
    Fault,
    /// The effect of a fault ends or changes.
    Effect { id: u32 },
    /// A step of a fault.
    FaultStep { id: u32 },
    /// A process stops because of a disk error, and starts again after this many milliseconds.
    GiveUp { node: u8, pause_ms: u32 },
    /// A process starts.
    Start { node: u8 },
}

// The queue holds and moves many of them.
const _: () = assert!(size_of::<SimEvent>() <= 16);

/// The random numbers of the current act of a client or the nemesis, one stream for each purpose.
/// Between acts, they are those of the phases of the run. See `chances.rs`.
#[derive(Debug)]
struct Chances {
    plan: Chance,
    triggers: Chance,
    workload: Chance,
    lease_ends: Chance,
    extras: Chance,
    channels: Chance,
    caches: Chance,
    backups: Chance,
    queues: Chance,
    collections: Chance,
    scripts: Chance,
    operator: Chance,
    eventual: Chance,
}

impl Chances {
    fn new(root: Seed) -> Self {
        Self {
            plan: Chance::new(root, stream::PLAN),
            triggers: Chance::new(root, stream::TRIGGERS),
            workload: Chance::new(root, stream::WORKLOAD + 1_000),
            lease_ends: Chance::new(root, stream::LEASE_ENDS + 1_000),
            extras: Chance::new(root, stream::EXTRA_CHOICES),
            channels: Chance::new(root, stream::CHANNEL_CHOICES),
            caches: Chance::new(root, stream::CACHE_CHOICES),
            backups: Chance::new(root, stream::BACKUPS + 1_000),
            queues: Chance::new(root, stream::QUEUE_CHOICES),
            collections: Chance::new(root, stream::COLLECTION_CHOICES),
            scripts: Chance::new(root, stream::SCRIPTS + 1_000),
            operator: Chance::new(root, stream::OPERATOR),
            eventual: Chance::new(root, stream::EVENTUAL_CHOICES),
        }
    }
}

/// Statistics of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// Turns of engines and membership machines.
    pub turns: u64,
    /// Messages and datagrams sent.
    pub messages: u64,
    /// Commands sent by clients.
    pub commands: u64,
    /// Bytes of the longest of them.
    pub longest_command: usize,
    /// Answers that were no errors.
    pub answers: u64,
    /// Faults injected.
    pub faults: u64,
    /// Simulation events.
    pub events: u64,
    /// Elections won.
    pub elections: u64,
    /// Snapshots made.
    pub snapshots: u64,
    /// Snapshots received from a leader.
    pub installs: u64,
    /// Torn tails found by recovery.
    pub torn: u64,
    /// Damage found by recovery.
    pub damage: u64,
    /// Replicas repaired.
    pub repairs: u64,
    /// Keys corrupted in memory.
    pub corrupted: u64,
    /// How much the search for a linearization has looked at.
    pub searched: Searched,
    /// Coverage of rare situations.
    pub coverage: Coverage,
    /// How often each row of the command table was applied.
    pub rows: crate::rows::RowCounts,
}

/// A simulated cluster and everything around it.
#[derive(Debug)]
pub struct World {
    /// Its configuration.
    pub options: Options,
    now: Time,
    /// The last moment at which an event was played.
    pub(crate) last_event: Time,
    /// Output of the current turn leaves no earlier than this.
    leaves_at: Time,
    queue: Queue<SimEvent>,
    pool: Pool,
    nodes: Vec<Node>,
    network: Network,
    messages: Vec<Message>,
    free: Vec<u32>,
    held: Vec<Message>,
    late_replies: LateReplies,
    late_messages: LateMessages,
    echoes: faults::echoes::Echoes,
    /// The most bytes of answers that a snapshot has carried. They travel in one message.
    answers_in_snapshots: usize,
    /// Number of connections made between each pair of nodes. Bytes of earlier connections are
    /// void.
    epochs: Vec<u32>,
    drop_kind: links::DropKind,
    placement: Arc<Placement>,
    rings: Rings,
    /// Whether the current turn has no inputs but requests of clients.
    only_requests: bool,
    /// Reused by each turn.
    out: Option<Box<Outputs>>,
    gossip_out: Option<Box<ClusterOutputs>>,
    ready: VecDeque<(u8, u8)>,
    gossip_ready: VecDeque<u8>,
    clients: Vec<Client>,
    /// Addresses of the nodes, as nodes tell them to clients.
    addresses: Vec<NodeAddress>,
    last_commits: Vec<u64>,
    tokens: u32,
    active: Vec<ActiveEffect>,
    effects: u32,
    corrupted: Vec<faults::memory_corruption::CorruptedKey>,
    faulty: bool,
    /// Until then a fault of many steps is under way. No other fault begins, and clients only do
    /// what it schedules.
    quiet_until: Time,
    nemesis: Nemesis,
    followed: clients::scripted::Followed,
    /// The commands of generated clients, if shrinking wants them.
    pub(crate) generated: Option<Vec<(Time, Action)>>,
    /// The node whose disks were copied last.
    copied: Option<usize>,
    whole_answer: WholeAnswer,
    heard: Heard,
    caches: CacheIsFresh,
    one_moment: OneMoment,
    /// Whether the setting asks for events of keys.
    has_events: bool,
    popped: Popped,
    delivered: Delivered,
    locks: OneHolder,
    modelled: clients::modelled::Modelled,
    waiter_first: WaiterFirst,
    chances: Box<Chances>,
    streams: Streams,
    journals: AppendedOnce,
    leader_stays: LeaderStays,
    features: features::Features,
    args: ArgsBuffer,
    /// The checkers.
    pub checkers: Checkers,
    eventual: EventualCheckers,
    /// Hash of all inputs and outputs.
    pub hash: TraceHash,
    /// The trace.
    pub trace: Trace,
    /// Statistics.
    pub counts: Counts,
    own_violation: Option<Violation>,
    settling: bool,
}

impl World {
    /// A cluster in which nothing has started yet.
    pub fn new(options: Options) -> Self {
        Self::with_streams(Streams::keyed, options)
    }

    /// The same for a scenario without a timeline.
    pub(crate) fn with_shared_streams(options: Options) -> Self {
        Self::with_streams(Streams::shared, options)
    }

    fn with_streams(streams: fn(Seed) -> Streams, options: Options) -> Self {
        let root = Seed::from_number(options.seed);
        let mut streams = streams(root);
        let node = |at| new_node(at, &options, streams.of(Concern::Clock(at)));
        let placement = Arc::new(placement(&options));
        let mut world = Self {
            now: 0,
            last_event: 0,
            leaves_at: 0,
            queue: Queue::new(),
            pool: Pool::default(),
            nodes: (0..options.nodes).map(node).collect(),
            network: Network::new(options.nodes, options.network.clone()),
            messages: Vec::new(),
            free: Vec::new(),
            held: Vec::new(),
            late_replies: LateReplies::default(),
            late_messages: LateMessages::default(),
            echoes: <_>::default(),
            answers_in_snapshots: 0,
            epochs: vec![0; options.nodes * options.nodes],
            drop_kind: links::DropKind::Off,
            checkers: setup::checkers(&options, &placement),
            rings: ring::first_rings(&options, &placement),
            modelled: clients::modelled::Modelled::new(&options, &placement),
            placement,
            only_requests: false,
            out: None,
            gossip_out: None,
            ready: VecDeque::new(),
            gossip_ready: VecDeque::new(),
            clients: Vec::new(),
            addresses: (1..=options.nodes as u32).map(clients::address_of).collect(),
            last_commits: vec![0; options.partitions as usize + 1],
            tokens: 0,
            active: Vec::new(),
            effects: 0,
            corrupted: Vec::new(),
            faulty: false,
            quiet_until: 0,
            nemesis: Nemesis::default(),
            followed: clients::scripted::Followed::default(),
            generated: None,
            copied: None,
            whole_answer: WholeAnswer::default(),
            heard: Heard::default(),
            caches: CacheIsFresh::default(),
            one_moment: OneMoment::default(),
            has_events: false,
            popped: Popped::default(),
            delivered: Delivered::default(),
            locks: OneHolder::default(),
            waiter_first: WaiterFirst::default(),
            chances: Box::new(Chances::new(root)),
            streams,
            journals: AppendedOnce::default(),
            leader_stays: LeaderStays::default(),
            features: features::Features::default(),
            eventual: EventualCheckers::default(),
            args: ArgsBuffer::default(),
            hash: TraceHash::new(),
            trace: Trace::new(options.trace),
            counts: Counts::default(),
            own_violation: None,
            settling: false,
            options,
        };
        world.add_clients();
        world
    }

    fn add_clients(&mut self) {
        let Workload { clients, watchers, subscribers, workers, .. } = self.options.workload;
        for number in 0..clients {
            let client = self.add_client();
            if number >= clients - watchers {
                self.start_watching(client);
            }
        }
        self.add_eventual_clients();
        for _ in 0..subscribers {
            let client = self.add_client();
            self.start_listening(client);
        }
        for _ in 0..self.options.workload.caches {
            let client = self.add_client();
            self.start_caching(client);
        }
        for _ in 0..workers {
            let client = self.add_client();
            self.start_working(client);
        }
        if self.options.workload.notices {
            let client = self.add_client();
            self.start_wanting_notices(client);
        }
        self.add_bankers();
        self.add_modelled_clients();
    }

    /// Starts the founders, and the clients.
    pub fn start_all(&mut self) {
        for node in 0..self.options.founders() {
            self.start(node);
        }
        for client in 0..self.clients.len() {
            self.queue.push(self.now + 1, SimEvent::Client { client: client as u32 });
        }
        self.play_ready();
    }

    /// Virtual time, in nanoseconds since the start.
    pub fn now(&self) -> Time {
        self.now
    }

    /// Plays all events before `until`, or up to the first violation.
    pub fn run_until(&mut self, until: Time) {
        // The caller may have given engines some input.
        self.play_ready();
        while self.queue.next_at().is_some_and(|at| at < until) && self.violation().is_none() {
            self.step();
        }
        if self.trace.is_detailed() {
            self.dump_before(until);
        }
        self.now = self.now.max(until);
    }

    /// Lets time pass until `done` returns true, at most until `most`. Returns whether it did.
    pub fn run_while(&mut self, most: Time, mut done: impl FnMut(&Self) -> bool) -> bool {
        while !done(self) {
            if self.now >= most || self.violation().is_some() {
                return false;
            }
            let until = (self.now + SECOND / 100).min(most);
            self.run_until(until);
        }
        true
    }

    /// The first violation that the checkers or the simulation itself found.
    pub fn violation(&self) -> Option<&Violation> {
        let found = self.checkers.violations().first().or(self.eventual.violations().first());
        found.or(self.own_violation.as_ref())
    }

    /// The node that leads a partition: with the highest term, if there are several. Nodes count
    /// from 0.
    pub fn leader(&self, partition: PartitionId) -> Option<usize> {
        let thread = self.engine_of(partition);
        let leads = |&node: &usize| {
            let view = self.nodes[node].threads[thread].engine.as_ref()?.view(partition)?;
            (view.role == Role::Leader).then_some((view.term, node))
        };
        (0..self.nodes.len()).filter_map(|node| leads(&node)).max().map(|(_, node)| node)
    }

    /// The partitions that serve the keys.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> + use<> {
        self.partitioning().each_partition()
    }

    fn partitioning(&self) -> &Partitioning {
        self.rings.newest().partitioning()
    }

    /// Reports a violation that the simulation itself found.
    #[cold]
    fn report_violation(&mut self, checker: &'static str, what: String) {
        if self.is_excused(checker) {
            return;
        }
        let at = Moment(self.now);
        self.own_violation.get_or_insert(Violation { checker, at, what });
    }

    fn engine_of(&self, partition: PartitionId) -> usize {
        partition.engine(self.options.engines).0 as usize
    }

    /// Plays all events of the next moment, then a turn of each engine they concern. The nemesis
    /// acts before the other events of a moment, as the lines of a timeline do.
    fn step(&mut self) {
        let Some(at) = self.queue.next_at() else { return };
        debug_assert!(at >= self.now, "time does not go back");
        if self.trace.is_detailed() {
            self.dump_before(at);
        }
        (self.now, self.last_event) = (at, at);
        let is_of_nemesis = |it: &_| matches!(it, SimEvent::Fault | SimEvent::FaultStep { .. });
        while let Some(event) = self.queue.pop_wanted(at, is_of_nemesis) {
            self.handle(event);
        }
        self.play_ready();
        while self.queue.next_at() == Some(at) {
            let (_, event) = self.queue.pop().expect("it was just seen");
            self.handle(event);
        }
        self.play_ready();
    }

    fn play_ready(&mut self) {
        loop {
            if self.trace.comparison.is_some() {
                self.compare_replicas();
            }
            if let Some(node) = self.gossip_ready.pop_front() {
                self.gossip_turn(node as usize);
            } else if let Some((node, thread)) = self.ready.pop_front() {
                self.turn(node as usize, thread as usize);
            } else {
                break;
            }
        }
        if self.trace.is_detailed() {
            self.trace_conditions();
        }
    }

    fn handle(&mut self, event: SimEvent) {
        self.counts.events += 1;
        match event {
            SimEvent::Deliver { slot } => self.deliver(slot),
            SimEvent::Tail { from, to, thread, boot, epoch } => {
                self.deliver_tail((from as usize, to as usize), thread as usize, boot, epoch);
            }
            SimEvent::Datagram { slot } => self.deliver_datagram(slot),
            SimEvent::Turn { node, thread } => {
                self.nodes[node as usize].threads[thread as usize].turn_planned = false;
                self.wake_up(node as usize, thread as usize);
            }
            SimEvent::Wake { node, thread, boot } => {
                self.woken(node as usize, thread as usize, boot);
            }
            SimEvent::GossipWake { node, boot } => self.gossip_woken(node as usize, boot),
            SimEvent::Synced { node, thread, boot, token } => {
                self.synced((node as usize, thread as usize), boot, token);
            }
            SimEvent::Worker { node, thread, boot } => {
                self.worker_woken(node.into(), thread.into(), boot);
            }
            SimEvent::Secrets { node, thread, boot } => {
                self.secrets_done(node.into(), thread.into(), boot);
            }
            SimEvent::Worked { node, thread, boot } => {
                self.worked(node.into(), thread.into(), boot);
            }
            SimEvent::DiskError { node, thread, boot } => {
                self.disk_error(node as usize, thread as usize, boot);
            }
            SimEvent::Client { client } => {
                let actor = Actor::Client(self.client_key(client as usize));
                self.act_as(actor, |world| world.client_acts(client as usize));
            }
            SimEvent::Fault => self.act_as(Actor::Plan, Self::next_fault),
            SimEvent::Effect { id } => self.effect_due(id),
            SimEvent::FaultStep { id } => self.step_due(id),
            SimEvent::GiveUp { node, pause_ms } => {
                self.stop_for(node.into(), Stop::DiskFailed, Time::from(pause_ms) * MS);
            }
            SimEvent::Start { node } => self.start(node as usize),
        }
    }
}

fn new_node(at: usize, options: &Options, chance: &mut Chance) -> Node {
    let settings = &options.clocks;
    let offset = chance.up_to(settings.offset_ms * 2) as i64 - settings.offset_ms as i64;
    let ppm = match chance.up_to(settings.ppm * 2) as i64 - settings.ppm as i64 {
        between if !settings.extreme => between,
        _ if (at as u64 ^ options.seed).is_multiple_of(2) => settings.ppm as i64,
        _ => -(settings.ppm as i64),
    };
    let mono = SECOND + chance.up_to(1_000 * SECOND);
    let clock = Clock::new(0, mono, offset, ppm);
    Node::new(clock, options.engines, options.nodes, options.turn_cost)
}

//! Three nodes with two engines each. The driver keeps neither files nor replies, so the heap is
//! that of the engines.

use std::collections::{BTreeMap, VecDeque};
use std::mem::take;

use driftless_core::budget::{Budget, Holder};
use driftless_core::command::connection::Buffered;
use driftless_core::config::{EngineConfig, Limits};
use driftless_core::placement::{KeyspaceSet, Placement, Site};
use driftless_core::resp::ArgsBuffer;
use driftless_core::ring::{Level, Member, Ring};
use driftless_core::rng::Seed;
use driftless_core::{
    Admission, ClientId, ClusterId, DiskOp, Engine, EngineId, Instant, NodeId, Now, Outputs,
    Recovery, Turn, WallTime,
};

/// The share of each engine's clients, and the largest reply.
pub(crate) const SHARE: usize = 2 << 20;
pub(crate) const ITEM: usize = 1 << 20;
const ENGINES: usize = 2;
const HOLDERS: [Holder; 4] = [Holder::Commands, Holder::Replies, Holder::Sessions, Holder::Output];

type Input = Box<dyn FnOnce(&mut Turn<'_>)>;

/// A client. It makes its commands up when they are due.
pub(crate) struct Client {
    place: usize,
    command: Box<dyn Fn(usize) -> Option<String>>,
    sent: usize,
    /// The bytes that it reads in a millisecond.
    speed: usize,
    unread: usize,
    pub(crate) received: usize,
    pub(crate) is_closed: bool,
}

pub(crate) struct Cluster {
    millis: u64,
    engines: Vec<(Engine, VecDeque<Input>)>,
    pub(crate) clients: BTreeMap<ClientId, Client>,
    /// The most bytes of the heap after a turn, and the most that clients have left unread.
    pub(crate) peak: usize,
    pub(crate) max_unread: usize,
    /// The bytes that nodes have sent each other.
    pub(crate) traffic: usize,
    /// The most bytes that one turn has allocated.
    pub(crate) max_allocated: usize,
}

impl Cluster {
    /// One partition of each kind. Keyspace 1 is eventual.
    pub(crate) fn new() -> Self {
        let share = |budget: Budget, holder| budget.with_share(holder, SHARE / HOLDERS.len());
        let budget = HOLDERS.into_iter().fold(Budget::default(), share);
        let limits = Limits { result_bytes: ITEM, ..Limits::default() };
        Self::founded(1, &limits, budget)
    }

    /// Four partitions of each kind and a coordinator, without a memory limit.
    pub(crate) fn sharded() -> Self {
        Self::founded(4, &Limits { shares_entries: true, ..Limits::default() }, Budget::default())
    }

    /// The same in a process whose clients have half an [`ITEM`] at each engine.
    pub(crate) fn small() -> Self {
        let share = |budget: Budget, holder| budget.with_share(holder, ITEM / 2 / HOLDERS.len());
        let holders = HOLDERS.into_iter().chain([Holder::Links]);
        let budget = holders.fold(Budget::of_process(8 << 30), share);
        Self::founded(4, &Limits { result_bytes: ITEM, ..Limits::default() }, budget)
    }

    fn founded(partitions: u32, limits: &Limits, budget: Budget) -> Self {
        let mut cluster = Self::with(partitions, limits, budget);
        for place in 0..cluster.places() {
            cluster
                .give(place, |turn| turn.levels(&[1, 2, 3].map(|id| (NodeId(id), Level::SPOKEN))));
        }
        cluster.run(8_000);
        cluster
    }

    fn with(partitions: u32, limits: &Limits, budget: Budget) -> Self {
        let sites = [1, 2, 3].map(|id| Site { node: NodeId(id), weight: 100, zone: 0 });
        let placement = Placement::first(&sites, partitions, 3);
        let engines = Vec::new();
        let clients = BTreeMap::new();
        let mut cluster = Self {
            millis: 1,
            engines,
            clients,
            peak: 0,
            max_unread: 0,
            traffic: 0,
            max_allocated: 0,
        };
        for place in 0..sites.len() * ENGINES {
            let (node, engine) = names_of(place);
            let mut config = EngineConfig::new(ClusterId(7), node);
            config.engine = engine;
            config.engines = ENGINES as u8;
            config.limits = limits.clone();
            config.budget = budget;
            let ring = Ring::of_equals(&placement).with_eventual(KeyspaceSet(2));
            let seed = Seed::from_number(place as u64);
            let recovery = Recovery::new(config, (ring, Member::new(node)), seed, &[]);
            let mut out = Outputs::default();
            let engine = recovery.finish(cluster.now(), &mut out).expect("there are no files");
            cluster.engines.push((engine, VecDeque::new()));
            cluster.carry_out(place, out);
        }
        cluster
    }

    /// The number of engines.
    pub(crate) fn places(&self) -> usize {
        self.engines.len()
    }

    /// What all engines hold for clients by their accounts. The driver holds the output.
    pub(crate) fn accounted(&self) -> usize {
        let held =
            |it: &Engine| HOLDERS[..3].iter().map(|by| it.accounts().held(*by)).sum::<usize>();
        self.engines.iter().map(|(engine, _)| held(engine)).sum()
    }

    /// Connects a client to an engine. `command` gives its commands by their numbers.
    pub(crate) fn connect(
        &mut self,
        (place, speed): (usize, usize),
        command: impl Fn(usize) -> Option<String> + 'static,
    ) -> ClientId {
        let id = ClientId(self.clients.len() as u32);
        let command = Box::new(command);
        let client =
            Client { place, command, sent: 0, speed, unread: 0, received: 0, is_closed: false };
        self.clients.insert(id, client);
        self.give(place, move |turn| turn.client_opened(id));
        id
    }

    pub(crate) fn disconnect_all(&mut self) {
        for (id, client) in take(&mut self.clients) {
            self.give(client.place, move |turn| turn.client_gone(id));
        }
    }

    /// Gives each engine a turn every five milliseconds.
    pub(crate) fn run(&mut self, millis: u64) {
        for _ in 0..millis / 5 {
            self.millis += 5;
            (0..self.places()).for_each(|place| self.turn(place));
        }
    }

    /// Lets time pass in which no engine runs, so no client gets a byte.
    pub(crate) fn stall(&mut self, millis: u64) {
        self.millis += millis;
    }

    fn now(&self) -> Now {
        Now { mono: Instant(self.millis * 1_000_000), wall: WallTime((1 << 40) + self.millis) }
    }

    fn give(&mut self, place: usize, input: impl FnOnce(&mut Turn<'_>) + 'static) {
        self.engines[place].1.push_back(Box::new(input));
    }

    fn turn(&mut self, place: usize) {
        let now = self.now();
        let mut out = Outputs::default();
        let (engine, inputs) = &mut self.engines[place];
        let region = stats_alloc::Region::new(crate::ALLOCATOR);
        let mut turn = engine.turn(now, &mut out);
        for input in take(inputs) {
            input(&mut turn);
        }
        let is_here = |it: &(&ClientId, &mut Client)| it.1.place == place && !it.1.is_closed;
        let mut unread = 0;
        for (id, client) in self.clients.iter_mut().filter(is_here) {
            unread += client.unread;
            client.unread = client.unread.saturating_sub(5 * client.speed);
            let output = client.unread;
            let output_capacity = client.unread;
            turn.client_buffered(*id, Buffered { output, output_capacity, ..Buffered::default() });
        }
        for (id, client) in self.clients.iter_mut().filter(is_here) {
            while let Some(line) = (client.command)(client.sent) {
                let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
                let mut buffer = ArgsBuffer::default();
                let mut bytes = Vec::new();
                if turn.request(*id, &buffer.compose(&mut bytes, &words)) == Admission::Busy {
                    break;
                }
                client.sent += 1;
            }
        }
        turn.finish();
        self.max_allocated = self.max_allocated.max(region.change().bytes_allocated);
        self.peak = self.peak.max(crate::heap());
        self.max_unread = self.max_unread.max(unread);
        self.carry_out(place, out);
    }

    fn carry_out(&mut self, place: usize, mut out: Outputs) {
        let (node, engine) = names_of(place);
        let first = place - place % ENGINES;
        for op in out.disk.ops {
            if let DiskOp::Sync { token, .. } | DiskOp::Report { token } = op {
                self.give(place, move |turn| turn.disk_synced(token));
            }
        }
        out.sends.drain(|to, bytes| {
            self.traffic += bytes.len();
            let to = (to as usize - 1) * ENGINES + place % ENGINES;
            let bytes = take(bytes);
            self.give(to, move |turn| assert_eq!(turn.receive(node, &bytes), bytes.len()));
        });
        out.handoffs.drain(|to, bytes| {
            let bytes = take(bytes);
            self.give(first + to as usize, move |turn| turn.handoff(engine, &bytes));
        });
        let results = out.work.into_iter().map(|work| (engine, work.run()));
        for (to, done) in results.chain(out.passed) {
            self.give(first + usize::from(to.0), move |turn| turn.work_done(done));
        }
        for (id, bytes) in out.replies.filled() {
            let client = self.clients.get_mut(&ClientId(id)).expect("it is connected");
            client.unread += bytes.len();
            client.received += bytes.len();
        }
        for id in out.closes {
            self.clients.entry(id).and_modify(|client| client.is_closed = true);
            self.give(place, move |turn| turn.client_gone(id));
        }
    }
}

fn names_of(place: usize) -> (NodeId, EngineId) {
    (NodeId((place / ENGINES) as u32 + 1), EngineId((place % ENGINES) as u8))
}

//! A simulated machine: its process, clocks and disks, and the inputs that wait for it.

use std::collections::VecDeque;

use driftless_core::cluster::Cluster;
use driftless_core::{
    ClientId, Engine, EngineId, Instant, Liveness, NodeId, Now, ReadToken, Scans, SecretOutcome,
    SyncToken, WorkDone,
};

use crate::check::message_loop::Chain;
use crate::hardware::clock::Clock;
use crate::hardware::disk::Disk;
use crate::hardware::queue::Time;
use crate::hash::ByteHash;
use crate::machines::addresses::Address;
use crate::machines::disks::Worker;
use crate::machines::reads::Reader;
use crate::machines::reports::Reported;
use crate::machines::work::Pools;
use crate::pool::Pool;

/// No wake-up is scheduled.
pub(crate) const NEVER: Time = Time::MAX;

/// A machine.
#[derive(Debug)]
pub(crate) struct Node {
    /// Whether its process runs.
    pub(crate) up: bool,
    /// Whether its process is paused.
    pub(crate) paused: bool,
    /// Number of runs of its process. Events of earlier runs are void.
    pub(crate) boot: u32,
    /// Its clocks.
    pub(crate) clock: Clock,
    /// Its monotonic time in the last turn.
    pub(crate) last_mono: u64,
    /// Duration of one of its turns.
    pub(crate) turn_cost: Time,
    /// Its engines.
    pub(crate) threads: Vec<Thread>,
    /// Its membership machine.
    pub(crate) gossip: Gossip,
    /// By node: when its last message has arrived here.
    pub(super) heard_at: Vec<Time>,
    /// The current faults of its disks.
    pub(crate) disk_faults: DiskFaults,
    /// Whether it stays broken for ever, outside of the healed core.
    pub(crate) abandoned: bool,
    /// Whether bytes that it had acknowledged were damaged and not repaired yet.
    pub(crate) damaged: bool,
    /// Whether that has ever happened. Then logs may know later boots of it than its disk does.
    pub(crate) has_lost_disk: bool,
    /// Whether acknowledged bytes may be gone without a trace in its files.
    pub(crate) has_hidden_loss: bool,
    /// The first run with the present number of engines.
    pub(crate) first_boot: u32,
    /// Whether it is shutting down gracefully.
    pub(crate) retiring: bool,
    /// Whether its directory shows that it has had a ring.
    pub(crate) was_founded: bool,
    /// Whether it has seen a member that is no founder.
    pub(crate) has_grown: bool,
    /// Whether it starts although its disk has lost data.
    pub(crate) accepts_loss: bool,
}

/// Current faults of a node's disks.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskFaults {
    /// No sync returns before this time.
    pub(crate) stalled_until: Time,
    /// Factor by which syncs take longer.
    pub(crate) slowness: u64,
    /// No sync takes less than this.
    pub(crate) shortest_sync: Time,
    /// The next sync fails.
    pub(crate) fail_sync: bool,
    /// The next write finds no space.
    pub(crate) fail_write: bool,
}

/// One engine of a node, with its disk and its inbox.
#[derive(Debug, Default)]
pub(crate) struct Thread {
    pub(crate) engine: Option<Engine>,
    pub(crate) disk: Disk,
    /// The threads that carry out the engine's disk operations.
    pub(crate) worker: Worker,
    pub(crate) reader: Reader,
    pub(crate) inbox: VecDeque<Input>,

    /// Whether bytes were waiting to be sent at the last turn.
    pub(crate) sends: bool,
    /// Commands that were refused by a full queue, in order.
    pub(crate) stalled: VecDeque<(ClientId, Vec<u8>)>,
    /// The shared parts of replies that clients have read. As in a node, that causes no turn.
    pub(crate) shared_sent: Vec<(ClientId, usize)>,
    /// By other node: bytes of an incomplete frame.
    pub(crate) partial: Vec<Vec<u8>>,
    /// By other node: the rest of a split message, which is still in flight.
    pub(crate) tails: Vec<Vec<u8>>,
    /// Passwords being hashed, in the order in which they finish.
    pub(crate) secrets: VecDeque<(u64, Vec<SecretOutcome>)>,
    /// Long commands that run on other threads.
    pub(crate) work: Pools,
    /// The thread is busy until then.
    pub(crate) busy_until: Time,
    /// Whether a turn is scheduled.
    pub(crate) turn_planned: bool,
    /// The wake-up that the engine requested, by the node's clock, and the scheduled one, in
    /// virtual time.
    pub(crate) wake: Option<Instant>,
    pub(crate) armed: Time,
    /// The requested wake-up for which `armed` was last computed. It needs no further event.
    pub(crate) armed_for: Option<Instant>,
    /// Turns since the start of the run.
    pub(crate) turns: u64,
    /// Results of the last read of the durable log.
    pub(crate) scans: Scans,
    /// Number of latest turns without an input, an output or a long sleep.
    pub(crate) idle_turns: u32,
    /// The memory of its indexes after the last turn that had nothing else to show.
    pub(crate) index_memory: usize,
    /// The longest chain among the messages that have arrived since the last turn.
    pub(crate) chain: Chain,
    /// By collection: its pages when they were last counted.
    pub(crate) pages: Vec<usize>,
}

/// A node's membership machine with its inbox.
#[derive(Debug, Default)]
pub(crate) struct Gossip {
    pub(crate) machine: Option<Cluster>,
    pub(crate) inbox: Vec<(Address, Vec<u8>)>,
    pub(crate) wake: Option<Instant>,
    pub(crate) armed: Time,
    pub(crate) incarnation: u64,
    pub(crate) ready: bool,
    pub(crate) leaving: bool,
}

/// An input that waits for an engine's next turn.
#[derive(Debug)]
pub(crate) enum Input {
    Synced(SyncToken),
    Read(ReadToken, Vec<u8>),
    Failed,
    Liveness(NodeId, Liveness),
    Reset(NodeId),
    Refused(NodeId),
    /// Bytes from another node, with their hash from when they were sent, if they are unchanged.
    Bytes(NodeId, Vec<u8>, Option<ByteHash>),
    Handoff(EngineId, Vec<u8>),
    Secrets(u64, Vec<SecretOutcome>),
    Worked(WorkDone),
    Opened(ClientId),
    /// A client uses cluster mode.
    InClusterMode(ClientId),
    /// The addresses of all nodes.
    Addresses,
    Request(ClientId, Vec<u8>),
    Gone(ClientId),
    Retire,
    Report(Box<Reported>),
}

impl Input {
    /// Number of bytes that a turn has to read.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Bytes(_, bytes, _)
            | Self::Read(_, bytes)
            | Self::Handoff(_, bytes)
            | Self::Request(_, bytes) => bytes.len(),
            _ => 0,
        }
    }
}

impl Node {
    pub(crate) fn new(clock: Clock, threads: u8, nodes: usize, turn_cost: Time) -> Self {
        Self {
            up: false,
            paused: false,
            boot: 0,
            clock,
            last_mono: 0,
            turn_cost,
            threads: (0..threads).map(|_| Thread::new(nodes)).collect(),
            gossip: Gossip::default(),
            heard_at: vec![0; nodes],
            disk_faults: DiskFaults { slowness: 1, ..DiskFaults::default() },
            abandoned: false,
            damaged: false,
            has_lost_disk: false,
            has_hidden_loss: false,
            first_boot: 0,
            retiring: false,
            was_founded: false,
            has_grown: false,
            accepts_loss: false,
        }
    }

    /// Whether it takes turns.
    pub(crate) fn runs(&self) -> bool {
        self.up && !self.paused
    }

    /// Whether a power cut could change its files.
    pub(crate) fn has_unsynced(&self) -> bool {
        self.threads.iter().any(|thread| thread.disk.has_unsynced())
    }

    /// Makes all that its last process has written durable.
    pub(crate) fn sync_disks(&mut self, pool: &mut Pool) {
        self.threads.iter_mut().for_each(|thread| thread.disk.process_gone(pool));
    }

    /// Whether clients may choose it.
    pub(crate) fn takes_clients(&self) -> bool {
        self.up && !self.retiring && !self.abandoned
    }

    /// Both clocks, for a turn. The monotonic one is later than in the turn before.
    pub(crate) fn turn_time(&mut self, now: Time) -> Now {
        let mut shown = self.clock.read(now);
        shown.mono.0 = shown.mono.0.max(self.last_mono + 1);
        self.last_mono = shown.mono.0;
        shown
    }
}

impl Thread {
    pub(crate) fn store_synced_end(&mut self) {
        let latest = self.engine.as_ref().and_then(Engine::synced_end);
        self.disk.synced_end = latest.or(self.disk.synced_end);
    }

    pub(crate) fn forget_saved_loss(&mut self) {
        let is_saved = |engine: &Engine| !engine.has_unsaved_loss();
        if self.disk.has_accepted_loss && self.engine.as_ref().is_some_and(is_saved) {
            self.disk.has_accepted_loss = false;
        }
    }

    pub(super) fn new(nodes: usize) -> Self {
        Self {
            partial: vec![Vec::new(); nodes],
            tails: vec![Vec::new(); nodes],
            armed: NEVER,
            ..Self::default()
        }
    }

    /// Clears everything that was in the memory of an ended process.
    pub(crate) fn forget(&mut self, pool: &mut Pool) {
        self.engine = None;
        for input in self.inbox.drain(..) {
            if let Input::Bytes(_, bytes, _) | Input::Handoff(_, bytes) | Input::Request(_, bytes) =
                input
            {
                pool.give(bytes);
            }
        }
        self.secrets.clear();
        self.work = Pools::default();
        for (_, bytes) in self.stalled.drain(..) {
            pool.give(bytes);
        }
        for bytes in self.partial.iter_mut().chain(&mut self.tails) {
            bytes.clear();
        }
        self.worker.forget(pool);
        self.pages.clear();
        self.wake = None;
        self.disarm();
        self.busy_until = 0;
    }

    /// Cancels the wake-up.
    pub(crate) fn disarm(&mut self) {
        self.armed = NEVER;
        self.armed_for = None;
    }

    /// Drops the bytes in flight on a broken connection.
    pub(crate) fn disconnect(&mut self, peer: usize) {
        self.partial[peer].clear();
        self.tails[peer].clear();
    }
}

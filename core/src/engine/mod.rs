//! One thread of a node: its partitions, their keys, the log that they share, and its clients.
//!
//! An engine consists of parts, each with fields and methods of its own. A part gets as arguments
//! the other parts that it needs: mostly the partitions and their `Context`.

mod backup;
mod caught_up;
mod clients;
mod defrag;
mod disk;
mod eventual;
mod feed_view;
mod finish;
mod handoffs;
mod health;
mod heap;
mod holdings;
mod inbound;
mod large_items;
mod loading;
mod log_view;
mod meter;
mod only_copies;
mod partitions;
mod peers;
mod prefetch;
mod recovery;
mod reshard;
mod rewrite;
mod ring;
mod transactions;
mod turn;
pub(super) mod users;
mod view;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::budget::Accounts;
use crate::bytes::BufferPool;
use crate::command::{Interpreter, Publication};
use crate::config::EngineConfig;
use crate::context::read_queue::ReadQueue;
use crate::context::{Context, Receipts, Shortages};
use crate::event::Event;
use crate::ids::{Boot, ClientId, Index, PartitionId};
use crate::message::Lines;
use crate::outputs::Outputs;
use crate::peers::Peers;
use crate::ring::Ring;
use crate::rng::Rng;
use crate::session::Sessions;
use crate::time::{Instant, Now};
use crate::wal::Wal;

use partitions::{Partitions, rebalance, verify};
use peers::heartbeats;
use ring::planner;

pub use crate::command::connection::{EventualCounts, EventualFacts, EventualState};
pub use crate::context::Counts;
pub use crate::message::{END_OF_FRAMES, frames, kind_of_frame};
pub use crate::quorum::Config;
pub use crate::raft::{Role, Side};
pub use crate::replica::Rounds;
pub use crate::session::{AcrossCounts, Kind, RecentError, Standing};
pub use caught_up::{Judge, Shortfall, Verdict};
pub use feed_view::{Feed, FeedSource};
pub use health::{Health, Obstacle, Outlook, Vitals};
pub use recovery::Recovery;
pub use turn::{Admission, Turn};
pub use view::{
    EventualView, ReplicaView, describe_frames, keys_of_work, longest_frame, part_of_batch,
    stamp_of,
};

/// A set of partitions, their keys, the log they share and their clients.
#[derive(Debug)]
pub struct Engine {
    shared: Shared,
    partitions: Partitions,
    heartbeats: heartbeats::Heartbeats,
    ring: ring::RingFollower,
    planner: planner::Planner,
    strays: rebalance::Strays,
    verifying: verify::Verifying,
    disk: disk::Disk,
    meter: meter::Meter,
    defrag: defrag::Defrag,
    inbound: inbound::Inbound,
    large_items: large_items::LargeItems,
    clients: clients::Clients,
    /// Reused memory for [`Turn::prefetch`].
    ahead: crate::resp::ArgsBuffer,
    clock_ahead: bool,
    /// Whether a turn was ever taken.
    started: bool,
    /// When the last turn asked for the next one.
    wake: Instant,
    /// The disk has failed, so the engine does nothing any more.
    failed: bool,
}

/// The state that all parts of an engine use. During a turn they see it as a [`Context`].
#[derive(Debug)]
struct Shared {
    config: EngineConfig,
    shortages: Shortages,
    accounts: Accounts,
    ring: Arc<Ring>,
    boot: Boot,
    /// Whether the number of this boot is on disk. Before that, no message may bear it.
    begun: bool,
    /// The latest boot of this node that another node has reported.
    outlived: Boot,
    /// Both clocks. The wall clock shows at most the latest believable time.
    now: Now,
    peers: Peers,
    wal: Wal,
    sessions: Sessions,
    read_queue: ReadQueue,
    rng: Rng,
    counts: Counts,
    scratch: Vec<u8>,
    pool: BufferPool,
    /// Bytes that this turn has copied for snapshots.
    copied: usize,
    /// When the speed of moves allows the next chunk for a learner.
    next_chunk: Instant,
    /// Items that the writes of this turn have visited.
    visited: Cell<usize>,
    /// Long messages to and from other nodes.
    lines: Lines,
    /// Replies to queries of this engine, as frames.
    inbox: Vec<u8>,
    interpreter: Interpreter,
    /// Messages of scripts that are not sent yet.
    published: Vec<Publication>,
    receipts: Receipts,
}

impl Shared {
    fn context<'a>(&'a mut self, out: &'a mut Outputs) -> Context<'a> {
        Context {
            now: self.now,
            boot: self.boot,
            begun: self.begun,
            config: &self.config,
            shortages: self.shortages,
            accounts: &self.accounts,
            partitioning: self.ring.partitioning(),
            ring: &self.ring,
            peers: &mut self.peers,
            rng: &mut self.rng,
            wal: &mut self.wal,
            sessions: &mut self.sessions,
            read_queue: &mut self.read_queue,
            out,
            counts: &mut self.counts,
            outlived: &mut self.outlived,
            scratch: &mut self.scratch,
            pool: &mut self.pool,
            copied: &mut self.copied,
            next_chunk: &mut self.next_chunk,
            visited: &self.visited,
            lines: &mut self.lines,
            inbox: &mut self.inbox,
            interpreter: &mut self.interpreter,
            published: &mut self.published,
            receipts: &mut self.receipts,
        }
    }
}

impl Engine {
    /// Starts a turn; `out` is complete once the turn is finished. The driver clears `out` before.
    pub fn turn<'t>(&'t mut self, now: Now, out: &'t mut Outputs) -> Turn<'t> {
        let Self { shared, heartbeats, .. } = self;
        assert!(!self.started || now.mono > shared.now.mono, "time must move between turns");
        shared.copied = 0;
        shared.visited.set(0);
        shared.sessions.begin_turn(now.mono);
        let timing = &shared.config.timing;
        let latest = shared.peers.latest_wall(now, timing.clock_error_ms);
        shared.now = Now { wall: now.wall.min(latest), ..now };
        let ahead = now.wall > latest;
        if core::mem::replace(&mut self.clock_ahead, ahead) != ahead {
            out.events.push(Event::ClockAhead { ahead, wall: now.wall });
        }
        let was_paused = heartbeats.begin_turn(self.wake, now.mono, now.wall, timing);
        if was_paused {
            shared.peers.forget_lags();
            self.clients.note_absence();
        }
        let first = !core::mem::replace(&mut self.started, true);
        Turn::begin(self, out, first)
    }

    /// Lets the next turns pretend that things are scarce, for simulations. Any bits will do, and
    /// 0 ends that.
    #[cfg(feature = "simulation")]
    pub fn pretend_shortages(&mut self, bits: u64) {
        self.shared.shortages = Shortages::new(bits);
    }

    /// The number of this run of the process.
    pub fn boot(&self) -> Boot {
        self.shared.boot
    }

    /// The ring that this engine follows.
    pub fn ring(&self) -> &Arc<Ring> {
        &self.shared.ring
    }

    /// The partitions this engine holds a replica of, in order. Partition 0 may be among them.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.partitions.replicas().map(|replica| replica.base.id)
    }

    /// The partitions that finished in the last turn. No other replica held here has changed.
    pub fn finished(&self) -> &[PartitionId] {
        self.partitions.finished()
    }

    /// The counters since the engine began.
    pub fn counts(&self) -> Counts {
        self.shared.counts
    }

    /// The counters of transactions across partitions.
    pub fn across_counts(&self) -> AcrossCounts {
        self.shared.sessions.tally.across
    }

    /// The shares of this engine's holders of memory, and what they hold.
    pub fn accounts(&self) -> &Accounts {
        &self.shared.accounts
    }

    /// Clients connected to this engine.
    pub fn clients(&self) -> usize {
        self.shared.sessions.count()
    }

    /// The standing of a client.
    pub fn standing(&self, client: ClientId) -> Standing {
        let Shared { sessions, config, now, .. } = &self.shared;
        sessions.client(client).map_or(Standing::Killed, |client| {
            client.standing(self.clients.users.has_admitted(client, config), now.mono)
        })
    }

    /// Whether the first sync of this run has returned. Until then, it talks to no other node.
    pub fn has_begun(&self) -> bool {
        self.shared.begun
    }

    /// Bytes of log on disk.
    pub fn log_bytes(&self) -> u64 {
        self.shared.wal.bytes()
    }

    /// Whether this engine leads any partition, or has yet to confirm messages in channels.
    pub fn leads(&self) -> bool {
        self.partitions.replicas().any(|replica| replica.base.raft().role() == Role::Leader)
            || self.shared.receipts.is_busy()
    }

    /// Whether commands of this engine's clients wait for the leader of a partition.
    pub fn forwards(&self, partition: PartitionId) -> bool {
        self.partitions.get(partition).is_some_and(partitions::Partition::has_commands)
    }

    /// Whether clients that were sent to another node may still be connected, to this or another
    /// engine. See [`Turn::retire`].
    pub fn has_clients_leaving(&self) -> bool {
        let Shared { sessions, config, now, .. } = &self.shared;
        self.clients.router.notices.awaits_clients(sessions, config.engines, now.mono)
    }

    /// The partition and log index of the users that this engine applies, and their
    /// digest. `None`: it does not know them yet, and runs no command that needs rights.
    pub fn users_known(&self) -> Option<((PartitionId, Index), u128)> {
        self.clients.users.known()
    }

    /// Panics if any invariant between turns is broken. The simulator calls it after every turn.
    pub fn check(&self) {
        self.partitions.check();
        // An engine whose disk has failed leaves its partitions as they are.
        if !self.failed {
            self.partitions.replicas().for_each(|replica| replica.base.check());
        }
    }
}

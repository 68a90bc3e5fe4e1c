//! Slows down all disks of a settled cluster.
//!
//! **`SlowIsNotDead`**: however long all syncs take, writes are committed, and a leader that hangs
//! or crashes is replaced within the time of a few syncs. Meanwhile `LeaderStays` demands that a
//! leader which is as slow as its followers keeps its partition.
//!
//! Find: `SlowLeaderResigns`, `HungLeaderStays`, `ElectionIgnoresDisks`.

use driftless_core::config::Fsync;
use driftless_core::ids::Key;
use driftless_core::rng::Rng;
use driftless_core::{Keyspace, NodeId, PartitionId};

use crate::check::restraint::LeaderStays;
use crate::coverage::rare::Rare;
use crate::hardware::queue::{MS, Time};
use crate::world::World;
use crate::world::process::Stop;

/// The syncs of a write: its own, and one that was under way.
const WRITE_SYNCS: u64 = 2;
/// Those of a split vote and another election. Candidates sync first, and then their voters.
const ELECTION_SYNCS: u64 = 4 * WRITE_SYNCS;
/// Those until a disk is clearly slower than the others.
const HANG_SYNCS: u64 = 3;
/// The election timeouts that any step may take besides, for lost messages.
const TIMEOUTS: u64 = 10;

/// Plays this trouble in some runs. Returns whether it did.
pub(super) fn draw_slow_disks(world: &mut World, rng: &mut Rng) -> bool {
    let ring = world.machines.rings.newest();
    let is_possible = ring.row(ring.partitioning().first()).voters().len() > 2
        && !ring.eventual_keyspaces().has(Keyspace(0))
        && world.options.fsync == Fsync::Always;
    let plays = is_possible && rng.chance(1, 3);
    if plays {
        world.slow_down_disks(1_000 * MS + rng.up_to(2_000 * MS));
    }
    plays
}

impl World {
    /// Lets each sync take this long, while the leader of the first partition works, hangs and
    /// crashes.
    pub(crate) fn slow_down_disks(&mut self, sync: Time) {
        let now = self.machines.now;
        let ms = sync / MS;
        self.trace.note(now, format_args!("each sync takes {ms} ms"));
        self.machines.nodes.iter_mut().for_each(|node| node.disk_faults.shortest_sync = sync);
        let partition = self.machines.partitioning().first();
        let client = self.named_client("slow");
        let mut trouble = SlowDisks { world: self, partition, client, sync };
        if let Err(what) = trouble.play() {
            let what = format!("partition {}: {what}; a sync takes {ms} ms", partition.0);
            self.report_violation("SlowIsNotDead", what);
        }
        clients!(self).disconnect_client(client);
        for node in 0..self.machines.nodes.len() {
            let faults = &mut self.machines.nodes[node].disk_faults;
            faults.shortest_sync = 0;
            faults.stalled_until = 0;
            context!(self).hasten_syncs(node);
            self.start(node);
        }
    }
}

/// A cluster with slow disks, and a client that writes to one partition.
struct SlowDisks<'w> {
    world: &'w mut World,
    partition: PartitionId,
    client: usize,
    /// The time of a sync.
    sync: Time,
}

impl SlowDisks<'_> {
    fn play(&mut self) -> Result<(), &'static str> {
        // The first slow sync may depose a leader whose followers have not begun theirs.
        self.write(HANG_SYNCS + ELECTION_SYNCS)?;
        let leader = self.await_leader(None, ELECTION_SYNCS).ok_or("it has no leader")?;
        let stays = (self.partition, NodeId(leader as u32 + 1));
        self.world.leader_stays = LeaderStays::new(vec![stays]);
        self.world.note_handovers();
        let last = self.last_index(leader);
        (0..3).try_for_each(|_| self.write(0))?;
        self.world.leader_stays = LeaderStays::default();
        if self.last_index(leader) == last || self.world.leader(self.partition) != Some(leader) {
            // The cluster refuses this client, or has handed the partition over.
            return Ok(());
        }
        Rare::AllDisksSlow.count();

        self.world.stall_disk(leader, self.time_of(HANG_SYNCS + ELECTION_SYNCS));
        self.send(leader);
        let successor = self.await_leader(Some(leader), HANG_SYNCS + ELECTION_SYNCS);
        successor.ok_or("a leader whose disk hangs is not replaced")?;
        self.world.stall_disk(leader, 0);
        context!(self.world).hasten_syncs(leader);
        self.write(ELECTION_SYNCS)?;

        let leader = self.await_leader(None, ELECTION_SYNCS).ok_or("it has no leader")?;
        self.world.stop(leader, Stop::Killed);
        self.await_leader(Some(leader), ELECTION_SYNCS)
            .ok_or("a crashed leader is not replaced")?;
        self.write(0)
    }

    /// Writes at the leader, and waits for the reply. That may take `further` syncs.
    fn write(&mut self, further: u64) -> Result<(), &'static str> {
        let leader = self.await_leader(None, further).ok_or("it has no leader")?;
        self.send(leader);
        // A new leader first commits the entry that opens its term.
        let client = self.client;
        let max = self.time_of(2 * WRITE_SYNCS + further);
        let until = self.world.machines.now + max;
        let has_reply = self.world.run_while(until, |world| !world.waits(client));
        has_reply.then_some(()).ok_or("a write gets no reply")
    }

    fn send(&mut self, node: usize) {
        let partitioning = self.world.machines.partitioning();
        let is_at_home = |name: &String| {
            let key = Key { keyspace: Keyspace(0), name: name.as_bytes() };
            partitioning.home_of(key) == self.partition
        };
        let key = (0..=u16::MAX).map(|number| format!("slow{number}")).find(is_at_home);
        let key = key.expect("each partition has slots");
        if self.world.connect(self.client, node) {
            clients!(self.world).send_untagged(self.client, &[b"SET", key.as_bytes(), b"1"]);
        }
    }

    /// Waits for a leader other than `former`.
    fn await_leader(&mut self, former: Option<usize>, syncs: u64) -> Option<usize> {
        let partition = self.partition;
        let until = self.world.machines.now + self.time_of(syncs);
        let leader = |world: &World| world.leader(partition).filter(|it| Some(*it) != former);
        self.world.run_while(until, |world| leader(world).is_some());
        leader(self.world)
    }

    fn last_index(&self, node: usize) -> Option<u64> {
        Some(self.world.machines.view(node, self.partition)?.last.0)
    }

    fn time_of(&self, syncs: u64) -> Time {
        syncs * self.sync + TIMEOUTS * self.world.options.timing.election_timeout.0
    }
}

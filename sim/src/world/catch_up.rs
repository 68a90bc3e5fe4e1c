//! Lets a replica catch up under steady writes, for [`crate::check::catches_up`].

use driftless_core::rng::{Rng, Seed};
use driftless_core::{NodeId, PartitionId};

use crate::check::catches_up;
use crate::coverage::rare::Rare;
use crate::draw::stream;
use crate::hardware::disk::Damage;
use crate::hardware::network::Links;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::machines::rngs::Indices as _;
use crate::trace::{Kind, Party, tell};
use crate::workload::padded;
use crate::world::World;
use crate::world::process::Stop;

/// The keys take this many times the log that a leader holds in memory, each with an eighth of it.
const KEYS_TO_LOG: u64 = 32;
const VALUES_IN_LOG: u64 = 8;
/// The writes take this part of a link.
const LINK_PART: u64 = 4;
/// The returning node is silent for longer than an election timeout, after each of these spans.
const PAUSE: Time = 700 * MS;
const BETWEEN_PAUSES: Time = 2 * SECOND;

/// Why a replica is behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Absence {
    /// It has missed fewer bytes than the keys have.
    Short,
    /// It has missed more.
    Long,
    /// It has lost its disk.
    Wipe,
}

/// One client that overwrites the same keys at a fixed rate, and the node that catches up.
struct Trial {
    node: usize,
    client: usize,
    keys: u64,
    value_bytes: u64,
    /// The time between two writes.
    every: Time,
    written: u64,
    /// The headroom on each disk.
    disk: u64,
}

/// Plays a trial if the links of the seed are slow.
pub(super) fn check_catch_up(world: &mut World) {
    if !world.options.has_slow_links() {
        return;
    }
    let rng = &mut Rng::new(Seed::from_number(world.options.seed), stream::CATCH_UP);
    let voters = world.machines.rings.newest().row(world.machines.partitioning().first()).voters();
    let node = voters[rng.index(voters.len())].0 as usize - 1;
    world.catch_up(node, [Absence::Short, Absence::Long, Absence::Wipe][rng.index(3)]);
}

impl World {
    /// Fills the cluster, takes a node away, and judges how it returns.
    pub(crate) fn catch_up(&mut self, node: usize, absence: Absence) {
        self.trace.set_quiet(true);
        let verdict = Trial::begin(self, node).and_then(|mut trial| trial.play(self, absence));
        self.trace.set_quiet(false);
        self.nemesis.disk = None;
        match verdict {
            Ok(()) => tell!(self, Party::node(node), Kind::Engine, "has caught up under writes"),
            Err(what) => self.report_violation(catches_up::NAME, what),
        }
    }
}

impl Trial {
    /// Writes all keys, and fits the disks to them.
    fn begin(world: &mut World, node: usize) -> Result<Self, String> {
        let client = world.named_client("steady");
        world.connect(client, (node + 1) % world.options.nodes);
        let value_bytes = world.options.limits.log_bytes as u64 / VALUES_IN_LOG;
        let every = value_bytes * LINK_PART * MS / world.options.network.bytes;
        let keys = KEYS_TO_LOG * VALUES_IN_LOG;
        let mut trial = Self { node, client, keys, value_bytes, every, written: 0, disk: u64::MAX };
        // Compaction may be anywhere in its cycle when the node returns.
        trial.write(world, keys + world.options.seed % (keys / 2))?;
        let data = |node: usize| -> u64 {
            let views = world.partitions().filter_map(|id| world.machines.view(node, id));
            views.map(|view| view.store().live_memory() as u64).sum()
        };
        // Each engine of a real node has at least 32 segments of room.
        let segments = 4 * world.options.limits.segment_bytes * u64::from(world.options.engines);
        let disk = (0..world.options.nodes).map(data).max().unwrap_or(0) * 3 + segments;
        world.nemesis.disk = Some(disk);
        trial.write(world, keys / 4)?;
        Ok(Self { disk, ..trial })
    }

    fn play(&mut self, world: &mut World, absence: Absence) -> Result<(), String> {
        let node = self.node;
        let name = self.node + 1;
        world.stop(node, Stop::Killed);
        let (missed, lacked) = match absence {
            Absence::Short => (self.keys / 2, self.keys / 2),
            Absence::Long => (self.keys * 3 / 2, self.keys),
            Absence::Wipe => (self.keys / 16, self.keys),
        };
        if absence == Absence::Wipe {
            world.damage_disk(node, Damage::Wiped);
        }
        self.write(world, missed)?;
        let copies = world.copies_of_good_files();
        let begun = world.now();
        world.start(node);
        // The link gains on the writes, except in pauses. A copy may be a quarter of the keys old.
        let needed = lacked * 5 / 4 * self.every / (LINK_PART * 3 / 4 - 1);
        let mut pauses_at = begun + BETWEEN_PAUSES;
        while !self.is_level_after_a_write(world)? {
            if world.now() > begun + 2 * needed + 3 * SECOND {
                let ms = (world.now() - begun) / MS;
                return Err(format!("node {name} does not catch up; it has had {ms} ms"));
            }
            if world.now() >= pauses_at {
                self.pause(world)?;
                pauses_at = world.now() + BETWEEN_PAUSES;
            }
        }
        let copies = world.copies_of_good_files().saturating_sub(copies);
        let held = self.partitions(world).len() as u64;
        let max = if absence == Absence::Short { 0 } else { held };
        Rare::CaughtUpByCopy.count_if(copies > 0);
        if copies > max {
            return Err(format!("node {name} gets too many copies; {copies} instead of {max}"));
        }
        Ok(())
    }

    /// Stops the process for a moment, or breaks its links.
    fn pause(&mut self, world: &mut World) -> Result<(), String> {
        if self.written.is_multiple_of(2) {
            world.pause(self.node);
        } else {
            world.cut(Links::of(self.node, world.options.nodes));
        }
        self.write(world, PAUSE.div_ceil(self.every))?;
        world.heal_links();
        world.resume(self.node);
        Ok(())
    }

    /// Whether the node counts, and has applied what was committed before the next write.
    fn is_level_after_a_write(&mut self, world: &mut World) -> Result<bool, String> {
        let commit = |id| Some((id, world.machines.view(world.leader(id)?, id)?.commit));
        let commits: Option<Vec<_>> = self.partitions(world).into_iter().map(commit).collect();
        self.write(world, 2)?;
        let has = |&(id, commit): &_| {
            world.machines.view(self.node, id).is_some_and(|it| !it.damaged && it.applied >= commit)
        };
        Ok(commits.is_some_and(|commits| commits.iter().all(has)))
    }

    fn write(&mut self, world: &mut World, count: u64) -> Result<(), String> {
        for _ in 0..count {
            let sent = world.now();
            let width = self.value_bytes as usize;
            let key = format!("steady{}", self.written % self.keys);
            self.written += 1;
            world.take_reply(self.client);
            world.send_words(self.client, &["SET", &key, &padded(self.written, width)]);
            let timeout = 2 * world.options.timing.request_timeout.0;
            world.run_while(sent + timeout, |world| !world.waits(self.client));
            let reply = world.last_reply(self.client);
            if reply.as_deref() != Some("OK") {
                return Err(format!("a write fails while a node catches up; it gets {reply:?}"));
            }
            world.run_until(sent + self.every);
            (0..world.options.nodes).try_for_each(|node| self.check_headroom(world, node))?;
        }
        Ok(())
    }

    fn check_headroom(&self, world: &World, node: usize) -> Result<(), String> {
        let name = node + 1;
        let limits = &world.options.limits;
        let threads = world.machines.nodes[node].threads.iter();
        let files: u64 = threads.map(|thread| thread.disk.recorded_bytes()).sum();
        if files > self.disk {
            return Err(format!("the files of node {name} outgrow its disk; {files} bytes"));
        }
        // A follower may also hold a window that it has not applied.
        let max = (2 * limits.log_bytes + limits.peer_bytes / 4) as u64;
        let views = world.partitions().filter_map(|id| world.machines.view(node, id));
        match views.map(|view| view.log_bytes).find(|bytes| *bytes > max) {
            Some(bytes) => Err(format!("the log piles up in node {name}; {bytes} bytes")),
            None => Ok(()),
        }
    }

    /// Those that the node should hold.
    fn partitions(&self, world: &World) -> Vec<PartitionId> {
        let ring = world.machines.rings.newest();
        let node = NodeId(self.node as u32 + 1);
        world.partitions().filter(|id| ring.row(*id).voters().contains(&node)).collect()
    }
}

impl World {
    /// The copies that leaders have begun, without those whose file turned out to be unreadable.
    fn copies_of_good_files(&self) -> u64 {
        let threads = self.machines.nodes.iter().flat_map(|node| &node.threads);
        self.turns.copies.saturating_sub(threads.map(|it| it.reader.bad_snapshots).sum())
    }
}

//! Fills one disk of a settled cluster, for [`crate::check::majority_goes_on`].

use driftless_core::engine::{Judge, Shortfall};
use driftless_core::ids::Key;
use driftless_core::rng::{Rng, Seed};
use driftless_core::{Keyspace, PartitionId};

use crate::check::majority_goes_on;
use crate::coverage::rare::Rare;
use crate::draw::stream;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::machines::rngs::Indices as _;
use crate::trace::{Kind, Party, tell};
use crate::workload::padded;
use crate::world::World;
use crate::world::process::Stop;

/// The keys that are written before the disk is full. After that, each gets one byte more.
const KEYS: u64 = 32;
const VALUE_BYTES: u64 = 2_000;
const DISK: u64 = 3 * KEYS * VALUE_BYTES;
/// Larger than the checkpoint of any run.
const MIN_SEGMENT: u64 = 8 << 10;
/// The time in which all nodes hear of a full disk, and its leaders hand over.
const NOTICED_WITHIN: Time = 2 * SECOND;
const LEVEL_WITHIN: Time = 20 * SECOND;

/// How a full node gets room again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Remedy {
    Space,
    Deletes,
}

/// One client that writes to a partition, and the replica whose disk is full.
struct Trial<'w> {
    world: &'w mut World,
    partition: PartitionId,
    node: usize,
    client: usize,
    /// The hash tag of all keys.
    tag: String,
    written: u64,
    value_bytes: u64,
}

/// Plays a trial in some runs.
pub(super) fn check_full_disk(world: &mut World) {
    let rng = &mut Rng::new(Seed::from_number(world.options.seed), stream::FULL_DISK);
    let ring = world.machines.rings.newest();
    let voters = ring.row(ring.partitioning().first()).voters();
    let is_possible = voters.len() > 2
        && !ring.eventual_keyspaces().has(Keyspace(0))
        && world.machines.is_whole()
        && !world.options.has_slow_links()
        // After a loss of datagrams, `FalseSuspicion` allows no further fault.
        && !world.options.phases.datagram_loss;
    if is_possible && rng.chance(1, 6) {
        let node = voters[rng.index(voters.len())].0 as usize - 1;
        world.fill_disk(node, [Remedy::Space, Remedy::Deletes][rng.index(2)]);
    }
}

impl World {
    /// Fills the disk of a voter of the first partition, and judges how the cluster goes on.
    pub(crate) fn fill_disk(&mut self, node: usize, remedy: Remedy) {
        let partitioning = *self.machines.partitioning();
        let client = self.named_client("spared");
        let partition = partitioning.first();
        let is_at_home = |tag: &String| {
            partitioning.home_of(Key { keyspace: Keyspace(0), name: tag.as_bytes() }) == partition
        };
        let tag = (0..=u16::MAX).map(|number| format!("{{disk{number}}}")).find(is_at_home);
        let tag = tag.expect("each partition has slots");
        let mut trial = Trial {
            world: self,
            partition,
            node,
            client,
            tag,
            written: 0,
            value_bytes: VALUE_BYTES,
        };
        if let Err(what) = trial.play(remedy) {
            self.report_violation(majority_goes_on::NAME, what);
        }
        clients!(self).disconnect_client(client);
        self.limit_disk(node, u64::MAX);
    }
}

impl Trial<'_> {
    fn play(&mut self, remedy: Remedy) -> Result<(), String> {
        // Users, an ack level or tiny queues may keep this client from writing, also with room.
        if !self.writes_in_time(0)
            || clients!(self.world).may_wait_for_all(self.client)
            || !(1..KEYS).all(|key| self.writes_in_time(key))
        {
            return Ok(());
        }
        // The full node would be needed in place of a voter that lags.
        let voters = self.voters();
        let are_level = voters.iter().try_for_each(|it| self.await_level(*it, "with room"));
        // A late command of the operator may have moved the partition meanwhile.
        if self.voters() != voters || !voters.contains(&self.node) {
            return Ok(());
        }
        are_level?;
        let mut judges = self.judges();
        // Whatever expires meanwhile, the keys of the trial keep it full.
        self.world.limit_disk(self.node, DISK);
        tell!(self.world, Party::node(self.node), Kind::Harm, "has a full disk");
        self.world.run_until(self.world.now() + NOTICED_WITHIN);
        self.go_on_without()?;
        Rare::WritesPassedFullDisk.count();
        self.holds_rollout_back(&mut judges)?;
        // Deletes help only a disk that has room for the keys that stay.
        if remedy == Remedy::Deletes && self.has_headroom_for_copy() && 2 * self.data() < DISK {
            (0..KEYS).try_for_each(|key| self.delete(self.node, key))?;
            Rare::DeletesFreedFullDisk.count();
        } else {
            self.lose_others()?;
            self.world.limit_disk(self.node, u64::MAX);
        }
        self.await_level(self.node, "although it could have room")?;
        tell!(self.world, Party::node(self.node), Kind::Engine, "has caught up after a full disk");
        Ok(())
    }

    /// Writes at all nodes in turn, and reads at the full one.
    fn go_on_without(&mut self) -> Result<(), String> {
        let name = self.node + 1;
        let before = self.last_index();
        let voters = self.voters();
        self.value_bytes += 1;
        for key in 0..KEYS {
            self.write(voters[key as usize % voters.len()], key)?;
            let value = self.ask(self.node, &["STRLEN", &self.key(key)]);
            if value != self.value_bytes.to_string() {
                return Err(format!("a full node serves an old value; it says {value:?}"));
            }
        }
        if self.last_index() > before + KEYS / 2 {
            return Err(format!("the log of node {name} grows, although its disk is full"));
        }
        let max = self.world.options.limits.log_bytes as u64;
        let leader = self.world.leader(self.partition);
        let log = leader.and_then(|it| self.world.machines.view(it, self.partition));
        // A log that begins after the entries of the full node is kept for another follower.
        let kept = log.filter(|view| view.before.0 <= self.last_index());
        match kept.filter(|view| view.log_bytes > max.max(2 * VALUE_BYTES)) {
            Some(view) => Err(format!("the log piles up for a full node; {}", view.log_bytes)),
            None => Ok(()),
        }
    }

    /// One for each engine of the node, which has judged it once.
    fn judges(&self) -> Vec<Judge> {
        let judged = |engine| {
            let mut judge = Judge::default();
            judge.judge(engine);
            judge
        };
        self.world.machines.engines_at(self.node).map(judged).collect()
    }

    /// A node that lags for its full disk must not pass for one that has caught up.
    fn holds_rollout_back(&mut self, judges: &mut [Judge]) -> Result<(), String> {
        let mut lags = |world: &World| {
            let verdicts = world.machines.engines_at(self.node).zip(&mut *judges);
            let mut verdicts = verdicts.map(|(engine, judge)| judge.judge(engine));
            verdicts.find(|it| it.shortfalls.contains(&(self.partition, Shortfall::Lagging)))
        };
        self.world.run_until(self.world.now() + SECOND);
        let has_lagged = lags(self.world).is_some();
        self.world.run_until(self.world.now() + SECOND / 2);
        if has_lagged && lags(self.world).is_some_and(|verdict| verdict.has_caught_up) {
            return Err(format!("node {} stays ready, though it is full and lags", self.node + 1));
        }
        Ok(())
    }

    /// A leader that spares the full node, although it needs it, still answers in time.
    fn replies_without_majority(&mut self, leader: usize) -> Result<(), String> {
        let view = self.world.machines.view(leader, self.partition);
        if view.is_none_or(|view| view.spared().next().is_none()) {
            return Ok(());
        }
        Rare::FullDiskAwaited.count();
        for command in ["DEL", "STRLEN"] {
            let reply = self.ask(leader, &[command, &self.key(0)]);
            if reply.parse::<u64>().is_err() && !reply.contains("CLUSTERDOWN") {
                return Err(format!(
                    "{command} gets no fitting answer beside a full disk; {reply:?}"
                ));
            }
        }
        Ok(())
    }

    /// Stops followers until the full one is needed, and starts them again.
    fn lose_others(&mut self) -> Result<(), String> {
        let voters = self.voters();
        let leader = self.world.leader(self.partition);
        let Some(leader) = leader.filter(|_| self.world.options.nodes == voters.len()) else {
            return Ok(());
        };
        let others = voters.iter().copied().filter(|it| ![leader, self.node].contains(it));
        let lost: Vec<_> = others.take((voters.len() - 1) / 2).collect();
        let can_catch_up = self.has_headroom_for_copy() && self.has_usual_segments();
        if !can_catch_up {
            // It now lacks more than a leader sends to a full disk in any case.
            (KEYS..4 * KEYS).try_for_each(|key| self.write(leader, key))?;
        }
        let before = self.last_index();
        for node in &lost {
            self.world.stop(*node, Stop::Killed);
        }
        self.world.run_until(self.world.now() + 2 * NOTICED_WITHIN);
        let refusal = self.set(leader, 0);
        let deleted = if can_catch_up {
            self.delete_when_level(leader, before)
        } else {
            self.replies_without_majority(leader)
        };
        for node in lost {
            self.world.start(node);
        }
        self.world.run_until(self.world.now() + 2 * NOTICED_WITHIN);
        if !refusal.contains("OOM") {
            return Err(format!("a write that needs a full disk is not refused; {refusal:?}"));
        }
        Rare::FullDiskNeeded.count_if(can_catch_up);
        deleted
    }

    /// The full node is needed, and must have begun to catch up from the index `before`. A delete
    /// can commit only once it has all entries.
    fn delete_when_level(&mut self, leader: usize, before: u64) -> Result<(), String> {
        if self.last_index() > before {
            self.await_level(self.node, "although it is needed")?;
        }
        self.delete(leader, 0)
    }

    fn await_level(&mut self, node: usize, when: &str) -> Result<(), String> {
        let id = self.partition;
        let commit = |world: &World| Some(world.machines.view(world.leader(id)?, id)?.commit);
        let is_level = |world: &World| {
            let own = world.machines.view(node, id).map(|view| view.applied);
            own.zip(commit(world)).is_some_and(|(own, commit)| own >= commit)
        };
        // The leader may not have heard of the last commit yet.
        self.world.run_until(self.world.now() + 100 * MS);
        let applied = |world: &World| world.machines.view(node, id).map(|view| view.applied);
        // With tiny messages, each entry takes a round trip.
        loop {
            let before = applied(self.world);
            if self.world.run_while(self.world.now() + LEVEL_WITHIN, is_level) {
                return Ok(());
            }
            if applied(self.world) <= before {
                return Err(format!("node {} stays behind, {when}", node + 1));
            }
        }
    }

    /// Whether a write succeeds, far from the end of the request timeout. `ErrorFits` judges its
    /// error.
    fn writes_in_time(&mut self, key: u64) -> bool {
        let until = self.world.now() + self.world.options.timing.request_timeout.0 / 2;
        self.set(self.node, key) == "OK" && self.world.now() < until
    }

    fn write(&mut self, at: usize, key: u64) -> Result<(), String> {
        match self.set(at, key) {
            reply if reply == "OK" => Ok(()),
            reply => Err(format!("a write fails, although a majority has room; {reply:?}")),
        }
    }

    fn set(&mut self, at: usize, key: u64) -> String {
        self.written += 1;
        self.ask(at, &["SET", &self.key(key), &padded(self.written, self.value_bytes as usize)])
    }

    fn delete(&mut self, at: usize, key: u64) -> Result<(), String> {
        match self.ask(at, &["DEL", &self.key(key)]) {
            reply if reply.parse::<u8>().is_ok() => Ok(()),
            reply => Err(format!("a delete fails beside a full disk; {reply:?}")),
        }
    }

    fn ask(&mut self, at: usize, words: &[&str]) -> String {
        let world = &mut *self.world;
        let client = self.client;
        world.take_reply(client);
        if world.connect(client, at) {
            world.send_words(client, words);
            let until = world.now() + 2 * world.options.timing.request_timeout.0;
            world.run_while(until, |world| !world.waits(client));
        }
        world.last_reply(client).unwrap_or_default()
    }

    fn key(&self, number: u64) -> String {
        format!("{}{number}", self.tag)
    }

    fn voters(&self) -> Vec<usize> {
        let voters = self.world.machines.rings.newest().row(self.partition).voters();
        voters.iter().map(|node| node.0 as usize - 1).collect()
    }

    fn last_index(&self) -> u64 {
        self.world.machines.view(self.node, self.partition).map_or(0, |view| view.last.0)
    }

    /// Bytes of the keys of the full node.
    fn data(&self) -> u64 {
        self.world.machines.engines_at(self.node).map(|engine| engine.usage().data).sum()
    }

    /// Each segment begins with a checkpoint. Tiny ones make a log several times as large as its
    /// leader expects, and it fills the disk.
    fn has_usual_segments(&self) -> bool {
        let config = self.world.machines.engine_config(self.node, 0, &self.world.options);
        config.limits.segment_bytes >= MIN_SEGMENT
    }

    /// The files of a run may be larger than the whole disk of the trial.
    fn has_headroom_for_copy(&self) -> bool {
        let threads = self.world.machines.nodes[self.node].threads.iter();
        let files: u64 = threads.map(|thread| thread.disk.recorded_bytes()).sum();
        files + self.data() <= DISK - DISK / 8
    }
}

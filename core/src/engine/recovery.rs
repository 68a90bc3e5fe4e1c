//! Makes an engine from files. It does no I/O itself: the driver gives it the bytes.

use alloc::collections::BTreeMap;
use alloc::string::ToString as _;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::Cell;
use core::task::Poll;

use crate::budget::{Accounts, Holder};
use crate::bytes::BufferPool;
use crate::command::Interpreter;
use crate::command::connection::Settings;
use crate::config::EngineConfig;
use crate::context::{Counts, Shortages};
use crate::engine::clients::Clients;
use crate::engine::defrag::Defrag;
use crate::engine::disk::Disk;
use crate::engine::inbound::Inbound;
use crate::engine::large_items::LargeItems;
use crate::engine::loading::{Loaded, Loading};
use crate::engine::meter::Meter;
use crate::engine::only_copies::OnlyCopies;
use crate::engine::partitions::rebalance::Strays;
use crate::engine::partitions::verify::Verifying;
use crate::engine::partitions::{Partition, Partitions};
use crate::engine::peers::heartbeats::Heartbeats;
use crate::engine::ring::planner::Planner;
use crate::engine::ring::{RingFollower, record};
use crate::engine::users::users_copy::UsersCopy;
use crate::engine::{Engine, Shared, eventual};
use crate::ids::{Boot, Epoch, NodeId, PartitionId, Term};
use crate::message::Lines;
use crate::outputs::{FileId, Outputs};
use crate::peers::{OwnBoots, Peers};

use crate::replica::{Replica, Restore};
use crate::ring::{Member, Ring};
use crate::rng::{Rng, Seed};
use crate::session::Sessions;
use crate::store::Store;
use crate::time::Now;
use crate::wal::{
    Beginning, FileContent, Identity, MARK_DELAY, Outline, Recovered, RecoveredPartition, Scans,
    Wal, WalError, WalRecovery,
};

/// Turns files into an engine; an empty listing makes one that has never run. It builds the keys
/// while it reads, so it needs little more memory than they do.
#[derive(Debug)]
pub struct Recovery {
    config: EngineConfig,
    /// The ring of the founders, for a disk that has none.
    first: Ring,
    me: Member,
    seed: Seed,
    wal: WalRecovery,
    /// The ring that the engine begins with, once the disk has shown whether it has one.
    begins_with: Option<Ring>,
    loaded: Loaded,
    /// Whether a loss is accepted, and the ring is not known yet.
    salvages_all: bool,
}

impl Recovery {
    /// Takes the names and sizes of all files in the directory, and decides which to read. The
    /// engine follows the ring on its disk, or else `first`. It asks to be a member as `me`.
    pub fn new(
        mut config: EngineConfig,
        (first, me): (Ring, Member),
        seed: Seed,
        listing: &[(FileId, u64)],
    ) -> Self {
        let identity = Identity {
            cluster: config.cluster,
            node: config.node,
            engine: config.engine,
            engines: config.engines,
        };
        config.salvages |= config.accept_loss;
        let mut wal = WalRecovery::new(identity, config.limits.segment_bytes, listing);
        wal.synced_end = config.synced_end;
        let wal = if config.salvages { wal.salvaging() } else { wal };
        let loaded = Loaded::default();
        let salvages_all = config.salvages;
        Self { config, first, me, seed, wal, begins_with: None, loaded, salvages_all }
    }

    /// Reads only terms and votes, for [`Recovery::hard_states`]. `earlier`: the result of an
    /// earlier reading of the same log, which has only grown since.
    #[must_use]
    pub fn hard_states_only(self, earlier: Scans) -> Self {
        Self { wal: self.wal.hard_states_only(earlier), ..self }
    }

    /// Reads no bytes of entries, for [`Recovery::outlines`]. `earlier`: as for
    /// [`Recovery::hard_states_only`].
    #[must_use]
    pub fn outlines_only(self, earlier: Scans) -> Self {
        Self { wal: self.wal.outlines_only(earlier), ..self }
    }

    /// Takes the keys from which the snapshot of a partition has just been written, so that it need
    /// not build them again. They are still compared with the digest in that snapshot.
    pub fn take_over(&mut self, id: PartitionId, store: Store) {
        let Self { config, first, loaded, .. } = self;
        let restore = Restore::new(id, config, first).within(&config.budget, config, first);
        let restore = restore.with_keys(store);
        loaded.gauge.keys += restore.memory();
        let earlier = loaded.consensus.insert(id, restore);
        assert!(earlier.is_none(), "no file of the partition has been read");
    }

    /// Stops building keys once they take more than `bytes`. The driver then feeds the remaining
    /// files, and reports [`Recovery::needed_for_keys`] instead of calling [`Recovery::finish`].
    pub fn limit_keys(&mut self, bytes: usize) {
        self.loaded.gauge.limit = Some(bytes);
    }

    /// Bytes of the keys that are built so far, and of long runs of entries that wait for a leader.
    pub fn key_bytes(&self) -> usize {
        self.loaded.gauge.keys
    }

    /// The part of [`Recovery::key_bytes`] that is in entries, such as the parts of a large write.
    /// Applying them takes several times as much.
    pub fn waiting_bytes(&self) -> usize {
        self.loaded.consensus.values().map(Restore::waiting_bytes).sum()
    }

    /// Moves all values that are built so far. A replay leaves the same gaps in the heap that the
    /// running node had to close.
    pub fn defragment(&mut self) {
        self.loaded.defragment();
    }

    /// An estimate of the bytes of all keys, if they exceed [`Recovery::limit_keys`].
    pub fn needed_for_keys(&self) -> Option<usize> {
        self.loaded.gauge.needed()
    }

    /// The next file to feed, if any.
    pub fn wants(&self) -> Option<FileId> {
        self.wal.wants()
    }

    /// Takes the content of the file in [`Recovery::wants`]; `None` if nothing of it can be read.
    pub fn feed<'f>(&mut self, file: impl Into<FileContent<'f>>) -> Result<(), WalError> {
        self.feed_chunk(file, true)
    }

    /// Takes the next chunk of that file, of any size. [`FileContent::unreadable`] counts from the
    /// start of the chunk. Snapshots are loaded piece by piece; a segment is put together first.
    pub fn feed_chunk<'f>(
        &mut self,
        chunk: impl Into<FileContent<'f>>,
        is_last: bool,
    ) -> Result<(), WalError> {
        // Outlines build no keys.
        if self.begins_with.is_none() && self.wal.may_load() {
            self.begins_with = self.first_ring();
            if let Some(ring) = &self.begins_with {
                self.loaded.withheld = OnlyCopies::of(self.config.node, ring, &self.wal).with_gap;
            }
        }
        let Self { config, wal, begins_with, loaded, .. } = self;
        let budget = &config.budget;
        let loading = &mut Loading { config, budget, ring: begins_with.as_ref(), loaded };
        wal.feed_chunk(&chunk.into(), is_last, loading)?;
        if self.salvages_all {
            self.spare_shared_partitions();
        }
        Ok(())
    }

    /// Once the ring is known, limits salvage to what no other node can repair. Half a snapshot
    /// would pass for a whole copy, and the log would go on from entries behind a gap.
    fn spare_shared_partitions(&mut self) {
        let Some(ring) = self.first_ring() else { return };
        self.salvages_all = false;
        let me = self.config.node;
        let only_copies = OnlyCopies::of(me, &ring, &self.wal).all;
        for (id, _) in ring.rows().filter(|(id, _)| !ring.is_eventual(*id)) {
            if !ring.votes_alone(me, id) && !only_copies.contains(&id) {
                self.wal.spare(id);
            }
        }
    }

    /// The ring on the disk, or else the given one: there is none yet, or damage has destroyed it.
    /// `None` while the disk may still show one.
    fn first_ring(&self) -> Option<Ring> {
        let Poll::Ready(chunk) = self.wal.ring_chunk() else { return None };
        let own = chunk.and_then(|chunk| Ring::decode(chunk).ok());
        Some(own.unwrap_or_else(|| self.first.clone()))
    }

    /// The term and vote of each partition in the log; other partitions have none. Also returns the
    /// scans, for reading the log again after it has grown.
    pub fn hard_states(self) -> (BTreeMap<PartitionId, (Term, Option<NodeId>)>, Scans) {
        self.wal.hard_states()
    }

    /// An outline of each partition in the log. Also returns the scans, for reading the log again
    /// after it has grown.
    pub fn outlines(self) -> (BTreeMap<PartitionId, Outline>, Scans) {
        self.wal.outlines()
    }

    /// Makes the engine. `out` gets its first writes and events. The driver takes the first turn at
    /// once.
    pub fn finish(mut self, now: Now, out: &mut Outputs) -> Result<Engine, WalError> {
        assert!(self.needed_for_keys().is_none(), "an engine has all its keys");
        let ring =
            self.begins_with.take().or_else(|| self.first_ring()).expect("all files are fed");
        let only_copies = OnlyCopies::of(self.config.node, &ring, &self.wal);
        let Self { config, first, me, seed, wal, mut loaded, .. } = self;
        let mut rng = Rng::new(seed, 1);
        let begin = Beginning {
            salt: rng.bits() as u32,
            peers: first.row(first.partitioning().first()).target.len() > 1,
            fsync: config.fsync,
            sync_every: config.timing.sync_every,
        };
        let (mut found, mut wal) = wal.finish(begin);
        wal.delay_marks(MARK_DELAY);
        wal.flush(now.mono, &mut out.disk);
        out.events.append(&mut found.events);
        let users = UsersCopy::recover(&mut found);
        let mut leftovers = if config.salvages {
            only_copies.await_ring((config.node, &ring), (&mut found, &loaded), &out.events)
        } else if let Some(id) = only_copies.lost(&found, &out.events) {
            return Err(WalError::Lost(id));
        } else {
            BTreeMap::new()
        };
        let mut partitions = eventual::recover(
            &ring,
            (&mut found, loaded.eventual),
            (&config, wal.boot(), &mut rng),
            &mut out.events,
        )?;
        for (id, _) in ring.rows().filter(|(id, _)| !ring.is_eventual(*id)) {
            if id.engine(config.engines) != config.engine || leftovers.contains_key(&id) {
                continue;
            }
            let own = own_replica(id, config.node, &ring, &mut found);
            let mut replica = own.map(|own| match loaded.consensus.remove(&id) {
                Some(restore) => restore.finish(&own, &config, &ring, now),
                None => Replica::recover(id, &config, &ring, &own, now),
            });
            if let Some(replica) = &mut replica {
                replica.base.note_damaged_files(&out.events);
                if replica.base.is_lost(&config, &ring) {
                    return Err(WalError::Lost(id));
                }
                if !replica.base.raft().is_salvaged() {
                    out.events.extend(replica.loss().map(|loss| loss.event(id)));
                }
            }
            partitions.extend(replica.map(|replica| Partition::new(id, Some(replica))));
        }
        partitions.sort_by_key(|partition| partition.id);
        found.partitions.retain(|id, own| *id != PartitionId::RING_COPY && own.was_used());
        leftovers.append(&mut found.partitions);
        let mut follower = RingFollower::new(me, leftovers, only_copies.known_at);
        // A record that release 0.7 wrote lacks the epoch of an only copy.
        let (_, term) = follower.record_of(&ring);
        let is_unrecorded = record::only_copy_at(term) > only_copies.known_at;
        if (config.salvages || is_unrecorded) && ring.epoch() > Epoch(0) {
            follower.save_again(ring.clone());
        }
        Ok(assemble(config, (ring, follower, users), rng, partitions, wal, now))
    }
}

/// What the disk has of a replica; `None` if the engine starts without it.
fn own_replica(
    id: PartitionId,
    me: NodeId,
    ring: &Ring,
    found: &mut Recovered,
) -> Option<RecoveredPartition> {
    let holds = ring.holds(me, id);
    if let Some(own) = found.partitions.remove(&id) {
        // The ring here may be older than the replica. Even an empty replica may be needed for a
        // majority, and a new one could not vote.
        // Nor would a new one know that damaged files still hold keys.
        let has_remains = ring.epoch() == Epoch(0) && own.hard_state.0 > Term(0);
        return (holds || own.has_data() || !own.damaged || has_remains).then_some(own);
    }
    // A partition without any data may have lost all of it. If the log would not record that, the
    // engine creates the replica later.
    let new = ring.row(id).is_new() && ring.holds_alone(me, id);
    let unmarked = !found.damaged && !new;
    (holds && !unmarked).then(|| RecoveredPartition { damaged: found.damaged, ..<_>::default() })
}

fn assemble(
    config: EngineConfig,
    (ring, follower, users): (Ring, RingFollower, UsersCopy),
    rng: Rng,
    partitions: Vec<Partition>,
    wal: Wal,
    now: Now,
) -> Engine {
    let EngineConfig { budget, shares_from, .. } = config;
    let settings = settings(&config);
    // The first turn chooses the neighbours.
    let mut peers = Peers::new([].into_iter(), now.mono);
    let mut replicas = partitions.iter().filter_map(|partition| partition.replica.as_ref());
    let is_substitute = replicas.all(|replica| replica.base.raft().damaged());
    peers.own_boots = OwnBoots::new(wal.previous_boot(), is_substitute);
    peers.recall_boots(wal.own_boots(), wal.note_on_boots());
    let mut engine = Engine {
        partitions: Partitions::new(partitions),
        heartbeats: Heartbeats::new(now.wall),
        ring: follower,
        planner: Planner::default(),
        strays: Strays::default(),
        verifying: Verifying::default(),
        disk: Disk::default(),
        meter: Meter::default(),
        defrag: Defrag::default(),
        inbound: Inbound::default(),
        large_items: LargeItems::default(),
        ahead: crate::resp::ArgsBuffer::default(),
        clients: Clients::new(&config, settings, users, now.mono),
        clock_ahead: false,
        started: false,
        wake: now.mono,
        failed: false,
        shared: Shared {
            boot: wal.boot(),
            begun: false,
            outlived: Boot(0),
            now,
            peers,
            wal,
            sessions: Sessions::default(),
            rng,
            counts: Counts::default(),
            scratch: Vec::new(),
            pool: BufferPool::up_to(budget.spare_buffer()),
            copied: 0,
            next_chunk: now.mono,
            ring: Arc::new(ring),
            visited: Cell::new(0),
            lines: Lines::with_pool(BufferPool::up_to(budget.spare_buffer())),
            inbox: Vec::new(),
            interpreter: Interpreter::within(budget.share(Holder::Scripts)),
            published: Vec::new(),
            receipts: <_>::default(),
            read_queue: <_>::default(),
            shortages: Shortages::default(),
            accounts: Accounts::new(budget),
            config,
        },
    };
    engine.shared.sessions.channels.shared.from = shares_from;
    engine
}

/// The settings that CONFIG shows at first.
fn settings(config: &EngineConfig) -> Settings {
    let mut settings = Settings::default();
    settings.define("proto-max-bulk-len", &config.limits.command_bytes.to_string());
    settings.define("appendfsync", config.fsync.in_redis_words());
    settings.define("io-threads", &config.engines.to_string());
    settings.define("port", &config.server.port.to_string());
    for (name, value) in &config.server.settings {
        settings.define(name, value);
    }
    if let Some(clients) = &config.clients {
        settings.set_clients(clients);
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ClusterId;
    use crate::placement::{Placement, Site};
    use crate::ring::Change;
    use crate::time::{Instant, WallTime};

    fn ring_of_three() -> Ring {
        let sites = [1, 2, 3].map(|id| Site { node: NodeId(id), weight: 100, zone: 0 });
        let founders = sites.iter().map(|site| Member::new(site.node)).collect();
        Ring::found(&Placement::first(&sites, 1, 3), founders, <_>::default())
    }

    #[test]
    fn an_empty_replica_does_not_take_a_target_for_its_voters() {
        let mut ring = ring_of_three();
        let id = PartitionId(1);
        let me = NodeId(1);
        let targets = [(id, [me].into())].into();
        ring.apply(&Change::Plan { epoch: Epoch(0), away: Vec::new(), targets });
        let config = EngineConfig::new(ClusterId(7), me);
        let now = Now { mono: Instant(1), wall: WallTime(1) };
        let replica = Replica::recover(id, &config, &ring, &RecoveredPartition::default(), now);
        assert_eq!(replica.base.raft().config().voters.len(), 3);
    }

    #[test]
    fn an_empty_replica_that_may_vote_outlasts_an_old_ring() {
        let ring = ring_of_three().for_newcomer();
        let id = PartitionId(1);
        for damaged in [false, true] {
            let partitions = [(id, RecoveredPartition { damaged, ..<_>::default() })].into();
            let mut found = Recovered { partitions, events: Vec::new(), damaged: true };
            assert_eq!(own_replica(id, NodeId(1), &ring, &mut found).is_some(), !damaged);
        }
    }
}

//! Makes a replica from the data on disk. If damaged data has no copy on another node, the replica
//! goes on without it only if its operator allows that.
//!
//! * `replay`: applies committed entries before the first turn.
//! * `offline`: reads the keys of a partition without an engine.
//! * `rewrite`: writes a replica into a new log, after its files were lost.
//! * `users`: whether the disk may have users.

pub(crate) mod offline;
mod replay;
mod rewrite;
mod users;

use alloc::vec::Vec;

use crate::budget::{Budget, Holder};
use crate::bytes::Malformed;
use crate::command::Interpreter;
use crate::config::EngineConfig;
use crate::entry::{self, Kind};
use crate::event::Event;
use crate::headroom::SPARE_PART;
use crate::ids::{Epoch, Index, PartitionId, Term};
use crate::message::EntryId;
use crate::quorum::{Config, Configs};
use crate::raft::{Log, Raft, Start};
use crate::replica::base::Base;
use crate::replica::read::changes;
use crate::replica::snapshot::format::Snapshot;
use crate::replica::{Replica, verify};
use crate::ring::Ring;
use crate::store::{Pass, Store};
use crate::time::{Now, Stamp};
use crate::wal::{Entries, LoggedEntry, RecoveredPartition};

/// The data that damage has destroyed, without a copy on another node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Loss {
    /// Entries of the log.
    pub(crate) entries: u64,
    /// Chunks of the snapshot.
    pub(crate) chunks: u32,
    /// The last entry that is left. Until a snapshot contains it, the next start needs the entries
    /// behind the damaged part too.
    pub(crate) last: Index,
}

impl Loss {
    pub(crate) fn event(self, partition: PartitionId) -> Event {
        Event::LossAccepted { partition, entries: self.entries, chunks: self.chunks }
    }

    /// Its size in entries. Each of `all_chunks` stands for its share of those in the snapshot.
    fn in_entries(self, snapshot: Index, all_chunks: u32) -> u64 {
        self.entries + snapshot.0.div_ceil(all_chunks.max(1).into()) * u64::from(self.chunks)
    }
}

/// A log during recovery.
#[derive(Debug)]
struct Reading {
    log: Log,
    configs: Configs,
    stamp: Stamp,
}

impl Reading {
    /// An empty log that continues a snapshot.
    fn after(index: Index, term: Term, snapshot: &Snapshot) -> Self {
        let log = Log::after_snapshot(EntryId { term, index }, snapshot.lineage.clone());
        let configs = Configs::new(index, snapshot.config.clone());
        Self { log, configs, stamp: snapshot.stamp }
    }

    /// Appends an entry, unless it cannot be read.
    fn add(&mut self, term: Term, bytes: &[u8]) -> Result<(), Malformed> {
        verify(bytes)?;
        self.stamp = self.stamp.max(entry::decode(bytes)?.stamp);
        let index = self.log.append(term, 0, bytes);
        if let Some(config) = entry::config_of(bytes) {
            self.configs.append(index, config);
        }
        Ok(())
    }

    /// Adds entries with gaps between them. Empty entries fill the gaps, so that each entry keeps
    /// its index. Returns the number of missing entries.
    fn add_with_gaps(&mut self, entries: &Entries) -> u64 {
        let mut missing = 0;
        let mut nothing = Vec::new();
        for (term, index, bytes) in entries.iter() {
            while self.log.last().next() < index {
                entry::begin(&mut nothing, Kind::Open, self.stamp);
                self.log.append(term, 0, &nothing);
                missing += 1;
            }
            // An unreadable entry leaves a gap, which the next one fills.
            let _ = self.add(term, bytes);
        }
        missing
    }
}

/// A replica while recovery reads its snapshot, and then its entries.
#[derive(Debug)]
pub(crate) struct Restore {
    id: PartitionId,
    /// The voters while neither snapshot nor log has any.
    settings: Config,
    /// The keys before the first entry of `reading`.
    state: Snapshot,
    reading: Reading,
    interpreter: Interpreter,
    /// The number of chunks so far, and the last entry of the snapshot.
    chunks: u32,
    snapshot: Index,
    /// Whether `state` has had the keys of the snapshot from the beginning.
    has_keys: bool,
    /// Bytes of entries that stay in memory, and of the history of changes.
    log_bytes: u64,
    changes_bytes: usize,
    /// See [`changes::History::limit_spare_memory`].
    spare_bytes: usize,
    /// Whether the ring gives the partition no other replica.
    is_alone: bool,
    /// Whether bytes with the right checksum made no sense, or entries are missing.
    damaged: bool,
    corrupt: bool,
    loss: Loss,
}

impl Restore {
    pub(crate) fn new(id: PartitionId, config: &EngineConfig, ring: &Ring) -> Self {
        // An empty log goes by the last known voters. A new target could elect an empty leader.
        let row = ring.row(id);
        let settings = Config::of(row.voters());
        let engines = usize::from(config.engines.max(1));
        let beside = (ring.partitioning_of(id).partitions() as usize).div_ceil(engines);
        // A follower keeps as much while it serves, for replicas that lag.
        let log_bytes = config.limits.log_bytes / 4;
        let log_bytes =
            if ring.holds_alone(config.node, id) { log_bytes / beside } else { log_bytes };
        let state = Snapshot::empty(config, settings.clone());
        Self {
            id,
            reading: Reading::after(Index(0), Term(0), &state),
            interpreter: Interpreter::default(),
            settings,
            state,
            chunks: 0,
            snapshot: Index(0),
            has_keys: false,
            log_bytes: log_bytes as u64,
            changes_bytes: config.limits.changes_bytes / beside,
            spare_bytes: usize::MAX,
            is_alone: ring.holds_alone(config.node, id),
            damaged: false,
            corrupt: false,
            loss: Loss::default(),
        }
    }

    /// Keeps no more entries and changes than a follower does while it serves within a budget.
    pub(crate) fn within(mut self, budget: &Budget, config: &EngineConfig, ring: &Ring) -> Self {
        if budget.process().is_some() {
            let all = ring.partitioning_of(self.id).partitions() as usize;
            let copies = all * ring.row(self.id).nodes().count();
            let here = copies.div_ceil(ring.nodes().count().max(1)).max(config.engines.into());
            self.spare_bytes = budget.share(Holder::Keys) / SPARE_PART as usize / here.max(1);
            self.log_bytes = self.log_bytes.min(self.spare_bytes as u64);
        }
        self
    }

    /// Begins with the keys of its snapshot, and so needs only the header of that.
    pub(crate) fn with_keys(mut self, store: Store) -> Self {
        self.state.store = store;
        self.has_keys = true;
        self
    }

    /// Bytes of the keys so far, and of the entries that wait beyond the usual length of a log.
    pub(crate) fn memory(&self) -> usize {
        self.state.store.live_memory() + self.waiting_bytes()
    }

    /// Bytes of those entries.
    pub(crate) fn waiting_bytes(&self) -> usize {
        self.reading.log.bytes().saturating_sub(self.log_bytes) as usize
    }

    pub(crate) fn defragment(&mut self, pass: &mut Pass) {
        self.state.store.defragment(None, pass);
    }

    /// Takes the next chunk of the snapshot. An unreadable one is empty.
    pub(crate) fn add_chunk(&mut self, chunk: &[u8]) {
        let is_known = self.has_keys && self.chunks > 0;
        if chunk.is_empty() {
            self.loss.chunks += 1;
            self.state.store.lose_chunk();
        } else if !self.damaged && !is_known {
            self.damaged = self.state.add(self.chunks, chunk).is_err();
        }
        self.chunks += 1;
    }

    /// The snapshot is complete, and ends at this entry.
    pub(crate) fn end_snapshot(&mut self, index: Index, term: Term, config: &EngineConfig) {
        self.damaged |= !self.state.store.is_loaded();
        if self.damaged {
            self.state = Snapshot::empty(config, self.settings.clone());
            return;
        }
        self.corrupt = !self.state.has_right_keys();
        self.snapshot = index;
        self.reading = Reading::after(index, term, &self.state);
    }

    /// Takes the next entry. Applies the oldest committed ones if the log grows long.
    pub(crate) fn add_entry(&mut self, entry: LoggedEntry<'_>, config: &EngineConfig) {
        let Self { reading, state, interpreter, .. } = self;
        let follows = entry.index == reading.log.last().next();
        if !follows || reading.add(entry.term, entry.bytes).is_err() {
            self.damaged = true;
            return;
        }
        // The records of release 0.1 name no committed entry. A sole voter commits all that it has.
        let is_sole = self.is_alone && reading.configs.current().is_alone();
        let committed = match entry.committed {
            Index(0) if is_sole => entry.index.previous(),
            known => known,
        };
        while reading.log.bytes() > self.log_bytes {
            if reading.log.before() == self.snapshot {
                changes::remember_after(self.snapshot, self.changes_bytes, &mut state.store);
                state.store.limit_changes(self.spare_bytes.max(changes::MIN_BYTES));
            }
            if !replay::advance(state, interpreter, &mut reading.log, committed, config) {
                break;
            }
        }
    }

    /// The replica. `found` has the rest of what the disk knows.
    pub(crate) fn finish(
        self,
        found: &RecoveredPartition,
        config: &EngineConfig,
        ring: &Ring,
        now: Now,
    ) -> Replica {
        let Self { id, state, mut reading, snapshot, mut loss, .. } = self;
        let mut damaged = self.damaged || found.damaged;
        // If other nodes can repair the partition, they have to.
        let alone = ring.holds_alone(config.node, id) && reading.configs.current().is_alone();
        // Recovery keeps the chunks of a snapshot only if it had to salvage them.
        let has_holes = !found.beyond.is_empty()
            || found.snapshot.as_ref().is_some_and(|(.., chunks)| !chunks.is_empty());
        let is_salvaged = has_holes && !alone && ring.votes_alone(config.node, id);
        let has_no_other_copy = alone || is_salvaged;
        let given_up = damaged && config.salvages && has_no_other_copy;
        if given_up {
            loss.entries = reading.add_with_gaps(&found.beyond);
            // A salvaged copy is saved only once it has won an election, and so added an entry.
            loss.last = if is_salvaged { reading.log.last().next() } else { reading.log.last() };
            damaged = is_salvaged;
        }
        let Reading { log, configs, .. } = reading;
        let me = config.node;
        let now = now.mono;
        let applied = log.before();
        let hard_state = found.hard_state;
        let vote_floor = found.vote_floor;
        let start = Start { partition: id, me, hard_state, vote_floor, log, configs, damaged, now };
        let mut raft = Raft::new(start);
        raft.may_be_new = ring.row(id).is_new();
        let history = changes::History::new(self.changes_bytes, self.spare_bytes);
        let mut replica = Replica::with(id, raft, state, history, now);
        replica.base.log_clock.replace(replica.base.last_stamp(), now);
        if applied == snapshot {
            replica.history.begin(snapshot, &mut replica.base.store);
        } else {
            replica.scrub.note_change(applied);
        }
        replica.touched.note_all(replica.base.raft.log.last());
        replica.scrub.set_corrupt(&mut replica.base, self.corrupt);
        if given_up {
            replica.accept_loss(loss, snapshot);
            if is_salvaged {
                replica.base.raft.begin_salvage(loss.in_entries(snapshot, self.chunks));
            }
        } else {
            replica.base.raft.recall_commit(found.commit);
        }
        replica
    }
}

impl Base {
    /// Whether data is damaged that no other node has.
    pub(crate) fn is_lost(&self, config: &EngineConfig, ring: &Ring) -> bool {
        // A replica that the ring has created counts as damaged until its bootstrap is on disk.
        let new = self.raft.is_unborn() && ring.epoch() > Epoch(0);
        let me = config.node;
        let members = self.raft.config();
        let is_alone = ring.holds_alone(me, self.id) && members.is_alone();
        // The receivers of a move may have nothing yet, and a start drops all behind the damage.
        let is_source = ring.votes_alone(me, self.id) && members.voters == [me];
        let drops_data = is_source && self.raft.has_damaged_files && !config.salvages;
        let has_no_other_copy = is_alone || drops_data;
        // A salvaged replica has accepted its loss, and only waits for an election.
        let is_salvaged = self.raft.is_salvaged();
        !new && self.raft.damaged() && has_no_other_copy && !is_salvaged
    }
}

impl Replica {
    /// Makes a replica from the data that recovery has kept.
    pub(crate) fn recover(
        id: PartitionId,
        config: &EngineConfig,
        ring: &Ring,
        found: &RecoveredPartition,
        now: Now,
    ) -> Self {
        let mut restore = Restore::new(id, config, ring);
        if let Some((index, term, chunks)) = &found.snapshot {
            for chunk in chunks {
                restore.add_chunk(chunk);
            }
            restore.end_snapshot(*index, *term, config);
        }
        for (term, index, bytes) in found.entries.iter() {
            restore.add_entry(LoggedEntry { term, index, committed: Index(0), bytes }, config);
        }
        restore.finish(found, config, ring, now)
    }

    /// Goes on without the lost data. A new snapshot is to replace the one that ends at `snapshot`.
    fn accept_loss(&mut self, loss: Loss, snapshot: Index) {
        // The remaining keys count as correct.
        self.scrub.accept_keys(&mut self.base);
        self.loss = Some(loss);
        self.snapshot.replace(snapshot);
    }

    /// The lost data, if this replica goes on without it.
    pub(crate) fn loss(&self) -> Option<Loss> {
        self.loss
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{ClusterId, NodeId};
    use crate::placement::{Placement, Site};

    #[test]
    fn entries_of_the_first_release_are_applied_by_a_sole_voter_and_counted_by_others() {
        let mut config = EngineConfig::new(ClusterId(7), NodeId(1));
        config.limits.log_bytes = 4_000;
        let mut bytes = Vec::new();
        entry::begin(&mut bytes, Kind::Open, Stamp(1));
        let sites = [1, 2, 3].map(|id| Site { node: NodeId(id), weight: 100, zone: 0 });
        let [alone, shared] = [1, 3].map(|count| {
            let ring = Ring::of_equals(&Placement::first(&sites[..count], 1, count));
            let mut restore = Restore::new(PartitionId(1), &config, &ring);
            let empty = restore.memory();
            for index in (1..=10_000).map(Index) {
                let entry =
                    LoggedEntry { term: Term(1), index, committed: Index(0), bytes: &bytes };
                restore.add_entry(entry, &config);
            }
            (restore.reading.log.before().0, restore.memory() - empty)
        });
        assert!(alone.0 > 9_000 && alone.1 == 0, "{alone:?}");
        assert!(shared.0 == 0 && shared.1 > 9_000 * bytes.len(), "{shared:?}");
    }
}

//! A write set: the writes of a batch in one partition. They run at the time of the locks, and so
//! repeat their draft.

use alloc::vec::Vec;
use core::cell::Cell;
use core::ops::Range;

use crate::bytes::Reader;
use crate::command::across::call::{Call, Runner, Unrun, each_command};
use crate::command::across::operations::Step;
use crate::command::budget::Budget;
use crate::command::long::keys_of;
use crate::command::operation::Applied;
use crate::command::quota::Grant;
use crate::command::run::Applying;
use crate::effort::{self, Task};
use crate::ids::{BatchId, Key, Keyspace, PartitionId};
use crate::resp::{ArgsBuffer, Reply};
use crate::rope::Rope;
use crate::store::{Content, KeySet, Store, Text, Version};
use crate::time::WallTime;

/// Begins the name of the hidden key with a participant's write set. Its id follows.
const WRITE_SET: &[u8] = b"piece";

/// Nothing, or `Unix time u64 | calls`. The time is the same in all write sets of the batch, and no
/// lock is younger. So an export can cut between batches.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteSet<'a>(pub(crate) &'a [u8]);

impl<'a> WriteSet<'a> {
    pub(crate) fn time(self) -> Option<WallTime> {
        Reader::new(self.0).u64().ok().map(WallTime)
    }

    pub(crate) fn calls(self) -> &'a [u8] {
        self.0.get(size_of::<u64>()..).unwrap_or_default()
    }

    /// The keys that its commands name. `None` if one of them is a flush.
    pub(in crate::command) fn keys(self) -> Option<KeySet> {
        let mut keys = KeySet::new();
        let mut flushes = false;
        each_command(self.calls(), |it| {
            flushes |= it.spec.keys.is_empty();
            let named = keys_of(it.spec, &it.args, it.keyspace);
            keys.extend(named.map(|key| (key.keyspace, key.name.to_vec())));
        });
        (!flushes).then_some(keys)
    }

    /// The write set that partition 0 keeps for a participant, if it is of this batch. A
    /// participant finishes one batch before it locks the next, so the newest write set is enough.
    pub(crate) fn kept(store: &Store, partition: PartitionId, batch: BatchId) -> Vec<u8> {
        Self::share_kept(store, partition, batch).to_vec()
    }

    /// The same without a copy.
    pub(crate) fn share_kept(store: &Store, partition: PartitionId, batch: BatchId) -> Rope {
        let text = with_key(partition, |key| store.get(key)).and_then(|it| it.text().ok());
        let mut rope = Rope::default();
        if let Some(text) = text.filter(|text| batch_of(*text) == Some(batch)) {
            text.share_from(BatchId::BYTES, &mut rope);
        }
        rope
    }

    /// The participants for which partition 0 keeps a write set, each with the batch.
    pub(crate) fn all_kept(store: &Store) -> Vec<(PartitionId, BatchId)> {
        let mut all = Vec::new();
        store.scan(Keyspace::IMPORTS, 0, usize::MAX, &mut |name, value| {
            let id = name.strip_prefix(WRITE_SET).and_then(|id| Reader::new(id).u32().ok());
            all.extend(id.map(PartitionId).zip(value.text().ok().and_then(batch_of)));
        });
        all.sort_unstable();
        all
    }

    /// The bytes of all these write sets.
    pub(crate) fn kept_bytes(store: &Store) -> usize {
        let mut bytes = 0;
        store.scan(Keyspace::IMPORTS, 0, usize::MAX, &mut |name, value| {
            bytes += if name.starts_with(WRITE_SET) { value.content.bytes() } else { 0 };
        });
        bytes
    }

    /// Lets partition 0 keep it for a participant. An empty one drops the kept one.
    pub(super) fn keep(self, batch: BatchId, id: PartitionId, version: Version, store: &mut Store) {
        if self.0.is_empty() {
            with_key(id, |key| store.remove(key, version));
            return;
        }
        let mut value = Vec::with_capacity(BatchId::BYTES + self.0.len());
        batch.put(&mut value);
        value.extend_from_slice(self.0);
        with_key(id, |key| store.set(key, &value, None, version));
    }

    /// Runs it, and ends the locks. It does nothing under the locks of another batch.
    pub(super) fn finish(
        self,
        batch: BatchId,
        applying: Applying<'_>,
        store: &mut Store,
    ) -> Applied {
        let Some(locks) = store.locks().filter(|locks| locks.batch == batch) else {
            return Applied::Whole(0);
        };
        let locked = locks.version;
        let applying = Applying { now: locks.at, ..applying };
        let may_take_long = self.max_items(store) > applying.steps;
        if let Some(keys) = may_take_long.then(|| self.keys()).flatten() {
            // A call may turn out to be too long when others have run. So they run on copies.
            let mut part = store.part(borrowed(&keys));
            let before = applying.visited.get();
            if self.run(locked, applying, &mut part) == Err(Unrun::Long) {
                applying.visited.set(before);
                return if before > 0 { Applied::Later } else { Applied::Long };
            }
            store.rejoin(&mut part, applying.version, borrowed(&keys));
        } else {
            let _task = may_take_long.then(|| effort::begin(|| Task::FlushingWriteSet));
            _ = self.run(locked, Applying { steps: usize::MAX, ..applying }, store);
        }
        store.unlock();
        Applied::Whole(0)
    }

    /// The items of its calls, and of the collections that they name.
    fn max_items(self, store: &Store) -> usize {
        let mut items = Call::each(self.calls()).map(|call| call.items()).sum();
        let mut has_path = false;
        each_command(self.calls(), |it| {
            has_path |= it.spec.is_of_documents();
            for value in keys_of(it.spec, &it.args, it.keyspace).filter_map(|key| store.get(key)) {
                items += if let Content::Items(all) = value.content { all.len() } else { 0 };
            }
        });
        // The cost of a path does not show before it is followed.
        if has_path { usize::MAX } else { items }
    }

    /// A draft has run these calls. If one is malformed all the same, all replicas stop there.
    fn run(self, locked: Version, applying: Applying<'_>, store: &mut Store) -> Result<(), Unrun> {
        let mut runner = Runner::new(locked);
        let mut buffer = ArgsBuffer::default();
        Call::each(self.calls()).try_for_each(|call| {
            let command = call.command(&mut buffer)?;
            let budget = Budget::new(Budget::UNBOUNDED, Grant::ADMITTED);
            runner.run((&call, &command), store, (applying, &budget), &mut Reply::nowhere())
        })
    }
}

/// A write set that takes longer than a turn to run or to keep, with copies of its keys. Any thread
/// can do that.
#[derive(Debug)]
pub(crate) struct LongWriteSet {
    /// The operations of its entry, and its place in them.
    operations: Vec<u8>,
    place: Range<usize>,
    keys: KeySet,
    part: Store,
    /// The time and the version of the locks under which it runs, and its own version.
    locks: Option<(WallTime, Version)>,
    version: Version,
}

impl LongWriteSet {
    /// The operation at a place has returned [`Applied::Long`].
    pub(crate) fn new(
        operations: Vec<u8>,
        place: Range<usize>,
        Applying { version, .. }: Applying<'_>,
        store: &Store,
    ) -> Self {
        let keys = match Step::take(&operations[place.clone()]) {
            Ok(Step::Finish(_, write_set)) => write_set.keys().expect("a flush is never long"),
            Ok(Step::Keep(_, id, _)) => with_key(id, |it| [(it.keyspace, it.name.to_vec())].into()),
            _ => unreachable!("only pieces are long"),
        };
        let locks = store.locks().map(|it| (it.at, it.version));
        Self { part: store.part(borrowed(&keys)), operations, place, keys, locks, version }
    }

    /// Returns the items that it has visited.
    pub(crate) fn run(&mut self) -> usize {
        let version = self.version;
        let visited = &Cell::new(0);
        match (Step::take(&self.operations[self.place.clone()]), self.locks) {
            (Ok(Step::Finish(_, write_set)), Some((now, locked))) => {
                let applying = Applying { now, version, steps: usize::MAX, visited };
                _ = write_set.run(locked, applying, &mut self.part);
            }
            (Ok(Step::Keep(batch, id, write_set)), None) => {
                write_set.keep(batch, id, version, &mut self.part);
            }
            _ => unreachable!("a piece runs under its locks, and partition 0 has none"),
        }
        visited.get()
    }

    /// Takes its keys over into the store, and ends the locks. Returns the operations of its entry.
    pub(crate) fn rejoin(mut self, store: &mut Store) -> Vec<u8> {
        store.rejoin(&mut self.part, self.version, borrowed(&self.keys));
        if self.locks.is_some() {
            store.unlock();
        }
        self.operations
    }
}

fn borrowed(keys: &KeySet) -> impl Iterator<Item = Key<'_>> {
    keys.iter().map(|(keyspace, name)| Key { keyspace: *keyspace, name })
}

fn with_key<R>(partition: PartitionId, run: impl FnOnce(Key<'_>) -> R) -> R {
    run(Key {
        keyspace: Keyspace::IMPORTS,
        name: &[WRITE_SET, &partition.0.to_le_bytes()].concat(),
    })
}

fn batch_of(kept: Text<'_>) -> Option<BatchId> {
    BatchId::take(&mut Reader::new(kept.chunks().next()?)).ok()
}

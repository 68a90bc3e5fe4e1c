//! The entries of one eventual replica in the log of its engine, and the messages that wait until
//! those are on disk.
//!
//! No entry stays in memory: peers get what they lack from the records, by anti-entropy.

use alloc::borrow::Cow;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::config::Fsync;
use crate::context::Context;
use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::message::Eventual;

/// The term of all entries and snapshots. Eventual partitions have no elections.
pub(super) const TERM: Term = Term(1);

/// The bytes of a batch. The disk and the links share those of a long one.
#[derive(Debug)]
pub(super) enum BatchBytes<'a> {
    Plain(Cow<'a, [u8]>),
    Shared(Arc<Vec<u8>>),
}

impl<'a> BatchBytes<'a> {
    pub(super) fn new(batch: Cow<'a, [u8]>, context: &Context<'_>) -> Self {
        match batch {
            Cow::Owned(bytes) if bytes.len() > context.config.limits.chunk_bytes => {
                Self::Shared(bytes.into())
            }
            _ => Self::Plain(batch),
        }
    }
}

impl AsRef<[u8]> for BatchBytes<'_> {
    fn as_ref(&self) -> &[u8] {
        match self {
            Self::Plain(bytes) => bytes,
            Self::Shared(bytes) => bytes,
        }
    }
}

/// The end of the log, in memory and on disk.
#[derive(Debug)]
pub(crate) struct Log {
    id: PartitionId,
    last: Index,
    durable: Index,
    /// The last entry that waits for a sync with every setting of `fsync`, or that was recovered.
    forced: Index,
    /// Bytes of all entries since the replica was opened, and of those on disk.
    bytes: u64,
    durable_bytes: u64,
    /// For each entry that is not on disk: `bytes` after it.
    ends: VecDeque<u64>,
    /// Messages that promise the log up to an index, oldest first.
    promises: VecDeque<(Index, NodeId, Eventual<'static>)>,
}

impl Log {
    /// A log that is on disk up to `last`.
    pub(super) fn new(id: PartitionId, last: Index) -> Self {
        let (ends, promises) = <_>::default();
        Self { id, last, durable: last, forced: last, bytes: 0, durable_bytes: 0, ends, promises }
    }

    pub(crate) fn last(&self) -> Index {
        self.last
    }

    pub(crate) fn durable(&self) -> Index {
        self.durable
    }

    /// Bytes of all entries since the replica was opened.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Whether fewer than `max` bytes wait for the disk.
    pub(super) fn has_headroom(&self, max: usize) -> bool {
        self.unsynced() < max
    }

    /// Bytes that wait for the disk.
    pub(super) fn unsynced(&self) -> usize {
        (self.bytes - self.durable_bytes) as usize
    }

    pub(super) fn append(&mut self, entry: &[u8], context: &mut Context<'_>) {
        context.wal.entry(self.id, TERM, self.count(entry.len()), entry);
    }

    pub(super) fn append_batch(&mut self, batch: &BatchBytes<'_>, context: &mut Context<'_>) {
        match batch {
            BatchBytes::Shared(bytes) if context.config.limits.shares_entries => {
                let name = (self.id, TERM, self.count(bytes.len()));
                context.wal.entry_after(Index(0), name, &[], Some(bytes));
            }
            _ => self.append(batch.as_ref(), context),
        }
    }

    /// Appends a batch of this replica.
    pub(super) fn append_own(&mut self, batch: &BatchBytes<'_>, context: &mut Context<'_>) {
        self.append_batch(batch, context);
        #[cfg(feature = "simulation")]
        context.out.batches.push((self.id, batch.as_ref().to_vec()));
    }

    /// Returns the index of a new entry.
    fn count(&mut self, bytes: usize) -> Index {
        self.last = self.last.next();
        self.bytes += bytes as u64;
        self.ends.push_back(self.bytes);
        self.last
    }

    /// Appends an empty entry that waits for a sync, with every setting of `fsync`.
    pub(super) fn sync(&mut self, context: &mut Context<'_>) {
        self.append(&[], context);
        context.wal.sync_last_entry();
        self.forced = self.last;
    }

    /// Returns an entry with whose report all entries of this moment are synced.
    pub(super) fn sync_all(&mut self, context: &mut Context<'_>) -> Index {
        if context.config.fsync != Fsync::Always && self.forced < self.last {
            self.sync(context);
        }
        self.last
    }

    /// The entries up to `index` are on disk.
    pub(super) fn note_durable(&mut self, index: Index) {
        assert!(index <= self.last, "only an entry that was written gets to the disk");
        while self.durable < index {
            self.durable = self.durable.next();
            self.durable_bytes = self.ends.pop_front().expect("each entry has an end");
        }
    }

    /// Sends a message once all entries of this moment are on disk.
    pub(super) fn promise(&mut self, to: NodeId, message: Eventual<'static>) {
        self.promises.push_back((self.last, to, message));
    }

    /// Sends the messages that are true now.
    pub(super) fn keep_promises(&mut self, context: &mut Context<'_>) {
        while context.begun
            && let Some((_, to, message)) = self.promises.pop_front_if(|it| it.0 <= self.durable)
        {
            context.send_eventual(to, self.id, message);
        }
    }
}

//! The work that a turn leaves to its driver. The driver owns the buffers, clears them and uses
//! them again.

mod read;
mod shared;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;
use core::fmt;
use core::ops::Range;

use crate::event::Event;
use crate::ids::{ClientId, EngineId, Index, PartitionId};
use crate::time::{Instant, WallTime};
pub use read::{DiskRead, ReadToken};
pub use shared::SharedPart;

/// All work of one turn. The driver may carry it out at once, in any order across kinds. The engine
/// holds back whatever has to wait for the disk or a quorum.
#[derive(Debug, Default)]
pub struct Outputs {
    /// Bytes for the same engine of other nodes; one buffer for each [`crate::NodeId`].
    pub sends: Buffers,
    /// Bytes for the other engines of this node; one buffer for each [`crate::EngineId`].
    pub handoffs: Buffers,
    /// Answers for clients, in their protocol version; one buffer for each [`ClientId`].
    pub replies: Buffers,
    /// Clients to close, after their bytes in `replies` are written.
    pub closes: Vec<ClientId>,
    /// The clients in `closes` that get an RDB file first. They have asked for it by SYNC.
    pub rdb_files: Vec<ClientId>,
    /// A client wants the node to stop: at once if true, else after its leaderships are
    /// transferred.
    pub shutdown: Option<bool>,
    /// What the client behind `shutdown` expects of a [`crate::config::STANDALONE`] node.
    pub final_save: FinalSave,
    /// A client wants a backup in the folder of the node. [`crate::Turn::saves`] takes the news.
    pub save: bool,
    /// Settings that CONFIG SET has changed, with their new values. All engines of a node return
    /// the same.
    pub settings: Vec<(&'static str, String)>,
    /// Passwords to hash, or to compare with hashes, outside of turns: that takes tens of
    /// milliseconds. [`crate::Turn::secrets_done`] takes the outcomes.
    pub secrets: Vec<SecretWork>,
    /// Commands that take longer than a turn may. Any thread can run them.
    /// [`crate::Turn::work_done`] takes the results.
    pub work: Vec<Work>,
    /// Results for other engines of this node, which take them as their own.
    pub passed: Vec<(EngineId, WorkDone)>,
    /// Disk work. Order binds per file.
    pub disk: DiskBatch,
    /// A read to carry out.
    pub read: Option<DiskRead>,
    /// The latest flush that a consensus replica has applied. No disk work of an earlier turn has
    /// removed a file that it takes to undo it.
    pub flush: Option<AppliedFlush>,
    /// Events for logs, metrics and traces. The protocol works the same if no one reads them.
    pub events: Vec<Event>,
    /// When to take the next turn even if nothing arrives, and why. Replaces the time from earlier
    /// turns.
    pub wake_at: Option<(Instant, &'static str)>,
    /// Copies of the batches that eventual replicas have written, for the checkers of the
    /// simulator. A record that comes and goes within one turn shows nowhere else.
    #[cfg(feature = "simulation")]
    pub batches: Vec<(PartitionId, Vec<u8>)>,
}

impl Outputs {
    /// Whether the driver only has to wait.
    pub fn is_empty(&self) -> bool {
        self.sends.filled.is_empty()
            && self.handoffs.filled.is_empty()
            && self.replies.filled.is_empty()
            && self.closes.is_empty()
            && self.shutdown.is_none()
            && !self.save
            && !self.has_rare_work()
            && self.disk.ops.is_empty()
            && self.read.is_none()
            && self.events.is_empty()
    }

    /// Forgets the last turn and keeps its memory.
    pub fn clear(&mut self) {
        self.sends.clear();
        self.handoffs.clear();
        self.replies.clear();
        self.closes.clear();
        self.rdb_files.clear();
        self.shutdown = None;
        self.final_save = FinalSave::Skipped;
        self.save = false;
        self.disk.clear();
        self.read = None;
        self.flush = None;
        self.events.clear();
        self.wake_at = None;
        #[cfg(feature = "simulation")]
        self.batches.clear();
        if self.has_rare_work() {
            self.settings.clear();
            self.secrets.clear();
            self.work.clear();
            self.passed.clear();
        }
    }

    /// Whether there are settings, secrets, work, or results of work. Most turns have none.
    #[inline]
    pub fn has_rare_work(&self) -> bool {
        let any = self.settings.len() | self.secrets.len() | self.work.len() | self.passed.len();
        if any > 0 {
            core::hint::cold_path();
        }
        any > 0
    }
}

/// Whether a node writes a dump before it obeys SHUTDOWN.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FinalSave {
    /// The client has said NOSAVE, or there are no save rules.
    #[default]
    Skipped,
    /// The client has said FORCE: the node stops even if the save fails.
    Tried,
    /// If the driver reports that the save has failed, the client gets the error.
    Required,
}

/// A FLUSHALL or FLUSHDB that a replica has applied, perhaps again after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppliedFlush {
    /// When it was logged, by the wall clock of this node.
    pub at: WallTime,
    /// The last segment that may hold it.
    pub segment: u64,
}

impl AppliedFlush {
    /// A flush that needs the files of both, for as long as either does.
    #[must_use]
    pub fn covering(self, other: Option<Self>) -> Self {
        let Self { at, segment } = other.unwrap_or(self);
        Self { at: self.at.max(at), segment: self.segment.max(segment) }
    }
}

/// A computation that depends on no other state, so any thread can run it.
pub struct Work {
    run: Box<Run>,
    number: Option<u64>,
    only_frees: bool,
    pool: Pool,
}

/// A kind of [`Work`] that should have threads of its own, so that it waits for no slower kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pool {
    /// All but queries. Writes may wait for this work.
    Commands,
    /// Queries of search indexes that take up to about a quarter of a second.
    Queries,
    /// Those that may take seconds. An engine has at most one at a time.
    SlowQueries,
}

/// The result of [`Work`], for the engine that asked for it.
pub struct WorkDone {
    result: Anything,
    number: Option<u64>,
    _held: Held,
}

type Run = dyn FnOnce(Option<&mut Held>) -> Anything + Send;
type Anything = Box<dyn Any + Send>;

/// Values that stay alive until a turn takes the result of their work.
pub(crate) type Held = Vec<Anything>;

impl Work {
    pub(crate) fn new<R: Any + Send>(run: impl FnOnce() -> R + Send + 'static) -> Self {
        Self::sharing(|_| run())
    }

    /// Work on values that share pages with the store. If `run` gets a list, it must put a copy of
    /// them there: see [`Work::set_number`].
    pub(crate) fn sharing<R: Any + Send>(
        run: impl FnOnce(Option<&mut Held>) -> R + Send + 'static,
    ) -> Self {
        let run: Box<Run> = Box::new(|held| Box::new(run(held)));
        Self { run, number: None, only_frees: false, pool: Pool::Commands }
    }

    pub(crate) fn freeing<R: Any + Send>(run: impl FnOnce() -> R + Send + 'static) -> Self {
        Self { only_frees: true, ..Self::new(run) }
    }

    /// Whether the work only frees memory. The engine does not need its result.
    pub fn only_frees(&self) -> bool {
        self.only_frees
    }

    pub(crate) fn in_pool(self, pool: Pool) -> Self {
        Self { pool, ..self }
    }

    /// The threads that should run it.
    pub fn pool(&self) -> Pool {
        self.pool
    }

    /// Names the work, so that a recording can say which result a turn has taken.
    ///
    /// Work with a number keeps its share of the store's pages until that turn. The store copies a
    /// shared page before it changes it, and that shows in its memory. So a replay would otherwise
    /// have to know when the other thread has finished.
    pub fn set_number(&mut self, number: u64) {
        self.number = Some(number);
    }

    /// The number of the work, if it has one.
    pub fn number(&self) -> Option<u64> {
        self.number
    }

    /// Does the work.
    pub fn run(self) -> WorkDone {
        let mut held = Held::new();
        let result = (self.run)(self.number.map(|_| &mut held));
        WorkDone { result, number: self.number, _held: held }
    }
}

impl WorkDone {
    pub(crate) fn new<R: Any + Send>(result: R) -> Self {
        Self { result: Box::new(result), number: None, _held: Held::new() }
    }

    /// The number of its work, if that has one.
    pub fn number(&self) -> Option<u64> {
        self.number
    }

    pub(crate) fn peek<R: Any>(&self) -> Option<&R> {
        self.result.downcast_ref()
    }

    pub(crate) fn result<R: Any>(self) -> R {
        *self.result.downcast().expect("the engine knows what it asked for")
    }
}

impl fmt::Debug for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Work")
    }
}

impl fmt::Debug for WorkDone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WorkDone")
    }
}

/// The passwords in one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretWork {
    /// Handed back with the outcomes.
    pub number: u64,
    /// The client that sent them.
    pub client: ClientId,
    /// One or more.
    pub secrets: Vec<Secret>,
}

/// A password, and the work on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Secret {
    /// The password, or a hash of it.
    pub given: Given,
    /// The hashes to compare it with. Without any, the work must take as long as with one.
    pub against: Vec<String>,
    /// Whether to make a new hash if none of these matches.
    pub make: bool,
}

/// A password, or Redis's hash of it.
#[derive(Clone, PartialEq, Eq)]
pub enum Given {
    /// The password itself. The slow hash is of its SHA-256 in hexadecimal digits, so that
    /// passwords can be imported from Redis.
    Password(Vec<u8>),
    /// The SHA-256, in hexadecimal digits.
    Sha256(String),
}

impl fmt::Debug for Given {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(a password)")
    }
}

/// The outcome of the work on a [`Secret`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum SecretOutcome {
    /// A new hash of it: begins with `$`, graphic ASCII without spaces, at most 256 bytes.
    Hash(String),
    /// The position of the hash that matches, if any.
    Match(Option<usize>),
}

/// The number of spare [`Buffers`], and the capacity of each, at most.
const SPARE: usize = 64;
const SPARE_BYTES: usize = 160 << 10;

/// Byte buffers by small dense number.
#[derive(Debug, Default)]
pub struct Buffers {
    numbered: Vec<Vec<u8>>,
    filled: Vec<u32>,
    /// Large empty buffers, for any number that has none.
    spare: Vec<Vec<u8>>,
    /// The parts between the own bytes of some buffers.
    shared: BTreeMap<u32, Vec<SharedPart>>,
}

impl Buffers {
    /// Buffer `id`, to append to. The caller must append something.
    #[inline(always)]
    pub fn buffer(&mut self, id: u32) -> &mut Vec<u8> {
        let at = id as usize;
        if at >= self.numbered.len() {
            core::hint::cold_path();
            self.numbered.resize_with(at + 1, Vec::new);
        }
        if self.numbered[at].is_empty() {
            self.filled.push(id);
            if self.numbered[at].capacity() == 0 {
                self.numbered[at] = self.spare.pop().unwrap_or_default();
            }
        }
        &mut self.numbered[at]
    }

    /// Frees the buffers that [`Buffers::drain_sharing`] has kept, beyond this many bytes.
    pub fn trim_spare(&mut self, bytes: usize) {
        self.spare.truncate(bytes / SPARE_BYTES);
    }

    /// Own bytes in one buffer.
    pub(crate) fn len(&self, id: u32) -> usize {
        self.numbered.get(id as usize).map_or(0, Vec::len)
    }

    /// Takes the bytes of one buffer out. An empty buffer keeps its memory.
    pub(crate) fn take(&mut self, id: u32) -> Vec<u8> {
        self.shared.remove(&id);
        self.filled.retain(|&filled| filled != id);
        let filled = self.numbered.get_mut(id as usize).filter(|buffer| !buffer.is_empty());
        filled.map_or_default(core::mem::take)
    }

    /// Visits each buffer that has bytes, in the order they were first written to. The visitor may
    /// swap in an empty buffer, and so take the bytes without a copy.
    pub fn drain(&mut self, mut visit: impl FnMut(u32, &mut Vec<u8>)) {
        if !self.shared.is_empty() {
            self.copy_shared();
        }
        for &id in &self.filled {
            let buffer = &mut self.numbered[id as usize];
            if !buffer.is_empty() {
                visit(id, buffer);
            }
            buffer.clear();
        }
        self.filled.clear();
    }

    /// Like [`Buffers::drain`], but no number keeps a buffer of more than `max` bytes. A few such
    /// buffers serve all numbers.
    pub fn drain_sharing(&mut self, max: usize, mut visit: impl FnMut(u32, &mut Vec<u8>)) {
        let mut spare = core::mem::take(&mut self.spare);
        self.drain(|id, buffer| {
            visit(id, buffer);
            if buffer.capacity() > max {
                buffer.clear();
                let fits = spare.len() < SPARE && buffer.capacity() <= SPARE_BYTES;
                spare.extend(fits.then_some(core::mem::take(buffer)));
            }
        });
        self.spare = spare;
    }

    /// The buffers that have bytes, in the order they were first written to. These bytes lack the
    /// [shared parts](Buffers::shared).
    pub fn filled(&self) -> impl Iterator<Item = (u32, &[u8])> {
        self.filled.iter().map(|&id| (id, self.numbered[id as usize].as_slice()))
    }

    /// Forgets the bytes of one buffer. Its memory goes too, because no driver will see it.
    pub(crate) fn drop_buffer(&mut self, id: u32) {
        if let Some(buffer) = self.numbered.get_mut(id as usize) {
            *buffer = Vec::new();
            self.shared.remove(&id);
            self.filled.retain(|&filled| filled != id);
        }
    }

    fn clear(&mut self) {
        self.drain_shared(|_, _, _| ());
        self.drain(|_, _| ());
    }
}

/// Disk operations and the bytes they write, in one piece that can be handed to another thread.
#[derive(Debug, Default)]
pub struct DiskBatch {
    /// In order; order binds per file.
    pub ops: Vec<DiskOp>,
    /// The bytes that the ranges in [`DiskOp::Write`] refer to.
    pub bytes: Vec<u8>,
    /// The bytes of the writes whose ranges are empty, in order. There are none without
    /// [`crate::config::Limits::shares_entries`].
    pub shared: Vec<Arc<Vec<u8>>>,
}

impl DiskBatch {
    /// The operations, each with the bytes that it writes.
    pub fn steps(&self) -> impl Iterator<Item = (&DiskOp, &[u8])> {
        let mut shared = self.shared.iter();
        self.ops.iter().map(move |op| match op {
            DiskOp::Write { bytes, .. } if bytes.is_empty() => {
                (op, shared.next().map_or(&[][..], |it| it))
            }
            DiskOp::Write { bytes, .. } => {
                (op, &self.bytes[bytes.start as usize..bytes.end as usize])
            }
            DiskOp::Sync { .. } | DiskOp::Report { .. } | DiskOp::Remove { .. } => (op, &[][..]),
        })
    }

    /// The number of bytes that it writes.
    pub fn written(&self) -> usize {
        self.bytes.len() + self.shared.iter().map(|bytes| bytes.len()).sum::<usize>()
    }

    /// Adds a write without a copy. Returns its length.
    pub(crate) fn write_shared(&mut self, file: FileId, offset: u64, bytes: Arc<Vec<u8>>) -> u64 {
        let length = bytes.len() as u64;
        self.write_taken(file, offset, 0..0);
        self.shared.push(bytes);
        length
    }

    /// Adds a write.
    pub fn write(&mut self, file: FileId, offset: u64, bytes: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        self.write_taken(file, offset, start..self.bytes.len());
    }

    /// Takes all bytes out of a buffer, if possible without a copy. Returns where they begin.
    pub(crate) fn take_bytes(&mut self, from: &mut Vec<u8>) -> usize {
        let start = self.bytes.len();
        if start == 0 {
            core::mem::swap(&mut self.bytes, from);
        } else {
            self.bytes.append(from);
        }
        start
    }

    /// Adds a write of bytes that are in the batch already.
    pub(crate) fn write_taken(&mut self, file: FileId, offset: u64, bytes: Range<usize>) {
        let place = |at: usize| u32::try_from(at).expect("a turn writes less than 4 GiB");
        let bytes = place(bytes.start)..place(bytes.end);
        self.ops.push(DiskOp::Write { file, offset, bytes });
    }

    /// Forgets the operations and keeps their memory.
    pub fn clear(&mut self) {
        self.ops.clear();
        self.bytes.clear();
        self.shared.clear();
    }
}

/// One disk operation. Reads are apart from these: see [`DiskRead`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskOp {
    /// Write at an offset; the first write creates the file.
    Write {
        /// Which file.
        file: FileId,
        /// Where in it, in bytes.
        offset: u64,
        /// Which bytes of the batch.
        bytes: Range<u32>,
    },
    /// Make all earlier writes to the file durable, and its directory entry if it is new. Then
    /// report `token` in a later turn.
    Sync {
        /// Which file.
        file: FileId,
        /// Handed back through [`crate::Turn::disk_synced`].
        token: SyncToken,
    },
    /// Report `token` once all earlier operations are done. Their bytes then survive the end of
    /// this process, but perhaps not a loss of power. It waits only for earlier writes of
    /// segments. A report, a sync of the log and one of a snapshot may end in any order.
    Report {
        /// Handed back through [`crate::Turn::disk_synced`].
        token: SyncToken,
    },
    /// Delete the file; nothing durable refers to it any more. A missing file is no error.
    Remove {
        /// Which file.
        file: FileId,
    },
}

/// Names a file of an engine; the driver maps it to a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum FileId {
    /// A snapshot of one partition up to an index.
    Snapshot {
        /// Of which partition.
        partition: PartitionId,
        /// Up to which index.
        index: Index,
        /// Which of two files: a snapshot that repairs another one of the same index is written
        /// beside it.
        second: bool,
    },
    /// A segment of the log. Numbers only grow and are never reused.
    Segment(u64),
}

/// Names a sync or report. Later ones have larger tokens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SyncToken(pub u64);

//! The disk of a node: the interface to its files, and the worker of each engine.

mod accepted_loss;
mod claim;
mod directory;
mod drafts;
mod errors;
mod guard;
mod inventory;
mod keeping;
pub mod live;
mod log_folder;
mod names;
mod of_redis;
mod past;
mod private;
mod reader;
mod rescue;
mod retention;
mod set_aside;
mod spare;
mod stopped;
mod sweeper;
mod synced;
mod worker;

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use driftless_core::config::SyncedEnd;
use driftless_core::ring::Level;
use driftless_core::{DiskBatch, DiskOp, EngineId, FileContent, FileId, NodeId};

pub(crate) use accepted_loss::AcceptedLoss;
pub use claim::{Claim, SetEngines, recall, vacant_directory};
pub(crate) use claim::{IDENTITY, Identity, LOGINS, lock_directory, replace};
pub use directory::Directory;
pub(crate) use drafts::{draft_of, finish_drafts, sync};
pub(crate) use errors::is_damage;
pub use errors::with_advice;
pub use guard::Guard;
pub use keeping::Keeping;
pub(crate) use log_folder::LogFolder;
pub(crate) use names::file_name;
pub use names::parse_name;
#[doc(hidden)]
pub use of_redis::RECORD_FILE;
pub(crate) use of_redis::note_on_files_of_redis;
pub(crate) use past::is_orphaned;
pub use private::{create_directory, hold_new_files, private_draft, private_file};
pub(crate) use reader::FileReader;
pub(crate) use retention::Ledger;
pub use retention::Retention;
pub use spare::restore_identity;
pub(crate) use stopped::Stopped;
pub use stopped::{Owner, directories_in};
pub(crate) use stopped::{doubtful_in, engine_folder};
pub(crate) use worker::{DiskQueue, OwnWork};

use crate::error::NodeError;
use crate::settings::Membership;

/// The file that describes a cluster whose nodes all have their directories beside it.
pub const CLUSTER_FILE: &str = "cluster.toml";
/// The folder in which a migrated data directory keeps its old files.
pub(crate) const FORMAT_1_FOLDER: &str = "format-1";

/// The files of one engine.
pub trait Disk: Send {
    /// Names and sizes of all files.
    fn list(&mut self) -> io::Result<Vec<(FileId, u64)>>;
    /// Reads a file from the disk, not from a cache: cached bytes may never become durable.
    fn read(&mut self, file: FileId) -> io::Result<FileContent<'static>>;
    /// Like [`Disk::read`], for the next chunk of a file: at most `max` bytes from `from` on.
    /// Returns whether the file ends with it. A disk in memory may return the whole file at once.
    fn read_chunk(
        &mut self,
        file: FileId,
        _from: u64,
        _max: usize,
    ) -> io::Result<(FileContent<'static>, bool)> {
        Ok((self.read(file)?, true))
    }
    /// Reads at most `max` bytes of a file that is in use, perhaps from a cache.
    fn read_at(&mut self, file: FileId, offset: u64, max: usize) -> io::Result<Vec<u8>> {
        let whole = self.read(file)?;
        Ok(whole.bytes.iter().skip(offset as usize).take(max).copied().collect())
    }
    /// Writes at an offset. The first write creates the file.
    fn write(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// The same for bytes in several chunks.
    fn write_chunks(
        &mut self,
        file: FileId,
        offset: u64,
        chunks: &mut [IoSlice<'_>],
    ) -> io::Result<()> {
        let bytes: Vec<&[u8]> = chunks.iter().map(|chunk| &**chunk).collect();
        self.write(file, offset, &bytes.concat())
    }
    /// Begins to move written bytes to the disk, so that a later sync is short. This is only a
    /// hint: that sync reports errors.
    fn start_writeback(&mut self, _file: FileId, _range: Range<u64>) {}
    /// Makes all earlier writes to the file durable, and its directory entry.
    fn sync(&mut self, file: FileId) -> io::Result<()>;
    /// Returns [`Disk::sync`] as a job that needs no access to the disk, so that writes can go on.
    /// A simulated disk may sync at once.
    fn begin_sync(&mut self, file: FileId) -> io::Result<Box<dyn FnOnce() -> io::Result<()>>> {
        self.sync(file)?;
        Ok(Box::new(|| Ok(())))
    }

    /// Carries out all operations of a batch, for an engine that does not run.
    fn perform(&mut self, batch: &DiskBatch) -> io::Result<()> {
        batch.steps().try_for_each(|(op, bytes)| match op {
            DiskOp::Write { file, offset, .. } => self.write(*file, *offset, bytes),
            DiskOp::Sync { file, .. } => self.sync(*file),
            DiskOp::Report { .. } => Ok(()),
            DiskOp::Remove { file } => self.remove(*file),
        })
    }

    /// A second handle, with which another thread writes other files. A simulated disk has none.
    fn second_handle(&self) -> Option<Box<dyn Disk>> {
        None
    }

    /// What notices that its files are lost while an engine runs. A simulated disk has none.
    fn guard(&self) -> Option<Guard> {
        None
    }

    /// Stores how far the log is synced, without a sync. A simulated disk need not.
    fn store_synced_end(&mut self, _end: SyncedEnd) -> io::Result<()> {
        Ok(())
    }
    /// An end that was stored, if there is one.
    fn synced_end(&self) -> Option<SyncedEnd> {
        None
    }

    /// Syncs all files, before a clean stop.
    fn sync_all(&mut self) -> io::Result<()>;
    /// After an error: cuts off all that was written and not synced.
    fn cut_unsynced(&mut self);
    /// Deletes a file, if it exists.
    fn remove(&mut self, file: FileId) -> io::Result<()>;
    /// The same, but its bytes may be freed later. A segment may also keep its name for a while:
    /// that name is never used again.
    fn remove_soon(&mut self, file: FileId) -> io::Result<()> {
        self.remove(file)
    }
    /// Notes durably that the files may hold data of a level. A simulated disk need not.
    fn raise_level(&mut self, _level: Level) -> io::Result<()> {
        Ok(())
    }
    /// Keeps the files of all engines as they are now. A simulated disk need not.
    fn set_aside(&mut self) -> io::Result<()> {
        Ok(())
    }
    /// Bytes that the files of all engines together may take.
    fn headroom(&mut self) -> io::Result<u64> {
        Ok(u64::MAX)
    }
    /// Delay before the next batch, for a simulated disk.
    fn delay(&mut self) -> Duration {
        Duration::ZERO
    }
}

/// The state of a data directory before it is claimed.
#[derive(Clone, Copy, Debug)]
pub struct Found {
    /// The random number that identifies the directory. A new directory will get this one.
    pub instance: u64,
    /// Whether this node has run there before.
    pub used: bool,
    /// Whether its format is at least that of [`Level::LOWEST`].
    pub has_risen: bool,
}

/// Provides the disks of a node's engines.
pub trait Disks: Send {
    /// Refuses a directory that another process uses. Creates nothing.
    fn peek(&mut self) -> Result<Found, NodeError>;
    /// Whether the claim will give the directory another number of engines. Known after the peek.
    fn changes_engines(&self) -> bool {
        false
    }
    /// Whether the directory shows that it has belonged to a founded cluster, whatever else it has
    /// lost. Known after the peek. A first start that has ended before the founding does not count.
    fn was_founded(&self) -> bool {
        false
    }
    /// The data directory. A simulated disk has none.
    fn path(&self) -> Option<&Path> {
        None
    }
    /// Claims the directory for this node, and creates missing files.
    fn claim(&mut self) -> Result<(), NodeError>;
    /// Lets the disks that are opened later keep removed files for a period, while all files stay
    /// within `limit` bytes. A simulated disk need not.
    fn retain_for(&mut self, _period: Duration, _limit: u64) {}
    /// Lets them also keep the files from before a flush for a period. Returns what the engines
    /// report their flushes to. Call it after [`Disks::retain_for`].
    fn retain_after_flush(&mut self, _period: Duration) -> Arc<Retention> {
        Arc::default()
    }
    /// Stores these settings for later starts. A simulated disk need not.
    fn remember(&mut self, _keeping: Keeping) -> io::Result<()> {
        Ok(())
    }
    /// Whether [`Disks::note_backups`] was called, also in an earlier run.
    fn had_backups(&self) -> bool {
        false
    }
    /// Stores that the cluster has had scheduled backups. A simulated disk need not.
    fn note_backups(&mut self) -> io::Result<()> {
        Ok(())
    }
    /// Opens the disk of one engine.
    fn open(&mut self, engine: EngineId) -> Result<Box<dyn Disk>, NodeError>;
    /// The addresses of the last call of [`Disks::keep_addresses`], also from an earlier run.
    fn addresses(&self) -> BTreeMap<NodeId, SocketAddr> {
        BTreeMap::new()
    }
    /// Changes the stored membership of this node. A simulated disk need not.
    fn change_membership(&mut self, _change: &dyn Fn(&mut Membership)) -> io::Result<()> {
        Ok(())
    }
    /// Stores the addresses of other nodes. A simulated disk need not.
    fn keep_addresses(&mut self, _: &BTreeMap<NodeId, SocketAddr>) -> io::Result<()> {
        Ok(())
    }
}

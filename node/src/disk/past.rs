//! The signs that a data directory has belonged to a founded cluster. Any one of them is enough,
//! because the directory may have lost the others.

use std::fs::File;
use std::io;
use std::path::Path;

use driftless_core::ring::Level;
use driftless_core::{FileId, PartitionId};

use super::claim::{Identity, format_of};
use super::live::names_in;
use super::log_folder::LogFolder;
use super::private::private_file;
use super::rescue::RESCUED;

/// An empty file that a node creates once it has stored a ring. Releases before 0.6.0 do not.
const FOUNDED: &str = "founded";

/// What the files of a data directory say about its past.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Past {
    /// An engine has stored the ring of a founded cluster there, or was about to.
    pub(super) had_ring: bool,
    /// It has a segment or a snapshot.
    pub(super) has_logs: bool,
}

impl Past {
    /// Reads a data directory, which need not exist.
    pub(super) fn read(path: &Path, identity: Option<&Identity>) -> io::Result<Self> {
        // Only a ring brings a level above those of the settings.
        let has_risen = identity.is_some_and(|it| it.format > format_of(Level::SECRETS));
        // A rescue restores the other signs only after it has written all keys.
        let is_marked = path.join(FOUNDED).try_exists()? || path.join(RESCUED).is_dir();
        let mut past = Self { had_ring: has_risen || is_marked, has_logs: false };
        for folder in LogFolder::found_in(path)?.into_iter().flat_map(|log| log.paths(path)) {
            let files = names_in(&folder)?;
            past.has_logs |= !files.is_empty();
            past.had_ring |= files.into_iter().any(is_ring);
        }
        Ok(past)
    }
}

/// Whether a directory without an identity has files of a cluster. The claim reports an error.
pub(crate) fn is_orphaned(path: &Path) -> bool {
    Past::read(path, None).is_ok_and(|past| past != Past::default())
}

pub(super) fn is_ring(file: FileId) -> bool {
    matches!(file, FileId::Snapshot { partition: PartitionId::RING_COPY, .. })
}

/// Leaves a sign that outlasts the loss of all logs, and of `node.toml`.
pub(super) fn mark_founded(path: &Path) -> io::Result<()> {
    if path.join(FOUNDED).try_exists()? {
        return Ok(());
    }
    private_file().open(path.join(FOUNDED))?;
    File::open(path)?.sync_all()
}

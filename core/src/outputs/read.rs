//! Reads of files while an engine runs.

use crate::outputs::FileId;

/// Asks the driver to read a part of a file, and to answer with
/// [`Turn::disk_read`](crate::Turn::disk_read).
///
/// An engine has one read under way at a time. It asks only for bytes that a sync or a report has
/// covered, and ignores later ones. So a read need not wait for any write, and may use a cache. It
/// should not hold up the syncs of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskRead {
    /// The name of this read.
    pub token: ReadToken,
    /// The file. It may have been removed by the time of the read.
    pub file: FileId,
    /// The first byte.
    pub offset: u64,
    /// The number of bytes, unless the file ends before. At most 8 MiB.
    pub length: usize,
}

/// Names a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ReadToken(pub(crate) u64);

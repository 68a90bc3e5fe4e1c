//! What an error of the file system means.
//!
//! **Invariant: only wrong or missing bytes and errors of the medium are damage.** Behind any other
//! error the bytes may be intact, so it ends the start before a file has changed.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::path::Path;

use driftless_core::FileId;
use rustix::fs::{Access, access};
use rustix::io::Errno;
use rustix::process::geteuid;

use super::LOGINS;
use super::claim::{ADDRESSES, IDENTITY};
use super::keeping::KEEPING;
use super::live::names_in;
use super::log_folder::{LogFolder, RETAINED};
use super::names::file_name;
use super::retention::{LEDGER, PINS};
use super::{accepted_loss, synced};
use crate::error::NodeError;
use crate::system;

/// A start syncs the ends of this many segments of the last run.
const RESYNCED_SEGMENTS: usize = 2;

/// Whether the medium cannot return the bytes. A simulated disk says so without a number.
pub(crate) fn is_damage(error: &io::Error) -> bool {
    match Errno::from_io_error(error) {
        Some(number) => system::MEDIUM_ERRORS.contains(&number),
        None => matches!(
            error.kind(),
            ErrorKind::UnexpectedEof | ErrorKind::InvalidData | ErrorKind::Other
        ),
    }
}

/// An error, with the next step if its kind has one.
#[doc(hidden)]
pub fn with_advice(error: &io::Error) -> String {
    let uid = geteuid().as_raw();
    let advice = match error.kind() {
        ErrorKind::PermissionDenied => &format!(
            "this process has uid {uid}: give that user all rights on the data directory and its \
             files, as with `chown -R {uid}`, or run as their owner, as with `user:` in Compose"
        ),
        ErrorKind::ReadOnlyFilesystem => "mount its volume for writing",
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "free space on its volume",
        _ => return error.to_string(),
    };
    format!("{error}: {advice}")
}

/// Fails unless a node can use all its files in a data directory, which need not exist. So no
/// engine begins beside one that must refuse, and no unreadable file is taken for a missing one.
pub(super) fn check_access(path: &Path) -> Result<(), NodeError> {
    let check = Check { root: path };
    if !check.folder(path)? {
        return Ok(());
    }
    for name in [IDENTITY, ADDRESSES, KEEPING, LOGINS, LEDGER] {
        check.readable(&path.join(name))?;
    }
    for log in LogFolder::found_in(path).map_err(|error| check.refusal(path, "list", &error))? {
        check.log(&path.join(log.name()))?;
    }
    Ok(())
}

struct Check<'a> {
    root: &'a Path,
}

impl Check<'_> {
    fn log(&self, folder: &Path) -> Result<(), NodeError> {
        self.folder(folder)?;
        self.folder(&folder.join(RETAINED))?;
        let files = names_in(folder).map_err(|error| self.refusal(folder, "list", &error))?;
        let names = files.iter().copied().map(file_name);
        for name in names.chain([synced::NAME, PINS, accepted_loss::FILE].map(str::to_owned)) {
            self.readable(&folder.join(name))?;
        }
        let segments = files.iter().rev().filter(|file| matches!(file, FileId::Segment(_)));
        let newest = segments.take(RESYNCED_SEGMENTS).copied().map(file_name);
        for name in newest.chain([synced::NAME.to_owned()]) {
            let path = folder.join(name);
            self.judge(&path, "write to", OpenOptions::new().write(true).open(&path).map(drop))?;
        }
        Ok(())
    }

    /// Returns whether the folder exists.
    fn folder(&self, path: &Path) -> Result<bool, NodeError> {
        let writable = || Ok(access(path, Access::WRITE_OK | Access::EXEC_OK)?);
        Ok(self.judge(path, "list", fs::read_dir(path).map(drop))?
            && self.judge(path, "write to", writable())?)
    }

    fn readable(&self, path: &Path) -> Result<bool, NodeError> {
        self.judge(path, "read", File::open(path).map(drop))
    }

    /// Returns whether the file exists. Recovery deals with missing and damaged ones.
    fn judge(&self, path: &Path, verb: &str, outcome: io::Result<()>) -> Result<bool, NodeError> {
        let Err(error) = outcome else { return Ok(true) };
        if error.kind() != ErrorKind::NotFound {
            return if is_damage(&error) {
                Ok(true)
            } else {
                Err(self.refusal(path, verb, &error))
            };
        }
        let Ok(target) = fs::read_link(path) else { return Ok(false) };
        let target = target.display();
        let text = format!("it is a link to {target}, which is missing: mount that volume");
        Err(self.refusal(path, verb, &io::Error::other(text)))
    }

    fn refusal(&self, path: &Path, verb: &str, error: &io::Error) -> NodeError {
        let name = path.strip_prefix(self.root).unwrap_or(path).to_string_lossy();
        let name = if name.is_empty() { "it" } else { &name };
        let problem = format!("cannot {verb} {name}: {}", with_advice(error));
        NodeError::Directory { path: self.root.to_owned(), problem }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_of_the_medium_are_damage() {
        for number in [Errno::IO, Errno::BADMSG] {
            assert!(is_damage(&number.into()), "{number}");
        }
        let others =
            [Errno::ACCESS, Errno::PERM, Errno::MFILE, Errno::NOMEM, Errno::ISDIR, Errno::STALE];
        for number in others {
            assert!(!is_damage(&number.into()), "{number}");
        }
    }

    #[test]
    fn a_link_to_a_missing_volume_is_no_missing_folder() {
        let path = std::env::temp_dir().join(format!("driftless-link-{}", std::process::id()));
        fs::create_dir_all(&path).unwrap();
        std::os::unix::fs::symlink(path.join("volume/log"), path.join("engine-1")).unwrap();
        let refusal = check_access(&path).unwrap_err().to_string();
        fs::remove_dir_all(&path).unwrap();
        assert!(refusal.contains("engine-1: it is a link to"), "{refusal}");
    }
}

//! Creates files and directories that only their owner can read. They hold keys, values and the
//! hashes of passwords.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// Time for the `rm` of `kill $pid; rm -rf data` to delete its first files.
const DELETION_BEGINS_WITHIN: Duration = Duration::from_millis(100);

static SIGNALLED_AT: OnceLock<Instant> = OnceLock::new();

/// This process has got a signal to stop, so a script may be about to delete its files. A file that
/// appears after `rm` has listed its folder would stay, and the next start would refuse it.
pub fn hold_new_files() {
    SIGNALLED_AT.get_or_init(Instant::now);
}

/// Returns once such a deletion would have shown. A stop that creates no file never waits.
pub(super) fn await_deletion() {
    if let Some(at) = SIGNALLED_AT.get() {
        std::thread::sleep(DELETION_BEGINS_WITHIN.saturating_sub(at.elapsed()));
    }
}

/// Options that open a file for writing, and create it with mode 0600 if it is missing.
pub fn private_file() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false).mode(0o600);
    options
}

/// Creates an empty file with mode 0600. An older one is removed first, because its mode would
/// stay.
pub fn private_draft(path: &Path) -> io::Result<File> {
    await_deletion();
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => private_file().create_new(true).open(path),
    }
}

/// Creates a directory and its missing parents with mode 0700. Syncs the entry of each one, or a
/// loss of power could take it with all its synced files.
pub fn create_directory(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    parent.map_or(Ok(()), create_directory)?;
    // With `recursive`, it is no error if another process has created it meanwhile.
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}

//! Writes `dbfilename` for SAVE and BGSAVE.
//!
//! **Invariant: a dump that Redis has written is never replaced before it has a second name.**

use std::fs::{self, File, Permissions};
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use driftless::backup::{Form, Format, Moment, Writer};
use driftless::{clock, usage};

use super::redis_files::{RedisFiles, at, digest};
use crate::app::resp::Connection;

/// Pages that are asked for at once.
const PAGES_AHEAD: usize = 8;
/// A dump leaves this much of the volume to the log of the node.
const SPARE_BYTES: u64 = 8 << 20;
/// The first field of an RDB file of Driftless, behind the magic word and the version.
const OWN_FIELD: &[u8] = b"\xfa\x09driftless";
const HEADER_BYTES: usize = 9;

/// A complete dump that does not have its name yet. Dropping it removes its file.
#[derive(Debug)]
pub(super) struct Draft {
    path: PathBuf,
    target: PathBuf,
}

impl Draft {
    /// Writes the keys of this moment.
    pub(super) fn write(files: &RedisFiles, node: &mut Connection) -> io::Result<Self> {
        let name = format!("{}{}", prefix(files), std::process::id());
        let draft = Self { path: files.dir.join(name), target: files.dump() };
        draft.fill(&files.dir, node).map_err(at(&draft.target))?;
        Ok(draft)
    }

    pub(super) fn digest(&self) -> io::Result<String> {
        digest(std::slice::from_ref(&self.path))
    }

    /// Gives it its name, with these permissions.
    pub(super) fn publish(&self, mode: u32) -> io::Result<()> {
        let publish = || {
            fs::set_permissions(&self.path, Permissions::from_mode(mode))?;
            keep_aside(&self.target)?;
            fs::rename(&self.path, &self.target)?;
            File::open(self.target.with_file_name("."))?.sync_all()
        };
        publish().map_err(at(&self.target))
    }

    fn fill(&self, dir: &Path, node: &mut Connection) -> io::Result<()> {
        let format = Format { form: Form::Rdb, compressed: false };
        let mut writer = Writer::create(&self.path, format, clock::wall().0)?;
        let mut moment = Moment::begin(node.call(&Moment::BEGIN)?, &mut writer)?;
        node.repeat(&Moment::NEXT, PAGES_AHEAD, |page| {
            if usage::volume(dir).is_some_and(|volume| volume.free < SPARE_BYTES) {
                return Err(io::ErrorKind::StorageFull.into());
            }
            moment.take(page, &mut writer)
        })?;
        writer.finish().map(drop)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // A published draft has no file under this name.
        _ = fs::remove_file(&self.path);
    }
}

/// Removes the drafts that a kill has left. No other server may have these files.
pub(super) fn remove_drafts(files: &RedisFiles) -> io::Result<()> {
    let prefix = prefix(files);
    for entry in fs::read_dir(&files.dir)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(&prefix) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn prefix(files: &RedisFiles) -> String {
    format!(".{}.driftless-draft.", files.names.dbfilename)
}

/// Whether Driftless has written this dump.
pub(super) fn is_own(dump: &Path) -> io::Result<bool> {
    let mut head = Vec::new();
    File::open(dump)?.take((HEADER_BYTES + OWN_FIELD.len()) as u64).read_to_end(&mut head)?;
    Ok(head.get(HEADER_BYTES..) == Some(OWN_FIELD))
}

/// Gives a dump of Redis a name that no file has yet.
fn keep_aside(dump: &Path) -> io::Result<()> {
    if !dump.try_exists()? || is_own(dump)? {
        return Ok(());
    }
    let (mut aside, mut number) = (dump.with_added_extension("before-driftless"), 1);
    while aside.symlink_metadata().is_ok() {
        number += 1;
        aside = dump.with_added_extension(format!("before-driftless-{number}"));
    }
    // Not every file system has links.
    fs::hard_link(dump, &aside).or_else(|_| fs::rename(dump, &aside))?;
    tracing::info!("keeps the dump of Redis as {}", aside.display());
    Ok(())
}

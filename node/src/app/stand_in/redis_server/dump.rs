//! Writes the keys of one moment into `dbfilename`.
//!
//! **Invariant: a dump that Redis has written is never replaced before it has a second name.**

use std::fs::{self, File, Permissions};
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use driftless::backup::{Form, Format, Moment, Writer};
use driftless::system::clock;
use driftless_core::rdb::Version;

use super::identity::Identity;
use super::redis_files::{RedisFiles, at, digest};
use crate::app::connect::resp::Connection;

/// Pages that are asked for at once.
const PAGES_AHEAD: usize = 8;
/// The first field of an RDB file of Driftless, behind the magic word and the version.
const OWN_FIELD: &[u8] = b"\xfa\x09driftless";
const HEADER_BYTES: usize = 9;
/// The version of Redis 7.0. It stands in if no file of Redis shows another.
const USUAL_VERSION: Version = Version(10);
const ASIDE: &str = "before-driftless";

/// A complete dump that does not have its name yet. Dropping it removes its file.
#[derive(Debug)]
pub(super) struct TempDump {
    path: PathBuf,
    target: PathBuf,
    /// The version that its reader must know.
    needs: Version,
}

impl TempDump {
    /// Writes the keys of this moment, for as long as `check_headroom` allows that.
    pub(super) fn write(
        files: &RedisFiles,
        node: &mut Connection,
        check_headroom: impl Fn() -> io::Result<()>,
    ) -> io::Result<Self> {
        let name = format!("{}{}", prefix(files), std::process::id());
        let mut draft =
            Self { path: files.dir.join(name), target: files.dump(), needs: USUAL_VERSION };
        draft.needs = draft.fill(node, check_headroom).map_err(at(&draft.target))?;
        Ok(draft)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// That which it will have under its name.
    pub(super) fn identity(&self) -> io::Result<Identity> {
        Ok(Identity::of(&fs::metadata(&self.path).map_err(at(&self.path))?))
    }

    /// Warns if the Redis that has run here could not load it. It must be published.
    pub(super) fn warn_if_too_new(&self, files: &RedisFiles) {
        let aside = self.target.with_added_extension(ASIDE);
        let single = files.dir.join(&files.names.appendfilename).with_added_extension(ASIDE);
        let parts = fs::read_dir(files.aof_folder().with_added_extension(ASIDE));
        let parts = parts.into_iter().flatten().flatten().map(|entry| entry.path());
        let mut of_redis = [aside, single].into_iter().chain(parts);
        if self.needs <= of_redis.find_map(|it| version_of(&it)).unwrap_or(USUAL_VERSION) {
            return;
        }
        let (release, cause) = match self.needs.0 {
            ..=7 => ("3.2", "its header"),
            8 => ("4.0", "JSON documents, which also need the JSON module"),
            9 => ("5.0", "streams"),
            10 => ("7.0", "functions, or streams after XGROUP or a deletion"),
            11..=12 => ("7.4", "hash fields with a TTL"),
            13.. => ("8.8", "stream entries that XNACK has released"),
        };
        tracing::warn!("{} needs Redis {release} or later, for {cause}", self.target.display());
    }

    pub(super) fn digest(&self) -> io::Result<String> {
        digest(std::slice::from_ref(&self.path))
    }

    /// Gives it its name, with these permissions. `is_unread`: whether the present dump has keys
    /// that the node has never loaded.
    pub(super) fn publish(&self, mode: u32, is_unread: bool) -> io::Result<()> {
        let publish = || {
            fs::set_permissions(&self.path, Permissions::from_mode(mode))?;
            keep_aside(&self.target, is_unread)?;
            fs::rename(&self.path, &self.target)?;
            File::open(self.target.with_file_name("."))?.sync_all()
        };
        publish().map_err(at(&self.target))
    }

    fn fill(
        &self,
        node: &mut Connection,
        check_headroom: impl Fn() -> io::Result<()>,
    ) -> io::Result<Version> {
        let format = Format { form: Form::Rdb, compressed: false };
        let mut writer = Writer::create(&self.path, format, clock::wall().0)?;
        // Any worker that polls would otherwise bar the way back to Redis 7.0.
        writer.omit_active_times();
        let mut moment = Moment::begin(node.call(&Moment::BEGIN)?, &mut writer)?;
        node.repeat(&Moment::NEXT, PAGES_AHEAD, |page| {
            check_headroom()?;
            moment.take(page, &mut writer)
        })?;
        let needs = writer.needs();
        writer.finish().map(|_| needs)
    }
}

impl Drop for TempDump {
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

/// The version in the header, if this is an RDB file of Redis.
fn version_of(path: &Path) -> Option<Version> {
    let mut head = [0; HEADER_BYTES];
    File::open(path).ok()?.read_exact(&mut head).ok()?;
    str::from_utf8(head.strip_prefix(b"REDIS")?).ok()?.parse().ok().map(Version)
}

/// Gives a dump of Redis a name that no file has yet.
fn keep_aside(dump: &Path, is_unread: bool) -> io::Result<()> {
    if !dump.try_exists()? || (!is_unread && is_own(dump)?) {
        return Ok(());
    }
    let aside = vacant_aside(dump);
    // Not every file system has links.
    fs::hard_link(dump, &aside).or_else(|_| fs::rename(dump, &aside))?;
    tracing::info!("keeps the dump of Redis as {}", aside.display());
    Ok(())
}

/// A path that no file has yet, for something that Redis has written.
pub(super) fn vacant_aside(original: &Path) -> PathBuf {
    let mut aside = original.with_added_extension(ASIDE);
    let mut number = 1;
    while aside.symlink_metadata().is_ok() {
        number += 1;
        aside = original.with_added_extension(format!("{ASIDE}-{number}"));
    }
    aside
}

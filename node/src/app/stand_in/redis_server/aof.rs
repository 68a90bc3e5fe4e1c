//! Replaces the append-only files of Redis by ones that hold a dump.
//!
//! **Invariant: at every moment, Redis would load either all old files or all new ones.** One
//! rename decides: that of the manifest, or of the single file where there is no folder. Every
//! release of Redis loads such a file, and one before 7.0 loads nothing else.

use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use driftless::disk::private_draft;

use super::dump::vacant_aside;
use super::identity::Identity;
use super::redis_files::{OWN_MANIFEST, RedisFiles, at, digest};

/// Complete files that Redis would not load yet. Dropping this removes them, unless they are
/// published.
#[derive(Debug)]
pub(super) struct TempAof {
    /// The files that the new manifest names.
    named: Vec<PathBuf>,
    /// The manifest or the single file, and the name that it will have.
    draft: PathBuf,
    target: PathBuf,
}

impl TempAof {
    /// A link would not do: Redis appends to a single file, and a restore overwrites a dump.
    pub(super) fn copy_of(dump: &Path, files: &RedisFiles, mode: u32) -> io::Result<Self> {
        let name = &files.names.appendfilename;
        // Redis would move a single file into the folder, and append to any increment there.
        let first =
            if files.aof_folder().is_dir() { files.manifest() } else { files.dir.join(name) };
        let target = files.aof()?.unwrap_or(first);
        let draft = target.with_file_name(format!(".{name}.driftless-draft"));
        let mut new = Self { named: Vec::new(), draft, target };
        new.fill(dump, files, mode).map_err(at(&new.target))?;
        Ok(new)
    }

    /// The digest and the identities that the files will have.
    pub(super) fn marks(&self) -> io::Result<(String, Vec<Identity>)> {
        let parts = [&self.named[..], std::slice::from_ref(&self.draft)].concat();
        Ok((digest(&parts)?, parts.iter().filter_map(|it| Identity::at(it)).collect()))
    }

    /// Puts them in the place of the present files. Those get second names first, unless they
    /// `are_own`.
    pub(super) fn publish(&mut self, files: &RedisFiles, are_own: bool) -> io::Result<()> {
        let mut old = files.aof_parts()?;
        // A manifest that was put back may name files that were gone, and are now the new ones.
        old.retain(|it| !self.named.contains(it));
        let aside = if are_own || old.is_empty() { None } else { Some(keep_aside(files, &old)?) };
        if let Err(error) = fs::rename(&self.draft, &self.target) {
            aside.inspect(|it| remove(it));
            return Err(at(&self.target)(error));
        }
        self.named.clear();
        sync_folder_of(&self.target).map_err(at(&self.target))?;
        if let Some(aside) = aside {
            tracing::info!("keeps the append-only files of Redis in {}", aside.display());
        }
        old.iter().filter(|it| **it != self.target).for_each(|it| remove(it));
        Ok(())
    }

    fn fill(&mut self, dump: &Path, files: &RedisFiles, mode: u32) -> io::Result<()> {
        if self.target != files.manifest() {
            return write(&self.draft, File::open(dump)?, mode);
        }
        files.own_leftovers_of_aof()?.iter().for_each(|it| remove(it));
        let number = files.last_number_of_aof()? + 1;
        let mut manifest = OWN_MANIFEST.as_bytes().to_vec();
        // Without an increment, Redis would append to any file that has the number 1.
        for (end, kind) in [("base.rdb", 'b'), ("incr.aof", 'i')] {
            let name = format!("{}.{number}.{end}", files.names.appendfilename);
            writeln!(manifest, "file {} seq {number} type {kind}", quoted(&name))?;
            self.named.push(self.target.with_file_name(name));
        }
        write(&self.draft, File::open(dump)?, mode)?;
        fs::rename(&self.draft, &self.named[0])?;
        write(&self.named[1], io::empty(), mode)?;
        write(&self.draft, &manifest[..], mode)?;
        sync_folder_of(&self.target)
    }
}

impl Drop for TempAof {
    fn drop(&mut self) {
        self.named.iter().chain([&self.draft]).for_each(|it| remove(it));
    }
}

/// A name as a word of a manifest.
fn quoted(name: &str) -> String {
    if name.bytes().all(|it| it.is_ascii_graphic() && !b"\"'".contains(&it)) {
        return name.to_owned();
    }
    format!("\"{}\"", name.as_bytes().escape_ascii())
}

fn write(path: &Path, mut bytes: impl Read, mode: u32) -> io::Result<()> {
    let mut file = private_draft(path)?;
    io::copy(&mut bytes, &mut file)?;
    file.set_permissions(Permissions::from_mode(mode))?;
    file.sync_all()
}

/// Gives the files of Redis names that no file has yet. Returns that of their folder, or of the
/// single file.
fn keep_aside(files: &RedisFiles, parts: &[PathBuf]) -> io::Result<PathBuf> {
    let folder = files.aof_folder();
    let is_single = !parts[0].starts_with(&folder);
    let aside = vacant_aside(if is_single { &parts[0] } else { &folder });
    let link_all = || {
        if is_single {
            link(&parts[0], &aside)?;
        } else {
            fs::create_dir(&aside)?;
            fs::set_permissions(&aside, fs::metadata(&folder)?.permissions())?;
            for part in parts {
                link(part, &aside.join(part.file_name().unwrap_or_default()))?;
            }
            File::open(&aside)?.sync_all()?;
        }
        sync_folder_of(&aside)
    };
    link_all().inspect_err(|_| remove(&aside)).map_err(at(&aside))?;
    Ok(aside)
}

/// Not every file system has links, and the folder may be a volume of its own.
fn link(file: &Path, second: &Path) -> io::Result<()> {
    fs::hard_link(file, second)
        .or_else(|_| fs::copy(file, second).and_then(|_| File::open(second)?.sync_all()))
}

fn sync_folder_of(path: &Path) -> io::Result<()> {
    File::open(path.with_file_name("."))?.sync_all()
}

/// Whatever stays behind takes only space, because no manifest names it.
fn remove(path: &Path) {
    _ = fs::remove_file(path).or_else(|_| fs::remove_dir_all(path));
}

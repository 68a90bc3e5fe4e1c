//! A disk in a directory of the file system.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, IoSlice};
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use driftless_core::config::SyncedEnd;
use driftless_core::ring::Level;
use driftless_core::{EngineId, FileContent, FileId};
use rustix::io::{Errno, pwritev, retry_on_intr};

use super::claim::raise_format;
use super::guard::{Guard, Watched};
use super::inventory::{Head, Inventory};
use super::names::{file_name, parse_name};
use super::past::is_ring;
use super::private::{create_directory, private_file};
use super::retention::Retention;
use super::set_aside::{has_files_aside, set_aside};
use super::sweeper::{Job, Sweeper};
use super::synced::{HadLog, SyncedFile};
use super::{Disk, is_damage};
use crate::system;

/// Files that are open at a time.
const OPEN_FILES: usize = 16;
/// To free a file of this size takes milliseconds.
const LARGE_FILE: u64 = 4 << 20;
/// A file with an error is read in blocks of this many bytes.
const BLOCK: usize = 4 << 10;

/// The directory with the files of one engine.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    /// Whether the folder was missing at the start, and no file has been written since.
    lacks_folder: bool,
    open: BTreeMap<FileId, Arc<File>>,
    /// New files whose directory entry is not durable yet.
    new_files: BTreeSet<FileId>,
    /// Files with unsynced writes, and the lowest offset of those. The files stay open, because
    /// closing a file can lose a write error.
    dirty: BTreeMap<FileId, u64>,
    synced: SyncedFile,
    had_log: HadLog,
    guard: Option<Guard>,
    sweeper: Arc<Sweeper>,
    retention: Arc<Retention>,
}

impl Directory {
    /// Opens the directory at `path`, and creates it if it does not exist.
    pub fn open(path: &Path) -> io::Result<Self> {
        create_directory(path)?;
        Self::as_it_is(path)
    }

    /// Opens the directory at `path`. If it does not exist, only the first write creates it.
    pub(crate) fn as_it_is(path: &Path) -> io::Result<Self> {
        let lacks_folder = !path.try_exists()?;
        if !lacks_folder {
            for made in path.parent().into_iter().chain([path]) {
                File::open(made)?.sync_all()?;
            }
        }
        Ok(Self {
            path: path.to_owned(),
            lacks_folder,
            open: BTreeMap::new(),
            new_files: BTreeSet::new(),
            dirty: BTreeMap::new(),
            synced: SyncedFile::in_folder(path),
            had_log: HadLog::Unknown,
            guard: None,
            sweeper: Arc::new(Sweeper::start()?),
            retention: Arc::default(),
        })
    }

    /// The same directory, which knows whether a missing log is a lost one.
    pub(super) fn expecting(self, had_log: HadLog) -> Self {
        Self { had_log, ..self }
    }

    /// The same directory, with a guard for the files that it has now and for all later ones.
    pub(super) fn watched_by(mut self, node: Arc<Watched>, engine: EngineId) -> io::Result<Self> {
        let files = Inventory::new(self.path.clone(), &self.list()?);
        let guard = Guard::new(node, engine, files, self.sweeper.clone());
        guard.mark_if_founded();
        Ok(Self { guard: Some(guard), ..self })
    }

    /// The same directory, which passes removed files to `retention`.
    pub(super) fn retaining(self, retention: Arc<Retention>) -> Self {
        Self { retention, ..self }
    }

    /// See [`Retention::surplus`].
    fn prune_retained(&self, headroom: u64, used: u64) {
        for path in self.retention.surplus(headroom, used) {
            self.sweeper.give(Job::Remove(path));
        }
    }

    /// The directories of the other engines of this node.
    fn other_engines(&self) -> io::Result<Vec<PathBuf>> {
        let is_engine = |path: &Path| {
            path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"engine-"))
        };
        let Some(node) = self.path.parent().filter(|_| is_engine(&self.path)) else {
            return Ok(Vec::new());
        };
        let all = fs::read_dir(node)?.filter_map(|entry| Some(entry.ok()?.path()));
        Ok(all.filter(|path| is_engine(path) && path.is_dir() && *path != self.path).collect())
    }

    /// Closes a file that is about to be removed. Returns its path, unless the guard knows that
    /// the engine has no such file.
    fn forget(&mut self, file: FileId) -> io::Result<Option<PathBuf>> {
        self.open.remove(&file);
        self.new_files.remove(&file);
        self.dirty.remove(&file);
        if let Some(guard) = &self.guard {
            if !guard.files.has(file) {
                return Ok(None);
            }
            guard.admit(file)?;
            guard.files.forget(file);
        }
        Ok(Some(self.path.join(file_name(file))))
    }

    /// Syncs a file, and its directory entry if that is new.
    fn sync_job(&mut self, file: FileId) -> io::Result<impl FnOnce() -> io::Result<()> + use<>> {
        if let FileId::Snapshot { .. } = file {
            self.retention.before_snapshot(&self.path);
        }
        let open = Arc::clone(self.file(file)?);
        let folder = self.new_files.remove(&file).then(|| self.path.clone());
        let marks = self.guard.as_ref().filter(|_| is_ring(file)).cloned();
        Ok(move || {
            open.sync_data()?;
            folder.map_or(Ok(()), |path| File::open(path)?.sync_all())?;
            marks.iter().for_each(Guard::mark_if_founded);
            Ok(())
        })
    }

    fn file(&mut self, id: FileId) -> io::Result<&Arc<File>> {
        if !self.open.contains_key(&id) {
            if self.open.len() >= OPEN_FILES {
                let dirty = &self.dirty;
                self.open.retain(|open, _| dirty.contains_key(open));
            }
            let file = self.open_for_writing(id).map_err(|error| self.named(id, &error))?;
            self.open.insert(id, Arc::new(file));
        }
        Ok(&self.open[&id])
    }

    fn open_for_writing(&mut self, id: FileId) -> io::Result<File> {
        self.guard.as_ref().map_or(Ok(()), |guard| guard.admit(id))?;
        if self.lacks_folder {
            create_directory(&self.path)?;
            self.lacks_folder = false;
        }
        let path = self.path.join(file_name(id));
        let is_new = !path.try_exists()?;
        let file = private_file().open(path)?;
        if is_new {
            self.new_files.insert(id);
            self.guard.iter().for_each(|guard| guard.files.note_content(id, 0));
        }
        Ok(file)
    }

    /// The same error, with the path of its file.
    fn named(&self, file: FileId, error: &io::Error) -> io::Error {
        let path = self.path.join(file_name(file));
        io::Error::new(error.kind(), format!("{}: {error}", path.display()))
    }
}

impl Disk for Directory {
    fn set_aside(&mut self) -> io::Result<()> {
        let data_dir = self.path.parent().expect("an engine's folder is in the data directory");
        let aside = set_aside(data_dir).map_err(|error| {
            io::Error::new(error.kind(), format!("cannot set its files aside: {error}"))
        })?;
        tracing::warn!(
            path = %aside.display(),
            "the writes that the accepted loss gives up are kept here, for `driftless export`"
        );
        Ok(())
    }

    fn list(&mut self) -> io::Result<Vec<(FileId, u64)>> {
        let mut files = Vec::new();
        let entries = match fs::read_dir(&self.path) {
            Err(error) if self.lacks_folder && error.kind() == io::ErrorKind::NotFound => {
                return Ok(files);
            }
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            if let Some(id) = entry.file_name().to_str().and_then(parse_name) {
                files.push((id, entry.metadata()?.len()));
            }
        }
        files.sort_unstable();
        Ok(files)
    }

    fn read(&mut self, file: FileId) -> io::Result<FileContent<'static>> {
        self.read_chunk(file, 0, usize::MAX).map(|(whole, _)| whole)
    }

    fn read_chunk(
        &mut self,
        file: FileId,
        from: u64,
        max: usize,
    ) -> io::Result<(FileContent<'static>, bool)> {
        let opened = File::open(self.path.join(file_name(file)))?;
        if from == 0 {
            // After a failed write, the page cache still shows the bytes as if they were on the
            // disk. The sync finishes all pending writes. Then the cached pages are dropped and
            // read from the disk.
            if let Err(error) = opened.sync_data() {
                tracing::warn!(?file, %error, "writes of an earlier run did not reach the disk");
            }
            system::drop_cache(&opened)?;
        }
        read_chunk(&opened, file, from, max)
    }

    fn read_at(&mut self, file: FileId, offset: u64, max: usize) -> io::Result<Vec<u8>> {
        let opened = File::open(self.path.join(file_name(file)))?;
        Ok(read_chunk(&opened, file, offset, max)?.0.bytes.into_owned())
    }

    fn write(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_chunks(file, offset, &mut [IoSlice::new(bytes)])
    }

    fn write_chunks(
        &mut self,
        file: FileId,
        mut offset: u64,
        mut chunks: &mut [IoSlice<'_>],
    ) -> io::Result<()> {
        let from = self.dirty.entry(file).or_insert(offset);
        *from = offset.min(*from);
        let open = Arc::clone(self.file(file)?);
        IoSlice::advance_slices(&mut chunks, 0);
        let start = offset;
        let head = Head::of(chunks.first().map_or(&[], |chunk| chunk));
        if let Some(guard) = self.guard.as_ref().filter(|_| start == 0) {
            guard.files.note_content(file, 0);
        }
        while !chunks.is_empty() {
            let write = || retry_on_intr(|| pwritev(&open, chunks, offset));
            let count = match write() {
                // The engine counts on the headroom of the files that it has removed.
                Err(Errno::NOSPC | Errno::DQUOT) => {
                    self.prune_retained(0, 0);
                    self.sweeper.finish();
                    write()
                }
                outcome => outcome,
            };
            let count = count.map_err(|error| self.named(file, &error.into()))?;
            if count == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            IoSlice::advance_slices(&mut chunks, count);
            offset += count as u64;
        }
        if let Some(guard) = &self.guard {
            guard.files.note_write(file, start, head, offset);
        }
        Ok(())
    }

    fn raise_level(&mut self, level: Level) -> io::Result<()> {
        self.path.parent().map_or(Ok(()), |data_dir| raise_format(data_dir, level))
    }

    fn start_writeback(&mut self, file: FileId, range: Range<u64>) {
        if let Some((open, length)) = self.open.get(&file).zip(NonZeroU64::new(range.end)) {
            self.sweeper.give(Job::WriteBack(Arc::downgrade(open), length));
        }
    }

    fn sync(&mut self, file: FileId) -> io::Result<()> {
        self.sync_job(file)?()?;
        self.dirty.remove(&file);
        Ok(())
    }

    fn begin_sync(&mut self, file: FileId) -> io::Result<Box<dyn FnOnce() -> io::Result<()>>> {
        let job = self.sync_job(file)?;
        self.dirty.remove(&file);
        Ok(Box::new(job))
    }

    fn second_handle(&self) -> Option<Box<dyn Disk>> {
        Some(Box::new(Self {
            path: self.path.clone(),
            // The log is written first.
            lacks_folder: false,
            open: BTreeMap::new(),
            new_files: BTreeSet::new(),
            dirty: BTreeMap::new(),
            synced: SyncedFile::in_folder(&self.path),
            had_log: self.had_log,
            guard: self.guard.clone(),
            sweeper: self.sweeper.clone(),
            retention: self.retention.clone(),
        }))
    }

    fn guard(&self) -> Option<Guard> {
        self.guard.clone()
    }

    fn store_synced_end(&mut self, end: SyncedEnd) -> io::Result<()> {
        // The folder may hold another log by now.
        if self.guard.as_ref().is_some_and(Guard::is_alarmed) {
            return Ok(());
        }
        self.synced.write(end)
    }

    fn synced_end(&self) -> Option<SyncedEnd> {
        // The peek has reported a file that may not be read.
        self.synced.read(self.had_log).ok()?
    }

    fn headroom(&mut self) -> io::Result<u64> {
        let existing = self.path.parent().filter(|_| self.lacks_folder).unwrap_or(&self.path);
        let free = system::usage::volume(existing).map_or(u64::MAX, |volume| volume.free);
        let mut used: u64 = self.list()?.iter().map(|(_, size)| size).sum();
        for other in self.other_engines()? {
            // That engine may remove a file meanwhile.
            let files = fs::read_dir(other)?.filter_map(|file| file.ok()?.metadata().ok());
            used += files.map(|file| file.len()).sum::<u64>();
        }
        let headroom = free.saturating_add(used + self.retention.bytes());
        self.prune_retained(headroom, used);
        let has_some = self.path.parent().is_some_and(has_files_aside);
        self.retention.ledger.has_files_aside.store(has_some, Ordering::Relaxed);
        Ok(headroom)
    }

    fn sync_all(&mut self) -> io::Result<()> {
        while let Some((&file, _)) = self.dirty.first_key_value() {
            self.sync(file)?;
        }
        self.synced.sync();
        self.retention.ledger.save();
        Ok(())
    }

    fn cut_unsynced(&mut self) {
        for (file, from) in std::mem::take(&mut self.dirty) {
            // A file that could not be opened has no unsynced bytes.
            let Some(open) = self.open.get(&file) else { continue };
            if let Some(guard) = &self.guard {
                // The file may be somebody else's by now.
                if guard.admit(file).is_err() {
                    continue;
                }
                guard.files.note_content(file, 0);
            }
            match open.set_len(from).and_then(|()| open.sync_all()) {
                Ok(()) => tracing::info!(?file, from, "cut off what was not synced"),
                Err(error) => {
                    tracing::warn!(?file, from, %error, "cannot cut off the unsynced end");
                }
            }
        }
    }

    fn remove(&mut self, file: FileId) -> io::Result<()> {
        self.forget(file)?.map_or(Ok(()), |path| remove_file(&path))
    }

    fn remove_soon(&mut self, file: FileId) -> io::Result<()> {
        let Some(path) = self.forget(file)? else { return Ok(()) };
        if self.retention.keep(&self.path, file) {
            // Measuring also drops the retained files that no longer fit.
            _ = self.headroom();
            return Ok(());
        }
        if let FileId::Segment(_) = file {
            self.sweeper.give(Job::Remove(path));
            return Ok(());
        }
        // The name of a snapshot may be used again at once. The system frees its bytes only when
        // it is closed.
        let is_large = |open: &File| open.metadata().is_ok_and(|it| it.len() >= LARGE_FILE);
        let large = File::open(&path).ok().filter(is_large);
        remove_file(&path)?;
        if let Some(open) = large {
            self.sweeper.give(Job::Close(open));
        }
        Ok(())
    }
}

fn remove_file(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Reads a chunk of an open file, as far as the disk can. Returns whether the file ends with it.
pub(super) fn read_chunk(
    opened: &File,
    file: FileId,
    from: u64,
    max: usize,
) -> io::Result<(FileContent<'static>, bool)> {
    let rest = opened.metadata()?.len().saturating_sub(from) as usize;
    let mut bytes = vec![0; rest.min(max)];
    let is_last = rest <= max;
    if let Err(error) = opened.read_exact_at(&mut bytes, from) {
        let read = read_blocks(bytes.len(), |block, at| opened.read_exact_at(block, from + at))?;
        let until = read.unreadable.map(|end| from + end);
        tracing::warn!(?file, %error, until, "parts of a file cannot be read");
        return Ok((read, is_last));
    }
    Ok((bytes.into(), is_last))
}

/// Reads all blocks that are not damaged.
fn read_blocks(
    length: usize,
    mut read: impl FnMut(&mut [u8], u64) -> io::Result<()>,
) -> io::Result<FileContent<'static>> {
    let mut bytes = vec![0; length];
    let mut unreadable = None;
    let mut at = 0;
    for block in bytes.chunks_mut(BLOCK) {
        let end = at + block.len() as u64;
        match read(block, at) {
            Err(error) if is_damage(&error) => {
                block.fill(0);
                unreadable = Some(end);
            }
            outcome => outcome?,
        }
        at = end;
    }
    Ok(FileContent { bytes: bytes.into(), unreadable })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Bytes that this thread has caused to be read from disks.
    #[cfg(target_os = "linux")]
    fn read_from_disks() -> u64 {
        let counts = fs::read_to_string("/proc/thread-self/io").expect("Linux counts them");
        let count = counts.lines().find_map(|line| line.strip_prefix("read_bytes: "));
        count.and_then(|count| count.parse().ok()).expect("it is a number")
    }

    #[test]
    fn blocks_around_an_unreadable_part_are_read() {
        let broken = [2, 5, 6];
        let read = read_blocks(8 * BLOCK - 1, |block, at| {
            block.fill(7);
            let fails = broken.contains(&(at as usize / BLOCK));
            if fails { Err(Errno::IO.into()) } else { Ok(()) }
        });
        let read = read.unwrap();
        assert!(read_blocks(BLOCK, |_, _| Err(Errno::NOMEM.into())).is_err(), "that is no damage");
        for (number, block) in read.bytes.chunks(BLOCK).enumerate() {
            let expected = if broken.contains(&number) { 0 } else { 7 };
            assert!(block.iter().all(|byte| *byte == expected), "block {number}");
        }
        assert_eq!((read.bytes.len(), read.unreadable), (8 * BLOCK - 1, Some(7 * BLOCK as u64)));
    }

    #[test]
    fn only_what_was_never_synced_is_cut_off() {
        let path = std::env::temp_dir().join(format!("driftless-cut-{}", std::process::id()));
        let mut directory = Directory::open(&path).unwrap();
        let log = FileId::Segment(1);
        let new = FileId::Segment(2);
        directory.write(log, 0, b"synced").unwrap();
        directory.sync(log).unwrap();
        directory.write(log, 6, b"not").unwrap();
        directory.write(log, 9, b"yet").unwrap();
        directory.write(new, 0, b"neither").unwrap();
        directory.cut_unsynced();
        let left = [log, new].map(|file| fs::read(path.join(file_name(file))).unwrap());
        fs::remove_dir_all(&path).unwrap();
        assert_eq!(left, [b"synced".to_vec(), Vec::new()]);
    }

    #[test]
    fn chunks_are_written_in_order_and_removed_files_go() {
        let path = std::env::temp_dir().join(format!("driftless-sweep-{}", std::process::id()));
        let mut directory = Directory::open(&path).unwrap();
        let partition = driftless_core::PartitionId(1);
        let index = driftless_core::Index(1);
        let snapshot = FileId::Snapshot { partition, index, second: false };
        directory.write(FileId::Segment(1), 0, b"old").unwrap();
        directory.write(snapshot, LARGE_FILE, b"old").unwrap();
        directory.remove_soon(FileId::Segment(1)).unwrap();
        directory.remove_soon(snapshot).unwrap();
        // More chunks than one system call takes.
        let bytes: Vec<u8> = (0..=u8::MAX).cycle().take(6_000).collect();
        let mut chunks: Vec<_> = bytes.chunks(2).map(IoSlice::new).collect();
        directory.write_chunks(snapshot, 0, &mut chunks).unwrap();
        drop(directory);
        let files =
            fs::read_dir(&path).unwrap().map(|file| fs::read(file.unwrap().path()).unwrap());
        let left: Vec<_> = files.collect();
        fs::remove_dir_all(&path).unwrap();
        assert_eq!(left, [bytes]);
    }

    #[test]
    fn the_headroom_is_at_most_the_size_of_the_volume() {
        let path = std::env::temp_dir().join(format!("driftless-room-{}", std::process::id()));
        let headroom = Directory::open(&path).unwrap().headroom().unwrap();
        let volume = system::volume(&path).unwrap();
        fs::remove_dir_all(&path).unwrap();
        assert!((1..=volume.size).contains(&headroom), "{headroom} bytes");
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn files_are_read_from_the_disk_and_not_from_the_page_cache() {
        // Directories for temporary files may be in memory. This program is on a disk.
        let program = std::env::current_exe().expect("a program knows its file");
        let path = program.with_extension(format!("disk-{}", std::process::id()));
        let mut directory = Directory::open(&path).unwrap();
        let file = FileId::Segment(1);
        let bytes = vec![7; 1 << 20];
        // The bytes are only in the cache, as after the end of a process.
        directory.write(file, 0, &bytes).unwrap();
        let before = read_from_disks();
        assert_eq!(fs::read(path.join(file_name(file))).unwrap(), bytes);
        let cached = read_from_disks() - before;
        assert_eq!(directory.read(file).unwrap(), bytes.into());
        let read = read_from_disks() - before - cached;
        fs::remove_dir_all(&path).unwrap();
        assert!(cached < 1 << 20 && read >= 1 << 20, "{read} bytes, {cached} before");
    }
}

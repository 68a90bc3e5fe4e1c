//! The disk of a server that stores nothing. Its files have no names and are never synced, so they
//! end with the process.
//!
//! They exist only so that `CONFIG SET appendonly yes` can make the running server durable. A lone
//! engine never reads them. So if they cannot be written, they are dropped and the server goes on.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, process};

use driftless::NodeError;
use driftless::disk::{Claim, Disk, Disks, Found, private_file};
use driftless::settings::Settings;
use driftless::system::usage;
use driftless_core::config::SyncedEnd;
use driftless_core::ring::Level;
use driftless_core::{EngineId, FileContent, FileId};

/// Bytes that are copied at once.
const CHUNK_BYTES: u64 = 1 << 20;
/// The files are dropped before they take the last bytes of a volume.
const SPARE_BYTES: u64 = 8 << 20;

/// A handle of that disk.
#[derive(Clone)]
pub(super) struct Scratch(Arc<Mutex<State>>);

enum State {
    Nameless(Nameless),
    /// The files were dropped, for this reason.
    Dropped(String),
    /// The files were copied into a data directory, which takes all further writes.
    Durable(Box<dyn Disk>, #[expect(dead_code, reason = "it holds the lock")] Box<Claim>),
}

struct Nameless {
    dir: PathBuf,
    files: BTreeMap<FileId, File>,
    level: Level,
}

impl fmt::Debug for Scratch {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Scratch")
    }
}

impl Scratch {
    pub(super) fn new(dir: &Path) -> Self {
        let files =
            Nameless { dir: dir.to_owned(), files: BTreeMap::new(), level: Level::default() };
        Self(Arc::new(Mutex::new(State::Nameless(files))))
    }

    /// Copies all files into the empty data directory of `settings`, and goes on there once
    /// `commit` has succeeded. The engine waits meanwhile.
    pub(super) fn make_durable(
        &self,
        settings: &Settings,
        commit: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let mut state = self.state();
        let nameless = match &*state {
            State::Nameless(nameless) => nameless,
            State::Dropped(reason) => return Err(io::Error::other(reason.clone())),
            State::Durable(..) => unreachable!("a server becomes durable once"),
        };
        let mut claim = Box::new(Claim::new(settings));
        let opened =
            claim.peek().and_then(|_| claim.claim()).and_then(|()| claim.open(EngineId(0)));
        let mut disk = opened.map_err(io::Error::other)?;
        nameless.copy_to(disk.as_mut())?;
        commit()?;
        *state = State::Durable(disk, claim);
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Does nothing until the server is durable.
    fn if_durable(&self, step: impl FnOnce(&mut dyn Disk) -> io::Result<()>) -> io::Result<()> {
        if let State::Durable(disk, _) = &mut *self.state() { step(disk.as_mut()) } else { Ok(()) }
    }

    fn change(
        &self,
        of_nameless: impl FnOnce(&mut Nameless) -> io::Result<()>,
        of_durable: impl FnOnce(&mut dyn Disk) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut state = self.state();
        match &mut *state {
            State::Durable(disk, _) => return of_durable(disk.as_mut()),
            State::Dropped(_) => (),
            State::Nameless(nameless) => {
                if let Err(error) = of_nameless(nameless) {
                    let dir = nameless.dir.display();
                    *state = State::Dropped(format!("{dir} could not be written: {error}"));
                }
            }
        }
        Ok(())
    }
}

impl Nameless {
    fn write(&mut self, id: FileId, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let file = match self.files.entry(id) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let random = getrandom::u32().unwrap_or_default();
                let path = self.dir.join(format!(".driftless-{}-{random}", process::id()));
                let file = private_file().read(true).create_new(true).open(&path)?;
                fs::remove_file(path)?;
                entry.insert(file)
            }
        };
        file.write_all_at(bytes, offset)
    }

    fn check_headroom(&self) -> io::Result<()> {
        let is_full = usage::volume(&self.dir).is_some_and(|volume| volume.free < SPARE_BYTES);
        if is_full { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    fn copy_to(&self, disk: &mut dyn Disk) -> io::Result<()> {
        disk.raise_level(self.level)?;
        for (&id, file) in &self.files {
            let length = file.metadata()?.len();
            for offset in (0..length).step_by(CHUNK_BYTES as usize) {
                let mut chunk = vec![0; CHUNK_BYTES.min(length - offset) as usize];
                file.read_exact_at(&mut chunk, offset)?;
                disk.write(id, offset, &chunk)?;
            }
            disk.sync(id)?;
        }
        disk.sync_all()
    }
}

impl Disks for Scratch {
    fn peek(&mut self) -> Result<Found, NodeError> {
        Ok(Found { instance: 1, used: false, has_risen: false })
    }

    fn claim(&mut self) -> Result<(), NodeError> {
        Ok(())
    }

    fn open(&mut self, engine: EngineId) -> Result<Box<dyn Disk>, NodeError> {
        assert_eq!(engine, EngineId(0), "a new server has one engine");
        Ok(Box::new(self.clone()))
    }
}

impl Disk for Scratch {
    /// The engine asks only at its start.
    fn list(&mut self) -> io::Result<Vec<(FileId, u64)>> {
        Ok(Vec::new())
    }

    fn read(&mut self, _: FileId) -> io::Result<FileContent<'static>> {
        Err(io::ErrorKind::NotFound.into())
    }

    fn write(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.change(|it| it.write(file, offset, bytes), |disk| disk.write(file, offset, bytes))
    }

    fn sync(&mut self, file: FileId) -> io::Result<()> {
        self.if_durable(|disk| disk.sync(file))
    }

    fn store_synced_end(&mut self, end: SyncedEnd) -> io::Result<()> {
        self.if_durable(|disk| disk.store_synced_end(end))
    }

    fn sync_all(&mut self) -> io::Result<()> {
        self.if_durable(|disk| disk.sync_all())
    }

    fn cut_unsynced(&mut self) {
        if let State::Durable(disk, _) = &mut *self.state() {
            disk.cut_unsynced();
        }
    }

    fn remove(&mut self, file: FileId) -> io::Result<()> {
        let forget = |nameless: &mut Nameless| {
            nameless.files.remove(&file);
            Ok(())
        };
        self.change(forget, |disk| disk.remove(file))
    }

    fn raise_level(&mut self, level: Level) -> io::Result<()> {
        let note = |nameless: &mut Nameless| {
            nameless.level = nameless.level.max(level);
            Ok(())
        };
        self.change(note, |disk| disk.raise_level(level))
    }

    /// The volume does not limit the keys of a server that stores nothing.
    fn headroom(&mut self) -> io::Result<u64> {
        let mut headroom = u64::MAX;
        self.change(
            |it| it.check_headroom(),
            |disk| disk.headroom().map(|bytes| headroom = bytes),
        )?;
        Ok(headroom)
    }
}

//! Notices that the files of a running node are lost or replaced. All its engines then stop, and
//! write their keys into a [`Rescue`], unless the node was told to stop before.
//!
//! **Invariant: after the alarm, no engine takes a turn for clients or peers, and no segment or
//! snapshot in an engine's folder is created or removed.**

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use driftless_core::{EngineId, FileId};

use super::LOGINS;
use super::claim::{ADDRESSES, HAD_BACKUPS, IDENTITY, instance_in};
use super::errors::with_advice;
use super::inventory::{Fate, Inventory, is_gone};
use super::keeping::KEEPING;
use super::names::file_name;
use super::past::mark_founded;
use super::private::await_deletion;
use super::rescue::{Loss, Rescue};
use super::sweeper::Sweeper;
use super::{Directory, engine_folder};
use crate::error::NodeError;

/// Watches the files of one engine, for the [`Disk`](super::Disk) that has returned it.
#[derive(Clone, Debug)]
pub struct Guard {
    engine: EngineId,
    pub(super) files: Arc<Inventory>,
    node: Arc<Watched>,
}

/// The data directory, which the guards of all engines share.
#[derive(Debug)]
pub(super) struct Watched {
    path: PathBuf,
    instance: u64,
    rescue: Rescue,
    alarm: AtomicBool,
    /// Whether the engines write their keys again. It is decided once, after the alarm.
    rescues: OnceLock<bool>,
    is_marked: AtomicBool,
    /// Whether the last check was denied access.
    lacks_rights: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    engines: BTreeMap<EngineId, (Arc<Inventory>, Arc<Sweeper>)>,
    /// The number of engines that have ended.
    ended: usize,
    loss: Loss,
}

impl Watched {
    pub(super) fn new(path: &Path, instance: u64, rescue: Rescue) -> Self {
        let this = Self {
            path: path.to_owned(),
            instance,
            rescue,
            alarm: AtomicBool::new(false),
            rescues: OnceLock::new(),
            is_marked: AtomicBool::new(false),
            lacks_rights: AtomicBool::new(false),
            state: Mutex::default(),
        };
        this.check_small_files();
        this
    }

    /// Checks `node.toml`, and keeps its text and that of the files beside it.
    fn check_small_files(&self) {
        let text = match fs::read_to_string(self.path.join(IDENTITY)) {
            Ok(text) if !text.is_empty() => text,
            Err(error) if !is_gone(&error) => return self.warn_of_rights(&error),
            _ => return self.raise(None, Fate::Lost, IDENTITY.to_owned()),
        };
        self.lacks_rights.store(false, Ordering::Relaxed);
        let is_unchanged = self.lock().loss.texts.get(IDENTITY) == Some(&text);
        match is_unchanged.then_some(self.instance).or_else(|| instance_in(&text)) {
            Some(instance) if instance == self.instance => {
                let read = |name| Some((name, fs::read_to_string(self.path.join(name)).ok()?));
                let others: Vec<_> = [ADDRESSES, KEEPING, LOGINS, HAD_BACKUPS]
                    .into_iter()
                    .filter_map(read)
                    .collect();
                let texts = &mut self.lock().loss.texts;
                texts.insert(IDENTITY, text);
                texts.extend(others);
            }
            Some(_) => self.raise(None, Fate::Replaced, IDENTITY.to_owned()),
            // Somebody edits it. The next start reports what stays wrong.
            None => {}
        }
    }

    /// Open files keep working without rights, so the node would otherwise fail much later, and
    /// without notice.
    fn warn_of_rights(&self, error: &io::Error) {
        let is_denied = error.kind() == io::ErrorKind::PermissionDenied;
        if is_denied && !self.lacks_rights.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                problem = with_advice(error),
                "cannot read its data directory, and will stop when it needs another file"
            );
        }
    }

    fn check_engine(&self, engine: EngineId, files: &Inventory) {
        if let Some((fate, file)) = files.check_all() {
            self.raise_for(engine, fate, file);
        }
    }

    fn raise_for(&self, engine: EngineId, fate: Fate, file: FileId) {
        self.raise(Some(engine), fate, format!("{}/{}", engine_folder(engine), file_name(file)));
    }

    fn raise(&self, engine: Option<EngineId>, fate: Fate, file: String) {
        self.lock().loss.note(engine, fate, file);
        self.alarm.store(true, Ordering::Relaxed);
    }

    /// Looks at everything once more, after the last engine has ended.
    fn conclude(&self) -> NodeError {
        self.check_small_files();
        let engines = self.lock().engines.clone();
        for (engine, (files, sweeper)) in engines {
            sweeper.finish();
            self.check_engine(engine, &files);
            match files.stranger() {
                Ok(None) => {}
                Ok(Some(file)) => self.raise_for(engine, Fate::Replaced, file),
                Err(_) => self.raise(Some(engine), Fate::Replaced, engine_folder(engine)),
            }
        }
        let problem = self.rescue.finish(&self.lock().loss);
        NodeError::Directory { path: self.path.clone(), problem }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Guard {
    pub(super) fn new(
        node: Arc<Watched>,
        engine: EngineId,
        files: Inventory,
        sweeper: Arc<Sweeper>,
    ) -> Self {
        let files = Arc::new(files);
        node.lock().engines.insert(engine, (files.clone(), sweeper));
        Self { engine, files, node }
    }

    /// Whether a file of any engine was found to be lost or replaced.
    #[inline]
    pub(crate) fn is_alarmed(&self) -> bool {
        self.node.alarm.load(Ordering::Relaxed)
    }

    /// Looks at the files of this engine. Fails from the alarm on.
    pub(crate) fn check(&self) -> io::Result<()> {
        self.node.check_engine(self.engine, &self.files);
        if self.engine == EngineId(0) {
            self.node.check_small_files();
        }
        self.refuse_after_alarm()
    }

    /// Marks the directory if it has a ring, at the start and when it stores one. After a failure,
    /// the next ring tries again.
    pub(super) fn mark_if_founded(&self) {
        if self.node.is_marked.load(Ordering::Relaxed) || !self.files.has_ring() {
            return;
        }
        await_deletion();
        let is_marked = self.check().is_ok() && mark_founded(&self.node.path).is_ok();
        self.node.is_marked.store(is_marked, Ordering::Relaxed);
    }

    /// Fails unless a name may be opened for writing, or removed.
    pub(super) fn admit(&self, file: FileId) -> io::Result<()> {
        await_deletion();
        if let Some((fate, file)) = self.files.check_one(file) {
            self.node.raise_for(self.engine, fate, file);
        }
        self.refuse_after_alarm()
    }

    /// After the alarm: whether the keys are written again. The first engine decides for all.
    /// Whoever stops a node and then deletes its directory wants it gone.
    pub(crate) fn decide_on_rescue(&self, is_stopping: bool) -> bool {
        *self.node.rescues.get_or_init(|| {
            let file = self.node.lock().loss.file().to_owned();
            if is_stopping {
                tracing::warn!(file, "a file is gone or replaced during the stop: saves no keys");
            } else {
                tracing::error!(
                    file,
                    "a file in use is gone or replaced: saves its keys, and stops"
                );
            }
            !is_stopping
        })
    }

    /// After that decision: lets `write` fill an empty folder with the new files of this engine.
    pub(crate) fn rescue(&self, write: impl FnOnce(&mut Directory) -> io::Result<()>) {
        assert!(self.is_alarmed(), "intact files are not written again");
        let outcome = self.node.rescue.write(self.engine, write);
        self.node.lock().loss.outcomes.insert(self.engine, outcome);
    }

    /// This engine ends. After a rescue, the last one returns the error that ends the node: an
    /// earlier one would end the process while others still write.
    pub(crate) fn leave(&self) -> Result<(), NodeError> {
        let is_last = {
            let mut state = self.node.lock();
            let too_late = || Err(io::Error::other("an engine had stopped before"));
            state.loss.outcomes.entry(self.engine).or_insert_with(too_late);
            state.ended += 1;
            state.ended == state.engines.len()
        };
        let has_rescued = self.node.rescues.get() == Some(&true);
        if is_last && has_rescued { Err(self.node.conclude()) } else { Ok(()) }
    }

    fn refuse_after_alarm(&self) -> io::Result<()> {
        if self.is_alarmed() {
            Err(io::Error::other("its files are gone or replaced"))
        } else {
            Ok(())
        }
    }
}

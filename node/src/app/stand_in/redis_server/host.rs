//! What the running node asks of this program: its keys and users, dumps, and the effects of
//! CONFIG SET.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::{io, thread};

use driftless::settings::Settings;
use driftless::standalone::{Host, Occasion, Running, Save};
use driftless::system::usage;
use driftless::{NodeError, log};
use driftless_core::config::{EngineConfig, STANDALONE};
use driftless_core::offline::FirstKeys;
use rustix::fs::Mode;
use rustix::process::{Signal, umask};

use super::aof::TempAof;
use super::config::Config;
use super::dump::{self, TempDump};
use super::folder::{Folder, Known};
use super::loader::{self, Load};
use super::process::{self, TimeoutExtension};
use super::redis_files::RedisFiles;
use super::schedule::Schedule;
use super::scratch::Scratch;
use super::settings;
use super::users::Users;
use crate::app::connect::resp::{Connection, Reply};
use crate::app::connect::secure::Link;
use crate::app::process::Failure;

const EVENTS: &str = "notify-keyspace-events";
/// Milliseconds for which a save before a stop may keep writers waiting: a day.
const LONGEST_PAUSE: &str = "86400000";
/// A save leaves at least this much of the volume to the log of the node.
const SPARE_BYTES: u64 = 8 << 20;

/// Where writes go.
#[derive(Debug)]
pub(super) enum Storage {
    Durable(Box<Folder>),
    /// Nowhere, until a client asks for more. The node has these settings.
    Volatile(Scratch, Box<Settings>),
}

#[derive(Debug)]
pub(super) struct RedisHost {
    config: Config,
    users: Users,
    files: RedisFiles,
    storage: Mutex<Storage>,
    schedule: Mutex<Schedule>,
    /// The kinds of its sockets.
    kinds: Vec<&'static str>,
    is_protected: AtomicBool,
    /// The permissions that Redis would give to a dump.
    dump_mode: u32,
    /// Between the two passes of a first start: the files of Redis before it, and their load.
    first_start: Mutex<Option<(Known, Option<Load>)>>,
    /// It ends when clients are admitted.
    starting: Mutex<Option<TimeoutExtension>>,
    /// Set before the first client is admitted.
    node: OnceLock<Arc<dyn Running>>,
}

/// A connection of the node itself.
pub(super) fn connect(node: &dyn Running) -> io::Result<Connection> {
    node.connect().map(Link::Plain).map(Connection::over)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RedisHost {
    pub(super) fn new(
        config: Config,
        users: Users,
        files: RedisFiles,
        storage: Storage,
        kinds: Vec<&'static str>,
        starting: TimeoutExtension,
    ) -> Self {
        // The mask can be read only by changing it.
        let mask = umask(Mode::RWXG | Mode::RWXO);
        umask(mask);
        Self {
            is_protected: config.is_on("protected-mode").into(),
            dump_mode: 0o666 & !(mask.bits() as u32),
            storage: Mutex::new(storage),
            schedule: Mutex::new(Schedule::of(&config)),
            first_start: Mutex::default(),
            starting: Mutex::new(Some(starting)),
            node: OnceLock::new(),
            config,
            users,
            files,
            kinds,
        }
    }

    /// Removes the folder of a first start that has not loaded all keys. The node has stopped.
    pub(super) fn close(&self) {
        if let Storage::Durable(folder) = &*self.storage() {
            folder.remove_if_incomplete();
        }
    }

    /// Waits for the signal that stops the server.
    pub(super) async fn await_signal(
        &self,
        signal: impl Future<Output = Signal>,
    ) -> io::Result<()> {
        let signal = signal.await;
        self.schedule().signal = signal;
        Ok(())
    }

    /// An error of the node, in the terms of this program.
    pub(super) fn explain(&self, error: NodeError) -> Failure {
        match (error, &mut *self.storage()) {
            // That flag is no directive, so only the detail in brackets applies.
            (NodeError::Log { problem, .. }, Storage::Durable(folder))
                if problem.contains("--accept-loss") =>
            {
                let detail = problem.rsplit('(').next().unwrap_or_default().trim_end_matches(')');
                folder.refuse_torn(&self.files, detail).into()
            }
            (other, _) => settings::by_directive(other),
        }
    }

    fn storage(&self) -> MutexGuard<'_, Storage> {
        lock(&self.storage)
    }

    fn schedule(&self) -> MutexGuard<'_, Schedule> {
        lock(&self.schedule)
    }

    /// Begins to load what Redis would load, if there is anything.
    fn begin_load(&self) -> io::Result<Option<Load>> {
        let source = self.files.source()?;
        if source.is_none() && matches!(self.files.existing_dump(), Ok(Some(_))) {
            tracing::warn!(
                "starts empty beside {}, as Redis does with `appendonly yes`. The first save keeps \
                 it under another name. To load it, see \"Restore a backup\" in \
                 docs/redis-server.md",
                self.files.dump().display()
            );
        }
        source.as_ref().map(Load::begin).transpose()
    }

    fn fill_folder(&self, node: &dyn Running) -> io::Result<()> {
        let (known, load) = lock(&self.first_start).take().expect("the engine has asked for keys");
        let has_loaded = load.map(|it| it.finish(&self.config, node)).transpose()?.is_some();
        if has_loaded && Known::now(&self.files)? != known {
            return Err(io::Error::other("the files of Redis change: stop Redis, and start again"));
        }
        let Storage::Durable(folder) = &mut *self.storage() else { unreachable!("it stays so") };
        if has_loaded {
            folder.sync()?;
        }
        folder.complete(known)
    }

    /// The node stores this setting with its keys, but Redis takes it from the line.
    fn set_events(&self, node: &mut Connection) -> io::Result<()> {
        let wanted = self.config.text(EVENTS);
        let none = Reply::Array(vec![Reply::Bulk(EVENTS.into()), Reply::Bulk(Vec::new())]);
        if wanted.is_empty() && node.ask(&["CONFIG", "GET", EVENTS])? == none {
            return Ok(());
        }
        node.ask(&["CONFIG", "SET", EVENTS, wanted]).map(drop)
    }

    fn make_durable(&self) -> io::Result<()> {
        let mut storage = self.storage();
        let Storage::Volatile(scratch, settings) = &mut *storage else { return Ok(()) };
        let mut folder = Folder::take(&self.files)?;
        if folder.is_complete() {
            let path = folder.path();
            return Err(io::Error::other(format!("{} has other keys by now", path.display())));
        }
        settings.own.data_dir = folder.path();
        let known = Known::superseded(&self.files)?;
        scratch.make_durable(settings, || folder.complete(known))?;
        tracing::info!("stores its keys in {} from now on", folder.path().display());
        *storage = Storage::Durable(Box::new(folder));
        Ok(())
    }

    /// Lets CONFIG GET and INFO show again that nothing is stored. The engine waits for the caller,
    /// so another thread must ask it.
    fn set_back(&self, name: String) {
        let node = self.node.get().expect("a client is admitted").clone();
        let value = if name == "save" { "" } else { "no" };
        // Without a thread or a connection, the error in the log is all that is left to say.
        _ = thread::Builder::new()
            .spawn(move || connect(&*node)?.ask(&["CONFIG", "SET", &name, value]).map(drop));
    }

    /// Fails unless these bytes leave the node the headroom that it needs to take further writes.
    fn check_headroom(&self, node: &dyn Running, save: Save, bytes: u64) -> io::Result<()> {
        let needs_headroom = !save.is_final && matches!(*self.storage(), Storage::Durable(_));
        let kept = SPARE_BYTES + if needs_headroom { node.needed_disk() } else { 0 };
        if usage::volume(&self.files.dir).is_some_and(|volume| volume.free < kept + bytes) {
            let text = format!("no space: {} MB must stay free for the log", kept >> 20);
            return Err(io::Error::new(io::ErrorKind::StorageFull, text));
        }
        Ok(())
    }

    fn write_files(&self, node: &dyn Running, save: Save) -> io::Result<()> {
        if save.dump && self.files.names.dbfilename.is_empty() {
            return Err(io::Error::other("dbfilename is empty"));
        }
        let check_headroom = || self.check_headroom(node, save, 0);
        let draft = TempDump::write(&self.files, &mut connect(node)?, check_headroom)?;
        let aof = if save.aof { self.write_aof(node, save, &draft) } else { Ok(()) };
        let dump = if save.dump { self.write_dump(&draft) } else { Ok(()) };
        aof.and(dump)?;
        self.schedule().is_behind = false;
        draft.warn_if_too_new(&self.files);
        Ok(())
    }

    fn write_dump(&self, draft: &TempDump) -> io::Result<()> {
        let digest = draft.digest()?;
        match &mut *self.storage() {
            Storage::Durable(folder) => {
                folder.replace_dump(&self.files, (draft, digest), self.dump_mode)?;
            }
            Storage::Volatile(..) => draft.publish(self.dump_mode, false)?,
        }
        tracing::info!("DB saved on disk, in {}", self.files.dump().display());
        Ok(())
    }

    fn write_aof(&self, node: &dyn Running, save: Save, dump: &TempDump) -> io::Result<()> {
        self.check_headroom(node, save, dump.path().metadata()?.len())?;
        let mut draft = TempAof::copy_of(dump.path(), &self.files, self.dump_mode)?;
        let marks = draft.marks()?;
        let Storage::Durable(folder) = &mut *self.storage() else {
            unreachable!("`appendonly yes` has made it durable")
        };
        folder.replace_aof(&self.files, &mut draft, marks)?;
        tracing::info!("the append-only files are current");
        Ok(())
    }
}

impl Host for RedisHost {
    fn shown(&self) -> Vec<(&'static str, String)> {
        let mut shown = self.config.shown();
        shown.retain(|(name, _)| !matches!(*name, "dir" | EVENTS));
        shown.push(("dir", self.files.dir.display().to_string()));
        shown.push((STANDALONE, "yes".to_owned()));
        shown
    }

    fn change(&self, name: &str, value: &str) -> bool {
        match (name, value) {
            ("protected-mode", _) => self.is_protected.store(value == "yes", Ordering::Relaxed),
            // A durable server stays so.
            ("appendonly", "no") => self.schedule().appendonly = false,
            ("save", "") => self.schedule().rules.clear(),
            ("stop-writes-on-bgsave-error", _) => (),
            ("appendonly" | "save", _) => match self.make_durable() {
                Ok(()) if name == "save" => value.clone_into(&mut self.schedule().rules),
                Ok(()) => self.schedule().appendonly = true,
                Err(error) => {
                    tracing::error!(%error, "still stores nothing, in spite of CONFIG SET {name}");
                    self.set_back(name.to_owned());
                }
            },
            _ => return false,
        }
        true
    }

    fn is_protected(&self) -> bool {
        self.is_protected.load(Ordering::Relaxed)
    }

    fn has_password(&self) -> bool {
        self.users.has_password()
    }

    fn restricts_default(&self) -> bool {
        self.users.restricts_default()
    }

    /// A server that stores nothing has no disk to begin with, so it gets all keys by commands.
    fn first_keys(
        &self,
        config: &EngineConfig,
        max: u64,
        progress: &dyn Fn(u64, u64),
    ) -> io::Result<Option<FirstKeys>> {
        if !matches!(&*self.storage(), Storage::Durable(folder) if !folder.is_complete()) {
            return Ok(None);
        }
        let known = Known::now(&self.files)?;
        let mut load = self.begin_load()?;
        let mut keys = None;
        if let Some(load) = &mut load {
            let max = max.max(loader::maxmemory(&self.config));
            load.build(keys.insert(FirstKeys::new(config)), max, progress)?;
        }
        *lock(&self.first_start) = Some((known, load));
        Ok(keys)
    }

    fn prepare(&self, node: Arc<dyn Running>) -> io::Result<()> {
        let node = &**self.node.get_or_init(|| node);
        let mut connection = connect(node)?;
        self.users.apply(&mut connection)?;
        self.set_events(&mut connection)?;
        let mut storage = self.storage();
        let Storage::Durable(folder) = &mut *storage else {
            drop(storage);
            tracing::info!("stores nothing: there are no save rules, and appendonly is no");
            return self.begin_load()?.map_or(Ok(()), |load| load.finish(&self.config, node));
        };
        let own = folder.path();
        tracing::info!("stores every write in {}", own.display());
        folder.note_run(&self.files)?;
        let is_complete = folder.is_complete();
        drop(storage);
        self.schedule().is_behind = is_complete || self.files.names.appendonly;
        if let Err(error) = dump::remove_drafts(&self.files) {
            tracing::warn!(%error, "cannot remove an unfinished dump");
        }
        if !is_complete {
            return self.fill_folder(node);
        }
        let aof = self.files.aof().unwrap_or_default().filter(|_| self.files.names.appendonly);
        if let Some(file) = aof.or(self.files.existing_dump().unwrap_or_default()) {
            tracing::info!(
                "does not load {}. To restore a backup, stop the server and move {} away: see \
                 docs/redis-server.md",
                file.display(),
                own.display()
            );
        }
        Ok(())
    }

    fn announce(&self) {
        lock(&self.starting).take();
        for kind in &self.kinds {
            log::say(&format!("Ready to accept connections {kind}"));
        }
        process::notify(&self.config, "STATUS=Ready to accept connections\nREADY=1\n");
    }

    fn plan(&self, occasion: Occasion) -> Option<Save> {
        self.schedule().plan(occasion, &self.config)
    }

    fn save(&self, node: &dyn Running, save: Save) -> io::Result<()> {
        if !save.is_final {
            return self.write_files(node, save);
        }
        let _saving = TimeoutExtension::ask(&self.config)?;
        let mut connection = connect(node)?;
        connection.ask(&["CLIENT", "PAUSE", LONGEST_PAUSE, "WRITE"])?;
        let written = self.write_files(node, save);
        if written.is_err() {
            connection.ask(&["CLIENT", "UNPAUSE"])?;
        }
        written
    }

    fn announce_stop(&self) {
        process::notify(&self.config, "STOPPING=1\n");
    }
}

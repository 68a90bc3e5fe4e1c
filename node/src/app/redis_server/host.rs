//! What the running node asks of this program: its keys and users, dumps, and the effects of
//! CONFIG SET.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::{io, thread};

use driftless::log;
use driftless::settings::Settings;
use driftless::standalone::{Host, Occasion, Running};
use driftless_core::extra::STANDALONE;
use rustix::fs::Mode;
use rustix::process::umask;

use super::config::Config;
use super::dump::{self, TempDump};
use super::folder::{Folder, Known};
use super::redis_files::RedisFiles;
use super::scratch::Scratch;
use super::users::Users;
use super::{loader, process};
use crate::app::resp::{Answer, Connection};
use crate::app::secure::Link;

const EVENTS: &str = "notify-keyspace-events";
/// Milliseconds for which a save before a stop may keep writers waiting: a day.
const LONGEST_PAUSE: &str = "86400000";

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
    /// The kinds of its sockets.
    kinds: Vec<&'static str>,
    is_protected: AtomicBool,
    /// The permissions that Redis would give to a dump.
    dump_mode: u32,
    /// Set before the first client is admitted.
    node: OnceLock<Arc<dyn Running>>,
}

/// A connection of the node itself.
pub(super) fn connect(node: &dyn Running) -> io::Result<Connection> {
    node.connect().map(Link::Plain).map(Connection::over)
}

impl RedisHost {
    pub(super) fn new(
        config: Config,
        users: Users,
        files: RedisFiles,
        storage: Storage,
        kinds: Vec<&'static str>,
    ) -> Self {
        // The mask can be read only by changing it.
        let mask = umask(Mode::RWXG | Mode::RWXO);
        umask(mask);
        Self {
            is_protected: config.is_on("protected-mode").into(),
            dump_mode: 0o666 & !(mask.bits() as u32),
            storage: Mutex::new(storage),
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

    fn storage(&self) -> MutexGuard<'_, Storage> {
        self.storage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Loads what Redis would load. Returns whether there was anything.
    fn load(&self, node: &dyn Running) -> io::Result<bool> {
        let Some(source) = self.files.source()? else {
            if matches!(self.files.existing_dump(), Ok(Some(_))) {
                tracing::warn!(
                    "starts empty beside {}, as Redis does with `appendonly yes`. To load it, \
                     delete the folder of Driftless in dir, and start once with `appendonly no`",
                    self.files.dump().display()
                );
            }
            return Ok(false);
        };
        loader::load(&source, &self.config, node).map(|()| true)
    }

    fn fill_folder(&self, node: &dyn Running) -> io::Result<()> {
        let known = Known::now(&self.files)?;
        let has_loaded = self.load(node)?;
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
        let none = Answer::Array(vec![Answer::Bulk(EVENTS.into()), Answer::Bulk(Vec::new())]);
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

    fn write_dump(&self, node: &dyn Running) -> io::Result<()> {
        let draft = TempDump::write(&self.files, &mut connect(node)?)?;
        let digest = draft.digest()?;
        let publish = || draft.publish(self.dump_mode);
        match &mut *self.storage() {
            Storage::Durable(folder) => folder.replace_dump(&digest, draft.identity()?, publish)?,
            Storage::Volatile(..) => publish()?,
        }
        tracing::info!("DB saved on disk, in {}", self.files.dump().display());
        draft.warn_if_too_new(&self.files);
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
            ("appendonly", "no") | ("save", "") | ("stop-writes-on-bgsave-error", _) => (),
            ("appendonly" | "save", _) => {
                if let Err(error) = self.make_durable() {
                    tracing::error!(%error, "still stores nothing, in spite of CONFIG SET {name}");
                    self.set_back(name.to_owned());
                }
            }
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

    fn prepare(&self, node: Arc<dyn Running>) -> io::Result<()> {
        let node = &**self.node.get_or_init(|| node);
        let mut connection = connect(node)?;
        self.users.apply(&mut connection)?;
        self.set_events(&mut connection)?;
        let mut storage = self.storage();
        let Storage::Durable(folder) = &mut *storage else {
            drop(storage);
            tracing::info!("stores nothing: there are no save rules, and appendonly is no");
            return self.load(node).map(drop);
        };
        let own = folder.path();
        let dump = &self.files.names.dbfilename;
        tracing::info!(
            "stores every write in {}, and writes {dump} only on request",
            own.display()
        );
        folder.rename(&self.files.names)?;
        let is_complete = folder.is_complete();
        drop(storage);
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
        for kind in &self.kinds {
            log::say(&format!("Ready to accept connections {kind}"));
        }
        process::notify(&self.config, "STATUS=Ready to accept connections\nREADY=1\n");
    }

    fn save(&self, node: &dyn Running, occasion: Occasion) -> io::Result<()> {
        if occasion == Occasion::Request {
            return self.write_dump(node);
        }
        let mut connection = connect(node)?;
        connection.ask(&["CLIENT", "PAUSE", LONGEST_PAUSE, "WRITE"])?;
        let written = self.write_dump(node);
        if written.is_err() {
            connection.ask(&["CLIENT", "UNPAUSE"])?;
        }
        written
    }

    /// The node does not tell the two signals apart.
    fn saves_on_signal(&self) -> bool {
        let lists = ["shutdown-on-sigterm", "shutdown-on-sigint"].map(|it| self.config.text(it));
        lists.iter().flat_map(|it| it.split(' ')).any(|word| word.eq_ignore_ascii_case("save"))
    }

    fn announce_stop(&self) {
        process::notify(&self.config, "STOPPING=1\n");
    }
}

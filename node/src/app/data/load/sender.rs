//! Sends the commands of a file in windows, or passes those of a backup or an RDB file to a
//! [`Writer`].
//!
//! **Invariant: nothing follows a SELECT before the server has once accepted its keyspace.**

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::sync::mpsc::{self, SyncSender, channel};
use std::sync::{Arc, Mutex, PoisonError};

use driftless::backup::{Place, Target};
use driftless::indexes::Index;
use driftless::reply::put_command;

use super::admission::Admission;
use super::ring;
use super::value::{Capacity, Value};
use super::writer::{Destination, Kind, Writer, session_at};
use crate::app::connect::secure::Link;
use crate::app::data::progress::Progress;
use crate::app::data::replay::{self, borrowed};
use crate::app::data::values::Refusal;
use crate::app::data::values::large::DRAFT_PREFIX;
use crate::app::data::values::sparse::Bitmaps;
use crate::app::shell::cli::Cli;

/// Bytes of commands that are sent at a time.
const WINDOW_BYTES: usize = 64 << 10;
/// The bytes of a key that an error shows.
const SHOWN_BYTES: usize = 100;
/// The skipped keys that are named.
const MAX_NAMED: u64 = 100;

/// Commands that are sent together, or the outcomes of values that were written together.
#[derive(Debug, Default)]
pub(super) struct Window {
    /// The file of an AOF that begins with this window.
    pub(super) file: Option<String>,
    pub(super) commands: Vec<Sent>,
    /// Gets a message if the load goes on after the replies.
    pub(super) replied: Option<mpsc::Sender<()>>,
    /// The number of commands of the values that the server has taken.
    pub(super) written: u64,
    pub(super) refused: Vec<Refused>,
}

/// A value that the server has not taken.
#[derive(Debug)]
pub(super) struct Refused {
    pub(super) place: Place,
    pub(super) name: Vec<u8>,
    pub(super) commands: u64,
    pub(super) problem: Refusal,
}

/// A command whose reply is awaited.
#[derive(Debug)]
pub(super) struct Sent {
    pub(super) place: Place,
    /// Its key, if the place means little to a person.
    pub(super) key: Option<Vec<u8>>,
    pub(super) role: Role,
}

/// What the reply to a command means for later ones.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Role {
    Plain,
    Select,
    Multi,
    Exec,
    Discard,
    /// The line is no command for this reason, and was not sent.
    Wrong(String),
}

pub(super) struct Sender {
    /// Locked from the announcement of a window until it is sent.
    link: Arc<Mutex<Link>>,
    cli: Cli,
    progress: Arc<Progress>,
    windows: SyncSender<Window>,
    window: Window,
    bytes: Vec<u8>,
    /// The arguments of the SELECT commands so far.
    selected: BTreeSet<Vec<u8>>,
    /// Whether a SELECT with new arguments is without a reply.
    is_unsure: bool,
    is_in_transaction: bool,
    admission: Admission,
    keyspace: u64,
    /// The eventual keyspaces, once they matter.
    eventual: OnceCell<Vec<u64>>,
    bitmaps: Bitmaps,
    /// Whether the commands build whole values. None of them then uses the link.
    has_values: bool,
    /// The value whose commands are coming.
    value: Option<Value>,
    writer: Writer,
    skipped_keys: u64,
}

impl Sender {
    pub(super) fn new(
        link: Arc<Mutex<Link>>,
        admission: Admission,
        windows: SyncSender<Window>,
        cli: Cli,
        progress: Arc<Progress>,
    ) -> Self {
        Self {
            link,
            admission,
            keyspace: cli.keyspace.into(),
            writer: Writer::start(cli.nodes.clone(), windows.clone(), Arc::clone(&progress)),
            cli,
            progress,
            windows,
            window: Window::default(),
            bytes: Vec::new(),
            selected: BTreeSet::new(),
            is_unsure: false,
            is_in_transaction: false,
            eventual: OnceCell::new(),
            bitmaps: Bitmaps::default(),
            has_values: false,
            value: None,
            skipped_keys: 0,
        }
    }

    /// Sends the rest. Unless the file `is_whole`, its last value may be cut, and is dropped.
    pub(super) fn finish(mut self, is_whole: bool) -> io::Result<Admission> {
        let ended = if is_whole { self.complete_value() } else { Ok(()) };
        let flushed = self.flush();
        self.writer.finish().and(ended).and(flushed).map(|()| self.admission)
    }

    fn complete_value(&mut self) -> io::Result<()> {
        let Some(value) = self.value.take() else { return Ok(()) };
        // The backup was taken during another load.
        if value.name.starts_with(DRAFT_PREFIX.as_bytes()) {
            return Ok(());
        }
        let kind = self.kind_of(&value);
        self.writer.add(Destination { keyspace: self.keyspace, kind }, value)
    }

    fn kind_of(&self, value: &Value) -> Kind {
        if !value.has_key {
            Kind::Keyless
        } else if !self.admission.is_for_node() {
            Kind::Foreign
        } else if self.is_eventual() {
            Kind::Eventual
        } else {
            Kind::Consensus
        }
    }

    fn is_eventual(&self) -> bool {
        self.eventual.get_or_init(|| eventual_keyspaces(&self.cli)).contains(&self.keyspace)
    }

    /// Adds a command to the value that it builds, or else to the window.
    fn pass_on(&mut self, place: Place, words: &[&[u8]]) -> io::Result<()> {
        let Some(value) = &self.value else { return self.send(place, words) };
        let room = if self.kind_of(value) == Kind::Eventual {
            Capacity::EVENTUAL
        } else {
            Capacity { bytes: self.admission.batch_bytes(), words: usize::MAX }
        };
        self.value.as_mut().expect("it was there above").add(words, room)
    }

    /// The window is announced before it is sent, so that the other thread receives answers
    /// meanwhile. All earlier windows were sent, so their replies make room for this one.
    fn flush(&mut self) -> io::Result<()> {
        if self.window.commands.is_empty() {
            return Ok(());
        }
        let mut link = self.link.lock().unwrap_or_else(PoisonError::into_inner);
        self.windows.send(std::mem::take(&mut self.window)).map_err(|_| stopped())?;
        let written = link.write_all(&self.bytes);
        self.bytes.clear();
        written
    }

    fn send(&mut self, place: Place, words: &[&[u8]]) -> io::Result<()> {
        put_command(&mut self.bytes, words);
        let role = role_of(words[0]);
        match role {
            Role::Select => self.is_unsure |= self.selected.insert(words[1..].join(&b' ')),
            Role::Multi => self.is_in_transaction = true,
            Role::Exec | Role::Discard => self.is_in_transaction = false,
            Role::Plain | Role::Wrong(_) => (),
        }
        let key = words.get(1).filter(|_| matches!(place, Place::Byte(_)));
        let key = key.map(|key| shown(key).to_vec());
        let is_discarded = role == Role::Discard;
        self.window.commands.push(Sent { place, key, role });
        if is_discarded {
            self.selected.clear();
        }
        if self.is_unsure && !self.is_in_transaction {
            let (replied, reply) = channel();
            self.window.replied = Some(replied);
            self.is_unsure = false;
            self.flush()?;
            return reply.recv().map_err(|_| stopped());
        }
        if self.bytes.len() >= WINDOW_BYTES { self.flush() } else { Ok(()) }
    }
}

impl Target for Sender {
    fn command(&mut self, place: Place, words: &[&[u8]]) -> io::Result<()> {
        let adapted = self.admission.admit(place, words)?;
        let adapted = adapted.as_ref().map(borrowed);
        let words = adapted.as_deref().unwrap_or(words);
        if words.is_empty() {
            return Ok(());
        }
        if !self.value.as_ref().is_some_and(|it| it.goes_on_with(words)) {
            self.complete_value()?;
            self.value = self.has_values.then(|| Value::begun_by(place, words));
        }
        self.keyspace = replay::selected(words).unwrap_or(self.keyspace);
        let mut bitmaps = std::mem::take(&mut self.bitmaps);
        let sparse = bitmaps.take(words, || !self.is_eventual());
        self.bitmaps = bitmaps;
        match sparse {
            Some(commands) => commands.iter().try_for_each(|it| self.pass_on(place, &borrowed(it))),
            None => self.pass_on(place, words),
        }
    }

    fn begin_values(&mut self) {
        // Later commands of an AOF build on the values of its base, so all keep their order.
        self.has_values = self.admission.postponed.is_none();
    }

    fn wrong_line(&mut self, place: Place, problem: &str) -> io::Result<()> {
        self.window.commands.push(Sent { place, key: None, role: Role::Wrong(problem.to_owned()) });
        Ok(())
    }

    fn begin_aof(&mut self, file: Option<&str>) -> io::Result<()> {
        self.admission.begin_aof(file)?;
        self.has_values = false;
        if let Some(file) = file {
            self.flush()?;
            self.window.file = Some(file.to_owned());
        }
        Ok(())
    }

    fn check_indexes(&mut self, indexes: &[Index]) -> io::Result<()> {
        self.admission.check_indexes(indexes)
    }

    fn indexes(&mut self, place: Place, indexes: &[Index]) -> io::Result<()> {
        self.admission.indexes(place, indexes)
    }

    fn ring_setting(&mut self, name: &[u8], value: &[u8]) -> io::Result<()> {
        let [name, value] = [name, value].map(String::from_utf8_lossy);
        // A pipe was not checked before the load.
        ring::check_writable(&self.cli)?;
        ring::restore(&self.cli, &name, &value, &self.progress);
        self.eventual.take();
        Ok(())
    }

    fn skipped_key(&mut self, name: &[u8], kind: &str) -> io::Result<()> {
        self.skipped_keys += 1;
        if self.skipped_keys <= MAX_NAMED {
            let name = name.escape_ascii();
            self.progress.say(&format!("Warning: skips \"{name}\": {kind} are not supported"));
        } else if self.skipped_keys == MAX_NAMED + 1 {
            self.progress.say("Warning: further skipped keys are only counted");
        }
        Ok(())
    }

    fn pause(&mut self) -> io::Result<()> {
        self.flush()
    }
}

/// The start of a key, for an error.
pub(super) fn shown(key: &[u8]) -> &[u8] {
    &key[..key.len().min(SHOWN_BYTES)]
}

fn eventual_keyspaces(cli: &Cli) -> Vec<u64> {
    let info = session_at(&cli.nodes).persist(0, |it| it.info("eventual"));
    let list = info.unwrap_or_default().remove("eventual_keyspaces").unwrap_or_default();
    list.split(',').filter_map(|number| number.parse().ok()).collect()
}

fn role_of(name: &[u8]) -> Role {
    let roles = [
        ("SELECT", Role::Select),
        ("MULTI", Role::Multi),
        ("EXEC", Role::Exec),
        ("DISCARD", Role::Discard),
    ];
    let found = roles.into_iter().find(|(known, _)| name.eq_ignore_ascii_case(known.as_bytes()));
    found.map_or(Role::Plain, |(_, role)| role)
}

/// Another thread has ended the load, and reports why.
pub(super) fn stopped() -> io::Error {
    io::Error::other("the load has stopped")
}

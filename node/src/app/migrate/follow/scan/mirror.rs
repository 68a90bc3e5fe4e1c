//! Makes keys of the target equal to those of one shard.

use std::collections::{BTreeSet, VecDeque};
use std::io;

use driftless_core::ids::KEYSPACES;

use crate::app::migrate::checkpoint::Position;
use crate::app::migrate::digest::{self, Dump, Side, difference, libraries};
use crate::app::migrate::follow::applier::share;
use crate::app::migrate::follow::copies;
use crate::app::migrate::follow::marker::Marker;
use crate::app::migrate::follow::target::Target;
use crate::app::migrate::follow::write::{self, Batch, Write, cannot_apply};
use crate::app::migrate::is_transient;
use crate::app::migrate::shard::Shard;
use crate::app::migrate::source::Source;
use crate::app::replay::{self, Words};
use crate::app::resp::Answer;

/// Values that are held in memory at once.
const VALUES: usize = 200;
/// How often the cutover repairs a key before it gives up.
const REPAIRS: usize = 3;

/// What a pass does with the keys that it finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Copies them into an empty target.
    Fill,
    /// Copies those that differ.
    Update,
    /// The same, and compares them again afterwards.
    Verify,
}

/// A walk over the keys of the source, then over those of the target, and then the functions.
#[derive(Debug)]
pub(super) struct Pass {
    purpose: Purpose,
    /// The scans that remain. `None` until the source has listed its databases.
    scans: Option<VecDeque<Scan>>,
    scanned: u64,
}

#[derive(Debug)]
struct Scan {
    is_of_source: bool,
    keyspace: u64,
    cursor: String,
}

impl Pass {
    pub(super) fn new(purpose: Purpose) -> Self {
        Self { purpose, scans: None, scanned: 0 }
    }

    /// The keys of the source so far.
    pub(super) fn scanned(&self) -> u64 {
        self.scanned
    }
}

#[derive(Debug)]
pub(super) struct Mirror {
    source: Source,
    at: usize,
    side: Option<Side>,
    /// The replication ID of the shard, and whether a whole pass has been copied.
    id: String,
    is_loaded: bool,
    written: u64,
}

impl Mirror {
    /// Connects, and checks the permissions. `continues`: the checkpoint describes this copy.
    pub(super) fn open(
        source: &Source,
        at: usize,
        continues: bool,
        target: &mut Target,
    ) -> io::Result<Self> {
        let position = target.checkpoint().position(at).filter(|_| continues);
        let (id, is_loaded) = (position.map(|it| it.id.clone()), position.is_some());
        let id = id.unwrap_or_default();
        let mut mirror = Self { source: source.clone(), at, side: None, id, is_loaded, written: 0 };
        mirror.ask(target, |side| {
            side.connection.ask(&["SCAN", "0", "COUNT", "1"])?;
            side.connection
                .ask(&["DUMP", ""])
                .err()
                .filter(|it| !is_moved(it))
                .map_or(Ok(()), Err)?;
            libraries(&mut side.connection)
        })?;
        Ok(mirror)
    }

    pub(super) fn address(&self) -> String {
        self.shard().address()
    }

    /// The keys that it has written or deleted.
    pub(super) fn written(&self) -> u64 {
        self.written
    }

    /// The next question goes to the primary of that moment.
    pub(super) fn disconnect(&mut self) {
        self.side = None;
    }

    /// Copies keys, or deletes them if the source lacks them.
    pub(super) fn copy(
        &mut self,
        keyspace: u64,
        keys: &[Vec<u8>],
        target: &mut Target,
    ) -> io::Result<()> {
        self.mend(keyspace, keys, false, target).map(drop)
    }

    /// Takes one page. Returns whether more remain. After an error, it takes the same page again.
    pub(super) fn advance(&mut self, pass: &mut Pass, target: &mut Target) -> io::Result<bool> {
        let Some(scans) = &mut pass.scans else {
            pass.scans = Some(self.scans(pass.purpose, target)?);
            return Ok(true);
        };
        let Some(Scan { is_of_source, keyspace, cursor }) = scans.front_mut() else {
            self.copy_functions(target)?;
            self.is_loaded = true;
            return self.commit(Batch::default(), target).map(|()| false);
        };
        let (next, keys) = if *is_of_source {
            self.ask(target, |side| side.connection.scan(*keyspace, cursor))?
        } else {
            self.surplus(*keyspace, cursor, target)?
        };
        let mut mended = self.mend(*keyspace, &keys, pass.purpose != Purpose::Fill, target)?;
        for _ in (0..REPAIRS).filter(|_| pass.purpose == Purpose::Verify) {
            mended = self.mend(*keyspace, &mended, true, target)?;
        }
        if let (Some(key), Purpose::Verify) = (mended.first(), pass.purpose) {
            let why = "the key still differs, as `driftless compare` shows";
            return Err(cannot_apply(&[b"RESTORE", &key[..]], why));
        }
        pass.scanned += if *is_of_source { keys.len() as u64 } else { 0 };
        match next {
            Some(next) => *cursor = next,
            None => _ = scans.pop_front(),
        }
        Ok(true)
    }

    fn shard(&self) -> &Shard {
        &self.source.shards[self.at]
    }

    /// Asks the source. An error keeps its kind, so that the caller may try again.
    fn ask<T>(
        &mut self,
        target: &mut Target,
        question: impl FnOnce(&mut Side) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut side = self.side.take().map_or_else(|| self.connect(target), Ok)?;
        let answer = question(&mut side).map_err(|error| self.blame(&error))?;
        self.side = Some(side);
        Ok(answer)
    }

    fn blame(&self, error: &io::Error) -> io::Error {
        let blamed = self.shard().blame(error);
        if is_transient(error) || is_moved(error) {
            io::Error::new(io::ErrorKind::Interrupted, blamed)
        } else {
            blamed
        }
    }

    /// A source with a new history must not replace a good copy by accident.
    fn connect(&mut self, target: &mut Target) -> io::Result<Side> {
        let open = || {
            let mut contact = self.shard().contact()?;
            // INFO also answers while the server loads its keys.
            contact.connection.ask(&["DBSIZE"])?;
            let keys = digest::databases(&mut contact.connection)?.values().sum();
            let id = contact.field("master_replid").unwrap_or_default().to_owned();
            Ok((keys, contact.continues(&self.id), id, Side::new(contact.connection, false)?))
        };
        let (keys, continues, id, side) = open().map_err(|error| self.blame(&error))?;
        if self.is_loaded && (id != self.id || id.is_empty()) {
            let followed = &target.checkpoint().source;
            if *followed != self.source.address && !continues {
                return Err(copies::other_source(followed, self.shard()));
            }
            copies::check_not_emptied(target, self.shard(), keys)?;
        }
        self.id = id;
        Ok(side)
    }

    fn scans(&mut self, purpose: Purpose, target: &mut Target) -> io::Result<VecDeque<Scan>> {
        let used = self.ask(target, |side| digest::databases(&mut side.connection))?;
        let scan = |is_of_source, keyspace| Scan { is_of_source, keyspace, cursor: "0".into() };
        let of_target = (0..KEYSPACES.into()).filter(|_| purpose != Purpose::Fill);
        Ok(used
            .keys()
            .map(|it| scan(true, *it))
            .chain(of_target.map(|it| scan(false, it)))
            .collect())
    }

    /// The keys of one page of the target that the source lacks.
    fn surplus(
        &mut self,
        keyspace: u64,
        cursor: &str,
        target: &mut Target,
    ) -> io::Result<(Option<String>, Words)> {
        let (next, mut keys) = copies::page(target, self.shard(), keyspace, cursor)?;
        if !keys.is_empty() {
            let found = self.ask(target, |side| {
                side.connection.ask(&["SELECT", &keyspace.to_string()])?;
                side.connection.ask_all(keys.iter().map(|key| [b"EXISTS", &key[..]]))
            })?;
            let mut found = found.into_iter();
            keys.retain(|_| found.next() == Some(Answer::Integer(0)));
        }
        Ok((next, keys))
    }

    /// Copies keys, or with `compares` those that differ. Returns the keys that it has written.
    fn mend(
        &mut self,
        keyspace: u64,
        keys: &[Vec<u8>],
        compares: bool,
        target: &mut Target,
    ) -> io::Result<Words> {
        if keyspace >= KEYSPACES.into() {
            return Err(self.shard().blame(&io::Error::other(replay::no_keyspace(keyspace))));
        }
        let (mut batch, mut mended) = (Batch::default(), Vec::new());
        for keys in keys.chunks(VALUES) {
            let dumps = self.ask(target, |side| side.dumps(keyspace, keys))?;
            let held = compares.then(|| target.retry(|it| digest::of_node(it, keyspace, keys)));
            let held = held.transpose()?;
            for (at, (key, dump)) in keys.iter().zip(dumps).enumerate() {
                let refuse = |why: &str| cannot_apply(&[b"RESTORE", &key[..]], why);
                let dump = dump.map_err(|why| refuse(&why))?;
                let wanted = dump.as_ref().map_or(Ok(None), |it| it.digest(false));
                wanted.as_ref().map_err(|why| refuse(why))?;
                if held.as_ref().is_some_and(|held| difference(&wanted, &held[at]).is_none()) {
                    continue;
                }
                let words = replacement(key, dump);
                let cost = write::check(&words, &self.shard().slots, target.request_bytes());
                batch.push(Write { keyspace, words, end: None }, cost.map_err(|why| refuse(&why))?);
                mended.push(key.clone());
                if batch.is_full(false) {
                    self.commit(std::mem::take(&mut batch), target)?;
                }
            }
        }
        if !batch.writes.is_empty() {
            self.commit(batch, target)?;
        }
        Ok(mended)
    }

    fn commit(&mut self, Batch { writes, .. }: Batch, target: &mut Target) -> io::Result<()> {
        if writes.iter().any(|it| it.words[0] == b"UNLINK") {
            Marker::check_only_copies(target, "the source lacks keys of the target")?;
        }
        let position = Position { id: self.id.clone(), offset: 0, keyspace: 0 };
        target.commit(self.at, &writes, self.is_loaded.then_some(&position))?;
        self.written += writes.len() as u64;
        Ok(())
    }

    /// The target gets the libraries of all shards.
    fn copy_functions(&self, target: &mut Target) -> io::Result<()> {
        let mut wanted = BTreeSet::new();
        for shard in &self.source.shards {
            let found = shard.contact().and_then(|mut it| libraries(&mut it.connection));
            wanted.extend(found.map_err(|error| self.blame(&error))?);
        }
        if target.retry(libraries)? == wanted {
            return Ok(());
        }
        // A follower that was fenced off stops here.
        target.verify()?;
        share(&replay::owned(&[b"FUNCTION", b"FLUSH"]), target)?;
        let load = |code: &Vec<u8>| replay::owned(&[b"FUNCTION", b"LOAD", b"REPLACE", code]);
        wanted.iter().try_for_each(|code| share(&load(code), target))
    }
}

/// A primary of Redis Cluster answers so for other shards, and for all keys after a failover.
fn is_moved(error: &io::Error) -> bool {
    error.to_string().starts_with("MOVED ")
}

/// The command that gives a key this value.
fn replacement(key: &[u8], dump: Option<Dump>) -> Words {
    let Some(Dump { payload, expires_at }) = dump else { return replay::owned(&[b"UNLINK", key]) };
    let time = expires_at.map_or(0, |at| at.max(1)).to_string();
    let mut words = replay::owned(&[b"RESTORE", key, time.as_bytes(), b"", b"REPLACE", b"ABSTTL"]);
    words[3] = payload;
    words
}

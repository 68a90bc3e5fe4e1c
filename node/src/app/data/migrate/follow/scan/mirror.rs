//! Makes keys of the target equal to those of one shard.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::time::Instant;

use driftless_core::ids::KEYSPACES;

use super::backlog::Backlog;
use super::pacer::Pacer;
use super::replacement;
use crate::app::connect::resp::Words;
use crate::app::connect::resp::{Connection, Reply};
use crate::app::data::indexes::{Listing, list_of_source};
use crate::app::data::migrate::checkpoint::Position;
use crate::app::data::migrate::contents::{databases, libraries};
use crate::app::data::migrate::follow::applier::share;
use crate::app::data::migrate::follow::marker::Marker;
use crate::app::data::migrate::follow::target::Target;
use crate::app::data::migrate::follow::write::{self, Batch, Write, cannot_apply};
use crate::app::data::migrate::follow::{copies, indexes};
use crate::app::data::migrate::is_transient;
use crate::app::data::migrate::shard::Shard;
use crate::app::data::migrate::source::Source;
use crate::app::data::reader::digest::{Found, difference, is_expiring};
use crate::app::data::reader::{Reader, Value};
use crate::app::data::replay::{self};

/// How often the cutover repairs a key before it gives up.
const REPAIRS: usize = 3;

/// What a mirror does with some keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Copies them into an empty target.
    Fill,
    /// Copies them because they have changed.
    Follow,
    /// Copies those that differ.
    Update,
    /// The same, and compares them again afterwards.
    Verify,
}

/// A walk over the keys of the source, then those of the target, the functions and the indexes.
#[derive(Debug)]
pub(super) struct Pass {
    purpose: Purpose,
    /// The scans that remain. `None` until the source has listed its databases.
    scans: Option<VecDeque<Scan>>,
    scanned: u64,
    /// The keys that it has replaced and deleted, except for those that were about to expire.
    replaced: u64,
    deleted: u64,
    /// The deleted keys that were about to expire.
    expired: u64,
}

/// A key that was not equal.
struct Difference {
    key: Vec<u8>,
    is_deleted: bool,
    is_expiring: bool,
}

#[derive(Debug)]
struct Scan {
    is_of_source: bool,
    keyspace: u64,
    cursor: String,
}

impl Pass {
    pub(super) fn new(purpose: Purpose) -> Self {
        Self { purpose, scans: None, scanned: 0, replaced: 0, deleted: 0, expired: 0 }
    }

    /// The keys of the source so far.
    pub(super) fn scanned(&self) -> u64 {
        self.scanned
    }

    /// The keys that only the target had, for whatever reason.
    pub(super) fn vanished(&self) -> u64 {
        self.deleted + self.expired
    }

    /// Whether it has found more differences than this many evictions explain.
    pub(super) fn has_found_writes(&self, evicted: u64) -> bool {
        self.replaced > 0 || self.deleted > evicted
    }

    fn count(&mut self, differences: &[Difference]) {
        for difference in differences {
            match (difference.is_deleted, difference.is_expiring) {
                (true, true) => self.expired += 1,
                (true, false) => self.deleted += 1,
                (false, false) => self.replaced += 1,
                (false, true) => (),
            }
        }
    }
}

#[derive(Debug)]
pub(super) struct Mirror {
    source: Source,
    at: usize,
    connection: Option<Connection>,
    source_reader: Reader,
    target_reader: Reader,
    pacer: Pacer,
    backlog: Backlog,
    /// Whether the operator knows that some large key is put off.
    has_warned: bool,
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
        let id = position.map(|it| it.id.clone());
        let is_loaded = position.is_some();
        let id = id.unwrap_or_default();
        let mut mirror = Self {
            source: source.clone(),
            at,
            connection: None,
            source_reader: Reader::new(&format!("source {}", source.shards[at].address())),
            target_reader: Reader::new("the target"),
            pacer: Pacer::default(),
            backlog: Backlog::default(),
            has_warned: false,
            id,
            is_loaded,
            written: 0,
        };
        mirror.ask(target, |connection, _| {
            connection.ask(&["SCAN", "0", "COUNT", "1"])?;
            connection.ask(&["DUMP", ""]).err().filter(|it| !is_moved(it)).map_or(Ok(()), Err)?;
            libraries(connection).map(drop)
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
        self.connection = None;
    }

    /// Connects, unless it is connected.
    pub(super) fn reconnect(&mut self, target: &mut Target) -> io::Result<()> {
        self.ask(target, |_, _| Ok(()))
    }

    pub(super) fn note_changes(&mut self, keyspace: u64, keys: Words) {
        let now = Instant::now();
        for key in keys {
            self.pacer.note_change(keyspace, key, now);
        }
    }

    /// The changed keys that are not copied yet.
    pub(super) fn waiting(&self) -> usize {
        self.pacer.waiting()
    }

    /// Copies the changed keys whose turn has come. Returns whether there were any.
    pub(super) fn copy_due(&mut self, target: &mut Target) -> io::Result<bool> {
        let due = self.pacer.due(Instant::now());
        for (keyspace, keys) in &due {
            self.mend(*keyspace, keys, Purpose::Follow, target)?;
        }
        Ok(!due.is_empty())
    }

    /// Takes one page. Returns whether more remain. After an error, it takes the same page again.
    pub(super) fn advance(&mut self, pass: &mut Pass, target: &mut Target) -> io::Result<bool> {
        let Some(scans) = &mut pass.scans else {
            if pass.purpose == Purpose::Verify {
                self.source_reader.insist();
                self.target_reader.insist();
            }
            pass.scans = Some(self.scans(pass.purpose, target)?);
            return Ok(true);
        };
        let Some(Scan { is_of_source, keyspace, cursor }) = scans.front_mut() else {
            self.copy_functions(target)?;
            self.copy_indexes(target)?;
            self.backlog.note_whole_pass();
            self.record_backlog(target)?;
            self.is_loaded = true;
            return self.commit(Batch::default(), target).map(|()| false);
        };
        let (next, keys) = if *is_of_source {
            self.ask(target, |connection, reader| reader.scan(connection, *keyspace, cursor))?
        } else {
            self.surplus(*keyspace, cursor, target)?
        };
        let differences = self.mend(*keyspace, &keys, pass.purpose, target)?;
        if pass.purpose == Purpose::Verify {
            self.verify(*keyspace, &differences, target)?;
        }
        pass.scanned += if *is_of_source { keys.len() as u64 } else { 0 };
        match next {
            Some(next) => *cursor = next,
            None => _ = scans.pop_front(),
        }
        pass.count(&differences);
        Ok(true)
    }

    fn shard(&self) -> &Shard {
        &self.source.shards[self.at]
    }

    /// Asks the source. An error keeps its kind, so that the caller may try again.
    fn ask<T>(
        &mut self,
        target: &mut Target,
        question: impl FnOnce(&mut Connection, &mut Reader) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut connection = self.connection.take().map_or_else(|| self.connect(target), Ok)?;
        let reply = question(&mut connection, &mut self.source_reader)
            .map_err(|error| self.blame(&error))?;
        self.connection = Some(connection);
        Ok(reply)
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
    fn connect(&mut self, target: &mut Target) -> io::Result<Connection> {
        let open = || {
            let mut contact = self.shard().contact()?;
            // INFO also answers while the server loads its keys.
            contact.connection.ask(&["DBSIZE"])?;
            let keys = databases(&mut contact.connection)?.values().sum();
            let id = contact.field("master_replid").unwrap_or_default().to_owned();
            Ok((keys, contact.continues(&self.id), id, contact.connection))
        };
        let (keys, continues, id, mut connection) = open().map_err(|error| self.blame(&error))?;
        self.source_reader.greet(&mut connection).map_err(|error| self.blame(&error))?;
        if self.is_loaded && (id != self.id || id.is_empty()) {
            let followed = &target.checkpoint().source;
            if *followed != self.source.address && !continues {
                return Err(copies::other_source(followed, self.shard()));
            }
            copies::check_not_emptied(target, self.shard(), keys)?;
        }
        self.id = id;
        Ok(connection)
    }

    fn scans(&mut self, purpose: Purpose, target: &mut Target) -> io::Result<VecDeque<Scan>> {
        let used = self.ask(target, |connection, _| databases(connection))?;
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
            let found = self.ask(target, |connection, _| {
                connection.ask(&["SELECT", &keyspace.to_string()])?;
                connection.ask_all(keys.iter().map(|key| [b"EXISTS", &key[..]]))
            })?;
            let mut found = found.into_iter();
            keys.retain(|_| found.next() == Some(Reply::Integer(0)));
        }
        Ok((next, keys))
    }

    /// Compares repaired keys again, until none differs.
    fn verify(
        &mut self,
        keyspace: u64,
        differences: &[Difference],
        target: &mut Target,
    ) -> io::Result<()> {
        let mut keys: Words = differences.iter().map(|it| it.key.clone()).collect();
        for _ in 0..REPAIRS {
            let left = self.mend(keyspace, &keys, Purpose::Verify, target)?;
            keys = left.into_iter().map(|it| it.key).collect();
        }
        let why = "the key still differs, as `driftless compare` shows";
        keys.first().map_or(Ok(()), |key| Err(cannot_copy(key, why)))
    }

    /// Copies keys, or deletes them if the source lacks them. Returns those that were not equal.
    fn mend(
        &mut self,
        keyspace: u64,
        keys: &[Vec<u8>],
        purpose: Purpose,
        target: &mut Target,
    ) -> io::Result<Vec<Difference>> {
        if keyspace >= KEYSPACES.into() {
            return Err(self.shard().blame(&io::Error::other(replay::no_keyspace(keyspace))));
        }
        let mut writes = Batch::default();
        let mut differences = Vec::new();
        let mut copies = Vec::new();
        if keys.is_empty() {
            return Ok(differences);
        }
        let mut queue = self.ask(target, |it, reader| reader.queue(it, keyspace, keys))?;
        while let Some(mut batch) =
            self.ask(target, |it, reader| reader.next_batch(it, &mut queue))?
        {
            if self.backlog.is_overdue(keyspace, &batch.keys[0]) {
                self.source_reader.prefer_whole(&mut batch);
            }
            let values = self.ask(target, |it, reader| reader.read(it, &batch))?;
            let mut held = self.held(keyspace, &batch.keys, purpose, target)?.into_iter();
            for (at, (key, value)) in batch.keys.iter().zip(values).enumerate() {
                let bytes = batch.bytes(at, &value);
                let wanted = value.digest(false);
                let held = held.next();
                if held.as_ref().is_some_and(|held| difference(&wanted, held).is_none()) {
                    self.backlog.remove(keyspace, key);
                    continue;
                }
                differences.push(Difference {
                    key: key.clone(),
                    is_deleted: matches!(wanted, Ok(None)),
                    is_expiring: held.iter().chain([&wanted]).any(is_expiring),
                });
                let is_large = replacement::is_large(bytes, target);
                let mut write = |commands| self.write(keyspace, key, commands, &mut writes, target);
                match (value, wanted) {
                    (Value::Changed, _) => {
                        self.put_off(keyspace, key, bytes, target)?;
                        continue;
                    }
                    (_, Err(why)) => return Err(cannot_copy(key, &why)),
                    (Value::Present(dump), _) if is_large => {
                        replacement::in_chunks(key, &dump, write)?;
                    }
                    (Value::Present(dump), _) => write(vec![replacement::whole(key, dump)])?,
                    _ => write(vec![replay::owned(&[b"UNLINK", key])])?,
                }
                copies.push((key.clone(), bytes));
            }
        }
        if !writes.writes.is_empty() {
            self.commit(writes, target)?;
        }
        // Only now, because an error drops the writes that are not committed.
        for (key, bytes) in copies {
            self.note_copy(keyspace, key, bytes, purpose);
        }
        self.record_backlog(target).map(|()| differences)
    }

    fn note_copy(&mut self, keyspace: u64, key: Vec<u8>, bytes: usize, purpose: Purpose) {
        self.written += 1;
        self.backlog.remove(keyspace, &key);
        if purpose == Purpose::Follow {
            self.pacer.note_copy(keyspace, key, bytes, Instant::now());
        }
    }

    /// The digests of keys in the target, or none if the keys are copied anyway.
    fn held(
        &mut self,
        keyspace: u64,
        keys: &[Vec<u8>],
        purpose: Purpose,
        target: &mut Target,
    ) -> io::Result<Vec<Found>> {
        match purpose {
            Purpose::Fill | Purpose::Follow => Ok(Vec::new()),
            Purpose::Update | Purpose::Verify => {
                target.retry(|it| self.target_reader.digests(it, keyspace, keys, false))
            }
        }
    }

    /// Leaves a key that has changed between its chunks for later.
    fn put_off(
        &mut self,
        keyspace: u64,
        key: &[u8],
        bytes: usize,
        target: &mut Target,
    ) -> io::Result<()> {
        let found = target.retry(|connection| {
            connection.ask(&["SELECT", &keyspace.to_string()])?;
            connection.ask_all([[b"EXISTS", key]])
        })?;
        self.backlog.add(keyspace, key, found == [Reply::Integer(0)]);
        self.record_backlog(target)?;
        self.pacer.note_copy(keyspace, key.to_vec(), bytes, Instant::now());
        self.note_changes(keyspace, vec![key.to_vec()]);
        if !std::mem::replace(&mut self.has_warned, true) {
            eprintln!(
                "Warning: the large key \"{}\" in keyspace {keyspace} changed while it was read. \
                 Such keys are copied later, by --finish at the latest",
                write::shown(key)
            );
        }
        Ok(())
    }

    /// Updates the checkpoint, so that a cutover without the source learns of absent keys.
    fn record_backlog(&mut self, target: &mut Target) -> io::Result<()> {
        let recorded = target.checkpoint().uncopied.get(&self.at).cloned().unwrap_or_default();
        let uncopied = self.backlog.uncopied(&recorded);
        if uncopied == recorded {
            return Ok(());
        }
        target.note_uncopied(self.at, uncopied);
        self.commit(Batch::default(), target)
    }

    /// Adds commands for a key to one batch, and commits that if it is full.
    fn write(
        &mut self,
        keyspace: u64,
        key: &[u8],
        commands: Vec<Words>,
        batch: &mut Batch,
        target: &mut Target,
    ) -> io::Result<()> {
        for words in commands {
            let cost = write::check(&words, &self.shard().slots, target.request_bytes());
            let cost = cost.map_err(|why| cannot_copy(key, &why))?;
            batch.push(Write { keyspace, words, end: None }, cost);
        }
        let is_full = batch.is_full(false, target.request_bytes());
        if is_full { self.commit(std::mem::take(batch), target) } else { Ok(()) }
    }

    fn commit(&mut self, Batch { writes, .. }: Batch, target: &mut Target) -> io::Result<()> {
        if writes.iter().any(|it| it.words[0] == b"UNLINK") {
            Marker::check_only_copies(target, "the source lacks keys of the target")?;
        }
        let position = Position { id: self.id.clone(), offset: 0, keyspace: 0 };
        target.commit(self.at, &writes, self.is_loaded.then_some(&position))
    }

    /// The target gets the search indexes of all shards.
    fn copy_indexes(&self, target: &mut Target) -> io::Result<()> {
        let mut wanted = Listing::Absent;
        for shard in &self.source.shards {
            let found = shard.contact().and_then(|mut it| list_of_source(&mut it.connection));
            wanted = wanted.plus(found.map_err(|error| self.blame(&error))?);
        }
        indexes::mirror(wanted, target)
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

fn cannot_copy(key: &[u8], why: &str) -> io::Error {
    cannot_apply(&[b"RESTORE", key], why)
}

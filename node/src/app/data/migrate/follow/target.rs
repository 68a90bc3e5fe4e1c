//! Commits writes together with the checkpoint, through failovers and lost connections.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::thread::sleep;

use driftless::documents;
use driftless_core::ids::KEYSPACES;

use super::RESYNC;
use super::indexes::Warnings;
use super::nodes::Nodes;
use super::write::{Write, cannot_apply, describe, is_skipped_by_replicas};
use crate::app::connect::resp::Words;
use crate::app::connect::resp::{Connection, Reply, unexpected};
use crate::app::data::indexes::Skips;
use crate::app::data::migrate::checkpoint::{
    Checkpoint, KEY, LostIndexes, Position, StaleKeys, is_temporary,
};
use crate::app::data::migrate::{RETRY, Server, is_transient};
use crate::app::data::replay::{self};

const MAY_EVICT: &str = "it may evict keys: set maxmemory-policy to noeviction until the cutover";

/// The cluster that is migrated to.
#[derive(Debug)]
pub(super) struct Target {
    nodes: Nodes,
    connection: Option<Connection>,
    /// The checkpoint that the next transaction builds on.
    checkpoint: Checkpoint,
    /// Whether the target has it. The first one is stored with the first write.
    is_stored: bool,
    /// The latest stamp that this process has given out.
    stamp: (u64, u64),
    request_bytes: usize,
    has_begun: bool,
    /// Whether it can record the writes of other clients. That takes the right to change the
    /// ring.
    pub(super) keeps_marker: bool,
    pub(super) warnings: Warnings,
    pub(super) skips: Skips,
    /// The offsets behind the writes of documents that have failed here, though not in the source.
    pub(super) failed_documents: BTreeSet<u64>,
}

/// The fate of a transaction.
enum Fate {
    /// It was applied, except for these writes, by their places, which had these errors.
    Applied(Vec<(usize, String)>),
    /// Nothing was applied, because of this error.
    Refused(String),
    /// Nothing was applied, because the target has this checkpoint.
    Fenced(Option<Box<Checkpoint>>),
}

impl Target {
    pub(super) fn open(server: &Server, skips: Skips) -> io::Result<Self> {
        let mut nodes = Nodes::new(server);
        let connection = nodes.connect().and_then(|mut it| nodes.learn(&mut it).map(|()| it));
        let connection = connection.map_err(|error| server.blame("target", &error))?;
        Ok(Self {
            nodes,
            connection: Some(connection),
            checkpoint: Checkpoint::default(),
            is_stored: false,
            stamp: (random()?, 0),
            request_bytes: usize::MAX,
            has_begun: false,
            keeps_marker: true,
            warnings: Warnings::default(),
            skips,
            failed_documents: BTreeSet::new(),
        })
    }

    pub(super) fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoint
    }

    pub(super) fn request_bytes(&self) -> usize {
        self.request_bytes
    }

    pub(super) fn nodes(&self) -> &Nodes {
        &self.nodes
    }

    /// Whether this process has begun a migration.
    pub(super) fn has_begun(&self) -> bool {
        self.has_begun
    }

    /// Reads the stored checkpoint, without taking it over.
    pub(super) fn look(&mut self) -> io::Result<Option<Checkpoint>> {
        let found = self.retry(Checkpoint::read)?;
        self.checkpoint = found.clone().unwrap_or_default();
        Ok(found)
    }

    pub(super) fn check_empty(&mut self) -> io::Result<()> {
        self.retry(check_empty)
    }

    /// Fails if the target could lose keys, or has no transactions.
    pub(super) fn check_settings(&mut self) -> io::Result<()> {
        self.retry(|connection| {
            let info = connection.info("everything")?;
            let field = |name: &str| info.get(name).map_or("", String::as_str);
            let problem = if field("driftless_version").is_empty() {
                "this is no Driftless node: name one with -h and -p"
            } else if field("maxmemory_policy") != "noeviction" {
                MAY_EVICT
            } else if field("eventual_keyspaces").split(',').any(|it| it == "0") {
                "keyspace 0 is eventual, but following needs a consensus keyspace"
            } else {
                return Ok(());
            };
            Err(io::Error::other(problem))
        })?;
        for (address, connection) in self.nodes.others() {
            match connection.and_then(|mut it| it.info("memory")) {
                Ok(info) if info.get("maxmemory_policy").is_some_and(|it| it == "noeviction") => (),
                Ok(_) => return Err(io::Error::other(format!("target {address}: {MAY_EVICT}"))),
                Err(error) => {
                    eprintln!("Warning: node {address} is not checked for eviction: {error}");
                }
            }
        }
        self.learn_request_limit()
    }

    pub(super) fn learn_request_limit(&mut self) -> io::Result<()> {
        self.request_bytes = self.retry(replay::request_limit)?;
        Ok(())
    }

    /// Replaces the stored checkpoint, which fences off its writer.
    pub(super) fn take_over(
        &mut self,
        change: impl Fn(&Checkpoint) -> Result<Checkpoint, String>,
    ) -> io::Result<()> {
        while let Some(old) = self.retry(Checkpoint::read)? {
            let next = change(&old).map_err(io::Error::other)?;
            self.checkpoint = old;
            self.is_stored = true;
            match self.transact(&[], next)? {
                Fate::Applied(_) => return Ok(()),
                Fate::Refused(why) => return Err(cannot_apply(&["SET", KEY], &why)),
                Fate::Fenced(_) => (),
            }
        }
        Err(fenced(None))
    }

    /// Begins a migration, without a write.
    pub(super) fn begin(&mut self, checkpoint: Checkpoint) -> io::Result<()> {
        self.checkpoint = checkpoint;
        self.is_stored = false;
        self.has_begun = true;
        self.check_empty()
    }

    /// Notes a new address of the source, with the next commit.
    pub(super) fn rename_source(&mut self, address: &str) {
        address.clone_into(&mut self.checkpoint.source);
    }

    /// Notes the keys of a shard that the target lacks, with the next commit.
    pub(super) fn note_uncopied(&mut self, shard: usize, names: BTreeSet<String>) {
        self.checkpoint.uncopied.insert(shard, names);
    }

    /// Notes the keys of a shard that wait for a copy, with the next commit.
    pub(super) fn note_stale(&mut self, shard: usize, keys: Option<StaleKeys>) {
        match keys {
            Some(keys) => self.checkpoint.stale.insert(shard, keys),
            None => self.checkpoint.stale.remove(&shard),
        };
    }

    /// Changes the list of lost indexes, at once if the target has a checkpoint.
    pub(super) fn note_indexes(&mut self, change: impl FnOnce(&mut LostIndexes)) -> io::Result<()> {
        self.note_at_once(|checkpoint| change(&mut checkpoint.lost_indexes))
    }

    /// Notes the index that the next command of a shard drops, until the shard has passed that.
    pub(super) fn note_drop(&mut self, shard: usize, index: &[u8]) -> io::Result<()> {
        self.note_at_once(|checkpoint| _ = checkpoint.dropping.insert(shard, index.to_vec()))
    }

    fn note_at_once(&mut self, change: impl FnOnce(&mut Checkpoint)) -> io::Result<()> {
        let mut next = self.checkpoint.clone();
        change(&mut next);
        if !self.is_stored || next == self.checkpoint {
            self.checkpoint = next;
            return Ok(());
        }
        match self.transact(&[], next)? {
            Fate::Applied(_) => Ok(()),
            Fate::Refused(why) => Err(cannot_apply(&["SET", KEY], &why)),
            Fate::Fenced(found) => Err(fenced(found.as_deref())),
        }
    }

    /// Fails if another process has changed the checkpoint. It also learns of new nodes.
    pub(super) fn verify(&mut self) -> io::Result<()> {
        let found = self.retry(Checkpoint::read)?;
        self.connection.take_if(|connection| self.nodes.learn(connection).is_err());
        let is_own = found.as_ref().map(|it| it.stamp) == self.base();
        if is_own { Ok(()) } else { Err(fenced(found.as_ref())) }
    }

    /// Applies writes, and moves a shard to the position behind them. A batch that is refused is
    /// halved, so that an error names one command, and all earlier ones are applied.
    pub(super) fn commit(
        &mut self,
        shard: usize,
        writes: &[Write],
        position: Option<&Position>,
    ) -> io::Result<()> {
        if !self.is_stored {
            self.check_empty()?;
        }
        let mut next = self.checkpoint.clone();
        if next.position(shard).map(|it| it.offset) != position.map(|it| it.offset) {
            next.dropping.remove(&shard);
        }
        next.shards[shard].1 = position.cloned();
        match (self.transact(writes, next)?, writes) {
            (Fate::Applied(errors), _) if errors.is_empty() => Ok(()),
            (Fate::Applied(errors), _) => self.note_errors(writes, errors),
            (Fate::Fenced(found), _) => Err(fenced(found.as_deref())),
            (Fate::Refused(why), []) => Err(cannot_apply(&["SET", KEY], &why)),
            (Fate::Refused(why), [only]) => Err(cannot_apply(&only.words, &why)),
            (Fate::Refused(_), _) => {
                let (first, second) = writes.split_at(writes.len() / 2);
                let Write { keyspace, end, .. } = first[first.len() - 1];
                let middle = match position.zip(end) {
                    Some((it, offset)) => Some(Position { id: it.id.clone(), offset, keyspace }),
                    None => self.checkpoint.shards[shard].1.clone(),
                };
                self.commit(shard, first, middle.as_ref())?;
                self.commit(shard, second, position)
            }
        }
    }

    /// Repeats an attempt, on a new connection, until it succeeds or cannot. A node that has only
    /// closed the connection gets a second chance.
    pub(super) fn retry<T>(
        &mut self,
        mut attempt: impl FnMut(&mut Connection) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut shown = BTreeSet::new();
        loop {
            let was_connected = self.connection.is_some();
            let connection = self.connection.take().map_or_else(|| self.nodes.connect(), Ok);
            let error = match connection.and_then(|mut it| Ok((attempt(&mut it)?, it))) {
                Ok((outcome, connection)) => {
                    self.connection = Some(connection);
                    return Ok(outcome);
                }
                Err(error) => error,
            };
            let blamed = self.nodes.current().blame("target", &error);
            if !is_transient(&error) {
                return Err(blamed);
            }
            if shown.insert(blamed.to_string()) {
                eprintln!("Warning: {blamed}; retrying");
            }
            if !was_connected || matches!(error.kind(), ErrorKind::Other | ErrorKind::WouldBlock) {
                self.nodes.turn_to_next();
            }
            sleep(RETRY);
        }
    }

    /// Goes on after errors that a replica of Redis would skip too. Any other spoils the copy.
    fn note_errors(&mut self, writes: &[Write], errors: Vec<(usize, String)>) -> io::Result<()> {
        let mut next = self.checkpoint.clone();
        for (at, why) in errors {
            let write = &writes[at];
            if write.end.is_some() && is_skipped_by_replicas(&why) {
                let command = describe(write);
                eprintln!("Warning: skipped {command}, as a replica does: {why}");
                next.skipped.add(command);
            } else if let Some(end) = write.end
                && documents::keys(&replay::borrowed(&write.words)).is_some()
            {
                self.failed_documents.insert(end);
            } else if why.starts_with("ERR no such key") && is_temporary(&write.words[1]) {
                // All fields of a large hash have expired before its rename.
            } else {
                next.failure.get_or_insert_with(|| cannot_apply(&write.words, &why).to_string());
            }
        }
        let failure = next.failure.clone();
        // If another process has taken over, the next transaction finds that out.
        self.transact(&[], next)?;
        let cure =
            if self.checkpoint.is_scan { "remove the cause, and follow again" } else { RESYNC };
        failure.map_or(Ok(()), |why| Err(io::Error::other(format!("{why}; {cure}"))))
    }

    /// The stamp that the target must have.
    fn base(&self) -> Option<(u64, u64)> {
        self.is_stored.then_some(self.checkpoint.stamp)
    }

    fn transact(&mut self, writes: &[Write], mut next: Checkpoint) -> io::Result<Fate> {
        self.stamp.1 += 1;
        next.stamp = self.stamp;
        let base = self.base();
        let json = serde_json::to_vec(&next)?;
        assert_ne!(base, Some(next.stamp), "each transaction changes the checkpoint");
        let fate = self.retry(|connection| {
            loop {
                let found = Checkpoint::watch(connection)?;
                let stamp = found.as_ref().map(|it| it.stamp);
                if stamp == Some(next.stamp) {
                    return Ok(Fate::Applied(Vec::new()));
                } else if stamp != base {
                    return Ok(Fate::Fenced(found.map(Box::new)));
                } else if let Some(fate) = exec(connection, writes, &json)? {
                    return Ok(fate);
                }
            }
        })?;
        if matches!(fate, Fate::Applied(_)) {
            self.checkpoint = next;
            self.is_stored = true;
        }
        Ok(fate)
    }
}

fn fenced(found: Option<&Checkpoint>) -> io::Error {
    io::Error::other(match found {
        Some(_) => "another follower has taken over the target".to_owned(),
        None => format!("the key {KEY} was deleted on the target"),
    })
}

/// Sends one transaction. `None` if the watched checkpoint may have changed.
fn exec(connection: &mut Connection, writes: &[Write], json: &[u8]) -> io::Result<Option<Fate>> {
    let numbers: Words = (0..KEYSPACES).map(|it| it.to_string().into_bytes()).collect();
    let key = KEY.as_bytes();
    let mut selected = 0;
    let mut commands: Vec<Vec<&[u8]>> = Vec::new();
    let mut places: Vec<usize> = Vec::new();
    if writes.iter().any(|it| it.words[0].eq_ignore_ascii_case(b"SWAPDB")) {
        commands.push(vec![b"DEL", key]);
    }
    for Write { keyspace, words, .. } in writes {
        if std::mem::replace(&mut selected, *keyspace) != *keyspace {
            commands.push(vec![b"SELECT", &numbers[*keyspace as usize]]);
        }
        places.push(commands.len());
        commands.push(replay::borrowed(words));
    }
    if selected != 0 {
        commands.push(vec![b"SELECT", b"0"]);
    }
    commands.extend([vec![b"SET".as_slice(), key, json], vec![b"EXEC".as_slice()]]);
    // If MULTI were refused within the pipeline, the writes would run without it.
    connection.ask(&["MULTI"])?;
    let mut replies = connection.call_all(&commands)?;
    if let Some(why) = replies.iter().find_map(error_in) {
        let error = io::Error::other(why);
        return if is_transient(&error) { Err(error) } else { Ok(Some(Fate::Refused(why.into()))) };
    }
    match replies.pop() {
        Some(Reply::Array(results)) if results.len() + 1 == commands.len() => {
            if let Some(why) = results.last().and_then(error_in) {
                return Err(cannot_apply(&["SET", KEY], why));
            }
            let error_of =
                |(at, place): (usize, &usize)| Some((at, error_in(&results[*place])?.into()));
            Ok(Some(Fate::Applied(places.iter().enumerate().filter_map(error_of).collect())))
        }
        Some(Reply::Null) => Ok(None),
        _ => Err(unexpected()),
    }
}

fn error_in(reply: &Reply) -> Option<&str> {
    if let Reply::Error(text) = reply { Some(text) } else { None }
}

fn check_empty(connection: &mut Connection) -> io::Result<()> {
    for keyspace in 0..KEYSPACES {
        connection.ask(&["SELECT", &keyspace.to_string()])?;
        if connection.ask(&["DBSIZE"])? != Reply::Integer(0) {
            let text =
                format!("keyspace {keyspace} has keys, but following needs an empty cluster");
            return Err(io::Error::other(text));
        }
    }
    Ok(())
}

pub(super) fn random() -> io::Result<u64> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(u64::from_le_bytes(bytes))
}

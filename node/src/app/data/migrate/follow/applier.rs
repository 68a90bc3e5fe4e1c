//! Applies the snapshot and the stream of one shard.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::thread::{sleep, spawn};

use driftless::backup::{self, Input, Place};
use driftless::documents;
use driftless::indexes::Index;
use driftless_core::ids::KEYSPACES;
use driftless_core::resp::{ArgsBuffer, Parsed, parse_more};
use indicatif::HumanBytes;

use super::marker::Marker;
use super::spool::{Item, Spool};
use super::stale::Stale;
use super::start::Beginning;
use super::target::Target;
use super::write::{Batch, Cost, Step, Write, cannot_apply, with_absolute_ttl};
use super::{Copier, IDLE, copies, indexes, receiver};
use crate::app::connect::resp::Words;
use crate::app::data::migrate::checkpoint::{Checkpoint, Position};
use crate::app::data::migrate::is_transient;
use crate::app::data::migrate::shard::Shard;
use crate::app::data::migrate::source::Source;
use crate::app::data::progress::{Progress, Unit};
use crate::app::data::replay::{self};

/// The longest command that Redis accepts by default.
const COMMAND_BYTES: usize = 1 << 30;

const NEW_SNAPSHOT: &str = "a new snapshot of the source has to replace all keys";
const FLUSHED: &str = "the source was flushed";

pub(super) struct Applier {
    /// The address of the source, the shard, and its place in the checkpoint.
    source: String,
    shard: Shard,
    at: usize,
    spool: Arc<Spool>,
    /// Where its receiver began.
    first_position: Option<Position>,
    /// What was taken from the spool before the target was taken over.
    pending: Option<Item>,
    checked: Option<Snapshot>,
    /// The replication ID and the offset behind the batch; `None` until the snapshot is loaded.
    reached: Option<(String, u64)>,
    keyspace: u64,
    batch: Batch,
    is_in_transaction: bool,
    stale: Stale,
    /// The start of the next command, and the parser's progress in it.
    unparsed: (Vec<u8>, ArgsBuffer),
    /// What the next snapshot finds in the target.
    beginning: Beginning,
    /// Writes of the stream that this process has applied.
    writes: usize,
}

/// A snapshot that may be loaded.
struct Snapshot {
    input: Input,
    keys: u64,
    indexes: Vec<Index>,
    /// Where the stream goes on.
    end: Position,
}

impl Copier for Applier {
    /// Applies the next item of the spool.
    fn step(&mut self, target: &mut Target) -> io::Result<bool> {
        if let Some(snapshot) = self.checked.take() {
            return self.load(snapshot, target).map(|()| true);
        }
        if !self.is_in_transaction {
            self.stale.fetch(&self.shard)?;
            if self.mend(target)? {
                self.commit(target)?;
            }
        }
        let take = || self.spool.take(replay::batch_bytes(target.request_bytes()));
        match self.pending.take().map_or_else(take, |it| Ok(Some(it)))? {
            None => return Ok(false),
            Some(Item::Failed(error)) => return Err(error),
            Some(Item::Snapshot(file, id, offset)) => {
                return self.check(file, (id, offset), target).map(|()| true);
            }
            Some(Item::Continued(id)) => {
                // The history of the new ID includes that of the old one.
                self.reached.as_mut().expect("only a stream is continued").0 = id;
                target.rename_source(&self.source);
                say!("{}: continues the stream", self.shard.address());
            }
            Some(Item::Stream(chunks)) => {
                for (bytes, arrived) in chunks {
                    self.stream(&bytes, arrived, target)?;
                }
            }
        }
        if !self.is_in_transaction {
            self.commit(target)?;
        }
        Ok(true)
    }

    fn progress(&self) -> Option<String> {
        let status = self.spool.status();
        let address = self.shard.address();
        if let Some(bytes) = status.snapshot_bytes {
            return Some(format!("{address}: receiving the snapshot, {}", HumanBytes(bytes)));
        }
        self.reached.as_ref().filter(|_| status.is_connected && !status.applied.0.is_empty())?;
        let lag = HumanBytes(status.received.saturating_sub(status.applied.1));
        Some(format!("{address}: {} writes applied, lag {lag}", self.writes))
    }
}

impl Applier {
    /// Starts to receive from a shard into a spool in this folder.
    pub(super) fn start(
        source: &Source,
        at: usize,
        position: Option<Position>,
        beginning: Beginning,
        folder: &Path,
    ) -> io::Result<Self> {
        let shard = source.shards[at].clone();
        let spool = Arc::new(Spool::new(folder)?);
        let applier = Self {
            source: source.address.clone(),
            shard: shard.clone(),
            at,
            spool: Arc::clone(&spool),
            first_position: position.clone(),
            pending: None,
            checked: None,
            keyspace: position.as_ref().map_or(0, |it| it.keyspace),
            reached: position.clone().map(|it| (it.id, it.offset)),
            batch: Batch::default(),
            is_in_transaction: false,
            stale: Stale::default(),
            unparsed: Default::default(),
            beginning,
            writes: 0,
        };
        spawn(move || receiver::run(&shard, position, &spool));
        Ok(applier)
    }

    pub(super) fn first_position(&self) -> Option<&Position> {
        self.first_position.as_ref()
    }

    /// Takes over the keys that wait for a copy, if it continues a stream.
    pub(super) fn adopt_stale_keys(&mut self, checkpoint: &Checkpoint) {
        self.stale = Stale::resume(checkpoint.stale.get(&self.at));
    }

    /// Waits until the shard has granted the PSYNC. A snapshot that would replace keys also has to
    /// pass its checks. Nothing is written.
    pub(super) fn await_source(&mut self, target: &mut Target) -> io::Result<()> {
        let progress = Progress::new("receiving", Unit::Bytes(None), "the source");
        let mut shown = 0;
        while self.beginning != Beginning::Empty || !self.spool.status().is_granted {
            match self.spool.take(replay::batch_bytes(target.request_bytes()))? {
                None => sleep(IDLE),
                Some(Item::Failed(error)) => return Err(error),
                Some(Item::Snapshot(file, id, offset)) => {
                    progress.end();
                    return self.check(file, (id, offset), target);
                }
                item => {
                    self.pending = item;
                    break;
                }
            }
            let bytes = self.spool.status().snapshot_bytes.unwrap_or(0).max(shown);
            progress.advance(bytes - std::mem::replace(&mut shown, bytes));
        }
        Ok(())
    }

    /// Checks that a snapshot can be stored, and that it may replace the keys of the shard.
    fn check(
        &mut self,
        file: File,
        (id, offset): (String, u64),
        target: &mut Target,
    ) -> io::Result<()> {
        let mut input = Input::of_file(file)?;
        let Survey { keys, stream_keyspace: keyspace, indexes } =
            survey(&mut input, &self.shard).map_err(|error| self.shard.blame(&error))?;
        indexes::check(&indexes, target)?;
        if self.beginning == Beginning::Resumed {
            let Checkpoint { source: followed, .. } = target.checkpoint();
            if *followed != self.source {
                return Err(copies::other_source(followed, &self.shard));
            }
            if target.checkpoint().position(self.at).is_some_and(|it| it.id != id) {
                copies::check_not_emptied(target, &self.shard, keys)?;
            }
            Marker::check_only_copies(target, NEW_SNAPSHOT)?;
        }
        let end = Position { id, offset, keyspace };
        self.checked = Some(Snapshot { input, keys, indexes, end });
        Ok(())
    }

    /// Replaces the keys of the shard.
    fn load(&mut self, snapshot: Snapshot, target: &mut Target) -> io::Result<()> {
        let Snapshot { mut input, keys, indexes, end } = snapshot;
        say!("{}: loads a snapshot of {keys} keys", self.shard.address());
        self.reached = None;
        self.keyspace = 0;
        self.is_in_transaction = false;
        (self.batch, self.unparsed, self.stale) = Default::default();
        self.commit(target)?;
        let beginning = std::mem::replace(&mut self.beginning, Beginning::Resumed);
        if beginning != Beginning::Empty {
            self.flush(true, (beginning == Beginning::Resumed).then_some(NEW_SNAPSHOT), target)?;
            if target.checkpoint().shards.len() == 1 {
                share(&replay::owned(&[b"FUNCTION", b"FLUSH"]), target)?;
                indexes::keep_only(&indexes, target)?;
            }
        }
        let progress = Progress::new("loading", Unit::Bytes(input.bytes()), "the target");
        input.load(&mut Loading(self, target), &|bytes| progress.advance(bytes))?;
        self.commit(target)?;
        indexes::put_all(&indexes, target)?;
        self.reached = Some((end.id, end.offset));
        self.keyspace = end.keyspace;
        self.commit(target)
    }

    fn stream(&mut self, more: &[u8], arrived: i64, target: &mut Target) -> io::Result<()> {
        let (mut bytes, mut args) = std::mem::take(&mut self.unparsed);
        let mut start = 0;
        bytes.extend_from_slice(more);
        while start < bytes.len() {
            let rest = &bytes[start..];
            let parsed = parse_more(rest, &mut args, COMMAND_BYTES).map_err(|error| {
                self.shard.blame(&io::Error::other(format!("unreadable stream: {error}")))
            })?;
            let Parsed::Command { used } = parsed else { break };
            let words: Vec<_> = args.args(rest).iter().collect();
            let absolute = with_absolute_ttl(&words, arrived);
            self.command(&absolute.as_ref().map_or(words, replay::borrowed), used as u64, target)?;
            args.clear();
            start += used;
        }
        bytes.drain(..start);
        self.unparsed = (bytes, args);
        Ok(())
    }

    /// Takes a command that has `length` bytes in the stream.
    fn command(&mut self, words: &[&[u8]], length: u64, target: &mut Target) -> io::Result<()> {
        self.mend(target)?;
        if let Some(sets) = documents::split(words) {
            // The position passes it with its last part. The others can be repeated.
            let length_of = |at| if at + 1 == sets.len() { length } else { 0 };
            let mut sets = sets.iter().enumerate();
            return sets.try_for_each(|(at, set)| self.command(set, length_of(at), target));
        }
        let offset = self.reached.as_ref().map(|(_, offset)| *offset);
        let step = if offset.is_some_and(|offset| self.absorbs(words, offset, target)) {
            Ok(Step::Nothing)
        } else {
            Step::of(words, self.keyspace, &self.shard.slots, target.request_bytes())
        };
        let is_alone = matches!(step, Ok(Step::Flush(_) | Step::Shared(_) | Step::Index(_)));
        if is_alone || step.is_err() && !self.is_in_transaction {
            self.commit(target)?;
        }
        match step.map_err(|why| cannot_apply(words, &why))? {
            Step::Nothing => (),
            Step::Select(keyspace) => self.keyspace = keyspace,
            Step::Transaction(false) => self.is_in_transaction = false,
            Step::Transaction(true) => {
                self.is_in_transaction = true;
                self.batch.begin_transaction();
            }
            Step::Write(words, cost) => {
                let end = self.reached.as_ref().map(|(_, offset)| offset + length);
                self.batch.push(Write { keyspace: self.keyspace, words, end }, cost);
            }
            Step::Flush(all) => {
                self.flush(all, Some(FLUSHED), target)?;
                if all || self.keyspace == 0 {
                    indexes::keep_only(&[], target)?;
                }
            }
            Step::Index(change) => {
                indexes::apply(&change, (self.at, &self.shard), self.keyspace, target)?;
            }
            Step::Shared(words) => share(&words, target)?,
        }
        if let Some((_, offset)) = &mut self.reached {
            *offset += length;
        }
        let is_full = self.batch.is_full(self.is_in_transaction, target.request_bytes());
        if is_full { self.commit(target) } else { Ok(()) }
    }

    /// Whether a command is skipped, because its keys get a copy.
    fn absorbs(&mut self, words: &[&[u8]], offset: u64, target: &Target) -> bool {
        if words.is_empty() || self.keyspace >= KEYSPACES.into() {
            return false;
        }
        let is_refused =
            || Step::of(words, self.keyspace, &self.shard.slots, target.request_bytes()).is_err();
        let is_refused_document = documents::keys(words).is_some() && is_refused();
        self.stale.absorbs(words, self.keyspace, offset)
            || is_refused_document && self.stale.add_documents(words, self.keyspace, offset)
    }

    /// Adds the copies that belong at the present position. Returns whether there were any.
    fn mend(&mut self, target: &mut Target) -> io::Result<bool> {
        let mut has_any = false;
        while let Some(reached) = &self.reached
            && let Some((keyspace, words)) = self.stale.next_due(reached)
        {
            let end = Some(reached.1);
            let max = target.request_bytes();
            let step = Step::of(&replay::borrowed(&words), keyspace, &self.shard.slots, max);
            let Step::Write(words, cost) = step.map_err(|why| cannot_apply(&words, &why))? else {
                unreachable!("a copy is a write");
            };
            self.batch.push(Write { keyspace, words, end }, cost);
            has_any = true;
            if self.batch.is_full(self.is_in_transaction, max) {
                self.commit(target)?;
            }
        }
        Ok(has_any)
    }

    /// Makes the documents stale whose writes have failed, and the keys that later writes made of
    /// them. Returns whether there were any.
    fn note_failed_documents(&mut self, writes: &[Write], target: &mut Target) -> bool {
        let failed = std::mem::take(&mut target.failed_documents);
        let Some(first) = failed.first() else { return false };
        for Write { keyspace, words, end } in writes.iter().filter(|it| it.end >= Some(*first)) {
            let words = &replay::borrowed(words);
            if end.is_some_and(|end| failed.contains(&end)) {
                self.stale.add_documents(words, *keyspace, first - 1);
            }
            self.stale.spreads(words, *keyspace, first - 1);
        }
        true
    }

    fn commit(&mut self, target: &mut Target) -> io::Result<()> {
        target.note_stale(self.at, self.stale.note());
        let writes = std::mem::take(&mut self.batch).writes;
        let keyspace = self.keyspace;
        let position = self.reached.clone().map(|(id, offset)| Position { id, offset, keyspace });
        target.commit(self.at, &writes, position.as_ref())?;
        self.writes += writes.iter().filter(|write| write.end.is_some()).count();
        self.spool.status().applied = self.reached.clone().unwrap_or_default();
        let had_copies = self.stale.forget_mended();
        let had_failures = self.note_failed_documents(&writes, target);
        if had_copies || had_failures { self.commit(target) } else { Ok(()) }
    }

    /// Deletes the keys of the shard. FLUSHALL would take the checkpoint and other shards along.
    /// With a `cause`, it deletes nothing once other clients have written.
    fn flush(&mut self, all: bool, cause: Option<&str>, target: &mut Target) -> io::Result<()> {
        assert!(self.batch.writes.is_empty(), "the checkpoint stands right before a flush");
        let selected = self.keyspace;
        for keyspace in (0..u64::from(KEYSPACES)).filter(|it| all || *it == selected) {
            let mut cursor = Some("0".to_owned());
            while let Some(from) = cursor {
                let keys;
                (cursor, keys) = copies::page(target, &self.shard, keyspace, &from)?;
                if let Some(cause) = cause.filter(|_| !keys.is_empty()) {
                    Marker::check_only_copies(target, cause)?;
                }
                for key in keys {
                    let words = vec![b"UNLINK".to_vec(), key];
                    self.batch.push(Write { keyspace, words, end: None }, Cost::default());
                }
                if !self.batch.writes.is_empty() {
                    self.commit(target)?;
                }
            }
        }
        Ok(())
    }
}

/// Changes the functions or scripts.
pub(super) fn share(words: &Words, target: &mut Target) -> io::Result<()> {
    target.retry(|connection| match connection.ask(words) {
        Err(error) if is_transient(&error) => Err(error),
        Err(error) if error.to_string() != "ERR Library not found" => {
            Err(cannot_apply(words, &error.to_string()))
        }
        _ => Ok(()),
    })
}

/// Checks a snapshot of a shard.
fn survey(input: &mut Input, shard: &Shard) -> io::Result<Survey> {
    let progress = Progress::new("checking", Unit::Bytes(input.bytes()), "the spool");
    let mut survey = Survey::default();
    let contents = input.inspect(&mut survey, &|bytes| progress.advance(bytes))?;
    let describe = |(kind, it): (&String, &backup::Skipped)| {
        Some(format!("{kind} ({}, such as \"{}\")", it.count, it.first.as_ref()?.escape_ascii()))
    };
    let kinds: Vec<_> = contents.skipped.iter().filter_map(describe).collect();
    // An index that is still left out gets its warning when the others are created.
    let of_indexes: Vec<_> = survey.indexes.iter().filter_map(Index::warning).collect();
    indexes::complete(&mut survey.indexes, shard);
    for warning in contents.warnings.iter().filter(|it| !of_indexes.contains(it)) {
        progress.say(&format!("Warning: {warning}"));
    }
    if !kinds.is_empty() {
        return Err(io::Error::other(format!("Driftless cannot store {}", kinds.join(" or "))));
    }
    for kind in contents.skipped.keys() {
        progress.say(&format!("Warning: {kind} are left out"));
    }
    let keys = contents.keys.ok_or_else(|| io::Error::other("the snapshot is no RDB file"))?;
    Ok(Survey { keys, ..survey })
}

/// What a snapshot holds.
#[derive(Default)]
struct Survey {
    keys: u64,
    /// The database in which the stream begins.
    stream_keyspace: u64,
    indexes: Vec<Index>,
}

impl backup::Target for Survey {
    fn command(&mut self, _: Place, words: &[&[u8]]) -> io::Result<()> {
        let beyond = replay::selected(words).filter(|number| *number >= KEYSPACES.into());
        beyond.map_or(Ok(()), |number| Err(io::Error::other(replay::no_keyspace(number))))
    }

    fn indexes(&mut self, _: Place, indexes: &[Index]) -> io::Result<()> {
        self.indexes = indexes.to_vec();
        Ok(())
    }

    /// A replica passes on the stream of its primary, which does not begin with a SELECT.
    fn auxiliary_field(&mut self, name: &[u8], value: &[u8]) -> io::Result<()> {
        if name == b"repl-stream-db" {
            self.stream_keyspace = replay::number(value).unwrap_or(0);
        }
        Ok(())
    }
}

struct Loading<'a>(&'a mut Applier, &'a mut Target);

impl backup::Target for Loading<'_> {
    fn command(&mut self, _: Place, words: &[&[u8]]) -> io::Result<()> {
        self.0.command(words, 0, self.1)
    }

    /// The survey has them already.
    fn indexes(&mut self, _: Place, _: &[Index]) -> io::Result<()> {
        Ok(())
    }
}

//! Applies the snapshot and the stream of one shard.

use std::fs::File;
use std::io;
use std::sync::Arc;

use driftless::backup::{self, Input, Place};
use driftless_core::ids::KEYSPACES;
use driftless_core::resp::{ArgsBuffer, Parsed, parse_more};
use indicatif::HumanBytes;

use super::RESYNC;
use super::spool::{Item, Spool};
use super::target::Target;
use super::write::{Batch, Step, Write, cannot_apply};
use crate::app::cli::progress::{Progress, Unit};
use crate::app::migrate::checkpoint::{KEY, Position};
use crate::app::migrate::is_transient;
use crate::app::migrate::source::{Shard, Source};
use crate::app::replay::{self, Words};

/// The longest command that Redis accepts by default.
const COMMAND_BYTES: usize = 1 << 30;

#[derive(Debug)]
pub(super) struct Applier {
    /// The address of the source, the shard, and its place in the checkpoint.
    source: String,
    shard: Shard,
    at: usize,
    spool: Arc<Spool>,
    /// The replication ID and the offset behind the batch; `None` until the snapshot is loaded.
    reached: Option<(String, u64)>,
    keyspace: u64,
    batch: Batch,
    is_in_transaction: bool,
    /// The start of the next command, and the parser's progress in it.
    unparsed: (Vec<u8>, ArgsBuffer),
    /// Whether the target may have keys of this shard.
    has_keys: bool,
    /// Writes of the stream that this process has applied.
    writes: usize,
}

impl Applier {
    pub(super) fn new(
        source: &Source,
        at: usize,
        position: Option<Position>,
        spool: Arc<Spool>,
        has_keys: bool,
    ) -> Self {
        Self {
            source: source.address.clone(),
            shard: source.shards[at].clone(),
            at,
            spool,
            keyspace: position.as_ref().map_or(0, |it| it.keyspace),
            reached: position.map(|it| (it.id, it.offset)),
            batch: Batch::default(),
            is_in_transaction: false,
            unparsed: Default::default(),
            has_keys,
            writes: 0,
        }
    }

    /// Applies the next item of the spool. Returns whether there was one.
    pub(super) fn step(&mut self, target: &mut Target) -> io::Result<bool> {
        match self.spool.take()? {
            None => return Ok(false),
            Some(Item::Failed(error)) => return Err(error),
            Some(Item::Snapshot(file, id, offset)) => {
                self.load(file, target)?;
                self.reached = Some((id, offset));
            }
            Some(Item::Continued(id)) => {
                // The history of the new ID includes that of the old one.
                self.reached.as_mut().expect("only a stream is continued").0 = id;
                target.rename_source(&self.source);
                say!("{}: continues the stream", self.shard.address());
            }
            Some(Item::Stream(bytes)) => self.stream(&bytes, target)?,
        }
        if !self.is_in_transaction {
            self.commit(target)?;
        }
        Ok(true)
    }

    /// A line for the operator.
    pub(super) fn progress(&self) -> Option<String> {
        let (status, address) = (self.spool.status(), self.shard.address());
        if let Some(bytes) = status.snapshot_bytes {
            return Some(format!("{address}: receiving the snapshot, {}", HumanBytes(bytes)));
        }
        self.reached.as_ref().filter(|_| status.is_connected && !status.applied.0.is_empty())?;
        let lag = HumanBytes(status.received.saturating_sub(status.applied.1));
        Some(format!("{address}: {} writes applied, lag {lag}", self.writes))
    }

    /// Checks a snapshot, and then replaces the keys of the shard.
    fn load(&mut self, file: File, target: &mut Target) -> io::Result<()> {
        let (known, address) = (&target.checkpoint().source, self.shard.address());
        if *known != self.source {
            let problem = format!("the target follows {known}, which {address} cannot continue");
            return Err(io::Error::other(format!("{problem}; {RESYNC}")));
        }
        let mut input = Input::of_file(file)?;
        let (keys, keyspace) = survey(&mut input).map_err(|error| self.shard.blame(&error))?;
        say!("{address}: loads a snapshot of {keys} keys");
        (self.reached, self.keyspace, self.is_in_transaction) = (None, 0, false);
        (self.batch, self.unparsed) = Default::default();
        self.commit(target)?;
        if std::mem::replace(&mut self.has_keys, true) {
            self.flush(true, target)?;
            if target.checkpoint().shards.len() == 1 {
                share(&replay::owned(&[b"FUNCTION", b"FLUSH"]), target)?;
            }
        }
        let progress = Progress::new("loading", Unit::Bytes(input.bytes()), "the target");
        input.load(&mut Loading(self, target), &|bytes| progress.advance(bytes))?;
        self.keyspace = keyspace;
        self.commit(target)
    }

    fn stream(&mut self, more: &[u8], target: &mut Target) -> io::Result<()> {
        let ((mut bytes, mut args), mut start) = (std::mem::take(&mut self.unparsed), 0);
        bytes.extend_from_slice(more);
        while start < bytes.len() {
            let rest = &bytes[start..];
            let parsed = parse_more(rest, &mut args, COMMAND_BYTES).map_err(|error| {
                self.shard.blame(&io::Error::other(format!("unreadable stream: {error}")))
            })?;
            let Parsed::Command { used } = parsed else { break };
            self.command(&args.args(rest).iter().collect::<Vec<_>>(), used as u64, target)?;
            args.clear();
            start += used;
        }
        bytes.drain(..start);
        self.unparsed = (bytes, args);
        Ok(())
    }

    /// Takes a command that has `length` bytes in the stream.
    fn command(&mut self, words: &[&[u8]], length: u64, target: &mut Target) -> io::Result<()> {
        let step = Step::of(words, self.keyspace, &self.shard.slots, target.request_bytes());
        let is_alone = matches!(step, Ok(Step::Flush(_) | Step::Shared(_)));
        if is_alone || step.is_err() && !self.is_in_transaction {
            self.commit(target)?;
        }
        match step.map_err(|why| cannot_apply(words, &why))? {
            Step::Nothing => (),
            Step::Select(keyspace) => self.keyspace = keyspace,
            Step::Transaction(begins) => self.is_in_transaction = begins,
            Step::Write(words, cost) => {
                let end = self.reached.as_ref().map(|(_, offset)| offset + length);
                self.batch.push(Write { keyspace: self.keyspace, words, end }, cost);
            }
            Step::Flush(all) => self.flush(all, target)?,
            Step::Shared(words) => share(&words, target)?,
        }
        if let Some((_, offset)) = &mut self.reached {
            *offset += length;
        }
        if self.batch.is_full(self.is_in_transaction) { self.commit(target) } else { Ok(()) }
    }

    fn commit(&mut self, target: &mut Target) -> io::Result<()> {
        let (writes, keyspace) = (std::mem::take(&mut self.batch).writes, self.keyspace);
        let position = self.reached.clone().map(|(id, offset)| Position { id, offset, keyspace });
        target.commit(self.at, &writes, position.as_ref())?;
        self.writes += writes.iter().filter(|write| write.end.is_some()).count();
        self.spool.status().applied = self.reached.clone().unwrap_or_default();
        Ok(())
    }

    /// Deletes the keys of the shard. FLUSHALL would take the checkpoint and other shards along.
    fn flush(&mut self, all: bool, target: &mut Target) -> io::Result<()> {
        assert!(self.batch.writes.is_empty(), "the checkpoint stands right before a flush");
        let selected = self.keyspace;
        for keyspace in (0..u64::from(KEYSPACES)).filter(|it| all || *it == selected) {
            let mut cursor = Some("0".to_owned());
            while let Some(from) = cursor {
                let mut keys;
                (cursor, keys) = target.retry(|connection| connection.scan(keyspace, &from))?;
                keys.retain(|key| key != KEY.as_bytes() && self.shard.slots.has(key));
                for key in keys {
                    let words = vec![b"UNLINK".to_vec(), key];
                    self.batch.push(Write { keyspace, words, end: None }, 0);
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
fn share(words: &Words, target: &mut Target) -> io::Result<()> {
    target.retry(|connection| match connection.ask(words) {
        Err(error) if is_transient(&error) => Err(error),
        Err(error) if error.to_string() != "ERR Library not found" => {
            Err(cannot_apply(words, &error.to_string()))
        }
        _ => Ok(()),
    })
}

/// Checks a snapshot. Returns its number of keys, and the database in which the stream begins.
fn survey(input: &mut Input) -> io::Result<(u64, u64)> {
    let progress = Progress::new("checking", Unit::Bytes(input.bytes()), "the spool");
    let mut survey = Survey { stream_keyspace: 0 };
    let contents = input.inspect(&mut survey, &|bytes| progress.advance(bytes))?;
    let describe = |(kind, it): (&String, &backup::Skipped)| {
        Some(format!("{kind} ({}, such as \"{}\")", it.count, it.first.as_ref()?.escape_ascii()))
    };
    let kinds: Vec<_> = contents.skipped.iter().filter_map(describe).collect();
    if !kinds.is_empty() {
        return Err(io::Error::other(format!("Driftless cannot store {}", kinds.join(" or "))));
    }
    for kind in contents.skipped.keys() {
        progress.say(&format!("Warning: {kind} are left out"));
    }
    let keys = contents.keys.ok_or_else(|| io::Error::other("the snapshot is no RDB file"))?;
    Ok((keys, survey.stream_keyspace))
}

struct Survey {
    stream_keyspace: u64,
}

impl backup::Target for Survey {
    fn command(&mut self, _: Place, words: &[&[u8]]) -> io::Result<()> {
        let beyond = replay::selected(words).filter(|number| *number >= KEYSPACES.into());
        beyond.map_or(Ok(()), |number| Err(io::Error::other(replay::no_keyspace(number))))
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
}

//! Restores a key that is too large for one command, or a bitmap that RESTORE would not keep
//! sparse. It is built under another name, and renamed.
//!
//! That draft has a TTL, so an interrupted run leaves nothing behind for long. It may also be
//! evicted or flushed, so each transaction first checks that it is still there.

use std::io;

use driftless::backup::each_part;
use driftless_core::placement::Partitioning;
use driftless_core::rdb::Form;

use super::plan::OldKey;
use super::tally::{Fate, Outcome};
use super::target::{Target, is_refusal};
use crate::app::connect::resp::Words;
use crate::app::connect::resp::{Connection, Reply, unexpected};
use crate::app::data::load::large::{LargeKeys, saves_memory};
use crate::app::data::progress::Progress;
use crate::app::data::replay::{batch_bytes, borrowed, owned, request_limit};

/// Half of the smallest request that a node may be limited to.
pub(super) const MAX_BYTES: u64 = 512 << 10;
/// A transaction takes no further part after this many commands.
pub(super) const MAX_WRITES: usize = 1_000;
/// Milliseconds that a draft outlives its last part.
const DRAFT_TTL: &[u8] = b"600000";

pub(super) fn is_large(key: &OldKey) -> bool {
    let is_string = key.payload.first() == Some(&Form::String.byte());
    key.bytes() > MAX_BYTES || is_string && saves_memory(&key.payload)
}

pub(super) fn restore(
    target: &mut Target<'_>,
    key: &OldKey,
    partitioning: &Partitioning,
    replaces: bool,
    progress: &Progress,
) -> io::Result<Outcome> {
    // The parts of a key may have more bytes than its payload, and may be sent twice.
    let mut unreported = key.bytes();
    let mut advance = |bytes: u64| {
        let bytes = bytes.min(unreported);
        unreported -= bytes;
        progress.advance(bytes);
    };
    let mut drafts = Vec::new();
    let outcome = target.persist(key.keyspace, |connection| {
        // A part of an earlier attempt may still be on its way, so each attempt has its own draft.
        let draft = draft_name(&key.name, partitioning)?;
        drafts.push(draft.clone());
        match build(connection, &draft, key, &mut advance)
            .and_then(|()| rename(connection, &draft, key, replaces))
        {
            Err(error) if is_refusal(&error) => Ok(Outcome::failed(error.to_string())),
            done => done.map(Outcome::from),
        }
    })?;
    target
        .persist(key.keyspace, |it| it.ask_all(drafts.iter().map(|draft| [b"DEL", &draft[..]])))?;
    advance(key.bytes());
    Ok(outcome)
}

/// A new name in the partition of a key, where renaming copies nothing.
fn draft_name(name: &[u8], partitioning: &Partitioning) -> io::Result<Vec<u8>> {
    let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
    let candidate = |tag: u32| format!("{{{tag}}}driftless-restore:{random:016x}").into_bytes();
    let is_beside = |it: &Vec<u8>| partitioning.partition_of(it) == partitioning.partition_of(name);
    Ok((0..u32::MAX).map(candidate).find(is_beside).expect("some tag has each slot"))
}

fn build(
    connection: &mut Connection,
    draft: &[u8],
    key: &OldKey,
    advance: &mut impl FnMut(u64),
) -> io::Result<()> {
    let max = batch_bytes(request_limit(connection)?);
    let mut bitmaps = LargeKeys::new(key.keyspace);
    let mut draft = TempKey { name: draft, has_begun: false, writes: Vec::new(), bytes: 0 };
    each_part(draft.name, &key.payload, |part| {
        let bytes: usize = part.iter().map(|word| word.len()).sum();
        if draft.bytes + bytes > max || draft.writes.len() >= MAX_WRITES {
            draft.extend(connection)?;
        }
        draft.writes.extend(bitmaps.take(part, |_| true).unwrap_or_else(|| vec![owned(part)]));
        draft.bytes += bytes;
        advance(bytes as u64);
        Ok(())
    })?;
    draft.extend(connection)
}

/// A key under its temporary name, and the writes that wait for the next transaction.
struct TempKey<'a> {
    name: &'a [u8],
    has_begun: bool,
    writes: Vec<Words>,
    bytes: usize,
}

impl TempKey<'_> {
    fn extend(&mut self, connection: &mut Connection) -> io::Result<()> {
        let mut commands = vec![vec![b"EXISTS".as_slice(), self.name]];
        commands.extend(self.writes.iter().map(borrowed));
        commands.push(vec![b"PEXPIRE", self.name, DRAFT_TTL]);
        let replies = transact(connection, &commands)?;
        if self.has_begun && replies[0] != Reply::Integer(1) {
            return Err(io::Error::other("its draft was evicted or deleted"));
        }
        self.has_begun |= replies.last() == Some(&Reply::Integer(1));
        self.writes.clear();
        self.bytes = 0;
        Ok(())
    }
}

fn rename(
    connection: &mut Connection,
    draft: &[u8],
    key: &OldKey,
    replaces: bool,
) -> io::Result<Fate> {
    let deadline = key.expires_at.map(|at| at.to_string());
    let expire = match &deadline {
        Some(at) => vec![b"PEXPIREAT".as_slice(), draft, at.as_bytes()],
        None => vec![b"PERSIST".as_slice(), draft],
    };
    let verb: &[u8] = if replaces { b"RENAME" } else { b"RENAMENX" };
    let replies = transact(connection, &[expire, vec![verb, draft, &key.name]])?;
    Ok(if replies[1] == Reply::Integer(0) { Fate::Exists } else { Fate::Restored })
}

/// Runs a transaction. Fails with its first error.
fn transact(connection: &mut Connection, commands: &[Vec<&[u8]>]) -> io::Result<Vec<Reply>> {
    let multi = vec![b"MULTI".as_slice()];
    let exec = vec![b"EXEC".as_slice()];
    let mut replies = connection.call_all([&multi].into_iter().chain(commands).chain([&exec]))?;
    if let Some(Reply::Array(results)) = replies.pop_if(|it| matches!(it, Reply::Array(_))) {
        replies.extend(results);
    }
    if let Some(Reply::Error(text)) = replies.iter().find(|it| matches!(it, Reply::Error(_))) {
        return Err(io::Error::other(text.clone()));
    }
    Some(replies.split_off(1 + commands.len()))
        .filter(|results| results.len() == commands.len())
        .ok_or_else(unexpected)
}

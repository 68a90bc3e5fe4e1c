//! Writes a value that needs several transactions. It grows as a *draft* under another name, which
//! gets the TTL of the value and the name of its key in one last transaction.
//!
//! A draft has a TTL of its own, so an interrupted run leaves nothing behind for long. It may also
//! be evicted or flushed, so each transaction first checks that it is still there.

use std::io;
use std::iter::once;

use driftless::reply::is_for_now;
use driftless::system::clock;
use driftless_core::placement::{slot_of, tag_of};

use super::session::is_refusal;
use super::{Refusal, Session, bytes_of, first_error, protocol_error, results_of};
use crate::app::connect::resp::{Connection, Reply, Words};
use crate::app::data::replay::{batch_bytes, owned, request_limit};

/// The largest number of writes in a transaction.
pub(in crate::app) const MAX_WRITES: usize = 10_000;
/// Milliseconds that a draft outlives its last part.
const DRAFT_TTL_MS: u64 = 600_000;
pub(in crate::app) const DRAFT_PREFIX: &str = "driftless:draft:";
const LOST_DRAFT: &str = "its draft was evicted or deleted";

/// Takes the words of a command.
pub(in crate::app) type Emit<'a> = dyn FnMut(&[&[u8]]) -> io::Result<()> + 'a;
/// Passes on the commands that build a value under the given name, without its TTL. The first one
/// replaces whatever has that name.
pub(in crate::app) type Commands<'a> = dyn Fn(&[u8], &mut Emit<'_>) -> io::Result<()> + 'a;

/// A key that gets a large value.
#[derive(Clone, Copy)]
pub(in crate::app) struct Large<'a> {
    pub(in crate::app) keyspace: u64,
    pub(in crate::app) name: &'a [u8],
    /// Its deadline, as a Unix time in milliseconds.
    pub(in crate::app) expires_at: Option<u64>,
    pub(in crate::app) commands: &'a Commands<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::app) enum Mode {
    /// An existing key keeps its value.
    Create,
    Replace,
    /// The key is its own draft, where RENAME is refused. Transactions are as large as they may be.
    /// Clients may see the value grow. If it needs several, no write of it may arrive twice.
    InPlace,
}

impl Large<'_> {
    /// Returns false if [`Mode::Create`] has found the key.
    pub(in crate::app) fn write(
        self,
        session: &mut Session<'_>,
        mode: Mode,
    ) -> io::Result<Result<bool, Refusal>> {
        let mut leftovers = Vec::new();
        let mut doubt = None;
        let outcome = session.persist(self.keyspace, |connection| {
            // The attempt before this one has left its connection in an unknown state.
            if let Some(error) = doubt.take() {
                return Ok(Err(error));
            }
            let mut draft = Draft::new(self, mode, request_limit(connection)?)?;
            let error = match draft.build(connection) {
                Ok(is_written) => {
                    leftovers.retain(|name| name != self.name);
                    leftovers.extend((!is_written).then_some(draft.name));
                    return Ok(Ok(is_written));
                }
                Err(error) => error,
            };
            let text = error.to_string();
            let is_open = !is_refusal(&error) && !is_for_now(&text);
            if mode == Mode::InPlace && draft.is_split && is_open {
                doubt = Some(text.clone());
            }
            if mode != Mode::InPlace || draft.has_run || doubt.is_some() {
                leftovers.push(draft.name);
            }
            if is_refusal(&error) { Ok(Err(text)) } else { Err(error) }
        })?;
        if !leftovers.is_empty() {
            let deletions = || leftovers.iter().map(|name| [b"DEL", &name[..]]);
            session.persist(self.keyspace, |connection| connection.call_many(deletions()))?;
        }
        Ok(outcome)
    }
}

/// A name that begins with `prefix`, and lies in the slot and the partition of a key. So renaming
/// it to that key moves no data.
pub(in crate::app) fn name_beside(prefix: &str, key: &[u8]) -> Vec<u8> {
    // No hash tag can hold a `}`. The bytes before it keep a colocated prefix.
    let stem = tag_of(key).split(|byte| *byte == b'}').next().unwrap_or_default();
    let numbered = (0..u32::MAX).map(|number| [stem, format!(" {number}").as_bytes()].concat());
    let slot = slot_of(key);
    let mut tags = once(stem.to_vec()).chain(numbered);
    let tag = tags.find(|tag| !tag.is_empty() && slot_of(tag) == slot);
    [prefix.as_bytes(), b"{", &tag.expect("numbers reach every slot"), b"}"].concat()
}

/// One attempt to write a value.
struct Draft<'a> {
    key: Large<'a>,
    mode: Mode,
    name: Vec<u8>,
    /// The writes that wait for the next transaction, and their bytes.
    writes: Vec<Words>,
    bytes: usize,
    max_bytes: usize,
    /// Whether the writes have outgrown one transaction.
    is_split: bool,
    /// Whether a write has had an effect.
    has_run: bool,
    /// Whether the last transaction has left a draft. All fields of a hash may have expired.
    exists: bool,
}

impl<'a> Draft<'a> {
    fn new(key: Large<'a>, mode: Mode, request_bytes: usize) -> io::Result<Self> {
        let (name, max_bytes) = if mode == Mode::InPlace {
            (key.name.to_vec(), request_bytes.min(64 << 20) / 2)
        } else {
            // A write of an earlier attempt may still be on its way, so each has its own name.
            let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
            let prefix = format!("{DRAFT_PREFIX}{random:016x}");
            (name_beside(&prefix, key.name), batch_bytes(request_bytes))
        };
        Ok(Self {
            key,
            mode,
            name,
            writes: Vec::new(),
            bytes: 0,
            max_bytes,
            is_split: false,
            has_run: false,
            exists: false,
        })
    }

    fn build(&mut self, connection: &mut Connection) -> io::Result<bool> {
        let commands = self.key.commands;
        let name = self.name.clone();
        commands(&name, &mut |words| self.add(connection, words))?;
        if self.mode == Mode::InPlace {
            return self.extend(connection, self.true_ttl()).map(|()| true);
        }
        self.extend(connection, self.interim_ttl())?;
        self.rename(connection)
    }

    fn add(&mut self, connection: &mut Connection, words: &[&[u8]]) -> io::Result<()> {
        let bytes = bytes_of(words);
        let is_full = self.bytes + bytes > self.max_bytes || self.writes.len() == MAX_WRITES;
        if is_full && !self.writes.is_empty() {
            self.is_split = true;
            self.extend(connection, self.interim_ttl())?;
        }
        // In an eventual keyspace, each APPEND counts the whole string towards the result limit.
        if let [b"APPEND", _, part] = words
            && let Some([verb, _, text]) = self.writes.last_mut().map(Vec::as_mut_slice)
            && matches!(&verb[..], b"SET" | b"APPEND")
        {
            text.extend_from_slice(part);
        } else {
            self.writes.push(owned(words));
        }
        self.bytes += bytes;
        Ok(())
    }

    /// Runs the waiting writes, and then a command that sets a TTL.
    fn extend(&mut self, connection: &mut Connection, set_ttl: Words) -> io::Result<()> {
        let is_checked = self.exists && !self.ends_soon();
        let mut commands = Vec::from_iter(is_checked.then(|| self.interim_ttl()));
        let writes = std::mem::take(&mut self.writes);
        commands.extend(if self.mode == Mode::InPlace { with_early_ttl(writes) } else { writes });
        commands.push(set_ttl);
        self.bytes = 0;
        let results = transact(connection, &commands)?;
        self.has_run |= results.iter().any(|it| !matches!(it, Reply::Error(_)));
        if is_checked && results[0] == Reply::Integer(0) {
            return Err(io::Error::other(LOST_DRAFT));
        }
        self.exists = results.last() == Some(&Reply::Integer(1));
        first_error(&results).map_or(Ok(()), |error| Err(io::Error::other(error)))
    }

    fn rename(&self, connection: &mut Connection) -> io::Result<bool> {
        let verb: &[u8] = if self.mode == Mode::Create { b"RENAMENX" } else { b"RENAME" };
        let commands = [self.true_ttl(), owned(&[verb, &self.name, self.key.name])];
        let results = transact(connection, &commands)?;
        if self.exists && results[0] == Reply::Integer(0) {
            return Err(io::Error::other(LOST_DRAFT));
        }
        match first_error(&results) {
            None => Ok(results[1] != Reply::Integer(0)),
            // The value has expired, so a key that it replaces is gone.
            Some(error) if error.starts_with("ERR no such key") => {
                if self.mode == Mode::Replace {
                    connection.ask(&[b"DEL", self.key.name])?;
                }
                Ok(true)
            }
            Some(error) => Err(io::Error::other(error)),
        }
    }

    /// Whether the usual TTL would let clients see the draft after the deadline of its value.
    fn ends_soon(&self) -> bool {
        let is_soon = |at: u64| at < clock::wall().0 + DRAFT_TTL_MS;
        self.mode == Mode::InPlace && self.key.expires_at.is_some_and(is_soon)
    }

    /// The command for the TTL of an unfinished draft. Its reply tells whether the draft exists.
    fn interim_ttl(&self) -> Words {
        if self.ends_soon() {
            return self.true_ttl();
        }
        draft_ttl(&self.name)
    }

    fn true_ttl(&self) -> Words {
        match self.key.expires_at {
            Some(at) => owned(&[b"PEXPIREAT", &self.name, at.to_string().as_bytes()]),
            None => owned(&[b"PERSIST", &self.name]),
        }
    }
}

fn draft_ttl(name: &[u8]) -> Words {
    owned(&[b"PEXPIRE", name, DRAFT_TTL_MS.to_string().as_bytes()])
}

/// Gives a key the TTL of a draft with its string, or right after its first element. In an eventual
/// keyspace, another replica or a crash may keep only the start of a long transaction.
///
/// The TTL of the value would not do: if it has passed, the rest would begin a key without a TTL.
fn with_early_ttl(writes: Vec<Words>) -> Vec<Words> {
    let mut commands = Vec::new();
    let mut has_ttl = false;
    for mut words in writes {
        match &words[0][..] {
            b"SET" => words.extend(owned(&[b"PX", DRAFT_TTL_MS.to_string().as_bytes()])),
            verb @ (b"HSET" | b"SADD" | b"ZADD") if !has_ttl => {
                let element_words = if verb == b"SADD" { 1 } else { 2 };
                let mut first = words[..2].to_vec();
                first.extend(words.drain(2..words.len().min(2 + element_words)));
                commands.extend([first, draft_ttl(&words[1])]);
                has_ttl = true;
                if words.len() == 2 {
                    continue;
                }
            }
            // The key goes with its last field.
            b"HPEXPIREAT" => has_ttl = false,
            _ => (),
        }
        commands.push(words);
    }
    commands
}

/// Runs a transaction, and returns the result of each command.
fn transact(connection: &mut Connection, commands: &[Words]) -> io::Result<Vec<Reply>> {
    let multi = owned(&[b"MULTI"]);
    let exec = owned(&[b"EXEC"]);
    let mut replies = Vec::new();
    connection.call_each(once(&multi).chain(commands).chain([&exec]), |reply| {
        if let Some(text) = protocol_error(&reply) {
            return Err(io::Error::other(text));
        }
        replies.push(reply);
        Ok(())
    })?;
    results_of(replies).map_err(io::Error::other)
}

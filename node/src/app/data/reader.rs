//! Reads the values of a server that is busy with its own clients, and may be nearly full.
//!
//! Redis counts unsent replies towards `maxmemory`, so a long pipeline makes it evict keys or
//! refuse writes. A [`Reader`] asks for the [`sizes`] of keys first, and then for as many values at
//! a time as its [`budget`] allows. It puts a large value together from [`chunks`].
//!
//! **Invariant: a value is passed on only if it did not change while it was read.**

mod budget;
mod chunks;
pub(crate) mod digest;
mod floats;
mod packed;
mod sizes;
mod stream;

use std::collections::VecDeque;
use std::io;

use driftless::backup::portable;
use driftless::reply::is_for_now;
use driftless::reply::value::is_wrong_type;
use driftless_core::command::types::ModuleType;
use driftless_core::rdb::{MODULE, Payload, put_module_payload};

use super::replay::{self};
use crate::app::connect::resp::Words;
use crate::app::connect::resp::{Connection, Reply, unexpected};
use budget::Budget;
use chunks::PagedRead;
use digest::{Found, difference};
use sizes::{Size, Sizes};

/// What a tool has learned about one server. It outlasts connections.
#[derive(Debug)]
pub(crate) struct Reader {
    budget: Budget,
    sizes: Sizes,
    /// Redis 6 has only PTTL.
    has_expire_time: bool,
    insists: bool,
}

/// Keys of the selected keyspace that wait to be read.
#[derive(Debug)]
pub(crate) struct Queue(VecDeque<(Vec<u8>, Size)>);

/// Keys whose values fit into the budget together, or one large key.
#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) keys: Words,
    pub(crate) is_large: bool,
    sizes: Vec<Size>,
}

/// The outcome of reading a key.
#[derive(Debug)]
pub(crate) enum Value {
    Missing,
    Present(Dump),
    /// It changed between two chunks.
    Changed,
    Unreadable(String),
}

/// A value in the format of DUMP, and the expiry time of its key.
#[derive(Debug)]
pub(crate) struct Dump {
    pub(crate) payload: Vec<u8>,
    pub(crate) expires_at: Option<i64>,
}

impl Batch {
    /// The approximate bytes of one of its values. A payload may be compressed.
    pub(crate) fn bytes(&self, at: usize, value: &Value) -> usize {
        match (value, self.sizes[at]) {
            (Value::Present(dump), Size::Known(bytes)) => bytes.max(dump.payload.len()),
            (Value::Present(dump), Size::Guessed(_)) => dump.payload.len(),
            (_, size) => size.bytes(),
        }
    }
}

impl Reader {
    /// Warnings call the server by this name.
    pub(crate) fn new(name: &str) -> Self {
        let budget = Budget::new(name);
        let sizes = Sizes::new(name);
        Self { budget, sizes, has_expire_time: true, insists: false }
    }

    /// For a tool that cannot come back later: a large key that changes is read in one reply, if
    /// the server has room for that.
    pub(crate) fn insist(&mut self) {
        self.insists = true;
    }

    /// Prepares a new connection to a server that may not be ours.
    pub(crate) fn greet(&mut self, connection: &mut Connection) -> io::Result<()> {
        // Reads should not keep keys from being evicted. Older servers lack the command.
        connection.call(&["CLIENT", "NO-TOUCH", "ON"])?;
        self.has_expire_time = !is_unknown(&connection.call(&["PEXPIRETIME", ""])?);
        self.budget.pace(connection)
    }

    /// The keys that the server has evicted since the first read.
    pub(crate) fn evicted(&mut self, connection: &mut Connection) -> io::Result<u64> {
        self.budget.look(connection).map(|()| self.budget.evicted())
    }

    /// Selects a keyspace. Returns the next cursor, unless the scan is over, and a page of keys.
    pub(crate) fn scan(
        &self,
        connection: &mut Connection,
        keyspace: u64,
        cursor: &str,
    ) -> io::Result<(Option<String>, Words)> {
        connection.scan_some(keyspace, cursor, self.budget.names())
    }

    /// Selects a keyspace, and asks for the sizes of keys.
    pub(crate) fn queue(
        &mut self,
        connection: &mut Connection,
        keyspace: u64,
        keys: &[Vec<u8>],
    ) -> io::Result<Queue> {
        connection.ask(&["SELECT", &keyspace.to_string()])?;
        let sizes = self.sizes.of(connection, keys)?;
        assert_eq!(sizes.len(), keys.len(), "each key has a size");
        Ok(Queue(keys.iter().cloned().zip(sizes).collect()))
    }

    /// Takes the first keys of a queue, unless it is empty.
    pub(crate) fn next_batch(
        &mut self,
        connection: &mut Connection,
        queue: &mut Queue,
    ) -> io::Result<Option<Batch>> {
        let Some((_, first)) = queue.0.front() else { return Ok(None) };
        self.budget.pace(connection)?;
        let is_large = self.budget.is_large(*first);
        let count = self.budget.fitting(queue.0.iter().map(|(_, size)| *size)).max(1);
        let (keys, sizes) = queue.0.drain(..count).unzip();
        Ok(Some(Batch { keys, is_large, sizes }))
    }

    /// Lets a large key be read in one reply, if the server can spare the memory.
    pub(crate) fn prefer_whole(&self, batch: &mut Batch) {
        batch.is_large &= !self.budget.can_spare(batch.sizes[0]);
    }

    /// The values of a batch, in its order.
    pub(crate) fn read(
        &mut self,
        connection: &mut Connection,
        batch: &Batch,
    ) -> io::Result<Vec<Value>> {
        if batch.is_large {
            assert_eq!(batch.keys.len(), 1, "a large key is read alone");
            let has_headroom = self.budget.has_headroom_for(batch.sizes[0]);
            return match self.large(connection, &batch.keys[0])? {
                Value::Changed if has_headroom && self.insists => {
                    self.dumps(connection, &batch.keys)
                }
                Value::Unreadable(_) if has_headroom => self.dumps(connection, &batch.keys),
                Value::Unreadable(why) => Ok(vec![Value::Unreadable(format!(
                    "it is too large for the server's free memory, and reading pieces fails: {why}"
                ))]),
                value => Ok(vec![value]),
            };
        }
        let mut values = self.dumps(connection, &batch.keys)?;
        for (key, value) in batch.keys.iter().zip(&mut values) {
            // A server may limit the size of a reply.
            if matches!(value, Value::Unreadable(why) if why.starts_with("ERR ")) {
                *value = self.large(connection, key)?;
            }
        }
        Ok(values)
    }

    /// The value of a large key in one reply, even if the server has no room for that.
    pub(crate) fn read_whole(
        &self,
        connection: &mut Connection,
        batch: &Batch,
    ) -> io::Result<Vec<Value>> {
        self.dumps(connection, &batch.keys)
    }

    /// The value of each key in its keyspace, with the replication ID and offset of that moment.
    pub(crate) fn read_with_offsets(
        &self,
        connection: &mut Connection,
        keys: &[(u64, Vec<u8>)],
    ) -> io::Result<Vec<(Value, (String, u64))>> {
        // A cluster takes no transaction with several slots.
        let commands = keys.iter().flat_map(|(keyspace, key)| {
            let keyspace = keyspace.to_string();
            let all: [&[&[u8]]; 6] = [
                &[b"SELECT", keyspace.as_bytes()],
                &[b"MULTI"],
                &self.ttl_command(key),
                &[b"DUMP", key],
                &[b"INFO", b"replication"],
                &[b"EXEC"],
            ];
            all.map(replay::owned)
        });
        let read = |reply| {
            let Reply::Array(replies) = reply else { return Err(unexpected()) };
            let Ok([ttl, dump, Reply::Bulk(info)]) = <[Reply; 3]>::try_from(replies) else {
                return Err(unexpected());
            };
            let info = String::from_utf8_lossy(&info);
            let field = |name| info.lines().find_map(|line| line.strip_prefix(name));
            let offset = field("master_repl_offset:").and_then(|it| it.parse().ok());
            let at = field("master_replid:").map(str::to_owned).zip(offset);
            Ok((self.value(ttl, dump)?, at.ok_or_else(unexpected)?))
        };
        connection.ask_all(commands)?.into_iter().skip(5).step_by(6).map(read).collect()
    }

    /// The digests of any number of keys. It holds one batch of values at a time.
    pub(crate) fn digests(
        &mut self,
        connection: &mut Connection,
        keyspace: u64,
        keys: &[Vec<u8>],
        is_postponed: bool,
    ) -> io::Result<Vec<Found>> {
        let mut queue = self.queue(connection, keyspace, keys)?;
        let mut found = Vec::new();
        while let Some(batch) = self.next_batch(connection, &mut queue)? {
            found.extend(self.read(connection, &batch)?.iter().map(|it| it.digest(is_postponed)));
        }
        Ok(found)
    }

    fn dumps(&self, connection: &mut Connection, keys: &[Vec<u8>]) -> io::Result<Vec<Value>> {
        let mut values = self.values(connection, keys.iter().map(|key| [b"DUMP", &key[..]]))?;
        self.replace_unknown_encodings(connection, keys, &mut values)?;
        Ok(values)
    }

    /// Asks for the text of each module's value whose payload has an encoding that Driftless lacks.
    fn replace_unknown_encodings(
        &self,
        connection: &mut Connection,
        keys: &[Vec<u8>],
        values: &mut [Value],
    ) -> io::Result<()> {
        let rows = values.iter().map(row_of_unknown_encoding).enumerate();
        let rows: Vec<_> = rows.filter_map(|(at, row)| Some((at, row?))).collect();
        if rows.is_empty() {
            return Ok(());
        }
        let reads = rows.iter().map(|(at, row)| [row.reads.as_bytes(), &keys[*at]]);
        for ((at, row), value) in rows.iter().zip(self.values(connection, reads)?) {
            values[*at] = match value {
                Value::Present(Dump { payload: text, expires_at }) => {
                    let mut payload = Vec::new();
                    put_module_payload(&mut payload, row.id, &text);
                    Value::Present(Dump { payload, expires_at })
                }
                Value::Unreadable(why) if is_wrong_type(&why) => Value::Changed,
                value => value,
            };
        }
        Ok(())
    }

    /// Runs commands that each return a string for their key, and adds the expiry times.
    fn values<'k>(
        &self,
        connection: &mut Connection,
        reads: impl Iterator<Item = [&'k [u8]; 2]>,
    ) -> io::Result<Vec<Value>> {
        let commands = reads.flat_map(|[name, key]| [self.ttl_command(key), [name, key]]);
        let mut replies = final_replies(connection, commands)?.into_iter();
        let pairs = std::iter::from_fn(|| replies.next().zip(replies.next()));
        pairs.map(|(ttl, dump)| self.value(ttl, dump)).collect()
    }

    /// Reads a key in chunks. Where `WATCH` cannot vouch for it, a second read has to agree.
    fn large(&mut self, connection: &mut Connection, key: &[u8]) -> io::Result<Value> {
        let watch: [&[&[u8]]; 2] = [&[b"UNWATCH"], &[b"WATCH", key]];
        let is_watched = !final_replies(connection, watch)?.iter().any(is_error);
        let first = self.assemble(connection, key)?;
        if is_watched && !is_error(&connection.call(&["MULTI"])?) {
            match connection.call(&["EXEC"])? {
                Reply::Null => return Ok(Value::Changed),
                // `WATCH` misses what consumers do.
                Reply::Array(_) if !stream::is_stream(&first) => return Ok(first),
                _ => (),
            }
        }
        let Ok(digest) = first.digest(false) else { return Ok(first) };
        drop(first);
        let second = self.assemble(connection, key)?;
        Ok(difference(&Ok(digest), &second.digest(false)).map_or(second, |_| Value::Changed))
    }

    fn assemble(&mut self, connection: &mut Connection, key: &[u8]) -> io::Result<Value> {
        match PagedRead::new(connection, &mut self.budget, key).payload() {
            Ok(None) => Ok(Value::Missing),
            Ok(Some(payload)) => {
                let ttl = final_replies(connection, [self.ttl_command(key)])?.remove(0);
                self.value(ttl, Reply::Bulk(payload))
            }
            Err(chunks::Stop::Changed) => Ok(Value::Changed),
            Err(chunks::Stop::Refused(why)) => Ok(Value::Unreadable(why)),
            Err(chunks::Stop::Failed(error)) => Err(error),
        }
    }

    fn ttl_command<'k>(&self, key: &'k [u8]) -> [&'k [u8]; 2] {
        [if self.has_expire_time { b"PEXPIRETIME" } else { b"PTTL" }, key]
    }

    fn value(&self, ttl: Reply, dump: Reply) -> io::Result<Value> {
        match (ttl, dump) {
            (Reply::Error(why), _) | (_, Reply::Error(why)) => Ok(Value::Unreadable(why)),
            (Reply::Integer(-2), _) | (_, Reply::Null) => Ok(Value::Missing),
            (Reply::Integer(time), Reply::Bulk(payload)) => {
                let at = if self.has_expire_time { time } else { time.saturating_add(now()) };
                let payload = portable(&payload).unwrap_or(payload);
                Ok(Value::Present(Dump { payload, expires_at: (time >= 0).then_some(at) }))
            }
            _ => Err(unexpected()),
        }
    }
}

fn row_of_unknown_encoding(value: &Value) -> Option<&'static ModuleType> {
    let Value::Present(dump) = value else { return None };
    let is_of_module = dump.payload.first() == Some(&MODULE);
    let (id, _) = is_of_module.then(|| Payload::open(&dump.payload).ok()?.module())??;
    ModuleType::of_name_in(id).filter(|row| row.id != id)
}

/// Runs commands. It fails if a reply asks for another attempt, so the errors among them are final.
fn final_replies<C: AsRef<[A]>, A: AsRef<[u8]>>(
    connection: &mut Connection,
    commands: impl IntoIterator<Item = C>,
) -> io::Result<Vec<Reply>> {
    let check = |reply| match reply {
        Reply::Error(why) if is_for_now(&why) || why.starts_with("MOVED ") => {
            Err(io::Error::other(why))
        }
        reply => Ok(reply),
    };
    connection.call_many(commands)?.into_iter().map(check).collect()
}

fn is_error(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(_))
}

fn is_unknown(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if text.starts_with("ERR unknown"))
}

fn now() -> i64 {
    driftless::system::clock::wall().0.cast_signed()
}

//! What the commands of a replication stream become, and the batches in which they travel.

use std::io;

use driftless::indexes::Change;
use driftless::reply::value::is_wrong_type;
use driftless_core::command;
use driftless_core::command::spec::flag::WRITE;
use driftless_core::ids::KEYSPACES;
use driftless_core::resp::ArgsBuffer;

use crate::app::connect::resp::Words;
use crate::app::data::migrate::checkpoint::KEY;
use crate::app::data::migrate::source::Slots;
use crate::app::data::replay::{self, Postponed};

/// A transaction of the source stays in one batch up to this weight.
const TRANSACTION_WEIGHT: usize = 8 << 20;
/// What a command weighs besides its bytes. So a batch stays below 65,535 commands, even if it
/// ends with the longest transaction, and that has a SELECT before each write.
const COMMAND_WEIGHT: usize = 320;
/// The same for a command that may copy a stored value.
const COPY_WEIGHT: usize = 32 << 10;
/// A batch ends after this many of those, because its transaction has one result limit for all.
const MAX_COPIES: usize = 16;
/// The bytes of a key that an error shows.
const SHOWN_BYTES: usize = 100;

/// Keys of one command that a warning shows.
const SHOWN_KEYS: usize = 4;
/// How the errors begin that Redis gives too if a key differs from that of its primary. A replica
/// goes on after them.
const OF_DIFFERENT_KEYS: [&str; 15] = [
    "BUSYKEY ",
    "BUSYGROUP ",
    "NOGROUP ",
    "ERR no such key",
    "ERR index out of range",
    "ERR value is not",
    "ERR hash value is not",
    "ERR increment",
    "ERR resulting score",
    "ERR One or more scores",
    "ERR The ID specified",
    "ERR The entries_added specified",
    "ERR The XGROUP subcommand requires",
    "ERR could not perform this operation on a key",
    "ERR new objects must be created at the root",
];

const MOVING: &str =
    "the source is moving slots between shards, whose streams have no common order";

/// A command for the target.
#[derive(Debug)]
pub(super) struct Write {
    pub(super) keyspace: u64,
    pub(super) words: Words,
    /// The offset behind it, if it comes from the stream.
    pub(super) end: Option<u64>,
}

/// What a write adds to its batch.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cost {
    bytes: usize,
    may_copy: bool,
}

/// What a command of the source asks for.
#[derive(Debug)]
pub(super) enum Step {
    Nothing,
    Select(u64),
    /// MULTI (`true`) or EXEC.
    Transaction(bool),
    Write(Words, Cost),
    /// FLUSHALL (`true`) or FLUSHDB.
    Flush(bool),
    /// A change of functions or scripts, which can be repeated.
    Shared(Words),
    /// A change of search indexes, which can be repeated too.
    Index(Change),
}

impl Step {
    /// `max` is the request limit of the target. The error says why the target cannot apply it.
    pub(super) fn of(
        words: &[&[u8]],
        keyspace: u64,
        slots: &Slots,
        max: usize,
    ) -> Result<Self, String> {
        let Some(name) = words.first().map(|it| it.to_ascii_uppercase()) else {
            return Ok(Self::Nothing);
        };
        if let Some(change) = Change::of(words) {
            return Ok(Self::Index(change));
        }
        Ok(match &name[..] {
            _ if replay::is_void(words) => Self::Nothing,
            b"PING" | b"REPLCONF" | b"PUBLISH" | b"SPUBLISH" => Self::Nothing,
            b"SELECT" => Self::Select(
                words.get(1).and_then(|it| replay::number(it)).ok_or("it names no database")?,
            ),
            b"MULTI" | b"EXEC" => Self::Transaction(name == b"MULTI"),
            b"FLUSHALL" | b"FLUSHDB" => Self::Flush(name == b"FLUSHALL"),
            b"FUNCTION" | b"SCRIPT" => {
                let adapted = Postponed::default().adapt(words);
                let adapted = adapted.as_ref().map(replay::borrowed);
                Self::Shared(repeatable(&name, adapted.as_deref().unwrap_or(words)))
            }
            b"RESTORE-ASKING" | b"TRIMSLOTS" | b"CLUSTER" => return Err(MOVING.to_owned()),
            _ if keyspace >= KEYSPACES.into() => return Err(replay::no_keyspace(keyspace)),
            _ => {
                let words = without_reply(&name, words)
                    .or_else(|| Postponed::default().adapt(words))
                    .unwrap_or_else(|| replay::owned(words));
                let cost = check(&words, slots, max)?;
                Self::Write(words, cost)
            }
        })
    }
}

/// Checks all that does not depend on the stored keys.
pub(super) fn check(words: &Words, slots: &Slots, max: usize) -> Result<Cost, String> {
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let args = buffer.compose(&mut bytes, &replay::borrowed(words));
    let spec = replay::check(&args, max)?;
    if !spec.has(WRITE) {
        return Err("only writes to keys are followed, and scripts by their effects".to_owned());
    }
    for key in spec.keys_in(&args).map(|(at, _)| args.at(at)) {
        if key == KEY.as_bytes() {
            return Err("the follower keeps its checkpoint under this name".to_owned());
        }
        if !slots.has(key) {
            return Err(MOVING.to_owned());
        }
    }
    let may_copy = spec.keys.len() > 1 && !matches!(spec.name, "lmove" | "rpoplpush" | "smove")
        || matches!(spec.name, "move" | "swapdb");
    Ok(Cost { bytes: args.bytes_len(), may_copy })
}

/// A pop as a trim, because the popped elements would count towards the result limit.
fn without_reply(name: &[u8], words: &[&[u8]]) -> Option<Words> {
    let count = || words.get(2).map_or(Some(1), |it| replay::number::<u32>(it)).map(i64::from);
    let kept = match name {
        b"LPOP" => [count()?, -1],
        b"RPOP" => [0, -1 - count()?],
        _ => return None,
    };
    let [first, last] = kept.map(|index| index.to_string().into_bytes());
    Some(vec![b"LTRIM".to_vec(), words.get(1)?.to_vec(), first, last])
}

/// The source has checked for conflicts, so a library may always replace one of its name.
fn repeatable(name: &[u8], words: &[&[u8]]) -> Words {
    let is =
        |word: &[u8], it: &str| name == b"FUNCTION" && word.eq_ignore_ascii_case(it.as_bytes());
    match *words {
        [_, load, code] if is(load, "LOAD") => replay::owned(&[name, load, b"REPLACE", code]),
        [_, restore, payload, ref policy @ ..]
            if is(restore, "RESTORE") && policy.iter().all(|it| is(it, "APPEND")) =>
        {
            replay::owned(&[name, restore, payload, b"REPLACE"])
        }
        _ => replay::owned(words),
    }
}

/// A command with a relative TTL, as Redis 6 propagates it, in a form with an absolute one. So its
/// time in the spool does not count. `arrived` is a Unix time in milliseconds.
pub(super) fn with_absolute_ttl(words: &[&[u8]], arrived: i64) -> Option<Words> {
    let is = |word: &[u8], it: &str| word.eq_ignore_ascii_case(it.as_bytes());
    let end = |ttl: &[u8], is_ms: bool| {
        let ttl = replay::number::<i64>(ttl).filter(|ttl| *ttl > 0)?;
        let end = ttl.checked_mul(if is_ms { 1 } else { 1_000 })?.checked_add(arrived)?;
        Some(end.to_string().into_bytes())
    };
    let join = |parts: &[&[&[u8]]]| Some(replay::owned(&parts.concat()));
    match *words {
        [name, key, ttl, value] if is(name, "SETEX") || is(name, "PSETEX") => {
            join(&[&[b"SET", key, value, b"PXAT", &end(ttl, is(name, "PSETEX"))?]])
        }
        [name, key, ttl, ref rest @ ..] if is(name, "EXPIRE") || is(name, "PEXPIRE") => {
            join(&[&[b"PEXPIREAT", key, &end(ttl, is(name, "PEXPIRE"))?], rest])
        }
        [name, key, ttl, payload, ref rest @ ..]
            if is(name, "RESTORE") && !rest.iter().any(|it| is(it, "ABSTTL")) =>
        {
            join(&[&[name, key, &end(ttl, true)?, payload, b"ABSTTL"], rest])
        }
        [name, _, _, ref options @ ..] if is(name, "SET") => {
            // Servers that have options with other values propagate absolute times.
            let is_relative = |it: &&[u8]| is(it, "EX") || is(it, "PX");
            let is_flag = |it: &&&[u8]| ["NX", "XX", "GET"].iter().any(|flag| is(it, flag));
            let at = 3 + options.iter().take_while(is_flag).count();
            let (unit, ttl) = words.get(at).filter(|it| is_relative(it)).zip(words.get(at + 1))?;
            join(&[&words[..at], &[b"PXAT", &end(ttl, is(unit, "PX"))?], &words[at + 2..]])
        }
        _ => None,
    }
}

/// Whether a replica of Redis could get this error too.
pub(super) fn is_skipped_by_replicas(error: &str) -> bool {
    is_wrong_type(error) || OF_DIFFERENT_KEYS.iter().any(|start| error.starts_with(start))
}

/// The name and the keys of a command.
pub(super) fn describe(Write { keyspace, words, .. }: &Write) -> String {
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let args = buffer.compose(&mut bytes, &replay::borrowed(words));
    let keys = command::resolve(&args).into_iter().flat_map(|spec| spec.keys_in(&args));
    let keys = keys.take(SHOWN_KEYS).map(|(at, _)| format!("\"{}\"", shown(args.at(at))));
    let keys = keys.collect::<Vec<_>>().join(" ");
    format!("{} {keys} in keyspace {keyspace}", shown(&words[0]).to_uppercase())
}

pub(super) fn shown(word: &[u8]) -> String {
    word[..word.len().min(SHOWN_BYTES)].escape_ascii().to_string()
}

/// The error for a command that the target cannot apply.
pub(super) fn cannot_apply<W: AsRef<[u8]>>(words: &[W], why: &str) -> io::Error {
    let shown = |at: usize| shown(words.get(at).map_or_default(AsRef::as_ref));
    io::Error::other(format!("cannot apply {} \"{}\": {why}", shown(0).to_uppercase(), shown(1)))
}

/// The writes of the next transaction.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) writes: Vec<Write>,
    weight: usize,
    copies: usize,
    /// The writes that need a SELECT before them.
    selects: usize,
    /// Its weight when the last transaction of the source began.
    before_transaction: usize,
}

impl Batch {
    pub(super) fn push(&mut self, write: Write, cost: Cost) {
        self.selects +=
            usize::from(self.writes.last().is_some_and(|it| it.keyspace != write.keyspace));
        self.writes.push(write);
        self.weight += cost.bytes + if cost.may_copy { COPY_WEIGHT } else { COMMAND_WEIGHT };
        self.copies += usize::from(cost.may_copy);
    }

    pub(super) fn begin_transaction(&mut self) {
        self.before_transaction = self.weight;
    }

    /// `request_limit` is that of the target.
    pub(super) fn is_full(&self, is_in_transaction: bool, request_limit: usize) -> bool {
        if is_in_transaction {
            return self.weight - self.before_transaction >= TRANSACTION_WEIGHT;
        }
        let weight = self.weight + self.selects * COMMAND_WEIGHT;
        weight >= replay::batch_bytes(request_limit) || self.copies >= MAX_COPIES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_ttls_count_from_their_arrival() {
        for (line, wanted) in [
            ("SET k v PX 5", "SET k v PXAT 1005"),
            ("set k v nx ex 5 get", "set k v nx PXAT 6000 get"),
            ("SETEX k 5 v", "SET k v PXAT 6000"),
            ("PSETEX k 5 v", "SET k v PXAT 1005"),
            ("EXPIRE k 5", "PEXPIREAT k 6000"),
            ("PEXPIRE k 5", "PEXPIREAT k 1005"),
            ("RESTORE k 5 v REPLACE", "RESTORE k 1005 v ABSTTL REPLACE"),
            ("RESTORE k 0 v", ""),
            ("RESTORE k 5 v ABSTTL", ""),
            ("SET k EX", ""),
            ("SET k v PXAT 5", ""),
        ] {
            let words: Vec<_> = line.split(' ').map(str::as_bytes).collect();
            let found = with_absolute_ttl(&words, 1_000).unwrap_or_default().join(&b' ');
            assert_eq!(String::from_utf8_lossy(&found), wanted, "{line}");
        }
    }
}

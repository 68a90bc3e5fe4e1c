//! What the commands of a replication stream become, and the batches in which they travel.

use std::io;

use driftless_core::command::spec::flag::WRITE;
use driftless_core::ids::KEYSPACES;
use driftless_core::resp::ArgsBuffer;

use crate::app::migrate::checkpoint::KEY;
use crate::app::migrate::source::Slots;
use crate::app::replay::{self, Postponed, Words};

/// The cost of a full batch, in bytes.
const BATCH_COST: usize = 512 << 10;
/// A transaction of the source stays in one batch up to this cost.
const TRANSACTION_COST: usize = 8 << 20;
/// What a command costs besides its bytes. So a transaction stays below 65,535 commands, even
/// with a SELECT before each.
const COMMAND_COST: usize = 320;
/// The same for a command that may copy a stored value. A transaction has one result limit for all.
const COPY_COST: usize = BATCH_COST / 16;
/// The bytes of a key that an error shows.
const SHOWN_BYTES: usize = 100;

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

/// What a command of the source asks for.
#[derive(Debug)]
pub(super) enum Step {
    Nothing,
    Select(u64),
    /// MULTI (`true`) or EXEC.
    Transaction(bool),
    /// A write, and its cost.
    Write(Words, usize),
    /// FLUSHALL (`true`) or FLUSHDB.
    Flush(bool),
    /// A change of functions or scripts, which can be repeated.
    Shared(Words),
}

impl Step {
    /// `most` is the request limit of the target. The error says why the target cannot apply it.
    pub(super) fn of(
        words: &[&[u8]],
        keyspace: u64,
        slots: &Slots,
        most: usize,
    ) -> Result<Self, String> {
        let Some(name) = words.first().map(|it| it.to_ascii_uppercase()) else {
            return Ok(Self::Nothing);
        };
        Ok(match &name[..] {
            _ if replay::is_void(words) => Self::Nothing,
            b"PING" | b"REPLCONF" | b"PUBLISH" | b"SPUBLISH" => Self::Nothing,
            b"SELECT" => Self::Select(
                words.get(1).and_then(|it| replay::number(it)).ok_or("it names no database")?,
            ),
            b"MULTI" | b"EXEC" => Self::Transaction(name == b"MULTI"),
            b"FLUSHALL" | b"FLUSHDB" => Self::Flush(name == b"FLUSHALL"),
            b"FUNCTION" | b"SCRIPT" => Self::Shared(repeatable(&name, words)),
            b"RESTORE-ASKING" | b"TRIMSLOTS" | b"CLUSTER" => return Err(MOVING.to_owned()),
            _ if keyspace >= KEYSPACES.into() => return Err(replay::no_keyspace(keyspace)),
            _ => {
                let words = without_reply(&name, words)
                    .or_else(|| Postponed::default().adapt(words))
                    .unwrap_or_else(|| replay::owned(words));
                let cost = check(&words, slots, most)?;
                Self::Write(words, cost)
            }
        })
    }
}

/// Checks all that does not depend on the stored keys. Returns the cost.
fn check(words: &Words, slots: &Slots, most: usize) -> Result<usize, String> {
    let (mut buffer, mut bytes) = (ArgsBuffer::default(), Vec::new());
    let args = buffer.compose(&mut bytes, &replay::borrowed(words));
    let spec = replay::check(&args, most)?;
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
    let copies = spec.keys.len() > 1 && !matches!(spec.name, "lmove" | "rpoplpush" | "smove")
        || matches!(spec.name, "move" | "swapdb");
    Ok(args.bytes_len() + if copies { COPY_COST } else { COMMAND_COST })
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

/// The error for a command that the target cannot apply.
pub(super) fn cannot_apply<W: AsRef<[u8]>>(words: &[W], why: &str) -> io::Error {
    let shown = |at: usize| {
        let word = words.get(at).map(AsRef::as_ref).unwrap_or_default();
        word[..word.len().min(SHOWN_BYTES)].escape_ascii().to_string()
    };
    io::Error::other(format!("cannot apply {} \"{}\": {why}", shown(0).to_uppercase(), shown(1)))
}

/// The writes of the next transaction.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) writes: Vec<Write>,
    cost: usize,
}

impl Batch {
    pub(super) fn push(&mut self, write: Write, cost: usize) {
        self.writes.push(write);
        self.cost += cost;
    }

    pub(super) fn is_full(&self, is_in_transaction: bool) -> bool {
        self.cost >= if is_in_transaction { TRANSACTION_COST } else { BATCH_COST }
    }
}

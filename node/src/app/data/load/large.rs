//! Keys that a backup builds with several commands.
//!
//! If one of those fails, or the key is evicted between two of them, only a part of it is left.
//! Such a key is deleted. A long string with many zeros is built as a sparse bitmap, because it
//! may have been one, and might not fit otherwise.

use std::io;

use crate::app::connect::resp::Words;
use crate::app::connect::resp::{Connection, Reply};
use crate::app::data::replay::{self};

/// A block of a sparse bitmap saves memory if at most an eighth of its words are in use.
const BLOCK_BYTES: usize = 16 << 10;
/// Bytes for remembered keys. Further ones are not checked.
const MAX_BYTES: usize = 16 << 20;

#[derive(Debug, Default)]
pub(crate) struct LargeKeys {
    keyspace: u64,
    current: Option<Built>,
    done: Vec<Built>,
    bytes: usize,
}

#[derive(Debug, Default)]
struct Built {
    keyspace: u64,
    name: Vec<u8>,
    parts: usize,
    /// The command that returns its length, and that length.
    measure: &'static str,
    length: usize,
    /// The set bits of a string. The length of a sparse one says nothing about its parts.
    ones: usize,
    is_sparse: bool,
}

impl LargeKeys {
    pub(crate) fn new(keyspace: u8) -> Self {
        Self { keyspace: keyspace.into(), ..Self::default() }
    }

    /// Notes a command. Returns the commands to send instead, if it is a part of a sparse bitmap.
    /// `has_bitmaps` tells whether a keyspace takes SETBIT.
    pub(crate) fn take(
        &mut self,
        words: &[&[u8]],
        has_bitmaps: impl FnOnce(u64) -> bool,
    ) -> Option<Vec<Words>> {
        if let [b"DEL", name] | [b"SET", name, _] | [b"SET", name, _, b"PXAT", _] = words {
            self.end_key();
            let keyspace = self.keyspace;
            let name = name.to_vec();
            self.current = Some(Built { keyspace, name, ..Built::default() });
        } else if words[0] == b"SET" {
            self.end_key();
        }
        let start = self.current.as_ref().map_or(0, |it| it.length);
        if self.current.as_mut().and_then(|it| it.add(words)).is_none() {
            self.end_key();
            self.keyspace = replay::selected(words).unwrap_or(self.keyspace);
        }
        let (built, [verb @ (b"SET" | b"APPEND"), name, part, expiry @ ..]) =
            (self.current.as_mut()?, words)
        else {
            return None;
        };
        // After DEL or SET, the start of the part is known.
        built.is_sparse = built.is_sparse || saves_memory(part) && has_bitmaps(built.keyspace);
        if !built.is_sparse || part.is_empty() {
            return None;
        }
        built.parts += 1;
        let mut commands =
            Vec::from_iter((*verb == b"SET").then(|| replay::owned(&[b"DEL", name])));
        let last_bit = (8 * built.length - 1).to_string();
        commands.push(replay::owned(&[b"SETBIT", name, last_bit.as_bytes(), b"0"]));
        for (at, block) in (start..).step_by(BLOCK_BYTES).zip(part.chunks(BLOCK_BYTES)) {
            if !is_zero(block) {
                commands.push(replay::owned(&[
                    b"SETRANGE",
                    name,
                    at.to_string().as_bytes(),
                    block,
                ]));
            }
        }
        commands.extend(expiry.last().map(|at| replay::owned(&[b"PEXPIREAT", name, at])));
        Some(commands)
    }

    /// Deletes the keys that lack a part, and returns their number.
    pub(super) fn delete_partial(mut self, connection: &mut Connection) -> io::Result<usize> {
        self.end_key();
        let mut deleted = 0;
        for keys in self.done.chunk_by(|one, next| one.keyspace == next.keyspace) {
            connection.ask(&["SELECT", &keys[0].keyspace.to_string()])?;
            let found =
                connection.ask_all(keys.iter().map(|it| [it.size().0.as_bytes(), &it.name]))?;
            let is_partial = |(key, found): &(&Built, Reply)| matches!(found, Reply::Integer(size) if usize::try_from(*size) != Ok(key.size().1));
            let partial = keys.iter().zip(found).filter(is_partial);
            let counts = connection.ask_all(partial.map(|(key, _)| [b"DEL", &key.name[..]]))?;
            deleted += counts.iter().filter(|count| **count == Reply::Integer(1)).count();
        }
        Ok(deleted)
    }

    fn end_key(&mut self) {
        if let Some(built) = self.current.take().filter(|it| it.parts > 1 && self.bytes < MAX_BYTES)
        {
            self.bytes += size_of::<Built>() + built.name.len();
            self.done.push(built);
        }
    }
}

impl Built {
    /// `None` if the command is no further step in building this key.
    fn add(&mut self, words: &[&[u8]]) -> Option<()> {
        let at = if words[0] == b"XGROUP" { 2 } else { 1 };
        let rest = words.get(at + 1..).filter(|_| words[at] == self.name)?;
        let length = self.length;
        (self.measure, self.length) = match (words[0], rest) {
            (b"SET", [part, ..]) | (b"APPEND", [part]) => {
                let bytes = part.chunks(BLOCK_BYTES).filter(|it| !is_zero(it)).flatten();
                self.ones += bytes.map(|byte| byte.count_ones() as usize).sum::<usize>();
                ("STRLEN", length + part.len())
            }
            (b"RPUSH", _) => ("LLEN", length + rest.len()),
            (b"SADD", _) => ("SCARD", length + rest.len()),
            (b"ZADD", _) => ("ZCARD", length + rest.len() / 2),
            (b"HSET", _) => ("HLEN", length + rest.len() / 2),
            (b"XADD", _) => ("XLEN", length + 1),
            (b"XDEL", _) => ("XLEN", length.checked_sub(rest.len())?),
            (b"XTRIM", [_, count]) => ("XLEN", replay::number(count)?),
            (b"DEL", []) | (b"HPEXPIREAT" | b"XGROUP" | b"XCLAIM" | b"XNACK" | b"XSETID", _) => {
                return Some(());
            }
            _ => return None,
        };
        self.parts += 1;
        Some(())
    }

    /// A command on the key, and its reply if the key is whole.
    fn size(&self) -> (&'static str, usize) {
        if self.is_sparse { ("BITCOUNT", self.ones) } else { (self.measure, self.length) }
    }
}

pub(crate) fn saves_memory(part: &[u8]) -> bool {
    let used = |block: &[u8]| block.chunks(8).filter(|word| !is_zero(word)).count();
    part.as_chunks::<BLOCK_BYTES>().0.iter().any(|block| used(block) <= BLOCK_BYTES / 64)
}

fn is_zero(bytes: &[u8]) -> bool {
    static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];
    ZEROS.starts_with(bytes)
}

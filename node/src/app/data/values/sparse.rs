//! Builds a long string with many zeros as a sparse bitmap, because it may have been one, and might
//! not fit otherwise.

use crate::app::connect::resp::Words;
use crate::app::data::replay::owned;

/// A block of a sparse bitmap saves memory if at most an eighth of its words are in use.
const BLOCK_BYTES: usize = 16 << 10;

/// Follows the commands that build strings.
#[derive(Debug, Default)]
pub(in crate::app) struct Bitmaps {
    /// The string that the previous command has written.
    current: Option<Built>,
}

#[derive(Debug)]
struct Built {
    name: Vec<u8>,
    length: usize,
    is_sparse: bool,
}

impl Bitmaps {
    /// Notes a command. Returns the commands to send instead, if it is a part of a sparse bitmap.
    /// `has_bitmaps` tells whether the keyspace takes SETBIT.
    pub(in crate::app) fn take(
        &mut self,
        words: &[&[u8]],
        has_bitmaps: impl FnOnce() -> bool,
    ) -> Option<Vec<Words>> {
        let (built, part, expires_at) = match (words, self.current.take()) {
            ([b"SET", name, part], _) => (Built::new(name), part, None),
            ([b"SET", name, part, b"PXAT", at], _) => (Built::new(name), part, Some(at)),
            ([b"APPEND", name, part], Some(built)) if built.name == *name => (built, part, None),
            _ => return None,
        };
        let built = self.current.insert(built);
        let start = built.length;
        built.length += part.len();
        built.is_sparse = built.is_sparse || saves_memory(part) && has_bitmaps();
        if !built.is_sparse || part.is_empty() {
            return None;
        }
        let name = words[1];
        let mut commands = Vec::from_iter((words[0] == b"SET").then(|| owned(&[b"DEL", name])));
        let last_bit = (8 * built.length - 1).to_string();
        commands.push(owned(&[b"SETBIT", name, last_bit.as_bytes(), b"0"]));
        for (at, block) in (start..).step_by(BLOCK_BYTES).zip(part.chunks(BLOCK_BYTES)) {
            if !is_zero(block) {
                commands.push(owned(&[b"SETRANGE", name, at.to_string().as_bytes(), block]));
            }
        }
        commands.extend(expires_at.map(|at| owned(&[b"PEXPIREAT", name, at])));
        Some(commands)
    }
}

impl Built {
    fn new(name: &[u8]) -> Self {
        Self { name: name.to_vec(), length: 0, is_sparse: false }
    }
}

pub(in crate::app) fn saves_memory(part: &[u8]) -> bool {
    let used = |block: &[u8]| block.chunks(8).filter(|word| !is_zero(word)).count();
    part.as_chunks::<BLOCK_BYTES>().0.iter().any(|block| used(block) <= BLOCK_BYTES / 64)
}

fn is_zero(bytes: &[u8]) -> bool {
    static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];
    ZEROS.starts_with(bytes)
}

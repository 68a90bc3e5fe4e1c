//! Bounds the answers to those commands of a transaction that run one by one. They pass no checks,
//! so no limit of open commands holds them back.

use alloc::vec::Vec;

use crate::command::answers_too_long;
use crate::resp::{Proto, Reply};
use crate::session::Kind;

/// An answer of at most this many bytes is always given: an error would be as long.
const SHORT: usize = 256;

const APPLIED: &str =
    "UNKNOWN The write was applied, but the answers of its transaction have grown too long";

/// The answers that are joined into the answer to a client's EXEC.
#[derive(Debug, Default)]
pub(crate) struct Joined {
    bytes: usize,
    most: usize,
}

impl Joined {
    /// Begins a transaction whose answers have about `most` bytes.
    pub(crate) fn begin(&mut self, most: usize) {
        *self = Self { bytes: 0, most };
    }

    /// Whether the answers have reached their bound.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes > self.most
    }

    /// Counts the answer that begins at `start`. Beyond the bound, an error takes its place.
    #[cold]
    pub(super) fn admit(&mut self, kind: Kind, out: &mut Vec<u8>, start: usize) {
        let length = out.len() - start;
        if !self.is_full() || length <= SHORT {
            self.bytes += length;
            return;
        }
        out.truncate(start);
        let reply = &mut Reply::new(out, Proto::Resp2);
        if kind == Kind::Write { reply.error(APPLIED) } else { answers_too_long(self.most, reply) }
    }
}

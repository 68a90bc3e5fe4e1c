//! Bounds the replies to those commands of a transaction that run one by one. They pass no checks,
//! so no limit of open commands holds them back.

use alloc::vec::Vec;

use crate::command::replies_too_long;
use crate::resp::{Proto, Reply};
use crate::session::Kind;

/// A reply of at most this many bytes is always given: an error would be as long.
const SHORT: usize = 256;

const APPLIED: &str =
    "UNKNOWN The write was applied, but the answers of its transaction have grown too long";

/// The replies that are joined into the reply to a client's EXEC.
#[derive(Debug, Default)]
pub(crate) struct Joined {
    bytes: usize,
    max: usize,
}

impl Joined {
    /// Begins a transaction whose replies have about `max` bytes.
    pub(crate) fn begin(&mut self, max: usize) {
        *self = Self { bytes: 0, max };
    }

    /// Whether the replies have reached their bound.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes > self.max
    }

    /// Counts the reply that begins at `start`. Beyond the bound, an error takes its place.
    #[cold]
    pub(super) fn admit(&mut self, kind: Kind, out: &mut Vec<u8>, start: usize) {
        let length = out.len() - start;
        if !self.is_full() || length <= SHORT {
            self.bytes += length;
            return;
        }
        out.truncate(start);
        let reply = &mut Reply::new(out, Proto::Resp2);
        if kind == Kind::Write { reply.error(APPLIED) } else { replies_too_long(self.max, reply) }
    }
}

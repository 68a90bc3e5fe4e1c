//! The messages about the clients of other nodes. They need the level of release 0.7.
//!
//! The body is `verb u8 | boot u64 | serial u64 | number u64 | value u64 | bytes`.

use alloc::vec::Vec;

use super::CLIENTS;
use super::encode::begin;
use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u64};
use crate::ids::Boot;
use crate::time::Instant;

/// Names a command or a stream among all that an engine has begun. Later ones are larger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Exchange {
    pub(crate) boot: Boot,
    pub(crate) serial: u64,
}

/// A message about the connections of the receiver or the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AboutClients<'a> {
    /// CLIENT LIST, KILL or UNBLOCK for the receiving engine: [`crate::resp::Args::put`].
    Command { exchange: Exchange, args: &'a [u8] },
    /// Its part of the reply, in RESP2.
    Part { exchange: Exchange, bytes: &'a [u8] },
    /// The step with this number in a stream of invalidations. Numbers begin with 1.
    Redirect { stream: Exchange, number: u64, step: RedirectStep<'a> },
    /// From the receiver of a stream.
    Feedback { stream: Exchange, feedback: Feedback },
}

/// A step in a stream of invalidations. A target is a connection that gets them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RedirectStep<'a> {
    /// The stream has this target from now on. Asks for [`Feedback::Target`].
    Add(u64),
    /// As [`super::Memo::Invalidation`].
    Invalidate { id: u64, keys: &'a [u8] },
    /// No client redirects to this target any more.
    Remove(u64),
    /// The reply to [`Feedback::Poll`].
    Echo(Instant),
    /// The reply to [`Feedback::CatchUp`].
    CaughtUp(Instant),
}

/// What the receiver of a stream tells its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Feedback {
    /// Asks for an echo of the time at the receiver of the stream.
    Poll(Instant),
    /// The same, behind the invalidations of all earlier writes. It needs the level of release 0.8.
    CatchUp(Instant),
    /// Whether a target is open. `added` is the number of the step that has last added it.
    Target { id: u64, added: u64, is_open: bool },
    /// The stream has a gap or was late, so its targets are closed.
    Ended,
}

impl<'a> AboutClients<'a> {
    pub(super) fn put(&self, buffer: &mut Vec<u8>) -> usize {
        let (verb, exchange, number, value, bytes): (u8, Exchange, u64, u64, &[u8]) = match *self {
            Self::Command { exchange, args } => (0, exchange, 0, 0, args),
            Self::Part { exchange, bytes } => (1, exchange, 0, 0, bytes),
            Self::Redirect { stream, number, step } => match step {
                RedirectStep::Add(id) => (2, stream, number, id, &[]),
                RedirectStep::Invalidate { id, keys } => (3, stream, number, id, keys),
                RedirectStep::Remove(id) => (4, stream, number, id, &[]),
                RedirectStep::Echo(at) => (5, stream, number, at.0, &[]),
                RedirectStep::CaughtUp(at) => (21, stream, number, at.0, &[]),
            },
            Self::Feedback { stream, feedback } => match feedback {
                Feedback::Poll(at) => (6, stream, 0, at.0, &[]),
                Feedback::CatchUp(at) => (20, stream, 0, at.0, &[]),
                Feedback::Target { id, added, is_open: false } => (7, stream, added, id, &[]),
                Feedback::Target { id, added, is_open: true } => (8, stream, added, id, &[]),
                Feedback::Ended => (9, stream, 0, 0, &[]),
            },
        };
        let start = begin(buffer, CLIENTS);
        put_u8(buffer, verb);
        for field in [exchange.boot.0, exchange.serial, number, value] {
            put_u64(buffer, field);
        }
        put_bytes(buffer, bytes);
        start
    }

    pub(super) fn take(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        let verb = reader.u8()?;
        let exchange = Exchange { boot: Boot(reader.u64()?), serial: reader.u64()? };
        let number = reader.u64()?;
        let redirect = |step| Self::Redirect { stream: exchange, number, step };
        let feedback = |feedback| Self::Feedback { stream: exchange, feedback };
        Ok(match (verb, number, reader.u64()?, reader.bytes()?) {
            (0, 0, 0, args) => Self::Command { exchange, args },
            (1, 0, 0, bytes) => Self::Part { exchange, bytes },
            (2, _, id, []) => redirect(RedirectStep::Add(id)),
            (3, _, id, keys) => redirect(RedirectStep::Invalidate { id, keys }),
            (4, _, id, []) => redirect(RedirectStep::Remove(id)),
            (5, _, at, []) => redirect(RedirectStep::Echo(Instant(at))),
            (6, 0, at, []) => feedback(Feedback::Poll(Instant(at))),
            (20, 0, at, []) => feedback(Feedback::CatchUp(Instant(at))),
            (21, _, at, []) => redirect(RedirectStep::CaughtUp(Instant(at))),
            (7 | 8, added, id, []) => feedback(Feedback::Target { id, added, is_open: verb == 8 }),
            (9, 0, 0, []) => feedback(Feedback::Ended),
            _ => return Err(Malformed),
        })
    }
}

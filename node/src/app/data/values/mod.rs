//! Writes whole values to a running server, for `cli --load` and `restore`.
//!
//! **Invariant: clients see the former value of a key, or the new one with its TTL.** A [`small`]
//! value is one transaction, and a [`large`] one grows under another name. Both can be written
//! twice, so a [`Session`] repeats them after `UNKNOWN` or a lost connection. The only exception is
//! [`large::Mode::InPlace`].

pub(super) mod large;
mod session;
pub(super) mod small;
pub(in crate::app) mod sparse;

pub(super) use session::Session;

use crate::app::connect::resp::{Reply, unexpected};

/// Why a server has not taken a value.
pub(super) type Refusal = String;

/// What a word of a command counts besides its bytes. So a limit of bytes also limits commands.
const WORD_BYTES: usize = 16;

/// The bytes that a command counts towards the size of a transaction.
pub(super) fn bytes_of<A: AsRef<[u8]>>(words: &[A]) -> usize {
    words.iter().map(|word| WORD_BYTES + word.as_ref().len()).sum()
}

/// Takes the replies to MULTI, some commands and EXEC. Returns the result of each command, or the
/// error of the transaction as a whole.
fn results_of(mut replies: Vec<Reply>) -> Result<Vec<Reply>, String> {
    let exec = replies.pop().expect("EXEC has a reply");
    let queued = replies.split_off(1);
    match (&replies[0], exec) {
        // MULTI was refused, so the commands have run without a transaction.
        (Reply::Error(_), _) => Ok(queued),
        (_, Reply::Array(results)) if results.len() == queued.len() => Ok(results),
        (_, Reply::Error(text)) => Err(first_error(&queued).unwrap_or(text)),
        _ => Err(unexpected().to_string()),
    }
}

fn first_error(replies: &[Reply]) -> Option<String> {
    replies.iter().find_map(|reply| match reply {
        Reply::Error(text) => Some(text.clone()),
        _ => None,
    })
}

/// The error with which a server refuses too large a command. It then closes the connection.
fn protocol_error(reply: &Reply) -> Option<String> {
    match reply {
        Reply::Error(text) if text.starts_with("ERR Protocol error") => Some(text.clone()),
        _ => None,
    }
}

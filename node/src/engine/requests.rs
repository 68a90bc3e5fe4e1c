//! Parses the commands of a client, and offers them to the engine.

use driftless_core::resp::{
    ArgsBuffer, ParseError, Parsed, STRANGER_ARGUMENTS, STRANGER_BULK, parse, parse_more,
};
use driftless_core::{Admission, ClientId, Turn};
use driftless_recording::RecordedTurn;

/// Commands of one client in one turn, so that others are served too.
const MAX_COMMANDS: usize = 1_024;

/// Why some commands of a client were not taken.
pub(super) enum Halt {
    /// The next one is incomplete. It needs at least this many bytes.
    Incomplete(usize),
    /// The engine refused the next one for now. It was offered this many bytes of it.
    Busy(usize),
    /// The client has used up its share of this turn.
    Enough,
    Broken(ParseError),
}

/// Continues parsing a large command, then takes the commands behind it.
pub(super) fn resume(
    turn: &mut RecordedTurn<'_>,
    client: ClientId,
    bytes: &[u8],
    args: &mut ArgsBuffer,
    max: usize,
) -> (usize, Halt) {
    match turn.ask().check_stranger(client, bytes) {
        Ok(Admission::Taken) => {}
        Ok(Admission::Busy) => return (0, Halt::Busy(0)),
        Err(error) => return (bytes.len(), Halt::Broken(error)),
    }
    match parse_more(bytes, args, max) {
        Ok(Parsed::Incomplete { at_least }) => (0, Halt::Incomplete(at_least)),
        Err(error) => (bytes.len(), Halt::Broken(error)),
        Ok(Parsed::Command { used }) => {
            let (_, admission) = turn.commands(client, bytes, |turn| {
                let admission = turn.request(client, &args.args(bytes));
                (used, if admission == Admission::Busy { 0 } else { used }, admission)
            });
            if admission == Admission::Busy {
                return (0, Halt::Busy(used));
            }
            let (more, halt) = request_all(turn, client, &bytes[used..], args, max);
            (used + more, halt)
        }
    }
}

/// Takes commands until one halts. Returns how many bytes were used: all after a broken command.
pub(super) fn request_all(
    turn: &mut RecordedTurn<'_>,
    client: ClientId,
    bytes: &[u8],
    args: &mut ArgsBuffer,
    max: usize,
) -> (usize, Halt) {
    turn.commands(client, bytes, |turn| {
        let (used, halt) = request_each(turn, client, bytes, args, max);
        match halt {
            Halt::Incomplete(_) | Halt::Enough => (used, used, halt),
            Halt::Busy(refused) => (used + refused, used, halt),
            Halt::Broken(_) => (used, bytes.len(), halt),
        }
    })
}

fn request_each(
    turn: &mut Turn<'_>,
    client: ClientId,
    bytes: &[u8],
    args: &mut ArgsBuffer,
    max: usize,
) -> (usize, Halt) {
    let mut used = 0;
    let mut prefetched = 0;
    for _ in 0..MAX_COMMANDS {
        let parsed = parse(&bytes[used..], args, max);
        let is_short = matches!(parsed, Ok(Parsed::Command { used }) if used <= STRANGER_BULK)
            && args.args(bytes).len() <= STRANGER_ARGUMENTS;
        if !is_short {
            match turn.check_stranger(client, &bytes[used..]) {
                Ok(Admission::Taken) => {}
                Ok(Admission::Busy) => return (used, Halt::Busy(0)),
                Err(error) => return (used, Halt::Broken(error)),
            }
        }
        match parsed {
            Ok(Parsed::Incomplete { at_least }) => return (used, Halt::Incomplete(at_least)),
            Err(error) => return (used, Halt::Broken(error)),
            Ok(Parsed::Command { used: count }) => {
                if prefetched <= used && used + count < bytes.len() {
                    prefetched = used + turn.prefetch(client, &bytes[used..]);
                }
                let command = args.args(&bytes[used..]);
                if !command.is_empty() && turn.request(client, &command) == Admission::Busy {
                    return (used, Halt::Busy(count));
                }
                used += count;
            }
        }
    }
    (used, Halt::Enough)
}

//! A command as SLOWLOG and MONITOR show it: shortened, and without passwords.

use alloc::format;
use alloc::vec::Vec;

use crate::command::connection::Connection;
use crate::ids::Keyspace;
use crate::resp::{Args, Reply};
use crate::time::WallTime;

/// The arguments of an entry in the slow log, and the bytes of each, as in Redis.
const LOGGED_ARGUMENTS: usize = 32;
const LOGGED_BYTES: usize = 128;
/// The bytes of all arguments in a line of MONITOR.
const LINE_BYTES: usize = 64 << 10;

/// Writes the arguments as an entry of the slow log has them.
pub(crate) fn put_shortened(args: &Args<'_>, reply: &mut Reply<'_>) {
    let count = args.len().min(LOGGED_ARGUMENTS);
    let listed = count - usize::from(args.len() > count);
    reply.array(count);
    for word in words(args).take(listed) {
        match word.split_at_checked(LOGGED_BYTES) {
            None | Some((_, [])) => reply.bulk(word),
            Some((start, rest)) => {
                let more = format!("... ({} more bytes)", rest.len());
                reply.bulk_chunks(start.len() + more.len(), [start, more.as_bytes()].into_iter());
            }
        }
    }
    if listed < count {
        reply.bulk(format!("... ({} more arguments)", args.len() - listed).as_bytes());
    }
}

/// The line that monitors get for a command, encoded.
pub(crate) fn monitor_line(args: &Args<'_>, connection: &Connection, now: WallTime) -> Vec<u8> {
    monitor_line_of(args, connection.keyspace, connection.address_or_unknown(), now)
}

/// The same for any sender.
pub(crate) fn monitor_line_of(
    args: &Args<'_>,
    Keyspace(keyspace): Keyspace,
    address: impl core::fmt::Display,
    now: WallTime,
) -> Vec<u8> {
    let seconds = now.0 / 1_000;
    let micros = now.0 % 1_000 * 1_000;
    let mut line = format!("+{seconds}.{micros:06} [{keyspace} {address}]").into_bytes();
    let mut headroom = LINE_BYTES;
    for (at, word) in words(args).enumerate() {
        if headroom == 0 {
            line.extend(format!(" \"... ({} more arguments)\"", args.len() - at).bytes());
            break;
        }
        let (start, rest) = word.split_at(word.len().min(headroom));
        headroom -= start.len().max(1);
        line.extend_from_slice(b" \"");
        for byte in start {
            put_escaped(*byte, &mut line);
        }
        if !rest.is_empty() {
            line.extend(format!("... ({} more bytes)", rest.len()).bytes());
        }
        line.push(b'"');
    }
    line.extend_from_slice(b"\r\n");
    line
}

fn put_escaped(byte: u8, line: &mut Vec<u8>) {
    match byte {
        b'\'' => line.push(byte),
        7 => line.extend_from_slice(b"\\a"),
        8 => line.extend_from_slice(b"\\b"),
        _ => line.extend(byte.escape_ascii()),
    }
}

/// The arguments, with a word in the place of each that may be a password.
fn words<'a>(args: &Args<'a>) -> impl Iterator<Item = &'a [u8]> {
    let (secrets, hidden): (usize, &[u8]) = (first_secret(args), b"(redacted)");
    args.iter().enumerate().map(move |(at, word)| if at < secrets { word } else { hidden })
}

/// The place from which arguments may be passwords. A client may put one in the wrong place, so
/// everything behind it is hidden too.
fn first_secret(args: &Args<'_>) -> usize {
    let is =
        |at, word: &str| args.get(at).is_some_and(|it| it.eq_ignore_ascii_case(word.as_bytes()));
    let names_secret = |at: &usize| {
        let name = args.at(*at).to_ascii_lowercase();
        let has = |part: &&str| name.windows(part.len()).any(|found| found == part.as_bytes());
        ["pass", "auth", "secret", "token"].iter().any(has)
    };
    if is(0, "auth") {
        1
    } else if is(0, "hello") {
        2
    } else if is(0, "acl") && (is(1, "setuser") || is(1, "dryrun")) {
        3
    } else if is(0, "config") && is(1, "set") {
        (2..args.len()).find(names_secret).map_or(usize::MAX, |at| at + 1)
    } else {
        usize::MAX
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use super::*;
    use crate::resp::{ArgsBuffer, Proto};
    use crate::time::{Instant, Now};

    /// The command as a monitor sees it, and as the slow log has it.
    fn shown(command: &str) -> (String, String) {
        let words: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let mut entry = Vec::new();
        let args = buffer.compose(&mut bytes, &words);
        let now = Now { mono: Instant(1), wall: WallTime(1_005) };
        let line = monitor_line(&args, &Connection::new(1, now), now.wall);
        put_shortened(&args, &mut Reply::new(&mut entry, Proto::Resp2));
        (String::from_utf8(line).unwrap(), String::from_utf8(entry).unwrap())
    }

    #[test]
    fn passwords_never_appear() {
        for command in [
            "auth sesame",
            "AUTH ann sesame",
            "HELLO 3 AUTH ann sesame SETNAME x",
            "HELLO 3 sesame",
            "ACL SETUSER ann on >sesame",
            "ACL DRYRUN ann AUTH sesame",
            "CONFIG SET timeout 1 RequirePass sesame",
            "CONFIG SET cluster-secret sesame",
        ] {
            let (line, entry) = shown(command);
            assert!(line.contains("(redacted)") && !line.contains("sesame"), "{line}");
            assert!(entry.contains("(redacted)") && !entry.contains("sesame"), "{entry}");
        }
    }

    #[test]
    fn a_line_is_quoted_as_in_redis() {
        let wanted = "+1.005000 [0 0.0.0.0:0] \"SET\" \"a'\\\"\\\\\" \"\\r\\n\\a\\xc3\\xa4\"\r\n";
        assert_eq!(shown("SET a'\"\\ \r\n\x07ä").0, wanted);
    }

    #[test]
    fn long_commands_are_shortened() {
        let (line, entry) = shown(&format!("MSET k {} l 1", "v".repeat(LINE_BYTES)));
        assert!(line.ends_with("v... (5 more bytes)\" \"... (2 more arguments)\"\r\n"));
        assert!(entry.contains("v... (65408 more bytes)\r\n$1\r\nl\r\n"), "{entry}");
        let (_, entry) = shown(&format!("DEL{}", " k".repeat(40)));
        assert!(entry.starts_with("*32\r\n") && entry.ends_with("... (10 more arguments)\r\n"));
    }
}

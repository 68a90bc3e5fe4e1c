//! Parses replies in RESP, as clients do.

use driftless_core::resp::decode;

use crate::check::Reply;

/// One reply of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Parsed {
    /// Anything but an array.
    One(Reply),
    /// An array of replies.
    Many(Vec<Reply>),
}

/// Parses the reply at the start of `bytes`. Returns it, whether it was an error, and its length.
/// Servers send whole replies.
pub(crate) fn take(bytes: &[u8]) -> Result<(Parsed, bool, usize), String> {
    if !matches!(bytes.first(), Some(b'*' | b'>')) {
        let (reply, used) = one(bytes)?;
        return Ok((Parsed::One(reply), bytes[0] == b'-', used));
    }
    let (count, mut used) = number(bytes)?;
    let mut replies = Vec::new();
    let mut left = count.max(0);
    while left > 0 {
        left -= 1;
        if bytes.get(used) == Some(&b'*')
            && let (inner @ 0.., length) = number(&bytes[used..])?
        {
            // Elements of a nested array count as elements of the outer one.
            left += inner;
            used += length;
            continue;
        }
        let (reply, length) = one(&bytes[used..])?;
        replies.push(reply);
        used += length;
    }
    Ok((Parsed::Many(replies), false, used))
}

fn one(bytes: &[u8]) -> Result<(Reply, usize), String> {
    let kind = bytes.first().ok_or("an answer ends too early")?;
    let (line, end) = line(bytes)?;
    match kind {
        b'+' => Ok((if line == b"OK" { Reply::Ok } else { Reply::Value(line.to_vec()) }, end)),
        b'-' => Ok((error(line), end)),
        b':' => Ok((Reply::Integer(number(bytes)?.0), end)),
        // A null reply. The history records no command that answers with a map or a nested array.
        b'_' | b'*' | b'%' | b'~' | b',' | b'=' | b'#' => match decode(bytes) {
            Ok(Some((_, end))) => Ok((Reply::Nil, end)),
            _ => Err("an array ends too early".into()),
        },
        b'$' => {
            let (length, end) = number(bytes)?;
            let Ok(length) = usize::try_from(length) else { return Ok((Reply::Nil, end)) };
            let value = bytes.get(end..end + length).ok_or("a value ends too early")?;
            Ok((Reply::Value(value.to_vec()), end + length + 2))
        }
        other => Err(format!("an answer begins with {:?}", char::from(*other))),
    }
}

/// Classifies errors: most promise that nothing was written, `UNKNOWN` promises nothing, and others
/// come from the command itself.
fn error(line: &[u8]) -> Reply {
    const REFUSALS: [&[u8]; 14] = [
        b"NORETRY",
        b"TRYAGAIN",
        b"CLUSTERDOWN",
        b"NOREPLICAS",
        b"CROSSSLOT",
        b"EXECABORT",
        b"LOADING",
        b"MOVED",
        b"NOAUTH",
        b"NOPERM",
        b"OOM",
        b"READONLY",
        // A script is denied its only write, or is killed before it.
        b"ERR ACL failure in script",
        b"ERR Script killed",
    ];
    if line.starts_with(b"UNKNOWN") {
        return Reply::Unknown;
    }
    // The last one names a node that keeps the level of the cluster from rising.
    let refused =
        REFUSALS.iter().any(|word| line.starts_with(word)) || line.starts_with(b"ERR node ");
    if refused { Reply::Refused } else { Reply::Error }
}

/// Whether a reply says that the outcome of its command is lost, or that of one in its transaction.
pub(crate) fn has_lost_outcome(reply: &[u8]) -> bool {
    let is_lost = |line: &[u8]| line.starts_with(b"-UNKNOWN The outcome of the command is lost");
    matches!(reply[0], b'-' | b'*') && reply.split(|byte| *byte == b'\n').any(is_lost)
}

fn line(bytes: &[u8]) -> Result<(&[u8], usize), String> {
    let end = bytes.iter().position(|&byte| byte == b'\r').ok_or("an answer without a line end")?;
    Ok((&bytes[1..end], end + 2))
}

fn number(bytes: &[u8]) -> Result<(i64, usize), String> {
    let (digits, end) = line(bytes)?;
    let text = std::str::from_utf8(digits).map_err(|_| "a number is not text")?;
    Ok((text.parse().map_err(|_| format!("{text:?} is not a number"))?, end))
}

/// A reply as the trace shows it.
pub(crate) fn show(bytes: &[u8]) -> String {
    match take(bytes) {
        Ok((_, true, used)) => String::from_utf8_lossy(&bytes[..used - 2]).into_owned(),
        Ok((Parsed::One(reply), ..)) => show_one(&reply),
        Ok((Parsed::Many(replies), ..)) => {
            let parts: Vec<_> = replies.iter().map(show_one).collect();
            format!("[{}]", parts.join(", "))
        }
        Err(what) => format!("?? {what}"),
    }
}

fn show_one(reply: &Reply) -> String {
    match reply {
        Reply::Ok => "OK".into(),
        Reply::Nil => "nil".into(),
        Reply::Value(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Reply::Integer(number) => number.to_string(),
        Reply::Error => "error".into(),
        Reply::Refused => "refused".into(),
        Reply::Unknown => "unknown".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_read_one_by_one() {
        let mut bytes: &[u8] =
            b"+OK\r\n:-7\r\n$3\r\na\rb\r\n$-1\r\n-TRYAGAIN x\r\n*2\r\n$1\r\nv\r\n*1\r\n:1\r\n_\r\n";
        let mut shown = Vec::new();
        while !bytes.is_empty() {
            shown.push(show(bytes));
            bytes = &bytes[take(bytes).expect("it is well formed").2..];
        }
        assert_eq!(shown, ["OK", "-7", "a\rb", "nil", "-TRYAGAIN x", "[v, 1]", "nil"]);
        assert!(take(b"?").is_err() && take(b"$5\r\nab").is_err());
    }
}

//! **`ShortCursors`**: each cursor of a scan is below 10^14.
//!
//! Larger ones do not survive a double, or the text of a Lua number. The checker looks into the
//! replies of transactions and scripts too.
//!
//! Finds: `CursorStaysLong`.

use std::ops::Range;

use driftless_core::resp::{Value, decode};

/// The name in violations.
pub(crate) const NAME: &str = "ShortCursors";

/// A larger number would name a partition that no run has. It is a value that a script returns
/// beside an array.
const LONG_CURSORS: Range<u64> = 100_000_000_000_000..1 << 62;

/// What is wrong with the cursors in a reply.
pub(crate) fn judge(reply: &[u8], is_exec: bool) -> Option<String> {
    let cursor = match decode(reply).ok()??.0 {
        Value::Array(mut parts) if is_exec => parts.find_map(long_cursor_in)?,
        reply => long_cursor_in(reply)?,
    };
    Some(format!("a scan returns the cursor {cursor}"))
}

/// The first long cursor of a page within a reply.
fn long_cursor_in(reply: Value<'_>) -> Option<u64> {
    let Value::Array(mut parts) = reply else { return None };
    let mut page = parts.clone();
    match (page.next(), page.next(), page.next()) {
        (Some(Value::Bulk(cursor)), Some(Value::Array(_)), None) => {
            str::from_utf8(cursor).ok()?.parse().ok().filter(|cursor| LONG_CURSORS.contains(cursor))
        }
        _ => parts.find_map(long_cursor_in),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORT: &[u8] = b"*2\r\n$14\r\n99999999999999\r\n*0\r\n";
    const LONG: &[u8] = b"*2\r\n$15\r\n100000000000000\r\n*0\r\n";

    #[test]
    fn a_long_cursor_is_found_in_a_transaction_too() {
        let in_exec = [b"*2\r\n+OK\r\n", LONG].concat();
        assert!(judge(SHORT, false).is_none() && judge(LONG, true).is_none());
        assert!(judge(LONG, false).is_some());
        assert!(judge(&in_exec, false).is_some() && judge(&in_exec, true).is_some());
    }
}

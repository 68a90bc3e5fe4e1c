//! **`ShortCursors`**: from the level of release 0.7 on, each cursor of a scan is below 10^14.
//!
//! Larger ones do not survive a double, or the text of a Lua number. The checker looks into the
//! replies of transactions and scripts too.
//!
//! Finds: `CursorStaysLong`.

use std::collections::BTreeSet;
use std::ops::Range;

use driftless_core::resp::{Value, decode};
use driftless_core::ring::Level;

use crate::check::Moment;

/// The name in violations.
pub(crate) const NAME: &str = "ShortCursors";

/// A larger number would name a partition that no run has. It is a value that a script returns
/// beside an array.
const LONG_CURSORS: Range<u64> = 100_000_000_000_000..1 << 62;

/// Knows until when an engine may have made long cursors.
#[derive(Debug, Default)]
pub(crate) struct ShortCursors {
    /// The engines whose last turn has ended at an earlier level, by node and thread.
    behind: BTreeSet<(usize, usize)>,
    /// The last turn that began or ended at such a level.
    long_until: Option<Moment>,
}

impl ShortCursors {
    /// An engine has finished a turn with a ring of this level.
    pub(crate) fn after_turn(&mut self, at: Moment, engine: (usize, usize), level: Level) {
        let was_behind = self.behind.remove(&engine);
        let is_behind = level < Level::RELEASE_0_7;
        if is_behind {
            self.behind.insert(engine);
        }
        if was_behind || is_behind {
            self.long_until = Some(at);
        }
    }

    /// The violation in the reply to a command that was `sent` then, if any. The reply to
    /// `EXEC` may look like a page, but only its parts can be one.
    pub(crate) fn judge(&self, sent: Moment, reply: &[u8], is_exec: bool) -> Option<String> {
        if self.long_until >= Some(sent) {
            return None;
        }
        let cursor = match decode(reply).ok()??.0 {
            Value::Array(mut parts) if is_exec => parts.find_map(long_cursor_in)?,
            reply => long_cursor_in(reply)?,
        };
        Some(format!("a scan returns the cursor {cursor}"))
    }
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
    fn a_long_cursor_is_allowed_until_all_engines_have_the_level() {
        let mut checker = ShortCursors::default();
        checker.after_turn(Moment(1), (0, 0), Level::RELEASE_0_6);
        checker.after_turn(Moment(5), (0, 0), Level::RELEASE_0_7);
        checker.after_turn(Moment(9), (0, 0), Level::RELEASE_0_7);
        let in_exec = [b"*2\r\n+OK\r\n", LONG].concat();
        for (sent, reply, is_wrong) in
            [(4, LONG, false), (6, SHORT, false), (6, LONG, true), (6, &in_exec, true)]
        {
            assert_eq!(checker.judge(Moment(sent), reply, false).is_some(), is_wrong, "at {sent}");
        }
        assert!(checker.judge(Moment(6), &in_exec, true).is_some());
        assert!(checker.judge(Moment(6), LONG, true).is_none());
    }
}

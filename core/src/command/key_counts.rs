//! The figures of `INFO keyspace` for one partition.

use crate::command::run::{Done, Run, View};
use crate::command::spec::Spec;
use crate::command::table::CommandId;
use crate::command::types::numbers::parse_integer;
use crate::resp::{Args, Reply};
use crate::ring::Level;

/// Its row is not in the table, so only an engine can send it.
pub(crate) static KEY_COUNTS: Spec = Spec {
    name: "key_counts",
    run: Run::Read(key_counts),
    level: Level::RELEASE_0_6,
    ..*CommandId::named("dbsize").spec()
};

/// The keys of a keyspace, and those of them that have a TTL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyCounts {
    pub(crate) keys: u64,
    pub(crate) expiring: u64,
}

impl KeyCounts {
    /// Reads the reply to [`KEY_COUNTS`].
    pub(crate) fn take(reply: &[u8]) -> Option<Self> {
        let lines = reply.strip_prefix(b"*2\r\n").unwrap_or(reply).split(|byte| *byte == b'\n');
        let mut numbers =
            lines.map_while(|line| parse_integer(line.strip_prefix(b":")?.trim_ascii_end()));
        let keys = numbers.next()?.unsigned_abs();
        Some(Self { keys, expiring: numbers.next().map_or(0, i64::unsigned_abs) })
    }
}

#[expect(clippy::unnecessary_wraps, reason = "it has the type of all reads")]
fn key_counts<'a>(_: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    reply.array(2);
    reply.count(view.store.len(view.keyspace));
    reply.count(view.store.len_expiring(view.keyspace));
    Ok(())
}

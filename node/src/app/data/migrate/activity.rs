//! Whether clients write to the source.
//!
//! The replication offset cannot tell, because it also moves with pings, messages and expiry. Each
//! of the two counters here has another blind spot, so either one may vouch for a quiet shard.

use std::io;

use driftless_core::command::spec::flag::WRITE;
use driftless_core::command::{lookup, subcommand};
use serde::{Deserialize, Serialize};

use super::shard::Shard;

/// A replica gets the expiry of keys and fields as these commands.
const OF_EXPIRY: [&str; 3] = ["del", "unlink", "hdel"];

/// The counters of a shard at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Activity {
    /// Calls of commands that may write. A worker that polls an empty queue raises it too.
    calls: Option<u64>,
    /// The time of the last save, and the changes since. Each save resets them.
    changes: Option<(u64, u64)>,
}

impl Activity {
    /// Fails if the shard is stale.
    pub(super) fn of(shard: &Shard) -> io::Result<Self> {
        Self::ask(shard).map_err(|error| shard.blame(&error))
    }

    /// Whether the shard shows neither counter.
    pub(super) fn is_hidden(&self) -> bool {
        self.calls.is_none() && self.changes.is_none()
    }

    /// Whether no client has written between two moments.
    pub(super) fn is_same(&self, later: &Self) -> bool {
        self.calls.is_some() && self.calls == later.calls
            || self.changes.is_some() && self.changes == later.changes
    }

    fn ask(shard: &Shard) -> io::Result<Self> {
        let mut contact = shard.contact()?;
        contact.check_fresh()?;
        let is_primary = contact.is_primary();
        let connection = &mut contact.connection;
        let saves = connection.info_if_any("persistence")?;
        let commands = connection.info_if_any("commandstats")?;
        let number = |name: &str| saves.get(name)?.parse().ok();
        let changes = number("rdb_last_save_time").zip(number("rdb_changes_since_last_save"));
        let calls_of = |(name, figures): (&String, &String)| {
            let name = name.strip_prefix("cmdstat_")?;
            let counts = may_write(name) && (is_primary || !OF_EXPIRY.contains(&name));
            let calls = figures.split(',').find_map(|it| it.strip_prefix("calls="))?;
            calls.parse::<u64>().ok().filter(|_| counts)
        };
        let calls = (!commands.is_empty()).then(|| commands.iter().filter_map(calls_of).sum());
        Ok(Self { calls, changes })
    }
}

/// The commands of a script are counted by themselves. An unknown command may be that of a module.
fn may_write(name: &str) -> bool {
    let (name, sub) = name.split_once('|').map_or((name, None), |(name, sub)| (name, Some(sub)));
    let Some(spec) = lookup(name.as_bytes()) else { return true };
    sub.and_then(|sub| subcommand(spec, sub.as_bytes())).unwrap_or(spec).has(WRITE)
}

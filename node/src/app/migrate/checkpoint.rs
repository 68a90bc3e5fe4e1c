//! The key in which the target records how much of the source it has.

use std::io;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::source::{Slots, Source};
use crate::app::resp::{Answer, Connection};

/// Its name, in keyspace 0.
pub(super) const KEY: &str = "driftless:follow";
/// Pause between two looks at a follower that catches up.
const LOOK: Duration = Duration::from_millis(20);
/// A follower that commits nothing for this long is not waited for.
const STALLED: Duration = Duration::from_secs(10);

/// The value of the key, as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    /// The random ID of the writing process, and the number of its transaction. No two
    /// transactions have the same stamp.
    pub(super) stamp: (u64, u64),
    pub(super) source: String,
    /// A shard has no position until its snapshot is loaded.
    pub(super) shards: Vec<(Slots, Option<Position>)>,
    /// Why the keys no longer match the positions.
    pub(super) failure: Option<String>,
    /// Whether the cutover has begun.
    pub(super) is_finished: bool,
}

/// A place between two commands of a replication stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) id: String,
    pub(super) offset: u64,
    /// The database that the stream has selected there.
    pub(super) keyspace: u64,
}

impl Checkpoint {
    /// Reads it, and leaves keyspace 0 selected.
    pub(super) fn read(target: &mut Connection) -> io::Result<Option<Self>> {
        Self::parse(target.ask_all([["SELECT", "0"], ["GET", KEY]])?.pop())
    }

    /// The same, and makes the next transaction depend on it.
    pub(super) fn watch(target: &mut Connection) -> io::Result<Option<Self>> {
        let commands: [&[&str]; 4] =
            [&["UNWATCH"], &["SELECT", "0"], &["WATCH", KEY], &["GET", KEY]];
        Self::parse(target.ask_all(commands)?.pop())
    }

    fn parse(answer: Option<Answer>) -> io::Result<Option<Self>> {
        let Some(Answer::Bulk(json)) = answer else { return Ok(None) };
        serde_json::from_slice(&json)
            .map_err(|_| io::Error::other(format!("the key {KEY} holds no valid checkpoint")))
    }

    /// Waits until the target has all writes that the source has now. Returns `false` if no
    /// follower is getting closer to that.
    pub(super) fn await_source(target: &mut Connection, source: &Source) -> io::Result<bool> {
        for (at, shard) in source.shards.iter().enumerate() {
            let (mut head, mut reached, mut since) = (None, None, Instant::now());
            loop {
                let now = Self::read(target)?.filter(|it| !it.is_finished);
                let Some(now) = now.filter(|_| since.elapsed() < STALLED) else { return Ok(false) };
                let (id, end) = head.take().map_or_else(|| shard.head(), Ok)?;
                let position = now.shards.get(at).and_then(|shard| shard.1.as_ref());
                let offset = position.filter(|it| it.id == id).map(|it| it.offset);
                if offset >= Some(end) {
                    break;
                }
                if offset > reached {
                    (reached, since) = (offset, Instant::now());
                }
                head = Some((id, end));
                sleep(LOOK);
            }
        }
        Ok(true)
    }
}

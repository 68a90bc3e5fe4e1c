//! The key in which the target records how much of the source it has.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::activity::Activity;
use super::evictions::Evictions;
use super::source::{Slots, Source};
use crate::app::connect::resp::{Connection, Reply};

/// Its name, in keyspace 0.
pub(crate) const KEY: &str = "driftless:follow";
/// How the names begin under which large values are built.
pub(super) const TEMPORARY: &str = "driftless:follow:part:";
/// Pause between two looks at a follower that catches up.
const LOOK: Duration = Duration::from_millis(20);
/// The time in which a follower that scans usually copies a changed key.
const MOMENT: Duration = Duration::from_millis(200);
/// A follower that commits nothing for this long is not waited for.
const STALLED: Duration = Duration::from_secs(10);

/// Skipped commands, and uncopied keys of a shard, that the checkpoint names.
pub(super) const MAX_NAMED: usize = 10;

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
    /// Whether it has ended, except that the target may still be marked.
    #[serde(default)]
    pub(super) is_complete: bool,
    /// The counters of the shards when it began.
    #[serde(default)]
    pub(super) activity: Option<Vec<Activity>>,
    /// Whether the source is scanned. A position then has only an ID.
    #[serde(default)]
    pub(super) is_scan: bool,
    #[serde(default)]
    pub(super) skipped: Skipped,
    /// The counters of the source when the migration began.
    #[serde(default)]
    pub(super) evictions: Evictions,
    /// By shard, the first keys that the target lacks because they kept changing during a scan.
    #[serde(default)]
    pub(super) uncopied: BTreeMap<usize, BTreeSet<String>>,
    #[serde(default)]
    pub(super) lost_indexes: LostIndexes,
    /// By shard, the keys that wait for a copy.
    #[serde(default)]
    pub(super) stale: BTreeMap<usize, StaleKeys>,
    /// By shard, the own name of the index that the command at its position drops.
    #[serde(default)]
    pub(super) dropping: BTreeMap<usize, Vec<u8>>,
}

/// Keys that lack writes of the stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StaleKeys {
    /// The offset up to which the target lacks no write.
    pub(super) since: u64,
    /// Each with its keyspace. `None` if they are too many, so that a restart needs a snapshot.
    pub(super) names: Option<Vec<(u64, Vec<u8>)>>,
}

/// The search indexes of the source that the follower could not create.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LostIndexes {
    /// Their names, as messages show them.
    pub(super) names: BTreeSet<String>,
}

/// Commands of the stream that have failed, as they would on a replica of Redis.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Skipped {
    count: u64,
    /// The first ones, with their keys.
    named: Vec<String>,
}

/// Whether a cluster has the keys of a migration that lacks its cutover.
pub(crate) fn is_unfinished(cluster: &mut Connection) -> bool {
    Checkpoint::read(cluster).is_ok_and(|found| found.is_some_and(|it| !it.is_complete))
}

pub(super) fn is_temporary(key: &[u8]) -> bool {
    key.starts_with(TEMPORARY.as_bytes())
}

impl Skipped {
    pub(super) fn add(&mut self, command: String) {
        self.count += 1;
        if self.named.len() < MAX_NAMED && !self.named.contains(&command) {
            self.named.push(command);
        }
    }

    pub(super) fn summary(&self) -> Option<String> {
        let Self { count, named } = self;
        let named = named.join(", ");
        (*count > 0).then(|| {
            format!("the keys of skipped commands may differ. Commands: {count}, first {named}")
        })
    }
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
    /// That of a migration which has copied nothing.
    pub(super) fn new(source: &Source, is_scan: bool) -> Self {
        let shards = source.shards.iter().map(|shard| (shard.slots.clone(), None)).collect();
        let evictions = source.evictions.clone();
        Self { source: source.address.clone(), shards, is_scan, evictions, ..Self::default() }
    }

    pub(super) fn position(&self, shard: usize) -> Option<&Position> {
        self.shards.get(shard)?.1.as_ref()
    }

    /// The position from which another process can go on.
    pub(super) fn resumable(&self, shard: usize) -> Option<&Position> {
        self.position(shard).filter(|_| self.stale.get(&shard).is_none_or(|it| it.names.is_some()))
    }

    pub(super) fn check_shards(&self, source: &Source) -> Result<(), String> {
        let is_same =
            self.shards.iter().map(|it| &it.0).eq(source.shards.iter().map(|it| &it.slots));
        if is_same { Ok(()) } else { Err("the shards of the source have changed".to_owned()) }
    }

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

    fn parse(reply: Option<Reply>) -> io::Result<Option<Self>> {
        let Some(Reply::Bulk(json)) = reply else { return Ok(None) };
        serde_json::from_slice(&json)
            .map_err(|_| io::Error::other(format!("the key {KEY} holds no valid checkpoint")))
    }

    /// Waits until the target has all writes that the source has now. Returns `false` if no
    /// follower is getting closer to that. A scan has no offsets, so it only gets a moment.
    pub(super) fn await_source(target: &mut Connection, source: &Source) -> io::Result<bool> {
        for (at, shard) in source.shards.iter().enumerate() {
            let mut head = None;
            let mut reached = None;
            let mut since = Instant::now();
            loop {
                let now = Self::read(target)?.filter(|it| !it.is_finished);
                let Some(now) = now.filter(|_| since.elapsed() < STALLED) else { return Ok(false) };
                if now.is_scan {
                    sleep(MOMENT);
                    return Ok(now.shards.iter().all(|shard| shard.1.is_some()));
                }
                let (id, end) = head.take().map_or_else(|| shard.head(), Ok)?;
                let offset = now.position(at).filter(|it| it.id == id).map(|it| it.offset);
                let offset = offset.map(|it| now.stale.get(&at).map_or(it, |stale| stale.since));
                if offset >= Some(end) {
                    break;
                }
                if offset > reached {
                    reached = offset;
                    since = Instant::now();
                }
                head = Some((id, end));
                sleep(LOOK);
            }
        }
        Ok(true)
    }
}

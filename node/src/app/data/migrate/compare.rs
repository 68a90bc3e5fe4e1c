//! `driftless compare`: finds the keys, functions and indexes in which source and target differ.
//!
//! It scans both sides, and holds one page of digests and one batch of values at a time. While a
//! follower is at work, a key that differs is read again after the follower has caught up.

use std::collections::BTreeSet;
use std::io;

use driftless::indexes::{Index, UNNAMED, shown};
use driftless_core::ids::KEYSPACES;

use super::checkpoint::{Checkpoint, KEY, is_temporary};
use super::choose_target;
use super::contents::{databases, libraries};
use super::source::{Source, SourceFlags};
use crate::app::connect::naming::ClusterFlags;
use crate::app::connect::resp::Words;
use crate::app::connect::resp::{Connection, Reply};
use crate::app::data::indexes::{self, Listing, Skips, named};
use crate::app::data::progress::{Progress, Unit};
use crate::app::data::reader::Reader;
use crate::app::data::reader::digest::{self, Found, difference};
use crate::app::data::replay::{self};
use crate::app::process::Failure;

/// How often a key that differs is read again.
const RECHECKS: usize = 3;
/// Differences that are shown, and the bytes of each key.
const MAX_SHOWN: u64 = 20;
const SHOWN_BYTES: usize = 100;

/// The two sides.
#[derive(Debug, clap::Args)]
pub(crate) struct Compare {
    /// Show this help
    #[arg(long, action = clap::ArgAction::Help)]
    help: Option<bool>,
    /// The other server, any node of its cluster, or a Sentinel: host:port, or a redis:// or
    /// rediss:// URI
    source: String,
    #[command(flatten)]
    flags: SourceFlags,
    #[command(flatten)]
    skips: Skips,
    #[command(flatten)]
    target: ClusterFlags,
}

/// Fails unless both sides are equal.
pub(crate) fn run(wanted: &Compare) -> Result<(), Failure> {
    let server = choose_target(&wanted.target)?;
    let source = Source::discover(&wanted.source, &wanted.flags)?;
    source.check_fresh()?;
    let at_target = |error| server.blame("target", &error);
    let mut connection = server.connect().map_err(at_target)?;
    let checkpoint = Checkpoint::read(&mut connection).map_err(at_target)?;
    let is_following = Checkpoint::await_source(&mut connection, &source)?;
    if !is_following && checkpoint.as_ref().is_some_and(|it| !it.is_finished) {
        eprintln!("Warning: the follower is not running, or has not copied all keys yet");
    }
    let is_postponed = checkpoint.is_some_and(|it| !it.is_complete && !it.is_scan);
    let mut comparison = Comparison {
        source: &source,
        skips: &wanted.skips,
        target: Side::new("the target", connection, is_postponed).map_err(at_target)?,
        is_following,
        progress: Progress::new("comparing", Unit::Keys, "the servers"),
        keys: 0,
        differences: 0,
    };
    comparison.all()?;
    comparison.progress.end();
    source.check_fresh()?;
    let Comparison { keys, differences, .. } = comparison;
    let evicted = source.evictions.remark(&source.shards, "meanwhile")?;
    if differences > 0 {
        return Err(format!(
            "the sides differ. Keys: {keys}. Differences: {differences}.{evicted}"
        )
        .into());
    }
    say!("Both sides are equal. Keys: {keys}.{evicted}");
    Ok(())
}

struct Comparison<'a> {
    source: &'a Source,
    skips: &'a Skips,
    target: Side,
    is_following: bool,
    progress: Progress,
    keys: u64,
    differences: u64,
}

impl Comparison<'_> {
    fn all(&mut self) -> io::Result<()> {
        self.indexes()?;
        let mut wanted = BTreeSet::new();
        for at in 0..self.source.shards.len() {
            let shard = &mut self.open(at)?;
            wanted.extend(libraries(&mut shard.connection)?);
            for keyspace in databases(&mut shard.connection)?.into_keys() {
                if keyspace < u64::from(KEYSPACES) {
                    self.keys_of_source(shard, keyspace)?;
                } else {
                    self.note(&replay::no_keyspace(keyspace));
                }
            }
        }
        if libraries(&mut self.target.connection)? != wanted {
            self.note("the function libraries differ");
        }
        let shards = (0..self.source.shards.len()).map(|at| self.open(at));
        let mut shards = shards.collect::<io::Result<Vec<_>>>()?;
        (0..KEYSPACES).try_for_each(|keyspace| self.keys_of_target(&mut shards, keyspace.into()))
    }

    /// The target may have any indexes if the source has no search.
    fn indexes(&mut self) -> io::Result<()> {
        let mut wanted = Listing::Absent;
        for at in 0..self.source.shards.len() {
            wanted = wanted.plus(indexes::list_of_source(&mut self.open(at)?.connection)?);
        }
        let Listing::Shown(wanted) = wanted else { return Ok(()) };
        let found = match indexes::list(&mut self.target.connection)? {
            Listing::Forbidden(_) if wanted.is_empty() => return Ok(()),
            Listing::Forbidden(why) => {
                self.note_uncompared(&Index::unnamed(&why));
                return Ok(());
            }
            found => found.into_known(),
        };
        for index in &wanted {
            let title = index.title();
            match named(&found, &index.name) {
                _ if index.definition.is_err() => self.note_uncompared(index),
                None if self.skips.has(&shown(&index.name)) => (),
                None => self.note(&format!("{title}: the target lacks it")),
                Some(copy) if copy.definition.is_err() => self.note_uncompared(copy),
                Some(copy) if copy.is_like(index) => {
                    if index.aliases.is_some() && index.aliases != copy.aliases {
                        self.note(&format!("{title}: the aliases differ"));
                    }
                    self.refused_keys(index)?;
                }
                Some(_) => self.note(&format!("{title}: the definitions differ")),
            }
        }
        if named(&wanted, UNNAMED.as_bytes()).is_none() {
            for index in found.iter().filter(|index| named(&wanted, &index.name).is_none()) {
                self.note(&format!("{}: {}", index.title(), digest::ONLY_TARGET));
            }
        }
        Ok(())
    }

    /// The target may refuse keys that the source has indexed, such as those with a huge text.
    fn refused_keys(&mut self, index: &Index) -> io::Result<()> {
        let mut further = indexes::failures(&mut self.target.connection, &index.name)?;
        for at in 0..self.source.shards.len() {
            let of_shard = indexes::failures(&mut self.open(at)?.connection, &index.name)?;
            further = further.saturating_sub(of_shard);
        }
        if further > 0 && !self.skips.has(&shown(&index.name)) {
            self.note(&format!(
                "{}: keys that only the target leaves out: {further}",
                index.title()
            ));
        }
        Ok(())
    }

    /// An index that cannot be read in full is a difference, unless the operator does without it.
    fn note_uncompared(&mut self, index: &Index) {
        match self.skips.check(std::slice::from_ref(index)) {
            Ok(()) => self.progress.say(&format!("Warning: skips {}", index.title())),
            Err(error) => self.note(&error.to_string()),
        }
    }

    fn open(&self, at: usize) -> io::Result<Side> {
        let shard = &self.source.shards[at];
        let name = format!("source {}", shard.address());
        let side = shard.contact().and_then(|it| Side::new(&name, it.connection, false));
        side.map_err(|error| shard.blame(&error))
    }

    fn keys_of_source(&mut self, shard: &mut Side, keyspace: u64) -> io::Result<()> {
        let mut cursor = Some("0".to_owned());
        while let Some(from) = cursor {
            let keys;
            (cursor, keys) = shard.reader.scan(&mut shard.connection, keyspace, &from)?;
            self.keys += keys.len() as u64;
            self.progress.advance(keys.len() as u64);
            self.compare(shard, keyspace, keys)?;
        }
        Ok(())
    }

    /// Finds the keys that only the target has.
    fn keys_of_target(&mut self, shards: &mut [Side], keyspace: u64) -> io::Result<()> {
        let mut cursor = Some("0".to_owned());
        while let Some(from) = cursor {
            let mut keys;
            (cursor, keys) = self.target.connection.scan(keyspace, &from)?;
            self.progress.advance(keys.len() as u64);
            keys.retain(|key| (keyspace != 0 || key != KEY.as_bytes()) && !is_temporary(key));
            for (side, shard) in shards.iter_mut().zip(&self.source.shards) {
                if keys.is_empty() || !side.has_keyspace(keyspace)? {
                    continue;
                }
                let own: Words = keys.extract_if(.., |key| shard.slots.has(key)).collect();
                let found = side.connection.ask_all(own.iter().map(|it| [b"EXISTS", &it[..]]))?;
                let missing = own.into_iter().zip(found).filter(|it| it.1 == Reply::Integer(0));
                self.compare(side, keyspace, missing.map(|it| it.0).collect())?;
            }
            for key in keys {
                self.note_key(keyspace, &key, digest::ONLY_TARGET);
            }
        }
        Ok(())
    }

    fn compare(&mut self, shard: &mut Side, keyspace: u64, mut keys: Words) -> io::Result<()> {
        for round in 0..=RECHECKS {
            if keys.is_empty() {
                break;
            }
            let wanted = shard.digests(keyspace, &keys)?;
            if round > 0 && self.is_following && self.differences < MAX_SHOWN {
                self.is_following =
                    Checkpoint::await_source(&mut self.target.connection, self.source)?;
            }
            let found = self.target.digests(keyspace, &keys)?;
            for (key, (wanted, found)) in
                std::mem::take(&mut keys).into_iter().zip(wanted.iter().zip(&found))
            {
                match difference(wanted, found) {
                    Some(what) if round == RECHECKS => self.note_key(keyspace, &key, &what),
                    Some(_) => keys.push(key),
                    None => (),
                }
            }
        }
        Ok(())
    }

    fn note_key(&mut self, keyspace: u64, key: &[u8], what: &str) {
        let key = key[..key.len().min(SHOWN_BYTES)].escape_ascii();
        self.note(&format!("keyspace {keyspace}, \"{key}\": {what}"));
    }

    fn note(&mut self, difference: &str) {
        self.differences += 1;
        if self.differences <= MAX_SHOWN {
            self.progress.say(difference);
        }
    }
}

/// A server whose keys are read.
struct Side {
    connection: Connection,
    reader: Reader,
    is_postponed: bool,
}

impl Side {
    fn new(name: &str, mut connection: Connection, is_postponed: bool) -> io::Result<Self> {
        let mut reader = Reader::new(name);
        reader.greet(&mut connection)?;
        Ok(Self { connection, reader, is_postponed })
    }

    /// Selects a keyspace, if the server has it.
    fn has_keyspace(&mut self, keyspace: u64) -> io::Result<bool> {
        let reply = self.connection.call(&["SELECT", &keyspace.to_string()])?;
        Ok(!matches!(reply, Reply::Error(_)))
    }

    fn digests(&mut self, keyspace: u64, keys: &[Vec<u8>]) -> io::Result<Vec<Found>> {
        self.reader.digests(&mut self.connection, keyspace, keys, self.is_postponed)
    }
}

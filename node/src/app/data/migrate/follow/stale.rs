//! Copies a whole document if a write of the stream may have another effect in the target.
//!
//! Such a write is not applied, and makes its key *stale*. The follower asks the source for the
//! key and for the offset of its stream, in one transaction. It stores that copy when it has
//! reached this offset. Until then it skips the writes that use the key, and their keys become
//! stale.
//!
//! **Invariant: a copy enters the target at exactly the offset at which it was read.** So it holds
//! each earlier write, and no later one.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::time::{Duration, Instant};

use driftless::documents::{self, Effect};
use driftless_core::command::spec::access::RO;
use driftless_core::resp::ArgsBuffer;
use driftless_core::{Keyspace, command};

use super::write::shown;
use crate::app::connect::resp::Connection;
use crate::app::connect::resp::Words;
use crate::app::data::migrate::checkpoint::{Checkpoint, MAX_NAMED, StaleKeys};
use crate::app::data::migrate::shard::Shard;
use crate::app::data::migrate::{RETRY, is_transient};
use crate::app::data::reader::{Dump, Reader, Value};
use crate::app::data::replay::{self};

/// The bytes of names that the checkpoint lists. Each transaction writes it.
const NOTED_BYTES: usize = 8 << 10;
/// The bytes of copies that wait for their offset, beyond which no more are read.
const HELD_BYTES: usize = 32 << 20;
/// The keys of one pipeline, whose replies take memory in the source, and those of one round.
const KEYS_AT_ONCE: usize = 8;
const KEYS_OF_ROUND: usize = 256;
/// The shortest pause between two rounds, so that a key that keeps changing spares the source.
const PAUSE: Duration = Duration::from_millis(20);

const RIGHTS: &str = "+dump +pexpiretime +pttl +multi +exec +select ~*";

/// A keyspace, and the name of a key.
type Key = (u64, Vec<u8>);

/// The stale keys of a shard.
#[derive(Debug, Default)]
pub(super) struct Stale {
    /// Each with the offset before the first write that it lacks.
    keys: BTreeMap<Key, u64>,
    /// Those that have no copy yet, and the copies by their offsets.
    waiting: VecDeque<Key>,
    copies: VecDeque<Fresh>,
    /// Keys whose copies are in the batch. A part of that batch may be committed without them.
    mended: Vec<(Key, u64)>,
    source: Option<(Connection, Reader)>,
    next_round: Option<Instant>,
}

/// A key as the source had it at a replication ID and offset.
#[derive(Debug)]
struct Fresh {
    key: Key,
    at: (String, u64),
    dump: Option<Dump>,
}

impl Stale {
    /// Goes on with the keys that another process has noted.
    pub(super) fn resume(noted: Option<&StaleKeys>) -> Self {
        let mut stale = Self::default();
        if let Some(StaleKeys { since, names: Some(names) }) = noted {
            for key in names {
                stale.add(key.clone(), *since);
            }
        }
        stale
    }

    /// Whether a command of the stream must be skipped. Its keys are stale then. It begins at
    /// `offset`.
    pub(super) fn absorbs(&mut self, words: &[&[u8]], keyspace: u64, offset: u64) -> bool {
        if Effect::of(words).is_some_and(|effect| effect != Effect::Same) {
            return self.add_documents(words, keyspace, offset);
        }
        !self.keys.is_empty() && self.spreads(words, keyspace, offset)
    }

    /// Makes the keys of a command stale, if it is one on documents.
    pub(super) fn add_documents(&mut self, words: &[&[u8]], keyspace: u64, offset: u64) -> bool {
        let Some(names) = documents::keys(words) else { return false };
        for name in names {
            self.add((keyspace, name.to_vec()), offset);
        }
        true
    }

    /// Whether a command uses a stale key. The keys that it writes are stale then.
    pub(super) fn spreads(&mut self, words: &[&[u8]], keyspace: u64, offset: u64) -> bool {
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, words);
        let Ok(spec) = command::resolve(&args) else { return false };
        match spec.name {
            // These treat each key alone, and do not read it.
            "del" | "unlink" | "mset" => return false,
            "swapdb" => {
                self.swap([1, 2].map(|at| replay::number(words[at])), offset);
                return false;
            }
            _ => (),
        }
        // The one argument of MOVE names two keys.
        let named = command::keys_of(spec, &args, Keyspace(keyspace as u8));
        let named = named.zip(spec.keys_in(&args).cycle()).map(|(key, (_, place))| {
            ((u64::from(key.keyspace.0), key.name.to_vec()), place.access & RO == 0)
        });
        let named: Vec<_> = named.collect();
        let uses_stale = named.iter().any(|(key, _)| self.keys.contains_key(key));
        for (key, _) in named.into_iter().filter(|(_, is_written)| uses_stale && *is_written) {
            self.add(key, offset);
        }
        uses_stale
    }

    /// Reads some keys from the source, if it is time. It tries again after an outage.
    pub(super) fn fetch(&mut self, shard: &Shard) -> io::Result<()> {
        let begun = Instant::now();
        if self.waiting.is_empty() || self.next_round.is_some_and(|at| begun < at) {
            return Ok(());
        }
        let pause = match self.round(shard) {
            Ok(()) => PAUSE.max(begun.elapsed()),
            Err(error) if is_transient(&error) => RETRY,
            Err(error) => {
                let key = self.waiting.front().map_or_default(|(_, name)| shown(name));
                return Err(shard.blame(&io::Error::other(format!(
                    "a write of the document \"{key}\" may have another effect in Driftless, and \
                     copying it fails: {error}. The user of the source needs {RIGHTS}"
                ))));
            }
        };
        self.next_round = Some(Instant::now() + pause);
        Ok(())
    }

    /// The keyspace and the command of the next copy that belongs at this ID and offset.
    pub(super) fn next_due(&mut self, (id, offset): &(String, u64)) -> Option<(u64, Words)> {
        loop {
            let is_over = |copy: &mut Fresh| copy.at.0 != *id || copy.at.1 <= *offset;
            let Fresh { key, at, dump } = self.copies.pop_front_if(is_over)?;
            if at.0 != *id || at.1 != *offset {
                // It is from another history, or from a server that lags.
                self.source = None;
                self.waiting.push_back(key);
                continue;
            }
            let words = match dump {
                Some(Dump { payload, expires_at }) => {
                    let time = expires_at.map_or(0, |at| at.max(1)).to_string();
                    replay::owned(&[
                        b"RESTORE",
                        &key.1,
                        time.as_bytes(),
                        &payload,
                        b"REPLACE",
                        b"ABSTTL",
                    ])
                }
                None => replay::owned(&[b"DEL", &key.1]),
            };
            self.mended.extend(self.keys.remove_entry(&key));
            return Some((key.0, words));
        }
    }

    /// What the checkpoint has to list with the next commit.
    pub(super) fn note(&self) -> Option<StaleKeys> {
        let all = || self.keys.iter().chain(self.mended.iter().map(|(key, since)| (key, since)));
        let since = *all().map(|(_, since)| since).min()?;
        let bytes: usize = all().map(|(key, _)| size_of::<u64>() + key.1.len()).sum();
        let names = (bytes <= NOTED_BYTES).then(|| all().map(|(key, _)| key.clone()).collect());
        Some(StaleKeys { since, names })
    }

    /// The batch is committed. Returns whether it had copies.
    pub(super) fn forget_mended(&mut self) -> bool {
        !std::mem::take(&mut self.mended).is_empty()
    }

    fn add(&mut self, key: Key, offset: u64) {
        if !self.keys.contains_key(&key) {
            self.keys.insert(key.clone(), offset);
            self.waiting.push_back(key);
        }
    }

    /// The stale keys of two keyspaces change places.
    fn swap(&mut self, keyspaces: [Option<u64>; 2], offset: u64) {
        let [Some(one), Some(other)] = keyspaces else { return };
        let moved = self.keys.keys().filter(|(keyspace, _)| [one, other].contains(keyspace));
        let moved = moved.map(|(keyspace, name)| (one + other - keyspace, name.clone()));
        for key in moved.collect::<Vec<_>>() {
            self.add(key, offset);
        }
    }

    fn round(&mut self, shard: &Shard) -> io::Result<()> {
        let (mut connection, reader) = self.source.take().map_or_else(|| open(shard), Ok)?;
        let bytes =
            |copy: &Fresh| size_of::<Fresh>() + copy.dump.as_ref().map_or(0, |it| it.payload.len());
        let mut held: usize = self.copies.iter().map(bytes).sum();
        for _ in 0..KEYS_OF_ROUND / KEYS_AT_ONCE {
            if self.waiting.is_empty() || held >= HELD_BYTES {
                break;
            }
            let keys: Vec<_> = self.waiting.iter().take(KEYS_AT_ONCE).cloned().collect();
            let found = reader.read_with_offsets(&mut connection, &keys)?;
            for (key, (value, at)) in keys.into_iter().zip(found) {
                let dump = match value {
                    Value::Present(dump) => Some(dump),
                    Value::Missing => None,
                    Value::Unreadable(why) => return Err(io::Error::other(why)),
                    Value::Changed => unreachable!("it is read in one reply"),
                };
                let copy = Fresh { key, at, dump };
                held += bytes(&copy);
                self.copies.push_back(copy);
                self.waiting.pop_front();
            }
        }
        self.source = Some((connection, reader));
        Ok(())
    }
}

fn open(shard: &Shard) -> io::Result<(Connection, Reader)> {
    let mut connection = shard.contact()?.connection;
    let mut reader = Reader::new(&shard.address());
    reader.greet(&mut connection)?;
    Ok((connection, reader))
}

/// A sentence about the keys that were still stale at a cutover without a source.
pub(super) fn loss(checkpoint: &Checkpoint) -> Option<String> {
    checkpoint.stale.first_key_value()?;
    let names = checkpoint.stale.values().flat_map(|it| &it.names).flatten().take(MAX_NAMED);
    let names = names.map(|(_, name)| format!(" \"{}\"", shown(name))).collect::<Vec<_>>().concat();
    Some(format!("some documents lack their last writes:{names}").trim_end_matches(':').to_owned())
}

//! Excerpts: snapshots of the few keys that a batch names in a partition. They come with the first
//! round, and stand in for replicas that the coordinator lacks.
//!
//! **Invariant: an excerpt gets only calls whose keys it covers.** Any other key would seem to be
//! missing there.
//!
//! The words of the call are `most bytes u32`, then `keyspace u8 | name` for each key. Its result
//! is `quota u32 | snapshot chunk`, or nothing if the keys are too large.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_short, put_u8, put_u32};
use crate::command::across::call::{Action, Call, take_keyspace};
use crate::command::across::rounds::{Calls, Rounds};
use crate::command::long::keys_of;
use crate::config::EngineConfig;
use crate::ids::{KEYSPACES, Key, Keyspace, PartitionId};
use crate::placement::Partitioning;
use crate::resp::{ArgsBuffer, Proto};
use crate::store::{KeySet, Store};

/// The most bytes of an excerpt. All together get at most an eighth of the limit of their batch.
const MAX_BYTES: usize = 16 << 10;
/// The most bytes that a draft may add to it, since they are not on the node that grants them.
const MAX_QUOTA: usize = 128 << 10;

/// The excerpts for which an attempt has asked.
#[derive(Debug, Default)]
pub(super) struct Excerpts(BTreeMap<PartitionId, (KeySet, Calls)>);

/// Some frozen keys of a participant.
#[derive(Debug)]
pub(crate) struct Excerpt {
    pub(crate) store: Store,
    /// The bytes that a draft may store.
    pub(crate) quota: usize,
    keys: KeySet,
    partition: PartitionId,
    partitioning: Partitioning,
}

impl Excerpts {
    /// Adds the calls to the first round, as far as they have room.
    pub(super) fn ask(wanted: BTreeMap<PartitionId, KeySet>, rounds: &mut Rounds) -> Self {
        let free = rounds.terms.max.saturating_sub(rounds.bytes);
        let max = MAX_BYTES.min(free / 8 / wanted.len().max(1));
        let mut asked = BTreeMap::new();
        for (id, mut keys) in wanted {
            // COPY may name a keyspace out of range. Such a call goes to the leader, and fails.
            keys.retain(|(keyspace, _)| keyspace.0 < KEYSPACES);
            let words = &mut Vec::new();
            put_u32(words, max as u32);
            for (keyspace, name) in &keys {
                put_u8(words, keyspace.0);
                put_short(words, name);
            }
            if words.len() < max {
                let action = Action::Excerpt;
                let keyspace = Keyspace(0);
                let proto = Proto::Resp2;
                let call = Call { action, is_of_0_8: false, keyspace, proto, words, copies: &[] };
                asked.insert(id, (keys, rounds.collect(|rounds| rounds.add(id, &call, false))));
            }
        }
        assert!(!rounds.is_too_large(), "a round that leaves has all its calls");
        Self(asked)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Loads the excerpt of a participant, once, after the first round.
    pub(super) fn take(
        &mut self,
        partition: PartitionId,
        rounds: &mut Rounds,
        config: &EngineConfig,
    ) -> Option<Excerpt> {
        let (keys, calls) = core::mem::take(self.0.get_mut(&partition)?);
        let result = rounds.take_results(&calls)?.pop()?;
        let mut reader = Reader::new(&result);
        let quota = reader.u32().ok()? as usize;
        let mut store = Store::of_engine(config);
        store.load_chunk(reader.rest()).ok()?;
        let is_whole = store.is_loaded() && store.has_locks();
        let partitioning = rounds.terms.partitioning;
        is_whole.then_some(Excerpt { store, quota, keys, partition, partitioning })
    }
}

impl Excerpt {
    /// Whether it has all that some calls need of its partition.
    pub(crate) fn covers(&self, calls: &[u8]) -> bool {
        let mut buffer = ArgsBuffer::default();
        let has = |key: Key<'_>| {
            self.keys.contains(&(key.keyspace, key.name.to_vec()))
                || self.partitioning.home_of(key) != self.partition
        };
        Call::each(calls).all(|call| {
            if call.needs_store() || call.action == Action::Search {
                false
            } else if call.action.has_command() {
                let command = call.command(&mut buffer);
                command.is_ok_and(|it| keys_of(it.spec, &it.args, it.keyspace).all(has))
            } else {
                call.key(&mut buffer).is_ok_and(has)
            }
        })
    }
}

/// Appends the result of a call with these words.
pub(super) fn make(
    words: &[u8],
    store: &Store,
    quota: usize,
    result: &mut Vec<u8>,
) -> Result<(), Malformed> {
    let (max, keys) = parse(words)?;
    if let Some(chunk) = store.excerpt(&keys, max.min(MAX_BYTES)) {
        put_u32(result, quota.min(MAX_QUOTA) as u32);
        result.extend_from_slice(&chunk);
    }
    Ok(())
}

/// The most bytes and the keys in the words of a call.
pub(super) fn parse(words: &[u8]) -> Result<(usize, Vec<Key<'_>>), Malformed> {
    let mut reader = Reader::new(words);
    let max = reader.u32()? as usize;
    let mut keys = Vec::new();
    while !reader.is_empty() {
        keys.push(Key { keyspace: take_keyspace(&mut reader)?, name: reader.short()? });
    }
    Ok((max, keys))
}

//! **`UndoIsExact`**: an undo yields exactly the keys, values and deadlines that its flushes took
//! from the model. With all files of a settled cluster it finds the last flush, and does not fail.
//!
//! Finds: `UndoForgetsBurst`, `UndoOrdersByTime`.

use std::fmt;
use std::ops::RangeInclusive;

use driftless_core::offline::WhichFlush;
use driftless_core::{Index, PartitionId, Term};

use super::AsModelled;
use super::log::Log;
use super::observers::{differences, show_key, show_value};
use super::state::Effect;
use crate::check::model::database::{Database, Expected};
use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;

/// The name in violations.
pub(crate) const NAME: &str = "UndoIsExact";

/// An attempt to undo the last flush of a keyspace.
#[derive(Debug)]
pub(crate) struct Undo {
    pub(crate) keyspace: u8,
    /// `Err` has the reason that it gives.
    pub(crate) shares: Result<Vec<Share>, String>,
    /// Whether it had every file that was ever written, and no write was under way.
    pub(crate) knows_all: bool,
    /// The partitions that no node has held all the time.
    pub(crate) moved: Vec<PartitionId>,
}

impl fmt::Display for Undo {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "an undo of keyspace {} ", self.keyspace)?;
        match &self.shares {
            Ok(shares) => {
                let keys = shares.iter().flat_map(|share| share.keys.iter());
                let count = keys.filter(|(place, _)| place.0 == self.keyspace).count();
                write!(out, "has {count} keys")
            }
            Err(why) => write!(out, "fails with {why}"),
        }
    }
}

/// What an undo has rebuilt of one partition.
#[derive(Debug)]
pub(crate) struct Share {
    pub(crate) partition: PartitionId,
    pub(crate) entries: RangeInclusive<Index>,
    /// The term of the last of those entries.
    pub(crate) term: Term,
    pub(crate) keys: Database,
}

/// A flush that the model has carried out.
struct Flush<'a> {
    index: Index,
    before: &'a Database,
    /// The time of the log.
    now: i64,
    is_unsure: bool,
    /// No log shows a flush within a script.
    is_in_script: bool,
}

impl AsModelled {
    /// Judges an undo, once the fate of its entries is known.
    pub(crate) fn judge_undo(&self, undo: &Undo) -> Result<(), String> {
        let is_followed = |log: &Log| !log.is_lost && !log.has_lost_writes;
        if Excuse::LogNotFollowed.count_if(!self.logs.values().all(is_followed)) {
            return Ok(());
        }
        if undo.knows_all {
            self.finds_last_flush(undo)?;
        }
        let mut shares = undo.shares.iter().flatten();
        shares.try_for_each(|share| self.has_flushed_keys(undo.keyspace, share))
    }

    fn finds_last_flush(&self, undo: &Undo) -> Result<(), String> {
        let (serving, _) = self.partitionings.last().expect("there is a first one");
        for id in serving.each_partition() {
            let logged = flushes(&self.logs[&id], undo.keyspace).filter(|it| !it.is_in_script);
            let mut logged: Vec<_> = logged.collect();
            let Some(Flush { index, now, .. }) = logged.pop() else { continue };
            let is_burst = logged.last().is_some_and(|it| now - it.now <= WhichFlush::BURST_MS);
            let is_spread = is_burst && undo.moved.contains(&id);
            if Excuse::BurstOutlivedReplicas.count_if(undo.shares.is_err() && is_spread) {
                return Ok(());
            }
            let flush = format!("p{} has one at index {}", id.0, index.0);
            let shares = undo.shares.as_ref();
            let shares = shares.map_err(|why| format!("an undo fails with {why}; {flush}"))?;
            if !shares.iter().any(|it| it.partition == id && *it.entries.end() >= index) {
                return Err(format!("an undo misses the last flush; {flush}"));
            }
        }
        Ok(())
    }

    fn has_flushed_keys(&self, keyspace: u8, share: &Share) -> Result<(), String> {
        let log = self.logs.get(&share.partition);
        let Some(log) = log.filter(|it| it.term_at(*share.entries.end()) == Some(share.term))
        else {
            Excuse::ExportedStateUnseen.count();
            return Ok(());
        };
        let mut right = Database::default();
        let mut has = share.keys.clone();
        for flush in flushes(log, keyspace).filter(|it| share.entries.contains(&it.index)) {
            if Excuse::KeysUnsure.count_if(flush.is_unsure) {
                return Ok(());
            }
            // Of a key that is flushed twice, the first value counts, unless it has expired.
            right.expire(flush.now);
            let taken = flush.before.iter().filter(|(place, _)| place.0 == keyspace);
            for (place, item) in taken {
                if right.get(place).is_none() {
                    right.put(place.clone(), Some(item.clone()));
                }
            }
        }
        // No restore brings back a key that has expired.
        let last = flushes(log, keyspace).filter(|it| share.entries.contains(&it.index)).last();
        let now = last.map_or(0, |it| it.now);
        has.expire(now);
        right.expire(now);
        Rare::UndoCompared.count_if(right.iter().next().is_some());
        let Some(place) = differences(&has, &right).find(|it| it.0 == keyspace) else {
            return Ok(());
        };
        Err(format!(
            "an undo has other keys than its flush took; in p{} up to index {}, {} holds {}, but \
             should hold {}",
            share.partition.0,
            share.entries.end().0,
            show_key(place),
            show_value(&has, place),
            show_value(&right, place),
        ))
    }
}

/// The flushes of a keyspace in the order of a log.
fn flushes(log: &Log, keyspace: u8) -> impl Iterator<Item = Flush<'_>> {
    log.each_write().flat_map(move |write| {
        let empties = move |it: &&Effect| match it.request.spec.name {
            _ if it.reply != Expected::OK => false,
            "flushdb" => it.request.keyspace == keyspace,
            name => name == "flushall",
        };
        write.effects.iter().filter(empties).map(move |effect| Flush {
            index: write.index,
            before: &effect.before,
            now: effect.now,
            is_unsure: write.state.is_unsure,
            is_in_script: write.work.requests.iter().all(|it| it.words != effect.request.words),
        })
    })
}

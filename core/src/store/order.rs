//! Walks in orders that are equal on all replicas: by the hashes of names, and by deadlines.

use alloc::vec::Vec;

use crate::effort;
use crate::ids::{Key, Keyspace};
use crate::store::deadline::Deadline;
use crate::store::hash::Hasher;
use crate::store::slots::{from_prefix_number, prefix_number};
use crate::store::{Items, Store, Value};
use crate::time::WallTime;

/// A key, or a field of a hash, whose deadline has passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Due {
    pub(crate) keyspace: Keyspace,
    pub(crate) name: Vec<u8>,
    pub(crate) field: Option<Vec<u8>>,
    pub(crate) at: WallTime,
}

/// The hashes whose fields [`Store::overdue`] counts. With more, it assumes the most.
const HASHES_COUNTED: usize = 64;

impl Store {
    /// Bits of the cursor of a key.
    pub(crate) const CURSOR_BITS: u32 = prefix_number(u64::MAX).count_ones();

    /// The cursor at which a scan visits a key, whether it exists or not.
    #[inline]
    pub(crate) fn cursor_of(&self, key: Key<'_>) -> u64 {
        let hasher = match self.table(key.keyspace) {
            Some(table) => table.hasher,
            None => Hasher::new(self.tables[0].layout.seed, key.keyspace),
        };
        prefix_number(hasher.hash_key(key.name))
    }

    /// The keys of a keyspace from a cursor on, each with its cursor. Several may have the same.
    pub(crate) fn keys_from(
        &self,
        keyspace: Keyspace,
        cursor: u64,
    ) -> impl Iterator<Item = (u64, &[u8], Value<'_>)> {
        let start = from_prefix_number(cursor);
        let segment = move |hash| self.table(keyspace)?.directory.segment(hash);
        let segments = core::iter::successors(segment(start), move |last| {
            segment(last.last().checked_add(1)?)
        });
        segments.flat_map(move |segment| {
            segment.slots().starting_at(start.max(segment.first)).map(move |slot| {
                effort::visit();
                let entry = segment.entry(slot.offset);
                (prefix_number(slot.hash), entry.key, entry.to_value())
            })
        })
    }

    /// The items of a set or hash from a cursor on, each with its cursor. The order is the same
    /// whether they are packed or not.
    pub(crate) fn items_from<'a>(
        &self,
        items: Items<'a>,
        cursor: u64,
    ) -> impl Iterator<Item = (u64, &'a [u8])> + use<'a> {
        items.by_hash(self.tables[0].layout.seed, cursor)
    }

    /// An upper estimate of the keys and fields that have ended at `now`, up to `max`.
    pub(crate) fn overdue(&self, now: WallTime, max: usize) -> usize {
        let now = Deadline::new(Some(now));
        let mut count = 0;
        for table in &self.tables {
            count += table.overdue_keys(now, max.saturating_sub(count));
            for (number, fields) in table.overdue_hashes(now).enumerate() {
                count += fields;
                if count >= max || number == HASHES_COUNTED {
                    return max;
                }
            }
        }
        count
    }

    /// The key or field with the earliest deadline, if that is before `time`.
    pub(crate) fn first_due(&self, time: WallTime) -> Option<Due> {
        let tables = (0..).map(Keyspace).zip(&self.tables);
        let firsts =
            tables.filter_map(|(keyspace, table)| Some((table.first_deadline()?, keyspace)));
        let (first, keyspace) = firsts.min()?;
        let at = first.0.time().filter(|at| *at < time)?;
        let entry = self.table(keyspace)?.first_ended(first);
        let fields = entry.to_value().items(super::Type::Hash).ok();
        let fields = fields.filter(|_| entry.deadline != first.0);
        let field = fields.and_then(|fields| fields.ended(at, 1).pop());
        Some(Due { keyspace, name: entry.key.to_vec(), field, at })
    }
}

//! How many entries a group has read, and how far it lags behind.
//!
//! The ranks of the tree would tell the lag exactly. But clients see the count of read entries too,
//! and set it. So both follow the rules of Redis, and are unknown where XDEL has left a gap.

use crate::store::{ConsumerGroup, Stream, StreamHead, StreamId};

/// The facts of a stream from which these numbers follow.
#[derive(Clone, Copy, Debug)]
pub(in crate::command) struct Counts {
    head: StreamHead,
    len: u64,
    first_id: StreamId,
}

impl Counts {
    pub(in crate::command) fn of(stream: Stream<'_>) -> Self {
        let first_id = stream.first_id().unwrap_or_default();
        Self { head: stream.head(), len: stream.len() as u64, first_id }
    }

    /// A group reads the next entry.
    pub(super) fn advance(&self, group: &mut ConsumerGroup, id: StreamId) {
        let is_next = group.last_id >= self.first_id && !self.has_gap_from(group.last_id);
        group.entries_read = match group.entries_read {
            Some(read) if is_next => Some(read.wrapping_add(1)),
            _ => self.added_up_to(id),
        };
        group.last_id = id;
    }

    /// The number of entries that a group has yet to read, if it is known. XSETID can leave fewer
    /// added entries than read ones. Unless it `clamps`, the lag is negative then.
    pub(super) fn lag(&self, group: ConsumerGroup, clamps: bool) -> Option<u64> {
        let StreamHead { entries_added, max_deleted_id, .. } = self.head;
        if entries_added == 0 || self.len == 0 {
            return Some(0);
        }
        if group.last_id.max(max_deleted_id) < self.first_id {
            return Some(self.len);
        }
        let read = group.entries_read.filter(|_| !self.has_gap_from(group.last_id));
        let read = read.or_else(|| self.added_up_to(group.last_id))?;
        Some(if clamps && read > entries_added { 0 } else { entries_added.wrapping_sub(read) })
    }

    /// Whether XDEL has removed an entry at or behind an id.
    fn has_gap_from(&self, id: StreamId) -> bool {
        let deleted = self.head.max_deleted_id;
        self.len > 0 && deleted != StreamId::MIN && id <= deleted
    }

    /// The number of entries that were ever added up to an id, if it is known.
    pub(in crate::command) fn added_up_to(&self, id: StreamId) -> Option<u64> {
        let StreamHead { last_id, max_deleted_id, entries_added, .. } = self.head;
        if entries_added == 0 || (self.len == 0 && id <= last_id) {
            return Some(entries_added);
        }
        if (id != StreamId::MIN && id < max_deleted_id) || id > last_id {
            return None;
        }
        if id == last_id {
            return Some(entries_added);
        }
        let is_known = max_deleted_id < self.first_id && id <= self.first_id;
        is_known.then(|| entries_added.saturating_sub(self.len) + u64::from(id == self.first_id))
    }
}

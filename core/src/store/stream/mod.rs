//! Streams: entries in the order of their ids, and the groups that read them.
//!
//! A stream is a collection of *records*, which are sorted by their bytes. So it is packed while it
//! is small, and one counted tree beyond. Snapshots, digests and patches treat its records like the
//! items of any collection. A record begins with its name, and no name begins with another one:
//!
//! | name | rest |
//! |---|---|
//! | `0` | the [`StreamHead`]. It always exists, so an empty stream is a key |
//! | `1`, shape | no entry behind this millisecond has the shape; the names of its fields |
//! | `2`, name | a [`ConsumerGroup`]: its number, last id and count of read entries; the name |
//! | `3`, group, `0`, name | a [`Consumer`]: its number and its two times; the name |
//! | `3`, group, `1`, consumer | the name of this consumer |
//! | `3`, group, `2`, id | a [`Pending`] entry: its consumer, time and count of deliveries |
//! | `3`, group, `3`, consumer, id | nothing: this is the index of the consumer's pending entries |
//! | id | an entry: its shape and its values, or `0` and its fields and values |
//!
//! Most entries of a stream have the same fields, so a *shape* holds their names once. Records that
//! belong together are neighbours. So each count is the difference of two ranks, and is not stored.

mod edit;
mod id;
mod parts;
mod read;
mod record;
#[cfg(test)]
mod tests;

pub(crate) use edit::StreamEdit;
pub use id::StreamId;
pub(crate) use parts::RecordReader;
pub use read::{Stream, StreamEntry};
pub use record::Word;
pub(super) use record::{ends_with_value, is_entry, is_record, name_of, put_shifted};

use crate::time::WallTime;

/// What a stream remembers of entries that may be gone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamHead {
    /// The next entry needs a greater id.
    pub last_id: StreamId,
    /// The greatest id that XDEL has removed.
    pub max_deleted_id: StreamId,
    /// The number of entries that were ever added.
    pub entries_added: u64,
    /// The number of groups and consumers that were ever added.
    numbered: u64,
}

/// A group of consumers, which share the entries of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsumerGroup {
    number: u64,
    /// Entries up to this id are delivered.
    pub last_id: StreamId,
    /// The number of entries that were ever added up to that id, if it is known.
    pub entries_read: Option<u64>,
}

/// A consumer of a group. Its times are those of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Consumer {
    group: u64,
    number: u64,
    /// When it last asked for entries.
    pub seen_at: WallTime,
    /// When it last got one, if ever.
    pub active_at: Option<WallTime>,
}

/// An entry that was delivered to a consumer, and is not acknowledged yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pending {
    /// The id of the entry, which may be gone.
    pub id: StreamId,
    /// The number of its consumer.
    owner: u64,
    /// The time of the log at its last delivery.
    pub delivered_at: WallTime,
    /// How often it was delivered.
    pub deliveries: u64,
}

/// The number that stands for the consumer of a released entry. Those of consumers begin at 1.
const NOBODY: u64 = 0;

impl ConsumerGroup {
    /// The owner of its released entries. It has an index of them, and no other records.
    pub(crate) fn nobody(self) -> Consumer {
        Consumer { group: self.number, number: NOBODY, seen_at: WallTime(0), active_at: None }
    }
}

impl Pending {
    /// Whether XNACK has taken it from its consumer, so that any other one may claim it at once.
    pub fn is_released(self) -> bool {
        self.owner == NOBODY
    }
}

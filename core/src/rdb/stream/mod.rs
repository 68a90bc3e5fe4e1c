//! Streams.
//!
//! A stream is a list of nodes, its state, and its consumer groups. A node is an id and a listpack:
//!
//! | entries of the listpack | content |
//! |---|---|
//! | 2 | the number of live entries, and of deleted ones |
//! | 2 + n | the number of the node's field names, these names, and 0 |
//! | 3 for each entry | its flags, and the distance of both parts of its id from the node's |
//! | n, or 1 + 2 m | its values if it has the node's names; else a count, and names and values |
//! | 1 | the number of listpack entries that it has taken before this one |
//!
//! A group lists its pending entries, and then its consumers with the ids of their own.

mod assembly;
mod read;
mod write;

pub use assembly::{Section, StreamAssembly};
pub use read::StreamNodes;
pub(super) use read::read;
pub use write::StreamWriter;

use alloc::vec::Vec;

use crate::rdb::Word;
use crate::rdb::packed::Packed;

/// The flags of an entry.
const DELETED: i64 = 1;
const SAME_NAMES: i64 = 2;

/// The number of entries that a group has read, if that is unknown.
const UNKNOWN: u64 = u64::MAX;
/// The last success of a consumer that had none.
const NEVER: u64 = u64::MAX;

/// The id of an entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamId {
    /// Its first part.
    pub millis: u64,
    /// Its second part.
    pub sequence: u64,
}

/// What a stream remembers besides its entries and groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamState {
    /// The highest id that it has given out. No entry has a higher one.
    pub last_id: StreamId,
    /// The highest id that XDEL has removed.
    pub max_deleted_id: StreamId,
    /// The number of entries that it ever had.
    pub entries_added: u64,
}

/// A consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsumerGroup<'a> {
    /// Its name.
    pub name: &'a [u8],
    /// The last id that it has delivered.
    pub last_id: StreamId,
    /// The number of entries up to that id, if it is known.
    pub entries_read: Option<u64>,
}

/// A consumer. Times are milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Consumer<'a> {
    /// Its name.
    pub name: &'a [u8],
    /// When it last asked.
    pub seen_at: u64,
    /// When it last got an entry, if ever.
    pub active_at: Option<u64>,
}

/// An entry that was delivered, and is not acknowledged yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pending {
    /// Its id.
    pub id: StreamId,
    /// Its last delivery, in milliseconds since the Unix epoch.
    pub delivered_at: u64,
    /// The number of its deliveries.
    pub deliveries: u64,
}

/// A part of a stream that passes by. Parts come in the order of these kinds, except that the three
/// kinds within a group may come group by group.
#[derive(Clone, Copy, Debug)]
pub enum StreamPart<'a> {
    /// Its state.
    State(StreamState),
    /// A consumer group.
    Group(ConsumerGroup<'a>),
    /// The name of a group, and one of its consumers.
    Consumer(&'a [u8], Consumer<'a>),
    /// A pending entry. For a [`StreamAssembly`], ids rise within a group.
    Pending(Holder<'a>, Pending),
    /// The id of a pending entry once more, holder by holder. Only a [`StreamAssembly`] needs it.
    Held(Holder<'a>, StreamId),
    /// An entry with its names and values. Ids rise.
    Entry(StreamId, &'a [[Vec<u8>; 2]]),
}

/// The names of those who have a pending entry.
#[derive(Clone, Copy, Debug)]
pub struct Holder<'a> {
    /// The group.
    pub group: &'a [u8],
    /// The consumer, unless XNACK has released the entry.
    pub consumer: Option<&'a [u8]>,
}

/// The names and values of an entry. There is at least one pair.
#[derive(Clone, Copy, Debug)]
pub struct EntryFields<'a> {
    count: u64,
    /// The names of the node, or `None` if a name precedes each value.
    names: Option<Packed<'a>>,
    values: Packed<'a>,
}

impl<'a> EntryFields<'a> {
    /// Each name with its value.
    pub fn pairs(self) -> impl Iterator<Item = [Word<'a>; 2]> + Clone {
        const CHECKED: &str = "the entry was read before";
        let Self { count, mut names, mut values } = self;
        (0..count).map(move |_| {
            let name = names.as_mut().unwrap_or(&mut values).word().expect(CHECKED);
            [name, values.word().expect(CHECKED)]
        })
    }
}

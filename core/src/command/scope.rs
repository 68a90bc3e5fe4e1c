//! How a command is spread over the partitions, and how the replies of its parts become one.

use core::mem::discriminant;

use crate::command::channels::ChannelKind;

/// Which partitions a command asks.
#[derive(Clone, Copy, Debug, Eq)]
pub enum Scope {
    /// None: the session answers (see `connection`).
    Connection,
    /// Reads keys of one partition. Keys of several partitions are an error (CROSSSLOT).
    Read,
    /// Writes keys of one partition. Keys of several partitions are an error (CROSSSLOT).
    Write,
    /// Reads keys of several partitions: each answers its part, and the replies are merged.
    SplitRead(Merge),
    /// Writes keys of several partitions, atomically within each: the replies are merged.
    SplitWrite(Merge),
    /// Reads all partitions (DBSIZE, KEYS).
    EveryRead(Merge),
    /// Writes all partitions (FLUSHDB, FLUSHALL).
    EveryWrite(Merge),
    /// SCAN: one partition at a time, named by the cursor.
    Scan,
    /// CHANGES: the partition that the first argument names.
    Changes,
    /// RANDOMKEY: all partitions; the odds of each reply follow the number of keys behind it.
    RandomKey,
    /// SUBSCRIBE and its relatives: the partitions of the channels, or all for a pattern.
    Subscribe(ChannelKind),
    /// UNSUBSCRIBE and its relatives.
    Unsubscribe(ChannelKind),
    /// PUBLISH, SPUBLISH: the partition of the channel.
    Publish,
    /// WAIT, WAITAOF.
    Wait,
    /// EXEC: writes the partition of all keys of the transaction.
    Exec,
    /// Reads the users. The first partition keeps them.
    ReadUsers,
    /// Changes the users.
    WriteUsers,
    /// Changes the ring, which partition 0 keeps. Some of these commands are internal.
    WriteRing,
}

impl PartialEq for Scope {
    /// Each command compares its scope many times, and the compiler does not inline the derived
    /// function. Each variant with a field needs an arm here.
    #[inline(always)]
    fn eq(&self, other: &Self) -> bool {
        match (other, self) {
            (Self::SplitRead(a), Self::SplitRead(b))
            | (Self::SplitWrite(a), Self::SplitWrite(b))
            | (Self::EveryRead(a), Self::EveryRead(b))
            | (Self::EveryWrite(a), Self::EveryWrite(b)) => a == b,
            (Self::Subscribe(a), Self::Subscribe(b))
            | (Self::Unsubscribe(a), Self::Unsubscribe(b)) => a == b,
            _ => discriminant(self) == discriminant(other),
        }
    }
}

/// How the replies of several partitions or engines become one reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Merge {
    /// Integers are added.
    Sum,
    /// Elements of arrays are put into the order of the keys of the command (MGET).
    ByKey,
    /// Arrays are joined (KEYS).
    Concat,
    /// OK, if every part says OK.
    AllOk,
    /// The first reply that is not null (RANDOMKEY).
    FirstFound,
    /// Lines of text are sorted by the first number in each (CLIENT LIST).
    Lines,
    /// Integers are added: OK, unless the sum is 0 (CLIENT KILL by address).
    Killed,
    /// The sections of INFO, from all engines of a node.
    Info,
    /// Pairs of a name and an integer: the integers of each name are added (PUBSUB NUMSUB).
    Counts,
    /// The first reply, once the others are there. An error closes the client (SUBSCRIBE).
    First,
    /// The buckets of each command are added (LATENCY HISTOGRAM).
    Histograms,
    /// Arrays of 0 and 1: an element is 1 if it is in all parts (SCRIPT EXISTS).
    AllHave,
    /// OK, if any part says OK. Otherwise the error that says most (SCRIPT KILL).
    AnyOk,
    /// The offsets of all engines are added (ROLE).
    Roles,
    /// Each part has the number of clients that it has reached, and then the nodes that it has
    /// missed (CLIENT KILL and UNBLOCK on all nodes).
    Reached {
        /// Whether the reply is OK instead of a count.
        by_address: bool,
    },
    /// Each partition answers DBSIZE and then RANDOMKEY. This random number picks one of the keys,
    /// by the sizes.
    Drawn(u64),
}

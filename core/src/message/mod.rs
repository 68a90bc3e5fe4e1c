//! The messages between engines. Decoding borrows from the bytes and copies nothing.
//!
//! A frame is one message: `length u32 | length inverted u32 | checksum u32 | kind u8 | body`. The
//! length counts the bytes after the checksum. The checksum is the low half of their 64-bit XXH3,
//! which is the fastest check for short messages. The length appears twice, so that a damaged one
//! is noticed at once. Frames stand back to back in a buffer.

mod audience;
mod backup;
mod clients;
mod decode;
mod delivery;
mod encode;
mod eventual;
mod everywhere;
mod fragments;
mod headroom;
mod history;
mod memo;
mod permit;
mod query;
mod returning;
#[cfg(test)]
mod tests;
mod transaction;

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::{self, Write};

use xxhash_rust::xxh3::xxh3_64;

use crate::bytes::Reader;
use crate::headroom::{Occupancy, Serial};
use crate::ids::{Boot, ClientId, Epoch, Index, Keyspace, NodeId, PartitionId, Term};
use crate::peers::{BootsReport, DiskReport};
use crate::resp::Proto;
use crate::ring::Ack;
use crate::time::{Span, Stamp, WallTime};

pub(crate) use audience::AudienceReport;
pub(crate) use backup::{
    BackupFailure, BackupOutcome, BackupQuestion, BackupReply, BackupStep, PageHead, PageRange,
};
pub(crate) use clients::{AboutClients, Exchange, Feedback, RedirectStep};
pub(crate) use decode::{
    decode, head_of_command, is_reply, is_too_long, length_of, open_reply, take_entry, take_proto,
    take_sequence,
};
pub(crate) use delivery::Delivery;
pub(crate) use encode::{
    begin_append, finish, frame_reply, push_entry, put, put_handoff_of, put_proto, put_sequence,
    send,
};
pub(crate) use eventual::{Command, Eventual, Receipt, Summary, SummaryHead, Synced};
pub(crate) use everywhere::Update;
pub(crate) use fragments::{LOCAL_FRAGMENT, Lines, Opening, decode_long};
pub(crate) use headroom::DiskShare;
pub(crate) use history::HistoryReport;
pub(crate) use memo::Memo;
pub(crate) use permit::Permit;
pub(crate) use query::{ChangedKeys, Finding, Query, QueryReply, Question, Rank, UserList};
pub(crate) use returning::{AskRepairs, EntryId, Repairs};
pub(crate) use transaction::{Order, Report};

/// The largest frame accepted, which is larger than the largest command.
const MAX: usize = 1 << 30;
const HEADER: usize = 12;

/// No frame begins with these bytes. [`crate::Turn::receive`] stops before them, so that drivers
/// can change the encoding of a connection.
pub const END_OF_FRAMES: [u8; 8] = *b"\0\0\0\0DRFT";

/// The checksum of a frame.
fn check(body: &[u8]) -> u32 {
    xxh3_64(body) as u32
}

/// A message, borrowed from the bytes it came in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Message<'a> {
    Heartbeat(Heartbeat<'a>),
    /// The limits of the sender's node, and what it uses. Release 0.7.0 may omit the serial.
    Headroom(Occupancy, Option<Serial>),
    /// From a follower that is out of disk.
    DiskShare(DiskShare),
    /// From a leader: its partition cannot commit without a node that is out of disk.
    NeedsDisks(PartitionId),
    /// About the turn of a large item.
    Permit(Permit),
    /// A frame for a node that the sender does not reach directly. The receiver forwards it.
    Relay(Relay<'a>),
    /// Asks for [`Message::Leads`]: the sender's view of the receiver's leaderships is outdated.
    AskLeads,
    /// Asks for the receiver's copy of the users, because the sender reaches no leader.
    AskUsers,
    /// Whether the receiver should hold back large replies to the sender's reads for a while.
    PauseReplies(bool),
    /// The sender lacks memory for subscriptions and blocked commands. The receiver closes some of
    /// the clients that have more than this many bytes of them.
    Crowded(u64),
    /// Nobody waits for these forwarded reads any more. Each id has eight bytes.
    Withdrawn(PartitionId, &'a [u8]),
    /// For LRU and LFU: the keys that were read at a follower. Each hash has four bytes.
    Accesses(PartitionId, &'a [u8]),
    /// Between engines: the client with this generation has left open reads behind.
    Departed(u32),
    /// The copy of the users on the sender's disk. No leader has confirmed it lately.
    StoredUsers(&'a [u8]),
    /// Asks for [`Message::Ring`]: the receiver has a later epoch.
    AskRing,
    /// [`crate::ring::Ring::encode`].
    Ring(&'a [u8]),
    /// For the leader of partition 0: [`crate::ring::Change::encode`].
    RingChanges(&'a [u8]),
    /// All partitions the sender leads and the receiver holds, as (partition u32, term u64) pairs.
    Leads {
        boot: Boot,
        pairs: &'a [u8],
    },
    /// The same pairs for those that the receiver does not hold.
    Leading(&'a [u8]),
    AppendEntries(AppendEntries<'a>),
    AppendReply(AppendReply),
    AppendRefused(AppendRefused),
    RequestVote(RequestVote),
    RequestVoteReply(RequestVoteReply),
    InstallSnapshot(InstallSnapshot<'a>),
    InstallSnapshotReply(InstallSnapshotReply),
    /// From a leader whose lease is over: campaign now, to take over.
    TimeoutNow {
        partition: PartitionId,
        term: Term,
        /// The leader's last entry. It shows whether this message is late.
        last: Index,
    },
    /// From a leader that has stepped down for a reason that no other message shows.
    Resigned {
        partition: PartitionId,
        term: Term,
    },
    /// From a replica: its digest when it applied the entry at `index`.
    Digest {
        partition: PartitionId,
        index: Index,
        digest: u128,
        /// The keys of the sender are wrong; or, from a leader, those of the receiver.
        corrupt: bool,
    },
    /// From a replica: its disk holds no data of the partition, and no promises.
    Blank {
        partition: PartitionId,
        /// Whether a receiver that is blank too should answer.
        ask: bool,
    },
    Query(Query<'a>),
    QueryReply(QueryReply<'a>),
    Forward(Forward<'a>),
    ForwardReply(ForwardReply<'a>),
    Fragment(Fragment<'a>),
    Eventual(PartitionId, Eventual<'a>),
    Handoff(Handoff<'a>),
    Handback(Handback<'a>),
    /// From a leader: which channels of the partition have subscribers at the receiver?
    AskSubscribers {
        partition: PartitionId,
        term: Term,
    },
    Subscribers(SubscriberList<'a>),
    Published(Published<'a>),
    Delivery(Delivery),
    Audience(AudienceReport<'a>),
    /// The sender has missed a [`Message::Audience`], and asks for a whole one.
    AskAudience,
    /// For `cluster-wide-clients`.
    Clients(AboutClients<'a>),
    /// From another node, or from another engine of this one.
    Everywhere(Update<'a>),
    /// From another engine of this node: messages in channels were lost.
    MessagesLost,
    /// From another engine of this node.
    Memo(Memo<'a>),
    AskRepairs(AskRepairs),
    Repairs(Repairs),
    History(HistoryReport<'a>),
    /// From another engine of this node: the leader of one of its partitions, as far as it knows.
    Led {
        partition: PartitionId,
        leader: Option<NodeId>,
    },
}

/// A sign of boot from one engine to the same engine of another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Heartbeat<'a> {
    pub(crate) boot: Boot,
    /// The latest boot of the receiver that the sender has heard.
    pub(crate) knows: Boot,
    /// From the level of release 0.7 on.
    pub(crate) boots: Option<BootsReport>,
    /// Its disk has not answered for too long.
    pub(crate) stalled: bool,
    /// Release 0.7.0 omits it before the founding.
    pub(crate) disk: Option<DiskReport>,
    /// It hears the receiver.
    pub(crate) hears: bool,
    /// It hears the receiver without a relay.
    pub(crate) direct: bool,
    /// It needs heartbeats of the receiver.
    pub(crate) needs: bool,
    /// It knows of users of the cluster, so clients need a login.
    pub(crate) users: bool,
    /// It acknowledges entries before they are synced.
    pub(crate) skips_syncs: bool,
    /// One of its replicas builds a search index, which needs the level of release 0.7.
    pub(crate) builds_index: bool,
    /// One of its leaders loads a search index, which needs the level of release 0.8.
    pub(crate) loads_index: bool,
    /// It may have to send the messages of a script or a transaction. That needs the same level.
    pub(crate) owes_messages: bool,
    /// Sum over the partitions it leads and the receiver holds of a hash of (partition, term).
    pub(crate) leads: u64,
    /// The epoch of its ring.
    pub(crate) epoch: Epoch,
    /// The time of its wall clock.
    pub(crate) wall: WallTime,
    /// The number of messages in channels for subscribers of the receiver, sent or not.
    pub(crate) published: u64,
    /// The nodes that it has no working link with, each a u32.
    pub(crate) unlinked: &'a [u8],
}

/// A frame for one boot of a node. Most are on their way through a third node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Relay<'a> {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// The boot of the receiver that the frame is for. A direct connection would have ended with
    /// it.
    pub(crate) boot: Boot,
    pub(crate) frame: &'a [u8],
}

/// From a leader: the entries after `previous`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AppendEntries<'a> {
    pub(crate) partition: PartitionId,
    pub(crate) term: Term,
    pub(crate) previous: Index,
    pub(crate) previous_term: Term,
    /// The stamp of the first entry of that term, until the follower has acknowledged an entry of
    /// it. This needs the level of release 0.8.
    pub(crate) origin: Option<Stamp>,
    pub(crate) commit: Index,
    /// Echoed in the reply. It shows that the follower still accepted the leader after this round
    /// began.
    pub(crate) round: u64,
    /// Whether to answer even without new entries.
    pub(crate) reply: bool,
    /// For a damaged replica: it is repaired once it holds all entries up to here. 0: it has to
    /// wait. Any other index travels in a [`Relay`], which names the boot that it is for.
    pub(crate) heal: Index,
    /// How long ago the leader appended its last entry.
    pub(crate) age: Span,
    /// The entries, each with its term (u64) and length (u32) in front.
    pub(crate) entries: &'a [u8],
}

/// From a follower: everything up to `matched` agrees with the leader's log and is on its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AppendReply {
    pub(crate) partition: PartitionId,
    pub(crate) term: Term,
    /// The boot of the sender. Replies from an earlier boot may count entries that were lost since.
    pub(crate) boot: Boot,
    pub(crate) matched: Index,
    /// Its commit index.
    pub(crate) commit: Index,
    pub(crate) round: u64,
    /// Its disk was damaged, so it does not count.
    pub(crate) damaged: bool,
}

/// From a follower that lacks the entry before an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AppendRefused {
    pub(crate) partition: PartitionId,
    pub(crate) term: Term,
    pub(crate) boot: Boot,
    /// The `previous` in the append.
    pub(crate) refused: Index,
    /// The last entry it might have in common with the leader.
    pub(crate) last: Index,
    pub(crate) damaged: bool,
    /// It holds committed entries that the leader lacks. Only a snapshot of the leader's state
    /// helps.
    pub(crate) overruled: bool,
}

/// A request for a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestVote {
    pub(crate) partition: PartitionId,
    pub(crate) term: Term,
    pub(crate) last: Index,
    pub(crate) last_term: Term,
    /// A pre-vote: it changes no state.
    pub(crate) pre: bool,
    /// The leader transfers its leadership, so a live leader is no reason to refuse.
    pub(crate) transfer: bool,
    /// The receiver is one of two voters, so it should answer even if it is damaged.
    pub(crate) pair: bool,
}

/// The reply to a [`RequestVote`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestVoteReply {
    pub(crate) partition: PartitionId,
    pub(crate) term: Term,
    pub(crate) pre: bool,
    pub(crate) granted: bool,
    /// The sender may have forgotten entries and votes.
    pub(crate) damaged: bool,
}

/// A fragment of a snapshot, from a leader. Fragment 0 is the header, which the partition makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InstallSnapshot<'a> {
    pub(crate) partition: PartitionId,
    pub(crate) term: Term,
    /// Distinguishes snapshots of the same term.
    pub(crate) run: u32,
    /// The last entry in the snapshot, and its term.
    pub(crate) index: Index,
    pub(crate) index_term: Term,
    pub(crate) number: u32,
    pub(crate) done: bool,
    /// Install it even over a log that holds the entry: the replica's keys are wrong.
    pub(crate) force: bool,
    pub(crate) bytes: &'a [u8],
}

/// From a follower: the number of the fragment that it waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InstallSnapshotReply {
    pub(crate) partition: PartitionId,
    pub(crate) term: Term,
    pub(crate) run: u32,
    pub(crate) wanted: u32,
    /// It has a newer snapshot itself.
    pub(crate) refused: bool,
}

/// A fragment of a long frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fragment<'a> {
    /// The number of the frame among the sender's long ones.
    pub(crate) number: u64,
    /// Its first byte in the frame.
    pub(crate) from: u64,
    /// Whether the frame ends with it.
    pub(crate) last: bool,
    pub(crate) bytes: &'a [u8],
}

/// A command for the leader of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Forward<'a> {
    pub(crate) partition: PartitionId,
    /// The leader takes the command only in this term.
    pub(crate) term: Term,
    /// The boot of the sender and the number of its attempt. Larger ones are newer.
    pub(crate) boot: Boot,
    pub(crate) attempt: u64,
    /// The number of earlier commands in the attempt.
    pub(crate) place: u64,
    /// The number of the command in the sender's outbox.
    pub(crate) id: u64,
    pub(crate) write: Option<Sequence>,
    pub(crate) manner: Manner,
    pub(crate) proto: Proto,
    pub(crate) keyspace: Keyspace,
    /// [`crate::resp::Args::put`].
    pub(crate) args: &'a [u8],
}

/// When and how a leader answers a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Manner {
    #[default]
    Usual,
    /// A write gets OK once the leader has it on disk.
    Local,
    /// A read or a message follows an open write of its connection. It waits until the leader has
    /// committed all that it has taken, since that write could still move to a later place.
    AfterWrites,
    /// The reply to a read is followed by its [`Date`](crate::command::Date).
    Dated,
}

impl Manner {
    const ALL: [Self; 4] = [Self::Usual, Self::Local, Self::AfterWrites, Self::Dated];

    /// Its code between nodes. A leader tells two of them apart by whether the command writes.
    fn code(self) -> u8 {
        match self {
            Self::Usual => 0,
            Self::Local | Self::AfterWrites => 1,
            Self::Dated => 2,
        }
    }
}

/// The permanent name of a forwarded write. A second write of the same name has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sequence {
    pub(crate) boot: Boot,
    /// The number of the write among those that the node forwards to the partition.
    pub(crate) number: u64,
    /// Every write up to this one is answered, or will never be applied.
    pub(crate) settled: u64,
}

/// The outcome of a forwarded command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The command is done, and the bytes are its reply.
    Done,
    /// The leader took the command, but lost its leadership before it was applied. From an eventual
    /// replica: it has applied the write, and too few peers have reported it.
    Overwritten,
    /// The attempt ends before this command: the node does not lead in that term, or has no filled
    /// eventual replica. The reply names the leader if it is known.
    NotLeader,
    /// The attempt ends before this command: the leader is busy. It adds a byte if the cause is a
    /// large write that advances.
    Busy,
    /// The attempt ends before this command: an earlier one was lost.
    Gap,
    /// A write of level `local` is on the leader's disk, and its reply is OK. The bytes are the
    /// index of its entry.
    Early,
    /// The command takes long, and the leader is still at it.
    Running,
    /// The command was not applied, because a later boot of its sender has written here. The bytes
    /// are that boot.
    Outlived,
}

/// The reply to a [`Forward`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ForwardReply<'a> {
    pub(crate) partition: PartitionId,
    /// As in the command.
    pub(crate) boot: Boot,
    pub(crate) attempt: u64,
    pub(crate) id: u64,
    pub(crate) fate: Fate,
    /// The sender's term, and the leader of that term if known. See also [`ForwardReply::lookups`].
    pub(crate) term: Term,
    pub(crate) leader: Option<NodeId>,
    pub(crate) bytes: &'a [u8],
}

/// Tells a forwarded command from all others of its node, in any attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CommandName {
    pub(crate) partition: PartitionId,
    pub(crate) boot: Boot,
    pub(crate) id: u64,
}

impl ForwardReply<'_> {
    pub(crate) fn command(&self) -> CommandName {
        CommandName { partition: self.partition, boot: self.boot, id: self.id }
    }

    /// The entry that [`Fate::Early`] names. Malformed bytes name one that no log has.
    pub(crate) fn entry(&self) -> (Term, Index) {
        (self.term, Index(self.bytes.try_into().map_or(u64::MAX, u64::from_le_bytes)))
    }

    /// The hits and misses of a read that is done. They travel in place of the term, which no
    /// release reads there.
    pub(crate) fn lookups(&self) -> (u64, u64) {
        (self.term.0 >> 32, self.term.0 & u64::from(u32::MAX))
    }

    /// The term that stands for these hits and misses.
    pub(crate) fn term_of_lookups(hits: u64, misses: u64) -> Term {
        Term(hits << 32 | misses)
    }
}

/// A command for a partition of another engine of this node, or for that engine itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Handoff<'a> {
    pub(crate) partition: PartitionId,
    pub(crate) ticket: Ticket,
    pub(crate) proto: Proto,
    pub(crate) keyspace: Keyspace,
    pub(crate) agreed: Agreed,
    pub(crate) args: &'a [u8],
}

/// The replies that a client accepts instead of the leader's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Agreed {
    /// It accepts a redirection to the leader.
    pub(crate) moves: bool,
    /// It accepts a reply from the replica here, if that is fresh enough.
    pub(crate) stale: bool,
    pub(crate) manner: Manner,
    /// The keyspace is eventual, so any replica may answer. A write waits for this level.
    pub(crate) eventual: Option<Ack>,
    /// Its command on connections covers those of all nodes.
    pub(crate) all_nodes: bool,
}

/// The reply to [`Message::AskSubscribers`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SubscriberList<'a> {
    pub(crate) partition: PartitionId,
    pub(crate) term: Term,
    /// The number of the last change in the list. Later ones are commands for the leader.
    pub(crate) number: u64,
    /// [`crate::command::Subscribers::put_sums`].
    pub(crate) sums: &'a [u8],
}

/// A message in a channel, for the subscribers of a node or of one of its engines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Published<'a> {
    /// The partition of the channel, and the term of its leader.
    pub(crate) partition: PartitionId,
    pub(crate) term: Term,
    /// Its number among those from the sender to this node. Others may have been lost.
    pub(crate) number: u64,
    pub(crate) shard: bool,
    /// The event that it tells of; the default if it tells of none.
    pub(crate) event: EventPlace,
    pub(crate) channel: &'a [u8],
    pub(crate) message: &'a [u8],
}

impl Published<'_> {
    /// Whether it tells of a key that another node leads. Those of this node have no number.
    pub(crate) fn is_event_of_other_node(&self) -> bool {
        self.event != EventPlace::default() && self.number > 0
    }
}

/// The place of a message about an event in the log of a partition. Later events have larger ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EventPlace {
    /// The term of the entry. After a loss of power, another entry may have the same index.
    pub(crate) term: Term,
    /// The version of the write.
    pub(crate) version: u64,
    /// The place among the messages about that write.
    pub(crate) place: u32,
}

/// The reply to a [`Handoff`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Handback<'a> {
    pub(crate) ticket: Ticket,
    pub(crate) bytes: &'a [u8],
}

/// Names one command of one client, and so its place in the order of replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ticket {
    pub(crate) client: ClientId,
    /// Distinguishes clients that used the same number one after the other.
    pub(crate) generation: u32,
    /// The number of the command among the client's.
    pub(crate) sequence: u64,
    /// The number of the part, if the command was split.
    pub(crate) part: u16,
}

const HEARTBEAT: u8 = 1;
const ASK_LEADS: u8 = 2;
const LEADS: u8 = 3;
const APPEND_ENTRIES: u8 = 4;
const APPEND_REPLY: u8 = 5;
const APPEND_REFUSED: u8 = 6;
const REQUEST_VOTE: u8 = 7;
const REQUEST_VOTE_REPLY: u8 = 8;
const INSTALL_SNAPSHOT: u8 = 9;
const INSTALL_SNAPSHOT_REPLY: u8 = 10;
const TIMEOUT_NOW: u8 = 11;
const RESIGNED: u8 = 12;
const DIGEST: u8 = 13;
const FORWARD: u8 = 14;
const FORWARD_REPLY: u8 = 15;
const HANDOFF: u8 = 16;
const HANDBACK: u8 = 17;
const BLANK: u8 = 18;
const ASK_USERS: u8 = 19;
const QUERY: u8 = 20;
const LED: u8 = 21;
const RELAY: u8 = 22;
const FRAGMENT: u8 = 23;
const QUERY_REPLY: u8 = 24;
const ASK_SUBSCRIBERS: u8 = 25;
const SUBSCRIBERS: u8 = 26;
const PUBLISHED: u8 = 27;
const DELIVERY: u8 = 55;
const MESSAGES_LOST: u8 = 28;
const ASK_RING: u8 = 29;
const RING: u8 = 30;
const RING_CHANGES: u8 = 31;
const EVENTUAL: u8 = 32;
const STORED_USERS: u8 = 33;
const HEADROOM: u8 = 34;
const MEMO: u8 = 35;
const PAUSE_REPLIES: u8 = 36;
const WITHDRAWN: u8 = 37;
const ACCESSES: u8 = 44;
const DEPARTED: u8 = 38;
const CROWDED: u8 = 39;
const NUMBERED_HEADROOM: u8 = 40;
const AUDIENCE: u8 = 41;
const ASK_AUDIENCE: u8 = 42;
const LEADING: u8 = 43;
const DISK_SHARE: u8 = 45;
const NEEDS_DISKS: u8 = 46;
const PERMIT: u8 = 47;
const CLIENTS: u8 = 48;
const ASK_REPAIRS: u8 = 49;
const REPAIRS: u8 = 50;
const HISTORY: u8 = 51;
const EVERYWHERE: u8 = 52;

/// Splits whole frames between engines.
pub fn frames(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    core::iter::from_fn(move || bytes.split_off(..Reader::new(bytes).u32().ok()? as usize + HEADER))
}

/// The name of the message in the first of some frames, such as `Heartbeat`.
pub fn kind_of_frame(bytes: &[u8]) -> String {
    /// Takes the first word of a description, and stops there.
    struct Name(String);
    impl Write for Name {
        fn write_str(&mut self, word: &str) -> fmt::Result {
            self.0 = word.into();
            Err(fmt::Error)
        }
    }
    let mut name = Name(String::new());
    match decode(bytes) {
        Ok(Some((Message::Eventual(_, message), _))) => _ = write!(name, "{message:?}"),
        Ok(Some((Message::Delivery(message), _))) => _ = write!(name, "{message:?}"),
        Ok(Some((message, _))) => _ = write!(name, "{message:?}"),
        Ok(None) | Err(_) => {}
    }
    name.0
}

/// Describes frames, one line each, up to the first malformed byte.
pub(crate) fn describe(bytes: &[u8]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut rest = bytes;
    while let Ok(Some((message, length))) = decode(rest) {
        lines.push(alloc::format!("{message:?}"));
        rest = &rest[length..];
    }
    lines
}

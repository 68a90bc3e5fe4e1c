//! Events as data, for logs, metrics, traces and checkers. The protocol works the same if no one
//! reads them.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::string::String;
use core::net::SocketAddr;

use crate::headroom::Resource;
use crate::ids::{Actor, Boot, ClientId, Epoch, Index, Keyspace, NodeId, PartitionId, Term};
use crate::outputs::FileId;
use crate::ring::Level;
use crate::time::WallTime;

/// An event that a reader of the trace wants to know.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the fields say what they are")]
pub enum Event {
    /// This replica campaigns in a term.
    Campaigning { partition: PartitionId, term: Term },
    /// This replica leads from now on.
    Leading { partition: PartitionId, term: Term },
    /// This replica has learnt the leader of its term.
    Following { partition: PartitionId, term: Term, leader: NodeId },
    /// This replica no longer leads.
    SteppedDown { partition: PartitionId, term: Term, why: StepDown },
    /// A leader's entries have replaced entries of this replica.
    Truncated { partition: PartitionId, from: Index },
    /// The leader lacks entries that are committed here, and this replica takes over the leader's
    /// state. A loss of power took the entries from a majority; only
    /// [`crate::config::Fsync::Always`] rules that out. Or their loss was accepted.
    Overruled { partition: PartitionId, leader: NodeId, commit: Index },
    /// A node has committed other entries than this replica, or than a leader. Old copies of disks
    /// have begun a second history, and the partition stops.
    TwoHistories { partition: PartitionId, node: NodeId },
    /// An accepted loss has given up entries that are committed here. Only this replica stops.
    GivenUp { partition: PartitionId, commit: Index },
    /// An accepted loss is about to replace entries of this replica. The driver keeps all files as
    /// they are now, before it carries out the disk work of this turn.
    SetsAside { partition: PartitionId },
    /// The log ended in bytes that no sync had covered; they are ignored.
    TornTail { file: FileId, offset: u64 },
    /// Bytes that had been synced have a wrong checksum.
    Damaged { file: FileId, offset: u64 },
    /// Another node knows a later boot of this node than its disk does. The disk was wiped or
    /// restored to an older state. Partitions that were not repaired since count as damaged.
    Forgot { told_by: NodeId, boot: Boot, known: Boot },
    /// The log holds writes of a later boot of this node than its disk knows. A boot above that one
    /// begins.
    Outlived { boot: Boot, later: Boot },
    /// All replicas of a partition are blank, so the partition is new. This replica takes part in
    /// it.
    Born { partition: PartitionId },
    /// A replica whose disk was damaged is repaired and votes again.
    Repaired { partition: PartitionId, index: Index },
    /// This engine follows a newer ring.
    RingChanged { epoch: Epoch },
    /// This engine has begun to ask for a higher feature level.
    Rise(Box<Rise>),
    /// The ring has given this node a replica, which is still empty.
    ReplicaCreated { partition: PartitionId },
    /// The partition has moved to other nodes, and its replica here is gone.
    ReplicaDeleted { partition: PartitionId },
    /// This leader has appended a configuration, as a step of a move.
    Reconfigured { partition: PartitionId, step: MoveStep },
    /// A snapshot up to an index is on disk.
    SnapshotMade { partition: PartitionId, index: Index },
    /// A snapshot from the leader has replaced the state here.
    SnapshotInstalled { partition: PartitionId, index: Index },
    /// The leader sends a snapshot to a replica that is too far behind.
    SnapshotSending { partition: PartitionId, to: NodeId, index: Index },
    /// A leader begins to send a follower the entries that only its files have: about `bytes`.
    LogSending { partition: PartitionId, to: NodeId, bytes: u64 },
    /// A leader has removed files that a follower was reading, because its disk had no room for
    /// them. The follower gets a new copy, which succeeds with `bytes` more of disk.
    FeedLacksDisk { partition: PartitionId, to: NodeId, bytes: u64 },
    /// A leader cannot read a record or chunk for a follower, which gets a new snapshot instead.
    ReadFailed { file: FileId, offset: u64 },
    /// The keys of a replica differ from those of its leader at the same index, so it gets the
    /// leader's.
    Diverged { partition: PartitionId, node: NodeId, index: Index },
    /// The partition continues without entries and snapshot chunks that were damaged. No other node
    /// has them.
    LossAccepted { partition: PartitionId, entries: u64, chunks: u32 },
    /// Most copies of the partition are lost, and this one leads as the best of the rest. Its log
    /// ends with `last`, which was `written` then. Later writes are lost, if there were any.
    LeadsUnclean { partition: PartitionId, last: Index, written: WallTime },
    /// A replica has committed other entries than its leader, at this index or the next one: their
    /// histories differ.
    Contradicted { partition: PartitionId, node: NodeId, index: Index },
    /// The keys of this replica have changed in memory. It answers no command until they are
    /// replaced.
    Corrupt { partition: PartitionId },
    /// No other replica can replace corrupt keys, so this one keeps them.
    CorruptionKept { partition: PartitionId },
    /// An eventual replica has the records of a filled one, or no node has any. It serves now.
    Filled { partition: PartitionId },
    /// This node reaches no filled replica of an eventual partition, and runs commands on its own.
    StandsIn { partition: PartitionId },
    /// The target has all records of the eventual replica here, and the replica is gone.
    HandedOver { partition: PartitionId },
    /// An eventual replica has merged the summary that a node sent with this actor and last entry.
    /// It is `whole` if the records were equal or were compared.
    Merged { partition: PartitionId, node: NodeId, actor: Actor, last: Index, whole: bool },
    /// An eventual replica differed from that of a node. It has added and removed records, and the
    /// comparison took `bytes`.
    Mismatch { partition: PartitionId, node: NodeId, added: u64, removed: u64, bytes: u64 },
    /// An eventual replica has swept what ended before `settled`. It is `early` if a limit of
    /// memory did not let it wait for all peers.
    Swept { partition: PartitionId, settled: WallTime, early: bool },
    /// This node's clock runs too far ahead of a majority's clocks, so it uses theirs; or it no
    /// longer does.
    ClockAhead { ahead: bool, wall: WallTime },
    /// A sync takes longer than the limit, or the disk answers again.
    DiskStalled { stalled: bool },
    /// This node has run out of something, so growing writes are refused; or it has room again.
    Full { lacks: Option<Resource> },
    /// A write or sync failed, and the engine has stopped until a restart.
    DiskFailed,
    /// A node sent bytes that do not decode. The connection should be closed.
    PeerMalformed { from: NodeId },
    /// A node has restarted.
    PeerRestarted { node: NodeId },
    /// A node has fallen silent, or is heard again.
    PeerSilent { node: NodeId, silent: bool },
    /// The link with a node is broken, and its messages arrive through a relay; or the link works
    /// again.
    PeerRelayed { node: NodeId, relay: Option<NodeId> },
    /// Messages in channels from a node were lost. The subscribers here are closed, so that they
    /// notice.
    MessagesLost { from: NodeId },
    /// A client gets `UNKNOWN`, because the outcome of its write is lost.
    ReplyLost { client: ClientId },
    /// An element may be lost: it was taken for a client that has disconnected, and the outcome is
    /// lost too.
    ElementLost { partition: PartitionId },
    /// A client has tried to log in with a wrong name or password.
    LoginFailed { client: ClientId },
    /// A client is closed to free memory. It held `bytes`, including those that it shared.
    ClientEvicted { client: ClientId, address: String, bytes: u64 },
    /// A client has sent FLUSHALL or FLUSHDB.
    Flush(Box<Flush>),
    /// The settings have a password, but the user `default` does not follow it.
    PasswordOverridden,
    /// This engine has loaded new users, as of an index in the log of the first partition.
    UsersChanged { as_of: Index },
    /// The membership view changed.
    Member { node: NodeId, liveness: Liveness, incarnation: u64 },
    /// A datagram of another cluster was refused.
    ForeignCluster,
    /// A datagram that does not decode, or whose checksum is wrong, was dropped.
    DatagramMalformed { from: SocketAddr },
    /// Another live process has this node's id and a higher incarnation, so this one stays silent.
    DuplicateNode { node: NodeId },
}

/// A FLUSHALL or FLUSHDB that an engine has sent to the partitions. It may still fail there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flush {
    /// The name of the command, in lower case.
    pub command: &'static str,
    /// The selected keyspace.
    pub keyspace: Keyspace,
    /// When it was sent.
    pub at: WallTime,
    /// The user of the client.
    pub user: String,
    /// The address of the client.
    pub address: String,
}

impl Event {
    /// Whether it reports damage to a file that may hold data of a partition.
    pub(crate) fn may_damage(&self, id: PartitionId) -> bool {
        match *self {
            Self::Damaged { file: FileId::Snapshot { partition, .. }, .. } => partition == id,
            Self::Damaged { file: FileId::Segment(_), .. } => true,
            _ => false,
        }
    }
}

/// An engine's request to raise the feature level of its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rise {
    pub(crate) level: Level,
    pub(crate) cause: Cow<'static, str>,
}

impl Rise {
    /// The level that the engine asks for.
    pub fn level(&self) -> Level {
        self.level
    }

    /// The command and its client, or the feature that the node itself needs.
    pub fn cause(&self) -> &str {
        &self.cause
    }
}

/// The configurations of a move, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveStep {
    /// The new nodes, if any, get the log and do not vote.
    Learners,
    /// Majorities of both the old and the new voters decide.
    Joint,
    /// Only the new voters are left.
    Final,
}

/// Why a leader stopped leading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepDown {
    /// It saw a higher term.
    HigherTerm,
    /// It heard no majority for an election timeout.
    NoQuorum,
    /// Its disk does not answer.
    DiskStalled,
    /// It transferred leadership.
    Transferred,
    /// Its disk has lost its promises.
    Forgot,
    /// The partition has two histories.
    TwoHistories,
}

/// The membership layer's opinion of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Liveness {
    /// Answers.
    Alive,
    /// Does not answer for now.
    Suspect,
    /// Did not answer in time.
    Dead,
    /// Has announced that it leaves.
    Left,
}

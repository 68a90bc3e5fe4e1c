//! One client, and the commands for whose replies it waits.

use std::any::Any;
use std::collections::{BTreeSet, VecDeque};
use std::fmt::Debug;
use std::panic::{RefUnwindSafe, UnwindSafe};

use driftless_core::{Epoch, Keyspace, PartitionId};

use crate::check::OperationId;
use crate::check::as_modelled::Sent;
use crate::check::guarded::Guarded;
use crate::check::retry_is_safe::RetryIsSafe;
use crate::check::whole_reply::KeySet;
use crate::connections::commands::UsersInForce;
use crate::connections::exchange::Excerpt;
use crate::connections::features::Uses;
use crate::hardware::queue::Time;
use crate::trace::transcript::Place;

/// The bits of a client's role. They key its random numbers, so a change alters all seeds.
pub(crate) mod role {
    pub(crate) const EVENTUAL: u32 = 1;
    pub(super) const WORKS: u32 = 1 << 1;
    pub(crate) const BANKS: u32 = 1 << 2;
    pub(crate) const CACHES: u32 = 1 << 3;
    pub(super) const LISTENS: u32 = 1 << 4;
    pub(crate) const WATCHES: u32 = 1 << 5;
    pub(super) const NAMED: u32 = 1 << 6;
    pub(crate) const MODELLED: u32 = 1 << 7;
    /// Its user may read only some keys of indexes.
    pub(crate) const RESTRICTED: u32 = 1 << 8;
    pub(crate) const TIMERS: u32 = 1 << 10;
}

/// A value that travels with a command. Its type decides which workload gets the reply.
pub(crate) trait Tag: Any + Debug + Send + Sync + UnwindSafe + RefUnwindSafe {}

/// A connection that has ended.
#[derive(Debug)]
pub(crate) struct Hangup {
    pub(crate) node: usize,
    /// The run of the node's process that it was connected to.
    pub(crate) boot: u32,
    pub(crate) unanswered: VecDeque<Pending>,
}

/// A client with at most one connection.
#[derive(Debug, Default)]
pub(crate) struct Client {
    /// The node that it is, or was last, connected to.
    pub(crate) node: usize,
    pub(crate) thread: usize,
    pub(crate) connected: bool,
    /// When it last connected, or sent a command.
    pub(super) sent_at: Time,
    /// The run of the node's process that it is connected to.
    pub(crate) boot: u32,
    pub(crate) pending: VecDeque<Pending>,
    pub(crate) retries: RetryIsSafe,
    pub(crate) guard: Guarded,
    /// The beginning of a reply whose rest has not come yet.
    pub(crate) partial: Vec<u8>,
    /// The name in a scenario, which then decides what this client sends.
    pub(crate) name: Option<String>,
    /// Whether it uses cluster mode.
    pub(crate) in_cluster_mode: bool,
    /// Whether it has sent READONLY, and accepts stale reads.
    pub(crate) read_only: bool,
    /// Whether it gave up stale reads for one command, and will return to them.
    pub(crate) was_read_only: bool,
    /// Its view of the permanent keys.
    pub(crate) permanent_keys: Known,
    /// Its transaction, from WATCH to EXEC.
    pub(crate) transaction: Transaction,
    /// The bits of [`role`] that its workload has given it.
    pub(crate) tasks: u32,
    /// Whether it listens to channels, or to notices.
    pub(crate) listens: bool,
    /// Whether it uses queues.
    pub(crate) works: bool,
    /// The keyspace that a scenario has selected for its connection.
    pub(crate) keyspace: Keyspace,
    /// The user that it is logged in as.
    pub(crate) user: Option<u8>,
    /// When its oldest command last waited to be admitted by the engine.
    pub(crate) held_at: Time,
    /// When it got its last reply.
    pub(crate) replied_at: Time,
    /// The same for a write.
    pub(super) write_replied_at: Option<Time>,
    /// Its last command, if that is a query which waits for EXEC.
    pub(super) queued_query: Option<Vec<Vec<u8>>>,
    /// When it asked for its last backup.
    pub(crate) backup_since: Time,
    /// The last reply, for scenarios.
    pub(crate) last_reply: Option<String>,
    /// Whether its last reply was `CLUSTERDOWN`.
    pub(crate) met_no_leader: bool,
    /// The partitions that have served it since the heal: they gave a reply that was no error.
    pub(crate) served: BTreeSet<PartitionId>,
    /// The bytes that have arrived, if it takes part in a dialog.
    pub(crate) inbox: Option<Vec<u8>>,
    /// Whether it has stopped sending commands.
    pub(crate) done: bool,
}

impl Client {
    /// Whether it waits for nothing and has no special task.
    pub(crate) fn is_idle(&self) -> bool {
        let ordinary =
            self.name.is_none() && !self.has(role::WATCHES) && !self.listens && !self.works;
        self.pending.is_empty()
            && ordinary
            && !self.has(role::EVENTUAL)
            && !self.has(role::MODELLED)
    }

    /// A number for its kind of task.
    pub(super) fn role(&self) -> u32 {
        let flags = [
            (self.name.is_some(), role::NAMED),
            (self.listens, role::LISTENS),
            (self.works, role::WORKS),
        ];
        flags.into_iter().filter(|(has, _)| *has).fold(self.tasks, |role, (_, bit)| role | bit)
    }

    /// Whether its workload has given it this bit of [`role`].
    pub(crate) fn has(&self, task: u32) -> bool {
        self.tasks & task != 0
    }

    /// When it sent the oldest command that waits for its reply.
    pub(crate) fn oldest_pending(&self) -> Option<Time> {
        self.pending.front().map(|pending| pending.since)
    }

    /// The commands that wait for their replies: node, time of sending, partition and text.
    pub(crate) fn open_commands(
        &self,
    ) -> impl Iterator<Item = (usize, Time, Option<PartitionId>, &str)> {
        self.pending.iter().map(|it| (self.node, it.since, it.partition, it.text.as_str()))
    }

    /// Whether it is connected to this run of its node.
    pub(crate) fn connected_to(&self, boot: u32) -> bool {
        self.connected && self.boot == boot
    }

    /// Its name in a scenario.
    pub(crate) fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }
}

/// A command that waits for its reply.
#[derive(Debug)]
pub(crate) struct Pending {
    pub(crate) since: Time,
    /// Its operations in the history: one for each key.
    pub(crate) operations: (OperationId, u32),
    /// The partition of its key, if it has one key.
    pub(crate) partition: Option<PartitionId>,
    /// The command as text, for the trace.
    pub(crate) text: String,
    /// Its place in the transcript, if it is a line of a scenario.
    pub(crate) place: Option<Place>,
    /// The command for a violation.
    pub(crate) excerpt: Excerpt,
    /// Its purpose, if it is about permanent keys.
    pub(crate) purpose: Option<Purpose>,
    /// How to handle the reply, if the history does not record it.
    pub(crate) tag: Box<dyn Tag>,
    /// The users in force at its node when it was sent.
    pub(crate) users: Option<UsersInForce>,
    /// The epoch of the ring of its engine at that time.
    pub(crate) epoch: Epoch,
    /// The command for the model.
    pub(crate) sent: Sent,
    /// The keys that it uses.
    pub(crate) uses: Uses,
}

/// The purpose of a command on permanent keys.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    /// Enters or leaves their keyspace.
    Select(bool),
    /// Writes these keys.
    Write(KeySet),
    /// Counts these keys. The second set was known to be written when the command was sent.
    Count(KeySet, KeySet),
}

/// The view that a client has of permanent keys through its connection.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Known {
    /// Whether the connection has selected their keyspace.
    pub(crate) there: bool,
    pub(crate) wrote: KeySet,
}

/// What a client knows about its transaction.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    /// The counter that it watches.
    pub(crate) counter: Option<String>,
    /// When its MULTI was answered, unless a command has got an error since.
    pub(crate) clean_since: Option<Time>,
    /// The commands of a scenario since MULTI.
    pub(crate) queued: Option<Vec<Vec<String>>>,
}

impl<T: Any + Debug + Send + Sync + UnwindSafe + RefUnwindSafe> Tag for T {}

impl Pending {
    /// Its tag, if that has this type.
    pub(crate) fn tag<T: Tag + Copy>(&self) -> Option<T> {
        let tag: &dyn Any = &*self.tag;
        tag.downcast_ref().copied()
    }
}

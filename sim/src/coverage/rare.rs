//! Rare states that the seeds must reach, besides those of [`crate::coverage::Situation`].

use std::fmt;

use crate::coverage::tally::OF_RUN;

crate::coverage::tally::counted! {
    /// A rare state.
    Rare in rare {
        /// EVALSHA names a script that its partition lacks.
        ScriptMissing,
        /// A script is refused, or fails, because a node is full.
        ScriptAtFullNode,
        /// A script uses a key of another partition.
        ScriptLeavesPartition,
        /// A script calls a command that its user may not run.
        ScriptDenied,
        /// A ring of an earlier release rises by itself.
        OldRingRises,
        /// A write to a stream is refused because a node is full.
        StreamAtFullNode,
        /// XAUTOCLAIM takes over a pending entry.
        PendingEntryClaimed,
        /// XAUTOCLAIM finds that a pending entry was deleted.
        PendingEntryDeleted,
        /// A consumer gets an entry during a resharding.
        DeliveredInResharding,
        /// A backup fails because a partition does not reply.
        BackupTimedOut,
        /// A backup fails because a node has lost the shadow.
        BackupCopyLost,
        /// A backup fails because a node needs the memory of the shadow.
        BackupOutOfMemory,
        /// A page of a backup is read during a resharding.
        BackupInResharding,
        /// A page of a backup is read while a partition moves.
        BackupInMove,
        /// A leader evicts a key while it sends a snapshot.
        EvictedInSnapshot,
        /// A leader evicts a key while a follower is damaged.
        EvictedInRepair,
        /// A cluster below the newest level evicts a key.
        EvictedAtOlderLevel,
        /// A flush invalidates all keys of a tracking client.
        FlushInvalidated,
        /// An invalidation reaches a client that waits for a reply.
        InvalidatedBeforeReply,
        /// A deposed, recovering or stale node sends an invalidation.
        InvalidatedInTrouble,
        /// A node sends an invalidation during a resharding.
        InvalidatedInResharding,
        /// An eventual write of level `majority` is refused.
        EventualWithoutMajority,
        /// An eventual write of level `all` is refused.
        EventualWithoutReplicas,
        /// An eventual write is refused because a node is full.
        EventualAtFullNode,
        /// An eventual replica finds that its memory is corrupted.
        EventualCorruptionFound,
        /// A node stands in for an eventual partition that is moving.
        StandInDuringMove,
        /// A replica sweeps an eventual partition that is moving.
        SweptDuringMove,
        /// A node of an older release becomes a leader.
        OlderNodeLeads,
        /// Such a node installs a snapshot.
        OlderNodeGetsSnapshot,
        /// A comparison repairs an eventual replica of such a node.
        OlderNodeRepaired,
        /// The cluster rises to the newest level while faults go on.
        UpgradedAmidFaults,
        /// The reply and the writes of a transaction across partitions are compared with the model.
        CrossingModelled,
        /// The coordinator runs a call on an excerpt. It counts once in a run.
        DraftedOnExcerpt,
        /// Commands of one pipeline travel together. It counts once in a run.
        CommandsPipelined,
        /// The notifications between two markers are compared with the model.
        NotificationsCompared,
        /// Those markers are of different leaders.
        NotificationsAcrossFailover,
        /// A backup with keys of the model is compared with it.
        BackupCompared,
        /// A backup with eventual keys is compared with their replicas.
        EventualBackupCompared,
        /// The TTL from a write across partitions is compared with true time.
        TimerAcrossJudged,
        /// A leader evicts by LRU or LFU, and keeps a hot key and a cold one.
        HotKeySpared,
        /// A machine loses power while it has unsynced bytes of a killed process.
        PowerCutAfterKill,
        /// All nodes start with another number of engines.
        EnginesChanged,
        /// The keys of a partition in an export are compared with the history.
        ExportCompared,
        /// The same for a point-in-time export.
        PastExportCompared,
        /// The keys that an undo has rebuilt are compared with the model.
        UndoCompared,
        /// An export finishes a transaction across partitions.
        ExportAppliedWriteSet,
        /// A leader answers a read after the end of its lease, and does not renew that.
        ReadRenewedNoLease,
        /// A leader answers a read, and its last entry only renews its lease.
        ReadRenewedLease,
        /// A leader feeds a follower from its log files.
        FedFromLogFiles,
        /// A leader cannot read a file for a follower.
        ReadFailed,
        /// A node catches up by a copy, under steady writes and through pauses.
        CaughtUpByCopy,
        /// Two nodes connect, of which one has changed its address.
        FoundAtNewAddress,
        /// A node starts at the former address of another one.
        AddressReused,
        /// A node closes a client that has been silent for its `timeout`.
        IdleClientClosed,
        /// A node that reaches no majority says that it is not ready.
        NotReadyInMinority,
        /// A node that reaches all leaders, but not all nodes, says that it is ready.
        ReadyInMajority,
        /// A sole voter commits and applies its own entries while it recovers.
        CommittedInRecovery,
        /// All disks of a settled cluster take seconds for each sync.
        AllDisksSlow,
        /// Amid faults, a leader spares a follower that is out of disk. It counts once in a run.
        FollowerSpared,
        /// A leader does not know yet that a later term has committed.
        LeaderOutdated,
        /// A stale read has to see a recent write, because WAIT may have counted its replica.
        ReadFollowedWait,
        /// Writes at all nodes of a settled cluster pass a full disk.
        WritesPassedFullDisk,
        /// Then that disk is needed for a delete, because other nodes stop.
        FullDiskNeeded,
        /// Or it is needed, and too far behind to be of use.
        FullDiskAwaited,
        /// Or deletes give it room.
        DeletesFreedFullDisk,
        /// Most nodes have run on empty disks, and their real disks serve again.
        MostVolumesWereLate,
        /// A late volume returns amid faults, after its substitute has been repaired.
        OldDiskAmidFaults,
        /// Unfair faults have left a cluster unable to settle.
        StuckForGood,
        /// An invalidation reaches a connection at another node.
        RedirectedAcrossNodes,
        /// Such a connection is closed while it is owed an invalidation.
        RedirectTargetClosed,
        /// CLIENT KILL closes a connection at another node.
        KilledAcrossNodes,
        /// CLIENT UNBLOCK ends a wait at another node.
        UnblockedAcrossNodes,
        /// One of these two commands misses a node.
        KillMissedNode,
        /// A node shows a setting that was changed while some node was out of reach.
        AbsentNodeHasChange,
        /// A command on a document succeeds during a resharding.
        DocumentInResharding,
        /// A leader evicts a document.
        DocumentEvicted,
        /// The hits of a search are compared with the model.
        HitsCompared,
        /// The same with several partitions.
        HitsComparedAcross,
        /// The rows of an aggregation over several partitions are compared with the model.
        RowsComparedAcross,
        /// The same for several pages of a cursor.
        CursorCompared,
        /// A user is denied a command on an index or an alias, and the model judges that.
        IndexDenied,
        /// A replica needs more than one turn to build an index.
        IndexBuilding,
        /// A query needs more steps than a quick one has, and runs again as a slow one.
        SlowQuery,
    }
}

impl Rare {
    /// Counts it if the condition holds, unless this run has done so.
    pub(crate) fn count_once_if(self, holds: bool) {
        self.count_if(holds && OF_RUN.with_borrow(|tally| tally.rare[self as usize] == 0));
    }
}

crate::coverage::tally::listed! {
    /// A kind of request. Each must meet each [`NodeState`].
    pub(crate) enum Request {
        /// Any other read.
        Read,
        /// Any other write.
        Write,
        /// WATCH and EXEC.
        Transaction,
        /// Scripts and functions.
        Script,
        /// Blocking pops.
        Blocking,
        /// Commands on streams.
        Stream,
        /// Scans and KEYS.
        Scan,
        /// CHANGES.
        Changes,
        /// Commands on channels.
        PubSub,
        /// Commands of clients that cache keys.
        Tracking,
        /// BACKUP.
        Backup,
        /// WAIT and WAITAOF.
        Wait,
        /// Logins, and commands on users.
        Acl,
        /// Changes of the ring.
        Operator,
        /// Commands in eventual keyspaces.
        Eventual,
    }
}

crate::coverage::tally::listed! {
    /// The state of a node that gets a request, the rarest first, or what happens before its reply.
    pub(crate) enum NodeState {
        /// It acts as a leader, but another node leads in a later term.
        Deposed,
        /// It has not confirmed the users since its start, or has a damaged or unfilled replica.
        Recovering,
        /// It has missed a ring or an election, or needs a snapshot.
        Stale,
        /// It gives up a leadership while the request waits.
        StepsDown,
        /// It installs a snapshot while the request waits.
        GetsSnapshot,
        /// It deletes a replica while the request waits.
        LosesReplica,
    }
}

/// How often each kind of request has met a node in each state. It prints as a table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Requests([[u64; NodeState::ALL.len()]; Request::ALL.len()]);

impl Requests {
    pub(crate) fn count(&mut self, kind: Request, state: NodeState) {
        self.0[kind as usize][state as usize] += 1;
    }

    pub(crate) fn add(&mut self, others: &Self) {
        for (own, other) in self.0.as_flattened_mut().iter_mut().zip(others.0.as_flattened()) {
            *own += other;
        }
    }

    /// Each count with its name, such as `Backup+Deposed`.
    pub fn named(&self) -> impl Iterator<Item = (String, u64)> {
        let row = |kind| NodeState::ALL.map(|state| format!("{kind:?}+{state:?}"));
        Request::ALL.into_iter().flat_map(row).zip(self.0.into_iter().flatten())
    }
}

impl fmt::Display for Requests {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let states = NodeState::ALL.map(|state| format!("{:>13}", format!("{state:?}")));
        write!(formatter, "requests by the state of their node:\n{:14}{}", "", states.concat())?;
        for (kind, counts) in Request::ALL.into_iter().zip(self.0) {
            let counts = counts.map(|count| format!("{count:>13}")).concat();
            write!(formatter, "\n  {:<12}{counts}", format!("{kind:?}"))?;
        }
        Ok(())
    }
}

//! The faults, by name. The `world` module injects them.

macro_rules! faults {
    ($($(#[doc = $doc:literal])+ $name:ident = $text:literal,)+) => {
        /// Something that goes wrong at some moment, for some time.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum Fault {
            $($(#[doc = $doc])+ $name,)+
        }

        impl Fault {
            /// All faults, in order.
            pub const ALL: [Self; FAULTS] = [$(Self::$name,)+];

            /// The name in traces and on the command line.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)+
                }
            }
        }

        /// Number of faults.
        pub const FAULTS: usize = [$(stringify!($name),)+].len();
    };
}

faults! {
    /// A network partition into two halves.
    PartitionHalves = "partition-halves",
    /// A network partition that puts each node on a random side.
    PartitionRandom = "partition-random",
    /// One node is cut off.
    Isolate = "isolate",
    /// A leader is cut off, with at most one companion.
    IsolateLeader = "isolate-leader",
    /// Messages between two nodes pass in one direction only.
    OneWay = "one-way",
    /// Two sides are cut off from each other. Both still reach one node in the middle.
    Bridge = "bridge",
    /// A link fails and recovers again and again.
    Flap = "flap",
    /// Links hold their messages and release them later, in one burst.
    Hold = "hold",
    /// Half of the links are clogged one by one and released in another order (`FoundationDB`'s
    /// swizzle-clogging).
    Swizzle = "swizzle",
    /// Links have little bandwidth.
    SlowLink = "slow-link",
    /// A connection breaks, and the bytes in flight are lost.
    Reset = "reset",
    /// Datagrams between two nodes are lost in one direction. Connections still work.
    DatagramLoss = "datagram-loss",
    /// A node receives datagrams of another cluster.
    ForeignCluster = "foreign-cluster",
    /// Messages of one kind are lost.
    DropKind = "drop-kind",
    /// Syncs do not return for a while.
    DiskStall = "disk-stall",
    /// Syncs take long for a while.
    DiskSlow = "disk-slow",
    /// A sync fails: the node stops.
    SyncError = "sync-error",
    /// A write finds no space: the node stops.
    NoSpace = "no-space",
    /// A node loses power, and bits have flipped on its disk when it returns.
    Rot = "rot",
    /// A node loses power, and an acknowledged write is missing when it returns.
    LostWrite = "lost-write",
    /// A node loses power, and a block is in the wrong place when it returns.
    Misdirected = "misdirected",
    /// A node loses power, and a file or part of it is unreadable when it returns.
    Unreadable = "unreadable",
    /// A node loses power, and has an old copy of a file when it returns.
    OldCopy = "old-copy",
    /// A node loses power, and its disk is empty when it returns.
    Wiped = "wiped",
    /// A wall clock jumps forward.
    ClockForward = "clock-forward",
    /// A wall clock jumps back.
    ClockBack = "clock-back",
    /// A wall clock stands still.
    ClockFreeze = "clock-freeze",
    /// A monotonic clock runs fast or slow.
    ClockDrift = "clock-drift",
    /// A time daemon corrects a wall clock.
    ClockSync = "clock-sync",
    /// A process is killed.
    Crash = "crash",
    /// A leader's process is killed.
    CrashLeader = "crash-leader",
    /// A node loses power.
    PowerCut = "power-cut",
    /// Several nodes, or all, lose power at the same moment.
    PowerCutAll = "power-cut-all",
    /// A process is paused, as by SIGSTOP, and resumed later.
    Pause = "pause",
    /// A leader's process is paused.
    PauseLeader = "pause-leader",
    /// A leader is paused and cut off, and clients ask it when it resumes. Or its messages are held
    /// while all other nodes restart and elect another leader.
    StaleLeader = "stale-leader",
    /// A leader that appends is cut off with one companion. The companion's replies are held until
    /// the leader has been replaced and, perhaps, leads again.
    StaleAnswers = "stale-answers",
    /// Each turn of a node takes long.
    SlowCpu = "slow-cpu",
    /// A key changes in the memory of a process.
    MemoryCorruption = "memory-corruption",
    /// A process is killed soon after each start, several times.
    RestartLoop = "restart-loop",
    /// A node transfers its leaderships, stops and starts again.
    GracefulRestart = "graceful-restart",
    /// A candidate is cut off with one voter, whose disk is replaced right after its vote. The
    /// candidate reaches other voters only after that disk has been repaired.
    ForgottenVote = "forgotten-vote",
    /// A leader is cut off and replaced as soon as its lease allows. Clients ask it until its lease
    /// ends.
    LeaseEnd = "lease-end",
    /// A machine is suspended: its clocks go on, its processes do not. Clients ask it as it wakes.
    Suspend = "suspend",
    /// Triggered: a node that just began a campaign is killed.
    CrashCandidate = "crash-candidate",
    /// Triggered: a node that just followed a new leader loses power.
    CutVoter = "cut-voter",
    /// Triggered: a new leader is cut off with at most one companion.
    IsolateNewLeader = "isolate-new-leader",
    /// Triggered: all messages from and to a new leader are held until after another term.
    HoldAcrossTerm = "hold-across-term",
    /// Triggered: the messages of one node to a new leader are held for some terms.
    HoldAnswers = "hold-answers",
    /// Triggered: a node whose log was just truncated is cut off together with its leader.
    IsolateCut = "isolate-cut",
    /// Triggered: a leader that has just appended is cut off.
    CutAppender = "cut-appender",
    /// Triggered: a node that just made or installed a snapshot loses power.
    CutAfterSnapshot = "cut-after-snapshot",
    /// Triggered: a node whose log was just truncated is killed.
    CrashTruncated = "crash-truncated",
    /// Triggered: a node that is sending a snapshot is killed, or the receiver no longer hears it.
    BreakSnapshot = "break-snapshot",
    /// Triggered: a node that was just repaired loses power again.
    CutRepaired = "cut-repaired",
    /// Triggered: a leader that ordered another replica to take over is cut off before it learns
    /// the result. Clients ask it.
    CutOffOldLeader = "cut-off-old-leader",
    /// Triggered: a node that just took a step of a move loses power, or its messages are held.
    /// Or it returns to a partition, and its old replies arrive again.
    BreakMove = "break-move",
    /// Triggered: batches and chunks arrive late, during a comparison. Or a receipt does, after a
    /// write or a new ring has made it void.
    LateMessages = "late-messages",
}

impl Fault {
    /// Whether an event triggers it. All others are planned.
    pub(crate) fn is_triggered(self) -> bool {
        self >= Self::CrashCandidate
    }

    /// Whether `draw` decides on it apart from the others, so that their random choices stay.
    pub(crate) fn drawn_apart(self) -> bool {
        matches!(self, Self::LeaseEnd | Self::Suspend | Self::CutOffOldLeader)
    }

    /// Whether it damages bytes that a disk had acknowledged.
    pub(crate) fn damages(self) -> bool {
        (Self::Rot..=Self::Wiped).contains(&self)
    }
}

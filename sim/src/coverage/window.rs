//! The short windows of the protocols: how each one shows, and which faults suit it.
//!
//! Random faults and requests rarely fall into a state that lasts for one round trip. So the
//! nemesis watches for these states, and aims at them: see `nemesis/aim.rs`.

use std::fmt;

use driftless_core::ring::{Migration, Ring};
use driftless_core::{Engine, Epoch, Event, PartitionId, ReplicaView};

use crate::fault::Fault;

/// A state that a protocol passes through quickly.
#[derive(Debug)]
pub(crate) struct Window {
    pub(crate) name: &'static str,
    /// Of this many seeds, one aims at it.
    pub(crate) one_in: u64,
    pub(crate) sign: Sign,
    /// Each blow needs a seed that has its fault.
    pub(crate) blows: &'static [(Fault, Blow)],
}

/// How a window shows. A state opens it whenever that state begins.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Sign {
    /// An event, under the newest ring.
    Event(fn(&Event, &Ring) -> bool),
    /// A replica campaigns because its leader has ordered that.
    OrderedCampaign,
    /// A leader writes to its disk.
    Append,
    /// Another replica wins an election, and this one still leads.
    Outvoted,
    /// A state of a leader.
    Leader(fn(&ReplicaView<'_>) -> bool),
    /// A state of an engine, under the newest ring.
    Engine(fn(&Engine, &Ring) -> bool),
    /// A counter of an engine rises.
    Count(fn(&Engine) -> u64),
}

/// What happens to the node of a window. Its *peer* is the receiver of a copy, or else the leader.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Blow {
    Crash,
    /// It is killed, and starts again at once.
    Restart,
    PowerCut,
    Pause,
    StallDisk,
    /// Its wall clock is put forward, as far as the seed allows.
    StepClock,
    /// It is cut off, with at most one companion.
    Isolate,
    /// Its messages are held until after an election.
    Hold,
    /// The messages of one other node to it are held for some terms.
    HoldReplies,
    /// All messages of this kind are lost.
    Lose(&'static str),
    /// The others take it for crashed, while clients go on reading there.
    Depose,
    /// Its peer hears nothing more, while clients go on reading there.
    DeposePeer,
    IsolatePeer,
    IsolateWithPeer,
    CutFromPeer,
    /// Its peer no longer hears it.
    MuteToPeer,
    CrashCoordinator,
    /// Its messages from and to the coordinator are held.
    HoldCoordinator,
}

/// The blows that suit any window. Each ends it, or keeps it open for longer.
pub(crate) const ANY: &[(Fault, Blow)] = &[
    (Fault::Crash, Blow::Crash),
    (Fault::RestartLoop, Blow::Restart),
    (Fault::PowerCut, Blow::PowerCut),
    (Fault::Pause, Blow::Pause),
    (Fault::DiskStall, Blow::StallDisk),
    (Fault::Isolate, Blow::Isolate),
    (Fault::Hold, Blow::Hold),
];

macro_rules! windows {
    ($($name:ident, 1 in $one_in:literal, $sign:expr,
        [$($fault:ident: $($blow:ident $(($kind:literal))?)|+),*];)*) => {
        &[$(Window {
            name: stringify!($name),
            one_in: $one_in,
            sign: $sign,
            blows: &[$($((Fault::$fault, Blow::$blow $(($kind))?),)+)*],
        },)*]
    };
}

macro_rules! event {
    ($($name:ident)|+) => {
        Sign::Event(|event, _| matches!(event, $(Event::$name { .. })|+))
    };
}

/// All windows. An event opens only the first one that it fits.
#[allow(clippy::redundant_closure_for_method_calls, reason = "a method fits only one lifetime")]
pub(crate) const WINDOWS: &[Window] = windows! {
    // Elections and leases.
    Transfer, 1 in 1, Sign::OrderedCampaign,
        [CutOffOldLeader: DeposePeer, CrashCandidate: Crash];
    Campaign, 1 in 16, event!(Campaigning), [CrashCandidate: Crash];
    NewFollower, 1 in 16, event!(Following), [CutVoter: PowerCut];
    NewLeader, 1 in 8, event!(Leading),
        [IsolateNewLeader: Isolate, HoldAcrossTerm: Hold, HoldAnswers: HoldReplies];
    FirstCommit, 1 in 8, Sign::Leader(|it| it.has_caught_up()), [LeaseEnd: Depose];
    LeaseChanges, 1 in 1, Sign::Leader(changes_lease),
        [LeaseEnd: Depose, IsolateLeader: Depose, StaleLeader: Depose];
    Deposed, 1 in 1, Sign::Outvoted, [Hold: Hold];
    SteppedDown, 1 in 8, event!(SteppedDown), [];

    // Logs, copies and repairs.
    Appended, 1 in 16, Sign::Append, [CutAppender: Isolate];
    HalfApplied, 1 in 4, Sign::Leader(|it| it.within_entry), [IsolateLeader: Depose];
    Truncated, 1 in 1, event!(Truncated), [IsolateCut: IsolateWithPeer, CrashTruncated: Crash];
    SnapshotMade, 1 in 8, event!(SnapshotMade), [CutAfterSnapshot: PowerCut];
    CopyBegins, 1 in 1, event!(SnapshotSending),
        [BreakSnapshot: Crash | IsolatePeer | CutFromPeer | MuteToPeer];
    CopyInstalled, 1 in 1, event!(SnapshotInstalled), [CutAfterSnapshot: PowerCut];
    Starting, 1 in 16, Sign::Engine(|it, _| !it.knows_users()), [];
    Repairing, 1 in 1, Sign::Leader(|it| it.damaged_followers().next().is_some()), [];
    Repaired, 1 in 2, event!(Repaired), [CutRepaired: PowerCut];

    // Transactions across partitions, and backups.
    Prepared, 1 in 1, Sign::Leader(|it| it.store().has_locks()),
        [CrashLeader: CrashCoordinator, Hold: HoldCoordinator];
    Deciding, 1 in 8, Sign::Leader(|it| it.partition == PartitionId::RING && it.commit < it.last),
        [IsolateLeader: Depose];
    Decided, 1 in 2, Sign::Count(|it| it.across_counts().batches), [];
    RolledBack, 1 in 1, Sign::Count(|it| it.across_counts().restarts), [];
    LocksInherited, 1 in 1, Sign::Leader(|it| it.store().has_locks() && !it.has_caught_up()),
        [CrashLeader: CrashCoordinator, Hold: HoldCoordinator];
    BackupHold, 1 in 1, Sign::Leader(|it| it.is_held()), [IsolateLeader: Depose];

    // The ring. Without AskRing, only the voters of partition 0 learn a new one.
    Founding, 1 in 1, Sign::Engine(|it, _| is_unfounded(it.ring()) && it.knows_users()),
        [Hold: HoldCoordinator, CrashLeader: CrashCoordinator];
    LevelUnknown, 1 in 2, Sign::Engine(|it, ring| is_unfounded(it.ring()) && !is_unfounded(ring)),
        [Hold: HoldCoordinator, DropKind: Lose("AskRing")];
    LevelRises, 1 in 1,
        Sign::Engine(|it, ring| !is_unfounded(it.ring()) && it.ring().level() < ring.level()),
        [Hold: HoldCoordinator, DropKind: Lose("AskRing")];
    MigrationBegins, 1 in 1, Sign::Engine(|it, ring| !migrates(it.ring()) && migrates(ring)),
        [Hold: HoldCoordinator, DropKind: Lose("AskRing")];
    MoveStep, 1 in 2, event!(Reconfigured), [BreakMove: PowerCut | Hold];
    JointConfiguration, 1 in 1, Sign::Leader(|it| it.config.is_joint()), [IsolateLeader: Depose];
    ReplicaDeleted, 1 in 1, event!(ReplicaDeleted), [BreakMove: PowerCut | Hold];

    // Resharding.
    Cutover, 1 in 1,
        Sign::Event(|it, ring| matches!(it, Event::RingChanged { .. }) && ring.pause().is_some()),
        [BreakMove: Restart | PowerCut | Hold | Lose("AskRing")];
    Sealed, 1 in 1, Sign::Leader(|it| it.store().is_sealed()), [CrashLeader: CrashCoordinator];
    SwitchUnknown, 1 in 1, Sign::Engine(|it, ring| it.ring().partitioning() != ring.partitioning()),
        [Hold: HoldCoordinator, DropKind: Lose("AskRing")];

    // Eventual keyspaces.
    KindChanges, 1 in 1, Sign::Engine(|it, _| it.ring().closing().is_some()),
        [Hold: HoldCoordinator];
    Comparison, 1 in 4, Sign::Engine(|it, _| it.eventual_views().any(|it| it.comparing.is_some())),
        [];
    StandIn, 1 in 1, event!(StandsIn), [BreakMove: PowerCut | Hold];
    Handover, 1 in 1, Sign::Engine(|it, _| it.eventual_views().any(|it| it.leaving)), [];
    HandedOver, 1 in 1, event!(HandedOver), [BreakMove: PowerCut | Hold];

    // TTLs. Without any, the time of a log follows the wall clock.
    FirstTtl, 1 in 3, Sign::Leader(may_await_first_ttl), [ClockForward: StepClock];
};

/// Whether a working leader has proposed another length of its lease.
fn changes_lease(leader: &ReplicaView<'_>) -> bool {
    leader.has_caught_up() && leader.config.lease != leader.config_at(leader.commit).lease
}

/// Whether no key has a TTL, but an entry that is not applied yet may set one.
fn may_await_first_ttl(leader: &ReplicaView<'_>) -> bool {
    leader.partition != PartitionId::RING
        && leader.applied < leader.last
        && leader.store().next_deadline().is_none()
}

fn is_unfounded(ring: &Ring) -> bool {
    ring.epoch() == Epoch(0)
}

fn migrates(ring: &Ring) -> bool {
    ring.migration() != Migration::None
}

/// What has hit one window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hits {
    pub(crate) rushes: u64,
    pub(crate) faults: u64,
}

/// How often rushes of clients and faults have hit each window. It prints as a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Windows(pub(crate) [Hits; WINDOWS.len()]);

impl Windows {
    pub(crate) const EMPTY: Self = Self([Hits { rushes: 0, faults: 0 }; _]);

    pub(crate) fn add(&mut self, others: &Self) {
        for (own, other) in self.0.iter_mut().zip(others.0) {
            own.rushes += other.rushes;
            own.faults += other.faults;
        }
    }

    /// Each count with its name, such as `Prepared+Rush` or `Prepared+Fault`.
    pub fn named(&self) -> impl Iterator<Item = (String, u64)> {
        WINDOWS.iter().zip(self.0).flat_map(|(Window { name, .. }, hits)| {
            [(format!("{name}+Rush"), hits.rushes), (format!("{name}+Fault"), hits.faults)]
        })
    }

    /// The names of the counts that are 0.
    pub fn missed(&self) -> Vec<String> {
        self.named().filter(|(_, count)| *count == 0).map(|(name, _)| name).collect()
    }
}

impl fmt::Display for Windows {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:<26} {:>10} {:>10}", "windows hit by:", "rushes", "faults")?;
        for (Window { name, .. }, Hits { rushes, faults }) in WINDOWS.iter().zip(self.0) {
            write!(formatter, "\n  {name:<24} {rushes:>10} {faults:>10}")?;
        }
        Ok(())
    }
}

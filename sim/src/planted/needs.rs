//! What a seed has to draw so that a planted bug may show, or is likely to. Hunts skip other seeds.

use driftless_core::config::{Bug, Fsync, Reads};
use driftless_core::ring::Ack;

use crate::check::planted::{is_eventual, is_of_eviction, is_of_moves, is_of_scripts};
use crate::draw::draw_with;
use crate::fault::Fault;
use crate::options::Options;
use crate::queue::MS;

/// One of this many seeds counts as promising whatever it draws, since a hint may be wrong.
const ANYWAY: u64 = 256;
/// A hunt looks at this many seeds for each one that it may play.
const SKIPPED: u64 = 1_000;

/// Up to `count` promising seeds with a bug, from `first` on.
pub(super) fn promising(bug: Bug, first: u64, count: u64) -> impl Iterator<Item = Options> {
    let seeds = first..first.saturating_add(SKIPPED * count);
    let drawn = seeds.map(move |seed| draw_with(seed, bug));
    drawn.filter(move |options| is_promising(bug, options)).take(count as usize)
}

/// Whether a seed has the features that a bug needs.
pub(super) fn may_show(bug: Bug, options: &Options) -> bool {
    let workload = &options.workload;
    (workload.eventual.is_some() || !is_eventual(bug))
        && (options.pressure.is_some() || !is_of_eviction(bug))
        && (workload.scripts > 0 || !is_of_scripts(bug))
        && (options.elastic.is_some() || !is_of_moves(bug) || bug == Bug::AllIsMajority)
        && (workload.stream || bug != Bug::IdFromLeadersClock)
        && (workload.backups > 0 || bug != Bug::ReleasedOneByOne)
}

/// Whether it also has those that make the bug far more likely.
fn is_promising(bug: Bug, options: &Options) -> bool {
    let hints = [has_clients_for, has_cluster_for, has_faults_for];
    may_show(bug, options)
        && (hints.iter().all(|hint| hint(bug, options)) || options.seed % ANYWAY == ANYWAY - 1)
}

fn has_clients_for(bug: Bug, options: &Options) -> bool {
    let workload = &options.workload;
    match bug {
        Bug::CopyForgetsDeadline | Bug::MSetNxSetsSome => workload.modelled > 0,
        Bug::FlushMissesKeyspace => workload.mixed_commands,
        Bug::ReleasedOneByOne => options.partitions > 1,
        Bug::NewsOvertakesAnswer | Bug::SilentFeedTrusted => workload.caches > 0,
        Bug::UnansweredHasNoSubscribers | Bug::LostMessageUnnoticed | Bug::EventsRepeated => {
            workload.subscribers > 0
        }
        Bug::TimeOverWhileTaking
        | Bug::TakenForNobody
        | Bug::WaiterOvertaken
        | Bug::NewestWaiterFirst
        | Bug::RenameWakesNobody
        | Bug::LostQuestionUnnoticed => workload.workers > 0 && !workload.stream,
        Bug::WatchedComparedOnArrival | Bug::TransactionSeenHalfDone => workload.transactions > 0,
        Bug::TransactionRepeated => workload.journals > 0 && options.network.loss > 0,
        Bug::PartialLooksRefused => workload.multi > 0 && options.partitions > 1,
        Bug::PermanentKeyEvicted => options.pressure.is_some_and(|it| it.policy.is_volatile()),
        Bug::SilentThirdReplaced => {
            options.nodes >= 5 && options.elastic.as_ref().is_some_and(|it| it.grace_s <= 3)
        }
        Bug::NoPreVote => !options.phases.core_only && !options.phases.broken_links,
        Bug::WriteToldInPart => workload.watchers > 0,
        Bug::WaitCountsConnected => workload.waits > 0,
        Bug::AllIsMajority => workload.ack == Ack::All,
        Bug::RightsOfLogin => workload.users > 0,
        Bug::StaleUnbounded => workload.read_only > 0 && options.timing.max_staleness.0 <= 10 * MS,
        Bug::MovedThoughTaken | Bug::MovedToLearner => workload.in_cluster_mode > 0,
        Bug::MovedWithoutNotice => workload.notices,
        Bug::EntryUncut | Bug::SnapshotUncut => workload.large_bytes > 0,
        Bug::SpanFromWallClock
        | Bug::LogClockStandsStill
        | Bug::LogClockJumps
        | Bug::OldDeadlineStays => workload.expiring > 0,
        Bug::KindBeforeClosed => workload.eventual.is_some_and(|it| it.changes_kind),
        _ => true,
    }
}

fn has_cluster_for(bug: Bug, options: &Options) -> bool {
    let phases = &options.phases;
    let elastic = options.elastic.as_ref();
    let has_leases = options.reads == Reads::Lease && options.factor >= 3;
    match bug {
        Bug::LastPassSkipped
        | Bug::FirstSourceSwitches
        | Bug::EarlierImportsStay
        | Bug::NewLogTimeBehind
        | Bug::OldReadyCounts => elastic.is_some_and(|it| it.reshards),
        Bug::SealWithoutPause => elastic.is_some_and(|it| it.reshards && it.calm),
        Bug::ZonesIgnored => elastic.is_some_and(|it| it.zones > 1),
        Bug::TableFromNothing | Bug::NoGracePeriod => elastic.is_some_and(|it| it.only_joins),
        Bug::AllAreNeighbours => options.limits.mesh_nodes < options.nodes,
        Bug::AbandonedTargetForgotten
        | Bug::LateReportCounts
        | Bug::DeletedReplicaAcks
        | Bug::DeletedByOldRing
        | Bug::DeletedByOwnLog
        | Bug::DeletionNotReconsidered
        | Bug::PartitionBeginsTwice
        | Bug::OldTargetFollowed
        | Bug::OldPlanApplied => elastic.is_some_and(|it| !it.only_joins && it.gap == 100 * MS),
        Bug::ReportedUnwritten | Bug::SnapshotNotSynced | Bug::VoteNotSynced => {
            options.fsync != Fsync::Always
        }
        Bug::TermBeginsUnsynced | Bug::OverruledStays | Bug::ConfigNotSynced => {
            options.may_lose_writes()
        }
        Bug::SnapshotEndsLoss | Bug::SalvageKeepsSeen => options.nodes == 1,
        Bug::SnapshotDropsNewer | Bug::SnapshotVoidsNewer => {
            options.limits.chunk_bytes <= 64 && options.limits.log_bytes <= 16 << 10
        }
        Bug::StaleVoteCounted => options.timing.election_spread.0 <= 150 * MS,
        Bug::HandsOnward => options.timing.rebalance_after.0 <= 200 * MS,
        Bug::NoIndirectProbe => phases.datagram_loss,
        Bug::NoRelay => phases.broken_links,
        Bug::SuspicionForever | Bug::LogKeptForAll => phases.core_only || phases.lost_nodes,
        Bug::FirstKeyDecides | Bug::MissingPartIsEmpty => options.partitions > 1,
        Bug::UnreachableLeaderFollowed => options.factor < options.nodes,
        Bug::OldEntryHeals | Bug::StaleAckCounted | Bug::UnsortedQuorum => options.factor >= 5,
        Bug::RepairOutlivesLife => options.echoes && options.elastic.is_none(),
        Bug::LeaseForgetsDrift => has_leases && options.timing.drift_ppm >= 200_000,
        Bug::LeaseBySettings => has_leases && options.settings_differ,
        Bug::LeaseFromAnswer
        | Bug::TransfersUnsettled
        | Bug::ReadsAfterOrder
        | Bug::SleepLeftOut
        | Bug::ReadWithoutLease
        | Bug::NoCommitWait => has_leases,
        _ => true,
    }
}

fn has_faults_for(bug: Bug, options: &Options) -> bool {
    let fault = match bug {
        Bug::LeaseForgetsDrift
        | Bug::LeaseFromAnswer
        | Bug::LeaseBySettings
        | Bug::TransfersUnsettled
        | Bug::ReadWithoutLease
        | Bug::NoCommitWait => Fault::LeaseEnd,
        Bug::ReadsAfterOrder => Fault::CutOffOldLeader,
        Bug::SleepLeftOut => Fault::Suspend,
        Bug::OldEntryHeals => Fault::ForgottenVote,
        Bug::StaleAckCounted => Fault::StaleAnswers,
        Bug::MajorityBySettings => Fault::StartAlone,
        Bug::LostDiskIsNew => Fault::Wiped,
        Bug::ChecksumNotChained => Fault::Misdirected,
        Bug::UnreadableIsTorn => Fault::Unreadable,
        Bug::CacheTrusted => Fault::SyncError,
        Bug::CorruptionForgotten | Bug::RepairNeedsMajority => Fault::MemoryCorruption,
        Bug::ClustersMerge => Fault::ForeignCluster,
        Bug::LogClockJumps => Fault::ClockForward,
        Bug::DeletedReplicaAcks => Fault::BreakMove,
        Bug::OldPieceTaken | Bug::LateBatchTaken | Bug::ReceiptOutlivesWrite => Fault::LateMessages,
        _ => return true,
    };
    let faults = &options.faults;
    options.may(fault)
        && if fault.is_triggered() { faults.trigger > 0 } else { faults.gap <= 600 * MS }
}

//! For each planted bug, the checkers that can find it and what brings it out.
//! `driftless-sim planted` compares this with the checker that did find it.

mod backups;
mod eventual;
mod eviction;
mod moves;
mod promises;
mod scenarios;
mod scripts;
mod streams;
mod tracking;

pub(crate) use moves::is_of_moves;
pub use scripts::is_of_scripts;

use driftless_core::config::Bug;

use super::{
    acl_enforced, applied_monotonic, bounded, commit_is_final, committed_immutable, config_overlap,
    durable_quorum, election_safety, exactly_once, false_suspicion, heard, leader_completeness,
    life_grows, linearizable, liveness, log_matching, match_index, members_converged,
    membership_lattice, message_loop, one_owner, popped, promise_is_durable, reply_matches_commit,
    state_equal, state_machine_safety, term_monotonic, term_start_kept, ttl_bounds, unix_time_kept,
    users_known, wait_is_true, waiter_first, watch_guarantees, whole_answer, whole_transaction,
};

const ELECTION: &str = election_safety::NAME;
const TERM: &str = term_monotonic::NAME;
const APPLIED: &str = applied_monotonic::NAME;
const MATCHING: &str = log_matching::NAME;
const COMPLETE: &str = leader_completeness::NAME;
const IMMUTABLE: &str = committed_immutable::NAME;
const MACHINE: &str = state_machine_safety::NAME;
const FINAL: &str = commit_is_final::NAME;
const QUORUM: &str = durable_quorum::NAME;
const SHADOW: &str = match_index::NAME;
const REPAIR: &str = super::repair_is_new::NAME;
const PROMISE: &str = promise_is_durable::NAME;
const REPLY: &str = reply_matches_commit::NAME;
const REPLAY: &str = super::as_modelled::NAME;
const LINEARIZABLE: &str = linearizable::NAME;
const ONCE: &str = exactly_once::NAME;
const STATE: &str = state_equal::NAME;
const RECOVERY: &str = state_equal::RECOVERY;
const CORRUPT: &str = state_equal::CORRUPT;
const TTL: &str = ttl_bounds::NAME;
const CHANGES: &str = watch_guarantees::NAME;
const USERS: &str = users_known::NAME;
const MEMBERS: &str = membership_lattice::NAME;
const TOGETHER: &str = members_converged::NAME;
const SUSPICION: &str = false_suspicion::NAME;
const LIFE: &str = life_grows::NAME;
const WHOLE: &str = whole_answer::NAME;
const CONVERGED: &str = liveness::CONVERGED;
const LIVENESS: &str = liveness::LIVENESS;
const RIGHTS: &str = acl_enforced::NAME;
const WAIT: &str = wait_is_true::NAME;
const HEARD: &str = heard::NAME;
const POPPED: &str = popped::NAME;
const BOUNDED: &str = bounded::NAME;
const HALF: &str = whole_transaction::NAME;

/// The name for a failed assertion of the core.
pub const ASSERTION: &str = "Assertion";

/// Name of a check that `world` makes itself: no message exceeds the limits, since others wait
/// behind it.
pub const MESSAGE_SIZE: &str = "MessageSizeBound";

/// Name of a check that `world` makes itself: what a node has recovered from a damaged disk is
/// there after the next start.
pub const RECOVERED_STAYS: &str = "RecoveredStays";

/// Name of a check that `world` makes itself: a few seconds after the last change of faults, every
/// running node that may stand in takes eventual writes.
pub const AVAILABLE: &str = "AlwaysWritable";

/// A planted bug and how to find it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Planted {
    /// The bug.
    pub bug: Bug,
    /// The checkers that can find it, the likeliest first.
    pub finders: &'static [&'static str],
    /// The workload and faults that bring it out.
    pub helped_by: &'static str,
    /// A scenario that fails with it, if these faults rarely coincide in a seed.
    pub scenario: Option<&'static str>,
}

/// All planted bugs, in the order of their declaration.
pub fn all() -> Vec<Planted> {
    let tables = [
        ELECTIONS,
        REPLICATION,
        ANSWERS,
        OTHER_COMMANDS,
        FILES,
        TIME_AND_MEMBERS,
        LEASES,
        SEVERAL_KEYS,
        COMMANDS,
        scenarios::IN_SCENARIOS,
        moves::MOVES,
        eventual::EVENTUAL,
        eviction::EVICTION,
        streams::STREAMS,
        tracking::TRACKING,
        scripts::SCRIPTS,
        backups::BACKUPS,
        promises::PROMISES,
    ];
    let mut all = tables.concat();
    all.sort_by_key(|planted| planted.bug);
    all
}

/// Whether only seeds with eventual keyspaces can show a bug.
pub fn is_eventual(bug: Bug) -> bool {
    eventual::EVENTUAL.iter().any(|planted| planted.bug == bug)
}

/// Whether only seeds with short memory can show a bug.
pub fn is_of_eviction(bug: Bug) -> bool {
    eviction::EVICTION.iter().any(|planted| planted.bug == bug)
}

const fn planted(bug: Bug, finders: &'static [&'static str], helped_by: &'static str) -> Planted {
    Planted { bug, finders, helped_by, scenario: None }
}

const ELECTIONS: &[Planted] = &[
    planted(
        Bug::VoteBeforeDurable,
        &[PROMISE, ELECTION],
        "any election with slow syncs; the harm needs a crash of a voter just after its vote",
    ),
    planted(
        Bug::TermNotDurable,
        &[PROMISE, TERM, ELECTION],
        "any election; the harm needs a voter that restarts during the election",
    ),
    planted(
        Bug::NoUpToDateCheck,
        &[COMPLETE, IMMUTABLE, term_start_kept::NAME],
        "a follower that is cut off during writes and joins again while the leader is cut off",
    ),
    planted(
        Bug::StaleVoteCounted,
        &[PROMISE, ELECTION],
        "votes that a link holds until the next term, and elections that fail",
    ),
    planted(
        Bug::StepDownClearsVote,
        &[PROMISE, TERM, ELECTION],
        "two candidates in one term: equal election timeouts, and delays of about a timeout",
    ),
    planted(
        Bug::DamagedVotes,
        &[COMPLETE, IMMUTABLE, ELECTION, LIVENESS, QUORUM, config_overlap::NAME],
        "bit rot at the end of a follower's log, a restart, and an election without the leader",
    ),
    planted(
        Bug::LifeReused,
        &[LIFE, LINEARIZABLE],
        "restarts; the harm needs forwarded counters while the forwarding node restarts",
    ),
    planted(
        Bug::VotesTwice,
        &[ELECTION, PROMISE],
        "two candidates that reach the same voter in one term: similar timeouts, long delays",
    ),
    planted(
        Bug::HandsOnward,
        &[liveness::TERM_GROWTH],
        "preferred leaders that take over again soon, without further faults",
    ),
    planted(
        Bug::LostDiskIsNew,
        &[PROMISE, COMPLETE, IMMUTABLE, ELECTION],
        "a disk that has acknowledged entries and is wiped, and an election without the other \
             replica that holds them",
    ),
    planted(
        Bug::OldEntryHeals,
        &[REPAIR, PROMISE, ELECTION, COMPLETE, IMMUTABLE],
        "five nodes, and a voter whose disk is replaced just after its vote",
    ),
    planted(Bug::RepairOutlivesLife, &[REPAIR], "a disk that is damaged twice, and echoes"),
    planted(
        Bug::MajorityBySettings,
        &[PROMISE, ELECTION, COMPLETE, IMMUTABLE, QUORUM, config_overlap::NAME],
        "a process that restarts with settings that list no other node",
    ),
];

const REPLICATION: &[Planted] = &[
    planted(
        Bug::OldTermCommit,
        &[FINAL, IMMUTABLE, COMPLETE, MACHINE],
        "figure 8: five nodes, small appends, and leaders that crash just after an append",
    ),
    planted(
        Bug::AckBeforeDurable,
        &[SHADOW, QUORUM, COMPLETE],
        "any write with slow syncs; the harm needs a power cut of several nodes",
    ),
    planted(
        Bug::LeaderCountsUndurable,
        &[QUORUM, COMPLETE],
        "a leader whose disk is slower than those of its followers, and a power cut there",
    ),
    planted(
        Bug::TruncateOnOverlap,
        &[IMMUTABLE, SHADOW, QUORUM, APPLIED, ASSERTION],
        "duplicated and reordered appends, small appends, and many writes in flight",
    ),
    planted(
        Bug::CommitUnbounded,
        &[APPLIED, IMMUTABLE, MACHINE, QUORUM],
        "a follower with uncommitted entries that gets a heartbeat before the append that \
             truncates them",
    ),
    planted(
        Bug::StaleAckCounted,
        &[SHADOW, QUORUM, COMPLETE],
        "five nodes, and a leader that is cut off with one companion while it appends; the \
             companion's answers are held until both logs were truncated and it leads again",
    ),
    planted(
        Bug::AckOwnLast,
        &[SHADOW, QUORUM, COMPLETE, IMMUTABLE],
        "an old leader that returns with uncommitted entries, and one entry in each append",
    ),
    planted(
        Bug::QuorumIsHalf,
        &[QUORUM, PROMISE, ELECTION, LINEARIZABLE],
        "an even number of replicas, or a network partition into halves",
    ),
    planted(
        Bug::UnsortedQuorum,
        &[QUORUM, COMPLETE],
        "five nodes, and followers of different speed: one slow disk or link",
    ),
    planted(
        Bug::PreviousTermIgnored,
        &[MATCHING, IMMUTABLE, APPLIED],
        "an old leader with uncommitted entries that gets several entries of its successor",
    ),
    planted(
        Bug::EntryUncut,
        &[MESSAGE_SIZE, liveness::TERM_GROWTH, LIVENESS, CONVERGED],
        "large values, and links and turns that take longer for more bytes",
    ),
    planted(
        Bug::RepairedCountsWhole,
        &[SHADOW, QUORUM, COMPLETE],
        "a replica that is repaired during writes, with entries in flight to it at the end",
    ),
    planted(Bug::LogKeptForAll, &[liveness::LOG_GROWTH], "a node that is lost during many writes"),
    planted(
        Bug::SyncCreditedByIndex,
        &[PROMISE, SHADOW, QUORUM],
        "a follower whose last entries are replaced during a slow sync",
    ),
];

const ANSWERS: &[Planted] = &[
    planted(
        Bug::ReadWithoutLease,
        &[LINEARIZABLE],
        "a leader that is cut off with a reading client, while others write a few keys",
    ),
    planted(
        Bug::ReadBeforeCommit,
        &[LINEARIZABLE, USERS, WHOLE],
        "reads at a new leader whose commit index lags: few keys and frequent elections",
    ),
    planted(
        Bug::NoCommitWait,
        &[LINEARIZABLE],
        "a leader that is cut off with a valid lease and a reading client, while another \
             client writes to its successor; elections that are faster than a lease",
    ),
    planted(
        Bug::DoubtfulTailIgnored,
        &[LINEARIZABLE, USERS, WHOLE],
        "a leader that dies with entries in flight, and early reads of these keys at its \
             successor",
    ),
    planted(
        Bug::WaiterByIndex,
        &[REPLY, LINEARIZABLE, LIVENESS],
        "a leader that is cut off with writing clients, and whose entries are then replaced",
    ),
    planted(
        Bug::RetryNotDeduplicated,
        &[ONCE, LINEARIZABLE, STATE, TTL, POPPED],
        "counters and appended values through forwarding nodes, lost replies between nodes, \
             and leaders that crash just after a commit",
    ),
    planted(
        Bug::ReplyBeforeCommit,
        &[REPLY, LINEARIZABLE],
        "any write with delays; the harm needs a leader that dies just after an append",
    ),
    planted(
        Bug::RefusalForgotten,
        &[ONCE, LINEARIZABLE, LIVENESS, CONVERGED],
        "forwarding nodes, and a leader that refuses some writes of an attempt but accepts \
             later ones",
    ),
    planted(
        Bug::NoRelay,
        &[LIVENESS],
        "a link that stays broken after the heal, while both of its nodes reach a third one",
    ),
    planted(
        Bug::UsersGuessed,
        &[USERS],
        "a restart, or a first start after others have begun to write",
    ),
    planted(
        Bug::StaleUnbounded,
        &[LINEARIZABLE, REPLAY],
        "READONLY clients of a replica that lags or is cut off, and writes elsewhere",
    ),
    planted(
        Bug::MovedThoughTaken,
        &[REPLY, LINEARIZABLE, ONCE],
        "clients in cluster mode that write at the wrong node, and others that read",
    ),
];

/// Commands other than reads and writes of keys.
const OTHER_COMMANDS: &[Planted] = &[
    planted(
        Bug::WaitCountsConnected,
        &[WAIT],
        "clients that send WAIT right after their writes, and replicas of different speed",
    ),
    planted(
        Bug::WriteToldInPart,
        &[CHANGES],
        "writes that change many keys, and watching clients that ask for a few changes",
    ),
    planted(
        Bug::RightsOfLogin,
        &[RIGHTS],
        "users that are removed or lose permissions while clients are logged in as them",
    ),
];

const FILES: &[Planted] = &[
    planted(
        Bug::SnapshotDropsNewer,
        &[PROMISE, IMMUTABLE, APPLIED, QUORUM],
        "short logs in memory and small chunks, so that entries overtake a snapshot in flight",
    ),
    planted(
        Bug::SnapshotUncut,
        &[MESSAGE_SIZE, CONVERGED, LIVENESS, liveness::TERM_GROWTH],
        "large values, a replica that was away, and turns that take longer for more bytes",
    ),
    planted(
        Bug::ChangesJumped,
        &[CHANGES],
        "short logs in memory, so that a follower needs a snapshot",
    ),
    planted(
        Bug::SnapshotVoidsNewer,
        &[PROMISE],
        "small chunks, so that entries overtake a snapshot in flight, and a restart",
    ),
    planted(
        Bug::SnapshotWrongTerm,
        &[IMMUTABLE, LIVENESS, CONVERGED, COMPLETE, MATCHING],
        "a node that needs a snapshot after several terms, and an election that needs its vote",
    ),
    planted(
        Bug::SnapshotBeforeDurable,
        &[PROMISE, RECOVERY, IMMUTABLE],
        "small segments, slow syncs, and power cuts just after the removal of a segment",
    ),
    planted(
        Bug::DamageIsTorn,
        &[PROMISE, COMPLETE, IMMUTABLE, QUORUM],
        "damage to a synced entry, and an election without the other replica that holds it",
    ),
    planted(
        Bug::LastChunkLeftOut,
        &[RECOVERY, STATE, PROMISE],
        "small segments, and restarts of replicas that have made or installed snapshots",
    ),
    planted(
        Bug::CorruptionForgotten,
        &[CORRUPT, STATE, LIVENESS],
        "a key that changes in the memory of a replica",
    ),
    planted(
        Bug::RepairNeedsMajority,
        &[LIVENESS],
        "a key that changes in memory while another replica stays broken, or with two replicas",
    ),
    planted(
        Bug::CacheTrusted,
        &[PROMISE, QUORUM, RECOVERY],
        "a failed sync followed by a restart without a power cut",
    ),
    planted(
        Bug::UnreadableIsTorn,
        &[PROMISE, QUORUM, RECOVERY],
        "an unreadable end of the newest segment",
    ),
    planted(
        Bug::SnapshotEndsLoss,
        &[RECOVERED_STAYS, term_start_kept::NAME],
        "damage to the disk of a node without others, and small segments",
    ),
    planted(
        Bug::ReportedUnwritten,
        &[PROMISE, IMMUTABLE, COMPLETE, LINEARIZABLE],
        "acknowledgements after the write but before the sync, and killed processes",
    ),
    planted(
        Bug::SnapshotNotSynced,
        &[PROMISE],
        "acknowledgements after the write but before the sync, small segments, and power cuts",
    ),
    planted(
        Bug::VoteNotSynced,
        &[PROMISE, ELECTION],
        "acknowledgements after the write but before the sync, and any election",
    ),
    planted(
        Bug::TermBeginsUnsynced,
        &[term_start_kept::NAME],
        "entries that are acknowledged before the sync, and two power cuts of most nodes in short \
             succession",
    ),
    planted(
        Bug::OverruledStays,
        &[IMMUTABLE, CONVERGED, LIVENESS],
        "entries that are acknowledged before the sync, and a power cut of most nodes",
    ),
    planted(
        Bug::ChecksumNotChained,
        &[PROMISE, MATCHING, IMMUTABLE],
        "a write that lands in the place of a later one of the same length",
    ),
];

const TIME_AND_MEMBERS: &[Planted] = &[
    planted(
        Bug::ExpireByOwnClock,
        &[STATE, TTL],
        "keys with a time to live, clock offsets larger than that, and elections",
    ),
    planted(
        Bug::StampGoesBack,
        &[APPLIED, TTL, STATE, ASSERTION],
        "keys with a time to live, and clocks that step back under a leader",
    ),
    planted(
        Bug::SpanFromWallClock,
        &[TTL, REPLAY],
        "a leader whose wall clock is behind the log, and locks or keys that expire soon",
    ),
    planted(
        Bug::LogClockStandsStill,
        &[TTL, one_owner::NAME],
        "a leader whose wall clock is behind the log for longer than keys live",
    ),
    planted(
        Bug::LogClockJumps,
        &[TTL],
        "a leader whose wall clock is put forward by more than locks live",
    ),
    planted(
        Bug::SkewIgnored,
        &[unix_time_kept::NAME],
        "Unix times in commands, after a clock was put back",
    ),
    planted(
        Bug::OldDeadlineStays,
        &[TTL, REPLAY],
        "keys with a time to live that are overwritten without one, and read later",
    ),
    planted(
        Bug::RefuteWithoutIncarnation,
        &[TOGETHER],
        "message loss or pauses that cause a suspicion, and then a refutation",
    ),
    planted(
        Bug::LowerIncarnationWins,
        &[MEMBERS, TOGETHER],
        "delayed and duplicated datagrams around restarts and refutations",
    ),
    planted(Bug::DeadRevivedByRumour, &[MEMBERS], "gossip that a link holds until a node is dead"),
    planted(Bug::SuspicionForever, &[TOGETHER], "a node that stays broken after the heal"),
    planted(
        Bug::NoIndirectProbe,
        &[SUSPICION],
        "datagrams lost between two nodes in one direction at the end of a run",
    ),
    planted(
        Bug::ClustersMerge,
        &[MEMBERS],
        "datagrams from a node of another cluster, whose id is beyond those of this one",
    ),
];

const LEASES: &[Planted] = &[
    planted(
        Bug::LeaseForgetsDrift,
        &[LINEARIZABLE],
        "the largest allowed clock drift, and a leader that is replaced as its lease ends",
    ),
    planted(
        Bug::LeaseFromAnswer,
        &[LINEARIZABLE],
        "acknowledgements that arrive late, and clients that ask the leader during its \
             replacement",
    ),
    planted(
        Bug::TransfersUnsettled,
        &[LINEARIZABLE, CHANGES, super::rings::UNNOTICED],
        "a leader that transfers its leadership right after its election, during the previous lease",
    ),
    planted(
        Bug::LeaseBySettings,
        &[LINEARIZABLE],
        "nodes with different leases, and a leader with a long one that is cut off",
    ),
    planted(
        Bug::ReadsAfterOrder,
        &[LINEARIZABLE],
        "clients that ask a leader after it was cut off with an order to take over in flight",
    ),
    planted(
        Bug::SleepLeftOut,
        &[LINEARIZABLE],
        "a leader whose machine is suspended until its replacement, and clients that ask it",
    ),
];

const SEVERAL_KEYS: &[Planted] = &[
    planted(
        Bug::FirstKeyDecides,
        &[WHOLE, LINEARIZABLE],
        "clients that write one key and read several, without waiting in between",
    ),
    planted(Bug::MissingPartIsEmpty, &[WHOLE, LINEARIZABLE, REPLY, REPLAY], "a leaderless part"),
];

const COMMANDS: &[Planted] = &[
    planted(Bug::PopsByPages, &[STATE, RECOVERY], "SPOP on a large set, and snapshots"),
    planted(Bug::FieldDeadlineStays, &[TTL], "fields of hashes with a time to live"),
    planted(
        Bug::RenameWakesNobody,
        &[waiter_first::NAME, LIVENESS],
        "a client that waits for a renamed list",
    ),
    planted(Bug::UnreachableLeaderFollowed, &[message_loop::NAME], "nodes without a replica"),
    planted(Bug::TurnUnbounded, &[BOUNDED], "reads of large collections"),
    planted(Bug::PutOffWriteSkipped, &[RECOVERY, STATE], "turns with many writes"),
    planted(Bug::CopyForgetsDeadline, &[REPLAY], "copies of keys with a time to live"),
    planted(Bug::MSetNxSetsSome, &[REPLAY], "MSETNX on several keys, some of which exist"),
    planted(Bug::FlushMissesKeyspace, &[REPLAY], "clients of several keyspaces"),
    planted(Bug::UnansweredHasNoSubscribers, &[HEARD], "subscribers, and changes of leaders"),
    planted(Bug::LostMessageUnnoticed, &[HEARD], "subscribers, and broken links"),
    planted(Bug::EventsRepeated, &[HEARD], "subscribers to events, and changes of leaders"),
    planted(Bug::TimeOverWhileTaking, &[POPPED], "clients that wait for elements for a short time"),
    planted(Bug::TakenForNobody, &[POPPED], "clients that hang up while they wait for elements"),
    planted(Bug::WaiterOvertaken, &[waiter_first::NAME], "clients that wait for elements"),
    planted(Bug::SnapshotWithinEntry, &[STATE, RECOVERY], "long writes, while snapshots are made"),
    planted(Bug::LostQuestionUnnoticed, &[LIVENESS], "clients that wait, and broken links"),
    planted(Bug::WatchedComparedOnArrival, &[LINEARIZABLE, ONCE], "clients that count with WATCH"),
    planted(
        Bug::TransactionSeenHalfDone,
        &[HALF, CHANGES],
        "reads of keys that transactions write together",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_declared_bug_is_here_once() {
        for (place, planted) in all().iter().enumerate() {
            assert_eq!(planted.bug as usize, place + 1, "{:?}", planted.bug);
        }
    }
}

//! The planted bugs of the ring and of moves.

use driftless_core::config::Bug;

use super::{LIVENESS, PROMISE, Planted, QUORUM, WAIT, planted};
use crate::check::config_overlap::NAME as OVERLAP;
use crate::check::one_owner::NAME as OWNER;
use crate::check::rings::{AGREEMENT, AT_REST, FEW_MOVES, SILENT, UNNOTICED, ZONES};
use crate::check::{damage_remembered, election_safety, learner_not_ahead, match_index};

/// Whether a bug is one of these.
pub(crate) fn is_of_moves(bug: Bug) -> bool {
    MOVES.iter().any(|planted| planted.bug == bug)
}

pub(super) const MOVES: &[Planted] = &[
    planted(Bug::JointNeedsOnlyNew, &[QUORUM], "old voters that are slower than the new ones"),
    planted(Bug::LearnersCount, &[QUORUM, LIVENESS], "learners that are faster than voters"),
    planted(Bug::NoJointConfig, &[OVERLAP], "any move that replaces a voter"),
    planted(Bug::ConfigsPileUp, &[OVERLAP], "any move"),
    planted(Bug::EmptyLearnerPromoted, &[OVERLAP], "any move to a new node"),
    planted(Bug::OldTargetFollowed, &[OVERLAP], "a new leader that learns the ring late"),
    planted(Bug::NewReplicaVotes, &[PROMISE], "a restart of a node that has got a replica"),
    planted(Bug::DeletedByTarget, &[OVERLAP, LIVENESS], "any move away from a node"),
    planted(
        Bug::AbandonedTargetForgotten,
        &[OVERLAP, QUORUM],
        "a drain of a node that gets a replica",
    ),
    planted(Bug::LateReportCounts, &[OVERLAP, AT_REST], "a new target while a report is proposed"),
    planted(
        Bug::ConfigNotSynced,
        &[OVERLAP, AGREEMENT, LIVENESS, AT_REST],
        "power cuts that lose writes",
    ),
    planted(Bug::AllIsMajority, &[WAIT], "writes of the level all, and voters of different speed"),
    planted(Bug::NoGracePeriod, &[FEW_MOVES], "a restart of one of four or more nodes"),
    planted(Bug::ZonesIgnored, &[ZONES], "more nodes than zones"),
    planted(Bug::TableFromNothing, &[FEW_MOVES], "nodes that join a cluster of several partitions"),
    planted(Bug::AllAreNeighbours, &[SILENT], "a large cluster with few copies"),
    planted(Bug::LastPassSkipped, &[OWNER], "a write shortly before a seal"),
    planted(Bug::FirstSourceSwitches, &[OWNER], "any resharding of several partitions"),
    planted(
        Bug::EarlierImportsStay,
        &[OWNER],
        "a key that is copied, then deleted under a new leader",
    ),
    planted(Bug::NewLogTimeBehind, &[OWNER], "a resharding while clocks differ"),
    planted(Bug::SealWithoutPause, &[UNNOTICED], "commands during a resharding without faults"),
    planted(Bug::ConfigCountsLate, &[QUORUM], "new voters that are slower than the old ones"),
    planted(
        Bug::LearnerPromotedEarly,
        &[OVERLAP],
        "a learner that gets the log in several messages",
    ),
    planted(
        Bug::DeletedReplicaAcks,
        &[damage_remembered::NAME, match_index::NAME, OVERLAP],
        "a late reply of a node that returns",
    ),
    planted(Bug::DeletedByOldRing, &[OVERLAP], "damage to a node's copy of the ring"),
    planted(
        Bug::DeletedByOwnLog,
        &[OVERLAP, AT_REST, LIVENESS],
        "a learner that reads old entries",
    ),
    planted(
        Bug::DeletionNotReconsidered,
        &[OVERLAP, AT_REST],
        "a busy replica that leaves and returns",
    ),
    planted(Bug::PartitionBeginsTwice, &[election_safety::NAME, OVERLAP], "a move of all replicas"),
    planted(Bug::DrainedLeaderStays, &[AT_REST], "a drain of a leader"),
    planted(Bug::MovedToLearner, &["Protocol"], "clients in cluster mode while a node joins"),
    planted(Bug::MovedWithoutNotice, &[UNNOTICED], "a client that wants notices, at a follower"),
    planted(Bug::OldPlanApplied, &[AGREEMENT], "a drain while a plan is made"),
    planted(Bug::OldReadyCounts, &[OWNER, UNNOTICED], "a write shortly before a seal"),
    planted(Bug::LearnerGetsNewTerm, &[learner_not_ahead::NAME], "an election during a move"),
];

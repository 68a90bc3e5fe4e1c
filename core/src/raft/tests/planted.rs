//! Each planted bug of consensus makes a story fail that goes well without it.

use super::*;

const CAUGHT_BY: [(Bug, &str); 41] = [
    (Bug::VoteBeforeDurable, "a_vote_is_on_disk_before_it_is_given"),
    (Bug::VotesTwice, "one_vote_a_term"),
    (Bug::StepDownClearsVote, "stepping_down_keeps_the_vote"),
    (Bug::StaleVoteCounted, "a_late_vote_of_an_earlier_term_does_not_count"),
    (Bug::NoUpToDateCheck, "a_candidate_needs_an_up_to_date_log"),
    (Bug::QuorumIsHalf, "two_voters_need_each_other"),
    (Bug::UnsortedQuorum, "a_leader_counts_itself_once_its_disk_has_the_entry"),
    (Bug::LeaderCountsUndurable, "a_leader_counts_itself_once_its_disk_has_the_entry"),
    (Bug::AckBeforeDurable, "an_acknowledgement_waits_for_the_disk"),
    (Bug::SyncCreditedByIndex, "a_sync_counts_for_the_entry_that_it_wrote"),
    (Bug::OldTermCommit, "figure_8"),
    (Bug::StaleAckCounted, "a_late_acknowledgement_of_an_earlier_term_does_not_count"),
    (Bug::AckOwnLast, "an_acknowledgement_covers_only_what_was_sent"),
    (Bug::CommitUnbounded, "commit_is_bounded_by_what_matches"),
    (Bug::TruncateOnOverlap, "a_late_append_does_not_cut_the_log"),
    (Bug::PreviousTermIgnored, "a_conflicting_tail_is_replaced"),
    (Bug::SnapshotDropsNewer, "a_late_snapshot_does_not_drop_entries"),
    (Bug::OverruledStays, "a_replica_gives_up_what_a_majority_has_lost"),
    (Bug::OverruledVotes, "an_overruled_replica_keeps_its_promise"),
    (Bug::DamagedVotes, "a_wiped_disk_does_not_vote"),
    (Bug::OldEntryHeals, "an_older_entry_repairs_no_replica"),
    (Bug::RepairOutlivesLife, "a_repair_counts_for_one_life"),
    (Bug::RepairedCountsWhole, "a_repaired_replica_counts_for_what_it_holds"),
    (Bug::NoCommitWait, "a_new_leader_waits_for_the_old_lease"),
    (Bug::LeaseForgetsDrift, "a_new_leader_allows_for_slow_clocks"),
    (Bug::LeaseBySettings, "a_lease_is_as_long_as_the_log_says"),
    (Bug::LeaseFromAnswer, "a_lease_counts_from_the_write"),
    (Bug::ReadWithoutLease, "a_read_without_a_lease_asks_a_majority"),
    (Bug::ReadsAfterOrder, "no_lease_after_timeout_now"),
    (Bug::TransfersUnsettled, "a_transfer_waits_for_the_first_commit"),
    (Bug::NoJointConfig, "a_joint_configuration_needs_both_majorities"),
    (Bug::JointNeedsOnlyNew, "a_joint_configuration_needs_both_majorities"),
    (Bug::ConfigsPileUp, "a_joint_configuration_needs_both_majorities"),
    (Bug::OldTargetFollowed, "a_learner_counts_once_it_has_the_log"),
    (Bug::LearnersCount, "a_learner_counts_once_it_has_the_log"),
    (Bug::EmptyLearnerPromoted, "a_learner_counts_once_it_has_the_log"),
    (Bug::LearnerPromotedEarly, "a_learner_needs_the_newest_configuration"),
    (Bug::ConfigCountsLate, "a_leader_that_leaves_hands_over"),
    (Bug::DrainedLeaderStays, "a_leader_that_leaves_hands_over"),
    (Bug::DeletedReplicaAcks, "an_acknowledgement_of_a_deleted_replica_does_not_count"),
    (Bug::LearnerGetsNewTerm, "a_learner_does_not_block_an_election"),
];

/// These bugs need a ring or clients, which the stories lack. So scenarios of the simulator catch
/// them, and a test of the simulator plays those.
const CAUGHT_BY_SCENARIOS: [Bug; 6] = [
    Bug::TermBeforeUncleanVote,
    Bug::UncleanByMajority,
    Bug::UncleanElectsAnyCopy,
    Bug::UncleanWithoutNeed,
    Bug::LeadsBeyondRepair,
    Bug::NoPreVote,
];

#[test]
fn each_planted_bug_is_caught_by_its_story() {
    let goes_well = |(bug, name): &(Bug, &str)| play(&read(name), *bug).is_ok();
    let missed: Vec<_> = CAUGHT_BY.into_iter().filter(goes_well).collect();
    assert!(missed.is_empty(), "these stories go well in spite of the bug: {missed:?}");
}

#[test]
fn each_planted_bug_of_consensus_has_a_story() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    // Stories can plant only a `Bug`. The simulator's tests require a finding for each `Flaw`.
    let flaws = fs::read_to_string(source.join("config/flaw.rs")).expect("source is text");
    let files = fs::read_dir(source.join("raft")).expect("this module has files");
    let paths = files.map(|file| file.expect("directories can be read").path());
    for path in paths.filter(|path| path.is_file()).chain([source.join("quorum.rs")]) {
        let text = fs::read_to_string(&path).expect("source is text");
        // The name of the bug comes first, or between the right expression and the wrong one.
        for planted in text.split("planted!(").skip(1) {
            let name = if planted.starts_with(char::is_uppercase) {
                planted.split(',').next()
            } else {
                planted.split(" => ").next().and_then(|before| before.rsplit(' ').next())
            };
            let mut caught = CAUGHT_BY.iter().map(|(bug, _)| bug).chain(&CAUGHT_BY_SCENARIOS);
            let has_story = caught.any(|bug| Some(format!("{bug:?}").as_str()) == name);
            let is_flaw = name.is_some_and(|name| flaws.contains(&format!("    {name},\n")));
            assert!(has_story || is_flaw, "no story for {name:?}");
        }
    }
}

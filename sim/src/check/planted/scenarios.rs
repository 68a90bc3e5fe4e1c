//! The planted bugs whose conditions rarely coincide in a seed. Each has a scenario that fails with
//! it.

use driftless_core::config::Bug;

use super::Planted;

/// A bug, and the name of the scenario that fails with it.
macro_rules! in_scenario {
    ($bug:ident, $name:literal) => {{
        let scenario = Some(include_str!(concat!("../../../scenarios/", $name, ".scn")));
        Planted { bug: Bug::$bug, finders: &[], helped_by: "", scenario }
    }};
}

pub(super) const IN_SCENARIOS: &[Planted] = &[
    in_scenario!(TimeoutsIgnoreBytes, "large_entries_on_a_slow_link"),
    in_scenario!(ViewsComparedAtRandom, "a_restart_behind_a_single_node"),
    in_scenario!(RoomKeptByOneEngine, "all_engines_know_of_a_full_node"),
    in_scenario!(CommandsClog, "two_leaders_send_each_other_long_commands"),
    in_scenario!(HeldUpEventsLost, "events_held_up_by_a_long_write"),
    in_scenario!(HelperForgotten, "all_links_but_those_of_one_node"),
    in_scenario!(OverruledVotes, "an_overruled_replica_keeps_its_promise"),
    in_scenario!(DeafSubscriberWaits, "a_deaf_node_subscribes"),
    in_scenario!(DeafNodeAsked, "a_deaf_replica_is_not_asked"),
    in_scenario!(UsersReadWithinEntry, "users_are_read_between_entries"),
    in_scenario!(RepairedTwice, "one_repair_is_enough"),
    in_scenario!(OldKeysRefusedSilently, "the_answer_to_a_repair_is_lost"),
    in_scenario!(OldLeaderNotAwaited, "publish_during_a_transfer"),
    in_scenario!(FormerLeaderAsked, "a_client_waits_while_its_partition_moves"),
    in_scenario!(LongReadDropped, "a_long_read_during_a_handover"),
    in_scenario!(OldRingsReplayed, "a_wiped_founder_replays_old_rings"),
    in_scenario!(RingOnlyToNeighbours, "an_idle_node_learns_the_ring"),
    in_scenario!(WritesAfterSeal, "a_node_never_pauses"),
    in_scenario!(LateImportApplied, "a_sealed_partition_gets_a_new_leader"),
    in_scenario!(PatchEndsEarly, "a_busy_large_key_is_patched"),
    in_scenario!(FlushNotCopied, "a_flush_restarts_no_copy"),
    in_scenario!(VotersNotReported, "a_second_move_waits_for_a_dead_node"),
    in_scenario!(PauseRepeated, "a_new_partition_dies"),
    in_scenario!(NewPartitionExpires, "a_key_expires_in_two_partitions"),
    in_scenario!(LocalBehindSeal, "a_local_write_behind_a_seal"),
    in_scenario!(ContactsKnowAllUsers, "no_contact_knows_the_users"),
    in_scenario!(LogDroppedAfterSnapshot, "one_snapshot_is_enough"),
    in_scenario!(RepeatedQuestionCounts, "a_repeated_question_hides_no_lost_one"),
    in_scenario!(OffsetForgotten, "a_span_outlasts_a_set_clock_and_a_restart"),
    in_scenario!(OvertakenAgain, "short_commands_overtake_a_long_one"),
    in_scenario!(ServesWithoutUsers, "eventual_node_without_users_serves_nobody"),
    in_scenario!(ReceiptOfAnyEpoch, "eventual_receipt_of_an_earlier_target"),
    in_scenario!(ScriptSeenHalfDone, "no_replica_shows_half_a_script"),
    in_scenario!(CachedScriptRun, "a_flushed_script_is_unknown_to_all_replicas"),
    in_scenario!(ScriptWakesNobody, "scripts_survive_a_resharding"),
    in_scenario!(UncleanByMajority, "accepted_loss_waits_for_a_copy_that_is_cut_off"),
    in_scenario!(UncleanElectsAnyCopy, "accepted_loss_elects_the_best_of_five"),
    in_scenario!(UncleanWithoutNeed, "accepted_loss_does_nothing_beside_a_majority"),
    in_scenario!(LapsedHoldCounts, "a_backup_outlasts_its_hold"),
    in_scenario!(DeletedUnderBackup, "a_backup_outlasts_a_move_and_a_resharding"),
    in_scenario!(LeadsBeyondRepair, "a_leader_beyond_repair_steps_down"),
    in_scenario!(ReadByLateClock, "a_read_stays_before_the_next_write_of_its_client"),
    in_scenario!(OverdueReadSkipsWrites, "a_read_stays_before_the_next_write_of_its_client"),
    in_scenario!(ReadPassesLongBatch, "a_read_stays_behind_a_large_batch"),
    in_scenario!(LeftoverAsked, "a_replica_that_stays_for_a_backup_holds_up_no_command"),
    in_scenario!(LeavingUnreported, "a_subscriber_leaves_while_its_commands_are_lost"),
    in_scenario!(RefusersRotate, "unfilled_replicas_refuse_one_after_the_other"),
    in_scenario!(SnapshotEndsBackup, "a_backup_outlasts_a_snapshot_from_the_leader"),
    in_scenario!(OldLifeHeardAgain, "a_message_of_an_earlier_life_comes_again"),
    in_scenario!(LateQuestionUnchecked, "a_wait_on_a_string_begins_without_a_leader"),
    in_scenario!(FreshWhenTold, "a_late_answer_about_freshness"),
    in_scenario!(LateCommandTaken, "eventual_late_command_is_refused"),
];

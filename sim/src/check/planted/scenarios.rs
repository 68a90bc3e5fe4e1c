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
    in_scenario!(TimeoutsIgnoreBytes, "large/large_entries_on_a_slow_link"),
    in_scenario!(ViewsComparedAtRandom, "network/a_restart_behind_a_single_node"),
    in_scenario!(RoomKeptByOneEngine, "capacity/all_engines_know_of_a_full_node"),
    in_scenario!(CommandsClog, "large/two_leaders_send_each_other_long_commands"),
    in_scenario!(HeldUpEventsLost, "pubsub/events_held_up_by_a_long_write"),
    in_scenario!(HelperForgotten, "network/all_links_but_those_of_one_node"),
    in_scenario!(OverruledVotes, "repair/an_overruled_replica_keeps_its_promise"),
    in_scenario!(DeafSubscriberWaits, "pubsub/a_deaf_node_subscribes"),
    in_scenario!(DeafNodeAsked, "network/a_deaf_replica_is_not_asked"),
    in_scenario!(UsersReadWithinEntry, "users/users_are_read_between_entries"),
    in_scenario!(RepairedTwice, "repair/one_repair_is_enough"),
    in_scenario!(OldKeysRefusedSilently, "repair/the_answer_to_a_repair_is_lost"),
    in_scenario!(OldLeaderNotAwaited, "pubsub/publish_during_a_transfer"),
    in_scenario!(FormerLeaderAsked, "blocking/a_client_waits_while_its_partition_moves"),
    in_scenario!(LongReadDropped, "large/a_long_read_during_a_handover"),
    in_scenario!(OldRingsReplayed, "ring/a_wiped_founder_replays_old_rings"),
    in_scenario!(RingOnlyToNeighbours, "ring/an_idle_node_learns_the_ring"),
    in_scenario!(WritesAfterSeal, "clients/a_node_never_pauses"),
    in_scenario!(LateImportApplied, "ring/a_sealed_partition_gets_a_new_leader"),
    in_scenario!(PatchEndsEarly, "large/a_busy_large_key_is_patched"),
    in_scenario!(FlushNotCopied, "storage/a_flush_restarts_no_copy"),
    in_scenario!(VotersNotReported, "ring/a_second_move_waits_for_a_dead_node"),
    in_scenario!(PauseRepeated, "ring/a_new_partition_dies"),
    in_scenario!(NewPartitionExpires, "time/a_key_expires_in_two_partitions"),
    in_scenario!(LocalBehindSeal, "ring/a_local_write_behind_a_seal"),
    in_scenario!(ContactsKnowAllUsers, "users/no_contact_knows_the_users"),
    in_scenario!(LogDroppedAfterSnapshot, "storage/one_snapshot_is_enough"),
    in_scenario!(RepeatedQuestionCounts, "clients/a_repeated_question_hides_no_lost_one"),
    in_scenario!(OffsetForgotten, "time/a_span_outlasts_a_set_clock_and_a_restart"),
    in_scenario!(OvertakenAgain, "large/short_commands_overtake_a_long_one"),
    in_scenario!(ServesWithoutUsers, "eventual/eventual_node_without_users_serves_nobody"),
    in_scenario!(ReceiptOfAnyEpoch, "eventual/eventual_receipt_of_an_earlier_target"),
    in_scenario!(ScriptSeenHalfDone, "scripts/no_replica_shows_half_a_script"),
    in_scenario!(CachedScriptRun, "scripts/a_flushed_script_is_unknown_to_all_replicas"),
    in_scenario!(ScriptWakesNobody, "scripts/scripts_survive_a_resharding"),
    in_scenario!(UncleanByMajority, "repair/accepted_loss_waits_for_a_copy_that_is_cut_off"),
    in_scenario!(UncleanElectsAnyCopy, "repair/accepted_loss_elects_the_best_of_five"),
    in_scenario!(UncleanWithoutNeed, "repair/accepted_loss_does_nothing_beside_a_majority"),
    in_scenario!(LapsedHoldCounts, "backups/a_backup_outlasts_its_hold"),
    in_scenario!(DeletedUnderBackup, "backups/a_backup_outlasts_a_move_and_a_resharding"),
    in_scenario!(LeadsBeyondRepair, "repair/a_leader_beyond_repair_steps_down"),
    in_scenario!(ReadByLateClock, "reads/a_read_stays_before_the_next_write_of_its_client"),
    in_scenario!(OverdueReadSkipsWrites, "reads/a_read_stays_before_the_next_write_of_its_client"),
    in_scenario!(ReadPassesLongBatch, "large/a_read_stays_behind_a_large_batch"),
    in_scenario!(LeftoverAsked, "backups/a_replica_that_stays_for_a_backup_holds_up_no_command"),
    in_scenario!(LeavingUnreported, "pubsub/a_subscriber_leaves_while_its_commands_are_lost"),
    in_scenario!(RefusersRotate, "clients/unfilled_replicas_refuse_one_after_the_other"),
    in_scenario!(SnapshotEndsBackup, "backups/a_backup_outlasts_a_snapshot_from_the_leader"),
    in_scenario!(OldLifeHeardAgain, "replication/a_message_of_an_earlier_life_comes_again"),
    in_scenario!(LateQuestionUnchecked, "blocking/a_wait_on_a_string_begins_without_a_leader"),
    in_scenario!(FreshWhenTold, "reads/a_late_answer_about_freshness"),
    in_scenario!(LateCommandTaken, "eventual/eventual_late_command_is_refused"),
];

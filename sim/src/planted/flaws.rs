//! The planted bugs of [`Flaw`]. Each has a scenario or seeds that pass without it, and fail with
//! it.

use std::cell::Cell;

use driftless_core::config::{Bug, Flaw};

use super::witness;
use crate::scenario::{EXPECTATION, finding};
use crate::starts;

/// A planted bug and how to find it.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Witness {
    /// The bug.
    pub flaw: Flaw,
    /// The checker that finds it, or `expect` for an expectation of the scenario.
    pub finder: &'static str,
    /// `None`: one of the first seeds of [`starts`] shows it.
    scenario: Option<&'static str>,
}

/// The seeds of [`starts`] within which each of its bugs has to show.
const START_SEEDS: u64 = 2_000;

macro_rules! witness {
    ($flaw:ident, $finder:literal, $name:literal) => {
        Witness {
            flaw: Flaw::$flaw,
            finder: $finder,
            scenario: Some(include_str!(concat!("../../scenarios/", $name, ".scn"))),
        }
    };
    ($flaw:ident, $finder:literal) => {
        Witness { flaw: Flaw::$flaw, finder: $finder, scenario: None }
    };
}

#[rustfmt::skip]
const WITNESSES: &[Witness] = &[
    // In the order of their declaration.
    witness!(FoundedAboveAFounder, "OlderNodeReads", "upgrades/an_older_founder_keeps_the_level_low"),
    witness!(EndBuriesUnseen, "NothingLost", "eventual/eventual_stale_write_keeps_unseen_increments"),
    witness!(LaggingReplicaEndsKeys, "expect", "eventual/eventual_returning_node_ends_no_session"),
    witness!(SweptWithoutAbsentee, "expect", "eventual/eventual_replaced_node_keeps_its_extensions"),
    witness!(PermanentEventualKeyEvicted, "EvictsByPolicy", "eventual/eventual_replicas_evict_keys_with_deadlines"),
    witness!(PopWithoutNumber, "expect", "blocking/a_cut_off_leader_keeps_the_element_of_its_client"),
    witness!(PipelineRetried, "RetryIsSafe", "clients/a_pipeline_that_has_written_is_not_retried"),
    witness!(PassedReadRepeated, "AsModelled", "reads/reads_keep_their_order_at_a_former_leader"),
    witness!(OperationAboveLevel, "OlderNodeReads", "upgrades/an_older_node_reads_all_until_its_upgrade"),
    witness!(MessageAboveLevel, "OlderNodeReads", "upgrades/an_older_node_reads_all_until_its_upgrade"),
    witness!(UseFinishesUpgrade, "RaisedByOperator", "upgrades/only_ring_upgrade_ends_the_way_back"),
    witness!(MoveAwaitsDeadReceiver, "expect", "ring/a_drain_goes_around_a_dead_receiver"),
    witness!(LostLocalWriteCounted, "WaitIsTrue", "planted/lost_local_write_counted"),
    witness!(KeptLocalWriteDoubted, "AsDocumented", "replication/a_local_write_outlives_its_leader"),
    witness!(NewTtlNotInvalidated, "CacheIsFresh", "planted/new_ttl_not_invalidated"),
    witness!(EventsShareTheirPlace, "Notified", "planted/events_share_their_place"),
    witness!(BackupEndsAtEmptyKeyspace, "OneMoment", "planted/backup_ends_at_empty_keyspace"),
    witness!(ReadsLeaveKeysCold, "EvictsByPolicy", "planted/reads_leave_keys_cold"),
    witness!(EvictsForUnappliedEntries, "EvictsByPolicy", "capacity/a_restart_keeps_the_cache"),
    witness!(EvictsForStaleKeys, "EvictsByPolicy", "capacity/a_node_that_catches_up_keeps_the_cache"),
    witness!(EvictsForSecondCopy, "EvictsByPolicy", "capacity/a_resharding_keeps_the_cache"),
    witness!(ReshardingKeepsDeadlines, "TtlKept", "time/a_resharding_keeps_ttls_after_clock_steps"),
    witness!(LockGapShiftsTtl, "AsDocumented", "across/across_moved_keys_keep_their_times"),
    witness!(PauseHoldsWatchers, "AsDocumented", "ring/a_resharding_waits_for_a_watcher"),
    witness!(ExecPassesParkedCommand, "AsDocumented", "users/exec_waits_for_a_password"),
    witness!(WatchAcrossAlwaysFails, "AsModelled", "across/across_unchanged_watch_aborts_nothing"),
    witness!(NewLeaderClosesTrackers, "StaysConnected", "clients/a_rolling_restart_closes_no_client"),
    witness!(RestartClosesSubscribers, "StaysConnected", "clients/a_rolling_restart_closes_no_client"),
    witness!(LongestTtlEvicted, "EvictsByPolicy", "planted/longest_ttl_evicted"),
    witness!(WholeSampleEvicted, "EvictsByPolicy", "planted/whole_sample_evicted"),
    witness!(ScriptIgnoresKeyPatterns, "AsModelled", "users/a_script_has_the_key_patterns_of_its_user"),
    witness!(FailedScriptUndone, "AsModelled", "scripts/a_failed_script_keeps_its_writes"),
    witness!(OnlyFirstStreamAwaited, "AsModelled", "blocking/any_of_its_streams_wakes_a_reader"),
    witness!(ForwardedReadKeepsRoom, "MemoryReturned", "capacity/greedy_clients_stay_within_their_share"),
    witness!(LockedKeyRead, "AsDocumented", "across_coordinator_dies_after_its_decision"),
    witness!(LocksNotSynced, "AsDocumented", "across/across_power_cut_keeps_the_locks"),
    witness!(LockedForEver, "AsDocumented", "across/across_coordinator_dies_before_its_decision"),
    witness!(AbortPresumedEarly, "AsDocumented", "across/across_slow_decision_is_awaited"),
    witness!(RunningBatchAborted, "AsDocumented", "across/across_slow_participant_is_awaited"),
    witness!(ResentTransactionRuns, "AsDocumented", "across/across_resent_transaction_runs_once"),
    witness!(TransactionsInterleave, "AsDocumented", "across/across_batch_keeps_its_order"),
    witness!(SealIgnoresLocks, "AsDocumented", "across/across_resharding_waits_for_locks"),
    witness!(BackupIgnoresLocks, "StrictlySerializable", "across/across_backup_waits_for_locks"),
    witness!(TransactionsNotCounted, "WithinBudget", "capacity/greedy_clients_stay_within_their_share"),
    witness!(SharedMessagesNotCounted, "WithinBudget", "capacity/greedy_clients_stay_within_their_share"),
    witness!(ColocatedKeysNotCopied, "OneOwner", "colocation_brings_keys_together"),
    witness!(StrayScriptKept, "AsModelled", "scripts/a_script_that_leaves_its_partition_is_undone"),
    witness!(FloorLostWithType, "LastWriteWins", "eventual/eventual_floor_outlasts_a_change_of_type"),
    witness!(OrphansLiveOn, "NoResurrection", "eventual/eventual_expired_elements_stay_expired"),
    witness!(HeldWriteDelaysAll, "Prompt", "eventual/eventual_held_write_delays_no_other_client"),
    witness!(SweptEarlyWithoutNeed, "LastWriteWins", "eventual/eventual_tombstone_waits_for_a_dead_peer"),
    witness!(DeposedLeaderRefuses, "ErrorFits", "replication/a_write_of_a_former_leader_is_overwritten"),
    witness!(RecalledWritePassed, "expect", "elections/a_deposed_leader_keeps_the_order_of_a_pipeline"),
    witness!(TermStartsNotSent, "expect", "elections/a_deposed_leader_learns_where_its_term_ended"),
    witness!(RepeatedReadSeesLaterWrite, "Linearizable", "reads/a_read_is_not_repeated_behind_a_write"),
    witness!(NilWithoutLook, "AsModelled", "blocking/a_blocking_pop_outlasts_a_failover"),
    witness!(RepliesEndWithPartition, "expect", "ring/a_cut_off_node_misses_a_resharding"),
    witness!(KilledWritesNeverSynced, "Recovery", "storage/a_start_syncs_what_a_kill_has_left"),
    witness!(ExportDropsPieces, "ExportFits", "backups/export_finishes_a_decided_transaction"),
    witness!(ExportIgnoresStandIns, "ExportFits", "backups/export_warns_without_a_stand_in"),
    witness!(UntilSplitsTransactions, "ExportFits", "backups/export_until_keeps_a_transaction_whole"),
    witness!(NewEnginesForgetVotes, "TermMonotonic", "ring/engines_change_with_all_promises"),
    witness!(IdleTimeLost, "AsDocumented", "time/a_rolling_restart_keeps_ttls"),
    witness!(LateHeartbeatSetsClock, "expect", "time/a_late_first_heartbeat_sets_no_clock"),
    witness!(DraftWithoutQuota, "HardLimit", "across/across_writes_keep_the_hard_limit"),
    witness!(WriteReplyNeverWaits, "WithinBudget", "capacity/large_replies_to_writes_wait_for_room"),
    witness!(BatchIgnoresRoom, "WithinBudget", "across/across_replies_stay_within_the_share"),
    witness!(CostlyWritesFillTheLog, "Prompt", "large/a_small_write_passes_costly_ones"),
    witness!(LeaderKeepsAllCopies, "AsDocumented", "large/a_leader_limits_what_other_nodes_await"),
    witness!(LossClosesNewSubscriber, "AsDocumented", "pubsub/skipped_messages_close_no_later_subscriber"),
    witness!(RefusedAttemptGoesOn, "Prompt", "replication/a_refused_attempt_is_not_continued"),
    witness!(LocalWritePassesRead, "Linearizable", "reads/local_write_waits_for_an_earlier_read"),
    witness!(RefusedWaitAsksLate, "Liveness", "replication/ack_all_asks_again_after_a_refusal"),
    witness!(AdvancingQueueGivenUp, "ErrorFits", "clients/a_queue_that_advances_is_not_given_up"),
    witness!(LeaderMovesBeforeEvents, "AsDocumented", "pubsub/a_leader_publishes_events_before_it_moves"),
    witness!(OutdatedQuestionStays, "Prompt", "pubsub/an_old_question_delays_no_invalidation"),
    witness!(InheritedLocksAgeEarly, "expect", "transactions/inherited_locks_get_a_whole_patience"),
    witness!(UntilUsesNewestLog, "ExportFits", "backups/export_until_uses_an_older_log"),
    witness!(GuardHolds, "AsDocumented", "across/across_handed_back_script_keeps_its_place"),
    witness!(HandedBackTransactionKept, "AsDocumented", "across/across_handed_back_transaction_runs_once"),
    witness!(ScriptPassesLock, "AsDocumented", "across/across_script_waits_for_its_locked_key"),
    witness!(ReadNotValidated, "StrictlySerializable", "across/across_read_compares_two_passes"),
    witness!(MissingKeyNotValidated, "AsDocumented", "across/across_read_notices_a_key_that_is_gone"),
    witness!(FlushSplitsTransactions, "AsDocumented", "across/across_flush_splits_no_transaction"),
    witness!(DraftMissesWrites, "AsDocumented", "across/across_draft_gets_the_writes_it_has_missed"),
    witness!(CommandsPassEachOther, "AsDocumented", "across/across_commands_on_one_key_keep_their_order"),
    witness!(PieceClaimsNothing, "AsDocumented", "across/across_waiting_client_comes_first"),
    witness!(UntilIncludesFlush, "ExportFits", "backups/export_until_stops_before_a_flush"),
    witness!(UnsubscribeNeedsLeader, "AsDocumented", "pubsub/unsubscribe_succeeds_without_a_leader"),
    witness!(TimePassesInScript, "AsDocumented", "across/across_time_stands_still_in_a_script"),
    witness!(WritePassesMarker, "Guarded", "planted/write_passes_marker"),
    witness!(QueuedWritePassesGuard, "Guarded", "planted/queued_write_passes_guard"),
    witness!(ZerosOverRecords, "PromiseIsDurable", "planted/zeros_over_records"),
    witness!(ZerosEndTheLog, "PromiseIsDurable", "planted/zeros_end_the_log"),
    witness!(CrashEndsLease, "LeaseIsAlone", "planted/crash_ends_lease"),
    witness!(LongerLeaseUncommitted, "LeaseIsAlone", "planted/longer_lease_uncommitted"),
    witness!(SlowParticipantFails, "AsDocumented", "planted/slow_participant_fails"),
    witness!(LostEndIsTorn, "PromiseIsDurable", "planted/lost_end_is_torn"),
    witness!(WatchBeforeFounding, "AsDocumented", "transactions/watch_waits_for_the_founding"),
    witness!(ExportIgnoresRemovedNodes, "ExportFits", "backups/export_may_lack_the_writes_of_a_removed_node"),
    witness!(NoProbe, "AsDocumented", "eventual/eventual_probe_finds_a_lost_piece"),
    witness!(PauseRestartsCopy, "CatchesUp", "storage/a_copy_survives_pauses"),
    witness!(NoFileKept, "CatchesUp", "storage/a_short_absence_needs_no_copy"),
    witness!(ReplacedEntrySent, "CommittedImmutable", "storage/a_replaced_entry_is_not_fed"),
    witness!(ReadNotVerified, "StateEqual", "repair/a_bad_read_spreads_nothing"),
    witness!(SlowLeaderResigns, "SlowIsNotDead", "storage/slow_disks_elect_a_leader"),
    witness!(HungLeaderStays, "SlowIsNotDead", "storage/slow_disks_elect_a_leader"),
    witness!(ElectionIgnoresDisks, "SlowIsNotDead", "storage/slow_disks_elect_a_leader"),
    witness!(RangeEndsAtFullPage, "AsModelled", "reads/range_pages_are_those_of_the_model"),
    witness!(AudienceNotLogged, "ScriptsCount", "pubsub/scripts_count_settled_subscribers"),
    witness!(LostAudienceUnnoticed, "AsDocumented", "dialogs/dialog_scripts_count_receivers"),
    witness!(LeadersUnannounced, "LeadersKnown", "elections/all_nodes_know_all_leaders"),
    witness!(MinorityStaysReady, "HealthIsTrue", "network/health_verdicts_follow_a_split"),
    witness!(LongCallStays, "ShortTurns", "scripts/long_calls_of_scripts_leave_the_turn"),
    witness!(FullNodeTakesTransactions, "FullRefuses", "planted/full_node_takes_transactions"),
    witness!(WaitMissesParticipants, "WaitIsTrue", "planted/wait_misses_participants"),
    witness!(EventualClockCoarse, "FromOneReplica", "planted/eventual_clock_coarse"),
    witness!(BackupSkipsEventual, "FromOneReplica", "planted/backup_skips_eventual"),
    witness!(StandInEvictsItsShare, "expect", "eventual/eventual_stand_in_keeps_its_few_keys"),
    witness!(FoundsWithoutOrder, "FoundsByOrder"),
    witness!(SilentPeerCountsAsEmpty, "NoSecondFounding"),
    witness!(PastForgotten, "NoSecondFounding"),
    witness!(SilentPeerCountsAsRemoved, "NotCaptured"),
    witness!(SurvivorHoldsNothing, "NoSecondFounding"),
    witness!(SurvivorCountsAsStranger, "NoSecondFounding"),
    witness!(StrangerHoldsFounding, "StartEnds"),
    witness!(ReservationForgotten, "OneNumberEach"),
    witness!(ForeignNodeUnnoticed, "KnowsItsCluster"),
    witness!(RepairersNotAwaited, "BeginsWhenFit"),
    witness!(FullFollowerStopsWrites, "MajorityGoesOn", "capacity/a_majority_goes_on_beside_a_full_disk"),
    witness!(FullFollowerIsFed, "MajorityGoesOn", "capacity/a_majority_goes_on_beside_a_full_disk"),
    witness!(FullLeaderStays, "MajorityGoesOn", "capacity/a_leader_with_a_full_disk_hands_over"),
    witness!(NeededFollowerSpared, "MajorityGoesOn", "capacity/a_leader_with_a_full_disk_hands_over"),
    witness!(NeedOfDisksUntold, "AsDocumented", "capacity/a_full_disk_is_needed_during_a_refill"),
    witness!(DeletesMissFullFollower, "MajorityGoesOn", "capacity/a_majority_goes_on_beside_a_full_disk"),
    witness!(ReadPassesReceivedWrite, "ReadAfterWait", "reads/a_read_after_wait_sees_the_write"),
    witness!(SubscribersCountedPerLife, "expect", "pubsub/a_late_list_of_subscribers_is_of_an_earlier_life"),
    witness!(ReadJoinsEarlierRound, "RoundIsFresh", "reads/a_late_read_needs_a_round_of_its_own"),
    witness!(UndoForgetsBurst, "UndoIsExact", "backups/an_undo_takes_a_burst_of_flushes_as_one"),
    witness!(SuspectsAtTimeout, "BeliefIsGrounded", "planted/suspects_at_timeout"),
    witness!(ChangesProlongRound, "ProbesGoOn", "planted/changes_prolong_round"),
    witness!(EveryVoteClaimsTransfer, "MessagesAreTrue", "planted/every_vote_claims_transfer"),
    witness!(TransferAwaitsLease, "NoStepIsMissed", "planted/transfer_awaits_lease"),
    witness!(FreeLogStaysBehind, "TtlBounds", "planted/free_log_stays_behind"),
    witness!(OffsetNeverNoted, "TtlBounds", "planted/offset_never_noted"),
    witness!(EqualDigestsCompared, "RoundsAreTrue", "planted/equal_digests_compared"),
    witness!(KeylessReadPassesWrite, "AsModelled", "planted/keyless_read_passes_write"),
    witness!(LargeWriteEndsPatience, "ErrorFits", "large/writes_wait_behind_a_very_large_one"),
    witness!(TransferAmidLargeWrite, "NoStepIsMissed", "large/a_leader_ends_a_very_large_write_before_it_hands_over"),
    witness!(UndoOrdersByTime, "UndoIsExact", "backups/an_undo_finds_the_last_flush_after_clocks_went_back"),
    witness!(LargeCommandsGoTogether, "ArrivalsFit", "large/large_items_of_all_engines_take_turns"),
    witness!(LargeWritesCatchUpTogether, "ArrivalsFit", "large/a_follower_catches_up_on_one_large_write_at_a_time"),
    witness!(LargeBatchTakesNoTurn, "AsDocumented", "transactions/a_large_transaction_takes_its_turn"),
    witness!(LargeBatchAsksAllNodes, "ArrivalsFit", "large/large_results_arrive_node_by_node"),
    witness!(LargeCallsGoTogether, "AsDocumented", "scripts/large_calls_of_scripts_take_turns"),
    witness!(ScriptRepliesCannotWait, "WithinBudget", "scripts/large_replies_of_scripts_wait_for_room"),
    witness!(EntryOutlastsTurn, "ShortTurns", "large/a_turn_builds_few_large_replies"),
    witness!(HeldUpEntriesForgotten, "AsDocumented", "pubsub/a_new_leader_that_steps_down_owes_its_events"),
    witness!(MissedNodeUnreported, "OneServer", "clients/balanced_clients_meet_a_split"),
    witness!(RedirectGapIgnored, "OneServer", "clients/balanced_clients_lose_messages"),
    witness!(LateRedirectTrusted, "OneServer", "clients/balanced_clients_meet_a_split"),
    witness!(CursorStaysLong, "ShortCursors", "upgrades/a_scan_runs_across_an_upgrade"),
    witness!(PartitionsDrawnAlike, "AsDocumented", "clients/draws_are_fair"),
    witness!(SnapshotsTakeLastByte, "expect", "capacity/snapshots_leave_a_full_node_room_to_run"),
    witness!(WriteWaitsForFullDisk, "AsDocumented", "capacity/a_write_beside_a_full_disk_gets_an_answer"),
    witness!(FullFollowerStaysReady, "MajorityGoesOn", "capacity/a_leader_with_a_full_disk_hands_over"),
    witness!(NewerLogClearsReturn, "RepairIsNew", "repair/a_repaired_substitute_outdates_the_real_disk"),
    witness!(RepairsUnreported, "RepairIsNew", "repair/a_leader_reports_the_repair_of_a_substitute"),
    witness!(TrustedLifeIgnored, "RepairIsNew", "repair/a_disk_that_has_returned_outdates_its_copy"),
    witness!(SegmentsHideLives, "LeaderCompleteness", "repair/restarts_do_not_hide_an_old_copy"),
    witness!(UnheardLifeResumes, "RepairIsNew", "repair/a_disk_resumes_only_before_a_witness"),
    witness!(NoticeHasNoTimer, "NoStepIsMissed", "replication/followers_learn_of_a_commit"),
    witness!(ReplyLeavesWithoutNotice, "NoStepIsMissed", "replication/followers_learn_of_a_commit"),
    witness!(QueryPassesNotedKeys, "QueryEqualsScan", "search/a_search_sees_a_large_transaction"),
    witness!(IndexKeepsRemovedKeys, "IndexIsDerived", "search/an_index_follows_expiry_and_deletes"),
    witness!(IndexOutlivesFlush, "IndexIsDerived", "search/an_index_returns_with_an_undone_flush"),
    witness!(IndexScanEndsEarly, "IndexIsDerived", "search/a_search_follows_a_failover"),
    witness!(SearchSkipsFailedPartition, "QueryEqualsScan", "search/a_search_fails_without_one_partition"),
    witness!(DroppedIndexResharded, "AsModelled", "search/the_last_index_is_dropped_during_a_resharding"),
    witness!(IndexLeavesUpdateOpen, "IndexIsDerived", "search/a_long_text_is_indexed_over_many_turns"),
    witness!(SlowQueriesPileUp, "Prompt", "search/slow_queries_end_with_their_clients"),
    witness!(UntilTrustsParts, "ExportFits", "backups/export_until_distrusts_a_log_that_ends_amid_a_write"),
    witness!(HandedReadSeemsOvertaken, "ErrorFits", "reads/a_read_of_another_engine_is_repeated_behind_its_write"),
    witness!(ReachableIsLocal, "AckIsTrue", "eventual/eventual_acknowledgements_are_true"),
    witness!(RewritesRunAnywhere, "AckIsTrue", "eventual/eventual_acknowledgements_are_true"),
    witness!(WaitAofSkipsSync, "AckIsTrue", "replication/wait_counts_synced_and_living_replicas"),
    witness!(WaitCountsDead, "AckIsTrue", "replication/wait_counts_synced_and_living_replicas"),
    witness!(WritePassesIndexLoad, "LoadHoldsWrites", "search/a_logged_index_loads_too"),
    witness!(OldIndexSeemsNew, "LoadHoldsWrites", "search/a_logged_index_loads_too"),
    witness!(LivesNotStored, "LeaderCompleteness", "repair/a_write_outlasts_a_forgotten_volume"),
    witness!(RestartsHideLives, "LeaderCompleteness", "repair/restarts_do_not_hide_an_old_copy"),
    witness!(CommitNotNoted, "HistoryKept", "repair/a_witness_stops_a_second_history"),
    witness!(WitnessGivesWay, "HistoryKept", "repair/a_witness_stops_a_second_history"),
    witness!(SnapshotHidesHistory, "HistoryKept", "repair/a_snapshot_replaces_no_other_history"),
    witness!(SecondHistoryServes, "HistoryKept", "repair/a_witness_stops_a_second_history"),
    witness!(HigherTermIsKept, "expect", "repair/the_history_with_the_later_lives_is_kept"),
    witness!(MovedAwayUnchecked, "HistoryKept", "repair/a_second_history_moves_no_witness_away"),
];

thread_local! {
    static PLANTED: Cell<Flaw> = const { Cell::new(Flaw::None) };
}

/// The bugs that a name selects, in any spelling; all of them without a name.
pub fn select(name: Option<&str>) -> Vec<Witness> {
    WITNESSES.iter().copied().filter(|it| super::is_named(it.flaw, name)).collect()
}

/// Plants a bug in all engines that this thread starts from now on.
pub fn plant(flaw: Flaw) {
    PLANTED.set(flaw);
}

pub(crate) fn planted() -> Flaw {
    PLANTED.get()
}

impl Witness {
    /// Plays the scenario with the bug and without, if need be at other seeds. `Err` says which run
    /// went wrong.
    pub fn check(&self) -> Result<(), String> {
        let Some(scenario) = self.scenario else { return self.check_starts() };
        let play = |text: &str| {
            plant(self.flaw);
            let found = finding(text, Bug::None);
            plant(Flaw::None);
            found
        };
        let finder = if self.finder == "expect" { EXPECTATION } else { self.finder };
        let before = PLANTED.replace(Flaw::None);
        let shown = witness::show(scenario, play, |checker| checker == finder);
        plant(before);
        shown.map(drop)
    }

    fn check_starts(&self) -> Result<(), String> {
        let before = PLANTED.replace(self.flaw);
        let failure = starts::first_failure(0..START_SEEDS);
        plant(before);
        match failure {
            Some((_, finding)) if finding.checker == self.finder => Ok(()),
            Some((seed, other)) => {
                Err(format!("{} finds it instead, in seed {seed}", other.checker))
            }
            None => Err(format!("none of {START_SEEDS} seeds fails")),
        }
    }
}

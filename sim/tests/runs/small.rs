//! The small worlds keep their promises, and find the planted bugs of their protocols.

use driftless_sim::small::{Planted, SmallWorld};

/// Fails with the shrunk story of the first seed that breaks a promise.
fn check(world: SmallWorld, seeds: u64) {
    if let Some(failure) = world.search(0..seeds, Planted::NONE, 1) {
        let story = world.story(failure.seed, Planted::NONE);
        panic!("{story}{}", world.reproduce(failure.seed));
    }
}

/// Fails with the bugs that none of these seeds shows.
fn check_finds(world: SmallWorld, seeds: u64, bugs: &str) {
    let is_missed = |name: &&str| {
        let planted = Planted::named(name).expect("the bug exists");
        world.search(0..seeds, planted, 1).is_none()
    };
    let missed: Vec<_> = bugs.split_whitespace().filter(is_missed).collect();
    assert!(missed.is_empty(), "{world:?} misses {missed:?}");
}

#[test]
fn raft_keeps_its_promises() {
    check(SmallWorld::Raft, 8_000);
}

#[test]
fn gossip_keeps_its_promises() {
    check(SmallWorld::Gossip, 4_000);
}

#[test]
fn expiry_keeps_its_promises() {
    check(SmallWorld::Expiry, 700);
}

#[test]
fn repair_keeps_its_promises() {
    check(SmallWorld::Repair, 700);
}

#[test]
fn each_world_finds_planted_bugs() {
    let of_raft = "AckBeforeDurable AckOwnLast CommitUnbounded CrashEndsLease JointNeedsOnlyNew \
        LeaderCountsUndurable LeaseForgetsDrift LeaseFromAnswer NoCommitWait NoJointConfig \
        NoUpToDateCheck OldTermCommit PreviousTermIgnored QuorumIsHalf ReadsAfterOrder \
        SnapshotDropsNewer StaleVoteCounted VoteBeforeDurable VotesTwice";
    check_finds(SmallWorld::Raft, 100_000, of_raft);
    let of_gossip = "ClustersMerge DeadRevivedByRumour LowerIncarnationWins NoIndirectProbe \
        RefuteWithoutIncarnation SuspectsAtTimeout SuspicionForever";
    check_finds(SmallWorld::Gossip, 10_000, of_gossip);
    let of_expiry = "DoubtfulTailIgnored ExpireByOwnClock LogClockJumps LogClockStandsStill \
        OffsetForgotten ReadBeforeCommit SkewIgnored StaleUnbounded";
    check_finds(SmallWorld::Expiry, 3_000, of_expiry);
    check_finds(SmallWorld::Repair, 3_000, "MissingIsRemoved SeenTakenAtStart SeenTakenFromEnd");
}

#[test]
fn a_failure_shrinks_to_a_short_story() {
    let planted = Planted::named("no-commit-wait").expect("the bug exists");
    let failure = SmallWorld::Raft.search(0..1_000, planted, 2).expect("a read is stale");
    let story = SmallWorld::Raft.story(failure.seed, planted);
    let last = story.lines().last().expect("it tells the violation");
    assert!(last.starts_with("VIOLATION NoStaleRead"), "{story}");
    assert!(story.lines().count() < 100, "{story}");
    assert_eq!(story, SmallWorld::Raft.story(failure.seed, planted));
}

//! Stories in which disks are lost, late, rotten or old.

use driftless_sim::testing::by_volume;
use driftless_sim::unfair::{play, story};

#[test]
fn no_order_of_disks_destroys_a_write() {
    for seed in 0..by_volume(30, 300) {
        let command = format!("driftless-sim unfair-disks --seeds {seed}..{}", seed + 1);
        assert_eq!(play(seed), None, "{command}");
    }
}

/// A node has lost the file of its ring, and takes a snapshot before it gets the ring again.
#[test]
fn a_snapshot_without_a_ring_hides_no_second_history() {
    assert_eq!(play(118_110_909), None, "driftless-sim unfair-disks --seeds 118110909..118110910");
}

#[test]
fn all_checkers_judge_many_stories_to_their_end_and_many_may_fork() {
    let forks = (0..1_000).filter(|seed| story(*seed).contains("allow-forks")).count();
    assert!((200..800).contains(&forks), "{forks} of 1,000");
}

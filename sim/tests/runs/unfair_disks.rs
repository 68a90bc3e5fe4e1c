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

#[test]
fn the_stories_that_have_shown_a_bug_pass() {
    for (seed, what) in [
        (118_110_909, "a node without its ring takes a snapshot"),
        (118_504_160, "the note of a commit begins a segment"),
        (118_505_205, "an empty node has heard only a substitute"),
    ] {
        let command = format!("driftless-sim unfair-disks --seeds {seed}..{}", seed + 1);
        assert_eq!(play(seed), None, "{what}: {command}");
    }
}

#[test]
fn all_checkers_judge_many_stories_to_their_end_and_many_may_fork() {
    let forks = (0..1_000).filter(|seed| story(*seed).contains("allow-forks")).count();
    assert!((200..800).contains(&forks), "{forks} of 1,000");
}

//! Whole runs of seeds. The tests of `driftless-tests` play the swarm.

use driftless_sim::draw::draw;
use driftless_sim::run::run;
use driftless_sim::testing::by_volume;

#[test]
fn a_trace_changes_nothing() {
    for seed in 0..by_volume(1, 4) {
        let mut traced = draw(seed);
        traced.trace = true;
        let plain = run(draw(seed));
        let traced = run(traced);
        assert_eq!(plain.hash, traced.hash, "seed {seed}");
        assert!(plain.trace.is_empty() && !traced.trace.is_empty());
    }
}

/// The trace of this shrunk seed is too long for a snapshot.
#[test]
fn long_summaries_take_turns_on_a_link() {
    let report = driftless_sim::scenario::replay(include_str!("long_summaries.scn"));
    assert_eq!(report.map(|report| report.failed), Ok(None));
}

#[test]
fn no_write_times_out_behind_a_node_that_has_given_up_its_turn() {
    let report = driftless_sim::scenario::replay(include_str!("abandoned_turn.scn"));
    assert_eq!(report.map(|report| report.failed), Ok(None));
}

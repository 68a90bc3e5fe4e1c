//! Whole runs of seeds. The tests of `driftless-tests` play the swarm.

use driftless_sim::draw::draw;
use driftless_sim::run::run;

#[test]
fn a_trace_changes_nothing() {
    for seed in 0..4 {
        let mut traced = draw(seed);
        traced.trace = true;
        let (plain, traced) = (run(draw(seed)), run(traced));
        assert_eq!(plain.hash, traced.hash, "seed {seed}");
        assert!(plain.trace.is_empty() && !traced.trace.is_empty());
    }
}

//! The machines of a node's start, under faults.

use std::path::Path;

use driftless_sim::starts::{first_failure, play, reproduce};
use driftless_sim::testing::{called_on_this_thread, uncalled};

#[test]
fn seeds_call_each_input_and_violate_no_invariant() {
    if let Some((seed, finding)) = first_failure(0..500) {
        panic!("{}: {}\n{}", finding.checker, finding.what, reproduce(seed));
    }
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../core/src/start");
    for machine in ["Search", "Vetting", "Order"] {
        let missing = uncalled(machine, &source, &called_on_this_thread());
        assert_eq!(missing, [""; 0], "no seed calls these inputs: see src/coverage/calls.rs");
        assert!(uncalled(machine, &source, &[].into()).contains(&format!("{machine}::new")));
    }
}

/// In these seeds, a founding meets a verdict on a caller within one step.
#[test]
fn a_founding_may_race_with_a_call() {
    for seed in [108_000_409, 108_001_606, 108_002_232] {
        assert_eq!(play(seed).failed, None, "{}", reproduce(seed));
    }
    assert!(play(108_000_409).trace.concat().contains("keeps its secret"));
}

#[test]
fn seeds_reach_each_way_to_start() {
    let traces: String = (0..300).map(|seed| play(seed).trace.join("\n")).collect();
    for line in [
        "founds ring",
        "joins n",
        "is retired",
        "ends: it follows the founder",
        "ends: it is node 1 of an older cluster",
        "waits for an answer from",
        "waits for the cluster that the node at",
        "waits, because its peers lead to two clusters",
        "of a founded cluster calls",
        "has_existed: false",
        "has_existed: true",
        "GaveUp(Silent",
        "is repaired",
    ] {
        assert!(traces.contains(line), "no seed shows `{line}`");
    }
}

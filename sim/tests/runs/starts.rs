//! The machines of a node's start, under faults.

use driftless_sim::starts::{first_failure, play, reproduce};

#[test]
fn no_start_violates_an_invariant() {
    if let Some((seed, finding)) = first_failure(0..500) {
        panic!("{}: {}\n{}", finding.checker, finding.what, reproduce(seed));
    }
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
    ] {
        assert!(traces.contains(line), "no seed shows `{line}`");
    }
}

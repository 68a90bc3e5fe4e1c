//! Drawn faults find planted bugs within their windows.

use driftless_core::config::Flaw;
use driftless_sim::planted::flaws::plant;
use driftless_sim::scenario::replay;

/// Whether one of the first seeds fails with the bug, and passes without it.
fn is_found(flaw: Flaw, scenario: &str) -> bool {
    let fails = |seed: u64, flaw| {
        plant(flaw);
        let report = replay(&format!("cluster timeline seed={seed} {scenario}"));
        plant(Flaw::None);
        report.expect("it is a scenario").failed.is_some()
    };
    (1..200).find(|seed| fails(*seed, flaw)).is_some_and(|seed| !fails(seed, Flaw::None))
}

#[test]
fn a_leader_is_deposed_while_its_lease_grows() {
    let scenario = "faults=disk-stall:4,disk-slow:4,isolate-leader:1 fault_gap=300ms\n\
        workload clients=4 keys=2 think=40ms\n\
        at 1s drawn-faults\n\
        at 5s end";
    assert!(is_found(Flaw::LongerLeaseUncommitted, scenario));
}

#[test]
fn a_client_flushes_during_the_founding() {
    let scenario = "founders=3 partitions=3 faults=hold:1 fault_gap=1s\n\
        workload clients=1 modelled=4\n\
        at 100ms drawn-faults\n\
        at 600ms end";
    assert!(is_found(Flaw::FlushSplitsTransactions, scenario));
}

//! Plays every scenario in `scenarios/`. Each must succeed, and its trace must equal its snapshot.
//! Those of planted bugs have no snapshot: `sim/tests/runs/planted.rs` plays them.

use std::fs;

use driftless_sim::scenario::replay;

#[test]
fn scenarios_keep_their_traces() {
    insta::with_settings!({ omit_expression => true, prepend_module_to_snapshot => false }, {
        insta::glob!("../../../scenarios", "*.scn", |path| {
            let text = fs::read_to_string(path).expect("a scenario is text");
            let name = path.display();
            let report = replay(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
            assert_eq!(report.failed, None, "{name} failed:\n{}", report.trace);
            assert_eq!(replay(&text).as_ref(), Ok(&report), "{name} differs the second time");
            insta::assert_snapshot!(report.trace);
        });
    });
}

#[test]
fn a_scenario_can_fail() {
    let text = "cluster nodes=3 seed=1\nclient c1: SET a 1\nclient c1: GET a\nexpect c1 says 2\n";
    let failed = replay(text).map(|report| report.failed.is_some());
    assert_eq!(failed, Ok(true), "an unmet expectation is a failure");
}

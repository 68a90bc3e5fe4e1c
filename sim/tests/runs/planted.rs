//! Each planted bug has a witness: a row in the table of bugs or of flaws, or an entry in
//! `sim/planted.txt`.

use std::fmt::Debug;
use std::path::Path;

use driftless_sim::planted::record::{REFRESH, Record};
use driftless_sim::planted::{check_scenario, flaws, select};
use driftless_sim::testing::on_all_cores;

/// Checks witnesses on all cores, and fails with all bugs that they miss.
fn assert_shown<W: Sync, B: Debug>(
    witnesses: &[W],
    check: impl Fn(&W) -> (B, Result<(), String>) + Sync,
    advice: &str,
) {
    let missed = on_all_cores(witnesses, |witness| {
        let (bug, shown) = check(witness);
        shown.err().map(|why| format!("{bug:?}: {why}\n"))
    });
    let missed: String = missed.into_iter().flatten().collect();
    assert!(missed.is_empty(), "{missed}\nOther seeds do not show these bugs either. {advice}");
}

const REPLAY: &str = "`driftless-sim replay SCENARIO --bug NAME` shows what happens instead.";

#[test]
fn a_checker_finds_each_planted_bug() {
    let record = Record::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    let record = record.expect("the record is well formed");
    let mut bugs = select(None);
    bugs.retain(|planted| planted.scenario.is_none());
    let advice = format!("This finds new witnesses, unless a checker has gone blind: {REFRESH}");
    assert_shown(&bugs, |it| (it.bug, record.check(it.bug)), &advice);
}

#[test]
fn scenarios_fail_with_their_bugs() {
    let bugs = select(None).into_iter();
    let bugs: Vec<_> = bugs.filter_map(|it| Some((it.bug, it.scenario?))).collect();
    assert_shown(&bugs, |&(bug, scenario)| (bug, check_scenario(bug, scenario)), REPLAY);
}

#[test]
fn a_scenario_shows_each_flaw() {
    let witnesses = flaws::select(None);
    for (place, witness) in witnesses.iter().enumerate() {
        assert_eq!(witness.flaw as usize, place + 1, "a flaw before {:?} has no row", witness.flaw);
    }
    assert_shown(&witnesses, |it| (it.flaw, it.check()), REPLAY);
}

//! Each planted bug has a witness: a row in the table of bugs or of flaws, or an entry in
//! `sim/planted.txt`.

use std::fmt::Debug;
use std::path::Path;

use driftless_sim::planted::record::{REFRESH, Record};
use driftless_sim::planted::{check_scenario, flaws, select};

/// Fails with all bugs that their witnesses miss.
fn assert_shown(checks: impl Iterator<Item = (impl Debug, Result<(), String>)>, advice: &str) {
    let missed = checks.filter_map(|(bug, check)| Some(format!("{bug:?}: {}\n", check.err()?)));
    let missed: String = missed.collect();
    assert!(missed.is_empty(), "{missed}\nOther seeds do not show these bugs either. {advice}");
}

const REPLAY: &str = "`driftless-sim replay SCENARIO --bug NAME` shows what happens instead.";

#[test]
fn a_checker_finds_each_planted_bug() {
    let record = Record::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    let record = record.expect("the record is well formed");
    let bugs = select(None).into_iter().filter(|planted| planted.scenario.is_none());
    let advice = format!("This finds new witnesses, unless a checker has gone blind: {REFRESH}");
    assert_shown(bugs.map(|it| (it.bug, record.check(it.bug))), &advice);
}

#[test]
fn scenarios_fail_with_their_bugs() {
    let bugs = select(None).into_iter();
    assert_shown(
        bugs.filter_map(|it| Some((it.bug, check_scenario(it.bug, it.scenario?)))),
        REPLAY,
    );
}

#[test]
fn a_scenario_shows_each_flaw() {
    let witnesses = flaws::select(None);
    for (place, witness) in witnesses.iter().enumerate() {
        assert_eq!(witness.flaw as usize, place + 1, "a flaw before {:?} has no row", witness.flaw);
    }
    assert_shown(witnesses.iter().map(|it| (it.flaw, it.check())), REPLAY);
}

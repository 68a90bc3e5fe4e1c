//! Each planted bug is found: by its scenario in the table of bugs, which a unit test plays, or by
//! its entry in `sim/planted.txt`.

use std::path::Path;

use driftless_sim::planted::record::{REFRESH, Record};
use driftless_sim::planted::{flaws, select};

#[test]
fn a_checker_finds_each_planted_bug() {
    let record = Record::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    let record = record.expect("the record is well formed");
    let bugs = select(None).into_iter().filter(|planted| planted.scenario.is_none());
    let missed: Vec<_> = bugs
        .filter_map(|it| Some(format!("{:?}: {}", it.bug, record.check(it.bug).err()?)))
        .collect();
    assert!(
        missed.is_empty(),
        "{}\n\nA change of the core or the simulator may have changed these runs. This command \
         finds new ones, and fails if a checker has gone blind:\n\n    {REFRESH}\n",
        missed.join("\n")
    );
}

#[test]
fn a_scenario_shows_each_flaw() {
    for (place, witness) in flaws::select(None).into_iter().enumerate() {
        assert_eq!(witness.flaw as usize, place + 1, "a flaw before {:?} has no row", witness.flaw);
        assert_eq!(witness.check(), Ok(()), "driftless-sim planted --only {:?}", witness.flaw);
    }
}

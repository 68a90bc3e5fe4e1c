//! Plays every scenario in `scenarios/`, which must succeed. Its snapshot is its opening comment
//! and the transcript of its scripted clients. Those outside the folders are stories, and keep
//! their whole traces. A second run of each story must equal the first, and at full volume that of
//! each scenario.
//! Those in `scenarios/planted/` have no snapshot: they only have to pass without their bugs.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use driftless_sim::scenario::{replay, replay_traced};
use driftless_sim::testing::{is_full_volume, on_all_cores};
use driftless_sim::trace::Trace;
use driftless_tests::cargo::root;
use driftless_tests::source::scenarios;

fn name_of(path: &Path) -> &str {
    path.file_stem().and_then(|name| name.to_str()).expect("a scenario has a name")
}

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(root().join(path)).expect("it is a text file")
}

fn scenario_files() -> Vec<PathBuf> {
    let mut paths = scenarios();
    paths.retain(|path| !path.starts_with("scenarios/planted"));
    paths
}

fn is_story(path: &Path) -> bool {
    path.parent() == Some("scenarios".as_ref())
}

/// Returns the text for the snapshot of a scenario.
fn play(is_story: bool, text: &str) -> Result<String, String> {
    let played = replay_traced(text, Trace::new(true));
    let (report, trace) = played.map_err(|error| error.to_string())?;
    if let Some(what) = report.failed {
        return Err(what);
    }
    let is_repeated = is_story || is_full_volume();
    if is_repeated && replay(text).as_ref() != Ok(&report) {
        return Err("it differs the second time".into());
    }
    let told = if is_story { report.trace } else { trace.transcript() };
    let summary = text.split_inclusive('\n').take_while(|line| line.starts_with('#'));
    Ok(if is_story || told.is_empty() { told } else { summary.chain([&*told]).collect() })
}

#[test]
fn scenarios_succeed_and_match_their_snapshots() {
    let files = scenario_files();
    let results = on_all_cores(&files, |path| play(is_story(path), &read(path)));
    let results: BTreeMap<_, _> = files.iter().map(|path| name_of(path)).zip(results).collect();
    assert_eq!(results.len(), files.len(), "no two scenarios have the same name");
    let mut failed = Vec::new();
    insta::with_settings!({ omit_expression => true, prepend_module_to_snapshot => false }, {
        insta::glob!("../../../scenarios", "**/*.scn", |path| {
            let is_planted = path.parent().is_some_and(|folder| folder.ends_with("planted"));
            let name = name_of(path);
            let file = root().join(format!("tests/tests/seeded/snapshots/scenario@{name}.scn.snap"));
            match (!is_planted).then(|| &results[name]) {
                None => {}
                Some(Ok(text)) if text.is_empty() && !file.exists() => {}
                Some(Ok(text)) => insta::with_settings!({ snapshot_suffix => format!("{name}.scn") }, {
                    insta::assert_snapshot!("scenario", text);
                }),
                Some(Err(what)) => {
                    // A changed snapshot ends the test before it gets to the list.
                    eprintln!("{name} FAILED: {what}");
                    failed.push(name.to_owned());
                }
            }
        });
    });
    assert!(failed.is_empty(), "`driftless-sim replay` prints the traces of {failed:?}");
}

#[test]
fn witnesses_pass_without_their_bugs() {
    let mut files = scenarios();
    files.retain(|path| path.starts_with("scenarios/planted"));
    let failed = on_all_cores(&files, |path| {
        let failed = replay(&read(path)).expect("it is well formed").failed;
        failed.map(|what| format!("driftless-sim replay {}: {what}\n", path.display()))
    });
    let failed: String = failed.into_iter().flatten().collect();
    assert!(failed.is_empty(), "{failed}");
}

#[test]
fn each_scenario_of_the_readme_is_a_story() {
    let stories: Vec<_> = scenario_files().into_iter().filter(|path| is_story(path)).collect();
    assert_eq!(stories.len(), 20, "a new scenario belongs in the folder of its subject");
    let readme = read("README.md");
    let named = readme.split("scenarios/").filter_map(|rest| Some(rest.split_once(".scn")?.0));
    for name in named.filter(|name| !name.contains(' ')) {
        assert!(stories.iter().any(|path| name_of(path) == name), "{name}");
    }
}

/// A shrunk seed meets its rare state by chance. After a change of timing it may miss that state,
/// and would then pass for ever.
#[test]
fn each_timeline_shows_that_it_reaches_its_state() {
    let areas = fs::read_dir(root().join("sim/planted")).expect("it has the planted bugs");
    let witnesses: String = areas.map(|area| read(area.expect("it is listed").path())).collect();
    for path in scenario_files() {
        let name = name_of(&path);
        let text = read(&path);
        let asserts = ["expect reached", "expect seen", " -> :"].map(|it| text.contains(it));
        assert!(
            !text.contains("cluster timeline")
                || asserts.contains(&true)
                || witnesses.contains(name),
            "{name} needs `expect reached`, or a planted bug that it shows"
        );
    }
}

#[test]
fn a_transcript_has_the_order_of_the_script() {
    let text = "cluster nodes=1\nclient s: SUBSCRIBE news\nsend a: BLPOP list 0\nrun 1s\n\
                client b: RPUSH list x\nclient b: PUBLISH news hi\nsend a: BLPOP list 0\nrun 1s";
    let transcript = "s: SUBSCRIBE news -> [subscribe, news, 1]\ns hears hi in news\n\
                      a: BLPOP list 0 -> [list, x]\n    run 1s\nb: RPUSH list x -> 1\n\
                      b: PUBLISH news hi -> 1\na: BLPOP list 0 -> (no reply)\n    run 1s\n";
    assert_eq!(play(false, text).as_deref(), Ok(transcript));
}

#[test]
fn only_an_exact_expectation_rejects_a_longer_answer() {
    let with = |expected: &str| {
        let script = "cluster nodes=1\nclient bob: INCRBY n 99\nexpect bob says";
        play(false, &format!("{script} {expected}")).is_ok()
    };
    assert_eq!(["9", "exactly 9", "exactly 99"].map(with), [true, false, true]);
}

/// No file of `scenarios/` can show this, because a start that is refused ends a run.
#[test]
fn a_plain_start_refuses_to_drop_an_only_copy() {
    let stories = [
        ("only_copy_without_a_ring", 3, 1),
        ("later_copy_without_a_ring", 3, 2),
        ("lowered_factor_without_a_ring", 1, 1),
        ("lowered_factor_and_a_gap", 1, 1),
        ("gap_before_a_lowered_factor", 1, 1),
        ("eventual_only_copy_without_a_ring", 1, 2),
        ("two_starts_without_a_ring", 4, 4),
    ];
    for (name, node, partition) in stories {
        let text = read(format!("scenarios/planted/{name}.scn"));
        let (before, after) = text.rsplit_once("\naccept-loss ").unwrap();
        let failed = play(false, &format!("{before}\nrestart {after}"));
        let refusal = format!("node {node} does not recover: Lost(PartitionId({partition}))");
        assert!(failed.as_ref().is_err_and(|what| what.contains(&refusal)), "{name}: {failed:?}");
    }
}

#[test]
fn a_scenario_can_fail() {
    for unmet in ["c1 says 2", "reached KeysEvicted", "reached ScriptMissing"] {
        let text = format!("cluster nodes=3\nclient c1: SET a 1\nclient c1: GET a\nexpect {unmet}");
        assert!(
            play(false, &text).is_err_and(|what| what.starts_with("line 4: `expect")),
            "{unmet}"
        );
    }
}

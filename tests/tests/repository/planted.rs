//! The rows of the planted bugs fit the sources. `sim/mutants.py check` plays their witnesses.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use driftless_tests::cargo::root;
use serde::Deserialize;

const HOW_TO_MEND: &str = "\
    Find the rule that the bug breaks, and copy its present text into `old`. `{{` and `}}` mark the \
    expression or the statements that `new` replaces, and the text around them only makes `old` \
    unique. If the rule is gone, delete the row. Then run `sim/mutants.py check NAME`.";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Row {
    what: String,
    witnesses: Vec<String>,
    file: String,
    old: String,
    new: String,
    #[serde(default)]
    also: Vec<Edit>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Edit {
    file: String,
    old: Option<String>,
    new: String,
}

/// All rows, each after the name of its file and its own.
fn rows() -> Vec<(String, String, Row)> {
    let mut rows = Vec::new();
    for area in fs::read_dir(root().join("sim/planted")).expect("it has the planted bugs") {
        let area = format!("sim/planted/{}", area.expect("it is listed").file_name().display());
        let text = fs::read_to_string(root().join(&area)).expect("it is a text file");
        let named: BTreeMap<String, Row> =
            toml::from_str(&text).unwrap_or_else(|error| panic!("{area}: {error}"));
        rows.extend(named.into_iter().map(|(name, row)| (area.clone(), name, row)));
    }
    assert!(!rows.is_empty(), "sim/planted has no rows");
    rows
}

fn without_spaces(text: &str) -> String {
    text.split_whitespace().collect()
}

/// An old text without its marks.
fn unmarked(old: &str) -> String {
    let Some((before, rest)) = old.split_once("{{") else { return old.into() };
    let Some((part, after)) = rest.rsplit_once("}}") else { return old.into() };
    [before, part, after].concat()
}

#[test]
fn each_old_text_occurs_exactly_once() {
    let mut stale = Vec::new();
    for (area, name, Row { file, old, new, also, .. }) in rows() {
        for Edit { file, old, new } in [Edit { file, old: Some(old), new }].into_iter().chain(also)
        {
            let Ok(source) = fs::read_to_string(root().join(&file)) else {
                stale.push(format!("{area}: {name} edits {file}, which is missing"));
                continue;
            };
            let Some(old) = old else { continue };
            assert_ne!(old, new, "{area}: {name} changes nothing");
            let count = without_spaces(&source).matches(&without_spaces(&unmarked(&old))).count();
            if count != 1 {
                stale.push(format!(
                    "{area}: {file} has the old text of {name} {count} times:\n{old}"
                ));
            }
        }
    }
    assert!(stale.is_empty(), "{}\n\n{HOW_TO_MEND}", stale.join("\n\n"));
}

#[test]
fn each_bug_has_its_own_name_and_a_witness() {
    let mut names = BTreeSet::new();
    for (area, name, Row { what, witnesses, .. }) in rows() {
        assert!(names.insert(name.to_lowercase()), "{area}: another bug has the name {name}");
        assert!(what.ends_with('.'), "{area}: a sentence must say what {name} is");
        assert!(!witnesses.is_empty(), "{area}: {name} has no witness");
        for witness in witnesses {
            let parts = witness.split_once(": ");
            let (_, arguments) = parts.unwrap_or_else(|| panic!("{area}: {name} names no checker"));
            for scenario in arguments.split(' ').filter(|word| word.starts_with("scenarios/")) {
                assert!(root().join(scenario).exists(), "{area}: {name} needs {scenario}");
            }
        }
    }
}

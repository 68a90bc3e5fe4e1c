//! `rows.txt` lists the tests for each row of the acceptance list. They all exist.

use std::collections::BTreeMap;
use std::fs;

use driftless_tests::cargo::root;
use driftless_tests::examples::examples;

/// The rows that need tests.
const ROWS: [&str; 34] = [
    "A2", "A3", "A4", "A5", "A7", "A8", "A10", "A11", "A12", "A13", "B2", "B3", "B5", "B6", "B7",
    "B8", "C1", "C2", "C3", "C4", "C5", "C6", "C7", "C8", "C9", "D1", "D2", "D3", "D4", "D5", "D6",
    "D7", "D8", "E2",
];

#[test]
fn every_row_has_tests_that_exist() {
    let mut rows: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut row = "";
    for line in include_str!("rows.txt").lines().filter(|line| !line.starts_with('#')) {
        if let Some(shown) = line.strip_prefix("    ") {
            rows.get_mut(row).expect("a row has a heading").push(shown);
        } else if !line.is_empty() {
            row = line.split(' ').next().expect("a line has a first word");
            assert!(rows.insert(row, Vec::new()).is_none(), "{row} is there twice");
        }
    }
    for row in ROWS {
        assert!(rows.get(row).is_some_and(|shown| !shown.is_empty()), "{row} has no test");
    }
    for shown in rows.values().flatten() {
        let (file, name) = shown.split_once(' ').expect("a file and a test");
        let text =
            fs::read_to_string(root().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"));
        let is_test = text
            .split("#[test]")
            .skip(1)
            .any(|test| test.trim_start().starts_with(&format!("fn {name}()")));
        let is_shown = if name == "examples" { !examples(&text).is_empty() } else { is_test };
        assert!(is_shown, "{file} has no test {name}");
    }
}

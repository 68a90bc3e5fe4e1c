//! Compares `PROMISES.md` with the checkers in the source.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use driftless_sim::check::bounds::BOUNDS;
use driftless_sim::coverage::excuse::Excuse;

/// The faults that checkers accept. This number never rises.
const OPEN_FAULTS: usize = 5;

/// The text of all source files in a folder.
fn sources(folder: &Path) -> String {
    let paths = fs::read_dir(folder).expect("it exists").map(|it| it.expect("it is listed").path());
    let text = |path: &Path| {
        if path.is_dir() { sources(path) } else { fs::read_to_string(path).expect("it is text") }
    };
    paths.map(|path| text(&path)).collect()
}

/// Whether a word is written like the name of a checker.
fn is_name(word: &str) -> bool {
    word.starts_with(char::is_uppercase)
        && word.contains(char::is_lowercase)
        && word.chars().all(char::is_alphabetic)
}

/// The names that follow each occurrence of `start` as a string.
fn names_after<'t>(text: &'t str, start: &'t str) -> impl Iterator<Item = &'t str> {
    let string = |rest: &'t str| rest.trim_start().strip_prefix('"')?.split('"').next();
    text.split(start).skip(1).filter_map(string).filter(|word| is_name(word))
}

/// The names in the first column of the tables of a text.
fn rows_of(text: &str) -> Vec<&str> {
    text.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next()).collect()
}

#[test]
fn each_excuse_has_one_row_and_is_used() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |name: &str| fs::read_to_string(root.join(name)).expect("it exists");
    let promises = read("PROMISES.md");
    let excuses = read("EXCUSES.md");
    let (_, faults) = promises.split_once("## Open faults").expect("it has this section");
    let mut rows = rows_of(faults);
    assert_eq!(rows.len(), OPEN_FAULTS, "mend a new fault; lower this number for a mended one");
    rows.extend(rows_of(&excuses));
    let mut reasons: Vec<_> = Excuse::ALL.iter().map(|reason| format!("{reason:?}")).collect();
    rows.sort_unstable();
    reasons.sort_unstable();
    assert_eq!(rows, reasons);
    let code = sources(&root.join("src"));
    reasons.retain(|reason| !code.contains(&format!("Excuse::{reason}")));
    assert!(reasons.is_empty(), "no checker uses {reasons:?}");
}

#[test]
fn each_checker_has_a_promise_and_each_named_checker_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let checks = sources(&root.join("src/check"));
    let world = sources(&root.join("src/world"));
    let checkers: BTreeSet<_> =
        names_after(&checks, ": &str =").chain(names_after(&world, "report_violation(")).collect();
    let page = fs::read_to_string(root.join("PROMISES.md")).expect("it exists");
    let last_cells = page.lines().filter_map(|line| line.strip_suffix('|')?.rsplit('|').next());
    let words = last_cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    let named: BTreeSet<_> = words.filter(|word| is_name(word)).collect();
    assert!(checkers.len() > 70, "the source declares its checkers as this test expects");
    let (unnamed, unknown): (Vec<&str>, Vec<&str>) =
        checkers.symmetric_difference(&named).copied().partition(|name| checkers.contains(name));
    assert!(unnamed.is_empty(), "PROMISES.md has no promise for {unnamed:?}");
    assert!(unknown.is_empty(), "PROMISES.md names checkers that do not exist: {unknown:?}");
    let missing: Vec<_> = BOUNDS.iter().filter(|name| !checkers.contains(*name)).collect();
    assert!(missing.is_empty(), "these bounds are no checkers: {missing:?}");
}

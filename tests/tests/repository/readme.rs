//! The documents are true: every command, file and link in them exists.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use driftless_sim::testing::VOLUME;
use driftless_tests::cargo::{build, root};
use driftless_tests::cluster::binary;
use driftless_tests::source::sources;

/// Folders without documents of this project.
const SKIPPED: [&str; 3] = [".git", "data", "target"];
/// Most of these commands would run for long or change the machine. So a test only compares their
/// flags with their help.
const NODE: [&str; 2] = ["cargo run --release -- ", "driftless "];
const SIMULATOR: [&str; 3] =
    ["cargo run --release -p driftless-sim -- ", "target/debug/driftless-sim ", "driftless-sim "];
const MEASURE: [&str; 2] =
    ["cargo run --release -p driftless-tests -- ", "cargo run -p driftless-tests -- "];
/// The README is a front page. All else belongs into the manual.
const README_LINES: usize = 110;

/// A Markdown file of the repository.
struct Document {
    /// Its path from the root.
    path: PathBuf,
    text: String,
}

fn documents() -> Vec<Document> {
    let mut found = Vec::new();
    let mut folders = vec![root()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("a folder can be read") {
            let entry = entry.expect("an entry can be read");
            let path = entry.path();
            let name = entry.file_name();
            if entry.file_type().expect("an entry has a type").is_dir() {
                folders.extend(SKIPPED.iter().all(|skipped| name != *skipped).then_some(path));
            } else if path.extension().is_some_and(|extension| extension == "md") {
                let text = fs::read_to_string(&path).expect("a document is text");
                let path = path.strip_prefix(root()).expect("it is below the root").to_owned();
                found.push(Document { path, text });
            }
        }
    }
    found.sort_by(|one, other| one.path.cmp(&other.path));
    assert!(found.len() >= 5, "the repository has documents");
    found
}

impl Document {
    /// The lines of code blocks without their comments, and everything between backquotes.
    fn code(&self) -> Vec<String> {
        let mut code = Vec::new();
        for (at, part) in self.text.split("```").enumerate() {
            if at % 2 == 1 {
                let lines = part.lines().skip(1).map(str::trim);
                code.extend(lines.map(|line| line.split(" #").next().unwrap_or(line).to_owned()));
            } else {
                code.extend(part.split('`').skip(1).step_by(2).map(str::to_owned));
            }
        }
        // An inline command may continue in the next line.
        code.iter().map(|code| code.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
    }

    /// The targets of links to files and headings, from the folder of the document.
    fn links(&self) -> impl Iterator<Item = &str> {
        let targets = self.text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        targets.filter(|target| !target.contains("://"))
    }
}

/// The commands of all documents that begin with one of `prefixes`, without it, by their document.
fn commands(prefixes: &[&str]) -> Vec<(PathBuf, String)> {
    let of = |document: Document| {
        let code = document.code().into_iter();
        let rest = |line: String| {
            prefixes.iter().find_map(|prefix| line.strip_prefix(prefix).map(str::to_owned))
        };
        code.filter_map(rest).map(move |line| (document.path.clone(), line)).collect::<Vec<_>>()
    };
    documents().into_iter().flat_map(of).collect()
}

/// Each subcommand of a program that documents mention exists, and its help lists their flags.
fn check_help(commands: &[(PathBuf, String)], start: impl Fn() -> Command) {
    let mut helps: BTreeMap<Vec<&str>, String> = BTreeMap::new();
    for (document, line) in commands {
        let place = format!("{}: `{line}`", document.display());
        let words: Vec<&str> = line.split_whitespace().collect();
        let is_name = |word: &&&str| word.chars().all(|c| c.is_ascii_lowercase() || c == '-');
        let depth = if matches!(words[0], "cluster" | "config") { 2 } else { 1 };
        let names = words.iter().take_while(|word| !word.starts_with('-')).take(depth);
        let subcommand: Vec<&str> = names.filter(is_name).copied().collect();
        let help = helps.entry(subcommand).or_insert_with_key(|subcommand| {
            let output = start().args(subcommand).arg("--help").output().expect("it starts");
            assert!(output.status.success(), "{place}: there is no `{}`", subcommand.join(" "));
            String::from_utf8(output.stdout).expect("help is text")
        });
        let known = |flag: &str| {
            let ends = |c: char| c.is_whitespace() || matches!(c, ',' | '[' | '=');
            help.split(ends).any(|word| word == flag)
        };
        for flag in words.iter().filter(|word| word.starts_with('-') && **word != "--help") {
            assert!(known(flag), "{place}: `{flag}` is not in the help");
        }
    }
}

#[test]
fn commands_of_the_node_exist() {
    let commands = commands(&NODE);
    assert!(commands.len() >= 5, "the documents show the node");
    check_help(&commands, || Command::new(binary()));
}

#[test]
fn commands_of_the_simulator_exist() {
    let commands = commands(&SIMULATOR);
    assert!(commands.len() >= 3, "the documents show the simulator");
    let simulator = build("driftless-sim");
    check_help(&commands, || Command::new(&simulator));
}

#[test]
fn commands_that_measure_exist() {
    let commands = commands(&MEASURE);
    assert!(commands.len() >= 3, "the documents show the measurements");
    check_help(&commands, || Command::new(env!("CARGO_BIN_EXE_measure")));
}

#[test]
fn packages_and_tests_of_cargo_commands_exist() {
    let packages = fs::read_to_string(root().join("Cargo.lock")).expect("there is a lock file");
    for (document, line) in commands(&["cargo "]) {
        let words: Vec<&str> = line.split_whitespace().take_while(|word| *word != "--").collect();
        for pair in words.windows(2) {
            let exists = match pair[0] {
                "-p" => packages.contains(&format!("name = \"{}\"\n", pair[1])),
                "--test" => ["{}.rs", "{}/main.rs"].iter().any(|file| {
                    root().join("tests/tests").join(file.replace("{}", pair[1])).exists()
                }),
                _ => true,
            };
            assert!(exists, "{}: `cargo {line}`: there is no {}", document.display(), pair[1]);
        }
    }
}

#[test]
fn files_and_links_exist() {
    const FOLDERS: [&str; 8] =
        ["core/", "docs/", "node/", "sim/", "tests/", "scenarios/", "fuzz/", ".ci/"];
    for document in documents() {
        let place = document.path.display();
        let folder = root().join(document.path.parent().unwrap_or(Path::new("")));
        for word in document.code().iter().flat_map(|code| code.split_whitespace()) {
            // In TOML, a path may end a string and a list.
            let word = word.trim_end_matches(['"', ']']);
            let is_path = FOLDERS.iter().any(|folder| word.starts_with(folder));
            let exists = || root().join(word).exists() || folder.join(word).exists();
            assert!(!is_path || exists(), "{place}: there is no `{word}`");
        }
        for link in document.links() {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let file =
                if file.is_empty() { root().join(&document.path) } else { folder.join(file) };
            assert!(file.exists(), "{place}: {link} leads nowhere");
            assert!(
                anchor.is_empty() || has_heading(&file, anchor),
                "{place}: {link}: no such heading"
            );
        }
    }
}

/// Whether a document has a heading with this anchor, as GitHub makes them.
fn has_heading(file: &Path, anchor: &str) -> bool {
    let text = fs::read_to_string(file).expect("a document is text");
    let headings = text.lines().filter(|line| line.starts_with('#'));
    headings.map(|line| line.trim_start_matches(['#', ' ']).to_lowercase()).any(|heading| {
        let words = heading.replace(' ', "-");
        words.chars().filter(|c| c.is_alphanumeric() || *c == '-').eq(anchor.chars())
    })
}

/// Rustdoc checks the names in the tour of the architecture, but not those in the further pages.
#[test]
fn items_in_the_pages_of_the_core_exist() {
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    let sources = sources(&["core/src"]);
    let names: BTreeSet<_> = sources.iter().flat_map(|it| it.code.split(is_separator)).collect();
    let mut items = 0;
    for page in documents().iter().filter(|page| page.path.starts_with("core/src")) {
        for item in page.code().iter().filter(|code| code.contains("::") && !code.contains(' ')) {
            let exists = item.split(is_separator).all(|name| names.contains(name));
            assert!(exists, "{}: there is no `{item}`", page.path.display());
            items += 1;
        }
    }
    assert!(items >= 20, "only {items} items were found");
}

#[test]
fn the_scenario_of_the_readme_replays() {
    let readme = fs::read_to_string(root().join("README.md")).expect("there is a README");
    let replay = "target/debug/driftless-sim replay ";
    let words = readme.lines().find_map(|line| line.strip_prefix(replay)).expect("it replays");
    let mut simulator = Command::new(build("driftless-sim"));
    let output = simulator
        .arg("replay")
        .args(words.split(' '))
        .current_dir(root())
        .output()
        .expect("it starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

/// The first code block of a page below a line.
fn block_below(page: &str, line: &str) -> Vec<String> {
    let text = fs::read_to_string(root().join(page)).expect("the page exists");
    let (_, below) = text.split_once(line).expect("the page has that line");
    let block = below.split("```").nth(1).expect("a block follows");
    block.lines().skip(1).map(str::to_owned).collect()
}

/// `tests/guide.sh` runs the commands of the guide.
#[test]
fn the_readme_deploys_with_the_commands_of_the_guide() {
    let guide = fs::read_to_string(root().join("docs/deploy.md")).expect("there is a guide");
    let commands = block_below("README.md", "## Run it on three machines\n");
    assert!(commands.iter().any(|line| line.starts_with("driftless init ")), "{commands:?}");
    let mut guide = guide.lines();
    for command in commands.iter().filter(|line| !line.starts_with("cargo install ")) {
        assert!(guide.any(|line| line == command), "the guide lacks `{command}` at that place");
    }
}

#[test]
fn the_manual_shows_the_configuration_of_haproxy_that_init_writes() {
    let folder = std::env::temp_dir().join(format!("driftless-haproxy-{}", std::process::id()));
    let mut init = Command::new(binary());
    init.args(["init", "db1", "db2", "db3", "--dir"]).arg(&folder);
    let output = init.output().expect("it starts");
    assert!(output.status.success(), "{output:?}");
    let written = fs::read_to_string(folder.join("haproxy.cfg"));
    fs::remove_dir_all(&folder).expect("the folder can be removed");

    let written = written.expect("init writes that file");
    let settings: Vec<_> = written.lines().filter(|line| !line.trim().starts_with('#')).collect();
    assert_eq!(block_below("docs/clients.md", "## Behind HAProxy\n"), settings);
}

#[test]
fn the_readme_is_short_and_lists_the_manual() {
    let documents = documents();
    let readme = documents.iter().find(|document| document.path == Path::new("README.md"));
    let readme = readme.expect("there is a README");
    let lines = readme.text.lines().count();
    assert!(lines <= README_LINES, "the README has {lines} lines, at most {README_LINES}");
    let pages: Vec<_> = documents.iter().filter(|page| page.path.starts_with("docs")).collect();
    assert!(pages.len() >= 10, "there is a manual");
    for page in pages {
        let is_listed = readme.links().any(|link| page.path == Path::new(link));
        assert!(is_listed, "the README does not list {}", page.path.display());
    }
}

#[test]
fn ci_runs_the_readme_s_test_command() {
    let test = "cargo test --workspace";
    let readme = fs::read_to_string(root().join("README.md")).expect("there is a README");
    assert!(readme.lines().any(|line| line == test), "the README says how to test");
    let ci = fs::read_to_string(root().join(".ci/run")).expect("there is a CI script");
    assert!(ci.lines().any(|line| line == format!("step {test}")), "CI runs exactly that");
    let workflow = fs::read_to_string(root().join(".github/workflows/ci.yml")).expect("it exists");
    assert!(workflow.contains(&format!(" {VOLUME}: full\n")), "GitHub plays the whole volume");
}

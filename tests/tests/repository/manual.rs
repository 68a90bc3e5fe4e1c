//! The tables of commands, settings and metrics in `docs/` are those of the code. This writes them
//! anew: `UPDATE_MANUAL=1 cargo test -p driftless-tests --test repository manual`.

mod routes;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;

use driftless_core::command::spec::Argument;
use driftless_core::command::{self, Merging, Spec};
use driftless_core::resp::ArgsBuffer;
use driftless_tests::cargo::root;
use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;

/// The line of a page after which its tables begin.
const MARK: &str =
    "<!-- The rest of this page comes from the code: see tests/tests/repository/manual.rs. -->\n";

/// The families of commands in the order of the page: the name in `COMMAND DOCS`, and the heading.
const FAMILIES: [(&str, &str); 16] = [
    ("string", "Strings"),
    ("bitmap", "Bitmaps"),
    ("hyperloglog", "HyperLogLog"),
    ("hash", "Hashes"),
    ("list", "Lists"),
    ("set", "Sets"),
    ("sorted-set", "Sorted sets"),
    ("stream", "Streams"),
    ("geo", "Geo"),
    ("generic", "Keys of any type"),
    ("transactions", "Transactions"),
    ("scripting", "Scripts and functions"),
    ("pubsub", "Pub/Sub"),
    ("connection", "Connections"),
    ("server", "Server"),
    ("cluster", "Cluster"),
];

/// The parameters of `CONFIG` whose flags have other names.
const FLAGS: [(&str, &str); 3] =
    [("loglevel", "log-level"), ("maxclients", "max-clients"), ("timeout", "client-timeout")];

#[test]
fn the_manual_lists_all_commands() {
    let all = command::every().filter(|spec| spec.subcommands().is_empty());
    let (known, further): (Vec<&Spec>, Vec<_>) =
        all.partition(|spec| redis_commands().any(|name| name == spec.name));
    let mut families: BTreeMap<&str, BTreeMap<String, Vec<String>>> = BTreeMap::new();
    for spec in known.into_iter().filter(|spec| is_supported(spec.name)) {
        let family = families.entry(spec.docs.group).or_default();
        family.entry(eventual_cell(spec)).or_default().push(name_cell(spec));
    }
    let tables = FAMILIES.map(|(family, heading)| {
        let rows = families.remove(family).unwrap_or_else(|| panic!("{family} has no commands"));
        let rows =
            rows.iter().rev().map(|(cell, names)| format!("| {} | {cell} |\n", names.join(", ")));
        format!(
            "## {heading}\n\n| commands | eventual |\n|---|---|\n{}\n",
            rows.collect::<Vec<_>>().concat()
        )
    });
    assert!(families.is_empty(), "FAMILIES lacks {:?}", families.keys());
    let head = "## Beyond Redis 7.4\n\n| command | effect | eventual |\n|---|---|---|\n";
    let rows: String = further.into_iter().map(command_row).collect();
    compare("commands.md", &format!("{}{head}{rows}", tables.concat()));
}

/// The commands and subcommands of Redis 7.4.
fn redis_commands() -> impl Iterator<Item = &'static str> {
    let lines = include_str!("redis_commands.txt").lines().filter(|line| !line.starts_with('#'));
    lines.flat_map(str::split_whitespace)
}

fn command_row(spec: &'static Spec) -> String {
    format!("| {} | {} | {} |\n", name_cell(spec), spec.docs.summary, eventual_cell(spec))
}

fn name_cell(spec: &Spec) -> String {
    format!("`{}`", spec.name.replace('|', " ").to_uppercase())
}

/// How a command merges in an eventual keyspace, and which of its options change that.
fn eventual_cell(spec: &'static Spec) -> String {
    let merging_with = |arguments: &[&str]| {
        let words = [spec.name, "1"].into_iter().chain(arguments.iter().copied());
        let words: Vec<&[u8]> = words.map(str::as_bytes).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        match spec.merging_of(&buffer.compose(&mut bytes, &words)) {
            Merging::Nothing => "yes",
            Merging::Assign => "assigns",
            Merging::Rewrite => "rewrites",
            Merging::Add => "adds",
            Merging::Deadline => "deadline",
            Merging::Refused(_) | Merging::RefusedWith(..) => "refused",
            Merging::Varies(_) => unreachable!("the arguments have decided"),
        }
    };
    let usual = merging_with(&[]);
    let mut parts = vec![usual.to_owned()];
    let varies = matches!(spec.merging, Merging::Varies(_));
    for option in options(spec.docs.arguments).into_iter().filter(|_| varies) {
        // The option stands in each place where one can, and is followed by what it may need.
        let around = BEFORE.iter().flat_map(|before| BEHIND.map(|behind| (*before, behind)));
        let lines = around.map(|(before, behind)| [before, &[option], behind].concat());
        let mut known =
            lines.filter(|words| is_valid(spec, words)).map(|words| merging_with(&words));
        if let Some(other) = known.find(|merging| *merging != usual) {
            parts.push(format!("with `{option}` {other}"));
        }
    }
    parts.join("; ")
}

/// Words between the first argument and an option, and behind it.
const BEFORE: [&[&str]; 5] = [&[], &["1"], &["1", "1"], &["1", "1", "m"], &["1", "1", "1", "m"]];
const BEHIND: [&[&str]; 6] =
    [&[], &["1"], &["1", "1"], &["u8", "1"], &["u8", "1", "1"], &["FIELDS", "1", "1", "1"]];

/// Whether the leader accepts a write with these words behind its first argument.
fn is_valid(spec: &'static Spec, arguments: &[&str]) -> bool {
    let words = [spec.name, "1"].into_iter().chain(arguments.iter().copied());
    let words: Vec<&[u8]> = words.map(str::as_bytes).collect();
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let args = buffer.compose(&mut bytes, &words);
    spec.accepts(args.len()) && command::check(spec, &args).is_ok()
}

fn options(arguments: &[Argument]) -> Vec<&'static str> {
    let within =
        |argument: &Argument| argument.token.into_iter().chain(options(argument.arguments));
    arguments.iter().flat_map(within).collect()
}

#[test]
fn the_manual_names_each_command_of_redis_that_is_missing() {
    let missing = redis_commands().filter(|name| !is_supported(name));
    let missing: BTreeSet<_> = missing.map(|name| name.replace('|', " ").to_uppercase()).collect();

    let page = fs::read_to_string(root().join("docs/commands.md")).expect("the page exists");
    let (_, section) = page.split_once("## Missing commands").expect("it has the section");
    let (section, _) = section.split_once(MARK).expect("the tables of the code follow");
    let rows = section.lines().filter_map(|line| line.strip_prefix("| ")?.split_once(" | "));
    let named = rows.flat_map(|(names, _)| names.split('`').skip(1).step_by(2));
    assert_eq!(named.map(str::to_owned).collect::<BTreeSet<_>>(), missing);
}

/// Whether a command or subcommand has a row that does more than refuse it.
fn is_supported(name: &str) -> bool {
    let works = |spec: &Spec| !spec.docs.summary.starts_with("Not supported");
    command::every().any(|spec| spec.name == name && works(spec))
}

#[test]
fn the_manual_lists_all_settings() {
    let output = Command::new(binary()).args(["config", "list"]).output().expect("it starts");
    assert!(output.status.success(), "{output:?}");
    let table = String::from_utf8(output.stdout).expect("the table is text");
    let mut parameters = runtime_parameters();
    assert!(parameters.contains_key("maxmemory"), "CONFIG SET changes only {parameters:?}");
    let with_column = |line: &str| {
        let (first, rest) = line[1..].split_once('|').expect("a row has several cells");
        let cell = match first.trim() {
            "flag" => " `CONFIG SET` ".to_owned(),
            "-" => "-".to_owned(),
            flag => {
                let name = parameters.remove(flag.trim_matches(['`', '-']));
                name.map_or_else(|| " ".to_owned(), |name| format!(" `{name}` "))
            }
        };
        format!("|{first}|{cell}|{rest}\n")
    };
    let rows: Vec<String> = table.lines().map(with_column).collect();
    assert!(parameters.is_empty(), "FLAGS lacks {:?}", parameters.values());
    compare("settings.md", &rows.concat());
}

/// How the parameters begin that only Redis acts on. They have no flags.
const IGNORED: [&str; 8] =
    ["busy-reply-", "hash-max-", "hll-", "hz", "list-", "lua-", "set-max-", "zset-max-"];

/// The parameters that `CONFIG SET` changes on one node, by their flags. Given an invalid value,
/// a node complains about the argument only for these.
fn runtime_parameters() -> BTreeMap<String, String> {
    let cluster = Cluster::start(1, &[]);
    let (mut client, all) = until("the node lists its parameters", || {
        let mut client = connect(&cluster.url(0)).ok()?;
        let all: BTreeMap<String, String> =
            redis::cmd("CONFIG").arg("GET").arg("*").query(&mut client).ok()?;
        Some((client, all))
    });
    let mut parameters = BTreeMap::new();
    for name in all.into_keys().filter(|name| !IGNORED.iter().any(|it| name.starts_with(it))) {
        let reply = redis::cmd("CONFIG").arg("SET").arg(&name).arg("?").query::<()>(&mut client);
        let error = reply.expect_err("no parameter takes this value");
        if error.to_string().contains(" - argument") {
            let renamed = FLAGS.into_iter().find(|(parameter, _)| *parameter == name);
            let flag = renamed.map_or_else(|| name.clone(), |(_, flag)| flag.to_owned());
            parameters.insert(flag, name);
        }
    }
    parameters
}

#[test]
fn the_manual_lists_all_metrics() {
    let cluster = Cluster::start(1, &[]);
    let page = until("the node shows its metrics", || {
        let response = get(cluster.http_address(0), "/metrics?partitions=true");
        (response.status == 200).then_some(response.body)
    });
    let page = String::from_utf8(page).expect("metrics are text");
    let comments = |start: &str| -> BTreeMap<&str, &str> {
        page.lines().filter_map(|line| line.strip_prefix(start)?.split_once(' ')).collect()
    };
    let kinds = comments("# TYPE ");
    let row = |(name, help)| format!("| `{name}` | {} | {help} |\n", kinds[name]);
    let rows: Vec<String> = comments("# HELP ").into_iter().map(row).collect();
    compare(
        "metrics.md",
        &format!("| metric | type | meaning |\n|---|---|---|\n{}", rows.concat()),
    );
}

#[test]
fn the_manual_has_the_help_of_each_subcommand() {
    let mut page = HelpPage::default();
    page.add(&[]);
    compare("command-line.md", page.text.trim_start());
}

/// The page with the help of all subcommands. It explains each option once.
#[derive(Default)]
struct HelpPage {
    text: String,
    /// The options so far, each with the words of its help.
    explained: BTreeSet<String>,
}

impl HelpPage {
    /// Adds a subcommand, and all below it.
    fn add(&mut self, path: &[&str]) {
        // The settings have a page of their own.
        let flag = if path == ["serve"] { "-h" } else { "--help" };
        let output = Command::new(binary()).args(path).arg(flag).env_clear().output();
        let help = String::from_utf8(output.expect("it starts").stdout).expect("help is text");
        assert!(help.contains("Usage: "), "{path:?} has no help");
        let name = [&["driftless"], path].concat().join(" ");
        let mut repeated = Vec::new();
        let mut entries = help_entries(&help);
        entries.retain(|entry| {
            let words: Vec<_> = entry.split_whitespace().collect();
            let flag = words.iter().take(2).find(|word| word.starts_with("--"));
            let Some(flag) = flag.filter(|_| entry.starts_with(' ')) else { return true };
            if *flag == "--help" {
                return false;
            }
            let is_new = self.explained.insert(words.join(" "));
            if !is_new {
                repeated.push(format!("`{flag}`"));
            }
            is_new
        });
        let paragraphs = entries.split(String::is_empty).map(|lines| lines.join("\n"));
        let kept: Vec<_> = paragraphs.filter(|it| !it.is_empty() && !it.ends_with(':')).collect();
        self.text.extend(["\n## ", &name, "\n\n```text\n", &kept.join("\n\n"), "\n```\n"]);
        if !repeated.is_empty() {
            self.text.extend(["\nAlso, as above: ", &repeated.join(", "), ".\n"]);
        }
        let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1);
        for below in listed.map_while(|line| line.split_whitespace().next()) {
            self.add(&[path, &[below]].concat());
        }
    }
}

/// The lines of a help, with each option joined to the indented lines that explain it.
fn help_entries(help: &str) -> Vec<String> {
    let mut entries: Vec<String> = Vec::new();
    for line in help.lines() {
        match entries.last_mut().filter(|_| line.starts_with("          ")) {
            Some(option) => option.extend(["\n", line.trim_end()]),
            None => entries.push(line.trim_end().to_owned()),
        }
    }
    entries
}

/// Compares the end of a page with the tables of the code, or replaces it.
fn compare(name: &str, tables: &str) {
    let path = root().join("docs").join(name);
    let page = fs::read_to_string(&path).expect("the manual has this page");
    let (head, _) = page.split_once(MARK).expect("the page marks the start of its tables");
    let wanted = format!("{head}{MARK}\n{tables}");
    if std::env::var_os("UPDATE_MANUAL").is_some() {
        fs::write(&path, wanted).expect("the page can be written");
        return;
    }
    let only_in = |one: &str, other: &str| {
        let lacking = one.lines().filter(|line| other.lines().all(|known| known != *line));
        lacking.collect::<Vec<_>>().join("\n")
    };
    assert!(
        page == wanted,
        "docs/{name} differs from the code; run this test with UPDATE_MANUAL=1\n\
         only in the page:\n{}\nonly in the code:\n{}",
        only_in(&page, &wanted),
        only_in(&wanted, &page),
    );
}

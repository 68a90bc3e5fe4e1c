//! The rows by which the Rust client routes commands are those of the core's table.

use std::fmt::Write as _;
use std::fs;

use driftless_core::command::spec::{Places, access, flag};
use driftless_core::command::{self, Spec};
use driftless_tests::cargo::root;

const FILE: &str = "node/client/src/route/rows.rs";
/// The generated rows follow this line.
const MARK: &str = "pub(super) static ROWS: &[Row] = &[\n";

#[test]
fn the_client_has_a_row_for_each_command_that_reads_or_has_keys() {
    let path = root().join(FILE);
    let text = fs::read_to_string(&path).expect("the rows exist");
    let (head, _) = text.split_once(MARK).expect("the file marks the start of its rows");
    let wanted = format!("{head}{MARK}{}];\n", rows());
    if std::env::var_os("UPDATE_MANUAL").is_none() {
        assert!(text == wanted, "{FILE} differs from the core; run this test with UPDATE_MANUAL=1");
    } else if text != wanted {
        fs::write(&path, wanted).expect("the rows can be written");
    }
}

fn rows() -> String {
    let mut specs: Vec<&Spec> = command::every().collect();
    specs.sort_by_key(|spec| spec.name.split_once('|').unwrap_or((spec.name, "")));
    let mut rows = String::new();
    for spec in specs {
        let first_key = first_key(spec);
        let only_reads = spec.has(flag::READONLY);
        if first_key.is_none() && !only_reads {
            continue;
        }
        assert!(
            spec.subcommands().is_empty(),
            "a row for {} would hide its subcommands",
            spec.name
        );
        let kind = if only_reads { "read" } else { "write" };
        let first_key = first_key.as_deref().unwrap_or("Absent");
        let (name, suffix) = match spec.name.split_once('|') {
            Some((name, subcommand)) => (name, format!(".sub({subcommand:?})")),
            None => (spec.name, String::new()),
        };
        writeln!(rows, "    Row::{kind}({name:?}, {}, {first_key}){suffix},", spec.arity).unwrap();
    }
    rows
}

/// The first key of a command, as its row says it.
fn first_key(spec: &Spec) -> Option<String> {
    let keys = spec.keys.iter().find(|keys| keys.access & access::NOT_KEY == 0)?;
    Some(match keys.places {
        Places::Range { first, .. } => format!("At({first})"),
        Places::Counted(at) => format!("Counted({at})"),
        Places::CountedPairs(at) => format!("CountedPairs({at})"),
        Places::HalfBehind("STREAMS", _) => "Streams".to_owned(),
        other => panic!("{}: the client cannot find a first key at {other:?}", spec.name),
    })
}

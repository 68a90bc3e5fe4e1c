//! What `run` and `replay` show of a run.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use driftless_core::NodeId;
use driftless_sim::draw::draw;
use driftless_sim::run::{run, run_traced};
use driftless_sim::testing::by_volume;
use driftless_sim::trace::{Delivery, Filter, Kind, Trace};

const STORY: &str = "cluster nodes=3 seed=7
client c1 at n1: SET a 1
cut n1 -> n2
run 1s
heal
client c2 at n3: RPUSH list x y
send c2 at n3: BLPOP nothing 0
run 100ms
";

fn scratch(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name)
}

/// The exit code of the simulator, and all that it prints.
fn simulate(words: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_driftless-sim")).args(words).output();
    let output = output.expect("the simulator runs");
    let text = String::from_utf8([output.stdout, output.stderr].concat());
    (output.status.code(), text.expect("it prints text"))
}

/// The lines of the story, and its hash.
fn story(flags: &str) -> (Vec<String>, String) {
    let file = scratch(&format!("story{}.scn", flags.replace(' ', "")));
    fs::write(&file, STORY).expect("the story can be written");
    let file = file.to_string_lossy();
    let words: Vec<_> = ["replay", &file].into_iter().chain(flags.split_whitespace()).collect();
    let (code, text) = simulate(&words);
    assert_eq!(code, Some(0), "{text}");
    let mut lines: Vec<_> = text.lines().map(|line| line.trim().to_owned()).collect();
    assert_eq!(lines.pop().as_deref(), Some("passed"));
    let hash = lines.pop().expect("the hash comes last");
    (lines, hash)
}

fn assert_has(lines: &[String], chunks: &[&str]) {
    let has = |line: &String| chunks.iter().all(|chunk| line.contains(chunk));
    assert!(lines.iter().any(has), "no line has {chunks:?}:\n{}", lines.join("\n"));
}

#[test]
fn details_show_messages_commands_and_the_ends_of_faults() {
    let (usual, hash) = story("");
    let (all, same) = story("--all --state-at 500,end");
    assert_eq!(hash, same);
    assert!(!usual.iter().any(|line| line.contains("AppendEntries") || line.contains("state of")));
    assert_has(&all, &["AppendEntries p1 term=", "(delivered after"]);
    assert_has(&all, &["n1 -> n2 Heartbeat", "(lost)"]);
    assert_has(&all, &["c2 -> n3 RPUSH list x y"]);
    assert_has(&all, &["fault begins (n1): links cut to n2"]);
    assert_has(&all, &["fault ends (n1): links cut to n2"]);
    let mut lost = all.iter().filter(|line| line.ends_with("(lost)") && !line.starts_with("0."));
    assert_eq!(lost.find(|line| !line.contains("n1 -> n2")), None, "other links lose nothing");
}

#[test]
fn filters_leave_only_the_wanted_lines() {
    let check = |flags, wanted: &dyn Fn(&str) -> bool| {
        let (lines, _) = story(flags);
        assert!(!lines.is_empty() && lines.iter().all(|line| wanted(line)), "{flags}: {lines:#?}");
    };
    check("--kind fault", &|line| line.contains(" fault "));
    check("--kind RequestVote", &|line| line.contains(" RequestVote p"));
    check("--all --node n2", &|line| line.contains("n2"));
    check("--all --client c2", &|line| line.contains(" c2"));
    check("--kind message --partition p1", &|line| line.contains(" p1"));
    let time = |line: &str| line.split(' ').next().and_then(|time| time.parse::<f64>().ok());
    check("--all --from 0.5s --until 900", &|it| {
        time(it).is_some_and(|ms| (500.0..=900.0).contains(&ms))
    });
}

#[test]
fn the_story_has_the_script_and_the_replies() {
    assert_eq!(story("-s"), story("--kind script,answer"));
    let file = scratch("unanswered.scn");
    fs::write(&file, "cluster nodes=1\nclient c1: BLPOP list 0").expect("it can be written");
    let (_, text) = simulate(&["replay", "--story", &file.to_string_lossy()]);
    assert!(text.contains("c1: BLPOP list 0 has no answer after 1000 ms"), "{text}");
}

#[test]
fn a_dump_shows_the_state_of_its_time() {
    let (early, _) = story("--kind state --state-at 900");
    assert_has(&early, &["900.000 state of n1: links cut to n2"]);
    assert_has(&early, &["state of n3: p1 key a = 1"]);
    assert!(!early.iter().any(|line| line.contains("key list")));
    let (last, _) = story("--kind state --state-at end");
    assert_has(&last, &["p1 leader in term", "commit", "2 keys"]);
    assert_has(&last, &["state of n2: p1 key list = list [x, y]"]);
    assert_has(&last, &["state of n1: disk of engine 0", "durable"]);
    assert_has(&last, &["state of n1: clock"]);
    assert_has(&last, &["state of c2: has waited 100 ms at n3 for BLPOP nothing 0"]);
}

#[test]
fn a_run_prints_its_settings_and_draws_a_page() {
    let file = scratch("seed.html");
    let (_, text) =
        simulate(&["run", "--seed", "2", "--nodes", "4", "--html", &file.to_string_lossy()]);
    assert!(text.starts_with("settings ") && text.contains(" nodes=4"), "{text}");
    assert!(!text.contains("starts"), "the page has the events: {text}");
    let page = fs::read_to_string(file).expect("the page is there");
    assert!(page.contains(r#"["nodes","4"]"#) && page.contains("AppendEntries"));
}

#[test]
fn a_bad_flag_gets_a_clear_error() {
    let check = |flag, value, wanted| {
        let (code, text) = simulate(&["run", "--seed", "1", "--seconds", "0", flag, value]);
        assert!(code == Some(2) && text.contains(wanted), "{text}");
    };
    check("--kind", "faults", "one of: script, fault");
    check("--from", "soon", "expected a time");
    check("--node", "p1", "such as n1");
    check("--html", &scratch("missing/page.html").to_string_lossy(), "missing/page.html: No such");
}

#[test]
fn details_and_dumps_change_no_hash() {
    for seed in 0..by_volume(1, 3) {
        let mut trace = Trace::detailed();
        trace.dump_state_at(1_000_000_000);
        assert_eq!(run(draw(seed)).hash, run_traced(draw(seed), trace).0.hash, "seed {seed}");
    }
}

#[test]
fn each_arrival_belongs_to_one_sending() {
    let mut trace = Trace::detailed();
    let from = NodeId(1);
    let to = NodeId(2);
    trace.datagram_sent(1, from, to, b"a");
    trace.datagram_sent(2, from, to, b"a");
    trace.datagram_sent(3, from, to, b"b");
    trace.datagram_sent(4, from, to, b"c");
    trace.in_flight(from, to, b"c");
    for (at, bytes) in [(5, b"a"), (6, b"b"), (7, b"b"), (8, b"d")] {
        trace.datagram_arrived(at, from, to, bytes);
    }
    let records: Vec<_> = trace.records().iter().map(|record| (record.at, record.kind)).collect();
    let arrived = Delivery::Delivered;
    let wanted = [
        (1, Delivery::Lost),
        (2, arrived(5)),
        (3, arrived(6)),
        (3, arrived(7)),
        (4, Delivery::InFlight),
        (8, arrived(8)),
    ];
    assert_eq!(records, wanted.map(|(at, delivery)| (at, Kind::Message(delivery))));
}

#[test]
fn a_page_cuts_long_texts_to_stay_small() {
    let mut trace = Trace::new(true);
    for number in 0..100_000_u64 {
        let noise = u128::from(number).wrapping_mul(0x9E37_79B9_7F4A_7C15_F39C_C060_5CED_C835);
        trace.note(number * 1_000_000, format_args!("{noise:x}{noise:X}"));
    }
    let page = trace.page("noise", &[], &Filter::default());
    assert!(page.len() <= 3_000_000, "{} bytes", page.len());
    assert!(!page.contains("\"cut\":null"));
}

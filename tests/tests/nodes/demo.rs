//! The demonstration succeeds, and leaves no files, even after an interruption.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use driftless_tests::cluster::binary;
use driftless_tests::rehearsal::{Shown, blocks};
use rustix::process::{Pid, Signal, kill_process};

/// The demonstration with a directory for its files.
fn demo(name: &str) -> (Command, PathBuf) {
    let directory = std::env::temp_dir().join(format!("driftless-{name}-{}", std::process::id()));
    fs::create_dir_all(&directory).expect("the system has a directory for temporary files");
    let mut command = Command::new(binary());
    command.arg("demo").env("TMPDIR", &directory).stdin(Stdio::null());
    (command, directory)
}

#[test]
fn the_demonstration_succeeds_and_a_pipe_gets_plain_text() {
    let (mut demo, directory) = demo("story");
    let output = demo.output().expect("it starts");
    let said = String::from_utf8(output.stdout).expect("the output is UTF-8");
    let complaints = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}{complaints}");
    assert!(!said.contains(['\x1b', '\r']) && complaints.is_empty(), "{said}{complaints}");
    assert!(said.contains("\n  lost writes: 0\n"), "{said}");
    assert_eq!(said.contains("not for measurements"), cfg!(debug_assertions), "{said}");
    for line in [
        "the sum was 5000 in all ",
        "[1]> SADD fruit plum         (integer) 1",
        "[0]> SCARD fruit             (error) CLUSTERDOWN",
        ": [anti-entropy] MISMATCH with another replica is repaired",
        "[1]> SMISMEMBER fruit apple pear plum [0,1,1]",
        "all replicas have equal digests again",
    ] {
        assert!(said.contains(line), "{line:?} is not in\n{said}");
    }
    assert_readme_shows_a_part_of(&said);
    assert_eq!(said.matches(" transferred its leaderships and stopped: ").count(), 5, "{said}");
    // This fails unless the directory is empty.
    fs::remove_dir(directory).expect("nothing is left");
}

/// The numbers differ from run to run.
fn assert_readme_shows_a_part_of(said: &str) {
    let shown = blocks("README.md", "text").pop().expect("the README shows the demonstration");
    let without_numbers = |text: &str| text.replace(|letter: char| letter.is_ascii_digit(), "");
    let shown = Shown::excerpt(&without_numbers(&shown));
    assert!(shown.matches(&without_numbers(said)), "{shown:?} is not in\n{said}");
}

#[test]
fn an_interrupted_demonstration_leaves_no_files() {
    let (mut demo, directory) = demo("broken");
    let mut demo = demo.stdout(Stdio::piped()).spawn().expect("it starts");
    let said = BufReader::new(demo.stdout.take().expect("it was asked to be piped"));
    let mut lines = said.lines().map(|line| line.expect("the output is UTF-8"));
    assert!(lines.any(|line| line.contains("node 3 listens")), "a node starts");
    kill_process(Pid::from_child(&demo), Signal::TERM).expect("a child can be signalled");
    assert_eq!(demo.wait().expect("it ends").code(), Some(130));
    fs::remove_dir(directory).expect("nothing is left");
}

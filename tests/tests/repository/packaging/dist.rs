//! The profile-guided build takes too long for a test. These tests check what it relies on.

use std::fs::{self, File};
use std::process::Command;

use driftless_tests::cargo::root;
use driftless_tests::cluster::{Cluster, binary};

use super::{file, instruction};

#[test]
fn one_script_builds_all_shipped_binaries() {
    let workflow = fs::read_to_string(root().join(".github/workflows/binaries.yml")).unwrap();
    for steps in [workflow, instruction("RUN ").join("\n")] {
        assert!(steps.contains("node/packaging/dist/build.sh "), "{steps}");
        assert!(steps.contains("llvm-tools") && !steps.contains("cargo build"), "{steps}");
    }
}

/// An error would stop the training, and with it the build of a release.
#[test]
fn each_command_of_the_training_succeeds() {
    let mut mix = file("dist/mix.txt");
    for line in mix.clone().lines().filter_map(|line| line.strip_prefix("script ")) {
        let (name, text) = line.split_once(' ').expect("a script has a name and a text");
        mix = mix.replace(&format!("EVALSHA <{name}>"), &format!("EVAL \"{text}\""));
    }
    let gaps = ["<k>", "<c>", "<n>", "<v>", "<big>", "<own>"];
    let mix = gaps.iter().fold(mix, |mix, it| mix.replace(it, "7"));
    let lines = mix.lines().filter_map(|line| line.split_once(' '));
    let sent = lines.filter(|(first, _)| *first == "once" || first.parse::<u32>().is_ok());
    let commands: Vec<&str> = sent.flat_map(|(_, line)| line.split(" ; ")).collect();
    assert!(commands.len() > 100, "the mix has changed its shape: {commands:?}");

    let cluster = Cluster::start(1, &["--fsync", "never"]);
    let input = cluster.log_path(0).with_file_name("commands");
    fs::write(&input, commands.join("\n")).unwrap();
    let mut cli = Command::new(binary());
    cli.args(["cli", "--no-raw", "-u", &cluster.url(0)]).stdin(File::open(input).unwrap());
    let output = cli.output().expect("it starts");
    let replies = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && !replies.contains("(error)"), "{replies}");
}

/// A client of `--pipe` ends with an error if another one has changed a key that it watches.
#[test]
fn clients_of_the_training_watch_only_their_own_keys() {
    let mix = file("dist/mix.txt");
    let watched: Vec<_> =
        mix.split(" WATCH ").skip(1).filter_map(|it| it.split_once(" ; ")).collect();
    assert!(!watched.is_empty(), "the mix has changed its shape");
    for key in watched.iter().flat_map(|(keys, _)| keys.split(' ')) {
        assert!(key.contains(":<own>:"), "{key}");
    }
}

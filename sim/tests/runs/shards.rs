//! `swarm --shard` and `--json`, as a matrix of CI uses them.

use std::process::{Command, Output};

use serde_json::Value;

fn swarm(flags: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_driftless-sim"));
    command.args(["swarm", "--seeds", "3..10", "--seconds", "1", "--json"]).args(flags);
    command.output().unwrap()
}

fn seeds_and_hash(flags: &[&str]) -> (u64, u64) {
    let sum: Value = serde_json::from_slice(&swarm(flags).stdout).unwrap();
    assert_eq!(sum["failure"], Value::Null);
    let hash = u64::from_str_radix(sum["hash"].as_str().unwrap(), 16).unwrap();
    (sum["seeds"].as_u64().unwrap(), hash)
}

#[test]
fn the_shards_together_play_each_seed_once() {
    let shards = ["1/3", "2/3", "3/3"].map(|shard| seeds_and_hash(&["--shard", shard]));
    assert_eq!(shards.map(|(seeds, _)| seeds), [3, 2, 2]);
    let sum = shards.iter().fold(0, |sum: u64, (_, hash)| sum.wrapping_add(*hash));
    assert_eq!((7, sum), seeds_and_hash(&[]));
}

#[test]
fn a_swarm_that_passes_prints_three_lines() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_driftless-sim"));
    let output = command.args(["swarm", "--seeds", "3..5", "--seconds", "1"]).output().unwrap();
    let said = String::from_utf8(output.stdout).unwrap();
    assert_eq!(said.lines().skip(2).collect::<Vec<_>>(), ["no violation"], "{said}");
}

#[test]
fn a_shard_that_does_not_exist_is_refused() {
    for shard in ["0/3", "4/3", "1/0", "2", "a/b"] {
        let said = String::from_utf8(swarm(&["--shard", shard]).stderr).unwrap();
        assert!(said.contains("expected I/N"), "{shard}: {said}");
    }
}

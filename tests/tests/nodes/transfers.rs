//! Transactions across partitions on real nodes.

use std::process::Command;

use driftless_tests::cluster::binary;

#[test]
fn transfers_keep_their_sum_through_a_kill_a_pause_moves_and_a_resharding() {
    let words = "transfers --transfers 100 --clients 3 --faults 4 --partitions 3 --program";
    let mut measure = Command::new(env!("CARGO_BIN_EXE_measure"));
    let output = measure.args(words.split(' ')).arg(binary()).output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success() && said.contains("resharding to 4"), "{said}");
}

//! Transactions and pipelines across partitions on real nodes.

use std::process::Command;

use driftless_tests::cluster::{Cluster, binary};
use driftless_tests::info::connect;

#[test]
fn an_ordered_pipeline_gets_all_its_replies() {
    let flags = ["--partitions", "4", "--engines", "2", "--ordered-pipelines"];
    let (cluster, mut pipeline) = (Cluster::start_steady(1, &flags), redis::pipe());
    for number in 0..50 {
        pipeline.set(number, 1).ignore().publish(number + 1, 1).ignore();
    }
    pipeline.cmd("CONFIG").arg(&["GET", "ordered-pipelines"]).cmd("DBSIZE");
    let replies: ([String; 2], u64) =
        pipeline.query(&mut connect(&cluster.url(0)).unwrap()).unwrap();
    assert_eq!((replies.0[1].as_str(), replies.1), ("yes", 50));
}

#[test]
fn transfers_keep_their_sum_through_a_kill_a_pause_moves_and_a_resharding() {
    let words = "transfers --transfers 100 --clients 3 --faults 4 --partitions 3 --program";
    let mut measure = Command::new(env!("CARGO_BIN_EXE_measure"));
    let output = measure.args(words.split(' ')).arg(binary()).output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success() && said.contains("resharding to 4"), "{said}");
}

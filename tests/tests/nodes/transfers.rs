//! Transactions and pipelines across partitions on real nodes.

use std::process::Command;
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, SEVERAL, binary, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use driftless_tests::ring::settled;
use rustix::process::Signal;

#[test]
fn an_ordered_pipeline_gets_all_its_replies() {
    let flags = ["--partitions", "4", "--engines", "2"];
    let cluster = Cluster::start_steady(1, &flags);
    let mut pipeline = redis::pipe();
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

#[test]
fn status_names_stuck_locks_and_the_nodes_that_they_wait_for() {
    let cluster = Cluster::start(5, SEVERAL);
    settled(&cluster, 0);
    // The first three nodes keep the ring. Some partitions have two replicas on the others.
    let paused = [0, 1];
    let asked = 2;
    let problems = || get(cluster.http_address(asked), "/status").json()["problems"].to_string();
    assert!(!problems().contains("locked"));

    let script = "redis.call('SET', KEYS[1], 1) while true do redis.call('DBSIZE') end";
    let mut client = connect(&cluster.url(asked)).unwrap();
    let mut reader = connect(&cluster.url(asked)).unwrap();
    reader.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    let request = redis::cmd("EVAL").arg(script).arg(1).arg("a").get_packed_command();
    let problems = until("the locks are stuck", || {
        client.send_packed_command(&request).unwrap();
        // Commands on all keys wait for any lock.
        while redis::cmd("KEYS").arg("*").exec(&mut reader).is_ok() {}
        for at in paused {
            cluster.signal(at, Signal::STOP);
        }
        let end = Instant::now() + Duration::from_secs(15);
        let mut seen = std::iter::repeat_with(problems).take_while(|_| Instant::now() < end);
        let found = seen.find(|it| it.contains("locked") && it.contains("lost its majority"));
        for at in paused {
            cluster.signal(at, Signal::CONT);
        }
        found
    });
    assert!(problems.contains("a transaction keeps keys locked in partition"), "{problems}");
}

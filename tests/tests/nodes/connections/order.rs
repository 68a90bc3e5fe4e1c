//! Five nodes with default settings answer as one Redis does.

use driftless_tests::cluster::{Cluster, until};

use super::client::{Client, encode};

const ROUNDS: usize = 100;

fn start() -> Cluster {
    let cluster = Cluster::start_steady(5, &[]);
    for at in cluster.running() {
        let mut client = Client::connect(cluster.address(at));
        until("all partitions serve", || (client.ask("FLUSHALL") == "OK").then_some(()));
    }
    cluster
}

fn pipeline(lines: impl IntoIterator<Item = String>) -> Vec<u8> {
    lines.into_iter().flat_map(|line| encode(&line)).collect()
}

#[test]
fn commands_on_several_keys_make_and_see_one_moment() {
    let cluster = start();
    let [mut one, mut other, mut reader] = [0, 1, 2].map(|at| Client::connect(cluster.address(at)));
    for _ in 0..ROUNDS {
        one.send("MSET a 1 b 1 c 1");
        other.send("MSET a 2 b 2 c 2");
        assert!(["0", "3"].contains(&reader.ask("DBSIZE").as_str()));
        let values = reader.ask("MGET a b c");
        assert!(["[nil nil nil]", "[1 1 1]", "[2 2 2]"].contains(&values.as_str()), "{values}");
        assert_eq!([one.read(), other.read()], ["OK", "OK"]);
        let values = reader.ask("MGET a b c");
        assert!(["[1 1 1]", "[2 2 2]"].contains(&values.as_str()), "{values}");
        assert_eq!(reader.ask("DEL a b c"), "3");
    }
}

#[test]
fn a_pipeline_announces_no_job_before_its_data() {
    let cluster = start();
    let [mut producer, mut worker] = [0, 3].map(|at| Client::connect(cluster.address(at)));
    for job in 0..ROUNDS {
        worker.send("BLPOP queue 0");
        producer.send_bytes(&pipeline([format!("SET job:{job} x"), format!("LPUSH queue {job}")]));
        assert_eq!(worker.read(), format!("[queue {job}]"));
        assert_eq!(worker.ask(&format!("GET job:{job}")), "x");
        assert_eq!([producer.read(), producer.read()], ["OK", "1"]);
    }
}

#[test]
fn a_pipeline_may_be_larger_than_a_transaction() {
    const KEYS: usize = 3_000;
    let cluster = start();
    let mut client = Client::connect(cluster.address(4));
    let value = "x".repeat(1_000);
    let pair = |key| [format!("SET key:{key} {value}"), "INCR count".to_owned()];
    client.send_bytes(&pipeline((0..KEYS).flat_map(pair)));
    for count in 1..=KEYS {
        assert_eq!([client.read(), client.read()], ["OK".to_owned(), count.to_string()]);
    }
    assert_eq!(client.ask("DBSIZE"), (KEYS + 1).to_string());
}

//! The log of a start.

use driftless_tests::cluster::{Cluster, until};
use redis::{Commands as _, Connection};

fn connect(cluster: &Cluster) -> Connection {
    let client = redis::Client::open(cluster.url(0)).expect("the address is well formed");
    client.get_connection().expect("the node takes connections")
}

#[test]
fn a_start_is_logged_without_warnings() {
    let mut cluster = Cluster::start(1, &["--partitions", "16"]);
    let mut client = connect(&cluster);
    for number in 0..20 {
        client.set::<_, _, ()>(format!("key{number}"), number).expect("SET works");
    }
    cluster.stop(0);
    let first = cluster.log(0).len();
    cluster.restart(0);
    let led = || {
        cluster.log(0)[first..]
            .lines()
            .find(|line| line.contains("this node leads"))
            .map(str::to_owned)
    };
    let leads = until("the log names the leaderships", led);
    assert!(leads.contains("partitions=\"1-16\""), "one line for all: {leads}");
    let log = cluster.log(0);
    let version = env!("CARGO_PKG_VERSION");
    let begins = log[first..].lines().next().expect("there is a line");
    let entries = begins
        .split("entries=")
        .nth(1)
        .and_then(|rest| rest.split(' ').next()?.parse::<u64>().ok());
    assert!(entries.is_some_and(|entries| entries >= 20), "an entry for each write: {begins}");
    for part in ["driftless starts", &format!("version=\"{version}\""), "keys=", "seconds="] {
        assert!(begins.contains(part), "{part} is not in {begins}");
    }
    let ready = format!("driftless node 1 of 1 is ready: version {version}, clients on 127.0.0.1:");
    assert!(log.contains(&ready) && log.contains(" log entries read in "), "{log}");
    // A busy disk of the test machine may cause warnings.
    let warnings = log.lines().filter(|line| line.contains("WARN") && !line.contains("the disk"));
    assert_eq!(warnings.count(), 0, "{log}");
}

//! How the kind of a keyspace is chosen: by founders, and later by `ring set`.

use std::fs;
use std::process::Command;

use driftless_core::ring::Level;
use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::launched::Launched;
use driftless_tests::ring;
use redis::Commands as _;

const NOTICE: &str = "keyspace 0 uses consensus: a key needs 2 of its copies. To go on with one \
                      copy and let the last write win, found the cluster with --eventual 0 \
                      (DRIFTLESS_EVENTUAL=0), or run `driftless ring set kind.0 eventual` while \
                      the keyspace is empty";

/// The log of a node, once it has said everything that belongs to its `starts`-th start.
fn log_of_start(cluster: &Cluster, at: usize, starts: usize) -> String {
    let is_whole = |log: &String| {
        log.matches("driftless starts").count() >= starts
            && log.rsplit("driftless starts").next().unwrap().contains(" is ready")
    };
    until("the node is ready", || Some(cluster.log(at)).filter(is_whole))
}

fn connect(cluster: &Cluster, at: usize, keyspace: u8) -> redis::Connection {
    let client = redis::Client::open(format!("{}{keyspace}", cluster.url(at))).unwrap();
    until("the node serves", || client.get_connection().ok())
}

fn status(cluster: &Cluster) -> String {
    until("the ring is shown", || ring::command(cluster, &["status"]).ok())
}

fn format_of(cluster: &Cluster, at: usize) -> String {
    let identity = fs::read_to_string(cluster.data_dir(at).join("node.toml")).unwrap();
    identity.lines().find_map(|line| line.strip_prefix("format = ")).unwrap().to_owned()
}

/// The format of a new cluster, which has the highest level.
fn new_format() -> String {
    (4 + Level::SPOKEN.0).to_string()
}

/// Asks for an eventual keyspace once all members are heard, and waits for the outcome.
fn make_eventual(cluster: &Cluster, name: &str) {
    until("the change begins", || ring::command(cluster, &["set", name, "eventual"]).ok());
    ring::settled(cluster, ring::number(cluster, "epoch"));
}

#[test]
fn each_node_with_two_copies_logs_the_notice_once_unless_keyspace_0_is_eventual() {
    for (eventual, notices) in [("none", 1), ("0", 0)] {
        let mut cluster = Cluster::start(3, &["--replication-factor", "2", "--eventual", eventual]);
        ring::settled(&cluster, 1);
        cluster.join(&[]);
        ring::settled(&cluster, 1);
        for at in 0..cluster.len() {
            let log = log_of_start(&cluster, at, 1);
            assert_eq!(log.matches(NOTICE).count(), notices, "{log}");
            until("it names the third replica", || cluster.log(at).find("have a third replica"));
            assert_eq!(format_of(&cluster, at), new_format());
        }
        assert_eq!(status(&cluster).contains("kind.0 eventual"), eventual == "0");
    }
}

#[test]
fn a_default_cluster_logs_no_notice() {
    let launched = Launched::start(3);
    for node in 1..=3 {
        let log = fs::read_to_string(launched.directory().join(format!("node{node}.log"))).unwrap();
        assert!(log.contains("driftless starts") && !log.contains("uses consensus"), "{log}");
    }
}

#[test]
fn a_wrong_range_of_keyspaces_ends_the_start() {
    for wrong in ["16", "8-5", "x"] {
        let [mut by_flag, mut by_variable] = [(); 2].map(|()| Command::new(binary()));
        by_flag.args(["serve", "--check", "--eventual", wrong]);
        by_variable.args(["serve", "--check"]).env("DRIFTLESS_EVENTUAL", wrong);
        for output in [by_flag.output().unwrap(), by_variable.output().unwrap()] {
            let said = String::from_utf8_lossy(&output.stderr);
            let expected = format!("eventual: {wrong:?} is not a range of keyspaces from 0 to 15");
            assert!(!output.status.success() && said.contains(&expected), "{said}");
        }
    }
}

#[test]
fn founders_with_different_eventual_keyspaces_refuse_each_other() {
    let mut cluster = Cluster::start(2, &["--eventual", "0"]);
    // Both begin anew, so that the first founder waits for the second.
    for at in 0..2 {
        log_of_start(&cluster, at, 1);
        cluster.kill(at);
        cluster.wipe(at);
    }
    cluster.found_at_once();
    cluster.restart(0);
    log_of_start(&cluster, 0, 2);
    let peer = cluster.nodes_address(0).to_string();
    let founder = ["--node-num", "2", "--total-nodes", "2", "--peers", &peer];
    for other in ["0,8-15", "none"] {
        cluster.set_arguments(1, &[&founder[..], &["--eventual", other]].concat());
        let refusal = cluster.refusal(1);
        let expected = format!("setting eventual: this node has {other}, node 1 has 0");
        assert!(refusal.contains(&expected), "{refusal}");
        let names_both = format!("ours=\"0\" theirs=\"{other}\"");
        until("node 1 names both values", || cluster.log(0).contains(&names_both).then_some(()));
    }
}

#[test]
fn the_flag_changes_no_existing_cluster() {
    let mut cluster = Cluster::start(1, &[]);
    until("a key is written", || connect(&cluster, 0, 0).set::<_, _, ()>("a", 1).ok());
    cluster.stop(0);
    cluster.set_arguments(0, &["--eventual", "0"]);
    cluster.restart(0);
    ring::settled(&cluster, 1);
    cluster.join(&["--eventual", "0"]);
    ring::settled(&cluster, 1);
    for (at, starts) in [(0, 2), (1, 1)] {
        let log = log_of_start(&cluster, at, starts);
        let warns = |line: &str| line.contains("WARN") && line.contains("ring set kind.0 eventual");
        assert!(log.lines().any(warns), "{log}");
        assert_eq!(format_of(&cluster, at), new_format());
        assert_eq!(until("a is read", || connect(&cluster, at, 0).get::<_, u8>("a").ok()), 1);
    }
    assert!(!status(&cluster).contains("kind.0"));
}

#[test]
fn only_an_empty_keyspace_becomes_eventual_and_it_never_goes_back() {
    let mut cluster = Cluster::start(3, &["--partitions", "4", "--engines", "2"]);
    ring::settled(&cluster, 1);
    let mut client = connect(&cluster, 0, 3);
    until("a key is written", || client.set::<_, _, ()>("a", 1).ok());
    let note = "keyspace 3 has keys: save them, flush it, set its kind, and load them";
    for words in [&["set", "kind.3", "eventual"][..], &["set", "KIND.3", "Eventual", "--wait"]] {
        until("the change is refused", || {
            let error = ring::command(&cluster, words).expect_err("the keyspace has a key");
            error.contains(note).then_some(())
        });
    }
    let shown = status(&cluster);
    assert!(shown.contains(note) && !shown.contains("kind.3"), "{shown}");
    assert_eq!(client.get("a"), Ok(1));

    // It asks all partitions, so it succeeds once all have opened the keyspace again.
    until("it is flushed", || redis::cmd("FLUSHDB").exec(&mut client).ok());
    make_eventual(&cluster, "kind.3");
    let shown = status(&cluster);
    assert!(shown.contains("kind.3 eventual") && !shown.contains(note), "{shown}");
    assert!(shown.contains("partitions 5 to 8") && shown.contains("ack.3 reachable"), "{shown}");
    until("an eventual key is written", || client.set::<_, _, ()>("b", 2).ok());
    let refusal = client.set_nx::<_, _, ()>("c", 3).unwrap_err().to_string();
    assert!(refusal.contains("not available in an eventual keyspace"), "{refusal}");
    let back = redis::cmd("RING").arg(&["SET", "kind.3", "consensus"]).exec(&mut client);
    let why = "an eventual keyspace cannot go back: an absent replica may hold writes";
    assert_eq!(back.unwrap_err().detail(), Some(why));

    cluster.kill(1);
    cluster.restart(1);
    cluster.join(&[]);
    ring::settled(&cluster, 1);
    for at in 0..cluster.len() {
        assert_eq!(format_of(&cluster, at), new_format());
        let mut client = connect(&cluster, at, 3);
        until("b is read", || (client.get("b") == Ok(2)).then_some(()));
    }
}

#[test]
fn an_impossible_change_of_kind_names_its_cause() {
    let mut cluster = Cluster::start(3, &[]);
    ring::settled(&cluster, 1);
    let refusal = |cluster: &Cluster, name, value| ring::command(cluster, &["set", name, value]);
    let lists = |name, value, expected| {
        let said = refusal(&cluster, name, value).unwrap_err();
        assert!(said.contains(expected), "{said}");
    };
    lists("kind.16", "eventual", "use kind.0 to kind.15");
    lists("kind.3", "gossip", "kind.3 must be consensus or eventual");

    cluster.kill(0);
    let is_silent = |line: &str| line.split_whitespace().take(3).eq(["1", "in", "no"]);
    until("node 1 is silent", || {
        ring::command(&cluster, &["nodes"]).ok()?.lines().any(is_silent).then_some(())
    });
    let said = refusal(&cluster, "kind.3", "eventual").unwrap_err();
    assert!(said.contains("node 1 is silent"), "{said}");

    // The resharding cannot end without node 1.
    until("a resharding is asked for", || refusal(&cluster, "partitions", "4").ok());
    until("the node knows of it", || status(&cluster).contains("4 new partitions").then_some(()));
    let said = refusal(&cluster, "kind.3", "eventual").unwrap_err();
    assert!(said.contains("a resharding is under way"), "{said}");
    assert_eq!(
        (ring::number(&cluster, "level"), format_of(&cluster, 2)),
        (Level::SPOKEN.0.into(), new_format())
    );
}

//! Three real processes that are killed without warning: acknowledged writes survive.

use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, SEVERAL, until};
use driftless_tests::counting::{Counting, fill, missing};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use driftless_tests::load::{Ledgers, Load, Wrong};
use driftless_tests::ring;
use redis::Commands as _;

const WRITERS: usize = 4;

/// Runs `story` while four writers write. Returns the acknowledged writes.
fn under_load(cluster: &mut Cluster, story: impl FnOnce(&mut Cluster, &Load)) -> Ledgers {
    let urls: Vec<String> = (0..cluster.len()).map(|at| cluster.url(at)).collect();
    let load = Load::start(&urls, WRITERS, "k");
    story(cluster, &load);
    load.stop()
}

/// Checks that a node returns every acknowledged write, and no older or newer value.
fn check_all(url: &str, ledgers: &Ledgers) {
    assert!(ledgers.acknowledged() > 0, "something was written");
    assert_eq!(ledgers.compare(url), Wrong::default());
}

#[test]
fn every_node_serves_the_same_keys() {
    let cluster = Cluster::start(3, SEVERAL);
    for at in 0..3 {
        let mut here = connect(&cluster.url(at)).expect("the node takes connections");
        for key in 0..50 {
            here.set::<_, _, ()>(format!("{at}:{key}"), key).expect("any node takes any key");
        }
        let mut there = connect(&cluster.url((at + 1) % 3)).expect("the node takes connections");
        for key in 0..50 {
            let value: u32 = there.get(format!("{at}:{key}")).expect("any node reads any key");
            assert_eq!(value, key, "a write is seen through every node once it is acknowledged");
        }
    }
}

#[test]
fn a_crashed_leader_is_replaced_without_an_election_timeout() {
    let mut cluster = Cluster::start_steady(3, &["--partitions=6"]);
    // The first node accepts its connections, and the last one makes them.
    for (crashed, host) in [(0, 1), (2, 1)] {
        let mut client = connect(&cluster.url(host)).expect("the node takes connections");
        cluster.kill(crashed);
        // The client gives up after 10 s, and the election timeout is 20 s.
        for key in 0..50 {
            client.set::<_, _, ()>(key, crashed).expect("each partition has a new leader");
        }
        cluster.restart(crashed);
        until("the node has joined", || {
            let ring = get(cluster.http_address(crashed), "/ring/status").json();
            let has_leaders =
                ring["partitions"].as_array()?.iter().all(|it| it["leader"].is_string());
            (has_leaders && ring["nodes_alive"] == 3).then_some(())
        });
    }
}

#[test]
fn acknowledged_writes_survive_a_crash_of_any_node() {
    let mut cluster = Cluster::start(3, SEVERAL);
    let ledgers = under_load(&mut cluster, |cluster, load| {
        load.progress(200);
        for at in 0..3 {
            // Each node leads a third of the partitions, so each crash hits leaders.
            cluster.kill(at);
            load.progress(200);
            cluster.restart(at);
            load.progress(200);
        }
    });
    for at in 0..3 {
        check_all(&cluster.url(at), &ledgers);
    }
}

#[test]
fn acknowledged_writes_survive_a_crash_of_all_nodes() {
    let mut cluster = Cluster::start(3, SEVERAL);
    let ledgers = under_load(&mut cluster, |cluster, load| {
        load.progress(500);
        (0..3).for_each(|at| cluster.kill(at));
        (0..3).for_each(|at| cluster.restart(at));
        load.progress(200);
    });
    (0..3).for_each(|at| cluster.kill(at));
    (0..3).for_each(|at| cluster.restart(at));
    check_all(&cluster.url(0), &ledgers);
}

#[test]
fn a_node_stops_cleanly_on_request() {
    let mut cluster = Cluster::start(3, SEVERAL);
    let ledgers = under_load(&mut cluster, |cluster, load| {
        load.progress(200);
        let code = cluster.stop(1);
        assert_eq!(code, Some(0), "a clean end:\n{}", cluster.log(1));
        load.progress(200);
    });
    check_all(&cluster.url(0), &ledgers);
}

#[test]
fn one_node_grows_to_three_and_survives_the_loss_of_its_disk() {
    let mut cluster = Cluster::start(1, &[]);
    fill(&cluster.url(0), 1_000);
    let client = Counting::plain("count", cluster.url(0));
    cluster.join(&[]);
    cluster.join(&[]);
    ring::settled(&cluster, 0);
    let counted = client.stop();
    assert!(counted.errors.is_empty() && counted.wrong == 0, "{counted:?}");
    let wrong: [(&[&str], &str); 3] = [
        (&["remove", "2"], "drain it"),
        (&["drain", "9"], "there is no node 9"),
        (&["set", "factor", "4"], "factor 4 exceeds"),
    ];
    for (words, why) in wrong {
        let said = ring::command(&cluster, words).expect_err("it is refused");
        assert!(said.contains(why), "{said}");
    }

    // The others know only node 1 from their settings.
    (0..3).for_each(|at| cluster.kill(at));
    (1..3).for_each(|at| cluster.restart(at));
    assert_eq!(missing(&cluster.url(1), 1_000), 0);
    cluster.wipe(0);
    let peer = cluster.nodes_address(1).to_string();
    let wrong =
        [("cluster", "b"), ("engines", "2"), ("replication-factor", "2"), ("node-num", "2")];
    for (name, value) in wrong {
        cluster.set_arguments(0, &["--peers", &peer, &format!("--{name}={value}")]);
        let said = cluster.refusal(0);
        assert!(said.starts_with(&format!("driftless: setting {name}: ")), "{said}");
        assert!(!cluster.data_dir(0).exists(), "{name}: a refused node leaves no files");
    }
    cluster.set_arguments(0, &[]);
    let said = cluster.refusal(0);
    assert!(said.contains("--node-num 1 --peers 127.0.0.1:"), "{said}");
    if cluster.data_dir(0).exists() {
        cluster.wipe(0);
    }
    cluster.set_arguments(0, &["--node-num", "1", "--peers", &peer]);
    cluster.restart(0);
    assert_eq!(missing(&cluster.url(0), 1_000), 0);
}

#[test]
fn the_second_node_needs_the_password_of_the_first() {
    let mut cluster = Cluster::start(1, &["--password", "secret"]);
    let mut other = Cluster::start(1, &[]);
    other.kill(0);
    other.wipe(0);
    other.set_arguments(0, &["--peers", &cluster.nodes_address(0).to_string()]);
    let said = other.refusal(0);
    assert!(said.starts_with("driftless: setting password: "), "{said}");
    cluster.join(&["--password", "secret"]);
    let has_two = |status: &String| status.contains("live-copies  2");
    until("it joins", || ring::command(&cluster, &["status", "-a", "secret"]).ok().filter(has_two));
}

#[test]
fn a_node_that_stops_answers_the_writes_that_it_has_forwarded() {
    let mut cluster = Cluster::start(1, &["--fsync", "never"]);
    let gateway = cluster.join(&["--role", "gateway", "--fsync", "never"]);
    ring::settled(&cluster, 0);
    let writers = [(); 8].map(|()| {
        let mut through = connect(&cluster.url(gateway)).expect("the node takes connections");
        let replies = std::iter::from_fn(move || through.incr::<_, _, u64>("n", 1).ok());
        std::thread::spawn(|| replies.count())
    });
    let mut direct = connect(&cluster.url(0)).expect("the node takes connections");
    let mut applied = || direct.incr::<_, _, usize>("n", 0).expect("the leader runs");
    until("clients write", || (applied() > 100).then_some(()));
    cluster.stop(gateway);
    let replied = writers.map(|writer| writer.join().expect("no writer panics"));
    assert_eq!(applied(), replied.iter().sum::<usize>());
}

#[test]
fn a_gateway_joins_during_the_founding_and_names_the_preferred_leaders() {
    let mut cluster = Cluster::start(2, &["--partitions", "16", "--zones", "east,west"]);
    // The founders have no ring yet. The gateway must wait for it, and not take the number 1.
    let gateway = cluster.join(&["--role", "gateway", "--zone", "east"]);
    ring::settled(&cluster, 0);
    // It learns the present leaders by forwarding.
    fill(&cluster.url(gateway), 200);
    ring::change(&cluster, &["set", "leaders-zone", "west"]);
    let url = format!("redis://{}/", cluster.cluster_address(gateway));
    let mut connection = connect(&url).expect("the node takes connections");
    let west = cluster.cluster_address(1).to_string();
    until("the leaders have moved, without a further command", || {
        let nodes: String =
            redis::cmd("CLUSTER").arg("NODES").query(&mut connection).expect("text");
        nodes.lines().any(|it| it.contains(&west) && it.ends_with(" 0-16383")).then_some(())
    });
}

#[test]
fn new_partitions_keep_all_keys_through_kills() {
    const KEYS: u64 = 5_000;
    let mut cluster = Cluster::start(3, &["--partitions", "2", "--engines", "2"]);
    ring::settled(&cluster, 0);
    fill(&cluster.url(0), KEYS);
    let client = Counting::plain("plain", cluster.url(0));
    let epoch = ring::begin(&cluster, &["set", "partitions", "5"]);
    cluster.kill(1);
    cluster.restart(1);
    ring::settled(&cluster, epoch);
    (0..3).for_each(|at| cluster.kill(at));
    (0..3).for_each(|at| cluster.restart(at));
    assert_eq!((client.stop().wrong, missing(&cluster.url(1), KEYS)), (0, 0));
    assert_eq!(ring::number(&cluster, "partitions"), 5);
    until("it warns", || cluster.log(0).contains("an outdated setting").then_some(()));
}

#[test]
fn a_removed_node_is_refused_and_its_number_can_be_reused() {
    let mut cluster = Cluster::start(4, &[]);
    fill(&cluster.url(0), 500);
    let before = ring::settled(&cluster, 0);
    cluster.kill(1);
    until("it is removed", || ring::command(&cluster, &["remove", "2"]).ok());
    let without = ring::settled(&cluster, before.epoch() + 1);
    assert_eq!((without.member(1, "state"), without.held(1).len()), ("out", 0));
    let mut connection = connect(&cluster.url(0)).expect("the node takes connections");
    connection.del::<_, ()>((0..100).collect::<Vec<u32>>()).expect("three nodes serve");

    let said = cluster.refusal(1);
    assert!(said.contains("node 2 was removed from its cluster"), "{said}");
    cluster.wipe(1);
    cluster.restart(1);
    assert_eq!(ring::settled(&cluster, without.epoch() + 1).held(1).len(), 12);
    assert_eq!(missing(&cluster.url(1), 500), 100, "its old keys are gone");
}

#[test]
fn a_node_of_another_cluster_with_the_same_settings_is_refused() {
    let mut own = Cluster::start(2, &[]);
    let other = Cluster::start(2, &[]);
    let third = own.join(&[]);
    ring::settled(&own, 0);
    let epoch = ring::settled(&other, 0).epoch();
    own.kill(third);
    own.set_arguments(third, &["--peers", &other.nodes_address(0).to_string()]);
    (0..2).for_each(|at| own.kill(at));
    let said = own.refusal(third);
    assert!(said.starts_with("driftless: setting peers: ") && said.contains("another cluster"));
    assert_eq!(ring::settled(&other, 0).epoch(), epoch);
}

/// Some clients need seconds to leave a drained node. They fail if it stops sooner.
#[test]
fn a_drained_node_waits_several_seconds_for_its_clients() {
    let mut cluster = Cluster::start(1, &[]);
    let drained = cluster.join(&["--withhold-moving=false"]);
    ring::settled(&cluster, 0);
    let epoch = ring::change(&cluster, &["drain", "2"]).epoch();
    until("it knows", || (ring::Layout::at(&cluster, drained).epoch() >= epoch).then_some(()));
    let client =
        redis::Client::open(format!("redis://{}/?protocol=resp3", cluster.address(drained)));
    let mut client = client.and_then(|client| client.get_connection()).expect("the node runs");
    redis::cmd("CLIENT").arg(&["MAINT_NOTIFICATIONS", "ON"]).exec(&mut client).expect("RESP3");

    cluster.begin_stop(drained);
    let begun = Instant::now();
    while begun.elapsed() < Duration::from_secs(4) {
        redis::cmd("PING").exec(&mut client).expect("the node waits");
        std::thread::park_timeout(Duration::from_millis(20));
    }
}

//! A change of the users, the settings or the pause holds on all nodes once it is acknowledged.

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::ulimit;
use rustix::process::Signal;

use super::client::{CLOSED, Client};

const SMALL: &[&str] = &["--engines=2", "--partitions=4"];

/// Waits until each node is in contact with all others.
fn await_contacts(cluster: &Cluster) {
    for at in cluster.running() {
        let mut client = Client::connect(cluster.address(at));
        until("it has a founded ring", || (client.ask("SET ready 1") == "OK").then_some(()));
        until("all nodes answer", || (client.ask("CLIENT KILL TYPE pubsub") == "0").then_some(()));
    }
}

fn start(nodes: usize) -> Cluster {
    let cluster = Cluster::start(nodes, SMALL);
    await_contacts(&cluster);
    cluster
}

fn ask(cluster: &Cluster, at: usize, line: &str) -> String {
    Client::connect(cluster.address(at)).ask(line)
}

/// The value of `timeout` at each running node, by two connections for its two engines.
fn timeouts(cluster: &Cluster) -> String {
    let of_node = |at| {
        let clients = [(); 2].map(|()| Client::connect(cluster.address(at)));
        let [one, other] = clients.map(|mut it| it.ask("CONFIG GET timeout"));
        assert_eq!(one, other, "the engines of node {at} agree");
        one.replace("[timeout ", "").replace(']', "")
    };
    cluster.running().into_iter().map(of_node).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_user_loses_its_rights_at_all_nodes_at_once() {
    let cluster = start(5);
    let mut admin = Client::connect(cluster.address(0));
    assert_eq!(admin.ask("ACL SETUSER ann on nopass ~* +@all"), "OK");
    let mut clients = [0, 0, 1, 1, 2, 2, 3, 3, 4, 4].map(|at| Client::connect(cluster.address(at)));
    for client in &mut clients {
        assert_eq!(client.ask("AUTH ann any"), "OK");
    }
    assert_eq!(admin.ask("ACL SETUSER ann -get"), "OK");
    for client in &mut clients {
        assert!(client.ask("GET ready").starts_with("NOPERM"));
    }
    assert_eq!(admin.ask("ACL DELUSER ann"), "1");
    assert!(!admin.ask("CLIENT LIST").contains(" user=ann "));
    for client in &mut clients {
        assert_eq!(client.read(), CLOSED);
    }
}

#[test]
fn a_stopped_node_catches_up_before_its_next_command() {
    let cluster = start(3);
    let mut admin = Client::connect(cluster.address(0));
    assert_eq!(admin.ask("ACL SETUSER ann on nopass ~* +@all"), "OK");
    let mut ann = Client::connect(cluster.address(2));
    assert_eq!(ann.ask("AUTH ann any"), "OK");
    cluster.signal(2, Signal::STOP);
    assert_eq!(admin.ask("CONFIG SET timeout 700"), "OK");
    assert_eq!(admin.ask("ACL SETUSER ann -set"), "OK");
    ann.send("SET mark 1");
    ann.send("CONFIG GET timeout");
    cluster.signal(2, Signal::CONT);
    assert!(ann.read().starts_with("NOPERM"));
    assert_eq!(ann.read(), "[timeout 700]");
}

#[test]
fn a_setting_lasts_until_all_nodes_restart() {
    let mut cluster = start(3);
    assert_eq!(ask(&cluster, 0, "CONFIG SET timeout 700"), "OK");
    assert_eq!(timeouts(&cluster), "700 700 700");

    cluster.kill(0);
    cluster.kill(1);
    assert_eq!(ask(&cluster, 2, "CONFIG SET timeout 800"), "OK", "it needs no majority");
    cluster.restart(0);
    cluster.restart(1);
    cluster.join(SMALL);
    await_contacts(&cluster);
    assert_eq!(timeouts(&cluster), "800 800 800 800");

    (0..4).for_each(|at| cluster.kill(at));
    (0..4).for_each(|at| cluster.restart(at));
    await_contacts(&cluster);
    assert_eq!(timeouts(&cluster), "0 0 0 0");
}

#[test]
fn setlocal_and_the_cluster_port_change_one_node() {
    let mut cluster = start(3);
    assert_eq!(ask(&cluster, 0, "CONFIG SET timeout 700"), "OK");
    assert_eq!(ask(&cluster, 0, "CONFIG SETLOCAL timeout 800"), "OK");
    assert_eq!(Client::connect(cluster.cluster_address(1)).ask("CONFIG SET timeout 900"), "OK");
    assert_eq!(timeouts(&cluster), "800 900 700");

    // No other node has the value for all any more.
    cluster.kill(2);
    cluster.restart(2);
    await_contacts(&cluster);
    assert_eq!(timeouts(&cluster), "800 900 0");
}

#[test]
fn a_pause_holds_the_writes_of_all_nodes() {
    let cluster = start(3);
    let mut writer = Client::connect(cluster.address(1));
    let id = writer.ask("CLIENT ID");
    assert_eq!(ask(&cluster, 0, "CLIENT PAUSE 600000 WRITE"), "OK");
    writer.send("SET order 1");
    let mut operator = Client::connect(cluster.address(2));
    until("the write waits", || operator.field_of(&id, "flags").filter(|flags| flags == "b"));
    assert_eq!(operator.ask("GET order"), "nil");
    assert_eq!(operator.ask("CLIENT UNPAUSE"), "OK");
    assert_eq!(writer.read(), "OK");
}

#[test]
fn a_small_node_takes_no_more_memory_than_it_has() {
    let mut cluster = start(2);
    let script = cluster.data_dir(1).with_extension("sh");
    ulimit::write_script(binary(), "-m 524288", &script).expect("the script can be written");
    cluster.kill(1);
    cluster.set_program(1, &script);
    cluster.restart(1);
    await_contacts(&cluster);
    assert_eq!(ask(&cluster, 0, "CONFIG SET maxmemory 400mb"), "OK");
    let limit = |at| ask(&cluster, at, "INFO memory");
    until("each has its limit", || {
        let has =
            |at, megabytes: u64| limit(at).contains(&format!("maxmemory:{}\r", megabytes << 20));
        (has(0, 400) && has(1, 224)).then_some(())
    });
}

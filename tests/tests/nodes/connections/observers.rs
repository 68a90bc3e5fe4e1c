//! The slow log, monitors and Sentinel clients.

use driftless_tests::cluster::{Cluster, free_port, until};

use crate::connections::client::{Client, encode};

#[test]
fn the_slow_log_has_the_arguments_of_each_command_of_a_pipeline() {
    let cluster = Cluster::start(1, &["--slowlog-log-slower-than", "0", "--slowlog-max-len", "8"]);
    let mut client = Client::connect(cluster.address(0));
    let lines = ["MULTI", "PING", "EXEC", "CLIENT ACK all", "SET a 1", "AUTH ann sesame", "GET a"];
    client.send_bytes(&[&b"\r\nNONE\r\n"[..], &lines.map(encode).concat()].concat());
    (0..=lines.len()).for_each(|_| drop(client.read()));
    assert_eq!(client.ask(&format!("SET large {}", "v".repeat(200_000))), "OK");
    let log = client.ask("SLOWLOG GET -1");
    for entry in
        ["[SET a 1]", "[AUTH (redacted) (redacted)]", "[GET a]", "... (199872 more bytes)]"]
    {
        assert!(log.contains(entry), "{entry} is not in {log}");
    }
    assert_eq!(client.ask("SLOWLOG LEN"), "8");
    assert_eq!(client.ask("CONFIG SET slowlog-log-slower-than -1"), "OK");
    assert_eq!(client.ask("SLOWLOG RESET") + &client.ask("SLOWLOG LEN"), "OK0");
}

#[test]
fn a_monitor_that_does_not_read_is_disconnected() {
    let cluster = Cluster::start(1, &["--client-output-bytes", "1048576"]);
    let [mut monitor, mut client] = [(); 2].map(|()| Client::connect(cluster.address(0)));
    let id = monitor.ask("CLIENT ID");
    assert_eq!(monitor.ask("MONITOR"), "OK");
    assert_eq!(client.field_of(&id, "flags").as_deref(), Some("O"));
    let long = format!("EXISTS {}", "k".repeat(60_000));
    until("the monitor is gone", || {
        (0..20).for_each(|_| assert_eq!(client.ask(&long), "0"));
        client.field_of(&id, "flags").is_none().then_some(())
    });
}

#[test]
fn a_sentinel_client_finds_another_node_after_a_crash() {
    let mut cluster = Cluster::start(3, &["--sentinel-master-name", "shop"]);
    let master = |cluster: &Cluster, asked: usize| {
        let mut sentinel = Client::connect(cluster.address(asked));
        let reply = sentinel.ask("SENTINEL GET-MASTER-ADDR-BY-NAME shop");
        let named = |at: &usize| reply == format!("[127.0.0.1 {}]", cluster.address(*at).port());
        cluster.running().into_iter().find(named)
    };
    let first = until("a master is named", || master(&cluster, 0));
    until("it takes a write", || {
        (Client::connect(cluster.address(first)).ask("SET k 1") == "OK").then_some(())
    });
    cluster.kill(first);
    let next = until("another one is named", || master(&cluster, (first + 1) % 3));
    until("it has the key", || {
        (Client::connect(cluster.address(next)).ask("GET k") == "1").then_some(())
    });
}

#[test]
fn only_the_sentinel_port_calls_itself_a_sentinel() {
    let port = free_port();
    let cluster = Cluster::start(1, &["--sentinel-port", &port.to_string()]);
    let usual = cluster.address(0);
    for (address, mode, role) in [
        (usual, "standalone", "[master "),
        ((usual.ip(), port).into(), "sentinel", "[sentinel [mymaster]]"),
    ] {
        let mut client = Client::connect(address);
        assert!(client.ask("INFO server").contains(&format!("redis_mode:{mode}")));
        assert!(client.ask("HELLO 2").contains(&format!("mode {mode}")));
        assert!(client.ask("ROLE").starts_with(role));
        let master = client.ask("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster");
        assert_eq!(master, format!("[127.0.0.1 {}]", usual.port()));
    }
}

//! Clients that send more than they read, and clients that vanish.

use driftless_tests::cluster::{Cluster, IO_THREADS, until};

use crate::connections::client::{Client, encode};

const MB: usize = 1 << 20;

fn bytes_of(operator: &mut Client, id: &str, name: &str) -> usize {
    operator.field_of(id, name).expect("it is connected").parse().expect("it is a number")
}

#[test]
fn a_whole_pipeline_may_be_sent_before_any_reply_is_read() {
    for threads in IO_THREADS {
        let cluster = Cluster::start(1, &[threads]);
        let mut operator = Client::connect(cluster.address(0));
        let mut client = Client::connect(cluster.address(0));
        let id = client.ask("CLIENT ID");
        let page = "p".repeat(10_000);
        let film = "f".repeat(MB);
        assert_eq!(client.ask(&format!("SET film {film}")), "OK");

        // These replies are no larger than their commands, so all commands run.
        client.send_bytes(&encode(&format!("ECHO {page}")).repeat(3_000));
        client.send("SET done 1");
        until("the last command has run", || (operator.ask("GET done") == "1").then_some(()));
        assert!((0..3_000).all(|_| client.read() == page));
        assert_eq!(client.read(), "OK");

        // These replies are far larger, so their commands wait.
        let pair = [encode("GET film"), encode(&format!("EXISTS {}", page.repeat(20)))].concat();
        client.send_bytes(&pair.repeat(100));
        client.socket().shutdown(std::net::Shutdown::Write).expect("it is open");
        until("commands wait", || (bytes_of(&mut operator, &id, "qbuf") > 8 * MB).then_some(()));
        let unread = bytes_of(&mut operator, &id, "omem");
        assert!((MB..30 * MB).contains(&unread), "{unread} bytes of answers for 20 MB of commands");
        assert!((0..100).all(|_| client.read() == film && client.read() == "0"));
        assert_eq!(client.read(), crate::connections::client::CLOSED);
    }
}

#[test]
fn a_client_that_reads_nothing_can_be_found_and_closed() {
    for threads in IO_THREADS {
        let cluster = Cluster::start(1, &[threads]);
        let mut operator = Client::connect(cluster.address(0));
        assert_eq!(operator.ask(&format!("SET film {}", "f".repeat(20 * MB))), "OK");
        for way in ["CLIENT KILL USER ann", "ACL DELUSER ann", "CONFIG SET timeout 2"] {
            assert_eq!(operator.ask("ACL SETUSER ann on nopass ~* +@all"), "OK");
            let mut stuck = Client::connect(cluster.address(0));
            assert_eq!(stuck.ask("AUTH ann x"), "OK");
            let id = stuck.ask("CLIENT ID");
            stuck.send("GET film");
            until("it is listed", || (bytes_of(&mut operator, &id, "omem") > MB).then_some(()));
            assert!(bytes_of(&mut operator, &id, "tot-mem") > MB);
            operator.ask(way);
            until(way, || operator.field_of(&id, "id").is_none().then_some(()));
        }
    }
}

#[test]
fn a_waiting_client_that_hangs_up_behind_many_commands_takes_no_element() {
    for threads in IO_THREADS {
        let cluster = Cluster::start(1, &[threads]);
        let mut operator = Client::connect(cluster.address(0));
        let mut worker = Client::connect(cluster.address(0));
        let id = worker.ask("CLIENT ID");
        worker.send("BLPOP jobs 0");
        worker.send_bytes(&encode(&format!("EXISTS {}", "k".repeat(10_000))).repeat(1_000));
        drop(worker);
        until("it is gone", || operator.field_of(&id, "id").is_none().then_some(()));
        assert_eq!([operator.ask("RPUSH jobs one"), operator.ask("LLEN jobs")], ["1", "1"]);
    }
}

/// Whether the system has a keepalive timer for the node's end of a connection.
#[cfg(target_os = "linux")]
fn is_probed(client: &Client) -> bool {
    let end = |address: std::io::Result<std::net::SocketAddr>| {
        format!("0100007F:{:04X}", address.expect("it is connected").port())
    };
    let ends = [end(client.socket().peer_addr()), end(client.socket().local_addr())];
    let table = std::fs::read_to_string("/proc/net/tcp").expect("Linux lists connections");
    let mut rows = table.lines().map(|row| row.split_whitespace().collect::<Vec<_>>());
    rows.any(|row| row[1..3] == ends && row[5].starts_with("02:"))
}

#[cfg(target_os = "linux")]
#[test]
fn all_listeners_probe_their_clients() {
    let cluster = Cluster::start(1, &[]);
    let listeners = [Cluster::cluster_address, Cluster::lines_address, Cluster::http_address];
    for protocol in
        listeners.into_iter().chain([Cluster::address as fn(&_, _) -> _, Cluster::grpc_address])
    {
        let client = Client::connect(protocol(&cluster, 0));
        until("the node probes it", || is_probed(&client).then_some(()));
    }
    assert_eq!(Client::connect(cluster.address(0)).ask("CONFIG SET tcp-keepalive 0"), "OK");
    let mut client = Client::connect(cluster.address(0));
    assert_eq!(client.ask("PING"), "PONG");
    assert!(!is_probed(&client));
}

#[test]
fn a_pool_of_clients_can_log_in_at_once() {
    let cluster = Cluster::start(1, &[]);
    let mut pool: Vec<_> = (0..400).map(|_| Client::connect(cluster.address(0))).collect();
    assert_eq!(pool[0].ask("ACL SETUSER shop on >secret"), "OK");
    for client in &mut pool {
        client.send("AUTH shop secret");
    }
    for client in &mut pool {
        assert_eq!(client.read(), "OK");
    }
}

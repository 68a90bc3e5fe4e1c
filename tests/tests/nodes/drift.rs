//! What `status` and the metrics say of secrets that differ, backups that have ended, and nodes
//! that are cut off.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

use driftless_tests::cluster::{Cluster, TIMEOUT, free_port, until};
use driftless_tests::http::{get, request};
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::cmd;

use crate::connections::limit::tool;

const SECRET: &str = "--cluster-secret=shared";
const ENDED: &str = "the cluster had scheduled backups, but no node writes them now";

/// Starts a node again with these flags. It finds the others through a running one.
fn restart(cluster: &mut Cluster, at: usize, flags: &[&str]) {
    cluster.stop(at);
    let peer = format!("--peers={}", cluster.nodes_address(cluster.running()[0]));
    cluster.set_arguments(at, &[&[peer.as_str()], flags].concat());
    cluster.restart(at);
}

/// Waits until `status` at a node has this exit code and this text. Returns all that it says.
fn await_status(cluster: &Cluster, at: usize, flags: &[&str], code: i32, text: &str) -> String {
    let status = || tool(cluster.address(at), &[&["status"], flags].concat());
    until(text, || Some(status()).filter(|it| it.0 == code && it.1.contains(text))).1
}

fn read(cluster: &Cluster, at: usize, path: &str, token: &str) -> String {
    let login = format!("Bearer {token}");
    let response =
        request(cluster.http_address(at), "GET", path, &[("authorization", &login)], b"");
    assert_eq!(response.status, 200, "{path}");
    String::from_utf8(response.body).unwrap()
}

/// The first event of the status page, which has the statistics of all nodes.
fn first_event(cluster: &Cluster, token: &str) -> String {
    let mut stream = TcpStream::connect(cluster.http_address(0)).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    write!(stream, "GET /live HTTP/1.0\r\nauthorization: Bearer {token}\r\n\r\n").unwrap();
    let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
    lines.find(|line| line.starts_with("data: ")).unwrap()
}

#[test]
fn a_node_with_other_secrets_is_named_and_clients_get_no_fingerprint() {
    let flags = [SECRET, "--password=new", "--metrics-token=t"];
    let login = ["--password=new"];
    let mut cluster = Cluster::start(3, &flags);
    let said = await_status(&cluster, 0, &login, 0, "no problems");
    assert!(!said.contains("differ"), "{said}");

    restart(&mut cluster, 2, &[SECRET, "--password=old"]);
    let note = "nodes differ in password: one value at nodes 1, 2; another at node 3";
    let said = await_status(&cluster, 0, &login, 0, &format!("{note}. Each node accepts only"));
    let token = "nodes differ in metrics-token: one value at nodes 1, 2; none at node 3";
    assert!(said.contains(token) && said.contains("no problems"), "{said}");
    assert!(!said.contains("cluster-secret"), "{said}");
    await_status(&cluster, 2, &["--password=old", "--json"], 0, note);
    until("a metric shows it", || {
        let metrics = read(&cluster, 2, "/metrics", "old");
        metrics.find("driftless_settings_differ{setting=\"password\"} 1")
    });

    let event = until("the page has the note", || {
        Some(first_event(&cluster, "new")).filter(|event| event.contains(note))
    });
    let dated = format!("/stats?signed_at={}", driftless::system::clock::wall().0);
    let replies = ["/stats", &dated, "/status"].map(|path| read(&cluster, 0, path, "new"));
    for reply in replies.iter().chain([&event]) {
        assert!(!reply.contains("fingerprint"), "{reply}");
    }

    let mut operator = connect(&format!("redis://:new@{}/", cluster.address(0))).unwrap();
    cmd("ACL").arg(&["SETUSER", "default", ">newer"]).exec(&mut operator).unwrap();
    await_status(&cluster, 0, &login, 0, &format!("{note}. Logins do not depend on it"));

    restart(&mut cluster, 2, &flags);
    let said = await_status(&cluster, 0, &login, 0, "no problems");
    assert!(!said.contains("differ"), "{said}");
}

#[test]
fn the_memory_of_backups_outlasts_all_nodes_that_have_seen_them() {
    let mut cluster = Cluster::start(1, &["--partitions=1"]);
    let said = await_status(&cluster, 0, &[], 0, "no problems");
    assert!(!said.contains(ENDED), "it has never had any: {said}");

    let folder = format!("--backup-dir={}", cluster.log_path(0).with_extension("saved").display());
    let writer = cluster.join(&[&folder]);
    ring::settled(&cluster, 0);
    let knows = |cluster: &Cluster, at| {
        until("the node stores it", || fs::metadata(cluster.data_dir(at).join("had-backups")).ok());
    };
    knows(&cluster, 0);
    cluster.stop(writer);
    let said = await_status(&cluster, 0, &[], 1, "node 2 was stopped");
    assert!(!said.contains(ENDED), "the writer may return: {said}");
    cluster.set_arguments(writer, &[&format!("--peers={}", cluster.nodes_address(0))]);
    cluster.restart(writer);
    await_status(&cluster, 0, &[], 0, ENDED);

    // This node hears of backups only from the others, and then has to remember them alone.
    let heir = cluster.join(&[]);
    knows(&cluster, heir);
    for at in 0..3 {
        cluster.kill(at);
    }
    for at in [0, writer] {
        fs::remove_file(cluster.data_dir(at).join("had-backups")).unwrap();
    }
    for at in 0..3 {
        cluster.restart(at);
    }
    let said = await_status(&cluster, 0, &[], 0, ENDED);
    assert!(said.contains("no problems"), "{said}");
    let metrics = get(cluster.http_address(0), "/metrics").body;
    assert!(String::from_utf8_lossy(&metrics).contains("\ndriftless_backups_ended 1"));

    restart(&mut cluster, heir, &["--allow-no-backups"]);
    let said = await_status(&cluster, 0, &[], 0, "no problems");
    assert!(!said.contains(ENDED), "{said}");
}

#[test]
fn a_node_that_answers_clients_is_not_called_dead() {
    let mut cluster = Cluster::start(3, &[SECRET, "--probe-ms=100"]);
    await_status(&cluster, 0, &[], 0, "no problems");
    let port = cluster.nodes_address(2).port();
    cluster.kill(2);
    await_status(&cluster, 0, &[], 1, "node 3 is dead");

    let peer = format!("--peers={}", cluster.nodes_address(0));
    cluster.set_arguments(2, &[&peer, "--cluster-secret=other"]);
    cluster.restart(2);
    let cause = format!("but not to gossip: its port for nodes, {port}, may be closed");
    let text = format!("node 3 answers at its HTTP port, {cause} to UDP, or it has another");
    await_status(&cluster, 0, &[], 1, &text);

    // With that secret, the node cannot tell the others of its new port.
    cluster.kill(2);
    cluster.set_nodes_port(2, free_port());
    cluster.close_http(2);
    cluster.restart(2);
    let text = format!("node 3 answers at its client port, {cause}. Open it");
    let said = await_status(&cluster, 0, &[], 1, &text);
    assert!(!said.contains("is dead") && !said.contains("start node 3"), "{said}");
}

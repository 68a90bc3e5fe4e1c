//! Requirements of the four documents, apart from their examples.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, TIMEOUT, until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

/// Number of concurrent clients.
const CLIENTS: usize = 3_000;

/// Sends a line of JSON. Returns the reply.
fn say(stream: &mut BufReader<TcpStream>, line: &Value) -> Value {
    writeln!(stream.get_mut(), "{line}").expect("it is taken");
    reply(stream)
}

fn reply(stream: &mut BufReader<TcpStream>) -> Value {
    let mut reply = String::new();
    stream.read_line(&mut reply).expect("it is answered");
    serde_json::from_str(&reply).expect("an answer is JSON")
}

fn client(cluster: &Cluster, at: usize) -> BufReader<TcpStream> {
    let stream = TcpStream::connect(cluster.lines_address(at)).expect("the port is open");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    BufReader::new(stream)
}

#[test]
fn thousands_of_clients_are_served_at_the_same_time() {
    let cluster = Cluster::start_steady(3, &[]);
    let mut clients: Vec<_> = (0..CLIENTS).map(|at| client(&cluster, at % 3)).collect();
    let key = |at: usize| format!("caller:{at}");
    // All requests are sent before any reply is read.
    for (at, client) in clients.iter_mut().enumerate() {
        let line = json!({"command": "SET", "key": key(at), "value": at.to_string()});
        writeln!(client.get_mut(), "{line}").expect("it is taken");
    }
    for client in &mut clients {
        assert_eq!(reply(client)["status"], "success");
    }
    for (at, client) in clients.iter_mut().enumerate() {
        let line = json!({"command": "GET", "key": key((at + 1) % CLIENTS)});
        writeln!(client.get_mut(), "{line}").expect("it is taken");
    }
    for (at, client) in clients.iter_mut().enumerate() {
        let got = reply(client);
        assert_eq!(got["value"], ((at + 1) % CLIENTS).to_string(), "{got}");
    }
    let stats = say(&mut clients[0], &json!({"command": "STATS"}))["stats"].clone();
    assert!(stats["total_requests"].as_u64() >= Some(CLIENTS as u64 / 3), "{stats}");
}

#[test]
fn acknowledged_writes_survive_a_restart_of_all_nodes() {
    let mut cluster = Cluster::start(3, &[]);
    let mut first = client(&cluster, 0);
    for at in 0..200 {
        let set = json!({"command": "SET", "key": format!("k{at}"), "value": at.to_string()});
        assert_eq!(say(&mut first, &set)["status"], "success");
    }
    let expire = json!({"command": "EXPIRE", "key": "k7", "ttl": 1_000});
    assert_eq!(say(&mut first, &expire)["status"], "success");
    (0..3).for_each(|at| cluster.kill(at));
    (0..3).for_each(|at| cluster.restart(at));
    let mut second = client(&cluster, 1);
    for at in 0..200 {
        let get = json!({"command": "GET", "key": format!("k{at}")});
        let got = until("there is a leader", || {
            let got = say(&mut second, &get);
            (got["message"] == Value::Null).then_some(got)
        });
        assert_eq!(got["value"], at.to_string(), "{got}");
        assert_eq!(got["ttl"].is_u64(), at == 7, "{got}");
    }
}

/// The times in the document: heartbeats every 2 s, elections after 5 to 8 s, and limits of 2 s for
/// connecting and replication.
#[test]
fn the_slow_timeouts_of_the_document_work() {
    let cluster = Cluster::start(
        3,
        &[
            "--heartbeat-ms",
            "2000",
            "--election-timeout-ms",
            "5000",
            "--election-spread-ms",
            "3000",
            "--connect-timeout-ms",
            "2000",
            "--replication-timeout-ms",
            "2000",
            "--partitions",
            "1",
            "--patience-ms",
            "30000",
        ],
    );
    let mut clients: Vec<_> = (0..3).map(|at| client(&cluster, at)).collect();
    let set = |client: &mut BufReader<TcpStream>, value: &str| {
        let set = json!({"command": "SET", "key": "k", "value": value});
        say(client, &set)["server_id"].as_u64().expect("the node that serves") as usize - 1
    };
    let leader = set(&mut clients[0], "before");
    // A killed node is noticed at once, because its connections close. A stopped one is not.
    let process =
        Pid::from_raw(cluster.process(leader).cast_signed()).expect("a process has a number");
    kill_process(process, Signal::STOP).expect("a child can be stopped");
    let begun = Instant::now();
    let next = set(&mut clients[(leader + 1) % 3], "after");
    assert_ne!(next, leader);
    assert!(
        begun.elapsed() >= Duration::from_secs(3),
        "no election starts before 5 s without a heartbeat, sent every 2 s: {:?}",
        begun.elapsed()
    );
    let got = say(&mut clients[(leader + 2) % 3], &json!({"command": "GET", "key": "k"}));
    assert_eq!(got["value"], "after", "{got}");
}

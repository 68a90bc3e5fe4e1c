//! The memory of a node: it is bounded if clients do not read, and shrinks when keys are removed.

use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::process::resident_bytes;
use redis::{Commands, Connection};

const VALUE: usize = 100_000;
const COUNT: usize = 1_000;
/// Bytes by which a node may grow with one such client at each node. Each client requests 100 MB.
const MAX_GROWTH: u64 = 40 << 20;

fn connect(cluster: &Cluster, at: usize) -> Connection {
    let client = redis::Client::open(cluster.url(at)).expect("the address is well formed");
    client.get_connection().expect("the node takes connections")
}

/// A client that requests a large value many times and reads nothing.
fn greedy(cluster: &Cluster, at: usize) -> TcpStream {
    let mut stream = TcpStream::connect(cluster.address(at)).expect("the node takes connections");
    stream.set_read_timeout(Some(Duration::from_mins(1))).expect("a timeout can be set");
    stream.write_all(&b"GET large\r\n".repeat(COUNT)).expect("the socket has room for it");
    stream
}

#[test]
fn the_memory_of_removed_keys_returns_to_the_system() {
    let cluster = Cluster::start(1, &["--fsync", "never"]);
    let mut client = connect(&cluster, 0);
    let value = "x".repeat(VALUE);
    for key in 0..COUNT {
        client.set::<_, _, ()>(key, &value).expect("SET works");
    }
    let resident = || resident_bytes(cluster.process(0));
    let max = resident() - (COUNT * VALUE / 2) as u64;
    client.flushall::<()>().expect("FLUSHALL works");
    until("half of the memory has returned", || (resident() < max).then_some(()));
}

#[test]
fn a_client_that_does_not_read_uses_bounded_memory() {
    let cluster = Cluster::start_steady(3, &["--partitions", "1"]);
    let mut others: Vec<Connection> = (0..3).map(|at| connect(&cluster, at)).collect();
    let value = "x".repeat(VALUE);
    for other in &mut others {
        other.set::<_, _, ()>("large", &value).expect("SET works");
        assert_eq!(other.get::<_, String>("large").expect("GET works"), value);
    }
    let before: Vec<u64> = (0..3).map(|at| cluster.max_memory(at)).collect();
    let greedy: Vec<TcpStream> = (0..3).map(|at| greedy(&cluster, at)).collect();

    let begun = Instant::now();
    for round in 0..100 {
        for (at, other) in others.iter_mut().enumerate() {
            let key = format!("small{at}");
            assert_eq!(other.incr::<_, _, u32>(&key, 1).expect("others are served"), round + 1);
            assert_eq!(other.get::<_, u32>(&key).expect("others are served"), round + 1);
        }
    }
    assert!(begun.elapsed() < Duration::from_secs(30), "others wait: {:?}", begun.elapsed());

    // If the clients read after all, they get every reply.
    let expected = format!("${VALUE}\r\n{value}\r\n");
    for stream in greedy {
        let mut stream = BufReader::new(stream);
        let mut reply = vec![0; expected.len()];
        for number in 0..COUNT {
            stream.read_exact(&mut reply).expect("every command is answered");
            assert!(reply == expected.as_bytes(), "answer {number} is the value");
        }
    }
    for (at, before) in before.into_iter().enumerate() {
        let growth = cluster.max_memory(at) - before;
        assert!(growth < MAX_GROWTH, "node {} grew by {growth} bytes", at + 1);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn capped_nodes_serve_a_modest_client_among_greedy_ones() {
    let arguments =
        "greedy --seed 1 --seconds 1 --clients 100 --only slow-readers+writers,get+append:alone";
    let mut measure = std::process::Command::new(env!("CARGO_BIN_EXE_measure"));
    let program = driftless_tests::cluster::binary();
    let run = measure.args(arguments.split(' ')).arg("--program").arg(program).output();
    let output = run.expect("the program starts");
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&text));
}

#[test]
fn a_start_with_accept_loss_does_not_hold_the_whole_log() {
    let data = std::env::temp_dir().join(format!("driftless-long-log-{}", std::process::id()));
    std::fs::create_dir_all(&data).expect("there is room");
    let cluster = Cluster::start_on(Some(&data), 1, &["--fsync", "never"]);
    let mut client = connect(&cluster, 0);
    let value = "x".repeat(VALUE);
    for _ in 0..COUNT / 2 {
        client.set::<_, _, ()>("key", &value).expect("SET works");
    }
    drop(cluster);
    let [salvaging, usual] = [&["--accept-loss"][..], &[]].map(|arguments| {
        let cluster = Cluster::start_on(Some(&data), 1, arguments);
        assert_eq!(connect(&cluster, 0).strlen::<_, usize>("key").expect("it serves"), VALUE);
        cluster.max_memory(0)
    });
    std::fs::remove_dir_all(&data).expect("the directory is there");
    assert!(salvaging < usual + MAX_GROWTH, "{salvaging} bytes instead of {usual}");
}

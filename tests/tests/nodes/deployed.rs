//! What a deployment needs: host names, compressed links, and the true roles of nodes.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};

use driftless_tests::cluster::{Cluster, TIMEOUT, binary, until};
use driftless_tests::http::get;
use driftless_tests::info::{connect, leader};
use redis::{Commands as _, cmd};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

fn output(command: &mut Command) -> String {
    String::from_utf8(command.output().unwrap().stdout).unwrap()
}

/// The replies to lines.
fn replies(address: SocketAddr, text: &str) -> impl Iterator<Item = Value> + use<> {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(text.as_bytes()).unwrap();
    BufReader::new(stream).lines().map(|line| line.unwrap().parse().unwrap())
}

/// About 4 KB of orders with random numbers.
fn document(number: u64) -> String {
    let order = |at: u64| {
        let random = xxh3_64(&(number << 8 | at).to_le_bytes());
        let state = ["open", "paid", "shipped"][(random % 3) as usize];
        let email = format!("user{}@example.com", random % 99_991);
        json!({"id": format!("{random:x}"), "email": email, "state": state, "cents": random >> 48})
    };
    (0..48).map(order).collect::<Value>().to_string()
}

#[test]
fn compression_halves_the_bytes_of_json_and_is_each_nodes_choice() {
    let mut cluster = Cluster::start_steady(2, &["--compress-links"]);
    let plain = cluster.join(&["--election-timeout-ms=20s", "--lease-ms=400"]);
    driftless_tests::ring::settled(&cluster, 0);
    let sent = |at: usize| {
        let page = String::from_utf8(get(cluster.http_address(at), "/metrics").body).unwrap();
        let bytes = page.lines().find_map(|it| it.strip_prefix("driftless_link_sent_bytes_total "));
        bytes.unwrap().parse::<usize>().unwrap()
    };
    let leader = leader(&cluster);
    assert_ne!(leader, plain);
    let before = [leader, plain].map(sent);
    let mut client = connect(&cluster.url(plain)).unwrap();
    let mut bytes = 0;
    for number in 0..100 {
        client.set::<_, _, ()>(number, document(number)).unwrap();
        bytes += document(number).len();
    }
    assert_eq!(cmd("WAIT").arg(2).arg(0).query(&mut client), Ok(2));
    let replicated = (sent(leader) - before[0]) / 2;
    let forwarded = sent(plain) - before[1];
    println!("{bytes} bytes of values take {forwarded} plain and {replicated} compressed");
    assert!(forwarded > bytes && 2 * replicated < bytes);
    let noise: Vec<u8> =
        (0..100_000_u32).flat_map(|it| xxh3_64(&it.to_le_bytes()).to_le_bytes()).collect();
    for value in [noise, vec![0; 2 << 20]] {
        client.set::<_, _, ()>("large", &value).unwrap();
        assert_eq!(client.get("large"), Ok(value));
    }
    assert!((0..3).all(|at| !cluster.log(at).contains("cannot be dec")));
}

#[test]
fn clients_and_operators_see_names_and_roles() {
    let mut cluster = Cluster::start(1, &["--advertise", "one.localhost", "--max-disk=1g"]);
    let gateway = cluster.join(&["--advertise=two.localhost", "--role=gateway"]);
    let moved = format!("one.localhost:{}", cluster.cluster_address(0).port());
    let ask = |at: usize, words: &[&str]| {
        let port = cluster.cluster_address(at).port().to_string();
        output(Command::new(binary()).args(["cli", "-p", &port]).args(words))
    };
    for at in [0, gateway] {
        until("the leader is named", || ask(at, &["CLUSTER", "NODES"]).find(&moved));
    }
    let port = cluster.address(0).port().to_string();
    until("the table has the role and the disk", || {
        let table = output(Command::new(binary()).args(["status", "-p", &port]));
        let row = |name| table.lines().find(|line| line.contains(name));
        row("two.localhost:")?.find("gateway").and(row("one.localhost:")?.find(" of 1000 MB"))
    });
}

#[test]
fn a_name_gives_an_address_to_a_node_that_binds_all() {
    let file = std::env::temp_dir().join(format!("driftless-name-{}.toml", std::process::id()));
    fs::write(&file, "advertise = \"localhost\"").unwrap();
    for (variable, value) in [("ADVERTISE", "localhost"), ("CONFIG", file.to_str().unwrap())] {
        let mut check = Command::new(binary());
        check.args(["serve", "--check", "--bind=0.0.0.0", "--allow-open", "--peers=127.0.0.1:1"]);
        let shown = output(check.env(format!("DRIFTLESS_{variable}"), value));
        let has = |line| shown.lines().any(|it| it == line);
        assert!(has("advertise = 127.0.0.1") && has("advertise-name = localhost"), "{shown}");
    }
    fs::remove_file(file).unwrap();
}

#[test]
fn a_new_primary_takes_a_write_before_it_leads() {
    let mut cluster = Cluster::start(1, &["--rebalance-ms=1h"]);
    let primary = cluster.join(&["--primary", "--followers=reject", "--patience-ms=30s"]);
    let reply = replies(cluster.lines_address(primary), "SET a 1\n").next().unwrap();
    assert_eq!(reply["status"], "OK", "{reply}");
}

#[test]
fn a_json_request_may_have_several_lines_and_the_prompt_reads_several_keys() {
    let cluster = Cluster::start_steady(1, &[]);
    let set = json!({"command": "SET", "key": "a", "value": {"text": "}\"{{", "list": [[1], 2]}});
    let text = format!("{set:#}\n{{\"command\":\n{{\r\n\"command\": \"PING\"\r\n}}\r\n");
    let states = replies(cluster.lines_address(0), &text).take(3).map(|it| it["status"].clone());
    assert_eq!(states.collect::<Vec<_>>(), ["success", "error", "success"]);

    let mut prompt = Command::new(binary());
    prompt.args(["cli", "--servers", &cluster.lines_address(0).to_string()]);
    let mut prompt = prompt.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    prompt.stdin.take().unwrap().write_all(b"help\nmset b two c three\nmget a c\n").unwrap();
    let shown = String::from_utf8(prompt.wait_with_output().unwrap().stdout).unwrap();
    for part in ["  mget key [key ...]\n", "Key: a\n", "Key: c\n  Value: three\n"] {
        assert!(shown.contains(part), "{shown}");
    }
}

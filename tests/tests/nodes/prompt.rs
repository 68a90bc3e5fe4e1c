//! The prompt of `driftless cli --servers`: the commands of the table, and the servers it finds.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::sync::mpsc::{Receiver, channel};

use driftless_tests::cluster::{Cluster, SEVERAL, until};
use serde_json::{Value, json};

use crate::cli::session;

fn at_prompt(server: SocketAddr, lines: &str) -> (String, bool) {
    session(&["--servers", &server.to_string(), "--retry-delay-ms", "1"], lines)
}

/// Types each line, and compares what it prints below the heading.
fn check(server: SocketAddr, dialogue: &[(&str, &str)]) {
    for (line, expected) in dialogue {
        let (said, _) = at_prompt(server, line);
        let body = said.trim_end().lines().filter(|line| !line.starts_with('✓')).map(str::trim);
        assert_eq!(body.collect::<Vec<_>>().join("\n"), *expected, "{line}");
    }
}

#[test]
fn lists_sets_and_hashes_reach_the_servers_of_their_keys() {
    // These nodes forward nothing, and the prompt is given only one of them.
    let cluster = Cluster::start_steady(3, &[SEVERAL, &["--followers", "reject"]].concat());
    let dialogue = [
        (r#"rpush jobs a "b # c" "\xff"  # it's three"#, "Result: 3"),
        ("LRANGE jobs 0 -1", "1) a\n2) b # c\n3) {\"percent\":\"%FF\"}"),
        ("sadd tags #rust", "Result: 1"),
        ("smembers tags", "1) #rust"),
        ("hset user name 'Ann Lee'", "Result: 1"),
        ("hgetall user", "name: Ann Lee"),
        ("hget user age", "Result: (nil)"),
        ("dbsize", "Result: 3"),
        ("del jobs tags user", "Result: 3"),
        ("smembers tags", "(empty)"),
        ("mset 'a b' \"x y\"", "Key set successfully"),
        ("getdel 'a b'", "Result: x y"),
        ("set 'a b' x  y", "Key set successfully"),
        ("getdel 'a b'", "Result: x  y"),
        ("hget user", "Usage: hget key field"),
        ("sadd tags 'open", "Invalid argument(s): check the quotes"),
        ("blpop jobs 0", "blpop needs a Redis connection: use `driftless cli` without --servers"),
    ];
    check(cluster.lines_address(1), &dialogue);
}

#[test]
fn a_range_lists_the_keys_of_all_servers_in_order() {
    let cluster = Cluster::start_steady(3, SEVERAL);
    assert!(at_prompt(cluster.lines_address(0), "mset e 1 d 1 c 1 b 1 a 1 - 1").1);
    let dialogue = [
        ("range b d", "1) b\n2) c\n3) d"),
        ("range - a", "1) -\n2) a"),
        ("range x z", "(empty)"),
        ("range a z 1", "1) a\nMore keys may follow: raise the limit, or go on from the last key"),
        ("keyrange (b + limit 2", "1) c\n2) d"),
        ("range a", "Usage: range from to [limit]"),
        ("range a z many", "\"many\" is not a number of keys"),
    ];
    check(cluster.lines_address(0), &dialogue);
}

#[test]
fn each_server_has_one_section_under_its_node_number() {
    let mut cluster = Cluster::start_steady(3, SEVERAL);
    let ports = [0, 1, 2].map(|at| cluster.lines_address(at).port());
    let given = format!("localhost:{},localhost:{}", ports[2], ports[0]);
    let stats = || session(&["--servers", &given], "stats");
    let (said, well) = stats();
    let titles = said.lines().filter(|line| line.starts_with("Server "));
    let expected = ports.iter().zip(1..).map(|(port, node)| format!("Server {node} (Port {port})"));
    assert!(well && titles.eq(expected), "{said}");

    cluster.kill(1);
    let is_named = |(said, well): &(String, bool)| *well && said.contains("server 2 is down");
    until("the dead server is named", || Some(stats()).filter(is_named));
}

/// A server that hangs up at each request with `args`, and tells its command. It says that it has
/// port 0, as if it were behind a port mapping.
fn unreliable_server() -> (SocketAddr, Receiver<Value>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (tell, told) = channel();
    let member = |id, port| json!({"id": id, "host": "127.0.0.1", "port": port, "alive": true});
    let servers = [member(1, 0), member(2, address.port())];
    let reply = json!({"status": "success", "server_id": 1, "servers": servers});
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            for line in BufReader::new(&stream).lines().map_while(Result::ok) {
                let request: Value = serde_json::from_str(&line).unwrap();
                if request["args"].is_array() {
                    tell.send(request["command"].clone()).unwrap();
                    break;
                }
                writeln!(&stream, "{reply}").unwrap();
            }
        }
    });
    (address, told)
}

#[test]
fn a_lost_reply_repeats_a_read_but_no_push() {
    let (server, commands) = unreliable_server();
    let (said, well) = at_prompt(server, "rpush jobs a\nllen jobs\n");
    assert!(!well && said.contains("may or may not have been applied"), "{said}");
    assert_eq!(commands.try_iter().collect::<Vec<_>>(), ["rpush", "llen", "llen", "llen", "llen"]);
}

#[test]
fn behind_a_port_mapping_other_servers_are_only_named() {
    let (said, well) = at_prompt(unreliable_server().0, "keys");
    assert!(well && said.contains("Left out: server 2 may have another address"), "{said}");
}

#[test]
fn the_mixed_port_of_a_secondary_leads_to_the_primary() {
    let cluster = Cluster::start_steady(3, &["--followers=reject", "--mixed-port=true"]);
    for at in 0..3 {
        check(cluster.address(at), &[("incr n", &format!("Result: {}", at + 1))]);
    }
}

//! Nodes with all settings in environment variables, and with gRPC ports as the addresses of peers.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

fn free_port() -> u16 {
    driftless::system::ports::free_port().expect("the machine has free ports")
}

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

struct Place(PathBuf);

impl Drop for Place {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Empty while the node starts again, as a founder does that began apart from the others.
fn get(port: u16, path: &str) -> String {
    let Ok(mut stream) = TcpStream::connect(("127.0.0.1", port)) else { return String::new() };
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    let head = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
    let _ = stream.write_all(head.as_bytes());
    let mut reply = String::new();
    let _ = stream.read_to_string(&mut reply);
    reply
}

/// Starts a node with these environment variables, and waits until it is ready.
fn start(variables: &[(&str, String)]) -> Running {
    let mut command = Command::new(env!("CARGO_BIN_EXE_driftless"));
    command.env_clear().arg("serve").envs(variables.iter().cloned());
    command
        .env("DRIFTLESS_LOG_LEVEL", "off")
        .env("DRIFTLESS_LINES_PORT", "0")
        .env("DRIFTLESS_CLUSTER_PORT", "0");
    let child = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut running = Running(child);
    let mut line = String::new();
    BufReader::new(running.0.stdout.take().unwrap()).read_line(&mut line).unwrap();
    assert!(line.contains("is ready"), "{line}");
    running
}

fn place(name: &str) -> Place {
    Place(std::env::temp_dir().join(format!("driftless-{name}-{}", std::process::id())))
}

#[test]
fn nodes_find_each_other_by_their_grpc_ports() {
    // The list of peers gives the number of nodes.
    let place = place("variables");
    let grpc = [free_port(), free_port(), free_port()];
    let http = [free_port(), free_port(), free_port()];
    let place = &place;
    let node = |at: usize| {
        let others = (0..3).filter(|other| *other != at);
        let peers: Vec<_> = others.map(|other| format!("127.0.0.1:{}", grpc[other])).collect();
        start(&[
            ("NODE_NUM", (at + 1).to_string()),
            ("REPLICATION_FACTOR", "2".to_owned()),
            ("GRPC_PORT", grpc[at].to_string()),
            ("GOSSIP_PORT", free_port().to_string()),
            ("PEERS", peers.join(",")),
            ("DATA_DIR", place.0.join(format!("node{}", at + 1)).display().to_string()),
            ("DRIFTLESS_PORT", free_port().to_string()),
            ("DRIFTLESS_HTTP_PORT", http[at].to_string()),
        ])
    };
    // All nodes start together, so no port is open at their first attempts to connect.
    let _nodes: Vec<_> = std::thread::scope(|scope| {
        let starting: Vec<_> = (0..3).map(|at| scope.spawn(move || node(at))).collect();
        starting.into_iter().map(|node| node.join().unwrap()).collect()
    });
    for port in http {
        let begun = Instant::now();
        let mut said = String::new();
        while begun.elapsed() < Duration::from_secs(30) && said.matches("\"alive\"").count() < 3 {
            said = get(port, "/membership");
            std::thread::park_timeout(Duration::from_millis(20));
        }
        for (at, grpc) in (1..).zip(grpc) {
            let member = format!("\"node-{at}\":{{\"addr\":\"127.0.0.1:{grpc}\"");
            assert!(said.contains(&member), "{said}");
        }
    }
}

#[test]
fn an_interactive_start_asks_for_the_missing_settings() {
    let place = place("asked");
    let http = [free_port(), free_port(), free_port()];
    let gossip = [free_port(), free_port(), free_port()];
    let peers = gossip.map(|port| format!("127.0.0.1:{port}")).join(",");
    let node = |at: usize| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_driftless"));
        command.env_clear().args([
            "serve",
            "--interactive",
            "--log-level",
            "off",
            "--peers",
            &peers,
        ]);
        command.args([
            "--port",
            &free_port().to_string(),
            "--gossip-port",
            &gossip[at].to_string(),
        ]);
        command.args([
            "--cluster-port",
            "0",
            "--lines-port",
            "0",
            "--grpc-port",
            "0",
            "--http-port",
            &http[at].to_string(),
        ]);
        command.arg("--data-dir").arg(place.0.join(at.to_string()));
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
        // The replies of the document, after a mistake: three nodes cannot hold four copies.
        let replies = format!("{0}\n3\n4\n{0}\n3\n2\n", at + 1);
        child.stdin.take().unwrap().write_all(replies.as_bytes()).unwrap();
        let mut said = BufReader::new(child.stdout.take().unwrap());
        let running = Running(child);
        let mut text = String::new();
        let mut line = String::new();
        while said.read_line(&mut line).unwrap() > 0 && !line.contains("is ready") {
            text.push_str(&std::mem::take(&mut line));
        }
        text.push_str(&line);
        assert!(
            text.starts_with("Node number [1]: Total nodes [3]: Replication factor [3]: "),
            "{text}"
        );
        assert!(text.contains("replication-factor: 4 copies do not fit on 3 nodes"), "{text}");
        let ready = format!("driftless node {} of 3 is ready", at + 1);
        assert!(text.contains(&ready), "{text}");
        running
    };
    let _nodes: Vec<_> = (0..3).map(node).collect();
    for port in http {
        let begun = Instant::now();
        while !get(port, "/ring/status")
            .contains("\"nodes_alive\":3,\"slots\":16384,\"replication_factor\":2")
        {
            assert!(begun.elapsed() < Duration::from_secs(30), "{}", get(port, "/ring/status"));
            std::thread::park_timeout(Duration::from_millis(20));
        }
    }
}

/// Only the first node has a peer, which starts later. So the first node must repeat its attempts.
#[test]
fn a_peer_may_start_later() {
    let place = place("later");
    let grpc = free_port();
    let http = free_port();
    let node = |number: u32, grpc: u16, http: u16, peers: String| {
        start(&[
            ("NODE_NUM", number.to_string()),
            ("TOTAL_NODES", "2".to_owned()),
            ("GRPC_PORT", grpc.to_string()),
            ("GOSSIP_PORT", free_port().to_string()),
            ("PEERS", peers),
            ("DATA_DIR", place.0.join(number.to_string()).display().to_string()),
            ("DRIFTLESS_PORT", free_port().to_string()),
            ("DRIFTLESS_HTTP_PORT", http.to_string()),
        ])
    };
    let _first = node(1, free_port(), http, format!("127.0.0.1:{grpc}"));
    let _second = node(2, grpc, free_port(), String::new());
    let begun = Instant::now();
    while !get(http, "/membership").contains("\"node-2\"") {
        assert!(begun.elapsed() < Duration::from_secs(30), "the first finds the second");
        std::thread::park_timeout(Duration::from_millis(20));
    }
}

#[test]
fn nodes_and_http_may_share_a_port() {
    let place = place("one-port");
    // The default HTTP port of this node.
    let number = 613_u16;
    let port = 8_000 + number;
    let _node = start(&[
        ("NODE_NUM", number.to_string()),
        ("TOTAL_NODES", number.to_string()),
        ("PEERS", String::new()),
        ("GRPC_PORT", free_port().to_string()),
        ("GOSSIP_PORT", port.to_string()),
        ("DATA_DIR", place.0.display().to_string()),
        ("DRIFTLESS_PORT", free_port().to_string()),
    ]);
    let said = get(port, "/membership");
    assert!(said.starts_with("HTTP/1.1 200 OK") && said.contains("\"node-613\""), "{said}");
    let said = get(port, "/health/live");
    assert!(said.contains("\"status\":\"ok\""), "{said}");
    // The node closes connections of any other protocol.
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    stream.write_all(b"EHLO neither one nor the other").unwrap();
    let mut reply = Vec::new();
    let _ = stream.read_to_end(&mut reply);
    assert_eq!(reply, b"");
}

#[test]
fn variables_lose_their_cr_but_a_directory_that_has_it_stays_in_use() {
    let place = place("crlf");
    let plain = place.0.join("data");
    let with_return = place.0.join("data\r");
    let port = free_port();
    let variables = [
        ("\u{feff}DATA_DIR", with_return.display().to_string()),
        ("DRIFTLESS_CLUSTER", "shop\r".to_owned()),
        ("DRIFTLESS_PASSWORD", "secret\r".to_owned()),
        ("DRIFTLESS_REJOIN", "true\r".to_owned()),
        ("DRIFTLESS_ACCEPT_LOSS", "no\r".to_owned()),
        ("DRIFTLESS_RETENTION_S", "2h\r".to_owned()),
        ("DRIFTLESS_ADVERTISE", "localhost\r".to_owned()),
        ("DRIFTLESS_PORT", format!("{port}\r")),
        ("GOSSIP_PORT", format!("{}\r", free_port())),
        ("GRPC_PORT", "0\r".to_owned()),
        ("DRIFTLESS_HTTP_PORT", "0\r".to_owned()),
    ];
    let cli = |words: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_driftless"));
        command.env_clear().env("DRIFTLESS_URL", format!("redis://:secret@127.0.0.1:{port}\r"));
        command.arg("cli").args(words);
        String::from_utf8(command.output().unwrap().stdout).unwrap().trim().to_owned()
    };
    let node = start(&variables);
    assert_eq!(cli(&["set", "key", "new"]), "OK");
    assert!(plain.exists() && !with_return.exists());
    drop(node);

    // Earlier releases have kept the CR in the names of the directory and of the cluster.
    std::fs::rename(&plain, &with_return).unwrap();
    let node = start(&variables);
    assert_eq!(cli(&["get", "key"]), "new");
    drop(node);
    let identity = with_return.join("node.toml");
    let stored = std::fs::read_to_string(&identity).unwrap();
    std::fs::write(identity, stored.replace(r#""shop""#, r#""shop\r""#)).unwrap();
    let check = |directory: &PathBuf| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_driftless"));
        command.env_clear().envs(variables.clone()).args(["serve", "--check", "--data-dir"]);
        let output = command.arg(directory).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let said = check(&with_return);
    assert!(said.starts_with("cluster = shop\r\n"), "{said}");
    let said = check(&plain);
    assert!(said.contains("whose name ends with a CR"), "{said}");
}

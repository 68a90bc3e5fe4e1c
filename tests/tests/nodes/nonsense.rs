//! Invalid bytes on every port of a real node. They are refused in bounded memory, and other
//! clients are served meanwhile.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use driftless::link::{Admission, Hello};
use driftless::settings::{Flags, RingSummary, Settings};
use driftless_core::rng::{Rng, Seed};
use driftless_core::{EngineId, NodeId};
use driftless_sim::testing::by_volume;
use driftless_tests::cluster::{Cluster, TIMEOUT, until};
use driftless_tests::info::connect;
use driftless_tests::process::peak_bytes;
use redis::Commands as _;

/// Bytes by which the peak memory of a node may grow. A single command may have 64 MiB.
const MAX_MEMORY: u64 = 256 << 20;
/// Concurrent connections that send the same bytes, and those at full volume. Even the few would
/// pass that growth if the node reserved the greatest length for each.
const FEW_AT_ONCE: usize = 5;
const AT_ONCE: usize = 20;

/// A normal client that must not be affected.
struct Bystander {
    served: Arc<AtomicU64>,
    done: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Bystander {
    fn start(url: String) -> Self {
        let served = Arc::new(AtomicU64::new(0));
        let done = Arc::new(AtomicBool::new(false));
        let count = served.clone();
        let end = done.clone();
        let thread = std::thread::spawn(move || {
            let mut client = connect(&url).expect("the node takes connections");
            while !end.load(Ordering::Acquire) {
                let number = count.load(Ordering::Acquire);
                let key = format!("{url}:{}", number % 100);
                client.set::<_, _, ()>(&key, number).expect("a write is taken");
                let value: u64 = client.get(&key).expect("a read is answered");
                assert_eq!(value, number, "what was written is read");
                count.fetch_add(1, Ordering::AcqRel);
                std::thread::park_timeout(Duration::from_millis(20));
            }
        });
        Self { served, done, thread: Some(thread) }
    }

    /// Waits for three more writes and reads on the client's first connection.
    fn is_served(&self) {
        let goal = self.served.load(Ordering::Acquire) + 3;
        let thread = self.thread.as_ref().expect("it runs until it is stopped");
        until("others are served", || {
            assert!(!thread.is_finished(), "the bystander was interrupted");
            (self.served.load(Ordering::Acquire) >= goal).then_some(())
        });
    }

    fn stop(mut self) {
        self.done.store(true, Ordering::Release);
        let thread = self.thread.take().expect("it runs until it is stopped");
        assert!(thread.join().is_ok(), "the bystander was never interrupted");
    }
}

fn noise(length: usize, seed: u64) -> Vec<u8> {
    let mut rng = Rng::new(Seed::from_number(seed), 0);
    (0..length).map(|_| rng.bits() as u8).collect()
}

/// The `Hello` of another node in the same cluster.
fn hello(cluster: &Cluster) -> Vec<u8> {
    let identity = std::fs::read_to_string(cluster.data_dir(0).join("node.toml")).unwrap();
    let secret = identity.lines().find_map(|line| line.strip_prefix("hash-secret = "));
    let flags = Flags { total_nodes: Some(3), ..Flags::default() };
    let shared = Settings::check(&flags).expect("these settings are right").shared;
    let mut bytes = Vec::new();
    let hello = Hello {
        origin: 0,
        hash_secret: Some(secret.expect("a founder has drawn it").parse().unwrap()),
        ring: RingSummary::default(),
        admission: Admission::default(),
        node: NodeId(3),
        engine: Some(EngineId(0)),
        instance: 7,
        address: "127.0.0.1:1".parse().expect("it is an address"),
        heard_at: None,
        uptime_ms: 1,
        serving: true,
        shared,
    };
    hello.put(&mut bytes);
    bytes
}

fn nonsense(cluster: &Cluster) -> Vec<(&'static str, Vec<u8>)> {
    let after = |start: &[u8], rest: &[u8]| [start, rest].concat();
    let huge_frame = [(1_u32 << 30).to_le_bytes(), (!(1_u32 << 30)).to_le_bytes(), [7; 4]].concat();
    let hello = hello(cluster);
    vec![
        ("noise", noise(200_000, 1)),
        ("half a command", b"*3\r\n$3\r\nSET\r\n$5\r\nhe".to_vec()),
        ("a length of 1 GB", b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1073741824\r\n".to_vec()),
        ("a length of 1 GB, and 8 MB of it", {
            after(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1073741824\r\n", &vec![b'x'; 8 << 20])
        }),
        ("an incomplete command of the greatest length", {
            after(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$67000000\r\n", &vec![b'x'; 4 << 20])
        }),
        ("a million million arguments", b"*1000000000000\r\n".to_vec()),
        ("a million arguments, all but one missing", b"*1000000\r\n$3\r\nDEL\r\n".to_vec()),
        ("arrays in arrays", b"*1\r\n".repeat(100_000)),
        ("an endless line", vec![b'a'; 4 << 20]),
        ("a challenge, then noise", after(b"DRFT\x08\x80\x20\0", &noise(200_000, 3))),
        ("half a hello", hello[..hello.len() / 2].to_vec()),
        ("a hello, then noise", after(&hello, &noise(200_000, 2))),
        ("a hello, then a frame of 1 GB", after(&hello, &huge_frame)),
        ("a hello, then a command", after(&hello, b"*1\r\n$4\r\nPING\r\n")),
    ]
}

/// The first thousand lines.
fn first_lines(bytes: &[u8]) -> &[u8] {
    let lines = bytes.split_inclusive(|byte| *byte == b'\n').take(1_000);
    &bytes[..lines.map(<[u8]>::len).sum()]
}

/// Sends the same bytes on many connections, and keeps all of them open.
fn send(address: SocketAddr, bytes: &[u8]) -> Vec<TcpStream> {
    let mut streams = Vec::new();
    for _ in 0..by_volume(FEW_AT_ONCE, AT_ONCE) {
        let mut stream = TcpStream::connect(address).expect("the node takes connections");
        stream.set_write_timeout(Some(Duration::from_secs(5))).expect("a timeout can be set");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
        // The node may close the connection before all bytes are sent.
        let _ = stream.write_all(bytes);
        streams.push(stream);
    }
    streams
}

/// Reads the reply until either side closes the connection.
fn read_reply(mut stream: TcpStream) -> Vec<u8> {
    let mut reply = Vec::new();
    let _ = stream.shutdown(std::net::Shutdown::Write);
    if let Err(error) = stream.read_to_end(&mut reply) {
        let kind = error.kind();
        assert_eq!(kind, std::io::ErrorKind::ConnectionReset, "the node closes the connection");
    }
    reply
}

#[test]
fn invalid_bytes_on_any_port_are_refused_while_others_are_served() {
    let cluster = Cluster::start(3, &[]);
    let bystanders = [0, 1].map(|at| Bystander::start(cluster.url(at)));
    bystanders.iter().for_each(Bystander::is_served);
    let before = peak_bytes(cluster.process(0));
    for (what, bytes) in nonsense(&cluster) {
        // The first bytes of a reply, if there is one.
        let ports: [(SocketAddr, &[u8]); 6] = [
            (cluster.address(0), b"-"),
            (cluster.cluster_address(0), b"-"),
            (cluster.nodes_address(0), b"DRFT"),
            (cluster.lines_address(0), b"{"),
            (cluster.http_address(0), b"HTTP/1.1 4"),
            // A SETTINGS frame of HTTP/2.
            (cluster.grpc_address(0), b"\0\0"),
        ];
        for (address, complaint) in ports {
            // The port for lines replies to each line, and keeps the connection.
            let is_lines = address == cluster.lines_address(0);
            let streams = send(address, if is_lines { first_lines(&bytes) } else { &bytes });
            bystanders.iter().for_each(Bystander::is_served);
            for stream in streams {
                let reply = read_reply(stream);
                // Every listener answers the `Hello` of a node.
                let expected =
                    reply.is_empty() || reply.starts_with(complaint) || reply.starts_with(b"DRFT");
                assert!(expected, "{what}: {address} answered {reply:02x?}");
            }
        }
    }
    let peak = peak_bytes(cluster.process(0));
    assert!(peak < before + MAX_MEMORY, "{} MiB, before {} MiB", peak >> 20, before >> 20);
    bystanders.into_iter().for_each(Bystander::stop);
}

#[test]
fn invalid_datagrams_do_no_harm() {
    let cluster = Cluster::start(3, &[]);
    let bystander = Bystander::start(cluster.url(0));
    bystander.is_served();
    let before = peak_bytes(cluster.process(0));
    let socket = UdpSocket::bind("127.0.0.1:0").expect("there is a free port");
    // By default, macOS sends no datagram of more than 9 KiB.
    let longest = if cfg!(target_os = "macos") { 9_000 } else { 60_000 };
    for round in 0..200 {
        for length in [0, 1, 7, 8, 40, 1_400, longest] {
            let bytes = noise(length, round);
            socket.send_to(&bytes, cluster.nodes_address(0)).expect("a datagram can be sent");
        }
    }
    bystander.is_served();
    let peak = peak_bytes(cluster.process(0));
    assert!(peak < before + MAX_MEMORY, "{} MiB, before {} MiB", peak >> 20, before >> 20);
    bystander.stop();
}

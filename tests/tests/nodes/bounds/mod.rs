//! No single request ends a node, and a restart needs no more memory than serving. The nodes run
//! with a cap on their memory, and the requests ask for more than that.

mod commands;
mod crowds;
mod heap;
mod largest;
mod measured;
mod messages;
mod protocols;
mod requests;
mod restart;
mod transactions;

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use driftless::reply::{Reply, put_command};
use driftless_core::resp::Extent;
use driftless_tests::cluster::{Cluster, TIMEOUT, binary, until};

use crate::ulimit;

/// The memory of a node, as `ulimit -d` counts it.
const CAP: usize = 256 << 20;
/// A small bound on requests and results, which keeps the tests quick.
const BOUND: usize = 1 << 20;
/// Bytes of a large value, and how often a request names it. Together they exceed the cap.
const LARGE: usize = 600 << 10;
const REPEATS: usize = 500;
const _: () = assert!(LARGE * REPEATS > CAP);
/// The most that the kernel holds for a client that reads nothing. It counts as output.
const SEND_BUFFER: usize = 256 << 10;

/// A script that runs the program within [`CAP`].
fn capped() -> &'static Path {
    static SCRIPT: OnceLock<PathBuf> = OnceLock::new();
    SCRIPT.get_or_init(|| limited(binary(), "-d", "capped"))
}

/// Writes a script of this name that runs a program within [`CAP`], by a flag of `ulimit`.
fn limited(program: &Path, flag: &str, name: &str) -> PathBuf {
    ulimit::script(program, &format!("{flag} {}", CAP >> 10), name)
}

/// One node within [`CAP`] and [`BOUND`].
fn small_node(arguments: &[&str]) -> Cluster {
    let own = ["--max-result-bytes", &BOUND.to_string(), "--fsync", "never"];
    let cluster = Cluster::start_program(capped(), 1, &[&own, arguments].concat());
    serves(&cluster, 0);
    cluster
}

/// Waits until a node answers a read, or asks for the login.
fn serves(cluster: &Cluster, at: usize) {
    until("the node serves", || match Client::to(cluster.address(at)).call(&["EXISTS", "k"]) {
        Reply::Error(error) if !error.starts_with("NOAUTH") => None,
        _ => Some(()),
    });
}

/// A client that shows how long replies are.
struct Client {
    stream: TcpStream,
    arrived: Vec<u8>,
}

impl Client {
    fn to(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).expect("the node lives");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
        Self { stream, arrived: Vec::new() }
    }

    fn send(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).expect("the node lives");
    }

    /// The next reply, and its length.
    fn reply(&mut self) -> (Reply, usize) {
        self.reply_unless_closed().expect("the node has closed the connection")
    }

    fn reply_unless_closed(&mut self) -> Option<(Reply, usize)> {
        let mut extent = Extent::default();
        let mut chunk = [0; 16 << 10];
        while extent.advance(&self.arrived).expect("it is RESP").is_none() {
            let count = self.stream.read(&mut chunk).expect("the node answers");
            if count == 0 {
                return None;
            }
            self.arrived.extend_from_slice(&chunk[..count]);
        }
        let reply = Reply::parse(&self.arrived).expect("it is RESP").expect("it is whole");
        self.arrived.drain(..reply.1);
        Some(reply)
    }

    fn call<A: AsRef<[u8]>>(&mut self, command: &[A]) -> Reply {
        self.send(&encoded(command));
        self.reply().0
    }

    /// Runs a command that must succeed.
    fn run<A: AsRef<[u8]>>(&mut self, command: &[A]) {
        let reply = self.call(command);
        assert!(!matches!(reply, Reply::Error(_)), "{reply:?}");
    }
}

fn encoded<A: AsRef<[u8]>>(command: &[A]) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_command(&mut bytes, command);
    bytes
}

fn error(text: &str) -> Reply {
    Reply::Error(text.to_owned())
}

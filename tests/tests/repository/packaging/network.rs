//! A node starts in the networks that containers have.
#![cfg_attr(target_os = "macos", allow(unused, reason = "the first test is for Linux"))]

use std::fs;
use std::io::Read as _;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};

use driftless::net;
use driftless_tests::cluster::{binary, free_port, until};
use driftless_tests::http::is_ready;
use driftless_tests::running::Running;

/// A process of `driftless serve` with an HTTP port.
struct Node {
    process: Running,
    http: u16,
}

impl Node {
    fn start(name: &str, arguments: &[&str]) -> Self {
        let data = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        let _ = fs::remove_dir_all(&data);
        let http = free_port();
        let mut serve = Command::new(binary());
        serve.args(["serve", "--cluster-port", "0", "--lines-port", "0", "--data-dir"]).arg(data);
        serve.args(["--port", &free_port().to_string(), "--http-port", &http.to_string()]);
        serve.args(arguments).stdout(Stdio::null()).stderr(Stdio::null());
        Self { process: Running::start(&mut serve), http }
    }

    fn wait_until_ready(&mut self, host: &str) {
        let address = SocketAddr::new(host.parse().unwrap(), self.http);
        until("the node is ready", || {
            assert_eq!(self.process.try_wait().unwrap(), None, "the node has ended");
            is_ready(address).then_some(())
        });
    }
}

/// On macOS, a connection keeps no listener from its port.
#[cfg(target_os = "linux")]
#[test]
fn a_listener_opens_once_another_program_has_freed_its_port() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut holder = TcpStream::connect(server.local_addr().unwrap()).unwrap();
    let held = holder.local_addr().unwrap();
    let grpc = held.port().to_string();
    let gossip = free_port().to_string();
    let mut node = Node::start("held-port", &["--grpc-port", &grpc, "--gossip-port", &gossip]);
    node.wait_until_ready("127.0.0.1");
    assert!(TcpStream::connect(held).is_err(), "the port is still held");
    // The side that closes first keeps its port for a minute.
    drop(server.accept().unwrap());
    assert_eq!(holder.read(&mut [0]).unwrap(), 0);
    drop(holder);
    until("the port is open", || TcpStream::connect(held).ok());
}

#[test]
fn connections_of_a_node_keep_no_other_node_from_its_port() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        // A connection of another program may happen to have the same port, so try some.
        let mut bound = 0;
        for _ in 0..5 {
            let link = net::dial(server.local_addr().unwrap()).await.unwrap();
            bound += u8::from(net::bind_ports(link.local_addr().unwrap(), 1).await.is_ok());
        }
        assert!(bound > 0);
        let listened = net::bind_listener(server.local_addr().unwrap()).await;
        assert!(listened.is_err(), "the port of a listener is no matter of chance");
    });
}

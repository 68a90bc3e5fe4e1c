//! The process of a node: its log, its open files, its signals and the modes of its files.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use driftless_tests::cluster::{Cluster, binary, free_port, until};
use driftless_tests::http::request;
use driftless_tests::running::Running;
use rustix::process::{Pid, Signal, kill_process};

use crate::connections::client::Client;
use crate::ulimit;

/// A lone node whose log goes where the test wants it.
struct Node {
    process: Running,
    directory: PathBuf,
    redis: SocketAddr,
    http: SocketAddr,
}

impl Node {
    fn start(arguments: &[&str], log: impl Fn() -> Stdio) -> Self {
        let [redis, http] = [(); 2].map(|()| SocketAddr::from((Ipv4Addr::LOCALHOST, free_port())));
        let name = format!("driftless-process-{}-{}", std::process::id(), redis.port());
        let directory = std::env::temp_dir().join(name);
        let mut command = Command::new(binary());
        command.args(["serve", "--cluster-port=0", "--lines-port=0", "--grpc-port=0"]);
        for (flag, port) in [("port", redis.port()), ("http-port", http.port())] {
            command.arg(format!("--{flag}={port}"));
        }
        command.arg(format!("--gossip-port={}", free_port())).args(arguments);
        command.arg("--data-dir").arg(&directory).stdin(Stdio::null()).stdout(log()).stderr(log());
        Self { process: Running::start(&mut command), directory, redis, http }
    }

    fn lost_lines(&self) -> u64 {
        metric(self.http, &[("authorization", "Bearer right")], "driftless_log_lines_lost_total")
    }

    /// Sends SIGTERM, and returns the exit code.
    fn stop(&mut self) -> Option<i32> {
        self.process.signal(Signal::TERM);
        self.process.await_end().code()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.process.end();
        let _ = fs::remove_dir_all(&self.directory);
    }
}

fn signal(process: u32, signal: Signal) {
    let process = Pid::from_raw(process.cast_signed()).expect("a process has a number");
    kill_process(process, signal).expect("a child can be signalled");
}

fn metric(http: SocketAddr, headers: &[(&str, &str)], name: &str) -> u64 {
    let page = request(http, "GET", "/metrics", headers, b"");
    let text = String::from_utf8(page.body).expect("metrics are text");
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.unwrap_or_else(|| panic!("{name} is not in {text}"))
}

/// Makes the node log a line for each of `count` wrong logins, and then serve a write.
fn log_lines(node: &Node, count: usize) {
    let mut client = Client::connect(node.redis);
    client.send_bytes(&b"AUTH wrong\r\n".repeat(count));
    assert!((0..count).all(|_| client.read().starts_with("WRONGPASS")));
    assert_eq!([client.ask("AUTH right"), client.ask("SET k v")], ["OK", "OK"]);
}

/// A file that takes no bytes. macOS has no device that is always full.
fn full_disk() -> Stdio {
    let file =
        if cfg!(target_os = "linux") { File::create("/dev/full") } else { File::open("/dev/null") };
    file.expect("the system has this device").into()
}

#[test]
fn a_node_serves_and_stops_whatever_happens_to_its_log() {
    // Only lines for debugging can fill a pipe, because other repeats are left out.
    let arguments = ["--password", "right", "--log-level", "info,driftless::events=debug"];
    let mut closed_pipe = Node::start(&arguments, Stdio::piped);
    closed_pipe.process.stdout = None;
    closed_pipe.process.stderr = None;
    for mut node in [Node::start(&arguments, full_disk), closed_pipe] {
        log_lines(&node, 3);
        until("the lines are counted", || (node.lost_lines() >= 3).then_some(()));
        assert_eq!(node.stop(), Some(0));
    }

    let mut unread = Node::start(&arguments, Stdio::piped);
    log_lines(&unread, 2_000);
    assert_eq!(unread.stop(), Some(0), "the pipe is full");

    let mut late = Node::start(&arguments, Stdio::piped);
    while {
        log_lines(&late, 5_000);
        late.lost_lines() == 0
    } {}
    let log = BufReader::new(late.process.stderr.take().expect("it is a pipe"));
    let notice = log.lines().map_while(Result::ok).find(|line| line.contains("has lost lines"));
    assert!(notice.is_some_and(|line| line.contains(" lines=")));
}

#[test]
fn clients_of_all_listeners_leave_files_for_the_disk_and_for_other_nodes() {
    const FILES: u64 = 200;
    let program = ulimit::script(binary(), &format!("-n {FILES}"), "few-files");
    let mut cluster = Cluster::start_program(&program, 1, &[]);
    let mut writer = Client::connect(cluster.address(0));
    assert_eq!(writer.ask("SET k v"), "OK");
    let listeners = [cluster.address(0), cluster.cluster_address(0), cluster.lines_address(0)];
    let listeners = listeners.into_iter().cycle().take(FILES as usize + 50);
    let mut idle: Vec<_> = listeners.map(Client::connect).collect();
    let refused = || metric(cluster.http_address(0), &[], "driftless_connections_refused_total");
    until("some are refused, while HTTP is served", || (refused() >= 100).then_some(()));
    // A connection that has ended meanwhile leaves its file to a later one.
    until("a client hears why", || {
        idle.push(Client::connect(cluster.address(0)));
        let reply = idle.last_mut()?.ask("PING");
        (reply == "ERR max number of clients reached").then_some(())
    });

    let files = || fs::read_dir(cluster.data_dir(0).join("engine-0")).expect("it exists");
    let newest = || files().flatten().map(|file| file.file_name()).collect::<Vec<_>>();
    let before = newest();
    let write = format!("SET k {}", "v".repeat(4 << 20));
    while newest() == before {
        assert_eq!(writer.ask(&write), "OK");
    }
    assert_eq!(writer.ask("SET k v"), "OK");
    let second = cluster.join(&[]);
    let mut reader = Client::connect(cluster.address(second));
    until("a new node serves the key", || (reader.ask("GET k") == "v").then_some(()));
}

#[test]
fn only_signals_to_stop_end_a_node() {
    let mut node = Node::start(&[], Stdio::null);
    let mut client = Client::connect(node.redis);
    for harmless in [Signal::HUP, Signal::USR1, Signal::USR2, Signal::PIPE, Signal::XFSZ] {
        signal(node.process.id(), harmless);
        assert_eq!(client.ask("SET k v"), "OK", "after {harmless:?}");
    }
    assert_eq!(node.stop(), Some(0));
}

/// Without a handler, the signal would kill the node, and process 1 would lose it.
#[test]
fn a_node_that_still_waits_for_its_cluster_handles_a_signal_to_stop() {
    let peer = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("the machine has free ports");
    let address = peer.local_addr().expect("it is bound").to_string();
    let mut node = Node::start(&["--peers", &address], Stdio::null);
    let _unanswered = peer.accept().expect("the node asks its peer");
    assert_eq!(node.stop(), Some(0));
}

fn assert_private(path: &Path) -> usize {
    let mode = fs::metadata(path).expect("it exists").permissions().mode() & 0o777;
    assert_eq!(mode, if path.is_dir() { 0o700 } else { 0o600 }, "{}", path.display());
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    1 + entries.map(|entry| assert_private(&entry.path())).sum::<usize>()
}

#[test]
fn only_the_owner_can_read_data_and_backups() {
    let mut node = Node::start(&[], Stdio::null);
    assert_eq!(Client::connect(node.redis).ask("SET k v"), "OK");
    let backup = node.directory.join("backup.txt");
    fs::write(&backup, "an older backup that all may read").expect("it can be written");
    let mut save = Command::new(binary());
    save.args(["cli", "-p", &node.redis.port().to_string(), "--save"]).arg(&backup);
    assert!(save.output().expect("the client starts").status.success());
    assert_eq!(node.stop(), Some(0));
    assert!(assert_private(&node.directory) >= 6, "a lock, an identity, a log and the backup");
}

//! A client with small requests, which its node must serve whatever the others do.

use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, PATIENCE};
use driftless_tests::http::Kept;
use redis::{Connection, RedisResult, cmd};

/// Its keyspaces: one with consensus, and an eventual one.
const KEYSPACES: [u8; 2] = [1, 3];
const PAUSE: Duration = Duration::from_millis(100);
/// The longest time for a command and its retries. It allows for elections on a busy machine.
const LONGEST_WAIT: Duration = Duration::from_secs(20);

/// A running client.
pub(super) struct Modest {
    stop: Sender<()>,
    thread: JoinHandle<Result<Served, String>>,
}

/// What a client has seen.
#[derive(Default)]
pub(super) struct Served {
    /// The keyspace and the key of each acknowledged write. Its value is the key.
    pub(super) written: Vec<(u8, String)>,
    pub(super) longest_wait: Duration,
}

impl Modest {
    pub(super) fn start(cluster: &Cluster, at: usize) -> Self {
        let (url, http, (stop, stopped)) = (cluster.url(at), cluster.http_address(at), channel());
        let failure = move |cause| format!("the modest client of node {}: {cause}", at + 1);
        Self { stop, thread: thread::spawn(move || work(&url, http, &stopped).map_err(failure)) }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.thread.is_finished()
    }

    pub(super) fn finish(self) -> Result<Served, String> {
        drop(self.stop);
        self.thread.join().expect("a client does not panic")
    }
}

impl Served {
    /// Checks that a node has each acknowledged write. An eventual replica may have to catch up.
    pub(super) fn check(&self, url: &str) -> Result<(), String> {
        for keyspace in KEYSPACES {
            let mut connection = retry(PATIENCE, || connect(url, keyspace))?;
            let begun = Instant::now();
            for (_, key) in self.written.iter().filter(|(own, _)| *own == keyspace) {
                while retry(PATIENCE, || get(key, &mut connection))?.as_ref() != Some(key) {
                    if keyspace == KEYSPACES[0] || begun.elapsed() > PATIENCE {
                        return Err(format!("the write of {key} in keyspace {keyspace} is lost"));
                    }
                    thread::park_timeout(PAUSE);
                }
            }
        }
        Ok(())
    }
}

fn work(url: &str, http: SocketAddr, stopped: &Receiver<()>) -> Result<Served, String> {
    let [first, second] = KEYSPACES.map(|keyspace| retry(PATIENCE, || connect(url, keyspace)));
    let (mut connections, mut served) = ([first?, second?], Served::default());
    while stopped.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
        for (keyspace, connection) in KEYSPACES.into_iter().zip(&mut connections) {
            let (key, begun) = (format!("{http}:{}", served.written.len()), Instant::now());
            let failure = |name, cause| format!("{name} in keyspace {keyspace}: {cause}");
            let is_written = retry(LONGEST_WAIT, || set(&key, connection));
            let is_written = is_written.map_err(|cause| failure("SET", cause))?;
            let value = retry(LONGEST_WAIT, || get(&key, connection));
            let value = value.map_err(|cause| failure("GET", cause))?;
            if is_written && value.as_ref() != Some(&key) {
                return Err(failure("GET", format!("it misses the write of {key}")));
            }
            served.written.extend(is_written.then_some((keyspace, key)));
            served.longest_wait = served.longest_wait.max(begun.elapsed());
        }
        retry(LONGEST_WAIT, || cmd("PING").exec(&mut connect(url, 0)?))
            .map_err(|cause| format!("a new connection: {cause}"))?;
        let health = Kept::connect(http).and_then(|mut it| it.ask("GET", "/health/live", &[], b""));
        match health.map(|response| response.status) {
            Ok(200) => {}
            other => return Err(format!("the health check: {other:?}")),
        }
    }
    Ok(served)
}

/// Returns false if the keys have filled a node.
fn set(key: &str, connection: &mut Connection) -> RedisResult<bool> {
    match cmd("SET").arg(key).arg(key).exec(connection) {
        Err(error) if error.code() == Some("OOM") => Ok(false),
        outcome => outcome.map(|()| true),
    }
}

fn get(key: &str, connection: &mut Connection) -> RedisResult<Option<String>> {
    cmd("GET").arg(key).query(connection)
}

pub(super) fn connect(url: &str, keyspace: u8) -> RedisResult<Connection> {
    let mut connection = redis::Client::open(url)?.get_connection_with_timeout(LONGEST_WAIT)?;
    connection.set_read_timeout(Some(LONGEST_WAIT))?;
    cmd("SELECT").arg(keyspace).exec(&mut connection).map(|()| connection)
}

/// Repeats an attempt while it gets error replies. A closed or silent connection fails at once.
pub(super) fn retry<T>(
    most: Duration,
    mut attempt: impl FnMut() -> RedisResult<T>,
) -> Result<T, String> {
    let begun = Instant::now();
    loop {
        match attempt() {
            Ok(value) => return Ok(value),
            Err(error) if error.is_timeout() => {
                return Err(format!("no reply in {LONGEST_WAIT:?}"));
            }
            Err(error) if error.is_io_error() || begun.elapsed() > most => {
                return Err(error.to_string());
            }
            Err(_) => thread::park_timeout(PAUSE),
        }
    }
}

//! Clients with small requests, which their nodes must serve whatever the others do. They repeat
//! a request that gets an error, so an overloaded node shows in their waits.
//!
//! Verdict: each acknowledged write is there.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use driftless_tests::http::Kept;
use redis::{Connection, RedisResult, cmd};

use super::{Client, Reply, Workload};
use crate::harness::lock;
use crate::table::pause;

const PAUSE: Duration = Duration::from_millis(100);
/// The longest time for a command and its retries. It allows for elections on a busy machine.
const LONGEST_WAIT: Duration = Duration::from_secs(20);

pub(crate) struct Modest {
    keyspace: u8,
    is_eventual: bool,
    /// The node and the key of each acknowledged write. Its value is the key.
    written: Mutex<Vec<(usize, String)>>,
}

impl Modest {
    pub(crate) fn new(keyspace: u8, is_eventual: bool) -> Self {
        Self { keyspace, is_eventual, written: Mutex::default() }
    }

    fn write_and_read(&self, client: &mut Client<'_>) -> Reply {
        let key = format!("{}:{}", client.number, lock(&self.written).len());
        let is_written = patiently(client, "SET", |connection| set(&key, connection))?;
        lock(&self.written).extend(is_written.then(|| (client.number, key.clone())));
        let value: Option<String> = patiently(client, "GET", |it| cmd("GET").arg(&key).query(it))?;
        if is_written && value.as_ref() != Some(&key) {
            client.harm(format!("GET misses the write of {key}"));
        }
        Ok(())
    }
}

impl Workload for Modest {
    fn is_eventual(&self) -> bool {
        self.is_eventual
    }

    fn keyspace(&self) -> u8 {
        self.keyspace
    }

    fn run(&self, _role: usize, client: &mut Client<'_>) {
        let url = format!("redis://{}/", client.address());
        let http = client.listeners().http;
        client.repeat(|client| {
            pause(PAUSE);
            self.write_and_read(client)?;
            patiently(client, "a new connection", |_| ping(&url))?;
            let health = client.call("the health check", |_| {
                Ok(Kept::connect(http)?.ask("GET", "/health/live", &[], b"")?.status)
            })?;
            if health != 200 {
                client.harm(format!("the health check returns {health}"));
            }
            Ok(())
        });
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        let written = lock(&self.written);
        if written.is_empty() {
            judges[0].harm("no write was acknowledged");
        }
        for (at, judge) in judges.iter_mut().enumerate() {
            // A full eventual replica takes no writes from its peers.
            let own = written.iter().filter(|(node, _)| *node == at || !self.is_eventual);
            let keys: Vec<_> = own.map(|(_, key)| key).collect();
            for keys in keys.chunks(50) {
                judge.verify(|judge| {
                    let values: Vec<Option<String>> =
                        patiently(judge, "MGET", |it| cmd("MGET").arg(keys).query(it))?;
                    let lost = keys.iter().zip(values).find(|(key, it)| it.as_ref() != Some(**key));
                    Ok(lost.map(|(key, _)| format!("the write of {key} is lost")))
                })?;
            }
        }
        Ok(())
    }
}

/// Makes a request, whose wait includes its retries.
fn patiently<T>(
    client: &mut Client<'_>,
    name: &str,
    mut request: impl FnMut(&mut Connection) -> RedisResult<T>,
) -> Reply<T> {
    client.call(name, |connection| {
        connection.set_read_timeout(Some(LONGEST_WAIT))?;
        retry(LONGEST_WAIT, || request(connection))
    })
}

fn ping(url: &str) -> RedisResult<()> {
    let mut connection = redis::Client::open(url)?.get_connection_with_timeout(LONGEST_WAIT)?;
    connection.set_read_timeout(Some(LONGEST_WAIT))?;
    cmd("PING").exec(&mut connection)
}

/// Returns false if the keys have filled a node.
fn set(key: &str, connection: &mut Connection) -> RedisResult<bool> {
    match cmd("SET").arg(key).arg(key).exec(connection) {
        Err(error) if error.code() == Some("OOM") => Ok(false),
        outcome => outcome.map(|()| true),
    }
}

/// Repeats an attempt while it gets error replies. A closed or silent connection fails at once.
pub(super) fn retry<T>(
    max: Duration,
    mut attempt: impl FnMut() -> RedisResult<T>,
) -> RedisResult<T> {
    let begun = Instant::now();
    loop {
        match attempt() {
            Err(error) if !error.is_io_error() && begun.elapsed() < max => pause(PAUSE),
            outcome => return outcome,
        }
    }
}

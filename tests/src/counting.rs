//! Clients that count with INCR. Each reply shows whether a write was lost or applied twice.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use redis::{ConnectionLike, RedisResult, cmd};

use crate::cluster::until;
use crate::info::connect;

/// Counters of each client: enough to reach all partitions.
const KEYS: u64 = 64;
/// The pause after an error.
const PAUSE: Duration = Duration::from_millis(20);

/// A running client.
#[derive(Debug)]
pub struct Counting {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<Counted>>,
}

#[derive(Debug, Default)]
struct Shared {
    done: AtomicBool,
    replied: AtomicU64,
}

/// The record of a client.
#[derive(Debug, Default)]
pub struct Counted {
    /// Commands with a number as their reply.
    pub replied: u64,
    /// The errors of all others.
    pub errors: Vec<String>,
    /// Answers with an impossible number.
    pub wrong: u64,
    /// The longest wait for a reply.
    pub longest: Duration,
}

impl Counting {
    /// Starts a plain client at one node. Its keys begin with `name`.
    pub fn plain(name: &'static str, url: String) -> Self {
        Self::start(name, move || connect(&url))
    }

    /// Starts a client that gets its connections from `open`.
    pub fn start<C: ConnectionLike>(
        name: &'static str,
        open: impl Fn() -> RedisResult<C> + Send + 'static,
    ) -> Self {
        let shared = Arc::new(Shared::default());
        let own = shared.clone();
        Self { shared, thread: Some(std::thread::spawn(move || count(name, open, &own))) }
    }

    /// Waits until the client has raised, and so checked, each of its counters once more.
    pub fn progress(&self) {
        let replied = || self.shared.replied.load(Ordering::Acquire);
        let goal = replied() + KEYS;
        until("the client counts", || (replied() > goal).then_some(()));
    }

    /// Stops the client, after it has checked each counter.
    pub fn stop(mut self) -> Counted {
        self.progress();
        self.shared.done.store(true, Ordering::Release);
        self.thread.take().expect("it runs until now").join().expect("no client panics")
    }
}

impl Drop for Counting {
    fn drop(&mut self) {
        self.shared.done.store(true, Ordering::Release);
    }
}

fn count<C: ConnectionLike>(
    name: &str,
    open: impl Fn() -> RedisResult<C>,
    shared: &Shared,
) -> Counted {
    let mut counted = Counted::default();
    let mut kept = None;
    // The last reply of each counter, and the highest value that it can have.
    let mut bounds = [(0_u64, 0_u64); KEYS as usize];
    while !shared.done.load(Ordering::Acquire) {
        let key = counted.replied % KEYS;
        let begun = Instant::now();
        let (last, max) = &mut bounds[key as usize];
        let reply = kept.take().map_or_else(&open, Ok).and_then(|mut connection| {
            let reply = cmd("INCR").arg(format!("{name}:{key}")).query::<u64>(&mut connection);
            // Only this error promises that the write has no effect, now or later.
            *max += u64::from(!reply.as_ref().is_err_and(|it| it.code() == Some("TRYAGAIN")));
            Ok((reply?, connection))
        });
        counted.longest = counted.longest.max(begun.elapsed());
        match reply {
            Ok((value, connection)) => {
                counted.wrong += u64::from(value <= *last || value > *max);
                *last = value;
                kept = Some(connection);
                counted.replied += 1;
                shared.replied.store(counted.replied, Ordering::Release);
            }
            Err(error) => {
                counted.errors.push(error.to_string());
                std::thread::park_timeout(PAUSE);
            }
        }
    }
    counted
}

/// Writes keys for [`missing`]. Their number is a multiple of 100.
pub fn fill(url: &str, keys: u64) {
    let mut connection = connect(url).expect("the node takes connections");
    for first in (0..keys).step_by(100) {
        let pairs: Vec<_> = (first..first + 100).map(|key| (key, key)).collect();
        until("keys are written", || cmd("MSET").arg(&pairs).exec(&mut connection).ok());
    }
}

/// The number of keys of [`fill`] that do not have their value.
pub fn missing(url: &str, keys: u64) -> usize {
    let mut connection = connect(url).expect("the node takes connections");
    let of_hundred = |first| {
        let keys: Vec<u64> = (first..first + 100).collect();
        let values: Vec<Option<u64>> =
            until("keys are read", || cmd("MGET").arg(&keys).query(&mut connection).ok());
        keys.into_iter().zip(values).filter(|(key, value)| *value != Some(*key)).count()
    };
    (0..keys).step_by(100).map(of_hundred).sum()
}

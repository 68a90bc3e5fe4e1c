//! A neighbour: a Redis at 90 % of its memory, whose client keeps overwriting values.
//!
//! One list takes a fifth of the limit. Strings have from 100 bytes to a hundredth of the limit.
//!
//! Verdict: it has evicted no key, and its client has got no error.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{JoinHandle, spawn};
use std::time::{Duration, Instant};

use driftless_core::rng::{Rng, Seed};
use driftless_tests::info::{Info, connect};
use redis::{Connection, RedisResult, cmd, pipe};

use crate::Failure;
use crate::redis_server::RedisServer;

const LIST: &str = "backlog";
const ELEMENT_BYTES: usize = 1_000;
/// The bytes of one pipeline of the fill.
const FILL_BYTES: usize = 100_000;
/// Pause between two writes of the client.
const PAUSE: Duration = Duration::from_millis(10);
/// On average, a write has at most this share of the limit: 2.5 MB/s of 500 MB.
const SHARE: usize = 20_000;

pub(super) struct FullSource {
    url: String,
    writer: Option<Writer>,
}

struct Writer {
    /// The thread ends when this is dropped.
    running: Sender<()>,
    /// It returns the time that each write has taken.
    thread: JoinHandle<RedisResult<Vec<Duration>>>,
}

/// Writes values that do not compress.
struct Values {
    connection: Connection,
    rng: Rng,
    noise: Vec<u8>,
    /// The length of each string, by the number in its name.
    lengths: Vec<usize>,
    /// The bytes by which the overwrites are ahead of their rate.
    ahead: usize,
}

impl FullSource {
    /// Fills a server, limits its memory to this many bytes, and starts its client.
    pub(super) fn start(server: &RedisServer, limit: usize) -> Result<Self, Failure> {
        let url = format!("redis://{}/", server.address());
        let mut values = Values::new(&url, limit / 50)?;
        (0..limit / 5 / FILL_BYTES).try_for_each(|_| values.add_elements())?;
        let shares = [(limit / 100, 40), (100_000, 60), (10_000, 75), (1_000, 87), (100, 90)];
        for (length, percent) in shares {
            while Info::ask(&url)?.number("used_memory") < (limit / 100 * percent) as u64 {
                values.add_strings(length)?;
            }
        }
        for setting in [["maxmemory-policy", "allkeys-lru"], ["maxmemory", &limit.to_string()]] {
            cmd("CONFIG").arg("SET").arg(&setting).exec(&mut values.connection)?;
        }
        let (running, stop) = channel();
        let thread = spawn(move || {
            let goes_on = || stop.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout);
            std::iter::from_fn(|| goes_on().then(|| values.overwrite(limit / SHARE))).collect()
        });
        Ok(Self { url, writer: Some(Writer { running, thread }) })
    }

    /// Fails if the client has got an error.
    pub(super) fn stop_writer(&mut self) -> Result<(), Failure> {
        let Writer { running, thread } = self.writer.take().expect("it stops once");
        drop(running);
        let waits = thread.join().map_err(|_| "the client of the source has failed")??;
        let longest = waits.iter().max().ok_or("the source has taken no write")?.as_millis();
        println!("  the source took {} overwrites, longest wait {longest} ms", waits.len());
        Ok(())
    }

    pub(super) fn check_unharmed(&self) -> Result<(), Failure> {
        match Info::ask(&self.url)?.number("evicted_keys") {
            0 => Ok(()),
            count => Err(format!("the source has evicted {count} keys").into()),
        }
    }
}

impl Values {
    fn new(url: &str, noise_bytes: usize) -> RedisResult<Self> {
        let connection = connect(url)?;
        let mut rng = Rng::new(Seed::from_number(1), 0);
        // The end of a child process can interrupt a read that has a timeout.
        connection.set_read_timeout(None)?;
        let noise = (0..noise_bytes / 8).flat_map(|_| rng.bits().to_le_bytes()).collect();
        Ok(Self { connection, rng, noise, lengths: Vec::new(), ahead: 0 })
    }

    fn add_elements(&mut self) -> RedisResult<()> {
        let elements: Vec<_> = self.draw(FILL_BYTES).chunks(ELEMENT_BYTES).collect();
        cmd("RPUSH").arg(LIST).arg(elements).exec(&mut self.connection)
    }

    fn add_strings(&mut self, length: usize) -> RedisResult<()> {
        let mut all = pipe();
        for _ in 0..FILL_BYTES.div_ceil(length) {
            all.set(format!("value:{}", self.lengths.len()), self.draw(length));
            self.lengths.push(length);
        }
        all.exec(&mut self.connection)
    }

    /// Replaces a string and an element. The long strings come first, and it favours those as far
    /// as its rate allows.
    fn overwrite(&mut self, mean_bytes: usize) -> RedisResult<Duration> {
        let last = self.lengths.len() as u64 - 1;
        let shift = self.rng.up_to(12);
        let at = if self.ahead == 0 {
            self.rng.up_to(last >> shift)
        } else {
            self.rng.between(last / 2, last)
        };
        let at = at as usize;
        let mut all = pipe();
        self.ahead = (self.ahead + self.lengths[at]).saturating_sub(mean_bytes);
        all.set(format!("value:{at}"), self.draw(self.lengths[at]));
        all.lset(LIST, 0, self.draw(ELEMENT_BYTES));
        let begun = Instant::now();
        all.exec(&mut self.connection).map(|()| begun.elapsed())
    }

    fn draw(&mut self, length: usize) -> &[u8] {
        let start = self.rng.up_to((self.noise.len() - length) as u64) as usize;
        &self.noise[start..start + length]
    }
}

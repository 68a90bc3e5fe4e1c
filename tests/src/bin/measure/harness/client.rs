//! A client of one node. Every error passes through it, so no workload can overlook one.

use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use driftless_core::rng::{Rng, Seed};
use driftless_tests::cluster::TIMEOUT;
use redis::{
    Connection, ConnectionLike as _, FromRedisValue, Pipeline, RedisError, RedisResult,
    ToRedisArgs, Value, cmd,
};

use super::excuses::Excuse;
use super::lock;
use super::round::{Listeners, Round, Server};
use super::tally::Tally;
use crate::table::pause;

/// The keyspace that is eventual, in configurations that have one.
pub(super) const EVENTUAL_KEYSPACE: u8 = 1;
/// The errors which promise that a command has no effect, now or later.
const REFUSALS: [&str; 6] = ["TRYAGAIN", "CLUSTERDOWN", "NORETRY", "LOADING", "EXECABORT", "OOM"];
/// The name of the pipeline that reads a key and then writes it.
pub(super) const READ_BETWEEN_WRITES: &str = "INCR, GET, INCR";
/// The pause after an error, and between two looks at a state.
pub(super) const RETRY: Duration = Duration::from_millis(50);

/// A request without a proper reply. The client has judged it already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failed {
    Refused,
    Unknown,
}

pub(super) type Reply<T = ()> = Result<T, Failed>;

/// Where a client sits, and where it reports.
pub(super) struct Seat<'r> {
    pub(super) node: usize,
    pub(super) server: Arc<Server>,
    pub(super) round: &'r Round,
    pub(super) tally: &'r Mutex<Tally>,
    pub(super) is_eventual: bool,
    pub(super) is_slow: bool,
    pub(super) keyspace: u8,
    /// The mean pause between two operations.
    pub(super) pause: Duration,
    /// The operations that the client has begun.
    pub(super) attempts: AtomicU64,
}

pub(crate) struct Client<'r> {
    /// Counts the clients of a workload from 0.
    pub(super) number: usize,
    seat: &'r Seat<'r>,
    rng: Rng,
    connection: Option<Connection>,
    /// That of the node when the connection was made.
    incarnation: Option<u64>,
    protocol: u8,
}

impl<'r> Client<'r> {
    pub(super) fn new(number: usize, seat: &'r Seat<'r>, seed: u64) -> Self {
        let rng = Rng::new(Seed::from_number(seed), number as u64);
        Self { number, seat, rng, connection: None, incarnation: None, protocol: 2 }
    }

    /// Repeats an operation until the round ends, except while the node is down.
    pub(super) fn repeat(&mut self, mut operation: impl FnMut(&mut Self) -> Reply) {
        self.assist(|client| operation(client).map(|()| client.count(1)));
    }

    /// Like [`Client::repeat`], but a success does not count as an operation by itself.
    pub(super) fn assist(&mut self, mut work: impl FnMut(&mut Self) -> Reply) {
        while !self.round().is_over() {
            let serves = self.seat.server.incarnation().is_some();
            self.seat.attempts.fetch_add(u64::from(serves), Ordering::SeqCst);
            if !serves || work(self).is_err() {
                pause(RETRY);
            }
            pause(self.seat.pause * self.draw(200) as u32 / 100);
        }
    }

    /// Sends one command.
    pub(super) fn ask<T: FromRedisValue>(
        &mut self,
        name: &str,
        words: impl ToRedisArgs,
    ) -> Reply<T> {
        self.call(name, |connection| cmd(name).arg(words).query(connection))
    }

    /// Sends a pipeline or a transaction.
    pub(super) fn send<T: FromRedisValue>(&mut self, name: &str, all: &Pipeline) -> Reply<T> {
        if !all.is_transaction() {
            // One refusal says nothing about the other commands of a pipeline.
            return self.call(name, |connection| all.query(connection)).or(Err(Failed::Unknown));
        }
        // `query` would lose the text of an error that EXEC itself returns.
        self.call(name, |connection| {
            let replies =
                connection.req_packed_commands(&all.get_packed_pipeline(), 0, all.len() + 2)?;
            let last = replies.into_iter().try_fold(Value::Nil, |_, it| it.extract_error())?;
            Ok(T::from_redis_value(last)?)
        })
    }

    /// Uses the connection. It is made on demand, and dropped after an error.
    pub(super) fn call<T>(
        &mut self,
        name: &str,
        request: impl FnOnce(&mut Connection) -> RedisResult<T>,
    ) -> Reply<T> {
        let mut connection = self.connection.take().map_or_else(|| self.connect(), Ok)?;
        let begun = Instant::now();
        let reply = request(&mut connection);
        lock(self.seat.tally).add_wait(begun.elapsed());
        let reply = reply.map_err(|error| self.judge(name, begun, &error))?;
        self.connection = Some(connection);
        Ok(reply)
    }

    /// Reports what `look` finds wrong. Eventual keys get time to converge first.
    pub(super) fn verify(
        &mut self,
        mut look: impl FnMut(&mut Self) -> Reply<Option<String>>,
    ) -> Reply {
        let begun = Instant::now();
        while let Some(wrong) = look(self)? {
            if !self.seat.is_eventual || begun.elapsed() > TIMEOUT || self.is_harmed() {
                self.harm(wrong);
                break;
            }
            pause(5 * RETRY);
        }
        Ok(())
    }

    pub(super) fn count(&self, operations: u64) {
        lock(self.seat.tally).operations += operations;
    }

    /// Counts an attempt of a client that uses neither [`Client::repeat`] nor [`Client::assist`].
    pub(super) fn count_attempt(&self) {
        self.seat.attempts.fetch_add(1, Ordering::SeqCst);
    }

    pub(super) fn harm(&self, text: impl Display) {
        lock(self.seat.tally).add_harm(format!("at node {}: {text}", self.seat.node + 1));
    }

    pub(super) fn excuse(&self, excuse: Excuse) {
        *lock(self.seat.tally).excused.entry(excuse).or_default() += 1;
    }

    /// A random number below `count`.
    pub(super) fn draw(&mut self, count: usize) -> usize {
        self.rng.up_to(count as u64 - 1) as usize
    }

    pub(super) fn use_resp3(&mut self) {
        self.protocol = 3;
        self.connection = None;
    }

    pub(super) fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.listeners().redis
    }

    pub(super) fn listeners(&self) -> &'r Listeners {
        &self.seat.server.listeners
    }

    pub(super) fn round(&self) -> &'r Round {
        self.seat.round
    }

    fn is_harmed(&self) -> bool {
        lock(self.seat.tally).is_harmed()
    }

    fn connect(&mut self) -> Reply<Connection> {
        self.incarnation = Some(self.seat.server.incarnation().ok_or(Failed::Refused)?);
        let keyspace = self.seat.keyspace;
        let url = format!("redis://{}/{keyspace}?protocol={}", self.address(), self.protocol);
        let made = redis::Client::open(url).and_then(|client| {
            let connection = client.get_connection_with_timeout(TIMEOUT)?;
            connection.set_read_timeout(Some(TIMEOUT)).map(|()| connection)
        });
        made.map_err(|error| {
            self.judge("connecting", Instant::now(), &error);
            Failed::Refused
        })
    }

    fn judge(&self, name: &str, begun: Instant, error: &RedisError) -> Failed {
        // The error of a pipeline holds those of its commands.
        let replies = error.clone().into_server_errors().unwrap_or_default();
        let reply = replies.first().map(|(_, it)| (it.code(), it.details().unwrap_or_default()));
        let is_refused = reply.is_some_and(|(code, _)| REFUSALS.contains(&code));
        if let Some(excuse) = self.excuse_for(name, begun, reply.unwrap_or_default(), error) {
            self.excuse(excuse);
        } else if let Some((code, details)) = reply {
            self.harm(format!("{name}: {code} {details}"));
        } else if error.is_timeout() {
            self.harm(format!("{name}: no reply within {:.0?}", begun.elapsed()));
        } else {
            self.harm(format!("{name}: {error}"));
        }
        if is_refused { Failed::Refused } else { Failed::Unknown }
    }

    /// `code` and `details` are empty unless the error is a reply.
    fn excuse_for(
        &self,
        name: &str,
        begun: Instant,
        (code, details): (&str, &str),
        error: &RedisError,
    ) -> Option<Excuse> {
        let Seat { round, node, is_eventual, .. } = *self.seat;
        let in_failure = round.met_failure(begun, Instant::now());
        let lacks_value = in_failure && round.is_sharded.load(Ordering::SeqCst);
        let is_isolated = round.isolated.get() == Some(&node);
        let is_dropped = error.is_connection_dropped() && round.failure.get().is_some();
        Some(match (name, code) {
            _ if self.seat.server.incarnation() != self.incarnation => Excuse::OwnNodeStopped,
            ("PUBLISH", "UNKNOWN") if in_failure => Excuse::MessageInFailure,
            ("SUBSCRIBE" | "PSUBSCRIBE", "") if is_dropped => Excuse::MessageInFailure,
            (_, "UNKNOWN") if is_eventual && in_failure => Excuse::EventualWriteInFailure,
            _ if is_eventual && is_isolated && details.contains("No replica of the partition") => {
                Excuse::NoEventualReplica
            }
            (READ_BETWEEN_WRITES, _) if lacks_value && details.contains("was written since") => {
                Excuse::OvertakenRead
            }
            _ => return None,
        })
    }
}

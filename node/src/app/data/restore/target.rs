//! The cluster as a restore writes to it. Each step can be repeated, so a failure of a node only
//! leads to the next one.

use std::io;
use std::time::{Duration, Instant};

use driftless::reply::is_for_now;
use driftless_core::WallTime;

use super::plan::OldKey;
use crate::app::connect::http::Access;
use crate::app::connect::resp::Words;
use crate::app::connect::resp::{Connection, Reply, unexpected};
use crate::app::data::replay::{number, owned};

/// How long a step may go on failing.
const GIVE_UP_AFTER: Duration = Duration::from_mins(1);
const PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Target<'a> {
    access: Access<'a>,
    /// The first one is in use.
    addresses: Vec<(&'a str, u16)>,
    connection: Option<Connection>,
    /// The time of the cluster at some instant.
    clock: (WallTime, Instant),
}

impl<'a> Target<'a> {
    pub(super) fn connect(access: Access<'a>, addresses: Vec<(&'a str, u16)>) -> io::Result<Self> {
        let clock = (WallTime(0), Instant::now());
        let mut target = Self { access, addresses, connection: None, clock };
        let time = driftless::reply::value::elements(target.persist(0, |it| it.ask(&["TIME"]))?);
        let part = |at: usize| number::<u64>(time.as_ref()?.get(at)?);
        let (seconds, micros) = part(0).zip(part(1)).ok_or_else(unexpected)?;
        target.clock = (WallTime(seconds * 1_000 + micros / 1_000), Instant::now());
        Ok(target)
    }

    /// The time by which keys expire. The clock of this machine may differ.
    pub(super) fn now(&self) -> WallTime {
        WallTime(self.clock.0.0 + self.clock.1.elapsed().as_millis() as u64)
    }

    /// Whether each of some keys of one keyspace exists.
    pub(super) fn exist(&mut self, keys: &[OldKey]) -> io::Result<Vec<bool>> {
        let replies = self.run(&Vec::from_iter(keys), |key| owned(&[b"EXISTS", &key.name]))?;
        let exists = |reply| match reply {
            Reply::Integer(count) => Ok(count > 0),
            Reply::Error(text) => Err(io::Error::other(text)),
            _ => Err(unexpected()),
        };
        replies.into_iter().map(exists).collect()
    }

    /// Repeats a step in a keyspace until it succeeds, or a node refuses it for good.
    pub(super) fn persist<T>(
        &mut self,
        keyspace: u8,
        mut step: impl FnMut(&mut Connection) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut failing_since = None;
        loop {
            let (host, port) = self.addresses[0];
            let known = self.connection.take();
            let attempt = known.map_or_else(|| self.access.connect(host, port), Ok);
            let error = match attempt.and_then(|mut connection| {
                connection.ask(&["SELECT", &keyspace.to_string()])?;
                Ok((step(&mut connection)?, connection))
            }) {
                Ok((done, connection)) => {
                    self.connection = Some(connection);
                    return Ok(done);
                }
                Err(error) => error,
            };
            let since = *failing_since.get_or_insert_with(Instant::now);
            if is_refusal(&error) || since.elapsed() > GIVE_UP_AFTER {
                return Err(io::Error::new(error.kind(), format!("{host}:{port}: {error}")));
            }
            self.addresses.rotate_left(1);
            std::thread::sleep(PAUSE);
        }
    }

    /// Sends one command for each key, until each has a reply that lasts.
    pub(super) fn run(
        &mut self,
        keys: &[&OldKey],
        command: impl Fn(&OldKey) -> Words,
    ) -> io::Result<Vec<Reply>> {
        let Some(first) = keys.first() else { return Ok(Vec::new()) };
        let mut replies = vec![None; keys.len()];
        self.persist(first.keyspace, |connection| {
            let open: Vec<usize> = (0..keys.len()).filter(|at| replies[*at].is_none()).collect();
            let mut places = open.iter();
            let mut outcome = Ok(());
            connection.call_each(open.iter().map(|at| command(keys[*at])), |reply| {
                let at = places.next().expect("each command has one answer");
                match reply {
                    Reply::Error(text) if may_pass(&text) => outcome = Err(io::Error::other(text)),
                    reply => replies[*at] = Some(reply),
                }
                Ok(())
            })?;
            outcome
        })?;
        Ok(replies.into_iter().flatten().collect())
    }
}

/// Whether a node has answered with an error that another attempt would get too.
pub(super) fn is_refusal(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::Other && !may_pass(&error.to_string())
}

/// Whether another attempt may succeed after this error.
pub(super) fn may_pass(error: &str) -> bool {
    is_for_now(error) || error.starts_with("UNKNOWN")
}

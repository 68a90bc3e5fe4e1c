//! A connection for steps that can be repeated. A failure of a node only leads to the next one.

use std::io;
use std::time::{Duration, Instant};

use driftless::reply::is_for_now;

use crate::app::connect::http::Access;
use crate::app::connect::resp::Connection;

/// How long a step may go on failing.
const GIVE_UP_AFTER: Duration = Duration::from_mins(1);
const PAUSE: Duration = Duration::from_millis(100);

pub(in crate::app) struct Session<'a> {
    access: Access<'a>,
    /// The first one is in use.
    addresses: Vec<(&'a str, u16)>,
    connection: Option<Connection>,
}

impl<'a> Session<'a> {
    pub(in crate::app) fn new(access: Access<'a>, addresses: Vec<(&'a str, u16)>) -> Self {
        Self { access, addresses, connection: None }
    }

    /// Repeats a step in a keyspace until it succeeds, or a node refuses it for good.
    pub(in crate::app) fn persist<T>(
        &mut self,
        keyspace: u64,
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
}

/// Whether a node has replied with an error that another attempt would get too.
pub(super) fn is_refusal(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::Other && !may_pass(&error.to_string())
}

/// Whether another attempt may succeed after this error.
pub(super) fn may_pass(error: &str) -> bool {
    is_for_now(error) || error.starts_with("UNKNOWN")
}

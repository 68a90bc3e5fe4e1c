//! The server of the command line, and a connection to it.

use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use driftless::reply::put_command;

use super::stop::{Stop, reason};
use crate::app::connect::resp::{Connection, Replies, Reply};
use crate::app::connect::secure::{Link, Secure};
use crate::app::connect::uri::{USUAL_HOST, USUAL_PORT};

/// The time limit for connecting without `-t`. The system gives up earlier.
const LONGEST_CONNECT: Duration = Duration::from_hours(1);

/// A server, and the state that each connection to it begins with.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) host: String,
    pub(super) port: u16,
    /// A Unix socket, in place of the host and the port.
    pub(super) socket: Option<PathBuf>,
    pub(super) secure: Secure,
    /// The time limit for connecting. Replies have none.
    pub(super) timeout: Option<Duration>,
    pub(super) user: Option<Vec<u8>>,
    pub(super) password: Option<Vec<u8>>,
    pub(super) keyspace: i64,
    pub(super) is_resp3: bool,
    pub(super) name: Option<Vec<u8>>,
}

/// An open connection.
#[derive(Debug)]
pub(super) struct Wire {
    pub(super) link: Link,
    pub(super) replies: Replies,
    /// Whether the server has accepted all of the login and the session's state.
    is_greeted: bool,
    /// Whether SELECT has to wait for a login.
    pub(super) lacks_keyspace: bool,
}

impl Default for Target {
    fn default() -> Self {
        Self {
            host: USUAL_HOST.to_owned(),
            port: USUAL_PORT,
            socket: None,
            secure: Secure::default(),
            timeout: None,
            user: None,
            password: None,
            keyspace: 0,
            is_resp3: false,
            name: None,
        }
    }
}

impl Target {
    pub(super) fn address(&self) -> String {
        match &self.socket {
            Some(path) => path.display().to_string(),
            None => format!("{}:{}", self.host, self.port),
        }
    }

    /// Connects. As in `redis-cli`, a refused login is only printed: the command then runs, or gets
    /// its own error.
    pub(super) fn connect(&self) -> Result<Wire, Stop> {
        let mut wire = self.open().map_err(|error| {
            let address = self.address();
            let reason = reason(&error);
            Stop::Failed(format!("Could not connect to Redis at {address}: {reason}"))
        })?;
        if let Some(password) = &self.password {
            let words = [Some(&b"AUTH"[..]), self.user.as_deref(), Some(password)];
            wire.greet("AUTH", &words.into_iter().flatten().collect::<Vec<_>>())?;
        }
        if self.keyspace != 0 {
            wire.select(self.keyspace)?;
        }
        if self.is_resp3 && wire.is_greeted {
            wire.greet("HELLO 3", &[b"HELLO", b"3"])?;
        }
        if let Some(name) = self.name.as_ref().filter(|_| wire.is_greeted) {
            wire.greet("CLIENT SETNAME", &[b"CLIENT", b"SETNAME", name])?;
        }
        Ok(wire)
    }

    fn open(&self) -> io::Result<Wire> {
        let timeout = self.timeout.unwrap_or(LONGEST_CONNECT);
        let link = match &self.socket {
            // A link only reads and writes, which is the same for both kinds of sockets.
            Some(path) => Link::Plain(OwnedFd::from(UnixStream::connect(path)?).into()),
            None => self.secure.connect(&self.host, self.port, timeout)?,
        };
        let (link, replies) = Connection::over(link).split()?;
        replies.socket().set_read_timeout(None)?;
        replies.socket().set_write_timeout(None)?;
        Ok(Wire { link, replies, is_greeted: true, lacks_keyspace: false })
    }
}

impl Wire {
    /// Fails if the server has refused a part of the greeting.
    pub(super) fn if_greeted(self) -> Result<Self, Stop> {
        if self.is_greeted { Ok(self) } else { Err(Stop::Reported) }
    }

    pub(super) fn send<A: AsRef<[u8]>>(&mut self, command: &[A]) -> io::Result<()> {
        let mut bytes = Vec::new();
        put_command(&mut bytes, command);
        self.link.write_all(&bytes)
    }

    pub(super) fn call<A: AsRef<[u8]>>(&mut self, command: &[A]) -> Result<Reply, Stop> {
        let reply = self.send(command).and_then(|()| self.replies.next());
        reply.map_err(|error| Stop::broken_connection(&error))
    }

    /// Fails if commands would now run in another keyspace. `redis-cli` goes on there, so that
    /// `-n 20 flushdb` empties keyspace 0.
    pub(super) fn select(&mut self, keyspace: i64) -> Result<(), Stop> {
        self.lacks_keyspace = false;
        let Reply::Error(error) = self.call(&["SELECT", &keyspace.to_string()])? else {
            return Ok(());
        };
        let message = format!("SELECT {keyspace} failed: {error}");
        if !error.starts_with("NOAUTH") {
            return Err(Stop::Failed(message));
        }
        if self.is_greeted {
            eprintln!("{message}");
        }
        self.is_greeted = false;
        self.lacks_keyspace = true;
        Ok(())
    }

    fn greet(&mut self, step: &str, command: &[&[u8]]) -> Result<(), Stop> {
        if let Reply::Error(error) = self.call(command)? {
            eprintln!("{step} failed: {error}");
            self.is_greeted = false;
        }
        Ok(())
    }
}

//! Clients that log in over TLS, count, and often connect anew.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use driftless::tls::{Check, Pem, to_checked_server};
use driftless_tests::cluster::TIMEOUT;
use driftless_tests::http::Kept;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use serde_json::json;

use crate::Failure;
use crate::harness::client::RETRY;
use crate::harness::lock;
use crate::harness::round::{Round, Server};
use crate::harness::tally::Tally;
use crate::table::pause;

/// The requests of one connection.
pub(super) const REQUESTS: u64 = 20;

type Stream = StreamOwned<ClientConnection, TcpStream>;

/// What the operator has given to the clients.
pub(super) struct Credentials {
    pub(super) of_default: &'static str,
    pub(super) of_app: &'static str,
    pub(super) tls: Arc<ClientConfig>,
}

/// Trusts the authorities in a file.
pub(super) fn trusting(file: &Path) -> Result<Arc<ClientConfig>, Failure> {
    Ok(to_checked_server(Check::Named(&Pem::file(file)), None)?)
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Protocol {
    Redis,
    Http,
}

pub(super) struct Client {
    pub(super) node: usize,
    pub(super) server: Arc<Server>,
    pub(super) protocol: Protocol,
    pub(super) user: &'static str,
    pub(super) tally: Mutex<Tally>,
}

impl Client {
    /// Counts until the round ends. Only a stop of its own node excuses an error.
    pub(super) fn run(&self, credentials: &RwLock<Credentials>, round: &Round, think: Duration) {
        let mut counter = Counter::default();
        while !round.is_over() {
            let Some(incarnation) = self.server.incarnation() else {
                pause(RETRY);
                continue;
            };
            // A change of the credentials waits until no connection uses the old ones.
            let credentials = credentials.read().unwrap_or_else(PoisonError::into_inner);
            if let Err(error) = self.use_connection(&credentials, &mut counter, think) {
                if self.server.incarnation() == Some(incarnation) {
                    self.harm(&error.to_string());
                }
                pause(RETRY);
            }
        }
    }

    fn use_connection(
        &self,
        credentials: &Credentials,
        counter: &mut Counter,
        think: Duration,
    ) -> io::Result<()> {
        let password = if self.user == "app" { credentials.of_app } else { credentials.of_default };
        let key = format!("{}:{:?}:{}", self.user, self.protocol, self.node);
        let mut connection = self.connect(&credentials.tls, password)?;
        for _ in 0..REQUESTS {
            let begun = Instant::now();
            counter.sent += 1;
            let count = connection.increment(&key)?;
            if !(counter.acknowledged + 1..=counter.sent).contains(&count) {
                self.harm(&format!("the count is {count} after {}", counter.acknowledged));
            }
            counter.acknowledged = count;
            lock(&self.tally).add_wait(begun.elapsed());
            lock(&self.tally).operations += 1;
            pause(think);
        }
        Ok(())
    }

    /// Whether the node says that a password is wrong.
    pub(super) fn is_refused(&self, tls: &Arc<ClientConfig>, password: &str) -> bool {
        let outcome = self.connect(tls, password).and_then(|mut it| it.increment("refused"));
        outcome.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
    }

    fn connect(&self, tls: &Arc<ClientConfig>, password: &str) -> io::Result<Connection> {
        let listeners = &self.server.listeners;
        let user = self.user;
        Ok(match self.protocol {
            Protocol::Redis => {
                let mut stream = BufReader::new(open(listeners.redis, tls)?);
                call(&mut stream, &format!("AUTH {user} {password}"))?;
                Connection::Redis(stream)
            }
            Protocol::Http => Connection::Http {
                kept: Kept::over(open(listeners.http, tls)?, listeners.http),
                login: format!("Bearer {user}:{password}"),
            },
        })
    }

    fn harm(&self, text: &str) {
        let Self { user, protocol, node, .. } = self;
        lock(&self.tally).add_harm(format!("{user} by {protocol:?} at node {}: {text}", node + 1));
    }
}

#[derive(Default)]
struct Counter {
    sent: u64,
    acknowledged: u64,
}

enum Connection {
    Redis(BufReader<Stream>),
    Http { kept: Kept<Stream>, login: String },
}

impl Connection {
    fn increment(&mut self, key: &str) -> io::Result<u64> {
        match self {
            Self::Redis(stream) => {
                call(stream, &format!("INCR {key}"))?.parse().map_err(io::Error::other)
            }
            Self::Http { kept, login } => {
                let headers = [("authorization", &**login), ("content-type", "application/json")];
                let body = json!(["INCR", key]).to_string();
                let response = kept.ask("POST", "/command", &headers, body.as_bytes())?;
                let text = String::from_utf8_lossy(&response.body);
                let count = response.json()["answer"].as_u64();
                count.ok_or_else(|| error(response.status == 401, &text))
            }
        }
    }
}

fn open(address: SocketAddr, tls: &Arc<ClientConfig>) -> io::Result<Stream> {
    let socket = TcpStream::connect(address)?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.set_nodelay(true)?;
    let session = ClientConnection::new(tls.clone(), address.ip().into());
    Ok(StreamOwned::new(session.map_err(io::Error::other)?, socket))
}

/// Sends a command whose reply has one line.
fn call(stream: &mut BufReader<Stream>, command: &str) -> io::Result<String> {
    stream.get_mut().write_all(format!("{command}\r\n").as_bytes())?;
    let mut line = String::new();
    stream.read_line(&mut line)?;
    let reply = line.trim_end().strip_prefix(['+', ':']).map(str::to_owned);
    reply.ok_or_else(|| error(line.starts_with("-WRONGPASS"), &format!("the reply {line:?}")))
}

fn error(is_wrong_password: bool, text: &str) -> io::Error {
    use io::ErrorKind::{Other, PermissionDenied};
    io::Error::new(if is_wrong_password { PermissionDenied } else { Other }, text)
}

//! Accepts the clients of a standalone node, by TCP, TLS and Unix sockets.
//!
//! **Invariant: no connection is taken for that of a node.** A node would get all keys without a
//! login.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use crate::admission::REFUSAL;
use crate::local_client::LocalClients;
use crate::net::{self, Claimant, Stream, TcpStream};
use crate::node::Node;
use crate::protocols::Lobby;
use crate::reply::Reply;
use crate::standalone::Host;
use crate::tls::{Incoming, Port};

/// Pause after the system has refused to accept a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long a refused client may take to read its error.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);
/// The addresses that protected mode admits.
const LOCAL: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

const DENIED: &[u8] = b"-DENIED Redis is running in protected mode: the user default has no \
    password, so only clients on the loopback interface may connect. Set requirepass, or start the \
    server with --protected-mode no if no stranger can reach it\r\n";

/// A socket that listens for Redis clients.
#[derive(Debug)]
pub enum Socket {
    /// For TCP without TLS.
    Plain(std::net::TcpListener),
    /// For TLS.
    Tls(std::net::TcpListener),
    /// A Unix socket.
    Unix(std::os::unix::net::UnixListener),
}

enum Listener {
    Tcp(TcpListener),
    Unix(UnixListener),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Plain,
    Tls,
    Unix,
}

pub(super) struct Entrance {
    node: Node,
    lobby: Arc<Lobby>,
    host: Arc<dyn Host>,
    /// It sets no limit: the engine counts the clients of all sockets together.
    places: Arc<Semaphore>,
}

impl Entrance {
    pub(super) fn new(node: &Node, lobby: Arc<Lobby>, host: Arc<dyn Host>) -> Arc<Self> {
        let places = Arc::new(Semaphore::new(Semaphore::MAX_PERMITS));
        Arc::new(Self { node: node.clone(), lobby, host, places })
    }

    /// Accepts the clients of a socket, which must not block.
    pub(super) fn open(self: &Arc<Self>, socket: Socket) -> io::Result<()> {
        let (listener, kind) = match socket {
            Socket::Plain(it) => (Listener::Tcp(TcpListener::from_std(it)?), Kind::Plain),
            Socket::Tls(it) => (Listener::Tcp(TcpListener::from_std(it)?), Kind::Tls),
            Socket::Unix(it) => (Listener::Unix(UnixListener::from_std(it)?), Kind::Unix),
        };
        let this = self.clone();
        net::spawn(async move {
            loop {
                match listener.accept().await {
                    Ok(stream) => this.take(stream, kind),
                    Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => (),
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a client");
                        sleep(ACCEPT_PAUSE).await;
                    }
                }
            }
        });
        Ok(())
    }

    fn take(self: &Arc<Self>, stream: TcpStream, kind: Kind) {
        if net::may_keep(Claimant::Client, &stream) {
            net::spawn(self.clone().greet(stream, kind));
        } else if kind != Kind::Tls {
            // The file is needed at once, so nothing waits for the client.
            _ = rustix::io::write(&stream, REFUSAL);
        }
    }

    async fn greet(self: Arc<Self>, stream: TcpStream, kind: Kind) {
        let is_local = || stream.peer_addr().is_ok_and(|peer| LOCAL.contains(&peer.ip()));
        let is_local = kind == Kind::Unix || is_local();
        if kind != Kind::Unix {
            // If the connection is broken already, its first read shows that.
            _ = net::set_up_client(&stream, self.node.runtime_settings.keepalive());
        }
        let mut stream = match kind {
            Kind::Plain | Kind::Unix => Stream::Plain(stream),
            Kind::Tls => match self.node.tls.accept(Port::Redis, stream).await {
                Some(Incoming::Client(stream @ Stream::Tls(_))) => stream,
                Some(_) | None => return,
            },
        };
        if !is_local && self.host.is_protected() && !self.has_password().await {
            let refuse = async {
                if stream.write_all(DENIED).await.is_ok() {
                    net::linger(stream).await;
                }
            };
            _ = timeout(REFUSAL_TIMEOUT, refuse).await;
            return;
        }
        let place = self.places.clone().try_acquire_owned().expect("files run out first");
        self.lobby.clone().receive_redis(stream, place).await;
    }

    /// Whether the user `default` has a password now. Clients may have changed that.
    async fn has_password(&self) -> bool {
        if !self.node.status.start.has_served() {
            return self.host.has_password();
        }
        let mut session = LocalClients::new(self.node.inboxes.clone()).open_own();
        let Ok(Reply::Array(user)) = session.call(&["ACL", "GETUSER", "default"]).await else {
            return false;
        };
        let [_, flags, ..] = &user[..] else { return false };
        let has_flag = |flag: &[u8]| flags.texts().any(|it| it == flag);
        if has_flag(b"settingspass") {
            return self.node.settings.own.password.is_some();
        }
        !has_flag(b"nopass")
    }
}

impl Listener {
    /// A Unix socket is read, written and closed like a TCP socket. So it travels as one, and the
    /// path of each command needs no further branch.
    async fn accept(&self) -> io::Result<TcpStream> {
        match self {
            Self::Tcp(listener) => Ok(listener.accept().await?.0),
            Self::Unix(listener) => {
                let socket = OwnedFd::from(listener.accept().await?.0.into_std()?);
                TcpStream::from_std(socket.into())
            }
        }
    }
}

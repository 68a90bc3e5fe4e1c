//! Connections between nodes: at most one for each pair of nodes and each engine.
//!
//! The machines of [`driftless_core::start`] decide who may connect. `join`, `order` and `vetting`
//! drive them.

mod admit;
mod dial;
mod discovery;
mod fingerprints;
mod former;
mod greeting;
mod guard;
mod hello;
mod inquiry;
mod join;
mod label;
mod login;
mod lookup;
mod membership;
mod order;
mod proof;
mod repairers;
mod screen;
mod secret;
mod switch;
mod traffic;
mod versions;
mod vetting;

use std::collections::BTreeMap;
use std::future::{Future as _, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::Poll;
use std::time::{Duration, Instant};

use driftless_core::start::Vetting;
use driftless_core::{EngineId, NodeId};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{sleep, timeout};

use discovery::lock;
use guard::{Greeting, Trust};
use screen::Screen;

pub(crate) use discovery::Discovered;
pub(crate) use fingerprints::Fingerprints;
pub use guard::Guard;
pub use hello::{Admission, Hello, HelloError, VERSION};
pub use join::{Newcomer, Reason};
pub(crate) use lookup::resolve_once;
pub(crate) use membership::begin as first_membership;
pub use order::found;
pub use vetting::REMOVED;

use crate::disk::Found;
use crate::error::NodeError;
use crate::inbox::{Inbox, Note};
use crate::net::{self, Claimant, Detached, Listener, Stream, TcpStream};
use crate::settings::{RingSummary, Settings, Shared};
use crate::status::NodeStatus;
use crate::tls::{Incoming, Port, Tls};

/// The addresses of all other nodes, as gossip knows them.
pub(crate) type Addresses = Arc<BTreeMap<NodeId, SocketAddr>>;

/// Pause after the system has refused to accept a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Time before another attempt starts beside an unanswered one.
const TRY_EVERY: Duration = Duration::from_millis(250);

/// HTTP connections that wait for the listener.
const MAX_WAITING: usize = 64;

/// The shared state of all connections to other nodes.
#[derive(Debug)]
pub(crate) struct Links {
    node: NodeId,
    /// The number of this node's data directory.
    instance: u64,
    vetting: vetting::Driver,
    former: former::Former,
    advertised: Mutex<SocketAddr>,
    shared: Shared,
    origin: u64,
    hash_secret: Option<u64>,
    guard: Guard,
    switch: switch::Switch,
    labels: label::Labels,
    /// See [`Admission::proof`].
    proof: u64,
    status: Arc<NodeStatus>,
    connect_timeout: Duration,
    reconnect: Duration,
    /// For HTTP connections at the port for nodes.
    keepalive: Option<Duration>,
    engines: Vec<Arc<Inbox>>,
    started: Instant,
    /// Whether the engines have recovered. Before that, other nodes can only ask for the settings.
    serving: AtomicBool,
    addresses: watch::Receiver<Addresses>,
    fatal: mpsc::Sender<NodeError>,
    /// Takes HTTP connections from the port for nodes, if that port serves HTTP too.
    http: OnceLock<mpsc::Sender<Detached>>,
    tls: Arc<Tls>,
    wanted: dial::Wanted,
    pub(crate) traffic: traffic::Traffic,
    pub(crate) fingerprints: Fingerprints,
}

impl Links {
    /// Creates connections for these engines. `fatal` takes an error that ends the node.
    pub(crate) fn new(
        settings: &Settings,
        found: Found,
        engines: Vec<Arc<Inbox>>,
        addresses: watch::Receiver<Addresses>,
        fatal: mpsc::Sender<NodeError>,
        tls: Arc<Tls>,
        status: Arc<NodeStatus>,
    ) -> Arc<Self> {
        let guard = Guard::new(settings, settings.membership.demands_proofs)
            .with_screen(Screen::new(settings, status.clone()));
        Arc::new(Self {
            node: settings.node,
            instance: found.instance,
            vetting: vetting::Driver::new(settings, found),
            former: former::Former::new(settings),
            advertised: Mutex::new(settings.advertised),
            shared: settings.shared.clone(),
            origin: settings.membership.origin,
            hash_secret: settings.membership.hash_secret,
            fingerprints: fingerprints::of(settings, &guard),
            guard,
            switch: switch::Switch::default(),
            labels: label::Labels::new(settings),
            proof: admit::proof(settings),
            status,
            connect_timeout: Duration::from_millis(settings.own.connect_timeout_ms),
            reconnect: Duration::from_millis(settings.own.reconnect_ms),
            keepalive: Some(Duration::from_secs(settings.own.tcp_keepalive.into()))
                .filter(|time| !time.is_zero()),
            engines,
            started: Instant::now(),
            serving: AtomicBool::new(false),
            addresses,
            fatal,
            http: OnceLock::new(),
            tls,
            wanted: dial::Wanted::default(),
            traffic: traffic::Traffic::default(),
        })
    }

    /// Signs and checks what members send outside of their connections.
    pub(crate) fn guard(&self) -> &Guard {
        &self.guard
    }

    /// Decides which new nodes may join.
    pub(crate) fn screen(&self) -> &Screen {
        self.guard.screen().expect("a node with links has a directory")
    }

    /// Starts connecting to other nodes, and accepting connections for the engines. To be called
    /// once the engines have recovered.
    pub(crate) fn serve(self: &Arc<Self>) {
        self.serving.store(true, Ordering::Release);
        self.vet(Vetting::serve);
        net::spawn(self.clone().remember_members());
        net::spawn(self.clone().dial());
    }

    /// Answers other nodes, and accepts connections of those with higher numbers.
    pub(crate) async fn accept(self: Arc<Self>, mut listener: Listener) {
        net::spawn(self.clone().ask_for_vetting());
        net::spawn(self.clone().call_back());
        loop {
            match poll_fn(|context| listener.poll_accept(context)).await {
                Ok(stream) if !net::may_keep(Claimant::Node, &stream) => (),
                Ok(stream) => {
                    let links = self.clone();
                    tokio::spawn(async move {
                        links.dispatch(stream).await;
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection of a node");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// Returns the HTTP connections that arrive at the port for nodes. Without this call, that port
    /// refuses HTTP.
    pub(crate) fn http_connections(&self) -> mpsc::Receiver<Detached> {
        let (http, passed) = mpsc::channel(MAX_WAITING);
        assert!(self.http.set(http).is_ok(), "one listener takes them");
        passed
    }

    /// Passes a new connection to the handshake of nodes or to the HTTP listener.
    async fn dispatch(&self, stream: TcpStream) {
        if stream.set_nodelay(true).is_err() {
            return;
        }
        let http = self.http.get();
        match self.tls.accept(Port::Nodes { http: http.is_some() }, stream).await {
            Some(Incoming::Node(stream)) => self.greet(stream, false).await,
            Some(Incoming::Client(stream)) if !net::may_keep(Claimant::Http, stream.socket()) => (),
            Some(Incoming::Client(stream)) => {
                // Probes only find dead clients sooner.
                let _ = net::set_up_client(stream.socket(), self.keepalive);
                if let (Some(http), Ok(stream)) = (http, net::detach(stream)) {
                    // If too many are waiting, the connection is closed.
                    let _ = http.try_send(stream);
                }
            }
            None => (),
        }
    }

    /// Answers the handshake of a node, at whatever port it has connected. So a node learns the
    /// right port from any listener.
    pub(crate) async fn accept_node(&self, stream: Stream) {
        self.greet(stream, true).await;
    }

    /// Engines connect only at the port for nodes, which a firewall may protect.
    async fn greet(&self, stream: Stream, at_listener: bool) {
        let from = stream.peer_addr();
        match (self.reply_to_handshake(stream, at_listener).await, from) {
            (Ok(()), _) => (),
            (Err(HelloError::Unproven), Ok(from)) => self.guard.log_refusal(from),
            (Err(error), _) => tracing::debug!(%error, "refused a connection of a node"),
        }
    }

    async fn reply_to_handshake(
        &self,
        mut stream: Stream,
        at_listener: bool,
    ) -> Result<(), HelloError> {
        let response = |theirs: &Greeting| Some(self.reply_to(theirs));
        let exchange = self.guard.accept(&self.tls, &mut stream, self.node, response);
        let exchanged = timeout(self.connect_timeout, exchange).await;
        let greeting = exchanged.map_err(|_| timed_out())??;
        let theirs = &greeting.hello;
        if inquiry::is_inquiry(theirs) {
            let reply = inquiry::reply(&mut stream, |request| self.statement(request));
            return timeout(self.connect_timeout, reply).await.map_err(|_| timed_out())?;
        }
        let fits = theirs.node.is_possible() && self.check_peer(&greeting);
        let Some(engine) = theirs.engine else { return Ok(()) };
        let expected = theirs.node != self.node && !at_listener;
        if !fits || !expected || engine.0 >= self.shared.engines {
            return Err(HelloError::Foreign);
        }
        if !self.is_serving() {
            return Err(io::Error::from(io::ErrorKind::NotConnected).into());
        }
        if theirs.node < self.node {
            self.want(theirs.node, engine);
            return Ok(());
        }
        self.attach_to_engine(&greeting, engine, stream).map(|_| ())
    }

    /// Connects and exchanges `Hello` messages.
    async fn handshake(
        &self,
        address: SocketAddr,
        engine: Option<EngineId>,
        node: Option<NodeId>,
    ) -> Result<(Stream, Greeting), HelloError> {
        let mut ours = self.hello(engine, node);
        if node.is_some_and(|node| node < self.node)
            && self.status.ring().member(self.node).is_none()
        {
            ours.admission.proof = self.proof;
        }
        self.guard.dial(&self.tls, (address, node), ours, self.connect_timeout).await
    }

    /// The `Hello` of this node to `to`, if that node is known.
    fn hello(&self, engine: Option<EngineId>, to: Option<NodeId>) -> Hello {
        Hello {
            node: self.node,
            engine,
            instance: self.instance,
            address: self.advertised(),
            heard_at: to.and_then(|node| self.heard_at(node)),
            uptime_ms: self.uptime_ms(),
            serving: self.is_serving(),
            origin: self.origin,
            hash_secret: self.hash_secret,
            ring: RingSummary::of(&self.status.ring()),
            admission: Admission::default(),
            shared: self.shared.clone(),
        }
    }

    /// The address at which other nodes reach this one.
    pub(crate) fn advertised(&self) -> SocketAddr {
        *lock(&self.advertised)
    }

    /// Changes that address. Returns the old one.
    pub(crate) fn advertise(&self, address: SocketAddr) -> SocketAddr {
        std::mem::replace(&mut lock(&self.advertised), address)
    }

    fn is_serving(&self) -> bool {
        self.serving.load(Ordering::Acquire)
    }

    fn uptime_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// The last address of a node that gossip knows.
    fn heard_at(&self, node: NodeId) -> Option<SocketAddr> {
        self.addresses.borrow().get(&node).copied()
    }

    fn attach_to_engine(
        &self,
        theirs: &Greeting,
        engine: EngineId,
        stream: Stream,
    ) -> Result<oneshot::Receiver<()>, HelloError> {
        if self.vet(|it| it.is_held()) {
            return Err(io::Error::other("a calling cluster may have lost its founders").into());
        }
        // The lock keeps the switch to proofs from missing this connection.
        let node = theirs.hello.node;
        let mut unproven = lock(&self.switch.unproven);
        match theirs.trust {
            Trust::Unproven if self.guard.demands() => return Err(HelloError::Unproven),
            Trust::Unproven | Trust::Admitted => unproven.insert((node, engine)),
            Trust::Proven | Trust::Demanding => unproven.remove(&(node, engine)),
        };
        let (held, lost) = oneshot::channel();
        let stream = net::detach(stream)?;
        self.engines[engine.0 as usize].push(Note::Connected { node, stream, held });
        Ok(lost)
    }
}

fn timed_out() -> io::Error {
    io::ErrorKind::TimedOut.into()
}

/// Connects. TCP repeats a lost request only after a second. So another attempt starts beside the
/// first, in case the network works again.
async fn reach(address: SocketAddr) -> io::Result<TcpStream> {
    let mut tries = Vec::new();
    loop {
        tries.push(Box::pin(net::dial(address)));
        let first = poll_fn(|context| {
            let mut done = tries.iter_mut().map(|connecting| connecting.as_mut().poll(context));
            done.find(Poll::is_ready).unwrap_or(Poll::Pending)
        });
        if let Ok(connected) = timeout(TRY_EVERY, first).await {
            return connected;
        }
    }
}

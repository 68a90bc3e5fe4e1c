//! The lobby answers at the ports of a node whose engines do not run yet.
//!
//! Probes, `status` and INFO get the reason at once. Other requests wait, and their connections
//! move on to the real listeners when the node has loaded. Those that have waited for the timeout
//! get an error.
//!
//! **Invariant: no write leaves the lobby once its client has closed the connection.** That client
//! has given up, and may have sent newer writes to another node. The exception is a lone node that
//! has little to load: see [`Lobby::time_left_after_end`].

mod guest;
mod inside;
mod redis;

use std::future::{pending, poll_fn};
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, Instant};

use futures_util::future::{join, join_all};
use tokio::sync::{OwnedSemaphorePermit, mpsc, watch};
use tokio::time::{sleep, timeout};

use super::context::{Connection, Context};
use super::mixed::{self, Protocol};
use super::{ACCEPT_PAUSE, grpc, http, lines};
use crate::inbox::Inbox;
use crate::link::Reason;
use crate::net::{self, BoundPort, Claimant, Detached, Listener, Stream, TcpStream};
use crate::runtime_settings::RuntimeSettings;
use crate::settings::Settings;
use crate::status::NodeStatus;
use crate::tls::{Incoming, Port, Tls};
pub(super) use guest::{Conversation, Dialect, Guest, Outcome, Replied, Urgency};
pub(super) use inside::Inside;

/// A node that loads for no longer than this answers nothing from the lobby. So scripts that ask
/// as soon as a port is open get whole replies.
const MOMENT: Duration = Duration::from_secs(1);
/// A node with more bytes to read does not wait for the end of that moment.
const MOMENT_BYTES: u64 = 16 << 20;
/// Time between two looks at whether the moment is over, or the node serves.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// The clients of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListenerKind {
    /// Redis clients, or those of all protocols at a mixed port.
    Redis,
    Cluster,
    Sentinel,
    Lines,
    Http,
    Grpc,
    /// Other nodes, and perhaps HTTP clients.
    Nodes,
}

/// Why the engines do not run.
#[derive(Debug)]
pub(crate) enum Cause {
    /// The node loads, and then admits the guests.
    Loading(Arc<NodeStatus>),
    /// The node has an empty directory. Requests wait with it only while it awaits its peers.
    Waiting(watch::Receiver<Reason>),
}

/// The lobby of a node.
#[derive(Debug)]
pub(crate) struct Lobby {
    pub(super) settings: Settings,
    pub(super) runtime_settings: Arc<RuntimeSettings>,
    tls: Arc<Tls>,
    /// Takes the connections of other nodes.
    nodes: mpsc::Sender<Stream>,
    cause: Cause,
    opened_at: Instant,
    state: watch::Sender<State>,
    /// The bytes that all guests hold.
    held_bytes: AtomicUsize,
}

#[derive(Clone, Debug)]
enum State {
    Open,
    Admits(Arc<Inside>),
    /// It has ended without engines, and its guests are disconnected.
    Closed,
}

impl Lobby {
    pub(crate) fn new(
        settings: &Settings,
        runtime_settings: Arc<RuntimeSettings>,
        tls: Arc<Tls>,
        nodes: mpsc::Sender<Stream>,
        cause: Cause,
    ) -> Arc<Self> {
        Arc::new(Self {
            settings: settings.clone(),
            runtime_settings,
            tls,
            nodes,
            cause,
            opened_at: Instant::now(),
            state: watch::Sender::new(State::Open),
            held_bytes: AtomicUsize::new(0),
        })
    }

    /// Accepts guests at these ports, and those that the port for nodes has `passed` on. Dropping
    /// the future closes the ports, and the guests stay: see [`Closes`]. It returns only if it
    /// cannot listen.
    pub(crate) async fn serve(
        self: &Arc<Self>,
        ports: Vec<(ListenerKind, BoundPort)>,
        passed: Option<&mut mpsc::Receiver<Detached>>,
    ) -> io::Error {
        let mut accepting = Vec::new();
        for (kind, port) in ports {
            match port.listen() {
                Ok(listener) => accepting.push(self.accept(kind, listener)),
                Err(error) => return error,
            }
        }
        join(join_all(accepting), self.accept_passed(passed)).await;
        pending().await
    }

    /// The engines run: all guests move on to them.
    pub(crate) fn admit(&self, context: Arc<Context>, engines: &[Arc<Inbox>]) {
        self.state.send_replace(State::Admits(Arc::new(Inside::new(context, engines))));
    }

    /// Why the node serves nothing, as a sentence.
    pub(super) fn reason(&self) -> String {
        match &self.cause {
            Cause::Loading(status) => format!("this node {}", status.loading),
            Cause::Waiting(reason) => format!("this node {}", reason.borrow().text),
        }
    }

    /// See [`Reason::awaits_peers`].
    pub(super) fn awaits_peers(&self) -> bool {
        matches!(&self.cause, Cause::Waiting(reason) if reason.borrow().awaits_peers)
    }

    /// The error for a command.
    pub(super) fn refusal(&self) -> String {
        let code = match self.cause {
            Cause::Loading(_) => "LOADING",
            Cause::Waiting(_) => "CLUSTERDOWN",
        };
        format!("{code} {}", self.reason())
    }

    /// The real listeners, once they are open.
    pub(super) fn inside(&self) -> Option<Arc<Inside>> {
        match &*self.state.borrow() {
            State::Admits(inside) => Some(inside.clone()),
            State::Open | State::Closed => None,
        }
    }

    /// Lets a request wait for the real listeners. `None`: the lobby has to answer it.
    pub(super) async fn wait(&self, urgency: Urgency) -> Option<Arc<Inside>> {
        let arrived_at = Instant::now();
        while self.inside().is_none() {
            self.pause(self.time_left(urgency, arrived_at)?).await;
        }
        self.inside()
    }

    /// How long a request may wait before the next look at it. `None`: its time is over.
    fn time_left(&self, urgency: Urgency, arrived_at: Instant) -> Option<Duration> {
        let timeout = Duration::from_millis(self.settings.own.patience_ms);
        let timeout = timeout.saturating_sub(arrived_at.elapsed());
        let Cause::Loading(status) = &self.cause else {
            let waits = urgency == Urgency::Patient && self.awaits_peers();
            return Some(timeout).filter(|left| waits && !left.is_zero());
        };
        let takes_long = || status.loading.reading().is_some_and(|it| it.all_bytes > MOMENT_BYTES);
        // Like Redis, a standalone node says soon that it is loading.
        let has_files = || status.loading.reading().is_some_and(|it| it.all_bytes > 0);
        let is_standalone = self.runtime_settings.host.get().is_some();
        let urgency = if is_standalone && has_files() { Urgency::AtOnce } else { urgency };
        let left = match urgency {
            Urgency::AtOnce if takes_long() => Duration::ZERO,
            Urgency::AtOnce => MOMENT.saturating_sub(self.opened_at.elapsed()).min(LOOK_EVERY),
            // It may find its files only after the request has arrived.
            Urgency::Patient if is_standalone => timeout.min(LOOK_EVERY),
            Urgency::Patient => timeout,
        };
        Some(left).filter(|left| !left.is_zero())
    }

    /// The same for a write whose client sends no more, as `echo ... | nc` does. Only a lone node
    /// lets it wait: for the timeout if the node is empty, and else in its first moment.
    fn time_left_after_end(&self, arrived_at: Instant) -> Option<Duration> {
        let Cause::Loading(status) = &self.cause else { return None };
        if self.settings.shared.total_nodes > 1 || self.settings.membership.joined {
            return None;
        }
        let is_empty = status.loading.reading().is_none_or(|it| it.all_bytes == 0);
        let urgency = if is_empty { Urgency::Patient } else { Urgency::AtOnce };
        self.time_left(urgency, arrived_at).map(|left| left.min(LOOK_EVERY))
    }

    /// Returns after this time, or once a guest may be able to move on.
    async fn pause(&self, time: Duration) {
        if self.inside().is_some() {
            return sleep(time.min(LOOK_EVERY)).await;
        }
        let admits = async {
            let _ = self.state.subscribe().wait_for(|it| matches!(it, State::Admits(_))).await;
        };
        let _ = timeout(time, admits).await;
    }

    async fn closes(&self) {
        let _ = self.state.subscribe().wait_for(|it| matches!(it, State::Closed)).await;
    }

    async fn accept(self: &Arc<Self>, kind: ListenerKind, mut listener: Listener) {
        let places = self.runtime_settings.places();
        let claimant = match kind {
            ListenerKind::Http => Claimant::Http,
            ListenerKind::Nodes => Claimant::Node,
            _ => Claimant::Client,
        };
        loop {
            match poll_fn(|task| listener.poll_accept(task)).await {
                Ok(stream) if !net::may_keep(claimant, &stream) => (),
                // A surplus connection is closed. In the backlog, its writes would run later.
                Ok(stream) => {
                    if let Ok(place) = places.clone().try_acquire_owned() {
                        self.spawn(self.clone().greet(kind, stream, place));
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    async fn accept_passed(self: &Arc<Self>, passed: Option<&mut mpsc::Receiver<Detached>>) {
        let Some(passed) = passed else { return };
        let places = self.runtime_settings.places();
        while let Some(stream) = passed.recv().await {
            let Ok(place) = places.clone().try_acquire_owned() else { continue };
            if let Ok(stream) = net::attach(stream) {
                self.spawn(self.clone().receive(ListenerKind::Http, stream, place));
            }
        }
    }

    fn spawn(self: &Arc<Self>, visit: impl Future<Output = ()> + Send + 'static) {
        let lobby = self.clone();
        net::spawn(async move {
            tokio::select! {
                biased;
                () = lobby.closes() => (),
                () = visit => (),
            }
        });
    }

    /// Completes the TLS handshake, and tells nodes from clients.
    async fn greet(
        self: Arc<Self>,
        kind: ListenerKind,
        stream: TcpStream,
        place: OwnedSemaphorePermit,
    ) {
        // If the connection is broken already, its first read shows that.
        let _ = net::set_up_client(&stream, self.runtime_settings.keepalive());
        let port = match kind {
            ListenerKind::Redis | ListenerKind::Cluster | ListenerKind::Sentinel => Port::Redis,
            ListenerKind::Lines => Port::Lines,
            ListenerKind::Http => Port::Http,
            ListenerKind::Grpc => Port::Grpc,
            ListenerKind::Nodes => Port::Nodes { http: self.settings.http_with_nodes },
        };
        match self.tls.accept(port, stream).await {
            Some(Incoming::Client(stream)) => self.receive(kind, stream, place).await,
            Some(Incoming::Node(stream)) => _ = self.nodes.send(stream).await,
            None => (),
        }
    }

    /// Serves a Redis client that was accepted elsewhere, also after the node has loaded.
    #[cfg(not(madsim))]
    pub(crate) async fn receive_redis(
        self: Arc<Self>,
        stream: Stream,
        place: OwnedSemaphorePermit,
    ) {
        self.receive(ListenerKind::Redis, stream, place).await;
    }

    /// Serves a client in the protocol of its listener. The real listeners have large futures.
    async fn receive(
        self: Arc<Self>,
        kind: ListenerKind,
        stream: Stream,
        place: OwnedSemaphorePermit,
    ) {
        let Ok(connection) = Connection::new(stream, place) else { return };
        if kind == ListenerKind::Grpc {
            return Box::pin(grpc::serve_guest(self, connection)).await;
        }
        let mut guest = Guest::new(self.clone(), connection);
        let protocol = match kind {
            ListenerKind::Redis if self.settings.own.mixed_port => {
                mixed::protocol_of(guest.first_bytes().await)
            }
            ListenerKind::Redis | ListenerKind::Cluster | ListenerKind::Sentinel => Protocol::Redis,
            ListenerKind::Lines => Protocol::Lines,
            ListenerKind::Http | ListenerKind::Nodes | ListenerKind::Grpc => Protocol::Http,
        };
        match protocol {
            Protocol::Redis => Box::pin(redis::serve_guest(&self, kind, guest)).await,
            Protocol::Lines => Box::pin(lines::serve_guest(&self, guest)).await,
            Protocol::Http => Box::pin(http::serve_guest(&self, guest)).await,
        }
    }
}

/// Disconnects the guests when it is dropped, unless they were admitted.
#[derive(Debug)]
pub(crate) struct Closes(pub(crate) Arc<Lobby>);

impl Drop for Closes {
    fn drop(&mut self) {
        self.0.state.send_modify(|state| {
            if matches!(state, State::Open) {
                *state = State::Closed;
            }
        });
    }
}

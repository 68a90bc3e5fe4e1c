//! The listeners: ports for clients that speak lines of JSON or text, HTTP or gRPC.
//!
//! Each listener is thin. It decodes requests, sends commands to the engines through
//! [`LocalClients`](crate::local_client::LocalClients), and encodes the replies. Redis clients have
//! a listener here only where they use TLS or cluster mode; otherwise the engines accept them.

mod command;
mod context;
pub(crate) mod early_writes;
mod entrance;
mod escape;
mod grpc;
mod hang_up;
mod http;
mod lines;
mod lobby;
mod mixed;
mod session;
mod start_timeout;
mod text;
mod value;

use std::future::ready;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::mpsc;

pub(crate) use context::Context;
pub(crate) use lobby::{Cause, Closes, ListenerKind, Lobby};

use crate::inbox::{Inbox, Note};
use crate::net::{self, BoundPort, Detached, Prelude};
use crate::status::history;
use crate::system::clock;
use crate::tls::Port;
use context::Connection;
use entrance::accept;

/// Pause after the system has refused to accept a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The ports of the listeners, bound.
#[derive(Debug)]
pub(crate) struct Listeners {
    /// For Redis clients that use TLS or a mixed port. Otherwise the engines accept them.
    pub redis: Option<BoundPort>,
    /// For Redis clients in cluster mode.
    pub cluster: Option<BoundPort>,
    /// For lines of JSON or text.
    pub lines: Option<BoundPort>,
    /// For HTTP.
    pub http: Option<BoundPort>,
    /// For gRPC.
    pub grpc: Option<BoundPort>,
    /// HTTP connections from the port for nodes, if that port serves HTTP too.
    pub passed: Option<mpsc::Receiver<Detached>>,
}

/// Opens the listeners. Their tasks run on the calling thread.
pub(crate) fn open(
    context: &Arc<Context>,
    listeners: Listeners,
    engines: &[Arc<Inbox>],
) -> io::Result<()> {
    net::spawn(early_writes::release(context.clone()));
    net::spawn(record_history(context.clone()));
    net::spawn(http::watch_drift(context.clone()));
    let settings = context.runtime_settings.clone();
    net::spawn(async move { settings.memory.close_stalled().await });
    for (port, in_cluster_mode) in [(listeners.redis, false), (listeners.cluster, true)] {
        let Some(port) = port else { continue };
        let engines = Engines::new(engines, in_cluster_mode);
        if context.settings.own.mixed_port && !in_cluster_mode {
            let this = context.clone();
            let router = http::router(context.clone());
            let engines = Arc::new(engines);
            accept(context, Port::Redis, port, move |connection| {
                mixed::serve(this.clone(), engines.clone(), router.clone(), connection)
            })?;
            continue;
        }
        accept(context, Port::Redis, port, move |connection| {
            engines.take(connection);
            ready(())
        })?;
    }
    if let Some(passed) = listeners.passed {
        let this = context.clone();
        let router = http::router(context.clone());
        serve_passed(context, passed, move |connection| {
            http::serve(this.clone(), router.clone(), connection)
        });
    }
    if let Some(port) = listeners.lines {
        let this = context.clone();
        accept(context, Port::Lines, port, move |connection| {
            lines::serve(this.clone(), connection)
        })?;
    }
    if let Some(port) = listeners.http {
        let this = context.clone();
        let router = http::router(context.clone());
        accept(context, Port::Http, port, move |connection| {
            http::serve(this.clone(), router.clone(), connection)
        })?;
    }
    if let Some(port) = listeners.grpc {
        let this = context.clone();
        let router = grpc::router(context);
        accept(context, Port::Grpc, port, move |connection| {
            grpc::serve(this.clone(), router.clone(), connection)
        })?;
    }
    Ok(())
}

/// Opens the Sentinel port. Engines know its clients by the address that they have connected to.
pub(crate) fn open_sentinel(
    context: &Arc<Context>,
    port: Option<BoundPort>,
    engines: &[Arc<Inbox>],
) -> io::Result<()> {
    let Some(port) = port else { return Ok(()) };
    let engines = Engines::new(engines, false);
    accept(context, Port::Redis, port, move |connection| {
        engines.take(connection);
        ready(())
    })
}

/// Records the history of the node for its dashboard.
async fn record_history(context: Arc<Context>) {
    let span = history::SPAN.as_millis() as u64;
    loop {
        // All nodes end their samples at the same moments.
        let rest = span - clock::wall().0 % span;
        tokio::time::sleep(Duration::from_millis(rest)).await;
        context.local_clients.refresh_status().await;
        context.end_sample();
    }
}

/// Distributes accepted Redis clients over the engines, in turn.
#[derive(Debug)]
struct Engines {
    inboxes: Vec<Arc<Inbox>>,
    next: AtomicUsize,
    /// Whether these clients send each command to the leader of its key.
    in_cluster_mode: bool,
}

impl Engines {
    fn new(inboxes: &[Arc<Inbox>], in_cluster_mode: bool) -> Self {
        Self { inboxes: inboxes.to_vec(), next: AtomicUsize::new(0), in_cluster_mode }
    }

    fn take(&self, connection: Connection) {
        self.take_with(connection, Prelude::default());
    }

    /// Takes a client whose greetings the lobby has answered.
    fn take_with(&self, connection: Connection, prelude: Prelude) {
        let at = self.next.fetch_add(1, Ordering::Relaxed) % self.inboxes.len();
        if let Ok(mut stream) = net::detach(connection.stream) {
            stream.prelude = Some(Box::new(Prelude { unread: connection.unread, ..prelude }));
            let place = connection.place;
            let in_cluster_mode = self.in_cluster_mode;
            self.inboxes[at].push(Note::Client { stream, place, in_cluster_mode });
        }
    }
}

/// Serves HTTP connections that the port for nodes has passed on.
fn serve_passed<F: Future<Output = ()> + Send + 'static>(
    context: &Context,
    passed: mpsc::Receiver<Detached>,
    serve: impl Fn(Connection) -> F + Send + Sync + 'static,
) {
    let mut passed = passed;
    let places = context.runtime_settings.places();
    net::spawn(async move {
        while let Some(stream) = passed.recv().await {
            let Ok(place) = places.clone().acquire_owned().await else { return };
            let attached = net::attach(stream);
            if let Ok(connection) = attached.and_then(|stream| Connection::new(stream, place)) {
                net::spawn(serve(connection));
            }
        }
    });
}

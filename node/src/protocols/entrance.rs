//! Accepts the connections of a listener, as many at a time as its limits allow.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;

use axum::Router;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};

use super::context::{Connection, Context};
use super::{ACCEPT_PAUSE, http};
use crate::admission::{Admission, LOOK, Limit};
use crate::net::{self, BoundPort, Claimant, Stream, TcpStream};
use crate::tls::{Incoming, Port, TOOL_PROTOCOL};

/// Passes the clients of a port to `serve`.
pub(super) fn accept<F: Future<Output = ()> + Send + 'static>(
    context: &Arc<Context>,
    port: Port,
    bound: BoundPort,
    serve: impl Fn(Connection) -> F + Send + Sync + 'static,
) -> io::Result<()> {
    let mut listener = bound.listen()?;
    let max = context.runtime_settings.memory.max_connections().filter(|_| port != Port::Redis);
    let memory = Arc::new(Semaphore::new(max.unwrap_or(Semaphore::MAX_PERMITS)));
    let places = context.runtime_settings.places();
    let serves_tools = port == Port::Redis && context.settings.http_port() > 0;
    let tools = serves_tools.then(|| http::tools::router(context.clone()));
    let entrance = Arc::new(Entrance { context: context.clone(), port, places, tools });
    let serve = Arc::new(serve);
    net::spawn(async move {
        loop {
            let mut stream = match poll_fn(|task| listener.poll_accept(task)).await {
                Ok(stream) => stream,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            // While this connection waits here, later ones wait in the system's backlog.
            let Some(pass) = entrance.pass_for(&mut stream).await else { continue };
            let memory = entrance.admission().await_place(&memory, Limit::Memory).await;
            let entrance = entrance.clone();
            let serve = serve.clone();
            net::spawn(async move {
                let admitted = entrance.admit(stream, pass).await;
                if let Some(connection) = admitted {
                    match entrance.routes_for(&connection.stream) {
                        // The future of each Redis client would otherwise be as large as this one.
                        Some(routes) => {
                            let context = entrance.context.clone();
                            Box::pin(http::serve(context, routes, connection)).await;
                        }
                        None => serve(connection).await,
                    }
                }
                drop(memory);
            });
        }
    });
    Ok(())
}

struct Entrance {
    context: Arc<Context>,
    port: Port,
    places: Arc<Semaphore>,
    /// The HTTP paths that tools may ask for at a port for Redis clients.
    tools: Option<Router>,
}

/// The right of an accepted connection to stay open.
enum Pass {
    Place(OwnedSemaphorePermit),
    /// The port is full, and the first bytes will show whether this is a probe.
    Look(OwnedSemaphorePermit),
    /// The same, but any other client cannot wait, because it would keep a file.
    LookWithoutFile(OwnedSemaphorePermit),
}

impl Entrance {
    fn admission(&self) -> &Admission {
        &self.context.runtime_settings.admission
    }

    /// The HTTP paths of a client, if it is a tool.
    fn routes_for(&self, stream: &Stream) -> Option<Router> {
        self.tools.as_ref().filter(|_| stream.protocol() == Some(TOOL_PROTOCOL)).cloned()
    }

    /// A shared reference would not do, because the streams of madsim are not `Sync`.
    async fn pass_for(&self, stream: &mut TcpStream) -> Option<Pass> {
        let admission = self.admission();
        let claimant = if self.port == Port::Http { Claimant::Http } else { Claimant::Client };
        if !net::may_keep(claimant, stream) {
            let look = admission.try_look(Limit::OpenFiles, stream);
            return look.filter(|_| self.port == Port::Redis).map(Pass::LookWithoutFile);
        }
        if !matches!(self.port, Port::Redis | Port::Http) {
            return Some(Pass::Place(admission.await_place(&self.places, Limit::MaxClients).await));
        }
        Some(match self.places.clone().try_acquire_owned() {
            Ok(place) => Pass::Place(place),
            Err(_) => Pass::Look(admission.await_look().await),
        })
    }

    /// Returns the connection of a client, once it has a place.
    async fn admit(&self, stream: TcpStream, pass: Pass) -> Option<Connection> {
        // If the connection is broken already, its first read shows that.
        let _ = net::set_up_client(&stream, self.context.runtime_settings.keepalive());
        match pass {
            Pass::Place(place) => Connection::new(self.greet(stream).await?, place).ok(),
            Pass::Look(look) => Box::pin(self.admit_surplus(stream, look)).await,
            Pass::LookWithoutFile(look) => Box::pin(self.admit_probe(stream, look)).await,
        }
    }

    /// Lets a probe pass. Any other client waits for a place, or is refused.
    async fn admit_surplus(
        &self,
        stream: TcpStream,
        look: OwnedSemaphorePermit,
    ) -> Option<Connection> {
        let admission = self.admission();
        let mut stream = self.greet(stream).await?;
        let place = tokio::select! {
            biased;
            Ok(place) = self.places.clone().acquire_owned() => Some(place),
            spare = admission.spare_place(&mut stream) => spare,
        };
        if let Some(place) = place {
            return Connection::new(stream, place).ok();
        }
        // Redis tells a surplus client so behind TLS too. A mixed port cannot know its protocol.
        let expects_error = self.port == Port::Redis
            && matches!(stream, Stream::Tls(_))
            && !self.context.settings.own.mixed_port;
        if !expects_error && admission.has_headroom_to_wait() {
            drop(look);
            let place = admission.await_place(&self.places, Limit::MaxClients).await;
            return Connection::new(stream, place).ok();
        }
        if self.port == Port::Redis {
            admission.refuse(stream, Limit::MaxClients).await;
        } else {
            admission.note_refusal(&stream.addresses().0, Limit::MaxClients);
        }
        None
    }

    /// Lets a probe pass, and refuses any other client.
    async fn admit_probe(
        &self,
        stream: TcpStream,
        _look: OwnedSemaphorePermit,
    ) -> Option<Connection> {
        let mut stream = timeout(LOOK, self.greet(stream)).await.ok()??;
        let Some(place) = self.admission().spare_place(&mut stream).await else {
            self.admission().refuse(stream, Limit::OpenFiles).await;
            return None;
        };
        Connection::new(stream, place).ok()
    }

    /// Completes the TLS handshake of a client, or accepts a node that has connected to a listener.
    async fn greet(&self, stream: TcpStream) -> Option<Stream> {
        match self.context.tls.accept_with(self.port, self.tools.is_some(), stream).await? {
            Incoming::Client(stream) => Some(stream),
            Incoming::Node(stream) => {
                self.context.links.accept_node(stream).await;
                None
            }
        }
    }
}

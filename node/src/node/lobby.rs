//! The thread of the listeners, and the lobby that answers at the ports until they open.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use tokio::sync::{mpsc, oneshot, watch};

use super::Node;
use super::ports::Ports;
use crate::error::NodeError;
use crate::link::{Links, Reason};
use crate::local_client::LocalClients;
use crate::net::{self, BoundPort, Stream};
use crate::protocols::{self, Cause, Closes, Context, ListenerKind, Listeners, Lobby};
use crate::runtime_settings::RuntimeSettings;
use crate::settings::Settings;
use crate::tls::Tls;

/// Connections of nodes at the ports for clients that wait for their handshake.
const MAX_WAITING: usize = 64;

/// The ports at which a node has waited, and its guests there. Dropping it closes both.
pub struct Waited {
    ports: Ports,
    engines: u8,
    guests: Closes,
}

impl Waited {
    /// The ports for the settings that the node has got, and the guests that stay. So no client
    /// notices the end of the wait, unless the node has joined a cluster with other engines.
    pub(super) async fn take_ports(
        waited: Option<Self>,
        settings: &Settings,
    ) -> Result<(Ports, Option<Closes>), NodeError> {
        Ok(match waited.filter(|it| it.engines == settings.shared.engines) {
            Some(it) => (it.ports.without_datagrams(settings).await?, Some(it.guests)),
            None => (Ports::bind(settings).await?, None),
        })
    }
}

/// Answers at the ports of `settings` until `step` is ready. `nodes` takes the connections of other
/// nodes, unread. All of this runs on the calling thread.
pub(super) async fn while_waiting<T>(
    settings: &Settings,
    tls: Arc<Tls>,
    reason: watch::Receiver<Reason>,
    nodes: mpsc::Sender<Stream>,
    step: impl Future<Output = T>,
) -> Result<(T, Waited), NodeError> {
    let bound = Ports::bind(settings).await?;
    let mut ports = bound.for_lobby()?;
    let failed = || NodeError::system("listening to clients");
    ports.push((ListenerKind::Nodes, bound.nodes.share().map_err(failed())?));
    let runtime_settings = Arc::new(RuntimeSettings::new(settings));
    let lobby = Lobby::new(settings, runtime_settings, tls, nodes, Cause::Waiting(reason));
    let guests = Closes(lobby.clone());
    tokio::select! {
        biased;
        done = step => Ok((done, Waited { ports: bound, engines: settings.shared.engines, guests })),
        error = lobby.serve(ports, None) => Err(failed()(error)),
    }
}

/// The lobby of a node that loads. Dropping it closes its ports.
pub(super) struct OpenLobby {
    lobby: Closes,
    /// The lobby in which the node has waited before.
    earlier: Option<Closes>,
    opens: oneshot::Sender<Opening>,
}

/// The parts with which the listeners open.
struct Opening {
    context: Arc<Context>,
    listeners: Listeners,
    sentinel: Option<BoundPort>,
    closed: oneshot::Receiver<()>,
}

impl Node {
    /// Starts the thread of the listeners, with the lobby.
    pub(super) fn open_lobby(
        &self,
        ports: &Ports,
        earlier: Option<Closes>,
    ) -> Result<OpenLobby, NodeError> {
        let ports = ports.for_lobby()?;
        let engines = self.inboxes.clone();
        let mut passed = self.settings.http_with_nodes.then(|| self.links.http_connections());
        let (nodes, calls) = mpsc::channel(MAX_WAITING);
        let shared = self.runtime_settings.clone();
        let cause = Cause::Loading(self.status.clone());
        let lobby = Lobby::new(&self.settings, shared, self.tls.clone(), nodes, cause);
        let (opens, mut opening) = oneshot::channel();
        let open = OpenLobby { lobby: Closes(lobby.clone()), earlier, opens };
        let links = self.links.clone();
        let serve = async move {
            net::spawn(greet_nodes(links, calls));
            let opening = tokio::select! {
                biased;
                opening = &mut opening => opening,
                error = lobby.serve(ports, passed.as_mut()) => {
                    tracing::error!(%error, "cannot answer clients until the node has loaded");
                    opening.await
                }
            };
            let Ok(Opening { context, listeners, sentinel, closed }) = opening else { return };
            let opened = protocols::open(&context, Listeners { passed, ..listeners }, &engines)
                .and_then(|()| protocols::open_sentinel(&context, sentinel, &engines));
            if let Err(error) = opened {
                tracing::error!(%error, "cannot open the listeners");
            }
            let _ = closed.await;
        };
        net::run_on_thread("ports".to_owned(), serve)
            .map_err(NodeError::system("starting a thread"))?;
        Ok(open)
    }

    /// Opens the listeners in place of the lobby. They close when the returned sender is dropped.
    pub(super) fn open_listeners(
        &self,
        OpenLobby { lobby, earlier, opens }: OpenLobby,
        listeners: Listeners,
        sentinel: Option<BoundPort>,
        seeds: mpsc::Sender<SocketAddr>,
    ) -> oneshot::Sender<()> {
        let context = self.context(seeds);
        protocols::early_writes::hold(&self.status, &self.settings);
        for Closes(lobby) in earlier.iter().chain([&lobby]) {
            lobby.admit(context.clone(), &self.inboxes);
        }
        self.status.loading.end();
        let (open, closed) = oneshot::channel();
        // The thread ends earlier only by a panic, which is in the log.
        let _ = opens.send(Opening { context, listeners, sentinel, closed });
        open
    }

    /// The parts of this node that its listeners use.
    pub(super) fn context(&self, seeds: mpsc::Sender<SocketAddr>) -> Arc<Context> {
        Arc::new(Context {
            node: self.settings.node,
            local_clients: LocalClients::new(self.inboxes.clone())
                .within(self.runtime_settings.bounds()),
            status: self.status.clone(),
            links: self.links.clone(),
            tls: self.tls.clone(),
            settings: self.settings.clone(),
            runtime_settings: self.runtime_settings.clone(),
            seeds: tokio::sync::Mutex::new(seeds),
            history: Mutex::default(),
        })
    }
}

/// Answers the nodes that connect to the lobby.
async fn greet_nodes(links: Arc<Links>, mut calls: mpsc::Receiver<Stream>) {
    while let Some(stream) = calls.recv().await {
        let links = links.clone();
        net::spawn(async move { links.accept_node(stream).await });
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;
    use crate::settings::Flags;
    use crate::system::ports::free_port;

    /// Sends bytes and the end of the stream, and returns all that comes back.
    async fn exchange(address: SocketAddr, request: &str) -> String {
        let mut stream = net::dial(address).await.unwrap();
        let mut reply = String::new();
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.shutdown().await.unwrap();
        stream.read_to_string(&mut reply).await.unwrap();
        reply
    }

    #[test]
    fn a_waiting_node_gives_its_reason_at_each_port_and_frees_them() {
        let port = || Some(free_port().unwrap());
        let flags = Flags {
            port: port(),
            gossip_port: port(),
            cluster_port: port(),
            lines_port: port(),
            http_port: port(),
            grpc_port: port(),
            engines: Some(2),
            partitions: Some(2),
            ..Flags::default()
        };
        let settings = Settings::check(&flags).unwrap();

        let (tell, reason) = watch::channel(Reason::default());
        let (nodes, mut calls) = mpsc::channel(1);
        let step = async {
            tell.send_modify(|it| it.text = "waits for a founding".to_owned());
            let redis = settings.clients_at;
            let http = settings.http_at.unwrap();
            let get = |path| format!("GET {path} HTTP/1.0\r\n\r\n");
            for (address, request, wanted) in [
                (redis, "PING\r\n".to_owned(), "-CLUSTERDOWN this node waits for a founding"),
                (redis, "INFO\r\n".to_owned(), "unavailable:this node waits for a founding"),
                (redis, "INFO persistence\r\n".to_owned(), "loading:0"),
                (settings.lines_at.unwrap(), "SET a 1\n".to_owned(), "waits for a founding"),
                (http, get("/health/live"), " 200 "),
                (http, get("/health/ready"), " 503 "),
                (http, get("/status"), "waits for a founding"),
            ] {
                let reply = exchange(address, &request).await;
                assert!(reply.contains(wanted), "{request}: {reply}");
            }
            for address in [settings.nodes_at, redis] {
                net::dial(address).await.unwrap().write_all(&net::MAGIC).await.unwrap();
                let mut stream: Stream = calls.recv().await.unwrap();
                assert_eq!(stream.read_u32().await.unwrap().to_be_bytes(), net::MAGIC);
            }
            let mut guest = net::dial(redis).await.unwrap();
            guest.write_all(b"SELECT 1\r\n").await.unwrap();
            guest.read_exact(&mut [0; 5]).await.unwrap();
            guest
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let tls = Tls::new(&settings).unwrap();
            let waited = while_waiting(&settings, tls, reason, nodes, step);
            let (mut guest, _) = Box::pin(waited).await.unwrap();
            Ports::bind(&settings).await.unwrap();
            assert_eq!(guest.read(&mut [0]).await.unwrap(), 0, "guests are disconnected");
        });
    }
}

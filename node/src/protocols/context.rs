//! The types that all listeners share: the context of the node, and an accepted connection.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use driftless_core::NodeId;
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use crate::link::Links;
use crate::local_client::LocalClients;
use crate::net::{self, Stream};
use crate::runtime_settings::RuntimeSettings;
use crate::settings::Settings;
use crate::status::history::{History, SPAN, Sample};
use crate::status::{Health, NodeStatus};
use crate::system::clock;
use crate::tls::Tls;

/// The parts of a node that its listeners use.
#[derive(Debug)]
pub(crate) struct Context {
    /// This node.
    pub node: NodeId,
    /// Opens sessions with the engines.
    pub local_clients: LocalClients,
    /// The status of the node.
    pub status: Arc<NodeStatus>,
    /// Accepts nodes that connect to a listener.
    pub links: Arc<Links>,
    /// Accepts TLS connections.
    pub tls: Arc<Tls>,
    /// The settings at the start of the node.
    pub settings: Settings,
    /// The limits on clients, which may change while the node runs.
    pub runtime_settings: Arc<RuntimeSettings>,
    /// Passes addresses of members to gossip. Its lock lets one request at a time look for them.
    pub seeds: tokio::sync::Mutex<mpsc::Sender<SocketAddr>>,
    /// The last hour of the node.
    pub history: Mutex<History>,
}

impl Context {
    /// The health of the node at this moment.
    pub(super) async fn health(&self) -> Health {
        self.local_clients.refresh_status().await;
        self.status.health()
    }

    /// Ends a sample of the history.
    pub(super) fn end_sample(&self) {
        let span = SPAN.as_millis() as u64;
        let at = clock::wall().0 / span * span;
        let engines = self.status.engines();
        self.status.footprints.note(at, &engines);
        self.history().note(at, &engines);
    }

    /// The samples of the last hour that ended after `at`.
    pub(super) fn samples_after(&self, at: u64) -> Vec<Sample> {
        self.history().after(at)
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An accepted connection.
pub(super) struct Connection {
    pub(super) stream: Stream,
    /// The bytes that the lobby has read from the stream.
    pub(super) unread: Vec<u8>,
    pub(super) peer: SocketAddr,
    pub(super) local: SocketAddr,
    /// The connection's share of the limit. Dropping it admits another one.
    pub(super) place: OwnedSemaphorePermit,
}

impl Connection {
    pub(super) fn new(stream: Stream, place: OwnedSemaphorePermit) -> io::Result<Self> {
        // A connection that was reset has no peer any more, but its requests are still there.
        let peer = stream.peer_addr().unwrap_or_else(|_| SocketAddr::from(([0; 4], 0)));
        let local = match stream.local_addr() {
            Err(_) if net::unix_path(stream.socket()).is_some() => peer,
            local => local?,
        };
        Ok(Self { stream, unread: Vec::new(), peer, local, place })
    }
}

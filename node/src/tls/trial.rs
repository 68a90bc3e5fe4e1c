//! Trial handshakes with the other nodes, after the certificates have changed.
//!
//! Open links outlast a reload. So files that are valid, but do not fit those of other nodes, would
//! show only when a link breaks. They stay in use, because the others may be about to change too.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use driftless_core::NodeId;
use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;

use super::Tls;
use crate::net;
use crate::status::NodeStatus;

/// The time limit of a trial, and the pause before failed trials are repeated.
const TIMEOUT: Duration = Duration::from_secs(3);

impl Tls {
    /// After each reload, names the nodes to which no new link could be made, until there are none.
    pub(crate) async fn try_reloads(
        &self,
        others: impl Fn() -> Vec<(NodeId, SocketAddr)>,
        status: &NodeStatus,
    ) -> Infallible {
        let mut reported = Vec::new();
        loop {
            if reported.is_empty() {
                self.reloaded.notified().await;
            } else {
                let _ = timeout(TIMEOUT, self.reloaded.notified()).await;
            }
            let mut unfit = Vec::new();
            for (NodeId(node), address) in others() {
                let Some(error) = self.objection(address).await else { continue };
                unfit.push(node);
                if !reported.contains(&node) {
                    tracing::error!(
                        node,
                        %error,
                        "the certificates do not fit those of another node, so the next link to it \
                         will fail: tls-ca must have the authorities of both, on both nodes"
                    );
                    status.record_event(format!("has certificates that do not fit node {node}"));
                }
            }
            if unfit.is_empty() {
                tracing::info!("the certificates fit those of all nodes within reach");
            }
            reported = unfit;
        }
    }

    /// Why one side refuses the certificate of the other. A node that is down objects to nothing.
    async fn objection(&self, address: SocketAddr) -> Option<io::Error> {
        let trial = async {
            let mut stream = self.connect_to_node(net::dial(address).await?, address).await?;
            // In TLS 1.3, the verdict on a client arrives after its part of the handshake.
            stream.close_notify();
            stream.read(&mut [0]).await
        };
        let error = timeout(TIMEOUT, trial).await.ok()?.err()?;
        (error.kind() == io::ErrorKind::InvalidData).then_some(error)
    }
}

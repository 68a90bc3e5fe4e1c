//! Connects engines on demand. The node with the higher number makes the connection, so no two
//! connections cross. The other node only exchanges a `Hello`, which asks for that.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind::ConnectionRefused;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use driftless_core::{EngineId, NodeId};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::discovery::lock;
use super::guard::has_hung_up;
use super::{HelloError, Links};

/// First time between the starts of two attempts to connect.
const FIRST_PAUSE: Duration = Duration::from_millis(20);

/// The connections that were asked for since the last look.
#[derive(Debug, Default)]
pub(super) struct Wanted {
    ends: Mutex<BTreeSet<(NodeId, EngineId)>>,
    changed: Notify,
}

impl Links {
    /// Asks for one attempt to connect an engine to the same engine of another node.
    pub(crate) fn want(&self, node: NodeId, engine: EngineId) {
        if lock(&self.wanted.ends).insert((node, engine)) {
            self.wanted.changed.notify_one();
        }
    }

    /// Passes each request to the task of its connection.
    pub(super) async fn dial(self: Arc<Self>) {
        let mut tasks: BTreeMap<_, Arc<Notify>> = BTreeMap::new();
        loop {
            self.wanted.changed.notified().await;
            let ends = std::mem::take(&mut *lock(&self.wanted.ends));
            for (node, engine) in ends {
                let start = || {
                    let wanted = Arc::new(Notify::new());
                    tokio::spawn(self.clone().connect_when(wanted.clone(), node, engine));
                    wanted
                };
                tasks.entry((node, engine)).or_insert_with(start).notify_one();
            }
        }
    }

    async fn connect_when(self: Arc<Self>, wanted: Arc<Notify>, node: NodeId, engine: EngineId) {
        let mut addresses = self.addresses.clone();
        let known = addresses.wait_for(|known| known.contains_key(&node));
        let Ok(mut address) = known.await.map(|known| known[&node]) else { return };
        let mut pause = FIRST_PAUSE;
        let mut logged = String::new();
        loop {
            wanted.notified().await;
            // Gossip forgets dead nodes after a while, but they may return.
            address = self.heard_at(node).unwrap_or(address);
            let begun = Instant::now();
            let outcome = self.connect(node, engine, address).await;
            if outcome.as_ref().is_err_and(is_refusal) {
                self.engines[usize::from(engine.0)].push_refusal(node);
            }
            match outcome.map_err(|error| error.to_string()) {
                Ok(()) => {
                    pause = FIRST_PAUSE;
                    logged = String::new();
                }
                Err(error) if error != logged && node < self.node => {
                    tracing::info!(node = node.0, %address, %error, "cannot connect to a node yet");
                    logged = error;
                }
                Err(_) => {}
            }
            // The attempt after a lasting connection comes at once: it tells of a crash.
            sleep_until(begun + pause).await;
            pause = (pause * 2).min(self.reconnect);
        }
    }

    /// Makes a connection and waits until it is lost, or asks the other node to make it.
    async fn connect(
        &self,
        node: NodeId,
        engine: EngineId,
        address: SocketAddr,
    ) -> Result<(), HelloError> {
        let (stream, greeting) = self.handshake(address, Some(engine), Some(node)).await?;
        let theirs = &greeting.hello;
        if theirs.node != node || theirs.engine != Some(engine) || !self.check_peer(&greeting) {
            return Err(HelloError::Foreign);
        }
        if node < self.node {
            let _ = self.attach_to_engine(&greeting, engine, stream)?.await;
        }
        Ok(())
    }
}

/// Whether nothing serves at the other end. A proxy, or a process that is just ending, takes the
/// connection and then drops it.
fn is_refusal(error: &HelloError) -> bool {
    has_hung_up(error) || matches!(error, HelloError::Io(it) if it.kind() == ConnectionRefused)
}

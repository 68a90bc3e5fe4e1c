//! A standalone node, from start to stop. No other node can reach it, so it waits for none.

mod changes;
mod entrance;
mod handle;
mod saves;

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use driftless_core::FinalSave;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use super::{Node, check, config, reserve_files, unless_stopped};
use crate::disk::Disks;
use crate::error::NodeError;
use crate::link::Addresses;
use crate::local_client::LocalClients;
use crate::net::{self, Datagrams};
use crate::protocols::{Cause, Lobby};
use crate::recording::Recording;
use crate::settings::Settings;
use crate::standalone::{Host, Occasion};
use crate::tls::Tls;
use entrance::Entrance;
pub use entrance::Socket;
use handle::Handle;
use saves::Saver;

/// The shortest and the longest time between two looks at whether the engine serves.
const SHORTEST_LOOK: Duration = Duration::from_millis(1);
const LONGEST_LOOK: Duration = Duration::from_millis(25);

/// Runs a node that listens only on `sockets`, until it is stopped or an error ends it.
pub async fn run(
    mut settings: Settings,
    mut disks: impl Disks,
    sockets: Vec<Socket>,
    host: Arc<dyn Host>,
    stop: impl Future<Output = io::Result<()>>,
) -> Result<(), NodeError> {
    let mut stop = pin!(stop);
    reserve_files(&settings);
    let tls = Tls::new(&settings)?;
    net::spawn(tls.clone().reload_on_change());
    let found = disks.peek()?;
    settings.membership.joined |= !disks.addresses().is_empty();
    let (publish, addresses) = watch::channel(Addresses::default());
    let (fatal, mut failed) = mpsc::channel(4);
    let node = Node::new(settings, found, tls, addresses, fatal);
    node.runtime_settings.host.set(host.clone()).expect("the node is new");
    let lobby = node.open_sockets(sockets, &host)?;

    disks.claim()?;
    node.retain(&mut disks);
    let recording = Recording::start(&node.settings)?;
    let seed = config::seed()?;
    let (shutdown, mut requested) = mpsc::channel(1);
    let ports = node.inboxes.iter().map(|_| None).collect();
    let recovery = node.start_engines(ports, &mut disks, seed, &recording, &shutdown);
    let Some(started) = unless_stopped(&mut stop, recovery).await? else { return Ok(()) };
    let (engines, _) = started?;
    let cluster = (config::cluster(&node.settings).await, seed);
    let recorder = recording.of_membership();
    let gossip = node.start_gossip(cluster, recorder, Datagrams::closed(), publish, Vec::new());

    let handle = Handle::new(&node, host.clone());
    let serve = async {
        let Some(prepared) = unless_stopped(&mut stop, node.prepare(&handle)).await? else {
            return Ok(());
        };
        prepared?;
        let saver = Saver::start(handle.clone()).await;
        node.status.start.note_serving();
        lobby.admit(node.context(gossip.seeds.clone()), &node.inboxes);
        node.status.loading.end();
        host.announce();
        loop {
            let wish = tokio::select! {
                biased;
                signal = &mut stop => {
                    signal.map_err(NodeError::system("waiting for a signal"))?;
                    None
                }
                Some(_) = requested.recv() => Some(node.status.backups.final_save()),
            };
            let occasion = wish.map_or(Occasion::Signal, |wish| Occasion::Shutdown {
                dump: wish != FinalSave::Skipped,
            });
            let saved = saver.save_for(occasion).await;
            // As in Redis, a failed save cancels the SHUTDOWN.
            if saved.is_ok() || wish != Some(FinalSave::Required) {
                return saved.map_err(NodeError::system("saving"));
            }
        }
    };
    let served = tokio::select! {
        biased;
        Some(error) = failed.recv() => return Err(error),
        served = Box::pin(serve) => served,
    };
    host.announce_stop();
    node.status.begin_stop();
    node.stop_engines(engines, true).await;
    gossip.leave().await;
    // The failure of an engine is the cause of any other.
    check(&mut failed).and(served)
}

impl Node {
    /// Accepts clients. They wait in the returned lobby until it admits them.
    fn open_sockets(
        &self,
        sockets: Vec<Socket>,
        host: &Arc<dyn Host>,
    ) -> Result<Arc<Lobby>, NodeError> {
        let shared = self.runtime_settings.clone();
        let cause = Cause::Loading(self.status.clone());
        let (no_nodes, _) = mpsc::channel(1);
        let lobby = Lobby::new(&self.settings, shared, self.tls.clone(), no_nodes, cause);
        let entrance = Entrance::new(self, lobby.clone(), host.clone());
        for socket in sockets {
            entrance.open(socket).map_err(NodeError::system("listening to clients"))?;
        }
        Ok(lobby)
    }

    /// Waits until the engine serves, and lets the host load its keys and users.
    async fn prepare(&self, handle: &Handle) -> Result<(), NodeError> {
        let count = self.status.ring().nodes().count();
        if count > 1 {
            let problem = format!(
                "it belongs to a cluster of {count} nodes: start it with `driftless serve`"
            );
            return Err(NodeError::Directory { path: self.settings.own.data_dir.clone(), problem });
        }
        let engines = LocalClients::new(self.inboxes.clone());
        let begun = Instant::now();
        engines.refresh_status().await;
        while self.status.health().obstacle.is_some() {
            sleep((begun.elapsed() / 16).clamp(SHORTEST_LOOK, LONGEST_LOOK)).await;
            engines.refresh_status().await;
        }
        let prepared = handle.run(|host, node| host.prepare(Arc::new(node.clone()))).await;
        prepared.map_err(NodeError::system("cannot start"))
    }
}

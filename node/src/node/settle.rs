//! The wait of a node with an empty data directory, until it joins or founds a cluster.

use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::sleep;

use super::lobby::{Waited, while_waiting};
use crate::disk::{self, Identity};
use crate::error::NodeError;
use crate::link::{Newcomer, Reason};
use crate::settings::{RingSummary, Settings};

/// Connections of other nodes that wait for their handshake.
const MAX_WAITING: usize = 64;
/// Time between two looks at the data directory.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// What a node with an empty directory runs with.
pub struct Settled {
    /// Its settings.
    pub settings: Settings,
    /// The ring of the cluster, if it joins one.
    pub joined: Option<RingSummary>,
    /// Its ports, if it has had to wait.
    pub waited: Option<Waited>,
}

/// Like [`Newcomer::settle`]. But unless the node founds by itself, its ports are open
/// while it waits: for probes, for other founders, and for `driftless found`. `listens` gets the
/// reason of that wait when it begins.
///
/// `None`: the directory has got its files meanwhile, as from a late mount. Start again.
pub async fn settle(
    newcomer: &Newcomer,
    accepts_loss: bool,
    listens: impl FnOnce(&Reason),
) -> Result<Option<Settled>, NodeError> {
    tokio::select! {
        biased;
        appeared = await_identity(newcomer, accepts_loss) => appeared.map(|()| None),
        settled = search(newcomer, listens) => settled.map(Some),
    }
}

/// Tells the search what the directory shows, until that has an identity.
async fn await_identity(newcomer: &Newcomer, accepts_loss: bool) -> Result<(), NodeError> {
    let Some(path) = newcomer.directory() else { return pending().await };
    while Identity::read(path)?.is_none() {
        newcomer.looked(disk::is_orphaned(path) && !accepts_loss);
        sleep(LOOK_EVERY).await;
    }
    Ok(())
}

async fn search(newcomer: &Newcomer, listens: impl FnOnce(&Reason)) -> Result<Settled, NodeError> {
    let at_once = |(settings, joined)| Settled { settings, joined, waited: None };
    let Some(mut reason) = newcomer.reason_to_listen() else {
        return newcomer.settle_with_ring().await.map(at_once);
    };
    let mut settling = pin!(newcomer.settle_with_ring());
    // A node that finds its cluster at once opens its ports only once.
    tokio::select! {
        biased;
        settled = &mut settling => return settled.map(at_once),
        _ = reason.changed() => (),
    }
    // A wrong setting is named now, and not after the wait.
    newcomer.settings.check_effects()?;
    let first_reason = reason.borrow().clone();
    let (nodes, streams) = mpsc::channel(MAX_WAITING);
    let step = async {
        listens(&first_reason);
        tokio::select! {
            biased;
            never = newcomer.reply(streams) => match never {},
            settled = settling => settled,
        }
    };
    let tls = newcomer.tls.clone();
    let (settled, waited) = while_waiting(&newcomer.settings, tls, reason, nodes, step).await?;
    settled.map(|(settings, joined)| Settled { settings, joined, waited: Some(waited) })
}

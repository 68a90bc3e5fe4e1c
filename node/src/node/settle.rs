//! The wait of a node with an empty data directory, until it joins or founds a cluster.

use std::pin::pin;

use tokio::sync::mpsc;

use super::lobby::while_waiting;
use crate::error::NodeError;
use crate::link::Newcomer;
use crate::settings::{Extras, RingSummary, Settings};

/// Connections of other nodes that wait for their handshake.
const MOST_WAITING: usize = 64;

/// Like [`Newcomer::settle_with_ring`]. But unless the node founds by itself, its ports are open
/// while it waits: for probes, for other founders, and for `driftless found`. `listens` gets the
/// reason of that wait when it begins.
pub async fn settle(
    newcomer: &Newcomer,
    extras: &Extras,
    listens: impl FnOnce(&str),
) -> Result<(Settings, Option<RingSummary>), NodeError> {
    let Some(mut reason) = newcomer.reason_to_listen() else {
        return newcomer.settle_with_ring().await;
    };
    let mut settling = pin!(newcomer.settle_with_ring());
    // A node that finds its cluster at once opens its ports only once.
    tokio::select! {
        biased;
        settled = &mut settling => return settled,
        _ = reason.changed() => (),
    }
    let first_reason = reason.borrow().clone();
    let (nodes, streams) = mpsc::channel(MOST_WAITING);
    let step = async {
        listens(&first_reason);
        tokio::select! {
            biased;
            never = newcomer.answer(streams) => match never {},
            settled = settling => settled,
        }
    };
    while_waiting(&newcomer.settings, extras, newcomer.tls.clone(), reason, nodes, step).await?
}

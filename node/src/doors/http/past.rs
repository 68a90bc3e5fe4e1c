//! What an operator needs to go back in time: how far the history reaches, and the latest flushes.

use driftless_core::NodeId;
use driftless_core::ring::Ring;
use serde_json::Value;

use crate::disk::live;
use crate::doors::context::Context;
use crate::overview::{FlushFacts, NodeDetails};
use crate::status::Flushes;

/// The earliest Unix time that the files of this node can rebuild, in milliseconds.
///
/// This lists the data directory. Another thread does that, so that a slow disk holds up no other
/// client of the doors. Requests take turns, so that many of them need only one thread.
pub(super) async fn of_node(Context { settings, status, .. }: &Context) -> Option<u64> {
    let turn = status.listing.clone().lock_owned().await;
    let (path, engines) = (settings.own.data_dir.clone(), settings.shared.engines);
    let ring = status.ring();
    let list = move || {
        let from = live::history_from(&path, engines, &ring);
        drop(turn);
        from
    };
    tokio::task::spawn_blocking(list).await.ok()?
}

/// The same for a majority of each partition's replicas. A single node would not do: its estimate
/// is too early for a replica that has moved there.
pub(super) fn of_cluster(ring: &Ring, details: &[NodeDetails]) -> Option<u64> {
    let of_node = |node: &NodeId| details.iter().find(|it| it.node == node.0)?.history_from_ms;
    ring.partitioning().each_partition().try_fold(0, |latest, id| {
        let mut times: Vec<u64> = ring.row(id).voters().iter().filter_map(of_node).collect();
        times.sort_unstable();
        Some(latest.max(*times.get(times.len() / 2)?))
    })
}

/// The latest flushes in the statistics of some nodes, oldest first.
pub(super) fn flushes<'a>(stats: impl Iterator<Item = &'a Value>) -> Vec<FlushFacts> {
    let of_node = |stats: &Value| -> Vec<FlushFacts> {
        serde_json::from_value(stats["flushes"].clone()).unwrap_or_default()
    };
    let mut all: Vec<_> = stats.flat_map(of_node).collect();
    all.sort_by_key(|flush| flush.at_ms);
    all.split_off(all.len().saturating_sub(Flushes::MOST))
}

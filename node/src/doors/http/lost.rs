//! Partitions that have lost most of their copies, and the way out, for `GET /status`.

use driftless_core::ring::{Ring, Row};
use driftless_core::{NodeId, PartitionId};
use serde_json::Value;

use super::cluster;

/// The remedy that loses nothing, once disks are empty or damaged.
const INTACT: &str = "start their nodes on intact disks, if there are any. Otherwise";
const WAY_OUT: &str = "restart all nodes with `driftless serve --accept-loss` to go on with the best \
                       copies that are left, or save these with `driftless export`";

/// What an operator can do about partitions that elect no leader by themselves. `nodes` and
/// `partitions` are as in `GET /live`.
pub(super) fn way_out(ring: &Ring, nodes: &[Value], partitions: &[Value]) -> Option<String> {
    let told = |node| nodes.iter().find(|told| told["node_id"] == cluster::name(node));
    let is_damaged = |node, id: PartitionId| {
        let damaged = told(node).and_then(|told| told["stats"]["damaged_partitions"].as_array());
        damaged.is_some_and(|damaged| damaged.contains(&id.0.into()))
    };
    // All replicas of a new partition are empty.
    let rows = || ring.rows().filter(|(id, row)| !ring.is_eventual(*id) && !row.is_new());
    let lost = rows().filter(|(id, row)| lacks_majority(*row, |node| is_damaged(node, *id)));
    let lost: Vec<_> = lost.map(|(id, _)| id).collect();
    let with_keys = lost.iter().filter(|id| **id != PartitionId::RING).count();
    let loss = match with_keys {
        0 => "the ring has lost most of its copies".to_owned(),
        1 => "1 partition has lost most of its copies".to_owned(),
        _ => format!("{with_keys} partitions have lost most of their copies"),
    };
    if !lost.is_empty() {
        return Some(format!("{loss}: {INTACT} {WAY_OUT}"));
    }
    let is_down =
        |node| told(node).is_none_or(|it| it["status"] == "dead" || it["status"] == "left");
    let is_out = |id| move |node| is_down(node) || is_damaged(node, id);
    let waits = |(id, row): (_, Row<'_>)| {
        2 * row.voters().iter().filter(|node| is_out(id)(**node)).count() >= row.voters().len()
    };
    (partitions.iter().any(|it| it["leader"].is_null()) && rows().any(waits)).then(|| {
        let next = if rows().any(|(id, row)| lacks_majority(row, is_out(id))) {
            format!("Then {WAY_OUT}")
        } else {
            "The other nodes fill them, and nothing is lost".to_owned()
        };
        format!(
            "start the missing nodes. If their disks are gone for good, start empty nodes with \
             their numbers. {next}"
        )
    })
}

/// Whether the voters beside the damaged ones are too few to elect a leader. Of two, one is enough.
fn lacks_majority(row: Row<'_>, is_damaged: impl Fn(NodeId) -> bool) -> bool {
    let all = row.voters().len();
    let intact = row.voters().iter().filter(|node| !is_damaged(**node)).count();
    all > 0 && 2 * intact <= all && (all, intact) != (2, 1)
}

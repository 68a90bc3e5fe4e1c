//! States that a cluster cannot leave by itself, and their ways out, for `GET /status`.

use std::collections::BTreeSet;

use driftless_core::ring::{Ring, Row, State};
use driftless_core::{NodeId, PartitionId};
use serde_json::Value;

use super::cluster;
use crate::status::named;

/// The remedy that loses nothing, once disks are empty or damaged.
const INTACT: &str = "start their nodes on intact disks, if there are any. Otherwise";
const WAY_OUT: &str = "restart all nodes with `driftless serve --accept-loss` to go on with the best \
                       copies that are left, or save these with `driftless export`";

/// The most partitions that one sentence lists.
const MAX_NAMED: usize = 8;

/// What an operator can do about partitions that elect no leader by themselves. `nodes` and
/// `partitions` are as in `GET /live`.
pub(super) fn way_out(ring: &Ring, nodes: &[Value], partitions: &[Value]) -> Option<String> {
    let is_damaged = |node, id| is_damaged(nodes, node, id);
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
        return Some(format!("{loss}: {INTACT} {WAY_OUT}{}", awaited_nodes(ring, nodes)));
    }
    let is_out = |id| move |node| is_down(nodes, node) || is_damaged(node, id);
    let waits = |(id, row): (_, Row<'_>)| {
        2 * row.voters().iter().filter(|node| is_out(id)(**node)).count() >= row.voters().len()
    };
    (partitions.iter().any(|it| it["leader"].is_null()) && rows().any(waits)).then(|| {
        let is_removed = |node: &&NodeId| matches!(ring.member(**node), Some((_, State::Out)));
        let voters = rows().filter(|it| waits(*it)).flat_map(|(_, row)| row.voters());
        let removed: BTreeSet<_> =
            voters.filter(is_removed).copied().filter(|it| is_down(nodes, *it)).collect();
        if !removed.is_empty() {
            let removed = named(&Vec::from_iter(removed));
            return format!("partitions still need the removed {removed}: start with --rejoin");
        }
        // Advice that loses writes stays in one sentence with its condition.
        let next = if rows().any(|(id, row)| lacks_majority(row, is_out(id))) {
            format!(", and {WAY_OUT}")
        } else {
            ". The other nodes fill them, and nothing is lost".to_owned()
        };
        format!(
            "start the missing nodes. If their disks are gone for good, start empty nodes with \
             their numbers{next}"
        )
    })
}

/// Names the stopped nodes that `--accept-loss` waits for. Even a node without replicas counts,
/// because it may know a later ring.
fn awaited_nodes(ring: &Ring, nodes: &[Value]) -> String {
    let down: Vec<_> = ring.nodes().filter(|node| is_down(nodes, *node)).collect();
    if down.is_empty() {
        return String::new();
    }
    format!(
        ". The flag waits for every node: start {} too, with --node-num and an empty directory \
         where the disk is gone",
        named(&down)
    )
}

/// The founding, resharding or transaction that cannot end, and what it needs.
pub(super) fn stalls(ring: &Ring, nodes: &[Value], partitions: &[Value]) -> Vec<String> {
    stalled_founding(ring, nodes, partitions)
        .into_iter()
        .chain(stalled_cutover(ring, nodes))
        .chain(stuck_locks(ring, nodes))
        .collect()
}

/// A first election needs all replicas, because an empty disk may be a lost one.
fn stalled_founding(ring: &Ring, nodes: &[Value], partitions: &[Value]) -> Option<String> {
    let lacks_leader = |id: PartitionId| match id {
        PartitionId::RING => ring.epoch().0 == 0,
        _ => partitions.iter().any(|it| it["partition"] == id.0 && it["leader"].is_null()),
    };
    let rows: Vec<_> = ring.rows().filter(|(id, row)| row.is_new() && lacks_leader(*id)).collect();
    let replicas: BTreeSet<_> = rows.iter().flat_map(|(_, row)| row.nodes()).collect();
    let missing: Vec<_> = replicas.into_iter().filter(|node| is_down(nodes, *node)).collect();
    if !missing.is_empty() {
        return Some(format!(
            "new partitions need all their replicas to elect a first leader: start {}, on an empty \
             data directory if the disk is lost",
            named(&missing)
        ));
    }
    let is_lost = |&(id, row): &(PartitionId, Row<'_>)| {
        let is_empty = |node| is_damaged(nodes, node, id);
        lacks_majority(row, is_empty) && !row.nodes().all(is_empty)
    };
    rows.iter().any(is_lost).then(|| {
        format!(
            "a new partition has begun, but most of its disks are empty: if this lasts, {WAY_OUT}"
        )
    })
}

/// Only the ring knows whether the old partitions or the new ones have the keys.
fn stalled_cutover(ring: &Ring, nodes: &[Value]) -> Option<String> {
    ring.pause()?;
    missing_majority(ring, nodes).map(|missing| {
        format!(
            "the ring has lost its majority in the cutover of a resharding, and sealed partitions \
             serve no keys: start {} again. If the disks are lost, start empty nodes with their \
             numbers, and {WAY_OUT}",
            named(&missing)
        )
    })
}

/// Only the leader of the ring knows whether a transaction across partitions has committed.
fn stuck_locks(ring: &Ring, nodes: &[Value]) -> Option<String> {
    let reports = nodes.iter().filter_map(|it| it["stats"]["stuck_locks"].as_array());
    let stuck: BTreeSet<_> = reports.flatten().filter_map(Value::as_u64).collect();
    let ids: Vec<_> = stuck.iter().take(MAX_NAMED).map(u64::to_string).collect();
    let place = match stuck.len() {
        0 => return None,
        1 => format!("partition {}", ids[0]),
        2..=MAX_NAMED => format!("partitions {}", ids.join(", ")),
        all => format!("partitions {} and {} more", ids.join(", "), all - MAX_NAMED),
    };
    let cause = match missing_majority(ring, nodes) {
        Some(missing) => format!("the ring has lost its majority: start {} again", named(&missing)),
        None => "the leader of the ring does not answer: check its disk and its links".to_owned(),
    };
    Some(format!("a transaction keeps keys locked in {place}, because {cause}"))
}

/// The voters of the ring that are down or damaged, if the others are no majority.
fn missing_majority(ring: &Ring, nodes: &[Value]) -> Option<Vec<NodeId>> {
    let voters = ring.row(PartitionId::RING).voters();
    let is_out =
        |node: &NodeId| is_down(nodes, *node) || is_damaged(nodes, *node, PartitionId::RING);
    let missing: Vec<_> = voters.iter().copied().filter(is_out).collect();
    (2 * missing.len() >= voters.len()).then_some(missing)
}

fn report_of(nodes: &[Value], node: NodeId) -> Option<&Value> {
    nodes.iter().find(|told| told["node_id"] == cluster::name(node))
}

fn is_down(nodes: &[Value], node: NodeId) -> bool {
    report_of(nodes, node).is_none_or(|it| it["status"] == "dead" || it["status"] == "left")
}

fn is_damaged(nodes: &[Value], node: NodeId, id: PartitionId) -> bool {
    let damaged =
        report_of(nodes, node).and_then(|it| it["stats"]["damaged_partitions"].as_array());
    damaged.is_some_and(|damaged| damaged.contains(&id.0.into()))
}

/// Whether the voters beside the damaged ones are too few to elect a leader. Of two, one is enough.
fn lacks_majority(row: Row<'_>, is_damaged: impl Fn(NodeId) -> bool) -> bool {
    let all = row.voters().len();
    let intact = row.voters().iter().filter(|node| !is_damaged(**node)).count();
    all > 0 && 2 * intact <= all && (all, intact) != (2, 1)
}

//! The recent flushes for the status page, each with the command that undoes it, or its undo.

use std::time::Duration;

use driftless_core::offline::WhichFlush;
use driftless_core::placement::KeyspaceSet;
use driftless_core::ring::Ring;
use driftless_core::{Keyspace, NodeId, WallTime};
use serde::Serialize;
use serde_json::Value;

use super::cluster;
use super::undo_records::Undos;
use crate::calendar;
use crate::protocols::context::Context;
use crate::status::overview::{FlushFacts, Report};
use crate::system::clock;

/// A flush is shown for this long, or for `flush-retention-s` if that is longer.
const MIN_SHOWN: Duration = Duration::from_hours(1);
/// Flushes within this time count as one, and so do the times of one flush at different nodes.
const BURST_MS: u64 = WhichFlush::BURST_MS.unsigned_abs();

const NO_HISTORY: &str = "It cannot be undone, because eventual keyspaces have no history.";
/// A node knows from when on its files are complete, but older ones may happen to be there too.
const OUT_OF_REACH: &str = "The running nodes may no longer have the keys from before it. If \
                            driftless restore does not find them, load a backup.";
const NOT_APPLIED: &str = "No running node has applied it so far.";

/// A flush, and how to undo it.
#[derive(Debug, Serialize)]
pub(super) struct Undo {
    at_ms: u64,
    /// `None` if no running node has received it from a client.
    sent: Option<FlushFacts>,
    /// The Unix time at which its keys came back.
    undone_ms: Option<u64>,
    /// `None` if it is undone, or the nodes lack what that takes.
    command: Option<String>,
    /// Why there is no command, or what it does not bring back.
    remark: Option<&'static str>,
}

/// What the nodes have reported about their past.
struct Past<'a> {
    ring: &'a Ring,
    /// Each with its `stats`, as the page gets them.
    nodes: &'a [Value],
}

/// The recent flushes, newest first.
pub(super) fn recent(context: &Context, nodes: &[Value], report: &Report) -> Vec<Undo> {
    let ring = context.status.ring();
    let undos = Undos::new(&report.undos, &ring);
    let past = Past { ring: &ring, nodes };
    let unlisted =
        super::past::unlisted_flush_ms(nodes.iter().map(|it| &it["stats"]), clock::wall());
    let mut flushes: Vec<_> = report.flushes.iter().collect();
    flushes.dedup_by(|later, first| {
        keyspace_of(later) == keyspace_of(first)
            && later.at_ms <= first.at_ms + BURST_MS
            && later.undone_ms == first.undone_ms
    });
    let flushes = flushes.into_iter().map(|sent| (sent.at_ms, Some(sent)));
    let flushes = flushes.chain(unlisted.map(|at_ms| (at_ms, None)));

    let shown = context.runtime_settings.retention().after_flush().max(MIN_SHOWN);
    let from_ms = clock::wall().0.saturating_sub(shown.as_millis() as u64);
    let undo = |(place, (at_ms, sent)): (usize, (u64, Option<&FlushFacts>))| {
        let keyspace = sent.and_then(keyspace_of);
        let undone_ms = sent.map_or_else(|| undos.of_unlisted(at_ms), |it| it.undone_ms);
        let obstacle = past.obstacle(at_ms, keyspace).filter(|_| undone_ms.is_none());
        let mixed = keyspace.is_none() && !ring.eventual_keyspaces().is_empty();
        let loss = mixed.then_some("The keys of eventual keyspaces stay lost.");
        let goal = if place == 0 { "--last-flush".to_owned() } else { until(at_ms, keyspace) };
        let is_offered = undone_ms.is_none() && obstacle.is_none();
        let command = is_offered.then(|| restore(context, &goal));
        Undo { at_ms, sent: sent.cloned(), undone_ms, command, remark: obstacle.or(loss) }
    };
    flushes.rev().enumerate().map(undo).filter(|it| it.at_ms >= from_ms).collect()
}

/// The keyspace of a FLUSHDB.
fn keyspace_of(flush: &FlushFacts) -> Option<Keyspace> {
    (flush.command == "FLUSHDB").then_some(Keyspace(flush.keyspace))
}

fn until(at_ms: u64, keyspace: Option<Keyspace>) -> String {
    let keyspace = keyspace.map_or_default(|it| format!(" -n {}", it.0));
    format!("--until {}{keyspace}", calendar::show(WallTime(at_ms)))
}

/// The command names this node in full, because a variable may name another cluster.
fn restore(context: &Context, goal: &str) -> String {
    let host = context.status.host(context.node);
    let port = context.status.members().get(&context.node).map_or(0, |it| it.ports.clients);
    format!("driftless restore -h {host} -p {port} {goal}")
}

impl Past<'_> {
    /// Why no command is offered for a flush. `keyspace` is that of a FLUSHDB.
    fn obstacle(&self, at_ms: u64, keyspace: Option<Keyspace>) -> Option<&'static str> {
        let flushed = keyspace.map_or(KeyspaceSet::ALL, |it| KeyspaceSet::default().with(it));
        if flushed.iter().all(|it| self.ring.eventual_keyspaces().has(it)) {
            return Some(NO_HISTORY);
        }
        let partitioning = self.ring.partitioning();
        let only = keyspace.and_then(|it| partitioning.whole(it));
        let mut partitions =
            partitioning.each_partition().filter(|id| only.is_none_or(|only| only == *id));
        // One replica of each partition is enough.
        let is_kept = partitions
            .all(|id| self.ring.row(id).voters().iter().any(|node| self.keeps(*node, at_ms)));
        if is_kept {
            None
        } else if self.nodes.iter().any(|node| has_applied(&node["stats"], at_ms)) {
            Some(OUT_OF_REACH)
        } else {
            Some(NOT_APPLIED)
        }
    }

    /// Whether a node has applied a flush, and still has the files from before it.
    fn keeps(&self, node: NodeId, at_ms: u64) -> bool {
        let name = cluster::name(node);
        let Some(stats) = self.nodes.iter().find(|it| it["node_id"] == name).map(|it| &it["stats"])
        else {
            return false;
        };
        let reaches = |field: &str| stats[field].as_u64().is_some_and(|from_ms| from_ms <= at_ms);
        has_applied(stats, at_ms) && (reaches("history_from_ms") || reaches("flushes_kept_from_ms"))
    }
}

/// Whether a node has applied the flush that was sent at this time, or a later one.
fn has_applied(stats: &Value, at_ms: u64) -> bool {
    stats["flushed_ms"].as_u64().is_some_and(|applied| applied + BURST_MS >= at_ms)
}

//! Statistics by command: those of this node at `GET /stats/commands`, and those of all nodes for
//! the status page. They are `INFO commandstats` and `LATENCY HISTOGRAM` as JSON.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use driftless_core::latency::BUCKETS;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::cluster;
use super::peers::{self, MemberOrClient};
use super::problem::Problem;
use crate::local_client::CommandError;
use crate::protocols::context::Context;
use crate::reply::Reply;

/// The calls of one command since the start of the node, or since `CONFIG RESETSTAT`.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct CommandStats {
    calls: u64,
    total_us: u64,
    failed: u64,
    rejected: u64,
    /// Calls by their duration. Bucket `n` ends at 2 to the power of `n` microseconds.
    latency: [u64; BUCKETS],
}

type ByName = BTreeMap<String, CommandStats>;

/// `GET /stats/commands`
pub(super) async fn command_stats(
    State(context): State<Arc<Context>>,
    _: MemberOrClient,
) -> Result<Json<ByName>, Problem> {
    Ok(Json(of_node(&context).await?))
}

/// The statistics of each node that answers, by its name.
pub(super) async fn of_cluster(context: &Context) -> Map<String, Value> {
    let mut all = peers::get_all(context, "/stats/commands").await;
    all.insert(context.node, of_node(context).await.ok().map(|own| json!(own)));
    all.into_iter().filter_map(|(node, stats)| Some((cluster::name(node), stats?))).collect()
}

/// Another member asks without a login, so the node runs the commands itself.
async fn of_node(context: &Context) -> Result<ByName, CommandError> {
    let mut session = context.local_clients.open_own();
    let mut all = ByName::new();
    if let Reply::Bulk(info) = session.run(&["INFO", "commandstats"]).await? {
        all.extend(String::from_utf8_lossy(&info).lines().filter_map(parse_line));
    }
    if let Reply::Array(histograms) = session.run(&["LATENCY", "HISTOGRAM"]).await? {
        for (name, latency) in histograms.chunks(2).filter_map(parse_histogram) {
            all.entry(name).and_modify(|stats| stats.latency = latency);
        }
    }
    Ok(all)
}

/// Reads a line such as `cmdstat_get:calls=2,usec=15`.
fn parse_line(line: &str) -> Option<(String, CommandStats)> {
    let (name, fields) = line.strip_prefix("cmdstat_")?.split_once(':')?;
    let number = |name: &str| -> Option<u64> {
        fields.split(',').find_map(|field| field.strip_prefix(name))?.parse().ok()
    };
    let stats = CommandStats {
        calls: number("calls=")?,
        total_us: number("usec=")?,
        failed: number("failed_calls=")?,
        rejected: number("rejected_calls=")?,
        latency: [0; BUCKETS],
    };
    Some((name.to_owned(), stats))
}

/// Reads a name and its histogram, which has each bound followed by all calls up to that bound.
fn parse_histogram(pair: &[Reply]) -> Option<(String, [u64; BUCKETS])> {
    let [Reply::Bulk(name), Reply::Array(fields)] = pair else { return None };
    let Some(Reply::Array(buckets)) = fields.last() else { return None };
    let mut latency = [0; BUCKETS];
    let mut below = 0;
    for bucket in buckets.chunks(2) {
        let &[Reply::Integer(bound), Reply::Integer(calls)] = bucket else { return None };
        *latency.get_mut(bound.checked_ilog2()? as usize)? = calls.abs_diff(below);
        below = calls;
    }
    Some((String::from_utf8_lossy(name).into_owned(), latency))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_info_has_the_counters() {
        let line =
            "cmdstat_acl|log:calls=4,usec=90,usec_per_call=22.50,rejected_calls=2,failed_calls=1";
        let stats =
            CommandStats { calls: 4, total_us: 90, failed: 1, rejected: 2, latency: [0; BUCKETS] };
        assert_eq!(parse_line(line), Some(("acl|log".to_owned(), stats)));
        assert_eq!(parse_line("# Commandstats"), None);
    }

    #[test]
    fn a_cumulative_histogram_becomes_buckets() {
        let buckets = Reply::Array([1, 3, 8, 10].map(Reply::Integer).into());
        let pair = [Reply::Bulk(b"get".to_vec()), Reply::Array(vec![buckets])];
        let (name, latency) = parse_histogram(&pair).unwrap();
        assert_eq!((name.as_str(), &latency[..5]), ("get", &[3, 0, 0, 7, 0][..]));
    }
}

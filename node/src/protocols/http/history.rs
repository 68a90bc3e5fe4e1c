//! The last hour in samples of ten seconds: that of this node at `GET /history`, and that of the
//! cluster for the status page.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use serde::{Deserialize, Serialize};

use super::cluster;
use super::peers::{self, MemberOrClient};
use crate::protocols::context::Context;
use crate::status::Footprint;
use crate::status::history::Sample;

/// The query of `GET /history`.
#[derive(Debug, Deserialize)]
pub(super) struct HistoryQuery {
    /// In milliseconds since 1970.
    #[serde(default)]
    after: u64,
}

/// A sample of one node.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NodeSample {
    #[serde(flatten)]
    work: Sample,
    #[serde(flatten)]
    footprint: Option<Footprint>,
}

/// A sample of the cluster: the sum of the work of all nodes, and the footprint of each.
#[derive(Debug, Serialize)]
pub(super) struct ClusterSample {
    #[serde(flatten)]
    pub(super) work: Sample,
    nodes: BTreeMap<String, Footprint>,
}

/// `GET /history`
pub(super) async fn history(
    State(context): State<Arc<Context>>,
    _: MemberOrClient,
    Query(HistoryQuery { after }): Query<HistoryQuery>,
) -> Json<Vec<NodeSample>> {
    Json(of_node(&context, after))
}

fn of_node(context: &Context, after: u64) -> Vec<NodeSample> {
    let complete =
        |work: Sample| NodeSample { footprint: context.status.footprints.at(work.at), work };
    context.samples_after(after).into_iter().map(complete).collect()
}

/// The samples of the cluster that ended after `after`.
pub(super) async fn of_cluster(context: &Context, after: u64) -> Vec<ClusterSample> {
    let others = peers::get_all(context, &format!("/history?after={after}")).await;
    let others = others
        .into_iter()
        .filter_map(|(node, samples)| Some((node, serde_json::from_value(samples?).ok()?)));
    let mut all = BTreeMap::new();
    for (node, samples) in others.chain([(context.node, of_node(context, after))]) {
        for NodeSample { work, footprint } in samples {
            let sum = all.entry(work.at).or_insert_with(|| ClusterSample {
                work: Sample { at: work.at, ..Sample::default() },
                nodes: BTreeMap::new(),
            });
            sum.work.add(&work);
            sum.nodes.extend(footprint.map(|footprint| (cluster::name(node), footprint)));
        }
    }
    all.into_values().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_sample_of_an_older_node_has_no_footprint() {
        let work = Sample { at: 10_000, commands: 7, ..Sample::default() };
        let sample: NodeSample = serde_json::from_value(json!(work)).unwrap();
        assert_eq!((sample.work, sample.footprint), (work, None));
    }
}

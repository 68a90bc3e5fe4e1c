//! The backups that nodes have written: those of this node at `GET /stats/backups`, and those of
//! the cluster at `GET /backups`. No request touches a folder, which may be in S3.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::cluster;
use super::peers::{self, Gathered};
use super::problem::Problem;
use super::rights::Right;
use crate::protocols::context::Context;
use crate::protocols::session::Sessions;
use crate::status::BackupListing;

/// The backups of one node.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NodeBackups {
    node: String,
    /// `None` if the node has no folder for backups.
    backups: Option<BackupListing>,
}

/// `GET /stats/backups`
pub(super) async fn of_node(
    State(context): State<Arc<Context>>,
    Extension(sessions): Extension<Arc<Sessions>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Json<NodeBackups>, Problem> {
    if !peers::is_signed_lately(&context, &uri, &headers) {
        Right::LASTSAVE.check(&sessions, &headers).await?;
    }
    Ok(Json(own(&context)))
}

/// `GET /backups`
pub(super) async fn of_cluster(
    State(context): State<Arc<Context>>,
    Extension(sessions): Extension<Arc<Sessions>>,
    headers: HeaderMap,
) -> Result<Json<Value>, Problem> {
    Right::LASTSAVE.check(&sessions, &headers).await?;
    let Gathered::<NodeBackups> { mut reports, missing } =
        peers::gather(&context, "/stats/backups").await;
    reports.insert(0, own(&context));
    Ok(Json(json!({"nodes": reports, "missing": missing})))
}

fn own(context: &Context) -> NodeBackups {
    NodeBackups { node: cluster::name(context.node), backups: context.status.backups.listing() }
}

//! The clients by name and library: those of this node at `GET /stats/clients`, and those of the
//! cluster at `GET /clients`. They need the right to CLIENT LIST.

mod summary;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use axum::routing::get;
use axum::{Extension, Json, Router};
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::cluster;
use super::peers::{self, Gathered};
use super::problem::Problem;
use super::rights::Right;
use crate::local_client::{CommandError, unexpected};
use crate::protocols::context::Context;
use crate::protocols::session::Sessions;
use crate::reply::Reply;
use summary::{Origin, Summary};

/// Rows of each kind that a node reports. They exceed those of the cluster, so that a row of the
/// cluster rarely lacks the part of a node.
const NODE_ROWS: usize = 200;
const CLUSTER_ROWS: usize = 50;
/// A count is reused for this long at least.
const MIN_REUSE: Duration = Duration::from_secs(1);
/// It is reused for a millisecond for this much of CLIENT LIST, a third of one client's line. So
/// counting takes the same small share of a node's time, whatever the number of clients and pages.
const BYTES_A_MILLISECOND: usize = 100;

/// The last count of this node's clients.
#[derive(Debug, Default)]
struct Census(Mutex<Option<Counted>>);

#[derive(Debug)]
struct Counted {
    summary: Summary,
    at: Instant,
    reuse: Duration,
}

pub(super) fn routes() -> Router<Arc<Context>> {
    Router::new()
        .route("/clients", get(of_cluster))
        .route("/stats/clients", get(of_node))
        .layer(Extension(Arc::new(Census::default())))
}

/// `GET /stats/clients`
async fn of_node(
    State(context): State<Arc<Context>>,
    Extension(sessions): Extension<Arc<Sessions>>,
    Extension(census): Extension<Arc<Census>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Json<Summary>, Problem> {
    if !peers::is_signed_lately(&context, &uri, &headers) {
        Right::CLIENT_LIST.check(&sessions, &headers).await?;
    }
    Ok(Json(census.summary(&context).await?))
}

/// `GET /clients`
async fn of_cluster(
    State(context): State<Arc<Context>>,
    Extension(sessions): Extension<Arc<Sessions>>,
    Extension(census): Extension<Arc<Census>>,
    headers: HeaderMap,
) -> Result<Json<Value>, Problem> {
    Right::CLIENT_LIST.check(&sessions, &headers).await?;
    let Gathered::<Summary> { mut reports, mut missing } =
        peers::gather(&context, "/stats/clients").await;
    match census.summary(&context).await {
        Ok(own) => reports.push(own),
        Err(_) => missing.push(cluster::name(context.node)),
    }
    let mut reply = json!(Summary::sum(reports, CLUSTER_ROWS));
    reply["missing"] = missing.into();
    Ok(Json(reply))
}

impl Census {
    /// The lock is held during a count, so requests that come together share it.
    async fn summary(&self, context: &Context) -> Result<Summary, CommandError> {
        let mut last = self.0.lock().await;
        let counted = match last.take().filter(|it| it.at.elapsed() < it.reuse) {
            Some(counted) => counted,
            None => count(context).await?,
        };
        let summary = counted.summary.clone().aged(counted.at.elapsed());
        *last = Some(counted);
        Ok(summary)
    }
}

/// Another member asks without a login, so the node runs the command itself.
async fn count(context: &Context) -> Result<Counted, CommandError> {
    let list = match context.local_clients.open_own().run(&["CLIENT", "LIST"]).await? {
        Reply::Bulk(list) => list,
        other => return Err(unexpected(&other)),
    };
    let ports = context.status.members().get(&context.node).map(|member| member.ports);
    let origin = Origin {
        node: cluster::name(context.node),
        ports: ports.unwrap_or_default(),
        pages: context.status.page_clients.addresses().into_iter().collect(),
    };
    let reuse = Duration::from_millis((list.len() / BYTES_A_MILLISECOND) as u64);
    // A long list would hold up the other clients of the listeners.
    let condense = move || Summary::of(&String::from_utf8_lossy(&list), &origin, NODE_ROWS);
    let summary = tokio::task::spawn_blocking(condense).await.map_err(|_| CommandError::Unknown)?;
    Ok(Counted { summary, at: Instant::now(), reuse: reuse.max(MIN_REUSE) })
}

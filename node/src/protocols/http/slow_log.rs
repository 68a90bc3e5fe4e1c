//! The newest entries of the slow log: those of this node at `GET /stats/slow-log`, and those of
//! the cluster at `GET /slow-log`.

use std::cmp::Reverse;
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
use crate::local_client::{CommandError, unexpected};
use crate::protocols::context::Context;
use crate::protocols::session::Sessions;
use crate::reply::Reply;

/// Entries in a reply.
const MAX: usize = 20;

/// One slow command.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SlowCommand {
    node: String,
    /// The Unix time in seconds.
    at: i64,
    duration_us: i64,
    words: Value,
    /// The address of the client.
    client: Value,
}

/// `GET /stats/slow-log`
pub(super) async fn of_node(
    State(context): State<Arc<Context>>,
    Extension(sessions): Extension<Arc<Sessions>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Json<Vec<SlowCommand>>, Problem> {
    if !peers::is_signed_lately(&context, &uri, &headers) {
        Right::SLOWLOG_GET.check(&sessions, &headers).await?;
    }
    Ok(Json(own(&context).await?))
}

/// `GET /slow-log`
pub(super) async fn of_cluster(
    State(context): State<Arc<Context>>,
    Extension(sessions): Extension<Arc<Sessions>>,
    headers: HeaderMap,
) -> Result<Json<Value>, Problem> {
    Right::SLOWLOG_GET.check(&sessions, &headers).await?;
    let Gathered::<Vec<SlowCommand>> { mut reports, mut missing } =
        peers::gather(&context, "/stats/slow-log").await;
    match own(&context).await {
        Ok(own) => reports.push(own),
        Err(_) => missing.push(cluster::name(context.node)),
    }
    Ok(Json(json!({"entries": merged(reports), "missing": missing})))
}

/// Another member asks without a login, so the node runs the command itself.
async fn own(context: &Context) -> Result<Vec<SlowCommand>, CommandError> {
    let mut session = context.local_clients.open_own();
    let reply = session.run(&["SLOWLOG", "GET", &MAX.to_string()]).await?;
    let Reply::Array(entries) = &reply else { return Err(unexpected(&reply)) };
    let node = cluster::name(context.node);
    entries.iter().map(|entry| parse(entry, &node).ok_or_else(|| unexpected(entry))).collect()
}

fn parse(entry: &Reply, node: &str) -> Option<SlowCommand> {
    let Reply::Array(fields) = entry else { return None };
    let [_, Reply::Integer(at), Reply::Integer(duration_us), words, client, ..] = &fields[..]
    else {
        return None;
    };
    Some(SlowCommand {
        node: node.to_owned(),
        at: *at,
        duration_us: *duration_us,
        words: words.to_json(),
        client: client.to_json(),
    })
}

/// The newest entries of all logs. Their times are whole seconds, so within one second the nodes
/// take turns, and a busy one does not displace the others.
fn merged(logs: Vec<Vec<SlowCommand>>) -> Vec<SlowCommand> {
    let mut all: Vec<_> = logs.into_iter().flat_map(|log| log.into_iter().enumerate()).collect();
    all.sort_by_key(|(place, entry)| (Reverse(entry.at), *place));
    all.into_iter().take(MAX).map(|(_, entry)| entry).collect()
}

//! The probes: whether the process answers, whether it serves, and whether another node may stop.

use std::sync::Arc;

use axum::Json;
use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use driftless_core::PartitionId;
use serde_json::{Value, json};

use super::cluster::name;
use super::names;
use crate::protocols::context::Context;
use crate::status::Health;

/// What a probe demands of a node beyond serving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Demand {
    /// Not even that, while a first founding waits for another founder.
    NothingInFounding,
    Nothing,
    /// It has been caught up since its start, since it was last refilled, and since its disk hung
    /// or left it behind for lack of space.
    HasCaughtUp,
    IsCaughtUp,
}

impl Demand {
    /// The demand of `/health/ready` with a query.
    pub(super) fn of(query: Option<&str>) -> Self {
        let has = |name: &str| {
            let mut pairs = query.unwrap_or_default().split('&');
            pairs.any(|pair| pair.strip_suffix("=true").unwrap_or(pair) == name)
        };
        if has("after-catch-up") {
            Self::HasCaughtUp
        } else if has("or-founding") {
            Self::NothingInFounding
        } else {
            Self::Nothing
        }
    }
}

/// `GET /health/live`: the process answers.
pub(super) async fn alive(State(context): State<Arc<Context>>) -> Json<Value> {
    names::show(&context, json!({"status": "ok", "node_id": name(context.node)}))
}

/// `GET /health`, `GET /health/ready`: whether this node serves any keys.
pub(super) async fn ready(
    State(context): State<Arc<Context>>,
    RawQuery(query): RawQuery,
) -> Response {
    reply(&context, Demand::of(query.as_deref())).await
}

/// `GET /health/caught-up`: whether this node can stand in for another one that stops.
pub(super) async fn caught_up(State(context): State<Arc<Context>>) -> Response {
    reply(&context, Demand::IsCaughtUp).await
}

async fn reply(context: &Context, demand: Demand) -> Response {
    let Health { obstacle, without_leader } = context.health().await;
    let replication = context.status.replication();
    let catch_up = context.status.catch_up.facts();
    let shortfall = match demand {
        Demand::NothingInFounding | Demand::Nothing => None,
        Demand::HasCaughtUp => catch_up.reason().filter(|_| !catch_up.has_caught_up),
        Demand::IsCaughtUp => catch_up.reason(),
    };
    let is_excused = demand == Demand::NothingInFounding && context.status.awaits_founder();
    let (status, reason) = match (obstacle, shortfall) {
        (Some(_), _) if is_excused => ("founding", None),
        (Some(obstacle), _) => ("not ready", Some(obstacle.to_string())),
        (None, Some(shortfall)) => ("not caught up", Some(shortfall)),
        (None, None) => ("ok", None),
    };
    let ids = |all: &[PartitionId]| all.iter().map(|id| id.0).collect::<Value>();
    let body = json!({
        "status": status,
        "node_id": name(context.node),
        "partitions_without_leader": ids(&without_leader),
        "partitions_under_replicated": ids(&replication.under_replicated),
    });
    let Json(mut body) = names::show(context, body);
    if let Some(problem) = replication.problem() {
        body["problem"] = problem.into();
    }
    let Some(reason) = reason else { return Json(body).into_response() };
    body["reason"] = format!("this node {reason}").into();
    (StatusCode::SERVICE_UNAVAILABLE, Json(body)).into_response()
}

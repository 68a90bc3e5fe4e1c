//! `POST /heartbeat` and `POST /gossip`: hints at where members may be.
//!
//! The node believes nothing in them. It asks each unknown address who is there.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::routing::{MethodRouter, post};
use axum::{Extension, Json};
use driftless_core::Liveness;
use futures_util::future::join_all;
use serde::Deserialize;
use serde_json::{Value, json};

use super::problem::Problem;
use super::{Authenticated, body, cluster};
use crate::protocols::context::Context;
use crate::protocols::session::Sessions;

/// Addresses that one request may have asked.
const MAX_ASKED: usize = 64;

/// The reply of `GET /membership`, or one of its entries.
#[derive(Deserialize)]
#[serde(untagged, expecting = "a node has an `addr` such as 192.0.2.1:50051")]
enum Hints {
    One(Hint),
    ByName(BTreeMap<String, Hint>),
}

#[derive(Deserialize)]
struct Hint {
    addr: SocketAddr,
}

/// The handler of both paths.
pub(super) fn route() -> MethodRouter<Arc<Context>> {
    post(take)
}

async fn take(
    State(context): State<Arc<Context>>,
    Extension(sessions): Extension<Arc<Sessions>>,
    _: Authenticated,
    request: Request,
) -> Result<Json<Value>, Problem> {
    let hints = serde_json::from_value(body::read(&sessions, request, body::SHORT).await?);
    let mut addresses: BTreeSet<_> = match hints {
        Ok(Hints::One(hint)) => [hint.addr].into(),
        Ok(Hints::ByName(hints)) => hints.into_values().map(|hint| hint.addr).collect(),
        Err(error) => return Err(Problem::bad_request(error.to_string())),
    };
    let named = addresses.len();
    for member in context.status.members().values().filter(|it| it.liveness == Liveness::Alive) {
        addresses.remove(&cluster::address(member));
    }
    if addresses.len() > MAX_ASKED {
        let detail = format!("At most {MAX_ASKED} addresses may be new to this node");
        return Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, detail));
    }
    let seeds = context.seeds.lock().await;
    let found = join_all(addresses.iter().map(|at| context.links.identify(*at))).await;
    if named > 0 && found.iter().filter(|found| found.is_none()).count() == named {
        return Err(Problem::bad_request("No node of this cluster answers at these addresses"));
    }
    for address in found.into_iter().flatten() {
        // The receiver is gone once the node stops.
        let _ = seeds.send(address).await;
    }
    let epoch = context.status.ring().epoch().0;
    Ok(Json(json!({"epoch": epoch, "membership": cluster::members(&context)})))
}

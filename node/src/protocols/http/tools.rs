//! The requests of `driftless status` and `driftless restore` at a port for Redis clients.
//!
//! A load balancer forwards only that port, and each connection to any node. So a tool asks for
//! HTTP in its TLS handshake, and names the node that it means.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{FromRequestParts as _, Query, Request, State};
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::Response;
use axum::routing::{get, post};
use driftless_core::NodeId;
use futures_util::{StreamExt as _, stream};
use serde::Deserialize;
use tokio::time::timeout;

use super::files::{self, Administrator};
use super::problem::Problem;
use super::{health, peers, status, undo_records};
use crate::protocols::context::Context;

/// How long another node may be silent. `restore` waits longer, so it learns the cause.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
struct Owner {
    node: u32,
}

/// Only the paths that the tools need, because a firewall may keep clients from the HTTP port.
pub(crate) fn router(context: Arc<Context>) -> Router {
    Router::new()
        .route("/files", get(files::list))
        .route("/files/{engine}/{name}", get(files::read))
        .route("/undos", post(undo_records::add))
        .route_layer(middleware::from_fn_with_state(context.clone(), relay))
        .route("/status", get(status::status))
        .route("/health/ready", get(health::ready))
        .with_state(context)
}

/// Passes a request to the node in its query.
async fn relay(
    State(context): State<Arc<Context>>,
    Query(Owner { node }): Query<Owner>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    if NodeId(node) == context.node {
        return Ok(next.run(request).await);
    }
    let (mut parts, body) = request.into_parts();
    Administrator::from_request_parts(&mut parts, &context).await?;
    let failed = |why: &str| {
        let detail = format!("Node {} cannot reach node {node}: {why}", context.node.0);
        Problem::new(StatusCode::BAD_GATEWAY, detail)
    };
    let address =
        http_address(&context, NodeId(node)).ok_or_else(|| failed("it knows no HTTP port"))?;
    match timeout(TIMEOUT, forward(&context, address, &parts, body)).await {
        Ok(Ok(response)) => Ok(response.map(impatient)),
        Ok(Err(error)) => Err(failed(&error.to_string())),
        Err(_) => Err(failed("no answer in time")),
    }
}

fn http_address(context: &Context, node: NodeId) -> Option<SocketAddr> {
    let members = context.status.members();
    let member = members.get(&node).filter(|it| it.ports.http > 0)?;
    Some((member.address.ip(), member.ports.http).into())
}

/// The other node checks the login too. Its certificate proves that it may see that.
async fn forward(
    context: &Context,
    address: SocketAddr,
    asked: &Parts,
    body: Body,
) -> io::Result<Response> {
    assert!(context.tls.listeners(), "tools reach these paths only by TLS");
    let mut request = Request::builder().method(&asked.method).uri(asked.uri.path());
    request = request.header(header::HOST, address.to_string());
    for name in [header::AUTHORIZATION, header::CONTENT_TYPE] {
        if let Some(value) = asked.headers.get(&name) {
            request = request.header(name, value);
        }
    }
    let request = request.body(body).map_err(io::Error::other)?;
    peers::send(&context.tls, address, context.tls.listeners(), request).await
}

/// The same bytes, which end with an error once their sender is silent for too long.
fn impatient(body: Body) -> Body {
    Body::from_stream(stream::try_unfold(body.into_data_stream(), |mut chunks| async move {
        let chunk = timeout(TIMEOUT, chunks.next()).await.map_err(axum::Error::new)?;
        Ok::<_, axum::Error>(chunk.transpose()?.map(|chunk| (chunk, chunks)))
    }))
}

//! Requests to the HTTP listeners of other nodes, for their statistics.
//!
//! Any process may listen at the address of a member that has just ended. So a request carries a
//! signature that is good for one path of one node, and not the login of the client. The path of a
//! report that quotes users has the time of the request too, so its signature expires.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Request, StatusCode, Uri, header};
use axum::response::Response;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use driftless_core::NodeId;
use futures_util::future::join_all;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::problem::Problem;
use super::{Authenticated, cluster};
use crate::net;
use crate::protocols::context::Context;
use crate::system::clock;
use crate::tls::Tls;

/// The header with the signature.
const SIGNATURE: &str = "driftless-signature";
/// A node may take an election timeout to answer, within these bounds. The status page waits for
/// three rounds of requests, and gives up after 6 s.
const TIMEOUT_MS: (u64, u64) = (700, 1_500);
/// Largest answer.
const MAX_BYTES: usize = 1 << 20;
/// The query with the Unix time of a request, in milliseconds.
const SIGNED_AT: &str = "signed_at=";
/// How far that time may be from the clock of the node that gets the request.
const SIGNED_WITHIN_MS: u64 = 5 * 60_000;

/// A request of another member, or of an authenticated client.
pub(super) struct MemberOrClient;

impl FromRequestParts<Arc<Context>> for MemberOrClient {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<Context>) -> Result<Self, Problem> {
        if is_signed(state, &parts.uri, &parts.headers) {
            return Ok(Self);
        }
        Authenticated::from_request_parts(parts, state).await.map(|_| Self)
    }
}

/// The reports of the other nodes.
pub(super) struct Gathered<Report> {
    pub(super) reports: Vec<Report>,
    /// The names of the nodes that gave none.
    pub(super) missing: Vec<String>,
}

/// Whether another member has sent a request for a [`dated`] path, and not long ago.
pub(super) fn is_signed_lately(context: &Context, uri: &Uri, headers: &HeaderMap) -> bool {
    let at = uri.query().and_then(|query| query.strip_prefix(SIGNED_AT)?.parse::<u64>().ok());
    let is_recent = at.is_some_and(|at| at.abs_diff(clock::wall().0) <= SIGNED_WITHIN_MS);
    is_recent && is_signed(context, uri, headers)
}

fn is_signed(context: &Context, uri: &Uri, headers: &HeaderMap) -> bool {
    let signature = headers.get(SIGNATURE).and_then(|it| BASE64_STANDARD.decode(it).ok());
    let path = uri.path_and_query().map_or("", |path| path.as_str());
    signature.is_some_and(|it| context.links.guard().allows_report(context.node, path, &it))
}

/// A path whose signature expires.
pub(super) fn dated(path: &str) -> String {
    format!("{path}?{SIGNED_AT}{}", clock::wall().0)
}

/// Asks all other nodes for a report that quotes users. The caller has checked the client's rights.
pub(super) async fn gather<Report: DeserializeOwned>(
    context: &Context,
    path: &str,
) -> Gathered<Report> {
    let mut replies = get_all(context, &dated(path)).await;
    let mut gathered = Gathered { reports: Vec::new(), missing: Vec::new() };
    for node in context.status.members().into_keys().filter(|node| *node != context.node) {
        match replies.remove(&node).flatten().and_then(|it| serde_json::from_value(it).ok()) {
            Some(report) => gathered.reports.push(report),
            None => gathered.missing.push(cluster::name(node)),
        }
    }
    gathered
}

/// Sends `GET path` to all other nodes that are up.
pub(super) async fn get_all(context: &Context, path: &str) -> BTreeMap<NodeId, Option<Value>> {
    get_some(context, path, |_| true).await
}

/// The same for those of them that are `wanted`.
pub(super) async fn get_some(
    context: &Context,
    path: &str,
    wanted: impl Fn(NodeId) -> bool,
) -> BTreeMap<NodeId, Option<Value>> {
    let mut members = context.status.members();
    members.retain(|node, _| wanted(*node));
    let others = members.iter().filter(|(node, member)| {
        **node != context.node && member.ports.http > 0 && cluster::is_up(member.liveness)
    });
    let asked = others.map(|(node, member)| {
        let address = (member.address.ip(), member.ports.http).into();
        async move { (*node, get(context, (*node, address), path).await) }
    });
    join_all(asked).await.into_iter().collect()
}

/// Sends `GET path` to the HTTP listener of a node. Returns `None` if it does not answer in time.
async fn get(
    context: &Context,
    (node, address): (NodeId, SocketAddr),
    path: &str,
) -> Option<Value> {
    let signature = BASE64_STANDARD.encode(context.links.guard().sign_report(node, path));
    let mut request = Request::get(path).header(header::HOST, address.to_string());
    request = request.header(SIGNATURE, signature);
    let has_tls = has_tls(context, node);
    let request = request.body(Body::empty()).ok()?;
    let timeout = context.settings.own.election_timeout_ms.clamp(TIMEOUT_MS.0, TIMEOUT_MS.1);
    let asked = ask(&context.tls, address, has_tls, request);
    let (code, body) = tokio::time::timeout(Duration::from_millis(timeout), asked).await.ok()??;
    (code == StatusCode::OK).then_some(body)
}

/// Sends `GET path` without any proof or time limit. Returns the body, also that of an error.
pub(super) async fn probe(
    context: &Context,
    address: SocketAddr,
    has_tls: bool,
    path: &str,
) -> Option<Value> {
    let request = Request::get(path).header(header::HOST, address.to_string());
    let (_, body) = ask(&context.tls, address, has_tls, request.body(Body::empty()).ok()?).await?;
    Some(body)
}

/// Whether to use TLS at the listeners of a node. Only signed gossip can turn it off.
pub(super) fn has_tls(context: &Context, node: NodeId) -> bool {
    match context.status.drift.announced(node).tls {
        Some(tls) if tls.listeners || context.links.guard().demands() => tls.listeners,
        _ => context.tls.listeners(),
    }
}

async fn ask(
    tls: &Tls,
    address: SocketAddr,
    has_tls: bool,
    request: Request<Body>,
) -> Option<(StatusCode, Value)> {
    let response = send(tls, address, has_tls, request).await.ok()?;
    let code = response.status();
    let body = axum::body::to_bytes(response.into_body(), MAX_BYTES).await.ok()?;
    Some((code, serde_json::from_slice(&body).ok()?))
}

/// Sends one request to the HTTP listener of a node, and returns once the head of the response is
/// here.
pub(super) async fn send(
    tls: &Tls,
    address: SocketAddr,
    has_tls: bool,
    request: Request<Body>,
) -> io::Result<Response> {
    if !net::may_connect(net::Claimant::Http) {
        return Err(io::Error::other("too many open files"));
    }
    let stream = net::dial(address).await?;
    let stream = tls.connect_to_listener(stream, address, has_tls).await?;
    let (mut sender, connection) =
        http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
    // The connection closes when the sender and the response are dropped.
    net::spawn(async move {
        let _ = connection.await;
    });
    Ok(sender.send_request(request).await.map_err(io::Error::other)?.map(Body::new))
}

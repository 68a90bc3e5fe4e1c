//! HTTP clients in the [lobby](crate::protocols::lobby). It answers one request, and closes.

use std::convert::Infallible;
use std::future::ready;

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use hyper::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::json;

use super::health::Demand;
use super::problem::Problem;
use super::{builder, cluster, pages};
use crate::local_client::CommandError;
use crate::net;
use crate::protocols::hang_up::Draining;
use crate::protocols::lobby::{Dialect, Guest, Lobby, Outcome, Urgency};

const LIVE: &str = "/health/live";
const CAUGHT_UP: &str = "/health/caught-up";
const PROBES: [&str; 3] = ["/health", "/health/ready", CAUGHT_UP];

/// Serves a guest, here or at the real listener.
pub(crate) async fn serve_guest(lobby: &Lobby, mut guest: Guest) {
    match guest.wait(&Http).await {
        Outcome::Admitted(inside) => {
            super::serve(inside.context.clone(), inside.http(), guest.into_connection()).await;
        }
        Outcome::Due => {
            let connection = guest.into_connection();
            let mut stream = Draining::new(connection.stream, connection.unread);
            let service = service_fn(|request| ready(Ok::<_, Infallible>(reply(lobby, &request))));
            let served =
                builder().keep_alive(false).serve_connection(TokioIo::new(&mut stream), service);
            // Nothing depends on whether the client gets the reply.
            let _ = served.await;
            net::linger(stream).await;
        }
        Outcome::Gone => (),
    }
}

struct Http;

impl Dialect for Http {
    /// A silent client gets the timeout too, and then the time limit for a head.
    fn urgency(&self, bytes: &[u8]) -> Option<Urgency> {
        let is_urgent =
            |path: &str| PROBES.contains(&path) || [LIVE, "/status", "/"].contains(&path);
        Some(if read_path(bytes).is_some_and(is_urgent) {
            Urgency::AtOnce
        } else {
            Urgency::Patient
        })
    }

    fn is_harmless(&self, bytes: &[u8]) -> bool {
        let mut lines = bytes.split_inclusive(|byte| *byte == b'\n');
        let has_head = lines.any(|line| line == b"\r\n" || line == b"\n");
        read_path(bytes).is_some() && has_head && lines.next().is_none()
    }
}

/// The path of a request that only reads.
fn read_path(bytes: &[u8]) -> Option<&str> {
    let target = bytes.strip_prefix(b"GET ").or_else(|| bytes.strip_prefix(b"HEAD "))?;
    let end = target.iter().position(|byte| matches!(byte, b' ' | b'?'))?;
    std::str::from_utf8(&target[..end]).ok()
}

fn reply(lobby: &Lobby, request: &Request<Incoming>) -> Response {
    let settings = &lobby.settings;
    if let Err(problem) = pages::check(&settings.own, request.method(), request.headers()) {
        return problem.into_response();
    }
    let name = settings.own.node_id.clone().unwrap_or_else(|| cluster::name(settings.node));
    let refusal = || Problem::from(CommandError::Unavailable(lobby.refusal()));
    match request.uri().path() {
        LIVE => Json(json!({"status": "ok", "node_id": name})).into_response(),
        path if PROBES.contains(&path) => {
            let mut body = json!({
                "status": "founding",
                "node_id": name,
                "partitions_without_leader": [],
                "partitions_under_replicated": [],
            });
            let excuses = Demand::of(request.uri().query()) == Demand::NothingInFounding;
            if excuses && path != CAUGHT_UP && lobby.awaits_peers() {
                return Json(body).into_response();
            }
            body["status"] = "not ready".into();
            body["reason"] = lobby.reason().into();
            (StatusCode::SERVICE_UNAVAILABLE, Json(body)).into_response()
        }
        "/" => refusal().page(),
        "/status" => refusal().with_problems(vec![lobby.reason()]).into_response(),
        _ => refusal().into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_read_may_outlast_its_client() {
        for (bytes, is_harmless) in [
            ("GET /metrics HTTP/1.1\r\nhost: a\r\n\r\n", true),
            ("GET /metrics HTTP/1.0\n\n", true),
            ("GET /metrics HTTP/1.1\r\nhost: a\r\n", false),
            ("DELETE /delete/a HTTP/1.1\r\n\r\n", false),
            ("GET /get/a HTTP/1.1\r\n\r\nDELETE /delete/a HTTP/1.1\r\n\r\n", false),
        ] {
            assert_eq!(Http.is_harmless(bytes.as_bytes()), is_harmless, "{bytes:?}");
        }
    }
}

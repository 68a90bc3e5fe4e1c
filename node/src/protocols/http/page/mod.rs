//! The status page at `GET /`. The files beside this one are the page, and `GET /live` feeds it.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::{HeaderMap, HeaderValue, Request, header};
use axum::response::{IntoResponse, Response};

use super::problem::Problem;
use super::{Authenticated, status};
use crate::protocols::context::Context;
use crate::protocols::session::OF_PAGE;

/// The page loads nothing from other servers, and runs no script but its own files.
const POLICY: &str = "default-src 'none'; connect-src 'self'; script-src 'self'; style-src 'self'; \
                      img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The files that the page loads.
const FILES: &[(&str, &str)] = &[
    ("page.css", include_str!("page.css")),
    ("backups.js", include_str!("backups.js")),
    ("cache.js", include_str!("cache.js")),
    ("chart.js", include_str!("chart.js")),
    ("clients.js", include_str!("clients.js")),
    ("commands.js", include_str!("commands.js")),
    ("dom.js", include_str!("dom.js")),
    ("errors.js", include_str!("errors.js")),
    ("format.js", include_str!("format.js")),
    ("health.js", include_str!("health.js")),
    ("indexes.js", include_str!("indexes.js")),
    ("keys.js", include_str!("keys.js")),
    ("largest.js", include_str!("largest.js")),
    ("main.js", include_str!("main.js")),
    ("measures.js", include_str!("measures.js")),
    ("nodes.js", include_str!("nodes.js")),
    ("overview.js", include_str!("overview.js")),
    ("partitions.js", include_str!("partitions.js")),
    ("patterns.js", include_str!("patterns.js")),
    ("prefixes.js", include_str!("prefixes.js")),
    ("report.js", include_str!("report.js")),
    ("slow.js", include_str!("slow.js")),
    ("stream.js", include_str!("stream.js")),
    ("timeline.js", include_str!("timeline.js")),
    ("undo.js", include_str!("undo.js")),
    ("value.js", include_str!("value.js")),
];

/// The scripts of the page mark their requests, but not the one that loads the page.
pub(super) fn mark_navigation<Body>(request: &mut Request<Body>) {
    if request.uri().path() == "/" {
        request.headers_mut().insert(OF_PAGE, HeaderValue::from_static("1"));
    }
}

/// `GET /`
pub(super) async fn page(
    State(context): State<Arc<Context>>,
    allowed: Result<Authenticated, Problem>,
    headers: HeaderMap,
) -> Response {
    match allowed {
        Ok(Authenticated) => respond("text/html; charset=utf-8", include_str!("page.html")),
        Err(problem) => status::explain(&context, &headers, problem).await.page(),
    }
}

/// `GET /page/<name>`. The files are the same for every cluster, so they need no login.
pub(super) async fn file(Path(name): Path<String>) -> Result<Response, Problem> {
    let found = FILES.iter().find(|(known, _)| *known == name);
    let (_, text) = found.ok_or_else(|| Problem::not_found("The status page has no such file"))?;
    let kind = match name.rsplit_once('.') {
        Some((_, "css")) => "text/css; charset=utf-8",
        _ => "text/javascript; charset=utf-8",
    };
    Ok(respond(kind, text))
}

fn respond(kind: &'static str, text: &'static str) -> Response {
    let head = [
        (header::CONTENT_TYPE, kind),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // After an upgrade, a browser must not mix files of two releases.
        (header::CACHE_CONTROL, "no-cache"),
    ];
    (head, text).into_response()
}

//! Changes of the ring. Each runs the command RING, and answers with the new epoch.

use std::sync::Arc;

use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::routing::{MethodRouter, post};
use axum::{Extension, Json};
use serde::Deserialize;
use serde_json::{Value, json};

use super::body;
use super::problem::Problem;
use crate::protocols::context::Context;
use crate::protocols::session::Sessions;

/// The body of `POST /ring/set`.
#[derive(Deserialize)]
struct Setting {
    name: String,
    value: Value,
}

/// `POST /ring/<verb>/<node>`, with the number or the name of a node.
pub(super) fn on_node(verb: &'static str) -> MethodRouter<Arc<Context>> {
    post(move |sessions: Extension<Arc<Sessions>>, headers: HeaderMap, uri: Uri| async move {
        let node = uri.path().rsplit('/').next().unwrap_or_default();
        change(&sessions, &headers, &[verb, node.strip_prefix("node-").unwrap_or(node)]).await
    })
}

/// `POST /ring/set`
pub(super) async fn set(
    Extension(sessions): Extension<Arc<Sessions>>,
    headers: HeaderMap,
    request: Request,
) -> Result<Json<Value>, Problem> {
    let Setting { name, value } = body::read(&sessions, request, body::SHORT).await?;
    let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    change(&sessions, &headers, &["set", &name, &value]).await
}

async fn change(
    sessions: &Sessions,
    headers: &HeaderMap,
    words: &[&str],
) -> Result<Json<Value>, Problem> {
    // Any web page can make a browser send a POST without a body.
    if headers.contains_key(header::ORIGIN) {
        return Err(Problem::new(StatusCode::FORBIDDEN, "Web pages may not change the ring"));
    }
    let epoch = sessions.session(headers).await?.change_ring(words).await?;
    Ok(Json(json!({"epoch": epoch})))
}

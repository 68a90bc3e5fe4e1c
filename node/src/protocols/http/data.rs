//! Keys and values over HTTP.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, Request, State};
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use driftless_core::command::Counting;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::problem::Problem;
use super::{body, key, keyspace, names};
use crate::local_client::{Expiry, KeyRange, starts_with};
use crate::protocols::context::Context;
use crate::protocols::session::{Sessions, with_ack};
use crate::protocols::text;
use crate::protocols::value::{self, Found};

/// Default number of keys in a page.
const PAGE: u64 = 100;
/// Largest number of keys in a page.
const MAX_PAGE: u64 = 10_000;
/// Steps of SCAN for a page with a pattern. So a search ends soon after its client has left.
const MAX_STEPS: u64 = 100;
/// The media type of stored bytes.
const BYTES: &str = "application/octet-stream";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Put {
    key: String,
    value: Box<RawValue>,
    /// In seconds.
    ttl: Option<f64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Page {
    cursor: Option<u64>,
    #[serde(default)]
    keyspace: u8,
    /// These two may be any bytes, so [`key::from_query`] reads them.
    prefix: Option<String>,
    pattern: Option<String>,
    count: Option<u64>,
}

/// Bounds may be any bytes, so [`key::from_query`] reads those that are there.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Range {
    from: Option<String>,
    after: Option<String>,
    to: Option<String>,
    before: Option<String>,
    limit: Option<u32>,
}

/// `POST /put`
pub(super) async fn put(
    State(context): State<Arc<Context>>,
    Extension(sessions): Extension<Arc<Sessions>>,
    headers: HeaderMap,
    request: Request,
) -> Result<Response, Problem> {
    let headers = with_ack(headers, request.uri());
    let Put { key, value, ttl } = body::read(&sessions, request, sessions.bounds().request).await?;
    let expiry = match ttl {
        None => Expiry::Never,
        Some(ttl) => Expiry::After(span(ttl)?),
    };
    let mut session = sessions.session(&headers).await?;
    session.set(key.as_bytes(), text::keep(value.get()).as_bytes(), expiry).await?;
    let node = context.status.server_of(key.as_bytes());
    let done = json!({"status": "ok", "key": key, "node_id": super::cluster::name(node)});
    Ok(names::show(&context, done).into_response())
}

fn span(seconds: f64) -> Result<Duration, Problem> {
    let why = "ttl must be a number of seconds above 0 and at most 10000000000";
    text::span(seconds).ok_or_else(|| Problem::bad_request(why))
}

/// `GET /get/<key>`: the value as JSON. A string comes as stored bytes if the `Accept` header asks
/// for them.
pub(super) async fn get(
    Extension(sessions): Extension<Arc<Sessions>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let key = key::from_path(&uri, "/get/");
    let mut session = sessions.session(&headers).await?;
    let found = value::find(&mut session, &key).await?;
    let (found, expiry) = found.ok_or_else(|| no_such_key(&key))?;
    let wants = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok());
    let kind = match found {
        Found::Json { type_name, .. } => format!(r#""type":"{type_name}","#),
        Found::Text(value) if wants.is_some_and(|wants| wants.contains(BYTES)) => {
            return Ok(([(header::CONTENT_TYPE, BYTES)], value).into_response());
        }
        Found::Text(_) => String::new(),
    };
    let ttl = match expiry {
        Expiry::Never => "null".to_owned(),
        Expiry::After(left) => left.as_secs_f64().to_string(),
    };
    // The value is inserted as text. Parsing it could change its numbers.
    let head = format!(r#"{{"key":{},{kind}"value":"#, key::to_json(&key));
    let tail = format!(r#","ttl":{ttl}}}"#);
    let body = found.between([&head, &tail], text::show, sessions.bounds())?;
    let detail = "The value is not text: request it with Accept: application/octet-stream";
    let body = body.ok_or_else(|| Problem::new(StatusCode::NOT_ACCEPTABLE, detail))?;
    Ok(([(header::CONTENT_TYPE, "application/json")], body).into_response())
}

/// `DELETE /delete/<key>`
pub(super) async fn delete(
    Extension(sessions): Extension<Arc<Sessions>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Json<Value>, Problem> {
    let key = key::from_path(&uri, "/delete/");
    let mut session = sessions.session(&with_ack(headers, &uri)).await?;
    if !session.delete(&key).await? {
        return Err(no_such_key(&key));
    }
    Ok(Json(json!({"status": "ok", "key": key::to_json(&key)})))
}

/// `GET /keys`: all keys of the cluster, in pages.
pub(super) async fn keys(
    Extension(sessions): Extension<Arc<Sessions>>,
    uri: Uri,
    headers: HeaderMap,
    page: Result<Query<Page>, QueryRejection>,
) -> Result<Json<Value>, Problem> {
    let Query(Page { cursor, keyspace, prefix, pattern, count }) =
        page.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let keyspace = keyspace::numbered(keyspace)?;
    let count = count.unwrap_or(PAGE).clamp(1, MAX_PAGE);
    let max_steps = if pattern.is_some() { MAX_STEPS } else { u64::MAX };
    let pattern = match (prefix, pattern) {
        (_, None) => starts_with(&key::from_query(&uri, "prefix=")),
        (None, Some(_)) => key::from_query(&uri, "pattern="),
        (Some(_), Some(_)) => {
            return Err(Problem::bad_request("Give `prefix` or `pattern`, not both"));
        }
    };
    let cursor = cursor.unwrap_or(0);
    let mut session = sessions.session(&headers).await?;
    keyspace::enter(&mut session, keyspace).await?;
    let page = session.scan_steps(Counting::Counted, cursor, &pattern, count, max_steps).await;
    keyspace::leave(&mut session, keyspace).await?;
    let (cursor, found) = page?;
    value::check_shown(found.iter().map(Vec::as_slice), sessions.bounds())?;
    let keys: Vec<_> = found.iter().map(|key| key::to_json(key)).collect();
    // JavaScript cannot represent all cursors as numbers.
    let cursor = if cursor == 0 { Value::Null } else { cursor.to_string().into() };
    Ok(Json(json!({"keys": keys, "count": keys.len(), "cursor": cursor})))
}

/// `GET /keys/range`: the first keys between two names, in byte order.
pub(super) async fn range(
    Extension(sessions): Extension<Arc<Sessions>>,
    uri: Uri,
    headers: HeaderMap,
    range: Result<Query<Range>, QueryRejection>,
) -> Result<Json<Value>, Problem> {
    let Query(Range { from, after, to, before, limit }) =
        range.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let read = |name: &str| key::from_query(&uri, &format!("{name}="));
    let bound = |included: Option<&str>, excluded: Option<&str>| match (included, excluded) {
        (None, None) => Ok(Bound::Unbounded),
        (Some(name), None) => Ok(Bound::Included(read(name))),
        (None, Some(name)) => Ok(Bound::Excluded(read(name))),
        (Some(one), Some(other)) => {
            Err(Problem::bad_request(format!("Give `{one}` or `{other}`, not both")))
        }
    };
    let min = bound(from.and(Some("from")), after.and(Some("after")))?;
    let max = bound(to.and(Some("to")), before.and(Some("before")))?;
    let mut session = sessions.session(&headers).await?;
    let page = session.key_range(KeyRange { min, max, limit }).await?;
    value::check_shown(page.keys.iter().map(Vec::as_slice), sessions.bounds())?;
    let keys: Vec<_> = page.keys.iter().map(|key| key::to_json(key)).collect();
    let next = page.next.as_deref().map(key::to_json);
    Ok(Json(json!({"keys": keys, "count": keys.len(), "next": next})))
}

fn no_such_key(key: &[u8]) -> Problem {
    Problem::not_found(format!("The key {} does not exist", key::to_json(key)))
}

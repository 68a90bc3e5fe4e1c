//! `POST /command`: any command on keys, as Redis has it.

use std::sync::Arc;

use axum::Extension;
use axum::extract::Request;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};
use driftless_core::command::lookup;
use driftless_core::command::spec::flag::READONLY;
use driftless_core::resp::MAX_ARGUMENTS;

use super::body;
use super::problem::Problem;
use crate::local_client::check_fits;
use crate::protocols::command::{Words, reply_between};
use crate::protocols::hang_up::HangUp;
use crate::protocols::session::{Sessions, with_ack};

/// Runs the command in the body, such as `["HSET", "user:1", "age", 7]`.
pub(super) async fn run(
    Extension(sessions): Extension<Arc<Sessions>>,
    Extension(hang_up): Extension<HangUp>,
    headers: HeaderMap,
    request: Request,
) -> Result<Response, Problem> {
    let headers = with_ack(headers, request.uri());
    let bounds = sessions.bounds();
    let words: Words = body::read(&sessions, request, bounds.request).await?;
    if words.has_more() {
        return Err(body::too_large(format!("A command has at most {MAX_ARGUMENTS} arguments")));
    }
    let words: Vec<_> = words.each().collect();
    check_fits(&words)?;
    if words.first().and_then(|name| lookup(name)).is_some_and(|spec| spec.has(READONLY)) {
        hang_up.check_read()?;
    }
    let reply = sessions.session(&headers).await?.run(&words).await?;
    let json = reply_between([r#"{"answer":"#, "}"], &words, &reply, bounds)?;
    Ok(([(header::CONTENT_TYPE, "application/json")], json).into_response())
}

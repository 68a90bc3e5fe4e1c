//! `POST /command`: any command on keys, as Redis has it.

use std::sync::Arc;

use axum::Extension;
use axum::extract::Request;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};
use driftless_core::command::lookup;
use driftless_core::command::spec::flag::READONLY;
use driftless_core::resp::MOST_ARGUMENTS;

use super::body;
use super::problem::Problem;
use crate::doors::command::{Words, answer_between};
use crate::doors::hang_up::HangUp;
use crate::doors::session::{Sessions, with_ack};
use crate::local_client::check_fits;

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
        return Err(body::too_large(format!("A command has at most {MOST_ARGUMENTS} arguments")));
    }
    let words: Vec<_> = words.each().collect();
    check_fits(&words)?;
    if words.first().and_then(|name| lookup(name)).is_some_and(|spec| spec.has(READONLY)) {
        hang_up.check_read()?;
    }
    let answer = sessions.session(&headers).await?.run(&words).await?;
    let json = answer_between([r#"{"answer":"#, "}"], &words, &answer, bounds)?;
    Ok(([(header::CONTENT_TYPE, "application/json")], json).into_response())
}

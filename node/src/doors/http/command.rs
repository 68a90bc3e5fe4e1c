//! `POST /command`: any command on keys, as Redis has it.

use std::sync::Arc;

use axum::extract::Request;
use axum::http::HeaderMap;
use axum::{Extension, Json};
use serde::Deserialize;
use serde_json::{Number, Value, json};

use super::data;
use super::problem::Problem;
use crate::doors::session::{Sessions, with_ack};
use crate::local_client::check_fits;

/// A word of a command.
#[derive(Deserialize)]
#[serde(untagged, expecting = "a command is an array of strings and numbers")]
enum Word {
    Text(String),
    Number(Number),
}

/// Runs the command in the body, such as `["HSET", "user:1", "age", 7]`.
pub(super) async fn run(
    Extension(sessions): Extension<Arc<Sessions>>,
    headers: HeaderMap,
    request: Request,
) -> Result<Json<Value>, Problem> {
    let headers = with_ack(headers, request.uri());
    let words: Vec<Word> = data::body(request).await?;
    let words = words.into_iter().map(|word| match word {
        Word::Text(text) => text,
        Word::Number(number) => number.to_string(),
    });
    let words: Vec<String> = words.collect();
    check_fits(&words)?;
    let answer = sessions.session(&headers).await?.run(&words).await?;
    Ok(Json(json!({"answer": answer.to_json()})))
}

//! `POST /command`: any command on keys, as Redis has it.

use std::fmt;
use std::sync::Arc;

use axum::Extension;
use axum::extract::Request;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};
use driftless_core::resp::MOST_ARGUMENTS;
use percent_encoding::percent_decode_str;
use serde::de::{Error as _, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::from_str;
use serde_json::value::RawValue;

use super::body;
use super::problem::Problem;
use crate::answer::Answer;
use crate::doors::session::{Sessions, with_ack};
use crate::doors::text;
use crate::local_client::{CommandError, check_fits};

/// Runs the command in the body, such as `["HSET", "user:1", "age", 7]`.
pub(super) async fn run(
    Extension(sessions): Extension<Arc<Sessions>>,
    headers: HeaderMap,
    request: Request,
) -> Result<Response, Problem> {
    let (headers, bounds) = (with_ack(headers, request.uri()), sessions.bounds());
    let words: Words = body::read(&sessions, request, bounds.request).await?;
    if words.has_more {
        return Err(body::too_large(format!("A command has at most {MOST_ARGUMENTS} arguments")));
    }
    let words = words.each();
    check_fits(&words)?;
    let answer = sessions.session(&headers).await?.run(&words).await?;
    let texts = answer.texts().map(text::escaped_len).sum();
    text::check_len(texts, bounds).map_err(|what| CommandError::too_large(&words, &what))?;
    let mut json = Vec::with_capacity(texts + 64);
    json.extend_from_slice(br#"{"answer":"#);
    put_json(&answer, &mut json);
    json.push(b'}');
    Ok(([(header::CONTENT_TYPE, "application/json")], json).into_response())
}

/// Appends an answer as JSON, without a second tree of its values.
fn put_json(answer: &Answer, json: &mut Vec<u8>) {
    let (Answer::Array(items) | Answer::Set(items)) = answer else {
        return serde_json::to_writer(json, &answer.to_json()).expect("a vector takes all bytes");
    };
    json.push(b'[');
    for (at, item) in items.iter().enumerate() {
        json.extend((at > 0).then_some(b','));
        put_json(item, json);
    }
    json.push(b']');
}

/// The words of a command, in one buffer: a string for each would take many times their bytes.
#[derive(Default)]
struct Words {
    text: Vec<u8>,
    ends: Vec<usize>,
    /// Whether the command has more words than it may. They are not kept.
    has_more: bool,
}

impl Words {
    fn each(&self) -> Vec<&[u8]> {
        let mut start = 0;
        self.ends.iter().map(|&end| &self.text[std::mem::replace(&mut start, end)..end]).collect()
    }
}

const EXPECTED: &str = "a command, which is an array of strings and numbers";

impl<'de> Deserialize<'de> for Words {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Self::default())
    }
}

impl<'de> Visitor<'de> for Words {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(EXPECTED)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut words: A) -> Result<Self, A::Error> {
        while self.ends.len() < MOST_ARGUMENTS {
            let Some(word) = words.next_element::<&RawValue>()? else { return Ok(self) };
            put_word(word.get(), &mut self.text)
                .ok_or_else(|| A::Error::custom(format!("expected {EXPECTED}")))?;
            self.ends.push(self.text.len());
        }
        while words.next_element::<IgnoredAny>()?.is_some() {
            self.has_more = true;
        }
        Ok(self)
    }
}

/// A word that is not UTF-8, as answers show it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Binary {
    percent: String,
}

/// Appends a word of a command. A number keeps its digits as they are written.
fn put_word(json: &str, bytes: &mut Vec<u8>) -> Option<()> {
    match json.as_bytes().first()? {
        b'-' | b'0'..=b'9' => bytes.extend_from_slice(json.as_bytes()),
        b'{' => bytes.extend(percent_decode_str(&from_str::<Binary>(json).ok()?.percent)),
        _ if json.contains('\\') => bytes.extend(from_str::<String>(json).ok()?.into_bytes()),
        _ => bytes.extend_from_slice(from_str::<&str>(json).ok()?.as_bytes()),
    }
    Some(())
}

//! Replies in the four styles of `redis-cli`.

use std::io::{self, ErrorKind, IsTerminal as _, Write as _};

use super::stop::{Stop, reason};
use crate::app::resp::Answer;
use crate::app::show::{Values, quoted, typed_with};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    Typed,
    Raw,
    Csv,
    Json,
}

#[derive(Clone, Debug)]
pub(super) struct Format {
    pub(super) style: Style,
    /// What raw output has between two elements, and behind a reply.
    pub(super) between: Vec<u8>,
    pub(super) behind: Vec<u8>,
}

impl Default for Format {
    fn default() -> Self {
        let style = if io::stdout().is_terminal() { Style::Typed } else { Style::Raw };
        Self { style, between: b"\n".to_vec(), behind: b"\n".to_vec() }
    }
}

impl Format {
    /// A reply in the chosen style, with its end.
    pub(super) fn reply(&self, answer: &Answer) -> Vec<u8> {
        match self.style {
            Style::Typed => typed_with(answer, Values::BelowKey).into_bytes(),
            Style::Raw => [self.raw(answer), self.behind.clone()].concat(),
            Style::Csv => (csv(answer) + "\n").into_bytes(),
            Style::Json => [json(answer), b"\n".to_vec()].concat(),
        }
    }

    /// A reply without types, and without an end.
    pub(super) fn raw(&self, answer: &Answer) -> Vec<u8> {
        match answer {
            Answer::Simple(text) | Answer::Double(text) => text.clone().into_bytes(),
            Answer::Error(text) => format!("{text}\n").into_bytes(),
            Answer::Integer(number) => number.to_string().into_bytes(),
            Answer::Boolean(value) => format!("({value})").into_bytes(),
            Answer::Bulk(bytes) => bytes.clone(),
            Answer::Null => Vec::new(),
            Answer::Array(items) | Answer::Set(items) => {
                join(items.iter().map(|item| self.raw(item)), &self.between)
            }
            Answer::Map(pairs) => {
                let pair = |(key, value): &_| [self.raw(key), self.raw(value)].join(&b' ');
                join(pairs.iter().map(pair), &self.between)
            }
        }
    }
}

/// Writes to the standard output at once.
pub(super) fn print(bytes: &[u8]) -> Result<(), Stop> {
    let mut out = io::stdout().lock();
    out.write_all(bytes).and_then(|()| out.flush()).map_err(|error| match error.kind() {
        ErrorKind::BrokenPipe => Stop::Unread,
        _ => Stop::Failed(format!("Error writing to stdout: {}", reason(&error))),
    })
}

fn csv(answer: &Answer) -> String {
    match answer {
        Answer::Simple(text) => quoted(text.as_bytes()),
        Answer::Error(text) => format!("ERROR,{}", quoted(text.as_bytes())),
        Answer::Integer(number) => number.to_string(),
        Answer::Double(text) => text.clone(),
        Answer::Boolean(value) => value.to_string(),
        Answer::Bulk(bytes) => quoted(bytes),
        Answer::Null => "NULL".to_owned(),
        Answer::Array(items) | Answer::Set(items) => {
            items.iter().map(csv).collect::<Vec<_>>().join(",")
        }
        Answer::Map(pairs) => {
            let pair = |(key, value): &_| format!("{},{}", csv(key), csv(value));
            pairs.iter().map(pair).collect::<Vec<_>>().join(",")
        }
    }
}

/// Unlike [`Answer::to_json`], this keeps the order of a map and bytes that are not UTF-8.
fn json(answer: &Answer) -> Vec<u8> {
    match answer {
        Answer::Simple(text) => json_string(text.as_bytes()),
        Answer::Error(text) => [&b"error:"[..], &json_string(text.as_bytes())].concat(),
        Answer::Integer(_) | Answer::Double(_) | Answer::Boolean(_) => csv(answer).into_bytes(),
        Answer::Bulk(bytes) => json_string(bytes),
        Answer::Null => b"null".to_vec(),
        Answer::Array(items) | Answer::Set(items) => {
            [&b"["[..], &join(items.iter().map(json), b","), b"]"].concat()
        }
        Answer::Map(pairs) => {
            let pair = |(key, value): &_| [json_name(key), json(value)].join(&b':');
            [&b"{"[..], &join(pairs.iter().map(pair), b","), b"}"].concat()
        }
    }
}

fn json_name(key: &Answer) -> Vec<u8> {
    let name = json(key);
    if name.starts_with(b"\"") { name } else { json_string(&name) }
}

fn json_string(bytes: &[u8]) -> Vec<u8> {
    let mut text = vec![b'"'];
    for chunk in bytes.utf8_chunks() {
        let escaped = serde_json::Value::from(chunk.valid()).to_string();
        text.extend_from_slice(&escaped.as_bytes()[1..escaped.len() - 1]);
        text.extend_from_slice(chunk.invalid());
    }
    text.push(b'"');
    text
}

fn join(parts: impl Iterator<Item = Vec<u8>>, between: &[u8]) -> Vec<u8> {
    parts.collect::<Vec<_>>().join(between)
}

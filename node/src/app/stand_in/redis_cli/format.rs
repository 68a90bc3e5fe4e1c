//! Replies in the four styles of `redis-cli`.

use std::io::{self, ErrorKind, IsTerminal as _, Write as _};

use super::stop::{Stop, reason};
use crate::app::connect::resp::Reply;
use crate::app::shell::show::{Values, quoted, typed_with};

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
    pub(super) fn reply(&self, reply: &Reply) -> Vec<u8> {
        match self.style {
            Style::Typed => typed_with(reply, Values::BelowKey).into_bytes(),
            Style::Raw => [self.raw(reply), self.behind.clone()].concat(),
            Style::Csv => (csv(reply) + "\n").into_bytes(),
            Style::Json => [json(reply), b"\n".to_vec()].concat(),
        }
    }

    /// A reply without types, and without an end.
    pub(super) fn raw(&self, reply: &Reply) -> Vec<u8> {
        match reply {
            Reply::Simple(text) | Reply::Double(text) => text.clone().into_bytes(),
            Reply::Error(text) => format!("{text}\n").into_bytes(),
            Reply::Integer(number) => number.to_string().into_bytes(),
            Reply::Boolean(value) => format!("({value})").into_bytes(),
            Reply::Bulk(bytes) => bytes.clone(),
            Reply::Null => Vec::new(),
            Reply::Array(items) | Reply::Set(items) => {
                join(items.iter().map(|item| self.raw(item)), &self.between)
            }
            Reply::Map(pairs) => {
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

fn csv(reply: &Reply) -> String {
    match reply {
        Reply::Simple(text) => quoted(text.as_bytes()),
        Reply::Error(text) => format!("ERROR,{}", quoted(text.as_bytes())),
        Reply::Integer(number) => number.to_string(),
        Reply::Double(text) => text.clone(),
        Reply::Boolean(value) => value.to_string(),
        Reply::Bulk(bytes) => quoted(bytes),
        Reply::Null => "NULL".to_owned(),
        Reply::Array(items) | Reply::Set(items) => {
            items.iter().map(csv).collect::<Vec<_>>().join(",")
        }
        Reply::Map(pairs) => {
            let pair = |(key, value): &_| format!("{},{}", csv(key), csv(value));
            pairs.iter().map(pair).collect::<Vec<_>>().join(",")
        }
    }
}

/// Unlike [`Reply::to_json`], this keeps the order of a map and bytes that are not UTF-8.
fn json(reply: &Reply) -> Vec<u8> {
    match reply {
        Reply::Simple(text) => json_string(text.as_bytes()),
        Reply::Error(text) => [&b"error:"[..], &json_string(text.as_bytes())].concat(),
        Reply::Integer(_) | Reply::Double(_) | Reply::Boolean(_) => csv(reply).into_bytes(),
        Reply::Bulk(bytes) => json_string(bytes),
        Reply::Null => b"null".to_vec(),
        Reply::Array(items) | Reply::Set(items) => {
            [&b"["[..], &join(items.iter().map(json), b","), b"]"].concat()
        }
        Reply::Map(pairs) => {
            let pair = |(key, value): &_| [json_name(key), json(value)].join(&b':');
            [&b"{"[..], &join(pairs.iter().map(pair), b","), b"}"].concat()
        }
    }
}

fn json_name(key: &Reply) -> Vec<u8> {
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

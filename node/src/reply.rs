//! The client side of Redis's protocol: encodes commands and decodes answers.

pub mod value;

use std::io;

use driftless_core::resp::{Value, decode};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use serde_json::{Value as Json, json};

/// A reply of a server.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// A status line.
    Simple(String),
    /// An error, with its code.
    Error(String),
    /// A number.
    Integer(i64),
    /// A fraction or a very large number, as the server wrote it.
    Double(String),
    /// True or false.
    Boolean(bool),
    /// Bytes.
    Bulk(Vec<u8>),
    /// No value.
    Null,
    /// A list.
    Array(Vec<Reply>),
    /// Pairs.
    Map(Vec<(Reply, Reply)>),
    /// A set, in no particular order.
    Set(Vec<Reply>),
}

/// Whether an error means that the server did nothing and that a retry may succeed.
pub fn is_for_now(error: &str) -> bool {
    let code = error.split_once(' ').map_or(error, |(code, _)| code);
    // A server over its client limit sends this error to a new connection.
    matches!(code, "TRYAGAIN" | "CLUSTERDOWN" | "LOADING" | "BUSY" | "MASTERDOWN" | "NOREPLICAS")
        || code == "NORETRY" && !error.contains(": READONLY ")
        || error.starts_with("ERR max number of clients")
}

impl Reply {
    /// Decodes the reply at the start of `bytes`, and returns its length. `None` if it is
    /// incomplete. Fails if the bytes are not a reply.
    pub fn parse(bytes: &[u8]) -> io::Result<Option<(Self, usize)>> {
        let malformed =
            |_| io::Error::new(io::ErrorKind::InvalidData, "not an answer of a Redis server");
        let decoded = decode(bytes).map_err(malformed)?;
        Ok(decoded.map(|(value, used)| (Self::of(value), used)))
    }

    /// The reply as JSON. Invalid UTF-8 is replaced.
    pub fn to_json(&self) -> Json {
        match self {
            Self::Simple(text) | Self::Double(text) => text.as_str().into(),
            Self::Error(text) => json!({"error": text}),
            Self::Integer(number) => (*number).into(),
            Self::Boolean(value) => (*value).into(),
            Self::Bulk(bytes) => bytes_to_json(bytes),
            Self::Null => Json::Null,
            Self::Array(items) | Self::Set(items) => items.iter().map(Self::to_json).collect(),
            Self::Map(pairs) => {
                pairs.iter().map(|(key, value)| (key.to_json_name(), value.to_json())).collect()
            }
        }
    }

    /// The reply as the name of a field in JSON.
    pub(crate) fn to_json_name(&self) -> String {
        match self.to_json() {
            Json::String(text) => text,
            other => other.to_string(),
        }
    }

    /// The bulk strings in the reply, however deep.
    pub(crate) fn texts(&self) -> Box<dyn Iterator<Item = &[u8]> + '_> {
        match self {
            Self::Bulk(bytes) => Box::new(std::iter::once(bytes.as_slice())),
            Self::Array(items) | Self::Set(items) => Box::new(items.iter().flat_map(Self::texts)),
            Self::Map(pairs) => {
                Box::new(pairs.iter().flat_map(|(name, value)| name.texts().chain(value.texts())))
            }
            _ => Box::new(std::iter::empty()),
        }
    }

    fn of(value: Value<'_>) -> Self {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        match value {
            Value::Simple(bytes) => Self::Simple(text(bytes)),
            Value::Error(bytes) => Self::Error(text(bytes)),
            Value::Integer(value) => Self::Integer(value),
            Value::Bulk(bytes) | Value::Verbatim(_, bytes) => Self::Bulk(bytes.to_vec()),
            Value::Null => Self::Null,
            Value::Boolean(value) => Self::Boolean(value),
            Value::Double(bytes) | Value::BigNumber(bytes) => Self::Double(text(bytes)),
            Value::Array(items) | Value::Push(items) => Self::Array(items.map(Self::of).collect()),
            Value::Set(items) => Self::Set(items.map(Self::of).collect()),
            Value::Map(items) => {
                let mut items = items.map(Self::of);
                Self::Map(std::iter::from_fn(|| items.next().zip(items.next())).collect())
            }
        }
    }
}

/// Encodes a command at the end of `buffer`.
pub fn put_command<A: AsRef<[u8]>>(buffer: &mut Vec<u8>, command: &[A]) {
    // Otherwise the line break behind a large argument would move it once more.
    buffer.reserve(command.iter().map(|argument| argument.as_ref().len() + 6).sum::<usize>() + 64);
    put_length(buffer, b'*', command.len());
    for argument in command {
        let argument = argument.as_ref();
        put_length(buffer, b'$', argument.len());
        buffer.extend_from_slice(argument);
        buffer.extend_from_slice(b"\r\n");
    }
}

fn put_length(buffer: &mut Vec<u8>, kind: u8, length: usize) {
    buffer.push(kind);
    buffer.extend_from_slice(length.to_string().as_bytes());
    buffer.extend_from_slice(b"\r\n");
}

/// Bytes as JSON: a string, or an object with their percent-encoding if they are not UTF-8.
pub fn bytes_to_json(bytes: &[u8]) -> Json {
    match str::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(_) => json!({"percent": percent_encode(bytes, NON_ALPHANUMERIC).to_string()}),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_have_a_form_in_json() {
        let list = Reply::Array(vec![Reply::Integer(1), Reply::Null]);
        let pairs = vec![(Reply::Bulk(b"k".to_vec()), list)];
        assert_eq!(Reply::Map(pairs).to_json().to_string(), r#"{"k":[1,null]}"#);
        let error = Reply::Error("ERR no".to_owned());
        assert_eq!(error.to_json().to_string(), r#"{"error":"ERR no"}"#);
    }
}

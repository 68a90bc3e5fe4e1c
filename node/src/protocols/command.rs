//! Any command and its reply as JSON, for HTTP and lines.

use std::borrow::Cow;
use std::fmt;

use driftless_core::resp::MAX_ARGUMENTS;
use percent_encoding::percent_decode_str;
use serde::de::{Error as _, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::from_str;
use serde_json::value::RawValue;

use super::{escape, text};
use crate::bounds::Bounds;
use crate::local_client::CommandError;
use crate::reply::Reply;

/// The reply to a command as JSON, between two texts, unless that would be too long.
pub(super) fn reply_between(
    around: [&str; 2],
    command: &[&[u8]],
    reply: &Reply,
    bounds: Bounds,
) -> Result<Vec<u8>, CommandError> {
    let escaped = reply.texts().map(escape::escaped_len).sum();
    text::check_len(escaped, bounds).map_err(|what| CommandError::too_large(command, &what))?;
    Ok(text::reply(around, escaped, |json| put_reply(json, reply)))
}

/// Appends [`Reply::to_json`], without a second tree of its values.
fn put_reply(json: &mut Vec<u8>, reply: &Reply) {
    match reply {
        Reply::Bulk(bytes) => escape::put_bytes(json, bytes),
        Reply::Array(items) | Reply::Set(items) => put_list(json, *b"[]", items, put_reply),
        Reply::Map(pairs) => put_list(json, *b"{}", pairs, |json, (name, value)| {
            escape::put_string(json, &name.to_json_name());
            json.push(b':');
            put_reply(json, value);
        }),
        short => serde_json::to_writer(json, &short.to_json()).expect("a vector takes all bytes"),
    }
}

fn put_list<T>(json: &mut Vec<u8>, [open, close]: [u8; 2], items: &[T], put: fn(&mut Vec<u8>, &T)) {
    json.push(open);
    for (at, item) in items.iter().enumerate() {
        if at > 0 {
            json.push(b',');
        }
        put(json, item);
    }
    json.push(close);
}

/// The words of a command, in one buffer: a string for each would take many times their bytes.
#[derive(Default)]
pub(super) struct Words {
    text: Vec<u8>,
    ends: Vec<usize>,
    /// Whether the command has more words than it may. They are not kept.
    has_more: bool,
}

impl Words {
    pub(super) fn has_more(&self) -> bool {
        self.has_more
    }

    pub(super) fn each(&self) -> impl Iterator<Item = &[u8]> {
        let mut start = 0;
        self.ends.iter().map(move |&end| &self.text[std::mem::replace(&mut start, end)..end])
    }
}

const EXPECTED: &str = "the words of a command, as an array of strings and numbers";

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
        while self.ends.len() < MAX_ARGUMENTS {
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
struct Binary<'a> {
    #[serde(borrow)]
    percent: Cow<'a, str>,
}

/// Appends a word of a command. A number keeps its digits as they are written.
fn put_word(json: &str, bytes: &mut Vec<u8>) -> Option<()> {
    match json.as_bytes().first()? {
        b'-' | b'0'..=b'9' => bytes.extend_from_slice(json.as_bytes()),
        b'{' => bytes.extend(percent_decode_str(&from_str::<Binary<'_>>(json).ok()?.percent)),
        _ => bytes.extend_from_slice(text::unquote(json).ok()?.as_bytes()),
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_is_written_as_its_tree_would_be() {
        let resp = b"*5\r\n%2\r\n$2\r\n\"a\r\n~0\r\n$1\r\n\xff\r\n%0\r\n:1\r\n_\r\n,1.5\r\n$2\r\n\xffa\r\n";
        let (reply, _) = Reply::parse(resp).unwrap().unwrap();
        let json = reply_between(["<", ">"], &[], &reply, Bounds::default()).unwrap();
        assert_eq!(String::from_utf8(json).unwrap(), format!("<{}>", reply.to_json()));
    }
}

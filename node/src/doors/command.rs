//! Any command and its reply as JSON, for HTTP and lines.

use std::fmt;

use driftless_core::resp::MOST_ARGUMENTS;
use percent_encoding::percent_decode_str;
use serde::de::{Error as _, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::from_str;
use serde_json::value::RawValue;

use super::text;
use crate::answer::Answer;
use crate::bounds::Bounds;
use crate::local_client::CommandError;

/// A reply that is written as JSON without a second tree of its values.
pub(super) struct JsonAnswer<'a>(&'a Answer);

impl<'a> JsonAnswer<'a> {
    /// The reply to a command, unless its JSON would be too long.
    pub(super) fn within(
        bounds: Bounds,
        command: &[&[u8]],
        answer: &'a Answer,
    ) -> Result<Self, CommandError> {
        let json = Self(answer);
        let fits = text::check_len(json.text_bytes(), bounds);
        fits.map(|()| json).map_err(|what| CommandError::too_large(command, &what))
    }

    /// The most bytes that its strings take.
    pub(super) fn text_bytes(&self) -> usize {
        self.0.texts().map(text::escaped_len).sum()
    }
}

impl Serialize for JsonAnswer<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Answer::Array(items) | Answer::Set(items) => {
                serializer.collect_seq(items.iter().map(Self))
            }
            Answer::Map(pairs) => serializer
                .collect_map(pairs.iter().map(|(name, value)| (name.to_json_name(), Self(value)))),
            single => single.to_json().serialize(serializer),
        }
    }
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

//! Values of any type, as HTTP and lines show them.

use std::time::Duration;

use driftless_core::command::Counting;
use driftless_core::store::Type;
use serde_json::{Map, Value, json};

use super::{escape, text};
use crate::bounds::Bounds;
use crate::local_client::{CommandError, Expiry, Session, unexpected};
use crate::reply::Reply;
use crate::reply::value::{Shape, elements, entries};
use crate::unicode::as_text;

/// Longest JSON of a collection.
const MAX_JSON: usize = 1 << 20;
/// A collection that takes more memory has a longer JSON for certain, so it is not even read.
const MAX_MEMORY: i64 = 64 << 20;

/// The value of a key.
pub(super) enum Found {
    /// A string.
    Text(Vec<u8>),
    /// A collection or a document, as JSON. A document keeps its text, and so all its digits.
    Json { type_name: &'static str, json: Vec<u8> },
}

impl Found {
    /// A reply with this value between two texts. `put_text` writes a string. `None` if that is not
    /// UTF-8.
    pub(super) fn between(
        &self,
        around: [&str; 2],
        put_text: fn(&mut Vec<u8>, &str),
        bounds: Bounds,
    ) -> Result<Option<Vec<u8>>, CommandError> {
        Ok(match self {
            Self::Json { json, .. } => {
                Some(text::reply(around, json.len(), |reply| reply.extend_from_slice(json)))
            }
            Self::Text(value) => {
                let escaped = check_shown([value.as_slice()], bounds)?;
                as_text(value).map(|it| text::reply(around, escaped, |reply| put_text(reply, it)))
            }
        })
    }
}

/// Refuses strings whose JSON would be too long. Returns the most bytes that they take in it.
pub(super) fn check_shown<'t>(
    texts: impl IntoIterator<Item = &'t [u8]>,
    bounds: Bounds,
) -> Result<usize, CommandError> {
    let escaped = texts.into_iter().map(escape::escaped_len).sum();
    let too_long = |what| CommandError::Invalid(format!("the answer has {what}"));
    text::check_len(escaped, bounds).map(|()| escaped).map_err(too_long)
}

/// Reads the value of a key and its expiry.
pub(super) async fn find(
    session: &mut Session,
    key: &[u8],
) -> Result<Option<(Found, Expiry)>, CommandError> {
    match session.get_as(Counting::Tentative, key).await {
        Err(error) if is_wrong_type(&error) => find_collection(session, key).await,
        found => Ok(found?.map(|(value, expiry)| (Found::Text(value), expiry))),
    }
}

/// Reads a string or the text of a document, and its expiry.
pub(super) async fn find_text(
    session: &mut Session,
    key: &[u8],
) -> Result<Option<(Vec<u8>, Expiry)>, CommandError> {
    match session.get_with_expiry(key).await {
        Err(error) if is_wrong_type(&error) => {}
        found => return found,
    }
    match session.run_uncounted(&[b"JSON.GET", key]).await {
        Ok(Reply::Bulk(text)) => Ok(expiry_of(session, key).await?.map(|expiry| (text, expiry))),
        // The key was deleted meanwhile.
        Ok(Reply::Null) => Ok(None),
        Ok(other) => Err(unexpected(&other)),
        // It is a collection, unless a string has replaced it meanwhile.
        Err(error) if is_wrong_type(&error) => session.get_as(Counting::Uncounted, key).await,
        Err(error) => Err(error),
    }
}

fn is_wrong_type(error: &CommandError) -> bool {
    matches!(error, CommandError::Invalid(why) if why.starts_with("WRONGTYPE"))
}

/// `None` if the key was deleted meanwhile.
async fn expiry_of(session: &mut Session, key: &[u8]) -> Result<Option<Expiry>, CommandError> {
    Ok(match session.run_uncounted(&[b"PTTL", key]).await? {
        Reply::Integer(left @ 0..) => {
            Some(Expiry::After(Duration::from_millis(left.cast_unsigned())))
        }
        Reply::Integer(-2) => None,
        _ => Some(Expiry::Never),
    })
}

async fn find_collection(
    session: &mut Session,
    key: &[u8],
) -> Result<Option<(Found, Expiry)>, CommandError> {
    let Reply::Simple(name) = session.run_uncounted(&[b"TYPE", key]).await? else {
        return Ok(None);
    };
    let Some(shape) = Shape::named(&name) else { return Ok(None) };
    if matches!(shape, Shape::Plain(Type::String)) {
        // It has replaced the collection meanwhile.
        let found = session.get_as(Counting::Uncounted, key).await?;
        return Ok(found.map(|(value, expiry)| (Found::Text(value), expiry)));
    }
    let memory = session.run_uncounted(&["MEMORY".as_bytes(), b"USAGE", key]).await?;
    if matches!(memory, Reply::Integer(bytes) if bytes > MAX_MEMORY) {
        return Err(too_long(shape));
    }
    let reply = session.run_uncounted(&shape.read_command(key)).await?;
    let Some(expiry) = expiry_of(session, key).await? else { return Ok(None) };
    let kind = match shape {
        Shape::Plain(kind) => kind,
        Shape::Module(_) => return shown_document(shape, reply, expiry),
    };
    if kind == Type::Stream {
        return shown(kind, stream_to_json(reply), expiry);
    }
    let found = elements(reply).unwrap_or_default();
    // The key may have been deleted meanwhile.
    if found.is_empty() {
        return Ok(None);
    }
    if found.iter().map(|element| element.len() + 1).sum::<usize>() > MAX_JSON {
        return Err(too_long(shape));
    }
    shown(kind, to_json(kind, found), expiry)
}

/// A collection, unless it has no JSON or a long one.
fn shown(
    kind: Type,
    json: Option<Value>,
    expiry: Expiry,
) -> Result<Option<(Found, Expiry)>, CommandError> {
    let not_text = || CommandError::Invalid("the collection has elements that are not text".into());
    let value = json.ok_or_else(not_text)?;
    let json = value.to_string().into_bytes();
    if json.len() > MAX_JSON {
        return Err(too_long(Shape::Plain(kind)));
    }
    Ok(Some((Found::Json { type_name: kind.name(), json }, expiry)))
}

fn shown_document(
    shape: Shape,
    reply: Reply,
    expiry: Expiry,
) -> Result<Option<(Found, Expiry)>, CommandError> {
    let json = match reply {
        // The key was deleted meanwhile.
        Reply::Null => return Ok(None),
        Reply::Bulk(text) if text.len() > MAX_JSON => return Err(too_long(shape)),
        Reply::Bulk(text) => text,
        other => return Err(unexpected(&other)),
    };
    Ok(Some((Found::Json { type_name: shape.name(), json }, expiry)))
}

fn too_long(shape: Shape) -> CommandError {
    let what = match shape {
        Shape::Plain(_) => "a collection with more than 1 MB of JSON",
        Shape::Module(_) => "a document of more than 1 MB",
    };
    CommandError::Invalid(format!("{what} is not shown: read it with a Redis client"))
}

/// A collection as JSON. Elements are strings, and scores are numbers. `None` if an element is not
/// UTF-8.
fn to_json(kind: Type, elements: Vec<Vec<u8>>) -> Option<Value> {
    let texts = elements.into_iter().map(|element| String::from_utf8(element).ok());
    let mut texts = texts.collect::<Option<Vec<_>>>()?.into_iter();
    let pairs = std::iter::from_fn(|| texts.next().zip(texts.next()));
    Some(match kind {
        Type::Hash => {
            let fields: Map<_, _> = pairs.map(|(name, text)| (name, Value::from(text))).collect();
            fields.into()
        }
        Type::SortedSet => {
            // JSON has no infinite numbers.
            let score = |text: String| serde_json::from_str(&text).unwrap_or(Value::String(text));
            pairs.map(|(member, text)| json!({"member": member, "score": score(text)})).collect()
        }
        Type::String | Type::List | Type::Set | Type::Stream | Type::Json => texts.collect(),
    })
}

/// The entries of a stream as JSON. An entry may repeat a field, so its fields are an array.
fn stream_to_json(reply: Reply) -> Option<Value> {
    let entry = |(id, words)| {
        Some(json!({"id": String::from_utf8(id).ok()?, "fields": to_json(Type::Stream, words)?}))
    };
    entries(reply)?.into_iter().map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(kind: Type, elements: &[&str], wanted: &Value) {
        let elements = elements.iter().map(|element| element.as_bytes().to_vec()).collect();
        assert_eq!(to_json(kind, elements).as_ref(), Some(wanted));
    }

    #[test]
    fn each_type_has_its_json() {
        check(Type::List, &["b", "1", "b"], &json!(["b", "1", "b"]));
        check(Type::Set, &["a"], &json!(["a"]));
        check(Type::Hash, &["name", "Alice", "age", "30"], &json!({"name": "Alice", "age": "30"}));
        let scored = json!([{"member": "a", "score": 1.5}, {"member": "b", "score": "inf"}]);
        check(Type::SortedSet, &["a", "1.5", "b", "inf"], &scored);
        assert_eq!(to_json(Type::Set, vec![b"\xff".to_vec()]), None);
    }
}

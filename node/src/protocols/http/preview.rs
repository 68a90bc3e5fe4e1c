//! `GET /keys/preview`: the length and the first page of a key of any size.
//!
//! All commands run as the client, so its ACL applies. None of them reads a whole string or
//! collection. A document has no cheaper read, so a very large one is not shown.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, Uri};
use axum::{Extension, Json};
use driftless_core::ids::Key;
use driftless_core::store::Type;
use serde::Deserialize;
use serde_json::{Value, json};

use super::excerpt::start_of;
use super::problem::Problem;
use super::{cluster, key, keyspace};
use crate::local_client::{CommandError, Session, unexpected};
use crate::protocols::context::Context;
use crate::protocols::session::Sessions;
use crate::reply::Reply;
use crate::reply::value::{Shape, elements, entries};

/// Default and largest number of rows in a page.
const ROWS: u64 = 100;
const MAX_ROWS: u64 = 1_000;
/// A string has no rows, so this many of its bytes count as one.
const STRING_ROW_BYTES: u64 = 256;
/// A page has fewer rows if they would take more than this.
const PAGE_BYTES: u64 = 1 << 20;
/// If the mean row is larger, not even one is read.
const MAX_ROW_BYTES: u64 = 16 << 20;
/// A read takes at most this many times the rows of the one before.
const GROWTH: u64 = 4;
/// The bytes of an element that are shown, and the words of a stream's entry.
const WORD_BYTES: usize = 2 << 10;
const MAX_WORDS: usize = 101;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct PreviewQuery {
    /// It may be any bytes, so [`key::from_query`] reads it.
    #[serde(rename = "key")]
    _key: String,
    #[serde(default)]
    keyspace: u8,
    count: Option<u64>,
}

/// An element, a field with its value, a member with its score, or an id with its entry.
type Row = Vec<Vec<u8>>;

/// What is known of a key before its page is read.
struct Outline<'a> {
    name: &'a [u8],
    shape: Shape,
    /// For a document, 0 until it is read.
    length: u64,
    /// `None` if the user may not ask for it.
    memory_bytes: Option<u64>,
    ttl_ms: Option<u64>,
}

/// `GET /keys/preview`
pub(super) async fn preview(
    State(context): State<Arc<Context>>,
    Extension(sessions): Extension<Arc<Sessions>>,
    uri: Uri,
    headers: HeaderMap,
    query: Result<Query<PreviewQuery>, QueryRejection>,
) -> Result<Json<Value>, Problem> {
    let Query(PreviewQuery { keyspace, count, .. }) =
        query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let keyspace = keyspace::numbered(keyspace)?;
    let name = key::from_query(&uri, "key=");
    let count = count.unwrap_or(ROWS).clamp(1, MAX_ROWS);

    let mut session = sessions.session(&headers).await?;
    keyspace::enter(&mut session, keyspace).await?;
    let found = read(&mut session, &name, count).await;
    keyspace::leave(&mut session, keyspace).await?;
    let mut found = found?.ok_or_else(|| Problem::not_found("This key does not exist"))?;
    add_place(&context, Key { keyspace, name: &name }, &mut found);
    Ok(Json(found))
}

async fn read(
    session: &mut Session,
    name: &[u8],
    count: u64,
) -> Result<Option<Value>, CommandError> {
    let Some(mut outline) = Outline::read(session, name).await? else { return Ok(None) };
    let bytes = count * STRING_ROW_BYTES;
    let rows = match outline.shape {
        Shape::Plain(Type::String) => {
            vec![json!([outline.start_of_string(session, bytes).await?])]
        }
        Shape::Plain(kind) => {
            let page = outline.first_page(session, kind, count).await?;
            page.iter().map(|row| shown_row(row)).collect()
        }
        Shape::Module(_) => match outline.start_of_document(session, bytes).await? {
            Some(start) => vec![json!([start])],
            None => return Ok(None),
        },
    };
    Ok(Some(json!({
        "type": outline.shape.name(),
        "length": outline.length,
        "memory_bytes": outline.memory_bytes,
        "ttl_ms": outline.ttl_ms,
        "rows": rows,
    })))
}

fn add_place(context: &Context, key: Key<'_>, found: &mut Value) {
    let ring = context.status.ring();
    let partition = ring.partitioning_for(key.keyspace).home_of(key);
    let leader = context.status.partition(partition).and_then(|facts| facts.leader);
    found["eventual"] = ring.is_eventual(partition).into();
    found["leader"] = leader.map(cluster::name).into();
    found["replicas"] = cluster::names(ring.row(partition).voters()).into();
}

impl<'a> Outline<'a> {
    async fn read(session: &mut Session, name: &'a [u8]) -> Result<Option<Self>, CommandError> {
        let shape = match session.run(&[b"TYPE", name]).await? {
            Reply::Simple(type_name) => Shape::named(&type_name),
            other => return Err(unexpected(&other)),
        };
        let Some(shape) = shape else { return Ok(None) };
        let length = match shape {
            Shape::Plain(kind) => {
                number(&session.run_uncounted(&[length_command(kind), name]).await?).unwrap_or(0)
            }
            Shape::Module(_) => 0,
        };
        let memory_bytes = match session.run_uncounted(&[&b"MEMORY"[..], b"USAGE", name]).await {
            Ok(reply) => number(&reply),
            Err(CommandError::Forbidden(_)) => None,
            Err(error) => return Err(error),
        };
        let ttl = session.run_uncounted(&[b"PTTL", name]).await?;
        // The key may have been deleted meanwhile.
        let exists = ttl != Reply::Integer(-2);
        Ok(exists.then(|| Self { name, shape, length, memory_bytes, ttl_ms: number(&ttl) }))
    }

    async fn start_of_string(
        &self,
        session: &mut Session,
        bytes: u64,
    ) -> Result<Value, CommandError> {
        // The range has one byte more, which shows whether the cut splits a character.
        let start = self.rows(session, Type::String, bytes + 1).await?.concat().concat();
        Ok(shown_word(start_of(&start, bytes as usize), self.length))
    }

    /// Also finds the length. `None` if the key was deleted meanwhile.
    async fn start_of_document(
        &mut self,
        session: &mut Session,
        bytes: u64,
    ) -> Result<Option<Value>, CommandError> {
        if let Some(memory) = self.memory_bytes.filter(|memory| *memory > MAX_ROW_BYTES) {
            self.length = memory;
            return Ok(Some(shown_word(b"", memory)));
        }
        match session.run_uncounted(&self.shape.read_command(self.name)).await? {
            Reply::Bulk(text) => {
                self.length = text.len() as u64;
                Ok(Some(shown_word(start_of(&text, bytes as usize), self.length)))
            }
            Reply::Null => Ok(None),
            other => Err(unexpected(&other)),
        }
    }

    /// No command tells the size of a row before it is read. So the reads of a large key begin with
    /// one row, and grow while the page has room. Each starts anew, so a page shows one moment.
    async fn first_page(
        &self,
        session: &mut Session,
        kind: Type,
        max: u64,
    ) -> Result<Vec<Row>, CommandError> {
        let mean = self.memory_bytes.map_or(0, |bytes| bytes / self.length.max(1));
        if mean > MAX_ROW_BYTES {
            return Ok(Vec::new());
        }
        let max = max.min(rows_in_a_page(mean));
        let is_small = self.memory_bytes.is_some_and(|bytes| bytes <= PAGE_BYTES);
        let mut count = if is_small { max } else { 1 };
        loop {
            session.forget_replies();
            let mut rows = self.rows(session, kind, count).await?;
            let largest = rows.iter().map(|row| row.iter().map(Vec::len).sum::<usize>()).max();
            let next = max.min(count * GROWTH).min(rows_in_a_page(largest.unwrap_or(0) as u64));
            if next <= count || rows.len() as u64 >= self.length {
                rows.truncate(max as usize);
                return Ok(rows);
            }
            count = next;
        }
    }

    /// About the first `count` rows, or bytes of a string. Those of a stream are its newest.
    async fn rows(
        &self,
        session: &mut Session,
        kind: Type,
        count: u64,
    ) -> Result<Vec<Row>, CommandError> {
        let last = (count - 1).to_string();
        let count = count.to_string();
        let name = self.name;
        let last = last.as_bytes();
        let count = count.as_bytes();
        let command: Vec<&[u8]> = match kind {
            Type::String => vec![b"GETRANGE", name, b"0", last],
            Type::List => vec![b"LRANGE", name, b"0", last],
            Type::Set => vec![b"SSCAN", name, b"0", b"COUNT", count],
            Type::Hash => vec![b"HSCAN", name, b"0", b"COUNT", count],
            Type::SortedSet => vec![b"ZRANGE", name, b"0", last, b"WITHSCORES"],
            Type::Stream => vec![b"XREVRANGE", name, b"+", b"-", b"COUNT", count],
            Type::Json => unreachable!("a document has the shape of a module"),
        };
        let rows = rows_in(kind, session.run_uncounted(&command).await?);
        rows.ok_or_else(|| CommandError::Uncertain("UNKNOWN unexpected answer of the node".into()))
    }
}

fn length_command(kind: Type) -> &'static [u8] {
    match kind {
        Type::String => b"STRLEN",
        Type::List => b"LLEN",
        Type::Set => b"SCARD",
        Type::Hash => b"HLEN",
        Type::SortedSet => b"ZCARD",
        Type::Stream => b"XLEN",
        Type::Json => unreachable!("a document has the shape of a module"),
    }
}

fn rows_in(kind: Type, reply: Reply) -> Option<Vec<Row>> {
    let (cursors, width) = match kind {
        Type::String | Type::List | Type::Json => (0, 1),
        Type::Set => (1, 1),
        Type::Hash => (1, 2),
        Type::SortedSet => (0, 2),
        Type::Stream => {
            let row = |(id, words): (Vec<u8>, Row)| std::iter::once(id).chain(words).collect();
            return Some(entries(reply)?.into_iter().map(row).collect());
        }
    };
    let mut words = elements(reply)?.into_iter().skip(cursors);
    let next = || Some(words.by_ref().take(width).collect::<Row>()).filter(|row| !row.is_empty());
    Some(std::iter::from_fn(next).collect())
}

fn rows_in_a_page(row_bytes: u64) -> u64 {
    (PAGE_BYTES / row_bytes.max(1)).max(1)
}

/// The words that an entry has beyond the limit become one word, of which nothing is shown.
fn shown_row(row: &[Vec<u8>]) -> Value {
    let (first, rest) = row.split_at(row.len().min(MAX_WORDS));
    let first = first.iter().map(|word| shown_word(start_of(word, WORD_BYTES), word.len() as u64));
    let rest_bytes: usize = rest.iter().map(Vec::len).sum();
    first.chain((rest_bytes > 0).then(|| shown_word(b"", rest_bytes as u64))).collect()
}

fn shown_word(start: &[u8], length: u64) -> Value {
    json!({"start": key::to_json(start), "more_bytes": length.saturating_sub(start.len() as u64)})
}

fn number(reply: &Reply) -> Option<u64> {
    match reply {
        Reply::Integer(number) => u64::try_from(*number).ok(),
        _ => None,
    }
}

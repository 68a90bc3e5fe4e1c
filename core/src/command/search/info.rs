//! The reply of FT.INFO.

use alloc::string::ToString as _;
use alloc::vec::Vec;

use driftless_search::{Definition, Field};

use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u64};
use crate::resp::{Proto, Reply};
use crate::store::{IndexState, StoredDefinition};

const STATES: [IndexState; 3] = [IndexState::Ready, IndexState::Building, IndexState::OutOfMemory];

/// An index in one partition, or in several.
#[derive(Debug)]
pub(super) struct Description {
    pub(super) stored: StoredDefinition,
    pub(super) state: IndexState,
    pub(super) percent: u8,
    pub(super) documents: u64,
    pub(super) failures: u64,
    pub(super) memory: u64,
    /// The failure with the least key.
    pub(super) failure: Option<Failure>,
}

/// A key that an index leaves out.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Failure {
    pub(super) key: Vec<u8>,
    pub(super) reason: Vec<u8>,
}

impl Description {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_bytes(out, self.stored.encoded());
        put_u8(out, self.state as u8);
        put_u8(out, self.percent);
        put_u64(out, self.documents);
        put_u64(out, self.failures);
        put_u64(out, self.memory);
        if let Some(failure) = &self.failure {
            put_bytes(out, &failure.key);
            put_bytes(out, &failure.reason);
        }
    }

    pub(super) fn decode(mut reader: Reader<'_>) -> Result<Self, Malformed> {
        let mut description = Self {
            stored: StoredDefinition::decode(reader.bytes()?),
            state: *STATES.get(usize::from(reader.u8()?)).ok_or(Malformed)?,
            percent: reader.u8()?,
            documents: reader.u64()?,
            failures: reader.u64()?,
            memory: reader.u64()?,
            failure: None,
        };
        if !reader.is_empty() {
            let key = reader.bytes()?.to_vec();
            description.failure = Some(Failure { key, reason: reader.bytes()?.to_vec() });
        }
        Ok(description)
    }

    /// Together with another partition. The one that is furthest behind decides the progress.
    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            stored: self.stored,
            state: self.state.max(other.state),
            percent: self.percent.min(other.percent),
            documents: self.documents + other.documents,
            failures: self.failures + other.failures,
            memory: self.memory + other.memory,
            failure: self.failure.into_iter().chain(other.failure).min(),
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "no memory reaches 2^53 bytes")]
    pub(super) fn put(&self, reply: &mut Reply<'_>) -> Result<(), Malformed> {
        let definition = self.stored.parse().map_err(|_| Malformed)?;
        reply.map(12 + usize::from(definition.stop_words.is_some()));
        reply.simple("index_name");
        reply.bulk(self.stored.name());
        reply.simple("index_options");
        reply.array(0);
        reply.simple("index_definition");
        put_definition(&definition, reply);
        reply.simple("attributes");
        reply.array(definition.fields.len());
        definition.fields.iter().for_each(|field| put_field(field, reply));
        put_count("num_docs", self.documents, reply);
        put_double("total_index_memory_sz_mb", self.memory as f64 / f64::from(1 << 20), reply);
        put_count("hash_indexing_failures", self.failures, reply);
        put_count("indexing", (self.state != IndexState::Ready).into(), reply);
        put_double("percent_indexed", f64::from(self.percent) / 100.0, reply);
        if let Some(words) = &definition.stop_words {
            reply.simple("stopwords_list");
            reply.array(words.len());
            for word in words {
                reply.bulk(word.as_bytes());
            }
        }
        reply.simple("Index Errors");
        self.put_errors(reply);

        // Redis lacks these two.
        put_text("state", self.state.name().as_bytes(), reply);
        reply.simple("create_arguments");
        reply.array(self.stored.words().count());
        self.stored.words().for_each(|word| reply.bulk(word));
        Ok(())
    }

    fn put_errors(&self, reply: &mut Reply<'_>) {
        const NONE: &[u8] = b"N/A";
        let failure = self.failure.as_ref();
        reply.map(3);
        put_count("indexing failures", self.failures, reply);
        put_text("last indexing error", failure.map_or(NONE, |it| &it.reason), reply);
        put_text("last indexing error key", failure.map_or(NONE, |it| &it.key), reply);
    }
}

fn put_definition(definition: &Definition, reply: &mut Reply<'_>) {
    reply.map(3);
    put_text("key_type", if definition.is_on_json { b"JSON" } else { b"HASH" }, reply);
    reply.simple("prefixes");
    reply.array(definition.prefixes.len());
    definition.prefixes.iter().for_each(|prefix| reply.bulk(prefix));
    put_double("default_score", definition.score, reply);
}

/// In RESP2 the flags follow the pairs, and in RESP3 they are the value of a last pair.
fn put_field(field: &Field, reply: &mut Reply<'_>) {
    let of_shape = field.shape().map_or(0, |shape| if shape.is_hnsw { 6 } else { 4 });
    let has_option = field.weight().is_some() || field.separator().is_some();
    let pairs = 3 + usize::from(has_option) + of_shape;
    let flags = field.flags().count();
    match reply.proto() {
        Proto::Resp2 => reply.array(2 * pairs + flags),
        Proto::Resp3 => reply.map(pairs + 1),
    }
    put_text("identifier", &field.identifier, reply);
    put_text("attribute", &field.name, reply);
    put_text("type", field.type_name().as_bytes(), reply);
    if let Some(weight) = field.weight() {
        put_double("WEIGHT", weight, reply);
    }
    if let Some(separator) = field.separator() {
        put_text("SEPARATOR", separator, reply);
    }
    if let Some(shape) = field.shape() {
        put_text("algorithm", if shape.is_hnsw { b"HNSW" } else { b"FLAT" }, reply);
        put_text("data_type", shape.type_name().as_bytes(), reply);
        put_count("dim", shape.dimensions as u64, reply);
        put_text("distance_metric", shape.metric_name().as_bytes(), reply);
        if shape.is_hnsw {
            put_count("M", shape.links, reply);
            put_count("ef_construction", shape.candidates, reply);
        }
    }
    if reply.proto() == Proto::Resp3 {
        reply.simple("flags");
        reply.array(flags);
    }
    field.flags().for_each(|flag| reply.simple(flag));
}

fn put_text(name: &str, text: &[u8], reply: &mut Reply<'_>) {
    reply.simple(name);
    reply.bulk(text);
}

fn put_count(name: &str, count: u64, reply: &mut Reply<'_>) {
    reply.simple(name);
    reply.count(count);
}

fn put_double(name: &str, number: f64, reply: &mut Reply<'_>) {
    reply.simple(name);
    reply.double(&number.to_string());
}

//! The reply of FT.INFO. It has the fields of Redis in their order, because node-redis 4 reads them
//! by position.
//!
//! A part of Redis that an index lacks here has the size 0. A figure that is not counted is -1, or
//! `nan` if it is no whole number.

use alloc::string::ToString as _;
use alloc::vec::Vec;

use driftless_search::{Definition, Error, Field, Size};

use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u64};
use crate::resp::{Items, Proto, Reply, Value};
use crate::store::{Document, IndexState, SearchIndex, Sorted, StoredDefinition};

const STATES: [IndexState; 3] = [IndexState::Ready, IndexState::Building, IndexState::OutOfMemory];

/// No index has garbage to collect.
const COLLECTIONS: &[(&str, Figure)] = &[
    ("bytes_collected", ZERO),
    ("total_ms_run", ZERO),
    ("total_cycles", ZERO),
    ("average_cycle_time_ms", Figure::Double(f64::NAN)),
    ("last_run_time_ms", ZERO),
    ("gc_numeric_trees_missed", ZERO),
    ("gc_blocks_denied", ZERO),
];
const CURSORS: &[(&str, Figure)] = &[
    ("global_idle", UNCOUNTED),
    ("global_total", UNCOUNTED),
    ("index_capacity", UNCOUNTED),
    ("index_total", UNCOUNTED),
];
const DIALECTS: &[(&str, Figure)] = &[
    ("dialect_1", UNCOUNTED),
    ("dialect_2", UNCOUNTED),
    ("dialect_3", Figure::Count(Some(0))),
    ("dialect_4", Figure::Count(Some(0))),
];
const ZERO: Figure = Figure::Double(0.0);
const UNCOUNTED: Figure = Figure::Count(None);

/// An index in one partition, or in several.
#[derive(Debug)]
pub(super) struct Description {
    stored: StoredDefinition,
    state: IndexState,
    percent: u8,
    documents: u64,
    memory: u64,
    failures: Failures,
    /// They travel apart, because release 0.7 neither sends nor reads them.
    details: Option<Details>,
}

#[derive(Debug)]
struct Details {
    size: Size,
    /// In the order of the schema.
    fields: Vec<Failures>,
    aliases: Vec<Vec<u8>>,
}

/// Some keys that an index leaves out.
#[derive(Debug, Default)]
struct Failures {
    count: u64,
    /// The one with the least key.
    first: Option<Failure>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Failure {
    key: Vec<u8>,
    reason: Vec<u8>,
}

/// The value of a statistic.
#[derive(Clone, Copy, Debug)]
enum Figure {
    Count(Option<u64>),
    Double(f64),
    Map(&'static [(&'static str, Self)]),
}

impl Description {
    /// That of one partition.
    pub(super) fn of(
        index: &SearchIndex,
        reader: &mut driftless_search::Reader<'_, Sorted, Document>,
    ) -> Result<Self, Error> {
        let fields = reader.failures_by_field()?.into_iter();
        let details = Details {
            size: reader.size()?,
            fields: fields.map(|field| Failures::of(field.count, field.first)).collect(),
            aliases: index.aliases.iter().cloned().collect(),
        };
        Ok(Self {
            stored: (*index.stored).clone(),
            state: index.state(),
            percent: index.percent(),
            documents: reader.counts().documents,
            memory: index.contents.memory() as u64,
            failures: Failures::of(reader.counts().failures, reader.first_failure()?),
            details: Some(details),
        })
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_bytes(out, self.stored.encoded());
        put_u8(out, self.state as u8);
        put_u8(out, self.percent);
        put_u64(out, self.documents);
        put_u64(out, self.failures.count);
        put_u64(out, self.memory);
        self.failures.first.iter().for_each(|failure| failure.encode(out));
    }

    pub(super) fn decode(mut reader: Reader<'_>) -> Result<Self, Malformed> {
        let mut description = Self {
            stored: StoredDefinition::decode(reader.bytes()?),
            state: *STATES.get(usize::from(reader.u8()?)).ok_or(Malformed)?,
            percent: reader.u8()?,
            documents: reader.u64()?,
            failures: Failures { count: reader.u64()?, first: None },
            memory: reader.u64()?,
            details: None,
        };
        if !reader.is_empty() {
            description.failures.first = Some(Failure::decode(&mut reader)?);
        }
        Ok(description)
    }

    pub(super) fn encode_details(&self) -> Vec<u8> {
        let Details { size, fields, aliases } = self.details.as_ref().expect("it was made here");
        let mut out = Vec::new();
        for count in counts_of(&mut { *size }) {
            put_u64(&mut out, *count);
        }
        put_u64(&mut out, fields.len() as u64);
        for Failures { count, first } in fields {
            put_u64(&mut out, *count);
            if let Some(failure) = first {
                failure.encode(&mut out);
            }
        }
        for alias in aliases {
            put_bytes(&mut out, alias);
        }
        out
    }

    /// Takes those from the parts that follow it in the reply of its partition.
    pub(super) fn with_details(mut self, mut parts: Items<'_>) -> Result<Self, Malformed> {
        let Some(Value::Bulk(bytes)) = parts.next() else { return Ok(self) };
        let reader = &mut Reader::new(bytes);
        let mut size = Size::default();
        for count in counts_of(&mut size) {
            *count = reader.u64()?;
        }
        let mut fields = Vec::new();
        for _ in 0..reader.u64()? {
            let count = reader.u64()?;
            let first = (count > 0).then(|| Failure::decode(reader)).transpose()?;
            fields.push(Failures { count, first });
        }
        let aliases = core::iter::from_fn(|| reader.bytes().ok()).map(<[u8]>::to_vec).collect();
        self.details = Some(Details { size, fields, aliases });
        Ok(self)
    }

    /// Together with another partition. The one that is furthest behind decides the progress.
    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            stored: self.stored,
            state: self.state.max(other.state),
            percent: self.percent.min(other.percent),
            documents: self.documents + other.documents,
            memory: self.memory + other.memory,
            failures: self.failures.plus(other.failures),
            details: self.details.zip(other.details).map(|(own, other)| own.plus(other)),
        }
    }

    pub(super) fn put(&self, reply: &mut Reply<'_>) -> Result<(), Malformed> {
        let definition = self.stored.parse().map_err(|_| Malformed)?;
        let statistics = self.statistics();
        reply.map(10 + statistics.len() + usize::from(definition.stop_words.is_some()));
        put_text("index_name", self.stored.name(), reply);
        reply.simple("index_options");
        reply.array(0);
        reply.simple("index_definition");
        put_definition(&definition, reply);
        reply.simple("attributes");
        reply.array(definition.fields.len());
        definition.fields.iter().for_each(|field| put_field(field, reply));
        for (name, figure) in statistics {
            figure.put(name, reply);
        }
        if let Some(words) = &definition.stop_words {
            put_texts("stopwords_list", words, reply);
        }
        Figure::Map(DIALECTS).put("dialect_stats", reply);
        put_errors(Some(&self.failures), reply);
        self.put_errors_of_fields(&definition, reply);

        // Redis lacks these three.
        put_texts("aliases", self.details.as_ref().map_or(&[], |it| &it.aliases[..]), reply);
        put_text("state", self.state.name().as_bytes(), reply);
        put_texts("create_arguments", &self.stored.words().collect::<Vec<_>>(), reply);
        Ok(())
    }

    #[expect(clippy::cast_precision_loss, reason = "no count reaches 2^53")]
    fn statistics(&self) -> [(&'static str, Figure); 27] {
        let size = self.details.as_ref().map(|details| details.size);
        let records = size.map(|size| size.records);
        let record_bytes = size.map(|size| size.record_bytes);
        let ratio = |count: Option<u64>, of: Option<u64>| {
            let both = count.zip(of).filter(|(_, of)| *of > 0);
            Figure::Double(both.map_or(f64::NAN, |(count, of)| count as f64 / of as f64))
        };
        let megabytes = |bytes| ratio(bytes, Some(1 << 20));
        let count = |count| Figure::Count(Some(count));
        [
            ("num_docs", count(self.documents)),
            ("max_doc_id", Figure::Count(size.map(|size| size.ids))),
            ("num_terms", Figure::Count(size.map(|size| size.terms))),
            ("num_records", Figure::Count(records)),
            ("inverted_sz_mb", megabytes(record_bytes)),
            ("vector_index_sz_mb", megabytes(size.map(|size| size.vector_bytes))),
            ("total_inverted_index_blocks", count(0)),
            ("offset_vectors_sz_mb", ZERO),
            ("doc_table_size_mb", megabytes(size.map(|size| size.document_bytes))),
            ("sortable_values_size_mb", ZERO),
            ("key_table_size_mb", ZERO),
            ("tag_overhead_sz_mb", ZERO),
            ("text_overhead_sz_mb", ZERO),
            ("total_index_memory_sz_mb", megabytes(Some(self.memory))),
            ("geoshapes_sz_mb", ZERO),
            ("records_per_doc_avg", ratio(records, Some(self.documents))),
            ("bytes_per_record_avg", ratio(record_bytes, records)),
            ("offsets_per_term_avg", ratio(size.map(|size| size.positions), records)),
            ("offset_bits_per_record_avg", Figure::Double(f64::NAN)),
            ("hash_indexing_failures", count(self.failures.count)),
            ("total_indexing_time", Figure::Double(f64::NAN)),
            ("indexing", count((self.state != IndexState::Ready).into())),
            ("percent_indexed", Figure::Double(f64::from(self.percent) / 100.0)),
            ("number_of_uses", UNCOUNTED),
            ("cleaning", count(0)),
            ("gc_stats", Figure::Map(COLLECTIONS)),
            ("cursor_stats", Figure::Map(CURSORS)),
        ]
    }

    fn put_errors_of_fields(&self, definition: &Definition, reply: &mut Reply<'_>) {
        reply.simple("field statistics");
        reply.array(definition.fields.len());
        for (at, field) in definition.fields.iter().enumerate() {
            reply.map(3);
            put_text("identifier", &field.identifier, reply);
            put_text("attribute", &field.name, reply);
            put_errors(self.details.as_ref().and_then(|details| details.fields.get(at)), reply);
        }
    }
}

impl Details {
    fn plus(mut self, mut other: Self) -> Self {
        for (own, other) in counts_of(&mut self.size).into_iter().zip(counts_of(&mut other.size)) {
            *own += *other;
        }
        let fields = self.fields.into_iter().zip(other.fields);
        Self { fields: fields.map(|(own, other)| own.plus(other)).collect(), ..self }
    }
}

impl Failures {
    fn of(count: u64, first: Option<driftless_search::Failure<'_>>) -> Self {
        let first = first.map(|it| Failure { key: it.key.to_vec(), reason: it.reason.into() });
        Self { count, first }
    }

    fn plus(self, other: Self) -> Self {
        let first = self.first.into_iter().chain(other.first).min();
        Self { count: self.count + other.count, first }
    }
}

impl Failure {
    fn encode(&self, out: &mut Vec<u8>) {
        put_bytes(out, &self.key);
        put_bytes(out, &self.reason);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self { key: reader.bytes()?.to_vec(), reason: reader.bytes()?.to_vec() })
    }
}

impl Figure {
    fn put(self, name: &str, reply: &mut Reply<'_>) {
        reply.simple(name);
        match self {
            Self::Count(Some(count)) => reply.count(count),
            Self::Count(None) => reply.integer(-1),
            Self::Double(number) if number.is_nan() => reply.double("nan"),
            Self::Double(number) => reply.double(&number.to_string()),
            Self::Map(members) => {
                reply.map(members.len());
                for (name, figure) in members {
                    figure.put(name, reply);
                }
            }
        }
    }
}

fn counts_of(size: &mut Size) -> [&mut u64; 7] {
    let Size { ids, terms, records, positions, record_bytes, vector_bytes, document_bytes } = size;
    [ids, terms, records, positions, record_bytes, vector_bytes, document_bytes]
}

/// `None`: they are not counted.
fn put_errors(failures: Option<&Failures>, reply: &mut Reply<'_>) {
    const NONE: &[u8] = b"N/A";
    let first = failures.and_then(|failures| failures.first.as_ref());
    reply.simple("Index Errors");
    reply.map(3);
    Figure::Count(failures.map(|failures| failures.count)).put("indexing failures", reply);
    put_text("last indexing error", first.map_or(NONE, |it| &it.reason), reply);
    put_text("last indexing error key", first.map_or(NONE, |it| &it.key), reply);
}

fn put_definition(definition: &Definition, reply: &mut Reply<'_>) {
    reply.map(3);
    put_text("key_type", if definition.is_on_json { b"JSON" } else { b"HASH" }, reply);
    put_texts("prefixes", &definition.prefixes, reply);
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

fn put_texts(name: &str, texts: &[impl AsRef<[u8]>], reply: &mut Reply<'_>) {
    reply.simple(name);
    reply.array(texts.len());
    for text in texts {
        reply.bulk(text.as_ref());
    }
}

fn put_count(name: &str, count: u64, reply: &mut Reply<'_>) {
    Figure::Count(Some(count)).put(name, reply);
}

fn put_double(name: &str, number: f64, reply: &mut Reply<'_>) {
    Figure::Double(number).put(name, reply);
}

//! The definitions of Valkey's search module, which stores them as protocol buffers.
//!
//! The messages have only the fields that decide the hits.

use super::{ELSEWHERE, Index, UNDECODED, Words, owned, put_line, put_list};

/// How Valkey splits and stems texts by default. Driftless has no options for that.
const PUNCTUATION: &[u8] = br#",.<>{}[]"':;!@#$%^&*()-+=~/\|?"#;
const SHORTEST_STEM: &[u8] = b"4";

/// The values of enumerations, from 1 on.
const KEY_TYPES: [&str; 2] = ["HASH", "JSON"];
const METRICS: [&str; 3] = ["L2", "IP", "COSINE"];
const ELEMENTS: [&str; 1] = ["FLOAT32"];
const ENGLISH: u32 = 1;

/// The options of an index with texts. Numbers are in decimal digits.
pub(super) struct TextOptions<'a> {
    pub(super) punctuation: &'a [u8],
    pub(super) shortest_stem: &'a [u8],
    pub(super) has_offsets: bool,
    pub(super) stop_words: Words,
}

impl TextOptions<'_> {
    pub(super) fn put(self, words: &mut Words) -> Result<(), String> {
        if self.punctuation != PUNCTUATION {
            return Err("PUNCTUATION is not supported".to_owned());
        }
        if self.shortest_stem != SHORTEST_STEM {
            return Err("MINSTEMSIZE is not supported".to_owned());
        }
        if !self.has_offsets {
            put_line("NOOFFSETS", words);
        }
        put_list("STOPWORDS", self.stop_words, words);
        Ok(())
    }
}

/// A part of the module's record in an RDB file.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Section {
    /// The number of supplements that follow it, such as the contents of an index.
    #[prost(uint32, tag = "2")]
    pub(crate) supplements: u32,
    #[prost(message, optional, tag = "3")]
    schema: Option<Schema>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Schema {
    #[prost(bytes = "vec", tag = "1")]
    name: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = "2")]
    prefixes: Vec<Vec<u8>>,
    #[prost(uint32, tag = "3")]
    key_type: u32,
    #[prost(uint32, tag = "4")]
    language: u32,
    #[prost(float, optional, tag = "5")]
    score: Option<f32>,
    #[prost(message, repeated, tag = "6")]
    attributes: Vec<Attribute>,
    #[prost(uint32, tag = "8")]
    database: u32,
    #[prost(bytes = "vec", tag = "9")]
    punctuation: Vec<u8>,
    #[prost(bool, tag = "10")]
    has_offsets: bool,
    #[prost(bytes = "vec", repeated, tag = "11")]
    stop_words: Vec<Vec<u8>>,
    #[prost(uint32, tag = "12")]
    shortest_stem: u32,
    #[prost(bytes = "vec", tag = "14")]
    score_field: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Attribute {
    #[prost(bytes = "vec", tag = "1")]
    name: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    identifier: Vec<u8>,
    #[prost(message, optional, tag = "3")]
    kind: Option<Kind>,
}

/// One of these is present.
#[derive(Clone, PartialEq, prost::Message)]
struct Kind {
    #[prost(message, optional, tag = "1")]
    vector: Option<Vector>,
    #[prost(message, optional, tag = "2")]
    numeric: Option<()>,
    #[prost(message, optional, tag = "3")]
    tag: Option<Tag>,
    #[prost(message, optional, tag = "4")]
    text: Option<Text>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Vector {
    #[prost(uint32, tag = "1")]
    dimensions: u32,
    #[prost(uint32, tag = "3")]
    metric: u32,
    #[prost(uint32, tag = "4")]
    element: u32,
    #[prost(message, optional, tag = "6")]
    hnsw: Option<Hnsw>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Hnsw {
    #[prost(uint32, tag = "1")]
    links: u32,
    #[prost(uint32, tag = "2")]
    candidates: u32,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Tag {
    #[prost(bytes = "vec", tag = "1")]
    separator: Vec<u8>,
    #[prost(bool, tag = "2")]
    is_case_sensitive: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Text {
    #[prost(bool, tag = "1")]
    has_suffix_trie: bool,
    #[prost(bool, tag = "2")]
    is_unstemmed: bool,
    #[prost(double, tag = "3")]
    weight: f64,
}

impl Section {
    /// The index that it defines. A cluster has a further section, which repeats the definitions.
    pub(crate) fn index(&self) -> Option<Index> {
        self.schema.as_ref().map(|schema| Index::checked(&schema.name, schema.definition()))
    }
}

impl Schema {
    fn definition(&self) -> Result<Words, String> {
        if self.database != 0 {
            return Err(ELSEWHERE.to_owned());
        }
        if self.language > ENGLISH {
            return Err("only English is supported".to_owned());
        }
        let mut words = owned(&["ON", name_of(self.key_type, &KEY_TYPES)?]);
        put_list("PREFIX", self.prefixes.clone(), &mut words);
        put_line(&format!("SCORE {}", self.score.unwrap_or(1.0)), &mut words);
        if !self.score_field.is_empty() {
            words.extend(owned(&[b"SCORE_FIELD", &self.score_field[..]]));
        }
        if self.attributes.iter().flat_map(|it| &it.kind).any(|kind| kind.text.is_some()) {
            let options = TextOptions {
                punctuation: &self.punctuation,
                shortest_stem: &self.shortest_stem.to_string().into_bytes(),
                has_offsets: self.has_offsets,
                stop_words: self.stop_words.clone(),
            };
            options.put(&mut words)?;
        }
        put_line("SCHEMA", &mut words);
        for Attribute { name, identifier, kind } in &self.attributes {
            words.extend(owned(&[&identifier[..], b"AS", name]));
            kind.as_ref().ok_or(UNDECODED)?.put(&mut words)?;
        }
        Ok(words)
    }
}

impl Kind {
    fn put(&self, words: &mut Words) -> Result<(), &'static str> {
        let flag = |is_set: bool, name: &str| is_set.then(|| Vec::from(name));
        match self {
            Self { vector: Some(vector), .. } => vector.put(words)?,
            Self { numeric: Some(()), .. } => put_line("NUMERIC", words),
            Self { tag: Some(tag), .. } => {
                words.extend(owned(&[b"TAG", &b"SEPARATOR"[..], &tag.separator]));
                words.extend(flag(tag.is_case_sensitive, "CASESENSITIVE"));
            }
            Self { text: Some(text), .. } => {
                put_line(&format!("TEXT WEIGHT {}", text.weight), words);
                words.extend(flag(text.is_unstemmed, "NOSTEM"));
                words.extend(flag(text.has_suffix_trie, "WITHSUFFIXTRIE"));
            }
            _ => return Err(UNDECODED),
        }
        Ok(())
    }
}

impl Vector {
    fn put(&self, words: &mut Words) -> Result<(), &'static str> {
        let element = name_of(self.element, &ELEMENTS)?;
        let metric = name_of(self.metric, &METRICS)?;
        let shape = format!("TYPE {element} DIM {} DISTANCE_METRIC {metric}", self.dimensions);
        let line = match self.hnsw {
            Some(Hnsw { links, candidates }) => {
                format!("VECTOR HNSW 10 {shape} M {links} EF_CONSTRUCTION {candidates}")
            }
            None => format!("VECTOR FLAT 6 {shape}"),
        };
        put_line(&line, words);
        Ok(())
    }
}

fn name_of(number: u32, names: &[&'static str]) -> Result<&'static str, &'static str> {
    names.get((number as usize).wrapping_sub(1)).copied().ok_or(UNDECODED)
}

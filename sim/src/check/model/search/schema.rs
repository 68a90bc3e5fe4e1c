//! The arguments of FT.CREATE, and what they make of a key.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::{Contents, take_count, take_word};
use crate::check::model::database::indexes::{INDEXED, SEARCHED};
use crate::check::model::database::{Bytes, Database, Field, Value};

const DIMENSIONS: usize = 2;
/// The only options that a vector may have.
const VECTOR: [&str; 7] = ["6", "TYPE", "FLOAT32", "DIM", "2", "DISTANCE_METRIC", "L2"];
/// The default of Redis.
const STOP_WORDS: &str = "a is the an and are as at be but by for if in into it no not of on or \
                          such that their then there these they this to was will with";

/// One index.
#[derive(Debug)]
pub(crate) struct Schema {
    is_on_json: bool,
    prefixes: Vec<String>,
    attributes: Vec<Attribute>,
}

#[derive(Debug)]
struct Attribute {
    /// A field of a hash, or a member of the root of a document.
    source: String,
    name: String,
    kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Tag,
    Numeric,
    Text,
    Geo,
    Vector,
}

/// A key whose values all fit.
#[derive(Debug)]
pub(crate) struct Document {
    /// By the names of the attributes that it has.
    pub(super) values: BTreeMap<String, Values>,
    /// Its contents in a reply without RETURN.
    pub(super) whole: Contents,
}

/// What a document has for one attribute.
#[derive(Debug, Default)]
pub(super) struct Values {
    pub(super) tags: Vec<String>,
    /// Those of a numeric attribute, or the coordinates of a vector.
    pub(super) numbers: Vec<f64>,
    /// Each has a longitude and a latitude.
    pub(super) points: Vec<[f64; 2]>,
    /// The words of each text.
    pub(super) texts: Vec<Vec<String>>,
    /// As a hit returns it.
    pub(super) shown: Bytes,
}

impl Schema {
    /// Reads the arguments from the name of the index on.
    pub(crate) fn parse(words: &[Bytes]) -> Option<Self> {
        let rest = &mut words.get(1..)?;
        let is_on_json = take_all(rest, &["ON", "JSON"]);
        take_all(rest, &["ON", "HASH"]);
        take_all(rest, &["PREFIX"]).then_some(())?;
        let prefixes = (0..take_count(rest)?).map(|_| take_word(rest));
        let prefixes: Vec<_> = prefixes.collect::<Option<_>>()?;
        take_all(rest, &["SCHEMA"]).then_some(())?;
        let mut attributes = Vec::new();
        while !rest.is_empty() {
            attributes.push(Attribute::parse(rest, is_on_json)?);
        }
        let is_followed =
            !prefixes.is_empty() && prefixes.iter().all(|it| it.starts_with(SEARCHED));
        is_followed.then_some(Self { is_on_json, prefixes, attributes })
    }

    pub(super) fn kind_of(&self, name: &str) -> Option<Kind> {
        self.attributes.iter().find(|it| it.name == name).map(|it| it.kind)
    }

    /// The keys with its prefixes and its type. One with a value that does not fit has `None`.
    pub(crate) fn documents<'a>(
        &'a self,
        database: &'a Database,
    ) -> impl Iterator<Item = (&'a Bytes, Option<Document>)> {
        database.iter().filter_map(|((keyspace, key), item)| {
            let is_covered = self.prefixes.iter().any(|it| key.starts_with(it.as_bytes()));
            match (&item.value, item.value.document_text()) {
                _ if *keyspace != INDEXED || !is_covered => None,
                (_, Some(text)) if self.is_on_json => Some((key, self.read_json(text))),
                (Value::Hash(fields), _) if !self.is_on_json => Some((key, self.read_hash(fields))),
                _ => None,
            }
        })
    }

    fn read_hash(&self, fields: &BTreeMap<Bytes, Field>) -> Option<Document> {
        let mut values = BTreeMap::new();
        for attribute in &self.attributes {
            if let Some(field) = fields.get(attribute.source.as_bytes()) {
                values.insert(attribute.name.clone(), Values::of_field(attribute.kind, field)?);
            }
        }
        let whole = fields.iter().map(|(name, it)| (name.clone(), it.value.clone())).collect();
        Some(Document { values, whole })
    }

    fn read_json(&self, text: &[u8]) -> Option<Document> {
        let tree: Json = serde_json::from_slice(text).ok()?;
        let mut values = BTreeMap::new();
        for attribute in &self.attributes {
            if let Some(member) = tree.get(&attribute.source).filter(|it| !it.is_null()) {
                values.insert(attribute.name.clone(), Values::of_member(attribute.kind, member)?);
            }
        }
        Some(Document { values, whole: [("$".into(), text.to_vec())].into() })
    }
}

impl Attribute {
    fn parse(rest: &mut &[Bytes], is_on_json: bool) -> Option<Self> {
        let identifier = take_word(rest)?;
        let source = identifier.strip_prefix("$.").filter(|_| is_on_json).unwrap_or(&identifier);
        source.chars().all(char::is_alphanumeric).then_some(())?;
        let name = if take_all(rest, &["AS"]) { take_word(rest)? } else { identifier.clone() };
        let kind = match &*take_word(rest)? {
            "TAG" => Kind::Tag,
            "NUMERIC" => Kind::Numeric,
            "GEO" => Kind::Geo,
            "TEXT" if take_all(rest, &["NOSTEM"]) => Kind::Text,
            "VECTOR" if take_word(rest).is_some() && take_all(rest, &VECTOR) => Kind::Vector,
            _ => return None,
        };
        take_all(rest, &["SORTABLE"]);
        Some(Self { source: source.into(), name, kind })
    }
}

impl Values {
    /// `None` if it does not fit.
    fn of_field(kind: Kind, field: &Field) -> Option<Self> {
        let text = String::from_utf8_lossy(&field.value);
        let mut values = Self { shown: field.value.clone(), ..Self::default() };
        match kind {
            Kind::Tag => values.tags = text.split(',').map(tag_of).collect(),
            Kind::Numeric => values.numbers.push(text.parse().ok()?),
            Kind::Text => values.texts.push(words_of(&text)),
            Kind::Geo => values.points.push(read_point(&text)?),
            Kind::Vector => values.numbers = read_vector(&field.value)?,
        }
        Some(values)
    }

    /// The same for a member of a document. An array stands for its elements.
    fn of_member(kind: Kind, member: &Json) -> Option<Self> {
        let shown = member.as_str().map_or_else(|| member.to_string(), String::from);
        let mut values = Self { shown: shown.into(), ..Self::default() };
        let elements = member.as_array().map_or(std::slice::from_ref(member), Vec::as_slice);
        for element in elements.iter().filter(|it| !it.is_null()) {
            match kind {
                Kind::Tag => values.tags.push(tag_of(element.as_str()?)),
                Kind::Numeric | Kind::Vector => values.numbers.push(element.as_f64()?),
                Kind::Text => values.texts.push(words_of(element.as_str()?)),
                Kind::Geo => values.points.push(read_point(element.as_str()?)?),
            }
        }
        (kind != Kind::Vector || values.numbers.len() == DIMENSIONS).then_some(values)
    }
}

pub(super) fn read_vector(blob: &[u8]) -> Option<Vec<f64>> {
    let coordinates = blob.as_chunks().0.iter().map(|bytes| f32::from_le_bytes(*bytes).into());
    (blob.len() == DIMENSIONS * size_of::<f32>()).then(|| coordinates.collect())
}

fn read_point(text: &str) -> Option<[f64; 2]> {
    let (longitude, latitude) = text.split_once(',')?;
    Some([longitude.parse().ok()?, latitude.parse().ok()?])
}

pub(super) fn tag_of(text: &str) -> String {
    text.trim().to_lowercase()
}

/// The words of a text, in lower case.
pub(super) fn words_of(text: &str) -> Vec<String> {
    let words = text.split(|it: char| !it.is_alphanumeric()).map(str::to_lowercase);
    words.filter(|word| !word.is_empty()).collect()
}

pub(super) fn is_stop_word(word: &str) -> bool {
    STOP_WORDS.split(' ').any(|it| it == word)
}

/// Takes these words, if they come next.
pub(super) fn take_all(rest: &mut &[Bytes], words: &[&str]) -> bool {
    let next = rest.iter().take(words.len()).map(Vec::as_slice);
    next.eq(words.iter().map(|it| it.as_bytes())) && rest.split_off(..words.len()).is_some()
}

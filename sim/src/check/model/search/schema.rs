//! The arguments of FT.CREATE, and what they make of a key.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::vectors::{ELEMENTS, Shape};
use super::{Contents, ordered, take_list, take_word};
use crate::check::model::database::indexes::{INDEXED, SEARCHED};
use crate::check::model::database::{Bytes, Database, Field, Value};

/// The default of Redis.
const STOP_WORDS: &str = "a is the an and are as at be but by for if in into it no not of on or \
                          such that their then there these they this to was will with";

/// One index.
#[derive(Debug)]
pub(crate) struct Schema {
    is_on_json: bool,
    prefixes: Vec<String>,
    stop_words: Vec<String>,
    attributes: Vec<Attribute>,
}

#[derive(Debug)]
struct Attribute {
    /// A field of a hash, or a member of the root of a document.
    source: String,
    name: String,
    kind: Kind,
    /// Whether it sorts in lower case.
    is_folded: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Tag,
    Numeric,
    Text { has_stems: bool },
    Geo,
    Vector { shape: Shape, is_product: bool },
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
    /// As SORTBY sees it, and a stage without LOAD.
    pub(super) sorted: Bytes,
}

impl Schema {
    /// Reads the arguments from the name of the index on.
    pub(crate) fn parse(words: &[Bytes]) -> Option<Self> {
        let rest = &mut words.get(1..)?;
        let is_on_json = take_all(rest, &["ON", "JSON"]);
        take_all(rest, &["ON", "HASH"]);
        take_all(rest, &["PREFIX"]).then_some(())?;
        let prefixes = take_list(rest)?;
        let usual = || Some(STOP_WORDS.split(' ').map(String::from).collect());
        let stop_words = if take_all(rest, &["STOPWORDS"]) { take_list(rest) } else { usual() }?;
        take_all(rest, &["SCHEMA"]).then_some(())?;
        let mut attributes = Vec::new();
        while !rest.is_empty() {
            attributes.push(Attribute::parse(rest, is_on_json)?);
        }
        let is_followed =
            !prefixes.is_empty() && prefixes.iter().all(|it| it.starts_with(SEARCHED));
        is_followed.then_some(Self { is_on_json, prefixes, stop_words, attributes })
    }

    pub(super) fn kind_of(&self, name: &str) -> Option<Kind> {
        self.attributes.iter().find(|it| it.name == name).map(|it| it.kind)
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.attributes.iter().map(|it| it.name.clone()).collect()
    }

    pub(super) fn is_stop_word(&self, word: &String) -> bool {
        self.stop_words.contains(word)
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
                values.insert(attribute.name.clone(), Values::of_field(attribute, field)?);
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
            "TEXT" => Kind::Text { has_stems: !take_all(rest, &["NOSTEM"]) },
            "VECTOR" => {
                let [_, _, _, name, _, count, _, metric] = rest.split_off(..8)? else {
                    return None;
                };
                let element = ELEMENTS.into_iter().find(|it| it.0.as_bytes() == name)?;
                let shape =
                    Shape { element, dimensions: str::from_utf8(count).ok()?.parse().ok()? };
                (metric != b"COSINE")
                    .then_some(Kind::Vector { shape, is_product: metric == b"IP" })?
            }
            _ => return None,
        };
        take_all(rest, &["INDEXMISSING"]);
        let is_folded = take_all(rest, &["SORTABLE"]) && !take_all(rest, &["UNF"]) && !is_on_json;
        Some(Self { source: source.into(), name, kind, is_folded })
    }
}

impl Values {
    /// Integers that sort as its first number or text does, also after a change of their signs.
    pub(super) fn rank(&self) -> Option<Vec<i64>> {
        let bytes = |_| self.sorted.iter().map(|it| i64::from(*it)).chain([-1]).collect();
        self.numbers.first().map(|it| vec![ordered(*it)]).or_else(|| self.texts.first().map(bytes))
    }

    /// `None` if it does not fit.
    fn of_field(attribute: &Attribute, field: &Field) -> Option<Self> {
        let text = String::from_utf8_lossy(&field.value);
        let shown = field.value.clone();
        let sorted = if attribute.is_folded { shown.to_ascii_lowercase() } else { shown.clone() };
        let mut values = Self { shown, sorted, ..Self::default() };
        match attribute.kind {
            Kind::Tag => values.tags = text.split(',').map(tag_of).collect(),
            Kind::Numeric => values.numbers.push(text.parse().ok()?),
            Kind::Text { .. } => values.texts.push(words_of(&text)),
            Kind::Geo => values.points.push(read_point(&text)?),
            Kind::Vector { shape, .. } => values.numbers = shape.read(&field.value)?,
        }
        Some(values)
    }

    /// The same for a member of a document. An array stands for its elements.
    fn of_member(kind: Kind, member: &Json) -> Option<Self> {
        let shown = member.as_str().map_or_else(|| member.to_string(), String::from);
        let mut values =
            Self { sorted: shown.clone().into(), shown: shown.into(), ..Self::default() };
        let elements = member.as_array().map_or(std::slice::from_ref(member), Vec::as_slice);
        for element in elements.iter().filter(|it| !it.is_null()) {
            match kind {
                Kind::Tag => values.tags.push(tag_of(element.as_str()?)),
                Kind::Numeric | Kind::Vector { .. } => values.numbers.push(element.as_f64()?),
                Kind::Text { .. } => values.texts.push(words_of(element.as_str()?)),
                Kind::Geo => values.points.push(read_point(element.as_str()?)?),
            }
        }
        let Kind::Vector { shape, .. } = kind else { return Some(values) };
        (values.numbers.len() == shape.dimensions).then_some(values)
    }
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

/// Takes these words, if they come next.
pub(super) fn take_all(rest: &mut &[Bytes], words: &[&str]) -> bool {
    let next = rest.iter().take(words.len()).map(Vec::as_slice);
    next.eq(words.iter().map(|it| it.as_bytes())) && rest.split_off(..words.len()).is_some()
}

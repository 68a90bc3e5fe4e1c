//! The arguments of FT.CREATE.
//!
//! **Invariant: what a release has accepted here, all later ones accept.** Logs and snapshots hold
//! these arguments.

use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use crate::error::{Error, invalid, quoted, unsupported};
use crate::field::{Field, FieldId};
use crate::limits::{DEFINITION_BYTES_MAX, FIELDS_MAX, LISTED_MAX, PREFIXES_MAX};
use crate::text;
use crate::words::{Words, keyword};

/// The default stop words of Redis, in order.
const STOP_WORDS: [&str; 33] = [
    "a", "an", "and", "are", "as", "at", "be", "but", "by", "for", "if", "in", "into", "is", "it",
    "no", "not", "of", "on", "or", "such", "that", "the", "their", "then", "there", "these",
    "they", "this", "to", "was", "will", "with",
];

/// Which keys an index covers, and what it takes from them.
#[derive(Clone, Debug)]
pub struct Definition {
    /// Whether it covers JSON documents. Otherwise it covers hashes.
    pub is_on_json: bool,
    /// The name of each covered key begins with one of these.
    pub prefixes: Vec<Vec<u8>>,
    /// The factor of all scores.
    pub score: f64,
    /// Its own stop words, in lower case and in order. `None`: those of English.
    pub stop_words: Option<Vec<String>>,
    /// The schema.
    pub fields: Vec<Field>,
}

impl Definition {
    /// Reads the arguments that follow the name of the index.
    pub fn parse(words: &[&[u8]]) -> Result<Self, Error> {
        if words.iter().map(|word| word.len() + 1).sum::<usize>() > DEFINITION_BYTES_MAX {
            return Err(invalid!("A definition has at most {DEFINITION_BYTES_MAX} bytes"));
        }
        let mut definition = Self {
            is_on_json: false,
            prefixes: Vec::new(),
            score: 1.0,
            stop_words: None,
            fields: Vec::new(),
        };
        let words = &mut Words(words);
        while !words.take("SCHEMA") {
            definition.take_option(words)?;
        }
        while !words.0.is_empty() {
            definition.add(Field::take(words, definition.is_on_json)?)?;
        }
        if definition.fields.is_empty() {
            return Err(invalid!("Fields arguments are missing"));
        }
        if definition.prefixes.is_empty() {
            definition.prefixes = vec![Vec::new()];
        }
        Ok(definition)
    }

    /// Whether the name of a key has one of the prefixes.
    pub fn covers(&self, key: &[u8]) -> bool {
        self.prefixes.iter().any(|prefix| key.starts_with(prefix))
    }

    /// The field that queries call by this name.
    pub(crate) fn find(&self, name: &[u8]) -> Option<FieldId> {
        self.each_field().find(|(_, field)| field.name == name).map(|(id, _)| id)
    }

    pub(crate) fn field(&self, id: FieldId) -> &Field {
        &self.fields[usize::from(id)]
    }

    pub(crate) fn each_field(&self) -> impl Iterator<Item = (FieldId, &Field)> {
        (0..=FieldId::MAX).zip(&self.fields)
    }

    /// Whether documents and queries leave out a word, which is in lower case.
    pub(crate) fn is_stop_word(&self, word: &str) -> bool {
        match &self.stop_words {
            Some(own) => own.binary_search_by(|other| other.as_str().cmp(word)).is_ok(),
            None => STOP_WORDS.binary_search(&word).is_ok(),
        }
    }

    fn take_option(&mut self, words: &mut Words<'_, '_>) -> Result<(), Error> {
        let option = keyword(words.next().ok_or_else(|| invalid!("No schema found"))?);
        match option.as_str() {
            "ON" => match keyword(words.value("ON")?).as_str() {
                "HASH" => self.is_on_json = false,
                "JSON" => self.is_on_json = true,
                other => return Err(invalid!("Invalid rule type: {other}")),
            },
            "PREFIX" => {
                let prefixes = words.list("PREFIX", PREFIXES_MAX)?;
                self.prefixes = prefixes.iter().map(|prefix| prefix.to_vec()).collect();
            }
            "SCORE" => self.score = words.weight("SCORE")?,
            "STOPWORDS" => {
                let listed = words.list("STOPWORDS", LISTED_MAX)?.iter();
                let mut own: Vec<_> = listed.map(|word| text::fold(&text::decode(word))).collect();
                own.sort_unstable();
                self.stop_words = Some(own);
            }
            "LANGUAGE" => words.english()?,
            // These only change how Redis stores an index.
            "MAXTEXTFIELDS" | "NOHL" => {}
            "FILTER" | "LANGUAGE_FIELD" | "SCORE_FIELD" | "PAYLOAD_FIELD" | "TEMPORARY"
            | "NOOFFSETS" | "NOFIELDS" | "NOFREQS" | "SKIPINITIALSCAN" | "INDEXALL" => {
                return Err(unsupported(option));
            }
            _ => return Err(invalid!("Unknown argument `{option}`")),
        }
        Ok(())
    }

    fn add(&mut self, field: Field) -> Result<(), Error> {
        if self.fields.len() == FIELDS_MAX {
            return Err(invalid!("An index has at most {FIELDS_MAX} fields"));
        }
        if self.find(&field.name).is_some() {
            return Err(invalid!("Duplicate field in schema - {}", quoted(&field.name)));
        }
        self.fields.push(field);
        Ok(())
    }
}

//! The arguments of FT.CREATE and FT.ALTER.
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
        definition.take_fields(words)?;
        if definition.fields.is_empty() {
            return Err(invalid!("Fields arguments are missing"));
        }
        if definition.prefixes.is_empty() {
            definition.prefixes = vec![Vec::new()];
        }
        Ok(definition)
    }

    /// Reads the arguments of FT.ALTER behind the name of the index, and returns those of the new
    /// fields.
    pub fn added_fields<'w, 'a>(
        words: &'w [&'a [u8]],
        is_on_json: bool,
    ) -> Result<&'w [&'a [u8]], Error> {
        let words = &mut Words(words);
        if words.take("SKIPINITIALSCAN") {
            return Err(unsupported("SKIPINITIALSCAN"));
        }
        if !words.take("SCHEMA") {
            return Err(invalid!("ALTER must be followed by SCHEMA"));
        }
        if !words.take("ADD") {
            return Err(invalid!("Unknown action passed to ALTER SCHEMA"));
        }
        let head: [&[u8]; 3] = [b"ON", if is_on_json { b"JSON" } else { b"HASH" }, b"SCHEMA"];
        Self::parse(&[&head, words.0].concat())?;
        Ok(words.0)
    }

    /// Reads a definition whose arguments are followed by those of further fields. An altered index
    /// is stored in that way, so each field has to mean what it means by itself.
    pub fn extended(words: &[&[u8]], added: &[&[u8]]) -> Result<Self, Error> {
        let mut apart = Self::parse(words)?;
        apart.take_fields(&mut Words(added))?;
        let together = Self::parse(&[words, added].concat())?;
        let outline = |it: &Field| (it.name.clone(), it.type_name(), Vec::from_iter(it.flags()));
        if !together.fields.iter().map(outline).eq(apart.fields.iter().map(outline)) {
            return Err(invalid!("The name of a new field reads as an option of the last one"));
        }
        Ok(together)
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

    fn take_fields(&mut self, words: &mut Words<'_, '_>) -> Result<(), Error> {
        while !words.0.is_empty() {
            self.add(Field::take(words, self.is_on_json)?)?;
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

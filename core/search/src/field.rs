//! One field of a schema.

use alloc::vec::Vec;

use driftless_json::{Limit, Path, Rules, Steps};

use crate::error::{Error, invalid, quoted, unsupported};
use crate::vector::Shape;
use crate::words::{Words, keyword};

/// The position of a field in its schema.
pub(crate) type FieldId = u8;

/// The types of fields in Redis.
const TYPES: [&str; 6] = ["TEXT", "TAG", "NUMERIC", "VECTOR", "GEO", "GEOSHAPE"];

/// The steps for compiling the patterns of one field. That happens for each document, within the
/// steps of its path.
const PATTERN_STEPS: u64 = 3 << 18;

/// Where a value comes from, and how it is indexed.
#[derive(Clone, Debug)]
pub struct Field {
    /// The field of a hash, or the path in a JSON document.
    pub identifier: Vec<u8>,
    /// Its name in queries.
    pub name: Vec<u8>,
    pub(crate) path: Option<Path>,
    pub(crate) kind: Kind,
    pub(crate) flags: Flags,
}

#[derive(Clone, Debug)]
pub(crate) enum Kind {
    Text { weight: f64 },
    Tag { separator: Option<u8> },
    Numeric,
    Geo,
    Vector(Shape),
}

/// The options without a value.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Flags {
    pub(crate) case_sensitive: bool,
    pub(crate) sortable: bool,
    /// `UNF`: it sorts by its text as written, and not in lower case.
    pub(crate) unnormalized: bool,
    pub(crate) no_stem: bool,
    pub(crate) no_index: bool,
    /// It makes no difference, since suffixes are always found.
    suffix_trie: bool,
    pub(crate) index_empty: bool,
    pub(crate) index_missing: bool,
}

impl Field {
    /// `TEXT`, `TAG`, `NUMERIC`, `GEO` or `VECTOR`.
    pub fn type_name(&self) -> &'static str {
        match self.kind {
            Kind::Text { .. } => "TEXT",
            Kind::Tag { .. } => "TAG",
            Kind::Numeric => "NUMERIC",
            Kind::Geo => "GEO",
            Kind::Vector(_) => "VECTOR",
        }
    }

    /// The weight of a text.
    pub fn weight(&self) -> Option<f64> {
        if let Kind::Text { weight } = self.kind { Some(weight) } else { None }
    }

    /// The separator of tags. It is empty if values are not split.
    pub fn separator(&self) -> Option<&[u8]> {
        if let Kind::Tag { separator } = &self.kind { Some(separator.as_slice()) } else { None }
    }

    /// The shape of a vector.
    pub fn shape(&self) -> Option<&Shape> {
        if let Kind::Vector(shape) = &self.kind { Some(shape) } else { None }
    }

    /// Whether release 0.7 refuses it: it holds points, or its path has `=~`.
    pub fn is_of_0_8(&self) -> bool {
        matches!(self.kind, Kind::Geo) || self.path.as_ref().is_some_and(Path::has_patterns)
    }

    /// The names of its options without a value.
    pub fn flags(&self) -> impl Iterator<Item = &'static str> + Clone + use<> {
        let flags = self.flags;
        let all = [
            flags.case_sensitive.then_some("CASESENSITIVE"),
            flags.sortable.then_some("SORTABLE"),
            flags.unnormalized.then_some("UNF"),
            flags.no_stem.then_some("NOSTEM"),
            flags.no_index.then_some("NOINDEX"),
            flags.suffix_trie.then_some("WITHSUFFIXTRIE"),
            flags.index_empty.then_some("INDEXEMPTY"),
            flags.index_missing.then_some("INDEXMISSING"),
        ];
        all.into_iter().flatten()
    }

    /// Reads `identifier [AS name] type [option ...]`.
    pub(crate) fn take(words: &mut Words<'_, '_>, is_on_json: bool) -> Result<Self, Error> {
        let identifier = words.value("SCHEMA")?;
        let name = if words.take("AS") { words.value("AS")? } else { identifier };
        let kind = match words.next().map_or_default(keyword).as_str() {
            "TEXT" => Kind::Text { weight: 1.0 },
            "TAG" => Kind::Tag { separator: (!is_on_json).then_some(b',') },
            "NUMERIC" => Kind::Numeric,
            "VECTOR" => Kind::Vector(Shape::take(words)?),
            "GEO" => Kind::Geo,
            "GEOSHAPE" => return Err(unsupported("The field type GEOSHAPE")),
            _ => return Err(invalid!("Invalid field type for field `{}`", quoted(name))),
        };
        let path = is_on_json.then(|| parse_path(identifier)).transpose()?;
        path.iter().try_for_each(check_patterns)?;
        if matches!(kind, Kind::Vector(_)) && path.as_ref().is_some_and(Path::asks_for_several) {
            return Err(unsupported("A path with several vectors"));
        }
        let mut field = Self {
            identifier: identifier.to_vec(),
            name: name.to_vec(),
            path,
            kind,
            flags: Flags::default(),
        };
        while field.take_option(words)? {}
        let keeps_case = is_on_json || field.flags.case_sensitive;
        let has_no_case = matches!(field.kind, Kind::Numeric);
        field.flags.unnormalized |= field.flags.sortable && (keeps_case || has_no_case);
        Ok(field)
    }

    /// Returns false if the next argument is no option of this field.
    fn take_option(&mut self, words: &mut Words<'_, '_>) -> Result<bool, Error> {
        let Some(option) = words.peek_keyword() else { return Ok(false) };
        if must_be_identifier(*words) {
            return Ok(false);
        }
        let Self { kind, flags, .. } = self;
        let flag = match (option.as_str(), kind) {
            ("WEIGHT", Kind::Text { weight }) => {
                words.next();
                *weight = words.weight("WEIGHT")?;
                return Ok(true);
            }
            ("SEPARATOR", Kind::Tag { separator }) => {
                words.next();
                match *words.value("SEPARATOR")? {
                    [byte] if byte.is_ascii() => *separator = Some(byte),
                    _ => return Err(invalid!("SEPARATOR must be one ASCII character")),
                }
                return Ok(true);
            }
            ("PHONETIC", Kind::Text { .. }) => return Err(unsupported(option)),
            ("NOSTEM", Kind::Text { .. }) => &mut flags.no_stem,
            ("CASESENSITIVE", Kind::Tag { .. }) => &mut flags.case_sensitive,
            ("WITHSUFFIXTRIE", Kind::Text { .. } | Kind::Tag { .. }) => &mut flags.suffix_trie,
            ("INDEXEMPTY", Kind::Text { .. } | Kind::Tag { .. }) => &mut flags.index_empty,
            ("INDEXMISSING", _) => &mut flags.index_missing,
            (_, Kind::Vector(_)) => return Ok(false),
            ("SORTABLE", _) => &mut flags.sortable,
            ("UNF", _) => &mut flags.unnormalized,
            ("NOINDEX", _) => &mut flags.no_index,
            _ => return Ok(false),
        };
        *flag = true;
        words.next();
        Ok(true)
    }
}

/// Whether the next argument has to begin a field, even if it is the name of an option.
///
/// A type or `AS` behind it does not prove that: `SORTABLE text TEXT` is an option and the field
/// `text`. So it begins a field only if such words behind it make no fields of their own.
fn must_be_identifier(mut words: Words<'_, '_>) -> bool {
    let is_type = |word: &str| TYPES.contains(&word);
    words.next();
    while words.peek_keyword().is_some_and(|word| word == "AS" || is_type(&word)) {
        words.next();
        if words.take("AS") {
            words.next();
        }
        if !words.next().is_some_and(|word| is_type(&keyword(word))) {
            return true;
        }
    }
    false
}

/// Refuses a pattern by which each document would fail.
fn check_patterns(path: &Path) -> Result<(), Error> {
    path.check_patterns(&mut Steps::new(PATTERN_STEPS)).map_err(|limit| match limit {
        Limit::Pause => invalid!("The patterns of =~ are too large for a field of an index"),
        other => other.into(),
    })
}

/// Definitions are in logs, so their paths keep the rules by which they were first read.
pub(crate) fn parse_path(text: &[u8]) -> Result<Path, Error> {
    Path::parse_by(Rules::EarlierWithPatterns, text)
        .map_err(|why| invalid!("Invalid JSONPath `{}`: {why}", quoted(text)))
}

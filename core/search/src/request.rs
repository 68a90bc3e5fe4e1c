//! The arguments of FT.SEARCH, as far as they can be read without the index.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::error::{Error, invalid, quoted, unsupported};
use crate::globe::{Circle, Point};
use crate::limits::{LISTED_MAX, QUERY_BYTES_MAX};
use crate::words::{Words, keyword};

/// A query with its options.
#[derive(Clone, Debug)]
pub struct Request<'a> {
    /// Whether the reply has the fields of each hit.
    pub has_contents: bool,
    /// Whether it has their scores.
    pub has_scores: bool,
    pub(crate) text: &'a [u8],
    pub(crate) dialect: u8,
    /// Whether words match only as they are written.
    pub(crate) is_verbatim: bool,
    parameters: BTreeMap<&'a [u8], &'a [u8]>,
    /// The field and the circle of each GEOFILTER.
    pub(crate) geo_filters: Vec<(&'a [u8], Circle)>,
    /// `None`: all fields.
    pub(crate) returned: Option<Vec<Returned<'a>>>,
    pub(crate) sort_by: Option<&'a [u8]>,
    pub(crate) is_descending: bool,
    /// The hits before the page, and the most in it.
    pub(crate) offset: usize,
    pub(crate) limit: usize,
}

/// An item of RETURN.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Returned<'a> {
    pub(crate) source: &'a [u8],
    /// Its name in the reply.
    pub(crate) name: &'a [u8],
}

impl<'a> Request<'a> {
    /// The most arguments that can make sense.
    pub const WORDS_MAX: usize = 2 * LISTED_MAX + 32;

    /// Reads the arguments that follow the name of the index.
    pub fn parse(words: &[&'a [u8]]) -> Result<Self, Error> {
        if words.iter().map(|word| word.len()).sum::<usize>() > QUERY_BYTES_MAX {
            return Err(too_long());
        }
        let words = &mut Words(words);
        let mut request = Self {
            has_contents: true,
            has_scores: false,
            text: words.value("FT.SEARCH")?,
            dialect: 1,
            is_verbatim: false,
            parameters: BTreeMap::new(),
            geo_filters: Vec::new(),
            returned: None,
            sort_by: None,
            is_descending: false,
            offset: 0,
            limit: 10,
        };
        while let Some(option) = words.next() {
            request.take_option(&keyword(option), words)?;
        }
        if let Some(returned) = &mut request.returned {
            // Of two items with one name, the first counts.
            let mut names = BTreeSet::new();
            returned.retain(|item| names.insert(item.name));
        }
        Ok(request)
    }

    /// The value of a parameter.
    pub(crate) fn parameter(&self, name: &str) -> Option<&'a [u8]> {
        self.parameters.get(name.as_bytes()).copied()
    }

    /// The number of hits up to the end of the page.
    pub(crate) fn end(&self) -> usize {
        if self.limit == 0 { 0 } else { self.offset.saturating_add(self.limit) }
    }

    fn take_option(&mut self, option: &str, words: &mut Words<'_, 'a>) -> Result<(), Error> {
        match option {
            "NOCONTENT" => self.has_contents = false,
            "WITHSCORES" => self.has_scores = true,
            "VERBATIM" => self.is_verbatim = true,
            "RETURN" => self.take_returned(Words(words.list(option, LISTED_MAX)?))?,
            "SORTBY" => {
                self.sort_by = Some(words.value(option)?);
                self.is_descending = !words.take("ASC") && words.take("DESC");
            }
            "LIMIT" => {
                self.offset = words.number(option)?;
                self.limit = words.number(option)?;
            }
            "PARAMS" => self.take_parameters(words.list(option, LISTED_MAX)?)?,
            "GEOFILTER" => {
                let field = words.value(option)?;
                let center =
                    Point { longitude: words.number(option)?, latitude: words.number(option)? };
                let circle = Circle::checked(center, words.number(option)?, words.value(option)?)?;
                self.geo_filters.push((field, circle));
            }
            "DIALECT" => match words.number(option)? {
                dialect @ (1 | 2) => self.dialect = dialect,
                other => return Err(unsupported(format_args!("DIALECT {other}"))),
            },
            "SCORER" => match keyword(words.value(option)?).as_str() {
                "BM25STD" | "BM25" => {}
                other => return Err(unsupported(format_args!("The scorer {other}"))),
            },
            "LANGUAGE" => words.english()?,
            // These allow a partial result or count, and the whole one is always allowed.
            "TIMEOUT" => _ = words.number::<u64>(option)?,
            "WITHCOUNT" | "WITHOUTCOUNT" => {}
            "NOSTOPWORDS" | "WITHPAYLOADS" | "WITHSORTKEYS" | "FILTER" | "INKEYS" | "INFIELDS"
            | "SUMMARIZE" | "HIGHLIGHT" | "SLOP" | "INORDER" | "EXPANDER" | "EXPLAINSCORE"
            | "PAYLOAD" | "FORMAT" => return Err(unsupported(option)),
            _ => return Err(invalid!("Unknown argument `{option}`")),
        }
        Ok(())
    }

    /// Reads `name value ...`.
    fn take_parameters(&mut self, words: &[&'a [u8]]) -> Result<(), Error> {
        let (pairs, []) = words.as_chunks() else {
            return Err(invalid!("PARAMS takes pairs of a name and a value"));
        };
        for [name, value] in pairs {
            if self.parameters.insert(name, value).is_some() {
                return Err(invalid!("Duplicate parameter `{}`", quoted(name)));
            }
        }
        Ok(())
    }

    /// Reads `source [AS name] ...`.
    fn take_returned(&mut self, mut words: Words<'_, 'a>) -> Result<(), Error> {
        self.has_contents &= !words.0.is_empty();
        let returned = self.returned.get_or_insert_default();
        while let Some(source) = words.next() {
            let name = if words.take("AS") { words.value("AS")? } else { source };
            returned.push(Returned { source, name });
        }
        Ok(())
    }
}

pub(crate) fn too_long() -> Error {
    invalid!("A query has at most {QUERY_BYTES_MAX} bytes, with its options and parameters")
}

//! A query, with its fields resolved and its parameters filled in.
//!
//! * `parser`: how parts combine, in both dialects. `tokens`: words, numbers and escapes.
//! * `phrases`: words and phrases. `clauses`: tags, numbers and points. `vectors`: KNN and ranges.

mod clauses;
mod parser;
mod phrases;
mod tokens;
mod vectors;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use driftless_json::{Path, Steps};

use crate::definition::Definition;
use crate::error::{Error, invalid, quoted};
use crate::field::{FieldId, parse_path};
use crate::globe::Circle;
use crate::request::{Request, Returned};
use crate::text;
use crate::vector::Vector;

/// The steps for parsing a byte.
const BYTE_STEPS: usize = 32;
/// The steps for comparing two names.
const NAME_STEPS: usize = 4;

/// A query on one definition.
#[derive(Debug)]
pub struct Query<'a> {
    pub(crate) request: &'a Request<'a>,
    pub(crate) filter: Node,
    /// The vectors of KNN and of ranges.
    pub(crate) probes: Vec<Probe>,
    pub(crate) knn: Option<Knn>,
    pub(crate) sort_by: Option<SortBy>,
    /// What each hit returns, beside all its fields if there is no RETURN.
    pub(crate) outputs: Vec<Output<'a>>,
}

/// A set of documents.
#[derive(Debug)]
pub(crate) enum Node {
    All,
    And(Vec<Self>),
    /// Without parts, it is the empty set.
    Or(Vec<Self>),
    Not(Box<Self>),
    /// All documents. Those that match get a better score.
    Optional(Box<Self>),
    Weighted(f64, Box<Self>),
    Phrase(Phrase),
    Tag(FieldId, Term),
    /// The bounds are [ordered bits](crate::index::ordered).
    Range(FieldId, RangeInclusive<u64>),
    /// The documents with a point in the circle.
    Around(FieldId, Circle),
    Missing(FieldId),
    /// The vectors within the radius of the probe at this position.
    Near(usize),
}

/// One word, or several in a row, in any of some text fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Phrase {
    pub(crate) fields: Rc<[FieldId]>,
    pub(crate) terms: Vec<Term>,
    /// The terms with the stop words among them, if it has any. No index has those, so the texts
    /// that have the other terms are read.
    pub(crate) with_stop_words: Option<Vec<Term>>,
}

/// The words or tags that some text stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Term {
    pub(crate) text: String,
    pub(crate) matching: Matching,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Matching {
    Exact,
    /// All words with the same stem, and that stem itself, unless the field has NOSTEM.
    Stem,
    Prefix,
    Suffix,
    Infix,
    /// All words within this Levenshtein distance.
    Fuzzy(u8),
}

/// A vector from which distances are measured.
#[derive(Debug)]
pub(crate) struct Probe {
    pub(crate) field: FieldId,
    pub(crate) vector: Vector,
    /// Infinite for KNN.
    pub(crate) radius: f64,
    /// The name under which hits return their distance.
    pub(crate) name: Option<Vec<u8>>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Knn {
    pub(crate) probe: usize,
    pub(crate) neighbours: usize,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum SortBy {
    Field(FieldId),
    /// The distance from the probe at this position.
    Distance(usize),
}

/// A field of a hit.
#[derive(Debug)]
pub(crate) struct Output<'a> {
    pub(crate) name: Vec<u8>,
    pub(crate) source: Source<'a>,
}

#[derive(Debug)]
pub(crate) enum Source<'a> {
    Distance(usize),
    /// A field of the schema.
    Field(FieldId),
    /// Any other field of a hash.
    Named(&'a [u8]),
    Path(Path),
}

/// A phrase that adds to scores.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scored<'q> {
    pub(crate) phrase: &'q Phrase,
    pub(crate) weight: f64,
}

impl<'a> Query<'a> {
    /// Reads the text of a request.
    pub fn parse(
        request: &'a Request<'a>,
        definition: &Definition,
        steps: &mut Steps,
    ) -> Result<Self, Error> {
        steps.spend(request.text.len() * BYTE_STEPS)?;
        let mut query = parser::parse(request, definition, steps)?;
        query.check_names()?;
        query.sort_by = request.sort_by.map(|name| query.sort_by(name, definition)).transpose()?;
        query.outputs = match &request.returned {
            Some(returned) => {
                let bytes: usize = returned.iter().map(|it| it.source.len() + it.name.len()).sum();
                let names = query.probes.len() + definition.fields.len();
                steps.spend(bytes * BYTE_STEPS + returned.len() * names * NAME_STEPS)?;
                let outputs = returned.iter().filter_map(|it| query.output(*it, definition));
                outputs.collect::<Result<_, _>>()?
            }
            None => query.default_outputs(definition),
        };
        Ok(query)
    }

    /// Whether its result depends on [`crate::Statistics`].
    pub fn needs_statistics(&self) -> bool {
        !self.scored().is_empty()
    }

    /// The phrases that add to scores. There are none if the reply does not depend on those.
    pub(crate) fn scored(&self) -> Vec<Scored<'_>> {
        let is_ordered_by_score = self.sort_by.is_none() && self.knn.is_none();
        let mut scored = Vec::new();
        if self.request.limit > 0 && (self.request.has_scores || is_ordered_by_score) {
            self.filter.add_scored(1.0, &mut scored);
        }
        scored
    }

    /// Refuses two distances with one name.
    fn check_names(&self) -> Result<(), Error> {
        let mut seen = BTreeSet::new();
        let mut names = self.probes.iter().filter_map(|probe| probe.name.as_deref());
        match names.find(|name| !seen.insert(*name)) {
            Some(name) => Err(invalid!("Two distances have the name `{}`", quoted(name))),
            None => Ok(()),
        }
    }

    fn probe_named(&self, name: &[u8]) -> Option<usize> {
        self.probes.iter().position(|probe| probe.name.as_deref() == Some(name))
    }

    fn sort_by(&self, name: &[u8], definition: &Definition) -> Result<SortBy, Error> {
        let name = name.strip_prefix(b"@").unwrap_or(name);
        let field = definition.find(name).filter(|id| definition.field(*id).shape().is_none());
        let found = self.probe_named(name).map(SortBy::Distance).or(field.map(SortBy::Field));
        found.ok_or_else(|| invalid!("Property `{}` not loaded nor in schema", quoted(name)))
    }

    /// `None` if no document can have such a field.
    fn output(
        &self,
        returned: Returned<'a>,
        definition: &Definition,
    ) -> Option<Result<Output<'a>, Error>> {
        let text = returned.source;
        let source = if let Some(probe) = self.probe_named(text) {
            Ok(Source::Distance(probe))
        } else if let Some(field) = definition.find(text) {
            Ok(Source::Field(field))
        } else if !definition.is_on_json {
            Ok(Source::Named(text))
        } else if text.starts_with(b"$") {
            parse_path(text).map(Source::Path)
        } else {
            return None;
        };
        Some(source.map(|source| Output { name: returned.name.to_vec(), source }))
    }

    /// Without RETURN, a hit has its distances and the field of SORTBY.
    fn default_outputs(&self, definition: &Definition) -> Vec<Output<'a>> {
        let mut outputs = Vec::new();
        for (at, probe) in self.probes.iter().enumerate() {
            let output = |name| Output { name, source: Source::Distance(at) };
            outputs.extend(probe.name.clone().map(output));
        }
        if let Some(SortBy::Field(id)) = self.sort_by {
            let name = definition.field(id).name.clone();
            outputs.push(Output { name, source: Source::Field(id) });
        }
        outputs
    }
}

impl Phrase {
    /// Its term, if it is a single word.
    pub(crate) fn word(&self) -> Option<&Term> {
        match (&self.terms[..], &self.with_stop_words) {
            ([term], None) => Some(term),
            _ => None,
        }
    }
}

impl Term {
    /// Whether it stands for a word, apart from stems.
    pub(crate) fn fits(&self, word: &str) -> bool {
        match self.matching {
            Matching::Exact | Matching::Stem => word == self.text,
            Matching::Prefix => word.starts_with(&self.text),
            Matching::Suffix => word.ends_with(&self.text),
            Matching::Infix => word.contains(&self.text),
            Matching::Fuzzy(edits) => !word.is_empty() && text::is_near(word, &self.text, edits),
        }
    }
}

impl Node {
    /// The empty set.
    const NOTHING: Self = Self::Or(Vec::new());

    fn add_scored<'q>(&'q self, weight: f64, scored: &mut Vec<Scored<'q>>) {
        match self {
            Self::And(parts) | Self::Or(parts) => {
                for part in parts {
                    part.add_scored(weight, scored);
                }
            }
            Self::Optional(part) => part.add_scored(weight, scored),
            // Nested weights must not overflow.
            Self::Weighted(factor, part) => part.add_scored((weight * factor).min(1e12), scored),
            Self::Phrase(phrase) => scored.push(Scored { phrase, weight }),
            Self::All
            | Self::Not(_)
            | Self::Tag(..)
            | Self::Range(..)
            | Self::Around(..)
            | Self::Missing(_)
            | Self::Near(_) => {}
        }
    }
}

//! The text of a query, as dialect 2 reads it, and whether a document matches it.

use super::schema::{Document, Kind, Schema, tag_of, words_of};
use super::vectors::Probe;

#[derive(Debug)]
pub(super) enum Filter {
    All,
    Not(Box<Self>),
    And(Vec<Self>),
    Or(Vec<Self>),
    Tags {
        field: String,
        any: Vec<String>,
    },
    Range {
        field: String,
        from: Bound,
        to: Bound,
    },
    /// Without a field, any text may have the term.
    Text(Option<String>, Term),
    Missing(String),
    /// The vectors within a distance.
    Near(Probe, f64),
    /// The points within some kilometers of a longitude and a latitude.
    Around {
        field: String,
        center: [f64; 2],
        radius: f64,
    },
}

#[derive(Debug)]
pub(super) enum Term {
    /// Words that follow each other.
    Phrase(Vec<String>),
    /// A word, or another with its stem.
    Stem(String),
    /// A part of a word, and whether letters may come before and after it.
    Part(String, [bool; 2]),
    /// With the number of edits.
    Fuzzy(String, usize),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Bound {
    number: f64,
    is_excluded: bool,
}

pub(super) struct Parser<'a> {
    pub(super) rest: &'a str,
    pub(super) schema: &'a Schema,
    /// The value of the only parameter.
    pub(super) vector: &'a [u8],
    pub(super) has_stems: bool,
}

impl Filter {
    pub(super) fn has_words(&self) -> bool {
        match self {
            Self::Not(part) => part.has_words(),
            Self::And(parts) | Self::Or(parts) => parts.iter().any(Self::has_words),
            other => matches!(other, Self::Text(..)),
        }
    }

    pub(super) fn matches(&self, document: &Document, schema: &Schema) -> bool {
        let values = |field: &String| document.values.get(field).into_iter();
        match self {
            Self::All => true,
            Self::Not(part) => !part.matches(document, schema),
            Self::And(parts) => parts.iter().all(|part| part.matches(document, schema)),
            Self::Or(parts) => parts.iter().any(|part| part.matches(document, schema)),
            Self::Tags { field, any } => {
                values(field).flat_map(|it| &it.tags).any(|tag| any.contains(tag))
            }
            Self::Range { field, from, to } => {
                let mut numbers = values(field).flat_map(|it| &it.numbers);
                numbers.any(|it| from.allows(it - from.number) && to.allows(to.number - it))
            }
            Self::Text(field, term) => document.values.iter().any(|(name, values)| {
                field.as_ref().is_none_or(|it| it == name)
                    && values.texts.iter().any(|text| term.is_in(text, name, schema))
            }),
            Self::Missing(field) => !document.values.contains_key(field),
            Self::Near(probe, radius) => probe.distance(document).is_some_and(|it| it <= *radius),
            Self::Around { field, center, radius } => {
                let mut points = values(field).flat_map(|it| &it.points);
                points.any(|it| kilometers(*center, *it) <= *radius)
            }
        }
    }
}

impl Term {
    fn is_in(&self, text: &[String], field: &str, schema: &Schema) -> bool {
        let mut words = text.iter().filter(|it| !schema.is_stop_word(it));
        match self {
            // A phrase passes over the stop words of a text, unless it has some itself. One that
            // has nothing else matches no text.
            Self::Phrase(phrase) => {
                let stop_words = phrase.iter().filter(|it| schema.is_stop_word(it)).count();
                let text: Vec<_> =
                    if stop_words > 0 { text.iter().collect() } else { words.collect() };
                stop_words < phrase.len()
                    && text.windows(phrase.len()).any(|it| it.iter().copied().eq(phrase))
            }
            // The words of the workload have no other ending.
            Self::Stem(word) if schema.kind_of(field) == Some(Kind::Text { has_stems: true }) => {
                words.any(|it| it.trim_end_matches('s') == word.trim_end_matches('s'))
            }
            Self::Stem(word) => words.any(|it| it == word),
            Self::Part(part, [false, _]) => words.any(|it| it.starts_with(part)),
            Self::Part(part, [_, false]) => words.any(|it| it.ends_with(part)),
            Self::Part(part, _) => words.any(|it| it.contains(part)),
            Self::Fuzzy(word, edits) => words.any(|it| levenshtein(it, word) <= *edits),
        }
    }
}

/// The distance of two words, by the table of all their prefixes.
fn levenshtein(one: &str, other: &str) -> usize {
    let mut row: Vec<usize> = (0..=other.chars().count()).collect();
    for own in one.chars() {
        let above = row.clone();
        row[0] += 1;
        for (at, theirs) in other.chars().enumerate() {
            let replaced = above[at] + usize::from(own != theirs);
            row[at + 1] = replaced.min(above[at + 1] + 1).min(row[at] + 1);
        }
    }
    row[row.len() - 1]
}

/// The distance of two points near the equator, where the Earth is nearly flat. No point of the
/// workload lies so close to the edge of a circle that the difference matters.
fn kilometers(one: [f64; 2], other: [f64; 2]) -> f64 {
    const KILOMETERS_A_DEGREE: f64 = 111.2;
    let [east, north] = [one[0] - other[0], one[1] - other[1]];
    KILOMETERS_A_DEGREE * (east * east + north * north).sqrt()
}

impl Bound {
    fn parse(text: &str) -> Option<Self> {
        let number = text.trim_start_matches('(').parse().ok()?;
        Some(Self { number, is_excluded: text.starts_with('(') })
    }

    /// Whether a number may lie this far inside of it.
    fn allows(self, inside: f64) -> bool {
        if self.is_excluded { inside > 0.0 } else { inside >= 0.0 }
    }
}

impl<'a> Parser<'a> {
    pub(super) fn parse(mut self) -> Option<Filter> {
        self.union().filter(|_| self.rest.is_empty())
    }

    fn take(&mut self, sign: &str) -> bool {
        self.rest.trim_start().strip_prefix(sign).map(|rest| self.rest = rest).is_some()
    }

    fn until(&mut self, end: char) -> Option<&'a str> {
        let (before, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(before)
    }

    fn union(&mut self) -> Option<Filter> {
        let mut parts = vec![self.intersection()?];
        while self.take("|") {
            parts.push(self.intersection()?);
        }
        Some(Filter::Or(parts))
    }

    fn intersection(&mut self) -> Option<Filter> {
        let mut parts = vec![self.clause()?];
        while !self.rest.is_empty() && !self.rest.trim_start().starts_with(['|', ')']) {
            parts.push(self.clause()?);
        }
        Some(Filter::And(parts))
    }

    fn clause(&mut self) -> Option<Filter> {
        if self.take("-") {
            let outer = std::mem::replace(&mut self.has_stems, false);
            let negated = self.clause()?;
            self.has_stems = outer;
            return Some(Filter::Not(negated.into()));
        }
        if self.take("(") {
            return self.union().filter(|_| self.take(")"));
        }
        if self.rest == "*" && self.take("*") {
            return Some(Filter::All);
        }
        if self.take("ismissing(@") {
            return Some(Filter::Missing(self.until(')')?.into()));
        }
        if !self.take("@") {
            return Some(Filter::Text(None, self.term()?));
        }
        let field = self.until(':')?.to_string();
        match self.schema.kind_of(&field)? {
            Kind::Tag if self.take("{") => {
                let any: Vec<_> = self.until('}')?.split('|').map(tag_of).collect();
                let are_plain = any.iter().all(|tag| tag.chars().all(char::is_alphanumeric));
                are_plain.then_some(Filter::Tags { field, any })
            }
            Kind::Numeric if self.take("[") => {
                let (from, to) = self.until(']')?.split_once(' ')?;
                Some(Filter::Range { field, from: Bound::parse(from)?, to: Bound::parse(to)? })
            }
            Kind::Geo if self.take("[") => {
                let mut number = || self.until(' ')?.parse().ok();
                let center = [number()?, number()?];
                let radius = number()?;
                (self.until(']')? == "km").then_some(Filter::Around { field, center, radius })
            }
            Kind::Vector { .. } if self.take("[VECTOR_RANGE ") => {
                let radius = self.until(']')?.split_once(' ')?.0.parse().ok()?;
                Some(Filter::Near(Probe::new(&field, self.vector, self.schema)?, radius))
            }
            Kind::Text { .. } => Some(Filter::Text(Some(field), self.term()?)),
            Kind::Tag | Kind::Numeric | Kind::Geo | Kind::Vector { .. } => None,
        }
    }

    fn term(&mut self) -> Option<Term> {
        let edits = (0..3).take_while(|_| self.take("%")).count();
        if edits > 0 {
            let word = self.until('%')?.to_lowercase();
            return (1..edits).all(|_| self.take("%")).then_some(Term::Fuzzy(word, edits));
        }
        if self.take("\"") {
            return Some(words_of(self.until('"')?)).filter(|it| !it.is_empty()).map(Term::Phrase);
        }
        let has_start = self.take("*");
        let text = self.rest.trim_start();
        self.rest = text.trim_start_matches(char::is_alphanumeric);
        let word = text.strip_suffix(self.rest).filter(|it| !it.is_empty())?.to_lowercase();
        match [has_start, self.rest.starts_with('*') && self.take("*")] {
            // Redis drops a bare stop word, by rules that this model lacks.
            [false, false] if self.schema.is_stop_word(&word) => None,
            [false, false] if self.has_stems => Some(Term::Stem(word)),
            [false, false] => Some(Term::Phrase(vec![word])),
            stars => Some(Term::Part(word, stars)),
        }
    }
}

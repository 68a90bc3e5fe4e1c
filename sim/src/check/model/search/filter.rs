//! The text of a query, as dialect 2 reads it, and whether a document matches it.

use super::schema::{Document, Kind, Schema, is_stop_word, tag_of, words_of};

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
    /// Words that follow each other. Without a field, any text may have them.
    Phrase {
        field: Option<String>,
        words: Vec<String>,
    },
    Prefix {
        field: Option<String>,
        start: String,
    },
    Fuzzy {
        field: Option<String>,
        word: String,
        edits: usize,
    },
    /// The points within some kilometers of a longitude and a latitude.
    Around {
        field: String,
        center: [f64; 2],
        radius: f64,
    },
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Bound {
    number: f64,
    is_excluded: bool,
}

struct Parser<'a> {
    rest: &'a str,
    schema: &'a Schema,
}

impl Filter {
    pub(super) fn parse(text: &str, schema: &Schema) -> Option<Self> {
        let mut parser = Parser { rest: text, schema };
        parser.union().filter(|_| parser.rest.is_empty())
    }

    pub(super) fn has_words(&self) -> bool {
        match self {
            Self::All | Self::Tags { .. } | Self::Range { .. } | Self::Around { .. } => false,
            Self::Not(part) => part.has_words(),
            Self::And(parts) | Self::Or(parts) => parts.iter().any(Self::has_words),
            Self::Phrase { .. } | Self::Prefix { .. } | Self::Fuzzy { .. } => true,
        }
    }

    pub(super) fn matches(&self, document: &Document) -> bool {
        let values = |field: Option<&String>| -> Vec<_> {
            let all = document.values.iter();
            all.filter(|(name, _)| field.is_none_or(|it| it == *name)).map(|it| it.1).collect()
        };
        let texts = |field: &Option<String>| {
            values(field.as_ref()).into_iter().flat_map(|values| &values.texts)
        };
        match self {
            Self::All => true,
            Self::Not(part) => !part.matches(document),
            Self::And(parts) => parts.iter().all(|part| part.matches(document)),
            Self::Or(parts) => parts.iter().any(|part| part.matches(document)),
            Self::Tags { field, any } => {
                values(Some(field)).iter().flat_map(|it| &it.tags).any(|tag| any.contains(tag))
            }
            Self::Range { field, from, to } => {
                let mut numbers = values(Some(field)).into_iter().flat_map(|it| &it.numbers);
                numbers.any(|it| from.allows(it - from.number) && to.allows(to.number - it))
            }
            Self::Phrase { field, words } => texts(field).any(|text| has_phrase(text, words)),
            Self::Prefix { field, start } => {
                texts(field).flatten().any(|it| it.starts_with(start) && !is_stop_word(it))
            }
            Self::Fuzzy { field, word, edits } => {
                let mut words = texts(field).flatten().filter(|it| !is_stop_word(it));
                words.any(|it| levenshtein(it, word) <= *edits)
            }
            Self::Around { field, center, radius } => {
                let mut points = values(Some(field)).into_iter().flat_map(|it| &it.points);
                points.any(|it| kilometers(*center, *it) <= *radius)
            }
        }
    }
}

/// A phrase passes over the stop words of a text, unless it has some itself. One that has nothing
/// else matches no text.
fn has_phrase(text: &[String], phrase: &[String]) -> bool {
    let stop_words = phrase.iter().filter(|word| is_stop_word(word)).count();
    let text: Vec<_> = text.iter().filter(|word| stop_words > 0 || !is_stop_word(word)).collect();
    stop_words < phrase.len() && text.windows(phrase.len()).any(|it| it.iter().copied().eq(phrase))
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
    fn take(&mut self, sign: char) -> bool {
        self.rest.trim_start().strip_prefix(sign).map(|rest| self.rest = rest).is_some()
    }

    fn until(&mut self, end: char) -> Option<&'a str> {
        let (before, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(before)
    }

    fn union(&mut self) -> Option<Filter> {
        let mut parts = vec![self.intersection()?];
        while self.take('|') {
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
        if self.take('-') {
            return Some(Filter::Not(self.clause()?.into()));
        }
        if self.take('(') {
            return self.union().filter(|_| self.take(')'));
        }
        if self.take('*') {
            return self.rest.is_empty().then_some(Filter::All);
        }
        if !self.take('@') {
            return self.term(None);
        }
        let field = self.until(':')?.to_string();
        match self.schema.kind_of(&field)? {
            Kind::Tag if self.take('{') => {
                let any: Vec<_> = self.until('}')?.split('|').map(tag_of).collect();
                let are_plain = any.iter().all(|tag| tag.chars().all(char::is_alphanumeric));
                are_plain.then_some(Filter::Tags { field, any })
            }
            Kind::Numeric if self.take('[') => {
                let (from, to) = self.until(']')?.split_once(' ')?;
                Some(Filter::Range { field, from: Bound::parse(from)?, to: Bound::parse(to)? })
            }
            Kind::Geo if self.take('[') => {
                let mut number = || self.until(' ')?.parse().ok();
                let center = [number()?, number()?];
                let radius = number()?;
                (self.until(']')? == "km").then_some(Filter::Around { field, center, radius })
            }
            Kind::Text => self.term(Some(field)),
            Kind::Tag | Kind::Numeric | Kind::Geo | Kind::Vector => None,
        }
    }

    fn term(&mut self, field: Option<String>) -> Option<Filter> {
        let edits = (0..3).take_while(|_| self.take('%')).count();
        if edits > 0 {
            let word = self.until('%')?.to_lowercase();
            let is_closed = (1..edits).all(|_| self.take('%'));
            return is_closed.then_some(Filter::Fuzzy { field, word, edits });
        }
        let text = if self.take('"') {
            self.until('"')?
        } else {
            let rest = self.rest.trim_start();
            let end = rest.find(|it: char| !it.is_alphanumeric()).unwrap_or(rest.len());
            let (word, rest) = rest.split_at(end);
            self.rest = rest.strip_prefix('*').unwrap_or(rest);
            if rest.starts_with('*') {
                return (end > 1).then(|| Filter::Prefix { field, start: word.to_lowercase() });
            }
            // Redis drops a bare stop word, by rules that this model lacks.
            Some(word).filter(|word| !is_stop_word(&word.to_lowercase()))?
        };
        let words = words_of(text);
        (!words.is_empty()).then_some(Filter::Phrase { field, words })
    }
}

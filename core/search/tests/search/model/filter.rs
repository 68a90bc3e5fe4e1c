//! Random filters, with their text and their meaning for one document.

use driftless_search::stem;

use crate::Dice;
use crate::model::item::{Item, TAGS, TEXTS, WORDS, place, small};

#[derive(Debug)]
pub(super) enum Filter {
    All,
    And(Vec<Self>),
    Or(Vec<Self>),
    Not(Box<Self>),
    Optional(Box<Self>),
    /// With a weight of 4.
    Heavy(Box<Self>),
    /// In one text field, or in all.
    Text(Option<usize>, Pattern),
    Tag(Pattern),
    Owner(usize),
    Missing,
    /// Without the lower bound, and with the upper one.
    Range(i16, i16),
    /// Within this distance of the origin.
    Near(i16),
    /// Within this many kilometers of a longitude and a latitude.
    Around([i16; 2], u32),
}

#[derive(Debug)]
pub(super) enum Pattern {
    Word(&'static str),
    Negated(&'static str),
    Quoted(Vec<&'static str>),
    Prefix(&'static str),
    Suffix(&'static str),
    Infix(&'static str),
    Fuzzy(&'static str, usize),
}

impl Pattern {
    fn wildcard(dice: &mut Dice) -> Self {
        let part = dice.pick(&["d", "walk", "red", "g", "é", "it"]);
        dice.pick(&[Self::Prefix, Self::Suffix, Self::Infix])(part)
    }

    fn text(&self) -> String {
        match self {
            Self::Word(word) | Self::Negated(word) => (*word).into(),
            Self::Quoted(words) => format!("\"{}\"", words.join(" ")),
            Self::Prefix(part) => format!("{part}*"),
            Self::Suffix(part) => format!("*{part}"),
            Self::Infix(part) => format!("*{part}*"),
            Self::Fuzzy(word, edits) => format!("{0}{word}{0}", "%".repeat(*edits)),
        }
    }

    /// How often it occurs among some words.
    fn count(&self, words: &[&str], has_stems: bool) -> usize {
        let fits = |at: &usize| match self {
            Self::Word(word) if has_stems => {
                [words[*at], &stem(words[*at])].contains(&&*stem(word))
            }
            Self::Word(word) | Self::Negated(word) => *word == words[*at],
            Self::Quoted(phrase) => words[*at..].starts_with(phrase),
            Self::Prefix(part) => words[*at].starts_with(part),
            Self::Suffix(part) => words[*at].ends_with(part),
            Self::Infix(part) => words[*at].contains(part),
            Self::Fuzzy(word, edits) => levenshtein(word, words[*at]) <= *edits,
        };
        (0..words.len()).filter(fits).count()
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

/// The distance of two places, by the angle between their vectors.
fn kilometers(one: [i16; 2], other: [i16; 2]) -> f64 {
    let [one, other] = [one, other].map(|place| {
        let [east, north] = place.map(|degrees| f64::from(degrees).to_radians());
        [north.cos() * east.cos(), north.cos() * east.sin(), north.sin()]
    });
    let cosine: f64 = one.iter().zip(other).map(|(own, theirs)| own * theirs).sum();
    6_372.8 * cosine.clamp(-1.0, 1.0).acos()
}

impl Filter {
    pub(super) fn new(dice: &mut Dice, levels: usize) -> Self {
        let part = |dice: &mut Dice| Self::new(dice, levels - 1);
        let word = |dice: &mut Dice| dice.pick(&WORDS[..WORDS.len() - 1]);
        let field = dice.pick(&[None, None, Some(0), Some(1)]);
        match dice.below(if levels == 0 { 13 } else { 26 }) {
            0 | 1 => Self::Text(field, Pattern::Word(word(dice))),
            2 => Self::Text(field, Pattern::Quoted(dice.some(1, 3, word))),
            3 => Self::Text(field, Pattern::wildcard(dice)),
            4 => Self::Tag(Pattern::Word(dice.pick(&TAGS))),
            5 => Self::Tag(Pattern::wildcard(dice)),
            6 => Self::Owner(dice.below(100)),
            7 => Self::Missing,
            8 => Self::Range(small(dice), small(dice) + 2),
            9 => Self::Near(small(dice) + 5),
            10 => Self::All,
            11 => {
                let typed = dice.pick(&["wlak", "walkin", "citys", "ete", "èté", "dg", "d"]);
                Self::Text(field, Pattern::Fuzzy(typed, 1 + dice.below(3)))
            }
            12 => Self::Around(place(dice), dice.pick(&[1, 2_500, 7_000, 15_000, 30_000])),
            13..17 => Self::And(dice.some(2, 3, part)),
            17 | 18 => Self::And(vec![part(dice), Self::Owner(dice.below(100))]),
            19..22 => Self::Or(dice.some(2, 4, part)),
            22 | 23 => Self::Not(part(dice).without_stems().into()),
            24 => Self::Optional(part(dice).into()),
            _ => Self::Heavy(Self::And(dice.some(2, 2, part)).into()),
        }
    }

    /// Behind a `-`, a word matches only as it is written.
    fn without_stems(self) -> Self {
        let each = |parts: Vec<Self>| parts.into_iter().map(Self::without_stems).collect();
        match self {
            Self::And(parts) => Self::And(each(parts)),
            Self::Or(parts) => Self::Or(each(parts)),
            Self::Optional(part) => Self::Optional(part.without_stems().into()),
            Self::Heavy(part) => Self::Heavy(part.without_stems().into()),
            Self::Text(field, Pattern::Word(word)) => Self::Text(field, Pattern::Negated(word)),
            other => other,
        }
    }

    /// It means the same in both dialects.
    pub(super) fn text(&self) -> String {
        let join = |parts: &[Self], by| parts.iter().map(Self::text).collect::<Vec<_>>().join(by);
        let inner = match self {
            Self::All => "*".into(),
            Self::And(parts) => join(parts, " "),
            Self::Or(parts) => join(parts, "|"),
            Self::Not(part) => format!("-{}", part.text()),
            Self::Optional(part) => format!("~{}", part.text()),
            Self::Heavy(part) => format!("{}=>{{$weight: 4}}", part.text()),
            Self::Text(None, pattern) => pattern.text(),
            Self::Text(Some(field), pattern) => format!("@{}:{}", TEXTS[*field].0, pattern.text()),
            Self::Tag(pattern) => format!("@t:{{{}}}", pattern.text()),
            Self::Owner(owner) => format!("@owner:{{{owner}}}"),
            Self::Missing => "ismissing(@t)".into(),
            Self::Range(low, high) => format!("@n:[({low} {high}]"),
            Self::Near(radius) => format!("@v:[VECTOR_RANGE {radius} $origin]"),
            Self::Around([east, north], radius) => format!("@g:[{east} {north} {radius} km]"),
        };
        format!("({inner})")
    }

    pub(super) fn matches(&self, item: &Item) -> bool {
        match self {
            Self::All | Self::Optional(_) => true,
            Self::And(parts) => parts.iter().all(|part| part.matches(item)),
            Self::Or(parts) => parts.iter().any(|part| part.matches(item)),
            Self::Not(part) => !part.matches(item),
            Self::Heavy(part) => part.matches(item),
            Self::Text(..) => self.frequency(item) > 0.0,
            Self::Tag(pattern) => pattern.count(&item.tags, false) > 0,
            Self::Owner(owner) => item.owner == *owner,
            Self::Missing => item.tags.is_empty(),
            Self::Range(low, high) => item.numbers.iter().any(|it| low < it && it <= high),
            Self::Near(radius) => item.distance([0, 0]).is_some_and(|it| it <= *radius),
            Self::Around(center, radius) => {
                item.places.iter().any(|it| kilometers(*center, *it) <= f64::from(*radius))
            }
        }
    }

    /// How often a document has the pattern of a text, times the weights of the fields.
    pub(super) fn frequency(&self, item: &Item) -> f64 {
        let Self::Text(only, pattern) = self else { panic!("only a text has a frequency") };
        let of_field = |field: usize| {
            let count: usize = item.values(field).map(|it| pattern.count(&it, field == 0)).sum();
            TEXTS[field].1 * f64::from(count as u32)
        };
        only.map_or_else(|| of_field(0) + of_field(1), of_field)
    }

    /// The texts that add to scores, with their weights.
    pub(super) fn scored(&self, weight: f64) -> Vec<(&Self, f64)> {
        match self {
            Self::And(parts) | Self::Or(parts) => {
                parts.iter().flat_map(|part| part.scored(weight)).collect()
            }
            Self::Optional(part) => part.scored(weight),
            Self::Heavy(part) => part.scored(weight * 4.0),
            Self::Text(..) => vec![(self, weight)],
            _ => Vec::new(),
        }
    }
}

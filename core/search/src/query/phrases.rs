//! Words and phrases.
//!
//! An escaped separator has two meanings. A document with `e\-mail` has the one word `e-mail`, and
//! one with `x.y` has two words. Libraries escape in queries whatever their documents have. So
//! `x\.y` finds both the word and the phrase of its parts.
//!
//! A stop word in a phrase has to be in the text too. Otherwise `"IT support"` would find every
//! kind of support, and a store would take the namespace `users` for `users\.will`.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use crate::error::{Error, invalid, unsupported};
use crate::query::parser::{Fields, Parsed, Parser, Stars, join};
use crate::query::{Matching, Node, Phrase, Term, tokens};
use crate::text;

const STAR_BESIDE_QUOTES: &str = "A `*` beside a quoted phrase";
/// The most `%` on each side of a fuzzy word.
const EDITS_MAX: u8 = 3;

impl<'p> Parser<'p> {
    /// Reads a word, a quoted phrase, or the `*` of all documents.
    pub(super) fn phrase(&mut self, fields: &Fields) -> Parsed {
        if self.take("%") {
            return self.fuzzy(fields).map(Some);
        }
        self.refuse_pattern()?;
        if let Some(quoted) = self.quoted()? {
            if self.rest.starts_with('*') {
                return Err(unsupported(STAR_BESIDE_QUOTES));
            }
            if quoted.is_empty() {
                return self.empty_text(fields).map(Some);
            }
            let words = text::words(quoted);
            return Ok(Some(self.either_meaning(&words, Stars::default(), false, fields)));
        }
        if self.take_foreign_separators() {
            // Redis takes them for a word.
            return Ok(Some(Node::NOTHING));
        }
        let before = self.take("*");
        if before && self.rest.starts_with('"') {
            return Err(unsupported(STAR_BESIDE_QUOTES));
        }
        let has_word =
            self.rest.starts_with('$') || tokens::begins_word(self.rest) || self.has_number();
        if before && !has_word {
            return if self.named.is_some() {
                Err(self.syntax_error())
            } else {
                Ok(Some(Node::All))
            };
        }
        let word = self.word()?;
        if word.is_empty() {
            return self.empty_text(fields).map(Some);
        }
        let stars = Stars { before, after: self.take_adjacent("*") };
        // An apostrophe begins no phrase.
        self.take_adjacent("'");
        self.take_foreign_separators();
        let is_plain = self.wildcard(stars)?.is_none();
        let is_bare = matches!(word, Cow::Borrowed(_));
        let word = text::fold(&word);
        if is_plain && is_bare && self.definition.is_stop_word(&word) {
            return Ok(None);
        }
        let has_stem = is_plain && !self.request.is_verbatim && !self.is_negated;
        Ok(Some(self.either_meaning(&[word], stars, has_stem, fields)))
    }

    /// Reads the rest of `%word%`. Each pair of `%` allows one edit.
    fn fuzzy(&mut self, fields: &Fields) -> Result<Node, Error> {
        let mut edits = 1;
        while edits < EDITS_MAX && self.take("%") {
            edits += 1;
        }
        let word = self.word()?;
        (0..edits).try_for_each(|_| self.expect("%"))?;
        self.count_wildcard()?;
        let terms = vec![Term { text: text::fold(&word), matching: Matching::Fuzzy(edits) }];
        Ok(Node::Phrase(Phrase { fields: fields.clone(), terms, with_stop_words: None }))
    }

    /// A word, a number or a parameter. It is borrowed if the query has it as it is.
    fn word(&mut self) -> Result<Cow<'p, str>, Error> {
        if let Some(value) = self.text_parameter()? {
            return Ok(Cow::Owned(value));
        }
        self.peek();
        let has_plus = self.is_modern();
        let word = tokens::take_number_or_word(&mut self.rest, has_plus);
        if word.is_empty() { Err(self.syntax_error()) } else { Ok(word) }
    }

    /// Takes the separators beyond ASCII that follow right here. Returns whether there are any.
    fn take_foreign_separators(&mut self) -> bool {
        let before = self.rest.len();
        self.rest = self.rest.trim_start_matches(text::is_foreign_separator);
        self.rest.len() < before
    }

    /// Whether a text in single quotes follows, which only dialect 2 has.
    pub(super) fn has_single_quotes(&self) -> bool {
        self.is_modern() && self.rest.strip_prefix('\'').is_some_and(|rest| rest.contains('\''))
    }

    /// The text between quotes, if they follow. It still has its backslashes.
    pub(super) fn quoted(&mut self) -> Result<Option<&'p str>, Error> {
        self.peek();
        let quote = if self.has_single_quotes() { "'" } else { "\"" };
        if !self.take(quote) {
            return Ok(None);
        }
        let (quoted, rest) = tokens::split_before(self.rest, |letter| quote.starts_with(letter));
        self.rest = rest;
        self.expect(quote).map(|()| Some(quoted))
    }

    pub(super) fn refuse_pattern(&mut self) -> Result<(), Error> {
        if self.take("w'") { Err(unsupported("The wildcard pattern w'...'")) } else { Ok(()) }
    }

    fn empty_text(&self, fields: &Fields) -> Result<Node, Error> {
        if !fields.iter().any(|id| self.definition.field(*id).flags.index_empty) {
            return Err(lacks_empty());
        }
        let terms = vec![Term { text: String::new(), matching: Matching::Exact }];
        Ok(Node::Phrase(Phrase { fields: fields.clone(), terms, with_stop_words: None }))
    }

    /// The words as they are, or else split at their escaped separators. Only a whole word
    /// `has_stem`.
    fn either_meaning(
        &self,
        words: &[String],
        stars: Stars,
        has_stem: bool,
        fields: &Fields,
    ) -> Node {
        let whole: Vec<&str> = words.iter().map(String::as_str).collect();
        let parts = whole.iter().flat_map(|word| word.split(text::is_separator));
        let parts: Vec<&str> = parts.collect();
        let split = (parts != whole).then(|| terms_of(&parts, stars));
        // No single part stands for the whole: `c\+\+` is not `c`.
        let split = split.filter(|terms| terms.len() > 1);
        let mut whole = self.phrase_of(terms_of(&whole, stars), fields);
        if let Some(word) = whole.as_mut().filter(|_| has_stem) {
            word.terms[0].matching = Matching::Stem;
        }
        let phrases = whole.into_iter().chain(split.and_then(|it| self.phrase_of(it, fields)));
        join(phrases.map(Node::Phrase).collect(), Node::Or).unwrap_or(Node::NOTHING)
    }

    /// `None` if no index has any of the terms.
    fn phrase_of(&self, all: Vec<Term>, fields: &Fields) -> Option<Phrase> {
        let is_stop_word =
            |it: &Term| it.matching == Matching::Exact && self.definition.is_stop_word(&it.text);
        let terms: Vec<Term> = all.iter().filter(|term| !is_stop_word(term)).cloned().collect();
        let with_stop_words = (terms.len() < all.len()).then_some(all);
        (!terms.is_empty()).then(|| Phrase { fields: fields.clone(), terms, with_stop_words })
    }
}

/// The terms of words in a row. The stars belong to the first and the last of them.
fn terms_of(words: &[&str], stars: Stars) -> Vec<Term> {
    let term = |(at, word): (usize, &&str)| {
        let before = stars.before && at == 0;
        let after = stars.after && at + 1 == words.len();
        let matching = Stars { before, after }.matching().unwrap_or(Matching::Exact);
        (!word.is_empty()).then(|| Term { text: (*word).into(), matching })
    };
    words.iter().enumerate().filter_map(term).collect()
}

pub(super) fn lacks_empty() -> Error {
    invalid!("Use `INDEXEMPTY` in field creation in order to index and query for empty strings")
}

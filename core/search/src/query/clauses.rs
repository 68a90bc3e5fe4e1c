//! The parts of a query that name a field.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

use crate::analysis::fold_tag;
use crate::error::{Error, invalid, quoted};
use crate::field::{FieldId, Kind};
use crate::globe::{Circle, Point};
use crate::index::ordered;
use crate::query::parser::{Fields, Parsed, Parser, Stars, join};
use crate::query::phrases::lacks_empty;
use crate::query::tokens::{self, unescape};
use crate::query::{Matching, Node, Term};

/// Each before those that it begins with.
const COMPARISONS: [&str; 6] = ["==", "!=", ">=", "<=", ">", "<"];

impl<'p> Parser<'p> {
    /// Reads all that follows an `@`.
    pub(super) fn clause(&mut self, has_sign: bool) -> Parsed {
        let first = self.field()?;
        if self.is_modern()
            && let Some(operator) = COMPARISONS.into_iter().find(|it| self.take(it))
        {
            return self.comparison(first, operator).map(Some);
        }
        let mut fields = vec![first];
        while self.take_adjacent("|") {
            fields.push(self.field()?);
        }
        self.expect(":")?;
        if fields.len() == 1 && self.take("{") {
            return self.tags(first);
        }
        if fields.len() == 1 && self.take("[") {
            let node = match self.definition.field(first).kind {
                Kind::Vector(_) => self.vector_range(first)?,
                Kind::Geo => self.circle(first)?,
                Kind::Text { .. } | Kind::Tag { .. } | Kind::Numeric => self.range(first)?,
            };
            return self.expect("]").map(|()| Some(node));
        }
        fields.sort_unstable();
        fields.dedup();
        fields.iter().try_for_each(|id| self.check_type(*id, "TEXT"))?;
        if let Some(outer) = &self.named {
            fields.retain(|id| outer.contains(id));
        }
        let fields = Fields::from(fields);
        let outer = self.named.replace(fields.clone());
        let operand = self.operand(&fields, has_sign);
        self.named = outer;
        operand
    }

    /// Reads the rest of `ismissing(@field)`.
    pub(super) fn missing(&mut self) -> Result<Node, Error> {
        self.expect("@")?;
        let id = self.field()?;
        let field = self.definition.field(id);
        if !field.flags.index_missing {
            let name = quoted(&field.name);
            return Err(invalid!(
                "'ismissing' requires field '{name}' to be defined with 'INDEXMISSING'"
            ));
        }
        self.expect(")").map(|()| Node::Missing(id))
    }

    /// Reads the name of a field.
    pub(super) fn field(&mut self) -> Result<FieldId, Error> {
        let name = self.name()?;
        self.field_named(name.as_bytes())
    }

    fn field_named(&self, name: &[u8]) -> Result<FieldId, Error> {
        self.definition.find(name).ok_or_else(|| invalid!("Unknown field `{}`", quoted(name)))
    }

    pub(super) fn check_type(&self, id: FieldId, expected: &str) -> Result<(), Error> {
        let field = self.definition.field(id);
        let actual = field.type_name();
        if actual == expected {
            return Ok(());
        }
        Err(invalid!("The field `{}` is {actual}, but is used as {expected}", quoted(&field.name)))
    }

    /// Reads `tag | ... }`.
    fn tags(&mut self, id: FieldId) -> Parsed {
        self.check_type(id, "TAG")?;
        let mut tags = Vec::new();
        while tags.is_empty() || self.take("|") {
            tags.push(Node::Tag(id, self.tag(id)?));
        }
        self.expect("}")?;
        if !self.is_modern() && self.has_word_as_alternative() {
            return Err(invalid!(
                "In dialect 1, a word behind `}} |` is ambiguous: put it between the braces, or the \
                 tags in parentheses"
            ));
        }
        Ok(join(tags, Node::Or))
    }

    /// Whether `| word` follows. Behind tags, dialect 1 of Redis takes that for one more tag.
    fn has_word_as_alternative(&mut self) -> bool {
        let before = self.rest;
        let has_alternative = self.take("|") && self.has_part();
        self.take_adjacent("*");
        let has_word = tokens::begins_word(self.rest) || self.has_number();
        self.rest = before;
        has_alternative && has_word
    }

    fn tag(&mut self, id: FieldId) -> Result<Term, Error> {
        self.refuse_pattern()?;
        let before = self.take("*");
        let tag = if let Some(quoted) = self.quoted()? {
            unescape(quoted)
        } else if let Some(value) = self.text_parameter()? {
            value.into()
        } else {
            self.bare_tag()?
        };
        let stars = Stars { before, after: self.take("*") };
        let matching = self.wildcard(stars)?.unwrap_or(Matching::Exact);
        let field = self.definition.field(id);
        let text = fold_tag(field, &tag);
        if text.is_empty() && !field.flags.index_empty {
            return Err(lacks_empty());
        }
        Ok(Term { text, matching })
    }

    /// A tag without quotes. It may have the punctuation of a number, and the backtick, which
    /// libraries do not escape. Any white space between its words is one space.
    fn bare_tag(&mut self) -> Result<Cow<'p, str>, Error> {
        self.peek();
        let ends = |letter: char| letter.is_ascii_punctuation() && !"_-.`".contains(letter);
        let is_blank = |letter: char| letter.is_ascii_whitespace();
        let (mut rest, behind) = tokens::split_before(self.rest, ends);
        self.rest = behind;
        let mut words = Vec::new();
        while !rest.is_empty() {
            let (word, later) = tokens::split_before(rest, is_blank);
            words.push(unescape(word));
            rest = later.trim_ascii_start();
            // A space before a star lies inside the tags that match.
            let ends_with_space = rest.is_empty() && !later.is_empty();
            words.extend((ends_with_space && behind.starts_with('*')).then_some("".into()));
        }
        if words.is_empty() { Err(self.syntax_error()) } else { Ok(words.join(" ").into()) }
    }

    /// Reads `low high`, or one number. A `(` excludes its bound.
    fn range(&mut self, id: FieldId) -> Result<Node, Error> {
        self.check_type(id, "NUMERIC")?;
        let excludes_low = self.take("(");
        let low = ordered(self.number()?);
        if self.is_modern() && !excludes_low && self.peek() == Some(']') {
            return Ok(Node::Range(id, low..=low));
        }
        self.take(",");
        let excludes_high = self.take("(");
        let high = ordered(self.number()?);
        Ok(Node::Range(id, low + u64::from(excludes_low)..=high - u64::from(excludes_high)))
    }

    /// Reads `longitude latitude radius unit`.
    fn circle(&mut self, id: FieldId) -> Result<Node, Error> {
        let mut number = || self.number().inspect(|_| _ = self.take(","));
        let center = Point { longitude: number()?, latitude: number()? };
        let radius = number()?;
        Ok(Node::Around(id, Circle::checked(center, radius, self.value()?)?))
    }

    /// The condition of a GEOFILTER.
    pub(super) fn geo_filter(&self, &(name, circle): &(&[u8], Circle)) -> Result<Node, Error> {
        let id = self.field_named(name)?;
        self.check_type(id, "GEO").map(|()| Node::Around(id, circle))
    }

    fn comparison(&mut self, id: FieldId, operator: &str) -> Result<Node, Error> {
        self.check_type(id, "NUMERIC")?;
        let bound = ordered(self.number()?);
        let min = ordered(f64::NEG_INFINITY);
        let max = ordered(f64::INFINITY);
        let range = match operator {
            ">" => bound + 1..=max,
            ">=" => bound..=max,
            "<" => min..=bound - 1,
            "<=" => min..=bound,
            _ => bound..=bound,
        };
        let node = Node::Range(id, range);
        Ok(if operator == "!=" { Node::Not(Box::new(node)) } else { node })
    }
}

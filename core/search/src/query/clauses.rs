//! The parts of a query that name a field.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

use crate::analysis::fold_tag;
use crate::error::{Error, invalid, quoted};
use crate::field::FieldId;
use crate::index::ordered;
use crate::query::parser::{Fields, Parsed, Parser, Stars, join};
use crate::query::phrases::{lacks_empty, unescape};
use crate::query::{Matching, Node, Term};
use crate::text;

/// Each before those that it begins with.
const COMPARISONS: [&str; 6] = ["==", "!=", ">=", "<=", ">", "<"];

impl<'p> Parser<'p> {
    /// Reads all that follows an `@`.
    pub(super) fn clause(&mut self) -> Parsed {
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
            let is_vector = self.definition.field(first).shape().is_some();
            let node = if is_vector { self.vector_range(first)? } else { self.range(first)? };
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
        let operand = self.operand(&fields);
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
        let name = name.as_bytes();
        match self.definition.find(name) {
            None => Err(invalid!("Unknown field `{}`", quoted(name))),
            Some(id) if self.definition.field(id).flags.no_index => {
                Err(invalid!("The field `{}` has NOINDEX", quoted(name)))
            }
            Some(id) => Ok(id),
        }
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
        self.expect("}").map(|()| join(tags, Node::Or))
    }

    fn tag(&mut self, id: FieldId) -> Result<Term, Error> {
        self.refuse_pattern()?;
        let before = self.take("*");
        let tag = if let Some(quoted) = self.quoted()? {
            unescape(quoted)
        } else if let Some(value) = self.parameter()? {
            text::decode(value)
        } else {
            self.bare_tag()?
        };
        let stars = Stars { before, after: self.take("*") };
        let matching = self.wildcard(stars)?.unwrap_or(Matching::Exact);
        let field = self.definition.field(id);
        // A space beside a star lies inside the tags that match.
        let tag = if stars.before { &tag } else { tag.trim_ascii_start() };
        let tag = if stars.after { tag } else { tag.trim_ascii_end() };
        let text = fold_tag(field, tag);
        if text.is_empty() && !field.flags.index_empty {
            return Err(lacks_empty());
        }
        Ok(Term { text, matching })
    }

    /// A tag without quotes. It may have spaces, the punctuation of a number, and the backtick,
    /// which libraries do not escape.
    fn bare_tag(&mut self) -> Result<Cow<'p, str>, Error> {
        self.peek();
        let mut is_escaped = false;
        let end = self.rest.find(|letter: char| {
            let is_syntax = letter.is_ascii_punctuation() && !"\\_-.`".contains(letter);
            let ends = is_syntax && !is_escaped;
            is_escaped = letter == '\\' && !is_escaped;
            ends
        });
        let (tag, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        if tag.is_empty() { Err(self.syntax_error()) } else { Ok(unescape(tag)) }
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

    fn comparison(&mut self, id: FieldId, operator: &str) -> Result<Node, Error> {
        self.check_type(id, "NUMERIC")?;
        let bound = ordered(self.number()?);
        let least = ordered(f64::NEG_INFINITY);
        let most = ordered(f64::INFINITY);
        let range = match operator {
            ">" => bound + 1..=most,
            ">=" => bound..=most,
            "<" => least..=bound - 1,
            "<=" => least..=bound,
            _ => bound..=bound,
        };
        let node = Node::Range(id, range);
        Ok(if operator == "!=" { Node::Not(Box::new(node)) } else { node })
    }
}

//! How the parts of a query combine.
//!
//! | | dialect 1 | dialect 2 |
//! |---|---|---|
//! | `a b \| c (d)` | `((a b) \| c) (d)` | `(a b) \| (c (d))` |
//! | `-a b` | `-(a b)` | `(-a) b` |
//! | `-a -b`, `-a "b"` | `(-a) (-b)`, `(-a) "b"` | the same |
//! | `@f:a b` | `@f:(a b)` | `(@f:a) b` |
//!
//! Only dialect 2 has parameters, vectors and comparisons.
//!
//! **Invariant: the parser drops only what Redis drops**: a stop word that stands by itself, and
//! punctuation of ASCII without a meaning. Programs delete the keys that a filter matches.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::Cell;

use driftless_json::Steps;

use crate::definition::Definition;
use crate::error::{Error, invalid, quoted, unsupported};
use crate::field::FieldId;
use crate::limits::{DEPTH_MAX, QUERY_BYTES_MAX, WILDCARDS_MAX};
use crate::query::{BYTE_STEPS, Matching, Node, Probe, Query};
use crate::request::{Request, too_long};
use crate::text;
use crate::words::{check_weight, keyword, parse_number};

/// The punctuation that has a meaning between words. All other only separates them.
const SYNTAX: &str = "()|-~@\"*%$\\:{}[]";

/// `None`: the part has only bare stop words, so its neighbours decide.
pub(super) type Parsed = Result<Option<Node>, Error>;
/// The text fields in which words are searched.
pub(super) type Fields = Rc<[FieldId]>;

#[derive(Debug)]
pub(super) struct Parser<'p> {
    pub(super) request: &'p Request<'p>,
    pub(super) definition: &'p Definition,
    /// The text that is left.
    pub(super) rest: &'p str,
    pub(super) probes: Vec<Probe>,
    /// The text fields whose operand is being read.
    pub(super) named: Option<Fields>,
    steps: &'p mut Steps,
    /// The length of the whole text, and the same with the parameters so far.
    length: usize,
    expanded: usize,
    depth: usize,
    wildcards: usize,
}

/// An item of `=>{$name: value; ...}`, or of KNN.
#[derive(Debug)]
pub(super) struct Attribute<'p> {
    /// In upper case.
    pub(super) name: String,
    pub(super) value: &'p [u8],
}

/// Reads the filter and its KNN.
pub(super) fn parse<'a>(
    request: &'a Request<'a>,
    definition: &Definition,
    steps: &mut Steps,
) -> Result<Query<'a>, Error> {
    let text = text::decode(request.text);
    let mut parser = Parser {
        request,
        definition,
        rest: &text,
        probes: Vec::new(),
        named: None,
        steps,
        length: text.len(),
        expanded: request.text.len(),
        depth: 0,
        wildcards: 0,
    };
    let searched = definition.each_field().filter(|(_, field)| field.weight().is_some());
    let fields: Fields = searched.map(|(id, _)| id).collect();
    let filter = if parser.has_part() { parser.expression(&fields)? } else { None };
    let knn = (parser.is_modern() && parser.take("=>")).then(|| parser.knn()).transpose()?;
    if parser.peek().is_some() {
        return Err(parser.syntax_error());
    }
    let filter = filter.unwrap_or(Node::NOTHING);
    Ok(Query { request, filter, probes: parser.probes, knn, sort_by: None, outputs: Vec::new() })
}

/// The grammar.
impl<'p> Parser<'p> {
    /// All up to the end of the present parentheses.
    fn expression(&mut self, fields: &Fields) -> Parsed {
        if self.is_modern() {
            self.any_of(|it| it.all_of(Self::has_part, |it| it.part(fields)))
        } else {
            self.all_of(Self::has_part, |it| it.any_of(|it| it.run(fields)))
        }
    }

    /// One part, or else words in a row, which bind most tightly. In dialect 1, neither of the
    /// first two is a stop word. In dialect 2, the second is a parameter.
    fn run(&mut self, fields: &Fields) -> Parsed {
        let count = Cell::new(0);
        let joins = |it: &mut Self| {
            let Some(word) = it.next_plain_word() else { return false };
            match count.replace(count.get() + 1) {
                1 if it.is_modern() => word.starts_with('$'),
                0 | 1 => it.is_modern() || !it.definition.is_stop_word(&text::fold(word)),
                _ => true,
            }
        };
        if joins(self) { self.all_of(joins, |it| it.part(fields)) } else { self.part(fields) }
    }

    fn any_of(&mut self, mut part: impl FnMut(&mut Self) -> Parsed) -> Parsed {
        let mut parts = Vec::from_iter(part(self)?);
        while !self.has_part() && self.take("|") {
            parts.extend(part(self)?);
        }
        Ok(join(parts, Node::Or))
    }

    fn all_of(
        &mut self,
        has_more: impl Fn(&mut Self) -> bool,
        mut part: impl FnMut(&mut Self) -> Parsed,
    ) -> Parsed {
        let mut parts = Vec::from_iter(part(self)?);
        while has_more(self) {
            parts.extend(part(self)?);
        }
        Ok(join(parts, Node::And))
    }

    /// What the name of a text field applies to.
    pub(super) fn operand(&mut self, fields: &Fields) -> Parsed {
        if self.is_modern() { self.run(fields) } else { self.any_of(|it| it.run(fields)) }
    }

    /// What a `-` applies to.
    fn negated(&mut self, fields: &Fields) -> Parsed {
        let goes_on = |it: &mut Self| {
            !it.is_modern()
                && it.has_part()
                && !(it.rest.starts_with(['-', '~', '"']) && text::number_at(it.rest).is_empty())
        };
        self.all_of(goes_on, |it| it.operand(fields))
    }

    /// One part with its attributes. All recursion passes here.
    fn part(&mut self, fields: &Fields) -> Parsed {
        if self.depth == DEPTH_MAX {
            return Err(invalid!("A query has at most {DEPTH_MAX} levels"));
        }
        self.depth += 1;
        let mut node = self.bare_part(fields)?;
        self.depth -= 1;
        for attribute in self.attributes()? {
            node = node.map(|node| self.apply(&attribute, node)).transpose()?;
        }
        Ok(node)
    }

    fn bare_part(&mut self, fields: &Fields) -> Parsed {
        if !self.has_part() {
            Err(self.syntax_error())
        } else if self.take("(") {
            let inner = self.expression(fields)?;
            self.expect(")").map(|()| inner)
        } else if !text::number_at(self.rest).is_empty() {
            self.phrase(fields)
        } else if self.take("-") {
            Ok(self.negated(fields)?.map(|node| Node::Not(Box::new(node))))
        } else if self.take("~") {
            Ok(self.part(fields)?.map(|node| Node::Optional(Box::new(node))))
        } else if self.is_modern() && self.named.is_some() && self.names_field() {
            // The outer field has no value, as after an empty variable in a template.
            Err(self.syntax_error())
        } else if self.take("@") {
            self.clause()
        } else if self.is_modern() && self.take("ismissing(") {
            self.missing().map(Some)
        } else {
            self.phrase(fields)
        }
    }

    /// Reads `=>{$name: value; ...}`, if that follows.
    pub(super) fn attributes(&mut self) -> Result<Vec<Attribute<'p>>, Error> {
        self.peek();
        let after_arrow = self.rest.strip_prefix("=>");
        let Some(inner) = after_arrow.and_then(|rest| rest.trim_start().strip_prefix('{')) else {
            return Ok(Vec::new());
        };
        self.rest = inner;
        let mut attributes = Vec::new();
        while !self.take("}") {
            self.expect("$")?;
            let name = keyword(self.name()?.as_bytes());
            self.expect(":")?;
            attributes.push(Attribute { name, value: self.value()? });
            self.take(";");
        }
        Ok(attributes)
    }

    fn apply(&mut self, attribute: &Attribute<'_>, node: Node) -> Result<Node, Error> {
        match (attribute.name.as_str(), node) {
            ("WEIGHT", node) => {
                let weight = parse_number(attribute.value).unwrap_or(f64::NAN);
                // A repeated weight replaces the earlier one, so that the depth stays bounded.
                let node = if let Node::Weighted(_, inner) = node { inner } else { Box::new(node) };
                Ok(Node::Weighted(check_weight(weight, "$weight")?, node))
            }
            (_, Node::Near(probe)) => self.tune(probe, attribute).map(|()| Node::Near(probe)),
            (_, Node::Weighted(weight, inner)) => {
                Ok(Node::Weighted(weight, Box::new(self.apply(attribute, *inner)?)))
            }
            (name, _) => Err(unsupported(format_args!("The attribute ${name}"))),
        }
    }
}

/// The tokens.
impl<'p> Parser<'p> {
    pub(super) fn is_modern(&self) -> bool {
        self.request.dialect >= 2
    }

    /// The word, number or parameter that follows, as it is written, unless it has a `*`.
    fn next_plain_word(&mut self) -> Option<&'p str> {
        self.has_part().then_some(())?;
        let mut rest = &self.rest[text::number_at(self.rest).len()..];
        if rest.len() == self.rest.len() {
            rest = rest.strip_prefix('$').unwrap_or(rest);
            text::take_word(&mut rest);
        }
        let word = &self.rest[..self.rest.len() - rest.len()];
        (!word.is_empty() && !rest.starts_with('*')).then_some(word)
    }

    fn names_field(&self) -> bool {
        self.rest.starts_with('@') || self.rest.starts_with("ismissing(")
    }

    /// Skips punctuation without a meaning. Returns whether a further part follows.
    fn has_part(&mut self) -> bool {
        loop {
            let Some(next) = self.peek().filter(|_| !self.rest.starts_with("=>")) else {
                return false;
            };
            if SYNTAX.contains(next) || text::begins_word(next) || self.has_single_quotes() {
                return next != ')' && next != '|';
            }
            if next.is_ascii() {
                self.rest = &self.rest[1..];
                continue;
            }
            let behind = self.rest.trim_start_matches(text::is_foreign_separator);
            if !behind.starts_with(text::begins_word) {
                return true;
            }
            self.rest = behind;
        }
    }

    /// The next character after white space.
    pub(super) fn peek(&mut self) -> Option<char> {
        self.rest = self.rest.trim_ascii_start();
        self.rest.chars().next()
    }

    /// Takes some text, if it follows after white space.
    pub(super) fn take(&mut self, text: &str) -> bool {
        self.peek();
        self.take_adjacent(text)
    }

    /// The same without white space.
    pub(super) fn take_adjacent(&mut self, text: &str) -> bool {
        let rest = self.rest.strip_prefix(text);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    pub(super) fn expect(&mut self, text: &str) -> Result<(), Error> {
        if self.take(text) { Ok(()) } else { Err(self.syntax_error()) }
    }

    /// A word that begins right here, as it is written.
    pub(super) fn name(&mut self) -> Result<Cow<'p, str>, Error> {
        let name = text::take_word(&mut self.rest);
        if name.is_empty() { Err(self.syntax_error()) } else { Ok(name) }
    }

    /// The value of a parameter, if one follows.
    pub(super) fn parameter(&mut self) -> Result<Option<&'p [u8]>, Error> {
        self.parameter_costing(BYTE_STEPS)
    }

    /// The same, if reading a byte of the value takes these steps.
    pub(super) fn parameter_costing(&mut self, steps: usize) -> Result<Option<&'p [u8]>, Error> {
        if !(self.is_modern() && self.take("$")) {
            return Ok(None);
        }
        let name = self.name()?;
        let value = self.request.parameter(&name);
        let value =
            value.ok_or_else(|| invalid!("No such parameter `{}`", quoted(name.as_bytes())))?;
        self.expanded += value.len();
        if self.expanded > QUERY_BYTES_MAX {
            return Err(too_long());
        }
        self.steps.spend(value.len() * steps)?;
        Ok(Some(value))
    }

    /// A parameter, or else a number or a name.
    pub(super) fn value(&mut self) -> Result<&'p [u8], Error> {
        if let Some(value) = self.parameter()? {
            return Ok(value);
        }
        self.peek();
        let ends = |letter: char| text::is_separator(letter) && !"+-.".contains(letter);
        let (value, rest) = self.rest.split_at(self.rest.find(ends).unwrap_or(self.rest.len()));
        if value.is_empty() {
            return Err(self.syntax_error());
        }
        self.rest = rest;
        Ok(value.as_bytes())
    }

    pub(super) fn number(&mut self) -> Result<f64, Error> {
        let before = self.rest;
        parse_number(self.value()?).ok_or_else(|| {
            self.rest = before;
            self.syntax_error()
        })
    }

    /// How a word or a tag matches if it has these stars. `None` without any.
    pub(super) fn wildcard(&mut self, stars: Stars) -> Result<Option<Matching>, Error> {
        self.wildcards += usize::from(stars.matching().is_some());
        if self.wildcards > WILDCARDS_MAX {
            return Err(invalid!("A query has at most {WILDCARDS_MAX} words with a `*`"));
        }
        Ok(stars.matching())
    }

    pub(super) fn syntax_error(&self) -> Error {
        let rest = self.rest.trim_start();
        let offset = self.length - rest.len();
        match rest.split_whitespace().next() {
            Some(near) => {
                invalid!("Syntax error at offset {offset} near {}", quoted(near.as_bytes()))
            }
            None => invalid!("Syntax error at offset {offset}: the query ends too early"),
        }
    }
}

/// Whether a `*` stands before a word, and after it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stars {
    pub(super) before: bool,
    pub(super) after: bool,
}

impl Stars {
    pub(super) fn matching(self) -> Option<Matching> {
        match self {
            Self { before: false, after: false } => None,
            Self { before: false, after: true } => Some(Matching::Prefix),
            Self { before: true, after: false } => Some(Matching::Suffix),
            Self { before: true, after: true } => Some(Matching::Infix),
        }
    }
}

/// Combines parts, unless there are fewer than two.
pub(super) fn join(mut parts: Vec<Node>, combine: fn(Vec<Node>) -> Node) -> Option<Node> {
    if parts.len() > 1 { Some(combine(parts)) } else { parts.pop() }
}

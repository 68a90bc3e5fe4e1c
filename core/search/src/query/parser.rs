//! How the parts of a query combine.
//!
//! | | dialect 1 | dialect 2 |
//! |---|---|---|
//! | `a b \| c (d)` | `((a b) \| c) (d)` | `(a b) \| (c (d))` |
//! | `-a b` | `-(a b)` | `(-a) b` |
//! | `-a -b`, `-a "b"` | `(-a) (-b)`, `(-a) "b"` | the same |
//! | `~a -b` | `~(a -b)` | `(~a) (-b)` |
//! | `@f:a b` | `@f:(a b)` | `(@f:a) b` |
//! | `@f:a b*`, `@f:a %b%` | `(@f:a) b*`, `(@f:a) %b%` | `@f:(a b*)`, `@f:(a %b%)` |
//! | `@f:a 5`, `@f:a $b` | `@f:(a 5)` | `@f:(a 5)`, `@f:(a $b)` |
//!
//! In dialect 2, Redis lets a `-` or `~` reach as far as the name of a field. That is a bug, by
//! which `-@state:{deleted} b*` finds deleted keys. Here they take one part.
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
use core::iter::once;
use core::mem::{replace, take};

use driftless_json::Steps;

use crate::definition::Definition;
use crate::error::{Error, invalid, quoted, unsupported};
use crate::field::FieldId;
use crate::limits::{DEPTH_MAX, QUERY_BYTES_MAX, WILDCARDS_MAX};
use crate::query::{BYTE_STEPS, Matching, Node, Probe, Query, tokens};
use crate::request::{Request, too_long};
use crate::text;
use crate::words::{check_weight, keyword, parse_number};

/// The punctuation that has a meaning between words. All other only separates them.
const SYNTAX: &str = "()|-~@\"*%$:{}[]";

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
    /// Whether the present part lies behind a `-`, where words match without their stems.
    pub(super) is_negated: bool,
    /// Whether a `-` or `~` stands right before it.
    has_sign: bool,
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
        is_negated: false,
        has_sign: false,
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
    let mut filter = filter.unwrap_or(Node::NOTHING);
    if !request.geo_filters.is_empty() {
        let circles = request.geo_filters.iter().map(|it| parser.geo_filter(it));
        filter = Node::And(once(Ok(filter)).chain(circles).collect::<Result<_, _>>()?);
    }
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

    /// One part of dialect 1, or else words in a row, which bind most tightly. None of them is a
    /// stop word, only the first two may be numbers, and only the last may have attributes.
    fn run(&mut self, fields: &Fields) -> Parsed {
        let mut parts = Vec::new();
        while let Some(word) = self.next_plain_word() {
            let is_late_number = parts.len() >= 2 && self.is_number(word);
            if is_late_number || self.definition.is_stop_word(&text::fold(word)) {
                break;
            }
            let has_attributes = self.rest[word.len()..].trim_ascii_start().starts_with("=>");
            parts.push(self.part(fields)?);
            if has_attributes {
                break;
            }
        }
        if parts.is_empty() {
            return self.part(fields);
        }
        Ok(join(parts.into_iter().flatten().collect(), Node::And))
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
    pub(super) fn operand(&mut self, fields: &Fields, has_sign: bool) -> Parsed {
        if !self.is_modern() {
            return self.any_of(|it| it.run(fields));
        }
        self.all_of(|it| !has_sign && it.continues_field(), |it| it.part(fields))
    }

    /// What a `-` or `~` applies to. In dialect 1, that ends before one of the `ends`.
    fn signed(&mut self, fields: &Fields, ends: &[char]) -> Parsed {
        if self.is_modern() {
            self.has_sign = true;
            return self.part(fields);
        }
        let goes_on =
            |it: &mut Self| it.has_part() && (!it.rest.starts_with(ends) || it.has_number());
        self.all_of(goes_on, |it| it.any_of(|it| it.run(fields)))
    }

    fn negation(&mut self, fields: &Fields) -> Parsed {
        let outer = replace(&mut self.is_negated, true);
        let negated = self.signed(fields, &['-', '~', '"'])?;
        self.is_negated = outer;
        Ok(negated.map(|node| Node::Not(Box::new(node))))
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
        let has_sign = take(&mut self.has_sign);
        if !self.has_part() {
            Err(self.syntax_error())
        } else if self.take("(") {
            let inner = self.expression(fields)?;
            self.expect(")").map(|()| inner)
        } else if self.has_number() {
            self.phrase(fields)
        } else if self.take("-") {
            self.negation(fields)
        } else if self.take("~") {
            Ok(self.signed(fields, &['~'])?.map(|node| Node::Optional(Box::new(node))))
        } else if self.is_modern() && self.named.is_some() && self.names_field() {
            // The outer field has no value, as after an empty variable in a template.
            Err(self.syntax_error())
        } else if self.take("@") {
            self.clause(has_sign)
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

    /// The word or number that follows, as it is written, unless it has a `*`.
    fn next_plain_word(&mut self) -> Option<&'p str> {
        self.has_part().then_some(())?;
        let mut ahead = self.rest;
        tokens::take_number_or_word(&mut ahead, self.is_modern());
        let word = &self.rest[..self.rest.len() - ahead.len()];
        (!word.is_empty() && !ahead.starts_with('*')).then_some(word)
    }

    /// Whether a number, a parameter, or a word with `*` or `%` follows.
    fn continues_field(&mut self) -> bool {
        if let Some(word) = self.next_plain_word() {
            return self.is_number(word);
        }
        let begins = |letter| "$*%".contains(letter) || text::begins_word(letter);
        self.has_part() && (self.rest.starts_with(begins) || self.has_number())
    }

    fn is_number(&self, word: &str) -> bool {
        tokens::number_at(word, self.is_modern()) == word
    }

    /// Whether a number begins right here. Its sign is no operator.
    pub(super) fn has_number(&self) -> bool {
        !tokens::number_at(self.rest, self.is_modern()).is_empty()
    }

    fn names_field(&self) -> bool {
        self.rest.starts_with('@') || self.rest.starts_with("ismissing(")
    }

    /// Skips punctuation without a meaning. Returns whether a further part follows.
    pub(super) fn has_part(&mut self) -> bool {
        loop {
            let Some(next) = self.peek().filter(|_| !self.rest.starts_with("=>")) else {
                return false;
            };
            let begins_text = tokens::begins_word(self.rest) || self.has_number();
            if SYNTAX.contains(next) || begins_text || self.has_single_quotes() {
                return next != ')' && next != '|';
            }
            if next.is_ascii() {
                self.rest = &self.rest[1..];
                continue;
            }
            let behind = self.rest.trim_start_matches(text::is_foreign_separator);
            if !tokens::begins_word(behind) {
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
        let name = tokens::take_word(&mut self.rest);
        if name.is_empty() { Err(self.syntax_error()) } else { Ok(name) }
    }

    /// The value of a parameter, if one follows.
    fn parameter(&mut self) -> Result<Option<&'p [u8]>, Error> {
        self.parameter_costing(BYTE_STEPS)
    }

    /// The same as a word or a tag, without its escapes.
    pub(super) fn text_parameter(&mut self) -> Result<Option<String>, Error> {
        Ok(self.parameter()?.map(|value| tokens::unescape(&text::decode(value)).into_owned()))
    }

    /// The value of a parameter, if reading a byte of the value takes these steps.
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

    /// A number or a parameter. Either may have a sign before it.
    pub(super) fn number(&mut self) -> Result<f64, Error> {
        let before = self.rest;
        let is_negative = self.take("-");
        self.take("+");
        let number = parse_number(self.value()?);
        number.map(|it| if is_negative { -it } else { it }).ok_or_else(|| {
            self.rest = before;
            self.syntax_error()
        })
    }

    /// How a word or a tag matches if it has these stars. `None` without any.
    pub(super) fn wildcard(&mut self, stars: Stars) -> Result<Option<Matching>, Error> {
        stars.matching().map(|matching| self.count_wildcard().map(|()| matching)).transpose()
    }

    pub(super) fn count_wildcard(&mut self) -> Result<(), Error> {
        self.wildcards += 1;
        if self.wildcards > WILDCARDS_MAX {
            return Err(invalid!("A query has at most {WILDCARDS_MAX} words with a `*` or `%`"));
        }
        Ok(())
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

//! A value as a span of canonical text, and the walk over its children.
//!
//! **Invariant: no text makes this code panic or loop.** It trusts the text only for the meaning of
//! its results. A child lies within its parent, and each one ends behind the one before it.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::ops::Range;

use crate::limit::{DEPTH_MAX, Limit, Steps, VALUE_STEPS};
use crate::number::Number;
use crate::string;

/// The type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "these are the types of JSON")]
pub enum Kind {
    Null,
    Boolean,
    Number,
    String,
    Array,
    Object,
}

impl Kind {
    /// Its name, in lower case.
    pub fn name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Number => "number",
            Self::String => "string",
            Self::Array => "array",
            Self::Object => "object",
        }
    }
}

/// A value within a document.
#[derive(Clone, Copy, Debug)]
pub struct Value<'a> {
    document: &'a [u8],
    extent: Extent,
}

/// Where a value lies in its document.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Extent {
    /// Where its name begins, if it is a member of an object. Otherwise the same as `start`.
    pub(crate) name_start: u32,
    pub(crate) start: u32,
    pub(crate) end: u32,
    /// The number of arrays and objects around it.
    pub(crate) depth: u8,
}

impl Extent {
    pub(crate) fn within(self, document: &[u8]) -> Value<'_> {
        Value { document, extent: self }
    }
}

impl<'a> Value<'a> {
    /// The whole of a canonical text, which must be shorter than 4 GB.
    pub fn root(document: &'a [u8]) -> Self {
        let end = u32::try_from(document.len()).expect("a document is shorter than 4 GB");
        Extent { name_start: 0, start: 0, end, depth: 0 }.within(document)
    }

    /// Appends an array with elements of these texts.
    pub fn put_array(elements: impl Iterator<Item: AsRef<[u8]>>, out: &mut Vec<u8>) {
        out.push(b'[');
        for (at, element) in elements.enumerate() {
            out.extend((at > 0).then_some(b','));
            out.extend_from_slice(element.as_ref());
        }
        out.push(b']');
    }

    /// Its canonical text.
    #[inline]
    pub fn text(self) -> &'a [u8] {
        &self.document[self.span()]
    }

    /// Its type.
    #[inline]
    pub fn kind(self) -> Kind {
        match self.text() {
            [b'{', _, ..] => Kind::Object,
            [b'[', _, ..] => Kind::Array,
            [b'"', _, ..] => Kind::String,
            [b't' | b'f', ..] => Kind::Boolean,
            [b'-' | b'0'..=b'9', ..] => Kind::Number,
            _ => Kind::Null,
        }
    }

    /// The number, if it is one.
    pub fn number(self) -> Option<Number> {
        (self.kind() == Kind::Number).then(|| Number::parse(self.text()))?
    }

    /// The string without quotes and escapes, if it is one.
    pub fn string(self) -> Option<Cow<'a, [u8]>> {
        (self.kind() == Kind::String).then(|| string::unquote(self.text()))
    }

    /// Its name without quotes and escapes. It is empty unless the value is a member of an object.
    pub fn name(self) -> Cow<'a, [u8]> {
        string::unquote(self.quoted_name())
    }

    /// Whether it is an array or an object without children.
    pub fn is_empty(self) -> bool {
        matches!(self.text(), b"[]" | b"{}")
    }

    /// The elements of an array, or the members of an object. Other values have none.
    pub fn children(self) -> Children<'a> {
        let has_children = matches!(self.kind(), Kind::Array | Kind::Object);
        let rest = if has_children && self.depth() < DEPTH_MAX { self.inside() } else { 0..0 };
        Children { parent: self, has_names: self.kind() == Kind::Object, rest }
    }

    /// The number of its children.
    pub fn count(self, steps: &mut Steps) -> Result<usize, Limit> {
        let mut children = self.children();
        let mut count = 0;
        while children.next(steps)?.is_some() {
            count += 1;
        }
        Ok(count)
    }

    /// The child at a position.
    pub fn child(self, index: usize, steps: &mut Steps) -> Result<Option<Self>, Limit> {
        let mut children = self.children();
        children.skip(index, steps)?;
        children.next(steps)
    }

    #[inline]
    pub(crate) fn span(self) -> Range<usize> {
        self.extent.start as usize..self.extent.end as usize
    }

    pub(crate) fn extent(self) -> Extent {
        self.extent
    }

    /// The text of the document around it.
    pub(crate) fn document(self) -> &'a [u8] {
        self.document
    }

    /// The span with the name, if it has one.
    pub(crate) fn member_span(self) -> Range<usize> {
        self.extent.name_start as usize..self.extent.end as usize
    }

    /// The span between the brackets or quotes of an array, an object or a string.
    pub(crate) fn inside(self) -> Range<usize> {
        self.span().start + 1..self.span().end - 1
    }

    /// The canonical text of its name.
    #[inline]
    pub(crate) fn quoted_name(self) -> &'a [u8] {
        let with_colon = &self.document[self.member_span().start..self.span().start];
        with_colon.split_last().map_or(&[], |(_, name)| name)
    }

    pub(crate) fn depth(self) -> usize {
        self.extent.depth.into()
    }
}

/// The children of a value that have not been visited yet.
#[derive(Clone, Debug)]
pub struct Children<'a> {
    parent: Value<'a>,
    has_names: bool,
    rest: Range<usize>,
}

impl<'a> Children<'a> {
    /// The next child. Finding its end takes a step for each of its bytes.
    #[inline]
    pub fn next(&mut self, steps: &mut Steps) -> Result<Option<Value<'a>>, Limit> {
        let Some(child) = self.next_uncounted() else { return Ok(None) };
        steps.take(VALUE_STEPS + child.member_span().len())?;
        Ok(Some(child))
    }

    /// The same for a second pass, whose steps the first one has counted.
    #[inline]
    pub(crate) fn next_uncounted(&mut self) -> Option<Value<'a>> {
        if self.rest.is_empty() {
            return None;
        }
        let text = &self.parent.document[..self.rest.end];
        let name_start = self.rest.start;
        let start = if self.has_names { string::end(text, name_start) + 1 } else { name_start };
        let start = start.min(text.len());
        let end = end_of_value(text, start);
        self.rest.start = end + 1;
        let [name_start, start, end] = [name_start, start, end].map(|offset| offset as u32);
        let depth = self.parent.extent.depth + 1;
        Some(Extent { name_start, start, end, depth }.within(self.parent.document))
    }

    /// Passes over some children, or over all that are left.
    pub fn skip(&mut self, count: usize, steps: &mut Steps) -> Result<(), Limit> {
        for _ in 0..count {
            if self.next(steps)?.is_none() {
                break;
            }
        }
        Ok(())
    }
}

/// Members in the order of their names, or elements in their own order.
#[derive(Debug)]
pub(crate) struct SortedChildren<'a> {
    all: Children<'a>,
    /// Where each begins, with its name. Whole values would take 16 times the memory of their text.
    starts: Vec<u32>,
}

impl<'a> SortedChildren<'a> {
    pub(crate) fn of(parent: Value<'a>, steps: &mut Steps) -> Result<Self, Limit> {
        let mut sorted = Self { all: parent.children(), starts: Vec::new() };
        let mut starts = Vec::new();
        let mut children = parent.children();
        while let Some(child) = children.next(steps)? {
            starts.push(child.extent.name_start);
        }
        steps.take(starts.len() * VALUE_STEPS)?;
        if sorted.all.has_names {
            starts.sort_unstable_by_key(|start| sorted.name_at(*start));
        }
        sorted.starts = starts;
        Ok(sorted)
    }

    pub(crate) fn len(&self) -> usize {
        self.starts.len()
    }

    pub(crate) fn at(&self, position: usize) -> Value<'a> {
        let rest = self.starts[position] as usize..self.all.rest.end;
        Children { rest, ..self.all }.next_uncounted().expect("a child begins there")
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = Value<'a>> {
        (0..self.len()).map(|position| self.at(position))
    }

    /// The position of the member that has the same name as one of another object.
    pub(crate) fn find(&self, member: Value<'_>) -> Option<usize> {
        self.starts.binary_search_by(|start| self.name_at(*start).cmp(member.quoted_name())).ok()
    }

    fn name_at(&self, start: u32) -> &'a [u8] {
        let text = &self.all.parent.document[start as usize..self.all.rest.end];
        &text[..string::end(text, 0)]
    }
}

/// The position of the comma behind the value that begins at `at`, or the end of the text.
#[inline]
fn end_of_value(text: &[u8], mut at: usize) -> usize {
    let mut open = 0_usize;
    while let Some(byte) = text.get(at) {
        match byte {
            b'"' => {
                at = string::end(text, at);
                continue;
            }
            b',' if open == 0 => break,
            b'[' | b'{' => open += 1,
            b']' | b'}' => open = open.saturating_sub(1),
            _ => {}
        }
        at += 1;
    }
    at
}

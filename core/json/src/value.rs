//! A value as a span of canonical text, which is in one piece or in a [tree](crate::Tree).

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::ops::Range;

use crate::children::{Children, end_of_name};
use crate::limit::{DEPTH_MAX, Limit, Steps};
use crate::number::Number;
use crate::string;
use crate::tree::{Body, Container, Run, visit_part};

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
    /// Its name and colon, if it has those. Then its text, unless `container` has that.
    member: &'a [u8],
    container: Option<&'a Container>,
    extent: Extent,
}

/// Where a value lies in the text of its document.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Extent {
    /// Where its name begins, if it is a member of an object. Otherwise the same as `start`.
    pub(crate) name_start: u32,
    pub(crate) start: u32,
    pub(crate) end: u32,
    /// The number of arrays and objects around it.
    pub(crate) depth: u8,
}

impl<'a> Value<'a> {
    /// The whole of a canonical text, which must be shorter than 4 GB.
    pub fn root(document: &'a [u8]) -> Self {
        let end = u32::try_from(document.len()).expect("a document is shorter than 4 GB");
        Self::new(document, None, Extent { name_start: 0, start: 0, end, depth: 0 })
    }

    /// Appends an array with these elements.
    pub fn put_array(elements: impl Iterator<Item = Self>, out: &mut Vec<u8>) {
        out.push(b'[');
        for (at, element) in elements.enumerate() {
            out.extend((at > 0).then_some(b','));
            element.put(out);
        }
        out.push(b']');
    }

    /// The bytes of its text.
    #[inline]
    pub fn size(self) -> usize {
        (self.extent.end - self.extent.start) as usize
    }

    /// Its canonical text. That of a large array or object is a copy.
    #[inline]
    pub fn text(self) -> Cow<'a, [u8]> {
        if self.container.is_none() {
            return Cow::Borrowed(self.chunk());
        }
        let mut text = Vec::with_capacity(self.size());
        self.put(&mut text);
        Cow::Owned(text)
    }

    /// Appends its text.
    #[inline]
    pub fn put(self, out: &mut Vec<u8>) {
        if self.container.is_none() {
            return out.extend_from_slice(self.chunk());
        }
        self.visit(0..self.size(), &mut |chunk| out.extend_from_slice(chunk));
    }

    /// Visits the chunks of a range of its text, in their order.
    pub fn visit(self, range: Range<usize>, visit: &mut dyn FnMut(&[u8])) {
        match self.container {
            Some(container) => container.visit(0, &range, visit),
            None => visit_part(self.chunk(), 0, &range, visit),
        }
    }

    /// Whether it is an array or an object whose text is in several chunks.
    pub fn is_cut(self) -> bool {
        self.container.is_some()
    }

    /// Whether its text is certainly that of a value in another version of its document. This reads
    /// no chunk that both versions share.
    pub fn is_unchanged_from(self, other: Value<'_>) -> bool {
        match (self.container, other.container) {
            (Some(own), Some(other)) => core::ptr::eq(own, other),
            (None, None) => {
                core::ptr::eq(self.chunk(), other.chunk()) || self.chunk() == other.chunk()
            }
            _ => false,
        }
    }

    /// Its type.
    #[inline]
    pub fn kind(self) -> Kind {
        match (self.chunk(), self.container) {
            ([b'{', _, ..], _) => Kind::Object,
            ([b'[', _, ..], _) => Kind::Array,
            ([b'"', _, ..], _) => Kind::String,
            ([b't' | b'f', ..], _) => Kind::Boolean,
            ([b'-' | b'0'..=b'9', ..], _) => Kind::Number,
            (_, Some(container)) if container.is_object() => Kind::Object,
            (_, Some(_)) => Kind::Array,
            (_, None) => Kind::Null,
        }
    }

    /// Whether it is `true`.
    pub fn is_true(self) -> bool {
        self.chunk() == b"true"
    }

    /// The number, if it is one.
    pub fn number(self) -> Option<Number> {
        (self.kind() == Kind::Number).then(|| Number::parse(self.chunk()))?
    }

    /// The string without quotes and escapes, if it is one.
    pub fn string(self) -> Option<Cow<'a, [u8]>> {
        (self.kind() == Kind::String).then(|| string::unquote(self.chunk()))
    }

    /// Its name without quotes and escapes. It is empty unless the value is a member of an object.
    pub fn name(self) -> Cow<'a, [u8]> {
        string::unquote(self.quoted_name())
    }

    /// Whether it is an array or an object without children.
    pub fn is_empty(self) -> bool {
        matches!(self.chunk(), b"[]" | b"{}")
    }

    /// The elements of an array, or the members of an object. Other values have none.
    #[inline]
    pub fn children(self) -> Children<'a> {
        let inside = match self.chunk() {
            [b'[' | b'{', inside @ .., _] if self.depth() < DEPTH_MAX => inside,
            _ => &[],
        };
        Children::new(self.extent, inside, self.container, self.kind() == Kind::Object)
    }

    /// The number of its children.
    pub fn count(self, steps: &mut Steps) -> Result<usize, Limit> {
        let mut children = self.children();
        children.skip(usize::MAX, steps)?;
        Ok(children.passed())
    }

    /// The child at a position.
    pub fn child(self, index: usize, steps: &mut Steps) -> Result<Option<Self>, Limit> {
        let mut children = self.children();
        children.skip(index, steps)?;
        children.next(steps)
    }

    #[inline]
    pub(crate) fn new(member: &'a [u8], container: Option<&'a Container>, extent: Extent) -> Self {
        Self { member, container, extent }
    }

    /// The child of a run that has only one. The offset of the run counts in the whole document.
    pub(crate) fn only_child(run: Run<'a>, has_name: bool, depth: u8) -> Self {
        let (member, container, name_len) = match &run.node.body {
            Body::Text(text) => (text, None, end_of_name(text, has_name)),
            Body::Container(it) => (&it.name, Some(&**it), it.name.len()),
            Body::Fork(_) => unreachable!("a run is a leaf"),
        };
        let name_start = run.offset;
        let start = name_start + name_len as u32;
        let end = name_start + run.node.len;
        Self::new(member, container, Extent { name_start, start, end, depth })
    }

    /// The value at an extent within this one.
    #[inline]
    pub(crate) fn at(self, extent: Extent) -> Self {
        let mut text = self.member;
        let mut offset = self.extent.name_start;
        let mut container = self.container;
        while let Some(outer) = container {
            let start = offset + text.len() as u32;
            if start == extent.start {
                return Self::new(text, container, extent);
            }
            let run = outer.run_with_byte(extent.start - start - 1);
            let all = Self::only_child(run, false, 0);
            text = all.member;
            container = all.container;
            offset = start + 1 + run.offset;
        }
        let span = (extent.name_start - offset) as usize..(extent.end - offset) as usize;
        Self::new(&text[span], None, extent)
    }

    /// Whether the byte at an offset of the document is a comma within this value.
    pub(crate) fn has_comma_at(self, offset: usize) -> bool {
        let Some(at) = offset.checked_sub(self.span().start) else { return false };
        let mut is_comma = false;
        self.visit(at..at + 1, &mut |byte| is_comma = byte == b",");
        is_comma
    }

    /// Its text if that is in one piece, and else nothing.
    #[inline]
    pub(crate) fn chunk(self) -> &'a [u8] {
        &self.member[self.name_len()..]
    }

    #[inline]
    pub(crate) fn span(self) -> Range<usize> {
        self.extent.start as usize..self.extent.end as usize
    }

    pub(crate) fn extent(self) -> Extent {
        self.extent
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
        &self.member[..self.name_len().saturating_sub(1)]
    }

    pub(crate) fn depth(self) -> usize {
        self.extent.depth.into()
    }

    /// The bytes of its name and colon.
    #[inline]
    fn name_len(self) -> usize {
        (self.extent.start - self.extent.name_start) as usize
    }
}

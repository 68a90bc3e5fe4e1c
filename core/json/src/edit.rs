//! A write as a set of splices, whose result has a known size before it is built.
//!
//! All splices refer to the text before the write. One that repeats another, or lies inside it, is
//! dropped. So a write changes each value once, and the outer one of two nested values wins.

use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::Range;

use crate::compact::Document;
use crate::limit::{COPIED_BYTES_PER_STEP, DEPTH_MAX, Limit, SEEK_STEPS, Steps};
use crate::matches::Matches;
use crate::tree::Tree;
use crate::value::{Kind, Value};
use crate::varint;

/// The changes to one document. The values that its methods take must lie in that document, and all
/// methods must get the same `new` document.
#[derive(Debug, Default)]
pub struct Edit<'a> {
    splices: Vec<Splice>,
    /// The client's text, which is not copied for each match.
    shared: &'a [u8],
    /// All other texts, each behind its length.
    texts: Vec<u8>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Splice {
    start: u32,
    end: u32,
    text: Text,
}

const _: () = assert!(size_of::<Splice>() == 12, "a write may have a million of them");

/// An offset in [`Edit::texts`], or one of the constants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Text(u32);

impl Text {
    const NOTHING: Self = Self(u32::MAX);
    const SHARED: Self = Self(u32::MAX - 1);
    const COMMA_AND_SHARED: Self = Self(u32::MAX - 2);
    const SHARED_AND_COMMA: Self = Self(u32::MAX - 3);
}

impl Splice {
    pub(crate) fn span(self) -> Range<usize> {
        self.start as usize..self.end as usize
    }

    pub(crate) fn is_removal(self) -> bool {
        self.text == Text::NOTHING
    }
}

impl<'a> Edit<'a> {
    /// Replaces a value with a client's.
    pub fn set(&mut self, old: Value<'_>, new: &'a Document) -> Result<(), Limit> {
        check_depth(old.depth(), new)?;
        self.share(new.value().chunk());
        self.splice(old.span(), Text::SHARED);
        Ok(())
    }

    /// Replaces a value with canonical text that is no deeper.
    pub fn replace(&mut self, old: Value<'_>, text: &[u8]) {
        self.splice_copy(old.span(), text);
    }

    /// Adds a member at the end of an object that lacks it. The name is canonical text.
    pub fn add(&mut self, object: Value<'_>, name: &[u8], new: &Document) -> Result<(), Limit> {
        assert_eq!(object.kind(), Kind::Object, "only objects have members");
        check_depth(object.depth() + 1, new)?;
        let comma: &[u8] = if object.is_empty() { b"" } else { b"," };
        let end = object.inside().end;
        self.splice_copy(end..end, &[comma, name, b":", new.value().chunk()].concat());
        Ok(())
    }

    /// Inserts the elements of the array `new` into an array: before an element, or at the end.
    pub fn insert(
        &mut self,
        array: Value<'_>,
        before: Option<Value<'_>>,
        new: &'a Document,
    ) -> Result<(), Limit> {
        assert!(array.kind() == Kind::Array && new.value().kind() == Kind::Array);
        assert!(!new.value().is_empty(), "a comma needs an element");
        check_depth(array.depth(), new)?;
        self.share(&new.value().chunk()[new.value().inside()]);
        let (at, text) = match before {
            Some(element) => (element.span().start, Text::SHARED_AND_COMMA),
            None if array.is_empty() => (array.inside().end, Text::SHARED),
            None => (array.inside().end, Text::COMMA_AND_SHARED),
        };
        self.splice(at..at, text);
        Ok(())
    }

    /// Appends the string `new` to a string.
    pub fn append(&mut self, string: Value<'_>, new: &'a Document) {
        assert!(string.kind() == Kind::String && new.value().kind() == Kind::String);
        let end = string.inside().end;
        self.share(&new.value().chunk()[new.value().inside()]);
        self.splice(end..end, Text::SHARED);
    }

    /// Removes the elements of an array that lie outside of a range, which ends within the array.
    pub fn keep(
        &mut self,
        array: Value<'_>,
        range: Range<usize>,
        steps: &mut Steps,
    ) -> Result<(), Limit> {
        let all = array.inside();
        let mut kept = all.end..all.end;
        if !range.is_empty() {
            let first = array.child(range.start, steps)?;
            let last = array.child(range.end - 1, steps)?;
            kept =
                first.zip(last).map_or(kept, |(first, last)| first.span().start..last.span().end);
        }
        for span in [all.start..kept.start, kept.end..all.end] {
            if !span.is_empty() {
                self.splice(span, Text::NOTHING);
            }
        }
        Ok(())
    }

    /// Removes values from their arrays and objects. Returns how many they are, without those that
    /// repeat or lie inside others.
    pub fn remove(&mut self, values: Matches<'_>) -> usize {
        let values = values.sorted(|start| start);
        let mut removed_until = 0;
        let outermost = values.values().filter(|value| {
            let is_outside = value.span().start >= removed_until;
            removed_until = removed_until.max(value.span().end);
            is_outside
        });
        let mut outermost = outermost.peekable();
        let mut count = 0;
        while let Some(first) = outermost.next() {
            let mut run = first.member_span();
            count += 1;
            while let Some(next) = outermost.next_if(|it| it.member_span().start == run.end + 1) {
                run.end = next.span().end;
                count += 1;
            }
            // Each run of neighbours takes one comma along, unless it leaves its parent empty.
            if values.outer().has_comma_at(run.end) {
                run.end += 1;
            } else if run.start > 0 && values.outer().has_comma_at(run.start - 1) {
                run.start -= 1;
            }
            self.splice(run, Text::NOTHING);
        }
        count
    }

    /// The number of changes, without those that repeat or lie inside others.
    pub fn count(&mut self) -> usize {
        self.settle();
        self.splices.len()
    }

    /// The size of the result, for a document of this size.
    pub fn result_len(&mut self, len: usize) -> usize {
        self.settle();
        let removed: usize = self.splices.iter().map(|splice| splice.span().len()).sum();
        len - removed + self.added_len(&self.splices)
    }

    /// Builds the result. The caller has to bound [`Edit::result_len`] first.
    pub fn apply(mut self, document: &[u8], steps: &mut Steps) -> Result<Vec<u8>, Limit> {
        self.count_steps(document.len(), steps)?;
        Ok(self.applied_to(document))
    }

    /// The same for a tree, with the same steps. It copies only the chunks that change.
    pub fn apply_to_tree(mut self, document: &Tree, steps: &mut Steps) -> Result<Tree, Limit> {
        self.count_steps(document.root().size(), steps)?;
        Ok(document.edited(&self))
    }

    /// The splices, once they are settled.
    pub(crate) fn splices(&self) -> &[Splice] {
        &self.splices
    }

    pub(crate) fn applied_to(&self, document: &[u8]) -> Vec<u8> {
        let copy = |kept, out: &mut Vec<u8>| out.extend_from_slice(&document[kept]);
        self.splice_into(&self.splices, 0..document.len(), copy)
    }

    /// What some splices make of a span of the document. `copy` appends a part of it that stays.
    pub(crate) fn splice_into(
        &self,
        splices: &[Splice],
        span: Range<usize>,
        copy: impl Fn(Range<usize>, &mut Vec<u8>),
    ) -> Vec<u8> {
        let within = |at: usize| at.clamp(span.start, span.end);
        let removed = splices.iter().map(|it| within(it.span().end) - within(it.span().start));
        let len = span.len() - removed.sum::<usize>() + self.added_len(splices);
        let mut result = Vec::with_capacity(len);
        let mut copied = span.start;
        for splice in splices {
            copy(copied..within(splice.span().start), &mut result);
            for chunk in self.chunks(*splice) {
                result.extend_from_slice(chunk);
            }
            copied = within(splice.span().end);
        }
        copy(copied..span.end, &mut result);
        result
    }

    /// Settles the splices, and counts the steps for applying them to a document of this size.
    fn count_steps(&mut self, len: usize, steps: &mut Steps) -> Result<(), Limit> {
        let growth = self.result_len(len).saturating_sub(len);
        let copied = len / COPIED_BYTES_PER_STEP;
        if steps.seeks_in(len) {
            steps.take(copied.min(self.splices.len().saturating_mul(SEEK_STEPS)))?;
            // New text is scanned, to be cut.
            return steps.spend(self.added_len(&self.splices));
        }
        steps.take(copied)?;
        if steps.seeks_in(len + growth) {
            // The whole result is scanned, to be cut.
            return steps.spend(len + growth);
        }
        steps.write(growth)
    }

    fn added_len(&self, splices: &[Splice]) -> usize {
        splices.iter().flat_map(|splice| self.chunks(*splice)).map(<[u8]>::len).sum()
    }

    /// Takes out the last calls of [`Edit::replace`], as far as they end within a value. Returns
    /// them as changes to the text of that value alone.
    pub(crate) fn take_within(&mut self, outer: Value<'_>) -> Self {
        let Range { start: offset, end } = outer.span();
        let mut inner = Self::default();
        while let Some(splice) = self.splices.pop_if(|splice| splice.span().end <= end) {
            let [text, _] = self.chunks(splice);
            inner.splice_copy(splice.span().start - offset..splice.span().end - offset, text);
            self.texts.truncate(splice.text.0 as usize);
        }
        inner
    }

    fn share(&mut self, text: &'a [u8]) {
        let is_same = self.shared.is_empty() || core::ptr::eq(self.shared, text);
        assert!(is_same, "a write has one new document");
        self.shared = text;
    }

    pub(crate) fn splice_copy(&mut self, span: Range<usize>, text: &[u8]) {
        let offset = u32::try_from(self.texts.len()).expect("the steps bound the texts");
        varint::put(text.len() as u32, &mut self.texts);
        self.texts.extend_from_slice(text);
        self.splice(span, Text(offset));
    }

    fn splice(&mut self, span: Range<usize>, text: Text) {
        self.splices.push(Splice { start: span.start as u32, end: span.end as u32, text });
    }

    /// The new text of a splice.
    pub(crate) fn chunks(&self, splice: Splice) -> [&[u8]; 2] {
        match splice.text {
            Text::NOTHING => [b"", b""],
            Text::SHARED => [self.shared, b""],
            Text::COMMA_AND_SHARED => [b",", self.shared],
            Text::SHARED_AND_COMMA => [self.shared, b","],
            Text(offset) => {
                let mut rest = &self.texts[offset as usize..];
                let len = varint::take(&mut rest);
                [&rest[..len as usize], b""]
            }
        }
    }

    /// Sorts the splices, and drops those that repeat or lie inside others. Those that repeat have
    /// the same text, so the sort need not be stable, and takes no memory.
    fn settle(&mut self) {
        self.splices.sort_unstable_by_key(|splice| (splice.start, Reverse(splice.end)));
        self.splices.dedup_by(|next, kept| next.start < kept.end || next.span() == kept.span());
    }
}

/// Checks that `new` fits into a place with `depth` arrays and objects around it.
pub(crate) fn check_depth(depth: usize, new: &Document) -> Result<(), Limit> {
    if depth + new.depth > DEPTH_MAX { Err(Limit::Depth) } else { Ok(()) }
}

//! A write as a set of splices, whose result has a known size before it is built.
//!
//! All splices refer to the text before the write. One that repeats another, or lies inside it, is
//! dropped. So a write changes each value once, and the outer one of two nested values wins.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::Range;

use crate::compact::Document;
use crate::limit::{COPIED_BYTES_PER_STEP, DEPTH_MAX, Limit, Steps};
use crate::value::{Kind, Value};

/// The changes to one document. The values that its methods take must lie in that document.
#[derive(Debug, Default)]
pub struct Edit<'a> {
    splices: Vec<Splice<'a>>,
}

#[derive(Debug)]
struct Splice<'a> {
    span: Range<usize>,
    text: Cow<'a, [u8]>,
    /// A comma before or behind the text.
    comma: Comma,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Comma {
    None,
    Before,
    Behind,
}

impl<'a> Edit<'a> {
    /// Replaces a value with a client's.
    pub fn set(&mut self, old: Value<'_>, new: &'a Document) -> Result<(), Limit> {
        check_depth(old.depth(), new)?;
        self.replace(old, new.value().text());
        Ok(())
    }

    /// Replaces a value with canonical text that is no deeper.
    pub fn replace(&mut self, old: Value<'_>, text: impl Into<Cow<'a, [u8]>>) {
        self.splice(old.span(), text.into(), Comma::None);
    }

    /// Adds a member at the end of an object that lacks it. The name is canonical text.
    pub fn add(&mut self, object: Value<'_>, name: &[u8], new: &Document) -> Result<(), Limit> {
        assert_eq!(object.kind(), Kind::Object, "only objects have members");
        check_depth(object.depth() + 1, new)?;
        self.push(object, [name, b":", new.value().text()].concat().into());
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
        let elements = Cow::Borrowed(&new.value().text()[new.value().inside()]);
        match before.map(|element| element.span().start) {
            Some(at) => self.splice(at..at, elements, Comma::Behind),
            None => self.push(array, elements),
        }
        Ok(())
    }

    /// Appends the string `new` to a string.
    pub fn append(&mut self, string: Value<'_>, new: &'a Document) {
        assert!(string.kind() == Kind::String && new.value().kind() == Kind::String);
        let end = string.inside().end;
        self.splice(end..end, new.value().text()[new.value().inside()].into(), Comma::None);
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
                self.splice(span, Cow::Borrowed(&[]), Comma::None);
            }
        }
        Ok(())
    }

    /// Removes values from their arrays and objects. Returns how many they are, without those that
    /// repeat or lie inside others.
    pub fn remove(&mut self, mut values: Vec<Value<'_>>) -> usize {
        values.sort_unstable_by_key(|value| value.span().start);
        values.dedup_by(|next, kept| next.span().start < kept.span().end);
        let are_neighbours =
            |a: &Value<'_>, b: &Value<'_>| a.span().end + 1 == b.member_span().start;
        for run in values.chunk_by(are_neighbours) {
            // Each run takes one comma along, unless it leaves its parent empty.
            let mut span = run[0].member_span().start..run[run.len() - 1].span().end;
            let document = run[0].document();
            if document[span.end..].starts_with(b",") {
                span.end += 1;
            } else if document[..span.start].ends_with(b",") {
                span.start -= 1;
            }
            self.splice(span, Cow::Borrowed(&[]), Comma::None);
        }
        values.len()
    }

    /// The number of changes, without those that repeat or lie inside others.
    pub fn count(&mut self) -> usize {
        self.settle();
        self.splices.len()
    }

    /// The size of the result.
    pub fn result_len(&mut self, document: &[u8]) -> usize {
        self.settle();
        let removed: usize = self.splices.iter().map(|splice| splice.span.len()).sum();
        let added =
            |splice: &Splice<'_>| splice.text.len() + usize::from(splice.comma != Comma::None);
        document.len() - removed + self.splices.iter().map(added).sum::<usize>()
    }

    /// Builds the result. The caller has to bound [`Edit::result_len`] first.
    pub fn apply(mut self, document: &[u8], steps: &mut Steps) -> Result<Vec<u8>, Limit> {
        let len = self.result_len(document);
        steps.take(document.len() / COPIED_BYTES_PER_STEP)?;
        steps.write(len.saturating_sub(document.len()))?;
        let mut result = Vec::with_capacity(len);
        let mut copied = 0;
        for Splice { span, text, comma } in self.splices {
            result.extend_from_slice(&document[copied..span.start]);
            result.extend((comma == Comma::Before).then_some(b','));
            result.extend_from_slice(&text);
            result.extend((comma == Comma::Behind).then_some(b','));
            copied = span.end;
        }
        result.extend_from_slice(&document[copied..]);
        Ok(result)
    }

    /// Adds children behind the last one.
    fn push(&mut self, parent: Value<'_>, text: Cow<'a, [u8]>) {
        let end = parent.inside().end;
        self.splice(end..end, text, if parent.is_empty() { Comma::None } else { Comma::Before });
    }

    fn splice(&mut self, span: Range<usize>, text: Cow<'a, [u8]>, comma: Comma) {
        self.splices.push(Splice { span, text, comma });
    }

    /// Sorts the splices, and drops those that repeat or lie inside others.
    fn settle(&mut self) {
        self.splices.sort_by_key(|splice| (splice.span.start, Reverse(splice.span.end)));
        self.splices
            .dedup_by(|next, kept| next.span.start < kept.span.end || next.span == kept.span);
    }
}

/// Checks that `new` fits into a place with `depth` arrays and objects around it.
pub(crate) fn check_depth(depth: usize, new: &Document) -> Result<(), Limit> {
    if depth + new.depth > DEPTH_MAX { Err(Limit::Depth) } else { Ok(()) }
}

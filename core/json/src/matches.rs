//! The values that a path matches, in about four bytes each. A document of two megabytes can have a
//! million of them.

use alloc::vec::Vec;

use crate::value::{Extent, Value};
use crate::varint;

/// A list of values within one document.
#[derive(Clone, Debug)]
pub struct Matches<'a> {
    /// All of them lie within this one.
    outer: Value<'a>,
    /// For each value: its distance from the one before, its length, that of its name, its depth.
    encoded: Vec<u8>,
    end: Mark,
}

/// A place between two values of a list.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Mark {
    offset: usize,
    /// The number of values before it, and where the last of them begins.
    count: usize,
    last_start: u32,
}

impl<'a> Matches<'a> {
    /// A list of values that lie within an outer one.
    pub fn within(outer: Value<'a>, values: impl IntoIterator<Item = Value<'a>>) -> Self {
        let mut matches = Self { outer, encoded: Vec::new(), end: Mark::default() };
        values.into_iter().for_each(|value| matches.push(value.extent()));
        matches
    }

    /// The number of values.
    pub fn len(&self) -> usize {
        self.end.count
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The first value.
    pub fn first(&self) -> Option<Value<'a>> {
        self.values().next()
    }

    /// All values.
    pub fn values(&self) -> impl ExactSizeIterator<Item = Value<'a>> {
        self.between(Mark::default(), self.end)
    }

    pub(crate) fn outer(&self) -> Value<'a> {
        self.outer
    }

    pub(crate) fn push(&mut self, Extent { name_start, start, end, depth }: Extent) {
        let distance = start.wrapping_sub(self.end.last_start).cast_signed();
        // The sign goes to the lowest bit, so that a short step back is short too.
        varint::put(((distance << 1) ^ (distance >> 31)).cast_unsigned(), &mut self.encoded);
        for number in [end - start, start - name_start, depth.into()] {
            varint::put(number, &mut self.encoded);
        }
        self.end = Mark { offset: self.encoded.len(), count: self.len() + 1, last_start: start };
    }

    /// The place behind the last value.
    pub(crate) fn mark(&self) -> Mark {
        self.end
    }

    pub(crate) fn truncate(&mut self, end: Mark) {
        self.encoded.truncate(end.offset);
        self.end = end;
    }

    pub(crate) fn between(&self, from: Mark, to: Mark) -> impl ExactSizeIterator<Item = Value<'a>> {
        self.extents_between(from, to).map(|extent| self.outer.at(extent))
    }

    /// Where all values lie.
    pub(crate) fn extents(&self) -> impl Iterator<Item = Extent> {
        self.extents_between(Mark::default(), self.end)
    }

    /// The same values without repeats, in the order of a `key` of their offsets.
    pub(crate) fn sorted<K: Ord>(self, key: fn(u32) -> K) -> Self {
        if self.extents().is_sorted_by(|a, b| key(a.start) < key(b.start)) {
            return self;
        }
        let mut sorted = Self::within(self.outer, []);
        let mut extents: Vec<Extent> = self.extents().collect();
        drop(self);
        extents.sort_unstable_by_key(|extent| key(extent.start));
        extents.dedup_by_key(|extent| extent.start);
        for extent in extents {
            sorted.push(extent);
        }
        sorted
    }

    fn extents_between(&self, from: Mark, to: Mark) -> impl ExactSizeIterator<Item = Extent> {
        let mut rest = &self.encoded[from.offset..to.offset];
        let mut start = from.last_start;
        (from.count..to.count).map(move |_| {
            let [distance, len, name_len, depth] = [(); 4].map(|()| varint::take(&mut rest));
            start = start.wrapping_add((distance >> 1) ^ (distance & 1).wrapping_neg());
            Extent { name_start: start - name_len, start, end: start + len, depth: depth as u8 }
        })
    }
}

impl Default for Matches<'_> {
    fn default() -> Self {
        Self::within(Value::root(b""), [])
    }
}

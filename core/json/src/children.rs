//! The walk over the children of a value.
//!
//! **Invariant: no text makes this code panic or loop.** It trusts the text only for the meaning of
//! its results. A child lies within its parent, and each one ends behind the one before it.

use alloc::vec::Vec;

use crate::limit::{Limit, SEEK_STEPS, Steps, VALUE_STEPS};
use crate::string;
use crate::tree::{Body, Container, Run};
use crate::value::{Extent, Value};

/// The children of a value that have not been visited yet.
#[derive(Clone, Debug)]
pub struct Children<'a> {
    /// Their text, or its part in the present run. It is empty between two runs.
    rest: &'a [u8],
    container: Option<&'a Container>,
    /// Where the first of all children begins in the document, and where the next one does.
    start: u32,
    offset: u32,
    /// The number of children before that.
    passed: u32,
    parent_len: u32,
    depth: u8,
    has_names: bool,
}

impl<'a> Children<'a> {
    /// Those of a parent, which has them in `text` or in runs.
    #[inline]
    pub(crate) fn new(
        parent: Extent,
        text: &'a [u8],
        container: Option<&'a Container>,
        has_names: bool,
    ) -> Self {
        let start = parent.start + 1;
        let parent_len = parent.end - parent.start;
        let depth = parent.depth + 1;
        Self {
            rest: text,
            container,
            start,
            offset: start,
            passed: 0,
            parent_len,
            depth,
            has_names,
        }
    }

    /// Those of a text without its brackets.
    pub(crate) fn of_text(text: &'a [u8], has_names: bool) -> Self {
        Self::new(Value::root(text).extent(), text, None, has_names)
    }

    /// The next child.
    #[inline]
    pub fn next(&mut self, steps: &mut Steps) -> Result<Option<Value<'a>>, Limit> {
        let Some(child) = self.next_uncounted() else { return Ok(None) };
        steps.pass(VALUE_STEPS + child.member_span().len(), self.parent_len as usize)?;
        // No table says where a name ends.
        let name_len = child.quoted_name().len();
        if name_len > SEEK_STEPS && steps.seeks_in(self.parent_len as usize) {
            steps.take(name_len)?;
        }
        Ok(Some(child))
    }

    /// Passes over some children, or over all that are left.
    pub fn skip(&mut self, count: usize, steps: &mut Steps) -> Result<(), Limit> {
        let end = self.passed.saturating_add(count.try_into().unwrap_or(u32::MAX));
        if !steps.seeks() {
            while self.passed < end && self.next(steps)?.is_some() {}
            return Ok(());
        }
        let before = self.scanned();
        if let Some(container) = self.container {
            if end >= container.children.count {
                self.go_to_end(container);
            } else if count > 0
                && let run = container.run_with_child(end)
                && run.index > self.passed
            {
                self.go_to(run);
            }
        }
        while self.passed < end && self.next_uncounted().is_some() {}
        steps.pass(self.scanned() - before, self.parent_len as usize)
    }

    /// The number of children that it has passed.
    pub(crate) fn passed(&self) -> usize {
        self.passed as usize
    }

    /// Among all members of an object, the one with this canonical name.
    pub(crate) fn find(
        mut self,
        name: &[u8],
        steps: &mut Steps,
    ) -> Result<Option<Value<'a>>, Limit> {
        if !steps.seeks() {
            while let Some(member) = self.next(steps)? {
                if member.quoted_name() == name {
                    return Ok(Some(member));
                }
            }
            return Ok(None);
        }
        let found = match self.container {
            None => self.find_among(u32::MAX, name),
            Some(container) => {
                let found = container.runs_with_name(name).find_map(|run| {
                    self.go_to(run);
                    self.find_among(run.node.count, name)
                });
                if found.is_none() {
                    self.go_to_end(container);
                }
                found
            }
        };
        steps.pass(self.scanned(), self.parent_len as usize)?;
        Ok(found)
    }

    /// The next child of a text that is in one piece, however large. It takes a step for each byte.
    #[inline]
    pub(crate) fn scan(&mut self, steps: &mut Steps) -> Result<Option<Value<'a>>, Limit> {
        let Some(child) = self.next_uncounted() else { return Ok(None) };
        steps.take(VALUE_STEPS + child.member_span().len())?;
        Ok(Some(child))
    }

    /// The next child, whose steps are counted elsewhere.
    #[inline(always)]
    pub(crate) fn next_uncounted(&mut self) -> Option<Value<'a>> {
        if self.rest.is_empty() {
            let container = self.container.filter(|it| self.passed < it.children.count)?;
            if let Some(child) = self.enter_run(container) {
                return Some(child);
            }
        }
        let text = self.rest;
        let start = end_of_name(text, self.has_names);
        let end = end_of_value(text, start);
        let name_start = self.offset;
        let extent = Extent {
            name_start,
            start: name_start + start as u32,
            end: name_start + end as u32,
            depth: self.depth,
        };
        self.rest = text.get(end + 1..).unwrap_or_default();
        self.offset = extent.end + 1;
        self.passed += 1;
        Some(Value::new(&text[..end], None, extent))
    }

    /// Begins the next run. Passes and returns its child if it has only one, which may be large.
    #[inline(never)]
    fn enter_run(&mut self, container: &'a Container) -> Option<Value<'a>> {
        let run = container.run_with_child(self.passed);
        self.go_to(run);
        self.rest.is_empty().then(|| {
            let run = Run { offset: self.offset, ..run };
            self.offset += run.node.len + 1;
            self.passed += 1;
            Value::only_child(run, self.has_names, self.depth)
        })
    }

    fn go_to(&mut self, run: Run<'a>) {
        self.offset = self.start + run.offset;
        self.passed = run.index;
        self.rest = match &run.node.body {
            Body::Text(text) if run.node.count > 1 => text,
            _ => &[],
        };
    }

    fn go_to_end(&mut self, container: &Container) {
        self.offset = self.start + container.children.len + 1;
        self.passed = container.children.count;
        self.rest = &[];
    }

    fn find_among(&mut self, count: u32, name: &[u8]) -> Option<Value<'a>> {
        (0..count).map_while(|_| self.next_uncounted()).find(|it| it.quoted_name() == name)
    }

    /// The steps that a scan takes for the children that are passed. Their commas count nothing.
    fn scanned(&self) -> usize {
        (self.offset - self.start) as usize + self.passed() * (VALUE_STEPS - 1)
    }
}

/// Members in the order of their names, or elements in their own order.
#[derive(Debug)]
pub(crate) struct SortedChildren<'a> {
    all: Children<'a>,
    /// Where each begins, with its name. Whole values would take 20 times the memory of their text.
    starts: Vec<u32>,
}

impl<'a> SortedChildren<'a> {
    /// Those of a value that is in one piece.
    pub(crate) fn of(parent: Value<'a>, steps: &mut Steps) -> Result<Self, Limit> {
        let mut sorted = Self { all: parent.children(), starts: Vec::new() };
        assert!(sorted.all.container.is_none(), "the text is in one piece");
        let mut starts = Vec::new();
        let mut children = parent.children();
        while let Some(child) = children.scan(steps)? {
            starts.push(child.extent().name_start);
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
        let offset = self.starts[position];
        let mut later = Children { rest: self.text_from(offset), offset, ..self.all };
        later.next_uncounted().expect("a child begins there")
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = Value<'a>> {
        (0..self.len()).map(|position| self.at(position))
    }

    /// The position of the member that has the same name as one of another object.
    pub(crate) fn find(&self, member: Value<'_>) -> Option<usize> {
        self.starts.binary_search_by(|start| self.name_at(*start).cmp(member.quoted_name())).ok()
    }

    fn name_at(&self, start: u32) -> &'a [u8] {
        let text = self.text_from(start);
        &text[..string::end(text, 0)]
    }

    fn text_from(&self, start: u32) -> &'a [u8] {
        &self.all.rest[(start - self.all.start) as usize..]
    }
}

/// Where the value of the first child begins.
#[inline]
pub(crate) fn end_of_name(text: &[u8], has_names: bool) -> usize {
    if has_names { text.len().min(string::end(text, 0) + 1) } else { 0 }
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

//! Cuts a text into runs, in one pass.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use crate::limit::DEPTH_MAX;
use crate::string;
use crate::tree::names::Names;
use crate::tree::{Container, Cutting, Node};

/// A container with the bytes of more runs than this gets its own.
pub(super) const RUNS_OF_LARGE: usize = 4;

/// The tree of some children. Members come with the label of their first run. `None` if the text
/// has no children, or lacks the structure of JSON.
pub(super) fn runs(text: &[u8], label: Option<u32>, cutting: Cutting) -> Option<Arc<Node>> {
    let mut cutter = Cutter { text, at: 0, cutting, chunks: Vec::new() };
    cutter.children(label.is_some(), 0)?;
    (cutter.at == text.len()).then(|| cutter.take_tree(0, label))
}

struct Cutter<'t> {
    text: &'t [u8],
    at: usize,
    cutting: Cutting,
    /// The runs of the containers that have begun. Only their end shows whether they are large.
    chunks: Vec<Chunk>,
}

enum Chunk {
    Text { span: Range<usize>, count: u32 },
    Container(Box<Container>),
}

impl Cutter<'_> {
    /// Passes one or more children, and notes their runs.
    fn children(&mut self, has_names: bool, depth: usize) -> Option<()> {
        let max = self.cutting.run_bytes;
        let mut run_start = self.at;
        let mut count = 0;
        loop {
            let start = self.at;
            if has_names {
                self.text.get(start).filter(|byte| **byte == b'"')?;
                self.at = string::end(self.text, start);
                self.takes(b':').then_some(())?;
            }
            let container = match *self.text.get(self.at)? {
                open @ (b'[' | b'{') => self.container(start, open, depth)?,
                first => self.scalar(first).map(|()| None)?,
            };
            let end = self.at;
            // A large child has a run to itself, so that a change of its neighbours leaves it.
            let is_large = end - start > max;
            if is_large && count > 0 {
                self.chunks.push(Chunk::Text { span: run_start..start - 1, count });
                run_start = start;
                count = 0;
            }
            count += 1;
            let has_more = self.takes(b',');
            // Without a short last run, inserts at the front of a full one leave no trail of those.
            let is_full = end - run_start >= max && self.text.len() - end >= max / 2;
            if is_large || is_full || !has_more {
                let text = Chunk::Text { span: run_start..end, count };
                self.chunks.push(container.map_or(text, Chunk::Container));
                run_start = self.at;
                count = 0;
            }
            if !has_more {
                return Some(());
            }
        }
    }

    /// Passes an array or an object, whose name begins at `name_start`. Returns it if it is large.
    #[expect(clippy::option_option, reason = "the outer one is the failure of all these methods")]
    fn container(
        &mut self,
        name_start: usize,
        open: u8,
        depth: usize,
    ) -> Option<Option<Box<Container>>> {
        let start = self.at;
        let first = self.chunks.len();
        let has_names = open == b'{';
        let close = if has_names { b'}' } else { b']' };
        (depth < DEPTH_MAX).then_some(())?;
        self.at += 1;
        if self.takes(close) {
            return Some(None);
        }
        self.children(has_names, depth + 1)?;
        self.takes(close).then_some(())?;
        if self.at - start <= RUNS_OF_LARGE * self.cutting.run_bytes {
            self.chunks.truncate(first);
            return Some(None);
        }
        let children = self.take_tree(first, has_names.then_some(0));
        let names = has_names.then(|| {
            let mut entries = Vec::with_capacity(children.count as usize);
            children.put_entries(self.cutting.seed, &mut entries);
            Names::new(entries, self.cutting.seed)
        });
        let name = self.text[name_start..start].into();
        Some(Some(Box::new(Container { name, children, names })))
    }

    fn scalar(&mut self, first: u8) -> Option<()> {
        let start = self.at;
        if first == b'"' {
            self.at = string::end(self.text, start);
        } else {
            let is_plain = |byte: &&u8| !matches!(byte, b',' | b'"' | b'[' | b']' | b'{' | b'}');
            self.at += self.text[start..].iter().take_while(is_plain).count();
        }
        (self.at > start).then_some(())
    }

    /// Passes the next byte if it is this one.
    fn takes(&mut self, byte: u8) -> bool {
        let is_next = self.text.get(self.at) == Some(&byte);
        self.at += usize::from(is_next);
        is_next
    }

    /// Takes out the runs from one on.
    fn take_tree(&mut self, first: usize, mut label: Option<u32>) -> Arc<Node> {
        let count = self.chunks.len() - first;
        let mut runs = self.chunks.drain(first..).map(|chunk| {
            let own = label.unwrap_or(0);
            let run = match chunk {
                Chunk::Text { span, count } => Node::text(self.text[span].into(), count, own),
                Chunk::Container(container) => Node::container(container, own),
            };
            label = label.map(|label| label + run.count);
            run
        });
        balanced(&mut runs, count)
    }
}

fn balanced(runs: &mut impl Iterator<Item = Arc<Node>>, count: usize) -> Arc<Node> {
    if count == 1 {
        return runs.next().expect("the runs are counted");
    }
    let left = balanced(runs, count / 2);
    Node::join(left, balanced(runs, count - count / 2))
}

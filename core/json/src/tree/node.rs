//! The nodes of a tree: an AVL tree whose leaves are runs. A node never changes its contents.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use crate::children::Children;
use crate::tree::Checksum;
use crate::tree::names::{self, ENTRY_BYTES, Names};

/// A node with its counts of references.
const NODE_BYTES: u32 = (size_of::<Node>() + 2 * size_of::<usize>()) as u32;

/// Some neighbouring children of a container. Their text has no comma at either end.
#[derive(Debug)]
pub(crate) struct Node {
    /// The bytes of that text.
    pub(crate) len: u32,
    /// The number of the children.
    pub(crate) count: u32,
    /// In an object: names its first run in the index. Unlike a position, it stays when other runs
    /// change. The next run's label is higher by at least the count of this one, so a run has a
    /// label for each chunk that it may be cut into. Only the last run ever gets more members.
    pub(super) label: u32,
    pub(super) memory: u32,
    height: u8,
    pub(super) checksum: Checksum,
    pub(crate) body: Body,
}

#[derive(Clone, Debug)]
pub(crate) enum Body {
    /// Two nodes, with a comma between them.
    Fork([Arc<Node>; 2]),
    /// A run of small children, or of one that is no container.
    Text(Box<[u8]>),
    /// A run of one large array or object.
    Container(Box<Container>),
}

/// A large array or object. It is never empty.
#[derive(Clone, Debug)]
pub(crate) struct Container {
    /// Its name and the colon, if it is a member.
    pub(crate) name: Box<[u8]>,
    pub(crate) children: Arc<Node>,
    /// An array has none.
    pub(super) names: Option<Names>,
}

/// A leaf, with the bytes and the children before it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Run<'a> {
    pub(crate) node: &'a Node,
    pub(crate) offset: u32,
    pub(crate) index: u32,
}

impl Container {
    pub(crate) fn is_object(&self) -> bool {
        self.names.is_some()
    }

    pub(super) fn brackets(&self) -> &'static [u8; 2] {
        if self.is_object() { b"{}" } else { b"[]" }
    }

    /// The run with the child at a position.
    pub(crate) fn run_with_child(&self, index: u32) -> Run<'_> {
        self.last_run(|run| run.index <= index)
    }

    /// The run with a byte, counted from the first child.
    pub(crate) fn run_with_byte(&self, offset: u32) -> Run<'_> {
        self.last_run(|run| run.offset <= offset)
    }

    /// The runs that may have a member with this canonical name, in their order.
    pub(crate) fn runs_with_name(&self, name: &[u8]) -> impl Iterator<Item = Run<'_>> {
        let labels = self.names.iter().flat_map(|names| names.labels(name));
        labels.map(|label| self.last_run(|run| run.node.label <= label))
    }

    /// Visits the chunks of its text without the name, which begins at `start`, within a range.
    pub(crate) fn visit(&self, start: usize, range: &Range<usize>, visit: &mut dyn FnMut(&[u8])) {
        let (open, close) = self.brackets().split_at(1);
        visit_part(open, start, range, visit);
        self.children.visit(start + 1, range, visit);
        visit_part(close, start + 1 + self.children.len as usize, range, visit);
    }

    /// The last run that begins early enough. `is_early` gets nodes of any height.
    fn last_run(&self, is_early: impl Fn(Run<'_>) -> bool) -> Run<'_> {
        let mut run = Run { node: &self.children, offset: 0, index: 0 };
        while let Body::Fork([left, right]) = &run.node.body {
            let offset = run.offset + left.len + 1;
            let second = Run { node: right, offset, index: run.index + left.count };
            run = if is_early(second) { second } else { Run { node: left, ..run } };
        }
        run
    }
}

impl Node {
    pub(super) fn text(text: Box<[u8]>, count: u32, label: u32) -> Arc<Self> {
        let len = u32::try_from(text.len()).expect("a document is shorter than 4 GB");
        let memory = NODE_BYTES.saturating_add(len);
        let checksum = Checksum::of(&text);
        Arc::new(Self { len, count, label, memory, height: 0, checksum, body: Body::Text(text) })
    }

    pub(super) fn container(container: Box<Container>, label: u32) -> Arc<Self> {
        let Container { name, children, names } = &*container;
        let [open, close] = *container.brackets();
        let checksum = Checksum::of(name).then_byte(open).then(children.checksum).then_byte(close);
        let len = name.len() as u32 + children.len + 2;
        let index = names.as_ref().map_or(0, |_| children.count.saturating_mul(ENTRY_BYTES));
        let own = NODE_BYTES + (size_of::<Container>() + name.len()) as u32;
        let memory = own.saturating_add(index).saturating_add(children.memory);
        let body = Body::Container(container);
        Arc::new(Self { len, count: 1, label, memory, height: 0, checksum, body })
    }

    /// The children of two nodes, in a balanced tree.
    pub(super) fn join(left: Arc<Self>, right: Arc<Self>) -> Arc<Self> {
        if left.height > right.height + 1 {
            let [first, second] = left.halves();
            Self::rotated(first, Self::join(second, right))
        } else if right.height > left.height + 1 {
            let [first, second] = right.halves();
            Self::rotated(Self::join(left, first), second)
        } else {
            Self::fork(left, right)
        }
    }

    /// Visits the chunks of its text, which begins at `start`, as far as they lie in a range.
    pub(super) fn visit(&self, start: usize, range: &Range<usize>, visit: &mut dyn FnMut(&[u8])) {
        if range.end <= start || start + self.len as usize <= range.start {
            return;
        }
        match &self.body {
            Body::Fork([left, right]) => {
                let comma = start + left.len as usize;
                left.visit(start, range, visit);
                visit_part(b",", comma, range, visit);
                right.visit(comma + 1, range, visit);
            }
            Body::Text(text) => visit_part(text, start, range, visit),
            Body::Container(container) => {
                visit_part(&container.name, start, range, visit);
                container.visit(start + container.name.len(), range, visit);
            }
        }
    }

    pub(super) fn to_text(&self) -> Vec<u8> {
        let mut text = Vec::with_capacity(self.len as usize);
        self.visit(0, &(0..usize::MAX), &mut |chunk| text.extend_from_slice(chunk));
        text
    }

    /// Appends the entries that the index of an object has for these members.
    pub(super) fn put_entries(&self, seed: u64, out: &mut Vec<u64>) {
        let mut put = |name: &[u8]| out.push(names::entry(name, self.label, seed));
        match &self.body {
            Body::Fork(halves) => halves.iter().for_each(|half| half.put_entries(seed, out)),
            Body::Container(container) => put(&container.name[..container.name.len() - 1]),
            Body::Text(text) => {
                let mut members = Children::of_text(text, true);
                while let Some(member) = members.next_uncounted() {
                    put(member.quoted_name());
                }
            }
        }
    }

    /// See [`Tree::relocate`](super::Tree::relocate). The text of the node begins at `start`.
    pub(super) fn relocate(node: &mut Arc<Self>, start: usize, range: &Range<usize>) {
        let is_near = start < range.end && range.start < start + node.len as usize;
        let Some(own) = Arc::get_mut(node).filter(|_| is_near) else { return };
        match &mut own.body {
            Body::Fork([left, right]) => {
                Self::relocate(right, start + left.len as usize + 1, range);
                Self::relocate(left, start, range);
            }
            Body::Container(container) => {
                Self::relocate(&mut container.children, start + container.name.len() + 1, range);
            }
            // A long string has its pages to itself.
            Body::Text(text) if text.len() > range.len() => return,
            Body::Text(_) => {}
        }
        if range.contains(&start) {
            *node = Arc::new(Self { body: own.body.clone(), ..*own });
        }
    }

    fn fork(left: Arc<Self>, right: Arc<Self>) -> Arc<Self> {
        debug_assert!(left.height.abs_diff(right.height) <= 1, "the tree is balanced");
        Arc::new(Self {
            len: left.len + 1 + right.len,
            count: left.count + right.count,
            label: left.label,
            memory: NODE_BYTES.saturating_add(left.memory).saturating_add(right.memory),
            height: left.height.max(right.height) + 1,
            checksum: left.checksum.then_byte(b',').then(right.checksum),
            body: Body::Fork([left, right]),
        })
    }

    /// The same for nodes whose heights may differ by two.
    fn rotated(left: Arc<Self>, right: Arc<Self>) -> Arc<Self> {
        if left.height > right.height + 1 {
            let [outer, inner] = left.halves();
            if outer.height >= inner.height {
                return Self::fork(outer, Self::fork(inner, right));
            }
            let [first, second] = inner.halves();
            Self::fork(Self::fork(outer, first), Self::fork(second, right))
        } else if right.height > left.height + 1 {
            let [inner, outer] = right.halves();
            if outer.height >= inner.height {
                return Self::fork(Self::fork(left, inner), outer);
            }
            let [first, second] = inner.halves();
            Self::fork(Self::fork(left, first), Self::fork(second, outer))
        } else {
            Self::fork(left, right)
        }
    }

    fn halves(&self) -> [Arc<Self>; 2] {
        let Body::Fork(halves) = &self.body else { unreachable!("a run has no height") };
        halves.clone()
    }
}

/// Visits the part of a chunk, which begins at `start`, that lies in a range.
pub(crate) fn visit_part(
    chunk: &[u8],
    start: usize,
    range: &Range<usize>,
    visit: &mut dyn FnMut(&[u8]),
) {
    let [from, to] = [range.start, range.end].map(|at| at.saturating_sub(start).min(chunk.len()));
    if from < to {
        visit(&chunk[from..to]);
    }
}

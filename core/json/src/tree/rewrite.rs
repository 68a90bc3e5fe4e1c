//! Applies the splices of an edit to a tree. The result shares each node that none of them touches.
//!
//! It relies on what an [`Edit`] can do. A splice replaces one value, inserts at the border of a
//! child or into a string, or removes whole children. So only a removal reaches into several runs,
//! and what is left of each is whole children again, apart from a comma at either end.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::edit::{Edit, Splice};
use crate::tree::cut::{self, RUNS_OF_LARGE};
use crate::tree::{Body, Container, Cutting, Node};

/// Labels only rise. An object whose members come and go is cut afresh before they overflow.
const MAX_LABEL: u32 = 1 << 31;

/// The run of a whole document after an edit. `None` if that removes it.
pub(super) fn root(root: &Arc<Node>, edit: &Edit<'_>, cutting: Cutting) -> Option<Arc<Node>> {
    Rewrite::new(edit, cutting, false).node(root, 0, edit.splices())
}

/// The changes to the children of one container.
struct Rewrite<'e> {
    edit: &'e Edit<'e>,
    cutting: Cutting,
    has_names: bool,
    /// The changes to its index.
    added: Vec<u64>,
    removed: Vec<u64>,
}

impl<'e> Rewrite<'e> {
    fn new(edit: &'e Edit<'e>, cutting: Cutting, has_names: bool) -> Self {
        Self { edit, cutting, has_names, added: Vec::new(), removed: Vec::new() }
    }

    /// What is left of a node that begins at `start`. The splices touch it, or the comma behind it.
    fn node(&mut self, node: &Arc<Node>, start: usize, splices: &[Splice]) -> Option<Arc<Node>> {
        let Some(first) = splices.first() else { return Some(Arc::clone(node)) };
        let end = start + node.len as usize;
        if first.is_removal() && first.span().start <= start && end <= first.span().end {
            // Only an insertion behind the node can follow.
            return self.text(node, start, splices);
        }
        match &node.body {
            Body::Fork([left, right]) => {
                let middle = start + left.len as usize + 1;
                let until = splices.partition_point(|it| it.span().start < middle);
                let crosses = splices[..until].last().is_some_and(|it| it.span().end > middle);
                let left = self.node(left, start, &splices[..until]);
                let right = self.node(right, middle, &splices[until - usize::from(crosses)..]);
                let both = join(left, right)?;
                let is_small = both.len as usize <= self.cutting.run_bytes;
                if is_small { self.replace(&both, &both.to_text()) } else { Some(both) }
            }
            _ if node.count == 1 && node.len as usize > self.cutting.run_bytes => {
                self.large_child(node, start, splices)
            }
            _ => self.text(node, start, splices),
        }
    }

    /// The same for the run of one large child. An insertion beside it does not copy it.
    fn large_child(
        &mut self,
        node: &Arc<Node>,
        start: usize,
        splices: &[Splice],
    ) -> Option<Arc<Node>> {
        let end = start + node.len as usize;
        let (before, rest) = splices.split_at(splices.partition_point(|it| it.span().end <= start));
        let (within, behind) = rest.split_at(rest.partition_point(|it| it.span().start < end));
        let child = match (&node.body, within) {
            (_, []) => Some(Arc::clone(node)),
            (Body::Container(container), [first, ..])
                if first.span().start > start + container.name.len() =>
            {
                self.container(node, container, start, within)
            }
            _ => self.text(node, start, within),
        };
        let [before, behind] = [before, behind].map(|splices| {
            let chunks = splices.iter().flat_map(|splice| self.edit.chunks(*splice));
            self.cut(&chunks.flatten().copied().collect::<Vec<_>>(), node.label + 1)
        });
        join(join(before, child), behind)
    }

    /// The same for splices between the brackets of a large container.
    fn container(
        &mut self,
        node: &Node,
        old: &Container,
        start: usize,
        splices: &[Splice],
    ) -> Option<Arc<Node>> {
        let mut inner = Self::new(self.edit, self.cutting, old.is_object());
        let Some(children) = inner.node(&old.children, start + old.name.len() + 1, splices) else {
            return self.replace(node, &[&old.name[..], old.brackets()].concat());
        };
        let is_small = children.len as usize <= RUNS_OF_LARGE / 2 * self.cutting.run_bytes;
        let has_high_label = inner.added.iter().any(|entry| *entry as u32 > MAX_LABEL);
        let names = old.names.as_ref().map(|it| it.changed(&mut inner.added, &mut inner.removed));
        let new = Box::new(Container { name: old.name.clone(), children, names });
        let new = Node::container(new, node.label);
        if is_small || has_high_label { self.replace(node, &new.to_text()) } else { Some(new) }
    }

    /// The same by a copy of the text that stays.
    fn text(&mut self, node: &Node, start: usize, splices: &[Splice]) -> Option<Arc<Node>> {
        let end = start + node.len as usize;
        let text = self.edit.splice_into(splices, start..end, |kept, out| {
            node.visit(start, &kept, &mut |chunk| out.extend_from_slice(chunk));
        });
        let runs = if node.count == 1 { RUNS_OF_LARGE } else { 2 };
        let only_replaces = splices.iter().all(|it| !it.is_removal() && !it.span().is_empty());
        if only_replaces && text.len() <= runs * self.cutting.run_bytes {
            // The run has the same children, so nothing needs a scan.
            return Some(Node::text(text.into(), node.count, node.label));
        }
        self.replace(node, &text)
    }

    /// The runs that take the place of a node.
    fn replace(&mut self, old: &Node, text: &[u8]) -> Option<Arc<Node>> {
        if self.has_names {
            old.put_entries(self.cutting.seed, &mut self.removed);
        }
        self.cut(text, old.label)
    }

    fn cut(&mut self, text: &[u8], label: u32) -> Option<Arc<Node>> {
        let text = text.strip_prefix(b",").unwrap_or(text);
        let text = text.strip_suffix(b",").unwrap_or(text);
        if text.is_empty() {
            return None;
        }
        let runs = cut::runs(text, self.has_names.then_some(label), self.cutting);
        let runs = runs.expect("an edit leaves whole children");
        if self.has_names {
            runs.put_entries(self.cutting.seed, &mut self.added);
        }
        Some(runs)
    }
}

fn join(left: Option<Arc<Node>>, right: Option<Arc<Node>>) -> Option<Arc<Node>> {
    match (left, right) {
        (Some(left), Some(right)) => Some(Node::join(left, right)),
        (left, right) => left.or(right),
    }
}

//! An array whose clones share their pages. A write copies only a page that is shared.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::index::Id;

/// The elements of a page.
const PAGE: usize = 256;

#[derive(Clone, Debug, Default)]
pub(super) struct Paged<T> {
    /// All but the last one are full.
    pages: Arc<Vec<Arc<Vec<T>>>>,
}

impl<T: Clone + Default> Paged<T> {
    pub(super) fn len(&self) -> usize {
        self.pages.last().map_or(0, |last| (self.pages.len() - 1) * PAGE + last.len())
    }

    pub(super) fn get(&self, at: Id) -> Option<&T> {
        self.pages.get(at as usize / PAGE)?.get(at as usize % PAGE)
    }

    /// Sets an element, and returns the old one. The array grows as far as necessary.
    pub(super) fn replace(&mut self, at: Id, new: T) -> T {
        let at = at as usize;
        let missing = (at + 1).saturating_sub(self.len());
        let pages = Arc::make_mut(&mut self.pages);
        for _ in 0..missing {
            if pages.last().is_none_or(|last| last.len() == PAGE) {
                pages.push(Arc::default());
            }
            Arc::make_mut(pages.last_mut().expect("there is one now")).push(T::default());
        }
        core::mem::replace(&mut Arc::make_mut(&mut pages[at / PAGE])[at % PAGE], new)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.pages.iter().flat_map(|page| page.iter())
    }

    pub(super) fn memory(&self) -> usize {
        self.len() * size_of::<T>()
    }
}

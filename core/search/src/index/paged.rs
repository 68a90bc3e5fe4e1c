//! An array whose clones share their pages. A write copies only a page that is shared.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::index::Id;

/// The elements of a page.
const PAGE: usize = 256;

#[derive(Clone, Debug, Default)]
pub(super) struct Paged<T> {
    /// Each ends with the last element that was ever set in it.
    pages: Arc<Vec<Arc<Vec<T>>>>,
}

impl<T: Clone + Default> Paged<T> {
    pub(super) fn len(&self) -> usize {
        self.pages.last().map_or(0, |last| (self.pages.len() - 1) * PAGE + last.len())
    }

    #[inline]
    pub(super) fn get(&self, at: Id) -> Option<&T> {
        self.pages.get(at as usize / PAGE)?.get(at as usize % PAGE)
    }

    /// An element that has been set.
    #[inline]
    pub(super) fn at(&self, at: Id) -> &T {
        self.get(at).expect("it has been set")
    }

    /// Sets an element. If it has that value already, its page stays shared.
    pub(super) fn set(&mut self, at: Id, new: T)
    where
        T: PartialEq,
    {
        if self.get(at) != Some(&new) {
            self.replace(at, new);
        }
    }

    /// Sets an element, and returns the old one. The array grows as far as necessary.
    pub(super) fn replace(&mut self, at: Id, new: T) -> T {
        let at = at as usize;
        let pages = Arc::make_mut(&mut self.pages);
        if pages.len() <= at / PAGE {
            pages.resize(at / PAGE + 1, Arc::default());
        }
        let page = Arc::make_mut(&mut pages[at / PAGE]);
        if page.len() <= at % PAGE {
            page.resize(at % PAGE + 1, T::default());
        }
        core::mem::replace(&mut page[at % PAGE], new)
    }

    /// All elements, if the array has grown by one at a time.
    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.pages.iter().flat_map(|page| page.iter())
    }

    pub(super) fn memory(&self) -> usize {
        self.len() * size_of::<T>()
    }
}

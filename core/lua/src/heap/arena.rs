//! Objects of one type, by number.

use alloc::{vec, vec::Vec};
use core::ops::{Index, IndexMut};

/// A free slot holds the default of its type.
#[derive(Clone, Default)]
pub(crate) struct Arena<T> {
    slots: Vec<T>,
    /// The free slots, the lowest last.
    free: Vec<u32>,
}

impl<T: Default> Arena<T> {
    pub(super) fn with_capacity(slots: usize) -> Self {
        Self { slots: Vec::with_capacity(slots), free: Vec::new() }
    }

    #[inline]
    pub(crate) fn insert(&mut self, object: T) -> u32 {
        if let Some(id) = self.free.pop() {
            self[id] = object;
            return id;
        }
        self.slots.push(object);
        self.slots.len() as u32 - 1
    }

    /// One cleared mark for each slot.
    pub(super) fn marks(&self) -> Vec<bool> {
        vec![false; self.slots.len()]
    }

    /// Frees the objects without a mark, and returns the number of slots that it has looked at.
    pub(super) fn sweep(&mut self, marks: &[bool]) -> u64 {
        self.slots.truncate(marks.iter().rposition(|&marked| marked).map_or(0, |last| last + 1));
        self.free.clear();
        for (id, slot) in self.slots.iter_mut().enumerate().rev().filter(|(id, _)| !marks[*id]) {
            *slot = T::default();
            self.free.push(id as u32);
        }
        marks.len() as u64
    }
}

impl<T> Index<u32> for Arena<T> {
    type Output = T;

    #[inline]
    fn index(&self, id: u32) -> &T {
        &self.slots[id as usize]
    }
}

impl<T> IndexMut<u32> for Arena<T> {
    #[inline]
    fn index_mut(&mut self, id: u32) -> &mut T {
        &mut self.slots[id as usize]
    }
}

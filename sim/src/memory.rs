//! The allocator of the program: mimalloc, behind a stack of freed blocks for each size.
//!
//! A run allocates many short-lived buffers. mimalloc hands out all other free blocks of a page
//! before it reuses one, and those have left the processor's cache. The block freed last has not.

#![expect(unsafe_code, reason = "an allocator has no safe interface")]

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ptr;

use libmimalloc_sys::{mi_option_purge_delay, mi_option_set};
use mimalloc::MiMalloc;

#[global_allocator]
static ALLOCATOR: Recycler = Recycler;

/// Never returns freed memory to the system, because the next seed needs it again.
pub(super) fn keep_freed() {
    // SAFETY: any number is valid, and no other thread runs yet.
    unsafe { mi_option_set(mi_option_purge_delay, -1) };
}

/// The size and the alignment of the smallest block. Each further class is twice as large.
const SMALLEST: usize = 16;
/// The number of classes. Larger blocks are not kept.
const CLASSES: usize = 14;
/// The most blocks of a class that a thread keeps. They are lost when the thread ends.
const KEPT: usize = 63;

/// The freed blocks of one class.
struct Stack {
    length: Cell<usize>,
    blocks: [Cell<*mut u8>; KEPT],
}

impl Stack {
    const fn new() -> Self {
        Self { length: Cell::new(0), blocks: [const { Cell::new(ptr::null_mut()) }; KEPT] }
    }

    fn pop(&self) -> Option<*mut u8> {
        let top = self.length.get().checked_sub(1)?;
        self.length.set(top);
        self.blocks.get(top).map(Cell::get)
    }

    /// Returns whether there was room.
    fn push(&self, block: *mut u8) -> bool {
        let Some(slot) = self.blocks.get(self.length.get()) else { return false };
        slot.set(block);
        self.length.update(|length| length + 1);
        true
    }
}

thread_local! {
    static FREED: [Stack; CLASSES] = const { [const { Stack::new() }; CLASSES] };
}

/// The class whose blocks fit a layout.
#[inline]
fn class_of(layout: Layout) -> Option<usize> {
    let class = (((layout.size() - 1) | (SMALLEST - 1)).ilog2() + 1 - SMALLEST.ilog2()) as usize;
    (class < CLASSES && layout.align() <= SMALLEST).then_some(class)
}

/// The layout of the blocks of a class.
#[inline]
fn layout_of(class: usize) -> Layout {
    Layout::from_size_align(SMALLEST << class, SMALLEST).expect("classes are small")
}

struct Recycler;

// SAFETY: a block is at least as large and as aligned as every layout of its class. It has one
// owner at a time, a caller or a stack, and goes back to mimalloc with the layout it came with.
unsafe impl GlobalAlloc for Recycler {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let class = class_of(layout);
        let freed = class.and_then(|class| FREED.with(|stacks| stacks[class].pop()));
        // SAFETY: no layout is empty.
        freed.unwrap_or_else(|| unsafe { MiMalloc.alloc(class.map_or(layout, layout_of)) })
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let class = class_of(layout);
        if !class.is_some_and(|class| FREED.with(|stacks| stacks[class].push(block))) {
            // SAFETY: `alloc` has asked for this layout.
            unsafe { MiMalloc.dealloc(block, class.map_or(layout, layout_of)) };
        }
    }

    unsafe fn realloc(&self, block: *mut u8, old: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller promises a valid size, and a block of the old layout.
        unsafe {
            let new = Layout::from_size_align_unchecked(size, old.align());
            match (class_of(old), class_of(new)) {
                (None, None) => MiMalloc.realloc(block, old, size),
                (from, to) if from == to => block,
                _ => {
                    let moved = self.alloc(new);
                    if !moved.is_null() {
                        ptr::copy_nonoverlapping(block, moved, old.size().min(size));
                        self.dealloc(block, old);
                    }
                    moved
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_layout_gets_the_smallest_class_that_fits() {
        for size in 1..=SMALLEST << CLASSES {
            let fits = (0..CLASSES).find(|class| layout_of(*class).size() >= size);
            assert_eq!(class_of(Layout::array::<u8>(size).unwrap()), fits, "{size} bytes");
        }
        assert_eq!(class_of(Layout::from_size_align(8, 2 * SMALLEST).unwrap()), None);
    }

    #[test]
    fn bytes_survive_growing_and_shrinking_through_all_classes() {
        let all: Vec<u8> = (0..SMALLEST << CLASSES).map(|at| (at % 251) as u8).collect();
        let mut bytes = Vec::new();
        for byte in &all {
            bytes.push(*byte);
        }
        while !bytes.is_empty() {
            assert!(all.starts_with(&bytes));
            bytes.truncate(bytes.len() * 2 / 3);
            bytes.shrink_to_fit();
        }
    }
}

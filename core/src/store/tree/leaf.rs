//! A leaf: the slots of its items, and the bytes of all items one after the other.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Debug;
use core::ops::Range;

use prefetch_index::prefetch_index;

use crate::store::Pass;
use crate::store::tree::bin::Bin;
use crate::store::tree::page::Page;
use crate::store::tree::search::partition;

/// Bits of the place where an item starts within its leaf.
const START_BITS: u32 = 16;

/// Bytes that a leaf may allocate beyond its need, in each of its two vectors. A leaf that grows or
/// shrinks by little then keeps its memory.
pub(super) const SPARE: usize = 64;

/// Bytes that a processor loads from memory at once.
const CACHE_LINE: usize = 64;
/// Cache lines around the expected place of an item. Most items of usual sizes lie within them.
const PREFETCHED: usize = 7;

/// What a leaf notes about each item: where it starts, and its sort key if the tree has keys.
pub(in crate::store) trait Slot: Copy + Debug {
    /// Whether the tree has keys.
    const HAS_KEY: bool = true;

    /// The slot of an item.
    fn new(key: u64, start: usize) -> Self;
    /// The sort key; 0 if the tree has none.
    fn key(self) -> u64;
    /// Where the item starts.
    fn start(self) -> usize;
    /// The item moves within its leaf.
    fn shift(&mut self, by: isize);
    /// The pages in a bin that have such slots.
    fn pages(bin: &mut Bin) -> &mut Vec<Arc<Page<Self>>>;
}

/// A slot with a sort key.
pub(in crate::store) trait Sorted: Slot {
    /// Bits of the key.
    const KEY_BITS: u32;
    /// Whether keys are spread evenly, as hashes are.
    const EVEN: bool;
}

/// The slot of a tree without keys.
#[derive(Clone, Copy, Debug)]
pub(in crate::store) struct Unkeyed(u16);

impl Slot for Unkeyed {
    const HAS_KEY: bool = false;

    fn new(_: u64, start: usize) -> Self {
        Self(start as u16)
    }

    fn key(self) -> u64 {
        0
    }

    fn start(self) -> usize {
        self.0.into()
    }

    fn shift(&mut self, by: isize) {
        self.0 = self.0.wrapping_add_signed(by as i16);
    }

    fn pages(bin: &mut Bin) -> &mut Vec<Arc<Page<Self>>> {
        &mut bin.unkeyed
    }
}

impl Sorted for Unkeyed {
    const KEY_BITS: u32 = 0;
    const EVEN: bool = false;
}

/// The slot of a tree with keys: the key in the upper 48 bits, the start in the lower 16.
#[derive(Clone, Copy, Debug)]
pub(in crate::store) struct Keyed(u64);

impl Slot for Keyed {
    fn new(key: u64, start: usize) -> Self {
        Self(key << START_BITS | u64::from(start as u16))
    }

    fn key(self) -> u64 {
        self.0 >> START_BITS
    }

    fn start(self) -> usize {
        usize::from(self.0 as u16)
    }

    fn shift(&mut self, by: isize) {
        self.0 = self.0.wrapping_add_signed(by as i64);
    }

    fn pages(bin: &mut Bin) -> &mut Vec<Arc<Page<Self>>> {
        &mut bin.keyed
    }
}

impl Sorted for Keyed {
    const KEY_BITS: u32 = 48;
    const EVEN: bool = false;
}

/// The slot of a tree that is sorted by hashes. Equal keys of 32 bits are rare even among millions
/// of items, and a shorter slot saves memory.
#[derive(Clone, Copy, Debug)]
#[repr(C, packed(2))]
pub(in crate::store) struct Hashed {
    key: u32,
    start: u16,
}

impl Slot for Hashed {
    fn new(key: u64, start: usize) -> Self {
        Self { key: key as u32, start: start as u16 }
    }

    fn key(self) -> u64 {
        self.key.into()
    }

    fn start(self) -> usize {
        self.start.into()
    }

    fn shift(&mut self, by: isize) {
        self.start = self.start.wrapping_add_signed(by as i16);
    }

    fn pages(bin: &mut Bin) -> &mut Vec<Arc<Page<Self>>> {
        &mut bin.hashed
    }
}

impl Sorted for Hashed {
    const KEY_BITS: u32 = 32;
    const EVEN: bool = true;
}

/// The items of one page.
#[derive(Debug)]
pub(in crate::store) struct Leaf<S> {
    /// Empty while the leaf is uniform.
    slots: Vec<S>,
    bytes: Vec<u8>,
    uniform: Option<Uniform>,
}

/// Items without keys need no slots while all have one length, as ids often do.
#[derive(Clone, Copy, Debug)]
struct Uniform {
    count: u16,
    /// Bytes of each item.
    width: u16,
}

/// A leaf is cloned in order to be changed, so the clone keeps the spare room.
impl<S: Clone> Clone for Leaf<S> {
    fn clone(&self) -> Self {
        let mut slots = Vec::with_capacity(self.slots.capacity());
        let mut bytes = Vec::with_capacity(self.bytes.capacity());
        slots.extend_from_slice(&self.slots);
        bytes.extend_from_slice(&self.bytes);
        Self { slots, bytes, uniform: self.uniform }
    }
}

impl<S: Slot> Leaf<S> {
    pub(super) fn empty() -> Self {
        Self { slots: Vec::new(), bytes: Vec::new(), uniform: None }
    }

    /// A leaf with one item.
    pub(super) fn one(key: u64, item: &[u8]) -> Self {
        let width = u16::try_from(item.len()).ok().filter(|_| !S::HAS_KEY);
        let uniform = width.map(|width| Uniform { count: 0, width });
        let mut leaf = Self { slots: Vec::new(), bytes: item.to_vec(), uniform };
        leaf.insert_slot(0, S::new(key, 0));
        leaf
    }

    pub(super) fn len(&self) -> usize {
        self.uniform().map_or(self.slots.len(), |uniform| uniform.count.into())
    }

    /// Bytes of the items.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn defragment(&mut self, pass: &mut Pass) {
        pass.move_vec(&mut self.slots);
        pass.move_vec(&mut self.bytes);
    }

    /// Bytes of memory, without the page itself.
    pub(super) fn memory(&self) -> usize {
        self.slots.capacity() * size_of::<S>() + self.bytes.capacity()
    }

    /// Bytes that the items use in a leaf with slots.
    pub(super) fn weight(&self) -> usize {
        self.len() * size_of::<S>() + self.bytes.len()
    }

    /// Whether the only item is too long to share a leaf.
    pub(super) fn is_alone(&self, headroom: usize) -> bool {
        self.len() == 1 && is_long::<S>(self.bytes.len(), headroom)
    }

    /// Whether an item of `len` bytes may be in this leaf, if there is room.
    pub(super) fn shares(&self, len: usize, headroom: usize) -> bool {
        !self.is_alone(headroom) && !is_long::<S>(len, headroom)
    }

    /// Whether another item of `len` bytes may be inserted, and there is room.
    pub(super) fn takes(&self, len: usize, headroom: usize) -> bool {
        self.shares(len, headroom) && self.weight() + weight::<S>(len) <= headroom
    }

    pub(super) fn slots(&self) -> &[S] {
        &self.slots
    }

    pub(super) fn key(&self, at: usize) -> u64 {
        if S::HAS_KEY { self.slots[at].key() } else { 0 }
    }

    pub(super) fn item(&self, at: usize) -> &[u8] {
        &self.bytes[self.range(at..at + 1)]
    }

    pub(super) fn item_mut(&mut self, at: usize) -> &mut [u8] {
        let range = self.range(at..at + 1);
        &mut self.bytes[range]
    }

    /// Starts to load the slots around `at` and the bytes around `offset` into the processor's
    /// cache. A search then waits for its slot and its item at the same time.
    pub(super) fn prefetch(&self, at: usize, offset: usize) {
        let near = CACHE_LINE / 2 / size_of::<S>();
        prefetch_index(&self.slots, at.saturating_sub(near));
        prefetch_index(&self.slots, at + near);
        let first = offset.saturating_sub(PREFETCHED / 2 * CACHE_LINE);
        for line in 0..PREFETCHED {
            prefetch_index(&self.bytes, first + line * CACHE_LINE);
        }
    }

    /// Where the bytes of some items are.
    fn range(&self, items: Range<usize>) -> Range<usize> {
        if let Some(Uniform { width, .. }) = self.uniform() {
            return items.start * usize::from(width)..items.end * usize::from(width);
        }
        let start = |at| self.slots.get(at).map_or(self.bytes.len(), |slot: &S| slot.start());
        start(items.start)..start(items.end)
    }

    #[inline(always)]
    pub(super) fn insert(&mut self, at: usize, key: u64, item: &[u8]) {
        let fits = at == 0 || self.key(at - 1) <= key;
        assert!(fits && (at == self.len() || key <= self.key(at)), "keys must stay in order");
        let start = self.range(at..at).start;
        self.prepare_for(item);
        self.insert_slot(at, S::new(key, start));
        self.stretch(start..start, item.len(), at + 1);
        self.bytes[start..start + item.len()].copy_from_slice(item);
    }

    pub(super) fn replace(&mut self, at: usize, item: &[u8]) {
        self.prepare_for(item);
        let old = self.range(at..at + 1);
        let start = old.start;
        self.stretch(old, item.len(), at + 1);
        self.bytes[start..start + item.len()].copy_from_slice(item);
    }

    pub(super) fn remove(&mut self, items: Range<usize>) {
        self.stretch(self.range(items.clone()), 0, items.end);
        if let Some(uniform) = &mut self.uniform {
            uniform.count -= items.len() as u16;
        } else {
            self.slots.drain(items);
            trim(&mut self.slots);
        }
    }

    /// Moves some items to a leaf of their own.
    pub(super) fn cut(&mut self, items: Range<usize>) -> Self {
        let range = self.range(items.clone());
        let moved = self.slots.get(items.clone()).unwrap_or_default().iter();
        let slots = moved.map(|slot| S::new(slot.key(), slot.start() - range.start)).collect();
        let uniform = self.uniform.map(|all| Uniform { count: items.len() as u16, ..all });
        let part = Self { slots, bytes: self.bytes[range].to_vec(), uniform };
        self.remove(items);
        part
    }

    /// Adds the items of another leaf at the end.
    pub(super) fn append(&mut self, other: &Self) {
        grow(&mut self.bytes, other.bytes.len());
        (0..other.len()).for_each(|at| self.insert(self.len(), other.key(at), other.item(at)));
    }

    /// The place that cuts the leaf into halves of about the same weight.
    pub(super) fn middle(&self) -> usize {
        let half = self.weight() / 2;
        let before = |at: usize| at * size_of::<S>() + self.range(at..at).start;
        let above = partition(1..self.len() - 1, |at| before(at) < half);
        if above > 1 && half - before(above - 1) < before(above).abs_diff(half) {
            above - 1
        } else {
            above
        }
    }

    /// A constant in trees with keys, so their searches do not ask.
    fn uniform(&self) -> Option<Uniform> {
        self.uniform.filter(|_| !S::HAS_KEY)
    }

    /// Gives a uniform leaf its slots, if a new item has another length.
    #[inline(always)]
    fn prepare_for(&mut self, item: &[u8]) {
        if self.uniform().is_some_and(|uniform| usize::from(uniform.width) != item.len()) {
            self.slots = (0..self.len()).map(|at| S::new(0, self.range(at..at).start)).collect();
            self.uniform = None;
        }
    }

    #[inline(always)]
    fn insert_slot(&mut self, at: usize, slot: S) {
        if let Some(uniform) = self.uniform.as_mut().filter(|_| !S::HAS_KEY) {
            uniform.count += 1;
        } else {
            grow(&mut self.slots, 1);
            self.slots.insert(at, slot);
        }
    }

    /// Gives the bytes in `old` a length of `len`, and moves the items from `later` on.
    fn stretch(&mut self, old: Range<usize>, len: usize, later: usize) {
        if len == old.len() {
            return;
        }
        let end = self.bytes.len();
        if len > old.len() {
            let more = len - old.len();
            grow(&mut self.bytes, more);
            self.bytes.resize(end + more, 0);
            self.bytes.copy_within(old.end..end, old.end + more);
        } else {
            self.bytes.copy_within(old.end..end, old.start + len);
            self.bytes.truncate(end + len - old.len());
            trim(&mut self.bytes);
        }
        for slot in self.slots.get_mut(later..).unwrap_or_default() {
            slot.shift(len.cast_signed() - old.len().cast_signed());
        }
    }
}

/// Bytes that an item of `len` bytes uses in a leaf.
fn weight<S>(len: usize) -> usize {
    size_of::<S>() + len
}

/// Whether an item of `len` bytes has a leaf of its own: it needs more than half of the headroom.
/// So a leaf that is too full can always be cut into two that are not.
fn is_long<S>(len: usize, headroom: usize) -> bool {
    weight::<S>(len) > headroom / 2
}

/// Makes room for `more` elements, and for little beyond.
fn grow<T>(vec: &mut Vec<T>, more: usize) {
    if vec.capacity() - vec.len() < more {
        vec.reserve_exact(more.max(SPARE / size_of::<T>()));
    }
}

/// Gives memory back that is unlikely to be needed again.
fn trim<T>(vec: &mut Vec<T>) {
    let spare = SPARE / size_of::<T>();
    let unused = vec.capacity() - vec.len();
    if unused > (2 * spare).max(vec.len() / 2) {
        // After a split, the allocator would leave the remaining half in the whole block.
        let mut old = core::mem::replace(vec, Vec::with_capacity(vec.len() + spare));
        vec.append(&mut old);
    } else if unused > 2 * spare {
        vec.shrink_to(vec.len() + spare);
    }
}

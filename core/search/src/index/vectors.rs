//! The [sketches](crate::sketch) of one field, side by side in blocks that a scan reads in order.
//!
//! A vector of a hash is read again from its document if a query needs it in full. One of a JSON
//! document would have to be parsed, so the index has a copy. A short one has only a copy.
//!
//! **Invariant: there are no gaps.** The last vector takes the place of a removed one.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use prefetch_index::prefetch_index;

use crate::index::Id;
use crate::index::matching::Within;
use crate::index::paged::Paged;
use crate::index::sieve::Sieve;
use crate::sketch::{Bounds, Gauge, Target, sketch_of, width_of};
use crate::vector::{Divisor, Shape, Vector};

/// The most bytes of a block. A write copies its block while a query on another thread shares it.
const BLOCK_BYTES: usize = 128 << 10;
/// Up to this size, a distance takes about as long as its bounds.
const SHORT_BYTES: usize = 128;
/// The sketches that are multiplied at a time.
const BATCH: usize = 64;
/// How many chosen sketches are being loaded while one is multiplied, and how many lines of each.
const AHEAD: usize = 8;
const CACHE_LINE: usize = 64;

#[derive(Clone, Debug)]
pub(super) struct Vectors {
    shape: Shape,
    /// The bytes of a sketch, and those of a copy. One of them may be 0.
    width: usize,
    copied: usize,
    /// A block has 2 to the power of this many vectors.
    block_bits: u32,
    len: usize,
    blocks: Arc<Vec<Arc<Block>>>,
    /// By document: the place of its vector.
    places: Paged<Option<u32>>,
}

/// Some vectors, or only one while it moves.
#[derive(Clone, Debug, Default, PartialEq)]
struct Block {
    sketches: Vec<i8>,
    gauges: Vec<Gauge>,
    owners: Vec<Id>,
    /// Of the vectors without a copy.
    divisors: Vec<Divisor>,
    copies: Vec<u8>,
}

/// Where a vector is in full.
#[derive(Clone, Copy, Debug)]
pub(super) enum Whole<'a> {
    /// In its stored form.
    Copied(&'a [u8]),
    InDocument(Divisor),
}

impl Vectors {
    pub(super) fn new(shape: &Shape, is_on_json: bool) -> Self {
        let is_short = shape.stored_bytes() <= SHORT_BYTES;
        let width = if is_short { 0 } else { width_of(shape) };
        let copied = if is_on_json || is_short { shape.stored_bytes() } else { 0 };
        Self {
            shape: shape.clone(),
            width,
            copied,
            block_bits: (BLOCK_BYTES / Block::bytes_each(width, copied)).max(1).ilog2(),
            len: 0,
            blocks: Arc::default(),
            places: Paged::default(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn shape(&self) -> &Shape {
        &self.shape
    }

    pub(super) fn memory(&self) -> usize {
        self.len * Block::bytes_each(self.width, self.copied) + self.places.memory()
    }

    /// The vector of a document, if it has one.
    pub(super) fn whole(&self, id: Id) -> Option<Whole<'_>> {
        let (block, at) = self.find(id)?;
        Some(match self.copied {
            0 => Whole::InDocument(block.divisors[at]),
            bytes => Whole::Copied(&block.copies[at * bytes..][..bytes]),
        })
    }

    /// All that it holds for each document.
    pub(super) fn describe(&self) -> impl Iterator<Item = (Id, String)> {
        self.blocks.iter().flat_map(|block| {
            block.owners.iter().enumerate().map(|(at, id)| {
                let Block { sketches, gauges, divisors, copies, .. } = block.one(at);
                (*id, alloc::format!("{sketches:?} {gauges:?} {divisors:?} {copies:?}"))
            })
        })
    }

    /// The bytes that a scan reads for each vector.
    pub(super) fn scanned_bytes(&self) -> usize {
        if self.width > 0 { self.width } else { self.copied }
    }

    /// Passes the vectors of some documents through a sieve, by their distance from a probe.
    pub(super) fn scan(&self, probe: &Vector, within: Within<'_>, sieve: &mut Sieve<'_>) {
        if self.width == 0 {
            return self.each_batch(within, |block, places| {
                for at in places {
                    let copy = &block.copies[at * self.copied..][..self.copied];
                    let distance = self.shape.distance(&probe.bytes, copy);
                    if distance <= sieve.limit() {
                        sieve.add(block.owners[at], Bounds { min: distance, max: distance });
                    }
                }
            });
        }
        let target = Target::new(&self.shape, probe);
        let mut products = [0; BATCH];
        self.each_batch(within, |block, places| {
            let products = &mut products[..places.len()];
            let sketches = &block.sketches[places.start * self.width..places.end * self.width];
            target.multiply(sketches, products);
            for (at, product) in places.zip(products) {
                if let Some(bounds) = target.bounds(*product, block.gauges[at], sieve.limit()) {
                    sieve.add(block.owners[at], bounds);
                }
            }
        });
    }

    /// Sets or removes the vector of a document.
    pub(super) fn replace(&mut self, id: Id, vector: Option<&Vector>) {
        let Some(vector) = vector else { return self.remove(id) };
        let mut new = Block { owners: [id].into(), ..Block::default() };
        if self.width > 0 {
            let (sketch, gauge) = sketch_of(&self.shape, vector);
            new.sketches = sketch;
            new.gauges.push(gauge);
        }
        if self.copied > 0 {
            new.copies.clone_from(&vector.bytes);
        } else {
            new.divisors.push(vector.divisor);
        }
        match self.find(id) {
            // A block that stays as it is can stay shared.
            Some((block, at)) if block.one(at) == new => {}
            Some(_) => self.put(self.place_of(id).expect("it was found"), &new),
            None => {
                self.len += 1;
                self.put(self.len - 1, &new);
            }
        }
    }

    /// Visits the places of some documents, up to [`BATCH`] adjacent ones at a time.
    fn each_batch(&self, within: Within<'_>, mut visit: impl FnMut(&Block, Range<usize>)) {
        let Some(ids) = within else {
            for block in self.blocks.iter() {
                let len = block.owners.len();
                (0..len).step_by(BATCH).for_each(|at| visit(block, at..len.min(at + BATCH)));
            }
            return;
        };
        // The processor cannot guess which sketches come next.
        let mut later = ids.iter().skip(AHEAD).filter_map(|id| self.find(*id));
        for (block, at) in ids.iter().filter_map(|id| self.find(*id)) {
            if let Some((block, at)) = later.next().filter(|_| self.width > 0) {
                prefetch_index(&block.gauges, at);
                for byte in (0..self.width).step_by(CACHE_LINE).take(AHEAD) {
                    prefetch_index(&block.sketches, at * self.width + byte);
                }
            }
            visit(block, at..at + 1);
        }
    }

    fn remove(&mut self, id: Id) {
        let Some(place) = self.place_of(id) else { return };
        self.places.replace(id, None);
        self.len -= 1;
        let blocks = Arc::make_mut(&mut self.blocks);
        let moved = Arc::make_mut(blocks.last_mut().expect("it has a vector")).pop();
        blocks.pop_if(|last| last.owners.is_empty());
        if place < self.len {
            self.put(place, &moved);
        }
    }

    /// Writes one vector over another, or behind the last.
    fn put(&mut self, place: usize, one: &Block) {
        let (number, at) = self.split(place);
        let blocks = Arc::make_mut(&mut self.blocks);
        if number == blocks.len() {
            blocks.push(Arc::default());
        }
        Arc::make_mut(&mut blocks[number]).put(at, one);
        self.places.replace(one.owners[0], Some(place as u32));
    }

    fn place_of(&self, id: Id) -> Option<usize> {
        Some((*self.places.get(id)?)? as usize)
    }

    fn find(&self, id: Id) -> Option<(&Block, usize)> {
        let (number, at) = self.split(self.place_of(id)?);
        Some((&self.blocks[number], at))
    }

    /// The number of a block, and the place within it.
    fn split(&self, place: usize) -> (usize, usize) {
        (place >> self.block_bits, place & ((1 << self.block_bits) - 1))
    }
}

impl Block {
    /// The bytes for a vector with a sketch and a copy of these sizes.
    fn bytes_each(width: usize, copied: usize) -> usize {
        let sketch = if width > 0 { width + size_of::<Gauge>() } else { 0 };
        let whole = if copied > 0 { copied } else { size_of::<Divisor>() };
        size_of::<Id>() + sketch + whole
    }

    fn one(&self, at: usize) -> Self {
        fn part<T: Copy>(all: &[T], at: usize, count: usize) -> Vec<T> {
            let each = all.len() / count;
            all[at * each..][..each].into()
        }
        let count = self.owners.len();
        Self {
            sketches: part(&self.sketches, at, count),
            gauges: part(&self.gauges, at, count),
            owners: part(&self.owners, at, count),
            divisors: part(&self.divisors, at, count),
            copies: part(&self.copies, at, count),
        }
    }

    fn pop(&mut self) -> Self {
        let left = self.owners.len() - 1;
        let last = self.one(left);
        self.sketches.truncate(left * last.sketches.len());
        self.gauges.truncate(left * last.gauges.len());
        self.owners.truncate(left);
        self.divisors.truncate(left * last.divisors.len());
        self.copies.truncate(left * last.copies.len());
        last
    }

    fn put(&mut self, at: usize, one: &Self) {
        fn put<T: Copy>(all: &mut Vec<T>, at: usize, part: &[T]) {
            if at * part.len() < all.len() {
                return all[at * part.len()..][..part.len()].copy_from_slice(part);
            }
            // It doubles, but not beyond the size of a full block.
            all.reserve_exact((at + 1).next_power_of_two() * part.len() - all.len());
            all.extend_from_slice(part);
        }
        put(&mut self.sketches, at, &one.sketches);
        put(&mut self.gauges, at, &one.gauges);
        put(&mut self.owners, at, &one.owners);
        put(&mut self.divisors, at, &one.divisors);
        put(&mut self.copies, at, &one.copies);
    }
}

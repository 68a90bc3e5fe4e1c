//! The contents of a table: an array, and a hash part that keeps its keys in order of arrival.
//!
//! The array grows and shrinks when Lua's does. So `#` finds the same border as in Redis in most
//! tables with holes, although the language allows any.

use alloc::{boxed::Box, vec, vec::Vec};

use crate::cost::{ENTRY_BYTES, SLOT_BYTES, TABLE_BYTES};
use crate::value::{Str, Table, Value};

/// A hash part of up to this size has no buckets and is searched from the start.
const SMALL: usize = 8;
/// The end of a chain.
const NO_ENTRY: u32 = u32::MAX;
/// Integer keys above 2 to this power stay in the hash part.
const ARRAY_BITS: usize = 26;

#[derive(Clone, Default)]
pub(crate) struct Contents {
    /// The values of the keys from 1. Some may be `nil`.
    pub(crate) array: Vec<Value>,
    /// A removed key stays with the value `nil` until the next rehash, so `next` can go on from it.
    pub(super) entries: Vec<Entry>,
    /// The newest entry of each chain.
    buckets: Box<[u32]>,
    /// The number of entries that fit: 0 or a power of two.
    headroom: u32,
    pub(crate) metatable: Option<Table>,
    pub(crate) is_frozen: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) key: Value,
    pub(super) value: Value,
    next: u32,
}

impl Contents {
    pub(crate) fn new(array: Vec<Value>, fields: usize) -> Self {
        let mut contents = Self { array, ..Self::default() };
        if fields > 0 {
            contents.clear_hash_part(fields);
        }
        contents
    }

    /// A copy that can take more keys without moving.
    pub(super) fn copy(&self) -> Self {
        let mut entries = Vec::with_capacity(self.headroom as usize);
        entries.extend_from_slice(&self.entries);
        Self { entries, array: self.array.clone(), buckets: self.buckets.clone(), ..*self }
    }

    pub(super) fn memory(&self) -> u64 {
        TABLE_BYTES + SLOT_BYTES * self.array.len() as u64 + ENTRY_BYTES * self.headroom as u64
    }

    /// The place of `key` in the array.
    #[inline]
    pub(super) fn array_index(&self, key: Value) -> Option<usize> {
        integer_key(key).map(|key| key.wrapping_sub(1)).filter(|&index| index < self.array.len())
    }

    /// The entry that `is_key` accepts among those that could hold `key`, and how many it tried.
    #[inline]
    pub(super) fn find(&self, key: Value, is_key: impl Fn(Value) -> bool) -> (Option<usize>, u64) {
        if self.buckets.is_empty() {
            return (self.entries.iter().position(|entry| is_key(entry.key)), 0);
        }
        let (mut at, mut probes) = (self.buckets[self.bucket(key)] as usize, 0);
        while let Some(entry) = self.entries.get(at) {
            if is_key(entry.key) {
                return (Some(at), probes);
            }
            (at, probes) = (entry.next as usize, probes + 1);
        }
        (None, probes)
    }

    pub(super) fn is_full(&self) -> bool {
        self.entries.len() == self.headroom as usize
    }

    /// Adds a key that the table lacks. The key must have a place in the array or in the hash part.
    pub(crate) fn add(&mut self, key: Value, value: Value) {
        if let Some(index) = self.array_index(key) {
            self.array[index] = value;
            return;
        }
        assert!(!self.is_full(), "the caller makes room");
        let mut next = NO_ENTRY;
        if !self.buckets.is_empty() {
            let bucket = self.bucket(key);
            next = core::mem::replace(&mut self.buckets[bucket], self.entries.len() as u32);
        }
        self.entries.push(Entry { key, value, next });
    }

    /// Makes room for `key`. The array gets the largest size that is more than half in use.
    pub(super) fn rehash(&mut self, key: Value) {
        let live = self.entries.iter().filter(|entry| !entry.value.is_nil());
        let items = self.array.iter().enumerate().filter(|(_, value)| !value.is_nil());
        let others = live.clone().map(|entry| entry.key).chain([key]).map(integer_key);
        // `counts[bits]` is the number of keys above 2^(bits - 1) and up to 2^bits.
        let (mut counts, mut total) = ([0; ARRAY_BITS + 1], 0);
        for key in items.map(|(index, _)| Some(index + 1)).chain(others) {
            total += 1;
            if let Some(key) = key.filter(|key| (1..=1 << ARRAY_BITS).contains(key)) {
                counts[key.next_power_of_two().trailing_zeros() as usize] += 1;
            }
        }
        let (mut size, mut in_array, mut below) = (0, 0, 0);
        for (bits, count) in counts.iter().enumerate().take_while(|(bits, _)| 1 << bits < 2 * total)
        {
            below += count;
            if 2 * below > 1 << bits {
                (size, in_array) = (1 << bits, below);
            }
        }
        let mut fields = total - in_array;
        if fields > 0 && live.count() < self.entries.len() {
            // Keys come and go here. Without spare room, each new key would cost a rehash.
            fields += fields / 2 + size / 16;
        }
        self.resize(size, fields);
    }

    /// Lengthens the array to at least `size`.
    pub(super) fn grow_array(&mut self, size: usize) {
        if size > self.array.len() {
            self.resize(size, self.headroom as usize);
        }
    }

    fn resize(&mut self, size: usize, fields: usize) {
        let entries = core::mem::take(&mut self.entries);
        self.clear_hash_part(fields);
        if size < self.array.len() {
            let cut = self.array.split_off(size);
            self.array.shrink_to_fit();
            for (index, value) in cut.into_iter().enumerate().filter(|(_, value)| !value.is_nil()) {
                self.add((size + index + 1).into(), value);
            }
        }
        self.array.resize(size, Value::NIL);
        for entry in entries.into_iter().filter(|entry| !entry.value.is_nil()) {
            self.add(entry.key, entry.value);
        }
    }

    fn clear_hash_part(&mut self, fields: usize) {
        let headroom = if fields == 0 { 0 } else { fields.next_power_of_two() };
        self.headroom = headroom as u32;
        self.entries = Vec::with_capacity(headroom);
        self.buckets = vec![NO_ENTRY; if headroom > SMALL { headroom } else { 0 }].into();
    }

    /// The first pair at or after `position`, which counts the array and then the entries.
    #[inline]
    pub(super) fn pair_from(&self, position: usize) -> Option<(usize, Value, Value)> {
        let size = self.array.len();
        if let Some(index) = (position..size).find(|&index| !self.array[index].is_nil()) {
            return Some((index, (index + 1).into(), self.array[index]));
        }
        let mut entries = self.entries.iter().enumerate().skip(position.saturating_sub(size));
        let (index, entry) = entries.find(|(_, entry)| !entry.value.is_nil())?;
        Some((size + index, entry.key, entry.value))
    }

    /// The end of the positions of `pair_from`.
    pub(crate) fn positions(&self) -> usize {
        self.array.len() + self.entries.len()
    }

    #[inline]
    fn bucket(&self, key: Value) -> usize {
        let mixed = || {
            // 0 and -0 are one key.
            let bits = if key.float() == 0.0 { 0 } else { key.bits() };
            ((bits ^ bits >> 32).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 40) as u32
        };
        key.as_string().map_or_else(mixed, Str::hash) as usize & (self.buckets.len() - 1)
    }
}

#[inline]
fn integer_key(key: Value) -> Option<usize> {
    let integer = key.float() as u32;
    (integer as f64 == key.float()).then_some(integer as usize)
}

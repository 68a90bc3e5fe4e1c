//! The changes of one write to a bitmap. They reach the store together, or not at all.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

use crate::command::run::{Keys, Stop};
use crate::command::texts;
use crate::command::types::bitmaps::{bits_behind, bytes_of, mask, read_bits};
use crate::command::types::substrings::LONGEST;
use crate::store::{EventClass, Text, Value};

/// To hash one block anew takes as long as to visit this many items.
const BLOCK_STEPS: usize = 4;
/// A change also hashes the list of blocks: one step for this many bytes of the string.
const LISTED_BYTES: usize = 8 << 20;

/// A string, and the bytes that a write has changed so far.
#[derive(Debug)]
pub(super) struct Overlay<'s> {
    /// `None` if the key is missing.
    old: Option<Text<'s>>,
    /// The length after the write.
    len: usize,
    changed: BTreeMap<usize, u8>,
    /// Whether the write counts as a change for subscribers.
    has_event: bool,
}

/// What remains to be stored of a [`Overlay`].
#[derive(Debug)]
pub(super) struct Changes {
    is_new: bool,
    has_event: bool,
    /// Contiguous bytes, each after their place.
    parts: Vec<(usize, Vec<u8>)>,
}

impl<'s> Overlay<'s> {
    /// Begins a write that makes the string at least `bits` long.
    pub(super) fn begin(keys: &'s Keys<'_>, name: &[u8], bits: u64) -> Result<Self, Stop<'static>> {
        let old = keys.get(name).map(Value::text).transpose()?;
        let old_len = old.map_or(0, Text::len);
        let min = bits.div_ceil(8) as usize;
        if min > LONGEST {
            return Err(texts::TOO_LONG.into());
        }
        let changed = (min > old_len).then(|| (min - 1, 0)).into_iter().collect();
        Ok(Self { old, len: old_len.max(min), changed, has_event: false })
    }

    /// The number in up to 64 bits.
    pub(super) fn read(&self, bits: Range<u64>) -> u64 {
        read_bits(bits, |at| self.byte(at))
    }

    /// Sets up to 64 bits to the lowest bits of a number.
    pub(super) fn write(&mut self, bits: Range<u64>, number: u64) {
        let shift = bits_behind(&bits);
        let mut covered = mask(&bits) << shift;
        let mut new = u128::from(number) << shift;
        for at in bytes_of(&bits).rev() {
            let old = self.byte(at);
            let byte = old & !(covered as u8) | (new & covered) as u8;
            if byte != old {
                self.changed.insert(at, byte);
            }
            covered >>= 8;
            new >>= 8;
        }
        self.has_event = !self.changed.is_empty();
    }

    /// Claims the time and the memory for the changes. Zeros cost only the last block, and a place
    /// in the list for each other one.
    pub(super) fn finish(self, keys: &Keys<'_>) -> Result<Changes, Stop<'static>> {
        let mut parts: Vec<(usize, Vec<u8>)> = Vec::new();
        for (at, byte) in self.changed {
            match parts.last_mut() {
                Some((start, part)) if *start + part.len() == at => part.push(byte),
                _ => parts.push((at, vec![byte])),
            }
        }
        if self.len > Text::MAX_WHOLE {
            keys.afford(parts.len() * BLOCK_STEPS + self.len / LISTED_BYTES)?;
        }
        let added = self.len - self.old.map_or(0, Text::len);
        keys.budget.claim(added.min(Text::MAX_WHOLE) + added / Text::MAX_WHOLE * 8)?;
        Ok(Changes { is_new: self.old.is_none(), has_event: self.has_event, parts })
    }

    fn byte(&self, at: usize) -> u8 {
        let old = || self.old.map_or(0, |text| text.byte(at));
        self.changed.get(&at).copied().unwrap_or_else(old)
    }
}

impl Changes {
    /// Changes the key, which keeps its deadline.
    pub(super) fn store(self, keys: &mut Keys<'_>, name: &[u8]) {
        if self.parts.is_empty() {
            return;
        }
        if self.is_new {
            keys.create(name);
        }
        let key = keys.key(name);
        keys.touch(key);
        if self.has_event {
            keys.note(EventClass::String, keys.spec.event, key);
        }
        keys.store.splice_sparse(key, &self.parts, keys.applying.version);
    }
}

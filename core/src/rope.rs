//! Byte strings whose long parts are shared.
//!
//! To fill a megabyte of new memory takes about a millisecond. So a large value passes from one
//! message or entry to the next by reference, and is copied only piece by piece.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

pub(crate) use ::bytes::Bytes;

use crate::bytes::{patch_u32, put_bytes, put_u32};

/// Shorter parts are cheaper to copy than to share.
const MIN_SHARED: usize = 256;
/// A shorter tail stays in one piece of memory with what follows, which spares its reader a copy.
const LONG_TAIL: usize = 512 << 10;

/// A byte string in parts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rope {
    /// None of them is empty.
    shared: VecDeque<Bytes>,
    shared_len: usize,
    /// The bytes behind them.
    tail: Vec<u8>,
}

impl Rope {
    pub(crate) fn len(&self) -> usize {
        self.shared_len + self.tail.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn clear(&mut self) {
        self.shared.clear();
        self.shared_len = 0;
        self.tail.clear();
    }

    /// Its end, to which encoders append.
    pub(crate) fn tail(&mut self) -> &mut Vec<u8> {
        &mut self.tail
    }

    pub(crate) fn push(&mut self, part: Bytes) {
        if part.len() < MIN_SHARED {
            return self.tail.extend_from_slice(&part);
        }
        self.share_tail();
        self.shared_len += part.len();
        self.shared.push_back(part);
    }

    /// Lets later ranges and clones share its tail, if that is long.
    pub(crate) fn share_long_tail(&mut self) {
        if self.tail.len() >= LONG_TAIL {
            self.share_tail();
        }
    }

    pub(crate) fn append(&mut self, other: &Self) {
        self.append_range(other, 0..other.len());
    }

    pub(crate) fn append_range(&mut self, other: &Self, range: Range<usize>) {
        assert!(range.end <= other.len(), "the range lies within the rope");
        let within = |start: usize, len: usize| {
            range.start.saturating_sub(start).min(len)..range.end.saturating_sub(start).min(len)
        };
        // Most ranges are near the end.
        let mut first = other.shared.len();
        let mut start = other.shared_len;
        while start > range.start {
            first -= 1;
            start -= other.shared[first].len();
        }
        for part in other.shared.range(first..) {
            self.push(part.slice(within(start, part.len())));
            start += part.len();
        }
        self.tail.extend_from_slice(&other.tail[within(start, other.tail.len())]);
    }

    pub(crate) fn slice(&self, range: Range<usize>) -> Self {
        let mut slice = Self::default();
        slice.append_range(self, range);
        slice
    }

    /// Its tail ends with an empty string of [`put_bytes`]. Gives that string its content.
    pub(crate) fn fill(&mut self, content: &Self) {
        announce(&mut self.tail, content.len());
        self.append(content);
    }

    /// Removes its first contiguous bytes, at most `max`.
    pub(crate) fn pop_front(&mut self, max: usize) -> Bytes {
        self.share_tail();
        let Some(first) = self.shared.front_mut() else { return Bytes::new() };
        let front = first.split_to(max.min(first.len()));
        self.shared.pop_front_if(|first| first.is_empty());
        self.shared_len -= front.len();
        front
    }

    pub(crate) fn parts(&self) -> impl Iterator<Item = &[u8]> {
        self.shared.iter().map(|part| &part[..]).chain([&self.tail[..]])
    }

    /// Its bytes, if they are one shared part.
    pub(crate) fn whole(&self) -> Option<&Bytes> {
        self.shared.front().filter(|first| first.len() == self.len())
    }

    pub(crate) fn copy_to(&self, buffer: &mut Vec<u8>) {
        buffer.reserve(self.len());
        self.parts().for_each(|part| buffer.extend_from_slice(part));
    }

    pub(crate) fn to_vec(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.copy_to(&mut bytes);
        bytes
    }

    fn share_tail(&mut self) {
        if !self.tail.is_empty() {
            self.shared_len += self.tail.len();
            self.shared.push_back(core::mem::take(&mut self.tail).into());
        }
    }
}

impl From<Bytes> for Rope {
    fn from(bytes: Bytes) -> Self {
        let mut rope = Self::default();
        rope.push(bytes);
        rope
    }
}

impl From<Arc<Vec<u8>>> for Rope {
    fn from(bytes: Arc<Vec<u8>>) -> Self {
        struct Owner(Arc<Vec<u8>>);
        impl AsRef<[u8]> for Owner {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }
        Bytes::from_owner(Owner(bytes)).into()
    }
}

/// A buffer ends with an empty string of [`put_bytes`]. Lets `len` further bytes be its content.
pub(crate) fn announce(buffer: &mut [u8], len: usize) {
    assert!(buffer.ends_with(&[0; 4]), "the last field is an empty string");
    let len = u32::try_from(len).expect("strings are shorter than 4 GiB");
    patch_u32(buffer, buffer.len() - 4, len);
}

/// The last field of a message, which may be too long to copy within a turn.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Payload<'a> {
    Borrowed(&'a [u8]),
    Shared(&'a Rope),
}

impl Payload<'_> {
    pub(crate) const EMPTY: Self = Self::Borrowed(&[]);

    pub(crate) fn len(self) -> usize {
        match self {
            Self::Borrowed(bytes) => bytes.len(),
            Self::Shared(rope) => rope.len(),
        }
    }

    /// Appends it as [`put_bytes`] does.
    pub(crate) fn put(self, buffer: &mut Vec<u8>) {
        match self {
            Self::Borrowed(bytes) => put_bytes(buffer, bytes),
            Self::Shared(rope) => {
                put_u32(buffer, rope.len() as u32);
                rope.copy_to(buffer);
            }
        }
    }

    /// Whether it is shared, but [`Payload::to_bytes`] has to copy it all the same.
    pub(crate) fn is_scattered(self) -> bool {
        matches!(self, Self::Shared(rope) if rope.whole().is_none())
    }

    pub(crate) fn to_bytes(self) -> Bytes {
        match self {
            Self::Borrowed(bytes) => Bytes::copy_from_slice(bytes),
            Self::Shared(rope) => rope.whole().cloned().unwrap_or_else(|| rope.to_vec().into()),
        }
    }
}

impl PartialEq for Payload<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.to_bytes() == other.to_bytes()
    }
}

impl Eq for Payload<'_> {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rope_has_the_bytes_of_its_parts_however_it_is_cut() {
        let all: Bytes = (0..251_u8).cycle().take(1_300).collect();
        let mut rope = Rope::default();
        for part in [0..10, 10..400, 400..700, 700..720, 720..1_290, 1_290..1_300] {
            rope.push(all.slice(part));
        }
        for start in (0..=all.len()).step_by(10) {
            for end in (start..=all.len()).step_by(10) {
                assert_eq!(rope.slice(start..end).to_vec(), all[start..end]);
            }
        }
        let fronts = core::iter::from_fn(|| (!rope.is_empty()).then(|| rope.pop_front(99)));
        assert_eq!(fronts.collect::<Vec<_>>().concat(), all);
    }
}

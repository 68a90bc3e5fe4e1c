//! Many words in one buffer. A `Vec` for each would take ten times the memory of short ones.

use driftless_core::bytes::{Reader, put_short};

/// A sequence of elements that have `WORDS` words each.
#[derive(Debug, Default)]
pub(super) struct Packed<const WORDS: usize> {
    bytes: Vec<u8>,
    len: usize,
}

/// Elements whose first words differ.
#[derive(Debug)]
pub(super) struct Distinct<const WORDS: usize> {
    bytes: Vec<u8>,
    offsets: Vec<usize>,
}

impl<const WORDS: usize> Packed<WORDS> {
    pub(super) fn push(&mut self, element: &[impl AsRef<[u8]>; WORDS]) {
        for word in element {
            put_short(&mut self.bytes, word.as_ref());
        }
        self.len += 1;
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = [&[u8]; WORDS]> {
        let mut rest = Reader::new(&self.bytes);
        (0..self.len).map(move |_| take(&mut rest))
    }

    /// Keeps one element for each first word.
    pub(super) fn distinct(self) -> Distinct<WORDS> {
        let mut rest = Reader::new(&self.bytes);
        let mut offsets = Vec::with_capacity(self.len);
        while !rest.is_empty() {
            offsets.push(self.bytes.len() - rest.len());
            take::<WORDS>(&mut rest);
        }
        let first_word = |at: usize| take::<1>(&mut Reader::new(&self.bytes[at..]));
        offsets.sort_unstable_by_key(|at| first_word(*at));
        offsets.dedup_by_key(|at| first_word(*at));
        Distinct { bytes: self.bytes, offsets }
    }
}

impl<const WORDS: usize> Distinct<WORDS> {
    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = [&[u8]; WORDS]> {
        self.offsets.iter().map(|at| take(&mut Reader::new(&self.bytes[*at..])))
    }
}

fn take<'a, const WORDS: usize>(rest: &mut Reader<'a>) -> [&'a [u8]; WORDS] {
    std::array::from_fn(|_| rest.short().expect("only whole elements are pushed"))
}

//! A queue of bytes in pieces, so that it never moves them and holds little more than their length.

use std::collections::VecDeque;

/// Bytes in pieces of at most `MOST` bytes, except those that were added whole.
#[derive(Debug, Default)]
pub(super) struct Pieces<const MOST: usize> {
    queue: VecDeque<Vec<u8>>,
    len: usize,
}

impl<const MOST: usize> Pieces<MOST> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Adds a copy of bytes. Few of them join the last piece.
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.len += bytes.len();
        match self.queue.back_mut() {
            Some(last) if last.len() + bytes.len() <= MOST => {
                last.reserve_exact((last.len() + bytes.len()).next_power_of_two() - last.len());
                last.extend_from_slice(bytes);
            }
            _ => self.queue.extend(bytes.chunks(MOST).map(<[u8]>::to_vec)),
        }
    }

    /// Adds a buffer without a copy.
    pub(super) fn push_whole(&mut self, bytes: Vec<u8>) {
        self.len += bytes.len();
        self.queue.push_back(bytes);
    }

    pub(super) fn first(&self) -> Option<&[u8]> {
        self.queue.front().map(Vec::as_slice)
    }

    pub(super) fn pop(&mut self) -> Option<Vec<u8>> {
        let piece = self.queue.pop_front()?;
        self.len -= piece.len();
        if self.is_empty() {
            self.queue = VecDeque::new();
        }
        Some(piece)
    }
}

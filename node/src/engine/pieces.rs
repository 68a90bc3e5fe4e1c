//! A queue of bytes in pieces, so that it never moves them and holds little more than their length.

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::Arc;

/// Bytes in pieces of at most `MOST` bytes, except those that were added whole or are shared.
#[derive(Debug, Default)]
pub(super) struct Pieces<const MOST: usize> {
    queue: VecDeque<Piece>,
    len: usize,
    /// The part of `len` that is shared.
    shared: usize,
}

#[derive(Debug)]
pub(super) enum Piece {
    Own(Vec<u8>),
    /// Other queues may have the same bytes.
    Shared(Arc<Vec<u8>>),
}

impl<const MOST: usize> Pieces<MOST> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The bytes that are not shared.
    pub(super) fn own_len(&self) -> usize {
        self.len - self.shared
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Adds a copy of bytes. Few of them join the last piece.
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.len += bytes.len();
        match self.queue.back_mut() {
            Some(Piece::Own(last)) if last.len() + bytes.len() <= MOST => {
                last.reserve_exact((last.len() + bytes.len()).next_power_of_two() - last.len());
                last.extend_from_slice(bytes);
            }
            _ => self.queue.extend(bytes.chunks(MOST).map(|chunk| Piece::Own(chunk.to_vec()))),
        }
    }

    /// Adds a piece without a copy.
    pub(super) fn push_whole(&mut self, piece: Piece) {
        self.len += piece.len();
        self.shared += if piece.is_shared() { piece.len() } else { 0 };
        self.queue.push_back(piece);
    }

    /// Adds the pieces of `other`. Only short ones are copied, to join those before them.
    pub(super) fn append(&mut self, other: Self) {
        if self.is_empty() {
            *self = other;
            return;
        }
        for piece in other.queue {
            match piece {
                Piece::Own(bytes) if bytes.len() < MOST / 16 => self.push(&bytes),
                piece => self.push_whole(piece),
            }
        }
    }

    /// The next bytes to send, behind the first `sent` ones. Short pieces are copied into `joined`,
    /// so that each does not cost a system call.
    pub(super) fn next<'p>(&'p self, sent: usize, joined: &'p mut Vec<u8>) -> Option<&'p [u8]> {
        let first = &self.queue.front()?[sent..];
        if first.len() >= MOST / 4 || self.queue.len() == 1 {
            return Some(first);
        }
        joined.clear();
        joined.reserve_exact(MOST.min(self.len - sent));
        joined.extend_from_slice(first);
        for piece in self.queue.iter().skip(1) {
            joined.extend_from_slice(&piece[..piece.len().min(MOST - joined.len())]);
            if joined.len() == MOST {
                break;
            }
        }
        Some(joined)
    }

    /// Takes the first piece, if it has at most `most` bytes.
    pub(super) fn pop_within(&mut self, most: usize) -> Option<Piece> {
        let piece = self.queue.pop_front_if(|piece| piece.len() <= most)?;
        self.len -= piece.len();
        self.shared -= if piece.is_shared() { piece.len() } else { 0 };
        if self.is_empty() {
            self.queue = VecDeque::new();
        }
        Some(piece)
    }
}

impl Piece {
    pub(super) fn is_shared(&self) -> bool {
        matches!(self, Self::Shared(_))
    }
}

impl Deref for Piece {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Own(bytes) => bytes,
            Self::Shared(bytes) => bytes,
        }
    }
}

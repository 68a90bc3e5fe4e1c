//! A queue of bytes in chunks, so that it never moves them and holds little more than their length.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::ops::Deref;
use std::sync::Arc;

/// The chunks that one system call sends, at most.
const SLICES_MAX: usize = 128;

/// Bytes in chunks of at most `MAX` bytes, except those that were added whole or are shared.
#[derive(Debug, Default)]
pub(super) struct ByteQueue<const MAX: usize> {
    queue: VecDeque<Chunk>,
    len: usize,
    /// The part of `len` that is shared.
    shared: usize,
}

#[derive(Debug)]
pub(super) enum Chunk {
    Own(Vec<u8>),
    /// Other queues may have the same bytes.
    Shared(Arc<Vec<u8>>),
}

impl<const MAX: usize> ByteQueue<MAX> {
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

    /// Adds a copy of bytes. Few of them join the last chunk.
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.len += bytes.len();
        match self.queue.back_mut() {
            Some(Chunk::Own(last)) if last.len() + bytes.len() <= MAX => {
                last.reserve_exact((last.len() + bytes.len()).next_power_of_two() - last.len());
                last.extend_from_slice(bytes);
            }
            _ => self.queue.extend(bytes.chunks(MAX).map(|chunk| Chunk::Own(chunk.to_vec()))),
        }
    }

    /// Adds a chunk without a copy.
    pub(super) fn push_whole(&mut self, chunk: Chunk) {
        self.len += chunk.len();
        self.shared += if chunk.is_shared() { chunk.len() } else { 0 };
        self.queue.push_back(chunk);
    }

    /// Adds the chunks of `other`. Only short ones are copied, to join those before them.
    pub(super) fn append(&mut self, other: Self) {
        if self.is_empty() {
            *self = other;
            return;
        }
        for chunk in other.queue {
            match chunk {
                Chunk::Own(bytes) if bytes.len() < MAX / 16 => self.push(&bytes),
                chunk => self.push_whole(chunk),
            }
        }
    }

    /// At most `max` bytes behind the first `sent` ones, for one system call.
    pub(super) fn slices(&self, mut sent: usize, mut max: usize) -> Vec<IoSlice<'_>> {
        let slices = self.queue.iter().take(SLICES_MAX).map_while(|chunk| {
            let unsent = &chunk[std::mem::take(&mut sent)..];
            let slice = (max > 0).then(|| &unsent[..unsent.len().min(max)])?;
            max -= slice.len();
            Some(IoSlice::new(slice))
        });
        slices.collect()
    }

    /// Takes the first chunk, if it has at most `max` bytes.
    pub(super) fn pop_within(&mut self, max: usize) -> Option<Chunk> {
        let chunk = self.queue.pop_front_if(|chunk| chunk.len() <= max)?;
        self.len -= chunk.len();
        self.shared -= if chunk.is_shared() { chunk.len() } else { 0 };
        if self.is_empty() {
            self.queue = VecDeque::new();
        }
        Some(chunk)
    }
}

impl Chunk {
    pub(super) fn is_shared(&self) -> bool {
        matches!(self, Self::Shared(_))
    }
}

impl Deref for Chunk {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Own(bytes) => bytes,
            Self::Shared(bytes) => bytes,
        }
    }
}

//! Bytes that belong to several buffers, and exist once.
//!
//! **Invariant: a buffer with shared parts also has bytes of its own before the first one.** So it
//! is never empty by mistake.

use alloc::borrow::Cow;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::outputs::Buffers;

/// A part of a buffer that other buffers may have too. There are none without
/// [`EngineConfig::shares_from`](crate::config::EngineConfig::shares_from).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedPart {
    /// The number of the buffer's own bytes before it.
    pub at: usize,
    /// Its bytes.
    pub bytes: Arc<Vec<u8>>,
}

impl Buffers {
    /// The buffers that have shared parts, each with these parts in order.
    pub fn shared(&self) -> impl Iterator<Item = (u32, &[SharedPart])> {
        self.shared.iter().map(|(id, parts)| (*id, parts.as_slice()))
    }

    /// All bytes of one buffer. They are a copy if it has shared parts.
    pub fn whole(&self, id: u32) -> Cow<'_, [u8]> {
        let own = self.numbered.get(id as usize).map_or(&[][..], Vec::as_slice);
        let Some(parts) = self.shared.get(&id) else { return own.into() };
        let mut whole = Vec::new();
        let mut from = 0;
        for part in parts {
            whole.extend_from_slice(&own[from..part.at]);
            whole.extend_from_slice(&part.bytes);
            from = part.at;
        }
        whole.extend_from_slice(&own[from..]);
        whole.into()
    }

    /// Takes the buffers with shared parts out, and visits the own bytes and the parts of each.
    /// Without this call, [`Buffers::drain`] copies the parts into them.
    #[inline]
    pub fn drain_shared(&mut self, mut visit: impl FnMut(u32, &[u8], Vec<SharedPart>)) {
        if self.shared.is_empty() {
            return;
        }
        self.filled.retain(|id| !self.shared.contains_key(id));
        for (id, parts) in core::mem::take(&mut self.shared) {
            visit(id, &core::mem::take(&mut self.numbered[id as usize]), parts);
        }
    }

    /// Adds a part to a buffer, behind its earlier parts.
    pub(crate) fn share(&mut self, id: u32, part: SharedPart) {
        assert!((1..=self.len(id)).contains(&part.at), "a part follows own bytes");
        self.shared.entry(id).or_default().push(part);
    }

    /// Makes all shared parts own bytes of their buffers.
    #[cold]
    pub(super) fn copy_shared(&mut self) {
        while let Some(&id) = self.shared.keys().next() {
            self.numbered[id as usize] = self.whole(id).into_owned();
            self.shared.remove(&id);
        }
    }
}

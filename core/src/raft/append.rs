//! Appends an entry to the log in memory, and to the journal. Both share the bytes of a long one.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::config::Limits;
use crate::ids::{Index, Term};
use crate::raft::{Context, Journal, Raft};

impl Raft {
    /// Returns the index of the entry.
    pub(super) fn append<J: Journal>(
        &mut self,
        term: Term,
        bytes: &[u8],
        context: &mut Context<'_, J>,
    ) -> Index {
        if is_long(bytes, &context.config.limits) {
            return self.append_shared(term, bytes.to_vec(), context);
        }
        let index = self.log.last().next();
        let record = context.journal.entry(self.partition, term, index, self.commit, bytes);
        self.log.append(term, record, bytes)
    }

    /// The same. A long entry is not copied, but leaves an empty buffer behind.
    pub(super) fn append_buffer<J: Journal>(
        &mut self,
        term: Term,
        buffer: &mut Vec<u8>,
        context: &mut Context<'_, J>,
    ) -> Index {
        let limits = &context.config.limits;
        // The log would keep the whole capacity of the buffer, so a mostly empty one is copied.
        if !is_long(buffer, limits) || buffer.len() < buffer.capacity() / 4 {
            return self.append(term, buffer, context);
        }
        let entry = core::mem::replace(buffer, Vec::with_capacity(limits.entry_bytes));
        self.append_shared(term, entry, context)
    }

    fn append_shared<J: Journal>(
        &mut self,
        term: Term,
        bytes: Vec<u8>,
        context: &mut Context<'_, J>,
    ) -> Index {
        let index = self.log.last().next();
        let bytes = Arc::new(bytes);
        let record = context.journal.shared_entry(self.partition, term, index, self.commit, &bytes);
        self.log.append_shared(term, record, bytes)
    }
}

/// Whether an entry is long enough to be shared.
fn is_long(bytes: &[u8], limits: &Limits) -> bool {
    limits.shares_entries && bytes.len() >= limits.entry_bytes / 4
}

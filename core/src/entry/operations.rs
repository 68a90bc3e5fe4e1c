//! Reads the operations of a log without applying them.

use alloc::vec::Vec;

use crate::bytes::Reader;
use crate::entry::{self, Entry, Kind, Operation};
use crate::time::Stamp;

/// Joins the parts of large batches.
#[derive(Debug, Default)]
pub(crate) struct Operations {
    parts: Vec<u8>,
    awaits_rest: bool,
    /// The bytes of a batch that it joins at most.
    max: Option<usize>,
}

impl Operations {
    /// Reads only the operations in about the first `max` bytes of a batch.
    pub(crate) fn within(max: usize) -> Self {
        Self { max: Some(max), ..Self::default() }
    }

    /// The stamp and the operations of the next entry. A large batch counts at its last part.
    pub(crate) fn of<'a>(
        &'a mut self,
        entry: &'a [u8],
    ) -> Option<(Stamp, impl Iterator<Item = Operation<'a>> + use<'a>)> {
        let Entry { kind, stamp, body } = entry::decode(entry).ok()?;
        if !core::mem::replace(&mut self.awaits_rest, kind == Kind::Part) {
            self.parts.clear();
        }
        let has_headroom = self.max.is_none_or(|max| self.parts.len() < max);
        if matches!(kind, Kind::Part | Kind::Rest) && has_headroom {
            self.parts.extend_from_slice(body);
        }
        let mut reader = Reader::new(match kind {
            Kind::Part => return None,
            Kind::Batch => body,
            Kind::Rest => &self.parts,
            Kind::Open | Kind::Config | Kind::Check => &[],
        });
        Some((stamp, core::iter::from_fn(move || entry::take_operation(&mut reader).ok()?)))
    }
}

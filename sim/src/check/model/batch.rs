//! Decodes committed batches without the core: their operations, and which of them take effect.

use std::collections::BTreeMap;

use driftless_core::bytes::{Malformed, Reader};

use crate::check::model::database::Place;

/// Origin of a write that one node has forwarded to another. The log may contain it more than once.
#[derive(Clone, Copy, Debug)]
pub struct Forwarded {
    node: u32,
    boot: u64,
    number: u64,
    /// The sender waits for no replies up to this number.
    settled: u64,
}

/// The operations of an entry that is a whole batch; empty for other entries.
pub(crate) fn body_of(entry: &[u8]) -> &[u8] {
    const BATCH: u8 = 2;
    const HEADER: usize = 9;
    const SYNCED: u8 = 128;
    if entry.first().is_some_and(|kind| kind & !SYNCED == BATCH) {
        entry.get(HEADER..).unwrap_or_default()
    } else {
        &[]
    }
}

/// Visits the operations in the body of a batch, each with the offset of its end.
pub(crate) fn each(
    body: &[u8],
    mut visit: impl FnMut(Option<Forwarded>, &[u8], usize),
) -> Result<(), Malformed> {
    const QUOTA: u8 = 34;
    const QUOTA_FOR_ALL: u8 = 40;
    let mut reader = Reader::new(body);
    while !reader.is_empty() {
        let mut forwarded = None;
        if reader.u8()? != 0 {
            let node = reader.u32()?;
            let boot = reader.u64()?;
            let number = reader.u64()?;
            let settled = reader.u64()?;
            let _protocol = reader.u8()?;
            forwarded = Some(Forwarded { node, boot, number, settled });
        }
        let operation = match reader.bytes()? {
            // A quota has megabytes, so it refuses no write that the model follows.
            [QUOTA | QUOTA_FOR_ALL, rest @ ..] => rest.get(size_of::<u64>()..).ok_or(Malformed)?,
            operation => operation,
        };
        visit(forwarded, operation, body.len() - reader.len());
    }
    Ok(())
}

/// The keys that an operation evicts, each with its keyspace and version; `None` for other
/// operations.
pub(crate) fn evicted(operation: &[u8]) -> Option<Vec<(Place, u64)>> {
    const EVICT: u8 = 5;
    let mut reader = Reader::new(operation.strip_prefix(&[EVICT])?);
    let mut keys = Vec::new();
    while !reader.is_empty() {
        let keyspace = reader.u8().ok()?;
        let version = reader.u64().ok()?;
        keys.push(((keyspace, reader.short().ok()?.to_vec()), version));
    }
    Some(keys)
}

/// For each node, the boot and number of its last forwarded write that took effect.
#[derive(Clone, Debug, Default)]
pub struct Streams(BTreeMap<u32, (u64, u64)>);

impl Streams {
    /// Whether the next operation of the log takes effect. Each forwarded write does so once, in
    /// the order of sending.
    pub fn take(&mut self, forwarded: Option<Forwarded>) -> bool {
        let Some(Forwarded { node, boot, number, settled }) = forwarded else { return true };
        let last = self.0.entry(node).or_default();
        if boot > last.0 {
            *last = (boot, 0);
        }
        let next = boot == last.0 && number > last.1 && number <= last.1.max(settled) + 1;
        if next {
            last.1 = number;
        }
        next
    }
}

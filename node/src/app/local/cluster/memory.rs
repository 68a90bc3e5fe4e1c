//! Divides the memory of this machine among the nodes of a local cluster. Each node would otherwise
//! plan with all of it, and the system would end them before any refused a write.

use driftless::settings::{Bytes, find};
use driftless::system;
use driftless_core::budget::Budget;

use crate::app::process::arguments::variable;

/// The smallest node whose limits the manual gives.
const MIN_BYTES: u64 = 256 << 20;

/// The bytes for each of these nodes. A `maxmemory` that they inherit gets the headroom that it
/// needs.
pub(crate) fn memory_share(nodes: usize) -> Option<u64> {
    let maxmemory = variable(find("maxmemory").variable).map(|Bytes(bytes)| bytes);
    let needed = Budget::process_for_keys(maxmemory.unwrap_or(0) as usize) as u64;
    let machine = system::shared_memory()?;
    Some((machine / nodes.max(1) as u64).max(needed).max(MIN_BYTES).min(machine))
}

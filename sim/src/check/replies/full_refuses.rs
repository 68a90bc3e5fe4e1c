//! **`FullRefuses`**: while a replica is on a full node, no node accepts a write that grows its
//! partition. Reads, deletes and changes of a TTL never get `OOM`. A full disk counts only if the
//! write needs it: in an eventual partition, at the ack level `all`, or for a majority.
//! A search gets `OOM` only if a replica has given up an index.
//!
//! A node is full by the sizes of its stores and the limits of the nemesis, whatever it reports.
//!
//! Finds: `FullNodeTakesTransactions`.

use driftless_core::command::Spec;
use driftless_core::command::spec::flag;

/// The name in violations.
pub(crate) const NAME: &str = "FullRefuses";

/// Writes that work on any full node.
const NEVER_GROW: [&str; 7] =
    ["del", "unlink", "expire", "pexpire", "expireat", "pexpireat", "persist"];

/// Whether a command has to work on a full node.
pub(crate) fn needs_no_headroom(spec: &Spec) -> bool {
    spec.has(flag::READONLY) && !spec.runs_script() || NEVER_GROW.contains(&spec.name)
}

//! What other writes do while the log is in the middle of a large one.
//!
//! They wait, and keep their request timeout for as long as that write advances.

use crate::context::Context;
use crate::replica::Replica;

/// The bytes of [`Fate::Busy`](crate::message::Fate::Busy) while a large write advances. Nodes
/// without a replica have no other way to tell. Earlier releases ignore them.
pub(super) const AT_WORK: &[u8] = &[1];

/// Whether a large write is under way, and its parts are being committed.
#[inline]
pub(super) fn advances(replica: &Replica, context: &Context<'_>) -> bool {
    if !replica.has_large_batch() {
        return false;
    }
    let raft = &replica.base.raft;
    let now = context.now.mono;
    let timeout = context.config.timing.request_timeout;
    if !raft.commits(now, timeout) {
        return false;
    }
    raft.leads() || raft.commit_age(now) < timeout
}

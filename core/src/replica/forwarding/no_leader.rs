//! The errors for a command that has found no leader.

use crate::context::Context;
use crate::ids::PartitionId;
use crate::raft::Raft;

pub(crate) const NO_LEADER: &str = "CLUSTERDOWN The partition has no leader; nothing was done";
pub(crate) const NEEDS_FULL_DISK: &str = "CLUSTERDOWN The partition has no majority without a node whose disk \
    is full; nothing was done. Add space there, or bring another replica back";

/// The bytes of [`Fate::Busy`](crate::message::Fate::Busy) if the command should get that error at
/// once. Earlier releases ignore them.
pub(super) const GIVE_UP: &[u8] = &[2];

/// Explains why no leader has taken a command, and what the user can do. `raft` is that of the
/// replica here.
pub(super) fn why_no_leader(
    id: PartitionId,
    raft: Option<&Raft>,
    context: &Context<'_>,
) -> &'static str {
    let is_needed = |node| context.is_out_of_disk(node) && !context.spares(id, node);
    let needs_full_disk = context.ring.has(id) && context.ring.row(id).nodes().any(is_needed);
    if needs_full_disk && raft.is_none_or(|raft| raft.leader().is_some()) {
        return NEEDS_FULL_DISK;
    }
    let Some(raft) = raft else { return NO_LEADER };
    if raft.is_unborn() {
        return "CLUSTERDOWN The partition has no leader; nothing was done. This node has no data of it: \
                start all nodes of a new cluster, or the nodes with the data of an old one";
    }
    if raft.damaged() {
        return "CLUSTERDOWN The partition has no leader; nothing was done. This node's copy is damaged, and only \
                a leader can repair it: start a majority of the nodes with intact copies. If those are lost, see \
                serve --accept-loss";
    }
    if raft.campaigns_in_vain(context.peers) {
        return "CLUSTERDOWN The partition has no leader; nothing was done. All its nodes run: if most of them \
                have lost their disks, see serve --accept-loss";
    }
    NO_LEADER
}

//! The errors for a command that has found no leader.

use crate::peers::Peers;
use crate::raft::Raft;

pub(crate) const NO_LEADER: &str = "CLUSTERDOWN The partition has no leader; nothing was done";

/// Explains why there is no leader, and what the user can do.
pub(super) fn why_no_leader(raft: &Raft, peers: &Peers) -> &'static str {
    if raft.is_unborn() {
        return "CLUSTERDOWN The partition has no leader; nothing was done. This node has no data of it: \
                start all nodes of a new cluster, or the nodes with the data of an old one";
    }
    if raft.damaged() {
        return "CLUSTERDOWN The partition has no leader; nothing was done. This node's copy is damaged, and only \
                a leader can repair it: start a majority of the nodes with intact copies. If those are lost, see \
                serve --accept-loss";
    }
    if raft.campaigns_in_vain(peers) {
        return "CLUSTERDOWN The partition has no leader; nothing was done. All its nodes run: if most of them \
                have lost their disks, see serve --accept-loss";
    }
    NO_LEADER
}

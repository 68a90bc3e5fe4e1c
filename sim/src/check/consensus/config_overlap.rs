//! **`ConfigOverlap`**: a leader changes its voters only so that every old quorum meets every new
//! one, and only after the last change is committed. A new voter has the log by then. No replica is
//! deleted while the committed configuration counts on it.
//!
//! Ongaro's thesis, sections 4.2.1 and 4.3. The check tries all sets of nodes, so it knows nothing
//! of joint consensus.
//!
//! Finds: `NoJointConfig`, and most other bugs of moves.

use driftless_core::{NodeId, Role};

use crate::check::cluster_view::{Change, Partition, Replica, Violations};
use crate::check::observe::NodeSet;

/// The name in violations.
pub(crate) const NAME: &str = "ConfigOverlap";

/// Checks a leader after a turn, and notes the configuration that it has committed.
pub fn check(change: &Change<'_>, partition: &mut Partition, found: &mut Violations) {
    let old = &change.old;
    let new = &change.new.state;
    if !partition.moves || new.role != Role::Leader {
        return;
    }
    if change.leads_newly()
        && new.term > partition.term_start.term
        && new.voters.epoch < partition.voters.epoch
    {
        found.report(NAME, || format!("{}: leads without a committed configuration", change.who()));
    }
    if new.commit > old.commit && new.term >= partition.term_start.term {
        partition.voters = new.committed_voters;
    }
    if change.leads_newly() || old.voters == new.voters {
        return;
    }
    let apart = |set| old.voters.is_quorum(NodeSet(set)) && new.voters.is_quorum(NodeSet(!set));
    let is_empty = |replica: &Replica| {
        let promoted = new.voters.has(replica.node) && !old.voters.has(replica.node);
        let has_log = !replica.state.damaged && replica.state.voters.epoch >= new.voters.epoch;
        // A later leader may have removed it again.
        let removed = new.term < partition.term_start.term && replica.deleted_at.is_some();
        promoted && !has_log && !removed && !replica.disk_damaged
    };
    let mistake = if new.committed_voters != old.voters {
        "before the last change is committed"
    } else if (0..=u8::MAX).any(apart) {
        "so that two quorums share no node"
    } else if new.voters.epoch < old.voters.epoch {
        "for an earlier target"
    } else if partition.replicas.iter().any(is_empty) {
        "before a new voter has the log"
    } else {
        return;
    };
    found.report(NAME, || {
        format!("{}: changes {:?} to {:?} {mistake}", change.who(), old.voters, new.voters)
    });
}

/// Checks a replica that its node has just deleted.
pub(crate) fn deleted(partition: &Partition, replica: &Replica, found: &mut Violations) {
    let NodeId(node) = replica.node;
    // An old copy of a disk has an old ring, which may leave the node out.
    if partition.voters.has(replica.node) && !replica.state.damaged && !replica.disk_damaged {
        found.report(NAME, || format!("partition {}: voter {node} is deleted", partition.id.0));
    }
}

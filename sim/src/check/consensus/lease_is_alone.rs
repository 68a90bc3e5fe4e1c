//! **`LeaseIsAlone`**: once a later term has committed an entry, no earlier leader would answer a
//! linearizable read by its lease.
//!
//! `Linearizable` sees a wrong lease only if a client reads in the right milliseconds. This asks
//! each outdated leader what it would do, by its own clock: when another replica of its partition
//! has taken a turn, and after its own turns. Paused nodes are asked too.
//!
//! Few runs have a failover while the length of leases changes. So a leader is also asked about the
//! moment at which a successor without its uncommitted entries would stop waiting.
//!
//! Finds: `ReadWithoutLease`, `NoCommitWait`, `LeaseForgetsDrift`, `LeaseFromAnswer`,
//! `LeaseBySettings`, `ReadsAfterOrder`, `TransfersUnsettled`, `CrashEndsLease`,
//! `LongerLeaseUncommitted`.

use driftless_core::{Instant, NodeId, PartitionId, ReplicaView, Role};

use crate::check::Checkers;
use crate::check::cluster_view::{Partition, Violations};
use crate::coverage::rare::Rare;

/// The name in violations.
pub(crate) const NAME: &str = "LeaseIsAlone";

impl Checkers {
    /// A replica of a partition has taken a turn. `would_read` asks the replica of a node.
    pub(crate) fn ask_outdated_leaders(
        &mut self,
        id: PartitionId,
        would_read: impl Fn(NodeId) -> bool,
    ) {
        let Some(Partition { replicas, committed_in, .. }) = self.cluster.partition(id) else {
            return;
        };
        let Some(&(first, newest)) = committed_in.last() else { return };
        for replica in replicas.iter().filter(|it| it.up && it.state.role == Role::Leader) {
            if replica.state.term >= newest {
                continue;
            }
            Rare::LeaderOutdated.count_once_if(true);
            if would_read(replica.node) {
                self.found.report(NAME, || {
                    format!(
                        "partition {}, node {}: would answer a read in term {}, although term {} \
                         has committed entry {}",
                        id.0, replica.node.0, replica.state.term.0, newest.0, first.0
                    )
                });
            }
        }
    }
}

/// Checks a replica that has finished a turn at `now`.
pub(in crate::check) fn ask_ahead(
    node: NodeId,
    view: &ReplicaView<'_>,
    now: Instant,
    found: &mut Violations,
) {
    let wait = view.config_at(view.commit).lease;
    let has_successor = view.config.voters.len() > 1 || !view.config.outgoing.is_empty();
    if view.config.lease <= wait || !has_successor {
        return;
    }
    let Some(age) = view.lease_age() else { return };
    if view.reads_by_lease(Instant(now.0 + wait.0.saturating_sub(age.0))) {
        found.report(NAME, || {
            format!(
                "partition {}, node {}: would answer a read after the {} ms that a successor waits",
                view.partition.0,
                node.0,
                wait.as_millis()
            )
        });
    }
}

//! Checks at the end of a run, when faults have ended for all nodes or for a core of them.
//!
//! **`Converged`**: the replicas in the core are equal: same last entry, same commit index, same
//! state.
//!
//! **`Liveness`**: each partition with a majority in the core has a leader there, and all of the
//! core follows it. Every command that was sent long enough ago is answered. See Ongaro's thesis,
//! sections 9.6 and 3.9. Alpern and Schneider, *Defining liveness* (1985), explain why this needs
//! an end to the faults. A partition that has lost its majority of undamaged disks is exempt: it
//! must refuse commands.
//!
//! **`TermGrowthBound`**: after the heal, terms grow by no more than a few elections need. By
//! section 9.6 of the thesis, pre-vote keeps nodes from disturbing a working leader. They never
//! grow faster than one term for each replica and election timeout.
//!
//! Find: everything that hangs, `SnapshotWrongTerm` (a follower whose log never matches again),
//! `HandsOnward` (terms that run away).

use std::collections::BTreeMap;

use driftless_core::{NodeId, PartitionId, Role, Span, Term};

use crate::check::cluster_view::{ClusterView, Partition, Replica, Violations};
use crate::check::history::{History, Reply};
use crate::check::observe::Moment;
use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const CONVERGED: &str = "Converged";
/// The name in violations.
pub(crate) const LIVENESS: &str = "Liveness";
/// The name in violations.
pub(crate) const TERM_GROWTH: &str = "TermGrowthBound";

/// Name of a check that `world` makes itself: logs are truncated even if a replica never returns.
pub(crate) const LOG_GROWTH: &str = "LogGrowthBound";

/// The most by which a partition's term may grow after the heal, apart from restarts. The current
/// election takes one term. So does each election with two candidates, which is likely if votes on
/// slow disks take longer than the spread of timeouts. The return to the preferred leader takes one
/// too. Nothing else may: with pre-vote, terms stay while a leader is heard.
const TERMS_AFTER_HEAL: u64 = 8;

/// The end of all faults.
#[derive(Clone, Debug)]
pub struct Heal {
    /// When it was.
    pub at: Moment,
    /// The healed nodes.
    pub core: Vec<NodeId>,
    /// Whether no other node runs: then nothing may disturb a working leader.
    pub silent: bool,
    /// For each partition, its newest term at that time, and how often its replicas had started.
    pub terms: BTreeMap<PartitionId, (Term, u64)>,
}

impl Heal {
    /// Faults end now.
    pub fn new(at: Moment, core: &[NodeId], silent: bool, cluster: &ClusterView) -> Self {
        let terms = cluster
            .partitions()
            .map(|partition| (partition.id, (newest_term(partition), partition.starts())))
            .collect();
        Self { at, core: core.to_vec(), silent, terms }
    }
}

/// Checks every partition.
pub fn check(heal: &Heal, cluster: &ClusterView, found: &mut Violations) {
    for partition in cluster.partitions() {
        let core: Vec<&Replica> = partition
            .replicas
            .iter()
            .filter(|replica| {
                heal.core.contains(&replica.node) && partition.voters.has(replica.node)
            })
            .collect();
        if Excuse::MajorityLost.count_if(!has_sound_core(partition, heal)) {
            continue;
        }
        check_leader(partition, &core, found);
        check_equal(partition, &core, found);
        let (term, starts) = heal.terms.get(&partition.id).copied().unwrap_or_default();
        let grown = newest_term(partition).0.saturating_sub(term.0);
        // A replica that starts may win an election, and then the preferred leader takes over
        // again.
        let max = TERMS_AFTER_HEAL + 2 * (partition.starts() - starts);
        if heal.silent && grown > max {
            found.report(TERM_GROWTH, || {
                format!("partition {}: its term grew by {grown} after the heal", partition.id.0)
            });
        }
    }
}

/// Checks commands without a reply. `timeout`: how long they may wait.
pub(crate) fn replied(
    history: &History,
    cluster: &ClusterView,
    heal: &Heal,
    request_timeout: Span,
    found: &mut Violations,
) {
    let lacks_majority = cluster.partitions().any(|partition| !has_sound_core(partition, heal));
    let waits = history.operations().iter().find(|operation| {
        let since = operation.invoked_at.max(heal.at);
        let replied = operation.completed_at.is_some();
        !replied
            && !operation.gone
            && since.0.saturating_add(request_timeout.0) < found.at.0
            && !Excuse::MajorityLost.count_if(lacks_majority)
    });
    if let Some(operation) = waits {
        debug_assert_eq!(operation.reply, Reply::Unknown, "no answer came");
        found.report(LIVENESS, || {
            format!(
                "client {} has waited for {:?} of {:?} since {} ms",
                operation.client,
                operation.kind,
                history.name(operation.key),
                operation.invoked_at.0 / 1_000_000
            )
        });
    }
}

/// Checks how fast terms grew over the whole run.
pub(crate) fn terms_bounded(cluster: &ClusterView, election_timeout: Span, found: &mut Violations) {
    for partition in cluster.partitions() {
        let rounds = found.at.0 / election_timeout.0.max(1) + 1;
        // A restarted replica campaigns early, and at once if it is the only voter.
        let max =
            (rounds + TERMS_AFTER_HEAL) * partition.replicas.len() as u64 + partition.starts();
        let newest = newest_term(partition);
        let term = newest.generation() + newest.within_generation();
        if term > max {
            found.report(TERM_GROWTH, || {
                format!("partition {}: term {term}; at most {max} were expected", partition.id.0)
            });
        }
    }
}

fn check_leader(partition: &Partition, core: &[&Replica], found: &mut Violations) {
    let term = core.iter().map(|replica| replica.state.term).max();
    // A replica outside of the core cannot lead: it is stopped or has lost its majority.
    let leads = |replica: &&&Replica| {
        let state = &replica.state;
        replica.up && state.role == Role::Leader && Some(state.term) == term
    };
    let Some(leader) = core.iter().find(leads) else {
        found
            .report(LIVENESS, || format!("partition {}: no leader after the heal", partition.id.0));
        return;
    };
    let follows = |replica: &Replica| replica.state.leader == Some(leader.node);
    let astray = core.iter().find(|replica| replica.up && !follows(replica));
    if let Some(astray) = astray {
        found.report(LIVENESS, || {
            format!(
                "partition {}: node {} leads, but node {} follows {:?}",
                partition.id.0, leader.node.0, astray.node.0, astray.state.leader
            )
        });
    }
}

fn check_equal(partition: &Partition, core: &[&Replica], found: &mut Violations) {
    let sees = |replica: &Replica| {
        let state = &replica.state;
        let digest = if partition.keeps_wrong_keys { 0 } else { state.digest };
        (state.last, state.commit, state.applied, digest)
    };
    let sound: Vec<_> = core.iter().filter(|replica| replica.up && !exempt(replica)).collect();
    for pair in sound.windows(2) {
        if sees(pair[0]) != sees(pair[1]) {
            found.report(CONVERGED, || {
                let text = |replica: &Replica| {
                    let state = &replica.state;
                    format!(
                        "node {} (last {}, commit {}, applied {}, digest {:x})",
                        replica.node.0, state.last.0, state.commit.0, state.applied.0, state.digest
                    )
                };
                format!("partition {}: {} against {}", partition.id.0, text(pair[0]), text(pair[1]))
            });
        }
    }
}

fn has_sound_core(partition: &Partition, heal: &Heal) -> bool {
    let sound = partition
        .nodes_where(|replica| replica.up && heal.core.contains(&replica.node) && !exempt(replica));
    // A new partition needs all its nodes.
    let waits = partition.commit().0 == 0 && heal.core.len() < partition.replicas.len();
    partition.voters.is_quorum(sound) && !waits
}

/// Whether a replica is exempt, because it knows that a fault has damaged its disk.
fn exempt(replica: &Replica) -> bool {
    replica.disk_damaged && replica.state.damaged
}

fn newest_term(partition: &Partition) -> Term {
    partition.replicas.iter().map(|replica| replica.state.term).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use driftless_core::Index;

    use super::*;
    use crate::check::fixture::Fixture;
    use crate::check::history::Kind;

    fn settled() -> Fixture {
        let mut fixture = Fixture::new(3);
        fixture.leads(1, 1);
        for node in 1..=3 {
            fixture.append(node, 1, b"a");
            fixture.sync(node);
            fixture.change(node, |state| {
                state.term = Term(1);
                state.leader = Some(NodeId(1));
            });
        }
        for node in 1..=3 {
            fixture.commit(node, 1, 7);
        }
        fixture.heal();
        fixture
    }

    #[test]
    fn a_settled_cluster_is_fine() {
        let mut fixture = settled();
        fixture.pass_ms(60_000);
        fixture.end();
        fixture.clean();
    }

    #[test]
    fn a_replica_left_behind_is_found() {
        let mut fixture = settled();
        fixture.append(1, 1, b"b");
        fixture.append(2, 1, b"b");
        fixture.end();
        fixture.violates(CONVERGED);
    }

    #[test]
    fn a_state_that_differs_is_found() {
        let mut fixture = settled();
        fixture.change(3, |state| state.digest = 8);
        fixture.end();
        fixture.violates(CONVERGED);
    }

    #[test]
    fn a_partition_without_a_leader_is_found() {
        let mut fixture = settled();
        fixture.change(1, |state| state.role = Role::Follower);
        fixture.end();
        fixture.violates(LIVENESS);
    }

    #[test]
    fn a_partition_that_has_lost_its_disks_is_excused() {
        let mut fixture = settled();
        for node in 1..=2 {
            fixture.damage_disk(node);
            fixture.change(node, |state| {
                state.damaged = true;
                state.role = Role::Follower;
            });
        }
        fixture.end();
        fixture.clean();
    }

    #[test]
    fn an_operation_that_waits_for_ever_is_found() {
        let mut fixture = settled();
        let _ = fixture.asks(Kind::Get, "k", b"");
        fixture.pass_ms(60_000);
        fixture.end();
        fixture.violates(LIVENESS);
    }

    #[test]
    fn a_disconnected_client_waits_for_nothing() {
        let mut fixture = settled();
        let _ = fixture.asks(Kind::Get, "k", b"");
        fixture.gone();
        fixture.pass_ms(60_000);
        fixture.end();
        fixture.clean();
    }

    #[test]
    fn a_single_voter_may_win_a_term_at_each_start() {
        let mut fixture = Fixture::new(1);
        for term in 1..=40 {
            fixture.crash(1);
            fixture.recover(1);
            fixture.change(1, |state| state.term = Term(term));
        }
        fixture.end();
        fixture.clean();
        fixture.change(1, |state| state.term = Term(60));
        fixture.end();
        fixture.violates(TERM_GROWTH);
    }

    #[test]
    fn terms_that_run_away_are_found() {
        let mut fixture = settled();
        fixture.pass_ms(600_000);
        for node in 1..=3 {
            fixture.change(node, |state| state.term = Term(30));
        }
        fixture.replica(1).matched = vec![(NodeId(2), Index(0))];
        fixture.show(1);
        fixture.end();
        fixture.violates(TERM_GROWTH);
    }
}

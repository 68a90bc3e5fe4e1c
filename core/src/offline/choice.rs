//! Chooses the copies to read, and judges what they may lack.
//!
//! **Invariant: a partition counts as complete only if every majority of its voters has an intact
//! copy at hand.** The newest of these logs then holds every committed entry, as in an election.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::{Extent, Survey};
use crate::ids::{Index, KEYSPACES, Keyspace, NodeId, PartitionId};
use crate::placement::Partitioning;
use crate::quorum::Config;
use crate::raft::History;
use crate::ring::{Ack, Member, NodeRole, Phase, Ring};

/// Where the keys of a partition come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Choice {
    /// The partition.
    pub partition: PartitionId,
    /// The places of the surveys to read: one, or all with a copy of an eventual partition.
    pub sources: Vec<usize>,
    /// What they may lack.
    pub verdict: Verdict,
}

/// What the chosen copies of a partition may lack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No acknowledged write.
    Complete,
    /// Writes that these nodes have acknowledged among themselves. Format 1 may not name any.
    MayLackWrites(Vec<NodeId>),
    /// The writes of another history, which these nodes have committed.
    OtherHistory(Vec<NodeId>),
    /// Parts that cannot be read.
    Damaged {
        /// Entries of the log.
        entries: u64,
        /// Chunks of the snapshot.
        chunks: u32,
    },
    /// Everything. These nodes should have a copy.
    Missing(Vec<NodeId>),
}

/// The choices for all partitions that serve keys by a ring: the consensus partitions first.
pub fn choose(ring: &Ring, surveys: &[(NodeId, &Survey)]) -> Vec<Choice> {
    let is_local = |keyspace: Keyspace| {
        !ring.eventual_keyspaces().has(keyspace)
            && ring.settings().ack[usize::from(keyspace.0)] == Ack::Local
    };
    let leader_alone_acknowledges = (0..KEYSPACES).map(Keyspace).any(is_local);
    let away: Vec<NodeId> =
        ring.nodes().filter(|node| surveys.iter().all(|(at_hand, _)| at_hand != node)).collect();
    // The other nodes may have switched to the new partitions, and gone on.
    let may_have_switched =
        ring.reshard().is_some_and(|it| it.phase == Phase::Sealing) && !away.is_empty();
    let consensus = ring.partitioning().each_partition().map(|id| {
        let copies = Copies::of(id, surveys);
        let doubt = copies.needed(ring, leader_alone_acknowledges);
        copies.choose_one(doubt.or_else(|| may_have_switched.then(|| away.clone())))
    });
    let eventual = ring.eventual_partitioning().into_iter().flat_map(Partitioning::each_partition);
    // A ring does not learn of a stand-in that is cut off, nor whether a removed node has handed
    // over its writes.
    let may_have_written = |member: &&Member| {
        member.role != NodeRole::Gateway
            && surveys.iter().all(|(at_hand, _)| *at_hand != member.node)
    };
    let members = ring.members().iter().map(|(member, _)| member);
    let others = members.filter(may_have_written).map(|member| member.node);
    let writers = |id| ring.row(id).nodes().chain(others.clone());
    let eventual = eventual.map(|id| Copies::of(id, surveys).choose_all(writers(id)));
    consensus.chain(eventual).collect()
}

/// The choice for partition 0.
pub(super) fn choose_decisions(ring: &Ring, surveys: &[(NodeId, &Survey)]) -> Choice {
    let copies = Copies::of(PartitionId::RING, surveys);
    copies.choose_one(copies.needed(ring, false))
}

/// The choices in format 1, which has no ring. `is_everyone`: the cluster has no further nodes.
pub fn choose_in_format_1(
    partitioning: &Partitioning,
    surveys: &[(NodeId, &Survey)],
    is_everyone: bool,
) -> Vec<Choice> {
    let known = nodes_in_format_1(surveys);
    let has_unknown = !is_everyone && surveys.iter().any(|(_, survey)| survey.needed_peers);
    let choose = |id| {
        let copies = Copies::of(id, surveys);
        // Only snapshots name the voters. Without one, any node may vote that has not shown the
        // opposite, and so may a node that no directory names.
        let lacks_it = |node: &NodeId| {
            let mut own = surveys.iter().filter(|(at_hand, _)| at_hand == node);
            own.any(|(_, it)| !it.copies.contains_key(&id) && it.damaged_files.is_empty())
        };
        let named = copies.all.iter().find_map(|copy| copy.extent.config.as_ref());
        let guessed = || known.iter().copied().filter(|node| !lacks_it(node)).collect();
        let voters: Vec<NodeId> = named.map_or_else(guessed, |config| config.voters.clone());
        let unknown = usize::from(named.is_none() && has_unknown);
        let absent = copies.absent(voters.iter().copied());
        let lacks = copies.all.is_empty() || 2 * (absent.len() + unknown) > voters.len() + unknown;
        // One node at hand and one that is unknown may be two of three.
        let lacks = lacks || (unknown > 0 && voters.len() == 1);
        copies.choose_one(lacks.then_some(absent))
    };
    partitioning.each_partition().map(choose).collect()
}

/// The nodes that directories of format 1 name: their own, their candidates and their voters.
pub fn nodes_in_format_1(surveys: &[(NodeId, &Survey)]) -> BTreeSet<NodeId> {
    let mut nodes = BTreeSet::new();
    for (node, survey) in surveys {
        let configs = survey.copies.values().filter_map(|copy| copy.config.as_ref());
        nodes.extend(configs.flat_map(|config| &config.voters).chain(&survey.candidates));
        nodes.insert(*node);
    }
    nodes
}

pub(super) fn is_majority(nodes: &[NodeId], of: &[NodeId]) -> bool {
    2 * of.iter().filter(|voter| nodes.contains(voter)).count() > of.len()
}

/// The copies of one partition.
struct Copies<'a> {
    partition: PartitionId,
    all: Vec<Held<'a>>,
}

#[derive(Clone, Copy)]
struct Held<'a> {
    source: usize,
    node: NodeId,
    extent: &'a Extent,
}

impl Held<'_> {
    fn is_intact(&self) -> bool {
        !self.extent.damaged && !self.extent.has_gaps()
    }

    /// The number of entries whose effect can be read. Chunks have about the same size.
    fn readable(&self) -> u128 {
        let Extent { last: (_, last), snapshot, chunks, lost_chunks, lost_entries, .. } =
            *self.extent;
        let lost = u128::from(snapshot.0) * u128::from(lost_chunks);
        u128::from(last.0.saturating_sub(lost_entries))
            .saturating_sub(lost.div_ceil(chunks.max(1).into()))
    }
}

impl<'a> Copies<'a> {
    fn of(partition: PartitionId, surveys: &[(NodeId, &'a Survey)]) -> Self {
        let held = surveys.iter().enumerate().filter_map(|(source, &(node, survey))| {
            Some(Held { source, node, extent: survey.copies.get(&partition)? })
        });
        Self { partition, all: held.collect() }
    }

    /// The voters without an intact copy, if they may have acknowledged a write among themselves.
    fn needed(&self, ring: &Ring, leader_alone_acknowledges: bool) -> Option<Vec<NodeId>> {
        let by_ring =
            Config { voters: ring.row(self.partition).voters().to_vec(), ..Config::default() };
        let config = self.newest().and_then(|copy| copy.extent.config.as_ref());
        let Config { voters, outgoing, .. } = config.unwrap_or(&by_ring);
        let absent = self.absent(voters.iter().chain(outgoing).copied());
        let lacks = [voters, outgoing].into_iter().any(|set| is_majority(&absent, set))
            || (leader_alone_acknowledges && !absent.is_empty());
        lacks.then_some(absent)
    }

    fn newest(&self) -> Option<Held<'a>> {
        self.all.iter().copied().max_by_key(|copy| copy.extent.last)
    }

    /// Those of the nodes that have no intact copy at hand, in order.
    fn absent(&self, nodes: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
        let has = |node| self.all.iter().any(|copy| copy.node == node && copy.is_intact());
        nodes.filter(|node| !has(*node)).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Chooses the best copy. `doubt`: the absent nodes, if they may have more than all copies.
    fn choose_one(&self, doubt: Option<Vec<NodeId>>) -> Choice {
        let with = |gaps| self.all.iter().filter(move |copy| copy.extent.has_gaps() == gaps);
        // Among equals the first one wins, so that few directories are read again.
        let whole = with(false).rev().filter(|copy| self.has_kept_history(copy));
        let whole = whole.max_by_key(|copy| copy.extent.last);
        let salvaged = with(true).max_by_key(|copy| copy.readable());
        let salvaged = salvaged.filter(|copy| copy.readable() > whole.map_or(0, Held::readable));
        let (chosen, verdict) = match (doubt, salvaged) {
            (None, _) => (whole, Verdict::Complete),
            (Some(_), Some(copy)) => (Some(copy), damage_of(copy.extent)),
            (Some(absent), None) if whole.is_some_and(|copy| copy.extent.last.1 > Index(0)) => {
                (whole, Verdict::MayLackWrites(absent))
            }
            (Some(absent), None) => (None, Verdict::Missing(absent)),
        };
        // Behind a gap, the first entry of a term is not known.
        let others = chosen.filter(|copy| !copy.extent.has_gaps()).map(|it| self.others_than(it));
        let others = others.filter(|nodes| !nodes.is_empty());
        let verdict = others.map_or(verdict, Verdict::OtherHistory);
        let sources = chosen.iter().map(|copy| copy.source).collect();
        Choice { partition: self.partition, sources, verdict }
    }

    /// Whether a copy has the history that an accepted loss would keep.
    fn has_kept_history(&self, copy: &Held<'_>) -> bool {
        let whole = self.all.iter().filter(|it| !it.extent.has_gaps());
        let all: Vec<_> = whole.map(|it| &it.extent.history).collect();
        History::best_of(&all).is_none_or(|kept| copy.extent.history.holds(kept))
    }

    /// The nodes with committed entries that a copy lacks.
    fn others_than(&self, copy: &Held<'_>) -> Vec<NodeId> {
        let others = self.all.iter().filter(|it| !copy.extent.history.holds(&it.extent.history));
        others.map(|it| it.node).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Chooses all copies. Each of the nodes may have acknowledged a write alone.
    fn choose_all(&self, nodes: impl Iterator<Item = NodeId>) -> Choice {
        let useful = self.all.iter().filter(|copy| copy.is_intact() || copy.readable() > 0);
        let sources: Vec<usize> = useful.clone().map(|copy| copy.source).collect();
        let absent = self.absent(nodes);
        let verdict = match useful.min_by_key(|copy| copy.extent.has_gaps()) {
            None => Verdict::Missing(absent),
            Some(best) if best.extent.has_gaps() => damage_of(best.extent),
            Some(_) if absent.is_empty() => Verdict::Complete,
            Some(_) => Verdict::MayLackWrites(absent),
        };
        Choice { partition: self.partition, sources, verdict }
    }
}

fn damage_of(extent: &Extent) -> Verdict {
    Verdict::Damaged { entries: extent.lost_entries, chunks: extent.lost_chunks }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Term;
    use crate::placement::{Placement, Site};

    /// A copy at a node: its last term and index, and the entries that it has lost.
    type Sample = (u32, (u64, u64), u64);

    /// Checks the choice for a partition on nodes 1 to 3, whose logs may name other voters.
    fn check(copies: &[Sample], voters: &[u32], chosen: Option<u32>, verdict: &Verdict) {
        let sites = [1, 2, 3].map(|id| Site { node: NodeId(id), weight: 100, zone: 0 });
        let ring = Ring::of_equals(&Placement::first(&sites, 1, 3));
        let survey = |&(_, (term, index), lost): &Sample| {
            let mut survey = Survey::default();
            let mut extent = Extent::default();
            extent.last = (Term(term), Index(index));
            extent.lost_entries = lost;
            extent.config = (!voters.is_empty()).then(|| Config::of(&nodes(voters)));
            survey.copies.insert(PartitionId(1), extent);
            survey
        };
        let surveys: Vec<Survey> = copies.iter().map(survey).collect();
        let named: Vec<_> = copies.iter().map(|copy| NodeId(copy.0)).zip(&surveys).collect();
        let choice = choose(&ring, &named).remove(0);
        let node = choice.sources.first().map(|source| copies[*source].0);
        assert_eq!((node, &choice.verdict), (chosen, verdict), "{copies:?}");
    }

    fn nodes(numbers: &[u32]) -> Vec<NodeId> {
        numbers.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn a_later_term_wins_over_a_longer_log() {
        check(&[(1, (1, 90), 0), (2, (2, 7), 0)], &[], Some(2), &Verdict::Complete);
    }

    #[test]
    fn a_minority_may_lack_writes() {
        let others = Verdict::MayLackWrites(nodes(&[2, 3]));
        check(&[(1, (1, 9), 0)], &[], Some(1), &others);
        check(&[(1, (1, 9), 0), (1, (1, 4), 0)], &[], Some(1), &others);
        check(&[], &[], None, &Verdict::Missing(nodes(&[1, 2, 3])));
    }

    #[test]
    fn the_voters_of_the_log_count_and_not_those_of_an_old_ring() {
        let moved = Verdict::MayLackWrites(nodes(&[4, 5]));
        check(&[(1, (1, 9), 0), (2, (1, 9), 0)], &[2, 4, 5], Some(1), &moved);
    }

    #[test]
    fn a_copy_with_gaps_is_taken_only_if_it_holds_more() {
        let damaged = Verdict::Damaged { entries: 5, chunks: 0 };
        let others = nodes(&[1, 3]);
        check(&[(1, (1, 90), 5), (2, (1, 10), 0)], &[], Some(1), &damaged);
        check(&[(1, (1, 90), 5), (2, (1, 89), 0)], &[], Some(2), &Verdict::MayLackWrites(others));
        check(&[(1, (1, 90), 5), (2, (1, 9), 0), (3, (1, 8), 0)], &[], Some(2), &Verdict::Complete);
    }
}

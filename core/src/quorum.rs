//! Voters and majorities. The configuration is part of the log (Ongaro's thesis, section 4). It is
//! in force once appended. If its entry is truncated, the one before is in force again.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u8, put_u32, put_u64};
use crate::ids::{Epoch, Index, NodeId};
use crate::time::Span;

/// The most voters that a partition can have.
pub(crate) const MAX_VOTERS: usize = 16;

/// The members of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// Members that vote and count for majorities.
    pub voters: Vec<NodeId>,
    /// During a change, the voters before it: a majority of both sets must agree.
    pub outgoing: Vec<NodeId>,
    /// Members that get the log, and count for no majority.
    pub learners: Vec<NodeId>,
    /// The longest that a lease may last, by the clock of any node. Each leader has its own
    /// setting, and writes it into the log before it commits anything. The next leader waits for as
    /// long.
    pub lease: Span,
    /// The epoch of the target that this configuration leads to.
    pub epoch: Epoch,
}

impl Config {
    pub(crate) fn of(voters: &[NodeId]) -> Self {
        assert!(!voters.is_empty(), "a partition without voters can decide nothing");
        assert!(voters.len() <= MAX_VOTERS, "more voters than a partition can have");
        Self { voters: voters.to_vec(), ..Self::default() }
    }

    /// Whether exactly these nodes are members, and all of them vote.
    pub(crate) fn is_of(&self, nodes: &[NodeId]) -> bool {
        same_nodes(&self.voters, nodes) && self.outgoing.is_empty() && self.learners.is_empty()
    }

    /// Whether the voters are changing.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether a node counts for any majority.
    pub fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.outgoing.contains(&node)
    }

    /// Whether a node is one of exactly two voters; during a change, in either set.
    pub(crate) fn is_in_pair(&self, node: NodeId) -> bool {
        [&self.voters, &self.outgoing].iter().any(|set| set.len() == 2 && set.contains(&node))
    }

    /// The number of voters; during a change, of the smaller set.
    pub(crate) fn smallest_set(&self) -> usize {
        let outgoing = if self.is_joint() { self.outgoing.len() } else { usize::MAX };
        self.voters.len().min(outgoing)
    }

    /// Whether votes elect a candidate. Those of `damaged` replicas count only in a set of two,
    /// beside the vote of an intact one.
    pub(crate) fn elects(&self, intact: &[NodeId], damaged: &[NodeId]) -> bool {
        let majority = |set: &[NodeId]| {
            let count = |votes: &[NodeId]| set.iter().filter(|node| votes.contains(node)).count();
            let all = || set.iter().all(|node| intact.contains(node) || damaged.contains(node));
            count(intact) >= majority_of(set) || (set.len() == 2 && count(intact) == 1 && all())
        };
        majority(&self.voters) && (self.outgoing.is_empty() || majority(&self.outgoing))
    }

    /// Whether there is only one member.
    pub(crate) fn is_alone(&self) -> bool {
        self.voters.len() == 1 && self.outgoing.is_empty() && self.learners.is_empty()
    }

    /// All members, each once, in order.
    pub(crate) fn members(&self) -> Vec<NodeId> {
        let mut all: Vec<NodeId> =
            [&self.voters[..], &self.outgoing[..], &self.learners[..]].concat();
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Whether `holds` is true of a majority; during a change, of both sets.
    pub(crate) fn quorum(&self, holds: impl Fn(NodeId) -> bool) -> bool {
        let majority = |nodes: &[NodeId]| {
            let yes = nodes.iter().filter(|node| holds(**node)).count();
            yes >= majority_of(nodes)
        };
        majority(&self.voters) && (self.outgoing.is_empty() || majority(&self.outgoing))
    }

    /// Whether `holds` is true of a majority without `node`; during a change, of both sets. Then
    /// each quorum includes one of those nodes.
    pub(crate) fn quorum_beside(&self, node: NodeId, holds: impl Fn(NodeId) -> bool) -> bool {
        let majority = |nodes: &[NodeId]| {
            let others = nodes.iter().filter(|other| **other != node);
            others.clone().filter(|other| holds(**other)).count() > others.count() / 2
        };
        majority(&self.voters) && (self.outgoing.is_empty() || majority(&self.outgoing))
    }

    /// The highest index that a majority has reached; during a change, of both sets.
    pub(crate) fn agreed(&self, reached: impl Fn(NodeId) -> Index) -> Index {
        let median = |nodes: &[NodeId]| {
            let mut indices = [Index(0); MAX_VOTERS];
            for (slot, node) in indices.iter_mut().zip(nodes) {
                *slot = reached(*node);
            }
            let indices = &mut indices[..nodes.len()];
            indices.sort_unstable_by(|a, b| b.cmp(a));
            indices[majority_of(nodes) - 1]
        };
        let agreed = median(&self.voters);

        if self.is_joint() { agreed.min(median(&self.outgoing)) } else { agreed }
    }

    pub(crate) fn put(&self, buffer: &mut Vec<u8>) {
        for nodes in [&self.voters, &self.outgoing, &self.learners] {
            put_u8(buffer, nodes.len() as u8);
            for node in nodes {
                put_u32(buffer, node.0);
            }
        }
        put_u64(buffer, self.lease.0);
        put_u64(buffer, self.epoch.0);
    }

    pub(crate) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut list = || -> Result<Vec<NodeId>, Malformed> {
            let count = reader.u8()?;
            if usize::from(count) > MAX_VOTERS {
                return Err(Malformed);
            }
            // Numbers of nodes index buffers, so each must be in range.
            let node = |number| match NodeId(number) {
                node if node.is_possible() => Ok(node),
                _ => Err(Malformed),
            };
            (0..count).map(|_| reader.u32().and_then(node)).collect()
        };
        let voters = list()?;
        let outgoing = list()?;
        let learners = list()?;
        let lease = Span(reader.u64()?);
        let epoch = Epoch(reader.u64()?);
        let config = Self { voters, outgoing, learners, lease, epoch };
        if config.voters.is_empty() { Err(Malformed) } else { Ok(config) }
    }
}

/// Whether two lists without repeats have the same nodes, in any order.
pub(crate) fn same_nodes(one: &[NodeId], other: &[NodeId]) -> bool {
    one.len() == other.len() && one.iter().all(|node| other.contains(node))
}

/// How many of these nodes are a majority.
fn majority_of(nodes: &[NodeId]) -> usize {
    nodes.len() / 2 + 1
}

/// The configurations in the log, newest last. The first one was in force before the log held.
#[derive(Clone, Debug)]
pub(crate) struct Configs {
    history: Vec<(Index, Config)>,
}

impl Configs {
    pub(crate) fn new(at: Index, first: Config) -> Self {
        Self { history: alloc::vec![(at, first)] }
    }

    /// The configuration in force, which is the last one appended.
    pub(crate) fn current(&self) -> &Config {
        &self.history.last().expect("there is always one").1
    }

    /// The index of its entry, or of the snapshot that holds it.
    pub(crate) fn last(&self) -> Index {
        self.history.last().expect("there is always one").0
    }

    /// The index from which on the voters are those of now. They may have changed earlier, if that
    /// entry is released.
    pub(crate) fn last_change(&self) -> Index {
        let now = self.current();
        let is_same = |it: &Config| it.voters == now.voters && it.outgoing == now.outgoing;
        let same = self.history.iter().rev().take_while(|(_, config)| is_same(config));
        same.last().expect("the last one is the same").0
    }

    /// The configuration in force at `index`.
    pub(crate) fn at(&self, index: Index) -> &Config {
        let found = self.history.iter().rev().find(|(at, _)| *at <= index);
        &found.unwrap_or(&self.history[0]).1
    }

    pub(crate) fn append(&mut self, at: Index, config: Config) {
        self.history.push((at, config));
    }

    /// The longest lease of a leader that has committed the entry at `index` or a later one.
    pub(crate) fn longest_lease(&self, index: Index) -> Span {
        let later = self.history.iter().filter(|(at, _)| *at > index);
        later.map(|(_, config)| config.lease).fold(self.at(index).lease, Span::max)
    }

    /// Drops the configurations that were in force before `index`.
    pub(crate) fn release(&mut self, index: Index) {
        let begun = self.history.partition_point(|(at, _)| *at <= index);
        self.history.drain(..begun.saturating_sub(1));
    }

    /// Drops the configurations of entries after `index`, which are truncated.
    pub(crate) fn truncate(&mut self, index: Index) {
        while self.history.len() > 1 && self.history.last().is_some_and(|(at, _)| *at > index) {
            self.history.pop();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[u32]) -> Vec<NodeId> {
        ids.iter().map(|&id| NodeId(id)).collect()
    }

    #[test]
    fn a_majority_of_both_sets_decides() {
        let config = Config {
            voters: nodes(&[1, 2, 3]),
            outgoing: nodes(&[3, 4, 5]),
            learners: nodes(&[6]),
            ..Config::default()
        };
        let check = |yes: &[u32], expected: bool| {
            assert_eq!(config.quorum(|node| yes.contains(&node.0)), expected, "{yes:?}");
        };
        check(&[1, 2], false);
        check(&[1, 3, 4], true);
        check(&[4, 5, 3], false);
        check(&[1, 2, 4, 5], true);
        check(&[6, 1, 4], false);
        let reached = |node: NodeId| Index([0, 9, 4, 7, 2, 3, 100][node.0 as usize]);
        assert_eq!(config.agreed(reached), Index(3));
        assert_eq!(Config::of(&nodes(&[1, 2])).agreed(reached), Index(4));
        assert_eq!(config.members(), nodes(&[1, 2, 3, 4, 5, 6]));
    }

    #[test]
    fn a_majority_of_the_others_meets_each_quorum() {
        for count in 2..=7 {
            let ids: Vec<u32> = (1..=count).collect();
            let config = Config::of(&nodes(&ids));
            for set in 0_u32..1 << count {
                let holds = |node: NodeId| set >> (node.0 - 1) & 1 == 1;
                let one = NodeId(1);
                let met = !config.quorum(|node| node == one || !holds(node));
                assert_eq!(config.quorum_beside(one, holds), met, "{set:b} of {count}");
            }
        }
    }

    #[test]
    fn a_configuration_comes_back_as_it_was() {
        let learners = nodes(&[9]);
        let lease = Span::millis(7);
        let config = Config { learners, lease, ..Config::of(&nodes(&[1, 2, 3])) };
        let mut buffer = Vec::new();
        config.put(&mut buffer);
        assert_eq!(Config::take(&mut Reader::new(&buffer)), Ok(config));
    }

    #[test]
    fn a_configuration_with_impossible_node_numbers_is_malformed() {
        let max = NodeId::MAX.0;
        for (number, is_known) in [(0, false), (1, true), (max, true), (max + 1, false)] {
            let config = Config { outgoing: nodes(&[number]), ..Config::of(&nodes(&[1])) };
            let mut buffer = Vec::new();
            config.put(&mut buffer);
            assert_eq!(Config::take(&mut Reader::new(&buffer)).is_ok(), is_known, "{number}");
        }
    }

    #[test]
    fn the_longest_lease_that_may_last_is_known() {
        let of =
            |milliseconds| Config { lease: Span::millis(milliseconds), ..Config::of(&nodes(&[1])) };
        let mut configs = Configs::new(Index(0), of(0));
        for (index, lease) in [(1, 400), (5, 900), (9, 100)] {
            configs.append(Index(index), of(lease));
        }
        let check = |configs: &Configs, committed, expected| {
            assert_eq!(configs.longest_lease(Index(committed)), Span::millis(expected));
        };
        check(&configs, 0, 900);
        check(&configs, 8, 900);
        check(&configs, 9, 100);
        configs.release(Index(6));
        assert_eq!(configs.history.len(), 2);
        check(&configs, 8, 900);
    }

    #[test]
    fn a_truncated_configuration_falls_back() {
        let mut configs = Configs::new(Index(0), Config::of(&nodes(&[1])));
        configs.append(Index(5), Config::of(&nodes(&[1, 2])));
        assert_eq!(configs.current().voters.len(), 2);
        assert_eq!(configs.at(Index(4)).voters.len(), 1);
        configs.truncate(Index(4));
        assert_eq!(configs.current().voters.len(), 1);
    }
}

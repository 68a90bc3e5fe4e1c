//! The planner's one rule: compute the table that should be, and start a few moves towards it.
//!
//! Joins, drains, deaths, returns and new settings all follow from it. A plan depends only on the
//! ring and on which nodes are silent, so a crash of the planner loses nothing.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::detour::awaits_any;
use super::{Change, Closing, Level, Member, PRIMARY_ZONE, Ring, Row, Space, State, Step};
use crate::ids::{NodeId, PartitionId};
use crate::placement::{self, Site};
use crate::quorum::same_nodes;

/// Replicas that a node receives at a time, and that it sends at a time.
pub(super) const MOVES_AT_ONCE: usize = 2;
/// From this number of nodes on, partition 0 has five voters instead of three.
const LARGE_CLUSTER: usize = 10;

/// The members that a node does not hear.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Silent {
    /// All of them.
    pub nodes: Vec<NodeId>,
    /// Those that were silent for the whole grace period.
    pub overdue: Vec<NodeId>,
}

impl Silent {
    fn heard(&self, nodes: &[NodeId]) -> usize {
        nodes.iter().filter(|node| !self.nodes.contains(node)).count()
    }

    /// Whether a partition could move to a target now. An eventual one needs no majority.
    fn allows(&self, row: Row<'_>, target: &[NodeId], eventual: bool) -> bool {
        let majority = |nodes: &[NodeId]| self.heard(nodes) > nodes.len() / 2;
        let copies = newcomers(row, target).all(|node| !self.nodes.contains(&node));
        copies && (eventual || (majority(row.voters()) && majority(target)))
    }

    /// Whether a move can end now. A handover needs the nodes that leave, and the whole target.
    fn lets_end(&self, row: Row<'_>, eventual: bool) -> bool {
        let all_heard = || row.nodes().all(|node| !self.nodes.contains(&node));
        if eventual { all_heard() } else { self.allows(row, row.target, false) }
    }
}

impl Ring {
    /// The next change towards the table that should be, if one is possible. This may take a tenth
    /// of a second in the largest clusters.
    pub fn plan(&self, silent: &Silent) -> Option<Change> {
        self.plan_within(&Space::default(), silent)
    }

    /// Like [`Ring::plan`], but no move or resharding begins without the room for it.
    pub(crate) fn plan_within(&self, space: &Space, silent: &Silent) -> Option<Change> {
        self.plan_around(&[], space, silent)
    }

    /// Like [`Ring::plan_within`], but no move waits for one of the `absent` nodes to receive it.
    pub(crate) fn plan_around(
        &self,
        absent: &[NodeId],
        space: &Space,
        silent: &Silent,
    ) -> Option<Change> {
        let away = self.replaceable(&silent.overdue, silent);
        if !away.is_empty() {
            return Some(Change::Plan { epoch: self.epoch, away, targets: Vec::new() });
        }
        if let Some(step) = self.plan_reshard(space, silent) {
            return Some(Change::Reshard(self.epoch, step));
        }
        let rows: Vec<Row<'_>> = self.rows().map(|(_, row)| row).collect();
        let (consensus, eventual) = rows.split_at(self.rows.len());
        let (old, new) = consensus[1..].split_at(self.partitioning.partitions() as usize);
        let mut table = alloc::vec![self.choose_voters(silent)];
        let voters = self.consensus_factor();
        for (rows, factor) in [(old, voters), (new, voters), (eventual, self.factor())] {
            table.extend(self.fair_table(rows, factor));
        }
        let done = rows.iter().zip(&table).all(|(row, it)| row.reached && row.target == *it)
            && !self.wants_reshard()
            && self.closing().is_none();
        let absent = if self.has_too_many_missing(silent) { &[] } else { absent };
        self.replace_receivers(&mut table, absent, space, silent);
        let targets = self.next_targets(table, absent, space, silent);
        let news = !targets.is_empty() || (done && !self.is_settled());
        news.then_some(Change::Plan { epoch: self.epoch, away, targets })
    }

    /// The plan that makes a follower the preferred leader of a partition, if the ring is settled.
    pub(crate) fn wish_for_leader(&self, id: PartitionId, node: NodeId) -> Option<Change> {
        if !self.is_settled() || !self.partitioning.has(id) {
            return None;
        }
        let mut target = self.row(id).target.to_vec();
        let place = target.iter().position(|it| *it == node).filter(|place| *place > 0)?;
        target.swap(0, place);
        Some(Change::Plan { epoch: self.epoch, away: Vec::new(), targets: [(id, target)].into() })
    }

    /// That plan, unless the next one would undo it: zones and the balance of leaders come first.
    pub(crate) fn grant_leader(&self, id: PartitionId, node: NodeId) -> Option<Change> {
        let plan = self.wish_for_leader(id, node)?;
        let mut after = self.clone();
        after.apply(&plan);
        let rows: Vec<_> = self.partitioning.each_partition().map(|id| after.row(id)).collect();
        let fair = self.fair_table(&rows, self.consensus_factor());
        rows.iter().zip(fair).all(|(row, target)| row.target == target).then_some(plan)
    }

    pub(super) fn wants_reshard(&self) -> bool {
        let wanted = self.wanted_partitions();
        let possible = self.reshard.is_some() || self.next_partitioning(wanted).is_some();
        (wanted != self.partitioning.partitions() || self.awaits_colocation()) && possible
    }

    /// Begins or cancels a resharding. A new partition begins only if all its nodes take part, and
    /// goes on only with most of them.
    fn plan_reshard(&self, space: &Space, silent: &Silent) -> Option<Step> {
        let wanted = self.wanted_partitions();
        if let Some(reshard) = self.reshard {
            let stuck = |id| match self.row(id) {
                row if row.is_new() => !self.are_in(row.target),
                row => !self.has_majority(row.voters()),
            };
            let useless = reshard.to.partitions() != wanted
                || reshard.to.colocating(self.colocation) != reshard.to
                || reshard.to.each_partition().any(stuck);
            return useless.then_some(Step::Cancel);
        }
        let all_heard =
            self.factor() > 0 && self.stores().all(|it| !silent.nodes.contains(&it.node));
        let empty = || alloc::vec![Row::new(&[]); wanted as usize];
        let begins = self.wants_reshard() && all_heard && self.closing().is_none();
        let table = || self.fair_table(&empty(), self.consensus_factor());
        (begins && space.allows_reshard()).then(|| Step::Begin(table()))
    }

    /// What an operator should know, one sentence each.
    pub fn notes(&self, silent: &Silent) -> Vec<String> {
        let mut notes = Vec::new();
        let factor = self.factor();
        let stores = self.stores().count();
        if self.has_too_many_missing(silent) {
            notes.push("more than a third of the nodes is silent, so none is replaced".into());
        } else if stores == factor && self.stores().any(|it| silent.nodes.contains(&it.node)) {
            notes.push("no other node can take the replicas of a silent one".into());
        }
        let voters = self.rows.at(0).voters();
        if silent.heard(voters) <= voters.len() / 2 {
            notes.push("the ring cannot change without a majority of its voters".into());
        }
        notes.extend(self.needed_after_removal(silent));
        notes.extend(self.advice());
        let leaves = |node: &&NodeId| {
            self.eventual.rows.iter().any(|row| row.leavers().any(|it| it == **node))
        };
        notes.extend(silent.nodes.iter().filter(leaves).map(|NodeId(node)| {
            format!("node {node} has not handed over its eventual keys: start it, or remove it")
        }));
        notes.extend(self.closing.and_then(Closing::note));
        notes.extend(self.given_up.map(super::reshard::GivenUp::note));
        let wanted = self.wanted_partitions();
        if let Some(reshard) = self.reshard {
            let count = reshard.to.partitions();
            let phase = reshard.phase.name();
            notes.push(format!("the keys move to {count} new partitions: {phase}"));
            if reshard.failures > 0 {
                notes.push("the switch took too long, and is tried again".into());
            }
        } else if self.wants_reshard() && !silent.nodes.is_empty() {
            notes.push(format!("{wanted} new partitions begin once all nodes are heard"));
        }
        notes
    }

    /// A note on each removed node without which partitions have no majority. They cannot move.
    fn needed_after_removal(&self, silent: &Silent) -> impl Iterator<Item = String> {
        let removed = self.members.iter().filter(|(_, state)| *state == State::Out);
        let gone = removed.map(|(member, _)| member.node).filter(|it| silent.nodes.contains(it));
        gone.filter_map(move |node| {
            let rows = self.partitioning().each_partition().map(|id| self.row(id).voters());
            let needs = |voters: &&[NodeId]| {
                voters.contains(&node) && silent.heard(voters) <= voters.len() / 2
            };
            let partitions = match rows.filter(needs).count() {
                0 => return None,
                1 => "1 partition has".into(),
                count => format!("{count} partitions have"),
            };
            Some(format!(
                "{partitions} no majority without the removed node {}, and the keys stay down: \
                 start it on its data directory with --rejoin, and drain it before you stop it",
                node.0
            ))
        })
    }

    /// So many deaths at once are more likely a broken network.
    fn has_too_many_missing(&self, silent: &Silent) -> bool {
        let away = self.members.iter().filter(|(_, state)| *state == State::Away).count();
        let quiet = self.members_in().filter(|it| silent.nodes.contains(&it.node)).count();
        quiet > 0 && away + quiet > ((self.members_in().count() + away) / 3).max(1)
    }

    /// The dead nodes whose replicas other nodes can take.
    fn replaceable(&self, dead: &[NodeId], silent: &Silent) -> Vec<NodeId> {
        let left = self.stores().filter(|member| !dead.contains(&member.node)).count();
        if left < self.factor().max(1) || self.has_too_many_missing(silent) {
            return Vec::new();
        }
        self.members_in().map(|member| member.node).filter(|node| dead.contains(node)).collect()
    }

    /// The rows of a table that can become targets now.
    fn next_targets(
        &self,
        table: Vec<Vec<NodeId>>,
        absent: &[NodeId],
        space: &Space,
        silent: &Silent,
    ) -> Vec<(PartitionId, Vec<NodeId>)> {
        let (reordered, mut moves): (Vec<_>, Vec<_>) = self
            .rows()
            .zip(table)
            .filter(|((_, row), target)| row.target != *target)
            .partition(|((_, row), target)| same_nodes(row.target, target));
        let mut traffic = Traffic::default();
        let moving = self.rows().filter(|(_, row)| row.is_moving());
        // A move that waits for a dead node holds up no other.
        for (_, row) in moving.filter(|(id, row)| silent.lets_end(*row, self.is_eventual(*id))) {
            traffic.add(row, row.target);
        }
        moves.sort_by_key(|((_, row), _)| (silent.heard(row.voters()), self.are_in(row.target)));
        moves.retain(|((id, row), target)| {
            // A move gets another target only if its present one is of no use.
            let useless = !self.are_in(row.target) || row.target.len() != target.len();
            let possible = silent.allows(*row, target, self.is_eventual(*id));
            let takes = |node| space.takes_replica(node, traffic.arriving(node));
            let has_headroom = *id == PartitionId::RING || newcomers(*row, target).all(takes);
            let may_turn = row.reached || awaits_any(*row, absent);
            let free = may_turn && possible && has_headroom && traffic.fits(*row, target);
            let starts = free || (row.is_moving() && useless);
            if starts {
                traffic.add(*row, target);
            }
            starts
        });
        // Leaders are evened out last, so that each changes once.
        let at_rest = moves.is_empty() && traffic.0.is_empty();
        let chosen = if at_rest { reordered } else { moves };
        chosen.into_iter().map(|((id, _), target)| (id, target)).collect()
    }

    pub(super) fn are_in(&self, nodes: &[NodeId]) -> bool {
        nodes.iter().all(|node| self.member(*node).is_some_and(|(_, state)| *state == State::In))
    }

    /// Whether most of these nodes are neither away nor out.
    fn has_majority(&self, nodes: &[NodeId]) -> bool {
        let stays =
            |node: &&NodeId| matches!(self.member(**node), Some((_, State::In | State::Draining)));
        nodes.iter().filter(stays).count() > nodes.len() / 2
    }

    /// The targets that the partitions of one partitioning should have.
    pub(super) fn fair_table(&self, rows: &[Row<'_>], factor: usize) -> Vec<Vec<NodeId>> {
        let mut zones: BTreeMap<&str, u32> = BTreeMap::new();
        let mut sites = Vec::new();
        for Member { node, zone, weight, .. } in self.stores() {
            let next = zones.len() as u32;
            let zone = *zones.entry(zone).or_insert(next);
            sites.push(Site { node: *node, weight: *weight, zone });
        }
        let target = |row: &Row<'_>| row.target.to_vec();
        let mut table: Vec<Vec<NodeId>> = rows.iter().map(target).collect();
        if sites.is_empty() || rows.is_empty() {
            return table;
        }
        if self.is_rehashing() {
            table = placement::rehash(&table, &sites, factor, self.virtual_nodes());
        }
        let leaders = zones.get(self.settings.leaders_zone.as_deref().unwrap_or(PRIMARY_ZONE));
        placement::next(&table, &sites, factor, leaders.copied())
    }

    /// The voters that partition 0 should have: by role, spread over zones, else the present ones.
    pub(super) fn choose_voters(&self, silent: &Silent) -> Vec<NodeId> {
        let present = self.rows.at(0).target;
        let count = if self.members_in().count() >= LARGE_CLUSTER { 5 } else { 3 };
        // It decides transactions, so it must survive as many failures as their partitions.
        let min = if self.level >= Level::RELEASE_0_3 { self.consensus_factor() } else { 0 };
        let mut chosen: Vec<&Member> = Vec::new();
        for _ in 0..min.max(count) {
            let rank = |member: &&Member| {
                let new = !present.contains(&member.node);
                let beside = chosen.iter().filter(|other| other.zone == member.zone).count();
                (new && silent.nodes.contains(&member.node), member.role, beside, new)
            };
            let best = self.members_in().filter(|it| !chosen.contains(it)).min_by_key(rank);
            chosen.extend(best);
        }
        let chosen: Vec<NodeId> = chosen.iter().map(|member| member.node).collect();
        if chosen.is_empty() || same_nodes(&chosen, present) { present.to_vec() } else { chosen }
    }
}

/// The number of moves of each node, by whether it sends them.
#[derive(Default)]
struct Traffic(BTreeMap<(NodeId, bool), usize>);

impl Traffic {
    fn fits(&self, row: Row<'_>, target: &[NodeId]) -> bool {
        Self::ends(row, target).all(|end| self.0.get(&end).is_none_or(|it| *it < MOVES_AT_ONCE))
    }

    fn arriving(&self, node: NodeId) -> usize {
        self.0.get(&(node, false)).copied().unwrap_or(0)
    }

    fn add(&mut self, row: Row<'_>, target: &[NodeId]) {
        for end in Self::ends(row, target) {
            *self.0.entry(end).or_default() += 1;
        }
    }

    /// The preferred leader, which most likely sends the partition, and the receivers.
    fn ends(row: Row<'_>, target: &[NodeId]) -> impl Iterator<Item = (NodeId, bool)> {
        let sender = row.voters().first().map(|node| (*node, true));
        newcomers(row, target).map(|node| (node, false)).chain(sender)
    }
}

/// The nodes of a target that have to receive the partition.
pub(super) fn newcomers(row: Row<'_>, target: &[NodeId]) -> impl Iterator<Item = NodeId> {
    target.iter().copied().filter(move |node| !row.voters().contains(node))
}

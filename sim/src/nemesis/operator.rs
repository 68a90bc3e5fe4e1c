//! Nodes that join, and an operator who drains and removes nodes and changes settings.

use driftless_core::NodeId;
use driftless_core::ring::{Ack, State};
use driftless_core::rng::{Rng, Seed};

use crate::draw::stream;
use crate::machines::Context;
use crate::nemesis::Draw;
use crate::nemesis::action::{Action, NodeFault};
use crate::nemesis::steps::FaultStep;

/// The name of the client that marks migrations.
pub(crate) const MIGRATOR: &str = "migrator";

impl Draw<'_> {
    /// Schedules the first ambush, the starts of the nodes that join, and the operator's work.
    pub(crate) fn schedule_changes(&mut self) {
        self.schedule_ambush(0);
        let elastic = self.target.options().elastic.clone();
        if elastic.has_operator() {
            self.later(1, FaultStep::Operate);
            self.schedule_settings();
            self.schedule_migrations();
            self.schedule_virtual_nodes();
            if elastic.reshards {
                self.schedule_colocations();
            }
        }
        for node in self.target.options().founders()..self.target.machines().nodes.len() {
            let max = self.target.options().phases.faults / 2;
            let pause = 1 + self.target.rngs().operator.up_to(max);
            self.hit_later(pause, node, NodeFault::Start);
        }
        if self.target.options().older_node && self.target.rngs().operator.chance(1, 2) {
            self.schedule_upgrade();
        }
    }

    /// In some seeds, slows moves down, or raises the ack level of keyspace 0.
    fn schedule_settings(&mut self) {
        let options = self.target.options();
        let max = options.phases.faults / 2;
        let nodes = options.founders() as u64;
        let mut rng = Rng::new(Seed::from_number(options.seed), stream::RING_SETTINGS);
        let slows = rng.chance(1, 6).then_some(["move-mb", "1"]);
        let raises = (options.workload.ack == Ack::All).then_some(["ack.0", "all"]);
        for [name, value] in slows.into_iter().chain(raises) {
            let words = ["RING", "SET", name, value].map(String::from).into();
            let client = "operator".into();
            let node = rng.up_to(nodes - 1) as usize;
            self.later(rng.up_to(max), FaultStep::Aside(Action::Send { client, node, words }));
        }
    }

    /// In a quarter of the seeds, changes the number of virtual nodes once or twice.
    fn schedule_virtual_nodes(&mut self) {
        let options = self.target.options();
        let max = options.phases.faults;
        let nodes = options.nodes as u64;
        let mut rng = Rng::new(Seed::from_number(options.seed), stream::VIRTUAL_NODES);
        for _ in 0..rng.up_to(7).saturating_sub(5) {
            let count = (1_u32 << rng.up_to(10)).to_string();
            let words = ["RING", "SET", "virtual-nodes", &count].map(String::from).into();
            let client = "operator".into();
            let node = rng.up_to(nodes - 1) as usize;
            self.later(rng.up_to(max), FaultStep::Aside(Action::Send { client, node, words }));
        }
    }

    /// In a third of the seeds, marks a few migrations, as `driftless follow` does. A read-only one
    /// is short, because the other workloads need their writes.
    fn schedule_migrations(&mut self) {
        let options = self.target.options();
        let max = options.phases.faults;
        let nodes = options.nodes as u64;
        let mut rng = Rng::new(Seed::from_number(options.seed), stream::MIGRATIONS);
        for _ in 0..rng.up_to(8).saturating_sub(5) {
            let marker = if rng.chance(1, 2) { "open" } else { "read-only" };
            let begins = rng.up_to(max);
            let node = rng.up_to(nodes - 1) as usize;
            for (pause, value) in [(begins, marker), (begins + rng.up_to(max / 8), "none")] {
                let words = ["RING", "SET", "migration", value].map(String::from).into();
                let action = Action::Send { client: MIGRATOR.into(), node, words };
                self.later(pause, FaultStep::Aside(action));
            }
        }
    }

    /// In half of the seeds, changes the colocated prefixes a few times while faults go on.
    fn schedule_colocations(&mut self) {
        /// The workloads name their keys so. All partitions must keep some keys `s0`, `s1`, ...
        const LISTS: [&str; 5] =
            ["c,p,s1", "default,m,n,u,w", "c,c1,l,p,p1,s2", "c,l,n,p,u,w", "none"];
        let options = self.target.options();
        let max = options.phases.faults;
        let nodes = options.nodes as u64;
        let mut rng = Rng::new(Seed::from_number(options.seed), stream::COLOCATION);
        for _ in 0..rng.up_to(5).saturating_sub(2) {
            let list = LISTS[rng.up_to(LISTS.len() as u64 - 1) as usize];
            let words = ["RING", "SET", "colocate", list].map(String::from).into();
            let client = "operator".into();
            let node = rng.up_to(nodes - 1) as usize;
            self.later(1 + rng.up_to(max), FaultStep::Emit(Action::Send { client, node, words }));
        }
    }

    /// Upgrades the older nodes while faults go on, and then asks each node to raise the level.
    fn schedule_upgrade(&mut self) {
        let max = self.target.options().phases.faults;
        let mut pause = self.target.rngs().operator.between(max / 4, max);
        self.later(pause, FaultStep::Emit(Action::Upgrade));
        for node in 0..self.target.machines().nodes.len() {
            pause += self.target.rngs().operator.up_to(max / 8);
            let client = "upgrader".into();
            let words = vec!["RING".into(), "UPGRADE".into()];
            self.later(pause, FaultStep::Emit(Action::Send { client, node, words }));
        }
    }

    /// The operator sends a command to some node. The ring may refuse it.
    pub(super) fn operate(&mut self) {
        let Context { options, machines, .. } = self.target.context();
        let elastic = &options.elastic;
        let rng = &mut machines.rngs.operator;
        let nodes = machines.nodes.len() as u64;
        let pause = 1 + rng.up_to(2 * elastic.gap);
        let at = rng.up_to(nodes - 1) as usize;
        let node = rng.between(1, nodes);
        let ring = machines.rings.newest();
        let mut members = ring.members().iter();
        let drained = members.rfind(|(_, state)| *state == State::Draining);
        let command = match (rng.up_to(9), drained) {
            _ if elastic.reshards
                && rng.chance(1, if ring.reshard().is_some() { 12 } else { 2 }) =>
            {
                format!("RING SET partitions {}", rng.between(1, 5))
            }
            (8, _) if ring.factor() == 2 => {
                let value = if ring.consensus_factor() == 2 { "on" } else { "off" };
                format!("RING SET third-replica {value}")
            }
            (0..=3, Some((member, _))) => format!("RING UNDRAIN {}", member.node.0),
            (0..=5, _) => format!("RING DRAIN {node}"),
            (6, _) => format!("RING REMOVE {node}"),
            (7, _) => format!("RING SET leaders-zone {}", elastic.member(NodeId(node as u32)).zone),
            _ => format!("RING SET factor {}", rng.between(elastic.min_factor, 5)),
        };
        let words = command.split(' ').map(String::from).collect();
        let at = self.any_in_trouble().unwrap_or(at);
        self.emit(Action::Send { client: "operator".into(), node: at, words });
        self.later(pause, FaultStep::Operate);
    }
}

//! Nodes of an older release: which they are, what they must be able to read, and their upgrade.

use std::collections::BTreeMap;

use driftless_core::ring::Level;
use driftless_core::{Engine, NodeId};

use crate::check::older_node::{self, OlderEngine};
use crate::machines::Context;
use crate::machines::node::Input;
use crate::machines::tracing::id_of;
use crate::options::Options;

/// The releases of a run.
#[derive(Debug)]
pub(crate) struct Releases {
    /// The engines that have begun the run with an older release, by node and thread.
    older: BTreeMap<(usize, usize), OlderEngine>,
    /// What node 1 announces until the founding, so that the first stored ring has that level.
    first_level: Option<Level>,
    /// Whether a client has sent `RING UPGRADE`.
    is_upgrade_ordered: bool,
}

impl Releases {
    /// A remainder of the seed chooses the nodes, so scenarios can choose too.
    pub(super) fn new(options: &Options) -> Self {
        // Without an older founder, the cluster is too new for an older node that joins.
        let founder = (options.seed % 7 != 6).then(|| options.founders() - 1);
        let nodes = founder.into_iter().chain([options.nodes - 1]).filter(|_| options.older_node);
        let places = nodes.flat_map(|node| (0..options.engines.into()).map(move |at| (node, at)));
        let older = places.map(|place| (place, OlderEngine::new(id_of(place.0)))).collect();
        let first_level = options.first_level.map(|level| Level(level as u8));
        Self { older, first_level, is_upgrade_ordered: false }
    }

    /// A client sends a command.
    pub(crate) fn note_command(&mut self, words: &[&[u8]]) {
        self.is_upgrade_ordered |= matches!(words, [ring, upgrade]
            if ring.eq_ignore_ascii_case(b"ring") && upgrade.eq_ignore_ascii_case(b"upgrade"));
    }

    /// Whether a founded cluster may rise to a level.
    pub(crate) fn allow(&self, level: Level) -> bool {
        level <= Level::LOWEST || self.is_upgrade_ordered
    }

    /// The level that a node announces.
    pub(crate) fn announced_by(&self, node: NodeId) -> Level {
        self.first_level.filter(|_| node == NodeId(1)).unwrap_or_else(|| self.level_of(node))
    }

    /// The highest level that a node speaks.
    pub(crate) fn level_of(&self, node: NodeId) -> Level {
        self.older.get(&(node.0 as usize - 1, 0)).map_or(Level::SPOKEN, OlderEngine::level)
    }
}

impl Context<'_> {
    /// Calls a hook of `OlderNodeReads`, if this engine runs and has begun with an older release.
    #[inline]
    pub(crate) fn check_older(
        &mut self,
        (node, thread): (usize, usize),
        hook: impl FnOnce(&mut OlderEngine, &Engine) -> Option<String>,
    ) {
        if let Some(older) = self.machines.releases.older.get_mut(&(node, thread))
            && let Some(engine) = &self.machines.nodes[node].threads[thread].engine
            && older.can_connect(self.machines.rings.newest())
            && let Some(what) = hook(older, engine)
        {
            self.report_violation(older_node::NAME, what);
        }
    }

    /// From now on all nodes speak the newest level.
    pub(crate) fn upgrade_nodes(&mut self) {
        self.machines.releases.older.values_mut().for_each(OlderEngine::upgrade);
        self.announce_levels();
    }

    /// The ring is founded. If that was as by an earlier release, all nodes are upgraded at once.
    pub(crate) fn end_first_level(&mut self) {
        if self.machines.releases.first_level.take().is_some() {
            self.announce_levels();
        }
    }

    fn announce_levels(&mut self) {
        for node in 0..self.machines.nodes.len() {
            for thread in 0..self.options.engines.into() {
                self.machines.input(node, thread, Input::Addresses);
            }
        }
    }
}

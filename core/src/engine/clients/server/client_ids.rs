//! The numbers of connections, as CLIENT ID shows them: `node << 39 | serial`. They fit the 53 bits
//! of a double, and the serial modulo the number of engines is the engine.
//!
//! **Invariant: no two open connections of a cluster have the same number.**
//!
//! Each run of a process begins at a random serial, so a number of an earlier run is most unlikely
//! to name a connection of this one.

use alloc::collections::BTreeSet;

use xxhash_rust::xxh3::xxh3_64;

use crate::config::EngineConfig;
use crate::context::Context;
use crate::ids::{EngineId, NodeId};

const SERIAL_BITS: u32 = 39;
const SERIALS: u64 = 1 << SERIAL_BITS;

const _: () = assert!((NodeId::MAX.0 as u64 + 1) * SERIALS <= 1 << f64::MANTISSA_DIGITS);

/// Gives the connections of one engine their numbers.
#[derive(Debug)]
pub(in crate::engine::clients) struct ClientIds {
    next_serial: u64,
    /// The numbers that were in use when the serials last began anew.
    taken: BTreeSet<u64>,
}

impl ClientIds {
    /// All engines of a node begin side by side, so later connections tend to have larger numbers.
    pub(in crate::engine::clients) fn new(config: &EngineConfig) -> Self {
        let start = xxh3_64(config.server.run_id.as_bytes()) % (SERIALS / 2);
        let start = start.next_multiple_of(config.engines.into());
        Self { next_serial: start + u64::from(config.engine.0), taken: BTreeSet::new() }
    }

    /// The number of a new connection. `open` has those of all others.
    pub(in crate::engine::clients) fn next(
        &mut self,
        config: &EngineConfig,
        mut open: impl Iterator<Item = u64>,
    ) -> u64 {
        loop {
            if self.next_serial >= SERIALS {
                self.next_serial = config.engine.0.into();
                self.taken = open.by_ref().collect();
            }
            let id = u64::from(config.node.0) << SERIAL_BITS | self.next_serial;
            self.next_serial += u64::from(config.engines);
            if !self.taken.remove(&id) {
                return id;
            }
        }
    }
}

/// Where a connection is, if it is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine::clients) enum Place {
    Here,
    /// At another engine of this node.
    Engine(EngineId),
    /// At any engine of another node.
    Node(NodeId),
}

impl Place {
    /// A number that names no node is looked for here, in vain.
    pub(in crate::engine::clients) fn of(id: u64, context: &Context<'_>) -> Self {
        let config = context.config;
        match home_of(id, config.engines) {
            Some((node, _)) if node != config.node => Self::Node(node),
            Some((_, engine)) if engine != config.engine => Self::Engine(engine),
            _ => Self::Here,
        }
    }
}

/// The node and the engine that have given out a number.
pub(super) fn home_of(id: u64, engines: u8) -> Option<(NodeId, EngineId)> {
    let node = NodeId(u32::try_from(id >> SERIAL_BITS).ok()?);
    let engine = EngineId((id % SERIALS % u64::from(engines)) as u8);
    node.is_possible().then_some((node, engine))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ClusterId;

    fn config(node: NodeId, engine: u8, run_id: &str) -> EngineConfig {
        let mut config = EngineConfig::new(ClusterId(1), node);
        config.engines = 3;
        config.engine = EngineId(engine);
        config.server.run_id = run_id.into();
        config
    }

    fn first(config: &EngineConfig) -> u64 {
        ClientIds::new(config).next(config, [].into_iter())
    }

    #[test]
    fn a_number_names_its_node_and_engine_and_fits_a_double() {
        for node in [NodeId(1), NodeId::MAX] {
            let ids = [0, 1, 2].map(|engine| first(&config(node, engine, "a")));
            assert_eq!(ids, [ids[0], ids[0] + 1, ids[0] + 2]);
            assert_eq!(
                ids.map(|id| home_of(id, 3)),
                [0, 1, 2].map(|it| Some((node, EngineId(it))))
            );
            assert!(ids[2] < 1 << 53);
        }
        for nobody in [0, 1_000_000 << 8, u64::MAX] {
            assert_eq!(home_of(nobody, 3), None);
        }
    }

    #[test]
    fn another_run_begins_far_away() {
        let [one, other] = ["a", "b"].map(|run_id| first(&config(NodeId(1), 0, run_id)));
        assert!(one.abs_diff(other) > 1 << 30);
    }

    #[test]
    fn serials_that_begin_anew_skip_the_open_connections() {
        let config = config(NodeId(1), 1, "a");
        let mut ids = ClientIds { next_serial: SERIALS - 1, taken: BTreeSet::new() };
        let open = [SERIALS + 1, SERIALS + 7];
        let serials = [(); 3].map(|()| ids.next(&config, open.into_iter()) - SERIALS);
        assert_eq!(serials, [SERIALS - 1, 4, 10]);
    }
}

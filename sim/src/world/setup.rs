//! What the options of a run mean for its first placement and for its checkers.

use driftless_core::placement::{Placement, Site};
use driftless_core::{NodeId, PartitionId};

use crate::check::ttl_bounds::ClockErrors;
use crate::check::{Checkers, Setup};
use crate::options::Options;

pub(super) fn placement(options: &Options) -> Placement {
    let nodes: Vec<_> = (1..=options.founders() as u32).map(NodeId).collect();
    placement_of(&nodes, options, options.factor)
}

/// The placement that follows from settings with these nodes.
pub(super) fn placement_of(nodes: &[NodeId], options: &Options, factor: usize) -> Placement {
    let zones = options.elastic.as_ref().map_or(u32::MAX, |elastic| elastic.zones);
    let site = |&node: &NodeId| Site { node, weight: 100, zone: node.0 % zones };
    let sites: Vec<_> = nodes.iter().map(site).collect();
    Placement::first(&sites, options.partitions, factor)
}

/// The checkers of a run that has not begun.
pub(super) fn checkers(options: &Options, placement: &Placement) -> Checkers {
    let mut checkers = Checkers::new(setup(options, placement));
    if let Some(pressure) = options.pressure {
        checkers.evicts_by(pressure.policy);
    }
    checkers
}

pub(super) fn setup(options: &Options, placement: &Placement) -> Setup {
    let partitions = (1..=options.partitions).map(PartitionId);
    let clocks = &options.clocks;
    // A wall clock can be wrong by its initial offset, by steps in both directions, and by the time
    // it stood still. Drift over some seconds and the delay of an answer add to that.
    let frozen_ms = options.faults.longest / 1_000_000;
    let ppm = clocks.fault_ppm.max(clocks.ppm);
    let drift_ms = ppm * 30 / 1_000;
    let wall_ms = clocks.offset_ms * 2 + clocks.step_ms * 4 + frozen_ms * 2 + drift_ms + 2_000;
    Setup {
        nodes: options.nodes as u32,
        moves: options.elastic.is_some(),
        replicas: partitions.map(|partition| placement.replicas(partition).to_vec()).collect(),
        clock_errors: ClockErrors { wall_ms, ppm },
        election_timeout: options.timing.election_timeout,
        patience: options.timing.patience,
        recover_every: options.recover_every,
        fsync: options.fsync,
        may_lose_writes: options.may_lose_writes(),
        replays: false,
        search_steps: 200_000,
    }
}

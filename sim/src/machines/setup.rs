//! What the options of a run mean for its first placement and for its checkers.

use driftless_core::command::connection::NodeAddress;
use driftless_core::placement::{Placement, Site};
use driftless_core::ring::{Member, Ring, Settings};
use driftless_core::rng::Rng;
use driftless_core::{NodeId, PartitionId};

use crate::check::rings::Rings;
use crate::check::ttl_bounds::ClockErrors;
use crate::check::{Checkers, Setup};
use crate::hardware::clock::Clock;
use crate::hardware::queue::SECOND;
use crate::machines::node::Node;
use crate::options::Options;

/// The address of a node for clients.
pub(crate) fn address_of(node: u32) -> NodeAddress {
    NodeAddress {
        node: NodeId(node),
        host: format!("n{node}"),
        port: 7_378 + node as u16,
        clients: 6_379,
        node_port: 0,
    }
}

pub(super) fn new_node(at: usize, options: &Options, rng: &mut Rng) -> Node {
    let settings = &options.clocks;
    let offset = rng.up_to(settings.offset_ms * 2) as i64 - settings.offset_ms as i64;
    let ppm = match rng.up_to(settings.ppm * 2) as i64 - settings.ppm as i64 {
        between if !settings.extreme => between,
        _ if (at as u64 ^ options.seed).is_multiple_of(2) => settings.ppm as i64,
        _ => -(settings.ppm as i64),
    };
    let mono = SECOND + rng.up_to(1_000 * SECOND);
    let clock = Clock::new(0, mono, offset, ppm);
    Node::new(clock, options.engines, options.nodes, options.turn_cost)
}

/// The rings of a cluster that has not started.
pub(crate) fn first_rings(options: &Options, placement: &Placement) -> Rings {
    let elastic = &options.elastic;
    // As in real clusters, founders know each other's zones and nothing else.
    let founder = |&node| Member { zone: elastic.member(node).zone, ..Member::new(node) };
    let settings = Settings { factor: elastic.factor, grace_s: elastic.grace_s, ..<_>::default() };
    let ring = Ring::found(placement, placement.nodes().iter().map(founder).collect(), settings);
    let alike = elastic.zones == 1 && !elastic.unequal;
    Rings::new(ring.with_eventual(options.eventual), alike && elastic.only_joins)
}

pub(crate) fn placement(options: &Options) -> Placement {
    let zones = options.elastic.zones;
    let site = |node| Site { node: NodeId(node), weight: 100, zone: node % zones };
    let sites: Vec<_> = (1..=options.founders() as u32).map(site).collect();
    Placement::first(&sites, options.partitions, options.factor)
}

/// The checkers of a run that has not begun.
pub(crate) fn checkers(options: &Options, placement: &Placement) -> Checkers {
    let mut checkers = Checkers::new(setup(options, placement));
    if let Some(pressure) = options.pressure {
        checkers.evicts_by(pressure.policy);
    }
    if options.unfair {
        checkers.skip_bounds();
    }
    checkers
}

pub(crate) fn setup(options: &Options, placement: &Placement) -> Setup {
    let partitions = (1..=options.partitions).map(PartitionId);
    let clocks = &options.clocks;
    // A wall clock can be wrong by its initial offset, by steps in both directions, and by the time
    // it stood still. Drift over some seconds and the delay of a reply add to that.
    let frozen_ms = options.faults.longest / 1_000_000;
    let ppm = clocks.fault_ppm.max(clocks.ppm);
    let drift_ms = ppm * 30 / 1_000;
    let wall_ms = clocks.offset_ms * 2 + clocks.step_ms * 4 + frozen_ms * 2 + drift_ms + 2_000;
    Setup {
        nodes: options.nodes as u32,
        moves: true,
        replicas: partitions.map(|partition| placement.replicas(partition).to_vec()).collect(),
        clock_errors: ClockErrors { wall_ms, ppm },
        election_timeout: options.timing.election_timeout,
        request_timeout: options.timing.request_timeout,
        recover_every: options.recover_every,
        fsync: options.fsync,
        may_lose_writes: options.may_lose_writes(),
        search_steps: 200_000,
    }
}

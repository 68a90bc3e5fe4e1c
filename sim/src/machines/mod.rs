//! The simulated machines: nodes, links, disks and clocks on one event queue. They call no client
//! and draw no fault.

mod addresses;
mod convergence;
pub(crate) mod counts;
pub(crate) mod damage;
mod disks;
mod durable_state;
mod engines;
pub(crate) mod event;
mod export;
pub(crate) mod findings;
mod gossip;
pub(crate) mod links;
pub(crate) mod memory_corruption;
pub(crate) mod node;
mod passwords;
mod process;
pub(crate) mod reads;
pub(crate) mod releases;
pub(crate) mod reports;
pub(crate) mod rngs;
pub(crate) mod setup;
pub(crate) mod side;
pub(crate) mod tracing;
mod trouble;
mod undo;
mod views;
pub(crate) mod wake_ups;
mod work;

use std::collections::VecDeque;
use std::sync::Arc;

use driftless_core::cluster::ClusterOutputs;
use driftless_core::command::connection::NodeAddress;
use driftless_core::placement::Placement;
use driftless_core::rng::Seed;

use crate::check::Checkers;
use crate::check::rings::Rings;
use crate::hardware::network::Network;
use crate::hardware::queue::{Queue, Time};
use crate::hash::TraceHash;
use crate::machines::addresses::AddressBook;
use crate::machines::counts::Counts;
use crate::machines::event::SimEvent;
use crate::machines::findings::Findings;
use crate::machines::links::{DropKind, Message};
use crate::machines::node::Node;
use crate::machines::releases::Releases;
use crate::machines::rngs::{Concern, Rngs, Streams};
use crate::machines::setup::{address_of, first_rings, new_node, placement};
use crate::options::Options;
use crate::pool::Pool;
use crate::trace::Trace;

/// All nodes, and the network between them.
#[derive(Debug)]
pub(crate) struct Machines {
    pub(crate) now: Time,
    /// The last moment at which an event was played.
    pub(crate) last_event: Time,
    /// Output of the current turn leaves no earlier than this.
    pub(crate) leaves_at: Time,
    /// Whether the current turn has no inputs but requests of clients.
    pub(crate) only_requests: bool,
    /// Whether the run is in its phase of faults.
    pub(crate) faulty: bool,
    /// Until then a fault of many steps is under way. No other fault begins, and clients only do
    /// what it schedules.
    pub(crate) quiet_until: Time,
    /// Whether the run waits for its last answers.
    pub(crate) settling: bool,
    pub(crate) queue: Queue<SimEvent>,
    pub(crate) pool: Pool,
    pub(crate) nodes: Vec<Node>,
    /// The number of engines of each node.
    engines: u8,
    /// Addresses of the nodes, as nodes tell them to clients.
    pub(crate) addresses: Vec<NodeAddress>,
    pub(crate) address_book: AddressBook,
    pub(crate) network: Network,
    pub(crate) messages: Vec<Message>,
    free: Vec<u32>,
    pub(crate) held: Vec<Message>,
    /// Number of connections made between each pair of nodes. Bytes of earlier connections are
    /// void.
    epochs: Vec<u32>,
    pub(crate) drop_kind: DropKind,
    pub(crate) placement: Arc<Placement>,
    pub(crate) rings: Rings,
    pub(crate) releases: Releases,
    gossip_out: Option<Box<ClusterOutputs>>,
    pub(crate) ready: VecDeque<(u8, u8)>,
    pub(crate) gossip_ready: VecDeque<u8>,
    pub(crate) rngs: Box<Rngs>,
    pub(crate) streams: Streams,
}

/// The machines, with the settings and records of the run that all parts borrow.
pub(crate) struct Context<'w> {
    pub(crate) options: &'w Options,
    pub(crate) checkers: &'w mut Checkers,
    pub(crate) hash: &'w mut TraceHash,
    pub(crate) trace: &'w mut Trace,
    pub(crate) counts: &'w mut Counts,
    pub(crate) findings: &'w mut Findings,
    pub(crate) machines: &'w mut Machines,
}

impl Machines {
    /// Machines on which nothing has started yet.
    pub(crate) fn new(options: &Options, root: Seed, mut streams: Streams) -> Self {
        let node = |at| new_node(at, options, streams.of(Concern::Clock(at)));
        let placement = Arc::new(placement(options));
        Self {
            now: 0,
            last_event: 0,
            leaves_at: 0,
            only_requests: false,
            faulty: false,
            quiet_until: 0,
            settling: false,
            queue: Queue::new(),
            pool: Pool::default(),
            nodes: (0..options.nodes).map(node).collect(),
            engines: options.engines,
            addresses: (1..=options.nodes as u32).map(address_of).collect(),
            address_book: AddressBook::new(options),
            network: Network::new(options.nodes, options.network.clone()),
            messages: Vec::new(),
            free: Vec::new(),
            held: Vec::new(),
            epochs: vec![0; options.nodes * options.nodes],
            drop_kind: DropKind::Off,
            rings: first_rings(options, &placement),
            placement,
            releases: Releases::new(options),
            gossip_out: None,
            ready: VecDeque::new(),
            gossip_ready: VecDeque::new(),
            rngs: Box::new(Rngs::new(root)),
            streams,
        }
    }
}

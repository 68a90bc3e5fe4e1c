//! What the harness has done to the nodes in one round. Verdicts rest on this record, not on what
//! nodes say about themselves.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use driftless_tests::cluster::Cluster;

use super::lock;

/// The addresses at which a node listens.
pub(super) struct Listeners {
    pub(super) redis: SocketAddr,
    pub(super) cluster_mode: SocketAddr,
    pub(super) http: SocketAddr,
    pub(super) lines: SocketAddr,
    pub(super) grpc: SocketAddr,
    pub(super) peers: SocketAddr,
}

/// A node as its clients see it.
pub(super) struct Server {
    pub(super) listeners: Listeners,
    /// Counts starts and stops, so it is odd while the node serves.
    changes: AtomicU64,
}

impl Server {
    pub(super) fn new(cluster: &Cluster, at: usize) -> Arc<Self> {
        let listeners = Listeners {
            redis: cluster.address(at),
            cluster_mode: cluster.cluster_address(at),
            http: cluster.http_address(at),
            lines: cluster.lines_address(at),
            grpc: cluster.grpc_address(at),
            peers: cluster.nodes_address(at),
        };
        Arc::new(Self { listeners, changes: AtomicU64::new(0) })
    }

    /// A number that differs after each restart. `None` while the node is down.
    pub(super) fn incarnation(&self) -> Option<u64> {
        Some(self.changes.load(Ordering::SeqCst)).filter(|changes| changes % 2 == 1)
    }

    pub(super) fn set_serving(&self, serves: bool) {
        assert_ne!(self.incarnation().is_some(), serves, "starts and stops alternate");
        self.changes.fetch_add(1, Ordering::SeqCst);
    }
}

/// The record of a round.
#[derive(Default)]
pub(super) struct Round {
    /// When a node was first killed, paused or cut off.
    pub(super) failure: OnceLock<Instant>,
    /// The node that was paused or cut off.
    pub(super) isolated: OnceLock<usize>,
    /// When the other nodes served all keys again.
    pub(super) failover: OnceLock<Instant>,
    /// The part of their keys that full nodes had room for, if they had to take further copies.
    pub(super) headroom: OnceLock<f64>,
    /// The number of reshardings that have begun.
    pub(super) reshardings: AtomicU64,
    /// Whether a node was stopped by SIGTERM.
    pub(super) stops_node: AtomicBool,
    /// Whether a clock has stepped back, in this round or an earlier one.
    pub(super) has_stepped_back: AtomicBool,
    /// Whether there are more nodes than a partition has replicas.
    pub(super) is_sharded: AtomicBool,
    /// The backups that were saved.
    pub(super) backups: Mutex<Vec<Vec<u8>>>,
    is_over: AtomicBool,
}

impl Round {
    /// Whether something that began at this time may have been in flight during a failure.
    pub(super) fn met_failure(&self, begun: Instant, ended: Instant) -> bool {
        /// A message is still on its way to other nodes after its acknowledgement.
        const IN_FLIGHT: Duration = Duration::from_secs(1);
        self.failure.get().is_some_and(|failure| *failure <= ended + IN_FLIGHT)
            && self.failover.get().is_none_or(|failover| begun <= *failover + IN_FLIGHT)
    }

    pub(super) fn add_backup(&self, backup: Vec<u8>) {
        lock(&self.backups).push(backup);
    }

    pub(super) fn end(&self) {
        self.is_over.store(true, Ordering::SeqCst);
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::SeqCst)
    }
}

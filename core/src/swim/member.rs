//! Members, updates about them, and the order that decides between updates.

use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use xxhash_rust::xxh3::xxh3_64;

use crate::bytes::{put_u8, put_u16, put_u32, put_u64};
use crate::event::Liveness;
use crate::ids::NodeId;
use crate::time::Instant;

/// The most bytes of [`Member::about`]: four updates of full length fit in a datagram.
pub(crate) const ABOUT_MAX: usize = 256;

/// The most members listed with a suspicion. More would not shorten it.
pub(crate) const SUSPECTED_BY_MAX: usize = 8;

/// The highest incarnation, so that raising one cannot overflow. A clock in nanoseconds reaches it
/// in the year 2116.
pub(crate) const INCARNATION_MAX: u64 = 1 << 62;

/// A member in the view of this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The node.
    pub node: NodeId,
    /// Where it is reachable.
    pub address: SocketAddr,
    /// Its state in the view of this node.
    pub liveness: Liveness,
    /// The incarnation that the state belongs to.
    pub incarnation: u64,
    /// Hash of its settings. Engines do not talk to a node with another hash.
    pub fingerprint: u64,
    /// Its metadata.
    pub about: Vec<u8>,
    /// When this entry last changed.
    pub since: Instant,
}

impl Member {
    /// Whether the member takes part in the protocol: it is alive or suspect.
    pub(crate) fn is_live(&self) -> bool {
        self.liveness <= Liveness::Suspect
    }

    /// The precedence of this entry over updates.
    pub(crate) fn precedence(&self) -> Precedence {
        Precedence {
            incarnation: self.incarnation,
            liveness: self.liveness,
            tag: tag(self.address, self.fingerprint, &self.about),
        }
    }
}

/// An update about a member, as sent between nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Update<'a> {
    pub(crate) node: NodeId,
    pub(crate) incarnation: u64,
    pub(crate) liveness: Liveness,
    pub(crate) address: SocketAddr,
    pub(crate) fingerprint: u64,
    pub(crate) about: &'a [u8],
    /// The members that suspect it; only for suspects.
    pub(crate) suspected_by: Vec<NodeId>,
    /// Seconds since it died or left, so that all nodes forget it at about the same time.
    pub(crate) gone_seconds: u32,
}

impl Update<'_> {
    pub(crate) fn precedence(&self) -> Precedence {
        Precedence {
            incarnation: self.incarnation,
            liveness: self.liveness,
            tag: tag(self.address, self.fingerprint, self.about),
        }
    }
}

/// Decides between two updates about a member: on every node, the greater one wins. The order is by
/// incarnation, which only the member itself raises, then by liveness. The tag decides between two
/// processes with the same incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Precedence {
    pub(crate) incarnation: u64,
    pub(crate) liveness: Liveness,
    pub(crate) tag: u32,
}

impl Precedence {
    /// Whether an update with this precedence replaces `held`.
    pub(crate) fn overrides(self, held: Self) -> bool {
        self > held
    }

    /// The hash of a member for the digest of a view.
    pub(crate) fn hash(self, node: NodeId) -> u64 {
        let mut bytes = [0; 17];
        bytes[..4].copy_from_slice(&node.0.to_le_bytes());
        bytes[4..12].copy_from_slice(&self.incarnation.to_le_bytes());
        bytes[12] = self.liveness as u8;
        bytes[13..].copy_from_slice(&self.tag.to_le_bytes());
        xxh3_64(&bytes)
    }
}

/// Whether other nodes can send to the address.
pub(crate) fn is_reachable(address: SocketAddr) -> bool {
    address.port() != 0 && !address.ip().is_unspecified() && !address.ip().is_multicast()
}

/// Appends an address: 4 or 6, then the bytes of the address, then the port.
pub(crate) fn put_address(buffer: &mut Vec<u8>, address: SocketAddr) {
    match address.ip() {
        IpAddr::V4(ip) => {
            put_u8(buffer, 4);
            buffer.extend_from_slice(&ip.octets());
        }
        IpAddr::V6(ip) => {
            put_u8(buffer, 6);
            buffer.extend_from_slice(&ip.octets());
        }
    }
    put_u16(buffer, address.port());
}

/// A short hash of a member's address, settings and metadata.
fn tag(address: SocketAddr, fingerprint: u64, about: &[u8]) -> u32 {
    let mut bytes = Vec::with_capacity(32 + about.len());
    put_address(&mut bytes, address);
    put_u64(&mut bytes, fingerprint);
    put_u32(&mut bytes, about.len() as u32);
    bytes.extend_from_slice(about);
    xxh3_64(&bytes) as u32
}

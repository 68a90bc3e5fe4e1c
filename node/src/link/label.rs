//! Keeps the gossip of two clusters apart, even if they have the same name, settings and secret.
//!
//! Once the cluster is founded, a label precedes each datagram:
//!
//! ```text
//! `DRFT` | 2 | digest of the secret of the hashes, 4 bytes | id of the ring u64, or 0 if unknown
//! ```
//!
//! The fifth byte of a datagram without a label is 1. A node that sends labels drops datagrams that
//! lack its own. Their sender may be a member that has not learnt of the founding, or a founder
//! that began apart. A handshake settles both cases. Before the founding, there are no labels, so
//! an unknown sender needs a handshake too.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use driftless_core::ring::Ring;

use super::Links;
use super::discovery::lock;
use super::secret::{Key, Purpose};
use crate::net;
use crate::settings::{RingSummary, Settings};

const PREFIX: &[u8] = b"DRFT\x02";

/// The label of this node's cluster.
#[derive(Debug)]
pub(super) struct Labels {
    /// Known from a node's first start. It follows from the name if release 0.1 was the founder.
    digest: [u8; 4],
    /// Whether another member has shown that the cluster uses labels.
    seen: AtomicBool,
    /// When a dropped datagram last caused a handshake.
    probed_at: Mutex<Option<Instant>>,
}

impl Labels {
    pub(super) fn new(settings: &Settings) -> Self {
        let hash = Key::from_bytes(&settings.hash_secret().to_le_bytes()).sign(Purpose::Label, &[]);
        let digest = *hash.as_ref().first_chunk().expect("it has 32 bytes");
        Self { digest, seen: AtomicBool::new(false), probed_at: Mutex::default() }
    }

    /// Notes the ring of another member.
    pub(super) fn note(&self, ring: &RingSummary) {
        self.seen.fetch_or(ring.epoch > 0, Ordering::Relaxed);
    }

    fn are_used(&self, ring: &Ring) -> bool {
        ring.epoch().0 > 0 || self.seen.load(Ordering::Relaxed)
    }

    fn put(&self, ring: &Ring, datagram: &[u8]) -> Vec<u8> {
        if !self.are_used(ring) {
            return datagram.to_vec();
        }
        [PREFIX, &self.digest, &ring.id().to_le_bytes(), datagram].concat()
    }

    /// The datagram behind its label. `None` if it may be of another cluster.
    fn take<'b>(&self, ring: &Ring, bytes: &'b [u8]) -> Option<&'b [u8]> {
        let Some(labelled) = bytes.strip_prefix(PREFIX) else {
            return (!self.are_used(ring)).then_some(bytes);
        };
        let (id, datagram) = labelled.strip_prefix(&self.digest)?.split_first_chunk()?;
        let id = u64::from_le_bytes(*id);
        self.seen.fetch_or(id > 0 && id == ring.id(), Ordering::Relaxed);
        let is_other_ring = id > 0 && ring.id() > 0 && id != ring.id();
        (!is_other_ring).then_some(datagram)
    }
}

impl Links {
    /// The packets to send for a datagram of gossip: labelled and signed.
    pub(crate) fn wrap_gossip(&self, to: SocketAddr, datagram: &[u8]) -> Vec<Vec<u8>> {
        let labelled = self.labels.put(&self.status.ring(), datagram);
        let copies = self.guard.sign_copies(to, &labelled);
        [self.guard.sign_datagram(to, &labelled)].into_iter().chain(copies).collect()
    }

    /// The datagram of gossip in a packet, if a member has sent it.
    pub(crate) fn unwrap_gossip<'b>(
        self: &Arc<Self>,
        from: SocketAddr,
        bytes: &'b [u8],
    ) -> Option<&'b [u8]> {
        let labelled = self.guard.check_datagram(from, bytes)?;
        let datagram = self.labels.take(&self.status.ring(), labelled);
        let datagram =
            datagram.filter(|_| labelled.starts_with(PREFIX) || self.may_be_member(from));
        let mut probed_at = lock(&self.labels.probed_at);
        if datagram.is_none() && probed_at.is_none_or(|at| at.elapsed() >= self.reconnect) {
            *probed_at = Some(Instant::now());
            net::spawn(self.clone().identify_sender(from));
        }
        datagram
    }

    /// Whether a datagram without a label counts. Its source may take no connections, as behind a
    /// NAT, so a failed handshake is enough.
    fn may_be_member(&self, from: SocketAddr) -> bool {
        let is_known = self.status.ring().epoch().0 > 0
            || self.vet(|it| it.has_tried(from))
            || self.addresses.borrow().values().any(|address| *address == from);
        is_known && !self.is_foreign(from)
    }

    async fn identify_sender(self: Arc<Self>, from: SocketAddr) {
        // A handshake would reveal the hash secret to an unknown sender.
        let is_known = self.addresses.borrow().values().any(|address| *address == from);
        let may_probe = is_known || !self.screen().may_be_closed();
        let is_member =
            may_probe && self.probe(from).await.is_ok_and(|theirs| !self.is_stranger(&theirs));
        if !is_member {
            let others = tracing::field::Empty;
            tracing::warn!(%from, others, "dropped gossip that is not labelled as this cluster's");
        }
    }
}

//! What all parts of the vetting know: the node, its directory, and who answers at each address.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Action;
use crate::ids::NodeId;
use crate::start::config::StartConfig;
use crate::start::greeting::{Greeting, Identity, RingFacts, differ};
use crate::start::reasons::{Notice, Refusal};
use crate::time::{Instant, Span};

/// The most nodes that any table here remembers.
pub(super) const MAX_NODES: usize = NodeId::MAX.0 as usize;

/// What a node has read from its directory or decided for it, and the timing of its links.
#[derive(Clone, Copy, Debug, Default)]
pub struct Claim {
    /// See [`Greeting::instance`].
    pub instance: u64,
    /// See [`Greeting::secret`].
    pub secret: Option<u64>,
    /// See [`Greeting::origin`].
    pub origin: u64,
    /// Whether the node has run with this directory before.
    pub was_used: bool,
    /// Whether it shows that its cluster has had other nodes, without its ring.
    pub had_others: bool,
    /// The pause between two rounds of questions.
    pub pause: Span,
    /// The time between two probes of gossip.
    pub probe_period: Span,
}

/// The present state of a node.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The time since its start.
    pub now: Instant,
    /// The ring that it follows.
    pub ring: RingFacts,
    /// Whether a replica has keys or entries. It counts only until the ring is founded.
    pub has_keys: bool,
    /// The other nodes that gossip knows.
    pub addresses: Arc<BTreeMap<NodeId, SocketAddr>>,
}

#[derive(Debug)]
pub(super) struct Base {
    pub(super) config: StartConfig,
    pub(super) claim: Claim,
    pub(super) facts: Facts,
    pub(super) is_serving: bool,
    /// Whether the directory shows that its cluster is founded, even without its ring.
    pub(super) has_past: bool,
    pub(super) actions: Vec<Action>,
    /// What the last handshake has shown at each address. `None`: none has succeeded there.
    identities: BTreeMap<SocketAddr, Option<Identity>>,
}

impl Base {
    pub(super) fn new(config: StartConfig, claim: Claim) -> Self {
        Self {
            config,
            claim,
            facts: Facts::default(),
            is_serving: false,
            has_past: claim.had_others,
            actions: Vec::new(),
            identities: BTreeMap::new(),
        }
    }

    pub(super) fn report(&mut self, notice: Notice) {
        self.actions.push(Action::Report(notice));
    }

    pub(super) fn end(&mut self, refusal: Refusal) {
        self.actions.push(Action::End(refusal));
    }

    /// Takes the outcome of a handshake.
    pub(super) fn note(&mut self, at: SocketAddr, theirs: Option<&Greeting>) {
        if self.identities.len() > 2 * MAX_NODES {
            self.identities.pop_first();
        }
        let known = self.identities.entry(at).or_default();
        *known = theirs.map(Greeting::identity).or(*known);
    }

    pub(super) fn has_tried(&self, at: SocketAddr) -> bool {
        self.identities.contains_key(&at)
    }

    pub(super) fn is_foreign(&self, at: SocketAddr) -> bool {
        self.identity_at(at).is_some_and(|theirs| !theirs.matches(self.identity()))
    }

    pub(super) fn shares_identity(&self, theirs: &Greeting) -> bool {
        self.identity().matches(theirs.identity())
    }

    pub(super) fn is_stranger(&self, theirs: &Greeting) -> bool {
        self.identity().excludes(theirs.identity())
    }

    /// Whether the ring is that of the directory. One that is not read yet may hold a founded ring.
    pub(super) fn is_read(&self) -> bool {
        self.is_serving || !self.claim.was_used
    }

    /// Whether a cluster is known to be founded with this node's identity, which is then final.
    pub(super) fn is_founded(&self) -> bool {
        self.has_past || self.facts.ring.is_founded() || self.fellows().any(|it| it.ring > 0)
    }

    /// Whether no other node has ever joined this one, by a ring.
    pub(super) fn is_alone(&self, ring: RingFacts) -> bool {
        !self.claim.had_others && ring.last_node == 1
    }

    pub(super) fn check_rings(&self) -> Result<(), Refusal> {
        let own = self.identity();
        let has_other_ring = |peer: &String| {
            let theirs = peer.parse().ok().and_then(|at| self.identity_at(at));
            theirs.is_some_and(|it| differ(own.ring, it.ring) && !differ(own.origin, it.origin))
        };
        let peers = &self.config.peers;
        let is_astray = peers.iter().all(has_other_ring) && self.fellows().next().is_none();
        match peers.first().filter(|_| is_astray) {
            Some(peer) => Err(Refusal::ForeignPeers(peer.clone())),
            None => Ok(()),
        }
    }

    /// The known nodes with the identity of this one.
    fn fellows(&self) -> impl Iterator<Item = Identity> {
        let own = self.identity();
        self.identities.values().flatten().copied().filter(move |it| it.matches(own))
    }

    fn identity_at(&self, at: SocketAddr) -> Option<Identity> {
        *self.identities.get(&at)?
    }

    fn identity(&self) -> Identity {
        Identity { secret: self.claim.secret, origin: self.claim.origin, ring: self.facts.ring.id }
    }
}

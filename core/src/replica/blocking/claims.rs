//! The keys whose elements are on their way to waiting clients. Later commands on these keys wait
//! (see `held`).
//!
//! A claim begins when the leader takes a write that may wake a client. It ends when the leader
//! takes the write of that client, which fixes its place in the log.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use crate::ids::{Index, NodeId};
use crate::replica::blocking::Waiter;
use crate::time::Instant;

/// Names of keys.
pub(super) type Names = BTreeSet<Vec<u8>>;

/// The claims of one leader.
#[derive(Debug, Default)]
pub(in crate::replica) struct Claims {
    /// How many claims cover each key.
    covered: BTreeMap<Vec<u8>, usize>,
    /// Writes that may add elements, by their entries. Only applying them shows whether they do.
    writes: VecDeque<(Index, Claim)>,
    /// Elements that were offered to clients, the oldest first.
    offers: VecDeque<Offer>,
    /// Whether a claim has ended since [`Claims::take_ended`].
    ended: bool,
}

/// An element that a client may take until a time limit.
#[derive(Debug)]
struct Offer {
    to: Waiter,
    until: Instant,
    claim: Claim,
}

#[derive(Debug)]
struct Claim {
    /// The key that gets the elements.
    name: Vec<u8>,
    /// This key, and all others that the woken clients may change.
    covers: Names,
}

impl Claims {
    pub(in crate::replica) fn is_empty(&self) -> bool {
        self.covered.is_empty()
    }

    pub(in crate::replica) fn covers(&self, name: &[u8]) -> bool {
        self.covered.contains_key(name)
    }

    /// Whether a write that is not applied may have put anything into a key.
    pub(in crate::replica) fn has_write(&self, name: &[u8]) -> bool {
        self.covers(name) && self.writes.iter().any(|(_, claim)| claim.name == name)
    }

    /// Whether a client is about to take an element of a key.
    pub(super) fn has_offer(&self, name: &[u8]) -> bool {
        self.covers(name) && self.offers.iter().any(|offer| offer.claim.name == name)
    }

    /// Whether an element was offered to this client.
    pub(super) fn has_offer_to(&self, waiter: Waiter) -> bool {
        self.offers.iter().any(|offer| offer.to == waiter)
    }

    /// Whether a client of a node is about to take an element.
    pub(in crate::replica) fn awaits(&self, node: NodeId) -> bool {
        self.offers.iter().any(|offer| offer.to.node == node)
    }

    /// The entry at `index` may add elements to a key.
    pub(super) fn add_write(&mut self, index: Index, name: &[u8], covers: Names) {
        let claim = self.begin(name, covers);
        self.writes.push_back((index, claim));
    }

    /// An element of a key was offered to a client.
    pub(super) fn add_offer(&mut self, waiter: Waiter, until: Instant, name: &[u8], covers: Names) {
        let claim = self.begin(name, covers);
        self.offers.push_back(Offer { to: waiter, until, claim });
    }

    /// The batch that was to become the entry `from` becomes several, the last at `to`.
    pub(in crate::replica) fn move_writes(&mut self, from: Index, to: Index) {
        for (index, _) in self.writes.iter_mut().rev().take_while(|(index, _)| *index == from) {
            *index = to;
        }
    }

    /// Ends the claims of applied writes and of overdue offers. Returns the keys of those writes.
    pub(in crate::replica) fn advance(&mut self, applied: Index, now: Instant) -> Names {
        while let Some(offer) = self.offers.pop_front_if(|offer| offer.until <= now) {
            self.end(offer.claim);
        }
        let mut written = Names::new();
        while let Some((_, claim)) = self.writes.pop_front_if(|(index, _)| *index <= applied) {
            written.insert(self.end(claim));
        }
        written
    }

    /// A client of a node takes an element. Its write does not say which client, so the oldest
    /// offer of one of its keys ends.
    pub(in crate::replica) fn take(&mut self, node: NodeId, is_its_key: impl Fn(&[u8]) -> bool) {
        let mut offers = self.offers.iter();
        let at = offers.position(|offer| offer.to.node == node && is_its_key(&offer.claim.name));
        if let Some(offer) = at.and_then(|at| self.offers.remove(at)) {
            self.end(offer.claim);
        }
    }

    /// Ends the offers to clients that will not come.
    pub(in crate::replica) fn cancel(&mut self, is_gone: impl Fn(Waiter) -> bool) {
        while let Some(at) = self.offers.iter().position(|offer| is_gone(offer.to)) {
            let offer = self.offers.remove(at).expect("it was just found");
            self.end(offer.claim);
        }
    }

    /// Whether commands that wait deserve another look.
    pub(in crate::replica) fn has_ended(&self) -> bool {
        self.ended
    }

    /// The same, for the caller that takes this look.
    pub(in crate::replica) fn take_ended(&mut self) -> bool {
        core::mem::take(&mut self.ended)
    }

    fn begin(&mut self, name: &[u8], covers: Names) -> Claim {
        assert!(covers.contains(name), "a claim covers its own key");
        for name in &covers {
            *self.covered.entry(name.clone()).or_default() += 1;
        }
        Claim { name: name.to_vec(), covers }
    }

    fn end(&mut self, Claim { name, covers }: Claim) -> Vec<u8> {
        for name in &covers {
            let count = self.covered.get_mut(name).expect("its claim has counted it");
            *count -= 1;
            if *count == 0 {
                self.covered.remove(name);
            }
        }
        self.ended = true;
        name
    }
}

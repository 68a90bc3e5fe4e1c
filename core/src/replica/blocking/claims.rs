//! The keys whose elements are on their way to waiting clients. Later commands on these keys wait
//! (see `held`).
//!
//! A claim begins when the leader takes a write that may wake a client. It ends when the leader
//! takes the write of that client, which fixes its place in the log. If that is a transaction,
//! the claim ends with its locks.
//!
//! **Invariant: the writes of clients that have blocked on a key come in the order of their
//! offers.** Only one engine's writes keep their order on the way. So a client is told of its offer
//! once the earlier offers to other engines have ended.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use crate::ids::{EngineId, Index, NodeId};
use crate::replica::blocking::Waiter;
use crate::time::Instant;

/// Names of keys.
pub(super) type Names = BTreeSet<Vec<u8>>;

/// The claims of one leader.
#[derive(Debug, Default)]
pub(in crate::replica) struct Claims {
    /// How many claims cover each key.
    covered: BTreeMap<Vec<u8>, usize>,
    /// Writes that may add elements, with their entries and the times of their arrival. Only
    /// applying them shows whether they do.
    writes: VecDeque<(Index, Instant, Claim)>,
    /// Elements that were offered to clients, the oldest first.
    offers: VecDeque<Offer>,
    /// Whether a claim has ended since [`Claims::take_ended`].
    ended: bool,
}

/// An element that a client may take.
#[derive(Debug)]
struct Offer {
    to: Waiter,
    /// The time limit, once the client is told.
    until: Option<Instant>,
    /// Whether the client came before the push. Otherwise it has not blocked, and has no turn.
    has_blocked: bool,
    /// Whether the client takes the element by a transaction across partitions.
    is_across: bool,
    claim: Claim,
}

/// The offers of one key that come before another one.
#[derive(Debug, Default)]
struct Ahead {
    /// The engines of their clients, each with whether its write is a transaction.
    ways: BTreeSet<(NodeId, EngineId, bool)>,
    has_blocked: bool,
    is_untold: bool,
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
        self.covers(name) && self.writes.iter().any(|(.., claim)| claim.name == name)
    }

    /// Whether a client is about to take an element of a key.
    pub(super) fn has_offer(&self, name: &[u8]) -> bool {
        self.covers(name) && self.offers.iter().any(|offer| offer.claim.name == name)
    }

    /// Whether a client was told of its offer, if it has one.
    pub(super) fn is_told(&self, waiter: Waiter) -> Option<bool> {
        self.offers.iter().find(|offer| offer.to == waiter).map(|offer| offer.until.is_some())
    }

    /// Whether a client of a node is about to take an element.
    pub(in crate::replica) fn awaits(&self, node: NodeId) -> bool {
        self.offers.iter().any(|offer| offer.to.node == node && !offer.is_across)
    }

    /// The entry at `index` may add elements to a key, by a write that has `arrived` then.
    pub(super) fn add_write(&mut self, index: Index, arrived: Instant, name: &[u8], covers: Names) {
        let claim = self.begin(name, covers);
        self.writes.push_back((index, arrived, claim));
    }

    /// An element of a key is offered to a client, which is told when that is its turn.
    pub(super) fn add_offer(
        &mut self,
        to: Waiter,
        (has_blocked, is_across): (bool, bool),
        name: &[u8],
        covers: Names,
    ) {
        let claim = self.begin(name, covers);
        self.offers.push_back(Offer { to, until: None, has_blocked, is_across, claim });
    }

    /// Gives a time limit to the offers whose turn has come. Returns their clients and keys, each
    /// with whether it is across partitions.
    pub(super) fn take_turns(&mut self, until: Instant) -> Vec<(Waiter, Vec<u8>, bool)> {
        let mut due = Vec::new();
        let mut lines: BTreeMap<&[u8], Ahead> = BTreeMap::new();
        for offer in &mut self.offers {
            let is_across = offer.is_across;
            let ahead = lines.entry(&offer.claim.name).or_default();
            ahead.ways.insert((offer.to.node, offer.to.engine, is_across));
            ahead.has_blocked |= offer.has_blocked;
            if offer.until.is_some() {
                continue;
            }
            ahead.is_untold |= ahead.has_blocked && ahead.ways.len() > 1;
            if !ahead.is_untold {
                offer.until = Some(until);
                due.push((offer.to, offer.claim.name.clone(), is_across));
            }
        }
        due
    }

    /// The batch that was to become the entry `from` becomes several, the last at `to`.
    pub(in crate::replica) fn move_writes(&mut self, from: Index, to: Index) {
        for (index, ..) in self.writes.iter_mut().rev().take_while(|(index, ..)| *index == from) {
            *index = to;
        }
    }

    /// Ends the claims of applied writes and of overdue offers. Returns the keys of those writes,
    /// each with the arrival of the last one.
    pub(in crate::replica) fn advance(
        &mut self,
        applied: Index,
        now: Instant,
    ) -> BTreeMap<Vec<u8>, Instant> {
        self.end_offers(|offer| offer.until.is_some_and(|until| until <= now));
        let mut written = BTreeMap::new();
        while let Some((_, arrived, claim)) = self.writes.pop_front_if(|it| it.0 <= applied) {
            written.insert(self.end(claim), arrived);
        }
        written
    }

    /// A client of a node takes an element. Its write does not say which client, so the oldest
    /// offer of one of its keys ends.
    pub(in crate::replica) fn take(&mut self, node: NodeId, is_its_key: impl Fn(&[u8]) -> bool) {
        let mut offers = self.offers.iter();
        let at = offers.position(|offer| {
            let may_take = offer.to.node == node && offer.until.is_some() && !offer.is_across;
            may_take && is_its_key(&offer.claim.name)
        });
        if let Some(offer) = at.and_then(|at| self.offers.remove(at)) {
            self.end(offer.claim);
        }
    }

    /// Transactions have had a key, so the clients that were told have had their turn. Returns the
    /// number of the offers of that key that remain.
    pub(super) fn end_across(&mut self, name: &[u8]) -> usize {
        self.end_offers(|it| it.is_across && it.until.is_some() && it.claim.name == name);
        self.offers.iter().filter(|offer| offer.claim.name == name).count()
    }

    /// Ends the offers to clients that will not come.
    pub(in crate::replica) fn cancel(&mut self, is_gone: impl Fn(Waiter) -> bool) {
        self.end_offers(|offer| is_gone(offer.to));
    }

    fn end_offers(&mut self, has_ended: impl Fn(&Offer) -> bool) {
        while let Some(at) = self.offers.iter().position(&has_ended) {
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

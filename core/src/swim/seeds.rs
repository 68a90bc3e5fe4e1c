//! The seeds: addresses through which a node joins its cluster. Nodes may start in any order, so a
//! node contacts each seed until a live member is known there. It does so less often once it has
//! other members.

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::member::Member;
use super::view::View;
use crate::ids::NodeId;
use crate::rng::Rng;
use crate::time::{Instant, Span};

/// The most seeds.
const SEEDS_MAX: usize = 64;

/// The most seeds to contact at once.
const CONTACTS_MAX: usize = 3;

/// The seeds and the members found there.
#[derive(Debug)]
pub(crate) struct Seeds {
    seeds: Vec<Seed>,
    next_at: Option<Instant>,
}

#[derive(Debug)]
struct Seed {
    address: SocketAddr,
    /// The member that last sent a datagram from there, and the address that it advertised then.
    /// That may be another one.
    sender: Option<(NodeId, SocketAddr)>,
}

impl Seeds {
    pub(crate) fn new(addresses: &[SocketAddr], own: SocketAddr) -> Self {
        let mut seeds = Self { seeds: Vec::new(), next_at: None };
        for &address in addresses {
            seeds.add(address, own, Instant(0));
        }
        seeds
    }

    /// Adds a seed to contact from `now` on. Replaces the oldest one if there are too many.
    pub(crate) fn add(&mut self, address: SocketAddr, own: SocketAddr, now: Instant) {
        if address == own {
            return;
        }
        if let Some(known) = self.seeds.iter_mut().find(|seed| seed.address == address) {
            // The node that was last heard there may have left the address to another.
            known.sender = None;
            return;
        }
        if self.seeds.len() == SEEDS_MAX {
            self.seeds.remove(0);
        }
        self.seeds.push(Seed { address, sender: None });
        self.next_at = Some(self.next_at.map_or(now, |at| at.min(now)));
    }

    /// Notes that an incarnation of `node` sent a datagram from the address `from`.
    pub(crate) fn heard(&mut self, from: SocketAddr, node: NodeId, incarnation: u64, view: &View) {
        // A late datagram does not show where that node is now.
        if view.member(node).is_some_and(|member| member.incarnation > incarnation) {
            return;
        }
        for seed in self.seeds.iter_mut().filter(|seed| seed.address == from) {
            seed.sender = view.member(node).map(|member| (node, member.address));
        }
    }

    /// The seeds to contact now.
    pub(crate) fn due(
        &mut self,
        now: Instant,
        view: &View,
        every: Span,
        rng: &mut Rng,
    ) -> Vec<SocketAddr> {
        if self.next_at.is_none_or(|at| at > now) {
            return Vec::new();
        }
        let alone = view.live() <= 1;
        self.next_at = Some(now.plus(if alone { every } else { Span(every.0 * 4) }));
        let missing =
            self.seeds.iter().filter(|seed| !seed.is_joined(view)).map(|seed| seed.address);
        let mut missing: Vec<SocketAddr> = missing.collect();
        let max = if alone { CONTACTS_MAX } else { 1 };
        while missing.len() > max {
            let dropped = rng.up_to(missing.len() as u64 - 1);
            missing.swap_remove(dropped as usize);
        }
        missing
    }

    pub(crate) fn stop(&mut self) {
        self.next_at = None;
    }

    pub(crate) fn wake_at(&self) -> Option<(Instant, &'static str)> {
        self.next_at.map(|at| (at, "seeds"))
    }
}

impl Seed {
    /// Whether a live member is known there. One that left may return without knowing this node.
    fn is_joined(&self, view: &View) -> bool {
        // A sender that has moved may have left the address to another node.
        let sender = self.sender.and_then(|(node, advertised)| {
            view.member(node).filter(|member| member.address == advertised)
        });
        let found = sender.or_else(|| view.members().find(|member| member.address == self.address));
        found.is_some_and(Member::is_live)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_seed_replaces_the_oldest_at_the_limit() {
        let at = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
        let mut seeds = Seeds::new(&[], at(1));
        let max = SEEDS_MAX as u16;
        (1..=max + 3).for_each(|port| seeds.add(at(port), at(1), Instant(0)));
        seeds.add(at(9), at(1), Instant(0));
        let kept: Vec<_> = seeds.seeds.iter().map(|seed| seed.address.port()).collect();
        // A node's own address is not a seed, and a known seed keeps its position.
        assert_eq!(kept, (4..=max + 3).collect::<Vec<_>>());
    }
}

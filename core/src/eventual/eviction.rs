//! Eviction (R18): each replica evicts for its own node, and its batches remove the same keys
//! everywhere.
//!
//! Clients may read a key at one replica only. So under an LRU or LFU policy, replicas tell each
//! other which keys are used. Such a list travels as a batch does, but enters no log. It has the
//! byte [`ACCESSES`], and the hash of a key (4 bytes) for each use.

use alloc::vec::Vec;

use crate::bytes::{Malformed, put_u32};
use crate::command::accessed_by;
use crate::context::eviction_choice::{self, Round, Victims};
use crate::context::{Context, Request};
use crate::crdt::Crdt;
use crate::eventual::EventualReplica;
use crate::eventual::log::BatchBytes;
use crate::eventual::peers::RowPeers;
use crate::headroom::{EVICTION_PAUSED, Occupancy, Policy, Usage};
use crate::ids::{Key, PartitionId};
use crate::time::WallTime;

/// The first byte of a list of accesses. That of a batch is its version, which is never 0.
pub(super) const ACCESSES: u8 = 0;
/// The most bytes of hashes in one list.
const MAX_LISTED: usize = 4 << 10;
/// Stand-ins are spared up to this part of the evictable keys of their node. Otherwise they would
/// displace all other keys during a long cut.
const SPARED_PART: u64 = 4;

/// Which replicas of an engine evict for the excess of their node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Evictors {
    /// A lagging replica may yet learn of deletions, so the headroom goes first.
    None,
    /// A stand-in has only the latest writes. Even the coldest of them is hotter than most keys of
    /// the filled replicas.
    Filled,
    All,
}

impl Evictors {
    pub(crate) fn among<'r>(
        replicas: impl Iterator<Item = &'r EventualReplica>,
        headroom: &Occupancy,
        context: &Context<'_>,
    ) -> Self {
        if headroom.excess() == 0 {
            return Self::None;
        }
        if headroom.awaits_eviction() {
            return Self::All;
        }
        let mut unfilled = 0;
        for replica in replicas {
            if replica.is_lagging(context) {
                return Self::None;
            }
            if !replica.standing().is_filled() {
                unfilled += replica.usage(headroom.policy, context).evictable;
            }
        }
        let spared = headroom.used.evictable / SPARED_PART / u64::from(context.config.engines);
        if unfilled > spared { Self::All } else { Self::Filled }
    }

    pub(crate) fn include(self, replica: &EventualReplica) -> bool {
        self == Self::All || self == Self::Filled && replica.standing().is_filled()
    }
}

/// What one replica keeps for eviction.
#[derive(Debug, Default)]
pub(super) struct Eviction {
    victims: Victims,
    /// The hashes of the accesses since the last list.
    untold: Vec<u8>,
}

impl Eviction {
    /// What a replica uses in memory.
    pub(super) fn usage(&self, crdt: &Crdt, policy: Policy, now: WallTime) -> Usage {
        let data = crdt.live_memory() as u64;
        let view = crdt.view();
        let keys = eviction_choice::share(
            data,
            eviction_choice::evictable(view, policy),
            view.live_memory() as u64,
        );
        // The size of the garbage is unknown. A token amount lets writes wait for its sweep.
        let evictable = keys.max(if crdt.has_garbage(now) { EVICTION_PAUSED + 1 } else { 0 });
        let memory = data + self.victims.memory() as u64;
        Usage { memory, data, largest: data, evictable, ..Usage::default() }
    }

    /// Follows the policies of the nodes with a replica.
    pub(super) fn follow(&mut self, crdt: &Crdt, peers: &RowPeers, context: &Context<'_>) {
        let nodes = peers.nodes().chain([context.config.node]);
        let policies = nodes.filter_map(|node| Some(context.peers.headrooms.of(node)?.policy));
        self.victims.follow(policies, crdt.view(), context);
    }

    /// Evicts its share of the excess of this node, into the open batch.
    pub(super) fn evict(
        &mut self,
        crdt: &mut Crdt,
        headroom: &Occupancy,
        context: &mut Context<'_>,
    ) {
        let chosen = self.victims.choose(crdt.view(), headroom, &mut Round::default(), context);
        let names: Vec<_> =
            chosen.iter().map(|it| (it.key.keyspace, it.key.name.to_vec())).collect();
        if !names.is_empty() {
            context.counts.evicted += names.len() as u64;
            let keys = names.iter().map(|(keyspace, name)| Key { keyspace: *keyspace, name });
            crdt.evict(keys, context.now.wall);
        }
    }

    /// A command has run here. Its keys count as used if they exist.
    #[inline]
    pub(super) fn note(&mut self, request: &Request<'_>, crdt: &Crdt, context: &mut Context<'_>) {
        let Some(accesses) = &mut self.victims.accesses else { return };
        accessed_by(&request.command(), crdt.view(), &mut |key| {
            // A write that has paused may yet create its keys.
            if crdt.view().get(key).is_some() || crdt.is_writing() {
                let hash = accesses.hash_of(key);
                accesses.note(hash, context.now.mono, context.rng);
                put_u32(&mut self.untold, hash);
            }
        });
    }

    /// Tells the peers of the accesses since the last call.
    #[inline]
    pub(super) fn tell(&mut self, id: PartitionId, peers: &RowPeers, context: &mut Context<'_>) {
        if self.untold.is_empty() {
            return;
        }
        for hashes in self.untold.chunks(MAX_LISTED) {
            let list = [&[ACCESSES], hashes].concat();
            peers.send_batch(id, &BatchBytes::Plain(list.into()), context);
        }
        self.untold.clear();
        self.untold.shrink_to(MAX_LISTED);
    }

    /// Takes the hashes in the list of a peer.
    pub(super) fn on_accesses(
        &mut self,
        hashes: &[u8],
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        self.victims.hear(hashes, context)
    }
}

//! Keeps a replica within its part of the memory: its writes in flight, its log and its snapshots.
//!
//! **Invariant: the quotas of all partitions add up to the memory that is free below the hard
//! limit, plus one result for each engine that leads, and one for a transaction across
//! partitions.**
//!
//! * `usage`: what a replica counts towards the memory limit.
//! * `eviction`: removes keys by the eviction policy.
//! * `expiry`: removes keys whose TTL has ended.
//! * `large_writes`: lets writes in parts take turns.

pub(super) mod eviction;
pub(super) mod expiry;
mod large_writes;
pub(super) mod usage;

use crate::command::{self, Built, DraftLimits, Quota};
use crate::context::portion::{Footprint, Portion};
use crate::context::{Context, Origin};
use crate::ids::Index;
use crate::replica::apply::script_caches::Retention;
use crate::replica::base::Base;
use crate::replica::forwarding::WriteOrder;
use crate::replica::read::changes::{index_of, version_of};
use crate::replica::transactions::participant::Participant;
use crate::replica::{Outbox, Replica};
use crate::resp::Args;

/// The size of a write predicts that of the next ones for this many entries and milliseconds.
const PREDICTS_ENTRIES: u64 = 64;
const PREDICTS_MS: u64 = 1_000;
/// Fewer bytes of keys stay until a snapshot has replaced them.
const WORTH_DROPPING: usize = 64 << 10;

/// The limits of one replica.
#[derive(Debug, Default)]
pub(super) struct Memory {
    pub(super) portion: Portion,
    pub(super) write_order: WriteOrder,
    retention: Retention,
    /// The last entry with the quota of the favoured partition, until it is applied.
    favoured_until: Option<Index>,
}

impl Memory {
    /// Lets the log have the present size of the script caches, before a write that depends on it.
    #[inline(never)]
    pub(super) fn update_retention(
        &mut self,
        base: &mut Base,
        participant: &Participant,
        context: &Context<'_>,
    ) {
        // A write set must trim streams as its draft did.
        if participant.locks().is_some() {
            return;
        }
        let term = base.raft.term();
        let replicas = self.portion.replicas;
        if let Some(bytes) = self.retention.news(base.id, term, replicas, &base.store, context) {
            base.push_operation(|entry| command::encode_retention(bytes, entry));
        }
    }

    /// The quota of a write that joins the batch now, if it gets one.
    #[inline(never)]
    pub(super) fn grant_quota(
        &mut self,
        base: &Base,
        participant: &Participant,
        context: &mut Context<'_>,
    ) -> Option<Quota> {
        let now = context.now.mono;
        let config = context.config;
        let free = free_memory(base, context)?;
        let mut bytes = self.part_of(base, participant, free);
        let favoured = &mut context.peers.headrooms.favoured;
        if favoured.is_none_or(|(id, until)| id == base.id || until <= now) {
            // The time matters only if this replica is deleted first.
            *favoured = Some((base.id, now.plus(config.timing.request_timeout)));
            self.favoured_until = Some(base.batch_index());
            bytes = bytes.max(free.min(config.limits.result_bytes as u64));
        }
        Some(Quota::new(&base.store, bytes))
    }

    /// The part of the free memory for the writes of this log. Under locks, a draft gets half.
    fn part_of(&self, base: &Base, participant: &Participant, free: u64) -> u64 {
        let is_locked = participant.is_active || base.store.has_locks();
        free.div_ceil(self.portion.replicas << u8::from(is_locked))
    }
}

impl Replica {
    pub(crate) fn footprint(&self) -> Footprint {
        Footprint {
            log: self.base.raft.log.bytes() as usize
                + self.base.batch.bytes()
                + self.applying.copied_bytes(),
            kept: self.base.store.snapshot_memory()
                + self.base.store.memory_of_shadows()
                + self.feeds.memory(&self.base.store),
            received: self.snapshot.received().unwrap_or(0),
        }
    }

    /// Whether the writes that it has taken leave room for another one.
    #[inline]
    pub(super) fn has_log_headroom(&self) -> bool {
        let settled = self.applying.open_batch().unwrap_or(self.base.raft.commit());
        let taken = self.base.raft.log.bytes_after(settled) as usize + self.base.batch.bytes();
        !self.base.is_proposing() && taken <= self.memory.portion.open_log
    }

    /// Whether a large command has to stay out because of the held ones. Those enter the log
    /// together, whatever room it has then.
    #[inline]
    pub(crate) fn holds_too_much_for(&self, args: &Args<'_>, context: &Context<'_>) -> bool {
        self.held.bytes() > self.memory.portion.open_log
            && args.bytes_len() > context.config.limits.entry_bytes
    }

    /// Takes new limits, and frees what exceeds them. Returns whether it has to finish this turn.
    pub(crate) fn fit(&mut self, portion: Portion, context: &Context<'_>) -> bool {
        self.memory.portion = portion;
        if !portion.keeps_spare_log && self.base.raft.leads() {
            self.release_log(context);
        }
        let drops = portion.lacks_snapshot_headroom && self.may_drop_keys();
        if drops {
            self.base.store.clear(None, version_of(self.base.applied, u16::MAX.into()));
            self.base.store.take_events();
            self.history.begin(self.base.applied, &mut self.base.store);
            self.scrub.note_keys_dropped(&mut self.base, context.now.mono);
            self.memory.portion.lacks_snapshot_headroom = false;
        }
        drops
    }

    /// Whether it has keys that nothing uses, and that a snapshot is about to replace.
    fn may_drop_keys(&self) -> bool {
        let is_used = self.base.raft.leads() || self.is_within_entry() || self.scripts.has_reads();
        self.snapshot.received().is_some()
            && self.base.store.live_memory() >= WORTH_DROPPING
            && !is_used
            && !self.scrub.has_dropped_keys()
    }

    /// The limits for the draft of a transaction across partitions.
    pub(crate) fn draft_limits(&self, context: &Context<'_>) -> DraftLimits {
        let free = free_memory(&self.base, context);
        let [own, shared] = free.map_or([u64::MAX; 2], |free| {
            [self.memory.part_of(&self.base, &self.participant, free), free]
        });
        let [own, shared] = [own, shared].map(|it| usize::try_from(it).unwrap_or(usize::MAX));
        let max = context.config.limits.result_bytes;
        DraftLimits { max, own, shared }
    }

    /// Lets another partition have the large quota, once the writes here need it no longer.
    #[inline]
    pub(super) fn return_quota(&mut self, context: &mut Context<'_>) {
        let is_over = |last| last <= self.settled().0 || !self.base.raft.leads();
        if self.memory.favoured_until.is_some_and(is_over) {
            self.memory.favoured_until = None;
            context.peers.headrooms.favoured.take_if(|(id, _)| *id == self.base.id);
        }
    }

    /// Whether the open commands of this node are likely to use up its part of the quota. Then the
    /// next one waits, so that it does not fail while there is memory.
    #[inline(never)]
    pub(crate) fn awaits_quota(&self, outbox: &Outbox, context: &Context<'_>) -> bool {
        let built = Built::of(&self.base.store);
        let predicts = built.last > 0
            && self.base.applied.0 <= index_of(built.version).0 + PREDICTS_ENTRIES
            && self.base.clock(context).0 <= built.at.0 + PREDICTS_MS;
        if !predicts {
            return false;
        }
        let Some(free) = free_memory(&self.base, context) else { return false };
        let senders = context.ring.row(self.base.id).nodes().count() as u64;
        let open = outbox.commands().open_writes() + self.waiters.len() + self.base.batch.len();
        // Without an open write, there is nothing to wait for.
        if open == 0 {
            return false;
        }
        let expected = (open as u64 + 1) * built.last * senders;
        expected > free / self.memory.portion.replicas
    }

    /// Whether the open writes are likely to fill half of its part of the free memory, once they
    /// are indexed. Then the next one waits, because no report shows that memory yet. The other
    /// half is for the keys that are applied and not indexed, and for the error of the estimate.
    #[inline]
    pub(crate) fn awaits_index_memory(&self, outbox: &Outbox, context: &Context<'_>) -> bool {
        self.base.store.index_weight() > 0 && self.outgrows_by_indexes(outbox, context)
    }

    #[inline(never)]
    fn outgrows_by_indexes(&self, outbox: &Outbox, context: &Context<'_>) -> bool {
        let Self { base, memory, waiters, .. } = self;
        let Some(free) = free_memory(base, context) else { return false };
        let senders = context.ring.row(base.id).nodes().count() as u64;
        let taken = base.raft.log.bytes_after(base.applied) + base.batch.bytes() as u64;
        let open = taken + outbox.bytes() as u64 * senders;
        let expected = open.saturating_mul(1 + base.store.index_weight());
        if expected <= free / memory.portion.replicas / 2 {
            return false;
        }
        // Each node may have one open write, so none starves, or waits for a lost majority.
        !base.batch.is_empty()
            || outbox.commands().open_writes() > 0
            || waiters.iter().any(|it| matches!(it.origin, Origin::Client(_) | Origin::Engine(..)))
    }
}

/// The least memory that a node of the partition has below its hard limit. `None` if writes get
/// no quotas.
fn free_memory(base: &Base, context: &Context<'_>) -> Option<u64> {
    let ring = context.ring;
    let headrooms = &context.peers.headrooms;
    let own = headrooms.storable.filter(|_| ring.has(base.id))?;
    // A follower that lags will have at least the keys that are here.
    let keys = base.store.live_memory() as u64;
    let reports = context.holders_of(base.id, false).filter_map(|node| headrooms.of(node));
    let free = reports
        .map(|headroom| headroom.hard_limit().saturating_sub(headroom.used.memory.max(keys)));
    Some(free.fold(own, u64::min))
}

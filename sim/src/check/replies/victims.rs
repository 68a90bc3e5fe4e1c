//! The part of [`EvictsByPolicy`](super::evicts_by_policy) that compares the keys which a leader
//! evicts with those that it keeps.
//!
//! * It evicts only for a node above 80% of its limit, and at most one key beyond that excess.
//!   [`Sizes`](super::sizes::Sizes) tells the excess.
//! * It evicts no key that it has locked for a transaction.
//! * Under `volatile-ttl`, it keeps no key with an earlier deadline than a victim.
//! * Under LRU and LFU, it keeps no *cold* key, which was written once and never read, instead of a
//!   *hot* one, which was read twice since then.
//!
//! No rule rests on chance. The last two apply only if the sample of the leader has all its keys,
//! and a read counts only while the leader has dropped no access data.
//!
//! Finds: `ReadsLeaveKeysCold`, `LongestTtlEvicted`, `WholeSampleEvicted`.

use std::collections::BTreeMap;

use driftless_core::engine::part_of_batch;
use driftless_core::headroom::Policy;
use driftless_core::ids::KEYSPACES;
use driftless_core::{
    Engine, Index, Instant, Key, Keyspace, PartitionId, ReplicaView, Role, Span, Term, WallTime,
};

use crate::check::as_modelled::LockSet;
use crate::check::batch;
use crate::check::model::database::{Bytes, Place};
use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;

/// The start of the names of cold keys, and the number of digits after it.
const COLD: &str = "{a}cold:";
const DIGITS: usize = 5;
/// A leader can tell which of two accesses this far apart came first.
const RESOLUTION: Span = Span::millis(20);

/// The latest leader of each partition.
#[derive(Debug, Default)]
pub(crate) struct Victims(BTreeMap<PartitionId, Leader>);

/// The leader at the time when a read was sent, and its clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Read(PartitionId, Term, Instant);

#[derive(Debug, Default)]
struct Leader {
    term: Term,
    /// Its last entry, and the last one applied, unless it is within the next.
    last: Index,
    applied: Option<Index>,
    /// The locks in the entries that it has yet to apply.
    locks: BTreeMap<Index, Vec<LockSet>>,
    /// The locks that it has logged and not ended, with their entry.
    open_locks: Option<(Index, LockSet)>,
    /// The entry of the last eviction that it had chosen before this turn.
    chosen: Index,
    /// The parts of a large batch, so far.
    batch: Bytes,
    /// Its clock, if it tracks accesses and no earlier leader serves reads.
    clock: Option<Instant>,
    /// When it has logged the write of each cold key. One that it got twice is not cold.
    cold: BTreeMap<Bytes, Option<Instant>>,
    /// When the answered reads of each hot key were sent. A former victim has lost its access data.
    hot: BTreeMap<Place, Option<Vec<Instant>>>,
}

/// The name of a cold key.
pub(crate) fn cold_key(number: u64) -> String {
    format!("{COLD}{number:0DIGITS$}")
}

impl Victims {
    /// A client sends a read.
    pub(crate) fn read_sent(&self, partition: PartitionId) -> Option<Read> {
        let leader = self.0.get(&partition)?;
        Some(Read(partition, leader.term, leader.clock?))
    }

    /// That read has found its key.
    pub(crate) fn read_hit(&mut self, Read(partition, term, sent): Read, place: Place) {
        if let Some(leader) = self.0.get_mut(&partition).filter(|it| it.term == term)
            && let Some(reads) = leader.hot.entry(place).or_insert(Some(Vec::new()))
        {
            reads.push(sent);
        }
    }

    /// An engine has finished a turn. `excess` tells that of the nodes with some limit. `Err`
    /// describes a violation.
    pub(crate) fn after_turn(
        &mut self,
        engine: &Engine,
        excess: &dyn Fn(u64) -> u64,
    ) -> Result<(), String> {
        let views = engine.finished().iter().filter_map(|id| engine.view(*id));
        for view in views.filter(|view| view.role == Role::Leader) {
            let leader = self.0.entry(view.partition).or_default();
            // A sealed partition serves no reads.
            if leader.term < view.term || leader.term == view.term && view.store().is_sealed() {
                *leader = Leader { term: view.term, last: view.last, ..Leader::default() };
            } else if leader.term == view.term {
                let id = view.partition.0;
                leader
                    .follow(&view, excess)
                    .map_err(|what| format!("the leader of partition {id} {what}"))?;
            }
        }
        Ok(())
    }
}

impl Leader {
    fn follow(
        &mut self,
        view: &ReplicaView<'_>,
        excess: &dyn Fn(u64) -> u64,
    ) -> Result<(), String> {
        let now = view.known_accesses().map(|known| known.end);
        let mut victims = Vec::new();
        for index in self.last.0 + 1..=view.last.0 {
            let Some((_, entry)) = view.entry(Index(index)) else {
                self.cold.values_mut().for_each(|it| *it = None);
                self.open_locks = None;
                continue;
            };
            let (part, is_last) = part_of_batch(entry).unwrap_or((batch::body_of(entry), true));
            self.batch.extend_from_slice(part);
            let body = if is_last { std::mem::take(&mut self.batch) } else { continue };
            for name in
                body.windows(COLD.len() + DIGITS).filter(|it| it.starts_with(COLD.as_bytes()))
            {
                self.cold.entry(name.to_vec()).and_modify(|it| *it = None).or_insert(now);
            }
            self.check_locks(Index(index), &body, view)?;
            _ = batch::each(&body, |_, operation, _| {
                victims.extend(batch::evicted(operation).into_iter().flatten().map(|it| it.0));
                if let Some(keys) = LockSet::of_operation(operation) {
                    self.locks.entry(Index(index)).or_default().push(keys);
                }
            });
        }
        self.locks.retain(|index, _| *index > view.applied);
        let applied = (!view.within_entry).then_some(view.applied);
        let cause = view.last_eviction();
        if let Some((index, headroom)) = cause.filter(|_| !victims.is_empty()) {
            let excess = excess(headroom.memory);
            let limit = headroom.memory;
            if excess == 0 {
                let key = victims[0].1.escape_ascii();
                return Err(format!(
                    "evicts `{key}`, although the keys fit into 80% of {limit} bytes"
                ));
            }
            let has_same_keys = applied.is_some() && applied == self.applied && index > self.chosen;
            if !Excuse::EvictedAmidWrites.count_if(!has_same_keys) {
                check_amount(&victims, excess, view)?;
                self.check_choice(&victims, headroom.policy, view)?;
            }
        }
        self.hot.extend(victims.into_iter().map(|place| (place, None)));
        self.last = view.last;
        self.applied = applied;
        self.chosen = cause.map_or(Index(0), |it| it.0);
        self.clock = now.filter(|_| view.serves && view.lease_age().is_some());
        Ok(())
    }

    /// Follows the locks through a new batch, which must evict none of their keys.
    fn check_locks(
        &mut self,
        index: Index,
        body: &[u8],
        view: &ReplicaView<'_>,
    ) -> Result<(), String> {
        // A seal before the locks makes them void.
        let mut open =
            self.open_locks.take().filter(|(at, _)| *at > view.applied || view.store().has_locks());
        let mut verdict = Ok(());
        let decoded = batch::each(body, |_, operation, _| {
            if let Some(keys) = LockSet::of_operation(operation) {
                open = Some((index, keys));
            } else if LockSet::is_ended_by(operation) {
                open = None;
            } else if let Some((_, keys)) = &open
                && let Some(victims) = batch::evicted(operation)
                && let Some(((_, name), _)) =
                    victims.iter().find(|(place, _)| keys.covers(&place.1))
            {
                verdict = Err(format!("evicts `{}`, which is locked", name.escape_ascii()));
            }
        });
        self.open_locks = open.filter(|_| decoded.is_ok());
        verdict
    }

    fn check_choice(
        &self,
        victims: &[Place],
        policy: Policy,
        view: &ReplicaView<'_>,
    ) -> Result<(), String> {
        let mut keys: Vec<(Option<WallTime>, Place)> = Vec::new();
        for keyspace in 0..KEYSPACES {
            view.store().scan(Keyspace(keyspace), 0, usize::MAX, &mut |name, value| {
                if value.expires_at.is_some() || !policy.is_volatile() {
                    keys.push((value.expires_at, (keyspace, name.to_vec())));
                }
            });
        }
        // A locked key cannot be evicted, however cold it is.
        for locked in LockSet::of_store(view.store()).iter().chain(self.locks.values().flatten()) {
            keys.retain(|(_, place)| {
                victims.contains(place) || !Excuse::Locked.count_if(locked.covers(&place.1))
            });
        }
        let (gone, kept): (Vec<_>, Vec<_>) = keys.iter().partition(|it| victims.contains(&it.1));
        if policy == Policy::VolatileTtl
            && let (Some((Some(late), victim)), Some((Some(soon), other))) =
                (gone.iter().max(), kept.iter().min())
            && soon < late
        {
            let victim = victim.1.escape_ascii();
            let other = other.1.escape_ascii();
            let sooner = late.0 - soon.0;
            return Err(format!(
                "evicts `{victim}` and keeps `{other}`, whose TTL is {sooner} ms shorter"
            ));
        }
        let cold = kept.iter().filter_map(|(_, (_, name))| Some(((*self.cold.get(name)?)?, name)));
        let known = view.known_accesses().filter(|_| policy.needs_accesses());
        let (Some((written, cold)), Some(known)) = (cold.min(), known) else {
            return Ok(());
        };
        let reads = |place: &Place| {
            let all = self.hot.get(place).into_iter().flatten().flatten();
            all.filter(|sent| **sent > written.plus(RESOLUTION).max(known.start)).count()
        };
        Rare::HotKeySpared.count_if(kept.iter().any(|it| reads(&it.1) >= 2));
        victims.iter().find(|it| reads(it) >= 2).map_or(Ok(()), |hot| {
            let reads = reads(hot);
            let hot = hot.1.escape_ascii();
            let cold = cold.escape_ascii();
            let policy = policy.name();
            Err(format!(
                "evicts `{hot}` by `{policy}` and keeps `{cold}`; `GET {hot}` ran {reads} times \
                 after the only use of {cold}"
            ))
        })
    }
}

fn check_amount(victims: &[Place], excess: u64, view: &ReplicaView<'_>) -> Result<(), String> {
    let sizes = victims.iter().filter_map(|(keyspace, name)| {
        view.store().memory_of(Key { keyspace: Keyspace(*keyspace), name })
    });
    let bytes = sizes.clone().sum::<usize>();
    let largest = sizes.max().unwrap_or(0);
    if ((bytes - largest) as u64) < excess {
        return Ok(());
    }
    let keys = victims.len();
    Err(format!("evicts {keys} keys with {bytes} bytes to free {excess}"))
}

//! Chooses the keys that a partition evicts. Consensus and eventual partitions use the same rules.
//!
//! Each partition of a full node is asked for a share of the excess, by its size. That alone would
//! drain a partition of hot keys as fast as one of cold keys. So a partition spares the keys that
//! were used lately, and the excess remains for the others. *Lately* is measured in demands, which
//! all partitions of a node get at the same rate, on whichever thread or node they are led.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::context::Context;
use crate::context::accesses::Accesses;
use crate::headroom::{Occupancy, Policy};
use crate::ids::{KEYSPACES, Keyspace};
use crate::store::{Candidate, Store};
use crate::time::{Instant, Span, WallTime};

/// The most keys in one operation, and the most bytes of their names: about a millisecond.
const MAX_KEYS: u64 = 512;
const MAX_NAME_BYTES: usize = 32 << 10;
/// Candidates for each key that goes, and the least number of them.
const CANDIDATES_PER_KEY: u64 = 8;
const MIN_CANDIDATES: u64 = 64;
/// A lap ends when a partition has been asked for this part of its keys.
const LAP_PART: u64 = 4;
/// The first lap has no previous one, so it spares the keys that were used this shortly before it.
const BEFORE_FIRST_LAP: Span = Span::millis(100);

/// What a partition keeps to choose keys.
#[derive(Debug, Default)]
pub(crate) struct Victims {
    /// Only while the policy of some replica needs them.
    pub(crate) accesses: Option<Box<Accesses>>,
    /// By keyspace: the hash at which the search for candidates goes on, like the hand of a clock.
    hands: [u64; KEYSPACES as usize],
    /// When the previous and the present lap began. A key that was used in either is spared.
    laps: Option<[Instant; 2]>,
    /// Bytes that the present lap has asked for.
    asked: u64,
}

/// The choices for one demand. A large one needs several, which take a turn each and need not wait
/// for each other's commits.
#[derive(Debug, Default)]
pub(crate) struct Round {
    /// Bytes that will be free without a further choice.
    freed: u64,
    /// By keyspace: the deadline and hash behind all victims so far, which may still be there.
    behind: [(WallTime, u64); KEYSPACES as usize],
    /// Whether the last choice was too small for the demand.
    goes_on: bool,
}

impl Round {
    /// Begins a round while expiry is about to free some bytes. No live key goes for those.
    pub(crate) fn beside(expiring: u64) -> Self {
        Self { freed: expiring, ..Self::default() }
    }

    pub(crate) fn goes_on(&self) -> bool {
        self.goes_on
    }

    /// Notes a choice for a demand of `bytes`.
    fn note(&mut self, victims: &[Candidate<'_>], bytes: u64) {
        let mut freed = 0;
        let mut names = 0;
        for victim in victims {
            freed += victim.bytes as u64;
            names += victim.key.name.len();
            let behind = &mut self.behind[usize::from(victim.key.keyspace.0)];
            *behind = (victim.expires_at.unwrap_or_default(), victim.next_hash).max(*behind);
        }
        let is_full = victims.len() as u64 >= MAX_KEYS || names >= MAX_NAME_BYTES;
        self.freed += freed;
        self.goes_on = is_full && freed < bytes;
    }
}

impl Victims {
    pub(crate) fn memory(&self) -> usize {
        self.accesses.as_deref().map_or(0, Accesses::memory)
    }

    /// Keeps a table of accesses for the keys of a store, if one of these policies needs it.
    pub(crate) fn follow(
        &mut self,
        policies: impl Iterator<Item = Policy>,
        store: &Store,
        context: &Context<'_>,
    ) {
        let Some(policy) = policies.filter(|it| it.needs_accesses()).max_by_key(|it| it.is_lfu())
        else {
            self.accesses = None;
            self.laps = None;
            return;
        };
        let new = || Box::new(Accesses::new(context.config.secret, context.now.mono));
        let accesses = self.accesses.get_or_insert_with(new);
        accesses.by_frequency = policy.is_lfu();
        accesses.reserve(count(store, Policy::AllKeysRandom));
    }

    /// Takes the accesses that another replica has served: a hash of four bytes for each.
    pub(crate) fn hear(
        &mut self,
        hashes: &[u8],
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let (hashes, []) = hashes.as_chunks() else { return Err(Malformed) };
        if let Some(accesses) = &mut self.accesses {
            for hash in hashes {
                accesses.note(u32::from_le_bytes(*hash), context.now.mono, context.rng);
            }
        }
        Ok(())
    }

    /// The keys of a store that go for the excess of a node. There may be none this time.
    pub(crate) fn choose<'s>(
        &mut self,
        store: &'s Store,
        headroom: &Occupancy,
        round: &mut Round,
        context: &mut Context<'_>,
    ) -> Vec<Candidate<'s>> {
        let own = evictable(store, headroom.policy);
        let bytes = demanded(store, headroom).saturating_sub(round.freed);
        round.goes_on = false;
        if bytes == 0 {
            return Vec::new();
        }
        // At the limit, writes wait for the eviction, so no key is spared.
        let spares = !headroom.awaits_eviction();
        // Chance rounds a demand for a part of a key. Otherwise a small partition would lose as
        // many keys as a large one. All partitions together still give about one key, or more.
        let key_bytes = own.div_ceil(count(store, headroom.policy));
        let all = headroom.used.evictable;
        let min = share(key_bytes, own, all);
        if spares && context.rng.up_to(key_bytes - 1) >= bytes.max(min) {
            return Vec::new();
        }
        let mut victims = self.coldest(store, (bytes, headroom.policy), round, context);
        round.note(&victims, bytes);
        let Some(accesses) = &mut self.accesses else { return victims };
        let now = context.now.mono;
        let lately = Instant(now.0 - BEFORE_FIRST_LAP.0.min(accesses.age(now).0 / 2));
        let [previous, present] = *self.laps.get_or_insert([lately, now]);
        self.asked += victims.iter().map(|victim| victim.bytes as u64).sum::<u64>();
        if self.asked >= own / LAP_PART {
            self.laps = Some([present, now]);
            self.asked = 0;
        }
        if spares && headroom.policy.needs_accesses() {
            victims.retain(|victim| accesses.heat(victim.key, now).idle >= now.since(previous));
        }
        for victim in &victims {
            accesses.forget(victim.key, now);
        }
        victims
    }

    /// The coldest of some candidates, as many as the demand needs.
    fn coldest<'s>(
        &mut self,
        store: &'s Store,
        (bytes, policy): (u64, Policy),
        round: &Round,
        context: &mut Context<'_>,
    ) -> Vec<Candidate<'s>> {
        let keys = count(store, policy);
        let all = count(store, Policy::AllKeysRandom);
        let wanted = share(all, bytes, store.live_memory() as u64).clamp(1, MAX_KEYS);
        let sample = (wanted * CANDIDATES_PER_KEY).max(MIN_CANDIDATES);
        let mut candidates = Vec::new();
        for (keyspace, hand) in (0..).map(Keyspace).zip(&mut self.hands) {
            // A keyspace gets its share of the sample. Chance rounds it, so that a keyspace with
            // few keys loses no more than others.
            let own = sample * count_in(store, keyspace, policy);
            let own = ((own + context.rng.up_to(keys.max(1) - 1)) / keys.max(1)) as usize;
            let is_sparse = store.len_expiring(keyspace) * CANDIDATES_PER_KEY < store.len(keyspace);
            if policy == Policy::VolatileTtl || (policy.is_volatile() && is_sparse) {
                let from = round.behind[usize::from(keyspace.0)];
                candidates.extend(store.candidates_by_deadline(keyspace, from).take(own));
            } else {
                let fits = |it: &Candidate<'_>| !policy.is_volatile() || it.expires_at.is_some();
                let found = store.candidates_from(keyspace, *hand).filter(fits).take(own);
                candidates.extend(found.inspect(|candidate| *hand = candidate.next_hash));
            }
        }
        candidates.sort_by_cached_key(|candidate| {
            let rank = match (policy, &self.accesses) {
                (Policy::VolatileTtl, _) => candidate.expires_at.map_or(u64::MAX, |at| at.0),
                (_, Some(accesses)) if policy.needs_accesses() => {
                    accesses.heat(candidate.key, context.now.mono).rank(policy.is_lfu())
                }
                _ => context.rng.bits(),
            };
            // Of two keys that this replica has not seen in use, the older write goes first.
            (rank, candidate.version)
        });
        let mut freed = 0;
        let mut names = 0;
        let is_needed = |candidate: &Candidate<'_>| {
            let is_needed = freed < bytes && names < MAX_NAME_BYTES;
            freed += candidate.bytes as u64;
            names += candidate.key.name.len();
            is_needed
        };
        candidates.into_iter().take(wanted as usize).take_while(is_needed).collect()
    }
}

/// Bytes of the keys of a store that a policy may evict.
pub(crate) fn evictable(store: &Store, policy: Policy) -> u64 {
    if policy == Policy::NoEviction {
        return 0;
    }
    share(store.live_memory() as u64, count(store, policy), count(store, Policy::AllKeysRandom))
}

/// Bytes that a node asks of a store. Its report may not show the last eviction yet, so each one
/// goes half the way.
pub(crate) fn demanded(store: &Store, headroom: &Occupancy) -> u64 {
    let own = share(
        headroom.excess().div_ceil(2),
        evictable(store, headroom.policy),
        headroom.used.evictable,
    );
    // The keys take their part of the indexes with them.
    let keys = store.live_memory() as u64;
    share(own, keys, keys + store.index_memory() as u64)
}

/// The keys that a policy may evict.
fn count(store: &Store, policy: Policy) -> u64 {
    (0..KEYSPACES).map(|keyspace| count_in(store, Keyspace(keyspace), policy)).sum()
}

fn count_in(store: &Store, keyspace: Keyspace, policy: Policy) -> u64 {
    if policy.is_volatile() { store.len_expiring(keyspace) } else { store.len(keyspace) }
}

/// `amount` times `part` of `whole`, rounded up, and at most `amount`.
pub(crate) fn share(amount: u64, part: u64, whole: u64) -> u64 {
    let product = u128::from(amount) * u128::from(part.min(whole));
    product.div_ceil(whole.max(1).into()) as u64
}

//! Eviction: while a node with a replica is short of memory, the leader chooses keys by the policy
//! of that node, and proposes to remove them.
//!
//! **Invariant: only an operation of the log evicts, and only the versions that it names.** So
//! replicas stay equal, and a key that was written after the choice stays.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::command::{self, CommandId, Scope, Spec};
use crate::config::planted;
use crate::context::{Context, Request};
use crate::ids::{Index, KEYSPACES, Key, Keyspace, NodeId};
use crate::replica::Replica;
use crate::replica::accesses::Accesses;
use crate::replica::changes::version_of;
use crate::resp::{Args, Reply};
use crate::room::{Policy, Usage};
use crate::store::{Candidate, Store};
use crate::time::Instant;

/// The most keys in one operation, and the most bytes of their names: about a millisecond.
const MOST_KEYS: u64 = 512;
const MOST_NAME_BYTES: usize = 32 << 10;
/// Candidates for each key that goes, and the least number of them.
const CANDIDATES_PER_KEY: u64 = 8;
const LEAST_CANDIDATES: u64 = 64;

const IDLETIME: CommandId = CommandId::named("object|idletime");
const FREQ: CommandId = CommandId::named("object|freq");

/// What a leader keeps for eviction.
#[derive(Debug, Default)]
pub(super) struct Eviction {
    /// Only while the policy of some replica needs them.
    accesses: Option<Box<Accesses>>,
    /// By keyspace: the hash at which the search for candidates goes on, like the hand of a clock.
    hands: [u64; KEYSPACES as usize],
    /// The last entry that evicts.
    last: Index,
    /// The demand that it served, and when.
    served: Option<(Demand, Instant)>,
}

/// What a node asks of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Demand {
    bytes: u64,
    policy: Policy,
    node: NodeId,
    /// The memory that the node has reported.
    used: u64,
}

impl Eviction {
    #[inline]
    pub(super) fn tracks_accesses(&self) -> bool {
        self.accesses.is_some()
    }
}

impl Replica {
    /// What this replica uses in memory, at a node with this policy.
    pub(crate) fn usage(&self, policy: Policy, context: &Context<'_>) -> Usage {
        let data = self.store.live_memory() as u64;
        let accesses = self.eviction.accesses.as_deref().map_or(0, Accesses::memory);
        Usage {
            memory: data + (self.store.changes().memory() + accesses) as u64,
            data,
            largest: data,
            evictable: self.evictable(policy, context),
            pending: self.raft.log.bytes_after(self.applied),
            ..Usage::default()
        }
    }

    /// Bytes of the keys that a policy may evict. A new partition of a resharding evicts none,
    /// because it has to mirror the old ones.
    fn evictable(&self, policy: Policy, context: &Context<'_>) -> u64 {
        if policy == Policy::NoEviction || !context.partitioning.has(self.id) {
            return 0;
        }
        let candidates = count(&self.store, policy);
        let all = count(&self.store, Policy::AllKeysRandom);
        share(self.store.live_memory() as u64, candidates, all)
    }

    /// Follows the policies of the nodes with a replica. Returns the largest of their demands.
    pub(crate) fn eviction_demand(&mut self, context: &Context<'_>) -> Option<Demand> {
        let leads = self.raft.leads();
        if !(leads || planted!(ReplicaEvictsAlone, context.config.bug)) {
            self.eviction.accesses = None;
            return None;
        }
        let nodes = context.ring.row(self.id).nodes();
        let rooms = nodes.filter_map(|node| Some((node, context.peers.rooms.of(node)?)));
        let policies = rooms.clone().map(|(_, room)| room.policy);
        self.track_accesses(
            policies.filter(|it| it.needs_accesses()).max_by_key(|it| it.is_lfu()),
            context,
        );
        let demands = rooms.filter(|(_, room)| room.excess() > 0).map(|(node, room)| {
            // The report may not show the last eviction yet, so each one goes half the way.
            let own = self.evictable(room.policy, context);
            let bytes = share(room.excess().div_ceil(2), own, room.used.evictable);
            Demand { bytes, policy: room.policy, node, used: room.used.memory }
        });
        let counts = |demand: &Demand| demand.bytes > 0 && self.has_evicted(demand.node, context);
        demands.filter(counts).max_by_key(|demand| demand.bytes)
    }

    fn track_accesses(&mut self, policy: Option<Policy>, context: &Context<'_>) {
        let Some(policy) = policy.filter(|_| context.partitioning.has(self.id)) else {
            self.eviction.accesses = None;
            return;
        };
        let new = || Box::new(Accesses::new(context.config.secret, context.now.mono));
        let accesses = self.eviction.accesses.get_or_insert_with(new);
        accesses.by_frequency = policy.is_lfu();
        accesses.reserve(count(&self.store, Policy::AllKeysRandom));
    }

    /// Whether a node has the last eviction. One that lags behind would ask for ever more.
    fn has_evicted(&self, node: NodeId, context: &Context<'_>) -> bool {
        let mut followers = self.raft.leading().into_iter().flat_map(|leading| &leading.matched);
        node == context.config.node
            || followers.any(|(follower, last)| *follower == node && *last >= self.eviction.last)
    }

    /// Proposes to evict keys, unless an earlier proposal has not shown its effect yet. Returns
    /// whether it did.
    pub(crate) fn evict(&mut self, demand: Demand, context: &mut Context<'_>) -> bool {
        let (now, config) = (context.now.mono, context.config);
        let is_same_report = self.eviction.served.is_some_and(|(served, at)| {
            (served.node, served.used) == (demand.node, demand.used)
                && now.since(at) < config.timing.resend_every
        });
        if planted!(ReplicaEvictsAlone, config.bug) && !self.raft.leads() {
            return self.evict_alone(demand, context);
        }
        // An entry that another leader has replaced will never be applied.
        let last = self.eviction.last.min(self.raft.log.last());
        let may_propose = self.serves() && self.batch.has_place() && !self.is_held();
        if !may_propose || is_same_report || last > self.applied {
            return false;
        }
        let (index, mut operation) = (self.batch_index(), Vec::new());
        let any = Demand { policy: Policy::AllKeysRandom, ..demand };
        let asked = planted!(demand, config.bug, PermanentKeyEvicted => any);
        let victims = self.eviction.choose(&self.store, asked, context);
        if victims.is_empty() {
            return false;
        }
        command::encode_evict(victims.iter().map(|it| (it.key, it.version)), &mut operation);
        for victim in &victims {
            self.touched.note(victim.key.name, index);
            self.eviction.accesses.iter_mut().for_each(|accesses| accesses.forget(victim.key));
        }
        self.push_operation(|entry| entry.extend_from_slice(&operation));
        (self.eviction.last, self.eviction.served) = (index, Some((demand, now)));
        true
    }

    /// For a planted bug: removes a key without an entry.
    fn evict_alone(&mut self, demand: Demand, context: &mut Context<'_>) -> bool {
        let victims = self.eviction.choose(&self.store, demand, context);
        let Some(Candidate { key, .. }) = victims.first() else { return false };
        let (keyspace, name) = (key.keyspace, key.name.to_vec());
        let version = version_of(self.applied, u16::MAX.into()).max(self.store.changes().last());
        self.store.evict(Key { keyspace, name: &name }, version);
        true
    }

    /// Notes that a command uses its keys.
    #[cold]
    pub(super) fn note_accesses(&mut self, request: &Request<'_>, context: &mut Context<'_>) {
        let Some(accesses) = &mut self.eviction.accesses else { return };
        let mut note = |spec: &Spec, keyspace, args: &Args<'_>| {
            for key in command::keys_of(spec, args, keyspace).filter(|_| counts_as_access(spec)) {
                accesses.note(key, context.now.mono, context.chance);
            }
        };
        if request.spec.scope != Scope::Exec {
            return note(request.spec, request.keyspace, &request.args);
        }
        for queued in command::queued_in(&request.args).unwrap_or_default() {
            note(queued.spec, queued.keyspace, &queued.args);
        }
    }

    /// A read has found a key. The functions of OBJECT IDLETIME and FREQ know only the store, so
    /// their `answer` is replaced here.
    #[cold]
    pub(super) fn note_hit(
        &mut self,
        request: &Request<'_>,
        answer: &mut Vec<u8>,
        context: &mut Context<'_>,
    ) {
        let Request { spec, keyspace, ref args, proto, .. } = *request;
        let Some(accesses) = &self.eviction.accesses else { return };
        if spec.id != IDLETIME && !(spec.id == FREQ && accesses.by_frequency) {
            return self.note_accesses(request, context);
        }
        let key = command::keys_of(spec, args, keyspace).next().expect("the read has found it");
        let heat = accesses.heat(key, context.now.mono);
        answer.clear();
        let mut reply = Reply::new(answer, proto);
        match spec.id {
            FREQ => reply.count(heat.frequency.into()),
            _ if accesses.by_frequency => reply.error(NO_IDLE_TIME),
            _ => reply.count(heat.idle.as_millis() / 1_000),
        }
    }
}

const NO_IDLE_TIME: &str = "ERR An LFU maxmemory policy is selected, idle time not tracked. Please \
    note that when switching between policies at runtime LRU and LFU data will take some time to \
    adjust.";

impl Eviction {
    /// The coldest of some candidates, as many as the demand needs.
    fn choose<'s>(
        &mut self,
        store: &'s Store,
        Demand { bytes, policy, .. }: Demand,
        context: &mut Context<'_>,
    ) -> Vec<Candidate<'s>> {
        let (keys, all) = (count(store, policy), count(store, Policy::AllKeysRandom));
        let wanted = share(all, bytes, store.live_memory() as u64).clamp(1, MOST_KEYS);
        let sample = (wanted * CANDIDATES_PER_KEY).max(LEAST_CANDIDATES);
        let mut candidates = Vec::new();
        for (keyspace, hand) in (0..).map(Keyspace).zip(&mut self.hands) {
            // A keyspace gets its share of the sample. Chance rounds it, so that a keyspace with
            // few keys loses no more than others.
            let own = sample * count_in(store, keyspace, policy);
            let own = ((own + context.chance.up_to(keys.max(1) - 1)) / keys.max(1)) as usize;
            let is_sparse = store.len_expiring(keyspace) * CANDIDATES_PER_KEY < store.len(keyspace);
            if policy == Policy::VolatileTtl || (policy.is_volatile() && is_sparse) {
                candidates.extend(store.candidates_by_deadline(keyspace).take(own));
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
                _ => context.chance.bits(),
            };
            // Of two keys that this leader has not seen in use, the older write goes first.
            (rank, candidate.version)
        });
        let (mut freed, mut names) = (0, 0);
        let is_needed = |candidate: &Candidate<'_>| {
            let is_needed = freed < bytes && names < MOST_NAME_BYTES;
            (freed, names) = (freed + candidate.bytes as u64, names + candidate.key.name.len());
            is_needed
        };
        candidates.into_iter().take(wanted as usize).take_while(is_needed).collect()
    }
}

/// Whether a command makes its keys warmer. As in Redis, questions about a key do not.
fn counts_as_access(spec: &Spec) -> bool {
    const QUESTIONS: [&str; 8] =
        ["del", "exists", "expiretime", "pexpiretime", "pttl", "ttl", "type", "unlink"];
    !spec.name.contains('|') && spec.name != "watch" && !QUESTIONS.contains(&spec.name)
}

/// The keys that a policy may evict.
fn count(store: &Store, policy: Policy) -> u64 {
    (0..KEYSPACES).map(|keyspace| count_in(store, Keyspace(keyspace), policy)).sum()
}

fn count_in(store: &Store, keyspace: Keyspace, policy: Policy) -> u64 {
    if policy.is_volatile() { store.len_expiring(keyspace) } else { store.len(keyspace) }
}

/// `amount` times `part` of `whole`, rounded up, and at most `amount`.
fn share(amount: u64, part: u64, whole: u64) -> u64 {
    let product = u128::from(amount) * u128::from(part.min(whole));
    product.div_ceil(whole.max(1).into()) as u64
}

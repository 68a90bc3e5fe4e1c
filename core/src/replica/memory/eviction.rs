//! Eviction: while a node with a replica is short of memory, the leader chooses keys by the policy
//! of that node, and proposes to remove them. [`eviction_choice`] says which keys it chooses.
//!
//! **Invariant: only an operation of the log evicts, and only the versions that it names.** So
//! replicas stay equal, and a key that was written after the choice stays.
//!
//! Only the leader has a table of accesses. Followers send it those that they serve. Without LRU or
//! LFU, that begins with the first OBJECT IDLETIME: the leader then asks by an empty list.

use alloc::vec::Vec;

use crate::bytes::{Malformed, put_u32};
use crate::command::{self, CommandId, IDLETIME};
use crate::context::eviction_choice::{self, Round, Victims};
use crate::context::{Context, Request};
use crate::headroom::{Occupancy, Policy};
use crate::ids::{Index, Key, NodeId};
use crate::message::{self, Message};
use crate::replica::Replica;
use crate::replica::base::Base;
use crate::replica::memory::expiry;
use crate::replica::read::touched::Touched;
use crate::replica::snapshot::backup::Holds;
use crate::replica::transactions::participant::Participant;
use crate::resp::Reply;
use crate::ring::Level;
use crate::store::Store;
use crate::time::Instant;

const FREQ: CommandId = CommandId::named("object|freq");

/// A follower sends its accesses with each measurement, or once they have this many bytes.
const MAX_UNTOLD: usize = 4 << 10;

/// What a replica keeps for eviction.
#[derive(Debug, Default)]
pub(crate) struct Eviction {
    victims: Victims,
    round: Round,
    /// At a follower under LRU or LFU: the hashes of the accesses that its leader lacks.
    untold: Option<Vec<u8>>,
    /// Whether a client has asked a leader of the partition for an idle time.
    has_idle_times: bool,
    /// The last entry that evicts.
    last: Index,
    /// The report that has caused that entry.
    cause: Option<Occupancy>,
    served: Option<Served>,
}

/// The demand that a leader has served last.
#[derive(Clone, Copy, Debug)]
struct Served {
    node: NodeId,
    /// The memory that this node had reported.
    used: u64,
    at: Instant,
}

/// What a node asks of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Demand {
    bytes: u64,
    node: NodeId,
    headroom: Occupancy,
}

impl Demand {
    /// Bytes that the node asks of all its partitions.
    pub(crate) fn excess(&self) -> u64 {
        self.headroom.excess()
    }
}

impl Eviction {
    pub(in crate::replica) fn memory(&self) -> usize {
        self.victims.memory()
    }

    /// Whether the eviction policy needs to know which keys are used.
    #[inline]
    pub(crate) fn tracks_accesses(&self) -> bool {
        self.victims.accesses.is_some() || self.untold.is_some()
    }

    /// The key with this hash is used now. Every access ends here.
    fn note(&mut self, hash: u32, context: &mut Context<'_>) {
        if let Some(accesses) = &mut self.victims.accesses {
            accesses.note(hash, context.now.mono, context.rng);
        } else if let Some(untold) = &mut self.untold {
            put_u32(untold, hash);
        }
    }

    /// Whether the last operation has met only a part of the demand of this node.
    fn goes_on_for(&self, node: NodeId) -> bool {
        self.round.goes_on() && self.served.is_some_and(|served| served.node == node)
    }

    /// Follows the policies of the nodes with a replica. Returns the largest of their demands.
    pub(crate) fn demand(&mut self, base: &Base, context: &mut Context<'_>) -> Option<Demand> {
        self.tell_accesses(base, context);
        let leads = base.raft.leads();
        let context = &*context;
        let is_wanted = self.has_idle_times || leader_wants_accesses(base, context);
        self.untold = (!leads && is_wanted).then(Vec::new);
        // A new partition of a resharding has to mirror the old ones.
        if !leads || !context.partitioning.has(base.id) {
            self.victims.follow(core::iter::empty(), &base.store, context);
            self.round = Round::default();
            return None;
        }
        let nodes = context.ring.row(base.id).nodes();
        let headrooms = nodes.filter_map(|node| Some((node, context.peers.headrooms.of(node)?)));
        let for_idle_times = self.has_idle_times.then_some(Policy::AllKeysLru);
        let policies = headrooms.clone().map(|(_, headroom)| headroom.policy).chain(for_idle_times);
        self.victims.follow(policies, &base.store, context);
        let demands =
            headrooms.filter(|(_, headroom)| headroom.excess() > 0).map(|(node, headroom)| {
                Demand {
                    bytes: eviction_choice::demanded(&base.store, headroom),
                    node,
                    headroom: *headroom,
                }
            });
        let is_fresh =
            |node| context.peers.headrooms.is_fresh(node, context.now.mono, &context.config.timing);
        let is_up_to_date = |node| self.goes_on_for(node) || self.has_evicted(base, node, context);
        let counts = |&Demand { bytes, node, .. }: &Demand| {
            bytes > 0
                && is_fresh(node)
                && base.raft.follower(node).is_none_or(|follower| !follower.is_spared())
                && is_up_to_date(node)
        };
        let demand = demands.filter(counts).max_by_key(|demand| demand.bytes);
        if demand.is_none() {
            self.round = Round::default();
        }
        demand
    }

    /// Whether a node has the last eviction. One that lags behind would ask for ever more.
    fn has_evicted(&self, base: &Base, node: NodeId, context: &Context<'_>) -> bool {
        let mut followers = base.raft.leading().into_iter().flat_map(|leading| &leading.matched);
        node == context.config.node
            || followers.any(|(follower, last)| *follower == node && *last >= self.last)
    }

    /// Proposes to evict keys, unless an earlier round has not shown its effect yet. Returns
    /// whether it did.
    fn evict(
        &mut self,
        base: &mut Base,
        holds: &Holds,
        participant: &Participant,
        touched: &mut Touched,
        demand: Demand,
        context: &mut Context<'_>,
    ) -> bool {
        let now = context.now.mono;
        let config = context.config;
        let is_same_report = self.served.is_some_and(|Served { node, used, at }| {
            (node, used) == (demand.node, demand.headroom.used.memory)
                && now.since(at) < config.timing.resend_every
        });
        // An entry that another leader has replaced will never be applied.
        let last = self.last.min(base.raft.log.last());
        let may_propose = base.serves() && base.batch.has_place() && !holds.is_active();
        let goes_on = self.goes_on_for(demand.node);
        // A report that does not show the last round yet would evict twice for the same excess.
        let is_effect_unknown = is_same_report || last > base.applied;
        let has_cause = goes_on || !is_effect_unknown;
        if !may_propose || !has_cause {
            return false;
        }
        if !goes_on {
            let expires = expiry::next_expiry(base, participant, context).is_some()
                && !context.sessions.pause.lasts(now);
            let expiring = if expires { base.store.overdue_memory(base.clock(context)) } else { 0 };
            self.round = Round::beside(expiring);
        }
        let index = base.batch_index();
        let mut operation = Vec::new();
        let Self { victims, round, .. } = self;
        let mut victims = victims.choose(&base.store, &demand.headroom, round, context);
        if let Some(locked) = participant.locks() {
            victims.retain(|victim| !locked.covers(victim.key.name));
        }
        self.served =
            Some(Served { node: demand.node, used: demand.headroom.used.memory, at: now });
        if victims.is_empty() {
            return false;
        }
        command::encode_evict(victims.iter().map(|it| (it.key, it.version)), &mut operation);
        for victim in &victims {
            touched.note(victim.key.name, index);
        }
        base.push_operation(|entry| entry.extend_from_slice(&operation));
        self.last = index;
        self.cause = Some(demand.headroom);
        true
    }

    /// The entry of the last eviction that it has proposed, and the report that has caused it.
    pub(crate) fn last(&self) -> Option<(Index, Occupancy)> {
        Some((self.last, self.cause?))
    }

    /// Since when it remembers every access, if it tracks them.
    pub(crate) fn knows_accesses_since(&self) -> Option<Instant> {
        Some(self.victims.accesses.as_ref()?.complete_since)
    }

    /// Notes that a command uses its keys.
    #[cold]
    pub(in crate::replica) fn note_accesses(
        &mut self,
        base: &Base,
        request: &Request<'_>,
        context: &mut Context<'_>,
    ) {
        self.note_keys(base, context, |store, note| {
            command::accessed_by(&request.command(), store, note);
        });
    }

    /// The same for calls of a transaction across partitions.
    pub(crate) fn note_calls(&mut self, base: &Base, calls: &[u8], context: &mut Context<'_>) {
        self.note_keys(base, context, |store, note| command::accessed_by_calls(calls, store, note));
    }

    /// Tells the scripts that begin next whether to list the keys that they use.
    pub(in crate::replica) fn ask_for_accesses(&self, context: &mut Context<'_>) {
        let calls = &mut context.interpreter.calls;
        let is_wanted = self.tracks_accesses() && !calls.is_muted;
        calls.access_secret = is_wanted.then_some(context.config.secret);
    }

    /// Notes these keys, for the scripts that have just ended.
    pub(in crate::replica) fn note_scripts(&mut self, context: &mut Context<'_>) {
        for hash in core::mem::take(&mut context.interpreter.calls.accesses) {
            self.note(hash, context);
        }
    }

    fn note_keys(
        &mut self,
        base: &Base,
        context: &mut Context<'_>,
        list: impl FnOnce(&Store, &mut dyn FnMut(Key<'_>)),
    ) {
        let secret = context.config.secret;
        if self.tracks_accesses() {
            list(&base.store, &mut |key| self.note(command::access_hash(key, secret), context));
        }
        if self.untold.as_ref().is_some_and(|untold| untold.len() >= MAX_UNTOLD) {
            self.tell_accesses(base, context);
        }
    }

    /// Sends the leader the accesses that it lacks. They are only hints, so they may get lost.
    fn tell_accesses(&mut self, base: &Base, context: &mut Context<'_>) {
        let Some(untold) = self.untold.as_mut().map(core::mem::take) else { return };
        let is_open = |to: &NodeId| *to != context.config.node && !context.clogged(*to);
        if let Some(leader) = base.raft.leader().filter(is_open) {
            for hashes in untold.chunks(MAX_UNTOLD) {
                message::send(
                    &mut context.out.sends,
                    leader.0,
                    &Message::Accesses(base.id, hashes),
                );
            }
        }
    }

    /// At each heartbeat: a leader that keeps idle times asks its followers for their accesses.
    pub(in crate::replica) fn ask_followers(&self, base: &Base, context: &mut Context<'_>) {
        if self.has_idle_times && base.raft.leads() {
            let me = context.config.node;
            let followers = context.ring.row(base.id).nodes().filter(|it| *it != me);
            for node in followers.filter(|it| context.peers.alive(*it)) {
                message::send(&mut context.out.sends, node.0, &Message::Accesses(base.id, &[]));
            }
        }
    }

    /// Takes the accesses that a follower has served, or the request of a leader for them.
    pub(crate) fn on_accesses(
        &mut self,
        hashes: &[u8],
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        if hashes.is_empty() {
            self.has_idle_times = true;
            self.untold.get_or_insert_default();
        }
        self.victims.hear(hashes, context)
    }

    /// A read has run, with this many `hits`. The functions of OBJECT IDLETIME and FREQ know only
    /// the store, so their `reply` is replaced here.
    #[cold]
    pub(in crate::replica) fn note_read(
        &mut self,
        base: &Base,
        request: &Request<'_>,
        hits: u64,
        response: &mut Vec<u8>,
        context: &mut Context<'_>,
    ) {
        let Request { spec, keyspace, ref args, proto, .. } = *request;
        // Followers of an earlier level would not report their reads.
        if spec.id == IDLETIME && base.raft.leads() && context.ring.level() >= Level::RELEASE_0_8 {
            self.has_idle_times = true;
            if self.victims.accesses.is_none() {
                self.victims.follow(core::iter::once(Policy::AllKeysLru), &base.store, context);
            }
        }
        let warms = command::counts_as_access(spec);
        if warms && !spec.is_plain {
            self.note_accesses(base, request, context);
        } else if warms && hits > 0 {
            // This spares GET and its like a second lookup.
            self.note_keys(base, context, |_, note| note(Key { keyspace, name: args.at(1) }));
        }
        let Some(accesses) = &self.victims.accesses else { return };
        let asks_frequency = spec.id == FREQ && accesses.by_frequency;
        let asks_heat = spec.id == IDLETIME || asks_frequency;
        if hits == 0 || !asks_heat {
            return;
        }
        let key = command::keys_of(spec, args, keyspace).next().expect("the read has found it");
        let now = context.now.mono;
        response.clear();
        let mut reply = Reply::new(response, proto);
        match spec.id {
            FREQ => reply.count(accesses.heat(key, now).frequency.into()),
            _ if accesses.by_frequency => reply.error(NO_IDLE_TIME),
            _ => reply.count(accesses.min_idle(key, now).as_millis() / 1_000),
        }
    }
}

impl Replica {
    /// Lends its parts to [`Eviction::evict`].
    pub(crate) fn evict(&mut self, demand: Demand, context: &mut Context<'_>) -> bool {
        let Self { eviction, base, holds, participant, touched, .. } = self;
        eviction.evict(base, holds, participant, touched, demand, context)
    }
}

const NO_IDLE_TIME: &str = "ERR An LFU maxmemory policy is selected, idle time not tracked. Please \
    note that when switching between policies at runtime LRU and LFU data will take some time to \
    adjust.";

fn leader_wants_accesses(base: &Base, context: &Context<'_>) -> bool {
    let wants =
        |node| context.peers.headrooms.of(node).is_some_and(|it| it.policy.needs_accesses());
    context.partitioning.has(base.id) && context.ring.row(base.id).nodes().any(wants)
}

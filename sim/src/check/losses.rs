//! The keys that leaders have evicted, and the writes that power cuts have taken. Each excuses
//! what it explains, and nothing else.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::engine::part_of_batch;
use driftless_core::headroom::Policy;
use driftless_core::store::{Store, Version};
use driftless_core::{Index, Key, Keyspace, NodeId, PartitionId, Term};

use super::history::{KeyId, Kind, Operation, OperationId, Reply};
use super::observe::Moment;
use super::reply_matches_commit::write_token;
use super::{Checkers, evicts_by_policy};
use crate::coverage::excuse::Excuse;

impl Checkers {
    /// The evictions and the lost writes so far.
    pub(crate) fn losses(&self) -> &Losses {
        &self.losses
    }

    /// The nodes may evict keys by this policy.
    pub(crate) fn evicts_by(&mut self, policy: Policy) {
        self.policy = policy;
    }

    /// The process of a node has ended, and its machine keeps all that it has written. Call this
    /// after [`Checkers::crashed`].
    pub(crate) fn keeps_written(&mut self, node: NodeId) {
        self.killed.push(node);
    }

    /// A write is answered at the level `local`, so it may be lost with its leader.
    pub(crate) fn replied_by_leader(&mut self, id: OperationId) {
        let token = write_token(self.history.operation(id));
        if token.and_then(|token| self.replies.copies(token)).is_none() {
            Excuse::LocalAck.count();
            if let Some(token) = token {
                self.waits.wrote_early(self.history.operation(id).client, token);
            }
            self.losses.voids(id);
        }
    }

    /// The only call of a script has failed. The log may have the operation, which
    /// changed nothing.
    pub(crate) fn failed_in_script(&mut self, id: OperationId) {
        if let Some(token) = write_token(self.history.operation(id)) {
            self.replies.had_no_effect(token);
        }
    }

    /// Whether a write is in a committed entry, or the logs cannot tell.
    pub(crate) fn may_be_committed(&self, id: OperationId) -> bool {
        let token = write_token(self.history.operation(id)).filter(|_| !self.replies.is_blind());
        token.is_none_or(|token| self.replies.copies(token).is_some())
    }

    /// Checks the evictions that have just entered the log of a replica with this store.
    pub(super) fn check_evictions(&mut self, store: &Store) {
        while let Some(eviction) = self.replies.take_eviction() {
            evicts_by_policy::check(&eviction, self.policy, store, &mut self.found);
            self.losses.evictions.push(eviction);
        }
    }
}

/// A leader has logged the eviction of a key.
#[derive(Clone, Debug)]
pub struct Eviction {
    /// The version that it names.
    pub version: Version,
    place: (Keyspace, Vec<u8>),
    entry: (PartitionId, Index),
    /// When the entry was committed.
    committed: Option<Moment>,
}

impl Eviction {
    pub(super) fn new(entry: (PartitionId, Index), key: (u8, Vec<u8>), version: u64) -> Self {
        Self { version: Version(version), place: (Keyspace(key.0), key.1), entry, committed: None }
    }

    /// Its key.
    pub fn key(&self) -> Key<'_> {
        Key { keyspace: self.place.0, name: &self.place.1 }
    }
}

/// The end of a log that a later leader lacks.
#[derive(Debug)]
struct LostEnd {
    partition: PartitionId,
    /// When its first entry was written, and when the leader lacked it.
    span: (Moment, Moment),
    bytes: Vec<u8>,
}

impl LostEnd {
    fn names(&self, name: &str) -> bool {
        name.is_empty() || self.bytes.windows(name.len()).any(|part| part == name.as_bytes())
    }
}

/// When a command was sent, and when its outcome became known.
pub(crate) type Flight = (Moment, Moment);

/// All losses of a run.
#[derive(Debug, Default)]
pub(crate) struct Losses {
    evictions: Vec<Eviction>,
    /// The number of evictions whose entries are committed or replaced.
    settled: usize,
    /// Each entry, with when it was written. They are kept only if writes may be lost.
    entries: BTreeMap<(PartitionId, Index, Term), (Moment, Vec<u8>)>,
    lost: Vec<LostEnd>,
    /// Until when each replica has run with lost entries that it had applied.
    astray: BTreeMap<(PartitionId, NodeId), Moment>,
    /// The operations whose replies promise nothing.
    void: BTreeSet<OperationId>,
    /// When a write of each key was last lost.
    keys: BTreeMap<KeyId, Moment>,
}

impl Losses {
    /// All evictions, oldest first.
    pub(crate) fn evictions(&self) -> &[Eviction] {
        &self.evictions
    }

    /// Whether an eviction of a key may have taken effect after a moment.
    pub(crate) fn is_evicted_since(&self, name: &str, since: Moment) -> bool {
        self.evicted_until(name) >= Some(since)
    }

    /// The latest moment at which an eviction of a key may take effect.
    pub(crate) fn evicted_until(&self, name: &str) -> Option<Moment> {
        let own = self.evictions.iter().filter(|it| it.place.1 == name.as_bytes());
        own.map(|it| it.committed.unwrap_or(Moment(u64::MAX))).max()
    }

    /// Whether a power cut has taken any committed entry.
    pub(crate) fn has_lost_any(&self) -> bool {
        !self.lost.is_empty()
    }

    /// Whether that may be a write that was sent and answered at these moments.
    pub(crate) fn has_lost_between(&self, name: &str, sent: Moment, replied: Moment) -> bool {
        self.lost.iter().any(|end| end.span.0 <= replied && sent <= end.span.1 && end.names(name))
    }

    /// The same, and counts the excuse. The empty name stands for any key.
    pub(crate) fn excuses(&self, name: &str, (sent, replied): Flight) -> bool {
        Excuse::LostWrite.count_if(self.has_lost_between(name, sent, replied))
    }

    /// A number that grows with each loss of entries that name a key. The empty name fits all.
    pub(crate) fn count_of(&self, name: &str) -> usize {
        self.lost.iter().filter(|end| end.names(name)).count()
    }

    /// Whether a replica may have shown lost entries of a partition since some moment.
    pub(crate) fn has_forked_since(&self, id: PartitionId, since: Moment) -> bool {
        self.lost.iter().any(|end| end.partition == id && since <= end.span.1)
            || self.astray.iter().any(|((of, _), until)| *of == id && since <= *until)
    }

    /// Notes whether a replica runs with lost entries.
    pub(super) fn strays(&mut self, at: Moment, replica: (PartitionId, NodeId), is_astray: bool) {
        if is_astray {
            self.astray.insert(replica, Moment(u64::MAX));
        } else if let Some(until) = self.astray.get_mut(&replica) {
            *until = at.min(*until);
        }
    }

    /// The last index that a log of a partition has had before a term.
    pub(super) fn last_before(&self, id: PartitionId, term: Term) -> Index {
        let mut entries = self.entries.keys().rev();
        entries.find(|it| it.0 == id && it.2 < term).map_or(Index(0), |it| it.1)
    }

    /// A partition has committed its entries up to an index.
    pub(super) fn committed(&mut self, at: Moment, partition: PartitionId, commit: Index) {
        for eviction in &mut self.evictions[self.settled..] {
            if eviction.entry.0 == partition && eviction.entry.1 <= commit {
                eviction.committed.get_or_insert(at);
            }
        }
        let open = self.evictions[self.settled..].iter();
        self.settled += open.take_while(|it| it.committed.is_some()).count();
    }

    /// An entry that may be lost has entered a log.
    pub(super) fn entered(&mut self, at: Moment, entry: (PartitionId, Index, Term), bytes: &[u8]) {
        self.entries.entry(entry).or_insert_with(|| (at, bytes.to_vec()));
    }

    /// The leader of a term lacks the entries from an index on. Returns when the first of them was
    /// written.
    pub(super) fn lacks(
        &mut self,
        at: Moment,
        (id, from, term): (PartitionId, Index, Term),
    ) -> Moment {
        let end = self.entries.range((id, from, Term(0))..(id, Index(u64::MAX), Term(0)));
        let mut lost = LostEnd { partition: id, span: (at, at), bytes: Vec::new() };
        // The first parts of a large batch take effect only with its rest.
        let before = self.entries.range((id, Index(0), Term(0))..(id, from, Term(0))).rev();
        let parts = before.map_while(|(_, (_, bytes))| part_of_batch(bytes).filter(|it| !it.1));
        for (part, _) in parts.collect::<Vec<_>>().into_iter().rev() {
            lost.bytes.extend_from_slice(part);
        }
        for (_, (written, bytes)) in end.filter(|((.., of), _)| *of < term) {
            lost.span.0 = lost.span.0.min(*written);
            lost.bytes.extend_from_slice(part_of_batch(bytes).map_or(bytes, |(part, _)| part));
        }
        let since = lost.span.0;
        self.lost.push(lost);
        since
    }

    /// A write of a key may be among the lost ones.
    pub(super) fn hits(&mut self, at: Moment, key: KeyId) {
        self.keys.insert(key, at);
    }

    /// The reply to an operation promises nothing, unless it is a refusal.
    pub(super) fn voids(&mut self, id: OperationId) {
        self.void.insert(id);
    }

    /// What a reply promises. A stale read may show a time before a loss.
    pub(super) fn promise(&self, id: OperationId, operation: &Operation, reply: Reply) -> Reply {
        let is_older = |lost: &Moment| operation.earliest() <= *lost;
        let is_void = self.void.contains(&id)
            || operation.kind == Kind::GetStale
                && self.keys.get(&operation.key).is_some_and(is_older);
        if is_void && reply != Reply::Refused { Reply::Unknown } else { reply }
    }
}

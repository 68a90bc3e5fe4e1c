//! **`ReplyMatchesCommit`**: a write is acknowledged only after its entry is committed. No client
//! ever reads a value whose write was refused.
//!
//! Ongaro's thesis, section 6.3: a leader responds after the entry is committed and applied.
//! Driftless adds that there is no reply in between. Values of writes carry a token, which is
//! looked up in the bytes of committed entries. The log may contain a forwarded write several
//! times. At most one copy takes effect. It is not always the first: a copy that leaves a gap in
//! its stream is skipped. So a write has its place between its first and its last copy.
//!
//! In the end, the log has no copy of a refused write that took effect, whether a client has read
//! it or not. And no write has two such copies.
//!
//! Finds: `ReplyBeforeCommit`, `WaiterByIndex`, `PartialLooksRefused`.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use driftless_core::command::is_import;
use driftless_core::engine::{part_of_batch, stamp_of};
use driftless_core::{Index, PartitionId, Stamp, Term, WallTime};

use crate::check::Moment;
use crate::check::as_modelled::LockSet;
use crate::check::batch::{self, Forwarded, Streams};
use crate::check::cluster_view::Violations;
use crate::check::history::{self, History, Kind, Operation, OperationId, Reply};
use crate::check::losses::Eviction;
use crate::coverage::excuse::Excuse;
use crate::trace::show_bytes;

/// The name in violations.
pub(crate) const NAME: &str = "ReplyMatchesCommit";

/// The operation with which partition 0 logs a reply.
const REPLY: u8 = 39;
/// The operation that ends the locks of a transaction across partitions.
const FINISH: u8 = 37;

/// The place of a write in the log: larger is later, for one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    /// The partition. New ones have higher ids.
    pub partition: PartitionId,
    /// Index of the entry.
    pub index: Index,
    /// Offset within the entry.
    pub place: u32,
}

/// The first and last copy of a write in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Copies {
    /// The first copy.
    pub(crate) first: LogPosition,
    /// The last copy.
    pub(crate) last: LogPosition,
    /// The copy that took effect, as far as that is known.
    pub(crate) done: LogPosition,
    /// Log time of the first copy, if its entry has a stamp.
    pub(crate) written_at: Option<WallTime>,
}

/// The committed copies of each token.
#[derive(Debug, Default)]
pub(crate) struct ReplyMatchesCommit {
    tokens: Vec<Option<Copies>>,
    /// Entries with writes that are not committed yet. An entry may leave memory in the same turn
    /// that commits it.
    waiting: BTreeMap<(PartitionId, Index, Term), Written>,
    /// Parts of large batches, with the index of the next part. A token may extend over two parts.
    parts: BTreeMap<(PartitionId, Term), (Index, Vec<u8>)>,
    streams: BTreeMap<PartitionId, Streams>,
    /// Whether an entry was committed that no checker has seen. Then there is nothing more to
    /// check.
    blind: bool,
    /// By token, the writes of the log that carry it and were not skipped: their entries and ends.
    effects: BTreeMap<u32, BTreeSet<LogPosition>>,
    /// The locks with which committed logs end, and the writes that locks may have refused.
    locked: BTreeMap<PartitionId, Vec<LockSet>>,
    under_locks: BTreeSet<LogPosition>,
    /// Where and when logs have lost their ends, and with them the numbers of forwarded writes.
    rollbacks: Vec<(PartitionId, Index, Moment)>,
    /// The tokens in committed decisions on transactions across partitions. They may be
    /// acknowledged at once, and have to be in the logs of their keys by the end.
    decided: BTreeSet<u32>,
    /// The evictions that have entered a log, until the checkers take them.
    evictions: Vec<Eviction>,
}

/// An entry with writes: its time, the offset of each token, and its operations.
#[derive(Debug)]
struct Written {
    at: Option<WallTime>,
    tokens: Vec<(u32, u32)>,
    writes: Vec<Write>,
}

#[derive(Debug)]
struct Write {
    forwarded: Option<Forwarded>,
    /// The offset of its end within the entry.
    end: u32,
    operation: Vec<u8>,
}

impl ReplyMatchesCommit {
    /// The most tokens. Larger numbers come from other bytes.
    const MAX: u32 = 1 << 26;

    /// An entry has entered a log.
    pub(crate) fn entered(
        &mut self,
        partition: PartitionId,
        index: Index,
        term: Term,
        bytes: &[u8],
    ) {
        // All replicas have the same entry: one of them is enough.
        let Entry::Vacant(vacant) = self.waiting.entry((partition, index, term)) else { return };
        let at = stamp_of(bytes).map(Stamp::wall);
        let whole;
        let mut start = bytes.len() - batch::body_of(bytes).len();
        let mut bytes = bytes;
        if let Some((part, last)) = part_of_batch(bytes) {
            let (next, parts) = self.parts.entry((partition, term)).or_insert((index, Vec::new()));
            if index < *next {
                // Another replica had this part before.
                return;
            }
            if index > *next {
                parts.clear();
            }
            parts.extend_from_slice(part);
            *next = index.next();
            if !last {
                return;
            }
            whole = std::mem::take(parts);
            bytes = &whole;
            start = 0;
        }
        let mut tokens = Vec::new();
        history::tokens(bytes, |token, place| tokens.push((token, place as u32)));
        let mut writes = Vec::new();
        _ = batch::each(&bytes[start..], |forwarded, operation, end| {
            // The reply to a transaction across partitions has the values that it has read.
            if is_import(operation) || operation.first() == Some(&REPLY) {
                let copied = start + end - operation.len()..start + end;
                tokens.retain(|(_, place)| !copied.contains(&(*place as usize)));
            }
            for (key, version) in batch::evicted(operation).unwrap_or_default() {
                self.evictions.push(Eviction::new((partition, index), key, version));
            }
            writes.push(Write {
                forwarded,
                end: (start + end) as u32,
                operation: operation.to_vec(),
            });
        });
        if !writes.is_empty() || !tokens.is_empty() {
            vacant.insert(Written { at, tokens, writes });
        }
    }

    /// An entry is committed. `seen`: whether its bytes were ever seen.
    pub(crate) fn committed(
        &mut self,
        partition: PartitionId,
        index: Index,
        term: Term,
        seen: bool,
    ) {
        self.blind |= !seen;
        let Some(written) = self.waiting.remove(&(partition, index, term)) else { return };
        if partition == PartitionId::RING {
            return self.decided.extend(written.tokens.iter().map(|(token, _)| token));
        }
        let mut tokens = written.tokens.into_iter().peekable();
        let mut note = |token: u32, place: u32, fresh: bool| {
            if token >= Self::MAX {
                return;
            }
            let at = token as usize;
            if at >= self.tokens.len() {
                self.tokens.resize(at + 1, None);
            }
            let order = LogPosition { partition, index, place };
            let first = order;
            let last = order;
            let done = order;
            let copies = Copies { first, last, done, written_at: written.at };
            let copies = self.tokens[at].get_or_insert(copies);
            copies.last = order;
            if fresh {
                copies.done = order;
            }
        };
        let streams = self.streams.entry(partition).or_default();
        let locks = self.locked.entry(partition).or_default();
        for Write { forwarded, end, operation } in written.writes {
            locks.extend(LockSet::of_operation(&operation));
            if operation.first() == Some(&FINISH) {
                locks.clear();
            }
            let is_locked = locks.iter().any(|keys| keys.may_refuse(&operation));
            let fresh = streams.take(forwarded);
            while let Some((token, place)) = tokens.next_if(|(_, place)| *place < end) {
                note(token, place, fresh);
                if fresh {
                    let write = LogPosition { partition, index, place: end };
                    self.effects.entry(token).or_default().insert(write);
                    self.under_locks.extend(is_locked.then_some(write));
                }
            }
        }
        tokens.for_each(|(token, place)| note(token, place, true));
    }

    /// An eviction that has entered a log.
    pub(crate) fn take_eviction(&mut self) -> Option<Eviction> {
        self.evictions.pop()
    }

    /// Forgets the entries of a partition from an index on, because a power cut has taken them.
    pub(crate) fn forget(&mut self, partition: PartitionId, from: Index) {
        let is_lost = |it: &LogPosition| it.partition == partition && it.index >= from;
        for known in &mut self.tokens {
            known.take_if(|copies| is_lost(&copies.first));
        }
        self.effects.values_mut().for_each(|writes| writes.retain(|it| !is_lost(it)));
        self.streams.remove(&partition);
    }

    /// As [`Self::forget`]. Later copies of the writes that were sent until now may be duplicates.
    pub(in crate::check) fn roll_back(&mut self, partition: PartitionId, from: Index, now: Moment) {
        self.forget(partition, from);
        self.rollbacks.push((partition, from, now));
    }

    /// The write with a token has failed when it was applied.
    pub(crate) fn had_no_effect(&mut self, token: u32) {
        self.effects.remove(&token);
    }

    /// Checks that each write has taken effect at most once, and a refused one never.
    pub(crate) fn at_end(&self, history: &History, found: &mut Violations) {
        for operation in history.operations() {
            // A scenario may end before the participant has got its write set.
            let key = || history.name(operation.key);
            let is_locked =
                self.locked.values().flatten().any(|locks| locks.covers(key().as_bytes()));
            if !is_locked && write_token(operation).is_some_and(|token| self.is_decided(token)) {
                self.require_commit(operation, history, &operation.reply, found);
            }
            let effects = write_token(operation).and_then(|token| self.effects.get(&token));
            let Some(writes) = effects.filter(|it| it.len() > usize::from(!operation.refused()))
            else {
                continue;
            };
            let is_excused = |write: &LogPosition| {
                let may_repeat = self.rollbacks.iter().any(|&(partition, from, at)| {
                    partition == write.partition
                        && from <= write.index
                        && operation.invoked_at <= at
                });
                Excuse::Locked.count_if(operation.refused() && self.under_locks.contains(write))
                    || Excuse::LostWrite.count_if(may_repeat)
            };
            let show =
                |it: &LogPosition| format!("index {} of partition {}", it.index.0, it.partition.0);
            let places: Vec<_> = writes.iter().filter(|it| !is_excused(it)).map(show).collect();
            if places.len() > usize::from(!operation.refused()) {
                let write = history.show_replied(operation);
                let times = places.len();
                found.report(NAME, || {
                    format!("{write}, but is applied {times} times; at {}", places.join(", "))
                });
            }
        }
    }

    /// Whether an entry was committed that no checker has seen.
    pub(crate) fn is_blind(&self) -> bool {
        self.blind
    }

    /// Whether a transaction across partitions has committed the write with a token.
    pub(in crate::check) fn is_decided(&self, token: u32) -> bool {
        self.decided.contains(&token)
    }

    /// The entries with a token that partitions of keys have logged, but not committed.
    pub(super) fn uncommitted(
        &self,
        token: u32,
    ) -> impl Iterator<Item = (PartitionId, Index, Term)> {
        let own = self.waiting.iter().filter(move |it| it.1.tokens.iter().any(|it| it.0 == token));
        own.map(|(entry, _)| *entry).filter(|entry| entry.0 != PartitionId::RING)
    }

    /// The committed copies of a token, if there are any.
    pub(crate) fn copies(&self, token: u32) -> Option<Copies> {
        *self.tokens.get(token as usize)?
    }

    /// A reply leaves a node, or reaches its client.
    pub(crate) fn replied(
        &self,
        id: OperationId,
        history: &History,
        reply: &Reply,
        found: &mut Violations,
    ) {
        let operation = history.operation(id);
        if write_token(operation).is_none_or(|token| !self.is_decided(token)) {
            self.require_commit(operation, history, reply, found);
        }
    }

    fn require_commit(
        &self,
        operation: &Operation,
        history: &History,
        reply: &Reply,
        found: &mut Violations,
    ) {
        let Some(token) = write_token(operation).filter(|token| *token < Self::MAX) else {
            return;
        };
        if took_effect(operation.kind, reply)
            && self.copies(token).is_none()
            && !Excuse::LogNotFollowed.count_if(self.blind)
        {
            found.report(NAME, || {
                format!("{} gets {}, but is not committed", history.show(operation), reply.show())
            });
        }
    }
}

/// A read has returned what an operation wrote.
pub(crate) fn shown(writer: &Operation, token: u32, found: &mut Violations) {
    if writer.refused() {
        found.report(NAME, || {
            let client = writer.client;
            let value = show_bytes(&history::token(token));
            format!("the write of `{value}` by client {client} was refused, and then read")
        });
    }
}

/// The token of a write, if it has one.
pub(crate) fn write_token(operation: &Operation) -> Option<u32> {
    if operation.kind.is_read() { None } else { history::last_token(&operation.argument) }
}

/// Whether a reply confirms that the write has stored its argument.
pub(crate) fn took_effect(kind: Kind, reply: &Reply) -> bool {
    match kind {
        Kind::Get | Kind::GetStale | Kind::Delete | Kind::Expire => false,
        Kind::SetIfAbsent => matches!(reply, Reply::Ok | Reply::Integer(1)),
        Kind::GetSet => matches!(reply, Reply::Nil | Reply::Value(_)),
        Kind::Set | Kind::SetExpiring | Kind::Lock => *reply == Reply::Ok,
        Kind::Increment | Kind::Append => matches!(reply, Reply::Integer(_)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::Fixture;
    use crate::check::history::token;

    #[test]
    fn a_reply_after_the_commit_is_fine() {
        let mut fixture = Fixture::new(1);
        let write = fixture.asks(Kind::Set, "k", &token(3));
        fixture.commit_alone(&[b"header".as_slice(), &token(3)].concat());
        fixture.replied(write, Reply::Ok);
        fixture.clean();
    }

    #[test]
    fn a_reply_before_the_commit_is_found() {
        let mut fixture = Fixture::new(1);
        let write = fixture.asks(Kind::Set, "k", &token(3));
        fixture.append(1, 1, &token(3));
        fixture.replied(write, Reply::Ok);
        fixture.violates(NAME);
    }

    #[test]
    fn a_refused_write_that_is_shown_is_found() {
        let mut fixture = Fixture::new(1);
        let write = fixture.asks(Kind::Set, "k", &token(3));
        fixture.store(&[1], 1, &token(3));
        fixture.replied(write, Reply::Refused);
        fixture.commit(1, 1, 7);
        fixture.clean();
        fixture.gets(Reply::Value(token(3).to_vec()));
        fixture.violates(NAME);
    }

    #[test]
    fn a_write_without_effect_needs_no_entry() {
        let mut fixture = Fixture::new(1);
        let write = fixture.asks(Kind::SetIfAbsent, "k", &token(3));
        fixture.replied(write, Reply::Integer(0));
        fixture.clean();
    }
}

//! The *audience*: the number of subscribers of each channel and pattern in the whole cluster.
//! PUBLISH in a script counts its receivers by it, because a script cannot wait for another leader.
//!
//! Each engine keeps the audience in memory. Before a script, its leader logs what has changed, and
//! replicas keep that in hidden keys: see [`stored`].
//!
//! **Invariant: a script of the log counts by those keys alone.** So all replicas get the same
//! number, and entries from before the first such operation get 0.
//!
//! **Invariant: once subscriptions and links have settled, a script gets the number that PUBLISH
//! gets outside of scripts.**

mod record;
pub(super) mod stored;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use crate::command::channels::ChannelKind;
use crate::command::connection::is_of_sentinel;
use crate::ids::{EngineId, NodeId};
pub(crate) use record::Update;
pub(super) use record::{Channel, Reach};
use record::{Record, Topic};

/// The memory of one count, with its place among the recent changes.
const COUNT_BYTES: usize = 48;
/// Even a small audience remembers this many changes.
const MIN_RECENT: usize = 64;

/// Whose clients some subscribers are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Party {
    /// This engine.
    Own,
    /// Another engine of this node.
    Engine(EngineId),
    /// Another node.
    Node(NodeId),
}

impl Party {
    fn is_local(self) -> bool {
        !matches!(self, Self::Node(_))
    }
}

/// The audience as one engine knows it.
#[derive(Debug, Default)]
pub(crate) struct Audience {
    counts: BTreeMap<(Topic, Party), u32>,
    patterns: BTreeMap<Topic, Vec<u8>>,
    /// The number of all changes, and the topics of the latest ones.
    changes: u64,
    recent: VecDeque<Topic>,
    /// The changes that other engines, and other nodes, have yet to hear of.
    for_engines: BTreeSet<Topic>,
    for_nodes: BTreeSet<Topic>,
    memory: AudienceMemory,
}

/// Bytes for the subscribers of this node, and for those of all others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AudienceMemory {
    pub(crate) local: usize,
    pub(crate) remote: usize,
}

impl Audience {
    pub(crate) fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    /// Whether clients of this node are part of it.
    pub(crate) fn has_local(&self) -> bool {
        self.memory.local > 0
    }

    pub(crate) fn memory(&self) -> AudienceMemory {
        self.memory
    }

    /// The number of changes so far.
    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    /// Sets the number of this engine's subscribers to a name.
    pub(crate) fn set_own(&mut self, kind: ChannelKind, name: &[u8], count: u32) {
        // No script can publish there.
        if kind != ChannelKind::Channel || !is_of_sentinel(name) {
            self.set(Party::Own, Record { topic: Topic::of(kind, name), count, pattern: name });
        }
    }

    /// Takes the counts of another engine or node.
    pub(crate) fn take(&mut self, party: Party, update: Update<'_>) {
        assert_ne!(party, Party::Own, "an engine counts its own clients");
        if update.is_whole {
            // Counts that stay the same must not pass for changes, which leaders would log.
            let named: BTreeSet<Topic> = update.records().map(|record| record.topic).collect();
            self.forget_except(party, &named);
        }
        update.records().for_each(|record| self.set(party, record));
    }

    /// Drops all counts of a party.
    pub(crate) fn forget(&mut self, party: Party) {
        self.forget_except(party, &BTreeSet::new());
    }

    fn forget_except(&mut self, party: Party, kept: &BTreeSet<Topic>) {
        let topics = self.counts.keys().filter(|(_, of)| *of == party).map(|(topic, _)| *topic);
        for topic in topics.filter(|topic| !kept.contains(topic)).collect::<Vec<_>>() {
            self.set(party, Record { topic, count: 0, pattern: &[] });
        }
    }

    /// The [`Update`] with this engine's changes since the last call, if there are any.
    #[inline]
    pub(crate) fn news_for_engines(&mut self) -> Option<Vec<u8>> {
        let topics = (!self.for_engines.is_empty()).then(|| core::mem::take(&mut self.for_engines));
        Some(self.encode(Some(topics?), |party| party == Party::Own))
    }

    /// The same with the changes of this node.
    #[inline]
    pub(crate) fn news_for_nodes(&mut self) -> Option<Vec<u8>> {
        let topics = (!self.for_nodes.is_empty()).then(|| core::mem::take(&mut self.for_nodes));
        Some(self.encode(Some(topics?), Party::is_local))
    }

    /// The [`Update`] with all counts of this node.
    pub(crate) fn all_local(&self) -> Vec<u8> {
        self.encode(None, Party::is_local)
    }

    /// The [`Update`] for a copy that has the first `known` changes, or unknown contents.
    pub(crate) fn since(&self, known: Option<u64>) -> Vec<u8> {
        let missing = known.map(|known| (self.changes - known) as usize);
        let first = missing.and_then(|missing| self.recent.len().checked_sub(missing));
        self.encode(first.map(|first| self.recent.range(first..).copied().collect()), |_| true)
    }

    /// The receivers of a message.
    pub(super) fn reach(&self, channel: Channel<'_>) -> Reach {
        let record = |topic| self.record(topic, |_| true);
        channel.reach(record(channel.topic()).count, self.patterns.keys().copied().map(record))
    }

    fn set(&mut self, party: Party, Record { topic, count, pattern }: Record<'_>) {
        let before = match count {
            0 => self.counts.remove(&(topic, party)),
            _ => self.counts.insert((topic, party), count),
        };
        if before.unwrap_or(0) == count {
            return;
        }
        let mut bytes = COUNT_BYTES;
        if topic.is_pattern() {
            bytes += self.patterns.entry(topic).or_insert_with(|| pattern.to_vec()).len();
            if self.record(topic, |_| true).count == 0 {
                self.patterns.remove(&topic);
            }
        }
        let AudienceMemory { local, remote } = &mut self.memory;
        let held = if party.is_local() { local } else { remote };
        *held = *held + bytes * usize::from(count > 0) - bytes * usize::from(before.is_some());
        self.note_change(topic, party);
    }

    fn note_change(&mut self, topic: Topic, party: Party) {
        self.for_engines.extend((party == Party::Own).then_some(topic));
        self.for_nodes.extend(party.is_local().then_some(topic));
        self.changes += 1;
        self.recent.push_back(topic);
        // More changes than that would be longer than the whole.
        let max = self.counts.len().max(MIN_RECENT);
        self.recent.drain(..self.recent.len().saturating_sub(max));
        if self.recent.capacity() > 4 * max {
            self.recent.shrink_to(2 * max);
        }
    }

    /// The sums over some parties: for the `changed` topics, or else for all.
    fn encode(&self, changed: Option<BTreeSet<Topic>>, includes: fn(Party) -> bool) -> Vec<u8> {
        let mut bytes = Vec::from([changed.is_none().into()]);
        let all = self.counts.keys().filter(|(_, party)| includes(*party)).map(|(topic, _)| *topic);
        for topic in changed.unwrap_or_else(|| all.collect()) {
            self.record(topic, includes).put(&mut bytes);
        }
        bytes
    }

    fn record(&self, topic: Topic, includes: fn(Party) -> bool) -> Record<'_> {
        let all = self.counts.range((topic, Party::Own)..).take_while(|((of, _), _)| *of == topic);
        let counts = all.filter(|((_, party), _)| includes(*party)).map(|(_, count)| *count);
        let pattern = self.patterns.get(&topic).map_or(&[][..], Vec::as_slice);
        Record { topic, count: counts.fold(0, u32::saturating_add), pattern }
    }
}

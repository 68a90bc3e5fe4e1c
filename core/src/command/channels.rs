//! Channels: the rows of SUBSCRIBE, PUBLISH and their relatives, and tables by channel.
//!
//! No function here carries them out: engines keep the subscriptions, because they are no keys.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u32};
use crate::command::connection::{container, help};
use crate::command::glob;
use crate::command::run::Run;
use crate::command::scope::{Merge, Scope};
use crate::command::spec::access::NOT_KEY;
use crate::command::spec::flag::{FAST, LOADING, MAY_REPLICATE, NOSCRIPT, PUBSUB, STALE};
use crate::command::spec::{Argument, KeySpec, Spec};
use crate::ids::PartitionId;
use crate::resp::{Args, Proto, Reply};
use crate::ring::Ring;

/// The kinds of subscriptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChannelKind {
    /// At a channel.
    Channel,
    /// At all channels that match a pattern.
    Pattern,
    /// At a shard channel. These have names of their own.
    Shard,
}

impl ChannelKind {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Channel, Self::Pattern, Self::Shard];

    /// The command that subscribes.
    pub fn subscribe(self) -> &'static Spec {
        let name = ["subscribe", "psubscribe", "ssubscribe"][self as usize];
        crate::command::lookup(name.as_bytes()).expect("it is in the table")
    }
}

/// A command that subscribes or unsubscribes.
const fn listen(name: &'static str, arity: i8, scope: Scope) -> Spec {
    let flags = PUBSUB | NOSCRIPT | LOADING | STALE;
    Spec::new(name, arity, Run::Engine, flags).scope(scope)
}

/// A command that publishes.
const fn publish(name: &'static str, scope: Scope) -> Spec {
    let flags = PUBSUB | LOADING | STALE | FAST | MAY_REPLICATE;
    Spec::new(name, 3, Run::Engine, flags).scope(scope)
}

/// A subcommand of PUBSUB. Each partition reports its own channels.
const fn inspect(name: &'static str, arity: i8, merge: Merge) -> Spec {
    let flags = PUBSUB | LOADING | STALE;
    Spec::new(name, arity, Run::Engine, flags).scope(Scope::EveryRead(merge))
}

const CHANNEL: Argument = Argument::string("channel");
const SHARD_CHANNEL: Argument = Argument::string("shardchannel");
const MESSAGE: Argument = Argument::string("message");
const PATTERN: Argument = Argument::pattern("pattern");
const SLOTS: &[KeySpec] = &[KeySpec::rest(1, 1, NOT_KEY)];
const PER_CHANNEL: &str = "O(N) where N is the number of channels.";
const PER_ACTIVE: &str = "O(N) where N is the number of channels with subscribers.";

/// The rows, by name.
pub(super) const ROWS: &[Spec] = &[
    listen("psubscribe", -2, Scope::Subscribe(ChannelKind::Pattern))
        .docs(
            "pubsub",
            "2.0.0",
            "Listens for messages in all channels that match a pattern.",
            "O(N) where N is the number of patterns.",
        )
        .arguments(&[Argument::block("pattern", &[PATTERN]).multiple()]),
    publish("publish", Scope::Publish)
        .docs(
            "pubsub",
            "2.0.0",
            "Sends a message to the subscribers of a channel.",
            "O(N+M) where N is the number of subscribers and M is the number of all patterns.",
        )
        .arguments(&[CHANNEL, MESSAGE]),
    container("pubsub").docs(
        "pubsub",
        "2.8.0",
        "A container for commands on channels.",
        "Depends on subcommand.",
    ),
    inspect("pubsub|channels", -2, Merge::Concat)
        .docs("pubsub", "2.8.0", "Lists the channels that have subscribers.", PER_ACTIVE)
        .arguments(&[PATTERN.optional()]),
    help("pubsub|help", "pubsub", "6.2.0"),
    inspect("pubsub|numpat", 2, Merge::FirstFound).docs(
        "pubsub",
        "2.8.0",
        "Returns how many patterns have subscribers.",
        "O(1)",
    ),
    inspect("pubsub|numsub", -2, Merge::Counts)
        .docs("pubsub", "2.8.0", "Returns how many subscribers some channels have.", PER_CHANNEL)
        .arguments(&[CHANNEL.optional().multiple()]),
    inspect("pubsub|shardchannels", -2, Merge::Concat)
        .docs("pubsub", "7.0.0", "Lists the shard channels that have subscribers.", PER_ACTIVE)
        .arguments(&[PATTERN.optional()]),
    inspect("pubsub|shardnumsub", -2, Merge::Counts)
        .docs(
            "pubsub",
            "7.0.0",
            "Returns how many subscribers some shard channels have.",
            PER_CHANNEL,
        )
        .arguments(&[SHARD_CHANNEL.optional().multiple()]),
    listen("punsubscribe", -1, Scope::Unsubscribe(ChannelKind::Pattern))
        .docs(
            "pubsub",
            "2.0.0",
            "Stops listening in channels that match a pattern.",
            "O(N) where N is the number of patterns.",
        )
        .arguments(&[PATTERN.optional().multiple()]),
    publish("spublish", Scope::Publish)
        .keys(&[KeySpec::one(1, NOT_KEY)])
        .docs(
            "pubsub",
            "7.0.0",
            "Sends a message to the subscribers of a shard channel.",
            "O(N) where N is the number of subscribers.",
        )
        .arguments(&[SHARD_CHANNEL, MESSAGE]),
    listen("ssubscribe", -2, Scope::Subscribe(ChannelKind::Shard))
        .keys(SLOTS)
        .docs("pubsub", "7.0.0", "Listens for messages in shard channels.", PER_CHANNEL)
        .arguments(&[SHARD_CHANNEL.multiple()]),
    listen("subscribe", -2, Scope::Subscribe(ChannelKind::Channel))
        .docs("pubsub", "2.0.0", "Listens for messages in channels.", PER_CHANNEL)
        .arguments(&[CHANNEL.multiple()]),
    listen("sunsubscribe", -1, Scope::Unsubscribe(ChannelKind::Shard))
        .keys(SLOTS)
        .docs("pubsub", "7.0.0", "Stops listening in shard channels.", PER_CHANNEL)
        .arguments(&[SHARD_CHANNEL.optional().multiple()]),
    listen("unsubscribe", -1, Scope::Unsubscribe(ChannelKind::Channel))
        .docs("pubsub", "2.0.0", "Stops listening in channels.", PER_CHANNEL)
        .arguments(&[CHANNEL.optional().multiple()]),
];

/// The reply to one name in SUBSCRIBE or UNSUBSCRIBE. `left` is the number of subscriptions.
pub(crate) fn put_subscription(
    word: &str,
    name: Option<&[u8]>,
    left: usize,
    reply: &mut Reply<'_>,
) {
    reply.push(3);
    reply.bulk(word.as_bytes());
    match name {
        Some(name) => reply.bulk(name),
        None => reply.null(),
    }
    reply.count(left as u64);
}

/// Encodes a message for a subscriber. `pattern` is the one that it has subscribed to.
pub(crate) fn encode_message(
    proto: Proto,
    pattern: Option<&[u8]>,
    shard: bool,
    [channel, message]: [&[u8]; 2],
) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(64 + channel.len() + message.len());
    let mut reply = Reply::new(&mut bytes, proto);
    begin_message(&mut reply, pattern, shard);
    reply.bulk(channel);
    reply.bulk(message);
    bytes
}

/// Writes a message up to its channel.
pub(crate) fn begin_message(reply: &mut Reply<'_>, pattern: Option<&[u8]>, shard: bool) {
    reply.push(3 + usize::from(pattern.is_some()));
    reply.bulk(match pattern {
        Some(_) => b"pmessage",
        None if shard => b"smessage",
        None => b"message",
    });
    if let Some(pattern) = pattern {
        reply.bulk(pattern);
    }
}

/// Whether a channel is for events of keys. Every partition sends messages there.
pub(crate) fn is_of_events(channel: &[u8]) -> bool {
    channel.starts_with(b"__keyspace@") || channel.starts_with(b"__keyevent@")
}

/// A value for each channel, pattern and shard channel.
#[derive(Clone, Debug)]
pub struct ByChannel<T>([BTreeMap<Vec<u8>, T>; 3]);

impl<T> Default for ByChannel<T> {
    fn default() -> Self {
        Self([BTreeMap::new(), BTreeMap::new(), BTreeMap::new()])
    }
}

impl<T> ByChannel<T> {
    /// The values of one kind, by name.
    pub fn of(&self, kind: ChannelKind) -> &BTreeMap<Vec<u8>, T> {
        &self.0[kind as usize]
    }

    /// The values of one kind, by name.
    pub(crate) fn of_mut(&mut self, kind: ChannelKind) -> &mut BTreeMap<Vec<u8>, T> {
        &mut self.0[kind as usize]
    }

    /// The values that a message concerns, each with its pattern, if it is that of a pattern.
    pub(crate) fn matching(
        &self,
        shard: bool,
        channel: &[u8],
    ) -> impl Iterator<Item = (Option<&[u8]>, &T)> {
        let kind = if shard { ChannelKind::Shard } else { ChannelKind::Channel };
        let own = self.of(kind).get(channel).map(|value| (None, value));
        let patterns = self.of(ChannelKind::Pattern).iter().filter(move |_| !shard);
        let patterns = patterns.filter(move |(pattern, _)| glob::matches(pattern, channel, false));
        own.into_iter().chain(patterns.map(|(pattern, value)| (Some(pattern.as_slice()), value)))
    }
}

/// The number of subscribers that each of several parties has.
pub(crate) type Subscribers<P> = ByChannel<Vec<(P, u32)>>;

impl<P: Copy + PartialEq> Subscribers<P> {
    /// Sets the number of one party. Returns the sum of all.
    pub(crate) fn set(&mut self, kind: ChannelKind, name: &[u8], party: P, count: u32) -> u32 {
        let all = self.of_mut(kind);
        let counts = match all.get_mut(name) {
            Some(counts) => counts,
            None if count == 0 => return 0,
            None => all.entry(name.to_vec()).or_default(),
        };
        counts.retain(|(known, _)| *known != party);
        if count > 0 {
            counts.push((party, count));
        }
        let sum = counts.iter().map(|(_, count)| count).sum();
        if sum == 0 {
            all.remove(name);
        }
        sum
    }

    /// Forgets a party.
    pub(crate) fn remove(&mut self, party: P) {
        for all in &mut self.0 {
            all.retain(|_, counts| {
                counts.retain(|(known, _)| *known != party);
                !counts.is_empty()
            });
        }
    }

    /// Answers a subcommand of PUBSUB with the part of one partition.
    pub(crate) fn describe(
        &self,
        spec: &Spec,
        args: &Args<'_>,
        partition: PartitionId,
        ring: &Ring,
        reply: &mut Reply<'_>,
    ) {
        let is_shard = spec.name.starts_with("pubsub|shard");
        let channels = self.of(if is_shard { ChannelKind::Shard } else { ChannelKind::Channel });
        // All partitions know the subscribers of these channels, but only one tells of them.
        let partitioning = ring.partitioning_of(partition);
        let is_own =
            |name: &[u8]| !is_of_events(name) || partitioning.partition_of(name) == partition;
        match spec.name {
            "pubsub|numpat" => reply.count(self.of(ChannelKind::Pattern).len() as u64),
            "pubsub|channels" | "pubsub|shardchannels" => {
                let matches =
                    |name: &[u8]| args.get(2).is_none_or(|it| glob::matches(it, name, false));
                let names: Vec<_> =
                    channels.keys().filter(|it| is_own(it) && matches(it)).collect();
                reply.array(names.len());
                for name in names {
                    reply.bulk(name);
                }
            }
            "pubsub|numsub" | "pubsub|shardnumsub" => {
                reply.array(2 * (args.len() - 2));
                for name in args.iter().skip(2) {
                    reply.bulk(name);
                    let counts = channels.get(name).filter(|_| is_own(name)).into_iter().flatten();
                    reply.count(counts.map(|(_, count)| u64::from(*count)).sum());
                }
            }
            // Only a broken node sends another one.
            _ => reply.error("ERR no command for a leader"),
        }
    }

    /// Encodes the sum of each name.
    pub(crate) fn put_sums(&self, buffer: &mut Vec<u8>) {
        for kind in ChannelKind::ALL {
            for (name, counts) in self.of(kind) {
                put_u8(buffer, kind as u8);
                put_u32(buffer, counts.iter().map(|(_, count)| count).sum());
                put_bytes(buffer, name);
            }
        }
    }

    /// Replaces the numbers of one party by encoded sums.
    pub(crate) fn take_sums(&mut self, party: P, bytes: &[u8]) -> Result<(), Malformed> {
        self.remove(party);
        let mut reader = Reader::new(bytes);
        while !reader.is_empty() {
            let kind = *ChannelKind::ALL.get(usize::from(reader.u8()?)).ok_or(Malformed)?;
            let count = reader.u32()?;
            self.set(kind, reader.bytes()?, party, count);
        }
        Ok(())
    }
}

//! XREAD and XREADGROUP with BLOCK: what the engine of the client and the leader need to wait.
//!
//! The engine runs the command at once, because that creates its consumer and gives `$` its id. If
//! the command finds nothing, the engine asks the leader, as it does for BLPOP. A woken client has
//! no claim on its entries: they stay in the stream, and those of a group may go to any consumer.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::command::spec::Spec;
use crate::command::spec::category::STREAM;
use crate::command::spec::flag::{BLOCKING, WRITE};
use crate::command::types::streams::ids;
use crate::command::types::streams::read::{LAST_IDS, Request};
use crate::resp::{Args, ArgsBuffer};
use crate::store::{Stream, StreamId};

impl Spec {
    /// Whether the command waits for entries of streams if it has the option BLOCK.
    #[inline]
    pub fn may_wait_for_entries(&self) -> bool {
        self.has(BLOCKING) && self.categories & STREAM != 0
    }

    /// The milliseconds for which it waits with these arguments, where 0 is no limit. `None` if it
    /// does not wait for entries, or its options are wrong.
    #[inline]
    pub fn wait_for_entries(&self, args: &Args<'_>) -> Option<u64> {
        self.may_wait_for_entries().then(|| Request::parse(args, self.has(WRITE)).ok()?.block)?
    }
}

/// The encoded arguments of a waiting command for its first try. With `$`, it asks for the ids.
pub(crate) fn first_try(spec: &Spec, args: &Args<'_>) -> Vec<u8> {
    let mut words: Vec<&[u8]> = args.iter().collect();
    let is_xread = spec.may_wait_for_entries() && !spec.has(WRITE);
    let request = is_xread.then(|| Request::parse(args, false).ok()).flatten();
    if request.is_some_and(|request| request.streams(args).any(|[_, id]| id == b"$")) {
        words.insert(1, LAST_IDS.as_bytes());
    }
    encoded(&words)
}

/// The encoded arguments of later tries, from those of the first one and its reply.
pub(crate) fn later_try(first: &Args<'_>, last_ids: &[u8]) -> Vec<u8> {
    let mut words: Vec<&[u8]> = first.iter().collect();
    for (word, last_id) in words.iter_mut().rev().zip(last_ids.rsplit(|byte| *byte == b' ')) {
        if *word == b"$" {
            *word = last_id;
        }
    }
    if words[1] == LAST_IDS.as_bytes() {
        words.remove(1);
    }
    encoded(&words)
}

fn encoded(words: &[&[u8]]) -> Vec<u8> {
    let mut encoded = Vec::new();
    ArgsBuffer::default().compose(&mut Vec::new(), words).put(&mut encoded);
    encoded
}

/// The entries for which a client waits.
#[derive(Debug)]
pub(crate) enum Awaited {
    /// Those behind an id of each stream.
    After(BTreeMap<Vec<u8>, StreamId>),
    /// Those that a group has not read. The client takes at most `max`. With CLAIM, it also waits
    /// for pending entries to be idle for some milliseconds.
    Unread { group: Vec<u8>, max: usize, min_idle: Option<u64> },
}

impl Awaited {
    /// What a command waits for, if it waits for entries.
    pub(crate) fn of(spec: &Spec, args: &Args<'_>) -> Option<Self> {
        let request =
            spec.may_wait_for_entries().then(|| Request::parse(args, spec.has(WRITE)))?.ok()?;
        if let Some(group) = request.group {
            let Request { count: max, min_idle, .. } = request;
            return Some(Self::Unread { group: group.to_vec(), max, min_idle });
        }
        let mut after = BTreeMap::new();
        for [name, id] in request.streams(args) {
            let id =
                if id == b"+" { StreamId::MIN } else { ids::exact(id).unwrap_or(StreamId::MAX) };
            let min = after.entry(name.to_vec()).or_insert(id);
            *min = id.min(*min);
        }
        Some(Self::After(after))
    }

    /// The clients of a key whose commands would now find something, in their order. Of a group,
    /// these are as many as its unread entries need, or all if it is gone: they get an error.
    pub(crate) fn woken<'a, C>(
        name: &[u8],
        stream: Option<Stream<'_>>,
        clients: impl Iterator<Item = (C, &'a Self)>,
    ) -> Vec<C> {
        let last_id = stream.and_then(Stream::last_id);
        let mut unread = BTreeMap::new();
        let count = |group| Some(stream?.ranks_after(stream?.group(group)?.last_id).len());
        let woken = clients.filter(|&(_, awaited)| match awaited {
            Self::After(ids) => ids.get(name).is_some_and(|id| Some(*id) < last_id),
            Self::Unread { group, max, .. } => {
                match unread.entry(group).or_insert_with(|| count(group)) {
                    Some(left) => core::mem::replace(left, left.saturating_sub(*max)) > 0,
                    None => true,
                }
            }
        });
        woken.map(|(client, _)| client).collect()
    }
}

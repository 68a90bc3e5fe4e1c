//! **`WatchGuarantees`**: a client that watches gets every change once, in the order of the log. It
//! may ask any replica, even one that lags. Each reply to CHANGES lists all changes from the
//! requested version up to the next one to request. Changes of one write come together. A list of
//! changes is complete from its start, and the last change of a key is its current state. Two
//! replicas list the same changes where their lists overlap.
//!
//! The watch of etcd has the same guarantees: ordered, unique, reliable, resumable.
//!
//! Finds: `ChangesJumped`, `WriteToldInPart`.

use std::collections::BTreeMap;

use driftless_core::resp::{Value, decode};
use driftless_core::store::{Change, ChangeKind, Store, Text, Version};
use driftless_core::{Index, Keyspace, NodeId, PartitionId};

use crate::check::resp;
use crate::trace::show_bytes;

/// The name in violations.
pub(crate) const NAME: &str = "WatchGuarantees";

/// The changes in the watched keyspace, taken from the first replica that applied them.
#[derive(Debug, Default)]
pub(crate) struct WatchedChanges {
    partitions: BTreeMap<PartitionId, Known>,
}

/// The known changes of one partition.
#[derive(Debug, Default)]
struct Known {
    /// Version and RESP encoding of each change after `from` and up to `until`.
    changes: Vec<(Version, Vec<u8>)>,
    from: Version,
    until: Version,
}

/// A request for changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChangesRequest {
    /// The partition.
    pub(crate) partition: PartitionId,
    /// The version to continue from; `None`: from now on.
    pub(crate) after: Option<Version>,
    /// The most changes to return.
    pub(crate) count: usize,
    /// With MATCH, the hash tag of the keys that it wants.
    pub(crate) tag: Option<&'static str>,
    /// The last change that any replica had applied when the request was sent.
    pub(crate) last: Version,
}

/// The content of a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChangesReply {
    /// The version for the next request.
    pub(crate) next: Version,
    /// Whether other replicas have applied later changes.
    pub(crate) behind: bool,
}

impl WatchedChanges {
    /// The keyspace that is watched.
    pub(crate) const WATCHED: Keyspace = Keyspace(1);

    /// Adds the changes of a replica that has applied the log up to an index, or up to a place
    /// within an entry.
    pub(crate) fn applied(&mut self, partition: PartitionId, index: Option<Index>, store: &Store) {
        let known = self.partitions.entry(partition).or_default();
        let until = index.map_or(store.changes().last(), |index| Version(index.0 << 16 | 0xFFFF));
        if until <= known.until {
            return;
        }
        let remembered = store.changes();
        if known.until < remembered.before() {
            known.from = remembered.before();
            known.changes.clear();
        }
        let from = known.until.max(known.from);
        let new = remembered.since(from).into_iter().flatten();
        let watched = new.filter(|change| change.key.keyspace == Self::WATCHED);
        known.changes.extend(watched.map(|change| (change.version, encoded(&change))));
        known.until = until;
    }

    /// Forgets the changes of the entries from an index on, which are lost.
    pub(in crate::check) fn forget(&mut self, partition: PartitionId, from: Index) {
        let Some(known) = self.partitions.get_mut(&partition) else { return };
        let kept = Version((from.0 << 16) - 1);
        known.changes.retain(|(version, _)| *version <= kept);
        known.from = known.from.min(kept);
        known.until = known.until.min(kept);
    }

    /// The last change that any replica has applied.
    pub(crate) fn last(&self, partition: PartitionId) -> Version {
        let last = self.partitions.get(&partition).and_then(|known| known.changes.last());
        last.map_or(Version(0), |(version, _)| *version)
    }

    /// Checks a reply that leaves a node. `None`: it is an error reply. `Err`: it is wrong, for
    /// this reason.
    pub(crate) fn check_reply(
        &self,
        request: &ChangesRequest,
        response: &[u8],
    ) -> Result<Option<ChangesReply>, String> {
        let Ok(Some((Value::Array(mut parts), _))) = decode(response) else { return Ok(None) };
        let (Some(Value::Integer(next)), Some(Value::Array(mut changes))) =
            (parts.next(), parts.next())
        else {
            return Err("this is not an answer to CHANGES".into());
        };
        let next = Version(next.cast_unsigned());
        let partition = request.partition;
        let count = changes.len();
        let Some(known) = self.partitions.get(&partition) else { return Ok(None) };
        if next > known.until {
            return Err(format!(
                "partition {}: no replica has reached version {}",
                partition.0, next.0
            ));
        }
        let behind = next < self.last(partition) && count < request.count;
        let reply = Some(ChangesReply { next, behind });
        let Some(after) = request.after else {
            let missed = next < request.last;
            let what = || {
                format!("partition {}: version {} is older than the request", partition.0, next.0)
            };
            return if missed { Err(what()) } else { Ok(reply) };
        };
        if after < known.from {
            return Ok(reply);
        }
        let place = |version| known.changes.partition_point(|(other, _)| *other <= version);
        let Some(wanted) = known.changes.get(place(after)..place(next)) else {
            return Err(format!(
                "partition {}: version {} is before {}",
                partition.0, next.0, after.0
            ));
        };
        let is_wanted = |change: &&(Version, Vec<u8>)| {
            let text = String::from_utf8_lossy(&change.1);
            request.tag.is_none_or(|tag| text.contains(tag) || text.contains("cleared"))
        };
        let wanted: Vec<_> = wanted.iter().filter(is_wanted).collect();
        for at in 0..count.max(wanted.len()) {
            let pair = [changes.next_encoded(), wanted.get(at).map(|(_, change)| &change[..])];
            if pair[0] != pair[1] {
                let [seen, wanted] = pair.map(|it| it.map_or("nothing".into(), resp::show));
                return Err(format!("`CHANGES` lists `{seen}` instead of `{wanted}`"));
            }
        }
        Ok(reply)
    }
}

/// A change in RESP.
fn encoded(change: &Change<'_>) -> Vec<u8> {
    let kind = match change.kind {
        ChangeKind::Set => "set",
        ChangeKind::Expiry => "expiry",
        ChangeKind::Removed => "removed",
        ChangeKind::Expired => "expired",
        ChangeKind::Cleared => "cleared",
        ChangeKind::Edited => "edited",
    };
    let ends = change.expires_at.map_or(-1, |at| at.0.cast_signed());
    let head = format!("*5\r\n:{}\r\n${}\r\n{kind}\r\n", change.version.0, kind.len());
    let mut bytes = head.into_bytes();
    let value = change.value.map(Text::to_vec);
    for part in [Some(change.key.name), value.as_deref()] {
        let length = part.map_or(-1, |part| part.len() as i64);
        bytes.extend_from_slice(format!("${length}\r\n").as_bytes());
        if let Some(part) = part {
            bytes.extend_from_slice(&[part, &b"\r\n"[..]].concat());
        }
    }
    bytes.extend_from_slice(format!(":{ends}\r\n").as_bytes());
    bytes
}

/// A change for people.
pub(crate) fn show(change: &Change<'_>) -> String {
    let Change { kind, version, key, value, expires_at, .. } = change;
    let key = show_bytes(key.name);
    let value = value.map_or("nil".into(), |value| show_bytes(&value.to_vec()));
    let until = expires_at.map_or_default(|at| format!(" until {}", at.0));
    format!("`{kind:?} of {key} to {value}{until}` in version {}", version.0)
}

/// Compares replicas of a partition that have applied the same entries. Returns what is wrong, if
/// anything.
pub fn check(partition: PartitionId, replicas: &[(NodeId, &Store)]) -> Option<String> {
    for (node, store) in replicas {
        if let Err(what) = store.check_changes() {
            return Some(format!("partition {}: node {}: {what}", partition.0, node.0));
        }
    }
    for pair in replicas.windows(2) {
        let [(one, mine), (other, theirs)] = [pair[0], pair[1]];
        let from = mine.changes().before().max(theirs.changes().before());
        let (Some(ours), Some(others)) = (mine.changes().since(from), theirs.changes().since(from))
        else {
            continue;
        };
        let mut pairs = ours.map(Some).chain([None]).zip(others.map(Some).chain([None]));
        if let Some(pair) = pairs.find(|(ours, others)| ours != others) {
            let [ours, others] =
                [pair.0, pair.1].map(|it| it.as_ref().map_or("no more".into(), show));
            return Some(format!(
                "partition {}: after {}, node {} remembers {ours}, and node {} {others}",
                partition.0, from.0, one.0, other.0
            ));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Index 1 has changed three keys and index 2 one. Then a client gets this reply.
    fn reply_of(after: u64, reply: &str) -> Result<Option<ChangesReply>, String> {
        let mut store = Store::new(7);
        store.remember_changes(64 << 10, Version(0));
        let name = |name| driftless_core::Key { keyspace: WatchedChanges::WATCHED, name };
        for key in [&b"a"[..], b"b", b"c"] {
            store.set(name(key), b"v", None, Version(1 << 16));
        }
        store.remove(name(b"a"), Version(2 << 16));
        let mut watched = WatchedChanges::default();
        let partition = PartitionId(1);
        watched.applied(partition, Some(Index(2)), &store);
        let after = Some(Version(after));
        let last = watched.last(partition);
        let request = ChangesRequest { partition, after, count: 2, tag: None, last };
        watched.check_reply(&request, reply.replace(' ', "\r\n").as_bytes())
    }

    const WRITE: &str = "*5 :65536 $3 set $1 a $1 v :-1 *5 :65536 $3 set $1 b $1 v :-1 \
                         *5 :65536 $3 set $1 c $1 v :-1 ";

    #[test]
    fn changes_of_a_write_come_together() {
        let next = Version(65_536);
        let whole = reply_of(0, &format!("*2 :65536 *3 {WRITE}"));
        assert_eq!(whole, Ok(Some(ChangesReply { next, behind: false })));
        let part = WRITE.split_at(WRITE.rfind('*').expect("there are three")).0;
        assert!(reply_of(0, &format!("*2 :65536 *2 {part}")).is_err(), "the third key is missing");
        assert!(reply_of(65_536, &format!("*2 :65536 *3 {WRITE}")).is_err(), "repeated");
    }

    #[test]
    fn a_replica_may_lag_but_not_omit_changes() {
        let next = Version(65_536);
        assert_eq!(
            reply_of(65_536, "*2 :65536 *0 "),
            Ok(Some(ChangesReply { next, behind: true }))
        );
        assert!(reply_of(65_536, "*2 :131072 *0 ").is_err(), "the removal is left out");
        assert!(reply_of(65_536, "*2 :999999 *0 ").is_err(), "there is no such place yet");
        assert_eq!(reply_of(0, "-GONE "), Ok(None));
    }
}

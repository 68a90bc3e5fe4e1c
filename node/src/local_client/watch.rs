//! Watches the changes of keys. It delivers the changes of each partition in order, each once.
//!
//! A replica on this node reports changes as soon as they are applied. Partitions without one are
//! polled on other nodes.

use std::sync::Arc;
use std::time::Duration;

use driftless_core::PartitionId;
use driftless_core::command::Counting;
use driftless_core::ids::Epoch;
use driftless_core::placement::{Partitioning, slot_of};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::Session;
use super::commands::{CommandError, Outcome, starts_with, unexpected};
use crate::reply::Reply;
use crate::status::NodeStatus;

/// Time between two requests to partitions without a replica here, and to those that could not
/// answer.
const POLL_EVERY: Duration = Duration::from_millis(100);
/// Partitions in one batch. An engine accepts more reads than that from one client.
const BATCH: usize = 64;

/// The keys of a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WatchedKeys {
    /// One key.
    Key(Vec<u8>),
    /// All keys with this prefix.
    Prefix(Vec<u8>),
}

/// The kind of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ChangeKind {
    /// The key has a new value; `None` if the value was too large for the history.
    Set(Option<Vec<u8>>),
    /// The key has a new or changed collection of this type.
    Edited(String),
    /// Only the expiry has changed.
    Expiry,
    /// The key was deleted.
    Removed,
    /// The key has expired.
    Expired,
    /// All keys of the partition were deleted. This change names no key.
    Cleared,
}

/// One change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyChange {
    /// Its position in the history of the partition.
    pub place: u64,
    /// Its kind.
    pub kind: ChangeKind,
    /// The changed key.
    pub key: Vec<u8>,
    /// The expiry in milliseconds since the Unix epoch, if the key exists and has one.
    pub ends_at: Option<u64>,
    /// Its partition.
    pub partition: PartitionId,
}

/// New changes, and the progress of a watch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Update {
    /// The changes. Those of one partition are in order.
    pub changes: Vec<KeyChange>,
    /// The partitions with progress, and the new position in each.
    pub places: Vec<(PartitionId, u64)>,
}

/// A watch of some keys.
#[derive(Debug)]
pub(crate) struct Watch {
    status: Arc<NodeStatus>,
    changes: watch::Receiver<()>,
    pattern: Vec<u8>,
    partitions: Vec<WatchedPartition>,
    /// Changes that are held back until the start position of each partition is known.
    update: Update,
    started: bool,
    /// How its next command counts. A watch is one request, however often it polls.
    counting: Counting,
    /// The ring with which the partitions were last compared.
    epoch: Epoch,
    /// When the polled partitions are due.
    next_poll: Instant,
}

/// The state of a watch in one partition.
#[derive(Clone, Copy, Debug)]
struct WatchedPartition {
    partition: PartitionId,
    /// Position of the last delivered change. `None` until the partition has reported its current
    /// position.
    place: Option<u64>,
    /// Whether this node has a replica.
    here: bool,
    /// Whether the last request got an error.
    refused: bool,
    /// Whether to request changes even if the status shows none.
    more: bool,
}

impl Watch {
    /// Watches from the positions in `after`. All other partitions start at their current position.
    pub(crate) fn new(
        status: &Arc<NodeStatus>,
        watched: &WatchedKeys,
        after: &[(PartitionId, u64)],
    ) -> Outcome<Self> {
        let ring = status.ring();
        if let Some((gone, _)) = after.iter().find(|(partition, _)| ring.has_dropped(*partition)) {
            return Err(CommandError::Gone(format!(
                "GONE other partitions have replaced partition {}",
                gone.0
            )));
        }
        let partitioning = ring.partitioning();
        let (pattern, partitions) = match watched {
            WatchedKeys::Key(key) => (exactly(key), vec![partitioning.partition_of(key)]),
            WatchedKeys::Prefix(prefix) => {
                (starts_with(prefix), partitions_of_prefix(partitioning, prefix))
            }
        };
        if let Some((other, _)) =
            after.iter().find(|(partition, _)| !partitions.contains(partition))
        {
            let partition = other.0;
            let why = format!("partition {partition} holds none of the watched keys");
            return Err(CommandError::Invalid(why));
        }
        let watch = |partition| {
            let place = after.iter().find(|(of, _)| *of == partition).map(|(_, place)| *place);
            let here = status.keeps(partition);
            WatchedPartition { partition, place, here, refused: false, more: true }
        };
        let partitions = partitions.into_iter().map(watch).collect();
        let changes = status.changes();
        let status = status.clone();
        let update = Update::default();
        Ok(Self {
            status,
            changes,
            pattern,
            partitions,
            update,
            started: false,
            counting: Counting::Counted,
            epoch: Epoch(0),
            next_poll: Instant::now() + POLL_EVERY,
        })
    }

    /// Waits until a partition may have new changes.
    pub(crate) async fn wait(&mut self) {
        let Self { status, changes, partitions, epoch, next_poll, .. } = self;
        changes.mark_unchanged();
        loop {
            let newest = status.ring().epoch();
            if std::mem::replace(epoch, newest) != newest {
                for one in partitions.iter_mut().filter(|it| it.here != status.keeps(it.partition))
                {
                    one.here = !one.here;
                    one.more = true;
                }
                if status.has_eventual_listeners() {
                    // No change would come any more. The next request gets the refusal.
                    for one in partitions.iter_mut() {
                        one.more = true;
                    }
                }
            }
            let now = Instant::now();
            if now >= *next_poll {
                *next_poll = now + POLL_EVERY;
                for one in partitions.iter_mut().filter(|one| one.is_polled()) {
                    one.more = true;
                }
            }
            if partitions.iter().any(|one| one.may_have_changes(status)) {
                return;
            }
            if partitions.iter().any(WatchedPartition::is_polled) {
                let _ = timeout(*next_poll - now, changes.changed()).await;
            } else {
                // The status outlives the listeners.
                let _ = changes.changed().await;
            }
        }
    }

    /// Requests new changes. Returns `None` if there is neither a change of these keys nor
    /// progress.
    pub(crate) async fn fetch(&mut self, session: &mut Session) -> Outcome<Option<Update>> {
        let Self { status, pattern, partitions, update, counting, .. } = self;
        let mut ready: Vec<_> =
            partitions.iter_mut().filter(|one| one.may_have_changes(status)).collect();
        for some in ready.chunks_mut(BATCH) {
            for one in some.iter() {
                let partition = one.partition.0.to_string();
                let place = one.place.map_or("$".to_owned(), |place| place.to_string());
                let command: [&[u8]; 5] =
                    [b"CHANGES", partition.as_bytes(), place.as_bytes(), b"MATCH", pattern];
                session.put_as(std::mem::replace(counting, Counting::Uncounted), &command);
            }
            session.send().await?;
            let mut failed = None;
            for one in some {
                // All replies must be read, or the session becomes unusable.
                match one.take_reply(session.reply().await?, update) {
                    Ok(()) | Err(CommandError::Unavailable(_)) => (),
                    Err(error) => failed = Some(error),
                }
            }
            if let Some(error) = failed {
                return Err(error);
            }
        }
        if !self.started {
            let place = |one: &WatchedPartition| Some((one.partition, one.place?));
            let Some(places) = self.partitions.iter().map(place).collect() else { return Ok(None) };
            self.update.places = places;
            self.started = true;
        }
        let update = std::mem::take(&mut self.update);
        Ok(Some(update).filter(|update| !update.places.is_empty()))
    }
}

impl WatchedPartition {
    /// Whether the clock says when to ask, and not the status of this node.
    fn is_polled(&self) -> bool {
        !self.here || self.refused
    }

    fn may_have_changes(&self, status: &NodeStatus) -> bool {
        let delivered = self.place.unwrap_or_default();
        self.more || !self.is_polled() && status.last_change(self.partition) > delivered
    }

    fn take_reply(&mut self, reply: Reply, update: &mut Update) -> Outcome<()> {
        self.more = false;
        self.refused = matches!(reply, Reply::Error(_));
        if let Reply::Error(error) = reply {
            return Err(CommandError::of(error));
        }
        let Reply::Array(parts) = &reply else { return Err(unexpected(&reply)) };
        let [Reply::Integer(place), Reply::Array(changes)] = parts.as_slice() else {
            return Err(unexpected(&reply));
        };
        let place = place.cast_unsigned();
        self.more = !changes.is_empty();
        for change in changes {
            let change = change_of(self.partition, change).ok_or_else(|| unexpected(&reply))?;
            update.changes.push(change);
        }
        if self.place.replace(place) != Some(place) {
            update.places.push((self.partition, place));
        }
        Ok(())
    }
}

fn change_of(partition: PartitionId, reply: &Reply) -> Option<KeyChange> {
    let Reply::Array(parts) = reply else { return None };
    let [Reply::Integer(place), Reply::Bulk(kind), Reply::Bulk(key), value, Reply::Integer(ends)] =
        parts.as_slice()
    else {
        return None;
    };
    let value = match value {
        Reply::Bulk(value) => Some(value.clone()),
        _ => None,
    };
    let kind = match kind.as_slice() {
        b"set" => ChangeKind::Set(value),
        b"edited" => ChangeKind::Edited(String::from_utf8(value?).ok()?),
        b"expiry" => ChangeKind::Expiry,
        b"removed" => ChangeKind::Removed,
        b"expired" => ChangeKind::Expired,
        b"cleared" => ChangeKind::Cleared,
        _ => return None,
    };
    let place = place.cast_unsigned();
    let ends_at = u64::try_from(*ends).ok();
    Some(KeyChange { place, kind, key: key.clone(), ends_at, partition })
}

/// A glob for exactly this key.
fn exactly(key: &[u8]) -> Vec<u8> {
    let mut pattern = starts_with(key);
    pattern.pop();
    pattern
}

/// The partitions of a prefix: one if the prefix contains a whole hash tag, else all.
fn partitions_of_prefix(partitioning: &Partitioning, prefix: &[u8]) -> Vec<PartitionId> {
    let slot_with = |byte: u8| slot_of(&[prefix, &[byte]].concat());
    // Keys that differ only in the last byte have different slots, unless a hash tag hides that
    // byte.
    if slot_with(b'0') == slot_with(b'1') {
        vec![partitioning.partition_of(prefix)]
    } else {
        partitioning.each_partition().collect()
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use driftless_core::NodeId;
    use driftless_core::placement::{Placement, Site};
    use driftless_core::ring::Ring;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(20);
    const REPLICA: NodeId = NodeId(1);
    const STRANGER: NodeId = NodeId(4);

    fn placement() -> Placement {
        let sites: Vec<_> =
            (1..=3).map(|node| Site { node: NodeId(node), weight: 100, zone: 0 }).collect();
        Placement::first(&sites, 16, 3)
    }

    /// A watch of one key that has seen all changes so far.
    fn idle_watch(node: NodeId) -> Watch {
        let status = Arc::new(NodeStatus::new(node, Ring::of_equals(&placement()), 1));
        let mut watch = Watch::new(&status, &WatchedKeys::Key(b"k".to_vec()), &[]).unwrap();
        reply(&mut watch, no_changes()).unwrap();
        watch
    }

    fn no_changes() -> Reply {
        Reply::Array(vec![Reply::Integer(7), Reply::Array(Vec::new())])
    }

    fn reply(watch: &mut Watch, reply: Reply) -> Outcome<()> {
        watch.partitions[0].take_reply(reply, &mut Update::default())
    }

    #[tokio::test]
    async fn a_busy_node_polls_the_partitions_that_it_lacks() {
        let mut watch = idle_watch(STRANGER);
        let other_partitions = watch::Sender::new(());
        watch.changes = other_partitions.subscribe();
        let writes = async {
            loop {
                other_partitions.send_replace(());
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            biased;
            _ = timeout(TIMEOUT, writes) => panic!("the watch never asks"),
            () = watch.wait() => assert!(watch.partitions[0].more),
        }
    }

    #[tokio::test]
    async fn a_replica_that_refuses_is_asked_again_after_a_pause() {
        let begun = Instant::now();
        let mut watch = idle_watch(REPLICA);
        for _ in 0..3 {
            let refused = reply(&mut watch, Reply::Error("TRYAGAIN no room".to_owned()));
            assert!(matches!(refused, Err(CommandError::Unavailable(_))));
            timeout(TIMEOUT, watch.wait()).await.expect("it asks again without a new change");
        }
        assert!(begun.elapsed() >= 2 * POLL_EVERY);

        reply(&mut watch, no_changes()).unwrap();
        assert!(timeout(2 * POLL_EVERY, watch.wait()).await.is_err(), "the polling ends");
    }

    #[test]
    fn a_prefix_with_a_whole_hash_tag_is_in_one_partition() {
        let partitioning = *placement().partitioning();
        assert_eq!(
            partitions_of_prefix(&partitioning, b"{user}:"),
            [partitioning.partition_of(b"{user}:7")]
        );
        assert_eq!(partitions_of_prefix(&partitioning, b"{us").len(), 16);
        assert_eq!(partitions_of_prefix(&partitioning, b"").len(), 16);
    }
}

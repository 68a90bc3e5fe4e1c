//! Watching keys: every change arrives once and in order, at any node, and after the crash of the
//! watched node.

use std::collections::BTreeMap;
use std::time::Duration;

use driftless::proto::change::Kind;
use driftless::proto::kv_client::KvClient;
use driftless::proto::watch_request::Keys;
use driftless::proto::{Change, Place, WatchRequest, WatchResponse};
use driftless_tests::cluster::{Cluster, SEVERAL, TIMEOUT};
use driftless_tests::ring;
use redis::Connection;
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

/// Runs a test on a runtime of its own.
fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime can be built").block_on(test);
}

/// The position of a watch in each partition.
type Places = BTreeMap<u32, u64>;

/// A watch and its positions.
struct Watching {
    stream: Streaming<WatchResponse>,
    places: Places,
    /// Changes in the first response, which names the start positions.
    early: Vec<Change>,
}

impl Watching {
    /// Starts a watch at a node, and waits for its start positions.
    async fn begin(
        cluster: &Cluster,
        at: usize,
        keys: Keys,
        after: &Places,
    ) -> Result<Self, Status> {
        let address = format!("http://{}", cluster.grpc_address(at));
        let channel = Channel::from_shared(address).expect("it is an address").connect().await;
        let after = after.iter();
        let after = after.map(|(partition, index)| Place { partition: *partition, index: *index });
        let asked = WatchRequest { keys: Some(keys), after: after.collect() };
        let mut client = KvClient::new(channel.expect("the port is open"));
        let mut stream = client.watch(asked).await?.into_inner();
        let first = stream.message().await?.expect("the first response has the positions");
        let mut watching = Self { stream, places: Places::new(), early: Vec::new() };
        watching.early = watching.note(first);
        Ok(watching)
    }

    fn note(&mut self, response: WatchResponse) -> Vec<Change> {
        for place in response.places {
            let before = self.places.insert(place.partition, place.index);
            assert!(before.is_none_or(|before| before < place.index), "places never go back");
        }
        response.changes
    }

    /// Waits for the next changes. Several changes of a partition may arrive together.
    async fn next(&mut self) -> Vec<Change> {
        let mut changes = std::mem::take(&mut self.early);
        while changes.is_empty() {
            let response = tokio::time::timeout(TIMEOUT, self.stream.message()).await;
            let response = response.expect("changes arrive in time").expect("the node is there");
            changes = self.note(response.expect("it does not end by itself"));
        }
        changes
    }

    /// Waits for at least `count` changes.
    async fn take(&mut self, count: usize) -> Vec<Change> {
        let mut taken = Vec::new();
        while taken.len() < count {
            taken.extend(self.next().await);
        }
        taken
    }
}

fn connection(cluster: &Cluster, at: usize) -> Connection {
    let client = redis::Client::open(cluster.url(at)).expect("the address is well formed");
    client.get_connection().expect("the node takes connections")
}

fn send(connection: &mut Connection, command: &str) -> redis::Value {
    let mut words = command.split(' ');
    let mut asked = redis::cmd(words.next().expect("a command has a name"));
    words.for_each(|word| {
        asked.arg(word);
    });
    asked.query(connection).unwrap_or_else(|error| panic!("{command}: {error}"))
}

/// Describes a change in a few words.
fn describe(change: &Change) -> String {
    let key = String::from_utf8_lossy(&change.key);
    let value = change.value.as_deref().map(String::from_utf8_lossy);
    let value = value.or(change.collection.as_deref().map(Into::into)).unwrap_or_default();
    let ends = if change.ends_at_ms.is_some() { " ends" } else { "" };
    format!("{key} {:?} {value}{ends}", change.kind()).replace("  ", " ").trim().to_owned()
}

const COMMANDS: [&str; 14] = [
    "SET {w}a 1",
    "INCR {w}a",
    "APPEND {w}a 5",
    "SET {other}a 1",
    "EXPIRE {w}a 1000",
    "PERSIST {w}a",
    "SET {w}a x NX",
    "MSET {w}b 1 {w}c 2",
    "DEL {w}a {w}none",
    "RENAME {w}b {w}d",
    "SADD {w}s x y",
    "SREM {w}s x y",
    "PSETEX {w}c 30 gone",
    "GET {w}a",
];

const CHANGES: [&str; 14] = [
    "{w}a Set 1",
    "{w}a Set 2",
    "{w}a Set 25",
    "{w}a Expiry ends",
    "{w}a Expiry",
    "{w}b Set 1",
    "{w}c Set 2",
    "{w}a Removed",
    "{w}d Set 1",
    "{w}b Removed",
    "{w}s Edited set",
    "{w}s Removed",
    "{w}c Set gone ends",
    "{w}c Expired",
];

#[test]
fn changes_arrive_in_order_and_can_be_repeated_from_any_position() {
    let cluster = Cluster::start(3, SEVERAL);
    let mut redis = connection(&cluster, 0);
    run(async {
        let keys = || Keys::Prefix(b"{w}".to_vec());
        send(&mut redis, "SET {w}before 1");
        let mut all =
            Watching::begin(&cluster, 1, keys(), &Places::new()).await.expect("the watch starts");
        let one = Keys::Key(b"{w}c".to_vec());
        let mut one =
            Watching::begin(&cluster, 2, one, &Places::new()).await.expect("the watch starts");
        let begun = all.places.clone();
        assert_eq!(begun.len(), 1, "keys of one hash tag are in one partition");
        for command in COMMANDS {
            send(&mut redis, command);
        }
        let changes = all.take(CHANGES.len()).await;
        assert_eq!(changes.iter().map(describe).collect::<Vec<_>>(), CHANGES);
        let own: Vec<_> = one.take(3).await.iter().map(describe).collect();
        assert_eq!(own, ["{w}c Set 2", "{w}c Set gone ends", "{w}c Expired"]);

        // Every node can repeat the changes after any position.
        let mut from = begun.clone();
        from.insert(changes[4].partition, changes[4].index);
        for at in 0..3 {
            let mut again =
                Watching::begin(&cluster, at, keys(), &from).await.expect("the watch starts");
            send(&mut redis, "SET {w}last 1");
            let rest = &changes[5..];
            let mut last = Vec::new();
            while last.last().is_none_or(|change: &Change| change.key != b"{w}last") {
                last.extend(again.next().await);
            }
            assert_eq!(&last[..rest.len()], rest);
            send(&mut redis, "DEL {w}last");
        }
        send(&mut redis, "FLUSHALL");
        while all.next().await.iter().all(|one| one.kind() != Kind::Cleared) {}
    });
}

#[test]
fn forgotten_positions_and_unwatched_partitions_are_refused() {
    let cluster = Cluster::start(1, SEVERAL);
    let mut redis = connection(&cluster, 0);
    run(async {
        let refused = async |key: &[u8], partition, index| {
            let after = Places::from([(partition, index)]);
            let begun = Watching::begin(&cluster, 0, Keys::Key(key.to_vec()), &after).await;
            begun.err().map(|status| status.code())
        };
        send(&mut redis, "SET a 1");
        let own = partition_of("a");
        let other = partition_of("a") % 16 + 1;
        assert_eq!(refused(b"a", own, 1).await, Some(Code::OutOfRange), "the history begins later");
        assert_eq!(refused(b"a", other, 1 << 20).await, Some(Code::InvalidArgument));
        assert_eq!(refused(b"a", 99, 1 << 20).await, Some(Code::InvalidArgument));
    });
}

/// The partition of a key, with 16 partitions.
fn partition_of(key: &str) -> u32 {
    u32::from(driftless_core::placement::slot_of(key.as_bytes())) * 16 / 16_384 + 1
}

/// Writers increment counters while nodes crash and restart. A watch that moves to another node
/// sees every number once, in order.
#[test]
fn a_watch_continues_at_another_node_without_loss_or_repeats() {
    const WRITES: u64 = 1_500;
    let mut cluster = Cluster::start(3, SEVERAL);
    run(async {
        let keys = || Keys::Prefix(b"n:".to_vec());
        let first =
            Watching::begin(&cluster, 0, keys(), &Places::new()).await.expect("the watch starts");
        let places = first.places.clone();
        assert_eq!(places.len(), 16, "all partitions are watched");
        drop(first);
        let address = cluster.url(1);
        let writer = std::thread::spawn(move || count_up(&address, WRITES));
        let mut seen: BTreeMap<Vec<u8>, u64> = BTreeMap::new();
        let places = follow(&cluster, 0, &places, &mut seen, WRITES / 3).await;
        cluster.kill(0);
        let places = follow(&cluster, 1, &places, &mut seen, 2 * WRITES / 3).await;
        cluster.restart(0);
        follow(&cluster, 0, &places, &mut seen, WRITES).await;
        writer.join().expect("it writes to the end");
        assert_eq!(seen.values().sum::<u64>(), WRITES);
    });
}

/// Increments ten counters in turn, through one node.
fn count_up(address: &str, writes: u64) {
    let client = redis::Client::open(address).expect("the address is well formed");
    let mut redis = client.get_connection().expect("the node takes connections");
    for number in 0..writes {
        let key = format!("n:{}", number % 10);
        let wanted = number / 10 + 1;
        loop {
            match redis::cmd("INCR").arg(&key).query::<u64>(&mut redis) {
                Ok(value) => break assert_eq!(value, wanted),
                // A refused command had no effect.
                Err(error) => assert!(error.to_string().contains("TRYAGAIN"), "{error}"),
            }
            std::thread::park_timeout(Duration::from_millis(5));
        }
    }
}

/// Watches at one node until `until` changes were seen in all. Returns the positions to continue
/// from.
async fn follow(
    cluster: &Cluster,
    at: usize,
    places: &Places,
    seen: &mut BTreeMap<Vec<u8>, u64>,
    until: u64,
) -> Places {
    let keys = Keys::Prefix(b"n:".to_vec());
    let begun = Watching::begin(cluster, at, keys, places).await;
    let mut watching = begun.expect("the history reaches back far enough");
    while seen.values().sum::<u64>() < until {
        for change in watching.next().await {
            let value = change.value.as_deref().and_then(|value| std::str::from_utf8(value).ok());
            let value: u64 = value.and_then(|value| value.parse().ok()).expect("it counts");
            let before = seen.insert(change.key, value).unwrap_or_default();
            assert_eq!(value, before + 1, "no change is missing or repeated");
        }
    }
    watching.places
}

#[test]
fn a_watch_goes_on_while_its_partition_leaves_the_node_and_returns() {
    let cluster = Cluster::start(3, &[]);
    ring::settled(&cluster, 0);
    let mut redis = connection(&cluster, 1);
    run(async {
        let key = Keys::Key(b"k".to_vec());
        let mut watching =
            Watching::begin(&cluster, 0, key, &Places::new()).await.expect("the watch starts");
        for verb in ["drain", "undrain"] {
            ring::change(&cluster, &[verb, "1"]);
            send(&mut redis, &format!("SET k {verb}"));
            let changes: Vec<_> = watching.next().await.iter().map(describe).collect();
            assert_eq!(changes, [format!("k Set {verb}")]);
        }
    });
}

#[test]
fn a_watch_ends_with_its_partition_and_begins_again() {
    let cluster = Cluster::start(1, &[]);
    let mut redis = connection(&cluster, 0);
    run(async {
        let begin = async |after: &Places| {
            Watching::begin(&cluster, 0, Keys::Key(b"a".to_vec()), after).await
        };
        let mut old = begin(&Places::new()).await.expect("the node serves");
        ring::settled(&cluster, 0);
        ring::change(&cluster, &["set", "partitions", "3"]);
        let ended = loop {
            let next = tokio::time::timeout(TIMEOUT, old.stream.message()).await;
            if let Err(status) = next.expect("the watch ends in time") {
                break status;
            }
        };
        assert_eq!(ended.code(), Code::OutOfRange);
        assert_eq!(begin(&old.places).await.err().map(|it| it.code()), Some(Code::OutOfRange));
        let mut new = begin(&Places::new()).await.expect("the node serves");
        send(&mut redis, "SET a 1");
        assert_eq!(describe(&new.next().await[0]), "a Set 1");
    });
}

//! Range queries by each protocol, against a sorted model.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

use driftless::proto::key_range_client::KeyRangeClient;
use driftless::proto::{KeyBound, KeyRangeRequest};
use driftless_client::Client;
use driftless_tests::cluster::{Cluster, SEVERAL, TIMEOUT, until};
use driftless_tests::http::{get, request};
use driftless_tests::info::connect;
use driftless_tests::load::Load;
use driftless_tests::ring::{self, Layout};
use redis::{Cmd, Connection, FromRedisValue, cmd};
use serde_json::json;
use tonic::transport::Channel;

/// More than one round of steps visits.
const KEYS: usize = 24_000;
const LIMIT: usize = 2_500;
const FLAGS: &[&str] = &["--partitions", "4", "--engines", "2", "--fsync", "never"];

/// A client of the first node that pages through the keys `k:*` again and again.
struct Pager {
    connection: Connection,
    model: BTreeSet<String>,
    /// The next page begins after this name.
    after: String,
}

impl Pager {
    fn fill(cluster: &Cluster, ack: &str) -> Self {
        let names: Vec<_> = (0..KEYS).map(|number| format!("k:{number}")).collect();
        let mut connection = open(cluster);
        ask::<()>(&mut connection, cmd("CLIENT").arg("ACK").arg(ack));
        for names in names.chunks(1_000) {
            let pairs: Vec<_> = names.iter().map(|name| (name, 1)).collect();
            ask::<()>(&mut connection, &Cmd::mset(&pairs));
        }
        Self { connection, model: names.into_iter().collect(), after: "k:".into() }
    }

    fn ahead(&self) -> impl Iterator<Item = &String> {
        self.model.range::<String, _>((Excluded(&self.after), Unbounded))
    }

    /// Creates a key of the next page, deletes one, and lets one expire. No key is written twice,
    /// so a repeated command does no harm.
    fn change_keys(&mut self) {
        let untouched = self.ahead().filter(|name| !name.ends_with('+'));
        let chosen: Vec<_> = untouched.take(2).cloned().collect();
        let [deleted, expiring] = &chosen[..] else { return };
        let created = format!("{deleted}+");
        let connection = &mut self.connection;
        ask::<()>(connection, &Cmd::sadd(&created, 1));
        ask::<()>(connection, &Cmd::del(deleted));
        ask::<()>(connection, &Cmd::pexpire(expiring, 1));
        until("it expires", || (!ask::<bool>(connection, &Cmd::exists(expiring))).then_some(()));
        self.model.insert(created);
        self.model.remove(deleted);
        self.model.remove(expiring);
    }

    /// Compares the next page with the model. Returns whether more follow.
    fn check_page(&mut self) -> bool {
        let mut query = cmd("KEYRANGE");
        query.arg(format!("({}", self.after)).arg("(k;").arg("LIMIT").arg(LIMIT);
        let page: Vec<String> = ask(&mut self.connection, &query);
        assert!(page.iter().eq(self.ahead().take(LIMIT)), "the page after {}", self.after);
        self.after = page.get(LIMIT - 1).cloned().unwrap_or_else(|| "k:".into());
        page.len() == LIMIT
    }

    fn page_to_the_end(&mut self) {
        while self.check_page() {
            self.change_keys();
        }
    }
}

fn open(cluster: &Cluster) -> Connection {
    let connection = connect(&cluster.url(0)).expect("the node runs");
    connection.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    connection
}

/// Repeats a command while a failover refuses it.
fn ask<T: FromRedisValue>(connection: &mut Connection, command: &Cmd) -> T {
    until("the command succeeds", || {
        command.query(connection).inspect_err(|it| assert_ne!(it.code(), Some("ERR"), "{it}")).ok()
    })
}

#[test]
fn pages_equal_a_sorted_model_during_writes_expiry_a_resharding_and_a_failover() {
    let mut cluster = Cluster::start(3, FLAGS);
    // The other nodes scan, so each page has parts of both kinds.
    cluster.kill(0);
    cluster.set_variable(0, "DRIFTLESS_ORDERED_KEYSPACES", "0,2-3");
    cluster.restart(0);
    cluster.await_caught_up(0);
    let shown: Vec<String> = ask(&mut open(&cluster), cmd("CONFIG").arg("GET").arg("ordered-k*"));
    assert_eq!(shown, ["ordered-keyspaces", "0,2-3"]);
    ring::settled(&cluster, 0);
    let mut pager = Pager::fill(&cluster, "majority");
    let load = Load::start(&[cluster.url(0), cluster.url(1)], 2, "other");
    load.progress(10);
    pager.page_to_the_end();

    ring::begin(&cluster, &["set", "partitions", "7"]);
    until("the new partitions serve", || {
        pager.change_keys();
        pager.check_page();
        (Layout::at(&cluster, 0).partitions() == 7).then_some(())
    });
    pager.page_to_the_end();

    pager.check_page();
    std::thread::scope(|scope| {
        scope.spawn(|| pager.page_to_the_end());
        cluster.kill(2);
    });
    pager.page_to_the_end();
    load.stop();
}

#[test]
fn pages_of_an_eventual_keyspace_survive_the_loss_of_a_replica() {
    let flags = [FLAGS, &["--eventual", "0", "--replication-factor", "2"]].concat();
    let mut cluster = Cluster::start(3, &flags);
    let mut pager = Pager::fill(&cluster, "all");
    pager.page_to_the_end();
    pager.check_page();
    cluster.kill(2);
    while pager.check_page() {}
}

fn node_with_few_keys() -> Cluster {
    let cluster = Cluster::start(1, SEVERAL);
    let names: [&[u8]; 6] = [b"c", b"\xff", b"a b", b"", b"b", b"a"];
    ask::<()>(&mut open(&cluster), &Cmd::mset(&names.map(|name| (name, 1))));
    cluster
}

#[test]
fn http_pages_by_bounds_with_the_rights_of_scan() {
    let cluster = node_with_few_keys();
    let address = cluster.http_address(0);
    let last = json!({"percent": "%FF"});
    let range = |query| get(address, &format!("/keys/range?{query}"));
    for (query, keys, next) in [
        ("", json!(["", "a", "a b", "b", "c", last]), json!(null)),
        ("after=&limit=2", json!(["a", "a b"]), json!("a b")),
        ("after=a+b&before=c&limit=2", json!(["b"]), json!(null)),
        ("from=b&to=c", json!(["b", "c"]), json!(null)),
        ("from=%FE&limit=1", json!([last]), last.clone()),
    ] {
        let page = range(query).json();
        assert_eq!((&page["keys"], &page["next"]), (&keys, &next), "{query}");
    }
    for query in ["from=a&after=a", "to=a&before=a", "limit=0", "limit=10001", "limit=x", "min=a"] {
        assert_eq!(range(query).status, 400, "{query}");
    }
    for (user, rule, status) in [("reader", "+scan", 200), ("blind", "-scan", 403)] {
        let rules = ["SETUSER", user, "on", ">secret", "~*", "+@all", "-@read", rule];
        ask::<()>(&mut open(&cluster), cmd("ACL").arg(&rules));
        let login = format!("Bearer {user}:secret");
        let response = request(address, "GET", "/keys/range", &[("authorization", &login)], b"");
        assert_eq!(response.status, status, "{user}");
    }
}

#[test]
fn grpc_and_the_client_page_by_bounds() {
    let cluster = node_with_few_keys();
    let address = cluster.grpc_address(0).to_string();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let endpoint = Channel::from_shared(format!("http://{address}")).unwrap();
        let mut service = KeyRangeClient::new(endpoint.connect().await.unwrap());
        let max = Some(KeyBound { key: b"c".into(), exclusive: false });
        let mut page = async |min, limit| {
            let response = service.page(KeyRangeRequest { min, max: max.clone(), limit }).await;
            response.map(tonic::Response::into_inner).map_err(|status| status.code())
        };
        let first = page(None, 3).await.unwrap();
        assert_eq!(first.keys, [&b""[..], b"a", b"a b"]);
        let second = page(first.next, 0).await.unwrap();
        assert_eq!((second.keys, second.next), (vec![b"b".into(), b"c".into()], None));
        assert_eq!(page(None, 10_001).await, Err(tonic::Code::InvalidArgument));

        let client = Client::connect([address]).await.unwrap();
        assert_eq!(client.range("b"..="c", 9).await.unwrap(), [b"b", b"c"]);
        assert_eq!(client.range("b".."c", 9).await.unwrap(), [b"b"]);
        assert_eq!(client.range::<&str>((Excluded("b"), Unbounded), 1).await.unwrap(), [b"c"]);
    });
}

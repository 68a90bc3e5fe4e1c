//! The routes behind the status page. `tests/page.sh` checks the page itself in a browser.

mod preview;
mod reports;
mod undo;

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};

use driftless_tests::cluster::{Cluster, TIMEOUT, until};
use driftless_tests::http::{Kept, get, request};
use driftless_tests::info::connect;
use redis::Connection;
use serde_json::{Value, json};

/// Keys that share a hash tag, and so a partition.
const TAGGED: u64 = 3_000;

#[test]
fn the_routes_say_what_is_slow_and_what_is_large() {
    let cluster = Cluster::start(1, &["--partitions", "4", "--eventual", "8"]);
    let http = cluster.http_address(0);
    let url = cluster.url(0);
    let mut client = until("the node serves", || connect(&url).ok());
    fill(&mut client);
    commands_are_counted(http);
    a_sample_of_all_keys_is_exact(http, &mut client);
    a_smaller_sample_is_an_estimate(http);
    a_sample_obeys_the_acl(http, &mut client);
    a_pattern_selects_keys(http);
    another_keyspace_is_not_left_selected(http, &mut connect(&format!("{url}8")).unwrap());
    the_page_has_all_its_files(http);
}

#[test]
fn the_smallest_sample_misses_no_large_key() {
    let flags = ["--replication-factor=1", "--partitions=4", "--engines=2", "--eventual=8"];
    let cluster = Cluster::start(2, &[&flags[..], &["--patience-ms=30s"]].concat());
    for keyspace in [0, 1, 8] {
        let client = &mut connect(&format!("{}{keyspace}", cluster.url(0))).unwrap();
        let pairs: Vec<_> = (0..5_000).map(|number| (format!("session:{number}"), "v")).collect();
        redis::cmd("MSET").arg(&pairs).exec(client).unwrap();
        for number in 0..100 {
            set(client, format!("blob:{number}").as_bytes(), 5_000);
        }
        for number in 1..=8 {
            let members: Vec<_> = (0..number * 100).map(|it| format!("{it:200}")).collect();
            redis::cmd("SADD").arg(format!("jobs:{number}")).arg(members).exec(client).unwrap();
        }
        let path = format!("/keys/largest?count=1&keyspace={keyspace}");
        let found = get(cluster.http_address(1), &path).json();
        for (place, number) in (1..=8).rev().enumerate() {
            assert_eq!(found["largest"][place]["key"], format!("jobs:{number}"), "{found}");
        }
        let keys = [&found["keys"], &found["prefixes"][0]["keys"], &found["prefixes"][1]["keys"]];
        assert_eq!(keys, [5_108, 8, 100], "{found}");
    }
}

/// The first message that the page of a user gets.
fn live(http: SocketAddr, login: &str) -> Value {
    let mut stream = TcpStream::connect(http).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    // This version of HTTP has no chunks.
    write!(stream, "GET /live HTTP/1.0\r\nauthorization: Bearer {login}\r\n\r\n").unwrap();
    let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
    let message = lines.find_map(|line| serde_json::from_str(line.strip_prefix("data: ")?).ok());
    message.unwrap_or_default()
}

fn set(client: &mut Connection, key: &[u8], length: usize) {
    until("it is set", || redis::cmd("SET").arg(key).arg(vec![b'x'; length]).exec(client).ok());
}

fn fill(client: &mut Connection) {
    set(client, b"app:\xff<b>", 900_000);
    set(client, b"app:small:1", 10);
    let pairs: Vec<_> = (0..TAGGED).map(|number| (format!("{{cart}}:{number}"), "v")).collect();
    until("they are set", || redis::cmd("MSET").arg(&pairs).exec(client).ok());
}

fn commands_are_counted(http: SocketAddr) {
    let set = &get(http, "/stats/commands").json()["set"];
    let timed: u64 = set["latency"].as_array().unwrap().iter().filter_map(Value::as_u64).sum();
    assert!(set["calls"].as_u64() >= Some(2) && set["total_us"].as_u64() > Some(0), "{set}");
    assert!(timed >= 2, "{set}");
}

fn a_sample_of_all_keys_is_exact(http: SocketAddr, client: &mut Connection) {
    let all = get(http, "/keys/largest?count=50000").json();
    assert_eq!((&all["exact"], &all["keys"]), (&json!(true), &json!(TAGGED + 2)), "{all}");
    let bytes: u64 = redis::cmd("MEMORY").arg("USAGE").arg(b"app:\xff<b>").query(client).unwrap();
    let key = json!({"percent": "app%3A%FF%3Cb%3E"});
    let largest = json!({"key": key, "key_length": 8, "type": "string", "bytes": bytes});
    assert_eq!(all["largest"][0], largest);
    assert_eq!([&all["prefixes"][0]["prefix"], &all["prefixes"][1]["prefix"]], ["app:", "{cart}:"]);
    let within = get(http, "/keys/largest?count=50000&prefix=app:").json();
    assert_eq!(within["keys"], 2, "{within}");
    assert_eq!(within["prefixes"][1]["prefix"], "app:small:");
}

fn a_smaller_sample_is_an_estimate(http: SocketAddr) {
    let some = get(http, "/keys/largest").json();
    let number = |name: &str| some[name].as_u64().unwrap();
    assert!(some["exact"] == false && number("sampled") < 600, "{some}");
    assert_eq!(number("keys"), TAGGED + 2, "{some}");
}

fn a_sample_obeys_the_acl(http: SocketAddr, client: &mut Connection) {
    for rules in ["ann on >a ~app:* +@read", "bob on >b ~* +@read -scan"] {
        let rules: Vec<_> = rules.split(' ').collect();
        redis::cmd("ACL").arg("SETUSER").arg(rules).exec(client).unwrap();
    }
    let ask = |login: &str, query: &str| {
        let path = format!("/keys/largest?{query}");
        let login = format!("Bearer {login}");
        request(http, "GET", &path, &[("authorization", &login)], b"")
    };
    assert_eq!(ask("ann:a", "").status, 403);
    let denials: Vec<redis::Value> = redis::cmd("ACL").arg("LOG").query(client).unwrap();
    assert_eq!(denials.len(), 1, "a refused sample does not flood the log");
    assert_eq!(ask("ann:a", "prefix=app:&count=50000").json()["keys"], 2);
    assert_eq!(ask("bob:b", "").status, 403);
    assert_eq!(ask("ann:wrong", "prefix=app:").status, 401);
}

/// The users are those of [`a_sample_obeys_the_acl`].
fn a_pattern_selects_keys(http: SocketAddr) {
    let found = get(http, "/keys?pattern=a?p:%FF*").json();
    assert_eq!(found["keys"], json!([{"percent": "app%3A%FF%3Cb%3E"}]));
    let unfinished = get(http, "/keys?pattern=missing&count=1").json();
    assert!(unfinished["count"] == 0 && unfinished["cursor"].is_string(), "{unfinished}");
    assert_eq!(get(http, "/keys?prefix=missing&count=10").json()["cursor"], Value::Null);
    let both = get(http, "/keys?prefix=a&pattern=*").json();
    assert_eq!(both["detail"], "Give `prefix` or `pattern`, not both");
    let without_scan = [("authorization", "Bearer bob:b")];
    assert_eq!(request(http, "GET", "/keys?pattern=*", &without_scan, b"").status, 403);
}

fn another_keyspace_is_not_left_selected(http: SocketAddr, eventual: &mut Connection) {
    set(eventual, b"visits:1", 10);
    let mut connection = Kept::connect(http).unwrap();
    let mut ask = |path| connection.ask("GET", path, &[], b"").unwrap();
    assert_eq!(ask("/keys/largest?keyspace=8").json()["largest"][0]["key"], "visits:1");
    assert_eq!(ask("/get/app:small:1").status, 200);
    assert_eq!(ask("/keys/largest?keyspace=16").json()["detail"], "keyspace must be below 16");
}

/// Follows the imports of the scripts.
fn the_page_has_all_its_files(http: SocketAddr) {
    let mut names = vec!["page.css".to_owned(), "main.js".to_owned()];
    let mut checked = 0;
    while let Some(name) = names.get(checked) {
        let file = get(http, &format!("/page/{name}"));
        assert_eq!(file.status, 200, "{name}");
        let text = String::from_utf8(file.body).unwrap();
        for import in text.lines().filter_map(|line| line.strip_suffix("\";")?.split_once("\"./")) {
            if !names.iter().any(|name| name == import.1) {
                names.push(import.1.to_owned());
            }
        }
        checked += 1;
    }
    assert!(checked > 10, "{names:?}");
    assert_eq!(get(http, "/page/mod.rs").status, 404);
}

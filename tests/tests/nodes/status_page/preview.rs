//! The length and the first page of a key.

use std::net::SocketAddr;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::{Kept, get, request};
use driftless_tests::info::{Info, connect};
use redis::{Connection, cmd};
use serde_json::{Value, json};

/// With their names, this many rows take more than `GET /get` shows.
const ROWS: usize = 3_000;

#[test]
fn a_large_key_opens_with_its_length_and_first_page() {
    let cluster = Cluster::start(1, &["--partitions=4", "--eventual=8", "--patience-ms=30s"]);
    let http = cluster.http_address(0);
    let url = cluster.url(0);
    let client = &mut connect(&url).unwrap();
    until("the node serves", || cmd("SET").arg("..").arg(b"\xff<b>").exec(client).ok());
    each_type_opens(http, &url);
    large_elements_make_a_page_short(http, &url, client);
    any_name_opens_in_any_keyspace(http, &url, client);
    a_preview_obeys_the_acl(http, client);
}

fn preview(http: SocketAddr, query: &str) -> Value {
    get(http, &format!("/keys/preview?{query}")).json()
}

/// A preview, for which the engines have sent at most `max` bytes.
fn cheap_preview(http: SocketAddr, url: &str, query: &str, max: u64) -> Value {
    let sent = || Info::ask(url).unwrap().number("total_net_output_bytes");
    let before = sent();
    let found = preview(http, query);
    let bytes = sent() - before;
    assert!(bytes <= max, "{query} took {bytes} bytes");
    found
}

fn each_type_opens(http: SocketAddr, url: &str) {
    let client = &mut connect(&format!("{url}3")).unwrap();
    let names: Vec<_> = (0..ROWS).map(|number| format!("{number:0500}")).collect();
    let pairs: Vec<_> = names.iter().zip(0..).collect();
    let scored: Vec<_> = (0..).zip(&names).collect();
    cmd("RPUSH").arg("list").arg(&names).exec(client).unwrap();
    cmd("SADD").arg("set").arg(&names).exec(client).unwrap();
    cmd("HSET").arg("hash").arg::<&[(_, u32)]>(&pairs).exec(client).unwrap();
    cmd("ZADD").arg("zset").arg::<&[(u32, _)]>(&scored).exec(client).unwrap();
    let mut entries = redis::pipe();
    for (name, number) in &pairs {
        entries.cmd("XADD").arg("stream").arg(format!("{number}-1")).arg("name").arg(name);
    }
    entries.exec(client).unwrap();
    for (kind, words) in [("list", 1), ("set", 1), ("hash", 2), ("zset", 2), ("stream", 3)] {
        let found = cheap_preview(http, url, &format!("keyspace=3&key={kind}"), 200_000);
        assert_eq!((&found["type"], &found["length"]), (&json!(kind), &json!(ROWS)));
        let rows = found["rows"].as_array().unwrap();
        assert!((90..=100).contains(&rows.len()), "{kind} has {} rows", rows.len());
        assert!(rows.iter().all(|row| row.as_array().unwrap().len() == words), "{kind}");
    }
    let start = |key: &str| {
        preview(http, &format!("keyspace=3&key={key}&count=1"))["rows"][0][0]["start"].clone()
    };
    assert_eq!([start("list"), start("zset")], [names[0].as_str(); 2]);
    assert_eq!(start("stream"), format!("{}-1", ROWS - 1));

    cmd("SET").arg("string").arg("€".repeat(1_000_000)).arg("EX").arg(900).exec(client).unwrap();
    let found = cheap_preview(http, url, "keyspace=3&key=string", 200_000);
    assert!(found["length"] == 3_000_000 && found["ttl_ms"].as_u64() > Some(0));
    let word = json!({"start": "€".repeat(8_533), "more_bytes": 3_000_000 - 3 * 8_533});
    assert_eq!(found["rows"], json!([[word]]));
}

/// The many small elements hide the large ones from the mean.
fn large_elements_make_a_page_short(http: SocketAddr, url: &str, client: &mut Connection) {
    for _ in 0..20 {
        cmd("RPUSH").arg("skewed").arg(vec![b'x'; 600_000]).exec(client).unwrap();
    }
    cmd("RPUSH").arg("skewed").arg(vec!["x"; 10_000]).exec(client).unwrap();
    let found = cheap_preview(http, url, "key=skewed", 1 << 20);
    let word = json!({"start": "x".repeat(2_048), "more_bytes": 600_000 - 2_048});
    assert_eq!((&found["length"], &found["rows"]), (&json!(10_020), &json!([[word]])));
}

fn any_name_opens_in_any_keyspace(http: SocketAddr, url: &str, client: &mut Connection) {
    assert_eq!(preview(http, "key=..")["rows"][0][0]["start"], json!({"percent": "%FF%3Cb%3E"}));
    let long = "n".repeat(300);
    cmd("SET").arg(&long).arg(vec![b'x'; 9_000]).exec(client).unwrap();
    assert_eq!(get(http, "/keys/largest?prefix=n").json()["largest"][0]["whole_key"], long);

    let eventual = &mut connect(&format!("{url}8")).unwrap();
    until("it is set", || cmd("HSET").arg(b"a+\xff").arg("f").arg("v").exec(eventual).ok());
    let mut connection = Kept::connect(http).unwrap();
    let mut ask = |path| connection.ask("GET", path, &[], b"").unwrap();
    assert_eq!(ask("/keys?keyspace=8").json()["keys"], json!([{"percent": "a%2B%FF"}]));
    let found = ask("/keys/preview?keyspace=8&key=a%2B%FF").json();
    assert!(found["eventual"] == true && found["rows"][0][1]["start"] == "v", "{found}");
    assert_eq!(ask("/keys/preview?keyspace=8&key=..").status, 404);
    assert_eq!(ask("/keys/preview?key=..").status, 200, "no other keyspace stays selected");
    assert_eq!(ask("/keys/preview?keyspace=16&key=a").status, 400);
    assert_eq!(ask("/keys/preview").status, 400);
}

fn a_preview_obeys_the_acl(http: SocketAddr, client: &mut Connection) {
    let rules = ["ann", "on", ">a", "~s*", "+@read", "+select", "-memory", "-hscan"];
    cmd("ACL").arg("SETUSER").arg(&rules).exec(client).unwrap();
    cmd("HSET").arg("secrets").arg("f").arg("v").exec(client).unwrap();
    let ask = |query: &str| {
        let login = [("authorization", "Bearer ann:a")];
        request(http, "GET", &format!("/keys/preview?{query}"), &login, b"")
    };
    let found = ask("keyspace=3&key=stream").json();
    assert!(found["length"] == ROWS && found["memory_bytes"].is_null());
    assert_eq!([ask("keyspace=3&key=list").status, ask("key=secrets").status], [403, 403]);
}

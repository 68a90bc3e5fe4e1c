//! The recent errors, the slow log, the clients and the backups of a cluster.

use std::cmp::Reverse;
use std::fs;
use std::io::{self, Write as _};
use std::net::TcpStream;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::{Response, get, request};
use driftless_tests::info::connect;
use redis::{Connection, cmd};
use serde_json::{Value, json};

/// More than a node reports.
const NAMES: usize = 300;

#[test]
fn reports_come_from_all_nodes_and_need_their_rights() {
    let mut cluster = Cluster::start(3, &["--partitions=2", "--engines=2", "--patience-ms=30s"]);
    let clients = &mut [0, 1, 2].map(|at| connect(&cluster.url(at)).unwrap());
    until("the cluster serves", || cmd("SET").arg("text").arg("x").exec(&mut clients[0]).ok());
    errors_are_merged(&cluster, clients);
    errors_quote_no_password(&cluster, &mut clients[1]);
    clients_are_counted(&cluster);
    slow_logs_are_merged(&cluster);
    each_report_needs_its_right(&cluster, &mut clients[0]);

    cluster.kill(2);
    for path in ["/errors", "/clients", "/slow-log", "/backups"] {
        assert_eq!(get(cluster.http_address(0), path).json()["missing"], json!(["node-3"]));
    }
}

#[test]
fn a_node_lists_the_backups_that_another_one_keeps() {
    let folder = std::env::temp_dir().join(format!("driftless-listed-{}", std::process::id()));
    let mut cluster = Cluster::start(1, &["--patience-ms=30s"]);
    let writer = cluster.join(&["--backup-keep=2", "--backup-dir", folder.to_str().unwrap()]);
    let client = &mut connect(&cluster.url(writer)).unwrap();
    for _ in 0..3 {
        until("a backup is written", || cmd("SAVE").exec(client).ok());
    }
    let stored = |entry: io::Result<fs::DirEntry>| {
        let entry = entry.unwrap();
        json!([entry.file_name().to_str(), entry.metadata().unwrap().len()])
    };
    let mut stored: Vec<_> = fs::read_dir(&folder).unwrap().map(stored).collect();
    stored.sort_by_key(|file| Reverse(file.to_string()));
    assert_eq!(stored.len(), 2, "{stored:?}");
    let check = |cluster: &Cluster| {
        let has_all = |report: &Value| report["nodes"][1]["backups"]["count"] == stored.len();
        let report = whole(cluster, "/backups", has_all);
        assert_eq!(report["nodes"][0], json!({"node": "node-1", "backups": null}));
        let files = report["nodes"][1]["backups"]["files"].as_array().unwrap();
        let listed: Vec<_> = files.iter().map(|it| json!([it["name"], it["bytes"]])).collect();
        assert_eq!(listed, stored);
    };
    check(&cluster);
    cluster.kill(writer);
    cluster.restart(writer);
    check(&cluster);
    drop(cluster);
    fs::remove_dir_all(folder).unwrap();
}

/// A report of the first node, once all nodes have given their part in time.
fn whole(cluster: &Cluster, path: &str, wanted: impl Fn(&Value) -> bool) -> Value {
    let is_whole = |report: &Value| report["missing"] == json!([]) && wanted(report);
    until(path, || Some(get(cluster.http_address(0), path).json()).filter(is_whole))
}

fn errors_are_merged(cluster: &Cluster, clients: &mut [Connection; 3]) {
    for client in clients.iter_mut() {
        until("the node serves", || cmd("GET").arg("text").exec(client).ok());
        cmd("LLEN").arg("text").exec(client).unwrap_err();
    }
    cmd("EVAL").arg("return {err='BROKEN <b>\\255'}").arg(0).exec(&mut clients[2]).unwrap_err();
    let report = whole(cluster, "/errors", |_| true);
    let of_code = |code: &str| {
        let found = report["errors"].as_array().unwrap().iter().find(|it| it["code"] == code);
        found.unwrap_or_else(|| panic!("{report}"))
    };
    let script = of_code("BROKEN");
    let wrong = of_code("WRONGTYPE");
    assert!(script["text"]["percent"].as_str().unwrap().starts_with("BROKEN%20%3Cb%3E%FF"));
    assert_eq!(script["nodes"], json!(["node-3"]));
    assert_eq!([&wrong["command"], &wrong["count"]], [&json!("llen"), &json!(3)]);
    assert_eq!(wrong["nodes"], json!(["node-1", "node-2", "node-3"]));
}

fn errors_quote_no_password(cluster: &Cluster, client: &mut Connection) {
    cmd("AUHT").arg("hunter2").exec(client).unwrap_err();
    cmd("ACL").arg("SETUSER").arg("ann").arg("hunter2").exec(client).unwrap_err();
    cmd("HELLO").arg(2).arg("hunter2").exec(client).unwrap_err();
    let text = whole(cluster, "/errors", |_| true).to_string();
    assert!(text.contains("unknown command 'AUHT'") && text.contains("acl|setuser"), "{text}");
    assert!(!text.contains("hunter2"), "{text}");
}

fn clients_are_counted(cluster: &Cluster) {
    let send = |at: usize, lines: &str| {
        let mut stream = TcpStream::connect(cluster.address(at)).unwrap();
        stream.write_all(lines.as_bytes()).unwrap();
        stream
    };
    let worker = "CLIENT SETNAME flags=P\r\nCLIENT SETINFO LIB-NAME queue\r\n\
                  CLIENT SETINFO LIB-VER 1.2\r\nBLPOP jobs 0\r\n";
    let mut streams: Vec<_> = (0..3).map(|at| send(at, worker)).collect();
    streams.push(send(1, &format!("CLIENT SETNAME {}\r\nSUBSCRIBE news\r\n", "a".repeat(9_000))));
    let named = |number| send(2, &format!("CLIENT SETNAME w{number}\r\n"));
    streams.extend((0..NAMES).map(named));

    let report = whole(cluster, "/clients", |report| {
        let total = &report["total"];
        let is_named = report["names"].as_array().unwrap().len() == 50;
        let has_all = total["clients"].as_u64() > Some(NAMES as u64);
        is_named && has_all && total["blocked"] == 3 && total["subscribed"] == 1
    });
    let rows = |kind: &str| report[kind].as_array().unwrap().iter();
    let workers = rows("names").find(|row| row["of"]["name"] == "flags=P").unwrap();
    assert_eq!(workers["of"]["library"], "queue 1.2");
    assert_eq!([&workers["clients"], &workers["blocked"], &workers["subscribed"]], [3, 3, 0]);
    assert_eq!(workers["hosts"], json!(["127.0.0.1"]));
    assert!(rows("names").any(|row| row["of"]["name"] == format!("{}…", "a".repeat(128))));
    let by_library: u64 = rows("libraries").map(|row| row["clients"].as_u64().unwrap()).sum();
    assert_eq!(report["total"]["clients"], by_library);
    assert!(rows("libraries").any(|row| row["of"] == "HTTP"), "{report}");
    assert_eq!(rows("blocked").filter(|client| client["command"] == "blpop").count(), 3);
    assert!(report.to_string().len() < 20_000, "{report}");
}

fn slow_logs_are_merged(cluster: &Cluster) {
    let clients = &mut [0, 1, 2].map(|at| connect(&cluster.url(at)).unwrap());
    for client in clients.iter_mut() {
        cmd("CONFIG").arg(&["SET", "slowlog-log-slower-than", "0"]).exec(client).unwrap();
    }
    let report = until("each node has an entry", || {
        for (at, client) in clients.iter_mut().enumerate() {
            cmd("ECHO").arg(at + 1).exec(client).unwrap();
        }
        let report = whole(cluster, "/slow-log", |_| true);
        let has = |node: &str| {
            let mut entries = report["entries"].as_array().unwrap().iter();
            entries.any(|it| {
                it["words"] == json!(["ECHO", node]) && it["node"] == format!("node-{node}")
            })
        };
        ["1", "2", "3"].into_iter().all(has).then_some(report)
    });
    let entries = report["entries"].as_array().unwrap();
    assert!(entries.is_sorted_by_key(|entry| Reverse(entry["at"].as_u64())), "{report}");
    assert!(entries.iter().all(|entry| entry["words"][0] != "SLOWLOG"), "{report}");
}

fn each_report_needs_its_right(cluster: &Cluster, client: &mut Connection) {
    for rules in ["ann on >a +slowlog|get", "bob on >b +client|list +info +lastsave"] {
        let rules: Vec<_> = rules.split(' ').collect();
        cmd("ACL").arg("SETUSER").arg(rules).exec(client).unwrap();
    }
    let ask = |login: &str, path: &str| -> Response {
        let login = format!("Bearer {login}");
        request(cluster.http_address(0), "GET", path, &[("authorization", &login)], b"")
    };
    let cases = [
        ("errors", "ann:a", "bob:b", "+slowlog|get"),
        ("slow-log", "ann:a", "bob:b", "+slowlog|get"),
        ("backups", "bob:b", "ann:a", "+lastsave"),
        ("clients", "bob:b", "ann:a", "+client|list"),
    ];
    for (report, allowed, denied, rule) in cases {
        until("the other nodes answer for this user", || {
            (ask(allowed, &format!("/{report}")).json()["missing"] == json!([])).then_some(())
        });
        let now = driftless::system::clock::wall().0;
        for path in [format!("/{report}"), format!("/stats/{report}?signed_at={now}")] {
            assert_eq!(ask(allowed, &path).status, 200, "{path}");
            assert_eq!(ask("ann:wrong", &path).status, 401, "{path}");
            let refusal = ask(denied, &path).json();
            assert_eq!(refusal["detail"], format!("This needs the permission {rule}"), "{path}");
        }
    }
    let sees_info = |login| super::live(cluster.http_address(0), login)["sees_info"].clone();
    assert_eq!([sees_info("ann:a"), sees_info("bob:b")], [false, true]);
}

//! The statistics and the slow log have each request of a user once, and nothing else.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::process::Command;

use driftless::proto::kv_client::KvClient;
use driftless::proto::{CallRequest, ExpireRequest, ScanRequest, WatchRequest};
use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::http::{get, request};
use driftless_tests::info::connect;
use redis::{Commands as _, Connection, RedisResult, Value, cmd};

/// Most keys are at another engine or node than their client.
const SPREAD: &[&str] =
    &["--replication-factor=1", "--partitions=4", "--engines=2", "--patience-ms=30s"];
const SETS: u64 = 8;

/// Counters of INFO, each as the sum of all nodes.
type Counters = BTreeMap<String, u64>;

fn send(client: &mut Connection, line: &str) -> RedisResult<Value> {
    let words: Vec<_> = line.split(' ').collect();
    cmd(words[0]).arg(&words[1..]).query(client)
}

fn metric(cluster: &Cluster, name: &str) -> f64 {
    let text = String::from_utf8(get(cluster.http_address(0), "/metrics").body).unwrap();
    text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect(name)
}

/// A cluster, and a client of each node.
struct Observed {
    cluster: Cluster,
    clients: Vec<Connection>,
}

impl Observed {
    fn start(flags: &[&str]) -> Self {
        let cluster = Cluster::start(2, &[SPREAD, flags].concat());
        let mut clients: Vec<_> = (0..2).map(|at| connect(&cluster.url(at)).unwrap()).collect();
        until("the node is ready", || {
            (get(cluster.http_address(0), "/health/ready").status == 200).then_some(())
        });
        send(&mut clients[0], "ACL SETUSER ann on >secret ~* +@all -echo").unwrap();
        for number in 0..SETS {
            send(&mut clients[0], &format!("SADD set:{number} member")).unwrap();
        }
        Self { cluster, clients }
    }

    fn counters(&mut self) -> Counters {
        let mut all = Counters::new();
        for client in &mut self.clients {
            let info: String =
                cmd("UNCOUNTED").arg("INFO").arg("everything").query(client).unwrap();
            for (name, value) in info.lines().filter_map(|line| line.split_once(':')) {
                let kinds = ["cmdstat_", "errorstat_", "keyspace_", "total_commands", "acl_access"];
                if kinds.iter().any(|kind| name.starts_with(kind)) {
                    let first = value.split([',', '=']).find_map(|it| it.parse::<u64>().ok());
                    *all.entry(name.to_owned()).or_default() += first.unwrap();
                }
            }
        }
        all
    }

    /// Checks that some requests count as these calls and hits, and as no miss or error.
    #[track_caller]
    fn check(&mut self, calls: &[(&str, u64)], hits: u64, requests: impl FnOnce(&Cluster)) {
        let before = self.counters();
        requests(&self.cluster);
        let mut grown = self.counters();
        grown.retain(|name, count| {
            *count -= before.get(name).unwrap_or(&0);
            *count > 0
        });
        let mut wanted: Counters =
            calls.iter().map(|(name, count)| (format!("cmdstat_{name}"), *count)).collect();
        wanted.insert("total_commands_processed".into(), wanted.values().sum());
        wanted.insert("keyspace_hits".into(), hits);
        wanted.retain(|_, count| *count > 0);
        assert_eq!(grown, wanted);
    }
}

fn get_as_ann(cluster: &Cluster, path: &str) {
    let headers = [("authorization", "Bearer ann:secret"), ("ack", "all")];
    assert_eq!(request(cluster.http_address(0), "GET", path, &headers, b"").status, 200, "{path}");
}

fn look_at_the_node(cluster: &Cluster) {
    for path in ["/status", "/metrics", "/stats/commands", "/keys/largest", "/files"] {
        get_as_ann(cluster, path);
    }
    for command in ["health", "status"] {
        let port = cluster.address(0).port().to_string();
        let output = Command::new(binary()).args([command, "--port", &port]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}

fn use_http(cluster: &Cluster) {
    get_as_ann(cluster, "/keys");
    (0..SETS).for_each(|number| get_as_ann(cluster, &format!("/get/set:{number}")));
}

fn use_lines(cluster: &Cluster) {
    let mut stream = TcpStream::connect(cluster.lines_address(0)).unwrap();
    for command in ["STATS", "SERVERS", "KEYS"] {
        writeln!(stream, r#"{{"command":"{command}"}}"#).unwrap();
    }
    stream.write_all(b"STATUS\nGET set:0\n").unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    let mut replies = String::new();
    stream.read_to_string(&mut replies).unwrap();
    assert!(replies.contains("member"), "{replies}");
}

fn with_grpc(cluster: &Cluster, requests: impl AsyncFnOnce(KvClient<tonic::transport::Channel>)) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let address = format!("http://{}", cluster.grpc_address(0));
    runtime.block_on(async {
        let channel = tonic::transport::Channel::from_shared(address).unwrap().connect().await;
        requests(KvClient::new(channel.unwrap())).await;
    });
}

fn use_grpc(cluster: &Cluster) {
    with_grpc(cluster, async |mut client| {
        client.call(CallRequest { arguments: vec!["SCARD".into(), "set:0".into()] }).await.unwrap();
        client.expire(ExpireRequest { key: "missing".into(), ttl_ms: None }).await.unwrap();
        let pages = client.scan(ScanRequest { page: 1, ..ScanRequest::default() }).await;
        let mut pages = pages.unwrap().into_inner();
        while pages.message().await.unwrap().is_some() {}
    });
}

#[test]
fn a_request_counts_once_at_every_listener() {
    for flags in [&[][..], &["--eventual=0"]] {
        let mut observed = Observed::start(flags);
        observed.check(&[], 0, look_at_the_node);
        observed.check(&[("scan", 1), ("getttl", SETS)], SETS, use_http);
        observed.check(&[("scan", 1), ("getttl", 1)], 1, use_lines);
        observed.check(&[("scard", 1), ("persist", 1), ("scan", 1)], 1, use_grpc);
    }
}

#[test]
fn watches_and_backups_count_without_their_steps() {
    let folder = concat!(env!("CARGO_TARGET_TMPDIR"), "/uncounted-backups");
    let _ = std::fs::remove_dir_all(folder);
    let mut observed = Observed::start(&["--backup-dir", folder]);
    observed.check(&[("changes", 1)], 0, |cluster| {
        with_grpc(cluster, async |mut client| {
            let mut changes = client.watch(WatchRequest::default()).await.unwrap().into_inner();
            changes.message().await.unwrap();
        });
    });
    let mut client = connect(&observed.cluster.url(0)).unwrap();
    observed.check(&[("save", 1)], 0, |_| drop(send(&mut client, "SAVE").unwrap()));
}

#[test]
fn the_slow_log_and_the_latencies_have_only_the_commands_of_users() {
    type Entry = (u64, u64, u64, Vec<String>, String, String);
    let cluster = Cluster::start_steady(1, &["--engines=1", "--slowlog-log-slower-than=0"]);
    let client = &mut connect(&cluster.url(0)).unwrap();
    for line in ["ACL SETUSER ann on >secret ~* +@all", "SADD set member", "SLOWLOG RESET"] {
        send(client, line).unwrap();
    }
    let timed = || {
        ["read", "other"].map(|kind| {
            metric(&cluster, &format!("driftless_command_seconds_count{{kind=\"{kind}\"}}"))
                .to_string()
        })
    };
    let [_, others] = timed();
    look_at_the_node(&cluster);
    get_as_ann(&cluster, "/get/set");
    assert_eq!(timed(), ["1", &others]);
    let entries: Vec<Entry> = cmd("SLOWLOG").arg("GET").query(client).unwrap();
    let logged: Vec<_> = entries.iter().map(|entry| entry.3.join(" ")).collect();
    assert_eq!(logged, ["GETTTL set", "SLOWLOG RESET"]);
}

#[test]
fn a_read_counts_with_the_time_of_its_turn() {
    let cluster = Cluster::start_steady(1, &["--engines=1"]);
    let client = &mut connect(&cluster.url(0)).unwrap();
    client.rpush::<_, _, ()>("list", (0..1_000).collect::<Vec<_>>()).unwrap();
    for _ in 0..10 {
        send(client, "SORT_RO list").unwrap();
    }
    let micros = 1e6 * metric(&cluster, "driftless_command_seconds_sum{kind=\"read\"}");
    let commands = get(cluster.http_address(0), "/stats/commands").json();
    let spent = commands["sort_ro"]["total_us"].as_f64().unwrap();
    assert!(spent > 10.0 && (micros - spent).abs() < 2.0, "{micros} and {spent}");
}

#[test]
fn users_cannot_send_what_is_reserved_for_listeners() {
    let cluster = Cluster::start_steady(1, &[]);
    let client = &mut connect(&cluster.url(0)).unwrap();
    for (line, wanted) in [
        ("UNCOUNTED SET key value", "unknown command"),
        ("UNCOUNTED", "unknown command"),
        ("SCAN 0 SAMPLE 10 key", "syntax error"),
    ] {
        let error = send(client, line).unwrap_err();
        assert!(error.to_string().contains(wanted), "{line}: {error}");
        let body = serde_json::to_vec(&line.split(' ').collect::<Vec<_>>()).unwrap();
        let json = [("content-type", "application/json")];
        assert_eq!(request(cluster.http_address(0), "POST", "/command", &json, &body).status, 400);
    }
}

#[test]
fn the_errors_of_scripts_neither_break_the_metrics_nor_hide_those_of_the_server() {
    let cluster = Cluster::start_steady(1, &[]);
    let mut client = connect(&cluster.url(0)).unwrap();
    let codes = (0..100).map(|number| format!("CODE{number}"));
    for code in std::iter::once(r#""a\b""#.to_owned()).chain(codes) {
        let script = "return redis.error_reply(ARGV[1] .. ' is missing')";
        cmd("EVAL").arg(script).arg(0).arg(code).exec(&mut client).unwrap_err();
    }
    send(&mut client, "EVALSHA 0000000000000000000000000000000000000000 0").unwrap_err();
    let page = until("the last error is counted", || {
        let page = String::from_utf8(get(cluster.http_address(0), "/metrics").body).unwrap();
        page.contains(r#"{code="NOSCRIPT"} 1"#).then_some(page)
    });
    assert!(page.contains(r#"{code="\"a\\b\""} 1"#) && !page.contains("CODE99"), "{page}");
}

#[test]
fn status_shows_the_control_characters_of_a_user_as_text() {
    let cluster = Cluster::start_steady(1, &[]);
    let mut client = connect(&cluster.url(0)).unwrap();
    for line in ["ACL SETUSER a\x1b[2J on nopass +@all", "AUTH a\x1b[2J any", "FLUSHALL"] {
        send(&mut client, line).unwrap();
    }
    let port = cluster.address(0).port().to_string();
    let said = until("the flush is listed", || {
        let status = Command::new(binary()).args(["status", "-p", &port]).output().unwrap();
        String::from_utf8(status.stdout).ok().filter(|said| said.contains("FLUSHALL"))
    });
    assert!(said.contains(r"a\u{1b}[2J") && !said.contains('\x1b'), "{said}");
}

#[test]
fn each_node_counts_the_ttls_of_all_keys() {
    let cluster = Cluster::start_steady(3, &["--replication-factor=1", "--eventual=1"]);
    let mut all = redis::pipe();
    for keyspace in 0..2 {
        all.cmd("SELECT").arg(keyspace);
        for number in 0..50 {
            all.set(format!("plain:{number}"), 1).set_ex(format!("session:{number}"), 1, 3_600);
        }
    }
    all.exec(&mut connect(&cluster.url(0)).unwrap()).unwrap();
    for at in 0..3 {
        let mut client = connect(&cluster.url(at)).unwrap();
        until("both keyspaces are counted", || {
            let info: String = cmd("INFO").arg("keyspace").query(&mut client).unwrap();
            (info.matches(":keys=100,expires=50\r\n").count() == 2).then_some(())
        });
    }
}

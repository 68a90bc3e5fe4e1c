//! JSON documents are keys like any other.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

use driftless_client::{ChangeKind, Client};
use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::{get, request};
use driftless_tests::info::Info;
use driftless_tests::ring;
use redis::{Cmd, Commands as _, Connection, Value, cmd, pipe};
use serde_json::json;

use crate::restore::{client, expect, run};

/// A round trip through another form of JSON would change its order or its numbers.
const SMALL: &str = r#"{"z":1.0,"id":18446744073709551615,"a":[0.30000000000000004,"é\n"]}"#;
const FAR: i64 = 4_000_000_000_000;

/// A cluster, and the documents that it must have.
struct Site {
    cluster: Cluster,
    client: Connection,
    documents: BTreeMap<String, Document>,
}

#[derive(Clone, PartialEq)]
struct Document {
    text: String,
    /// As PEXPIRETIME replies.
    ends_at: i64,
}

#[test]
fn a_write_with_many_matches_takes_little_memory_also_in_a_replay() {
    const MATCHES: u64 = 500_000;
    let mut cluster = Cluster::start_steady(1, &["--partitions=1"]);
    let zeros = json!(vec![0; MATCHES as usize]).to_string();
    let mut own = client(&cluster, 0);
    cmd("JSON.SET").arg(&["d", "$", &zeros]).exec(&mut own).unwrap();
    let max = cluster.max_memory(0) + 64 * MATCHES;
    for line in ["JSON.NUMINCRBY d $[*] 1", "JSON.MERGE d $[*] {}", "JSON.SET d $[*] 7"] {
        let mut words = line.split(' ');
        cmd(words.next().unwrap()).arg(words.collect::<Vec<_>>()).exec(&mut own).unwrap();
        assert!(cluster.max_memory(0) < max, "{line}: {} bytes", cluster.max_memory(0));
    }
    cluster.kill(0);
    cluster.restart(0);
    let last = || cmd("JSON.GET").arg(&["d", "[-1]"]).query(&mut client(&cluster, 0)).ok();
    assert_eq!(until::<String>("the log is applied", last), "7");
    assert!(cluster.max_memory(0) < max, "the replay: {} bytes", cluster.max_memory(0));
}

#[test]
fn small_and_large_documents_pass_through_all_that_happens_to_keys() {
    let cluster = Cluster::start(3, &["--partitions=4", "--patience-ms=30s"]);
    let mut site = Site { client: client(&cluster, 1), cluster, documents: BTreeMap::new() };
    site.set("small", SMALL, FAR);
    site.set("large", &large(), -1);
    for name in ["small", "large"] {
        site.copy_and_rename(name);
        site.dump_and_restore(name);
        site.roll_back(name);
        site.expire(name);
    }
    site.restart();
    ring::change(&site.cluster, &["set", "partitions", "7"]);
    site.check("a resharding");
    site.undo_a_flush();
    site.back_up("backup.resp");
    site.back_up("backup.rdb");
    site.evict();
}

/// More than the tools put into one command for other types.
fn large() -> String {
    let rows: Vec<_> = (0..6_000).map(|number| format!("\"{number:0100}\"")).collect();
    format!(r#"{{"z":1.0,"rows":[{}]}}"#, rows.join(","))
}

fn command(words: &[&str]) -> Cmd {
    let mut command = Cmd::new();
    command.arg(words);
    command
}

impl Site {
    #[track_caller]
    fn send(&mut self, words: &[&str]) {
        command(words).exec(&mut self.client).unwrap();
    }

    fn set(&mut self, name: &str, text: &str, ends_at: i64) {
        self.send(&["JSON.SET", name, "$", text]);
        if ends_at > 0 {
            self.send(&["PEXPIREAT", name, &ends_at.to_string()]);
        }
        self.documents.insert(name.to_owned(), Document { text: text.to_owned(), ends_at });
    }

    fn read(&mut self, name: &str) -> Document {
        let mut reads = pipe();
        reads.key_type(name).cmd("JSON.GET").arg(name).pexpire_time(name);
        let (kind, text, ends_at): (String, _, _) = reads.query(&mut self.client).unwrap();
        assert_eq!(kind, "ReJSON-RL", "{name}");
        Document { text, ends_at }
    }

    #[track_caller]
    fn check(&mut self, after: &str) {
        let mut names: Vec<String> = self.client.keys("*").unwrap();
        names.sort();
        assert!(names.iter().eq(self.documents.keys()), "after {after}: {names:?}");
        for name in names {
            assert!(self.read(&name) == self.documents[&name], "after {after}: {name} differs");
        }
    }

    /// A new name in another partition than this key.
    fn apart(&self, name: &str, start: &str) -> String {
        let partition = |name: &str| {
            let found = get(self.cluster.http_address(0), &format!("/nodes/{name}")).json();
            found["partition"].as_u64().unwrap()
        };
        let mut names = (0..).map(|number| format!("{start}:{name}:{number}"));
        names.find(|other| partition(other) != partition(name)).unwrap()
    }

    fn copy_and_rename(&mut self, name: &str) {
        let mut document = self.documents[name].clone();
        let copy = format!("{{{name}}}copy");
        let far_copy = self.apart(name, "copy");
        let renamed = self.apart(name, "renamed");
        self.send(&["COPY", name, &copy]);
        self.send(&["COPY", name, &far_copy]);
        self.send(&["RENAME", &copy, &renamed]);
        self.documents.insert(renamed, document.clone());
        self.send(&["JSON.SET", &far_copy, "$.z", "2"]);
        document.text = document.text.replacen("1.0", "2", 1);
        self.documents.insert(far_copy, document);
        self.check("COPY and RENAME");
    }

    fn dump_and_restore(&mut self, name: &str) {
        const SCRIPT: &str = "local payload = redis.call('DUMP', KEYS[1]) \
            return redis.call('RESTORE', KEYS[2], ARGV[1], payload, 'ABSTTL', 'REPLACE')";
        let document = Document { ends_at: FAR, ..self.documents[name].clone() };
        let payload: Vec<u8> = cmd("DUMP").arg(name).query(&mut self.client).unwrap();
        for target in [format!("{{{name}}}restored"), self.apart(name, "restored")] {
            let mut plain = command(&["RESTORE", &target]);
            plain.arg(FAR).arg(&payload).arg(&["ABSTTL", "REPLACE"]);
            let script = command(&["EVAL", SCRIPT, "2", name, &target, &FAR.to_string()]);
            for (way, restore) in [("RESTORE", plain), ("a script", script)] {
                for is_atomic in [false, true] {
                    let mut all = pipe();
                    if is_atomic {
                        all.atomic();
                    }
                    all.set(&target, "old").exists(name).add_command(restore.clone());
                    let (_, _, reply): (Value, Value, Value) = all.query(&mut self.client).unwrap();
                    assert_eq!(reply, Value::Okay, "{way} to {target}, atomic: {is_atomic}");
                    assert!(self.read(&target) == document, "{way} to {target}: {is_atomic}");
                }
            }
            self.send(&["DEL", &target]);
        }
    }

    fn roll_back(&mut self, name: &str) {
        const SCRIPT: &str = "redis.call('JSON.SET', KEYS[1], '$.z', '7') \
            redis.call('COPY', KEYS[1], KEYS[2]) redis.call('JSON.DEL', KEYS[1]) \
            return string.rep('x', 1e9)";
        for other in [format!("{{{name}}}new"), self.apart(name, "new")] {
            let failed = command(&["EVAL", SCRIPT, "2", name, &other]).exec(&mut self.client);
            let why = failed.unwrap_err().to_string();
            assert!(why.contains("nothing was changed"), "{why}");
        }
        self.check("a rollback");
    }

    /// No client reads the key, so only its deadline removes it.
    fn expire(&mut self, name: &str) {
        let before = self.sum("expired_keys");
        self.send(&["COPY", name, "short"]);
        self.send(&["PEXPIRE", "short", "20"]);
        until("the document expires", || (self.sum("expired_keys") > before).then_some(()));
        self.check("an expiry");
    }

    fn sum(&self, field: &str) -> u64 {
        (0..3).map(|at| Info::ask(&self.cluster.url(at)).unwrap().number(field)).sum()
    }

    fn restart(&mut self) {
        (0..3).for_each(|at| self.cluster.kill(at));
        (0..3).for_each(|at| self.cluster.restart(at));
        self.client = client(&self.cluster, 1);
        self.check("a restart");
    }

    fn undo_a_flush(&mut self) {
        self.send(&["FLUSHALL"]);
        let undone = run(&self.cluster, &["restore", "--last-flush", "--yes"], "");
        expect(undone, 0, &["6 of 6 keys are restored"]);
        self.check("an undone flush");
    }

    fn back_up(&mut self, file: &str) {
        let path = self.cluster.log_path(0).with_file_name(file);
        let path = path.to_str().unwrap();
        expect(run(&self.cluster, &["cli", "--save", path], ""), 0, &[]);
        self.send(&["FLUSHALL"]);
        self.send(&["SET", "large", "of another type"]);
        expect(run(&self.cluster, &["cli", "--load", path], ""), 0, &["Keys: 6. Users: 0."]);
        self.check(file);
    }

    fn evict(&mut self) {
        self.send(&["CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "1"]);
        until("all documents are evicted", || {
            _ = command(&["JSON.SET", "pressure", "$", "1"]).exec(&mut self.client);
            let names: Vec<_> = self.documents.keys().collect();
            (self.client.exists(names) == Ok(0)).then_some(())
        });
        assert!(self.sum("evicted_keys") >= 6);
    }
}

#[test]
fn each_listener_shows_a_document_with_its_own_digits() {
    let cluster = Cluster::start(1, &[]);
    let http = cluster.http_address(0);
    let client = &mut client(&cluster, 0);
    let deep = format!("{}{}", "[".repeat(127), "]".repeat(127));
    let huge = format!("[{0},{0}]", large());
    for (name, text) in [("small", SMALL), ("deep", &deep), ("huge", &huge)] {
        command(&["JSON.SET", name, "$", text]).exec(client).unwrap();
    }
    let body = |name| String::from_utf8(get(http, &format!("/get/{name}")).body).unwrap();
    let mut lines = BufReader::new(TcpStream::connect(cluster.lines_address(0)).unwrap());
    let mut line = |request: String| {
        writeln!(lines.get_mut(), "{request}").unwrap();
        (&mut lines).lines().next().unwrap().unwrap()
    };
    for (name, shown) in [
        ("small", format!(r#""value":{SMALL}"#)),
        ("deep", format!(r#""value":{deep}"#)),
        ("huge", "a document of more than 1 MB is not shown".to_owned()),
    ] {
        let as_json = json!({"command": "GET", "key": name}).to_string();
        for said in [body(name), line(format!("GET {name}")), line(as_json)] {
            assert!(said.contains(&shown), "{name}: {said}");
        }
    }
    assert!(body("small").contains(r#""type":"ReJSON-RL""#));

    let preview = get(http, "/keys/preview?key=huge&count=1").json();
    assert_eq!((&preview["type"], &preview["length"]), (&json!("ReJSON-RL"), &json!(huge.len())));
    let start = preview["rows"][0][0]["start"].as_str().unwrap();
    assert!(!start.is_empty() && start.len() < 1_000 && huge.starts_with(start), "{start}");
    let headers = [("content-type", "application/json")];
    let called = request(http, "POST", "/command", &headers, br#"["JSON.GET","small","$.z"]"#);
    assert!(called.json().to_string().contains(r#""[1.0]""#), "{}", called.json());
    until("the documents are counted", || {
        (get(http, "/stats").json()["keys_by_type"]["ReJSON-RL"] == 3).then_some(())
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(write_and_watch_by_grpc(&cluster));
}

async fn write_and_watch_by_grpc(cluster: &Cluster) {
    let client = Client::connect([cluster.grpc_address(0).to_string()]).await.unwrap();
    let mut changes = client.watch("small").await.unwrap();
    client.call(["JSON.SET", "small", "$", "[2]"]).await.unwrap();
    let edited = ChangeKind::Edited { collection: "ReJSON-RL".to_owned(), ends_at: None };
    assert_eq!(changes.next().await.unwrap().unwrap().kind, edited);
    let read = client.call(["JSON.GET", "small"]).await.unwrap();
    assert_eq!(read, driftless_client::Value::Bulk(b"[2]".to_vec()));
}

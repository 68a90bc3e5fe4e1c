//! Clients of every listener, and their backups.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::Command;

use driftless::proto::{CallRequest, Condition, SetRequest, WatchRequest};
use driftless_client::Client;
use driftless_tests::cluster::{Cluster, SEVERAL, TIMEOUT, binary, until};
use driftless_tests::http::{get, request};
use driftless_tests::ring;
use redis::cluster::ClusterClient;
use redis::{Commands as _, Value};
use serde_json::json;
use tonic::Code;

use crate::eventual::{await_equal_digests, grpc, open, refusal, reply, run, start, urls};

const NO_YES: &str = "two nodes could both say yes";

#[test]
fn a_transaction_on_a_hundred_keys_answers_as_redis_does() {
    for partitions in ["1", "16"] {
        let cluster = start(3, &["--partitions", partitions, "--replication-factor", "2"]);
        for at in 0..3 {
            let mut pipeline = redis::pipe();
            let mut wanted = Vec::new();
            for number in 0..100 {
                let key = format!("key:{at}:{number}");
                pipeline.set(&key, number).incr(&key, 1).get(&key);
                let text = Value::BulkString((number + 1).to_string().into());
                wanted.extend([Value::Okay, Value::Int(number + 1), text]);
            }
            let replies: Vec<Value> =
                pipeline.atomic().query(&mut open(&cluster.url(at))).expect("EXEC succeeds");
            assert_eq!(replies, wanted, "{partitions} partitions");
        }
    }
}

#[test]
fn every_listener_refuses_what_cannot_be_merged() {
    let cluster = start(1, &[]);
    let client = &mut open(&cluster.url(0));
    let refused = |name, why| format!("{name} is not available in an eventual keyspace: {why}");
    for (line, name, why) in [
        ("SET k v NX", "SET NX", NO_YES),
        ("LPUSH k v", "LPUSH", "the order of a list cannot be merged"),
        ("SPOP k", "SPOP", "two clients could get the same element"),
        ("RENAME k l", "RENAME", "it copies a whole value"),
        ("WATCH k", "WATCH", "it cannot see writes on other nodes"),
        ("CHANGES 1 0", "CHANGES", "replicas have no common order of changes"),
    ] {
        let text = format!("ERR {}", refused(name, why));
        assert_eq!(refusal(client, line), text);
        if matches!(name, "WATCH" | "CHANGES") {
            continue;
        }
        reply::<()>(client, "MULTI");
        reply::<()>(client, "SET queued 1");
        assert_eq!(refusal(client, line), text);
        assert!(refusal(client, "EXEC").starts_with("EXECABORT "), "{line}");
        assert_eq!(reply::<u32>(client, "EXISTS queued"), 0);

        let words: Vec<_> = line.split(' ').collect();
        let head = [("content-type", "application/json")];
        let body = json!(words).to_string();
        let response = request(cluster.http_address(0), "POST", "/command", &head, body.as_bytes());
        assert_eq!(
            (response.status, &response.json()["detail"]),
            (400, &json!(refused(name, why)))
        );
        let arguments = words.into_iter().map(Vec::from).collect();
        let status = run(async {
            grpc(cluster.grpc_address(0)).await.call(CallRequest { arguments }).await
        });
        let status = status.expect_err(line);
        assert_eq!((status.code(), status.message()), (Code::InvalidArgument, text.as_str()));
    }
    run(async {
        let mut client = grpc(cluster.grpc_address(0)).await;
        let absent = SetRequest { condition: Condition::Absent.into(), ..SetRequest::default() };
        let set = client.set(absent).await.expect_err("SET NX");
        let watch =
            async { client.watch(WatchRequest::default()).await?.into_inner().message().await };
        let watch = watch.await.expect_err("Watch");
        assert_eq!([set.code(), watch.code()], [Code::InvalidArgument; 2], "{set} {watch}");
    });
    reply::<()>(client, "SELECT 1");
    assert_eq!(reply::<u32>(client, "LPUSH k v"), 1, "other keyspaces use consensus");
}

#[test]
fn a_watch_ends_when_its_keyspace_becomes_eventual() {
    let cluster = Cluster::start(1, &[]);
    run(async {
        let mut client = grpc(cluster.grpc_address(0)).await;
        let watch = client.watch(WatchRequest::default()).await;
        let mut changes = watch.expect("a consensus keyspace can be watched").into_inner();
        changes.message().await.expect("the first message has the places");
        ring::change(&cluster, &["set", "kind.0", "eventual"]);
        let end = async {
            while changes.message().await?.is_some() {}
            Ok::<(), tonic::Status>(())
        };
        let end = tokio::time::timeout(TIMEOUT, end).await.expect("the watch ends");
        assert_eq!(end.map_err(|status| status.code()), Err(Code::InvalidArgument));
    });
}

#[test]
fn every_listener_serves_without_a_majority() {
    let mut cluster = start(3, &[SEVERAL, &["--followers", "reject"]].concat());
    let line = |cluster: &Cluster, line: &str| -> serde_json::Value {
        let mut stream = TcpStream::connect(cluster.lines_address(2)).expect("the port is open");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
        writeln!(stream, "{line}").expect("the node listens");
        let reply = BufReader::new(stream).lines().next().expect("it answers").expect("as text");
        serde_json::from_str(&reply).expect("an answer is JSON")
    };
    for number in 0..20 {
        let said = line(&cluster, &format!("SET line{number} {number}"));
        assert_eq!(said["status"], "OK", "no node rejects an eventual key: {said}");
    }
    let all: Vec<_> = (0..3).map(|at| cluster.grpc_address(at).to_string()).collect();
    (0..2).for_each(|at| cluster.kill(at));

    run(async {
        let client = Client::connect(all).await.expect("one node is enough");
        for number in 0..20 {
            client.put(format!("rust{number}"), "1").await.expect("the last node takes it");
        }
        let mut keys = client.scan("");
        let mut count = 0;
        while keys.next().await.transpose().expect("the scan goes on").is_some() {
            count += 1;
        }
        assert_eq!(count, 40);
        let partitions = client.status().await.expect("the node answers").partitions;
        assert!(partitions.len() == 16 && partitions[0].partition > 16, "{partitions:?}");
    });
    assert_eq!(get(cluster.http_address(2), "/keys?prefix=rust").json()["count"], 20);
    assert_eq!(line(&cluster, "GET line7")["value"], 7);
    until("the last node has all keys", || {
        (line(&cluster, r#"{"command":"KEYS"}"#)["count"] == 40).then_some(())
    });

    let client = ClusterClient::new([format!("redis://{}/", cluster.cluster_address(2))]);
    let mut client = client.and_then(|it| it.get_connection()).expect("the client connects");
    for number in 0..20 {
        assert_eq!(client.incr::<_, _, u32>(format!("line{number}"), 1).ok(), Some(number + 1));
    }
    assert_eq!(cluster.stop(2), Some(0));
}

#[test]
fn a_backup_carries_eventual_keys_of_all_types_with_their_deadlines() {
    let first = start(3, SEVERAL);
    let second = start(1, &["--partitions", "3"]);
    let from = &mut open(&first.url(0));
    for line in [
        "SET text value PXAT 4000000000001",
        "INCRBY counter 7",
        "SADD set a b c",
        "PEXPIREAT set 4000000000002",
        "HSET hash a 1 b 2",
        "HINCRBY hash c 3",
        "HPEXPIREAT hash 4000000000003 FIELDS 1 a",
        "ZADD sorted 1.5 a 2 b",
        "ZINCRBY sorted 2 a",
        "SET gone 1",
        "DEL gone",
        "SELECT 1",
        "RPUSH list a b",
    ] {
        reply::<Value>(from, line);
    }
    await_equal_digests(&urls(&first), 3);
    let path = first.data_dir(0).with_file_name("backup");
    let cli = |cluster: &Cluster, at: usize, verb: &str| {
        let port = cluster.address(at).port().to_string();
        let output = Command::new(binary()).args(["cli", "-p", &port, verb]).arg(&path).output();
        let output = output.expect("the program starts");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("the output is UTF-8")
    };
    assert!(cli(&first, 1, "--save").starts_with("6 keys are saved"));
    // A second load changes nothing.
    cli(&second, 0, "--load");
    cli(&second, 0, "--load");
    fs::remove_file(&path).expect("the file was written");

    let to = &mut open(&second.url(0));
    for (line, wanted) in [
        ("MGET text counter", &["value", "7"][..]),
        ("SORT_RO set ALPHA", &["a", "b", "c"]),
        ("HMGET hash a b c", &["1", "2", "3"]),
        ("ZRANGE sorted 0 -1 WITHSCORES", &["b", "2", "a", "3.5"]),
        ("HPEXPIRETIME hash FIELDS 2 a b", &["4000000000003", "-1"]),
        ("PEXPIRETIME text", &["4000000000001"]),
        ("PEXPIRETIME set", &["4000000000002"]),
        ("DBSIZE", &["5"]),
        ("SELECT 1", &["OK"]),
        ("LRANGE list 0 -1", &["a", "b"]),
    ] {
        let items = match reply(to, line) {
            Value::Array(items) => items,
            one => vec![one],
        };
        let texts: Vec<String> = redis::from_redis_value(Value::Array(items)).expect(line);
        assert_eq!(texts, wanted, "{line}");
    }
}

//! CONFIG GET shows all settings, and CONFIG SET takes effect at once on all ports.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

use driftless::settings::{ROWS, find};
use driftless_tests::cluster::{Cluster, TIMEOUT, binary, until};
use redis::{Connection, ErrorKind};

use crate::restore::{expect, run};

fn connect(cluster: &Cluster) -> Connection {
    let client = redis::Client::open(cluster.url(0)).expect("the address is well formed");
    client.get_connection().expect("the node takes connections")
}

fn set(connection: &mut Connection, name: &str, value: &str) {
    let mut command = redis::cmd("CONFIG");
    command.arg("SET").arg(name).arg(value).exec(connection).expect("it may be set");
    let told: Vec<String> = redis::cmd("CONFIG").arg("GET").arg(name).query(connection).unwrap();
    assert_eq!(told, [name, value]);
}

fn stream(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).expect("the system takes the connection");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    stream
}

/// Sends PING to the port for Redis clients. The reply is empty if the node closes the connection.
fn ping(address: SocketAddr) -> (TcpStream, String) {
    let mut stream = stream(address);
    let mut reply = Vec::new();
    let mut bytes = [0; 64];
    // The node may close the connection before the command arrives.
    let _ = stream.write_all(b"PING\r\n");
    while !reply.ends_with(b"\r\n") {
        match stream.read(&mut bytes) {
            Ok(count @ 1..) => reply.extend_from_slice(&bytes[..count]),
            _ => break,
        }
    }
    (stream, String::from_utf8(reply).expect("it is text"))
}

#[test]
fn config_get_shows_every_setting() {
    let cluster = Cluster::start(
        1,
        &["--patience-ms", "1234", "--password", "secret", "--fsync", "interval"],
    );
    let client = redis::Client::open(cluster.url(0).replace("://", "://:secret@")).unwrap();
    let mut operator = client.get_connection().expect("the node takes connections");
    let get = redis::cmd("CONFIG").arg("GET").arg("*").query(&mut operator);
    let shown: BTreeMap<String, String> = get.expect("it is a map");
    for row in ROWS.iter().filter(|row| row.name != "io-threads") {
        let name = row.redis.unwrap_or(row.name);
        let value = shown.get(name).unwrap_or_else(|| panic!("{name} is missing"));
        match name {
            "patience-ms" => assert_eq!(value, "1234"),
            "appendfsync" => assert_eq!(value, "everysec"),
            "password" => assert_eq!(value, "(set)"),
            _ if row.default.parse::<u64>().is_ok() => assert_eq!(*value, row.default, "{name}"),
            _ => (),
        }
    }
    let set = redis::cmd("CONFIG").arg("SET").arg("patience-ms").arg(1).exec(&mut operator);
    assert!(set.unwrap_err().to_string().contains("can't set immutable config"));
}

#[test]
fn config_set_has_the_ranges_of_the_flags() {
    let cluster = Cluster::start(1, &[]);
    let mut operator = connect(&cluster);
    for name in ["max-clients", "client-timeout", "tcp-keepalive", "client-output-bytes"] {
        let row = find(name);
        let range = row.range.as_ref().expect("it is a number");
        let mut set = |value: u64| {
            let name = row.redis.unwrap_or(row.name);
            redis::cmd("CONFIG").arg("SET").arg(name).arg(value).exec(&mut operator)
        };
        assert!(set(*range.start()).is_ok(), "{name}");
        let wrong = [range.start().checked_sub(1), range.end().checked_add(1)];
        for value in wrong.into_iter().flatten() {
            assert!(set(value).is_err(), "{name} {value}");
        }
    }
}

#[test]
fn a_variable_out_of_range_is_refused_by_name() {
    for row in ROWS.iter() {
        let Some(range) = &row.range else { continue };
        let wrong = range.end().checked_add(1).unwrap_or_else(|| range.start() - 1).to_string();
        let mut node = Command::new(binary());
        node.args(["serve", "--check"]).env_clear().env(row.variable, &wrong);
        let output = node.output().expect("the program starts");
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success() && said.contains(row.name), "{}: {said}", row.variable);
        assert!(said.contains(&wrong), "{}: {said}", row.variable);
    }
}

#[test]
fn maxclients_takes_effect_at_once() {
    let cluster = Cluster::start(1, &["--engines", "2", "--partitions", "16"]);
    let mut operator = connect(&cluster);
    set(&mut operator, "maxclients", "6");
    // Each of the two engines accepts three clients. The operator is one of them.
    let mut all: Vec<_> = (0..40).map(|_| ping(cluster.address(0))).collect();
    all.retain(|(_, reply)| reply == "+PONG\r\n");
    assert!((1..=5).contains(&all.len()), "{} were let in", all.len());
    set(&mut operator, "maxclients", "100");
    let more: Vec<_> = (0..20).map(|_| ping(cluster.address(0))).collect();
    assert!(more.iter().all(|(_, reply)| reply == "+PONG\r\n"), "{more:?}");
    assert!(all.len() + more.len() > 6);

    // At the other ports, surplus clients wait.
    set(&mut operator, "maxclients", "2");
    let say = |caller: &mut TcpStream| caller.write_all(b"PING\n").expect("it is taken");
    let replied = |caller: &mut TcpStream| caller.read(&mut [0; 100]).is_ok_and(|count| count > 0);
    let mut callers: Vec<_> = (0..3).map(|_| stream(cluster.lines_address(0))).collect();
    for caller in &mut callers {
        say(caller);
    }
    assert!(replied(&mut callers[0]) && replied(&mut callers[1]));
    callers[2].set_read_timeout(Some(Duration::from_millis(300))).expect("a timeout can be set");
    assert!(!replied(&mut callers[2]), "there are two places");
    callers[2].set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    set(&mut operator, "maxclients", "3");
    assert!(replied(&mut callers[2]), "there is a third one now");
}

#[test]
fn client_output_bytes_takes_effect_at_once() {
    const VALUE_BYTES: usize = 3 << 20;
    const REPLIES: usize = 20;
    let cluster = Cluster::start(1, &[]);
    let mut operator = connect(&cluster);
    let value = vec![b'v'; VALUE_BYTES];
    redis::cmd("SET").arg("k").arg(&value).exec(&mut operator).expect("it is set");
    let ask = || {
        let mut stream = stream(cluster.address(0));
        let commands = "GET k\r\n".repeat(REPLIES) + "QUIT\r\n";
        stream.write_all(commands.as_bytes()).expect("it is taken");
        stream
    };
    let read = |mut stream: TcpStream| {
        let mut all = Vec::new();
        let _ = stream.read_to_end(&mut all);
        all.len()
    };
    assert!(read(ask()) > REPLIES * VALUE_BYTES, "256 MB may be left unread");
    set(&mut operator, "client-output-bytes", "1048576");
    let slow = ask();
    // The client reads nothing until the node disconnects it. Only the operator remains.
    until("the client is disconnected", || {
        let info: String = redis::cmd("INFO").arg("clients").query(&mut operator).expect("INFO");
        info.contains("connected_clients:1\r\n").then_some(())
    });
    assert!(read(slow) < REPLIES * VALUE_BYTES);
}

#[test]
fn timeout_and_loglevel_take_effect_at_once() {
    let cluster = Cluster::start(1, &[]);
    let mut operator = connect(&cluster);
    let mut login = |name: &str| {
        let failed = redis::cmd("AUTH").arg(name).arg("x").exec(&mut operator).unwrap_err();
        assert_ne!(failed.kind(), ErrorKind::Io, "{failed}");
    };
    login("first");
    until("a failed login is logged", || cluster.log(0).contains("a login failed").then_some(()));
    let mut operator = connect(&cluster);
    set(&mut operator, "loglevel", "nothing");
    login("second");
    set(&mut operator, "loglevel", "debug");
    login("third");
    let count = |log: &str| log.matches("a login failed").count();
    until("the third one is logged", || (count(&cluster.log(0)) >= 2).then_some(()));
    assert_eq!(count(&cluster.log(0)), 2, "the second one was not");

    let mut caller = stream(cluster.lines_address(0));
    set(&mut operator, "timeout", "1");
    caller.write_all(b"PING\n").expect("it is taken");
    let mut said = String::new();
    caller.read_to_string(&mut said).expect("the client is disconnected");
    assert_eq!(said, "{\"status\":\"OK\",\"message\":\"PONG\"}\n");
}

#[test]
fn status_notes_memory_settings_that_differ() {
    let cluster = Cluster::start_steady(3, &["--maxmemory=50mb"]);
    let status = || Some(run(&cluster, &["status"], "")).filter(|(code, _)| *code == 0);
    let (_, said) = until("there is no problem", status);
    assert!(!said.contains("differ"), "{said}");
    let mut operator = connect(&cluster);
    let values =
        ["maxmemory", "1gb", "maxmemory-policy", "allkeys-lru", "maxmemory-clients", "20mb"];
    redis::cmd("CONFIG").arg("SETLOCAL").arg(&values).exec(&mut operator).expect("they may be set");
    let notes = [
        "nodes differ in maxmemory: 1gb at node 1; 50mb at nodes 2, 3",
        "nodes differ in maxmemory-policy: allkeys-lru at node 1; noeviction at nodes 2, 3",
        "nodes differ in maxmemory-clients: 20mb at node 1; the default at nodes 2, 3",
    ];
    expect(until("there is still no problem", status), 0, &notes);
}

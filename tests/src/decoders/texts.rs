//! Decoders outside of the core: replies for clients, the handshake of two nodes, and text files.

use std::path::Path;

use driftless::link::{Admission, Hello};
use driftless::settings::{EventualKeyspaces, Flags, RingSummary, Settings, Value as _};
use driftless_core::bytes::checksum;
use driftless_core::resp::{Value, decode};
use driftless_core::ring::Level;
use driftless_core::{EngineId, NodeId};
use driftless_sim::scenario;

use crate::cargo::root;

/// Replies of a node to a client.
pub fn replies(bytes: &[u8]) {
    let mut rest = bytes;
    while let Ok(Some((value, used))) = decode(rest) {
        assert!((1..=rest.len()).contains(&used), "an answer is part of the bytes");
        let early = decode(&rest[..used - 1]);
        assert!(!matches!(early, Ok(Some(_))), "an incomplete answer is not decoded");
        walk(value);
        rest = &rest[used..];
    }
}

fn walk(value: Value<'_>) {
    match value {
        Value::Array(items) | Value::Map(items) | Value::Set(items) | Value::Push(items) => {
            items.for_each(walk);
        }
        Value::Simple(_)
        | Value::Error(_)
        | Value::Integer(_)
        | Value::Bulk(_)
        | Value::Null
        | Value::Boolean(_)
        | Value::Double(_)
        | Value::BigNumber(_)
        | Value::Verbatim(..) => {}
    }
}

pub(super) fn replies_samples() -> Vec<Vec<u8>> {
    [
        "+OK\r\n-ERR no\r\n:42\r\n$5\r\nhello\r\n$-1\r\n*-1\r\n",
        "*3\r\n:1\r\n*2\r\n+a\r\n$0\r\n\r\n_\r\n",
        "%2\r\n+k\r\n#t\r\n+l\r\n,1.5\r\n~1\r\n(12345678901234567890\r\n",
        "=7\r\ntxt:abc\r\n>2\r\n+message\r\n!3\r\nERR\r\n",
    ]
    .map(|text| text.as_bytes().to_vec())
    .to_vec()
}

/// The handshake message of another node, also with a valid checksum, so that damaged bytes reach
/// the decoder.
pub fn greeting(bytes: &[u8]) {
    let _ = Hello::take(bytes);
    let said = &bytes[..bytes.len().saturating_sub(4)];
    let mut summed = said.to_vec();
    summed.extend_from_slice(&checksum(0, said).to_le_bytes());
    if let Ok(hello) = Hello::take(&summed) {
        let mut again = Vec::new();
        hello.put(&mut again);
        assert_eq!(again, summed, "the encoding of a greeting is unique");
    }
}

pub(super) fn greeting_samples() -> Vec<Vec<u8>> {
    let sample = |flags: &Flags| {
        let shared = Settings::check(flags).expect("these settings are right").shared;
        let hello = Hello {
            node: NodeId(2),
            engine: flags.total_nodes.is_some().then_some(EngineId(0)),
            instance: 7,
            address: "[::1]:16380".parse().expect("it is an address"),
            heard_at: "127.0.0.1:16381".parse().ok(),
            uptime_ms: 99,
            serving: true,
            origin: 5,
            hash_secret: flags.total_nodes.map(u64::from),
            ring: RingSummary {
                level: Level(flags.eventual.is_some().into()),
                eventual: shared.eventual.0,
                ..RingSummary::default()
            },
            admission: Admission::default(),
            shared,
        };
        let mut bytes = Vec::new();
        hello.put(&mut bytes);
        bytes
    };
    let zones = ["east", "west"].map(str::to_owned).to_vec();
    vec![
        sample(&Flags::default()),
        sample(&Flags { eventual: EventualKeyspaces::read("0,8-15").ok(), ..Flags::default() }),
        sample(&Flags { total_nodes: Some(2), zones: Some(zones), ..Flags::default() }),
    ]
}

/// A settings file.
pub fn settings(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    let read = Flags::from_toml(Path::new("settings.toml"), text);
    let checked = read.and_then(|flags| Settings::check(&flags));
    if let Err(error) = checked {
        let line = error.to_string();
        assert!(line.contains("setting"), "the error says where to look: {line}");
    }
}

pub(super) fn settings_samples() -> Vec<Vec<u8>> {
    [
        "node-num = 2\ntotal-nodes = 3\npeers = [\"a:16379\", \"[::1]:16380\"]\n",
        "partitions = 4\nengines = 2\nzones = [\"a\"]\nfsync = \"never\"\nbind = \"127.0.0.1\"\n",
        "heartbeat-ms = 50\nelection-timeout-ms = 450\nlease-ms = 400\ndrift-ppm = 1000\n",
        "bind = \"0.0.0.0\"\npassword = \"p\"\nlog = \"json\"\nport = 7000\ngossip-port = 7001\n",
    ]
    .map(|text| text.as_bytes().to_vec())
    .to_vec()
}

/// A scenario for the simulator.
pub fn stories(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    if let Err(error) = scenario::check(text) {
        let lines = text.lines().count().max(1);
        assert!((1..=lines).contains(&error.line), "the error names an existing line");
    }
}

pub(super) fn stories_samples() -> Vec<Vec<u8>> {
    let mut paths = crate::source::scenarios();
    paths.retain(|path| !path.starts_with("scenarios/planted"));
    paths.iter().map(|path| std::fs::read(root().join(path)).expect("it can be read")).collect()
}

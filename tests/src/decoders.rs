//! All decoders of outside bytes. With any input they must return, and never panic. Each decoder is
//! a function of bytes, so that fuzzers and seeded tests can run the same code. Each has samples of
//! valid input.

mod crdt;
mod entries;
mod files;
mod format1;
mod json;
mod lua;
mod recording;
mod restore;
mod ring;
mod search;
mod texts;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use driftless_core::bytes::{Reader, put_u32};
use driftless_core::cluster::{Cluster, ClusterConfig, ClusterOutputs, GossipTiming};
use driftless_core::command::{self, Applying};
use driftless_core::config::EngineConfig;
use driftless_core::engine::describe_frames;
use driftless_core::outputs::DiskBatch;
use driftless_core::placement::{KeyspaceSet, Partitioning, Placement, Site};
use driftless_core::resp::{ArgsBuffer, Parsed, Reply, parse};
use driftless_core::ring::{Member, Ring};
use driftless_core::rng::Seed;
use driftless_core::store::{Store, Type, Version};
use driftless_core::wal::{Beginning, Identity, Wal, WalRecovery};
use driftless_core::{
    ClusterId, DiskOp, Engine, EngineId, Epoch, FileId, Index, Instant, Key, Keyspace, NodeId, Now,
    Outputs, PartitionId, Recovery, Span, Term, WallTime,
};
use xxhash_rust::xxh3::xxh3_64;

pub use crdt::{batches, comparisons, records};
pub use entries::entries;
pub use files::files;
pub use format1::format1;
pub use json::{cbor, json, json_paths};
pub use lua::{cjson, cmsgpack, lua, structs};
pub use recording::recording;
pub use restore::restore;
pub use ring::{changes, ring};
pub use search::{partial_rows, search};
pub use texts::{greeting, replies, settings, stories};

/// A decoder: its name, a function that feeds it any bytes, and samples of valid input.
pub type Decoder = (&'static str, fn(&[u8]), fn() -> Vec<Vec<u8>>);

/// All decoders.
pub const DECODERS: [Decoder; 32] = [
    ("resp", resp, resp_samples),
    ("arguments", arguments, arguments_samples),
    ("frames", frames, frames_samples),
    ("messages", messages, messages_samples),
    ("datagrams", datagrams, datagrams_samples),
    ("wal", wal, wal_samples),
    ("chunk", chunk, chunk_samples),
    ("ops", ops, ops_samples),
    ("snapshot", snapshot, snapshot_samples),
    ("entries", entries, entries::samples),
    ("format1", format1, format1::samples),
    ("restore", restore, restore::samples),
    ("files", files, files::samples),
    ("recording", recording, recording::samples),
    ("ring", ring, ring::ring_samples),
    ("changes", changes, ring::changes_samples),
    ("batches", batches, crdt::batches_samples),
    ("comparisons", comparisons, crdt::comparisons_samples),
    ("records", records, crdt::records_samples),
    ("lua", lua, lua::lua_samples),
    ("cjson", cjson, lua::cjson_samples),
    ("cmsgpack", cmsgpack, lua::cmsgpack_samples),
    ("structs", structs, lua::structs_samples),
    ("json", json, json::text_samples),
    ("cbor", cbor, json::cbor_samples),
    ("json_paths", json_paths, json::path_samples),
    ("search", search, search::samples),
    ("partial_rows", partial_rows, search::partial_samples),
    ("replies", replies, texts::replies_samples),
    ("greeting", greeting, texts::greeting_samples),
    ("settings", settings, texts::settings_samples),
    ("stories", stories, texts::stories_samples),
];

const WALL: WallTime = WallTime(1_800_000_000_000);
const SEGMENT_BYTES: u64 = 1 << 16;

/// Commands of a client.
pub fn resp(bytes: &[u8]) {
    const MAX: usize = 1 << 20;
    let mut args = ArgsBuffer::default();
    let mut rest = bytes;
    loop {
        let used = match parse(rest, &mut args, MAX) {
            Ok(Parsed::Command { used }) => used,
            Ok(Parsed::Incomplete { at_least }) => {
                assert!(at_least > rest.len(), "the parser asks for missing bytes");
                return;
            }
            Err(error) => {
                assert!(error.to_string().starts_with("ERR "), "the error is one of Redis");
                return;
            }
        };
        assert!(
            (1..=rest.len()).contains(&used),
            "a command takes some of the bytes that are there"
        );
        let length: usize = args.args(rest).iter().map(<[u8]>::len).sum();
        assert!(length < used, "arguments are part of their command");
        let early = parse(&rest[..used - 1], &mut args, MAX);
        assert!(
            !matches!(early, Ok(Parsed::Command { .. })),
            "a command is taken once all of it is there"
        );
        rest = &rest[used..];
    }
}

fn resp_samples() -> Vec<Vec<u8>> {
    [
        "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nvalue\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n",
        "PING\r\nSET k \"a \\x00 b\" EX 10\r\n\r\nGET 'k'\n",
        "*1\r\n$4\r\nPING\r\n*0\r\n*-1\r\n*2\r\n$4\r\nECHO\r\n$0\r\n\r\n",
    ]
    .map(|text| text.as_bytes().to_vec())
    .to_vec()
}

/// Arguments of a forwarded command.
pub fn arguments(bytes: &[u8]) {
    let mut buffer = ArgsBuffer::default();
    if let Ok(args) = buffer.decode(bytes) {
        let mut again = Vec::new();
        args.put(&mut again);
        assert_eq!(again, bytes, "the encoding of arguments is unique");
    }
}

fn arguments_samples() -> Vec<Vec<u8>> {
    let sample = |parts: &[&[u8]]| {
        let mut buffer = ArgsBuffer::default();
        let mut text = Vec::new();
        let mut bytes = Vec::new();
        buffer.compose(&mut text, parts).put(&mut bytes);
        bytes
    };
    vec![sample(&[]), sample(&[b"GET", b"k"]), sample(&[b"SET", b"", &[7; 300]])]
}

/// Frames of another node, received by an engine that has just started.
pub fn frames(bytes: &[u8]) {
    let _ = describe_frames(bytes);
    let (mut engine, mut out, mut now) = engine(1);
    for _ in 0..2 {
        now.mono = now.mono.plus(Span::millis(1));
        out.clear();
        let mut turn = engine.turn(now, &mut out);
        let used = turn.receive(NodeId(2), bytes);
        assert!(used <= bytes.len(), "the engine takes no missing bytes");
        turn.finish();
        engine.check();
    }
}

fn frames_samples() -> Vec<Vec<u8>> {
    // The messages of an engine without peers: heartbeats and requests for votes.
    let (mut engine, mut out, mut now) = engine(2);
    let mut samples = Vec::new();
    for _ in 0..100 {
        let syncs: Vec<_> = out.disk.ops.iter().filter_map(sync_of).collect();
        now.mono = now.mono.plus(Span::millis(50));
        out.clear();
        let mut turn = engine.turn(now, &mut out);
        for token in syncs {
            turn.disk_synced(token);
        }
        turn.finish();
        samples
            .extend(out.sends.filled().filter(|(to, _)| *to == 1).map(|(_, sent)| sent.to_vec()));
    }
    assert!(!samples.is_empty(), "an engine without peers sends messages");
    samples
}

/// Bodies of frames, with a valid length and checksum, so that damaged bytes reach the decoder.
pub fn messages(body: &[u8]) {
    let said = describe_frames(&frame_of(body));
    assert!(said.len() <= 1, "a frame is one message");
}

fn messages_samples() -> Vec<Vec<u8>> {
    let mut bodies = Vec::new();
    for sent in frames_samples() {
        let mut reader = Reader::new(&sent);
        while let (Ok(length), Ok(_), Ok(_)) = (reader.u32(), reader.u32(), reader.u32()) {
            bodies.push(reader.take(length as usize).expect("a sent frame is complete").to_vec());
        }
    }
    for body in &bodies {
        assert_eq!(
            describe_frames(&frame_of(body)).len(),
            1,
            "a frame that was taken apart and put together again"
        );
    }
    bodies
}

fn frame_of(body: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    put_u32(&mut frame, body.len() as u32);
    put_u32(&mut frame, !(body.len() as u32));
    put_u32(&mut frame, xxh3_64(body) as u32);
    frame.extend_from_slice(body);
    frame
}

fn sync_of(op: &DiskOp) -> Option<driftless_core::SyncToken> {
    match op {
        DiskOp::Sync { token, .. } | DiskOp::Report { token } => Some(*token),
        DiskOp::Write { .. } | DiskOp::Remove { .. } => None,
    }
}

/// One of three engines, on an empty disk.
fn engine(node: u32) -> (Engine, Outputs, Now) {
    let site = |node| Site { node: NodeId(node), weight: 100, zone: 0 };
    let sites: Vec<Site> = (1..=3).map(site).collect();
    let first = (Ring::of_equals(&Placement::first(&sites, 4, 3)), Member::new(NodeId(node)));
    let config = EngineConfig::new(ClusterId(7), NodeId(node));
    let now = Now { mono: Instant(1), wall: WALL };
    let mut out = Outputs::default();
    let recovery = Recovery::new(config, first, Seed::from_number(u64::from(node)), &[]);
    let engine = recovery.finish(now, &mut out).expect("an empty disk is no error");
    (engine, out, now)
}

/// Datagrams of other members.
pub fn datagrams(bytes: &[u8]) {
    let (mut cluster, mut out, mut now) = member(1);
    for _ in 0..2 {
        now.mono = now.mono.plus(Span::millis(100));
        out.clear();
        let mut turn = cluster.turn(now, &mut out);
        turn.receive(address_of(2), bytes);
        turn.finish();
        cluster.check();
        assert!(out.datagrams.iter().all(|(_, range)| range.len() <= 1_400), "datagrams are small");
    }
}

fn datagrams_samples() -> Vec<Vec<u8>> {
    let (mut cluster, mut out, mut now) = member(2);
    let mut samples = Vec::new();
    for _ in 0..50 {
        now.mono = now.mono.plus(Span::millis(200));
        out.clear();
        cluster.turn(now, &mut out).finish();
        let bytes = |range: &std::ops::Range<u32>| {
            out.bytes[range.start as usize..range.end as usize].to_vec()
        };
        samples.extend(out.datagrams.iter().map(|(_, range)| bytes(range)));
    }
    assert!(!samples.is_empty(), "a member without peers contacts its seeds");
    samples
}

fn address_of(node: u32) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, 16_378 + node as u16))
}

fn member(node: u32) -> (Cluster, ClusterOutputs, Now) {
    let config = ClusterConfig {
        cluster: ClusterId(7),
        node: NodeId(node),
        address: address_of(node),
        fingerprint: 3,
        about: b"zone a".to_vec(),
        seeds: vec![address_of(1), address_of(2)],
        incarnation: 5,
        timing: GossipTiming::default(),
    };
    let cluster = Cluster::new(config, Seed::from_number(u64::from(node)));
    (cluster, ClusterOutputs::default(), Now { mono: Instant(1), wall: WALL })
}

/// A log segment, together with the snapshot that it names.
pub fn wal(bytes: &[u8]) {
    recover_with(is_segment, bytes);
}

/// A snapshot file that the log names.
pub fn snapshot(bytes: &[u8]) {
    recover_with(is_snapshot, bytes);
}

fn is_segment(file: &FileId) -> bool {
    matches!(file, FileId::Segment(_))
}

fn is_snapshot(file: &FileId) -> bool {
    matches!(file, FileId::Snapshot { .. })
}

/// Recovers from valid files, with the first file of one kind replaced by these bytes.
fn recover_with(kind: fn(&FileId) -> bool, bytes: &[u8]) {
    let mut files = wal_files();
    let first = *files.keys().find(|file| kind(file)).expect("a log has such a file");
    files.insert(first, bytes.to_vec());
    let listing: Vec<(FileId, u64)> =
        files.iter().map(|(&file, content)| (file, content.len() as u64)).collect();
    let mut recovery = WalRecovery::new(identity(), SEGMENT_BYTES, &listing);
    while let Some(file) = recovery.wants() {
        if recovery.feed(files.get(&file).map(Vec::as_slice).into()).is_err() {
            return;
        }
    }
    let (recovered, wal) = recovery.finish(Beginning::default());
    for partition in recovered.partitions.values() {
        for (entry, next) in partition.entries.iter().zip(partition.entries.iter().skip(1)) {
            assert_eq!(entry.1.next(), next.1, "entries follow each other");
        }
    }
    assert!(wal.boot().0 > 0, "a life has a number");
}

fn wal_samples() -> Vec<Vec<u8>> {
    wal_files().into_iter().filter(|(file, _)| is_segment(file)).map(|(_, bytes)| bytes).collect()
}

fn snapshot_samples() -> Vec<Vec<u8>> {
    wal_files().into_iter().filter(|(file, _)| is_snapshot(file)).map(|(_, bytes)| bytes).collect()
}

fn identity() -> Identity {
    Identity { cluster: ClusterId(7), node: NodeId(1), engine: EngineId(0), engines: 1 }
}

/// A log on an empty disk.
fn new_wal() -> Wal {
    WalRecovery::new(identity(), SEGMENT_BYTES, &[]).finish(Beginning::default()).1
}

/// The files of a short run: votes, entries, and one snapshot.
fn wal_files() -> BTreeMap<FileId, Vec<u8>> {
    let mut wal = new_wal();
    let mut files = BTreeMap::new();
    let mut disk = DiskBatch::default();
    let partition = PartitionId(1);
    for step in 1..=6_u64 {
        disk.clear();
        wal.hard_state(partition, Term(step), Some(NodeId(1)));
        wal.entry(partition, Term(step), Index(step), &[step as u8; 40]);
        if step == 4 {
            wal.begin_snapshot(partition, Index(2), Term(2), false);
            wal.snapshot_chunk(partition, b"a snapshot", &mut disk);
            wal.end_snapshot(partition, false, &mut disk);
        }
        flush(&mut wal, &mut disk, &mut files);
    }
    files
}

/// Flushes the log, and does all writes that result from that.
fn flush(wal: &mut Wal, disk: &mut DiskBatch, files: &mut BTreeMap<FileId, Vec<u8>>) {
    wal.flush(Instant(1), disk);
    while !disk.ops.is_empty() {
        write_files(files, disk);
        let syncs: Vec<_> = disk.ops.iter().filter_map(sync_of).collect();
        disk.clear();
        for token in syncs {
            wal.synced(token, disk, &mut |_| ());
        }
    }
}

fn write_files(files: &mut BTreeMap<FileId, Vec<u8>>, disk: &DiskBatch) {
    for op in &disk.ops {
        match op {
            DiskOp::Write { file, offset, bytes } => {
                let content = files.entry(*file).or_default();
                let bytes = &disk.bytes[bytes.start as usize..bytes.end as usize];
                let end = *offset as usize + bytes.len();
                content.resize(content.len().max(end), 0);
                content[*offset as usize..end].copy_from_slice(bytes);
            }
            DiskOp::Sync { .. } | DiskOp::Report { .. } => {}
            DiskOp::Remove { file } => {
                files.remove(file);
            }
        }
    }
}

/// A chunk of a snapshot.
pub fn chunk(bytes: &[u8]) {
    let mut store = Store::new(11);
    let _ = store.load_chunk(bytes);
    store.check();
    assert_eq!(store.digest(), store.recompute_digest(), "the digest covers the loaded keys");
}

fn chunk_samples() -> Vec<Vec<u8>> {
    let mut store = Store::new(11);
    for number in 0..50_u64 {
        let name = format!("key {number}");
        let key = Key { keyspace: Keyspace((number % 3) as u8), name: name.as_bytes() };
        let expires_at = (number % 4 == 0).then_some(WallTime(WALL.0 + number));
        let length = if number == 7 { 9_000 } else { number as usize * 7 };
        store.set(key, &vec![b'v'; length], expires_at, Version(number << 16));
    }
    store.begin_snapshot(Version(u64::MAX));
    let mut samples = Vec::new();
    let mut last = false;
    while !last {
        let mut chunk = Vec::new();
        last = store.snapshot_chunk(&mut chunk, 1_000);
        samples.push(chunk);
    }
    samples
}

/// An operation from an entry, applied to a store with some keys.
pub fn ops(bytes: &[u8]) {
    let mut store = Store::new(11);
    let mut version = 0;
    let mut apply = |op: &[u8]| {
        version += 1;
        let applying = Applying {
            now: WALL,
            version: Version(version << 16),
            steps: usize::MAX,
            visited: &Cell::new(0),
        };
        let places = &mut ArgsBuffer::default();
        command::apply(op, applying, &mut store, places, &mut Reply::nowhere())
    };
    for op in ops_samples().iter().take(3) {
        assert!(apply(op).is_ok(), "a sample is well formed");
    }
    let verified = command::verify(bytes);
    assert_eq!(apply(bytes).map(drop), verified, "a verified operation can be applied");
    store.check();
    assert_eq!(store.digest(), store.recompute_digest(), "the digest follows every write");
}

fn ops_samples() -> Vec<Vec<u8>> {
    let lines = [
        "SET k value EX 100",
        "MSET a 1 b 2 c 3",
        "SET n 12",
        "SET k other XX KEEPTTL GET",
        "INCRBY n 5",
        "INCRBYFLOAT n 1.5",
        "APPEND k more",
        "SETRANGE k 10 x",
        "SETBIT k 200000 1",
        "BITFIELD k OVERFLOW SAT INCRBY i9 #3 700",
        "BITOP XOR q k n",
        "PFADD p a b",
        "PFMERGE q p",
        "GEOADD g 13.4 52.5 m",
        "GEORADIUS g 13 52 99 km STOREDIST q",
        "HSETEX h FNX EX 9 FIELDS 1 f v",
        "MSETEX 1 a 1 XX PX 9",
        "DELEX n IFEQ 12",
        "GETEX k PX 500",
        "GETDEL a",
        "DEL a b c",
        "RENAME k q",
        "COPY n m REPLACE",
        "PEXPIRE n 1000 GT",
        "PERSIST k",
        "MSETNX y 1 z 2",
        "FLUSHDB",
        "FLUSHALL",
    ];
    let mut samples: Vec<Vec<u8>> = lines.iter().map(|line| encode(line)).collect();
    let mut expire = Vec::new();
    command::encode_expire(16, &mut expire);
    let mut seal = Vec::new();
    command::encode_seal(Epoch(3), true, &mut seal);
    let mut close = Vec::new();
    command::encode_close(Epoch(3), KeyspaceSet(9), &mut close);
    samples.extend([expire, seal, close, import_sample()]);
    samples
}

/// The import of a string in two records, a list, and a removal.
fn import_sample() -> Vec<u8> {
    let mut store = Store::new(11);
    let mut records = Vec::new();
    let key = |name| Key { keyspace: Keyspace(0), name };
    store.set(key(b"k"), b"value", Some(WALL), Version(1));
    store.edit(key(b"l"), Type::List, None, Version(2), &mut |list| list.push(b"\x02an element"));
    for (name, from) in [(b"k", 0), (b"k", 3), (b"l", 0), (b"a", 0)] {
        store.export(key(name), from, 3, &mut records);
    }
    let source = PartitionId(1);
    let since = Epoch(1);
    let attempt = (Term(1), 1);
    let from = Partitioning::new(source, 2, KeyspaceSet(2)).expect("two partitions are possible");
    let import = command::Import { from, source, since, attempt, number: 0, sealed_at: None };
    encode_words(&[b"ring", b"import", &import.encode(), &records])
}

fn encode(line: &str) -> Vec<u8> {
    encode_words(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>())
}

fn encode_words(parts: &[&[u8]]) -> Vec<u8> {
    let mut buffer = ArgsBuffer::default();
    let mut text = Vec::new();
    let mut op = Vec::new();
    let args = buffer.compose(&mut text, parts);
    let spec = command::resolve(&args).expect("the command exists");
    assert!(command::check(spec, &args).is_ok(), "the command is well formed");
    command::encode(spec, Keyspace(0), &args, &mut op);
    op
}

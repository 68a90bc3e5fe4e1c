//! JSON documents in the files of Redis, in its stream of writes, and in scans.

use std::fs;
use std::io::Write as _;
use std::process::Command;

use driftless_core::rdb::{MODULE, ModuleId, checksum, put_length, put_module_payload, put_string};
use driftless_tests::cluster::binary;
use driftless_tests::info::connect;
use redis::cmd;

use super::follow::{Primary, Tool, wait_for};
use super::hosted::Hosted;
use super::{Node, arrays};

const ORDER: &str = r#"{"n":1,"items":["a"]}"#;
/// The same in CBOR.
const CBOR: &[u8] = b"\xA2\x61n\x01\x65items\x81\x61a";

/// An RDB file with this string in the key `order`, which has a deadline.
pub(crate) fn rdb(encoding: u16, text: impl AsRef<[u8]>) -> Vec<u8> {
    let mut file = b"REDIS0012\xFE\0\xFC".to_vec();
    file.extend(4_000_000_000_000_u64.to_le_bytes());
    file.push(MODULE);
    put_string(&mut file, b"order");
    put_length(&mut file, ModuleId::new("ReJSON-RL", encoding).number());
    file.push(5);
    put_string(&mut file, text.as_ref());
    file.extend(b"\0\xFF");
    file.extend(checksum(0, &file).to_le_bytes());
    file
}

pub(super) fn snapshot(rdb: &[u8]) -> Vec<u8> {
    [format!("+FULLRESYNC one 0\r\n${}\r\n", rdb.len()).as_bytes(), rdb].concat()
}

#[test]
fn a_load_takes_documents_and_names_what_it_leaves_out() {
    let node = Node::start();
    let cut = node.write("dump.rdb", &rdb(3, "{\"n\":"));
    node.load(&cut, false, "the document \"order\" is damaged");
    node.load(&node.write("dump.rdb", &rdb(4, ORDER)), false, "damaged, in the key \"order\"");
    let later = node.write("dump.rdb", &rdb(5, ORDER));
    node.load_in_part(&later, "Skipped keys of the module type ReJSON-RL in encoding 5: 1");
    node.load_in_part(&later, "`driftless follow --scan` copies such keys");
    assert_eq!(node.ask("dbsize"), "0");
    for file in [rdb(3, ORDER), rdb(4, CBOR)] {
        node.ask("flushall");
        node.load(&node.write("dump.rdb", &file), true, "");
        assert_eq!(node.ask("json.get order"), ORDER);
        assert_eq!(node.ask("pexpiretime order"), "4000000000000");
    }
}

#[test]
fn a_refused_document_leaves_the_older_key() {
    let mut node = Node::start();
    node.restart(&["--max-result-bytes=1048576"]);
    node.ask("set order older");
    let large = node.write("dump.rdb", &rdb(3, format!("\"{}\"", "x".repeat(2 << 20))));
    let (said, is_loaded) = node.cli(&["--load", &large.to_string_lossy()]);
    assert!(!is_loaded && said.contains("\"order\""), "{said}");
    assert_eq!(node.ask("get order"), "older");
    assert_eq!(node.ask("ttl order"), "-1");
}

#[test]
fn the_writes_of_an_aof_have_their_effect_in_redis_or_are_refused() {
    let node = Node::start();
    let writes = arrays(&[
        "JSON.SET a $ {\"n\":1,\"log\":[1,2,3]}",
        "JSON.SET b $ {\"n\":1}",
        "JSON.MSET a $.n 5 b $.x.y 1",
        "JSON.DEL a $.log[-5]",
        "JSON.DEL b $.n",
    ]);
    for (version, emptied) in [("7.4.0", "{}"), ("8.2.0", "")] {
        let mut base = format!("REDIS0012@\x09redis-ver\x05{version}").into_bytes();
        base[9] = 0xFA;
        base.push(0xFF);
        base.extend(checksum(0, &base).to_le_bytes());
        node.load(&node.write("appendonly.aof", &[base, writes.clone()].concat()), true, "");
        assert_eq!(node.ask("json.get a"), r#"{"n":5,"log":[2,3]}"#);
        assert_eq!(node.ask("json.get b"), emptied);
    }
    let unsure = node.write("appendonly.aof", &arrays(&["JSON.NUMINCRBY a $.log[0,0] 1"]));
    node.load(&unsure, false, "may match a value twice: run BGREWRITEAOF in Redis first");
}

fn payload(text: &str) -> Vec<u8> {
    let mut payload = Vec::new();
    put_module_payload(&mut payload, ModuleId::new("ReJSON-RL", 3), text.as_bytes());
    payload
}

#[test]
fn a_follower_stores_the_copy_of_a_document_at_its_offset_also_after_a_restart() {
    let primary = Primary::start();
    let node = Node::start();
    let first = arrays(&["JSON.NUMPOWBY order $.n 2", "SET seen 1"]);
    let second = arrays(&["JSON.ARRAPPEND order $.items \"b\""]);
    let third = arrays(&["JSON.ARRAPPEND order $.items \"c\""]);
    primary.has_at(first.len() + second.len(), &payload(r#"{"n":7,"items":["a","b"]}"#));
    let follower = Tool::start(&node, &["follow", &primary.address]);
    let link = primary.serve("PSYNC ? -1", &[&snapshot(&rdb(3, ORDER)), &first]);
    wait_for(&node, "get seen", "1");
    assert_eq!(node.ask("json.get order"), ORDER);
    drop(follower);
    drop(link);

    let _follower = Tool::start(&node, &["follow", &primary.address]);
    let request = format!("PSYNC one {}", first.len() + 1);
    let mut link = primary.serve(&request, &[b"+CONTINUE\r\n", &second]);
    wait_for(&node, "json.get order .n", "7");
    link.write_all(&third).expect("the follower reads");
    wait_for(&node, "json.get order", r#"{"n":7,"items":["a","b","c"]}"#);
}

#[test]
fn a_follower_copies_a_document_whose_write_fails_here() {
    let primary = Primary::start();
    let node = Node::start();
    let stream = arrays(&["JSON.NUMINCRBY order $.n 9223372036854775807"]);
    primary.has_at(stream.len(), &payload(r#"{"n":-9223372036854775808}"#));
    let _follower = Tool::start(&node, &["follow", &primary.address]);
    let _link = primary.serve("PSYNC ? -1", &[&snapshot(&rdb(3, ORDER)), &stream]);
    wait_for(&node, "json.get order .n", "-9223372036854775808");
}

#[test]
fn a_cutover_names_the_keys_that_still_wait_for_a_copy() {
    let primary = Primary::start();
    let node = Node::start();
    primary.has_at(1 << 20, &payload("1"));
    let stream = arrays(&["JSON.CLEAR order $.items", "RENAME order moved", "SET seen 1"]);
    let _follower = Tool::start(&node, &["follow", &primary.address]);
    let _link = primary.serve("PSYNC ? -1", &[&snapshot(&rdb(3, ORDER)), &stream]);
    wait_for(&node, "get seen", "1");
    Tool::start(&node, &["follow", "--finish"]).ends(false, "last writes: \"moved\" \"order\"");
}

#[test]
fn only_a_backup_with_documents_has_the_note_that_older_releases_refuse() {
    let node = Node::start();
    for (write, is_marked) in [("set text 1", false), ("json.set order $ 1", true)] {
        node.ask(write);
        for name in ["backup.resp", "backup.rdb"] {
            let path = node.write(name, b"");
            assert!(node.cli(&["--save", &path.to_string_lossy()]).1);
            let saved = String::from_utf8_lossy(&fs::read(&path).unwrap()).into_owned();
            assert_eq!(saved.contains("user JSON-documents this-backup-needs"), is_marked);
            node.load(&path, true, "Users: 0.");
        }
    }
}

#[test]
fn the_largest_document_fits_into_one_command_of_a_backup() {
    let mut node = Node::start();
    node.restart(&["--max-result-bytes=268435456", "--patience-ms=60s"]);
    let text = format!("\"{}\"", "x".repeat((63 << 20) - 2));
    let client = &mut connect(&node.0.url(0)).unwrap();
    cmd("JSON.SET").arg(&["order", "$", &text]).exec(client).unwrap();
    let why = node.ask("json.strappend order $ \"x\"");
    assert!(why.contains("the document would have more than 63 MB"), "{why}");
    let path = node.write("backup", b"");
    assert!(node.cli(&["--save", &path.to_string_lossy()]).1);
    node.ask("del order");
    node.load(&path, true, "Keys: 1.");
    assert_eq!(node.ask("json.strlen order"), (text.len() - 2).to_string());
}

#[test]
fn a_follower_takes_documents_from_the_snapshot_and_the_stream() {
    let primary = Primary::start();
    let node = Node::start();
    let follower = Tool::start(&node, &["follow", &primary.address]);
    let _link = primary.serve("PSYNC ? -1", &[&snapshot(&rdb(5, ORDER))]);
    follower.says("follow --scan");
    follower.ends(false, "ReJSON-RL in encoding 5 (1, such as \"order\")");

    let follower = Tool::start(&node, &["follow", &primary.address]);
    let stream = arrays(&[
        "JSON.NUMINCRBY order $.n 2",
        "MULTI",
        "JSON.ARRAPPEND order $.items \"b\" \"c\"",
        "JSON.ARRPOP order $.items 0",
        "EXEC",
        "JSON.TOGGLE absent $.on",
        "JSON.MSET one $ {} two $ [2]",
        "JSON.MERGE one $ {\"a\":1}",
    ]);
    let _link = primary.serve("PSYNC ? -1", &[&snapshot(&rdb(4, CBOR)), &stream]);
    wait_for(&node, "json.mget one two .", "{\"a\":1} [2]");
    follower.says("skipped JSON.TOGGLE \"absent\" in keyspace 0, as a replica does");
    Tool::start(&node, &["follow", "--finish"]).ends(false, "skipped commands may differ");
    assert_eq!(node.ask("json.get order"), r#"{"n":3,"items":["b","c"]}"#);
    assert_eq!(node.ask("pexpiretime order"), "4000000000000");
}

#[test]
fn a_scan_follows_the_changes_of_documents() {
    let source = Node::start();
    let node = Node::start();
    source.ask("config set notify-keyspace-events EA");
    source.load(&source.write("dump.rdb", &rdb(3, ORDER)), true, "");
    let follower = Tool::start(&node, &["follow", "--scan", &source.0.url(0)]);
    follower.says("has scanned");
    assert_eq!(node.ask("json.get order"), ORDER);
    source.ask("json.set order $.n 5");
    wait_for(&node, "json.get order .n", "5");
    assert_eq!(node.ask("pexpiretime order"), "4000000000000");
}

#[test]
fn scans_read_documents_of_a_later_encoding_as_text() {
    let source = Hosted::start(&[]);
    let node = Node::start();
    source.node.load(&node.write("dump.rdb", &rdb(3, ORDER)), true, "");
    let mut payload = vec![MODULE];
    put_length(&mut payload, ModuleId::new("ReJSON-RL", 5).number());
    payload.extend(b"\x05\x03???\0\x0E\0");
    payload.extend(checksum(0, &payload).to_le_bytes());
    let restored = cmd("RESTORE").arg("order").arg(0).arg(&payload).clone();
    let why = restored.exec(&mut connect(&node.0.url(0)).unwrap()).unwrap_err().to_string();
    assert!(why.contains("lacks this module type, or its encoding"), "{why}");

    let dump = [format!("${}\r\n", payload.len()).as_bytes(), &payload, b"\r\n"].concat();
    source.filter().replies = vec![("DUMP order", dump)];
    let follower = Tool::start(&node, &["follow", &source.address]);
    follower.says("has scanned");
    Tool::start(&node, &["compare", &source.address]).ends(true, "Keys: 1.");

    let backup = node.write("backup.rdb", b"");
    let loaded = Node::start();
    let mut save = Command::new(binary());
    save.args(["cli", "-p", source.address.trim_start_matches("127.0.0.1:"), "--save"]);
    let saved = save.arg(&backup).output().unwrap();
    assert!(saved.status.success(), "{saved:?}");
    loaded.load(&backup, true, "Keys: 1.");
    for copy in [&node, &loaded] {
        assert_eq!(copy.ask("json.get order"), ORDER);
        assert_eq!(copy.ask("pexpiretime order"), "4000000000000");
    }
}

#[test]
fn compare_ignores_how_a_server_writes_a_document() {
    let source = Node::start();
    let target = Node::start();
    for (one, other, is_same) in [
        (r#"{"a":1,"b":{"c":2,"d":3}}"#, r#"{"b":{"d":3,"c":2},"a":1}"#, true),
        ("[2,0,100,17000000000]", "[2.0,-0.0,1e2,1.7e10]", true),
        ("[0.12345678901234566,0.9999999999999999]", "[0.12345678901234568,1.0]", true),
        ("[0.12345678901234566]", "[0.12345678901235]", false),
        ("[0.12345678901234566,1]", "[0.12345678901234566,2]", false),
        ("[0.12345678901234566,9007199254740992]", "[0.12345678901234566,9007199254740993]", false),
        ("[1,2]", "[2,1]", false),
        ("[1.5]", "[-1.5]", false),
        (r#"{"a":1,"b":2}"#, r#"{"a":2,"b":1}"#, false),
        (r#"{"a":[]}"#, r#"{"a":{}}"#, false),
        ("1", "\"1\"", false),
    ] {
        assert_eq!(source.ask(&format!("json.set order $ {one}")), "OK");
        assert_eq!(target.ask(&format!("json.set order $ {other}")), "OK");
        let says = if is_same { "Keys: 1." } else { "\"order\": the values differ" };
        Tool::start(&target, &["compare", &source.0.url(0)]).ends(is_same, says);
    }
}

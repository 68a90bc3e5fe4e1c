//! Large keys pass through backups and loads in chunks.

use std::path::Path;
use std::process::Command;

use driftless_tests::cluster::{binary, until};

use super::Node;
use super::whole::exchange;

const FORMATS: [&str; 4] = ["backup.resp", "backup.rdb", "backup.resp.gz", "backup.rdb.gz"];
const SYNC: [&str; 3] = ["REPLCONF capa eof", "REPLCONF rdb-only 1", "SYNC"];

/// A value of each type that fills several pages. The list and the stream also outgrow the memory
/// of a spool. The stream has pending entries that are trimmed, deleted, released, and in two
/// groups.
const FILL: &str = "
local call, long = redis.call, string.rep('x', 1000)
for n = 1, 2500 do
  call('rpush', 'list', n .. long)
  call('xadd', 'stream', n .. '-1', 'job' .. n % 40, long, 'number', n)
  call('sadd', 'numbers', n)
  call('sadd', 'set', n .. string.rep('m', 50))
  call('zadd', 'zset', n / 7, n .. string.rep('m', 50))
  call('hset', 'hash', n, string.rep('v', 50))
  call('hset', 'fields', n, string.rep('v', 50))
  if n % 3 == 0 then call('hpexpireat', 'fields', 4000000000000 + n % 100, 'fields', 1, n) end
end
call('zadd', 'zset', '-inf', 'lowest')
call('set', 'string', string.rep('abc', 400000), 'pxat', 4000000000000)
call('set', string.rep('k', 100000), '')
call('setbit', 'bits', 9, 1)
call('setbit', 'bits', 9000001, 1)
call('json.set', 'document', '$', '[\"' .. string.rep('d', 300000) .. '\"]')
call('pexpireat', 'document', 4000000000001)
call('pexpireat', 'list', 4000000000002)
for _, group in ipairs({'second', 'first', 'idle'}) do call('xgroup', 'create', 'stream', group, 0) end
call('xreadgroup', 'group', 'first', 'bob', 'count', 1100, 'streams', 'stream', '>')
call('xreadgroup', 'group', 'first', 'ann', 'count', 10, 'streams', 'stream', '>')
call('xreadgroup', 'group', 'second', 'ann', 'count', 20, 'streams', 'stream', '>')
call('xgroup', 'createconsumer', 'stream', 'second', 'nobody')
call('xclaim', 'stream', 'first', 'ann', 0, '50-1', 'retrycount', 7)
call('xnack', 'stream', 'first', 'fail', 'ids', 1, '60-1')
call('xack', 'stream', 'first', '70-1')
call('xtrim', 'stream', 'minid', 5)
return call('xdel', 'stream', '80-1')";

/// All that a backup keeps of these keys.
fn contents(node: &Node) -> Vec<String> {
    let mut stream = Vec::new();
    let info = node.ask("xinfo stream stream full count 0");
    let mut words = info.split(' ');
    while let Some(word) = words.next() {
        if word == "seen-time" || word == "active-time" {
            words.next();
        }
        stream.push(word);
    }
    let questions = [
        "dbsize",
        "lrange list 0 -1",
        "sort numbers",
        "sort set alpha",
        "zrange zset 0 -1 withscores",
        "hgetall hash",
        "hgetall fields",
        "hpexpiretime fields fields 4 1 3 99 2499",
        "digest string",
        "digest bits",
        "json.get document",
        "pexpiretime string",
        "pexpiretime document",
        "pexpiretime list",
    ];
    questions.iter().map(|question| node.ask(question)).chain([stream.join(" ")]).collect()
}

#[test]
fn large_values_of_each_type_come_back_from_each_kind_of_backup() {
    let mut node = Node::start();
    assert_eq!(node.cli(&["eval", FILL, "0"]).0.trim(), "1");
    let expected = contents(&node);
    let mut files = FORMATS.map(|name| node.write(name, b"")).to_vec();
    for file in &files {
        assert!(node.cli(&["--save", &file.to_string_lossy()]).1);
    }
    let sent = exchange(&node, &SYNC);
    let (mark, rest) = sent.strip_prefix(b"+OK\r\n+OK\r\n\n$EOF:").unwrap().split_at(40);
    files.push(node.write("sync.rdb", rest[2..].strip_suffix(mark).unwrap()));
    node.0.stop(0);
    for name in ["export.resp", "export.rdb"] {
        let file = node.write(name, b"");
        let mut export = Command::new(binary());
        export.arg("export").arg(node.0.data_dir(0)).arg("--output").arg(&file);
        assert!(export.output().unwrap().status.success());
        files.push(file);
    }
    // With this limit, the values above 512 KB are built as drafts.
    node.0.set_arguments(0, &["--max-result-bytes=4194304"]);
    node.0.restart(0);
    for file in files {
        until("the node serves", || node.cli(&["flushall"]).1.then_some(()));
        node.load(&file, true, "Keys: 11.");
        for (at, (found, expected)) in contents(&node).iter().zip(&expected).enumerate() {
            assert!(found == expected, "{}: answer {at} differs", file.display());
        }
    }
}

/// Runs `driftless cli` with room for less than two copies of the key.
fn in_little_memory(node: &Node, flag: &str, file: &Path) {
    let mut tool = Command::new("sh");
    tool.args(["-c", "ulimit -d 120000 && exec \"$@\"", "sh"]).arg(binary());
    tool.args(["cli", "-p", &node.0.address(0).port().to_string(), flag]).arg(file);
    let output = tool.output().unwrap();
    assert!(output.status.success(), "{flag} {}: {output:?}", file.display());
}

#[test]
fn neither_a_node_nor_a_client_holds_a_copy_of_a_large_key() {
    const BYTES: u64 = 64 << 20;
    let mut node = Node::start();
    let folder = node.0.data_dir(0).with_extension("backups");
    node.restart(&["--backup-dir", folder.to_str().unwrap()]);
    let add =
        "for n = 1, 64 do redis.call('xadd', 'jobs', '*', 'body', string.rep('x', 65536)) end";
    for _ in 0..BYTES >> 22 {
        assert!(node.cli(&["eval", add, "0"]).1);
    }
    let before = node.0.max_memory(0);
    assert_eq!(exchange(&node, &["SAVE", "QUIT"]), b"+OK\r\n+OK\r\n");
    assert!(exchange(&node, &SYNC).len() as u64 > BYTES);
    let grown = node.0.max_memory(0) - before;
    assert!(grown < BYTES / 2, "the node has taken {grown} further bytes");

    for name in &FORMATS[..2] {
        let file = node.write(name, b"");
        in_little_memory(&node, "--save", &file);
        node.ask("flushall");
        in_little_memory(&node, "--load", &file);
        assert_eq!(node.ask("xlen jobs"), "1024");
    }
}

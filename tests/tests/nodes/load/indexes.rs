//! The definitions of search indexes in backups, in the files of Redis, and in migrations.

use std::fs;
use std::io::Write as _;
use std::process::Command;

use driftless_core::rdb::checksum;
use driftless_tests::cluster::{Cluster, binary, until};

use super::follow::{Primary, Tool, wait_for};
use super::hosted::Hosted;
use super::json::snapshot;
use super::{Node, arrays, file};
use crate::restore::{expect, run};

/// Search 2.10.5 has written its index `parts`.
const SAMPLE: &str = "redis-8.8-search.rdb";
const CREATE: &str = "ft.create books prefix 1 book: schema shelf tag title text";
const QUERY: &str = "ft.search books @shelf:{top} nocontent";
const FOUND: &str = "1 book:1";
const PARTS_QUERY: &str = "ft.search parts @bin:{b} nocontent sortby grams desc";
const PARTS_FOUND: &str = "2 part:2 part:1";

fn fill(node: &Node) {
    assert_eq!(node.ask(CREATE), "OK");
    node.ask("hset book:1 shelf top title Moby");
    node.ask("-n 3 set three 3");
}

/// The sample, with a change of the part of it that holds the indexes.
fn changed_sample(change: impl FnOnce(&[u8]) -> Vec<u8>) -> Vec<u8> {
    let sample = fs::read(file(SAMPLE)).expect("it is there");
    // From the number of indexes up to the end of the last one.
    let (head, rest) = sample.split_at(0x68);
    let (indexes, rest) = rest.split_at(0x14A - 0x68);
    let mut changed = [head, &change(indexes), &rest[..rest.len() - 8]].concat();
    changed.extend(checksum(0, &changed).to_le_bytes());
    changed
}

/// The index `parts` of the sample under another name of five bytes, with an unknown metric.
fn with_unknown_metric(indexes: &[u8], name: &[u8]) -> Vec<u8> {
    let mut index = indexes[2..].to_vec();
    index[2..7].copy_from_slice(name);
    index[0x111 - 0x6A] = 9;
    index
}

#[test]
fn each_format_of_a_backup_brings_the_indexes_back() {
    let source = Node(Cluster::start_steady(1, &["--partitions=4"]));
    let target = Node::start();
    fill(&source);
    for name in ["backup.resp", "backup.rdb", "backup.resp.gz", "backup.rdb.gz"] {
        let path = source.write(name, b"");
        let path = &*path.to_string_lossy();
        assert!(source.cli(&["--save", path]).1);
        target.ask("flushall");
        // The second load finds the same index.
        for _ in 0..2 {
            let (said, is_loaded) = target.cli(&["--load", path]);
            assert!(is_loaded && !said.contains("Warning"), "{name}: {said}");
            assert_eq!(target.ask(QUERY), FOUND, "{name}");
        }
        target.ask("flushall");
        target.ask("ft.create books schema year numeric");
        let conflict = "the index \"books\": the server has an index of this name with another";
        target.load(path.as_ref(), false, conflict);
        assert_eq!(target.ask("dbsize"), "0");
        assert!(target.cli(&["--load", path, "--keys-only"]).1);
        assert_eq!(target.ask("dbsize"), "1");
        assert!(target.ask("ft.info books").ends_with("year numeric"));
    }
}

#[test]
fn the_indexes_of_a_backup_do_not_count_as_a_keyspace() {
    let source = Node::start();
    let target = Node::start();
    assert_eq!(source.ask(CREATE), "OK");
    source.ask("-n 3 set three 3");
    for name in ["backup.resp", "backup.rdb"] {
        let path = source.write(name, b"");
        let path = &*path.to_string_lossy();
        assert!(source.cli(&["--save", path]).1);
        target.ask("flushall");
        let (said, is_loaded) = target.cli(&["-n", "5", "--load", path]);
        assert!(!is_loaded && said.contains("only keyspace 0 has indexes"), "{name}: {said}");
        assert_eq!(target.ask("-n 5 get three"), "3");
        assert!(target.cli(&["-n", "5", "--load", path, "--keys-only"]).1);
    }
}

#[test]
fn a_server_without_search_gets_only_the_keys() {
    let target = Hosted::start(&["FT."]);
    let mut load = Command::new(binary());
    load.args(["cli", "-p", target.address.trim_start_matches("127.0.0.1:"), "--load"]);
    let output = load.arg(file(SAMPLE)).output().expect("it runs");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{said}");
    assert!(said.contains("leaves out the index \"parts\": the server has no search"), "{said}");
    assert_eq!(target.node.ask("exists part:1 part:2 plain"), "3");
}

#[test]
fn an_export_and_a_scan_save_the_indexes() {
    let mut source = Hosted::start(&[]);
    let target = Node::start();
    fill(&source.node);
    let path = target.write("backup.rdb", b"");
    let check = |mut command: Command| {
        let output = command.arg(&path).output().expect("it runs");
        assert!(output.status.success(), "{output:?}");
        target.ask("flushall");
        target.load(&path, true, "Keys: 2.");
        assert_eq!(target.ask(QUERY), FOUND);
    };
    let mut save = Command::new(binary());
    save.args(["cli", "-p", source.address.trim_start_matches("127.0.0.1:"), "--save"]);
    check(save);
    source.node.0.stop(0);
    let mut export = Command::new(binary());
    export.arg("export").arg(source.node.0.data_dir(0)).arg("--output");
    check(export);
}

#[test]
fn an_export_takes_what_all_partitions_hold_from_an_intact_one() {
    let mut source = Node(Cluster::start_steady(1, &["--partitions=4", "--engines=2"]));
    let target = Node::start();
    source.ask("acl setuser ann on nopass +ping");
    let library = "#!lua name=cut_here\nredis.register_function('one', function() return 1 end)";
    assert!(source.cli(&["function", "load", library]).1);
    source.ask("config set notify-keyspace-events KA");
    let script = source.ask("script load return(2)");
    assert_eq!(source.ask(CREATE), "OK");
    source.0.stop(0);
    // This engine has the first partition.
    let path = source.0.data_dir(0).join("engine-1/segment-1.log");
    let log = fs::read(&path).expect("it is there");
    let cut = log.windows(8).position(|it| it == b"cut_here").expect("it has the library");
    fs::write(&path, &log[..cut]).expect("it can be written");

    let backup = target.write("backup.resp", b"");
    let mut export = Command::new(binary());
    export.arg("export").arg(source.0.data_dir(0)).arg("--output").arg(&backup);
    let said = String::from_utf8(export.output().expect("it runs").stderr).expect("it is text");
    assert!(said.contains("partition 1 "), "{said}");
    target.load(&backup, true, "Users: 1.");
    assert_eq!(target.ask("ft._list"), "books");
    assert_eq!(target.ask("fcall one 0"), "1");
    assert_eq!(target.ask(&format!("evalsha {script} 0")), "2");
    assert!(target.ask("config get notify-keyspace-events").ends_with("AK"));
}

#[test]
fn an_rdb_file_with_an_index_of_unknown_form_loads_only_without_it() {
    let node = Node::start();
    let three = changed_sample(|one| {
        let [second, third] = [b"other", b"third"].map(|name| with_unknown_metric(one, name));
        [&[2, 3], &one[2..], &second[..], &third[..]].concat()
    });
    let path = node.write("dump.rdb", &three);
    node.load(&path, false, "cannot copy the index \"other\": its record in the RDB file has an");
    node.load(&path, false, "add --skip-index 'other,*'; no key was changed");
    node.load_without(&path, "*");
    assert_eq!(node.ask("ft._list"), "parts");
    assert_eq!(node.ask(PARTS_QUERY), PARTS_FOUND);
    let definition = "create_arguments parts ON JSON PREFIX 1 part: SCORE 1 SCHEMA \
        $.name AS name TEXT WEIGHT 1 $.bins[*] AS bin TAG $.grams AS grams NUMERIC SORTABLE UNF \
        $.shape AS shape VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2";
    let info = node.ask("ft.info parts");
    assert!(info.ends_with(definition), "{info}");
}

#[test]
fn an_aof_leaves_the_indexes_of_its_end() {
    let node = Node::start();
    let aof = arrays(&[
        "SELECT 0",
        "FT._CREATEIFNX flushed SCHEMA t TEXT",
        "FLUSHALL",
        "FT._CREATEIFNX dropped SCHEMA t TEXT",
        "FT._CREATEIFNX books PREFIX 1 book: SCHEMA title TEXT",
        "FT._CREATEIFNX places SCHEMA at GEOSHAPE",
        "FT._CREATEIFNX words SCHEMA t TEXT",
        "FT.SYNUPDATE words g1 horse pony",
        "MULTI",
        "FT._DROPINDEXIFX dropped",
        "HSET book:1 shelf top",
        "EXEC",
        "FT._ALTERIFNX books SCHEMA ADD weight NUMERIC",
        "FT._ALTERIFNX books SCHEMA ADD shelf TAG",
        "SELECT 1",
        "FLUSHDB",
    ]);
    let path = node.write("appendonly.aof", &aof);
    node.load(&path, false, "the index \"places\": The field type GEOSHAPE is not supported");
    node.load(&path, false, "the index \"words\": it has synonyms");
    node.load_without(&path, "places,words");
    assert_eq!(node.ask("ft._list"), "books");
    assert_eq!(node.ask(QUERY), FOUND);
}

#[test]
fn a_follower_takes_indexes_from_the_snapshot_and_the_stream() {
    let primary = Primary::start();
    let node = Node::start();
    let follower =
        Tool::start(&node, &["follow", "--read-only", "--skip-index=places", &primary.address]);
    let sample = fs::read(file(SAMPLE)).expect("it is there");
    let mut link = primary.serve("PSYNC ? -1", &[&snapshot(&sample)]);
    let mut send = |lines: &[&str]| link.write_all(&arrays(lines)).expect("the follower reads");
    wait_for(&node, PARTS_QUERY, PARTS_FOUND);
    send(&[
        "MULTI",
        "FT._CREATEIFNX books PREFIX 1 book: SCHEMA title TEXT",
        "HSET book:1 shelf top",
        "EXEC",
        "FT.DROPINDEX parts DD",
        "FT._CREATEIFNX places SCHEMA at GEOSHAPE",
        "FT._ALTERIFNX books SCHEMA ADD shelf TAG",
    ]);
    wait_for(&node, QUERY, FOUND);
    assert_eq!(node.ask("ft._list"), "books");
    assert_eq!(node.ask("exists part:1 part:2 plain"), "1");
    follower.says("leaves out the index \"places\": The field type GEOSHAPE is not supported");
    send(&["FLUSHALL", "FT.CREATE last SCHEMA t TAG"]);
    wait_for(&node, "ft._list", "last");
    send(&["FT._ALIASADDIFNX latest last", "FT.SYNUPDATE latest g1 horse pony"]);
    follower.ends(false, "the index \"last\": it has synonyms, which are not supported. To go");
}

#[test]
fn a_cutover_fails_while_the_target_lacks_an_index_of_the_source() {
    let primary = Primary::start();
    let node = Node::start();
    let _follower = Tool::start(&node, &["follow", "--skip-index=*", &primary.address]);
    let sample = fs::read(file(SAMPLE)).expect("it is there");
    let stream = arrays(&[
        "FT._CREATEIFNX places SCHEMA at GEOSHAPE",
        "FT._CREATEIFNX dropped SCHEMA at GEOSHAPE",
        "FT._DROPINDEXIFX dropped",
        "SET last 1",
    ]);
    let _link = primary.serve("PSYNC ? -1", &[&snapshot(&sample), &stream]);
    wait_for(&node, "get last", "1");
    let finish = || Tool::start(&node, &["follow", "--finish"]);
    finish().ends(false, "the target lacks the index \"places\"");
    // The checkpoint would end in a few seconds.
    node.ask("persist driftless:follow");
    assert_eq!(node.ask("ft.create places schema at tag"), "OK");
    finish().ends(true, "The migration is finished");
}

#[test]
fn a_scanned_backup_is_incomplete_without_an_index_or_the_users() {
    let source = Hosted::start(&[]);
    let path = source.node.write("backup", b"");
    let refusal = || b"-NOPERM no\r\n".to_vec();
    let none = b"$26\r\nsearch_number_of_indexes:0\r\n".to_vec();
    for (replies, code) in [
        (vec![("FT._LIST", arrays(&["books"])), ("FT.INFO books", info_of_redis("GEOSHAPE"))], 3),
        (vec![("ACL LIST", refusal())], 3),
        (vec![("FT._LIST", refusal())], 3),
        (vec![("FT._LIST", refusal()), ("INFO modules", none)], 0),
    ] {
        source.filter().replies = replies;
        let mut save = Command::new(binary());
        save.args(["cli", "-p", source.address.trim_start_matches("127.0.0.1:"), "--save"]);
        let output = save.arg(&path).output().expect("it runs");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
}

#[test]
fn a_follower_asks_for_the_indexes_that_the_snapshot_does_not_reveal() {
    let undecoded = changed_sample(|one| [&one[..2], &with_unknown_metric(one, b"books")].concat());
    // The record counts two indexes, but only one is found in it.
    let unnamed = changed_sample(|one| [&[2, 2], &one[2..]].concat());
    let without_record = fs::read(file("redis-6.2.rdb")).expect("it is there");
    for rdb in [undecoded, unnamed, without_record] {
        let primary = Primary::start();
        let node = Node::start();
        primary.has_index(info_of_redis("TAG SEPARATOR ,"));
        let _follower = Tool::start(&node, &["follow", &primary.address]);
        let stream = arrays(&["HSET book:1 shelf top"]);
        let _link = primary.serve("PSYNC ? -1", &[&snapshot(&rdb), &stream]);
        wait_for(&node, QUERY, FOUND);
    }
}

/// The reply of Redis to FT.INFO, for an index on `account_for:` with the field `shelf`.
pub(super) fn info_of_redis(field: &str) -> Vec<u8> {
    let start = b"*6\r\n+index_name\r\n+books\r\n+index_definition\r\n\
                  *6\r\n+key_type\r\n+HASH\r\n+default_score\r\n$1\r\n1\r\n+prefixes\r\n";
    let field = arrays(&[&format!("identifier shelf attribute shelf type {field}")]);
    [start, &*arrays(&["book:"]), b"+attributes\r\n*1\r\n", &field].concat()
}

#[test]
fn a_scan_copies_the_indexes_and_compare_finds_their_differences() {
    let source = Hosted::start(&[]);
    let node = Node::start();
    let compare = |says| Tool::start(&node, &["compare", &source.address]).ends(false, says);
    node.ask("ft.create books schema year numeric");
    node.ask("ft.create surplus schema year numeric");
    source.node.ask("hset book:1 shelf top");
    source.filter().replies = vec![
        ("FT._LIST", b"*2\r\n+books\r\n+places\r\n".into()),
        ("FT.INFO books", info_of_redis("TAG SEPARATOR , SORTABLE")),
        ("FT.INFO places", info_of_redis("GEOSHAPE")),
    ];
    compare("the index \"books\": the definitions differ");
    compare("the index \"surplus\": only the target has it");

    Tool::start(&node, &["follow", &source.address]).ends(false, "--skip-index 'places'");
    let follower = Tool::start(&node, &["follow", "--skip-index=places", &source.address]);
    follower.says("has scanned");
    follower.says("leaves out the index \"places\": The field type GEOSHAPE is not supported");
    assert_eq!(node.ask("ft._list"), "books");
    assert_eq!(node.ask(QUERY), FOUND);
    compare("the index \"places\": The field type GEOSHAPE is not supported");
    let skipping = || Tool::start(&node, &["compare", "--skip-index=places", &source.address]);
    skipping().ends(true, "Both sides are equal");
    source.filter().replies.push(("FT.EXPLAIN books john", b"$13\r\n<JN(expanded)\r\n".into()));
    skipping().ends(false, "the index \"books\": it has a PHONETIC field");
    source.filter().replies.push(("FT.SYNDUMP books", arrays(&["horse pony"])));
    skipping().ends(false, "the index \"books\": it has synonyms");
}

#[test]
fn compare_finds_a_key_that_only_the_target_leaves_out_of_an_index() {
    let source = Hosted::start(&[]);
    let node = Node::start();
    source.filter().replies =
        vec![("FT._LIST", b"*1\r\n+books\r\n".into()), ("FT.INFO books", info_of_redis("NUMERIC"))];
    node.ask("ft.create books prefix 1 book: schema shelf numeric");
    // The source reports no failure for this value.
    for side in [&source.node, &node] {
        side.ask("hset book:1 shelf top");
    }
    node.ask("ft.search books *");
    let compare = Tool::start(&node, &["compare", &source.address]);
    compare.ends(false, "the index \"books\": keys that only the target leaves out: 1");
}

#[test]
fn status_cuts_the_long_name_of_an_index() {
    let node = Node::start();
    node.ask(&format!("ft.create {} schema t tag", "é".repeat(512)));
    let row = format!("{}...  ", "é".repeat(48));
    until("status shows it", || run(&node.0, &["status"], "").1.contains(&row).then_some(()));
}

/// A node whose index `accounts` was flushed.
fn flushed_node(with_keys: bool) -> Node {
    let node = Node(Cluster::start_steady(1, &["--retention-s=1h"]));
    assert_eq!(node.ask(CREATE), "OK");
    if with_keys {
        node.ask("hset book:1 shelf top");
    }
    node.ask("flushall");
    node
}

#[test]
fn a_restore_skips_the_indexes_that_its_user_may_not_read() {
    let node = flushed_node(true);
    let rights = "+acl +backup +info +time +dbsize +select +exists +multi +exec +@write ~*";
    node.ask(&format!("acl setuser ann on >secret {rights}"));
    let words = ["restore", "--last-flush", "--replace", "--again", "--user=ann", "-a", "secret"];
    let restore = || run(&node.0, &words, "y\n");
    expect(restore(), 3, &["1 of 1 keys", "are not restored: that needs the rights +ft._list"]);
    node.ask("acl setuser ann +ft._list");
    expect(restore(), 0, &["and 1 index?", "the index \"books\" is restored"]);
    expect(restore(), 3, &["exists, and is not compared: that needs the rights"]);
    node.ask("acl setuser ann +ft.info");
    expect(restore(), 0, &["the index \"books\" is skipped: it exists\n"]);
    assert_eq!(node.ask(QUERY), FOUND);
}

/// Gives the node another index `accounts`, and makes it refuse writes.
fn redefine_and_fill(node: &Node) {
    assert_eq!(node.ask("ft.create books prefix 1 book: schema year numeric"), "OK");
    node.ask("eval redis.call('set','large',string.rep('x',3000000)) 0");
    node.ask("config set maxmemory 2mb maxmemory-policy noeviction");
    until("the node is full", || node.ask("set small 1").contains("OOM").then_some(()));
}

#[test]
fn a_restore_into_a_full_cluster_keeps_the_present_index() {
    for (with_keys, says) in [(false, "is not restored"), (true, "skipped: no key is restored")] {
        let node = flushed_node(with_keys);
        redefine_and_fill(&node);
        let restore = || run(&node.0, &["restore", "--last-flush", "--replace", "--yes"], "");
        expect(restore(), 1, &[says, "OOM"]);
        assert!(node.ask("ft.info books").ends_with("year numeric"));
        node.ask("config set maxmemory 100mb");
        wait_for(&node, "set small 1", "OK");
        expect(restore(), 0, &["FT.CREATE books prefix 1 book: schema year numeric"]);
        assert!(node.ask("ft.info books").ends_with("title text"));
    }
}

#[test]
fn a_restore_says_if_it_has_dropped_an_index_in_vain() {
    let node = Node(Cluster::start_steady(1, &["--retention-s=1h"]));
    let create_large = |name: &str| {
        node.ask(&format!("ft.create {name} prefix 1 {} schema t tag", "k".repeat(63_000)))
    };
    assert_eq!(create_large("books"), "OK");
    node.ask("flushall");
    node.ask("ft.create books schema year numeric");
    // These leave no room for a further large definition.
    for number in 0..16 {
        assert_eq!(create_large(&number.to_string()), "OK");
    }
    let outcome = run(&node.0, &["restore", "--last-flush", "--replace", "--yes"], "");
    expect(outcome, 1, &["FT.CREATE books schema year numeric", "the former index is dropped"]);
}

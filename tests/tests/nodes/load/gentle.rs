//! The tools beside a source that is nearly full, is busy, or hides commands.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Instant;

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::info::connect;
use redis::pipe;

use super::Node;
use super::follow::{Tool, wait_for};
use super::hosted::{FREE_BYTES, Hosted};

/// Runs commands for each number below `count`. `#` stands for the number, and `@` for 1 KB.
fn fill(node: &Node, count: usize, lines: &[&str]) {
    let mut all = pipe();
    for (number, line) in (0..count).flat_map(|at| lines.iter().map(move |line| (at, line))) {
        let line = line.replace('#', &number.to_string()).replace('@', &"x".repeat(1_000));
        let words: Vec<_> = line.split(' ').collect();
        all.cmd(words[0]).arg(&words[1..]);
    }
    all.exec(&mut connect(&node.0.url(0)).unwrap()).unwrap();
}

/// A node whose requests and replies have at most 1 MB.
fn small_node() -> Node {
    let node = Node(Cluster::start(1, &["--max-result-bytes=1048576"]));
    wait_for(&node, "dbsize", "0");
    node
}

#[test]
fn no_tool_opens_more_replies_than_its_source_has_room_for() {
    for (hidden, protocol) in [(&[][..], None), (&["MEMORY", "WATCH"][..], Some("-3"))] {
        let source = Hosted::start(hidden);
        let node = small_node();
        fill(&source.node, 30, &["SET page:# @@@@@@@@@@"]);
        fill(&source.node, 220, &["APPEND text #@", "RPUSH li}st #@@@@@", "SADD set #@"]);
        fill(&source.node, 220, &["HSET hash # @", "ZADD zset #.1 #@", "XADD stream 1-# f @"]);
        fill(&source.node, 1, &["XGROUP CREATE stream g 0", "PEXPIREAT set 4000000000000"]);
        fill(&source.node, 2, &["XREADGROUP GROUP g c# COUNT 9 STREAMS stream >"]);
        fill(&source.node, 2, &["XDEL stream 1-#", "HPEXPIREAT hash 4000000000000 FIELDS 1 #"]);
        let follower = Tool::start(&node, &["follow", &source.address]);
        follower.says("it has no PSUBSCRIBE");
        follower.says("has scanned");
        assert_eq!(node.ask("dbsize"), "37", "only the checkpoint comes on top");
        Tool::start(&node, &["compare", &source.address]).ends(true, "Keys: 36.");

        let backup = node.write("backup", b"");
        let loaded = Node::start();
        let mut save = Command::new(binary());
        save.args(["cli", "-p", source.address.trim_start_matches("127.0.0.1:")]).args(protocol);
        let saved = save.arg("--save").arg(&backup).output().unwrap();
        assert!(saved.status.success(), "{saved:?}");
        loaded.load(&backup, true, "Keys: 36.");
        // Without the filter, values are read whole.
        for copy in [&node, &loaded] {
            Tool::start(copy, &["compare", &source.node.0.url(0)]).ends(true, "Keys: 36.");
        }
        let max_open = source.filter().max_open;
        assert!(max_open < FREE_BYTES / 2, "{max_open} bytes without {hidden:?}");
    }
}

#[test]
fn a_key_that_changes_between_its_chunks_is_copied_later() {
    for hidden in [&[][..], &["WATCH"]] {
        let source = Hosted::start(hidden);
        let node = Node::start();
        fill(&source.node, 101, &["RPUSH list #@"]);
        source.filter().race = Some(("LRANGE", "LMOVE list list LEFT RIGHT"));
        let follower = Tool::start(&node, &["follow", &source.address]);
        follower.says("\"list\" in keyspace 0 changed while it was read");
        Tool::start(&node, &["compare", &source.address]).ends(false, "changes faster");
        assert_eq!(node.ask("exists list"), "0");
        source.filter().race = None;
        wait_for(&node, "llen list", "101");
        assert_eq!(node.ask("lrange list 0 -1"), source.node.ask("lrange list 0 -1"));
        until("no key counts as uncopied", || {
            (!node.ask("get driftless:follow").contains("list")).then_some(())
        });
    }
}

#[test]
fn a_key_that_keeps_changing_is_read_whole_if_the_source_has_room() {
    let source = Hosted::start(&[]);
    let node = Node::start();
    fill(&source.node, 71, &["RPUSH list #@"]);
    source.filter().race = Some(("LRANGE", "LMOVE list list LEFT RIGHT"));
    let follower = Tool::start(&node, &["follow", &source.address]);
    follower.says("changed while it was read");
    wait_for(&node, "llen list", "71");
}

#[test]
fn a_cutover_without_the_source_fails_if_a_key_was_never_copied() {
    let source = Hosted::start(&[]);
    let node = Node::start();
    fill(&source.node, 150, &["RPUSH list #@"]);
    source.filter().race = Some(("LRANGE", "LMOVE list list LEFT RIGHT"));
    let follow = ["follow", &source.address];
    let finish = ["follow", "--finish"];
    for _ in 0..2 {
        Tool::start(&node, &follow).says("has scanned");
        Tool::start(&node, &finish).ends(false, "never copied, first \"list\" in keyspace 0");
        assert!(node.ask("set own 1").contains("READONLY"));
    }
    source.node.ask("del list");
    Tool::start(&node, &follow).says("has scanned");
    Tool::start(&node, &finish).ends(true, "is finished");
}

#[test]
fn only_an_eviction_that_is_not_yet_repaired_excuses_a_deletion() {
    let source = Hosted::start(&[]);
    let node = Node::start();
    let finish = ["follow", &source.address, "--finish"];
    fill(&source.node, 10, &["SET job:# 1"]);
    Tool::start(&node, &finish[..2]).says("has scanned");
    source.filter().before_passes = [("DEL job:0", 1), ("DEL job:1", 0)].into();
    Tool::start(&node, &finish).ends(false, "it still takes writes");
    source.filter().before_passes = [("DEL job:2", 0), ("DEL job:3", 1)].into();
    Tool::start(&node, &finish).ends(true, "left the source between the comparisons: 1.");
}

#[cfg(target_os = "linux")]
#[test]
fn short_elements_take_little_memory_in_the_tool() {
    let source = Hosted::start(&["MEMORY"]);
    let node = Node::start();
    source.filter().free_bytes = 64 << 20;
    // The list is never written, so only the read counts.
    source.filter().race = Some(("MULTI", "RPUSH list 7"));
    let peak = |says| {
        let follower = Tool::start(&node, &["follow", &source.address]);
        follower.says(says);
        follower.peak_bytes()
    };
    let idle = peak("has scanned");
    fill(&source.node, 600, &[&format!("RPUSH list{}", " 7".repeat(1_000))]);
    let each = peak("changed while it was read").saturating_sub(idle) / 600_000;
    assert!(each < size_of::<Vec<u8>>(), "{each} bytes for each element");
}

#[test]
fn a_source_with_a_short_info_is_compared_and_cut_over() {
    let source = Hosted::start(&[]);
    let node = small_node();
    let compare = ["compare", &source.address];
    let finish = ["follow", &source.address, "--finish"];
    source.node.ask("-n 3 set hidden 1");
    Tool::start(&node, &compare).ends(false, "keyspace 3, \"hidden\": only the source has it");
    Tool::start(&node, &finish[..2]).says("has scanned");
    fill(&source.node, 110, &["RPUSH late #@@@@@@@@@@"]);
    source.filter().race = Some(("SCAN", "INCR writes"));
    Tool::start(&node, &finish).ends(false, "it still takes writes");
    assert!(node.ask("set own 1").contains("READONLY"));
    assert_eq!(node.ask("llen late"), "110");

    source.node.ask("del late");
    source.filter().race = None;
    source.filter().evicts = true;
    let cutover = Tool::start(&node, &finish);
    cutover.says("evicts keys, so it is read more slowly");
    cutover.ends(true, "Keys that the source evicted during the migration");
    Tool::start(&node, &compare).ends(true, "Keys: 2. Keys that the source evicted meanwhile");
}

#[test]
fn a_busy_key_is_copied_at_a_bounded_rate() {
    let source = Node::start();
    let node = Node::start();
    source.ask("config set notify-keyspace-events EA");
    let follower = Tool::start(&node, &["follow", &source.0.url(0)]);
    follower.says("has scanned");
    let begun = Instant::now();
    let half_a_megabyte = "@".repeat(500);
    fill(&source, 1, &[&format!("HSET busy field {half_a_megabyte}")]);
    let mut seen = BTreeSet::new();
    for round in 0..20 {
        fill(&source, 1, &["HINCRBY busy count 1", &format!("SET mark:{round} 1")]);
        wait_for(&node, &format!("get mark:{round}"), "1");
        seen.extend(node.ask("hget busy count").parse::<u64>());
    }
    let allowed = 2 + begun.elapsed().as_millis() as usize / 500;
    assert!(seen.len() <= allowed, "{seen:?} are more than {allowed} copies");
    wait_for(&node, "hget busy count", "20");
}

#[test]
fn the_cutover_deletes_what_an_interrupted_copy_has_left() {
    let source = Hosted::start(&[]);
    let node = Node::start();
    Tool::start(&node, &["follow", &source.address]).says("has scanned");
    fill(&node, 1, &["REPLCONF import 1", "SELECT 2", "RPUSH driftless:follow:part:{7} @"]);
    Tool::start(&node, &["follow", "--finish"]).ends(true, "");
    assert_eq!(node.ask("-n 2 dbsize"), "0");
}

#[test]
fn a_backup_reads_a_busy_key_whole_even_if_the_source_has_no_room() {
    let source = Hosted::start(&[]);
    let node = Node::start();
    fill(&source.node, 1_500, &["RPUSH list #@"]);
    source.filter().race = Some(("LRANGE", "LMOVE list list LEFT RIGHT"));
    let file = node.write("busy.resp", b"");
    let (_, port) = source.address.rsplit_once(':').unwrap();
    let saved = Command::new(binary()).args(["cli", "-p", port, "--save"]).arg(&file).output();
    let saved = saved.unwrap();
    let said = String::from_utf8_lossy(&saved.stderr);
    assert!(saved.status.success() && said.contains("so it is read whole"), "{said}");
    let port = node.0.address(0).port().to_string();
    let loaded = Command::new(binary()).args(["cli", "-p", &port, "--load"]).arg(&file).output();
    assert!(loaded.unwrap().status.success());
    assert_eq!(node.ask("llen list"), "1500");
}

//! Aliases, altered indexes and GEO fields in backups, restores and migrations.

use std::fs;
use std::io::Write as _;
use std::process::Command;

use driftless_tests::cluster::{Cluster, binary};

use super::follow::{Primary, Tool, wait_for};
use super::hosted::Hosted;
use super::json::snapshot;
use super::{Node, arrays, file};
use crate::restore::{expect, run};

/// It needs the alias, the added field, and the points of that.
const QUERY: &str = "ft.search live @at:[13.4\t52.5\t5\tkm] nocontent";
const FOUND: &str = "1 shop:1";

fn fill(node: &Node) {
    for line in [
        "ft.create old prefix 1 gone: schema kind tag",
        "ft.create shops prefix 1 shop: schema kind tag",
        "ft.aliasadd live old",
        "ft.aliasupdate live shops",
        "ft.alter live schema add at geo",
    ] {
        assert_eq!(node.ask(line), "OK", "{line}");
    }
    node.ask("hset shop:1 at 13.41,52.51");
    node.ask("hset shop:2 at 2.35,48.85");
}

/// The index behind a name.
fn behind(node: &Node, name: &str) -> String {
    let info = node.ask(&format!("ft.info {name}"));
    info.strip_prefix("index_name ").and_then(|it| it.split(' ').next()).unwrap_or("none").into()
}

#[test]
fn backups_and_exports_have_them_in_each_format() {
    let mut source = Node(Cluster::start_steady(1, &["--partitions=4"]));
    let target = Node::start();
    fill(&source);
    let paths = ["saved.resp", "saved.rdb", "exported.rdb"].map(|name| target.write(name, b""));
    for path in &paths[..2] {
        assert!(source.cli(&["--save", &path.to_string_lossy()]).1);
    }
    source.0.stop(0);
    let mut export = Command::new(binary());
    export.arg("export").arg(source.0.data_dir(0)).arg("--output").arg(&paths[2]);
    assert!(export.output().expect("it runs").status.success());

    for path in &paths {
        target.ask("flushall");
        for _ in 0..2 {
            let (said, is_loaded) = target.cli(&["--load", &path.to_string_lossy()]);
            assert!(is_loaded && !said.contains("Warning"), "{said}");
            assert_eq!(target.ask(QUERY), FOUND);
        }
        target.ask("flushall");
        target.ask("ft.create other schema n numeric");
        target.ask("ft.aliasadd live other");
        target.load(path, false, "the server has its alias \"live\" for another index");
        assert_eq!(target.ask("dbsize"), "0");
        let (said, is_loaded) = target.cli(&["--load", &path.to_string_lossy(), "--keys-only"]);
        assert!(is_loaded && said.contains("\"live\" stays with the index \"other\""), "{said}");
    }
}

#[test]
fn an_undone_flush_brings_back_the_aliases_that_are_missing() {
    let node = Node(Cluster::start_steady(1, &["--partitions=4", "--retention-s=1h"]));
    let words = ["restore", "--last-flush", "--yes", "--again"];
    let undo = |flags: &[&str]| run(&node.0, &[&words, flags].concat(), "");
    fill(&node);
    node.ask("flushall");
    expect(undo(&[]), 0, &["the index \"shops\" is restored"]);
    assert_eq!(node.ask(QUERY), FOUND);

    node.ask("ft.aliasdel live");
    expect(undo(&[]), 0, &["the index \"shops\" exists, and is to get its aliases back"]);
    assert_eq!(node.ask(QUERY), FOUND);

    node.ask("ft.aliasupdate live old");
    expect(undo(&[]), 0, &["the alias \"live\" is skipped: it belongs to the index \"old\""]);
    assert_eq!(behind(&node, "live"), "old");

    // An index that is replaced keeps the aliases that it has got meanwhile.
    node.ask("ft.aliasadd later shops");
    node.ask("ft.alter shops schema add n numeric");
    expect(undo(&["--replace"]), 0, &["the alias \"live\" is to be taken from the index \"old\""]);
    assert_eq!(node.ask(QUERY), FOUND);
    assert_eq!(behind(&node, "later"), "shops");
}

/// What Redis propagates. It names an index as its client has.
const STREAM: &[&str] = &[
    "SELECT 0",
    "FT._CREATEIFNX old PREFIX 1 gone: SCHEMA kind TAG",
    "FT._CREATEIFNX dropped SCHEMA kind TAG",
    "FT._CREATEIFNX shops PREFIX 1 shop: SCHEMA kind TAG",
    "FT._ALIASADDIFNX live old",
    "FT._ALIASADDIFNX doomed dropped",
    "FT._ALIASADDIFNX brief old",
    "FT.ALIASUPDATE live shops",
    "FT._DROPINDEXIFX doomed _FORCEKEEPDOCS",
    "FT._ALIASDELIFX brief",
    "FT._ALTERIFNX live SCHEMA ADD at GEO",
    "HSET shop:1 at 13.41,52.51",
];

fn check_stream(node: &Node) {
    wait_for(node, QUERY, FOUND);
    assert_eq!(
        ["doomed", "dropped", "brief", "old"].map(|it| behind(node, it)),
        ["none", "none", "none", "old"]
    );
}

#[test]
fn an_aof_leaves_the_aliases_of_its_end() {
    let node = Node::start();
    node.load(&node.write("appendonly.aof", &arrays(STREAM)), true, "");
    check_stream(&node);
}

#[test]
fn a_follower_takes_them_from_the_snapshot_and_the_stream() {
    let primary = Primary::start();
    let node = Node::start();
    let _follower = Tool::start(&node, &["follow", "--skip-index=*", &primary.address]);
    let sample = fs::read(file("search-2.10.rdb")).expect("it is there");
    let mut link = primary.serve("PSYNC ? -1", &[&snapshot(&sample), &arrays(STREAM)]);
    check_stream(&node);
    assert_eq!(behind(&node, "other"), "alias");

    // An alias that moves to a skipped index must not stay with its former one.
    let moved = arrays(&["FT.ALIASUPDATE live german", "SET done 1"]);
    link.write_all(&moved).expect("the follower reads");
    wait_for(&node, "get done", "1");
    assert_eq!(behind(&node, "live"), "none");
}

#[test]
fn a_follower_drops_through_an_alias_and_a_repeated_drop_stays_with_its_index() {
    let primary = Primary::start();
    let node = Node::start();
    let follow = ["follow", &primary.address];
    let before = arrays(&[
        "SELECT 0",
        "FT._CREATEIFNX books PREFIX 1 old: SCHEMA n NUMERIC",
        "FT._CREATEIFNX next PREFIX 1 new: SCHEMA n NUMERIC",
        "FT._ALIASADDIFNX books next",
        "HSET old:1 n 1",
        "HSET new:1 n 1",
        "MULTI",
    ]);
    // Until the transaction ends, the checkpoint stays before this command.
    let removal = arrays(&["FT._DROPINDEXIFX books DD"]);
    let follower = Tool::start(&node, &follow);
    let sample = super::follow::snapshot("valkey-9.1.rdb");
    let _link = primary.serve("PSYNC ? -1", &[&sample, &before, &removal]);
    wait_for(&node, "ft.search books * nocontent", "1 new:1");
    wait_for(&node, "exists old:1", "0");
    drop(follower);

    let _follower = Tool::start(&node, &follow);
    let request = format!("PSYNC one {}", before.len() + 1);
    let rest = arrays(&["SET repeated 1", "EXEC"]);
    let mut link = primary.serve(&request, &[b"+CONTINUE two\r\n", &removal, &rest]);
    wait_for(&node, "get repeated", "1");
    assert_eq!(node.ask("ft.search books * nocontent"), "1 new:1");

    link.write_all(&removal).expect("the follower reads");
    wait_for(&node, "ft._list", "");
    assert_eq!(node.ask("exists new:1"), "0");
}

#[test]
fn a_scan_mirrors_them_and_compare_finds_their_differences() {
    let source = Hosted::start(&[]);
    let node = Node::start();
    let compare = || Tool::start(&node, &["compare", &source.address]);
    fill(&source.node);
    node.ask("ft.create old prefix 1 gone: schema kind tag");
    node.ask("ft.create shops prefix 1 shop: schema kind tag");
    node.ask("ft.aliasadd live old");
    node.ask("ft.aliasadd surplus shops");
    compare().ends(false, "the index \"old\": the aliases differ");

    let follower = Tool::start(&node, &["follow", &source.address]);
    follower.says("has scanned");
    assert_eq!(node.ask(QUERY), FOUND);
    assert_eq!(behind(&node, "surplus"), "none");
    compare().ends(true, "Both sides are equal");
}

#[test]
fn a_scan_keeps_the_aliases_of_the_target_unless_the_source_lists_its_own() {
    let source = Hosted::start(&[]);
    let node = Node::start();
    let compare = || Tool::start(&node, &["compare", &source.address]);
    source.filter().replies = vec![
        ("FT._LIST", arrays(&["books"])),
        ("FT.INFO books", super::indexes::info_of_redis("GEO")),
    ];
    node.ask("ft.create books prefix 1 book: schema shelf tag");
    node.ask("ft.aliasadd live books");
    let follower = Tool::start(&node, &["follow", &source.address]);
    follower.says("has scanned");
    assert!(node.ask("ft.info live").ends_with("shelf GEO"));
    compare().ends(true, "Both sides are equal");

    source.filter().replies.push(("FT.ALIASLIST books", arrays(&["live next"])));
    compare().ends(false, "the index \"books\": the aliases differ");
    source.filter().replies.pop();
    source.filter().replies.push(("FT.ALIASLIST books", arrays(&["live"])));
    compare().ends(true, "Both sides are equal");
}

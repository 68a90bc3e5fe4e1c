//! Undoing a flush with default settings: the files that stay, and `restore --last-flush`.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;

use driftless::system::clock;
use driftless_core::WallTime;
use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::http::{get, request};
use driftless_tests::ring;
use redis::{Commands as _, cmd, pipe};

use crate::load::relay::relay;
use crate::restore::{client, expect, run};

/// Small segments, which snapshots soon replace.
const SMALL: [&str; 2] = ["--max-disk=12mb", "--fsync=never"];

fn undo(cluster: &Cluster, flags: &[&str]) -> (i32, String) {
    run(cluster, &[&["restore", "--last-flush", "--yes"], flags].concat(), "")
}

/// Sends commands in one pipeline.
fn send(cluster: &Cluster, commands: &str) {
    send_to(cluster, 0, commands);
}

fn send_to(cluster: &Cluster, at: usize, commands: &str) {
    let mut all = pipe();
    for words in commands.split("; ").map(|it| it.split(' ').collect::<Vec<_>>()) {
        all.cmd(words[0]).arg(&words[1..]);
    }
    all.exec(&mut client(cluster, at)).unwrap();
}

/// Overwrites a key until each node has removed this segment.
fn compact(cluster: &Cluster, segment: u64) {
    let has_removed = |at| {
        let exists = |it| cluster.data_dir(at).join(format!("engine-0/segment-{it}.log")).exists();
        !(1..=segment).any(exists)
    };
    let mut client = client(cluster, 0);
    until("the logs are compacted", || {
        // The disk may be full for a moment.
        _ = client.set::<_, _, ()>("filler", vec![7_u8; 256 << 10]);
        cluster.running().into_iter().all(has_removed).then_some(())
    });
}

fn retained(cluster: &Cluster, segment: u64) -> PathBuf {
    cluster.data_dir(0).join(format!("engine-0/retained/segment-{segment}.log"))
}

fn restart(cluster: &mut Cluster, flags: &[&str]) {
    cluster.stop(0);
    cluster.set_arguments(0, &[&SMALL, flags].concat());
    cluster.restart(0);
    client(cluster, 0);
}

fn history_from(cluster: &Cluster) -> WallTime {
    WallTime(get(cluster.http_address(0), "/status").json()["history_from_ms"].as_u64().unwrap())
}

#[test]
fn no_write_that_raced_a_flush_stays_missing() {
    for partitions in ["--partitions=1", "--partitions=16"] {
        let cluster = Cluster::start_steady(3, &[partitions]);
        let stop = AtomicBool::new(false);
        let count = AtomicU64::new(0);
        let write = |writer: usize| {
            let mut client = client(&cluster, writer % 3);
            while !stop.load(Ordering::SeqCst) {
                let key = count.fetch_add(2, Ordering::SeqCst);
                let mut pair = pipe();
                // Transactions may share their batch with the flush.
                if writer.is_multiple_of(2) {
                    pair.atomic();
                }
                pair.set(key, 1).set(key + 1, 1).exec(&mut client).unwrap();
            }
        };
        let mut client = client(&cluster, 1);
        let flushed = thread::scope(|scope| {
            for writer in 0..12 {
                scope.spawn(move || write(writer));
            }
            until("clients write", || (count.load(Ordering::SeqCst) > 200).then_some(()));
            let flushed = cmd("FLUSHALL").exec(&mut client);
            stop.store(true, Ordering::SeqCst);
            flushed
        });
        flushed.unwrap();
        expect(undo(&cluster, &[]), 0, &["keys were flushed at", "keys are restored"]);
        assert_eq!(cmd("DBSIZE").query(&mut client), Ok(count.into_inner()), "{partitions}");
    }
}

/// The lines of `status` on flushes: for each, whether it is undone.
fn undone(cluster: &Cluster) -> Vec<bool> {
    let said = run(cluster, &["status"], "").1;
    let is_flush = |line: &&str| line.starts_with("FLUSH") || line.starts_with("keys were flushed");
    said.lines().filter(is_flush).map(|line| line.contains("; undone at 2")).collect()
}

#[test]
fn an_undo_is_repeated_only_on_request() {
    let cluster = Cluster::start_steady(1, &[]);
    send(&cluster, "MSET a 1 b 2; FT.CREATE books SCHEMA title TEXT; FLUSHALL");
    expect(undo(&cluster, &["--pattern=a"]), 0, &["1 of 1 keys"]);
    expect(undo(&cluster, &["--prefix=old:"]), 0, &["2 of 2 keys"]);
    expect(run(&cluster, &["restore", "--last-flush", "--dry-run"], ""), 0, &["dry run"]);
    assert_eq!(undone(&cluster), [false], "none of these has brought all keys back");
    expect(undo(&cluster, &[]), 0, &["1 of 1 keys"]);
    assert_eq!(undone(&cluster), [true]);
    expect(undo(&cluster, &[]), 0, &["nothing to restore"]);

    let refusal = ["nothing was changed: this flush was undone at 2", "--again"];
    send(&cluster, "FT.DROPINDEX books");
    expect(undo(&cluster, &[]), 1, &refusal);
    send(&cluster, "DEL a");
    for flags in [&[][..], &["-n0"], &["--pattern=a"], &["--replace"]] {
        expect(undo(&cluster, flags), 1, &refusal);
    }
    let sent = get(cluster.http_address(0), "/status").json()["flushes"][0]["at_ms"].to_string();
    expect(run(&cluster, &["restore", "--until", &sent, "--yes"], ""), 1, &refusal);
    expect(run(&cluster, &["restore", "--last-flush", "--dry-run"], ""), 0, &["needs --again"]);
    assert_eq!(client(&cluster, 0).exists("a"), Ok(false));
    expect(undo(&cluster, &["--prefix=older:"]), 0, &["2 of 2 keys"]);
    expect(undo(&cluster, &["--again"]), 0, &["1 of 1 keys"]);

    send(&cluster, "FLUSHALL");
    assert_eq!(undone(&cluster), [true, false]);
    expect(undo(&cluster, &[]), 0, &["6 of 6 keys"]);
}

#[test]
fn an_undo_leaves_out_the_keyspaces_that_are_back() {
    let cluster = Cluster::start_steady(1, &[]);
    send(&cluster, "SET a 1; SELECT 1; SET b 1; FLUSHALL");
    expect(undo(&cluster, &["-n0"]), 0, &["1 of 1 keys"]);
    assert_eq!(undone(&cluster), [false]);
    send(&cluster, "DEL a");
    expect(undo(&cluster, &[]), 0, &["Keyspace 0 is left out", "1/\"b\"", "1 of 1 keys"]);
    assert_eq!(client(&cluster, 0).exists("a"), Ok(false));
    assert_eq!(undone(&cluster), [true]);
}

#[test]
fn the_record_of_an_undo_outlasts_crashes_and_the_node_that_got_the_flush() {
    let mut cluster = Cluster::start(3, &["--patience-ms=30s"]);
    send_to(&cluster, 2, "MSET a 1 b 2; FLUSHALL");
    (0..3).for_each(|at| cluster.await_caught_up(at));
    // This node misses the undo.
    cluster.kill(0);
    let port = cluster.address(2).port().to_string();
    let words = ["restore", "--last-flush", "--yes", "-p", &port];
    let output = Command::new(binary()).args(words).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    (1..3).for_each(|at| cluster.kill(at));
    (0..2).for_each(|at| cluster.restart(at));
    until("a key is deleted", || client(&cluster, 0).del::<_, ()>("a").ok());
    until("the flush is shown as undone", || (undone(&cluster) == [true]).then_some(()));
    expect(undo(&cluster, &[]), 1, &["this flush was undone at"]);
}

#[test]
fn only_an_administrator_records_an_undo() {
    let cluster = Cluster::start_steady(1, &[]);
    send(&cluster, "ACL SETUSER ann on >a ~* +@all -@admin");
    let record = format!(r#"{{"at_ms":{0},"logged_ms":{0},"restored":1}}"#, u64::MAX);
    let post = |login| {
        let headers = [("authorization", login), ("content-type", "application/json")];
        request(cluster.http_address(0), "POST", "/undos", &headers, record.as_bytes()).status
    };
    assert_eq!([post("Bearer ann:a"), post("Bearer default:")], [403, 200]);
    let undos = &get(cluster.http_address(0), "/status").json()["undos"];
    assert_eq!(undos.as_array().map(Vec::len), Some(1), "{undos}");
    assert!(undos[0]["at_ms"].as_u64().unwrap() <= clock::wall().0, "{undos}");
}

#[test]
fn restored_keys_share_their_syncs_under_a_small_maxmemory() {
    const KEYS: u64 = 3_000;
    for partitions in ["--partitions=1", "--partitions=4"] {
        let cluster = Cluster::start_steady(1, &["--maxmemory=32mb", partitions]);
        let pairs: Vec<_> = (0..KEYS).map(|number| (number, "value")).collect();
        cmd("MSET").arg(pairs).exec(&mut client(&cluster, 0)).unwrap();
        send(&cluster, "FLUSHALL");
        let syncs = || -> u64 {
            let stats = get(cluster.http_address(0), "/stats").json();
            let counts = stats["latency"]["fsync"].as_array().unwrap();
            counts.iter().map(|count| count.as_u64().unwrap()).sum()
        };
        let before = syncs();
        expect(undo(&cluster, &[]), 0, &["3000 of 3000 keys"]);
        let needed = syncs() - before;
        assert!((1..KEYS / 20).contains(&needed), "{needed} syncs with {partitions}");
    }
}

#[test]
fn the_progress_of_an_undo_moves_with_each_transaction() {
    let cluster = Cluster::start_steady(1, &["--maxmemory=32mb"]);
    let pairs: Vec<_> = (0..1_001).map(|number| (number, "value")).collect();
    cmd("MSET").arg(pairs).exec(&mut client(&cluster, 0)).unwrap();
    send(&cluster, "FLUSHALL");
    // The reply for the last key waits until the command has shown its progress.
    let is_shown = Arc::new(OnceLock::new());
    let awaited = Arc::clone(&is_shown);
    let restores = AtomicU64::new(0);
    let port = relay(cluster.address(0), move |name, reply| {
        if name == b"RESTORE" && restores.fetch_add(1, Ordering::SeqCst) == 1_000 {
            awaited.wait();
        }
        Some(reply)
    });
    let mut undo = Command::new(binary());
    undo.args(["restore", "--last-flush", "--yes", "-p", &port.to_string()]);
    undo.arg(format!("--http-port={}", cluster.http_address(0).port()));
    let mut undo = undo.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(undo.stderr.take().unwrap()).lines().map(Result::unwrap);
    let is_held = |line: &String| line.contains("restoring") && line.contains("for the cluster");
    let has_moved = |line: &String| !line.starts_with("Progress: restoring, 0 B of ");
    // On a slow machine, the first transaction may outlast a few lines.
    let shown = lines.by_ref().filter(is_held).take(2).find(has_moved);
    is_shown.set(()).unwrap();
    let rest: Vec<_> = lines.collect();
    assert!(undo.wait().unwrap().success(), "{rest:?}");
    assert!(shown.is_some_and(|line| line.contains(" KiB of ")), "{rest:?}");
    assert_eq!(cmd("DBSIZE").query(&mut client(&cluster, 0)), Ok(1_001));
}

#[test]
fn a_refused_key_does_not_keep_others_from_coming_back() {
    let cluster = Cluster::start_steady(1, &[]);
    send(&cluster, "MSET a 1 b 2 secret 3; FLUSHALL; SET b 4");
    send(&cluster, "ACL SETUSER ann on >a +@all %R~* ~a ~b");
    let said = ["1 of 2 keys are restored", "0/\"secret\" (NOPERM"];
    expect(undo(&cluster, &["--user=ann", "--password=a"]), 1, &said);
    assert_eq!(client(&cluster, 0).mget(&["a", "b"]), Ok(vec![1, 4]));
    assert_eq!(undone(&cluster), [false]);
    expect(undo(&cluster, &[]), 0, &["1 of 1 keys"]);
}

#[test]
fn an_undo_names_an_earlier_flush_that_it_leaves() {
    let cluster = Cluster::start_steady(1, &[]);
    send(&cluster, "MSET a 1 b 2; FLUSHALL");
    let first = clock::wall();
    until("the next flush has a later time", || (clock::wall() > first).then_some(()));
    send(&cluster, "SET c 3; FLUSHDB");
    expect(undo(&cluster, &[]), 0, &["An earlier flush is not undone", "1 of 1 keys"]);
}

#[test]
fn an_undo_does_not_name_an_earlier_flush_that_is_undone() {
    let cluster = Cluster::start_steady(1, &[]);
    send(&cluster, "MSET a 1 b 2; FLUSHALL");
    expect(undo(&cluster, &[]), 0, &["2 of 2 keys"]);
    send(&cluster, "FLUSHDB; SET a 3");
    let outcome = undo(&cluster, &[]);
    assert!(!outcome.1.contains("An earlier flush"), "{}", outcome.1);
    expect(outcome, 0, &["pass --replace", "1 of 1 keys"]);
}

#[test]
fn a_flush_is_undone_after_crashes_compaction_and_a_failover() {
    let mut cluster = Cluster::start(3, &[&SMALL[..], &["--partitions=2"]].concat());
    send(&cluster, "MSET a 1 b 2");
    compact(&cluster, 1);
    until("there is room", || client(&cluster, 0).set::<_, _, ()>("c", 3).ok());
    cmd("FLUSHALL").exec(&mut client(&cluster, 2)).unwrap();
    let listing = get(cluster.http_address(0), "/files").json();
    let number =
        |name: &str| name.strip_prefix("segment-")?.strip_suffix(".log")?.parse::<u64>().ok();
    let files = listing["files"].as_array().unwrap().iter();
    let last = files.filter_map(|it| number(it["name"].as_str()?)).max().unwrap();
    for segment in [last, last + 3] {
        (0..3).for_each(|at| cluster.kill(at));
        (0..3).for_each(|at| cluster.restart(at));
        compact(&cluster, segment);
    }
    assert!(!retained(&cluster, last + 3).exists(), "later files are not kept");
    // Only this node has recorded the client of the flush.
    cluster.kill(2);
    expect(undo(&cluster, &[]), 0, &["node 3 are left out", "3 of 3 keys are restored"]);
    assert_eq!(client(&cluster, 0).mget(&["a", "b", "c"]), Ok(vec![1, 2, 3]));
}

#[test]
fn a_restore_warns_of_a_node_that_gossip_does_not_know() {
    let mut cluster = Cluster::start(3, &[]);
    ring::settled(&cluster, 0);
    send(&cluster, "MSET a 1 b 2; FLUSHALL");
    (0..3).for_each(|at| cluster.await_caught_up(at));
    (0..3).for_each(|at| cluster.kill(at));
    (0..2).for_each(|at| cluster.restart(at));
    client(&cluster, 0);
    until("only node 3 is unheard", || {
        let status = get(cluster.http_address(0), "/status").json();
        (status["unheard_nodes"] == serde_json::json!([3])).then_some(())
    });
    let said = run(&cluster, &["status"], "").1;
    assert!(said.contains("node 3 is a member, but has not been heard"), "{said}");
    assert!(said.contains("3 nodes, ") && said.contains("ring remove 3"), "{said}");
    expect(undo(&cluster, &[]), 0, &["node 3 are left out", "2 of 2 keys are restored"]);
}

#[test]
fn status_shows_a_flush_whose_node_is_down() {
    let mut cluster = Cluster::start(3, &[]);
    client(&cluster, 0);
    send_to(&cluster, 2, "MSET a 1 b 2; FLUSHALL");
    let status = |cluster: &Cluster| run(cluster, &["status"], "").1;
    let said = until("the flush is listed", || {
        Some(status(&cluster)).filter(|it| it.contains("FLUSHALL"))
    });
    assert!(!said.contains("keys were flushed at"), "{said}");
    cluster.kill(2);
    until("the flush is noted", || {
        status(&cluster).contains("keys were flushed at 2").then_some(())
    });
}

#[test]
fn a_flush_is_undone_after_a_resharding_and_a_change_of_engines() {
    let mut cluster = Cluster::start_steady(1, &[&SMALL[..], &["--partitions=2"]].concat());
    send(&cluster, "MSET a 1 b 2; FLUSHALL");
    ring::change(&cluster, &["set", "partitions", "3"]);
    compact(&cluster, 1);
    restart(&mut cluster, &["--engines=2"]);
    expect(undo(&cluster, &[]), 0, &["2 of 2 keys are restored"]);
    assert!(run(&cluster, &["status"], "").1.contains("FLUSHALL at "), "it outlasts a restart");
}

#[test]
fn the_history_and_its_reach_outlast_a_change_of_engines() {
    let mut cluster = Cluster::start(1, &["--retention-s=1h", "--partitions=2"]);
    send(&cluster, "MSET a 1 b 2");
    let time = crate::until::mark().0.to_string();
    let from = history_from(&cluster);
    send(&cluster, "DEL a b");
    // This deletes the old partitions, so that no new log takes their entries over.
    ring::change(&cluster, &["set", "partitions", "3"]);
    restart(&mut cluster, &["--engines=2"]);
    assert_eq!(history_from(&cluster), from);
    expect(run(&cluster, &["restore", "--yes", "--until", &time], ""), 0, &["2 of 2 keys"]);
}

#[test]
fn flushed_keys_stay_for_the_longer_retention_unless_it_is_turned_off() {
    let mut cluster = Cluster::start(1, &SMALL);
    send(&cluster, "SET a 1; FLUSHALL");
    let flushed = clock::wall();
    assert!(history_from(&cluster) < flushed);
    compact(&cluster, 2);
    assert!(history_from(&cluster) > flushed, "the files of the flush end with a gap");
    until("a second passes", || (clock::wall() > flushed.shifted(1_100)).then_some(()));
    restart(&mut cluster, &["--flush-retention-s=1", "--retention-s=1h"]);
    expect(undo(&cluster, &[]), 0, &["1 of 1 keys"]);
    restart(&mut cluster, &["--retention-s=1"]);
    until("its files go", || (!retained(&cluster, 1).exists()).then_some(()));

    let mut cluster = Cluster::start_steady(1, &["--retention-s=0"]);
    restart(&mut cluster, &[]);
    send(&cluster, "SET a 1; FLUSHALL");
    compact(&cluster, 2);
    assert!(!cluster.data_dir(0).join("engine-0/retained").exists());
    expect(undo(&cluster, &[]), 1, &["out of reach"]);
}

#[test]
fn flushed_keys_give_way_to_new_ones() {
    let cluster = Cluster::start(1, &SMALL);
    let mut client = client(&cluster, 0);
    // The first file to go may be a snapshot, which can make room enough for a while.
    until("the oldest segment goes early", || {
        _ = client.set::<_, _, ()>("filler", vec![7_u8; 512 << 10]);
        _ = cmd("FLUSHALL").exec(&mut client);
        cluster.log(0).find("retains less than flush-retention-s")?;
        fs::metadata(retained(&cluster, 1)).err()
    });
    until("there is room", || client.set::<_, _, ()>("a", 1).ok());
}

#[test]
fn an_undo_keeps_to_the_flushed_keyspace_and_can_rename() {
    let cluster = Cluster::start_steady(1, &["--eventual=3"]);
    expect(undo(&cluster, &[]), 1, &["no such flush"]);
    // Cluster clients repeat a flush at each primary.
    send(&cluster, "RPUSH jobs 1 2; FLUSHDB; RPUSH jobs 3; SET a 1; FLUSHDB; RPUSH jobs 4");
    send(&cluster, "SET gone 1; SELECT 1; SET scratch 1; FLUSHDB; SELECT 0; DEL gone");
    expect(undo(&cluster, &[]), 0, &["1 matching keys", "1/\"scratch\""]);
    expect(undo(&cluster, &["-n0"]), 0, &["0/\"a\"", "1 skipped, exists", "--prefix"]);
    expect(undo(&cluster, &["-n0", "--pattern=jobs", "--prefix=old:"]), 0, &["1 of 1 keys"]);
    let lists =
        ["old:jobs", "jobs"].map(|key| client(&cluster, 0).lrange::<_, Vec<i32>>(key, 0, -1));
    assert_eq!(lists, [Ok(vec![1, 2]), Ok(vec![4])]);
    send(&cluster, "SELECT 3; FLUSHDB");
    expect(undo(&cluster, &[]), 1, &["keyspace 3 is eventual"]);
}

#[test]
fn a_restore_admits_the_writes_that_it_leaves_out_to_avoid_a_flush() {
    let cluster = Cluster::start_steady(1, &[]);
    let mut client = client(&cluster, 0);
    // A busy machine may pause for longer than a flush counts as recent.
    let time = until("both lie within a second", || {
        let begun = clock::wall();
        send(&cluster, "SELECT 1; FLUSHDB; SELECT 0; SET order 1");
        let time = crate::until::mark();
        client.del::<_, ()>("order").unwrap();
        (time.ahead_of(begun) < 900).then(|| time.0.to_string())
    });
    let restore = |flags: &[&str]| run(&cluster, &[&["restore", "-y"], flags].concat(), "");
    expect(restore(&["--until", &time]), 3, &["between a flush and that time are left out"]);
    expect(restore(&["--until", &time, "-n0"]), 0, &["1 of 1 keys"]);
    expect(restore(&["--until=1ms", "-n0"]), 0, &["1 skipped, exists"]);
    expect(restore(&["--until=5h"]), 1, &["out of reach"]);
    expect(restore(&["--until=5x"]), 2, &["such as 5m"]);
    expect(restore(&[]), 2, &["--last-flush"]);
}

#[test]
fn an_undo_fails_if_all_flushed_keys_were_eventual() {
    let cluster = Cluster::start_steady(1, &["--eventual=0"]);
    send(&cluster, "SET cart 1; FLUSHALL");
    expect(undo(&cluster, &[]), 1, &["keyspace 0 is eventual", "no flushed key is found"]);
    send(&cluster, "SET cart 1; SELECT 1; SET order 1; FLUSHALL");
    expect(undo(&cluster, &[]), 3, &["keyspace 0 is eventual", "1 of 1 keys"]);
}

#[test]
fn status_counts_the_retained_files() {
    let cluster = Cluster::start(1, &[&SMALL[..], &["--retention-s=1h"]].concat());
    compact(&cluster, 3);
    let bytes_in = |folder: &str| -> u64 {
        let files = fs::read_dir(cluster.data_dir(0).join(folder)).unwrap();
        let sizes =
            files.filter_map(|file| file.ok()?.metadata().ok()).filter(fs::Metadata::is_file);
        sizes.map(|it| it.len()).sum()
    };
    until("status shows what the files take", || {
        let details = get(cluster.http_address(0), "/status").json()["details"][0].clone();
        let retained = bytes_in("engine-0/retained");
        let total = details["disk_total_bytes"].as_u64()?;
        let said = run(&cluster, &["status"], "").1;
        let is_shown = said.contains(&format!("{} kB of 12 MB", total / 1_000))
            && said.contains(&format!("{} kB at node 1", retained / 1_000));
        (is_shown && total.abs_diff(retained + bytes_in("engine-0")) < 64 << 10).then_some(())
    });
}

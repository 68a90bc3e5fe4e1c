//! Point-in-time recovery: retained files, `export --until`, and daily backups.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use driftless::calendar::{parse, show};
use driftless::system::clock;
use driftless_core::WallTime;
use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::info::{connect, leader};
use driftless_tests::ring;
use redis::{Commands as _, Connection, cmd};
use rustix::process::Signal;
use xxhash_rust::xxh3::xxh3_64;

fn client(cluster: &Cluster, at: usize) -> Connection {
    until("the node serves", || {
        let mut client = connect(&cluster.url(at)).ok()?;
        cmd("DBSIZE").exec(&mut client).ok().map(|()| client)
    })
}

/// Exports stopped nodes, and loads the backup into a new node. Also returns the notes.
fn restore(
    cluster: &Cluster,
    nodes: &[usize],
    time: WallTime,
) -> Result<(Cluster, String), String> {
    let file = cluster.log_path(0).with_extension("resp");
    let mut export = Command::new(binary());
    export.args(["export", "--until", &show(time), "--output"]).arg(&file);
    let output = export.args(nodes.iter().map(|at| cluster.data_dir(*at))).output().unwrap();
    let notes = String::from_utf8(output.stderr).unwrap();
    if !notes.contains(" are exported to ") {
        assert!(!output.status.success(), "{notes}");
        return Err(notes);
    }
    let is_complete = notes.contains("no acknowledged write is missing");
    assert_eq!(output.status.code(), Some(if is_complete { 0 } else { 3 }), "{notes}");
    let target = Cluster::start(1, &[]);
    client(&target, 0);
    let port = target.address(0).port().to_string();
    let load = Command::new(binary()).args(["cli", "-p", &port, "--load"]).arg(file).output();
    assert!(load.as_ref().unwrap().status.success(), "{load:?}");
    Ok((target, notes))
}

/// A time that lies between all earlier and all later writes.
pub(crate) fn mark() -> WallTime {
    let time = clock::wall().shifted(10);
    until("the time passes", || (clock::wall() > time.shifted(10)).then_some(time))
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten();
    let mut all: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    all.sort();
    all
}

#[test]
fn the_time_of_a_flush_gives_every_write_before_it() {
    let mut cluster =
        Cluster::start_steady(3, &["--partitions=16", "--engines=2", "--retention-s=1h"]);
    let stop = AtomicBool::new(false);
    let count = AtomicU64::new(0);
    let write = |at: usize| {
        let mut client = client(&cluster, at);
        let mut written = Vec::new();
        while !stop.load(Ordering::Relaxed) {
            let number = count.fetch_add(1, Ordering::Relaxed);
            let key = xxh3_64(&number.to_le_bytes());
            let sent = clock::wall();
            client.set_ex::<_, _, ()>(key, key, 3_600).unwrap();
            written.push((key, sent, clock::wall()));
        }
        written
    };
    let goes_on = || {
        let wanted = count.load(Ordering::Relaxed) + 200;
        until("clients write", || (count.load(Ordering::Relaxed) > wanted).then_some(()));
    };
    let (written, flushed) = thread::scope(|scope| {
        let writers = [0, 1, 2].map(|at| scope.spawn(move || write(at)));
        goes_on();
        let flushed = cmd("FLUSHALL").exec(&mut client(&cluster, 1)).map(|()| clock::wall());
        goes_on();
        stop.store(true, Ordering::Relaxed);
        (writers.map(|writer| writer.join().unwrap()).concat(), flushed.unwrap())
    });
    let log = until("it is logged", || {
        Some(cluster.log(1).split_once("sent FLUSHALL at=")?.1.to_owned())
    });
    let (time, rest) = log.split_once(' ').unwrap();
    assert!(rest.starts_with("user=\"default\" address=127.0.0.1:"), "{rest}");
    let time = parse(time).unwrap();
    cluster.stop(2);
    // The later time stands for a node whose clock is ahead of the leaders' clocks.
    for wanted in [time, flushed.min(time.shifted(500))] {
        let (target, notes) = restore(&cluster, &[2], wanted).unwrap();
        let is_whole = notes.contains("no acknowledged write is missing");
        assert_ne!(is_whole, notes.contains("between a flush and that time are left"), "{notes}");
        let due = if is_whole { wanted } else { time };
        let keys: Vec<u64> = client(&target, 0).keys("*").unwrap();
        for (key, sent, acknowledged) in &written {
            let is_right = if keys.contains(key) { *sent <= flushed } else { *acknowledged >= due };
            assert!(is_right, "{key}: {sent:?} to {acknowledged:?}, flush at {time:?}");
        }
    }
}

#[test]
fn retained_files_reach_back_as_far_as_the_disk_allows() {
    let limits = ["--max-disk=3mb", "--fsync=never"];
    let mut cluster = Cluster::start(1, &[&limits[..], &["--retention-s=1d"]].concat());
    let folder = cluster.data_dir(0).join("engine-0/retained");
    let mut times = Vec::new();
    // Each start begins a segment, so these are small.
    let first = folder.join("segment-1.log");
    let mut has_kept = false;
    while !has_kept || first.exists() {
        assert!(times.len() < 40, "{:?}", files(&folder));
        let mut client = client(&cluster, 0);
        until("there is room", || client.set::<_, _, ()>("large", vec![7_u8; 128 << 10]).ok());
        client.set::<_, _, ()>("round", times.len()).unwrap();
        times.push(mark());
        cluster.stop(0);
        if first.exists() && !std::mem::replace(&mut has_kept, true) {
            let (target, _) = restore(&cluster, &[0], times[0]).unwrap();
            assert_eq!(self::client(&target, 0).get("round"), Ok(0));
        }
        cluster.restart(0);
    }
    cluster.stop(0);
    let bytes: u64 = files(&folder).iter().map(|file| file.metadata().unwrap().len()).sum();
    assert!((1..3 << 19).contains(&bytes), "{bytes}");
    let error = restore(&cluster, &[0], times[0]).unwrap_err();
    let range = error.split_once("is out of reach: these directories cover ").expect(&error).1;
    let earliest = parse(range.split_once(" to ").unwrap().0).unwrap();
    assert!(restore(&cluster, &[0], earliest.shifted(-1)).is_err());
    let round = times.partition_point(|time| *time < earliest).min(times.len() - 1);
    until("that time has come", || (clock::wall() > earliest).then_some(()));
    let (target, _) = restore(&cluster, &[0], times[round].max(earliest)).unwrap();
    assert_eq!(client(&target, 0).get("round"), Ok(round));

    cluster.set_arguments(0, &[&limits[..], &["--retention-s=1"]].concat());
    cluster.restart(0);
    until("old files go", || files(&folder).is_empty().then_some(()));
}

#[test]
fn a_snapshot_that_may_follow_a_flush_does_not_pass_for_the_time_before_it() {
    let mut cluster = Cluster::start(1, &["--max-disk=3mb", "--fsync=never", "--retention-s=0"]);
    let first = cluster.data_dir(0).join("engine-0/segment-1.log");
    let mut times = Vec::new();
    // Each start begins a segment, so a snapshot soon replaces the first one.
    while first.exists() {
        assert!(times.len() < 40, "no snapshot was taken");
        if !times.is_empty() {
            cluster.restart(0);
        }
        let mut client = client(&cluster, 0);
        until("there is room", || client.set::<_, _, ()>("large", vec![7_u8; 128 << 10]).ok());
        cmd("FLUSHALL").exec(&mut client).unwrap();
        times.push(clock::wall());
        cluster.stop(0);
    }
    // The snapshot has the last flush or the one before. Each time is a little after its flush.
    for time in times.into_iter().rev().take(2) {
        match restore(&cluster, &[0], time) {
            Ok((target, notes)) => {
                assert_eq!(client(&target, 0).exists("large"), Ok(true), "{notes}");
            }
            Err(error) => assert!(error.contains("is out of reach"), "{error}"),
        }
    }
}

#[test]
fn a_time_before_a_resharding_gives_the_old_partitions() {
    let mut cluster = Cluster::start_steady(1, &["--partitions=2", "--retention-s=1h"]);
    let times = ["3", "1", "2"].map(|partitions| {
        client(&cluster, 0).incr::<_, _, ()>("changes", 1).unwrap();
        let time = mark();
        ring::change(&cluster, &["set", "partitions", partitions]);
        time
    });
    cluster.kill(0);
    for (changes, time) in (1..).zip(times) {
        let (target, notes) = restore(&cluster, &[0], time).unwrap();
        assert_eq!(client(&target, 0).get("changes"), Ok(changes));
        assert!(notes.contains("no acknowledged write is missing"), "{notes}");
    }
    let error = restore(&cluster, &[0], clock::wall().shifted(3_600_000)).unwrap_err();
    assert!(error.contains("is in the future"), "{error}");
}

#[test]
fn a_flush_that_was_only_decided_is_left_out_too() {
    let mut cluster = Cluster::start_steady(1, &["--partitions=2"]);
    let mut client = client(&cluster, 0);
    client.mset::<_, _, ()>(&[("a", 1), ("b", 2)]).unwrap();
    let sent = mark();
    redis::pipe().cmd("FLUSHALL").cmd("DBSIZE").exec(&mut client).unwrap();
    let time = mark().min(sent.shifted(900));
    cluster.kill(0);
    // The decision has both chunks. The node seems to have crashed while it logged the first again.
    let folder = cluster.data_dir(0).join("engine-0");
    let log = fs::read(folder.join("segment-1.log")).unwrap();
    let mut flushes = (0..log.len()).filter(|at| log[*at..].starts_with(b"FLUSHALL"));
    fs::write(folder.join("segment-1.log"), &log[..flushes.nth(2).unwrap()]).unwrap();
    fs::remove_file(folder.join("synced")).unwrap();
    let (target, notes) = restore(&cluster, &[0], time).unwrap();
    assert_eq!(self::client(&target, 0).exists(&["a", "b"]), Ok(2), "{notes}");
}

#[test]
fn the_first_write_after_a_delayed_message_and_a_failover_has_its_true_time() {
    let mut cluster = Cluster::start(3, &[]);
    ring::settled(&cluster, 0);
    let mut clients = [0, 1, 2].map(|at| client(&cluster, at));
    let old = leader(&cluster);
    let others = [(old + 1) % 3, (old + 2) % 3];
    let signal = |cluster: &Cluster, signal| others.map(|at| cluster.signal(at, signal));
    let mut send = |at: usize, key| {
        clients[at].send_packed_command(&cmd("INCR").arg(key).get_packed_command()).unwrap();
    };
    // The followers read the last entry of their leader two seconds late.
    signal(&cluster, Signal::STOP);
    send(old, "early");
    let sent = mark();
    cluster.kill(old);
    until("time passes", || (clock::wall() > sent.shifted(2_000)).then_some(()));
    let time = mark();
    for at in others {
        send(at, "late");
    }
    signal(&cluster, Signal::CONT);
    client(&cluster, others[0]).incr::<_, _, ()>("late", 1).unwrap();
    for at in others {
        cluster.kill(at);
    }
    let (target, _) = restore(&cluster, &others, time).unwrap();
    assert_eq!(client(&target, 0).exists("late"), Ok(false));
}

#[test]
fn no_time_gives_half_a_transaction() {
    let mut cluster = Cluster::start_steady(3, &["--partitions=4"]);
    let keys = ["a", "b", "c", "d"];
    let mut writer = client(&cluster, 0);
    let mut transaction = redis::pipe();
    for key in keys {
        transaction.atomic().incr(key, 1);
    }
    let ends = [(); 12].map(|()| transaction.exec(&mut writer).map(|()| clock::wall()).unwrap());
    (0..3).for_each(|at| cluster.kill(at));
    // Each time falls into a later phase of its transaction.
    for (done, pair) in (1..).zip(ends.windows(2)) {
        let time = pair[0].shifted(pair[1].ahead_of(pair[0]) * done / 11);
        let (target, _) = restore(&cluster, &[0, 1, 2], time).unwrap();
        let counts: Vec<i64> = client(&target, 0).mget(&keys).unwrap();
        let begun = (1..).zip(ends).find(|(_, end)| *end > time.shifted(1)).map_or(12, |it| it.0);
        assert!(
            counts == [counts[0]; 4] && (done..=begun).contains(&counts[0]),
            "{done}: {counts:?}"
        );
    }
}

#[test]
fn a_flush_in_a_transaction_is_logged_once_it_is_sent() {
    let cluster = Cluster::start(1, &[]);
    let mut client = client(&cluster, 0);
    for command in ["MULTI", "FLUSHALL", "DISCARD", "MULTI", "FLUSHDB", "EXEC"] {
        cmd(command).exec(&mut client).unwrap();
    }
    until("it is logged", || cluster.log(0).find("a client sent FLUSHDB"));
    assert!(!cluster.log(0).contains("FLUSHALL"));
}

#[test]
fn the_first_backup_of_each_day_outlasts_later_ones() {
    let folder = std::env::temp_dir().join(format!("driftless-daily-{}", std::process::id()));
    let flags =
        ["--backup-dir", folder.to_str().unwrap(), "--backup-keep=1", "--backup-keep-daily=3"];
    let cluster = Cluster::start_steady(1, &flags);
    let mut client = client(&cluster, 0);
    cmd("SAVE").exec(&mut client).unwrap();
    let first = files(&folder).remove(0);
    let (prefix, _) = first.to_str().unwrap().rsplit_once('-').unwrap();
    let old = ["01T01", "02T01", "02T02", "05T03", "05T04"]
        .map(|time| PathBuf::from(format!("{prefix}-202001{time}0000.000Z.resp.gz")));
    for file in &old {
        fs::copy(&first, file).unwrap();
    }
    fs::remove_file(first).unwrap();
    cmd("SAVE").exec(&mut client).unwrap();
    assert_eq!(old.map(|file| file.exists()), [false, true, false, true, false]);
    fs::remove_dir_all(folder).unwrap();
}

#[test]
fn a_time_is_read_only_if_it_is_unambiguous() {
    for text in [
        "2024-02-29T23:59:59.5Z",
        "2024-03-01 01:59:59.500123+02:00",
        "2024-02-29 23:59:59.5 UTC",
        "1709251199.5",
        "1709251199500",
    ] {
        assert_eq!(parse(text), Ok(WallTime(1_709_251_199_500)), "{text}");
    }
    for text in ["", "2024-02-29T23:59:59", "2023-02-29T00:00:00Z", "12:00", "1969-12-31T00:00:00Z"]
    {
        assert!(parse(text).is_err(), "{text}");
    }
}
